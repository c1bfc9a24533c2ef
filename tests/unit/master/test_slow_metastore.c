/* A master with its metastore on a slow disk and a small cache. Background tasks (metadata sync,
 * TTL, persistence, replication) must wait for the disk without blocking other calls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "master/master.h"
#include "master/metastore/metastore_arena.h"
#include "master/metastore/metastore_rocks_internal.h"
#include "master/namespace/namespace_internal.h"
#include "master/sync/ufs_sync.h"
#include "master/upkeep/ttl.h"

#define FILES 3000u
#define BATCH 500u
#define DISK_US 5000u /* latency of each read */

static char folder[32];
static struct conf *conf;
static struct master *master;

/* ---------------------------------------------------------------- slow disk */

/* Wraps the RocksDB metastore: each call that would read the disk sleeps first. */
static struct metastore_ops slow;
static _Atomic uint64_t fetched, read_locked; /* disk reads without and with the namespace lock */

/* Sleep if @call would read the disk. Does nothing on a thread in memory-only mode. */
#define SLEEP_IF_ON_DISK(call)                                                                     \
    do {                                                                                           \
        struct metastore_misses misses = {0};                                                      \
                                                                                                   \
        if (metastore_thread_misses() == NULL) {                                                   \
            bool unread = false, *watcher = metastore_watch(&unread);                              \
                                                                                                   \
            metastore_use_memory_only(&misses);                                                    \
            (void)(call);                                                                          \
            metastore_use_memory_only(NULL);                                                       \
            (void)metastore_watch(watcher);                                                        \
        }                                                                                          \
        if (misses.any) {                                                                          \
            atomic_fetch_add(&read_locked, 1);                                                     \
            (void)usleep(DISK_US);                                                                 \
        }                                                                                          \
    } while (0)

static bool slow_find(const struct metastore *store, uint64_t container, struct inode_view *out)
{
    SLEEP_IF_ON_DISK(rocks_ops.find(store, container, out));
    return rocks_ops.find(store, container, out);
}

static bool slow_child(const struct metastore *store, uint64_t parent_id, const char *name,
                       size_t name_bytes, struct inode_view *out)
{
    SLEEP_IF_ON_DISK(rocks_ops.child(store, parent_id, name, name_bytes, out));
    return rocks_ops.child(store, parent_id, name, name_bytes, out);
}

static size_t slow_children(const struct metastore *store, uint64_t parent_id,
                            const char *start_after, struct inode_view *out, size_t max)
{
    SLEEP_IF_ON_DISK(rocks_ops.children(store, parent_id, start_after, out, max));
    return rocks_ops.children(store, parent_id, start_after, out, max);
}

static void slow_fetch(struct metastore *store, const struct metastore_misses *misses)
{
    atomic_fetch_add(&fetched, 1);
    (void)usleep(DISK_US);
    rocks_ops.fetch(store, misses);
}

/* Install the slow ops. Other threads read the pointer concurrently, fetch() without a lock. The
 * race is harmless because both tables give the same results. */
__attribute__((no_sanitize("thread"))) static void slow_down(void)
{
    namespace_wrlock(master->ns);
    __atomic_store_n(&master->ns->store->ops, &slow, __ATOMIC_RELEASE);
    namespace_wrunlock(master->ns);
    fetched = read_locked = 0;
}

/* ---------------------------------------------------------------- master */

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s", err->message);
    }
}

static void start(void)
{
    struct alx_error err;

    must(master_start(conf, &master, &err), &err);
}

/* Restart the master, so that its caches are cold. */
static void restart(void)
{
    master_stop(master);
    start();
    slow_down();
}

