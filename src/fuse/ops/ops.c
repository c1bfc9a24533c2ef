/* The operation table, INIT, and helpers shared by all operations. */
#include "fuse/ops/ops.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/trace.h"
#include "fuse/kernel/identity.h"

#define EXPIRE_PROTOCOL_MINOR 38u /* Linux 6.2 */
#define WRITE_BYTES_MAX (1u << 20)
#define BACKGROUND_MAX 128u

struct fuse_metrics fuse_metrics;

static int64_t read_kept(void *context)
{
    return (int64_t)open_files_kept(((struct mount *)context)->opens);
}

static int64_t read_nodes(void *context)
{
    return (int64_t)node_count(((struct mount *)context)->nodes);
}

static int64_t read_passthrough(void *context)
{
    return atomic_load(&session_passthrough(((struct mount *)context)->session)->active);
}

static const char *const opcode_names[OPCODES] = {
    [FUSE_LOOKUP] = "Lookup",
    [FUSE_FORGET] = "Forget",
    [FUSE_GETATTR] = "Getattr",
    [FUSE_SETATTR] = "Setattr",
    [FUSE_READLINK] = "Readlink",
    [FUSE_SYMLINK] = "Symlink",
    [FUSE_MKNOD] = "Mknod",
    [FUSE_MKDIR] = "Mkdir",
    [FUSE_UNLINK] = "Unlink",
    [FUSE_RMDIR] = "Rmdir",
    [FUSE_RENAME] = "Rename",
    [FUSE_RENAME2] = "Rename2",
    [FUSE_LINK] = "Link",
    [FUSE_OPEN] = "Open",
    [FUSE_READ] = "Read",
    [FUSE_WRITE] = "Write",
    [FUSE_STATFS] = "Statfs",
    [FUSE_RELEASE] = "Release",
    [FUSE_FSYNC] = "Fsync",
    [FUSE_FLUSH] = "Flush",
    [FUSE_OPENDIR] = "Opendir",
    [FUSE_READDIR] = "Readdir",
    [FUSE_READDIRPLUS] = "Readdirplus",
    [FUSE_RELEASEDIR] = "Releasedir",
    [FUSE_FSYNCDIR] = "Fsyncdir",
    [FUSE_CREATE] = "Create",
    [FUSE_INTERRUPT] = "Interrupt",
    [FUSE_BATCH_FORGET] = "BatchForget",
};

static const char *opcode_name(uint32_t opcode)
{
    return opcode < OPCODES && opcode_names[opcode] != NULL ? opcode_names[opcode] : "Other";
}

static void register_times(void)
{
    struct metric *all = metric_timer("Fuse.TotalCalls", "FUSE requests from the kernel");

    for (uint32_t opcode = 0; opcode < OPCODES; opcode++) {
        const struct metric_tag tags[] = {{"Operation", opcode_name(opcode)}, {NULL, NULL}};
        char name[64];

        (void)snprintf(name, sizeof(name), "Fuse.%s", opcode_name(opcode));
        fuse_metrics.times[opcode] = metric_timer_part(all, name, tags);
    }
}

/* Get the path of @ino, or "". The reply was already sent, so the node may be gone. */
static void find_path(const struct mount *mount, fuse_ino_t ino, char out[PATH_BUFFER_BYTES])
{
    struct node *node = ino != 0 ? node_look_up_again(mount->nodes, ino) : NULL;

    if (node == NULL || !node_path(mount->nodes, node, out)) {
        out[0] = '\0';
    }
    if (node != NULL) {
        node_forget(mount->nodes, node, 1);
    }
}

void op_served(void *context, const struct session_served *served)
{
    static struct log_rate slow_rate;
    const struct mount *mount = context;
    uint32_t opcode = served->opcode < OPCODES ? served->opcode : 0;

    metric_record_ns(fuse_metrics.times[opcode], served->took_ns);
    if (conf_is_slow(mount->conf, CONF_ALLUXIO_FUSE_LOGGING_THRESHOLD, served->took_ns) &&
        log_some(&slow_rate)) {
        struct trace_waits waits = {0};
        char waited[TRACE_TEXT_BYTES], path[PATH_BUFFER_BYTES];

        find_path(mount, served->ino, path);
        trace_take_waits(&waits);
        trace_print_waits(&waits, waited);
        LOG_WARN("event=slow_request operation=%s inode=%llu path=%s ms=%llu%s",
                 opcode_name(opcode), (unsigned long long)served->ino, log_text(path),
                 (unsigned long long)(served->took_ns / 1000000u), waited);
    }
}

