/* Table-driven options. params_parse() finds the row of each option, and set_value() validates its
 * value. */
#include "stress/params.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/nearest.h"
#include "common/conf/conf.h"

/* Return the next word of a list delimited by @separator and advance *at, or return NULL at the
 * end. */
static const char *next_word(const char **at, char separator, size_t *out_bytes)
{
    const char *word = *at;

    if (*word == '\0') {
        return NULL;
    }
    *out_bytes = strcspn(word, (const char[]){separator, '\0'});
    *at = word + *out_bytes;
    *at += **at == separator;
    return word;
}

static bool parse_count(const char *text, int64_t min, int64_t *out)
{
    char *end;

    errno = 0;
    *out = strtoll(text, &end, 10);
    return end != text && *end == '\0' && errno == 0 && *out >= min;
}

/* Parse a value of kind COUNT, NUMBER, BYTES or MS. */
static bool parse_number(enum param_kind kind, const char *text, int64_t *out)
{
    struct alx_error ignored; /* set_value() has its own message */

    if (kind == PARAM_BYTES || kind == PARAM_MS) {
        enum alx_code code = kind == PARAM_MS ? conf_parse_ms(text, out, &ignored)
                                              : conf_parse_bytes(text, out, &ignored);

        return code == ALX_OK && *out >= 0;
    }
    ALX_ASSERT(kind == PARAM_COUNT || kind == PARAM_NUMBER);
    return parse_count(text, kind == PARAM_COUNT ? 0 : INT64_MIN, out);
}

static bool are_counts(const char *text)
{
    const char *at = text, *word;
    char one[24];
    int64_t number;
    size_t bytes;

    while ((word = next_word(&at, ',', &bytes)) != NULL) {
        (void)snprintf(one, sizeof(one), "%.*s", (int)bytes, word);
        if (bytes >= sizeof(one) || !parse_count(one, 1, &number)) {
            return false;
        }
    }
    return *text != '\0' && text[strlen(text) - 1] != ',';
}

const char *const param_tier_names[PARAM_TIERS_MAX] = {"MEM", "SSD", "HDD"};

static bool are_tiers(const char *text)
{
    const char *word;
    char one[1024];
    size_t bytes, count = 0;

    while ((word = next_word(&text, ';', &bytes)) != NULL) {
        (void)snprintf(one, sizeof(one), "%.*s", (int)bytes, word);
        if (bytes >= sizeof(one) || !are_counts(one) || ++count > PARAM_TIERS_MAX) {
            return false;
        }
    }
    return count > 0;
}

/* Return the choice as the shape spells it, or NULL if there is no such choice. */
static const char *find_choice(const struct param *param, const char *text, size_t *out_bytes)
{
    const char *at = param->shape + 1, *word;

    while ((word = next_word(&at, '|', out_bytes)) != NULL) {
        if (strlen(text) == *out_bytes && strncasecmp(word, text, *out_bytes) == 0) {
            return word;
        }
    }
    return NULL;
}

static enum alx_code set_value(struct params *params, const struct param *param, const char *value,
                               struct alx_error *err)
{
    char **place = &params->values[param - params->all];
    size_t bytes = strlen(value);
    int64_t number;
    bool fits = true;

    switch (param->kind) {
    case PARAM_COUNT:
    case PARAM_NUMBER:
    case PARAM_BYTES:
    case PARAM_MS:
        fits = parse_number(param->kind, value, &number);
        break;
    case PARAM_COUNTS:
        fits = are_counts(value);
        break;
    case PARAM_TIERS:
        fits = are_tiers(value);
        break;
    case PARAM_CHOICE:
    case PARAM_WORD:
        value = find_choice(param, value, &bytes);
        fits = value != NULL;
        break;
    case PARAM_PAIRS:
    case PARAM_FILES:
        fits = params->pair_count < PARAM_PAIRS_MAX &&
               (param->kind == PARAM_FILES || strchr(value, '=') != NULL);
        if (fits) {
            params->pairs[params->pair_count++] = value;
        }
        break;
    case PARAM_TEXT:
    case PARAM_URI:
    case PARAM_SWITCH:
    case PARAM_IDLE:
        break;
    }
    if (!fits) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--%s takes %s", param->flag,
                        param->kind == PARAM_BYTES ? "a size such as 64k"
                        : param->kind == PARAM_MS  ? "a duration such as 30s"
                                                   : param->shape + 1);
    }
    free(*place);
    *place = strndup(value, bytes);
    return *place != NULL ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

