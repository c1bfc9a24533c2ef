/* Checkpoints. Every master takes its own, when enough was logged or on request.
 *
 * The process forks, and the child writes its copy of the state to a file while the parent
 * continues. A thread of libuv's pool waits for the child. Then the log stores a manifest and is
 * trimmed. With an on-disk metastore there is no child: the thread copies the metastore with hard
 * links or, if another master needs the checkpoint, writes the same kind of file from a frozen
 * view.
 *
 * If writing fails, the old checkpoint and the log stay, and we retry after a minute. A crash
 * between the file and the manifest leaves an orphaned file, which is removed later. */
#include <assert.h>
#include <inttypes.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define RETRY_MS 60000u
#define CHILD_NICE 5

/* The result that the child sends through its pipe. */
struct child_report {
    struct checkpoint checkpoint;
    struct alx_error error;
};
static_assert(sizeof(struct child_report) <= PIPE_BUF, "one write puts it into the pipe");

/* ---------------------------------------------------------------- writing */

/* Write the checkpoint in the child. Only this thread survives the fork, so it must take no lock
 * that another may have held, and so must not log. It closes all descriptors, which would keep the
 * parent's connections alive. */
static _Noreturn void child_main(struct journal *journal, int report_fd, uint64_t index,
                                 pid_t parent)
{
    struct child_report report;

    memset(&report, 0, sizeof(report));
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(1); /* the parent died before prctl() */
    }
    errno = 0;
    (void)nice(CHILD_NICE); /* favour requests; failure only slows them */
    (void)dup2(report_fd, 3);
    (void)close_range(4, ~0u, 0);
    report.error.code = checkpoint_write(journal->paths.checkpoints, journal->ns, index,
                                         &report.checkpoint, &report.error);
    _exit(write(3, &report, sizeof(report)) == (ssize_t)sizeof(report) ? 0 : 1);
}

static enum alx_code start_child(struct journal *journal, uint64_t index, struct alx_error *err)
{
    pid_t parent = getpid();
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return alx_from_errno(err, errno, "a pipe for the checkpoint");
    }
    journal->child = fork();
    if (journal->child == 0) {
        child_main(journal, ends[1], index, parent);
    }
    if (journal->child < 0) {
        (void)alx_from_errno(err, errno, "a process for the checkpoint");
        (void)close(ends[0]);
        (void)close(ends[1]);
        return err->code;
    }
    (void)close(ends[1]);
    journal->child_pipe = ends[0];
    /* On failure, closing waits for the child. */
    journal->child_fd = (int)syscall(SYS_pidfd_open, journal->child, 0);
    return ALX_OK;
}

static void read_report(int fd, struct child_report *out)
{
    if (io_read(fd, out, sizeof(*out), IO_NEXT) != (ssize_t)sizeof(*out)) {
        (void)alx_fail(&out->error, ALX_INTERNAL, "the process that wrote the checkpoint died");
    }
}

/* Delete old checkpoints and log files. This is slow, so it runs on libuv's pool. */
static void clean_work(uv_work_t *work)
{
    struct journal *journal = container_of(work, struct journal, clean);

    log_db_trim(journal->store.db);
    checkpoint_clean(journal->paths.checkpoints, journal->checkpoint.applied_index,
                     &journal->clean_at_once);
}

static void clean_done(uv_work_t *work, int status)
{
    struct journal *journal = container_of(work, struct journal, clean);

    (void)status; /* never cancelled */
    journal->checkpoint_running = false;
}

static void set_newest(struct journal *journal, const struct manifest *manifest)
{
    journal->checkpoint = manifest->checkpoint;
    journal->checkpoint_term = manifest->term;
    journal->checkpoint_members = manifest->members;
    journal->checkpoint_members_index = manifest->members_index;
}

static void finish_success(struct journal *journal)
{
    set_newest(journal, &journal->pending);
    journal->checkpoint_wall_ms = clock_wall_ms(clock_real());
    metric_record_ns(journal->metrics.snapshot_generate,
                     journal_now_ns() - journal->pending_began_ns);
    LOG_INFO("event=checkpoint_taken index=%" PRIu64 " bytes=%" PRIu64,
             journal->checkpoint.applied_index, journal->checkpoint.bytes);
    if (uv_queue_work(&journal->loop, &journal->clean, clean_work, clean_done) != 0) {
        clean_work(&journal->clean);
        journal->checkpoint_running = false;
    }
}

static void finish_failure(struct journal *journal, const struct alx_error *error)
{
    journal->changes_since += journal->pending_changes;
    journal->bytes_since += journal->pending_bytes;
    journal->checkpoint_retry_ms = uv_now(&journal->loop) + RETRY_MS;
    journal->checkpoint_running = false;
    if (!journal->stopping) {
        LOG_ERROR("event=checkpoint_failed error=\"%s\" action=retry delay_ms=%u",
                  log_text(error->message), RETRY_MS);
    }
}

