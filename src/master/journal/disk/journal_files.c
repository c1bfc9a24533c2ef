/* libraft's file names (raft/uv.h): closed segments are "<first>-<last>", 16 digits each; open ones
 * "open-<n>"; a snapshot is "snapshot-<term>-<index>-<ms>" plus a ".meta" file. */
#include "master/journal/disk/journal_files.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "master/journal/disk/checkpoint.h"

#define DAMAGED_PREFIX "damaged-"
#define META_SUFFIX ".meta"
#define SEGMENTS_MAX 100000u

static bool is_manifest(const char *name, uint64_t *out_term, uint64_t *out_index)
{
    unsigned long long term, index, ms;
    int end = 0;

    if (sscanf(name, "snapshot-%llu-%llu-%llu%n", &term, &index, &ms, &end) != 3 ||
        name[end] != '\0') {
        return false;
    }
    *out_term = term;
    *out_index = index;
    return true;
}

static bool is_closed_segment(const char *name, uint64_t *out_first)
{
    unsigned long long first, last;
    int end = 0;

    if (sscanf(name, "%llu-%llu%n", &first, &last, &end) != 2 || name[end] != '\0') {
        return false;
    }
    *out_first = first;
    return true;
}

/* Return true if the ".meta" file exists. libraft ignores and removes a manifest without one. */
static bool has_meta(int folder, const char *name)
{
    char meta[NAME_MAX + sizeof(META_SUFFIX)];

    (void)snprintf(meta, sizeof(meta), "%s" META_SUFFIX, name); /* fits */
    return faccessat(folder, meta, F_OK, 0) == 0;
}

static void note_manifest(struct journal_files *files, uint64_t term, uint64_t index)
{
    if (index > files->newest_index) {
        files->older_index = files->newest_index;
        files->newest_index = index;
        files->newest_term = term;
    } else if (index < files->newest_index && index > files->older_index) {
        files->older_index = index;
    }
}

enum alx_code journal_files_list(const char *raft, struct journal_files *out, struct alx_error *err)
{
    struct journal_files files = {0};
    DIR *directory = opendir(raft);
    const struct dirent *entry;

    if (directory == NULL) {
        return alx_from_errno(err, errno, "opening %s", raft);
    }
    while ((entry = readdir(directory)) != NULL) {
        uint64_t term, index;

        if (is_manifest(entry->d_name, &term, &index)) {
            if (has_meta(dirfd(directory), entry->d_name)) {
                note_manifest(&files, term, index);
            }
        } else if (is_closed_segment(entry->d_name, &index) &&
                   (files.first_index == 0 || index < files.first_index)) {
            files.first_index = index;
        }
    }
    (void)closedir(directory); /* read-only */
    *out = files;
    return ALX_OK;
}

static int in_order(const void *a, const void *b)
{
    const struct journal_segment_file *left = a, *right = b;
    unsigned long long x = left->counter == 0 ? left->first : left->counter;
    unsigned long long y = right->counter == 0 ? right->first : right->counter;

    if ((left->counter == 0) != (right->counter == 0)) {
        return left->counter == 0 ? -1 : 1;
    }
    return x == y ? (left->last > right->last) - (left->last < right->last) : (x > y) - (x < y);
}

/* Mark the segments left by an interrupted truncation. It writes a shorter segment with the same
 * first index, then removes the longer one and its successors. Those conflict with the leader's
 * log, so they were never committed. A segment that continues the shorter one was written later. */
static void find_cut_off(struct journal_segment_file *segments, size_t count)
{
    unsigned long long next = 0; /* next index of the truncated log; 0: not truncated */

    for (size_t i = 1; i < count && segments[i].counter == 0; i++) {
        if (next == 0 && segments[i].first == segments[i - 1].first) {
            next = segments[i - 1].last + 1;
        }
        segments[i].cut_off = next != 0 && segments[i].first != next;
        if (next != 0 && !segments[i].cut_off) {
            next = segments[i].last + 1;
        }
    }
}

enum alx_code journal_files_list_segments(const char *raft, struct journal_segment_file **out,
                                          size_t *out_count, struct alx_error *err)
{
    struct journal_segment_file *segments = malloc(SEGMENTS_MAX * sizeof(*segments));
    DIR *directory = segments == NULL ? NULL : opendir(raft);
    const struct dirent *entry;
    size_t count = 0;

    if (directory == NULL) {
        free(segments);
        return alx_from_errno(err, errno, "opening %s", raft);
    }
    while (count < SEGMENTS_MAX && (entry = readdir(directory)) != NULL) {
        struct journal_segment_file *segment = &segments[count];
        int end = 0;

        *segment = (struct journal_segment_file){0};
        if ((sscanf(entry->d_name, "%llu-%llu%n", &segment->first, &segment->last, &end) == 2 ||
             sscanf(entry->d_name, "open-%llu%n", &segment->counter, &end) == 1) &&
            entry->d_name[end] == '\0') {
            count++;
        }
    }
    (void)closedir(directory); /* read-only */
    qsort(segments, count, sizeof(*segments), in_order);
    find_cut_off(segments, count);
    *out = segments;
    *out_count = count;
    return ALX_OK;
}

