/* Recovery of a cluster that has permanently lost its majority: one survivor continues alone.
 *
 * The journal is opened as that of a single master, so its whole log counts as committed. Entries
 * that only the others had are lost. A membership entry then makes this permanent. New masters are
 * added as for any single master. */
#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/random.h"
#include "master/journal/journal_internal.h"

#define WAIT_MS 1000u

/* ---------------------------------------------------------------- where the log ends */

/* Read the identity and check that the master has joined a cluster. Under the lock. */
static enum alx_code check_survivor(const struct journal_paths *paths,
                                    struct journal_identity *identity, struct alx_error *err)
{
    enum alx_code code = journal_read_identity(paths, identity, err);

    if (code == ALX_OK && !identity->joined) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the journal in %s was formatted and never filled: it has nothing to "
                        "rescue",
                        paths->folder);
    }
    return code;
}

enum alx_code journal_find_end(const char *folder, struct journal_end *out, struct alx_error *err)
{
    struct journal_identity identity;
    struct journal_paths paths;
    struct log_state stored;
    struct journal_log log;
    int lock_fd = -1;
    enum alx_code code = journal_paths_of(folder, &paths, err);

    if (code == ALX_OK) {
        code = journal_read_identity(&paths, &identity, err);
    }
    if (code == ALX_OK) {
        code = journal_lock(&paths, &lock_fd, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    journal_log_init(&log, 1, 0);
    code = check_survivor(&paths, &identity, err);
    if (code == ALX_OK) {
        code = log_db_read(paths.raft, &stored, &log, err);
    }
    if (code == ALX_OK) {
        out->index = stored.last_index;
        out->term = journal_log_term(&log, stored.last_index);
        memcpy(out->cluster_id, identity.cluster_id, sizeof(out->cluster_id));
    }
    journal_log_deinit(&log);
    (void)close(lock_fd);
    return code;
}

/* ---------------------------------------------------------------- a copy */

static enum alx_code copy_file(const char *from, const char *to, struct alx_error *err)
{
    int in = open(from, O_RDONLY | O_CLOEXEC);
    int out = in < 0 ? -1 : open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    int error = out < 0 || io_copy(in, 0, out, 0, SIZE_MAX) < 0 || fsync(out) != 0 ? errno : 0;

    if (in >= 0) {
        (void)close(in);
    }
    if (out >= 0) {
        (void)close(out);
    }
    return error == 0 ? ALX_OK : alx_from_errno(err, error, "copying %s to %s", from, to);
}

/* Back up the log and the identity. A rescue does not change checkpoints. */
static enum alx_code copy_all(const struct journal_paths *paths, char *out_copy,
                              struct alx_error *err)
{
    char from[PATH_MAX + NAME_MAX + 2], to[PATH_MAX + NAME_MAX + 2];
    const struct dirent *entry;
    enum alx_code code = ALX_OK;
    DIR *directory;

    if (snprintf(out_copy, PATH_MAX, "%s/before-rescue-%" PRId64, paths->folder,
                 clock_wall_ms(clock_real())) >= PATH_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the journal folder's path is too long");
    }
    if (mkdir(out_copy, 0700) != 0) {
        return alx_from_errno(err, errno, "creating %s", out_copy);
    }
    directory = opendir(paths->raft);
    if (directory == NULL) {
        return alx_from_errno(err, errno, "opening %s", paths->raft);
    }
    while (code == ALX_OK && (entry = readdir(directory)) != NULL) {
        if (entry->d_name[0] != '.') {
            (void)snprintf(from, sizeof(from), "%s/%s", paths->raft, entry->d_name); /* fits */
            (void)snprintf(to, sizeof(to), "%s/%s", out_copy, entry->d_name);
            code = copy_file(from, to, err);
        }
    }
    (void)closedir(directory); /* read-only */
    if (code == ALX_OK) {
        (void)snprintf(to, sizeof(to), "%s/identity", out_copy);
        code = copy_file(paths->identity, to, err);
    }
    return code;
}

/* ---------------------------------------------------------------- continuing alone */

static enum alx_code prepare_rescue(const struct journal_paths *paths, char *out_copy,
                                    struct alx_error *err)
{
    struct journal_identity identity;
    int lock_fd = -1;
    enum alx_code code = journal_lock(paths, &lock_fd, err);

    if (code != ALX_OK) {
        return code;
    }
    code = check_survivor(paths, &identity, err);
    if (code == ALX_OK) {
        code = copy_all(paths, out_copy, err);
    }
    /* Change the cluster id first, so that this master and the others ignore each other. The old
     * cluster gives way to the new one, as does any cluster that this master gave way to. */
    if (code == ALX_OK) {
        cluster_add_replaced(identity.replaces, identity.cluster_id);
        cluster_add_replaced(identity.replaces, identity.gave_way_to);
        identity.gave_way_to[0] = identity.gave_way_at[0] = '\0';
        uuid_new(identity.cluster_id);
        code = journal_write_identity(paths, &identity, err);
    }
    (void)close(lock_fd);
    return code;
}

static enum alx_code lead_alone(const struct journal_options *options, struct namespace *ns,
                                struct alx_error *err)
{
    struct journal *journal = NULL;
    enum alx_code code = journal_open(options, ns, &journal, err);

    while (code == ALX_OK && journal_phase(journal) != JOURNAL_LEADER) {
        code = journal_wait_ready(journal, WAIT_MS, err);
        code = code == ALX_DEADLINE_EXCEEDED ? ALX_OK : code; /* still loading */
    }
    if (code == ALX_OK) {
        code = journal_stay_alone(journal, err);
    }
    journal_close(journal);
    return code;
}

enum alx_code journal_rescue(const struct journal_options *options, struct namespace *ns,
                             char *out_copy, struct alx_error *err)
{
    struct journal_options alone = *options;
    struct journal_paths paths;
    enum alx_code code = journal_paths_of(options->folder, &paths, err);

    if (code == ALX_OK) {
        code = prepare_rescue(&paths, out_copy, err);
    }
    if (code == ALX_OK) {
        alone.rescue = true;
        alone.members = NULL;
        alone.member_count = 0;
        alone.phase_changed = NULL;
        code = lead_alone(&alone, ns, err);
    }
    return code;
}
