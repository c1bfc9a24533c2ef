/* Namespace reads, and the primitives that change inodes.
 *
 * namespace_lookup() walks a path and tracks the innermost mount. namespace_put() and
 * namespace_remove() maintain the sets and counters. The commands (apply_*) change inodes only
 * through them, except for directory times. */
#include "master/namespace/namespace.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/times.h"
#include "common/base/trace.h"
#include "common/metrics/metrics.h"
#include "master/metastore/metastore_arena.h"
#include "master/metastore/metastore_rocks.h"
#include "master/namespace/memory_read.h"
#include "master/namespace/namespace_internal.h"

enum alx_code namespace_init_tables(struct namespace *ns, struct alx_error *err)
{
    for (unsigned i = 0; i < NAMESPACE_SETS; i++) {
        inode_set_init(&ns->sets[i]);
    }
    ns->files = ns->directories = ns->bytes = ns->detached = 0;
    ns->next_container = INODE_ROOT_CONTAINER + 1;
    if (ns->next_allocated < ns->next_container) {
        ns->next_allocated = ns->next_container;
    }
    ns->mounts = NULL;
    ns->mount_count = ns->mount_capacity = 0;
    ns->mount_by_root = (struct map){0};
    ns->keys = NULL;
    ns->key_count = ns->key_capacity = 0;
    ns->keys_version++; /* invalidates derived state */
    return operations_init(&ns->operations, err);
}

void namespace_free_tables(struct namespace *ns)
{
    for (unsigned i = 0; i < NAMESPACE_SETS; i++) {
        inode_set_deinit(&ns->sets[i]);
    }
    operations_deinit(&ns->operations);
    namespace_free_mounts(ns);
    namespace_free_keys(ns);
}

enum alx_code namespace_new(const struct namespace_options *options, struct namespace **out,
                            struct alx_error *err)
{
    struct metastore *store = NULL;
    enum alx_code code = options != NULL && options->rocks != NULL
                             ? metastore_rocks_new(options->rocks, &store, err)
                             : metastore_heap_new(&store, err);

    return code == ALX_OK ? namespace_new_over(store, options, out, err) : code;
}

enum alx_code namespace_new_over(struct metastore *store, const struct namespace_options *options,
                                 struct namespace **out, struct alx_error *err)
{
    struct namespace *ns = calloc(1, sizeof(*ns));
    pthread_rwlockattr_t attributes;
    enum alx_code code;

    if (ns == NULL) {
        metastore_free(store);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the namespace");
    }
    ns->store = store;
    ns->on_disk = options != NULL && options->rocks != NULL;
    /* Prefer writers, or a steady stream of readers would starve them. */
    (void)pthread_rwlockattr_init(&attributes);
    (void)pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    (void)pthread_rwlock_init(&ns->lock, &attributes);
    ns->lock_waits = metric_timer(
        "Master.NamespaceLockWaitTime",
        "Time spent waiting for the namespace lock; uncontended locking is not counted");
    (void)pthread_rwlockattr_destroy(&attributes);
    if (options != NULL) {
        ns->options = *options;
        ns->options.rocks = NULL; /* owned by the caller */
    }
    ns->scratch = arena_new(LIMIT_COMMAND_MEMORY);
    code = ns->scratch != NULL
               ? namespace_init_tables(ns, err)
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the namespace");
    if (code == ALX_OK && ns->on_disk) {
        code = namespace_load_notes(ns, err);
    }
    if (code != ALX_OK) {
        namespace_free(ns);
        return code;
    }
    *out = ns;
    return ALX_OK;
}

void namespace_free(struct namespace *ns)
{
    if (ns == NULL) {
        return;
    }
    metastore_free(ns->store);
    namespace_free_tables(ns);
    buf_deinit(&ns->dirty_notes.leaves);
    arena_free(ns->scratch);
    (void)pthread_rwlock_destroy(&ns->lock);
    free(ns);
}

/* Take the contended lock and record the wait. The uncontended path reads no clock. */
static int lock_timed(struct namespace *ns, int (*take)(pthread_rwlock_t *lock))
{
    uint64_t began_ns = clock_mono_ns(clock_real()), ns_waited;
    int error = take(&ns->lock);

    ns_waited = clock_elapsed(clock_mono_ns(clock_real()), began_ns);
    trace_waited(TRACE_LOCK, ns_waited);
    metric_record_ns(ns->lock_waits, ns_waited);
    return error;
}

