/* Benchmark the master's state machine and journal in isolation, without the network.
 *
 * journal_bench memory FILES
 *     Create FILES files as `state` does, but with one change each, and delete them. Print
 *     the bytes per file and the memory that remains.
 *
 * journal_bench state FILES [PER_DIRECTORY [FOLDER [MIB]]]
 *     Create FILES files by applying commands, PER_DIRECTORY (default 1,000) in each
 *     directory. Each has a 16-character name and one block on a worker. Then look up, list,
 *     save, load and delete them. Print the time per operation and the bytes per file.
 *     With FOLDER (which is erased), use a ROCKS metastore there instead of the heap, with
 *     MIB of memory for caches and buffers. Block locations are then omitted, because they
 *     are not part of the metastore.
 *
 * journal_bench open FOLDER [METASTORE]
 *     Open a journal written by `log`, as a starting master does, and exit without closing
 *     it, as a killed master does.
 *
 * journal_bench log FOLDER IN_FLIGHT CHANGES [METASTORE]
 *     Format a journal in FOLDER (which is erased) and propose CHANGES file creations,
 *     IN_FLIGHT at a time. Print the synced changes per second and the time to reopen the
 *     journal. METASTORE is the directory of a ROCKS metastore. */
#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "master/blocks/block_locations.h"
#include "master/journal/journal.h"
#include "master/metastore/metastore_rocks.h"

#define BLOCK_BYTES (64u << 20)
#define FILE_BYTES (1u << 20)
#define WALL_MS 1700000000000

static _Noreturn void die(const char *what, const struct alx_error *error)
{
    (void)fprintf(stderr, "journal_bench: %s: %s\n", what, error == NULL ? "" : error->message);
    exit(1);
}

static double seconds_since(uint64_t start_ns)
{
    return (double)(clock_mono_ns(clock_real()) - start_ns) / 1e9;
}

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_real());
}

/* Return the process's CPU time. `state` is single-threaded and never waits, so it measures CPU
 * time, which other load on the machine barely affects. */
static uint64_t cpu_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static double cpu_seconds_since(uint64_t start_ns)
{
    return (double)(cpu_ns() - start_ns) / 1e9;
}

static uint64_t resident_bytes(void)
{
    unsigned long long pages = 0;
    FILE *file = fopen("/proc/self/statm", "re");

    if (file == NULL || fscanf(file, "%*u %llu", &pages) != 1) {
        die("/proc/self/statm", NULL);
    }
    (void)fclose(file);
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---------------------------------------------------------------- commands */

enum kind { DIRECTORY, NEW_FILE, WHOLE_FILE };

static size_t pack_create(uint8_t *out, uint64_t parent_id, uint64_t container, const char *name,
                          enum kind kind)
{
    bool directory = kind == DIRECTORY;

    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT;
    Alluxd__Journal__NewInode *inodes[] = {&inode};

    inode.has_container = inode.has_directory = inode.has_mode = 1;
    inode.container = container;
    inode.directory = directory;
    inode.name = (char *)(uintptr_t)name;
    inode.owner = (char *)(uintptr_t) "alice";
    inode.group = (char *)(uintptr_t) "staff";
    inode.mode = directory ? 0755 : 0644;
    inode.has_block_bytes = !directory;
    inode.block_bytes = BLOCK_BYTES;
    inode.has_completed = inode.completed = inode.has_length_bytes = kind == WHOLE_FILE;
    inode.length_bytes = FILE_BYTES;
    create.has_parent_id = 1;
    create.parent_id = parent_id;
    create.n_inodes = 1;
    create.inodes = inodes;
    command.has_wall_ms = command.has_operation_high = command.has_operation_low = 1;
    command.wall_ms = WALL_MS;
    command.operation_high = container;
    command.operation_low = hash_u64(container);
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES;
    command.create_inodes = &create;
    return alluxd__journal__command__pack(&command, out);
}

static size_t pack_root(uint8_t *out)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT;
    Alluxd__Journal__NewInode *inodes[] = {&inode};

    inode.has_container = inode.has_directory = inode.directory = inode.has_mode = 1;
    inode.container = INODE_ROOT_CONTAINER;
    inode.mode = 0755;
    create.n_inodes = 1;
    create.inodes = inodes;
    info.has_mount_id = 1;
    info.mount_id = 1;
    info.path = (char *)(uintptr_t) "/";
    info.ufs_uri = (char *)(uintptr_t) "/nowhere";
    mount.mount = &info;
    mount.create = &create;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
    command.mount = &mount;
    return alluxd__journal__command__pack(&command, out);
}

