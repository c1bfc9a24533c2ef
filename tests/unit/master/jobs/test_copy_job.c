/* Copy jobs on a complete master. A fake worker creates the copies through the master's RPCs, and
 * persists them unless a UFS error is injected. All files are empty. */
#include "master_fixture.h"

#include "alluxd/worker.pb-c.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "master/jobs/jobs.h"
#include "master/persist/worker_channels.h"

#define WORKER "/alluxd.worker.WorkerControl/"

static struct rpc_server *worker;
static _Atomic int ufs_error; /* injected UFS error: an enum alx_code */
static struct arena *arena;

/* ---------------------------------------------------------------- fake worker */

static void reply_or_fail(struct rpc_call *call, const struct alx_error *err,
                          const ProtobufCMessage *reply)
{
    if (err->code == ALX_OK) {
        rpc_call_reply(call, reply);
    } else {
        rpc_call_fail(call, err);
    }
}

static enum alx_code make_copy(const Alluxd__Worker__CopyRequest *wanted)
{
    Alluxio__Grpc__File__CreateFilePRequest create =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateFilePOptions options =
        ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;
    Alluxio__Grpc__File__CompleteFilePRequest complete =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CompleteFilePOptions completed =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_POPTIONS__INIT;
    Alluxio__Grpc__File__ScheduleAsyncPersistencePOptions soon =
        ALLUXIO__GRPC__FILE__SCHEDULE_ASYNC_PERSISTENCE_POPTIONS__INIT;

    options.has_writetype = options.has_blocksizebytes = true;
    options.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
    options.blocksizebytes = 1 << 20;
    options.has_copyof = wanted->has_version;
    options.copyof = wanted->version;
    create.path = complete.path = wanted->target;
    create.options = &options;
    completed.asyncpersistoptions = &soon;
    complete.options = &completed;
    enum alx_code code = ask(FILE_SYSTEM "CreateFile", &create.base);
    return code == ALX_OK ? ask(FILE_SYSTEM "CompleteFile", &complete.base) : code;
}

static enum alx_code make_directory(const Alluxd__Worker__CopyRequest *wanted)
{
    Alluxio__Grpc__File__CreateDirectoryPRequest request =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPOptions options =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;

    options.has_recursive = options.has_allowexists = true;
    options.recursive = options.allowexists = true;
    request.path = wanted->target;
    request.options = &options;
    return ask(FILE_SYSTEM "CreateDirectory", &request.base);
}

static enum alx_code remove_source(const Alluxd__Worker__CopyRequest *wanted)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    Alluxio__Grpc__File__DeletePOptions options = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;

    common.has_syncintervalms = true;
    options.commonoptions = &common;
    options.has_ifversion = wanted->has_version;
    options.ifversion = wanted->version;
    request.path = wanted->target;
    request.options = &options;
    return ask(FILE_SYSTEM "Remove", &request.base);
}

/* The worker blocks on the n-th request from now until the test releases it. */
static _Atomic int hold_at;
static sem_t held, released;

static void on_copy(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Worker__CopyResponse reply = ALLUXD__WORKER__COPY_RESPONSE__INIT;
    struct alx_error err;
    const Alluxd__Worker__CopyRequest *wanted =
        (const void *)rpc_call_unpack(call, &alluxd__worker__copy_request__descriptor, bytes, &err);

    (void)service;
    if (atomic_fetch_sub(&hold_at, 1) == 1) {
        (void)sem_post(&held);
        (void)sem_wait(&released);
    }
    (void)(wanted->remove      ? remove_source(wanted)
           : wanted->directory ? make_directory(wanted)
                               : make_copy(wanted));
    reply_or_fail(call, &refused, &reply.base);
}

static void on_persist(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Worker__PersistFileResponse reply = ALLUXD__WORKER__PERSIST_FILE_RESPONSE__INIT;
    struct alx_error err = {0};
    const Alluxd__Worker__PersistFileRequest *wanted = (const void *)rpc_call_unpack(
        call, &alluxd__worker__persist_file_request__descriptor, bytes, &err);
    enum alx_code code = (enum alx_code)atomic_load(&ufs_error);

    (void)service;
    if (code == ALX_OK) {
        shell("touch 'ufs%s'", wanted->ufs_path);
    } else {
        (void)alx_fail(&err, code, "the bucket says %s", alx_code_name((int)code));
    }
    reply.content_hash = (char *)(uintptr_t) "";
    reply.has_length = true;
    reply_or_fail(call, &err, &reply.base);
}

