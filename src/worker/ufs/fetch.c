/* A fetch claims runs of absent pages, starts a job for each in the mount's pool, and waits on the
 * claim of its first missing page, which may belong to another fetch. A job reads its run, checks
 * that the UFS file is still the cached version, and commits page by page. On error it ends the
 * claim, which fails all waiters.
 *
 * With an asynchronous UFS, the job only starts the read (start_async_read()), and a second job
 * commits the result (commit_async_read()). No page is committed before all have arrived, since
 * only the complete reply confirms the version. A slow run is therefore aborted and requested page
 * by page. */
#include "worker/ufs/fetch_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "common/base/trace.h"
#include "common/metrics/metrics.h"
#include "worker/ufs/fetch_rate.h"

/* Maximum size of one UFS request and one claim. */
#define RUN_BYTES_MAX (4u << 20)
#define TRACED_NS 1000000u /* shorter waits are not traced */
/* Number of claims that a fetch starts from its first missing page. */
#define RUNS_AHEAD 4u
#define READAHEAD_BYTES (8u << 20)
/* Disable readahead if a page takes this long. The link may be the bottleneck, and the awaited page
 * should get all of it. */
#define VERY_SLOW_PAGE_MS 30000u

enum alx_code fetcher_new(const struct fetcher_options *options, struct fetcher **out_fetcher,
                          struct alx_error *err)
{
    struct fetcher *fetcher = calloc(1, sizeof(*fetcher));

    if (fetcher == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "fetcher: out of memory");
    }
    fetcher->options = *options;
    fetcher->bytes_read = metric_counter("Worker.BytesReadUfsAll", "bytes read from all UFSs");
    fetcher->blocks_read = metric_counter("Worker.UfsReads", "read requests to all UFSs");
    *out_fetcher = fetcher;
    return ALX_OK;
}

void fetcher_free(struct fetcher *fetcher)
{
    free(fetcher);
}

/* --- One run of pages --- */

struct run {
    struct pool_job job;
    struct fetcher *fetcher;
    struct fetch_source *source; /* a reference; NULL for a verification run */
    struct page_claim claim;
    struct cache_facts cached; /* snapshot, valid while filling */
    /* For asynchronous reads. */
    struct inflight_limit_pass pass;
    struct ufs_read read;
    struct sink sink;
    struct page_pour *pour; /* if NULL, the data is collected in @data */
    uint8_t *data;
    struct fetch_rate fetch_rate;
};

/* Count a finished read of @got out of @bytes. A short read means that the UFS file changed. */
static enum alx_code check_read(struct run *run, enum alx_code code, size_t got, size_t bytes,
                                uint64_t offset_bytes, struct alx_error *err)
{
    metric_add(run->fetcher->blocks_read, 1);
    metric_add(run->fetcher->bytes_read, (int64_t)got);
    mount_count_read(run->source->mount, got);
    if (code == ALX_OK && got < bytes) {
        code = alx_fail(err, ALX_ABORTED,
                        "%s ends at byte %" PRIu64 " in the UFS, %" PRIu64 " were expected",
                        run->source->ufs_path, offset_bytes + got, offset_bytes + bytes);
    }
    if (code == ALX_ABORTED) {
        store_detach(run->claim.file, err->message);
    }
    return code;
}

static enum alx_code read_exact(struct run *run, struct ufs_reader *reader, uint8_t *data,
                                size_t bytes, uint64_t offset_bytes, struct alx_error *err)
{
    size_t got = 0;
    /* A file read in several pieces gains more from kernel readahead than the extra copy costs. */
    bool once = run->source->for_load || (offset_bytes == 0 && bytes == run->cached.length_bytes);
    enum alx_code code = once ? ufs_pread_once(reader, data, bytes, offset_bytes, &got, err)
                              : ufs_pread(reader, data, bytes, offset_bytes, &got, err);

    return check_read(run, code, got, bytes, offset_bytes, err);
}

