/* Calls that change UFS files: the UFS is changed first, then the journal. Covers a master crash or
 * a metadata sync between the two. */
#include <time.h>

#include "common/base/messages.h"
#include "master/fs/lister.h"
#include "master_fixture.h"

/* ---------------------------------------------------------------- interrupted renames */

/* Another client's call may arrive before the rename is retried, and before the new master has
 * recovered the pending renames. That call must wait. */

/* Rename /a to /b in the UFS, and crash the master before the rename is journaled. */
static void crash_during_rename(bool replace)
{
    atomic_store(&after_change, die);
    assert_int_equal(move(1, "/a", "/b", replace), ALX_OK);
    start_again();
    assert_int_not_equal(id_of("/a"), 0); /* the journal still has the old name */
}

static void deleting_the_old_name_after_a_crash_fails(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    crash_during_rename(false);
    while_it_waits = finish_moves;
    assert_int_equal(delete_path(2, "/a"), ALX_NOT_FOUND);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    expect("a", 0, NULL);
    expect("b", id, "one");
}

static void renaming_the_old_name_after_a_crash_fails(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    crash_during_rename(false);
    while_it_waits = finish_moves;
    assert_int_equal(move(2, "/a", "/c", true), ALX_NOT_FOUND);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    expect("b", id, "one");
    expect("c", 0, NULL);
}

static void deleting_the_new_name_deletes_the_renamed_file(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    (void)make_in_store("b", "two");
    crash_during_rename(true);
    while_it_waits = finish_moves;
    assert_int_equal(delete_path(2, "/b"), ALX_OK);
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    expect("a", 0, NULL);
    expect("b", 0, NULL);
}

static void an_interrupted_rename_completes_without_a_retry(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    (void)make_in_store("b", "two");
    crash_during_rename(true);
    finish_moves();
    expect("a", 0, NULL);
    expect("b", id, "one");
    assert_int_equal(move(2, "/b", "/c", false), ALX_OK); /* later renames work normally */
    expect("c", id, "one");
}

static void an_interrupted_directory_rename_keeps_its_children(void **state)
{
    uint64_t id, replaced;

    (void)state;
    shell("mkdir -p ufs/a ufs/b && echo one >ufs/a/file");
    compare();
    id = id_of("/a");
    replaced = id_of("/b");
    assert_true(id != 0 && replaced != 0);
    crash_during_rename(true);
    finish_moves();
    assert_int_equal(id_of("/a"), 0);
    assert_int_equal(id_of("/b"), id);
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    shell("test -e ufs/b/file && ! test -e ufs/a");
}

static void a_file_created_at_the_new_name_is_kept(void **state)
{
    uint64_t id = make_in_store("a", "one"), other;

    (void)state;
    crash_during_rename(false);
    assert_int_equal(create(2, "/b"), ALX_OK);
    other = id_of("/b");
    finish_moves();
    assert_int_equal(move(1, "/a", "/b", false), ALX_ALREADY_EXISTS);
    assert_int_equal(id_of("/a"), id);
    expect("b", other, NULL);
    shell("test \"$(cat ufs/a)\" = one");
}

static void a_rename_that_the_ufs_applies_late_completes(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    (void)make_in_store("b", "two");
    hangs = true;
    assert_int_equal(move(1, "/a", "/b", true), ALX_DEADLINE_EXCEEDED);
    finish_moves(); /* the file is still at the old path */
    shell("mv ufs/a ufs/b");
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    expect("a", 0, NULL);
    expect("b", id, "one");
}

static void an_externally_deleted_file_is_not_renamed(void **state)
{
    uint64_t id;

    (void)state;
    (void)make_in_store("a", "one");
    id = make_in_store("b", "two");
    shell("rm ufs/a");
    assert_int_equal(move(1, "/a", "/b", true), ALX_NOT_FOUND);
    compare();
    expect("a", 0, NULL);
    expect("b", id, "two");
}

