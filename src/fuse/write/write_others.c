/* Files that other clients write at the same time.
 *
 * Who only appends (O_APPEND) loses nothing: when another client has completed a new content meanwhile, what
 * was appended here goes to the end of that one. So several hosts can write one log. Whoever writes anywhere
 * else is told ESTALE, by fsync(2) already. The first fsync(2) of such a change claims the file at the master, so
 * that no other mount can supersede it: their writes, syncs and closes fail with EBUSY until this one has closed it.
 *
 * Nobody waits for the client that made the log and still writes it. What others append takes the place of its
 * unfinished file, and when that client completes the file it finds that out, and joins the two. Unless it appended
 * as well, its own data come first, where it has written them. That holds as long as others have only appended: what one
 * of them has written anew or changed is no continuation of anything, and the client that made the file is told ESTALE.
 *
 * Who has emptied a file that was there cannot join anything, and may go on for hours. What is appended here
 * meanwhile lies apart (handle->apart), in a hidden file that has nothing else. fsync(2) and close(2) say EBUSY,
 * and it is joined with the other's content once that is complete: by the next of them, or by writer_join_apart(). */
#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "fuse/kernel/session.h"
#include "fuse/write/write_internal.h"

#define MOMENT_NS 50000000ull
#define COPY_BYTES (1u << 20)
#define BUSY_PAUSE_MS 100
#define BUSY_MAX_MS 60000u
#define UNFINISHED_MAX_MS 10000u
#define APART_PAUSE_NS 2000000000u
#define TRIES_WITHOUT_TURN 3u
#define TURN_MS 1000u /* the first; the next ones are twice as long, up to a minute */
#define TURN_DOUBLED_MAX 6u

bool writers_can_join(const struct alx_status *status)
{
    return status->block_count == 0 && !status_private(status)->alone;
}

/* Each new content takes over the file's first id. Who made the file puts his data before what others have appended, and
 * before nothing else. */
static bool can_follow(const struct writer_handle *handle, const struct alx_status *status)
{
    return !status->folder && status->link == NULL &&
           status_private(status)->origin_id == handle->origin_id &&
           (!handle->leads || status_private(status)->displaced_id == handle->first_id);
}

/* Others have appended to the file, and then moved it, as who rotates logs does. NULL: not so. */
static struct alx_status *find_moved(struct writer_handle *handle)
{
    struct alx_status *status = NULL;
    struct alx_error ignored; /* what lies at its old path tells more */
    int64_t id = writer_existing_id(handle);

    /* Of who made the file, others have taken the place of the unfinished one. */
    if (alx_fs_find_grown(handle->writers->fs, id != 0 ? id : handle->first_id, handle->origin_id,
                          &status, &ignored) != ALX_OK) {
        return NULL;
    }
    if (!can_follow(handle, status) || !writer_take_path(handle, status->path)) {
        alx_status_free(status);
        return NULL;
    }
    return status;
}

enum alx_code writer_check_opened_version(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (handle->opened_claimed && !handle->completed) {
        code = alx_fs_claim(handle->writers->fs, handle->old->file_id, NULL, err);
        handle->opened_claimed = code != ALX_OK;
    }
    return code;
}

/* What lies at the path by now, if it is the same file with another content. NOT_FOUND (ESTALE): what was written here
 * cannot be joined with it. EBUSY: it is claimed, or it is being written, and its writer cannot join what he has with what
 * others have. */
static enum alx_code find_newest(struct writer_handle *handle, struct alx_status **out_status,
                                 struct alx_error *err)
{
    struct alx_status *status = NULL;
    enum alx_code code =
        alx_fs_get_status(handle->writers->fs, handle->path, ALX_SYNC_DEFAULT, &status, err);

