/* Loading. The environment, -D and the site file each fill their own layer of an entry. Values are
 * resolved afterwards, because they may contain forward references. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/conf/conf_internal.h"

#define ARENA_BYTES_MAX (256u << 20)
#define NEAREST_MAX 64u /* "did you mean" lookups per load; each scans the table */
#define SITE_FILE "alluxio-site.properties"

struct loading {
    struct conf *conf;
    const char *origin; /* of the file being read, in the arena */
    unsigned unknown_count;
};

/* ---- arguments ---- */

enum alx_code conf_parse_args(int *argc, char **argv, struct conf_args *out_args,
                              struct alx_error *err)
{
    struct conf_args args = {.conf_dir = getenv("ALLUXIO_CONF_DIR")};
    int kept = 1, i = 1;

    if (args.conf_dir != NULL && args.conf_dir[0] == '\0') {
        args.conf_dir = NULL;
    }
    args.overrides = calloc((size_t)*argc + 1, sizeof(*args.overrides));
    if (args.overrides == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (; i < *argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "-C") == 0) {
            if (i + 1 == *argc) {
                free(args.overrides);
                return alx_fail(err, ALX_INVALID_ARGUMENT, "-C needs a directory");
            }
            args.conf_dir = argv[++i];
        } else if (strncmp(argv[i], "-D", 2) == 0) {
            const char *equals = strchr(argv[i], '=');

            if (equals == NULL || equals == argv[i] + 2) {
                free(args.overrides);
                return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: write -Dkey=value", argv[i]);
            }
            args.overrides[args.override_count++] = argv[i] + 2;
        } else {
            argv[kept++] = argv[i];
        }
    }
    for (; i < *argc; i++) {
        argv[kept++] = argv[i];
    }
    argv[kept] = NULL;
    *argc = kept;
    *out_args = args;
    return ALX_OK;
}

/* ---- one key ---- */

static void warn_unknown(struct loading *loading, const char *key, const char *origin,
                         unsigned line)
{
    bool ours = table_is_ours(key);
    const char *nearest = loading->unknown_count++ < NEAREST_MAX ? conf_nearest_key(key) : NULL;

    if (origin == NULL) {
        origin = "-D";
    }
    if (nearest != NULL) {
        LOG_WARN("event=unknown_property key=\"%s\" origin=%s:%u nearest=%s action=keep",
                 log_text(key), log_text(origin), line, nearest);
    } else if (ours) {
        LOG_WARN("event=unknown_property key=\"%s\" origin=%s:%u action=keep", log_text(key),
                 log_text(origin), line);
    }
}

/* Store one key from any source. It is not parsed yet, since it may refer to a later key. */
static enum alx_code load_one(struct loading *loading, const char *key, enum conf_source source,
                              struct conf_raw raw, struct alx_error *err)
{
    struct conf *conf = loading->conf;
    struct conf_entry *entry;
    enum alx_code code = conf_need_entry(conf, key, &entry, err);

    if (code != ALX_OK) {
        return code;
    }
    if (entry->row == NULL) {
        warn_unknown(loading, key, raw.origin, raw.line);
    } else if (source == CONF_SOURCE_SITE_PROPERTY &&
               (entry->row->flags & CONF_FLAG_NOT_IN_SITE_FILE) != 0) {
        LOG_WARN("event=property_ignored key=%s origin=%s:%u reason=\"a site file cannot set it: "
                 "use the environment or -D\"",
                 entry->name, log_text(raw.origin), raw.line);
        return ALX_OK;
    }
    raw.by_alias = strcmp(key, entry->name) != 0;
    if (raw.by_alias && entry->raw[source].text != NULL && !entry->raw[source].by_alias) {
        return ALX_OK; /* the current name overrides its alias, in any order */
    }
    return conf_set_raw(conf, entry, source, raw, err);
}

static enum alx_code load_site_entry(void *context, const char *key, const char *value,
                                     unsigned line, struct alx_error *err)
{
    struct loading *loading = context;

    return load_one(loading, key, CONF_SOURCE_SITE_PROPERTY,
                    (struct conf_raw){.text = value, .origin = loading->origin, .line = line}, err);
}

static enum alx_code load_environment_entry(void *context, const char *key, const char *value,
                                            enum conf_source source, const char *origin,
                                            struct alx_error *err)
{
    return load_one(context, key, source, (struct conf_raw){.text = value, .origin = origin}, err);
}

