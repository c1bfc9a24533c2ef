/* `alluxio stress report`: a self-contained HTML page with charts of benchmark results. */
#ifndef ALX_STRESS_REPORT_H
#define ALX_STRESS_REPORT_H

#include "common/base/status.h"

#define STRESS_REPORT_CLASS "alluxio.stress.cli.report.GenerateReport"
extern const char stress_report_usage[], stress_report_help[];

/* INVALID_ARGUMENT: an invalid option, or an input that is not a benchmark result. */
ALX_MUST_USE enum alx_code stress_report(int argc, char **argv, struct alx_error *err);

#endif
