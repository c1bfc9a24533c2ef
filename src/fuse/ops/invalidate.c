#include "fuse/ops/invalidate.h"

#include <stdlib.h>
#include <time.h>

#include "client/meta/watch.h"
#include "common/base/clock.h"
#include "common/base/cond.h"

#define TRIES_MAX 50u
#define PAUSE_NS 1000000
#define SECOND_NS 1000000000u
/* The kernel is told so long before trust ends, and longer for each name it may have to forget. With the most,
 * an answer of the master may still be half a second late. */
#define AHEAD_NS 100000000u
#define AHEAD_NAME_NS 5000u
#define AHEAD_MAX_NS 500000000u
#define RECALL_NS 400000000u /* twice that is less than the kernel remembers other files */

struct invalidator {
    struct mount *mount;
    struct watch *watch;
    pthread_t guard;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool stopping;
    bool keeps;    /* the kernel remembers things for long */
    bool entrusts; /* it does so for files that stay as they are: node_cache_long() */
    bool recalls;  /* it has to forget those */
    uint64_t until_ns;
};

/* Who asks for longer timeouts than we wait for wants to see changes late. */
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

static bool forget(void *context, fuse_ino_t ino)
{
    const struct mount *mount = context;

    return (ino == FUSE_ROOT_ID && !mount->root_entered) ||
           session_forget_attributes(mount->session, ino);
}

/* The kernel's answer that it does not know an inode has two reasons: it is dropping it, or it is about to
 * take in our answer to a look-up, which may be out of date. Either takes a moment. */
static void invalidate(struct mount *mount, const char *path, bool below)
{
    const struct node_forgetter forgetter = {.forget = forget, .context = mount};
    const struct timespec pause = {.tv_nsec = PAUSE_NS};

    for (unsigned i = 0; !node_invalidate(mount->nodes, path, below, &forgetter) && i < TRIES_MAX;
         i++) {
        (void)nanosleep(&pause, NULL);
    }
}

void invalidator_follow_rename(struct mount *mount, const char *path, uint64_t since_ns)
{
    if (node_missed_since(mount->nodes, since_ns)) {
        invalidate(mount, path, true);
    }
}

/* Who has the file open keeps it, and the next look-up gives another node. While it may be open here, or is
 * a directory that somebody may be in, calls by its old name could not be told from theirs: so the
 * kernel has to forget the name, too. That may wait for an operation in the directory above, and that
 * one for another mount which waits for us, until the trust of one of us is over: so it is only done
 * then. */
static void part(struct mount *mount, struct node *node, const struct watch_change *change)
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
        node_part(mount->nodes, node);
    }
    if (used && path_lock_changing(mount->paths, node)) {
        node_misname(mount->nodes, node);
    } else if (used && node_is_known(mount->nodes, node)) {
        node->name_kept = false;
        session_forget_name(mount->session, node_ino(mount->nodes, directory), name);
    }
    node_unhold(mount->nodes, directory);
}

/* Where the kernel opens files by itself, it goes by the name as long as it remembers that. A read may have
 * parted the node from it before. */
static void forget_kept_name(struct mount *mount, const char *path)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;

    if (invalidator_keeps_names(mount) && node_known_name(mount->nodes, path, &directory, name)) {
        session_forget_name(mount->session, directory, name);
    }
}

/* An fstat(2) or a read(2) here may have found out before the news came. Who opens the name now would join those who have the
 * old file open: open_replaced(). */
static void forget_lost_name(struct mount *mount, const char *path)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;
    struct node *node = node_lost(mount->nodes, path, &directory, name);

    if (node != NULL) {
        if (!path_lock_changing(mount->paths, node)) {
            session_forget_name(mount->session, directory, name);
        }
        node_unhold(mount->nodes, node);
    }
}

/* The kernel has to ask again for everything. */
static void forget_all(struct mount *mount)
{
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;
    size_t at = 0;

    invalidate(mount, "/", true);
    while (kernel_keeps(mount) && node_next_kept(mount->nodes, &at, &directory, name)) {
        session_expire_name(mount->session, directory, name);
    }
}

/* The master may refuse by now what it told before. */
static void closed(struct invalidator *invalidator)
{
    node_table_closed(invalidator->mount->nodes);
    (void)pthread_mutex_lock(&invalidator->lock);
    invalidator->recalls = true;
    (void)pthread_mutex_unlock(&invalidator->lock);
}

static void changed(void *context, const struct watch_change *change)
{
    struct mount *mount = ((struct invalidator *)context)->mount;
    struct node *node = NULL;

    if (change == NULL) {
        forget_all(mount);
        return;
    }
    /* The root has no name that the kernel could forget, and with it all below. */
    if (change->renamed && node_root_is_at(mount->nodes, change->path)) {
        open_files_hold(mount->opens, NULL);
        forget_all(mount);
        return;
    }
    if (change->renamed) {
        node = node_at(mount->nodes, change->path);
    }
    invalidate(mount, change->path, change->below && change->renamed);
    if (change->below && !change->renamed) {
        closed(context);
    } else if (change->below) {
        open_files_hold(mount->opens, NULL);
    } else if (node != NULL) {
        open_files_hold(mount->opens, node);
    }
    if (node != NULL) {
        part(mount, node, change);
        node_unhold(mount->nodes, node);
    }
    if (change->renamed && mount->kernel_opens) {
        forget_kept_name(mount, change->path);
    } else if (change->renamed) {
        forget_lost_name(mount, change->path);
    }
}

