/* session_mount() mounts, and session_start() starts run_thread(). One thread at a time, the
 * reader, reads a request (read_request()). serve() dispatches it through libfuse, and
 * write_reply() sends the reply. If an operation may block, another thread becomes the reader
 * (hand_over_reading()).
 *
 * libfuse parses requests and builds replies; the loop and the descriptor I/O are ours
 * (fuse_session_custom_io). The descriptor is non-blocking: under load the reader spins briefly
 * before it sleeps in poll(2). */
#include "fuse/kernel/session.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/private_api.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/base/trace.h"
#include "fuse/kernel/handshake.h"
#include "fuse/kernel/proc.h"
#include "fuse/kernel/ring.h"

#define THREADS_MAX 512u
#define IDLE_THREADS_MAX 10u
#define IDLE_MS 10000u
#define STACK_BYTES (512u << 10)
#define SPIN_NS 60000u /* longest spin before sleeping */
#define HOT_MAX 16u
#define HANDOVER_NS 1000000 /* an operation that blocks longer loses the reader role */
/* Several callers are active if a request from another thread arrives this soon after a reply. The
 * same thread can be back that soon only if its wakeup preempted us. */
#define OTHERS_NS 4000u
#define OTHERS_KEEP_NS 5000000u /* how long to assume that they stay active */
#define WATCH_QUIET 100u
/* Any handled signal interrupts a FUSE request, which never happens on a local file system. So an
 * interrupt takes effect only if the operation still runs after this delay. */
#define INTERRUPT_DELAY_NS 1000000000u
/* Limits after which even a must-finish operation gives up and loses written data: on the ring,
 * which cannot reply early, and during shutdown. */
#define RING_FINISH_MAX_NS 10000000000u
#define SHUTDOWN_FINISH_MAX_NS 300000000000u
#define INVALIDATE_THREADS 2u
#define INVALIDATE_QUEUE_MAX 10000u
#define NOTIFY_INVAL_ENTRY 3 /* <linux/fuse.h> */
#define EXPIRE_ONLY 1u

struct session {
    struct fuse_session *fuse;
    struct handshake handshake;
    struct passthrough passthrough;
    struct ring *ring;            /* NULL: all requests are read from the descriptor */
    struct pool *invalidate_pool; /* with the ring: invalidates the kernel's pages */
    bool for_others;              /* allow_other or allow_root */
    bool may_pass_through, may_use_ring;
    bool may_spin;
    _Atomic bool maps_direct; /* session_maps_direct() */
    void (*served)(void *context, const struct session_served *served);
    int stop_fd; /* eventfd; becomes readable when the session must end */
    /* Used by the reader only. */
    unsigned hot;             /* confidence that the next request comes soon */
    uint64_t replied_ns;      /* time of the last reply to a waiting caller */
    pid_t replied_to;         /* that caller; 0: in another PID namespace */
    uint64_t others_until_ns; /* several callers are active until then */
    pthread_mutex_t lock;
    pthread_cond_t wake;         /* the reader role is free, or the session ends */
    pthread_cond_t gone;         /* a thread ended */
    pthread_cond_t agreed;       /* has_agreed was set, or the session ended */
    bool has_agreed;             /* the INIT reply was sent */
    bool reading;                /* some thread is the reader */
    _Atomic uint64_t generation; /* a thread is the reader while my_generation equals it */
    uint64_t waits_since_ns;     /* since when the reader may be blocked; 0: it is not */
    pthread_cond_t watch;        /* the watcher sleeps on it */
    bool watching;               /* the watcher is not sleeping indefinitely */
    pthread_t watcher;
    bool watched; /* the watcher was started */
    bool ended;
    unsigned threads, idle, threads_max, idle_max;
    /* Each exiting thread joins the previous one, and session_drain() joins the last. libfuse has
     * thread-local state that must be destroyed before the session. */
    pthread_t last_gone;
    bool has_gone;
    void (*on_end)(void *context);
    void *context;
};

