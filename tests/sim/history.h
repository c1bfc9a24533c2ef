/* The history of client operations, and a black-box linearizability check: could a single copy of
 * the namespace have given the same replies? The check is a search (Wing & Gong, "Testing and
 * Verifying Concurrent Objects", 1993) that memoizes visited states (Lowe, "Testing for
 * Linearizability", 2017). A client runs one operation at a time, so a state consists of each
 * client's position and the resulting namespace. */
#ifndef TEST_SIM_HISTORY_H
#define TEST_SIM_HISTORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define HISTORY_CLIENTS 6u
#define HISTORY_DIRECTORIES 3u
#define HISTORY_NAMES 3u /* files per directory */
#define HISTORY_PLACES (HISTORY_DIRECTORIES * (1u + HISTORY_NAMES))

/* A place is a directory (d * (1 + HISTORY_NAMES)) or one of its files, which are numbered after
 * it. */
enum action_kind {
    ACTION_CREATE, /* @at; a file needs its directory */
    ACTION_DELETE, /* @at, a directory with its files */
    ACTION_RENAME, /* file @at to the file place @to, which must be free */
    ACTION_LOOK,   /* look up the id at @at */
};
enum outcome { OUTCOME_OK, OUTCOME_NOT_FOUND, OUTCOME_EXISTS };

struct action {
    enum action_kind kind;
    uint8_t at, to;
    uint64_t asked_ms, answered_ms; /* first request and final reply, spanning retries */
    enum outcome outcome;
    uint32_t id; /* of the inode created or found; 0: none */
};

struct history {
    struct action *actions[HISTORY_CLIENTS]; /* per client, in order */
    size_t counts[HISTORY_CLIENTS];
};

void history_add(struct history *history, size_t client, const struct action *action);
void history_deinit(struct history *history);
/* Return true if some order of the operations explains the replies. Otherwise @out_deepest holds
 * each client's position in the deepest attempt. */
bool history_is_linearizable(const struct history *history, size_t out_deepest[HISTORY_CLIENTS]);

/* Format @action, as in "client 2: rename d1/f0 to d2/f2 -> exists (1203 .. 1260 ms)". */
void action_say(const struct action *action, size_t client, char *out, size_t bytes);

#endif
