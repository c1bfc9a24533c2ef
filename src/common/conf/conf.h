/* Configuration: Alluxio's property names, defaults, units and precedence, from one table
 * (properties.tsv beside this file, turned into C by the build).
 *
 * Precedence, highest first: -Dkey=value, what `fsadmin updateConf` changed in the cluster,
 * environment, alluxio-site.properties, cluster defaults (what a master announced), the table's
 * default. `${other.key}` in a value is replaced. Ownership: a conf owns all text it returns, until
 * conf_free(). Thread: after loading it is read from any thread; conf_set() locks, and text
 * returned before it stays valid (old values are kept until conf_free()). */
#ifndef ALX_CONF_CONF_H
#define ALX_CONF_CONF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/keys.h" /* generated: CONF_* macros for the property names */

enum conf_source {
    CONF_SOURCE_DEFAULT,
    CONF_SOURCE_CLUSTER_DEFAULT,
    CONF_SOURCE_SITE_PROPERTY,
    CONF_SOURCE_ENVIRONMENT,
    CONF_SOURCE_CLUSTER_UPDATE,  /* conf_follow() */
    CONF_SOURCE_SYSTEM_PROPERTY, /* -D */
    CONF_SOURCE_RUNTIME,         /* conf_set() */
};

enum conf_type {
    CONF_TYPE_STRING, /* also class names, if any class is allowed */
    CONF_TYPE_LIST,
    CONF_TYPE_BOOL,
    CONF_TYPE_INT,  /* 32 bit */
    CONF_TYPE_LONG, /* read by conf_int() as well */
    CONF_TYPE_DOUBLE,
    CONF_TYPE_BYTES,
    CONF_TYPE_DURATION,
    CONF_TYPE_ENUM,  /* read by conf_string(): always in the table's spelling */
    CONF_TYPE_CLASS, /* one of a fixed set of classes, read by conf_class() */
};

/* How much a difference between the nodes of a cluster matters. */
enum conf_level { CONF_LEVEL_IGNORE, CONF_LEVEL_WARN, CONF_LEVEL_ENFORCE };

#define CONF_SCOPE_MASTER 1u
#define CONF_SCOPE_WORKER 2u
#define CONF_SCOPE_CLIENT 4u

#define CONF_FLAG_HIDDEN 1u
#define CONF_FLAG_DEPRECATED 2u
#define CONF_FLAG_CREDENTIAL 4u
#define CONF_FLAG_NOT_IN_SITE_FILE 8u /* a value in the site file is ignored, with a warning */

/* How a change by `fsadmin updateConf` takes effect. */
enum conf_dynamic {
    CONF_DYNAMIC_NO,    /* rejected */
    CONF_DYNAMIC_START, /* after a restart of the processes that conf_starting() names */
    CONF_DYNAMIC_YES,   /* immediately */
};

/* A row of the property table. Static. */
struct conf_property {
    const char *name;         /* a template has %s or %d in it */
    const char *default_text; /* as written in the table; NULL: unset */
    const char *description;
    const char *no_effect; /* reason for conf_no_effect(); NULL if always effective */
    enum conf_type type;
    enum conf_level level;
    unsigned scope; /* CONF_SCOPE_* */
    unsigned flags; /* CONF_FLAG_* */
    enum conf_dynamic dynamic;
    const char *const *enum_values; /* of ENUM and CLASS: NULL-terminated */
    const char *const *aliases;     /* NULL-terminated, or NULL */
};

/* The row of a name, an alias or an instance of a template; NULL: not in the table. */
const struct conf_property *conf_property_find(const char *key);
/* Return true if only Alluxio's Java clients use the property. They fetch it from the masters at
 * startup. */
bool conf_is_for_java_clients(const struct conf_property *row);
/* Return the processes that must restart for a change of @key to take effect, such as "masters and
 * workers". NULL if none must, or if the key cannot be changed at run time. */
const char *conf_starting(const char *key);
/* Return true if @key is a credential, whose value must not be shown. Also handles keys that are
 * not in the table. */
bool conf_key_is_credential(const char *key);

struct conf;

/* Options common to all programs: -C DIR and any number of -Dkey=value. Filled by
 * conf_parse_args(). */
struct conf_args {
    const char *conf_dir; /* -C, else $ALLUXIO_CONF_DIR, else NULL: the search path of the table */
    const char **overrides; /* "key=value", owned: free() */
    size_t override_count;
};

/* Take -C and -D out of argv (anywhere before "--"), compacting it; *argc is updated.
 * INVALID_ARGUMENT: -C without a directory, -D without '='. */
ALX_MUST_USE enum alx_code conf_parse_args(int *argc, char **argv, struct conf_args *out_args,
                                           struct alx_error *err);

/* Read the site file and the overrides, and check every value against the table. A missing site
 * file is not an error.
 *
 * An unknown key logs a WARN with the closest known name, because site files outlive releases and
 * the table does not list UFS options. On the command line, where a typo would go unnoticed, an
 * unknown alluxio.* key fails with INVALID_ARGUMENT. So does an invalid value; the message has the
 * key, the value, what is allowed, and file:line. NOT_FOUND: the directory named by -C or
 * ALLUXIO_CONF_DIR does not exist. */
ALX_MUST_USE enum alx_code conf_load(const struct conf_args *args, struct conf **out_conf,
                                     struct alx_error *err);
