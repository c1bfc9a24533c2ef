#include "common/conf/log_limits.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/log_file.h"
#include "common/conf/conf_internal.h"

#define FILE_BYTES (INT64_C(10) << 20)
#define OLD_FILES 100
#define OLD_FILES_MAX 1000 /* every rotation renames all of them */

struct reading {
    char prefix[64]; /* "log4j.appender.MASTER_LOGGER." */
    int64_t file_bytes, old_files;
};

static enum alx_code parse_limit(void *context, const char *key, const char *value, unsigned line,
                                 struct alx_error *err)
{
    struct reading *reading = context;
    size_t length = strlen(reading->prefix);
    int64_t number;
    char *end;
    bool good = true;

    if (strncmp(key, reading->prefix, length) != 0) {
        return ALX_OK;
    }
    if (strcmp(key + length, "MaxFileSize") == 0) {
        good = conf_parse_bytes(value, &number, err) == ALX_OK && number > 0;
        reading->file_bytes = good ? number : reading->file_bytes;
    } else if (strcmp(key + length, "MaxBackupIndex") == 0) {
        number = strtol(value, &end, 10);
        good = end != value && *end == '\0' && number >= 0 && number <= OLD_FILES_MAX;
        reading->old_files = good ? number : reading->old_files;
    }
    return good ? ALX_OK
                : alx_fail(err, ALX_INVALID_ARGUMENT, "line %u: %s=%.100s is not a valid log limit",
                           line, key, value);
}

struct log_limits conf_log_limits(const struct conf *conf, const char *appender)
{
    struct reading reading = {.file_bytes = FILE_BYTES, .old_files = OLD_FILES};
    const char *folder = conf_string(conf, CONF_ALLUXIO_CONF_DIR);
    char path[PATH_MAX];
    struct alx_error err;
    enum alx_code code;

    (void)snprintf(reading.prefix, sizeof(reading.prefix), "log4j.appender.%s.", appender);
    (void)snprintf(path, sizeof(path), "%s/log4j.properties", folder != NULL ? folder : ".");
    code = properties_read_file(path, parse_limit, &reading, &err);
    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        LOG_WARN("event=log_limits_not_read path=%s error=\"%s\"", path, log_text(err.message));
    }
    return (struct log_limits){(uint64_t)reading.file_bytes, (unsigned)reading.old_files};
}

void conf_limit_log(const struct conf *conf, const char *role)
{
    char path[PATH_MAX], appender[32] = "";
    struct log_limits limits;

    for (size_t i = 0; role[i] != '\0' && i + 8 < sizeof(appender); i++) {
        appender[i] = (char)toupper((unsigned char)role[i]);
    }
    (void)strcat(appender, "_LOGGER");
    (void)snprintf(path, sizeof(path), "%s/%s.out", conf_string(conf, CONF_ALLUXIO_LOGS_DIR), role);
    log_file_adopt(path);
    limits = conf_log_limits(conf, appender);
    log_file_limit(limits.file_bytes, limits.old_files);
}
