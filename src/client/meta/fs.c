/* Opening a file system, and helpers for all operations. The first operation loads the cluster
 * defaults (wire contract 1.6) on an unauthenticated channel, since they may configure
 * authentication. If they change connection settings, the client reconnects. */
#include "alluxd/posix.pb-c.h"
#include "client/meta/fs_internal.h"
#include "client/status/file_info.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/meta_master.pb-c.h"
#include "client/status/client_conf.h"
#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/base/random.h"

#define CLEAN_UP_MS 10000
#define OPTIONS_BYTES_MAX 4096u /* a larger size is an uninitialized one */
#define GET_CONFIGURATION_PATH "/alluxio.grpc.meta.MetaMasterConfigurationService/GetConfiguration"

static void disconnect(struct alx_fs *fs)
{
    workers_close(fs->workers);
    master_link_close(fs->master);
    rpc_client_free(fs->rpc);
    fs->workers = NULL;
    fs->master = NULL;
    fs->rpc = NULL;
}

static enum alx_code connect_masters(struct alx_fs *fs, struct alx_error *err)
{
    enum alx_code code = rpc_client_new(fs->conf, 1, &fs->rpc, err);

    if (code == ALX_OK) {
        code = master_link_open(fs->conf, fs->rpc, NULL, &fs->master, err);
    }
    if (code == ALX_OK) {
        code = workers_open(fs->conf, fs->rpc, fs->master, &fs->workers, err);
    }
    if (code != ALX_OK) {
        disconnect(fs);
    }
    return code;
}

void fs_log_slower(const struct alx_fs *fs)
{
    int64_t ms = conf_ms(fs->conf, CONF_ALLUXIO_USER_LOGGING_THRESHOLD);

    call_set_slow_threshold(ms > 0 ? (uint64_t)ms : 0);
}

int alx_version(void)
{
    return ALX_VERSION;
}

enum alx_code alx_fs_open(struct alx_conf *conf, struct alx_fs **out_fs, struct alx_error *err)
{
    struct alx_fs *fs = calloc(1, sizeof(*fs));
    enum alx_code code;

    if (fs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "file system client: out of memory");
    }
    fs->conf = alx_conf_unwrap(conf);
    fs_log_slower(fs);
    (void)pthread_mutex_init(&fs->connect_lock, NULL);
    atomic_init(&fs->connected, false);
    atomic_init(&fs->interrupted, NULL);
    random_fill(&fs->client_id, sizeof(fs->client_id));
    random_fill(&fs->operations, sizeof(fs->operations));
    fs->path_defaults = path_defaults_new(fs->conf);
    code = fs->path_defaults == NULL
               ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "path defaults: out of memory")
               : connect_masters(fs, err);
    if (code != ALX_OK) {
        alx_fs_close(fs);
        return code;
    }
    *out_fs = fs;
    return ALX_OK;
}

void alx_fs_close(struct alx_fs *fs)
{
    if (fs != NULL) {
        delegations_free(fs->delegations);
        io_metrics_free(fs->io_metrics);
        eviction_map_free(fs->presence);
        cache_handle_client_free(fs->handles);
        disconnect(fs);
        meta_cache_free(fs->cache);
        path_defaults_free(fs->path_defaults);
        (void)pthread_mutex_destroy(&fs->connect_lock);
        free(fs);
    }
}

void alx_fs_set_interrupt(struct alx_fs *fs, alx_interrupted_fn interrupted)
{
    atomic_store(&fs->interrupted, interrupted);
}

static _Thread_local struct {
    bool running;
    uint64_t begun_ms;
    alx_interrupted_fn interrupted;
} clean_up;

void fs_clean_up(bool begins)
{
    clean_up.running = begins;
    clean_up.begun_ms = clock_mono_ms(clock_real());
}

static bool is_clean_up_interrupted(void)
{
    return clock_mono_ms(clock_real()) >= clean_up.begun_ms + CLEAN_UP_MS &&
           clean_up.interrupted != NULL && clean_up.interrupted();
}

void fs_start_deadline(struct alx_fs *fs, struct deadline *deadline, int64_t ms)
{
    if (clean_up.running) {
        clean_up.interrupted = atomic_load(&fs->interrupted);
        deadline_start(deadline, ms < CLEAN_UP_MS ? ms : CLEAN_UP_MS, is_clean_up_interrupted);
    } else {
        deadline_start(deadline, ms, atomic_load(&fs->interrupted));
    }
}

