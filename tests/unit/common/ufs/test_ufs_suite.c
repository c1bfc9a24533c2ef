/* What every driver does, whatever its store is. Without arguments the store is a local directory. Any
 * other one is named as in a mount, and the tests work in a new directory below it:
 *
 *   ufs_test_ufs_suite [--few] [--made-by URI] URI [KEY=VALUE ...]
 *
 * --few: for a slow store whose pages an option makes shorter, a directory of 120 names instead of 2,500,
 * and fewer reads.
 *
 * What a store cannot do (ufs_capabilities()) is left out. One that is only read needs --made-by: another
 * URI of the same directory, by which the files are made. */
#include "ufs_fixture.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "common/base/io_memory.h"
#include "common/base/random.h"
#include "effort.h"

#define OPTIONS_MAX 32u
#define THREADS 16u
#define LISTED 2500u /* more than two pages of S3 */
#define FEW 120u
#define LARGE_BYTES 18000001u   /* three parts of an upload, the last one short */
#define PIECE_BYTES 1000003u    /* neither a page nor a part */
#define HOUR_NS 3600000000000ll /* clocks of stores differ */

static struct suite {
    const char *uri;
    struct ufs_option options[OPTIONS_MAX];
    size_t option_count;
    struct ufs *ufs;
    struct ufs *maker; /* makes the files; mostly the same */
    const struct ufs_capabilities *can;
    char base[64];
    unsigned listed;
    struct alx_error err;
} suite = {.listed = EFFORT(LISTED)};

#define ASSERT_OK(call) assert_ok(call, &suite.err)

/* Below the directory of the tests; valid until the eighth call after this one. */
static const char *at(const char *path)
{
    static char buffers[8][LIMIT_PATH_BYTES + 1];
    static unsigned next;
    char *buffer = buffers[next++ % 8];

    (void)snprintf(buffer, sizeof(buffers[0]), "%s%s", suite.base, path);
    return buffer;
}

/* --- Content that tells its place and its version --- */

static void fill(uint8_t *data, size_t bytes, uint64_t offset, unsigned version)
{
    for (size_t i = 0; i < bytes; i++) {
        uint64_t place = offset + i;

        data[i] = (uint8_t)(place ^ (place >> 8) * 7 ^ (place >> 16) * 13 ^ version * 29);
    }
}

static bool is_version(const uint8_t *data, size_t bytes, uint64_t offset, unsigned version)
{
    uint8_t *right = malloc(bytes + 1);

    assert_non_null(right);
    fill(right, bytes, offset, version);
    bool same = memcmp(data, right, bytes) == 0;
    free(right);
    return same;
}

