/* `alluxio raft COMMAND`: manage the masters. cli_raft() finds the command, parses its arguments
 * and runs it. Most run_X() call query_quorum() first and end with print_result(), as text or JSON.
 * The equivalent command names and options of the Apache Ratis shell are accepted too. */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli.h"
#include "client/admin/admin.h"
#include "common/base/clock.h"

#define REPLY_TIMEOUT_MS 3000u
#define POLL_MS 100u
#define NEW_LEADER_MS 10000u  /* wait for a new leader to become active */
#define UNREACHABLE_MS 10000u /* stop waiting for an unreachable new master */
#define ADD_MS 30000u         /* wait for an added master to catch up, then report its lag */
#define TEXT_BYTES 4096u
#define CLOCK_SKEW_MS 5000 /* slow replies can fake a skew of REPLY_TIMEOUT_MS */

/* Exit codes. Any other failure is CLI_FAILED. */
enum { RAFT_OK = 0, RAFT_USAGE = 1, RAFT_DEGRADED = 2, RAFT_NO_QUORUM = 3, RAFT_REFUSED = 4 };

struct raft {
    struct cli *cli;
    bool json, force;
    const char *address;  /* NULL: not given */
    const char *priority; /* NULL: not given */
};

/* The @own data of an entry of cli_raft_commands. */
struct raft_command {
    int arguments_min, arguments_max;
    int (*run)(struct raft *raft);
};

/* --- Output --- */

static int exit_code_of(const struct alx_error *err)
{
    return err->code == ALX_FAILED_PRECONDITION ? RAFT_REFUSED
           : err->code == ALX_UNAVAILABLE       ? RAFT_NO_QUORUM
                                                : CLI_FAILED;
}

static int print_result(const struct raft *raft, int result, const char *format, ...)
    ALX_PRINTF(3, 4);
