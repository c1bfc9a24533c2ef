#include "worker/tasks/scrubber.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/crc32c.h"
#include "common/base/ids.h"
#include "common/base/io_memory.h"
#include "common/base/latch.h"
#include "common/base/log.h"
#include "worker/tasks/cache_task.h"
#include "worker/tasks/content.h"

#define TICK_MS 250u
#define REST_TIMES 9u /* ratio of sleep time to read time */

struct scrubber {
    struct worker *worker;
    pthread_t thread;
    pthread_mutex_t lock; /* protects @stopping */
    pthread_cond_t wake;
    bool stopping;
    struct scrub walk;
    double budget_bytes;
};

/* --- Repair --- */

struct page_buffer {
    uint8_t *data;
    uint64_t bytes, capacity;
};

static enum alx_code take(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    struct page_buffer *page_buffer = context;

    if (bytes > page_buffer->capacity - page_buffer->bytes) {
        return alx_fail(err, ALX_INTERNAL, "the other worker sends more than was wanted");
    }
    memcpy(page_buffer->data + page_buffer->bytes, data, bytes);
    page_buffer->bytes += bytes;
    return ALX_OK;
}

struct claim_wait {
    struct page_waiter waiter;
    struct latch ended;
};

static void on_claim_end(struct page_waiter *waiter, const struct alx_error *error)
{
    (void)error; /* the page's state shows the result */
    latch_done(&container_of(waiter, struct claim_wait, waiter)->ended);
}

/* Claim an absent page, after any other claim on it has ended. Return false if the holder of such a
 * claim has stored the page. */
static bool claim_absent_page(struct cache_file *file, uint32_t page, struct page_claim *claim)
{
    while (!store_claim(file, PAGE_ABSENT, page, 1, claim)) {
        struct claim_wait wait = {.waiter.done = on_claim_end};

        if (store_page_state(file, page) != PAGE_ABSENT) {
            return false;
        }
        latch_init(&wait.ended, 1);
        if (store_wait(file, page, &wait.waiter)) {
            latch_wait(&wait.ended, 0);
        }
    }
    return true;
}

static enum alx_code store_repaired_page(const struct scrubbed *found,
                                         const struct page_buffer *page_buffer,
                                         struct alx_error *err)
{
    struct page_claim claim;
    enum alx_code code;

    if (crc32c(0, page_buffer->data, page_buffer->bytes) != found->crc) {
        return alx_fail(err, ALX_DATA_LOSS, "the other worker's copy differs");
    }
    if (!claim_absent_page(found->damaged, found->page, &claim)) {
        return ALX_OK; /* a reader or a replication task was faster */
    }
    code = store_reserve(found->damaged, page_buffer->bytes, err);
    if (code == ALX_OK) {
        code = store_write_page(&claim, found->page, page_buffer->data, page_buffer->bytes, err);
        if (code != ALX_OK) {
            store_unreserve(found->damaged, page_buffer->bytes);
        }
    }
    store_claim_end(&claim, code == ALX_OK ? NULL : err);
    return code;
}

static enum alx_code repair_from_worker(struct worker *worker, const struct scrubbed *found,
                                        struct alx_error *err)
{
    struct cache_facts facts = cache_file_facts(found->damaged);
    uint64_t offset = (uint64_t)found->page * facts.page_bytes;
    struct page_buffer page_buffer = {
        .capacity = piece_length(facts.length_bytes, facts.page_bytes, found->page)};
    struct remote_block block = {
        .block_id =
            id_block(id_container(facts.file_id), (uint32_t)(offset / facts.block_size_bytes)),
        .offset_bytes = offset % facts.block_size_bytes,
        .length_bytes = page_buffer.capacity,
        .take = take,
        .context = &page_buffer,
    };
    enum alx_code code;

    page_buffer.data = io_memory_new(page_buffer.capacity);
    if (page_buffer.data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "repairing a page: out of memory");
    }
    code = content_read_elsewhere(worker, &block, &page_buffer.bytes, err);
    if (code == ALX_OK) {
        code = store_repaired_page(found, &page_buffer, err);
    }
    free(page_buffer.data);
    return code;
}

static enum alx_code repair_from_ufs(struct worker *worker, const struct scrubbed *found,
                                     const struct file_info *info, struct alx_error *err)
{
    struct fetch_source *source =
        fetch_source_new(worker->fetcher, info->mount_id, info->ufs_path, info->content_hash);
    enum alx_code code;

    if (source == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "repairing a page: out of memory");
    }
    code = fetch_pages(worker->fetcher, found->damaged, source,
                       (struct page_range){.first = found->page, .count = 1}, err);
    fetch_source_unref(source);
    return code;
}

/* Refetch a corrupt page now, since clients with the file open read it directly. If this fails, the
 * next request fetches it. */
