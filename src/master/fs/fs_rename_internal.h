/* What fs_rename.c and fs_grow.c share. */
#ifndef ALX_MASTER_FS_RENAME_INTERNAL_H
#define ALX_MASTER_FS_RENAME_INTERNAL_H

#include "master/fs/fs_call.h"
#include "master/ufs/fingerprint.h"

/* The data that a new version appends to the file it replaces. */
struct fs_growth {
    uint64_t old_bytes; /* length before the append */
    const uint8_t *data;
    size_t length_bytes;
    int64_t mtime_ns; /* or UFS_TIME_UNCHANGED */
    /* An earlier try of this call, possibly on another master, may have appended part of it. */
    bool begun;
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common; /* of the call */
};

struct rename_how {
    bool replace;         /* replace an existing target */
    uint64_t existing_id; /* if not 0, the expected target, whose attributes are kept */
    bool unfinished;      /* the target is incomplete, and its writer can continue without it */
    bool persist;         /* schedule unpersisted inodes for persistence */
    bool grows;           /* the source starts with the target's whole content */
    bool compare;         /* sync the target first, to detect external changes */
    /* If set, the source is incomplete and the same change completes it. */
    const Alluxd__Posix__CommitFilePRequest *commit;
    struct fs_growth growth; /* if length_bytes is set: the data of an incomplete source */
};

struct renaming {
    const char *to; /* the new path; the old one is call->path */
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common;
    struct fs_freshness freshness;
    struct rename_how how;
    /* Set by check_paths(). */
    uint64_t id, parent_id, to_parent_id;
    uint64_t replaced_id; /* the replaced directory; 0: none */
    bool directory, source_in_ufs, target_in_ufs, target_found, nothing_to_do;
    bool source_persisted; /* otherwise the UFS has an older version, or none yet */
    bool source_left;      /* the UFS may have a version of it, to be deleted and not renamed */
    bool target_stays;     /* in the UFS, until the source is persisted; excludes target_in_ufs */
    bool persisting;       /* a persist attempt may be running for either */
    uint8_t source_persistence, target_persistence;
    const char *ufs_uri;
    const char *to_ufs_path;
    const char *old_fingerprint; /* of the source; may be NULL */
    const char *to_fingerprint;  /* of the target; may be NULL */
    const char *fingerprint;     /* after the UFS's rename */
    struct ufs_attributes kept;  /* of the target */
    bool noted;                  /* the move is recorded in the journal */
    bool ufs_renamed, ufs_copied;
    bool ufs_unsure;          /* the failed UFS rename may still take effect */
    const char *hidden;       /* temporary UFS path of the old target, or NULL */
    bool target_goes;         /* delete the target in the UFS after the change */
    const char *kept_because; /* why the UFS refused to delete the originals, or NULL */
};

/* Start a rename with replacement. @how holds the options that are not in @request. */
void rename_replace(struct fs_call *call, const Alluxd__Posix__RenameReplacePRequest *request,
                    struct rename_how how);
Alluxd__Journal__Command rename_command(struct fs_call *call, Alluxd__Journal__Rename *change);
/* Reply after the journal has made the change. */
void rename_done(struct fs_call *call);

/* --- fs_grow.c: with how.growth --- */

/* Check that the UFS has all of @existing and that the journal can complete @source. Returns
 * UNIMPLEMENTED otherwise. Under the lock. */
ALX_MUST_USE enum alx_code rename_check_growth(struct fs_call *call,
                                               const struct inode_view *source,
                                               const struct inode_view *existing);
/* Append in place, in the mount's pool with the path lock held. Fails with UNIMPLEMENTED if the
 * UFS, or the file's current state, does not allow it. */
void rename_grow(struct fs_call *call);
/* Handle a retry whose first try appended the data before its master died. A sync has since loaded
 * the UFS file as a new inode, so nothing is left to replace. If the data is not there, fail with
 * call->err. */
void rename_find_grown(struct fs_call *call);

#endif
