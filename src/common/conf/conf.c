/* Each key has one entry, which holds the raw text from every source and the resolved value. Values
 * are resolved on write, so a read is a hash lookup and one atomic load. */
#include "common/conf/conf.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/assert.h"
#include "common/base/chars.h"
#include "common/base/log.h"
#include "common/conf/conf_internal.h"
#include "common/conf/secret.h"

#define EXTRAS_MAX 65536u

/* ---- entries ---- */

static struct conf_entry *find_extra(const struct conf *conf, const char *key)
{
    return map_get_text(&conf->extras, key, strlen(key));
}

struct conf_entry *conf_find_entry(const struct conf *conf, const char *key)
{
    const struct conf_property *row = table_find_exact(key);

    return row != NULL ? &conf->entries[row - conf_table] : find_extra(conf, key);
}

enum alx_code conf_out_of_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the configuration");
}

static enum alx_code add_extra(struct conf *conf, const char *key, const struct conf_property *row,
                               struct conf_entry **out_entry, struct alx_error *err)
{
    struct conf_entry *entry;

    if (conf->extras.count >= EXTRAS_MAX) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "more than %u properties are set by name",
                        EXTRAS_MAX);
    }
    entry = arena_zalloc(conf->arena, sizeof(*entry));
    if (entry == NULL || (entry->name = arena_strdup(conf->arena, key)) == NULL ||
        !map_put_text(&conf->extras, entry->name, strlen(entry->name), entry)) {
        return conf_out_of_memory(err);
    }
    entry->row = row;
    *out_entry = entry;
    return ALX_OK;
}

/* Find or create the entry for @key. */
enum alx_code conf_need_entry(struct conf *conf, const char *key, struct conf_entry **out_entry,
                              struct alx_error *err)
{
    size_t bytes = strlen(key);

    if (bytes == 0 || bytes > CONF_KEY_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a property's name has 1 to %u bytes, not %zu",
                        CONF_KEY_BYTES_MAX, bytes);
    }
    *out_entry = conf_find_entry(conf, key);
    return *out_entry != NULL ? ALX_OK
                              : add_extra(conf, key, conf_property_find(key), out_entry, err);
}

/* Copy @value into the arena without surrounding whitespace. */
static const char *copy_trimmed(struct arena *arena, const char *value)
{
    value += strspn(value, " \t\r\n");
    return arena_strndup(arena, value, chars_trim_end(value, strlen(value), " \t\r\n"));
}

enum alx_code conf_set_raw(struct conf *conf, struct conf_entry *entry, enum conf_source source,
                           struct conf_raw raw, struct alx_error *err)
{
    if (raw.text != NULL) {
        if (strlen(raw.text) > CONF_VALUE_BYTES_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: longer than %u bytes", entry->name,
                            CONF_VALUE_BYTES_MAX);
        }
        raw.text = copy_trimmed(conf->arena, raw.text);
        if (raw.text == NULL) {
            return conf_out_of_memory(err);
        }
    }
    entry->raw[source] = raw;
    return ALX_OK;
}

enum alx_code conf_resolve_entry(struct conf *conf, struct conf_entry *entry, struct alx_error *err)
{
    struct conf_value *value;
    enum alx_code code = conf_resolve(conf, entry, &value, err);

    if (code == ALX_OK) {
        atomic_store_explicit(&entry->value, value, memory_order_release);
    }
    return code;
}

void conf_free(struct conf *conf)
{
    if (conf != NULL) {
        map_deinit(&conf->extras);
        free(conf->entries);
        arena_free(conf->arena);
        free(conf->updates_path);
        free(conf->updates_kept);
        (void)pthread_rwlock_destroy(&conf->lock);
        free(conf);
    }
}

/* ---- changing ---- */

/* Resolve @entry again if it may depend on @changed: it is @changed, or it contains a reference. An
 * unchanged value is not replaced, so that a periodically repeated change costs memory only
 * once. */
