/* Copies that a worker makes: what it asks the master for. */
#include "worker_fixture.h"

#include "alluxd/worker.pb-c.h"
#include "common/base/messages.h"

#define COPY "/alluxd.worker.WorkerControl/Copy"

/* What the master was asked for. Under the lock of the fake master. */
static struct {
    char created[4][128], named[4][128], removed[4][128];
    size_t created_count, named_count, removed_count;
    char user[64]; /* for whom the last file was made */
    struct rpc_call *held;
    bool holds; /* the next CreateFile waits for the test */
} asked;

static void answer_create(struct rpc_call *call)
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
    (void)snprintf(asked.created[asked.created_count++], 128, "%s", request->path);
    assert_int_equal(message->n_unknown_fields, 1);
    assert_int_equal(message->unknown_fields[0].tag, REQUEST_USER_FIELD);
    (void)snprintf(asked.user, sizeof(asked.user), "%.*s", (int)message->unknown_fields[0].len - 1,
                   message->unknown_fields[0].data + 1);
    holds = asked.holds;
    asked.held = holds ? call : NULL;
    (void)pthread_mutex_unlock(&master->lock);
    if (!holds) {
        answer_create(call);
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
    (void)snprintf(asked.named[asked.named_count++], 128, "%s", request->path);
    (void)pthread_mutex_unlock(&master->lock);
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

static void on_remove(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__File__DeletePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__delete_prequest__descriptor);

    (void)pthread_mutex_lock(&master->lock);
    (void)snprintf(asked.removed[asked.removed_count++], 128, "%s", request->path);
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

static void begin_copying(struct fixture *fixture)
{
    memset(&asked, 0, sizeof(asked));
    fake_more_methods = methods;
    begin(fixture, "64MB");
}

/* An empty file to /d/b, for alice. */
static const Alluxd__Worker__CopyRequest *wanted(void)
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

static void two_attempts_at_a_copy_never_share_a_name(void **state)
{
    struct fixture fixture;

    (void)state;
    begin_copying(&fixture);
    for (size_t i = 0; i < 2; i++) {
        assert_ok(
            unary(&fixture, COPY, &wanted()->base, &alluxd__worker__copy_response__descriptor));
        assert_string_equal(asked.named[i], asked.created[i]);
    }
    assert_int_equal(asked.named_count, 2);
    assert_int_equal(strncmp(asked.created[0], "/d/.0000000000001234.", 21), 0);
    assert_string_not_equal(asked.created[0], asked.created[1]);
    assert_string_equal(asked.user, "alice");
    assert_int_equal(asked.removed_count, 0);
    end(&fixture);
}

static _Atomic int answers;

static void answered(struct rpc_request *request)
{
    assert_int_equal(request->error.code, ALX_CANCELLED);
    answers++;
}

static bool is_held(struct fixture *fixture)
{
    (void)pthread_mutex_lock(&fixture->master.lock);
    bool held = asked.held != NULL;
    (void)pthread_mutex_unlock(&fixture->master.lock);
    return held;
}

static size_t removed(struct fixture *fixture)
{
    (void)pthread_mutex_lock(&fixture->master.lock);
    size_t count = asked.removed_count;
    (void)pthread_mutex_unlock(&fixture->master.lock);
    return count;
}

/* Its master has died, say, and the next one has the file copied anew. */
static void a_copy_that_was_given_up_gets_no_name(void **state)
{
    const Alluxd__Worker__CopyRequest nothing = ALLUXD__WORKER__COPY_REQUEST__INIT;
    struct fixture fixture;
    uint8_t packed[256];
    struct rpc_request request = {
        .path = COPY, .message = {.data = packed}, .timeout_ms = CALL_MS, .done = answered};

    (void)state;
    begin_copying(&fixture);
    answers = 0;
    asked.holds = true;
    request.message.length_bytes = alluxd__worker__copy_request__pack(wanted(), packed);
    rpc_channel_call(fixture.channel, &request);
    wait_until(is_held(&fixture));
    rpc_request_cancel(&request);
    wait_until(answers == 1);
    /* The worker has heard it when it answers what was sent later. */
    assert_int_equal(
        unary(&fixture, COPY, &nothing.base, &alluxd__worker__copy_response__descriptor),
        ALX_INVALID_ARGUMENT);
    answer_create(asked.held);
    wait_until(removed(&fixture) == 1);
    assert_string_equal(asked.removed[0], asked.created[0]);
    assert_int_equal(asked.named_count, 0);
    end(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(two_attempts_at_a_copy_never_share_a_name),
        cmocka_unit_test(a_copy_that_was_given_up_gets_no_name),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
