/* Lock order: node_lock(), then files->lock. Only the keeper thread closes files, so that neither
 * an open nor a release waits for the worker.
 *
 * The kernel's passthrough rules: while an inode is open in passthrough, all its opens must use
 * passthrough with the same backing file. Passthrough cannot start while the inode is open through
 * the page cache, which includes direct I/O once it is mapped. So a node counts its opens by mode.
 * Opening another version (the file was or is being replaced) needs a separate inode. */
#include "fuse/read/open_file.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/map.h"
#include "fuse/kernel/session.h"

#define KEEPER_MS 100
#define DEAD_MANY 32 /* wake the keeper at this many files to close */
#define IDLE_MAX_NS (600ull * 1000000000u)
/* Intervals of checking idle files, normally and while the cache is full. Writers may be waiting
 * for the space that evicted files still occupy. */
#define CHECK_NS 1000000000ull
#define CHECK_CROWDED_NS 200000000ull
#define REOPENS_MAX 65536u /* most reopens reported to the worker per check */
/* A file that stays open longer gets a cache handle, even if the page cache has all of it. */
#define HOLD_AFTER_NS 1000000000ull
#define AWAITED_MAX 64u
#define AWAITED_NS 1000000000ull

struct open_files {
    struct alx_fs *fs;
    struct node_table *nodes;
    struct passthrough *passthrough;
    unsigned kept_max;
    pthread_mutex_t lock;
    pthread_cond_t wake;   /* wakes the keeper */
    pthread_cond_t stop;   /* wakes the holder */
    struct list_node idle; /* most recently used first */
    size_t idle_count;
    struct list_node empty; /* open without an alx_file; oldest first */
    struct list_node dead;  /* to be closed */
    size_t dead_count;
    _Atomic bool crowded; /* the worker lacked space for a file since the last check */
    struct list_node all; /* every open_file */
    struct awaited {      /* open_files_await_writer() */
        _Atomic int64_t origin_id;
        _Atomic uint64_t until_ns;
    } awaited[AWAITED_MAX];
    bool stopping;
    bool holding;                /* the holder runs */
    pthread_t keeper;            /* closes files */
    pthread_t holder;            /* gets cache handles for files that stay open */
    size_t again_count;          /* this and the next belong to the keeper */
    uint64_t again[REOPENS_MAX]; /* ids of files reopened without contacting the worker */
};

static void *run_keeper(void *arg);
static void *run_holder(void *arg);

enum alx_code open_files_new(struct alx_fs *fs, struct node_table *nodes,
                             struct passthrough *passthrough, unsigned kept_max,
                             struct open_files **out_files, struct alx_error *err)
{
    struct open_files *files = calloc(1, sizeof(*files));

    if (files == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "open files: out of memory");
    }
    files->fs = fs;
    files->nodes = nodes;
    files->passthrough = passthrough;
    files->kept_max = kept_max;
    (void)pthread_mutex_init(&files->lock, NULL);
    (void)pthread_cond_init(&files->wake, NULL);
    (void)pthread_cond_init(&files->stop, NULL);
    list_init(&files->idle);
    list_init(&files->empty);
    list_init(&files->dead);
    list_init(&files->all);
    if (pthread_create(&files->keeper, NULL, run_keeper, files) != 0) {
        free(files);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "open files: cannot start a thread");
    }
    files->holding = true;
    if (pthread_create(&files->holder, NULL, run_holder, files) != 0) {
        files->holding = false;
        open_files_free(files);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "open files: cannot start a thread");
    }
    *out_files = files;
    return ALX_OK;
}

/* --- References --- */

/* Under files->lock. */
static void leave_idle(struct open_files *files, struct open_file *file)
{
    if (file->idle) {
        list_remove(&file->link);
        file->idle = false;
        files->idle_count--;
    }
}

int64_t open_file_id(const struct open_file *file)
{
    return (file->file != NULL ? alx_file_status(file->file) : file->status)->file_id;
}

