/* The first call with a name creates the metric, and later calls find it. Metrics are never
 * removed, so callers keep the pointer and update the value without a lock.
 *
 * metrics_list() copies the descriptions under the lock. The values are read afterwards, without
 * it. metrics_text.c renders them. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/metrics/metrics_internal.h"

/* A counter is sharded into cells of one cache line each, so that event loops on different cores do
 * not contend for one line. */
#define CELLS 8u
/* Per timer. Beyond this, events are recorded in the timer itself. */
#define PARTS_MAX 4096u

struct cell {
    _Alignas(64) _Atomic int64_t value;
};

static struct {
    pthread_mutex_t lock; /* protects the map, read/context and new parts, not values */
    struct map metrics;
    char *worker_host; /* NULL: not a worker */
    uint64_t since_ns; /* for mean rates: the start or the last clear */
} registry = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- registering ---- */

static void *must_alloc(void *memory)
{
    ALX_ASSERT(memory != NULL); /* metrics are created at startup, which may abort */
    return memory;
}

void metrics_set_worker_host(const char *host)
{
    (void)pthread_mutex_lock(&registry.lock);
    free(registry.worker_host);
    registry.worker_host = must_alloc(strdup(host));
    (void)pthread_mutex_unlock(&registry.lock);
}

/* Caller locks. */
static const char *make_shown_name(const char *name)
{
    char *out;

    if (registry.worker_host == NULL || strncmp(name, "Worker.", 7) != 0) {
        return must_alloc(strdup(name));
    }
    return must_alloc(asprintf(&out, "%s.%s", name, registry.worker_host) < 0 ? NULL : out);
}

static struct cell *make_cells(size_t count)
{
    struct cell *cells = must_alloc(aligned_alloc(64, count * sizeof(*cells)));

    for (size_t i = 0; i < count; i++) {
        atomic_init(&cells[i].value, 0);
    }
    return cells;
}

/* @series: see struct metric. */
static struct metric *make_metric(const char *name, const char *series, const char *help,
                                  enum metric_kind kind)
{
    struct metric *metric = must_alloc(calloc(1, sizeof(*metric)));
    bool named, kept;

    metric->name = must_alloc(strdup(name));
    metric->help = must_alloc(strdup(help));
    metric->shown_name = make_shown_name(name);
    metric->series = must_alloc(strdup(series));
    metric->kind = kind;
    named = metric_name_text(metric);
    ALX_ASSERT(named);
    if (kind == METRIC_TIMER) {
        metric->histogram = must_alloc(calloc(1, sizeof(*metric->histogram)));
    } else {
        metric->cells = make_cells(kind == METRIC_COUNTER ? CELLS : 1);
    }
    kept = map_put_text(&registry.metrics, metric->name, strlen(metric->name), metric);
    ALX_ASSERT(kept);
    return metric;
}

/* Caller locks. */
static struct metric *get_or_add_metric(const char *name, const char *help, enum metric_kind kind)
{
    struct metric *metric = map_get_text(&registry.metrics, name, strlen(name));

    if (registry.since_ns == 0) {
        registry.since_ns = clock_mono_ns(clock_real());
    }
    if (metric == NULL) {
        metric = make_metric(name, name, help, kind);
    }
    ALX_ASSERT(metric->kind == kind);
    return metric;
}

static struct metric *register_metric(const char *name, const char *help, enum metric_kind kind)
{
    struct metric *metric;

    (void)pthread_mutex_lock(&registry.lock);
    metric = get_or_add_metric(name, help, kind);
    (void)pthread_mutex_unlock(&registry.lock);
    return metric;
}

struct metric *metric_counter(const char *name, const char *help)
{
    return register_metric(name, help, METRIC_COUNTER);
}

struct metric *metric_counter_once(const char *name, const char *help)
{
    struct metric *metric;

    (void)pthread_mutex_lock(&registry.lock);
    metric = get_or_add_metric(name, help, METRIC_COUNTER);
    metric->is_exported_once = true;
    (void)pthread_mutex_unlock(&registry.lock);
    return metric;
}

static bool add_tag(struct buf *name, const char *tag, const char *of)
{
    bool ok = buf_printf(name, ".%s:", tag);

    for (; ok && *of != '\0'; of++) {
        ok = strchr("%/.", *of) != NULL || (*of & 0x80) != 0
                 ? buf_printf(name, "%%%02X", (unsigned)(uint8_t)*of)
                 : buf_append(name, of, 1);
    }
    return ok;
}

static struct metric *tagged_metric(enum metric_kind kind, const char *name, const char *tag,
                                    const char *of, const char *help)
{
    struct buf text = {0};
    const char *whole =
        buf_append_text(&text, name) && add_tag(&text, tag, of) ? buf_text(&text) : NULL;
    struct metric *metric = NULL;

    (void)pthread_mutex_lock(&registry.lock);
    if (whole != NULL && (registry.metrics.count < METRICS_MAX ||
                          map_get_text(&registry.metrics, whole, strlen(whole)) != NULL)) {
        metric = get_or_add_metric(whole, help, kind);
    }
    (void)pthread_mutex_unlock(&registry.lock);
    buf_deinit(&text);
    return metric;
}

