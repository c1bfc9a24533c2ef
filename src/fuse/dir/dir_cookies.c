#include "fuse/dir/dir_cookies.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/map.h"

#define BLOCK DIR_COOKIES_FIRST /* cookies reserved per dir_cookies_add() */

/* The names of one call. Their cookies start at @block * BLOCK. */
struct names {
    struct list_node link; /* in dir_cookies->all */
    uint64_t block;
    size_t bytes;
    /* Front-coded names: one byte for the length of the prefix shared with the previous name, then
     * the NUL-terminated rest. */
    char text[];
};

struct dir_cookies {
    pthread_mutex_t lock;
    struct list_node all; /* newest first */
    struct map by_block;
    uint64_t blocks; /* allocated so far */
    size_t bytes, bytes_max;
};

struct dir_cookies *dir_cookies_new(size_t bytes_max)
{
    struct dir_cookies *dir_cookies = calloc(1, sizeof(*dir_cookies));

    if (dir_cookies != NULL) {
        (void)pthread_mutex_init(&dir_cookies->lock, NULL);
        list_init(&dir_cookies->all);
        dir_cookies->bytes_max = bytes_max;
    }
    return dir_cookies;
}

/* The caller holds the lock, as for add_names(). */
static void remove_names(struct dir_cookies *dir_cookies, struct names *names)
{
    list_remove(&names->link);
    (void)map_remove(&dir_cookies->by_block, names->block);
    dir_cookies->bytes -= names->bytes;
    free(names);
}

/* Return the first cookie, or 0 if out of memory. */
static uint64_t add_names(struct dir_cookies *dir_cookies, struct names *names)
{
    names->block = dir_cookies->blocks + 1;
    if (!map_put(&dir_cookies->by_block, names->block, names)) {
        return 0;
    }
    dir_cookies->blocks++;
    dir_cookies->bytes += names->bytes;
    list_push_front(&dir_cookies->all, &names->link);
    while (dir_cookies->bytes > dir_cookies->bytes_max && dir_cookies->all.prev != &names->link) {
        remove_names(dir_cookies, container_of(dir_cookies->all.prev, struct names, link));
    }
    return names->block * BLOCK;
}

void dir_cookies_free(struct dir_cookies *dir_cookies)
{
    if (dir_cookies == NULL) {
        return;
    }
    while (!list_empty(&dir_cookies->all)) {
        remove_names(dir_cookies, container_of(dir_cookies->all.next, struct names, link));
    }
    map_deinit(&dir_cookies->by_block);
    (void)pthread_mutex_destroy(&dir_cookies->lock);
    free(dir_cookies);
}

static size_t shared_bytes(struct alx_status *const *entries, size_t at)
{
    const char *name = entries[at]->name, *before = at == 0 ? "" : entries[at - 1]->name;
    size_t bytes = 0;

    while (bytes < LIMIT_NAME_BYTES && name[bytes] != '\0' && name[bytes] == before[bytes]) {
        bytes++;
    }
    return bytes;
}

uint64_t dir_cookies_add(struct dir_cookies *dir_cookies, struct alx_status *const *entries,
                         size_t count)
{
    size_t bytes = sizeof(struct names);
    struct names *names;
    uint64_t first;
    char *at;

    ALX_ASSERT(count <= BLOCK);
    for (size_t i = 0; i < count; i++) {
        bytes += 1 + strlen(entries[i]->name) - shared_bytes(entries, i) + 1;
    }
    names = malloc(bytes);
    if (names == NULL) {
        return 0;
    }
    names->bytes = bytes;
    at = names->text;
    for (size_t i = 0; i < count; i++) {
        size_t shared = shared_bytes(entries, i);

        *at++ = (char)shared;
        at = stpcpy(at, entries[i]->name + shared) + 1;
    }
    (void)pthread_mutex_lock(&dir_cookies->lock);
    first = add_names(dir_cookies, names);
    (void)pthread_mutex_unlock(&dir_cookies->lock);
    if (first == 0) {
        free(names);
    }
    return first;
}

/* Return false if @index is out of range. */
static bool find_name(const struct names *names, uint64_t index, char *out)
{
    const char *at = names->text, *end = (const char *)names + names->bytes;

    for (uint64_t i = 0; at < end; i++) {
        size_t shared = (uint8_t)*at++, rest = strlen(at);
        size_t kept = rest < LIMIT_NAME_BYTES - shared ? rest : LIMIT_NAME_BYTES - shared;

        *(char *)mempcpy(out + shared, at, kept) = '\0';
        if (i == index) {
            return true;
        }
        at += rest + 1;
    }
    return false;
}

bool dir_cookies_name(struct dir_cookies *dir_cookies, uint64_t cookie, char *out)
{
    const struct names *names;
    bool found;

    (void)pthread_mutex_lock(&dir_cookies->lock);
    names = map_get(&dir_cookies->by_block, cookie / BLOCK);
    found = names != NULL && find_name(names, cookie % BLOCK, out);
    (void)pthread_mutex_unlock(&dir_cookies->lock);
    return found;
}
