/* Metadata sync racing with the master's own changes to the UFS. Each change is injected after the
 * UFS has replied and before the sync acts on the reply. */
#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/base/path.h"
#include "common/ufs/ufs_driver.h"
#include "master/session/delegations.h"
#include "master/sync/ufs_sync_internal.h"
#include "master/upkeep/root_mount.h"
#include "unit/common/http/http_server.h"

#define READY_MS 60000u

static char folder[64];
static struct conf *conf;
static struct master master;
static struct ufs_mount *mount;
static struct ufs *ufs;
static struct ufs_driver driver; /* the local driver with stat() overridden */
static const char *trigger_path; /* after a stat() of this path, @after_stat runs once */
static void (*after_stat)(void);

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

static enum alx_code stat_and_change(struct ufs *of, const char *path, struct ufs_status *out,
                                     struct alx_error *err)
{
    enum alx_code code = ufs_local_driver.stat(of, path, out, err);

    if (trigger_path != NULL && strcmp(path, trigger_path) == 0) {
        trigger_path = NULL;
        after_stat();
    }
    return code;
}

/* Set up the parts of a master that metadata sync needs. Nothing else uses the UFS. */
static int set_up(void **state)
{
    char uri[128], journal[128];
    const char *overrides[] = {uri, "alluxio.master.hostname=127.0.0.1"};
    struct conf_args args = {.overrides = overrides, .override_count = 2};
    struct journal_options options;
    struct ufs_mounts_options mounts = {.threads_per_mount = 4, .silence_max_ms = READY_MS};
    struct alx_error err;

    (void)state;
    (void)strcpy(folder, "/tmp/ufs-sync-XXXXXX");
    assert_non_null(mkdtemp(folder));
    (void)snprintf(uri, sizeof(uri), "alluxio.master.mount.table.root.ufs=%s/ufs", folder);
    (void)snprintf(journal, sizeof(journal), "%s/journal", folder);
    must(conf_load(&args, &conf, &err), &err);
    (void)snprintf(uri, sizeof(uri), "%s/ufs", folder);
    assert_int_equal(mkdir(uri, 0755), 0);

    master = (struct master){.conf = conf, .clock = clock_real(), .block_size_bytes = 1 << 20};
    journal_options_init(&options);
    options.folder = journal;
    options.address = "127.0.0.1:19200"; /* a standalone master does not listen */
    options.free_bytes_min = 1;
    must(journal_format(&options, &err), &err);
    must(namespace_new(NULL, &master.ns, &err), &err);
    must(journal_open(&options, master.ns, &master.journal, &err), &err);
    must(journal_wait_ready(master.journal, READY_MS, &err), &err);
    while (journal_phase(master.journal) != JOURNAL_LEADER) {
        (void)usleep(1000);
    }
    must(permission_init(&master.permission, conf, &err), &err);
    must(groups_new(conf, master.clock, &master.groups, &err), &err);
    must(block_master_new(&(struct block_master_options){.clock = master.clock}, &master.blocks,
                          &err),
         &err);
    must(root_mount_settle(&master, &err), &err);
    mounts.ns = master.ns;
    must(ufs_mounts_new(&mounts, &master.mounts, &err), &err);
    must(ufs_sync_new(&master, &master.sync, &err), &err);
    master.guard = ufs_guard_new();
    master.delegations = delegations_new(master.clock);
    assert_true(master.guard != NULL && master.delegations != NULL);

    must(ufs_mounts_get(master.mounts, 1, &mount, &err), &err);
    must(ufs_mount_open(mount, true, &ufs, &err), &err);
    driver = ufs_local_driver;
    driver.stat = stat_and_change;
    ufs->driver = &driver;
    return 0;
}

