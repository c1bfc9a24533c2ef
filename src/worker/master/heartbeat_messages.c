/* Strings are borrowed from the block store, the configuration and the worker's address.
 *
 * A registration lists the given blocks, a heartbeat the added and removed ones. Both group blocks
 * by tier and medium (group_blocks()) and list lost storage directories. */
#include "worker/master/heartbeat_messages.h"

#include <stdlib.h>
#include <string.h>

#include "alluxio/block_master.pb-c.h"
#include "common/base/arena.h"
#include "common/base/array.h"
#include "common/base/daemon.h"
#include "common/base/messages.h"

static char *text(const char *borrowed)
{
    return (char *)(uintptr_t)borrowed; /* protobuf-c structs have no const */
}

static bool add_locality(struct arena *arena, Alluxio__Grpc__TieredIdentity *identity,
                         const char *name, const char *value)
{
    Alluxio__Grpc__LocalityTier *tier = MESSAGE_APPEND(arena, identity->tiers, identity->n_tiers,
                                                       &alluxio__grpc__locality_tier__descriptor);

    if (tier != NULL) {
        tier->tiername = text(name);
        tier->value = value[0] == '\0' ? NULL : text(value);
    }
    return tier != NULL;
}

/* Build the worker's address. Clients compare addresses byte by byte, so every field must be
 * identical everywhere. The first locality tier is the node, with the host as its value. */
Alluxio__Grpc__WorkerNetAddress *messages_address(struct messages *messages)
{
    const struct worker_address *from = messages->address;
    struct arena *arena = messages->arena;
    Alluxio__Grpc__WorkerNetAddress *address =
        message_new(arena, &alluxio__grpc__worker_net_address__descriptor);
    Alluxio__Grpc__TieredIdentity *identity =
        message_new(arena, &alluxio__grpc__tiered_identity__descriptor);

    if (address == NULL || identity == NULL || !add_locality(arena, identity, "node", from->host) ||
        !add_locality(arena, identity, "rack", from->rack)) {
        return NULL;
    }
    address->host = text(from->host);
    address->has_rpcport = address->has_dataport = address->has_webport = true;
    address->rpcport = address->dataport = from->rpc_port;
    address->webport = from->web_port;
    address->domainsocketpath = text(from->domain_socket_path);
    address->containerhost = text(from->container_host);
    address->tieredidentity = identity;
    return address;
}

/* --- Lists of blocks --- */

static bool add_block(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    struct block_list *list = context;

    if (!ARRAY_RESERVE(list->entries, list->capacity, list->count + 1)) {
        list->failed = true;
        return false;
    }
    list->entries[list->count++] = (struct block_entry){.block_id = block_id, .dir = dir};
    return true;
}

bool block_list_fill(struct block_list *list, struct store *store)
{
    store_for_each_block(store, add_block, list);
    return !list->failed;
}

static bool same_kind(const struct tier_dir *a, const struct tier_dir *b)
{
    return strcmp(a->alias, b->alias) == 0 && strcmp(a->medium, b->medium) == 0;
}

/* Build one entry per pair of tier and medium that has blocks. */
static bool group_blocks(struct messages *messages, const struct block_entry *blocks, size_t count,
                         size_t *out_count, Alluxio__Grpc__Block__LocationBlockIdListEntry ***out)
{
    struct arena *arena = messages->arena;
    const struct tiers *tiers = store_tiers(messages->store);

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        const struct tier_dir *dir = tiers->dirs[i];
        Alluxio__Grpc__Block__LocationBlockIdListEntry *entry;
        size_t matching = 0;
        bool earlier = false;

        for (unsigned j = 0; j < i; j++) {
            earlier = earlier || same_kind(tiers->dirs[j], dir);
        }
        for (size_t b = 0; !earlier && b < count; b++) {
            matching += same_kind(blocks[b].dir, dir);
        }
        if (matching == 0) {
            continue;
        }
        entry = MESSAGE_APPEND(arena, *out, *out_count,
                               &alluxio__grpc__block__location_block_id_list_entry__descriptor);
        if (entry == NULL) {
            return false;
        }
        entry->key = message_new(arena, &alluxio__grpc__block_store_location_proto__descriptor);
        entry->value = message_new(arena, &alluxio__grpc__block__block_id_list__descriptor);
        if (entry->key == NULL || entry->value == NULL) {
            return false;
        }
        entry->key->tieralias = text(dir->alias);
        entry->key->mediumtype = text(dir->medium);
        entry->value->blockid = arena_alloc(arena, matching * sizeof(int64_t));
        if (entry->value->blockid == NULL) {
            return false;
        }
        for (size_t b = 0; b < count; b++) {
            if (same_kind(blocks[b].dir, dir)) {
                entry->value->blockid[entry->value->n_blockid++] = (int64_t)blocks[b].block_id;
            }
        }
    }
    return true;
}

