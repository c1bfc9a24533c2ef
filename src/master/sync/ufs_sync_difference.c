#include "master/sync/ufs_sync_run.h"

#include <string.h>

#include "common/base/array.h"
#include "common/base/ids.h"
#include "common/base/messages.h"
#include "common/base/times.h"
#include "master/ufs/fingerprint.h"

/* --- Inodes from UFS status --- */

static bool inherit_pin(struct sync_run *run, const struct sync_place *parent,
                        Alluxd__Journal__NewInode *inode)
{
    if (!parent->inode.pinned) {
        return true;
    }
    inode->has_pinned = inode->pinned = 1;
    if (parent->opt_attrs != NULL && parent->opt_attrs->n_pinned_media > 0) {
        inode->opt_attrs = message_new(run->scratch, &alluxd__journal__optional_attrs__descriptor);
        if (inode->opt_attrs == NULL) {
            return false;
        }
        inode->opt_attrs->n_pinned_media = parent->opt_attrs->n_pinned_media;
        inode->opt_attrs->pinned_media = parent->opt_attrs->pinned_media;
    }
    return true;
}

static bool take_link(struct sync_run *run, const struct ufs_status *status,
                      Alluxd__Journal__NewInode *inode)
{
    if (inode->opt_attrs == NULL) {
        inode->opt_attrs = message_new(run->scratch, &alluxd__journal__optional_attrs__descriptor);
    }
    if (inode->opt_attrs != NULL) {
        inode->opt_attrs->link = arena_strdup(run->scratch, status->link);
    }
    return inode->opt_attrs != NULL && inode->opt_attrs->link != NULL;
}

Alluxd__Journal__NewInode *sync_inode_from(struct sync_run *run, const struct sync_place *parent,
                                           const char *name, const struct ufs_status *status)
{
    struct arena *arena = run->scratch;
    Alluxd__Journal__NewInode *inode = message_new(arena, &alluxd__journal__new_inode__descriptor);
    char fingerprint[FINGERPRINT_BYTES];

    if (inode == NULL) {
        return NULL;
    }
    fingerprint_make(status, ufs_type_of_uri(parent->ufs_uri), fingerprint);
    inode->name = arena_strdup(arena, name);
    inode->fingerprint = arena_strdup(arena, fingerprint);
    /* If the UFS has no owners, inherit them (alluxio...inherit.owner.and.group). */
    inode->owner =
        arena_strdup(arena, status->owner[0] != '\0' ? status->owner : parent->inode.owner);
    inode->group =
        arena_strdup(arena, status->group[0] != '\0' ? status->group : parent->inode.group);
    inode->has_directory = 1;
    inode->directory = status->type == UFS_DIRECTORY;
    inode->has_mode = 1;
    inode->mode = status->mode;
    if (status->mtime_ns != UFS_TIME_UNCHANGED) {
        inode->has_modification_ms = inode->has_access_ms = 1;
        inode->modification_ms = inode->access_ms = times_to_ms(status->mtime_ns);
        inode->has_modification_rest_ns = inode->has_access_rest_ns = 1;
        inode->modification_rest_ns = inode->access_rest_ns = times_rest_ns(status->mtime_ns);
    }
    inode->has_persistence = 1;
    inode->persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    if (!inode->directory) {
        inode->has_completed = inode->completed = 1;
        inode->has_length_bytes = inode->has_block_bytes = 1;
        inode->length_bytes = status->length_bytes;
        inode->block_bytes = run->sync->master->block_size_bytes;
    }
    bool whole = inode->name != NULL && inode->fingerprint != NULL && inode->owner != NULL &&
                 inode->group != NULL && inherit_pin(run, parent, inode) &&
                 (status->type != UFS_LINK || take_link(run, status, inode));
    return whole ? inode : NULL;
}

void sync_number_inodes(struct sync_run *run, Alluxd__Journal__NewInode **inodes, size_t count)
{
    uint64_t container = namespace_allocate(run->ns, count);

    for (size_t i = 0; i < count; i++) {
        inodes[i]->has_container = 1;
        inodes[i]->container = container + i;
    }
}

/* --- Comparing one inode --- */

static enum ufs_type type_of(const struct sync_known *known)
{
    return known->inode->directory ? UFS_DIRECTORY : known->inode->link ? UFS_LINK : UFS_FILE;
}

/* Start a change of @known that sets its fingerprint. Returns NULL if out of memory. */
static Alluxd__Journal__SetAttributes *set_of(struct sync_run *run, const struct sync_known *known,
                                              const char *fingerprint)
{
    Alluxd__Journal__SetAttributes *set =
        message_new(run->scratch, &alluxd__journal__set_attributes__descriptor);

    if (set == NULL || (set->ids = arena_alloc(run->scratch, sizeof(*set->ids))) == NULL) {
        return NULL;
    }
    set->ids[set->n_ids++] = known->inode->id;
    set->fingerprint = arena_strdup(run->scratch, fingerprint);
    return set->fingerprint == NULL ? NULL : set;
}