static int tear_down(void **state)
{
    char command[128];

    (void)state;
    ufs_mount_unref(mount);
    journal_close(master.journal);
    ufs_mounts_free(master.mounts);
    ufs_sync_free(master.sync);
    ufs_guard_free(master.guard);
    delegations_free(master.delegations);
    block_master_free(master.blocks);
    groups_free(master.groups);
    namespace_free(master.ns);
    conf_free(conf);
    (void)snprintf(command, sizeof(command), "rm -rf %s", folder);
    return system(command);
}

static void run_in_ufs(const char *shell)
{
    char command[256];

    (void)snprintf(command, sizeof(command), "cd %s/ufs && %s", folder, shell);
    assert_int_equal(system(command), 0);
}

static void sync_root(enum sync_depth depth, int64_t interval_ms)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/",
                             .depth = depth,
                             .load = SYNC_LOAD_ALWAYS,
                             .interval_ms = interval_ms};
    struct alx_error err;

    must(sync_task_run(&task, &err), &err);
}

/* Return the inode id of @path, or 0 if it does not exist. */
static uint64_t id_of(const char *path, uint8_t *out_persistence)
{
    struct namespace_lookup found;

    namespace_rdlock(master.ns);
    namespace_lookup(master.ns, path, NULL, NULL, &found);
    *out_persistence = found.inode.persistence;
    namespace_rdunlock(master.ns);
    return found.found ? found.inode.id : 0;
}

static void set_persistence(const char *path, Alluxd__Journal__Persistence persistence)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct namespace_result result;
    struct alx_error err;
    uint8_t before;
    uint64_t id = id_of(path, &before);

    set.n_ids = 1;
    set.ids = &id;
    set.has_persistence = 1;
    set.persistence = persistence;
    set.fingerprint = (char *)(uintptr_t) "";
    command.set_attributes = &set;
    must(journal_change(master.journal, &command, &result, &err), &err);
}

/* Persist a file as master/persist does, recreating its directory if that is gone. */
static void persist(const char *directory, const char *name)
{
    char path[64], shell[128];
    struct ufs_change change = {.path = path};

    (void)snprintf(path, sizeof(path), "%s/%s", directory, name);
    (void)snprintf(shell, sizeof(shell), "mkdir -p .%s && touch .%s", directory, path);
    ufs_guard_begin(master.guard, &change);
    run_in_ufs(shell);
    set_persistence(path, ALLUXD__JOURNAL__PERSISTENCE__PERSISTED);
    ufs_guard_end(master.guard, &change);
}

static void persist_both(void)
{
    persist("/a/deep", "file");
    persist("/b", "file");
}