    if (code == ALX_OK && !can_follow(handle, status)) {
        code = alx_fail_posix(err, ALX_NOT_FOUND, ESTALE, "%s was replaced or rewritten",
                              handle->path);
    }
    if (code == ALX_NOT_FOUND) {
        alx_status_free(status);
        status = find_moved(handle);
        code = status == NULL ? code : ALX_OK;
    }
    if (code == ALX_OK && !status->completed && !writers_can_join(status)) {
        code = alx_fail_posix(err, ALX_UNAVAILABLE, EBUSY, "%s is being written", handle->path);
    }
    if (code == ALX_OK && status->completed && status_private(status)->alone) {
        code = alx_fs_claim(handle->writers->fs, status->file_id, NULL, err);
        if (code == ALX_ABORTED && err->posix == ESTALE) { /* the next commit finds that out */
            code = ALX_OK;
        }
    }
    if (code != ALX_OK) {
        alx_status_free(status);
        return code;
    }
    *out_status = status;
    return ALX_OK;
}

/* Asks the master. Where that is in doubt, completing will tell. */
static enum writer_place fetch_place(struct writer_handle *handle)
{
    int64_t id = writer_existing_id(handle);
    struct alx_fs *fs = handle->writers->fs;
    struct alx_status *status = NULL;
    struct alx_error error;
    enum alx_code code = alx_fs_get_status(fs, handle->path, ALX_SYNC_DEFAULT, &status, &error);
    bool same =
        code == ALX_OK && status->file_id == id && (status->completed || handle->unfinished);
    bool finished = same && handle->unfinished && status->completed;

    alx_status_free(status);
    if (finished) {
        return PLACE_NEWER;
    }
    if (same || (code != ALX_OK && code != ALX_NOT_FOUND)) {
        return PLACE_KEPT;
    }
    code = alx_fs_find(fs, id, &status, &error); /* another client may have moved it */
    if (code != ALX_NOT_FOUND) {
        alx_status_free(code == ALX_OK ? status : NULL);
        return PLACE_KEPT;
    }
    code = find_newest(handle, &status, &error);
    alx_status_free(code == ALX_OK ? status : NULL);
    return code == ALX_NOT_FOUND ? PLACE_LOST : PLACE_NEWER;
}

/* fetch_place() for a file that is written under its own name. It keeps its place if other clients
 * have only appended to it: close(2) joins the two. */
static enum writer_place fetch_own_place(struct writer_handle *handle)
{
    int64_t id = alx_file_status(handle->file)->file_id;
    struct alx_status *status = NULL;
    struct alx_error error;
    enum alx_code code =
        alx_fs_find_grown(handle->writers->fs, id, handle->origin_id, &status, &error);
    bool lost = code == ALX_OK ? status->file_id != id && status_private(status)->displaced_id != id
                               : code == ALX_NOT_FOUND;

    alx_status_free(code == ALX_OK ? status : NULL);
    return lost ? PLACE_LOST : PLACE_KEPT;
}

/* The master is asked only when somebody may have changed the file since. */
static enum writer_place revalidate_place(struct writer_handle *handle)
{
    struct node_table *nodes = handle->writers->nodes;
    uint64_t now_ns = clock_mono_ns(clock_real());
    bool holds;

    node_lock(nodes, handle->node);
    holds = handle->node->unlinked || node_holds_since(nodes, handle->node, handle->looked_ns);
    node_unlock(nodes, handle->node);
    if (!holds) {
        bool in_place = handle->file != NULL && handle->temp_path == NULL;

        handle->place = in_place ? fetch_own_place(handle) : fetch_place(handle);
        handle->looked_ns = now_ns;
    }
    return handle->place;
}

