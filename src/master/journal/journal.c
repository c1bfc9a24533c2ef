/* The callers' side of the journal.
 *
 * journal_propose() puts a change into the inbox and wakes the journal's thread, which logs it,
 * applies it and runs done() (journal_apply.c). journal_change() also waits. A follower refuses at
 * once and names the leader. */
#include "master/journal/journal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/base/random.h"
#include "common/base/trace.h"
#include "master/journal/disk/journal_entry.h"
#include "master/journal/journal_internal.h"

/* Upper bound for 8 MiB of commands when unpacked: an empty repeated message takes 2 bytes packed
 * and 300 unpacked. Memory is allocated on demand. */
#define COMMAND_ARENA_BYTES ((size_t)2 << 30)

void journal_options_init(struct journal_options *options)
{
    *options = (struct journal_options){
        .checkpoint_entries = 2000000,
        .checkpoint_log_bytes = 32u << 20,
        .free_bytes_min = 64u << 20,
        .election_min_ms = 600,
        .election_max_ms = 1200,
        .served_ms = 30000,
    };
}

/* ---------------------------------------------------------------- opening and closing */

static bool init_loop(struct journal *journal)
{
    if (uv_loop_init(&journal->loop) != 0) {
        return false;
    }
    if (uv_async_init(&journal->loop, &journal->doorbell, journal_on_doorbell) != 0) {
        (void)uv_loop_close(&journal->loop);
        return false;
    }
    /* These only initialise the handles and cannot fail. */
    (void)uv_timer_init(&journal->loop, &journal->tick);
    (void)uv_check_init(&journal->loop, &journal->turn);
    return true;
}

static struct journal_metrics make_metrics(void)
{
    return (struct journal_metrics){
        .flush = metric_timer("Master.JournalFlushTimer", "Writes of the journal"),
        .flush_failures =
            metric_counter("Master.JournalFlushFailure", "Writes of the journal that failed"),
        .gain_primacy = metric_timer("Master.JournalGainPrimacyTimer",
                                     "Time from election until changes are accepted"),
        .gained_ms = metric_gauge("Master.LastGainPrimacyTime",
                                  "When this master last became the primary, ms since 1970"),
        .lost_ms = metric_gauge("Master.LastLosePrimacyTime",
                                "When this master last ceased to be the primary, ms since 1970"),
        .snapshot_generate =
            metric_timer("Master.EmbeddedJournalSnapshotGenerateTimer", "Checkpoints taken"),
        .snapshot_install = metric_timer("Master.EmbeddedJournalSnapshotInstallTimer",
                                         "Checkpoints fetched from the leader"),
        .snapshot_replay =
            metric_timer("Master.EmbeddedJournalSnapshotReplayTimer", "Checkpoints loaded"),
    };
}

static enum alx_code journal_new(const struct journal_options *options, struct namespace *ns,
                                 struct journal **out, struct alx_error *err)
{
    struct journal *journal = calloc(1, sizeof(*journal));

    if (journal == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the journal");
    }
    journal->options = *options;
    journal->metrics = make_metrics();
    journal->ns = ns;
    journal->lock_fd = journal->applied_fd = journal->child_fd = -1;
    list_init(&journal->inbox);
    list_init(&journal->queue);
    list_init(&journal->messages);
    list_init(&journal->held);
    journal_log_init(&journal->log, 1, 0);
    (void)pthread_mutex_init(&journal->mutex, NULL);
    (void)pthread_cond_init(&journal->changed, NULL);
    journal->phase = JOURNAL_LOADING;
    random_fill(&journal->next_batch, sizeof(journal->next_batch));
    journal->arena = arena_new(COMMAND_ARENA_BYTES);
    if (journal->arena == NULL) {
        *out = journal;
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the journal");
    }
    *out = journal;
    return ALX_OK;
}