static void a_delete_can_be_retried_after_a_crash(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    (void)make_in_store("b", "two"); /* an empty UFS could be taken for an unmounted one */
    atomic_store(&after_change, die);
    assert_int_equal(delete_path(2, "/a"), ALX_OK);
    start_again();
    finish_moves();
    assert_int_not_equal(id_of("/a"), 0);
    assert_int_equal(delete_path(2, "/a"), ALX_OK);
    expect("a", 0, NULL);
}

static void a_recorded_copy_is_rolled_back(void **state)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__KeyValue note = ALLUXD__JOURNAL__KEY_VALUE__INIT, *notes[] = {&note};
    struct namespace_result result;
    char key[MOVING_KEY_BYTES], value[64];
    struct alx_error err;
    uint64_t id, root = id_of("/");

    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    id = id_of("/a");
    shell("cp -r ufs/a ufs/'1 b'");
    namespace_moving_key(id, key);
    (void)snprintf(value, sizeof(value), "000 %" PRIx64 " %" PRIx64 " 0 0 a/1 b", root, root);
    note.space = (char *)(uintptr_t)MOVING_SPACE;
    note.key = key;
    note.value = value;
    set.n_keys = 1;
    set.keys = notes;
    command.set_keys = &set;
    must(journal_change(master.journal, &command, &result, &err), &err);
    only_copy(ALX_OK);
    fs_moves_lead(master.moves);
    finish_moves();
    assert_int_equal(id_of("/a"), id);
    shell("test -e ufs/a/file && ! test -e ufs/'1 b'");
}

static enum alx_code seen;

static void look_up_absent_name(void)
{
    seen = look_at("/a/nothing");
}

/* The copy can take minutes. */
static void absent_names_are_looked_up_while_their_directory_is_copied(void **state)
{
    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    only_copy(ALX_OK);
    atomic_store(&after_change, look_up_absent_name);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    assert_int_equal(seen, ALX_NOT_FOUND);
    assert_int_equal(look_at("/b/file"), ALX_OK);
}

/* ---------------------------------------------------------------- renames on a stalled master */

/* Expire the leader lease, so that another master may be the leader. */
static void lose_lead(void)
{
    atomic_store(&master.journal->lease_ms, 0);
}

static void lose_lead_before_the_journal(void)
{
    atomic_store(&before_command, lose_lead);
}

/* Regain leadership. The other master has changed nothing. */
static void lead_again(void)
{
    finish_moves();
    assert_int_equal(copies_ended, 0);
    atomic_store(&master.journal->lease_ms, UINT64_MAX);
    finish_moves(); /* finds that it must check again */
    assert_int_equal(copies_ended, 0);
    finish_moves();
    assert_int_equal(copies_ended, 1);
}

static void copies_stay_when_another_master_may_need_them(void **state)
{
    uint64_t id;

    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    id = id_of("/a");
    only_copy(ALX_NOT_FOUND); /* the other master has begun to delete the originals */
    atomic_store(&after_change, lose_lead);
    assert_int_equal(move(1, "/a", "/b", false), ALX_UNAVAILABLE);
    shell("test -e ufs/b/file");
    lead_again();
    assert_int_equal(id_of("/a"), id);
    shell("test -e ufs/a/file && ! test -e ufs/b");
}

static void originals_stay_when_another_master_may_have_replaced_them(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    only_copy(ALX_OK);
    atomic_store(&after_change, lose_lead_before_the_journal);
    assert_int_equal(move(1, "/a", "/b", false), ALX_UNAVAILABLE);
    shell("test -e ufs/a");
    lead_again();
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    expect("a", 0, NULL);
    expect("b", id, "one");
}

/* Create a symbolic link in the namespace only. Renaming it over a file removes that file from the
 * UFS. */
static enum alx_code make_cached_link(int64_t number, const char *path)
{
    Alluxd__Posix__MakeLinkPRequest request = ALLUXD__POSIX__MAKE_LINK_PREQUEST__INIT;

    request.path = (char *)(uintptr_t)path;
    request.target = (char[]){"elsewhere"};
    request.has_write_type = 1;
    request.write_type = ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
    request.operation_id = call_options(number)->operationid;
    return ask("/alluxd.posix.PosixService/MakeLink", &request.base);
}

