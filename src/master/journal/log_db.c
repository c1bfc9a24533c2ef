/* Layout. Numbers in values are little-endian.
 *
 *   column family "entries"   big-endian u64 index -> u64 term, u8 kind, data
 *   column family "default"   "state" -> u64 nonce, term and vote, two manifests
 *
 * Entries arrive in key order, so a flushed table overlaps no other and is never rewritten, except
 * after a truncation. Moving the log's start only changes the state; log_db_trim() then deletes
 * whole tables.
 *
 * No recovery mode of RocksDB distinguishes a torn last write from damage in the middle of its
 * write-ahead log (WAL). We use point-in-time recovery, which silently stops at either, and put a
 * marker with the current sequence number into each write. A write starts only after the previous
 * one is synced, so a marker beyond the recovered sequence number proves that synced data are lost.
 * A WAL that was shortened or deleted is detected by the journal's "applied" file. */
#include "master/journal/log_db.h"

#include <assert.h>
#include <dirent.h>
#include <endian.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/numbers.h"
#include "common/base/random.h"
#include "common/base/rocksdb_error.h"

/* A new WAL starts after this many bytes. Small writes count as more, to bound the replay time. */
#define WAL_BYTES (8u << 20)
#define WRITE_BYTES_MIN 1024u
#define OPEN_BYTES (1u << 20) /* free space needed to open for writing, besides the WALs */

#define STATE_KEY "state"
#define ENTRY_HEAD_BYTES 9u
#define MARKER_BYTES 20u /* u64 nonce, u64 sequence, CRC32C of both */
/* u64 index, bytes, CRC, term and members index; packed members, padded with zeros */
#define MANIFEST_BYTES (40u + QUORUM_MEMBERS_PACKED_MAX)
#define STATE_BYTES (24u + 2 * MANIFEST_BYTES)
static_assert(STATE_BYTES == 9406, "the size is part of the format");

/* switch_wal() flushes long before a write buffer is full. Flushes and compactions share their
 * threads with the metastore, so we add a thread, and never throttle for a late compaction. */
static const char settings[] =
    "wal_recovery_mode=kPointInTimeRecovery;allow_fallocate=false;"
    "write_buffer_size=64M;max_write_buffer_number=3;max_background_flushes=2;"
    "num_levels=2;level0_file_num_compaction_trigger=1;target_file_size_base=8M;"
    "level0_slowdown_writes_trigger=1000000;level0_stop_writes_trigger=1000000;"
    "compression=kLZ4Compression;block_based_table_factory={no_block_cache=true;block_size=64K};"
    "max_open_files=32;max_file_opening_threads=1;skip_stats_update_on_db_open=true;"
    "max_manifest_file_size=1M;fail_if_options_file_error=false;keep_log_file_num=1;"
    "stats_dump_period_sec=0;stats_persist_period_sec=0";

enum { STATE, ENTRIES, FAMILIES };
enum open_mode { OPEN_READ, OPEN_WRITE, OPEN_CREATE };

struct log_db {
    const char *folder;
    rocksdb_t *rocks; /* NULL: the disk was full */
    rocksdb_column_family_handle_t *families[FAMILIES];
    pthread_mutex_t mutex; /* held during a change; protects the rest */
    struct log_state state;
    size_t wal_bytes;
    struct alx_error error; /* of the first change that failed */
    char folder_copy[];
};

/* ---------------------------------------------------------------- RocksDB */

static enum alx_code fail_full(const char *folder, struct alx_error *err)
{
    return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                          "the journal's disk (%s) is full: free some space", folder);
}

/* Translate and free RocksDB's error @text. Returns ALX_OK for NULL. */
static enum alx_code check_rocks(const struct log_db *db, char *text, const char *verb,
                                 struct alx_error *err)
{
    bool missing;

    if (text == NULL) {
        return ALX_OK;
    }
    missing = strstr(text, "No such file") != NULL || strstr(text, "not found") != NULL;
    if (alx_from_rocksdb(err, text, "%s the journal in %s", verb, db->folder) ==
        ALX_RESOURCE_EXHAUSTED) {
        return fail_full(db->folder, err);
    }
    err->code = missing ? ALX_DATA_LOSS : err->code;
    return err->code;
}

