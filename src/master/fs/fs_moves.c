/* A move is recorded as a namespace key. load_moves() reads it, locates the inode, and locks both
 * paths against syncs and changes. fs_moves_finish() checks the state of the UFS: finish_rename()
 * completes the journal's part, and finish_copy() deletes the copies or the originals. */
#include "master/fs/fs_moves.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "common/ufs/ufs.h"
#include "master/namespace/memory_read.h"
#include "master/session/delegations.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/fingerprint.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"

#define VALUE_BYTES (2u * LIMIT_NAME_BYTES + UFS_TEMPORARY_BYTES + 96u)

struct unfinished {
    struct list_node link;
    struct fs_move move; /* its names point to the arrays below */
    char name[LIMIT_NAME_BYTES + 1], to_name[LIMIT_NAME_BYTES + 1], hidden[UFS_TEMPORARY_BYTES];
    uint64_t epoch;     /* fs_moves.epoch when it was loaded */
    uint64_t lead_term; /* journal_lead_term() before locate_move(); 0: maybe not the leader */
    /* Set by locate_move(). */
    bool moved;     /* the inode is at the new path */
    bool taken;     /* another inode is at the other path */
    bool directory; /* it is an empty directory at the new path */
    enum ufs_type type;
    char fingerprint[FINGERPRINT_BYTES];
    int64_t mount_id; /* 0: there is nothing to do */
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    const char *ufs_from, *ufs_to; /* suffixes of @from and @to */
    struct ufs_change change;
    /* While it is being finished: */
    struct fs_moves *moves;
    struct ufs_mount *mount;
    struct pool_job job;
};

struct fs_moves {
    struct master *master;
    pthread_mutex_t lock;
    struct list_node all; /* of struct unfinished */
    uint64_t epoch;       /* counts calls of fs_moves_lead() */
    unsigned running;     /* moves being finished, which are on no list */
    pthread_cond_t idle;
};

struct fs_moves *fs_moves_new(struct master *master)
{
    struct fs_moves *moves = calloc(1, sizeof(*moves));

    if (moves != NULL) {
        moves->master = master;
        list_init(&moves->all);
        pthread_mutex_init(&moves->lock, NULL);
        pthread_cond_init(&moves->idle, NULL);
    }
    return moves;
}

/* --- In the journal --- */

static enum alx_code set_key(struct master *master, uint64_t id, const char *value,
                             struct alx_error *err)
{
    char name[MOVING_KEY_BYTES];

    namespace_moving_key(id, name);
    return master_set_key(master, MOVING_SPACE, name, value, err);
}

enum alx_code fs_moves_begin(struct fs_moves *moves, const struct fs_move *move,
                             struct alx_error *err)
{
    char value[VALUE_BYTES];

    (void)snprintf(
        value, sizeof(value), "%d%d%d %" PRIx64 " %" PRIx64 " %" PRIx64 " %" PRIx64 " %s/%s%s%s",
        move->replaces, move->may_replace, move->rewrites, move->parent_id, move->to_parent_id,
        move->operation_high, move->operation_low, move->name, move->to_name,
        move->hidden == NULL ? "" : "/", move->hidden == NULL ? "" : move->hidden);
    return set_key(moves->master, move->id, value, err);
}

void fs_moves_end(struct fs_moves *moves, uint64_t id)
{
    struct alx_error err;

    if (set_key(moves->master, id, NULL, &err) != ALX_OK) {
        LOG_INFO("event=move_not_ended inode=%" PRIu64 " reason=\"%s\" action=leave_to_next_leader",
                 id, log_text(err.message));
    }
}

void fs_moves_give_up(struct fs_moves *moves, uint64_t id, struct fs_move_paths paths,
                      const struct alx_error *why)
{
    LOG_WARN("event=move_not_finished from=%s to=%s error=\"%s\" action=leave_to_sync",
             log_text(paths.from), log_text(paths.to), log_text(why->message));
    ufs_sync_forget_absent(moves->master->sync, paths.from, true);
    ufs_sync_forget_absent(moves->master->sync, paths.to, true);
    ufs_sync_mark_stale(moves->master->sync, paths.from);
    ufs_sync_mark_stale(moves->master->sync, paths.to);
    fs_moves_end(moves, id);
}

/* --- Finishing --- */

static void free_move(struct fs_moves *moves, struct unfinished *move)
{
    if (move->mount_id != 0) {
        ufs_guard_end(moves->master->guard, &move->change);
    }
    free(move);
}

