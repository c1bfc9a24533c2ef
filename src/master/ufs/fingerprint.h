/* FileInfo.ufsFingerprint: a path's last known state in the UFS, used to detect changes. Example:
 * "TYPE:FILE UFS:local OWNER:a GROUP:b MODE:420 CONTENT_HASH:x ". TYPE, UFS and CONTENT_HASH
 * describe the content; OWNER, GROUP and MODE the metadata. "" matches nothing. */
#ifndef ALX_MASTER_FINGERPRINT_H
#define ALX_MASTER_FINGERPRINT_H

#include <stdbool.h>

#include "common/ufs/ufs.h"

#define FINGERPRINT_BYTES (UFS_CONTENT_HASH_BYTES + 2 * UFS_USER_BYTES + 128)

/* @ufs_type: ufs_type_of_uri(). */
void fingerprint_make(const struct ufs_status *status, const char *ufs_type,
                      char out[FINGERPRINT_BYTES]);

enum fingerprint_change { FINGERPRINT_SAME, FINGERPRINT_METADATA, FINGERPRINT_CONTENT };
enum fingerprint_change fingerprint_compare(const char *old, const char *now);
/* Return true if a file or link has the same content, even after a rename. */
bool fingerprint_same_content(const char *old, const char *now);
/* Return the ctime of a file or link on a local UFS, or @otherwise_ns if it is not recorded. */
int64_t fingerprint_change_ns(const char *fingerprint, int64_t otherwise_ns);
/* Return true if both describe the same UFS file, whatever its content. False if unknown. */
bool fingerprint_same_file(const char *old, const char *now);
/* Return true if @path in the UFS still has the content that @old describes, or if @old is "". Call
 * it before a rename or attribute change: recording the new fingerprint would otherwise hide an
 * external change from every later sync. May block. */
bool fingerprint_holds(struct ufs *ufs, const char *path, const char *ufs_type, const char *old);

#endif
