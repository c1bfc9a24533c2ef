/* http_start() puts a request into the inbox of the client's loop, a thread that drives libcurl
 * with epoll and libcurl's timer. The loop starts as many requests as it may have connections and
 * queues the rest in FIFO order. Timeouts begin when a request starts. After a failed attempt a
 * request waits in @delayed.
 *
 * While a request waits for its response, a busy server looks the same as a hung one. The loop
 * therefore sends a small probe. A server that responds to neither is unavailable (silence.h). */
#include "common/http/http.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/latch.h"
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

struct http {
    struct list_node link;       /* in @all */
    struct http_options options; /* owns its strings */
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

/* All clients of the process, for http_stop_all(). */
static pthread_mutex_t all_lock = PTHREAD_MUTEX_INITIALIZER;
static struct list_node all = {&all, &all};
static bool all_stopped;

/* --- libcurl callbacks --- */

static int watch_socket(CURL *easy, curl_socket_t socket, int what, void *context, void *unused)
{
    struct http *http = context;
    struct epoll_event event = {.data.fd = socket};
    struct http_transfer *transfer = NULL;

    (void)unused;
    if (what == CURL_POLL_REMOVE) {
        (void)epoll_ctl(http->epoll, EPOLL_CTL_DEL, socket, NULL); /* it may be closed already */
        return 0;
    }
    (void)curl_easy_getinfo(easy, CURLINFO_PRIVATE, &transfer);
    if (transfer != NULL) {
        transfer->socket = socket;
    }
    event.events =
        ((what & CURL_POLL_IN) != 0 ? EPOLLIN : 0u) | ((what & CURL_POLL_OUT) != 0 ? EPOLLOUT : 0u);
    if (epoll_ctl(http->epoll, EPOLL_CTL_MOD, socket, &event) != 0 &&
        epoll_ctl(http->epoll, EPOLL_CTL_ADD, socket, &event) != 0) {
        return -1; /* the transfer fails */
    }
    return 0;
}

static int set_timer(CURLM *multi, long timeout_ms, void *context)
{
    struct http *http = context;

    (void)multi;
    http->curl_ns = timeout_ms < 0 ? UINT64_MAX
                                   : clock_mono_ns(clock_real()) + (uint64_t)timeout_ms * NS_PER_MS;
    return 0;
}

/* --- One request --- */

static uint64_t silent_ns(const struct http *http)
{
    const struct http_options *options = &http->options;

    return (options->silent_ms < options->idle_ms ? options->silent_ms : options->idle_ms) *
           NS_PER_MS;
}

static void arm_timer(struct http *http, uint64_t when_ns)
{
    http->timer_ns = when_ns < http->timer_ns ? when_ns : http->timer_ns;
}

static void finish_request(struct http *http, struct http_request *request)
{
    list_remove(&request->link);
    (void)pthread_mutex_lock(&http->lock);
    request->finished = true; /* ignore further signals */
    list_remove(&request->signal);
    (void)pthread_mutex_unlock(&http->lock);
    request->done(request);
}

static void release_transfer(struct http *http, struct http_request *request)
{
    struct http_transfer *transfer = request->transfer;

    (void)curl_multi_remove_handle(http->multi, transfer->easy);
    request->transfer = NULL;
    transfer->next = http->spare;
    http->spare = transfer;
    http->running_count--;
}

static bool can_retry(const struct http_request *request)
{
    return request->prepare != NULL || request->send == NULL;
}

/* Schedule a retry within @most_ms, or as Retry-After says. Returns false if there is no retry. */
static bool schedule_retry(struct http *http, struct http_request *request, uint64_t most_ms)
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
    list_push_back(&http->delayed, &request->link);
    arm_timer(http, request->due_ns);
    return true;
}

/* Handle a transient failure. Returns true if the request will be retried. Attempts without any
 * response are left to silence.h. */