static void a_file_persisted_during_the_sync_of_its_deleted_directory_is_kept(void **state)
{
    const char *const paths[] = {"/a", "/a/deep", "/a/deep/file", "/b", "/b/file"};
    uint64_t ids[5];
    uint8_t persistence;

    (void)state;
    run_in_ufs("mkdir -p a/deep b && touch a/deep/file a/deep/gone b/file b/gone");
    sync_root(SYNC_RECURSIVE, -1);
    for (size_t i = 0; i < 5; i++) {
        ids[i] = id_of(paths[i], &persistence);
        assert_int_not_equal(ids[i], 0);
    }
    set_persistence("/a/deep/file", ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    set_persistence("/b/file", ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    run_in_ufs("rm -r a b");
    /* At this point the sync knows that /a is gone, but not yet what remains of /a/deep. */
    trigger_path = "/b";
    after_stat = persist_both;
    sync_root(SYNC_CHILDREN, 0);
    assert_null(trigger_path);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(id_of(paths[i], &persistence), ids[i]);
        assert_int_equal(persistence, INODE_PERSISTED);
    }
    assert_int_equal(id_of("/a/deep/gone", &persistence), 0);
    assert_int_equal(id_of("/b/gone", &persistence), 0);
}

/* --- Absent paths --- */

static struct ufs_change moving = {.path = "/moving", .other = "/moved", .kind = UFS_CHANGE_TREE};

static void move_back(void)
{
    run_in_ufs("mv moved moving");
    ufs_guard_end(master.guard, &moving);
}

static enum alx_code load(const char *path)
{
    struct sync_task task = {
        .sync = master.sync, .path = path, .load = SYNC_LOAD_ONCE, .interval_ms = -1};
    struct alx_error err;

    return sync_task_run(&task, &err);
}

/* Otherwise a client could create that name and hide the file in the UFS. */
static void a_file_is_not_absent_while_its_directory_is_renamed(void **state)
{
    uint8_t persistence;

    (void)state;
    run_in_ufs("mkdir moving && touch moving/file moving/other");
    assert_int_equal(load("/moving"), ALX_OK);
    ufs_guard_begin(master.guard, &moving);
    run_in_ufs("mv moving moved");
    assert_int_equal(load("/moving/other"), ALX_UNAVAILABLE);
    trigger_path = "/moving/file";
    after_stat = move_back;
    assert_int_equal(load("/moving/file"), ALX_OK);
    assert_null(trigger_path);
    assert_int_not_equal(id_of("/moving/file", &persistence), 0);
    assert_false(ufs_sync_is_fresh(master.sync, "/moving/other", SYNC_SELF, SYNC_LOAD_ONCE, -1));
}

static void regaining_leadership_clears_the_absent_cache(void **state)
{
    (void)state;
    assert_int_equal(load("/absent"), ALX_OK);
    assert_true(ufs_sync_is_fresh(master.sync, "/absent", SYNC_SELF, SYNC_LOAD_ONCE, -1));
    ufs_sync_lead(master.sync, true);
    assert_false(ufs_sync_is_fresh(master.sync, "/absent", SYNC_SELF, SYNC_LOAD_ONCE, -1));
}

/* --- A UFS that lists whole trees --- */

static atomic_uint lists, tree_lists;
static unsigned listed_max; /* directories that a tree listing returns before it fails */

static enum alx_code count_list(struct ufs *of, const char *path, ufs_visit_fn visit, void *context,
                                struct alx_error *err)
{
    atomic_fetch_add(&lists, 1);
    return ufs_local_driver.list(of, path, visit, context, err);
}

struct below {
    const struct ufs_trees *trees;
    struct ufs *of;
    char path[256];
    unsigned left;
};

static bool visit_below(void *context, const char *name, const struct ufs_status *status);

static bool list_below(struct below *below, const char *name)
{
    size_t bytes = strlen(below->path);
    struct alx_error err;

    (void)snprintf(below->path + bytes, sizeof(below->path) - bytes, "/%s", name);
    bool whole =
        below->trees->enter(below->trees->context, name) &&
        ufs_local_driver.list(below->of, below->path, visit_below, below, &err) == ALX_OK &&
        below->left > 0;
    if (whole) {
        below->left--;
        below->trees->leave(below->trees->context);
    }
    below->path[bytes] = '\0';
    return whole;
}

static bool visit_below(void *context, const char *name, const struct ufs_status *status)
{
    struct below *below = context;

    if (below->left == 0 || !below->trees->visit(below->trees->context, name, status) ||
        (status->type == UFS_DIRECTORY && !list_below(below, name))) {
        below->left = 0;
    }
    return below->left > 0;
}

static enum alx_code list_trees(struct ufs *of, const struct ufs_trees *trees,
                                struct alx_error *err)
{
    struct below below = {.trees = trees, .of = of, .left = listed_max};

    atomic_fetch_add(&tree_lists, 1);
    (void)strcpy(below.path, strcmp(trees->path, "/") == 0 ? "" : trees->path);
    for (size_t i = 0; i < trees->count; i++) {
        if (!list_below(&below, trees->names[i])) {
            return alx_fail(err, ALX_UNAVAILABLE, "the store has gone");
        }
    }
    return ALX_OK;
}

static void count_inode(const char *path, unsigned *out_files, unsigned *out_unlisted)
{
    struct inode_view views[64];
    struct namespace_lookup found;
    char child[PATH_BUFFER_BYTES], names[64][16];
    bool directories[64];

    namespace_rdlock(master.ns);
    namespace_lookup(master.ns, path, NULL, NULL, &found);
    assert_true(found.found);
    *out_unlisted += !found.inode.children_loaded;
    size_t count = namespace_children(master.ns, found.inode.id, "", views, 64);
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(names[i], sizeof(names[i]), "%s", views[i].name);
        directories[i] = views[i].directory;
    }
    namespace_rdunlock(master.ns);
    for (size_t i = 0; i < count; i++) {
        assert_true(path_join(path, names[i], child));
        if (directories[i]) {
            count_inode(child, out_files, out_unlisted);
        } else {
            ++*out_files;
        }
    }
}

