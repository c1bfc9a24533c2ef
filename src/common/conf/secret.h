/* What must not be shown of a configuration or of a mount's options. */
#ifndef ALX_CONF_SECRET_H
#define ALX_CONF_SECRET_H

#include <stdbool.h>

/* A credential (conf_key_is_credential()), or a value with a password before a host: "http://user:secret@proxy", also
 * without a scheme, or in a list. @value may be NULL. */
bool conf_is_secret(const char *key, const char *value);

#endif