static _Thread_local uint64_t my_generation; /* 0: never the reader */
static _Thread_local fuse_req_t current_request;
static _Thread_local uint64_t interrupted_ns; /* when the interrupt was seen; 0: none */
static _Thread_local pid_t ring_caller;       /* thread waiting for this ring thread; 0: none */
static _Thread_local uint64_t caller_seen_ns; /* last liveness check of ring_caller; 0: none yet */
static _Thread_local uint64_t give_up_ns;     /* session_give_up_after(); 0: never */
static _Thread_local unsigned must_finish;    /* nesting depth of session_must_finish() */
static _Thread_local int64_t written_bytes;
static _Thread_local bool has_replied;
static _Atomic uint64_t shutdown_ns; /* start of the shutdown; 0: running */

static uint64_t now_ns(void)
{
    return clock_mono_ns(clock_real());
}

void *session_context(struct session *session)
{
    return session->context;
}

struct passthrough *session_passthrough(struct session *session)
{
    return &session->passthrough;
}

bool session_maps_direct(const struct session *session)
{
    return atomic_load(&session->maps_direct);
}

void session_set_request(fuse_req_t request)
{
    if (request != current_request || request == NULL) {
        current_request = request;
        interrupted_ns = 0;
        has_replied = false;
    }
}

void session_must_finish(int64_t bytes)
{
    if (must_finish++ == 0) {
        written_bytes = bytes;
    }
}

void session_may_give_up(void)
{
    must_finish--;
}

bool session_has_replied(void)
{
    return has_replied;
}

static void reply_early(void)
{
    if (written_bytes >= 0) {
        (void)fuse_reply_write(current_request, (size_t)written_bytes);
    } else {
        (void)fuse_reply_err(current_request, EINTR);
    }
    has_replied = true;
}

/* Return true if the caller was killed. An interrupt that overtakes its request on the way to the
 * ring is lost and not resent, so long operations must check for themselves. */
static bool is_caller_killed(void)
{
    if (ring_caller == 0) {
        return false;
    }
    if (caller_seen_ns == 0) {
        caller_seen_ns = now_ns();
    }
    if (now_ns() - caller_seen_ns < INTERRUPT_DELAY_NS) {
        return false;
    }
    caller_seen_ns = now_ns();
    return proc_is_killed(ring_caller);
}

static bool is_interrupted_for(uint64_t timeout_ns)
{
    if (interrupted_ns == 0 && current_request != NULL && !has_replied &&
        (fuse_req_interrupted(current_request) != 0 || is_caller_killed())) {
        interrupted_ns = now_ns();
    }
    return interrupted_ns != 0 && now_ns() - interrupted_ns >= timeout_ns;
}

void session_give_up_after(uint64_t timeout_ns)
{
    give_up_ns = timeout_ns == 0 ? 0 : now_ns() + timeout_ns;
}

bool session_interrupted(void)
{
    uint64_t down_ns = atomic_load(&shutdown_ns);

    if (down_ns != 0 && (must_finish == 0 || now_ns() - down_ns >= SHUTDOWN_FINISH_MAX_NS)) {
        return true;
    }
    if (give_up_ns != 0 && now_ns() >= give_up_ns) {
        return true;
    }
    if (!is_interrupted_for(INTERRUPT_DELAY_NS)) {
        return false;
    }
    if (must_finish == 0) {
        return true;
    }
    if (ring_is_ring_thread()) {
        return is_interrupted_for(RING_FINISH_MAX_NS);
    }
    if (!has_replied) {
        reply_early();
    }
    return false;
}

static void end_session(void *context);
static void serve_ring_request(void *context, const struct fuse_buf *request);

/* --- The descriptor --- */

/* Record whether spinning would have paid off for this wait. */
static void note_wait(struct session *session, uint64_t waited_ns)
{
    if (waited_ns > SPIN_NS) {
        session->hot = 0;
    } else if (session->hot < HOT_MAX) {
        session->hot++;
    }
}

