#include "common/ufs/cephfs/cephfs_internal.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/clock.h"
#include "common/base/log.h"

#define TRIES 2u
#define FAILED_MS 1000u /* how long a connection error is cached */

/* A running operation. */
struct running {
    struct cephfs_operation operation;
    struct cephfs_call call;
    int result;
    char texts[];
};

/* --- Connections --- */

/* Connect. On failure, record the error in ufs->failed. */
static void reconnect(struct cephfs_ufs *ufs)
{
    const struct cephfs_target target = {
        .conf = ufs->conf, .monitors = ufs->monitors, .root = ufs->root};
    enum alx_code code = cephfs_connect(&target, &ufs->connection, &ufs->failed);

    if (code == ALX_NOT_FOUND && ufs->base.uri != NULL) { /* the root existed at mount time */
        ufs->failed.code = ALX_UNAVAILABLE;
    }
    ufs->failed_ms = code == ALX_OK ? 0 : clock_mono_ms(clock_real());
}

enum alx_code cephfs_use(struct cephfs_ufs *ufs, struct cephfs_connection **out_connection,
                         struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&ufs->lock);
    if (ufs->connection != NULL && atomic_load(&ufs->connection->broken)) {
        LOG_WARN("event=cephfs_disconnected ufs=%s action=reconnect", log_text(ufs->root));
        cephfs_disconnect(ufs->connection);
        ufs->connection = NULL;
    }
    if (ufs->connection == NULL &&
        (ufs->failed_ms == 0 || clock_mono_ms(clock_real()) >= ufs->failed_ms + FAILED_MS)) {
        reconnect(ufs);
    }
    if (ufs->connection != NULL) {
        *out_connection = cephfs_connection_ref(ufs->connection);
    } else {
        code = alx_fail_posix(err, ufs->failed.code, ufs->failed.posix, "%s", ufs->failed.message);
    }
    (void)pthread_mutex_unlock(&ufs->lock);
    return code;
}

/* --- Operations --- */

/* Return true if the cluster evicted us or the UFS root is gone. A new connection may find a
 * recreated root. */
static bool is_disconnected(int result)
{
    return result == -ESHUTDOWN || result == -ENOTCONN || result == -CEPHFS_ROOT_MISSING;
}

static void free_running(struct cephfs_call *call)
{
    struct running *running = container_of(call, struct running, call);
    struct cephfs_operation *operation = &running->operation;

    cephfs_file_unref(operation->opened);
    cephfs_file_unref(operation->file);
    cephfs_connection_unref(operation->connection);
    free(operation->data);
    free(running);
}

static void run_running(struct cephfs_call *call)
{
    struct running *running = container_of(call, struct running, call);

    running->result = running->operation.run(&running->operation);
}

void cephfs_operation_free(struct cephfs_operation *done)
{
    free_running(&container_of(done, struct running, operation)->call);
}

/* Copy @text to *at and advance *at past it. */
static const char *copy_text(const char *text, char **at)
{
    char *to = *at;

    if (text == NULL) {
        return NULL;
    }
    *at = stpcpy(to, text) + 1;
    return to;
}

/* Copy @wanted for running. Takes over the @connection reference even on failure. Returns NULL if
 * out of memory. */
static struct running *prepare_operation(const struct cephfs_operation *wanted,
                                         struct cephfs_connection *connection)
{
    size_t bytes = (wanted->path == NULL ? 0 : strlen(wanted->path) + 1) +
                   (wanted->text == NULL ? 0 : strlen(wanted->text) + 1);
    struct running *running = malloc(sizeof(*running) + bytes);
    void *data = wanted->data_bytes == 0 ? NULL : malloc(wanted->data_bytes);
    char *at;

    if (running == NULL || (data == NULL && wanted->data_bytes > 0)) {
        free(running);
        free(data);
        cephfs_connection_unref(connection);
        return NULL;
    }
    at = running->texts;
    running->operation = *wanted;
    running->operation.path = copy_text(wanted->path, &at);
    running->operation.text = copy_text(wanted->text, &at);
    running->operation.file = wanted->file == NULL ? NULL : cephfs_file_ref(wanted->file);
    running->operation.data = data;
    if (wanted->source != NULL) {
        memcpy(data, wanted->source, wanted->data_bytes);
    }
    running->operation.source = NULL;
    running->operation.connection = connection;
    running->call = (struct cephfs_call){.run = run_running, .free = free_running};
    return running;
}

/* Fail with a message like "reading /a/b in cephfs://mon/: <reason>". @result is a negative
 * errno. */
static enum alx_code cephfs_fail(const struct cephfs_ufs *ufs, int result, const char *verb,
                                 const char *path, struct alx_error *err)
{
    const char *uri = ufs->base.uri;

    switch (-result) {
    case CEPHFS_ROOT_MISSING:
        return alx_fail(err, ALX_UNAVAILABLE, "%s %.300s: %.200s is not there", verb, path, uri);
    case ETIMEDOUT:
        return alx_fail(err, ALX_UNAVAILABLE, "%s %.300s: the CephFS %.200s does not answer", verb,
                        path, uri);
    case ESHUTDOWN:
    case ENOTCONN:
        return alx_fail(
            err, ALX_UNAVAILABLE,
            "%s %.300s: the CephFS %.200s has cut this host off; the next call connects again",
            verb, path, uri);
    case ENOTDIR:
        return alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR,
                              "%s %.300s in %.200s: a parent is not a directory", verb, path, uri);
    case EACCES:
    case EPERM:
        return alx_from_errno(err, -result, "%s %.300s in %.200s as Ceph's user client.%s", verb,
                              path, uri,
                              conf_string(ufs->conf, CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_ID));
    default:
        return alx_from_errno(err, -result, "%s %.300s in %.200s", verb, path, uri);
    }
}

