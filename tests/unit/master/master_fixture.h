/* Test fixture: a master that serves file system calls, and a UFS with hooks to inject events. The
 * state is global, so only one test can use it at a time. */
#ifndef ALX_MASTER_FIXTURE_H
#define ALX_MASTER_FIXTURE_H

#include <inttypes.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cmocka.h>

#include "alluxd/posix.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/log.h"
#include "common/rpc/client/client.h"
#include "common/ufs/ufs_driver.h"
#include "master/access/turns.h"
#include "master/fs/fs_delegate.h"
#include "master/fs/fs_moves.h"
#include "master/fs/fs_service.h"
#include "master/journal/journal_internal.h"
#include "master/persist/persist.h"
#include "master/session/delegations.h"
#include "master/sync/ufs_sync_internal.h"
#include "master/upkeep/root_mount.h"

#define READY_MS 60000u
#define STORE_THREADS 4u
#define FILE_SYSTEM "/alluxio.grpc.file.FileSystemMasterClientService/"

static char folder[64];
static struct conf *conf;
static struct master master;
static struct ufs_mount *mount;
static struct rpc_client *client;
static struct rpc_channel *channel;
static uint16_t master_port;

static inline void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

static inline void shell(const char *format, ...)
{
    char command[512] = "cd ";
    size_t used = 3 + (size_t)snprintf(command + 3, sizeof(command) - 3, "%s && ", folder);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(command + used, sizeof(command) - used, format, args);
    va_end(args);
    assert_int_equal(system(command), 0);
}

/* ---------------------------------------------------------------- hooks */

static struct ufs_driver driver; /* the local driver, with hooks */
typedef void (*moment_fn)(void);
/* Each hook runs once. */
static _Atomic moment_fn after_change; /* after the UFS change, before it is journaled */
static _Atomic moment_fn
    before_command; /* Runs after a call has read a file, before it proposes a change. */

static inline void run_once(_Atomic moment_fn *moment)
{
    moment_fn run = atomic_exchange(moment, NULL);

    if (run != NULL) {
        run();
    }
}

static bool hangs; /* makes the next rename time out */

static inline enum alx_code rename_then(struct ufs *ufs, const char *from, const char *to,
                                        struct alx_error *err)
{
    enum alx_code code;

    if (hangs) {
        hangs = false;
        return alx_fail(err, ALX_DEADLINE_EXCEEDED, "renaming %s", from);
    }
    code = ufs_local_driver.rename(ufs, from, to, err);
    run_once(&after_change);
    return code;
}

static inline enum alx_code remove_then(struct ufs *ufs, const char *path, enum ufs_type type,
                                        bool lasting, struct alx_error *err)
{
    enum alx_code code = ufs_local_driver.remove(ufs, path, type, lasting, err);

    run_once(&after_change);
    return code;
}

static inline enum alx_code set_attributes_then(struct ufs *ufs, const char *path,
                                                const struct ufs_attributes *attributes,
                                                struct alx_error *err)
{
    enum alx_code code = ufs_local_driver.set_attributes(ufs, path, attributes, err);

    run_once(&after_change);
    return code;
}

/* Emulate a UFS that cannot rename. */
static enum alx_code copy_result;
static unsigned copies_ended;

static inline enum alx_code copy_then(struct ufs *ufs, const char *from, const char *to,
                                      struct alx_error *err)
{
    (void)ufs;
    shell("cp -r ufs%s ufs%s", from, to);
    run_once(&after_change);
    return copy_result == ALX_OK ? ALX_OK : alx_fail(err, copy_result, "copying %s", from);
}

static inline enum alx_code end_copy(struct ufs *ufs, const char *from, const char *to, bool moved,
                                     struct alx_error *err)
{
    (void)ufs;
    (void)err;
    copies_ended++;
    shell("rm -r 'ufs%s'", moved ? from : to);
    return ALX_OK;
}

static inline void only_copy(enum alx_code result)
{
    driver.can.renames = false;
    driver.copy = copy_then;
    driver.end_copy = end_copy;
    copy_result = result;
    copies_ended = 0;
}

static _Atomic int64_t later_ms; /* offset added to the real clock */

