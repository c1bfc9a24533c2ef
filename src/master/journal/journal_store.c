/* Log storage. libraft's raft_io writes the segments, the term and vote, and the checkpoint
 * manifests. We do not use libraft's state machine, because version 0.15 (Debian's):
 * - commits entries of earlier terms by counting replicas, and counts entries that a follower has
 *   not compared (both lose acknowledged changes);
 * - applies a whole log at once while the others wait for a heartbeat;
 * - sends all that a follower lacks with each heartbeat.
 *
 * Rules for raft_io: keep one write in flight, so that only the last batch can be torn
 * (journal_segments.h). Never truncate during a write or while storing a manifest, and follow a
 * truncation with a write before anything else. After any failure, close and reload. */
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/disk_reserve.h"
#include "common/base/log.h"
#include "master/journal/disk/journal_files.h"
#include "master/journal/disk/journal_segments.h"
#include "master/journal/journal_internal.h"

#define CONTEXTS_KEPT_MAX 4u

/* ---------------------------------------------------------------- errors */

enum alx_code alx_from_raft(struct alx_error *err, int error, const char *detail, const char *what)
{
    const char *text = detail != NULL && detail[0] != '\0' ? detail : raft_strerror(error);

    /* Except when creating a segment, libraft reports ENOSPC only in the message. */
    if (error == RAFT_IOERR && strstr(text, "no space left on device") != NULL) {
        error = RAFT_NOSPACE;
    }
    /* libraft reports a truncated file as an I/O error. */
    if (error == RAFT_IOERR &&
        (strstr(text, "short read") != NULL || strstr(text, "file has only") != NULL)) {
        error = RAFT_CORRUPT;
    }
    switch (error) {
    case RAFT_NOSPACE:
        return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                              "%s: the journal's disk is full (%s): free some space", what, text);
    case RAFT_NOMEM:
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: out of memory", what);
    case RAFT_CORRUPT:
    case RAFT_MALFORMED:
        return alx_fail(err, ALX_DATA_LOSS, "%s: the journal is damaged (%s)", what, text);
    default:
        return alx_fail(err, ALX_UNAVAILABLE, "%s: %s", what, text);
    }
}

/* ---------------------------------------------------------------- null transport */

static int null_init(struct raft_uv_transport *transport, raft_id id, const char *address)
{
    (void)transport;
    (void)id;
    (void)address;
    return 0;
}

static void null_close(struct raft_uv_transport *transport, raft_uv_transport_close_cb done)
{
    done(transport);
}

/* raft_io_start() is never called, so nothing listens or connects. */
static void null_transport(struct raft_uv_transport *transport)
{
    *transport = (struct raft_uv_transport){.init = null_init, .close = null_close};
}

/* ---------------------------------------------------------------- writing */

static const unsigned short raft_types[] = {
    [LOG_COMMANDS] = RAFT_COMMAND, [LOG_NOTHING] = RAFT_BARRIER, [LOG_MEMBERS] = RAFT_CHANGE};

/* Collect as many unwritten entries as fit in one write. */
static unsigned gather_entries(const struct journal *journal, struct raft_entry *out, unsigned max)
{
    const struct log_entry *entry;
    size_t bytes = 0;
    unsigned count = 0;

    while (count < max &&
           (entry = journal_log_at(&journal->log, journal->store.written_index + 1 + count)) !=
               NULL &&
           (count == 0 || bytes + entry->bytes <= WRITE_BYTES_MAX)) {
        out[count++] = (struct raft_entry){
            .term = entry->term,
            .type = raft_types[entry->kind],
            .buf = {.base = entry->data, .len = entry->bytes},
        };
        bytes += entry->bytes;
    }
    return count;
}

static void fail_write(struct journal *journal, int status)
{
    struct alx_error error;

    metric_add(journal->metrics.flush_failures, 1);
    (void)alx_from_raft(&error, status, journal->store.io.errmsg, "writing the journal");
    journal_fail(journal, &error);
}

