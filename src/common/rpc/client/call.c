/* A unary call packs its request on the stack, sends it, waits (in slices if it is interruptible)
 * and unpacks the reply. If the channel has a caller-driven connection to spare, this thread drives
 * it. An interrupt or the deadline cancels the call, but still waits for done(), which follows
 * immediately, because the request is on our stack. */
#include "common/rpc/client/call.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/list.h"
#include "common/base/log.h"

#define PACK_STACK_BYTES 2048u
#define PROBE_SHARE 4u
#define WATCH_MS 1000u

void deadline_start(struct deadline *deadline, int64_t total_ms, bool (*interrupted)(void))
{
    if (total_ms < 1) {
        total_ms = 1;
    }
    if (total_ms > INT32_MAX) {
        total_ms = INT32_MAX; /* 24 days: effectively forever, and fits every timeout type */
    }
    *deadline = (struct deadline){
        .deadline_ns = clock_mono_ns(clock_real()) + (uint64_t)total_ms * 1000000u,
        .interrupted = interrupted,
        .total_ms = total_ms,
    };
}

uint32_t deadline_remaining_ms(const struct deadline *deadline)
{
    uint64_t now_ns = clock_mono_ns(clock_real());

    if (now_ns >= deadline->deadline_ns) {
        return 1;
    }
    return (uint32_t)((deadline->deadline_ns - now_ns) / 1000000u) + 1;
}

static bool is_interrupted(const struct deadline *deadline)
{
    return deadline->interrupted != NULL && deadline->interrupted();
}

enum alx_code deadline_check(const struct deadline *deadline, struct alx_error *err)
{
    if (is_interrupted(deadline)) {
        return alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    if (clock_mono_ns(clock_real()) >= deadline->deadline_ns) {
        return alx_fail(err, ALX_DEADLINE_EXCEEDED, "no answer within %lld ms",
                        (long long)deadline->total_ms);
    }
    return ALX_OK;
}

enum alx_code deadline_sleep(const struct deadline *deadline, uint32_t ms, struct alx_error *err)
{
    enum alx_code code = deadline_check(deadline, err);

