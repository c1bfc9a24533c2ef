/* Lists are immutable and reference-counted, so a request keeps its list when the cache changes. */
#include "master/access/groups.h"

#include <grp.h>
#include <pthread.h>
#include <pwd.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/list.h"
#include "common/base/map.h"

#define GROUPS_OF_USER_MAX 1024
#define CACHED_USERS_MAX 100000u /* the cache is cleared at this size */
#define NAME_BUFFER_BYTES 65536u

struct counted_list {
    _Atomic unsigned refs;
    char padding[64];       /* avoids false sharing between @refs and @list */
    struct group_list list; /* must be last; the strings follow the array */
};

struct cached_user {
    struct counted_list *list;
    uint64_t until_ms; /* monotonic */
    char name[];
};

struct groups {
    const struct clock *clock;
    const struct conf *conf; /* borrowed */
    bool identity;
    pthread_rwlock_t lock;
    struct map users;
};

static struct counted_list *counted_of(const struct group_list *list)
{
    return container_of((struct group_list *)list, struct counted_list, list);
}

void group_list_unref(const struct group_list *list)
{
    if (list != NULL && atomic_fetch_sub(&counted_of(list)->refs, 1) == 1) {
        free(counted_of(list));
    }
}

bool group_list_has(const struct group_list *list, const char *group)
{
    for (size_t i = 0; i < list->count; i++) {
        if (strcmp(list->names[i], group) == 0) {
            return true;
        }
    }
    return false;
}

static bool class_is(const char *name, const char *wanted)
{
    const char *dot = strrchr(name, '.');

    return strcmp(dot == NULL ? name : dot + 1, wanted) == 0;
}

enum alx_code groups_check_conf(const struct conf *conf, struct alx_error *err)
{
    const char *mapping = conf_string(conf, CONF_ALLUXIO_SECURITY_GROUP_MAPPING_CLASS);

    if (!class_is(mapping, "IdentityUserGroupsMapping") &&
        !class_is(mapping, "ShellBasedUnixGroupsMapping")) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.security.group.mapping.class=%s: use "
                        "ShellBasedUnixGroupsMapping (the system's groups) or "
                        "IdentityUserGroupsMapping",
                        mapping);
    }
    return ALX_OK;
}

enum alx_code groups_new(const struct conf *conf, const struct clock *clock,
                         struct groups **out_groups, struct alx_error *err)
{
    const char *mapping = conf_string(conf, CONF_ALLUXIO_SECURITY_GROUP_MAPPING_CLASS);
    enum alx_code code = groups_check_conf(conf, err);

    if (code != ALX_OK) {
        return code;
    }
    struct groups *groups = calloc(1, sizeof(*groups));
    if (groups == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the groups");
    }
    groups->conf = conf;
    groups->clock = clock;
    groups->identity = class_is(mapping, "IdentityUserGroupsMapping");
    pthread_rwlock_init(&groups->lock, NULL);
    *out_groups = groups;
    return ALX_OK;
}

static void users_clear(struct groups *groups)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&groups->users, &cursor, &slot)) {
        struct cached_user *user = slot.value;

        group_list_unref(&user->list->list);
        free(user);
    }
    map_deinit(&groups->users);
}

void groups_free(struct groups *groups)
{
    if (groups == NULL) {
        return;
    }
    users_clear(groups);
    pthread_rwlock_destroy(&groups->lock);
    free(groups);
}

const struct group_list *groups_cached(struct groups *groups, const char *user)
{
    const struct group_list *list = NULL;

    pthread_rwlock_rdlock(&groups->lock);
    struct cached_user *cached = map_get_text(&groups->users, user, strlen(user));
    if (cached != NULL && cached->until_ms > clock_mono_ms(groups->clock)) {
        atomic_fetch_add(&cached->list->refs, 1);
        list = &cached->list->list;
    }
    pthread_rwlock_unlock(&groups->lock);
    return list;
}