static enum alx_code load_overrides(struct loading *loading, const struct conf_args *args,
                                    struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < args->override_count && code == ALX_OK; i++) {
        const char *equals = strchr(args->overrides[i], '=');
        char key[CONF_KEY_BYTES_MAX + 1];

        ALX_ASSERT(equals != NULL); /* checked by conf_parse_args() */
        if ((size_t)(equals - args->overrides[i]) > CONF_KEY_BYTES_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "-D: the key is longer than %u bytes",
                            CONF_KEY_BYTES_MAX);
        }
        (void)snprintf(key, sizeof(key), "%.*s", (int)(equals - args->overrides[i]),
                       args->overrides[i]);
        if (table_is_ours(key) && !conf_key_known(key)) {
            const char *nearest = conf_nearest_key(key);

            return nearest != NULL
                       ? alx_fail(err, ALX_INVALID_ARGUMENT,
                                  "-D%s: there is no such property, did you mean %s?", key, nearest)
                       : alx_fail(err, ALX_INVALID_ARGUMENT,
                                  "-D%s: there is no such property (alluxio getConf --all shows "
                                  "them)",
                                  key);
        }
        code = load_one(loading, key, CONF_SOURCE_SYSTEM_PROPERTY,
                        (struct conf_raw){.text = equals + 1}, err);
    }
    if (code == ALX_OK && args->conf_dir != NULL) {
        const char *variable = getenv("ALLUXIO_CONF_DIR");

        if (variable == NULL || strcmp(variable, args->conf_dir) != 0) {
            code = load_one(loading, CONF_ALLUXIO_CONF_DIR, CONF_SOURCE_SYSTEM_PROPERTY,
                            (struct conf_raw){.text = args->conf_dir}, err);
        }
    }
    return code;
}

/* Resolve all entries if @code is OK, and return @conf in *out_conf. On failure, free it. */
static enum alx_code finish_conf(struct conf *conf, enum alx_code code, struct conf **out_conf,
                                 struct alx_error *err)
{
    struct map_slot slot;
    size_t cursor = 0;

    for (size_t i = 0; i < conf_table_count && code == ALX_OK; i++) {
        code = conf_resolve_entry(conf, &conf->entries[i], err);
    }
    while (code == ALX_OK && map_next(&conf->extras, &cursor, &slot)) {
        code = conf_resolve_entry(conf, slot.value, err);
    }
    if (code != ALX_OK) {
        conf_free(conf);
        return code;
    }
    *out_conf = conf;
    return ALX_OK;
}

static enum alx_code init_entries(struct conf *conf, struct alx_error *err)
{
    for (size_t i = 0; i < conf_table_count; i++) {
        struct conf_entry *entry = &conf->entries[i];
        const char *text = conf_table[i].default_text;
        char machine[4096];

        entry->name = conf_table[i].name;
        entry->row = &conf_table[i];
        if (conf_sums[i].base != SUM_NONE) {
            text = arena_printf(conf->arena, "%" PRId64, machine_sum(&conf_sums[i]));
        } else if (text != NULL && text[0] == '@') {
            text = machine_text(text, machine, sizeof(machine));
            ALX_ASSERT(text != NULL);
            text = arena_strdup(conf->arena, text);
        } else {
            entry->raw[CONF_SOURCE_DEFAULT].text = text;
            continue;
        }
        if (text == NULL) {
            return conf_out_of_memory(err);
        }
        entry->raw[CONF_SOURCE_DEFAULT].text = text;
    }
    return ALX_OK;
}

/* ---- the site file ---- */

static enum alx_code load_site_file(struct loading *loading, const char *dir, bool *out_found,
                                    struct alx_error *err)
{
    size_t bytes = strlen(dir);
    const char *path = arena_printf(loading->conf->arena, "%s%s" SITE_FILE, dir,
                                    bytes > 0 && dir[bytes - 1] == '/' ? "" : "/");
    enum alx_code code;

    if (path == NULL) {
        return conf_out_of_memory(err);
    }
    loading->origin = path;
    code = properties_read_file(path, load_site_entry, loading, err);
    *out_found = code == ALX_OK;
    loading->conf->site_file = *out_found ? path : NULL;
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

static enum alx_code check_conf_dir(const char *dir, struct alx_error *err)
{
    struct stat about;

