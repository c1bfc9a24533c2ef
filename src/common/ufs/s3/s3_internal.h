/* What the files of the S3 driver share. */
#ifndef ALX_UFS_S3_INTERNAL_H
#define ALX_UFS_S3_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/map.h"
#include "common/http/http.h"
#include "common/ufs/s3/credentials.h"
#include "common/ufs/s3/xml.h"
#include "common/ufs/ufs_driver.h"

#define S3_REGION_BYTES 64u
#define S3_KEY_BYTES_MAX 1024u

/* --- One store (place.c) --- */

/* What a URI's scheme says of the store, beside its name. */
struct s3_dialect {
    const char *scheme;
    const char *endpoint; /* a property; NULL: it follows from the region */
    const char *region;   /* likewise; NULL: it follows from the endpoint */
    const char *key_id, *secret, *mode, *suffix;
    const char *host; /* of a region: "cos.%s.myqcloud.com" */
    bool aws;         /* keys and region may come from AWS's variables, files and roles */
    bool copies_parts, deletes_many;
};

/* Where a bucket is reached. Never changes, but for the region that the server may correct. */
struct s3_place {
    const struct s3_dialect *dialect;
    char *bucket;
    char *prefix;                /* "", or keys' beginning with the '/' at its end */
    char *endpoint;              /* "host" or "host:port"; NULL: dialect->host with the region */
    const char *endpoint_source; /* the property or variable that names one; NULL: none does */
    bool tls, path_style;
    pthread_mutex_t lock;         /* of the region */
    char region[S3_REGION_BYTES]; /* for signatures; "": nobody said, and the server has to */
};

/* @root: "bucket/prefix". INVALID_ARGUMENT: a bucket or an endpoint that is none. */
ALX_MUST_USE enum alx_code s3_place_init(struct s3_place *place, const char *scheme,
                                         const char *root, const struct conf *conf,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code s3_check_root(const char *scheme, const char *root,
                                         struct alx_error *err);
void s3_place_deinit(struct s3_place *place);
/* Host, and path for @key (NULL: the bucket), as a signature needs them. False when memory runs out. */
ALX_MUST_USE bool s3_place_locate(struct s3_place *place, const char *key, struct buf *out_host,
                                  struct buf *out_path, char out_region[S3_REGION_BYTES]);
/* The server says where the bucket lies. True: that is news. */
bool s3_place_correct(struct s3_place *place, const char *region);

struct s3 {
    struct ufs base;
    struct conf *conf;
    struct s3_place place;
    struct s3_credentials *credentials;
    struct http *http;
    struct http_retry retry;
    uint32_t mode;
    const char *
        suffix; /* of markers, which lie beside their directories then; NULL: it is the '/'. Of @conf */
    unsigned page_entries;
    unsigned parallel, parallel_parts; /* requests for one rename or removal, and for one upload */
    uint64_t part_bytes;
    bool verifies;         /* whole objects that are read */
    atomic_uint odd_etags; /* objects in a row whose ETags look like an MD5, and are none */
    /* It has real directories: HEAD finds "a/" where only "a/b" was made, and for some time, or for good, after that
     * was deleted. */
    atomic_bool seaweedfs;
    atomic_bool minio;
    atomic_bool versions; /* the bucket keeps them, when it was asked; only on MinIO */
    _Atomic uint64_t versions_asked_ms;
    pthread_mutex_t lock; /* of the two below */
    struct map marked;    /* by key: directories that had a marker a moment ago; owned */
    struct map warned;    /* by a hash: what the log has of objects that are left out */
};

/* The key of a path, without and with the '/' of a directory. INVALID_ARGUMENT: the server has none for it. */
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
    struct http_headers headers; /* beside those of every request */
    const struct http_retry *retry;
    /* Of a call that was started by s3_call_start(): exactly once, may free the call. */
    void (*done)(struct s3_call *call);
    /* Private. */
    struct s3 *s3;
    struct buf url;
    char payload[S3_SHA256_HEX_BYTES];
    unsigned moves;
    unsigned short_retries; /* made so far after a conflict or a damaged body */
    struct s3_keys_use keys;
};

