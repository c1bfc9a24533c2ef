/* Each thread registers a slot and waits for a request. It serves the request, then commits the
 * reply and waits for the next request in a single system call. */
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
#define SUBMISSIONS 4u /* one command, and the poll on stop_fd */

/* --- The kernel's interface --- */

enum { COMMAND_REGISTER = 1, COMMAND_COMMIT_AND_FETCH = 2 };

struct request_head { /* fuse_in_header */
    uint32_t length;  /* including this header */
    uint32_t opcode;
    uint64_t unique;
    uint64_t rest[3];
};

struct reply_head { /* fuse_out_header */
    uint32_t length;
    int32_t error;
    uint64_t unique;
};

struct slot_head { /* fuse_uring_req_header */
    union {
        struct request_head request;
        struct reply_head reply;
        uint8_t raw[128];
    };
    uint8_t arguments[128]; /* fixed-size arguments; the rest is in the payload */
    uint64_t flags;
    uint64_t commit_id;
    uint32_t payload_bytes;
    uint32_t padding;
    uint64_t reserved;
};
_Static_assert(sizeof(struct slot_head) == 288, "fuse_uring_req_header");

struct command { /* fuse_uring_cmd_req */
    uint64_t flags;
    uint64_t commit_id;
    uint16_t queue;
    uint8_t padding[6];
};

/* io_uring_sqe with IORING_SETUP_SQE128: the command extends past the declared end. */
struct __attribute__((may_alias)) wide_entry {
    uint8_t head[offsetof(struct io_uring_sqe, cmd)];
    struct command command;
};

/* --- Types --- */

/* Each thread has one slot. Its memory holds the header, a contiguous copy of the request if that
 * is small, and the payload from the next page on. The headers of a large request are copied to
 * just before the payload. */
#define PAYLOAD_AT 4096u
#define SMALL_AT 512u
#define SMALL_BYTES 3072u

struct slot {
    struct slot *next; /* list of all slots, newest first */
    struct ring *ring;
    unsigned processor;
    pthread_t thread;
    struct io_uring uring;
    uint8_t *memory;
    struct iovec parts[2]; /* header and payload, for the kernel */
    uint64_t unique;       /* id of the current request; 0: none, or already replied to */
};

struct ring {
    struct ring_options options;
    int fuse_fd;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct slot *slots;
    unsigned threads, prepared, failed;
    bool started, stopping;
    _Atomic unsigned idle[]; /* idle threads per processor */
};

enum { DONE_REQUEST = 1, DONE_STOP = 2 };

static _Thread_local struct slot *current_slot;

/* --- One thread --- */

static struct slot_head *head_of(struct slot *slot)
{
    return (struct slot_head *)slot->memory;
}

static enum alx_code prepare_slot(struct slot *slot, struct alx_error *err)
{
    /* Defer the kernel's completion work until this thread waits for it. */
    struct io_uring_params params = {.flags = IORING_SETUP_SQE128 | IORING_SETUP_SINGLE_ISSUER |
                                              IORING_SETUP_DEFER_TASKRUN};
    cpu_set_t one;
    int rc;

    CPU_ZERO(&one);
    CPU_SET(slot->processor, &one);
    (void)sched_setaffinity(0, sizeof(one), &one); /* may be forbidden in a container */
    rc = io_uring_queue_init_params(SUBMISSIONS, &slot->uring, &params);
    if (rc != 0) {
        return alx_from_errno(err, -rc, "io_uring");
    }
    return ALX_OK;
}

static void submit_request(struct slot *slot, unsigned operation)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(&slot->uring);
    struct command command = {.commit_id = head_of(slot)->commit_id,
                              .queue = (uint16_t)slot->processor};

    ALX_ASSERT(entry != NULL); /* one at a time */
    io_uring_prep_rw(IORING_OP_URING_CMD, entry, slot->ring->fuse_fd, NULL, 0, 0);
    entry->cmd_op = operation;
    entry->user_data = DONE_REQUEST;
    if (operation == COMMAND_REGISTER) {
        command.commit_id = 0;
        entry->addr = (uint64_t)(uintptr_t)slot->parts;
        entry->len = 2;
    }
    ((struct wide_entry *)entry)->command = command;
}

static void submit_stop(struct slot *slot)
{
    struct io_uring_sqe *entry = io_uring_get_sqe(&slot->uring);

    ALX_ASSERT(entry != NULL);
    io_uring_prep_poll_add(entry, slot->ring->options.stop_fd, POLLIN);
    entry->user_data = DONE_STOP;
}