void fuse_metrics_register(struct mount *mount)
{
    register_times();
#define OPS_REGISTER(function, name)                                                               \
    fuse_metrics.errors[OP_##function] =                                                           \
        metric_counter("Fuse." name "Failures", name " requests that failed");
    OPS_MAP(OPS_REGISTER)
#undef OPS_REGISTER
    fuse_metrics.passthrough_opens =
        metric_counter("Fuse.PassthroughOpens", "Opens in kernel passthrough");
    fuse_metrics.plain_opens =
        metric_counter("Fuse.PlainOpens", "Opens whose data go through this process");
    fuse_metrics.reused_opens =
        metric_counter("Fuse.ReusedOpens", "Opens served without contacting a server");
    fuse_metrics.bytes_read = metric_counter("Fuse.BytesRead", "Bytes read through this process");
    fuse_metrics.bytes_written =
        metric_counter("Fuse.BytesWritten", "Bytes written through this process");
    metric_gauge_fn("Fuse.KeptFiles", "Files kept open for the next open", read_kept, mount);
    metric_gauge_fn("Fuse.CachedInodes", "Inodes cached by the mount", read_nodes, mount);
    metric_gauge_fn("Fuse.PassthroughActive", "1 while kernel passthrough is in use",
                    read_passthrough, mount);
}

/* --- INIT --- */

static void request_capability(struct fuse_conn_info *connection, unsigned capability)
{
    connection->want |= connection->capable & capability;
}

static void op_init(void *userdata, struct fuse_conn_info *connection)
{
    struct mount *mount = session_context(userdata);

    request_capability(connection, FUSE_CAP_ASYNC_READ | FUSE_CAP_ATOMIC_O_TRUNC |
                                       FUSE_CAP_PARALLEL_DIROPS | FUSE_CAP_READDIRPLUS |
                                       FUSE_CAP_READDIRPLUS_AUTO | FUSE_CAP_SPLICE_WRITE |
                                       FUSE_CAP_SPLICE_MOVE | FUSE_CAP_EXPORT_SUPPORT);
    /* Disable these capabilities:
     * - Locks stay in the kernel, local to this host.
     * - No writeback cache: writes must reach us as they happen.
     * - No asynchronous direct I/O: the kernel's wait for it ignores all signals.
     * - The kernel clears set-id bits on write itself.
     * - No automatic page invalidation: each open says whether the pages are valid. If they were
     *   dropped on each mtime change, a concurrent read could refill them without a write(2) that
     *   is in flight.
     * - No symlink caching: invalidating the attributes would not drop the target. */
    connection->want &=
        ~(unsigned)(FUSE_CAP_CACHE_SYMLINKS | FUSE_CAP_WRITEBACK_CACHE | FUSE_CAP_POSIX_LOCKS |
                    FUSE_CAP_FLOCK_LOCKS | FUSE_CAP_SPLICE_READ | FUSE_CAP_AUTO_INVAL_DATA |
                    FUSE_CAP_ASYNC_DIO | FUSE_CAP_HANDLE_KILLPRIV);
    mount->kernel_opens =
        mount->options.kernel_opens && (connection->capable & FUSE_CAP_NO_OPEN_SUPPORT) != 0;
    if (mount->kernel_opens) { /* read-only, and no opens that could revalidate pages */
        request_capability(connection, FUSE_CAP_AUTO_INVAL_DATA);
    }
    mount->names_expire = connection->proto_minor >= EXPIRE_PROTOCOL_MINOR;
    connection->max_write = WRITE_BYTES_MAX;
    connection->max_background = BACKGROUND_MAX;
    connection->congestion_threshold = BACKGROUND_MAX * 3 / 4;
    if (mount->options.max_readahead_bytes != 0 &&
        mount->options.max_readahead_bytes < connection->max_readahead) {
        connection->max_readahead = mount->options.max_readahead_bytes;
    }
}

const struct fuse_lowlevel_ops mount_operations = {
    .init = op_init,
    .lookup = op_lookup,
    .forget = op_forget,
    .forget_multi = op_forget_multi,
    .getattr = op_getattr,
    .setattr = op_setattr,
    .statfs = op_statfs,
    .mknod = op_mknod,
    .mkdir = op_mkdir,
    .unlink = op_unlink,
    .rmdir = op_rmdir,
    .readlink = op_readlink,
    .symlink = op_symlink,
    .link = op_link,
    .rename = op_rename,
    .open = op_open,
    .create = op_create,
    .read = op_read,
    .write = op_write,
    .flush = op_flush,
    .fsync = op_fsync,
    .release = op_release,
    .opendir = op_opendir,
    .readdir = op_readdir,
    .readdirplus = op_readdirplus,
    .releasedir = op_releasedir,
    .fsyncdir = op_fsyncdir,
};

/* --- Shared --- */

void op_may_wait(fuse_req_t request)
{
    session_set_request(request);
    session_may_wait(fuse_req_userdata(request));
}

bool op_may_restart(fuse_req_t request, unsigned *restarts)
{
    if (*restarts >= OP_RESTARTS_MAX) {
        return false;
    }
    if (++*restarts > OP_RESTARTS_IMMEDIATE) {
        unsigned doublings = *restarts - OP_RESTARTS_IMMEDIATE - 1;
        const struct timespec pause = {.tv_nsec = 1000000L << (doublings < 6 ? doublings : 6)};

        op_may_wait(request);
        (void)nanosleep(&pause, NULL); /* a signal only shortens the backoff */
    }
    return true;
}

void op_may_wait_briefly(fuse_req_t request)
{
    session_set_request(request);
    session_may_wait_briefly(fuse_req_userdata(request));
}

void op_may_wait_for_path(fuse_req_t request, const char *path)
{
    if (alx_fs_knows(mount_of(request)->fs, path)) {
        op_may_wait_briefly(request);
    } else {
        op_may_wait(request);
    }
}

enum alx_code op_path(struct mount *mount, struct node *node, const char *name, char *out,
                      struct alx_error *err)
{
    bool built;

    if (name != NULL && strlen(name) > LIMIT_NAME_BYTES) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "a name is longer than %u bytes", LIMIT_NAME_BYTES);
    }
    /* The root is whichever directory is at the mounted path. */
    if (name != NULL && node != node_of(mount->nodes, FUSE_ROOT_ID) &&
        node_path(mount->nodes, node, out)) {
        alx_fs_expect_directory(out, node->file_id);
    }
    built = name == NULL ? node_path(mount->nodes, node, out)
                         : node_child_path(mount->nodes, node, name, out);
    /* The directory has a path, so the child's must be too long. */
    if (!built && name != NULL && node_path(mount->nodes, node, out)) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the path is longer than %u bytes", LIMIT_PATH_BYTES);
    }
    return built ? ALX_OK
                 : alx_fail_posix(err, ALX_NOT_FOUND, ESTALE,
                                  "the file or directory is no longer there");
}

