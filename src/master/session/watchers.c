/* Cache invalidation. watchers_on_change() queues an invalidation for each client that may have
 * cached the inode. The client receives it in its long poll and acknowledges it with the next poll.
 * watchers_wait() delays the reply to the change until every such client has acknowledged or timed
 * out.
 *
 *   unsent -- reply_to_poll() --> sent -- next poll --> acknowledged
 *
 * An unsent or sent invalidation also ends when the client times out (watchers_tick()). */
#include "master/session/watchers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "common/base/random.h"

#define SLOTS 65536u     /* directory hash slots; 512 KiB per table */
#define EVENTS_MAX 1000u /* per reply; beyond that the client drops its whole cache */
#define ALL_CLIENTS UINT64_MAX

/* A change with unacknowledged invalidations. */
struct pending {
    struct list_node link; /* in watchers->pending, in the order of changes */
    uint64_t change;
    unsigned unacked; /* invalidations outstanding */
    struct list_node waits;
};

struct invalidation {
    struct watch_event event;
    struct pending *pending; /* NULL: no longer waited for */
    uint64_t until_ms;       /* when the client's cached copy expires */
    char path[];
};

struct watcher {
    struct list_node link;
    uint64_t client;
    struct watch_poll *long_poll; /* the held long poll; NULL: none */
    uint64_t polled_ms;
    uint64_t trusted_until_ms; /* according to the replies so far */
    uint64_t number;           /* of the last reply */
    bool everything;           /* missed an event and must drop its whole cache */
    bool unknown;              /* may have cached replies of another master */
    bool keeps;                /* see watch_poll.keeps */
    struct list_node unsent, sent;
    unsigned unsent_count;
};

/* For each directory, a bit per client that may cache it. Namespace readers set bits; all other
 * access needs the namespace's write lock. The second table is the previous generation. */
struct reader_table {
    _Atomic uint64_t *bits[2];
    unsigned generation;
    uint64_t rotated_ms;
};

struct watchers {
    const struct clock *clock;
    pthread_mutex_t lock;
    struct list_node all;
    _Atomic unsigned count; /* of @all */
    struct list_node pending;
    _Atomic unsigned pending_count;
    bool stopping;
    struct reader_table known;
    struct reader_table kept; /* for clients with long cache timeouts */
    _Atomic uint64_t keepers; /* the bits of those clients */
    uint64_t kept_bits;       /* the bits that may be set in @kept */
};

static bool reader_table_init(struct reader_table *reader_table)
{
    for (unsigned i = 0; i < 2; i++) {
        reader_table->bits[i] = calloc(SLOTS, sizeof(*reader_table->bits[i]));
    }
    return reader_table->bits[0] != NULL && reader_table->bits[1] != NULL;
}

static void reader_table_deinit(struct reader_table *reader_table)
{
    free(reader_table->bits[0]);
    free(reader_table->bits[1]);
}

struct watchers *watchers_new(const struct clock *clock)
{
    struct watchers *watchers = calloc(1, sizeof(*watchers));

    if (watchers == NULL) {
        return NULL;
    }
    watchers->clock = clock;
    (void)pthread_mutex_init(&watchers->lock, NULL); /* cannot fail with default attributes */
    list_init(&watchers->all);
    list_init(&watchers->pending);
    if (!reader_table_init(&watchers->known) || !reader_table_init(&watchers->kept)) {
        watchers_free(watchers);
        return NULL;
    }
    return watchers;
}

/* --- Invalidations. Under the lock; waiters that are done move to @ready. --- */

static void release_invalidation(struct watchers *watchers, struct invalidation *invalidation,
                                 struct list_node *ready)
{
    struct pending *pending = invalidation->pending;

    invalidation->pending = NULL;
    if (pending == NULL) {
        return;
    }
    ALX_ASSERT(pending->unacked > 0);
    if (--pending->unacked == 0) {
        list_splice_back(ready, &pending->waits);
        list_remove(&pending->link);
        free(pending);
        atomic_fetch_sub(&watchers->pending_count, 1);
    }
}

static void ack_invalidations(struct watchers *watchers, struct list_node *invalidations,
                              struct list_node *ready)
{
    for (struct list_node *at; (at = list_pop_front(invalidations)) != NULL;) {
        struct invalidation *invalidation = container_of(at, struct invalidation, event.link);

        release_invalidation(watchers, invalidation, ready);
        free(invalidation);
    }
}

