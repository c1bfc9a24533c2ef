/* Each request is one call to the leader. Replies about complete files are cached briefly. A block
 * commit is retried while there is no leader or the leader does not know this worker yet. Calls do
 * not wait for an election if no master has replied for several heartbeats. */
#include "worker/master/master_client.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "alluxd/master.pb-c.h"
#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/clock.h"
#include "common/base/fingerprint.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/base/random.h"
#include "common/base/version.h"
#include "common/rpc/client/known_masters.h"
#include "common/rpc/client/master_link.h"

#define BEATS_MISSED 4
#define CALL_MS 30000u
/* TTL of cached file information. The identity of the UFS file is checked on every open
 * regardless. */
#define INFO_MS 10000u
#define INFOS_MAX 2048u /* about 4 KiB each */
#define READER_MS 5000u
#define READERS_MAX 4096u
#define CONFIRMED_MS 10000u
#define CONFIRMED_MAX 256u
/* Commits are retried for this long after the first failure: the writer waits. */
#define COMMIT_MS 30000u

#define LEARN_MS 1000u
#define SETTLE_MS 3000u /* time for all configured masters to identify themselves */

struct info_entry {
    struct file_info info;
    uint64_t until_ms;
};

/* A cached read permission. Longer user names are not cached. */
struct reader {
    uint64_t file_id, until_ms;
    char user[48];
};

/* A name that the master confirmed a short time ago. */
struct confirmed {
    char name[280];
    uint64_t until_ms;
};

struct master_client {
    struct master_link *link;
    uint64_t began_ms;
    /* Each master's name within the cluster, or "" if not yet reported. Under the lock. */
    char known_as[CONF_MASTERS_MAX][KNOWN_MASTER_BYTES];
    _Atomic int64_t worker_id;
    _Atomic uint64_t heard_ms;
    atomic_bool stopping;
    const struct conf *conf;
    pthread_mutex_t lock;
    struct map infos;     /* file id -> info_entry */
    const char *own_user; /* NULL: permissions are off */
    struct reader readers[READERS_MAX];
    struct confirmed superusers[CONFIRMED_MAX];
    struct confirmed workers[CONFIRMED_MAX]; /* "host:port" */
};

/* Return true if a master replied recently. Only then do calls wait for an election. */
static bool is_in_touch(const void *context)
{
    const struct master_client *client = context;

    int64_t beat_ms = conf_ms(client->conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL);
    uint64_t cut_off_ms = BEATS_MISSED * (uint64_t)(beat_ms > 0 ? beat_ms : 1);

    return clock_mono_ms(clock_real()) <= atomic_load(&client->heard_ms) + cut_off_ms;
}

enum alx_code master_client_new(const struct conf *conf, struct rpc_client *rpc,
                                struct master_client **out_client, struct alx_error *err)
{
    struct master_client *client = calloc(1, sizeof(*client));
    enum alx_code code;

    if (client == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "master client: out of memory");
    }
    (void)pthread_mutex_init(&client->lock, NULL); /* cannot fail with default attributes */
    client->conf = conf;
    client->began_ms = clock_mono_ms(clock_real());
    client->own_user = conf_bool(conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_ENABLED)
                           ? rpc_client_user(rpc)
                           : NULL;
    code = master_link_open(conf, rpc, &(struct master_patience){is_in_touch, client},
                            &client->link, err);
    if (code != ALX_OK) {
        master_client_free(client);
        return code;
    }
    *out_client = client;
    return ALX_OK;
}

static void clear_infos_locked(struct master_client *client)
{
    size_t cursor = 0;
    struct map_slot slot;

    while (map_next(&client->infos, &cursor, &slot)) {
        free(slot.value);
    }
    map_deinit(&client->infos);
}

void master_client_free(struct master_client *client)
{
    if (client == NULL) {
        return;
    }
    master_link_close(client->link);
    clear_infos_locked(client);
    (void)pthread_mutex_destroy(&client->lock);
    free(client);
}

struct master_link *master_client_link(struct master_client *client)
{
    return client->link;
}

void master_client_heard(struct master_client *client)
{
    atomic_store(&client->heard_ms, clock_mono_ms(clock_real()));
}

