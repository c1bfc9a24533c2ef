/* Messages are built in one arena, which messages_end() frees. Strings are borrowed from the block
 * store, the configuration and the worker's address.
 *
 * A registration lists the given blocks, a heartbeat the added and removed ones. Both group blocks
 * by tier and medium (group_blocks()) and list lost storage directories. */
#include "worker/master/heartbeat_messages.h"

#include <stdlib.h>
#include <string.h>

#include "alluxio/block_master.pb-c.h"
#include "common/base/arena.h"
#include "common/base/daemon.h"

#define ARENA_MAX_BYTES (1u << 30) /* millions of block ids */

struct messages {
    struct arena *arena;
    struct store *store;
    const struct worker_address *address;
};

struct messages *messages_begin(struct store *store, const struct worker_address *address)
{
    struct messages *messages = calloc(1, sizeof(*messages));

    if (messages == NULL) {
        return NULL;
    }
    messages->arena = arena_new(ARENA_MAX_BYTES);
    messages->store = store;
    messages->address = address;
    if (messages->arena == NULL) {
        free(messages);
        return NULL;
    }
    return messages;
}

void messages_end(struct messages *messages)
{
    if (messages != NULL) {
        arena_free(messages->arena);
        free(messages);
    }
}

struct arena *messages_arena(struct messages *messages)
{
    return messages->arena;
}

static char *text(const char *borrowed)
{
    return (char *)(uintptr_t)borrowed; /* protobuf-c structs have no const */
}

static Alluxio__Grpc__LocalityTier *locality(struct arena *arena, const char *name,
                                             const char *value)
{
    Alluxio__Grpc__LocalityTier *tier = arena_alloc(arena, sizeof(*tier));

    if (tier != NULL) {
        alluxio__grpc__locality_tier__init(tier);
        tier->tiername = text(name);
        tier->value = value[0] == '\0' ? NULL : text(value);
    }
    return tier;
}

/* Build the worker's address. Clients compare addresses byte by byte, so every field must be
 * identical everywhere. The first locality tier is the node, with the host as its value. */
Alluxio__Grpc__WorkerNetAddress *messages_address(struct messages *messages)
{
    const struct worker_address *from = messages->address;
    struct arena *arena = messages->arena;
    Alluxio__Grpc__WorkerNetAddress *address = arena_alloc(arena, sizeof(*address));
    Alluxio__Grpc__TieredIdentity *identity = arena_alloc(arena, sizeof(*identity));
    Alluxio__Grpc__LocalityTier **tiers = arena_alloc(arena, 2 * sizeof(*tiers));

    if (address == NULL || identity == NULL || tiers == NULL) {
        return NULL;
    }
    alluxio__grpc__worker_net_address__init(address);
    alluxio__grpc__tiered_identity__init(identity);
    tiers[0] = locality(arena, "node", from->host);
    tiers[1] = locality(arena, "rack", from->rack);
    if (tiers[0] == NULL || tiers[1] == NULL) {
        return NULL;
    }
    identity->n_tiers = 2;
    identity->tiers = tiers;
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

    if (list->count == list->capacity) {
        size_t capacity = list->capacity == 0 ? 1024 : 2 * list->capacity;
        struct block_entry *entries = realloc(list->entries, capacity * sizeof(*entries));

        if (entries == NULL) {
            list->failed = true;
            return false;
        }
        list->entries = entries;
        list->capacity = capacity;
    }
    list->entries[list->count++] = (struct block_entry){.block_id = block_id, .dir = dir};
    return true;
}

bool block_list_fill(struct block_list *list, struct store *store)
{
    store_for_each_block(store, add_block, list);
    return !list->failed;
}