static struct pending *find_pending(const struct watchers *watchers, uint64_t change)
{
    for (struct list_node *at = watchers->pending.prev; at != &watchers->pending; at = at->prev) {
        struct pending *pending = container_of(at, struct pending, link);

        if (pending->change <= change) {
            return pending->change == change ? pending : NULL;
        }
    }
    return NULL;
}

/* Find or append the record of the newest change. Returns NULL when memory runs out. */
static struct pending *get_pending(struct watchers *watchers, uint64_t change)
{
    struct pending *pending = find_pending(watchers, change);

    if (pending == NULL && (pending = calloc(1, sizeof(*pending))) != NULL) {
        pending->change = change;
        list_init(&pending->waits);
        list_push_back(&watchers->pending, &pending->link);
        atomic_fetch_add(&watchers->pending_count, 1);
    }
    return pending;
}

static void queue_invalidation(struct watchers *watchers, struct watcher *watcher, uint64_t change,
                               const struct watch_event *event)
{
    size_t bytes = strlen(event->path) + 1;
    struct invalidation *invalidation = NULL;
    struct pending *pending = NULL;

    /* A client that timed out has dropped its cache, and must not trust it again. */
    if (clock_mono_ms(watchers->clock) < watcher->trusted_until_ms &&
        (invalidation = malloc(sizeof(*invalidation) + bytes)) != NULL &&
        (pending = get_pending(watchers, change)) == NULL) {
        free(invalidation);
    }
    if (pending == NULL) { /* also when out of memory; the change cannot wait then */
        watcher->everything = true;
        return;
    }
    *invalidation = (struct invalidation){
        .event = *event, .pending = pending, .until_ms = watcher->trusted_until_ms};
    memcpy(invalidation->path, event->path, bytes);
    invalidation->event.path = invalidation->path;
    pending->unacked++;
    list_push_back(&watcher->unsent, &invalidation->event.link);
    watcher->everything = watcher->everything || ++watcher->unsent_count > EVENTS_MAX;
}

/* --- Long polls. Under the lock. --- */

/* The client counts trust_ms from when it sent the poll, which is before the poll arrived. */
static void reply_to_poll(const struct watchers *watchers, struct watcher *watcher)
{
    struct watch_poll *long_poll = watcher->long_poll;
    uint64_t now_ms = clock_mono_ms(watchers->clock);
    struct list_node nothing;

    list_init(&nothing);
    watcher->long_poll = NULL;
    long_poll->number = ++watcher->number;
    long_poll->trust_ms = (uint32_t)(now_ms - watcher->polled_ms) + WATCH_TRUST_MS;
    long_poll->everything = watcher->everything;
    long_poll->answer(long_poll, watcher->everything ? &nothing : &watcher->unsent);
    list_splice_back(&watcher->sent, &watcher->unsent);
    watcher->unsent_count = 0;
    watcher->everything = false;
    watcher->trusted_until_ms = now_ms + WATCH_GONE_MS;
}

static void replace_poll(struct watcher *watcher)
{
    struct watch_poll *long_poll = watcher->long_poll;

    if (long_poll != NULL) {
        struct list_node nothing;

        list_init(&nothing);
        watcher->long_poll = NULL;
        long_poll->replaced = true;
        long_poll->answer(long_poll, &nothing);
    }
}

static bool must_reply(const struct watchers *watchers, const struct watcher *watcher)
{
    return watcher->everything || !list_empty(&watcher->unsent) || watchers->stopping;
}

static void flush_events(struct watchers *watchers)
{
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->long_poll != NULL && must_reply(watchers, watcher)) {
            reply_to_poll(watchers, watcher);
        }
    }
}

static struct watcher *find_watcher(const struct watchers *watchers, uint64_t client)
{
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->client == client) {
            return watcher;
        }
    }
    return NULL;
}

/* NULL when memory runs out. */
static struct watcher *add_watcher(struct watchers *watchers, uint64_t client)
{
    struct watcher *watcher = calloc(1, sizeof(*watcher));

    if (watcher != NULL) {
        watcher->client = client;
        watcher->everything = true;
        /* The client may still acknowledge a reply of another master. Start at a random number so
         * that this is not mistaken for the acknowledgment of a lost reply of ours. */
        random_fill(&watcher->number, sizeof(watcher->number));
        list_init(&watcher->unsent);
        list_init(&watcher->sent);
        list_push_back(&watchers->all, &watcher->link);
        atomic_fetch_add(&watchers->count, 1);
    }
    return watcher;
}

static uint64_t bit_of(uint64_t client)
{
    return UINT64_C(1) << (hash_u64(client) % 64);
}

