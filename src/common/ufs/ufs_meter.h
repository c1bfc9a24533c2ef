/* Latency and error metrics per UFS URI: Server.UfsTime, Server.UfsCalls, Server.UfsErrors and
 * Server.UfsWriteErrors. Private to common/ufs. Thread: any. */
#ifndef ALX_UFS_UFS_METER_H
#define ALX_UFS_UFS_METER_H

#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"
#include "common/metrics/metrics.h"

/* X(enum suffix, operation in the metric) */
#define UFS_WORK_MAP(X)                                                                            \
    X(STATUS, "Status")                                                                            \
    X(LIST, "List")                                                                                \
    X(OPEN, "Open")                                                                                \
    X(READ, "Read")                                                                                \
    X(WRITE, "Write")                                                                              \
    X(CHANGE, "Change") /* namespace and attribute changes */

enum ufs_work {
#define UFS_WORK_ENUM(name, text) UFS_WORK_##name,
    UFS_WORK_MAP(UFS_WORK_ENUM)
#undef UFS_WORK_ENUM
        UFS_WORKS,
};

/* Embedded in struct ufs, zero-initialised. The metrics are created on first use. */
struct ufs_meter {
    struct metric *_Atomic times[UFS_WORKS];
    struct metric *_Atomic calls, *_Atomic errors;
};

/* Set the configuration (borrowed) that holds the slow-call threshold. Call before any UFS call. */
void ufs_meter_set_site(const struct conf *site);

/* Bracket a driver call, on one thread. Calls may nest, as in a listing's callback. */
void ufs_meter_begin(struct ufs_meter *meter);
void ufs_meter_end(enum ufs_work work, enum alx_code code);
/* Like the two above, for a call that completes on another thread. */
void ufs_meter_count(struct ufs_meter *meter);
void ufs_meter_record(struct ufs_meter *meter, enum ufs_work work, enum alx_code code, uint64_t ns);

#endif
