#include "common/base/log_kept.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* Ring buffer of recent lines. A forked child always finds the lock released. */
static struct {
    pthread_mutex_t lock;
    char *data; /* NULL: nothing is kept */
    size_t capacity_bytes;
    uint64_t written_bytes; /* since the start */
} kept = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void lock_kept(void)
{
    pthread_mutex_lock(&kept.lock);
}

static void unlock_kept(void)
{
    pthread_mutex_unlock(&kept.lock);
}

enum alx_code log_keep(size_t bytes, struct alx_error *err)
{
    char *data = malloc(bytes);

    if (data == NULL || pthread_atfork(lock_kept, unlock_kept, unlock_kept) != 0) {
        free(data);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the newest lines of the log");
    }
    lock_kept();
    kept.data = data;
    kept.capacity_bytes = bytes;
    unlock_kept();
    return ALX_OK;
}

void log_kept_add(const char *line, size_t bytes)
{
    if (kept.data == NULL) {
        return; /* disabled; fixed at startup */
    }
    lock_kept();
    for (size_t done = 0; done < bytes;) {
        size_t at = kept.written_bytes % kept.capacity_bytes;
        size_t piece = bytes - done;

        piece = piece < kept.capacity_bytes - at ? piece : kept.capacity_bytes - at;
        memcpy(kept.data + at, line + done, piece);
        kept.written_bytes += piece;
        done += piece;
    }
    unlock_kept();
}

bool log_kept(struct buf *out, uint64_t *out_dropped_bytes)
{
    size_t begin = out->length_bytes, skipped = 0;
    bool whole = true;

    lock_kept();
    *out_dropped_bytes = 0;
    if (kept.written_bytes > kept.capacity_bytes) {
        size_t at = kept.written_bytes % kept.capacity_bytes;

        *out_dropped_bytes = kept.written_bytes - kept.capacity_bytes;
        whole = buf_append(out, kept.data + at, kept.capacity_bytes - at) &&
                buf_append(out, kept.data, at);
    } else if (kept.written_bytes > 0) {
        whole = buf_append(out, kept.data, kept.written_bytes);
    }
    unlock_kept();
    /* Drop the first line, which is partly overwritten. */
    for (; whole && *out_dropped_bytes > 0 && begin + skipped < out->length_bytes; skipped++) {
        if (out->data[begin + skipped] == '\n') {
            skipped++;
            break;
        }
    }
    if (skipped > 0) {
        memmove(out->data + begin, out->data + begin + skipped,
                out->length_bytes - begin - skipped);
        out->length_bytes -= skipped;
        *out_dropped_bytes += skipped;
    }
    return whole;
}
