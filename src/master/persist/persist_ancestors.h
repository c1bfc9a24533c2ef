/* A persisted file or directory has persisted ancestors: these functions make them in the UFS
 * first. */
#ifndef ALX_MASTER_PERSIST_ANCESTORS_H
#define ALX_MASTER_PERSIST_ANCESTORS_H

#include "common/ufs/ufs.h"
#include "master/parts.h"

/* Create the unpersisted ancestors of @path in @ufs, within its mount, and mark them PERSISTED.
 * Blocks on the UFS and the journal. */
ALX_MUST_USE enum alx_code persist_ancestors(struct master *master, struct ufs *ufs,
                                             const char *path, struct alx_error *err);

/* The same with the directory @path itself. */
ALX_MUST_USE enum alx_code persist_with_ancestors(struct master *master, struct ufs *ufs,
                                                  const char *path, struct alx_error *err);

/* Create one directory in the UFS. @out_fingerprint (FINGERPRINT_BYTES) receives its
 * fingerprint. */
ALX_MUST_USE enum alx_code persist_directory(struct ufs *ufs, const char *ufs_uri,
                                             const char *ufs_path,
                                             const struct ufs_attributes *attributes,
                                             char *out_fingerprint, struct alx_error *err);
/* The same for a symbolic link to @target. The fingerprint is "" if the UFS does not support links;
 * the link then exists only in the namespace. */
ALX_MUST_USE enum alx_code persist_link(struct ufs *ufs, const char *ufs_uri, const char *ufs_path,
                                        const char *target, const struct ufs_attributes *attributes,
                                        char *out_fingerprint, struct alx_error *err);

#endif