static const struct rpc_method methods[] = {
    {.path = WORKER "Copy", .on_unary = on_copy},
    {.path = WORKER "PersistFile", .on_unary = on_persist},
    {.path = NULL},
};

static void register_worker(uint16_t port)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    struct block_registration *registration;
    struct alx_error err;

    address.host = (char *)(uintptr_t) "127.0.0.1";
    address.has_rpcport = true;
    address.rpcport = port;
    must(block_master_worker_id(master.blocks, &address, &request.workerid, &err), &err);
    request.has_workerid = true;
    must(block_master_register_begin(master.blocks, &request, &registration, &err), &err);
    must(block_registration_finish(registration, &err), &err);
}

static int set_up_jobs(void **state)
{
    const struct rpc_server_options options = {.name = "worker", .loops = 1};
    struct rpc_address address = {.host = "127.0.0.1"};
    struct alx_error err;
    uint16_t port;

    log_set_level(LOG_LEVEL_ERROR);
    atomic_store(&ufs_error, ALX_OK);
    (void)set_up(state);
    must(conf_set(conf, CONF_ALLUXIO_MASTER_PERSISTENCE_INITIAL_INTERVAL, "1ms",
                  CONF_SOURCE_RUNTIME, &err),
         &err);
    must(worker_channels_new(conf, "master", &eventful, &master.workers, &err), &err);
    must(rpc_server_new(&options, &worker, &err), &err);
    rpc_server_add(worker, methods, NULL);
    must(rpc_server_listen(worker, &address, &port, &err), &err);
    register_worker(port);
    must(jobs_new(&master, &master.jobs, &err), &err);
    arena = arena_new(64u << 20);
    return 0;
}

static int tear_down_jobs(void **state)
{
    arena_free(arena);
    jobs_free(master.jobs);
    persist_stop(master.persist);
    rpc_server_stop(worker, READY_MS);
    rpc_server_free(worker);
    worker_channels_free(master.workers);
    atomic_store(&later_ms, 0);
    return tear_down(state);
}

/* ---------------------------------------------------------------- jobs */

static int64_t submit_either(const char *path, const char *target, bool move)
{
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Copy copy = ALLUXD__JOBS__COPY__INIT;
    struct jobs_submitted submitted;
    struct alx_error err;

    plan.path = (char *)(uintptr_t)path;
    plan.user = (char *)(uintptr_t) "root";
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_COPY;
    plan.copy = &copy;
    copy.target = (char *)(uintptr_t)target;
    copy.persist = true;
    copy.has_move = copy.move = move;
    must(jobs_submit(master.jobs, &plan, &submitted, &err), &err);
    return submitted.id;
}

static int64_t submit(const char *path, const char *target)
{
    return submit_either(path, target, false);
}

static const Alluxd__Jobs__Progress *get_progress(int64_t id)
{
    const struct jobs_filter filter = {.id = id};
    Alluxd__Jobs__Job **found;
    struct alx_error err;
    size_t count;

    arena_reset(arena);
    must(jobs_get(master.jobs, &filter, arena, &found, &count, &err), &err);
    assert_int_equal(count, 1);
    return found[0]->progress;
}

static const Alluxd__Jobs__Progress *await_end(int64_t id)
{
    const Alluxd__Jobs__Progress *progress;

    while ((progress = get_progress(id))->end_ms == 0) {
        (void)usleep(1000);
    }
    return progress;
}

static void await_reason(int64_t id, const char *part)
{
    while (strstr(get_progress(id)->reason, part) == NULL) {
        (void)usleep(1000);
    }
}

static void a_copy_rejected_by_the_ufs_fails_with_its_reason(void **state)
{
    const Alluxd__Jobs__Progress *progress;

    (void)state;
    shell("mkdir ufs/d && touch ufs/d/a ufs/d/b");
    atomic_store(&ufs_error, ALX_PERMISSION_DENIED);
    progress = await_end(submit("/d", "/e"));
    assert_int_equal(progress->state, ALLUXD__JOBS__STATE__FAILED);
    assert_int_equal(progress->files, 0);
    assert_int_equal(progress->files_failed, 2);
    assert_string_equal(progress->failures[0]->path, "/d/a");
    assert_non_null(strstr(progress->failures[0]->reason, "the bucket says PERMISSION_DENIED"));
}