/* Wait for the next request. Return false if none will come. @operation is resubmitted if a signal
 * interrupted it. */
static bool wait_request(struct slot *slot, unsigned operation)
{
    for (;;) {
        struct io_uring_cqe *done;
        int rc = io_uring_submit_and_wait(&slot->uring, 1);
        uint64_t what;

        if (rc < 0 && rc != -EINTR && rc != -EAGAIN) {
            LOG_ERROR("event=ring_failed error=\"%s\" action=unmount", strerror(-rc));
            slot->ring->options.ended(slot->ring->options.context);
            return false;
        }
        if (io_uring_peek_cqe(&slot->uring, &done) != 0) {
            continue;
        }
        what = done->user_data;
        rc = done->res;
        io_uring_cqe_seen(&slot->uring, done);
        if (what == DONE_STOP) {
            return false;
        }
        if (rc == 0) {
            return true;
        }
        if (rc == -EOPNOTSUPP && operation == COMMAND_REGISTER) {
            /* fuse.enable_uring was turned off during the handshake: all requests use /dev/fuse. */
            LOG_INFO("event=ring_off processor=%u action=read_requests", slot->processor);
            return false;
        }
        if (rc != -EINTR && rc != -EAGAIN) {
            if (rc != -ENOTCONN) { /* ENOTCONN means unmounted */
                LOG_ERROR("event=ring_failed error=\"%s\" action=unmount", strerror(-rc));
            }
            slot->ring->options.ended(slot->ring->options.context);
            return false;
        }
        submit_request(slot, operation);
    }
}

/* Assemble the request in one buffer, as read(2) on /dev/fuse would return it. */
static struct fuse_buf assemble_request(struct slot *slot)
{
    const struct slot_head *head = head_of(slot);
    size_t bytes = head->request.length, before = bytes - head->payload_bytes;
    uint8_t *request = slot->memory + SMALL_AT;

    ALX_ASSERT(before >= sizeof(head->request) &&
               before <= sizeof(head->request) + sizeof(head->arguments));
    if (bytes > SMALL_BYTES) {
        request = slot->memory + PAYLOAD_AT - before;
    } else {
        memcpy(request + before, slot->memory + PAYLOAD_AT, head->payload_bytes);
    }
    memcpy(request, &head->request, sizeof(head->request));
    memcpy(request + sizeof(head->request), head->arguments, before - sizeof(head->request));
    return (struct fuse_buf){.mem = request, .size = bytes};
}

static void serve_requests(struct slot *slot)
{
    struct ring *ring = slot->ring;
    unsigned operation = COMMAND_REGISTER;

    submit_stop(slot);
    submit_request(slot, operation);
    while (wait_request(slot, operation)) {
        struct fuse_buf request = assemble_request(slot);

        atomic_fetch_sub(&ring->idle[slot->processor], 1);
        slot->unique = head_of(slot)->request.unique;
        ring->options.serve(ring->options.context, &request);
        ALX_ASSERT(slot->unique == 0);
        atomic_fetch_add(&ring->idle[slot->processor], 1);
        operation = COMMAND_COMMIT_AND_FETCH;
        submit_request(slot, operation);
    }
}

static void *run_slot(void *arg)
{
    struct slot *slot = arg;
    struct ring *ring = slot->ring;
    struct alx_error err;
    bool ready, started;

    (void)pthread_setname_np(pthread_self(), "fuse-ring");
    ready = prepare_slot(slot, &err) == ALX_OK;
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
        current_slot = slot;
        serve_requests(slot);
        current_slot = NULL;
    }
    if (ready) {
        io_uring_queue_exit(&slot->uring);
    }
    return NULL;
}

