/* The leader creates the root of a new namespace once, from the configuration or from a backup. */
#include "master/upkeep/root_mount.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "common/ufs/ufs.h"
#include "master/upkeep/backup.h"

enum alx_code root_mount_check_conf(const struct conf *conf, struct alx_error *err)
{
    const char *key = CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS;

    return ufs_check_uri(conf_string(conf, key), err) == ALX_OK ? ALX_OK : alx_wrap(err, "%s", key);
}

enum alx_code root_mount_prepare(const struct conf *conf, struct alx_error *err)
{
    const char *uri = conf_string(conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS);

    if (uri == NULL ||
        conf_source(conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS) != CONF_SOURCE_DEFAULT) {
        return ALX_OK;
    }
    return io_make_directories(uri, err);
}

#define ROOT_OPTION_PREFIX "alluxio.master.mount.table.root.option."
#define ROOT_OPTIONS_MAX 256u

struct root_options {
    Alluxd__Journal__MountOption all[ROOT_OPTIONS_MAX], *pointers[ROOT_OPTIONS_MAX];
    struct ufs_option plain[ROOT_OPTIONS_MAX]; /* the same options, for ufs_open() */
    size_t count;
};

static void add_root_option(void *context, const char *key, const char *value,
                            const char *source_text)
{
    struct root_options *options = context;

    (void)source_text;
    if (strncmp(key, ROOT_OPTION_PREFIX, strlen(ROOT_OPTION_PREFIX)) != 0 || value == NULL ||
        options->count == ROOT_OPTIONS_MAX) {
        return;
    }
    Alluxd__Journal__MountOption *option = &options->all[options->count];
    alluxd__journal__mount_option__init(option);
    option->key = (char *)(key + strlen(ROOT_OPTION_PREFIX));
    option->value = (char *)value;
    options->plain[options->count] = (struct ufs_option){.key = option->key, .value = value};
    options->pointers[options->count++] = option;
}

/* Check that the root UFS is reachable. This is done only for a new journal: later, cached data is
 * served even while the UFS is unavailable. */
static enum alx_code check_root_ufs(const char *uri, const struct root_options *options,
                                    struct alx_error *err)
{
    struct ufs *ufs = NULL;
    enum alx_code code = ufs_open(uri, options->plain, options->count, &ufs, err);

    ufs_close(ufs);
    return code == ALX_OK ? ALX_OK
                          : alx_wrap(err, "alluxio.master.mount.table.root.ufs=%.200s", uri);
}

static enum alx_code propose_root(struct master *master, const char *uri,
                                  const struct root_options *options, struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT);
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT, *inodes[] = {&inode};
    const struct ufs_capabilities *can = ufs_capabilities_of_uri(uri);
    const struct group_list *groups = groups_lookup(master->groups, master->permission.superuser);

    if (groups == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    info.has_mount_id = info.has_read_only = info.has_shared = 1;
    info.mount_id = 1;
    info.path = (char *)"/";
    info.ufs_uri = (char *)uri;
    info.read_only = conf_bool(master->conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_READONLY) ||
                     (can != NULL && !can->changes);
    info.shared = conf_bool(master->conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_SHARED);
    info.n_options = options->count;
    info.options = (Alluxd__Journal__MountOption **)options->pointers;
    inode.has_container = inode.has_directory = inode.has_mode = inode.has_persistence = 1;
    inode.container = INODE_ROOT_CONTAINER;
    inode.directory = 1;
    inode.mode = 0777 & ~master->permission.umask;
    inode.owner = master->permission.superuser;
    inode.group = (char *)(groups->count > 0 ? groups->names[0] : master->permission.superuser);
    inode.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    create.n_inodes = 1;
    create.inodes = inodes;
    mount.mount = &info;
    mount.create = &create;
    command.mount = &mount;
    enum alx_code code = journal_change(master->journal, &command, NULL, err);
    group_list_unref(groups);
    return code;
}

const char *root_mount_backup(const struct conf *conf)
{
    const char *uri = conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_INIT_FROM_BACKUP);

    return uri == NULL || uri[0] == '\0' ? NULL : uri;
}

/* Create the root from the configuration, or restore the whole namespace from a backup. */
static enum alx_code make_root(struct master *master, struct alx_error *err)
{
    const char *uri = conf_string(master->conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS);
    const char *backup = root_mount_backup(master->conf);
    struct root_options options = {0};
    enum alx_code code;

    conf_for_each(master->conf, false, add_root_option, &options);
    code = root_mount_prepare(master->conf, err);
    if (code == ALX_OK) {
        code = check_root_ufs(uri, &options, err);
    }
    if (code == ALX_OK) {
        code = backup == NULL ? propose_root(master, uri, &options, err)
                              : backup_restore(master, backup, options.plain, options.count, err);
    }
    if (code == ALX_OK && backup == NULL) { /* no worker has data of a new namespace */
        block_master_expect(master->blocks, NULL, 0);
    }
    return code;
}

enum alx_code root_mount_settle(struct master *master, struct alx_error *err)
{
    const char *uri = conf_string(master->conf, CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS);
    bool unread = false, *watcher = namespace_watch(&unread);
    struct mount_view root;

    namespace_rdlock(master->ns);
    bool empty = namespace_is_empty(master->ns);
    if (!empty && namespace_mount(master->ns, 1, &root) && uri != NULL &&
        strcmp(root.ufs_uri, uri) != 0) {
        LOG_WARN("event=root_ufs_kept journal=%s configuration=%s action=format_to_change_it",
                 log_text(root.ufs_uri), log_text(uri));
    }
    namespace_rdunlock(master->ns);
    (void)namespace_watch(watcher);
    if (unread) {
        return namespace_fail_unread(err);
    }
    return empty ? make_root(master, err) : ALX_OK;
}