static enum alx_code write_version(struct ufs_writer *writer, size_t bytes, unsigned version,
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

static enum alx_code make(const char *path, size_t bytes, unsigned version, struct ufs_status *out,
                          struct alx_error *err)
{
    struct ufs_writer *writer;
    enum alx_code code = ufs_create(suite.maker, path, NULL, &writer, err);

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

static void put(const char *path, size_t bytes, unsigned version)
{
    ASSERT_OK(make(at(path), bytes, version, NULL, &suite.err));
}

/* As the master does it. */
static enum alx_code rename_path(const char *from, const char *to)
{
    enum alx_code code;

    if (suite.can->renames) {
        return ufs_rename(suite.ufs, from, to, &suite.err);
    }
    code = ufs_copy(suite.ufs, from, to, &suite.err);
    return code == ALX_OK ? ufs_end_copy(suite.ufs, from, to, true, &suite.err) : code;
}

static void assert_is(const char *path, size_t bytes, unsigned version)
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

static struct ufs_status status_of(const char *path)
{
    struct ufs_status status;

    ASSERT_OK(ufs_stat(suite.ufs, at(path), &status, &suite.err));
    return status;
}

static void assert_absent(const char *path)
{
    struct ufs_status status;

    assert_int_equal(ufs_stat(suite.ufs, at(path), &status, &suite.err), ALX_NOT_FOUND);
}

/* What a comparison of the namespace with the store looks at. */
static void assert_same(const struct ufs_status *a, const struct ufs_status *b)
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

/* --- Many at a time --- */

typedef enum alx_code (*each_fn)(unsigned index, struct alx_error *err);

struct crowd {
    each_fn run;
    unsigned count;
    _Atomic unsigned next;
    pthread_mutex_t lock;
    struct alx_error err; /* of the first that failed */
};

static void *crowd_run(void *argument)
{
    struct crowd *crowd = argument;

    for (;;) {
        unsigned index = atomic_fetch_add(&crowd->next, 1);
        struct alx_error err = {0};

        if (index >= crowd->count) {
            return NULL;
        }
        if (crowd->run(index, &err) != ALX_OK) {
            (void)pthread_mutex_lock(&crowd->lock);
            crowd->err = err;
            (void)pthread_mutex_unlock(&crowd->lock);
        }
    }
}

/* Not on the threads of others: cmocka's assertions leave a function by a jump. */
static void for_each(unsigned count, each_fn run)
{
    struct crowd crowd = {.run = run, .count = count, .lock = PTHREAD_MUTEX_INITIALIZER};
    pthread_t threads[THREADS];

    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, crowd_run, &crowd), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    assert_ok(crowd.err.code, &crowd.err);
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

static bool note(void *context, const char *name, const struct ufs_status *status)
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

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* In the order of their names. */
static void list(struct ufs *ufs, const char *path)
{
    listing.count = 0;
    (void)snprintf(listing.directory, sizeof(listing.directory), "%s", path);
    ASSERT_OK(ufs_list(ufs, path, note, &listing, &suite.err));
    if (listing.count > 0) {
        qsort(listing.entries, listing.count, sizeof(struct entry), by_name);
    }
}

static const struct entry *listed(const char *name)
{
    for (size_t i = 0; i < listing.count; i++) {
        if (strcmp(listing.entries[i].name, name) == 0) {
            return &listing.entries[i];
        }
    }
    fail_msg("\"%s\" is not listed, %zu others are", name, listing.count);
    return NULL;
}

/* --- Each test has a directory --- */

static enum alx_code remove_listed(unsigned index, struct alx_error *err)
{
    const struct entry *entry = &listing.entries[index];
    char path[LIMIT_PATH_BYTES + 1 + sizeof(entry->name)];

    (void)snprintf(path, sizeof(path), "%s/%s", listing.directory, entry->name);
    return entry->status.type == UFS_DIRECTORY
               ? ALX_OK
               : ufs_delete_in_tree(suite.maker, path, entry->status.type, err);
}

static void remove_all(const char *path)
{
    char below[LIMIT_PATH_BYTES + 1 + LIMIT_NAME_BYTES];
    size_t directories;

    do { /* each look removes the files and one directory */
        directories = 0;
        list(suite.maker, path);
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
    ASSERT_OK(ufs_delete(suite.maker, path, UFS_DIRECTORY, &suite.err));
}

static int setup(void **state)
{
    uint64_t random;

    (void)state;
    random_fill(&random, sizeof(random));
    (void)snprintf(suite.base, sizeof(suite.base), "/alluxd-test-%016llx",
                   (unsigned long long)random);
    ASSERT_OK(ufs_mkdir(suite.maker, suite.base, NULL, &suite.err));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    remove_all(suite.base);
    return 0;
}

/* --- Reading --- */

static void a_file_has_the_same_status_everywhere(void **state)
{
    struct ufs_reader *reader;
    struct ufs_status status, opened;

    (void)state;
    put("/d/a", 1000, 1);
    status = status_of("/d/a");
    assert_int_equal(status.type, UFS_FILE);
    assert_int_equal(status.length_bytes, 1000);
    assert_int_equal(status.mode & ~0777u, 0);
    assert_true(status.content_hash[0] != '\0');
    assert_in_range(status.mtime_ns, time(NULL) * 1000000000ll - HOUR_NS,
                    time(NULL) * 1000000000ll + HOUR_NS);
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_same(&listed("a")->status, &status);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/d/a"), &reader, &suite.err));
    ASSERT_OK(ufs_reader_stat(reader, &opened, &suite.err));
    assert_same(&opened, &status);
    ufs_reader_close(reader);
}

static void a_directory_has_the_same_status_everywhere(void **state)
{
    struct ufs_status status;

    (void)state;
    put("/d/e/a", 1, 1); /* which nobody has made */
    status = status_of("/d/e");
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_int_equal(status.length_bytes, 0);
    assert_string_equal(status.content_hash, "");
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_same(&listed("e")->status, &status);
    assert_int_equal(status_of("").type, UFS_DIRECTORY);
    ASSERT_OK(ufs_stat(suite.ufs, "/", &status, &suite.err));
    assert_int_equal(status.type, UFS_DIRECTORY);
}

static void what_is_absent_is_not_found(void **state)
{
    struct ufs_reader *reader;
    enum alx_code code;
    size_t got;
    char byte;

    (void)state;
    put("/a", 1, 1);
    assert_absent("/b");
    assert_absent("/b/c");
    assert_absent("/a/b");
    code = ufs_open_reader(suite.ufs, at("/b"), &reader, &suite.err);
    if (code == ALX_OK) { /* the store is only asked now */
        code = ufs_pread(reader, &byte, 1, 0, &got, &suite.err);
        ufs_reader_close(reader);
    }
    assert_int_equal(code, ALX_NOT_FOUND);
    assert_int_equal(ufs_list(suite.ufs, at("/b"), note, &listing, &suite.err), ALX_NOT_FOUND);
}

static void an_empty_file_is_a_file(void **state)
{
    (void)state;
    put("/a", 0, 1);
    assert_int_equal(status_of("/a").type, UFS_FILE);
    assert_is("/a", 0, 1);
}

static struct ufs_reader *shared_reader;

static enum alx_code read_somewhere(unsigned index, struct alx_error *err)
{
    uint64_t offset = (uint64_t)index * 7919 * 37 % LARGE_BYTES;
    size_t want = 1 + (size_t)index * 997 % 70000, got = 0;
    size_t there = LARGE_BYTES - offset < want ? (size_t)(LARGE_BYTES - offset) : want;
    uint8_t *data = malloc(want);
    enum alx_code code = ufs_pread(shared_reader, data, want, offset, &got, err);

    if (code == ALX_OK && (got != there || !is_version(data, got, offset, 3))) {
        code = alx_fail(err, ALX_INTERNAL, "%zu of %zu bytes at %llu, or wrong ones", got, there,
                        (unsigned long long)offset);
    }
    free(data);
    return code;
}

static void a_large_file_is_read_anywhere_by_many_at_once(void **state)
{
    uint8_t *data = io_memory_new(4096);
    size_t got;

    (void)state;
    put("/a", LARGE_BYTES, 3);
    assert_int_equal(status_of("/a").length_bytes, LARGE_BYTES);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &shared_reader, &suite.err));
    for_each(suite.listed == FEW ? 40 : 200, read_somewhere);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, LARGE_BYTES, &got, &suite.err));
    assert_int_equal(got, 0);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, 10ull * LARGE_BYTES, &got, &suite.err));
    assert_int_equal(got, 0);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, LARGE_BYTES - 10, &got, &suite.err));
    assert_int_equal(got, 10);
    ASSERT_OK(ufs_pread_once(shared_reader, data, 4000, 8192, &got, &suite.err));
    assert_int_equal(got, 4000);
    assert_true(is_version(data, got, 8192, 3));
    ufs_reader_close(shared_reader);
    free(data);
}

