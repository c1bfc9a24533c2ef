/* The Raft log in RocksDB: what is read back after changes, torn writes and damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/random.h"
#include "master/journal/log_db.h"

#define MIB (1u << 20)

static char folder[64];
static struct quorum_members members;
static struct log_db *db;
static struct log_state stored;
static struct journal_log entries;
static struct alx_error err;

static void must(enum alx_code code)
{
    if (code != ALX_OK) {
        fail_msg("%s", err.message);
    }
}

static enum alx_code close_and_read(void)
{
    log_db_close(db);
    db = NULL;
    return log_db_read(folder, &stored, &entries, &err);
}

static void reopen(void)
{
    must(close_and_read());
    must(log_db_open(folder, &stored, &db, &err));
}

static int set_up(void **state)
{
    (void)state;
    (void)strcpy(folder, "/dev/shm/log-XXXXXX");
    assert_non_null(mkdtemp(folder));
    members = (struct quorum_members){0};
    must(quorum_members_add(&members, 7, "host:1", true, &err));
    must(log_db_create(folder, &members, &err));
    journal_log_init(&entries, 1, 0);
    reopen();
    must(log_db_vote(db, 5, 7, &err));
    return 0;
}

static int tear_down(void **state)
{
    char command[80];

    (void)state;
    log_db_close(db);
    db = NULL;
    journal_log_deinit(&entries);
    (void)snprintf(command, sizeof(command), "rm -r %s", folder);
    return system(command);
}

/* Write the entries from @first to @last, one per write. They are incompressible. */
static void append(uint64_t first, uint64_t last, uint64_t term, uint32_t bytes)
{
    struct log_entry entry = {
        .term = term, .kind = LOG_COMMANDS, .bytes = bytes, .data = malloc(bytes)};
    struct log_write write = {.first_index = first, .entries = &entry, .count = 1};

    random_fill(entry.data, bytes);
    for (; write.first_index <= last; write.first_index++) {
        must(log_db_write(db, &write, &err));
    }
    free(entry.data);
}

static void put_manifest(uint64_t index, uint64_t last_index, bool replaces_log)
{
    struct manifest manifest = {.checkpoint = {.applied_index = index, .bytes = 9, .crc = 8},
                                .term = 4,
                                .members = members,
                                .members_index = 1};
    struct log_write write = {
        .first_index = last_index + 1, .manifest = &manifest, .replaces_log = replaces_log};

    must(log_db_write(db, &write, &err));
}

/* Return the total size of the matching files, and the path of the largest. */
static size_t find_files(const char *pattern, char out_largest[128])
{
    size_t total = 0, largest = 0;
    struct stat status;
    glob_t found;

    (void)snprintf(out_largest, 128, "%s/%s", folder, pattern);
    (void)glob(out_largest, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        size_t bytes = stat(found.gl_pathv[i], &status) == 0 ? (size_t)status.st_size : 0;

        total += bytes;
        if (bytes > largest) {
            largest = bytes;
            (void)snprintf(out_largest, 128, "%s", found.gl_pathv[i]);
        }
    }
    globfree(&found);
    return total;
}

static void flip_byte(const char *path, size_t offset)
{
    int fd = open(path, O_RDWR);
    uint8_t byte;

    assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
    byte ^= 0x5a;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)offset), 1);
    assert_int_equal(close(fd), 0);
}

/* Trim until the tables have shrunk. Flushes and compactions run in the background. */
static void wait_for_tables_below(size_t bytes)
{
    uint64_t end_ms = clock_mono_ms(clock_real()) + 60000;
    char path[128];

    while (log_db_trim(db), find_files("*.sst", path) >= bytes) {
        assert_true(clock_mono_ms(clock_real()) < end_ms);
        (void)usleep(1000);
    }
}

static void a_truncation_replaces_the_suffix_atomically(void **state)
{
    char path[128];
    size_t bytes;

    (void)state;
    append(2, 20, 2, 100);
    reopen();
    append(10, 10, 3, 100);
    must(close_and_read());
    assert_int_equal(stored.last_index, 10);
    assert_int_equal(journal_log_term(&entries, 9), 2);
    assert_int_equal(journal_log_term(&entries, 10), 3);
    bytes = find_files("*.log", path);
    assert_int_equal(truncate(path, (off_t)bytes - 50), 0);
    must(close_and_read());
    assert_int_equal(stored.last_index, 20);
    assert_int_equal(journal_log_term(&entries, 10), 2);
}

