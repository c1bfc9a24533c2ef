#include "common/ufs/ufs_meter.h"

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/trace.h"
#include "common/ufs/ufs_driver.h"

#define NESTED_MAX 16u /* calls nested deeper are not measured */

static _Thread_local struct {
    struct ufs_meter *meter;
    uint64_t began_ns;
} running[NESTED_MAX];
static _Thread_local unsigned nested;

static const char *const works[UFS_WORKS] = {"Status", "List", "Open", "Read", "Write", "Change"};

static const char *uri_of(struct ufs_meter *meter)
{
    return container_of(meter, struct ufs, meter)->uri;
}

/* Return the timer for @work, creating it on first use. Racing threads get the same metric. */
static struct metric *time_of(struct ufs_meter *meter, enum ufs_work work)
{
    struct metric *time = atomic_load_explicit(&meter->times[work], memory_order_acquire);

    if (time == NULL) {
        const struct metric_tag tags[] = {
            {"UFS", uri_of(meter)}, {"Operation", works[work]}, {NULL, NULL}};

        time =
            metric_timer_part(metric_timer("Server.UfsTime", "Duration of UFS calls"), NULL, tags);
        atomic_store_explicit(&meter->times[work], time, memory_order_release);
    }
    return time;
}

/* Return true for real failures, as opposed to results such as "not found" or "replaced". */
static bool is_failure(enum alx_code code)
{
    return code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED || code == ALX_INTERNAL ||
           code == ALX_RESOURCE_EXHAUSTED || code == ALX_PERMISSION_DENIED ||
           code == ALX_UNAUTHENTICATED || code == ALX_DATA_LOSS || code == ALX_UNKNOWN;
}

/* Return the error counter, or NULL if out of memory. It is created on the first call, because a
 * counter that starts at 1 hides that error from rate queries. */
static struct metric *errors_of(struct ufs_meter *meter)
{
    struct metric *errors = atomic_load_explicit(&meter->errors, memory_order_acquire);

    if (errors == NULL) {
        errors =
            metric_counter_of("Server.UfsErrors", "UFS", uri_of(meter), "UFS calls that failed");
        atomic_store_explicit(&meter->errors, errors, memory_order_release);
    }
    return errors;
}

static void count_write_error(struct ufs_meter *meter)
{
    struct metric *errors =
        metric_counter_of("Server.UfsWriteErrors", "UFS", uri_of(meter),
                          "UFS file writes that failed (subset of Server.UfsErrors)");

    if (errors != NULL) { /* NULL if out of memory */
        metric_add(errors, 1);
    }
}

static const struct conf *site_conf;

void ufs_meter_set_site(const struct conf *site)
{
    site_conf = site;
}

void ufs_meter_record(struct ufs_meter *meter, enum ufs_work work, enum alx_code code, uint64_t ns)
{
    static struct log_rate slow_rate;
    struct metric *errors = errors_of(meter);

    metric_record_ns(time_of(meter, work), ns);
    if (is_failure(code) && errors != NULL) {
        metric_add(errors, 1);
    }
    if (is_failure(code) && work == UFS_WORK_WRITE) {
        count_write_error(meter);
    }
    if (site_conf != NULL && conf_is_slow(site_conf, CONF_ALLUXIO_UNDERFS_LOGGING_THRESHOLD, ns) &&
        log_some(&slow_rate)) {
        LOG_WARN("event=slow_ufs ufs=%s operation=%s code=%s ms=%llu", log_text(uri_of(meter)),
                 works[work], alx_code_name(code), (unsigned long long)(ns / 1000000u));
    }
}

void ufs_meter_count(struct ufs_meter *meter)
{
    struct metric *calls = atomic_load_explicit(&meter->calls, memory_order_acquire);

    if (calls == NULL) {
        calls = metric_counter_of("Server.UfsCalls", "UFS", uri_of(meter), "UFS calls started");
        atomic_store_explicit(&meter->calls, calls, memory_order_release);
    }
    if (calls != NULL) { /* NULL if out of memory */
        metric_add(calls, 1);
    }
}

void ufs_meter_begin(struct ufs_meter *meter)
{
    ufs_meter_count(meter);
    if (nested < NESTED_MAX) {
        running[nested].meter = meter;
        running[nested].began_ns = clock_mono_ns(clock_real());
    }
    nested++;
}

void ufs_meter_end(enum ufs_work work, enum alx_code code)
{
    uint64_t ns;

    if (--nested >= NESTED_MAX) {
        return;
    }
    ns = clock_elapsed(clock_mono_ns(clock_real()), running[nested].began_ns);
    if (nested == 0) {
        trace_waited(TRACE_STORE, ns);
    }
    ufs_meter_record(running[nested].meter, work, code, ns);
}

void ufs_read_done(struct ufs_read *read)
{
    (void)alx_blame_ufs(read->error.code, &read->error);
    ufs_meter_record(read->reader->meter, UFS_WORK_READ, read->error.code,
                     clock_elapsed(clock_mono_ns(clock_real()), read->began_ns));
    read->done(read);
}
