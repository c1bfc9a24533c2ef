/* Each round lists the unpersisted files in memory and sends them to the master (FindPersisted with
 * `drain`), which starts their attempts and reports their states. A last round gets the paths of
 * the files that are left. */
#include "worker/tasks/drain.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "common/base/buf.h"
#include "common/base/daemon.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/rpc/client/master_link.h"

#define FIND_PERSISTED "/alluxd.posix.PosixService/FindPersisted"
#define BATCH 512u
#define REPLY_BYTES (8u << 20)
#define POLL_MS 100u
#define REPORT_MS 5000u
#define NO_MASTER_MS 3000u        /* a master that restarts is back by then */
#define COMPLETION_MS 1000u       /* a writer completes its file just after the last write */
#define COMMIT_BYTES_PER_MS 1000u /* a slow UFS */
#define COMMIT_MS_MAX 600000u
#define EXTEND_MS 120000u /* for systemd: one more call, and the rest of the shutdown */
#define LOGGED_MAX 5000u  /* journald drops lines beyond 10,000 in 30 s */
#define STATE(name) ALLUXD__POSIX__UNPERSISTED_FILE__STATE__##name
#define DRAIN(name) ALLUXD__POSIX__FIND_PERSISTED_PREQUEST__DRAIN__##name

struct round {
    Alluxd__Posix__FindPersistedPRequest__Drain kind;
    /* Results. */
    size_t left;            /* files that exist and are not persisted */
    size_t pending;         /* subset that is worth waiting for */
    size_t unsettled;       /* incomplete files, and those that the master does not know */
    uint64_t largest_bytes; /* of the pending files */
};

static uint64_t now_ms(void)
{
    return clock_mono_ms(clock_real());
}

static uint64_t timeout_ms(const struct worker *worker)
{
    int64_t ms = conf_ms(worker->conf, CONF_ALLUXIO_WORKER_NETWORK_SHUTDOWN_TIMEOUT);

    return ms > 0 ? (uint64_t)ms : 0;
}

bool drain_is_needed(const struct worker *worker)
{
    const struct tiers *tiers = store_tiers(worker->store);

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        if (tiers->dirs[i]->memory_backed) {
            return true;
        }
    }
    return false;
}

/* --- One round --- */

static void log_file(const Alluxd__Posix__UnpersistedFile *file)
{
    const char *error = text_or_empty(file->error);
    const char *reason = file->state == STATE(CACHE_ONLY)   ? "written to the cache only"
                         : file->state == STATE(INCOMPLETE) ? "still being written"
                         : error[0] != '\0'                 ? error
                                                            : "persisting has not finished";

    LOG_WARN("event=file_not_persisted path=%s file=%" PRId64 " bytes=%" PRIu64 " reason=\"%s\"",
             log_text(text_or_empty(file->path)), file->file_id, file->length_bytes,
             log_text(reason));
}

static void count_file(struct round *round, const Alluxd__Posix__UnpersistedFile *file)
{
    round->unsettled += file->state == STATE(INCOMPLETE) || file->state == STATE(UNKNOWN);
    if (file->state == STATE(UNKNOWN)) {
        return;
    }
    if (round->kind == DRAIN(DESCRIBE) && round->left < LOGGED_MAX) {
        log_file(file);
    }
    round->left++;
    if (file->state == STATE(PENDING)) {
        round->pending++;
        if (file->length_bytes > round->largest_bytes) {
            round->largest_bytes = file->length_bytes;
        }
    }
}

/* Call the leader. A single master that is down fails immediately; with several, wait for an
 * election. */
static enum alx_code call_master(struct worker *worker, const ProtobufCMessage *request,
                                 struct arena *arena, ProtobufCMessage **out_reply,
                                 struct alx_error *err)
{
    const ProtobufCMessageDescriptor *type = &alluxd__posix__find_persisted_presponse__descriptor;
    struct master_link *link = master_client_link(worker->master);
    uint64_t ms = timeout_ms(worker);
    struct deadline deadline;

    deadline_start(&deadline, (int64_t)(ms > NO_MASTER_MS ? ms : NO_MASTER_MS), NULL);
    deadline.strict = true;
    return master_count(link) == 1
               ? master_call_one(link, 0, &deadline, FIND_PERSISTED, request, type, arena,
                                 out_reply, err)
               : master_call(link, &deadline, FIND_PERSISTED, request, type, arena, out_reply, err);
}

static enum alx_code run_batch(struct worker *worker, int64_t *ids, size_t count,
                               struct round *round, struct alx_error *err)
{
    Alluxd__Posix__FindPersistedPRequest request = ALLUXD__POSIX__FIND_PERSISTED_PREQUEST__INIT;
    struct arena *arena = arena_new(REPLY_BYTES);
    ProtobufCMessage *message = NULL;
    enum alx_code code;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "FindPersisted: out of memory");
    }
    request.file_ids = ids;
    request.n_file_ids = count;
    request.has_drain = 1;
    request.drain = round->kind;
    code = call_master(worker, &request.base, arena, &message, err);
    if (code == ALX_OK) {
        const Alluxd__Posix__FindPersistedPResponse *reply = (const void *)message;

        store_set_persisted(worker->store, reply->file_ids, reply->n_file_ids);
        for (size_t i = 0; i < reply->n_unpersisted; i++) {
            count_file(round, reply->unpersisted[i]);
        }
    }
    arena_free(arena);
    return code;
}