/* Return true if @known is not yet a known master. Two addresses may lead to one master, which must
 * get only one block report, so compare cluster names. Decide only after all known masters have
 * reported theirs, or after SETTLE_MS. */
static bool is_new_master(const struct master_client *client, const struct known_master *known)
{
    bool settled = clock_mono_ms(clock_real()) >= client->began_ms + SETTLE_MS;

    for (size_t i = 0; i < master_count(client->link); i++) {
        if (strcmp(client->known_as[i], known->name) == 0 ||
            (client->known_as[i][0] == '\0' && !settled)) {
            return false;
        }
    }
    return true;
}

void master_client_learn(struct master_client *client, unsigned master)
{
    struct known_masters known;
    struct alx_error err; /* retried soon */

    if (known_masters_fetch(master_channel_at(client->link, master), LEARN_MS, &known, &err) !=
        ALX_OK) {
        return;
    }
    (void)pthread_mutex_lock(&client->lock);
    memcpy(client->known_as[master], known.reported_by, sizeof(known.reported_by));
    for (size_t i = 0; i < known.count; i++) {
        if (is_new_master(client, &known.all[i]) &&
            master_link_add(client->link, &known.all[i].at)) {
            size_t added = master_count(client->link) - 1;

            memcpy(client->known_as[added], known.all[i].name, sizeof(client->known_as[added]));
            LOG_INFO("event=learned_master master=%s from=%s",
                     log_text(master_name_at(client->link, added)),
                     master_name_at(client->link, master));
        }
    }
    (void)pthread_mutex_unlock(&client->lock);
}

void master_client_set_worker_id(struct master_client *client, int64_t worker_id)
{
    atomic_store(&client->worker_id, worker_id);
}

int64_t master_client_worker_id(struct master_client *client)
{
    return atomic_load(&client->worker_id);
}

void master_client_stop(struct master_client *client)
{
    atomic_store(&client->stopping, true);
}

/* The client of this thread's call. A deadline's callback takes no argument. */
static _Thread_local const struct master_client *calling;

static bool is_stopping(void)
{
    return atomic_load(&calling->stopping);
}

static enum alx_code call_leader(struct master_client *client, const char *path,
                                 const ProtobufCMessage *request,
                                 const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                                 ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code;

    if (master_call_may_take_long(path)) {
        calling = client;
        deadline_start(&deadline, conf_ms(client->conf, CONF_ALLUXIO_USER_MASTER_POLLING_TIMEOUT),
                       is_stopping);
    } else {
        deadline_start(&deadline, CALL_MS, NULL);
        deadline.strict = true;
    }
    code = master_count(client->link) == 1
               ? master_call_one(client->link, 0, &deadline, path, request, reply_type, arena,
                                 out_reply, err)
               : master_call(client->link, &deadline, path, request, reply_type, arena, out_reply,
                             err);
    /* A master of another version has decided nothing. Callers must keep their data, as in an
     * outage. */
    if (code != ALX_OK && protocol_is_mismatch(err)) {
        code = err->code = ALX_UNAVAILABLE;
    }
    return code;
}

enum alx_code master_client_call(struct master_client *client, const char *path,
                                 const ProtobufCMessage *request,
                                 const ProtobufCMessageDescriptor *reply_type,
                                 struct arena **out_arena, void *out_reply, struct alx_error *err)
{
    struct arena *arena = arena_new(LIMIT_MESSAGE_BYTES);
    ProtobufCMessage *reply = NULL;
    enum alx_code code = arena == NULL
                             ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: out of memory", path)
                             : call_leader(client, path, request, reply_type, arena, &reply, err);

    if (code != ALX_OK) {
        arena_free(arena);
        arena = NULL;
    }
    *out_arena = arena;
    memcpy(out_reply, &reply, sizeof(reply));
    return code;
}

enum alx_code master_client_send(struct master_client *client, const char *path,
                                 const ProtobufCMessage *request, struct alx_error *err)
{
    return call_leader(client, path, request, NULL, NULL, NULL, err);
}

Alluxio__Grpc__File__FsOpPId master_client_operation_id(void)
{
    Alluxio__Grpc__File__FsOpPId id = ALLUXIO__GRPC__FILE__FS_OP_PID__INIT;

    id.has_mostsignificantbits = id.has_leastsignificantbits = true;
    random_fill(&id.mostsignificantbits, sizeof(id.mostsignificantbits));
    random_fill(&id.leastsignificantbits, sizeof(id.leastsignificantbits));
    return id;
}