static const struct param *find_param(const struct params *params, const char *flag, size_t bytes)
{
    for (size_t i = 0; i < params->count; i++) {
        if (strlen(params->all[i].flag) == bytes &&
            strncmp(params->all[i].flag, flag, bytes) == 0) {
            return &params->all[i];
        }
    }
    return NULL;
}

static enum alx_code fail_unknown(const char *flag, struct params *const *sets, size_t set_count,
                                  struct alx_error *err)
{
    const char *name = flag + strspn(flag, "-");
    struct nearest nearest;

    if (name == flag) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "'%s' is not an option", flag);
    }
    nearest_begin(&nearest, name);
    for (size_t s = 0; s < set_count; s++) {
        for (size_t i = 0; i < sets[s]->count; i++) {
            nearest_try(&nearest, sets[s]->all[i].flag);
        }
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT, "unknown option: %s%s%s%s", flag,
                    nearest.found != NULL ? ". Did you mean --" : "",
                    nearest.found != NULL ? nearest.found : "", nearest.found != NULL ? "?" : "");
}

static enum alx_code set_initial(struct params *params, struct alx_error *err)
{
    ALX_ASSERT(params->count <= PARAMS_MAX);
    for (size_t i = 0; i < params->count; i++) {
        if (params->all[i].initial != NULL &&
            set_value(params, &params->all[i], params->all[i].initial, err) != ALX_OK) {
            return err->code;
        }
    }
    return ALX_OK;
}

static enum alx_code check_given(const struct params *params, struct alx_error *err)
{
    for (size_t i = 0; i < params->count; i++) {
        const struct param *param = &params->all[i];

        if (params->values[i] == NULL && (param->kind == PARAM_CHOICE || param->kind == PARAM_URI ||
                                          param->kind == PARAM_FILES)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "--%s%s is missing", param->flag,
                            param->shape);
        }
    }
    return ALX_OK;
}

enum alx_code params_parse(int argc, char **argv, struct params *const *sets, size_t set_count,
                           struct alx_error *err)
{
    for (size_t s = 0; s < set_count; s++) {
        if (set_initial(sets[s], err) != ALX_OK) {
            return err->code;
        }
    }
    for (int i = 1; i < argc; i++) {
        const char *name = argv[i] + strspn(argv[i], "-");
        const char *value = strchr(name, '=');
        size_t bytes = value != NULL ? (size_t)(value - name) : strlen(name);
        const struct param *param = NULL;
        size_t s = 0;

        while (s < set_count && (param = find_param(sets[s], name, bytes)) == NULL) {
            s++;
        }
        if (param == NULL || name == argv[i]) {
            return fail_unknown(argv[i], sets, set_count, err);
        }
        if (param->shape[0] == '\0') {
            if (value != NULL) {
                return alx_fail(err, ALX_INVALID_ARGUMENT, "--%s takes no value", param->flag);
            }
            value = "=true";
        } else if (value == NULL && i + 1 == argc) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "--%s takes %s", param->flag,
                            param->shape + 1);
        }
        if (set_value(sets[s], param, value != NULL ? value + 1 : argv[++i], err) != ALX_OK) {
            return err->code;
        }
    }
    for (size_t s = 0; s < set_count; s++) {
        if (check_given(sets[s], err) != ALX_OK) {
            return err->code;
        }
    }
    return ALX_OK;
}

void params_free(struct params *params)
{
    for (size_t i = 0; i < params->count; i++) {
        free(params->values[i]);
        params->values[i] = NULL;
    }
}

bool params_knows(const struct params *params, const char *flag)
{
    return find_param(params, flag, strlen(flag)) != NULL;
}

static size_t index_of(const struct params *params, const char *flag)
{
    const struct param *param = find_param(params, flag, strlen(flag));

    ALX_ASSERT(param != NULL);
    return (size_t)(param - params->all);
}

enum alx_code params_set(struct params *params, const char *flag, const char *value,
                         struct alx_error *err)
{
    return set_value(params, &params->all[index_of(params, flag)], value, err);
}

const char *params_text(const struct params *params, const char *flag)
{
    return params->values[index_of(params, flag)];
}

