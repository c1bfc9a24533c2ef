/* The mount against a fake cluster: the program itself, the kernel, and plain system calls. Needs
 * root and /dev/fuse; skipped elsewhere. */
#include <dirent.h>
#include <poll.h>
#include <pthread.h>
#include <sys/mman.h>

#include "mount_fixture.h"

static void read_ways(const struct fake_options *options, const char *mount_options)
{
    struct mounted mounted;

    mount_it(&mounted, options, mount_options);
    fake_cluster_add_directory(mounted.cluster, "/d");
    fake_cluster_add_file(mounted.cluster, "/d/small", 110 * 1024, 1);
    fake_cluster_add_file(mounted.cluster, "/d/large", 7 * MIB + 3, 2);
    fake_cluster_add_file(mounted.cluster, "/d/empty", 0, 3);
    for (unsigned round = 0; round < 3; round++) {
        check_file(&mounted, "d/small", 110 * 1024, 1);
        check_file(&mounted, "d/large", 7 * MIB + 3, 2);
        check_file(&mounted, "d/empty", 0, 3);
    }
    unmount_it(&mounted);
}

static void files_are_read_in_every_way(void **state)
{
    (void)state;
    if (!can_mount()) {
        skip();
    }
    read_ways(&(struct fake_options){.block_bytes = MIB}, NULL);
    read_ways(&(struct fake_options){.block_bytes = MIB}, "no_passthrough");
    read_ways(&(struct fake_options){.block_bytes = MIB}, "no_passthrough,direct_io");
    read_ways(&(struct fake_options){.block_bytes = MIB, .no_handle = true}, NULL);
    read_ways(&(struct fake_options){.block_bytes = MIB}, "ro");
    read_ways(&(struct fake_options){.block_bytes = MIB}, "ro,passthrough");
    read_ways(&(struct fake_options){.block_bytes = MIB, .no_handle = true}, "ro");
}

static void reopening_needs_no_rpc(void **state)
{
    struct mounted mounted;
    struct fake_counts before, after;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=600,entry_timeout=600");
    fake_cluster_add_file(mounted.cluster, "/small", 10000, 1);
    fake_cluster_add_file(mounted.cluster, "/f", 300000, 1);
    check_file(&mounted, "f", 300000, 1);
    check_file(&mounted, "small", 10000, 1);
    before = fake_cluster_counts(mounted.cluster);
    for (unsigned i = 0; i < 100; i++) {
        check_file(&mounted, "f", 300000, 1);
        check_file(&mounted, "small", 10000, 1);
    }
    after = fake_cluster_counts(mounted.cluster);
    assert_true(after.calls - before.calls < 20); /* the mount makes a few background calls */
    /* On a busy machine, a late reply from the master invalidates the cached metadata. */
    assert_true(after.cache_handle_opens - before.cache_handle_opens < 10);
    assert_int_equal(after.reads, 0);
    /* After a worker restart the file is opened again. */
    fake_cluster_restart_worker(mounted.cluster, NULL);
    for (long waited = 0; waited < PATIENCE_MS; waited += 5) {
        check_file(&mounted, "f", 300000, 1);
        if (fake_cluster_counts(mounted.cluster).cache_handle_opens > before.cache_handle_opens) {
            break;
        }
        pause_ms(5);
    }
    assert_true(fake_cluster_counts(mounted.cluster).cache_handle_opens >
                before.cache_handle_opens);
    unmount_it(&mounted);
}

static void directories_are_listed_whole_and_in_order(void **state)
{
    struct mounted mounted;
    struct dirent *entry;
    unsigned count = 0, dots = 0;
    struct stat status;
    long middle = 0;
    DIR *dir;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_directory(mounted.cluster, "/d");
    for (unsigned i = 0; i < 2345; i++) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/d/f%04u", i);
        fake_cluster_add_directory(mounted.cluster, path);
    }
    dir = opendir(at_mount(&mounted, "d"));
    assert_non_null(dir);
    while ((errno = 0, entry = readdir(dir)) != NULL) {
        if (entry->d_name[0] == '.') {
            dots++;
            continue;
        }
        char name[16];

        (void)snprintf(name, sizeof(name), "f%04u", count++);
        assert_string_equal(entry->d_name, name);
        if (count == 1200) {
            middle = telldir(dir);
        }
    }
    assert_int_equal(errno, 0);
    assert_int_equal(count, 2345);
    assert_int_equal(dots, 2);
    seekdir(dir, middle); /* back to a page that was discarded */
    entry = readdir(dir);
    assert_non_null(entry);
    assert_string_equal(entry->d_name, "f1200");
    rewinddir(dir);
    assert_string_equal(readdir(dir)->d_name, ".");
    (void)closedir(dir);
    assert_int_equal(stat(at_mount(&mounted, "d/f0007"), &status), 0);
    assert_true(S_ISDIR(status.st_mode));
    assert_int_equal(stat(at_mount(&mounted, "d/nothing"), &status), -1);
    assert_int_equal(errno, ENOENT);
    unmount_it(&mounted);
}

