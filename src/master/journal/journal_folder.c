/* The journal's folder: identity, lock and applied index.
 *
 * journal_format() creates it with an identity and an empty log. journal_open() reads the identity,
 * takes the lock, and reads the position that the log must reach. */
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/crc32c.h"
#include "common/base/numbers.h"
#include "common/base/random.h"
#include "master/journal/journal_internal.h"

#define IDENTITY_VERSION 3 /* of the whole folder */
#define IDENTITY_TEXT_BYTES 2048u
#define LOCK_WAIT_MS 3000u
#define LOCK_PAUSE_US 20000u

enum alx_code journal_paths_of(const char *folder, struct journal_paths *out, struct alx_error *err)
{
    const struct {
        char *path;
        const char *name;
    } parts[] = {{out->raft, "raft"},
                 {out->checkpoints, "checkpoints"},
                 {out->identity, "identity"},
                 {out->lock, "lock"},
                 {out->applied, "applied"}};

    if (folder == NULL || folder[0] != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.master.journal.folder must be an absolute local path, not \"%s\"",
                        folder == NULL ? "" : folder);
    }
    if (snprintf(out->folder, sizeof(out->folder), "%s", folder) >= (int)sizeof(out->folder)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "alluxio.master.journal.folder is too long");
    }
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        if (snprintf(parts[i].path, PATH_MAX, "%s/%s", folder, parts[i].name) >= PATH_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "alluxio.master.journal.folder is too long");
        }
    }
    return ALX_OK;
}

/* Take the lock, waiting briefly. A killed master holds it until its memory is freed, or until its
 * checkpoint child has exited. */
static bool lock_with_timeout(int fd)
{
    uint64_t until_ms = clock_mono_ms(clock_real()) + LOCK_WAIT_MS;

    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK || clock_mono_ms(clock_real()) > until_ms) {
            return false;
        }
        (void)usleep(LOCK_PAUSE_US);
    }
    return true;
}

enum alx_code journal_lock(const struct journal_paths *paths, int *out_fd, struct alx_error *err)
{
    int fd = open(paths->lock, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", paths->lock);
    }
    if (!lock_with_timeout(fd)) {
        int error = errno;

        (void)close(fd);
        if (error == EWOULDBLOCK) {
            return alx_fail_posix(err, ALX_ALREADY_EXISTS, EBUSY,
                                  "another master is running on the journal in %s: stop it first",
                                  paths->folder);
        }
        return alx_from_errno(err, error, "locking %s", paths->lock);
    }
    *out_fd = fd;
    return ALX_OK;
}

/* ---------------------------------------------------------------- identity */

/* Fail if the folder has an Alluxio 2.9 journal. Formatting would delete the site's only way
 * back. */
static enum alx_code refuse_alluxio_journal(const struct journal_paths *paths,
                                            struct alx_error *err)
{
    char pattern[PATH_MAX + 32];
    glob_t found;
    bool exists;

    (void)snprintf(pattern, sizeof(pattern), "%s/*/current/raft-meta", paths->raft); /* fits */
    exists = glob(pattern, GLOB_NOSORT, NULL, &found) == 0;
    globfree(&found);
    return exists ? alx_fail(err, ALX_FAILED_PRECONDITION,
                             "%s has the journal of Alluxio, which cannot be read here: move it "
                             "away, or set another alluxio.master.journal.folder",
                             paths->folder)
                  : ALX_OK;
}

static enum alx_code fail_not_formatted(const struct journal_paths *paths, struct alx_error *err)
{
    if (refuse_alluxio_journal(paths, err) != ALX_OK) {
        return err->code;
    }
    if (access(paths->applied, F_OK) == 0) { /* a master has run here */
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the journal in %s is damaged: %s is missing; restore it from a copy. "
                        "Formatting would erase the rest of the journal",
                        paths->folder, paths->identity);
    }
    return alx_fail(err, ALX_FAILED_PRECONDITION,
                    "there is no journal in %s: see whether its disk is mounted; or, to "
                    "begin one, run: alluxio formatJournal",
                    paths->folder);
}

/* Copy the rest of the line that begins with @name. Leaves @out unchanged if there is none. */
static void read_line(const char *text, const char *name, char *out, size_t out_bytes)
{
    const char *at = strstr(text, name);

    if (at != NULL) {
        at += strlen(name);
        (void)snprintf(out, out_bytes, "%.*s", (int)strcspn(at, "\n"), at);
    }
}

enum alx_code journal_read_identity(const struct journal_paths *paths, struct journal_identity *out,
                                    struct alx_error *err)
{
    char text[IDENTITY_TEXT_BYTES];
    unsigned version = 0, joined = 1;
    FILE *file = fopen(paths->identity, "re");
    size_t bytes;
    int fields;