int64_t params_number(const struct params *params, const char *flag)
{
    size_t i = index_of(params, flag);
    int64_t number = 0;

    ALX_ASSERT(params->values[i] != NULL);
    (void)parse_number(params->all[i].kind, params->values[i], &number); /* validated when set */
    return number;
}

bool params_has(const struct params *params, const char *flag)
{
    return params_text(params, flag) != NULL;
}

bool params_is(const struct params *params, const char *flag, const char *choice)
{
    const char *value = params_text(params, flag);

    return value != NULL && strcmp(value, choice) == 0;
}

size_t params_numbers(const struct params *params, const char *flag, int64_t *out, size_t max)
{
    const char *at = params_text(params, flag), *word;
    size_t count = 0, bytes;

    while (count < max && (word = next_word(&at, ',', &bytes)) != NULL) {
        out[count++] = strtoll(word, NULL, 10);
    }
    return count;
}

void params_tiers(const struct params *params, const char *flag, int64_t out[PARAM_TIERS_MAX])
{
    const char *at = params_text(params, flag);

    memset(out, 0, PARAM_TIERS_MAX * sizeof(*out));
    for (size_t tier = 0; *at != '\0'; at += *at != '\0') {
        char *end;

        out[tier] += strtoll(at, &end, 10);
        tier += *end == ';'; /* validated by are_tiers() */
        at = end;
    }
}

/* --- The result --- */

/* Convert "CreateFile" to "CREATE_FILE". */
static json_t *enum_json(const char *text)
{
    char out[128];
    size_t used = 0;

    for (size_t i = 0; text[i] != '\0' && used + 2 < sizeof(out); i++) {
        if (i > 0 && isupper((unsigned char)text[i]) && islower((unsigned char)text[i - 1])) {
            out[used++] = '_';
        }
        out[used++] = (char)toupper((unsigned char)text[i]);
    }
    return json_stringn(out, used);
}

/* Convert the validated counts at *at, and advance it to the next tier or the end. */
static json_t *counts_json(const char **at)
{
    json_t *list = json_array();
    char *end;

    do {
        json_array_append_new(list, json_integer(strtoll(*at, &end, 10)));
        *at = end + (*end != '\0');
    } while (*end == ',');
    return list;
}

static json_t *tiers_json(const char *text)
{
    json_t *tiers = json_object();

    for (size_t i = 0; i < PARAM_TIERS_MAX && *text != '\0'; i++) {
        json_object_set_new(tiers, param_tier_names[i], counts_json(&text));
    }
    return tiers;
}

static json_t *pairs_json(const struct params *params)
{
    json_t *pairs = json_object();

    for (size_t i = 0; i < params->pair_count; i++) {
        const char *value = strchr(params->pairs[i], '=');

        json_object_setn_new_nocheck(pairs, params->pairs[i], (size_t)(value - params->pairs[i]),
                                     json_string(value + 1));
    }
    return pairs;
}

static json_t *value_json(const struct params *params, size_t i)
{
    const char *value = params->values[i];

    switch (params->all[i].kind) {
    case PARAM_SWITCH:
        return json_boolean(value != NULL);
    case PARAM_PAIRS:
        return pairs_json(params);
    case PARAM_FILES:
    case PARAM_IDLE:
        return json_array();
    case PARAM_COUNT:
    case PARAM_NUMBER:
        return value != NULL ? json_integer(strtoll(value, NULL, 10)) : json_null();
    case PARAM_COUNTS:
        return counts_json(&value);
    case PARAM_TIERS:
        return tiers_json(value);
    case PARAM_CHOICE:
        return value != NULL ? enum_json(value) : json_null();
    case PARAM_TEXT:
    case PARAM_URI:
    case PARAM_BYTES:
    case PARAM_MS:
    case PARAM_WORD:
        break;
    }
    return value != NULL ? json_string(value) : json_null();
}

json_t *params_json(const struct params *params, const char *class_name)
{
    json_t *json = json_object();

    if (class_name != NULL) {
        json_object_set_new(json, "className", json_string(class_name));
    }
    for (size_t i = 0; i < params->count; i++) {
        if (params->all[i].member != NULL) {
            json_object_set_new(json, params->all[i].member, value_json(params, i));
        }
    }
    return json;
}