static void write_file(const struct mounted *mounted, const char *name, int flags, const char *text)
{
    int fd = open(at_mount(mounted, name), flags, 0640);

    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(close(fd), 0);
}

static void write_ways(const struct fake_options *options, const char *mount_options)
{
    struct mounted mounted;
    struct stat status;
    uint8_t want[5000] = {0};
    uint8_t *large = malloc(3 * MIB);
    int fd;

    mount_it(&mounted, options, mount_options);
    /* Create, overwrite, append and truncate. */
    write_file(&mounted, "a", O_CREAT | O_EXCL | O_WRONLY, "hello");
    assert_int_equal(stat(at_mount(&mounted, "a"), &status), 0);
    assert_int_equal(status.st_size, 5);
    assert_int_equal(status.st_mode & 07777, 0640);
    check_content(&mounted, "/a", "hello", 5);
    assert_int_equal(open(at_mount(&mounted, "a"), O_CREAT | O_EXCL | O_WRONLY, 0640), -1);
    assert_int_equal(errno, EEXIST);
    write_file(&mounted, "a", O_TRUNC | O_WRONLY, "bye");
    check_content(&mounted, "/a", "bye", 3);
    write_file(&mounted, "a", O_APPEND | O_WRONLY, "-bye");
    check_content(&mounted, "/a", "bye-bye", 7);
    assert_int_equal(truncate(at_mount(&mounted, "a"), 3), 0);
    check_content(&mounted, "/a", "bye", 3);
    assert_int_equal(truncate(at_mount(&mounted, "a"), 0), 0);
    check_content(&mounted, "/a", "", 0);
    /* An empty file. */
    fd = open(at_mount(&mounted, "e"), O_CREAT | O_WRONLY, 0600);
    assert_true(fd >= 0);
    assert_int_equal(close(fd), 0);
    check_content(&mounted, "/e", "", 0);
    /* A large file, in writes of 1 MiB. */
    fake_fill(large, 3 * MIB, 0, 7);
    fd = open(at_mount(&mounted, "l"), O_CREAT | O_WRONLY, 0600);
    for (size_t at = 0; at < 3 * MIB; at += MIB) {
        assert_int_equal(write(fd, large + at, MIB), MIB);
        assert_int_equal(fstat(fd, &status), 0);
        assert_int_equal(status.st_size, at + MIB);
    }
    assert_int_equal(fsync(fd), 0);
    assert_int_equal(close(fd), 0);
    check_content(&mounted, "/l", large, 3 * MIB);
    check_file(&mounted, "l", 3 * MIB, 7);
    if (!options->no_handle) {
        /* Random writes, read back through the same descriptor. */
        fd = open(at_mount(&mounted, "r"), O_CREAT | O_RDWR, 0600);
        assert_int_equal(pwrite(fd, "tail", 4, 4996), 4);
        assert_int_equal(pwrite(fd, "head", 4, 0), 4);
        memcpy(want, "head", 4);
        memcpy(want + 4996, "tail", 4);
        assert_int_equal(pread(fd, large, 5000, 0), 5000);
        assert_memory_equal(large, want, 5000);
        assert_int_equal(ftruncate(fd, 4998), 0);
        assert_int_equal(close(fd), 0);
        check_content(&mounted, "/r", want, 4998);
    }
    unmount_it(&mounted);
    free(large);
}