static bool retry_if_worthwhile(struct http *http, struct http_request *request)
{
    struct http_failure failure = {.request = request,
                                   .now_ms = clock_mono_ms(clock_real()),
                                   .patience_ms = http->options.silent_ms};
    uint64_t left_ms;

    if (request->status == 0) {
        return schedule_retry(http, request, UINT64_MAX);
    }
    request->failed_ms = request->failed_ms != 0 ? request->failed_ms : failure.now_ms;
    failure.first_ms = request->failed_ms;
    left_ms = request->keeps_trying ? UINT64_MAX : http_failing_left_ms(&http->failing, &failure);
    if (left_ms > 0 && schedule_retry(http, request, left_ms)) {
        return true;
    }
    request->retries_exhausted = http_failing_end(&http->failing, &failure) || left_ms == 0;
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
static bool note_silence(struct http *http, const struct http_request *request, uint64_t begun_ns,
                         bool silent)
{
    uint64_t now_ms = clock_mono_ms(clock_real());
    char host[256];

    host_of(request, host);
    if (request->status != 0) {
        http_silence_answered(&http->silence, host, now_ms);
        return false;
    }
    return http_silence_failed(&http->silence, host, begun_ns / NS_PER_MS, now_ms, silent,
                               &request->error);
}

/* Avoid connections opened before a host was last unresponsive. libcurl counts whole seconds. */
static void avoid_old_connections(const struct http *http, struct http_transfer *transfer)
{
    uint64_t ttl_ms = http->options.connection_ttl_ms;
    uint64_t age_ms = clock_elapsed(transfer->begun_ns, http->renewed_ns) / NS_PER_MS + 1000;

    if (ttl_ms == 0 || age_ms < ttl_ms) {
        (void)curl_easy_setopt(transfer->easy, CURLOPT_MAXLIFETIME_CONN, (long)(age_ms / 1000));
    }
}

static enum alx_code begin_attempt(struct http *http, struct http_request *request)
{
    struct http_transfer *transfer = http->spare;
    struct alx_error *err = &request->error;
    enum alx_code code = ALX_OK;

    if (request->tries > 0 && request->prepare != NULL) {
        code = request->prepare(request, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (transfer != NULL) {
        http->spare = transfer->next;
    } else {
        transfer = http_transfer_new();
    }
    if (transfer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP request: out of memory");
    }
    code = http_transfer_begin(transfer, request, &http->options, err);
    if (code == ALX_OK && curl_multi_add_handle(http->multi, transfer->easy) != CURLM_OK) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP request: out of memory");
    }
    if (code != ALX_OK) {
        http_transfer_free(transfer);
        return code;
    }
    avoid_old_connections(http, transfer);
    request->tries++;
    request->transfer = transfer;
    http->running_count++;
    list_push_back(&http->running, &request->link);
    arm_timer(http, clock_mono_ns(clock_real()) + silent_ns(http) / 8);
    return ALX_OK;
}

/* --- Liveness probes --- */

struct probe {
    struct http_request request;
    struct http *http;
    struct list_node link; /* in http->probes */
    char host[256], url[300];
};

static void end_probe(struct http_request *request)
{
    struct probe *probe = container_of(request, struct probe, request);

    http_silence_answered(&probe->http->silence, probe->host, clock_mono_ms(clock_real()));
    probe->http->renewed_ns = request->begun_ns;
    list_remove(&probe->link);
    http_request_deinit(request);
    free(probe);
}

static bool is_probed(const struct http *http, const char *host)
{
    list_for_each (node, &http->probes) {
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
static void probe_host(struct http *http, const struct http_request *origin)
{
    static const struct http_retry always = {.first_ms = RECONNECT_MS, .most_ms = RECONNECT_MS};
    struct probe *probe = NULL;
    const char *host = strstr(origin->url, "://");
    char name[256];

    host_of(origin, name);
    if (host != NULL && !is_probed(http, name)) {
        probe = calloc(1, sizeof(*probe));
    }
    if (probe == NULL) {
        return;
    }
    memcpy(probe->host, name, sizeof(name));
    (void)snprintf(probe->url, sizeof(probe->url), "%.*s/",
                   (int)(host + 3 - origin->url + (ptrdiff_t)strcspn(host + 3, "/?")), origin->url);
    probe->http = http;
    probe->request = (struct http_request){.method = "HEAD",
                                           .url = probe->url,
                                           .retry = &always,
                                           .keeps_trying = true,
                                           .is_transient = is_never_transient,
                                           .fresh = true,
                                           .begun_ns = clock_mono_ns(clock_real()),
                                           .done = end_probe};
    list_push_back(&http->probes, &probe->link);
    list_init(&probe->request.link);
    list_init(&probe->request.signal);
    if (begin_attempt(http, &probe->request) != ALX_OK) {
        end_probe(&probe->request);
    }
}

/* Return false if the host is unavailable. */
static bool may_begin(struct http *http, struct http_request *request)
{
    char host[256];

    host_of(request, host);
    return request->tries > 0 || http_silence_allows_request(&http->silence, host, &request->error);
}

/* Return how late this thread is. While it or the whole machine is stalled no transfer can
 * progress, so that time does not count as idle. */
static uint64_t late_ns(const struct http *http, uint64_t now_ns)
{
    return clock_elapsed(now_ns, http->timer_ns);
}

static void end_attempt(struct http *http, struct http_request *request, CURLcode result)
{
    bool late = late_ns(http, clock_mono_ns(clock_real())) > silent_ns(http) / 8;
    bool silent = request->transfer->silent || (result == CURLE_OPERATION_TIMEDOUT && !late);
    bool stale = http_transfer_is_stale(request->transfer, result);
    bool transient = http_transfer_end(request->transfer, result, &http->options);

    if ((transient || request->status != 0) &&
        note_silence(http, request, request->transfer->begun_ns, silent)) {
        request->error.posix = ALX_ERRNO_UFS_UNAVAILABLE;
        transient = transient && request->keeps_trying;
        probe_host(http, request);
    }

    if (!transient && request->status != 0 && request->error.code == ALX_OK) {
        http_failing_served(&http->failing, request, clock_mono_ms(clock_real()));
    }
    release_transfer(http, request);
    /* other pooled connections may be dead too */
    request->fresh = request->fresh || stale || silent;
    if (stale && can_retry(request)) {
        list_remove(&request->link);
        list_push_front(&http->queued, &request->link);
        return;
    }
    if (transient && retry_if_worthwhile(http, request)) {
        return;
    }
    if (request->error.code != ALX_OK && request->tries > 1) {
        (void)alx_wrap(&request->error, "tried %u times", request->tries);
    }
    finish_request(http, request);
}

/* --- The thread --- */

static void begin_queued(struct http *http)
{
    while (http->running_count < http->options.connections_max && !list_empty(&http->queued)) {
        struct http_request *request =
            container_of(list_pop_front(&http->queued), struct http_request, link);

        if (!may_begin(http, request) || begin_attempt(http, request) != ALX_OK) {
            finish_request(http, request);
        }
    }
}

static void cancel_request(struct http *http, struct http_request *request, enum alx_code code)
{
    if (request->transfer != NULL) {
        release_transfer(http, request);
    }
    (void)alx_fail(&request->error, code, "the request was cancelled");
    finish_request(http, request);
}

static void cancel_all(struct http *http, struct list_node *requests)
{
    while (!list_empty(requests)) {
        /* UNAVAILABLE lets the caller retry elsewhere. */
        cancel_request(http, container_of(requests->next, struct http_request, link),
                       ALX_UNAVAILABLE);
    }
}

static void handle_signal(struct http *http, struct http_request *request, unsigned signals)
{
    if ((signals & SIGNAL_CANCEL) != 0) {
        cancel_request(http, request, ALX_CANCELLED);
    } else if (request->transfer != NULL && request->transfer->waiting) {
        request->transfer->waiting = false;
        (void)curl_easy_pause(request->transfer->easy, CURLPAUSE_CONT);
    }
}

/* Process the inbox and the signals. Returns false if the loop must exit. */
static bool process_inbox(struct http *http)
{
    bool closing;

    (void)pthread_mutex_lock(&http->lock);
    for (;;) {
        struct http_request *request;
        struct list_node *node;
        unsigned signals;

        list_splice_back(&http->queued, &http->inbox); /* first: a signalled request may be new */
        node = list_pop_front(&http->signals);
        if (node == NULL) {
            break;
        }
        request = container_of(node, struct http_request, signal);
        signals = request->signals;
        request->signals = 0;
        (void)pthread_mutex_unlock(&http->lock);
        handle_signal(http, request, signals);
        (void)pthread_mutex_lock(&http->lock);
    }
    closing = http->closing;
    (void)pthread_mutex_unlock(&http->lock);
    if (closing) {
        cancel_all(http, &http->running);
        cancel_all(http, &http->delayed);
        cancel_all(http, &http->queued);
    }
    return !closing;
}

/* Time out a request that has been idle for too long. Probe its host before that. */
static void check_idle(struct http *http, struct http_request *request, uint64_t now_ns)
{
    uint64_t most_ns = http->options.idle_ms * NS_PER_MS;
    uint64_t idle_ns = http_transfer_idle_ns(request->transfer, now_ns);
    bool heard;
    char host[256];

    host_of(request, host);
    if (idle_ns == 0 && request->status != 0) {
        http_silence_answered(&http->silence, host, now_ns / NS_PER_MS);
    }
    if (idle_ns == 0 && request->status / 100 == 2 && request->failed_ms == 0) {
        http_failing_served(&http->failing, request, now_ns / NS_PER_MS);
    }
    heard = http_silence_heard_since(&http->silence, host, request->transfer->moved_ns / NS_PER_MS);
    if (heard && request->may_take_long && !http_transfer_is_cut_off(request->transfer)) {
        /* The host is alive: restart the idle time, so that it is probed again. TCP keepalive
         * detects the loss of this connection alone. */
        request->transfer->moved_ns = now_ns;
        request->transfer->late_ns = 0;
        return;
    }
    if (!heard && idle_ns >= silent_ns(http) / 3) {
        probe_host(http, request);
    }
    if (!heard || (idle_ns >= silent_ns(http) && http_transfer_is_cut_off(request->transfer))) {
        most_ns = silent_ns(http);
    }
    if (idle_ns >= most_ns) {
        (void)snprintf(request->transfer->message, CURL_ERROR_SIZE, "no data transferred for %u ms",
                       (unsigned)(most_ns / NS_PER_MS));
        request->transfer->silent = true;
        end_attempt(http, request, CURLE_RECV_ERROR);
    }
}

/* Time out idle transfers, and queue the retries that are due. */
static void run_timers(struct http *http, uint64_t now_ns)
{
    uint64_t late = late_ns(http, now_ns);

    if (now_ns < http->timer_ns) {
        return;
    }
    http->timer_ns = list_empty(&http->running) ? UINT64_MAX : now_ns + silent_ns(http) / 8;
    list_for_each_safe (node, &http->delayed) {
        struct http_request *request = container_of(node, struct http_request, link);

        if (request->due_ns <= now_ns) {
            list_remove(node);
            list_push_back(&http->queued, node);
        } else {
            arm_timer(http, request->due_ns);
        }
    }
    list_for_each_safe (node, &http->running) {
        struct http_request *request = container_of(node, struct http_request, link);

        request->transfer->late_ns += late;
        check_idle(http, request, now_ns);
    }
}

static void end_finished(struct http *http)
{
    struct CURLMsg *message;
    int left;

    while ((message = curl_multi_info_read(http->multi, &left)) != NULL) {
        struct http_transfer *transfer = NULL;

        if (message->msg == CURLMSG_DONE) {
            CURLcode result = message->data.result;

            (void)curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &transfer);
            end_attempt(http, transfer->request, result);
        }
    }
}

static int wait_ms(const struct http *http)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t until_ns = http->curl_ns < http->timer_ns ? http->curl_ns : http->timer_ns;
    uint64_t ms;

    if (until_ns == UINT64_MAX) {
        return -1;
    }
    ms = until_ns > now_ns ? (until_ns - now_ns + NS_PER_MS - 1) / NS_PER_MS : 0;
    return ms < 60000 ? (int)ms : 60000;
}

static void wait_for_events(struct http *http)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(http->epoll, events, EVENTS_MAX, wait_ms(http)), running;
    eventfd_t rung;

    for (int i = 0; i < count; i++) {
        unsigned what = events[i].events;

        if (events[i].data.fd == http->wake_fd) {
            (void)eventfd_read(http->wake_fd, &rung);
            continue;
        }
        (void)curl_multi_socket_action(
            http->multi, events[i].data.fd,
            ((what & EPOLLIN) != 0 ? CURL_CSELECT_IN : 0) |
                ((what & EPOLLOUT) != 0 ? CURL_CSELECT_OUT : 0) |
                ((what & (EPOLLERR | EPOLLHUP)) != 0 ? CURL_CSELECT_ERR : 0),
            &running);
    }
    if (clock_mono_ns(clock_real()) >= http->curl_ns) {
        http->curl_ns = UINT64_MAX; /* libcurl sets it again */
        (void)curl_multi_socket_action(http->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    }
}

static void *run_loop(void *arg)
{
    struct http *http = arg;
    char short_name[16];

    (void)snprintf(short_name, sizeof(short_name), "%s", http->options.name);
    (void)pthread_setname_np(pthread_self(), short_name); /* cosmetic */
    while (process_inbox(http)) {
        run_timers(http, clock_mono_ns(clock_real()));
        begin_queued(http);
        wait_for_events(http);
        end_finished(http);
    }
    return NULL;
}

/* --- Open and close --- */

/* Replace the borrowed strings with copies. Returns false if out of memory; @options owns all its
 * strings even then. */
static bool copy_texts(struct http_options *options)
{
    const char **texts[] = {&options->name, &options->ca_file, &options->proxy};
    bool ok = true;

    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (*texts[i] != NULL) {
            *texts[i] = strdup(*texts[i]);
            ok = ok && *texts[i] != NULL;
        }
    }
    return ok;
}

static enum alx_code start_loop(struct http *http, struct alx_error *err)
{
    struct epoll_event event = {.events = EPOLLIN};

    (void)pthread_mutex_init(&http->lock, NULL); /* cannot fail with default attributes */
    list_init(&http->queued);
    list_init(&http->running);
    list_init(&http->delayed);
    list_init(&http->probes);
    list_init(&http->inbox);
    list_init(&http->signals);
    http->curl_ns = http->timer_ns = UINT64_MAX;
    http->multi = curl_multi_init();
    http->epoll = epoll_create1(EPOLL_CLOEXEC);
    http->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (!copy_texts(&http->options)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory");
    }
    if (http->multi == NULL || http->epoll < 0 || http->wake_fd < 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory or descriptors");
    }
    (void)curl_multi_setopt(http->multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    (void)curl_multi_setopt(http->multi, CURLMOPT_SOCKETDATA, http);
    (void)curl_multi_setopt(http->multi, CURLMOPT_TIMERFUNCTION, set_timer);
    (void)curl_multi_setopt(http->multi, CURLMOPT_TIMERDATA, http);
    (void)curl_multi_setopt(http->multi, CURLMOPT_MAXCONNECTS, (long)http->options.connections_max);
    event.data.fd = http->wake_fd;
    if (epoll_ctl(http->epoll, EPOLL_CTL_ADD, http->wake_fd, &event) != 0 ||
        pthread_create(&http->thread, NULL, run_loop, http) != 0) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: no thread");
    }
    http->started = true;
    return ALX_OK;
}

static void stop_loop(struct http *http)
{
    if (http->started) {
        (void)pthread_mutex_lock(&http->lock);
        http->closing = true;
        (void)pthread_mutex_unlock(&http->lock);
        (void)eventfd_write(http->wake_fd, 1);
        (void)pthread_join(http->thread, NULL);
        http->started = false;
    }
}

static void init_curl(void)
{
    (void)curl_global_init(CURL_GLOBAL_ALL); /* curl_multi_init() reports a failure */
}

enum alx_code http_open(const struct http_options *options, struct http **out_http,
                        struct alx_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct http *http = calloc(1, sizeof(*http));
    struct http_options *own;
    enum alx_code code;

    (void)pthread_once(&once, init_curl);
    if (http == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP client: out of memory");
    }
    list_init(&http->link);
    own = &http->options;
    *own = *options;
    own->name = options->name != NULL ? options->name : "http";
    own->connections_max = own->connections_max != 0 ? own->connections_max : CONNECTIONS_MAX;
    own->connect_ms = own->connect_ms != 0 ? own->connect_ms : CONNECT_MS;
    own->idle_ms = own->idle_ms != 0 ? own->idle_ms : IDLE_MS;
    own->silent_ms = own->silent_ms != 0 ? own->silent_ms : SILENT_MS;
    code = start_loop(http, err);
    if (code != ALX_OK) {
        http_close(http);
        return code;
    }
    (void)pthread_mutex_lock(&all_lock);
    list_push_back(&all, &http->link);
    if (all_stopped) {
        stop_loop(http);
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
        stop_loop(container_of(node, struct http, link));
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
    stop_loop(http);
    while (http->spare != NULL) {
        struct http_transfer *transfer = http->spare;

        http->spare = transfer->next;
        http_transfer_free(transfer);
    }
    if (http->multi != NULL) {
        (void)curl_multi_cleanup(http->multi);
    }
    if (http->epoll >= 0) {
        (void)close(http->epoll);
    }
    if (http->wake_fd >= 0) {
        (void)close(http->wake_fd);
    }
    (void)pthread_mutex_destroy(&http->lock);
    free((char *)(uintptr_t)http->options.name);
    free((char *)(uintptr_t)http->options.ca_file);
    free((char *)(uintptr_t)http->options.proxy);
    free(http);
}

/* --- Requests --- */

enum alx_code http_start(struct http *http, struct http_request *request, struct alx_error *err)
{
    enum alx_code code = request->prepare != NULL ? request->prepare(request, err) : ALX_OK;
    bool closing, first;

    if (code != ALX_OK) {
        return code;
    }
    ALX_ASSERT(request->method != NULL && request->url != NULL && request->done != NULL);
    ALX_ASSERT(!request->ranged || request->data_bytes > 0);
    request->client = http;
    request->transfer = NULL;
    request->signals = request->tries = request->sent = 0;
    request->finished = request->fresh = request->retries_exhausted = false;
    request->failed_ms = 0;
    request->begun_ns = clock_mono_ns(clock_real());
    list_init(&request->link);
    list_init(&request->signal);
    (void)pthread_mutex_lock(&http->lock);
    closing = http->closing;
    first = list_empty(&http->inbox);
    if (!closing) {
        list_push_back(&http->inbox, &request->link);
    }
    (void)pthread_mutex_unlock(&http->lock);
    if (closing) {
        return alx_fail(err, ALX_UNAVAILABLE, "the HTTP client is closing");
    }
    if (first) {
        (void)eventfd_write(http->wake_fd, 1);
    }
    return ALX_OK;
}

static void signal_request(struct http_request *request, unsigned what)
{
    struct http *http = request->client;

    (void)pthread_mutex_lock(&http->lock);
    if (!request->finished) {
        request->signals |= what;
        list_remove(&request->signal);
        list_push_back(&http->signals, &request->signal);
    }
    (void)pthread_mutex_unlock(&http->lock);
    (void)eventfd_write(http->wake_fd, 1);
}

void http_wake(struct http_request *request)
{
    signal_request(request, SIGNAL_WAKE);
}

void http_cancel(struct http_request *request)
{
    signal_request(request, SIGNAL_CANCEL);
}

static void end_wait(struct http_request *request)
{
    latch_done(request->latch);
}

enum alx_code http_run(struct http *http, struct http_request *request, struct alx_error *err)
{
    struct latch latch;
    enum alx_code code;

    latch_init(&latch, 1);
    request->latch = &latch;
    request->done = end_wait;
    code = http_start(http, request, err);
    if (code != ALX_OK) {
        return code;
    }
    latch_wait(&latch, 0);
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