    while (code == ALX_OK && ms > 0) {
        uint32_t slice_ms = ms < WAIT_SLICE_MS ? ms : WAIT_SLICE_MS;
        struct timespec time = {.tv_nsec = (long)slice_ms * 1000000};

        (void)clock_nanosleep(CLOCK_MONOTONIC, 0, &time, NULL); /* a signal only ends it early */
        ms -= slice_ms;
        code = deadline_check(deadline, err);
    }
    return code;
}

bool deadline_pause(const struct deadline *deadline, uint32_t ms, struct alx_error *err)
{
    struct alx_error stopped;

    if (deadline_sleep(deadline, ms, &stopped) == ALX_OK) {
        return true;
    }
    if (error_is_interrupt(&stopped)) {
        *err = stopped;
    }
    return false;
}

enum alx_code deadline_lock(const struct deadline *deadline, pthread_mutex_t *lock,
                            struct alx_error *err)
{
    for (;;) {
        uint32_t ms = deadline_remaining_ms(deadline);
        struct timespec until; /* a backward clock step only delays the check below */
        enum alx_code code;

        ms = ms < WAIT_SLICE_MS ? ms : WAIT_SLICE_MS;
        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += (long)ms * 1000000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        if (pthread_mutex_timedlock(lock, &until) == 0) {
            return ALX_OK;
        }
        code = deadline_check(deadline, err);
        if (code != ALX_OK) {
            return code;
        }
    }
}

bool error_is_interrupt(const struct alx_error *err)
{
    return err->code == ALX_CANCELLED && err->posix == EINTR;
}

void backoff_init(struct backoff *backoff, int64_t base_ms, int64_t max_ms)
{
    *backoff = (struct backoff){.next_ms = base_ms < 1 ? 1 : (uint32_t)base_ms,
                                .max_ms = max_ms < 1 ? 1 : (uint32_t)max_ms,
                                .begun_ns = clock_mono_ns(clock_real())};
}

uint32_t backoff_next_ms(struct backoff *backoff)
{
    uint32_t ms = backoff->next_ms < backoff->max_ms ? backoff->next_ms : backoff->max_ms;
    uint32_t half = ms / 2;
    uint64_t now_ns = clock_mono_ns(clock_real());

    backoff->attempts++;
    if (backoff->next_ms < backoff->max_ms) {
        backoff->next_ms *= 2;
    }
    /* Take the jitter from the clock's low bits: random enough, and stateless. */
    ms = ms - half + (uint32_t)(now_ns / 1000u % (half + 1));
    backoff->begun_ns = now_ns + ms * UINT64_C(1000000);
    return ms;
}

bool backoff_ufs_is_unavailable(struct backoff *backoff, const struct alx_error *err,
                                int64_t patience_ms)
{
    uint64_t now_ns = clock_mono_ns(clock_real());

    if (!alx_error_is_ufs(err)) {
        backoff->ufs_since_ns = 0;
        return false;
    }
    if (backoff->ufs_since_ns == 0) {
        backoff->ufs_since_ns = backoff->begun_ns;
    }
    return err->posix == ALX_ERRNO_UFS_UNAVAILABLE ||
           (int64_t)(clock_elapsed(now_ns, backoff->ufs_since_ns) / 1000000u) >= patience_ms;
}

/* Where and how to unpack the reply. */
struct wanted {
    const ProtobufCMessageDescriptor *type; /* NULL: discard the reply */
    struct arena *arena;
    ProtobufCMessage *message;
};

static void unpack_reply(struct wanted *wanted, const char *path, struct rpc_bytes reply,
                         struct alx_error *error)
{
    if (error->code != ALX_OK || wanted->type == NULL) {
        return;
    }
    wanted->message = protobuf_c_message_unpack(wanted->type, arena_protobuf(wanted->arena),
                                                reply.length_bytes, reply.data);
    if (wanted->message == NULL) {
        (void)alx_fail(error, ALX_INTERNAL, "%s: the reply does not parse, or is too large", path);
    }
}

struct waiting_call {
    struct rpc_request request;
    struct rpc_channel *taken; /* driven by this thread; NULL: by a loop thread */
    struct wanted *wanted;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool done;
};

static void call_done(struct rpc_request *request)
{
    struct waiting_call *call = container_of(request, struct waiting_call, request);

    unpack_reply(call->wanted, request->path, request->reply, &request->error);
    (void)pthread_mutex_lock(&call->lock);
    call->done = true;
    /* Signal under the lock: the waiter may destroy the condition as soon as it sees @done. */
    (void)pthread_cond_signal(&call->wake);
    (void)pthread_mutex_unlock(&call->lock);
}

/* Return the final part of the timeout, which is reserved for a liveness probe. */
static uint64_t probe_ns(const struct deadline *deadline)
{
    return (uint64_t)deadline->total_ms * 1000000u / PROBE_SHARE;
}

static enum alx_code run_probe(const struct call_peer *peer, const struct deadline *deadline,
                               struct alx_error *err)
{
    struct deadline rest = *deadline;

