/* The journal's thread: a libuv loop that runs the quorum and the log.
 *
 *   LOADING --loaded--> LEADER <-> FOLLOWER --disk error--> FAILED
 *   FAILED  --reopen and replay, every second unless damaged--> LEADER, FOLLOWER
 *   any     --> FOREIGN, permanently
 *
 * Every event (timer, write completion, message) ends with journal_follow_quorum(). It applies
 * committed entries, and publishes the new phase before any reply goes to another master. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define HEARTBEATS_PER_ELECTION 6u
/* standbys learn of commits, such as an updateConf, from heartbeats */
#define HEARTBEAT_MS_MAX 250u

/* Includes time spent suspended, so that a lease expires while the machine sleeps. */
uint64_t journal_now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

uint64_t journal_now_ms(void)
{
    return journal_now_ns() / 1000000;
}

/* ---------------------------------------------------------------- status */

static void mark_commit(struct commit_marks *marks, uint64_t commit_index)
{
    uint64_t now_ms = journal_now_ms();

    if (now_ms - marks->last_ms >= COMMIT_MARK_MS) {
        memmove(marks->indexes, marks->indexes + 1, (COMMIT_MARKS - 1) * sizeof(marks->indexes[0]));
        marks->indexes[COMMIT_MARKS - 1] = commit_index;
        marks->last_ms = now_ms;
    }
}

static void publish_members(struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;
    uint64_t last = journal_log_last(&journal->log);
    size_t count = quorum->members.count;

    count = count < JOURNAL_MEMBERS_MAX ? count : JOURNAL_MEMBERS_MAX;
    for (size_t i = 0; i < count; i++) {
        const struct quorum_member *member = &quorum->members.all[i];
        const struct quorum_peer *peer = &quorum->peers[i];
        struct journal_member *out = &journal->members[i];
        bool self = member->id == quorum->options.self_id;
        uint64_t match = self ? quorum->stored_index : peer->match_index;

        *out = (struct journal_member){
            .raft_id = member->id,
            .voter = member->voter,
            .leader = member->id == quorum->leader_id,
            .self = self,
            .reachable = quorum_reaches(quorum, peer) || member->id == quorum->leader_id,
            .match_index = match,
            .lag = match != 0 && match < last ? last - match : 0,
            .late =
                quorum->role == QUORUM_LEADER && match != 0 && match < journal->marks.indexes[0],
            .wants_checkpoint = quorum->role == QUORUM_LEADER && peer->wants_checkpoint,
            .no_room = quorum->role == QUORUM_LEADER && peer->no_room,
        };
        (void)snprintf(out->address, sizeof(out->address), "%s", member->address);
        (void)snprintf(out->client_address, sizeof(out->client_address), "%s",
                       self          ? journal->self.client_address
                       : out->leader ? journal->leader_client_address
                                     : journal_neighbour(journal, member->address)->client_address);
    }
    journal->member_count = count;
}

void journal_publish_status(struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;
    struct journal_status *status = &journal->status;
    bool open = journal_is_usable(journal);
    int leader = open ? quorum_members_find(&quorum->members, quorum->leader_id) : -1;
    const char *client_address = quorum->leader_id == journal->self.id
                                     ? journal->self.client_address
                                     : journal->leader_client_address;

    pthread_mutex_lock(&journal->mutex);
    if (open) {
        status->term = quorum->term;
        status->committed_index = quorum->commit_index;
        status->last_index = journal_log_last(&journal->log);
        mark_commit(&journal->marks, quorum->commit_index);
        publish_members(journal);
    }
    status->checkpoint_index = journal->checkpoint.applied_index;
    status->checkpoint_bytes = journal->checkpoint.bytes;
    status->checkpoint_wall_ms = journal->checkpoint_wall_ms;
    status->checkpoint_running = journal->checkpoint_running;
    status->checkpoint_due = journal_checkpoint_is_due(journal);
    status->fresh = open && !quorum->joined;
    status->waits_for[0] = '\0';
    if (status->fresh) {
        journal_explain_fresh(journal, status->waits_for);
    }
    (void)snprintf(status->leader_address, sizeof(status->leader_address), "%s",
                   leader < 0 ? "" : quorum->members.all[leader].address);
    (void)snprintf(status->leader_client_address, sizeof(status->leader_client_address), "%s",
                   leader < 0 ? "" : client_address);
    pthread_mutex_unlock(&journal->mutex);
}