/* --- Cluster defaults --- */

/* Return true if a master may set @name for its clients. The master's own paths and ports, often in
 * the same file, do not apply to this host. */
static bool is_client_key(const char *name)
{
    static const char *const prefixes[] = {"alluxio.user.", "alluxio.fuse.",
                                           "alluxio.security.authentication.type",
                                           "alluxio.security.authorization.permission.umask"};

    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            return conf_key_known(name);
        }
    }
    return false;
}

/* Map a property's source on the master to its local source. `fsadmin updateConf` overrides the
 * local site file, as it does in processes that watch for updates. */
static enum conf_source local_source(const char *master_source)
{
    return master_source == NULL || strcmp(master_source, "DEFAULT") == 0 ? CONF_SOURCE_DEFAULT
           : strncmp(master_source, "CLUSTER_UPDATE", 14) == 0 ? CONF_SOURCE_CLUSTER_UPDATE
                                                               : CONF_SOURCE_CLUSTER_DEFAULT;
}

/* Return true if @name takes effect only when a connection is opened. */
static bool affects_connections(const char *name)
{
    return strncmp(name, "alluxio.user.network.", 21) == 0 ||
           strcmp(name, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE) == 0;
}

/* Merge the cluster defaults into @conf. Returns true if the client must reconnect. */
static bool merge_defaults(struct conf *conf,
                           const Alluxio__Grpc__Meta__GetConfigurationPResponse *response)
{
    bool reconnect = false;

    for (size_t i = 0; i < response->n_clusterconfigs; i++) {
        const Alluxio__Grpc__ConfigProperty *property = response->clusterconfigs[i];
        enum conf_source source = local_source(property->source);
        const char *old;
        struct alx_error error;

        if (property->name == NULL || property->value == NULL || source == CONF_SOURCE_DEFAULT ||
            !is_client_key(property->name) || conf_source(conf, property->name) > source) {
            continue;
        }
        old = conf_string(conf, property->name);
        if (conf_set(conf, property->name, property->value, source, &error) != ALX_OK) {
            LOG_WARN("event=cluster_default_ignored error=\"%s\"", log_text(error.message));
        } else if (affects_connections(property->name)) {
            reconnect =
                reconnect || old == NULL || strcmp(old, conf_string(conf, property->name)) != 0;
        }
    }
    return reconnect;
}

static enum alx_code load_defaults(struct alx_fs *fs, const struct deadline *deadline,
                                   bool only_paths, struct alx_error *err)
{
    Alluxio__Grpc__Meta__GetConfigurationPOptions message =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_POPTIONS__INIT;
    struct arena *arena = arena_new(REPLY_ARENA_BYTES);
    ProtobufCMessage *reply = NULL;
    enum alx_code code;
    bool reconnect = false;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cluster defaults: out of memory");
    }
    message.has_rawvalue = true;
    message.rawvalue = true;
    message.has_ignoreclusterconf = message.ignoreclusterconf = only_paths;
    code = master_call_open(fs->master, deadline, GET_CONFIGURATION_PATH, &message.base,
                            &alluxio__grpc__meta__get_configuration_presponse__descriptor, arena,
                            &reply, err);
    if (code == ALX_OK) {
        const Alluxio__Grpc__Meta__GetConfigurationPResponse *response = (const void *)reply;

        code = path_defaults_apply(fs->path_defaults, response, err);
        reconnect = code == ALX_OK && !only_paths && merge_defaults(fs->conf, response);
    }
    arena_free(arena);
    if (code != ALX_OK) {
        return alx_wrap(err, "loading the cluster's configuration");
    }
    if (reconnect) {
        disconnect(fs);
        code = connect_masters(fs, err);
    }
    return code;
}

enum alx_code fs_load_path_defaults(struct alx_fs *fs, const struct deadline *deadline,
                                    struct alx_error *err)
{
    return conf_bool(fs->conf, CONF_ALLUXIO_USER_CONF_CLUSTER_DEFAULT_ENABLED)
               ? load_defaults(fs, deadline, true, err)
               : ALX_OK;
}