/* Remove segments in reverse order, so that the rest are still recognisable after another crash. */
static enum alx_code remove_closed(const char *raft, const struct journal_segment_file *segments,
                                   size_t count, bool all, struct alx_error *err)
{
    int folder = open(raft, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum alx_code code = ALX_OK;

    if (folder < 0) {
        return alx_from_errno(err, errno, "opening %s", raft);
    }
    while (code == ALX_OK && count-- > 0) {
        char name[64];

        (void)snprintf(name, sizeof(name), "%016llu-%016llu", segments[count].first,
                       segments[count].last);
        if ((all || segments[count].cut_off) && unlinkat(folder, name, 0) != 0) {
            code = alx_from_errno(err, errno, "removing %s/%s", raft, name);
        }
    }
    if (code == ALX_OK && fsync(folder) != 0) {
        code = alx_from_errno(err, errno, "syncing %s", raft);
    }
    (void)close(folder); /* synced */
    return code;
}

enum alx_code journal_files_finish_removal(const char *raft, bool goes_on, struct alx_error *err)
{
    struct journal_segment_file *segments = NULL;
    bool was_cut = false, was_replaced;
    struct journal_files files = {0};
    unsigned long long last = 0;
    size_t count = 0, closed = 0;
    enum alx_code code = journal_files_list(raft, &files, err);

    if (code == ALX_OK) {
        code = journal_files_list_segments(raft, &segments, &count, err);
    }
    for (; closed < count && segments[closed].counter == 0; closed++) {
        was_cut |= segments[closed].cut_off;
        last = segments[closed].cut_off ? last : segments[closed].last;
    }
    /* A checkpoint from the leader replaced the log. It has all commits up to its last entry, and
     * the log ends before that. */
    was_replaced = closed > 0 && !goes_on && last < files.newest_index;
    if (was_cut || was_replaced) {
        code = remove_closed(raft, segments, closed, was_replaced, err);
    }
    free(segments);
    return code;
}

bool journal_files_can_use_older(const struct journal_files *files)
{
    /* Open segments do not record their first index, so a closed one is required. */
    return files->newest_index > 0 && files->first_index > 0 &&
           files->first_index <= files->older_index + 1;
}

/* @name -> damaged-@name, within an open folder. */
static enum alx_code rename_damaged(int folder, const char *name, struct alx_error *err)
{
    char damaged[NAME_MAX + sizeof(META_SUFFIX) + sizeof(DAMAGED_PREFIX)];

    (void)snprintf(damaged, sizeof(damaged), DAMAGED_PREFIX "%s", name); /* fits */
    if (renameat(folder, name, folder, damaged) != 0 && errno != ENOENT) {
        return alx_from_errno(err, errno, "renaming %s", name);
    }
    return ALX_OK;
}

/* Rename the manifests of @index; retries may have left several. The ".meta" file goes first, which
 * makes libraft ignore the other. */
static enum alx_code set_manifests_aside(DIR *directory, uint64_t index, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    const struct dirent *entry;

    while (code == ALX_OK && (entry = readdir(directory)) != NULL) {
        char meta[NAME_MAX + sizeof(META_SUFFIX)];
        uint64_t term, found;

        if (is_manifest(entry->d_name, &term, &found) && found == index) {
            (void)snprintf(meta, sizeof(meta), "%s" META_SUFFIX, entry->d_name); /* fits */
            code = rename_damaged(dirfd(directory), meta, err);
            if (code == ALX_OK) {
                code = rename_damaged(dirfd(directory), entry->d_name, err);
            }
        }
    }
    if (code == ALX_OK && fsync(dirfd(directory)) != 0) {
        code = alx_from_errno(err, errno, "syncing the journal's folder");
    }
    return code;
}

enum alx_code journal_files_set_aside(const char *raft, const char *checkpoints, uint64_t index,
                                      struct alx_error *err)
{
    char name[CHECKPOINT_NAME_BYTES];
    DIR *directory = opendir(raft);
    enum alx_code code;
    int folder;

    if (directory == NULL) {
        return alx_from_errno(err, errno, "opening %s", raft);
    }
    code = set_manifests_aside(directory, index, err);
    (void)closedir(directory); /* synced */
    if (code != ALX_OK) {
        return code;
    }
    folder = open(checkpoints, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0) {
        return alx_from_errno(err, errno, "opening %s", checkpoints);
    }
    checkpoint_name(index, name);
    code = rename_damaged(folder, name, err);
    (void)close(folder); /* not synced: only the manifest's name matters */
    return code;
}
