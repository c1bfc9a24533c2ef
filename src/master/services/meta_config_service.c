/* MetaMasterConfigurationService: the configuration as clients get it before they do anything else,
 * as administrators read and change it, and the defaults of paths.
 *
 * GetConfiguration serves two kinds of callers. A client asks for raw values to merge into its own
 * configuration: it gets what this cluster sets for clients, and nothing that only this machine
 * means. A person (rawValue false) gets everything with its source, credentials masked. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "alluxio/meta_master.pb-c.h"
#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "master/services/services.h"
#include "master/upkeep/conf_overrides.h"

#define PATH(method) "/alluxio.grpc.meta.MetaMasterConfigurationService/" method

#define HASH_BYTES 33
#define SPACE_BYTES (PATH_BUFFER_BYTES + sizeof(PATH_CONF_SPACE))

/* The list of pointers, with room for another; without memory it stays full. */
static void *make_room(struct arena *arena, void *list, size_t count, size_t *capacity)
{
    void *grown;

    if (count < *capacity ||
        (grown = arena_alloc(arena, (2 * count + 16) * sizeof(void *))) == NULL) {
        return list;
    }
    if (count > 0) {
        memcpy(grown, list, count * sizeof(void *));
    }
    *capacity = 2 * count + 16;
    return grown;
}

/* --- Lists of properties --- */

struct properties {
    struct arena *arena;
    Alluxio__Grpc__ConfigProperty **list;
    size_t count, capacity;
    bool for_client; /* raw values to be merged */
    bool failed;     /* out of memory */
};

static void add_property(struct properties *all, const char *name, const char *value,
                         const char *source)
{
    Alluxio__Grpc__ConfigProperty *property =
        message_new(all->arena, &alluxio__grpc__config_property__descriptor);

    all->list = make_room(all->arena, all->list, all->count, &all->capacity);
    if (property == NULL || all->count == all->capacity) {
        all->failed = true;
        return;
    }
    property->name = arena_strdup(all->arena, name);
    property->source = arena_strdup(all->arena, source);
    property->value = value == NULL ? NULL : arena_strdup(all->arena, value);
    if (property->name == NULL || property->source == NULL ||
        (value != NULL && property->value == NULL)) {
        all->failed = true;
        return;
    }
    all->list[all->count++] = property;
}

