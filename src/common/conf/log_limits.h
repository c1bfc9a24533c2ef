/* Log size limits, configured as in Alluxio: in log4j.properties next to the site file.
 *
 *     log4j.appender.MASTER_LOGGER.MaxFileSize=10MB
 *     log4j.appender.MASTER_LOGGER.MaxBackupIndex=100 */
#ifndef ALX_CONF_LOG_LIMITS_H
#define ALX_CONF_LOG_LIMITS_H

#include "common/conf/conf.h"

struct log_limits {
    uint64_t file_bytes;
    unsigned old_files;
};

/* Read the limits of @appender, such as "MASTER_LOGGER". Missing values default to those above; so
 * do invalid ones, with a WARN. */
struct log_limits conf_log_limits(const struct conf *conf, const char *appender);

/* Enable rotation for the log that alluxio-start.sh set up for @role ("master" or "worker"), using
 * the limits of the matching appender. */
void conf_limit_log(const struct conf *conf, const char *role);

#endif