void s3_call_init(struct s3_call *call, struct s3 *s3, const char *method, const char *key);
void s3_call_deinit(struct s3_call *call);
/* Wait for the answer. The errors are those of s3_call_check(). */
ALX_MUST_USE enum alx_code s3_call_run(struct s3_call *call, struct alx_error *err);
/* On an error @done never runs. */
ALX_MUST_USE enum alx_code s3_call_start(struct s3_call *call, struct alx_error *err);
/* In @done: OK for a success, else what the server says, as ufs.h has its errors. A bucket that is not
 * there is UNAVAILABLE, and so is a 404 that may be a proxy's: NOT_FOUND is the store's own word. */
ALX_MUST_USE enum alx_code s3_call_check(const struct s3_call *call, struct alx_error *err);
/* What an answer to GET, HEAD or PUT says of the object. */
void s3_call_status(const struct s3_call *call, struct ufs_status *out);

/* Several calls at a time. Each is of malloc(), and freed when it has ended. */
struct s3_batch {
    unsigned running, running_max;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    struct alx_error error; /* of the first that failed */
};
struct s3_batch_call {
    struct s3_call call;
    /* Before it is freed; under the batch's lock, and only after a success. May be NULL. */
    void (*succeeded)(struct s3_batch_call *call);
    void (*release)(
        struct s3_batch_call *call); /* of what else the caller has in it; may be NULL */
    struct s3_batch *batch;
};
void s3_batch_init(struct s3_batch *batch, unsigned running_max);
/* Takes @call, whatever happens. Waits while @running_max calls run. An error: of this or of one before. */
ALX_MUST_USE enum alx_code s3_batch_start(struct s3_batch *batch, struct s3_batch_call *call,
                                          struct alx_error *err);
/* Wait for all. */
ALX_MUST_USE enum alx_code s3_batch_end(struct s3_batch *batch, struct alx_error *err);
void s3_batch_deinit(struct s3_batch *batch);
/* One that was not started. */
void s3_batch_call_free(struct s3_batch_call *call);

/* --- Objects (object.c) --- */

ALX_MUST_USE enum alx_code s3_head(struct s3 *s3, const char *key, struct ufs_status *out,
                                   struct alx_error *err);
/* A small object from memory, in one request. *out (may be NULL): its ETag. */
ALX_MUST_USE enum alx_code s3_put(struct s3 *s3, const char *key, const struct buf *data,
                                  char out_etag[UFS_CONTENT_HASH_BYTES], struct alx_error *err);
/* @status: of @from. */
ALX_MUST_USE enum alx_code s3_copy(struct s3 *s3, const char *from, const char *to,
                                   const struct ufs_status *status, struct alx_error *err);
/* Is one request enough for that? Then s3_call_init_copy() makes it; false when memory runs out. */
bool s3_copies_whole(const struct s3 *s3, const struct ufs_status *status);
ALX_MUST_USE bool s3_call_init_copy(struct s3_call *call, struct s3 *s3, const char *from,
                                    const char *to);
/* OK also when it is not there. */
ALX_MUST_USE enum alx_code s3_delete(struct s3 *s3, const char *key, struct alx_error *err);
/* At most 1,000, by their keys alone. */
ALX_MUST_USE enum alx_code s3_delete_many(struct s3 *s3, const struct s3_entry *entries,
                                          size_t count, struct alx_error *err);
void s3_entry_status(const struct s3 *s3, const struct s3_entry *entry, struct ufs_status *out);
void s3_directory_status(const struct s3 *s3, struct ufs_status *out);
/* Headers that ask for encryption, if that is configured. False when memory runs out. */
ALX_MUST_USE bool s3_add_encryption(const struct s3 *s3, struct http_headers *headers);