static size_t pack_complete(uint8_t *out, uint64_t file_id)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__CompleteFile complete = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;

    complete.has_file_id = complete.has_length_bytes = 1;
    complete.file_id = file_id;
    complete.length_bytes = FILE_BYTES;
    command.has_wall_ms = 1;
    command.wall_ms = WALL_MS;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE;
    command.complete_file = &complete;
    return alluxd__journal__command__pack(&command, out);
}

static size_t pack_delete(uint8_t *out, uint64_t id, uint64_t parent_id, const char *name)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Delete delete = ALLUXD__JOURNAL__DELETE__INIT;

    delete.has_id = delete.has_parent_id = delete.has_recursive = delete.recursive = 1;
    delete.id = id;
    delete.parent_id = parent_id;
    delete.name = (char *)(uintptr_t)name;
    command.has_wall_ms = 1;
    command.wall_ms = WALL_MS;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command.delete_ = &delete;
    return alluxd__journal__command__pack(&command, out);
}

static size_t pack_reap(uint8_t *out)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Reap reap = ALLUXD__JOURNAL__REAP__INIT;

    reap.has_inodes_max = 1;
    reap.inodes_max = 1000;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_REAP;
    command.reap = &reap;
    return alluxd__journal__command__pack(&command, out);
}

/* ---------------------------------------------------------------- state */

static struct arena *arena;
static uint64_t files_per_directory = 1000;
static struct metastore_rocks_options rocks; /* folder is NULL for the heap metastore */

static struct namespace *new_namespace(void)
{
    struct namespace_options options = {.rocks = rocks.folder == NULL ? NULL : &rocks};
    struct namespace *ns = NULL;
    struct alx_error error;

    if (namespace_new(&options, &ns, &error) != ALX_OK ||
        namespace_clear(ns, (struct namespace_position){0}, &error) != ALX_OK) {
        die("creating a namespace", &error);
    }
    return ns;
}

#define HOT_BYTES 350u /* memory for a cached inode and its edge */

/* Split the memory equally between hot inodes, RocksDB's caches and write buffers. Each table has
 * up to four write buffers. */
static void set_memory_limit(uint64_t bytes)
{
    rocks.hot.records_max = bytes / 3 / HOT_BYTES;
    rocks.inodes.cache_bytes = bytes * 2 / 9;
    rocks.edges.cache_bytes = bytes / 9;
    rocks.write_buffer_bytes = bytes / 3 / 8;
    rocks.readahead_bytes = 256u << 10;
}

static uint64_t peak_bytes(void)
{
    struct rusage usage;

    (void)getrusage(RUSAGE_SELF, &usage);
    return (uint64_t)usage.ru_maxrss << 10;
}

/* Number of changes applied per lock acquisition, as in the journal under load. */
#define GROUP 64u
static unsigned in_group;

static void end_group(struct namespace *ns)
{
    static uint64_t index;
    struct alx_error error;

    if (in_group > 0) {
        if (namespace_commit(ns, (struct namespace_position){.index = ++index}, &error) != ALX_OK) {
            die("committing", &error);
        }
        namespace_wrunlock(ns);
        in_group = 0;
        if (namespace_settle(ns, &error) != ALX_OK) {
            die("settling", &error);
        }
    }
}

static struct namespace_result apply(struct namespace *ns, const uint8_t *data, size_t bytes)
{
    Alluxd__Journal__Command *command;
    struct namespace_result result;
    struct alx_error error;

    arena_reset(arena);
    command = alluxd__journal__command__unpack(arena_protobuf(arena), bytes, data);
    if (command == NULL) {
        die("unpacking", NULL);
    }
    if (in_group++ == 0) {
        namespace_wrlock(ns);
    }
    if (namespace_apply(ns, command, &result, &error) != ALX_OK) {
        die("applying", &error);
    }
    if (in_group == GROUP) {
        end_group(ns);
    }
    return result;
}