/* Under the lock. */
static void keep(struct invalidator *invalidator, bool keeps)
{
    invalidator->keeps = keeps && kernel_keeps(invalidator->mount);
    node_table_keep(invalidator->mount->nodes, invalidator->keeps ? NODE_KERNEL_TRUSTS
                                               : keeps            ? NODE_TRUSTED_LONG
                                                                  : NODE_TRUSTED_BRIEFLY);
}

/* Under the lock. */
static void entrust(struct invalidator *invalidator, bool entrusts)
{
    invalidator->recalls = invalidator->recalls || (invalidator->entrusts && !entrusts);
    invalidator->entrusts = entrusts;
    node_table_cache_long(invalidator->mount->nodes, entrusts);
}

static void trusted(void *context, uint64_t until_ns, bool may_keep)
{
    struct invalidator *invalidator = context;
    struct mount *mount = invalidator->mount;
    bool kept;

    /* Where files are compared with their store when somebody asks, somebody has to. */
    may_keep = may_keep && conf_ms(mount->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) < 0;
    (void)pthread_mutex_lock(&invalidator->lock);
    kept = invalidator->keeps;
    keep(invalidator, mount->options.keeps && may_keep);
    entrust(invalidator,
            mount->options.keeps && may_keep && !mount->kernel_opens && mount->names_expire);
    invalidator->until_ns = until_ns;
    node_table_trust(mount->nodes, trusts_always(mount) ? UINT64_MAX : until_ns);
    if (invalidator->keeps != kept) {
        (void)pthread_cond_signal(&invalidator->wake);
    }
    (void)pthread_mutex_unlock(&invalidator->lock);
    if (kept && !may_keep) {
        forget_all(mount);
    }
}

static uint64_t ahead_ns(const struct mount *mount)
{
    uint64_t ns = AHEAD_NS + node_count(mount->nodes) * AHEAD_NAME_NS;

    return ns < AHEAD_MAX_NS ? ns : AHEAD_MAX_NS;
}

/* Empties @inos. Attributes come first, since a name may wait for an operation in its directory. */
static void recall(struct mount *mount, struct buf *inos)
{
    const fuse_ino_t *first = (const void *)inos->data;
    size_t count = inos->length_bytes / sizeof(*first);
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory;

    for (size_t i = 0; i < count; i++) {
        (void)session_forget_attributes(mount->session, first[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (node_kernel_name(mount->nodes, first[i], &directory, name)) {
            session_expire_name(mount->session, directory, name);
        }
    }
    buf_deinit(inos);
}

/* The kernel keeps what it was told for an hour, so it has to be told when trust ends. The thread of the watch
 * cannot do that: it waits for the master then, or for the kernel.
 *
 * What has lapsed is recalled one round later, when no answer about it is on its way to the kernel any more. Who has
 * changed it does not wait for that: he has told the kernel as much as it has to know at once. */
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
        uint64_t end_ns = invalidator->keeps || invalidator->entrusts
                              ? clock_elapsed(invalidator->until_ns, ahead_ns(mount))
                              : UINT64_MAX;

        if (now_ns >= end_ns && invalidator->keeps) {
            keep(invalidator, false);
            node_table_trust(mount->nodes, 0);
            (void)pthread_mutex_unlock(&invalidator->lock);
            (void)nanosleep(&pause, NULL); /* for answers that are on their way to the kernel */
            forget_all(mount);
            (void)pthread_mutex_lock(&invalidator->lock);
        } else if (now_ns >= end_ns) {
            entrust(invalidator, false);
        } else if (invalidator->recalls) {
            invalidator->recalls = false;
            (void)pthread_mutex_unlock(&invalidator->lock);
            node_expire_all(mount->nodes);
            (void)nanosleep(&pause, NULL);
            node_take_expired(mount->nodes, &all);
            recall(mount, &all);
            (void)pthread_mutex_lock(&invalidator->lock);
        } else if (now_ns >= round_ns) {
            (void)pthread_mutex_unlock(&invalidator->lock);
            recall(mount, &expired);
            node_take_expired(mount->nodes, &expired);
            round_ns = clock_mono_ns(clock_real()) + RECALL_NS;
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

    /* Without operation ids the master would tell us of our own changes, and have them wait for us. */
    if (!conf_bool(mount->conf, CONF_ALLUXIO_USER_FILE_INCLUDE_OPERATION_ID)) {
        return ALX_OK;
    }
    invalidator = calloc(1, sizeof(*invalidator));
    if (invalidator == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting: out of memory");
    }
    invalidator->mount = mount;
    (void)pthread_mutex_init(&invalidator->lock, NULL);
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
    free(invalidator);
}