/* While nothing is being written: the newest content is the one to go on from. */
static enum alx_code take_newest(struct writer_handle *handle, uint64_t *out_length_bytes,
                                 struct alx_error *err)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct alx_status *newest;
    enum alx_code code = find_newest(handle, &newest, err);

    if (code != ALX_OK) {
        return code;
    }
    writer_close_reader(handle);
    if (!writer_is_written_behind(handle)) {
        if (handle->staging_fd >= 0) {
            (void)close(handle->staging_fd);
        }
        handle->staging_fd = -1;
        handle->completed_as = (struct stat){.st_size = (off_t)newest->length_bytes};
    }
    handle->completed = true;
    handle->completed_id = handle->named_id = newest->file_id;
    handle->unfinished = !newest->completed;
    handle->place = PLACE_KEPT;
    handle->looked_ns = now_ns;
    atomic_store(&handle->merged, true);
    *out_length_bytes = newest->length_bytes;
    alx_status_free(newest);
    return ALX_OK;
}

void writer_begin_append(struct writer_handle *handle, uint64_t *length_bytes)
{
    struct alx_error ignored; /* it is completed later, or not: that tells */

    /* What is owed is more than what is appended now. */
    handle->appends = handle->backing_id == 0 && !handle->mapped && !handle->owed;
    if (handle->appends && revalidate_place(handle) == PLACE_NEWER) {
        (void)take_newest(handle, length_bytes, &ignored);
    }
}

void writer_begin_emptying(struct writer_handle *handle, uint64_t *length_bytes)
{
    struct alx_error ignored; /* as above */

    if (!writer_is_written_behind(handle) && !handle->owed &&
        revalidate_place(handle) == PLACE_NEWER) {
        (void)take_newest(handle, length_bytes, &ignored);
    }
}

void writer_note_displaced(struct writer_handle *handle, const struct alx_file *file)
{
    handle->leads = !handle->appends;
    handle->own_bytes = alx_file_length(file);
}

enum alx_code writer_await_content(struct writer_handle *handle, uint64_t *length_bytes,
                                   struct alx_error *err)
{
    const struct timespec pause = {.tv_nsec = BUSY_PAUSE_MS * 1000000};
    uint64_t end_ns = cond_deadline_ns(UNFINISHED_MAX_MS);
    enum alx_code code = writer_complete_apart(handle, err);

    *length_bytes = (uint64_t)handle->completed_as.st_size;
    while (code == ALX_OK && handle->unfinished) {
        code = take_newest(handle, length_bytes, err);
        if (code == ALX_OK ? !handle->unfinished : err->posix != EBUSY) {
            break;
        }
        if (session_interrupted()) {
            code = alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
        } else if (clock_mono_ns(clock_real()) >= end_ns) {
            code = alx_fail_posix(err, ALX_UNAVAILABLE, EBUSY, "%s is still being written",
                                  handle->path);
        } else { /* by the one who made it, or by who has emptied it since */
            alx_error_clear(err);
            code = ALX_OK;
            (void)nanosleep(&pause, NULL);
        }
    }
    return code;
}

/* Up to the end of @from (NULL: empty), or its byte @end_bytes. */
static enum alx_code copy_tail(struct alx_file *from, uint64_t from_bytes, uint64_t end_bytes,
                               struct alx_file *to, uint64_t to_bytes, struct alx_error *err)
{
    char *buffer = io_memory_new(COPY_BYTES);
    enum alx_code code =
        buffer == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "appending: out of memory") : ALX_OK;

    for (size_t got = from != NULL; code == ALX_OK && got > 0; from_bytes += got, to_bytes += got) {
        uint64_t left_bytes = end_bytes - from_bytes;

        got = 0;
        code =
            alx_file_pread(from, buffer, left_bytes < COPY_BYTES ? (size_t)left_bytes : COPY_BYTES,
                           from_bytes, &got, err);
        if (code == ALX_OK && got > 0) {
            code = alx_file_pwrite(to, buffer, got, to_bytes, err);
        }
    }
    free(buffer);
    return code;
}

static bool is_transient(const struct alx_error *err)
{
    return err->code == ALX_ABORTED || err->posix == ESTALE || err->posix == EBUSY;
}