/* Return the size of pages [first, first + count). */
static uint64_t pages_bytes(const struct run *run, uint32_t first, uint32_t count)
{
    uint64_t page_bytes = run->cached.page_bytes;

    ALX_ASSERT(count > 0);
    return (count - 1) * page_bytes +
           piece_length(run->cached.length_bytes, page_bytes, first + count - 1);
}

/* Commit pages [first, first + count), which were read into @buffer or run->pour. */
static enum alx_code commit_pages(struct run *run, struct ufs_reader *reader, uint32_t first,
                                  uint32_t count, const uint8_t *buffer, uint32_t *done,
                                  struct alx_error *err)
{
    uint64_t page_bytes = run->cached.page_bytes;
    /* Check after the read, so that a concurrent overwrite shows as a different hash. */
    enum alx_code code = fetch_source_check_reader(run->source, reader, run->claim.file, err);

    for (uint32_t i = 0; code == ALX_OK && i < count; i++) {
        if (run->pour != NULL) {
            store_keep_poured(run->pour, first + i);
        } else {
            code = store_write_page(&run->claim, first + i, buffer + i * page_bytes,
                                    (size_t)pages_bytes(run, first + i, 1), err);
        }
        *done += code == ALX_OK;
    }
    return code;
}

/* Read and commit pages with one request. */
static enum alx_code fill_pages(struct run *run, struct ufs_reader *reader, uint32_t first,
                                uint32_t count, uint8_t *buffer, uint32_t *done,
                                struct alx_error *err)
{
    enum alx_code code = read_exact(run, reader, buffer, (size_t)pages_bytes(run, first, count),
                                    first * (uint64_t)run->cached.page_bytes, err);

    return code == ALX_OK ? commit_pages(run, reader, first, count, buffer, done, err) : code;
}

static void unreserve_missing(struct run *run, uint32_t done)
{
    if (done < run->claim.count) {
        store_unreserve(run->claim.file,
                        pages_bytes(run, run->claim.first + done, run->claim.count - done));
    }
}

static enum alx_code fill_run(struct run *run, struct ufs_reader *reader, struct alx_error *err)
{
    struct cache_file *file = run->claim.file;
    uint8_t *buffer = NULL;
    uint32_t step = run->claim.count, done = 0;
    enum alx_code code = fetch_source_check_reader(run->source, reader, file, err);