static void files_are_written_in_every_way(void **state)
{
    static const char *const must_cache[] = {"alluxio.user.file.writetype.default=MUST_CACHE",
                                             NULL};
    static const char *const through[] = {"alluxio.user.file.writetype.default=CACHE_THROUGH",
                                          NULL};

    (void)state;
    if (!can_mount()) {
        skip();
    }
    write_ways(&(struct fake_options){.extra = must_cache}, NULL);
    write_ways(&(struct fake_options){.extra = must_cache}, "no_passthrough");
    write_ways(&(struct fake_options){.extra = must_cache, .no_handle = true, .block_bytes = MIB},
               NULL);
    write_ways(&(struct fake_options){.extra = through, .no_handle = true, .block_bytes = MIB},
               NULL);
}

static void run_shell(const struct mounted *mounted, const char *commands)
{
    char line[1024];

    (void)snprintf(line, sizeof(line), "cd %s && { %s; }", mounted->point, commands);
    assert_int_equal(system(line), 0);
}

static void redirections_of_a_shell_keep_all_output(void **state)
{
    struct mounted mounted;
    const char *options[] = {NULL, "no_passthrough"};

    (void)state;
    if (!can_mount()) {
        skip();
    }
    for (unsigned i = 0; i < 2; i++) {
        mount_it(&mounted, &(struct fake_options){0}, options[i]);
        run_shell(&mounted, "(/bin/echo one; /bin/echo two) > a");
        check_content(&mounted, "/a", "one\ntwo\n", 8);
        run_shell(&mounted, "{ echo one; /bin/echo two; echo three; } > b");
        check_content(&mounted, "/b", "one\ntwo\nthree\n", 14);
        run_shell(&mounted, "echo one > c; echo two >> c; cat c c > d");
        check_content(&mounted, "/d", "one\ntwo\none\ntwo\n", 16);
        /* The opener closes first, and its child keeps writing. */
        run_shell(&mounted, "sh -c '(echo early; sleep 0.2; echo late) > e & wait'");
        check_content(&mounted, "/e", "early\nlate\n", 11);
        unmount_it(&mounted);
    }
}

static void a_duplicated_descriptor_stays_writable_after_close(void **state)
{
    struct mounted mounted;
    const char *options[] = {NULL, "no_passthrough"};

    (void)state;
    if (!can_mount()) {
        skip();
    }
    for (unsigned i = 0; i < 2; i++) {
        int fd, copy;

        mount_it(&mounted, &(struct fake_options){0}, options[i]);
        fd = open(at_mount(&mounted, "f"), O_CREAT | O_WRONLY, 0600);
        assert_int_equal(write(fd, "first ", 6), 6);
        copy = dup(fd);
        assert_int_equal(close(fd), 0); /* commits the data so far */
        check_content(&mounted, "/f", "first ", 6);
        assert_int_equal(write(copy, "second ", 7), 7);
        assert_int_equal(write(copy, "third", 5), 5);
        assert_int_equal(close(copy), 0);
        check_content(&mounted, "/f", "first second third", 18);
        unmount_it(&mounted);
    }
}

/* close(2) of another descriptor reports the failure, and the next close completes the file. */
static void an_open_writer_survives_a_failed_completion(void **state)
{
    static const char *const must_cache[] = {"alluxio.user.file.writetype.default=MUST_CACHE",
                                             NULL};
    const char *options[] = {NULL, "no_passthrough"};
    struct mounted mounted;
    char to[PATH_MAX];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    for (unsigned i = 0; i < 2; i++) {
        int fd, other;

        mount_it(&mounted, &(struct fake_options){.extra = must_cache}, options[i]);
        fake_cluster_add_file(mounted.cluster, "/there", 100, 7);
        for (unsigned round = 0; round < 4; round++) {
            static const char *const names[] = {"/f", "/there", "/g", "/there"};
            const char *name = names[round];
            size_t later = round / 2;

            fd = open(at_mount(&mounted, name), O_CREAT | O_WRONLY | O_TRUNC, 0600);
            assert_int_equal(write(fd, "first ", 6), 6);
            other = open(at_mount(&mounted, name), O_WRONLY);
            assert_true(other >= 0);
            atomic_store(&mounted.trouble->commits_fail, 1);
            assert_int_equal(close(other), -1);
            assert_int_equal(write(fd, "second", later * 6), later * 6);
            assert_int_equal(close(fd), 0);
            check_content(&mounted, name, "first second", 6 + later * 6);
        }
        /* A rename reports the failure too. */
        fd = open(at_mount(&mounted, "h"), O_CREAT | O_WRONLY, 0600);
        assert_int_equal(write(fd, "first ", 6), 6);
        atomic_store(&mounted.trouble->commits_fail, 1);
        (void)snprintf(to, sizeof(to), "%s", at_mount(&mounted, "i"));
        assert_int_equal(rename(at_mount(&mounted, "h"), to), -1);
        assert_int_equal(fsync(fd), 0);
        check_content(&mounted, "/h", "first ", 6);
        assert_int_equal(write(fd, "second", 6), 6);
        assert_int_equal(close(fd), 0);
        check_content(&mounted, "/h", "first second", 12);
        unmount_it(&mounted);
    }
}

