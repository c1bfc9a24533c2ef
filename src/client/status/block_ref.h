/* The blocks of a file: ids, lengths, and how a worker finds them in the UFS (wire contract 3.1.1,
 * 4.1). Pure. */
#ifndef ALX_CLIENT_BLOCK_REF_H
#define ALX_CLIENT_BLOCK_REF_H

#include "alluxd/alluxd.h"
#include "alluxio/protocol.pb-c.h"
#include "common/conf/conf.h"

uint64_t block_ref_id(const struct alx_status *status, uint64_t index);
/* @index is within the file. */
uint64_t block_ref_length(const struct alx_status *status, uint64_t index);
uint64_t block_ref_count(const struct alx_status *status);
/* What the namespace knew of the block, or NULL. */
const struct alx_block *block_ref_find(const struct alx_status *status, uint64_t index);

/* The file's data are in the UFS. */
bool block_ref_persisted(const struct alx_status *status);
/* ... or may be there by now. */
bool block_ref_may_read_ufs(const struct alx_status *status);
/* Texts are borrowed from @status. Empty when there is no UFS to fall back to. */
void block_ref_ufs_options(const struct conf *conf, const struct alx_status *status, uint64_t index,
                           bool no_cache, Alluxio__Proto__Dataserver__OpenUfsBlockOptions *out);

/* A worker that had to get the file from its store has sent nothing, and @err is DEADLINE_EXCEEDED. If that is since
 * @budget is over, it is made to name the store. Returns its code. */
struct deadline;
enum alx_code block_ref_blame_store(const struct alx_status *status,
                                    const struct deadline *deadline, struct alx_error *err);

#endif
