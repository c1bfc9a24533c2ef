/* Each size class has a list of slabs with free pieces. An allocation uses the first slab, and
 * takes a freed piece or else a never-used one. A full slab leaves the list. An empty slab is
 * returned to the system and put on the free list, unless it is the last of its class. */
#include "master/metastore/metastore_slab.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/assert.h"

#define SLAB_BYTES 65536u
#define SLAB_UNITS (SLAB_BYTES / SLAB_UNIT_BYTES)
#define SLAB_COUNT (SLAB_SPACE_BYTES / SLAB_BYTES)
#define SLAB_CLASSES (SLAB_PIECE_MAX / SLAB_UNIT_BYTES + 1)
#define HUGE_PAGE_BYTES (2u << 20)
#define SLAB_GROW (HUGE_PAGE_BYTES / SLAB_BYTES) /* slabs made usable at a time */
#define SLAB_PREFAULT_FROM (8 * SLAB_GROW)       /* a small metastore needs no prefault thread */
#define SLAB_NONE UINT32_MAX
#define SLAB_RESERVE 1024u /* slabs that slab_space_can_grow() keeps in reserve */

struct slab {
    uint32_t next, previous; /* in its class's list or the free list */
    uint16_t class;          /* piece size in units; 0: the slab is free */
    uint16_t live;           /* pieces in use */
    uint16_t fresh;          /* first never-used unit */
    uint16_t freed;          /* unit of the first freed piece; 0xFFFF: none */
};

/* A thread that prefaults the next pages while the current ones fill. On a virtual machine,
 * faulting takes as long as filling, and a change would wait for it under the lock. */
struct prefault {
    pthread_t thread;
    bool running;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    void *wanted; /* start of HUGE_PAGE_BYTES to prefault; NULL: none */
    bool ending;
};

struct slab_space {
    struct slab_space_head head;
    uint8_t *mapping;   /* contains head.base, which is aligned for huge pages */
    struct slab *slabs; /* SLAB_COUNT, touched as they come into use */
    uint32_t usable;    /* slabs whose pages are accessible */
    uint32_t in_use;    /* not free */
    uint32_t free_list; /* released slabs */
    uint32_t partial[SLAB_CLASSES];
    struct prefault prefault;
};

/* ---------------------------------------------------------------- memory from the system */

static void *run_prefault(void *context)
{
    struct prefault *prefault = context;

    (void)pthread_setname_np(pthread_self(), "metastore");
    pthread_mutex_lock(&prefault->mutex);
    while (!prefault->ending) {
        void *wanted = prefault->wanted;

        prefault->wanted = NULL;
        if (wanted == NULL) {
            pthread_cond_wait(&prefault->changed, &prefault->mutex);
            continue;
        }
        pthread_mutex_unlock(&prefault->mutex);
#ifdef MADV_POPULATE_WRITE /* glibc 2.35; otherwise the pages are faulted in on first use */
        (void)madvise(wanted, HUGE_PAGE_BYTES, MADV_POPULATE_WRITE);
#endif
        pthread_mutex_lock(&prefault->mutex);
    }
    pthread_mutex_unlock(&prefault->mutex);
    return NULL;
}

static void request_prefault(struct prefault *prefault, void *memory)
{
    if (!prefault->running) { /* the thread is only an optimisation */
        prefault->running = pthread_create(&prefault->thread, NULL, run_prefault, prefault) == 0;
    }
    pthread_mutex_lock(&prefault->mutex);
    prefault->wanted = memory;
    pthread_cond_signal(&prefault->changed);
    pthread_mutex_unlock(&prefault->mutex);
}

static void stop_prefault(struct prefault *prefault)
{
    pthread_mutex_lock(&prefault->mutex);
    prefault->ending = true;
    pthread_cond_signal(&prefault->changed);
    pthread_mutex_unlock(&prefault->mutex);
    if (prefault->running) {
        (void)pthread_join(prefault->thread, NULL);
    }
    (void)pthread_cond_destroy(&prefault->changed);
    (void)pthread_mutex_destroy(&prefault->mutex);
}

/* Make the slabs up to @index accessible, and the next SLAB_GROW. */
static void make_usable(struct slab_space *space, uint32_t index)
{
    while (space->usable <= index + SLAB_GROW && space->usable < SLAB_COUNT) {
        uint8_t *memory = space->head.base + (size_t)space->usable * SLAB_BYTES;
        int failed = mprotect(memory, HUGE_PAGE_BYTES, PROT_READ | PROT_WRITE);

        ALX_ASSERT(failed == 0);
        space->usable += SLAB_GROW;
        if (space->usable > SLAB_PREFAULT_FROM) {
            request_prefault(&space->prefault, memory);
        }
    }
}

enum alx_code slab_space_new(struct slab_space **out, struct alx_error *err)
{
    struct slab_space *space = calloc(1, sizeof(*space));
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    uint8_t *base;
    void *slabs;