static void finish_checkpoint(struct journal *journal, const struct alx_error *error)
{
    ALX_ASSERT(journal->checkpoint_running);
    if (journal->child_fd >= 0) {
        (void)close(journal->child_fd);
        journal->child_fd = -1;
    }
    if (error->code == ALX_OK) {
        finish_success(journal);
    } else {
        finish_failure(journal, error);
    }
    journal_end_checkpoint(journal, error);
}

static void copy_metastore(struct journal *journal, struct child_report *report)
{
    const char *folder = journal->paths.checkpoints;
    uint64_t index = journal->pending.checkpoint.applied_index;

    if (journal->frozen == NULL) {
        report->error.code =
            checkpoint_copy(folder, journal->ns, index, &report->checkpoint, &report->error);
        return;
    }
    report->error.code =
        checkpoint_write(folder, journal->frozen, index, &report->checkpoint, &report->error);
    namespace_free(journal->frozen);
    journal->frozen = NULL;
}

/* Runs on libuv's pool. The journal's thread does not touch these fields meanwhile. */
static void write_checkpoint(uv_work_t *work)
{
    struct journal *journal = container_of(work, struct journal, write);
    struct child_report report;
    int status;

    memset(&report, 0, sizeof(report));
    if (namespace_is_on_disk(journal->ns)) {
        copy_metastore(journal, &report);
    } else {
        read_report(journal->child_pipe, &report);
        (void)close(journal->child_pipe);
        while (waitpid(journal->child, &status, 0) < 0 && errno == EINTR) {
        }
    }
    journal->pending_error = report.error;
    if (report.error.code == ALX_OK) {
        journal->pending.checkpoint = report.checkpoint;
    }
}

static void checkpoint_written(uv_work_t *work, int status)
{
    struct journal *journal = container_of(work, struct journal, write);

    (void)status; /* never cancelled */
    if (journal->pending_error.code == ALX_OK && !journal_is_usable(journal)) {
        (void)alx_fail(&journal->pending_error, ALX_UNAVAILABLE, "the journal is closed");
    }
    if (journal->pending_error.code != ALX_OK) {
        /* It would later be mistaken for a valid previous checkpoint. */
        checkpoint_remove(journal->paths.checkpoints, journal->pending.checkpoint.applied_index);
        finish_checkpoint(journal, &journal->pending_error);
        return;
    }
    /* If this fails, reopening the journal removes the checkpoint unless it has a manifest. */
    journal_store_manifest(journal, &journal->pending, false, finish_checkpoint);
}

/* ---------------------------------------------------------------- scheduling */

bool journal_checkpoint_is_due(const struct journal *journal)
{
    uint64_t eighth = journal->checkpoint.bytes / 8;
    uint64_t bytes = journal->options.checkpoint_log_bytes;
    uint64_t entries = journal->options.checkpoint_entries;
    /* Stagger the masters, so that they do not all pause for a fork at once. */
    uint64_t eighths = journal->peers == NULL ? 0 : journal->identity.raft_id % 5;

    bytes = eighth > bytes ? eighth : bytes;
    return journal->changes_since >= entries + entries / 8 * eighths ||
           journal->bytes_since >= bytes + bytes / 8 * eighths;
}

static bool should_start_checkpoint(const struct journal *journal)
{
    return journal_checkpoint_is_due(journal) &&
           uv_now(&journal->loop) >= journal->checkpoint_retry_ms;
}

static enum alx_code start_copy(struct journal *journal, struct alx_error *err)
{
    enum alx_code code = journal->checkpoint_for_others
                             ? namespace_freeze(journal->ns, &journal->frozen, err)
                             : ALX_OK;

    journal->checkpoint_for_others &= code != ALX_OK;
    return code;
}

static void start_checkpoint(struct journal *journal, uint64_t index)
{
    uint64_t now_ns = journal_now_ns();
    struct alx_error error;
    /* Otherwise the namespace would seem older than this checkpoint when the journal reopens. */
    enum alx_code code = journal_note_position(journal, &error);

    if (code == ALX_OK) {
        code = namespace_is_on_disk(journal->ns) ? start_copy(journal, &error)
                                                 : start_child(journal, index, &error);
    }
    if (code != ALX_OK) {
        journal->checkpoint_retry_ms = uv_now(&journal->loop) + RETRY_MS;
        LOG_ERROR("event=checkpoint_failed error=\"%s\" action=retry delay_ms=%u",
                  log_text(error.message), RETRY_MS);
        journal_checkpoint_lost(journal, &error);
        return;
    }
    journal->checkpoint_running = true;
    atomic_store(&journal->clean_at_once, false);
    journal->checkpoint_wanted_now = false; /* this checkpoint satisfies the request */
    journal->pending = (struct manifest){.checkpoint.applied_index = index,
                                         .term = journal->applied_term,
                                         .members = journal->quorum.settled_members,
                                         .members_index = journal->quorum.settled_members_index};
    journal->pending_began_ns = now_ns;
    journal->pending_changes = journal->changes_since;
    journal->pending_bytes = journal->bytes_since;
    journal->changes_since = 0;
    journal->bytes_since = 0;
    pthread_mutex_lock(&journal->mutex);
    journal->checkpoint_busy = true;
    pthread_mutex_unlock(&journal->mutex);
    if (uv_queue_work(&journal->loop, &journal->write, write_checkpoint, checkpoint_written) != 0) {
        write_checkpoint(&journal->write); /* queueing fails only if out of memory */
        checkpoint_written(&journal->write, 0);
    }
}

