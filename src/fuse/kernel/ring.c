/* A thread's life: register a place and wait; serve the request that lies there; commit the answer and
 * wait for the next, which is one system call. */
#include "fuse/kernel/ring.h"

#include <errno.h>
#include <liburing.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/log.h"

#define STACK_BYTES (512u << 10)
#define SUBMISSIONS 4u /* a command and the wait for the end */

/* --- The kernel's interface --- */

enum { COMMAND_REGISTER = 1, COMMAND_COMMIT_AND_FETCH = 2 };

struct request_head { /* fuse_in_header */
    uint32_t length;  /* of it and all that follows */
    uint32_t opcode;
    uint64_t unique;
    uint64_t rest[3];
};

struct answer_head { /* fuse_out_header */
    uint32_t length;
    int32_t error;
    uint64_t unique;
};

struct place_head { /* fuse_uring_req_header */
    union {
        struct request_head request;
        struct answer_head answer;
        uint8_t room[128];
    };
    uint8_t arguments[128]; /* of the operation, of fixed size; what varies is the payload */
    uint64_t flags;
    uint64_t commit_id;
    uint32_t payload_bytes;
    uint32_t padding;
    uint64_t reserved;
};
_Static_assert(sizeof(struct place_head) == 288, "fuse_uring_req_header");

struct command { /* fuse_uring_cmd_req */
    uint64_t flags;
    uint64_t commit_id;
    uint16_t queue;
    uint8_t padding[6];
};

/* --- Types --- */

/* One thread's. Its memory: the head, a copy of the request in one piece where it is small, and from
 * the next page on the payload, with room before it for the rest of a large request. */
#define PAYLOAD_AT 4096u
#define SMALL_AT 512u
#define SMALL_BYTES 3072u

struct place {
    struct place *next; /* of all, the newest first */
    struct ring *ring;
    unsigned processor;
    pthread_t thread;
    struct io_uring uring;
    uint8_t *memory;
    struct iovec parts[2]; /* of it, for the kernel */
    uint64_t unique;       /* of the request that is served; 0: none, or it is answered */
};

struct ring {
    struct ring_options options;
    int fuse_fd;
    unsigned processors;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct place *dir_cookies;
    unsigned threads, prepared, failed;
    bool started, stopping;
    _Atomic unsigned idle[]; /* threads of a processor that serve nothing */
};

enum { DONE_REQUEST = 1, DONE_STOP = 2 };

static _Thread_local struct place *here;

/* --- One thread --- */

static struct place_head *head_of(struct place *place)
{
    return (struct place_head *)place->memory;
}

static enum alx_code prepare(struct place *place, struct alx_error *err)
{
    /* The kernel finishes a request on this thread, and only when it waits there. */
    struct io_uring_params params = {.flags = IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER |
                                              IORING_SETUP_DEFER_TASKRUN};
    cpu_set_t one;
    int rc;

    CPU_ZERO(&one);
    CPU_SET(place->processor, &one);
    (void)sched_setaffinity(0, sizeof(one), &one); /* a container may keep us from it */
    rc = io_uring_queue_init_params(SUBMISSIONS, &place->uring, &params);
    if (rc != 0) {
        return alx_from_errno(err, -rc, "io_uring");
    }
    return ALX_OK;
}

static void submit_request(struct place *place, unsigned operation)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(&place->uring);
    struct command command = {.commit_id = head_of(place)->commit_id,
                              .queue = (uint16_t)place->processor};

    ALX_ASSERT(entry != NULL); /* one at a time */
    io_uring_prep_rw(IORING_OP_URING_CMD, entry, place->ring->fuse_fd, NULL, 0, 0);
    entry->cmd_op = operation;
    entry->user_data = DONE_REQUEST;
    if (operation == COMMAND_REGISTER) {
        command.commit_id = 0;
        entry->addr = (uint64_t)(uintptr_t)place->parts;
        entry->len = 2;
    }
    memcpy((uint8_t *)entry + offsetof(struct io_uring_sqe, cmd), &command, sizeof(command));
}

static void submit_stop(struct place *place)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(&place->uring);

    ALX_ASSERT(entry != NULL);
    io_uring_prep_poll_add(entry, place->ring->options.stop_fd, POLLIN);
    entry->user_data = DONE_STOP;
}

