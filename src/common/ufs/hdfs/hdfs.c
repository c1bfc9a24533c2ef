/* Driver for HDFS over WebHDFS or HttpFS, which differ only in details. This file opens the mount;
 * the operations are in the other files. The two servers differ most in their HTTP statuses, so
 * errors are classified by exception name (answer.h). */
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/chars.h"
#include "common/http/text.h"
#include "common/ufs/hdfs/hdfs_internal.h"
#include "common/ufs/ufs_users.h"

#define NAMES_CONNECTIONS 128u
#define NAMES_IDLE_MS 60000u /* HttpFS sends nothing until a listing is complete */
#define OTHER_IDLE_MS 15000u /* if there is another name node to try */
/* During a write, a pipeline takes a minute to drop a failed data node. */
#define DATA_CONNECTIONS 512u
#define DATA_IDLE_MS 90000u
#define CONNECT_MS 5000u

/* --- Names --- */

void hdfs_hidden_path(const char *path, char out[HDFS_HIDDEN_BYTES])
{
    char name[UFS_TEMPORARY_BYTES];

    ufs_random_name(name);
    (void)snprintf(out, HDFS_HIDDEN_BYTES, "%.*s/%s", (int)(strrchr(path, '/') - path), path, name);
}

/* --- Opening --- */

static void hdfs_close(struct ufs *base)
{
    struct hdfs_ufs *ufs = hdfs_of(base);

    http_close(ufs->names);
    http_close(ufs->data);
    free(ufs->identity);
    free(ufs->creation);
    free(ufs);
}

/* Return "&key=value", escaped, or NULL if out of memory. */
static char *parameter(const char *key, const char *value)
{
    struct buf text = {0};

    return chars_from_buf(&text, buf_printf(&text, "&%s=", key) && http_escape(&text, value, ""));
}

/* Build the identity parameter as Hadoop clients do: a token, else the user from the configuration,
 * the environment or the process. */
static char *identity_of(const struct conf *conf)
{
    const char *token = conf_string(conf, CONF_ALLUXD_UNDERFS_HDFS_TOKEN);
    const char *user = conf_string(conf, CONF_ALLUXD_UNDERFS_HDFS_USER);
    char own[UFS_USER_BYTES];

    if (token != NULL) {
        return parameter("delegation", token);
    }
    user = user != NULL ? user : getenv("HADOOP_USER_NAME");
    if (user == NULL) {
        ufs_user_name(geteuid(), own);
        user = own;
    }
    return parameter("user.name", user);
}

/* Build the parameters for new files from Hadoop's configuration. By default the servers decide. */
static char *creation_of(const struct hadoop_conf *hadoop)
{
    const char *replication = hadoop_conf_get(hadoop, "dfs.replication");

    return replication == NULL ? strdup("") : parameter("replication", replication);
}

static enum alx_code configure(struct hdfs_ufs *ufs, const struct hdfs_uri *uri,
                               const struct conf *conf, struct alx_error *err)
{
    const char *key = CONF_ALLUXIO_UNDERFS_HDFS_CONFIGURATION;
    struct http_options names = {
        .name = "hdfs-names",
        .connections_max = NAMES_CONNECTIONS,
        .connect_ms = CONNECT_MS,
        .proxy = "",
    };
    const struct http_options data = {
        .name = "hdfs-data",
        .connections_max = DATA_CONNECTIONS,
        .idle_ms = DATA_IDLE_MS,
        .connect_ms = CONNECT_MS,
        .proxy = "",
    };
    struct hadoop_conf *hadoop = NULL;
    enum alx_code code =
        hadoop_conf_load(conf_string(conf, key), conf_is_set(conf, key), &hadoop, err);

    if (code == ALX_OK) {
        code = hdfs_address_find(uri, hadoop, &ufs->address, err);
    }
    if (code == ALX_OK) {
        names.idle_ms = ufs->address.node_count > 1 ? OTHER_IDLE_MS : NAMES_IDLE_MS;
        ufs->identity = identity_of(conf);
        ufs->creation = creation_of(hadoop);
        code = ufs->identity != NULL && ufs->creation != NULL
                   ? http_open(&names, &ufs->names, err)
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        code = http_open(&data, &ufs->data, err);
    }
    hadoop_conf_free(hadoop);
    return code;
}