static void count_keepers(struct watchers *watchers)
{
    uint64_t keepers = 0;

    list_for_each (at, &watchers->all) {
        const struct watcher *watcher = container_of(at, struct watcher, link);

        keepers |= watcher->keeps ? bit_of(watcher->client) : 0;
    }
    atomic_store(&watchers->keepers, keepers);
}

static void drop_watcher(struct watchers *watchers, struct watcher *watcher,
                         struct list_node *ready)
{
    replace_poll(watcher);
    ack_invalidations(watchers, &watcher->sent, ready);
    ack_invalidations(watchers, &watcher->unsent, ready);
    list_remove(&watcher->link);
    free(watcher);
    atomic_fetch_sub(&watchers->count, 1);
    count_keepers(watchers);
}

static void unlock(struct watchers *watchers, struct list_node *ready)
{
    (void)pthread_mutex_unlock(&watchers->lock);
    for (struct list_node *at; (at = list_pop_front(ready)) != NULL;) {
        struct watch_wait *wait = container_of(at, struct watch_wait, link);

        wait->done(wait);
    }
}

static void lock(struct watchers *watchers, struct list_node *ready)
{
    list_init(ready);
    (void)pthread_mutex_lock(&watchers->lock);
}

static void accept_poll(struct watchers *watchers, struct watcher *watcher,
                        struct watch_poll *long_poll, struct list_node *ready)
{
    replace_poll(watcher);
    watcher->long_poll = long_poll;
    watcher->polled_ms = clock_mono_ms(watchers->clock);
    if (long_poll->keeps && !watcher->keeps) { /* before a reply lets it cache anything */
        watcher->keeps = true;
        count_keepers(watchers);
    }
    if (long_poll->known == watcher->number) {
        ack_invalidations(watchers, &watcher->sent, ready);
        watcher->unknown = false;
    } else {
        watcher->everything = true; /* the last reply may have been lost */
    }
    if (must_reply(watchers, watcher)) {
        reply_to_poll(watchers, watcher);
    }
}

bool watchers_poll(struct watchers *watchers, struct watch_poll *long_poll)
{
    struct list_node ready;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find_watcher(watchers, long_poll->client);
    if (watcher != NULL) {
        accept_poll(watchers, watcher, long_poll, &ready);
    }
    unlock(watchers, &ready);
    return watcher != NULL;
}

void watchers_add(struct watchers *watchers, struct watch_poll *long_poll)
{
    struct list_node ready, nothing;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find_watcher(watchers, long_poll->client);
    if (watcher == NULL) {
        watcher = add_watcher(watchers, long_poll->client);
    }
    if (watcher != NULL) {
        accept_poll(watchers, watcher, long_poll, &ready);
    } else {
        list_init(&nothing);
        long_poll->replaced = true;
        long_poll->answer(long_poll, &nothing);
    }
    unlock(watchers, &ready);
}

bool watchers_have(struct watchers *watchers, uint64_t client)
{
    bool have;

    (void)pthread_mutex_lock(&watchers->lock);
    have = find_watcher(watchers, client) != NULL;
    (void)pthread_mutex_unlock(&watchers->lock);
    return have;
}

void watchers_leave(struct watchers *watchers, uint64_t client)
{
    struct list_node ready;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find_watcher(watchers, client);
    if (watcher != NULL) {
        drop_watcher(watchers, watcher, &ready);
    }
    unlock(watchers, &ready);
}

static void release_overdue(struct watchers *watchers, struct list_node *invalidations,
                            uint64_t now_ms, struct list_node *ready)
{
    list_for_each (at, invalidations) {
        struct invalidation *invalidation = container_of(at, struct invalidation, event.link);

        if (now_ms < invalidation->until_ms) {
            return; /* the rest expire later */
        }
        release_invalidation(watchers, invalidation, ready);
    }
}

void watchers_tick(struct watchers *watchers, void (*gone)(void *context, uint64_t client),
                   void *context)
{
    uint64_t now_ms = clock_mono_ms(watchers->clock);
    struct list_node ready;

    lock(watchers, &ready);
    list_for_each_safe (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->long_poll != NULL &&
            (must_reply(watchers, watcher) || now_ms >= watcher->polled_ms + WATCH_HOLD_MS)) {
            reply_to_poll(watchers, watcher);
        }
        release_overdue(watchers, &watcher->sent, now_ms, &ready);
        release_overdue(watchers, &watcher->unsent, now_ms, &ready);
        if (watcher->long_poll == NULL && now_ms >= watcher->trusted_until_ms) {
            gone(context, watcher->client);
            drop_watcher(watchers, watcher, &ready);
        }
    }
    unlock(watchers, &ready);
}