/* Keys that begin with @prefix, page by page. @visit returns false to stop. */
typedef bool (*s3_page_fn)(void *context, const struct s3_entry *entries, size_t count);
struct s3_listing {
    const char *prefix;
    const char *after;     /* only keys behind this one; NULL: all */
    bool flat;             /* keys with a further '/' come as one common prefix */
    bool ordered;          /* over all pages; UNAVAILABLE: the server has another order */
    unsigned page_entries; /* 0: as configured */
};
ALX_MUST_USE enum alx_code s3_list_keys(struct s3 *s3, const struct s3_listing *listing,
                                        s3_page_fn visit, void *context, struct alx_error *err);

/* Directories in which nothing is any more (deleted.c). */
ALX_MUST_USE enum alx_code s3_leave_out_deleted(struct s3 *s3, struct s3_page *page,
                                                struct alx_error *err);

/* --- Uploads in parts (upload.c) --- */

#define S3_UPLOAD_ID_BYTES 512u
#define S3_ETAG_BYTES 80u

/* By which an upload is completed or given up, also by another process. */
struct s3_upload_facts {
    char id[S3_UPLOAD_ID_BYTES]; /* escaped; "": there is none, the object is empty */
    unsigned part_count;
    uint64_t length_bytes;
    int64_t begun_s;           /* by the server's clock */
    char etag[S3_ETAG_BYTES];  /* of the only part, else "" */
    char whole[S3_ETAG_BYTES]; /* what most servers make of the parts' ETags; "": not known */
};

struct s3_upload {
    struct s3 *s3;
    const char *key; /* borrowed */
    struct s3_upload_facts facts;
    struct s3_batch batch;
    char (*etags)[S3_ETAG_BYTES]; /* of the parts, in their order; under the batch's lock */
    unsigned etag_capacity;
};

ALX_MUST_USE enum alx_code s3_upload_begin(struct s3_upload *upload, struct s3 *s3, const char *key,
                                           struct alx_error *err);
/* The next part, for s3_batch_start(): the caller adds what is in it, and @length_bytes to the facts.
 * NULL: out of memory. */
struct s3_batch_call *s3_upload_part(struct s3_upload *upload);
/* Wait for the parts. Then the facts are complete. */
ALX_MUST_USE enum alx_code s3_upload_wait(struct s3_upload *upload, struct alx_error *err);
/* @code OK: complete it. Else, and if that fails, give it up. Frees what it has; returns what went wrong
 * first. */
ALX_MUST_USE enum alx_code s3_upload_end(struct s3_upload *upload, enum alx_code code,
                                         struct alx_error *err);
/* Frees what it has, and leaves the parts on the server. */
void s3_upload_leave(struct s3_upload *upload);

/* Complete the upload of another process, by its facts. OK also when it was completed before.
 * NOT_FOUND: it was given up. */
ALX_MUST_USE enum alx_code s3_complete(struct s3 *s3, const char *key,
                                       const struct s3_upload_facts *facts, struct alx_error *err);
ALX_MUST_USE enum alx_code s3_give_up(struct s3 *s3, const char *key,
                                      const struct s3_upload_facts *facts, struct alx_error *err);

ALX_MUST_USE bool s3_escape_id(const char *id, char out[S3_UPLOAD_ID_BYTES]);

/* --- The driver's functions --- */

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

/* Is there a directory? @key ends in '/'. NOT_FOUND: no. */
ALX_MUST_USE enum alx_code s3_find_directory(struct s3 *s3, const char *key, struct alx_error *err);
/* Write or delete the marker that lies beside the directory at @path. Only with s3->suffix. */
ALX_MUST_USE enum alx_code s3_mark_beside(struct s3 *s3, const char *path, bool there,
                                          struct alx_error *err);
/* A directory without a marker would go with its last file: see to it that the one around @path stays. */
ALX_MUST_USE enum alx_code s3_keep_parent(struct s3 *s3, const char *path, struct alx_error *err);
void s3_forget_marked(struct s3 *s3);
enum alx_code s3_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                      struct alx_error *err);

#endif