bool writer_may_restart(const struct writer_handle *handle, const struct alx_error *err)
{
    return handle->file == NULL && handle->error.code == ALX_OK && is_transient(err);
}

void writer_take_turn(const struct writer_handle *handle, unsigned tries)
{
    unsigned longer = tries < TRIES_WITHOUT_TURN ? 0 : tries - TRIES_WITHOUT_TURN;
    struct alx_error ignored; /* then it is tried without one, as before */

    if (tries >= TRIES_WITHOUT_TURN) {
        (void)!alx_fs_lock_replace(
            handle->writers->fs, handle->path,
            TURN_MS << (longer < TURN_DOUBLED_MAX ? longer : TURN_DOUBLED_MAX), &ignored);
    }
}

/* With nothing of what others have written. */
static enum alx_code begin_apart(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code;

    writer_close_reader(handle);
    code = writer_begin(handle, 0, false, err);
    if (code == ALX_OK) {
        LOG_INFO("event=appends_deferred path=%s reason=\"another client is rewriting the file\"",
                 log_text(handle->path));
        handle->apart = true;
        handle->joined_ns = clock_mono_ns(clock_real());
        atomic_store(&handle->merged, true);
    }
    return code;
}

/* Meanwhile another client may be writing the file in its place, or complete a newer content. Where that
 * happened, take_newest() finds out what is there by now. */
enum alx_code writer_begin_on_newest(struct writer_handle *handle, struct alx_error *err)
{
    const struct timespec pause = {.tv_nsec = BUSY_PAUSE_MS * 1000000};
    uint64_t end_ns = cond_deadline_ns(BUSY_MAX_MS);
    uint64_t busy_end_ns = handle->appends ? cond_deadline_ns(UNFINISHED_MAX_MS) : end_ns;
    unsigned tries = 0;
    enum alx_code code;
    bool busy = false;

    do {
        uint64_t length_bytes = 0;

        if (!busy) { /* nobody was faster */
            writer_take_turn(handle, tries++);
        }
        code = take_newest(handle, &length_bytes, err);
        if (code != ALX_OK && err->posix != EBUSY) {
            return code;
        }
        busy = code != ALX_OK;
        if (code == ALX_OK) {
            code = writer_begin(handle, handle->leads ? 0 : length_bytes, false, err);
        }
        if (busy || (code != ALX_OK && err->posix == EBUSY)) {
            (void)nanosleep(&pause, NULL);
        }
    } while (code != ALX_OK && is_transient(err) &&
             clock_mono_ns(clock_real()) < (busy ? busy_end_ns : end_ns));
    return busy && handle->appends ? begin_apart(handle, err) : code;
}

/* What others have appended goes behind our own. If that is newer than what handle->file is to replace, it will not
 * replace it. */
static enum alx_code copy_others(struct writer_handle *handle, struct alx_error *err)
{
    struct alx_file *others;
    enum alx_code code =
        alx_file_open(handle->writers->fs, handle->path, NULL, ALX_READ_DEFAULT, &others, err);

    if (code != ALX_OK && err->posix == EBUSY) {
        return alx_fail_posix(err, ALX_ABORTED, ESTALE, "%s is being rewritten", handle->path);
    }
    if (code == ALX_OK) {
        code = copy_tail(others, 0, UINT64_MAX, handle->file, handle->own_bytes, err);
        alx_file_cancel(others);
    }
    return code;
}

static enum alx_code merge_appends(struct writer_handle *handle, struct alx_file *from,
                                   uint64_t from_bytes, struct alx_error *err)
{
    enum alx_code code = writer_begin_on_newest(handle, err);

    if (code == ALX_OK && handle->leads) {
        code = copy_tail(from, 0, handle->own_bytes, handle->file, 0, err);
        code = code == ALX_OK ? copy_others(handle, err) : code;
    } else if (code == ALX_OK) {
        code =
            copy_tail(from, from_bytes, UINT64_MAX, handle->file, handle->appended_at_bytes, err);
    }
    return code;
}