/* --- Files --- */

static bool cached_info(struct master_client *client, uint64_t file_id, struct file_info *out)
{
    struct info_entry *entry;
    bool found;

    (void)pthread_mutex_lock(&client->lock);
    entry = map_get(&client->infos, file_id);
    found = entry != NULL && entry->until_ms > clock_mono_ms(clock_real());
    if (found) {
        *out = entry->info;
    }
    (void)pthread_mutex_unlock(&client->lock);
    return found;
}

static void cache_info(struct master_client *client, const struct file_info *info)
{
    struct info_entry *entry;

    (void)pthread_mutex_lock(&client->lock);
    entry = map_get(&client->infos, info->file_id);
    if (entry == NULL && client->infos.count >= INFOS_MAX) {
        clear_infos_locked(client); /* rare, and refetching is cheap */
    }
    if (entry == NULL) {
        entry = calloc(1, sizeof(*entry));
        if (entry != NULL && !map_put(&client->infos, info->file_id, entry)) {
            free(entry);
            entry = NULL;
        }
    }
    if (entry != NULL) {
        entry->info = *info;
        entry->until_ms = clock_mono_ms(clock_real()) + INFO_MS;
    }
    (void)pthread_mutex_unlock(&client->lock);
}

/* @file_id is 0 if it should be taken from the reply. */
static enum alx_code parse_info(const Alluxio__Grpc__File__FileInfo *wire, uint64_t file_id,
                                struct file_info *out, struct alx_error *err)
{
    file_id = file_id == 0 && wire != NULL ? (uint64_t)wire->fileid : file_id;
    if (wire == NULL || !wire->has_length || wire->length < 0 ||
        (uint64_t)wire->length > LIMIT_FILE_BYTES || wire->blocksizebytes <= 0 ||
        (uint64_t)wire->blocksizebytes > LIMIT_BLOCK_BYTES || wire->folder) {
        return alx_fail(err, ALX_INTERNAL,
                        "the master describes file %" PRIu64 " without length or block size",
                        file_id);
    }
    *out = (struct file_info){
        .file_id = file_id,
        .length_bytes = (uint64_t)wire->length,
        .block_size_bytes = (uint64_t)wire->blocksizebytes,
        .completed = wire->completed,
        .persisted = wire->persisted,
        .mount_id = wire->mountid,
        .content_hash = fingerprint_content_hash(wire->ufsfingerprint),
    };
    if (wire->ufspath != NULL && strlen(wire->ufspath) < sizeof(out->ufs_path)) {
        (void)snprintf(out->ufs_path, sizeof(out->ufs_path), "%s", wire->ufspath);
    }
    return ALX_OK;
}

static enum alx_code fetch_info(struct master_client *client, const char *path,
                                const ProtobufCMessage *request, uint64_t file_id,
                                struct file_info *out, struct alx_error *err)
{
    struct arena *arena;
    const Alluxio__Grpc__File__GetFileInfoPResponse *reply;
    enum alx_code code;

    code = master_client_call(client, path, request,
                              &alluxio__grpc__file__get_file_info_presponse__descriptor, &arena,
                              &reply, err);
    if (code == ALX_OK) {
        code = parse_info(reply->fileinfo, file_id, out, err);
    }
    if (code == ALX_OK && out->completed) {
        cache_info(client, out);
    }
    arena_free(arena);
    return code;
}

static enum alx_code fetch_info_by_id(struct master_client *client, uint64_t file_id, bool compare,
                                      struct file_info *out, struct alx_error *err)
{
    Alluxio__Grpc__File__GetFileInfoPRequest request =
        ALLUXIO__GRPC__FILE__GET_FILE_INFO_PREQUEST__INIT;

    request.has_fileid = true;
    request.fileid = (int64_t)file_id;
    request.has_compare = request.compare = compare;
    return fetch_info(client, "/alluxio.grpc.file.FileSystemMasterWorkerService/GetFileInfo",
                      &request.base, file_id, out, err);
}

