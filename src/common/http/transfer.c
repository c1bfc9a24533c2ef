/* A transfer sets up libcurl's easy handle, feeds it the request body, and routes the response:
 * headers, requested data and error bodies. A callback that detects an error ends the transfer and
 * sets request->error. libcurl detects all other errors. */
#include <ctype.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/base/clock.h"
#include "common/http/http_internal.h"

#define HEADER_BYTES_MAX (64u << 10) /* total per response */
#define ERROR_BODY_BYTES_MAX (64u << 10)
#define BUFFER_BYTES (256L << 10)

/* Find "host:port" in @url, without any user and password. */
int http_authority_of(const char *url, const char **out_text)
{
    const char *begin = strstr(url, "://"), *at;
    size_t length;

    begin = begin != NULL ? begin + 3 : url;
    length = strcspn(begin, "/?#");
    at = memrchr(begin, '@', length);
    if (at != NULL) {
        length -= (size_t)(at + 1 - begin);
        begin = at + 1;
    }
    *out_text = begin;
    return length < 200 ? (int)length : 200;
}

/* --- Response --- */

static bool is_success(const struct http_request *request)
{
    return request->status / 100 == 2;
}

/* "bytes 0-99/1234", "bytes 0-99/\*" or "bytes *\/1234" (RFC 9110, 14.4). */
static bool parse_content_range(const char *text, uint64_t *out_first, uint64_t *out_last,
                                uint64_t *out_whole)
{
    uint64_t first = 0, last = 0, whole = HTTP_LENGTH_UNKNOWN;
    int used = 0;

    if (sscanf(text, "bytes */%" SCNu64 "%n", &whole, &used) != 1 &&
        sscanf(text, "bytes %" SCNu64 "-%" SCNu64 "/%n", &first, &last, &used) != 2) {
        return false;
    }
    if (used > 0 && whole == HTTP_LENGTH_UNKNOWN && text[used] != '*' &&
        sscanf(text + used, "%" SCNu64, &whole) != 1) {
        return false;
    }
    *out_first = first;
    *out_last = last;
    *out_whole = whole;
    return used > 0 && first <= last;
}

/* Check that the returned range is the requested one, or ends with the resource. */
static enum alx_code check_range(struct http_transfer *transfer, const char *range)
{
    struct http_request *request = transfer->request;
    const char *length = http_headers_get(&request->response_headers, "Content-Length");
    uint64_t first, last, whole, end = request->offset_bytes + request->data_bytes;

    if (range == NULL || !parse_content_range(range, &first, &last, &whole)) {
        return alx_fail(&request->error, ALX_UNAVAILABLE, "partial response without a valid range");
    }
    request->whole_bytes = whole;
    end = whole < end ? whole : end;
    if (first != request->offset_bytes || last >= end ||
        (whole != HTTP_LENGTH_UNKNOWN && last + 1 != end)) {
        return alx_fail(&request->error, ALX_UNAVAILABLE,
                        "it sent \"%.60s\" when asked for %zu bytes from %" PRIu64 " on", range,
                        request->data_bytes, request->offset_bytes);
    }
    transfer->piece_bytes = last + 1 - first;
    if (length != NULL && strtoull(length, NULL, 10) != transfer->piece_bytes) {
        return alx_fail(&request->error, ALX_UNAVAILABLE, "it sent %.20s bytes as \"%.60s\"",
                        length, range);
    }
    return ALX_OK;
}

/* Return true for a partial response. Some servers send one with status 200. */
static bool is_partial(long status, const char *range)
{
    uint64_t first, last, whole;

    return status == 206 ||
           (status == 200 && range != NULL && parse_content_range(range, &first, &last, &whole) &&
            (first > 0 || last + 1 != whole));
}

/* False ends the transfer. */
static bool end_headers(struct http_transfer *transfer)
{
    struct http_request *request = transfer->request;
    const char *range = http_headers_get(&request->response_headers, "Content-Range");
    const char *length = http_headers_get(&request->response_headers, "Content-Length");
    uint64_t first, last;
    long status = 0;

    (void)curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    request->status = (int)status;
    transfer->headers_end = true;
    if (request->ranged && is_partial(status, range)) {
        return check_range(transfer, range) == ALX_OK;
    }
    if (status == 416 && range != NULL) {
        (void)parse_content_range(range, &first, &last, &request->whole_bytes);
    } else if (is_success(request) && length != NULL) {
        request->whole_bytes = strtoull(length, NULL, 10);
    }
    transfer->unasked_bytes = request->ranged ? request->offset_bytes : 0;
    return true;
}

