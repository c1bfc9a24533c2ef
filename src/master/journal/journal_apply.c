/* From proposals to log entries, and from entries to the namespace.
 *
 * Proposals arrive in the inbox. journal_pump() batches them into one entry and passes it to the
 * quorum, which replicates it while it is written and synced locally. Once it is committed,
 * journal_apply() first proposes the next entry, so that disk writes overlap with applying. It then
 * applies the entry and completes its proposals. Entries grow with the load (group commit).
 *
 * Failures:
 * - The write fails (full or broken disk): the proposals fail, and the log storage is reopened.
 * - The leadership is lost: the proposals fail, but may still be committed.
 * - No memory to unpack a command: as a failed write. partial_count says how much of the entry was
 *   applied.
 *
 * A malformed or inapplicable command only fails its own proposal. */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "master/journal/disk/journal_entry.h"
#include "master/journal/journal_internal.h"

/* ---------------------------------------------------------------- failing proposals */

static void refuse_list(struct journal *journal, struct list_node *proposals,
                        const struct alx_error *error)
{
    struct list_node *node;
    uint64_t count = 0;

    list_for_each (each, proposals) {
        count++;
    }
    ALX_ASSERT(atomic_load(&journal->waiting) >= count); /* each completes once */
    atomic_fetch_sub(&journal->waiting, count);
    while ((node = list_pop_front(proposals)) != NULL) {
        struct proposal *proposal = container_of(node, struct proposal, link);

        proposal->result = (struct namespace_result){0};
        proposal->error = *error;
        proposal->done(proposal);
    }
}

static void drain_inbox(struct journal *journal)
{
    pthread_mutex_lock(&journal->mutex);
    list_splice_back(&journal->queue, &journal->inbox);
    pthread_mutex_unlock(&journal->mutex);
}

void journal_refuse_all(struct journal *journal, const struct alx_error *error)
{
    struct list_node refused;

    drain_inbox(journal);
    list_init(&refused);
    list_splice_back(&refused, &journal->queue); /* done() may propose again */
    refuse_list(journal, &refused, error);
}

/* ---------------------------------------------------------------- proposing */

/* Complete the applied proposals and fail the rest. done() may free its proposal and propose
 * again. */
static void complete_batch(struct journal *journal, struct batch *batch,
                           const struct alx_error *error)
{
    struct list_node *node;

    ALX_ASSERT(atomic_load(&journal->waiting) >= batch->answered_count);
    atomic_fetch_sub(&journal->waiting, batch->answered_count);
    while ((node = list_pop_front(&batch->answered)) != NULL) {
        struct proposal *proposal = container_of(node, struct proposal, link);

        proposal->done(proposal);
    }
    refuse_list(journal, &batch->proposals, error);
    free(batch);
}

void journal_refuse_in_flight(struct journal *journal, const struct alx_error *error)
{
    struct batch *batch = journal->in_flight;

    if (batch != NULL) {
        journal->in_flight = NULL;
        complete_batch(journal, batch, error);
    }
}

/* Move as many proposals as fit from the queue to @batch, but at least one. Returns the size. */
static size_t batch_fill(struct journal *journal, struct batch *batch)
{
    size_t bytes = JOURNAL_ENTRY_HEAD_BYTES;

    while (!list_empty(&journal->queue)) {
        struct list_node *node = journal->queue.next;
        struct proposal *proposal = container_of(node, struct proposal, link);
        size_t more = JOURNAL_COMMAND_HEAD_BYTES + proposal->command_bytes;

        if (bytes > JOURNAL_ENTRY_HEAD_BYTES && bytes + more > BATCH_BYTES) {
            break;
        }
        list_remove(node);
        list_push_back(&batch->proposals, node);
        bytes += more;
    }
    return bytes;
}

static enum alx_code batch_send(struct journal *journal, const struct batch *batch, size_t bytes,
                                struct alx_error *err)
{
    struct journal_entry_writer writer;
    uint8_t *entry = malloc(journal_entry_padded(bytes));
    enum alx_code code;

