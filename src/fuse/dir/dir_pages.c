#include "fuse/dir/dir_pages.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/path.h"

#define PAGE_ENTRIES 1000u
#define FIRST_PAGE_ENTRIES 200u /* the reader waits for it; later pages are prefetched */

struct page {
    struct alx_status *entries[PAGE_ENTRIES];
    size_t count, count_max;
    uint64_t asked_ns;
    uint64_t before;                  /* the cookie before entries[0] */
    uint64_t first;                   /* the cookie after entries[0]; the rest are consecutive */
    bool at_end;                      /* this is the last page */
    char after[LIMIT_NAME_BYTES + 1]; /* the page starts after this name; "": first page */
};

struct dir_pages {
    struct alx_fs *fs;
    struct pool *pool;
    struct dir_cookies *dir_cookies;
    const struct alx_status *directory;
    struct page *current, *prefetch;
    bool begun;                   /* @current is valid */
    char path[PATH_BUFFER_BYTES]; /* path that @prefetch is fetched from */
    struct pool_job job;
    pthread_mutex_t lock; /* protects the two flags below while the job runs */
    pthread_cond_t done;
    bool running;
    bool ready; /* @prefetch holds the next page */
};

struct dir_pages *dir_pages_new(struct alx_fs *fs, struct pool *pool,
                                struct dir_cookies *dir_cookies, const struct alx_status *directory)
{
    struct dir_pages *pages = calloc(1, sizeof(*pages));

    if (pages != NULL) {
        pages->fs = fs;
        pages->pool = pool;
        pages->dir_cookies = dir_cookies;
        pages->directory = directory;
        (void)pthread_mutex_init(&pages->lock, NULL);
        (void)pthread_cond_init(&pages->done, NULL);
    }
    return pages;
}

static void clear_page(struct page *page)
{
    for (size_t i = 0; i < page->count; i++) {
        alx_status_free(page->entries[i]);
    }
    page->count = 0;
}

static void wait_prefetch(struct dir_pages *pages)
{
    (void)pthread_mutex_lock(&pages->lock);
    while (pages->running) {
        (void)pthread_cond_wait(&pages->done, &pages->lock);
    }
    (void)pthread_mutex_unlock(&pages->lock);
}

void dir_pages_free(struct dir_pages *pages)
{
    wait_prefetch(pages);
    if (pages->current != NULL) {
        clear_page(pages->current);
        free(pages->current);
    }
    if (pages->prefetch != NULL) {
        clear_page(pages->prefetch);
        free(pages->prefetch);
    }
    (void)pthread_cond_destroy(&pages->done);
    (void)pthread_mutex_destroy(&pages->lock);
    free(pages);
}

/* --- One page --- */

static bool append_entry(void *context, const struct alx_status *status)
{
    struct page *page = context;

    page->entries[page->count++] = alx_status_ref(status);
    return page->count < page->count_max;
}

/* Fill @page, whose `before` and `after` are set. Empty on an error. */
static enum alx_code fetch_page(const struct dir_pages *pages, const char *path, struct page *page,
                                struct alx_error *err)
{
    /* The first page has just synced the whole directory with the UFS, if that was due. */
    bool second = page == pages->prefetch && pages->current->before == DIR_PAGES_START;
    struct alx_list_options options = {
        .sync_interval_ms = second ? ALX_SYNC_NEVER : ALX_SYNC_DEFAULT,
        .start_after = page->after[0] == '\0' ? NULL : page->after,
        .count_max = page->after[0] == '\0' ? FIRST_PAGE_ENTRIES : PAGE_ENTRIES,
        .directory = pages->directory,
    };
    enum alx_code code;

    clear_page(page);
    page->count_max = options.count_max;
    page->asked_ns = clock_mono_ns(clock_real());
    code = alx_fs_list(pages->fs, path, &options, append_entry, page, err);
    if (code == ALX_OK && page->count > 0) {
        page->first = dir_cookies_add(pages->dir_cookies, page->entries, page->count);
        if (page->first == 0) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing %s: out of memory", path);
        }
    }
    if (code != ALX_OK) {
        clear_page(page);
    }
    /* An error is not the end: a retry must get the error again, not a truncated listing. */
    page->at_end = code == ALX_OK && page->count < page->count_max;
    return code;
}

