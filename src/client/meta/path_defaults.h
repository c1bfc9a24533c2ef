/* The path defaults (`fsadmin pathConf`) that this library applies: how files are written and read.
 * The masters apply those for the sync interval and the cache policy. The longest matching path
 * wins. It overrides the configuration, unless the program itself has set the key. Thread: any. */
#ifndef ALX_CLIENT_PATH_DEFAULTS_H
#define ALX_CLIENT_PATH_DEFAULTS_H

#include "alluxio/meta_master.pb-c.h"
#include "common/conf/conf.h"

struct path_defaults; /* opaque */

/* Create an empty set. @conf is borrowed until path_defaults_free(). NULL: out of memory. */
struct path_defaults *path_defaults_new(const struct conf *conf);
void path_defaults_free(struct path_defaults *defaults);

/* Replace all path defaults with those in a master's reply. Invalid values are skipped with a
 * warning. RESOURCE_EXHAUSTED: nothing has changed. */
ALX_MUST_USE enum alx_code
path_defaults_apply(struct path_defaults *defaults,
                    const Alluxio__Grpc__Meta__GetConfigurationPResponse *reply,
                    struct alx_error *err);
/* Return true if @hash is the pathConfigHash of the last reply applied. */
bool path_defaults_match(struct path_defaults *defaults, const char *hash);

/* Return true if @key, which may be an alias, has any effect as a path default. */
bool path_defaults_have_effect(const char *key);

/* Return the value of a supported @key at the normalized @path: a count, bytes or milliseconds. */
int64_t path_defaults_number(struct path_defaults *defaults, const char *path, const char *key);
/* The same for an enum, in the form of conf_string(). */
const char *path_defaults_word(struct path_defaults *defaults, const char *path, const char *key);

#endif