static size_t on_header(char *line, size_t size, size_t count, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    size_t bytes = size * count, length = bytes;
    char *colon;

    while (length > 0 && isspace((unsigned char)line[length - 1])) {
        length--;
    }
    transfer->header_bytes += bytes;
    if (transfer->header_bytes > HEADER_BYTES_MAX) {
        (void)alx_fail(&request->error, ALX_UNAVAILABLE, "more than %u bytes of headers",
                       HEADER_BYTES_MAX);
        return 0;
    }
    if (length == 0) {
        return transfer->headers_end || end_headers(transfer) ? bytes : 0;
    }
    colon = memchr(line, ':', length);
    if (colon == NULL || (length > 5 && strncmp(line, "HTTP/", 5) == 0)) {
        /* Another status line: what came before was a "100 Continue". */
        http_headers_clear(&request->response_headers);
        transfer->headers_end = false;
        return bytes;
    }
    length -= (size_t)(colon + 1 - line);
    *colon++ = '\0';
    while (length > 0 && isspace((unsigned char)*colon)) {
        colon++;
        length--;
    }
    if (!http_headers_add(&request->response_headers, line, "%.*s", (int)length, colon)) {
        (void)alx_fail(&request->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return 0;
    }
    return bytes;
}

/* False ends the transfer. */
static bool buffer_response(struct http_request *request, const char *data, size_t bytes)
{
    size_t most = is_success(request) ? HTTP_RESPONSE_BYTES_MAX : ERROR_BODY_BYTES_MAX;
    size_t free_bytes = most - request->answer.length_bytes;

    if (bytes > free_bytes && is_success(request)) {
        (void)alx_fail(&request->error, ALX_RESOURCE_EXHAUSTED, "a response of more than %u MiB",
                       HTTP_RESPONSE_BYTES_MAX >> 20);
        return false;
    }
    if (!buf_append(&request->answer, data, bytes < free_bytes ? bytes : free_bytes)) {
        (void)alx_fail(&request->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return false;
    }
    return true;
}

/* False ends the transfer. */
static bool deliver_content(struct http_transfer *transfer, const char *data, size_t bytes)
{
    struct http_request *request = transfer->request;
    uint64_t free_bytes = request->data_bytes - request->received_bytes;

    if (transfer->piece_bytes != HTTP_LENGTH_UNKNOWN &&
        bytes > transfer->piece_bytes - request->received_bytes) {
        (void)alx_fail(&request->error, ALX_UNAVAILABLE,
                       "received more than the %" PRIu64 " bytes of the range",
                       transfer->piece_bytes);
        return false;
    }
    if (request->ranged && bytes > free_bytes) {
        transfer->enough = true;
        bytes = free_bytes;
    }
    if (request->data == NULL && request->sink == NULL) {
        request->received_bytes += bytes;
        return buffer_response(request, data, bytes);
    }
    if (bytes > free_bytes && (request->data != NULL || request->data_bytes > 0)) {
        (void)alx_fail(&request->error, ALX_OUT_OF_RANGE,
                       "more than the %zu bytes that were expected", request->data_bytes);
        return false;
    }
    if (request->data != NULL) {
        memcpy((char *)request->data + request->received_bytes, data, bytes);
    } else if (bytes > 0 &&
               !request->sink->take(request->sink, request->received_bytes, data, bytes)) {
        (void)alx_fail(&request->error, ALX_CANCELLED, "its receiver ended the request");
        return false;
    }
    request->received_bytes += bytes;
    return true;
}

static size_t on_body(char *data, size_t size, size_t count, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    size_t bytes = size * count, skipped;

    if (!is_success(request)) {
        return buffer_response(request, data, bytes) ? bytes : 0;
    }
    skipped = bytes < transfer->unasked_bytes ? bytes : (size_t)transfer->unasked_bytes;
    transfer->unasked_bytes -= skipped;
    return deliver_content(transfer, data + skipped, bytes - skipped) && !transfer->enough ? bytes
                                                                                           : 0;
}

/* --- Request body --- */

static size_t read_request_body(char *data, size_t size, size_t count, void *context)
{
    struct http_transfer *transfer = context;
    struct http_request *request = transfer->request;
    size_t capacity = size * count;
    uint64_t rest = request->body_bytes - transfer->sent_bytes;
    size_t bytes = rest < capacity ? (size_t)rest : capacity;

    if (request->send != NULL) {
        bytes = request->send(request, data, capacity);
        transfer->waiting = bytes == HTTP_WAIT;
        return transfer->waiting ? CURL_READFUNC_PAUSE : bytes;
    }
    memcpy(data, (const char *)request->body + transfer->sent_bytes, bytes);
    transfer->sent_bytes += bytes;
    return bytes;
}

static int count_sending(void *context, char *to, char *from, int to_port, int from_port)
{
    struct http_transfer *transfer = context;

    (void)to;
    (void)from;
    (void)to_port;
    (void)from_port;
    transfer->request->sent++;
    return CURL_PREREQFUNC_OK;
}

/* Rewind the body. libcurl resends the request if a pooled connection turns out to be closed. */
static int seek_body(void *context, curl_off_t offset, int origin)
{
    struct http_transfer *transfer = context;

    if (transfer->request->send != NULL || origin != SEEK_SET) {
        return CURL_SEEKFUNC_CANTSEEK;
    }
    transfer->sent_bytes = (uint64_t)offset;
    return CURL_SEEKFUNC_OK;
}

/* --- Begin and end --- */

struct http_transfer *http_transfer_new(void)
{
    struct http_transfer *transfer = calloc(1, sizeof(*transfer));

    if (transfer != NULL) {
        transfer->easy = curl_easy_init();
        if (transfer->easy == NULL) {
            free(transfer);
            return NULL;
        }
    }
    return transfer;
}

void http_transfer_free(struct http_transfer *transfer)
{
    if (transfer != NULL) {
        curl_easy_cleanup(transfer->easy);
        curl_slist_free_all(transfer->headers);
        free(transfer);
    }
}

static bool add_line(struct http_transfer *transfer, const char *line)
{
    struct curl_slist *longer = curl_slist_append(transfer->headers, line);

    transfer->headers = longer != NULL ? longer : transfer->headers;
    return longer != NULL;
}

static bool add_headers(struct http_transfer *transfer, const struct http_request *request)
{
    struct buf line = {0};
    bool ok = true;

    for (size_t i = 0; ok && i < request->headers.count; i++) {
        const struct http_header *header = &request->headers.items[i];

        buf_clear(&line);
        /* libcurl's own way to say that a header is to be sent without a value. */
        ok = buf_printf(&line, header->value[0] == '\0' ? "%s;" : "%s: %s", header->name,
                        header->value) &&
             buf_text(&line) != NULL && add_line(transfer, buf_text(&line));
    }
    buf_deinit(&line);
    /* Otherwise libcurl waits up to a second for a "100 Continue" that many servers do not send. */
    return ok &&
           (http_headers_get(&request->headers, "Expect") != NULL || add_line(transfer, "Expect:"));
}

static bool has_body(const struct http_request *request)
{
    return request->send != NULL || request->body_bytes > 0 ||
           strcmp(request->method, "PUT") == 0 || strcmp(request->method, "POST") == 0;
}

static CURLcode set_request(struct http_transfer *transfer, const struct http_request *request)
{
    CURL *easy = transfer->easy;
    CURLcode result = curl_easy_setopt(easy, CURLOPT_URL, request->url);
    char range[64];

    if (strcmp(request->method, "HEAD") == 0) {
        (void)curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    } else if (has_body(request)) {
        (void)curl_easy_setopt(easy, CURLOPT_UPLOAD, 1L);
        (void)curl_easy_setopt(easy, CURLOPT_INFILESIZE_LARGE,
                               request->body_bytes == HTTP_LENGTH_UNKNOWN
                                   ? (curl_off_t)-1
                                   : (curl_off_t)request->body_bytes);
    }
    if (result == CURLE_OK) {
        result = curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
    }
    if (result == CURLE_OK && request->password != NULL) {
        result = curl_easy_setopt(easy, CURLOPT_USERNAME, "alluxd"); /* Basic auth needs one */
    }
    if (result == CURLE_OK && request->password != NULL) {
        result = curl_easy_setopt(easy, CURLOPT_PASSWORD, request->password);
    }
    if (result == CURLE_OK && request->ranged) {
        (void)snprintf(range, sizeof(range), "%" PRIu64 "-%" PRIu64, request->offset_bytes,
                       request->offset_bytes + request->data_bytes - 1);
        result = curl_easy_setopt(easy, CURLOPT_RANGE, range);
    }
    return result;
}

/* Only options that copy a string can fail. */
static CURLcode set_options(CURL *easy, const struct http_options *options)
{
    CURLcode result = CURLE_OK;

    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
#if CURL_AT_LEAST_VERSION(7, 85, 0)
    (void)curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
#else
    (void)curl_easy_setopt(easy, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
    (void)curl_easy_setopt(easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
#if CURL_AT_LEAST_VERSION(7, 87, 0)
    (void)curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L); /* do not wait for DNS lookups */
#endif
    (void)curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    (void)curl_easy_setopt(easy, CURLOPT_UPLOAD_BUFFERSIZE, BUFFER_BYTES);
    (void)curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)options->connect_ms);
    (void)curl_easy_setopt(easy, CURLOPT_MAXLIFETIME_CONN,
                           ((long)options->connection_ttl_ms + 999) / 1000);
    if (options->ca_file != NULL) {
        result = curl_easy_setopt(easy, CURLOPT_CAINFO, options->ca_file);
    }
    if (result == CURLE_OK && options->proxy != NULL) {
        result = curl_easy_setopt(easy, CURLOPT_PROXY, options->proxy);
    }
    return result == CURLE_OK ? curl_easy_setopt(easy, CURLOPT_USERAGENT, "alluxd") : result;
}

static void set_callbacks(struct http_transfer *transfer)
{
    CURL *easy = transfer->easy;

    (void)curl_easy_setopt(easy, CURLOPT_PRIVATE, transfer);
    (void)curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, transfer->message);
    (void)curl_easy_setopt(easy, CURLOPT_HTTPHEADER, transfer->headers);
    (void)curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
    (void)curl_easy_setopt(easy, CURLOPT_HEADERDATA, transfer);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    (void)curl_easy_setopt(easy, CURLOPT_READFUNCTION, read_request_body);
    (void)curl_easy_setopt(easy, CURLOPT_READDATA, transfer);
    (void)curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, seek_body);
    (void)curl_easy_setopt(easy, CURLOPT_SEEKDATA, transfer);
    (void)curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, count_sending);
    (void)curl_easy_setopt(easy, CURLOPT_PREREQDATA, transfer);
}

