/* What is to be made: fs_create_requests.c fills it in, fs_create.c makes it. */
#ifndef ALX_MASTER_FS_CREATE_H
#define ALX_MASTER_FS_CREATE_H

#include "master/fs/fs_service.h"

/* A request of either kind, in one shape. */
struct create {
    const char *path;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common;
    const char *link; /* not NULL: a symbolic link with this text */
    bool directory, recursive, allow_exists, overwrite, through;
    bool async;                /* the directories that are made are to be persisted */
    bool rewrite;              /* with overwrite: what was set on the old file stays */
    uint64_t existing_id;      /* with overwrite: the file that is meant; 0: whatever is there */
    const char *owner, *group; /* NULL: the caller's */
    uint32_t mode;
    uint64_t block_bytes;
    Alluxd__Journal__OptionalAttrs opt_attrs;
    bool has_opt_attrs;
    /* Of our own client. */
    const Alluxd__Posix__MakeFilePRequest *made; /* not NULL: it made the file already */
    bool persist;                                /* that file is complete, and to be persisted */
    const Alluxd__Posix__DelegationRequest *delegation; /* wanted; may be NULL */
    bool tell_info;                                     /* of a directory */
    /* What look() found. */
    uint64_t parent_id;  /* of the first new inode */
    const char *missing; /* in path: the names to be made */
    bool replaces;       /* a file, which is so: */
    uint8_t replaced_persistence;
    bool parent_pinned;
    bool parent_listed; /* the namespace has all that the UFS has in it */
    Alluxd__Journal__OptionalAttrs *parent_opt_attrs;
    bool in_group; /* the parent has the set-group-id bit: its group, and to directories the bit */
    const char *mount_uri;
    /* Of directories written through, by position of the missing names. */
    const char **fingerprints;
    bool only_here; /* the last one is a link, and the UFS has none */
};

/* Make it and answer. @create lies in the call's arena. */
void create_start(struct fs_call *call, struct create *create);

#endif