enum alx_code master_client_file_info(struct master_client *client, uint64_t file_id, bool fresh,
                                      struct file_info *out, struct alx_error *err)
{
    return !fresh && cached_info(client, file_id, out)
               ? ALX_OK
               : fetch_info_by_id(client, file_id, false, out, err);
}

enum alx_code master_client_sync_file(struct master_client *client, uint64_t file_id,
                                      struct file_info *out, struct alx_error *err)
{
    return fetch_info_by_id(client, file_id, true, out, err);
}

static enum alx_code fetch_info_for(struct master_client *client, uint64_t file_id,
                                    const char *user, uint32_t bits, struct file_info *out,
                                    struct alx_error *err)
{
    Alluxd__Posix__GetFileInfoForPRequest request = ALLUXD__POSIX__GET_FILE_INFO_FOR_PREQUEST__INIT;
    enum alx_code code;

    request.has_file_id = request.has_bits = true;
    request.file_id = (int64_t)file_id;
    request.user = (char *)(uintptr_t)user;
    request.bits = bits;
    code = fetch_info(client, "/alluxd.posix.PosixService/GetFileInfoFor", &request.base, file_id,
                      out, err);
    return code == ALX_OK
               ? code
               : alx_wrap(err, "checking access at the master to file %" PRIu64, file_id);
}

enum alx_code master_client_file_to_write(struct master_client *client, uint64_t file_id,
                                          const char *user, struct file_info *out,
                                          struct alx_error *err)
{
    return fetch_info_for(client, file_id, user, 2, out, err);
}

enum alx_code master_client_grown_file(struct master_client *client, uint64_t file_id,
                                       struct file_info *out, struct alx_error *err)
{
    Alluxd__Posix__GetFileInfoForPRequest request = ALLUXD__POSIX__GET_FILE_INFO_FOR_PREQUEST__INIT;

    request.has_file_id = request.has_grown = request.grown = true;
    request.file_id = (int64_t)file_id;
    return fetch_info(client, "/alluxd.posix.PosixService/GetFileInfoFor", &request.base, 0, out,
                      err);
}

enum alx_code master_client_file_at(struct master_client *client, int64_t mount_id,
                                    const char *ufs_path, const char *user, struct file_info *out,
                                    struct alx_error *err)
{
    Alluxd__Posix__GetFileInfoForPRequest request = ALLUXD__POSIX__GET_FILE_INFO_FOR_PREQUEST__INIT;

    request.has_mount_id = request.has_bits = true;
    request.mount_id = mount_id;
    request.ufs_path = (char *)(uintptr_t)ufs_path;
    request.user = (char *)(uintptr_t)user;
    request.bits = 2;
    return fetch_info(client, "/alluxd.posix.PosixService/GetFileInfoFor", &request.base, 0, out,
                      err);
}

static struct reader *reader_at(struct master_client *client, uint64_t file_id, const char *user)
{
    return &client->readers[(id_container(file_id) ^ hash_bytes(user, strlen(user))) % READERS_MAX];
}

/* Return true if @user needs no permission check. Without authentication the user is "" and acts as
 * the masters' own user. */
static bool is_privileged(const struct master_client *client, const char *user)
{
    return client->own_user == NULL || user[0] == '\0' || strcmp(user, client->own_user) == 0;
}

static bool is_confirmed(struct master_client *client, const struct confirmed *table,
                         const char *name)
{
    const struct confirmed *entry = &table[hash_bytes(name, strlen(name)) % CONFIRMED_MAX];
    bool confirmed;

    (void)pthread_mutex_lock(&client->lock);
    confirmed = entry->until_ms > clock_mono_ms(clock_real()) && strcmp(entry->name, name) == 0;
    (void)pthread_mutex_unlock(&client->lock);
    return confirmed;
}

static void cache_confirmation(struct master_client *client, struct confirmed *table,
                               const char *name)
{
    struct confirmed *entry = &table[hash_bytes(name, strlen(name)) % CONFIRMED_MAX];

    if (strlen(name) < sizeof(entry->name)) {
        (void)pthread_mutex_lock(&client->lock);
        memcpy(entry->name, name, strlen(name) + 1);
        entry->until_ms = clock_mono_ms(clock_real()) + CONFIRMED_MS;
        (void)pthread_mutex_unlock(&client->lock);
    }
}