static enum alx_code open_rocks(struct log_db *db, enum open_mode mode, struct alx_error *err)
{
    static const char *const names[FAMILIES] = {"default", "entries"};
    rocksdb_options_t *options = rocksdb_options_create();
    const rocksdb_options_t *each[FAMILIES] = {options, options};
    char *text = NULL;

    rocksdb_get_options_from_string(options, settings, options, &text);
    alx_silence_rocksdb(options);
    rocksdb_options_set_create_if_missing(options, mode == OPEN_CREATE);
    rocksdb_options_set_create_missing_column_families(options, mode == OPEN_CREATE);
    if (text == NULL && mode == OPEN_READ) {
        db->rocks = rocksdb_open_for_read_only_column_families(options, db->folder, FAMILIES, names,
                                                               each, db->families, 0, &text);
    } else if (text == NULL) {
        db->rocks = rocksdb_open_column_families(options, db->folder, FAMILIES, names, each,
                                                 db->families, &text);
    }
    rocksdb_options_destroy(options);
    return check_rocks(db, text, "opening", err);
}

static void close_rocks(struct log_db *db)
{
    if (db->rocks != NULL) {
        rocksdb_column_family_handle_destroy(db->families[STATE]);
        rocksdb_column_family_handle_destroy(db->families[ENTRIES]);
        rocksdb_close(db->rocks);
    }
}

/* Return true for the name of a WAL, which is "<number>.log". */
static bool is_wal(const char *name, uint64_t *out_number)
{
    char *end;

    *out_number = strtoull(name, &end, 10);
    return end != name && strcmp(end, ".log") == 0;
}

/* ---------------------------------------------------------------- reading */

static bool unpack_manifest(const uint8_t *data, struct manifest *out)
{
    struct alx_error err;

    out->checkpoint = (struct checkpoint){.applied_index = le64_get(data),
                                          .bytes = le64_get(data + 8),
                                          .crc = (uint32_t)le64_get(data + 16)};
    out->term = le64_get(data + 24);
    out->members_index = le64_get(data + 32);
    return out->checkpoint.applied_index == 0 ||
           quorum_members_unpack(data + 40, QUORUM_MEMBERS_PACKED_MAX, &out->members, &err) ==
               ALX_OK;
}

static enum alx_code read_state(const struct log_db *db, const rocksdb_readoptions_t *options,
                                struct log_state *state, struct alx_error *err)
{
    char *text = NULL;
    size_t bytes = 0;
    uint8_t *data = (uint8_t *)rocksdb_get_cf(db->rocks, options, db->families[STATE], STATE_KEY,
                                              strlen(STATE_KEY), &bytes, &text);
    enum alx_code code = check_rocks(db, text, "reading", err);

    if (bytes == STATE_BYTES && unpack_manifest(data + 24, &state->newest) &&
        unpack_manifest(data + 24 + MANIFEST_BYTES, &state->base)) {
        state->nonce = le64_get(data);
        state->term = le64_get(data + 8);
        state->voted_for = le64_get(data + 16);
        state->last_index = state->base.checkpoint.applied_index;
        state->sequence = rocksdb_get_latest_sequence_number(db->rocks);
    } else if (code == ALX_OK) {
        code = alx_fail(err, ALX_DATA_LOSS,
                        "the journal in %s is damaged: its term and vote are missing", db->folder);
    }
    rocksdb_free(data);
    return code;
}

static enum alx_code fail_missing(const struct log_db *db, const struct log_state *state,
                                  struct alx_error *err)
{
    return alx_fail(err, ALX_DATA_LOSS,
                    "the journal in %s is damaged: entries after %" PRIu64 " are missing",
                    db->folder, state->last_index);
}

/* Verify that the entry at @at follows the last one, and append it to @log unless that is NULL. */
static enum alx_code read_entry(const struct log_db *db, const rocksdb_iterator_t *at,
                                struct log_state *state, struct journal_log *log,
                                struct alx_error *err)
{
    uint64_t expected = htobe64(state->last_index + 1);
    size_t key_bytes, bytes;
    const char *key = rocksdb_iter_key(at, &key_bytes);
    const uint8_t *value = (const uint8_t *)rocksdb_iter_value(at, &bytes);
    struct log_entry entry;