static unsigned settled_count;

/* Check that everything before @path in walk order is completely loaded. */
static void check_settled(struct sync_task *task, const char *path)
{
    unsigned files = 0, unlisted = 0;

    (void)task;
    settled_count++;
    if (strncmp(path, "/trees/", 7) == 0 && strlen(path) == 9) {
        char before[32];

        for (int i = 0; i < atoi(path + 7); i++) {
            (void)snprintf(before, sizeof(before), "/trees/%02d", i);
            count_inode(before, &files, &unlisted);
        }
        assert_int_equal(files, 3 * atoi(path + 7));
        assert_int_equal(unlisted, 0);
    }
}

static void load_trees(int64_t interval_ms)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/trees",
                             .depth = SYNC_RECURSIVE,
                             .load = SYNC_LOAD_ONCE,
                             .interval_ms = interval_ms,
                             .settled = interval_ms < 0 ? check_settled : NULL};
    struct alx_error err;

    must(sync_task_run(&task, &err), &err);
}

static void a_tree_loads_fully_despite_partial_tree_listings(void **state)
{
    unsigned files = 0, unlisted = 0;

    (void)state;
    driver.can.trees = true;
    driver.list_trees = list_trees;
    driver.list = count_list;
    run_in_ufs(
        "for i in $(seq -w 0 59); do mkdir -p trees/$i/in/empty; touch trees/$i/a trees/$i/in/b "
        "trees/$i/in/c; done");
    for (listed_max = 0; listed_max < 600; listed_max = listed_max * 4 + 1) {
        run_in_ufs("mv trees kept && rm -rf trees");
        sync_root(SYNC_CHILDREN, 0); /* drop them from the namespace */
        run_in_ufs("mv kept trees");
        sync_root(SYNC_CHILDREN, 0);
        lists = tree_lists = settled_count = files = unlisted = 0;
        load_trees(-1);
        count_inode("/trees", &files, &unlisted);
        assert_int_equal(files, 180);
        assert_int_equal(unlisted, 0);
        assert_true(settled_count > 0);
    }
    /* The last round had no failure: one listing of /trees itself, and a few for the rest. */
    assert_int_equal(lists, 1);
    assert_in_range(tree_lists, 1, 30);

    /* Deleted paths are removed, and a listing that fails halfway removes nothing else. */
    run_in_ufs("rm -r trees/07 trees/30/in/b");
    for (listed_max = 0; listed_max < 600; listed_max = listed_max * 20 + 1) {
        load_trees(0);
        files = unlisted = 0;
        count_inode("/trees", &files, &unlisted);
        assert_int_equal(files, 176);
    }
    driver = ufs_local_driver;
    driver.stat = stat_and_change;
}

/* --- A stalled sync, while the UFS returns more than it may buffer --- */

static sem_t resume, passed;
static atomic_uint listed_names;

static enum alx_code list_many(struct ufs *of, const struct ufs_trees *trees, struct alx_error *err)
{
    const struct ufs_status status = {.type = UFS_FILE, .content_hash = "x"};
    char name[16];

