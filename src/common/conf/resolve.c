/* Resolves raw text to a value: substitutes ${x}, then parses by the row's type. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/chars.h"
#include "common/conf/conf_internal.h"

/* Real files nest references three deep. The replacement limit stops exponential expansion such as
 * a=${b}${b}, b=${c}${c}, ... */
#define DEPTH_MAX 32
#define REPLACEMENTS_MAX 4096

struct substitution {
    struct conf *conf;
    struct buf out;
    unsigned depth, replacements;
    struct alx_error *err;
};

const struct conf_raw *conf_effective_raw(const struct conf_entry *entry,
                                          enum conf_source *out_source)
{
    enum conf_source source = CONF_SOURCE_RUNTIME;

    while (source > CONF_SOURCE_DEFAULT && entry->raw[source].text == NULL) {
        source--;
    }
    *out_source = source;
    return &entry->raw[source];
}

static const char *effective_text(const struct conf *conf, const char *key)
{
    const struct conf_entry *entry = conf_find_entry(conf, key);
    enum conf_source source;

    return entry != NULL ? conf_effective_raw(entry, &source)->text : NULL;
}

/* Return the value of ${name}: a property, else a machine fact. NULL leaves the text as is. */
static const char *lookup(const struct conf *conf, const char *name, char *out, size_t out_bytes)
{
    const char *text = effective_text(conf, name);

    if (text != NULL || name[0] == '@') {
        return text;
    }
    if (strcmp(name, "host.name") == 0) {
        const char *by_address = effective_text(conf, CONF_ALLUXIO_NETWORK_IP_ADDRESS_USED);

        if (by_address != NULL && strcasecmp(by_address, "true") == 0) {
            name = "@host.address";
        }
    }
    return machine_text(name, out, out_bytes);
}

static enum alx_code substitute(struct substitution *sub, const char *text)
{
    char machine[PATH_MAX], name[CONF_KEY_BYTES_MAX + 1];
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && *text != '\0') {
        const char *open = strstr(text, "${");
        const char *close = open != NULL ? strchr(open, '}') : NULL;
        const char *found = NULL;
        size_t plain = close == NULL ? strlen(text) : (size_t)(open - text);

        if (close != NULL && (size_t)(close - open - 2) <= CONF_KEY_BYTES_MAX) {
            (void)snprintf(name, sizeof(name), "%.*s", (int)(close - open - 2), open + 2);
            found = lookup(sub->conf, name, machine, sizeof(machine));
        }
        if (close != NULL && found == NULL) {
            plain = (size_t)(close + 1 - text); /* undefined: stays as it is written */
        }
        if (!buf_append(&sub->out, text, plain)) {
            return conf_out_of_memory(sub->err);
        }
        text += plain;
        if (found != NULL) {
            if (sub->depth == DEPTH_MAX || ++sub->replacements > REPLACEMENTS_MAX) {
                return alx_fail(sub->err, ALX_INVALID_ARGUMENT, "${%s} refers back to itself",
                                name);
            }
            sub->depth++;
            code = substitute(sub, found);
            sub->depth--;
            text = close + 1;
        }
        if (code == ALX_OK && sub->out.length_bytes > CONF_VALUE_BYTES_MAX) {
            return alx_fail(sub->err, ALX_INVALID_ARGUMENT, "longer than %u bytes",
                            CONF_VALUE_BYTES_MAX);
        }
    }
    return code;
}

static enum alx_code parse_integer(const struct conf_property *row, const char *text, int64_t *out,
                                   struct alx_error *err)
{
    size_t name_bytes = strlen(row->name);
    int64_t lowest = INT64_MIN, highest = INT64_MAX;
    char *end;

    if (row->type == CONF_TYPE_INT) {
        bool port = name_bytes > 5 && strcmp(row->name + name_bytes - 5, ".port") == 0;

        lowest = port ? 0 : INT32_MIN;
        highest = port ? UINT16_MAX : INT32_MAX;
    }
    errno = 0;
    long long value = strtoll(text, &end, 10);

    if (errno != 0 || end == text || *end != '\0' || value < lowest || value > highest) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "\"%s\" is not an integer from %" PRId64 " to %" PRId64, text, lowest,
                        highest);
    }
    *out = value;
    return ALX_OK;
}

static enum alx_code parse_double(const char *text, double *out, struct alx_error *err)
{
    char *end;
    double value = strtod(text, &end);

    if (end == text || *end != '\0' || !isfinite(value)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "\"%s\" is not a number", text);
    }
    *out = value;
    return ALX_OK;
}

const char *conf_known_class(const struct conf_property *row, const char *text)
{
    const char *dot = strrchr(text, '.');
    const char *const *name = row->enum_values;

    while (*name != NULL && strcmp(*name, dot != NULL ? dot + 1 : text) != 0) {
        name++;
    }
    return *name;
}

static enum alx_code parse_enum(const struct conf_property *row, const char **text,
                                struct alx_error *err)
{
    char allowed[384] = "";
    size_t used = 0;

    for (const char *const *value = row->enum_values; *value != NULL; value++) {
        if (strcasecmp(*value, *text) == 0) {
            *text = *value;
            return ALX_OK;
        }
        if (used < sizeof(allowed)) {
            used += (size_t)snprintf(allowed + used, sizeof(allowed) - used, "%s%s",
                                     used > 0 ? ", " : "", *value);
        }
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT, "\"%s\" is not one of %s", *text, allowed);
}

/* Elements are trimmed, empty ones left out. */
static enum alx_code parse_list(struct arena *arena, const char *text, struct conf_value *value,
                                struct alx_error *err)
{
    size_t commas = 0, count = 0;