void open_files_unref(struct open_files *files, struct open_file *file)
{
    if (atomic_fetch_sub(&file->references, 1) == 1) {
        (void)pthread_mutex_lock(&files->lock);
        ALX_ASSERT(!file->idle);
        list_remove(&file->link); /* from files->empty */
        list_push_back(&files->dead, &file->link);
        files->dead_count++;
        if (files->dead_count == DEAD_MANY) {
            (void)pthread_cond_signal(&files->wake);
        }
        (void)pthread_mutex_unlock(&files->lock);
    }
}

/* Under node_lock(). */
static void detach_current(struct open_files *files, struct node *node)
{
    struct open_file *file = node->use->current;

    node->use->current = NULL;
    (void)pthread_mutex_lock(&files->lock);
    leave_idle(files, file);
    (void)pthread_mutex_unlock(&files->lock);
    open_files_unref(files, file);
}

void open_files_forget(struct open_files *files, struct node *node)
{
    if (node->use->current != NULL) {
        detach_current(files, node);
    }
}

enum open_mode open_mode_begin(struct node *node, const void *owner, int32_t backing_id,
                               bool direct_io)
{
    if (backing_id > 0 && node->use->plain_opens == 0 &&
        (node->use->passthrough == NULL || node->use->passthrough == owner)) {
        node->use->passthrough = owner;
        node->use->passthrough_opens++;
        return OPEN_PASSTHROUGH;
    }
    if (node->use->passthrough_opens > 0) {
        return OPEN_REFUSED;
    }
    node->use->plain_opens++;
    return direct_io ? OPEN_DIRECT : OPEN_CACHED;
}

void open_mode_end(struct node *node, enum open_mode mode)
{
    if (mode == OPEN_PASSTHROUGH) {
        ALX_ASSERT(node->use->passthrough_opens > 0);
        node->use->passthrough_opens--;
        if (node->use->passthrough_opens == 0) {
            node->use->passthrough = NULL;
        }
    } else if (mode != OPEN_REFUSED) {
        ALX_ASSERT(node->use->plain_opens > 0);
        node->use->plain_opens--;
    }
    if (node->writer == NULL && !node_is_open(node)) {
        node->use->number = 0;
    }
}

static struct awaited *awaited_of(struct open_files *files, int64_t origin_id)
{
    return &files->awaited[hash_u64((uint64_t)origin_id) % AWAITED_MAX];
}

void open_files_await_writer(struct open_files *files, struct node *node, bool awaits)
{
    node_lock(files->nodes, node);
    if (node_status(node) != NULL) {
        struct awaited *awaited = awaited_of(files, status_private(node_status(node))->origin_id);

        if (awaits || awaited->origin_id == status_private(node_status(node))->origin_id) {
            awaited->origin_id = status_private(node_status(node))->origin_id;
            awaited->until_ns = awaits ? clock_mono_ns(clock_real()) + AWAITED_NS : 0;
        }
    }
    node_unlock(files->nodes, node);
}

/* Under node_lock(). */
static bool awaits_writer(struct open_files *files, const struct node *node)
{
    const struct awaited *awaited;

    if (node_status(node) == NULL) {
        return false;
    }
    awaited = awaited_of(files, status_private(node_status(node))->origin_id);
    return awaited->origin_id == status_private(node_status(node))->origin_id &&
           clock_mono_ns(clock_real()) < awaited->until_ns;
}

/* Count an open. Avoid passthrough for logs, because it ties a reader to the version that it
 * opened. Needs node_lock(). */
static enum open_mode count_open(struct open_files *files, struct open_file *file, bool direct_io)
{
    struct node *node = file->node;
    bool plain =
        node->use->passthrough_opens == 0 && (awaits_writer(files, node) || node_is_log(node));

    file->opens++;
    atomic_fetch_add(&file->references, 1);
    node->use->reader = file;
    return open_mode_begin(node, file, plain ? 0 : file->backing_id, direct_io);
}

