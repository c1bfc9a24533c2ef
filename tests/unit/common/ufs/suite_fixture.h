/* Fixture of test_ufs_suite.c: the UFS under test, test data, and a directory for each test. */
#ifndef TEST_SUITE_FIXTURE_H
#define TEST_SUITE_FIXTURE_H

#include "ufs_fixture.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "common/base/io_memory.h"
#include "common/base/random.h"
#include "iterations.h"

#define OPTIONS_MAX 32u
#define THREADS 16u
#define LISTED 2500u /* more than two S3 listing pages */
#define FEW 120u
#define LARGE_BYTES 18000001u   /* three upload parts, the last one short */
#define PIECE_BYTES 1000003u    /* not aligned to pages or parts */
#define HOUR_NS 3600000000000ll /* tolerance for the UFS's clock skew */

static struct suite {
    const char *uri;
    struct ufs_option options[OPTIONS_MAX];
    size_t option_count;
    struct ufs *ufs;
    struct ufs *creator; /* creates the files; usually the same as @ufs */
    const struct ufs_capabilities *can;
    char base[64];
    unsigned listed;
    struct alx_error err;
} suite;

#define ASSERT_OK(call) assert_ok(call, &suite.err)

/* Return @path below the test directory. The result is valid until the eighth call after this
 * one. */
static inline const char *at(const char *path)
{
    static char buffers[8][LIMIT_PATH_BYTES + 1];
    static unsigned next;
    char *buffer = buffers[next++ % 8];

    (void)snprintf(buffer, sizeof(buffers[0]), "%s%s", suite.base, path);
    return buffer;
}

/* --- Test data that encodes its offset and version --- */

static inline void fill(uint8_t *data, size_t bytes, uint64_t offset, unsigned version)
{
    for (size_t i = 0; i < bytes; i++) {
        uint64_t position = offset + i;

        data[i] = (uint8_t)(position ^ (position >> 8) * 7 ^ (position >> 16) * 13 ^ version * 29);
    }
}

static inline bool is_version(const uint8_t *data, size_t bytes, uint64_t offset, unsigned version)
{
    uint8_t *expected = malloc(bytes + 1);

    assert_non_null(expected);
    fill(expected, bytes, offset, version);
    bool same = memcmp(data, expected, bytes) == 0;
    free(expected);
    return same;
}

static inline enum alx_code write_version(struct ufs_writer *writer, size_t bytes, unsigned version,
                                          struct alx_error *err)
{
    uint8_t *data = malloc(PIECE_BYTES);
    enum alx_code code = ALX_OK;

    for (size_t offset = 0; offset < bytes && code == ALX_OK; offset += PIECE_BYTES) {
        size_t piece = bytes - offset < PIECE_BYTES ? bytes - offset : PIECE_BYTES;

        fill(data, piece, offset, version);
        code = ufs_write(writer, data, piece, err);
    }
    free(data);
    return code;
}

static inline enum alx_code create_file(const char *path, size_t bytes, unsigned version,
                                        struct ufs_status *out, struct alx_error *err)
{
    struct ufs_writer *writer;
    enum alx_code code = ufs_create(suite.creator, path, NULL, &writer, err);

    if (code != ALX_OK) {
        return code;
    }
    code = write_version(writer, bytes, version, err);
    if (code != ALX_OK) {
        ufs_abort(writer);
        return code;
    }
    return ufs_commit(writer, out, err);
}

static inline void put(const char *path, size_t bytes, unsigned version)
{
    ASSERT_OK(create_file(at(path), bytes, version, NULL, &suite.err));
}

/* Rename the way the master does. */
static inline enum alx_code rename_path(const char *from, const char *to)
{
    enum alx_code code;

    if (suite.can->renames) {
        return ufs_rename(suite.ufs, from, to, &suite.err);
    }
    code = ufs_copy(suite.ufs, from, to, &suite.err);
    return code == ALX_OK ? ufs_end_copy(suite.ufs, from, to, true, &suite.err) : code;
}

static inline void assert_version(const char *path, size_t bytes, unsigned version)
{
    uint8_t *data = io_memory_new(bytes + 100);
    struct ufs_reader *reader;
    size_t got;

    ASSERT_OK(ufs_open_reader(suite.ufs, at(path), &reader, &suite.err));
    ASSERT_OK(ufs_pread(reader, data, bytes + 100, 0, &got, &suite.err));
    ufs_reader_close(reader);
    assert_int_equal(got, bytes);
    assert_true(is_version(data, bytes, 0, version));
    free(data);
}

static inline struct ufs_status status_of(const char *path)
{
    struct ufs_status status;

    ASSERT_OK(ufs_stat(suite.ufs, at(path), &status, &suite.err));
    return status;
}

static inline void assert_absent(const char *path)
{
    struct ufs_status status;

    assert_int_equal(ufs_stat(suite.ufs, at(path), &status, &suite.err), ALX_NOT_FOUND);
}