/* Is there something by now with which it can be joined? Else it may still come, but for NOT_FOUND. */
static enum alx_code find_content(struct writer_handle *handle, struct alx_error *err)
{
    struct alx_status *newest = NULL;
    enum alx_code code = find_newest(handle, &newest, err);

    alx_status_free(newest);
    return code;
}

static enum alx_code leave_apart(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code = find_content(handle, err);

    handle->apart = code != ALX_OK && code != ALX_NOT_FOUND;
    if (code == ALX_OK && alx_file_fd(handle->file) < 0) {
        code = alx_file_complete(handle->file, err);
    }
    return code;
}

/* What was sent to a worker elsewhere, and is complete. By its id, since another file may have its path by now. */
static enum alx_code open_sent(struct writer_handle *handle, const struct alx_file *sent,
                               struct alx_file **out_file, struct alx_error *err)
{
    struct alx_fs *fs = handle->writers->fs;
    struct alx_status *status = NULL;
    enum alx_code code = alx_fs_find(fs, alx_file_status(sent)->file_id, &status, err);

    if (code == ALX_OK) {
        code = alx_file_open(fs, status->path, status, ALX_READ_SAME, out_file, err);
        alx_status_free(status);
    }
    return code;
}

enum alx_code writer_append_again(struct writer_handle *handle, struct alx_error *err)
{
    struct alx_file *file = handle->file, *from = file;
    uint64_t from_bytes = handle->appended_at_bytes;
    enum alx_code code = handle->apart ? leave_apart(handle, err) : ALX_OK;

    if (code != ALX_OK) {
        return code;
    }
    handle->file = NULL;
    if (alx_file_fd(file) < 0 && alx_file_length(file) == 0) {
        from = NULL;
    } else if (alx_file_fd(file) < 0) {
        code = open_sent(handle, file, &from, err);
    }
    if (code == ALX_OK) {
        code = merge_appends(handle, from, from_bytes, err);
        if (from != file) {
            alx_file_cancel(from);
        }
    }
    alx_file_cancel(file);
    if (code == ALX_OK && handle->apart) {
        code = alx_fail_posix(
            err, ALX_UNAVAILABLE, EBUSY,
            "%s is being rewritten by another client: the appended data is pending", handle->path);
    }
    return code;
}

void writer_join_apart(struct writer_handle *handle)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct alx_error error;
    enum alx_code code;

    if (now_ns < handle->joined_ns + APART_PAUSE_NS) {
        return;
    }
    handle->joined_ns = now_ns;
    code = find_content(handle, &error);
    if ((code == ALX_OK || code == ALX_NOT_FOUND) && writer_settle(handle, &error) != ALX_OK &&
        !handle->apart) {
        LOG_ERROR("event=appends_lost path=%s error=\"%s\"", log_text(handle->path),
                  log_text(error.message));
    }
}

bool writer_is_merged(const struct writer_handle *handle)
{
    return atomic_load_explicit(&handle->merged, memory_order_relaxed);
}

/* Nobody has told of a change since the new content was begun, a moment ago. Should that be wrong, the master says so. */
static bool seems_alone(const struct writer_handle *handle)
{
    return handle->place == PLACE_KEPT && handle->node->changed_ns == handle->begun_ns &&
           clock_mono_ns(clock_real()) < handle->begun_ns + MOMENT_NS;
}

bool writer_is_behind(struct writer_handle *handle)
{
    return handle->appends && handle->temp_path != NULL &&
           alx_file_continued_bytes(handle->file) > COPY_BYTES && !seems_alone(handle) &&
           revalidate_place(handle) == PLACE_NEWER;
}

static enum alx_code check_place(struct writer_handle *handle, struct alx_error *err)
{
    enum writer_place place = revalidate_place(handle);

