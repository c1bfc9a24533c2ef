/* The blocks of a file: ids, lengths, and how a worker finds them in the UFS (wire contract 3.1.1,
 * 4.1). Pure. */
#ifndef ALX_CLIENT_BLOCK_REF_H
#define ALX_CLIENT_BLOCK_REF_H

#include "alluxio/protocol.pb-c.h"
#include "client/private_api.h"
#include "common/conf/conf.h"

uint64_t block_ref_id(const struct alx_status *status, uint64_t index);
/* @index must lie within the file. */
uint64_t block_ref_length(const struct alx_status *status, uint64_t index);
uint64_t block_ref_count(const struct alx_status *status);
/* Return the block's entry in @status, or NULL. */
const struct alx_block *block_ref_find(const struct alx_status *status, uint64_t index);

/* Return true if the file's data is in the UFS. */
bool block_ref_persisted(const struct alx_status *status);
/* Return true if it is in the UFS, or may be by now. */
bool block_ref_may_read_ufs(const struct alx_status *status);
/* Fill in the options for reading a block from the UFS; empty if the UFS cannot have it. The
 * strings are borrowed from @status. */
void block_ref_ufs_options(const struct conf *conf, const struct alx_status *status, uint64_t index,
                           bool no_cache, Alluxio__Proto__Dataserver__OpenUfsBlockOptions *out);

/* block_ref_blame_ufs() handles DEADLINE_EXCEEDED in @err from a worker that was reading the UFS.
 * If @deadline has expired, it rewrites the message to name the UFS. Returns the code. */
struct deadline;
enum alx_code block_ref_blame_ufs(const struct alx_status *status, const struct deadline *deadline,
                                  struct alx_error *err);

#endif