/* Return a backing id, or 0 if reads go through this process (and the page cache, for small files).
 * Makes a system call, so never call it under node_lock(). */
static int32_t backing_of(const struct open_files *files, struct alx_file *file)
{
    return file == NULL || alx_file_fd(file) < 0 || alx_file_length(file) <= OPEN_SMALL_BYTES_MAX
               ? 0
               : passthrough_open(files->passthrough, alx_file_fd(file));
}

void open_files_prepare_reuse(struct open_files *files, struct node *node)
{
    struct open_file *file;
    int32_t backing_id;

    node_lock(files->nodes, node);
    file = node->use->current;
    if (file == NULL || file->file == NULL || file->backing_id != 0 ||
        node->use->passthrough != NULL || alx_file_length(file->file) <= OPEN_SMALL_BYTES_MAX) {
        node_unlock(files->nodes, node);
        return;
    }
    atomic_fetch_add(&file->references, 1);
    node_unlock(files->nodes, node);
    backing_id = backing_of(files, file->file);
    node_lock(files->nodes, node);
    if (file->backing_id == 0) { /* else another open was faster */
        file->backing_id = backing_id;
        backing_id = 0;
    }
    node_unlock(files->nodes, node);
    passthrough_close(files->passthrough, backing_id);
    open_files_unref(files, file);
}

struct open_file *open_files_reuse(struct open_files *files, struct node *node, bool direct_io,
                                   enum open_mode *out_mode)
{
    struct open_file *file = node->use->current;

    if (file == NULL) {
        return NULL;
    }
    if (file->page_version != node->page_version ||
        (file->file != NULL && !alx_file_fresh(file->file))) {
        detach_current(files, node);
        return NULL;
    }
    if (!atomic_load(&file->prefetch)) { /* the worker has already counted a prefetch */
        atomic_store(&file->again, true);
    }
    if (file->opens == 0) {
        (void)pthread_mutex_lock(&files->lock);
        leave_idle(files, file);
        (void)pthread_mutex_unlock(&files->lock);
    }
    *out_mode = count_open(files, file, direct_io);
    return file;
}

/* Allocate an empty open_file with one reference. */
static struct open_file *new_file(struct open_files *files, struct node *node)
{
    struct open_file *file = calloc(1, sizeof(*file));

    if (file != NULL) {
        node_hold(files->nodes, node);
        file->node = node;
        file->since_ns = clock_mono_ns(clock_real());
        list_init(&file->link);
        atomic_init(&file->references, 1);
        (void)pthread_mutex_lock(&files->lock);
        list_push_back(&files->all, &file->all);
        (void)pthread_mutex_unlock(&files->lock);
    }
    return file;
}

/* Takes over the caller's reference. Needs node_lock(). */
static void make_current(struct node *node, struct open_file *file)
{
    ALX_ASSERT(node->use->current == NULL);
    file->page_version = node->page_version;
    node->use->current = file;
}

struct open_file *open_files_add(struct open_files *files, struct node *node, struct alx_file *file,
                                 bool direct_io, enum open_mode *out_mode)
{
    struct open_file *added = new_file(files, node), *current;

    if (added == NULL) {
        alx_file_cancel(file);
        return NULL;
    }
    added->file = file;
    added->backing_id = backing_of(files, file);
    node_lock(files->nodes, node);
    node->granted = true;
    node->fetched = false;
    node->presence = alx_file_eviction_stamp(file);
    /* Another open may have been faster. All opens must share one backing file. */
    current = open_files_reuse(files, node, direct_io, out_mode);
    if (current == NULL) {
        make_current(node, added);
        current = added;
        *out_mode = count_open(files, added, direct_io);
    } else {
        open_files_unref(files, added);
    }
    node_unlock(files->nodes, node);
    return current;
}