void namespace_rdlock(struct namespace *ns)
{
    int error = pthread_rwlock_tryrdlock(&ns->lock);

    if (error != 0) {
        error = lock_timed(ns, pthread_rwlock_rdlock);
    }
    ALX_ASSERT(error == 0); /* EDEADLK: this thread already holds it */
    if (ns->behind) {
        metastore_flag_read_error();
    }
}

void namespace_rdunlock(struct namespace *ns)
{
    metastore_release(ns->store);
    (void)pthread_rwlock_unlock(&ns->lock);
}

void namespace_wrlock(struct namespace *ns)
{
    int error = pthread_rwlock_trywrlock(&ns->lock);

    if (error != 0) {
        error = lock_timed(ns, pthread_rwlock_wrlock);
    }
    ALX_ASSERT(error == 0); /* EDEADLK: this thread already holds it */
    (void)metastore_watch(&ns->unread);
}

void namespace_wrunlock(struct namespace *ns)
{
    (void)metastore_watch(NULL);
    metastore_release(ns->store);
    atomic_store_explicit(&ns->full, !metastore_has_space(ns->store), memory_order_relaxed);
    (void)pthread_rwlock_unlock(&ns->lock);
}

bool *namespace_watch(bool *unread)
{
    return metastore_watch(unread);
}

void namespace_use_memory_only(struct metastore_misses *misses)
{
    metastore_use_memory_only(misses);
}

void namespace_fetch(struct namespace *ns, const struct metastore_misses *misses)
{
    metastore_fetch(ns->store, misses);
}

enum alx_code namespace_fail_unread(struct alx_error *err)
{
    return alx_fail(err, ALX_UNAVAILABLE,
                    "the master cannot read its metastore at the moment: see its log");
}

/* ---------------------------------------------------------------- reading */

bool namespace_is_empty(const struct namespace *ns)
{
    struct inode_view root;

    return !metastore_get(ns->store, INODE_ROOT_ID, &root);
}

void namespace_get_known(const struct namespace *ns, uint64_t id, struct inode_view *out)
{
    if (!metastore_get(ns->store, id, out)) {
        ALX_ASSERT(ns->on_disk || ns->behind);
        *out = (struct inode_view){
            .id = id, .name = "", .owner = "", .group = "", .directory = true, .completed = true};
    }
}

/* Return false if @inode is in a deleted tree. */
static bool is_live(const struct namespace *ns, const struct inode_view *inode)
{
    struct inode_view at = *inode;

    if (ns->detached == 0) {
        return true; /* there are no detached trees */
    }
    while (at.parent_id != 0) {
        namespace_get_known(ns, at.parent_id, &at);
    }
    return at.id == INODE_ROOT_ID;
}

bool namespace_get(const struct namespace *ns, uint64_t id, struct inode_view *out)
{
    return metastore_get(ns->store, id, out) && is_live(ns, out);
}

bool namespace_child(const struct namespace *ns, uint64_t parent_id, const char *name,
                     size_t name_bytes, struct inode_view *out)
{
    return parent_id != 0 && metastore_child(ns->store, parent_id, name, name_bytes, out) &&
           is_live(ns, out);
}

void mount_view_of(const Alluxd__Journal__MountInfo *info, struct mount_view *out)
{
    *out = (struct mount_view){
        .id = info->mount_id,
        .root_id = info->root_id,
        .path = info->path,
        .ufs_uri = info->ufs_uri,
        .read_only = info->read_only != 0,
        .shared = info->shared != 0,
        .info = info,
    };
}

static void update_mount_view(const struct namespace *ns, const struct inode_view *inode,
                              struct mount_view *out)
{
    if (inode->mount_point) {
        const Alluxd__Journal__MountInfo *info =
            map_get(&ns->mount_by_root, id_container(inode->id));

        if (info != NULL) {
            mount_view_of(info, out);
        }
    }
}

void namespace_lookup(const struct namespace *ns, const char *path, namespace_visit_fn visit,
                      void *context, struct namespace_lookup *out)
{
    /* Used only if the root is unreadable. */
    static const Alluxd__Journal__MountInfo no_mount = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    const char *cursor = path;
    const char *name;
    size_t name_bytes;

    *out = (struct namespace_lookup){.mount = {.path = "/", .ufs_uri = "", .info = &no_mount}};
    namespace_get_known(ns, INODE_ROOT_ID, &out->inode);
    update_mount_view(ns, &out->inode, &out->mount);
    while ((name = path_next(&cursor, &name_bytes)) != NULL) {
        struct inode_view child;

        if (!out->inode.directory) {
            out->missing = name;
            out->through_file = true;
            return;
        }
        if (visit != NULL && !visit(context, &out->inode)) {
            return;
        }
        if (!metastore_child(ns->store, out->inode.id, name, name_bytes, &child)) {
            out->missing = name;
            return;
        }
        out->inode = child;
        out->depth++;
        update_mount_view(ns, &out->inode, &out->mount);
    }
    out->found = true;
}

