/* A backup file is either read back intact or rejected. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "master/upkeep/backup_file.h"

#define BYTES 700000u /* more than one buffer */

struct fixture {
    char folder[64];
    struct ufs *ufs;
    uint8_t *data;
    int from;
};

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

/* Write a backup of which half is compressible. */
static void fixture_init(struct fixture *f)
{
    _Atomic bool never = false;
    struct alx_error err;
    uint32_t random = 1;

    (void)snprintf(f->folder, sizeof(f->folder), "/tmp/backup-XXXXXX");
    assert_non_null(mkdtemp(f->folder));
    must(ufs_open(f->folder, NULL, 0, &f->ufs, &err), &err);
    f->data = malloc(BYTES);
    assert_non_null(f->data);
    for (size_t i = 0; i < BYTES; i++) {
        random = random * 1664525u + 1013904223u;
        f->data[i] = i < BYTES / 2 ? (uint8_t)(random >> 24) : 7;
    }
    f->from = open(f->folder, O_TMPFILE | O_RDWR, 0600);
    assert_int_equal(write(f->from, f->data, BYTES), BYTES);
    must(backup_file_write(f->ufs, "/deep/er/b.gz", f->from, &never, &err), &err);
}

static void fixture_end(struct fixture *f)
{
    char command[128];

    (void)close(f->from);
    ufs_close(f->ufs);
    free(f->data);
    (void)snprintf(command, sizeof(command), "rm -rf %s", f->folder);
    assert_int_equal(system(command), 0);
}

static enum alx_code read_back(struct fixture *f, struct alx_error *err)
{
    uint8_t *data = malloc(BYTES);
    int fd = open(f->folder, O_TMPFILE | O_RDWR, 0600);
    enum alx_code code = backup_file_read(f->ufs, "/deep/er/b.gz", fd, err);

    assert_non_null(data);
    if (code == ALX_OK) {
        assert_int_equal(pread(fd, data, BYTES, 0), BYTES);
        assert_memory_equal(data, f->data, BYTES);
    }
    (void)close(fd);
    free(data);
    return code;
}

static void a_backup_round_trips(void **state)
{
    struct ufs_status status;
    struct fixture f;
    struct alx_error err;

    (void)state;
    fixture_init(&f);
    must(read_back(&f, &err), &err);
    must(ufs_stat(f.ufs, "/deep/er/b.gz", &status, &err), &err);
    assert_true(status.length_bytes < BYTES * 6 / 10);
    assert_int_equal(status.mode, 0600); /* it may contain credentials */
    fixture_end(&f);
}

static void a_truncated_or_corrupt_backup_is_rejected(void **state)
{
    char path[128];
    struct fixture f;
    struct alx_error err;
    struct stat status;
    char byte;
    int fd;

    (void)state;
    fixture_init(&f);
    (void)snprintf(path, sizeof(path), "%s/deep/er/b.gz", f.folder);
    fd = open(path, O_RDWR);
    assert_int_equal(fstat(fd, &status), 0);
    for (off_t at = 11; at < status.st_size; at += status.st_size / 37) {
        assert_int_equal(pread(fd, &byte, 1, at), 1);
        byte ^= 0x10;
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
        assert_int_equal(read_back(&f, &err), ALX_DATA_LOSS);
        byte ^= 0x10;
        assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    }
    must(read_back(&f, &err), &err);
    for (off_t less = 1; less < status.st_size; less = less * 3 + 1) {
        assert_int_equal(ftruncate(fd, status.st_size - less), 0);
        assert_int_equal(read_back(&f, &err), ALX_DATA_LOSS);
    }
    assert_int_equal(ftruncate(fd, 0), 0);
    assert_int_equal(read_back(&f, &err), ALX_DATA_LOSS);
    (void)close(fd);
    fixture_end(&f);
}

