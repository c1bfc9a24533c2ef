/* ufs_mounts_get() finds a mount's entry, or creates it from the mount table with its own thread
 * pool. ufs_mount_open() opens the UFS on first use.
 *
 * A local UFS may be a network share whose server is down. Its calls, and the pool's threads, then
 * hang in the kernel, possibly forever. ufs_mounts_fail_overdue() fails the waiting requests, and
 * new ones are refused until a call returns.
 *
 * When a mount changes, ufs_mounts_drop() removes the entry from the table. Current users continue,
 * and ufs_mounts_reap() frees it later, because the last user may be a thread of the entry's
 * pool. */
#include "master/ufs/ufs_mounts.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "master/namespace/memory_read.h"

#define QUEUE_MAX 100000u
#define PROBE_MS 10000u       /* interval between probes of an unresponsive UFS */
#define LEFTOVERS_MS 3600000u /* temporary files are published long before this age */

struct entry {
    struct ufs_mount mount;
    struct ufs_mounts *owner;
    struct list_node link; /* on owner->retired once dropped */
    _Atomic unsigned refs; /* includes the table's reference */
    pthread_mutex_t lock;  /* serializes opening */
    _Atomic(struct ufs *) ufs;
    _Atomic uint64_t opening_ms; /* start of the open in progress; 0: none */
    uint64_t probe_ms;           /* earliest next probe while unresponsive */
    char *uri, *path;            /* UFS URI and mount point */
    struct ufs_option *options;  /* owns the strings */
    size_t option_count;
    bool may_be_empty;
};

struct ufs_mounts {
    struct ufs_mounts_options options;
    pthread_mutex_t lock;
    struct map by_id;
    struct list_node retired; /* dropped, perhaps still used */
    /* Innermost lock: calls end with the namespace lock held, which nests inside @lock. */
    pthread_mutex_t waits_lock;
    struct list_node waits; /* of ufs_wait */
};

static struct entry *entry_of(struct ufs_mount *mount)
{
    return container_of(mount, struct entry, mount);
}

enum alx_code ufs_mounts_new(const struct ufs_mounts_options *options,
                             struct ufs_mounts **out_mounts, struct alx_error *err)
{
    struct ufs_mounts *mounts = calloc(1, sizeof(*mounts));

    if (mounts == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the mounts");
    }
    mounts->options = *options;
    pthread_mutex_init(&mounts->lock, NULL);
    list_init(&mounts->retired);
    pthread_mutex_init(&mounts->waits_lock, NULL);
    list_init(&mounts->waits);
    *out_mounts = mounts;
    return ALX_OK;
}

static void entry_free(struct entry *entry)
{
    pool_free(entry->mount.pool);
    ufs_close(entry->ufs);
    for (size_t i = 0; i < entry->option_count; i++) {
        free((char *)entry->options[i].key);
        free((char *)entry->options[i].value);
    }
    free(entry->options);
    free(entry->uri);
    free(entry->path);
    pthread_mutex_destroy(&entry->mount.covers_lock);
    pthread_mutex_destroy(&entry->lock);
    free(entry);
}

void ufs_mounts_reap(struct ufs_mounts *mounts)
{
    struct list_node dead;

    list_init(&dead);
    pthread_mutex_lock(&mounts->lock);
    list_for_each_safe (node, &mounts->retired) {
        struct entry *entry = container_of(node, struct entry, link);

        if (atomic_load(&entry->refs) == 0) {
            list_remove(node);
            list_push_back(&dead, node);
        }
    }
    pthread_mutex_unlock(&mounts->lock);
    while (!list_empty(&dead)) {
        entry_free(container_of(list_pop_front(&dead), struct entry, link));
    }
}

void ufs_mounts_free(struct ufs_mounts *mounts)
{
    struct map_slot slot;
    size_t cursor = 0;

    if (mounts == NULL) {
        return;
    }
    while (map_next(&mounts->by_id, &cursor, &slot)) {
        entry_free(slot.value);
    }
    while (!list_empty(&mounts->retired)) {
        entry_free(container_of(list_pop_front(&mounts->retired), struct entry, link));
    }
    map_deinit(&mounts->by_id);
    pthread_mutex_destroy(&mounts->waits_lock);
    pthread_mutex_destroy(&mounts->lock);
    free(mounts);
}

