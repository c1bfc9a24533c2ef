/* What was changed in the cluster's configuration while it runs (CONF_SOURCE_CLUSTER_UPDATE), and the file from which
 * a server that starts knows it before it hears of a master. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/conf/conf_internal.h"
#include "common/conf/secret.h"

/* One after the other, as the file is written; who reads the configuration does not wait for the disk. */
static pthread_mutex_t following = PTHREAD_MUTEX_INITIALIZER;

/* --- The file: lines as alluxio-site.properties has them --- */

static bool append_escaped(struct buf *out, const char *text)
{
    bool good = true;

    for (; good && *text != '\0'; text++) {
        if (*text == '\n' || *text == '\r') {
            good = buf_append_text(out, *text == '\n' ? "\\n" : "\\r");
        } else {
            good = (strchr("\\=:# !\t\f", *text) == NULL || buf_append_text(out, "\\")) &&
                   buf_append(out, text, 1);
        }
    }
    return good;
}

static bool append_entry(struct buf *out, const struct conf_entry *entry)
{
    const char *value = entry->raw[CONF_SOURCE_CLUSTER_UPDATE].text;

    return value == NULL || (append_escaped(out, entry->name) && buf_append_text(out, "=") &&
                             append_escaped(out, value) && buf_append_text(out, "\n"));
}

/* NULL: out of memory. */
static char *updates_text(const struct conf *conf)
{
    struct map_slot slot;
    struct buf out = {0};
    const char *text;
    char *copy;
    bool good = true;

    for (size_t i = 0; i < conf_table_count && good; i++) {
        good = append_entry(&out, &conf->entries[i]);
    }
    for (size_t cursor = 0; good && map_next(&conf->extras, &cursor, &slot);) {
        good = append_entry(&out, slot.value);
    }
    text = good ? buf_text(&out) : NULL;
    copy = text != NULL ? strdup(text) : NULL;
    buf_deinit(&out);
    return copy;
}

/* Whole or not at all, also when the power fails. */
static bool write_file(const char *path, const char *text)
{
    char folder[PATH_MAX], new_path[PATH_MAX + 8];
    struct alx_error err;
    bool written;
    int fd;

    (void)snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') - path), path);
    (void)!io_make_directories(folder, &err); /* then open(2) fails, and says it */
    (void)snprintf(new_path, sizeof(new_path), "%s.new", path);
    fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    written = io_write(fd, text, strlen(text), 0) && fsync(fd) == 0;
    return close(fd) == 0 && written && rename(new_path, path) == 0;
}

/* Takes @text. */
static void keep(struct conf *conf, char *text)
{
    if (text == NULL || conf->updates_path == NULL ||
        strcmp(text, conf->updates_kept != NULL ? conf->updates_kept : "") == 0) {
        free(text);
        return;
    }
    if (!write_file(conf->updates_path, text)) {
        LOG_WARN("event=conf_updates_not_kept path=%s error=\"%s\" "
                 "action=have_them_told_after_the_next_start",
                 conf->updates_path, strerror(errno));
    }
    free(conf->updates_kept);
    conf->updates_kept = text;
}

/* --- Following --- */

/* What is not in the table, or may not be changed, is another version's. */
static bool is_followed(const char *key)
{
    const struct conf_property *row = conf_property_find(key);

    return row != NULL && row->dynamic != CONF_DYNAMIC_NO;
}

/* NULL takes back what was said before. */
static void follow_entry(struct conf *conf, const struct conf_entry *entry, const char *value)
{
    struct alx_error err;

    if (conf_same_text(entry->raw[CONF_SOURCE_CLUSTER_UPDATE].text, value)) {
        return;
    }
    if (conf_set_locked(conf, entry->name, value, CONF_SOURCE_CLUSTER_UPDATE, &err) == ALX_OK) {
        const char *starting = conf_starting(entry->name);

        LOG_INFO("event=conf_updated key=%s value=\"%s\"%s%s%s", log_text(entry->name),
                 value == NULL                        ? "as before"
                 : conf_is_secret(entry->name, value) ? "******"
                                                      : log_text(value),
                 starting != NULL ? " needs_restart_of=\"" : "", starting != NULL ? starting : "",
                 starting != NULL ? "\"" : "");
    } else {
        LOG_WARN("event=conf_update_left_out key=%s error=\"%s\"", log_text(entry->name),
                 log_text(err.message));
    }
}

static void take_back(struct conf *conf, const struct conf_entry *entry,
                      const struct conf_update *updates, size_t count)
{
    for (size_t i = 0; entry->raw[CONF_SOURCE_CLUSTER_UPDATE].text != NULL; i++) {
        if (i == count) {
            follow_entry(conf, entry, NULL);
            return;
        }
        if (conf_find_entry(conf, updates[i].key) == entry) {
            return;
        }
    }
}

void conf_follow(struct conf *conf, const struct conf_update *updates, size_t count)
{
    struct conf_entry *entry;
    struct map_slot slot;
    struct alx_error err;
    char *text;

    (void)pthread_mutex_lock(&following);
    (void)pthread_rwlock_wrlock(&conf->lock);
    for (size_t i = 0; i < count; i++) {
        if (is_followed(updates[i].key) &&
            conf_need_entry(conf, updates[i].key, &entry, &err) == ALX_OK) {
            follow_entry(conf, entry, updates[i].value);
        }
    }
    for (size_t i = 0; i < conf_table_count; i++) {
        take_back(conf, &conf->entries[i], updates, count);
    }
    for (size_t cursor = 0; map_next(&conf->extras, &cursor, &slot);) {
        take_back(conf, slot.value, updates, count);
    }
    text = updates_text(conf);
    (void)pthread_rwlock_unlock(&conf->lock);
    keep(conf, text);
    (void)pthread_mutex_unlock(&following);
}

static enum alx_code take_kept(void *context, const char *key, const char *value, unsigned line,
                               struct alx_error *err)
{
    struct conf *conf = context;

    (void)line;
    if (is_followed(key) &&
        conf_set_locked(conf, key, value, CONF_SOURCE_CLUSTER_UPDATE, err) != ALX_OK) {
        LOG_WARN("event=conf_update_left_out key=%s error=\"%s\"", log_text(key),
                 log_text(err->message));
    }
    return ALX_OK;
}

void conf_keep_updates(struct conf *conf, const char *path)
{
    struct alx_error err;
    enum alx_code code;

    (void)pthread_rwlock_wrlock(&conf->lock);
    code = properties_read_file(path, take_kept, conf, &err);
    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        LOG_WARN("event=conf_updates_not_read error=\"%s\" action=wait_for_the_master",
                 log_text(err.message));
    }
    conf->updates_path = strdup(path); /* without memory nothing is kept */
    conf->updates_kept = updates_text(conf);
    (void)pthread_rwlock_unlock(&conf->lock);
}
