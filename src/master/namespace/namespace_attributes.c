/* SetAttributes and optional attributes.
 *
 * apply_set_attributes() handles each inode independently: it checks the leader's preconditions,
 * changes a copy and puts it. A missing inode does not affect the others. */
#include <string.h>

#include "common/base/aside.h"
#include "common/base/assert.h"
#include "common/base/times.h"
#include "master/namespace/namespace_internal.h"

#define FINGERPRINT_SPLIT "CONTENT_HASH:" /* the head up to here is the same for many files */

enum alx_code namespace_split_fingerprint(struct change *change, const char *text,
                                          struct inode_view *inode)
{
    const char *split = strstr(text, FINGERPRINT_SPLIT);
    size_t bytes = strlen(text);
    size_t head_bytes = split == NULL ? bytes : (size_t)(split - text) + strlen(FINGERPRINT_SPLIT);
    char *head;

    if (bytes == 0) {
        inode->has_fingerprint = false;
        inode->fingerprint_bytes = 0;
        return ALX_OK;
    }
    if (head_bytes > LIMIT_PATH_BYTES || bytes - head_bytes > METASTORE_FINGERPRINT_MAX) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "a fingerprint of %zu bytes", bytes);
    }
    head = arena_strndup(change->ns->scratch, text, head_bytes);
    if (head == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    inode->has_fingerprint = true;
    inode->fingerprint_head = head;
    inode->fingerprint = text + head_bytes;
    inode->fingerprint_bytes = (uint32_t)(bytes - head_bytes);
    return ALX_OK;
}

static bool valid_opt_attrs(const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    for (size_t i = 0; i < opt_attrs->n_xattrs; i++) {
        if (opt_attrs->xattrs[i]->name == NULL || opt_attrs->xattrs[i]->name[0] == '\0' ||
            strlen(opt_attrs->xattrs[i]->name) > LIMIT_NAME_BYTES ||
            opt_attrs->xattrs[i]->value.len > LIMIT_XATTR_BYTES) {
            return false;
        }
    }
    if (opt_attrs->link != NULL &&
        (opt_attrs->link[0] == '\0' || strlen(opt_attrs->link) > LIMIT_PATH_BYTES)) {
        return false;
    }
    return (unsigned)opt_attrs->ttl_action <= ALLUXD__JOURNAL__TTL_ACTION__TTL_DELETE_ALLUXIO &&
           opt_attrs->replication_max >= -1 && opt_attrs->replication_min >= 0 &&
           (opt_attrs->replication_max < 0 ||
            opt_attrs->replication_min <= opt_attrs->replication_max);
}

enum alx_code namespace_check_opt_attrs(const Alluxd__Journal__OptionalAttrs *opt_attrs,
                                        struct alx_error *err)
{
    if (!valid_opt_attrs(opt_attrs)) {
        return alx_fail(
            err, ALX_INVALID_ARGUMENT,
            "xattr too large, replication min > max, link empty or too long, or another attribute "
            "out of range");
    }
    if (alluxd__journal__optional_attrs__get_packed_size(opt_attrs) > LIMIT_OPT_ATTRS_BYTES) {
        return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, E2BIG,
                              "more than %u bytes of attributes on one inode",
                              LIMIT_OPT_ATTRS_BYTES);
    }
    return ALX_OK;
}

enum alx_code namespace_pack_opt_attrs(struct change *change,
                                       const Alluxd__Journal__OptionalAttrs *opt_attrs,
                                       struct inode_view *inode)
{
    Alluxd__Journal__OptionalAttrs plain = *opt_attrs;
    enum alx_code code;
    size_t bytes;
    uint8_t *packed;

    plain.base.n_unknown_fields = 0;
    plain.has_ttl_ms = plain.has_ttl_ms && plain.ttl_ms >= 0;
    plain.has_ttl_action = plain.has_ttl_ms && plain.ttl_action != 0;
    plain.has_ttl_start_ms = plain.has_ttl_ms && plain.has_ttl_start_ms;
    plain.has_replication_min = plain.replication_min > 0;
    plain.has_replication_max = plain.replication_max >= 0;
    plain.has_replication_durable = plain.replication_durable != 1;
    plain.has_persist_wait_ms = plain.persist_wait_ms != 0;
    plain.has_persist_after_ms = plain.persist_after_ms != 0;
    plain.has_write_tier = plain.write_tier != 0;
    code = namespace_check_opt_attrs(&plain, change->err);
    if (code != ALX_OK) {
        return code;
    }
    inode->link = plain.link != NULL;
    inode->has_ttl = plain.has_ttl_ms != 0;
    inode->has_replication = plain.has_replication_min || plain.has_replication_max;
    bytes = alluxd__journal__optional_attrs__get_packed_size(&plain);
    inode->has_opt_attrs = bytes > 0;
    inode->opt_attrs_bytes = (uint32_t)bytes;
    if (bytes == 0) {
        return ALX_OK;
    }
    packed = arena_alloc(change->ns->scratch, bytes);
    if (packed == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    (void)alluxd__journal__optional_attrs__pack(&plain, packed);
    inode->opt_attrs = packed;
    return ALX_OK;
}

enum alx_code namespace_copy_opt_attrs(struct change *change, const struct inode_view *inode,
                                       Alluxd__Journal__OptionalAttrs *out)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        namespace_opt_attrs(inode, change->ns->scratch);