static void refuse_and_write_b(void)
{
    /* Change the state that the rename saw, so that the journal rejects it. */
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    shell("printf new >ufs/b");
}

static void rollback_does_not_overwrite_another_masters_file(void **state)
{
    (void)state;
    (void)make_in_store("b", "old");
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, refuse_and_write_b); /* runs once the old version is hidden */
    assert_int_equal(move(2, "/a", "/b", true), ALX_UNAVAILABLE);
    assert_null(atomic_load(&after_change));
    shell("test \"$(cat ufs/b)\" = new");
}

/* ---------------------------------------------------------------- attributes of a replaced file */

#define UNTIL_IT_WAITS_NS 100000000 /* enough for a change that does not wait for the lock */

static struct asked chmod_call;
static uint8_t chmod_packed[512];

/* Start a chmod of /a. Its reply arrives during the rename or after it. */
static void begin_chmod(void)
{
    Alluxio__Grpc__File__SetAttributePRequest request =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_PREQUEST__INIT;
    Alluxio__Grpc__File__SetAttributePOptions options =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_POPTIONS__INIT;
    Alluxio__Grpc__PMode mode = ALLUXIO__GRPC__PMODE__INIT;
    struct timespec until;

    mode.ownerbits = ALLUXIO__GRPC__BITS__READ_WRITE;
    mode.groupbits = mode.otherbits = ALLUXIO__GRPC__BITS__NONE;
    options.mode = &mode;
    request.path = (char[]){"/a"};
    request.options = &options;
    chmod_call = (struct asked){.request = {.path = FILE_SYSTEM "SetAttribute",
                                            .message = {.data = chmod_packed},
                                            .timeout_ms = READY_MS,
                                            .done = answered}};
    chmod_call.request.message.length_bytes = protobuf_c_message_pack(&request.base, chmod_packed);
    assert_int_equal(sem_init(&chmod_call.answered, 0, 0), 0);
    rpc_channel_call(channel, &chmod_call.request);
    (void)clock_gettime(CLOCK_REALTIME, &until);
    until.tv_nsec += UNTIL_IT_WAITS_NS;
    until.tv_sec += until.tv_nsec / 1000000000;
    until.tv_nsec %= 1000000000;
    if (sem_timedwait(&chmod_call.answered, &until) == 0) {
        (void)sem_post(&chmod_call.answered);
    }
}

static void chmod_during_a_replace_keeps_ufs_and_namespace_equal(void **state)
{
    struct namespace_lookup found;
    struct stat status;
    char path[128];

    (void)state;
    (void)make_in_store("a", "old");
    (void)make_in_store("b", "new");
    atomic_store(&after_change, begin_chmod);
    assert_int_equal(move(1, "/b", "/a", true), ALX_OK);
    while (sem_wait(&chmod_call.answered) != 0) {
    }
    assert_int_equal(chmod_call.request.error.code, ALX_OK);
    (void)snprintf(path, sizeof(path), "%s/ufs/a", folder);
    assert_int_equal(stat(path, &status), 0);
    namespace_rdlock(master.ns);
    namespace_lookup(master.ns, "/a", NULL, NULL, &found);
    namespace_rdunlock(master.ns);
    assert_true(found.found);
    assert_int_equal(found.inode.mode & 07777, status.st_mode & 07777);
}

/* ---------------------------------------------------------------- changes that the journal
 * rejects */

static void change_a(void)
{
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
}

static void a_rename_rejected_by_the_journal_is_undone_in_the_ufs(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    atomic_store(&after_change, change_a); /* makes the journal's precondition fail */
    assert_int_equal(move(1, "/a", "/b", false), ALX_UNAVAILABLE);
    assert_int_equal(id_of("/a"), id);
    assert_int_equal(id_of("/b"), 0);
    shell("test \"$(cat ufs/a)\" = one && ! test -e ufs/b");
}

static void refuse_changes(void)
{
    atomic_fetch_add(&master.journal->waiting, PROPOSALS_WAITING_MAX);
}

