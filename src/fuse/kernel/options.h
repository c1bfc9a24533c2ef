/* The options of a mount: -o, or alluxio.fuse.mount.options. */
#ifndef ALX_FUSE_OPTIONS_H
#define ALX_FUSE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"

struct mount_options {
    uint64_t attr_timeout_ns, entry_timeout_ns, negative_timeout_ns;
    bool direct_io;    /* never through the page cache, unless by passthrough */
    bool kernel_cache; /* pages stay whatever the file's version */
    bool read_only;
    bool passthrough; /* no_passthrough turns it off */
    /* What the master said is trusted until it tells of a change, not only for a second: where nobody said for how
     * long it shall be. */
    bool keeps;
    /* Where it can, the kernel opens files without asking: read-only mounts, but not with passthrough or
     * direct_io among the options. With @keeps it remembers names and attributes for as long, too. */
    bool kernel_opens;
    bool nonempty;                /* the mount point may have entries, which the mount hides */
    bool protect;                 /* make the bare mount point immutable; no_protect turns it off */
    unsigned threads_idle_max;    /* 0: default */
    uint32_t max_readahead_bytes; /* 0: the kernel's */
    char kernel[1024]; /* for mount(2) by way of libfuse: "fsname=..,subtype=..,allow_other" */
};

/* The value of conf_dir=DIR among the -o arguments, malloc()ed; NULL when it is not there. For
 * /etc/fstab, where no -C can be given. */
char *mount_options_conf_dir(const char *const *texts, size_t count);

/* @texts: the -o arguments in order; none: the property, and where that is not set, the time that
 * the metadata cache keeps entries, or 1 s. nonempty and no_protect concern the mount point only,
 * and do not replace the property. INVALID_ARGUMENT: an option that is not understood. */
ALX_MUST_USE enum alx_code mount_options_parse(const struct conf *conf, const char *const *texts,
                                               size_t count, struct mount_options *out,
                                               struct alx_error *err);

#endif
