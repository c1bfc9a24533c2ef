/* conf_check_compare() groups servers with identical configurations into sides. It then builds a
 * row per property with each side's value, and reports the rows that differ. */
#include "master/upkeep/conf_check.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/conf/secret.h"

#define REPORTED_BYTES_MAX (16u << 20)

/* The source of a value, in increasing precedence. */
enum origin {
    ORIGIN_DEFAULT,
    ORIGIN_SET,
    ORIGIN_UPDATE, /* updateConf, of a key that running servers follow */
    ORIGIN_OWN,    /* -D, which hides an update */
};

struct item {
    const struct conf_property *property;
    const char *name, *value;
    enum origin origin;
};

struct conf_reported {
    struct arena *arena;
    unsigned scope;
    uint64_t hash;
    size_t count;
    struct item *items;
    size_t workers; /* reference count, within a conf_check */
};

struct conf_check {
    pthread_mutex_t lock;
    struct map by_worker; /* id -> struct conf_reported */
};

/* --- Reported configurations --- */

static enum origin origin_of(const char *source)
{
    if (source == NULL || strcmp(source, "DEFAULT") == 0) {
        return ORIGIN_DEFAULT;
    }
    if (strcmp(source, "CLUSTER_UPDATE") == 0) {
        return ORIGIN_UPDATE;
    }
    /* The name of the environment variable may follow. */
    return strstr(source, "SYSTEM_PROPERTY") == source ? ORIGIN_OWN : ORIGIN_SET;
}

static bool add_item(struct conf_reported *reported, const Alluxio__Grpc__ConfigProperty *from)
{
    const struct conf_property *property = conf_property_find(text_or_empty(from->name));
    struct item *item = &reported->items[reported->count];

    if (property == NULL || property->level == CONF_LEVEL_IGNORE ||
        (property->scope & reported->scope) == 0 || from->value == NULL ||
        conf_is_secret(from->name, from->value)) {
        return true;
    }
    *item = (struct item){.property = property,
                          .name = arena_strdup(reported->arena, from->name),
                          .value = arena_strdup(reported->arena, from->value),
                          .origin = origin_of(from->source)};
    if (item->name == NULL || item->value == NULL) {
        return false;
    }
    reported->hash = hash_u64(reported->hash ^ hash_bytes(item->name, strlen(item->name)));
    reported->hash =
        hash_u64(reported->hash ^ hash_bytes(item->value, strlen(item->value)) ^ item->origin);
    reported->count++;
    return true;
}

struct conf_reported *conf_reported_new(Alluxio__Grpc__ConfigProperty *const *properties,
                                        size_t count, unsigned scope)
{
    struct arena *arena = arena_new(REPORTED_BYTES_MAX);
    struct conf_reported *reported = arena == NULL ? NULL : arena_alloc(arena, sizeof(*reported));
    struct item *items = reported == NULL ? NULL : arena_alloc(arena, (count + 1) * sizeof(*items));
    bool good = items != NULL;

    if (good) {
        *reported = (struct conf_reported){.arena = arena, .scope = scope, .items = items};
    }
    for (size_t i = 0; good && i < count; i++) {
        good = add_item(reported, properties[i]);
    }
    if (!good) {
        arena_free(arena);
    }
    return good ? reported : NULL;
}

void conf_reported_free(struct conf_reported *reported)
{
    if (reported != NULL) {
        arena_free(reported->arena);
    }
}

/* --- Workers --- */

struct conf_check *conf_check_new(void)
{
    struct conf_check *check = calloc(1, sizeof(*check));

    if (check != NULL) {
        (void)pthread_mutex_init(&check->lock, NULL); /* cannot fail with default attributes */
    }
    return check;
}

static void unref_reported(struct conf_reported *reported)
{
    if (reported != NULL && --reported->workers == 0) {
        conf_reported_free(reported);
    }
}