static void make_files(struct namespace *ns, struct block_locations *blocks, uint64_t files,
                       enum kind kind)
{
    uint8_t packed[512];
    uint64_t directory = 0;
    char name[32];

    for (uint64_t i = 0; i < files; i++) {
        uint64_t container;

        if (i % files_per_directory == 0) {
            (void)snprintf(name, sizeof(name), "directory-%06" PRIu64, i / files_per_directory);
            container = namespace_allocate(ns, 1);
            directory =
                apply(ns, packed, pack_create(packed, INODE_ROOT_ID, container, name, DIRECTORY))
                    .id;
        }
        container = namespace_allocate(ns, 1);
        (void)snprintf(name, sizeof(name), "file-%011" PRIu64, i); /* 16 characters */
        (void)apply(ns, packed, pack_create(packed, directory, container, name, kind));
        if (kind == NEW_FILE) {
            (void)apply(ns, packed, pack_complete(packed, id_file(container)));
        }
        if (rocks.folder == NULL &&
            !block_locations_add(blocks, id_block(container, 0), (struct block_replica){1, 0})) {
            die("adding a block location: out of memory", NULL);
        }
    }
    end_group(ns);
}

static void look_up_files(struct namespace *ns, uint64_t files, uint64_t times)
{
    for (uint64_t i = 0; i < times; i++) {
        uint64_t file = hash_u64(i) % files;
        struct namespace_lookup lookup;
        char path[64];

        (void)snprintf(path, sizeof(path), "/directory-%06" PRIu64 "/file-%011" PRIu64,
                       file / files_per_directory, file);
        namespace_rdlock(ns);
        namespace_lookup(ns, path, NULL, NULL, &lookup);
        namespace_rdunlock(ns);
        if (!lookup.found) {
            die("looking up", NULL);
        }
    }
}

static void list_all(struct namespace *ns, uint64_t files)
{
    static struct inode_view views[1000];
    uint64_t seen = 0;

    for (uint64_t i = 0; i * files_per_directory < files; i++) {
        struct namespace_lookup lookup;
        char path[64];
        char after[256] = "";
        size_t got;

        (void)snprintf(path, sizeof(path), "/directory-%06" PRIu64, i);
        do {
            namespace_rdlock(ns);
            namespace_lookup(ns, path, NULL, NULL, &lookup);
            got = namespace_children(ns, lookup.inode.id, after, views, 1000);
            if (got > 0) {
                (void)snprintf(after, sizeof(after), "%s", views[got - 1].name);
            }
            namespace_rdunlock(ns);
            seen += got;
        } while (got == 1000);
    }
    if (seen != files) {
        die("listing", NULL);
    }
}

static bool save_sink(void *context, const void *data, size_t bytes)
{
    return buf_append(context, data, bytes);
}

struct source {
    const struct buf *saved;
    size_t at;
};

static enum alx_code load_source(void *context, void *data, size_t bytes, struct alx_error *err)
{
    struct source *source = context;

    if (bytes > source->saved->length_bytes - source->at) {
        return alx_fail(err, ALX_DATA_LOSS, "unexpected end of data");
    }
    memcpy(data, source->saved->data + source->at, bytes);
    source->at += bytes;
    return ALX_OK;
}

static void save_and_load(struct namespace *ns, uint64_t files)
{
    struct namespace *copy = NULL;
    struct alx_error error;
    struct buf saved = {0};
    struct source source = {.saved = &saved};
    uint64_t start = cpu_ns();
    uint64_t hash;
    double seconds;

    if (!namespace_save(ns, save_sink, &saved)) {
        die("saving", NULL);
    }
    printf("save:      %8.2f s, %" PRIu64 " bytes per file\n", cpu_seconds_since(start),
           saved.length_bytes / files);
    if (namespace_new(NULL, &copy, &error) != ALX_OK) {
        die("creating a namespace", &error);
    }
    start = cpu_ns();
    if (namespace_load(copy, load_source, &source, &error) != ALX_OK) {
        die("loading", &error);
    }
    printf("load:      %8.2f s\n", cpu_seconds_since(start));
    start = cpu_ns();
    hash = namespace_hash(ns);
    seconds = cpu_seconds_since(start);
    printf("hash:      %8.2f s, %016" PRIx64 ", the copy's %s\n", seconds, hash,
           namespace_hash(copy) == hash ? "is equal" : "DIFFERS");
    namespace_free(copy);
    buf_deinit(&saved);
}