static inline uint64_t mono_ns(const struct clock *clock)
{
    (void)clock;
    return clock_mono_ns(clock_real()) + (uint64_t)atomic_load(&later_ms) * 1000000u;
}

/* Every command reads the wall clock, so before_command is run from here. */
static inline int64_t wall_ms(const struct clock *clock)
{
    (void)clock;
    run_once(&before_command);
    return clock_wall_ms(clock_real()) + atomic_load(&later_ms);
}

static const struct clock eventful = {.mono_ns = mono_ns, .wall_ms = wall_ms};

/* ---------------------------------------------------------------- master */

static inline void open_journal(void)
{
    char journal[128];
    struct journal_options options;
    struct alx_error err;

    (void)snprintf(journal, sizeof(journal), "%s/journal", folder);
    journal_options_init(&options);
    options.folder = journal;
    options.address = "127.0.0.1:19200"; /* a single master does not listen on it */
    options.free_bytes_min = 1;
    if (access(journal, F_OK) != 0) {
        must(journal_format(&options, &err), &err);
    }
    must(namespace_new(NULL, &master.ns, &err), &err);
    must(journal_open(&options, master.ns, &master.journal, &err), &err);
    must(journal_wait_ready(master.journal, READY_MS, &err), &err);
    while (journal_phase(master.journal) != JOURNAL_LEADER) {
        (void)usleep(1000);
    }
}

static inline void serve(void)
{
    const struct rpc_server_options options = {
        .name = "master", .loops = 1, .servers = fs_service_server_check(&master)};
    struct rpc_address address = {.host = "127.0.0.1"};
    struct rpc_channel_options to = {.address = {.host = "127.0.0.1"}};
    struct alx_error err;

    must(rpc_server_new(&options, &master.rpc, &err), &err);
    fs_service_add(&master);
    must(rpc_server_listen(master.rpc, &address, &to.address.port, &err), &err);
    master_port = to.address.port;
    must(rpc_client_new(conf, 1, &client, &err), &err);
    must(rpc_channel_new(client, &to, &channel, &err), &err);
}

/* Start the components that file system calls need, without background tasks. */
static inline void start(void)
{
    const struct block_master_options blocks = {.clock = &eventful};
    struct ufs_mounts_options mounts = {.threads_per_mount = STORE_THREADS,
                                        .silence_max_ms = READY_MS};
    struct alx_error err;
    struct ufs *ufs;

    master = (struct master){.conf = conf, .clock = &eventful, .block_size_bytes = 1 << 20};
    master.watchers = watchers_new(&eventful);
    open_journal();
    must(permission_init(&master.permission, conf, &err), &err);
    must(groups_new(conf, master.clock, &master.groups, &err), &err);
    must(block_master_new(&blocks, &master.blocks, &err), &err);
    must(root_mount_settle(&master, &err), &err);
    must(pool_new("names", 4, 100, &master.names, &err), &err);
    must(pool_new("lists", 4, 100, &master.lists, &err), &err);
    must(pool_new("reads", 4, 100, &master.reads, &err), &err);
    mounts.ns = master.ns;
    must(ufs_mounts_new(&mounts, &master.mounts, &err), &err);
    must(ufs_sync_new(&master, &master.sync, &err), &err);
    master.guard = ufs_guard_new();
    master.delegations = delegations_new(master.clock);
    master.turns = turns_new(master.clock);
    master.delays = fs_delays_new(&master);
    master.moves = fs_moves_new(&master);
    assert_true(master.watchers != NULL && master.guard != NULL && master.delegations != NULL &&
                master.turns != NULL && master.delays != NULL && master.moves != NULL);
    must(persist_new(&master, &master.persist, &err), &err);

    must(ufs_mounts_get(master.mounts, 1, &mount, &err), &err);
    must(ufs_mount_open(mount, true, &ufs, &err), &err);
    driver = ufs_local_driver;
    driver.rename = rename_then;
    driver.remove = remove_then;
    driver.set_attributes = set_attributes_then;
    ufs->driver = &driver;
    fs_moves_lead(master.moves);
    serve();
}

