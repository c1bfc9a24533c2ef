#include "common/base/departures.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/ids.h"

#define COUNTERS 65536u
#define BYTES (COUNTERS * sizeof(_Atomic uint32_t))

struct departures {
    _Atomic uint32_t *counters;
    int fd; /* read-only; -1 if another process owns the counters */
};

static enum alx_code map_memory(struct departures *departures, int fd, int protection,
                                struct alx_error *err)
{
    struct stat status;
    void *map = MAP_FAILED;

    errno = EINVAL;
    if (fstat(fd, &status) == 0 && (uint64_t)status.st_size >= BYTES) { /* avoid SIGBUS */
        map = mmap(NULL, BYTES, protection, MAP_SHARED, fd, 0);
    }
    if (map == MAP_FAILED) {
        return alx_from_errno(err, errno, "mapping the eviction counters");
    }
    departures->counters = map;
    return ALX_OK;
}

static struct departures *new_departures(struct alx_error *err)
{
    struct departures *departures = calloc(1, sizeof(*departures));

    if (departures == NULL) {
        (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the eviction counters: out of memory");
        return NULL;
    }
    departures->fd = -1;
    return departures;
}

enum alx_code departures_new(struct departures **out_departures, struct alx_error *err)
{
    struct departures *departures = new_departures(err);
    enum alx_code code = ALX_OK;
    char path[64];
    int fd;

    if (departures == NULL) {
        return err->code;
    }
    fd = memfd_create("alluxio-departures", MFD_CLOEXEC);
    if (fd < 0 || ftruncate(fd, BYTES) != 0) {
        code = alx_from_errno(err, errno, "allocating the eviction counters");
    }
    if (code == ALX_OK) {
        code = map_memory(departures, fd, PROT_READ | PROT_WRITE, err);
    }
    if (code == ALX_OK) {
        /* Reopen read-only, so that processes that receive the descriptor cannot write. */
        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
        departures->fd = open(path, O_RDONLY | O_CLOEXEC);
        if (departures->fd < 0) {
            code = alx_from_errno(err, errno, "opening the eviction counters");
        }
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    if (code != ALX_OK) {
        departures_free(departures);
        return code;
    }
    *out_departures = departures;
    return ALX_OK;
}

enum alx_code departures_map(int fd, struct departures **out_departures, struct alx_error *err)
{
    struct departures *departures = new_departures(err);

    if (departures == NULL) {
        return err->code;
    }
    if (map_memory(departures, fd, PROT_READ, err) != ALX_OK) {
        free(departures);
        return err->code;
    }
    *out_departures = departures;
    return ALX_OK;
}

void departures_free(struct departures *departures)
{
    if (departures == NULL) {
        return;
    }
    if (departures->counters != NULL) {
        (void)munmap((void *)departures->counters, BYTES);
    }
    if (departures->fd >= 0) {
        (void)close(departures->fd);
    }
    free(departures);
}

int departures_fd(const struct departures *departures)
{
    return departures->fd;
}

static _Atomic uint32_t *counter_of(const struct departures *departures, uint64_t file_id)
{
    return &departures
                ->counters[id_container(file_id) % COUNTERS]; /* container ids are sequential */
}

void departures_note(struct departures *departures, uint64_t file_id)
{
    atomic_fetch_add(counter_of(departures, file_id), 1);
}

uint32_t departures_count(const struct departures *departures, uint64_t file_id)
{
    return atomic_load(counter_of(departures, file_id));
}