static void namespace_operations_follow_posix(void **state)
{
    struct mounted mounted;
    struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 2000, .tv_nsec = 5000000}};
    struct statvfs space;
    struct stat status;
    char buffer[10];
    char name[300];
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    assert_int_equal(mkdir(at_mount(&mounted, "d"), 0750), 0);
    assert_int_equal(mkdir(at_mount(&mounted, "d"), 0750), -1);
    assert_int_equal(errno, EEXIST);
    write_file(&mounted, "d/f", O_CREAT | O_WRONLY, "f");
    write_file(&mounted, "d/g", O_CREAT | O_WRONLY, "g");
    assert_int_equal(rmdir(at_mount(&mounted, "d")), -1);
    assert_int_equal(errno, ENOTEMPTY);
    assert_int_equal(renameat2(AT_FDCWD, at_mount(&mounted, "d/f"), AT_FDCWD,
                               at_mount(&mounted, "d/g"), RENAME_NOREPLACE),
                     -1);
    assert_int_equal(errno, EEXIST);
    fd = open(at_mount(&mounted, "d/g"), O_RDONLY);
    assert_int_equal(rename(at_mount(&mounted, "d/f"), at_mount(&mounted, "d/g")), 0);
    assert_int_equal(read(fd, buffer, sizeof(buffer)), 1); /* the replaced file is still open */
    assert_int_equal(buffer[0], 'g');
    assert_int_equal(close(fd), 0);
    check_content(&mounted, "/d/g", "f", 1);
    assert_int_equal(stat(at_mount(&mounted, "d/f"), &status), -1);
    assert_int_equal(rename(at_mount(&mounted, "d"), at_mount(&mounted, "e")), 0);
    assert_int_equal(chmod(at_mount(&mounted, "e/g"), 0604), 0);
    assert_int_equal(utimensat(AT_FDCWD, at_mount(&mounted, "e/g"), times, 0), 0);
    assert_int_equal(stat(at_mount(&mounted, "e/g"), &status), 0);
    assert_int_equal(status.st_mode & 0777, 0604);
    assert_int_equal(status.st_mtim.tv_sec, 2000);
    assert_int_equal(status.st_mtim.tv_nsec, 5000000);
    assert_int_equal(status.st_atim.tv_sec, 1000);
    /* A file deleted while open stays readable. */
    fd = open(at_mount(&mounted, "e/g"), O_RDONLY);
    assert_int_equal(unlink(at_mount(&mounted, "e/g")), 0);
    assert_int_equal(pread(fd, buffer, sizeof(buffer), 0), 1);
    assert_int_equal(fstat(fd, &status), 0);
    assert_int_equal(close(fd), 0);
    /* A file deleted while being written does not reappear. */
    fd = open(at_mount(&mounted, "e/w"), O_CREAT | O_WRONLY, 0600);
    assert_int_equal(write(fd, "x", 1), 1);
    assert_int_equal(rename(at_mount(&mounted, "e"), at_mount(&mounted, "f")), 0);
    assert_int_equal(unlink(at_mount(&mounted, "f/w")), 0);
    assert_int_equal(close(fd), 0);
    assert_int_equal(rmdir(at_mount(&mounted, "f")), 0);
    memset(name, 'n', sizeof(name));
    name[256] = '\0';
    assert_int_equal(mkdir(at_mount(&mounted, name), 0700), -1);
    assert_int_equal(errno, ENAMETOOLONG);
    assert_int_equal(statvfs(mounted.point, &space), 0);
    assert_int_equal(space.f_blocks * space.f_frsize, 1u << 30);
    assert_int_equal(space.f_bavail * space.f_frsize, 1u << 29);
    unmount_it(&mounted);
}