static inline void stop(void)
{
    rpc_channel_close(channel);
    rpc_client_free(client);
    persist_stop(master.persist);
    rpc_server_stop(master.rpc, READY_MS);
    ufs_mount_unref(mount);
    persist_free(master.persist);
    journal_close(master.journal);
    pool_close(master.reads);
    pool_free(master.names);
    pool_free(master.lists);
    pool_free(master.reads);
    ufs_mounts_free(master.mounts);
    ufs_sync_free(master.sync);
    fs_moves_free(master.moves);
    ufs_guard_free(master.guard);
    fs_delays_free(master.delays);
    turns_free(master.turns);
    delegations_free(master.delegations);
    watchers_free(master.watchers);
    rpc_server_free(master.rpc);
    groups_free(master.groups);
    namespace_free(master.ns);
    block_master_free(master.blocks);
}

static inline int set_up(void **state)
{
    char uri[128];
    const char *overrides[] = {uri, "alluxio.master.hostname=127.0.0.1",
                               "alluxio.security.authentication.type=NOSASL",
                               "alluxio.security.authorization.permission.enabled=false"};
    struct conf_args args = {.overrides = overrides, .override_count = 4};
    struct alx_error err;

    (void)state;
    (void)strcpy(folder, "/tmp/fs-store-XXXXXX");
    assert_non_null(mkdtemp(folder));
    (void)snprintf(uri, sizeof(uri), "alluxio.master.mount.table.root.ufs=%s/ufs", folder);
    must(conf_load(&args, &conf, &err), &err);
    shell("mkdir ufs");
    start();
    return 0;
}

static inline void count_move(void *context, const char *space, const char *key, const char *value)
{
    unsigned *count = context;

    (void)space;
    (void)key;
    (void)value;
    (*count)++;
}

/* Check that no rename is still recorded as in progress, then clean up. */
static inline int tear_down(void **state)
{
    unsigned moves = 0;

    (void)state;
    namespace_rdlock(master.ns);
    namespace_keys(master.ns, MOVING_SPACE, count_move, &moves);
    namespace_rdunlock(master.ns);
    assert_int_equal(moves, 0);
    stop();
    conf_free(conf);
    shell("rm -rf %s", folder);
    return 0;
}

/* Simulate a crash: snapshot the journal. start_again() restarts from that snapshot. */
static inline void die(void)
{
    shell("cp -r journal left");
}

static inline void start_again(void)
{
    assert_null(atomic_load(&after_change));
    stop();
    shell("rm -r journal && mv left journal");
    start();
}

static inline void finish_moves(void)
{
    fs_moves_finish(master.moves);
    fs_moves_wait(master.moves);
}

/* ---------------------------------------------------------------- calls */

/* Return options with operation id @number. Reusing a number marks the call as a retry. */
static inline Alluxio__Grpc__File__FileSystemMasterCommonPOptions *call_options(int64_t number)
{
    static Alluxio__Grpc__File__FileSystemMasterCommonPOptions options;
    static Alluxio__Grpc__File__FsOpPId id;

    alluxio__grpc__file__file_system_master_common_poptions__init(&options);
    alluxio__grpc__file__fs_op_pid__init(&id);
    id.has_mostsignificantbits = id.has_leastsignificantbits = 1;
    id.mostsignificantbits = 1;
    id.leastsignificantbits = number;
    options.operationid = &id;
    return &options;
}

struct asked {
    struct rpc_request request;
    sem_t answered;
};

static inline void answered(struct rpc_request *request)
{
    sem_post(&container_of(request, struct asked, request)->answered);
}

static inline enum alx_code look_at_root(void);

/* Runs once, while the next call waits for a lock or for the UFS. */
static moment_fn while_it_waits;
static struct rpc_request *waiting; /* the waiting call */

static struct alx_error refused; /* error of the last call, or OK */

static inline enum alx_code ask(const char *path, const ProtobufCMessage *message)
{
    uint8_t packed[512];
    moment_fn meanwhile = while_it_waits;
    struct asked asked = {
        .request = {
            .path = path, .message = {.data = packed}, .timeout_ms = READY_MS, .done = answered}};

    while_it_waits = NULL;
    assert_true(protobuf_c_message_get_packed_size(message) <= sizeof(packed));
    asked.request.message.length_bytes = protobuf_c_message_pack(message, packed);
    assert_int_equal(sem_init(&asked.answered, 0, 0), 0);
    if (meanwhile != NULL) { /* warm up the master's lookup of the caller */
        assert_int_equal(look_at_root(), ALX_OK);
    }
    rpc_channel_call(channel, &asked.request);
    if (meanwhile != NULL) { /* the master's single loop handles calls in order */
        assert_int_equal(look_at_root(), ALX_OK);
        assert_int_not_equal(sem_trywait(&asked.answered), 0);
        waiting = &asked.request;
        meanwhile();
    }
    while (sem_wait(&asked.answered) != 0) {
    }
    (void)sem_destroy(&asked.answered);
    refused = asked.request.error;
    return refused.code;
}