static struct entry *entry_new(struct ufs_mounts *mounts, const struct mount_view *view)
{
    struct entry *entry = calloc(1, sizeof(*entry));
    const Alluxd__Journal__MountInfo *info = view->info;
    size_t count = info->n_options;

    if (entry == NULL) {
        return NULL;
    }
    pthread_mutex_init(&entry->lock, NULL);
    list_init(&entry->link);
    atomic_init(&entry->refs, 1);
    entry->owner = mounts;
    entry->uri = strdup(view->ufs_uri);
    entry->path = strdup(view->path);
    entry->options = calloc(count + 1, sizeof(entry->options[0]));
    bool whole = entry->uri != NULL && entry->path != NULL && entry->options != NULL;
    for (size_t i = 0; whole && i < count; i++) {
        const Alluxd__Journal__MountOption *from = info->options[i];
        struct ufs_option *option = &entry->options[entry->option_count++];

        option->key = strdup(from->key == NULL ? "" : from->key);
        option->value = strdup(from->value == NULL ? "" : from->value);
        whole = option->key != NULL && option->value != NULL;
    }
    entry->mount = (struct ufs_mount){.mount_id = view->id,
                                      .uri = entry->uri,
                                      .read_only = view->read_only,
                                      .spare_threads = (int)mounts->options.threads_per_mount / 4};
    pthread_mutex_init(&entry->mount.covers_lock, NULL);
    if (!whole) {
        entry_free(entry);
        return NULL;
    }
    return entry;
}

/* Find the entry, creating it if needed. Under mounts->lock. */
static enum alx_code table_find(struct ufs_mounts *mounts, int64_t mount_id,
                                struct entry **out_entry, struct alx_error *err)
{
    struct entry *entry = map_get(&mounts->by_id, (uint64_t)mount_id);
    struct mount_view view;
    char name[16];

    if (entry != NULL) {
        *out_entry = entry;
        return ALX_OK;
    }
    namespace_rdlock(mounts->options.ns);
    bool found = namespace_mount(mounts->options.ns, mount_id, &view);
    entry = found ? entry_new(mounts, &view) : NULL;
    namespace_rdunlock(mounts->options.ns);
    if (!found) {
        return alx_fail(err, ALX_NOT_FOUND, "no mount has the id %" PRId64, mount_id);
    }
    if (entry == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a mount");
    }
    (void)snprintf(name, sizeof(name), "ufs-%" PRIx64, (uint64_t)mount_id);
    enum alx_code code =
        pool_new(name, mounts->options.threads_per_mount, QUEUE_MAX, &entry->mount.pool, err);
    if (code == ALX_OK && !map_put(&mounts->by_id, (uint64_t)mount_id, entry)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a mount");
    }
    if (code != ALX_OK) {
        entry_free(entry);
        return code;
    }
    *out_entry = entry;
    return ALX_OK;
}

/* --- Unresponsive UFSs --- */

static uint64_t now_ms(void)
{
    return clock_mono_ms(clock_real());
}

/* Return ALX_OK if the UFS is responsive or idle. */
static enum alx_code check_silence(const struct entry *entry, struct alx_error *err)
{
    uint64_t opening_ms = atomic_load(&entry->opening_ms);
    struct ufs *ufs = atomic_load(&entry->ufs);
    uint64_t silent_ms = opening_ms != 0 ? clock_elapsed(now_ms(), opening_ms)
                         : ufs != NULL   ? ufs_silent_ms(ufs)
                                         : 0;

    return silent_ms <= entry->owner->options.silence_max_ms
               ? ALX_OK
               : alx_fail_posix(err, ALX_UNAVAILABLE, ALX_ERRNO_UFS,
                                "the under file system %.300s has not answered for %" PRIu64 " s",
                                entry->uri, silent_ms / 1000);
}

/* Refuse a new call to an unresponsive UFS, except for a periodic probe. Under mounts->lock. */
static enum alx_code admit_call(struct entry *entry, struct alx_error *err)
{
    struct alx_error silent;