void op_changed(struct mount *mount, struct node *node)
{
    node_lock(mount->nodes, node);
    node_changed(node, NULL);
    node_unlock(mount->nodes, node);
}

enum alx_code op_check_writable(struct mount *mount, const struct alx_status *status,
                                struct alx_error *err)
{
    char parent[PATH_BUFFER_BYTES];
    enum alx_code code = alx_fs_may_as_owner(mount->fs, status, W_OK)
                             ? ALX_OK
                             : alx_fs_check_access(mount->fs, status->path, W_OK, err);

    path_parent(status->path, parent);
    return code != ALX_OK ? code : alx_fs_check_access(mount->fs, parent, W_OK, err);
}

struct alx_status *op_last_known(struct mount *mount, struct node *node)
{
    struct alx_status *status = NULL;

    node_lock(mount->nodes, node);
    /* With kernel_opens the dentry was invalidated, so the caller must have the file open. */
    if (node_status(node) != NULL && (node_is_open(node) || (mount->kernel_opens && node->gone))) {
        status = alx_status_ref(node_status(node));
    }
    node_unlock(mount->nodes, node);
    return status;
}

enum alx_code op_apply_status(struct mount *mount, struct node *node,
                              const struct alx_status *status, uint64_t asked_ns,
                              struct alx_error *err)
{
    bool another, parted, own, unseen, grows;

    node_lock(mount->nodes, node);
    own = node->writer != NULL || node->unlinked; /* the local state is newer than the master's */
    another = !own && status->file_id != node->file_id;
    grows = another && node_grows(node, status);
    /* No open has read anything or started to, so all can switch to the new version. */
    unseen = another && mount->kernel_opens && !node->has_pages && node->use->plain_opens == 0;
    /* The old version is or may be open, or an invalidation arrived meanwhile. */
    parted =
        another && !unseen && !grows &&
        (node_is_open(node) || node->gone || node->changed_ns > asked_ns || mount->kernel_opens);
    if (unseen) {
        node->resized = node->resized || (!grows && status->length_bytes > node->reported_bytes);
        node_changed(node, status);
        open_files_forget(mount->opens, node);
    } else if (!own && !parted && node_update(mount->nodes, node, status, asked_ns)) {
        open_files_forget(mount->opens, node);
    }
    node_unlock(mount->nodes, node);
    if (parted) {
        node_detach(mount->nodes, node);
        return alx_fail_posix(err, ALX_NOT_FOUND, ESTALE, "%s was replaced by another file",
                              status->path);
    }
    /* The kernel has the old version's length, and maybe its pages. */
    if (another && mount->kernel_opens) {
        (void)session_invalidate_attributes(mount->session, node_ino(mount->nodes, node));
    } else if (another && !grows) {
        session_invalidate_pages(mount->session, node_ino(mount->nodes, node));
    }
    return ALX_OK;
}

