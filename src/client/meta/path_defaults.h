/* What `fsadmin pathConf` has set for paths, as far as this library heeds it: how files are written and read.
 * (The sync interval and what the cache keeps are the masters' business.) The nearest path at or above a
 * file counts, and it counts more than the configuration, unless the program itself has set the key.
 * Thread: any. */
#ifndef ALX_CLIENT_PATH_DEFAULTS_H
#define ALX_CLIENT_PATH_DEFAULTS_H

#include "alluxio/meta_master.pb-c.h"
#include "common/conf/conf.h"

struct path_defaults; /* opaque */

/* Without any path. @conf is borrowed until path_defaults_free(). NULL: out of memory. */
struct path_defaults *path_defaults_new(const struct conf *conf);
void path_defaults_free(struct path_defaults *defaults);

/* Those of a master's answer take the place of all others. What is no value of its key is left out, with a WARN line.
 * RESOURCE_EXHAUSTED: nothing has changed. */
ALX_MUST_USE enum alx_code
path_defaults_take(struct path_defaults *defaults,
                   const Alluxio__Grpc__Meta__GetConfigurationPResponse *answer,
                   struct alx_error *err);
/* Was @hash the pathConfigHash of the last answer taken? */
bool path_defaults_are(struct path_defaults *defaults, const char *hash);

/* Does @key, or an alias, change anything in our programs when it is set for a path? */
bool path_defaults_have_effect(const char *key);

/* The value at @path, which is normal, of a key that is heeded here: a count, bytes or milliseconds, */
int64_t path_defaults_number(struct path_defaults *defaults, const char *path, const char *key);
/* or one of an enum, as conf_string() gives it. */
const char *path_defaults_word(struct path_defaults *defaults, const char *path, const char *key);

#endif
