/* Shared by http.c (scheduling) and transfer.c (one attempt, using libcurl). */
#ifndef ALX_HTTP_HTTP_INTERNAL_H
#define ALX_HTTP_HTTP_INTERNAL_H

#include <curl/curl.h>

#include "common/http/http.h"

/* One attempt. Reused, because an easy handle costs more than a small request. */
struct http_transfer {
    CURL *easy;
    struct http_request *request;
    struct http_transfer *next; /* in the free list */
    struct curl_slist *headers;
    char message[CURL_ERROR_SIZE];
    int socket;             /* the last one that libcurl waited for; 0: none */
    uint64_t sent_bytes;    /* of a body in memory */
    uint64_t unasked_bytes; /* to skip before the requested range */
    uint64_t piece_bytes;   /* announced range length, or HTTP_LENGTH_UNKNOWN */
    size_t header_bytes;
    bool headers_end; /* all headers received */
    bool enough;      /* the requested range is complete, but the server sends more */
    bool waiting;     /* for http_wake() */
    bool silent;      /* ended by the idle timeout */
    uint64_t begun_ns;
    uint64_t moved_bytes, moved_ns; /* progress at the last idle check */
    uint64_t late_ns;               /* time since then during which the loop was stalled */
};

/* Find "host:port" in @url. Sets *out_text to its start and returns its length, at most 200. */
int http_authority_of(const char *url, const char **out_text);

/* NULL when memory runs out. */
struct http_transfer *http_transfer_new(void);
void http_transfer_free(struct http_transfer *transfer); /* NULL is a no-op */

/* Prepare the easy handle for @request, and discard any earlier response. */
ALX_MUST_USE enum alx_code http_transfer_begin(struct http_transfer *transfer,
                                               struct http_request *request,
                                               const struct http_options *options,
                                               struct alx_error *err);
/* Return true if the attempt failed because the server had closed a pooled connection, so that a
 * new connection is enough. libcurl handles this itself if nothing was sent yet. */
bool http_transfer_is_stale(const struct http_transfer *transfer, CURLcode result);
/* Store the result in the request. Returns true if a retry may succeed. */
bool http_transfer_end(struct http_transfer *transfer, CURLcode result,
                       const struct http_options *options);
/* Return true if sent data is still unacknowledged by TCP. A firewall may have dropped the
 * connection. */
bool http_transfer_is_cut_off(const struct http_transfer *transfer);
/* Return the time since the transfer last made progress. */
uint64_t http_transfer_idle_ns(struct http_transfer *transfer, uint64_t now_ns);

#endif
