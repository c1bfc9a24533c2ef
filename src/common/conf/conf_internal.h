/* Internals of the conf module: the generated table and the source readers. */
#ifndef ALX_CONF_CONF_INTERNAL_H
#define ALX_CONF_CONF_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/arena.h"
#include "common/base/map.h"
#include "common/conf/conf.h"

#define CONF_KEY_BYTES_MAX 1024u
#define CONF_VALUE_BYTES_MAX 65536u
#define CONF_FILE_BYTES_MAX (4u << 20)

/* Ordered by name (strcmp). */
extern const struct conf_property conf_table[];
extern const size_t conf_table_count;

/* A default that depends on the machine: base * times / divisor, within lowest..highest. */
enum conf_sum_base { SUM_NONE, SUM_CORES, SUM_MEMORY };
struct conf_sum {
    enum conf_sum_base base;
    int64_t times, divisor, lowest, highest;
};
extern const struct conf_sum conf_sums[]; /* same index as conf_table */

/* A row by its name or an alias, no templates. */
const struct conf_property *table_find_exact(const char *key);
/* Return true if @key starts with "alluxio." or "alluxd.". */
bool table_is_ours(const char *key);
/* Return true if processes of @scope (one of CONF_SCOPE_*) read @key. @row is the key's row. */
bool table_is_for(const struct conf_property *row, const char *key, unsigned scope);
/* Return the option name within @key, or NULL if @row is not a mount option. */
const char *table_mount_option(const struct conf_property *row, const char *key);

/* The raw value of a key from one source. The strings are in the conf's arena. */
struct conf_raw {
    const char *text;   /* NULL: unset */
    const char *origin; /* file, variable or NULL */
    unsigned line;      /* in the file, 0: none */
    bool by_alias;
};

/* A value, substituted and parsed; never changes once it is published. */
struct conf_value {
    const char *text; /* NULL: unset */
    union {
        int64_t number;
        double real;
        bool flag;
    };
    const char *const *list; /* NULL-terminated; never NULL for CONF_TYPE_LIST */
    size_t list_count;
    enum conf_source source;
    const char *source_text;
};

#define CONF_SOURCE_COUNT (CONF_SOURCE_RUNTIME + 1)

struct conf_entry {
    const char *name;
    const struct conf_property *row;        /* NULL: not in the table, a string */
    struct conf_raw raw[CONF_SOURCE_COUNT]; /* [CONF_SOURCE_DEFAULT] is the computed default */
    struct conf_value *_Atomic value;
};

struct conf {
    pthread_rwlock_t lock;      /* write-locked for changes; read-locked to read @extras */
    struct arena *arena;        /* all texts and values, also replaced ones */
    struct conf_entry *entries; /* one per table row */
    struct map extras;          /* name -> struct conf_entry: set by name, not a row */
    const char *site_file;      /* in @arena; NULL: none was found */
    char *updates_path;         /* see conf_keep_updates(); NULL: not saved */
    char *updates_kept;         /* contents of that file */
};

enum alx_code conf_out_of_memory(struct alx_error *err);
/* Return the entry for @key, or NULL if it is neither in the table nor set. Caller locks. */
struct conf_entry *conf_find_entry(const struct conf *conf, const char *key);
/* Return @row's name for the class @text, or NULL if it is not listed. */
const char *conf_known_class(const struct conf_property *row, const char *text);
const struct conf_raw *conf_effective_raw(const struct conf_entry *entry,
                                          enum conf_source *out_source);
/* Find or create the entry for @key. Caller write-locks. INVALID_ARGUMENT: the key is empty or
 * longer than CONF_KEY_BYTES_MAX. */
ALX_MUST_USE enum alx_code conf_need_entry(struct conf *conf, const char *key,
                                           struct conf_entry **out_entry, struct alx_error *err);
/* Store a trimmed copy of a source's value. raw.origin must be static or in the arena. Caller
 * write-locks. INVALID_ARGUMENT: too long. */
ALX_MUST_USE enum alx_code conf_set_raw(struct conf *conf, struct conf_entry *entry,
                                        enum conf_source source, struct conf_raw raw,
                                        struct alx_error *err);
/* conf_set() for a caller that write-locks. */
ALX_MUST_USE enum alx_code conf_set_locked(struct conf *conf, const char *key, const char *value,
                                           enum conf_source source, struct alx_error *err);
/* Compare strings for equality. NULL equals only NULL. */
bool conf_same_text(const char *a, const char *b);
/* conf_resolve() and publish the value. Caller write-locks. */
ALX_MUST_USE enum alx_code conf_resolve_entry(struct conf *conf, struct conf_entry *entry,
                                              struct alx_error *err);
/* Substitute and parse the current text of @entry. Caller write-locks. INVALID_ARGUMENT, with the
 * value's origin: it has the wrong type or refers to itself. */
ALX_MUST_USE enum alx_code conf_resolve(struct conf *conf, const struct conf_entry *entry,
                                        struct conf_value **out_value, struct alx_error *err);

/* Defaults of this machine (machine.c). */
int64_t machine_sum(const struct conf_sum *sum);
/* "user.home", "user.name", "host.name" and the table's "@..." defaults; NULL: no such name.
 * The text is written into @out (PATH_MAX). */
const char *machine_text(const char *name, char *out, size_t out_bytes);

/* Called for each entry, in order; @line is where it begins. Texts live for the call. */
typedef enum alx_code (*properties_entry_fn)(void *context, const char *key, const char *value,
                                             unsigned line, struct alx_error *err);
/* Parse text in the format of java.util.Properties: comments (# !), '=' ':' or blanks between key
 * and value, '\' continues a line and escapes, \uXXXX becomes UTF-8.
 * INVALID_ARGUMENT: a key or value over its limit, a NUL, a malformed \u; the message begins with
 * "line N: ". Stops at the first error of @entry. */
ALX_MUST_USE enum alx_code properties_parse(const char *text, size_t bytes,
                                            properties_entry_fn entry, void *context,
                                            struct alx_error *err);
/* The same for a file of at most CONF_FILE_BYTES_MAX. NOT_FOUND: it does not exist. Errors of the
 * format begin with "path:N: ". */
ALX_MUST_USE enum alx_code properties_read_file(const char *path, properties_entry_fn entry,
                                                void *context, struct alx_error *err);

/* The environment: @set for each variable that stands for a property (with the variable's name as
 * @origin), then for each -Dkey=value in ALLUXIO_JAVA_OPTS and the options of this program's role.
 */
typedef enum alx_code (*environment_set_fn)(void *context, const char *key, const char *value,
                                            enum conf_source source, const char *origin,
                                            struct alx_error *err);
ALX_MUST_USE enum alx_code environment_read(environment_set_fn set, void *context,
                                            struct alx_error *err);

#endif
