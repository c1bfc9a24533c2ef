/* One small direct-mapped cache per direction: a mount looks up a few owners very often. */
#include "fuse/kernel/identity.h"

#include <grp.h>
#include <inttypes.h>
#include <pthread.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/numbers.h"

#define SLOTS 256u
#define KEEP_NS (60ull * 1000000000u)
#define NOBODY 65534u
#define LOOKUP_BYTES 16384u

enum kind { KIND_USER, KIND_GROUP, KIND_COUNT };

struct slot {
    char name[IDENTITY_NAME_BYTES];
    uint32_t id;
    uint64_t until_ns;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct slot by_name[KIND_COUNT][SLOTS], by_id[KIND_COUNT][SLOTS];

static uint32_t look_up_name(enum kind kind, const char *name)
{
    char buffer[LOOKUP_BYTES];
    struct passwd user, *found_user = NULL;
    struct group group, *found_group = NULL;
    uint32_t id;

    if (user_number(name, &id)) {
        return id;
    }
    if (kind == KIND_USER) {
        return getpwnam_r(name, &user, buffer, sizeof(buffer), &found_user) == 0 &&
                       found_user != NULL
                   ? user.pw_uid
                   : NOBODY;
    }
    return getgrnam_r(name, &group, buffer, sizeof(buffer), &found_group) == 0 &&
                   found_group != NULL
               ? group.gr_gid
               : NOBODY;
}

static void look_up_id(enum kind kind, uint32_t id, char out[IDENTITY_NAME_BYTES])
{
    char buffer[LOOKUP_BYTES];
    struct passwd user, *found_user = NULL;
    struct group group, *found_group = NULL;
    const char *name = NULL;

    if (kind == KIND_USER) {
        if (getpwuid_r(id, &user, buffer, sizeof(buffer), &found_user) == 0 && found_user != NULL) {
            name = user.pw_name;
        }
    } else if (getgrgid_r(id, &group, buffer, sizeof(buffer), &found_group) == 0 &&
               found_group != NULL) {
        name = group.gr_name;
    }
    if (name != NULL && strlen(name) < IDENTITY_NAME_BYTES) {
        memcpy(out, name, strlen(name) + 1);
    } else {
        (void)snprintf(out, IDENTITY_NAME_BYTES, "%" PRIu32, id);
    }
}

static uint32_t id_of(enum kind kind, const char *name)
{
    struct slot *slot = &by_name[kind][hash_bytes(name, strlen(name)) % SLOTS];
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct slot found = {.until_ns = now_ns + KEEP_NS};
    uint32_t id = NOBODY;
    bool hit;

    if (strlen(name) >= sizeof(found.name)) {
        return NOBODY;
    }
    (void)pthread_mutex_lock(&lock);
    hit = slot->until_ns > now_ns && strcmp(slot->name, name) == 0;
    if (hit) {
        id = slot->id;
    }
    (void)pthread_mutex_unlock(&lock);
    if (hit) {
        return id;
    }
    found.id = look_up_name(kind, name);
    memcpy(found.name, name, strlen(name) + 1);
    (void)pthread_mutex_lock(&lock);
    *slot = found;
    (void)pthread_mutex_unlock(&lock);
    return found.id;
}

static void name_of(enum kind kind, uint32_t id, char out[IDENTITY_NAME_BYTES])
{
    struct slot *slot = &by_id[kind][id % SLOTS];
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct slot found = {.id = id, .until_ns = now_ns + KEEP_NS};
    bool hit;

    (void)pthread_mutex_lock(&lock);
    hit = slot->until_ns > now_ns && slot->id == id;
    if (hit) {
        memcpy(out, slot->name, sizeof(slot->name));
    }
    (void)pthread_mutex_unlock(&lock);
    if (hit) {
        return;
    }
    look_up_id(kind, id, found.name);
    (void)pthread_mutex_lock(&lock);
    *slot = found;
    (void)pthread_mutex_unlock(&lock);
    memcpy(out, found.name, sizeof(found.name));
}

uid_t identity_uid(const char *name)
{
    return id_of(KIND_USER, name);
}

gid_t identity_gid(const char *name)
{
    return id_of(KIND_GROUP, name);
}

void identity_user_name(uid_t uid, char out[IDENTITY_NAME_BYTES])
{
    name_of(KIND_USER, uid, out);
}

void identity_group_name(gid_t gid, char out[IDENTITY_NAME_BYTES])
{
    name_of(KIND_GROUP, gid, out);
}