static Alluxd__Journal__Delete *delete_of(struct sync_run *run, const struct sync_known *known)
{
    Alluxd__Journal__Delete *delete =
        message_new(run->scratch, &alluxd__journal__delete__descriptor);

    if (delete != NULL) {
        delete->has_id = delete->has_parent_id = delete->has_recursive = delete->has_unload = 1;
        delete->id = known->inode->id;
        delete->parent_id = known->inode->parent_id;
        delete->name = arena_strdup(run->scratch, known->inode->name);
        delete->recursive = delete->unload = 1;
    }
    return delete == NULL || delete->name == NULL ? NULL : delete;
}

/* Copy the user-set attributes, which survive a content change. */
static Alluxd__Journal__OptionalAttrs *opt_attrs_kept(struct sync_run *run,
                                                      const Alluxd__Journal__OptionalAttrs *old)
{
    Alluxd__Journal__OptionalAttrs *kept =
        message_new(run->scratch, &alluxd__journal__optional_attrs__descriptor);

    if (kept != NULL) {
        *kept = *old;
        kept->has_blocks_committed = kept->has_origin_id = kept->has_grown_id = 0;
        kept->has_displaced_id = kept->has_claim_directory_id = 0;
        kept->claim_name = NULL;
        kept->has_partial_index = kept->has_partial_bytes = kept->has_alone = 0;
        kept->has_persist_after_ms = kept->has_persist_wait_ms = 0;
    }
    return kept;
}

/* Keep the owner and mode across a content change if the UFS does not store them. */
static bool keep_attributes(struct sync_run *run, const struct sync_known *known,
                            Alluxd__Journal__NewInode *inode)
{
    const struct ufs_capabilities *can = ufs_capabilities(run->ufs);

    if (!can->owners) {
        inode->owner = arena_strdup(run->scratch, known->inode->owner);
        inode->group = arena_strdup(run->scratch, known->inode->group);
    }
    if (!can->modes) {
        inode->mode = known->inode->mode;
    }
    return inode->owner != NULL && inode->group != NULL;
}

/* Keep the origin id after an external append, so that clients with the file open can append
 * too. */
static bool keep_origin(struct sync_run *run, const struct sync_known *known,
                        const struct ufs_status *status, Alluxd__Journal__NewInode *inode)
{
    if (type_of(known) != UFS_FILE || status->length_bytes < known->inode->length_bytes ||
        known->fingerprint == NULL || inode->fingerprint == NULL ||
        !fingerprint_same_file(known->fingerprint, inode->fingerprint)) {
        return true;
    }
    if (inode->opt_attrs == NULL) {
        inode->opt_attrs = message_new(run->scratch, &alluxd__journal__optional_attrs__descriptor);
    }
    if (inode->opt_attrs != NULL) {
        inode->opt_attrs->has_origin_id = 1;
        inode->opt_attrs->origin_id = known->opt_attrs != NULL && known->opt_attrs->has_origin_id
                                          ? known->opt_attrs->origin_id
                                          : known->inode->id;
    }
    return inode->opt_attrs != NULL;
}

static bool fill_replacement(struct sync_run *run, const struct sync_place *parent,
                             const struct sync_known *known, const struct ufs_status *status,
                             Alluxd__Journal__UfsChange *change)
{
    Alluxd__Journal__CreateInodes *create =
        message_new(run->scratch, &alluxd__journal__create_inodes__descriptor);
    Alluxd__Journal__NewInode **inodes = arena_alloc(run->scratch, sizeof(*inodes));

    change->delete_ = delete_of(run, known);
    if (create == NULL || inodes == NULL || change->delete_ == NULL) {
        return false;
    }
    inodes[0] = sync_inode_from(run, parent, known->inode->name, status);
    if (inodes[0] == NULL) {
        return false;
    }
    sync_number_inodes(run, inodes, 1);
    if (known->inode->pinned) {
        inodes[0]->has_pinned = inodes[0]->pinned = 1;
    }
    if (known->opt_attrs != NULL && type_of(known) == UFS_FILE && status->type == UFS_FILE) {
        inodes[0]->opt_attrs = opt_attrs_kept(run, known->opt_attrs);
    }
    if (!keep_origin(run, known, status, inodes[0])) {
        return false;
    }
    if (type_of(known) == status->type && !keep_attributes(run, known, inodes[0])) {
        return false;
    }
    create->has_parent_id = 1;
    create->parent_id = known->inode->parent_id;
    create->has_load = create->load = 1;
    create->n_inodes = 1;
    create->inodes = inodes;
    change->create = create;
    return true;
}

