/* The mount of "/", which every namespace has. */
#ifndef ALX_MASTER_ROOT_MOUNT_H
#define ALX_MASTER_ROOT_MOUNT_H

#include "master/parts.h"

/* Check the root URI without accessing the UFS. INVALID_ARGUMENT: no driver for its scheme. */
ALX_MUST_USE enum alx_code root_mount_check_conf(const struct conf *conf, struct alx_error *err);

/* Create the root UFS directory if it is the default one. Any other must already exist. */
ALX_MUST_USE enum alx_code root_mount_prepare(const struct conf *conf, struct alx_error *err);

/* Return the URI of the backup that initializes a new namespace, or NULL. */
const char *root_mount_backup(const struct conf *conf);

/* Create the root if the namespace is new. Call on the leader. */
ALX_MUST_USE enum alx_code root_mount_settle(struct master *master, struct alx_error *err);

#endif
