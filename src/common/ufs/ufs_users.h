/* Maps user and group ids to names and back. A lookup may query a directory service, so each thread
 * caches results for a minute. Thread: any; blocking. */
#ifndef ALX_UFS_UFS_USERS_H
#define ALX_UFS_UFS_USERS_H

#include <stdbool.h>
#include <sys/types.h>

#include "common/ufs/ufs.h"

/* Get the name, or the decimal id if there is no name or it has UFS_USER_BYTES or more. */
void ufs_user_name(uid_t uid, char out[UFS_USER_BYTES]);
void ufs_group_name(gid_t gid, char out[UFS_USER_BYTES]);

/* Resolve a name or a decimal id. Returns false if there is no such user or group. */
ALX_MUST_USE bool ufs_user_id(const char *name, uid_t *out_uid);
ALX_MUST_USE bool ufs_group_id(const char *name, gid_t *out_gid);

#endif