/* What one machine calls itself would be wrong on another. */
static bool names_this_machine(const char *key)
{
    static const char *const keys[] = {CONF_ALLUXIO_USER_HOSTNAME, CONF_ALLUXIO_LOCALITY_NODE,
                                       CONF_ALLUXIO_LOCALITY_RACK};

    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        if (strcmp(key, keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

static void visit_property(void *context, const char *key, const char *value,
                           const char *source_text)
{
    struct properties *all = context;
    const struct conf_property *property;

    if (strcmp(key, CONF_ALLUXIO_VERSION) == 0 || strcmp(key, CONF_ALLUXIO_UNDERFS_VERSION) == 0) {
        return; /* added always, see get_configuration() */
    }
    if (!all->for_client) {
        add_property(all, key, value, source_text);
        return;
    }
    property = conf_property_find(key);
    if (property != NULL && value != NULL && (property->scope & CONF_SCOPE_CLIENT) != 0 &&
        (property->flags & CONF_FLAG_NOT_IN_SITE_FILE) == 0 && !conf_key_is_credential(key) &&
        strcmp(source_text, "DEFAULT") != 0 && !names_this_machine(key)) {
        add_property(all, key, value, source_text);
    }
}

/* --- Path defaults --- */

struct path_confs {
    struct arena *arena;
    Alluxio__Grpc__Meta__GetConfigurationPResponse__PathConfigsEntry **list;
    size_t count, capacity;
    struct properties current; /* of the last path */
    uint64_t lanes[2];         /* of the hash */
    bool failed;
};

/* The properties of the last path are complete. */
static void close_path(struct path_confs *all)
{
    if (all->count > 0) {
        all->list[all->count - 1]->value->properties = all->current.list;
        all->list[all->count - 1]->value->n_properties = all->current.count;
    }
    all->failed = all->failed || all->current.failed;
    all->current = (struct properties){.arena = all->arena};
}

static void open_path(struct path_confs *all, const char *path)
{
    Alluxio__Grpc__Meta__GetConfigurationPResponse__PathConfigsEntry *entry = message_new(
        all->arena,
        &alluxio__grpc__meta__get_configuration_presponse__path_configs_entry__descriptor);

    close_path(all);
    all->list = make_room(all->arena, all->list, all->count, &all->capacity);
    if (entry != NULL) {
        entry->key = arena_strdup(all->arena, path);
        entry->value = message_new(all->arena, &alluxio__grpc__meta__config_properties__descriptor);
    }
    if (all->count == all->capacity || entry == NULL || entry->key == NULL ||
        entry->value == NULL) {
        all->failed = true;
        return;
    }
    all->list[all->count++] = entry;
}

static void hash_text(uint64_t lanes[2], const char *text)
{
    uint64_t hash = hash_bytes(text, strlen(text));

    lanes[0] = hash_u64(lanes[0] ^ hash);
    lanes[1] = hash_u64(lanes[1] + hash);
}

static void visit_path_key(void *context, const char *space, const char *key, const char *value)
{
    struct path_confs *all = context;
    const char *path = space + strlen(PATH_CONF_SPACE);

    if (all->failed) {
        return;
    }
    if (all->count == 0 || strcmp(all->list[all->count - 1]->key, path) != 0) {
        open_path(all, path);
    }
    if (!all->failed) {
        add_property(&all->current, key, value, "PATH_DEFAULT");
    }
    hash_text(all->lanes, space);
    hash_text(all->lanes, key);
    hash_text(all->lanes, value);
}

/* False: out of memory. @out_hash changes with what is in the list only. */
static bool collect_paths(struct master *master, struct path_confs *all, char out_hash[HASH_BYTES])
{
    all->current = (struct properties){.arena = all->arena};
    namespace_rdlock(master->ns);
    namespace_keys(master->ns, PATH_CONF_SPACE, visit_path_key, all);
    namespace_rdunlock(master->ns);
    close_path(all);
    (void)snprintf(out_hash, HASH_BYTES, "%016" PRIx64 "%016" PRIx64, all->lanes[0], all->lanes[1]);
    return !all->failed;
}

/* --- Reading --- */

static void get_configuration(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    struct arena *arena = rpc_call_arena(call);
    struct properties properties = {.arena = arena};
    struct path_confs paths = {.arena = arena};
    char cluster_hash[HASH_BYTES], path_hash[HASH_BYTES];
    Alluxio__Grpc__Meta__GetConfigurationPResponse reply =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_PRESPONSE__INIT;
    struct alx_error err;
    const Alluxio__Grpc__Meta__GetConfigurationPOptions *wire = (const void *)rpc_call_unpack(
        call, &alluxio__grpc__meta__get_configuration_poptions__descriptor, request, &err);

    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    if (!wire->ignoreclusterconf) {
        properties.for_client = wire->rawvalue != 0;
        /* Clients look both up without asking whether they are there. */
        add_property(&properties, CONF_ALLUXIO_VERSION, master->version, "DEFAULT");
        add_property(&properties, CONF_ALLUXIO_UNDERFS_VERSION,
                     conf_string(master->conf, CONF_ALLUXIO_UNDERFS_VERSION),
                     conf_source_text(master->conf, CONF_ALLUXIO_UNDERFS_VERSION));
        conf_for_each(master->conf, true, visit_property, &properties);
        conf_hash(master->conf, cluster_hash);
        reply.clusterconfighash = cluster_hash;
        reply.n_clusterconfigs = properties.count;
        reply.clusterconfigs = properties.list;
    }
    if (!wire->ignorepathconf) {
        (void)collect_paths(master, &paths, path_hash); /* paths.failed tells */
        reply.pathconfighash = path_hash;
        reply.n_pathconfigs = paths.count;
        reply.pathconfigs = paths.list;
    }
    if (properties.failed || paths.failed) {
        rpc_call_fail_memory(call);
        return;
    }
    rpc_call_reply(call, &reply.base);
}

/* The same texts as above: a client that sees another one starts anew. */
static void get_config_hash(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    struct path_confs paths = {.arena = rpc_call_arena(call)};
    char cluster_hash[HASH_BYTES], path_hash[HASH_BYTES];
    Alluxio__Grpc__Meta__GetConfigHashPResponse reply =
        ALLUXIO__GRPC__META__GET_CONFIG_HASH_PRESPONSE__INIT;

    (void)request; /* has no fields */
    if (!collect_paths(master, &paths, path_hash)) {
        rpc_call_fail_memory(call);
        return;
    }
    conf_hash(master->conf, cluster_hash);
    reply.clusterconfighash = cluster_hash;
    reply.pathconfighash = path_hash;
    rpc_call_reply(call, &reply.base);
}

/* --- Changing --- */

/* A change of shared keys on its way. */
struct key_change {
    struct proposal proposal;
    struct master *master;
    struct rpc_call *call;
    Alluxd__Journal__KeyValue *keys; /* those of the command */
    size_t key_count;
    const ProtobufCMessage *reply;
    bool overrides; /* of the running configuration */
};

static void key_change_done(struct proposal *proposal)
{
    struct key_change *change = container_of(proposal, struct key_change, proposal);

    if (change->overrides && proposal->error.code != ALX_OK) {
        (void)conf_overrides_apply(change->master); /* it was made in memory before */
    }
    if (proposal->error.code != ALX_OK) {
        rpc_call_fail(change->call, &proposal->error);
    } else {
        rpc_call_reply(change->call, change->reply);
    }
}

/* Gives the call away. */
static void propose_keys(struct key_change *change, bool clear_space)
{
    struct arena *arena = rpc_call_arena(change->call);
    Alluxd__Journal__Command command =
        journal_command(change->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    struct alx_error err;

    set.n_keys = change->key_count;
    set.keys = arena_alloc(arena, (change->key_count + 1) * sizeof(set.keys[0]));
    if (set.keys == NULL) {
        (void)alx_fail(&change->proposal.error, ALX_RESOURCE_EXHAUSTED,
                       "the master is out of memory for this call");
        key_change_done(&change->proposal);
        return;
    }
    for (size_t i = 0; i < change->key_count; i++) {
        set.keys[i] = &change->keys[i];
    }
    set.has_clear_space = set.clear_space = clear_space;
    command.set_keys = &set;
    change->proposal.done = key_change_done;
    if (journal_propose_command(change->master->journal, &change->proposal, &command, arena,
                                &err) != ALX_OK) {
        change->proposal.error = err;
        key_change_done(&change->proposal);
    }
}

static struct key_change *key_change_new(struct master *master, struct rpc_call *call,
                                         size_t key_count, const ProtobufCMessageDescriptor *reply)
{
    struct arena *arena = rpc_call_arena(call);
    struct key_change *change = arena_zalloc(arena, sizeof(*change));

    if (change == NULL) {
        return NULL;
    }
    change->master = master;
    change->call = call;
    change->keys = arena_alloc(arena, (key_count + 1) * sizeof(change->keys[0]));
    change->reply = message_new(arena, reply);
    return change->keys == NULL || change->reply == NULL ? NULL : change;
}

static void key_change_add(struct key_change *change, const char *space, const char *key,
                           const char *value)
{
    Alluxd__Journal__KeyValue *one = &change->keys[change->key_count++];

    alluxd__journal__key_value__init(one);
    one->space = (char *)(uintptr_t)space; /* protobuf-c's structs know no const */
    one->key = (char *)(uintptr_t)key;
    one->value = (char *)(uintptr_t)value;
}

/* "pathconf:/a" of a path as the user wrote it; NULL: answered. */
static const char *path_space(struct rpc_call *call, const char *path)
{
    char normal[PATH_BUFFER_BYTES];
    struct alx_error err;
    const char *space;

    if (path_normalize(text_or_empty(path), normal, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return NULL;
    }
    space = arena_printf(rpc_call_arena(call), PATH_CONF_SPACE "%s", normal);
    if (space == NULL) {
        rpc_call_fail_memory(call);
    }
    return space;
}

static void set_path_configuration(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct key_change *change;
    struct alx_error err;
    const char *space;
    const Alluxio__Grpc__Meta__SetPathConfigurationPRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxio__grpc__meta__set_path_configuration_prequest__descriptor, request, &err);

    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    space = path_space(call, wire->path);
    if (space == NULL) {
        return;
    }
    change = key_change_new(service, call, wire->n_properties,
                            &alluxio__grpc__meta__set_path_configuration_presponse__descriptor);
    if (change == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < wire->n_properties; i++) {
        const char *key = text_or_empty(wire->properties[i]->key);
        const char *value = text_or_empty(wire->properties[i]->value);

        if (path_conf_check(key, value, &err) != ALX_OK) {
            rpc_call_fail(call, &err);
            return;
        }
        key_change_add(change, space, key, value);
    }
    propose_keys(change, false);
}

static void remove_path_configuration(void *service, struct rpc_call *call,
                                      struct rpc_bytes request)
{
    struct key_change *change;
    struct alx_error err;
    const char *space;
    const Alluxio__Grpc__Meta__RemovePathConfigurationPRequest *wire =
        (const void *)rpc_call_unpack(
            call, &alluxio__grpc__meta__remove_path_configuration_prequest__descriptor, request,
            &err);

    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    space = path_space(call, wire->path);
    if (space == NULL) {
        return;
    }
    change = key_change_new(service, call, wire->n_keys + 1,
                            &alluxio__grpc__meta__remove_path_configuration_presponse__descriptor);
    if (change == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    for (size_t i = 0; i < wire->n_keys; i++) {
        key_change_add(change, space, wire->keys[i], NULL);
    }
    if (wire->n_keys == 0) {
        key_change_add(change, space, NULL, NULL); /* all of the path */
    }
    propose_keys(change, wire->n_keys == 0);
}

/* Each key is taken or refused by itself; the answer tells which. */
static void update_configuration(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    struct master *master = service;
    struct arena *arena = rpc_call_arena(call);
    Alluxio__Grpc__Meta__UpdateConfigurationPResponse *reply;
    struct key_change *change;
    struct alx_error err;
    const Alluxio__Grpc__Meta__UpdateConfigurationPRequest *wire = (const void *)rpc_call_unpack(
        call, &alluxio__grpc__meta__update_configuration_prequest__descriptor, request, &err);

    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    if (!conf_bool(master->conf, CONF_ALLUXIO_CONF_DYNAMIC_UPDATE_ENABLED)) {
        rpc_call_fail_with(call, ALX_INVALID_ARGUMENT,
                           "configuration cannot be changed while running: set %s=true first",
                           CONF_ALLUXIO_CONF_DYNAMIC_UPDATE_ENABLED);
        return;
    }
    change = key_change_new(master, call, wire->n_properties,
                            &alluxio__grpc__meta__update_configuration_presponse__descriptor);
    if (change == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    change->overrides = true;
    reply = (Alluxio__Grpc__Meta__UpdateConfigurationPResponse *)(uintptr_t)change->reply;
    reply->status = arena_alloc(arena, (wire->n_properties + 1) * sizeof(reply->status[0]));
    reply->refusals = arena_alloc(arena, (wire->n_properties + 1) * sizeof(reply->refusals[0]));
    for (size_t i = 0; reply->status != NULL && reply->refusals != NULL && i < wire->n_properties;
         i++) {
        const char *key = text_or_empty(wire->properties[i]->key);
        const char *value = text_or_empty(wire->properties[i]->value);
        Alluxio__Grpc__Meta__UpdateConfigurationPResponse__StatusEntry *status = message_new(
            arena, &alluxio__grpc__meta__update_configuration_presponse__status_entry__descriptor);

        if (status == NULL) {
            reply->status = NULL;
            break;
        }
        status->key = (char *)(uintptr_t)key;
        status->has_value = 1;
        status->value = conf_override_set(master, key, value, &err) == ALX_OK;
        reply->status[reply->n_status++] = status;
        if (status->value) {
            key_change_add(change, CONF_SPACE, key, value);
        } else if ((reply->refusals[reply->n_refusals] = arena_strdup(arena, err.message)) !=
                   NULL) {
            reply->n_refusals++;
        }
    }
    if (reply->status == NULL || reply->refusals == NULL) {
        (void)alx_fail(&change->proposal.error, ALX_RESOURCE_EXHAUSTED,
                       "the master is out of memory for this call");
        key_change_done(&change->proposal);
    } else if (change->key_count == 0) {
        rpc_call_reply(call, change->reply);
    } else {
        propose_keys(change, false);
    }
}

const struct rpc_method meta_config_methods[] = {
    {.path = PATH("GetConfiguration"),
     .flags = RPC_METHOD_OPEN | RPC_METHOD_LOWER_CASE,
     .on_unary = get_configuration},
    {.path = PATH("GetConfigHash"),
     .flags = RPC_METHOD_OPEN | RPC_METHOD_LOWER_CASE,
     .on_unary = get_config_hash},
    {.path = PATH("SetPathConfiguration"), .on_unary = set_path_configuration},
    {.path = PATH("RemovePathConfiguration"), .on_unary = remove_path_configuration},
    {.path = PATH("UpdateConfiguration"), .on_unary = update_configuration},
    {.path = NULL},
};
