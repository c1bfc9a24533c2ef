#include "history.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"

#define PLACES_OF_ONE (1u + HISTORY_NAMES)

/* Each client's position and the id at each place. Hashed as bytes, so it must have no padding. */
struct state {
    uint32_t done[HISTORY_CLIENTS];
    uint32_t ids[HISTORY_PLACES];
};
static_assert(sizeof(struct state) == 4 * (HISTORY_CLIENTS + HISTORY_PLACES), "no padding");

void history_add(struct history *history, size_t client, const struct action *action)
{
    size_t count = history->counts[client];

    if ((count & (count - 1)) == 0) { /* full at each power of two */
        history->actions[client] =
            realloc(history->actions[client], (count == 0 ? 1 : 2 * count) * sizeof(*action));
        ALX_ASSERT(history->actions[client] != NULL);
    }
    history->actions[client][history->counts[client]++] = *action;
}

void history_deinit(struct history *history)
{
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        free(history->actions[i]);
    }
    *history = (struct history){0};
}

/* ---------------------------------------------------------------- the sequential model */

static bool is_directory(unsigned place)
{
    return place % PLACES_OF_ONE == 0;
}

static unsigned directory_of(unsigned place)
{
    return place - place % PLACES_OF_ONE;
}

/* Apply @action to the model. Returns false if the model's result differs from the recorded one. */
static bool apply_action(uint32_t ids[HISTORY_PLACES], const struct action *action)
{
    uint32_t *at = &ids[action->at];
    bool parent = is_directory(action->at) || ids[directory_of(action->at)] != 0;
    enum outcome outcome = OUTCOME_OK;

    switch (action->kind) {
    case ACTION_CREATE:
        outcome = !parent ? OUTCOME_NOT_FOUND : *at != 0 ? OUTCOME_EXISTS : OUTCOME_OK;
        *at = outcome == OUTCOME_OK ? action->id : *at;
        break;
    case ACTION_DELETE:
        outcome = *at == 0 ? OUTCOME_NOT_FOUND : OUTCOME_OK;
        memset(at, 0, (is_directory(action->at) ? PLACES_OF_ONE : 1u) * sizeof(*at));
        break;
    case ACTION_RENAME:
        outcome = *at == 0 || ids[directory_of(action->to)] == 0 ? OUTCOME_NOT_FOUND
                  : ids[action->to] != 0                         ? OUTCOME_EXISTS
                                                                 : OUTCOME_OK;
        if (outcome == OUTCOME_OK) {
            ids[action->to] = *at;
            *at = 0;
        }
        break;
    case ACTION_LOOK:
        return *at == action->id;
    }
    return outcome == action->outcome;
}

/* ---------------------------------------------------------------- the search */

struct search {
    const struct history *history;
    /* hashes of visited states; a collision may hide a valid order but never invents one */
    struct map seen;
    struct state *stack;
    size_t depth, capacity;
    uint64_t best;
    size_t *deepest;
};

static void push(struct search *search, const struct state *state)
{
    uint64_t hash = hash_bytes(state, sizeof(*state));
    uint64_t done = 0;

    if (map_get(&search->seen, hash) != NULL) {
        return;
    }
    ALX_ASSERT(map_put(&search->seen, hash, search));
    if (search->depth == search->capacity) {
        search->capacity = search->capacity == 0 ? 1024 : search->capacity * 2;
        search->stack = realloc(search->stack, search->capacity * sizeof(*search->stack));
        ALX_ASSERT(search->stack != NULL);
    }
    search->stack[search->depth++] = *state;
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        done += state->done[i];
    }
    if (done > search->best) {
        search->best = done;
        for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
            search->deepest[i] = state->done[i];
        }
    }
}

static const struct action *next_of(const struct history *history, const struct state *state,
                                    size_t client)
{
    return state->done[client] < history->counts[client]
               ? &history->actions[client][state->done[client]]
               : NULL;
}

static bool is_end(const struct history *history, const struct state *state)
{
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        if (next_of(history, state, i) != NULL) {
            return false;
        }
    }
    return true;
}

/* Push each operation that may come next, that is, each one invoked before any remaining operation
 * returned. */
static void expand(struct search *search, const struct state *state)
{
    uint64_t first_answer_ms = UINT64_MAX;

    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        const struct action *action = next_of(search->history, state, i);

        if (action != NULL && action->answered_ms < first_answer_ms) {
            first_answer_ms = action->answered_ms;
        }
    }
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        const struct action *action = next_of(search->history, state, i);
        struct state next = *state;

        if (action != NULL && action->asked_ms <= first_answer_ms &&
            apply_action(next.ids, action)) {
            next.done[i]++;
            push(search, &next);
        }
    }
}

bool history_is_linearizable(const struct history *history, size_t out_deepest[HISTORY_CLIENTS])
{
    struct search search = {.history = history, .deepest = out_deepest};
    struct state state = {0};
    bool found = false;

    memset(out_deepest, 0, HISTORY_CLIENTS * sizeof(*out_deepest));
    push(&search, &state);
    while (!found && search.depth > 0) {
        state = search.stack[--search.depth];
        found = is_end(history, &state);
        if (!found) {
            expand(&search, &state);
        }
    }
    map_deinit(&search.seen);
    free(search.stack);
    return found;
}

/* ---------------------------------------------------------------- messages */

static void format_place(unsigned place, char out[16])
{
    if (is_directory(place)) {
        (void)snprintf(out, 16, "d%u", place / PLACES_OF_ONE);
    } else {
        (void)snprintf(out, 16, "d%u/f%u", place / PLACES_OF_ONE, place % PLACES_OF_ONE - 1);
    }
}

void action_say(const struct action *action, size_t client, char *out, size_t bytes)
{
    static const char *const kinds[] = {"create", "delete", "rename", "look at"};
    static const char *const outcomes[] = {"ok", "not found", "exists"};
    char at[16], to[16];

    format_place(action->at, at);
    format_place(action->to, to);
    (void)snprintf(out, bytes,
                   "client %zu: %s %s%s%s -> %s, id %" PRIu32 " (%" PRIu64 " .. %" PRIu64 " ms)",
                   client, kinds[action->kind], at, action->kind == ACTION_RENAME ? " to " : "",
                   action->kind == ACTION_RENAME ? to : "", outcomes[action->outcome], action->id,
                   action->asked_ms, action->answered_ms);
}
