/* Whether the cluster's servers have the same configuration (conf_check.h): what this master and the others say, and
 * what workers said when they registered. */
#ifndef ALX_MASTER_CONF_REPORT_H
#define ALX_MASTER_CONF_REPORT_H

#include "alluxio/meta_master.pb-c.h"
#include "master/parts.h"

/* All of a configuration, credentials masked, in @arena. NULL: out of memory. */
Alluxio__Grpc__ConfigProperty **conf_properties(const struct conf *conf, struct arena *arena,
                                                size_t *out_count);
/* @with_others: asks the other masters, each for two seconds at most: not on a loop. Those that do not answer are
 * left out. The report lies in @arena. */
ALX_MUST_USE enum alx_code conf_report(struct master *master, bool with_others, struct arena *arena,
                                       Alluxio__Grpc__Meta__ConfigCheckReport **out_report,
                                       struct alx_error *err);

#endif
