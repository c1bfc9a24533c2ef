#include "master/jobs/load_report.h"

#include <inttypes.h>
#include <stdlib.h>

#include <jansson.h>

#include "common/base/format.h"
#include "common/base/messages.h"

static const char *state_of(const Alluxd__Jobs__Progress *progress)
{
    const ProtobufCEnumValue *value =
        protobuf_c_enum_descriptor_get_value(&alluxd__jobs__state__descriptor, progress->state);

    return value == NULL ? "UNKNOWN" : value->name;
}

static int64_t throughput(const Alluxd__Jobs__Progress *progress)
{
    return (int64_t)(progress->run_ms == 0 ? 0 : progress->bytes * 1000 / progress->run_ms);
}

static double failed_percent(const Alluxd__Jobs__Progress *progress)
{
    uint64_t bytes = progress->bytes + progress->bytes_failed;

    return bytes == 0 ? 0 : 100.0 * (double)progress->bytes_failed / (double)bytes;
}

/* --- Text --- */

static const char *out_of(struct arena *arena, const Alluxd__Jobs__Progress *progress,
                          const char *total)
{
    bool ended = progress->end_ms != 0 || progress->files_total == 0;

    return ended ? "" : arena_printf(arena, " out of %s", total);
}

static const char *format_text(const Alluxd__Jobs__Job *job, bool verbose, struct arena *arena)
{
    const Alluxd__Jobs__Load *load = job->plan->load;
    const Alluxd__Jobs__Progress *progress = job->progress;
    const char *reason = text_or_empty(progress->reason);
    char size[32], total[32], rate[32];
    const char *report = arena_printf(
        arena,

        "\tSettings:\tbandwidth: %s\tverify: %s\n"
        "\tJob State: %s%s%s%s\n"
        "\tFiles Processed: %" PRIu64 "%s\n"
        "\tBytes Loaded: %s%s\n"
        "\tThroughput: %s/s\n"
        "\tBlock load failure rate: %.2f%%\n"
        "\tFiles Failed: %" PRIu64 "\n",
        load->bandwidth == 0 ? "unlimited" : arena_printf(arena, "%" PRIu64, load->bandwidth),
        load->verify ? "true" : "false", state_of(progress), reason[0] == '\0' ? "" : " (", reason,
        reason[0] == '\0' ? "" : ")", progress->files + progress->files_failed,
        out_of(arena, progress, arena_printf(arena, "%" PRIu64, progress->files_total)),
        format_size((int64_t)progress->bytes, size),
        out_of(arena, progress, format_size((int64_t)progress->bytes_total, total)),
        format_size(throughput(progress), rate), failed_percent(progress), progress->files_failed);

    for (size_t i = 0; verbose && report != NULL && i < progress->n_failures; i++) {
        report = arena_printf(arena, "%s\t\t%s: %s\n", report, progress->failures[i]->path,
                              progress->failures[i]->reason);
    }
    return report;
}

/* --- JSON --- */

static const char *format_json(const Alluxd__Jobs__Job *job, bool verbose, struct arena *arena)
{
    const Alluxd__Jobs__Load *load = job->plan->load;
    const Alluxd__Jobs__Progress *progress = job->progress;
    json_t *root =
        json_pack("{s:b, s:s, s:b, s:I, s:I, s:I, s:f, s:I}", "mVerbose", verbose, "mJobState",
                  state_of(progress), "mVerificationEnabled", load->verify, "mProcessedFileCount",
                  (json_int_t)(progress->files + progress->files_failed), "mLoadedByteCount",
                  (json_int_t)progress->bytes, "mThroughput", (json_int_t)throughput(progress),
                  "mFailurePercentage", failed_percent(progress), "mFailedFileCount",
                  (json_int_t)progress->files_failed);
    char *dumped;
    const char *report = NULL;

    if (load->bandwidth > 0) {
        (void)json_object_set_new(root, "mBandwidth", json_integer((json_int_t)load->bandwidth));
    }
    if (progress->files_total > 0) {
        (void)json_object_set_new(root, "mTotalByteCount",
                                  json_integer((json_int_t)progress->bytes_total));
    }
    if (text_or_empty(progress->reason)[0] != '\0') {
        (void)json_object_set_new(root, "mFailureReason", json_string(progress->reason));
    }
    if (verbose && progress->n_failures > 0) {
        json_t *failures = json_object();

        for (size_t i = 0; i < progress->n_failures; i++) {
            (void)json_object_set_new(failures, progress->failures[i]->path,
                                      json_string(progress->failures[i]->reason));
        }
        (void)json_object_set_new(root, "mFailedFilesWithReasons", failures);
    }
    dumped = root == NULL ? NULL : json_dumps(root, JSON_COMPACT | JSON_REAL_PRECISION(6));
    report = dumped == NULL ? NULL : arena_strdup(arena, dumped);
    free(dumped);
    json_decref(root);
    return report;
}

const char *load_report(const Alluxd__Jobs__Job *job, struct load_report how, struct arena *arena)
{
    return how.json ? format_json(job, how.verbose, arena) : format_text(job, how.verbose, arena);
}
