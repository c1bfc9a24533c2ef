/* Happy path: watchers_see() finds out who may remember what changes, and owes each of them the news;
 * watchers_wait() answers their questions with it, and holds up who made the change; their next
 * questions pay, and the last one lets him go on.
 *
 * What a client owes an answer for:
 *
 *   unsent -- answer_question() --> sent -- the next question --> paid
 *
 * Both end without it when the client's time is over (watchers_tick()). */
#include "master/session/watchers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "common/base/random.h"

#define SLOTS 65536u   /* of directories: 512 KiB for each table */
#define NEWS_MAX 1000u /* in one answer; with more, the client forgets all */
#define EVERYBODY UINT64_MAX

/* A change that somebody has to hear of. */
struct told {
    struct list_node link; /* in watchers->told, in the order of changes */
    uint64_t change;
    unsigned owed; /* debts */
    struct list_node waits;
};

struct debt {
    struct watch_event news;
    struct told *told; /* NULL: nobody waits for it any more */
    uint64_t until_ms; /* then the client remembers nothing of it */
    char path[];
};

struct watcher {
    struct list_node link;
    uint64_t client;
    struct watch_question *question; /* held; NULL: none */
    uint64_t asked_ms;
    uint64_t trusted_until_ms; /* by what was answered so far */
    uint64_t number;           /* of the last answer */
    bool everything;           /* it has missed something: it must forget all */
    bool unknown;              /* another master told it things, which it may still remember */
    bool keeps;                /* as in its questions */
    struct list_node unsent, sent;
    unsigned unsent_count;
};

/* Who knows something of a directory: a bit for each client. Set by readers of the namespace; all else under its write
 * lock. The older table keeps what was set before the last turn. */
struct sightings {
    _Atomic uint64_t *bits[2];
    unsigned turn;
    uint64_t turned_ms;
};

struct watchers {
    const struct clock *clock;
    pthread_mutex_t lock;
    struct list_node all;
    _Atomic unsigned count; /* of @all */
    struct list_node told;
    _Atomic unsigned told_count;
    bool stopping;
    struct sightings known;
    struct sightings kept;    /* by clients that keep what they know ... */
    _Atomic uint64_t keepers; /* ... their bits ... */
    uint64_t kept_bits;       /* ... and those that @kept may have */
};

static bool sightings_init(struct sightings *sightings)
{
    for (unsigned i = 0; i < 2; i++) {
        sightings->bits[i] = calloc(SLOTS, sizeof(*sightings->bits[i]));
    }
    return sightings->bits[0] != NULL && sightings->bits[1] != NULL;
}

static void sightings_deinit(struct sightings *sightings)
{
    free(sightings->bits[0]);
    free(sightings->bits[1]);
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
    list_init(&watchers->told);
    if (!sightings_init(&watchers->known) || !sightings_init(&watchers->kept)) {
        watchers_free(watchers);
        return NULL;
    }
    return watchers;
}

/* --- Debts: under the lock. Who need not wait any more is put on @ready. --- */

static void settle(struct watchers *watchers, struct debt *debt, struct list_node *ready)
{
    struct told *told = debt->told;

    debt->told = NULL;
    if (told == NULL) {
        return;
    }
    ALX_ASSERT(told->owed > 0);
    if (--told->owed == 0) {
        list_splice_back(ready, &told->waits);
        list_remove(&told->link);
        free(told);
        atomic_fetch_sub(&watchers->told_count, 1);
    }
}

static void pay(struct watchers *watchers, struct list_node *debts, struct list_node *ready)
{
    for (struct list_node *at; (at = list_pop_front(debts)) != NULL;) {
        struct debt *debt = container_of(at, struct debt, news.link);

        settle(watchers, debt, ready);
        free(debt);
    }
}

static struct told *find_told(const struct watchers *watchers, uint64_t change)
{
    for (struct list_node *at = watchers->told.prev; at != &watchers->told; at = at->prev) {
        struct told *told = container_of(at, struct told, link);

        if (told->change <= change) {
            return told->change == change ? told : NULL;
        }
    }
    return NULL;
}

/* The newest, made when it is not there. NULL when memory runs out. */
static struct told *get_told(struct watchers *watchers, uint64_t change)
{
    struct told *told = find_told(watchers, change);

    if (told == NULL && (told = calloc(1, sizeof(*told))) != NULL) {
        told->change = change;
        list_init(&told->waits);
        list_push_back(&watchers->told, &told->link);
        atomic_fetch_add(&watchers->told_count, 1);
    }
    return told;
}