void fs_moves_free(struct fs_moves *moves)
{
    struct list_node *node;

    if (moves == NULL) {
        return;
    }
    while ((node = list_pop_front(&moves->all)) != NULL) {
        free_move(moves, container_of(node, struct unfinished, link));
    }
    pthread_cond_destroy(&moves->idle);
    pthread_mutex_destroy(&moves->lock);
    free(moves);
}

/* Parse everything but the names. Returns their start, or NULL. */
static const char *parse_numbers(const char *value, struct fs_move *move)
{
    char flags[4] = "";
    int names = 0;

    if (sscanf(value, "%3[01] %" SCNx64 " %" SCNx64 " %" SCNx64 " %" SCNx64 "%n", flags,
               &move->parent_id, &move->to_parent_id, &move->operation_high, &move->operation_low,
               &names) != 5 ||
        strlen(flags) != 3) {
        return NULL;
    }
    move->replaces = flags[0] == '1';
    move->may_replace = flags[1] == '1';
    move->rewrites = flags[2] == '1';
    return value[names] == ' ' ? value + names + 1 : NULL;
}

static bool parse_move(const char *key, const char *value, struct unfinished *out)
{
    struct fs_move *move = &out->move;
    const char *names = parse_numbers(value, move);
    const char *slash = names == NULL ? NULL : strchr(names, '/');

    if (slash == NULL || sscanf(key, "%" SCNx64, &move->id) != 1) {
        return false;
    }
    (void)snprintf(out->name, sizeof(out->name), "%.*s", (int)(slash - names), names);
    names = slash + 1;
    (void)snprintf(out->to_name, sizeof(out->to_name), "%.*s", (int)strcspn(names, "/"), names);
    slash = strchr(names, '/');
    (void)snprintf(out->hidden, sizeof(out->hidden), "%s", slash == NULL ? "" : slash + 1);
    move->name = out->name;
    move->to_name = out->to_name;
    move->hidden = slash == NULL ? NULL : out->hidden;
    return true;
}

struct search {
    uint64_t id; /* 0: all */
    struct list_node found;
};

static void collect_key(void *context, const char *space, const char *key, const char *value)
{
    struct search *search = context;
    struct unfinished *move = strcmp(space, MOVING_SPACE) == 0 ? calloc(1, sizeof(*move)) : NULL;

    if (move == NULL) {
        return; /* out of memory: the next leader retries */
    }
    if (!parse_move(key, value, move)) {
        LOG_WARN("event=move_record_invalid key=%s value=\"%s\"", log_text(key), log_text(value));
    } else if (search->id == 0 || search->id == move->move.id) {
        list_push_back(&search->found, &move->link);
        return;
    }
    free(move);
}

/* Build the path of @name in a directory. Returns false if the directory is gone. */
static bool path_of(struct namespace *ns, uint64_t parent_id, const char *name,
                    char out[PATH_BUFFER_BYTES])
{
    char parent[PATH_BUFFER_BYTES];

    return namespace_path(ns, parent_id, parent) && path_join(parent, name, out);
}

/* Locate the new path, even if the inode is gone. Returns false if its directory is gone. */
static bool locate_hidden(struct namespace *ns, struct unfinished *unfinished)
{
    const struct fs_move *move = &unfinished->move;
    struct inode_view other;
    struct mount_view mount;

    if (!path_of(ns, move->to_parent_id, move->to_name, unfinished->to) ||
        !namespace_mount_of(ns, unfinished->to, &mount, &unfinished->ufs_to)) {
        return false;
    }
    memcpy(unfinished->from, unfinished->to, sizeof(unfinished->from));
    unfinished->taken =
        namespace_child(ns, move->to_parent_id, move->to_name, strlen(move->to_name), &other) &&
        other.id != move->id;
    unfinished->mount_id = mount.id;
    return true;
}