static void delete_all(struct namespace *ns, uint64_t files)
{
    uint8_t packed[512];
    double worst = 0;

    for (uint64_t i = 0; i * files_per_directory < files; i++) {
        char name[32];
        char path[64];
        struct namespace_lookup lookup;
        uint64_t start;

        (void)snprintf(name, sizeof(name), "directory-%06" PRIu64, i);
        (void)snprintf(path, sizeof(path), "/%s", name);
        namespace_rdlock(ns);
        namespace_lookup(ns, path, NULL, NULL, &lookup);
        namespace_rdunlock(ns);
        start = cpu_ns();
        (void)apply(ns, packed, pack_delete(packed, lookup.inode.id, INODE_ROOT_ID, name));
        end_group(ns);
        worst = cpu_seconds_since(start) > worst ? cpu_seconds_since(start) : worst;
        while (namespace_reap_wanted(ns)) {
            start = cpu_ns();
            (void)apply(ns, packed, pack_reap(packed));
            end_group(ns);
            worst = cpu_seconds_since(start) > worst ? cpu_seconds_since(start) : worst;
        }
    }
    printf("           longest hold of the lock while deleting: %.2f ms\n", worst * 1e3);
}

static void forget_blocks(struct block_locations *blocks)
{
    static const bool retired[BLOCK_SLOT_MAX + 1] = {[1] = true};

    block_locations_sweep(blocks, retired);
}

/* Create the files and print their memory use. Return the resident size from before the
 * creation. */
static uint64_t begin_state(struct namespace *ns, struct block_locations *blocks, uint64_t files,
                            enum kind kind)
{
    uint8_t packed[512];
    struct namespace_counts counts;
    uint64_t before;
    uint64_t start;

    if (blocks == NULL) {
        die("out of memory", NULL);
    }
    (void)apply(ns, packed, pack_root(packed));
    end_group(ns);
    before = resident_bytes();
    start = cpu_ns();
    make_files(ns, blocks, files, kind);
    printf("create:    %8.2f us per file%s\n", cpu_seconds_since(start) * 1e6 / (double)files,
           kind == NEW_FILE ? " (create and complete)" : "");
    namespace_counts(ns, &counts);
    printf("memory:    %8.1f bytes per file resident: %.1f for the inode with its name and entry, "
           "%.1f "
           "for its block location\n",
           (double)(resident_bytes() - before) / (double)files,
           (double)counts.heap_bytes / (double)files,
           (double)block_locations_bytes(blocks) / (double)files);
    (void)fflush(stdout);
    return before;
}

static void end_state(struct namespace *ns, struct block_locations *blocks, uint64_t files,
                      uint64_t before)
{
    struct namespace_counts counts;
    uint64_t start = cpu_ns();

    delete_all(ns, files);
    forget_blocks(blocks);
    printf("delete:    %8.2f us per file\n", cpu_seconds_since(start) * 1e6 / (double)files);
    (void)malloc_trim(0);
    namespace_counts(ns, &counts);
    printf("memory:    %8.1f MiB left by the metastore's count, %.1f MiB resident more than at "
           "first\n",
           (double)counts.heap_bytes / 1048576,
           ((double)resident_bytes() - (double)before) / 1048576);
    namespace_free(ns);
    block_locations_free(blocks);
}

static int run_memory(uint64_t files)
{
    struct block_locations *blocks = block_locations_new();
    struct namespace *ns = new_namespace();

    end_state(ns, blocks, files, begin_state(ns, blocks, files, WHOLE_FILE));
    return 0;
}