static struct counted_list *list_new(const char *const *names, size_t count)
{
    static _Atomic uint64_t lists_made;
    size_t text_bytes = 0;

    for (size_t i = 0; i < count; i++) {
        text_bytes += strlen(names[i]) + 1;
    }
    struct counted_list *made = malloc(sizeof(*made) + count * sizeof(char *) + text_bytes);
    if (made == NULL) {
        return NULL;
    }
    char *text = (char *)&made->list.names[count];
    made->list.number = ++lists_made;
    made->list.count = count;
    atomic_init(&made->refs, 1);
    for (size_t i = 0; i < count; i++) {
        size_t bytes = strlen(names[i]) + 1;

        memcpy(text, names[i], bytes);
        made->list.names[i] = text;
        text += bytes;
    }
    return made;
}

/* Add the names of the groups in @ids, or their numbers. Skips a group if out of memory. */
static void add_names(const gid_t *ids, int count, char *buffer, struct text_list *names)
{
    for (int i = 0; i < count; i++) {
        struct group group, *found = NULL;
        char number[16];

        (void)snprintf(number, sizeof(number), "%u", (unsigned)ids[i]);
        (void)getgrgid_r(ids[i], &group, buffer, NAME_BUFFER_BYTES, &found);
        (void)!text_list_add(names, found != NULL ? found->gr_name : number);
    }
}

static struct counted_list *system_groups(const char *user)
{
    struct text_list names = {0};
    char *buffer = malloc(NAME_BUFFER_BYTES);
    gid_t ids[GROUPS_OF_USER_MAX];
    int count = GROUPS_OF_USER_MAX;
    struct passwd entry, *found = NULL;
    struct counted_list *made = NULL;

    if (buffer == NULL) {
        return NULL;
    }
    if (user[0] != '\0' && getpwnam_r(user, &entry, buffer, NAME_BUFFER_BYTES, &found) == 0 &&
        found != NULL) {
        /* getgrouplist(3) puts the given group first: the primary one. */
        if (getgrouplist(user, entry.pw_gid, ids, &count) < 0) {
            count = GROUPS_OF_USER_MAX;
        }
        add_names(ids, count, buffer, &names);
    }
    made = list_new((const char *const *)names.items, names.count);
    text_list_deinit(&names);
    free(buffer);
    return made;
}

/* Cache @list and take a reference. Running out of memory only costs another lookup. */
static void users_put(struct groups *groups, const char *name, struct counted_list *list)
{
    size_t bytes = strlen(name);
    struct cached_user *user = malloc(sizeof(*user) + bytes + 1);
    struct cached_user *old;
    int64_t keep_ms = conf_ms(groups->conf, CONF_ALLUXIO_SECURITY_GROUP_MAPPING_CACHE_TIMEOUT);

    if (user == NULL) {
        return;
    }
    memcpy(user->name, name, bytes + 1);
    user->list = list;
    user->until_ms = clock_mono_ms(groups->clock) + (keep_ms < 0 ? 0 : (uint64_t)keep_ms);
    pthread_rwlock_wrlock(&groups->lock);
    if (groups->users.count >= CACHED_USERS_MAX) {
        users_clear(groups);
    }
    old = map_remove_text(&groups->users, name, bytes);
    if (map_put_text(&groups->users, user->name, bytes, user)) {
        atomic_fetch_add(&list->refs, 1);
        user = NULL;
    }
    pthread_rwlock_unlock(&groups->lock);
    free(user);
    if (old != NULL) {
        group_list_unref(&old->list->list);
        free(old);
    }
}

const struct group_list *groups_lookup(struct groups *groups, const char *user)
{
    const struct group_list *cached = groups_cached(groups, user);
    struct counted_list *made;

    if (cached != NULL) {
        return cached;
    }
    made = groups->identity ? list_new(&user, user[0] != '\0') : system_groups(user);
    if (made == NULL) {
        return NULL;
    }
    users_put(groups, user, made);
    return &made->list;
}
