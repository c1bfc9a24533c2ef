/* Connects the journal's thread to the log on disk (log_db.h). One write runs at a time, usually
 * on libuv's pool. It carries the unwritten entries, and with them a pending truncation or
 * manifest. A vote is written at once, since the quorum must not act before it is durable. After
 * any failure, the journal closes the log and loads it again. */
#include <inttypes.h>

#include "common/base/assert.h"
#include "master/journal/journal_internal.h"

#define INLINE_BYTES_MAX 1024u

/* ---------------------------------------------------------------- writing */

static void end_manifest(struct journal *journal, const struct alx_error *error)
{
    journal_manifest_fn done = journal->store.manifest_done;

    journal->store.manifest_done = NULL;
    done(journal, error);
}

/* May run on libuv's pool. The entries stay valid: unwritten ones are not trimmed, and nothing is
 * truncated during a write. */
static void run_write(uv_work_t *work)
{
    struct store *store = container_of(work, struct store, work);

    alx_error_clear(&store->error);
    store->error.code = log_db_write(store->db, &store->write, &store->error);
}

static void on_written(uv_work_t *work, int status)
{
    struct journal *journal = container_of(work, struct journal, store.work);
    struct store *store = &journal->store;
    uint64_t now_ns = journal_now_ns();

    (void)status; /* never cancelled */
    store->writing = false;
    if (store->error.code == ALX_OK) {
        journal->log_sequence = log_db_sequence(store->db);
        metric_record_ns(journal->metrics.flush, now_ns - store->began_ns);
    } else {
        metric_add(journal->metrics.flush_failures, 1);
        journal_fail(journal, &store->error);
    }
    if (store->write.manifest != NULL) {
        end_manifest(journal, &store->error);
    }
    if (journal_is_usable(journal)) {
        quorum_stored(&journal->quorum, store->written_index, now_ns / 1000000);
        journal_follow_quorum(journal);
        journal_send_held_replies(journal);
        journal_store_pump(journal);
    }
}

void journal_store_finish(struct journal *journal)
{
    if (journal->store.written_inline) {
        journal->store.written_inline = false;
        on_written(&journal->store.work, 0);
    }
}

/* Return true if the journal's thread would only wait for this write: it has no other masters to
 * answer and no earlier entry to apply. Writing by itself then saves two thread wakeups, a fifth
 * of the latency of a change. */
static bool writes_inline(const struct journal *journal, size_t bytes)
{
    const struct log_write *write = &journal->store.write;

    return journal->peers == NULL && write->manifest == NULL && bytes <= INLINE_BYTES_MAX &&
           atomic_load(&journal->applied_index) + 1 == write->first_index;
}

void journal_store_pump(struct journal *journal)
{
    struct store *store = &journal->store;
    struct log_write *write = &store->write;
    const struct log_entry *entry;
    size_t bytes = 0;
    int error;

    if (store->writing || !journal_is_usable(journal)) {
        return;
    }
    *write = (struct log_write){.first_index = store->written_index + 1, .entries = store->entries};
    if (store->manifest_done != NULL) {
        write->manifest = &store->manifest;
        write->replaces_log = store->replaces_log;
    }
    while (!write->replaces_log && write->count < WRITE_ENTRIES_MAX &&
           (entry = journal_log_at(&journal->log, store->written_index + 1)) != NULL &&
           (write->count == 0 || bytes + entry->bytes <= WRITE_BYTES_MAX)) {
        store->entries[write->count++] = *entry;
        store->written_index++;
        bytes += entry->bytes;
    }
    if (write->count == 0 && write->manifest == NULL) {
        return;
    }
    store->writing = true;
    store->began_ns = journal_now_ns();
    if (writes_inline(journal, bytes)) {
        run_write(&store->work);
        store->written_inline = true; /* the caller may be applying an entry, so finish later */
        (void)uv_async_send(&journal->doorbell);
    } else {
        error = uv_queue_work(&journal->loop, &store->work, run_write, on_written);
        ALX_ASSERT(error == 0); /* it fails only without a callback */
    }
}

void journal_store_manifest(struct journal *journal, const struct manifest *manifest,
                            bool replaces_log, journal_manifest_fn done)
{
    struct store *store = &journal->store;

    ALX_ASSERT(store->manifest_done == NULL);
    store->manifest = *manifest;
    store->replaces_log = replaces_log;
    store->manifest_done = done;
    journal_store_pump(journal);
}

bool journal_store_truncate(struct journal *journal, uint64_t index)
{
    struct store *store = &journal->store;

    ALX_ASSERT(index > atomic_load(&journal->applied_index));
    if (!store->writing && index <= store->written_index) {
        store->written_index = index - 1; /* the next write replaces the rest */
    }
    return !store->writing;
}