    if (key_bytes != 8 || memcmp(key, &expected, 8) != 0 || bytes < ENTRY_HEAD_BYTES ||
        value[8] < LOG_COMMANDS || value[8] > LOG_MEMBERS) {
        return fail_missing(db, state, err);
    }
    entry = (struct log_entry){.term = le64_get(value),
                               .kind = (enum log_kind)value[8],
                               .bytes = (uint32_t)(bytes - ENTRY_HEAD_BYTES)};
    if (entry.term > state->term) { /* a term is saved before its entries */
        return alx_fail(err, ALX_DATA_LOSS, "the journal in %s is damaged: its last vote is lost",
                        db->folder);
    }
    state->last_index++;
    if (log == NULL) {
        return ALX_OK;
    }
    entry.data = malloc(entry.bytes + 1);
    if (entry.data == NULL || journal_log_append(log, &entry, err) != ALX_OK) {
        free(entry.data);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
    }
    memcpy(entry.data, value + ENTRY_HEAD_BYTES, entry.bytes);
    return ALX_OK;
}

static enum alx_code read_entries(const struct log_db *db, const rocksdb_readoptions_t *options,
                                  struct log_state *state, struct journal_log *log,
                                  struct alx_error *err)
{
    rocksdb_iterator_t *at = rocksdb_create_iterator_cf(db->rocks, options, db->families[ENTRIES]);
    uint64_t first = htobe64(state->last_index + 1);
    enum alx_code code = ALX_OK;
    char *text = NULL;

    if (log != NULL) {
        journal_log_deinit(log);
        journal_log_init(log, state->last_index + 1, state->base.term);
    }
    for (rocksdb_iter_seek(at, (const char *)&first, 8); code == ALX_OK && rocksdb_iter_valid(at);
         rocksdb_iter_next(at)) {
        code = read_entry(db, at, state, log, err);
    }
    if (code == ALX_OK) {
        rocksdb_iter_get_error(at, &text);
        code = check_rocks(db, text, "reading", err);
    }
    rocksdb_iter_destroy(at);
    if (code == ALX_OK &&
        (state->last_index == 0 || state->last_index < state->newest.checkpoint.applied_index)) {
        code = fail_missing(db, state, err);
    }
    return code;
}

/* Return true if @data has a marker of a write that began after a write that was not recovered. */
static bool has_later_marker(const uint8_t *data, size_t bytes, const struct log_state *state)
{
    const uint8_t *end = data + bytes;
    uint64_t nonce = htole64(state->nonce);

    for (; (data = memmem(data, (size_t)(end - data), &nonce, 8)) != NULL; data++) {
        if ((size_t)(end - data) >= MARKER_BYTES && le64_get(data + 8) > state->sequence &&
            le32_get(data + 16) == crc32c(0, data, 16)) {
            return true;
        }
    }
    return false;
}

/* Search a WAL for such a marker. Also sync it, since a killed master may not have. */
static enum alx_code check_wal(const struct log_db *db, int folder, const char *name,
                               struct log_state *state, struct alx_error *err)
{
    uint8_t data[64 << 10];
    int fd = openat(folder, name, O_RDONLY | O_CLOEXEC);
    ssize_t bytes = fd < 0 || fdatasync(fd) != 0 ? -1 : (ssize_t)sizeof(data);
    enum alx_code code = ALX_OK;

    for (uint64_t offset = 0; code == ALX_OK && bytes == sizeof(data);
         offset += sizeof(data) - MARKER_BYTES) {
        bytes = io_read(fd, data, sizeof(data), offset);
        if (bytes > 0 && memcmp(data, data + 1, (size_t)bytes - 1) != 0) { /* not all zeros */
            state->wal_bytes += (uint64_t)bytes;
            code =
                has_later_marker(data, (size_t)bytes, state) ? fail_missing(db, state, err) : code;
        }
    }
    if (bytes < 0) {
        code = alx_from_errno(err, errno, "reading %s/%s", db->folder, name);
    }
    if (fd >= 0) {
        (void)close(fd); /* read-only */
    }
    return code;
}

