/* Local driver: change notification with inotify(7).
 *
 * inotify is not recursive, so each directory has a watch and a node that holds its path. A
 * directory is watched before it is read, so no new entry is missed. A moved directory is dropped
 * at its old path and watched again at the new one.
 *
 * Failure modes: the event queue overflows, the user runs out of watches, or a mount hides a
 * watched directory. Shared file systems are unsupported, because the kernel reports only this
 * host's changes. */
#include "common/ufs/ufs_local_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/path.h"

#define EVENTS                                                                                     \
    (IN_ATTRIB | IN_CLOSE_WRITE | IN_CREATE | IN_DELETE | IN_DELETE_SELF | IN_MODIFY |             \
     IN_MOVED_FROM | IN_MOVED_TO | IN_MOVE_SELF | IN_ONLYDIR)
#define EVENT_BYTES 65536u
#define READS_MAX 16u    /* per wait, so that the caller can process the events */
#define RECHECK_MS 5000u /* interval between checks that the top directory was not replaced */

struct node {
    struct list_node sibling;  /* in the parent's children */
    struct list_node children; /* subdirectories */
    struct list_node todo;     /* to be watched */
    int wd;                    /* -1: not watched */
    size_t path_bytes;
    char path[]; /* relative to the UFS root */
};

struct local_watch {
    struct ufs_watch base;
    struct local_ufs *ufs;
    int events_fd, mounts_fd;
    bool open; /* the initial tree is fully watched */
    struct map by_wd, by_path;
    struct list_node todo;
    struct node *top; /* NULL if removed */
    dev_t device;
    ino_t inode;
    uint64_t mounts; /* hash of the mounts that could hide a watched directory */
    uint64_t checked_ms;
    _Alignas(struct inotify_event) char events[EVENT_BYTES];
};

/* --- Nodes --- */

static struct node *add_node(struct local_watch *watch, struct node *parent, const char *path)
{
    size_t bytes = strlen(path);
    struct node *node = malloc(sizeof(*node) + bytes + 1);

    if (node == NULL) {
        return NULL;
    }
    node->wd = -1;
    node->path_bytes = bytes;
    memcpy(node->path, path, bytes + 1);
    list_init(&node->sibling);
    list_init(&node->children);
    list_init(&node->todo);
    if (!map_put_text(&watch->by_path, node->path, bytes, node)) {
        free(node);
        return NULL;
    }
    if (parent != NULL) {
        list_push_back(&parent->children, &node->sibling);
    }
    list_push_back(&watch->todo, &node->todo);
    return node;
}

static void remove_leaf(struct local_watch *watch, struct node *node)
{
    if (node->wd >= 0 && watch->events_fd >= 0) {
        (void)map_remove(&watch->by_wd, (uint64_t)node->wd);
        (void)inotify_rm_watch(watch->events_fd, node->wd); /* fails if the directory is gone */
    }
    (void)map_remove_text(&watch->by_path, node->path, node->path_bytes);
    list_remove(&node->sibling);
    list_remove(&node->todo);
    watch->top = watch->top == node ? NULL : watch->top;
    free(node);
}

/* Remove @top and its descendants. NULL is a no-op. */
static void remove_tree(struct local_watch *watch, struct node *top)
{
    bool more = top != NULL;

    while (more) {
        struct node *leaf = top;

        while (!list_empty(&leaf->children)) {
            leaf = container_of(leaf->children.next, struct node, sibling);
        }
        more = leaf != top;
        remove_leaf(watch, leaf);
    }
}

static enum alx_code fail_missed(struct alx_error *err, const char *why)
{
    return alx_fail(err, ALX_ABORTED, "changes may have been missed: %s", why);
}

/* --- Watching --- */

/* Return true if @fd is on a known local file system. Any other type may be changed by other
 * hosts. */
static bool reports_all_changes(int fd)
{
    static const uint32_t types[] = {
        BTRFS_SUPER_MAGIC,    EXFAT_SUPER_MAGIC,     EXT4_SUPER_MAGIC,
        F2FS_SUPER_MAGIC,     ISOFS_SUPER_MAGIC,     MSDOS_SUPER_MAGIC,
        NILFS_SUPER_MAGIC,    OVERLAYFS_SUPER_MAGIC, RAMFS_MAGIC,
        REISERFS_SUPER_MAGIC, SQUASHFS_MAGIC,        TMPFS_MAGIC,
        XFS_SUPER_MAGIC,      0x2fc12fc1u /* ZFS */, 0x3153464au /* JFS */,
        0xca451a4eu /* bcachefs */};
    struct statfs fs;

    if (fstatfs(fd, &fs) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        if ((uint32_t)fs.f_type == types[i]) {
            return true;
        }
    }
    return false;
}

static enum alx_code add_watch(struct local_watch *watch, struct node *node, int fd,
                               struct alx_error *err)
{
    char self[40];
    struct node *other;