/* Start the components that depend on the merged configuration. */
static enum alx_code start_components(struct alx_fs *fs, struct alx_error *err)
{
    const struct conf *conf = fs->conf;
    const char *socket_path = conf_string(conf, CONF_ALLUXD_WORKER_LEASE_SOCKET);

    if (conf_bool(conf, CONF_ALLUXIO_USER_METADATA_CACHE_ENABLED)) {
        fs->cache = meta_cache_new(
            (size_t)conf_int(conf, CONF_ALLUXIO_USER_METADATA_CACHE_MAX_SIZE),
            (uint64_t)conf_ms(conf, CONF_ALLUXIO_USER_METADATA_CACHE_EXPIRATION_TIME),
            clock_real());
        if (fs->cache == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "metadata cache: out of memory");
        }
    }
    /* Delegations need operation ids, which identify the client. */
    if (conf_bool(conf, CONF_ALLUXIO_USER_FILE_INCLUDE_OPERATION_ID)) {
        enum alx_code code = delegations_new(fs, &fs->delegations, err);

        if (code != ALX_OK) {
            return code;
        }
    }
    if (conf_bool(conf, CONF_ALLUXIO_USER_SHORT_CIRCUIT_ENABLED) && socket_path != NULL &&
        socket_path[0] != '\0') {
        fs->presence = eviction_map_new();
        return fs->presence == NULL
                   ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "connecting: out of memory")
                   : cache_handle_client_new(socket_path, &fs->handles, err);
    }
    return ALX_OK;
}

static enum alx_code connect_once(struct alx_fs *fs, const struct deadline *deadline,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&fs->connect_lock);
    if (!atomic_load(&fs->connected)) {
        if (fs->master == NULL) { /* the last reconnect failed */
            code = connect_masters(fs, err);
        }
        if (code == ALX_OK && conf_bool(fs->conf, CONF_ALLUXIO_USER_CONF_CLUSTER_DEFAULT_ENABLED)) {
            code = load_defaults(fs, deadline, false, err);
        }
        if (code == ALX_OK) {
            code = start_components(fs, err);
        }
        if (code == ALX_OK) {
            fs->io_metrics = io_metrics_new(fs->conf, fs->master);
            atomic_store(&fs->connected, true);
        }
    }
    (void)pthread_mutex_unlock(&fs->connect_lock);
    return code;
}

