/* Small key-value strings replicated to all masters, sorted by space and key. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/assert.h"
#include "master/namespace/namespace_internal.h"

static int compare_key(const struct key_value *entry, const char *space, const char *key)
{
    int order = strcmp(entry->space, space);

    return order != 0 ? order : strcmp(entry->key, key);
}

/* Return the index of the first entry >= (@space, @key). */
static size_t position_of(const struct namespace *ns, const char *space, const char *key)
{
    size_t low = 0;
    size_t high = ns->key_count;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (compare_key(&ns->keys[middle], space, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool is_at(const struct namespace *ns, size_t at, const char *space, const char *key)
{
    return at < ns->key_count && compare_key(&ns->keys[at], space, key) == 0;
}

const char *namespace_key(const struct namespace *ns, const char *space, const char *key)
{
    size_t at = position_of(ns, space, key);

    return is_at(ns, at, space, key) ? ns->keys[at].value : NULL;
}

const char *namespace_path_default(const struct namespace *ns, const char *path, const char *key,
                                   char out_path[PATH_BUFFER_BYTES])
{
    char space[sizeof(PATH_CONF_SPACE) + PATH_BUFFER_BYTES];

    (void)snprintf(out_path, PATH_BUFFER_BYTES, "%s", path);
    for (;; path_parent(out_path, out_path)) {
        (void)snprintf(space, sizeof(space), PATH_CONF_SPACE "%s", out_path);
        const char *value = namespace_key(ns, space, key);

        if (value != NULL || strcmp(out_path, "/") == 0) {
            return value;
        }
    }
}

void namespace_keys(const struct namespace *ns, const char *space_prefix, namespace_key_fn visit,
                    void *context)
{
    size_t bytes = strlen(space_prefix);

    for (size_t i = position_of(ns, space_prefix, "");
         i < ns->key_count && strncmp(ns->keys[i].space, space_prefix, bytes) == 0; i++) {
        visit(context, ns->keys[i].space, ns->keys[i].key, ns->keys[i].value);
    }
}

uint64_t namespace_keys_version(const struct namespace *ns)
{
    return ns->keys_version;
}

static void remove_key(struct namespace *ns, size_t at)
{
    ALX_ASSERT(at < ns->key_count);
    free(ns->keys[at].space);
    memmove(ns->keys + at, ns->keys + at + 1, (ns->key_count - at - 1) * sizeof(*ns->keys));
    ns->key_count--;
}

void namespace_put_key(struct namespace *ns, const char *space, const char *key, const char *value)
{
    size_t at = position_of(ns, space, key);
    size_t space_bytes = strlen(space) + 1;
    size_t key_bytes = strlen(key) + 1;
    size_t value_bytes = strlen(value) + 1;
    char *text = malloc(space_bytes + key_bytes + value_bytes);
    bool reserved = ARRAY_RESERVE(ns->keys, ns->key_capacity, ns->key_count + 1);

    ALX_ASSERT(text != NULL && reserved);
    memcpy(text, space, space_bytes);
    memcpy(text + space_bytes, key, key_bytes);
    memcpy(text + space_bytes + key_bytes, value, value_bytes);
    if (is_at(ns, at, space, key)) {
        remove_key(ns, at);
    }
    memmove(ns->keys + at + 1, ns->keys + at, (ns->key_count - at) * sizeof(*ns->keys));
    ns->keys[at] = (struct key_value){
        .space = text, .key = text + space_bytes, .value = text + space_bytes + key_bytes};
    ns->key_count++;
    ns->keys_version++;
}

void namespace_free_keys(struct namespace *ns)
{
    for (size_t i = 0; i < ns->key_count; i++) {
        free(ns->keys[i].space);
    }
    free(ns->keys);
}

void namespace_moving_key(uint64_t id, char out[MOVING_KEY_BYTES])
{
    (void)snprintf(out, MOVING_KEY_BYTES, "%016" PRIx64, id);
}

void namespace_end_move(struct namespace *ns, uint64_t id)
{
    char key[MOVING_KEY_BYTES];
    size_t at;

    namespace_moving_key(id, key);
    at = position_of(ns, MOVING_SPACE, key);
    if (is_at(ns, at, MOVING_SPACE, key)) {
        remove_key(ns, at);
        ns->keys_version++;
    }
}

void namespace_drop_sync_points(struct namespace *ns, const char *path)
{
    size_t at = position_of(ns, SYNC_POINT_SPACE, "");

    while (at < ns->key_count && strcmp(ns->keys[at].space, SYNC_POINT_SPACE) == 0) {
        if (path_has_prefix(ns->keys[at].key, path)) {
            remove_key(ns, at);
        } else {
            at++;
        }
    }
}

static bool valid_text(const char *text)
{
    return text != NULL && strlen(text) <= LIMIT_KEY_BYTES;
}

enum alx_code apply_set_keys(struct change *change, const Alluxd__Journal__SetKeys *set)
{
    struct namespace *ns = change->ns;
    size_t added = 0;

    for (size_t i = 0; i < set->n_keys; i++) {
        const Alluxd__Journal__KeyValue *key = set->keys[i];

        added += key->key != NULL && key->value != NULL;
        if (!valid_text(key->space) || (key->key != NULL && !valid_text(key->key)) ||
            (key->value != NULL && !valid_text(key->value))) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                            "SetKeys: a space is missing, or a text is too long");
        }
    }
    if (ns->key_count + added > LIMIT_KEYS) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "more than %u shared keys",
                        LIMIT_KEYS);
    }
    for (size_t i = 0; set->clear_space && i < set->n_keys; i++) {
        const char *space = set->keys[i]->space;
        size_t at = position_of(ns, space, "");

        while (at < ns->key_count && strcmp(ns->keys[at].space, space) == 0) {
            remove_key(ns, at);
            change->result->count++;
        }
    }
    for (size_t i = 0; i < set->n_keys; i++) {
        const Alluxd__Journal__KeyValue *key = set->keys[i];
        size_t at;

        if (key->key == NULL) {
            continue; /* only names a space to clear */
        }
        at = position_of(ns, key->space, key->key);
        if (key->value != NULL) {
            namespace_put_key(ns, key->space, key->key, key->value);
        } else if (is_at(ns, at, key->space, key->key)) {
            remove_key(ns, at);
        }
        change->result->count++;
    }
    ns->keys_version++;
    return ALX_OK;
}
