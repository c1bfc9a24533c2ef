#include "common/conf/secret.h"

#include <string.h>

#include "common/conf/conf.h"

/* Return true if @value may contain a password. Passwords may contain any character, even a slash,
 * so a URL with a port and an @ in its path also matches. */
static bool has_password(const char *value)
{
    const char *at = strrchr(value, '@');

    for (const char *colon = strchr(value, ':'); at != NULL && colon != NULL && colon < at;
         colon = strchr(colon + 1, ':')) {
        if (strncmp(colon, "://", 3) != 0) {
            return true;
        }
    }
    return false;
}

bool conf_is_secret(const char *key, const char *value)
{
    return conf_key_is_credential(key) || (value != NULL && has_password(value));
}