static bool is_backing_off(int64_t id)
{
    return get_progress(id)->rests_until_ms != 0;
}

static void jobs_waiting_for_the_ufs_yield_their_slots(void **state)
{
    int64_t ids[JOBS_RUNNING_MAX], other;
    char target[16];

    (void)state;
    shell("touch ufs/a");
    atomic_store(&ufs_error, ALX_UNAVAILABLE);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        (void)snprintf(target, sizeof(target), "/b%u", i);
        ids[i] = submit("/a", target);
    }
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        await_reason(ids[i], "the bucket says UNAVAILABLE");
    }
    atomic_store(&later_ms, 11000);
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        while (!is_backing_off(ids[i])) {
            (void)usleep(1000);
        }
    }
    other = submit("/absent", "/c"); /* needs no UFS */
    assert_int_equal(await_end(other)->state, ALLUXD__JOBS__STATE__FAILED);
    atomic_store(&ufs_error, ALX_OK);
    atomic_fetch_add(&later_ms, 40000); /* so that all jobs resume */
    for (unsigned i = 0; i < JOBS_RUNNING_MAX; i++) {
        assert_int_equal(await_end(ids[i])->state, ALLUXD__JOBS__STATE__SUCCEEDED);
    }
}

static void a_job_fails_if_the_ufs_stays_unavailable(void **state)
{
    const Alluxd__Jobs__Progress *progress;
    int64_t id;

    (void)state;
    shell("touch ufs/a");
    atomic_store(&ufs_error, ALX_UNAVAILABLE);
    id = submit("/a", "/b");
    await_reason(id, "the bucket says UNAVAILABLE");
    do { /* an attempt in progress looks healthy, so repeat */
        atomic_fetch_add(&later_ms, 3700000);
        (void)usleep(10000);
    } while (get_progress(id)->end_ms == 0);
    progress = get_progress(id);
    assert_int_equal(progress->state, ALLUXD__JOBS__STATE__FAILED);
    assert_int_equal(progress->files_failed, 1);
    assert_non_null(strstr(progress->failures[0]->reason, "the bucket says UNAVAILABLE"));
}

/* ---------------------------------------------------------------- moves */

static const char *failure_reason(const Alluxd__Jobs__Progress *progress, const char *path)
{
    for (size_t i = 0; i < progress->n_failures; i++) {
        if (strcmp(progress->failures[i]->path, path) == 0) {
            return progress->failures[i]->reason;
        }
    }
    return "";
}

static void files_changed_or_added_during_a_move_stay(void **state)
{
    const Alluxd__Jobs__Progress *progress;
    int64_t id;

    (void)state;
    shell("mkdir -p ufs/d/sub && touch ufs/d/a ufs/d/b ufs/d/c ufs/d/sub/f");
    atomic_store(&ufs_error, ALX_UNAVAILABLE);
    id = submit_either("/d", "/e", true);
    await_reason(id, "/e/a is persisted: ");
    shell("printf new >ufs/d/b && touch ufs/d/added ufs/d/sub/added");
    /* not the name of a rewrite in progress */
    assert_int_equal(create(1, "/d/.1-0-ab.other"), ALX_OK);
    assert_int_equal(create(2, "/d/written"), ALX_OK);
    atomic_store(&ufs_error, ALX_OK);
    progress = await_end(id);
    assert_int_equal(progress->state, ALLUXD__JOBS__STATE__FAILED);
    assert_int_equal(progress->files, 3);
    assert_non_null(strstr(failure_reason(progress, "/d/b"), "changed meanwhile"));
    assert_non_null(strstr(failure_reason(progress, "/d/written"), "changed or added"));
    assert_non_null(strstr(failure_reason(progress, "/d/added"), "changed or added"));
    assert_non_null(strstr(failure_reason(progress, "/d/sub/added"), "changed or added"));
    assert_int_equal(progress->files_failed, 5);
    shell("test \"$(ls ufs/d ufs/d/sub | xargs)\" = 'ufs/d: added b sub ufs/d/sub: added'");
    shell("test \"$(ls ufs/e ufs/e/sub | xargs)\" = 'ufs/e: a b c sub ufs/e/sub: f'");
    shell("test \"$(cat ufs/d/b)\" = new");
}