static void the_log_starts_after_the_previous_checkpoint(void **state)
{
    (void)state;
    append(2, 20, 4, 100);
    put_manifest(5, 20, false);
    put_manifest(15, 20, false);
    reopen();
    assert_int_equal(stored.term, 5);
    assert_int_equal(stored.voted_for, 7);
    assert_int_equal(stored.newest.checkpoint.applied_index, 15);
    assert_int_equal(stored.newest.checkpoint.crc, 8);
    assert_string_equal(stored.newest.members.all[0].address, "host:1");
    assert_true(log_state_has_fallback(&stored));
    assert_int_equal(entries.first_index, 6);
    assert_int_equal(entries.before_term, 4);
    assert_int_equal(stored.last_index, 20);
}

static void an_installed_checkpoint_replaces_a_longer_or_shorter_log(void **state)
{
    (void)state;
    append(2, 20, 2, 100);
    for (uint64_t index = 10; index <= 1000; index *= 100) {
        put_manifest(index, 0, true);
        reopen();
        assert_int_equal(entries.count, 0);
        assert_int_equal(stored.last_index, index);
        assert_false(log_state_has_fallback(&stored));
        append(index + 1, index + 2, 5, 100);
    }
    must(close_and_read());
    assert_int_equal(entries.count, 2);
}

static void trimming_and_truncation_free_disk_space(void **state)
{
    char path[128];

    (void)state;
    append(2, 41, 2, MIB);
    reopen();
    assert_true(find_files("*.sst", path) > 40 * MIB);
    put_manifest(25, 41, false);
    put_manifest(26, 41, false);
    wait_for_tables_below(20 * MIB);
    append(27, 28, 3, 100);
    wait_for_tables_below(2 * MIB);
    must(close_and_read());
    assert_int_equal(entries.first_index, 26);
    assert_int_equal(stored.last_index, 28);
}

/* Otherwise each sync would also have to write the file's size. */
static void writes_do_not_grow_the_wal(void **state)
{
    char path[128];
    size_t bytes = find_files("*.log", path);

    (void)state;
    append(2, 20, 2, 1000);
    assert_int_equal(find_files("*.log", path), bytes);
}

static void only_the_last_write_may_be_torn(void **state)
{
    char path[128];
    size_t bytes;

    (void)state;
    reopen();
    append(2, 41, 2, 1000); /* more than one of RocksDB's 32 KiB blocks */
    must(close_and_read());
    bytes = find_files("*.log", path);
    for (size_t offset = 4; offset < bytes - 1100; offset += 1500) {
        flip_byte(path, offset);
        assert_int_equal(close_and_read(), ALX_DATA_LOSS);
        assert_non_null(strstr(err.message, "are missing"));
        flip_byte(path, offset);
    }
    flip_byte(path, bytes - 500);
    reopen();
    assert_int_equal(stored.last_index, 40);
    append(41, 42, 3, 100);
    reopen();
    assert_int_equal(stored.last_index, 42);
}

static void a_missing_or_damaged_file_is_data_loss(void **state)
{
    static const char *const patterns[] = {"*.log", "CURRENT", "MANIFEST-*", "*.sst"};
    char path[128], aside[128];
    size_t bytes;

    (void)state;
    append(2, 41, 2, 1000);
    reopen();
    append(42, 81, 2, 100);
    must(close_and_read());
    (void)snprintf(aside, sizeof(aside), "%s/aside", folder);
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
        bytes = find_files(patterns[i], path);
        assert_int_equal(rename(path, aside), 0);
        assert_int_equal(close_and_read(), ALX_DATA_LOSS);
        assert_int_equal(rename(aside, path), 0);
        flip_byte(path, bytes / 2);
        assert_int_equal(close_and_read(), ALX_DATA_LOSS);
        flip_byte(path, bytes / 2);
        must(close_and_read());
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_truncation_replaces_the_suffix_atomically),
        TEST(the_log_starts_after_the_previous_checkpoint),
        TEST(an_installed_checkpoint_replaces_a_longer_or_shorter_log),
        TEST(trimming_and_truncation_free_disk_space),
        TEST(writes_do_not_grow_the_wal),
        TEST(only_the_last_write_may_be_torn),
        TEST(a_missing_or_damaged_file_is_data_loss),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