void conf_check_free(struct conf_check *check)
{
    struct map_slot slot;
    size_t cursor = 0;

    if (check == NULL) {
        return;
    }
    while (map_next(&check->by_worker, &cursor, &slot)) {
        unref_reported(slot.value);
    }
    map_deinit(&check->by_worker);
    (void)pthread_mutex_destroy(&check->lock);
    free(check);
}

/* Return an identical configuration of another worker, or NULL. The caller holds the lock. */
static struct conf_reported *find_same(const struct conf_check *check,
                                       const struct conf_reported *reported)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&check->by_worker, &cursor, &slot)) {
        struct conf_reported *other = slot.value;

        if (other->hash == reported->hash && other->count == reported->count) {
            return other;
        }
    }
    return NULL;
}

void conf_check_note(struct conf_check *check, int64_t worker_id,
                     Alluxio__Grpc__ConfigProperty *const *properties, size_t count)
{
    struct conf_reported *reported = conf_reported_new(properties, count, CONF_SCOPE_WORKER), *same;

    (void)pthread_mutex_lock(&check->lock);
    unref_reported(map_remove(&check->by_worker, (uint64_t)worker_id));
    same = reported == NULL ? NULL : find_same(check, reported);
    if (same != NULL) {
        conf_reported_free(reported);
        reported = same;
    }
    if (reported != NULL && map_put(&check->by_worker, (uint64_t)worker_id, reported)) {
        reported->workers++;
    } else if (reported != NULL && reported->workers == 0) {
        conf_reported_free(reported);
    }
    (void)pthread_mutex_unlock(&check->lock);
}

/* --- Comparing --- */

struct side {
    const struct conf_reported *reported;
    char **names; /* its servers */
    size_t count;
};

struct row {
    struct row *next;
    const struct item *first;
    enum origin origin; /* the highest over all sides */
    bool differs;
    const char *values[]; /* per side; NULL: not set */
};

struct comparison {
    struct arena *arena;
    struct side *sides;
    size_t count;
    struct map by_name; /* struct row */
    struct row *rows, **end;
    bool failed; /* out of memory */
};

static void add_server(struct comparison *all, const struct conf_reported *reported,
                       const char *name, size_t servers)
{
    struct side *side = all->sides;

    while (side < all->sides + all->count && side->reported != reported) {
        side++;
    }
    if (side == all->sides + all->count) {
        *side = (struct side){.reported = reported,
                              .names = arena_alloc(all->arena, servers * sizeof(char *))};
        all->count++;
    }
    if (side->names != NULL) {
        side->names[side->count] = arena_strdup(all->arena, name);
    }
    all->failed = all->failed || side->names == NULL || side->names[side->count++] == NULL;
}

static struct row *row_of(struct comparison *all, const struct item *item)
{
    size_t bytes = strlen(item->name);
    struct row *row = map_get_text(&all->by_name, item->name, bytes);

    if (row != NULL) {
        return row;
    }
    row = arena_zalloc(all->arena, sizeof(*row) + all->count * sizeof(row->values[0]));
    if (row == NULL || !map_put_text(&all->by_name, item->name, bytes, row)) {
        all->failed = true;
        return NULL;
    }
    row->first = item;
    *all->end = row;
    all->end = &row->next;
    return row;
}

static void fill_rows(struct comparison *all)
{
    for (size_t side = 0; side < all->count; side++) {
        const struct conf_reported *reported = all->sides[side].reported;

        for (size_t i = 0; i < reported->count && !all->failed; i++) {
            struct row *row = row_of(all, &reported->items[i]);

            if (row != NULL) {
                row->values[side] = reported->items[i].value;
                row->origin = reported->items[i].origin > row->origin ? reported->items[i].origin
                                                                      : row->origin;
            }
        }
    }
}

/* Return true if the property applies to the side's servers. */
static bool applies_to(const struct row *row, const struct side *side)
{
    return (row->first->property->scope & side->reported->scope) != 0;
}