    if (check_silence(entry, &silent) == ALX_OK) {
        return ALX_OK;
    }
    if (now_ms() >= entry->probe_ms) {
        entry->probe_ms = now_ms() + PROBE_MS;
        return ALX_OK;
    }
    *err = silent;
    return err->code;
}

void ufs_mounts_wait(struct ufs_mounts *mounts, struct ufs_wait *wait)
{
    struct mount_view view;

    namespace_rdlock(mounts->options.ns);
    wait->mount_id = namespace_mount_of(mounts->options.ns, wait->path, &view, NULL) ? view.id : 0;
    namespace_rdunlock(mounts->options.ns);
    wait->given_up = false;
    pthread_mutex_lock(&mounts->waits_lock);
    wait->since_ms = now_ms();
    list_push_back(&mounts->waits, &wait->link);
    pthread_mutex_unlock(&mounts->waits_lock);
}

void ufs_mounts_end_wait(struct ufs_mounts *mounts, struct ufs_wait *wait)
{
    pthread_mutex_lock(&mounts->waits_lock);
    list_remove(&wait->link);
    pthread_mutex_unlock(&mounts->waits_lock);
}

/* Return true if the waiter needs this UFS. Mounts below its path count, as it may be recursive. */
static bool is_needed(const struct entry *entry, const struct ufs_wait *wait)
{
    return wait->mount_id == entry->mount.mount_id || path_has_prefix(entry->path, wait->path);
}

/* Return true if a call to the UFS is in progress. */
static bool has_pending_call(const struct entry *entry)
{
    struct ufs *ufs = atomic_load(&entry->ufs);

    return atomic_load(&entry->opening_ms) != 0 || (ufs != NULL && ufs_is_busy(ufs));
}

/* Return true if the client will soon time out and blame this master instead of the UFS. */
static bool is_near_timeout(const struct entry *entry, const struct ufs_wait *wait,
                            struct alx_error *why)
{
    uint64_t waited_ms = clock_elapsed(now_ms(), wait->since_ms);

    if (wait->patience_ms == 0 || waited_ms < wait->patience_ms) {
        return false;
    }
    (void)alx_fail_posix(why, ALX_DEADLINE_EXCEEDED, ALX_ERRNO_UFS,
                         "the under file system %.300s has not answered for %" PRIu64
                         " ms: it is needed for %.300s",
                         entry->uri, waited_ms, wait->path);
    return true;
}

/* Fail overdue waiters. @silent is ALX_OK if the UFS is responsive. Under mounts->lock. */
static void fail_waiters(struct entry *entry, const struct alx_error *silent)
{
    struct ufs_mounts *mounts = entry->owner;
    struct alx_error why;
    unsigned count = 0;

    pthread_mutex_lock(&mounts->waits_lock);
    list_for_each (at, &mounts->waits) {
        struct ufs_wait *wait = container_of(at, struct ufs_wait, link);
        bool overdue = silent->code != ALX_OK &&
                       clock_elapsed(now_ms(), wait->since_ms) > mounts->options.silence_max_ms;

        if (!wait->given_up && is_needed(entry, wait) &&
            (overdue || is_near_timeout(entry, wait, &why))) {
            wait->given_up = true;
            wait->give_up(wait, overdue ? silent : &why);
            count += overdue;
        }
    }
    pthread_mutex_unlock(&mounts->waits_lock);
    if (count > 0) {
        entry->probe_ms = now_ms() + PROBE_MS;
        LOG_WARN("event=ufs_silent calls=%u error=\"%s\" action=fail_waiting_calls", count,
                 log_text(silent->message));
    }
}

void ufs_mounts_fail_overdue(struct ufs_mounts *mounts)
{
    struct map_slot slot;
    size_t cursor = 0;

    pthread_mutex_lock(&mounts->lock);
    while (map_next(&mounts->by_id, &cursor, &slot)) {
        struct alx_error silent = {.code = ALX_OK};

        (void)!check_silence(slot.value, &silent);
        if (silent.code != ALX_OK || has_pending_call(slot.value)) {
            fail_waiters(slot.value, &silent);
        }
    }
    pthread_mutex_unlock(&mounts->lock);
}