/* Run @wanted once. Returns 0 or an error for cephfs_fail(). */
static int operate(struct cephfs_connection *connection, const struct cephfs_operation *wanted,
                   struct cephfs_operation **out_done)
{
    struct running *running;
    int result;

    if (atomic_load(&connection->broken)) {
        return -ENOTCONN;
    }
    running = prepare_operation(wanted, cephfs_connection_ref(connection));
    if (running == NULL) {
        return -ENOMEM;
    }
    if (!cephfs_call_run(&running->call, connection->limit_ms)) {
        atomic_store(&connection->broken, true);
        return -ETIMEDOUT;
    }
    result = running->result;
    if (result == 0 && out_done != NULL) {
        *out_done = &running->operation;
    } else {
        free_running(&running->call);
    }
    if (is_disconnected(result)) {
        atomic_store(&connection->broken, true);
    }
    return result;
}

enum alx_code cephfs_operate(struct cephfs_ufs *ufs, const struct cephfs_operation *wanted,
                             struct cephfs_operation **out_done, struct alx_error *err)
{
    int result = -ENOTCONN;

    /* An operation that was disconnected had no effect, so retry it on a new connection. */
    for (unsigned i = 0; i < TRIES && is_disconnected(result); i++) {
        struct cephfs_connection *connection;
        enum alx_code code = ALX_OK;

        if (wanted->file != NULL) {
            connection = cephfs_connection_ref(wanted->file->connection);
        } else {
            code = cephfs_use(ufs, &connection, err);
        }
        if (code != ALX_OK) {
            (void)alx_wrap(err, "%s %.300s", wanted->verb, wanted->path);
            return code;
        }
        result = operate(connection, wanted, out_done);
        cephfs_connection_unref(connection);
    }
    return result == 0 ? ALX_OK : cephfs_fail(ufs, result, wanted->verb, wanted->path, err);
}

/* --- Open files --- */

static void run_closing(struct cephfs_call *call)
{
    struct cephfs_file *file = container_of(call, struct cephfs_file, closing);
    const struct cephfs_library *ceph = file->connection->ceph;
    struct ceph_mount_info *mount = file->connection->mount;

    if (file->handle != NULL) {
        (void)ceph->ll_close(mount, file->handle); /* written data was already synced */
    }
    if (file->directory != NULL) {
        (void)ceph->ll_releasedir(mount, file->directory);
    }
    cephfs_put(file->connection, file->inode);
    cephfs_put(file->connection, file->parent);
}

static void free_closing(struct cephfs_call *call)
{
    struct cephfs_file *file = container_of(call, struct cephfs_file, closing);

    cephfs_connection_unref(file->connection);
    free(file);
}

struct cephfs_file *cephfs_file_new(struct cephfs_connection *connection)
{
    struct cephfs_file *file = calloc(1, sizeof(*file));

    if (file != NULL) {
        atomic_init(&file->refs, 1);
        file->connection = cephfs_connection_ref(connection);
        file->closing = (struct cephfs_call){.run = run_closing, .free = free_closing};
    }
    return file;
}

struct cephfs_file *cephfs_file_ref(struct cephfs_file *file)
{
    (void)atomic_fetch_add(&file->refs, 1);
    return file;
}

void cephfs_file_unref(struct cephfs_file *file)
{
    if (file != NULL && atomic_fetch_sub(&file->refs, 1) == 1) {
        (void)cephfs_call_run(&file->closing, 0);
    }
}

int cephfs_apply(struct cephfs_connection *connection, struct Inode *inode,
                 const struct cephfs_change *change)
{
    static _Atomic long long last_ms;
    struct ceph_statx to = change->to;
    int mask = change->mask, owner = mask & (CEPHFS_SET_UID | CEPHFS_SET_GID);
    int result = mask == 0 ? 0
                           : connection->ceph->ll_setattr(connection->mount, inode, &to, mask,
                                                          connection->user);

    if ((result != -EPERM && result != -EACCES) || owner == 0 || change->owner_required) {
        return result;
    }
    if (log_every(&last_ms, 10000)) {
        LOG_WARN("event=owner_not_in_ufs reason=\"the Ceph user may not change owners\" "
                 "action=kept_in_namespace");
    }
    /* Retry without the owner. Drop set-id bits, which would run programs as the wrong user. */
    to = change->to;
    to.stx_mode &= (uint16_t) ~(S_ISUID | S_ISGID);
    mask &= ~owner;
    return mask == 0 ? 0
                     : connection->ceph->ll_setattr(connection->mount, inode, &to, mask,
                                                    connection->user);
}