/* A reader goes on with the old content, or says that it is gone; at the latest when it is asked what it
 * has read. */
static void a_reader_never_mixes_two_versions(void **state)
{
    enum { BYTES = 3000000, HALF = BYTES / 2 };
    uint8_t *data = malloc(BYTES);
    struct ufs_status before, after;
    struct ufs_reader *reader;
    size_t got;

    (void)state;
    put("/a", BYTES, 1);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &reader, &suite.err));
    ASSERT_OK(ufs_reader_stat(reader, &before, &suite.err));
    ASSERT_OK(ufs_pread(reader, data, HALF, 0, &got, &suite.err));
    assert_true(is_version(data, got, 0, 1));
    put("/a", BYTES, 2);
    enum alx_code code = ufs_pread(reader, data, HALF, HALF, &got, &suite.err);
    if (code == ALX_OK && !is_version(data, got, HALF, 1)) {
        ASSERT_OK(ufs_reader_stat(reader, &after, &suite.err));
        assert_string_not_equal(after.content_hash, before.content_hash);
    } else if (code != ALX_OK) {
        assert_int_equal(code, ALX_ABORTED);
    }
    ufs_reader_close(reader);
    free(data);
    /* Of the same length, too, it is another file. */
    assert_string_not_equal(status_of("/a").content_hash, before.content_hash);
    assert_is("/a", BYTES, 2);
}

static enum alx_code make_numbered(unsigned index, struct alx_error *err)
{
    char path[128];

    /* Some are directories, of which nobody but their files tells. */
    (void)snprintf(path, sizeof(path), "%s/many/%04u%s", suite.base, index,
                   index % 250 == 7 ? "/x" : "");
    return make(path, index % 3, 1, NULL, err);
}

static bool stop(void *context, const char *name, const struct ufs_status *status)
{
    (void)name;
    (void)status;
    return --*(unsigned *)context > 0;
}

static void a_listing_of_several_pages_has_each_name_once(void **state)
{
    unsigned want = 3;

    (void)state;
    for_each(suite.listed, make_numbered);
    list(suite.ufs, at("/many"));
    assert_int_equal(listing.count, suite.listed);
    for (unsigned i = 0; i < suite.listed; i++) {
        const struct entry *entry = &listing.entries[i];
        char name[16];

        (void)snprintf(name, sizeof(name), "%04u", i);
        assert_string_equal(entry->name, name);
        assert_int_equal(entry->status.type, i % 250 == 7 ? UFS_DIRECTORY : UFS_FILE);
        assert_int_equal(entry->status.length_bytes, i % 250 == 7 ? 0 : i % 3);
    }
    ASSERT_OK(ufs_list(suite.ufs, at("/many"), stop, &want, &suite.err));
    assert_int_equal(want, 0);
}