static int print_result(const struct raft *raft, int result, const char *format, ...)
{
    char text[TEXT_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    if (raft->json) {
        cli_write_json(stdout, json_pack("{s:b, s:s}", "done", result == RAFT_OK, "message", text));
    } else {
        printf("%s\n", text);
    }
    return result;
}

static int print_error(const struct raft *raft, const struct alx_error *err)
{
    return print_result(raft, exit_code_of(err), "%s", err->message);
}

/* --- Finding members --- */

/* Query all masters. Print an error and return NULL on failure. */
static struct alx_quorum *query_quorum(const struct raft *raft)
{
    struct alx_quorum *quorum;
    struct alx_error err;

    if (alx_admin_quorum(raft->cli->fs, REPLY_TIMEOUT_MS, &quorum, &err) != ALX_OK) {
        (void)print_error(raft, &err);
        return NULL;
    }
    return quorum;
}

static const struct alx_member *find_member(const struct alx_quorum *quorum, const char *address)
{
    for (size_t i = 0; i < quorum->member_count; i++) {
        if (strcmp(quorum->members[i].address, address) == 0) {
            return &quorum->members[i];
        }
    }
    return NULL;
}

static int print_unknown(const struct raft *raft)
{
    return print_result(raft, CLI_FAILED, "%s is not one of the masters: see 'alluxio raft info'",
                        raft->address);
}

/* --- info --- */

static const char *role_of(const struct alx_member *member)
{
    if (member->error != NULL) {
        return member->client_address[0] == '\0' ? "NOT ASKED" : "NO ANSWER";
    }
    if (member->foreign) {
        return "FOREIGN";
    }
    if (strcmp(member->state, "FOLLOWER") != 0) {
        return member->state;
    }
    return !member->member ? "NO MEMBER" : member->voter ? "FOLLOWER" : "LEARNER";
}

static bool has_clock_skew(const struct alx_member *member)
{
    return llabs(member->clock_ahead_ms) >= CLOCK_SKEW_MS;
}

static bool is_healthy(const struct alx_member *member)
{
    return member->error == NULL && !member->foreign && member->member && member->voter &&
           !member->fresh && !member->paused && member->reachable && !has_clock_skew(member) &&
           member->state_error[0] == '\0' &&
           (strcmp(member->state, "FOLLOWER") == 0 || strcmp(member->state, "LEADER") == 0);
}

static int health_of(const struct alx_quorum *quorum)
{
    if (quorum->leader[0] == '\0') {
        return RAFT_NO_QUORUM;
    }
    for (size_t i = 0; i < quorum->member_count; i++) {
        if (!is_healthy(&quorum->members[i])) {
            return RAFT_DEGRADED;
        }
    }
    return RAFT_OK;
}

static json_t *member_json(const struct alx_member *member)
{
    json_t *object = json_pack("{s:s, s:s, s:s, s:b, s:b, s:b, s:b, s:i, s:I}", "address",
                               member->address, "clientAddress", member->client_address, "role",
                               role_of(member), "member", member->member, "voter", member->voter,
                               "leader", member->leader, "reachable", member->reachable, "priority",
                               (int)member->priority, "lag", (json_int_t)member->lag);
    json_t *more;

    if (member->error != NULL) {
        (void)json_object_set_new(object, "error", json_string(member->error));
        return object;
    }
    more = json_pack(
        "{s:s, s:s, s:b, s:b, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:s, s:s}",
        "clusterId", member->cluster_id, "state", member->state, "fresh", member->fresh,
        "electionsPaused", member->paused, "term", (json_int_t)member->term, "lastIndex",
        (json_int_t)member->last_index, "committedIndex", (json_int_t)member->committed_index,
        "appliedIndex", (json_int_t)member->applied_index, "checkpointIndex",
        (json_int_t)member->checkpoint_index, "checkpointBytes",
        (json_int_t)member->checkpoint_bytes, "checkpointTimeMs",
        (json_int_t)member->checkpoint_time_ms, "roundTripMicros",
        (json_int_t)member->round_trip_us, "clockAheadMs", (json_int_t)member->clock_ahead_ms,
        "diskFreeBytes", (json_int_t)member->free_bytes, "version", member->version, "stateError",
        member->state_error);
    (void)json_object_update_new(object, more);
    return object;
}

static void print_quorum_json(const struct alx_quorum *quorum)
{
    json_t *members = json_array();

    for (size_t i = 0; i < quorum->member_count; i++) {
        (void)json_array_append_new(members, member_json(&quorum->members[i]));
    }
    cli_write_json(stdout,
                   json_pack("{s:s, s:s, s:i, s:i, s:o}", "clusterId", quorum->cluster_id, "leader",
                             quorum->leader, "voters", (int)quorum->voters, "votersReachable",
                             (int)quorum->voters_reachable, "members", members));
}

/* Return the Raft address, or the client address for a master that never replied. */
static const char *name_of(const struct alx_member *member)
{
    return member->address[0] != '\0' ? member->address : member->client_address;
}

static void print_member(const struct alx_member *member, int width)
{
    const char *address = name_of(member);
    char size[32], checkpoint[64] = "none", clock[64] = "";

    if (member->error != NULL) {
        printf("%-*s  %-9s  %s\n", width, address, role_of(member), member->error);
        return;
    }
    if (member->foreign) {
        printf("%-*s  %-9s  %s%s%s\n", width, address, role_of(member),
               member->state_error[0] == '\0' ? "belongs to cluster " : member->state_error,
               member->state_error[0] == '\0' ? member->cluster_id : "",
               strcmp(member->state, "LEADER") == 0 ? ", as its leader" : "");
        return;
    }
    if (member->checkpoint_index != 0) {
        (void)snprintf(checkpoint, sizeof(checkpoint), "%" PRIu64 " %s", member->checkpoint_index,
                       cli_size((int64_t)member->checkpoint_bytes, size));
    }
    if (has_clock_skew(member)) {
        (void)snprintf(clock, sizeof(clock), "  (its clock is %lld s %s the others')",
                       llabs(member->clock_ahead_ms) / 1000,
                       member->clock_ahead_ms > 0 ? "ahead of" : "behind");
    }
    printf("%-*s  %-9s  %4" PRIu64 "  %9" PRIu64 "  %9" PRIu64 "  %9" PRIu64 "  %7" PRIu64
           "  %8d  %-18s  %7.2fms  %+8.2fs  %9s%s%s%s%s%s\n",
           width, address, role_of(member), member->term, member->last_index,
           member->committed_index, member->applied_index, member->lag, (int)member->priority,
           checkpoint, (double)member->round_trip_us / 1000, (double)member->clock_ahead_ms / 1000,
           cli_size((int64_t)member->free_bytes, size),
           member->fresh ? "  (new: not counted yet)" : "",
           member->paused ? "  (elections paused)" : "", clock,
           member->state_error[0] != '\0' ? "  " : "", member->state_error);
}

static int run_info(struct raft *raft)
{
    struct alx_quorum *quorum = query_quorum(raft);
    int result, width = 7;

    if (quorum == NULL) {
        return RAFT_NO_QUORUM;
    }
    result = health_of(quorum);
    if (raft->json) {
        print_quorum_json(quorum);
        alx_quorum_free(quorum);
        return result;
    }
    for (size_t i = 0; i < quorum->member_count; i++) {
        int bytes = (int)strlen(quorum->members[i].address);

        width = bytes > width ? bytes : width;
    }
    printf("Cluster : %s\nLeader  : %s\n", quorum->cluster_id,
           quorum->leader[0] == '\0' ? "none" : quorum->leader);
    if (quorum->leader[0] != '\0') {
        printf("Votes   : %zu, %zu of them reachable, %zu needed\n", quorum->voters,
               quorum->voters_reachable, quorum->voters / 2 + 1);
    } else {
        printf("Votes   : %zu, %zu needed\n", quorum->voters, quorum->voters / 2 + 1);
    }
    printf("\n%-*s  %-9s  %4s  %9s  %9s  %9s  %7s  %8s  %-18s  %9s  %9s  %9s\n", width, "ADDRESS",
           "ROLE", "TERM", "LAST", "COMMITTED", "APPLIED", "LAG", "PRIORITY", "CHECKPOINT",
           "ROUNDTRIP", "CLOCK", "DISK FREE");
    for (size_t i = 0; i < quorum->member_count; i++) {
        print_member(&quorum->members[i], width);
    }
    alx_quorum_free(quorum);
    return result;
}

/* --- Leadership --- */

/* Wait for the new leader and print it. An elected leader becomes active a moment later; until then
 * the masters may report the old leader or none. */
static int wait_for_leader(const struct raft *raft, const char *from, const char *to, bool reset)
{
    const char *also = reset ? "; the priorities of all masters were reset to 1, or the leadership "
                               "would go back ('alluxio raft set-priority' sets them again)"
                             : "";
    uint64_t end_ms = clock_mono_ms(clock_real()) + NEW_LEADER_MS;
    bool settled, late;
    int result;

    do {
        struct alx_quorum *quorum = query_quorum(raft);

        if (quorum == NULL) {
            return RAFT_NO_QUORUM;
        }
        late = clock_mono_ms(clock_real()) >= end_ms;
        settled = quorum->leader[0] != '\0' && (to == NULL || strcmp(quorum->leader, to) == 0) &&
                  (from == NULL || strcmp(quorum->leader, from) != 0);
        result = settled ? print_result(raft, RAFT_OK, "%s leads%s", quorum->leader, also)
                 : late ? print_result(raft, RAFT_NO_QUORUM, "leadership was transferred, but %s%s",
                                       quorum->leader[0] == '\0' ? "no master leads yet"
                                                                 : "another master leads by now",
                                       also)
                        : RAFT_OK;
        alx_quorum_free(quorum);
        if (!settled && !late) {
            (void)usleep(POLL_MS * 1000);
        }
    } while (!settled && !late);
    return result;
}

static int transfer(struct raft *raft, const char *from, const char *to)
{
    struct alx_error err;
    bool reset;

    if (alx_admin_transfer(raft->cli->fs, from, to, &reset, &err) != ALX_OK) {
        return print_error(raft, &err);
    }
    return wait_for_leader(raft, from, to, reset);
}

static int run_transfer(struct raft *raft)
{
    return transfer(raft, NULL, raft->address);
}

static int run_stepdown(struct raft *raft)
{
    struct alx_quorum *quorum = query_quorum(raft);
    int result;

    if (quorum == NULL) {
        return RAFT_NO_QUORUM;
    }
    result = quorum->leader[0] == '\0'
                 ? print_result(raft, RAFT_NO_QUORUM, "no master leads at the moment")
                 : transfer(raft, quorum->leader, NULL);
    alx_quorum_free(quorum);
    return result;
}

static bool starts_elections(const struct alx_member *member)
{
    return member->error == NULL && member->voter && !member->paused && !member->fresh &&
           !member->foreign;
}

/* Return true if a leader could still be elected after one more master fails, while @paused starts
 * no elections. With two masters a survivor has no majority anyway, so one candidate besides the
 * leader is enough. */
static bool has_enough_candidates(const struct alx_quorum *quorum, const struct alx_member *paused)
{
    bool few = quorum->voters < 3;
    size_t candidates = 0;

    for (size_t i = 0; i < quorum->member_count; i++) {
        const struct alx_member *member = &quorum->members[i];

        candidates += member != paused && starts_elections(member) && !(few && member->leader);
    }
    return candidates >= (few ? 1 : 2);
}

static int set_paused(struct raft *raft, bool paused)
{
    struct alx_quorum *quorum = query_quorum(raft);
    const struct alx_member *member = quorum == NULL ? NULL : find_member(quorum, raft->address);
    struct alx_error err;
    int result;

    if (quorum == NULL) {
        return RAFT_NO_QUORUM;
    }
    if (member == NULL) {
        result = print_unknown(raft);
    } else if (paused && !raft->force && !has_enough_candidates(quorum, member)) {
        result = print_result(
            raft, RAFT_REFUSED,
            "too few other masters are up and can start elections: one more failure could leave "
            "the cluster without a leader. First resume a paused master ('alluxio raft resume "
            "<host:port>') or start one that is down (--force overrides this check)");
    } else if (alx_admin_member_pause(raft->cli->fs, member, paused, &err) != ALX_OK) {
        result = print_error(raft, &err);
    } else {
        result = print_result(raft, RAFT_OK,
                              paused ? "%s starts no elections until it is resumed or restarted"
                                     : "%s starts elections again",
                              raft->address);
    }
    alx_quorum_free(quorum);
    return result;
}

static int run_pause(struct raft *raft)
{
    return set_paused(raft, true);
}

static int run_resume(struct raft *raft)
{
    return set_paused(raft, false);
}

static int run_priority(struct raft *raft)
{
    struct alx_error err;
    char *end = NULL;
    long priority = strtol(raft->priority, &end, 10);

    if (end == raft->priority || *end != '\0' || priority < 0 || priority > 1000000) {
        return print_result(raft, RAFT_USAGE, "a priority is a number from 0 to 1000000");
    }
    if (alx_admin_member_priority(raft->cli->fs, raft->address, (int32_t)priority, &err) !=
        ALX_OK) {
        return print_error(raft, &err);
    }
    return print_result(raft, RAFT_OK, "%s has priority %ld now", raft->address, priority);
}

/* --- Members --- */

static int run_remove(struct raft *raft)
{
    struct alx_error err;

    if (alx_admin_member_remove(raft->cli->fs, raft->address,
                                raft->force ? ALX_REMOVE_FORCE : ALX_REMOVE, &err) == ALX_OK) {
        return print_result(raft, RAFT_OK,
                            "%s is no longer a master of this cluster: stop it and remove it from "
                            "alluxio.master.embedded.journal.addresses",
                            raft->address);
    }
    return print_error(raft, &err);
}

/* Wait until @end_ms for the master to become a voter. Promotion is automatic, as is the addition
 * of configured masters. Give up early if the leader cannot reach it. */
static int wait_for_vote(struct raft *raft, uint64_t end_ms)
{
    uint64_t unreachable_since = 0;

    for (;;) {
        struct alx_quorum *quorum = query_quorum(raft);
        const struct alx_member *member =
            quorum == NULL ? NULL : find_member(quorum, raft->address);
        uint64_t now = clock_mono_ms(clock_real());
        bool known, votes, unreachable;
        uint64_t lag;

        if (quorum == NULL) {
            return RAFT_NO_QUORUM;
        }
        known = member != NULL && member->member;
        votes = known && member->voter && !member->fresh;
        unreachable = !known || !member->reachable;
        lag = known ? member->lag : 0;
        if (known && !votes) {
            cli_progress("%s is %" PRIu64 " entries behind", raft->address, lag);
        }
        alx_quorum_free(quorum);
        unreachable_since = !unreachable ? 0 : unreachable_since == 0 ? now : unreachable_since;
        if (votes || (unreachable && now - unreachable_since >= UNREACHABLE_MS)) {
            cli_progress_clear();
            return votes   ? print_result(raft, RAFT_OK, "%s has a vote", raft->address)
                   : known ? print_result(raft, RAFT_DEGRADED, "the leader cannot reach %s",
                                          raft->address)
                           : print_unknown(raft);
        }
        if (now >= end_ms) {
            cli_progress_clear();
            return print_result(raft, RAFT_OK,
                                "%s was added, is %" PRIu64
                                " entries behind, and gets a vote once it has caught up ('alluxio "
                                "raft promote' waits for that)",
                                raft->address, lag);
        }
        (void)usleep(POLL_MS * 1000);
    }
}

static int run_promote(struct raft *raft)
{
    return wait_for_vote(raft, UINT64_MAX);
}

static int run_add(struct raft *raft)
{
    struct alx_error err;

    if (alx_admin_member_add(raft->cli->fs, raft->address, raft->force, &err) != ALX_OK) {
        return print_error(raft, &err);
    }
    return raft->force
               ? print_result(raft, RAFT_OK, "%s is a learner now, whether or not it is running",
                              raft->address)
               : wait_for_vote(raft, clock_mono_ms(clock_real()) + ADD_MS);
}

/* --- snapshot --- */

static int take_snapshot(const struct raft *raft, const struct alx_member *member, json_t *results)
{
    struct alx_checkpoint checkpoint;
    struct alx_error err;
    char size[32];

    if (alx_admin_member_checkpoint(raft->cli->fs, member, &checkpoint, &err) != ALX_OK) {
        if (raft->json) {
            (void)json_array_append_new(
                results, json_pack("{s:s, s:s}", "address", name_of(member), "error", err.message));
        } else {
            printf("%s: %s\n", name_of(member), err.message);
        }
        return exit_code_of(&err);
    }
    if (raft->json) {
        (void)json_array_append_new(results,
                                    json_pack("{s:s, s:I, s:I}", "address", member->address,
                                              "checkpointIndex", (json_int_t)checkpoint.index,
                                              "checkpointBytes", (json_int_t)checkpoint.bytes));
    } else {
        printf("%s: checkpoint of entry %" PRIu64 ", %s\n", member->address, checkpoint.index,
               cli_size((int64_t)checkpoint.bytes, size));
    }
    return RAFT_OK;
}

static int run_snapshot(struct raft *raft)
{
    struct alx_quorum *quorum = query_quorum(raft);
    json_t *results = json_array();
    bool found = false, taken = false;
    int result = RAFT_OK;

    for (size_t i = 0; quorum != NULL && i < quorum->member_count; i++) {
        const struct alx_member *member = &quorum->members[i];

        if (raft->address == NULL || strcmp(raft->address, member->address) == 0) {
            int one = take_snapshot(raft, member, results);

            result = one != RAFT_OK ? one : result;
            taken |= one == RAFT_OK;
            found = true;
        }
    }
    if (quorum == NULL) {
        result = RAFT_NO_QUORUM;
    } else if (!found) {
        result = print_unknown(raft);
    } else if (raft->json) {
        cli_write_json(stdout, results);
        results = NULL;
    }
    if (taken && result != RAFT_OK) {
        result = RAFT_DEGRADED; /* some masters failed */
    }
    json_decref(results);
    alx_quorum_free(quorum);
    return result;
}

/* --- rescue --- */

/* Print the master's output as one JSON field. Add the last entry and term, which are used to
 * compare survivors. */
static void print_rescue_json(FILE *output, bool done)
{
    unsigned long long entry, term;
    char text[TEXT_BYTES];
    json_t *object;
    size_t bytes;

    rewind(output);
    bytes = fread(text, 1, sizeof(text) - 1, output);
    text[bytes] = '\0';
    text[bytes > 0 && text[bytes - 1] == '\n' ? bytes - 1 : bytes] = '\0';
    object = json_pack("{s:b, s:s}", "done", done, "message", text);
    if (sscanf(text, "The journal here ends with entry %llu of term %llu", &entry, &term) == 2) {
        (void)json_object_set_new(object, "entry", json_integer((json_int_t)entry));
        (void)json_object_set_new(object, "term", json_integer((json_int_t)term));
    }
    cli_write_json(stdout, object);
}

static int run_rescue(struct raft *raft)
{
    const char *arguments[] = {"--rescue", raft->force ? "--force" : NULL, NULL};
    FILE *output = raft->json ? tmpfile() : NULL;
    int result;

    if (raft->json && output == NULL) {
        return print_result(raft, CLI_FAILED, "cannot create a temporary file: %s",
                            strerror(errno));
    }
    result = cli_run_program(raft->cli, "alluxio-master", arguments, output);
    if (output != NULL) {
        print_rescue_json(output, result == 0);
        (void)fclose(output); /* read-only */
    }
    return result == 0 ? RAFT_OK : raft->force ? CLI_FAILED : RAFT_REFUSED;
}

/* --- Command table --- */

#define RAFT(min, max, run)                                                                        \
    .own = &(const struct raft_command)                                                            \
    {                                                                                              \
        min, max, run                                                                              \
    }

const struct cli_command cli_raft_commands[] = {
    {"info", "info",
     "Shows each master's role, log indexes, lag, checkpoint, round-trip time, clock skew and free "
     "disk space.",
     RAFT(0, 0, run_info)},
    {"transfer", "transfer <host:port>",
     "Transfers leadership to a master. If another has a higher priority, all priorities are reset "
     "to 1.",
     RAFT(1, 1, run_transfer)},
    {"stepdown", "stepdown",
     "Transfers leadership to the most up-to-date follower. If any priority is above 1, all are "
     "reset to 1.",
     RAFT(0, 0, run_stepdown)},
    {"pause", "pause <host:port> [--force]", "Stops a master from starting elections.",
     RAFT(1, 1, run_pause)},
    {"resume", "resume <host:port>", "Lets a paused master start elections again.",
     RAFT(1, 1, run_resume)},
    {"add", "add <host:port> [--force]",
     "Adds a formatted, running master and waits until it is a voter.", RAFT(1, 1, run_add)},
    {"promote", "promote <host:port>", "Waits until a new master has caught up and is a voter.",
     RAFT(1, 1, run_promote)},
    {"remove", "remove <host:port> [--force]", "Removes a master from the cluster.",
     RAFT(1, 1, run_remove)},
    {"set-priority", "set-priority <host:port> <n>",
     "Sets a master's election priority (default 1). The available master with the highest "
     "priority becomes the leader.",
     RAFT(2, 2, run_priority)},
    {"snapshot", "snapshot [<host:port>]", "Takes a checkpoint on one master, or on all.",
     RAFT(0, 1, run_snapshot)},
    {"rescue", "rescue [--force]",
     "Turns a stopped master into a single-master cluster after the majority is permanently lost. "
     "Without --force, only explains what would happen.",
     RAFT(0, 0, run_rescue)},
    {NULL, NULL, NULL, NULL},
};

/* Aliases: the Apache Ratis shell has command groups, and its predecessor had single-word
 * commands. */
static const struct {
    const char *group; /* NULL for a single-word command */
    const char *word, *name;
} aliases[] = {
    {NULL, "elect", "transfer"},
    {NULL, "setPriority", "set-priority"},
    {NULL, "quorumAdd", "add"},
    {NULL, "quorumRemove", "remove"},
    {"election", "transfer", "transfer"},
    {"election", "stepDown", "stepdown"},
    {"election", "pause", "pause"},
    {"election", "resume", "resume"},
    {"group", "info", "info"},
    {"group", "list", "info"},
    {"peer", "add", "add"},
    {"peer", "remove", "remove"},
    {"peer", "setPriority", "set-priority"},
    {"snapshot", "create", "snapshot"},
    {"local", "raftMetaConf", "rescue"},
};

/* Return the command, or NULL. *out_words is the number of words in its name. */
static const struct cli_command *find_command(int argc, char **argv, int *out_words)
{
    const char *name = argv[0];

    *out_words = 1;
    for (size_t i = 0; i < sizeof(aliases) / sizeof(aliases[0]); i++) {
        bool grouped = aliases[i].group != NULL;

        if (grouped ? argc > 1 && strcmp(argv[0], aliases[i].group) == 0 &&
                          strcmp(argv[1], aliases[i].word) == 0
                    : strcmp(argv[0], aliases[i].word) == 0) {
            name = aliases[i].name;
            *out_words = grouped ? 2 : 1;
        }
    }
    return cli_find(cli_find(&cli_alluxio, "raft"), name);
}

/* Convert a Ratis peer ID, which is host_port for Alluxio's masters, to host:port in place. */
static char *address_of_peer(char *id)
{
    char *port = strchr(id, ':') == NULL ? strrchr(id, '_') : NULL;

    if (port != NULL) {
        *port = ':';
    }
    return id;
}

/* Parse the arguments. On failure return false, with the error or "" in @wrong (TEXT_BYTES
 * long). */
static bool parse_arguments(struct raft *raft, const struct raft_command *command, int argc,
                            char **argv, char *wrong)
{
    static const struct option options[] = {{"force", no_argument, NULL, 'f'},
                                            {"address", required_argument, NULL, 'a'},
                                            {"addressPriority", required_argument, NULL, 'p'},
                                            /* Ignored: the configuration lists the masters. */
                                            {"peers", required_argument, NULL, 'i'},
                                            {"groupid", required_argument, NULL, 'i'},
                                            {"serverAddress", required_argument, NULL, 'i'},
                                            {"peerId", required_argument, NULL, 'n'},
                                            {"path", required_argument, NULL, 'i'},
                                            {NULL, 0, NULL, 0}};
    int option;

    wrong[0] = '\0';
    optind = opterr = 0;
    while ((option = getopt_long_only(argc, argv, "", options, NULL)) != -1) {
        if ((option == 'a' || option == 'p') && raft->address != NULL) {
            (void)snprintf(wrong, TEXT_BYTES, "Only one master can be given\n");
            return false;
        }
        switch (option) {
        case 'f':
            raft->force = true;
            break;
        case 'a':
            raft->address = optarg;
            break;
        case 'p': /* host:port|priority */
            raft->address = strtok(optarg, "|");
            raft->priority = strtok(NULL, "|");
            break;
        case 'n':
            if (command->arguments_max > 0 && raft->address == NULL) {
                raft->address = address_of_peer(optarg);
            }
            break;
        case 'i':
            break;
        default:
            (void)snprintf(wrong, TEXT_BYTES, "Failed to parse args for %s: %s: %s\n", argv[0],
                           optopt != 0 ? "Missing argument for option" : "Unrecognized option",
                           argv[optind - 1 > 0 ? optind - 1 : 1]);
            return false;
        }
    }
    if (raft->address == NULL && optind < argc) {
        raft->address = argv[optind++];
    }
    if (raft->priority == NULL && optind < argc) {
        raft->priority = argv[optind++];
    }
    if (optind < argc) {
        (void)snprintf(wrong, TEXT_BYTES, "Unexpected argument: %s\n", argv[optind]);
    }
    return optind == argc;
}

int cli_raft(struct cli *cli, int argc, char **argv)
{
    struct raft raft = {.cli = cli, .json = cli_json()};
    const struct cli_command *family = cli_find(&cli_alluxio, "raft"), *command;
    const struct raft_command *own;
    char wrong[TEXT_BYTES];
    struct alx_error err;
    int words;

    if (argc < 2 && raft.json) {
        return print_result(&raft, RAFT_USAGE, "a command is missing: see 'alluxio raft help'");
    }
    if (argc < 2) {
        cli_print_help(family, "alluxio raft");
        return RAFT_USAGE;
    }
    command = find_command(argc - 1, argv + 1, &words);
    if (command == NULL) {
        return print_result(&raft, RAFT_USAGE, "%s",
                            cli_unknown(family, "alluxio raft", argv[1], wrong));
    }
    for (int i = 2; i < argc; i++) {
        if (cli_is_help_word(argv[i])) {
            char path[CLI_NAME_BYTES];

            (void)snprintf(path, sizeof(path), "alluxio raft %s", command->name);
            cli_print_help(command, path);
            return RAFT_OK;
        }
    }
    own = command->own;
    if (!parse_arguments(&raft, own, argc - words, argv + words, wrong) ||
        (raft.address != NULL) + (raft.priority != NULL) < own->arguments_min ||
        (raft.address != NULL) + (raft.priority != NULL) > own->arguments_max) {
        return print_result(&raft, RAFT_USAGE, "%sUsage: alluxio raft %s", wrong, command->usage);
    }
    return cli_open_fs(cli, &err) != ALX_OK ? print_result(&raft, CLI_FAILED, "%s", err.message)
                                            : own->run(&raft);
}
