/* The options of a benchmark. One table generates the parser, the usage, the help, and the
 * "parameters" of the result, which have Alluxio's names.
 *
 *     #define X_PARAMS(P) P(COUNT, "threads", "=<n>", "mThreads", "256", "number of threads")
 *     static const struct param x_params[] = {X_PARAMS(PARAM_ROW)};
 *     const char x_usage[] = "x" X_PARAMS(PARAM_USAGE); */
#ifndef ALX_STRESS_PARAMS_H
#define ALX_STRESS_PARAMS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

enum param_kind {
    PARAM_TEXT,
    PARAM_URI,    /* text, required */
    PARAM_COUNT,  /* an integer >= 0 */
    PARAM_NUMBER, /* any integer */
    PARAM_COUNTS, /* comma-separated integers >= 1 */
    PARAM_SWITCH, /* takes no value */
    PARAM_BYTES,  /* "64k" */
    PARAM_MS,     /* "30s" */
    /* One of the shape's words, case-insensitive; required unless it has an initial value. The
     * result shows it as an enum constant: CREATE_FILE. */
    PARAM_CHOICE,
    PARAM_WORD,  /* like CHOICE, but shown in the result as written */
    PARAM_TIERS, /* "100,200;300": COUNTS for up to three tiers, fastest first */
    PARAM_PAIRS, /* key=value; may be repeated */
    PARAM_FILES, /* file names; required, may be repeated */
    PARAM_IDLE,  /* Java only: accepted and ignored */
};

struct param {
    enum param_kind kind;
    const char *flag;    /* without its dashes */
    const char *shape;   /* "", or the value's syntax: "=<n>", "=READ|WRITE" */
    const char *member;  /* JSON key in the result */
    const char *initial; /* NULL: none */
};
#define PARAM_ROW(kind, flag, shape, member, initial, help)                                        \
    {PARAM_##kind, flag, shape, member, initial},
#define PARAM_USAGE(kind, flag, shape, member, initial, help) " [--" flag shape "]"
#define PARAM_HELP(kind, flag, shape, member, initial, help) "\n            --" flag ": " help

#define PARAMS_MAX 32u
#define PARAM_PAIRS_MAX 64u
struct params {
    const struct param *all;
    size_t count;
    char *values[PARAMS_MAX];           /* owned; NULL: none */
    const char *pairs[PARAM_PAIRS_MAX]; /* values of PAIRS or FILES */
    size_t pair_count;
};

/* Parse the arguments after argv[0] into @sets, which borrow @argv. INVALID_ARGUMENT: unknown
 * option or invalid value. Free the sets even after a failure. */
ALX_MUST_USE enum alx_code params_parse(int argc, char **argv, struct params *const *sets,
                                        size_t set_count, struct alx_error *err);
void params_free(struct params *params);

/* Set @flag as if it had been given. */
ALX_MUST_USE enum alx_code params_set(struct params *params, const char *flag, const char *value,
                                      struct alx_error *err);
/* Return true if the table has @flag. */
bool params_knows(const struct params *params, const char *flag);
/* Get a value by its flag, which must be in the table and of a matching kind. */
const char *params_text(const struct params *params, const char *flag); /* NULL: none */
int64_t params_number(const struct params *params, const char *flag); /* COUNT, NUMBER, BYTES, MS */
/* Get up to @max values of a COUNTS option, and return their number. */
size_t params_numbers(const struct params *params, const char *flag, int64_t *out, size_t max);
/* params_tiers() gets the sum for each tier of a TIERS option; 0 for omitted tiers. */
#define PARAM_TIERS_MAX 3u
extern const char *const param_tier_names[PARAM_TIERS_MAX]; /* "MEM" ... */
void params_tiers(const struct params *params, const char *flag, int64_t out[PARAM_TIERS_MAX]);
bool params_has(const struct params *params, const char *flag); /* SWITCH */
bool params_is(const struct params *params, const char *flag, const char *choice);
/* Return the parameters in Alluxio's JSON format, or NULL if out of memory. The caller owns
 * them. */
json_t *params_json(const struct params *params, const char *class_name);

#endif