/* Names that mean something in URLs, in XML, in patterns, or that sort around a slash. */
static const char *const odd_names[] = {"a b",
                                        " a",
                                        "a ",
                                        "a+b",
                                        "a=b",
                                        "a%b",
                                        "a%20b",
                                        "a%2Fb",
                                        "a?b",
                                        "a#b",
                                        "a&b",
                                        "a;b",
                                        "a,b",
                                        "a@b",
                                        "a$b",
                                        "a!b",
                                        "a'b",
                                        "a\"b",
                                        "a<b>",
                                        "a*b",
                                        "a(b)",
                                        "a[b]",
                                        "a{b}",
                                        "a|b",
                                        "~a",
                                        "-a",
                                        ".a",
                                        "..a",
                                        "a..",
                                        "...",
                                        "a&amp;b",
                                        "a-b",
                                        "a0",
                                        "A",
                                        "\xc3\xa9",
                                        "e\xcc\x81",
                                        "\xe6\x97\xa5\xe6\x9c\xac",
                                        "\xef\xbd\x9e",
                                        "\xf0\x9f\x98\x80"};

#define ODD_COUNT (sizeof(odd_names) / sizeof(odd_names[0]))

static enum alx_code make_odd(unsigned index, struct alx_error *err)
{
    const char *name = odd_names[index / 2];
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s/%s", suite.base, index % 2 == 0 ? "odd" : name, name);
    return make(path, 5, 1, NULL, err);
}

static void odd_names_are_names(void **state)
{
    (void)state;
    for_each(2 * ODD_COUNT, make_odd);
    list(suite.ufs, at(""));
    assert_int_equal(listing.count, ODD_COUNT + 1);
    list(suite.ufs, at("/odd"));
    assert_int_equal(listing.count, ODD_COUNT);
    for (size_t i = 0; i < ODD_COUNT; i++) {
        const struct ufs_status status = listed(odd_names[i])->status;
        char path[64];

        assert_int_equal(status.type, UFS_FILE);
        (void)snprintf(path, sizeof(path), "/%s/%s", odd_names[i], odd_names[i]);
        assert_is(path, 5, 1);
    }
}

/* To a store that has names alone, "a" is the beginning of "ab". */
static void a_directory_is_not_its_neighbours(void **state)
{
    (void)state;
    put("/a/x", 1, 1);
    put("/ab/y", 2, 2);
    put("/a-/z", 3, 3);
    put("/a0", 4, 4);
    list(suite.ufs, at("/a"));
    assert_int_equal(listing.count, 1);
    list(suite.ufs, at(""));
    assert_int_equal(listing.count, 4);
    assert_absent("/a-/x");
}

/* --- Writing --- */

static void names_of_255_bytes_work_everywhere(void **state)
{
    char long_name[LIMIT_NAME_BYTES + 1], other[LIMIT_NAME_BYTES + 1], path[1024], to[1024];

    (void)state;
    memset(long_name, 'n', LIMIT_NAME_BYTES);
    memset(other, 'o', LIMIT_NAME_BYTES);
    long_name[LIMIT_NAME_BYTES] = other[LIMIT_NAME_BYTES] = '\0';
    (void)snprintf(path, sizeof(path), "/%s/%s", long_name, long_name);
    (void)snprintf(to, sizeof(to), "/%s/%s", long_name, other);
    put(path, 10, 1);
    assert_is(path, 10, 1);
    ASSERT_OK(rename_path(at(path), at(to)));
    assert_is(to, 10, 1);
    *strrchr(path, '/') = '\0';
    list(suite.ufs, at(path));
    assert_int_equal(listing.count, 1);
    assert_string_equal(listing.entries[0].name, other);
    ASSERT_OK(ufs_delete(suite.ufs, at(to), UFS_FILE, &suite.err));
    assert_absent(to);
}

static void a_file_is_there_whole_or_not_at_all(void **state)
{
    struct ufs_writer *writer;
    struct ufs_status status, later;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/new/a"), NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, 5000, 1, &suite.err));
    assert_absent("/new/a");
    ASSERT_OK(ufs_commit(writer, &status, &suite.err));
    assert_is("/new/a", 5000, 1);
    later = status_of("/new/a");
    assert_same(&status, &later);
    /* Given up, a writer changes nothing. */
    ASSERT_OK(ufs_create(suite.ufs, at("/new/a"), NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, 6000, 2, &suite.err));
    ufs_abort(writer);
    assert_is("/new/a", 5000, 1);
    ASSERT_OK(ufs_create(suite.ufs, at("/new/b"), NULL, &writer, &suite.err));
    ufs_abort(writer);
    assert_absent("/new/b");
    list(suite.ufs, at("/new"));
    assert_int_equal(listing.count, 1);
}