/* Locate both paths. Returns false if the inode was moved elsewhere or deleted since. */
static bool locate_once(struct namespace *ns, struct unfinished *unfinished)
{
    const struct fs_move *move = &unfinished->move;
    struct inode_view inode, other;
    struct mount_view mount, to_mount;

    if (move->hidden != NULL) {
        return locate_hidden(ns, unfinished);
    }
    if (!namespace_get(ns, move->id, &inode) ||
        !path_of(ns, move->parent_id, move->name, unfinished->from) ||
        !path_of(ns, move->to_parent_id, move->to_name, unfinished->to) ||
        !namespace_mount_of(ns, unfinished->from, &mount, &unfinished->ufs_from) ||
        !namespace_mount_of(ns, unfinished->to, &to_mount, &unfinished->ufs_to) ||
        mount.id != to_mount.id) {
        return false;
    }
    unfinished->moved =
        inode.parent_id == move->to_parent_id && strcmp(inode.name, move->to_name) == 0;
    if (!unfinished->moved &&
        (inode.parent_id != move->parent_id || strcmp(inode.name, move->name) != 0)) {
        return false;
    }
    unfinished->taken =
        unfinished->moved
            ? namespace_child(ns, move->parent_id, move->name, strlen(move->name), &other)
            : namespace_child(ns, move->to_parent_id, move->to_name, strlen(move->to_name), &other);
    unfinished->directory =
        unfinished->taken && !unfinished->moved && other.directory && other.length_bytes == 0;
    unfinished->type = inode.directory ? UFS_DIRECTORY : inode.link ? UFS_LINK : UFS_FILE;
    if (inode.has_fingerprint) {
        (void)snprintf(unfinished->fingerprint, sizeof(unfinished->fingerprint), "%s%.*s",
                       inode.fingerprint_head, (int)inode.fingerprint_bytes,
                       (const char *)inode.fingerprint);
    }
    unfinished->mount_id = mount.id;
    return true;
}

/* Returns false if the namespace cannot be read. */
static bool locate_move(struct master *master, struct unfinished *move)
{
    struct memory_read read = {0};
    bool found;

    do {
        memory_read_begin(&read, master->ns);
        found = locate_once(master->ns, move);
    } while (memory_read_retry(&read));
    move->mount_id = found ? move->mount_id : 0;
    return !read.unread;
}

/* Load the recorded move of inode @id, or all moves if it is 0. Under the lock. */
static void load_moves(struct fs_moves *moves, uint64_t id)
{
    struct master *master = moves->master;
    uint64_t lead_term = journal_lead_term(master->journal);
    struct search search = {.id = id};
    struct list_node *node;

    list_init(&search.found);
    namespace_rdlock(master->ns);
    namespace_keys(master->ns, MOVING_SPACE, collect_key, &search);
    namespace_rdunlock(master->ns);
    while ((node = list_pop_front(&search.found)) != NULL) {
        struct unfinished *move = container_of(node, struct unfinished, link);

        if (!locate_move(master, move)) {
            free(move); /* left to the next leader */
            continue;
        }
        if (move->mount_id != 0) {
            move->change =
                (struct ufs_change){.path = move->from, .other = move->to, .kind = UFS_CHANGE_TREE};
            ufs_guard_begin(master->guard, &move->change);
        }
        move->epoch = moves->epoch;
        move->lead_term = lead_term;
        list_push_back(&moves->all, &move->link);
    }
}

void fs_moves_later(struct fs_moves *moves, uint64_t id)
{
    pthread_mutex_lock(&moves->lock);
    load_moves(moves, id);
    pthread_mutex_unlock(&moves->lock);
}

void fs_moves_lead(struct fs_moves *moves)
{
    struct list_node *node;

    pthread_mutex_lock(&moves->lock);
    moves->epoch++;
    while ((node = list_pop_front(&moves->all)) != NULL) {
        free_move(moves, container_of(node, struct unfinished, link));
    }
    load_moves(moves, 0);
    pthread_mutex_unlock(&moves->lock);
}

/* Return true if the UFS entry at the new path belongs to the inode. The old path is gone. */
static bool is_moved(const struct unfinished *move, const struct ufs_status *status,
                     const char *fingerprint)
{
    const char *known = move->fingerprint;

    return status->type == move->type &&
           (move->type == UFS_DIRECTORY || fingerprint_same_content(known, fingerprint) ||
            !fingerprint_same_content(known, known) /* no content hash */);
}