    if (stat(dir, &about) != 0) {
        return alx_fail(err, ALX_NOT_FOUND,
                        "the directory of configuration files %s (-C or ALLUXIO_CONF_DIR) cannot "
                        "be used: %s",
                        dir, strerror(errno));
    }
    return S_ISDIR(about.st_mode) ? ALX_OK
                                  : alx_fail(err, ALX_NOT_FOUND,
                                             "%s (-C or ALLUXIO_CONF_DIR) is not a directory", dir);
}

/* Load the site file from the named directory if there is one, otherwise from the search path. */
static enum alx_code load_site(struct loading *loading, struct alx_error *err)
{
    struct conf *conf = loading->conf;
    const struct conf_entry *dir_entry = conf_find_entry(conf, CONF_ALLUXIO_CONF_DIR);
    const struct conf_entry *path_entry = conf_find_entry(conf, CONF_ALLUXIO_SITE_CONF_DIR);
    struct conf_value *dir, *path;
    bool found = false;
    enum alx_code code = conf_resolve(conf, dir_entry, &dir, err);

    if (code == ALX_OK) {
        code = conf_resolve(conf, path_entry, &path, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (dir->source != CONF_SOURCE_DEFAULT) {
        code = check_conf_dir(dir->text, err);
        if (code != ALX_OK || path->source == CONF_SOURCE_DEFAULT) {
            return code == ALX_OK ? load_site_file(loading, dir->text, &found, err) : code;
        }
    }
    for (size_t i = 0; i < path->list_count && !found && code == ALX_OK; i++) {
        code = load_site_file(loading, path->list[i], &found, err);
    }
    return code;
}

static struct conf *conf_new(struct alx_error *err)
{
    struct conf *conf = calloc(1, sizeof(*conf));

    if (conf != NULL) {
        (void)pthread_rwlock_init(&conf->lock, NULL); /* cannot fail with default attributes */
        conf->arena = arena_new(ARENA_BYTES_MAX);
        conf->entries = calloc(conf_table_count, sizeof(*conf->entries));
        if (conf->arena != NULL && conf->entries != NULL && init_entries(conf, err) == ALX_OK) {
            return conf;
        }
        conf_free(conf);
    }
    (void)conf_out_of_memory(err);
    return NULL;
}

enum alx_code conf_load(const struct conf_args *args, struct conf **out_conf, struct alx_error *err)
{
    struct conf *conf = conf_new(err);
    struct loading loading = {.conf = conf};
    enum alx_code code;

    if (conf == NULL) {
        return ALX_RESOURCE_EXHAUSTED;
    }
    code = environment_read(load_environment_entry, &loading, err);
    if (code == ALX_OK && args != NULL) {
        code = load_overrides(&loading, args, err);
    }
    if (code == ALX_OK) {
        code = load_site(&loading, err);
    }
    return finish_conf(conf, code, out_conf, err);
}

const char *conf_site_file(const struct conf *conf)
{
    return conf->site_file;
}

/* The strings are not copied; @base owns them. */
static enum alx_code copy_raw(struct conf *conf, const struct conf *base, struct alx_error *err)
{
    struct map_slot slot;
    size_t cursor = 0;

    for (size_t i = 0; i < conf_table_count; i++) {
        memcpy(conf->entries[i].raw, base->entries[i].raw, sizeof(base->entries[i].raw));
    }
    while (map_next(&base->extras, &cursor, &slot)) {
        const struct conf_entry *extra = slot.value;
        struct conf_entry *copy;
        enum alx_code code = conf_need_entry(conf, extra->name, &copy, err);

        if (code != ALX_OK) {
            return code;
        }
        memcpy(copy->raw, extra->raw, sizeof(extra->raw));
    }
    return ALX_OK;
}

enum alx_code conf_derive(const struct conf *base, struct conf **out_conf, struct alx_error *err)
{
    struct conf *conf = conf_new(err);
    enum alx_code code = ALX_OK;

    if (conf == NULL) {
        return ALX_RESOURCE_EXHAUSTED;
    }
    if (base != NULL) {
        pthread_rwlock_t *lock = (pthread_rwlock_t *)(uintptr_t)&base->lock; /* mutable */

        (void)pthread_rwlock_rdlock(lock);
        code = copy_raw(conf, base, err);
        (void)pthread_rwlock_unlock(lock);
    }
    return finish_conf(conf, code, out_conf, err);
}