static enum alx_code resolve_changed(struct conf *conf, struct conf_entry *entry,
                                     const struct conf_entry *changed, struct alx_error *err)
{
    const struct conf_value *old = atomic_load_explicit(&entry->value, memory_order_relaxed);
    enum conf_source source;
    const char *text = conf_effective_raw(entry, &source)->text;
    struct conf_value *value;
    enum alx_code code;

    if (entry != changed && (text == NULL || strchr(text, '$') == NULL)) {
        return ALX_OK;
    }
    code = conf_resolve(conf, entry, &value, err);
    if (code == ALX_OK && (old == NULL || old->source != value->source ||
                           strcmp(old->source_text, value->source_text) != 0 ||
                           (old->text == NULL) != (value->text == NULL) ||
                           (old->text != NULL && strcmp(old->text, value->text) != 0))) {
        atomic_store_explicit(&entry->value, value, memory_order_release);
    }
    return code;
}

static enum alx_code apply_change(struct conf *conf, const struct conf_entry *changed,
                                  struct alx_error *err)
{
    struct map_slot slot;
    size_t cursor = 0;
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < conf_table_count && code == ALX_OK; i++) {
        code = resolve_changed(conf, &conf->entries[i], changed, err);
    }
    while (code == ALX_OK && map_next(&conf->extras, &cursor, &slot)) {
        code = resolve_changed(conf, slot.value, changed, err);
    }
    return code;
}

bool conf_same_text(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && strcmp(a, b) == 0);
}

enum alx_code conf_set_locked(struct conf *conf, const char *key, const char *value,
                              enum conf_source source, struct alx_error *err)
{
    struct conf_entry *entry;
    struct conf_raw old;
    struct alx_error ignored;
    enum alx_code code = conf_need_entry(conf, key, &entry, err);

    if (code != ALX_OK || conf_same_text(entry->raw[source].text, value)) {
        /* A new entry needs a resolved value even if it is unset. */
        return code == ALX_OK && atomic_load(&entry->value) == NULL
                   ? conf_resolve_entry(conf, entry, err)
                   : code;
    }
    old = entry->raw[source];
    code = conf_set_raw(conf, entry, source, (struct conf_raw){.text = value}, err);
    if (code == ALX_OK) {
        code = apply_change(conf, entry, err);
    }
    if (code != ALX_OK) {
        /* Roll back. The old text was valid, so resolving can only run out of memory, which leaves
         * the published values in place. */
        entry->raw[source] = old;
        (void)apply_change(conf, entry, &ignored);
    }
    return code;
}

enum alx_code conf_set(struct conf *conf, const char *key, const char *value,
                       enum conf_source source, struct alx_error *err)
{
    enum alx_code code;

    ALX_ASSERT(source > CONF_SOURCE_DEFAULT && source < CONF_SOURCE_COUNT);
    (void)pthread_rwlock_wrlock(&conf->lock);
    code = conf_set_locked(conf, key, value, source, err);
    (void)pthread_rwlock_unlock(&conf->lock);
    return code;
}

/* ---- reading ---- */

/* Return NULL if @key is neither in the table nor set. */
static const struct conf_value *find_value(const struct conf *conf, const char *key,
                                           const struct conf_property **out_row)
{
    const struct conf_property *row = table_find_exact(key);
    pthread_rwlock_t *lock = (pthread_rwlock_t *)(uintptr_t)&conf->lock; /* the lock is mutable */
    const struct conf_value *value = NULL;

    if (row == NULL) {
        const struct conf_entry *extra;

        (void)pthread_rwlock_rdlock(lock);
        extra = find_extra(conf, key);
        value = extra != NULL ? atomic_load_explicit(&extra->value, memory_order_acquire) : NULL;
        row = extra != NULL ? extra->row : conf_property_find(key);
        (void)pthread_rwlock_unlock(lock);
    }
    if (value == NULL && row != NULL) {
        value = atomic_load_explicit(&conf->entries[row - conf_table].value, memory_order_acquire);
    }
    *out_row = row;
    return value;
}

static const struct conf_value *typed_value(const struct conf *conf, const char *key,
                                            unsigned types)
{
    const struct conf_property *row;
    const struct conf_value *value = find_value(conf, key, &row);

    ALX_ASSERT(row != NULL && (types & 1u << row->type) != 0);
    return value;
}