    for (const char *at = text; *at != '\0'; at++) {
        commas += *at == ',';
    }
    const char **list = arena_alloc(arena, (commas + 2) * sizeof(*list));

    if (list == NULL) {
        return conf_out_of_memory(err);
    }
    for (const char *at = text; *at != '\0';) {
        const char *begin = at + strspn(at, " \t\n");
        size_t bytes = strcspn(begin, ",");

        at = begin + bytes + (begin[bytes] == ',');
        bytes = chars_trim_end(begin, bytes, " \t\n");
        if (bytes > 0 && (list[count++] = arena_strndup(arena, begin, bytes)) == NULL) {
            return conf_out_of_memory(err);
        }
    }
    list[count] = NULL;
    value->list = list;
    value->list_count = count;
    return ALX_OK;
}

static enum alx_code parse_value(struct arena *arena, const struct conf_property *row,
                                 struct conf_value *value, struct alx_error *err)
{
    const char *text = value->text;

    switch (row->type) {
    case CONF_TYPE_STRING:
        return ALX_OK;
    case CONF_TYPE_LIST:
        return parse_list(arena, text, value, err);
    case CONF_TYPE_BOOL:
        value->flag = strcasecmp(text, "true") == 0;
        return value->flag || strcasecmp(text, "false") == 0
                   ? ALX_OK
                   : alx_fail(err, ALX_INVALID_ARGUMENT, "\"%s\" is neither true nor false", text);
    case CONF_TYPE_INT:
    case CONF_TYPE_LONG:
        return parse_integer(row, text, &value->number, err);
    case CONF_TYPE_DOUBLE:
        return parse_double(text, &value->real, err);
    case CONF_TYPE_BYTES:
        return conf_parse_bytes(text, &value->number, err);
    case CONF_TYPE_DURATION:
        return conf_parse_ms(text, &value->number, err);
    case CONF_TYPE_ENUM:
        return parse_enum(row, &value->text, err);
    case CONF_TYPE_CLASS:
        /* A package other than Alluxio's means a site's custom class. Any other unknown name is a
         * typo. */
        return text[0] == '\0' || conf_known_class(row, text) != NULL ||
                       (strchr(text, '.') != NULL && strncmp(text, "alluxio.", 8) != 0)
                   ? ALX_OK
                   : parse_enum(row, &text, err);
    }
    __builtin_unreachable();
}

static const char *source_text(struct arena *arena, const char *key, enum conf_source source,
                               const struct conf_raw *raw)
{
    static const char *const names[CONF_SOURCE_COUNT] = {
        "DEFAULT",        "CLUSTER_DEFAULT", "SITE_PROPERTY", "ENVIRONMENT",
        "CLUSTER_UPDATE", "SYSTEM_PROPERTY", "RUNTIME"};
    const char *starting = source == CONF_SOURCE_CLUSTER_UPDATE ? conf_starting(key) : NULL;

    if (starting != NULL) {
        return arena_printf(arena, "%s (%s apply it at startup)", names[source], starting);
    }
    return raw->origin == NULL ? names[source]
                               : arena_printf(arena, "%s (%s)", names[source], raw->origin);
}

static enum alx_code wrap_with_origin(struct alx_error *err, const struct conf_entry *entry,
                                      const struct conf_raw *raw)
{
    if (raw->line > 0) {
        return alx_wrap(err, "%s:%u: %s", raw->origin, raw->line, entry->name);
    }
    return raw->origin != NULL ? alx_wrap(err, "%s: %s", raw->origin, entry->name)
                               : alx_wrap(err, "%s", entry->name);
}

/* Fill in an unset value. Numbers are -1, which is neither a valid size nor a valid time. */
static void fill_unset(const struct conf_property *row, struct conf_value *value)
{
    static const char *const empty[] = {NULL};

    value->list = empty;
    if (row != NULL && row->type == CONF_TYPE_DOUBLE) {
        value->real = -1;
    } else if (row != NULL && row->type == CONF_TYPE_BOOL) {
        value->flag = false;
    } else {
        value->number = -1;
    }
}

enum alx_code conf_resolve(struct conf *conf, const struct conf_entry *entry,
                           struct conf_value **out_value, struct alx_error *err)
{
    struct conf_value *value = arena_zalloc(conf->arena, sizeof(*value));
    enum conf_source source;
    const struct conf_raw *raw = conf_effective_raw(entry, &source);
    struct substitution sub = {.conf = conf, .err = err};
    enum alx_code code = ALX_OK;

    if (value == NULL ||
        (value->source_text = source_text(conf->arena, entry->name, source, raw)) == NULL) {
        return conf_out_of_memory(err);
    }
    value->source = source;
    fill_unset(entry->row, value);
    value->text = raw->text;
    if (raw->text != NULL && strstr(raw->text, "${") != NULL) {
        code = substitute(&sub, raw->text);
        const char *text = code == ALX_OK ? buf_text(&sub.out) : NULL;

        value->text = text != NULL ? arena_strdup(conf->arena, text) : NULL;
        buf_deinit(&sub.out);
        if (code == ALX_OK && value->text == NULL) {
            return conf_out_of_memory(err);
        }
    }
    if (code == ALX_OK && value->source == CONF_SOURCE_DEFAULT && value->text != NULL &&
        strstr(value->text, "${") != NULL) {
        value->text = NULL; /* the default refers to an unset property, so it is unset too */
    }
    if (code == ALX_OK && value->text != NULL && entry->row != NULL) {
        code = parse_value(conf->arena, entry->row, value, err);
    }
    if (code != ALX_OK) {
        (void)wrap_with_origin(err, entry, raw);
        return code;
    }
    *out_value = value;
    return ALX_OK;
}
