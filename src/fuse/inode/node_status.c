/* A node's cached status and page cache state. All functions need node_lock().
 *
 * An unused node has no struct node_use, and keeps a compact status. node_lock() attaches a struct
 * node_use, and node_status() expands the status. node_unlock() reverts both, unless the node is in
 * use by then. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/status/compact_status.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/times.h"
#include "fuse/inode/node_internal.h"

#define NO_MEMORY_PAUSE_NS 1000000

static const struct node_use unused = {.last_bytes = -1};

static struct node_lock *lock_of(struct node_table *table, const struct node *node)
{
    return &table->locks[hash_u64((uintptr_t)node) % NODE_LOCKS];
}

/* Allocate a struct node_use. node_lock() cannot fail, so wait if out of memory. */
static struct node_use *new_use(void)
{
    struct node_use *use;

    while ((use = malloc(sizeof(*use))) == NULL) {
        (void)nanosleep(&(struct timespec){.tv_nsec = NO_MEMORY_PAUSE_NS}, NULL);
    }
    return use;
}

void node_lock(struct node_table *table, struct node *node)
{
    struct node_lock *lock = lock_of(table, node);

    (void)pthread_mutex_lock(&lock->mutex);
    if (node->use == NULL) {
        node->use = lock->spare != NULL ? lock->spare : new_use();
        *node->use = unused;
        lock->spare = NULL;
    }
}

/* Compact the status, unless the node is in use or the status has no compact form. */
static void make_compact_status(const struct node_table *table, struct node *node)
{
    struct node_use *use = node->use;

    if (use->whole == NULL || node->writer != NULL || use->current != NULL || node_is_open(node)) {
        return;
    }
    if (node->compact_status == NULL) {
        node->compact_status = compact_status_new(table->status_models, use->whole);
    }
    if (node->compact_status != NULL) {
        alx_status_free(use->whole);
        use->whole = NULL;
    }
}

static bool is_used(const struct node *node)
{
    const struct node_use *use = node->use;

    return use->whole != NULL || use->current != NULL || use->reader != NULL ||
           node_is_open(node) || use->left != NULL || use->number != 0 || use->last_bytes >= 0 ||
           use->truncations > 0 || use->truncated_ns != 0;
}

/* Every change to a node ends here, so this is where the long timeout expires. */
void node_unlock(struct node_table *table, struct node *node)
{
    struct node_lock *lock = lock_of(table, node);

    if (node->cached_long &&
        (node->outdated || node->gone || node->asked_ns == 0 || node->writer != NULL)) {
        node_expire(table, node);
    }
    make_compact_status(table, node);
    if (!is_used(node)) {
        free(lock->spare);
        lock->spare = node->use;
        node->use = NULL;
    }
    (void)pthread_mutex_unlock(&lock->mutex);
}

void node_free_status(struct node *node)
{
    if (node->use != NULL) {
        alx_status_free(node->use->whole);
        free(node->use);
    }
    compact_status_free(node->compact_status);
}

const struct alx_status *node_status(const struct node *node)
{
    if (node->use->whole == NULL && node->compact_status != NULL) {
        node->use->whole = compact_status_expand(node->compact_status);
    }
    return node->use->whole;
}

void node_set_attributes(struct node *node, struct alx_status *status)
{
    alx_status_free(node->use->whole);
    compact_status_free(node->compact_status);
    node->use->whole = status;
    node->compact_status = NULL;
}

void node_set_file(struct node *node, int64_t file_id)
{
    node->owns_pages = node->owns_pages && node->file_id == file_id;
    node->file_id = file_id;
}

void node_renew_content(struct node *node)
{
    node->page_version++;
    node->stale_pages = true;
}

void node_disown_pages(struct node *node)
{
    static _Atomic uint64_t generation;

    node->owns_pages = false;
    node->pages = 0;
    node->use->pages_generation = ++generation;
}

bool node_grows(const struct node *node, const struct alx_status *status)
{
    const struct alx_status *old = node_status(node);

    return old != NULL && node->writer == NULL && !node->unlinked && !node->gone &&
           node->use->passthrough_opens == 0 && status->completed &&
           status_private(status)->grown_id == status_private(old)->grown_id &&
           status->length_bytes >= old->length_bytes;
}

