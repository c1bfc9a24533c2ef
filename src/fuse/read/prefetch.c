/* A walk is an ordered list of upcoming items: files to fetch, and directories (or their
 * remainders) to list. A listed directory is replaced by its entries, so small directories can be
 * listed in parallel. The order is depth-first by name. A reader's order may differ slightly (a.b
 * before a/b); the window is wide enough for that. */
#include "fuse/read/prefetch.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/metrics/metrics.h"
#include "fuse/read/open_order.h"

#define WALKS_MAX 8u
#define RUN_MIN 4u /* opens in order that start a walk */
#define WINDOW_MIN 8u
#define WINDOW_BYTES_MIN (8u << 20)
#define WINDOW_BYTES_MAX (128u << 20)
#define CREDIT_MAX 32u
#define PAUSE_MAX 4096u
#define YOUNG_OPENS 64u
#define STALE_OPENS 4096u
#define THREADS_MAX 16u
#define LIST_ENTRIES 256u
#define FILE_BYTES_MAX (16u << 20) /* larger files rely on readahead within the file */
#define NEIGHBOUR_BYTES_MAX (1u << 20)
#define NEIGHBOURS_BYTES_MAX (8u << 20)
#define SHUFFLED_PAUSE_NS 10000000000ull /* a longer gap resets the count of opens */

struct item {
    struct pool_job job;
    struct list_node link;
    struct prefetch *prefetch;
    struct walk *walk;                /* NULL: the walk has dropped this item */
    struct node *node;                /* held */
    bool directory;                   /* to be listed; else a file to be fetched */
    uint64_t length_bytes;            /* of a file */
    char after[LIMIT_NAME_BYTES + 1]; /* directory: list the entries after this name */
    unsigned height;                  /* levels above the walk's starting directory */
    bool running;                     /* a directory is being listed */
    uint64_t opened_at;               /* walk->used when the file was requested */
};

/* Files for one request to the worker. */
struct batch {
    struct pool_job job;
    struct prefetch *prefetch;
    struct walk *walk; /* NULL: a batch of neighbors */
    uint64_t begun;    /* walk->begun, to detect reuse of the walk */
    uint64_t bytes;
    size_t count;
    struct alx_status *files[PREFETCH_BATCH_FILES];
    size_t node_count;                        /* nodes to open afterwards, even if already cached */
    struct node *nodes[PREFETCH_BATCH_FILES]; /* held */
};

struct walk {
    struct list_node coming; /* items, in order */
    struct list_node opened; /* files that are fetched or in flight, and not read yet */
    unsigned window, opened_count;
    uint64_t opened_bytes;
    uint64_t used, used_bytes; /* prefetched files and bytes that were read */
    unsigned height;           /* the highest level that the reader has reached */
    unsigned credit;           /* the walk ends at 0 */
    uint64_t begun, seen;      /* in units of order.opens; 0: the slot is free */
    pid_t reader;              /* the last thread that it served */
};

struct prefetch {
    struct prefetch_options options;
    struct pool *pool;
    struct metric *files_asked, *files_opened, *files_used;
    pthread_mutex_t lock; /* protects the rest; taken before node and open file locks */
    struct open_order order;
    struct walk walks[WALKS_MAX];
    uint64_t resume; /* no walk starts before order.opens reaches this */
    unsigned pause;  /* the last backoff, in opens */
    unsigned running;
    struct {
        uint64_t opens, last_ns; /* random opens of uncached files */
        uint64_t resume;         /* backoff, as for walks */
        unsigned pause;
    } shuffled;
    bool stopping;
};

/* --- Items and walks: under the lock --- */

static void free_item(struct item *item)
{
    node_unhold(item->prefetch->options.nodes, item->node);
    free(item);
}

/* Takes over the hold on @node. Return NULL if out of memory. */
static struct item *new_item(struct prefetch *prefetch, struct node *node, unsigned height)
{
    struct item *item = calloc(1, sizeof(*item));

    if (item == NULL) {
        node_unhold(prefetch->options.nodes, node);
        return NULL;
    }
    item->prefetch = prefetch;
    item->node = node;
    item->directory = true;
    item->height = height;
    return item;
}