bool master_client_knows_superuser(struct master_client *client, const char *user)
{
    return is_privileged(client, user) || is_confirmed(client, client->superusers, user);
}

enum alx_code master_client_check_writer(struct master_client *client, uint64_t file_id,
                                         const char *user, struct alx_error *err)
{
    struct file_info info;

    return master_client_knows_superuser(client, user)
               ? ALX_OK
               : fetch_info_for(client, file_id, user, 2, &info, err);
}

bool master_client_knows_reader(struct master_client *client, uint64_t file_id, const char *user)
{
    const struct reader *reader = reader_at(client, file_id, user);
    bool known;

    if (is_privileged(client, user)) {
        return true;
    }
    (void)pthread_mutex_lock(&client->lock);
    known = reader->file_id == file_id && strcmp(reader->user, user) == 0 &&
            reader->until_ms > clock_mono_ms(clock_real());
    (void)pthread_mutex_unlock(&client->lock);
    return known;
}

enum alx_code master_client_check_reader(struct master_client *client, uint64_t file_id,
                                         const char *user, struct alx_error *err)
{
    struct reader *reader = reader_at(client, file_id, user);
    struct file_info info;
    enum alx_code code;

    if (master_client_knows_reader(client, file_id, user)) {
        return ALX_OK;
    }
    code = fetch_info_for(client, file_id, user, 4, &info, err);
    if (code == ALX_OK && strlen(user) < sizeof(reader->user)) {
        (void)pthread_mutex_lock(&client->lock);
        reader->file_id = file_id;
        reader->until_ms = clock_mono_ms(clock_real()) + READER_MS;
        memcpy(reader->user, user, strlen(user) + 1);
        (void)pthread_mutex_unlock(&client->lock);
    }
    return code;
}

enum alx_code master_client_check_superuser(struct master_client *client, const char *user,
                                            const char *command, struct alx_error *err)
{
    Alluxd__Master__CheckSuperuserRequest request = ALLUXD__MASTER__CHECK_SUPERUSER_REQUEST__INIT;
    enum alx_code code;

    if (master_client_knows_superuser(client, user)) {
        return ALX_OK;
    }
    request.user = (char *)(uintptr_t)user;
    request.command = (char *)(uintptr_t)command;
    code = master_client_send(client, "/alluxd.master.MasterControl/CheckSuperuser", &request.base,
                              err);
    if (code == ALX_OK) {
        cache_confirmation(client, client->superusers, user);
    }
    return code;
}

/* --- Other workers --- */

static bool is_listed(const Alluxio__Grpc__Block__GetWorkerInfoListPResponse *list,
                      const char *host, uint16_t port)
{
    for (size_t i = 0; i < list->n_workerinfos; i++) {
        const Alluxio__Grpc__WorkerNetAddress *address = list->workerinfos[i]->address;

        if (address != NULL && (address->rpcport == port || address->dataport == port) &&
            (strcmp(text_or_empty(address->host), host) == 0 ||
             strcmp(text_or_empty(address->containerhost), host) == 0)) {
            return true;
        }
    }
    return false;
}

enum alx_code master_client_check_worker(struct master_client *client, const char *host,
                                         uint16_t port, struct alx_error *err)
{
    Alluxio__Grpc__Block__GetWorkerInfoListPOptions request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_INFO_LIST_POPTIONS__INIT;
    char name[sizeof(client->workers[0].name)];
    const Alluxio__Grpc__Block__GetWorkerInfoListPResponse *reply;
    struct arena *arena;
    enum alx_code code;

    (void)snprintf(name, sizeof(name), "%.255s:%u", host, port);
    if (is_confirmed(client, client->workers, name)) {
        return ALX_OK;
    }
    code = master_client_call(
        client, "/alluxio.grpc.block.BlockMasterClientService/GetWorkerInfoList", &request.base,
        &alluxio__grpc__block__get_worker_info_list_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK && !is_listed(reply, host, port)) {
        code = alx_fail(err, ALX_PERMISSION_DENIED, "%s is not a registered worker", name);
    }
    arena_free(arena);
    if (code == ALX_OK) {
        cache_confirmation(client, client->workers, name);
    }
    return code;
}

