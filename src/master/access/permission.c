#include "master/access/permission.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/format.h"
#include "common/base/path.h"

enum alx_code permission_init(struct permission *permission, const struct conf *conf,
                              struct alx_error *err)
{
    const char *umask_text =
        conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_UMASK);
    const char *group =
        conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_SUPERGROUP);
    struct passwd entry, *found = NULL;
    char buffer[4096], *end;

    *permission = (struct permission){
        .enabled = conf_bool(conf, CONF_ALLUXIO_SECURITY_AUTHORIZATION_PERMISSION_ENABLED)};
    unsigned long mask = strtoul(umask_text, &end, 8);
    if (*umask_text == '\0' || *end != '\0' || mask > 0777) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.security.authorization.permission.umask=%s: give three octal "
                        "digits, as 022",
                        umask_text);
    }
    permission->umask = (uint32_t)mask;
    if (getpwuid_r(geteuid(), &entry, buffer, sizeof(buffer), &found) == 0 && found != NULL) {
        (void)snprintf(permission->superuser, sizeof(permission->superuser), "%s", entry.pw_name);
    } else {
        (void)snprintf(permission->superuser, sizeof(permission->superuser), "%u",
                       (unsigned)geteuid());
    }
    (void)snprintf(permission->supergroup, sizeof(permission->supergroup), "%s",
                   group == NULL ? "" : group);
    return ALX_OK;
}

bool permission_is_superuser(const struct permission *permission, const char *user,
                             const struct group_list *groups)
{
    return !permission->enabled || user[0] == '\0' || strcmp(user, permission->superuser) == 0 ||
           (groups != NULL && permission->supergroup[0] != '\0' &&
            group_list_has(groups, permission->supergroup));
}

void caller_init(struct caller *caller, const struct permission *permission, const char *user,
                 const struct group_list *groups)
{
    /* Without authentication (NOSASL) there is no user, and all callers act as the master's
     * user. */
    caller->user = user[0] == '\0' ? permission->superuser : user;
    caller->groups = groups;
    caller->superuser = permission_is_superuser(permission, user, groups);
}

enum alx_code permission_check_superuser(const struct permission *permission,
                                         const struct caller *caller, struct alx_error *err)
{
    bool group = permission->supergroup[0] != '\0';

    return caller->superuser
               ? ALX_OK
               : alx_fail(err, ALX_PERMISSION_DENIED,
                          "Permission denied: user=%s is not a super user: this takes the master's "
                          "own user, %s%s%s",
                          caller->user, permission->superuser,
                          group ? ", or a member of the group " : "", permission->supergroup);
}

enum alx_code permission_check_superuser_name(const struct permission *permission,
                                              struct groups *groups, const char *user,
                                              struct alx_error *err)
{
    const struct group_list *list = groups_lookup(groups, user);
    struct caller caller;
    enum alx_code code;

    if (list == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the master is out of memory for this call");
    }
    caller_init(&caller, permission, user, list);
    code = permission_check_superuser(permission, &caller, err);
    group_list_unref(list);
    return code;
}

const char *caller_group(const struct caller *caller)
{
    return caller->groups->count > 0 ? caller->groups->names[0] : caller->user;
}

/* --- Extended ACLs --- */

static unsigned acl_mask(const Alluxd__Journal__OptionalAttrs *attrs)
{
    for (size_t i = 0; i < attrs->n_acl; i++) {
        if (attrs->acl[i]->type == ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Mask) {
            return attrs->acl[i]->actions & 7;
        }
    }
    return 7;
}

static bool entry_is(const Alluxd__Journal__AclEntry *entry, uint32_t type, const char *subject)
{
    return entry->type == type && entry->subject != NULL && strcmp(entry->subject, subject) == 0;
}

/* Evaluate an ACL as in POSIX.1e. A named user entry decides alone. Any matching group entry that
 * grants all of @wanted suffices. If groups match but none does, "other" is not consulted. */
static unsigned acl_bits(const Alluxd__Journal__OptionalAttrs *attrs, const struct caller *caller,
                         const struct inode_view *inode, unsigned wanted)
{
    unsigned mask = acl_mask(attrs);
    bool matched = false;

    for (size_t i = 0; i < attrs->n_acl; i++) {
        if (entry_is(attrs->acl[i], ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedUser,
                     caller->user)) {
            return attrs->acl[i]->actions & mask & 7;
        }
    }
    if (group_list_has(caller->groups, inode->group)) {
        unsigned bits = (inode->mode >> 3) & 7 & mask;

        if ((bits & wanted) == wanted) {
            return bits;
        }
        matched = true;
    }
    for (size_t i = 0; i < attrs->n_acl; i++) {
        for (size_t j = 0; j < caller->groups->count; j++) {
            if (!entry_is(attrs->acl[i], ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup,
                          caller->groups->names[j])) {
                continue;
            }
            if ((attrs->acl[i]->actions & mask & wanted) == wanted) {
                return attrs->acl[i]->actions & mask & 7;
            }
            matched = true;
        }
    }
    return matched ? 0 : inode->mode & 7;
}

