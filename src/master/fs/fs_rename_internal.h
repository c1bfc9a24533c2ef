/* What fs_rename.c and fs_grow.c share. */
#ifndef ALX_MASTER_FS_RENAME_INTERNAL_H
#define ALX_MASTER_FS_RENAME_INTERNAL_H

#include "master/fs/fs_call.h"
#include "master/ufs/fingerprint.h"

/* What a file has behind the end of the one that it replaces. */
struct fs_growth {
    uint64_t old_bytes; /* so long the file is before */
    const uint8_t *data;
    size_t length_bytes;
    int64_t mtime_ns; /* or UFS_TIME_LEAVE */
    /* An earlier try of the same call, maybe with another master, may have put some of it there. */
    bool begun;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common; /* of the call */
};

struct rename_how {
    bool replace;         /* what is at the target gives way */
    uint64_t existing_id; /* not 0: it is this one, and what was set on it stays */
    bool unfinished;      /* its writer has not completed it, and can go on without it */
    bool persist;         /* what is not persisted is to be */
    bool grows;           /* it begins with all that the existing one has */
    bool compare;         /* first, whether others have changed the existing one in the store */
    /* Not NULL: the source is not complete, and becomes so by the same change. */
    const Alluxd__Posix__CommitFilePRequest *commit;
    struct fs_growth
        growth; /* with length_bytes: the source is not complete, and has this besides */
};

struct renaming {
    const char *to; /* the new path; the old one is call->path */
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common;
    struct fs_freshness freshness;
    struct rename_how how;
    /* What look() found. */
    uint64_t id, parent_id, to_parent_id;
    uint64_t replaced_id; /* of a directory; 0: none */
    bool directory, source_in_ufs, target_in_ufs, target_found, nothing_to_do;
    bool source_persisted; /* else the UFS has an older content of it, or is to get one */
    bool source_left;      /* the UFS may have a version of it, to be deleted and not renamed */
    bool target_stays;     /* in the UFS, until the source is persisted; excludes target_in_ufs */
    bool persisting;       /* one of them may be coming there just now */
    uint8_t source_persistence, target_persistence;
    const char *ufs_uri;
    const char *to_ufs_path;
    const char *old_fingerprint; /* of the source; may be NULL */
    const char *to_fingerprint;  /* of what it replaces; likewise */
    const char *fingerprint;     /* after the UFS's rename */
    struct ufs_attributes kept;  /* of the target */
    bool noted;                  /* the journal knows of the move */
    bool ufs_renamed, ufs_copied;
    bool ufs_unsure;          /* it may have renamed it all the same, or do so later */
    const char *hidden;       /* in the UFS: what was at the target; NULL: nothing */
    bool target_goes;         /* from the UFS, once the change is made */
    const char *kept_because; /* the UFS has refused to delete the originals; NULL: it has not */
};

Alluxd__Journal__Command rename_command(struct fs_call *call, Alluxd__Journal__Rename *change);
/* The journal has made the change: answers. */
void rename_done(struct fs_call *call);

/* --- fs_grow.c: with how.growth --- */

/* Under the lock: the store has all of @existing, and the journal can complete @source. UNIMPLEMENTED: not so. */
ALX_MUST_USE enum alx_code rename_check_growth(struct fs_call *call,
                                               const struct inode_view *source,
                                               const struct inode_view *existing);
/* In its turn at the new path, on its mount. UNIMPLEMENTED: this store, or the file as it is by now, does not take it. */
void rename_grow(struct fs_call *call);
/* An earlier try of this call has put the data at the end of the store's file. Its master died, and a comparison has taken
 * that file for a new one, so there is nothing left to replace. If it is not so, the call fails as call->err says. */
void rename_find_grown(struct fs_call *call);

#endif