static void of_two_writers_the_last_one_wins(void **state)
{
    struct ufs_writer *first, *second;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &first, &suite.err));
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &second, &suite.err));
    ASSERT_OK(write_version(first, 2000, 1, &suite.err));
    ASSERT_OK(write_version(second, 1000, 2, &suite.err));
    ASSERT_OK(ufs_commit(second, NULL, &suite.err));
    assert_is("/a", 1000, 2);
    ASSERT_OK(ufs_commit(first, NULL, &suite.err));
    assert_is("/a", 2000, 1);
}

static void zeros_need_no_data(void **state)
{
    enum { HOLE = 7000000 };
    uint8_t *data = malloc(HOLE + 2);
    struct ufs_reader *reader;
    struct ufs_writer *writer;
    size_t got, zeros = 0;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &writer, &suite.err));
    ASSERT_OK(ufs_write(writer, "x", 1, &suite.err));
    ASSERT_OK(ufs_write(writer, NULL, HOLE, &suite.err));
    ASSERT_OK(ufs_write(writer, "y", 1, &suite.err));
    ASSERT_OK(ufs_commit(writer, NULL, &suite.err));
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &reader, &suite.err));
    ASSERT_OK(ufs_pread(reader, data, HOLE + 2, 0, &got, &suite.err));
    assert_int_equal(got, HOLE + 2);
    for (size_t i = 1; i <= HOLE; i++) {
        zeros += data[i] == 0;
    }
    assert_int_equal(zeros, HOLE);
    assert_int_equal(data[0], 'x');
    assert_int_equal(data[HOLE + 1], 'y');
    ufs_reader_close(reader);
    free(data);
}

static void a_directory_stays_until_it_is_deleted(void **state)
{
    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/b/c"), NULL, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/b/c"), NULL, &suite.err));
    assert_int_equal(status_of("/a/b/c").type, UFS_DIRECTORY);
    list(suite.ufs, at("/a/b/c"));
    assert_int_equal(listing.count, 0);
    list(suite.ufs, at("/a/b"));
    assert_int_equal(listing.count, 1);
    /* Also without its last file, when nobody has made it. */
    put("/d/x", 1, 1);
    ASSERT_OK(ufs_delete(suite.ufs, at("/d/x"), UFS_FILE, &suite.err));
    assert_int_equal(status_of("/d").type, UFS_DIRECTORY);
    put("/e/x", 1, 1);
    ASSERT_OK(rename_path(at("/e/x"), at("/y")));
    assert_int_equal(status_of("/e").type, UFS_DIRECTORY);
    ASSERT_OK(ufs_delete(suite.ufs, at("/e"), UFS_DIRECTORY, &suite.err));
    assert_absent("/e");
}

static void what_others_remove_is_made_again(void **state)
{
    struct ufs *other;

    (void)state;
    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &other, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    ASSERT_OK(ufs_delete(other, at("/d"), UFS_DIRECTORY, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    assert_int_equal(status_of("/d").type, UFS_DIRECTORY);
    assert_int_not_equal(status_of("/d").mtime_ns, 0);
    ufs_close(other);
}

static void asking_for_the_right_to_write_changes_nothing(void **state)
{
    (void)state;
    put("/d/a", 1, 1);
    ASSERT_OK(ufs_check_writable(suite.ufs, "/", &suite.err));
    ASSERT_OK(ufs_check_writable(suite.ufs, at("/d/a"), &suite.err));
    ASSERT_OK(ufs_check_writable(suite.ufs, at("/d/b"), &suite.err));
    assert_is("/d/a", 1, 1);
    assert_absent("/d/b");
}

static void only_an_empty_directory_is_deleted(void **state)
{
    (void)state;
    put("/d/a", 1, 1);
    put("/db", 2, 2);
    assert_int_equal(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(suite.err.posix, ENOTEMPTY);
    ASSERT_OK(ufs_delete_in_tree(suite.ufs, at("/d/a"), UFS_FILE, &suite.err));
    ASSERT_OK(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err));
    assert_absent("/d");
    assert_is("/db", 2, 2);
    /* A store without directories may not know what it deletes. */
    enum alx_code code = ufs_delete(suite.ufs, at("/absent"), UFS_FILE, &suite.err);
    assert_true(code == ALX_NOT_FOUND || (code == ALX_OK && !suite.can->directories));
}

static void many_files_are_deleted_at_once(void **state)
{
    const char *const names[] = {"a<&>", "absent", "b"};

    (void)state;
    put("/d/a<&>", 1, 1);
    put("/d/b", 1, 1);
    put("/d/c", 3, 3);
    ASSERT_OK(ufs_delete_files(suite.ufs, at("/d"), names, 3, &suite.err));
    ASSERT_OK(ufs_delete_files(suite.ufs, at("/d"), names, 0, &suite.err));
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_is("/d/c", 3, 3);
}

static void a_renamed_file_takes_the_place_of_another(void **state)
{
    (void)state;
    put("/a", 1000, 1);
    put("/d/b", 2000, 2);
    ASSERT_OK(rename_path(at("/a"), at("/d/b")));
    assert_absent("/a");
    assert_is("/d/b", 1000, 1);
    assert_int_equal(rename_path(at("/a"), at("/c")), ALX_NOT_FOUND);
    assert_absent("/c");
}

static void a_renamed_directory_takes_all_along(void **state)
{
    (void)state;
    put("/a/x", 10, 1);
    put("/a/b/c/y", 20, 2);
    put("/ab/z", 30, 3);
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/empty"), NULL, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/to"), NULL, &suite.err));
    ASSERT_OK(rename_path(at("/a"), at("/to/b")));
    assert_absent("/a");
    assert_absent("/a/x");
    assert_is("/to/b/x", 10, 1);
    assert_is("/to/b/b/c/y", 20, 2);
    assert_int_equal(status_of("/to/b/empty").type, UFS_DIRECTORY);
    assert_is("/ab/z", 30, 3);
}