/* Return true if another client extended the file. False if the permissions changed too: the kernel
 * must take those from the very next reply. */
static bool is_lengthened(const struct node *node, const struct alx_status *status)
{
    const struct alx_status *old = node_status(node);
    int64_t written_bytes = node->use->last_bytes;

    return old != NULL && node->writer == NULL && !status->folder && status->completed &&
           status->length_bytes > 0 &&
           (node->lengthened || status->length_bytes > (written_bytes >= 0 ? (uint64_t)written_bytes
                                                                           : old->length_bytes)) &&
           status->mode == old->mode && strcmp(status->owner, old->owner) == 0 &&
           strcmp(status->group, old->group) == 0;
}

static bool store_status(struct node *node, const struct alx_status *status)
{
    const struct alx_status *old = node_status(node);

    if (node->use->number == 0 && node->use->plain_opens > 0 && old != NULL &&
        node_grows(node, status)) {
        node->use->number = old->file_id;
    }
    node->grown = false;
    bool changed = old == NULL || old->file_id != status->file_id ||
                   old->length_bytes != status->length_bytes ||
                   old->modification_time_ns != status->modification_time_ns ||
                   old->completed != status->completed;

    if (old != NULL && status->length_bytes < old->length_bytes) {
        node->resized = true;
    }
    node->lengthened = is_lengthened(node, status);
    if (old != NULL && status->length_bytes != old->length_bytes) {
        node_disown_pages(node); /* same id while another client writes, but the end has moved */
    }
    node_set_file(node, status->file_id);
    node->use->last_bytes = -1;
    node->fetched = node->fetched && !changed && alx_status_is_uncached(status);
    if (changed) {
        node_renew_content(node);
    }
    bool same = !changed && old->change_time_ns == status->change_time_ns;

    node->granted = node->granted && same;
    node->outdated = node->outdated || !same;
    node_set_attributes(node, alx_status_ref(status));
    return changed;
}

/* Return the bitmap of the pages that start before offset @bytes. */
static uint32_t pages_before(uint64_t bytes)
{
    uint64_t within = bytes < NODE_PAGED_BYTES_MAX ? bytes : NODE_PAGED_BYTES_MAX;

    return (uint32_t)((UINT64_C(1) << ((within + NODE_PAGE_BYTES - 1) / NODE_PAGE_BYTES)) - 1);
}

void node_note_pages(struct node *node, int64_t file_id, uint64_t offset_bytes, size_t bytes)
{
    node->has_pages = true;
    if (node->file_id == file_id) {
        node->pages |= pages_before(offset_bytes + bytes) & ~pages_before(offset_bytes);
    }
}

bool node_is_paged(const struct node *node)
{
    const struct alx_status *status = node_status(node);

    return node->granted && node->writer == NULL && status != NULL && status->completed &&
           status->length_bytes <= NODE_PAGED_BYTES_MAX && status->file_id == node->file_id &&
           node->owns_pages && (pages_before(status->length_bytes) & ~node->pages) == 0;
}

/* @time_ns comes from another host's clock, which may be ahead of ours. */
static bool is_within(int64_t time_ns, int64_t ns)
{
    int64_t now_ns = times_from_ms(clock_wall_ms(clock_real()), 0);

    return time_ns > now_ns - ns && time_ns < now_ns + ns;
}

bool node_is_unsettled(const struct node *node)
{
    return node->writer != NULL || node->resized ||
           (node_status(node) != NULL &&
            is_within(node_status(node)->change_time_ns, NODE_UNSETTLED_NS));
}

bool node_is_log(const struct node *node)
{
    const struct alx_status *status = node_status(node);

    return status != NULL && status_private(status)->grown_id != status->file_id &&
           is_within(status->modification_time_ns, NODE_LOG_NS);
}

bool node_update(const struct node_table *table, struct node *node, const struct alx_status *status,
                 uint64_t asked_ns)
{
    if (node->changed_ns > asked_ns) {
        return false;
    }
    node_trust_from(table, node, asked_ns);
    return store_status(node, status);
}

void node_changed(struct node *node, const struct alx_status *status)
{
    node->changed_ns = clock_mono_ns(clock_real());
    node->asked_ns = 0;
    if (status != NULL) {
        (void)store_status(node, status);
    }
}