static bool is_same(const char *one, const char *other)
{
    return one == other || (one != NULL && other != NULL && strcmp(one, other) == 0);
}

static bool differs(const struct comparison *all, const struct row *row)
{
    const char *first = NULL;
    bool any = false;

    for (size_t side = 0; side < all->count; side++) {
        if (!applies_to(row, &all->sides[side])) {
            continue;
        }
        if (any && !is_same(first, row->values[side])) {
            /* A worker reports its values only at registration, and applies later updates
             * silently. */
            return row->origin != ORIGIN_DEFAULT && row->origin != ORIGIN_UPDATE;
        }
        first = row->values[side];
        any = true;
    }
    return false;
}

/* --- The report --- */

typedef Alluxio__Grpc__Meta__InconsistentProperty Property;
typedef Alluxio__Grpc__Meta__InconsistentProperty__ValuesEntry ValueEntry;
typedef Alluxio__Grpc__Meta__InconsistentPropertyValues Servers;

static Servers *servers_with(struct comparison *all, const struct row *row, const char *value)
{
    Servers *servers =
        message_new(all->arena, &alluxio__grpc__meta__inconsistent_property_values__descriptor);
    size_t count = 0;

    for (size_t side = 0; side < all->count; side++) {
        count += all->sides[side].count;
    }
    if (servers == NULL ||
        (servers->values = arena_alloc(all->arena, count * sizeof(char *))) == NULL) {
        return NULL;
    }
    for (size_t side = 0; side < all->count; side++) {
        const struct side *at = &all->sides[side];

        for (size_t i = 0;
             applies_to(row, at) && is_same(row->values[side], value) && i < at->count; i++) {
            servers->values[servers->n_values++] = at->names[i];
        }
    }
    return servers;
}

/* Return true if an earlier side has the same value. */
static bool is_duplicate(const struct comparison *all, const struct row *row, size_t side)
{
    for (size_t i = 0; i < side; i++) {
        if (applies_to(row, &all->sides[i]) && is_same(row->values[i], row->values[side])) {
            return true;
        }
    }
    return false;
}

/* Append the row to @found. Return false if out of memory. */
static bool describe_row(struct comparison *all, const struct row *row,
                         Alluxio__Grpc__Meta__InconsistentProperties *found)
{
    Property *property = MESSAGE_APPEND(all->arena, found->properties, found->n_properties,
                                        &alluxio__grpc__meta__inconsistent_property__descriptor);

    if (property == NULL || (property->name = arena_strdup(all->arena, row->first->name)) == NULL) {
        return false;
    }
    for (size_t side = 0; side < all->count; side++) {
        const char *value = row->values[side];
        ValueEntry *entry;

        if (!applies_to(row, &all->sides[side]) || is_duplicate(all, row, side)) {
            continue;
        }
        entry =
            MESSAGE_APPEND(all->arena, property->values, property->n_values,
                           &alluxio__grpc__meta__inconsistent_property__values_entry__descriptor);
        if (entry == NULL ||
            (entry->key = arena_strdup(all->arena, value == NULL ? CONF_CHECK_NOT_SET : value)) ==
                NULL ||
            (entry->value = servers_with(all, row, value)) == NULL) {
            return false;
        }
    }
    return true;
}

/* The names of Alluxio's Scope. Its report lists under SERVER the properties that also apply to
 * clients. */
static const char *const scopes[] = {"MASTER", "WORKER", "SERVER"};
#define SCOPES (sizeof(scopes) / sizeof(scopes[0]))

static const char *scope_name(unsigned scope)
{
    unsigned servers = scope & ~(unsigned)CONF_SCOPE_CLIENT;

    return scopes[servers == CONF_SCOPE_MASTER ? 0 : servers == CONF_SCOPE_WORKER ? 1 : 2];
}