/* On the leader, log once when a master stops responding and once when it resumes. A master not
 * heard from since the election gets the same timeout. */
static void log_contact_changes(struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;

    if (quorum->role != QUORUM_LEADER) {
        return;
    }
    journal->logged_leader_id = 0;
    for (size_t i = 0; i < quorum->members.count; i++) {
        const char *address = quorum->members.all[i].address;
        bool heard = quorum_reaches(quorum, &quorum->peers[i]);
        struct neighbour *neighbour = journal_neighbour(journal, address);

        if (heard && neighbour->silent) {
            neighbour->silent = false;
            LOG_INFO("event=master_reachable address=%s", log_text(address));
        } else if (!heard && !neighbour->silent &&
                   quorum->now_ms >= quorum->lead_ms + quorum->options.election_max_ms) {
            neighbour->silent = true;
            LOG_WARN("event=master_silent address=%s", log_text(address));
        }
    }
}

/* Return the free percentage as df(1) does, excluding the blocks reserved for root. */
static unsigned free_percent(const struct statvfs *disk)
{
    uint64_t all = disk->f_blocks - disk->f_bfree + disk->f_bavail;

    return all == 0 ? 0 : (unsigned)(disk->f_bavail * 100 / all);
}

static void check_free_space(struct journal *journal)
{
    struct statvfs disk;
    uint64_t free_bytes;
    bool full;

    if (statvfs(journal->paths.folder, &disk) != 0) {
        return; /* a write will report the error */
    }
    free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    full = free_bytes < journal->options.free_bytes_min;
    atomic_store(&journal->free_bytes, free_bytes);
    atomic_store(&journal->free_percent, free_percent(&disk));
    if (atomic_exchange(&journal->disk_full, full) != full) {
        if (full) {
            LOG_ERROR("event=journal_disk_full folder=%s free_bytes=%" PRIu64
                      " action=refuse_changes",
                      journal->paths.folder, free_bytes);
        } else {
            LOG_INFO("event=journal_disk_has_space folder=%s free_bytes=%" PRIu64,
                     journal->paths.folder, free_bytes);
        }
    }
}

/* ---------------------------------------------------------------- opening and closing */

bool journal_is_usable(const struct journal *journal)
{
    return journal->store.db != NULL && !journal->failing;
}

/* Return true if reopening cannot help. Corruption is permanent; a disk error may not be. */
static bool is_permanent(const struct alx_error *error)
{
    return error->code == ALX_DATA_LOSS || error->code == ALX_FAILED_PRECONDITION ||
           error->code == ALX_INVALID_ARGUMENT;
}

static void plan_reopening(struct journal *journal, const struct alx_error *error,
                           uint64_t delay_ms)
{
    journal->reopen_at_ms = is_permanent(error) && !journal_can_repair(journal)
                                ? UINT64_MAX
                                : uv_now(&journal->loop) + delay_ms;
}

static void fail_open(struct journal *journal, const struct alx_error *error)
{
    plan_reopening(journal, error, REOPEN_MS);
    if (error->code == ALX_CANCELLED) {
        return; /* closing: the doorbell was already signalled */
    }
    LOG_ERROR("event=journal_open_failed error=\"%s\" action=%s", log_text(error->message),
              journal->reopen_at_ms == UINT64_MAX ? "stop" : "retry");
    journal_set_phase(journal, JOURNAL_FAILED, error);
}

/* Return true for a single master. No other can replace it, so it serves reads despite disk
 * errors. */
static bool is_alone(const struct journal *journal)
{
    return journal->peers == NULL && journal->quorum.members.count == 1;
}