static int set_up(void **state)
{
    char texts[4][128];
    const char *overrides[] = {texts[0],
                               texts[1],
                               texts[2],
                               "alluxio.master.hostname=127.0.0.1",
                               "alluxio.master.rpc.port=0",
                               "alluxio.master.web.port=0",
                               "alluxio.master.metastore=ROCKS",
                               "alluxio.master.metastore.inode.cache.max.size=300",
                               "alluxio.master.metastore.rocks.inode.cache.size=300000",
                               "alluxio.master.metastore.rocks.edge.cache.size=100000",
                               "alluxio.master.replication.check.interval=100ms",
                               "alluxio.master.ttl.checker.interval=1h",
                               "alluxio.master.periodic.block.integrity.check.interval=-1"};
    struct conf_args args = {.overrides = overrides,
                             .override_count = sizeof(overrides) / sizeof(overrides[0])};
    struct alx_error err;

    (void)state;
    slow = rocks_ops;
    slow.find = slow_find;
    slow.child = slow_child;
    slow.children = slow_children;
    slow.fetch = slow_fetch;
    (void)strcpy(folder, "/tmp/far-disk-XXXXXX");
    assert_non_null(mkdtemp(folder));
    (void)snprintf(texts[0], sizeof(texts[0]), "alluxio.work.dir=%s", folder);
    (void)snprintf(texts[1], sizeof(texts[1]), "alluxio.master.mount.table.root.ufs=%s/ufs",
                   folder);
    (void)snprintf(texts[2], sizeof(texts[2]), "alluxio.master.journal.folder=%s/journal", folder);
    (void)snprintf(texts[3], sizeof(texts[3]), "%s/ufs", folder);
    assert_int_equal(mkdir(texts[3], 0755), 0);
    must(conf_load(&args, &conf, &err), &err);
    must(master_format(conf, &err), &err);
    start();
    return 0;
}

static int tear_down(void **state)
{
    char command[64];

    (void)state;
    master_stop(master);
    conf_free(conf);
    (void)snprintf(command, sizeof(command), "rm -rf %s", folder);
    return system(command);
}

/* ---------------------------------------------------------------- files */

static void name_of(unsigned number, char out[LIMIT_NAME_BYTES])
{
    (void)snprintf(out, LIMIT_NAME_BYTES, "%08x-%0150u", number * 2654435761u, number);
}

/* Create FILES files in the namespace only. @fill sets their attributes. */
static void make_files(void (*fill)(Alluxd__Journal__NewInode *inode,
                                    Alluxd__Journal__OptionalAttrs *opt_attrs))
{
    static char names[BATCH][LIMIT_NAME_BYTES];
    static Alluxd__Journal__NewInode inodes[BATCH], *pointers[BATCH];
    Alluxd__Journal__OptionalAttrs opt_attrs = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;

    for (unsigned done = 0; done < FILES; done += BATCH) {
        Alluxd__Journal__Command command =
            journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES);
        Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
        uint64_t container = namespace_allocate(master->ns, BATCH);
        struct namespace_result result;
        struct alx_error err;

        for (unsigned i = 0; i < BATCH; i++) {
            alluxd__journal__new_inode__init(&inodes[i]);
            name_of(done + i, names[i]);
            inodes[i].name = names[i];
            inodes[i].owner = inodes[i].group = (char *)(uintptr_t) "root";
            inodes[i].has_container = inodes[i].has_completed = inodes[i].completed = 1;
            inodes[i].has_length_bytes = inodes[i].has_block_bytes = inodes[i].has_mode = 1;
            inodes[i].container = container + i;
            inodes[i].block_bytes = 1 << 20;
            inodes[i].mode = 0644;
            inodes[i].opt_attrs = &opt_attrs;
            fill(&inodes[i], &opt_attrs);
            pointers[i] = &inodes[i];
        }
        create.has_parent_id = create.has_load = create.load = 1;
        create.parent_id = INODE_ROOT_ID;
        create.n_inodes = BATCH;
        create.inodes = pointers;
        command.create_inodes = &create;
        must(journal_change(master->journal, &command, &result, &err), &err);
        assert_int_equal(result.count, BATCH);
    }
}

/* ---------------------------------------------------------------- concurrent writer */

/* A thread that takes the write lock repeatedly, as namespace changes do. */
static struct {
    pthread_t thread;
    _Atomic bool stop;
    uint64_t count, all_ns, longest_ns;
} calls;

static void *call(void *context)
{
    do { /* at least once, even if the thread starts late */
        uint64_t start_ns = clock_mono_ns(clock_real()), waited_ns;

        namespace_wrlock(master->ns);
        waited_ns = clock_mono_ns(clock_real()) - start_ns;
        namespace_wrunlock(master->ns);
        calls.count++;
        calls.all_ns += waited_ns;
        calls.longest_ns = waited_ns > calls.longest_ns ? waited_ns : calls.longest_ns;
        (void)usleep(500);
    } while (!atomic_load(&calls.stop));
    return context;
}