static enum alx_code run_round(struct worker *worker, struct round *round, struct alx_error *err)
{
    struct buf list = {0};
    enum alx_code code =
        store_list_unpersisted_in_memory(worker->store, &list)
            ? ALX_OK
            : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing files: out of memory");
    int64_t *ids = (void *)list.data;
    size_t count = list.length_bytes / sizeof(*ids);

    for (size_t at = 0; code == ALX_OK && at < count; at += BATCH) {
        code = run_batch(worker, ids + at, count - at < BATCH ? count - at : BATCH, round, err);
    }
    buf_deinit(&list);
    return code;
}

/* --- Waiting --- */

struct progress {
    size_t left_min;
    uint64_t bytes_max; /* peak of worker->persisted_bytes, which drops on a failure */
    uint64_t last_ms;
};

static bool has_stalled(struct worker *worker, const struct round *round, struct progress *progress)
{
    uint64_t bytes = atomic_load(&worker->persisted_bytes);
    uint64_t commit_ms = round->largest_bytes / COMMIT_BYTES_PER_MS;

    if (round->left < progress->left_min || bytes > progress->bytes_max) {
        progress->left_min = round->left < progress->left_min ? round->left : progress->left_min;
        progress->bytes_max = bytes > progress->bytes_max ? bytes : progress->bytes_max;
        progress->last_ms = now_ms();
    }
    return now_ms() - progress->last_ms >
           timeout_ms(worker) + (commit_ms < COMMIT_MS_MAX ? commit_ms : COMMIT_MS_MAX);
}

/* alluxio-stop.sh waits for as long as these lines appear. */
static void report_waiting(const struct worker *worker, const struct round *round)
{
    char state[128];

    LOG_INFO("event=persisting_before_stop files=%zu", round->pending);
    (void)snprintf(state, sizeof(state),
                   "EXTEND_TIMEOUT_USEC=%" PRIu64 "\nSTATUS=persisting %zu files before stopping",
                   (timeout_ms(worker) + EXTEND_MS) * 1000u, round->pending);
    daemon_notify(state);
}

/* An error means that no master answers. */
static enum alx_code wait_for_files(struct worker *worker, struct alx_error *err)
{
    uint64_t began_ms = now_ms(), answered_ms = began_ms, reported_ms = 0;
    struct progress progress = {.left_min = SIZE_MAX};
    bool begun = false;

    for (;; (void)usleep(POLL_MS * 1000u)) {
        struct round round = {.kind = begun ? DRAIN(CONTINUE) : DRAIN(BEGIN)};

        if (run_round(worker, &round, err) != ALX_OK) {
            if (now_ms() - answered_ms >= NO_MASTER_MS) {
                return err->code;
            }
            continue;
        }
        begun = true;
        answered_ms = now_ms();
        if (round.pending == 0 &&
            (round.unsettled == 0 || answered_ms - began_ms >= COMPLETION_MS)) {
            return ALX_OK;
        }
        if (round.pending > 0 && has_stalled(worker, &round, &progress)) {
            LOG_WARN("event=persisting_stalled files=%zu waited=%s action=stop", round.pending,
                     CONF_ALLUXIO_WORKER_NETWORK_SHUTDOWN_TIMEOUT);
            return ALX_OK;
        }
        if (round.pending > 0 && (reported_ms == 0 || answered_ms - reported_ms >= REPORT_MS)) {
            reported_ms = answered_ms;
            report_waiting(worker, &round);
        }
    }
}

/* Log the remaining files by id, since only the master knows paths. Return their number. */
static size_t log_file_ids(struct worker *worker)
{
    struct buf list = {0};

    (void)!store_list_unpersisted_in_memory(worker->store, &list); /* logs those that fit */
    const int64_t *ids = (const void *)list.data;
    size_t count = list.length_bytes / sizeof(*ids);

    for (size_t i = 0; i < count && i < LOGGED_MAX; i++) {
        LOG_WARN("event=file_not_persisted file=%" PRId64 " reason=\"no master answers\"", ids[i]);
    }
    buf_deinit(&list);
    return count;
}

void drain_run(struct worker *worker)
{
    struct round last = {.kind = DRAIN(DESCRIBE)};
    struct alx_error err = {0};

    heartbeat_hurry(worker->heartbeat); /* a master that has restarted must know the blocks */
    if (wait_for_files(worker, &err) != ALX_OK || run_round(worker, &last, &err) != ALX_OK) {
        LOG_WARN("event=persisting_impossible error=\"%s\" action=stop", log_text(err.message));
        last.left = log_file_ids(worker);
    }
    /* The block store does not list open files, although they may be partly synced. */
    unsigned writes = atomic_load(&worker->writes);

    if (last.left > 0 || writes > 0) {
        LOG_ERROR("event=stopping_with_unpersisted_files count=%zu open_for_writing=%u effect=\"a "
                  "reboot of this host loses them, unless another worker has a copy\"",
                  last.left, writes);
    }
}
