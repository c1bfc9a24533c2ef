#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/fingerprint.h"
#include "common/base/ids.h"
#include "common/ufs/ufs.h"
#include "master/jobs/load_internal.h"
#include "master/namespace/memory_read.h"

#define BATCH_FILES 200u
#define BATCH_BYTES (64u << 20) /* larger files are split into pieces of about this size */
#define BATCH_BYTES_MIN (1u << 20)
#define CACHE_PART 8u     /* a batch is also limited to this fraction of the smallest cache */
#define VISITED_MAX 2000u /* entries visited per batch, under one lock */
#define ATTEMPTS_MAX 6u
#define DELAY_MS 500u /* first backoff; doubled for each retry */
#define DELAY_MAX_MS 8000u
#define SCRATCH_BYTES (1u << 20)

/* --- Lifecycle --- */

struct load_batch *load_batch_new(struct load *load)
{
    struct load_batch *batch = calloc(1, sizeof(*batch));

    if (batch == NULL || (batch->pieces = calloc(BATCH_FILES, sizeof(*batch->pieces))) == NULL) {
        free(batch);
        return NULL;
    }
    batch->load = load;
    list_init(&batch->link);
    list_init(&batch->answer);
    return batch;
}

static void drop_failures(struct load_batch *batch, const struct load_failure *until)
{
    while (batch->done.failures != until) {
        struct load_failure *failure = batch->done.failures;

        batch->done.failures = failure->next;
        free(failure->reason);
        free(failure);
    }
}

static void drop_pieces(struct load_batch *batch, size_t from)
{
    while (batch->count > from) {
        free(batch->pieces[--batch->count]);
    }
}

static void drop_verdicts(struct load_batch *batch, size_t count)
{
    for (size_t i = 0; batch->verdicts != NULL && i < count; i++) {
        free(batch->verdicts[i].message);
    }
    free(batch->verdicts);
    batch->verdicts = NULL;
}

void load_batch_free(struct load_batch *batch)
{
    if (batch == NULL) {
        return;
    }
    drop_verdicts(batch, batch->count);
    drop_failures(batch, NULL);
    drop_pieces(batch, 0);
    free(batch->pieces);
    free(batch->cursor);
    free(batch);
}

static void note_failure(struct load_batch *batch, const char *path, const char *reason,
                         uint64_t bytes)
{
    size_t path_bytes = strlen(path) + 1;
    struct load_failure *failure = malloc(sizeof(*failure) + path_bytes);

    batch->done.files_failed++;
    batch->done.bytes_failed += bytes;
    if (failure != NULL) { /* if out of memory, counted but not listed */
        memcpy(failure->path, path, path_bytes);
        failure->reason = strdup(reason);
        failure->next = batch->done.failures;
        batch->done.failures = failure;
    }
}

/* --- Filling --- */

struct filling {
    struct load_batch *batch;
    struct arena *scratch;
    bool memory_short;
};

/* Keep only the holders that also appear in @at: a holder needs all blocks of the piece. */
static void keep_common(struct load_holders *holders, Alluxio__Grpc__BlockLocation *const *at,
                        size_t count)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < holders->count; i++) {
        for (size_t j = 0; j < count; j++) {
            if (at[j]->workerid == holders->ids[i]) {
                holders->ids[kept++] = holders->ids[i];
                break;
            }
        }
    }
    holders->count = kept;
}

/* Return the block's locations, allocated in filling->scratch. Silent workers are omitted. */
static Alluxio__Grpc__BlockLocation **locate_block(struct filling *filling, uint64_t block_id,
                                                   size_t *out_count)
{
    const struct load *load = filling->batch->load;
    Alluxio__Grpc__BlockLocation **at;
    size_t count = 0, heard = 0;

    arena_reset(filling->scratch);
    at = block_master_locations(load->job->master->blocks, block_id, filling->scratch, &count);
    for (size_t i = 0; at != NULL && i < count; i++) {
        if (!load_workers_is_silent(&load->workers, at[i]->workerid)) {
            at[heard++] = at[i];
        }
    }
    *out_count = heard;
    return at;
}

