#include "master/access/conf_updates.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/conf/conf.h"

void property_list_add(struct property_list *all, const char *name, const char *value,
                       const char *source)
{
    Alluxio__Grpc__ConfigProperty *property = MESSAGE_APPEND(
        all->arena, all->list, all->count, &alluxio__grpc__config_property__descriptor);

    if (property == NULL || (property->name = arena_strdup(all->arena, name)) == NULL ||
        (value != NULL && (property->value = arena_strdup(all->arena, value)) == NULL) ||
        (source != NULL && (property->source = arena_strdup(all->arena, source)) == NULL)) {
        all->failed = true;
    }
}

static bool is_change(const char *space, const char *key)
{
    return strcmp(space, CONF_SPACE) == 0 && !conf_key_is_credential(key);
}

static void hash_change(void *context, const char *space, const char *key, const char *value)
{
    struct conf_updates *out = context;

    if (is_change(space, key)) {
        out->number = hash_u64(out->number ^ hash_bytes(key, strlen(key)));
        out->number = hash_u64(out->number ^ hash_bytes(value, strlen(value)));
    }
}

static void add_change(void *context, const char *space, const char *key, const char *value)
{
    if (is_change(space, key)) {
        property_list_add(context, key, value, NULL);
    }
}

bool conf_updates_since(struct namespace *ns, uint64_t known, struct arena *arena,
                        struct conf_updates *out)
{
    struct property_list changes = {.arena = arena};

    *out = (struct conf_updates){.number = 1};
    namespace_rdlock(ns);
    namespace_keys(ns, CONF_SPACE, hash_change, out);
    out->number += out->number == 0;
    if (out->number != known) {
        namespace_keys(ns, CONF_SPACE, add_change, &changes);
    }
    namespace_rdunlock(ns);
    out->list = changes.list;
    out->count = changes.count;
    return out->number != known && !changes.failed;
}

static void hash_text(uint64_t lanes[2], const char *text)
{
    uint64_t hash = hash_bytes(text, strlen(text));

    lanes[0] = hash_u64(lanes[0] ^ hash);
    lanes[1] = hash_u64(lanes[1] + hash);
}

static void hash_path_key(void *lanes, const char *space, const char *key, const char *value)
{
    hash_text(lanes, space);
    hash_text(lanes, key);
    hash_text(lanes, value);
}

void conf_updates_hash_paths(const struct namespace *ns, char out_hash[CONF_UPDATES_HASH_BYTES])
{
    uint64_t lanes[2] = {0};

    namespace_keys(ns, PATH_CONF_SPACE, hash_path_key, lanes);
    (void)snprintf(out_hash, CONF_UPDATES_HASH_BYTES, "%016" PRIx64 "%016" PRIx64, lanes[0],
                   lanes[1]);
}