bool namespace_path(const struct namespace *ns, uint64_t id, char *out)
{
    char buffer[PATH_BUFFER_BYTES];
    size_t at = sizeof(buffer) - 1;
    struct inode_view inode;

    if (!metastore_get(ns->store, id, &inode)) {
        return false;
    }
    buffer[at] = '\0';
    while (inode.parent_id != 0) {
        if (at < (size_t)inode.name_bytes + 1) {
            return false;
        }
        at -= inode.name_bytes;
        memcpy(buffer + at, inode.name, inode.name_bytes);
        buffer[--at] = '/';
        namespace_get_known(ns, inode.parent_id, &inode);
    }
    if (inode.id != INODE_ROOT_ID) {
        return false;
    }
    if (at == sizeof(buffer) - 1) {
        buffer[--at] = '/';
    }
    memcpy(out, buffer + at, sizeof(buffer) - at);
    return true;
}

const char *namespace_path_for_message(struct namespace *ns, uint64_t id)
{
    char path[PATH_BUFFER_BYTES];
    const char *text = NULL;

    if (namespace_path(ns, id, path)) {
        text = arena_strdup(ns->scratch, path);
    }
    return text == NULL ? "?" : text;
}

bool namespace_is_below(const struct namespace *ns, uint64_t id, uint64_t ancestor_id)
{
    struct inode_view inode;

    while (id != ancestor_id) {
        if (id == 0 || !metastore_get(ns->store, id, &inode)) {
            return false;
        }
        id = inode.parent_id;
    }
    return true;
}

size_t namespace_children(const struct namespace *ns, uint64_t parent_id, const char *start_after,
                          struct inode_view *out, size_t max)
{
    struct inode_view parent;

    if (!namespace_get(ns, parent_id, &parent)) {
        return 0;
    }
    return metastore_children(ns->store, parent_id, start_after == NULL ? "" : start_after, out,
                              max);
}

const char *namespace_fingerprint(const struct inode_view *inode, struct arena *arena)
{
    size_t head_bytes;
    char *text;

    if (!inode->has_fingerprint) {
        return "";
    }
    head_bytes = strlen(inode->fingerprint_head);
    text = arena_alloc(arena, head_bytes + inode->fingerprint_bytes + 1);
    if (text == NULL) {
        return NULL;
    }
    memcpy(text, inode->fingerprint_head, head_bytes);
    memcpy(text + head_bytes, inode->fingerprint, inode->fingerprint_bytes);
    text[head_bytes + inode->fingerprint_bytes] = '\0';
    return text;
}

size_t namespace_next_children(const struct namespace *ns, uint64_t parent_id,
                               char after[LIMIT_NAME_BYTES + 1], struct inode_view *out, size_t max)
{
    size_t count = namespace_children(ns, parent_id, after, out, max);

    if (count > 0) {
        memcpy(after, out[count - 1].name, out[count - 1].name_bytes + 1u);
    }
    return count;
}

const Alluxd__Journal__OptionalAttrs *namespace_opt_attrs(const struct inode_view *inode,
                                                          struct arena *arena)
{
    static const Alluxd__Journal__OptionalAttrs defaults = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;

    if (!inode->has_opt_attrs) {
        return &defaults;
    }
    return alluxd__journal__optional_attrs__unpack(arena_protobuf(arena), inode->opt_attrs_bytes,
                                                   inode->opt_attrs);
}

uint64_t namespace_block_length(const struct inode_view *inode, uint32_t index, struct arena *arena)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs;

    if (inode->directory || index >= inode->block_count) {
        return 0;
    }
    if (inode->completed) {
        return index + 1 < inode->block_count
                   ? inode->block_bytes
                   : inode->length_bytes - (uint64_t)index * inode->block_bytes;
    }
    opt_attrs = namespace_opt_attrs(inode, arena);
    if (opt_attrs == NULL || index / 8 >= opt_attrs->blocks_committed.len ||
        (opt_attrs->blocks_committed.data[index / 8] >> (index % 8) & 1) == 0) {
        return 0;
    }
    return opt_attrs->has_partial_index && opt_attrs->partial_index == index
               ? opt_attrs->partial_bytes
               : inode->block_bytes;
}