/* --- Maps from tier alias to a value ---
 *
 * protobuf-c gives each map its own entry type. Maps with the same key and value types share their
 * layout and encoding, so one type serves for all. */

#define TIER_BYTES_TYPE                                                                            \
    alluxio__grpc__block__register_worker_prequest__used_bytes_on_tiers_entry__descriptor
#define LOST_TYPE alluxio__grpc__block__register_worker_prequest__lost_storage_entry__descriptor

/* Fill the map at @list_address with the used bytes of each tier, or with its capacity. */
static bool fill_tier_bytes(struct messages *messages, bool used, void *list_address, size_t *count)
{
    for (unsigned level = 0; level < store_tier_count(messages->store); level++) {
        struct store_usage usage = store_tier_usage(messages->store, level);
        Alluxio__Grpc__Block__RegisterWorkerPRequest__UsedBytesOnTiersEntry *entry =
            message_append(messages->arena, list_address, count, &TIER_BYTES_TYPE);

        if (entry == NULL) {
            return false;
        }
        entry->key = text(store_tier_alias(messages->store, level));
        entry->has_value = true;
        entry->value = (int64_t)(used ? usage.used_bytes : usage.capacity_bytes);
    }
    return true;
}

static Alluxio__Grpc__Block__StorageList *lost_of_level(struct messages *messages, unsigned level)
{
    const struct tiers *tiers = store_tiers(messages->store);
    Alluxio__Grpc__Block__StorageList *list =
        message_new(messages->arena, &alluxio__grpc__block__storage_list__descriptor);

    if (list == NULL) {
        return NULL;
    }
    list->storage = arena_alloc(messages->arena, (tiers->dir_count + 1) * sizeof(char *));
    if (list->storage == NULL) {
        return NULL;
    }
    for (unsigned i = 0; i < tiers->dir_count; i++) {
        if (tiers->dirs[i]->level == level && store_dir_lost(messages->store, tiers->dirs[i])) {
            list->storage[list->n_storage++] = text(tiers->dirs[i]->root);
        }
    }
    return list;
}

/* Fill the map at @list_address with the lost directories of each tier that has some. */
static bool fill_lost(struct messages *messages, void *list_address, size_t *count)
{
    for (unsigned level = 0; level < store_tier_count(messages->store); level++) {
        Alluxio__Grpc__Block__StorageList *list = lost_of_level(messages, level);
        Alluxio__Grpc__Block__RegisterWorkerPRequest__LostStorageEntry *entry;

        if (list != NULL && list->n_storage == 0) {
            continue;
        }
        entry =
            list == NULL ? NULL : message_append(messages->arena, list_address, count, &LOST_TYPE);
        if (entry == NULL) {
            return false;
        }
        entry->key = text(store_tier_alias(messages->store, level));
        entry->value = list;
    }
    return true;
}

/* --- The messages --- */

struct config_list {
    struct arena *arena;
    Alluxio__Grpc__Block__RegisterWorkerPOptions *options;
};

static void add_config(void *context, const char *key, const char *value, const char *source)
{
    struct config_list *list = context;
    Alluxio__Grpc__ConfigProperty *entry =
        value == NULL
            ? NULL
            : MESSAGE_APPEND(list->arena, list->options->configs, list->options->n_configs,
                             &alluxio__grpc__config_property__descriptor);

    if (entry != NULL) { /* only the master's configuration check needs it */
        entry->name = text(key);
        entry->value = text(value);
        entry->source = text(source);
    }
}