    if (file == NULL) {
        return errno == ENOENT || errno == ENOTDIR
                   ? fail_not_formatted(paths, err)
                   : alx_from_errno(err, errno, "opening %s", paths->identity);
    }
    memset(out, 0, sizeof(*out));
    bytes = fread(text, 1, sizeof(text) - 1, file);
    (void)fclose(file);
    text[bytes] = '\0';
    fields = sscanf(
        text, "version=%u\nraft_id=%" SCNu64 "\ncluster_id=%36[0-9a-f-]\naddress=%299s\njoined=%u",
        &version, &out->raft_id, out->cluster_id, out->address, &joined);
    out->joined = joined != 0;
    if (fields >= 1 && version > IDENTITY_VERSION) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the journal in %s has version %u: use the release that wrote it",
                        paths->folder, version);
    }
    if (fields == 5 && version < IDENTITY_VERSION) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the journal in %s has the format of an earlier build: run 'alluxio "
                        "fsadmin backup' with that build, then 'alluxio formatJournal' and "
                        "'alluxio-start.sh -i BACKUP_URI master' with this one",
                        paths->folder);
    }
    if (fields != 5 || out->raft_id == 0) {
        return alx_fail(err, ALX_DATA_LOSS, "%s is damaged", paths->identity);
    }
    read_line(text, "\nreplaces=", out->replaces, sizeof(out->replaces));
    read_line(text, "\ngave_way_to=", out->gave_way_to, sizeof(out->gave_way_to));
    read_line(text, "\ngave_way_at=", out->gave_way_at, sizeof(out->gave_way_at));
    return ALX_OK;
}

static enum alx_code write_synced(const char *path, const char *text, struct alx_error *err)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    size_t bytes = strlen(text);
    int error = 0;

    if (fd < 0) {
        return alx_from_errno(err, errno, "creating %s", path);
    }
    errno = ENOSPC; /* reported for a short write */
    if (write(fd, text, bytes) != (ssize_t)bytes || fsync(fd) != 0) {
        error = errno;
    }
    (void)close(fd);
    return error == 0 ? ALX_OK : alx_from_errno(err, error, "writing %s", path);
}

static enum alx_code sync_path(const char *path, struct alx_error *err)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = 0;

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    if (fsync(fd) != 0) {
        error = errno;
    }
    (void)close(fd);
    return error == 0 ? ALX_OK : alx_from_errno(err, error, "syncing %s", path);
}

enum alx_code journal_write_identity(const struct journal_paths *paths,
                                     const struct journal_identity *identity, struct alx_error *err)
{
    char temporary[PATH_MAX + 8];
    char text[IDENTITY_TEXT_BYTES];
    enum alx_code code;

    (void)snprintf(text, sizeof(text),
                   "version=%d\nraft_id=%" PRIu64 "\ncluster_id=%s\naddress=%s\njoined=%d\n"
                   "replaces=%s\ngave_way_to=%s\ngave_way_at=%s\n",
                   IDENTITY_VERSION, identity->raft_id, identity->cluster_id, identity->address,
                   identity->joined, identity->replaces, identity->gave_way_to,
                   identity->gave_way_at);
    (void)snprintf(temporary, sizeof(temporary), "%s.tmp", paths->identity);
    code = write_synced(temporary, text, err);
    if (code == ALX_OK && rename(temporary, paths->identity) != 0) {
        code = alx_from_errno(err, errno, "writing %s", paths->identity);
    }
    return code == ALX_OK ? sync_path(paths->folder, err) : code;
}

/* ---------------------------------------------------------------- format */

static int remove_visit(const char *path, const struct stat *status, int flag, struct FTW *ftw)
{
    (void)status;
    (void)flag;
    (void)ftw;
    return remove(path);
}

static enum alx_code remove_tree(const char *path, struct alx_error *err)
{
    struct stat status;

    if (lstat(path, &status) != 0 && errno == ENOENT) {
        return ALX_OK;
    }
    if (nftw(path, remove_visit, 16, FTW_DEPTH | FTW_PHYS) != 0) {
        return alx_from_errno(err, errno, "removing %s", path);
    }
    return ALX_OK;
}

static enum alx_code make_folder(const char *folder, struct alx_error *err)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s", folder);
    for (char *at = path + 1;; at++) {
        if (*at != '/' && *at != '\0') {
            continue;
        }
        char kept = *at;

        *at = '\0';
        if (mkdir(path, 0700) != 0 && errno != EEXIST) {
            return alx_from_errno(err, errno, "creating %s", path);
        }
        *at = kept;
        if (kept == '\0') {
            return ALX_OK;
        }
    }
}

static enum alx_code fail_unlisted(const struct journal_options *options, struct alx_error *err)
{
    char all[256] = "";

    for (size_t i = 0; i < options->member_count; i++) {
        size_t used = strlen(all);

        (void)snprintf(all + used, sizeof(all) - used, "%s%s", i == 0 ? "" : ",",
                       options->members[i]);
    }
    return alx_fail(err, ALX_NOT_FOUND, "this master is %s (%s and %s), which is not among %s=%s",
                    options->address, CONF_ALLUXIO_MASTER_HOSTNAME,
                    CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_PORT,
                    CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, all);
}