/* List the differences of one level and scope. Return NULL if out of memory. */
static Alluxio__Grpc__Meta__InconsistentProperties *
list_differences(struct comparison *all, enum conf_level level, const char *scope)
{
    Alluxio__Grpc__Meta__InconsistentProperties *found =
        message_new(all->arena, &alluxio__grpc__meta__inconsistent_properties__descriptor);

    for (const struct row *row = all->rows; found != NULL && row != NULL; row = row->next) {
        if (row->differs && row->first->property->level == level &&
            scope_name(row->first->property->scope) == scope && !describe_row(all, row, found)) {
            return NULL;
        }
    }
    return found;
}

/* A macro, because protobuf-c generates a separate but identical type for each map. */
#define FILL(report, field, type, level_)                                                          \
    do {                                                                                           \
        (report)->field = arena_alloc(all->arena, SCOPES * sizeof(*(report)->field));              \
        for (size_t scope_ = 0; scope_ < SCOPES && !all->failed; scope_++) {                       \
            Alluxio__Grpc__Meta__InconsistentProperties *found_ =                                  \
                list_differences(all, (level_), scopes[scope_]);                                   \
            Alluxio__Grpc__Meta__ConfigCheckReport__##type *entry_ = message_new(                  \
                all->arena,                                                                        \
                &alluxio__grpc__meta__config_check_report__##field##_entry__descriptor);           \
            all->failed = (report)->field == NULL || found_ == NULL || entry_ == NULL;             \
            if (!all->failed && found_->n_properties > 0) {                                        \
                entry_->key = (char *)(uintptr_t)scopes[scope_];                                   \
                entry_->value = found_;                                                            \
                (report)->field[(report)->n_##field++] = entry_;                                   \
            }                                                                                      \
        }                                                                                          \
    } while (0)

static Alluxio__Grpc__Meta__ConfigCheckReport *report(struct comparison *all)
{
    Alluxio__Grpc__Meta__ConfigCheckReport *out =
        message_new(all->arena, &alluxio__grpc__meta__config_check_report__descriptor);

    if (out == NULL) {
        return NULL;
    }
    for (struct row *row = all->rows; row != NULL; row = row->next) {
        row->differs = differs(all, row);
    }
    FILL(out, errors, ErrorsEntry, CONF_LEVEL_ENFORCE);
    FILL(out, warns, WarnsEntry, CONF_LEVEL_WARN);
    out->has_status = 1;
    out->status = out->n_errors > 0  ? ALLUXIO__GRPC__META__CONFIG_STATUS__FAILED
                  : out->n_warns > 0 ? ALLUXIO__GRPC__META__CONFIG_STATUS__WARN
                                     : ALLUXIO__GRPC__META__CONFIG_STATUS__PASSED;
    return all->failed ? NULL : out;
}

Alluxio__Grpc__Meta__ConfigCheckReport *conf_check_compare(struct conf_check *check,
                                                           const struct conf_server *servers,
                                                           size_t count, struct arena *arena)
{
    struct comparison all = {.arena = arena};
    Alluxio__Grpc__Meta__ConfigCheckReport *out = NULL;

    all.end = &all.rows;
    all.sides = arena_alloc(arena, (count + 1) * sizeof(*all.sides));
    if (all.sides == NULL) {
        return NULL;
    }
    (void)pthread_mutex_lock(&check->lock); /* keeps the workers' configurations alive */
    for (size_t i = 0; i < count && !all.failed; i++) {
        const struct conf_reported *reported =
            servers[i].said != NULL ? servers[i].said
                                    : map_get(&check->by_worker, (uint64_t)servers[i].worker_id);

        if (reported != NULL) {
            add_server(&all, reported, servers[i].name, count);
        }
    }
    fill_rows(&all);
    if (!all.failed) {
        out = report(&all);
    }
    (void)pthread_mutex_unlock(&check->lock);
    map_deinit(&all.by_name);
    return out;
}
