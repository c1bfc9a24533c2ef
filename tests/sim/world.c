#include "world_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define EVENTS_MAX 20000u
#define TICK_MS 30u
#define INSTALL_MS 50u
#define NO_ANSWER_MS 300u /* request timeout */

enum event_kind { HELLO, HELLO_REPLY, VOTE, VOTE_REPLY, APPEND, APPEND_REPLY, OFFER, ELECT };

struct event {
    uint64_t at_ms;
    uint64_t from, to;
    enum event_kind kind;
    bool none; /* the request timed out */
    bool empty;
    struct vote_request vote;
    struct vote_reply vote_reply;
    struct append_request append;
    struct append_sent sent;
    struct append_reply append_reply;
    uint64_t term, index;
    struct disk state; /* the checkpoint of an OFFER */
};

/* ---------------------------------------------------------------- helpers */

_Noreturn void world_fail(const struct world *world, const char *what)
{
    fail_msg("seed %" PRIu64 " at %" PRIu64 " ms: %s", world->options.seed, world->now_ms, what);
    abort(); /* fail_msg() does not return */
}

uint64_t world_draw(struct world *world, uint64_t end)
{
    world->random ^= world->random << 13;
    world->random ^= world->random >> 7;
    world->random ^= world->random << 17;
    return (world->random >> 20) % end;
}

bool world_loses(struct world *world)
{
    return world_draw(world, 1000) < world->loss;
}

const struct blob *world_blob(struct world *world, const void *data, size_t bytes)
{
    struct blob *blob = malloc(sizeof(*blob) + bytes);

    assert_non_null(blob);
    blob->bytes = bytes;
    memcpy(blob->data, data, bytes);
    blob->next = world->blobs;
    world->blobs = blob;
    return blob;
}

uint64_t world_now_ms(const struct world *world)
{
    return world->now_ms;
}

void *world_context(const struct world *world)
{
    return world->options.context;
}

struct node *world_node(struct world *world, size_t index)
{
    return &world->nodes[index];
}

size_t world_count(const struct world *world)
{
    return world->options.nodes;
}

uint64_t world_acked(const struct world *world)
{
    return world->acked;
}

struct value *value_at(struct value **values, uint64_t *capacity, uint64_t index)
{
    if (index >= *capacity) {
        uint64_t grown = *capacity == 0 ? 1024 : *capacity * 2;

        *values = realloc(*values, grown * sizeof(**values));
        assert_non_null(*values);
        memset(*values + *capacity, 0, (grown - *capacity) * sizeof(**values));
        *capacity = grown;
    }
    return &(*values)[index];
}

/* ---------------------------------------------------------------- the network */

static void post(struct world *world, const struct event *event)
{
    WORLD_CHECK(world, world->event_count < EVENTS_MAX);
    world->events[world->event_count++] = *event;
}

static void free_event(struct event *event)
{
    for (size_t i = 0; event->kind == APPEND && i < event->append.count; i++) {
        free(event->append.entries[i].data);
    }
    if (event->kind == APPEND) {
        free(event->append.entries);
    }
    free(event->state.values);
    event->state.values = NULL;
}

void post_no_answer(struct world *world, uint64_t from, uint64_t to, const struct append_sent *sent,
                    uint64_t in_ms)
{
    post(world, &(struct event){.at_ms = world->now_ms + in_ms,
                                .from = from,
                                .to = to,
                                .kind = APPEND_REPLY,
                                .none = true,
                                .sent = *sent});
}

/* Send a request or a reply. Takes ownership of the memory in @event. */
static void post_over_network(struct world *world, struct event event)
{
    bool lost = world_loses(world) || ((world->blocked >> (event.from * 8 + event.to)) & 1) != 0;

    event.at_ms = world->now_ms + 1 + world_draw(world, world->delay_ms);
    if (!lost) {
        post(world, &event);
    } else if (event.kind == APPEND) {
        free_event(&event);
        post_no_answer(world, event.to, event.from, &event.sent, NO_ANSWER_MS);
    } else if (event.kind == APPEND_REPLY) {
        post_no_answer(world, event.from, event.to, &event.sent, NO_ANSWER_MS);
    }
}

/* ---------------------------------------------------------------- quorum callbacks */

static void op_send_hello(void *context, uint64_t to)
{
    struct node *node = context;

    post_over_network(node->world, (struct event){.from = node->id, .to = to, .kind = HELLO});
}

static void op_send_vote(void *context, uint64_t to, const struct vote_request *request)
{
    struct node *node = context;

    post_over_network(node->world,
                      (struct event){.from = node->id, .to = to, .kind = VOTE, .vote = *request});
}

static void op_send_append(void *context, uint64_t to, const struct append_request *request,
                           const struct append_sent *sent)
{
    struct node *node = context;
    struct event event = {
        .from = node->id, .to = to, .kind = APPEND, .append = *request, .sent = *sent};

    event.append.entries = calloc(request->count + 1, sizeof(struct log_entry));
    assert_non_null(event.append.entries);
    for (size_t i = 0; i < request->count; i++) {
        event.append.entries[i] = request->entries[i];
        event.append.entries[i].data = malloc(request->entries[i].bytes);
        assert_non_null(event.append.entries[i].data);
        memcpy(event.append.entries[i].data, request->entries[i].data, request->entries[i].bytes);
    }
    post_over_network(node->world, event);
}

