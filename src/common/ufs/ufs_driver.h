/* UFS driver interface. Only ufs.c, the registry and the drivers include this.
 *
 * Each function has the contract of its namesake in ufs.h. ufs.c guarantees that:
 * - paths begin with "/", have no empty, "." or ".." component and no trailing slash;
 * - paths have at most LIMIT_PATH_BYTES, and names at most LIMIT_NAME_BYTES;
 * - pointers are not NULL unless ufs.h allows it;
 * - lengths fit in int64_t, and modes contain only permission bits. */
#ifndef ALX_UFS_UFS_DRIVER_H
#define ALX_UFS_UFS_DRIVER_H

#include <stdatomic.h>

#include "common/conf/conf.h"
#include "common/ufs/ufs.h"
#include "common/ufs/ufs_meter.h"

/* Name prefix of files being written; drivers hide them from listings. A create() with such a name
 * comes from ufs_create_hidden(): the file keeps the name, and missing parents are not created. */
#define UFS_TEMPORARY_PREFIX ".alluxio_tmp."

#define UFS_DELETE_MAX 1000u
#define UFS_FILE_MODE 0644 /* default for new files */

struct ufs_driver {
    struct ufs_capabilities can; /* unsupported operations may be NULL and are never called */
    bool may_hang;               /* calls have no timeout; see ufs_silent_ms() */

    /* @scheme is the URI's scheme, such as "s3a"; a driver may serve several. @root is what follows
     * "scheme://" (or "scheme:"), such as "/data" or "bucket/prefix". ufs_open() then sets
     * (*out_ufs)->driver and ->uri. */
    enum alx_code (*open)(const char *scheme, const char *root, const struct ufs_option *options,
                          size_t option_count, struct ufs **out_ufs, struct alx_error *err);
    /* Check the syntax of @root, as open() does, without contacting the UFS. May be NULL. */
    enum alx_code (*check_root)(const char *scheme, const char *root, struct alx_error *err);
    void (*close)(struct ufs *ufs); /* frees @ufs, not its uri */

    enum alx_code (*stat)(struct ufs *ufs, const char *path, struct ufs_status *out,
                          struct alx_error *err);
    enum alx_code (*list)(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                          struct alx_error *err);
    /* May be NULL if list() is cheap when stopped at the first child. */
    enum alx_code (*check)(struct ufs *ufs, struct alx_error *err);
    enum alx_code (*list_trees)(struct ufs *ufs, const struct ufs_trees *trees,
                                struct alx_error *err);
    enum alx_code (*read_link)(struct ufs *ufs, const char *path, char *out, struct alx_error *err);

    /* NULL if nothing can be mounted over the UFS's directories. */
    bool (*covered)(struct ufs *ufs, char *out_path);
    void (*end_cover)(struct ufs *ufs, const char *path);

    /* NULL if the UFS does not report changes. ufs.c sets ->driver. */
    enum alx_code (*watch)(struct ufs *ufs, const char *path, struct ufs_watch **out_watch,
                           struct alx_error *err);
    enum alx_code (*watch_wait)(struct ufs_watch *watch, uint32_t timeout_ms, ufs_event_fn visit,
                                void *context, struct alx_error *err);
    void (*watch_close)(struct ufs_watch *watch);

