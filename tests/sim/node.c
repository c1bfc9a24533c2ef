/* One master's journal: its log on a disk that may fail, and its lifecycle.
 *
 * As in master/journal/journal_raft.c, a failed write closes the journal, which then reopens from
 * the state on disk. The state machine keeps running meanwhile. A write interrupted by a crash or a
 * disk error survives in part, as it does when the real log is recovered (see test_storage.c). */
#include "world_internal.h"

#include <stdlib.h>
#include <string.h>

#define KEPT 40u /* applied entries kept in memory */
#define CHECKPOINT_ENTRIES 500u
#define ELECTION_MIN_MS 300u
#define ELECTION_MAX_MS 600u
#define HEARTBEAT_MS 60u
#define WRITE_MS 6u    /* maximum duration of a write */
#define REOPEN_MS 50u  /* maximum delay before a closed journal reopens */
#define RETRY_MS 1000u /* retry delay if reopening fails */

bool node_works(const struct node *node)
{
    return node->up && !node->paused && node->private->reopen_ms == 0;
}

struct value *node_value(struct node *node, uint64_t index)
{
    struct disk *disk = &node->private->disk;

    return value_at(&disk->values, &disk->capacity, index);
}

uint64_t node_clock_ms(const struct node *node)
{
    return (uint64_t)((int64_t)node->world->now_ms * (1000 + node->private->drift) / 1000) + 1000;
}

int64_t node_wall_ms(const struct node *node)
{
    return WORLD_WALL_MS + (int64_t)node->world->now_ms + node->private->wall_ms;
}

/* ---------------------------------------------------------------- the disk */

/* Decide whether this disk operation fails. If so, the journal closes after the current event. */
static bool disk_fails(struct node *node)
{
    struct node_private *private = node->private;

    private->failing |= private->refusals != 0 && world_draw(node->world, 1000) < private->refusals;
    return private->failing;
}

/* Return true if the write reached the disk. A failed write may still have done so. */
static bool reached_disk(struct node *node, bool failed)
{
    return !failed || world_draw(node->world, 2) == 0;
}

bool node_save_vote(void *context, uint64_t term, uint64_t voted_for)
{
    struct node *node = context;
    struct disk *disk = &node->private->disk;
    bool failed = disk_fails(node);

    WORLD_CHECK(node->world,
                term > disk->term ||
                    (term == disk->term && (disk->voted_for == 0 || disk->voted_for == voted_for)));
    if (!reached_disk(node, failed)) {
        return false;
    }
    if (term > disk->term) { /* two writes */
        disk->term = term;
        disk->voted_for = 0;
    }
    if (reached_disk(node, failed)) {
        disk->voted_for = voted_for;
    }
    return !failed;
}

bool node_save_joined(void *context)
{
    struct node *node = context;
    bool failed = disk_fails(node);

    node->private->disk.joined |= reached_disk(node, failed);
    return !failed;
}

bool node_truncate(void *context, uint64_t index)
{
    struct node *node = context;
    struct node_private *private = node->private;
    struct disk *disk = &private->disk;

    if (private->writing != 0 || private->untruncated != 0) {
        return false;
    }
    WORLD_CHECK(node->world, index > node->applied && index > disk->noted && index > disk->base);
    if (disk->count >= index) {
        private->untruncated = disk->count;
        disk->count = index - 1;
    }
    return !disk_fails(node);
}

/* Write the entries up to @end. A membership entry is written atomically. */
static void write_entries(struct node *node, uint64_t end)
{
    struct disk *disk = &node->private->disk;

    while (disk->count < end) {
        const struct log_entry *entry = journal_log_at(&node->private->log, disk->count + 1);

        *node_value(node, disk->count + 1) =
            (struct value){.term = entry->term,
                           .kind = entry->kind,
                           .data = world_blob(node->world, entry->data, entry->bytes)};
        disk->count++;
    }
}

/* Complete a random part of the I/O in progress. A truncation becomes durable with the next write
 * at the latest. */
static void interrupt_io(struct node *node)
{
    struct node_private *private = node->private;
    struct disk *disk = &private->disk;

    if (private->untruncated != 0 && world_draw(node->world, 2) == 0) {
        disk->count = private->untruncated;
    } else if (private->writing != 0) {
        write_entries(node,
                      disk->count + world_draw(node->world, private->writing - disk->count + 1));
    }
    private->writing = private->untruncated = 0;
}