/* Send a copy of the sender's disk up to its applied index. For the receiver, these entries exist
 * only in the checkpoint. */
static uint64_t op_send_checkpoint(void *context, uint64_t to)
{
    struct node *node = context;
    struct world *world = node->world;
    const struct disk *disk = &node->private->disk;
    const struct world_machine *machine = world->options.machine;
    struct event event = {.from = node->id,
                          .to = to,
                          .kind = OFFER,
                          .term = node->quorum.term,
                          .index = node->applied,
                          .state = *disk,
                          .at_ms = world->now_ms + 1 + world_draw(world, world->delay_ms)};

    if (node->applied == 0) {
        return 0;
    }
    event.state.values = malloc((event.index + 1) * sizeof(struct value));
    assert_non_null(event.state.values);
    memcpy(event.state.values, disk->values, (event.index + 1) * sizeof(struct value));
    event.state.capacity = event.index + 1;
    event.state.count = event.state.base = event.state.noted = event.index;
    event.state.checkpoint = machine == NULL ? NULL : machine->save(node);
    post(world, &event);
    return event.index;
}

static void op_send_elect(void *context, uint64_t to, uint64_t term)
{
    struct node *node = context;

    post_over_network(node->world,
                      (struct event){.from = node->id, .to = to, .kind = ELECT, .term = term});
}

const struct quorum_ops world_quorum_ops = {
    .save_vote = node_save_vote,
    .save_joined = node_save_joined,
    .truncate = node_truncate,
    .send_hello = op_send_hello,
    .send_vote = op_send_vote,
    .send_append = op_send_append,
    .send_checkpoint = op_send_checkpoint,
    .send_elect = op_send_elect,
};

/* ---------------------------------------------------------------- invariants */

void world_choose(struct world *world, uint64_t index, const struct value *value)
{
    struct value *chosen = value_at(&world->chosen, &world->chosen_capacity, index);

    if (index > world->chosen_count) {
        WORLD_CHECK(world, index == world->chosen_count + 1);
        world->chosen_count = index;
        *chosen = *value;
        return;
    }
    WORLD_CHECK(world, chosen->term == value->term);
    if (index > 1) { /* the entry written by formatting may differ */
        WORLD_CHECK(world,
                    chosen->data->bytes == value->data->bytes &&
                        memcmp(chosen->data->data, value->data->data, value->data->bytes) == 0);
    }
}

bool node_has_lease(const struct node *node)
{
    return quorum_lease_ms(&node->quorum) > node_clock_ms(node) &&
           node->applied >= node->quorum.lead_index;
}

static void check_leases(struct world *world)
{
    for (size_t i = 0; i < world->options.nodes; i++) {
        struct node *node = &world->nodes[i];

        if (node_works(node) && node_has_lease(node)) {
            WORLD_CHECK(world, node->applied >= world->acked);
        }
    }
}

/* ---------------------------------------------------------------- messages */

static void send_held_replies(struct node *node)
{
    struct node_private *private = node->private;
    size_t kept = 0;

    for (size_t i = 0; i < private->held_count; i++) {
        struct held *held = &private->held[i];

        if (held->term == node->quorum.term && held->index > node->quorum.stored_index) {
            private->held[kept++] = *held;
            continue;
        }
        post_over_network(node->world, (struct event){.from = node->id,
                                                      .to = held->to,
                                                      .kind = APPEND_REPLY,
                                                      .none = held->term != node->quorum.term,
                                                      .sent = held->sent,
                                                      .append_reply = held->reply});
    }
    private->held_count = kept;
}

static void on_append(struct node *node, struct event *event)
{
    struct node_private *private = node->private;
    struct append_reply reply;

    if (!quorum_on_append(&node->quorum, event->from, &event->append, &reply,
                          node_clock_ms(node))) {
        post_no_answer(node->world, node->id, event->from, &event->sent, 1);
        return;
    }
    WORLD_CHECK(node->world, private->held_count < HELD_MAX);
    private->held[private->held_count++] = (struct held){.index = reply.accepted ? reply.index : 0,
                                                         .term = node->quorum.term,
                                                         .to = event->from,
                                                         .sent = event->sent,
                                                         .reply = reply};
}

static void on_offer(struct node *node, struct event *event)
{
    struct checkpoint_offer offer = {.term = event->term,
                                     .index = event->index,
                                     .index_term = event->state.values[event->index].term,
                                     .promise_ms = node->quorum.options.election_min_ms};
    struct append_reply reply;

    if (quorum_on_checkpoint(&node->quorum, event->from, &offer, &reply, node_clock_ms(node))) {
        quorum_install(&node->quorum, true);
        node->private->install_ms = node->world->now_ms + INSTALL_MS;
        node->private->install = event->state;
        event->state.values = NULL;
    }
}