void namespace_find_unknown(struct namespace *ns, const uint64_t *block_ids, size_t count,
                            bool *unknown)
{
    struct memory_read read = {0};
    uint64_t file_id = 0, known_blocks = 0; /* cached: consecutive blocks usually share a file */
    struct inode_view inode;
    bool empty = false;

    for (size_t i = 0; i < count && !empty; i++) {
        bool same = i > 0 && file_id == id_file_of_block(block_ids[i]);

        file_id = id_file_of_block(block_ids[i]);
        if (!same) {
            do {
                memory_read_begin(&read, ns);
                /* An empty namespace awaits a backup or the leader's state: keep all blocks. */
                empty = namespace_is_empty(ns);
                known_blocks = empty                                 ? UINT64_MAX
                               : !namespace_get(ns, file_id, &inode) ? 0
                               : inode.completed                     ? inode.block_count
                                                                     : UINT64_MAX;
            } while (memory_read_retry(&read));
            if (read.unread) { /* the worker would remove what may be the only copy */
                known_blocks = UINT64_MAX;
            }
        }
        unknown[i] = id_sequence(block_ids[i]) >= known_blocks;
    }
}

size_t namespace_set_ids(const struct namespace *ns, enum namespace_set set, uint64_t after_id,
                         uint64_t *out_ids, size_t max)
{
    uint64_t container = after_id == 0 ? 0 : id_container(after_id) + 1;
    const struct metastore_misses *misses = metastore_thread_misses();
    size_t count = 0;

    /* Stop at the first miss: a memory-only reader retries anyway. */
    while (count < max && (misses == NULL || !misses->any) &&
           inode_set_next(&ns->sets[set], container, &container)) {
        struct inode_view inode;

        /* Only the TTL set mixes files and directories, so only it needs the records. */
        if (set != NAMESPACE_TTL) {
            out_ids[count++] = set == NAMESPACE_DIRECTORIES_TO_BE_PERSISTED
                                   ? id_directory(container)
                                   : id_file(container);
        } else if (metastore_find(ns->store, container, &inode)) {
            out_ids[count++] = inode.id;
        }
        container++;
    }
    return count;
}

uint64_t namespace_set_count(const struct namespace *ns, enum namespace_set set)
{
    return ns->sets[set].count;
}

bool namespace_operation_done(const struct namespace *ns, uint64_t high, uint64_t low,
                              uint64_t *out_id)
{
    const struct operation *operation =
        high == 0 && low == 0 ? NULL : operations_find(&ns->operations, high, low);

    if (operation != NULL && out_id != NULL) {
        *out_id = operation->inode_id;
    }
    return operation != NULL;
}

uint64_t namespace_grown_into(const struct namespace *ns, uint64_t old_id)
{
    const struct operation *grown = operations_find(&ns->operations, NAMESPACE_GROWN, old_id);
    uint64_t newest = 0;

    while (grown != NULL) {
        newest = grown->inode_id;
        grown = operations_find(&ns->operations, NAMESPACE_GROWN, newest);
    }
    return newest;
}

void namespace_counts(const struct namespace *ns, struct namespace_counts *out)
{
    *out = (struct namespace_counts){
        .files = ns->files,
        .directories = ns->directories,
        .bytes = ns->bytes,
        .heap_bytes = metastore_bytes(ns->store),
    };
}

uint64_t namespace_allocate(struct namespace *ns, uint64_t count)
{
    return atomic_fetch_add(&ns->next_allocated, count);
}

void namespace_skip_containers(struct namespace *ns, uint64_t count)
{
    namespace_use_container(ns, ns->next_container + count - 1);
}

bool namespace_is_allocated(const struct namespace *ns, uint64_t container)
{
    return container > INODE_ROOT_CONTAINER && container < atomic_load(&ns->next_allocated);
}

enum alx_code namespace_fail_full(const struct namespace *ns, struct alx_error *err)
{
    return ns->on_disk
               ? alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                                "the disk of the master's metastore "
                                "(alluxio.master.metastore.dir.inode) is full: free some space")
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                          "the master's HEAP metastore is full: delete files, or use "
                          "alluxio.master.metastore=ROCKS");
}

enum alx_code namespace_admit(const struct namespace *ns, struct alx_error *err)
{
    return atomic_load_explicit(&ns->full, memory_order_relaxed) ? namespace_fail_full(ns, err)
                                                                 : ALX_OK;
}

bool namespace_reap_wanted(const struct namespace *ns)
{
    return ns->detached > 0;
}

/* ---------------------------------------------------------------- changing one inode */