/* Make @file a placeholder for the node's current version. Needs node_lock(). */
static void make_placeholder(struct open_files *files, struct node *node, struct open_file *file)
{
    file->status = alx_status_ref(node_status(node));
    make_current(node, file);
    if (file->status->length_bytes > 0) {
        (void)pthread_mutex_lock(&files->lock);
        list_push_back(&files->empty, &file->link);
        (void)pthread_mutex_unlock(&files->lock);
    }
}

struct open_file *open_files_add_paged(struct open_files *files, struct node *node,
                                       enum open_mode *out_mode)
{
    uint64_t presence = alx_fs_eviction_stamp(files->fs, node->file_id);
    struct open_file *added = presence == 0 ? NULL : new_file(files, node), *current = NULL;

    if (added == NULL) {
        return NULL;
    }
    node_lock(files->nodes, node);
    if (node_is_paged(node) && node->presence == presence &&
        node_is_fresh(files->nodes, node, added->since_ns)) {
        current = open_files_reuse(files, node, false, out_mode);
        if (current == NULL) {
            make_placeholder(files, node, added);
            current = added;
            *out_mode = count_open(files, added, false);
        }
    }
    if (current != added) {
        open_files_unref(files, added);
    }
    node_unlock(files->nodes, node);
    return current;
}

/* Find an open_file of the newest version. Prefer one that already has its alx_file, since the file
 * may have been deleted. Needs node_lock(). */
static struct open_file *find_newest(const struct node *node, struct open_file *own)
{
    struct open_file *const known[] = {own, node->use->current, node->use->reader};
    struct open_file *file = NULL;

    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        if (known[i] != NULL && open_file_id(known[i]) == node->file_id &&
            (file == NULL || file->file == NULL)) {
            file = known[i];
        }
    }
    return file;
}

struct open_file *open_files_join(struct open_files *files, struct node *node, bool direct_io,
                                  enum open_mode *out_mode)
{
    struct open_file *file = NULL;

    node_lock(files->nodes, node);
    if (node->gone && !node->misnamed && !node->name_kept && node_is_open(node)) {
        file = find_newest(node, NULL);
    }
    file = file != NULL && file->file != NULL && file->opens > 0 ? file : NULL;
    if (file != NULL) {
        *out_mode = count_open(files, file, direct_io);
    }
    node_unlock(files->nodes, node);
    return file;
}

int open_files_newest_fd(const struct node *node)
{
    const struct open_file *file = find_newest(node, NULL);

    return file == NULL || file->file == NULL ? -1 : alx_file_fd(file->file);
}

/* Under node_lock(). */
static struct open_file *ref_file(struct open_file *file)
{
    if (file != NULL) {
        atomic_fetch_add(&file->references, 1);
    }
    return file;
}

struct open_file *open_files_newest(struct open_files *files, struct node *node,
                                    struct open_file *own)
{
    struct open_file *file, *added;

    node_lock(files->nodes, node);
    file = ref_file(find_newest(node, own));
    node_unlock(files->nodes, node);
    if (file != NULL || (added = new_file(files, node)) == NULL) {
        return file;
    }
    node_lock(files->nodes, node);
    file = ref_file(find_newest(node, own));
    /* It is kept while the node is open: see open_files_rest(). */
    if (file == NULL && node->use->plain_opens > 0 && node_status(node) != NULL &&
        node_status(node)->completed && node_status(node)->file_id == node->file_id) {
        open_files_forget(files, node);
        make_placeholder(files, node, added);
        file = ref_file(added);
    }
    if (file != added) {
        open_files_unref(files, added);
    }
    node_unlock(files->nodes, node);
    return file;
}

enum alx_code open_files_content(struct open_files *files, struct open_file *file,
                                 struct alx_file **out_file, struct alx_error *err)
{
    struct alx_file *opened = NULL, *other = NULL;
    enum alx_code code;

