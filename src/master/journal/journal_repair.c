/* Repair of a damaged on-disk metastore: it is rebuilt from the checkpoint and the log, like a lost
 * one. A read that finds corruption sets a flag. On its next tick the journal reopens, and first
 * checks whether a rebuild is possible.
 *
 * The checkpoints may be damaged too, since on the same file system they are hard links to the
 * metastore's files. The rest of the metastore is then served, as long as its root is readable. */

#include "common/base/log.h"
#include "master/journal/journal_internal.h"

bool journal_can_repair(const struct journal *journal)
{
    return !journal->damage_stays && namespace_is_damaged(journal->ns);
}

static enum alx_code verify_checkpoint(struct journal *journal, uint64_t index,
                                       struct alx_error *err)
{
    struct checkpoint checkpoint;
    enum alx_code code;

    if (index == 0) {
        return ALX_OK; /* the log is complete */
    }
    code = checkpoint_find(journal->paths.checkpoints, index, &checkpoint, err);
    return code == ALX_OK
               ? checkpoint_verify(journal->paths.checkpoints, &checkpoint, &journal->give_up, err)
               : code;
}

/* Check that there is an intact checkpoint to rebuild from. */
static enum alx_code find_intact_checkpoint(struct journal *journal, struct alx_error *err)
{
    struct log_state stored;
    enum alx_code code = log_db_read(journal->paths.raft, &stored, NULL, err);

    if (code != ALX_OK) {
        return code;
    }
    code = verify_checkpoint(journal, stored.newest.checkpoint.applied_index, err);
    if (code == ALX_DATA_LOSS && log_state_has_fallback(&stored)) {
        code = verify_checkpoint(journal, stored.base.checkpoint.applied_index, err);
    }
    return code;
}

enum alx_code journal_repair(struct journal *journal, enum alx_code resumed, struct alx_error *err)
{
    struct alx_error why;
    enum alx_code code = find_intact_checkpoint(journal, &why);

    if (code == ALX_OK) {
        LOG_WARN("event=metastore_damaged action=rebuild");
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

/* Return advice for the operator. With other masters, restoring a copy is unsafe: it lacks entries
 * that this master acknowledged. */
static const char *repair_hint(const struct journal *journal)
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
        journal->paths.checkpoints, repair_hint(journal), cause.message);
}

enum alx_code journal_fail_damaged(const struct journal *journal, struct alx_error *err)
{
    struct alx_error cause = *err;

    return alx_fail(err, ALX_DATA_LOSS, "%.370s: %s", cause.message, repair_hint(journal));
}

enum alx_code journal_check_root(const struct journal *journal, struct alx_error *err)
{
    bool unread = false, *watcher;

    namespace_rdlock(journal->ns);
    watcher = namespace_watch(&unread); /* after locking, which sets the flag during a replay */
    (void)namespace_is_empty(journal->ns);
    (void)namespace_watch(watcher);
    namespace_rdunlock(journal->ns);
    if (!unread) {
        return ALX_OK;
    }
    (void)namespace_fail_unread(err);
    return journal->damage_stays ? journal_fail_lost(journal, err) : err->code;
}
