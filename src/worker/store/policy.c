#include "worker/store/policy.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"

#define SMALL_PART 10u
#define FREQUENCY_MAX 3u
/* Limit of one s3fifo victim search. Every member may need requeuing, and readers wait for the
 * lock. */
#define STEPS_MAX 4096u

static_assert(CACHE_PARTS_MAX <= UINT8_MAX + 1, "a node has one byte for its part");

/* The queue that a member is in, or returns to after being set aside. */
enum place {
    IN_MAIN,    /* all but lrfu */
    IN_DOUBLED, /* epoch, auto: duplicates of other workers' data */
    IN_SMALL,   /* s3fifo */
    IN_HEAP,    /* lrfu */
};

/* Instead of decaying all scores on every access, an access at time t adds exp(rate x t). The order
 * is the same, and the logarithm of the sum never overflows. */
struct heap {
    struct policy_node **nodes; /* coldest first */
    size_t count, capacity;
    size_t members; /* including those set aside; @capacity covers all */
};

/* The members of one part. */
struct order {
    struct list_node queues[IN_HEAP]; /* coldest first */
    struct heap heap;
    uint64_t small_bytes;
};

struct policy {
    struct cache_parts *parts;
    size_t count;
    struct order orders[CACHE_PARTS_MAX];
    uint64_t bytes[CACHE_PARTS_MAX];
    uint64_t held_bytes[CACHE_PARTS_MAX]; /* the held portion of @bytes */
    struct list_node aside;               /* coldest first */
    double rate;                          /* lrfu */
    double time;                          /* lrfu: accesses so far */
};

uint32_t policy_key(uint64_t id)
{
    /* The low half of the hash selects the read sample. */
    return (uint32_t)(hash_u64(id) >> 32) | 1u;
}

struct policy *policy_new(const struct policy_options *options)
{
    struct policy *policy = calloc(1, sizeof(*policy));

    if (policy == NULL) {
        return NULL;
    }
    policy->parts = options->parts;
    policy->rate = options->step_factor * log(fmax(options->attenuation_factor, 2.0));
    for (unsigned i = 0; i < CACHE_PARTS_MAX; i++) {
        for (unsigned place = 0; place < IN_HEAP; place++) {
            list_init(&policy->orders[i].queues[place]);
        }
    }
    list_init(&policy->aside);
    return policy;
}

void policy_free(struct policy *policy)
{
    if (policy == NULL) {
        return;
    }
    for (unsigned i = 0; i < CACHE_PARTS_MAX; i++) {
        free(policy->orders[i].heap.nodes);
    }
    free(policy);
}

/* --- The heap --- */

static void heap_place(struct heap *heap, struct policy_node *node, size_t position)
{
    heap->nodes[position] = node;
    node->position = position;
}

static void heap_up(struct heap *heap, struct policy_node *node, size_t position)
{
    while (position > 0) {
        size_t parent = (position - 1) / 2;

        if (heap->nodes[parent]->score <= node->score) {
            break;
        }
        heap_place(heap, heap->nodes[parent], position);
        position = parent;
    }
    heap_place(heap, node, position);
}

static void heap_down(struct heap *heap, struct policy_node *node, size_t position)
{
    for (;;) {
        size_t child = 2 * position + 1;

        if (child + 1 < heap->count && heap->nodes[child + 1]->score < heap->nodes[child]->score) {
            child++;
        }
        if (child >= heap->count || heap->nodes[child]->score >= node->score) {
            break;
        }
        heap_place(heap, heap->nodes[child], position);
        position = child;
    }
    heap_place(heap, node, position);
}

/* Ensure capacity for one more member. */
static bool heap_reserve(struct heap *heap)
{
    size_t capacity = heap->capacity == 0 ? 64 : 2 * heap->capacity;
    struct policy_node **nodes;

    if (heap->members < heap->capacity) {
        return true;
    }
    nodes = realloc(heap->nodes, capacity * sizeof(struct policy_node *));
    if (nodes != NULL) {
        heap->nodes = nodes;
        heap->capacity = capacity;
    }
    return nodes != NULL;
}

static void heap_push(struct heap *heap, struct policy_node *node)
{
    ALX_ASSERT(heap->count < heap->capacity);
    heap->count++;
    heap_up(heap, node, heap->count - 1);
}