static Alluxio__Grpc__Block__RegisterWorkerPOptions *register_options(struct arena *arena,
                                                                      const struct conf *conf)
{
    struct config_list list = {
        arena, message_new(arena, &alluxio__grpc__block__register_worker_poptions__descriptor)};
    Alluxio__Grpc__Block__BuildVersion *version =
        message_new(arena, &alluxio__grpc__block__build_version__descriptor);

    if (list.options == NULL || version == NULL) {
        return NULL;
    }
    conf_for_each(conf, true, add_config, &list);
    version->version = text(ALLUXD_VERSION);
    version->revision = text(daemon_revision());
    list.options->buildversion = version;
    return list.options;
}

const ProtobufCMessage *messages_register(struct messages *messages, const struct conf *conf,
                                          int64_t worker_id, const struct block_entry *blocks,
                                          size_t block_count, bool first)
{
    struct arena *arena = messages->arena;
    struct store *store = messages->store;
    unsigned levels = store_tier_count(store);
    Alluxio__Grpc__Block__RegisterWorkerPRequest *request =
        message_new(arena, &alluxio__grpc__block__register_worker_prequest__descriptor);

    if (request == NULL) {
        return NULL;
    }
    request->has_workerid = true;
    request->workerid = worker_id;
    if (!group_blocks(messages, blocks, block_count, &request->n_currentblocks,
                      &request->currentblocks)) {
        return NULL;
    }
    if (!first) {
        return &request->base;
    }
    request->storagetiers = arena_alloc(arena, levels * sizeof(char *));
    for (unsigned level = 0; request->storagetiers != NULL && level < levels; level++) {
        request->storagetiers[level] = text(store_tier_alias(store, level));
    }
    request->n_storagetiers = levels;
    request->options = register_options(arena, conf);
    if (request->storagetiers == NULL || request->options == NULL ||
        !fill_tier_bytes(messages, false, &request->totalbytesontiers,
                         &request->n_totalbytesontiers) ||
        !fill_tier_bytes(messages, true, &request->usedbytesontiers,
                         &request->n_usedbytesontiers) ||
        !fill_lost(messages, &request->loststorage, &request->n_loststorage)) {
        return NULL;
    }
    return &request->base;
}

static bool split_changes(struct messages *messages, const struct map *changes,
                          Alluxio__Grpc__Block__BlockHeartbeatPRequest *request)
{
    struct arena *arena = messages->arena;
    struct block_entry *added = arena_alloc(arena, (changes->count + 1) * sizeof(*added));
    size_t added_count = 0, cursor = 0;
    struct map_slot slot;

    request->removedblockids = arena_alloc(arena, (changes->count + 1) * sizeof(int64_t));
    if (added == NULL || request->removedblockids == NULL) {
        return false;
    }
    while (map_next(changes, &cursor, &slot)) {
        if (slot.value == REPORT_REMOVED) {
            request->removedblockids[request->n_removedblockids++] = (int64_t)slot.key;
        } else {
            added[added_count++] = (struct block_entry){.block_id = slot.key, .dir = slot.value};
        }
    }
    return group_blocks(messages, added, added_count, &request->n_addedblocks,
                        &request->addedblocks);
}

Alluxio__Grpc__Block__BlockHeartbeatPRequest *
messages_heartbeat(struct messages *messages, int64_t worker_id, const struct map *changes,
                   uint64_t configuration, struct metrics_report *metrics)
{
    struct arena *arena = messages->arena;
    Alluxio__Grpc__Block__BlockHeartbeatPRequest *request =
        message_new(arena, &alluxio__grpc__block__block_heartbeat_prequest__descriptor);
    Alluxio__Grpc__Block__BlockHeartbeatPOptions *options =
        message_new(arena, &alluxio__grpc__block__block_heartbeat_poptions__descriptor);

    if (request == NULL || options == NULL) {
        return NULL;
    }
    request->has_workerid = true;
    request->workerid = worker_id;
    request->has_configuration = true;
    request->configuration = configuration;
    request->options = options;
    if (!fill_tier_bytes(messages, true, &request->usedbytesontiers,
                         &request->n_usedbytesontiers) ||
        !fill_tier_bytes(messages, false, &options->capacitybytesontiers,
                         &options->n_capacitybytesontiers) ||
        !fill_lost(messages, &request->loststorage, &request->n_loststorage) ||
        !split_changes(messages, changes, request) ||
        !metrics_report_take(metrics, arena, &options->metrics, &options->n_metrics)) {
        return NULL;
    }
    return request;
}
