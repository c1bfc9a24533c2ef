/* A user's groups according to the machine's name service (alluxio.security.group.mapping.class:
 * ShellBasedUnixGroupsMapping, the default, or IdentityUserGroupsMapping), cached for
 * alluxio.security.group.mapping.cache.timeout.
 *
 * Thread: any. */
#ifndef ALX_MASTER_GROUPS_H
#define ALX_MASTER_GROUPS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/clock.h"
#include "common/conf/conf.h"

struct groups;

/* The groups of one user, the primary one first; "" users and unknown ones have none. */
struct group_list {
    uint64_t number; /* unique per list, even for the same user; starts at 1 */
    size_t count;
    const char *names[];
};

/* Both fail with INVALID_ARGUMENT for other mapping classes. */
ALX_MUST_USE enum alx_code groups_check_conf(const struct conf *conf, struct alx_error *err);
ALX_MUST_USE enum alx_code groups_new(const struct conf *conf, const struct clock *clock,
                                      struct groups **out_groups, struct alx_error *err);
void groups_free(struct groups *groups);

/* Return the cached groups without blocking, or NULL if they are missing or expired. */
const struct group_list *groups_cached(struct groups *groups, const char *user);
/* Look up the groups. May block on the name service, so call it from a pool. NULL: out of
 * memory. */
const struct group_list *groups_lookup(struct groups *groups, const char *user);
/* Release a list from either function. NULL is a no-op. */
void group_list_unref(const struct group_list *list);

bool group_list_has(const struct group_list *list, const char *group);

#endif
