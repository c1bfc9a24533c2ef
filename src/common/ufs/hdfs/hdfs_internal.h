/* What the parts of the driver share: a mounted HDFS, and one operation of WebHDFS on it. */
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
    HDFS_RENAMES_REFUSE,  /* HttpFS, where something has the name */
};

#define HDFS_SIGHTINGS 256u

/* A hidden file as it was first seen like this. */
struct hdfs_sighting {
    uint64_t hash; /* of its name, length and time */
    uint64_t first_ms;
};

struct hdfs_ufs {
    struct ufs base;
    struct http *names; /* to the name nodes, and to HttpFS */
    struct http *data;  /* to the data nodes, which may take their time */
    struct hdfs_address address;
    char *identity;          /* "&user.name=root", or a token: who asks */
    char *creation;          /* "&replication=2", for new files; "": as the servers have it */
    _Atomic unsigned active; /* the name node that answered last */
    _Atomic int renames;     /* enum hdfs_renames */
    struct hdfs_sighting sightings[HDFS_SIGHTINGS]; /* of look.c, under its lock */
};

static inline struct hdfs_ufs *hdfs_of(struct ufs *ufs)
{
    return container_of(ufs, struct hdfs_ufs, base);
}

/* One operation at the name node that is active, or at HttpFS. */
struct hdfs_call {
    struct http_request request; /* more may be set in it before hdfs_call_run(), such as .data */
    struct hdfs_ufs *ufs;
    const char *path;
    struct buf query, url;
    unsigned node, tries, sent;
    bool full; /* out of memory */
    /* Afterwards: where the data are, or go to; NULL: this was all. */
    const char *location;
};

/* @operation: "op=DELETE&recursive=false". @path: below the root; borrowed. */
void hdfs_call_init(struct hdfs_call *call, struct hdfs_ufs *ufs, const char *method,
                    const char *operation, const char *path);
/* "&@key=", and the value, escaped. */
void hdfs_call_add(struct hdfs_call *call, const char *key, const char *value);
void hdfs_call_add_destination(struct hdfs_call *call, const char *path);
/* Errors say why, and begin with @verb and the path ("renaming /a: ..."). UNAVAILABLE after some tries at
 * all name nodes. */
ALX_MUST_USE enum alx_code hdfs_call_run(struct hdfs_call *call, const char *verb,
                                         struct alx_error *err);
/* The same for who has started call->request himself, once it is done. */
ALX_MUST_USE enum alx_code hdfs_call_end(struct hdfs_call *call, const char *verb,
                                         struct alx_error *err);
/* Of an operation that answers whether it did something. */
ALX_MUST_USE enum alx_code hdfs_call_run_boolean(struct hdfs_call *call, const char *verb,
                                                 bool *out_done, struct alx_error *err);
struct hdfs_answer hdfs_call_answer(const struct hdfs_call *call);
/* An earlier try may have got through, though no answer came. */
bool hdfs_call_was_repeated(const struct hdfs_call *call);
void hdfs_call_deinit(struct hdfs_call *call);

/* What came of a request to hdfs_call.location: as hdfs_call_run(), but that it is away is not said of the
 * store. */
ALX_MUST_USE enum alx_code hdfs_check(const struct hdfs_ufs *ufs,
                                      const struct http_request *request, const char *verb,
                                      const char *path, struct alx_error *err);

/* --- Names (hdfs.c) --- */

bool hdfs_is_temporary(const char *name);
#define HDFS_HIDDEN_BYTES (LIMIT_PATH_BYTES + UFS_TEMPORARY_BYTES + 2)
/* A new temporary name in the directory of @path. */
void hdfs_hidden_path(const char *path, char out[HDFS_HIDDEN_BYTES]);
void hdfs_parent_of(const char *path, char out[LIMIT_PATH_BYTES + 1]);

/* --- What the driver does with them (look.c, change.c, remove.c, rename.c) --- */

enum alx_code hdfs_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                        struct alx_error *err);
enum alx_code hdfs_list(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                        struct alx_error *err);
/* With the hidden files. */
ALX_MUST_USE enum alx_code hdfs_list_all(struct hdfs_ufs *ufs, const char *path, ufs_visit_fn visit,
                                         void *context, struct alx_error *err);
enum alx_code hdfs_set_attributes(struct ufs *ufs, const char *path,
                                  const struct ufs_attributes *attributes, struct alx_error *err);
/* Set what differs from *status, and note it there. */
ALX_MUST_USE enum alx_code hdfs_apply(struct hdfs_ufs *ufs, const char *path,
                                      const struct ufs_attributes *attributes,
                                      struct ufs_status *status, struct alx_error *err);
enum alx_code hdfs_mkdir(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                         struct alx_error *err);
/* Without looking what it is; a directory must be empty. */
ALX_MUST_USE enum alx_code hdfs_delete(struct hdfs_ufs *ufs, const char *path,
                                       struct alx_error *err);
enum alx_code hdfs_remove(struct ufs *ufs, const char *path, enum ufs_type type, bool lasting,
                          struct alx_error *err);
enum alx_code hdfs_remove_files(struct ufs *ufs, const char *const *paths, size_t count,
                                struct alx_error *err);
enum alx_code hdfs_rename(struct ufs *ufs, const char *from, const char *to, struct alx_error *err);

/* --- Contents (reader.c, writer.c) --- */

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