    rest.deadline_ns = clock_mono_ns(clock_real()) + probe_ns(deadline);
    return peer->probe(peer->context, &rest, err);
}

/* Wait at most @ms. Returns true if the call has completed. */
static bool wait_done(struct waiting_call *call, uint32_t ms)
{
    uint64_t deadline_ns = cond_deadline_ns(ms);
    bool done;

    if (call->taken != NULL) {
        rpc_channel_work(call->taken, &call->done, ms);
        return call->done;
    }
    (void)pthread_mutex_lock(&call->lock);
    while (!call->done && cond_wait_until(&call->wake, &call->lock, deadline_ns)) {
    }
    done = call->done;
    (void)pthread_mutex_unlock(&call->lock);
    return done;
}

/* Wait for the call. Returns ALX_OK if it completed, otherwise why the wait ended. */
static enum alx_code wait_for_call(struct waiting_call *call, const struct deadline *whole,
                                   const struct call_peer *peer, struct alx_error *err)
{
    struct deadline until_probe = *whole, *deadline = &until_probe;
    bool extendable = peer != NULL && peer->probe != NULL && !whole->strict;
    bool watches = peer != NULL && peer->watch != NULL;
    uint64_t watch_at_ms = clock_mono_ms(clock_real()) + WATCH_MS;
    enum alx_code code = ALX_OK;

    if (extendable) {
        deadline->deadline_ns -= probe_ns(whole);
    }
    while (code == ALX_OK) {
        uint32_t ms = deadline_remaining_ms(deadline);
        uint32_t slice_ms = deadline->interrupted != NULL ? WAIT_SLICE_MS : WATCH_MS;

        if (ms > slice_ms && (deadline->interrupted != NULL || watches)) {
            ms = slice_ms;
        }
        if (wait_done(call, ms)) {
            return ALX_OK;
        }
        code = deadline_check(deadline, err);
        if (code == ALX_OK && watches && clock_mono_ms(clock_real()) >= watch_at_ms) {
            code = peer->watch(peer->context, deadline, err);
            watch_at_ms = clock_mono_ms(clock_real()) + WATCH_MS;
        }
        if (code == ALX_DEADLINE_EXCEEDED && extendable) {
            code = run_probe(peer, whole, err);
            deadline->deadline_ns = clock_mono_ns(clock_real()) +
                                    (uint64_t)whole->total_ms * 1000000u - probe_ns(whole);
        }
    }
    return wait_done(call, 0) ? ALX_OK : code;
}

enum alx_code call_unary(struct rpc_channel *channel, const struct deadline *deadline,
                         const struct call_peer *peer, const char *path,
                         const ProtobufCMessage *message,
                         const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                         ProtobufCMessage **out_reply, struct alx_error *err)
{
    uint8_t stack[PACK_STACK_BYTES];
    size_t bytes = protobuf_c_message_get_packed_size(message);
    uint8_t *packed = bytes <= sizeof(stack) ? stack : malloc(bytes);
    struct wanted wanted = {.type = out_reply == NULL ? NULL : reply_type, .arena = arena};
    struct waiting_call call = {
        .request = {.path = path,
                    .message = {packed, bytes},
                    .timeout_ms = peer != NULL && peer->probe != NULL
                                      ? RPC_NO_DEADLINE
                                      : deadline_remaining_ms(deadline),
                    .done = call_done},
        .wanted = &wanted,
    };
    enum alx_code code = deadline_check(deadline, err);

    if (code == ALX_OK && packed == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: out of memory", path);
    }
    if (code != ALX_OK) {
        goto out;
    }
    (void)protobuf_c_message_pack(message, packed); /* size computed above */
    (void)pthread_mutex_init(&call.lock, NULL);
    (void)pthread_cond_init(&call.wake, NULL);
    call.taken = rpc_channel_take(channel);
    rpc_channel_call(call.taken == NULL ? channel : call.taken, &call.request);
    code = wait_for_call(&call, deadline, peer, err);
    if (code != ALX_OK) {
        rpc_request_cancel(&call.request);
        while (!wait_done(&call, WATCH_MS)) {
        }
    } else if (call.request.error.code != ALX_OK) {
        *err = call.request.error;
        code = err->code;
    }
    if (call.taken != NULL) {
        rpc_channel_give_back(call.taken);
    }
    (void)pthread_cond_destroy(&call.wake);
    (void)pthread_mutex_destroy(&call.lock);
    if (code == ALX_OK && out_reply != NULL) {
        *out_reply = wanted.message;
    }
out:
    if (packed != stack) {
        free(packed);
    }
    return code;
}

static _Atomic uint64_t slow_ns;

void call_set_slow_threshold(uint64_t ms)
{
    atomic_store(&slow_ns, ms * 1000000u);
}

void call_waited(enum trace_wait wait, const char *path, uint64_t began_ns)
{
    trace_waited(wait, clock_elapsed(clock_mono_ns(clock_real()), began_ns));
    call_log_slow(path, began_ns);
}

void call_log_slow(const char *path, uint64_t began_ns)
{
    static struct log_rate rate;
    uint64_t ns = clock_elapsed(clock_mono_ns(clock_real()), began_ns),
             slow = atomic_load(&slow_ns);

    if (slow != 0 && ns >= slow && log_some(&rate)) {
        /* Not a warning: commands print warnings, and their users can already see the delay. */
        LOG_INFO("event=slow_reply call=%s ms=%llu", path, (unsigned long long)(ns / 1000000u));
    }
}

/* Return true if a stream call only reached the end of its time slice, not the deadline. */
static bool should_continue(enum alx_code *code, const struct alx_error *failed,
                            const struct deadline *deadline, struct alx_error *err)
{
    if (*code == ALX_OK) {
        return false;
    }
    if (*code != ALX_DEADLINE_EXCEEDED || failed->posix != EAGAIN) {
        *err = *failed;
        return false;
    }
    *code = deadline_check(deadline, err);
    return *code == ALX_OK;
}

static uint32_t slice_ms(const struct deadline *deadline)
{
    uint32_t ms = deadline_remaining_ms(deadline);

    return deadline->interrupted != NULL && ms > WAIT_SLICE_MS ? WAIT_SLICE_MS : ms;
}

enum alx_code call_recv(struct rpc_stream *stream, const struct deadline *deadline,
                        struct rpc_bytes *out_message, struct alx_error *err)
{
    for (;;) {
        struct alx_error failed;
        enum alx_code code = rpc_stream_recv(stream, slice_ms(deadline), out_message, &failed);

        if (!should_continue(&code, &failed, deadline, err)) {
            return code;
        }
    }
}

enum alx_code call_fill(struct rpc_stream *stream, const struct deadline *deadline,
                        struct rpc_fill *fill, struct alx_error *err)
{
    uint64_t began_ns = clock_mono_ns(clock_real());
    enum alx_code code = call_fill_until(stream, deadline, UINT64_MAX, fill, err);

