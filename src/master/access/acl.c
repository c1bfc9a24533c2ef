/* Both ACLs of an inode are edited as complete lists. acl_change() adds the base entries from the
 * mode to the access ACL, change_list() applies the request, and update_mask() computes the mask.
 * The base entries then go back into the mode. */
#include "master/access/acl.h"

#include <string.h>

#include "common/base/messages.h"

#define OWNER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Owner
#define NAMED_USER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedUser
#define OWNING_GROUP ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__OwningGroup
#define NAMED_GROUP ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup
#define MASK ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Mask
#define OTHER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Other

#define ENTRIES_MAX 1024u /* of one ACL */

/* Working form of either kind of ACL: all entries, including the base ones. */
struct list {
    Alluxd__Journal__AclEntry **entries;
    size_t count;
    bool has_mask_given; /* the request names a mask: it is not computed */
};

/* Find the entry of @type that has no subject. */
static Alluxd__Journal__AclEntry *find_entry(const struct list *list, uint32_t type)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i]->type == type && text_or_empty(list->entries[i]->subject)[0] == '\0') {
            return list->entries[i];
        }
    }
    return NULL;
}

static void drop_entry(struct list *list, uint32_t type, const char *subject)
{
    size_t kept = 0;

    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i]->type != type ||
            strcmp(text_or_empty(list->entries[i]->subject), subject) != 0) {
            list->entries[kept++] = list->entries[i];
        }
    }
    list->count = kept;
}

/* Add or replace an entry. Entries may be shared, so they are never changed in place. */
static bool set_entry(struct list *list, uint32_t type, const char *subject, uint32_t actions,
                      struct arena *arena)
{
    Alluxd__Journal__AclEntry *entry = message_new(arena, &alluxd__journal__acl_entry__descriptor);

    if (entry == NULL || list->count >= ENTRIES_MAX) {
        return false;
    }
    entry->has_type = entry->has_actions = 1;
    entry->type = type;
    entry->actions = actions;
    if (subject[0] != '\0') {
        entry->subject = arena_strdup(arena, subject);
    }
    drop_entry(list, type, subject);
    list->entries[list->count++] = entry;
    return subject[0] == '\0' || entry->subject != NULL;
}

static bool is_extended(const struct list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i]->type == NAMED_USER || list->entries[i]->type == NAMED_GROUP) {
            return true;
        }
    }
    return false;
}

static uint32_t actions_of(const struct list *list, uint32_t type)
{
    const Alluxd__Journal__AclEntry *entry = find_entry(list, type);

    return entry == NULL ? 0 : entry->actions & 7;
}

/* Recompute the mask, the upper limit for groups and named users. Without named entries there is no
 * mask. */
static bool update_mask(struct list *list, struct arena *arena)
{
    uint32_t mask = actions_of(list, OWNING_GROUP);

    if (!is_extended(list)) {
        drop_entry(list, MASK, "");
        return true;
    }
    if (list->has_mask_given) {
        return true;
    }
    for (size_t i = 0; i < list->count; i++) {
        if (list->entries[i]->type == NAMED_USER || list->entries[i]->type == NAMED_GROUP) {
            mask |= list->entries[i]->actions & 7;
        }
    }
    return set_entry(list, MASK, "", mask, arena);
}

static bool list_init_of(struct list *list, Alluxd__Journal__AclEntry *const *entries, size_t count,
                         struct arena *arena)
{
    *list = (struct list){.entries = arena_alloc(arena, (ENTRIES_MAX + 1) * sizeof(void *))};
    if (list->entries == NULL || count > ENTRIES_MAX) {
        return false;
    }
    if (count > 0) {
        memcpy(list->entries, entries, count * sizeof(void *));
    }
    list->count = count;
    return true;
}

static bool set_base(struct list *list, uint32_t mode, struct arena *arena)
{
    return set_entry(list, OWNER, "", mode >> 6 & 7, arena) &&
           set_entry(list, OWNING_GROUP, "", mode >> 3 & 7, arena) &&
           set_entry(list, OTHER, "", mode & 7, arena);
}

static uint32_t actions_from(const Alluxio__Grpc__File__PAclEntry *entry)
{
    uint32_t actions = 0;

    for (size_t i = 0; i < entry->n_actions; i++) {
        actions |= 4u >> ((unsigned)entry->actions[i] & 3u);
    }
    return actions & 7;
}

static bool is_named(const Alluxio__Grpc__File__PAclEntry *entry)
{
    return entry->type == NAMED_USER || entry->type == NAMED_GROUP;
}

/* Return the entry's user or group name. Alluxio's clients send entries back as they appear in a
 * file's status, where the owner entry has a name. It still applies to the current owner. */
static const char *subject_of(const Alluxio__Grpc__File__PAclEntry *entry)
{
    return is_named(entry) ? text_or_empty(entry->subject) : "";
}

static enum alx_code check_entries(bool directory, Alluxio__Grpc__File__PAclEntry *const *entries,
                                   size_t count, struct alx_error *err)
{
    if (count > ENTRIES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%zu ACL entries, at most %u are allowed", count,
                        ENTRIES_MAX);
    }
    for (size_t i = 0; i < count; i++) {
        const char *subject = subject_of(entries[i]);

        if ((unsigned)entries[i]->type > OTHER || strlen(subject) > 255 ||
            (is_named(entries[i]) && subject[0] == '\0')) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "ACL entry %zu is invalid: a named user or group needs a name", i + 1);
        }
        if (entries[i]->isdefault && !directory) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "Default ACL entries can only be set on directories");
        }
    }
    return ALX_OK;
}

