/* Permission checks: POSIX mode bits, extended ACL entries, the superuser (the master's own user)
 * and the supergroup. They are pure functions of inodes that the caller read under the namespace's
 * lock.
 *
 * Thread: any. */
#ifndef ALX_MASTER_PERMISSION_H
#define ALX_MASTER_PERMISSION_H

#include "common/conf/conf.h"
#include "master/access/groups.h"
#include "master/namespace/namespace.h"

#define PERMISSION_READ 4u
#define PERMISSION_WRITE 2u
#define PERMISSION_EXECUTE 1u

struct permission {
    bool enabled; /* alluxio.security.authorization.permission.enabled */
    uint32_t umask;
    char superuser[64];
    char supergroup[64];
};

/* INVALID_ARGUMENT: a umask that is not three octal digits. */
ALX_MUST_USE enum alx_code permission_init(struct permission *permission, const struct conf *conf,
                                           struct alx_error *err);

/* Returns true if @user is a superuser, or permission checks are off. "" is the user without
 * authentication (NOSASL). With @groups NULL the supergroup is not considered. */
bool permission_is_superuser(const struct permission *permission, const char *user,
                             const struct group_list *groups);

/* The user who makes a request. */
struct caller {
    const char *user;                /* borrowed */
    const struct group_list *groups; /* reference-counted */
    bool superuser;                  /* or permissions are off */
};

void caller_init(struct caller *caller, const struct permission *permission, const char *user,
                 const struct group_list *groups);
/* Return the group for new inodes: the caller's primary group, or else the user name. */
const char *caller_group(const struct caller *caller);

/* Return true if the caller has all of @bits on @inode. */
bool permission_has(const struct caller *caller, const struct inode_view *inode, unsigned bits);
/* The same, but fail with "Permission denied: user=.., access=.., path=..: failed at .., ...". */
ALX_MUST_USE enum alx_code permission_check(const struct caller *caller,
                                            const struct inode_view *inode, unsigned bits,
                                            const char *path, struct alx_error *err);
/* Require a superuser. The error names the superusers: "Permission denied: user=.. is not a
 * super user: ..". */
ALX_MUST_USE enum alx_code permission_check_superuser(const struct permission *permission,
                                                      const struct caller *caller,
                                                      struct alx_error *err);
/* The same for a user whose groups have to be looked up. May block on the name service. */
ALX_MUST_USE enum alx_code permission_check_superuser_name(const struct permission *permission,
                                                           struct groups *groups, const char *user,
                                                           struct alx_error *err);
/* Require the owner or a superuser. */
ALX_MUST_USE enum alx_code permission_check_owner(const struct caller *caller,
                                                  const struct inode_view *inode, const char *path,
                                                  struct alx_error *err);

/* namespace_lookup() in which every directory passed through must grant EXECUTE. PERMISSION_DENIED
 * otherwise; a missing path is no error: see @out. Under the namespace's lock. */
ALX_MUST_USE enum alx_code permission_lookup(const struct caller *caller,
                                             const struct namespace *ns, const char *path,
                                             struct namespace_lookup *out, struct alx_error *err);
/* Check a request that names an inode by @id: every directory above the inode must grant EXECUTE.
 * Ids can be guessed, so the PERMISSION_DENIED message contains no path. An unknown id is no error.
 * Under the namespace's lock. */
ALX_MUST_USE enum alx_code permission_check_id(const struct caller *caller,
                                               const struct namespace *ns, uint64_t id,
                                               struct alx_error *err);
/* namespace_follow() with the same rule. */
ALX_MUST_USE enum alx_code permission_follow(const struct caller *caller,
                                             const struct namespace *ns, const char *path,
                                             bool last, struct namespace_route *route,
                                             struct alx_error *err);

#endif