struct metric *metric_counter_of(const char *name, const char *tag, const char *of,
                                 const char *help)
{
    return tagged_metric(METRIC_COUNTER, name, tag, of, help);
}

struct metric *metric_gauge_of(const char *name, const char *tag, const char *of, const char *help)
{
    return tagged_metric(METRIC_GAUGE, name, tag, of, help);
}

struct metric *metric_gauge(const char *name, const char *help)
{
    return register_metric(name, help, METRIC_GAUGE);
}

struct metric *metric_timer(const char *name, const char *help)
{
    return register_metric(name, help, METRIC_TIMER);
}

struct metric *metric_timer_part(struct metric *whole, const char *name,
                                 const struct metric_tag *tags)
{
    struct buf text = {0};
    bool ok = buf_append_text(&text, whole->name);
    struct metric *part = NULL;
    const char *series;

    for (; ok && tags->key != NULL; tags++) {
        ok = add_tag(&text, tags->key, tags->value);
    }
    series = ok ? buf_text(&text) : NULL;
    name = name != NULL ? name : series;
    (void)pthread_mutex_lock(&registry.lock);
    if (name != NULL) {
        part = map_get_text(&registry.metrics, name, strlen(name));
        ALX_ASSERT(part == NULL || part->is_part);
    }
    if (part == NULL && series != NULL && whole->part_count < PARTS_MAX) {
        part = make_metric(name, series, whole->help, METRIC_TIMER);
        part->is_part = true;
        part->next_part = atomic_load(&whole->parts);
        atomic_store(&whole->parts, part); /* readers need no lock */
        whole->part_count++;
    }
    (void)pthread_mutex_unlock(&registry.lock);
    buf_deinit(&text);
    return part != NULL ? part : whole;
}

/* Return the metric for @user, or NULL if it has to be created. */
static struct metric *find_share(struct metric *whole, const char *user)
{
    unsigned count = 0;

    for (struct metric *share = atomic_load(&whole->users); share != NULL;
         share = share->next_user) {
        if (strcmp(share->user, user) == 0) {
            return share;
        }
        count++;
    }
    return user[0] == '\0' || count >= METRIC_USERS_MAX ? whole : NULL;
}

/* Caller locks. NULL: out of memory. */
static struct metric *make_share(struct metric *whole, const char *user)
{
    struct buf text = {0};
    const char *name = buf_append_text(&text, whole->name) && add_tag(&text, "User", user)
                           ? buf_text(&text)
                           : NULL;
    struct metric *share = NULL;

    if (name != NULL) {
        share = make_metric(name, name, whole->help, whole->kind);
        share->user = must_alloc(strdup(user));
        share->is_exported_once = true;
        share->next_user = atomic_load(&whole->users);
        atomic_store(&whole->users, share); /* readers need no lock */
    }
    buf_deinit(&text);
    return share;
}

static struct metric *get_or_add_share(struct metric *whole, const char *user)
{
    struct metric *share = find_share(whole, user);

    if (share == NULL) {
        (void)pthread_mutex_lock(&registry.lock);
        share = find_share(whole, user);
        share = share != NULL ? share : make_share(whole, user);
        (void)pthread_mutex_unlock(&registry.lock);
    }
    return share != NULL ? share : whole;
}

struct metric *metric_timer_of_user(struct metric *timer, const char *user)
{
    return get_or_add_share(timer, user);
}

void metric_gauge_fn(const char *name, const char *help, int64_t (*read)(void *context),
                     void *context)
{
    struct metric *metric;

    (void)pthread_mutex_lock(&registry.lock);
    metric = get_or_add_metric(name, help, METRIC_GAUGE);
    metric->read = read;
    metric->context = context;
    (void)pthread_mutex_unlock(&registry.lock);
}

void metric_real_fn(const char *name, const char *help, double (*read)(void *context),
                    void *context)
{
    struct metric *metric;

    (void)pthread_mutex_lock(&registry.lock);
    metric = get_or_add_metric(name, help, METRIC_GAUGE);
    metric->read_real = read;
    metric->context = context;
    (void)pthread_mutex_unlock(&registry.lock);
}

/* ---- updating ---- */

/* Return this thread's cell. Cells are assigned round-robin. */
static struct cell *own_cell(const struct metric *metric)
{
    static _Atomic unsigned next;
    static _Thread_local unsigned mine;

    if (metric->kind == METRIC_GAUGE) {
        return metric->cells;
    }
    if (mine == 0) {
        mine = atomic_fetch_add_explicit(&next, 1, memory_order_relaxed) % CELLS + 1;
    }
    return &metric->cells[mine - 1];
}