static void times_set_while_writing_stay(void **state)
{
    struct mounted mounted;
    struct timespec times[2] = {{.tv_sec = 1000}, {.tv_sec = 2000}};
    struct stat status;
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fd = open(at_mount(&mounted, "f"), O_CREAT | O_WRONLY, 0600);
    assert_int_equal(write(fd, "x", 1), 1);
    assert_int_equal(futimens(fd, times), 0);
    assert_int_equal(close(fd), 0);
    assert_int_equal(stat(at_mount(&mounted, "f"), &status), 0);
    assert_int_equal(status.st_mtim.tv_sec, 2000);
    unmount_it(&mounted);
}

static void a_mapping_shows_the_file(void **state)
{
    struct mounted mounted;
    uint8_t *data;
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 300000, 5);
    for (unsigned round = 0; round < 2; round++) { /* fetched, then by passthrough */
        fd = open(at_mount(&mounted, "f"), O_RDONLY);
        data = mmap(NULL, 300000, PROT_READ, MAP_SHARED, fd, 0);
        assert_ptr_not_equal(data, MAP_FAILED);
        check_bytes(data, 300000, 0, 5);
        assert_int_equal(munmap(data, 300000), 0);
        assert_int_equal(close(fd), 0);
    }
    unmount_it(&mounted);
}

static void a_changed_file_is_reloaded(void **state)
{
    struct mounted mounted;
    struct stat status;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=0,entry_timeout=0");
    fake_cluster_add_file(mounted.cluster, "/f", 300000, 5);
    check_file(&mounted, "f", 300000, 5);
    fake_cluster_change_ufs(mounted.cluster, "/f", 90000, 6);
    assert_int_equal(stat(at_mount(&mounted, "f"), &status), 0);
    for (long waited = 0; waited < PATIENCE_MS && status.st_size != 90000; waited += 5) {
        int fd = open(at_mount(&mounted, "f"), O_RDONLY); /* triggers a metadata sync */

        (void)close(fd);
        pause_ms(5);
        (void)stat(at_mount(&mounted, "f"), &status);
    }
    assert_int_equal(status.st_size, 90000);
    check_file(&mounted, "f", 90000, 6);
    unmount_it(&mounted);
}

static void a_stuck_reader_can_be_killed(void **state)
{
    struct mounted mounted;
    pid_t child;
    int status = 0;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 30 * MIB, 5);
    fake_cluster_add_file(mounted.cluster, "/g", 100000, 6);
    check_file(&mounted, "g", 100000, 6);
    atomic_store(&mounted.trouble->handles_stall, true);
    child = fork();
    if (child == 0) {
        char buffer[100];
        int fd = open(at_mount(&mounted, "f"), O_RDONLY | O_DIRECT);

        (void)!pread(fd, buffer, sizeof(buffer), 20 * MIB);
        _exit(0);
    }
    pause_ms(100);
    check_file(&mounted, "g", 100000, 6); /* other readers are not blocked */
    assert_int_equal(kill(child, SIGKILL), 0);
    for (long waited = 0; waited < PATIENCE_MS; waited += 5) {
        if (waitpid(child, &status, WNOHANG) == child) {
            break;
        }
        pause_ms(5);
        assert_true(waited + 5 < PATIENCE_MS);
    }
    assert_true(WIFSIGNALED(status));
    atomic_store(&mounted.trouble->handles_stall, false);
    check_file(&mounted, "f", 30 * MIB, 5);
    unmount_it(&mounted);
}

struct shared_file {
    const struct mounted *mounted;
    unsigned index;
};

static void *work_in_directory(void *arg)
{
    struct shared_file *shared = arg;

    for (unsigned i = 0; i < 30; i++) {
        char name[64], text[64];

        (void)snprintf(name, sizeof(name), "t%u-%u", shared->index, i % 5);
        (void)snprintf(text, sizeof(text), "thread %u round %u", shared->index, i);
        write_file(shared->mounted, name, O_CREAT | O_TRUNC | O_WRONLY, text);
        check_file(shared->mounted, "f", 200000, 5);
        if (i % 5 == 4) {
            assert_int_equal(unlink(at_mount(shared->mounted, name)), 0);
        }
    }
    return NULL;
}