static void owe(struct watchers *watchers, struct watcher *watcher, uint64_t change,
                const struct watch_event *news)
{
    size_t bytes = strlen(news->path) + 1;
    struct debt *debt = NULL;
    struct told *told = NULL;

    /* Silent for too long, it remembers nothing, and must not begin to trust its memory again. */
    if (clock_mono_ms(watchers->clock) < watcher->trusted_until_ms &&
        (debt = malloc(sizeof(*debt) + bytes)) != NULL &&
        (told = get_told(watchers, change)) == NULL) {
        free(debt);
    }
    if (told == NULL) { /* also without memory: then nobody can wait for it */
        watcher->everything = true;
        return;
    }
    *debt = (struct debt){.news = *news, .told = told, .until_ms = watcher->trusted_until_ms};
    memcpy(debt->path, news->path, bytes);
    debt->news.path = debt->path;
    told->owed++;
    list_push_back(&watcher->unsent, &debt->news.link);
    watcher->everything = watcher->everything || ++watcher->unsent_count > NEWS_MAX;
}

/* --- Questions: under the lock --- */

/* The client counts from when it sent the question, and that was before it came here. */
static void answer_question(const struct watchers *watchers, struct watcher *watcher)
{
    struct watch_question *question = watcher->question;
    uint64_t now_ms = clock_mono_ms(watchers->clock);
    struct list_node nothing;

    list_init(&nothing);
    watcher->question = NULL;
    question->number = ++watcher->number;
    question->trust_ms = (uint32_t)(now_ms - watcher->asked_ms) + WATCH_TRUST_MS;
    question->everything = watcher->everything;
    question->answer(question, watcher->everything ? &nothing : &watcher->unsent);
    list_splice_back(&watcher->sent, &watcher->unsent);
    watcher->unsent_count = 0;
    watcher->everything = false;
    watcher->trusted_until_ms = now_ms + WATCH_GONE_MS;
}

static void replace_question(struct watcher *watcher)
{
    struct watch_question *question = watcher->question;

    if (question != NULL) {
        struct list_node nothing;

        list_init(&nothing);
        watcher->question = NULL;
        question->replaced = true;
        question->answer(question, &nothing);
    }
}

static bool has_news(const struct watcher *watcher)
{
    return watcher->everything || !list_empty(&watcher->unsent);
}

static void tell_news(struct watchers *watchers)
{
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->question != NULL && has_news(watcher)) {
            answer_question(watchers, watcher);
        }
    }
}

static struct watcher *find(const struct watchers *watchers, uint64_t client)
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
static struct watcher *add(struct watchers *watchers, uint64_t client)
{
    struct watcher *watcher = calloc(1, sizeof(*watcher));