/* Return true if a single master serves reads on a full disk. Reopening is useless then. */
static bool is_waiting_for_space(const struct journal *journal)
{
    return atomic_load(&journal->disk_full) && is_alone(journal) &&
           journal_lead_term(journal) != 0 && journal_phase(journal) == JOURNAL_FAILED;
}

static void end_lease(struct journal *journal)
{
    if (!is_alone(journal)) {
        atomic_store(&journal->lease_ms, 0);
    }
}

void journal_fail(struct journal *journal, const struct alx_error *error)
{
    if (!journal_is_usable(journal)) {
        return;
    }
    /* Memory and disk may differ now. */
    journal->failing = true;
    end_lease(journal);
    plan_reopening(journal, error, error->posix == ENOSPC ? REOPEN_MS : 0);
    LOG_ERROR("event=journal_failed error=\"%s\" action=%s", log_text(error->message),
              journal->reopen_at_ms == UINT64_MAX ? "stop" : "reopen");
    journal_set_phase(journal, JOURNAL_FAILED, error);
    journal_checkpoint_lost(journal, error);
}

void journal_reopen(struct journal *journal)
{
    journal->failing = true;
    end_lease(journal);
    journal->reopen_at_ms = uv_now(&journal->loop);
    journal_set_phase(journal, JOURNAL_LOADING, NULL);
}

void journal_stand_aside(struct journal *journal)
{
    struct alx_error why;

    journal_explain_foreign(journal, &why);
    LOG_ERROR("event=journal_foreign reason=\"%s\" action=refuse_all_requests",
              log_text(why.message));
    journal->failing = true;
    journal->reopen_at_ms = UINT64_MAX;
    end_lease(journal);
    pthread_mutex_lock(&journal->mutex);
    journal->member_count = 0; /* do not redirect clients to them */
    pthread_mutex_unlock(&journal->mutex);
    journal_set_phase(journal, JOURNAL_FOREIGN, &why);
    journal_checkpoint_lost(journal, &why);
}

static void close_handles(struct journal *journal)
{
    uv_close((uv_handle_t *)&journal->doorbell, NULL);
    uv_close((uv_handle_t *)&journal->tick, NULL);
    uv_close((uv_handle_t *)&journal->turn, NULL);
}

void journal_closed(struct journal *journal)
{
    if (journal->stopping) {
        close_handles(journal);
    }
}

static void start_quorum(struct journal *journal, const struct quorum_state *state)
{
    const struct journal_options *from = &journal->options;
    const uint32_t heartbeat_ms = from->election_min_ms / HEARTBEATS_PER_ELECTION;
    struct quorum_options options = {
        .self_id = journal->identity.raft_id,
        .election_min_ms = from->election_min_ms,
        .election_max_ms = from->election_max_ms,
        .heartbeat_ms = heartbeat_ms < HEARTBEAT_MS_MAX ? heartbeat_ms : HEARTBEAT_MS_MAX,
        .seed = journal->next_batch, /* random */
        .ops = &journal_quorum_ops,
        .context = journal,
    };

    quorum_start(&journal->quorum, &options, &journal->log, state, journal_now_ms());
}

/* Count the log after the checkpoint towards the next checkpoint, even if already applied. */
static void count_log(struct journal *journal)
{
    uint64_t applied = atomic_load(&journal->applied_index);

    journal->changes_since = journal->bytes_since = 0;
    for (uint64_t i = journal->checkpoint.applied_index + 1; i <= applied; i++) {
        const struct log_entry *entry = journal_log_at(&journal->log, i);

        journal->bytes_since += entry == NULL ? 0 : entry->bytes;
    }
}

/* Clear an on-disk metastore that is ahead of the log, because the log lost its tail or was
 * restored from a copy. The log is authoritative. */
static enum alx_code check_metastore(struct journal *journal, struct alx_error *err)
{
    struct namespace_position position = namespace_position(journal->ns);
    uint64_t last = journal_log_last(&journal->log);