/* Compare the fields that metadata sync uses. */
static inline void assert_same(const struct ufs_status *a, const struct ufs_status *b)
{
    assert_int_equal(a->type, b->type);
    assert_int_equal(a->length_bytes, b->length_bytes);
    assert_int_equal(a->mode, b->mode);
    assert_string_equal(a->owner, b->owner);
    assert_string_equal(a->group, b->group);
    assert_string_equal(a->content_hash, b->content_hash);
    if (a->type == UFS_FILE) {
        assert_int_equal(a->mtime_ns, b->mtime_ns);
    }
}

/* --- Parallel execution --- */

typedef enum alx_code (*each_fn)(unsigned index, struct alx_error *err);

struct batch {
    each_fn run;
    unsigned count;
    _Atomic unsigned next;
    pthread_mutex_t lock;
    struct alx_error err; /* set by a call that failed */
};

static inline void *run_batch(void *argument)
{
    struct batch *batch = argument;

    for (;;) {
        unsigned index = atomic_fetch_add(&batch->next, 1);
        struct alx_error err = {0};

        if (index >= batch->count) {
            return NULL;
        }
        if (batch->run(index, &err) != ALX_OK) {
            (void)pthread_mutex_lock(&batch->lock);
            batch->err = err;
            (void)pthread_mutex_unlock(&batch->lock);
        }
    }
}

/* Call @run for each index in parallel. Assert only on this thread, since cmocka's assertions use
 * longjmp. */
static inline void for_each(unsigned count, each_fn run)
{
    struct batch batch = {.run = run, .count = count, .lock = PTHREAD_MUTEX_INITIALIZER};
    pthread_t threads[THREADS];

    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, run_batch, &batch), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    assert_ok(batch.err.code, &batch.err);
}

/* --- Listings --- */

struct entry {
    struct ufs_status status;
    char name[LIMIT_NAME_BYTES + 1];
    char link[64];
};

static struct listing {
    struct entry *entries;
    size_t count, capacity;
    char directory[LIMIT_PATH_BYTES + 1];
} listing;

static inline bool record_entry(void *context, const char *name, const struct ufs_status *status)
{
    struct listing *to = context;

    if (to->count == to->capacity) {
        to->capacity = to->capacity * 2 + 64;
        to->entries = realloc(to->entries, to->capacity * sizeof(struct entry));
    }
    struct entry *entry = &to->entries[to->count++];
    entry->status = *status;
    (void)snprintf(entry->name, sizeof(entry->name), "%s", name);
    (void)snprintf(entry->link, sizeof(entry->link), "%s",
                   status->type == UFS_LINK ? status->link : "");
    return true;
}

static inline int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* List @path into the global listing, sorted by name. */
static inline void list(struct ufs *ufs, const char *path)
{
    listing.count = 0;
    (void)snprintf(listing.directory, sizeof(listing.directory), "%s", path);
    ASSERT_OK(ufs_list(ufs, path, record_entry, &listing, &suite.err));
    if (listing.count > 0) {
        qsort(listing.entries, listing.count, sizeof(struct entry), compare_names);
    }
}

static inline const struct entry *listed(const char *name)
{
    for (size_t i = 0; i < listing.count; i++) {
        if (strcmp(listing.entries[i].name, name) == 0) {
            return &listing.entries[i];
        }
    }
    fail_msg("\"%s\" is not listed, %zu others are", name, listing.count);
    return NULL;
}

/* --- Per-test directory --- */

static inline enum alx_code remove_listed(unsigned index, struct alx_error *err)
{
    const struct entry *entry = &listing.entries[index];
    char path[LIMIT_PATH_BYTES + 1 + sizeof(entry->name)];

    (void)snprintf(path, sizeof(path), "%s/%s", listing.directory, entry->name);
    return entry->status.type == UFS_DIRECTORY
               ? ALX_OK
               : ufs_delete_in_tree(suite.creator, path, entry->status.type, err);
}

static inline void remove_all(const char *path)
{
    char below[LIMIT_PATH_BYTES + 1 + LIMIT_NAME_BYTES];
    size_t directories;

    do { /* each pass removes the files and one directory */
        directories = 0;
        list(suite.creator, path);
        for_each((unsigned)listing.count, remove_listed);
        for (size_t i = 0; i < listing.count; i++) {
            if (listing.entries[i].status.type == UFS_DIRECTORY && directories++ == 0) {
                (void)snprintf(below, sizeof(below), "%s/%s", path, listing.entries[i].name);
            }
        }
        if (directories > 0) {
            remove_all(below);
        }
    } while (directories > 1);
    ASSERT_OK(ufs_delete(suite.creator, path, UFS_DIRECTORY, &suite.err));
}

static inline int setup(void **state)
{
    uint64_t random;

    (void)state;
    random_fill(&random, sizeof(random));
    (void)snprintf(suite.base, sizeof(suite.base), "/alluxd-test-%016llx",
                   (unsigned long long)random);
    ASSERT_OK(ufs_mkdir(suite.creator, suite.base, NULL, &suite.err));
    return 0;
}

static inline int teardown(void **state)
{
    (void)state;
    remove_all(suite.base);
    return 0;
}

#endif
