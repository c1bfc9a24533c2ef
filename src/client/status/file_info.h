/* Converts the wire's FileInfo to an alx_status. Thread: any. */
#ifndef ALX_CLIENT_FILE_INFO_H
#define ALX_CLIENT_FILE_INFO_H

#include "alluxio/file_system_master.pb-c.h"
#include "client/private_api.h"

/* Convert @info, in one allocation. INTERNAL: the master's reply is invalid (a negative length, a
 * name with '/'). RESOURCE_EXHAUSTED: out of memory. */
ALX_MUST_USE enum alx_code file_info_to_status(const Alluxio__Grpc__File__FileInfo *info,
                                               struct alx_status **out_status,
                                               struct alx_error *err);

/* Convert @address, which may be NULL. The strings are borrowed from it, and NULL if absent. */
struct alx_location location_from_wire(int64_t worker_id,
                                       const Alluxio__Grpc__WorkerNetAddress *address);

/* The attributes of a locally created file, which is empty, incomplete and unpersisted. */
struct local_file_attrs {
    int64_t file_id, mount_id;
    const char *path, *ufs_path, *owner, *group;
    uint32_t mode;
    uint64_t block_size_bytes;
    int64_t now_ms;
    int64_t ttl_ms; /* -1: none */
    enum alx_ttl_action ttl_action;
};
ALX_MUST_USE enum alx_code file_info_of_local_file(const struct local_file_attrs *facts,
                                                   struct alx_status **out_status,
                                                   struct alx_error *err);

/* Return a copy of @base that the caller may modify before sharing it, with @own_bytes of extra
 * space at *out_own. It references @base and shares its strings and arrays. NULL: out of memory. */
struct alx_status *status_derive(const struct alx_status *base, size_t own_bytes, void **out_own);
/* Return the status that @status was derived from, or NULL. */
const struct alx_status *status_base(const struct alx_status *status);

/* @action is not ALX_TTL_DEFAULT: see fs_ttl_action(). */
Alluxio__Grpc__TtlAction ttl_action_to_wire(enum alx_ttl_action action);

#endif
