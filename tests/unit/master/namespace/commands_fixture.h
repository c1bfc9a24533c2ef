/* Test fixture: a namespace that records the files that it removes. */
#ifndef TEST_COMMANDS_FIXTURE_H
#define TEST_COMMANDS_FIXTURE_H

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "iterations.h"
#include "master/namespace/namespace_internal.h"
#include "namespace_fixture.h"

static struct namespace *ns;
static uint64_t gone_files[4096];
static uint32_t gone_blocks[4096];
static size_t gone_count;

static inline void file_gone(void *context, uint64_t file_id, uint32_t block_count)
{
    (void)context;
    if (gone_count < 4096) {
        gone_files[gone_count] = file_id;
        gone_blocks[gone_count] = block_count;
    }
    gone_count++;
}

static const struct namespace_options options = {.file_gone = file_gone};

static inline int set_up(void **state)
{
    (void)state;
    gone_count = 0;
    ns = fixture_namespace(&options);
    return 0;
}

static inline int tear_down(void **state)
{
    (void)state;
    namespace_free(ns);
    return 0;
}

/* Every test's state must survive being saved and loaded. */
static inline void check_copy(void)
{
    struct namespace *copy = fixture_copy(ns, NULL);
    struct namespace_counts before;
    struct namespace_counts after;

    namespace_counts(ns, &before);
    namespace_counts(copy, &after);
    assert_int_equal(before.files, after.files);
    assert_int_equal(before.directories, after.directories);
    assert_int_equal(before.bytes, after.bytes);
    for (unsigned set = 0; set < NAMESPACE_SETS; set++) {
        assert_int_equal(namespace_set_count(ns, set), namespace_set_count(copy, set));
    }
    namespace_free(copy);
}

static inline uint64_t finished_file(uint64_t parent, const char *name, int64_t length,
                                     int persistence)
{
    uint64_t id = make_file(ns, parent, name);

    assert_int_equal(try_complete(ns, id, length, persistence), ALX_OK);
    return id;
}

#endif