static void journal_free(struct journal *journal)
{
    if (journal == NULL) {
        return;
    }
    arena_free(journal->arena);
    if (journal->applied_fd >= 0) {
        (void)close(journal->applied_fd);
    }
    if (journal->lock_fd >= 0) {
        (void)close(journal->lock_fd);
    }
    (void)pthread_cond_destroy(&journal->changed);
    (void)pthread_mutex_destroy(&journal->mutex);
    free(journal);
}

static enum alx_code open_folder(struct journal *journal, struct alx_error *err)
{
    enum alx_code code = journal_paths_of(journal->options.folder, &journal->paths, err);

    /* Read the identity first: an unformatted folder may not exist. */
    if (code == ALX_OK) {
        code = journal_read_identity(&journal->paths, &journal->identity, err);
    }
    if (code == ALX_OK) {
        code = journal_lock(&journal->paths, &journal->lock_fd, err);
    }
    if (code == ALX_OK) {
        journal_import_end(journal); /* a crash may have left a partial import */
        code = journal_open_applied(journal, err);
    }
    return code;
}

/* Set up journal->self. Copies the option strings, which the caller may free. */
static enum alx_code init_self(struct journal *journal, struct alx_error *err)
{
    struct journal_options *options = &journal->options;
    struct peer_identity *self = &journal->self;
    enum alx_code code = journal_members_of(options, &journal->configured, err);

    self->id = journal->identity.raft_id;
    memcpy(self->cluster_id, journal->identity.cluster_id, sizeof(self->cluster_id));
    memcpy(self->replaces, journal->identity.replaces, sizeof(self->replaces));
    (void)snprintf(self->address, sizeof(self->address), "%s", options->address);
    (void)snprintf(self->client_address, sizeof(self->client_address), "%s",
                   options->client_address == NULL ? "" : options->client_address);
    options->folder = journal->paths.folder;
    options->address = self->address;
    options->client_address = self->client_address;
    options->members = NULL;
    return code;
}

static enum alx_code open_peers(struct journal *journal, struct alx_error *err)
{
    struct peers_options options = {
        .conf = journal->options.conf,
        .port = (uint16_t)strtoul(strrchr(journal->self.address, ':') + 1, NULL, 10),
        .checkpoints = journal->paths.checkpoints,
        .deliver = journal_on_message,
        .context = journal,
    };

    return journal->configured.count == 1 ? ALX_OK : peers_open(&options, &journal->peers, err);
}

static enum alx_code start_thread(struct journal *journal, struct alx_error *err)
{
    enum alx_code code;

    if (!init_loop(journal)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no event loop for the journal");
    }
    journal->doorbell.data = journal->tick.data = journal->turn.data = journal;
    (void)uv_timer_start(&journal->tick, journal_on_tick, TICK_MS, TICK_MS);
    (void)uv_check_start(&journal->turn, journal_on_turn);
    code = open_peers(journal, err); /* peers need the doorbell */
    if (code == ALX_OK && pthread_create(&journal->thread, NULL, journal_run, journal) != 0) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no thread for the journal");
    }
    if (code == ALX_OK) {
        return ALX_OK;
    }
    pthread_mutex_lock(&journal->mutex);
    journal->closing = true; /* no more messages */
    pthread_mutex_unlock(&journal->mutex);
    peers_close(journal->peers);
    journal_drop_messages(journal);
    uv_close((uv_handle_t *)&journal->doorbell, NULL);
    uv_close((uv_handle_t *)&journal->tick, NULL);
    uv_close((uv_handle_t *)&journal->turn, NULL);
    (void)uv_run(&journal->loop, UV_RUN_DEFAULT);
    (void)uv_loop_close(&journal->loop);
    return code;
}

enum alx_code journal_open(const struct journal_options *options, struct namespace *ns,
                           struct journal **out, struct alx_error *err)
{
    struct journal *journal = NULL;
    enum alx_code code = journal_new(options, ns, &journal, err);

    if (code == ALX_OK) {
        code = open_folder(journal, err);
    }
    if (code == ALX_OK) {
        code = init_self(journal, err);
    }
    if (code == ALX_OK) {
        code = start_thread(journal, err);
    }
    if (code != ALX_OK) {
        journal_free(journal);
        return code;
    }
    *out = journal;
    return ALX_OK;
}

