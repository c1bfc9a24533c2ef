/* The private file while its worker, or this process, may go. The worker keeps it for who comes back, and for who does
 * not it completes it. */
#include <errno.h>
#include <sys/stat.h>

#include "client/write/writer_internal.h"

#define LEND_MS 10000 /* for a worker that stands still */
#define AWAY_PAUSE_MS 100

int64_t writer_heard_as(const struct alx_fs *fs)
{
    return atomic_load(&fs->remembers) ? fs->client_id : 0;
}

uint64_t writer_measure_taken(const struct writer *writer)
{
    struct stat status;

    return fstat(writer->lease.fd, &status) == 0 ? (uint64_t)status.st_blocks * 512 : 0;
}

static enum alx_code ask_again(struct writer *writer, const struct budget *budget,
                               struct alx_error *err)
{
    struct lease_client *leases = writer->fs->leases;

    if (writer->lent.client_id != 0 && !writer->forgotten) {
        return lease_take_again(leases, budget, &writer->lent, &writer->lease, err);
    }
    return lease_client_available(leases)
               ? alx_fail(err, ALX_NOT_FOUND, "the local worker was restarted")
               : alx_fail(err, ALX_UNAVAILABLE, "no worker on this host");
}

enum alx_code writer_lend_again(struct writer *writer, bool waits, struct alx_error *err)
{
    struct alx_fs *fs = writer->fs;
    uint64_t patience_ms = waits ? workers_patience_ms(fs->workers) : 0;
    struct budget budget;
    enum alx_code code;

    fs_budget(fs, &budget, LEND_MS + (int64_t)patience_ms);
    code = ask_again(writer, &budget, err);
    /* All who wait do so from when it was missed first. */
    while (code == ALX_UNAVAILABLE && lease_client_away_ms(fs->leases) < patience_ms) {
        struct alx_error over;

        if (budget_sleep(&budget, AWAY_PAUSE_MS, &over) != ALX_OK) {
            if (error_is_interrupt(&over)) {
                *err = over;
                code = over.code;
            }
            break;
        }
        code = ask_again(writer, &budget, err);
    }
    if (code == ALX_OK) {
        writer->reserved_bytes = writer_measure_taken(writer);
    } else if (code == ALX_NOT_FOUND || code == ALX_ALREADY_EXISTS) {
        writer->forgotten = true;
        err->code = code = ALX_NOT_FOUND;
    }
    return code;
}

/* Who stands still may be killed before he hears it. So nothing is taken for said that was not answered. */
static enum alx_code keep(struct writer *writer, const struct lease_file *file,
                          const struct lease_file *continued, struct alx_error *err)
{
    struct budget budget;
    enum alx_code code;

    fs_budget(writer->fs, &budget,
              conf_ms(writer->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
    code = lease_keep(&writer->lease, &budget, file, continued, err);
    if (code == ALX_DEADLINE_EXCEEDED) {
        err->posix = EIO; /* fsync(2) knows no other one */
    }
    return code;
}

enum alx_code writer_outlive(struct writer *writer, const char *path, int64_t existing_id,
                             struct alx_error *err)
{
    const struct lease_file file = {
        .file_id = (uint64_t)existing_id, .path = path, .client_id = writer_heard_as(writer->fs)};
    struct lease_file continued = writer->old;
    enum alx_code code;

    if (writer->lease.conn == NULL || (writer->outlives_id == existing_id &&
                                       writer->outlives_old_bytes == continued.length_bytes)) {
        return ALX_OK;
    }
    continued.file_id = continued.length_bytes == 0 ? 0 : continued.file_id;
    code = keep(writer, &file, &continued, err);
    if (code == ALX_UNAVAILABLE && !lease_holds(&writer->lease)) {
        code = writer_lend_again(writer, true, err);
        code = code == ALX_OK ? keep(writer, &file, &continued, err) : code;
    }
    if (code == ALX_OK) {
        writer->outlives_id = existing_id;
        writer->outlives_old_bytes = continued.length_bytes;
    }
    return code;
}

bool writer_is_left(const struct writer *writer)
{
    bool outlives = (writer->lent.flags & LEASE_OUTLIVES) != 0 || writer->outlives_id != 0;

    return writer->lease.conn != NULL && writer->lent.client_id != 0 && outlives &&
           !writer->forgotten && !lease_holds(&writer->lease);
}

bool writer_is_forgotten(const struct writer *writer)
{
    return writer->lease.conn != NULL && writer->forgotten;
}
