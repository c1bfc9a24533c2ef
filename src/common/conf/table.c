/* Property lookup. Exact names and aliases use a hash map that is built once. Other names are
 * matched against each of the roughly fifty templates.
 *
 * Most keys are constants from keys.h. The linker merges equal constants, so they are usually found
 * by address, which avoids a likely cache miss on their text. */
#include <ctype.h>
#include <pthread.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/map.h"
#include "common/base/nearest.h"
#include "common/conf/conf_internal.h"

static pthread_once_t once = PTHREAD_ONCE_INIT;
static struct map names;     /* name or alias -> row; never freed */
static struct map addresses; /* address of a row's name -> row */
static const struct conf_property *templates[128];
static size_t template_count;

static void add_name(const char *name, const struct conf_property *row)
{
    bool kept = map_put_text(&names, name, strlen(name), (void *)(uintptr_t)row);

    ALX_ASSERT(kept);
}

static void build_names(void)
{
    for (size_t i = 0; i < conf_table_count; i++) {
        const struct conf_property *row = &conf_table[i];

        if (strchr(row->name, '%') != NULL) {
            ALX_ASSERT(template_count < sizeof(templates) / sizeof(templates[0]));
            templates[template_count++] = row;
            continue;
        }
        add_name(row->name, row);
        (void)!map_put(&addresses, (uintptr_t)row->name,
                       (void *)(uintptr_t)row); /* on failure, lookup falls back to the text */
        for (const char *const *alias = row->aliases; alias != NULL && *alias != NULL; alias++) {
            add_name(*alias, row);
        }
    }
}

/* Match a template: %d matches digits, %s any non-empty text, including dots. */
static bool matches(const char *pattern, const char *name)
{
    for (; *pattern != '\0'; pattern++, name++) {
        if (pattern[0] == '%' && (pattern[1] == 's' || pattern[1] == 'd')) {
            while (*name != '\0' && (pattern[1] == 's' || isdigit((unsigned char)*name))) {
                name++;
                if (matches(pattern + 2, name)) {
                    return true;
                }
            }
            return false;
        }
        if (*pattern != *name) {
            return false;
        }
    }
    return *name == '\0';
}

const struct conf_property *table_find_exact(const char *key)
{
    const struct conf_property *row;

    (void)pthread_once(&once, build_names);
    row = map_get(&addresses, (uintptr_t)key);
    return row != NULL ? row : map_get_text(&names, key, strlen(key));
}

bool table_is_ours(const char *key)
{
    return strncmp(key, "alluxio.", 8) == 0 || strncmp(key, "alluxd.", 7) == 0;
}

const char *table_mount_option(const struct conf_property *row, const char *key)
{
    static const char option[] = ".option.";

    return strcmp(row->name, CONF_ALLUXIO_MASTER_MOUNT_TABLE_X_OPTION_X) == 0
               ? strstr(key, option) + strlen(option)
               : NULL;
}

/* Return true for a mount option that has our prefix but is not a property. Other UFS options are
 * not checked. */
static bool is_unknown_option(const struct conf_property *row, const char *key)
{
    const char *option = table_mount_option(row, key);

    return option != NULL && table_is_ours(option) && conf_property_find(option) == NULL;
}

const struct conf_property *conf_property_find(const char *key)
{
    const struct conf_property *row = table_find_exact(key);

    if (row != NULL || strlen(key) > CONF_KEY_BYTES_MAX) {
        return row;
    }
    for (size_t i = 0; i < template_count; i++) {
        if (matches(templates[i]->name, key)) {
            return is_unknown_option(templates[i], key) ? NULL : templates[i];
        }
    }
    return NULL;
}

bool conf_key_known(const char *key)
{
    return conf_property_find(key) != NULL;
}

const char *conf_option_no_effect(const char *key)
{
    const struct conf_property *row = conf_property_find(key);

    if (row != NULL && row->no_effect != NULL && strncmp(row->no_effect, "unless ", 7) != 0) {
        return row->no_effect;
    }
    return table_is_ours(key) && strstr(key, ".underfs.") == NULL ? "it is not a UFS option" : NULL;
}

bool conf_key_is_credential(const char *key)
{
    static const char *const words[] = {
        "accesskey",  "secret",     "password",       "credential",     "account.key", "token",
        "access.key", "access_key", "encryption.key", "encryption-key", "passwd",      ".sas."};
    const struct conf_property *row = conf_property_find(key);

    if (row != NULL && strchr(row->name, '%') == NULL) {
        return (row->flags & CONF_FLAG_CREDENTIAL) != 0;
    }
    /* For a mount option or a foreign key, decide by name. */
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (strcasestr(key, words[i]) != NULL) {
            return true;
        }
    }
    return row != NULL && (row->flags & CONF_FLAG_CREDENTIAL) != 0;
}

bool table_is_for(const struct conf_property *row, const char *key, unsigned scope)
{
    /* Alluxio gives many keys the scope "all" although only one role reads them. Decide by name. */
    static const struct {
        const char *part;
        unsigned scope;
    } kinds[] = {{".master.", CONF_SCOPE_MASTER},
                 {".worker.", CONF_SCOPE_WORKER},
                 {".fuse.", CONF_SCOPE_CLIENT},
                 {".user.", CONF_SCOPE_CLIENT}};
    bool all = row->scope == (CONF_SCOPE_MASTER | CONF_SCOPE_WORKER | CONF_SCOPE_CLIENT);

    for (size_t i = 0; all && i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strstr(key, kinds[i].part) != NULL) {
            return kinds[i].scope == scope;
        }
    }
    return (row->scope & scope) != 0;
}

bool conf_is_for_java_clients(const struct conf_property *row)
{
    static const char start[] = "only Java clients ";

    return row->no_effect != NULL && strncmp(row->no_effect, start, sizeof(start) - 1) == 0;
}

const char *conf_starting(const char *key)
{
    static const char *const kinds[] = {
        [CONF_SCOPE_MASTER] = "masters",
        [CONF_SCOPE_WORKER] = "workers",
        [CONF_SCOPE_CLIENT] = "mounts",
        [CONF_SCOPE_MASTER | CONF_SCOPE_WORKER] = "masters and workers",
        [CONF_SCOPE_MASTER | CONF_SCOPE_CLIENT] = "masters and mounts",
        [CONF_SCOPE_WORKER | CONF_SCOPE_CLIENT] = "workers and mounts",
        [CONF_SCOPE_MASTER | CONF_SCOPE_WORKER | CONF_SCOPE_CLIENT] = "masters, workers and mounts",
    };
    const struct conf_property *row = conf_property_find(key);
    unsigned all = 0;

    if (row != NULL && row->dynamic == CONF_DYNAMIC_START && conf_is_for_java_clients(row)) {
        return "Java clients";
    }
    for (unsigned scope = CONF_SCOPE_MASTER; row != NULL && scope <= CONF_SCOPE_CLIENT;
         scope <<= 1) {
        all |= row->dynamic == CONF_DYNAMIC_START && table_is_for(row, key, scope) ? scope : 0;
    }
    return kinds[all];
}

const char *conf_nearest_key(const char *key)
{
    struct nearest nearest;

    nearest_begin(&nearest, key);
    for (size_t i = 0; i < conf_table_count; i++) {
        nearest_try(&nearest, conf_table[i].name);
    }
    return nearest.found;
}