static enum alx_code move_inode(struct master *master, const struct unfinished *unfinished,
                                const char *fingerprint, struct alx_error *err)
{
    const struct fs_move *move = &unfinished->move;
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME);
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    /* The original rename has already waited for any delegation of the directory. */
    struct delegation_change adding = {
        .directory_id = move->to_parent_id, .client = move->operation_high, .at_once = true};
    uint32_t wait_ms;

    command.has_operation_high = command.has_operation_low = 1;
    command.operation_high = move->operation_high;
    command.operation_low = move->operation_low;
    change.has_id = change.has_parent_id = change.has_to_parent_id = 1;
    change.id = move->id;
    change.parent_id = move->parent_id;
    change.to_parent_id = move->to_parent_id;
    change.name = (char *)(uintptr_t)move->name; /* protobuf-c has no const fields */
    change.to_name = (char *)(uintptr_t)move->to_name;
    change.has_replace = change.has_rewrite = change.has_ends_move = change.ends_move = 1;
    change.replace = move->may_replace;
    change.rewrite = move->rewrites;
    change.fingerprint = (char *)(uintptr_t)fingerprint;
    command.rename = &change;
    while ((wait_ms = delegations_begin_change(master->delegations, &adding)) > 0) {
        (void)usleep(wait_ms * 1000); /* an early wakeup only retries sooner */
    }
    if (unfinished->type == UFS_DIRECTORY) { /* its contents now exist there in the UFS */
        ufs_sync_forget_absent(master->sync, unfinished->to, true);
    }
    enum alx_code code = journal_change(master->journal, &command, NULL, err);
    delegations_end_change(master->delegations, move->to_parent_id);
    if (code == ALX_OK) {
        ufs_sync_forget_absent(master->sync, unfinished->to, unfinished->type == UFS_DIRECTORY);
    }
    return code;
}

static bool is_at(struct master *master, uint64_t id, uint64_t parent_id, const char *name)
{
    struct memory_read read = {0};
    struct inode_view inode;
    bool there;

    do {
        memory_read_begin(&read, master->ns);
        there = namespace_get(master->ns, id, &inode) && inode.parent_id == parent_id &&
                strcmp(inode.name, name) == 0;
    } while (memory_read_retry(&read));
    return there;
}

/* Find out at which of the two paths a UFS with native rename has the file, and follow it. */
static enum alx_code finish_rename(struct master *master, struct ufs *ufs, struct unfinished *move,
                                   struct alx_error *err)
{
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    enum alx_code code = ufs_stat(ufs, move->ufs_from, &status, err);

    if (code != ALX_NOT_FOUND) {
        return code;
    }
    code = ufs_stat(ufs, move->ufs_to, &status, err);
    if (code != ALX_OK) {
        return code == ALX_NOT_FOUND ? ALX_OK : code; /* removed externally */
    }
    fingerprint_make(&status, ufs_type_of_uri(move->mount->uri), fingerprint);
    if (!is_moved(move, &status, fingerprint) || move->moved) {
        return ALX_OK;
    }
    code = move_inode(master, move, fingerprint, err);
    move->moved =
        code == ALX_OK || is_at(master, move->move.id, move->move.to_parent_id, move->move.to_name);
    if (move->moved) {
        return ALX_OK;
    }
    /* The journal refused: a namespace-only inode has taken the new path. Rename back. */
    return code == ALX_UNAVAILABLE || move->move.replaces
               ? code
               : ufs_rename(ufs, move->ufs_to, move->ufs_from, err);
}

enum alx_code fs_moves_put_back(struct ufs *ufs, const char *hidden, const char *path,
                                struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code = ufs_stat(ufs, path, &status, err);

    if (code == ALX_NOT_FOUND) {
        code = ufs_rename(ufs, hidden, path, err);
    } else if (code == ALX_OK) {
        code = ufs_stat(ufs, hidden, &status, err);
        if (code == ALX_OK) {
            LOG_WARN("event=replaced_file_not_put_back path=%s hidden=%s "
                     "reason=\"another file has the path\"",
                     log_text(path), log_text(hidden));
        }
    }
    return code == ALX_NOT_FOUND ? ALX_OK : code; /* never hidden, or removed externally */
}

/* Restore or delete the hidden file. While this master leads, the journal's outcome is final. */
static enum alx_code finish_hidden(struct master *master, struct ufs *ufs, struct unfinished *move,
                                   struct alx_error *err)
{
    char parent[PATH_BUFFER_BYTES], hidden[PATH_BUFFER_BYTES];
    enum alx_code code;

