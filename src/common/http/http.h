/* HTTP/1.1, with and without TLS, for the stores that speak it. Hundreds of requests run at a time on
 * few threads, over connections that are kept.
 *
 * A struct http is for one store, so that a dead one holds up no other. Whatever goes wrong between
 * here and the server is UNAVAILABLE, and the message names the host and the cause. Its errno is
 * ALX_ERRNO_UFS_UNAVAILABLE when the host has answered nobody for a while, or has served nobody (failing.h).
 *
 * Redirects are answers like others: nobody follows them here. Nothing is asked for compressed. */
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

/* All of it may be zero. Copied. */
struct http_options {
    const char *name;           /* of the threads, cut at 15 bytes; NULL: "http" */
    unsigned threads;           /* 0: one, which moves some GB/s */
    unsigned connections_max;   /* at a time; further requests wait for one. 0: 64 */
    uint32_t connect_ms;        /* until a connection stands, TLS included. 0: 10 s */
    uint32_t idle_ms;           /* without a byte moved, waiting for the answer included. 0: 50 s */
    uint32_t silent_ms;         /* the same, while the server answers nobody at all. 0: 15 s */
    uint32_t connection_ttl_ms; /* older connections are not used again. 0: any age */
    const char *ca_file;        /* PEM, of those whose certificates count. NULL: the system's */
    bool insecure;              /* believe every certificate */
    const char *proxy;          /* "http://host:port"; "": none. NULL: http_proxy, no_proxy ... */
};

ALX_MUST_USE enum alx_code http_open(const struct http_options *options, struct http **out_http,
                                     struct alx_error *err);
/* Ends what runs (UNAVAILABLE), and returns when all its @done have. Not from one of them. NULL is a
 * no-op. */
void http_close(struct http *http);
/* The process ends: what runs in any struct http ends as by http_close(), and nothing more is begun. They
 * are closed as ever. */
void http_stop_all(void);

/* When a request is repeated: after an error between here and the server, and after an answer that
 * says "later" (http_request.is_transient). Between two tries it waits from half to all of a time that
 * begins with @first_ms and doubles up to @most_ms; or as long as the server says (Retry-After). */
struct http_retry {
    unsigned tries_max; /* the first included; 0: as many as the time allows */
    uint32_t first_ms, most_ms;
    uint32_t total_ms; /* from http_start() on no further try begins later; 0: any time */
};

#define HTTP_LENGTH_UNKNOWN UINT64_MAX
#define HTTP_WAIT SIZE_MAX /* from http_request.send */
#define HTTP_ANSWER_BYTES_MAX (16u << 20)

/* One request. A zeroed struct, with the first part filled in. It belongs to the struct http from
 * http_start() until @done, with all that it points to, and must not move. http_request_deinit()
 * afterwards. It can be used again after http_request_deinit(), or as it is: the answer to the last
 * one is forgotten then.
 *
 * The callbacks run on a thread of the struct http and must not block; only the first call of @prepare
 * comes from within http_start(). */
struct http_request {
    /* --- What to ask for --- */
    const char *method; /* "GET" ... */
    const char *url;    /* with http:// or https://; escaped already (text.h), sent as it is */
    struct http_headers headers; /* beside Host, Content-Length, Range and User-Agent */
    const char *password;        /* for Basic authentication, as the user alluxd; NULL: none */

    /* The body: from memory, or by pieces from @send if that is set. @send fills @data and returns the
     * number of bytes, 0 only at the end, or HTTP_WAIT: it is called again after http_wake(). A request
     * with @send is repeated only if it has @prepare, which begins the body anew. */
    const void *body;
    uint64_t body_bytes; /* HTTP_LENGTH_UNKNOWN, with @send: it is sent chunked */
    size_t (*send)(struct http_request *request, void *data, size_t capacity_bytes);

    /* Where the content of an answer with 2xx goes: to @data; or by pieces to @sink, which may end the
     * request (CANCELLED); or else into @answer. Other bodies, those of errors, go into @answer always. */
    void *data;
    struct sink *sink; /* borrowed until @done */
    size_t data_bytes; /* a longer content is OUT_OF_RANGE; 0, with @sink: any length */
    /* Only @data_bytes from @offset_bytes on are wanted (a Range header). A piece that is another one is
     * an error. From servers that send everything (200) the rest is passed over. */
    bool ranged;
    uint64_t offset_bytes;

    /* --- When to repeat it --- */
    const struct http_retry *retry; /* NULL: never */
    /* Before each try, to set or sign anew what is above. An error ends the request. May be NULL. */
    enum alx_code (*prepare)(struct http_request *request, struct alx_error *err);
    /* Repeated also while its host is away (silence.h): @prepare may choose another one. */
    bool keeps_trying;
    /* The server's work grows with the data, and it may send nothing until it is done. idle_ms does
     * not apply while the host answers other requests or probes. */
    bool may_take_long;
    /* Does the answer say that the same may succeed later? NULL: http_is_transient(). */
    bool (*is_transient)(const struct http_request *request);

    /* Exactly once, never from within http_start(). It may free the request. */
    void (*done)(struct http_request *request);

    /* --- The answer, valid in @done --- */
    struct alx_error error; /* code ALX_OK: there is an answer, whatever its status */
    int status;             /* 200 ...; 0: none came */
    unsigned sent;          /* how often; more than once: an earlier one may have got through */
    struct http_headers answer_headers;
    struct buf answer;       /* at most HTTP_ANSWER_BYTES_MAX, else the request fails */
    uint64_t received_bytes; /* of the content, in @data or given to @receive */
    uint64_t whole_bytes; /* of the whole content, of which this may be a piece, or nothing (HEAD);
                              * HTTP_LENGTH_UNKNOWN: the server does not say */

    /* --- Private --- */
    struct http_loop *loop;
    struct http_transfer *transfer;
    struct http_waiter *waiter;
    struct list_node link, signal;
    unsigned signals, tries;
    bool finished, fresh;
    bool in_vain; /* failing.h has given it up */
    uint64_t begun_ns, due_ns, failed_ms;
};

/* Errors: INVALID_ARGUMENT (a URL that is none), UNAVAILABLE (closing), what @prepare returned. Then
 * @done never comes. */
ALX_MUST_USE enum alx_code http_start(struct http *http, struct http_request *request,
                                      struct alx_error *err);
/* @send has something again. Thread: any; the caller knows that @done has not run. */
void http_wake(struct http_request *request);
/* Only asks: @done comes soon, with CANCELLED unless it was on its way. Thread: as http_wake(). */
void http_cancel(struct http_request *request);
/* Start it and wait for its end; sets @done itself. Not on a thread of a struct http. Returns
 * request->error.code, so OK with any status: see http_check(). */
ALX_MUST_USE enum alx_code http_run(struct http *http, struct http_request *request,
                                    struct alx_error *err);
/* Frees what the request owns: headers and the answer. */
void http_request_deinit(struct http_request *request);

/* 408, 429, 500, 502, 503 and 504. */
bool http_is_transient(const struct http_request *request);
/* What the status means where nothing in the answer says more; OK for 2xx:
 *
 * PERMISSION_DENIED 401, 403, 407   NOT_FOUND 404, 410       UNKNOWN 409
 * INVALID_ARGUMENT 400, 414         UNIMPLEMENTED 405, 501   OUT_OF_RANGE 416
 * RESOURCE_EXHAUSTED 507            UNAVAILABLE all others */
ALX_MUST_USE enum alx_code http_check(const struct http_request *request, struct alx_error *err);

#endif
