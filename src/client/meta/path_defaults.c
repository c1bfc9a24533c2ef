/* Values are parsed on arrival. A lookup is one scan of a short list, and is free if there are no
 * path defaults. */
#include "client/meta/path_defaults.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/path.h"

static const char *const supported_keys[] = {
    CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT,
    CONF_ALLUXIO_USER_FILE_CREATE_TTL,
    CONF_ALLUXIO_USER_FILE_CREATE_TTL_ACTION,
    CONF_ALLUXIO_USER_FILE_PERSISTENCE_INITIAL_WAIT_TIME,
    CONF_ALLUXIO_USER_FILE_READTYPE_DEFAULT,
    CONF_ALLUXIO_USER_FILE_REPLICATION_DURABLE,
    CONF_ALLUXIO_USER_FILE_REPLICATION_MAX,
    CONF_ALLUXIO_USER_FILE_REPLICATION_MIN,
    CONF_ALLUXIO_USER_FILE_WRITE_TIER_DEFAULT,
    CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT,
};

struct value {
    int64_t number;
    const char *word; /* enum values: static, from the property table */
};

struct entry {
    char *path;      /* owned */
    const char *key; /* from the property table */
    struct value value;
};

struct entries {
    struct entry *list;
    size_t count;
};

struct path_defaults {
    const struct conf *conf;
    _Atomic bool any;
    pthread_rwlock_t lock; /* protects the fields below */
    struct entries entries;
    char hash[64];
};

static void free_entries(struct entries *entries)
{
    for (size_t i = 0; i < entries->count; i++) {
        free(entries->list[i].path);
    }
    free(entries->list);
}

struct path_defaults *path_defaults_new(const struct conf *conf)
{
    struct path_defaults *defaults = calloc(1, sizeof(*defaults));

    if (defaults != NULL) {
        defaults->conf = conf;
        atomic_init(&defaults->any, false);
        (void)pthread_rwlock_init(&defaults->lock, NULL); /* cannot fail with default attributes */
    }
    return defaults;
}

void path_defaults_free(struct path_defaults *defaults)
{
    if (defaults != NULL) {
        free_entries(&defaults->entries);
        (void)pthread_rwlock_destroy(&defaults->lock);
        free(defaults);
    }
}

