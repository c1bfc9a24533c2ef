/* The journal command that gives up an incomplete file for the version that its UFS has. */
#ifndef ALX_MASTER_FS_RESTORE_H
#define ALX_MASTER_FS_RESTORE_H

#include "common/ufs/ufs.h"
#include "master/namespace/namespace.h"
#include "master/ufs/fingerprint.h"

struct restore {
    /* Set by the caller, from the incomplete inode. */
    uint64_t file_id, parent_id, block_bytes;
    const char *name; /* borrowed */
    bool if_unsynced; /* the command fails with ABORTED if the file has been synced */
    /* Private: what the command points to. */
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode, *inodes;
    char fingerprint[FINGERPRINT_BYTES];
};

/* Fill in command->create_inodes. @status is what the UFS @ufs_uri returned for the file's path,
 * and the caller has held the path lock since. @restore must live as long as @command. */
void restore_fill_command(struct restore *restore, struct namespace *ns, const char *ufs_uri,
                          const struct ufs_status *status, Alluxd__Journal__Command *command);

#endif