    run->cached = cache_file_facts(file);
    if (code == ALX_OK) {
        code = store_reserve(file, pages_bytes(run, run->claim.first, run->claim.count), err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (ufs_reader_fd(reader) >= 0) {
        step = 1; /* local file: single pages stay in the CPU cache and arrive sooner */
    }
    buffer = io_memory_new((size_t)pages_bytes(run, run->claim.first,
                                               step < run->claim.count ? step : run->claim.count));
    if (buffer == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading from the UFS: out of memory");
    }
    for (uint32_t i = 0; code == ALX_OK && i < run->claim.count; i += step) {
        uint32_t count = run->claim.count - i < step ? run->claim.count - i : step;

        code = fill_pages(run, reader, run->claim.first + i, count, buffer, &done, err);
    }
    free(buffer);
    unreserve_missing(run, done);
    return code;
}

static void finish_run(struct run *run, const struct alx_error *error)
{
    store_claim_end(&run->claim, error);
    fetch_source_unref(run->source);
    free(run);
}

/* Sink callback. Runs on a UFS driver thread. */
static bool receive_bytes(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    struct run *run = container_of(sink, struct run, sink);
    struct fetch_rate_piece piece = {
        .offset_bytes = at, .length_bytes = bytes, .now_ms = clock_mono_ms(clock_real())};

    if (fetch_rate_note(&run->fetch_rate, piece)) {
        atomic_store(&run->source->page_ms, run->fetch_rate.page_ms);
    }
    if (run->fetch_rate.too_slow) {
        return false;
    }
    if (run->pour != NULL) {
        sink = store_pour_sink(run->pour);
        return sink->take(sink, at, data, bytes);
    }
    ALX_ASSERT(at + bytes <= run->read.length_bytes);
    memcpy(run->data + at, data, bytes);
    return true;
}

/* Finish an asynchronous read that succeeded or failed. Runs in the pool. */
static void commit_async_read(struct pool_job *job)
{
    struct run *run = container_of(job, struct run, job);
    struct inflight_limit *inflight_limit = mount_inflight_limit(run->source->mount);
    struct alx_error *err = &run->read.error;
    uint64_t bytes = run->pass.bytes;
    uint32_t done = 0;
    enum alx_code code = run->pour != NULL ? store_pour_end(run->pour, err) : ALX_OK;

    code = check_read(run, code != ALX_OK ? code : err->code, run->read.read_bytes,
                      run->read.length_bytes, run->read.offset_bytes, err);
    if (code == ALX_OK) {
        code = commit_pages(run, run->read.reader, run->claim.first, run->claim.count, run->data,
                            &done, err);
    }
    free(run->data);
    store_pour_free(run->pour);
    unreserve_missing(run, done);
    inflight_limit_leave(inflight_limit, bytes); /* first, to start queued reads early */
    /* Waiters on a run aborted for slowness retry instead of failing. */
    finish_run(run, code == ALX_OK || run->fetch_rate.too_slow ? NULL : err);
}

/* Completion callback. Runs on a UFS driver thread. */
static void on_async_read_done(struct ufs_read *read)
{
    struct run *run = container_of(read, struct run, read);
    struct alx_error refused;

    run->job.run = commit_async_read;
    if (pool_submit(mount_pool(run->source->mount), &run->job, &refused) != ALX_OK) {
        read->error = refused; /* the worker is closing */
        commit_async_read(&run->job);
    }
}

static bool begin_read(struct inflight_limit_pass *pass)
{
    struct run *run = container_of(pass, struct run, pass);
    struct alx_error err;
    enum alx_code code;

    run->pour = store_pour_new(&run->claim);
    if (run->pour == NULL) {
        run->data = io_memory_new(run->read.length_bytes);
    }
    code = run->pour == NULL && run->data == NULL
               ? alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "reading from the UFS: out of memory")
               : ufs_read_start(&run->read, &err);
    if (code != ALX_OK) {
        free(run->data);
        store_pour_free(run->pour);
        unreserve_missing(run, 0);
        finish_run(run, &err);
    }
    return code == ALX_OK;
}

/* Start an asynchronous read. The reply carries the version, so no prior check is needed. */
static enum alx_code start_async_read(struct run *run, struct ufs_reader *reader,
                                      struct alx_error *err)
{
    uint64_t bytes;
    enum alx_code code;