static enum alx_code check_wals(const struct log_db *db, struct log_state *state,
                                struct alx_error *err)
{
    DIR *directory = opendir(db->folder);
    const struct dirent *file;
    enum alx_code code = ALX_OK;
    uint64_t number, count = 0;

    if (directory == NULL) {
        return alx_from_errno(err, errno, "opening %s", db->folder);
    }
    while (code == ALX_OK && (file = readdir(directory)) != NULL) {
        if (is_wal(file->d_name, &number)) {
            code = check_wal(db, dirfd(directory), file->d_name, state, err);
            count++;
        }
    }
    (void)closedir(directory); /* read-only */
    return count > 0
               ? code
               : alx_fail(err, ALX_DATA_LOSS,
                          "the journal in %s is damaged: its *.log file is missing", db->folder);
}

enum alx_code log_db_read(const char *folder, struct log_state *state, struct journal_log *log,
                          struct alx_error *err)
{
    struct log_db db = {.folder = folder};
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    enum alx_code code = open_rocks(&db, OPEN_READ, err);

    *state = (struct log_state){0};
    if (code == ALX_OK) {
        code = read_state(&db, options, state, err);
    }
    if (code == ALX_OK) {
        code = read_entries(&db, options, state, log, err);
    }
    if (code == ALX_OK) {
        code = check_wals(&db, state, err);
    }
    rocksdb_readoptions_destroy(options);
    close_rocks(&db);
    return code;
}

/* ---------------------------------------------------------------- writing */

/* Extend the newest WAL with zeros, which RocksDB overwrites, and ignores in recovery. A sync then
 * need not update the file's size. RocksDB's own preallocation leaves the size unchanged, and its
 * recycled WALs require a recovery mode that skips damage. On failure, syncs are only slower. */
static void preallocate_wal(struct log_db *db)
{
    DIR *directory = opendir(db->folder);
    const struct dirent *file;
    uint64_t number, newest = 0;
    char name[32];
    int fd;

    db->wal_bytes = 0;
    if (directory == NULL) {
        return;
    }
    while ((file = readdir(directory)) != NULL) {
        newest = is_wal(file->d_name, &number) && number > newest ? number : newest;
    }
    (void)snprintf(name, sizeof(name), "%06" PRIu64 ".log", newest);
    fd = openat(dirfd(directory), name, O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)fallocate(fd, 0, 0, WAL_BYTES);
        (void)close(fd); /* nothing was written */
    }
    (void)closedir(directory); /* read-only */
}

/* Start a new WAL. RocksDB turns the old one into a table in the background. */
static void switch_wal(struct log_db *db)
{
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    char *text = NULL;

    rocksdb_flushoptions_set_wait(options, 0);
    for (unsigned i = 0; i < FAMILIES && text == NULL; i++) {
        rocksdb_flush_cf(db->rocks, options, db->families[i], &text);
    }
    rocksdb_flushoptions_destroy(options);
    if (check_rocks(db, text, "flushing", &db->error) == ALX_OK) {
        preallocate_wal(db);
    }
}

static void pack_manifest(const struct manifest *manifest, uint8_t *out)
{
    le64_put(out, manifest->checkpoint.applied_index);
    le64_put(out + 8, manifest->checkpoint.bytes);
    le64_put(out + 16, manifest->checkpoint.crc);
    le64_put(out + 24, manifest->term);
    le64_put(out + 32, manifest->members_index);
    (void)quorum_members_pack(&manifest->members, out + 40); /* fills the rest with zeros */
}

static void put_state(const struct log_db *db, rocksdb_writebatch_t *batch)
{
    uint8_t data[STATE_BYTES];

    le64_put(data, db->state.nonce);
    le64_put(data + 8, db->state.term);
    le64_put(data + 16, db->state.voted_for);
    pack_manifest(&db->state.newest, data + 24);
    pack_manifest(&db->state.base, data + 24 + MANIFEST_BYTES);
    rocksdb_writebatch_put_cf(batch, db->families[STATE], STATE_KEY, strlen(STATE_KEY),
                              (const char *)data, sizeof(data));
}