void journal_close(struct journal *journal)
{
    int left;

    if (journal == NULL) {
        return;
    }
    pthread_mutex_lock(&journal->mutex);
    journal->closing = true;
    atomic_store(&journal->give_up, true);
    pthread_cond_broadcast(&journal->changed);
    pthread_mutex_unlock(&journal->mutex);
    (void)uv_async_send(&journal->doorbell);
    (void)pthread_join(journal->thread, NULL);
    peers_close(journal->peers);
    left = uv_loop_close(&journal->loop);
    ALX_ASSERT(left == 0);
    journal_set_phase(journal, JOURNAL_CLOSED, NULL);
    journal_free(journal);
}

/* ---------------------------------------------------------------- phase */

void journal_set_phase(struct journal *journal, enum journal_phase phase,
                       const struct alx_error *error)
{
    static const char *const names[] = {"LOADING", "FOLLOWER", "LEADER",
                                        "FAILED",  "FOREIGN",  "CLOSED"};
    enum journal_phase before;

    pthread_mutex_lock(&journal->mutex);
    before = (enum journal_phase)atomic_load(&journal->phase);
    /* FOREIGN is final. */
    ALX_ASSERT(before != JOURNAL_FOREIGN || phase == JOURNAL_FOREIGN || phase == JOURNAL_CLOSED);
    if (error != NULL) {
        journal->error = *error;
    }
    atomic_store(&journal->phase, (int)phase);
    pthread_cond_broadcast(&journal->changed);
    pthread_mutex_unlock(&journal->mutex);
    if (before != phase) {
        if (before == JOURNAL_LEADER || phase == JOURNAL_LEADER) {
            metric_set(phase == JOURNAL_LEADER ? journal->metrics.gained_ms
                                               : journal->metrics.lost_ms,
                       clock_wall_ms(clock_real()));
        }
        LOG_INFO("event=journal_phase from=%s to=%s", names[before], names[phase]);
        if (journal->options.phase_changed != NULL) {
            journal->options.phase_changed(journal->options.context, phase);
        }
    }
}

enum journal_phase journal_phase(const struct journal *journal)
{
    return (enum journal_phase)atomic_load_explicit(&journal->phase, memory_order_relaxed);
}

uint32_t journal_election_ms(const struct journal *journal)
{
    return journal->options.election_max_ms;
}

void journal_pause_elections(struct journal *journal, bool paused)
{
    atomic_store(&journal->elections_paused, paused);
    LOG_INFO("event=elections_%s", paused ? "paused" : "resumed");
}

uint64_t journal_lead_term(const struct journal *journal)
{
    uint64_t lease_ms = atomic_load_explicit(&journal->lease_ms, memory_order_acquire);

    if (lease_ms != UINT64_MAX && (lease_ms == 0 || journal_now_ms() >= lease_ms)) {
        return 0;
    }
    return atomic_load_explicit(&journal->lead_term, memory_order_relaxed);
}

static double load_progress(struct journal *journal, enum journal_phase phase)
{
    uint64_t all_bytes = atomic_load(&journal->load_all_bytes);
    uint64_t all = atomic_load(&journal->replay_all);
    double loaded = 0;
    double replayed = 0;

    if (phase != JOURNAL_LOADING) {
        return 1;
    }
    if (all_bytes > 0) {
        loaded = (double)atomic_load(&journal->load_done_bytes) / (double)all_bytes;
    }
    if (all > 0) {
        loaded = 1;
        replayed = (double)atomic_load(&journal->replay_done) / (double)all;
    }
    return 0.7 * loaded + 0.3 * replayed;
}

static uint64_t max_index(uint64_t index, uint64_t other)
{
    return index > other ? index : other;
}

