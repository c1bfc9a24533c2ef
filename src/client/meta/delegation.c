/* Directory delegations. After this client creates a directory, or STREAK files in a row in one,
 * delegations_request() requests a delegation with the next call. delegations_apply_reply() records
 * the reply: the names in the directory and the expiry time. Until then delegated_create.c adds
 * names without calling the master.
 *
 * Names are stored as hashes. A collision only costs a request to the master. */
#include "client/meta/delegation_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"

#define DIRECTORIES_MAX 256u
#define NAMES_MAX (4u << 20) /* per directory (64 MB); larger ones are looked up on the master */
#define STREAK 3u            /* files created in a row: more may follow */
#define STREAK_NS 1000000000u
#define CONTAINERS_LOW 64
#define CONTAINERS_WANTED 256u

/* --- Names --- */

static size_t slot_of(const struct name_set *set, uint64_t hash)
{
    size_t at = (size_t)hash & (set->capacity - 1);

    while (set->slots[at] != 0 && set->slots[at] != hash) {
        at = (at + 1) & (set->capacity - 1);
    }
    return at;
}

bool name_set_has(const struct name_set *set, uint64_t hash)
{
    return hash == 0 || (set->capacity > 0 && set->slots[slot_of(set, hash)] != 0);
}

bool name_set_add(struct name_set *set, uint64_t hash)
{
    size_t slot;

    if (hash == 0) {
        return true; /* hash 0 always counts as present */
    }
    if (2 * (set->count + 1) > set->capacity) {
        struct name_set grown = {.capacity = set->capacity == 0 ? 64 : 2 * set->capacity,
                                 .count = set->count};

        grown.slots = grown.count >= NAMES_MAX ? NULL : calloc(grown.capacity, sizeof(uint64_t));
        if (grown.slots == NULL) {
            return false;
        }
        for (size_t i = 0; i < set->capacity; i++) {
            if (set->slots[i] != 0) {
                grown.slots[slot_of(&grown, set->slots[i])] = set->slots[i];
            }
        }
        free(set->slots);
        *set = grown;
    }
    slot = slot_of(set, hash);
    set->count += set->slots[slot] == 0;
    set->slots[slot] = hash;
    return true;
}

/* Remove @hash by backward-shift deletion. */
static void name_set_remove(struct name_set *set, uint64_t hash)
{
    size_t mask = set->capacity - 1, hole = slot_of(set, hash);

    if (set->slots[hole] == 0) {
        return;
    }
    for (size_t at = (hole + 1) & mask; set->slots[at] != 0; at = (at + 1) & mask) {
        size_t home = (size_t)set->slots[at] & mask;

        if (((at - home) & mask) >= ((at - hole) & mask)) {
            set->slots[hole] = set->slots[at];
            hole = at;
        }
    }
    set->slots[hole] = 0;
    set->count--;
}

/* --- Directories: under the lock --- */

bool delegated_is_granted(const struct delegated *directory)
{
    return directory->knows_names && clock_mono_ns(clock_real()) < directory->until_ns;
}

static void free_directory(struct delegated *directory)
{
    free(directory->names.slots);
    free(directory->ufs_path);
    free(directory->owner);
    free(directory->group);
    free(directory);
}

static void forget_directory(struct delegations *delegations, struct delegated *directory)
{
    list_remove(&directory->link);
    (void)map_remove_text(&delegations->by_path, directory->path, directory->path_bytes);
    directory->forgotten = true;
    if (directory->uses == 0) {
        free_directory(directory);
    }
}

void delegated_unuse(struct delegated *directory)
{
    directory->uses--;
    if (directory->uses == 0 && directory->forgotten) {
        free_directory(directory);
    }
}

static size_t parent_bytes(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash == path ? 1 : (size_t)(slash - path);
}

struct delegated *delegated_of(struct delegations *delegations, const char *path,
                               const char **out_name)
{
    size_t bytes = parent_bytes(path);
    struct delegated *directory = map_get_text(&delegations->by_path, path, bytes);

    *out_name = path_name(path);
    return directory == NULL || directory->id == 0 ||
                   fs_matches_expected(path, bytes, directory->id)
               ? directory
               : NULL;
}

/* If the table is full, evict the least recently used directory that is not in use. */
static void evict_directory(struct delegations *delegations)
{
    if (delegations->by_path.count < DIRECTORIES_MAX) {
        return;
    }
    for (struct list_node *at = delegations->directories.prev; at != &delegations->directories;
         at = at->prev) {
        struct delegated *directory = container_of(at, struct delegated, link);

        if (directory->uses == 0) {
            forget_directory(delegations, directory);
            return;
        }
    }
}

