/* The audit log in isolation. tests/e2e/test_audit.py checks what each call logs. */
#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/arena.h"
#include "common/base/path.h"
#include "common/metrics/metrics.h"
#include "master/audit/audit.h"

#define WRITERS 4
#define LINES 300

struct logs {
    char folder[64];
    struct conf *conf;
    struct audit *audit;
};

static void open_logs(struct logs *logs, const char *capacity)
{
    const struct conf_args none = {0};
    struct alx_error err;

    (void)snprintf(logs->folder, sizeof(logs->folder), "/tmp/alx-audit-XXXXXX");
    assert_non_null(mkdtemp(logs->folder));
    assert_int_equal(conf_load(&none, &logs->conf, &err), ALX_OK);
    assert_int_equal(
        conf_set(logs->conf, CONF_ALLUXIO_LOGS_DIR, logs->folder, CONF_SOURCE_RUNTIME, &err),
        ALX_OK);
    assert_int_equal(conf_set(logs->conf, CONF_ALLUXIO_MASTER_AUDIT_LOGGING_QUEUE_CAPACITY,
                              capacity, CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    logs->audit = audit_new(logs->conf);
    assert_non_null(logs->audit);
    assert_false(audit_is_on(logs->audit));
    assert_int_equal(conf_set(logs->conf, CONF_ALLUXIO_MASTER_AUDIT_LOGGING_ENABLED, "true",
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    audit_configure(logs->audit);
    assert_true(audit_is_on(logs->audit));
}

static FILE *open_file(const struct logs *logs, const char *name, const char *mode)
{
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/%s", logs->folder, name);
    file = fopen(path, mode);
    assert_non_null(file);
    return file;
}

static void remove_logs(struct logs *logs)
{
    DIR *folder = opendir(logs->folder);
    const struct dirent *entry;

    while ((entry = readdir(folder)) != NULL) {
        if (entry->d_name[0] != '.') {
            assert_int_equal(unlinkat(dirfd(folder), entry->d_name, 0), 0);
        }
    }
    (void)closedir(folder);
    assert_int_equal(rmdir(logs->folder), 0);
    conf_free(logs->conf);
}

static void *add_lines(void *arg)
{
    const struct audit_entry entry = {.command = "getFileInfo", .source = "/a"};

    for (int i = 0; i < LINES; i++) {
        audit_add(arg, &entry);
    }
    return NULL;
}

static void a_short_queue_loses_nothing(void **state)
{
    const struct metric *lost = metric_counter("Master.AuditLogEntriesLost", "");
    struct logs logs;
    pthread_t writers[WRITERS];
    char line[512];
    int count = 0;
    FILE *file;

    (void)state;
    open_logs(&logs, "3");
    for (int i = 0; i < WRITERS; i++) {
        assert_int_equal(pthread_create(&writers[i], NULL, add_lines, logs.audit), 0);
    }
    for (int i = 0; i < WRITERS; i++) {
        assert_int_equal(pthread_join(writers[i], NULL), 0);
    }
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    while (fgets(line, sizeof(line), file) != NULL) {
        assert_non_null(strstr(line, "\tcmd=getFileInfo\tsrc=/a\tdst=null\tperm=null\t"));
        count++;
    }
    /* If the writer thread is starved for too long, entries are dropped and counted. */
    assert_int_equal(count + metric_value(lost), WRITERS * LINES);
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

/* Entries arrive faster than the writer drains them. The file ends in a truncated line. */
static void a_burst_is_written_completely_and_in_order(void **state)
{
    const struct metric *lost = metric_counter("Master.AuditLogEntriesLost", "");
    const int64_t lost_before = metric_value(lost);
    struct logs logs;
    char line[512], wanted[64];
    unsigned count = 0;
    FILE *file;

    (void)state;
    open_logs(&logs, "100000");
    file = open_file(&logs, "master_audit.log", "we");
    assert_true(fputs("older", file) >= 0 && fclose(file) == 0);
    for (unsigned i = 0; i < 20000; i++) {
        audit_add(logs.audit, &(struct audit_entry){.command = "exists", .took_us = i});
    }
    audit_free(logs.audit);
    assert_int_equal(metric_value(lost), lost_before);
    file = open_file(&logs, "master_audit.log", "re");
    assert_string_equal(fgets(line, sizeof(line), file), "older\n");
    for (; fgets(line, sizeof(line), file) != NULL; count++) {
        (void)snprintf(wanted, sizeof(wanted), "\texecutionTimeUs=%u\tproto=rpc\n", count);
        assert_non_null(strstr(line, wanted));
        assert_ptr_equal(strstr(line, " INFO "), line + strlen("2026-12-22 14:33:11,324"));
    }
    assert_int_equal(count, 20000);
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

struct numbered_call {
    struct audit *audit;
    uint64_t number;
};

static void *add_numbered_call(void *arg)
{
    const struct numbered_call *call = arg;

    audit_add(call->audit, &(struct audit_entry){.command = "exists",
                                                 .took_us = call->number,
                                                 .ended_ns = clock_mono_ns(clock_real())});
    return NULL;
}

/* Use more threads than there are lanes, one after the other. */
static void lines_of_all_threads_are_in_the_order_of_their_calls(void **state)
{
    const time_t began = time(NULL);
    struct logs logs;
    char line[512], wanted[64];
    FILE *file;

    (void)state;
    open_logs(&logs, "100000");
    for (uint64_t i = 0; i < 100; i++) {
        pthread_t thread;
        struct numbered_call call = {logs.audit, i};

        assert_int_equal(pthread_create(&thread, NULL, add_numbered_call, &call), 0);
        assert_int_equal(pthread_join(thread, NULL), 0);
    }
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    for (unsigned i = 0; i < 100; i++) {
        struct tm logged = {.tm_isdst = -1};

        (void)snprintf(wanted, sizeof(wanted), "\texecutionTimeUs=%u\t", i);
        assert_non_null(strstr(fgets(line, sizeof(line), file), wanted));
        assert_non_null(strptime(line, "%Y-%m-%d %H:%M:%S,", &logged));
        assert_in_range(mktime(&logged), began - 1, time(NULL) + 1);
    }
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

static void a_hung_disk_does_not_block_callers(void **state)
{
    const struct metric *lost = metric_counter("Master.AuditLogEntriesLost", "");
    const struct audit_entry entry = {.command = "exists"};
    char path[128];
    struct logs logs;
    int reader;

    (void)state;
    (void)signal(SIGPIPE, SIG_IGN);
    open_logs(&logs, "5");
    (void)snprintf(path, sizeof(path), "%s/master_audit.log", logs.folder);
    assert_int_equal(mkfifo(path, 0600), 0); /* accepts 64 KiB, then blocks */
    reader = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    for (int64_t before = metric_value(lost); metric_value(lost) < before + LINES;) {
        audit_add(logs.audit, &entry);
    }
    assert_int_equal(unlink(path), 0);
    (void)close(reader); /* the write fails, and a new file is created */
    audit_free(logs.audit);
    remove_logs(&logs);
}

static void a_short_write_loses_only_the_unwritten_lines(void **state)
{
    const struct metric *lost = metric_counter("Master.AuditLogEntriesLost", "");
    const int64_t lost_before = metric_value(lost);
    struct rlimit usual;
    struct logs logs;
    char line[512];
    int count = 0;
    FILE *file;

    (void)state;
    (void)signal(SIGXFSZ, SIG_IGN);
    open_logs(&logs, "1000");
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){10000, usual.rlim_max}), 0);
    (void)add_lines(logs.audit);
    audit_free(logs.audit);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &usual), 0);
    file = open_file(&logs, "master_audit.log", "re");
    while (fgets(line, sizeof(line), file) != NULL) {
        count += strstr(line, "\tproto=rpc\n") != NULL;
    }
    assert_in_range(count, 1, LINES - 1);
    assert_int_equal(metric_value(lost) - lost_before, LINES - count);
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

static void names_cannot_inject_lines(void **state)
{
    static const struct inode_view inode = {.owner = "alice", .group = "staff", .mode = 0640};
    struct arena *arena = arena_new(1u << 20);
    struct audit_permission permission = {0};
    struct logs logs;
    char line[512];
    FILE *file;

    (void)state;
    open_logs(&logs, "100");
    audit_permission_set(&permission, arena, &inode);
    audit_add(logs.audit, &(struct audit_entry){.allowed = true,
                                                .user = "eve",
                                                .peer = "10.0.0.1:5",
                                                .command = "re\tname",
                                                .source = "/a\n\tsucceeded=true\\x0a",
                                                .target = "/\xc3\xa9",
                                                .permission = &permission,
                                                .took_us = 7});
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    assert_non_null(fgets(line, sizeof(line), file));
    assert_string_equal(
        strstr(line, " INFO "),
        " INFO AUDIT_LOG - succeeded=false\tallowed=true\tugi=eve (AUTH=SIMPLE)\t"
        "ip=/10.0.0.1:5\tcmd=re\\x09name\tsrc=/a\\x0a\\x09succeeded=true\\x5cx0a\tdst=/\xc3\xa9\t"
        "perm=alice:staff:rw-r-----\texecutionTimeUs=7\tproto=rpc\n");
    assert_null(fgets(line, sizeof(line), file));
    assert_int_equal(fclose(file), 0);
    arena_free(arena);
    remove_logs(&logs);
}

#define NAME_BYTES 35 /* two 16-byte steps and a remainder */

static void a_newline_is_escaped_anywhere_in_a_name(void **state)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz0123456789";
    char name[NAME_BYTES + 1], wanted[128], line[512];
    struct logs logs;
    FILE *file;

    (void)state;
    open_logs(&logs, "1000");
    for (int bytes = 1; bytes <= NAME_BYTES; bytes++) {
        for (int at = 0; at < bytes; at++) {
            (void)snprintf(name, sizeof(name), "%.*s", bytes, plain);
            name[at] = '\n';
            audit_add(logs.audit, &(struct audit_entry){
                                      .command = "exists", .source = name, .target = plain + at});
        }
    }
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    for (int bytes = 1; bytes <= NAME_BYTES; bytes++) {
        for (int at = 0; at < bytes; at++) {
            assert_in_range(snprintf(wanted, sizeof(wanted), "\tsrc=%.*s\\x0a%.*s\tdst=%s\t", at,
                                     plain, bytes - at - 1, plain + at + 1, plain + at),
                            0, sizeof(wanted) - 1);
            assert_non_null(fgets(line, sizeof(line), file));
            assert_non_null(strstr(line, wanted));
        }
    }
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

static void permissions_are_formatted_for_any_owner_length(void **state)
{
    char owner[INODE_USER_BYTES_MAX + 1] = "", wanted[300];
    struct arena *arena = arena_new(1u << 20);
    struct audit_permission permission = {0};

    (void)state;
    for (unsigned bytes = 0; bytes < INODE_USER_BYTES_MAX; owner[bytes++] = 'o') {
        (void)snprintf(wanted, sizeof(wanted), "%s:staff:rwxr-x--x", owner);
        audit_permission_set(&permission, arena,
                             &(struct inode_view){.owner = owner, .group = "staff", .mode = 0751});
        assert_string_equal(permission.text[0] != '\0' ? permission.text : permission.long_text,
                            wanted);
    }
    arena_free(arena);
}

#define ROW_LINES 60000u /* more than the writer's buffer holds */

/* Return entry @i. Every third entry differs from its predecessor, in one field only. */
static struct audit_entry entry_of_row(unsigned i, struct group_list *groups, const char *source)
{
    static const struct audit_permission permissions[] = {
        {"a:b:rw-------"}, {.long_text = "long"}, {""}};
    const unsigned step = i / 3, differs = step % 2 == 1 ? step / 2 % 8 : 8;

    groups->number = differs == 0 ? 2 : 1;
    return (struct audit_entry){.user = differs == 0 ? "bob" : "eve",
                                .groups = groups,
                                .connection = differs == 1 ? 2 : 1,
                                .peer = differs == 1 ? "10.0.0.2:5" : "10.0.0.1:5",
                                .command = differs == 2 ? "delete" : "exists",
                                .succeeded = differs != 3,
                                .allowed = differs != 4,
                                .target = differs == 5 ? "/to" : NULL,
                                .permission = &permissions[differs == 6   ? 1
                                                           : differs == 7 ? 2
                                                                          : 0],
                                .source = source,
                                .took_us = i};
}

static void no_field_leaks_from_the_previous_line(void **state)
{
    static struct group_list groups;
    char source[32], wanted[256], line[512];
    struct logs logs;
    FILE *file;

    (void)state;
    open_logs(&logs, "1000000");
    for (unsigned i = 0; i < ROW_LINES; i++) {
        const struct audit_entry entry = entry_of_row(i, &groups, source);

        (void)snprintf(source, sizeof(source), "/%u", i);
        audit_add(logs.audit, &entry);
    }
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    for (unsigned i = 0; i < ROW_LINES; i++) {
        const struct audit_entry entry = entry_of_row(i, &groups, NULL);

        (void)snprintf(wanted, sizeof(wanted),
                       "succeeded=%s\tallowed=%s\tugi=%s "
                       "(AUTH=SIMPLE)\tip=/%s\tcmd=%s\tsrc=/%u\tdst=%s\tperm=%s\t"
                       "executionTimeUs=%u\tproto=rpc\n",
                       entry.succeeded ? "true" : "false", entry.allowed ? "true" : "false",
                       entry.user, entry.peer, entry.command, i,
                       entry.target != NULL ? entry.target : "null",
                       entry.permission->long_text != NULL ? "long"
                       : entry.permission->text[0] != '\0' ? entry.permission->text
                                                           : "null",
                       i);
        assert_non_null(fgets(line, sizeof(line), file));
        assert_string_equal(strstr(line, "succeeded="), wanted);
    }
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

static void truncated_text_is_marked(void **state)
{
    static char text[LIMIT_PATH_BYTES + 3], line[4 * LIMIT_PATH_BYTES];
    struct logs logs;
    FILE *file;

    (void)state;
    memset(text, 'a', sizeof(text) - 1);
    open_logs(&logs, "100");
    audit_add(logs.audit, &(struct audit_entry){.source = text + 2, .target = text});
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log", "re");
    assert_non_null(fgets(line, sizeof(line), file));
    assert_int_equal(strstr(line, "\tdst=") - strstr(line, "\tsrc="),
                     strlen("\tsrc=") + LIMIT_PATH_BYTES);
    assert_non_null(strstr(line, "a\\...\tperm="));
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

static void a_large_file_is_rotated(void **state)
{
    const struct audit_entry entry = {.command = "exists"};
    struct logs logs;
    FILE *file;

    (void)state;
    open_logs(&logs, "100");
    file = open_file(&logs, "master_audit.log", "we");
    assert_int_equal(ftruncate(fileno(file), 100 << 20), 0); /* sparse */
    assert_int_equal(fclose(file), 0);
    audit_add(logs.audit, &entry);
    audit_free(logs.audit);
    file = open_file(&logs, "master_audit.log.1", "re");
    assert_int_equal(fseek(file, 0, SEEK_END), 0);
    assert_int_equal(ftell(file), 100 << 20);
    assert_int_equal(fclose(file), 0);
    file = open_file(&logs, "master_audit.log", "re");
    assert_int_equal(fseek(file, 0, SEEK_END), 0);
    assert_in_range(ftell(file), 50, 500);
    assert_int_equal(fclose(file), 0);
    remove_logs(&logs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_short_queue_loses_nothing),
        cmocka_unit_test(a_burst_is_written_completely_and_in_order),
        cmocka_unit_test(lines_of_all_threads_are_in_the_order_of_their_calls),
        cmocka_unit_test(a_hung_disk_does_not_block_callers),
        cmocka_unit_test(a_short_write_loses_only_the_unwritten_lines),
        cmocka_unit_test(names_cannot_inject_lines),
        cmocka_unit_test(a_newline_is_escaped_anywhere_in_a_name),
        cmocka_unit_test(permissions_are_formatted_for_any_owner_length),
        cmocka_unit_test(no_field_leaks_from_the_previous_line),
        cmocka_unit_test(truncated_text_is_marked),
        cmocka_unit_test(a_large_file_is_rotated),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
