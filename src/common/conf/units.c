#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/chars.h"
#include "common/conf/conf_internal.h"

struct unit {
    const char *suffix;
    int64_t factor;
};

/* All are powers of 1024, as in Alluxio. In Kubernetes only "Gi" is; its "G" is 10^9. */
static const struct unit byte_units[] = {
    {"", 1},           {"b", 1},           {"k", 1ll << 10}, {"kb", 1ll << 10},
    {"ki", 1ll << 10}, {"kib", 1ll << 10}, {"m", 1ll << 20}, {"mb", 1ll << 20},
    {"mi", 1ll << 20}, {"mib", 1ll << 20}, {"g", 1ll << 30}, {"gb", 1ll << 30},
    {"gi", 1ll << 30}, {"gib", 1ll << 30}, {"t", 1ll << 40}, {"tb", 1ll << 40},
    {"ti", 1ll << 40}, {"tib", 1ll << 40}, {"p", 1ll << 50}, {"pb", 1ll << 50},
    {"pi", 1ll << 50}, {"pib", 1ll << 50}, {NULL, 0},
};

static const struct unit time_units[] = {
    {"", 1},          {"ms", 1},         {"millisecond", 1}, {"s", 1000},       {"sec", 1000},
    {"second", 1000}, {"m", 60000},      {"min", 60000},     {"minute", 60000}, {"h", 3600000},
    {"hr", 3600000},  {"hour", 3600000}, {"d", 86400000},    {"day", 86400000}, {NULL, 0},
};

static const struct unit *find_unit(const struct unit *units, const char *suffix, size_t bytes)
{
    for (; units->suffix != NULL; units++) {
        if (strlen(units->suffix) == bytes && strncasecmp(units->suffix, suffix, bytes) == 0) {
            return units;
        }
    }
    return NULL;
}

/* -?digits[.digits] blanks? unit, with blanks around it. False: another form or out of range. */
static bool parse_quantity(const char *text, const struct unit *units, int64_t *out)
{
    const char *at = text + strspn(text, " \t");
    const char *number = at;
    bool fraction = false;
    size_t digits = 0;

    at += *at == '-';
    for (; isdigit((unsigned char)*at) || (*at == '.' && !fraction); at++) {
        fraction = fraction || *at == '.';
        digits += *at != '.';
    }
    if (digits == 0) {
        return false;
    }
    const char *suffix = at + strspn(at, " \t");
    const struct unit *unit =
        find_unit(units, suffix, chars_trim_end(suffix, strlen(suffix), " \t"));

    if (unit == NULL) {
        return false;
    }
    if (fraction) {
        double value = strtod(number, NULL) * (double)unit->factor;

        if (!(fabs(value) < 9.2e18)) {
            return false;
        }
        *out = (int64_t)value;
        return true;
    }
    errno = 0;
    long long value = strtoll(number, NULL, 10);
    int64_t result;

    if (errno != 0 || __builtin_mul_overflow((int64_t)value, unit->factor, &result)) {
        return false;
    }
    *out = result;
    return true;
}

enum alx_code conf_parse_bytes(const char *text, int64_t *out, struct alx_error *err)
{
    if (!parse_quantity(text, byte_units, out)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "\"%s\" is not a size: write a number and B, KB, MB, GB, TB or PB "
                        "(or Ki, Mi, Gi, Ti, Pi)",
                        text);
    }
    return ALX_OK;
}

enum alx_code conf_parse_ms(const char *text, int64_t *out, struct alx_error *err)
{
    if (!parse_quantity(text, time_units, out)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "\"%s\" is not a duration: write a number and ms, s, min, h or d", text);
    }
    return ALX_OK;
}