    run->cached = cache_file_facts(run->claim.file);
    bytes = pages_bytes(run, run->claim.first, run->claim.count);
    code = store_reserve(run->claim.file, bytes, err);
    if (code != ALX_OK) {
        return code;
    }
    run->sink.take = receive_bytes;
    run->fetch_rate =
        (struct fetch_rate){.page_bytes = run->cached.page_bytes, .length_bytes = bytes};
    run->read = (struct ufs_read){
        .reader = reader,
        .sink = &run->sink,
        .length_bytes = (size_t)bytes,
        .offset_bytes = run->claim.first * (uint64_t)run->cached.page_bytes,
        .done = on_async_read_done,
    };
    run->pass = (struct inflight_limit_pass){.bytes = bytes, .begin = begin_read};
    inflight_limit_enter(mount_inflight_limit(run->source->mount), &run->pass);
    return ALX_OK;
}

static void run_fill(struct pool_job *job)
{
    struct run *run = container_of(job, struct run, job);
    struct ufs_reader *reader;
    struct alx_error err = {0};
    enum alx_code code = fetch_source_open(run->source, &reader, &err);

    if (code == ALX_OK && mount_inflight_limit(run->source->mount) != NULL) {
        code = start_async_read(run, reader, &err);
        if (code == ALX_OK) {
            return;
        }
    } else if (code == ALX_OK) {
        code = fill_run(run, reader, &err);
    }
    finish_run(run, code == ALX_OK ? NULL : &err);
}

static void run_verify(struct pool_job *job)
{
    struct run *run = container_of(job, struct run, job);
    struct alx_error err = {0};

    finish_run(run, store_verify(&run->claim, &err) == ALX_OK ? NULL : &err);
}

static void run_lookup(struct pool_job *job)
{
    struct run *run = container_of(job, struct run, job);
    struct mount *mount = NULL;
    struct alx_error err = {0};
    enum alx_code code = fetch_source_mount(run->source, &mount, &err);

    if (code == ALX_OK) {
        run->job.run = run_fill;
        code = pool_submit(mount_pool(mount), &run->job, &err);
    }
    if (code != ALX_OK) {
        finish_run(run, &err);
    }
}

static void submit_run(struct run *run)
{
    struct mount *mount = NULL;
    struct pool *pool;
    struct alx_error err = {0};

    if (run->source == NULL) {
        run->job.run = run_verify;
        pool = run->fetcher->options.disk_pool;
    } else {
        mount = fetch_source_mount_if_known(run->source);
        run->job.run = mount != NULL ? run_fill : run_lookup;
        pool = mount != NULL ? mount_pool(mount) : run->fetcher->options.lookup_pool;
    }
    if (pool_submit(pool, &run->job, &err) != ALX_OK) {
        finish_run(run, &err);
    }
}

static bool is_slower(const struct fetch_source *source, uint64_t page_ms)
{
    return source != NULL && atomic_load(&source->page_ms) >= page_ms;
}

/* Claim the next run to fetch or verify from @page. Return NULL if the page is ready, claimed, or
 * has no source. */
static struct run *claim_run(struct fetcher *fetcher, struct cache_file *file,
                             struct fetch_source *source, uint32_t page, uint32_t count)
{
    uint32_t most = RUN_BYTES_MAX / cache_file_facts(file).page_bytes;
    struct run *run = calloc(1, sizeof(*run));
    bool claimed;