static unsigned bits_of(const struct caller *caller, const struct inode_view *inode,
                        unsigned wanted)
{
    Alluxd__Journal__OptionalAttrs *attrs = NULL;
    unsigned bits;

    if (strcmp(caller->user, inode->owner) == 0) {
        return (inode->mode >> 6) & 7;
    }
    if (inode->has_opt_attrs) { /* few inodes have any, so they are unpacked on the heap */
        attrs =
            alluxd__journal__optional_attrs__unpack(NULL, inode->opt_attrs_bytes, inode->opt_attrs);
    }
    if (attrs != NULL && attrs->n_acl > 0) {
        bits = acl_bits(attrs, caller, inode, wanted);
    } else {
        bits = inode->mode >> (group_list_has(caller->groups, inode->group) ? 3 : 0) & 7;
    }
    if (attrs != NULL) {
        alluxd__journal__optional_attrs__free_unpacked(attrs, NULL);
    }
    return bits;
}

bool permission_has(const struct caller *caller, const struct inode_view *inode, unsigned bits)
{
    return caller->superuser || (bits_of(caller, inode, bits) & bits) == bits;
}

static enum alx_code fail_denied(const struct caller *caller, const struct inode_view *inode,
                                 unsigned bits, const char *path, struct alx_error *err)
{
    char wanted[12], actual[12];
    const char *access = format_mode(bits, false, wanted) + 7; /* the last three letters */
    const char *mode = format_mode(inode->mode, false, actual) + 1;

    return alx_fail(err, ALX_PERMISSION_DENIED,
                    "Permission denied: user=%s, access=%s, path=%.200s: failed at %.100s, inode "
                    "owner=%s, inode group=%s, inode mode=%s",
                    caller->user, access, path, inode->name[0] == '\0' ? "/" : inode->name,
                    inode->owner, inode->group, mode);
}

enum alx_code permission_check(const struct caller *caller, const struct inode_view *inode,
                               unsigned bits, const char *path, struct alx_error *err)
{
    return permission_has(caller, inode, bits) ? ALX_OK
                                               : fail_denied(caller, inode, bits, path, err);
}

enum alx_code permission_check_owner(const struct caller *caller, const struct inode_view *inode,
                                     const char *path, struct alx_error *err)
{
    if (caller->superuser || strcmp(caller->user, inode->owner) == 0) {
        return ALX_OK;
    }
    return alx_fail(err, ALX_PERMISSION_DENIED,
                    "Permission denied: user=%s is not the owner of path=%.200s", caller->user,
                    path);
}

struct traversal {
    const struct caller *caller;
    struct inode_view closed; /* the directory that does not grant EXECUTE */
    bool denied;
};

static bool check_search(void *context, const struct inode_view *directory)
{
    struct traversal *traversal = context;

    if (!permission_has(traversal->caller, directory, PERMISSION_EXECUTE)) {
        traversal->closed = *directory;
        traversal->denied = true;
    }
    return !traversal->denied;
}

enum alx_code permission_lookup(const struct caller *caller, const struct namespace *ns,
                                const char *path, struct namespace_lookup *out,
                                struct alx_error *err)
{
    struct traversal traversal = {.caller = caller};

    if (caller->superuser) {
        namespace_lookup(ns, path, NULL, NULL, out);
        return ALX_OK;
    }
    namespace_lookup(ns, path, check_search, &traversal, out);
    if (!traversal.denied && !out->found && out->inode.directory) {
        (void)check_search(&traversal, &out->inode); /* do not reveal that a name is missing */
    }
    if (traversal.denied) {
        return fail_denied(caller, &traversal.closed, PERMISSION_EXECUTE, path, err);
    }
    return ALX_OK;
}

enum alx_code permission_check_id(const struct caller *caller, const struct namespace *ns,
                                  uint64_t id, struct alx_error *err)
{
    struct traversal traversal = {.caller = caller};
    struct namespace_lookup found;
    char path[PATH_BUFFER_BYTES];

    if (caller->superuser || !namespace_path(ns, id, path)) {
        return ALX_OK;
    }
    namespace_lookup(ns, path, check_search, &traversal, &found);
    if (traversal.denied) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "Permission denied: user=%s, access=--x, fileId=%" PRIu64
                        ": a directory above it is closed to this user",
                        caller->user, id);
    }
    return ALX_OK;
}

enum alx_code permission_follow(const struct caller *caller, const struct namespace *ns,
                                const char *path, bool last, struct namespace_route *route,
                                struct alx_error *err)
{
    struct traversal traversal = {.caller = caller};
    enum alx_code code = namespace_follow(ns, path, last, caller->superuser ? NULL : check_search,
                                          &traversal, route, err);

    return traversal.denied ? fail_denied(caller, &traversal.closed, PERMISSION_EXECUTE, path, err)
                            : code;
}