    path_parent(move->ufs_to, parent);
    if (!path_join(parent, move->hidden, hidden)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.200s: the path is too long", parent);
    }
    move->moved = is_at(master, move->move.id, move->move.to_parent_id, move->move.to_name);
    if (!move->moved && move->taken) {
        return fs_moves_put_back(ufs, hidden, move->ufs_to, err);
    }
    code = ufs_delete(ufs, hidden, UFS_FILE, err);
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

/* Delete the copies or the originals, unless another inode now owns that path. */
static enum alx_code finish_copy(struct ufs *ufs, const struct unfinished *move,
                                 struct alx_error *err)
{
    return (move->moved || !move->move.replaces) && (!move->taken || move->directory)
               ? ufs_end_copy(ufs, move->ufs_from, move->ufs_to, move->moved, err)
               : ALX_OK;
}

/* The UFS has no fencing, so a master that stalled must not act on stale state. */
static enum alx_code check_leads(const struct master *master, const struct unfinished *move,
                                 struct alx_error *err)
{
    return move->lead_term != 0 && journal_lead_term(master->journal) == move->lead_term
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "another master may lead");
}

static enum alx_code finish_in_ufs(struct master *master, struct unfinished *move,
                                   struct alx_error *err)
{
    struct ufs *ufs;
    enum alx_code code = ufs_mount_open(move->mount, true, &ufs, err);

    if (code == ALX_OK) {
        code = check_leads(master, move, err);
    }
    if (code == ALX_OK && move->move.hidden != NULL) {
        return finish_hidden(master, ufs, move, err);
    }
    if (code == ALX_OK) {
        code = ufs_capabilities(ufs)->renames ? finish_rename(master, ufs, move, err)
                                              : finish_copy(ufs, move, err);
    }
    if (code == ALX_OK && move->directory && !move->moved) { /* it was removed for the rename */
        code = ufs_mkdir(ufs, move->ufs_to, NULL, err);
    }
    return code;
}

/* End an attempt and free @move. */
static void end_attempt(struct unfinished *move, enum alx_code code, const struct alx_error *err)
{
    struct fs_moves *moves = move->moves;
    bool later = code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED;

    if (code == ALX_OK && move->mount_id != 0) {
        LOG_INFO("event=move_finished from=%s to=%s outcome=%s", log_text(move->from),
                 log_text(move->to), move->moved ? "moved" : "not_moved");
    }
    ufs_mount_unref(move->mount);
    move->mount = NULL;
    if (code == ALX_OK) {
        fs_moves_end(moves, move->move.id);
    } else if (!later) {
        fs_moves_give_up(moves, move->move.id,
                         (struct fs_move_paths){.from = move->from, .to = move->to}, err);
    }
    pthread_mutex_lock(&moves->lock);
    if (later && move->epoch == moves->epoch) {
        load_moves(moves, move->move.id); /* reload: the state may have changed */
    }
    pthread_mutex_unlock(&moves->lock);
    free_move(moves, move);
    pthread_mutex_lock(&moves->lock);
    moves->running--;
    pthread_cond_broadcast(&moves->idle);
    pthread_mutex_unlock(&moves->lock);
}

/* Runs in the mount's pool, so that a hung UFS does not block others. */
static void run_attempt(struct pool_job *job)
{
    struct unfinished *move = container_of(job, struct unfinished, job);
    struct alx_error err = {0};
    enum alx_code code = finish_in_ufs(move->moves->master, move, &err);

    end_attempt(move, code, &err);
}

static void begin_attempt(struct fs_moves *moves, struct unfinished *move)
{
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;

    move->moves = moves;
    move->job.run = run_attempt;
    if (move->mount_id != 0) {
        code = ufs_mounts_get(moves->master->mounts, move->mount_id, &move->mount, &err);
        if (code == ALX_OK && (code = pool_submit(move->mount->pool, &move->job, &err)) == ALX_OK) {
            return;
        }
    }
    end_attempt(move, code, &err);
}

void fs_moves_finish(struct fs_moves *moves)
{
    struct list_node todo, *node;

    list_init(&todo);
    pthread_mutex_lock(&moves->lock);
    while ((node = list_pop_front(&moves->all)) != NULL) {
        list_push_back(&todo, node);
        moves->running++;
    }
    pthread_mutex_unlock(&moves->lock);
    while ((node = list_pop_front(&todo)) != NULL) {
        begin_attempt(moves, container_of(node, struct unfinished, link));
    }
}

void fs_moves_wait(struct fs_moves *moves)
{
    pthread_mutex_lock(&moves->lock);
    while (moves->running > 0) {
        pthread_cond_wait(&moves->idle, &moves->lock);
    }
    pthread_mutex_unlock(&moves->lock);
}