    if (run == NULL) {
        return NULL;
    }
    most = most == 0 || is_slower(source, FETCH_RATE_SLOW_PAGE_MS) ? 1 : most;
    most = most < count ? most : count;
    run->fetcher = fetcher;
    claimed = store_claim(file, PAGE_UNVERIFIED, page, most, &run->claim);
    if (!claimed && source != NULL) {
        claimed = store_claim(file, PAGE_ABSENT, page, most, &run->claim);
        run->source = claimed ? fetch_source_ref(source) : NULL;
    }
    if (!claimed) {
        free(run);
        return NULL;
    }
    return run;
}

uint64_t fetch_readahead_bytes(struct fetch_source *source, uint64_t read_bytes)
{
    struct mount *mount = source != NULL ? fetch_source_mount_if_known(source) : NULL;
    struct inflight_limit *inflight_limit = mount != NULL ? mount_inflight_limit(mount) : NULL;
    uint64_t most = inflight_limit != NULL ? inflight_limit->bytes_max / 2 : 0;
    uint64_t bytes = read_bytes < most ? read_bytes : most;

    return bytes > READAHEAD_BYTES ? bytes : READAHEAD_BYTES;
}

void fetch_readahead(struct fetcher *fetcher, struct cache_file *file, struct fetch_source *source,
                     uint32_t first, uint32_t count)
{
    uint32_t page_count = cache_file_facts(file).page_count;
    uint32_t end = first + count < page_count ? first + count : page_count;

    for (uint32_t page = first; page < end && !is_slower(source, VERY_SLOW_PAGE_MS);) {
        struct run *run = claim_run(fetcher, file, source, page, end - page);

        if (run != NULL) {
            page += run->claim.count;
            submit_run(run);
        } else {
            page++;
        }
    }
}

/* --- Fetches --- */

static void step(struct fetch *fetch);

/* Complete a fetch. The callback runs on the thread that delivered the last page. */
static void end_fetch(struct fetch *fetch, const struct alx_error *error)
{
    uint64_t waited_ns = clock_elapsed(clock_mono_ns(clock_real()), fetch->began_ns);
    uint64_t before = trace_set_request(fetch->trace);

    if (waited_ns >= TRACED_NS) {
        trace_take_waits(NULL); /* this thread's waits are included in waited_ns */
        trace_waited(TRACE_STORE, waited_ns);
    }
    fetch->done(fetch, error); /* may free @fetch */
    (void)trace_set_request(before);
}

static void page_waited(struct page_waiter *waiter, const struct alx_error *error)
{
    struct fetch *fetch = container_of(waiter, struct fetch, waiter);

    if (error != NULL) {
        end_fetch(fetch, error);
    } else {
        step(fetch);
    }
}

static void step(struct fetch *fetch)
{
    struct alx_error err = {0};

    fetch->waiter.done = page_waited;
    for (unsigned tries = 0; tries < 1000; tries++) {
        uint32_t end = fetch->first + fetch->count;
        uint32_t page = store_first_not_ready(fetch->file, fetch->first, fetch->count);
        struct run *run;

        if (page == end) {
            end_fetch(fetch, NULL);
            return;
        }
        run = claim_run(fetch->fetcher, fetch->file, fetch->source, page, end - page);
        if (run != NULL) {
            /* We own the claim, so the wait succeeds, and it starts before the job. The fetch may
             * complete once the run is submitted, so use only local copies after that. */
            struct fetcher *fetcher = fetch->fetcher;
            struct cache_file *file = fetch->file;
            struct fetch_source *source =
                fetch->source != NULL ? fetch_source_ref(fetch->source) : NULL;
            uint32_t next = page + run->claim.count;
            uint32_t ahead = run->claim.count * (RUNS_AHEAD - 1);

            store_ref(file);
            bool waits = store_wait(file, page, &fetch->waiter);
            ALX_ASSERT(waits);
            submit_run(run);
            if (next < end) {
                fetch_readahead(fetcher, file, source, next,
                                end - next < ahead ? end - next : ahead);
            }
            fetch_source_unref(source);
            store_put(file);
            return;
        }
        if (store_wait(fetch->file, page, &fetch->waiter)) {
            return;
        }
        if (fetch->source == NULL && store_page_state(fetch->file, page) == PAGE_ABSENT) {
            (void)alx_fail(&err, ALX_NOT_FOUND,
                           "page %u of file %" PRIu64 " is neither cached nor in a UFS", page,
                           cache_file_facts(fetch->file).file_id);
            end_fetch(fetch, &err);
            return;
        }
        /* The page state changed between the checks: retry. */
    }
    (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "file %" PRIu64 ": no memory for a fetch",
                   cache_file_facts(fetch->file).file_id);
    end_fetch(fetch, &err);
}

void fetch_start(struct fetch *fetch)
{
    fetch->trace = trace_request();
    fetch->began_ns = clock_mono_ns(clock_real());
    step(fetch);
}

struct waiting_fetch {
    struct fetch fetch;
    pthread_mutex_t lock;
    pthread_cond_t wake;
    bool done;
    struct alx_error error;
};

static void fetch_done(struct fetch *fetch, const struct alx_error *error)
{
    struct waiting_fetch *waiting = container_of(fetch, struct waiting_fetch, fetch);

    (void)pthread_mutex_lock(&waiting->lock);
    if (error != NULL) {
        waiting->error = *error;
    }
    waiting->done = true;
    (void)pthread_cond_signal(&waiting->wake);
    (void)pthread_mutex_unlock(&waiting->lock);
}

enum alx_code fetch_pages(struct fetcher *fetcher, struct cache_file *file,
                          struct fetch_source *source, struct page_range pages,
                          struct alx_error *err)
{
    struct waiting_fetch waiting = {
        .fetch = {.fetcher = fetcher,
                  .file = file,
                  .source = source,
                  .first = pages.first,
                  .count = pages.count,
                  .done = fetch_done},
    };

