/* Journals the changes of a run. A tree walk pipelines the changes of several directories, so that
 * they share a disk write. */
#include "master/sync/ufs_sync_run.h"

#include <time.h>

#include "master/session/delegations.h"

static void change_made(struct proposal *proposal)
{
    sem_post(&container_of(proposal, struct sync_change, proposal)->made);
}

enum alx_code sync_change_begin(struct sync_run *run, struct sync_change *change,
                                const Alluxd__Journal__Command *command)
{
    *change = (struct sync_change){.proposal = {.done = change_made}};
    sem_init(&change->made, 0, 0);
    return journal_propose_command(run->sync->master->journal, &change->proposal, command,
                                   run->scratch, run->err);
}

enum alx_code sync_begin_load(struct sync_run *run, struct sync_change *change,
                              const struct sync_place *directory,
                              Alluxd__Journal__NewInode **inodes, size_t count, bool loaded)
{
    Alluxd__Journal__Command command =
        journal_command(run->sync->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES);
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;

    sync_number_inodes(run, inodes, count);
    create.has_parent_id = 1;
    create.parent_id = directory->inode.id;
    create.parent_path = (char *)directory->path;
    create.has_load = create.load = 1;
    create.n_inodes = count;
    create.inodes = inodes;
    create.has_children_loaded = create.children_loaded = loaded;
    command.create_inodes = &create;
    return sync_change_begin(run, change, &command);
}

enum alx_code sync_begin_update(struct sync_run *run, struct sync_change *change,
                                Alluxd__Journal__UfsChange **changes, size_t count)
{
    Alluxd__Journal__Command command =
        journal_command(run->sync->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS);
    Alluxd__Journal__UpdateFromUfs update = ALLUXD__JOURNAL__UPDATE_FROM_UFS__INIT;

    update.n_changes = count;
    update.changes = changes;
    command.update_from_ufs = &update;
    return sync_change_begin(run, change, &command);
}

enum alx_code sync_change_wait(struct sync_run *run, struct sync_change *change)
{
    while (sem_wait(&change->made) != 0) {
    }
    sem_destroy(&change->made);
    if (change->proposal.error.code != ALX_OK) {
        *run->err = change->proposal.error;
        return run->err->code;
    }
    run->task->changes += change->proposal.result.count;
    return ALX_OK;
}

void sync_names_begin(struct sync_run *run, const struct sync_place *directory)
{
    /* Only fully loaded directories are delegated. */
    struct delegation_change change = {.directory_id = directory->inode.id,
                                       .at_once = !directory->inode.children_loaded};
    uint32_t ms;

    while ((ms = delegations_begin_change(run->sync->master->delegations, &change)) > 0) {
        struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000};

        (void)nanosleep(&time, NULL); /* an early wakeup only retries sooner */
    }
}

void sync_names_end(struct sync_run *run, uint64_t directory_id)
{
    delegations_end_change(run->sync->master->delegations, directory_id);
}

/* --- Pipelining --- */

/* Report progress, unless an earlier directory failed to load. */
static void report_settled(struct sync_run *run, const char *path)
{
    if (!run->failed) {
        run->task->settled(run->task, path);
    }
}

static enum alx_code wait_for_oldest(struct sync_run *run)
{
    struct sync_pending *oldest = &run->pending[run->pending_first];
    enum alx_code code = sync_change_wait(run, &oldest->change);

    run->pending_first = (run->pending_first + 1) % SYNC_PENDING_MAX;
    run->pending_count--;
    if (oldest->directory_id != 0) {
        sync_names_end(run, oldest->directory_id);
    } else if (code != ALX_OK) {
        alx_error_clear(run->err);
        code = ALX_OK;
    }
    run->failed |= code != ALX_OK;
    if (oldest->settled != NULL) {
        report_settled(run, oldest->settled);
    }
    return code;
}

void sync_settled(struct sync_run *run, const char *path)
{
    struct sync_pending *newest =
        &run->pending[(run->pending_first + run->pending_count - 1) % SYNC_PENDING_MAX];

    if (run->task->settled == NULL) {
        return;
    }
    if (run->pending_count == 0) {
        report_settled(run, path);
    } else {
        newest->settled = arena_strdup(newest->arena, path); /* NULL: a later report covers it */
    }
}

enum alx_code sync_wait_for_all(struct sync_run *run)
{
    struct alx_error first = {0};

    while (run->pending_count > 0) {
        if (wait_for_oldest(run) != ALX_OK && first.code == ALX_OK) {
            first = *run->err;
        }
    }
    run->made_directories = false;
    if (first.code != ALX_OK) {
        *run->err = first;
    }
    return first.code;
}

enum alx_code sync_pending_take(struct sync_run *run, struct sync_pending **out_pending)
{
    enum alx_code code = run->pending_count < SYNC_PENDING_MAX ? ALX_OK : wait_for_oldest(run);
    struct sync_pending *free_one =
        &run->pending[(run->pending_first + run->pending_count) % SYNC_PENDING_MAX];

    if (code == ALX_OK && free_one->arena == NULL) {
        free_one->arena = arena_new(SYNC_ARENA_BYTES);
    }
    if (code == ALX_OK && free_one->arena == NULL) {
        return sync_no_memory(run);
    }
    *out_pending = free_one;
    return code;
}

void sync_pending_keep(struct sync_run *run, struct sync_pending *pending, uint64_t directory_id)
{
    struct arena *arena = pending->arena;

    pending->directory_id = directory_id;
    pending->settled = NULL;
    pending->arena = run->scratch;
    run->scratch = arena;
    arena_reset(arena);
    run->pending_count++;
}