static bool is_cached(struct filling *filling, uint64_t block_id)
{
    const struct load *load = filling->batch->load;
    size_t count;

    if (load->workers.silent_count == 0) {
        return block_master_presence(load->job->master->blocks, block_id).replica_count > 0;
    }
    (void)locate_block(filling, block_id, &count);
    return count > 0;
}

static void find_holders(struct filling *filling, uint64_t container, uint32_t first, uint32_t last,
                         struct load_holders *out)
{
    for (uint32_t i = first; i <= last; i++) {
        size_t count;
        Alluxio__Grpc__BlockLocation **at = locate_block(filling, id_block(container, i), &count);

        if (i > first) {
            keep_common(out, at, count);
            continue;
        }
        for (size_t j = 0; j < count && out->count < sizeof(out->ids) / sizeof(out->ids[0]); j++) {
            out->ids[out->count++] = at[j]->workerid;
        }
    }
}

/* Return the number of missing replicas of a byte range, and its holders in @out. */
static unsigned count_missing_replicas(struct filling *filling, const struct inode_view *file,
                                       uint64_t offset, uint64_t bytes, struct load_holders *out)
{
    const struct load *load = filling->batch->load;
    uint64_t container = id_container(file->id);
    uint32_t first = (uint32_t)(offset / file->block_bytes);
    uint32_t last = (uint32_t)((offset + bytes - 1) / file->block_bytes);

    out->count = 0;
    if (load->replication > 1) {
        find_holders(filling, container, first, last, out);
        return out->count >= load->replication ? 0 : load->replication - out->count;
    }
    for (uint32_t i = first; i <= last; i++) {
        if (!is_cached(filling, id_block(container, i))) {
            return 1;
        }
    }
    return 0;
}

/* Return the batch size. It is smaller with a bandwidth limit, to smooth the rate, and with small
 * caches, to fill them evenly. */
static uint64_t batch_bytes_max(const struct load *load)
{
    uint64_t bytes = load->workers.capacity_min_bytes / CACHE_PART;

    if (load->bandwidth > 0 && load->bandwidth < bytes) {
        bytes = load->bandwidth;
    }
    return bytes > BATCH_BYTES ? BATCH_BYTES : bytes < BATCH_BYTES_MIN ? BATCH_BYTES_MIN : bytes;
}

static bool is_full(const struct load_batch *batch)
{
    return batch->count == BATCH_FILES || batch->bytes >= batch_bytes_max(batch->load) ||
           batch->done.looked >= VISITED_MAX || batch->done.part_of != 0;
}

/* Return true if a piece can join @batch. All pieces of a batch go to the same workers. */
static bool fits(const struct load_batch *batch, int64_t mount_id, unsigned copies,
                 const struct load_holders *holders)
{
    return batch->count == 0 || (batch->mount_id == mount_id && batch->copies == copies &&
                                 batch->holders.count == holders->count &&
                                 memcmp(batch->holders.ids, holders->ids,
                                        holders->count * sizeof(holders->ids[0])) == 0);
}

static struct load_piece *new_piece(struct filling *filling, const struct inode_view *file,
                                    const char *path, const char *uri)
{
    size_t path_bytes = strlen(path) + 1, uri_bytes = strlen(uri) + 1;
    struct load_piece *piece = malloc(sizeof(*piece) + path_bytes + uri_bytes);
    char *texts = (char *)(piece + 1);

    if (piece == NULL) {
        return NULL;
    }
    memcpy(texts, path, path_bytes);
    memcpy(texts + path_bytes, uri, uri_bytes);
    arena_reset(filling->scratch);
    *piece = (struct load_piece){
        .file_id = file->id,
        .file_bytes = file->length_bytes,
        .block_bytes = file->block_bytes,
        .content_hash = fingerprint_content_hash(namespace_fingerprint(file, filling->scratch)),
        .path = texts,
        .ufs_path = texts + path_bytes,
    };
    return piece;
}

