/* MetaMasterConfigurationService: the configuration that clients fetch at startup and that
 * administrators read and change, and the path defaults.
 *
 * GetConfiguration has two kinds of callers. A client requests raw values to merge into its own
 * configuration; it gets the cluster's client settings, without host-specific ones. An
 * administrator (rawValue false) gets every property with its source, with credentials masked. */
#include <stdio.h>
#include <string.h>

#include "alluxio/meta_master.pb-c.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/conf/secret.h"
#include "master/services/services.h"
#include "master/upkeep/call_job.h"
#include "master/upkeep/conf_overrides.h"

#define PATH(method) "/alluxio.grpc.meta.MetaMasterConfigurationService/" method

#define HASH_BYTES CONF_UPDATES_HASH_BYTES

/* --- Lists of properties --- */

struct properties {
    struct property_list kept;
    bool for_client; /* raw values to be merged */
};

/* Return true if @key identifies this host, and so would be wrong on another. */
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
        return; /* always added by get_configuration() */
    }
    if (!all->for_client) {
        property_list_add(&all->kept, key, value, source_text);
        return;
    }
    property = conf_property_find(key);
    if (property != NULL && value != NULL && (property->scope & CONF_SCOPE_CLIENT) != 0 &&
        (property->flags & CONF_FLAG_NOT_IN_SITE_FILE) == 0 && !conf_key_is_credential(key) &&
        strcmp(source_text, "DEFAULT") != 0 && !names_this_machine(key)) {
        property_list_add(&all->kept, key, value, source_text);
    }
}

/* --- Path defaults --- */

struct path_confs {
    struct arena *arena;
    Alluxio__Grpc__Meta__GetConfigurationPResponse__PathConfigsEntry **list;
    size_t count;
    struct property_list current; /* properties of the last path */
    bool failed;
};

/* Finish the last path's entry. */
static void close_path(struct path_confs *all)
{
    if (all->count > 0 && !all->failed) {
        all->list[all->count - 1]->value->properties = all->current.list;
        all->list[all->count - 1]->value->n_properties = all->current.count;
    }
    all->failed = all->failed || all->current.failed;
    all->current = (struct property_list){.arena = all->arena};
}

static void open_path(struct path_confs *all, const char *path)
{
    Alluxio__Grpc__Meta__GetConfigurationPResponse__PathConfigsEntry *entry;

    close_path(all);
    entry = MESSAGE_APPEND(
        all->arena, all->list, all->count,
        &alluxio__grpc__meta__get_configuration_presponse__path_configs_entry__descriptor);
    if (entry != NULL) {
        entry->key = arena_strdup(all->arena, path);
        entry->value = message_new(all->arena, &alluxio__grpc__meta__config_properties__descriptor);
    }
    all->failed |= entry == NULL || entry->key == NULL || entry->value == NULL;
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
        property_list_add(&all->current, key, value, "PATH_DEFAULT");
    }
}

/* Collect the path defaults and their hash, which depends only on them. Return false if out of
 * memory. */
static bool collect_paths(struct master *master, struct path_confs *all, char out_hash[HASH_BYTES])
{
    all->current = (struct property_list){.arena = all->arena};
    namespace_rdlock(master->ns);
    namespace_keys(master->ns, PATH_CONF_SPACE, visit_path_key, all);
    conf_updates_hash_paths(master->ns, out_hash);
    namespace_rdunlock(master->ns);
    close_path(all);
    return !all->failed;
}

/* --- Reading --- */

static void get_configuration(struct master *master, struct rpc_call *call, const void *request)
{
    const Alluxio__Grpc__Meta__GetConfigurationPOptions *wire = request;
    struct arena *arena = rpc_call_arena(call);
    struct properties properties = {.kept.arena = arena};
    struct path_confs paths = {.arena = arena};
    char cluster_hash[HASH_BYTES], path_hash[HASH_BYTES];
    Alluxio__Grpc__Meta__GetConfigurationPResponse reply =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_PRESPONSE__INIT;

    if (!wire->ignoreclusterconf) {
        properties.for_client = wire->rawvalue != 0;
        /* Clients assume that both are present. */
        property_list_add(&properties.kept, CONF_ALLUXIO_VERSION, master->version, "DEFAULT");
        property_list_add(&properties.kept, CONF_ALLUXIO_UNDERFS_VERSION,
                          conf_string(master->conf, CONF_ALLUXIO_UNDERFS_VERSION),
                          conf_source_text(master->conf, CONF_ALLUXIO_UNDERFS_VERSION));
        conf_for_each(master->conf, true, visit_property, &properties);
        conf_hash(master->conf, cluster_hash);
        reply.clusterconfighash = cluster_hash;
        reply.n_clusterconfigs = properties.kept.count;
        reply.clusterconfigs = properties.kept.list;
    }
    if (!wire->ignorepathconf) {
        (void)collect_paths(master, &paths, path_hash); /* sets paths.failed on error */
        reply.pathconfighash = path_hash;
        reply.n_pathconfigs = paths.count;
        reply.pathconfigs = paths.list;
    }
    if (properties.kept.failed || paths.failed) {
        rpc_call_fail_memory(call);
        return;
    }
    rpc_call_reply(call, &reply.base);
}