static void on_written(struct raft_io_append *append, int status)
{
    struct journal *journal = container_of(append, struct journal, store.append);
    struct store *store = &journal->store;
    uint64_t now_ns;

    free(store->entries);
    store->entries = NULL;
    store->writing = store->truncating = false;
    if (!journal_is_usable(journal)) {
        return;
    }
    if (status != 0) {
        fail_write(journal, status);
        return;
    }
    now_ns = journal_now_ns();
    metric_record_ns(journal->metrics.flush, now_ns - store->began_ns);
    quorum_stored(&journal->quorum, store->written_index, now_ns / 1000000);
    journal_follow_quorum(journal);
    journal_send_held_replies(journal);
    journal_store_pump(journal);
}

static void write_next(struct journal *journal)
{
    struct store *store = &journal->store;
    uint64_t last = journal_log_last(&journal->log);
    unsigned count;
    int rv;

    if (store->writing || last <= store->written_index) {
        return;
    }
    count = last - store->written_index > 4096 ? 4096 : (unsigned)(last - store->written_index);
    store->entries = calloc(count, sizeof(*store->entries));
    if (store->entries == NULL) {
        return; /* the next tick retries */
    }
    count = gather_entries(journal, store->entries, count);
    ALX_ASSERT(count > 0); /* the log is never trimmed before it is written */
    store->writing = true;
    store->written_index += count;
    store->began_ns = journal_now_ns();
    rv = store->io.append(&store->io, &store->append, store->entries, count, on_written);
    if (rv != 0) {
        store->truncating = false; /* no callback would clear it */
        fail_write(journal, rv);   /* the entries are freed on close */
    }
}

void journal_store_pump(struct journal *journal)
{
    if (journal_is_usable(journal)) {
        write_next(journal);
    }
}

bool journal_store_truncate(struct journal *journal, uint64_t index)
{
    struct store *store = &journal->store;
    int rv;

    ALX_ASSERT(index > atomic_load(&journal->applied_index));
    if (store->writing || store->truncating || journal->putting || journal->manifest_waits) {
        return false;
    }
    if (index > store->written_index) {
        return true;
    }
    /* libraft rewrites the remainder of a segment, and may need new segments meanwhile. If that
     * fails it reports no error, and new entries follow those that should be gone. */
    if (atomic_load(&journal->free_bytes) < 3 * SEGMENT_BYTES) {
        return false;
    }
    rv = store->io.truncate(&store->io, index);
    if (rv != 0) {
        struct alx_error error;

        (void)alx_from_raft(&error, rv, store->io.errmsg, "truncating the journal");
        journal_fail(journal, &error);
        return false;
    }
    store->truncating = true; /* until the next write completes */
    store->written_index = index - 1;
    return true;
}

bool journal_store_vote(struct journal *journal, uint64_t term, uint64_t voted_for)
{
    struct raft_io *io = &journal->store.io;
    struct alx_error error;
    int rv = 0;

    ALX_ASSERT(term >= journal->quorum.term);
    if (term != journal->quorum.term) {
        rv = io->set_term(io, term); /* clears the vote */
    }
    if (rv == 0 && voted_for != 0) {
        rv = io->set_vote(io, voted_for);
    }
    if (rv != 0) {
        (void)alx_from_raft(&error, rv, io->errmsg, "saving a vote");
        journal_fail(journal, &error);
    }
    return rv == 0;
}

/* ---------------------------------------------------------------- loading */

static enum alx_code members_of_manifest(const struct raft_configuration *from,
                                         struct quorum_members *out, struct alx_error *err)
{
    *out = (struct quorum_members){0};
    for (unsigned i = 0; i < from->n; i++) {
        const struct raft_server *server = &from->servers[i];

        if (quorum_members_add(out, server->id, server->address, server->role == RAFT_VOTER, err) !=
            ALX_OK) {
            return alx_wrap(err, "the masters in a checkpoint's manifest");
        }
    }
    return ALX_OK;
}