/* Add a slot and its thread. The caller holds the lock. */
static bool add_slot(struct ring *ring, unsigned processor)
{
    struct slot *slot = calloc(1, sizeof(*slot));
    size_t bytes = PAYLOAD_AT + ring->options.payload_bytes;
    pthread_attr_t attributes;
    void *memory;
    int rc;

    if (slot == NULL) {
        return false;
    }
    memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) {
        free(slot);
        return false;
    }
    slot->ring = ring;
    slot->processor = processor;
    slot->memory = memory;
    slot->parts[0] = (struct iovec){.iov_base = memory, .iov_len = sizeof(struct slot_head)};
    slot->parts[1] = (struct iovec){.iov_base = slot->memory + PAYLOAD_AT,
                                    .iov_len = ring->options.payload_bytes};
    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    rc = pthread_create(&slot->thread, &attributes, run_slot, slot);
    (void)pthread_attr_destroy(&attributes);
    if (rc != 0) {
        (void)munmap(memory, bytes);
        free(slot);
        return false;
    }
    slot->next = ring->slots;
    ring->slots = slot;
    ring->threads++;
    atomic_fetch_add(&ring->idle[processor], 1);
    return true;
}

/* --- In an operation --- */

bool ring_is_ring_thread(void)
{
    return current_slot != NULL;
}

void ring_may_wait(void)
{
    struct ring *ring = current_slot == NULL ? NULL : current_slot->ring;

    if (ring == NULL || atomic_load(&ring->idle[current_slot->processor]) > 0) {
        return;
    }
    (void)pthread_mutex_lock(&ring->lock);
    if (atomic_load(&ring->idle[current_slot->processor]) == 0 && !ring->stopping &&
        ring->threads < ring->options.threads_max) {
        /* On failure, requests queue in the kernel until an operation finishes. Every operation has
         * a time limit. */
        (void)add_slot(ring, current_slot->processor);
    }
    (void)pthread_mutex_unlock(&ring->lock);
}

size_t ring_store_reply(const struct iovec *iov, int count)
{
    struct slot *slot = current_slot;
    struct reply_head reply;
    size_t bytes = 0;

    if (slot == NULL || count < 1 || iov[0].iov_len != sizeof(reply)) {
        return 0;
    }
    memcpy(&reply, iov[0].iov_base, sizeof(reply));
    if (reply.unique != slot->unique || reply.unique == 0) {
        return 0; /* a notification, not a reply */
    }
    for (int i = 1; i < count; i++) {
        uint8_t *to = slot->memory + PAYLOAD_AT + bytes;

        ALX_ASSERT(iov[i].iov_len <= slot->ring->options.payload_bytes - bytes);
        if (iov[i].iov_len > 0 && to != iov[i].iov_base) { /* ring_reply_buffer() */
            memcpy(to, iov[i].iov_base, iov[i].iov_len);
        }
        bytes += iov[i].iov_len;
    }
    head_of(slot)->reply = reply;
    head_of(slot)->payload_bytes = (uint32_t)bytes;
    slot->unique = 0;
    return sizeof(reply) + bytes;
}

void *ring_reply_buffer(size_t bytes)
{
    return current_slot == NULL || bytes > current_slot->ring->options.payload_bytes
               ? NULL
               : current_slot->memory + PAYLOAD_AT;
}

/* --- Lifecycle --- */

/* Return the number of kernel queues: one per possible processor, even if it is offline. */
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
    bool ok = true;

    if (ring == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "io_uring: out of memory");
    }
    ring->options = *options;
    (void)pthread_mutex_init(&ring->lock, NULL);
    (void)pthread_cond_init(&ring->changed, NULL);
    (void)pthread_mutex_lock(&ring->lock);
    for (unsigned i = 0; i < processors && ok; i++) {
        ok = add_slot(ring, i);
    }
    while (ring->prepared + ring->failed < ring->threads) {
        (void)pthread_cond_wait(&ring->changed, &ring->lock);
    }
    ok = ok && ring->failed == 0;
    (void)pthread_mutex_unlock(&ring->lock);
    if (!ok) {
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
    ring->stopping = true; /* no more slots are added */
    (void)pthread_cond_broadcast(&ring->changed);
    (void)pthread_mutex_unlock(&ring->lock);
    for (struct slot *slot = ring->slots; slot != NULL; slot = slot->next) {
        (void)pthread_join(slot->thread, NULL);
    }
}

void ring_free(struct ring *ring)
{
    struct slot *next;

    if (ring == NULL) {
        return;
    }
    /* Free the slots only now: the kernel may write to a slot until its thread has exited. */
    for (struct slot *slot = ring->slots; slot != NULL; slot = next) {
        next = slot->next;
        (void)munmap(slot->memory, PAYLOAD_AT + ring->options.payload_bytes);
        free(slot);
    }
    (void)pthread_cond_destroy(&ring->changed);
    (void)pthread_mutex_destroy(&ring->lock);
    free(ring);
}
