/* Persisting a directory while it is delegated to a client. */
#include "master_fixture.h"

#include "master/persist/persist_ancestors.h"

#define POSIX "/alluxd.posix.PosixService/"

static Alluxd__Posix__DelegationRequest delegation_request =
    ALLUXD__POSIX__DELEGATION_REQUEST__INIT;

/* Freeze the delegation clock: delegations are short, and the test machine may be slow. */
static uint64_t second_ns(const struct clock *clock)
{
    (void)clock;
    return 1000000000;
}

static const struct clock frozen_clock = {.mono_ns = second_ns};

static int set_up_delegation(void **state)
{
    int result = set_up(state);

    delegations_free(master.delegations);
    master.delegations = delegations_new(&frozen_clock);
    delegation_request.knows_names = 0;
    delegation_request.has_path_hash = 1;
    delegation_request.path_hash = hash_bytes("/d", 2);
    return result;
}

static void make_directory(const char *path)
{
    Alluxd__Posix__MakeDirectoryPRequest request = ALLUXD__POSIX__MAKE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPOptions options =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;

    options.commonoptions = call_options(1);
    options.has_writetype = 1;
    options.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    request.delegation = &delegation_request;
    assert_int_equal(ask(POSIX "MakeDirectory", &request.base), ALX_OK);
}

static void persist(const char *path)
{
    struct alx_error err;
    struct ufs *ufs;

    must(ufs_mount_open(mount, true, &ufs, &err), &err);
    must(persist_with_ancestors(&master, ufs, path, &err), &err);
    shell("test -d ufs%s", path);
}

/* Create and commit an empty file. Return true if the reply extends the delegation. */
static bool commit_keeps_delegation(const char *path)
{
    Alluxd__Posix__CommitFilePRequest request = ALLUXD__POSIX__COMMIT_FILE_PREQUEST__INIT;
    struct arena *arena = arena_new(1 << 20);
    ProtobufCMessage *reply;
    struct alx_error err;
    bool delegated;

    assert_int_equal(create(2, path), ALX_OK);
    request.has_file_id = request.has_length = 1;
    request.file_id = (int64_t)id_of(path);
    request.operation_id = call_options(3)->operationid;
    request.delegation = &delegation_request;
    must(rpc_channel_unary(channel, POSIX "CommitFile", &request.base, READY_MS,
                           &alluxd__posix__commit_file_presponse__descriptor, arena, &reply, &err),
         &err);
    delegated = ((const Alluxd__Posix__CommitFilePResponse *)reply)->delegation != NULL;
    arena_free(arena);
    return delegated;
}

static void a_new_directory_stays_delegated_when_persisted(void **state)
{
    (void)state;
    make_directory("/d");
    delegation_request.has_knows_names = delegation_request.knows_names = 1;
    persist("/d");
    assert_true(commit_keeps_delegation("/d/a"));
}

static void delegation_ends_if_the_ufs_already_had_the_directory(void **state)
{
    (void)state;
    make_directory("/d");
    delegation_request.has_knows_names = delegation_request.knows_names = 1;
    shell("mkdir ufs/d && touch ufs/d/theirs");
    persist("/d");
    assert_false(commit_keeps_delegation("/d/a"));
}

/* Otherwise the client would keep creating files under a stale path. */
static void delegation_ends_if_the_client_has_a_stale_path(void **state)
{
    (void)state;
    make_directory("/d");
    delegation_request.has_knows_names = delegation_request.knows_names = 1;
    delegation_request.path_hash = hash_bytes("/old", 4);
    assert_false(commit_keeps_delegation("/d/a"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_new_directory_stays_delegated_when_persisted,
                                        set_up_delegation, tear_down),
        cmocka_unit_test_setup_teardown(delegation_ends_if_the_ufs_already_had_the_directory,
                                        set_up_delegation, tear_down),
        cmocka_unit_test_setup_teardown(delegation_ends_if_the_client_has_a_stale_path,
                                        set_up_delegation, tear_down),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