static void write_some(struct node *node)
{
    struct node_private *private = node->private;
    struct world *world = node->world;

    if (private->writing != 0 && world->now_ms >= private->written_ms) {
        if (disk_fails(node)) {
            return;
        }
        write_entries(node, private->writing);
        private->writing = private->untruncated = 0;
        quorum_stored(&node->quorum, private->disk.count, node_clock_ms(node));
    }
    if (private->writing == 0 && journal_log_last(&private->log) > private->disk.count) {
        private->writing = journal_log_last(&private->log);
        private->written_ms = world->now_ms + 1 + world_draw(world, WRITE_MS);
    }
}

void node_format_disk(struct node *node, const struct quorum_members *members)
{
    struct disk *disk = &node->private->disk;
    uint8_t packed[QUORUM_MEMBERS_PACKED_MAX];
    size_t bytes = quorum_members_pack(members, packed);

    free(disk->values);
    *disk = (struct disk){.count = 1, .noted = 1, .term = 1, .joined = members->count == 1};
    *node_value(node, 1) = (struct value){
        .term = 1, .kind = LOG_MEMBERS, .data = world_blob(node->world, packed, bytes)};
}

/* ---------------------------------------------------------------- applying */

/* Checkpoint the applied entries and trim the log to what other nodes may still need. */
static void trim(struct node *node)
{
    const struct world_machine *machine = node->world->options.machine;
    struct disk *disk = &node->private->disk;
    struct journal_log *log = &node->private->log;
    uint64_t base = disk->base;

    if (world_draw(node->world, 1000) < node->private->refusals) {
        return; /* the checkpoint failed, so keep the log */
    }
    while (log->count > 0 && log->first_index + KEPT < node->applied &&
           log->first_index < quorum_needed_from(&node->quorum)) {
        journal_log_drop_first(log);
        base = log->first_index - 1;
    }
    if (base > disk->base && machine == NULL) {
        disk->base = base;
    } else if (base > disk->base) {
        disk->checkpoint = machine->save(node);
        disk->base = node->applied;
    }
}

void node_apply(struct node *node)
{
    struct world *world = node->world;
    const struct quorum *quorum = &node->quorum;
    uint64_t end =
        quorum->commit_index < quorum->stored_index ? quorum->commit_index : quorum->stored_index;

    if (!quorum->joined && end == 1) {
        return;
    }
    while (node->applied < end) {
        const struct value *value = node_value(node, ++node->applied);

        world_choose(world, node->applied, value);
        if (world->options.machine != NULL && value->kind == LOG_COMMANDS) {
            world->options.machine->apply(node, node->applied, value->term, value->data);
        }
    }
    if (quorum_leads(quorum) && end > world->acked) {
        world->acked = end;
    }
    if (node->applied >
        node->private->disk.base + (world->options.machine == NULL ? KEPT : CHECKPOINT_ENTRIES)) {
        trim(node);
    }
}

/* ---------------------------------------------------------------- opening */

static struct log_entry entry_of(const struct value *value)
{
    struct log_entry entry = {.term = value->term,
                              .kind = value->kind,
                              .bytes = (uint32_t)value->data->bytes,
                              .data = malloc(value->data->bytes)};

    assert_non_null(entry.data);
    memcpy(entry.data, value->data->data, value->data->bytes);
    return entry;
}

static void read_members(struct quorum_state *state, uint64_t index, const struct value *value)
{
    struct alx_error err;

    assert_int_equal(
        quorum_members_unpack(value->data->data, value->data->bytes, &state->members, &err),
        ALX_OK);
    state->members_index = index;
    if (index <= state->commit_index) {
        state->settled_members = state->members;
        state->settled_members_index = index;
    }
}