void conf_free(struct conf *conf);
/* The path of the site file that conf_load() read; NULL: it found none. */
const char *conf_site_file(const struct conf *conf);

/* Create an independently modifiable copy, for example for one mount. @base (NULL: table defaults
 * only) must outlive the copy, which does not see later changes to it. */
ALX_MUST_USE enum alx_code conf_derive(const struct conf *base, struct conf **out_conf,
                                       struct alx_error *err);

/* Typed getters. They cannot fail: the key must be in the table with that type (asserted), and the
 * value was checked on load. Templates such as "alluxio.worker.tieredstore.level%d.dirs.path" are
 * looked up by their full name, and aliases return the value of their key. A key with neither value
 * nor default yields -1, false or an empty list; use conf_string() to detect that. conf_string()
 * accepts keys of any type, and keys that are not in the table. */
const char *conf_string(const struct conf *conf, const char *key); /* NULL when unset */
/* Return the class name without its package, as spelled in the table, or NULL if unset. A site's
 * custom class, meant for its Java programs, yields the default. */
const char *conf_class(const struct conf *conf, const char *key);
int64_t conf_int(const struct conf *conf, const char *key);
double conf_double(const struct conf *conf, const char *key);
bool conf_bool(const struct conf *conf, const char *key);
int64_t conf_bytes(const struct conf *conf, const char *key);
int64_t conf_ms(const struct conf *conf, const char *key); /* durations; -1 stays -1 */
/* Return true if the duration under @key is positive and @took_ns reaches it. Cheap enough for
 * every call: below 1 ms there is no lookup. */
bool conf_is_slow(const struct conf *conf, const char *key, uint64_t took_ns);
/* Elements of a comma list, trimmed, NULL-terminated array owned by the conf. */
const char *const *conf_list(const struct conf *conf, const char *key, size_t *out_count);

bool conf_is_set(const struct conf *conf, const char *key); /* by anything but the default */
enum conf_source conf_source(const struct conf *conf, const char *key);
/* "DEFAULT", "SITE_PROPERTY (/etc/alluxio/alluxio-site.properties)" ... as `getConf --source`. */
const char *conf_source_text(const struct conf *conf, const char *key);

/* Change a value at run time (tests, updateConf). @value NULL clears what @source had set. The
 * highest source wins: a CLUSTER_DEFAULT never hides a SITE_PROPERTY. Fails with INVALID_ARGUMENT
 * like conf_load(), and then changes nothing. */
ALX_MUST_USE enum alx_code conf_set(struct conf *conf, const char *key, const char *value,
                                    enum conf_source source, struct alx_error *err);

/* Check that a cluster can work with the value of @key; loading and conf_set() only check its type.
 * INVALID_ARGUMENT, with key and reason: a size, count or time that would stop a service, or an
 * undefined ${name}. */
ALX_MUST_USE enum alx_code conf_check_value(const struct conf *conf, const char *key,
                                            struct alx_error *err);

struct conf_update {
    const char *key, *value;
};
/* Apply the complete set of run-time updates. Earlier updates that are missing from it are
 * reverted. Updates that this process cannot apply are skipped with a WARN. */
void conf_follow(struct conf *conf, const struct conf_update *updates, size_t count);
/* Load the updates saved in @path (absolute), and save future conf_follow() updates there. A server
 * then has them at startup even if no master is reachable. Failures log a WARN. */
void conf_keep_updates(struct conf *conf, const char *path);

/* Walk all properties of the table plus those set by name, ordered by name. @value is substituted,
 * NULL when unset; credentials are shown as "******" when @mask. */
typedef void (*conf_visit_fn)(void *context, const char *key, const char *value,
                              const char *source_text);
void conf_for_each(const struct conf *conf, bool mask, conf_visit_fn visit, void *context);
/* Return why the setting of @key has no effect in these programs: a reason, or "unless KEY=VALUE"
 * while that condition is false. A mount option is treated as the property it names. NULL if the
 * key is effective or not set. */
const char *conf_no_effect(const struct conf *conf, const char *key);
/* Likewise for a mount option, which applies to one UFS. */
const char *conf_option_no_effect(const char *key);
/* Log a WARN for each property of @scope that is set but has no effect. Daemons call this at
 * startup. */
void conf_warn_no_effect(const struct conf *conf, unsigned scope);

/* Return true if @key is in the table, exactly or by a template. */
bool conf_key_known(const char *key);
/* Return the closest name in the table, for "did you mean" messages, or NULL if none is close. */
const char *conf_nearest_key(const char *key);
/* Lower-case hex digest over all values that are not defaults: the same text for the same values
 * (GetConfigHash). Not for security. 32 hex digits and a NUL into @out. */
void conf_hash(const struct conf *conf, char out[33]);

/* Parsers of the table's units, for command-line flags too. Bytes: 512, 64KB, 1.5g, up to PB, steps
 * of 1024. Durations: 100 (milliseconds), 10ms, 5s, 5sec, 3m, 3min, 1h, 1hr, 1hour, 2d, 2day; a
 * bare -1 stays -1. INVALID_ARGUMENT: another form, or a value beyond 64 bits. */
ALX_MUST_USE enum alx_code conf_parse_bytes(const char *text, int64_t *out, struct alx_error *err);
ALX_MUST_USE enum alx_code conf_parse_ms(const char *text, int64_t *out, struct alx_error *err);

#endif