static ssize_t read_request(int fd, void *buffer, size_t bytes, void *userdata)
{
    struct session *session = userdata;
    uint64_t start_ns = 0;

    for (;;) {
        ssize_t got = read(fd, buffer, bytes);
        uint64_t at_ns;

        if (got >= 0) {
            if (start_ns != 0) {
                note_wait(session, now_ns() - start_ns);
            }
            handshake_see_request(&session->handshake, buffer, (size_t)got);
            return got;
        }
        if (errno != EAGAIN) {
            /* An unmount with requests in flight aborts the connection. libfuse expects ENODEV for
             * that too. */
            errno = errno == ECONNABORTED ? ENODEV : errno;
            return -1;
        }
        at_ns = now_ns();
        if (start_ns == 0) {
            start_ns = at_ns;
        }
        if (session->may_spin && session->hot > 2 && at_ns - start_ns < SPIN_NS) {
            continue;
        }
        struct pollfd ready[] = {{.fd = fd, .events = POLLIN},
                                 {.fd = session->stop_fd, .events = POLLIN}};

        (void)poll(ready, 2, -1); /* the next read(2) handles EINTR and hang-up */
        if (ready[1].revents != 0) {
            errno = ENODEV; /* as if unmounted */
            return -1;
        }
    }
}

/* Return the offered features that we accept. */
static uint32_t choose_features(struct session *session, const struct handshake_terms *terms)
{
    uint32_t accepted = terms->offered & HANDSHAKE_DIRECT_MMAP;

    if (session->may_pass_through) {
        accepted |= terms->offered & HANDSHAKE_PASSTHROUGH;
        if ((accepted & HANDSHAKE_PASSTHROUGH) == 0) {
            LOG_INFO("event=passthrough_off reason=kernel action=read_through_daemon");
        }
    }
    if (session->may_use_ring && (terms->offered & HANDSHAKE_RING) != 0) {
        struct ring_options options = {.payload_bytes = terms->payload_bytes,
                                       .threads_max = session->threads_max,
                                       .stop_fd = session->stop_fd,
                                       .serve = serve_ring_request,
                                       .ended = end_session,
                                       .context = session};
        struct alx_error err;

        if (pool_new("fuse-forget", INVALIDATE_THREADS, INVALIDATE_QUEUE_MAX,
                     &session->invalidate_pool, &err) == ALX_OK &&
            ring_new(&options, &session->ring, &err) == ALX_OK) {
            accepted |= HANDSHAKE_RING;
        } else {
            LOG_WARN("event=ring_off error=\"%s\" action=read_requests", err.message);
        }
    }
    return accepted;
}

static ssize_t write_reply(int fd, struct iovec *iov, int count, void *userdata)
{
    struct session *session = userdata;
    uint8_t body[HANDSHAKE_BODY_BYTES];
    struct handshake_terms terms;
    size_t taken = ring_store_reply(iov, count);
    uint32_t accepted;
    ssize_t written;

    if (taken != 0) {
        return (ssize_t)taken;
    }
    if (!handshake_is_reply(&session->handshake, iov, count, &terms)) {
        return writev(fd, iov, count);
    }
    accepted = choose_features(session, &terms);
    handshake_accept(iov, accepted, body);
    atomic_store(&session->passthrough.active, (accepted & HANDSHAKE_PASSTHROUGH) != 0);
    atomic_store(&session->maps_direct, (accepted & HANDSHAKE_DIRECT_MMAP) != 0);
    written = writev(fd, iov, count);
    if ((accepted & HANDSHAKE_RING) != 0) {
        ring_start(session->ring, fd);
    }
    (void)pthread_mutex_lock(&session->lock);
    session->has_agreed = true;
    (void)pthread_cond_signal(&session->agreed);
    (void)pthread_mutex_unlock(&session->lock);
    return written;
}

static ssize_t splice_reply(int from, off_t *from_offset, int to, off_t *to_offset, size_t bytes,
                            unsigned flags, void *userdata)
{
    (void)userdata;
    return splice(from, from_offset, to, to_offset, bytes, flags);
}