/* A running item is freed by its job. */
static void drop_item(struct item *item)
{
    list_remove(&item->link);
    item->walk = NULL;
    if (!item->running) {
        free_item(item);
    }
}

static void drop_opened(struct walk *walk, struct item *item)
{
    walk->opened_count--;
    walk->opened_bytes -= item->length_bytes;
    drop_item(item);
}

/* End @walk. Back off exponentially if little of it was used. */
static void end_walk(struct prefetch *prefetch, struct walk *walk)
{
    list_for_each_safe (at, &walk->coming) {
        drop_item(container_of(at, struct item, link));
    }
    list_for_each_safe (at, &walk->opened) {
        drop_item(container_of(at, struct item, link));
    }
    walk->seen = 0;
    if (walk->used >= RUN_MIN) {
        prefetch->pause = RUN_MIN;
    } else if (prefetch->pause < PAUSE_MAX) {
        prefetch->pause *= 2;
    }
    prefetch->resume = prefetch->order.opens + prefetch->pause;
}

/* Penalize @walk for a misprediction. */
static void lose_credit(struct prefetch *prefetch, struct walk *walk)
{
    if (--walk->credit == 0) {
        end_walk(prefetch, walk);
    }
}

/* Queue the entries after @node in its directory, then those after each ancestor, up to the
 * root. */
static void begin_walk(struct prefetch *prefetch, struct walk *walk, struct node *node,
                       pid_t reader)
{
    char name[LIMIT_NAME_BYTES + 1];
    struct node *directory = node_parent(prefetch->options.nodes, node, name);

    *walk = (struct walk){.window = prefetch->options.files_max < WINDOW_MIN
                                        ? prefetch->options.files_max
                                        : WINDOW_MIN,
                          .credit = RUN_MIN,
                          .begun = prefetch->order.opens,
                          .seen = prefetch->order.opens,
                          .reader = reader};
    list_init(&walk->coming);
    list_init(&walk->opened);
    for (unsigned height = 0; directory != NULL; height++) {
        struct item *item = new_item(prefetch, directory, height);

        if (item == NULL) {
            break; /* the walk ends here */
        }
        item->walk = walk;
        memcpy(item->after, name, sizeof(name));
        list_push_back(&walk->coming, &item->link);
        directory = node_parent(prefetch->options.nodes, directory, name);
    }
}

/* --- Jobs --- */

static void run_fetch(struct pool_job *job);
static void run_list(struct pool_job *job);

/* Use a small window for higher levels until the reader gets there. */
static unsigned window_for(const struct walk *walk, const struct item *next)
{
    return next->height > walk->height && walk->window > WINDOW_MIN ? WINDOW_MIN : walk->window;
}

/* A batch is a quarter of the window, so that the reader has the rest while it is in flight. */
static unsigned batch_files(unsigned window)
{
    return window < 4 ? 1 : window / 4 < PREFETCH_BATCH_FILES ? window / 4 : PREFETCH_BATCH_FILES;
}

static bool fits_window(const struct walk *walk, const struct item *next, unsigned files)
{
    uint64_t bytes = walk->used_bytes < WINDOW_BYTES_MIN   ? WINDOW_BYTES_MIN
                     : walk->used_bytes > WINDOW_BYTES_MAX ? WINDOW_BYTES_MAX
                                                           : walk->used_bytes;

    return walk->opened_count + files <= window_for(walk, next) && walk->opened_bytes < bytes;
}

static bool is_window_full(const struct walk *walk, const struct item *next)
{
    return !fits_window(walk, next, batch_files(window_for(walk, next)));
}

static bool submit_job(struct prefetch *prefetch, struct pool_job *job,
                       void (*run)(struct pool_job *job))
{
    struct alx_error ignored; /* the reader then fetches the file itself */

    job->run = run;
    if (pool_submit(prefetch->pool, job, &ignored) != ALX_OK) {
        return false;
    }
    prefetch->running++;
    return true;
}