enum alx_code fs_begin(struct alx_fs *fs, struct deadline *deadline, struct alx_error *err)
{
    fs_start_deadline(fs, deadline, conf_ms(fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
    return atomic_load_explicit(&fs->connected, memory_order_acquire)
               ? ALX_OK
               : connect_once(fs, deadline, err);
}

/* --- Calls --- */

void alx_fs_announce_mount(struct alx_fs *fs, const char *point)
{
    io_metrics_set_mount_point(fs->io_metrics, point);
}

void alx_fs_set_links(struct alx_fs *fs, enum alx_links links)
{
    atomic_store(&fs->links, (int)links);
}

#define DIRECTORIES_MAX 2u

static _Thread_local struct {
    uint64_t directories[DIRECTORIES_MAX][2]; /* in the layout of RequestExtension */
    size_t count;
    uint8_t packed[1 + DIRECTORIES_MAX * 16u];
    ProtobufCMessageUnknownField fields[2];
} expected;

void alx_fs_expect_directory(const char *path, int64_t directory_id)
{
    uint64_t *at = expected.directories[expected.count % DIRECTORIES_MAX];

    at[0] = hash_bytes(path, strlen(path));
    at[1] = (uint64_t)directory_id;
    expected.count++;
}

void alx_fs_expect_nothing(void)
{
    expected.count = 0;
}

bool fs_matches_expected(const char *path, size_t path_bytes, int64_t id)
{
    size_t count = expected.count < DIRECTORIES_MAX ? expected.count : DIRECTORIES_MAX;
    uint64_t hash = count == 0 ? 0 : hash_bytes(path, path_bytes);

    for (size_t i = 0; i < count; i++) {
        if (expected.directories[i][0] == hash) {
            return expected.directories[i][1] == (uint64_t)id;
        }
    }
    return true;
}

void fs_mark_request(const struct alx_fs *fs, ProtobufCMessage *message)
{
    /* RequestExtension.links is sent as an unknown field of the request. */
    static uint8_t values[] = {[ALX_LINKS_SHOWN] = ALLUXD__POSIX__LINKS__LINKS_SHOWN,
                               [ALX_LINKS_NOFOLLOW] = ALLUXD__POSIX__LINKS__LINKS_NOFOLLOW,
                               [ALX_LINKS_RESOLVED] = ALLUXD__POSIX__LINKS__LINKS_RESOLVED};
#define FIELD(links)                                                                               \
    {                                                                                              \
        REQUEST_LINKS_FIELD, PROTOBUF_C_WIRE_TYPE_VARINT, 1, &values[links]                        \
    }
    static ProtobufCMessageUnknownField fields[] = {
        FIELD(ALX_LINKS_SHOWN), FIELD(ALX_LINKS_NOFOLLOW), FIELD(ALX_LINKS_RESOLVED)};
#undef FIELD

    message->n_unknown_fields = 1;
    message->unknown_fields = &fields[atomic_load_explicit(&fs->links, memory_order_relaxed)];
    if (expected.count > 0) {
        size_t count = expected.count < DIRECTORIES_MAX ? expected.count : DIRECTORIES_MAX;

        expected.packed[0] = (uint8_t)(count * 16); /* protobuf-c expects the length prefix here */
        memcpy(expected.packed + 1, expected.directories, count * 16);
        expected.fields[0] = message->unknown_fields[0];
        expected.fields[1] = (ProtobufCMessageUnknownField){REQUEST_DIRECTORIES_FIELD,
                                                            PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
                                                            count * 16 + 1, expected.packed};
        message->n_unknown_fields = 2;
        message->unknown_fields = expected.fields;
    }
}

enum alx_code fs_call(struct alx_fs *fs, const char *path, ProtobufCMessage *message,
                      const ProtobufCMessageDescriptor *reply_type, struct arena **out_arena,
                      void *out_reply, struct alx_error *err)
{
    struct deadline deadline;
    struct arena *arena = NULL;
    ProtobufCMessage *reply;
    enum alx_code code = fs_begin(fs, &deadline, err);

    *out_arena = NULL;
    if (code != ALX_OK) {
        return code;
    }
    arena = arena_new(REPLY_ARENA_BYTES);
    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: out of memory", path);
    }
    fs_mark_request(fs, message);
    io_metrics_add(fs->io_metrics, IO_MASTER_REQUESTS, 1);
    code = master_call(fs->master, &deadline, path, message, reply_type, arena, &reply, err);
    if (code != ALX_OK) {
        arena_free(arena);
        return code;
    }
    *out_arena = arena;
    memcpy(out_reply, &reply, sizeof(reply));
    return ALX_OK;
}

enum alx_code fs_call_only(struct alx_fs *fs, const char *path, ProtobufCMessage *message,
                           struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code = fs_begin(fs, &deadline, err);

    if (code != ALX_OK) {
        return code;
    }
    fs_mark_request(fs, message);
    io_metrics_add(fs->io_metrics, IO_MASTER_REQUESTS, 1);
    return master_call(fs->master, &deadline, path, message, NULL, NULL, NULL, err);
}

Alluxio__Grpc__File__FsOpPId fs_operation_id(struct alx_fs *fs)
{
    Alluxio__Grpc__File__FsOpPId id = ALLUXIO__GRPC__FILE__FS_OP_PID__INIT;

    id.has_mostsignificantbits = true;
    id.mostsignificantbits = fs->client_id;
    id.has_leastsignificantbits = true;
    id.leastsignificantbits = atomic_fetch_add(&fs->operations, 1);
    return id;
}

void fs_common_options(const struct alx_fs *fs, int64_t sync_interval_ms,
                       Alluxio__Grpc__File__FsOpPId *operation,
                       Alluxio__Grpc__File__FileSystemMasterCommonPOptions *out)
{
    *out = (Alluxio__Grpc__File__FileSystemMasterCommonPOptions)
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;
    out->has_syncintervalms = true;
    if (sync_interval_ms == ALX_SYNC_DEFAULT) {
        out->syncintervalms = conf_ms(fs->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL);
    } else {
        out->syncintervalms = sync_interval_ms == ALX_SYNC_ALWAYS ? 0 : sync_interval_ms;
    }
    out->has_syncintervalisdefault = sync_interval_ms == ALX_SYNC_DEFAULT;
    out->syncintervalisdefault =
        conf_source(fs->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) != CONF_SOURCE_RUNTIME;
    if (conf_bool(fs->conf, CONF_ALLUXIO_USER_FILE_INCLUDE_OPERATION_ID)) {
        out->operationid = operation;
    }
}

Alluxio__Grpc__PMode fs_mode(uint32_t mode)
{
    Alluxio__Grpc__PMode result = ALLUXIO__GRPC__PMODE__INIT;

    /* The wire's value is the octal digit + 1. */
    result.ownerbits = (Alluxio__Grpc__Bits)(((mode >> 6) & 7u) + 1);
    result.groupbits = (Alluxio__Grpc__Bits)(((mode >> 3) & 7u) + 1);
    result.otherbits = (Alluxio__Grpc__Bits)((mode & 7u) + 1);
    result.has_special = mode > 0777;
    result.special = mode >> 9;
    return result;
}

uint32_t fs_default_mode(const struct alx_fs *fs, uint32_t mode, bool has_mode, uint32_t all)
{
    const char *umask_text;

    if (mode != 0 || has_mode) {
        return mode;
    }
    umask_text = conf_string(fs->conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_UMASK);
    return all & ~(uint32_t)strtoul(umask_text == NULL ? "022" : umask_text, NULL, 8);
}

enum alx_code fs_copy_options(void *out, size_t out_bytes, const void *in,
                              size_t first_version_bytes, struct alx_error *err)
{
    size_t bytes = in == NULL ? 0 : *(const size_t *)in;

    memset(out, 0, out_bytes);
    if (bytes % sizeof(size_t) != 0 || bytes > OPTIONS_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "the size field of the options is %zu: set it to their sizeof", bytes);
    }
    if (bytes > out_bytes && !io_is_zeros((const char *)in + out_bytes, bytes - out_bytes)) {
        return alx_fail(err, ALX_UNIMPLEMENTED, "an option is set that needs a newer liballuxd");
    }
    if (in != NULL) {
        memcpy(out, in, bytes == 0 ? first_version_bytes : bytes < out_bytes ? bytes : out_bytes);
    }
    *(size_t *)out = out_bytes;
    return ALX_OK;
}