void journal_status(struct journal *journal, struct journal_status *out)
{
    pthread_mutex_lock(&journal->mutex);
    *out = journal->status;
    out->phase = journal_phase(journal);
    out->error = journal->error;
    out->applied_index = atomic_load(&journal->applied_index);
    /* These two may be stale. An applied entry is also committed and in the log. */
    out->committed_index = max_index(out->committed_index, out->applied_index);
    out->last_index = max_index(out->last_index, out->committed_index);
    out->changes = atomic_load(&journal->changes);
    out->entries = atomic_load(&journal->entries);
    out->waiting = atomic_load(&journal->waiting);
    out->free_bytes = atomic_load(&journal->free_bytes);
    out->free_percent = atomic_load(&journal->free_percent);
    out->disk_full = atomic_load(&journal->disk_full);
    out->raft_id = journal->identity.raft_id;
    memcpy(out->address, journal->self.address, sizeof(out->address));
    memcpy(out->cluster_id, journal->identity.cluster_id, sizeof(out->cluster_id));
    out->progress = load_progress(journal, out->phase);
    out->elections_paused = atomic_load(&journal->elections_paused);
    pthread_mutex_unlock(&journal->mutex);
}

/* ---------------------------------------------------------------- changes */

bool journal_has_space(const struct journal *journal)
{
    return !atomic_load_explicit(&journal->disk_full, memory_order_relaxed) &&
           namespace_admit(journal->ns, NULL) == ALX_OK;
}

/* Return the code for a full disk: UNAVAILABLE if another master may be about to take over. */
static enum alx_code disk_full_code(const struct journal *journal)
{
    return journal->peers == NULL || atomic_load(&journal->must_stay) ? ALX_RESOURCE_EXHAUSTED
                                                                      : ALX_UNAVAILABLE;
}

static enum alx_code refuse_full(struct journal *journal, struct alx_error *err)
{
    return alx_fail_posix(err, disk_full_code(journal), ENOSPC,
                          "the disk of the master's journal (%s) is full: free some space",
                          journal->paths.folder);
}

static enum alx_code refuse_phase(struct journal *journal, enum journal_phase phase,
                                  struct alx_error *err)
{
    enum alx_code code;

    switch (phase) {
    case JOURNAL_LOADING:
        return alx_fail(err, ALX_UNAVAILABLE, "the master is loading its journal (%.0f %% done)",
                        100 * load_progress(journal, phase));
    case JOURNAL_FAILED:
        if (journal->peers == NULL && atomic_load(&journal->disk_full)) {
            return refuse_full(journal, err);
        }
        pthread_mutex_lock(&journal->mutex);
        /* Another master may lead soon. */
        code = alx_fail_posix(err,
                              journal->error.posix == ENOSPC && journal->peers == NULL
                                  ? ALX_RESOURCE_EXHAUSTED
                                  : ALX_UNAVAILABLE,
                              journal->error.posix, "the master cannot write its journal: %.400s",
                              journal->error.message);
        pthread_mutex_unlock(&journal->mutex);
        return code;
    case JOURNAL_FOREIGN:
        pthread_mutex_lock(&journal->mutex);
        code = alx_fail(err, ALX_UNAVAILABLE, "%s", journal->error.message);
        pthread_mutex_unlock(&journal->mutex);
        return code;
    case JOURNAL_FOLLOWER:
        pthread_mutex_lock(&journal->mutex);
        code = alx_fail(err, ALX_UNAVAILABLE, "this master is not the leader; %s%s",
                        journal->status.leader_client_address[0] == '\0' ? "none is elected"
                                                                         : "that is ",
                        journal->status.leader_client_address);
        pthread_mutex_unlock(&journal->mutex);
        return code;
    case JOURNAL_LEADER:
    case JOURNAL_CLOSED:
    default:
        return alx_fail(err, ALX_UNAVAILABLE, "the master is stopping");
    }
}

enum alx_code journal_admit(struct journal *journal, struct alx_error *err)
{
    struct alx_error cause;

