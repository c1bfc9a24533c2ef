/* Calls that change files of an under file system: first there, then in the journal. The master dies between the
 * two, or somebody compares them. */
#include <time.h>

#include "common/base/messages.h"
#include "master/fs/lister.h"
#include "store_fixture.h"

/* ---------------------------------------------------------------- renames that were half done */

/* A call of somebody else may come before the rename is repeated, and before the master has looked at what its
 * predecessor left: then it waits. */

/* /a is renamed to /b, and the master dies. */
static void rename_half(bool replace)
{
    atomic_store(&after_change, die);
    assert_int_equal(move(1, "/a", "/b", replace), ALX_OK);
    start_again();
    assert_int_not_equal(id_of("/a"), 0); /* for all that the journal knows */
}

static void whoever_removes_the_old_name_comes_too_late(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    rename_half(false);
    while_it_waits = finish_moves;
    assert_int_equal(delete_path(2, "/a"), ALX_NOT_FOUND);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    expect("a", 0, NULL);
    expect("b", id, "one");
}

static void whoever_renames_it_elsewhere_comes_too_late(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    rename_half(false);
    while_it_waits = finish_moves;
    assert_int_equal(move(2, "/a", "/c", true), ALX_NOT_FOUND);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    expect("b", id, "one");
    expect("c", 0, NULL);
}

static void whoever_removes_the_new_name_removes_the_renamed_file(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    (void)make_in_store("b", "two");
    rename_half(true);
    while_it_waits = finish_moves;
    assert_int_equal(delete_path(2, "/b"), ALX_OK);
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    expect("a", 0, NULL);
    expect("b", 0, NULL);
}

static void it_is_done_though_nobody_repeats_the_call(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    (void)make_in_store("b", "two");
    rename_half(true);
    finish_moves();
    expect("a", 0, NULL);
    expect("b", id, "one");
    assert_int_equal(move(2, "/b", "/c", false), ALX_OK); /* as ever */
    expect("c", id, "one");
}

static void a_directory_is_renamed_with_what_is_in_it(void **state)
{
    uint64_t id, replaced;

    (void)state;
    shell("mkdir -p ufs/a ufs/b && echo one >ufs/a/file");
    compare();
    id = id_of("/a");
    replaced = id_of("/b");
    assert_true(id != 0 && replaced != 0);
    rename_half(true);
    finish_moves();
    assert_int_equal(id_of("/a"), 0);
    assert_int_equal(id_of("/b"), id);
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    shell("test -e ufs/b/file && ! test -e ufs/a");
}

static void what_has_come_to_the_new_name_stays(void **state)
{
    uint64_t id = make_in_store("a", "one"), other;

    (void)state;
    rename_half(false);
    assert_int_equal(create(2, "/b"), ALX_OK);
    other = id_of("/b");
    finish_moves();
    assert_int_equal(move(1, "/a", "/b", false), ALX_ALREADY_EXISTS);
    assert_int_equal(id_of("/a"), id);
    expect("b", other, NULL);
    shell("test \"$(cat ufs/a)\" = one");
}

static void a_rename_that_the_store_makes_late_is_done(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    (void)make_in_store("b", "two");
    hangs = true;
    assert_int_equal(move(1, "/a", "/b", true), ALX_DEADLINE_EXCEEDED);
    finish_moves(); /* it is at the old path */
    shell("mv ufs/a ufs/b");
    assert_int_equal(move(1, "/a", "/b", true), ALX_OK);
    expect("a", 0, NULL);
    expect("b", id, "one");
}

static void what_others_have_removed_is_not_renamed(void **state)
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

static void a_removal_is_repeated(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    (void)make_in_store("b", "two"); /* an empty store might be one that is not mounted */
    atomic_store(&after_change, die);
    assert_int_equal(delete_path(2, "/a"), ALX_OK);
    start_again();
    finish_moves();
    assert_int_not_equal(id_of("/a"), 0);
    assert_int_equal(delete_path(2, "/a"), ALX_OK);
    expect("a", 0, NULL);
}

/* The first version noted copies alone. */
static void a_copy_is_taken_back_that_the_first_version_noted(void **state)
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
    (void)snprintf(value, sizeof(value), "0 %" PRIx64 " %" PRIx64 " a/1 b", root, root);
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

static void look_for_nothing(void)
{
    seen = look_at("/a/nothing");
}

