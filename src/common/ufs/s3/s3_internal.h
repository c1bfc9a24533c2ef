/* Declarations shared by the files of the S3 driver. */
#ifndef ALX_UFS_S3_INTERNAL_H
#define ALX_UFS_S3_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/latch.h"
#include "common/base/map.h"
#include "common/http/http.h"
#include "common/ufs/s3/credentials.h"
#include "common/ufs/s3/xml.h"
#include "common/ufs/ufs_driver.h"

#define S3_REGION_BYTES 64u
#define S3_KEY_BYTES_MAX 1024u

/* --- Bucket location (place.c) --- */

/* The properties and features of the provider that a URI scheme selects. */
struct s3_dialect {
    const char *scheme;
    const char *endpoint; /* property name; NULL: derived from the region */
    const char *region;   /* property name; NULL: derived from the endpoint */
    const char *key_id, *secret, *mode, *suffix;
    const char *host; /* host pattern, where '*' stands for the region */
    bool aws;         /* keys and region may come from AWS variables, files and roles */
    bool copies_parts, deletes_many;
};

/* How to reach a bucket. Immutable, except for the region, which the server may correct. */
struct s3_place {
    const struct s3_dialect *dialect;
    char *bucket;
    char *prefix;                /* key prefix: "", or ends in '/' */
    char *endpoint;              /* "host" or "host:port"; NULL: dialect->host with the region */
    const char *endpoint_source; /* the property or variable that set the endpoint, or NULL */
    bool tls, path_style;
    pthread_mutex_t lock; /* protects @region */
    /* for signatures; "" until configured or reported by the server */
    char region[S3_REGION_BYTES];
};

