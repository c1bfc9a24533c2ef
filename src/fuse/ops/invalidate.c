#include "fuse/ops/invalidate.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/meta/watch.h"
#include "common/base/clock.h"
#include "common/base/cond.h"

#define TRIES_MAX 50u
#define PAUSE_NS 1000000
#define SECOND_NS 1000000000u
/* Invalidate the kernel's caches this long before the master's guarantee ends, plus a margin per
 * name. Even at the maximum, the master's reply may still be half a second late. */
#define MARGIN_NS 100000000u
#define MARGIN_NAME_NS 5000u
#define MARGIN_MAX_NS 500000000u
#define EXPIRE_ROUND_NS 400000000u /* under half the kernel's timeout for other files */

struct old_name {
    fuse_ino_t directory;
    char name[LIMIT_NAME_BYTES + 1];
};

struct invalidator {
    struct mount *mount;
    struct watch *watch;
    pthread_t guard;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
    bool keeps;             /* the kernel caches everything with the long timeout */
    bool caches_files_long; /* it does so for unchanging files: node_cache_long() */
    bool must_expire_all;   /* those files must be invalidated */
    uint64_t until_ns;
    struct buf old_names;     /* of struct old_name: invalidator_before_move() */
    pthread_mutex_t expiring; /* held while they are expired; taken before @lock */
};

/* Return true if the timeouts exceed the time that a change waits for us. The user then accepts
 * stale data. */
static bool trusts_always(const struct mount *mount)
{
    return mount->options.attr_timeout_ns > SECOND_NS ||
           mount->options.entry_timeout_ns > SECOND_NS;
}

bool invalidator_keeps_names(const struct mount *mount)
{
    return !mount->kernel_opens || node_table_keeps(mount->nodes) || trusts_always(mount);
}

static bool kernel_keeps(const struct mount *mount)
{
    return mount->options.keeps && mount->kernel_opens;
}

static bool invalidate_inode(void *context, fuse_ino_t ino)
{
    const struct mount *mount = context;

    return (ino == FUSE_ROOT_ID && !mount->root_entered) ||
           session_invalidate_attributes(mount->session, ino);
}

/* Invalidate @path, retrying while the kernel does not know an inode. It is then either dropping
 * the inode, or about to apply a lookup reply that may be stale. Both take only a moment. */
static void invalidate_path(struct mount *mount, const char *path, bool below)
{
    const struct node_invalidator forgetter = {.forget = invalidate_inode, .context = mount};
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    for (unsigned i = 0; !node_invalidate(mount->nodes, path, below, &forgetter) && i < TRIES_MAX;
         i++) {
        (void)nanosleep(&pause, NULL);
    }
}

void invalidator_follow_rename(struct mount *mount, const char *path, uint64_t since_ns)
{
    if (node_missed_since(mount->nodes, since_ns)) {
        invalidate_path(mount, path, true);
    }
}

bool invalidator_before_move(struct mount *mount, struct node *node, struct node *new_directory,
                             const char *new_name)
{
    struct invalidator *invalidator = mount->invalidator;
    struct old_name old = {0};
    bool queued;

    if (invalidator == NULL ||
        !node_kernel_name(mount->nodes, node_ino(mount->nodes, node), &old.directory, old.name) ||
        (old.directory == node_ino(mount->nodes, new_directory) &&
         strcmp(old.name, new_name) == 0)) {
        return true;
    }
    (void)pthread_mutex_lock(&invalidator->lock);
    queued = buf_append(&invalidator->old_names, &old, sizeof(old));
    (void)pthread_mutex_unlock(&invalidator->lock);
    return queued;
}