static enum log_kind kind_of(unsigned short type)
{
    return type == RAFT_COMMAND ? LOG_COMMANDS : type == RAFT_CHANGE ? LOG_MEMBERS : LOG_NOTHING;
}

/* Move the loaded entries and their memory into the log. */
static enum alx_code move_entries(struct journal *journal, struct raft_entry *entries, size_t count,
                                  struct quorum_state *state, struct alx_error *err)
{
    for (size_t i = 0; i < count; i++) {
        uint64_t index = journal_log_last(&journal->log) + 1;
        struct log_entry entry = {
            .term = entries[i].term,
            .kind = kind_of(entries[i].type),
            .bytes = (uint32_t)entries[i].buf.len,
            .data = entries[i].buf.base,
            .batch = entries[i].batch,
        };

        if (journal_log_append(&journal->log, &entry, err) != ALX_OK) {
            return err->code; /* leaks the rest, but we are out of memory anyway */
        }
        if (entry.kind != LOG_MEMBERS || index <= state->settled_members_index) {
            continue;
        }
        if (quorum_members_unpack(entry.data, entry.bytes, &state->members, err) != ALX_OK) {
            return err->code;
        }
        state->members_index = index;
        if (index <= state->commit_index) {
            state->settled_members = state->members;
            state->settled_members_index = index;
        }
    }
    return ALX_OK;
}

/* Free loaded entries. Adjacent ones share an allocation. */
static void free_entries(const struct raft_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || entries[i + 1].batch != entries[i].batch) {
            raft_free(entries[i].batch);
        }
    }
}

/* Return the highest index known to be committed: the checkpoint's, or the last one applied. */
static uint64_t known_commit(const struct journal *journal, uint64_t checkpoint_index,
                             uint64_t last)
{
    uint64_t commit = atomic_load(&journal->applied_index);

    commit = commit > journal->applied_written ? commit : journal->applied_written;
    commit = commit > checkpoint_index ? commit : checkpoint_index;
    commit = commit > 1 ? commit : 1; /* written by formatting */
    return commit < last ? commit : last;
}

/* Treat the whole log of a single master as committed. */
static void commit_alone(const struct journal *journal, struct quorum_state *state)
{
    if (state->members.count == 1 && state->members.all[0].id == journal->identity.raft_id) {
        state->commit_index = journal_log_last(&journal->log);
        state->settled_members = state->members;
        state->settled_members_index = state->members_index;
    }
}

/* See journal_rescue(). */
static enum alx_code forget_others(const struct journal *journal, struct quorum_state *state,
                                   struct alx_error *err)
{
    state->members = (struct quorum_members){0};
    return quorum_members_add(&state->members, journal->identity.raft_id, journal->self.address,
                              true, err);
}

/* Detect a lost term. A term is persisted before any of its entries. If it is lost, so is the vote,
 * and the master could vote twice. Only a single master may continue. */
static enum alx_code check_vote(const struct journal *journal, struct quorum_state *state,
                                struct alx_error *err)
{
    uint64_t term = journal_log_term(&journal->log, journal_log_last(&journal->log));

    if (state->term >= term) {
        return ALX_OK;
    }
    if (state->members.count > 1 && !journal->options.rescue) {
        return alx_fail(err, ALX_DATA_LOSS,
                        "%s/metadata1 and metadata2 are damaged: the votes of this master are lost",
                        journal->paths.raft);
    }
    state->term = term;
    state->voted_for = 0;
    return ALX_OK;
}

static enum alx_code load_log(struct journal *journal, struct quorum_state *state,
                              struct alx_error *err)
{
    struct raft_io *io = &journal->store.io;
    struct raft_snapshot *snapshot = NULL;
    struct raft_entry *entries = NULL;
    raft_index start = 1;
    raft_id voted_for = 0;
    raft_term term = 0;
    size_t count = 0;
    enum alx_code code = ALX_OK;
    int rv = io->load(io, &term, &voted_for, &snapshot, &start, &entries, &count);