void watchers_lead(struct watchers *watchers, const uint64_t *clients, size_t count)
{
    uint64_t now_ms = clock_mono_ms(watchers->clock);
    struct list_node ready;

    lock(watchers, &ready);
    while (!list_empty(&watchers->all)) { /* from an earlier term */
        drop_watcher(watchers, container_of(watchers->all.next, struct watcher, link), &ready);
    }
    for (size_t i = 0; i < count; i++) {
        struct watcher *watcher = add_watcher(watchers, clients[i]);

        if (watcher != NULL) {
            watcher->unknown = true;
            watcher->trusted_until_ms = now_ms + WATCH_GONE_MS;
        }
    }
    unlock(watchers, &ready);
}

void watchers_stop(struct watchers *watchers)
{
    struct list_node ready;

    lock(watchers, &ready);
    watchers->stopping = true;
    flush_events(watchers);
    unlock(watchers, &ready);
}

void watchers_free(struct watchers *watchers)
{
    if (watchers != NULL) {
        watchers_lead(watchers, NULL, 0);
        ALX_ASSERT(list_empty(&watchers->pending));
        reader_table_deinit(&watchers->known);
        reader_table_deinit(&watchers->kept);
        (void)pthread_mutex_destroy(&watchers->lock);
        free(watchers);
    }
}

/* --- What clients cache --- */

static size_t slot_of(uint64_t directory_id)
{
    return hash_u64(directory_id) % SLOTS;
}

/* Return the directory under which readers of @inode are tracked. */
static uint64_t directory_of(const struct inode_view *inode)
{
    return inode->directory ? inode->id : inode->parent_id;
}

static void set_reader(struct reader_table *reader_table, size_t slot, uint64_t bit)
{
    _Atomic uint64_t *bits = &reader_table->bits[reader_table->generation][slot];

    if ((atomic_load_explicit(bits, memory_order_relaxed) & bit) == 0) {
        atomic_fetch_or(bits, bit);
    }
}

void watchers_track_reader(struct watchers *watchers, uint64_t client,
                           const struct inode_view *inode)
{
    size_t slot;
    uint64_t bit;

    if (client == 0 || atomic_load_explicit(&watchers->count, memory_order_relaxed) == 0) {
        return;
    }
    slot = slot_of(directory_of(inode));
    bit = bit_of(client);
    set_reader(&watchers->known, slot, bit);
    if ((atomic_load(&watchers->keepers) & bit) != 0) {
        set_reader(&watchers->kept, slot, bit);
    }
}

static uint64_t readers_in_slot(const struct reader_table *reader_table, size_t slot)
{
    return atomic_load(&reader_table->bits[0][slot]) | atomic_load(&reader_table->bits[1][slot]);
}

static uint64_t readers_of(const struct watchers *watchers, uint64_t directory_id)
{
    size_t slot = slot_of(directory_id);

    return readers_in_slot(&watchers->known, slot) | readers_in_slot(&watchers->kept, slot);
}

/* Clear the bits of clients that have left. */
static void clear_kept(struct watchers *watchers)
{
    uint64_t keepers = atomic_load(&watchers->keepers);

    if (watchers->kept_bits != keepers) {
        for (size_t i = 0; i < SLOTS; i++) {
            atomic_fetch_and(&watchers->kept.bits[0][i], keepers);
            atomic_fetch_and(&watchers->kept.bits[1][i], keepers);
        }
    }
    watchers->kept_bits = keepers;
}

/* Start a new generation every @after_ms. A bit is dropped by the second rotation after it is
 * set. */
static bool rotate_table(struct reader_table *reader_table, uint64_t now_ms, uint64_t after_ms)
{
    if (now_ms < reader_table->rotated_ms + after_ms) {
        return false;
    }
    reader_table->generation ^= 1;
    reader_table->rotated_ms = now_ms;
    memset((void *)reader_table->bits[reader_table->generation], 0, SLOTS * sizeof(uint64_t));
    return true;
}

static bool is_renamed(const struct inode_view *before, const struct inode_view *after)
{
    return after == NULL || after->parent_id != before->parent_id ||
           (after->name != before->name && strcmp(after->name, before->name) != 0);
}

/* Return true if stat(2) would differ, or if the file has become readable from the UFS. Clients do
 * not cache incomplete files. */