static void put_entry(struct log_db *db, rocksdb_writebatch_t *batch, const struct log_entry *entry)
{
    uint64_t index = htobe64(++db->state.last_index);
    uint8_t head[ENTRY_HEAD_BYTES] = {[8] = (uint8_t)entry->kind};
    const char *key = (const char *)&index, *parts[] = {(const char *)head, entry->data};
    const size_t key_bytes = 8, sizes[] = {sizeof(head), entry->bytes};

    le64_put(head, entry->term);
    rocksdb_writebatch_putv_cf(batch, db->families[ENTRIES], 1, &key, &key_bytes, 2, parts, sizes);
}

/* Write @batch with a marker, sync it and free it. Sets db->error on failure. */
static void commit_batch(struct log_db *db, rocksdb_writebatch_t *batch)
{
    rocksdb_writeoptions_t *options = rocksdb_writeoptions_create();
    uint8_t marker[MARKER_BYTES];
    char *text = NULL;
    size_t bytes;

    le64_put(marker, db->state.nonce);
    le64_put(marker + 8, rocksdb_get_latest_sequence_number(db->rocks));
    le32_put(marker + 16, crc32c(0, marker, 16));
    rocksdb_writebatch_put_log_data(batch, (const char *)marker, sizeof(marker));
    (void)rocksdb_writebatch_data(batch, &bytes);
    db->wal_bytes += bytes > WRITE_BYTES_MIN ? bytes : WRITE_BYTES_MIN;
    rocksdb_writeoptions_set_sync(options, 1);
    rocksdb_write(db->rocks, options, batch, &text);
    rocksdb_writeoptions_destroy(options);
    rocksdb_writebatch_destroy(batch);
    (void)check_rocks(db, text, "writing", &db->error);
}

static void commit_write(struct log_db *db, const struct log_write *write)
{
    rocksdb_writebatch_t *batch = rocksdb_writebatch_create();
    struct log_state *state = &db->state;
    uint64_t first =
        write->replaces_log ? write->manifest->checkpoint.applied_index + 1 : write->first_index;

    ALX_ASSERT(write->replaces_log ? write->count == 0 : first <= state->last_index + 1);
    if (first <= state->last_index) {
        const uint64_t from = htobe64(first), to = htobe64(state->last_index + 1);

        rocksdb_writebatch_delete_range_cf(batch, db->families[ENTRIES], (const char *)&from, 8,
                                           (const char *)&to, 8);
        db->wal_bytes = WAL_BYTES; /* flush soon, so that a compaction frees the space */
    }
    state->last_index = first - 1;
    for (size_t i = 0; i < write->count; i++) {
        put_entry(db, batch, &write->entries[i]);
    }
    if (write->manifest != NULL) {
        state->base = write->replaces_log ? *write->manifest : state->newest;
        state->newest = *write->manifest;
        put_state(db, batch);
        db->wal_bytes = WAL_BYTES; /* the next trim can then delete all entries up to here */
    }
    commit_batch(db, batch);
}

/* Release the mutex and return the result of the change. */
static enum alx_code end_change(struct log_db *db, struct alx_error *err)
{
    enum alx_code code = db->error.code;

    if (code != ALX_OK) {
        *err = db->error;
    }
    pthread_mutex_unlock(&db->mutex);
    return code;
}

enum alx_code log_db_write(struct log_db *db, const struct log_write *write, struct alx_error *err)
{
    pthread_mutex_lock(&db->mutex);
    if (db->error.code == ALX_OK && db->wal_bytes >= WAL_BYTES) {
        switch_wal(db);
    }
    if (db->error.code == ALX_OK) {
        commit_write(db, write);
    }
    return end_change(db, err);
}

enum alx_code log_db_vote(struct log_db *db, uint64_t term, uint64_t voted_for,
                          struct alx_error *err)
{
    pthread_mutex_lock(&db->mutex);
    if (db->error.code == ALX_OK) {
        rocksdb_writebatch_t *batch = rocksdb_writebatch_create();

        db->state.term = term;
        db->state.voted_for = voted_for;
        put_state(db, batch);
        commit_batch(db, batch);
    }
    return end_change(db, err);
}