/* It may last for minutes. */
static void absent_names_are_looked_up_while_their_directory_is_copied(void **state)
{
    (void)state;
    shell("mkdir ufs/a && echo one >ufs/a/file");
    compare();
    only_copy(ALX_OK);
    atomic_store(&after_change, look_for_nothing);
    assert_int_equal(move(1, "/a", "/b", false), ALX_OK);
    assert_int_equal(seen, ALX_NOT_FOUND);
    assert_int_equal(look_at("/b/file"), ALX_OK);
}

/* ---------------------------------------------------------------- renames of a master that stood still */

/* Another one may lead. */
static void lose_lead(void)
{
    atomic_store(&master.journal->lease_ms, 0);
}

static void lose_lead_before_the_journal(void)
{
    atomic_store(&before_command, lose_lead);
}

/* The other one has changed nothing, and this one leads again. */
static void lead_again(void)
{
    finish_moves();
    assert_int_equal(copies_ended, 0);
    atomic_store(&master.journal->lease_ms, UINT64_MAX);
    finish_moves(); /* finds that it must look again */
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
    only_copy(ALX_NOT_FOUND); /* the other one has begun to delete the originals */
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

/* A symbolic link that only the namespace has. When it replaces a file, that leaves the UFS. */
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
    /* The rename has found another state, so the journal refuses it. */
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    shell("printf new >ufs/b");
}

static void what_another_master_has_persisted_is_not_replaced_by_the_old_content(void **state)
{
    (void)state;
    (void)make_in_store("b", "old");
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, refuse_and_write_b); /* when the old content is hidden */
    assert_int_equal(move(2, "/a", "/b", true), ALX_UNAVAILABLE);
    assert_null(atomic_load(&after_change));
    shell("test \"$(cat ufs/b)\" = new");
}

/* ---------------------------------------------------------------- attributes of what is replaced */

#define UNTIL_IT_WAITS_NS 100000000 /* a change that does not wait for its turn is made by then */

static struct asked chmod_call;
static uint8_t chmod_packed[512];

/* Answered while the rename waits, or after it. */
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

static void a_mode_is_not_set_on_what_just_takes_the_place_in_the_store(void **state)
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

/* ---------------------------------------------------------------- what the journal does not take */

static void change_a(void)
{
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
}

static void a_rename_that_the_journal_refuses_is_undone_in_the_store(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    atomic_store(&after_change, change_a); /* so that the journal finds another state */
    assert_int_equal(move(1, "/a", "/b", false), ALX_UNAVAILABLE);
    assert_int_equal(id_of("/a"), id);
    assert_int_equal(id_of("/b"), 0);
    shell("test \"$(cat ufs/a)\" = one && ! test -e ufs/b");
}

static void refuse_changes(void)
{
    atomic_fetch_add(&master.journal->waiting, PROPOSALS_WAITING_MAX);
}

static void a_rename_that_the_journal_does_not_take_is_done_later(void **state)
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

/* ---------------------------------------------------------------- what the store alone has at the new path */

/* The link /a, which the UFS lacks, is to replace /b. The journal does not say whether it has made the change. */
static void replace_without_answer(void)
{
    (void)make_in_store("b", "old");
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, refuse_changes);
    assert_int_equal(move(2, "/a", "/b", true), ALX_UNAVAILABLE);
    atomic_fetch_sub(&master.journal->waiting, PROPOSALS_WAITING_MAX);
    shell("! test -e ufs/b"); /* or somebody would load it, when the new one is removed */
}

static void it_comes_back_when_the_change_was_not_made(void **state)
{
    (void)state;
    replace_without_answer();
    finish_moves();
    compare(); /* the store gave it another time of change */
    expect("b", id_of("/b"), "old");
    assert_int_not_equal(id_of("/a"), 0);
}

static void it_goes_when_the_change_was_made(void **state)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME);
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    struct namespace_result result;
    struct alx_error err;

    (void)state;
    replace_without_answer();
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

static void die_with_store(void)
{
    die();
    shell("cp -a ufs kept");
}

static void it_comes_back_when_the_master_dies(void **state)
{
    (void)state;
    (void)make_in_store("b", "old");
    (void)make_in_store("c", "another"); /* a store that is empty all at once is not believed */
    assert_int_equal(make_cached_link(1, "/a"), ALX_OK);
    atomic_store(&after_change, die_with_store);
    assert_int_equal(move(2, "/a", "/b", true), ALX_OK);
    shell("! test -e kept/b && cp -a kept/. ufs");
    start_again();
    assert_int_equal(delete_path(3, "/a"), ALX_OK); /* as a program does whose rename has failed */
    finish_moves();
    compare();
    expect("b", id_of("/b"), "old");
}