bool session_invalidate_attributes(struct session *session, fuse_ino_t ino)
{
    return fuse_lowlevel_notify_inval_inode(session->fuse, ino, -1, 0) != -ENOENT;
}

void session_invalidate_pages(struct session *session, fuse_ino_t ino)
{
    (void)fuse_lowlevel_notify_inval_inode(session->fuse, ino, 0, 0);
}

void session_extend_file(struct session *session, fuse_ino_t ino, uint64_t length_bytes, char last)
{
    struct fuse_bufvec data = FUSE_BUFVEC_INIT(1);

    data.buf[0].mem = &last;
    /* The kernel may have forgotten the inode. */
    (void)fuse_lowlevel_notify_store(session->fuse, ino, (off_t)length_bytes - 1, &data,
                                     FUSE_BUF_NO_SPLICE);
}

struct invalidation {
    struct pool_job job;
    struct session *session;
    fuse_ino_t ino;
    char name[]; /* an entry of the directory @ino; empty: the pages of the file @ino */
};

static void invalidate(struct session *session, fuse_ino_t ino, const char *name)
{
    if (name[0] == '\0') {
        session_invalidate_pages(session, ino);
    } else {
        session_invalidate_entry(session, ino, name);
    }
}

static void run_invalidation(struct pool_job *job)
{
    struct invalidation *invalidation = container_of(job, struct invalidation, job);

    invalidate(invalidation->session, invalidation->ino, invalidation->name);
    free(invalidation);
}

static void invalidate_after_reply(struct session *session, fuse_ino_t ino, const char *name)
{
    size_t name_bytes = strlen(name) + 1;
    struct invalidation *invalidation;
    struct alx_error err;

    if (!ring_is_ring_thread()) {
        invalidate(session, ino, name);
        return;
    }
    /* On the ring, the reply is sent only when the operation returns. Invalidating here would
     * deadlock on the pages or the directory that the request has locked. */
    invalidation = calloc(1, sizeof(*invalidation) + name_bytes);
    if (invalidation == NULL) {
        LOG_WARN("event=invalidation_failed ino=%llu error=\"out of memory\"",
                 (unsigned long long)ino);
        return;
    }
    invalidation->job.run = run_invalidation;
    invalidation->session = session;
    invalidation->ino = ino;
    memcpy(invalidation->name, name, name_bytes);
    if (pool_submit(session->invalidate_pool, &invalidation->job, &err) != ALX_OK) {
        free(invalidation);
        LOG_WARN("event=invalidation_failed ino=%llu error=\"%s\"", (unsigned long long)ino,
                 err.message);
    }
}

void session_invalidate_pages_after_reply(struct session *session, fuse_ino_t ino)
{
    invalidate_after_reply(session, ino, "");
}

void session_invalidate_entry_after_reply(struct session *session, fuse_ino_t directory,
                                          const char *name)
{
    invalidate_after_reply(session, directory, name);
}

void session_invalidate_entry(struct session *session, fuse_ino_t directory, const char *name)
{
    (void)fuse_lowlevel_notify_inval_entry(session->fuse, directory, name, strlen(name));
}

void session_expire_entry(struct session *session, fuse_ino_t directory, const char *name)
{
    /* fuse_out_header, fuse_notify_inval_entry_out. Linux before 6.2 ignores the flag. */
    struct {
        uint32_t length;
        int32_t code;
        uint64_t unique, parent;
        uint32_t name_bytes, flags;
    } head = {.code = NOTIFY_INVAL_ENTRY,
              .parent = directory,
              .name_bytes = (uint32_t)strlen(name),
              .flags = EXPIRE_ONLY};
    const struct iovec iov[] = {{&head, sizeof(head)},
                                {(char *)(uintptr_t)name, head.name_bytes + 1}};

    head.length = (uint32_t)(iov[0].iov_len + iov[1].iov_len);
    (void)!writev(fuse_session_fd(session->fuse), iov, 2); /* the name may no longer be cached */
}

