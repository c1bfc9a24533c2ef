/* From the wire's FileInfo to the library's alx_status. Thread: any. */
#ifndef ALX_CLIENT_FILE_INFO_H
#define ALX_CLIENT_FILE_INFO_H

#include "alluxd/alluxd.h"
#include "alluxio/file_system_master.pb-c.h"

/* One allocation. INTERNAL: the master's answer is not usable (a negative length, a name with
 * '/'); RESOURCE_EXHAUSTED: no memory. */
ALX_MUST_USE enum alx_code file_info_to_status(const Alluxio__Grpc__File__FileInfo *info,
                                               struct alx_status **out_status,
                                               struct alx_error *err);

/* A file that this client has made: empty, incomplete, in the cache alone. */
struct made_facts {
    int64_t file_id, mount_id;
    const char *path, *ufs_path, *owner, *group;
    uint32_t mode;
    uint64_t block_size_bytes;
    int64_t now_ms;
    int64_t ttl_ms; /* -1: none */
    enum alx_ttl_action ttl_action;
};
ALX_MUST_USE enum alx_code file_info_of_made(const struct made_facts *facts,
                                             struct alx_status **out_status, struct alx_error *err);

/* A copy of @base that the caller may change before anybody else sees it, with @own_bytes for what he adds (*out_own).
 * Its texts and arrays are those of @base, which it references. NULL when memory runs out. */
struct alx_status *status_derive(const struct alx_status *base, size_t own_bytes, void **out_own);
/* What it was derived from; else NULL. */
const struct alx_status *status_base(const struct alx_status *status);

/* @action is not ALX_TTL_DEFAULT: see fs_ttl_action(). */
Alluxio__Grpc__TtlAction ttl_action_to_wire(enum alx_ttl_action action);

#endif
