/* SASL PLAIN parsing and impersonation rules.
 *
 * The client sends the effective user (authzid) and the authenticating user (authcid). They differ
 * when a service acts for its users, in which case the rules for the service's name apply. */
#include <ctype.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/rpc/server/auth_internal.h"

#define GROUPS_MAX 4096 /* per user; Linux allows 65536, which is unrealistic */
#define PASSWD_BYTES 16384u

#define FAILED "Plain authentication failed: "

static bool is_printable(const char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < 0x20 || *text == 0x7f) {
            return false;
        }
    }
    return true;
}

enum alx_code auth_plain_parse(const uint8_t *data, size_t bytes, char *buffer,
                               struct auth_plain *out_plain, struct alx_error *err)
{
    struct auth_plain plain;
    const char *end = buffer + bytes;

    if (bytes > 0) {
        memcpy(buffer, data, bytes);
    }
    buffer[bytes] = '\0';
    plain.authzid = buffer;
    plain.authcid = plain.authzid + strlen(plain.authzid) + 1;
    plain.password =
        plain.authcid > end ? plain.authcid : plain.authcid + strlen(plain.authcid) + 1;
    if (plain.password > end) {
        return alx_fail(err, ALX_UNAUTHENTICATED,
                        FAILED "the message is not user, user and password");
    }
    if (plain.authcid[0] == '\0') {
        return alx_fail(err, ALX_UNAUTHENTICATED, FAILED "no user was specified");
    }
    if (plain.password[0] == '\0') {
        return alx_fail(err, ALX_UNAUTHENTICATED, FAILED "no password was specified");
    }
    if (plain.authzid[0] == '\0') {
        plain.authzid = plain.authcid;
    }
    if (strlen(plain.authcid) > AUTH_USER_MAX_BYTES ||
        strlen(plain.authzid) > AUTH_USER_MAX_BYTES || !is_printable(plain.authcid) ||
        !is_printable(plain.authzid)) {
        return alx_fail(err, ALX_UNAUTHENTICATED,
                        FAILED "a user name has more than %u bytes or control characters",
                        AUTH_USER_MAX_BYTES);
    }
    *out_plain = plain;
    return ALX_OK;
}

bool auth_channel_id_valid(const char *id, size_t bytes)
{
    if (bytes != AUTH_CHANNEL_ID_BYTES) {
        return false;
    }
    for (size_t i = 0; i < bytes; i++) {
        bool dash = i == 8 || i == 13 || i == 18 || i == 23;

        if (dash ? id[i] != '-' : !isxdigit((unsigned char)id[i])) {
            return false;
        }
    }
    return true;
}

/* --- Impersonation --- */

/* Return true if the comma-separated @list contains @name or "*". */
static bool list_has(const char *list, const char *name)
{
    size_t length = strlen(name);

    while (list != NULL && *list != '\0') {
        size_t element, trimmed;

        list += strspn(list, " ,");
        element = strcspn(list, ",");
        for (trimmed = element; trimmed > 0 && list[trimmed - 1] == ' '; trimmed--) {
        }
        if ((trimmed == 1 && list[0] == '*') ||
            (trimmed == length && memcmp(list, name, length) == 0)) {
            return true;
        }
        list += element;
    }
    return false;
}

/* Return the rule's value, or NULL if there is none. @authcid is untrusted and may not form a valid
 * key. */
static const char *find_rule(const struct conf *conf, const char *authcid, const char *kind)
{
    char key[AUTH_USER_MAX_BYTES + 64];

    (void)snprintf(key, sizeof(key), "alluxio.master.security.impersonation.%s.%s", authcid, kind);
    return conf_key_known(key) ? conf_string(conf, key) : NULL;
}

enum auth_verdict auth_plain_judge(const struct conf *conf, const struct auth_plain *plain)
{
    const char *groups;

    if (strcmp(plain->authzid, plain->authcid) == 0 ||
        list_has(find_rule(conf, plain->authcid, "users"), plain->authzid)) {
        return AUTH_ALLOWED;
    }
    groups = find_rule(conf, plain->authcid, "groups");
    if (groups == NULL || groups[0] == '\0') {
        return AUTH_DENIED;
    }
    return list_has(groups, "*") ? AUTH_ALLOWED : AUTH_ASK_GROUPS;
}

static bool group_listed(gid_t gid, const char *list)
{
    char buffer[PASSWD_BYTES];
    struct group entry, *found = NULL;

    return getgrgid_r(gid, &entry, buffer, sizeof(buffer), &found) == 0 && found != NULL &&
           list_has(list, found->gr_name);
}

static bool system_groups_listed(const char *user, const char *list)
{
    char buffer[PASSWD_BYTES];
    struct passwd entry, *found = NULL;
    gid_t *groups = malloc(GROUPS_MAX * sizeof(*groups));
    int count = GROUPS_MAX;
    bool listed = false;

    if (groups != NULL && getpwnam_r(user, &entry, buffer, sizeof(buffer), &found) == 0 &&
        found != NULL && getgrouplist(user, found->pw_gid, groups, &count) >= 0) {
        for (int i = 0; i < count && !listed; i++) {
            listed = group_listed(groups[i], list);
        }
    }
    free(groups);
    return listed;
}

bool auth_plain_groups_allow(const struct conf *conf, const struct auth_plain *plain)
{
    const char *list = find_rule(conf, plain->authcid, "groups");
    const char *mapping = conf_string(conf, CONF_ALLUXIO_SECURITY_GROUP_MAPPING_CLASS);

    if (mapping != NULL && strstr(mapping, "IdentityUserGroupsMapping") != NULL) {
        return list_has(list, plain->authzid);
    }
    return system_groups_listed(plain->authzid, list);
}