enum alx_code ufs_mounts_get(struct ufs_mounts *mounts, int64_t mount_id,
                             struct ufs_mount **out_mount, struct alx_error *err)
{
    struct entry *entry = NULL;

    pthread_mutex_lock(&mounts->lock);
    enum alx_code code = table_find(mounts, mount_id, &entry, err);
    if (code == ALX_OK) {
        code = admit_call(entry, err);
    }
    if (code == ALX_OK) {
        *out_mount = ufs_mount_ref(&entry->mount);
    }
    pthread_mutex_unlock(&mounts->lock);
    return code;
}

struct ufs_mount *ufs_mount_ref(struct ufs_mount *mount)
{
    atomic_fetch_add(&entry_of(mount)->refs, 1);
    return mount;
}

void ufs_mount_unref(struct ufs_mount *mount)
{
    /* Never frees: this may be a thread of the pool that would have to be joined. */
    if (mount != NULL) {
        atomic_fetch_sub(&entry_of(mount)->refs, 1);
    }
}

void ufs_mounts_drop(struct ufs_mounts *mounts, int64_t mount_id)
{
    pthread_mutex_lock(&mounts->lock);
    struct entry *entry = map_remove(&mounts->by_id, (uint64_t)mount_id);
    if (entry != NULL) {
        list_push_back(&mounts->retired, &entry->link);
        atomic_fetch_sub(&entry->refs, 1);
    }
    pthread_mutex_unlock(&mounts->lock);
}

/* --- Access --- */

static bool lies_under(const char *uri, const char *root)
{
    size_t bytes = strlen(root);

    while (bytes > 1 && root[bytes - 1] == '/') {
        bytes--;
    }
    return strncmp(uri, root, bytes) == 0 &&
           (uri[bytes] == '\0' || uri[bytes] == '/' || root[bytes - 1] == '/');
}

struct narrowest {
    const char *uri;
    enum ufs_access access;
};

static void restrict_access(void *context, const char *space, const char *key, const char *value)
{
    struct narrowest *narrowest = context;
    enum ufs_access access = strcmp(value, "NO_ACCESS") == 0   ? UFS_NO_ACCESS
                             : strcmp(value, "READ_ONLY") == 0 ? UFS_READ_ONLY
                                                               : UFS_READ_WRITE;

    (void)space;
    if (access > narrowest->access && lies_under(narrowest->uri, key)) {
        narrowest->access = access;
    }
}

static enum ufs_access access_of(struct ufs_mounts *mounts, const char *uri)
{
    struct narrowest narrowest = {.uri = uri, .access = UFS_READ_WRITE};

    namespace_rdlock(mounts->options.ns);
    namespace_keys(mounts->options.ns, UFS_MODE_SPACE, restrict_access, &narrowest);
    namespace_rdunlock(mounts->options.ns);
    return narrowest.access;
}

/* --- Opening --- */

#define PAGE 64u /* inodes read per lock hold */

/* Return true if the namespace has a persisted inode in this UFS. */
static bool has_persisted(const struct entry *entry)
{
    char after[LIMIT_NAME_BYTES + 1] = "";
    struct namespace *ns = entry->owner->options.ns;
    struct inode_view views[PAGE];
    struct memory_read read = {0};
    struct mount_view mount;
    bool found = false;
    size_t count;

    do {
        memory_read_begin(&read, ns);
        count = namespace_mount(ns, entry->mount.mount_id, &mount)
                    ? namespace_children(ns, mount.root_id, after, views, PAGE)
                    : 0;
        for (size_t i = 0; i < count && !memory_read_missed(&read); i++) {
            found = found || (views[i].persistence == INODE_PERSISTED && !views[i].mount_point);
        }
        if (count > 0 && !memory_read_missed(&read)) {
            memcpy(after, views[count - 1].name, views[count - 1].name_bytes + 1u);
        }
    } while (memory_read_retry(&read) || (!found && !read.unread && count == PAGE));
    return found;
}

static bool note_any(void *context, const char *name, const struct ufs_status *status)
{
    (void)name;
    (void)status;
    *(bool *)context = true;
    return false;
}

