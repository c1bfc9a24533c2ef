/* Restore a backup at startup. The file is unpacked next to the journal and fully verified, and
 * then replicated to all masters through the journal. Nothing changes before verification
 * succeeds. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "master/journal/disk/checkpoint.h"
#include "master/parts.h"
#include "master/sync/ufs_sync.h"
#include "master/upkeep/backup.h"
#include "master/upkeep/backup_file.h"
#include "master/upkeep/master_metrics.h"

/* checkpoint_clean() treats this name as an unfinished checkpoint. */
#define UNPACKED "checkpoint-backup"

/* Open the parent of @uri and return the file's path: "hdfs://a/b/c.gz" -> "hdfs://a/b",
 * "/c.gz". */
static enum alx_code open_folder(const char *uri, const struct ufs_option *options,
                                 size_t option_count, struct ufs **out, const char **out_path,
                                 struct alx_error *err)
{
    const char *slash = strrchr(uri, '/');
    char folder[PATH_MAX];

    if (slash == NULL || slash[1] == '\0' ||
        snprintf(folder, sizeof(folder), "%.*s", slash == uri ? 1 : (int)(slash - uri), uri) >=
            (int)sizeof(folder)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "not the URI or absolute path of a file");
    }
    *out_path = slash;
    return ufs_open(folder, options, option_count, out, err);
}

/* Unpack the backup into @folder. *out_fd is open for reading and writing. */
static enum alx_code unpack_backup(const char *uri, const struct ufs_option *options,
                                   size_t option_count, const char *folder, int *out_fd,
                                   struct alx_error *err)
{
    char path[PATH_MAX + sizeof(UNPACKED)];
    const char *name = NULL;
    struct ufs *ufs = NULL;
    enum alx_code code = open_folder(uri, options, option_count, &ufs, &name, err);
    int fd;

    if (code != ALX_OK) {
        return code;
    }
    (void)snprintf(path, sizeof(path), "%s/" UNPACKED, folder); /* fits */
    fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    code = fd < 0 ? alx_from_errno(err, errno, "creating %s", path)
                  : backup_file_read(ufs, name, fd, err);
    ufs_close(ufs);
    if (code != ALX_OK && fd >= 0) {
        (void)close(fd);
    }
    *out_fd = fd;
    return code;
}

static enum alx_code verify_backup(const char *folder, int fd, struct alx_error *err)
{
    char from[PATH_MAX + sizeof(UNPACKED)], to[PATH_MAX + CHECKPOINT_NAME_BYTES];
    char name[CHECKPOINT_NAME_BYTES];
    struct checkpoint checkpoint;
    enum alx_code code = checkpoint_peek(fd, &checkpoint, err);

    if (code == ALX_DATA_LOSS) {
        return alx_fail(err, code,
                        "it is truncated or not an Alluxd backup: Alluxio's cannot be read");
    }
    if (code != ALX_OK) {
        return code;
    }
    checkpoint_name(checkpoint.applied_index, name);
    (void)snprintf(from, sizeof(from), "%s/" UNPACKED, folder); /* both fit */
    (void)snprintf(to, sizeof(to), "%s/%s", folder, name);
    if (rename(from, to) != 0) {
        return alx_from_errno(err, errno, "renaming %s", from);
    }
    return checkpoint_verify(folder, &checkpoint, NULL, err);
}

static void note_restored(const struct master *master, uint64_t began_ms)
{
    struct master_backup backup = {.took_ms =
                                       clock_elapsed(clock_mono_ms(master->clock), began_ms)};
    struct namespace_counts counts;

    namespace_rdlock(master->ns);
    namespace_counts(master->ns, &counts);
    namespace_rdunlock(master->ns);
    backup.inodes = counts.files + counts.directories;
    master_metrics_set_backup(MASTER_BACKUP_RESTORED, backup);
}

enum alx_code backup_restore(struct master *master, const char *uri,
                             const struct ufs_option *options, size_t option_count,
                             struct alx_error *err)
{
    uint64_t began_ms = clock_mono_ms(master->clock);
    char folder[PATH_MAX];
    int fd = -1;
    enum alx_code code;

    if (snprintf(folder, sizeof(folder), "%s/restore",
                 conf_string(master->conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER)) >=
        (int)sizeof(folder)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the journal folder's path is too long");
    }
    if (mkdir(folder, 0700) != 0 && errno != EEXIST) {
        return alx_from_errno(err, errno, "creating %s", folder);
    }
    LOG_INFO("event=restore_begins backup=%s", log_text(uri));
    code = unpack_backup(uri, options, option_count, folder, &fd, err);
    if (code == ALX_OK) {
        code = verify_backup(folder, fd, err);
        if (code == ALX_OK) {
            code = journal_import(master->journal, fd, err);
        }
        (void)close(fd); /* not written since verification */
    }
    checkpoint_clean(folder, 0, NULL);
    (void)rmdir(folder);
    if (code != ALX_OK) {
        return alx_wrap(err, "restoring the backup %.300s", uri);
    }
    note_restored(master, began_ms);
    if (conf_bool(master->conf, CONF_ALLUXIO_MASTER_JOURNAL_SYNC_ROOT_AFTER_INIT_FROM_BACKUP)) {
        ufs_sync_invalidate(master->sync);
    }
    LOG_INFO("event=restored backup=%s", log_text(uri));
    return ALX_OK;
}