static void expire_old_names(struct invalidator *invalidator)
{
    struct buf names;

    (void)pthread_mutex_lock(&invalidator->expiring);
    (void)pthread_mutex_lock(&invalidator->lock);
    names = invalidator->old_names;
    invalidator->old_names = (struct buf){0};
    (void)pthread_mutex_unlock(&invalidator->lock);
    for (size_t at = 0; at < names.length_bytes; at += sizeof(struct old_name)) {
        const struct old_name *old = (const void *)(names.data + at);

        session_expire_entry(invalidator->mount->session, old->directory, old->name);
    }
    (void)pthread_mutex_unlock(&invalidator->expiring);
    buf_deinit(&names);
}

/* Detach @node from its name. Existing opens keep it, and the next lookup gets a new node.
 *
 * If the file may be open here, or is a directory that may be in use, requests by the old name look
 * like requests on the open inode. So the dentry is invalidated too, but only in that case. The
 * invalidation may wait for an operation in the parent directory, which may wait for another mount
 * that waits for us, until one mount's guarantee expires. */
static void detach_node(struct mount *mount, struct node *node, const struct watch_change *change)
{
    char name[LIMIT_NAME_BYTES + 1];
    struct node *directory;
    bool same, used;

    node_lock(mount->nodes, node);
    same = node->writer == NULL ? node->file_id == change->file_id || node->grown : !change->grows;
    node->displaced = node->displaced || (same && node->writer != NULL);
    if (same && change->grows && node->use->passthrough_opens == 0) { /* see node_grows() */
        node->grown = true;
        same = false;
    }
    used = node->is_directory || (!mount->kernel_opens && node_is_open(node));
    node_unlock(mount->nodes, node);
    directory = same ? node_parent(mount->nodes, node, name) : NULL;
    if (directory == NULL) {
        return;
    }
    if (!node->is_directory) {
        node_detach(mount->nodes, node);
    }
    if (used && path_lock_changing(mount->paths, node)) {
        node_misname(mount->nodes, node);
    } else if (used && node_is_known(mount->nodes, node)) {
        node->name_kept = false;
        session_invalidate_entry(mount->session, node_ino(mount->nodes, directory), name);
    }
    node_unhold(mount->nodes, directory);
}

/* With kernel_opens, the kernel uses a name for as long as it caches the dentry. Invalidate it by
 * path, since a read may already have detached the node. */
static void invalidate_cached_name(struct mount *mount, const char *path)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;

    if (invalidator_keeps_names(mount) && node_known_name(mount->nodes, path, &directory, name)) {
        session_invalidate_entry(mount->session, directory, name);
    }
}

/* Invalidate the dentry of a node that an fstat(2) or read(2) detached before the invalidation
 * arrived. Otherwise a new open would share the old file: see open_replaced(). */
static void invalidate_detached_name(struct mount *mount, const char *path)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;
    struct node *node = node_lost(mount->nodes, path, &directory, name);

    if (node != NULL) {
        if (!path_lock_changing(mount->paths, node)) {
            session_invalidate_entry(mount->session, directory, name);
        }
        node_unhold(mount->nodes, node);
    }
}

/* Invalidate everything that the kernel has cached. */
static void invalidate_all(struct mount *mount)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;
    size_t at = 0;

    invalidate_path(mount, "/", true);
    while (kernel_keeps(mount) && node_next_kept(mount->nodes, &at, &directory, name)) {
        session_expire_entry(mount->session, directory, name);
    }
}

/* Handle a change that may have revoked access to cached entries. */
static void handle_revoked_access(struct invalidator *invalidator)
{
    node_table_access_revoked(invalidator->mount->nodes);
    (void)pthread_mutex_lock(&invalidator->lock);
    invalidator->must_expire_all = true;
    (void)pthread_mutex_unlock(&invalidator->lock);
}

