/* http_start() puts a request into the inbox of a loop, a thread that drives libcurl with epoll and
 * libcurl's timer. The loop starts as many requests as it may have connections and queues the rest
 * in FIFO order. Timeouts begin when a request starts. After a failed attempt a request waits in
 * @delayed.
 *
 * While a request waits for its response, a busy server looks the same as a hung one. The loop
 * therefore sends a small probe. A server that responds to neither is unavailable (silence.h). */
#include "common/http/http.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/random.h"
#include "common/http/failing.h"
#include "common/http/http_internal.h"
#include "common/http/retry.h"
#include "common/http/silence.h"

#define CONNECT_MS 10000u
#define IDLE_MS 50000u
#define SILENT_MS 15000u   /* without a response to any request */
#define RECONNECT_MS 1000u /* maximum retry interval for an unresponsive host */
#define CONNECTIONS_MAX 64u
#define EVENTS_MAX 64
#define NS_PER_MS UINT64_C(1000000)

enum { SIGNAL_WAKE = 1, SIGNAL_CANCEL = 2 };

struct http_loop {
    struct http *http;
    pthread_t thread;
    bool started;
    CURLM *multi;
    int epoll, wake_fd;
    /* Loop thread only. */
    uint64_t curl_ns;         /* libcurl's timer; UINT64_MAX: not set */
    struct list_node queued;  /* requests without a connection */
    struct list_node running; /* with a transfer */
    struct list_node delayed; /* waiting to be retried */
    struct list_node probes;  /* their requests are also on one of the lists above */
    unsigned running_count;
    uint64_t timer_ns;   /* next check for idle transfers and due retries */
    uint64_t renewed_ns; /* older connections may be dead: a host was unresponsive */
    struct http_transfer *spare;
    struct http_silence silence;
    struct http_failing failing;
    /* Shared, under @lock. */
    pthread_mutex_t lock;
    struct list_node inbox, signals;
    bool closing;
};

struct http {
    struct list_node link;       /* in @all */
    struct http_options options; /* owns its strings */
    unsigned loop_connections_max;
    atomic_uint next;
    struct http_loop loops[];
};

/* All clients of the process, for http_stop_all(). */
static pthread_mutex_t all_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list_node all = {&all, &all};
static bool all_stopped;

/* --- libcurl callbacks --- */

static int watch_socket(CURL *easy, curl_socket_t socket, int what, void *context, void *unused)
{
    struct http_loop *loop = context;
    struct epoll_event event = {.data.fd = socket};
    struct http_transfer *transfer = NULL;

    (void)unused;
    if (what == CURL_POLL_REMOVE) {
        (void)epoll_ctl(loop->epoll, EPOLL_CTL_DEL, socket, NULL); /* it may be closed already */
        return 0;
    }
    (void)curl_easy_getinfo(easy, CURLINFO_PRIVATE, &transfer);
    if (transfer != NULL) {
        transfer->socket = socket;
    }
    event.events =
        ((what & CURL_POLL_IN) != 0 ? EPOLLIN : 0u) | ((what & CURL_POLL_OUT) != 0 ? EPOLLOUT : 0u);
    if (epoll_ctl(loop->epoll, EPOLL_CTL_MOD, socket, &event) != 0 &&
        epoll_ctl(loop->epoll, EPOLL_CTL_ADD, socket, &event) != 0) {
        return -1; /* the transfer fails */
    }
    return 0;
}

static int set_timer(CURLM *multi, long timeout_ms, void *context)
{
    struct http_loop *loop = context;

    (void)multi;
    loop->curl_ns = timeout_ms < 0 ? UINT64_MAX
                                   : clock_mono_ns(clock_real()) + (uint64_t)timeout_ms * NS_PER_MS;
    return 0;
}

/* --- One request --- */

static uint64_t silent_ns(const struct http_loop *loop)
{
    const struct http_options *options = &loop->http->options;

    return (options->silent_ms < options->idle_ms ? options->silent_ms : options->idle_ms) *
           NS_PER_MS;
}

static void arm_timer(struct http_loop *loop, uint64_t when_ns)
{
    loop->timer_ns = when_ns < loop->timer_ns ? when_ns : loop->timer_ns;
}