/* ---------------------------------------------------------------- directories that are written through */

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

/* By a command: whoever is asked for it might wait for its turn. */
static void make_chain(Alluxd__Journal__NewInode **inodes, size_t count)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES);
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    struct namespace_result result;
    struct alx_error err;

    shell("test -e ufs/d"); /* the other one is already there */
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

/* In the namespace alone. */
static void make_d(void)
{
    Alluxd__Journal__NewInode inode = new_directory((char[]){"d"}), *inodes[] = {&inode};

    make_chain(inodes, 1);
}

/* Somebody has persisted /d since, for something else in it. */
static void make_d_deep(void)
{
    Alluxd__Journal__NewInode d = new_directory((char[]){"d"});
    Alluxd__Journal__NewInode deep = new_directory((char[]){"deep"}), *inodes[] = {&d, &deep};

    d.has_persistence = deep.has_parent_index = 1;
    d.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    make_chain(inodes, 2);
}

static void a_directory_that_another_client_made_first_does_not_come_back(void **state)
{
    (void)state;
    (void)make_in_store("a", "one"); /* an empty store might be one that is not mounted */
    atomic_store(&before_command, make_d);
    assert_int_equal(make_through("/d"), ALX_ALREADY_EXISTS);
    assert_int_equal(delete_path(2, "/d"), ALX_OK);
    expect("d", 0, NULL);
}

static void what_others_have_persisted_stays(void **state)
{
    (void)state;
    (void)make_in_store("a", "one");
    atomic_store(&before_command, make_d_deep);
    assert_int_equal(make_through("/d/deep"), ALX_ALREADY_EXISTS);
    shell("test -e ufs/d && ! test -e ufs/d/deep");
}

static void what_is_made_in_it_goes_with_it(void **state)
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

static void a_time_that_is_carried_late_is_no_new_content(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    atomic_store(&after_change, compare);
    assert_int_equal(set_time(), ALX_OK);
    assert_null(atomic_load(&after_change)); /* the store has the time */
    expect("a", id, "one");
}

static sem_t store_answers;

static void wait_for_store(struct pool_job *job)
{
    (void)job;
    (void)sem_wait(&store_answers);
}

static void rewrite_a(void)
{
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    for (unsigned i = 0; i < STORE_THREADS; i++) {
        sem_post(&store_answers);
    }
}

static void a_file_that_is_rewritten_meanwhile_gets_its_time(void **state)
{
    static struct pool_job jobs[STORE_THREADS]; /* a thread may enter its own late */
    uint64_t id = make_in_store("a", "one");
    struct alx_error err;

    (void)state;
    assert_int_equal(sem_init(&store_answers, 0, 0), 0);
    for (unsigned i = 0; i < STORE_THREADS; i++) {
        jobs[i].run = wait_for_store;
        must(pool_submit(mount->pool, &jobs[i], &err), &err);
    }
    while_it_waits = rewrite_a;
    assert_int_equal(set_time(), ALX_OK);
    assert_null(atomic_load(&before_command));
    shell("test $(stat -c %%Y ufs/a) = 1000");
    expect("a", id, "one");
}

static struct ufs_change in_the_way = {.path = "/a", .kind = UFS_CHANGE_TREE};

static void give_up(void)
{
    rpc_request_cancel(waiting);
    assert_int_equal(look_at_root(), ALX_OK); /* the master has heard it */
    ufs_guard_end(master.guard, &in_the_way);
}

static void the_store_gets_a_time_though_its_caller_gave_up(void **state)
{
    uint64_t id = make_in_store("a", "one");

    (void)state;
    set_persistence(ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED);
    atomic_store(&before_command, persist_a);
    ufs_guard_begin(master.guard, &in_the_way);
    while_it_waits = give_up;
    assert_int_equal(set_time(), ALX_CANCELLED);
    stop(); /* when the call has ended */
    shell("test $(stat -c %%Y ufs/a) = 1000");
    start();
    expect("a", id, "one");
}

/* ---------------------------------------------------------------- calls for others */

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

static void who_calls_for_a_user_has_his_rights_alone(void **state)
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