static void repair_page(struct worker *worker, const struct scrubbed *found)
{
    uint64_t file_id = cache_file_facts(found->damaged).file_id;
    struct file_info info;
    struct alx_error err = {0};
    enum alx_code code = master_client_file_info(worker->master, file_id, true, &info, &err);
    bool persisted = code == ALX_OK && info.persisted && info.ufs_path[0] != '\0';

    if (code == ALX_OK) {
        code = persisted ? repair_from_ufs(worker, found, &info, &err)
                         : repair_from_worker(worker, found, &err);
    }
    if (code == ALX_OK) {
        LOG_INFO("event=page_repaired file=%" PRIu64 " page=%u from=\"%s\"", file_id, found->page,
                 persisted ? "the under file system" : "another worker");
    } else {
        LOG_WARN("event=page_repair_failed file=%" PRIu64 " page=%u error=\"%s\"", file_id,
                 found->page, log_text(err.message));
    }
}

/* --- Scanning --- */

/* Scrub for up to @most_ms. Return the time spent. */
static uint64_t scrub_some(struct scrubber *scrubber, uint64_t most_ms)
{
    struct worker *worker = scrubber->worker;
    uint64_t began_ms = clock_mono_ms(clock_real()), spent_ms = 0;
    struct scrubbed found = {0};

    while (scrubber->budget_bytes > 0 && spent_ms < most_ms && !found.round) {
        store_scrub(worker->store, &scrubber->walk, &found);
        scrubber->budget_bytes -= (double)found.bytes;
        spent_ms = clock_elapsed(clock_mono_ms(clock_real()), began_ms);
        if (found.damaged != NULL) {
            repair_page(worker, &found);
            store_put(found.damaged);
            break; /* repair time is not counted */
        }
    }
    return spent_ms;
}

static bool wait_ms(struct scrubber *scrubber, uint64_t ms)
{
    uint64_t deadline_ns = cond_deadline_ns(ms);
    bool stopping;

    (void)pthread_mutex_lock(&scrubber->lock);
    while (!scrubber->stopping && cond_wait_until(&scrubber->wake, &scrubber->lock, deadline_ns)) {
    }
    stopping = scrubber->stopping;
    (void)pthread_mutex_unlock(&scrubber->lock);
    return !stopping;
}

static void *run_scrubber(void *context)
{
    struct scrubber *scrubber = context;
    struct worker *worker = scrubber->worker;
    uint64_t rest_ms = TICK_MS;

    (void)pthread_setname_np(pthread_self(), "scrubber"); /* only for debugging */
    while (wait_ms(scrubber, rest_ms)) {
        int64_t period_ms = conf_ms(worker->conf, CONF_ALLUXD_WORKER_SCRUB_PERIOD);
        double bytes = (double)store_total_usage(worker->store).used_bytes;

        if (period_ms <= 0) {
            rest_ms = TICK_MS;
            continue;
        }
        scrubber->budget_bytes += bytes * (double)rest_ms / (double)period_ms;
        if (scrubber->budget_bytes > bytes) {
            scrubber->budget_bytes = bytes; /* the disks cannot keep up */
        }
        rest_ms = REST_TIMES * scrub_some(scrubber, TICK_MS / REST_TIMES);
        rest_ms = rest_ms > TICK_MS ? rest_ms : TICK_MS;
    }
    return NULL;
}

enum alx_code scrubber_start(struct worker *worker, struct scrubber **out_scrubber,
                             struct alx_error *err)
{
    struct scrubber *scrubber = calloc(1, sizeof(*scrubber));
    int64_t period_ms = conf_ms(worker->conf, CONF_ALLUXD_WORKER_SCRUB_PERIOD);
    int error;

    if (scrubber == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "scrubber: out of memory");
    }
    scrubber->worker = worker;
    if (period_ms > 0) {
        /* Resume about where the scan would be without the restart. */
        uint64_t now_ms = (uint64_t)clock_wall_ms(clock_real());

        scrubber->walk.from = (double)(now_ms % (uint64_t)period_ms) / (double)period_ms;
    }
    (void)pthread_mutex_init(&scrubber->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&scrubber->wake, NULL);
    error = pthread_create(&scrubber->thread, NULL, run_scrubber, scrubber);
    if (error != 0) {
        free(scrubber);
        return alx_from_errno(err, error, "starting the scrubber");
    }
    *out_scrubber = scrubber;
    return ALX_OK;
}

void scrubber_stop(struct scrubber *scrubber)
{
    if (scrubber == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&scrubber->lock);
    scrubber->stopping = true;
    (void)pthread_cond_signal(&scrubber->wake);
    (void)pthread_mutex_unlock(&scrubber->lock);
    (void)pthread_join(scrubber->thread, NULL);
    (void)pthread_cond_destroy(&scrubber->wake);
    (void)pthread_mutex_destroy(&scrubber->lock);
    free(scrubber);
}