static bool looks_different(const struct inode_view *before, const struct inode_view *after)
{
    return before->completed &&
           ((after->persistence == INODE_PERSISTED && before->persistence != INODE_PERSISTED) ||
            after->change_ns != before->change_ns || after->mode != before->mode ||
            after->modification_ns != before->modification_ns ||
            after->length_bytes != before->length_bytes ||
            strcmp(after->owner, before->owner) != 0 || strcmp(after->group, before->group) != 0);
}

/* Return true if some users may have lost access to the subtree. Clients do not recheck the
 * directory when they use cached entries below it. */
static bool restricts_access(const struct inode_view *before, const struct inode_view *after)
{
    return before->directory && before->length_bytes > 0 && after != NULL &&
           ((before->mode & ~after->mode & 0111u) != 0 ||
            strcmp(after->owner, before->owner) != 0 || strcmp(after->group, before->group) != 0 ||
            after->has_opt_attrs != before->has_opt_attrs ||
            (after->has_opt_attrs &&
             (after->opt_attrs_bytes != before->opt_attrs_bytes ||
              memcmp(after->opt_attrs, before->opt_attrs, after->opt_attrs_bytes) != 0)));
}

/* Queue @event for the clients in @bits, except the one that made the change. The path is computed
 * only if needed. */
static void notify_clients(struct watchers *watchers, const struct namespace *ns,
                           const struct namespace_notice *notice, uint64_t bits,
                           struct watch_event *event)
{
    char path[PATH_BUFFER_BYTES];

    event->file_id = notice->before->id;
    event->path = path;
    path[0] = '\0';
    (void)pthread_mutex_lock(&watchers->lock);
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->client == notice->client ||
            !(watcher->unknown || (bits & bit_of(watcher->client)) != 0)) {
            continue;
        }
        if (path[0] == '\0' && !namespace_path(ns, event->file_id, path)) {
            break; /* in a deleted tree, whose root was already invalidated */
        }
        queue_invalidation(watchers, watcher, notice->change, event);
    }
    (void)pthread_mutex_unlock(&watchers->lock);
}

void watchers_on_change(struct watchers *watchers, const struct namespace *ns,
                        const struct namespace_notice *notice)
{
    const struct inode_view *before = notice->before;
    struct watch_event event = {0};
    uint64_t bits, now_ms;

    if (atomic_load_explicit(&watchers->count, memory_order_relaxed) == 0) {
        return;
    }
    now_ms = clock_mono_ms(watchers->clock);
    if (rotate_table(&watchers->known, now_ms, WATCH_GONE_MS)) {
        clear_kept(watchers);
        (void)rotate_table(&watchers->kept, now_ms, WATCH_KEPT_MS);
    }
    if (notice->after != NULL) {
        watchers_track_reader(watchers, notice->client, notice->after);
    }
    if (before == NULL) {
        return;
    }
    event.renamed = is_renamed(before, notice->after);
    event.grows = notice->grows;
    event.below = event.renamed ? before->directory && before->length_bytes > 0
                                : restricts_access(before, notice->after);
    if (!event.renamed && !looks_different(before, notice->after)) {
        return;
    }
    bits = event.below ? ALL_CLIENTS : readers_of(watchers, directory_of(before));
    if (event.renamed) {
        bits |= readers_of(watchers, before->parent_id);
    }
    notify_clients(watchers, ns, notice, bits, &event);
}

/* --- Waiting --- */

bool watchers_wait(struct watchers *watchers, uint64_t change, struct watch_wait *wait)
{
    struct list_node ready;
    struct pending *pending;

    if (atomic_load(&watchers->pending_count) == 0) {
        return false;
    }
    lock(watchers, &ready);
    flush_events(watchers);
    pending = find_pending(watchers, change);
    if (pending != NULL) {
        list_push_back(&pending->waits, &wait->link);
    }
    unlock(watchers, &ready);
    return pending != NULL;
}

bool watchers_wait_all(struct watchers *watchers, struct watch_wait *wait)
{
    const struct watch_event nothing = {.path = ""};
    uint64_t change;
    struct list_node ready;

    if (atomic_load(&watchers->count) == 0) {
        return false;
    }
    lock(watchers, &ready);
    /* Polls and replies are ordered, so acknowledging this event covers all earlier ones. */
    change = list_empty(&watchers->pending)
                 ? 0
                 : container_of(watchers->pending.prev, struct pending, link)->change;
    list_for_each (at, &watchers->all) {
        queue_invalidation(watchers, container_of(at, struct watcher, link), change, &nothing);
    }
    unlock(watchers, &ready);
    return watchers_wait(watchers, change, wait);
}
