/* The winner is decided by these rules, in order:
 * - A rescued cluster beats those it replaced.
 * - A cluster in use beats one that has just started.
 * - More masters win, since clients and the configuration refer to them.
 * - A serving cluster beats a starting one.
 * - The longer log wins, since it has more to lose. */
#include "master/journal/rivals.h"

#include <stdio.h>
#include <string.h>

/* Return true if both journals have content and belong to unrelated clusters. */
static bool are_rivals(const struct cluster_claim *mine, const struct cluster_claim *other)
{
    return mine->joined && other->joined && strcmp(mine->id, other->id) != 0 &&
           !cluster_has_replaced(mine->replaces, other->id);
}

/* Return true if @claim is in use and @other has just started. A master that has had no leader yet
 * does not count as just started: its cluster may be in use. */
static bool is_settled_before(const struct cluster_claim *claim, const struct cluster_claim *other)
{
    return claim->led && claim->served && (other->led || other->was_led) && !other->served;
}

bool cluster_gives_way(const struct cluster_claim *mine, const struct cluster_claim *other)
{
    if (mine->joined && cluster_has_replaced(other->replaces, mine->id)) {
        return true;
    }
    /* Several masters without a leader may never elect one; a single master is about to lead. */
    if (!are_rivals(mine, other) || (!other->led && other->voters != 1)) {
        return false;
    }
    if (is_settled_before(mine, other) || is_settled_before(other, mine)) {
        return is_settled_before(other, mine);
    }
    if (mine->voters != other->voters) {
        return mine->voters < other->voters;
    }
    if (mine->led != other->led) {
        return other->led && mine->voters == 1; /* several masters may still elect a leader */
    }
    return mine->length != other->length ? mine->length < other->length
                                         : strcmp(mine->id, other->id) < 0;
}

bool cluster_may_give_way(const struct cluster_claim *mine, const struct cluster_claim *other)
{
    return are_rivals(mine, other) &&
           (other->loading || (!other->led && other->voters > mine->voters));
}

bool cluster_has_replaced(const char *replaces, const char *id)
{
    return strlen(id) == CLUSTER_ID_BYTES - 1 && strstr(replaces, id) != NULL;
}

void cluster_add_replaced(char replaces[CLUSTER_REPLACES_BYTES], const char *id)
{
    size_t bytes = strlen(replaces);

    if (strlen(id) != CLUSTER_ID_BYTES - 1 || cluster_has_replaced(replaces, id)) {
        return;
    }
    if (bytes + 1 + CLUSTER_ID_BYTES > CLUSTER_REPLACES_BYTES) {
        memmove(replaces, replaces + CLUSTER_ID_BYTES, bytes - CLUSTER_ID_BYTES + 1);
        bytes -= CLUSTER_ID_BYTES;
    }
    (void)snprintf(replaces + bytes, CLUSTER_REPLACES_BYTES - bytes, "%s%s", bytes == 0 ? "" : ",",
                   id);
}
