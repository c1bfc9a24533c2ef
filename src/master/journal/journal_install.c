/* Installing the leader's checkpoint on a master that has a new disk, or that lags beyond the
 * retained log.
 *
 * The leader offers the checkpoint. A thread fetches the file in pieces and verifies it. Its
 * manifest then replaces the log, and the journal reopens from that. Meanwhile the quorum
 * accepts no entries and the old state stays.
 *
 * If the leader dies or changes, the disk is full or the file is damaged, the fetched data are
 * removed and the current leader makes a new offer. A crash at any point leaves either the old or
 * the new checkpoint. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define TRIES_MAX 20u
#define RETRY_PAUSE_US 200000u

enum install_state {
    INSTALL_FETCHING, /* the thread runs */
    INSTALL_FETCHED,  /* the thread ended; see @error */
    INSTALL_STORING,  /* the manifest is being written */
};

struct install {
    struct journal *journal;
    struct peer_offer offer;
    uint64_t leader_id; /* the master that made the offer */
    char address[QUORUM_ADDRESS_BYTES];
    pthread_t thread;
    _Atomic int state;
    _Atomic bool give_up;
    struct alx_error error;
    uint64_t began_ns;
};

/* ---------------------------------------------------------------- fetching */

static enum alx_code fetch_piece(struct install *install, int fd, uint64_t offset, uint8_t *piece,
                                 size_t *out_bytes, struct alx_error *err)
{
    enum alx_code code = ALX_UNAVAILABLE;

    for (unsigned tries = 0; tries < TRIES_MAX && !atomic_load(&install->give_up); tries++) {
        code = peers_read_checkpoint(install->journal->peers, install->address,
                                     install->offer.offer.index, offset, &install->give_up, piece,
                                     out_bytes, err);
        if (code == ALX_OK || code == ALX_NOT_FOUND) {
            break;
        }
        (void)usleep(RETRY_PAUSE_US);
    }
    if (atomic_load(&install->give_up)) {
        return alx_fail(err, ALX_CANCELLED, "it is no longer needed");
    }
    if (code == ALX_OK && !io_write(fd, piece, *out_bytes, offset)) {
        code = alx_from_errno(err, errno, "writing a checkpoint");
    }
    return code;
}

static enum alx_code fetch_all(struct install *install, int fd, struct alx_error *err)
{
    uint8_t *piece = malloc(PEER_PIECE_BYTES);
    enum alx_code code = ALX_OK;
    uint64_t offset = 0;

    if (piece == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a checkpoint");
    }
    while (code == ALX_OK && offset < install->offer.checkpoint.bytes) {
        size_t bytes = 0;

        code = fetch_piece(install, fd, offset, piece, &bytes, err);
        if (code == ALX_OK && bytes == 0) {
            code =
                alx_fail(err, ALX_UNAVAILABLE, "the checkpoint of %s is short", install->address);
        }
        offset += bytes;
        atomic_store(&install->journal->load_done_bytes, offset);
    }
    free(piece);
    if (code == ALX_OK && fsync(fd) != 0) {
        code = alx_from_errno(err, errno, "syncing a checkpoint");
    }
    return code;
}

/* Fetch to a temporary file and rename it when complete. */
static enum alx_code fetch_file(struct install *install, struct alx_error *err)
{
    const struct journal *journal = install->journal;
    char name[CHECKPOINT_NAME_BYTES];
    char path[PATH_MAX + CHECKPOINT_NAME_BYTES];
    char temporary[sizeof(path) + 8];
    enum alx_code code;
    int fd, error;

    if (atomic_load(&journal->free_bytes) <
        install->offer.checkpoint.bytes + journal->options.free_bytes_min) {
        return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                              "the disk of %s has no space for a checkpoint of %" PRIu64 " bytes",
                              journal->paths.folder, install->offer.checkpoint.bytes);
    }
    checkpoint_name(install->offer.offer.index, name);
    (void)snprintf(path, sizeof(path), "%s/%s", journal->paths.checkpoints, name);
    (void)snprintf(temporary, sizeof(temporary), "%s.tmp", path);
    fd = open(temporary, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return alx_from_errno(err, errno, "creating %s", temporary);
    }
    code = fetch_all(install, fd, err);
    (void)close(fd); /* synced */
    if (code == ALX_OK && rename(temporary, path) != 0) {
        code = alx_from_errno(err, errno, "renaming %s", temporary);
    }
    if (code == ALX_OK) {
        code = checkpoint_verify(journal->paths.checkpoints, &install->offer.checkpoint,
                                 &install->give_up, err);
    }
    if (code == ALX_OK) {
        error = checkpoint_sync_folder(journal->paths.checkpoints);
        code = error == 0 ? ALX_OK
                          : alx_from_errno(err, error, "syncing %s", journal->paths.checkpoints);
    }
    if (code != ALX_OK) {
        (void)unlink(temporary); /* only one of them exists */
        (void)unlink(path);
    }
    return code;
}

