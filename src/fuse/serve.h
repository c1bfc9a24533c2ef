/* Runs one mount, from connecting to the master until the unmount. */
#ifndef ALX_FUSE_SERVE_H
#define ALX_FUSE_SERVE_H

#include "common/conf/conf.h"
#include "fuse/kernel/options.h"

struct serve_request {
    struct conf *conf; /* borrowed */
    struct mount_options options;
    const char *program;
    const char *point; /* absolute, without symlinks */
    const char *path;  /* normalized namespace path */
};

/* Validate the mount's settings, as serve_mount() does once it has the cluster defaults. An
 * INVALID_ARGUMENT error names the property. */
ALX_MUST_USE enum alx_code serve_check_conf(const struct conf *conf, struct alx_error *err);

/* Mount and serve until the unmount, SIGTERM or SIGINT, then return ALX_OK. Errors come from
 * startup only. @ready runs once, when the mount is usable. Call after daemon_init(). */
ALX_MUST_USE enum alx_code serve_mount(const struct serve_request *request,
                                       void (*ready)(void *context), void *context,
                                       struct alx_error *err);

#endif