static void clear_response(struct http_request *request)
{
    alx_error_clear(&request->error);
    request->status = 0;
    http_headers_clear(&request->response_headers);
    buf_clear(&request->answer);
    request->received_bytes = 0;
    request->whole_bytes = HTTP_LENGTH_UNKNOWN;
}

enum alx_code http_transfer_begin(struct http_transfer *transfer, struct http_request *request,
                                  const struct http_options *options, struct alx_error *err)
{
    uint64_t now_ns = clock_mono_ns(clock_real());

    curl_slist_free_all(transfer->headers); /* left from the previous request */
    *transfer = (struct http_transfer){
        .easy = transfer->easy,
        .request = request,
        .piece_bytes = HTTP_LENGTH_UNKNOWN,
        .begun_ns = now_ns,
        .moved_ns = now_ns,
    };
    clear_response(request);
    if (strncmp(request->url, "http://", 7) != 0 && strncmp(request->url, "https://", 8) != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a URL without http:// or https://");
    }
    curl_easy_reset(transfer->easy);
    if (!add_headers(transfer, request) || set_options(transfer->easy, options) != CURLE_OK ||
        set_request(transfer, request) != CURLE_OK) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "HTTP request: out of memory");
    }
    (void)curl_easy_setopt(transfer->easy, CURLOPT_FRESH_CONNECT, (long)request->fresh);
    set_callbacks(transfer);
    return ALX_OK;
}