static void open_journal(struct node *node)
{
    struct world *world = node->world;
    struct node_private *private = node->private;
    struct disk *disk = &private->disk;
    struct quorum_options options = {.self_id = node->id,
                                     .election_min_ms = ELECTION_MIN_MS,
                                     .election_max_ms = ELECTION_MAX_MS,
                                     .heartbeat_ms = HEARTBEAT_MS,
                                     .seed = world_draw(world, UINT32_MAX),
                                     .ops = &world_quorum_ops,
                                     .context = node};
    struct quorum_state state = {.term = disk->term,
                                 .voted_for = disk->voted_for,
                                 .commit_index =
                                     node->applied > disk->noted ? node->applied : disk->noted,
                                 .joined = disk->joined};
    struct alx_error err;

    WORLD_CHECK(world, disk->count >= state.commit_index); /* a real journal would report damage */
    journal_log_init(&private->log, disk->base + 1, node_value(node, disk->base)->term);
    for (uint64_t i = 1; i <= disk->count; i++) {
        const struct value *value = node_value(node, i);

        if (i > disk->base) {
            struct log_entry entry = entry_of(value);

            assert_int_equal(journal_log_append(&private->log, &entry, &err), ALX_OK);
        }
        if (value->kind == LOG_MEMBERS) {
            read_members(&state, i, value);
        }
    }
    private->reopen_ms = 0;
    quorum_start(&node->quorum, &options, &private->log, &state, node_clock_ms(node));
    node_apply(node);
}

static void close_journal(struct node *node)
{
    struct node_private *private = node->private;

    interrupt_io(node);
    for (size_t i = 0; i < private->held_count; i++) {
        post_no_answer(node->world, node->id, private->held[i].to, &private->held[i].sent, 1);
    }
    private->held_count = 0;
    private->install_ms = 0;
    free(private->install.values);
    private->install.values = NULL;
    private->failing = false;
    journal_log_deinit(&private->log);
    node->quorum = (struct quorum){0};
}

void node_settle(struct node *node)
{
    if (node->up && node->private->failing) {
        close_journal(node);
        node->private->reopen_ms = node->world->now_ms + 1 + world_draw(node->world, REOPEN_MS);
    }
}

static void reopen(struct node *node)
{
    struct node_private *private = node->private;

    if (world_draw(node->world, 1000) < private->refusals) {
        private->reopen_ms = node->world->now_ms + RETRY_MS;
    } else {
        open_journal(node);
    }
}

/* Install a downloaded checkpoint by restarting the node from it. */
static void finish_install(struct node *node)
{
    struct node_private *private = node->private;
    struct disk from = private->install;

    if (private->install_ms == 0 || node->world->now_ms < private->install_ms ||
        private->writing != 0 || disk_fails(node)) {
        return;
    }
    from.joined = private->disk.joined;
    from.term = private->disk.term;
    from.voted_for = private->disk.voted_for;
    private->install.values = NULL;
    node_kill(node);
    free(private->disk.values);
    private->disk = from;
    node_start(node);
}

void node_run_disk(struct node *node)
{
    if (node->private->reopen_ms == 0) {
        finish_install(node);
        write_some(node);
    } else if (node->world->now_ms >= node->private->reopen_ms) {
        reopen(node);
    }
}

/* ---------------------------------------------------------------- lifecycle */

void node_start(struct node *node)
{
    const struct world_machine *machine = node->world->options.machine;

    node->up = true;
    node->paused = false;
    node->applied = node->private->disk.base;
    if (machine != NULL) {
        machine->start(node, node->private->disk.checkpoint);
    }
    open_journal(node);
}

void node_kill(struct node *node)
{
    if (!node->up) {
        return;
    }
    if (node->private->reopen_ms == 0) {
        close_journal(node);
    }
    if (node->world->options.machine != NULL) {
        node->world->options.machine->stop(node);
    }
    node->up = false;
}

void node_format(struct node *node, const struct quorum_members *members)
{
    node_kill(node);
    node_format_disk(node, members);
    node_start(node);
}

bool node_propose(struct node *node, const void *data, size_t bytes, uint64_t *out_index)
{
    void *copy = malloc(bytes);
    struct alx_error err;

    assert_non_null(copy);
    memcpy(copy, data, bytes);
    if (quorum_propose(&node->quorum, LOG_COMMANDS, copy, bytes, node_clock_ms(node), &err) !=
        ALX_OK) {
        free(copy);
        return false;
    }
    *out_index = journal_log_last(&node->private->log);
    return true;
}
