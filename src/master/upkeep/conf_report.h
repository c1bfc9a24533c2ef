/* Compare the configurations of the masters with those that workers reported at registration. See
 * conf_check.h. */
#ifndef ALX_MASTER_CONF_REPORT_H
#define ALX_MASTER_CONF_REPORT_H

#include "alluxio/meta_master.pb-c.h"
#include "master/parts.h"

/* Return all properties of @conf, with credentials masked, allocated in @arena. NULL: out of
 * memory. */
Alluxio__Grpc__ConfigProperty **conf_properties(const struct conf *conf, struct arena *arena,
                                                size_t *out_count);
/* Build the report in @arena. @with_others also queries the other masters, for up to two seconds
 * each, so do not use it on a loop. Unreachable masters are skipped. */
ALX_MUST_USE enum alx_code conf_report(struct master *master, bool with_others, struct arena *arena,
                                       Alluxio__Grpc__Meta__ConfigCheckReport **out_report,
                                       struct alx_error *err);

#endif