/* Add @node to the batch, unless it is cached or was already prefetched or opened. */
static void add_file(struct batch *batch, struct node *node)
{
    struct node_table *nodes = batch->prefetch->options.nodes;

    node_lock(nodes, node);
    if (!node->fetched && !node->granted && node->writer == NULL && node_status(node) != NULL &&
        alx_status_is_uncached(node_status(node))) {
        node->fetched = true;
        batch->bytes += node_status(node)->length_bytes;
        batch->files[batch->count++] = alx_status_ref(node_status(node));
    }
    node_unlock(nodes, node);
}

static void clear_batch(struct batch *batch)
{
    while (batch->count > 0) {
        alx_status_free(batch->files[--batch->count]);
    }
    while (batch->node_count > 0) {
        node_unhold(batch->prefetch->options.nodes, batch->nodes[--batch->node_count]);
    }
}

static struct item *next_item(struct walk *walk)
{
    return list_empty(&walk->coming) ? NULL : container_of(walk->coming.next, struct item, link);
}

/* Fetch the files at the front of the walk. Return false if out of memory or threads. */
static bool start_batch(struct prefetch *prefetch, struct walk *walk)
{
    struct batch *batch = calloc(1, sizeof(*batch));
    struct item *item = next_item(walk);
    unsigned files = batch_files(window_for(walk, item));

    if (batch == NULL) {
        return false;
    }
    *batch = (struct batch){.prefetch = prefetch, .walk = walk, .begun = walk->begun};
    for (; files > 0 && item != NULL && !item->directory && fits_window(walk, item, 1); files--) {
        add_file(batch, item->node);
        node_hold(prefetch->options.nodes, item->node);
        batch->nodes[batch->node_count++] = item->node;
        list_remove(&item->link);
        list_push_back(&walk->opened, &item->link);
        item->opened_at = walk->used;
        walk->opened_count++;
        walk->opened_bytes += item->length_bytes;
        item = next_item(walk);
    }
    if (submit_job(prefetch, &batch->job, run_fetch)) {
        return true;
    }
    clear_batch(batch);
    free(batch);
    return false;
}

static bool may_begin(const struct prefetch *prefetch, const struct walk *walk,
                      const struct item *next)
{
    return next != NULL && prefetch->running < THREADS_MAX &&
           prefetch->running <= walk->window / 2 && !is_window_full(walk, next);
}

/* Start fetches and listings. Files are fetched in order, only after all directories before them
 * are listed, so that the window holds the next files to be read. Directories are listed in
 * parallel, at most one window ahead. */
static void advance_walk(struct prefetch *prefetch, struct walk *walk)
{
    unsigned passed = 0;
    bool listing = false;

    while (may_begin(prefetch, walk, next_item(walk)) && !next_item(walk)->directory) {
        if (!start_batch(prefetch, walk)) {
            return;
        }
    }
    list_for_each (at, &walk->coming) {
        struct item *item = container_of(at, struct item, link);

        if (!may_begin(prefetch, walk, item) || passed >= walk->window) {
            break;
        }
        if (!item->directory) {
            passed++;
        } else if (!item->running) {
            if ((listing && item->after[0] != '\0') ||
                !submit_job(prefetch, &item->job, run_list)) {
                break;
            }
            item->running = true;
        }
        listing = true;
    }
}

static void advance_walks(struct prefetch *prefetch)
{
    for (unsigned i = 0; i < WALKS_MAX && !prefetch->stopping; i++) {
        struct walk *walk = &prefetch->walks[i];

        if (walk->seen != 0 && list_empty(&walk->coming) && list_empty(&walk->opened)) {
            walk->seen = 0; /* all was read */
        } else if (walk->seen != 0) {
            advance_walk(prefetch, walk);
        }
    }
}

static enum alx_code fetch_batch(struct batch *batch, struct alx_error *err)
{
    enum alx_code code = batch->count == 0 ? ALX_OK
                                           : alx_fs_prefetch(batch->prefetch->options.fs,
                                                             batch->files, batch->count, err);

    metric_add(batch->prefetch->files_asked, (int64_t)batch->count);
    if (code != ALX_OK) {
        LOG_DEBUG("event=prefetch_stopped error=\"%s\"", log_text(err->message));
    }
    return code;
}

/* Return the status with which to open @node. Return NULL if a reader will not need the worker, or
 * if the file is being written or was moved. */