/* Find or add a directory, and count a use. NULL: out of memory. */
static struct delegated *use_directory(struct delegations *delegations, const char *path,
                                       size_t bytes)
{
    struct delegated *directory = map_get_text(&delegations->by_path, path, bytes);

    if (directory != NULL) {
        list_remove(&directory->link);
    } else {
        evict_directory(delegations);
        directory = calloc(1, sizeof(*directory) + bytes + 1);
        if (directory == NULL) {
            return NULL;
        }
        memcpy(directory->path, path, bytes);
        directory->path_bytes = bytes;
        if (!map_put_text(&delegations->by_path, directory->path, bytes, directory)) {
            free(directory);
            return NULL;
        }
    }
    list_push_front(&delegations->directories, &directory->link);
    directory->uses++;
    return directory;
}

/* Add a name. If that fails, forget all names of the directory. */
static void add_name(struct delegated *directory, uint64_t hash)
{
    if (!name_set_add(&directory->names, hash)) {
        free(directory->names.slots);
        directory->names = (struct name_set){0};
        directory->knows_names = false;
    }
}

/* --- Tracking names --- */

struct delegated *delegations_begin_add(struct delegations *delegations, const char *path)
{
    const char *name = path_name(path);
    struct delegated *directory;

    if (delegations == NULL || path[1] == '\0') {
        return NULL;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    directory = use_directory(delegations, path, parent_bytes(path));
    if (directory != NULL) {
        add_name(directory, hash_bytes(name, strlen(name)));
        directory->adds++;
        directory->adds_running++;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return directory;
}

void delegations_end_add(struct delegations *delegations, struct delegated *directory, bool file)
{
    if (directory == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    if (file) {
        uint64_t now_ns = clock_mono_ns(clock_real());
        bool soon = clock_elapsed(now_ns, directory->created_ns) < STREAK_NS;

        directory->streak = soon ? directory->streak + 1 : 1;
        directory->created_ns = now_ns;
    }
    directory->adds_running--;
    delegated_unuse(directory);
    (void)pthread_mutex_unlock(&delegations->lock);
}

void delegations_begin_remove(struct delegations *delegations, const char *path,
                              struct delegation_removal *out)
{
    const char *name;

    *out = (struct delegation_removal){0};
    if (delegations == NULL || path[1] == '\0') {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    out->directory = delegated_of(delegations, path, &name);
    if (out->directory != NULL) {
        out->directory->uses++;
        out->adds = out->directory->adds;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

void delegations_end_remove(struct delegations *delegations, struct delegation_removal *removal,
                            const char *path, bool removed)
{
    struct delegated *directory = removal->directory;
    const char *name = path_name(path);

    if (directory == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    /* Keep the name if this client may have added it again meanwhile. Other clients cannot add
     * names during the delegation, and after a gap in it the master resends the names. */
    if (removed && directory->names.capacity > 0 && directory->adds_running == 0 &&
        directory->adds == removal->adds) {
        name_set_remove(&directory->names, hash_bytes(name, strlen(name)));
    }
    delegated_unuse(directory);
    (void)pthread_mutex_unlock(&delegations->lock);
}

void delegations_forget(struct delegations *delegations, const char *path)
{
    if (delegations == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    list_for_each_safe (node, &delegations->directories) {
        struct delegated *directory = container_of(node, struct delegated, link);

        if (path_has_prefix(directory->path, path)) {
            forget_directory(delegations, directory);
        }
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

void delegations_invalidate(struct delegations *delegations, const char *path, bool below)
{
    if (delegations == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    list_for_each_safe (node, &delegations->directories) {
        struct delegated *directory = container_of(node, struct delegated, link);

        if (below ? path_has_prefix(directory->path, path) : strcmp(directory->path, path) == 0) {
            directory->answered_ns = clock_mono_ns(clock_real()); /* ignore replies in flight */
            /* expired, but worth renewing */
            directory->until_ns = directory->until_ns == 0 ? 0 : 1;
            directory->knows_names = false;
        }
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

/* --- Requesting delegations --- */

Alluxd__Posix__DelegationRequest *delegations_request(struct delegations *delegations,
                                                      const char *directory_path, bool made_by_this,
                                                      struct delegation_request *out)
{
    struct delegated *directory;

    *out = (struct delegation_request){.wire = ALLUXD__POSIX__DELEGATION_REQUEST__INIT};
    /* No delegation is possible if lookups sync with the UFS. */
    if (delegations == NULL ||
        conf_ms(delegations->fs->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) >= 0) {
        return NULL;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    directory = use_directory(delegations, directory_path, strlen(directory_path));
    if (directory != NULL && !made_by_this && directory->until_ns == 0 &&
        directory->streak < STREAK) {
        delegated_unuse(directory);
        directory = NULL;
    }
    if (directory != NULL) {
        out->directory = directory;
        out->wire.has_knows_names = out->wire.has_containers = out->wire.has_path_hash = true;
        out->wire.path_hash = hash_bytes(directory->path, directory->path_bytes);
        out->wire.knows_names = directory->knows_names;
        out->wire.containers =
            delegations->containers_end - delegations->next_container < CONTAINERS_LOW
                ? CONTAINERS_WANTED
                : 0;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    out->sent_ns = clock_mono_ns(clock_real());
    return directory == NULL ? NULL : &out->wire;
}

/* Copy @value to *text. Returns false if it is NULL, or if out of memory. */
static bool update_text(char **text, const char *value)
{
    if (value != NULL && (*text == NULL || strcmp(*text, value) != 0)) {
        free(*text);
        *text = strdup(value);
    }
    return value != NULL && *text != NULL;
}

/* Record the UFS directory and the ownership for new files. False: out of memory. */
static bool update_file_defaults(struct delegated *directory,
                                 const Alluxd__Posix__Delegation *delegation,
                                 const struct alx_status *relative)
{
    if (relative != NULL && directory->ufs_path == NULL) {
        const char *end = relative->folder ? NULL : strrchr(relative->ufs_path, '/');

        directory->ufs_path = end == NULL
                                  ? strdup(relative->ufs_path)
                                  : strndup(relative->ufs_path, (size_t)(end - relative->ufs_path));
        directory->mount_id = relative->mount_id;
    }
    return directory->ufs_path != NULL && update_text(&directory->owner, delegation->owner) &&
           update_text(&directory->group, delegation->group);
}

static void apply_delegation(struct delegated *directory, const struct delegation_request *wish,
                             const Alluxd__Posix__Delegation *delegation,
                             const struct alx_status *relative)
{
    directory->until_ns = 0;
    if (delegation == NULL || delegation->ms == 0 ||
        !update_file_defaults(directory, delegation, relative)) {
        return;
    }
    if (!delegation->names_told && delegation->directory_id != directory->id) {
        directory->knows_names = false; /* the path now is another directory */
        return;
    }
    if (delegation->names_told) {
        directory->knows_names = true;
        for (size_t i = 0; i < delegation->n_names && directory->knows_names; i++) {
            add_name(directory, delegation->names[i]);
        }
    }
    directory->id = delegation->directory_id;
    directory->any_owner = delegation->any_owner;
    directory->until_ns = wish->sent_ns + delegation->ms * 1000000ull;
}

void delegations_apply_reply(struct delegations *delegations, struct delegation_request *wish,
                             const Alluxd__Posix__Delegation *delegation,
                             const Alluxd__Posix__Containers *containers,
                             const struct alx_status *relative)
{
    struct delegated *directory = wish->directory;

    if (directory == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    /* Replies can arrive out of order. */
    if (!directory->forgotten && wish->sent_ns >= directory->answered_ns) {
        directory->answered_ns = wish->sent_ns;
        apply_delegation(directory, wish, delegation, relative);
    }
    if (containers != NULL && containers->count > 0 && containers->first > 0 &&
        delegations->containers_end - delegations->next_container < CONTAINERS_LOW) {
        delegations->next_container = containers->first;
        delegations->containers_end = containers->first + (int64_t)containers->count;
    }
    delegated_unuse(directory);
    (void)pthread_mutex_unlock(&delegations->lock);
}

/* --- Lifetime --- */

enum alx_code delegations_new(struct alx_fs *fs, struct delegations **out_delegations,
                              struct alx_error *err)
{
    struct delegations *delegations = calloc(1, sizeof(*delegations));

    if (delegations == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "delegations: out of memory");
    }
    delegations->fs = fs;
    (void)pthread_mutex_init(&delegations->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&delegations->wake, NULL);
    list_init(&delegations->directories);
    list_init(&delegations->files);
    *out_delegations = delegations;
    return ALX_OK;
}

void delegations_free(struct delegations *delegations)
{
    if (delegations == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    delegations->stopping = true;
    (void)pthread_cond_signal(&delegations->wake);
    (void)pthread_mutex_unlock(&delegations->lock);
    if (delegations->keeper_started) {
        (void)pthread_join(delegations->keeper, NULL);
    }
    while (!list_empty(&delegations->directories)) {
        forget_directory(delegations,
                         container_of(delegations->directories.next, struct delegated, link));
    }
    map_deinit(&delegations->by_path);
    (void)pthread_cond_destroy(&delegations->wake);
    (void)pthread_mutex_destroy(&delegations->lock);
    free(delegations);
}