enum alx_code journal_members_of(const struct journal_options *options, struct quorum_members *out,
                                 struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    *out = (struct quorum_members){0};
    if (options->member_count == 0) {
        code = quorum_members_add(out, quorum_id_of(options->address), options->address, true, err);
        return code == ALX_OK ? code : alx_wrap(err, "%s", CONF_ALLUXIO_MASTER_HOSTNAME);
    }
    for (size_t i = 0; code == ALX_OK && i < options->member_count; i++) {
        code = quorum_members_add(out, quorum_id_of(options->members[i]), options->members[i], true,
                                  err);
        if (code != ALX_OK) {
            return alx_wrap(err, "%s", CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES);
        }
    }
    if (code == ALX_OK && quorum_members_find_address(out, options->address) < 0) {
        code = fail_unlisted(options, err);
    }
    return code;
}

enum alx_code journal_check_addresses(const struct journal_options *options, struct alx_error *err)
{
    struct quorum_members members;

    return journal_members_of(options, &members, err);
}

/* The identity is removed first and written last, so a folder that has one is complete. */
static enum alx_code format_locked(const struct journal_options *options,
                                   const struct journal_paths *paths, struct alx_error *err)
{
    struct journal_identity identity = {.raft_id = quorum_id_of(options->address)};
    struct quorum_members members;
    enum alx_code code = journal_members_of(options, &members, err);

    if (code != ALX_OK) {
        return code;
    }
    /* A single master has no others to consult, so it starts as joined. */
    identity.joined = members.count == 1;
    if (unlink(paths->identity) != 0 && errno != ENOENT) {
        return alx_from_errno(err, errno, "removing %s", paths->identity);
    }
    if (unlink(paths->applied) != 0 && errno != ENOENT) {
        return alx_from_errno(err, errno, "removing %s", paths->applied);
    }
    (void)snprintf(identity.address, sizeof(identity.address), "%s", options->address);
    code = remove_tree(paths->raft, err);
    if (code == ALX_OK) {
        code = remove_tree(paths->checkpoints, err);
    }
    if (code == ALX_OK) {
        code = make_folder(paths->raft, err);
    }
    if (code == ALX_OK) {
        code = make_folder(paths->checkpoints, err);
    }
    if (code == ALX_OK) {
        uuid_new(identity.cluster_id);
        code = log_db_create(paths->raft, &members, err);
    }
    return code == ALX_OK ? journal_write_identity(paths, &identity, err) : code;
}

enum alx_code journal_format(const struct journal_options *options, struct alx_error *err)
{
    struct journal_paths paths;
    struct alx_error local;
    int lock_fd = -1;
    enum alx_code code;

    err = err == NULL ? &local : err;
    if (options->address == NULL || options->address[0] == '\0' ||
        strlen(options->address) >= JOURNAL_ADDRESS_BYTES || strpbrk(options->address, " \n\t")) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the journal's address is missing or malformed");
    }
    code = journal_paths_of(options->folder, &paths, err);
    if (code == ALX_OK) {
        code = refuse_alluxio_journal(&paths, err);
    }
    if (code == ALX_OK) {
        code = make_folder(paths.folder, err);
    }
    if (code == ALX_OK) {
        code = journal_lock(&paths, &lock_fd, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    code = format_locked(options, &paths, err);
    (void)close(lock_fd);
    return code;
}

/* ---------------------------------------------------------------- the applied index */

#define APPLIED_BYTES 20u /* u64 applied index, u64 sequence number of the log, CRC32C of both */

enum alx_code journal_open_applied(struct journal *journal, struct alx_error *err)
{
    uint8_t raw[APPLIED_BYTES];

    journal->applied_fd = open(journal->paths.applied, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (journal->applied_fd < 0) {
        return alx_from_errno(err, errno, "opening %s", journal->paths.applied);
    }
    /* The file may be new or torn: it is not synced, and only helps to detect loss. */
    if (pread(journal->applied_fd, raw, sizeof(raw), 0) == sizeof(raw) &&
        le32_get(raw + 16) == crc32c(0, raw, 16)) {
        journal->applied_written = le64_get(raw);
        journal->sequence_written = journal->log_sequence = le64_get(raw + 8);
    }
    return ALX_OK;
}

void journal_note_applied(struct journal *journal)
{
    uint8_t raw[APPLIED_BYTES];
    uint64_t applied = atomic_load(&journal->applied_index);

    if (applied == journal->applied_written && journal->log_sequence == journal->sequence_written) {
        return;
    }
    le64_put(raw, applied);
    le64_put(raw + 8, journal->log_sequence);
    le32_put(raw + 16, crc32c(0, raw, 16));
    /* On failure the next tick retries; nothing depends on this write. */
    if (pwrite(journal->applied_fd, raw, sizeof(raw), 0) == sizeof(raw)) {
        journal->applied_written = applied;
        journal->sequence_written = journal->log_sequence;
    }
}