    if (atomic_load_explicit(&journal->disk_full, memory_order_relaxed)) {
        return refuse_full(journal, err);
    }
    return namespace_admit(journal->ns, &cause) == ALX_OK
               ? ALX_OK
               : alx_fail_posix(err, disk_full_code(journal), cause.posix, "%s", cause.message);
}

Alluxd__Journal__Command journal_command(const struct clock *clock,
                                         Alluxd__Journal__Command__ChangeCase change)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;

    command.has_wall_ms = 1;
    command.wall_ms = clock_wall_ms(clock);
    command.change_case = change;
    return command;
}

enum alx_code journal_propose(struct journal *journal, struct proposal *proposal,
                              struct alx_error *err)
{
    enum journal_phase phase = journal_phase(journal);
    bool wake;
    bool full;

    if (phase != JOURNAL_LEADER) {
        return refuse_phase(journal, phase, err);
    }
    if (proposal->command_bytes == 0 || proposal->command_bytes > JOURNAL_COMMAND_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a change of %zu bytes; at most %u fit in the journal",
                        proposal->command_bytes, JOURNAL_COMMAND_BYTES_MAX);
    }
    if (atomic_load_explicit(&journal->disk_full, memory_order_relaxed)) {
        return refuse_full(journal, err);
    }
    /* A full namespace must still accept changes that shrink it. */
    if (journal_command_grows(proposal->command, proposal->command_bytes) &&
        journal_admit(journal, err) != ALX_OK) {
        return err->code;
    }
    alx_error_clear(&proposal->error);
    pthread_mutex_lock(&journal->mutex);
    full = atomic_load_explicit(&journal->waiting, memory_order_relaxed) >= PROPOSALS_WAITING_MAX;
    if (full || journal->closing) {
        pthread_mutex_unlock(&journal->mutex);
        return alx_fail(err, ALX_UNAVAILABLE, "%s",
                        full ? "too many changes are waiting for the journal: try again"
                             : "the master is stopping");
    }
    wake = list_empty(&journal->inbox);
    atomic_fetch_add(&journal->waiting, 1);
    list_push_back(&journal->inbox, &proposal->link);
    if (wake) {
        /* Under the lock: once it is released, closing may free the doorbell. */
        (void)uv_async_send(&journal->doorbell);
    }
    pthread_mutex_unlock(&journal->mutex);
    return ALX_OK;
}

enum alx_code journal_propose_command(struct journal *journal, struct proposal *proposal,
                                      const Alluxd__Journal__Command *command, struct arena *arena,
                                      struct alx_error *err)
{
    size_t bytes = alluxd__journal__command__get_packed_size(command);
    uint8_t *packed = arena_alloc(arena, bytes);

    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a change of %zu bytes", bytes);
    }
    proposal->command = packed;
    proposal->command_bytes = alluxd__journal__command__pack(command, packed);
    return journal_propose(journal, proposal, err);
}

struct waiter {
    struct proposal proposal;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool done;
};

static void waiter_done(struct proposal *proposal)
{
    struct waiter *waiter = container_of(proposal, struct waiter, proposal);

    pthread_mutex_lock(&waiter->mutex);
    waiter->done = true;
    pthread_cond_signal(&waiter->changed);
    pthread_mutex_unlock(&waiter->mutex);
}

enum alx_code journal_change(struct journal *journal, const Alluxd__Journal__Command *command,
                             struct namespace_result *out, struct alx_error *err)
{
    struct waiter waiter = {.proposal.done = waiter_done,
                            .mutex = PTHREAD_MUTEX_INITIALIZER,
                            .changed = PTHREAD_COND_INITIALIZER};
    size_t bytes = alluxd__journal__command__get_packed_size(command);
    uint8_t *packed = malloc(bytes == 0 ? 1 : bytes);
    enum alx_code code;

    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a change of %zu bytes", bytes);
    }
    waiter.proposal.command = packed;
    waiter.proposal.command_bytes = alluxd__journal__command__pack(command, packed);
    code = journal_propose(journal, &waiter.proposal, err);
    if (code == ALX_OK) {
        uint64_t began_ns = clock_mono_ns(clock_real());

        pthread_mutex_lock(&waiter.mutex);
        while (!waiter.done) {
            pthread_cond_wait(&waiter.changed, &waiter.mutex);
        }
        pthread_mutex_unlock(&waiter.mutex);
        trace_waited(TRACE_JOURNAL, clock_mono_ns(clock_real()) - began_ns);
        code = waiter.proposal.error.code;
        if (code != ALX_OK && err != NULL) {
            *err = waiter.proposal.error;
        }
        if (code == ALX_OK && out != NULL) {
            *out = waiter.proposal.result;
        }
    }
    free(packed);
    return code;
}