    if (space == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the metastore");
    }
    base = mmap(NULL, SLAB_SPACE_BYTES + HUGE_PAGE_BYTES, PROT_NONE, flags, -1, 0);
    if (base == MAP_FAILED) {
        free(space);
        return alx_from_errno(err, errno,
                              "reserving %llu GiB of addresses for the metastore (is there a limit "
                              "on virtual memory, ulimit -v?)",
                              SLAB_SPACE_BYTES >> 30);
    }
    slabs = mmap(NULL, SLAB_COUNT * sizeof(struct slab), PROT_READ | PROT_WRITE, flags, -1, 0);
    if (slabs == MAP_FAILED) {
        int error = errno;

        (void)munmap(base, SLAB_SPACE_BYTES + HUGE_PAGE_BYTES);
        free(space);
        return alx_from_errno(err, error, "memory for the metastore's table of slabs");
    }
    space->mapping = base;
    space->head.base = base + (HUGE_PAGE_BYTES - (uintptr_t)base % HUGE_PAGE_BYTES);
    /* Lookups access records at random, so TLB misses dominate with small pages. Failure only costs
     * speed. */
    (void)madvise(base, SLAB_SPACE_BYTES + HUGE_PAGE_BYTES, MADV_HUGEPAGE);
    space->slabs = slabs;
    space->free_list = SLAB_NONE;
    memset(space->partial, 0xFF, sizeof(space->partial));
    (void)pthread_mutex_init(&space->prefault.mutex, NULL);
    (void)pthread_cond_init(&space->prefault.changed, NULL);
    *out = space;
    return ALX_OK;
}

void slab_space_free(struct slab_space *space)
{
    if (space == NULL) {
        return;
    }
    stop_prefault(&space->prefault);
    (void)munmap(space->mapping, SLAB_SPACE_BYTES + HUGE_PAGE_BYTES);
    (void)munmap(space->slabs, SLAB_COUNT * sizeof(struct slab));
    free(space);
}

/* ---------------------------------------------------------------- slabs and pieces */

static void list_push(struct slab_space *space, uint32_t *head, uint32_t index)
{
    struct slab *slab = &space->slabs[index];

    slab->previous = SLAB_NONE;
    slab->next = *head;
    if (*head != SLAB_NONE) {
        space->slabs[*head].previous = index;
    }
    *head = index;
}

static void list_remove(struct slab_space *space, uint32_t *head, uint32_t index)
{
    struct slab *slab = &space->slabs[index];

    if (slab->previous == SLAB_NONE) {
        *head = slab->next;
    } else {
        space->slabs[slab->previous].next = slab->next;
    }
    if (slab->next != SLAB_NONE) {
        space->slabs[slab->next].previous = slab->previous;
    }
}

/* A slab's first unit holds no piece, so that no reference is 0. */
static void slab_new(struct slab_space *space, uint16_t class)
{
    uint32_t index = space->free_list;
    struct slab *slab;

    if (index != SLAB_NONE) {
        list_remove(space, &space->free_list, index);
    } else {
        index = space->in_use; /* the free list is empty, so all lower slabs are in use */
        ALX_ASSERT(index < SLAB_COUNT);
        make_usable(space, index);
    }
    slab = &space->slabs[index];
    *slab = (struct slab){.class = class, .fresh = 1, .freed = UINT16_MAX};
    list_push(space, &space->partial[class], index);
    space->in_use++;
}

uint32_t slab_alloc(struct slab_space *space, size_t bytes)
{
    uint16_t class = (uint16_t)((bytes + SLAB_UNIT_BYTES - 1) / SLAB_UNIT_BYTES);
    uint32_t index;
    struct slab *slab;
    uint32_t unit;

    ALX_ASSERT(bytes > 0 && bytes <= SLAB_PIECE_MAX);
    if (space->partial[class] == SLAB_NONE) {
        slab_new(space, class);
    }
    index = space->partial[class];
    slab = &space->slabs[index];
    if (slab->freed != UINT16_MAX) {
        unit = slab->freed;
        memcpy(&slab->freed, slab_at(space, index * SLAB_UNITS + unit), sizeof(slab->freed));
    } else {
        unit = slab->fresh;
        slab->fresh = (uint16_t)(slab->fresh + class);
    }
    slab->live++;
    if (slab->freed == UINT16_MAX && slab->fresh + class > SLAB_UNITS) {
        list_remove(space, &space->partial[class], index);
    }
    return index * SLAB_UNITS + unit;
}

void slab_release(struct slab_space *space, uint32_t ref, size_t bytes)
{
    uint32_t index = ref / SLAB_UNITS;
    struct slab *slab = &space->slabs[index];
    uint16_t class = (uint16_t)((bytes + SLAB_UNIT_BYTES - 1) / SLAB_UNIT_BYTES);
    bool was_full = slab->freed == UINT16_MAX && slab->fresh + class > SLAB_UNITS;

    ALX_ASSERT(slab->class == class && slab->live > 0);
    memcpy(slab_at(space, ref), &slab->freed, sizeof(slab->freed));
    slab->freed = (uint16_t)(ref % SLAB_UNITS);
    slab->live--;
    if (was_full) {
        list_push(space, &space->partial[class], index);
    }
    /* Keep the last partial slab of a class: some record sizes are used only briefly. */
    if (slab->live == 0 && (slab->next != SLAB_NONE || slab->previous != SLAB_NONE)) {
        list_remove(space, &space->partial[class], index);
        slab->class = 0;
        list_push(space, &space->free_list, index);
        space->in_use--;
        /* Failure is harmless: the pages stay resident. */
        (void)madvise(space->head.base + (size_t)index * SLAB_BYTES, SLAB_BYTES, MADV_DONTNEED);
    }
}

bool slab_space_can_grow(const struct slab_space *space)
{
    return space->in_use + SLAB_RESERVE < SLAB_COUNT;
}

uint64_t slab_space_bytes(const struct slab_space *space)
{
    return (uint64_t)space->in_use * SLAB_BYTES;
}