static void a_rename_completes_later_if_the_journal_is_busy(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    atomic_store(&after_change, refuse_changes);
    assert_int_equal(move(1, "/a", "/b", false), ALX_UNAVAILABLE);
    atomic_fetch_sub(&master.journal->waiting, PROPOSALS_WAITING_MAX);
    finish_moves();
    expect("a", 0, NULL);
    expect("b", id, "one");
}

/* ---------------------------------------------------------------- hidden rename targets */

/* Rename the link /a, which is not in the UFS, over /b. The journal leaves the outcome unknown. */
static void replace_with_unknown_outcome(void)
{
    (void)make_in_store("b", "old");
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, refuse_changes);
    assert_int_equal(move(2, "/a", "/b", true), ALX_UNAVAILABLE);
    atomic_fetch_sub(&master.journal->waiting, PROPOSALS_WAITING_MAX);
    shell("! test -e ufs/b"); /* else it would be loaded once the new /b is removed */
}

static void the_target_is_restored_if_the_rename_was_not_journaled(void **state)
{
    (void)state;
    replace_with_unknown_outcome();
    finish_moves();
    compare(); /* its ctime changed in the UFS */
    expect("b", id_of("/b"), "old");
    assert_int_not_equal(id_of("/a"), 0);
}

static void the_target_is_deleted_if_the_rename_was_journaled(void **state)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME);
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    struct namespace_result result;
    struct alx_error err;

    (void)state;
    replace_with_unknown_outcome();
    change.has_id = change.has_parent_id = change.has_to_parent_id = 1;
    change.id = id_of("/a");
    change.parent_id = change.to_parent_id = id_of("/");
    change.name = (char[]){"a"};
    change.to_name = (char[]){"b"};
    change.has_replace = change.replace = change.has_ends_move = change.ends_move = 1;
    command.rename = &change;
    must(journal_change(master.journal, &command, &result, &err), &err);
    finish_moves();
    assert_int_equal(id_of("/b"), change.id);
    shell("test -z \"$(ls -A ufs)\"");
}

static void die_and_snapshot_ufs(void)
{
    die();
    shell("cp -a ufs kept");
}

static void the_target_is_restored_after_a_master_crash(void **state)
{
    (void)state;
    (void)make_in_store("b", "old");
    (void)make_in_store("c", "another"); /* a suddenly empty UFS is not trusted */
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, die_and_snapshot_ufs);
    assert_int_equal(move(2, "/a", "/b", true), ALX_OK);
    shell("! test -e kept/b && cp -a kept/. ufs");
    start_again();
    assert_int_equal(delete_path(3, "/a"), ALX_OK); /* as a program does after a failed rename */
    finish_moves();
    compare();
    expect("b", id_of("/b"), "old");
}

/* ---------------------------------------------------------------- write-through directories */

static enum alx_code make_through(const char *path)
{
    Alluxio__Grpc__File__CreateDirectoryPRequest request =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPOptions options =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;

    options.commonoptions = call_options(1);
    options.has_writetype = options.has_recursive = options.recursive = 1;
    options.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH;
    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    return ask(FILE_SYSTEM "CreateDirectory", &request.base);
}

/* Create directories with a journal command, because an RPC could wait for the lock. */
static void make_chain(Alluxd__Journal__NewInode **inodes, size_t count)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES);
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    struct namespace_result result;
    struct alx_error err;

    shell("test -e ufs/d"); /* the racing call has already created it in the UFS */
    create.has_parent_id = 1;
    create.parent_id = id_of("/");
    create.n_inodes = count;
    create.inodes = inodes;
    command.create_inodes = &create;
    must(journal_change(master.journal, &command, &result, &err), &err);
}

static Alluxd__Journal__NewInode new_directory(char *name)
{
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT;

    inode.name = name;
    inode.owner = inode.group = (char *)(uintptr_t) "root";
    inode.has_directory = inode.directory = inode.has_container = inode.has_mode = 1;
    inode.mode = 0755;
    inode.container = namespace_allocate(master.ns, 1);
    return inode;
}

/* Create /d in the namespace only. */
static void make_d(void)
{
    Alluxd__Journal__NewInode inode = new_directory((char[]){"d"}), *inodes[] = {&inode};

    make_chain(inodes, 1);
}