    if (position.index < last || (position.index == last && position.partial == 0)) {
        journal->applied_term = journal_log_term(&journal->log, position.index);
        return ALX_OK;
    }
    if (namespace_clear(journal->ns, (struct namespace_position){.index = last}, err) != ALX_OK) {
        return err->code;
    }
    /* the log need not reach the old position */
    journal_set_position(journal, namespace_position(journal->ns));
    journal->open_again = true;
    return alx_fail(err, ALX_UNAVAILABLE,
                    "the metastore is at entry %" PRIu64
                    ", and the journal ends with entry %" PRIu64,
                    position.index, last);
}

static enum alx_code open_now(struct journal *journal, struct alx_error *err)
{
    struct namespace_position position;
    struct quorum_state state;
    enum alx_code code;

    alx_error_clear(&journal->apply_error);
    journal->checkpoint_damaged = false;
    journal->open_again = false;
    code = namespace_resume(journal->ns, journal->identity.cluster_id, &position, err);
    if (journal_can_repair(journal)) {
        code = journal_repair(journal, code, err);
        position = namespace_position(journal->ns);
    }
    if (code != ALX_OK) {
        return code;
    }
    journal_set_position(journal, position);
    journal->starting = true;
    code = journal_store_open(journal, &state, err);
    if (code == ALX_DATA_LOSS && !journal->checkpoint_damaged) {
        (void)journal_fail_damaged(journal, err);
    }
    if (code == ALX_OK) {
        code = check_metastore(journal, err);
    }
    if (code == ALX_OK) {
        code = journal_check_members(journal, &state.members, err);
    }
    if (code == ALX_OK) {
        start_quorum(journal, &state);
        count_log(journal);
        atomic_store(&journal->replay_all, state.commit_index);
        if (!journal_apply(journal, 0)) {
            if (journal->apply_error.code == ALX_OK) {
                (void)alx_fail(&journal->apply_error, ALX_CANCELLED, "the master is stopping");
            }
            *err = journal->apply_error;
            code = err->code;
        }
    }
    journal->starting = false;
    if (code == ALX_OK) {
        code = journal_note_position(journal, err);
    }
    return code == ALX_OK ? journal_check_root(journal, err) : code;
}

static void tick_quorum(struct journal *journal)
{
    journal_probe_others(journal);
    if (journal_may_lead(journal)) {
        quorum_tick(&journal->quorum, journal_now_ms());
    }
}

static void start_now(struct journal *journal)
{
    struct alx_error error;

    if (journal_has_given_way(journal)) {
        journal_stand_aside(journal);
        return;
    }
    alx_error_clear(&error);
    journal->failing = false;
    if (open_now(journal, &error) == ALX_OK) {
        LOG_INFO("event=journal_loaded applied_index=%" PRIu64 " checkpoint_index=%" PRIu64
                 " changes=%" PRIu64,
                 atomic_load(&journal->applied_index), journal->checkpoint.applied_index,
                 atomic_load(&journal->changes));
        if (journal->opened_index == 0) {
            journal->opened_index = journal_log_last(&journal->log);
        }
        if (is_alone(journal) && atomic_load(&journal->lead_term) == 0) {
            /* A single master's state is authoritative, in any term and even if it cannot write. */
            atomic_store(&journal->lead_term, journal->quorum.term);
            atomic_store(&journal->lease_ms, UINT64_MAX);
        }
        tick_quorum(journal); /* a single master leads at once */
        journal_follow_quorum(journal);
        return;
    }
    journal->failing = true;
    journal_store_close(journal);
    if (journal_can_repair(journal)) {
        journal->reopen_at_ms = uv_now(&journal->loop);
        return;
    }
    if (journal->checkpoint_damaged) {
        (void)journal_fail_lost(journal, &error);
    }
    if (journal->open_again) {
        LOG_WARN("event=metastore_ahead error=\"%s\" action=rebuild", log_text(error.message));
        journal->reopen_at_ms = uv_now(&journal->loop);
        return;
    }
    fail_open(journal, &error);
}