static void heap_take(struct heap *heap, struct policy_node *node)
{
    size_t position = node->position;
    struct policy_node *last = heap->nodes[heap->count - 1];

    ALX_ASSERT(heap->nodes[position] == node);
    heap->count--;
    if (last == node) {
        return;
    }
    if (position > 0 && heap->nodes[(position - 1) / 2]->score > last->score) {
        heap_up(heap, last, position);
    } else {
        heap_down(heap, last, position);
    }
}

/* --- Members --- */

static struct cache_part *part_of(const struct policy *policy, const struct policy_node *node)
{
    return &policy->parts->at[node->part];
}

static bool may_keep(enum policy_kind kind)
{
    return kind == POLICY_AUTO || kind == POLICY_EPOCH;
}

/* Insert @node as the hottest in @place. If the heap cannot grow, use the main queue until the next
 * access. */
static void enqueue_node(struct policy *policy, struct policy_node *node, enum place place)
{
    struct order *order = &policy->orders[node->part];

    if (place == IN_HEAP && heap_reserve(&order->heap)) {
        node->place = IN_HEAP;
        node->score = policy->rate * policy->time;
        policy->time += 1;
        order->heap.members++;
        heap_push(&order->heap, node);
        return;
    }
    node->place = (uint8_t)(place == IN_HEAP ? IN_MAIN : place);
    node->frequency = 0;
    order->small_bytes += place == IN_SMALL ? node->bytes : 0;
    list_push_back(&order->queues[node->place], &node->link);
}

static void unlink_node(struct policy *policy, struct policy_node *node)
{
    if (node->place == IN_HEAP && !node->aside) {
        heap_take(&policy->orders[node->part].heap, node);
    } else {
        list_remove(&node->link);
    }
}

static void dequeue_node(struct policy *policy, struct policy_node *node)
{
    struct order *order = &policy->orders[node->part];

    unlink_node(policy, node);
    node->aside = false;
    order->heap.members -= node->place == IN_HEAP;
    order->small_bytes -= node->place == IN_SMALL ? node->bytes : 0;
}

static void requeue_node(struct policy *policy, struct policy_node *node, enum place place)
{
    dequeue_node(policy, node);
    enqueue_node(policy, node, place);
}

/* Return the queue for an established member under its part's policy. */
static enum place usual_place(const struct policy *policy, const struct policy_node *node)
{
    enum policy_kind kind = part_of(policy, node)->rule.kind;

    return kind == POLICY_LRFU ? IN_HEAP : node->doubled && may_keep(kind) ? IN_DOUBLED : IN_MAIN;
}

static void add_member(struct policy *policy, struct policy_node *node, enum place place)
{
    enqueue_node(policy, node, place);
    node->member = true;
    policy->count++;
    policy->bytes[node->part] += node->bytes;
    reuse_count_cached(part_of(policy, node)->reuse, 1);
}

/* Return the ghost queue length, which equals the main queue's capacity. */
static uint64_t ghost_count(const struct cache_part *part)
{
    return reuse_cached(part->reuse) - reuse_cached(part->reuse) / SMALL_PART;
}

void policy_insert(struct policy *policy, struct policy_node *node)
{
    struct cache_part *part = part_of(policy, node);
    bool waits;

    ALX_ASSERT(!node->member && node->part < policy->parts->count);
    waits = part->rule.kind == POLICY_S3FIFO &&
            !ghosts_take(&part->ghosts, node->key, ghost_count(part));
    node->time = reuse_now(part->reuse);
    add_member(policy, node, waits ? IN_SMALL : usual_place(policy, node));
}

static double log_sum(double a, double b)
{
    return fmax(a, b) + log1p(exp(-fabs(a - b)));
}

void policy_access(struct policy *policy, struct policy_node *node)
{
    const struct cache_part *part = part_of(policy, node);

    if (!node->member) {
        return;
    }
    if (part->rule.kind == POLICY_S3FIFO && (node->place == IN_SMALL || node->place == IN_MAIN)) {
        /* A single read accesses every page. Count it once, or no extent would seem read only
         * once. */
        if (!reuse_is_same_read(part->reuse, node->time)) {
            node->frequency += node->frequency < FREQUENCY_MAX;
            node->time = reuse_now(part->reuse);
        }
        return;
    }
    node->time = reuse_now(part->reuse);
    if (part->rule.kind == POLICY_LRFU && node->place == IN_HEAP) {
        node->score = log_sum(node->score, policy->rate * policy->time);
        policy->time += 1;
        if (!node->aside) {
            heap_down(&policy->orders[node->part].heap, node, node->position);
        }
    } else if (!node->aside) {
        requeue_node(policy, node, usual_place(policy, node));
    }
}

