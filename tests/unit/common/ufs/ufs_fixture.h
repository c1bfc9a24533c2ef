/* Gives each test a fresh directory and a UFS on it. Included once by each test program. */
#ifndef ALX_TEST_UFS_FIXTURE_H
#define ALX_TEST_UFS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/ufs/ufs.h"

#define assert_ok(call, err)                                                                       \
    do {                                                                                           \
        enum alx_code code_ = (call);                                                              \
        if (code_ != ALX_OK) {                                                                     \
            fail_msg("%s: %s", alx_code_name(code_), (err)->message);                              \
        }                                                                                          \
    } while (0)

struct fixture {
    char root[64];
    struct ufs *ufs;
    struct alx_error err;
};

/* Return the absolute path of @path. The result is valid until the fourth call after this one. */
static inline const char *outside(const struct fixture *f, const char *path)
{
    static char buffers[4][2 * (LIMIT_PATH_BYTES + 1)];
    static unsigned next;
    char *buffer = buffers[next++ % 4];

    (void)snprintf(buffer, sizeof(buffers[0]), "%s%s", f->root, path);
    return buffer;
}

static inline int remove_visited(const char *path, const struct stat *st, int kind,
                                 struct FTW *where)
{
    (void)st;
    (void)kind;
    (void)where;
    return remove(path);
}

static inline void remove_tree(const char *path)
{
    (void)nftw(path, remove_visited, 64, FTW_DEPTH | FTW_PHYS);
}

static inline int fixture_setup(void **state)
{
    struct fixture *f = calloc(1, sizeof(*f));

    assert_non_null(f);
    (void)snprintf(f->root, sizeof(f->root), "/tmp/alx-ufs-XXXXXX");
    assert_non_null(mkdtemp(f->root));
    assert_int_equal(chmod(f->root, 0755), 0); /* some tests switch users */
    assert_ok(ufs_open(f->root, NULL, 0, &f->ufs, &f->err), &f->err);
    *state = f;
    return 0;
}

static inline int fixture_teardown(void **state)
{
    struct fixture *f = *state;

    ufs_close(f->ufs);
    remove_tree(f->root);
    free(f);
    return 0;
}

static inline void put_file(const struct fixture *f, const char *path, const char *text)
{
    FILE *file = fopen(outside(f, path), "we");

    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static inline void put_dir(const struct fixture *f, const char *path)
{
    assert_int_equal(mkdir(outside(f, path), 0755), 0);
}

static inline void assert_content(struct fixture *f, const char *path, const char *text)
{
    struct ufs_reader *reader;
    char data[256];
    size_t bytes;

    assert_ok(ufs_open_reader(f->ufs, path, &reader, &f->err), &f->err);
    assert_ok(ufs_pread(reader, data, sizeof(data), 0, &bytes, &f->err), &f->err);
    ufs_reader_close(reader);
    assert_int_equal(bytes, strlen(text));
    assert_memory_equal(data, text, bytes);
}

/* Count the entries of @path, bypassing the driver. Hidden entries are included. */
static inline size_t count_raw(const char *path)
{
    DIR *dir = opendir(path);
    size_t count = 0;

    assert_non_null(dir);
    while (readdir(dir) != NULL) {
        count++;
    }
    assert_int_equal(closedir(dir), 0);
    return count - 2;
}

static inline struct ufs_writer *start_file(struct fixture *f, const char *path, const char *text)
{
    struct ufs_writer *writer;

    assert_ok(ufs_create(f->ufs, path, NULL, &writer, &f->err), &f->err);
    assert_ok(ufs_write(writer, text, strlen(text), &f->err), &f->err);
    return writer;
}

#endif