static void a_cancelled_backup_leaves_no_file(void **state)
{
    _Atomic bool at_once = true;
    struct ufs_status status;
    struct fixture f;
    struct alx_error err;

    (void)state;
    fixture_init(&f);
    assert_int_equal(backup_file_write(f.ufs, "/c.gz", f.from, &at_once, &err), ALX_CANCELLED);
    assert_int_equal(ufs_stat(f.ufs, "/c.gz", &status, &err), ALX_NOT_FOUND);
    fixture_end(&f);
}

static void backup_names_encode_their_time(void **state)
{
    static const char *const others[] = {"alluxio-backup-2026-12-17-.gz", "alluxio-backup-.gz",
                                         "alluxio-backup-2026-12-17-5.gz.tmp", "a"};
    char name[BACKUP_NAME_BYTES];
    int64_t time_ms;

    (void)state;
    backup_name(1602619110769, name);
    assert_string_equal(name, "alluxio-backup-2020-10-13-1602619110769.gz");
    assert_true(backup_name_time(name, &time_ms));
    assert_int_equal(time_ms, 1602619110769);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        assert_false(backup_name_time(others[i], &time_ms));
    }
}

static void the_last_scheduled_time_is_today_or_yesterday(void **state)
{
    const int64_t midnight = 1602547200000, hour = 3600000;

    (void)state;
    assert_int_equal(backup_last_ms("05:00", midnight + 5 * hour), midnight + 5 * hour);
    assert_int_equal(backup_last_ms("05:00", midnight + 5 * hour - 1), midnight - 19 * hour);
    assert_int_equal(backup_last_ms("5:30", midnight + 6 * hour), midnight + 5 * hour + hour / 2);
    assert_int_equal(backup_last_ms("00:00", midnight - 1), midnight - 24 * hour);
    assert_int_equal(backup_last_ms("24:00", midnight), 0);
    assert_int_equal(backup_last_ms("5", midnight), 0);
    assert_int_equal(backup_last_ms("05:00x", midnight), 0);
}

static void retention_keeps_the_newest_backups_and_other_files(void **state)
{
    static const char *const stay[] = {"alluxio-backup-2020-10-13-5.gz",
                                       "alluxio-backup-2020-10-13-12.gz", "notes.gz",
                                       /* written while the clock was wrong */
                                       "alluxio-backup-2030-10-13-1917993600000.gz"};
    static const char *const go[] = {"alluxio-backup-2020-10-13-1.gz",
                                     "alluxio-backup-2020-10-13-4.gz"};
    struct ufs_status status;
    struct fixture f;
    struct alx_error err;
    int64_t newest_ms = -1;
    char path[128];

    (void)state;
    fixture_init(&f);
    must(backup_file_newest(f.ufs, "/not/there", 20, &newest_ms, &err), &err);
    assert_int_equal(newest_ms, 0);
    for (size_t i = 0; i < 6; i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", f.folder, i < 4 ? stay[i] : go[i - 4]);
        assert_int_equal(close(open(path, O_CREAT | O_WRONLY, 0600)), 0);
    }
    must(backup_file_newest(f.ufs, "/", 20, &newest_ms, &err), &err);
    assert_int_equal(newest_ms, 12);
    must(backup_file_retain(f.ufs, "/", 20, 2, &err), &err);
    for (size_t i = 0; i < 6; i++) {
        (void)snprintf(path, sizeof(path), "/%s", i < 4 ? stay[i] : go[i - 4]);
        assert_int_equal(ufs_stat(f.ufs, path, &status, &err), i < 4 ? ALX_OK : ALX_NOT_FOUND);
    }
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_backup_round_trips),
        cmocka_unit_test(a_truncated_or_corrupt_backup_is_rejected),
        cmocka_unit_test(a_cancelled_backup_leaves_no_file),
        cmocka_unit_test(backup_names_encode_their_time),
        cmocka_unit_test(the_last_scheduled_time_is_today_or_yesterday),
        cmocka_unit_test(retention_keeps_the_newest_backups_and_other_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