/* ---------------------------------------------------------------- waiting */

enum alx_code journal_wait_ready(struct journal *journal, uint64_t timeout_ms,
                                 struct alx_error *err)
{
    uint64_t deadline_ns = cond_deadline_ns(timeout_ms);
    enum journal_phase phase;
    enum alx_code code = ALX_OK;

    pthread_mutex_lock(&journal->mutex);
    while ((phase = journal_phase(journal)) == JOURNAL_LOADING &&
           cond_wait_until(&journal->changed, &journal->mutex, deadline_ns)) {
    }
    if (phase == JOURNAL_LOADING) {
        code = alx_fail(err, ALX_DEADLINE_EXCEEDED,
                        "the journal is still loading after %" PRIu64 " ms", timeout_ms);
    } else if (phase == JOURNAL_FAILED) {
        code = journal->error.code;
        if (err != NULL) {
            *err = journal->error;
        }
    } else if (phase == JOURNAL_CLOSED) {
        code = alx_fail(err, ALX_UNAVAILABLE, "the journal is closed");
    }
    pthread_mutex_unlock(&journal->mutex);
    return code;
}

void journal_end_checkpoint(struct journal *journal, const struct alx_error *error)
{
    pthread_mutex_lock(&journal->mutex);
    journal->checkpoints_ended++;
    journal->checkpoint_busy = false;
    journal->checkpoint_error = *error;
    journal->status.checkpoint_index = journal->checkpoint.applied_index;
    journal->status.checkpoint_bytes = journal->checkpoint.bytes;
    pthread_cond_broadcast(&journal->changed);
    pthread_mutex_unlock(&journal->mutex);
}

void journal_end_exports(struct journal *journal)
{
    pthread_mutex_lock(&journal->mutex);
    atomic_store(&journal->leaving, true);
    pthread_cond_broadcast(&journal->changed);
    pthread_mutex_unlock(&journal->mutex);
    namespace_thaw(journal->ns);
}

enum alx_code journal_checkpoint(struct journal *journal, uint64_t *out_index,
                                 struct alx_error *err)
{
    enum journal_phase phase = journal_phase(journal);
    enum alx_code code;
    uint64_t ended;

    if (phase != JOURNAL_LEADER && phase != JOURNAL_FOLLOWER) {
        return refuse_phase(journal, phase, err);
    }
    pthread_mutex_lock(&journal->mutex);
    /* A running checkpoint began before this call, so wait for the next one. */
    ended = journal->checkpoints_ended + (journal->checkpoint_busy ? 1 : 0);
    journal->checkpoint_wanted = true;
    if (!journal->closing) {
        (void)uv_async_send(&journal->doorbell);
    }
    while (journal->checkpoints_ended <= ended && !journal->closing &&
           !atomic_load(&journal->leaving)) {
        pthread_cond_wait(&journal->changed, &journal->mutex);
    }
    code = journal->checkpoint_error.code;
    if (journal->checkpoints_ended <= ended) {
        code = alx_fail(err, ALX_UNAVAILABLE, "the master is stopping");
    } else if (code != ALX_OK && err != NULL) {
        *err = journal->checkpoint_error;
    } else if (code == ALX_OK && out_index != NULL) {
        *out_index = journal->status.checkpoint_index;
    }
    pthread_mutex_unlock(&journal->mutex);
    return code;
}