static int run_state(uint64_t files)
{
    struct block_locations *blocks = block_locations_new();
    uint64_t lookups = files < 2000000 ? files : 2000000;
    struct namespace *ns = new_namespace();
    uint64_t before = begin_state(ns, blocks, files, NEW_FILE);
    uint64_t start = cpu_ns();

    look_up_files(ns, files, lookups);
    printf("look up:   %8.2f us (random paths of two names)\n",
           cpu_seconds_since(start) * 1e6 / (double)lookups);
    start = cpu_ns();
    list_all(ns, files);
    printf("list:      %8.2f us per file\n", cpu_seconds_since(start) * 1e6 / (double)files);
    printf("peak:      %8.1f MiB resident so far\n", (double)peak_bytes() / 1048576);
    if (rocks.folder == NULL) {
        save_and_load(ns, files); /* the copy is on the heap */
    }
    end_state(ns, blocks, files, before);
    return 0;
}

/* ---------------------------------------------------------------- log */

struct slot {
    struct proposal proposal;
    uint8_t command[512];
    uint64_t started_ns;
};

static struct journal *journal;
static struct namespace *log_ns;
static uint64_t *directories; /* directory ids; each holds files_per_directory files */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;
static _Atomic uint64_t to_start; /* changes not proposed yet */
static uint64_t to_end;           /* changes not completed yet; protected by the mutex */
static _Atomic uint64_t waited_ns;

static bool propose_next(struct slot *slot)
{
    struct alx_error error;
    uint64_t left = atomic_load(&to_start);
    uint64_t container;
    char name[32];

    do {
        if (left == 0) {
            return false;
        }
    } while (!atomic_compare_exchange_weak(&to_start, &left, left - 1));
    container = namespace_allocate(log_ns, 1);
    (void)snprintf(name, sizeof(name), "file-%011" PRIu64, left);
    slot->proposal.command = slot->command;
    slot->proposal.command_bytes = pack_create(
        slot->command, directories[(left - 1) / files_per_directory], container, name, WHOLE_FILE);
    slot->started_ns = now_ns();
    if (journal_propose(journal, &slot->proposal, &error) != ALX_OK) {
        die("proposing", &error);
    }
    return true;
}

static void slot_done(struct proposal *proposal)
{
    struct slot *slot = container_of(proposal, struct slot, proposal);

    if (proposal->error.code != ALX_OK) {
        die("committing a change", &proposal->error);
    }
    atomic_fetch_add(&waited_ns, now_ns() - slot->started_ns);
    pthread_mutex_lock(&mutex);
    if (--to_end == 0) {
        pthread_cond_signal(&ended);
    }
    pthread_mutex_unlock(&mutex);
    (void)propose_next(slot);
}

static void open_journal(const struct journal_options *options)
{
    struct namespace_options with_store = {.rocks = rocks.folder == NULL ? NULL : &rocks};
    struct alx_error error;
    uint64_t start = now_ns();

    if (namespace_new(&with_store, &log_ns, &error) != ALX_OK ||
        journal_open(options, log_ns, &journal, &error) != ALX_OK ||
        journal_wait_ready(journal, 600000, &error) != ALX_OK) {
        die("opening", &error);
    }
    printf("open:      %8.2f s\n", seconds_since(start));
}

static void commit_change(const uint8_t *data, size_t bytes, struct namespace_result *out)
{
    Alluxd__Journal__Command *command = alluxd__journal__command__unpack(NULL, bytes, data);
    struct alx_error error;

    if (command == NULL || journal_change(journal, command, out, &error) != ALX_OK) {
        die("committing a setup change", &error);
    }
    alluxd__journal__command__free_unpacked(command, NULL);
}

static int run_open(const char *folder)
{
    struct journal_options options;
    struct namespace_counts counts;

    journal_options_init(&options);
    options.folder = folder;
    options.address = "localhost:19200";
    open_journal(&options);
    namespace_rdlock(log_ns);
    namespace_counts(log_ns, &counts);
    namespace_rdunlock(log_ns);
    printf("files:     %8" PRIu64 ", %.0f MiB resident\n", counts.files,
           (double)resident_bytes() / 1048576);
    (void)fflush(stdout);
    _exit(0);
}

