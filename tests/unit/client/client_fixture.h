/* A client of a fake cluster, for one test. */
#ifndef ALX_CLIENT_FIXTURE_H
#define ALX_CLIENT_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <cmocka.h>

#include "client/private_api.h"
#include "client/status/client_conf.h"
#include "fake_cluster.h"

struct fixture {
    struct fake_cluster *cluster;
    struct alx_conf *conf;
    struct alx_fs *fs;
    struct fake_trouble *trouble;
};

static inline struct fixture fixture_start(const struct fake_options *options)
{
    struct fixture fixture = {.cluster = fake_cluster_start(options)};
    struct alx_error err;

    fixture.conf = alx_conf_wrap(fake_cluster_conf(fixture.cluster));
    fixture.trouble = fake_cluster_trouble(fixture.cluster);
    assert_int_equal(alx_fs_open(fixture.conf, &fixture.fs, &err), ALX_OK);
    return fixture;
}

static inline void fixture_stop(struct fixture *fixture)
{
    alx_fs_close(fixture->fs);
    alx_conf_free(fixture->conf);
    fake_cluster_stop(fixture->cluster);
}

/* Wait until the worker has seen every cache handle closed, which happens asynchronously. */
static inline void assert_all_given_back(const struct fixture *fixture)
{
    const struct timespec pause = {.tv_nsec = 10000000};

    for (unsigned i = 0; i < 6000 && fake_cluster_counts(fixture->cluster).handles_open > 0; i++) {
        (void)nanosleep(&pause, NULL);
    }
    assert_int_equal(fake_cluster_counts(fixture->cluster).handles_open, 0);
}

#define assert_ok(call, err)                                                                       \
    do {                                                                                           \
        if ((call) != ALX_OK) {                                                                    \
            fail_msg("%s: %s: %s", #call, alx_code_name((int)(err).code), (err).message);          \
        }                                                                                          \
    } while (0)

/* Assert that @data matches the test pattern for [offset, offset + length). */
static inline void assert_pattern(const uint8_t *data, size_t length, uint64_t offset,
                                  unsigned seed)
{
    size_t at = fake_difference(data, length, offset, seed);

    if (at < length) {
        fail_msg("byte %llu is %u, not %u", (unsigned long long)(offset + at), data[at],
                 fake_byte(seed, offset + at));
    }
}

static inline uint8_t *make_pattern(size_t length, unsigned seed)
{
    uint8_t *data = malloc(length + 1);

    fake_fill(data, length, 0, seed);
    return data;
}

#endif