/* Initialise @place from @root, "bucket/prefix". INVALID_ARGUMENT: invalid bucket or endpoint. */
ALX_MUST_USE enum alx_code s3_place_init(struct s3_place *place, const char *scheme,
                                         const char *root, const struct conf *conf,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code s3_check_root(const char *scheme, const char *root,
                                         struct alx_error *err);
void s3_place_deinit(struct s3_place *place);
/* Build the host and path of @key (NULL: the bucket) in the form used for signing. Returns false if
 * out of memory. */
ALX_MUST_USE bool s3_place_locate(struct s3_place *place, const char *key, struct buf *out_host,
                                  struct buf *out_path, char out_region[S3_REGION_BYTES]);
/* Set the region that the server reported. Returns true if it changed. */
bool s3_place_set_region(struct s3_place *place, const char *region);

struct s3 {
    struct ufs base;
    struct conf *conf;
    struct s3_place place;
    struct s3_credentials *credentials;
    struct http *http;
    struct http_retry retry;
    uint32_t mode;
    /* Suffix of directory markers, owned by @conf. Such markers are siblings of their directories.
     * NULL: '/'. */
    const char *suffix;
    unsigned page_entries;
    /* concurrent requests per rename or delete, and per upload */
    unsigned parallel, parallel_parts;
    uint64_t part_bytes;
    bool verifies;         /* verify checksums of whole-object reads */
    atomic_uint odd_etags; /* consecutive objects whose ETag looks like an MD5 but is not */
    /* SeaweedFS has real directories: HEAD finds "a/" if only "a/b" was created, and may keep
     * finding it after "a/b" is deleted. */
    atomic_bool seaweedfs;
    atomic_bool minio;
    atomic_bool versions; /* cached: the bucket is versioned; MinIO only */
    _Atomic uint64_t versions_checked_ms;
    pthread_mutex_t lock; /* protects the two maps below */
    struct map marked;    /* by key: recently seen directory markers; owned */
    struct map warned;    /* by hash: skipped objects already logged */
};

/* An object key. s3_key_of() derives it from a path, with a trailing '/' if @directory, and returns
 * INVALID_ARGUMENT if the server cannot represent the path. */
struct s3_key {
    char text[S3_KEY_BYTES_MAX + 2];
};
ALX_MUST_USE enum alx_code s3_key_of(const struct s3 *s3, const char *path, bool directory,
                                     struct s3_key *out, struct alx_error *err);

/* --- One request (call.c) --- */

struct s3_call {
    /* Set by the caller, after s3_call_init(). */
    struct http_request http;    /* without URL and headers */
    const char *key;             /* borrowed; NULL: the bucket */
    const char *query;           /* as s3_signing.query; borrowed */
    struct http_headers headers; /* in addition to the standard headers */
    /* Called exactly once after s3_call_start(). May free the call. */
    void (*done)(struct s3_call *call);
    /* Private. */
    struct s3 *s3;
    struct buf url;
    char payload[S3_SHA256_HEX_BYTES];
    unsigned moves;
    unsigned short_retries; /* retries so far after a conflict or a damaged body */
    struct s3_keys_use keys;
};

void s3_call_init(struct s3_call *call, struct s3 *s3, const char *method, const char *key);
void s3_call_deinit(struct s3_call *call);
/* Send the request and wait for the reply. Errors as for s3_call_check(). */
ALX_MUST_USE enum alx_code s3_call_run(struct s3_call *call, struct alx_error *err);
/* Like s3_call_run() followed by s3_call_deinit(), for a call whose reply is not needed. */
ALX_MUST_USE enum alx_code s3_call_finish(struct s3_call *call, struct alx_error *err);
/* Send @data (borrowed) as the body, with its Content-MD5. Returns false if out of memory. */
ALX_MUST_USE bool s3_call_set_body(struct s3_call *call, const struct buf *data);
/* Start the request. If this fails, @done is never called. */
ALX_MUST_USE enum alx_code s3_call_start(struct s3_call *call, struct alx_error *err);
/* Translate the reply into the error codes of ufs.h; call from @done. A missing bucket is
 * UNAVAILABLE, as is a 404 that may come from a proxy. NOT_FOUND always comes from the object store
 * itself. */
ALX_MUST_USE enum alx_code s3_call_check(const struct s3_call *call, struct alx_error *err);
/* Get the object's status from the reply to a GET, HEAD or PUT. */
void s3_call_status(const struct s3_call *call, struct ufs_status *out);

/* A set of concurrent calls. Each is allocated with malloc() and freed when it completes. */
struct s3_batch {
    struct latch running;
    unsigned running_max;
    pthread_mutex_t lock;
    struct alx_error error; /* first error */
};
struct s3_batch_call {
    struct s3_call call;
    /* Called on success, under the batch's lock, before the call is freed. May be NULL. */
    void (*succeeded)(struct s3_batch_call *call);
    /* Frees the caller's additional resources. May be NULL. */
    void (*release)(struct s3_batch_call *call);
    struct s3_batch *batch;
};
void s3_batch_init(struct s3_batch *batch, unsigned running_max);
/* Start @call, taking ownership even on failure. Blocks while @running_max calls are running. The
 * error may be that of an earlier call. */
ALX_MUST_USE enum alx_code s3_batch_start(struct s3_batch *batch, struct s3_batch_call *call,
                                          struct alx_error *err);
/* Wait for all calls. Returns @code if it is an error, else the first error of a call. */
ALX_MUST_USE enum alx_code s3_batch_end(struct s3_batch *batch, enum alx_code code,
                                        struct alx_error *err);
/* Free a call that was not started. */
void s3_batch_call_free(struct s3_batch_call *call);

/* --- Objects (object.c) --- */

ALX_MUST_USE enum alx_code s3_head(struct s3 *s3, const char *key, struct ufs_status *out,
                                   struct alx_error *err);
/* Upload a small object in one request. @out_etag may be NULL. */
ALX_MUST_USE enum alx_code s3_put(struct s3 *s3, const char *key, const struct buf *data,
                                  char out_etag[UFS_CONTENT_HASH_BYTES], struct alx_error *err);
/* Copy an object. @status is that of @from. */
ALX_MUST_USE enum alx_code s3_copy(struct s3 *s3, const char *from, const char *to,
                                   const struct ufs_status *status, struct alx_error *err);
/* Return true if the object can be copied in one request. s3_call_init_copy() prepares that
 * request, and returns false if out of memory. */
bool s3_copies_whole(const struct s3 *s3, const struct ufs_status *status);
ALX_MUST_USE bool s3_call_init_copy(struct s3_call *call, struct s3 *s3, const char *from,
                                    const char *to);
/* Delete an object. OK if it does not exist. */
ALX_MUST_USE enum alx_code s3_delete(struct s3 *s3, const char *key, struct alx_error *err);
/* Delete up to 1,000 objects. Only the keys of @entries are used. */
ALX_MUST_USE enum alx_code s3_delete_many(struct s3 *s3, const struct s3_entry *entries,
                                          size_t count, struct alx_error *err);
void s3_entry_status(const struct s3 *s3, const struct s3_entry *entry, struct ufs_status *out);
void s3_directory_status(const struct s3 *s3, struct ufs_status *out);
/* Add the server-side encryption header, if configured. Returns false if out of memory. */
ALX_MUST_USE bool s3_add_encryption(const struct s3 *s3, struct http_headers *headers);

/* Receives the keys that begin with @prefix, one page per call. Return false to stop. */
typedef bool (*s3_page_fn)(void *context, const struct s3_entry *entries, size_t count);
struct s3_listing {
    const char *prefix;
    const char *after;     /* start after this key; NULL: from the beginning */
    bool flat;             /* group keys with a further '/' into common prefixes */
    bool ordered;          /* require key order across pages, else UNAVAILABLE */
    unsigned page_entries; /* 0: as configured */
};
ALX_MUST_USE enum alx_code s3_list_keys(struct s3 *s3, const struct s3_listing *listing,
                                        s3_page_fn visit, void *context, struct alx_error *err);

/* Drop directories whose objects were all deleted from @page (deleted.c). */
ALX_MUST_USE enum alx_code s3_drop_deleted_directories(struct s3 *s3, struct s3_page *page,
                                                       struct alx_error *err);

/* --- Multipart uploads (upload.c) --- */

#define S3_UPLOAD_ID_BYTES 512u
#define S3_ETAG_BYTES 80u

/* The state needed to complete or abort an upload, even from another process. */
struct s3_upload_state {
    char id[S3_UPLOAD_ID_BYTES]; /* escaped; "" for an empty object, which needs no upload */
    unsigned part_count;
    uint64_t length_bytes;
    int64_t begun_s;           /* by the server's clock */
    char etag[S3_ETAG_BYTES];  /* ETag of a single part, else "" */
    char whole[S3_ETAG_BYTES]; /* predicted ETag of the object; "" if unknown */
};

struct s3_upload {
    struct s3 *s3;
    const char *key; /* borrowed */
    struct s3_upload_state facts;
    struct s3_batch batch;
    char (*etags)[S3_ETAG_BYTES]; /* one per part, in order; under the batch's lock */
    size_t etag_capacity;
};

ALX_MUST_USE enum alx_code s3_upload_begin(struct s3_upload *upload, struct s3 *s3, const char *key,
                                           struct alx_error *err);
/* Prepare the next part for s3_batch_start(). The caller sets its body and adds its size to
 * facts.length_bytes. Returns NULL if out of memory. */
struct s3_batch_call *s3_upload_part(struct s3_upload *upload);
/* Wait for all parts and finalise upload->facts. */
ALX_MUST_USE enum alx_code s3_upload_wait(struct s3_upload *upload, struct alx_error *err);
/* Complete the upload if @code is OK. Otherwise, or if that fails, abort it. Frees its resources
 * and returns the first error. */
ALX_MUST_USE enum alx_code s3_upload_end(struct s3_upload *upload, enum alx_code code,
                                         struct alx_error *err);
/* Free the upload's resources, leaving its parts on the server. */
void s3_upload_detach(struct s3_upload *upload);

/* Complete an upload begun by another process. Idempotent. NOT_FOUND: it was aborted. */
ALX_MUST_USE enum alx_code s3_complete(struct s3 *s3, const char *key,
                                       const struct s3_upload_state *facts, struct alx_error *err);
ALX_MUST_USE enum alx_code s3_upload_abort(struct s3 *s3, const char *key,
                                           const struct s3_upload_state *facts,
                                           struct alx_error *err);

ALX_MUST_USE bool s3_escape_id(const char *id, char out[S3_UPLOAD_ID_BYTES]);

/* --- Driver operations --- */

enum alx_code s3_list(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                      struct alx_error *err);
enum alx_code s3_list_trees(struct ufs *ufs, const struct ufs_trees *wanted, struct alx_error *err);

enum alx_code s3_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                             struct alx_error *err);
enum alx_code s3_read_start(struct ufs_read *read, struct alx_error *err);
enum alx_code s3_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                             struct alx_error *err);
void s3_reader_close(struct ufs_reader *reader);