    return place == PLACE_KEPT || (place == PLACE_NEWER && handle->appends)
               ? ALX_OK
               : alx_fail_posix(err, ALX_ABORTED, ESTALE,
                                "%s was changed, replaced or removed by another client meanwhile",
                                handle->path);
}

/* Is it safe from the end of this mount only once it is complete? Of an append nothing is copied then, and the next line
 * begins anew. */
static bool must_complete(const struct writer_handle *handle)
{
    return handle->owed ||
           (handle->file != NULL && (handle->appends || !alx_file_has_cache_handle(handle->file) ||
                                     alx_file_is_lost(handle->file)));
}

/* Claim the file @file_id for what is being written, once. */
static enum alx_code claim_file(struct writer_handle *handle, int64_t file_id,
                                struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (!handle->claimed && !writer_is_unlinked(handle)) {
        code = alx_fs_claim(handle->writers->fs, file_id, handle->file, err);
        handle->claimed = code == ALX_OK;
    }
    return code;
}

/* Make sure that the staging file becomes the next version: the worker commits it should this mount
 * die, and the master refuses competing versions. In that order, so that a mount which dies in
 * between leaves no claim that never ends. */
static enum alx_code secure_staging_file(struct writer_handle *handle, struct alx_error *err)
{
    int64_t id = writer_existing_id(handle);
    enum alx_code code = alx_file_make_recoverable(handle->file, handle->path, id, err);

    if (code != ALX_OK && alx_file_is_lost(handle->file)) {
        return writer_settle(handle, err);
    }
    return code == ALX_OK && id != 0 ? claim_file(handle, id, err) : code;
}

/* What was written is on the disk. Now see that it does not go with this mount. */
static enum alx_code keep_synced(struct writer_handle *handle, struct alx_error *err)
{
    bool behind = writer_changed_behind(handle);
    enum alx_code code = ALX_OK;

    if (must_complete(handle)) {
        handle->anywhere = true; /* what follows */
        return writer_settle(handle, err);
    }
    if (behind || handle->temp_path != NULL) {
        code = check_place(handle, err);
        if (code == ALX_OK && behind) { /* the file has what the last close(2) has left */
            code = writer_settle(handle, err);
        } else if (code == ALX_OK && !handle->unfinished && !handle->apart) {
            code = secure_staging_file(handle, err);
        }
    } else if (handle->file != NULL) {
        /* It has its place already. Should this mount die, the worker completes it, if the master knows it. */
        code = alx_file_publish(handle->file, err);
        code = code == ALX_OK ? check_place(handle, err) : code;
        if (code == ALX_OK && handle->old != NULL) { /* else its UFS version would be restored */
            code = claim_file(handle, alx_file_status(handle->file)->file_id, err);
        }
    }
    return code;
}

enum alx_code writer_handle_sync(struct writer_handle *handle, struct alx_error *err)
{
    enum alx_code code = writer_lock(handle, err);
    bool far;
    int fd;

    if (code != ALX_OK) {
        return code;
    }
    atomic_fetch_add(&handle->references, 1); /* as in writer_handle_write() */
    far = handle->file != NULL && !alx_file_has_cache_handle(handle->file);
    fd = handle->file != NULL ? alx_file_fd(handle->file) : handle->staging_fd;
    if (handle->error.code != ALX_OK) {
        *err = handle->error;
        code = err->code;
    } else if (handle->file != NULL && fd >= 0) {
        code = alx_file_account(handle->file, err); /* the kernel may have written more than fits */
    }
    if (code == ALX_OK && fd >= 0 && !far && fdatasync(fd) != 0) {
        code = alx_from_errno(err, errno, "%s", handle->path);
    }
    if (code == ALX_OK) {
        handle->syncing = true;
        code = keep_synced(handle, err);
        handle->syncing = false;
    }
    writer_unlock(handle);
    writer_unref(handle);
    return code;
}