void block_list_deinit(struct block_list *list)
{
    free(list->entries);
    *list = (struct block_list){0};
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
    Alluxio__Grpc__Block__LocationBlockIdListEntry **entries =
        arena_alloc(arena, (tiers->dir_count + 1) * sizeof(*entries));
    size_t n = 0;

    for (unsigned i = 0; entries != NULL && i < tiers->dir_count; i++) {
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
        entry = arena_alloc(arena, sizeof(*entry));
        if (entry == NULL) {
            return false;
        }
        alluxio__grpc__block__location_block_id_list_entry__init(entry);
        entry->key = arena_alloc(arena, sizeof(*entry->key));
        entry->value = arena_alloc(arena, sizeof(*entry->value));
        if (entry->key == NULL || entry->value == NULL) {
            return false;
        }
        alluxio__grpc__block_store_location_proto__init(entry->key);
        alluxio__grpc__block__block_id_list__init(entry->value);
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
        entries[n++] = entry;
    }
    *out_count = n;
    *out = entries;
    return entries != NULL;
}

/* --- Maps from tier alias to bytes: distinct struct types with one layout --- */

#define FILL_TIER_MAP(arena, store, type, init, member, out, out_count)                            \
    do {                                                                                           \
        unsigned tier_map_levels = store_tier_count(store);                                        \
        (out) = arena_alloc((arena), tier_map_levels * sizeof(*(out)));                            \
        for (unsigned level = 0; (out) != NULL && level < tier_map_levels; level++) {              \
            type *entry = arena_alloc((arena), sizeof(*entry));                                    \
            if (entry == NULL) {                                                                   \
                (out) = NULL;                                                                      \
                break;                                                                             \
            }                                                                                      \
            init(entry);                                                                           \
            entry->key = text(store_tier_alias((store), level));                                   \
            entry->has_value = true;                                                               \
            entry->value = (int64_t)store_tier_usage((store), level).member;                       \
            (out)[level] = entry;                                                                  \
        }                                                                                          \
        (out_count) = tier_map_levels;                                                             \
    } while (0)