/* Create /d/deep, with /d persisted as if for another file in it. */
static void make_d_deep(void)
{
    Alluxd__Journal__NewInode d = new_directory((char[]){"d"});
    Alluxd__Journal__NewInode deep = new_directory((char[]){"deep"}), *inodes[] = {&d, &deep};

    d.has_persistence = deep.has_parent_index = 1;
    d.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    make_chain(inodes, 2);
}

static void a_lost_mkdir_race_leaves_no_ufs_directory(void **state)
{
    (void)state;
    (void)make_in_store("a", "one"); /* an empty UFS could be taken for an unmounted one */
    atomic_store(&before_command, make_d);
    assert_int_equal(make_through("/d"), ALX_ALREADY_EXISTS);
    assert_int_equal(delete_path(2, "/d"), ALX_OK);
    expect("d", 0, NULL);
}

static void mkdir_rollback_keeps_a_persisted_parent(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    atomic_store(&before_command, make_d_deep);
    assert_int_equal(make_through("/d/deep"), ALX_ALREADY_EXISTS);
    shell("test -e ufs/d && ! test -e ufs/d/deep");
}

static void a_concurrently_created_parent_is_deleted_from_the_ufs(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    atomic_store(&before_command, make_d);
    assert_int_equal(make_through("/d/deep"), ALX_OK);
    assert_int_equal(delete_path(2, "/d/deep"), ALX_OK);
    assert_int_equal(delete_path(3, "/d"), ALX_OK);
    expect("d", 0, NULL);
}

/* ---------------------------------------------------------------- attributes */

static void persist_a(void)
{
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__PERSISTED);
}

static enum alx_code set_time(void)
{
    Alluxd__Posix__SetTimesPRequest request = ALLUXD__POSIX__SET_TIMES_PREQUEST__INIT;

    request.path = (char *)(uintptr_t) "/a";
    request.operation_id = call_options(1)->operationid;
    request.has_modification_time_ms = 1;
    request.modification_time_ms = 1000000;
    return ask("/alluxd.posix.PosixService/SetTimes", &request.base);
}

static void a_late_ufs_mtime_update_is_not_a_new_version(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    atomic_store(&after_change, compare);
    assert_int_equal(set_time(), ALX_OK);
    assert_null(atomic_load(&after_change)); /* the time was set in the UFS */
    expect("a", id, "one");
}

static sem_t ufs_released;

static void block_ufs_thread(struct pool_job *job)
{
    (void)job;
    (void)sem_wait(&ufs_released);
}

static void rewrite_a(void)
{
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    for (unsigned i = 0; i < STORE_THREADS; i++) {
        sem_post(&ufs_released);
    }
}

static void a_concurrently_rewritten_file_gets_its_mtime(void **state)
{
    static struct pool_job jobs[STORE_THREADS]; /* static: a thread may start its job late */
    uint64_t id = make_in_store("a", "one");
    struct alx_error err;

    (void)state;
    assert_int_equal(sem_init(&ufs_released, 0, 0), 0);
    for (unsigned i = 0; i < STORE_THREADS; i++) {
        jobs[i].run = block_ufs_thread;
        must(pool_submit(mount->pool, &jobs[i], &err), &err);
    }
    while_it_waits = rewrite_a;
    assert_int_equal(set_time(), ALX_OK);
    assert_null(atomic_load(&before_command));
    shell("test $(stat -c %%Y ufs/a) = 1000");
    expect("a", id, "one");
}

static struct ufs_change conflicting_change = {.path = "/a", .kind = UFS_CHANGE_TREE};

static void cancel_waiting_call(void)
{
    rpc_request_cancel(waiting);
    assert_int_equal(look_at_root(), ALX_OK); /* the master has seen the cancellation */
    ufs_guard_end(master.guard, &conflicting_change);
}

static void the_ufs_mtime_is_set_even_if_the_caller_cancels(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    ufs_guard_begin(master.guard, &conflicting_change);
    while_it_waits = cancel_waiting_call;
    assert_int_equal(set_time(), ALX_CANCELLED);
    stop(); /* waits for the call to end */
    shell("test $(stat -c %%Y ufs/a) = 1000");
    start();
    expect("a", id, "one");
}