    (void)snprintf(self, sizeof(self), "/proc/self/fd/%d",
                   fd); /* watch by descriptor, so that no link is followed */
    node->wd = inotify_add_watch(watch->events_fd, self, EVENTS);
    if (node->wd < 0 && errno == ENOSPC) {
        return alx_fail(
            err, ALX_RESOURCE_EXHAUSTED,
            "more than %zu directories cannot be watched: raise fs.inotify.max_user_watches",
            watch->by_wd.count);
    }
    if (node->wd < 0) {
        return alx_from_errno(err, errno, "watching %.200s%.200s", watch->ufs->root, node->path);
    }
    other = map_get(&watch->by_wd, (uint64_t)node->wd);
    if (other != NULL && !watch->open) {
        node->wd = -1;
        return alx_fail(err, ALX_UNIMPLEMENTED, "%.200s and %.200s are the same directory",
                        other->path, node->path);
    }
    if (other != NULL && path_has_prefix(node->path, other->path)) {
        node->wd = -1;
        return fail_missed(err, "directories were moved into each other");
    }
    if (!map_put(&watch->by_wd, (uint64_t)node->wd, node)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory to watch directories");
    }
    if (other != NULL) { /* the directory moved; an event will follow */
        other->wd = -1;
        remove_tree(watch, other);
    }
    return ALX_OK;
}

struct reading {
    struct local_watch *watch;
    struct node *node;
    bool out_of_memory;
};

static bool note_directory(void *context, int dir_fd, const struct dirent64 *entry)
{
    struct reading *reading = context;
    char path[PATH_BUFFER_BYTES];
    struct stat st;
    bool directory = entry->d_type == DT_DIR;

    if (entry->d_type == DT_UNKNOWN) {
        directory =
            fstatat(dir_fd, entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISDIR(st.st_mode);
    }
    if (directory && path_join(reading->node->path, entry->d_name, path) &&
        map_get_text(&reading->watch->by_path, path, strlen(path)) == NULL) {
        reading->out_of_memory = add_node(reading->watch, reading->node, path) == NULL;
    }
    return !reading->out_of_memory;
}

static enum alx_code watch_one(struct local_watch *watch, struct node *node, struct alx_error *err)
{
    struct reading reading = {.watch = watch, .node = node};
    int fd = local_openat(watch->ufs, node->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum alx_code code;

    if (fd < 0 && errno == EACCES && node != watch->top) {
        return ALX_OK; /* it cannot be synced either; a chmod will raise an event */
    }
    if (fd < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP) && node != watch->top) {
        remove_tree(watch, node); /* already gone; an event will follow */
        return ALX_OK;
    }
    if (fd < 0) {
        return local_fail(watch->ufs, errno, "watching", node->path, err);
    }
    if (!reports_all_changes(fd)) {
        code = alx_fail(err, ALX_UNIMPLEMENTED,
                        "%.200s%.200s is on a file system that does not report external changes",
                        watch->ufs->root, node->path);
    } else {
        code = add_watch(watch, node, fd, err);
    }
    if (code == ALX_OK && local_for_each_entry(fd, note_directory, &reading) != 0) {
        code = local_fail(watch->ufs, errno, "listing", node->path, err);
    }
    if (code == ALX_OK && reading.out_of_memory) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory to watch directories");
    }
    (void)close(fd);
    return code;
}

static enum alx_code watch_todo(struct local_watch *watch, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && !list_empty(&watch->todo)) {
        code = watch_one(watch, container_of(list_pop_front(&watch->todo), struct node, todo), err);
    }
    return code;
}

/* Return true if the top path still names the watched directory. */
static bool is_in_place(struct local_watch *watch)
{
    struct stat st;

    return local_stat_path(watch->ufs, watch->top->path, 0, &st) == 0 &&
           st.st_dev == watch->device && st.st_ino == watch->inode;
}

/* --- Events --- */

/* Handle an event for an entry of directory @node. */
static enum alx_code handle_event(struct local_watch *watch, struct node *node,
                                  const struct inotify_event *event, ufs_event_fn visit,
                                  void *context, struct alx_error *err)
{
    struct ufs_event change = {.directory = node->path, .name = event->name};
    char path[PATH_BUFFER_BYTES];

    if (ufs_is_temporary(event->name) || !path_join(node->path, event->name, path)) {
        return ALX_OK;
    }
    if ((event->mask & IN_ISDIR) != 0) {
        struct node *old = map_get_text(&watch->by_path, path, strlen(path));

        change.tree = (event->mask & (IN_CREATE | IN_MOVED_TO)) != 0 ||
                      ((event->mask & IN_ATTRIB) != 0 && old != NULL && old->wd < 0);
        if (change.tree || (event->mask & (IN_DELETE | IN_MOVED_FROM)) != 0) {
            remove_tree(watch, old);
        }
        if (change.tree) {
            if (add_node(watch, node, path) == NULL) {
                return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory to watch directories");
            }
            if (watch_todo(watch, err) != ALX_OK) {
                return err->code;
            }
        }
    }
    visit(context, &change);
    return ALX_OK;
}

