/* Helpers shared by the worker tests: temporary directories, configuration, waiting. */
#ifndef TEST_WORKER_SUPPORT_H
#define TEST_WORKER_SUPPORT_H

#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/conf/conf.h"
#include "worker/store/store.h"

#define MIB (1u << 20)
#define DEADLINE_MS 60000u

/* Wait for a condition. Fail the test after DEADLINE_MS. */
#define wait_until(condition)                                                                      \
    do {                                                                                           \
        uint64_t wait_end = clock_mono_ms(clock_real()) + DEADLINE_MS;                             \
        while (!(condition)) {                                                                     \
            assert_true(clock_mono_ms(clock_real()) < wait_end);                                   \
            (void)usleep(1000);                                                                    \
        }                                                                                          \
    } while (0)

/* Return the thread's error struct, for calls inside assert_ok(). */
static inline struct alx_error *test_error(void)
{
    static __thread struct alx_error error;

    return &error;
}
#define TEST_ERR (test_error())

#define assert_ok(call)                                                                            \
    do {                                                                                           \
        alx_error_clear(TEST_ERR);                                                                 \
        if ((call) != ALX_OK) {                                                                    \
            fail_msg("%s: %s: %s", #call, alx_code_name((int)TEST_ERR->code), TEST_ERR->message);  \
        }                                                                                          \
    } while (0)

struct place {
    char root[64];
    struct conf *conf;
};

static inline void place_make(struct place *place)
{
    (void)snprintf(place->root, sizeof(place->root), "/tmp/alx_worker_test.XXXXXX");
    assert_non_null(mkdtemp(place->root));
    place->conf = NULL;
}

/* Load a configuration from a NULL-terminated list of key=value pairs. "%s" in a value stands for
 * the root. */
static inline void place_configure(struct place *place, ...)
{
    const char *overrides[64];
    char *texts[64];
    size_t count = 0;
    struct alx_error err = {0};
    va_list list;

    va_start(list, place);
    for (const char *text = va_arg(list, const char *); text != NULL;
         text = va_arg(list, const char *)) {
        const char *mark = strstr(text, "%s");

        assert_true(count < 64);
        if (mark != NULL) {
            assert_true(asprintf(&texts[count], "%.*s%s%s", (int)(mark - text), text, place->root,
                                 mark + 2) > 0);
        } else {
            texts[count] = strdup(text);
        }
        overrides[count] = texts[count];
        count++;
    }
    va_end(list);
    struct conf_args args = {
        .conf_dir = place->root, .overrides = overrides, .override_count = count};
    if (place->conf != NULL) {
        conf_free(place->conf);
    }
    if (conf_load(&args, &place->conf, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    for (size_t i = 0; i < count; i++) {
        free(texts[i]);
    }
}

static inline void place_remove(struct place *place)
{
    struct alx_error err = {0};

    conf_free(place->conf);
    place->conf = NULL;
    (void)!tier_remove_tree(place->root, &err);
    (void)rmdir(place->root);
}

/* Find the cache file of container @number in the storage directory @folder. With the @prefix ".",
 * find one that was set aside. Return false if there is none. */
static inline bool find_cache_file(const char *folder, uint64_t number, const char *prefix,
                                   char out[PATH_MAX])
{
    char pattern[PATH_MAX + 64];
    glob_t found;
    bool there;

    (void)snprintf(pattern, sizeof(pattern), "%s/alluxioworker/%02x/%s%" PRIu64 ".*", folder,
                   (unsigned)(number % TIER_BUCKETS), prefix, id_file(number));
    there = glob(pattern, 0, NULL, &found) == 0;
    if (there) {
        (void)snprintf(out, PATH_MAX, "%s", found.gl_pathv[0]);
        globfree(&found);
    }
    return there;
}

/* Flip a bit as faulty hardware would, leaving the file's timestamps unchanged. */
static inline void flip_bit(const char *path, uint64_t offset)
{
    struct stat before;
    uint8_t byte;
    int fd = open(path, O_RDWR | O_CLOEXEC);

    assert_true(fd >= 0);
    assert_int_equal(fstat(fd, &before), 0);
    assert_int_equal(pread(fd, &byte, 1, (off_t)offset), 1);
    byte ^= 4;
    assert_int_equal(pwrite(fd, &byte, 1, (off_t)offset), 1);
    assert_int_equal(futimens(fd, (struct timespec[]){before.st_atim, before.st_mtim}), 0);
    (void)close(fd);
}

/* Fill @data with a pattern. Each 4 KiB starts with a number that makes pages differ. If @seed is a
 * file id, only the bits common to all file ids count, so a file that takes over another file's
 * pages has the same pattern. */
static inline void fill_pattern(uint8_t *data, size_t bytes, uint64_t seed)
{
    uint64_t part[512];

    seed &= 0xFFFFFF;
    for (size_t i = 0; i < sizeof(part) / sizeof(part[0]); i++) {
        part[i] = (seed + 1) * UINT64_C(0x9E3779B97F4A7C15) * (i + 1);
    }
    for (size_t at = 0; at < bytes; at += sizeof(part)) {
        part[0] = seed * 2654435761u + at;
        memcpy(data + at, part, bytes - at < sizeof(part) ? bytes - at : sizeof(part));
    }
}

#endif