void journal_maybe_checkpoint(struct journal *journal)
{
    uint64_t index = atomic_load_explicit(&journal->applied_index, memory_order_relaxed);
    struct alx_error none;

    if (journal->checkpoint_running || journal->install != NULL || journal->partial_count != 0 ||
        journal->import_bytes != 0 || journal->quorum.settled_members_index > index ||
        !(journal->checkpoint_wanted_now || should_start_checkpoint(journal))) {
        return;
    }
    if (index == journal->checkpoint.applied_index) { /* the last checkpoint is current */
        if (journal->checkpoint_for_others) {
            /* It is a folder, though, and a second checkpoint needs a new index. */
            if (journal_log_last(&journal->log) == index) {
                (void)quorum_propose_nothing(&journal->quorum); /* the next tick retries */
            }
            return;
        }
        journal->checkpoint_wanted_now = false;
        alx_error_clear(&none);
        journal_end_checkpoint(journal, &none);
        return;
    }
    ALX_ASSERT(index > journal->checkpoint.applied_index);
    start_checkpoint(journal, index);
}

void journal_abandon_checkpoint(struct journal *journal)
{
    if (journal->child_fd >= 0) {
        (void)syscall(SYS_pidfd_send_signal, journal->child_fd, SIGKILL, NULL, 0);
    }
    namespace_thaw(journal->ns);
    atomic_store(&journal->clean_at_once, true);
}

void journal_checkpoint_lost(struct journal *journal, const struct alx_error *error)
{
    if (journal->checkpoint_wanted_now) {
        journal->checkpoint_wanted_now = false;
        journal_end_checkpoint(journal, error);
    }
}

/* ---------------------------------------------------------------- loading */

/* Load a checkpoint into a separate namespace and swap it in. Calls may still be reading the old
 * state of a lagging standby or former leader. Both states exist briefly. */
static enum alx_code load_content(struct journal *journal, const struct checkpoint *checkpoint,
                                  struct alx_error *err)
{
    uint64_t began_ns = journal_now_ns();
    struct namespace *loaded = NULL;
    enum alx_code code = namespace_new_beside(journal->ns, &loaded, err);

    if (code == ALX_OK) {
        atomic_store(&journal->load_done_bytes, 0);
        atomic_store(&journal->load_all_bytes, checkpoint->bytes);
        code = checkpoint_read(journal->paths.checkpoints, checkpoint, loaded,
                               &journal->load_done_bytes, &journal->give_up, err);
    }
    if (code == ALX_OK) {
        code = namespace_replace(journal->ns, loaded, namespace_position(loaded), err);
    }
    if (code == ALX_OK) {
        journal_set_position(journal, namespace_position(journal->ns));
        metric_record_ns(journal->metrics.snapshot_replay, journal_now_ns() - began_ns);
    }
    namespace_free(loaded);
    return code;
}

static enum alx_code restore_from(struct journal *journal, const struct manifest *manifest,
                                  struct alx_error *err)
{
    const struct checkpoint *checkpoint = &manifest->checkpoint;

    checkpoint_clean(journal->paths.checkpoints, checkpoint->applied_index, NULL);
    if (atomic_load(&journal->applied_index) < checkpoint->applied_index &&
        load_content(journal, checkpoint, err) != ALX_OK) {
        return err->code;
    }
    set_newest(journal, manifest);
    journal->checkpoint_wall_ms = checkpoint_written_ms(journal->paths.checkpoints, checkpoint);
    return ALX_OK;
}

/* Rename a checkpoint to "damaged-...", which keeps it from being deleted. */
static bool set_aside(const struct journal *journal, uint64_t index)
{
    char name[CHECKPOINT_NAME_BYTES], from[PATH_MAX + sizeof(name)], to[sizeof(from) + 16];

    checkpoint_name(index, name);
    (void)snprintf(from, sizeof(from), "%s/%s", journal->paths.checkpoints, name); /* fits */
    (void)snprintf(to, sizeof(to), "%s/damaged-%s", journal->paths.checkpoints, name);
    return rename(from, to) == 0 || errno == ENOENT;
}

enum alx_code journal_restore(struct journal *journal, struct log_state *stored,
                              struct alx_error *err)
{
    uint64_t index = stored->newest.checkpoint.applied_index;
    enum alx_code code = restore_from(journal, &stored->newest, err);

    if (code == ALX_DATA_LOSS && log_state_has_fallback(stored) && set_aside(journal, index)) {
        LOG_ERROR("event=checkpoint_damaged index=%" PRIu64 " error=\"%s\" action=use_older "
                  "older_index=%" PRIu64,
                  index, log_text(err->message), stored->base.checkpoint.applied_index);
        stored->newest = stored->base; /* saved with the next vote or checkpoint */
        code = restore_from(journal, &stored->newest, err);
    }
    journal->checkpoint_damaged = code == ALX_DATA_LOSS;
    return code;
}