static enum alx_code handle_events(struct local_watch *watch, size_t bytes, ufs_event_fn visit,
                                   void *context, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t at = 0; code == ALX_OK && at < bytes;) {
        const struct inotify_event *event =
            (const struct inotify_event *)(const void *)(watch->events + at);
        struct node *node = map_get(&watch->by_wd, (uint64_t)event->wd);

        at += sizeof(*event) + event->len;
        if ((event->mask & IN_Q_OVERFLOW) != 0) {
            code = fail_missed(err, "there were too many at once (fs.inotify.max_queued_events)");
        } else if ((event->mask & IN_UNMOUNT) != 0) {
            code = fail_missed(err, "a file system was unmounted");
        } else if (node == NULL) {
            continue; /* the directory moved or was removed */
        } else if (event->len > 0) {
            code = handle_event(watch, node, event, visit, context, err);
        } else if (node == watch->top && (event->mask & (IN_DELETE_SELF | IN_MOVE_SELF)) != 0) {
            code = fail_missed(err, "the directory was moved or removed");
        } else if (node == watch->top) {
            visit(context, &(struct ufs_event){.directory = node->path, .name = ""});
        }
    }
    return code;
}

enum alx_code local_watch_wait(struct ufs_watch *base, uint32_t timeout_ms, ufs_event_fn visit,
                               void *context, struct alx_error *err)
{
    struct local_watch *watch = container_of(base, struct local_watch, base);
    struct pollfd fds[] = {{.fd = watch->events_fd, .events = POLLIN},
                           {.fd = watch->mounts_fd, .events = POLLPRI}};
    uint64_t now_ms = clock_mono_ms(clock_real());
    enum alx_code code = ALX_OK;

    if (poll(fds, 2, (int)timeout_ms) > 0 && fds[1].revents != 0 &&
        local_hash_mounts(watch->ufs) != watch->mounts) {
        return fail_missed(err, "something was mounted or unmounted");
    }
    for (unsigned i = 0; code == ALX_OK && i < READS_MAX; i++) {
        ssize_t bytes = read(watch->events_fd, watch->events, sizeof(watch->events));

        if (bytes <= 0) { /* EAGAIN: no more events */
            break;
        }
        code = handle_events(watch, (size_t)bytes, visit, context, err);
    }
    if (code == ALX_OK && now_ms - watch->checked_ms >= RECHECK_MS) {
        watch->checked_ms = now_ms;
        code = is_in_place(watch) ? ALX_OK : fail_missed(err, "the directory was replaced");
    }
    return code;
}

/* --- Open and close --- */

void local_watch_close(struct ufs_watch *base)
{
    struct local_watch *watch = container_of(base, struct local_watch, base);

    local_close_fd(watch->events_fd); /* drops all watches at once */
    watch->events_fd = -1;
    remove_tree(watch, watch->top);
    local_close_fd(watch->mounts_fd);
    map_deinit(&watch->by_wd);
    map_deinit(&watch->by_path);
    free(watch);
}

static enum alx_code init_watch(struct local_watch *watch, const char *path, struct alx_error *err)
{
    struct stat st;

    watch->events_fd = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
    if (watch->events_fd < 0 && errno == EMFILE) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "no more directories can be watched: fs.inotify.max_user_instances");
    }
    watch->mounts_fd = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
    if (watch->events_fd < 0 || watch->mounts_fd < 0) {
        return alx_from_errno(err, errno, "watching %.200s%.200s", watch->ufs->root, path);
    }
    watch->mounts = local_hash_mounts(watch->ufs);
    if (local_stat_path(watch->ufs, path, O_DIRECTORY, &st) != 0) {
        return local_fail(watch->ufs, errno, "watching", path, err);
    }
    watch->device = st.st_dev;
    watch->inode = st.st_ino;
    watch->top = add_node(watch, NULL, path);
    if (watch->top == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory to watch directories");
    }
    return watch_todo(watch, err);
}

enum alx_code local_watch_open(struct ufs *ufs, const char *path, struct ufs_watch **out_watch,
                               struct alx_error *err)
{
    struct local_watch *watch = calloc(1, sizeof(*watch));
    enum alx_code code;

    if (watch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory to watch directories");
    }
    watch->ufs = container_of(ufs, struct local_ufs, base);
    watch->events_fd = watch->mounts_fd = -1;
    watch->checked_ms = clock_mono_ms(clock_real());
    list_init(&watch->todo);
    code = init_watch(watch, path, err);
    if (code != ALX_OK) {
        local_watch_close(&watch->base);
        return code;
    }
    watch->open = true;
    *out_watch = &watch->base;
    return ALX_OK;
}