static Alluxio__Grpc__Block__StorageList *lost_of_level(struct messages *messages, unsigned level)
{
    const struct tiers *tiers = store_tiers(messages->store);
    Alluxio__Grpc__Block__StorageList *list = arena_alloc(messages->arena, sizeof(*list));

    if (list == NULL) {
        return NULL;
    }
    alluxio__grpc__block__storage_list__init(list);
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

#define FILL_LOST(messages, type, init, out, out_count)                                            \
    do {                                                                                           \
        unsigned lost_levels = store_tier_count((messages)->store);                                \
        (out_count) = 0;                                                                           \
        (out) = arena_alloc((messages)->arena, lost_levels * sizeof(*(out)));                      \
        for (unsigned level = 0; (out) != NULL && level < lost_levels; level++) {                  \
            Alluxio__Grpc__Block__StorageList *list = lost_of_level((messages), level);            \
            type *entry = arena_alloc((messages)->arena, sizeof(*entry));                          \
            if (list == NULL || entry == NULL) {                                                   \
                (out) = NULL;                                                                      \
            } else if (list->n_storage > 0) {                                                      \
                init(entry);                                                                       \
                entry->key = text(store_tier_alias((messages)->store, level));                     \
                entry->value = list;                                                               \
                (out)[(out_count)++] = entry;                                                      \
            }                                                                                      \
        }                                                                                          \
    } while (0)

/* --- The messages --- */

struct config_list {
    struct arena *arena;
    Alluxio__Grpc__ConfigProperty **entries;
    size_t count, capacity;
};

static void add_config(void *context, const char *key, const char *value, const char *source)
{
    struct config_list *list = context;
    Alluxio__Grpc__ConfigProperty *entry;

    if (list->count == list->capacity || value == NULL) {
        return;
    }
    entry = arena_alloc(list->arena, sizeof(*entry));
    if (entry == NULL) {
        return; /* only the master's configuration check needs it */
    }
    alluxio__grpc__config_property__init(entry);
    entry->name = text(key);
    entry->value = text(value);
    entry->source = text(source);
    list->entries[list->count++] = entry;
}

#define CONFIGS_MAX 4096u

static Alluxio__Grpc__Block__RegisterWorkerPOptions *register_options(struct messages *messages,
                                                                      const struct conf *conf)
{
    struct arena *arena = messages->arena;
    Alluxio__Grpc__Block__RegisterWorkerPOptions *options = arena_alloc(arena, sizeof(*options));
    Alluxio__Grpc__Block__BuildVersion *version = arena_alloc(arena, sizeof(*version));
    struct config_list list = {
        .arena = arena,
        .entries = arena_alloc(arena, CONFIGS_MAX * sizeof(*list.entries)),
        .capacity = CONFIGS_MAX,
    };

    if (options == NULL || version == NULL || list.entries == NULL) {
        return NULL;
    }
    conf_for_each(conf, true, add_config, &list);
    alluxio__grpc__block__register_worker_poptions__init(options);
    alluxio__grpc__block__build_version__init(version);
    version->version = text(ALLUXD_VERSION);
    version->revision = text(daemon_revision());
    options->configs = list.entries;
    options->n_configs = list.count;
    options->buildversion = version;
    return options;
}

const ProtobufCMessage *messages_register(struct messages *messages, const struct conf *conf,
                                          int64_t worker_id, const struct block_entry *blocks,
                                          size_t block_count, bool first)
{
    struct arena *arena = messages->arena;
    struct store *store = messages->store;
    unsigned levels = store_tier_count(store);
    Alluxio__Grpc__Block__RegisterWorkerPRequest *request = arena_alloc(arena, sizeof(*request));

    if (request == NULL) {
        return NULL;
    }
    alluxio__grpc__block__register_worker_prequest__init(request);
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
    FILL_TIER_MAP(arena, store,
                  Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry,
                  alluxio__grpc__block__register_worker_prequest__total_bytes_on_tiers_entry__init,
                  capacity_bytes, request->totalbytesontiers, request->n_totalbytesontiers);
    FILL_TIER_MAP(arena, store, Alluxio__Grpc__Block__RegisterWorkerPRequest__UsedBytesOnTiersEntry,
                  alluxio__grpc__block__register_worker_prequest__used_bytes_on_tiers_entry__init,
                  used_bytes, request->usedbytesontiers, request->n_usedbytesontiers);
    FILL_LOST(messages, Alluxio__Grpc__Block__RegisterWorkerPRequest__LostStorageEntry,
              alluxio__grpc__block__register_worker_prequest__lost_storage_entry__init,
              request->loststorage, request->n_loststorage);
    request->options = register_options(messages, conf);
    return request->storagetiers != NULL && request->totalbytesontiers != NULL &&
                   request->usedbytesontiers != NULL && request->loststorage != NULL &&
                   request->options != NULL
               ? &request->base
               : NULL;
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
    Alluxio__Grpc__Block__BlockHeartbeatPRequest *request = arena_alloc(arena, sizeof(*request));
    Alluxio__Grpc__Block__BlockHeartbeatPOptions *options = arena_alloc(arena, sizeof(*options));

    if (request == NULL || options == NULL) {
        return NULL;
    }
    alluxio__grpc__block__block_heartbeat_prequest__init(request);
    alluxio__grpc__block__block_heartbeat_poptions__init(options);
    request->has_workerid = true;
    request->workerid = worker_id;
    request->has_configuration = true;
    request->configuration = configuration;
    request->options = options;
    FILL_TIER_MAP(arena, messages->store,
                  Alluxio__Grpc__Block__BlockHeartbeatPRequest__UsedBytesOnTiersEntry,
                  alluxio__grpc__block__block_heartbeat_prequest__used_bytes_on_tiers_entry__init,
                  used_bytes, request->usedbytesontiers, request->n_usedbytesontiers);
    FILL_TIER_MAP(
        arena, messages->store,
        Alluxio__Grpc__Block__BlockHeartbeatPOptions__CapacityBytesOnTiersEntry,
        alluxio__grpc__block__block_heartbeat_poptions__capacity_bytes_on_tiers_entry__init,
        capacity_bytes, options->capacitybytesontiers, options->n_capacitybytesontiers);
    FILL_LOST(messages, Alluxio__Grpc__Block__BlockHeartbeatPRequest__LostStorageEntry,
              alluxio__grpc__block__block_heartbeat_prequest__lost_storage_entry__init,
              request->loststorage, request->n_loststorage);
    if (request->usedbytesontiers == NULL || options->capacitybytesontiers == NULL ||
        request->loststorage == NULL || !split_changes(messages, changes, request) ||
        !metrics_report_take(metrics, arena, &options->metrics, &options->n_metrics)) {
        return NULL;
    }
    return request;
}
