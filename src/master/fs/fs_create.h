/* A create operation. fs_create_requests.c fills it in, and fs_create.c executes it. */
#ifndef ALX_MASTER_FS_CREATE_H
#define ALX_MASTER_FS_CREATE_H

#include "master/fs/fs_service.h"

/* The common form of all create requests. */
struct create {
    const char *path;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common;
    const char *link; /* if set, create a symbolic link with this target */
    bool directory, recursive, allow_exists, overwrite, through;
    bool async;                /* persist the new directories asynchronously */
    bool rewrite;              /* with overwrite: keep the old file's attributes */
    uint64_t existing_id;      /* with overwrite: the expected file; 0: any */
    const char *owner, *group; /* NULL: the caller's */
    uint32_t mode;
    uint64_t block_bytes;
    Alluxd__Journal__OptionalAttrs opt_attrs;
    bool has_opt_attrs;
    /* Only from Alluxd clients. */
    /* if set, the client created the file under a delegation */
    const Alluxd__Posix__MakeFilePRequest *made;
    bool persist; /* that file is complete, and to be persisted */
    const Alluxd__Posix__DelegationRequest *delegation; /* requested delegation; may be NULL */
    bool reply_with_info;                               /* reply with a directory's FileInfo */
    /* Set by check_path(). */
    uint64_t parent_id;  /* of the first new inode */
    const char *missing; /* suffix of @path: the components to create */
    bool replaces;       /* a file exists, in the state below */
    uint8_t replaced_persistence;
    bool parent_pinned;
    bool parent_listed; /* the parent's children are all loaded */
    Alluxd__Journal__OptionalAttrs *parent_opt_attrs;
    bool in_group; /* setgid parent: inherit its group; directories inherit the bit */
    const char *mount_uri;
    /* Of the write-through directories, indexed by missing component. */
    const char **fingerprints;
    bool only_here; /* the last component is a link, which the UFS does not support */
};

/* Execute @create, which must be in the call's arena, and reply. */
void create_start(struct fs_call *call, struct create *create);

#endif