static void look_at_all(void)
{
    struct sync_task task = {
        .sync = master.sync, .path = "/", .depth = SYNC_RECURSIVE, .load = SYNC_LOAD_ALWAYS};
    struct alx_error err;

    must(sync_task_run(&task, &err), &err);
}

/* A listing of /d, of which half was given when @meanwhile comes. Returns how it ends. */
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
    look_at_all();
    must(lister_new(&master, &caller, &options, &lister, &err), &err);
    must(lister_fill(lister, 0x0A, 150, SIZE_MAX, &out, out_items, &end, &err), &err);
    assert_int_equal(*out_items, 150);
    meanwhile();
    look_at_all();
    code = lister_fill(lister, 0x0A, SIZE_MAX, SIZE_MAX, &out, &items, &end, &err);
    *out_items += code == ALX_OK ? items : 0;
    lister_free(lister);
    buf_deinit(&out);
    return code;
}

static void rename_in_store(void)
{
    shell("mv ufs/d ufs/e");
}

static void remove_here(void)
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
    assert_int_equal(list_while(remove_here, &items), ALX_OK);
    assert_int_equal(items, 150);
    assert_int_equal(list_while(rename_in_store, &items), ALX_UNAVAILABLE);
}

static enum alx_code list_by_id(uint64_t id)
{
    Alluxd__Posix__ListDirectoryPRequest request = ALLUXD__POSIX__LIST_DIRECTORY_PREQUEST__INIT;

    request.has_directory_id = 1;
    request.directory_id = (int64_t)id;
    return ask("/alluxd.posix.PosixService/ListDirectory", &request.base);
}

/* Whatever else has gone from a store: `rm -r` and a listing at once are no error. */
static void a_directory_that_a_client_removed_is_told_from_one_that_the_store_renamed(void **state)
{
    uint64_t removed[2], renamed[2];

    (void)state;
    shell("mkdir -p ufs/d/deep ufs/e/deep && touch ufs/d/deep/file ufs/e/deep/file");
    look_at_all();
    removed[0] = id_of("/d");
    removed[1] = id_of("/d/deep");
    renamed[0] = id_of("/e");
    renamed[1] = id_of("/e/deep");
    shell("mv ufs/e ufs/f");
    look_at_all();
    remove_here();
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

static void originals_that_the_store_keeps_are_told_of_and_shown(void **state)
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
        cmocka_unit_test_setup_teardown(a_mode_is_not_set_on_what_just_takes_the_place_in_the_store,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(whoever_removes_the_old_name_comes_too_late, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(whoever_renames_it_elsewhere_comes_too_late, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(whoever_removes_the_new_name_removes_the_renamed_file,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_is_done_though_nobody_repeats_the_call, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_directory_is_renamed_with_what_is_in_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(what_has_come_to_the_new_name_stays, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_that_the_store_makes_late_is_done, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(what_others_have_removed_is_not_renamed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_removal_is_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_copy_is_taken_back_that_the_first_version_noted, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(absent_names_are_looked_up_while_their_directory_is_copied,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(copies_stay_when_another_master_may_need_them, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(originals_stay_when_another_master_may_have_replaced_them,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            what_another_master_has_persisted_is_not_replaced_by_the_old_content, set_up,
            tear_down),
        cmocka_unit_test_setup_teardown(a_rename_that_the_journal_refuses_is_undone_in_the_store,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_that_the_journal_does_not_take_is_done_later,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_comes_back_when_the_change_was_not_made, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(it_goes_when_the_change_was_made, set_up, tear_down),
        cmocka_unit_test_setup_teardown(it_comes_back_when_the_master_dies, set_up, tear_down),
        cmocka_unit_test_setup_teardown(
            a_directory_that_another_client_made_first_does_not_come_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_others_have_persisted_stays, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_is_made_in_it_goes_with_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_time_that_is_carried_late_is_no_new_content, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_file_that_is_rewritten_meanwhile_gets_its_time, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_store_gets_a_time_though_its_caller_gave_up, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(who_calls_for_a_user_has_his_rights_alone, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_listing_ends_early_only_when_the_rest_is_gone, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(
            a_directory_that_a_client_removed_is_told_from_one_that_the_store_renamed, set_up,
            tear_down),
        cmocka_unit_test_setup_teardown(originals_that_the_store_keeps_are_told_of_and_shown,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_directory_is_not_copied_where_nothing_may_be_deleted,
                                        set_up, tear_down),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