static bool has_base(const struct list *list)
{
    return find_entry(list, OWNER) != NULL && find_entry(list, OWNING_GROUP) != NULL &&
           find_entry(list, OTHER) != NULL;
}

/* Add the request's access or default entries to the list. */
static bool put_entries(struct list *list, bool defaults,
                        Alluxio__Grpc__File__PAclEntry *const *entries, size_t count,
                        struct arena *arena)
{
    for (size_t i = 0; i < count; i++) {
        if ((entries[i]->isdefault != 0) != defaults) {
            continue;
        }
        list->has_mask_given |= entries[i]->type == MASK;
        if (!set_entry(list, entries[i]->type, subject_of(entries[i]), actions_from(entries[i]),
                       arena)) {
            return false;
        }
    }
    return true;
}

static size_t count_kind(bool defaults, Alluxio__Grpc__File__PAclEntry *const *entries,
                         size_t count)
{
    size_t found = 0;

    for (size_t i = 0; i < count; i++) {
        found += (entries[i]->isdefault != 0) == defaults;
    }
    return found;
}

static enum alx_code fail_no_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory, or more than %u ACL entries",
                    ENTRIES_MAX);
}

static enum alx_code add_entries(struct list *list, bool defaults, bool replace, uint32_t mode,
                                 Alluxio__Grpc__File__PAclEntry *const *entries, size_t count,
                                 struct arena *arena, struct alx_error *err)
{
    if (count_kind(defaults, entries, count) == 0) {
        return ALX_OK;
    }
    list->count = replace ? 0 : list->count;
    /* A new default ACL starts with the directory's base entries. */
    if ((!replace && list->count == 0 && !set_base(list, mode, arena)) ||
        !put_entries(list, defaults, entries, count, arena)) {
        return fail_no_memory(err);
    }
    return !replace || has_base(list)
               ? ALX_OK
               : alx_fail(err, ALX_UNKNOWN,
                          "The ACL must have entries for the owning user, the owning "
                          "group and others");
}

static enum alx_code remove_entries(struct list *list, bool defaults,
                                    Alluxio__Grpc__File__PAclEntry *const *entries, size_t count,
                                    struct alx_error *err)
{
    bool mask_removed = false;

    for (size_t i = 0; i < count; i++) {
        uint32_t type = entries[i]->type;

        if ((entries[i]->isdefault != 0) != defaults) {
            continue;
        }
        if (type == OWNER || type == OWNING_GROUP || type == OTHER) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "The entries of the owner, the owning group and others cannot be "
                            "removed");
        }
        mask_removed |= type == MASK;
        drop_entry(list, type, subject_of(entries[i]));
    }
    if (mask_removed && is_extended(list)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "The mask cannot be removed while there are named entries");
    }
    return ALX_OK;
}

static enum alx_code change_list(struct list *list, bool defaults, uint32_t mode,
                                 Alluxio__Grpc__File__SetAclAction action,
                                 Alluxio__Grpc__File__PAclEntry *const *entries, size_t count,
                                 struct arena *arena, struct alx_error *err)
{
    switch (action) {
    case ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REPLACE:
        return add_entries(list, defaults, true, mode, entries, count, arena, err);
    case ALLUXIO__GRPC__FILE__SET_ACL_ACTION__MODIFY:
        return add_entries(list, defaults, false, mode, entries, count, arena, err);
    case ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE:
        return remove_entries(list, defaults, entries, count, err);
    case ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_ALL:
        list->count = 0;
        return defaults || set_base(list, mode, arena) ? ALX_OK : fail_no_memory(err);
    case ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_DEFAULT:
        list->count = defaults ? 0 : list->count;
        return ALX_OK;
    default:
        return alx_fail(err, ALX_INVALID_ARGUMENT, "SetAcl action %d is unknown", (int)action);
    }
}

enum alx_code acl_change(struct acl *acl, bool directory, Alluxio__Grpc__File__SetAclAction action,
                         Alluxio__Grpc__File__PAclEntry *const *entries, size_t count,
                         struct arena *arena, struct alx_error *err)
{
    struct list access, defaults;
    enum alx_code code = check_entries(directory, entries, count, err);

    if (code != ALX_OK) {
        return code;
    }
    if (!list_init_of(&access, acl->entries, acl->count, arena) ||
        !list_init_of(&defaults, acl->defaults, acl->default_count, arena) ||
        !set_base(&access, acl->mode, arena)) {
        return fail_no_memory(err);
    }
    code = change_list(&access, false, acl->mode, action, entries, count, arena, err);
    if (code == ALX_OK) {
        code = change_list(&defaults, true, acl->mode, action, entries, count, arena, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (!update_mask(&access, arena) || !update_mask(&defaults, arena)) {
        return fail_no_memory(err);
    }
    acl->mode = (acl->mode & ~0777u) | actions_of(&access, OWNER) << 6 |
                actions_of(&access, OWNING_GROUP) << 3 | actions_of(&access, OTHER);
    drop_entry(&access, OWNER, "");
    drop_entry(&access, OWNING_GROUP, "");
    drop_entry(&access, OTHER, "");
    acl->entries = access.entries;
    acl->count = access.count;
    acl->defaults = defaults.entries;
    acl->default_count = defaults.count;
    return ALX_OK;
}
