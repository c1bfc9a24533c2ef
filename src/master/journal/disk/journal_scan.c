#include "master/journal/disk/journal_scan.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "master/journal/disk/journal_files.h"

struct scanner {
    const struct journal_scan *scan;
    uint64_t index; /* of the next entry */
    struct alx_error *err;
    enum alx_code code; /* the first damage */
};

/* Map a file. *@out is NULL for an empty file. */
static enum alx_code map_file(const char *path, const uint8_t **out, size_t *out_bytes,
                              struct alx_error *err)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat status;
    void *data = NULL;
    int error = 0;

    if (fd < 0 || fstat(fd, &status) != 0) {
        error = errno;
    } else if (status.st_size > 0) {
        data = mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
        error = data == MAP_FAILED ? errno : 0;
    }
    if (fd >= 0) {
        (void)close(fd); /* the mapping stays */
    }
    if (error != 0) {
        return alx_from_errno(err, error, "reading %s", path);
    }
    *out = data;
    *out_bytes = data == NULL ? 0 : (size_t)status.st_size;
    return ALX_OK;
}

static bool visit_entry(void *context, const struct journal_segment_entry *entry)
{
    struct scanner *scanner = context;

    scanner->scan->entry(scanner->scan->context, scanner->index++, entry);
    return true;
}

static void scan_closed(struct scanner *scanner, const struct journal_segment_file *segment,
                        const char *path, const uint8_t *data, size_t bytes)
{
    size_t offset;

    scanner->index = segment->first;
    offset = journal_segment_walk(data, bytes, visit_entry, scanner);
    if (scanner->index != segment->last + 1 && scanner->code == ALX_OK) {
        scanner->code =
            alx_fail(scanner->err, ALX_DATA_LOSS,
                     "%s is damaged at byte %zu: entries %" PRIu64 " to %llu are missing", path,
                     offset, scanner->index, segment->last);
    }
}

/* Scan an open segment. Returns false if it is torn or damaged, so that later indices are
 * unknown. */
static bool scan_open(struct scanner *scanner, const char *path, const uint8_t *data, size_t bytes)
{
    size_t offset = journal_segment_walk(data, bytes, visit_entry, scanner), torn;
    enum journal_segment_state state = journal_segment_classify(data, bytes, &torn);

    if (state == JOURNAL_SEGMENT_TORN && scanner->scan->torn != NULL) {
        scanner->scan->torn(scanner->scan->context, path, offset);
    }
    return state == JOURNAL_SEGMENT_UNUSED || state == JOURNAL_SEGMENT_WHOLE;
}

static enum alx_code scan_segments(struct scanner *scanner, const char *raft,
                                   const struct journal_segment_file *segments, size_t count,
                                   struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    bool go_on = true;

    for (size_t i = 0; i < count && code == ALX_OK && go_on; i++) {
        const struct journal_segment_file *segment = &segments[i];
        char path[PATH_MAX + 64];
        const uint8_t *data = NULL;
        size_t bytes = 0;

        if (segment->cut_off) {
            continue;
        }
        if (segment->counter != 0) {
            (void)snprintf(path, sizeof(path), "%s/open-%llu", raft, segment->counter);
        } else {
            (void)snprintf(path, sizeof(path), "%s/%016llu-%016llu", raft, segment->first,
                           segment->last);
        }
        code = map_file(path, &data, &bytes, err);
        if (code != ALX_OK || data == NULL) {
            continue;
        }
        if (segment->counter != 0) {
            go_on = scan_open(scanner, path, data, bytes);
        } else {
            scan_closed(scanner, segment, path, data, bytes);
        }
        (void)munmap((void *)(uintptr_t)data, bytes);
    }
    return code;
}

enum alx_code journal_scan(const char *raft, const struct journal_scan *scan, struct alx_error *err)
{
    struct scanner scanner = {.scan = scan, .err = err};
    struct journal_files files;
    struct journal_segment_file *segments = NULL;
    size_t count = 0;
    enum alx_code code = journal_files_list(raft, &files, err);

    if (code == ALX_OK) {
        scanner.index = files.newest_index + 1; /* a closed segment overrides this */
        code = journal_files_list_segments(raft, &segments, &count, err);
    }
    if (code == ALX_OK) {
        code = scan_segments(&scanner, raft, segments, count, err);
    }
    free(segments);
    if (code == ALX_OK && scanner.code == ALX_OK) {
        code = journal_segments_check(raft, false, err);
    }
    return code == ALX_OK ? scanner.code : code;
}
