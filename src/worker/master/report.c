#include "worker/master/report.h"

#include <pthread.h>
#include <stdlib.h>

struct report {
    pthread_mutex_t lock;
    unsigned count;
    struct pending { /* per master */
        struct map changes;
        bool overflowed;
    } masters[];
};

char report_removed_mark;

struct report *report_new(unsigned masters, unsigned masters_max)
{
    struct report *report = calloc(1, sizeof(*report) + masters_max * sizeof(report->masters[0]));

    if (report != NULL) {
        report->count = masters;
        (void)pthread_mutex_init(&report->lock, NULL); /* cannot fail with default attributes */
    }
    return report;
}

void report_grow(struct report *report, unsigned masters)
{
    (void)pthread_mutex_lock(&report->lock);
    report->count = masters > report->count ? masters : report->count;
    (void)pthread_mutex_unlock(&report->lock);
}

void report_free(struct report *report)
{
    if (report != NULL) {
        for (unsigned i = 0; i < report->count; i++) {
            map_deinit(&report->masters[i].changes);
        }
        (void)pthread_mutex_destroy(&report->lock);
        free(report);
    }
}

static void record_change(struct report *report, uint64_t block_id, void *what)
{
    (void)pthread_mutex_lock(&report->lock);
    for (unsigned i = 0; i < report->count; i++) {
        struct pending *pending = &report->masters[i];

        pending->overflowed |= !map_put(&pending->changes, block_id, what);
    }
    (void)pthread_mutex_unlock(&report->lock);
}

void report_added(struct report *report, uint64_t block_id, const struct tier_dir *dir)
{
    record_change(report, block_id, (void *)(uintptr_t)dir);
}

void report_removed(struct report *report, uint64_t block_id)
{
    record_change(report, block_id, REPORT_REMOVED);
}

struct map report_take(struct report *report, unsigned master)
{
    struct map changes;

    (void)pthread_mutex_lock(&report->lock);
    changes = report->masters[master].changes;
    report->masters[master].changes = (struct map){0};
    (void)pthread_mutex_unlock(&report->lock);
    return changes;
}

void report_put_back(struct report *report, unsigned master, struct map *changes)
{
    struct pending *pending = &report->masters[master];
    size_t cursor = 0;
    struct map_slot slot;

    (void)pthread_mutex_lock(&report->lock);
    while (map_next(changes, &cursor, &slot)) {
        if (map_get(&pending->changes, slot.key) == NULL &&
            !map_put(&pending->changes, slot.key, slot.value)) {
            pending->overflowed = true;
        }
    }
    (void)pthread_mutex_unlock(&report->lock);
    map_deinit(changes);
}

bool report_overflowed(struct report *report, unsigned master)
{
    bool overflowed;

    (void)pthread_mutex_lock(&report->lock);
    overflowed = report->masters[master].overflowed;
    report->masters[master].overflowed = false;
    (void)pthread_mutex_unlock(&report->lock);
    return overflowed;
}