const char *conf_string(const struct conf *conf, const char *key)
{
    const struct conf_property *row;
    const struct conf_value *value = find_value(conf, key, &row);

    return value != NULL ? value->text : NULL;
}

const char *conf_class(const struct conf *conf, const char *key)
{
    const struct conf_property *row;
    const struct conf_value *value = find_value(conf, key, &row);
    const char *found;

    ALX_ASSERT(row != NULL && row->type == CONF_TYPE_CLASS);
    found = value != NULL && value->text != NULL ? conf_known_class(row, value->text) : NULL;
    return found != NULL || row->default_text == NULL ? found
                                                      : conf_known_class(row, row->default_text);
}

int64_t conf_int(const struct conf *conf, const char *key)
{
    return typed_value(conf, key, 1u << CONF_TYPE_INT | 1u << CONF_TYPE_LONG)->number;
}

double conf_double(const struct conf *conf, const char *key)
{
    return typed_value(conf, key, 1u << CONF_TYPE_DOUBLE)->real;
}

bool conf_bool(const struct conf *conf, const char *key)
{
    return typed_value(conf, key, 1u << CONF_TYPE_BOOL)->flag;
}

int64_t conf_bytes(const struct conf *conf, const char *key)
{
    return typed_value(conf, key, 1u << CONF_TYPE_BYTES)->number;
}

int64_t conf_ms(const struct conf *conf, const char *key)
{
    return typed_value(conf, key, 1u << CONF_TYPE_DURATION)->number;
}

bool conf_is_slow(const struct conf *conf, const char *key, uint64_t took_ns)
{
    int64_t slow_ms = took_ns < 1000000u ? 0 : conf_ms(conf, key);

    return slow_ms > 0 && took_ns / 1000000u >= (uint64_t)slow_ms;
}

const char *const *conf_list(const struct conf *conf, const char *key, size_t *out_count)
{
    const struct conf_value *value = typed_value(conf, key, 1u << CONF_TYPE_LIST);

    *out_count = value->list_count;
    return value->list;
}

enum conf_source conf_source(const struct conf *conf, const char *key)
{
    const struct conf_property *row;
    const struct conf_value *value = find_value(conf, key, &row);

    return value != NULL ? value->source : CONF_SOURCE_DEFAULT;
}

bool conf_is_set(const struct conf *conf, const char *key)
{
    return conf_source(conf, key) != CONF_SOURCE_DEFAULT;
}

const char *conf_source_text(const struct conf *conf, const char *key)
{
    const struct conf_property *row;
    const struct conf_value *value = find_value(conf, key, &row);

    return value != NULL ? value->source_text : "DEFAULT";
}

/* ---- iteration ---- */

static int by_name(const void *a, const void *b)
{
    return strcmp((*(const struct conf_entry *const *)a)->name,
                  (*(const struct conf_entry *const *)b)->name);
}

/* Return all entries except templates, sorted by name. The caller frees the list, which is empty if
 * out of memory. */
static const struct conf_entry **list_entries(const struct conf *conf, size_t *out_count)
{
    pthread_rwlock_t *lock = (pthread_rwlock_t *)(uintptr_t)&conf->lock;
    struct map_slot slot;
    size_t count = 0;

    (void)pthread_rwlock_rdlock(lock);
    const struct conf_entry **list = calloc(conf_table_count + conf->extras.count, sizeof(*list));

    for (size_t i = 0; i < conf_table_count && list != NULL; i++) {
        if (strchr(conf_table[i].name, '%') == NULL) {
            list[count++] = &conf->entries[i];
        }
    }
    for (size_t cursor = 0; list != NULL && map_next(&conf->extras, &cursor, &slot);) {
        const struct conf_entry *extra = slot.value;
        const struct conf_value *value = atomic_load_explicit(&extra->value, memory_order_acquire);

        if (value != NULL && value->text != NULL) {
            list[count++] = extra;
        }
    }
    (void)pthread_rwlock_unlock(lock);
    if (list != NULL) {
        qsort(list, count, sizeof(*list), by_name);
    }
    *out_count = count;
    return list;
}

