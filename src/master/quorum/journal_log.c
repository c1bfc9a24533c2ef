#include "master/quorum/journal_log.h"

#include <stdlib.h>

#include "common/base/assert.h"

#define CAPACITY_MIN 64u

void journal_log_init(struct journal_log *log, uint64_t first_index, uint64_t before_term)
{
    *log = (struct journal_log){.first_index = first_index, .before_term = before_term};
}

static struct log_entry *entry_at(const struct journal_log *log, size_t position)
{
    return &log->ring[(log->head + position) & (log->capacity - 1)];
}

static void free_entry(struct journal_log *log, const struct log_entry *entry)
{
    ALX_ASSERT(log->bytes >= entry->bytes);
    log->bytes -= entry->bytes;
    free(entry->data);
}

void journal_log_deinit(struct journal_log *log)
{
    journal_log_truncate(log, log->first_index);
    free(log->ring);
    log->ring = NULL;
    log->capacity = 0;
}

const struct log_entry *journal_log_at(const struct journal_log *log, uint64_t index)
{
    if (index < log->first_index || index - log->first_index >= log->count) {
        return NULL;
    }
    return entry_at(log, (size_t)(index - log->first_index));
}

uint64_t journal_log_term(const struct journal_log *log, uint64_t index)
{
    const struct log_entry *entry = journal_log_at(log, index);

    if (entry != NULL) {
        return entry->term;
    }
    return index + 1 == log->first_index ? log->before_term : 0;
}

static bool grow_ring(struct journal_log *log)
{
    size_t capacity = log->capacity == 0 ? CAPACITY_MIN : log->capacity * 2;
    struct log_entry *ring = calloc(capacity, sizeof(*ring));

    if (ring == NULL) {
        return false;
    }
    for (size_t i = 0; i < log->count; i++) {
        ring[i] = *entry_at(log, i);
    }
    free(log->ring);
    log->ring = ring;
    log->capacity = capacity;
    log->head = 0;
    return true;
}

enum alx_code journal_log_append(struct journal_log *log, const struct log_entry *entry,
                                 struct alx_error *err)
{
    if (log->count == log->capacity && !grow_ring(log)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
    }
    log->count++;
    log->bytes += entry->bytes;
    *entry_at(log, log->count - 1) = *entry;
    return ALX_OK;
}

void journal_log_truncate(struct journal_log *log, uint64_t index)
{
    ALX_ASSERT(index >= log->first_index);
    while (journal_log_last(log) >= index) {
        free_entry(log, entry_at(log, log->count - 1));
        log->count--;
    }
}

void journal_log_drop_first(struct journal_log *log)
{
    const struct log_entry *first = entry_at(log, 0);

    ALX_ASSERT(log->count > 0);
    log->before_term = first->term;
    free_entry(log, first);
    log->head = (log->head + 1) & (log->capacity - 1);
    log->first_index++;
    log->count--;
}