static bool fill_metadata(struct sync_run *run, const struct sync_known *known,
                          const struct ufs_status *status, const char *fingerprint,
                          bool fingerprint_alone, Alluxd__Journal__UfsChange *change)
{
    Alluxd__Journal__SetAttributes *set = set_of(run, known, fingerprint);
    const struct ufs_capabilities *can = ufs_capabilities(run->ufs);

    if (set == NULL) {
        return false;
    }
    if (!fingerprint_alone && can->modes) {
        set->has_mode = 1;
        set->mode = status->mode;
    }
    if (!fingerprint_alone && can->owners) {
        set->owner = status->owner[0] == '\0' ? NULL : arena_strdup(run->scratch, status->owner);
        set->group = status->group[0] == '\0' ? NULL : arena_strdup(run->scratch, status->group);
    }
    change->set = set;
    return true;
}

static bool is_cached(const struct sync_run *run, const struct sync_known *known)
{
    for (uint32_t i = 0; i < known->inode->block_count; i++) {
        uint64_t block_id = id_block(id_container(known->inode->id), i);

        if (block_master_presence(run->sync->master->blocks, block_id).replica_count == 0) {
            return false;
        }
    }
    return true;
}

/* Handle an inode hidden by an overmount. A non-empty directory is deleted later, once it is empty;
 * see sync_note_gone(). */
static bool fill_hidden(struct sync_run *run, const struct sync_known *known,
                        Alluxd__Journal__UfsChange *change)
{
    bool directory = known->inode->directory;

    if (!known->inode->written || (directory && known->inode->length_bytes > 0)) {
        change->delete_ = delete_of(run, known);
        if (change->delete_ != NULL) {
            change->delete_->recursive = 0;
        }
        return change->delete_ != NULL;
    }
    change->set = set_of(run, known, "");
    if (change->set == NULL) {
        return false;
    }
    change->set->has_persistence = 1;
    change->set->persistence = directory || is_cached(run, known)
                                   ? ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED
                                   : ALLUXD__JOURNAL__PERSISTENCE__LOST;
    return true;
}

bool sync_is_visible(const Alluxd__Journal__UfsChange *change)
{
    return change->delete_ != NULL || change->set->has_mode || change->set->owner != NULL ||
           change->set->group != NULL;
}

enum alx_code sync_note(struct sync_run *run, const char *path)
{
    struct sync_findings *findings = run->task->findings;

    if (findings->count == findings->count_max) {
        return ALX_OK;
    }
    if (!ARRAY_RESERVE(findings->paths, findings->capacity, findings->count + 1)) {
        return sync_no_memory(run);
    }
    findings->paths[findings->count] = arena_strdup(findings->arena, path);
    return findings->paths[findings->count++] == NULL ? sync_no_memory(run) : ALX_OK;
}

/* Return true if @status matches an inode that only the namespace had. */
static bool is_found(const struct sync_known *known, const struct ufs_status *status)
{
    return status != NULL && status->type == type_of(known) &&
           (known->inode->directory || (status->length_bytes == known->inode->length_bytes &&
                                        status->mtime_ns == known->inode->modification_ns));
}

enum alx_code sync_difference(struct sync_run *run, const struct sync_place *parent,
                              const struct sync_known *known, const struct ufs_status *status,
                              Alluxd__Journal__UfsChange **out)
{
    Alluxd__Journal__UfsChange *change =
        message_new(run->scratch, &alluxd__journal__ufs_change__descriptor);
    char fingerprint[FINGERPRINT_BYTES];
    bool filled;

    *out = NULL;
    if (change == NULL) {
        return sync_no_memory(run);
    }
    if (known->inode->persistence != INODE_PERSISTED) { /* namespace-only directory, or lost file */
        if (!is_found(known, status)) {
            return ALX_OK;
        }
        fingerprint_make(status, ufs_type_of_uri(parent->ufs_uri), fingerprint);
        filled = fill_metadata(run, known, status, fingerprint, false, change);
        if (filled) {
            change->set->has_persistence = change->set->has_children_loaded = 1;
            change->set->persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
            change->set->children_loaded = 0;
        }
    } else if (status == NULL && run->task->covered) {
        filled = fill_hidden(run, known, change);
    } else if (status == NULL) {
        change->delete_ = delete_of(run, known);
        filled = change->delete_ != NULL;
    } else if (status->type != type_of(known)) {
        filled = fill_replacement(run, parent, known, status, change);
    } else {
        fingerprint_make(status, ufs_type_of_uri(parent->ufs_uri), fingerprint);
        if (strcmp(known->fingerprint, fingerprint) == 0) {
            return ALX_OK;
        }
        bool unknown = known->fingerprint[0] == '\0';
        bool content =
            !known->inode->directory &&
            (unknown ? known->inode->length_bytes != status->length_bytes
                     : fingerprint_compare(known->fingerprint, fingerprint) == FINGERPRINT_CONTENT);
        /* Without an earlier fingerprint, this cluster wrote both the inode and the UFS file. */
        filled = content ? fill_replacement(run, parent, known, status, change)
                         : fill_metadata(run, known, status, fingerprint, unknown, change);
    }
    if (!filled) {
        return sync_no_memory(run);
    }
    *out = change;
    return ALX_OK;
}