    if (entry == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
    }
    journal_entry_begin(&writer, entry);
    list_for_each (node, &batch->proposals) {
        const struct proposal *proposal = container_of(node, struct proposal, link);

        journal_entry_add(&writer, proposal->command, proposal->command_bytes);
    }
    bytes = journal_entry_finish(&writer, batch->number);
    code = quorum_propose(&journal->quorum, LOG_COMMANDS, entry, bytes, journal_now_ms(), err);
    if (code != ALX_OK) {
        free(entry);
    }
    return code;
}

void journal_pump(struct journal *journal)
{
    struct alx_error error;
    struct batch *batch;

    if (!journal_is_usable(journal) || journal->in_flight != NULL) {
        return;
    }
    drain_inbox(journal);
    if (list_empty(&journal->queue)) {
        return;
    }
    if (!quorum_leads(&journal->quorum)) {
        (void)alx_fail(&error, ALX_UNAVAILABLE, "this master is not the leader");
        journal_refuse_all(journal, &error);
        return;
    }
    batch = calloc(1, sizeof(*batch));
    if (batch == NULL) {
        (void)alx_fail(&error, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
        journal_refuse_all(journal, &error);
        return;
    }
    batch->number = journal->next_batch++;
    list_init(&batch->proposals);
    list_init(&batch->answered);
    if (batch_send(journal, batch, batch_fill(journal, batch), &error) != ALX_OK) {
        complete_batch(journal, batch, &error);
        return;
    }
    ALX_ASSERT(journal->in_flight == NULL);
    journal->in_flight = batch;
    journal_store_pump(journal);
}

/* ---------------------------------------------------------------- applying */

/* Distinguishes out of memory from a malformed message; unpacking returns NULL for both. */
struct watched_allocator {
    ProtobufCAllocator allocator;
    ProtobufCAllocator *arena;
    bool failed;
};

static void *watched_alloc(void *context, size_t bytes)
{
    struct watched_allocator *watched = context;
    void *data = watched->arena->alloc(watched->arena->allocator_data, bytes);

    watched->failed |= data == NULL;
    return data;
}

static void watched_free(void *context, void *data)
{
    (void)context;
    (void)data; /* freed with the arena */
}

/* Commands applied under one write lock. */
struct group {
    const Alluxd__Journal__Command *commands[APPLY_UNDER_ONE_LOCK]; /* NULL: malformed */
    unsigned count;
};

/* Unpack the next group of commands. Returns false if out of memory. */
static bool unpack_group(struct journal *journal, struct journal_entry_reader *reader,
                         struct group *group)
{
    struct watched_allocator watched = {
        .allocator = {.alloc = watched_alloc, .free = watched_free, .allocator_data = &watched},
        .arena = arena_protobuf(journal->arena),
    };
    const uint8_t *data;
    size_t bytes, sum = 0;

    arena_reset(journal->arena);
    group->count = 0;
    while (group->count < APPLY_UNDER_ONE_LOCK && sum < APPLY_BYTES_UNDER_ONE_LOCK &&
           journal_entry_next(reader, &data, &bytes)) {
        group->commands[group->count++] =
            alluxd__journal__command__unpack(&watched.allocator, bytes, data);
        if (watched.failed) {
            return false;
        }
        sum += bytes;
    }
    return true;
}

/* Apply a command, under the write lock. Its outcome goes to @result and @error. An error return is
 * a local failure, and the command must be retried. */
static enum alx_code apply_command(struct journal *journal, const Alluxd__Journal__Command *command,
                                   struct namespace_result *result, struct alx_error *error,
                                   struct alx_error *err)
{
    enum alx_code code;

    *result = (struct namespace_result){0};
    alx_error_clear(error);
    if (command == NULL) {
        /* This is deterministic, so it fails the command and not the journal. */
        (void)alx_fail(error, ALX_INVALID_ARGUMENT, "a command is not a valid protobuf message");
        return ALX_OK;
    }
    if (command->change_case == ALLUXD__JOURNAL__COMMAND__CHANGE_IMPORT_PIECE) {
        namespace_wrunlock(journal->ns); /* it takes the lock itself */
        code = journal_import_apply(journal, command->import_piece, error, err);
        namespace_wrlock(journal->ns);
        return code;
    }
    if (journal->import_bytes != 0) {
        journal_import_end(journal);
    }
    error->code = namespace_apply(journal->ns, command, result, error);
    return ALX_OK;
}

/* Commands of a group that are applied but not yet committed to the metastore. */
struct applied {
    unsigned count;
    struct list_node answered; /* their proposals */
    uint64_t answered_count;
};

/* Commit the applied commands, under the write lock. On failure they are rolled back and their
 * proposals are pending again. */
static enum alx_code commit_applied(struct journal *journal, struct applied *applied,
                                    struct batch *batch, struct alx_error *err)
{
    struct namespace_position position = {
        .index = atomic_load_explicit(&journal->applied_index, memory_order_relaxed),
        .partial = journal->partial_count + applied->count,
    };
    /* Only the log persists the pieces of an import, so a restart must replay from the first
     * one. */
    enum alx_code code = namespace_commit(
        journal->ns, journal->import_bytes != 0 ? journal->import_from : position, err);

    if (batch != NULL) {
        struct list_node waiting;

        list_init(&waiting);
        list_splice_back(&waiting, &batch->proposals);
        list_splice_back(code == ALX_OK ? &batch->answered : &batch->proposals, &applied->answered);
        list_splice_back(&batch->proposals, &waiting);
        batch->answered_count += code == ALX_OK ? applied->answered_count : 0;
    }
    if (code == ALX_OK) {
        journal->partial_count = position.partial;
        journal->changes_since += applied->count;
        atomic_fetch_add_explicit(&journal->changes, applied->count, memory_order_relaxed);
    }
    applied->count = 0;
    applied->answered_count = 0;
    return code;
}

enum alx_code journal_note_position(struct journal *journal, struct alx_error *err)
{
    struct applied none = {0};
    enum alx_code code;

    list_init(&none.answered);
    namespace_wrlock(journal->ns);
    code = commit_applied(journal, &none, NULL, err);
    namespace_wrunlock(journal->ns);
    return code;
}

static bool is_import(const Alluxd__Journal__Command *command)
{
    return command != NULL && command->change_case == ALLUXD__JOURNAL__COMMAND__CHANGE_IMPORT_PIECE;
}

/* Apply a group. @batch holds its proposals, or is NULL if another master proposed them. */
static enum alx_code apply_group(struct journal *journal, const struct group *group,
                                 struct batch *batch, struct alx_error *err)
{
    enum alx_code code = namespace_settle(journal->ns, err);
    struct applied applied = {0};

    if (code != ALX_OK) {
        return code;
    }
    list_init(&applied.answered);
    namespace_wrlock(journal->ns);
    for (unsigned i = 0; i < group->count && code == ALX_OK; i++) {
        const Alluxd__Journal__Command *command = group->commands[i];
        struct list_node *node =
            batch == NULL || list_empty(&batch->proposals) ? NULL : batch->proposals.next;
        struct namespace_result result;
        struct alx_error error;

        if (is_import(command)) { /* an import drops the lock and replaces uncommitted state */
            code = commit_applied(journal, &applied, batch, err);
        }
        if (code != ALX_OK) {
            break;
        }
        if (node == NULL) {
            code = apply_command(journal, command, &result, &error, err);
        } else {
            struct proposal *proposal = container_of(node, struct proposal, link);

            code = apply_command(journal, command, &proposal->result, &proposal->error, err);
        }
        if (code == ALX_OK && node != NULL) {
            list_remove(node);
            list_push_back(&applied.answered, node);
            applied.answered_count++;
        }
        applied.count += code == ALX_OK;
    }
    if (code == ALX_OK) {
        code = commit_applied(journal, &applied, batch, err);
    }
    namespace_wrunlock(journal->ns);
    return code;
}

static enum alx_code apply_entry(struct journal *journal, struct journal_entry_reader *reader,
                                 struct batch *batch, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    struct group group;

    for (uint32_t i = 0; i < journal->partial_count; i++) {
        const uint8_t *data;
        size_t bytes;

        if (!journal_entry_next(reader, &data, &bytes)) {
            return alx_fail(err, ALX_DATA_LOSS, "the entry is shorter than when it was begun");
        }
    }
    while (code == ALX_OK) {
        if (!unpack_group(journal, reader, &group)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory to apply a change");
        }
        if (group.count == 0) {
            return ALX_OK;
        }
        code = apply_group(journal, &group, batch, err);
    }
    return code;
}

void journal_set_position(struct journal *journal, struct namespace_position position)
{
    atomic_store(&journal->applied_index, position.index);
    journal->partial_count = position.partial;
}

/* Detach and return the batch of the current entry, or NULL, so that the next can be proposed. */
static struct batch *take_batch(struct journal *journal, uint64_t number)
{
    struct batch *batch = journal->in_flight;

    if (batch == NULL || batch->number != number) {
        return NULL;
    }
    journal->in_flight = NULL;
    return batch;
}

/* Apply an entry. Returns false on failure, after calling journal_fail() unless starting. */
static bool apply_commands(struct journal *journal, uint64_t index, const struct log_entry *entry)
{
    struct journal_entry_reader reader;
    struct batch *batch = NULL;
    struct alx_error error;
    enum alx_code code = journal_entry_open(&reader, entry->data, entry->bytes, &error);

    if (code == ALX_OK) {
        batch = take_batch(journal, reader.batch);
        if (batch != NULL) {
            journal_pump(journal);
        }
        code = apply_entry(journal, &reader, batch, &error);
    }
    if (code == ALX_OK) {
        journal->partial_count = 0;
        atomic_fetch_add_explicit(&journal->entries, 1, memory_order_relaxed);
    } else {
        (void)alx_wrap(&error, "applying entry %" PRIu64 " of the journal", index);
        journal->apply_error = error;
    }
    if (batch != NULL) {
        struct alx_error lost;

        ALX_ASSERT(code != ALX_OK || list_empty(&batch->proposals));
        /* Proposals remain only if applying failed. */
        (void)alx_fail(&lost, ALX_UNAVAILABLE,
                       "the change was made, but its result was lost: try again");
        complete_batch(journal, batch, &lost);
    }
    if (code != ALX_OK && !journal->starting) {
        journal_fail(journal, &error);
    }
    return code == ALX_OK;
}

/* Drop the entries that neither this master nor a lagging one needs. */
static void trim_log(struct journal *journal, uint64_t applied)
{
    struct journal_log *log = &journal->log;
    bool alone = journal->quorum.members.count == 1;
    uint64_t needed = quorum_needed_from(&journal->quorum);

    while (log->count > 0 && log->first_index <= applied &&
           log->first_index <= journal->quorum.stored_index &&
           (alone ||
            (log->first_index <= journal->checkpoint.applied_index && log->bytes > LOG_KEPT_BYTES &&
             (log->first_index < needed || log->bytes > LOG_HELD_BYTES)))) {
        journal_log_drop_first(log);
    }
}

bool journal_apply(struct journal *journal, uint64_t turn_ms)
{
    const struct quorum *quorum = &journal->quorum;
    uint64_t end_ms = turn_ms == 0 ? UINT64_MAX : journal_now_ms() + turn_ms;
    uint64_t index = atomic_load_explicit(&journal->applied_index, memory_order_relaxed);
    uint64_t end;

    ALX_ASSERT(index <= quorum->commit_index);
    /* The commit index may advance during the loop, since proposing calls the quorum. */
    while (end = quorum->commit_index < quorum->stored_index ? quorum->commit_index
                                                             : quorum->stored_index,
           index < end) {
        const struct log_entry *entry = journal_log_at(&journal->log, ++index);
        /* Copy it: the next proposal may reallocate the ring. */
        struct log_entry copy = *entry;

        if (journal_now_ms() >= end_ms ||
            (journal->starting && atomic_load_explicit(&journal->give_up, memory_order_relaxed))) {
            return false;
        }
        journal->bytes_since += copy.bytes;
        if (copy.kind == LOG_COMMANDS && !apply_commands(journal, index, &copy)) {
            return false;
        }
        journal->applied_term = copy.term;
        atomic_store_explicit(&journal->applied_index, index, memory_order_relaxed);
        if (journal->starting) {
            atomic_store_explicit(&journal->replay_done, index, memory_order_relaxed);
        }
        if (!journal_is_usable(journal)) {
            return false;
        }
    }
    trim_log(journal, index);
    return true;
}