static void files_next_to_a_rewrite_in_progress_stay(void **state)
{
    const Alluxd__Jobs__Progress *progress;

    (void)state;
    shell("mkdir -p ufs/d && touch ufs/d/a");
    compare();
    assert_int_equal(look_at("/d/a"), ALX_OK);
    assert_int_equal(create(1, "/d/.77-0-ab.alluxio-fuse"), ALX_OK);
    progress = await_end(submit_either("/d", "/e", true));
    assert_non_null(strstr(failure_reason(progress, "/d/a"), "may be open"));
    shell("test -e ufs/d/a");
}

/* Delete @path as Alluxio's shell does after it has copied a tree. */
static enum alx_code delete_unchecked(const char *path)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    Alluxio__Grpc__File__DeletePOptions options = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;

    options.has_recursive = options.recursive = true;
    options.has_unchecked = options.unchecked = true;
    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    return ask(FILE_SYSTEM "Remove", &request.base);
}

static void a_client_that_moves_by_copying_loses_nothing(void **state)
{
    (void)state;
    shell("mkdir -p ufs/d/sub ufs/f && touch -d '1 hour ago' ufs/d/sub/a ufs/f/a ufs/d/sub ufs/f "
          "ufs/d");
    assert_int_equal(await_end(submit("/d", "/e"))->state, ALLUXD__JOBS__STATE__SUCCEEDED);
    assert_int_equal(create(1, "/d/sub/b"), ALX_OK);
    assert_int_equal(delete_unchecked("/d"), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(refused.message, "was changed or added since"));
    shell("test -e ufs/d/sub/a");
    assert_int_equal(await_end(submit("/f", "/g"))->state, ALLUXD__JOBS__STATE__SUCCEEDED);
    assert_int_equal(delete_unchecked("/f"), ALX_OK);
    shell("! test -e ufs/f && test -e ufs/g/a");
}

/* The leader changes at the n-th request to the worker. The worker still executes that request, but
 * late. */
static void a_move_resumes_after_failover_at_any_step(void **state)
{
    bool reached = true;
    struct alx_error err;

    (void)state;
    (void)sem_init(&held, 0, 0);
    (void)sem_init(&released, 0, 0);
    for (int n = 1; reached; n++) {
        assert_in_range(n, 1, 50);
        shell("mkdir -p ufs/d%d/sub && touch ufs/d%d/a ufs/d%d/b ufs/d%d/sub/f", n, n, n, n);
        char path[16], target[16];
        (void)snprintf(path, sizeof(path), "/d%d", n);
        (void)snprintf(target, sizeof(target), "/e%d", n);
        atomic_store(&hold_at, n);
        int64_t id = submit_either(path, target, true);
        while ((reached = sem_trywait(&held) == 0) == false && get_progress(id)->end_ms == 0) {
            (void)usleep(1000);
        }
        if (reached) {
            jobs_stop(master.jobs);
            (void)sem_post(&released);
            jobs_free(master.jobs);
            must(jobs_new(&master, &master.jobs, &err), &err);
        }
        const Alluxd__Jobs__Progress *progress = await_end(id);
        assert_string_equal(progress->n_failures == 0 ? "" : progress->failures[0]->reason, "");
        assert_int_equal(progress->state, ALLUXD__JOBS__STATE__SUCCEEDED);
        assert_int_equal(progress->files, 3);
        assert_int_equal(id_of(path), 0);
        shell("! test -e ufs/d%d && test -e ufs/e%d/a -a -e ufs/e%d/b -a -e ufs/e%d/sub/f", n, n, n,
              n);
    }
    atomic_store(&hold_at, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_jobs, tear_down_jobs)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_copy_rejected_by_the_ufs_fails_with_its_reason),
        TEST(jobs_waiting_for_the_ufs_yield_their_slots),
        TEST(a_job_fails_if_the_ufs_stays_unavailable),
        TEST(files_changed_or_added_during_a_move_stay),
        TEST(files_next_to_a_rewrite_in_progress_stay),
        TEST(a_client_that_moves_by_copying_loses_nothing),
        TEST(a_move_resumes_after_failover_at_any_step),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
