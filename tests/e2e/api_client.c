/* Uses the public C API as an application does, and checks the results and errors that the headers
 * document. Usage: api_client DIRECTORY, where DIRECTORY is a UFS to mount. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <alluxd/jobs.h>

#define JOB_POLLS_MAX 3000

static struct alx_fs *fs;
static struct alx_error err;

static void check(bool holds, int line)
{
    if (!holds) {
        fprintf(stderr, "line %d failed; the last error is %s (errno %d): %s\n", line,
                alx_code_name(err.code), alx_error_errno(&err), err.message);
        exit(1);
    }
}
#define CHECK(condition) check(condition, __LINE__)
#define OK(call) CHECK((call) == ALX_OK)
#define FAILS(call, code, posix) CHECK((call) == (code) && alx_error_errno(&err) == (posix))

static void check_directories(void)
{
    struct alx_mkdir_options options = {
        .size = sizeof(options), .recursive = true, .allow_exists = true, .mode = 0750};
    const struct alx_acl_entry owner = {.type = ALX_ACL_OWNER};
    const struct alx_acl_options acl = {
        .size = sizeof(acl), .change = ALX_ACL_REPLACE, .entries = &owner, .entry_count = 1};
    struct alx_status *first, *second;

    FAILS(alx_fs_mkdir(fs, "/a/b", NULL, NULL, &err), ALX_NOT_FOUND, ENOENT);
    OK(alx_fs_mkdir(fs, "/a/b", &options, &first, &err));
    OK(alx_fs_mkdir(fs, "/a/b", &options, &second, &err));
    CHECK(first->size == sizeof(*first) && first->folder && first->mode == 0750);
    CHECK(first->file_id == second->file_id);
    alx_status_free(first);
    alx_status_free(second);
    FAILS(alx_fs_mkdir(fs, "/a/b", NULL, NULL, &err), ALX_ALREADY_EXISTS, EEXIST);
    OK(alx_fs_make_link(fs, "b", "/a/link", NULL, NULL, &err));
    FAILS(alx_fs_make_link(fs, "b", "/a/link", NULL, NULL, &err), ALX_ALREADY_EXISTS, EEXIST);
    OK(alx_fs_mkdir(fs, "/c", NULL, NULL, &err));
    FAILS(alx_fs_rename(fs, "/c", "/a", ALX_RENAME_NEW, &err), ALX_ALREADY_EXISTS, EEXIST);
    FAILS(alx_fs_rename(fs, "/c", "/a", ALX_RENAME_REPLACE, &err), ALX_FAILED_PRECONDITION,
          ENOTEMPTY);
    FAILS(alx_fs_delete(fs, "/a", NULL, &err), ALX_FAILED_PRECONDITION, ENOTEMPTY);
    FAILS(alx_fs_evict(fs, "/a", false, false, &err), ALX_UNKNOWN, EIO);
    FAILS(alx_fs_set_acl(fs, "/a", &acl, &err), ALX_UNKNOWN, EIO);
}

static void check_files(void)
{
    struct alx_create_options options = {
        .size = sizeof(options), .write_type = ALX_WRITE_CACHE_THROUGH, .random_access = true};
    struct alx_file *file, *other;
    char data[8];
    size_t got;

    FAILS(alx_file_create(fs, "/none/f", &options, &file, &err), ALX_NOT_FOUND, ENOENT);
    OK(alx_file_create(fs, "/c/f", &options, &file, &err));
    OK(alx_file_write(file, "jello", 5, &err));
    OK(alx_file_pwrite(file, "h", 1, 0, &err));
    FAILS(alx_file_open(fs, "/c/f", NULL, ALX_READ_DEFAULT, &other, &err), ALX_UNAVAILABLE, EBUSY);
    FAILS(alx_fs_persist(fs, "/c/f", 0, &err), ALX_INVALID_ARGUMENT, EINVAL);
    OK(alx_file_close(file, &err));
    FAILS(alx_file_create(fs, "/c/f", &options, &file, &err), ALX_ALREADY_EXISTS, EEXIST);

    FAILS(alx_file_open(fs, "/c", NULL, ALX_READ_DEFAULT, &file, &err), ALX_FAILED_PRECONDITION,
          EISDIR);
    OK(alx_fs_load(fs, "/c/f", &err));
    OK(alx_file_open(fs, "/c/f", NULL, ALX_READ_DEFAULT, &file, &err));
    OK(alx_file_pread(file, data, sizeof(data), 0, &got, &err));
    CHECK(got == 5 && memcmp(data, "hello", 5) == 0 && alx_file_length(file) == 5);
    FAILS(alx_file_write(file, "x", 1, &err), ALX_FAILED_PRECONDITION, EBADF);
    OK(alx_file_close(file, &err));

    OK(alx_file_create(fs, "/c/deleted", NULL, &file, &err));
    OK(alx_fs_delete(fs, "/c/deleted", NULL, &err));
    FAILS(alx_file_close(file, &err), ALX_NOT_FOUND, ENOENT);
}

static void check_jobs(void)
{
    struct alx_job *job = NULL;
    int64_t id;
    bool is_new, stopped;

    OK(alx_job_load(fs, "/c", NULL, &id, &is_new, &err));
    for (int i = 0; i < JOB_POLLS_MAX && (job == NULL || job->end_ms == 0); i++) {
        alx_job_free(job);
        (void)usleep(10000);
        OK(alx_job_get(fs, id, &job, &err));
    }
    CHECK(job->size == sizeof(*job) && job->state == ALX_JOB_SUCCEEDED);
    alx_job_free(job);
    FAILS(alx_job_get(fs, id + 1, &job, &err), ALX_NOT_FOUND, ENOENT);
    FAILS(alx_job_cancel(fs, id + 1, &stopped, &err), ALX_NOT_FOUND, ENOENT);
}

static void count_mount(void *context, const struct alx_mount_point *mount)
{
    CHECK(mount->size == sizeof(*mount));
    ++*(int *)context;
}

static void check_mounts(const char *ufs)
{
    int count = 0;

    CHECK(alx_fs_mount(fs, "/c", ufs, NULL, &err) != ALX_OK);
    OK(alx_fs_mount(fs, "/m", ufs, NULL, &err));
    OK(alx_fs_update_mount(fs, "/m", &(struct alx_mount_options){.read_only = true}, &err));
    CHECK(alx_fs_mkdir(fs, "/m/d", NULL, NULL, &err) == ALX_PERMISSION_DENIED);
    OK(alx_fs_mounts(fs, count_mount, &count, &err));
    CHECK(count == 2);
    OK(alx_fs_unmount(fs, "/m", &err));
    FAILS(alx_fs_update_mount(fs, "/c", NULL, &err), ALX_INVALID_ARGUMENT, EINVAL);
    FAILS(alx_fs_unmount(fs, "/c", &err), ALX_INVALID_ARGUMENT, EINVAL);
}

int main(int argc, char **argv)
{
    const char *const invalid[] = {"alluxio.master.rpc.port=none"};
    struct alx_conf *conf;

    CHECK(argc == 2 && alx_version() == ALX_VERSION);
    FAILS(alx_conf_new(NULL, invalid, 1, &conf, &err), ALX_INVALID_ARGUMENT, EINVAL);
    OK(alx_conf_new(NULL, NULL, 0, &conf, &err));
    OK(alx_fs_open(conf, &fs, &err));
    check_directories();
    check_files();
    check_jobs();
    check_mounts(argv[1]);
    alx_fs_close(fs);
    alx_conf_free(conf);
    return 0;
}
