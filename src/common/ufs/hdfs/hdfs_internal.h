/* Shared by the files of the HDFS driver: the mount's state and single WebHDFS calls. */
#ifndef ALX_UFS_HDFS_HDFS_INTERNAL_H
#define ALX_UFS_HDFS_HDFS_INTERNAL_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/http/http.h"
#include "common/ufs/hdfs/address.h"
#include "common/ufs/hdfs/answer.h"
#include "common/ufs/ufs_driver.h"

enum hdfs_renames {
    HDFS_RENAMES_UNKNOWN,
    HDFS_RENAMES_REPLACE, /* HDFS itself */
    HDFS_RENAMES_REFUSE,  /* HttpFS, which fails if the destination exists */
};

#define HDFS_SIGHTINGS 256u

/* Records when a hidden file was first seen in its current state. */
struct hdfs_sighting {
    uint64_t hash; /* hash of name, length and mtime */
    uint64_t first_ms;
};

struct hdfs_ufs {
    struct ufs base;
    struct http *names; /* client for name nodes and HttpFS */
    struct http *data;  /* client for data nodes, with a longer timeout */
    struct hdfs_address address;
    char *identity;          /* "&user.name=root", or a delegation token */
    char *creation;          /* "&replication=2", for new files; "": server default */
    _Atomic unsigned active; /* index of the name node that replied last */
    _Atomic int renames;     /* enum hdfs_renames */
    struct hdfs_sighting sightings[HDFS_SIGHTINGS]; /* used by is_leftover(), under its lock */
};

static inline struct hdfs_ufs *hdfs_of(struct ufs *ufs)
{
    return container_of(ufs, struct hdfs_ufs, base);
}

/* One operation on the active name node or on HttpFS. */
struct hdfs_call {
    /* the caller may set fields such as .data before hdfs_call_run() */
    struct http_request request;
    struct hdfs_ufs *ufs;
    const char *path;
    struct buf query, url;
    unsigned node, tries;
    unsigned sent; /* if above 1, an earlier attempt may have taken effect */
    bool full;     /* out of memory */
    /* Result: the redirect URL for reading or writing the data, or NULL. */
    const char *location;
};

/* Prepare a call. @operation is like "op=DELETE&recursive=false". @path is borrowed, and relative
 * to the root. */
void hdfs_call_init(struct hdfs_call *call, struct hdfs_ufs *ufs, const char *method,
                    const char *operation, const char *path);
/* Append "&@key=@value" to the query, escaping the value. A NULL @value is a no-op. */
void hdfs_call_add(struct hdfs_call *call, const char *key, const char *value);
void hdfs_call_add_destination(struct hdfs_call *call, const char *path);
/* Run the call. Error messages begin with @verb and the path ("renaming /a: ..."). Returns
 * UNAVAILABLE after retrying all name nodes. */
ALX_MUST_USE enum alx_code hdfs_call_run(struct hdfs_call *call, const char *verb,
                                         struct alx_error *err);
/* Check the result as hdfs_call_run() does, for a caller that started call->request itself. */
ALX_MUST_USE enum alx_code hdfs_call_end(struct hdfs_call *call, const char *verb,
                                         struct alx_error *err);
/* Run an operation that returns a boolean. */
ALX_MUST_USE enum alx_code hdfs_call_run_boolean(struct hdfs_call *call, const char *verb,
                                                 bool *out_done, struct alx_error *err);
struct hdfs_reply hdfs_call_reply(const struct hdfs_call *call);
void hdfs_call_deinit(struct hdfs_call *call);

/* Check a request to hdfs_call.location. Like hdfs_call_run(), except that an unavailable node does
 * not mark the whole UFS unavailable. */
ALX_MUST_USE enum alx_code hdfs_check(const struct hdfs_ufs *ufs,
                                      const struct http_request *request, const char *verb,
                                      const char *path, struct alx_error *err);

/* --- Names (hdfs.c) --- */

#define HDFS_HIDDEN_BYTES (LIMIT_PATH_BYTES + UFS_TEMPORARY_BYTES + 2)
/* Make a new temporary name in the directory of @path. */
void hdfs_hidden_path(const char *path, char out[HDFS_HIDDEN_BYTES]);

/* --- Namespace operations --- */

enum alx_code hdfs_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                        struct alx_error *err);
enum alx_code hdfs_list(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                        struct alx_error *err);
/* List a directory, including hidden files. */
ALX_MUST_USE enum alx_code hdfs_list_all(struct hdfs_ufs *ufs, const char *path, ufs_visit_fn visit,
                                         void *context, struct alx_error *err);
enum alx_code hdfs_set_attributes(struct ufs *ufs, const char *path,
                                  const struct ufs_attributes *attributes, struct alx_error *err);
/* Set the attributes that differ from *status, and update *status. */
ALX_MUST_USE enum alx_code hdfs_apply(struct hdfs_ufs *ufs, const char *path,
                                      const struct ufs_attributes *attributes,
                                      struct ufs_status *status, struct alx_error *err);
enum alx_code hdfs_mkdir(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                         struct alx_error *err);
/* Delete @path without checking its type. A directory must be empty. */
ALX_MUST_USE enum alx_code hdfs_delete(struct hdfs_ufs *ufs, const char *path,
                                       struct alx_error *err);
enum alx_code hdfs_remove(struct ufs *ufs, const char *path, enum ufs_type type, bool durable,
                          struct alx_error *err);
enum alx_code hdfs_remove_files(struct ufs *ufs, const char *const *paths, size_t count,
                                struct alx_error *err);
enum alx_code hdfs_rename(struct ufs *ufs, const char *from, const char *to, struct alx_error *err);

/* --- File data (reader.c, writer.c) --- */

enum alx_code hdfs_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                               struct alx_error *err);
enum alx_code hdfs_read_start(struct ufs_read *read, struct alx_error *err);
enum alx_code hdfs_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                               struct alx_error *err);
void hdfs_reader_close(struct ufs_reader *reader);
enum alx_code hdfs_create(struct ufs *ufs, const char *path,
                          const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                          struct alx_error *err);
enum alx_code hdfs_write(struct ufs_writer *writer, const void *data, size_t length_bytes,
                         struct alx_error *err);
enum alx_code hdfs_commit(struct ufs_writer *writer, struct ufs_status *out, struct alx_error *err);
void hdfs_abort(struct ufs_writer *writer);

#endif
