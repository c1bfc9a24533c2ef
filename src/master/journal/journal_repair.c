/* A metastore on disk that turns out to be damaged is made anew from checkpoint and log, as one that
 * is lost: whoever reads something damaged says so, the journal sees it at its next tick, opens itself
 * again, and begins that by looking whether it can.
 *
 * It cannot where the checkpoints are as damaged: on the same file system they are links to the
 * metastore's files. Then the rest of the metastore is served, as long as its root can be read. */

#include "common/base/log.h"
#include "master/journal/disk/journal_files.h"
#include "master/journal/journal_internal.h"

bool journal_can_repair(const struct journal *journal)
{
    return !journal->damage_stays && namespace_is_damaged(journal->ns);
}

static enum alx_code verify(struct journal *journal, uint64_t index, struct alx_error *err)
{
    struct checkpoint checkpoint;
    enum alx_code code;

    if (index == 0) {
        return ALX_OK; /* the log has all */
    }
    code = checkpoint_find(journal->paths.checkpoints, index, &checkpoint, err);
    return code == ALX_OK
               ? checkpoint_verify(journal->paths.checkpoints, &checkpoint, &journal->give_up, err)
               : code;
}

/* Is there what the namespace could be made anew from? */
static enum alx_code look_for_another(struct journal *journal, struct alx_error *err)
{
    struct journal_files files;
    enum alx_code code = journal_files_list(journal->paths.raft, &files, err);

    if (code == ALX_OK) {
        code = verify(journal, files.newest_index, err);
    }
    if (code == ALX_DATA_LOSS && journal_files_can_use_older(&files)) {
        code = verify(journal, files.older_index, err);
    }
    return code;
}

enum alx_code journal_repair(struct journal *journal, enum alx_code resumed, struct alx_error *err)
{
    struct alx_error why;
    enum alx_code code = look_for_another(journal, &why);

    if (code == ALX_OK) {
        LOG_WARN("event=metastore_damaged action=make_it_anew");
        return namespace_clear(journal->ns, namespace_position(journal->ns), err);
    }
    if (code == ALX_CANCELLED) {
        *err = why;
        return code;
    }
    journal->damage_stays = true;
    (void)journal_fail_lost(journal, &why);
    LOG_ERROR("event=metastore_damaged error=\"%s\" action=serve_the_rest", log_text(why.message));
    if (resumed != ALX_OK) {
        *err = why;
    }
    return resumed;
}

/* A copy would not do where there are others: it lacks what this master acknowledged to them. */
static const char *cure(const struct journal *journal)
{
    return journal->peers != NULL
               ? "if the others have a leader ('alluxio raft info'), format this master and start "
                 "it: they bring it up to date"
               : "restore the journal's folder from a copy, or format it and begin with a backup "
                 "(alluxio-start.sh -i URI master)";
}

enum alx_code journal_fail_lost(const struct journal *journal, struct alx_error *err)
{
    struct alx_error cause = *err;

    return alx_fail(
        err, ALX_DATA_LOSS,
        "the namespace on the disk is damaged, and no checkpoint in %s is whole: %s (%s)",
        journal->paths.checkpoints, cure(journal), cause.message);
}

enum alx_code journal_fail_damaged(const struct journal *journal, struct alx_error *err)
{
    struct alx_error cause = *err;

    return alx_fail(err, ALX_DATA_LOSS, "%.370s: %s", cause.message, cure(journal));
}

enum alx_code journal_check_root(const struct journal *journal, struct alx_error *err)
{
    bool unread = false, *watcher;

    namespace_rdlock(journal->ns);
    watcher = namespace_watch(&unread); /* not before: the lock tells it, too, who is behind */
    (void)namespace_is_empty(journal->ns);
    (void)namespace_watch(watcher);
    namespace_rdunlock(journal->ns);
    if (!unread) {
        return ALX_OK;
    }
    (void)namespace_fail_unread(err);
    return journal->damage_stays ? journal_fail_lost(journal, err) : err->code;
}