    /* ufs.c sets ->driver of readers and writers. */
    enum alx_code (*open_reader)(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                                 struct alx_error *err);
    /* May be NULL if read_start() is set; ufs.c then starts a read and waits. */
    enum alx_code (*pread)(struct ufs_reader *reader, void *data, size_t length_bytes,
                           uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
    /* Completes by calling ufs_read_done(). */
    enum alx_code (*read_start)(struct ufs_read *read, struct alx_error *err);
    /* If NULL, pread() is used. */
    enum alx_code (*pread_once)(struct ufs_reader *reader, void *data, size_t length_bytes,
                                uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
    enum alx_code (*reader_stat)(struct ufs_reader *reader, struct ufs_status *out,
                                 struct alx_error *err);
    int (*reader_fd)(const struct ufs_reader *reader); /* NULL if there is no descriptor */
    void (*reader_close)(struct ufs_reader *reader);

    enum alx_code (*create)(struct ufs *ufs, const char *path,
                            const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                            struct alx_error *err);
    enum alx_code (*write)(struct ufs_writer *writer, const void *data, size_t length_bytes,
                           struct alx_error *err);
    enum alx_code (*commit)(struct ufs_writer *writer, struct ufs_status *out,
                            struct alx_error *err);
    void (*abort)(struct ufs_writer *writer);
    /* Only if can.grows. */
    enum alx_code (*append)(struct ufs *ufs, const char *path, const struct ufs_status *known,
                            const void *data, size_t length_bytes, int64_t mtime_ns,
                            struct ufs_status *out, struct alx_error *err);

    /* For a UFS without a cheap rename: start an upload for @path that publish() completes. If all
     * four are NULL, create() makes the file under a hidden name and rename() publishes it. */
    enum alx_code (*create_hidden)(struct ufs *ufs, const char *path,
                                   const struct ufs_attributes *attributes,
                                   struct ufs_writer **out_writer, struct alx_error *err);
    enum alx_code (*commit_hidden)(struct ufs_writer *writer, struct ufs_status *out,
                                   char *out_ticket, struct alx_error *err);
    enum alx_code (*publish)(struct ufs *ufs, const char *ticket, const char *path,
                             struct alx_error *err);
    void (*discard)(struct ufs *ufs, const char *ticket);

    enum alx_code (*mkdir)(struct ufs *ufs, const char *path,
                           const struct ufs_attributes *attributes, struct alx_error *err);
    enum alx_code (*symlink)(struct ufs *ufs, const char *target, const char *path,
                             const struct ufs_attributes *attributes, struct alx_error *err);
    /* @durable: the removal must be durable on return. */
    enum alx_code (*remove)(struct ufs *ufs, const char *path, enum ufs_type type, bool durable,
                            struct alx_error *err);
    /* At most UFS_DELETE_MAX @paths; absent ones are not an error. If NULL, remove() is called for
     * each. */
    enum alx_code (*remove_files)(struct ufs *ufs, const char *const *paths, size_t count,
                                  struct alx_error *err);
    /* A driver has either rename() or copy() and end_copy(); see ufs_capabilities.renames. */
    enum alx_code (*rename)(struct ufs *ufs, const char *from, const char *to,
                            struct alx_error *err);
    enum alx_code (*copy)(struct ufs *ufs, const char *from, const char *to, struct alx_error *err);
    enum alx_code (*end_copy)(struct ufs *ufs, const char *from, const char *to, bool moved,
                              struct alx_error *err);
    enum alx_code (*set_attributes)(struct ufs *ufs, const char *path,
                                    const struct ufs_attributes *attributes, struct alx_error *err);
    /* Required if can.refuses, otherwise optional. */
    enum alx_code (*check_writable)(struct ufs *ufs, const char *path, struct alx_error *err);
    enum alx_code (*space)(struct ufs *ufs, int64_t *out_total_bytes, int64_t *out_used_bytes,
                           struct alx_error *err);
    /* NULL if the driver leaves nothing behind */
    enum alx_code (*clean_up)(struct ufs *ufs, struct alx_error *err);
};

/* Base structs. Drivers embed them and use container_of. */
struct ufs {
    const struct ufs_driver *driver;
    char *uri; /* owned by ufs_registry.c */
    struct ufs_meter meter;
    uint32_t leftovers_ms; /* see ufs_remove_leftovers(); 0: keep them */
    /* For ufs_silent_ms(). */
    _Atomic unsigned calls;
    _Atomic uint64_t last_reply_ms;
    _Atomic uint64_t refused_ms; /* see ufs_has_refused(); 0: never */
    atomic_bool no_trees;        /* set by the driver to disable ufs_lists_trees() */
};
struct ufs_reader {
    const struct ufs_driver *driver;
    struct ufs_meter *meter; /* the ufs's meter */
};
struct ufs_writer {
    const struct ufs_driver *driver;
    struct ufs_meter *meter;
};
struct ufs_watch {
    const struct ufs_driver *driver;
};

/* Complete a read begun by read_start(), with the result in @read. Called on a driver thread. */
void ufs_read_done(struct ufs_read *read);

/* Build a driver's configuration: the site properties, overridden by the mount's options. The
 * caller frees it. INVALID_ARGUMENT: an option's value does not match its property's type. */
ALX_MUST_USE enum alx_code ufs_configure(const struct ufs_option *options, size_t option_count,
                                         struct conf **out_conf, struct alx_error *err);

/* Return true if @name begins with UFS_TEMPORARY_PREFIX. */
bool ufs_is_temporary(const char *name);
/* Like ufs_temporary_name(), with a random key. */
void ufs_random_name(char out[UFS_TEMPORARY_BYTES]);
/* Return saved->code, and copy @saved to @err (may be NULL) if it is an error. */
enum alx_code ufs_pass_error(const struct alx_error *saved, struct alx_error *err);
/* ufs_driver.space for a UFS that has no size. */
enum alx_code ufs_space_unknown(struct ufs *ufs, int64_t *out_total_bytes, int64_t *out_used_bytes,
                                struct alx_error *err);
/* Copy the attributes of a new file, with their strings and the default mode. Returns false if out
 * of memory; @out needs ufs_attributes_deinit() even then. */
bool ufs_attributes_init(struct ufs_attributes *out, const struct ufs_attributes *attributes);
void ufs_attributes_deinit(struct ufs_attributes *attributes);

extern const struct ufs_driver ufs_local_driver;
extern const struct ufs_driver ufs_s3_driver; /* s3/ */
extern const struct ufs_driver ufs_web_driver;
extern const struct ufs_driver ufs_hdfs_driver;   /* hdfs/ */
extern const struct ufs_driver ufs_cephfs_driver; /* cephfs/ */

#endif