/* Translate a libcurl error. Returns true if it is transient. */
static bool translate_error(const struct http_transfer *transfer, CURLcode result,
                            const struct http_options *options, struct alx_error *err)
{
    const char *detail =
        transfer->message[0] != '\0' ? transfer->message : curl_easy_strerror(result);
    long error = 0;

    (void)curl_easy_getinfo(transfer->easy, CURLINFO_OS_ERRNO, &error);
    switch (result) {
    case CURLE_COULDNT_RESOLVE_HOST:
        (void)alx_fail(err, ALX_UNAVAILABLE, "no address is known for this host");
        return true;
    case CURLE_COULDNT_CONNECT:
        (void)alx_fail(err, ALX_UNAVAILABLE, "cannot connect: %s",
                       error != 0 ? strerror((int)error) : detail);
        return true;
    case CURLE_OPERATION_TIMEDOUT:
        (void)alx_fail(err, ALX_UNAVAILABLE, "no connection within %" PRIu32 " ms",
                       options->connect_ms);
        return true;
    case CURLE_PEER_FAILED_VERIFICATION:
        (void)alx_fail(err, ALX_UNAVAILABLE, "its certificate is not trusted: %s", detail);
        return false;
    case CURLE_SSL_CACERT_BADFILE:
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "certificates to trust: %s", detail);
        return false;
    case CURLE_URL_MALFORMAT:
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "a malformed URL: %s", detail);
        return false;
    case CURLE_OUT_OF_MEMORY:
        (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return false;
    default:
        (void)alx_fail(err, ALX_UNAVAILABLE, "%s", detail);
        return true;
    }
}