void op_invalidate_old_pages(struct mount *mount, struct node *node,
                             const struct alx_status *status)
{
    bool old;

    if (!mount->kernel_opens) {
        return; /* open(2) revalidates the pages */
    }
    node_lock(mount->nodes, node);
    old = node->stale_pages;
    node->stale_pages = false;
    node_unlock(mount->nodes, node);
    if (old && status->length_bytes == node->reported_bytes &&
        node_time_mark(status->modification_time_ns) == node->reported_time) {
        session_may_wait(mount->session); /* other threads must serve pending reads */
        session_invalidate_pages(mount->session, node_ino(mount->nodes, node));
    }
}

static bool is_same_file(struct mount *mount, struct node *node, const struct alx_status *status)
{
    bool same;

    node_lock(mount->nodes, node);
    same = status->file_id == node->file_id;
    node_unlock(mount->nodes, node);
    return same;
}

/* Fetch the status from the master. *out_late: the file changed meanwhile. */
static enum alx_code fetch_status(struct mount *mount, struct node *node,
                                  struct alx_status **out_status, bool *out_late,
                                  struct alx_error *err)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct alx_status *status = NULL, *known;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = op_path(mount, node, NULL, path, err);

    *out_late = false;
    if (code == ALX_OK) {
        code = alx_fs_get_status(mount->fs, path, ALX_SYNC_DEFAULT, &status, err);
    }
    if ((code == ALX_NOT_FOUND || (code == ALX_OK && !is_same_file(mount, node, status))) &&
        path_lock_changing(mount->paths, node) && (known = op_last_known(mount, node)) != NULL) {
        alx_status_free(status);
        *out_status = known;
        return ALX_OK;
    }
    if (code != ALX_OK) {
        return code;
    }
    node_lock(mount->nodes, node);
    *out_late = node->writer == NULL && !node->unlinked && node->changed_ns > now_ns;
    node_unlock(mount->nodes, node);
    if (!*out_late) {
        code = op_apply_status(mount, node, status, now_ns, err);
    }
    if (code != ALX_OK) {
        alx_status_free(status);
        return code;
    }
    *out_status = status;
    return ALX_OK;
}

enum alx_code op_status(fuse_req_t request, struct node *node, bool fresh,
                        struct alx_status **out_status, struct alx_error *err)
{
    struct mount *mount = mount_of(request);
    struct alx_status *status = NULL;
    enum alx_code code;
    bool late = true;

    node_lock(mount->nodes, node);
    if (node_status(node) != NULL &&
        (node->unlinked ||
         (!fresh && node_is_fresh(mount->nodes, node, clock_mono_ns(clock_real()))))) {
        status = alx_status_ref(node_status(node));
    }
    node_unlock(mount->nodes, node);
    if (status != NULL) {
        *out_status = status;
        return ALX_OK;
    }
    op_may_wait(request);
    for (unsigned attempt = 0; late && attempt < OP_ATTEMPTS_MAX; attempt++) {
        alx_status_free(status);
        status = NULL;
        code = fetch_status(mount, node, &status, &late, err);
        if (code != ALX_OK) {
            return code;
        }
    }
    *out_status = status;
    return ALX_OK;
}

static bool policy_is(const struct mount *mount, const char *name)
{
    return strcmp(conf_class(mount->conf, CONF_ALLUXIO_FUSE_AUTH_POLICY_CLASS), name) == 0;
}

void op_owner(fuse_req_t request, struct owner_names *names)
{
    struct mount *mount = mount_of(request);
    const struct fuse_ctx *caller = fuse_req_ctx(request);

    names->owner = names->owner_group = NULL;
    if (policy_is(mount, "CustomAuthPolicy")) {
        names->owner = conf_string(mount->conf, CONF_ALLUXIO_FUSE_AUTH_POLICY_CUSTOM_USER);
        names->owner_group = conf_string(mount->conf, CONF_ALLUXIO_FUSE_AUTH_POLICY_CUSTOM_GROUP);
    } else if (policy_is(mount, "SystemUserGroupAuthPolicy")) {
        if (caller->uid != mount->uid) {
            identity_user_name(caller->uid, names->user);
            names->owner = names->user;
        }
        if (caller->uid != mount->uid || caller->gid != mount->gid) {
            identity_group_name(caller->gid, names->group);
            names->owner_group = names->group;
        }
    }
}