static inline enum alx_code look_at(const char *path)
{
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;

    request.path = (char *)(uintptr_t)path;
    return ask(FILE_SYSTEM "GetStatus", &request.base);
}

static inline enum alx_code look_at_root(void)
{
    return look_at("/");
}

static inline enum alx_code move(int64_t number, const char *from, const char *to, bool replace)
{
    Alluxio__Grpc__File__RenamePRequest request = ALLUXIO__GRPC__FILE__RENAME_PREQUEST__INIT;
    Alluxio__Grpc__File__RenamePOptions options = ALLUXIO__GRPC__FILE__RENAME_POPTIONS__INIT;
    Alluxio__Grpc__File__S3SyntaxOptions s3 = ALLUXIO__GRPC__FILE__S3_SYNTAX_OPTIONS__INIT;

    s3.has_overwrite = s3.overwrite = replace;
    options.s3syntaxoptions = &s3;
    options.commonoptions = call_options(number);
    request.path = (char *)(uintptr_t)from;
    request.dstpath = (char *)(uintptr_t)to;
    request.options = &options;
    return ask(FILE_SYSTEM "Rename", &request.base);
}

static inline enum alx_code delete_path(int64_t number, const char *path)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    Alluxio__Grpc__File__DeletePOptions options = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;

    options.commonoptions = call_options(number);
    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    return ask(FILE_SYSTEM "Remove", &request.base);
}

/* Create a file in the namespace only. */
static inline enum alx_code create(int64_t number, const char *path)
{
    Alluxio__Grpc__File__CreateFilePRequest request =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateFilePOptions options =
        ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;

    options.commonoptions = call_options(number);
    options.has_writetype = options.has_blocksizebytes = 1;
    options.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
    options.blocksizebytes = 1 << 20;
    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    return ask(FILE_SYSTEM "CreateFile", &request.base);
}

static inline void compare(void)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/",
                             .depth = SYNC_CHILDREN,
                             .load = SYNC_LOAD_ALWAYS,
                             .interval_ms = 0};
    struct alx_error err;

    must(sync_task_run(&task, &err), &err);
}

/* Return the inode id of @path, or 0 if it does not exist. */
static inline uint64_t id_of(const char *path)
{
    struct namespace_lookup found;

    namespace_rdlock(master.ns);
    namespace_lookup(master.ns, path, NULL, NULL, &found);
    namespace_rdunlock(master.ns);
    return found.found ? found.inode.id : 0;
}

static inline void set_persistence(Alluxd__Journal__Persistence persistence)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct namespace_result result;
    struct alx_error err;
    uint64_t id = id_of("/a");

    set.n_ids = 1;
    set.ids = &id;
    set.has_persistence = 1;
    set.persistence = persistence;
    command.set_attributes = &set;
    must(journal_change(master.journal, &command, &result, &err), &err);
}

static inline uint64_t make_in_store(const char *name, const char *content)
{
    char path[64] = "/";

    shell("printf '%s' >ufs/%s", content, name);
    compare();
    (void)strcat(path, name);
    assert_int_not_equal(id_of(path), 0);
    return id_of(path);
}

/* Check that @name has @id in the namespace and @content in the UFS (NULL: absent), and that a
 * metadata sync keeps the id. */
static inline void expect(const char *name, uint64_t id, const char *content)
{
    char path[64] = "/";

    (void)strcat(path, name);
    assert_int_equal(id_of(path), id);
    shell(content == NULL ? "! test -e ufs/%s" : "test \"$(cat ufs/%s)\" = '%s'", name, content);
    compare();
    assert_int_equal(id_of(path), id);
}

#endif