    if (watcher != NULL) {
        watcher->client = client;
        watcher->everything = true;
        /* The client may still name an answer of another master. Counted from 1, ours could get to that number while
         * they are lost on their way, and would seem to be heard. */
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

static void drop(struct watchers *watchers, struct watcher *watcher, struct list_node *ready)
{
    replace_question(watcher);
    pay(watchers, &watcher->sent, ready);
    pay(watchers, &watcher->unsent, ready);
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

static void ask(struct watchers *watchers, struct watcher *watcher, struct watch_question *question,
                struct list_node *ready)
{
    replace_question(watcher);
    watcher->question = question;
    watcher->asked_ms = clock_mono_ms(watchers->clock);
    if (question->keeps && !watcher->keeps) { /* before it is told that it may remember anything */
        watcher->keeps = true;
        count_keepers(watchers);
    }
    if (question->known == watcher->number) {
        pay(watchers, &watcher->sent, ready);
        watcher->unknown = false;
    } else {
        watcher->everything = true; /* the last answer may not have come there */
    }
    if (has_news(watcher) || watchers->stopping) {
        answer_question(watchers, watcher);
    }
}

bool watchers_ask(struct watchers *watchers, struct watch_question *question)
{
    struct list_node ready;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find(watchers, question->client);
    if (watcher != NULL) {
        ask(watchers, watcher, question, &ready);
    }
    unlock(watchers, &ready);
    return watcher != NULL;
}

void watchers_add(struct watchers *watchers, struct watch_question *question)
{
    struct list_node ready, nothing;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find(watchers, question->client);
    if (watcher == NULL) {
        watcher = add(watchers, question->client);
    }
    if (watcher != NULL) {
        ask(watchers, watcher, question, &ready);
    } else {
        list_init(&nothing);
        question->replaced = true;
        question->answer(question, &nothing);
    }
    unlock(watchers, &ready);
}

bool watchers_have(struct watchers *watchers, uint64_t client)
{
    bool have;

    (void)pthread_mutex_lock(&watchers->lock);
    have = find(watchers, client) != NULL;
    (void)pthread_mutex_unlock(&watchers->lock);
    return have;
}

void watchers_leave(struct watchers *watchers, uint64_t client)
{
    struct list_node ready;
    struct watcher *watcher;

    lock(watchers, &ready);
    watcher = find(watchers, client);
    if (watcher != NULL) {
        drop(watchers, watcher, &ready);
    }
    unlock(watchers, &ready);
}

static void settle_overdue(struct watchers *watchers, struct list_node *debts, uint64_t now_ms,
                           struct list_node *ready)
{
    list_for_each (at, debts) {
        struct debt *debt = container_of(at, struct debt, news.link);

        if (now_ms < debt->until_ms) {
            return; /* and so those that follow */
        }
        settle(watchers, debt, ready);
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

        if (watcher->question != NULL &&
            (has_news(watcher) || now_ms >= watcher->asked_ms + WATCH_HOLD_MS)) {
            answer_question(watchers, watcher);
        }
        settle_overdue(watchers, &watcher->sent, now_ms, &ready);
        settle_overdue(watchers, &watcher->unsent, now_ms, &ready);
        if (watcher->question == NULL && now_ms >= watcher->trusted_until_ms) {
            gone(context, watcher->client);
            drop(watchers, watcher, &ready);
        }
    }
    unlock(watchers, &ready);
}

void watchers_lead(struct watchers *watchers, const uint64_t *clients, size_t count)
{
    uint64_t now_ms = clock_mono_ms(watchers->clock);
    struct list_node ready;

    lock(watchers, &ready);
    while (!list_empty(&watchers->all)) { /* of an earlier time */
        drop(watchers, container_of(watchers->all.next, struct watcher, link), &ready);
    }
    for (size_t i = 0; i < count; i++) {
        struct watcher *watcher = add(watchers, clients[i]);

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
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->question != NULL) {
            answer_question(watchers, watcher);
        }
    }
    unlock(watchers, &ready);
}

void watchers_free(struct watchers *watchers)
{
    if (watchers != NULL) {
        watchers_lead(watchers, NULL, 0);
        ALX_ASSERT(list_empty(&watchers->told));
        sightings_deinit(&watchers->known);
        sightings_deinit(&watchers->kept);
        (void)pthread_mutex_destroy(&watchers->lock);
        free(watchers);
    }
}

/* --- What clients know --- */

static size_t slot_of(uint64_t directory_id)
{
    return hash_u64(directory_id) % SLOTS;
}

/* Where it is noted who knows something of it. */
static uint64_t directory_of(const struct inode_view *inode)
{
    return inode->directory ? inode->id : inode->parent_id;
}

static void note(struct sightings *sightings, size_t slot, uint64_t bit)
{
    _Atomic uint64_t *bits = &sightings->bits[sightings->turn][slot];

    if ((atomic_load_explicit(bits, memory_order_relaxed) & bit) == 0) {
        atomic_fetch_or(bits, bit);
    }
}

void watchers_know(struct watchers *watchers, uint64_t client, const struct inode_view *inode)
{
    size_t slot;
    uint64_t bit;

    if (client == 0 || atomic_load_explicit(&watchers->count, memory_order_relaxed) == 0) {
        return;
    }
    slot = slot_of(directory_of(inode));
    bit = bit_of(client);
    note(&watchers->known, slot, bit);
    if ((atomic_load(&watchers->keepers) & bit) != 0) {
        note(&watchers->kept, slot, bit);
    }
}

static uint64_t who_saw(const struct sightings *sightings, size_t slot)
{
    return atomic_load(&sightings->bits[0][slot]) | atomic_load(&sightings->bits[1][slot]);
}

static uint64_t who_knows(const struct watchers *watchers, uint64_t directory_id)
{
    size_t slot = slot_of(directory_id);

    return who_saw(&watchers->known, slot) | who_saw(&watchers->kept, slot);
}

/* Bits of those that have left. */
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

/* What was noted @after_ms ago, or earlier, is forgotten now or the next time. */
static bool turn(struct sightings *sightings, uint64_t now_ms, uint64_t after_ms)
{
    if (now_ms < sightings->turned_ms + after_ms) {
        return false;
    }
    sightings->turn ^= 1;
    sightings->turned_ms = now_ms;
    memset((void *)sightings->bits[sightings->turn], 0, SLOTS * sizeof(uint64_t));
    return true;
}

static bool is_renamed(const struct inode_view *before, const struct inode_view *after)
{
    return after == NULL || after->parent_id != before->parent_id ||
           (after->name != before->name && strcmp(after->name, before->name) != 0);
}

/* Would stat(2) say something else, or is it read otherwise: from its store by now? A file that is being written is
 * remembered by nobody. */
static bool looks_different(const struct inode_view *before, const struct inode_view *after)
{
    return before->completed &&
           ((after->persistence == INODE_PERSISTED && before->persistence != INODE_PERSISTED) ||
            after->change_ns != before->change_ns || after->mode != before->mode ||
            after->modification_ns != before->modification_ns ||
            after->length_bytes != before->length_bytes ||
            strcmp(after->owner, before->owner) != 0 || strcmp(after->group, before->group) != 0);
}

/* What lies below may be out of reach for some who knew it: nobody asks for that by the directory. */
static bool is_closed(const struct inode_view *before, const struct inode_view *after)
{
    return before->directory && before->length_bytes > 0 && after != NULL &&
           ((before->mode & ~after->mode & 0111u) != 0 ||
            strcmp(after->owner, before->owner) != 0 || strcmp(after->group, before->group) != 0 ||
            after->has_opt_attrs != before->has_opt_attrs ||
            (after->has_opt_attrs &&
             (after->opt_attrs_bytes != before->opt_attrs_bytes ||
              memcmp(after->opt_attrs, before->opt_attrs, after->opt_attrs_bytes) != 0)));
}

/* To the clients of @bits but the one that makes the change. The path is only worked out for somebody. */
static void tell(struct watchers *watchers, const struct namespace *ns,
                 const struct namespace_notice *notice, uint64_t bits, struct watch_event *news)
{
    char path[PATH_BUFFER_BYTES];

    news->file_id = notice->before->id;
    news->path = path;
    path[0] = '\0';
    (void)pthread_mutex_lock(&watchers->lock);
    list_for_each (at, &watchers->all) {
        struct watcher *watcher = container_of(at, struct watcher, link);

        if (watcher->client == notice->client ||
            !(watcher->unknown || (bits & bit_of(watcher->client)) != 0)) {
            continue;
        }
        if (path[0] == '\0' && !namespace_path(ns, news->file_id, path)) {
            break; /* of a deleted tree: that its top went was told */
        }
        owe(watchers, watcher, notice->change, news);
    }
    (void)pthread_mutex_unlock(&watchers->lock);
}

void watchers_see(struct watchers *watchers, const struct namespace *ns,
                  const struct namespace_notice *notice)
{
    const struct inode_view *before = notice->before;
    struct watch_event news = {0};
    uint64_t bits, now_ms;

    if (atomic_load_explicit(&watchers->count, memory_order_relaxed) == 0) {
        return;
    }
    now_ms = clock_mono_ms(watchers->clock);
    if (turn(&watchers->known, now_ms, WATCH_GONE_MS)) {
        clear_kept(watchers);
        (void)turn(&watchers->kept, now_ms, WATCH_KEPT_MS);
    }
    if (notice->after != NULL) {
        watchers_know(watchers, notice->client, notice->after);
    }
    if (before == NULL) {
        return;
    }
    news.renamed = is_renamed(before, notice->after);
    news.grows = notice->grows;
    news.below = news.renamed ? before->directory && before->length_bytes > 0
                              : is_closed(before, notice->after);
    if (!news.renamed && !looks_different(before, notice->after)) {
        return;
    }
    bits = news.below ? EVERYBODY : who_knows(watchers, directory_of(before));
    if (news.renamed) {
        bits |= who_knows(watchers, before->parent_id);
    }
    tell(watchers, ns, notice, bits, &news);
}

/* --- Waiting --- */

bool watchers_wait(struct watchers *watchers, uint64_t change, struct watch_wait *wait)
{
    struct list_node ready;
    struct told *told;

    if (atomic_load(&watchers->told_count) == 0) {
        return false;
    }
    lock(watchers, &ready);
    tell_news(watchers);
    told = find_told(watchers, change);
    if (told != NULL) {
        list_push_back(&told->waits, &wait->link);
    }
    unlock(watchers, &ready);
    return told != NULL;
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
    /* Answers and questions are in order: who has dealt with this one knows all before it. */
    change = list_empty(&watchers->told)
                 ? 0
                 : container_of(watchers->told.prev, struct told, link)->change;
    list_for_each (at, &watchers->all) {
        owe(watchers, container_of(at, struct watcher, link), change, &nothing);
    }
    unlock(watchers, &ready);
    return watchers_wait(watchers, change, wait);
}