static struct alx_status *status_to_open(struct node_table *nodes, struct node *node,
                                         uint32_t *out_version)
{
    struct alx_status *status = NULL;
    char path[PATH_BUFFER_BYTES];

    if (!node_path(nodes, node, path)) {
        return NULL;
    }
    node_lock(nodes, node);
    if (node->use->current == NULL && node->writer == NULL && node_status(node) != NULL &&
        !node_is_paged(node) && strcmp(node_status(node)->path, path) == 0) {
        status = alx_status_ref(node_status(node));
        *out_version = node->page_version;
    }
    node_unlock(nodes, node);
    return status;
}

/* Keep @file for the next open, unless the node has changed since @version. Takes ownership. */
static void keep_open(struct prefetch *prefetch, struct node *node, uint32_t version,
                      struct alx_file *file)
{
    const struct prefetch_options *options = &prefetch->options;
    struct open_file *opened;
    enum open_mode mode;
    bool usable;

    node_lock(options->nodes, node);
    usable = node->writer == NULL && node->page_version == version;
    node_unlock(options->nodes, node);
    if (!usable) {
        alx_file_cancel(file);
        return;
    }
    opened = open_files_add(options->opens, node, file, options->direct_io, &mode);
    if (opened == NULL) {
        return;
    }
    if (opened->file == file) { /* else a reader was faster */
        opened->prefetch = true;
        metric_add(prefetch->files_opened, 1);
    }
    open_files_release(options->opens, opened, mode);
}

/* Open the files of the batch that are fully cached. */
static void open_cached(struct batch *batch)
{
    const struct prefetch_options *options = &batch->prefetch->options;
    struct alx_status *statuses[PREFETCH_BATCH_FILES];
    struct alx_file *files[PREFETCH_BATCH_FILES];
    struct node *nodes[PREFETCH_BATCH_FILES];
    uint32_t versions[PREFETCH_BATCH_FILES];
    size_t count = 0;

    for (size_t i = 0; i < batch->node_count; i++) {
        nodes[count] = batch->nodes[i];
        statuses[count] = status_to_open(options->nodes, nodes[count], &versions[count]);
        count += statuses[count] != NULL;
    }
    alx_fs_open_cached(options->fs, statuses, count, files);
    for (size_t i = 0; i < count; i++) {
        if (files[i] != NULL) {
            keep_open(batch->prefetch, nodes[i], versions[i], files[i]);
        }
        alx_status_free(statuses[i]);
    }
}

static void run_fetch(struct pool_job *job)
{
    struct batch *batch = container_of(job, struct batch, job);
    struct prefetch *prefetch = batch->prefetch;
    struct walk *walk = batch->walk;
    struct alx_error err;
    enum alx_code code = fetch_batch(batch, &err);

    if (code == ALX_OK) {
        open_cached(batch);
    }
    clear_batch(batch);
    (void)pthread_mutex_lock(&prefetch->lock);
    prefetch->running--;
    if (code != ALX_OK && walk->seen != 0 && walk->begun == batch->begun) {
        walk->used = 0; /* count the walk as useless, to back off */
        end_walk(prefetch, walk);
    }
    advance_walks(prefetch);
    (void)pthread_mutex_unlock(&prefetch->lock);
    free(batch);
}

struct listing {
    const struct item *directory;
    struct list_node items;
    unsigned count;
    uint64_t asked_ns;
    char last[LIMIT_NAME_BYTES + 1];
};

static bool add_entry(void *context, const struct alx_status *status)
{
    struct listing *listing = context;
    const struct item *directory = listing->directory;
    struct node_table *nodes = directory->prefetch->options.nodes;
    struct item *item;
    struct node *node;

    listing->count++;
    (void)snprintf(listing->last, sizeof(listing->last), "%s", status->name);
    node_cache_listed(nodes, directory->node, status->name, status, listing->asked_ns);
    if (!status->folder && (!status->completed || status->link != NULL ||
                            status->length_bytes == 0 || status->length_bytes > FILE_BYTES_MAX)) {
        return true;
    }
    node = node_find(nodes, directory->node, status->name);
    item = node == NULL ? NULL : new_item(directory->prefetch, node, directory->height);
    if (item != NULL) {
        item->directory = status->folder;
        item->length_bytes = status->folder ? 0 : status->length_bytes;
        list_push_back(&listing->items, &item->link);
    }
    return true;
}

