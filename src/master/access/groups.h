/* Which groups a user is in, as the machine's name service says
 * (alluxio.security.group.mapping.class: ShellBasedUnixGroupsMapping, the default, or
 * IdentityUserGroupsMapping), cached for alluxio.security.group.mapping.cache.timeout. Thread: any.
 */
#ifndef ALX_MASTER_GROUPS_H
#define ALX_MASTER_GROUPS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/clock.h"
#include "common/conf/conf.h"

struct groups;

/* The groups of one user, the primary one first; "" users and unknown ones have none. */
struct group_list {
    uint64_t number; /* from 1 on; no other list gets it, be it of the same user */
    size_t count;
    const char *names[];
};

/* INVALID_ARGUMENT, of both: another mapping class. */
ALX_MUST_USE enum alx_code groups_check_conf(const struct conf *conf, struct alx_error *err);
ALX_MUST_USE enum alx_code groups_new(const struct conf *conf, const struct clock *clock,
                                      struct groups **out_groups, struct alx_error *err);
void groups_free(struct groups *groups);

/* From the cache alone, never waits: NULL when the user is not there, or it is too old. */
const struct group_list *groups_cached(struct groups *groups, const char *user);
/* May wait for the name service (call it from a pool). NULL when out of memory. */
const struct group_list *groups_lookup(struct groups *groups, const char *user);
/* Each list that was got is given back. NULL is a no-op. */
void group_list_unref(const struct group_list *list);

bool group_list_has(const struct group_list *list, const char *group);

#endif