bool journal_store_vote(struct journal *journal, uint64_t term, uint64_t voted_for)
{
    struct alx_error error;

    ALX_ASSERT(term >= journal->quorum.term);
    if (!journal_is_usable(journal)) {
        return false;
    }
    if (log_db_vote(journal->store.db, term, voted_for, &error) != ALX_OK) {
        journal_fail(journal, &error);
        return false;
    }
    journal->log_sequence = log_db_sequence(journal->store.db);
    return true;
}

/* ---------------------------------------------------------------- opening and closing */

/* Fail if the log has lost its end, which looks like a torn write. */
static enum alx_code check_end(const struct journal *journal, const struct log_state *stored,
                               struct alx_error *err)
{
    bool alone = journal->peers == NULL;

    if (stored->sequence >= journal->log_sequence) {
        return ALX_OK;
    }
    return alx_fail(err, ALX_DATA_LOSS,
                    "the journal in %s ends with entry %" PRIu64
                    ", but later writes were acknowledged: a file is damaged or missing%s%s%s",
                    journal->paths.raft, stored->last_index,
                    alone ? " (to accept that loss, remove " : "",
                    alone ? journal->paths.applied : "", alone ? ")" : "");
}

/* Return the highest index known to be committed: the checkpoint's, or the last one applied. */
static uint64_t known_commit(const struct journal *journal)
{
    uint64_t commit = atomic_load(&journal->applied_index);
    uint64_t last = journal_log_last(&journal->log);

    commit = commit > journal->applied_written ? commit : journal->applied_written;
    commit = commit > 1 ? commit : 1; /* written by formatting */
    return commit < last ? commit : last;
}

/* Advance the members of @state through the loaded entries. */
static enum alx_code find_members(const struct journal *journal, struct quorum_state *state,
                                  struct alx_error *err)
{
    const struct journal_log *log = &journal->log;

    for (uint64_t index = log->first_index; index <= journal_log_last(log); index++) {
        const struct log_entry *entry = journal_log_at(log, index);

        if (entry->kind != LOG_MEMBERS || index <= state->settled_members_index) {
            continue;
        }
        if (quorum_members_unpack(entry->data, entry->bytes, &state->members, err) != ALX_OK) {
            return err->code;
        }
        state->members_index = index;
        if (index <= state->commit_index) {
            state->settled_members = state->members;
            state->settled_members_index = index;
        }
    }
    if (!journal->options.rescue) {
        return ALX_OK;
    }
    state->members = (struct quorum_members){0}; /* see journal_rescue() */
    return quorum_members_add(&state->members, journal->identity.raft_id, journal->self.address,
                              true, err);
}

enum alx_code journal_store_open(struct journal *journal, struct quorum_state *out,
                                 struct alx_error *err)
{
    struct log_state stored;
    enum alx_code code;

    ALX_ASSERT(journal->store.db == NULL);
    if (log_db_read(journal->paths.raft, &stored, &journal->log, err) != ALX_OK ||
        check_end(journal, &stored, err) != ALX_OK) {
        return err->code;
    }
    journal->store.written_index = stored.last_index;
    if (journal_restore(journal, &stored, err) != ALX_OK) {
        return err->code;
    }
    *out = (struct quorum_state){
        .term = stored.term,
        .voted_for = stored.voted_for,
        .commit_index = known_commit(journal),
        .joined = journal->identity.joined,
        .members = stored.newest.members,
        .members_index = stored.newest.members_index,
        .settled_members = stored.newest.members,
        .settled_members_index = stored.newest.members_index,
    };
    code = find_members(journal, out, err);
    if (out->members.count == 1 && out->members.all[0].id == journal->identity.raft_id) {
        out->commit_index = stored.last_index; /* a single master's whole log is committed */
        out->settled_members = out->members;
        out->settled_members_index = out->members_index;
    }
    return code == ALX_OK ? log_db_open(journal->paths.raft, &stored, &journal->store.db, err)
                          : code;
}

void journal_store_close(struct journal *journal)
{
    struct store *store = &journal->store;
    struct alx_error error;

    if (store->db == NULL || store->writing) {
        return;
    }
    if (store->manifest_done != NULL) {
        (void)alx_fail(&error, ALX_UNAVAILABLE, "the journal is closed");
        end_manifest(journal, &error);
    }
    if (!journal->checkpoint_running) { /* its last step trims the log */
        log_db_close(store->db);
        store->db = NULL;
        journal_closed(journal);
    }
}
