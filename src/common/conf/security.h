/* Security settings that are not implemented. Other settings without effect only get a warning
 * (conf_warn_no_effect()); ignoring one of these would leave the site less protected than its
 * configuration says, so no program runs with them. Thread: any. */
#ifndef ALX_CONF_SECURITY_H
#define ALX_CONF_SECURITY_H

#include "common/conf/conf.h"

/* INVALID_ARGUMENT, naming the key and the remedy: @key=@value is such a setting. It may be a
 * property or a mount option. */
ALX_MUST_USE enum alx_code conf_check_security_setting(const char *key, const char *value,
                                                       struct alx_error *err);

/* The same for the first such setting in @conf. */
ALX_MUST_USE enum alx_code conf_check_security(const struct conf *conf, struct alx_error *err);

#endif
