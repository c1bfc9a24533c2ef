/* The progress report of a load, in the format of Alluxio 2.9's `fs load --progress`. */
#ifndef ALX_MASTER_LOAD_REPORT_H
#define ALX_MASTER_LOAD_REPORT_H

#include "alluxd/jobs.pb-c.h"
#include "common/base/arena.h"

struct load_report {
    bool json;    /* otherwise multi-line text */
    bool verbose; /* list the failed files */
};
/* Return the report, allocated in @arena, or NULL if out of memory. */
const char *load_report(const Alluxd__Jobs__Job *job, struct load_report how, struct arena *arena);

#endif
