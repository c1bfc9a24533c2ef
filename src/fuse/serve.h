/* Running one mount, from the connection to the master until it is unmounted. */
#ifndef ALX_FUSE_SERVE_H
#define ALX_FUSE_SERVE_H

#include "common/conf/conf.h"
#include "fuse/kernel/options.h"

struct serve_request {
    struct conf *conf; /* borrowed */
    struct mount_options options;
    const char *program;
    const char *point; /* absolute, without links */
    const char *path;  /* in the namespace, normal */
};

/* The checks that serve_mount() makes of the mount's own settings, once it has the cluster's
 * defaults. INVALID_ARGUMENT names the property. */
ALX_MUST_USE enum alx_code serve_check_conf(const struct conf *conf, struct alx_error *err);

/* @ready runs once, when the mount can be used. Returns when it was unmounted, or SIGTERM or SIGINT
 * asked for the end, with ALX_OK; an error is one of starting. After daemon_init(). */
ALX_MUST_USE enum alx_code serve_mount(const struct serve_request *request,
                                       void (*ready)(void *context), void *context,
                                       struct alx_error *err);

#endif