static void deliver(struct node *node, struct event *event)
{
    struct quorum *quorum = &node->quorum;
    uint64_t now_ms = node_clock_ms(node);
    struct vote_reply vote;

    switch (event->kind) {
    case HELLO:
        post_over_network(node->world, (struct event){.from = node->id,
                                                      .to = event->from,
                                                      .kind = HELLO_REPLY,
                                                      .empty = quorum_is_empty(quorum)});
        break;
    case HELLO_REPLY:
        quorum_on_hello(quorum, event->from, event->empty, now_ms);
        break;
    case VOTE:
        quorum_on_vote(quorum, event->from, &event->vote, &vote, now_ms);
        post_over_network(node->world, (struct event){.from = node->id,
                                                      .to = event->from,
                                                      .kind = VOTE_REPLY,
                                                      .vote = event->vote,
                                                      .vote_reply = vote});
        break;
    case VOTE_REPLY:
        quorum_on_vote_reply(quorum, event->from, &event->vote, &event->vote_reply, now_ms);
        break;
    case APPEND:
        on_append(node, event);
        break;
    case APPEND_REPLY:
        quorum_on_append_reply(quorum, event->from, &event->sent,
                               event->none ? NULL : &event->append_reply, now_ms);
        break;
    case OFFER:
        on_offer(node, event);
        break;
    case ELECT:
        quorum_on_elect(quorum, event->from, event->term, now_ms);
        break;
    }
}

static void run_node(struct node *node)
{
    if (!node->up || node->paused) {
        return;
    }
    node_run_disk(node);
    node_settle(node);
    if (!node_works(node)) {
        return;
    }
    if (node->world->now_ms % TICK_MS == node->id) {
        node->private->disk.noted = node->applied;
        quorum_tick(&node->quorum, node_clock_ms(node));
    }
    send_held_replies(node);
    node_apply(node);
    node_settle(node);
}

void world_step(struct world *world)
{
    size_t count = world->event_count, kept = 0;

    world->now_ms++;
    for (size_t i = 0; i < count; i++) {
        struct event *event = &world->events[i];
        struct node *node = &world->nodes[event->to - 1];

        if (event->at_ms > world->now_ms || (node->up && node->paused)) {
            if (kept != i) {
                world->events[kept] = *event;
            }
            kept++;
            continue;
        }
        if (node_works(node)) {
            deliver(node, event);
            node_apply(node);
            node_settle(node);
        } else if (event->kind == APPEND) {
            post_no_answer(world, node->id, event->from, &event->sent, 1);
        }
        free_event(event);
    }
    /* Keep the events that were posted during the loop. */
    memmove(&world->events[kept], &world->events[count],
            (world->event_count - count) * sizeof(world->events[0]));
    world->event_count = kept + world->event_count - count;
    for (size_t i = 0; i < world->options.nodes; i++) {
        run_node(&world->nodes[i]);
    }
    check_leases(world);
}

struct node *world_leader(struct world *world)
{
    for (size_t i = 0; i < world->options.nodes; i++) {
        struct node *node = &world->nodes[i];

        if (node_works(node) && quorum_leads(&node->quorum)) {
            return node;
        }
    }
    return NULL;
}

/* ---------------------------------------------------------------- lifecycle */

struct quorum_members world_members(size_t count)
{
    struct quorum_members members = {0};
    struct alx_error err;
    char address[32];

    for (uint64_t id = 1; id <= count; id++) {
        (void)snprintf(address, sizeof(address), "m%" PRIu64 ":19200", id);
        assert_int_equal(quorum_members_add(&members, id, address, true, &err), ALX_OK);
    }
    return members;
}

struct world *world_new(const struct world_options *options)
{
    struct world *world = calloc(1, sizeof(*world));
    const struct quorum_members members = world_members(options->members);

    assert_non_null(world);
    world->options = *options;
    world->random = options->seed * 0x9e3779b97f4a7c15u + 1;
    world->delay_ms = 3;
    world->events = calloc(EVENTS_MAX, sizeof(struct event));
    assert_non_null(world->events);
    for (size_t i = 0; i < options->nodes; i++) {
        struct node *node = &world->nodes[i];

        node->id = i + 1;
        node->world = world;
        node->private = &world->privates[i];
        node->private->drift = (int)world_draw(world, 60) - 30;
        node_format_disk(node, &members);
        node_start(node);
    }
    return world;
}

void world_free(struct world *world)
{
    for (size_t i = 0; i < world->options.nodes; i++) {
        node_kill(&world->nodes[i]);
        free(world->privates[i].disk.values);
    }
    for (size_t i = 0; i < world->event_count; i++) {
        free_event(&world->events[i]);
    }
    while (world->blobs != NULL) {
        struct blob *blob = world->blobs;

        world->blobs = blob->next;
        free(blob);
    }
    free(world->events);
    free(world->chosen);
    free(world);
}
