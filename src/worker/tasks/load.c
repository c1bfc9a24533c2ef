#include "worker/tasks/load.h"

#include <inttypes.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/limits.h"

#define INLINE_BYTES (1u << 20) /* files up to this size are fetched inline */
#define PAUSE_NS (50l * 1000 * 1000)
#define STEPS_A_SECOND 10u /* when the bandwidth is limited */

static void load_unref(struct load *load);

/* Release a piece and report its result. @error is NULL if it is cached. */
static void release_piece(struct load_piece *piece, const struct alx_error *error)
{
    struct load *load = piece->load;
    struct alx_error ignored; /* a later read reports it */
    int fd;

    if (load->prefetch &&
        error == NULL) { /* open it for the fast path, store_open_complete_handle() */
        (void)!cache_file_fd(piece->file, &fd, &ignored);
    }
    store_put(piece->file);
    fetch_source_unref(piece->source);
    load->ended(load, (size_t)(piece - load->pieces), error);
}

static void end_piece(struct load_piece *piece, const struct alx_error *error)
{
    release_piece(piece, error);
    load_unref(piece->load);
}

static bool may_wait(struct load *load)
{
    return !load->prefetch && !load->is_over(load) &&
           clock_mono_ms(clock_real()) < load->space_until_ms;
}

/* Return false if the file alone fills its directory, so that eviction cannot help. */
static bool could_fit(const struct load_piece *piece)
{
    struct cache_facts cached = cache_file_facts(piece->file);

    return cached.dir == NULL || cached.used_bytes + piece->length_bytes <= cached.dir->quota_bytes;
}

static void piece_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct load_piece *piece = container_of(fetch, struct load_piece, fetch);

    piece->refused = error != NULL && error->code == ALX_RESOURCE_EXHAUSTED &&
                     may_wait(piece->load) && could_fit(piece);
    if (piece->refused) {
        load_unref(piece->load);
    } else {
        end_piece(piece, error);
    }
}

static bool is_valid_piece(const struct load_piece *piece)
{
    const struct file_facts *facts = &piece->facts;

    return facts->file_id <= INT64_MAX && id_is_file(facts->file_id) &&
           facts->length_bytes <= LIMIT_FILE_BYTES && facts->block_size_bytes > 0 &&
           facts->block_size_bytes <= LIMIT_BLOCK_BYTES && facts->ufs_path != NULL &&
           piece->length_bytes > 0 && piece->offset_bytes < facts->length_bytes &&
           piece->length_bytes <= facts->length_bytes - piece->offset_bytes;
}

/* Sleep before a retry; the failed reservation has woken the evictor. Return false to give up. */
static bool wait_for_space(struct load *load)
{
    struct timespec pause = {.tv_nsec = PAUSE_NS};

    if (!may_wait(load)) {
        return false;
    }
    (void)nanosleep(&pause, NULL); /* an early wakeup is harmless */
    return true;
}

/* Wait until the bandwidth covers all earlier requests, then charge @bytes. Return false if the
 * load was cancelled. */
static bool throttle(struct load *load, uint64_t bytes)
{
    struct timespec pause = {.tv_nsec = PAUSE_NS};
    uint64_t due_ms = load->began_ms + load->paced_bytes * 1000 / load->bandwidth_bytes;

    while (clock_mono_ms(clock_real()) < due_ms && !load->is_over(load)) {
        (void)nanosleep(&pause, NULL); /* an early wakeup is harmless */
    }
    load->paced_bytes += bytes;
    return !load->is_over(load);
}

/* Prefetch the piece in paced steps, and wait until the last step is due. Return false if the load
 * was cancelled. */
static bool pace_piece(struct load_piece *piece)
{
    struct load *load = piece->load;
    uint64_t page_bytes = cache_file_facts(piece->file).page_bytes;
    uint64_t pages = load->bandwidth_bytes / STEPS_A_SECOND / page_bytes + 1;
    uint64_t at = piece->offset_bytes, end = at + piece->length_bytes;

    for (; end - at > pages * page_bytes; at += pages * page_bytes) {
        if (!throttle(load, pages * page_bytes)) {
            return false;
        }
        fetch_readahead(load->worker->fetcher, piece->file, piece->source,
                        (uint32_t)(at / page_bytes), (uint32_t)pages);
    }
    return throttle(load, end - at);
}

/* Retry the pieces that found no space. Runs in the mount's pool; one thread waits for all. */
static void fetch_refused(struct pool_job *job)
{
    struct load *load = container_of(job, struct load, job);

    (void)wait_for_space(load); /* if time is up, this is the last attempt */
    atomic_store(&load->running, 1);
    for (size_t i = 0; i < load->count; i++) {
        if (load->pieces[i].refused) {
            atomic_fetch_add(&load->running, 1);
            fetch_start(&load->pieces[i].fetch);
        }
    }
    load_unref(load);
}