    (void)of;
    (void)err;
    for (size_t i = 0; i < trees->count; i++) {
        if (!trees->enter(trees->context, trees->names[i])) {
            return ALX_OK;
        }
        if (strcmp(trees->names[i], "0") == 0) {
            (void)sem_wait(&resume);
        }
        for (unsigned j = 0; j < 60000 && strcmp(trees->names[i], "0") != 0; j++) {
            (void)snprintf(name, sizeof(name), "%u", j);
            atomic_fetch_add(&listed_names, 1);
            if (!trees->visit(trees->context, name, &status)) {
                return ALX_OK;
            }
        }
        trees->leave(trees->context);
    }
    return ALX_OK;
}

static void *load_many(void *code)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/much",
                             .depth = SYNC_RECURSIVE,
                             .load = SYNC_LOAD_ONCE,
                             .interval_ms = -1};
    struct alx_error err;

    *(enum alx_code *)code = sync_task_run(&task, &err);
    return NULL;
}

static void pass(struct pool_job *job)
{
    (void)job;
    (void)sem_post(&passed);
}

static void a_sync_with_full_buffers_does_not_hold_all_mount_threads(void **state)
{
    struct pool_job other = {.run = pass};
    enum alx_code code = ALX_OK;
    struct timespec deadline;
    struct alx_error err;
    pthread_t thread;

    (void)state;
    (void)sem_init(&resume, 0, 0);
    (void)sem_init(&passed, 0, 0);
    run_in_ufs("mkdir -p much/0 much/1 much/2 much/3 much/4 much/5 much/6 much/7");
    sync_root(SYNC_CHILDREN, 0);
    driver.can.trees = true;
    driver.list_trees = list_many;
    assert_int_equal(pthread_create(&thread, NULL, load_many, &code), 0);
    (void)clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += READY_MS / 1000;
    while (listed_names < 100000 && time(NULL) < deadline.tv_sec) {
        (void)usleep(1000);
    }
    must(pool_submit(mount->pool, &other, &err), &err);
    assert_int_equal(sem_timedwait(&passed, &deadline), 0);

    atomic_store(&master.sync->stopping, true);
    (void)sem_post(&resume);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(code, ALX_UNAVAILABLE);
    atomic_store(&master.sync->stopping, false);
    driver = ufs_local_driver;
    driver.stat = stat_and_change;
    run_in_ufs("rm -r much");
    sync_root(SYNC_CHILDREN, 0);
}

/* --- A directory that is removed while it is loaded --- */

static atomic_uint lists_of_gone;

static void unload_path(const char *path)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS);
    Alluxd__Journal__UpdateFromUfs update = ALLUXD__JOURNAL__UPDATE_FROM_UFS__INIT;
    Alluxd__Journal__UfsChange change = ALLUXD__JOURNAL__UFS_CHANGE__INIT, *changes[] = {&change};
    Alluxd__Journal__Delete drop = ALLUXD__JOURNAL__DELETE__INIT;
    struct namespace_result result;
    char parent[PATH_BUFFER_BYTES];
    struct alx_error err;
    uint8_t persistence;

    path_parent(path, parent);
    drop.has_id = drop.has_parent_id = drop.has_unload = drop.unload = 1;
    drop.id = id_of(path, &persistence);
    drop.parent_id = id_of(parent, &persistence);
    drop.name = (char *)(uintptr_t)path_name(path);
    change.delete_ = &drop;
    update.n_changes = 1;
    update.changes = changes;
    command.update_from_ufs = &update;
    must(journal_change(master.journal, &command, &result, &err), &err);
    assert_int_equal(id_of(path, &persistence), 0);
}

/* Fail the prefetched listing, so that the sync lists the directory itself after looking it up.
 * Remove the directory during that second listing. */
static enum alx_code list_and_unload(struct ufs *of, const char *path, ufs_visit_fn visit,
                                     void *context, struct alx_error *err)
{
    if (strcmp(path, "/few/1") == 0) {
        switch (atomic_fetch_add(&lists_of_gone, 1)) {
        case 0:
            return alx_fail(err, ALX_UNAVAILABLE, "the store has gone");
        case 1:
            unload_path(path);
            break;
        default:
            break;
        }
    }
    return ufs_local_driver.list(of, path, visit, context, err);
}

