/* The mount of "/", which every namespace has. */
#ifndef ALX_MASTER_ROOT_MOUNT_H
#define ALX_MASTER_ROOT_MOUNT_H

#include "master/parts.h"

/* INVALID_ARGUMENT: no driver has the scheme of the root UFS. Does not access the UFS. */
ALX_MUST_USE enum alx_code root_mount_check_conf(const struct conf *conf, struct alx_error *err);

/* Make the directory of the root UFS where it is that of the default configuration. Any other must
 * be there. */
ALX_MUST_USE enum alx_code root_mount_prepare(const struct conf *conf, struct alx_error *err);

/* The URI of the backup that a new namespace begins with; NULL: none. */
const char *root_mount_backup(const struct conf *conf);

/* Make the root of a new namespace from the configuration; nothing where there is one. On the
 * leader. */
ALX_MUST_USE enum alx_code root_mount_settle(struct master *master, struct alx_error *err);

#endif