/* A whole file, or its next piece. */
struct part {
    uint64_t offset, bytes;
    bool whole, last;
};

static struct part part_of(const struct load *load, const struct inode_view *file)
{
    uint64_t most = batch_bytes_max(load);
    struct part part = {.offset = load->walk.part_of == file->id ? load->walk.part_offset : 0};

    /* Use whole blocks: a block split across two workers is useless. */
    most =
        most < file->block_bytes ? file->block_bytes : most / file->block_bytes * file->block_bytes;
    part.offset = part.offset < file->length_bytes ? part.offset : 0;
    part.bytes = file->length_bytes - part.offset;
    part.bytes = part.bytes < most ? part.bytes : most;
    part.last = part.offset + part.bytes == file->length_bytes;
    part.whole = part.last && part.offset == 0;
    return part;
}

static bool add_piece(struct filling *filling, const struct inode_view *file, const char *path,
                      const struct mount_view *mount, const char *ufs_path, const struct part *part)
{
    struct load_batch *batch = filling->batch;
    char uri[2 * PATH_MAX];
    struct load_piece *piece;

    if (!ufs_full_path(mount->ufs_uri, ufs_path, uri, sizeof(uri))) {
        note_failure(batch, path, "its UFS path is too long", file->length_bytes);
        return true;
    }
    piece = new_piece(filling, file, path, uri);
    if (piece == NULL) {
        filling->memory_short = true;
        return false;
    }
    piece->offset_bytes = part->offset;
    piece->bytes = part->bytes;
    piece->blocks = (uint32_t)((part->offset + part->bytes) / file->block_bytes -
                               part->offset / file->block_bytes) +
                    (part->last && file->length_bytes % file->block_bytes != 0);
    batch->pieces[batch->count++] = piece;
    batch->bytes += part->bytes;
    return true;
}

/* Advance the walk past the file or to its next piece. Return true if the file is finished. */
static bool advance_walk(struct load *load, const struct inode_view *file, const struct part *part)
{
    struct load_walk *walk = &load->walk;

    walk->part_of = part->last ? 0 : file->id;
    walk->part_offset = part->last ? 0 : part->offset + part->bytes;
    return part->last;
}

static bool visit_to_load(void *context, const struct inode_view *file, const char *path,
                          const struct mount_view *mount, const char *ufs_path)
{
    struct filling *filling = context;
    struct load_batch *batch = filling->batch;
    struct load *load = batch->load;
    struct load_holders holders;
    struct alx_error refused;
    unsigned copies;

    if (is_full(batch)) {
        return false;
    }
    batch->done.looked++;
    if (!file->directory &&
        (file->link || !file->completed)) { /* its writer caches an incomplete file */
        return true;
    }
    if (permission_check(&load->caller, file,
                         file->directory ? PERMISSION_READ | PERMISSION_EXECUTE : PERMISSION_READ,
                         path, &refused) != ALX_OK) {
        note_failure(batch, path, refused.message, file->directory ? 0 : file->length_bytes);
        return true;
    }
    if (file->length_bytes == 0) {
        batch->done.files++;
        return true;
    }
    struct part part = part_of(load, file);
    if (!part.whole && (batch->count > 0 || batch->done.files + batch->done.files_failed > 0)) {
        return false; /* the piece needs its own batch */
    }
    copies = count_missing_replicas(filling, file, part.offset, part.bytes, &holders);
    if (copies > 0 && file->persistence != INODE_PERSISTED) {
        note_failure(batch, path,
                     file->persistence == INODE_LOST
                         ? "data lost: it was never persisted"
                         : "not persisted yet, and further replicas are loaded from the UFS",
                     file->length_bytes);
        return true;
    }
    if (copies > 0 && load->look_at_ms != 0) {
        note_failure(batch, path,
                     "it was loaded, and evicted again: not enough cache space for all files",
                     file->length_bytes);
        part.last = true; /* skip its other pieces */
        return advance_walk(load, file, &part);
    }
    if (copies > 0 && !fits(batch, mount->id, copies, &holders)) {
        return false;
    }
    if (copies > 0) {
        batch->mount_id = mount->id;
        batch->copies = copies;
        batch->holders = holders;
        if (!add_piece(filling, file, path, mount, ufs_path, &part)) {
            return false;
        }
    } else if (part.whole) {
        batch->done.files++;
    }
    if (!part.whole) {
        batch->done.part_of = file->id;
        batch->done.last_part = part.last;
    }
    return advance_walk(load, file, &part);
}

