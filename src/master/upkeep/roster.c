/* The file has one decimal id per line, and is replaced by rename(2). */
#include "master/upkeep/roster.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"

void roster_init(struct roster *roster, const struct conf *conf, struct block_master *blocks)
{
    FILE *file;
    int64_t id;

    *roster = (struct roster){0};
    (void)snprintf(roster->path, sizeof(roster->path), "%s/workers",
                   conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER));
    file = fopen(roster->path, "re");
    if (file == NULL && errno == ENOENT) {
        return;
    }
    while (file != NULL && fscanf(file, "%" SCNd64, &id) == 1 &&
           buf_append(&roster->saved, &id, sizeof(id))) {
    }
    if (file != NULL && feof(file) && roster->saved.length_bytes > 0) {
        block_master_expect(blocks, (const void *)roster->saved.data,
                            roster->saved.length_bytes / sizeof(id));
    } else {
        LOG_WARN("event=roster_unreadable path=%s action=wait_for_the_worker_timeout",
                 log_text(roster->path));
        buf_clear(&roster->saved);
    }
    if (file != NULL) {
        (void)fclose(file); /* nothing was written */
    }
}

static int compare_ids(const void *left, const void *right)
{
    int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;

    return (a > b) - (a < b);
}

/* Set errno and return false on failure. */
static bool write_file(const char *path, const int64_t *ids, size_t count)
{
    char temporary[PATH_MAX + 8];
    FILE *file;
    bool good;

    (void)snprintf(temporary, sizeof(temporary), "%s.new", path);
    file = fopen(temporary, "we");
    if (file == NULL) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        (void)fprintf(file, "%" PRId64 "\n", ids[i]); /* ferror() has the result */
    }
    good = fflush(file) == 0 && !ferror(file) && fsync(fileno(file)) == 0;
    return fclose(file) == 0 && good && rename(temporary, path) == 0;
}

void roster_save(struct roster *roster, struct block_master *blocks)
{
    static _Atomic long long last_ms;
    struct buf now = {0};

    /* With no workers, keep the old list. At worst the next start waits longer. */
    if (block_master_roster(blocks, &now) && now.length_bytes > 0) {
        size_t count = now.length_bytes / sizeof(int64_t);

        qsort(now.data, count, sizeof(int64_t), compare_ids);
        if (now.length_bytes == roster->saved.length_bytes &&
            memcmp(now.data, roster->saved.data, now.length_bytes) == 0) {
            /* unchanged */
        } else if (write_file(roster->path, (const void *)now.data, count)) {
            buf_deinit(&roster->saved);
            roster->saved = now;
            return;
        } else if (log_every(&last_ms, 60000)) {
            LOG_WARN("event=roster_not_saved path=%s error=\"%s\" action=retry",
                     log_text(roster->path), strerror(errno));
        }
    }
    buf_deinit(&now);
}

void roster_deinit(struct roster *roster)
{
    buf_deinit(&roster->saved);
}