void conf_for_each(const struct conf *conf, bool mask, conf_visit_fn visit, void *context)
{
    size_t count;
    const struct conf_entry **list = list_entries(conf, &count);

    for (size_t i = 0; i < count; i++) {
        const struct conf_value *value =
            atomic_load_explicit(&list[i]->value, memory_order_acquire);
        bool hide = mask && value->text != NULL && conf_is_secret(list[i]->name, value->text);

        visit(context, list[i]->name, hide ? "******" : value->text, value->source_text);
    }
    free(list);
}

/* Evaluate @condition: KEY=VALUE (classes without their package), KEY>NUMBER, or "KEY is set". */
static bool condition_holds(const struct conf *conf, const char *condition)
{
    size_t key_bytes = strcspn(condition, "=> ");
    const char *wanted = condition + key_bytes + 1, *value, *dot;
    char key[CONF_KEY_BYTES_MAX + 1];

    (void)snprintf(key, sizeof(key), "%.*s", (int)key_bytes, condition);
    if (condition[key_bytes] == ' ') {
        return conf_is_set(conf, key);
    }
    if (condition[key_bytes] == '>') {
        return conf_int(conf, key) > strtol(wanted, NULL, 10);
    }
    value = conf_string(conf, key);
    dot = value != NULL ? strrchr(value, '.') : NULL;
    return value != NULL && strcasecmp(dot != NULL ? dot + 1 : value, wanted) == 0;
}

const char *conf_no_effect(const struct conf *conf, const char *key)
{
    static const char unless[] = "unless ";
    const struct conf_property *row = conf_is_set(conf, key) ? conf_property_find(key) : NULL;
    const char *option = row != NULL ? table_mount_option(row, key) : NULL;

    if (option != NULL) {
        return conf_option_no_effect(option);
    }
    if (row == NULL || row->no_effect == NULL ||
        (row->type == CONF_TYPE_CLASS && conf_known_class(row, conf_string(conf, key)) != NULL) ||
        (row->type != CONF_TYPE_CLASS && strncmp(row->no_effect, unless, strlen(unless)) == 0 &&
         condition_holds(conf, row->no_effect + strlen(unless)))) {
        return NULL;
    }
    return row->no_effect;
}

struct warning {
    const struct conf *conf;
    unsigned scope;
};

static void warn_no_effect(void *context, const char *key, const char *value,
                           const char *source_text)
{
    const struct warning *warning = context;
    const char *reason = conf_no_effect(warning->conf, key);

    (void)source_text;
    if (reason != NULL && table_is_for(conf_property_find(key), key, warning->scope)) {
        LOG_WARN("event=property_without_effect key=%s value=\"%s\" reason=\"%s\"", log_text(key),
                 log_text(value), reason);
    }
}

void conf_warn_no_effect(const struct conf *conf, unsigned scope)
{
    conf_for_each(conf, true, warn_no_effect, &(struct warning){conf, scope});
}

static void hash_one(uint64_t lanes[2], const char *text)
{
    uint64_t hash = hash_bytes(text, strlen(text));

    lanes[0] = hash_u64(lanes[0] ^ hash);
    lanes[1] = hash_u64(lanes[1] + hash * 0x9e3779b97f4a7c15ull);
}

void conf_hash(const struct conf *conf, char out[33])
{
    uint64_t lanes[2] = {1, 2};
    size_t count;
    const struct conf_entry **list = list_entries(conf, &count);

    for (size_t i = 0; i < count; i++) {
        const struct conf_value *value =
            atomic_load_explicit(&list[i]->value, memory_order_acquire);

        if (value->source != CONF_SOURCE_DEFAULT && value->text != NULL) {
            hash_one(lanes, list[i]->name);
            hash_one(lanes, value->text);
        }
    }
    free(list);
    (void)snprintf(out, 33, "%016" PRIx64 "%016" PRIx64, lanes[0], lanes[1]);
}