/* Return the same hashes as get_configuration(). A client reinitializes when one changes. */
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

/* --- Changes (superusers only, in a pool) --- */

/* A change of the shared keys of one space. */
struct key_change {
    const struct call_job *job;
    const char *command; /* for the logs */
    const char *path;    /* path of the defaults; NULL: the cluster configuration */
    const char *space;
    Alluxd__Journal__KeyValue **keys;
    size_t key_count;
    bool clear_space;
    bool failed; /* out of memory */
};

static enum alx_code fail_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the master is out of memory for this call");
}

/* @value NULL removes the key. */
static void key_change_add(struct key_change *change, const char *key, const char *value)
{
    struct arena *arena = rpc_call_arena(change->job->call);
    Alluxd__Journal__KeyValue *one = MESSAGE_APPEND(arena, change->keys, change->key_count,
                                                    &alluxd__journal__key_value__descriptor);

    if (one == NULL) {
        change->failed = true;
        return;
    }
    one->space = (char *)(uintptr_t)change->space; /* protobuf-c fields are not const */
    one->key = (char *)(uintptr_t)key;
    one->value = (char *)(uintptr_t)value;
}

/* Log "key=value", or only the key for a removal. The value of an unknown key is masked too, since
 * it may be a mistyped secret. */
static void log_key(const struct key_change *change, const char *key, const char *value,
                    enum alx_code code)
{
    char text[512];

    if (value != NULL && (!conf_key_known(key) || conf_is_secret(key, value))) {
        value = "******";
    }
    (void)snprintf(text, sizeof(text), "%s%s%s", text_or_empty(key), value != NULL ? "=" : "",
                   text_or_empty(value)); /* truncation is intended */
    call_job_log(change->job,
                 &(struct call_action){.command = change->command,
                                       .subject = change->path != NULL ? change->path : text,
                                       .detail = change->path != NULL && key != NULL ? text : NULL,
                                       .code = code});
}

/* Apply the change unless @code, the result of earlier checks, is an error. Log it in either
 * case. */
static enum alx_code key_change_finish(const struct key_change *change, enum alx_code code,
                                       struct alx_error *err)
{
    struct master *master = change->job->master;
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;

    set.n_keys = change->key_count;
    set.keys = change->keys;
    set.has_clear_space = set.clear_space = change->clear_space;
    command.set_keys = &set;
    if (code == ALX_OK && change->failed) {
        code = fail_memory(err);
    }
    if (code == ALX_OK && change->key_count > 0) {
        code = journal_change(master->journal, &command, NULL, err);
    }
    if (code == ALX_OK && change->path == NULL) {
        /* Save the change before replying, since the caller may restart this master at once. */
        (void)conf_overrides_apply(master);
    }
    for (size_t i = 0; i < change->key_count; i++) {
        log_key(change, change->keys[i]->key, change->keys[i]->value, code);
    }
    return code;
}

/* Set the space to "pathconf:" plus the normalized @path. Fail the call and return false on
 * error. */
static bool set_path_space(struct key_change *change, const char *path)
{
    struct rpc_call *call = change->job->call;
    char normal[PATH_BUFFER_BYTES];
    struct alx_error err;

    if (path_normalize(text_or_empty(path), normal, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        return false;
    }
    change->space = arena_printf(rpc_call_arena(call), PATH_CONF_SPACE "%s", normal);
    if (change->space == NULL) {
        rpc_call_fail_memory(call);
        return false;
    }
    change->path = change->space + strlen(PATH_CONF_SPACE);
    return true;
}

static void run_set_path(struct call_job *job)
{
    const Alluxio__Grpc__Meta__SetPathConfigurationPRequest *wire = (const void *)job->request;
    struct key_change change = {.job = job, .command = "setPathConf"};
    struct alx_error err;
    enum alx_code code = call_job_check_caller(job, &err);

    if (!set_path_space(&change, wire->path)) {
        return;
    }
    for (size_t i = 0; i < wire->n_properties; i++) {
        const char *key = text_or_empty(wire->properties[i]->key);
        const char *value = text_or_empty(wire->properties[i]->value);

        key_change_add(&change, key, value);
        if (code == ALX_OK) {
            code = path_conf_check(key, value, &err);
        }
    }
    call_job_reply(job, key_change_finish(&change, code, &err), NULL, &err);
}

static void run_remove_path(struct call_job *job)
{
    const Alluxio__Grpc__Meta__RemovePathConfigurationPRequest *wire = (const void *)job->request;
    struct key_change change = {
        .job = job, .command = "removePathConf", .clear_space = wire->n_keys == 0};
    struct alx_error err;
    enum alx_code code = call_job_check_caller(job, &err);

    if (!set_path_space(&change, wire->path)) {
        return;
    }
    for (size_t i = 0; i < wire->n_keys; i++) {
        key_change_add(&change, wire->keys[i], NULL);
    }
    if (change.clear_space) {
        key_change_add(&change, NULL, NULL); /* all keys of the path */
    }
    call_job_reply(job, key_change_finish(&change, code, &err), NULL, &err);
}

static enum alx_code check_updater(const struct call_job *job, struct alx_error *err)
{
    if (call_job_check_caller(job, err) != ALX_OK) {
        return err->code;
    }
    return conf_bool(job->master->conf, CONF_ALLUXIO_CONF_DYNAMIC_UPDATE_ENABLED)
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT,
                          "configuration cannot be changed while running: set %s=true first",
                          CONF_ALLUXIO_CONF_DYNAMIC_UPDATE_ENABLED);
}

