/* Rejects values that have the right type but would break a cluster. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/limits.h"
#include "common/conf/conf_internal.h"

#define QUOTA_BYTES_MIN (1 << 20) /* anything less probably lacks its unit */

/* Valid ranges in bytes, milliseconds or items. Matched by suffix, so that one row covers the
 * master, worker and client variants of a key. */
static const struct range {
    const char *ending;
    int64_t lowest, highest;
} ranges[] = {
    {".max.inbound.message.size", 2 << 20, INT32_MAX}, /* a data chunk plus overhead */
    {".flowcontrol.window", 65535, INT32_MAX},         /* RFC 9113, 6.9.1 and 6.9.2 */
    {".block.size.bytes.default", 1 << 10, LIMIT_BLOCK_BYTES},
    {".file.reserved.bytes", 0, LIMIT_BLOCK_BYTES},
    {".file.buffer.bytes", 1, INT32_MAX},
    {".read.buffer.size.bytes", 1, INT32_MAX},
    {".client.cache.page.size", 1, INT32_MAX},
    {".chunk.size.bytes", 1 << 10, INT32_MAX},
    {".reader.buffer.size", 1 << 10, INT64_MAX},
    {".ufs.flight.size", 1 << 20, INT64_MAX},
    {".ramdisk.size", QUOTA_BYTES_MIN, INT64_MAX},

    {".master.worker.timeout", 1000, INT64_MAX},
    {".register.lease.ttl", 1000, INT64_MAX},
    {".heartbeat.interval", 10, INT64_MAX},
    {".web.refresh.interval", 100, INT64_MAX},
    {".transport.request.timeout.ms", 100, INT64_MAX},
    {".keepalive.timeout", 100, INT64_MAX},
    {".periodical.rpc.timeout", 100, INT64_MAX},
    {".master.polling.timeout", 100, INT64_MAX},
    {".register.stream.deadline", 100, INT64_MAX},
    {".register.stream.complete.timeout", 100, INT64_MAX},
    {".register.stream.response.timeout", 100, INT64_MAX},
    {".streaming.data.read.timeout", 100, INT64_MAX},
    {".streaming.data.write.timeout", 100, INT64_MAX},
    {".streaming.writer.close.timeout", 100, INT64_MAX},

    {".register.lease.count", 1, INT64_MAX},
    {".register.stream.batch.size", 1, INT64_MAX},
    {".checkpoint.period.entries", 1, INT64_MAX},
    {".backup.files.retained", 1, INT64_MAX},
    {".result.message.length", 1, INT64_MAX},
    {".listing.length", 1, INT64_MAX},
    {".read.concurrency.max", 1, INT64_MAX},
    {".max.connections", 1, INT64_MAX},
    {".store.service.threads", 1, INT64_MAX},
    {".threads.max", 1, INT64_MAX},
    {".manager.queue.max", 1, INT64_MAX},
    {".logging.queue.capacity", 1, INT64_MAX},
    {".client.pool.max", 1, INT64_MAX},
    {".client.pool.size.max", 1, INT64_MAX},
    {".buffer.size.messages", 1, INT64_MAX},
    {".hash.shards", 1, INT64_MAX},
    {".path.cache.capacity", 0, INT64_MAX},
    {".path.cache.threads", 0, INT64_MAX},
    {".file.replication.min", 0, INT64_MAX},
    {".file.replication.max", -1, INT64_MAX}, /* -1: no limit */
};

static bool ends_with(const char *name, const char *ending)
{
    size_t bytes = strlen(name), ending_bytes = strlen(ending);

    return bytes >= ending_bytes && strcmp(name + bytes - ending_bytes, ending) == 0;
}

static enum alx_code check_range(const struct conf_property *row, int64_t number,
                                 struct alx_error *err)
{
    const char *unit = row->type == CONF_TYPE_BYTES      ? " bytes"
                       : row->type == CONF_TYPE_DURATION ? " ms"
                                                         : "";

    for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++) {
        const struct range *range = &ranges[i];
        bool low = number < range->lowest;

        if ((low || number > range->highest) && ends_with(row->name, range->ending)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "it has to be at %s %" PRId64 "%s",
                            low ? "least" : "most", low ? range->lowest : range->highest, unit);
        }
    }
    return ALX_OK;
}

static enum alx_code check_text(const struct conf_property *row, const char *text,
                                struct alx_error *err)
{
    const char *open = strstr(text, "${");
    unsigned hour, minute;
    int end = 0;

    if (open != NULL && strchr(open, '}') != NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.*s is not defined",
                        (int)strcspn(open, "}") + 1, open);
    }
    if (strcmp(row->name, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT) == 0 &&
        strcmp(text, "NONE") == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "written data would not be stored anywhere");
    }
    if (strcmp(row->name, CONF_ALLUXIO_MASTER_DAILY_BACKUP_TIME) == 0 &&
        (sscanf(text, "%2u:%2u%n", &hour, &minute, &end) != 2 || text[end] != '\0' || hour > 23 ||
         minute > 59)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "it has to be a time from 00:00 to 23:59");
    }
    return ALX_OK;
}

static enum alx_code check_quotas(const struct conf *conf, const char *key, struct alx_error *err)
{
    size_t count;
    const char *const *quotas = conf_list(conf, key, &count);
    int64_t bytes;

    for (size_t i = 0; i < count; i++) {
        if (conf_parse_bytes(quotas[i], &bytes, err) != ALX_OK || bytes < QUOTA_BYTES_MIN) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "each has to be a size of at least 1MB");
        }
    }
    return ALX_OK;
}

enum alx_code conf_check_value(const struct conf *conf, const char *key, struct alx_error *err)
{
    const struct conf_property *row = conf_property_find(key);
    const char *text = conf_string(conf, key);
    enum alx_code code;

    if (row == NULL || text == NULL || conf_key_is_credential(key)) {
        return ALX_OK;
    }
    switch (row->type) {
    case CONF_TYPE_INT:
    case CONF_TYPE_LONG:
        code = check_range(row, conf_int(conf, key), err);
        break;
    case CONF_TYPE_BYTES:
        code = check_range(row, conf_bytes(conf, key), err);
        break;
    case CONF_TYPE_DURATION:
        code = check_range(row, conf_ms(conf, key), err);
        break;
    default:
        code = check_text(row, text, err);
        if (code == ALX_OK && ends_with(row->name, ".dirs.quota")) {
            code = check_quotas(conf, key, err);
        }
    }
    return code == ALX_OK ? ALX_OK : alx_wrap(err, "%.255s=%.100s", key, text);
}
