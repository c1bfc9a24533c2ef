/* Cached translation between user or group names and numeric ids. An id without a name on this host
 * is named by its number, as in a container. Thread: any. */
#ifndef ALX_FUSE_IDENTITY_H
#define ALX_FUSE_IDENTITY_H

#include <sys/types.h>

#define IDENTITY_NAME_BYTES 256u

/* Return the id for @name. A string of digits is the id itself. Unknown names map to 65534. */
uid_t identity_uid(const char *name);
gid_t identity_gid(const char *name);
void identity_user_name(uid_t uid, char out[IDENTITY_NAME_BYTES]);
void identity_group_name(gid_t gid, char out[IDENTITY_NAME_BYTES]);

#endif