static void finish_request(struct http_loop *loop, struct http_request *request)
{
    list_remove(&request->link);
    (void)pthread_mutex_lock(&loop->lock);
    request->finished = true; /* ignore further signals */
    list_remove(&request->signal);
    (void)pthread_mutex_unlock(&loop->lock);
    request->done(request);
}

static void release_transfer(struct http_loop *loop, struct http_request *request)
{
    struct http_transfer *transfer = request->transfer;

    (void)curl_multi_remove_handle(loop->multi, transfer->easy);
    request->transfer = NULL;
    transfer->next = loop->spare;
    loop->spare = transfer;
    loop->running_count--;
}

static bool can_retry(const struct http_request *request)
{
    return request->prepare != NULL || request->send == NULL;
}

/* Schedule a retry within @most_ms, or as Retry-After says. Returns false if there is no retry. */
static bool schedule_retry(struct http_loop *loop, struct http_request *request, uint64_t most_ms)
{
    uint64_t now_ns = clock_mono_ns(clock_real()), wait_ms = 0;
    struct http_retry_state state = {
        .tries = request->tries,
        .passed_ms = clock_elapsed(now_ns, request->begun_ns) / NS_PER_MS,
        .retry_after = http_headers_get(&request->response_headers, "Retry-After"),
        .wall_s = clock_wall_ms(clock_real()) / 1000,
    };

    random_fill(&state.random, sizeof(state.random));
    if (request->retry == NULL || !can_retry(request) ||
        !http_retry_next(request->retry, &state, &wait_ms)) {
        return false;
    }
    if (request->status == 0 && wait_ms > RECONNECT_MS) {
        wait_ms = RECONNECT_MS;
    }
    if (state.retry_after == NULL && wait_ms > most_ms) {
        wait_ms = most_ms;
    }
    request->due_ns = now_ns + wait_ms * NS_PER_MS;
    list_remove(&request->link);
    list_push_back(&loop->delayed, &request->link);
    arm_timer(loop, request->due_ns);
    return true;
}

/* Handle a transient failure. Returns true if the request will be retried. Attempts without any
 * response are left to silence.h. */
static bool retry_if_worthwhile(struct http_loop *loop, struct http_request *request)
{
    struct http_failure failure = {.request = request,
                                   .now_ms = clock_mono_ms(clock_real()),
                                   .patience_ms = loop->http->options.silent_ms};
    uint64_t left_ms;

    if (request->status == 0) {
        return schedule_retry(loop, request, UINT64_MAX);
    }
    request->failed_ms = request->failed_ms != 0 ? request->failed_ms : failure.now_ms;
    failure.first_ms = request->failed_ms;
    left_ms = request->keeps_trying ? UINT64_MAX : http_failing_left_ms(&loop->failing, &failure);
    if (left_ms > 0 && schedule_retry(loop, request, left_ms)) {
        return true;
    }
    request->retries_exhausted = http_failing_end(&loop->failing, &failure) || left_ms == 0;
    if (request->retries_exhausted && request->error.code != ALX_OK) {
        request->error.posix = ALX_ERRNO_UFS_UNAVAILABLE;
    }
    return false;
}

static void host_of(const struct http_request *request, char out[256])
{
    const char *text;
    int bytes = http_authority_of(request->url, &text);

    (void)snprintf(out, 256, "%.*s", bytes, text);
}

/* Record whether the attempt got a response. Returns true if it must not be retried. */
static bool note_silence(struct http_loop *loop, const struct http_request *request,
                         uint64_t begun_ns, bool silent)
{
    uint64_t now_ms = clock_mono_ms(clock_real());
    char host[256];

    host_of(request, host);
    if (request->status != 0) {
        http_silence_answered(&loop->silence, host, now_ms);
        return false;
    }
    return http_silence_failed(&loop->silence, host, begun_ns / NS_PER_MS, now_ms, silent,
                               &request->error);
}

/* Avoid connections opened before a host was last unresponsive. libcurl counts whole seconds. */
static void avoid_old_connections(const struct http_loop *loop, struct http_transfer *transfer)
{
    uint64_t ttl_ms = loop->http->options.connection_ttl_ms;
    uint64_t age_ms = clock_elapsed(transfer->begun_ns, loop->renewed_ns) / NS_PER_MS + 1000;

    if (ttl_ms == 0 || age_ms < ttl_ms) {
        (void)curl_easy_setopt(transfer->easy, CURLOPT_MAXLIFETIME_CONN, (long)(age_ms / 1000));
    }
}