    if (rv != 0) {
        return alx_from_raft(err, rv, io->errmsg, "loading the journal");
    }
    state->term = term;
    state->voted_for = voted_for;
    journal->checkpoint_members_index = 0;
    if (snapshot != NULL) {
        code = members_of_manifest(&snapshot->configuration, &state->members, err);
        state->members_index = snapshot->configuration_index;
        state->settled_members = state->members;
        state->settled_members_index = state->members_index;
        journal->checkpoint_members = state->members;
        journal->checkpoint_members_index = state->members_index;
        journal->checkpoint_term = snapshot->term;
        if (code == ALX_OK) {
            code = journal_restore(journal, &snapshot->bufs[0], err);
        }
    }
    if (code == ALX_OK) {
        state->commit_index =
            known_commit(journal, snapshot == NULL ? 0 : snapshot->index, start + count - 1);
        journal_log_deinit(&journal->log);
        /* Without segments the log starts right after the checkpoint, otherwise before it. */
        journal_log_init(&journal->log, start,
                         snapshot != NULL && snapshot->index + 1 == start ? snapshot->term : 0);
        code = move_entries(journal, entries, count, state, err);
        if (code == ALX_OK) {
            code = check_vote(journal, state, err);
        }
        if (code == ALX_OK && journal->options.rescue) {
            code = forget_others(journal, state, err);
        }
        commit_alone(journal, state);
    } else {
        free_entries(entries, count);
    }
    free(entries);
    if (snapshot != NULL) {
        raft_configuration_close(&snapshot->configuration);
        raft_free(snapshot->bufs[0].base);
        raft_free(snapshot->bufs);
        raft_free(snapshot);
    }
    return code;
}

/* ---------------------------------------------------------------- AIO context cache */

/* libraft creates an AIO context per segment and destroys it on the journal's thread. There
 * io_destroy(2) waits for an RCU grace period, which stalls changes for 30 to 45 ms per segment and
 * per checkpoint. These wrappers (linked with --wrap) reuse the contexts instead. A closed segment
 * has no write in flight. */
int __real_io_setup(unsigned events, aio_context_t *out);
int __wrap_io_setup(unsigned events, aio_context_t *out);
int __real_io_destroy(aio_context_t context);
int __wrap_io_destroy(aio_context_t context);

static struct {
    pthread_mutex_t lock; /* there may be several journals */
    pid_t owner;          /* a forked child does not inherit them */
    unsigned count;
    aio_context_t all[CONTEXTS_KEPT_MAX];
} context_cache = {.lock = PTHREAD_MUTEX_INITIALIZER};

int __wrap_io_setup(unsigned events, aio_context_t *out)
{
    bool reused;

    (void)pthread_mutex_lock(&context_cache.lock);
    /* each was set up for one event */
    reused = events == 1 && context_cache.owner == getpid() && context_cache.count > 0;
    if (reused) {
        *out = context_cache.all[--context_cache.count];
    }
    (void)pthread_mutex_unlock(&context_cache.lock);
    return reused ? 0 : __real_io_setup(events, out);
}

int __wrap_io_destroy(aio_context_t context)
{
    bool keep;

    (void)pthread_mutex_lock(&context_cache.lock);
    if (context_cache.owner != getpid()) {
        context_cache.owner = getpid();
        context_cache.count = 0;
    }
    keep = context_cache.count < CONTEXTS_KEPT_MAX;
    if (keep) {
        context_cache.all[context_cache.count++] = context;
    }
    (void)pthread_mutex_unlock(&context_cache.lock);
    return keep ? 0 : __real_io_destroy(context);
}

/* ---------------------------------------------------------------- open and close */