/* Insert the entries in place of their directory, or before its remainder. Needs the lock. */
static void expand_directory(struct prefetch *prefetch, struct item *directory,
                             struct listing *listing)
{
    for (struct list_node *at; (at = list_pop_front(&listing->items)) != NULL;) {
        struct item *entry = container_of(at, struct item, link);

        if (directory->walk == NULL) {
            free_item(entry);
        } else {
            entry->walk = directory->walk;
            list_push_back(&directory->link, &entry->link);
        }
    }
    if (directory->walk == NULL) {
        free_item(directory);
    } else if (listing->count == LIST_ENTRIES) {
        memcpy(directory->after, listing->last, sizeof(directory->after));
    } else {
        drop_item(directory);
    }
    advance_walks(prefetch);
}

static void run_list(struct pool_job *job)
{
    struct item *item = container_of(job, struct item, job);
    struct prefetch *prefetch = item->prefetch;
    struct listing listing = {.directory = item, .asked_ns = clock_mono_ns(clock_real())};
    struct alx_list_options options = {
        .sync_interval_ms = ALX_SYNC_DEFAULT,
        .start_after = item->after[0] == '\0' ? NULL : item->after,
        .count_max = LIST_ENTRIES,
    };
    char path[PATH_BUFFER_BYTES];
    struct alx_error err;
    enum alx_code code = ALX_NOT_FOUND;

    list_init(&listing.items);
    if (node_path(prefetch->options.nodes, item->node, path)) {
        code = alx_fs_list(prefetch->options.fs, path, &options, add_entry, &listing, &err);
    }
    (void)pthread_mutex_lock(&prefetch->lock);
    prefetch->running--;
    if (code != ALX_OK && code != ALX_NOT_FOUND && item->walk != NULL) {
        LOG_DEBUG("event=prefetch_stopped error=\"%s\"", log_text(err.message));
        end_walk(prefetch, item->walk); /* frees all items but this running one */
    }
    item->running = false;
    expand_directory(prefetch, item, &listing);
    (void)pthread_mutex_unlock(&prefetch->lock);
}

/* --- Random access: prefetch neighbors --- */

struct neighbours {
    struct batch batch;
    struct node *directory;          /* held */
    char name[LIMIT_NAME_BYTES + 1]; /* of the file being read */
    unsigned listed;
    uint64_t asked_ns;
};

static bool add_neighbour(void *context, const struct alx_status *status)
{
    struct neighbours *neighbours = context;
    struct node_table *nodes = neighbours->batch.prefetch->options.nodes;
    struct node *node;

    node_cache_listed(nodes, neighbours->directory, status->name, status, neighbours->asked_ns);
    if (status->length_bytes <= NEIGHBOUR_BYTES_MAX &&
        neighbours->batch.bytes < NEIGHBOURS_BYTES_MAX &&
        (node = node_find(nodes, neighbours->directory, status->name)) != NULL) {
        add_file(&neighbours->batch, node);
        node_unhold(nodes, node);
    }
    return ++neighbours->listed < PREFETCH_BATCH_FILES;
}

/* List the entries after the name, then wrap around to the start of the directory. */
static enum alx_code list_neighbours(struct neighbours *neighbours, struct alx_error *err)
{
    const struct prefetch_options *options = &neighbours->batch.prefetch->options;
    const char *const after[] = {neighbours->name, NULL};
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    if (!node_path(options->nodes, neighbours->directory, path)) {
        return alx_fail(err, ALX_NOT_FOUND, "the directory is gone");
    }
    for (unsigned i = 0; i < 2 && code == ALX_OK && neighbours->listed < PREFETCH_BATCH_FILES;
         i++) {
        const struct alx_list_options page = {.sync_interval_ms = ALX_SYNC_DEFAULT,
                                              .start_after = after[i],
                                              .count_max =
                                                  PREFETCH_BATCH_FILES - neighbours->listed};

        neighbours->asked_ns = clock_mono_ns(clock_real());
        code = alx_fs_list(options->fs, path, &page, add_neighbour, neighbours, err);
    }
    return code;
}