static unsigned starts;

static void check_order(struct sync_task *task, const char *path)
{
    (void)task;
    starts += strcmp(path, "/few") == 0;
    assert_true(starts == 2 || strcmp(path, "/few/1") < 0);
}

static void nothing_is_settled_behind_a_directory_that_was_not_loaded(void **state)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/few",
                             .depth = SYNC_RECURSIVE,
                             .load = SYNC_LOAD_ONCE,
                             .interval_ms = -1,
                             .settled = check_order};
    struct alx_error err;
    uint8_t persistence;

    (void)state;
    run_in_ufs("mkdir -p few/0 few/1 few/2 few/3 && touch few/0/a few/1/a few/2/a few/3/a");
    sync_root(SYNC_CHILDREN, 0);
    driver.list = list_and_unload;
    must(sync_task_run(&task, &err), &err);
    driver.list = ufs_local_driver.list;
    assert_int_equal(lists_of_gone, 2);
    assert_int_equal(starts, 2);
    assert_int_not_equal(id_of("/few/3/a", &persistence), 0);
}

/* --- A directory that is temporarily renamed while it is listed --- */

static bool was_renamed;

static enum alx_code list_while_renamed(struct ufs *of, const char *path, ufs_visit_fn visit,
                                        void *context, struct alx_error *err)
{
    struct ufs_change change = {.path = "/moving", .other = "/away"};

    if (strcmp(path, "/moving") != 0 || was_renamed) {
        return ufs_local_driver.list(of, path, visit, context, err);
    }
    was_renamed = true;
    ufs_guard_begin(master.guard, &change);
    ufs_guard_end(master.guard, &change);
    return ALX_OK; /* a UFS without directories returns an empty listing */
}

static void a_temporarily_renamed_directory_is_not_treated_as_empty(void **state)
{
    struct sync_task task = {.sync = master.sync,
                             .path = "/moving",
                             .depth = SYNC_CHILDREN,
                             .load = SYNC_LOAD_ONCE,
                             .interval_ms = -1};
    struct alx_error err;
    uint8_t persistence;

    (void)state;
    run_in_ufs("mkdir moving && touch moving/file");
    sync_root(SYNC_CHILDREN, 0);
    driver.list = list_while_renamed;
    must(sync_task_run(&task, &err), &err);
    driver.list = ufs_local_driver.list;
    assert_true(was_renamed);
    assert_int_not_equal(id_of("/moving/file", &persistence), 0);
}

/* --- Mounts that fail to open --- */

static void add_mount(int64_t mount_id, const char *path, const char *uri, const char *endpoint)
{
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT);
    Alluxd__Journal__Mount added = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT, *inodes[] = {&inode};
    const char *const texts[][2] = {{CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, endpoint},
                                    {CONF_S3A_ACCESSKEYID, "id"},
                                    {CONF_S3A_SECRETKEY, "secret"}};
    Alluxd__Journal__MountOption options[3], *pointers[3];
    struct namespace_result result;
    struct alx_error err;
    uint8_t persistence;

    for (size_t i = 0; i < 3; i++) {
        alluxd__journal__mount_option__init(&options[i]);
        options[i].key = (char *)(uintptr_t)texts[i][0];
        options[i].value = (char *)(uintptr_t)texts[i][1];
        pointers[i] = &options[i];
    }
    info.has_mount_id = 1;
    info.mount_id = mount_id;
    info.path = (char *)(uintptr_t)path;
    info.ufs_uri = (char *)(uintptr_t)uri;
    info.n_options = endpoint != NULL ? 3 : 0;
    info.options = pointers;
    inode.has_container = inode.has_directory = inode.has_mode = inode.has_persistence = 1;
    inode.container = namespace_allocate(master.ns, 1);
    inode.directory = 1;
    inode.name = (char *)(uintptr_t)path_name(path);
    inode.owner = inode.group = (char *)(uintptr_t) "somebody";
    inode.mode = 0755;
    inode.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    create.has_parent_id = 1;
    create.parent_id = id_of("/", &persistence);
    create.n_inodes = 1;
    create.inodes = inodes;
    added.mount = &info;
    added.create = &create;
    command.mount = &added;
    must(journal_change(master.journal, &command, &result, &err), &err);
}