static enum alx_code open_io(struct store *store, uv_loop_t *loop, const char *folder,
                             const struct journal_identity *identity, struct alx_error *err)
{
    int rv;

    null_transport(&store->transport);
    rv = raft_uv_init(&store->io, loop, folder, &store->transport);
    if (rv != 0) {
        return alx_from_raft(err, rv, store->io.errmsg, "opening the journal");
    }
    raft_uv_set_segment_size(&store->io, SEGMENT_BYTES);
    /* Auto-recovery would move damaged segments aside and continue without them. */
    raft_uv_set_auto_recovery(&store->io, false);
    (void)raft_uv_set_snapshot_compression(&store->io, false); /* fails for true only */
    rv = store->io.init(&store->io, identity->raft_id, identity->address);
    if (rv != 0) {
        (void)alx_from_raft(err, rv, store->io.errmsg, "opening the journal");
        raft_uv_close(&store->io);
        return err->code;
    }
    store->open = true;
    return ALX_OK;
}

enum alx_code journal_store_open(struct journal *journal, struct quorum_state *out,
                                 struct alx_error *err)
{
    struct journal_files files;
    enum alx_code code;

    ALX_ASSERT(!journal->store.open); /* two would write the same segments */
    /* Check before libraft truncates what it considers torn. */
    code = journal_segments_check(journal->paths.raft, true, err);
    if (code == ALX_OK) {
        code = journal_files_list(journal->paths.raft, &files, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    checkpoint_clean(journal->paths.checkpoints, files.newest_index, NULL);
    memset(&journal->store, 0, sizeof(journal->store));
    code = open_io(&journal->store, &journal->loop, journal->paths.raft, &journal->identity, err);
    if (code == ALX_RESOURCE_EXHAUSTED && disk_reserve_use(journal->paths.folder)) {
        code =
            open_io(&journal->store, &journal->loop, journal->paths.raft, &journal->identity, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    *out = (struct quorum_state){.joined = journal->identity.joined};
    code = load_log(journal, out, err);
    if (code == ALX_OK) {
        journal->store.written_index = journal_log_last(&journal->log);
        disk_reserve_keep(journal->paths.folder);
    }
    return code;
}

static void io_closed(struct raft_io *io)
{
    struct journal *journal = io->data;

    raft_uv_close(io);
    free(journal->store.entries); /* left by a write that libraft rejected at once */
    memset(&journal->store, 0, sizeof(journal->store));
    journal_closed(journal);
}

void journal_store_close(struct journal *journal)
{
    if (journal->store.truncating) {
        /* Closing now would free data that libraft's thread uses. A truncation is always followed
         * by an entry, and that write completes after the truncation. */
        write_next(journal);
    } else if (journal->store.open && !journal->store.closing) {
        journal->store.closing = true;
        journal->store.io.data = journal;
        journal->store.io.close(&journal->store.io, io_closed);
    }
}

/* ---------------------------------------------------------------- formatting */

static void format_closed(struct raft_io *io)
{
    raft_uv_close(io);
}

enum alx_code journal_store_format(const struct journal_paths *paths,
                                   const struct journal_identity *identity,
                                   const struct quorum_members *members, struct alx_error *err)
{
    struct raft_configuration configuration;
    struct store store = {0};
    enum alx_code code;
    uv_loop_t loop;
    int rv = 0, left;

    if (uv_loop_init(&loop) != 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no event loop for formatting");
    }
    raft_configuration_init(&configuration);
    code = open_io(&store, &loop, paths->raft, identity, err);
    for (size_t i = 0; code == ALX_OK && rv == 0 && i < members->count; i++) {
        rv = raft_configuration_add(&configuration, members->all[i].id, members->all[i].address,
                                    RAFT_VOTER);
    }
    if (code == ALX_OK && rv == 0) {
        rv = store.io.bootstrap(&store.io, &configuration); /* term 1 and the first entry */
    }
    if (rv != 0) {
        code = alx_from_raft(err, rv, store.io.errmsg, "formatting the journal");
    }
    if (store.open) {
        store.io.close(&store.io, format_closed);
    }
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    raft_configuration_close(&configuration);
    left = uv_loop_close(&loop);
    ALX_ASSERT(left == 0);
    return code;
}
