#include "master/upkeep/members.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"

#define PRIORITY_SPACE "priority"
#define TRANSFER_MS 10000u

/* --- Priorities --- */

int32_t members_priority(const struct namespace *ns, const char *address)
{
    const char *value = namespace_key(ns, PRIORITY_SPACE, address);

    return value == NULL ? MEMBERS_PRIORITY : (int32_t)strtol(value, NULL, 10);
}

static const struct journal_member *find_member(const struct journal_member *members, size_t count,
                                                const char *address)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(members[i].address, address) == 0) {
            return &members[i];
        }
    }
    return NULL;
}

enum alx_code members_set_priority(struct master *master, const char *address, int32_t priority,
                                   struct alx_error *err)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);
    char value[16];

    if (address != NULL && find_member(members, count, address) == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "%.300s is not one of the masters", address);
    }
    (void)snprintf(value, sizeof(value), "%d", priority);
    return master_set_key(master, PRIORITY_SPACE, address,
                          priority == MEMBERS_PRIORITY ? NULL : value, err);
}

/* --- Leadership --- */

struct standing {
    int32_t leader, highest;          /* priorities */
    int32_t successor;                /* priority of the target; INT32_MAX if it cannot lead now */
    char best[JOURNAL_ADDRESS_BYTES]; /* eligible master with the highest priority, or "" */
};

static bool could_lead(const struct journal_member *member)
{
    return member->voter && member->reachable && !member->wants_checkpoint && !member->no_room;
}

static struct standing standing_of(struct master *master, const char *address)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(master->journal, members, JOURNAL_MEMBERS_MAX);
    struct standing standing = {.successor = address == NULL ? MEMBERS_PRIORITY : INT32_MAX,
                                .highest = INT32_MIN};

    namespace_rdlock(master->ns);
    for (size_t i = 0; i < count; i++) {
        const struct journal_member *member = &members[i];
        int32_t priority = members_priority(master->ns, member->address);

        if (member->leader) {
            standing.leader = priority;
        }
        if (address != NULL && strcmp(member->address, address) == 0) {
            standing.successor = could_lead(member) ? priority : INT32_MAX;
        }
        if (could_lead(member) && priority > standing.highest) {
            standing.highest = priority;
            memcpy(standing.best, member->address, sizeof(standing.best));
        }
    }
    namespace_rdunlock(master->ns);
    return standing;
}

void members_follow_priorities(struct master *master)
{
    struct standing standing = standing_of(master, NULL);
    struct alx_error err;

    if (standing.highest <= standing.leader || standing.best[0] == '\0') {
        return;
    }
    LOG_INFO("event=leadership_by_priority to=%s priority=%d", standing.best, standing.highest);
    if (journal_transfer(master->journal, standing.best, TRANSFER_MS, &err) != ALX_OK) {
        LOG_WARN("event=leadership_kept reason=\"%s\" action=retry", log_text(err.message));
    }
}

enum alx_code members_transfer(struct master *master, const char *address, bool *out_reset,
                               struct alx_error *err)
{
    struct standing standing = standing_of(master, address);
    /* Reset the priorities, or leadership would move back. A transfer that will be refused resets
     * nothing. */
    bool reset = standing.successor < standing.highest;

    if (reset && members_set_priority(master, NULL, MEMBERS_PRIORITY, err) != ALX_OK) {
        return err->code;
    }
    if (journal_transfer(master->journal, address, TRANSFER_MS, err) != ALX_OK) {
        return reset ? alx_wrap(err, "all priorities were reset to %d first", MEMBERS_PRIORITY)
                     : err->code;
    }
    *out_reset = reset;
    return ALX_OK;
}

/* --- Removal --- */

enum alx_code members_remove(struct master *master, const char *address, bool force,
                             struct alx_error *err)
{
    enum alx_code code = journal_remove_member(master->journal, address, force, err);

    if (code == ALX_OK) {
        struct alx_error ignored;

        /* A master that rejoins starts afresh. If this fails, it merely keeps its priority. */
        (void)!master_set_key(master, PRIORITY_SPACE, address, NULL, &ignored);
    }
    return code;
}