/* ---------------------------------------------------------------- impersonation */

static enum alx_code remove_as(const char *user_field, const char *path)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    ProtobufCMessageUnknownField user = {
        .tag = REQUEST_USER_FIELD,
        .wire_type = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
        .len = strlen(user_field),
        .data = (uint8_t *)(uintptr_t)user_field,
    };

    request.path = (char *)(uintptr_t)path;
    request.base.n_unknown_fields = 1;
    request.base.unknown_fields = &user;
    return ask(FILE_SYSTEM "Remove", &request.base);
}

static void an_impersonating_caller_has_only_the_users_rights(void **state)
{
    (void)state;
    shell("mkdir -m 1777 ufs/tmp && touch ufs/tmp/theirs ufs/tmp/own && chown 4711 ufs/tmp/own");
    compare();
    master.permission.enabled = true;
    assert_int_equal(remove_as("\5alice", "/tmp/theirs"), ALX_PERMISSION_DENIED);
    assert_int_equal(remove_as("\0044711", "/tmp/theirs"), ALX_PERMISSION_DENIED);
    assert_int_equal(remove_as("\0044711", "/tmp/own"), ALX_OK);
    assert_int_equal(delete_path(1, "/tmp/theirs"), ALX_OK);
}

/* ---------------------------------------------------------------- listings */

static void sync_recursively(void)
{
    struct sync_task task = {
        .sync = master.sync, .path = "/", .depth = SYNC_RECURSIVE, .load = SYNC_LOAD_ALWAYS};
    struct alx_error err;

    must(sync_task_run(&task, &err), &err);
}

/* List /d and run @meanwhile after half of the entries. Return the listing's final status. */
static enum alx_code list_while(void (*meanwhile)(void), size_t *out_items)
{
    const struct lister_options options = {.path = "/d", .shown_path = "/d"};
    const struct caller caller = {.superuser = true};
    struct lister *lister;
    struct buf out = {0};
    struct alx_error err;
    bool end = false;
    size_t items;
    enum alx_code code;

    shell("mkdir ufs/d && touch $(seq -f ufs/d/%%g 300)");
    sync_recursively();
    must(lister_new(&master, &caller, &options, &lister, &err), &err);
    must(lister_fill(lister, 0x0A, 150, SIZE_MAX, &out, out_items, &end, &err), &err);
    assert_int_equal(*out_items, 150);
    meanwhile();
    sync_recursively();
    code = lister_fill(lister, 0x0A, SIZE_MAX, SIZE_MAX, &out, &items, &end, &err);
    *out_items += code == ALX_OK ? items : 0;
    lister_free(lister);
    buf_deinit(&out);
    return code;
}

static void rename_in_ufs(void)
{
    shell("mv ufs/d ufs/e");
}

static void remove_by_rpc(void)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    Alluxio__Grpc__File__DeletePOptions options = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;

    options.has_recursive = options.recursive = 1;
    request.path = (char *)(uintptr_t) "/d";
    request.options = &options;
    assert_int_equal(ask(FILE_SYSTEM "Remove", &request.base), ALX_OK);
}

static void a_listing_ends_early_only_when_the_rest_is_gone(void **state)
{
    size_t items;

    (void)state;
    assert_int_equal(list_while(remove_by_rpc, &items), ALX_OK);
    assert_int_equal(items, 150);
    assert_int_equal(list_while(rename_in_ufs, &items), ALX_UNAVAILABLE);
}

static enum alx_code list_by_id(uint64_t id)
{
    Alluxd__Posix__ListDirectoryPRequest request = ALLUXD__POSIX__LIST_DIRECTORY_PREQUEST__INIT;

    request.has_directory_id = 1;
    request.directory_id = (int64_t)id;
    return ask("/alluxd.posix.PosixService/ListDirectory", &request.base);
}

/* A listing that races with `rm -r` must not fail, even if other directories have vanished from the
 * UFS. */