/* --- Mounts --- */

void mount_info_free(struct mount_info *info)
{
    for (size_t i = 0; i < info->option_count; i++) {
        free((char *)(uintptr_t)info->options[i].key);
        free((char *)(uintptr_t)info->options[i].value);
    }
    free(info->options);
    free(info->uri);
    *info = (struct mount_info){0};
}

static enum alx_code copy_mount(const Alluxio__Grpc__File__UfsInfo *wire, int64_t mount_id,
                                struct mount_info *out, struct alx_error *err)
{
    size_t count = wire != NULL && wire->properties != NULL ? wire->properties->n_properties : 0;
    struct mount_info info = {0};

    if (wire == NULL || wire->uri == NULL || wire->uri[0] == '\0') {
        return alx_fail(err, ALX_NOT_FOUND, "mount %" PRId64 " is not known to the master",
                        mount_id);
    }
    if (count > MOUNT_OPTIONS_MAX) {
        return alx_fail(err, ALX_INTERNAL, "mount %" PRId64 " has %zu options", mount_id, count);
    }
    info.uri = strdup(wire->uri);
    info.options = calloc(count + 1, sizeof(*info.options));
    for (size_t i = 0; info.options != NULL && i < count; i++) {
        const char *value = wire->properties->properties[i]->value;

        info.options[i].key = strdup(wire->properties->properties[i]->key);
        info.options[i].value = strdup(value != NULL ? value : "");
        info.option_count++;
        if (info.options[i].key == NULL || info.options[i].value == NULL) {
            mount_info_free(&info);
        }
    }
    if (info.uri == NULL || info.options == NULL) {
        mount_info_free(&info);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount: out of memory");
    }
    *out = info;
    return ALX_OK;
}

enum alx_code master_client_lookup_mount(void *context, int64_t mount_id, struct mount_info *out,
                                         struct alx_error *err)
{
    struct master_client *client = context;
    Alluxio__Grpc__File__GetUfsInfoPRequest request =
        ALLUXIO__GRPC__FILE__GET_UFS_INFO_PREQUEST__INIT;
    struct arena *arena;
    const Alluxio__Grpc__File__GetUfsInfoPResponse *reply;
    enum alx_code code;

    request.has_mountid = true;
    request.mountid = mount_id;
    code = master_client_call(
        client, "/alluxio.grpc.file.FileSystemMasterWorkerService/GetUfsInfo", &request.base,
        &alluxio__grpc__file__get_ufs_info_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        code = copy_mount(reply->ufsinfo, mount_id, out, err);
    }
    arena_free(arena);
    return code;
}

/* --- Commits --- */

/* Call with retries. Commits are idempotent at the master. */
static enum alx_code call_with_retries(struct master_client *client, const char *path,
                                       const ProtobufCMessage *request, int64_t *worker_id,
                                       struct alx_error *err)
{
    struct timespec pause = {.tv_nsec = 50 * 1000 * 1000};
    uint64_t end_ms = 0;
    enum alx_code code;

    for (;;) {
        if (worker_id != NULL) {
            /* a new worker may have got its id meanwhile */
            *worker_id = master_client_worker_id(client);
        }
        code = master_client_send(client, path, request, err);
        if (end_ms == 0) {
            end_ms = clock_mono_ms(clock_real()) + COMMIT_MS;
        }
        /* NOT_FOUND: the leader has just started and this worker has not registered with it yet. */
        if ((code != ALX_UNAVAILABLE && (code != ALX_NOT_FOUND || worker_id == NULL)) ||
            !is_in_touch(client) || clock_mono_ms(clock_real()) >= end_ms) {
            break;
        }
        (void)nanosleep(&pause, NULL); /* an early wakeup is harmless */
        pause.tv_nsec = pause.tv_nsec < 400 * 1000 * 1000 ? pause.tv_nsec * 2 : pause.tv_nsec;
    }
    return code;
}