/* False: there will be none. @operation: what was submitted, which a signal may have ended. */
static bool wait_request(struct place *place, unsigned operation)
{
    for (;;) {
        struct io_uring_cqe *done;
        int rc = io_uring_submit_and_wait(&place->uring, 1);
        uint64_t what;

        if (rc < 0 && rc != -EINTR && rc != -EAGAIN) {
            LOG_ERROR("event=ring_failed error=\"%s\" action=unmount", strerror(-rc));
            place->ring->options.ended(place->ring->options.context);
            return false;
        }
        if (io_uring_peek_cqe(&place->uring, &done) != 0) {
            continue;
        }
        what = done->user_data;
        rc = done->res;
        io_uring_cqe_seen(&place->uring, done);
        if (what == DONE_STOP) {
            return false;
        }
        if (rc == 0) {
            return true;
        }
        if (rc == -EOPNOTSUPP && operation == COMMAND_REGISTER) {
            /* The parameter was turned off while we agreed on it: all requests are to be read. */
            LOG_INFO("event=ring_off processor=%u action=read_requests", place->processor);
            return false;
        }
        if (rc != -EINTR && rc != -EAGAIN) {
            if (rc != -ENOTCONN) { /* its word for an unmount */
                LOG_ERROR("event=ring_failed error=\"%s\" action=unmount", strerror(-rc));
            }
            place->ring->options.ended(place->ring->options.context);
            return false;
        }
        submit_request(place, operation);
    }
}

/* As read(2) of /dev/fuse would give it: in one piece. */
static struct fuse_buf gather(struct place *place)
{
    const struct place_head *head = head_of(place);
    size_t bytes = head->request.length, before = bytes - head->payload_bytes;
    uint8_t *request = place->memory + SMALL_AT;

    ALX_ASSERT(before >= sizeof(head->request) &&
               before <= sizeof(head->request) + sizeof(head->arguments));
    if (bytes > SMALL_BYTES) {
        request = place->memory + PAYLOAD_AT - before;
    } else {
        memcpy(request + before, place->memory + PAYLOAD_AT, head->payload_bytes);
    }
    memcpy(request, &head->request, sizeof(head->request));
    memcpy(request + sizeof(head->request), head->arguments, before - sizeof(head->request));
    return (struct fuse_buf){.mem = request, .size = bytes};
}

static void take_requests(struct place *place)
{
    struct ring *ring = place->ring;
    unsigned operation = COMMAND_REGISTER;

    submit_stop(place);
    submit_request(place, operation);
    while (wait_request(place, operation)) {
        struct fuse_buf request = gather(place);

        atomic_fetch_sub(&ring->idle[place->processor], 1);
        place->unique = head_of(place)->request.unique;
        ring->options.serve(ring->options.context, &request);
        ALX_ASSERT(place->unique == 0);
        atomic_fetch_add(&ring->idle[place->processor], 1);
        operation = COMMAND_COMMIT_AND_FETCH;
        submit_request(place, operation);
    }
}

static void *run_place(void *arg)
{
    struct place *place = arg;
    struct ring *ring = place->ring;
    struct alx_error err;
    bool ready, started;

    (void)pthread_setname_np(pthread_self(), "fuse-ring");
    ready = prepare(place, &err) == ALX_OK;
    if (!ready) {
        LOG_WARN("event=ring_refused error=\"%s\"", err.message);
    }
    (void)pthread_mutex_lock(&ring->lock);
    ring->prepared += ready;
    ring->failed += !ready;
    (void)pthread_cond_broadcast(&ring->changed);
    while (!ring->started && !ring->stopping) {
        (void)pthread_cond_wait(&ring->changed, &ring->lock);
    }
    started = ring->started && !ring->stopping;
    (void)pthread_mutex_unlock(&ring->lock);
    if (ready && started) {
        here = place;
        take_requests(place);
        here = NULL;
    }
    if (ready) {
        io_uring_queue_exit(&place->uring);
    }
    return NULL;
}

/* Under the lock. */
static bool add_place(struct ring *ring, unsigned processor)
{
    struct place *place = calloc(1, sizeof(*place));
    size_t bytes = PAYLOAD_AT + ring->options.payload_bytes;
    pthread_attr_t attributes;
    void *memory;
    int rc;

    if (place == NULL) {
        return false;
    }
    memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
        free(place);
        return false;
    }
    place->ring = ring;
    place->processor = processor;
    place->memory = memory;
    place->parts[0] = (struct iovec){.iov_base = memory, .iov_len = sizeof(struct place_head)};
    place->parts[1] = (struct iovec){.iov_base = place->memory + PAYLOAD_AT,
                                     .iov_len = ring->options.payload_bytes};
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    rc = pthread_create(&place->thread, &attributes, run_place, place);
    (void)pthread_attr_destroy(&attributes);
    if (rc != 0) {
        (void)munmap(memory, bytes);
        free(place);
        return false;
    }
    place->next = ring->dir_cookies;
    ring->dir_cookies = place;
    ring->threads++;
    atomic_fetch_add(&ring->idle[processor], 1);
    return true;
}

/* --- In an operation --- */

bool ring_serves_here(void)
{
    return here != NULL;
}