static void many_threads_work_at_once(void **state)
{
    struct mounted mounted;
    struct shared_file shared[6];
    pid_t children[6];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 200000, 5);
    /* Use processes, because cmocka's assertions are not thread-safe. */
    for (unsigned i = 0; i < 6; i++) {
        shared[i] = (struct shared_file){&mounted, i};
        children[i] = fork();
        if (children[i] == 0) {
            (void)work_in_directory(&shared[i]);
            _exit(0);
        }
    }
    for (unsigned i = 0; i < 6; i++) {
        int status = -1;

        assert_int_equal(waitpid(children[i], &status, 0), children[i]);
        assert_int_equal(status, 0);
    }
    unmount_it(&mounted);
}

static void a_dead_mount_is_mounted_again(void **state)
{
    struct mounted mounted;
    struct statvfs space;
    int ended;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 1000, 5);
    assert_int_equal(kill(mounted.pid, SIGKILL), 0);
    assert_int_equal(waitpid(mounted.pid, &ended, 0), mounted.pid);
    assert_int_equal(statvfs(mounted.point, &space), -1);
    /* The last two occur just before the kernel notices, with read(2) and io_uring respectively. */
    assert_true(errno == ENOTCONN || errno == ECONNABORTED || errno == ECANCELED);
    mounted.pid = start_program(&mounted, NULL);
    wait_mounted(&mounted);
    check_file(&mounted, "f", 1000, 5);
    unmount_it(&mounted);
}

/* Return as soon as the mount is in the mount table, without sending it a request. */
static void wait_in_table(const struct mounted *mounted)
{
    char line[2 * PATH_MAX];
    bool found = false;

    while (!found) {
        FILE *table = fopen("/proc/self/mounts", "r");
        struct pollfd change = {.events = POLLPRI};

        assert_non_null(table);
        while (!found && fgets(line, sizeof(line), table) != NULL) {
            found = strstr(line, mounted->point) != NULL;
        }
        change.fd = fileno(table);
        if (!found) {
            assert_int_equal(poll(&change, 1, PATIENCE_MS), 1);
        }
        (void)fclose(table);
    }
}

static void a_starting_mount_can_be_killed(void **state)
{
    struct mounted mounted;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    for (unsigned attempt = 0; attempt < 5; attempt++) {
        pid_t ended = 0;

        assert_int_equal(kill(mounted.pid, SIGKILL), 0);
        for (long waited = 0; ended == 0 && waited < PATIENCE_MS; waited += 5) {
            ended = waitpid(mounted.pid, NULL, WNOHANG);
            pause_ms(5);
        }
        if (ended == 0) { /* deadlocked on its own mount: abort the connection */
            (void)umount2(mounted.point, MNT_FORCE);
        }
        assert_int_equal(ended, mounted.pid);
        atomic_store(&mounted.trouble->master_silent, 0);
        mounted.pid = start_program(&mounted, NULL);
        if (attempt < 4) { /* the last mount runs undisturbed */
            wait_in_table(&mounted);
            atomic_store(&mounted.trouble->master_silent, 1000000);
            pause_ms(20);
        }
    }
    wait_mounted(&mounted);
    unmount_it(&mounted);
}

static void an_immediate_unmount_exits_cleanly(void **state)
{
    struct mounted mounted;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    for (unsigned attempt = 0; attempt < 10; attempt++) {
        int status = -1;

        assert_int_equal(umount2(mounted.point, MNT_DETACH), 0);
        assert_int_equal(waitpid(mounted.pid, &status, 0), mounted.pid);
        assert_int_equal(status, 0);
        mounted.pid = start_program(&mounted, NULL);
        wait_in_table(&mounted);
    }
    unmount_it(&mounted);
}

/* The kernel sends no RELEASE for files that are open when the mount ends. ASan checks that they
 * are freed. */
static void a_file_open_at_shutdown_is_completed(void **state)
{
    struct mounted mounted;
    char path[16];
    int status = -1;
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    for (unsigned attempt = 0; attempt < 100; attempt++) {
        (void)snprintf(path, sizeof(path), "/f%u", attempt);
        fd = open(at_mount(&mounted, path + 1), O_CREAT | O_WRONLY, 0644);
        assert_true(fd >= 0);
        assert_int_equal(write(fd, "kept", 4), 4);
        assert_int_equal(kill(mounted.pid, SIGTERM), 0);
        assert_int_equal(waitpid(mounted.pid, &status, 0), mounted.pid);
        (void)close(fd); /* the connection is gone, so the result depends on the kernel */
        if (!WIFSIGNALED(status)) {
            break;
        }
        /* The signal came before the mount had reported readiness, so it exited at once. Retry. */
        mounted.pid = start_program(&mounted, NULL);
        wait_mounted(&mounted);
    }
    assert_int_equal(status, 0);
    check_content(&mounted, path, "kept", 4);
    fake_cluster_stop(mounted.cluster);
}