/* --- Threads --- */

static void *run_thread(void *arg);

/* The caller holds the lock. */
static bool add_thread(struct session *session)
{
    pthread_attr_t attributes;
    pthread_t thread;
    bool started;

    (void)pthread_attr_init(&attributes);
    (void)pthread_attr_setstacksize(&attributes, STACK_BYTES);
    started = pthread_create(&thread, &attributes, run_thread, session) == 0;
    (void)pthread_attr_destroy(&attributes);
    session->threads += started;
    return started;
}

static bool is_reader(const struct session *session)
{
    return my_generation != 0 &&
           my_generation == atomic_load_explicit(&session->generation, memory_order_relaxed);
}

/* Pass the reader role to another thread. The caller holds the lock. */
static void hand_over_reading(struct session *session, uint64_t at_ns)
{
    if (session->idle == 0 && (session->threads >= session->threads_max || !add_thread(session))) {
        /* All threads are blocked. Requests queue in the kernel until an operation finishes; each
         * has a time limit. The watcher retries. */
        session->waits_since_ns = at_ns;
        return;
    }
    session->waits_since_ns = 0;
    session->reading = false;
    atomic_fetch_add(&session->generation, 1);
    (void)pthread_cond_signal(&session->wake);
}

/* Hand over the reader role at once only if other callers are active. Otherwise the watcher does so
 * if the wait gets long. */
static void may_wait(struct session *session, bool briefly)
{
    ring_may_wait();
    if (!is_reader(session)) {
        return;
    }
    (void)pthread_mutex_lock(&session->lock);
    if (is_reader(session)) { /* the watcher may have been faster */
        uint64_t at_ns = now_ns();

        if (!briefly && at_ns < session->others_until_ns) {
            hand_over_reading(session, at_ns);
        } else {
            session->waits_since_ns = at_ns;
        }
        if (session->waits_since_ns != 0 && !session->watching) {
            (void)pthread_cond_signal(&session->watch);
        }
    }
    (void)pthread_mutex_unlock(&session->lock);
}

void session_may_wait(struct session *session)
{
    may_wait(session, false);
}

void session_may_wait_briefly(struct session *session)
{
    may_wait(session, true);
}

/* Take the reader role from a thread that blocks too long. Sleep indefinitely after a quiet
 * period. */
static void *watch(void *arg)
{
    struct session *session = arg;
    unsigned quiet = 0;

    (void)pthread_setname_np(pthread_self(), "fuse-watch");
    (void)pthread_mutex_lock(&session->lock);
    while (!session->ended) {
        uint64_t since_ns;

        if (quiet > WATCH_QUIET) {
            session->watching = false;
            (void)pthread_cond_wait(&session->watch, &session->lock);
            session->watching = true;
            quiet = 0;
        }
        (void)cond_wait_until(&session->watch, &session->lock, now_ns() + HANDOVER_NS);
        since_ns = session->waits_since_ns;
        quiet = since_ns == 0 ? quiet + 1 : 0;
        if (since_ns != 0 && now_ns() - since_ns > HANDOVER_NS && session->reading) {
            hand_over_reading(session, since_ns);
        }
    }
    (void)pthread_mutex_unlock(&session->lock);
    return NULL;
}

/* Become the reader. Return false if this thread is surplus or the session has ended. */
static bool become_reader(struct session *session)
{
    bool taken = false;

    (void)pthread_mutex_lock(&session->lock);
    session->idle++;
    while (session->reading && !session->ended) {
        bool woken = cond_wait_ms(&session->wake, &session->lock, IDLE_MS);

        if (!woken && session->reading && session->idle > session->idle_max) {
            break;
        }
    }
    session->idle--;
    if (!session->reading && !session->ended) {
        session->reading = true;
        session->waits_since_ns = 0;
        my_generation = atomic_fetch_add(&session->generation, 1) + 1;
        taken = true;
    }
    (void)pthread_mutex_unlock(&session->lock);
    return taken;
}

