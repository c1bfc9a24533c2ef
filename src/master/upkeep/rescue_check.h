/* Check before a rescue that the cluster really has no leader. A live cluster would yield to the
 * rescued one, and changes acknowledged since this master stopped would become unavailable. */
#ifndef ALX_MASTER_RESCUE_CHECK_H
#define ALX_MASTER_RESCUE_CHECK_H

#include "common/base/status.h"
#include "common/conf/conf.h"

/* Query each configured master. One that does not reply in time counts as lost.
 * FAILED_PRECONDITION: one is the leader of @cluster_id or follows it; the error names the
 * leader. */
ALX_MUST_USE enum alx_code rescue_check(const struct conf *conf, const char *cluster_id,
                                        struct alx_error *err);

#endif