static void run_neighbours(struct pool_job *job)
{
    struct neighbours *neighbours = container_of(job, struct neighbours, batch.job);
    struct prefetch *prefetch = neighbours->batch.prefetch;
    struct alx_error ignored; /* readers will get the error themselves */
    bool fetched = alx_fs_can_prefetch(prefetch->options.fs) &&
                   !alx_fs_has_several_workers(prefetch->options.fs) &&
                   list_neighbours(neighbours, &ignored) == ALX_OK &&
                   fetch_batch(&neighbours->batch, &ignored) == ALX_OK;

    clear_batch(&neighbours->batch);
    node_unhold(prefetch->options.nodes, neighbours->directory);
    free(neighbours);
    (void)pthread_mutex_lock(&prefetch->lock);
    prefetch->running--;
    if (fetched) {
        prefetch->shuffled.pause = RUN_MIN;
    } else {
        prefetch->shuffled.pause *= prefetch->shuffled.pause < PAUSE_MAX ? 2 : 1;
        prefetch->shuffled.resume = prefetch->order.opens + prefetch->shuffled.pause;
    }
    advance_walks(prefetch);
    (void)pthread_mutex_unlock(&prefetch->lock);
}

/* Handle an unpredicted open of an uncached file. Needs the lock. */
static void note_shuffled(struct prefetch *prefetch, struct node *node)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct neighbours *neighbours;

    if (now_ns >= prefetch->shuffled.last_ns + SHUFFLED_PAUSE_NS) {
        prefetch->shuffled.opens = 0;
    }
    prefetch->shuffled.last_ns = now_ns;
    if (++prefetch->shuffled.opens <= PREFETCH_SHUFFLED_MIN ||
        prefetch->order.opens < prefetch->shuffled.resume || prefetch->running >= THREADS_MAX ||
        prefetch->stopping || (neighbours = calloc(1, sizeof(*neighbours))) == NULL) {
        return;
    }
    neighbours->batch.prefetch = prefetch;
    neighbours->directory = node_parent(prefetch->options.nodes, node, neighbours->name);
    if (neighbours->directory == NULL) {
        free(neighbours);
    } else if (!submit_job(prefetch, &neighbours->batch.job, run_neighbours)) {
        node_unhold(prefetch->options.nodes, neighbours->directory);
        free(neighbours);
    }
}

/* --- Tracking readers: under the lock --- */

static struct item *find_item(struct list_node *items, const struct node *node)
{
    list_for_each (at, items) {
        struct item *item = container_of(at, struct item, link);

        if (item->node == node) {
            return item;
        }
    }
    return NULL;
}

static void note_used(struct prefetch *prefetch, struct walk *walk, struct item *item)
{
    walk->used++;
    walk->used_bytes += item->length_bytes;
    walk->credit += walk->credit < CREDIT_MAX;
    walk->window += walk->window < prefetch->options.files_max;
    walk->height = item->height > walk->height ? item->height : walk->height;
    drop_opened(walk, item);
    /* Drop files that were prefetched long before this one: the reader has skipped them. */
    list_for_each_safe (at, &walk->opened) {
        item = container_of(at, struct item, link);
        if (walk->used - item->opened_at < 2ull * walk->window) {
            break;
        }
        drop_opened(walk, item);
        lose_credit(prefetch, walk);
        if (walk->seen == 0) {
            break;
        }
    }
}

/* Return true if a walk predicted this open, and update that walk. */
static bool match_prediction(struct prefetch *prefetch, const struct node *node, pid_t reader)
{
    for (unsigned i = 0; i < WALKS_MAX; i++) {
        struct walk *walk = &prefetch->walks[i];
        struct item *item;

        if (walk->seen == 0) {
            continue;
        }
        item = find_item(&walk->opened, node);
        if (item != NULL) {
            walk->seen = prefetch->order.opens;
            walk->reader = reader;
            note_used(prefetch, walk, item);
            return true;
        }
        item = find_item(&walk->coming, node);
        if (item != NULL) {
            bool passed_by = is_window_full(walk, item);

            walk->seen = prefetch->order.opens;
            walk->reader = reader;
            drop_item(item);
            if (passed_by) { /* it skipped the whole window, and is not merely faster */
                lose_credit(prefetch, walk);
            }
            return true;
        }
    }
    return false;
}