void metric_add(struct metric *metric, int64_t delta)
{
    ALX_ASSERT(metric->kind != METRIC_TIMER);
    (void)atomic_fetch_add_explicit(&own_cell(metric)->value, delta, memory_order_relaxed);
}

void metric_add_of_user(struct metric *counter, const char *user, int64_t delta)
{
    struct metric *share = get_or_add_share(counter, user);

    metric_add(counter, delta);
    if (share != counter) {
        metric_add(share, delta);
    }
}

void metric_set(struct metric *metric, int64_t value)
{
    ALX_ASSERT(metric->kind == METRIC_GAUGE);
    atomic_store_explicit(&metric->cells->value, value, memory_order_relaxed);
}

void metric_record_ns(struct metric *metric, uint64_t ns)
{
    ALX_ASSERT(metric->kind == METRIC_TIMER);
    histogram_record(metric->histogram, ns);
}

static void add_shares(const struct metric *metric, struct histogram_view *view)
{
    for (const struct metric *share = atomic_load(&metric->users); share != NULL;
         share = share->next_user) {
        histogram_add(share->histogram, view);
    }
}

void metric_read_own(const struct metric *metric, struct histogram_view *out_view)
{
    histogram_read(metric->histogram, out_view);
    add_shares(metric, out_view);
}

void metric_read_timer(const struct metric *metric, struct histogram_view *out_view)
{
    metric_read_own(metric, out_view);
    for (const struct metric *part = atomic_load(&metric->parts); part != NULL;
         part = part->next_part) {
        histogram_add(part->histogram, out_view);
        add_shares(part, out_view);
    }
}

int64_t metric_value(const struct metric *metric)
{
    size_t cells = metric->kind == METRIC_COUNTER ? CELLS : 1;
    int64_t value = 0;

    if (metric->kind == METRIC_TIMER) {
        struct histogram_view view;

        metric_read_timer(metric, &view);
        return (int64_t)view.count;
    }
    if (metric->read != NULL) {
        return metric->read(metric->context);
    }
    if (metric->read_real != NULL) {
        return (int64_t)metric->read_real(metric->context);
    }
    for (size_t i = 0; i < cells; i++) {
        value += atomic_load_explicit(&metric->cells[i].value, memory_order_relaxed);
    }
    return value;
}

/* ---- iteration ---- */

/* Hide parts without events: hundreds may be registered and never used. */
static bool is_shown(const struct metric *metric)
{
    return !metric->is_part || atomic_load(&metric->users) != NULL ||
           atomic_load_explicit(&metric->histogram->max, memory_order_relaxed) > 0;
}

struct metric *metrics_list(size_t *out_count)
{
    struct map_slot slot;
    size_t count = 0;

    (void)pthread_mutex_lock(&registry.lock);
    struct metric *list = malloc((registry.metrics.count + 1) * sizeof(*list));

    for (size_t cursor = 0; list != NULL && map_next(&registry.metrics, &cursor, &slot);) {
        if (is_shown(slot.value)) {
            list[count++] = *(const struct metric *)slot.value;
        }
    }
    (void)pthread_mutex_unlock(&registry.lock);
    *out_count = count;
    return list;
}

void metrics_clear(void)
{
    size_t count;
    struct metric *list = metrics_list(&count);

    for (size_t i = 0; i < count; i++) {
        if (list[i].kind == METRIC_TIMER) {
            histogram_clear(list[i].histogram);
        } else if (list[i].kind == METRIC_COUNTER) {
            for (size_t j = 0; j < CELLS; j++) {
                atomic_store_explicit(&list[i].cells[j].value, 0, memory_order_relaxed);
            }
        }
    }
    free(list);
    (void)pthread_mutex_lock(&registry.lock);
    registry.since_ns = clock_mono_ns(clock_real());
    (void)pthread_mutex_unlock(&registry.lock);
}

static void visit_all(bool with_callbacks, metric_visit_fn visit, void *context)
{
    size_t count;
    struct metric *list = metrics_list(&count);

    for (size_t i = 0; i < count; i++) {
        if (with_callbacks || (list[i].read == NULL && list[i].read_real == NULL)) {
            visit(context, list[i].name, list[i].kind,
                  list[i].read_real != NULL ? list[i].read_real(list[i].context)
                                            : (double)metric_value(&list[i]));
        }
    }
    free(list);
}

void metrics_for_each(metric_visit_fn visit, void *context)
{
    visit_all(true, visit, context);
}

void metrics_for_each_kept(metric_visit_fn visit, void *context)
{
    visit_all(false, visit, context);
}

double metrics_elapsed_s(void)
{
    double elapsed_s;

    (void)pthread_mutex_lock(&registry.lock);
    elapsed_s = (double)(clock_mono_ns(clock_real()) - registry.since_ns) / 1e9;
    (void)pthread_mutex_unlock(&registry.lock);
    return elapsed_s;
}