static void end_session(void *context)
{
    struct session *session = context;
    bool first;

    (void)pthread_mutex_lock(&session->lock);
    first = !session->ended;
    session->ended = true;
    (void)pthread_cond_broadcast(&session->wake);
    (void)pthread_cond_broadcast(&session->watch);
    (void)pthread_cond_signal(&session->agreed);
    (void)pthread_mutex_unlock(&session->lock);
    if (first) {
        session->on_end(session->context);
    }
}

static uint32_t opcode_of(const struct fuse_buf *buffer)
{
    uint32_t opcode = 0;

    if (buffer->size >= 8) {
        memcpy(&opcode, (const char *)buffer->mem + 4, sizeof(opcode));
    }
    return opcode;
}

static fuse_ino_t ino_of(const struct fuse_buf *buffer)
{
    uint64_t ino = 0;

    if (buffer->size >= 24) {
        memcpy(&ino, (const char *)buffer->mem + 16, sizeof(ino));
    }
    return ino;
}

static pid_t caller_of(const struct fuse_buf *buffer)
{
    uint32_t thread = 0;

    if (buffer->size >= 36) {
        memcpy(&thread, (const char *)buffer->mem + 32, sizeof(thread));
    }
    return (pid_t)thread;
}

enum {
    OPCODE_FORGET = 2,
    OPCODE_GETATTR = 3,
    OPCODE_SETATTR = 4,
    OPCODE_LOOKUP = 1,
    OPCODE_OPEN = 14,
    OPCODE_WRITE = 16,
    OPCODE_STATFS = 17,
    OPCODE_RELEASE = 18,
    OPCODE_FLUSH = 25,
    OPCODE_INIT = 26,
    OPCODE_OPENDIR = 27,
    OPCODE_RELEASEDIR = 29,
    OPCODE_CREATE = 35,
    OPCODE_INTERRUPT = 36,
    OPCODE_IOCTL = 39,
    OPCODE_BATCH_FORGET = 42,
};

/* Return true if no caller waits for the reply. */
static bool is_one_way(uint32_t opcode)
{
    return opcode == OPCODE_FORGET || opcode == OPCODE_RELEASE || opcode == OPCODE_RELEASEDIR ||
           opcode == OPCODE_INTERRUPT || opcode == OPCODE_BATCH_FORGET;
}

/* Return true if the operation itself announces when it may block. Others may from the start. */
static bool is_cheap(uint32_t opcode)
{
    return is_one_way(opcode) || opcode == OPCODE_LOOKUP || opcode == OPCODE_GETATTR ||
           opcode == OPCODE_OPEN || opcode == OPCODE_STATFS || opcode == OPCODE_FLUSH ||
           opcode == OPCODE_INIT || opcode == OPCODE_OPENDIR || opcode == OPCODE_CREATE ||
           opcode == OPCODE_SETATTR || opcode == OPCODE_IOCTL;
}

/* Run the operation under a new trace request id, which also tags its RPCs. */
static void process_request(struct session *session, const struct fuse_buf *buffer)
{
    /* Copy these first: on the ring, the reply overwrites the request. */
    struct session_served served = {.opcode = opcode_of(buffer), .ino = ino_of(buffer)};
    uint64_t began_ns = now_ns();

    (void)trace_set_request(trace_new_request());
    trace_take_waits(NULL);
    LOG_DEBUG("event=request opcode=%u", served.opcode);
    alx_fs_expect_nothing();
    fuse_session_process_buf(session->fuse, buffer);
    served.took_ns = now_ns() - began_ns;
    session->served(session->context, &served);
    (void)trace_set_request(0);
}

static void serve_ring_request(void *context, const struct fuse_buf *request)
{
    uint32_t opcode = opcode_of(request);

    if (!is_cheap(opcode)) {
        ring_may_wait();
    }
    /* The writeback of a mapping concerns more than its caller. */
    ring_caller = is_one_way(opcode) || opcode == OPCODE_WRITE ? 0 : caller_of(request);
    caller_seen_ns = 0;
    process_request(context, request);
    session_set_request(NULL);
}

