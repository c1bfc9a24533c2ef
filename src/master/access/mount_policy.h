/* What users who are not superusers may mount, update and unmount. A mount is accessed with the
 * servers' privileges and, unless it has its own, with the site's credentials. So the site lists
 * the URI prefixes (alluxd.master.mount.allowed.prefixes), and a user's options cannot change
 * where the servers connect or which of their files they read. Thread: any. */
#ifndef ALX_MASTER_MOUNT_POLICY_H
#define ALX_MASTER_MOUNT_POLICY_H

#include "common/conf/conf.h"

/* INVALID_ARGUMENT: a listed prefix is not a normalised URI with a server, a bucket or a path. */
ALX_MUST_USE enum alx_code mount_policy_check_conf(const struct conf *conf, struct alx_error *err);

/* PERMISSION_DENIED: @uri is not normalised, or not at or below a listed prefix. Never blocks. */
ALX_MUST_USE enum alx_code mount_policy_check_uri(const struct conf *conf, const char *uri,
                                                  struct alx_error *err);

/* PERMISSION_DENIED: only superusers may set this mount option. */
ALX_MUST_USE enum alx_code mount_policy_check_option(const char *key, const char *value,
                                                     struct alx_error *err);

/* mount_policy_check_uri(), and for a local path also PERMISSION_DENIED if it has a symbolic link
 * below the prefix, or a user could put one there later. Blocks on the local file system. */
ALX_MUST_USE enum alx_code mount_policy_check_links(const struct conf *conf, const char *uri,
                                                    struct alx_error *err);

#endif