static bool refuse(void *context, struct server_request *request)
{
    static const char text[] = "<Error><Code>AccessDenied</Code></Error>";

    (void)context;
    server_answer(request, "403 Forbidden", "", text, strlen(text));
    return true;
}

static void a_failing_mount_does_not_block_loading_other_directories(void **state)
{
    struct server *server = server_start(refuse, NULL);
    struct sync_task task = {.sync = master.sync,
                             .path = "/",
                             .depth = SYNC_RECURSIVE,
                             .load = SYNC_LOAD_ONCE,
                             .interval_ms = -1};
    char silent[80];
    struct alx_error err;
    uint8_t persistence;

    (void)state;
    (void)snprintf(silent, sizeof(silent), "%s/silent", folder);
    run_in_ufs("rm -rf * && mkdir -p later/in/deep last/in && "
               "ln -s $(dirname $PWD)/silent/x later/link");
    sync_root(SYNC_CHILDREN, 0);
    add_mount(2, "/denied", "s3://bucket", server->url);
    add_mount(3, "/silent", silent, NULL);
    assert_int_equal(sync_task_run(&task, &err), ALX_UNAVAILABLE); /* /silent comes last */
    assert_int_not_equal(id_of("/later/in/deep", &persistence), 0);
    assert_int_not_equal(id_of("/last/in", &persistence), 0);
    server_stop(server);
}

/* --- File systems mounted over UFS directories --- */

static atomic_uint covers_ended, cover_checks;
static atomic_bool is_covered;

static bool report_cover(struct ufs *of, char *out_path)
{
    (void)of;
    (void)strcpy(out_path, "/nobody-knows-it");
    return atomic_load(&is_covered);
}

static void end_cover_late(struct ufs *of, const char *path)
{
    (void)of;
    (void)path;
    atomic_fetch_add(&covers_ended, 1);
    (void)sem_wait(&resume);
    atomic_store(&is_covered, false);
}

static void *settle_covers(void *code)
{
    struct alx_error err;

    *(enum alx_code *)code = sync_settle_covers(master.sync, mount, ufs, &err);
    return NULL;
}

static void covering_mounts_are_handled_by_one_thread_at_a_time(void **state)
{
    enum alx_code codes[3] = {ALX_INTERNAL, ALX_INTERNAL, ALX_INTERNAL};
    int spare_threads = atomic_load(&mount->spare_threads);
    time_t deadline = time(NULL) + READY_MS / 1000;
    pthread_t threads[2];

    (void)state;
    (void)sem_init(&resume, 0, 0);
    driver.covered = report_cover;
    driver.end_cover = end_cover_late;
    atomic_store(&is_covered, true);
    assert_int_equal(spare_threads, 1);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, settle_covers, &codes[i]), 0);
    }
    while (time(NULL) < deadline &&
           (atomic_load(&covers_ended) == 0 || atomic_load(&mount->spare_threads) == 1)) {
        (void)usleep(1000);
    }
    unsigned ended = atomic_load(&covers_ended);
    int left = atomic_load(&mount->spare_threads);
    if (left < 1) { /* the mount's remaining threads are reserved for other work */
        (void)settle_covers(&codes[2]);
    }
    for (size_t i = 0; i < 2; i++) {
        (void)sem_post(&resume);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_int_equal(codes[i], ALX_OK);
    }
    assert_int_equal(ended, 1);
    assert_int_equal(left, 0);
    assert_int_equal(codes[2], ALX_UNAVAILABLE);
    assert_int_equal(atomic_load(&covers_ended), 1);
    assert_int_equal(atomic_load(&mount->spare_threads), 1);
    driver.covered = ufs_local_driver.covered;
    driver.end_cover = ufs_local_driver.end_cover;
}