/* Position @page after @before. They may be the same page. */
static void position_after(struct page *page, const struct page *before)
{
    if (before->count > 0) {
        page->before = before->first + before->count - 1;
        (void)snprintf(page->after, sizeof(page->after), "%s",
                       before->entries[before->count - 1]->name);
    } else if (page != before) {
        page->before = before->before;
        memcpy(page->after, before->after, sizeof(page->after));
    }
}

/* --- Prefetch --- */

static void run_prefetch(struct pool_job *job)
{
    struct dir_pages *pages = container_of(job, struct dir_pages, job);
    struct alx_error ignored; /* the reader retries when it needs the page */
    bool ready = fetch_page(pages, pages->path, pages->prefetch, &ignored) == ALX_OK;

    (void)pthread_mutex_lock(&pages->lock);
    pages->ready = ready;
    pages->running = false;
    (void)pthread_cond_signal(&pages->done);
    (void)pthread_mutex_unlock(&pages->lock);
}

/* Best effort: without memory or a free thread the next page is fetched when it is needed. */
static void start_prefetch(struct dir_pages *pages, const char *path)
{
    struct alx_error ignored;

    if (pages->current->at_end) {
        return;
    }
    if (pages->prefetch == NULL &&
        (pages->prefetch = calloc(1, sizeof(*pages->prefetch))) == NULL) {
        return;
    }
    position_after(pages->prefetch, pages->current);
    (void)snprintf(pages->path, sizeof(pages->path), "%s", path);
    pages->job.run = run_prefetch;
    pages->ready = false;
    pages->running = true;
    if (pool_submit(pages->pool, &pages->job, &ignored) != ALX_OK) {
        pages->running = false;
    }
}

/* --- Iteration --- */

void dir_pages_rewind(struct dir_pages *pages)
{
    pages->begun = false;
}

static enum alx_code start_listing(struct dir_pages *pages, const char *path, uint64_t place,
                                   struct alx_error *err)
{
    enum alx_code code;

    wait_prefetch(pages);
    pages->ready = false;
    if (pages->current == NULL && (pages->current = calloc(1, sizeof(*pages->current))) == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing %s: out of memory", path);
    }
    pages->begun = false;
    pages->current->before = place;
    pages->current->after[0] = '\0';
    if (place != DIR_PAGES_START &&
        !dir_cookies_name(pages->dir_cookies, place, pages->current->after)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "listing %s: the directory cookie has expired; restart the listing", path);
    }
    code = fetch_page(pages, path, pages->current, err);
    pages->begun = code == ALX_OK;
    /* Do not prefetch on a resume: an NFS server reads part of a page and then comes back. */
    if (code == ALX_OK && place == DIR_PAGES_START) {
        start_prefetch(pages, path);
    }
    return code;
}

static enum alx_code advance_page(struct dir_pages *pages, const char *path, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    wait_prefetch(pages);
    if (pages->ready && strcmp(pages->path, path) == 0) {
        struct page *read = pages->current;

        pages->current = pages->prefetch;
        pages->prefetch = read;
    } else {
        position_after(pages->current, pages->current);
        code = fetch_page(pages, path, pages->current, err);
    }
    pages->ready = false;
    if (code == ALX_OK) {
        start_prefetch(pages, path);
    }
    return code;
}

/* Return the index of the entry after @place, @count if it is on the next page, or else -1. */
static int64_t index_of(const struct page *page, uint64_t place)
{
    if (place == page->before) {
        return 0;
    }
    return page->count > 0 && place >= page->first && place < page->first + page->count
               ? (int64_t)(place - page->first) + 1
               : -1;
}

enum alx_code dir_pages_entry(struct dir_pages *pages, const char *path, uint64_t place,
                              struct dir_entry *out_entry, struct alx_error *err)
{
    int64_t index = pages->begun ? index_of(pages->current, place) : -1;
    enum alx_code code = ALX_OK;

    *out_entry = (struct dir_entry){.status = NULL};
    if (index < 0) {
        code = start_listing(pages, path, place, err);
        index = 0;
    }
    while (code == ALX_OK && (size_t)index == pages->current->count) {
        if (pages->current->at_end) {
            return ALX_OK;
        }
        code = advance_page(pages, path, err);
        index = 0;
    }
    if (code == ALX_OK) {
        *out_entry = (struct dir_entry){.status = pages->current->entries[index],
                                        .place = pages->current->first + (uint64_t)index,
                                        .asked_ns = pages->current->asked_ns};
    }
    return code;
}