static void load_unref(struct load *load)
{
    struct alx_error err = {0};
    bool refused = false;

    if (atomic_fetch_sub(&load->running, 1) > 1) {
        return;
    }
    for (size_t i = 0; i < load->count; i++) {
        refused = refused || load->pieces[i].refused;
    }
    load->job.run = fetch_refused;
    if (refused && pool_submit(load->pool, &load->job, &err) == ALX_OK) {
        return;
    }
    for (size_t i = 0; i < load->count; i++) {
        if (load->pieces[i].refused) {
            release_piece(&load->pieces[i], &err);
        }
    }
    load->done(load, NULL);
}

/* Fetch a small file on this thread. Return false if it needs fetch_start() instead. */
static bool fetch_small_file(struct load_piece *piece)
{
    struct fetch_inline inlined;

    do {
        if (!fetch_run_inline(piece->load->worker->fetcher, piece->file, piece->source, &inlined)) {
            return false;
        }
    } while (inlined.code == ALX_RESOURCE_EXHAUSTED && wait_for_space(piece->load));
    end_piece(piece, inlined.code == ALX_OK ? NULL : &inlined.error);
    return true;
}

static enum alx_code open_piece(struct load_piece *piece, struct alx_error *err)
{
    struct load *load = piece->load;
    struct store *store = load->worker->store;
    const struct file_facts *facts = &piece->facts;

    if (load->is_over(load)) {
        return alx_fail(err, ALX_CANCELLED, "the load was cancelled");
    }
    if (!is_valid_piece(piece)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "file %" PRIu64 ": %" PRIu64 " bytes from %" PRIu64 " on of %" PRIu64,
                        facts->file_id, piece->length_bytes, piece->offset_bytes,
                        facts->length_bytes);
    }
    /* Pieces in flight have not reserved their space yet, and several prefetches run at once. */
    if (load->prefetch && !store_has_spare(store, piece->length_bytes + load->coming_bytes / 2)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no spare space for file %" PRIu64,
                        facts->file_id);
    }
    piece->source = fetch_source_new(load->worker->fetcher, load->mount_id, facts->ufs_path,
                                     piece->content_hash);
    if (piece->source == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (store_obtain(store, facts, &piece->file, err) != ALX_OK) {
        return err->code;
    }
    if (load->prefetch) {
        store_mark_prefetched(piece->file);
    } else {
        fetch_source_is_for_load(piece->source);
        store_want(piece->file);
    }
    return ALX_OK;
}

static void begin_piece(struct load_piece *piece)
{
    struct alx_error err = {0};
    uint64_t page_bytes, end;

    if (open_piece(piece, &err) != ALX_OK) {
        end_piece(piece, &err);
        return;
    }
    if (piece->load->bandwidth_bytes > 0 && !pace_piece(piece)) {
        (void)alx_fail(&err, ALX_CANCELLED, "the load was cancelled");
        end_piece(piece, &err);
        return;
    }
    if (piece->facts.length_bytes <= INLINE_BYTES && fetch_small_file(piece)) {
        return;
    }
    page_bytes = cache_file_facts(piece->file).page_bytes;
    end = piece->offset_bytes + piece->length_bytes;
    piece->load->coming_bytes += piece->length_bytes;
    piece->fetch = (struct fetch){
        .fetcher = piece->load->worker->fetcher,
        .file = piece->file,
        .source = piece->source,
        .first = (uint32_t)(piece->offset_bytes / page_bytes),
        .done = piece_fetched,
    };
    piece->fetch.count = (uint32_t)((end + page_bytes - 1) / page_bytes) - piece->fetch.first;
    fetch_start(&piece->fetch);
}

/* Runs in the mount's pool. */
static void begin_pieces(struct pool_job *job)
{
    struct load *load = container_of(job, struct load, job);

    load->began_ms = clock_mono_ms(clock_real());
    load->space_until_ms = load->began_ms + worker_space_wait_ms(load->worker);
    atomic_store(&load->running, load->count + 1);
    for (size_t i = 0; i < load->count; i++) {
        load->pieces[i].load = load;
        load->pieces[i].refused = false;
        load->pieces[i].facts.mount_id = load->mount_id;
        begin_piece(&load->pieces[i]);
    }
    load_unref(load);
}

/* Runs in the lookup pool, since resolving the mount may call the master. */
static void find_mount(struct pool_job *job)
{
    struct load *load = container_of(job, struct load, job);
    struct mount *mount = NULL;
    struct alx_error err = {0};
    enum alx_code code = mount_get(load->worker->mounts, load->mount_id, &mount, &err);

    if (code == ALX_OK) {
        load->job.run = begin_pieces;
        load->pool = mount_pool(mount);
        code = pool_submit(load->pool, &load->job, &err);
    }
    if (code != ALX_OK) {
        load->done(load, &err);
    }
}

void load_start(struct load *load)
{
    struct alx_error err = {0};

    load->job.run = find_mount;
    if (pool_submit(load->worker->lookup_pool, &load->job, &err) != ALX_OK) {
        load->done(load, &err);
    }
}
