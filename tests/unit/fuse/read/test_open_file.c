/* Files that the mount keeps open, against a fake cluster and without a kernel. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <cmocka.h>

#include "client/status/client_conf.h"
#include "common/base/clock.h"
#include "common/base/times.h"
#include "fake_cluster.h"
#include "fuse/read/open_file.h"

#define FILE_BYTES (2 * OPEN_SMALL_BYTES_MAX)
#define FRESH_NS 600000000000ull

static __thread unsigned pread_count;

/* Replaces the C library's, to count the calls of each thread. */
ssize_t pread(int fd, void *data, size_t bytes, off_t offset)
{
    pread_count++;
    return syscall(SYS_pread64, fd, data, bytes, offset);
}

/* To decide on passthrough the mount reads the end of a recently modified file. */
static void the_cache_file_is_not_read_under_the_node_lock(void **state)
{
    static uint8_t data[FILE_BYTES];
    const struct alx_attributes now = {.modification_time_ns =
                                           times_from_ms(clock_wall_ms(clock_real()), 0)};
    struct fake_cluster *cluster = fake_cluster_start(&(struct fake_options){0});
    struct alx_conf *conf = alx_conf_wrap(fake_cluster_conf(cluster));
    struct node_table *nodes = node_table_new("/", FRESH_NS);
    struct passthrough passthrough = {0};
    struct open_file *first, *second;
    enum open_mode first_mode, second_mode;
    struct open_files *opens = NULL;
    struct alx_file *file = NULL;
    struct alx_fs *fs = NULL;
    struct alx_error err;
    struct node *node;
    size_t bytes;

    (void)state;
    assert_int_equal(alx_fs_open(conf, &fs, &err), ALX_OK);
    assert_int_equal(open_files_new(fs, nodes, &passthrough, 10, &opens, &err), ALX_OK);
    fake_cluster_add_file(cluster, "/f", FILE_BYTES, 1);
    assert_int_equal(alx_fs_set_attributes(fs, "/f", &now, &err), ALX_OK);
    assert_int_equal(alx_file_open(fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), ALX_OK);
    node = node_look_up(nodes, node_of(nodes, FUSE_ROOT_ID), "f", alx_file_status(file),
                        clock_mono_ns(clock_real()), NULL);
    first = open_files_add(opens, node, file, false, &first_mode);
    assert_int_equal(alx_file_pread(file, data, FILE_BYTES, 0, &bytes, &err), ALX_OK);
    assert_true(alx_file_fd(file) >= 0);

    pread_count = 0;
    node_lock(nodes, node);
    second = open_files_reuse(opens, node, false, &second_mode);
    node_unlock(nodes, node);
    assert_ptr_equal(second, first);
    assert_int_equal(pread_count, 0);
    open_files_prepare_reuse(opens, node);
    assert_int_equal(pread_count, 1);

    open_files_release(opens, second, second_mode);
    open_files_release(opens, first, first_mode);
    open_files_free(opens);
    node_table_free(nodes);
    alx_fs_close(fs);
    alx_conf_free(conf);
    fake_cluster_stop(cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cache_file_is_not_read_under_the_node_lock),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