    if (opt_attrs == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    *out = *opt_attrs;
    return ALX_OK;
}

/* Copies the strings of @old, which is about to be removed. */
enum alx_code namespace_take_over(struct change *change, const struct inode_view *old,
                                  const Alluxd__Journal__Rename *rename, struct inode_view *inode)
{
    bool grows = rename != NULL && rename->grows;
    bool displaces = rename != NULL && rename->if_existing_unfinished;
    Alluxd__Journal__OptionalAttrs kept, opt_attrs;
    enum alx_code code = namespace_copy_opt_attrs(change, old, &kept);

    ALX_ASSERT(!old->directory);
    if (code == ALX_OK) {
        code = namespace_copy_opt_attrs(change, inode, &opt_attrs);
    }
    if (code != ALX_OK) {
        return code;
    }
    opt_attrs.has_origin_id = 1;
    opt_attrs.origin_id = namespace_origin_id(old, &kept);
    opt_attrs.has_grown_id = grows;
    opt_attrs.grown_id = !grows ? 0 : kept.has_grown_id ? kept.grown_id : old->id;
    opt_attrs.has_displaced_id = displaces || (grows && kept.has_displaced_id);
    opt_attrs.displaced_id = displaces ? old->id : kept.displaced_id;
    /* Falling back to writing through keeps a claim. Taking the claimed file's place ends it. */
    opt_attrs.has_synced = opt_attrs.synced =
        rename == NULL && kept.synced && aside_is_rewritten(old->name);
    opt_attrs.has_ttl_ms = kept.has_ttl_ms;
    opt_attrs.ttl_ms = kept.ttl_ms;
    opt_attrs.has_ttl_action = kept.has_ttl_action;
    opt_attrs.ttl_action = kept.ttl_action;
    opt_attrs.has_ttl_start_ms = kept.has_ttl_start_ms;
    opt_attrs.ttl_start_ms = kept.ttl_start_ms;
    opt_attrs.replication_min = kept.replication_min;
    opt_attrs.replication_max = kept.replication_max;
    opt_attrs.replication_durable = kept.replication_durable;
    opt_attrs.n_pinned_media = kept.n_pinned_media;
    opt_attrs.pinned_media = kept.pinned_media;
    opt_attrs.n_xattrs = kept.n_xattrs;
    opt_attrs.xattrs = kept.xattrs;
    opt_attrs.n_acl = kept.n_acl;
    opt_attrs.acl = kept.acl;
    /* Keep the earlier deadline, or a file that is rewritten often would never be persisted. */
    if (old->persistence == INODE_TO_BE_PERSISTED && kept.persist_after_ms > change->wall_ms &&
        kept.persist_after_ms < opt_attrs.persist_after_ms) {
        opt_attrs.persist_after_ms = kept.persist_after_ms;
    }
    inode->owner = arena_strdup(change->ns->scratch, old->owner);
    inode->group = arena_strdup(change->ns->scratch, old->group);
    if (inode->owner == NULL || inode->group == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    inode->mode = old->mode;
    inode->pinned = old->pinned;
    inode->creation_ms = old->creation_ms;
    inode->change_ns = old->change_ns > inode->change_ns ? old->change_ns : inode->change_ns;
    return namespace_pack_opt_attrs(change, &opt_attrs, inode);
}

enum alx_code namespace_keep_ufs_version(struct change *change, const struct inode_view *old,
                                         struct inode_view *inode)
{
    const char *fingerprint = namespace_fingerprint(old, change->ns->scratch);
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(old, change->ns->scratch);

    if (fingerprint == NULL || opt_attrs == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    bool persisting =
        old->persistence == INODE_TO_BE_PERSISTED && opt_attrs->persist_after_ms <= change->wall_ms;
    if (inode->persistence == INODE_PERSISTED || !(inode_is_in_ufs(old) || persisting)) {
        return ALX_OK;
    }
    return namespace_split_fingerprint(
        change, fingerprint[0] != '\0' ? fingerprint : FINGERPRINT_UNKNOWN, inode);
}

/* ---------------------------------------------------------------- xattrs */

static bool removed_xattr(const Alluxd__Journal__SetAttributes *set, const char *name)
{
    for (size_t i = 0; i < set->n_remove_xattrs; i++) {
        if (strcmp(set->remove_xattrs[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static enum alx_code change_xattrs(struct change *change, const Alluxd__Journal__SetAttributes *set,
                                   Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    size_t most = opt_attrs->n_xattrs + set->n_set_xattrs;
    Alluxd__Journal__Xattr **xattrs =
        arena_alloc(change->ns->scratch, (most + 1) * sizeof(*xattrs));
    size_t count = 0;

    if (xattrs == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (size_t i = 0; !set->truncate_xattrs && i < opt_attrs->n_xattrs; i++) {
        if (!removed_xattr(set, opt_attrs->xattrs[i]->name)) {
            xattrs[count++] = opt_attrs->xattrs[i];
        }
    }
    for (size_t i = 0; i < set->n_set_xattrs; i++) {
        Alluxd__Journal__Xattr *wanted = set->set_xattrs[i];
        size_t at = 0;

        if (wanted->name == NULL) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT, "an xattr without a name");
        }
        while (at < count && strcmp(xattrs[at]->name, wanted->name) != 0) {
            at++;
        }
        if (at == count) {
            xattrs[count++] = wanted;
        } else if (!set->preserve_xattrs) {
            xattrs[at] = wanted;
        }
    }
    opt_attrs->xattrs = xattrs;
    opt_attrs->n_xattrs = count;
    return ALX_OK;
}

/* ---------------------------------------------------------------- attributes */

static enum alx_code change_opt_attrs(struct change *change,
                                      const Alluxd__Journal__SetAttributes *set,
                                      struct inode_view *inode)
{
    Alluxd__Journal__OptionalAttrs opt_attrs;
    enum alx_code code = namespace_copy_opt_attrs(change, inode, &opt_attrs);

    if (code == ALX_OK &&
        (set->n_set_xattrs > 0 || set->n_remove_xattrs > 0 || set->truncate_xattrs)) {
        code = change_xattrs(change, set, &opt_attrs);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (set->has_ttl_ms) {
        opt_attrs.has_ttl_ms = 1;
        opt_attrs.ttl_ms = set->ttl_ms;
        opt_attrs.has_ttl_start_ms = 1;
        opt_attrs.ttl_start_ms = change->wall_ms;
    }
    if (set->has_ttl_action) {
        opt_attrs.has_ttl_action = 1;
        opt_attrs.ttl_action = set->ttl_action;
    }
    if (set->has_replication_min) {
        opt_attrs.replication_min = set->replication_min;
    }
    if (set->has_replication_max) {
        opt_attrs.replication_max = set->replication_max;
    }
    if (set->has_replication_durable) {
        opt_attrs.replication_durable = set->replication_durable;
    }
    if (set->has_persist_after_ms) {
        opt_attrs.persist_after_ms = set->persist_after_ms;
    }
    if (set->has_persist_wait_ms) {
        opt_attrs.persist_wait_ms = set->persist_wait_ms;
    }
    if (set->set_pinned_media) {
        opt_attrs.pinned_media = set->pinned_media;
        opt_attrs.n_pinned_media = set->n_pinned_media;
    }
    if (set->set_acl) {
        opt_attrs.acl = set->acl;
        opt_attrs.n_acl = set->n_acl;
    }
    if (set->set_default_acl) {
        opt_attrs.default_acl = set->default_acl;
        opt_attrs.n_default_acl = set->n_default_acl;
    }
    return namespace_pack_opt_attrs(change, &opt_attrs, inode);
}

static bool touches_opt_attrs(const Alluxd__Journal__SetAttributes *set)
{
    return set->has_ttl_ms || set->has_ttl_action || set->has_replication_min ||
           set->has_replication_max || set->has_replication_durable || set->has_persist_after_ms ||
           set->has_persist_wait_ms || set->set_pinned_media || set->set_acl ||
           set->set_default_acl || set->n_set_xattrs > 0 || set->n_remove_xattrs > 0 ||
           set->truncate_xattrs;
}

static enum alx_code check_set(struct change *change, const Alluxd__Journal__SetAttributes *set)
{
    bool long_user = (set->owner != NULL && strlen(set->owner) > INODE_USER_BYTES_MAX) ||
                     (set->group != NULL && strlen(set->group) > INODE_USER_BYTES_MAX);

    if (set->n_ids == 0 || set->n_ids > LIMIT_COMMAND_INODES || long_user || set->mode > 07777 ||
        (set->has_persistence && (unsigned)set->persistence > INODE_LOST)) {
        return alx_fail(
            change->err, ALX_INVALID_ARGUMENT,
            "SetAttributes: number of inodes, owner, group, mode or state out of range");
    }
    return ALX_OK;
}

/* Check the preconditions. The file may have been moved or rewritten during a persist. */
static enum alx_code check_expected(struct change *change,
                                    const Alluxd__Journal__SetAttributes *set,
                                    const struct inode_view *inode)
{
    enum alx_code code =
        namespace_check_persistence(change, set->has_if_persistence, set->if_persistence, inode);
    char path[PATH_BUFFER_BYTES];

    if (code != ALX_OK || set->expect_path == NULL) {
        return code;
    }
    if (!namespace_path(change->ns, inode->id, path) || strcmp(path, set->expect_path) != 0) {
        return alx_fail(change->err, ALX_ABORTED, "%s was moved meanwhile", set->expect_path);
    }
    if (set->has_persistence && set->persistence == ALLUXD__JOURNAL__PERSISTENCE__PERSISTED &&
        !inode->directory && inode->persistence != INODE_TO_BE_PERSISTED &&
        inode->persistence != INODE_LOST) {
        return alx_fail(change->err, ALX_ABORTED, "%s is not waiting to be persisted",
                        set->expect_path);
    }
    return ALX_OK;
}

/* Return true if @set changes ctime. */
static bool changes_inode(const Alluxd__Journal__SetAttributes *set)
{
    return set->owner != NULL || set->group != NULL || set->has_mode || set->has_modification_ms ||
           (set->has_access_ms && !set->was_read) || set->set_acl || set->set_default_acl ||
           set->n_set_xattrs > 0 || set->n_remove_xattrs > 0 || set->truncate_xattrs;
}

static void set_times(const struct change *change, const Alluxd__Journal__SetAttributes *set,
                      struct inode_view *inode)
{
    int64_t access_ns = times_from_ms(set->access_ms, set->access_rest_ns);

    if (set->has_modification_ms) {
        inode->modification_ns = times_from_ms(set->modification_ms, set->modification_rest_ns);
    }
    if (set->has_access_ms && (!set->was_read || access_ns > inode->access_ns)) {
        inode->access_ns = access_ns;
    }
    if (changes_inode(set)) {
        inode->change_ns = times_from_ms(change->wall_ms, 0);
    }
}

static enum alx_code set_one(struct change *change, const Alluxd__Journal__SetAttributes *set,
                             const struct inode_view *before)
{
    struct inode_view after = *before;
    enum alx_code code = check_expected(change, set, before);

    if (code != ALX_OK) {
        return code;
    }
    after.owner = set->owner != NULL ? set->owner : after.owner;
    after.group = set->group != NULL ? set->group : after.group;
    after.mode = set->has_mode ? set->mode : after.mode;
    after.creation_ms = set->has_creation_ms ? set->creation_ms : after.creation_ms;
    set_times(change, set, &after);
    after.pinned = set->has_pinned ? set->pinned != 0 : after.pinned;
    if (set->has_persistence) {
        after.persistence = (uint8_t)set->persistence;
    }
    if (set->has_children_loaded && after.directory) {
        after.children_loaded = set->children_loaded != 0;
    }
    if (touches_opt_attrs(set)) {
        code = change_opt_attrs(change, set, &after);
    }
    if (code == ALX_OK && set->fingerprint != NULL) {
        code = namespace_split_fingerprint(change, set->fingerprint, &after);
    }
    if (code == ALX_OK) {
        namespace_put(change->ns, before, &after);
        change->result->id = after.id;
        change->result->count++;
    }
    return code;
}

enum alx_code apply_set_attributes(struct change *change, const Alluxd__Journal__SetAttributes *set)
{
    enum alx_code code = check_set(change, set);
    enum alx_code first = ALX_OK;

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < set->n_ids; i++) {
        struct inode_view inode;

        if (!namespace_get(change->ns, set->ids[i], &inode)) {
            code = alx_fail(change->err, ALX_NOT_FOUND, "inode %llu does not exist any more",
                            (unsigned long long)set->ids[i]);
        } else {
            code = set_one(change, set, &inode);
        }
        first = first == ALX_OK ? code : first;
    }
    /* A missing or failing inode does not fail the change for the others. */
    return change->result->count > 0                  ? ALX_OK
           : set->n_ids > 1 && first == ALX_NOT_FOUND ? ALX_OK
                                                      : first;
}
