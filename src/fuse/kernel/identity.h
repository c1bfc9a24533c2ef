/* Users and groups by name and by number, remembered for a while. Who has no name on this host is
 * named by his number, as in a container. Thread: any. */
#ifndef ALX_FUSE_IDENTITY_H
#define ALX_FUSE_IDENTITY_H

#include <sys/types.h>

#define IDENTITY_NAME_BYTES 256u

/* A text of digits is a number. 65534 (nobody) for a name that this host does not know. */
uid_t identity_uid(const char *name);
gid_t identity_gid(const char *name);
void identity_user_name(uid_t uid, char out[IDENTITY_NAME_BYTES]);
void identity_group_name(gid_t gid, char out[IDENTITY_NAME_BYTES]);

#endif