void policy_hold(struct policy *policy, struct policy_node *node, bool held)
{
    ALX_ASSERT(node->member);
    policy->held_bytes[node->part] -= node->held ? node->bytes : 0;
    node->held = held;
    policy->held_bytes[node->part] += node->held ? node->bytes : 0;
}

void policy_remove(struct policy *policy, struct policy_node *node)
{
    if (!node->member) {
        return;
    }
    policy_hold(policy, node, false);
    dequeue_node(policy, node);
    node->member = false;
    policy->count--;
    policy->bytes[node->part] -= node->bytes;
    reuse_count_cached(part_of(policy, node)->reuse, -1);
}

void policy_evict(struct policy *policy, struct policy_node *node)
{
    struct cache_part *part = part_of(policy, node);

    if (node->member && node->place == IN_SMALL && part->rule.kind == POLICY_S3FIFO) {
        ghosts_add(&part->ghosts, node->key, ghost_count(part));
    }
    policy_remove(policy, node);
}

void policy_resize(struct policy *policy, struct policy_node *node, int64_t change)
{
    node->bytes += (uint64_t)change;
    if (node->member) {
        policy->bytes[node->part] += (uint64_t)change;
        policy->held_bytes[node->part] += node->held ? (uint64_t)change : 0;
        policy->orders[node->part].small_bytes += node->place == IN_SMALL ? (uint64_t)change : 0;
    }
}

void policy_hand_over(struct policy *from, struct policy *to, struct policy_node *node)
{
    unsigned frequency = node->place == IN_HEAP ? 0 : node->frequency;

    if (!node->member) {
        return;
    }
    policy_remove(from, node);
    add_member(to, node, (enum place)node->place);
    if (node->place != IN_HEAP) {
        node->frequency = frequency;
    }
}

void policy_relocate(struct policy *policy, const struct policy_node *from, struct policy_node *to)
{
    *to = *from;
    if (to->member && to->place == IN_HEAP && !to->aside) {
        heap_place(&policy->orders[to->part].heap, to, to->position);
    } else if (to->member) {
        to->link.prev->next = to->link.next->prev = &to->link;
    }
}

/* --- Victims --- */

static struct policy_node *queue_head(const struct order *order, enum place place)
{
    if (place == IN_HEAP) {
        return order->heap.count > 0 ? order->heap.nodes[0] : NULL;
    }
    return list_empty(&order->queues[place])
               ? NULL
               : container_of(order->queues[place].next, struct policy_node, link);
}

/* Return the least recently read head of the queues in bit mask @places. */
static struct policy_node *oldest_head(const struct order *order, unsigned places)
{
    struct policy_node *found = NULL;

    for (unsigned place = 0; place <= IN_HEAP; place++) {
        struct policy_node *node = (places >> place & 1) != 0 ? queue_head(order, place) : NULL;

        found = node != NULL && (found == NULL || node->time < found->time) ? node : found;
    }
    return found;
}

static struct policy_node *coldest_by_age(const struct order *order, const struct reuse *reuse)
{
    struct policy_node *node = queue_head(order, IN_MAIN), *doubled = queue_head(order, IN_DOUBLED);

    if (node == NULL || doubled == NULL) {
        return node != NULL ? node : doubled;
    }
    return node->time < doubled->time && !reuse_keeps(reuse, node->time) ? node : doubled;
}

/* Find the s3fifo victim, requeuing members that were reread. The victim stays first until it is
 * removed or read. */
static struct policy_node *coldest_by_s3fifo(struct policy *policy, unsigned index)
{
    struct order *order = &policy->orders[index];

    for (unsigned steps = 0;; steps++) {
        struct policy_node *small = queue_head(order, IN_SMALL), *node = queue_head(order, IN_MAIN);
        unsigned frequency;

        if (small != NULL &&
            (node == NULL || order->small_bytes >= policy->bytes[index] / SMALL_PART)) {
            node = small;
        }
        if (node == NULL || node->frequency == 0 || steps == STEPS_MAX) {
            return node;
        }
        frequency = node == small ? 0 : node->frequency - 1;
        requeue_node(policy, node, IN_MAIN);
        node->frequency = frequency;
    }
}

/* Return a part's victim. Members still queued under a previous policy go first. */
static struct policy_node *coldest_of(struct policy *policy, unsigned index)
{
    const struct cache_part *part = &policy->parts->at[index];
    const struct order *order = &policy->orders[index];
    struct policy_node *left;