/* Check the root. Try each name node only once, because the mount command is waiting. */
static enum alx_code check_root(struct hdfs_ufs *ufs, struct alx_error *err)
{
    const struct http_retry once = {.tries_max = (unsigned)ufs->address.node_count};
    struct hdfs_call call;
    struct ufs_status status;
    enum alx_code code;

    hdfs_call_init(&call, ufs, "GET", "op=GETFILESTATUS", "/");
    call.request.retry = &once;
    code = hdfs_call_run(&call, "opening", err);
    if (code == ALX_OK) {
        code = hdfs_reply_status(hdfs_call_reply(&call), &status, err);
    }
    if (code == ALX_OK && status.type != UFS_DIRECTORY) {
        code = alx_fail_posix(err, ALX_FAILED_PRECONDITION, ENOTDIR,
                              "%.300s in HDFS is not a directory", ufs->address.root);
    }
    hdfs_call_deinit(&call);
    return code == ALX_UNAVAILABLE && ufs->address.guessed
               ? alx_wrap(err,
                          "%s was tried, since no file of "
                          "alluxio.underfs.hdfs.configuration knows the host",
                          ufs->address.nodes[0])
               : code;
}

static enum alx_code hdfs_open(const char *scheme, const char *root,
                               const struct ufs_option *options, size_t option_count,
                               struct ufs **out_ufs, struct alx_error *err)
{
    const struct hdfs_uri uri = {.scheme = scheme, .root = root};
    struct hdfs_ufs *ufs = calloc(1, sizeof(*ufs));
    struct conf *conf = NULL;
    enum alx_code code;

    if (ufs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.200s: out of memory", root);
    }
    code = ufs_configure(options, option_count, &conf, err);
    if (code == ALX_OK) {
        code = configure(ufs, &uri, conf, err);
    }
    if (code == ALX_OK) {
        code = check_root(ufs, err);
    }
    conf_free(conf);
    if (code != ALX_OK) {
        hdfs_close(&ufs->base);
        return code;
    }
    *out_ufs = &ufs->base;
    return ALX_OK;
}

/* --- The driver --- */

static enum alx_code hdfs_space(struct ufs *base, int64_t *out_total_bytes, int64_t *out_used_bytes,
                                struct alx_error *err)
{
    struct hdfs_call call;
    enum alx_code code;

    hdfs_call_init(&call, hdfs_of(base), "GET", "op=GETSTATUS", "/");
    code = hdfs_call_run(&call, "getting the free space of", err);
    if (code == ALX_OK) {
        code = hdfs_reply_space(hdfs_call_reply(&call), out_total_bytes, out_used_bytes, err);
    } else if (call.request.status == 400 || call.request.status == 500) { /* before Hadoop 3.4 */
        *out_total_bytes = *out_used_bytes = -1;
        code = ALX_OK;
    }
    hdfs_call_deinit(&call);
    return code;
}

const struct ufs_driver ufs_hdfs_driver = {
    .can = {.changes = true,
            .renames = true,
            .directories = true,
            .owners = true,
            .modes = true,
            .times = true,
            .async = true},
    .open = hdfs_open,
    .close = hdfs_close,
    .stat = hdfs_stat,
    .list = hdfs_list,
    .open_reader = hdfs_open_reader,
    .read_start = hdfs_read_start,
    .reader_stat = hdfs_reader_stat,
    .reader_close = hdfs_reader_close,
    .create = hdfs_create,
    .write = hdfs_write,
    .commit = hdfs_commit,
    .abort = hdfs_abort,
    .mkdir = hdfs_mkdir,
    .remove = hdfs_remove,
    .remove_files = hdfs_remove_files,
    .rename = hdfs_rename,
    .set_attributes = hdfs_set_attributes,
    .space = hdfs_space,
};