static void listing_distinguishes_a_delete_from_a_ufs_rename(void **state)
{
    uint64_t removed[2], renamed[2];

    (void)state;
    shell("mkdir -p ufs/d/deep ufs/e/deep && touch ufs/d/deep/file ufs/e/deep/file");
    sync_recursively();
    removed[0] = id_of("/d");
    removed[1] = id_of("/d/deep");
    renamed[0] = id_of("/e");
    renamed[1] = id_of("/e/deep");
    shell("mv ufs/e ufs/f");
    sync_recursively();
    remove_by_rpc();
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(list_by_id(removed[i]), ALX_NOT_FOUND);
        assert_int_equal(list_by_id(renamed[i]), ALX_FAILED_PRECONDITION);
    }
}

static enum alx_code refuse_to_delete(struct ufs *ufs, const char *from, const char *to, bool moved,
                                      struct alx_error *err)
{
    (void)ufs;
    (void)to;
    (void)moved;
    return alx_fail(err, ALX_PERMISSION_DENIED, "%s: no right to delete", from);
}

static void undeletable_originals_are_reported_and_stay_visible(void **state)
{
    uint64_t id;

    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    id = id_of("/a");
    only_copy(ALX_OK);
    driver.end_copy = refuse_to_delete;
    assert_int_equal(move(1, "/a", "/b", false), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(refused.message, "is at both now"));
    assert_non_null(strstr(refused.message, "no right to delete"));
    assert_int_equal(id_of("/b"), id);
    assert_int_equal(look_at("/a/file"), ALX_OK);
    assert_int_equal(look_at("/b/file"), ALX_OK);
}

static enum alx_code refuse_to_remove(struct ufs *ufs, const char *path, enum ufs_type type,
                                      bool lasting, struct alx_error *err)
{
    (void)ufs;
    (void)type;
    (void)lasting;
    return alx_fail(err, ALX_PERMISSION_DENIED, "%s: no right to delete", path);
}

static void a_directory_is_not_copied_where_nothing_may_be_deleted(void **state)
{
    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    only_copy(ALX_OK);
    driver.can.refuses = true;
    driver.remove = refuse_to_remove;
    assert_int_equal(move(1, "/a", "/b", false), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(refused.message, "stays where it is"));
    assert_int_equal(id_of("/b"), 0);
    shell("test -e ufs/a/file && ! test -e ufs/b");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(chmod_during_a_replace_keeps_ufs_and_namespace_equal,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(deleting_the_old_name_after_a_crash_fails, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(renaming_the_old_name_after_a_crash_fails, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(deleting_the_new_name_deletes_the_renamed_file, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_rename_completes_without_a_retry, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_directory_rename_keeps_its_children, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_file_created_at_the_new_name_is_kept, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_that_the_ufs_applies_late_completes, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_externally_deleted_file_is_not_renamed, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_delete_can_be_retried_after_a_crash, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_recorded_copy_is_rolled_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(absent_names_are_looked_up_while_their_directory_is_copied,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(copies_stay_when_another_master_may_need_them, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(originals_stay_when_another_master_may_have_replaced_them,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(rollback_does_not_overwrite_another_masters_file, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_rename_rejected_by_the_journal_is_undone_in_the_ufs,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_completes_later_if_the_journal_is_busy, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_target_is_restored_if_the_rename_was_not_journaled,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_target_is_deleted_if_the_rename_was_journaled, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_target_is_restored_after_a_master_crash, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_lost_mkdir_race_leaves_no_ufs_directory, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(mkdir_rollback_keeps_a_persisted_parent, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_concurrently_created_parent_is_deleted_from_the_ufs,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_late_ufs_mtime_update_is_not_a_new_version, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_concurrently_rewritten_file_gets_its_mtime, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_ufs_mtime_is_set_even_if_the_caller_cancels, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_impersonating_caller_has_only_the_users_rights, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_listing_ends_early_only_when_the_rest_is_gone, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(listing_distinguishes_a_delete_from_a_ufs_rename, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(undeletable_originals_are_reported_and_stay_visible, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_directory_is_not_copied_where_nothing_may_be_deleted,
                                        set_up, tear_down),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