    *out_file = file->file;
    if (*out_file != NULL) {
        return ALX_OK;
    }
    code = alx_file_open(files->fs, file->status->path, file->status, ALX_READ_SAME, &opened, err);
    if (code != ALX_OK) {
        return code;
    }
    if (!atomic_compare_exchange_strong(&file->file, &other, opened)) {
        alx_file_cancel(opened); /* another thread was faster */
        opened = other;
    }
    *out_file = opened;
    return ALX_OK;
}

/* Return true if no worker caches the file, which means that the local one lacked space. If another
 * worker has it, the local one is just saving its space for other files. */
static bool worker_was_full(struct alx_file *file)
{
    const struct alx_status *status = alx_file_status(file);

    return alx_file_fd(file) < 0 &&
           (status->block_count == 0 || status->blocks[0].location_count == 0);
}

/* Return true if keeping @file would not help the next open. Needs node_lock(). */
static bool is_useless(const struct node *node, const struct open_file *file)
{
    return file->file == NULL || node->unlinked ||
           (!atomic_load(&file->prefetch) &&
            (node_is_paged(node) || alx_file_is_transient(file->file)));
}

void open_files_rest(struct open_files *files, struct node *node)
{
    struct open_file *file = node->use->current;

    if (file == NULL || file->opens > 0 || node->use->plain_opens > 0 || file->idle) {
        return;
    }
    if (is_useless(node, file)) {
        if (file->file != NULL && worker_was_full(file->file)) {
            atomic_store(&files->crowded, true);
        }
        detach_current(files, node);
        return;
    }
    (void)pthread_mutex_lock(&files->lock);
    file->idle = true;
    file->since_ns = clock_mono_ns(clock_real());
    list_remove(&file->link); /* from files->empty, if it was read meanwhile */
    list_push_front(&files->idle, &file->link);
    files->idle_count++;
    (void)pthread_mutex_unlock(&files->lock);
}

void open_files_release(struct open_files *files, struct open_file *file, enum open_mode mode)
{
    struct node *node = file->node;

    node_lock(files->nodes, node);
    open_mode_end(node, mode);
    ALX_ASSERT(file->opens > 0);
    file->opens--;
    if (file->opens == 0 && node->use->reader == file) {
        node->use->reader = NULL;
    }
    open_files_rest(files, node);
    open_files_unref(files, file); /* the node still references an idle file */
    node_unlock(files->nodes, node);
}

/* --- The keeper --- */

static void close_file(struct open_files *files, struct open_file *file)
{
    bool unreported = file->file == NULL ? file->status != NULL : atomic_load(&file->again);

    if (unreported && files->again_count < REOPENS_MAX) {
        files->again[files->again_count++] = (uint64_t)open_file_id(file);
    }
    passthrough_close(files->passthrough, file->backing_id);
    alx_file_cancel(file->file);
    alx_status_free(file->status);
    (void)pthread_mutex_lock(&files->lock);
    list_remove(&file->all);
    (void)pthread_mutex_unlock(&files->lock);
    node_unhold(files->nodes, file->node);
    free(file);
}

/* Detach an idle file from its node, and drop the caller's reference. */
static void drop_idle(struct open_files *files, struct open_file *file)
{
    struct node *node = file->node;

    node_lock(files->nodes, node);
    if (node->use->current == file && file->opens == 0) {
        detach_current(files, node);
    }
    node_unlock(files->nodes, node);
    open_files_unref(files, file);
}

/* The caller holds files->lock, which is released temporarily. */
static void drop_surplus(struct open_files *files, unsigned kept_max)
{
    while (files->idle_count > kept_max) {
        struct open_file *file = container_of(files->idle.prev, struct open_file, link);

        /* The node references an idle file, so it is still alive. */
        atomic_fetch_add(&file->references, 1);
        (void)pthread_mutex_unlock(&files->lock);
        drop_idle(files, file);
        (void)pthread_mutex_lock(&files->lock);
    }
}

/* Return true if the worker has evicted the file, or waits for its cache handle to do so.
 * Prefetched files are kept for their reader. */
