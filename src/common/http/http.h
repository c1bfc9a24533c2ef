/* HTTP/1.1 client, with and without TLS, for HTTP-based UFSes. It runs hundreds of concurrent
 * requests on one thread, which is enough for several GB/s, over persistent connections.
 *
 * Each UFS has its own struct http, so that a dead one delays no other. Transport errors are
 * UNAVAILABLE, and the message names the host and the cause. The errno is ALX_ERRNO_UFS_UNAVAILABLE
 * if the host has not responded to any request for a while, or has failed all of them (failing.h).
 *
 * Redirects are returned to the caller, not followed. Compression is never requested. */
#ifndef ALX_HTTP_HTTP_H
#define ALX_HTTP_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/sink.h"
#include "common/base/status.h"
#include "common/http/headers.h"

struct http;
struct http_request;

/* Every field may be zero. The options are copied. */
struct http_options {
    const char *name;           /* thread name, truncated to 15 bytes; NULL: "http" */
    unsigned connections_max;   /* further requests are queued. 0: 64 */
    uint32_t connect_ms;        /* connect timeout, including TLS. 0: 10 s */
    uint32_t idle_ms;           /* idle timeout, including the wait for a response. 0: 50 s */
    uint32_t silent_ms;         /* idle timeout while the server responds to nothing. 0: 15 s */
    uint32_t connection_ttl_ms; /* older connections are not reused. 0: no limit */
    const char *ca_file;        /* trusted CAs in PEM. NULL: the system's */
    const char *proxy;          /* "http://host:port"; "": none. NULL: http_proxy, no_proxy ... */
};

ALX_MUST_USE enum alx_code http_open(const struct http_options *options, struct http **out_http,
                                     struct alx_error *err);
/* Fail all pending requests with UNAVAILABLE and wait for their @done callbacks. Do not call from
 * one of them. NULL is a no-op. */
void http_close(struct http *http);
/* At process exit, fail the requests of every client as http_close() does, and reject new ones. The
 * clients must still be closed. */
void http_stop_all(void);

/* Retry policy for transport errors and transient responses (http_request.is_transient). The
 * backoff starts at @first_ms and doubles up to @most_ms; the wait is jittered between half and all
 * of it. Retry-After is honoured. */
struct http_retry {
    unsigned tries_max; /* including the first; 0: limited by time only */
    uint32_t first_ms, most_ms;
    uint32_t total_ms; /* no attempt starts later than this after http_start(); 0: no limit */
};

#define HTTP_LENGTH_UNKNOWN UINT64_MAX
#define HTTP_WAIT SIZE_MAX /* from http_request.send */
#define HTTP_RESPONSE_BYTES_MAX (16u << 20)

/* A request. Zero it and fill in the first part. From http_start() until @done it belongs to the
 * client, with everything it points to, and must not move. Call http_request_deinit() afterwards.
 * It can be reused with or without that call; the previous response is discarded.
 *
 * Callbacks run on the client thread and must not block. Only the first call of @prepare is made
 * from within http_start(). */
struct http_request {
    /* --- Request --- */
    const char *method; /* "GET" ... */
    const char *url;    /* with http:// or https://; escaped already (text.h), sent as it is */
    struct http_headers headers; /* besides Host, Content-Length, Range and User-Agent */
    const char *password;        /* for Basic authentication, as the user alluxd; NULL: none */

    /* The body comes from memory, or from @send if that is set. @send fills @data and returns the
     * number of bytes, 0 at the end, or HTTP_WAIT to be called again after http_wake(). A request
     * with @send is retried only if it has @prepare, which must rewind the body. */
    const void *body;
    uint64_t body_bytes; /* HTTP_LENGTH_UNKNOWN, with @send: it is sent chunked */
    size_t (*send)(struct http_request *request, void *data, size_t capacity_bytes);

    /* The body of a 2xx response goes to @data, or else to @sink, which may end the request
     * (CANCELLED), or else to @answer. Error bodies always go to @answer. */
    void *data;
    struct sink *sink; /* borrowed until @done */
    size_t data_bytes; /* a longer body is OUT_OF_RANGE; 0, with @sink: any length */
    /* Request only @data_bytes at @offset_bytes (Range header). A different range in the response
     * is an error. If the server sends everything (200), the rest is skipped. */
    bool ranged;
    uint64_t offset_bytes;

    /* --- Retries --- */
    const struct http_retry *retry; /* NULL: never */
    /* Called before each attempt to set or sign the fields above. An error ends the request. May be
     * NULL. */
    enum alx_code (*prepare)(struct http_request *request, struct alx_error *err);
    /* Retry even while the host is unavailable (silence.h): @prepare may choose another host. */
    bool keeps_trying;
    /* The server's work grows with the data, and it may send nothing until it is done. idle_ms does
     * not apply while the host responds to other requests or probes. */
    bool may_take_long;
    /* Return true if the response is a transient error. NULL: http_is_transient(). */
    bool (*is_transient)(const struct http_request *request);

    /* Exactly once, never from within http_start(). It may free the request. */
    void (*done)(struct http_request *request);

    /* --- Response, valid in @done --- */
    struct alx_error error; /* ALX_OK: there is a response, with any status */
    int status;             /* 200 ...; 0: no response */
    unsigned sent;          /* times sent; if above 1, an earlier attempt may have succeeded */
    struct http_headers response_headers;
    struct buf answer;       /* at most HTTP_RESPONSE_BYTES_MAX, else the request fails */
    uint64_t received_bytes; /* body bytes delivered */
    /* Size of the whole resource, even for a range or HEAD. HTTP_LENGTH_UNKNOWN if the server does
     * not report it. */
    uint64_t whole_bytes;

    /* --- Private --- */
    struct http *client;
    struct http_transfer *transfer;
    struct latch *latch; /* for http_run() */
    struct list_node link, signal;
    unsigned signals, tries;
    bool finished, fresh;
    bool retries_exhausted; /* given up by failing.h */
    uint64_t begun_ns, due_ns, failed_ms;
};

/* Start a request. On error @done is not called: INVALID_ARGUMENT (malformed URL), UNAVAILABLE
 * (closing), or the error of @prepare. */
ALX_MUST_USE enum alx_code http_start(struct http *http, struct http_request *request,
                                      struct alx_error *err);
/* Signal that @send has more data. Thread: any; the caller guarantees that @done has not run. */
void http_wake(struct http_request *request);
/* Cancel asynchronously: @done follows soon, with CANCELLED unless the request was already
 * completing. Thread: as http_wake(). */
void http_cancel(struct http_request *request);
/* Run a request synchronously; sets @done itself. Do not call on the client thread. Returns
 * request->error.code, which is OK for any HTTP status: see http_check(). */
ALX_MUST_USE enum alx_code http_run(struct http *http, struct http_request *request,
                                    struct alx_error *err);
/* Free the request's headers and response. */
void http_request_deinit(struct http_request *request);

/* 408, 429, 500, 502, 503 and 504. */
bool http_is_transient(const struct http_request *request);
/* Map the HTTP status to an error, for responses that say nothing more specific. OK for 2xx.
 *
 * PERMISSION_DENIED 401, 403, 407   NOT_FOUND 404, 410       UNKNOWN 409
 * INVALID_ARGUMENT 400, 414         UNIMPLEMENTED 405, 501   OUT_OF_RANGE 416
 * RESOURCE_EXHAUSTED 507            UNAVAILABLE all others */
ALX_MUST_USE enum alx_code http_check(const struct http_request *request, struct alx_error *err);

#endif