enum alx_code master_client_commit_block(struct master_client *client,
                                         const struct commit_info *commit, struct alx_error *err)
{
    Alluxio__Grpc__Block__CommitBlockPRequest request =
        ALLUXIO__GRPC__BLOCK__COMMIT_BLOCK_PREQUEST__INIT;
    enum alx_code code;

    request.has_workerid = true;
    request.has_usedbytesontier = true;
    request.usedbytesontier = (int64_t)commit->tier_used_bytes;
    request.tieralias = (char *)(uintptr_t)commit->dir->alias;
    request.has_blockid = true;
    request.blockid = (int64_t)commit->block_id;
    request.has_length = true;
    request.length = (int64_t)commit->length_bytes;
    request.mediumtype = (char *)(uintptr_t)commit->dir->medium;
    code = call_with_retries(client, "/alluxio.grpc.block.BlockMasterWorkerService/CommitBlock",
                             &request.base, &request.workerid, err);
    return code == ALX_OK ? code : alx_wrap(err, "committing block %" PRIu64, commit->block_id);
}

enum alx_code master_client_commit_in_ufs(struct master_client *client, uint64_t block_id,
                                          uint64_t length_bytes, struct alx_error *err)
{
    Alluxio__Grpc__Block__CommitBlockInUfsPRequest request =
        ALLUXIO__GRPC__BLOCK__COMMIT_BLOCK_IN_UFS_PREQUEST__INIT;

    request.has_blockid = true;
    request.blockid = (int64_t)block_id;
    request.has_length = true;
    request.length = (int64_t)length_bytes;
    return call_with_retries(client,
                             "/alluxio.grpc.block.BlockMasterWorkerService/CommitBlockInUfs",
                             &request.base, NULL, err);
}

enum alx_code master_client_place_file(struct master_client *client,
                                       const struct written_file *file, struct alx_error *err)
{
    Alluxd__Posix__PlaceFilePRequest request = ALLUXD__POSIX__PLACE_FILE_PREQUEST__INIT;

    request.has_file_id = request.has_temporary = request.has_length = request.has_mtime_ms = true;
    request.file_id = (int64_t)file->file_id;
    request.directory = (char *)(uintptr_t)file->directory;
    request.temporary = file->temporary;
    request.ticket = (char *)(uintptr_t)file->ticket;
    request.length = (int64_t)file->length_bytes;
    request.mtime_ms = file->mtime_ms;
    request.user = (char *)(uintptr_t)file->user;
    request.has_complete = true;
    request.complete = file->complete;
    return call_with_retries(client, "/alluxd.posix.PosixService/PlaceFile", &request.base, NULL,
                             err);
}

enum alx_code master_client_complete_orphan(struct master_client *client,
                                            const struct orphan_file *file, struct alx_error *err)
{
    Alluxd__Posix__CommitFilePRequest request = ALLUXD__POSIX__COMMIT_FILE_PREQUEST__INIT;

    request.operation_id = file->operation;
    request.has_file_id = request.has_length = request.has_modification_time_ms = true;
    request.file_id = (int64_t)file->file_id;
    request.length = (int64_t)file->length_bytes;
    request.modification_time_ms = file->modification_ms;
    if (file->dir != NULL) {
        request.has_worker_id = true;
        request.worker_id = master_client_worker_id(client);
        request.tier_alias = (char *)(uintptr_t)file->dir->alias;
        request.medium_type = (char *)(uintptr_t)file->dir->medium;
    }
    request.has_async_persist = request.has_unsent = true;
    request.async_persist = file->persists;
    request.has_persist_wait_ms = file->persist_wait_ms > 0;
    request.persist_wait_ms = file->persist_wait_ms;
    request.unsent = file->unsent;
    return call_with_retries(client, "/alluxd.posix.PosixService/CommitFile", &request.base, NULL,
                             err);
}

enum alx_code master_client_find_client(struct master_client *client, int64_t client_id,
                                        bool *out_heard, struct alx_error *err)
{
    Alluxd__Posix__FindClientPRequest request = ALLUXD__POSIX__FIND_CLIENT_PREQUEST__INIT;
    struct arena *arena;
    const Alluxd__Posix__FindClientPResponse *reply;
    enum alx_code code;

    request.has_client_id = true;
    request.client_id = client_id;
    code =
        master_client_call(client, "/alluxd.posix.PosixService/FindClient", &request.base,
                           &alluxd__posix__find_client_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        *out_heard = reply->watches;
    }
    arena_free(arena);
    return code;
}
