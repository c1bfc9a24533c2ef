/* The options of a mount: -o, or alluxio.fuse.mount.options. */
#ifndef ALX_FUSE_OPTIONS_H
#define ALX_FUSE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"

struct mount_options {
    uint64_t attr_timeout_ns, entry_timeout_ns, negative_timeout_ns;
    bool direct_io;    /* bypass the page cache, except in passthrough */
    bool kernel_cache; /* keep cached pages even if the file's version changes */
    bool read_only;
    bool passthrough; /* no_passthrough turns it off */
    /* Cache metadata until the master invalidates it, not just for a second. Set unless a timeout
     * was configured. */
    bool keeps;
    /* Let the kernel open files without an OPEN request, if it can. Set for read-only mounts
     * without an explicit passthrough or direct_io option. With @keeps, the kernel also caches
     * names and attributes until they are invalidated. */
    bool kernel_opens;
    bool nonempty;                /* the mount point may have entries, which the mount hides */
    bool protect;                 /* make the bare mount point immutable; no_protect turns it off */
    unsigned threads_idle_max;    /* 0: default */
    uint32_t max_readahead_bytes; /* 0: the kernel's */
    char kernel[1024]; /* passed to mount(2) by libfuse: "fsname=..,subtype=..,allow_other" */
};

/* Return the malloc()ed value of conf_dir=DIR in the -o arguments, or NULL. The option exists for
 * /etc/fstab, which cannot pass -C. */
char *mount_options_conf_dir(const char *const *texts, size_t count);

/* Parse the -o arguments @texts in order, or the property if there are none. Timeouts default to
 * the metadata cache's expiration time, or 1 s. nonempty and no_protect concern the mount point
 * only, and do not replace the property. INVALID_ARGUMENT: an unknown or malformed option. */
ALX_MUST_USE enum alx_code mount_options_parse(const struct conf *conf, const char *const *texts,
                                               size_t count, struct mount_options *out,
                                               struct alx_error *err);

#endif