uint64_t log_db_sequence(const struct log_db *db)
{
    return rocksdb_get_latest_sequence_number(db->rocks);
}

void log_db_trim(struct log_db *db)
{
    const uint64_t from = 0;
    struct alx_error error;
    char *text = NULL;
    uint64_t to;

    pthread_mutex_lock(&db->mutex);
    /* After a failure, the start on disk may be an older one. */
    to = db->error.code == ALX_OK ? htobe64(db->state.base.checkpoint.applied_index) : 0;
    pthread_mutex_unlock(&db->mutex);
    if (to != 0) {
        rocksdb_delete_file_in_range_cf(db->rocks, db->families[ENTRIES], (const char *)&from, 8,
                                        (const char *)&to, 8, &text);
    }
    if (check_rocks(db, text, "trimming", &error) != ALX_OK) {
        LOG_WARN("event=journal_trim_failed error=\"%s\" action=retry_after_next_checkpoint",
                 log_text(error.message));
    }
}

/* ---------------------------------------------------------------- opening and closing */

/* Check that the disk accepts data. A failed attempt to open would leave files behind. */
static enum alx_code probe_disk(const char *folder, uint64_t bytes, struct alx_error *err)
{
    char path[PATH_MAX + 8];
    int fd, error;

    (void)snprintf(path, sizeof(path), "%s/probe", folder); /* fits */
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    error = fd < 0 ? errno : posix_fallocate(fd, 0, (off_t)bytes);
    if (fd >= 0) {
        (void)unlink(path); /* on failure, the next probe reuses it */
        (void)close(fd);
    }
    if (error == ENOSPC || error == EDQUOT) {
        return fail_full(folder, err);
    }
    return error == 0
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "writing to %s: %s", folder, strerror(error));
}

static enum alx_code open_db(const char *folder, const struct log_state *state, enum open_mode mode,
                             struct log_db **out, struct alx_error *err)
{
    struct log_db *db = calloc(1, sizeof(*db) + strlen(folder) + 1);

    if (db == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the journal");
    }
    db->folder = strcpy(db->folder_copy, folder);
    db->state = *state;
    (void)pthread_mutex_init(&db->mutex, NULL);
    if (probe_disk(folder, OPEN_BYTES + state->wal_bytes, &db->error) == ALX_OK &&
        open_rocks(db, mode, &db->error) == ALX_OK) {
        alx_remove_partial_options(folder);
        log_db_trim(db);
        preallocate_wal(db);
    } else if (db->error.posix != ENOSPC) {
        *err = db->error;
        log_db_close(db);
        return err->code;
    }
    *out = db;
    return ALX_OK;
}

enum alx_code log_db_open(const char *folder, const struct log_state *state, struct log_db **out,
                          struct alx_error *err)
{
    return open_db(folder, state, OPEN_WRITE, out, err);
}

void log_db_close(struct log_db *db)
{
    if (db != NULL) {
        close_rocks(db);
        (void)pthread_mutex_destroy(&db->mutex);
        free(db);
    }
}

enum alx_code log_db_create(const char *folder, const struct quorum_members *members,
                            struct alx_error *err)
{
    uint8_t packed[QUORUM_MEMBERS_PACKED_MAX];
    struct log_entry entry = {.term = 1,
                              .kind = LOG_MEMBERS,
                              .bytes = (uint32_t)quorum_members_pack(members, packed),
                              .data = packed};
    struct log_write write = {.first_index = 1, .entries = &entry, .count = 1};
    struct log_state state = {0};
    struct log_db *db = NULL;
    enum alx_code code;

    random_fill(&state.nonce, sizeof(state.nonce));
    code = open_db(folder, &state, OPEN_CREATE, &db, err);
    if (code == ALX_OK) {
        code = log_db_vote(db, 1, 0, err);
    }
    if (code == ALX_OK) {
        code = log_db_write(db, &write, err);
    }
    log_db_close(db);
    return code;
}