/* ---------------------------------------------------------------- events */

/* Record the time to gain primacy once per term. A failed transfer also interrupts primacy. */
static void time_primacy(struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;

    if (journal->gained_term != quorum->term) {
        journal->gained_term = quorum->term;
        metric_record_ns(journal->metrics.gain_primacy,
                         (journal_now_ms() - quorum->lead_ms) * 1000000);
    }
}

static void update_phase(struct journal *journal)
{
    const struct quorum *quorum = &journal->quorum;
    bool leads =
        quorum_leads(quorum) &&
        atomic_load_explicit(&journal->applied_index, memory_order_relaxed) >= quorum->lead_index;
    enum journal_phase phase = leads ? JOURNAL_LEADER : JOURNAL_FOLLOWER;
    struct alx_error error;

    if (leads) {
        if (!is_alone(journal)) {
            atomic_store(&journal->lead_term, quorum->term);
            atomic_store(&journal->lease_ms, quorum_lease_ms(quorum));
        }
        time_primacy(journal);
    } else if (is_alone(journal)) {
        return; /* it leads once its first entry is on disk */
    } else {
        end_lease(journal);
    }
    if (journal_phase(journal) != phase) {
        journal_publish_status(journal);
        journal_set_phase(journal, phase, NULL);
    }
    if (quorum->role != QUORUM_LEADER && journal->in_flight != NULL) {
        (void)alx_fail(&error, ALX_UNAVAILABLE,
                       "this master is not the leader any more; the change may have been made");
        journal_refuse_in_flight(journal, &error);
    }
}

void journal_follow_quorum(struct journal *journal)
{
    if (!journal_is_usable(journal)) {
        return;
    }
    journal_store_pump(journal); /* overlap the write with applying */
    if (!journal_apply(journal, APPLY_TURN_MS) && journal_is_usable(journal)) {
        (void)uv_async_send(&journal->doorbell); /* continue after handling messages */
    }
    if (!journal_is_usable(journal)) {
        return;
    }
    update_phase(journal);
    journal_maybe_checkpoint(journal);
}

static void reap_done(struct proposal *proposal)
{
    struct journal *journal = container_of(proposal, struct journal, reap);

    journal->reap_running = false; /* if refused, the next tick proposes it again */
}

static void maybe_reap(struct journal *journal)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Reap reap = ALLUXD__JOURNAL__REAP__INIT;

    if (journal->reap_running || journal_phase(journal) != JOURNAL_LEADER ||
        !namespace_reap_wanted(journal->ns)) {
        return;
    }
    command.has_wall_ms = 1;
    command.wall_ms = clock_wall_ms(clock_real());
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_REAP;
    command.reap = &reap;
    reap.has_inodes_max = 1;
    reap.inodes_max = REAP_INODES;
    ALX_ASSERT(alluxd__journal__command__get_packed_size(&command) <=
               sizeof(journal->reap_command));
    journal->reap.command = journal->reap_command;
    journal->reap.command_bytes = alluxd__journal__command__pack(&command, journal->reap_command);
    journal->reap.done = reap_done;
    journal->reap_running = true;
    atomic_fetch_add(&journal->waiting, 1);
    list_push_back(&journal->queue, &journal->reap.link);
}

static void stop_loop(struct journal *journal)
{
    struct alx_error error;

    journal->stopping = true;
    journal_install_abandon(journal, true);
    journal_abandon_checkpoint(journal);
    (void)alx_fail(&error, ALX_UNAVAILABLE, "the master is stopping");
    journal_refuse_in_flight(journal, &error);
    journal->failing = true;
    if (journal->store.db != NULL) {
        journal_store_close(journal);
    } else {
        close_handles(journal);
    }
}