static bool is_being_evicted(struct open_files *files, struct open_file *file)
{
    uint64_t presence = alx_file_eviction_stamp(file->file);

    return (presence != 0 && !atomic_load(&file->prefetch) &&
            presence != alx_fs_eviction_stamp(files->fs, open_file_id(file))) ||
           alx_file_evicted(file->file);
}

/* Report reopens to the worker, and close the idle files that it is evicting, or all if it has lost
 * a disk. The caller holds files->lock. It is released temporarily, since each check costs a system
 * call. */
static void drop_stale(struct open_files *files, uint64_t now_ns)
{
    struct open_file **seen = calloc(files->idle_count + 1, sizeof(*seen));
    size_t count = 0;
    bool broken;

    if (seen == NULL) {
        return; /* retry at the next check */
    }
    list_for_each (node, &files->idle) {
        seen[count] = container_of(node, struct open_file, link);
        atomic_fetch_add(&seen[count++]->references, 1);
    }
    (void)pthread_mutex_unlock(&files->lock);
    for (size_t i = 0; i < count && files->again_count < REOPENS_MAX; i++) {
        if (atomic_exchange(&seen[i]->again, false)) {
            files->again[files->again_count++] = (uint64_t)open_file_id(seen[i]);
        }
    }
    broken = alx_fs_read_again(files->fs, files->again, files->again_count);
    files->again_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (broken || is_being_evicted(files, seen[i]) ||
            clock_elapsed(now_ns, seen[i]->since_ns) > IDLE_MAX_NS) {
            drop_idle(files, seen[i]);
        } else {
            open_files_unref(files, seen[i]);
        }
    }
    free(seen);
    (void)pthread_mutex_lock(&files->lock);
}

static void close_dead(struct open_files *files)
{
    struct list_node dead;

    list_init(&dead);
    list_splice_back(&dead, &files->dead);
    files->dead_count = 0;
    (void)pthread_mutex_unlock(&files->lock);
    for (struct list_node *node; (node = list_pop_front(&dead)) != NULL;) {
        close_file(files, container_of(node, struct open_file, link));
    }
    (void)pthread_mutex_lock(&files->lock);
}

static void *run_keeper(void *arg)
{
    struct open_files *files = arg;
    uint64_t checked_ns = clock_mono_ns(clock_real());

    (void)pthread_setname_np(pthread_self(), "fuse-keeper");
    (void)pthread_mutex_lock(&files->lock);
    while (!files->stopping) {
        uint64_t now_ns = clock_mono_ns(clock_real());

        drop_surplus(files, files->kept_max);
        if (now_ns - checked_ns > (atomic_load(&files->crowded) ? CHECK_CROWDED_NS : CHECK_NS)) {
            atomic_store(&files->crowded, false);
            drop_stale(files, now_ns);
            checked_ns = now_ns;
        }
        close_dead(files);
        (void)cond_wait_ms(&files->wake, &files->lock, KEEPER_MS);
    }
    drop_surplus(files, 0);
    close_dead(files);
    (void)pthread_mutex_unlock(&files->lock);
    return NULL;
}

/* --- The holder --- */

/* Return, with a reference, the next file of @node (NULL: any) that has been open without an
 * alx_file since @until_ns, or NULL. Needs files->lock. */
static struct open_file *pop_placeholder(struct open_files *files, const struct node *node,
                                         uint64_t until_ns)
{
    list_for_each_safe (at, &files->empty) {
        struct open_file *file = container_of(at, struct open_file, link);

        if (file->since_ns > until_ns) {
            return NULL;
        }
        if (open_file_id(file) !=
            file->node->file_id) { /* rewritten by this mount, so no longer read */
            list_remove(&file->link);
            continue;
        }
        if (node != NULL && file->node != node) {
            continue;
        }
        if (atomic_fetch_add(&file->references, 1) > 0) {
            list_remove(&file->link);
            return file;
        }
        atomic_fetch_sub(&file->references, 1); /* its last user is waiting for the lock */
    }
    return NULL;
}