void ring_may_wait(void)
{
    struct ring *ring = here == NULL ? NULL : here->ring;

    if (ring == NULL || atomic_load(&ring->idle[here->processor]) > 0) {
        return;
    }
    (void)pthread_mutex_lock(&ring->lock);
    if (atomic_load(&ring->idle[here->processor]) == 0 && !ring->stopping &&
        ring->threads < ring->options.threads_max) {
        /* Without one, requests queue in the kernel until an operation is done, which every one is
         * within its time limit. */
        (void)add_place(ring, here->processor);
    }
    (void)pthread_mutex_unlock(&ring->lock);
}

size_t ring_answer(const struct iovec *iov, int count)
{
    struct place *place = here;
    struct answer_head answer;
    size_t bytes = 0;

    if (place == NULL || count < 1 || iov[0].iov_len != sizeof(answer)) {
        return 0;
    }
    memcpy(&answer, iov[0].iov_base, sizeof(answer));
    if (answer.unique != place->unique || answer.unique == 0) {
        return 0; /* a message to the kernel */
    }
    for (int i = 1; i < count; i++) {
        uint8_t *to = place->memory + PAYLOAD_AT + bytes;

        ALX_ASSERT(iov[i].iov_len <= place->ring->options.payload_bytes - bytes);
        if (iov[i].iov_len > 0 && to != iov[i].iov_base) { /* ring_answer_place() */
            memcpy(to, iov[i].iov_base, iov[i].iov_len);
        }
        bytes += iov[i].iov_len;
    }
    head_of(place)->answer = answer;
    head_of(place)->payload_bytes = (uint32_t)bytes;
    place->unique = 0;
    return sizeof(answer) + bytes;
}

void *ring_answer_place(size_t bytes)
{
    return here == NULL || bytes > here->ring->options.payload_bytes ? NULL
                                                                     : here->memory + PAYLOAD_AT;
}

/* --- Life --- */

/* The kernel's queues: a processor that may be plugged in has one, too. */
static unsigned possible_processors(void)
{
    unsigned first = 0, last = 0;
    FILE *file = fopen("/sys/devices/system/cpu/possible", "re"); /* "0-7", or "0" */

    if (file != NULL) {
        if (fscanf(file, "%u-%u", &first, &last) != 2) {
            last = first;
        }
        (void)fclose(file);
    }
    return last + 1;
}

enum alx_code ring_new(const struct ring_options *options, struct ring **out_ring,
                       struct alx_error *err)
{
    unsigned processors = possible_processors();
    struct ring *ring = calloc(1, sizeof(*ring) + processors * sizeof(ring->idle[0]));
    bool whole = true;

    if (ring == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "io_uring: out of memory");
    }
    ring->options = *options;
    ring->processors = processors;
    (void)pthread_mutex_init(&ring->lock, NULL);
    (void)pthread_cond_init(&ring->changed, NULL);
    (void)pthread_mutex_lock(&ring->lock);
    for (unsigned i = 0; i < processors && whole; i++) {
        whole = add_place(ring, i);
    }
    while (ring->prepared + ring->failed < ring->threads) {
        (void)pthread_cond_wait(&ring->changed, &ring->lock);
    }
    whole = whole && ring->failed == 0;
    (void)pthread_mutex_unlock(&ring->lock);
    if (!whole) {
        ring_stop(ring);
        ring_free(ring);
        return alx_fail(err, ALX_UNAVAILABLE, "io_uring: no ring for each processor");
    }
    *out_ring = ring;
    return ALX_OK;
}

void ring_start(struct ring *ring, int fuse_fd)
{
    (void)pthread_mutex_lock(&ring->lock);
    ring->fuse_fd = fuse_fd;
    ring->started = true;
    (void)pthread_cond_broadcast(&ring->changed);
    (void)pthread_mutex_unlock(&ring->lock);
}

void ring_stop(struct ring *ring)
{
    if (ring == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&ring->lock);
    ring->stopping = true; /* the list is whole */
    (void)pthread_cond_broadcast(&ring->changed);
    (void)pthread_mutex_unlock(&ring->lock);
    for (struct place *place = ring->dir_cookies; place != NULL; place = place->next) {
        (void)pthread_join(place->thread, NULL);
    }
}

void ring_free(struct ring *ring)
{
    struct place *next;

    if (ring == NULL) {
        return;
    }
    /* Not before all threads are gone: the kernel writes to a place until its thread is. */
    for (struct place *place = ring->dir_cookies; place != NULL; place = next) {
        next = place->next;
        (void)munmap(place->memory, PAYLOAD_AT + ring->options.payload_bytes);
        free(place);
    }
    (void)pthread_cond_destroy(&ring->changed);
    (void)pthread_mutex_destroy(&ring->lock);
    free(ring);
}