void journal_on_doorbell(uv_async_t *doorbell)
{
    struct journal *journal = doorbell->data;
    bool closing;

    pthread_mutex_lock(&journal->mutex);
    list_splice_back(&journal->queue, &journal->inbox);
    closing = journal->closing;
    journal->checkpoint_wanted_now |= journal->checkpoint_wanted;
    journal->checkpoint_wanted = false;
    pthread_mutex_unlock(&journal->mutex);
    journal_store_finish(journal);
    if (journal->stopping) {
        return;
    }
    if (closing) {
        stop_loop(journal);
        return;
    }
    journal_process_messages(journal);
    journal_step_member_request(journal);
    journal_install_step(journal);
    journal_pump(journal);
    journal_follow_quorum(journal);
}

static void refuse_waiting(struct journal *journal)
{
    struct alx_error error;

    pthread_mutex_lock(&journal->mutex);
    error = journal->error;
    pthread_mutex_unlock(&journal->mutex);
    if (journal_phase(journal) == JOURNAL_LOADING) {
        (void)alx_fail(&error, ALX_UNAVAILABLE, "the master is loading its journal");
    }
    /* With other masters, an entry that failed here may have been written elsewhere. */
    if (error.posix != ENOSPC || journal->quorum.members.count > 1) {
        error.code = ALX_UNAVAILABLE;
    }
    journal_refuse_in_flight(journal, &error);
    journal_refuse_all(journal, &error);
    journal_drop_held(journal);
}

/* Runs after each loop iteration, for work deferred from callbacks. */
void journal_on_turn(uv_check_t *check)
{
    struct journal *journal = check->data;

    if (journal->stopping) {
        journal_store_close(journal);
        return;
    }
    if (journal->failing) {
        journal_abandon_checkpoint(journal);
        journal_install_abandon(journal, false);
        journal_store_close(journal);
        refuse_waiting(journal);
        return;
    }
    maybe_reap(journal);
    journal_pump(journal);
}

/* Fail if the folder is gone. Writes would not notice: they go to the unlinked file. */
static void check_folder_exists(struct journal *journal)
{
    struct alx_error error;

    if (journal_is_usable(journal) && access(journal->paths.identity, F_OK) != 0 &&
        errno == ENOENT) {
        (void)alx_fail(&error, ALX_FAILED_PRECONDITION,
                       "the journal in %s was deleted, or its disk unmounted, while the master ran",
                       journal->paths.folder);
        journal_fail(journal, &error);
    }
}

void journal_on_tick(uv_timer_t *tick)
{
    struct journal *journal = tick->data;

    if (journal->stopping) {
        return;
    }
    check_free_space(journal);
    check_folder_exists(journal);
    journal_note_applied(journal);
    /* Opening would remove the files of an unfinished checkpoint. */
    if (journal->store.db == NULL && journal->install == NULL &&
        uv_now(&journal->loop) >= journal->reopen_at_ms && !is_waiting_for_space(journal)) {
        start_now(journal);
    }
    if (journal_is_usable(journal) && journal_can_repair(journal)) {
        journal_reopen(journal);
    }
    if (journal_is_usable(journal)) {
        quorum_pause(&journal->quorum, atomic_load(&journal->elections_paused));
        tick_quorum(journal);
        log_contact_changes(journal);
        journal_follow_configuration(journal);
        journal_leave_full_disk(journal);
        journal_step_member_request(journal);
        journal_follow_quorum(journal);
    }
    journal_install_step(journal);
    journal_publish_status(journal);
}

void *journal_run(void *context)
{
    struct journal *journal = context;
    struct alx_error error;

    (void)pthread_setname_np(pthread_self(), "journal");
    journal->warned_ms = journal_now_ms(); /* the others may start a moment later */
    check_free_space(journal);
    start_now(journal);
    journal_publish_status(journal);
    /* A close during loading has already signalled the doorbell. */
    (void)uv_run(&journal->loop, UV_RUN_DEFAULT);
    journal_note_applied(journal);
    (void)alx_fail(&error, ALX_UNAVAILABLE, "the master is stopping");
    journal_refuse_all(journal, &error);
    journal_drop_messages(journal);
    journal_log_deinit(&journal->log);
    return NULL;
}
