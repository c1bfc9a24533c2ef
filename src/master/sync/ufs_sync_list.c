/* UFS directory listings. */
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/log.h"
#include "master/sync/ufs_sync_run.h"

/* Reuse the previous entry's string if equal: siblings mostly have the same owner. */
static const char *shared_text(struct arena *arena, const char *last, const char *text)
{
    return last != NULL && strcmp(last, text) == 0 ? last : arena_strdup(arena, text);
}

/* False: out of memory. */
static bool note_link(struct sync_listing *listing, const char *name)
{
    struct sync_link *link = arena_alloc(listing->arena, sizeof(*link));

    if (link != NULL) {
        *link = (struct sync_link){.next = listing->links, .name = name};
        listing->links = link;
    }
    return link != NULL;
}

bool sync_listing_add(void *context, const char *name, const struct ufs_status *status)
{
    struct sync_listing *listing = context;
    struct arena *arena = listing->arena;
    static _Atomic long long last_ms;

    if (strlen(name) > LIMIT_NAME_BYTES) {
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=name_too_long name=%s action=skip", log_text(name));
        }
        return true;
    }
    if (listing->count == listing->count_max) {
        listing->too_long = true;
        return false;
    }
    if (!ARRAY_RESERVE(listing->children, listing->capacity, listing->count + 1)) {
        listing->out_of_memory = true;
        return false;
    }
    struct sync_child *last = listing->count > 0 ? &listing->children[listing->count - 1] : NULL;
    struct sync_child child = {
        .name = arena_strdup(arena, name),
        .owner = shared_text(arena, last == NULL ? NULL : last->owner, status->owner),
        .group = shared_text(arena, last == NULL ? NULL : last->group, status->group),
        .content_hash = arena_strdup(arena, status->content_hash),
        .length_bytes = status->length_bytes,
        .mtime_ns = status->mtime_ns,
        .mode = status->mode,
        .type = status->type,
        .link = status->link == NULL ? NULL : arena_strdup(arena, status->link),
    };
    if (child.name == NULL || child.owner == NULL || child.group == NULL ||
        child.content_hash == NULL ||
        (status->link != NULL && (child.link == NULL || !note_link(listing, child.name)))) {
        listing->out_of_memory = true;
        return false;
    }
    listing->children[listing->count++] = child;
    return true;
}

static int by_name(const void *left, const void *right)
{
    return strcmp(((const struct sync_child *)left)->name,
                  ((const struct sync_child *)right)->name);
}

void sync_listing_sort(struct sync_listing *listing)
{
    if (listing->count > 0) {
        qsort(listing->children, listing->count, sizeof(struct sync_child), by_name);
    }
}

void sync_list(struct sync_listing *listing, struct ufs *ufs, const char *path)
{
    if (ufs_list(ufs, path, sync_listing_add, listing, &listing->error) == ALX_OK) {
        alx_error_clear(&listing->error); /* left by an intermediate call */
    }
    sync_listing_sort(listing);
}
