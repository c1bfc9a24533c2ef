/* How long each store takes, and how often it fails: Server.UfsTime, Server.UfsCalls, Server.UfsErrors and
 * Server.UfsWriteErrors, by the URI of the mount. Private to common/ufs. Thread: any. */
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
    X(CHANGE, "Change") /* of names and attributes */

enum ufs_work {
#define UFS_WORK_ENUM(name, text) UFS_WORK_##name,
    UFS_WORK_MAP(UFS_WORK_ENUM)
#undef UFS_WORK_ENUM
        UFS_WORKS,
};

/* Part of a struct ufs; begins as zeros. Its metrics are made when they are needed. */
struct ufs_meter {
    struct metric *_Atomic times[UFS_WORKS];
    struct metric *_Atomic calls, *_Atomic errors;
};

/* Borrowed: says how long a call may take before it is logged. Before the first call. */
void ufs_meter_set_site(const struct conf *site);

/* Around a call of the driver, on one thread. Calls may be nested: a listing tells of its names meanwhile. */
void ufs_meter_begin(struct ufs_meter *meter);
void ufs_meter_end(enum ufs_work work, enum alx_code code);
/* The same two of what ends on another thread. */
void ufs_meter_count(struct ufs_meter *meter);
void ufs_meter_record(struct ufs_meter *meter, enum ufs_work work, enum alx_code code, uint64_t ns);

#endif