enum alx_code ufs_mounts_has_entries(struct ufs *ufs, bool *out_any, struct alx_error *err)
{
    *out_any = false;
    return ufs_list(ufs, "/", note_any, out_any, err);
}

/* Detect a share that was not remounted after a reboot: it looks like an empty directory. Other UFS
 * types report their absence themselves. */
static enum alx_code check_not_empty(const struct entry *entry, struct ufs *ufs,
                                     struct alx_error *err)
{
    bool any = true;
    enum alx_code code = entry->may_be_empty || strcmp(ufs_type_of_uri(entry->uri), "local") != 0
                             ? ALX_OK
                             : ufs_mounts_has_entries(ufs, &any, err);

    return code != ALX_OK || any || !has_persisted(entry)
               ? code
               : alx_fail_posix(
                     err, ALX_UNAVAILABLE, ALX_ERRNO_UFS,
                     "the under file system %.300s had files, and is an empty directory now: "
                     "is it mounted? If it was emptied, run: alluxio fs updateMount %.300s",
                     entry->uri, entry->path);
}

static enum alx_code open_entry(struct entry *entry, struct alx_error *err)
{
    struct ufs *ufs = NULL;
    enum alx_code code;

    atomic_store(&entry->opening_ms, now_ms());
    code = ufs_open(entry->uri, entry->options, entry->option_count, &ufs, err);
    if (code == ALX_OK) {
        ufs_remove_leftovers(ufs, entry->mount.read_only ? 0 : LEFTOVERS_MS);
        code = check_not_empty(entry, ufs, err);
    }
    if (code != ALX_OK) {
        ufs_close(ufs);
        ufs = NULL;
    }
    atomic_store(&entry->ufs, ufs);
    atomic_store(&entry->opening_ms, 0);

    if (code == ALX_NOT_FOUND) { /* callers would read it as a missing file */
        return alx_fail_posix(err, ALX_UNAVAILABLE, ALX_ERRNO_UFS,
                              "the under file system %.300s is not there", entry->uri);
    }
    return code;
}

void ufs_mounts_visit_open(struct ufs_mounts *mounts,
                           void (*visit)(void *context, struct ufs_mount *mount, struct ufs *ufs),
                           void *context)
{
    struct map_slot slot;
    size_t cursor = 0;

    pthread_mutex_lock(&mounts->lock);
    while (map_next(&mounts->by_id, &cursor, &slot)) {
        struct entry *entry = slot.value;
        struct ufs *ufs = atomic_load(&entry->ufs);

        if (ufs != NULL) {
            visit(context, &entry->mount, ufs);
        }
    }
    pthread_mutex_unlock(&mounts->lock);
}

void ufs_mount_allow_empty(struct ufs_mount *mount)
{
    struct entry *entry = entry_of(mount);

    pthread_mutex_lock(&entry->lock);
    entry->may_be_empty = true;
    pthread_mutex_unlock(&entry->lock);
}

enum alx_code ufs_mount_open(struct ufs_mount *mount, bool write, struct ufs **out_ufs,
                             struct alx_error *err)
{
    struct entry *entry = entry_of(mount);
    enum ufs_access access = access_of(entry->owner, mount->uri);
    enum alx_code code = ALX_OK;

    if (access == UFS_NO_ACCESS || (write && access == UFS_READ_ONLY)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "access to %s is %s: an administrator has set so with fsadmin ufs --mode",
                        mount->uri, access == UFS_NO_ACCESS ? "cut off" : "read only");
    }
    pthread_mutex_lock(&entry->lock);
    if (entry->ufs == NULL) {
        code = open_entry(entry, err);
    }
    *out_ufs = entry->ufs;
    pthread_mutex_unlock(&entry->lock);
    return code;
}

bool ufs_mounts_any_under(struct ufs_mounts *mounts, const char *root_uri)
{
    struct mount_view view;
    bool found = false;

    namespace_rdlock(mounts->options.ns);
    for (size_t i = 0; !found && namespace_mount_at(mounts->options.ns, i, &view); i++) {
        found = lies_under(view.ufs_uri, root_uri);
    }
    namespace_rdunlock(mounts->options.ns);
    return found;
}