enum alx_code fs_check_mode(uint32_t mode, struct alx_error *err)
{
    return mode <= 07777u
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "mode %#o has bits outside 07777", mode);
}

enum alx_code fs_check_ttl_action(enum alx_ttl_action action, struct alx_error *err)
{
    return (unsigned)action <= ALX_TTL_DELETE_ALLUXIO
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "TTL action %d is unknown", (int)action);
}

enum alx_ttl_action fs_ttl_action(const struct alx_fs *fs, const char *path,
                                  enum alx_ttl_action action)
{
    const char *word;

    if (action != ALX_TTL_DEFAULT) {
        return action;
    }
    word = path_defaults_word(fs->path_defaults, path, CONF_ALLUXIO_USER_FILE_CREATE_TTL_ACTION);
    if (word != NULL && strcmp(word, "DELETE") == 0) {
        return ALX_TTL_DELETE;
    }
    return word != NULL && strcmp(word, "DELETE_ALLUXIO") == 0 ? ALX_TTL_DELETE_ALLUXIO
                                                               : ALX_TTL_FREE;
}

void fs_create_options(const struct alx_fs *fs, const char *path,
                       const struct alx_create_options *options,
                       Alluxio__Grpc__File__WritePType type,
                       Alluxio__Grpc__File__FsOpPId *operation, struct create_wire *out)
{
    struct path_defaults *defaults = fs->path_defaults;
    Alluxio__Grpc__File__CreateFilePOptions wire = ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;

    fs_common_options(fs, ALX_SYNC_DEFAULT, operation, &out->common);
    out->common.has_ttl = options->ttl_ms > 0;
    out->common.ttl = options->ttl_ms;
    out->common.has_ttlaction = out->common.has_ttl;
    out->common.ttlaction = ttl_action_to_wire(options->ttl_action);
    out->mode = fs_mode(fs_default_mode(fs, options->mode, options->has_mode, 0666));
    wire.commonoptions = &out->common;
    wire.has_blocksizebytes = true;
    wire.blocksizebytes =
        options->block_size_bytes != 0
            ? (int64_t)options->block_size_bytes
            : path_defaults_number(defaults, path, CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT);
    wire.has_recursive = true;
    wire.recursive = options->recursive;
    wire.mode = &out->mode;
    wire.owner = (char *)(uintptr_t)options->owner;
    wire.group = (char *)(uintptr_t)options->group;
    wire.has_writetype = true;
    wire.writetype = type;
    wire.has_overwrite = true;
    wire.overwrite = options->overwrite;
    wire.has_replicationmin = true;
    wire.replicationmin =
        (int32_t)path_defaults_number(defaults, path, CONF_ALLUXIO_USER_FILE_REPLICATION_MIN);
    wire.has_replicationmax = true;
    wire.replicationmax =
        (int32_t)path_defaults_number(defaults, path, CONF_ALLUXIO_USER_FILE_REPLICATION_MAX);
    wire.has_replicationdurable = true;
    wire.replicationdurable =
        (int32_t)path_defaults_number(defaults, path, CONF_ALLUXIO_USER_FILE_REPLICATION_DURABLE);
    wire.has_writetier = true;
    wire.writetier =
        (int32_t)path_defaults_number(defaults, path, CONF_ALLUXIO_USER_FILE_WRITE_TIER_DEFAULT);
    wire.has_persistencewaittime = true;
    wire.persistencewaittime =
        path_defaults_number(defaults, path, CONF_ALLUXIO_USER_FILE_PERSISTENCE_INITIAL_WAIT_TIME);
    out->options = wire;
}