    call_log_slow("ReadBlock", began_ns); /* the only RPC that uses fills */
    return code;
}

enum alx_code call_fill_until(struct rpc_stream *stream, const struct deadline *deadline,
                              uint64_t until_ns, struct rpc_fill *fill, struct alx_error *err)
{
    uint64_t began_ns = clock_mono_ns(clock_real()), now_ns = began_ns;

    for (;;) {
        /* At least 1, because 0 means no limit. */
        uint64_t rest_ms = until_ns > now_ns ? (until_ns - now_ns) / 1000000u + 1 : 1;
        uint32_t ms = slice_ms(deadline);
        struct alx_error failed;
        enum alx_code code =
            rpc_stream_fill(stream, fill, rest_ms < ms ? (uint32_t)rest_ms : ms, &failed);
        bool over = !should_continue(&code, &failed, deadline, err);

        now_ns = clock_mono_ns(clock_real());
        if (!over && now_ns >= until_ns) {
            *err = failed;
            code = failed.code;
            over = true;
        }
        if (over) {
            trace_waited(TRACE_WORKER, clock_elapsed(now_ns, began_ns));
            return code;
        }
    }
}

enum alx_code call_send(struct rpc_stream *stream, const struct deadline *deadline,
                        struct rpc_bytes head, struct rpc_bytes tail, struct alx_error *err)
{
    for (;;) {
        struct alx_error failed;
        enum alx_code code = rpc_stream_send_parts(stream, head, tail, slice_ms(deadline), &failed);

        if (!should_continue(&code, &failed, deadline, err)) {
            return code;
        }
    }
}

enum alx_code call_send_message(struct rpc_stream *stream, const struct deadline *deadline,
                                const ProtobufCMessage *message, struct alx_error *err)
{
    uint8_t stack[PACK_STACK_BYTES];
    size_t bytes = protobuf_c_message_get_packed_size(message);
    uint8_t *packed = bytes <= sizeof(stack) ? stack : malloc(bytes);
    enum alx_code code;

    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "message of %zu bytes: out of memory", bytes);
    }
    (void)protobuf_c_message_pack(message, packed); /* size computed above */
    code =
        call_send(stream, deadline, (struct rpc_bytes){packed, bytes}, (struct rpc_bytes){0}, err);
    if (packed != stack) {
        free(packed);
    }
    return code;
}
