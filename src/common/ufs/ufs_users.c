/* The cache is per thread and needs no lock: lookups come in runs (a directory's entries mostly
 * share an owner), and no lock may be held while querying a directory service. A service failure is
 * treated as an unknown user, so that it cannot fail a listing. */
#include "common/ufs/ufs_users.h"

#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/numbers.h"

#define CACHE_SLOTS 64u             /* a power of two; 5 KiB per thread and kind */
#define CACHE_AGE_MS 60000u         /* a renamed user shows after a minute */
#define RECORD_BYTES_FIRST 1024u    /* of one passwd or group record */
#define RECORD_BYTES_MAX (4u << 20) /* a group with some 100,000 members */

static_assert(sizeof(uid_t) == sizeof(uint32_t) && sizeof(gid_t) == sizeof(uint32_t),
              "one cache serves both kinds");

enum kind { KIND_USER, KIND_GROUP };

struct slot {
    bool used;
    uint32_t id;
    uint64_t expires_ms;
    char name[UFS_USER_BYTES];
};

static _Thread_local struct slot cache[2][CACHE_SLOTS];

/* Result of a passwd or group lookup. */
struct record {
    uint32_t id;
    char name[UFS_USER_BYTES]; /* "" if it does not fit */
};

/* Returns 0 or an errno. */
static int query(enum kind kind, const char *name, uint32_t id, char *buffer, size_t bytes,
                 struct record *out)
{
    struct passwd user_entry, *user = NULL;
    struct group group_entry, *group = NULL;
    int error;

    if (kind == KIND_USER) {
        error = name != NULL ? getpwnam_r(name, &user_entry, buffer, bytes, &user)
                             : getpwuid_r(id, &user_entry, buffer, bytes, &user);
    } else {
        error = name != NULL ? getgrnam_r(name, &group_entry, buffer, bytes, &group)
                             : getgrgid_r(id, &group_entry, buffer, bytes, &group);
    }
    if (user == NULL && group == NULL) {
        return error != 0 ? error : ENOENT;
    }
    out->id = user != NULL ? user->pw_uid : group->gr_gid;
    name = user != NULL ? user->pw_name : group->gr_name;
    (void)strcpy(out->name, strlen(name) < UFS_USER_BYTES ? name : "");
    return error;
}

/* Look up by @name, or by @id if @name is NULL. */
static bool look_up(enum kind kind, const char *name, uint32_t id, struct record *out)
{
    int error = ERANGE;

    for (size_t bytes = RECORD_BYTES_FIRST; error == ERANGE && bytes <= RECORD_BYTES_MAX;
         bytes *= 4) {
        char *buffer = malloc(bytes);

        do {
            error = buffer != NULL ? query(kind, name, id, buffer, bytes, out) : ENOMEM;
        } while (error == EINTR);
        free(buffer);
    }
    return error == 0;
}

static void name_of(enum kind kind, uint32_t id, char out[UFS_USER_BYTES])
{
    struct slot *slot = &cache[kind][id & (CACHE_SLOTS - 1)];
    uint64_t now_ms = clock_mono_ms(clock_real());
    struct record record;

    if (!slot->used || slot->id != id || now_ms >= slot->expires_ms) {
        *slot = (struct slot){.used = true, .id = id, .expires_ms = now_ms + CACHE_AGE_MS};
        if (look_up(kind, NULL, id, &record) && record.name[0] != '\0') {
            memcpy(slot->name, record.name, strlen(record.name) + 1);
        } else {
            (void)snprintf(slot->name, sizeof(slot->name), "%" PRIu32, id);
        }
    }
    memcpy(out, slot->name, UFS_USER_BYTES);
}

static bool id_of(enum kind kind, const char *name, uint32_t *out_id)
{
    struct record record;
    bool found = user_number(name, &record.id) || look_up(kind, name, 0, &record);

    if (found) {
        *out_id = record.id;
    }
    return found;
}

void ufs_user_name(uid_t uid, char out[UFS_USER_BYTES])
{
    name_of(KIND_USER, uid, out);
}

void ufs_group_name(gid_t gid, char out[UFS_USER_BYTES])
{
    name_of(KIND_GROUP, gid, out);
}

bool ufs_user_id(const char *name, uid_t *out_uid)
{
    return id_of(KIND_USER, name, out_uid);
}

bool ufs_group_id(const char *name, gid_t *out_gid)
{
    return id_of(KIND_GROUP, name, out_gid);
}