/* Where a rename is a copy, it may end either way, more than once, and in another process. */
static void a_copy_ends_without_the_originals_or_without_itself(void **state)
{
    (void)state;
    if (suite.can->renames || !suite.can->changes) {
        return;
    }
    put("/a/x", 10, 1);
    put("/a/b/y", 20, 2);
    put("/to/other", 5, 5);
    ASSERT_OK(ufs_copy(suite.ufs, at("/a"), at("/to"), &suite.err));
    put("/a/new", 30, 3);
    put("/a/b/y", 21, 4);
    for (unsigned i = 0; i < 2; i++) {
        ASSERT_OK(ufs_end_copy(suite.ufs, at("/a"), at("/to"), false, &suite.err));
        assert_absent("/to/x");
        assert_is("/a/x", 10, 1);
        assert_is("/to/other", 5, 5);
    }
    ASSERT_OK(ufs_copy(suite.ufs, at("/a"), at("/to"), &suite.err));
    put("/a/b/y", 22, 6);
    for (unsigned i = 0; i < 2; i++) {
        ASSERT_OK(ufs_end_copy(suite.ufs, at("/a"), at("/to"), true, &suite.err));
        assert_absent("/a/x");
        assert_is("/a/b/y", 22, 6); /* somebody has changed it meanwhile */
        assert_is("/to/b/y", 21, 4);
        assert_is("/to/x", 10, 1);
        assert_is("/to/new", 30, 3);
        assert_is("/to/other", 5, 5);
    }
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/absent"), at("/to"), true, &suite.err));
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/to"), at("/absent"), true, &suite.err));
    assert_is("/to/x", 10, 1);
    ASSERT_OK(ufs_copy(suite.ufs, at("/to/x"), at("/z"), &suite.err));
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/to/x"), at("/z"), false, &suite.err));
    assert_absent("/z");
    assert_is("/to/x", 10, 1);
}

static void files_and_directories_do_not_share_names(void **state)
{
    struct ufs_writer *writer;

    (void)state;
    put("/a", 1, 1);
    put("/d/b", 2, 2);
    if (!suite.can->directories) {
        return;
    }
    assert_int_equal(ufs_mkdir(suite.ufs, at("/a"), NULL, &suite.err), ALX_ALREADY_EXISTS);
    assert_int_equal(ufs_mkdir(suite.ufs, at("/a/b"), NULL, &suite.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_create(suite.ufs, at("/a/b"), NULL, &writer, &suite.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_create(suite.ufs, at("/d"), NULL, &writer, &suite.err),
                     ALX_ALREADY_EXISTS);
    assert_int_equal(rename_path(at("/a"), at("/absent/a")), ALX_NOT_FOUND);
    assert_int_not_equal(rename_path(at("/a"), at("/d")), ALX_OK);
    assert_is("/a", 1, 1);
    assert_is("/d/b", 2, 2);
}

/* What is set is kept, as far as the store can; the rest is always the same. */
static void attributes_are_kept_or_stay(void **state)
{
    const struct ufs_attributes first = {.mode = 0640, .mtime_ns = 1500000000000000000};
    const struct ufs_attributes then = {.mode = 0600, .mtime_ns = 1600000001000000000};
    struct ufs_status before, after;
    struct ufs_writer *writer;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), &first, &writer, &suite.err));
    ASSERT_OK(ufs_commit(writer, NULL, &suite.err));
    before = status_of("/a");
    ASSERT_OK(ufs_set_attributes(suite.ufs, at("/a"), &then, &suite.err));
    after = status_of("/a");
    if (suite.can->modes) {
        assert_int_equal(before.mode, 0640);
        assert_int_equal(after.mode, 0600);
    } else {
        assert_int_equal(after.mode, before.mode);
    }
    if (suite.can->times) {
        assert_int_equal(before.mtime_ns, first.mtime_ns);
        assert_int_equal(after.mtime_ns, then.mtime_ns);
    } else {
        assert_int_equal(after.mtime_ns, before.mtime_ns);
    }
    if (!suite.can->modes && !suite.can->times) {
        assert_same(&before, &after);
    }
}