static void begin_calls(void)
{
    memset(&calls, 0, sizeof(calls));
    assert_int_equal(pthread_create(&calls.thread, NULL, call, NULL), 0);
}

static void expect_no_reads_under_lock(const char *what)
{
    atomic_store(&calls.stop, true);
    assert_int_equal(pthread_join(calls.thread, NULL), 0);
    print_message("%s: %llu disk reads, %llu of them under the lock; %llu changes waited for "
                  "the lock, %llu us on average, %llu us at most\n",
                  what, (unsigned long long)(fetched + read_locked),
                  (unsigned long long)read_locked, (unsigned long long)calls.count,
                  (unsigned long long)(calls.all_ns / calls.count / 1000),
                  (unsigned long long)(calls.longest_ns / 1000));
    assert_true(fetched > 10); /* the task did read the disk */
    assert_int_equal(read_locked, 0);
}

/* ---------------------------------------------------------------- tests */

struct wait {
    struct sync_request request;
    sem_t done;
};

static void sync_done(struct sync_request *request)
{
    sem_post(&container_of(request, struct wait, request)->done);
}

static void sync_all(int64_t interval_ms)
{
    struct wait wait = {.request = {.path = "/",
                                    .depth = SYNC_RECURSIVE,
                                    .load = SYNC_LOAD_ALWAYS,
                                    .interval_ms = interval_ms,
                                    .done = sync_done}};
    struct alx_error err;

    sem_init(&wait.done, 0, 0);
    must(ufs_sync_start(master->sync, &wait.request, &err), &err);
    while (sem_wait(&wait.done) != 0) {
    }
    must(wait.request.error.code, &wait.request.error);
    sem_destroy(&wait.done);
}

static void metadata_sync_does_not_block_changes(void **state)
{
    char path[512], name[LIMIT_NAME_BYTES];

    (void)state;
    for (unsigned i = 0; i < FILES; i++) {
        if (i % 100 == 0) {
            (void)snprintf(path, sizeof(path), "%s/ufs/d%u", folder, i / 100);
            assert_int_equal(mkdir(path, 0755), 0);
        }
        name_of(i, name);
        (void)snprintf(path, sizeof(path), "%s/ufs/d%u/%s", folder, i / 100, name);
        int fd = open(path, O_WRONLY | O_CREAT, 0644);
        assert_true(fd >= 0);
        (void)close(fd);
    }
    sync_all(-1);
    restart();
    begin_calls();
    sync_all(0);
    expect_no_reads_under_lock("metadata sync");
}

static void with_ttl(Alluxd__Journal__NewInode *inode, Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    (void)inode;
    opt_attrs->has_ttl_ms = 1;
    opt_attrs->ttl_ms = 1000000000;
}

static void ttl_check_does_not_block_changes(void **state)
{
    _Atomic bool stop = false;

    (void)state;
    make_files(with_ttl);
    restart();
    begin_calls();
    ttl_check(master, &stop);
    expect_no_reads_under_lock("TTL");
}

static void to_be_persisted(Alluxd__Journal__NewInode *inode,
                            Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    inode->has_persistence = 1;
    inode->persistence = ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED;
    opt_attrs->has_replication_max = 1;
    opt_attrs->replication_max = 1;
}

/* Both tasks start automatically. */
static void persistence_and_replication_do_not_block_changes(void **state)
{
    char path[64];

    (void)state;
    make_files(to_be_persisted);
    /* Keep the UFS non-empty. Otherwise the master scans the whole root for lost files. */
    (void)snprintf(path, sizeof(path), "%s/ufs/d", folder);
    assert_int_equal(mkdir(path, 0755), 0);
    restart();
    begin_calls();
    for (unsigned i = 0; i < 600 && fetched + read_locked < 500; i++) {
        (void)usleep(100000);
    }
    expect_no_reads_under_lock("persisting and replication");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(metadata_sync_does_not_block_changes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(ttl_check_does_not_block_changes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(persistence_and_replication_do_not_block_changes, set_up,
                                        tear_down),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
