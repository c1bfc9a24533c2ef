/* Configuration: Alluxio's property names, defaults, units and precedence, from one table
 * (properties.tsv beside this file, turned into C by the build).
 *
 * Precedence, highest first: -Dkey=value, what `fsadmin updateConf` changed in the cluster, environment,
 * alluxio-site.properties, cluster defaults (what a master announced), the table's default. `${other.key}` in a value is replaced.
 * Ownership: a conf owns all text it returns, until conf_free(). Thread: after loading it is read
 * from any thread; conf_set() locks, and text returned before it stays
 * valid (old values are kept until conf_free()). */
#ifndef ALX_CONF_CONF_H
#define ALX_CONF_CONF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/keys.h" /* generated: CONF_ALLUXIO_WORKER_RPC_PORT ... = "alluxio.worker.rpc.port" */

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
    CONF_TYPE_STRING, /* names of classes too, where any will do */
    CONF_TYPE_LIST,
    CONF_TYPE_BOOL,
    CONF_TYPE_INT,  /* 32 bit */
    CONF_TYPE_LONG, /* read by conf_int() as well */
    CONF_TYPE_DOUBLE,
    CONF_TYPE_BYTES,
    CONF_TYPE_DURATION,
    CONF_TYPE_ENUM,  /* read by conf_string(): always in the table's spelling */
    CONF_TYPE_CLASS, /* one of some classes, read by conf_class() */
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

/* What becomes of a change by `fsadmin updateConf`. */
enum conf_dynamic {
    CONF_DYNAMIC_NO,    /* it is refused */
    CONF_DYNAMIC_START, /* processes take it as they start: conf_starting() says which */
    CONF_DYNAMIC_YES,   /* it takes effect at once */
};