static bool hang_or_pass(struct ufs *of, char *out_path)
{
    (void)out_path;
    if (of == ufs) {
        atomic_fetch_add(&cover_checks, 1);
        (void)sem_wait(&resume);
    } else {
        (void)sem_post(&passed);
    }
    return false;
}

static void a_hung_ufs_does_not_block_checking_others(void **state)
{
    time_t deadline = time(NULL) + READY_MS / 1000;
    struct ufs_mount *other;
    struct alx_error err;
    struct ufs *other_ufs;
    char place[80];
    unsigned times = 0;

    (void)state;
    (void)sem_init(&resume, 0, 0);
    (void)sem_init(&passed, 0, 0);
    (void)snprintf(place, sizeof(place), "%s/other", folder);
    assert_int_equal(mkdir(place, 0755), 0);
    add_mount(4, "/other", place, NULL);
    must(ufs_mounts_get(master.mounts, 4, &other, &err), &err);
    must(ufs_mount_open(other, true, &other_ufs, &err), &err);
    driver.covered = hang_or_pass;
    other_ufs->driver = &driver;
    while (time(NULL) < deadline && (times < 2 || atomic_load(&cover_checks) == 0)) {
        ufs_sync_covers(master.sync);
        (void)usleep(1000);
        times += sem_trywait(&passed) == 0;
    }
    (void)sem_post(&resume);
    ufs_sync_wait_covers(master.sync);
    assert_true(times >= 2);
    assert_int_equal(atomic_load(&cover_checks), 1);
    driver.covered = ufs_local_driver.covered;
    ufs_mount_unref(other);
}

static enum alx_code list_but_one(struct ufs *of, const char *path, ufs_visit_fn visit,
                                  void *context, struct alx_error *err)
{
    return strcmp(path, "/site/a") == 0
               ? alx_fail_posix(err, ALX_PERMISSION_DENIED, UFS_ERRNO_UNLISTED, "only a page")
               : ufs_local_driver.list(of, path, visit, context, err);
}

static void an_unlistable_directory_does_not_fail_a_recursive_sync(void **state)
{
    struct sync_task task = {
        .sync = master.sync, .path = "/site", .depth = SYNC_RECURSIVE, .load = SYNC_LOAD_ALWAYS};
    struct alx_error err;
    uint8_t persistence;

    (void)state;
    run_in_ufs("mkdir -p site/a site/b && touch site/a/known");
    must(sync_task_run(&task, &err), &err);
    run_in_ufs("touch site/b/new");
    driver.list = list_but_one;
    must(sync_task_run(&task, &err), &err);
    driver.list = ufs_local_driver.list;
    assert_int_not_equal(id_of("/site/a/known", &persistence), 0);
    assert_int_not_equal(id_of("/site/b/new", &persistence), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tree_loads_fully_despite_partial_tree_listings),
        cmocka_unit_test(a_file_persisted_during_the_sync_of_its_deleted_directory_is_kept),
        cmocka_unit_test(a_sync_with_full_buffers_does_not_hold_all_mount_threads),
        cmocka_unit_test(nothing_is_settled_behind_a_directory_that_was_not_loaded),
        cmocka_unit_test(a_temporarily_renamed_directory_is_not_treated_as_empty),
        cmocka_unit_test(an_unlistable_directory_does_not_fail_a_recursive_sync),
        cmocka_unit_test(a_failing_mount_does_not_block_loading_other_directories),
        cmocka_unit_test(covering_mounts_are_handled_by_one_thread_at_a_time),
        cmocka_unit_test(a_hung_ufs_does_not_block_checking_others),
        cmocka_unit_test(a_file_is_not_absent_while_its_directory_is_renamed),
        cmocka_unit_test(regaining_leadership_clears_the_absent_cache),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