    switch (part->rule.kind) {
    case POLICY_LRFU:
        left = oldest_head(order, ~(1u << IN_HEAP));
        return left != NULL ? left : queue_head(order, IN_HEAP);
    case POLICY_S3FIFO:
        left = oldest_head(order, 1u << IN_HEAP | 1u << IN_DOUBLED);
        return left != NULL ? left : coldest_by_s3fifo(policy, index);
    default:
        left = oldest_head(order, 1u << IN_HEAP | 1u << IN_SMALL);
        return left != NULL ? left : coldest_by_age(order, part->reuse);
    }
}

static void compute_excess(const struct policy *policy, struct part_excess *out_excess)
{
    uint64_t bytes[CACHE_PARTS_MAX];

    for (unsigned i = 0; i < policy->parts->count; i++) {
        bytes[i] = policy->bytes[i] - policy->held_bytes[i];
    }
    cache_parts_weigh(policy->parts, bytes, out_excess);
}

#define ANY_POOL CACHE_PARTS_MAX

/* Among parts with evictable members, return the one most over its share in the pool most over its
 * share, or CACHE_PARTS_MAX if there is none. */
static unsigned fullest_part(const struct policy *policy, const struct part_excess *excess,
                             unsigned pool)
{
    unsigned fullest = CACHE_PARTS_MAX;

    for (unsigned i = 0; i < policy->parts->count; i++) {
        if ((pool != ANY_POOL && policy->parts->at[i].rule.pool != pool) ||
            oldest_head(&policy->orders[i], ~0u) == NULL) {
            continue;
        }
        if (fullest == CACHE_PARTS_MAX || excess[i].pool > excess[fullest].pool ||
            (excess[i].pool >= excess[fullest].pool && excess[i].part > excess[fullest].part)) {
            fullest = i;
        }
    }
    return fullest;
}

struct policy_node *policy_coldest(struct policy *policy)
{
    struct part_excess excess[CACHE_PARTS_MAX];
    unsigned fullest;

    compute_excess(policy, excess);
    fullest = fullest_part(policy, excess, ANY_POOL);
    return fullest == CACHE_PARTS_MAX ? NULL : coldest_of(policy, fullest);
}

bool policy_replaces(struct policy *policy, const struct policy_node *added)
{
    const struct cache_part *part = part_of(policy, added);
    struct part_excess excess[CACHE_PARTS_MAX];
    const struct policy_node *node;
    unsigned fullest;

    compute_excess(policy, excess);
    fullest = fullest_part(policy, excess, ANY_POOL);
    if (fullest == CACHE_PARTS_MAX || !may_keep(part->rule.kind)) {
        return fullest != CACHE_PARTS_MAX;
    }
    /* Evict from other parts as long as this one stays within its share. */
    if (policy->parts->at[fullest].rule.pool != part->rule.pool) {
        if (excess[added->part].pool + (double)added->bytes <= 0) {
            return true;
        }
        fullest = fullest_part(policy, excess, part->rule.pool);
    }
    if (fullest != CACHE_PARTS_MAX && fullest != added->part &&
        excess[added->part].part + (double)added->bytes <= 0) {
        return true;
    }
    node = coldest_of(policy, added->part);
    return node != NULL &&
           ((node->doubled && !added->doubled) || !reuse_keeps(part->reuse, node->time));
}

void policy_set_aside(struct policy *policy, struct policy_node *node)
{
    ALX_ASSERT(node->member && !node->aside);
    unlink_node(policy, node);
    node->aside = true;
    list_push_back(&policy->aside, &node->link);
}

void policy_restore_aside(struct policy *policy)
{
    while (!list_empty(&policy->aside)) {
        struct policy_node *hottest = container_of(policy->aside.prev, struct policy_node, link);
        struct order *order = &policy->orders[hottest->part];

        list_remove(&hottest->link);
        hottest->aside = false;
        if (hottest->place == IN_HEAP) {
            heap_push(&order->heap, hottest);
        } else {
            list_push_front(&order->queues[hottest->place], &hottest->link);
        }
    }
}

size_t policy_count(const struct policy *policy)
{
    return policy->count;
}

enum policy_kind policy_kind_parse(const char *name)
{
    /* The evictors of older releases map to the annotators; Greedy and PartialLRU to LRU. */
    return strcmp(name, "AUTO") == 0       ? POLICY_AUTO
           : strncmp(name, "LRFU", 4) == 0 ? POLICY_LRFU
                                           : POLICY_LRU;
}