static bool is_supported(const struct conf_property *row)
{
    for (size_t i = 0; row != NULL && i < sizeof(supported_keys) / sizeof(supported_keys[0]); i++) {
        if (strcmp(row->name, supported_keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

bool path_defaults_have_effect(const char *key)
{
    const struct conf_property *row = conf_property_find(key);

    return row != NULL &&
           (is_supported(row) || strcmp(row->name, CONF_ALLUXD_WORKER_CACHE_POLICY) == 0 ||
            strcmp(row->name, CONF_ALLUXD_WORKER_CACHE_PERCENT) == 0 ||
            strcmp(row->name, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) == 0);
}

static int64_t number_of(const struct conf *conf, const struct conf_property *row)
{
    return row->type == CONF_TYPE_BYTES      ? conf_bytes(conf, row->name)
           : row->type == CONF_TYPE_DURATION ? conf_ms(conf, row->name)
                                             : conf_int(conf, row->name);
}

/* --- Loading --- */

/* Parse @text with the scratch configuration @parser. Returns false if it is invalid for @row. */
static bool parse_value(struct conf *parser, const struct conf_property *row, const char *text,
                        struct value *out)
{
    struct alx_error err;

    if (conf_set(parser, row->name, text, CONF_SOURCE_RUNTIME, &err) != ALX_OK) {
        LOG_WARN("event=path_default_ignored error=\"%s\"", log_text(err.message));
        return false;
    }
    if (row->type != CONF_TYPE_ENUM) {
        out->number = number_of(parser, row);
        return true;
    }
    for (const char *const *word = row->enum_values; *word != NULL; word++) {
        if (strcmp(*word, text_or_empty(conf_string(parser, row->name))) == 0) {
            out->word = *word;
        }
    }
    return out->word != NULL;
}

/* False: out of memory. */
static bool add_path(struct entries *entries, struct conf *parser, const char *path,
                     const Alluxio__Grpc__Meta__ConfigProperties *all)
{
    struct entry *grown =
        reallocarray(entries->list, entries->count + all->n_properties + 1, sizeof(*grown));

    if (grown == NULL) {
        return false;
    }
    entries->list = grown;
    for (size_t i = 0; i < all->n_properties; i++) {
        const Alluxio__Grpc__ConfigProperty *property = all->properties[i];
        const struct conf_property *row = conf_property_find(text_or_empty(property->name));
        struct value value = {0};

        if (is_supported(row) && parse_value(parser, row, text_or_empty(property->value), &value)) {
            grown[entries->count] = (struct entry){strdup(path), row->name, value};
            if (grown[entries->count++].path == NULL) {
                return false;
            }
        }
    }
    return true;
}

enum alx_code path_defaults_apply(struct path_defaults *defaults,
                                  const Alluxio__Grpc__Meta__GetConfigurationPResponse *reply,
                                  struct alx_error *err)
{
    struct entries entries = {0};
    struct conf *parser = NULL;
    enum alx_code code = reply->n_pathconfigs > 0 ? conf_derive(NULL, &parser, err) : ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < reply->n_pathconfigs; i++) {
        const char *path = text_or_empty(reply->pathconfigs[i]->key);
        const Alluxio__Grpc__Meta__ConfigProperties *all = reply->pathconfigs[i]->value;

        if (path[0] == '/' && all != NULL && !add_path(&entries, parser, path, all)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "path defaults: out of memory");
        }
    }
    if (code == ALX_OK) {
        struct entries loaded = entries;

        (void)pthread_rwlock_wrlock(&defaults->lock);
        entries = defaults->entries;
        defaults->entries = loaded;
        (void)snprintf(defaults->hash, sizeof(defaults->hash), "%s",
                       text_or_empty(reply->pathconfighash));
        atomic_store(&defaults->any, loaded.count > 0);
        (void)pthread_rwlock_unlock(&defaults->lock);
    }
    free_entries(&entries);
    conf_free(parser);
    return code;
}

bool path_defaults_match(struct path_defaults *defaults, const char *hash)
{
    bool same;

    (void)pthread_rwlock_rdlock(&defaults->lock);
    same = strcmp(defaults->hash, hash) == 0;
    (void)pthread_rwlock_unlock(&defaults->lock);
    return same;
}

/* --- Lookup --- */

static bool find_value(struct path_defaults *defaults, const char *path, const char *key,
                       struct value *out)
{
    size_t nearest_bytes = 0;

    if (!atomic_load_explicit(&defaults->any, memory_order_relaxed) ||
        conf_source(defaults->conf, key) == CONF_SOURCE_RUNTIME) {
        return false;
    }
    (void)pthread_rwlock_rdlock(&defaults->lock);
    for (size_t i = 0; i < defaults->entries.count; i++) {
        const struct entry *entry = &defaults->entries.list[i];

        if (path_has_prefix(path, entry->path) && strcmp(entry->key, key) == 0 &&
            strlen(entry->path) > nearest_bytes) {
            nearest_bytes = strlen(entry->path);
            *out = entry->value;
        }
    }
    (void)pthread_rwlock_unlock(&defaults->lock);
    return nearest_bytes > 0;
}

int64_t path_defaults_number(struct path_defaults *defaults, const char *path, const char *key)
{
    struct value value;

    return find_value(defaults, path, key, &value)
               ? value.number
               : number_of(defaults->conf, conf_property_find(key));
}

const char *path_defaults_word(struct path_defaults *defaults, const char *path, const char *key)
{
    struct value value;

    return find_value(defaults, path, key, &value) ? value.word : conf_string(defaults->conf, key);
}