static int run_log(const char *folder, uint64_t in_flight, uint64_t changes)
{
    struct journal_options options;
    struct namespace_result result;
    struct alx_error error;
    struct slot *slots = calloc(in_flight, sizeof(*slots));
    uint8_t packed[512];
    uint64_t start;
    double seconds;
    uint64_t hash;

    if (slots == NULL) {
        die("out of memory", NULL);
    }
    journal_options_init(&options);
    options.folder = folder;
    options.address = "localhost:19200";
    if (journal_format(&options, &error) != ALX_OK) {
        die("formatting", &error);
    }
    open_journal(&options);
    commit_change(packed, pack_root(packed), &result);
    directories = calloc(changes / files_per_directory + 1, sizeof(*directories));
    if (directories == NULL) {
        die("out of memory", NULL);
    }
    for (uint64_t i = 0; i * files_per_directory < changes; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "directory-%06" PRIu64, i);
        commit_change(
            packed,
            pack_create(packed, INODE_ROOT_ID, namespace_allocate(log_ns, 1), name, DIRECTORY),
            &result);
        directories[i] = result.id;
    }
    to_end = changes;
    atomic_store(&to_start, changes);
    start = now_ns();
    for (uint64_t i = 0; i < in_flight; i++) {
        slots[i].proposal.done = slot_done;
        (void)propose_next(&slots[i]);
    }
    pthread_mutex_lock(&mutex);
    while (to_end > 0) {
        pthread_cond_wait(&ended, &mutex);
    }
    pthread_mutex_unlock(&mutex);
    seconds = seconds_since(start);
    printf("propose:   %8.0f changes/s, synced, %" PRIu64 " in flight, %.0f us each on average\n",
           (double)changes / seconds, in_flight, (double)waited_ns / 1e3 / (double)changes);
    namespace_rdlock(log_ns);
    hash = namespace_hash(log_ns);
    namespace_rdunlock(log_ns);
    journal_close(journal);
    namespace_free(log_ns);
    open_journal(&options);
    namespace_rdlock(log_ns);
    printf("state:     %s after reopening\n",
           namespace_hash(log_ns) == hash ? "the same" : "DIFFERENT");
    namespace_rdunlock(log_ns);
    journal_close(journal);
    namespace_free(log_ns);
    free(slots);
    free(directories);
    return 0;
}

int main(int argc, char **argv)
{
    arena = arena_new(64u << 20);
    if (argc == 3 && strcmp(argv[1], "memory") == 0 && strtoull(argv[2], NULL, 10) > 0) {
        return run_memory(strtoull(argv[2], NULL, 10));
    }
    if (argc >= 3 && argc <= 6 && strcmp(argv[1], "state") == 0 &&
        strtoull(argv[2], NULL, 10) > 0) {
        files_per_directory = argc >= 4 ? strtoull(argv[3], NULL, 10) : files_per_directory;
        metastore_rocks_options_init(&rocks);
        rocks.folder = argc >= 5 ? argv[4] : NULL;
        if (argc == 6) {
            set_memory_limit(strtoull(argv[5], NULL, 10) << 20);
        }
        return files_per_directory == 0 ? 2 : run_state(strtoull(argv[2], NULL, 10));
    }
    if ((argc == 3 || argc == 4) && strcmp(argv[1], "open") == 0) {
        metastore_rocks_options_init(&rocks);
        rocks.folder = argc == 4 ? argv[3] : NULL;
        return run_open(argv[2]);
    }
    if ((argc == 5 || argc == 6) && strcmp(argv[1], "log") == 0 &&
        strtoull(argv[3], NULL, 10) > 0 && strtoull(argv[4], NULL, 10) > 0) {
        metastore_rocks_options_init(&rocks);
        rocks.folder = argc == 6 ? argv[5] : NULL;
        return run_log(argv[2], strtoull(argv[3], NULL, 10), strtoull(argv[4], NULL, 10));
    }
    (void)fprintf(stderr, "usage: journal_bench memory FILES |\n"
                          "                     state FILES [PER_DIRECTORY [FOLDER [MIB]]] |\n"
                          "                     open FOLDER [METASTORE] |\n"
                          "                     log FOLDER IN_FLIGHT CHANGES [METASTORE]\n");
    return 2;
}
