/* Tests of the requests that a worker sends to the master when it copies a file. */
#include "worker_fixture.h"

#include "alluxd/worker.pb-c.h"
#include "common/base/messages.h"

#define COPY "/alluxd.worker.WorkerControl/Copy"

/* The requests that the master received. Protected by the fake master's lock. */
static struct {
    char created[4][128], renamed[4][128], removed[4][128];
    size_t created_count, renamed_count, removed_count;
    char user[64]; /* the user for whom the last file was created */
    struct rpc_call *held;
    bool holds; /* hold the next CreateFile until the test replies */
} received;

static void reply_to_create(struct rpc_call *call)
{
    Alluxio__Grpc__File__CreateFilePResponse reply =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PRESPONSE__INIT;
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;

    info.has_fileid = true;
    info.fileid = (int64_t)id_file(9);
    reply.fileinfo = &info;
    rpc_call_reply(call, &reply.base);
}

static void on_create(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__File__CreateFilePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__create_file_prequest__descriptor);
    const ProtobufCMessage *message = &request->base;
    bool holds;

    (void)pthread_mutex_lock(&master->lock);
    assert_false(request->options->overwrite);
    (void)snprintf(received.created[received.created_count++], 128, "%s", request->path);
    assert_int_equal(message->n_unknown_fields, 1);
    assert_int_equal(message->unknown_fields[0].tag, REQUEST_USER_FIELD);
    (void)snprintf(received.user, sizeof(received.user), "%.*s",
                   (int)message->unknown_fields[0].len - 1, message->unknown_fields[0].data + 1);
    holds = received.holds;
    received.held = holds ? call : NULL;
    (void)pthread_mutex_unlock(&master->lock);
    if (!holds) {
        reply_to_create(call);
    }
}

static void on_commit(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    (void)service, (void)bytes;
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

static void on_rename(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__File__RenamePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__rename_prequest__descriptor);

    (void)pthread_mutex_lock(&master->lock);
    assert_string_equal(request->dstpath, "/d/b");
    (void)snprintf(received.renamed[received.renamed_count++], 128, "%s", request->path);
    (void)pthread_mutex_unlock(&master->lock);
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

static void on_remove(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__File__DeletePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__delete_prequest__descriptor);

    (void)pthread_mutex_lock(&master->lock);
    (void)snprintf(received.removed[received.removed_count++], 128, "%s", request->path);
    (void)pthread_mutex_unlock(&master->lock);
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

#define FILE_SYSTEM "/alluxio.grpc.file.FileSystemMasterClientService/"
static const struct rpc_method methods[] = {
    {.path = FILE_SYSTEM "CreateFile", .on_unary = on_create},
    {.path = FILE_SYSTEM "Rename", .on_unary = on_rename},
    {.path = FILE_SYSTEM "Remove", .on_unary = on_remove},
    {.path = "/alluxd.posix.PosixService/CommitFile", .on_unary = on_commit},
    {.path = NULL},
};

static void setup_copy(struct fixture *fixture)
{
    memset(&received, 0, sizeof(received));
    fake_more_methods = methods;
    setup(fixture, "64MB");
}

/* Build a request to copy an empty file to /d/b as alice. */
static const Alluxd__Worker__CopyRequest *copy_request(void)
{
    static Alluxd__Worker__CopyRequest request;
    static Alluxd__Worker__Piece file;

    alluxd__worker__copy_request__init(&request);
    alluxd__worker__piece__init(&file);
    file.has_file_id = file.has_file_length = file.has_block_size = true;
    file.file_id = (int64_t)id_file(3);
    file.block_size = BLOCK_BYTES;
    request.file = &file;
    request.has_job_id = true;
    request.job_id = 0x1234;
    request.target = (char *)(uintptr_t) "/d/b";
    request.owner = request.group = (char *)(uintptr_t) "alice";
    return &request;
}

static void copy_attempts_use_distinct_temporary_names(void **state)
{
    struct fixture fixture;

    (void)state;
    setup_copy(&fixture);
    for (size_t i = 0; i < 2; i++) {
        assert_ok(unary(&fixture, COPY, &copy_request()->base,
                        &alluxd__worker__copy_response__descriptor));
        assert_string_equal(received.renamed[i], received.created[i]);
    }
    assert_int_equal(received.renamed_count, 2);
    assert_int_equal(strncmp(received.created[0], "/d/.0000000000001234.", 21), 0);
    assert_string_not_equal(received.created[0], received.created[1]);
    assert_string_equal(received.user, "alice");
    assert_int_equal(received.removed_count, 0);
    teardown(&fixture);
}

static _Atomic int replies;

static void on_reply(struct rpc_request *request)
{
    assert_int_equal(request->error.code, ALX_CANCELLED);
    replies++;
}

static bool is_held(struct fixture *fixture)
{
    (void)pthread_mutex_lock(&fixture->master.lock);
    bool held = received.held != NULL;
    (void)pthread_mutex_unlock(&fixture->master.lock);
    return held;
}

static size_t removed(struct fixture *fixture)
{
    (void)pthread_mutex_lock(&fixture->master.lock);
    size_t count = received.removed_count;
    (void)pthread_mutex_unlock(&fixture->master.lock);
    return count;
}

/* For example, the master died and the next leader restarts the copy. */
static void a_cancelled_copy_is_removed_not_renamed(void **state)
{
    const Alluxd__Worker__CopyRequest nothing = ALLUXD__WORKER__COPY_REQUEST__INIT;
    struct fixture fixture;
    uint8_t packed[256];
    struct rpc_request request = {
        .path = COPY, .message = {.data = packed}, .timeout_ms = CALL_MS, .done = on_reply};

    (void)state;
    setup_copy(&fixture);
    replies = 0;
    received.holds = true;
    request.message.length_bytes = alluxd__worker__copy_request__pack(copy_request(), packed);
    rpc_channel_call(fixture.channel, &request);
    wait_until(is_held(&fixture));
    rpc_request_cancel(&request);
    wait_until(replies == 1);
    /* The reply to a later request proves that the worker has seen the cancellation. */
    assert_int_equal(
        unary(&fixture, COPY, &nothing.base, &alluxd__worker__copy_response__descriptor),
        ALX_INVALID_ARGUMENT);
    reply_to_create(received.held);
    wait_until(removed(&fixture) == 1);
    assert_string_equal(received.removed[0], received.created[0]);
    assert_int_equal(received.renamed_count, 0);
    teardown(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(copy_attempts_use_distinct_temporary_names),
        cmocka_unit_test(a_cancelled_copy_is_removed_not_renamed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