Alluxio__Grpc__File__WritePType fs_write_type(const struct alx_fs *fs, const char *path,
                                              enum alx_write_type type)
{
    static const struct {
        const char *name;
        Alluxio__Grpc__File__WritePType type;
    } names[] = {
        {"MUST_CACHE", ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE},
        {"TRY_CACHE", ALLUXIO__GRPC__FILE__WRITE_PTYPE__TRY_CACHE},
        {"CACHE_THROUGH", ALLUXIO__GRPC__FILE__WRITE_PTYPE__CACHE_THROUGH},
        {"THROUGH", ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH},
        {"ASYNC_THROUGH", ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH},
        {"NONE", ALLUXIO__GRPC__FILE__WRITE_PTYPE__NONE},
    };
    const char *text =
        path_defaults_word(fs->path_defaults, path, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT);

    if (type != ALX_WRITE_DEFAULT) {
        return names[(int)type - 1].type; /* in the order of enum alx_write_type */
    }
    for (size_t i = 0; text != NULL && i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(text, names[i].name) == 0) {
            return names[i].type;
        }
    }
    return ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
}

enum alx_read_type fs_read_type(const struct alx_fs *fs, const char *path, enum alx_read_type type)
{
    const char *text =
        path_defaults_word(fs->path_defaults, path, CONF_ALLUXIO_USER_FILE_READTYPE_DEFAULT);

    if (type != ALX_READ_DEFAULT || text == NULL) {
        return type == ALX_READ_DEFAULT ? ALX_READ_CACHE : type;
    }
    if (strcmp(text, "NO_CACHE") == 0) {
        return ALX_READ_NO_CACHE;
    }
    return strcmp(text, "CACHE_PROMOTE") == 0 ? ALX_READ_CACHE_PROMOTE : ALX_READ_CACHE;
}

void fs_changed(struct alx_fs *fs, const char *path, bool subtree)
{
    if (fs->cache != NULL) {
        meta_cache_drop(fs->cache, path, subtree);
    }
}

enum alx_code alx_fs_leader(struct alx_fs *fs, char *out, size_t out_bytes, struct alx_error *err)
{
    struct deadline deadline;
    struct master_address address;
    enum alx_code code = fs_begin(fs, &deadline, err);

    if (code == ALX_OK) {
        code = master_find(fs->master, &deadline, &address, err);
    }
    if (code == ALX_OK) {
        (void)snprintf(out, out_bytes, "%s:%u", address.host, (unsigned)address.port);
    }
    return code;
}
