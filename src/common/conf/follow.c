/* Run-time updates of the cluster configuration (CONF_SOURCE_CLUSTER_UPDATE), and the file that
 * provides them at startup, before a master is reached. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/chars.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/conf/conf_internal.h"
#include "common/conf/secret.h"

/* Serialises updates and their file writes, so that readers of the configuration never wait for the
 * disk. */
static pthread_mutex_t update_lock = PTHREAD_MUTEX_INITIALIZER;

/* --- The file, in alluxio-site.properties format --- */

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
    bool good = true;

    for (size_t i = 0; i < conf_table_count && good; i++) {
        good = append_entry(&out, &conf->entries[i]);
    }
    for (size_t cursor = 0; good && map_next(&conf->extras, &cursor, &slot);) {
        good = append_entry(&out, slot.value);
    }
    return chars_from_buf(&out, good);
}

/* Replace the file atomically, even across a power failure. */
static bool write_file(const char *path, const char *text)
{
    char folder[PATH_MAX], new_path[PATH_MAX + 8];
    struct alx_error err;
    bool written;
    int fd;

    (void)snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') - path), path);
    (void)!io_make_directories(folder, &err); /* on failure, open(2) reports the error */
    (void)snprintf(new_path, sizeof(new_path), "%s.new", path);
    fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return false;
    }
    written = io_write(fd, text, strlen(text), 0) && fsync(fd) == 0;
    return close(fd) == 0 && written && rename(new_path, path) == 0;
}

/* Save @text if it has changed. Takes ownership of @text. */
static void save_updates(struct conf *conf, char *text)
{
    if (text == NULL || conf->updates_path == NULL ||
        strcmp(text, conf->updates_kept != NULL ? conf->updates_kept : "") == 0) {
        free(text);
        return;
    }
    if (!write_file(conf->updates_path, text)) {
        LOG_WARN("event=conf_updates_not_saved path=%s error=\"%s\" "
                 "action=fetch_from_master_after_restart",
                 conf->updates_path, strerror(errno));
    }
    free(conf->updates_kept);
    conf->updates_kept = text;
}

/* --- Applying updates --- */

/* Return false for unknown and non-dynamic keys, which come from another version. */
static bool is_updatable(const char *key)
{
    const struct conf_property *row = conf_property_find(key);

    return row != NULL && row->dynamic != CONF_DYNAMIC_NO;
}

/* Apply one update. @value NULL reverts it. */
static void apply_update(struct conf *conf, const struct conf_entry *entry, const char *value)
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
        LOG_WARN("event=conf_update_skipped key=%s error=\"%s\"", log_text(entry->name),
                 log_text(err.message));
    }
}

static void revert_if_absent(struct conf *conf, const struct conf_entry *entry,
                             const struct conf_update *updates, size_t count)
{
    for (size_t i = 0; entry->raw[CONF_SOURCE_CLUSTER_UPDATE].text != NULL; i++) {
        if (i == count) {
            apply_update(conf, entry, NULL);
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

    (void)pthread_mutex_lock(&update_lock);
    (void)pthread_rwlock_wrlock(&conf->lock);
    for (size_t i = 0; i < count; i++) {
        if (is_updatable(updates[i].key) &&
            conf_need_entry(conf, updates[i].key, &entry, &err) == ALX_OK) {
            apply_update(conf, entry, updates[i].value);
        }
    }
    for (size_t i = 0; i < conf_table_count; i++) {
        revert_if_absent(conf, &conf->entries[i], updates, count);
    }
    for (size_t cursor = 0; map_next(&conf->extras, &cursor, &slot);) {
        revert_if_absent(conf, slot.value, updates, count);
    }
    text = updates_text(conf);
    (void)pthread_rwlock_unlock(&conf->lock);
    save_updates(conf, text);
    (void)pthread_mutex_unlock(&update_lock);
}

static enum alx_code load_saved_update(void *context, const char *key, const char *value,
                                       unsigned line, struct alx_error *err)
{
    struct conf *conf = context;

    (void)line;
    if (is_updatable(key) &&
        conf_set_locked(conf, key, value, CONF_SOURCE_CLUSTER_UPDATE, err) != ALX_OK) {
        LOG_WARN("event=conf_update_skipped key=%s error=\"%s\"", log_text(key),
                 log_text(err->message));
    }
    return ALX_OK;
}

void conf_keep_updates(struct conf *conf, const char *path)
{
    struct alx_error err;
    enum alx_code code;

    (void)pthread_rwlock_wrlock(&conf->lock);
    code = properties_read_file(path, load_saved_update, conf, &err);
    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        LOG_WARN("event=conf_updates_not_read error=\"%s\" action=wait_for_the_master",
                 log_text(err.message));
    }
    conf->updates_path = strdup(path); /* if out of memory, nothing is saved */
    conf->updates_kept = updates_text(conf);
    (void)pthread_rwlock_unlock(&conf->lock);
}