void namespace_use_container(struct namespace *ns, uint64_t container)
{
    uint64_t allocated = atomic_load(&ns->next_allocated);

    if (container >= ns->next_container) {
        ns->next_container = container + 1;
    }
    while (allocated < ns->next_container &&
           !atomic_compare_exchange_weak(&ns->next_allocated, &allocated, ns->next_container)) {
    }
}

static unsigned sets_of(const struct inode_view *inode)
{
    bool file = !inode->directory, data = file && !inode->link;
    unsigned sets = 0;

    sets |= (unsigned)(data && inode->pinned) << NAMESPACE_PINNED;
    sets |= (unsigned)(file && inode->persistence == INODE_TO_BE_PERSISTED)
            << NAMESPACE_TO_BE_PERSISTED;
    sets |= (unsigned)inode->has_ttl << NAMESPACE_TTL;
    sets |= (unsigned)(data && inode->has_replication) << NAMESPACE_REPLICATION;
    sets |= (unsigned)(file && !inode->completed) << NAMESPACE_INCOMPLETE;
    sets |= (unsigned)(file && inode->persistence == INODE_LOST) << NAMESPACE_LOST;
    sets |= (unsigned)(data && inode->completed && inode->persistence == INODE_NOT_PERSISTED)
            << NAMESPACE_CACHED;
    sets |= (unsigned)(inode->directory && inode->persistence == INODE_TO_BE_PERSISTED)
            << NAMESPACE_DIRECTORIES_TO_BE_PERSISTED;
    return sets;
}

static void change_sets(struct namespace *ns, uint64_t container, unsigned before, unsigned after)
{
    for (unsigned set = 0; before != after; set++, before >>= 1, after >>= 1) {
        if (((before ^ after) & 1) == 0) {
            continue;
        }
        if ((after & 1) != 0) {
            inode_set_add(&ns->sets[set], container);
        } else {
            inode_set_remove(&ns->sets[set], container);
        }
        if (ns->on_disk) {
            namespace_mark_leaf_dirty(ns, set, container);
        }
    }
}

static void notify_change(struct namespace *ns, const struct inode_view *before,
                          const struct inode_view *after)
{
    if (ns->options.changed != NULL) {
        struct namespace_notice notice = {.change = ns->change,
                                          .client = ns->client,
                                          .before = before,
                                          .after = after,
                                          .grows = ns->grows && after == NULL};

        ns->options.changed(ns->options.context, &notice);
    }
}

void namespace_touch(struct namespace *ns, uint64_t directory_id, int64_t wall_ms)
{
    struct inode_view before, after;

    if (ns->options.changed != NULL && metastore_get(ns->store, directory_id, &before)) {
        after = before;
        after.modification_ns = after.change_ns = times_from_ms(wall_ms, 0);
        notify_change(ns, &before, &after);
    }
    metastore_touch(ns->store, directory_id, wall_ms);
}

void namespace_put(struct namespace *ns, const struct inode_view *before,
                   const struct inode_view *after)
{
    uint64_t container = id_container(after->id);

    ALX_ASSERT(before == NULL || before->id == after->id);
    notify_change(ns, before, after);
    change_sets(ns, container, before == NULL ? 0 : sets_of(before), sets_of(after));
    if (before == NULL) {
        namespace_use_container(ns, container);
        ns->files += !after->directory;
        ns->directories += after->directory;
    }
    if (!after->directory) {
        ns->bytes += after->length_bytes - (before == NULL ? 0 : before->length_bytes);
    }
    metastore_put(ns->store, before, after);
}

void namespace_note_loaded(struct namespace *ns, const struct inode_view *inode)
{
    change_sets(ns, id_container(inode->id), 0, sets_of(inode));
    namespace_use_container(ns, id_container(inode->id));
    if (inode->directory) {
        ns->directories++;
        ns->detached += inode->parent_id == 0 && inode->id != INODE_ROOT_ID;
    } else {
        ns->files++;
        ns->bytes += inode->length_bytes;
    }
    metastore_load(ns->store, inode);
}

void namespace_remove(struct namespace *ns, const struct inode_view *inode)
{
    notify_change(ns, inode, NULL);
    change_sets(ns, id_container(inode->id), sets_of(inode), 0);
    /* A damaged disk may have lost inodes or counts. */
    ALX_ASSERT(ns->on_disk || (inode->directory ? ns->directories : ns->files) > 0);
    if (inode->directory) {
        ns->directories--;
    } else {
        ns->files--;
        ns->bytes -= inode->length_bytes;
        if (ns->options.file_gone != NULL) {
            ns->options.file_gone(ns->options.context, inode->id, inode->block_count);
        }
    }
    metastore_remove(ns->store, inode);
}