    (void)pthread_mutex_init(&waiting.lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&waiting.wake, NULL);
    fetch_start(&waiting.fetch);
    (void)pthread_mutex_lock(&waiting.lock);
    while (!waiting.done) {
        (void)pthread_cond_wait(&waiting.wake, &waiting.lock);
    }
    (void)pthread_mutex_unlock(&waiting.lock);
    (void)pthread_cond_destroy(&waiting.wake);
    (void)pthread_mutex_destroy(&waiting.lock);
    if (waiting.error.code != ALX_OK) {
        *err = waiting.error;
    }
    return waiting.error.code;
}

enum alx_code fetch_block(struct fetcher *fetcher, struct cache_file *file,
                          struct fetch_source *source, uint32_t sequence, struct alx_error *err)
{
    struct cache_facts cached = cache_file_facts(file);
    uint64_t page_bytes = cached.page_bytes;
    uint64_t length = piece_length(cached.length_bytes, cached.block_size_bytes, sequence);
    struct page_range pages = {
        .first = (uint32_t)(sequence * cached.block_size_bytes / page_bytes),
        .count = (uint32_t)((length + page_bytes - 1) / page_bytes),
    };

    return fetch_pages(fetcher, file, source, pages, err);
}

bool fetch_run_inline(struct fetcher *fetcher, struct cache_file *file, struct fetch_source *source,
                      struct fetch_inline *out)
{
    struct run run = {.fetcher = fetcher, .source = source};
    struct mount *mount = fetch_source_mount_if_known(source);
    struct ufs_reader *reader;

    if ((mount != NULL && mount_inflight_limit(mount) != NULL) ||
        !store_claim(file, PAGE_ABSENT, 0, UINT32_MAX, &run.claim)) {
        return false;
    }
    out->error = (struct alx_error){0};
    out->code = fetch_source_open(source, &reader, &out->error);
    if (out->code == ALX_OK) {
        out->code = fill_run(&run, reader, &out->error);
    }
    store_claim_end(&run.claim, out->code == ALX_OK ? NULL : &out->error);
    return true;
}

/* --- Bypassing the cache --- */

static enum alx_code read_direct(struct direct_read *read)
{
    struct ufs_reader *reader;
    struct fetcher *fetcher = read->source->fetcher;
    enum alx_code code = fetch_source_open(read->source, &reader, &read->error);

    if (code == ALX_OK) {
        code = ufs_pread(reader, read->data, read->length_bytes, read->offset_bytes,
                         &read->read_bytes, &read->error);
    }
    if (code == ALX_OK && read->same_as != NULL) {
        code = fetch_source_check_reader(read->source, reader, read->same_as, &read->error);
        if (code == ALX_ABORTED && read->error.posix == ESTALE) {
            /* The reader bypasses a full cache, so its original cache file is often evicted. */
            alx_error_clear(&read->error);
            code = ALX_OK;
        }
    }
    if (code == ALX_OK) {
        metric_add(fetcher->blocks_read, 1);
        metric_add(fetcher->bytes_read, (int64_t)read->read_bytes);
        mount_count_read(read->source->mount, read->read_bytes);
    }
    return code;
}

static void run_direct(struct pool_job *job)
{
    struct direct_read *read = container_of(job, struct direct_read, job);

    (void)read_direct(read); /* the result is in read->error */
    read->done(read);
}

static void run_direct_lookup(struct pool_job *job)
{
    struct direct_read *read = container_of(job, struct direct_read, job);
    struct mount *mount = NULL;
    enum alx_code code = fetch_source_mount(read->source, &mount, &read->error);

    if (code == ALX_OK) {
        read->job.run = run_direct;
        code = pool_submit(mount_pool(mount), &read->job, &read->error);
    }
    if (code != ALX_OK) {
        read->done(read);
    }
}

void direct_read_start(struct direct_read *read)
{
    struct mount *mount = fetch_source_mount_if_known(read->source);
    struct pool *pool =
        mount != NULL ? mount_pool(mount) : read->source->fetcher->options.lookup_pool;

    alx_error_clear(&read->error);
    read->read_bytes = 0;
    read->job.run = mount != NULL ? run_direct : run_direct_lookup;
    if (pool_submit(pool, &read->job, &read->error) != ALX_OK) {
        read->done(read);
    }
}