static void changed(void *context, const struct watch_change *change)
{
    struct mount *mount = ((struct invalidator *)context)->mount;
    struct node *node = NULL;

    if (change == NULL) {
        invalidate_all(mount);
        return;
    }
    /* The root has no dentry whose invalidation would drop the whole tree. */
    if (change->renamed && node_root_is_at(mount->nodes, change->path)) {
        open_files_hold(mount->opens, NULL);
        invalidate_all(mount);
        return;
    }
    if (change->renamed) {
        node = node_at(mount->nodes, change->path);
    }
    invalidate_path(mount, change->path, change->below && change->renamed);
    if (change->below && !change->renamed) {
        handle_revoked_access(context);
    } else if (change->below) {
        open_files_hold(mount->opens, NULL);
    } else if (node != NULL) {
        open_files_hold(mount->opens, node);
    }
    if (node != NULL) {
        detach_node(mount, node, change);
        node_unhold(mount->nodes, node);
    }
    if (change->renamed && mount->kernel_opens) {
        invalidate_cached_name(mount, change->path);
    } else if (change->renamed) {
        invalidate_detached_name(mount, change->path);
    }
    expire_old_names(context);
}

/* The caller holds the lock. */
static void set_long_timeout(struct invalidator *invalidator, bool keeps)
{
    invalidator->keeps = keeps && kernel_keeps(invalidator->mount);
    node_table_keep(invalidator->mount->nodes, invalidator->keeps ? NODE_KERNEL_TRUSTS
                                               : keeps            ? NODE_TRUSTED_LONG
                                                                  : NODE_TRUSTED_BRIEFLY);
}

/* The caller holds the lock. */
static void set_long_file_timeout(struct invalidator *invalidator, bool caches_files_long)
{
    invalidator->must_expire_all =
        invalidator->must_expire_all || (invalidator->caches_files_long && !caches_files_long);
    invalidator->caches_files_long = caches_files_long;
    node_table_cache_long(invalidator->mount->nodes, caches_files_long);
}

static void trusted(void *context, uint64_t until_ns, bool may_keep)
{
    struct invalidator *invalidator = context;
    struct mount *mount = invalidator->mount;
    bool kept;

    /* Metadata sync is triggered by requests, so the long timeout would suppress it. */
    may_keep = may_keep && conf_ms(mount->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) < 0;
    (void)pthread_mutex_lock(&invalidator->lock);
    kept = invalidator->keeps;
    set_long_timeout(invalidator, mount->options.keeps && may_keep);
    set_long_file_timeout(invalidator, mount->options.keeps && may_keep && !mount->kernel_opens &&
                                           mount->names_expire);
    invalidator->until_ns = until_ns;
    node_table_trust(mount->nodes, trusts_always(mount) ? UINT64_MAX : until_ns);
    if (invalidator->keeps != kept) {
        (void)pthread_cond_signal(&invalidator->wake);
    }
    (void)pthread_mutex_unlock(&invalidator->lock);
    if (kept && !may_keep) {
        invalidate_all(mount);
    }
}

static uint64_t margin_ns(const struct mount *mount)
{
    uint64_t ns = MARGIN_NS + node_count(mount->nodes) * MARGIN_NAME_NS;

    return ns < MARGIN_MAX_NS ? ns : MARGIN_MAX_NS;
}

/* Invalidate @inos in the kernel and empty the buffer. Attributes come first, since a dentry may
 * wait for an operation in its directory. */