enum alx_code s3_create(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                        struct ufs_writer **out_writer, struct alx_error *err);
enum alx_code s3_write(struct ufs_writer *writer, const void *data, size_t length_bytes,
                       struct alx_error *err);
enum alx_code s3_commit(struct ufs_writer *writer, struct ufs_status *out, struct alx_error *err);
void s3_abort(struct ufs_writer *writer);
enum alx_code s3_commit_hidden(struct ufs_writer *writer, struct ufs_status *out, char *out_ticket,
                               struct alx_error *err);
enum alx_code s3_publish(struct ufs *ufs, const char *ticket, const char *path,
                         struct alx_error *err);
void s3_discard(struct ufs *ufs, const char *ticket);

enum alx_code s3_clean_up(struct ufs *ufs, struct alx_error *err);
enum alx_code s3_copy_all(struct ufs *ufs, const char *from, const char *to, struct alx_error *err);
enum alx_code s3_end_copy(struct ufs *ufs, const char *from, const char *to, bool moved,
                          struct alx_error *err);

/* Return OK if the directory exists, else NOT_FOUND. @key ends in '/'. */
ALX_MUST_USE enum alx_code s3_find_directory(struct s3 *s3, const char *key, struct alx_error *err);
/* Create or delete the sibling marker of the directory @path. Requires s3->suffix. */
ALX_MUST_USE enum alx_code s3_set_sibling_marker(struct s3 *s3, const char *path, bool there,
                                                 struct alx_error *err);
/* Ensure that the parent of @path has a marker, so that it survives the removal of its last
 * file. */
ALX_MUST_USE enum alx_code s3_keep_parent(struct s3 *s3, const char *path, struct alx_error *err);
void s3_forget_marked(struct s3 *s3);
enum alx_code s3_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                      struct alx_error *err);

#endif