bool http_transfer_is_stale(const struct http_transfer *transfer, CURLcode result)
{
    long connects = 0;

    (void)curl_easy_getinfo(transfer->easy, CURLINFO_NUM_CONNECTS, &connects);
    return (result == CURLE_SEND_ERROR || result == CURLE_RECV_ERROR) && !transfer->silent &&
           connects == 0 && transfer->header_bytes == 0;
}

bool http_transfer_end(struct http_transfer *transfer, CURLcode result,
                       const struct http_options *options)
{
    struct http_request *request = transfer->request;
    struct alx_error *err = &request->error;
    const char *host;
    int host_bytes = http_authority_of(request->url, &host);
    bool transient = true;

    if (err->code != ALX_OK) { /* set by a callback */
        transient = err->code == ALX_UNAVAILABLE;
    } else if (result != CURLE_OK && !transfer->enough) {
        transient = translate_error(transfer, result, options, err);
    } else if (!transfer->headers_end) {
        (void)alx_fail(err, ALX_UNAVAILABLE, "the response headers are truncated");
    } else if (transfer->piece_bytes != HTTP_LENGTH_UNKNOWN &&
               request->received_bytes != transfer->piece_bytes) {
        (void)alx_fail(err, ALX_UNAVAILABLE, "received only %" PRIu64 " bytes of %" PRIu64,
                       request->received_bytes, transfer->piece_bytes);
    } else {
        return request->is_transient != NULL ? request->is_transient(request)
                                             : http_is_transient(request);
    }
    (void)alx_wrap(err, "%.*s", host_bytes, host);
    return transient;
}

bool http_transfer_is_cut_off(const struct http_transfer *transfer)
{
    struct tcp_info info = {0}; /* an emulated kernel may fill only a part */
    socklen_t bytes = sizeof(info);

    return transfer->socket != 0 &&
           getsockopt(transfer->socket, IPPROTO_TCP, TCP_INFO, &info, &bytes) == 0 &&
           info.tcpi_unacked > 0;
}

uint64_t http_transfer_idle_ns(struct http_transfer *transfer, uint64_t now_ns)
{
    curl_off_t up = 0, down = 0;
    uint64_t moved;

    (void)curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_UPLOAD_T, &up);
    (void)curl_easy_getinfo(transfer->easy, CURLINFO_SIZE_DOWNLOAD_T, &down);
    moved = (uint64_t)up + (uint64_t)down + transfer->header_bytes;
    if (moved != transfer->moved_bytes || transfer->waiting) {
        transfer->moved_bytes = moved;
        transfer->moved_ns = now_ns;
        transfer->late_ns = 0;
    }
    return clock_elapsed(now_ns, transfer->moved_ns + transfer->late_ns);
}

/* --- Status codes --- */

bool http_is_transient(const struct http_request *request)
{
    int status = request->status;

    return status == 408 || status == 429 || status == 500 || (status >= 502 && status <= 504);
}

static enum alx_code code_of_status(int status)
{
    switch (status) {
    case 400:
    case 414:
        return ALX_INVALID_ARGUMENT;
    case 401:
    case 403:
    case 407:
        return ALX_PERMISSION_DENIED;
    case 404:
    case 410:
        return ALX_NOT_FOUND;
    case 405:
    case 501:
        return ALX_UNIMPLEMENTED;
    case 409: /* not ABORTED, which callers take for a race in the namespace and restart at once */
        return ALX_UNKNOWN;
    case 416:
        return ALX_OUT_OF_RANGE;
    case 507:
        return ALX_RESOURCE_EXHAUSTED;
    default:
        return status / 100 == 2 ? ALX_OK : ALX_UNAVAILABLE;
    }
}

enum alx_code http_check(const struct http_request *request, struct alx_error *err)
{
    enum alx_code code = code_of_status(request->status);

    return code == ALX_OK ? ALX_OK
                          : alx_fail_posix(err, code,
                                           request->retries_exhausted && code == ALX_UNAVAILABLE
                                               ? ALX_ERRNO_UFS_UNAVAILABLE
                                               : 0,
                                           "the server answered %s with status %d", request->method,
                                           request->status);
}