/* Get a cache handle for @file. Retry later if the local worker lacks the file or does not respond.
 * The caller holds files->lock, which is released temporarily. */
static void hold_content(struct open_files *files, struct open_file *file, uint64_t timeout_ns)
{
    struct alx_file *content = NULL, *none = NULL;
    struct alx_error ignored; /* a read will report the error */

    (void)pthread_mutex_unlock(&files->lock);
    if (file->file == NULL) {
        session_give_up_after(timeout_ns);
        (void)!alx_file_open(files->fs, file->status->path, file->status, ALX_READ_SAME, &content,
                             &ignored);
        session_give_up_after(0);
    }
    if (content != NULL && (alx_file_fd(content) < 0 ||
                            !atomic_compare_exchange_strong(&file->file, &none, content))) {
        alx_file_cancel(content);
    }
    (void)pthread_mutex_lock(&files->lock);
    if (file->file == NULL) {
        file->since_ns = clock_mono_ns(clock_real());
        list_push_back(&files->empty, &file->link);
    }
    (void)pthread_mutex_unlock(&files->lock);
    open_files_unref(files, file);
    (void)pthread_mutex_lock(&files->lock);
}

void open_files_hold(struct open_files *files, const struct node *node)
{
    uint64_t begun_ns = clock_mono_ns(clock_real()), now_ns = begun_ns;
    struct open_file *file;

    (void)pthread_mutex_lock(&files->lock);
    while (now_ns < begun_ns + OPEN_HOLD_NS &&
           (file = pop_placeholder(files, node, begun_ns)) != NULL) {
        hold_content(files, file, begun_ns + OPEN_HOLD_NS - now_ns);
        now_ns = clock_mono_ns(clock_real());
    }
    (void)pthread_mutex_unlock(&files->lock);
}

/* Get cache handles one at a time. This needs its own thread, since the worker may be slow. */
static void *run_holder(void *arg)
{
    struct open_files *files = arg;

    (void)pthread_setname_np(pthread_self(), "fuse-holder");
    (void)pthread_mutex_lock(&files->lock);
    while (files->holding) {
        struct open_file *file =
            pop_placeholder(files, NULL, clock_mono_ns(clock_real()) - HOLD_AFTER_NS);

        if (file != NULL) {
            hold_content(files, file, HOLD_AFTER_NS);
        } else {
            (void)cond_wait_ms(&files->stop, &files->lock, KEEPER_MS);
        }
    }
    (void)pthread_mutex_unlock(&files->lock);
    return NULL;
}

void open_files_stop(struct open_files *files)
{
    bool holding;

    if (files == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&files->lock);
    holding = files->holding;
    files->holding = false;
    (void)pthread_cond_signal(&files->stop);
    (void)pthread_mutex_unlock(&files->lock);
    if (holding) {
        (void)pthread_join(files->holder, NULL);
    }
}

size_t open_files_kept(struct open_files *files)
{
    size_t count;

    (void)pthread_mutex_lock(&files->lock);
    count = files->idle_count;
    (void)pthread_mutex_unlock(&files->lock);
    return count;
}

void open_files_free(struct open_files *files)
{
    if (files == NULL) {
        return;
    }
    open_files_stop(files);
    (void)pthread_mutex_lock(&files->lock);
    files->stopping = true;
    (void)pthread_cond_signal(&files->wake);
    (void)pthread_mutex_unlock(&files->lock);
    (void)pthread_join(files->keeper, NULL);
    while (!list_empty(&files->all)) {
        struct open_file *file = container_of(files->all.next, struct open_file, all);

        node_lock(files->nodes, file->node);
        if (file->node->use->current == file) {
            file->node->use->current = NULL;
        }
        node_unlock(files->nodes, file->node);
        close_file(files, file);
    }
    (void)pthread_cond_destroy(&files->stop);
    (void)pthread_cond_destroy(&files->wake);
    (void)pthread_mutex_destroy(&files->lock);
    free(files);
}
