#include "master/access/conf_updates.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/conf/conf.h"

struct search {
    struct arena *arena;
    struct conf_updates *out;
    bool failed;
};

static bool is_change(const char *space, const char *key)
{
    return strcmp(space, CONF_SPACE) == 0 && !conf_key_is_credential(key);
}

static void count_change(void *context, const char *space, const char *key, const char *value)
{
    struct conf_updates *out = context;

    if (is_change(space, key)) {
        out->number = hash_u64(out->number ^ hash_bytes(key, strlen(key)));
        out->number = hash_u64(out->number ^ hash_bytes(value, strlen(value)));
        out->count++;
    }
}

static void add_change(void *context, const char *space, const char *key, const char *value)
{
    struct search *search = context;
    Alluxio__Grpc__ConfigProperty *property;

    if (!is_change(space, key)) {
        return;
    }
    property = message_new(search->arena, &alluxio__grpc__config_property__descriptor);
    if (property != NULL) {
        property->name = arena_strdup(search->arena, key);
        property->value = arena_strdup(search->arena, value);
        search->out->list[search->out->count++] = property;
    }
    search->failed =
        search->failed || property == NULL || property->name == NULL || property->value == NULL;
}

bool conf_updates_since(struct namespace *ns, uint64_t known, struct arena *arena,
                        struct conf_updates *out)
{
    struct search search = {.arena = arena, .out = out};

    *out = (struct conf_updates){.number = 1};
    namespace_rdlock(ns);
    namespace_keys(ns, CONF_SPACE, count_change, out);
    out->number += out->number == 0;
    if (out->number != known) {
        out->list = arena_alloc(arena, (out->count + 1) * sizeof(*out->list));
        out->count = 0;
        search.failed = out->list == NULL;
        if (!search.failed) {
            namespace_keys(ns, CONF_SPACE, add_change, &search);
        }
    }
    namespace_rdunlock(ns);
    return out->number != known && !search.failed;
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