/* A row of the table; static, lives for ever. */
struct conf_property {
    const char *name;         /* a template has %s or %d in it */
    const char *default_text; /* as written in the table; NULL: unset */
    const char *description;
    const char *no_effect; /* what conf_no_effect() says; NULL: it always has one */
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
/* Nothing of ours reads it. Alluxio's clients get its value from the masters as they start. */
bool conf_is_for_java_clients(const struct conf_property *row);
/* Who has to be started again before a change of @key counts there: "masters and workers". NULL: nobody, or it cannot
 * be changed while the cluster runs. */
const char *conf_starting(const char *key);
/* May its value be shown? False for credentials, also of keys that are not in the table. */
bool conf_key_is_credential(const char *key);

struct conf;

/* What every program of ours takes in front of its own arguments: -C DIR, -Dkey=value, repeated.
 * Filled by conf_parse_args(). */
struct conf_args {
    const char *conf_dir; /* -C, else $ALLUXIO_CONF_DIR, else NULL: the search path of the table */
    const char **overrides; /* "key=value", owned: free() */
    size_t override_count;
};

/* Take -C and -D out of argv (anywhere before "--"), compacting it; *argc is updated.
 * INVALID_ARGUMENT: -C without a directory, -D without '='. */
ALX_MUST_USE enum alx_code conf_parse_args(int *argc, char **argv, struct conf_args *out_args,
                                           struct alx_error *err);

/* Read the site file and the overrides, check every value against the table.
 * Unknown keys are a WARN line with the nearest known name: a site file outlives releases, and what
 * an under file system understands is no concern of the table. On the command line, where a slip
 * would go unseen, an unknown alluxio.* fails with INVALID_ARGUMENT. So does a wrong value, naming
 * key, value, what is allowed, and file:line. NOT_FOUND: -C or
 * ALLUXIO_CONF_DIR names a directory that does not exist. No site file at all is fine. */
ALX_MUST_USE enum alx_code conf_load(const struct conf_args *args, struct conf **out_conf,
                                     struct alx_error *err);
void conf_free(struct conf *conf);
/* The path of the site file that conf_load() read; NULL: it found none. */
const char *conf_site_file(const struct conf *conf);

/* A copy to be changed by itself, such as for one mount. @base (NULL: the table's defaults alone) must
 * outlive it; what is set there later is not seen. */
ALX_MUST_USE enum alx_code conf_derive(const struct conf *base, struct conf **out_conf,
                                       struct alx_error *err);

/* Typed reads. The key must be in the table with that type (an assertion: our own bug), and the
 * value was checked while loading, so they cannot fail. Templates such as
 * "alluxio.worker.tieredstore.level%d.dirs.path" are looked up with their full name, and aliases
 * give the value of the key they stand for. A key with neither value nor default gives -1, false
 * or an empty list: ask conf_string() where that matters.
 * conf_string() takes keys of every type, and those that are not in the table. */
const char *conf_string(const struct conf *conf, const char *key); /* NULL when unset */
/* The class without its package, as the table has it. One of a site's own, for its Java programs, is the default here.
 * NULL when there is none. */
const char *conf_class(const struct conf *conf, const char *key);
int64_t conf_int(const struct conf *conf, const char *key);
double conf_double(const struct conf *conf, const char *key);
bool conf_bool(const struct conf *conf, const char *key);
int64_t conf_bytes(const struct conf *conf, const char *key);
int64_t conf_ms(const struct conf *conf, const char *key); /* durations; -1 stays -1 */
/* Did something last at least as long as the duration under @key, which is above 0? For each call: what lasted less
 * than a millisecond costs nothing here. */
bool conf_is_slow(const struct conf *conf, const char *key, uint64_t took_ns);
/* Elements of a comma list, trimmed, NULL-terminated array owned by the conf. */
const char *const *conf_list(const struct conf *conf, const char *key, size_t *out_count);

bool conf_is_set(const struct conf *conf, const char *key); /* by anything but the default */
enum conf_source conf_source(const struct conf *conf, const char *key);
/* "DEFAULT", "SITE_PROPERTY (/etc/alluxio/alluxio-site.properties)" ... as `getConf --source`. */
const char *conf_source_text(const struct conf *conf, const char *key);

/* Change a value while running (tests, updateConf); @value NULL takes back what @source had set.
 * Only the value of the highest source counts: a CLUSTER_DEFAULT never hides a SITE_PROPERTY.
 * INVALID_ARGUMENT as in conf_load(): nothing has changed then. */
ALX_MUST_USE enum alx_code conf_set(struct conf *conf, const char *key, const char *value,
                                    enum conf_source source, struct alx_error *err);

/* Can a cluster work with the value that @key has? Loading and conf_set() only see to its type.
 * INVALID_ARGUMENT, with key and reason: a size, count or time that stops a service, or a ${name} that is
 * not defined. */
ALX_MUST_USE enum alx_code conf_check_value(const struct conf *conf, const char *key,
                                            struct alx_error *err);

struct conf_update {
    const char *key, *value;
};
/* What was changed while the cluster runs, all of it: what an earlier call said and this one does not is taken
 * back. What this process cannot take is left out, with a WARN line. */
void conf_follow(struct conf *conf, const struct conf_update *updates, size_t count);
/* Take what an earlier process kept in the file @path (absolute), and keep there what conf_follow() is told from now on. So a
 * server knows it as it starts, whether a master answers or not. Where that fails a WARN line says so. */
void conf_keep_updates(struct conf *conf, const char *path);

/* Walk all properties of the table plus those set by name, ordered by name. @value is substituted,
 * NULL when unset; credentials are shown as "******" when @mask. */
typedef void (*conf_visit_fn)(void *context, const char *key, const char *value,
                              const char *source_text);
void conf_for_each(const struct conf *conf, bool mask, conf_visit_fn visit, void *context);
/* Why what was set under @key changes nothing in these programs: a reason, or "unless KEY=VALUE"
 * while that is not so. A mount option is judged as the property that it names. NULL: it does
 * change something, or nobody has set it. */
const char *conf_no_effect(const struct conf *conf, const char *key);
/* The same of a mount option, which is for one store. */
const char *conf_option_no_effect(const char *key);
/* One WARN line for each property that was set, is for processes of @scope, and has no effect. For
 * daemons, when they start. */
void conf_warn_no_effect(const struct conf *conf, unsigned scope);

/* Is the name in the table (exactly or by a template)? */
bool conf_key_known(const char *key);
/* The name a user should have written, for messages: the closest one in the table, or NULL when
 * none is close. */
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