static void invalidate_expired(struct mount *mount, struct buf *inos)
{
    const fuse_ino_t *first = (const void *)inos->data;
    size_t count = inos->length_bytes / sizeof(*first);
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;

    for (size_t i = 0; i < count; i++) {
        (void)session_invalidate_attributes(mount->session, first[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (node_kernel_name(mount->nodes, first[i], &directory, name)) {
            session_expire_entry(mount->session, directory, name);
        }
    }
    buf_deinit(inos);
}

/* Invalidate the kernel's one-hour caches when the master's guarantee ends. The watch thread cannot
 * do that, because it is then blocked on the master or the kernel.
 *
 * Expired nodes are invalidated one round later, when no reply about them is in flight. The
 * operation that changed a node does not wait for this: it has already given the kernel what it
 * needs at once. */
static void *guard(void *arg)
{
    struct invalidator *invalidator = arg;
    struct mount *mount = invalidator->mount;
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    struct buf expired = {0}, all = {0};
    uint64_t round_ns = 0;

    (void)pthread_setname_np(pthread_self(), "fuse-trust");
    (void)pthread_mutex_lock(&invalidator->lock);
    while (!invalidator->stopping) {
        uint64_t now_ns = clock_mono_ns(clock_real());
        uint64_t end_ns = invalidator->keeps || invalidator->caches_files_long
                              ? clock_elapsed(invalidator->until_ns, margin_ns(mount))
                              : UINT64_MAX;

        if (now_ns >= end_ns && invalidator->keeps) {
            set_long_timeout(invalidator, false);
            node_table_trust(mount->nodes, 0);
            (void)pthread_mutex_unlock(&invalidator->lock);
            (void)nanosleep(&pause, NULL); /* let replies in flight reach the kernel */
            invalidate_all(mount);
            (void)pthread_mutex_lock(&invalidator->lock);
        } else if (now_ns >= end_ns) {
            set_long_file_timeout(invalidator, false);
        } else if (invalidator->must_expire_all) {
            invalidator->must_expire_all = false;
            (void)pthread_mutex_unlock(&invalidator->lock);
            node_expire_all(mount->nodes);
            (void)nanosleep(&pause, NULL);
            node_take_expired(mount->nodes, &all);
            invalidate_expired(mount, &all);
            (void)pthread_mutex_lock(&invalidator->lock);
        } else if (now_ns >= round_ns) {
            (void)pthread_mutex_unlock(&invalidator->lock);
            expire_old_names(invalidator);
            invalidate_expired(mount, &expired);
            node_take_expired(mount->nodes, &expired);
            round_ns = clock_mono_ns(clock_real()) + EXPIRE_ROUND_NS;
            (void)pthread_mutex_lock(&invalidator->lock);
        } else {
            (void)cond_wait_until(&invalidator->wake, &invalidator->lock,
                                  end_ns < round_ns ? end_ns : round_ns);
        }
    }
    (void)pthread_mutex_unlock(&invalidator->lock);
    buf_deinit(&expired);
    return NULL;
}

enum alx_code invalidator_start(struct mount *mount, struct alx_error *err)
{
    struct watch_listener listener = {.changed = changed, .trusted = trusted};
    struct invalidator *invalidator;

    /* Without operation ids, the master would notify us of our own changes and make them wait for
     * us. */
    if (!conf_bool(mount->conf, CONF_ALLUXIO_USER_FILE_INCLUDE_OPERATION_ID)) {
        return ALX_OK;
    }
    invalidator = calloc(1, sizeof(*invalidator));
    if (invalidator == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting: out of memory");
    }
    invalidator->mount = mount;
    (void)pthread_mutex_init(&invalidator->lock, NULL);
    (void)pthread_mutex_init(&invalidator->expiring, NULL);
    (void)pthread_cond_init(&invalidator->wake, NULL);
    if (pthread_create(&invalidator->guard, NULL, guard, invalidator) != 0) {
        free(invalidator);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting: cannot start a thread");
    }
    mount->invalidator = invalidator;
    listener.keeps = mount->options.keeps;
    listener.context = invalidator;
    return watch_start(mount->fs, &listener, &invalidator->watch, err);
}

void invalidator_stop(struct invalidator *invalidator)
{
    if (invalidator == NULL) {
        return;
    }
    watch_stop(invalidator->watch);
    (void)pthread_mutex_lock(&invalidator->lock);
    invalidator->stopping = true;
    (void)pthread_cond_signal(&invalidator->wake);
    (void)pthread_mutex_unlock(&invalidator->lock);
    (void)pthread_join(invalidator->guard, NULL);
    (void)pthread_cond_destroy(&invalidator->wake);
    (void)pthread_mutex_destroy(&invalidator->lock);
    (void)pthread_mutex_destroy(&invalidator->expiring);
    buf_deinit(&invalidator->old_names);
    free(invalidator);
}
