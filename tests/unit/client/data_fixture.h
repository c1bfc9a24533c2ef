/* Helpers that open files of a fake cluster and check their content. */
#ifndef TEST_DATA_FIXTURE_H
#define TEST_DATA_FIXTURE_H

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "client_fixture.h"
#include "client/meta/fs_internal.h"
#include "client/workers/workers.h"
#include "common/base/clock.h"

#define MIB (1u << 20)

static const struct fake_options local = {.block_bytes = MIB};
static const struct fake_options remote = {.block_bytes = MIB, .no_handle = true};

#endif