/* Serve one request that this thread has just read as the reader. */
static void serve(struct session *session, const struct fuse_buf *buffer)
{
    uint32_t opcode = opcode_of(buffer);
    bool one_way = is_one_way(opcode);
    pid_t caller = caller_of(buffer);
    uint64_t at_ns = now_ns();

    if (!one_way && at_ns - session->replied_ns < OTHERS_NS &&
        (caller == 0 || caller != session->replied_to)) {
        session->others_until_ns = at_ns + OTHERS_KEEP_NS;
    }
    if (!is_cheap(opcode)) {
        session_may_wait(session);
    }
    process_request(session, buffer);
    session_set_request(NULL);
    (void)pthread_mutex_lock(&session->lock);
    if (is_reader(session)) { /* the role was not handed over */
        session->waits_since_ns = 0;
        session->replied_ns = one_way ? session->replied_ns : now_ns();
        session->replied_to = one_way ? session->replied_to : caller;
    }
    (void)pthread_mutex_unlock(&session->lock);
}

static void *run_thread(void *arg)
{
    struct session *session = arg;
    struct fuse_buf buffer = {0};
    pthread_t before;
    bool has_before;

    (void)pthread_setname_np(pthread_self(), "fuse");
    while (become_reader(session)) {
        while (is_reader(session)) {
            int got = fuse_session_receive_buf(session->fuse, &buffer);

            if (got == -EINTR || got == -EAGAIN) {
                continue;
            }
            if (got <= 0) {
                if (got < 0 && got != -ENODEV) {
                    LOG_ERROR("event=fuse_read_failed error=\"%s\" action=unmount", strerror(-got));
                }
                my_generation = 0;
                end_session(session);
                break;
            }
            serve(session, &buffer);
        }
    }
    free(buffer.mem);
    (void)pthread_mutex_lock(&session->lock);
    before = session->last_gone;
    session->last_gone = pthread_self();
    has_before = session->has_gone;
    session->has_gone = true;
    session->threads--;
    (void)pthread_cond_signal(&session->gone);
    (void)pthread_mutex_unlock(&session->lock);
    if (has_before) {
        (void)pthread_join(before, NULL);
    }
    return NULL;
}

/* --- Lifecycle --- */

enum alx_code session_new(const struct session_options *options,
                          const struct fuse_lowlevel_ops *ops, void *context,
                          struct session **out_session, struct alx_error *err)
{
    struct session *session = calloc(1, sizeof(*session));
    struct fuse_args args = FUSE_ARGS_INIT(0, NULL);
    cpu_set_t cpus;

    if (session == NULL || fuse_opt_add_arg(&args, options->program) != 0 ||
        fuse_opt_add_arg(&args, "-o") != 0 ||
        fuse_opt_add_arg(&args, options->mount_options) != 0) {
        fuse_opt_free_args(&args);
        free(session);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "FUSE session: out of memory");
    }
    (void)pthread_mutex_init(&session->lock, NULL);
    (void)pthread_cond_init(&session->wake, NULL);
    (void)pthread_cond_init(&session->gone, NULL);
    (void)pthread_cond_init(&session->agreed, NULL);
    (void)pthread_cond_init(&session->watch, NULL);
    session->watching = true;
    session->threads_max = options->threads_max == 0 ? THREADS_MAX : options->threads_max;
    session->idle_max =
        options->idle_threads_max == 0 ? IDLE_THREADS_MAX : options->idle_threads_max;
    session->may_spin = sched_getaffinity(0, sizeof(cpus), &cpus) == 0 && CPU_COUNT(&cpus) > 1;
    session->context = context;
    session->served = options->served;
    session->for_others = strstr(options->mount_options, "allow_") != NULL;
    session->may_pass_through = options->passthrough;
    session->may_use_ring = options->ring;
    session->stop_fd = eventfd(0, EFD_CLOEXEC);
    session->fuse =
        session->stop_fd < 0 ? NULL : fuse_session_new(&args, ops, sizeof(*ops), session);
    fuse_opt_free_args(&args);
    if (session->fuse == NULL) {
        (void)close(session->stop_fd);
        free(session);
        return alx_fail(err, ALX_INVALID_ARGUMENT, "mount options \"%s\" are not understood",
                        options->mount_options);
    }
    atomic_store(&shutdown_ns, 0);
    *out_session = session;
    return ALX_OK;
}