static void *run_fetch(void *context)
{
    struct install *install = context;
    struct journal *journal = install->journal;

    (void)pthread_setname_np(pthread_self(), "checkpoint");
    alx_error_clear(&install->error);
    install->error.code = fetch_file(install, &install->error);
    atomic_store(&install->state, INSTALL_FETCHED);
    pthread_mutex_lock(&journal->mutex);
    if (!journal->closing) {
        (void)uv_async_send(&journal->doorbell); /* under the lock: see journal_propose() */
    }
    pthread_mutex_unlock(&journal->mutex);
    return NULL;
}

/* ---------------------------------------------------------------- on the journal's thread */

void journal_install_begin(struct journal *journal, const struct peer_message *offer)
{
    struct install *install;

    if (journal->install != NULL || journal->checkpoint_running) {
        atomic_store(&journal->clean_at_once, true);
        return; /* the offer will be repeated */
    }
    install = calloc(1, sizeof(*install));
    if (install == NULL) {
        return;
    }
    install->journal = journal;
    install->offer = offer->offer;
    install->leader_id = offer->from.id;
    install->began_ns = journal_now_ns();
    (void)snprintf(install->address, sizeof(install->address), "%s", offer->from.address);
    if (pthread_create(&install->thread, NULL, run_fetch, install) != 0) {
        free(install);
        return;
    }
    journal->install = install;
    quorum_install(&journal->quorum, true);
    LOG_INFO("event=checkpoint_fetch index=%" PRIu64 " bytes=%" PRIu64 " from=%s",
             install->offer.offer.index, install->offer.checkpoint.bytes, install->address);
}

static void end_install(struct journal *journal)
{
    free(journal->install);
    journal->install = NULL;
    quorum_install(&journal->quorum, false);
}

static void on_manifest_stored(struct journal *journal, const struct alx_error *error)
{
    struct install *install = journal->install;
    uint64_t took_ns;

    if (error->code != ALX_OK) {
        end_install(journal);
        return;
    }
    took_ns = journal_now_ns() - install->began_ns;
    metric_record_ns(journal->metrics.snapshot_install, took_ns);
    LOG_INFO("event=checkpoint_installed index=%" PRIu64 " ms=%" PRIu64, install->offer.offer.index,
             took_ns / 1000000);
    end_install(journal);
    if (journal_is_usable(journal)) {
        journal_reopen(journal);
    }
}

static void store_manifest(struct journal *journal)
{
    const struct peer_offer *offer = &journal->install->offer;
    const struct manifest manifest = {.checkpoint = offer->checkpoint,
                                      .term = offer->offer.index_term,
                                      .members = offer->members,
                                      .members_index = offer->members_index};

    if (journal->store.writing || journal->store.written_index < journal_log_last(&journal->log)) {
        return; /* at the next tick */
    }
    /* Dropping the log loses only entries that are in the checkpoint or uncommitted. */
    ALX_ASSERT(offer->offer.index > journal->quorum.commit_index);
    atomic_store(&journal->install->state, INSTALL_STORING);
    journal_store_manifest(journal, &manifest, true, on_manifest_stored);
}

void journal_install_step(struct journal *journal)
{
    struct install *install = journal->install;

    if (install == NULL) {
        return;
    }
    if (journal->quorum.leader_id != 0 && journal->quorum.leader_id != install->leader_id) {
        atomic_store(&install->give_up, true); /* the new leader may need us for a majority */
    }
    if (atomic_load(&install->state) != INSTALL_FETCHED) {
        return;
    }
    if (install->thread != 0) {
        (void)pthread_join(install->thread, NULL);
        install->thread = 0;
    }
    if (install->error.code != ALX_OK || !journal_is_usable(journal)) {
        LOG_WARN("event=checkpoint_fetch_failed index=%" PRIu64 " from=%s error=\"%s\" "
                 "action=wait_for_another",
                 install->offer.offer.index, install->address, log_text(install->error.message));
        end_install(journal);
        return;
    }
    store_manifest(journal);
}

void journal_install_abandon(struct journal *journal, bool wait)
{
    struct install *install = journal->install;

    if (install == NULL || atomic_load(&install->state) == INSTALL_STORING) {
        return; /* on_manifest_stored() ends it */
    }
    atomic_store(&install->give_up, true); /* journal_install_step() does the rest */
    if (wait) {
        if (install->thread != 0) {
            (void)pthread_join(install->thread, NULL);
        }
        end_install(journal);
    }
}
