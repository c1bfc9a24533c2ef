/* Latency and error metrics per UFS URI: Server.UfsTime, Server.UfsCalls, Server.UfsErrors and
 * Server.UfsWriteErrors. Private to common/ufs. Thread: any. */
#ifndef ALX_UFS_UFS_METER_H
#define ALX_UFS_UFS_METER_H

#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"
#include "common/metrics/metrics.h"

enum ufs_work {
    UFS_WORK_STATUS,
    UFS_WORK_LIST,
    UFS_WORK_OPEN,
    UFS_WORK_READ,
    UFS_WORK_WRITE,
    UFS_WORK_CHANGE, /* namespace and attribute changes */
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
