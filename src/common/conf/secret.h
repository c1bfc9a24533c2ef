/* Identifies configuration values and mount options that must not be shown. */
#ifndef ALX_CONF_SECRET_H
#define ALX_CONF_SECRET_H

#include <stdbool.h>

/* Return true for a credential (conf_key_is_credential()) or a value with a password before a host,
 * such as "http://user:secret@proxy", also without a scheme or in a list. @value may be NULL. */
bool conf_is_secret(const char *key, const char *value);

#endif