static void links_are_links(void **state)
{
    char text[LIMIT_PATH_BYTES + 1];

    (void)state;
    if (!suite.can->links) {
        assert_int_equal(ufs_symlink(suite.ufs, "x", at("/l"), NULL, &suite.err),
                         ALX_UNIMPLEMENTED);
        return;
    }
    put("/d/a", 1, 1);
    ASSERT_OK(ufs_symlink(suite.ufs, "d", at("/l"), NULL, &suite.err));
    assert_int_equal(status_of("/l").type, UFS_LINK);
    ASSERT_OK(ufs_read_link(suite.ufs, at("/l"), text, &suite.err));
    assert_string_equal(text, "d");
    list(suite.ufs, at(""));
    assert_string_equal(listed("l")->link, "d");
    assert_absent("/l/a"); /* nobody goes through it */
    ASSERT_OK(ufs_delete(suite.ufs, at("/l"), UFS_LINK, &suite.err));
    assert_is("/d/a", 1, 1);
}

/* --- What another process puts in its place --- */

/* "/d/a" */
static struct ufs_hidden hidden_file(void)
{
    static char hidden[128], path[128];

    (void)snprintf(hidden, sizeof(hidden), "%s", at("/d/.alluxio_tmp.00000000000000aa"));
    (void)snprintf(path, sizeof(path), "%s", at("/d/a"));
    return (struct ufs_hidden){.hidden = hidden, .path = path};
}

/* By a worker, who knows the store by a handle of its own. */
static void write_hidden(struct ufs_hidden *file, size_t bytes, unsigned version,
                         char ticket[UFS_TICKET_BYTES])
{
    struct ufs_writer *writer;
    struct ufs_status status;
    struct ufs *worker;

    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &worker, &suite.err));
    ASSERT_OK(ufs_create_hidden(worker, file, NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, bytes, version, &suite.err));
    ASSERT_OK(ufs_commit_hidden(writer, &status, ticket, &suite.err));
    assert_int_equal(status.length_bytes, bytes);
    file->ticket = ticket;
    ufs_close(worker);
}

static void a_hidden_file_is_seen_when_it_is_published(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    put("/d/a", 100, 1);
    for (unsigned version = 2; version < 4; version++) { /* small, and in several parts */
        size_t bytes = version == 2 ? 200 : LARGE_BYTES;

        write_hidden(&file, bytes, version, ticket);
        list(suite.ufs, at("/d"));
        assert_int_equal(listing.count, 1);
        assert_is("/d/a", version == 2 ? 100 : 200, version - 1);
        ASSERT_OK(ufs_publish(suite.ufs, &file, &suite.err));
        assert_is("/d/a", bytes, version);
        /* A master that had no answer asks again. */
        assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err),
                         ticket[0] != '\0' ? ALX_OK : ALX_NOT_FOUND);
        assert_is("/d/a", bytes, version);
    }
}

static bool pass_over(void *context, const char *name, const struct ufs_status *status)
{
    (void)context;
    (void)name;
    (void)status;
    return true;
}

static void a_hidden_file_that_nobody_wants_goes_with_a_later_listing(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];
    struct ufs_status status;
    struct ufs *master;

    (void)state;
    if (!ufs_capabilities(suite.ufs)->renames) {
        return; /* there it is an upload */
    }
    put("/d/a", 1, 1);
    write_hidden(&file, 10, 1, ticket);
    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &master, &suite.err));
    ufs_remove_leftovers(master, 10 * 3600000u);
    for (int i = 0; i < 2; i++) {
        ASSERT_OK(ufs_list(master, at("/d"), pass_over, NULL, &suite.err));
        ASSERT_OK(ufs_stat(master, file.hidden, &status, &suite.err));
    }
    ufs_remove_leftovers(master, 1);
    for (int i = 0; ufs_stat(master, file.hidden, &status, &suite.err) != ALX_NOT_FOUND; i++) {
        assert_in_range(i, 0, 1000);
        (void)usleep(10000);
        ASSERT_OK(ufs_list(master, at("/d"), pass_over, NULL, &suite.err));
    }
    ufs_close(master);
}

static void a_discarded_file_is_never_seen(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    write_hidden(&file, 100, 1, ticket);
    ufs_discard(suite.ufs, &file);
    assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err), ALX_NOT_FOUND);
    assert_absent("/d/a");
    /* What nobody discards does not keep its directory. */
    write_hidden(&file, 100, 1, ticket);
    ASSERT_OK(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err));
    assert_absent("/d");
}