/* Return the space needed for all replicas of a file. Replicas on ineligible workers count and need
 * no space. */
static uint64_t bytes_to_place(struct filling *filling, const struct inode_view *file)
{
    struct load *load = filling->batch->load;
    uint64_t bytes = load->replication * file->length_bytes;

    for (uint32_t i = 0; load->workers.others && i < file->block_count; i++) {
        uint64_t left = file->length_bytes - i * file->block_bytes;
        size_t count, elsewhere = 0;
        Alluxio__Grpc__BlockLocation **at =
            locate_block(filling, id_block(id_container(file->id), i), &count);

        for (size_t j = 0; j < count && elsewhere < load->replication; j++) {
            elsewhere += load_workers_find(load, at[j]->workerid) == NULL;
        }
        bytes -= elsewhere * (left < file->block_bytes ? left : file->block_bytes);
    }
    return bytes;
}

static bool visit_to_count(void *context, const struct inode_view *file, const char *path,
                           const struct mount_view *mount, const char *ufs_path)
{
    struct filling *filling = context;
    struct load_batch *batch = filling->batch;
    struct load_holders holders;

    (void)mount;
    (void)ufs_path;
    if (batch->done.looked >= VISITED_MAX) {
        return false;
    }
    batch->done.looked++;
    if (file->directory || file->link || !file->completed ||
        !permission_has(&batch->load->caller, file, PERMISSION_READ)) {
        return true;
    }
    batch->done.files++;
    if (file->length_bytes > 0) {
        unsigned missing = count_missing_replicas(filling, file, 0, file->length_bytes, &holders);
        uint64_t all_bytes = bytes_to_place(filling, file);

        batch->done.bytes_once += file->length_bytes;
        batch->done.bytes_all += all_bytes;
        batch->done.bytes += missing * file->length_bytes;
        if (missing > 0) {
            load_space_note_file(batch->load, file, path, all_bytes);
        }
    }
    return true;
}

/* Roll the batch and the walk back to an earlier state. */
static void roll_back(struct load_batch *batch, const struct load_batch *before,
                      const struct load_walk *place)
{
    drop_pieces(batch, before->count);
    drop_failures(batch, before->done.failures);
    *batch = *before;
    batch->load->walk = *place;
}

/* Continue the walk with a memory-only read, retrying after a miss. */
static enum load_walk_end walk_on(struct filling *filling, struct alx_error *err)
{
    struct load_batch *batch = filling->batch;
    struct load *load = batch->load;
    struct namespace *ns = load->job->master->ns;
    const struct load_batch before = *batch;
    const struct load_walk place = load->walk;
    struct memory_read read = {0};
    enum load_walk_end end;

    do {
        roll_back(batch, &before, &place);
        memory_read_begin(&read, ns);
        end = load_walk_continue(
            &load->walk, ns, load->phase == LOAD_COUNTS ? visit_to_count : visit_to_load, filling);
    } while (memory_read_retry(&read));
    if (read.unread) { /* what seemed absent may exist */
        roll_back(batch, &before, &place);
        (void)namespace_fail_unread(err);
        return LOAD_WALK_STOPPED;
    }
    return end;
}

/* Load the listing of the walk's directory. UNAVAILABLE: its UFS is not responding. */
static enum alx_code enter_directory(struct load_batch *batch, struct alx_error *err)
{
    struct load *load = batch->load;
    enum alx_code code =
        load->means.list(load->means.context, load->walk.directory, load->force_sync, err);