enum alx_code session_mount(struct session *session, const char *mount_point, struct alx_error *err)
{
    static const struct fuse_custom_io io = {
        .writev = write_reply, .read = read_request, .splice_send = splice_reply};
    int fd;

    errno = 0;
    if (fuse_session_mount(session->fuse, mount_point) != 0) {
        if (errno == EPERM && session->for_others && geteuid() != 0) {
            return alx_fail(err, ALX_PERMISSION_DENIED,
                            "cannot mount on %s with allow_other or allow_root: write the line "
                            "user_allow_other to /etc/fuse.conf, or mount without them",
                            mount_point);
        }
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "cannot mount on %s: %s (FUSE needs /dev/fuse, and root or the setuid "
                        "helper fusermount3)",
                        mount_point, errno == 0 ? "see the message above" : strerror(errno));
    }
    fd = fuse_session_fd(session->fuse);
    session->passthrough.session_fd = fd;
    if (fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK) != 0 ||
        fuse_session_custom_io(session->fuse, &io, fd) != 0) {
        fuse_session_unmount(session->fuse);
        return alx_fail(err, ALX_INTERNAL, "libfuse rejected the custom I/O callbacks");
    }
    return ALX_OK;
}

enum alx_code session_start(struct session *session, void (*ended)(void *context),
                            struct alx_error *err)
{
    bool started;

    session->on_end = ended;
    (void)pthread_mutex_lock(&session->lock);
    started = pthread_create(&session->watcher, NULL, watch, session) == 0;
    session->watched = started;
    started = started && add_thread(session);
    while (started && !session->has_agreed && !session->ended) {
        (void)pthread_cond_wait(&session->agreed, &session->lock);
    }
    (void)pthread_mutex_unlock(&session->lock);
    return started ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cannot start a thread");
}

void session_begin_shutdown(void)
{
    uint64_t not_yet = 0;

    (void)atomic_compare_exchange_strong(&shutdown_ns, &not_yet, now_ns());
}

void session_drain(struct session *session)
{
    if (session == NULL) {
        return;
    }
    session_begin_shutdown();
    pool_close(session->invalidate_pool); /* its jobs wait for running operations */
    (void)eventfd_write(session->stop_fd, 1);
    (void)pthread_mutex_lock(&session->lock);
    session->ended = true;
    (void)pthread_cond_broadcast(&session->wake);
    (void)pthread_cond_broadcast(&session->watch);
    while (session->threads > 0) {
        (void)pthread_cond_wait(&session->gone, &session->lock);
    }
    (void)pthread_mutex_unlock(&session->lock);
    if (session->has_gone) {
        (void)pthread_join(session->last_gone, NULL);
        session->has_gone = false;
    }
    ring_stop(session->ring);
    if (session->watched) {
        (void)pthread_join(session->watcher, NULL);
        session->watched = false;
    }
}

void session_free(struct session *session)
{
    if (session == NULL) {
        return;
    }
    /* Skip fuse_session_unmount(): it would unmount whatever is at the mount point by now. */
    fuse_session_destroy(session->fuse);
    ring_free(session->ring);
    pool_free(session->invalidate_pool);
    (void)close(session->stop_fd);
    (void)pthread_cond_destroy(&session->watch);
    (void)pthread_cond_destroy(&session->gone);
    (void)pthread_cond_destroy(&session->agreed);
    (void)pthread_cond_destroy(&session->wake);
    (void)pthread_mutex_destroy(&session->lock);
    free(session);
}