static bool is_listing(const struct walk *walk)
{
    return !list_empty(&walk->coming) &&
           container_of(walk->coming.next, struct item, link)->running;
}

static void note_miss(struct prefetch *prefetch, struct node *node, pid_t reader, unsigned run)
{
    struct walk *oldest = &prefetch->walks[0];
    bool young = false;

    for (unsigned i = 0; i < WALKS_MAX; i++) {
        struct walk *walk = &prefetch->walks[i];

        if (walk->seen != 0 && prefetch->order.opens - walk->seen > STALE_OPENS) {
            end_walk(prefetch, walk);
        } else if (walk->seen != 0 && walk->reader == reader && !is_listing(walk)) {
            lose_credit(prefetch, walk);
        }
        /* Try one new walk at a time: threads that share a file list need only one. */
        young = young || (walk->seen != 0 && walk->used == 0 &&
                          prefetch->order.opens - walk->begun < YOUNG_OPENS);
        oldest = walk->seen < oldest->seen ? walk : oldest;
    }
    if (run >= RUN_MIN && !young && prefetch->order.opens >= prefetch->resume) {
        if (oldest->seen != 0) {
            end_walk(prefetch, oldest);
        }
        begin_walk(prefetch, oldest, node, reader);
    }
}

static bool has_to_be_fetched(struct node_table *nodes, struct node *node)
{
    bool missing;

    node_lock(nodes, node);
    missing = !node->fetched && !node->granted && node_status(node) != NULL &&
              alx_status_is_uncached(node_status(node));
    node_unlock(nodes, node);
    return missing;
}

void prefetch_see_open(struct prefetch *prefetch, struct node *node, bool kept, pid_t reader)
{
    char path[PATH_BUFFER_BYTES];
    unsigned run;

    if (prefetch->options.files_max == 0 || !node_path(prefetch->options.nodes, node, path)) {
        return;
    }
    metric_add(prefetch->files_used, kept);
    (void)pthread_mutex_lock(&prefetch->lock);
    run = open_order_note(&prefetch->order, reader, path);
    if (!match_prediction(prefetch, node, reader) && !kept) {
        note_miss(prefetch, node, reader, run);
        if (run < RUN_MIN && has_to_be_fetched(prefetch->options.nodes, node)) {
            note_shuffled(prefetch, node);
        }
    }
    advance_walks(prefetch);
    (void)pthread_mutex_unlock(&prefetch->lock);
}

/* --- Lifecycle --- */

enum alx_code prefetch_new(const struct prefetch_options *options, struct prefetch **out_prefetch,
                           struct alx_error *err)
{
    struct prefetch *prefetch = calloc(1, sizeof(*prefetch));
    enum alx_code code;

    if (prefetch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "prefetch: out of memory");
    }
    prefetch->options = *options;
    prefetch->pause = prefetch->shuffled.pause = RUN_MIN;
    code = pool_new("fuse-ahead", THREADS_MAX, THREADS_MAX, &prefetch->pool, err);
    if (code != ALX_OK) {
        free(prefetch);
        return code;
    }
    (void)pthread_mutex_init(&prefetch->lock, NULL);
    prefetch->files_asked =
        metric_counter("Fuse.AheadFiles", "Files that the worker was asked to prefetch");
    prefetch->files_opened = metric_counter("Fuse.AheadOpens", "Files opened by prefetch");
    prefetch->files_used =
        metric_counter("Fuse.AheadOpensUsed", "Files opened by prefetch that a reader then used");
    *out_prefetch = prefetch;
    return ALX_OK;
}

void prefetch_free(struct prefetch *prefetch)
{
    if (prefetch == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&prefetch->lock);
    prefetch->stopping = true;
    for (unsigned i = 0; i < WALKS_MAX; i++) {
        if (prefetch->walks[i].seen != 0) {
            end_walk(prefetch, &prefetch->walks[i]);
        }
    }
    (void)pthread_mutex_unlock(&prefetch->lock);
    pool_free(prefetch->pool);
    (void)pthread_mutex_destroy(&prefetch->lock);
    free(prefetch);
}