    if (code == ALX_UNAVAILABLE) {
        return code;
    }
    if (code != ALX_OK && code != ALX_NOT_FOUND) { /* still load the known entries */
        note_failure(batch, load->walk.directory, err->message, 0);
    }
    alx_error_clear(err); /* the load continues */
    load->walk.listed = true;
    batch->done.looked++;
    return ALX_OK;
}

enum alx_code load_batch_fill(struct load_batch *batch, bool *out_ended, struct alx_error *err)
{
    struct load *load = batch->load;
    struct filling filling = {.batch = batch, .scratch = arena_new(SCRATCH_BYTES)};
    char cursor[LOAD_CURSOR_BYTES];
    enum load_walk_end end = LOAD_WALK_STOPPED;

    if (filling.scratch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    alx_error_clear(err);
    do {
        end = walk_on(&filling, err);
        if (filling.memory_short) {
            (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    } while (err->code == ALX_OK && end == LOAD_WALK_ENTERS && !job_is_stopping(load->job) &&
             enter_directory(batch, err) == ALX_OK && batch->done.looked < VISITED_MAX);
    arena_free(filling.scratch);
    *out_ended = end == LOAD_WALK_ENDED;
    load_walk_cursor(&load->walk, cursor);
    batch->cursor = strdup(cursor);
    batch->state = batch->count > 0 ? BATCH_READY : BATCH_DONE;
    return err->code;
}

/* --- Replies --- */

void load_piece_failed(struct load_batch *batch, size_t index, const struct alx_error *error)
{
    if (batch->verdicts == NULL) {
        batch->verdicts = calloc(batch->count, sizeof(*batch->verdicts));
    }
    if (batch->verdicts == NULL) {
        batch->error = *error; /* fail and retry the whole batch */
        return;
    }
    ALX_ASSERT(index < batch->count);
    free(batch->verdicts[index].message);
    batch->verdicts[index] =
        (struct load_piece_error){.code = error->code, .message = strdup(error->message)};
}

void load_batch_replied(struct load_batch *batch, const struct alx_error *error)
{
    struct job *job = batch->load->job;

    if (error != NULL) {
        batch->error = *error;
    }
    pthread_mutex_lock(&job->lock);
    list_push_back(&batch->load->answers, &batch->answer);
    job->has_work = true;
    pthread_cond_broadcast(&job->changed);
    pthread_mutex_unlock(&job->lock);
}

/* Return true if @code is worth a retry. */
static bool is_retryable(enum alx_code code)
{
    return code != ALX_NOT_FOUND && code != ALX_PERMISSION_DENIED && code != ALX_INVALID_ARGUMENT &&
           code != ALX_ABORTED && code != ALX_FAILED_PRECONDITION && code != ALX_UNIMPLEMENTED;
}

static void schedule_retry(struct load_batch *batch, uint64_t now_ms)
{
    uint64_t delay_ms = DELAY_MS;

    for (unsigned i = 1; i < batch->attempts && delay_ms < DELAY_MAX_MS; i++) {
        delay_ms *= 2;
    }
    batch->avoided_id = batch->worker_id;
    batch->due_ms = now_ms + delay_ms;
    batch->state = BATCH_READY;
}

void load_batch_give_up(struct load_batch *batch, const char *reason)
{
    for (size_t i = 0; i < batch->count; i++) {
        note_failure(batch, batch->pieces[i]->path, reason, batch->pieces[i]->bytes);
    }
    drop_pieces(batch, 0);
    batch->state = BATCH_DONE;
}

/* Sort the pieces by result. The batch keeps those that need more replicas. Move those to retry to
 * @again and return their number. */
static size_t sort_pieces(struct load_batch *batch, struct load_piece **again)
{
    size_t kept = 0, again_count = 0, count = batch->count;

    for (size_t i = 0; i < count; i++) {
        struct load_piece *piece = batch->pieces[i];
        const struct load_piece_error *verdict =
            batch->verdicts == NULL ? NULL : &batch->verdicts[i];

        if (verdict != NULL && verdict->code != ALX_OK) {
            if (is_retryable(verdict->code) && batch->attempts < ATTEMPTS_MAX) {
                again[again_count++] = piece;
                continue;
            }
            batch->load->outdated |= verdict->code == ALX_ABORTED;
            note_failure(batch, piece->path,
                         verdict->message == NULL ? "out of memory" : verdict->message,
                         piece->bytes);
            free(piece);
            continue;
        }
        batch->done.bytes += piece->bytes;
        batch->done.blocks += piece->blocks;
        if (batch->copies > 1) {
            batch->pieces[kept++] = piece;
        } else {
            batch->done.files += batch->done.part_of == 0;
            free(piece);
        }
    }
    drop_verdicts(batch, count);
    batch->count = kept;
    return again_count;
}

/* Prepare the loaded pieces for their next replica, on another worker. */
static void prepare_next_replica(struct load_batch *batch)
{
    struct load_holders *holders = &batch->holders;

    if (holders->count < sizeof(holders->ids) / sizeof(holders->ids[0])) {
        holders->ids[holders->count++] = batch->worker_id;
    }
    batch->copies--;
    batch->attempts = 0;
    batch->avoided_id = 0;
    batch->due_ms = 0;
    batch->state = BATCH_READY;
}

static struct load_batch *split_batch(const struct load_batch *batch, struct load_piece **pieces,
                                      size_t count)
{
    struct load_batch *rest = load_batch_new(batch->load);

    if (rest != NULL) {
        rest->mount_id = batch->mount_id;
        rest->copies = batch->copies;
        rest->holders = batch->holders;
        rest->attempts = batch->attempts;
        rest->worker_id = batch->worker_id;
        memcpy(rest->pieces, pieces, count * sizeof(*pieces));
        rest->count = count;
    }
    return rest;
}

/* Return true if a failed batch should be retried. Unavailable workers have a time limit; other
 * errors have an attempt limit. */
static bool may_retry(struct load_batch *batch, enum alx_code code, uint64_t now_ms)
{
    if (code != ALX_UNAVAILABLE) {
        return is_retryable(code) && batch->attempts < ATTEMPTS_MAX;
    }
    batch->unavailable_since_ms =
        batch->unavailable_since_ms == 0 ? now_ms : batch->unavailable_since_ms;
    return now_ms < batch->unavailable_since_ms + LOAD_UNAVAILABLE_MS;
}

void load_batch_settle(struct load_batch *batch, uint64_t now_ms, struct load_batch **out_rest)
{
    struct load_piece *again[BATCH_FILES];
    size_t again_count;

    *out_rest = NULL;
    batch->attempts +=
        batch->error.code != ALX_CANCELLED || batch->bandwidth == batch->load->bandwidth;
    if (batch->error.code != ALX_OK) {
        struct alx_error error = batch->error;

        alx_error_clear(&batch->error);
        drop_verdicts(batch, batch->count);
        if (may_retry(batch, error.code, now_ms)) {
            schedule_retry(batch, now_ms);
        } else {
            load_batch_give_up(batch, error.message);
        }
        return;
    }
    if (batch->unavailable_since_ms != 0) { /* attempts during the outage do not count */
        batch->unavailable_since_ms = 0;
        batch->attempts = 1;
    }
    again_count = sort_pieces(batch, again);
    if (batch->count > 0 && again_count > 0) {
        *out_rest = split_batch(batch, again, again_count);
    }
    if (*out_rest != NULL) {
        schedule_retry(*out_rest, now_ms);
        prepare_next_replica(batch);
    } else if (again_count > 0) { /* if the split ran out of memory, retry the loaded pieces too */
        memcpy(batch->pieces + batch->count, again, again_count * sizeof(*again));
        batch->count += again_count;
        schedule_retry(batch, now_ms);
    } else if (batch->count > 0) {
        prepare_next_replica(batch);
    } else {
        batch->state = BATCH_DONE;
    }
}