static void check_error(const struct mounted *mounted, const char *arguments, const char *want)
{
    char line[2 * PATH_MAX], output[2048] = "";
    size_t count = 0;
    const char *const *overrides = fake_cluster_overrides(mounted->cluster, &count);
    FILE *pipe;
    int status;

    (void)snprintf(line, sizeof(line), "%s", mounted->program);
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(line + strlen(line), sizeof(line) - strlen(line), " -D%s", overrides[i]);
    }
    (void)snprintf(line + strlen(line), sizeof(line) - strlen(line), " %s 2>&1", arguments);
    pipe = popen(line, "r");
    assert_non_null(pipe);
    output[fread(output, 1, sizeof(output) - 1, pipe)] = '\0';
    status = pclose(pipe);
    assert_int_equal(WEXITSTATUS(status), 1);
    if (strstr(output, want) == NULL) {
        fail_msg("\"%s\" says \"%s\", not \"%s\"", arguments, output, want);
    }
}

static void usage_errors_are_explained(void **state)
{
    struct mounted mounted;
    char arguments[512];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 1000, 5);
    check_error(&mounted, "mount /nowhere/at/all /", "does not exist: create it");
    (void)snprintf(arguments, sizeof(arguments), "mount %s /", mounted.point);
    check_error(&mounted, arguments, "is already mounted");
    check_error(&mounted, "mount /etc /", "is not empty");
    check_error(&mounted, "mount /etc/passwd /", "is not a directory");
    (void)snprintf(arguments, sizeof(arguments), "mount %s/cache/x /no",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "does not exist");
    (void)snprintf(arguments, sizeof(arguments), "%s/empty",
                   fake_cluster_directory(mounted.cluster));
    assert_int_equal(mkdir(arguments, 0755), 0);
    (void)snprintf(arguments, sizeof(arguments), "mount %s/empty /no/such/path",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "Alluxio path /no/such/path does not exist");
    (void)snprintf(arguments, sizeof(arguments), "mount %s/empty /f",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "Alluxio path /f is not a directory");
    (void)snprintf(arguments, sizeof(arguments), "mount -o attr_timeout=soon %s/empty /",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "a number of seconds is expected");
    (void)snprintf(arguments, sizeof(arguments), "mount -o colour=red %s/empty /",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "mount option colour=red is not known");
    check_error(&mounted, "umount /etc", "is not a mount of alluxio-fuse");
    atomic_store(&mounted.trouble->master_unavailable, 1000000);
    (void)snprintf(arguments, sizeof(arguments),
                   "mount -Dalluxio.user.rpc.retry.max.duration=4s %s/empty /",
                   fake_cluster_directory(mounted.cluster));
    check_error(&mounted, arguments, "gave up after 4 s");
    atomic_store(&mounted.trouble->master_unavailable, 0);
    unmount_it(&mounted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(files_are_read_in_every_way),
        cmocka_unit_test(reopening_needs_no_rpc),
        cmocka_unit_test(directories_are_listed_whole_and_in_order),
        cmocka_unit_test(files_are_written_in_every_way),
        cmocka_unit_test(redirections_of_a_shell_keep_all_output),
        cmocka_unit_test(a_duplicated_descriptor_stays_writable_after_close),
        cmocka_unit_test(an_open_writer_survives_a_failed_completion),
        cmocka_unit_test(namespace_operations_follow_posix),
        cmocka_unit_test(times_set_while_writing_stay),
        cmocka_unit_test(a_mapping_shows_the_file),
        cmocka_unit_test(a_changed_file_is_reloaded),
        cmocka_unit_test(a_stuck_reader_can_be_killed),
        cmocka_unit_test(many_threads_work_at_once),
        cmocka_unit_test(a_dead_mount_is_mounted_again),
        cmocka_unit_test(a_starting_mount_can_be_killed),
        cmocka_unit_test(an_immediate_unmount_exits_cleanly),
        cmocka_unit_test(a_file_open_at_shutdown_is_completed),
        cmocka_unit_test(usage_errors_are_explained),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