/* The file got another name while it was written. */
static void a_hidden_file_is_published_elsewhere_or_written_again(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    write_hidden(&file, 100, 1, ticket);
    file.path = at("/b");
    if (ticket[0] == '\0') {
        ASSERT_OK(ufs_publish(suite.ufs, &file, &suite.err));
        assert_is("/b", 100, 1);
    } else {
        assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err), ALX_ABORTED);
        assert_absent("/b");
        ufs_discard(suite.ufs, &file);
    }
    assert_absent("/d/a");
}

static void space_is_told_or_unknown(void **state)
{
    int64_t total, used;

    (void)state;
    ASSERT_OK(ufs_space(suite.ufs, &total, &used, &suite.err));
    assert_true(total >= -1 && used >= -1);
}

/* --- Options --- */

static void usage(void)
{
    (void)fprintf(stderr, "ufs_test_ufs_suite [--few] [--made-by URI] URI [KEY=VALUE ...]\n");
    exit(2);
}

static void take_arguments(char **arguments)
{
    const char *made_by = NULL;

    if (arguments[0] != NULL && strcmp(arguments[0], "--few") == 0) {
        suite.listed = FEW;
        arguments++;
    }
    if (arguments[0] != NULL && strcmp(arguments[0], "--made-by") == 0) {
        made_by = arguments[1];
        arguments += made_by == NULL ? 1 : 2;
    }
    if (arguments[0] == NULL || arguments[0][0] == '-') {
        usage();
    }
    suite.uri = *arguments++;
    for (; *arguments != NULL; arguments++) {
        char *value = strchr(*arguments, '=');

        if (value == NULL || suite.option_count == OPTIONS_MAX) {
            usage();
        }
        *value = '\0';
        suite.options[suite.option_count++] =
            (struct ufs_option){.key = *arguments, .value = value + 1};
    }
    if (ufs_open(suite.uri, suite.options, suite.option_count, &suite.ufs, &suite.err) != ALX_OK ||
        (made_by != NULL && ufs_open(made_by, NULL, 0, &suite.maker, &suite.err) != ALX_OK)) {
        (void)fprintf(stderr, "%s\n", suite.err.message);
        exit(1);
    }
    suite.can = ufs_capabilities(suite.ufs);
    if (made_by == NULL && !suite.can->changes) {
        usage();
    }
    suite.maker = made_by == NULL ? suite.ufs : suite.maker;
}

int main(int count, char **arguments)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest reading[] = {
        TEST(a_file_has_the_same_status_everywhere),
        TEST(a_directory_has_the_same_status_everywhere),
        TEST(what_is_absent_is_not_found),
        TEST(an_empty_file_is_a_file),
        TEST(a_large_file_is_read_anywhere_by_many_at_once),
        TEST(a_reader_never_mixes_two_versions),
        TEST(a_listing_of_several_pages_has_each_name_once),
        TEST(odd_names_are_names),
        TEST(a_directory_is_not_its_neighbours),
        TEST(space_is_told_or_unknown),
    };
    const struct CMUnitTest writing[] = {
        TEST(names_of_255_bytes_work_everywhere),
        TEST(a_file_is_there_whole_or_not_at_all),
        TEST(of_two_writers_the_last_one_wins),
        TEST(zeros_need_no_data),
        TEST(a_directory_stays_until_it_is_deleted),
        TEST(what_others_remove_is_made_again),
        TEST(asking_for_the_right_to_write_changes_nothing),
        TEST(only_an_empty_directory_is_deleted),
        TEST(many_files_are_deleted_at_once),
        TEST(a_renamed_file_takes_the_place_of_another),
        TEST(a_renamed_directory_takes_all_along),
        TEST(a_copy_ends_without_the_originals_or_without_itself),
        TEST(files_and_directories_do_not_share_names),
        TEST(attributes_are_kept_or_stay),
        TEST(links_are_links),
        TEST(a_hidden_file_is_seen_when_it_is_published),
        TEST(a_hidden_file_that_nobody_wants_goes_with_a_later_listing),
        TEST(a_discarded_file_is_never_seen),
        TEST(a_hidden_file_is_published_elsewhere_or_written_again),
    };
#undef TEST
    char local[] = "/tmp/alx-suite-XXXXXX";
    int failed;

    if (count < 2) {
        assert_non_null(mkdtemp(local));
        take_arguments((char *[]){local, NULL});
    } else {
        take_arguments(arguments + 1);
    }
    failed = cmocka_run_group_tests_name("reading", reading, NULL, NULL);
    if (suite.can->changes) {
        failed += cmocka_run_group_tests_name("writing", writing, NULL, NULL);
    }
    if (suite.maker != suite.ufs) {
        ufs_close(suite.maker);
    }
    ufs_close(suite.ufs);
    free(listing.entries);
    if (count < 2) {
        remove_tree(local);
    }
    return failed;
}