static enum alx_code begin_attempt(struct http_loop *loop, struct http_request *request)
{
    struct http_transfer *transfer = loop->spare;
    struct alx_error *err = &request->error;
    enum alx_code code = ALX_OK;

    if (request->tries > 0 && request->prepare != NULL) {
        code = request->prepare(request, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (transfer != NULL) {
        loop->spare = transfer->next;
    } else {
        transfer = http_transfer_new();
    }
    if (transfer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP request: out of memory");
    }
    code = http_transfer_begin(transfer, request, &loop->http->options, err);
    if (code == ALX_OK && curl_multi_add_handle(loop->multi, transfer->easy) != CURLM_OK) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP request: out of memory");
    }
    if (code != ALX_OK) {
        http_transfer_free(transfer);
        return code;
    }
    avoid_old_connections(loop, transfer);
    request->tries++;
    request->transfer = transfer;
    loop->running_count++;
    list_push_back(&loop->running, &request->link);
    arm_timer(loop, clock_mono_ns(clock_real()) + silent_ns(loop) / 8);
    return ALX_OK;
}

/* --- Liveness probes --- */

struct probe {
    struct http_request request;
    struct http_loop *loop;
    struct list_node link; /* in loop->probes */
    char host[256], url[300];
};

static void end_probe(struct http_request *request)
{
    struct probe *probe = container_of(request, struct probe, request);

    http_silence_answered(&probe->loop->silence, probe->host, clock_mono_ms(clock_real()));
    probe->loop->renewed_ns = request->begun_ns;
    list_remove(&probe->link);
    http_request_deinit(request);
    free(probe);
}

static bool is_probed(const struct http_loop *loop, const char *host)
{
    list_for_each (node, &loop->probes) {
        if (strcmp(container_of(node, struct probe, link)->host, host) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_never_transient(const struct http_request *request)
{
    (void)request;
    return false;
}

/* Probe a host until it sends any response; at most one probe per host. The probe bypasses the
 * queue, because all connections may be waiting for that host. It uses a new connection, because
 * the pooled ones may be broken. */
static void probe_host(struct http_loop *loop, const struct http_request *origin)
{
    static const struct http_retry always = {.first_ms = RECONNECT_MS, .most_ms = RECONNECT_MS};
    struct probe *probe = NULL;
    const char *host = strstr(origin->url, "://");
    char name[256];

    host_of(origin, name);
    if (host != NULL && !is_probed(loop, name)) {
        probe = calloc(1, sizeof(*probe));
    }
    if (probe == NULL) {
        return;
    }
    memcpy(probe->host, name, sizeof(name));
    (void)snprintf(probe->url, sizeof(probe->url), "%.*s/",
                   (int)(host + 3 - origin->url + (ptrdiff_t)strcspn(host + 3, "/?")), origin->url);
    probe->loop = loop;
    probe->request = (struct http_request){.method = "HEAD",
                                           .url = probe->url,
                                           .retry = &always,
                                           .keeps_trying = true,
                                           .is_transient = is_never_transient,
                                           .fresh = true,
                                           .begun_ns = clock_mono_ns(clock_real()),
                                           .done = end_probe};
    list_push_back(&loop->probes, &probe->link);
    list_init(&probe->request.link);
    list_init(&probe->request.signal);
    if (begin_attempt(loop, &probe->request) != ALX_OK) {
        end_probe(&probe->request);
    }
}

/* Return false if the host is unavailable. */
static bool may_begin(struct http_loop *loop, struct http_request *request)
{
    char host[256];

    host_of(request, host);
    return request->tries > 0 || http_silence_allows_request(&loop->silence, host, &request->error);
}

/* Return how late this thread is. While it or the whole machine is stalled no transfer can
 * progress, so that time does not count as idle. */
static uint64_t late_ns(const struct http_loop *loop, uint64_t now_ns)
{
    return clock_elapsed(now_ns, loop->timer_ns);
}

static void end_attempt(struct http_loop *loop, struct http_request *request, CURLcode result)
{
    bool late = late_ns(loop, clock_mono_ns(clock_real())) > silent_ns(loop) / 8;
    bool silent = request->transfer->silent || (result == CURLE_OPERATION_TIMEDOUT && !late);
    bool stale = http_transfer_is_stale(request->transfer, result);
    bool transient = http_transfer_end(request->transfer, result, &loop->http->options);

    if ((transient || request->status != 0) &&
        note_silence(loop, request, request->transfer->begun_ns, silent)) {
        request->error.posix = ALX_ERRNO_UFS_UNAVAILABLE;
        transient = transient && request->keeps_trying;
        probe_host(loop, request);
    }

    if (!transient && request->status != 0 && request->error.code == ALX_OK) {
        http_failing_served(&loop->failing, request, clock_mono_ms(clock_real()));
    }
    release_transfer(loop, request);
    /* other pooled connections may be dead too */
    request->fresh = request->fresh || stale || silent;
    if (stale && can_retry(request)) {
        list_remove(&request->link);
        list_push_front(&loop->queued, &request->link);
        return;
    }
    if (transient && retry_if_worthwhile(loop, request)) {
        return;
    }
    if (request->error.code != ALX_OK && request->tries > 1) {
        (void)alx_wrap(&request->error, "tried %u times", request->tries);
    }
    finish_request(loop, request);
}

/* --- The thread --- */

static void begin_queued(struct http_loop *loop)
{
    while (loop->running_count < loop->http->loop_connections_max) {
        struct list_node *node = list_pop_front(&loop->queued);
        struct http_request *request;

        if (node == NULL) {
            return;
        }
        request = container_of(node, struct http_request, link);
        if (!may_begin(loop, request) || begin_attempt(loop, request) != ALX_OK) {
            finish_request(loop, request);
        }
    }
}

static void cancel_request(struct http_loop *loop, struct http_request *request, enum alx_code code)
{
    if (request->transfer != NULL) {
        release_transfer(loop, request);
    }
    (void)alx_fail(&request->error, code, "the request was cancelled");
    finish_request(loop, request);
}

static void cancel_all(struct http_loop *loop, struct list_node *requests)
{
    while (!list_empty(requests)) {
        /* UNAVAILABLE lets the caller retry elsewhere. */
        cancel_request(loop, container_of(requests->next, struct http_request, link),
                       ALX_UNAVAILABLE);
    }
}

static void handle_signal(struct http_loop *loop, struct http_request *request, unsigned signals)
{
    if ((signals & SIGNAL_CANCEL) != 0) {
        cancel_request(loop, request, ALX_CANCELLED);
    } else if (request->transfer != NULL && request->transfer->waiting) {
        request->transfer->waiting = false;
        (void)curl_easy_pause(request->transfer->easy, CURLPAUSE_CONT);
    }
}

/* Process the inbox and the signals. Returns false if the loop must exit. */
static bool process_inbox(struct http_loop *loop)
{
    bool closing;

    (void)pthread_mutex_lock(&loop->lock);
    for (;;) {
        struct http_request *request;
        struct list_node *node;
        unsigned signals;

        list_splice_back(&loop->queued, &loop->inbox); /* first: a signalled request may be new */
        node = list_pop_front(&loop->signals);
        if (node == NULL) {
            break;
        }
        request = container_of(node, struct http_request, signal);
        signals = request->signals;
        request->signals = 0;
        (void)pthread_mutex_unlock(&loop->lock);
        handle_signal(loop, request, signals);
        (void)pthread_mutex_lock(&loop->lock);
    }
    closing = loop->closing;
    (void)pthread_mutex_unlock(&loop->lock);
    if (closing) {
        cancel_all(loop, &loop->running);
        cancel_all(loop, &loop->delayed);
        cancel_all(loop, &loop->queued);
    }
    return !closing;
}

/* Time out a request that has been idle for too long. Probe its host before that. */
static void check_idle(struct http_loop *loop, struct http_request *request, uint64_t now_ns)
{
    uint64_t most_ns = loop->http->options.idle_ms * NS_PER_MS;
    uint64_t idle_ns = http_transfer_idle_ns(request->transfer, now_ns);
    bool heard;
    char host[256];

    host_of(request, host);
    if (idle_ns == 0 && request->status != 0) {
        http_silence_answered(&loop->silence, host, now_ns / NS_PER_MS);
    }
    if (idle_ns == 0 && request->status / 100 == 2 && request->failed_ms == 0) {
        http_failing_served(&loop->failing, request, now_ns / NS_PER_MS);
    }
    heard = http_silence_heard_since(&loop->silence, host, request->transfer->moved_ns / NS_PER_MS);
    if (heard && request->may_take_long && !http_transfer_is_cut_off(request->transfer)) {
        /* The host is alive: restart the idle time, so that it is probed again. TCP keepalive
         * detects the loss of this connection alone. */
        request->transfer->moved_ns = now_ns;
        request->transfer->late_ns = 0;
        return;
    }
    if (!heard && idle_ns >= silent_ns(loop) / 3) {
        probe_host(loop, request);
    }
    if (!heard || (idle_ns >= silent_ns(loop) && http_transfer_is_cut_off(request->transfer))) {
        most_ns = silent_ns(loop);
    }
    if (idle_ns >= most_ns) {
        (void)snprintf(request->transfer->message, CURL_ERROR_SIZE, "no data transferred for %u ms",
                       (unsigned)(most_ns / NS_PER_MS));
        request->transfer->silent = true;
        end_attempt(loop, request, CURLE_RECV_ERROR);
    }
}

/* Time out idle transfers, and queue the retries that are due. */
static void run_timers(struct http_loop *loop, uint64_t now_ns)
{
    uint64_t late = late_ns(loop, now_ns);

    if (now_ns < loop->timer_ns) {
        return;
    }
    loop->timer_ns = list_empty(&loop->running) ? UINT64_MAX : now_ns + silent_ns(loop) / 8;
    list_for_each_safe (node, &loop->delayed) {
        struct http_request *request = container_of(node, struct http_request, link);

        if (request->due_ns <= now_ns) {
            list_remove(node);
            list_push_back(&loop->queued, node);
        } else {
            arm_timer(loop, request->due_ns);
        }
    }
    list_for_each_safe (node, &loop->running) {
        struct http_request *request = container_of(node, struct http_request, link);

        request->transfer->late_ns += late;
        check_idle(loop, request, now_ns);
    }
}

static void end_finished(struct http_loop *loop)
{
    struct CURLMsg *message;
    int left;

    while ((message = curl_multi_info_read(loop->multi, &left)) != NULL) {
        struct http_transfer *transfer = NULL;

        if (message->msg == CURLMSG_DONE) {
            CURLcode result = message->data.result;

            (void)curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &transfer);
            end_attempt(loop, transfer->request, result);
        }
    }
}

static int wait_ms(const struct http_loop *loop)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t until_ns = loop->curl_ns < loop->timer_ns ? loop->curl_ns : loop->timer_ns;
    uint64_t ms;

    if (until_ns == UINT64_MAX) {
        return -1;
    }
    ms = until_ns > now_ns ? (until_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS : 0;
    return ms < 60000 ? (int)ms : 60000;
}

static void wait_for_events(struct http_loop *loop)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(loop->epoll, events, EVENTS_MAX, wait_ms(loop)), running;
    eventfd_t rung;

    for (int i = 0; i < count; i++) {
        unsigned what = events[i].events;

        if (events[i].data.fd == loop->wake_fd) {
            (void)eventfd_read(loop->wake_fd, &rung);
            continue;
        }
        (void)curl_multi_socket_action(
            loop->multi, events[i].data.fd,
            ((what & EPOLLIN) != 0 ? CURL_CSELECT_IN : 0) |
                ((what & EPOLLOUT) != 0 ? CURL_CSELECT_OUT : 0) |
                ((what & (EPOLLERR | EPOLLHUP)) != 0 ? CURL_CSELECT_ERR : 0),
            &running);
    }
    if (clock_mono_ns(clock_real()) >= loop->curl_ns) {
        loop->curl_ns = UINT64_MAX; /* libcurl sets it again */
        (void)curl_multi_socket_action(loop->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    }
}

static void *run_loop(void *arg)
{
    struct http_loop *loop = arg;
    const char *name = loop->http->options.name;
    char short_name[16];

    (void)snprintf(short_name, sizeof(short_name), "%s", name);
    (void)pthread_setname_np(pthread_self(), short_name); /* cosmetic */
    while (process_inbox(loop)) {
        run_timers(loop, clock_mono_ns(clock_real()));
        begin_queued(loop);
        wait_for_events(loop);
        end_finished(loop);
    }
    return NULL;
}

/* --- Open and close --- */

static void free_options(struct http_options *options)
{
    free((char *)(uintptr_t)options->name);
    free((char *)(uintptr_t)options->ca_file);
    free((char *)(uintptr_t)options->proxy);
}

/* Replace the borrowed strings with copies. Even on failure, @options owns all its strings
 * afterwards. */
static enum alx_code copy_texts(struct http_options *options, struct alx_error *err)
{
    const char **texts[] = {&options->name, &options->ca_file, &options->proxy};
    bool ok = true;

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (*texts[i] != NULL) {
            *texts[i] = strdup(*texts[i]);
            ok = ok && *texts[i] != NULL;
        }
    }
    return ok ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory");
}

static enum alx_code start_loop(struct http *http, struct http_loop *loop, struct alx_error *err)
{
    struct epoll_event event = {.events = EPOLLIN};

    loop->http = http;
    (void)pthread_mutex_init(&loop->lock, NULL); /* cannot fail with default attributes */
    list_init(&loop->queued);
    list_init(&loop->running);
    list_init(&loop->delayed);
    list_init(&loop->probes);
    list_init(&loop->inbox);
    list_init(&loop->signals);
    loop->curl_ns = loop->timer_ns = UINT64_MAX;
    loop->multi = curl_multi_init();
    loop->epoll = epoll_create1(EPOLL_CLOEXEC);
    loop->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (loop->multi == NULL || loop->epoll < 0 || loop->wake_fd < 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory or descriptors");
    }
    (void)curl_multi_setopt(loop->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    (void)curl_multi_setopt(loop->multi, CURLMOPT_SOCKETDATA, loop);
    (void)curl_multi_setopt(loop->multi, CURLMOPT_TIMERFUNCTION, set_timer);
    (void)curl_multi_setopt(loop->multi, CURLMOPT_TIMERDATA, loop);
    (void)curl_multi_setopt(loop->multi, CURLMOPT_MAXCONNECTS, (long)http->loop_connections_max);
    event.data.fd = loop->wake_fd;
    if (epoll_ctl(loop->epoll, EPOLL_CTL_ADD, loop->wake_fd, &event) != 0 ||
        pthread_create(&loop->thread, NULL, run_loop, loop) != 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: no thread");
    }
    loop->started = true;
    return ALX_OK;
}

static void stop_loop(struct http_loop *loop)
{
    if (loop->started) {
        (void)pthread_mutex_lock(&loop->lock);
        loop->closing = true;
        (void)pthread_mutex_unlock(&loop->lock);
        (void)eventfd_write(loop->wake_fd, 1);
        (void)pthread_join(loop->thread, NULL);
        loop->started = false;
    }
}

static void free_loop(struct http_loop *loop)
{
    while (loop->spare != NULL) {
        struct http_transfer *transfer = loop->spare;

        loop->spare = transfer->next;
        http_transfer_free(transfer);
    }
    if (loop->multi != NULL) {
        (void)curl_multi_cleanup(loop->multi);
    }
    if (loop->epoll >= 0) {
        (void)close(loop->epoll);
    }
    if (loop->wake_fd >= 0) {
        (void)close(loop->wake_fd);
    }
    (void)pthread_mutex_destroy(&loop->lock);
}

static void init_curl(void)
{
    (void)curl_global_init(CURL_GLOBAL_ALL); /* curl_multi_init() reports a failure */
}

static void stop_loops(struct http *http)
{
    for (unsigned i = 0; i < http->options.threads; i++) {
        stop_loop(&http->loops[i]);
    }
}

enum alx_code http_open(const struct http_options *options, struct http **out_http,
                        struct alx_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    unsigned threads = options->threads != 0 ? options->threads : 1;
    struct http *http = calloc(1, sizeof(*http) + threads * sizeof(http->loops[0]));
    struct http_options *own;
    enum alx_code code;

    (void)pthread_once(&once, init_curl);
    if (http == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory");
    }
    list_init(&http->link);
    own = &http->options;
    *own = *options;
    own->threads = 0; /* counts the loops that need free_loop() */
    own->name = options->name != NULL ? options->name : "http";
    own->connections_max = own->connections_max != 0 ? own->connections_max : CONNECTIONS_MAX;
    own->connect_ms = own->connect_ms != 0 ? own->connect_ms : CONNECT_MS;
    own->idle_ms = own->idle_ms != 0 ? own->idle_ms : IDLE_MS;
    own->silent_ms = own->silent_ms != 0 ? own->silent_ms : SILENT_MS;
    http->loop_connections_max = (own->connections_max + threads - 1) / threads;
    code = copy_texts(own, err);
    while (code == ALX_OK && own->threads < threads) {
        code = start_loop(http, &http->loops[own->threads++], err);
    }
    if (code != ALX_OK) {
        http_close(http);
        return code;
    }
    (void)pthread_mutex_lock(&all_lock);
    list_push_back(&all, &http->link);
    if (all_stopped) {
        stop_loops(http);
    }
    (void)pthread_mutex_unlock(&all_lock);
    *out_http = http;
    return ALX_OK;
}

void http_stop_all(void)
{
    (void)pthread_mutex_lock(&all_lock);
    all_stopped = true;
    list_for_each (node, &all) {
        stop_loops(container_of(node, struct http, link));
    }
    (void)pthread_mutex_unlock(&all_lock);
}

void http_close(struct http *http)
{
    if (http == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&all_lock);
    list_remove(&http->link);
    (void)pthread_mutex_unlock(&all_lock);
    stop_loops(http);
    for (unsigned i = 0; i < http->options.threads; i++) {
        free_loop(&http->loops[i]);
    }
    free_options(&http->options);
    free(http);
}

/* --- Requests --- */

static void wake_loop(struct http_loop *loop)
{
    (void)eventfd_write(loop->wake_fd, 1);
}

enum alx_code http_start(struct http *http, struct http_request *request, struct alx_error *err)
{
    struct http_loop *loop = &http->loops[atomic_fetch_add(&http->next, 1) % http->options.threads];
    enum alx_code code = request->prepare != NULL ? request->prepare(request, err) : ALX_OK;
    bool closing, first;

    if (code != ALX_OK) {
        return code;
    }
    ALX_ASSERT(request->method != NULL && request->url != NULL && request->done != NULL);
    ALX_ASSERT(!request->ranged || request->data_bytes > 0);
    request->loop = loop;
    request->transfer = NULL;
    request->signals = request->tries = request->sent = 0;
    request->finished = request->fresh = request->retries_exhausted = false;
    request->failed_ms = 0;
    request->begun_ns = clock_mono_ns(clock_real());
    list_init(&request->link);
    list_init(&request->signal);
    (void)pthread_mutex_lock(&loop->lock);
    closing = loop->closing;
    first = list_empty(&loop->inbox);
    if (!closing) {
        list_push_back(&loop->inbox, &request->link);
    }
    (void)pthread_mutex_unlock(&loop->lock);
    if (closing) {
        return alx_fail(err, ALX_UNAVAILABLE, "the HTTP client is closing");
    }
    if (first) {
        wake_loop(loop);
    }
    return ALX_OK;
}

static void signal_request(struct http_request *request, unsigned what)
{
    struct http_loop *loop = request->loop;

    (void)pthread_mutex_lock(&loop->lock);
    if (!request->finished) {
        request->signals |= what;
        list_remove(&request->signal);
        list_push_back(&loop->signals, &request->signal);
    }
    (void)pthread_mutex_unlock(&loop->lock);
    wake_loop(loop);
}

void http_wake(struct http_request *request)
{
    signal_request(request, SIGNAL_WAKE);
}

void http_cancel(struct http_request *request)
{
    signal_request(request, SIGNAL_CANCEL);
}

struct http_waiter {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool done;
};

static void end_wait(struct http_request *request)
{
    struct http_waiter *waiter = request->waiter;

    (void)pthread_mutex_lock(&waiter->lock);
    waiter->done = true;
    (void)pthread_cond_signal(&waiter->wake);
    (void)pthread_mutex_unlock(&waiter->lock);
}

enum alx_code http_run(struct http *http, struct http_request *request, struct alx_error *err)
{
    struct http_waiter waiter = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, false};
    enum alx_code code;

    request->waiter = &waiter;
    request->done = end_wait;
    code = http_start(http, request, err);
    if (code != ALX_OK) {
        return code;
    }
    (void)pthread_mutex_lock(&waiter.lock);
    while (!waiter.done) {
        (void)pthread_cond_wait(&waiter.wake, &waiter.lock);
    }
    (void)pthread_mutex_unlock(&waiter.lock);
    if (request->error.code != ALX_OK && err != NULL) {
        *err = request->error;
    }
    return request->error.code;
}

void http_request_deinit(struct http_request *request)
{
    http_headers_deinit(&request->headers);
    http_headers_deinit(&request->response_headers);
    buf_deinit(&request->answer);
}