/* Accept or refuse one key, and record the result in @reply, whose refusals are preallocated. */
static void update_key(struct key_change *change, const char *key, const char *value,
                       Alluxio__Grpc__Meta__UpdateConfigurationPResponse *reply)
{
    struct arena *arena = rpc_call_arena(change->job->call);
    Alluxio__Grpc__Meta__UpdateConfigurationPResponse__StatusEntry *status = MESSAGE_APPEND(
        arena, reply->status, reply->n_status,
        &alluxio__grpc__meta__update_configuration_presponse__status_entry__descriptor);
    struct alx_error err;

    if (status == NULL) {
        change->failed = true;
        return;
    }
    status->key = (char *)(uintptr_t)key;
    status->has_value = 1;
    status->value = conf_override_check(change->job->master, key, value, &err) == ALX_OK;
    if (status->value) {
        const struct conf_property *row = conf_property_find(key);

        /* Store it under the canonical name, so that it can be unset by any alias. */
        key_change_add(change, strchr(row->name, '%') == NULL ? row->name : key, value);
        return;
    }
    log_key(change, key, value, err.code);
    if ((reply->refusals[reply->n_refusals] = arena_strdup(arena, err.message)) != NULL) {
        reply->n_refusals++;
    }
}

static void run_update(struct call_job *job)
{
    const Alluxio__Grpc__Meta__UpdateConfigurationPRequest *wire = (const void *)job->request;
    Alluxio__Grpc__Meta__UpdateConfigurationPResponse reply =
        ALLUXIO__GRPC__META__UPDATE_CONFIGURATION_PRESPONSE__INIT;
    struct arena *arena = rpc_call_arena(job->call);
    struct key_change change = {.job = job, .command = "updateConf", .space = CONF_SPACE};
    size_t count = wire->n_properties + wire->n_unset;
    struct alx_error err;
    enum alx_code code = check_updater(job, &err);

    reply.refusals = arena_alloc(arena, (count + 1) * sizeof(reply.refusals[0]));
    if (reply.refusals == NULL) {
        code = fail_memory(&err);
    }
    for (size_t i = 0; i < count; i++) {
        bool sets = i < wire->n_properties;
        const char *key =
            sets ? text_or_empty(wire->properties[i]->key) : wire->unset[i - wire->n_properties];
        const char *value = sets ? text_or_empty(wire->properties[i]->value) : NULL;

        if (code == ALX_OK) {
            update_key(&change, key, value, &reply);
        } else {
            log_key(&change, key, value, code);
        }
    }
    call_job_reply(job, key_change_finish(&change, code, &err), &reply.base, &err);
}

const struct rpc_method meta_config_methods[] = {
    {PATH("GetConfiguration"), RPC_CALLER_ANYONE, RPC_METHOD_LOWER_CASE,
     ON_LOOP(alluxio__grpc__meta__get_configuration_poptions, get_configuration)},
    {PATH("GetConfigHash"), RPC_CALLER_ANYONE, RPC_METHOD_LOWER_CASE, .on_unary = get_config_hash},
    {PATH("SetPathConfiguration"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     IN_POOL(NULL, alluxio__grpc__meta__set_path_configuration_prequest, run_set_path)},
    {PATH("RemovePathConfiguration"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     IN_POOL(NULL, alluxio__grpc__meta__remove_path_configuration_prequest, run_remove_path)},
    {PATH("UpdateConfiguration"), RPC_CALLER_USER, RPC_METHOD_LOWER_CASE,
     IN_POOL(NULL, alluxio__grpc__meta__update_configuration_prequest, run_update)},
    {.path = NULL},
};
