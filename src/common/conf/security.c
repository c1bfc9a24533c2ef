#include "common/conf/security.h"

#include <string.h>
#include <strings.h>

#include "common/conf/conf_internal.h"

static const struct {
    const char *key;
    const char *supported[3]; /* values; ends with NULL */
    const char *remedy;
} settings[] = {
    {CONF_ALLUXIO_NETWORK_TLS_ENABLED,
     {"false"},
     "all traffic would be unencrypted; remove it, and protect the network by other means"},
    {CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE,
     {"SIMPLE", "NOSASL"},
     "user names would not be verified; set it to SIMPLE or NOSASL"},
    {CONF_ALLUXIO_HADOOP_SECURITY_AUTHENTICATION,
     {"SIMPLE"},
     "HDFS would be accessed without Kerberos; remove it, and use a delegation token "
     "(" CONF_ALLUXD_UNDERFS_HDFS_TOKEN ")"},
};

/* An unknown key below these is misspelt, or turns on a feature of another edition of Alluxio. */
static const char *const families[] = {"alluxio.security.", "alluxio.network.tls."};

static bool is_among(const char *value, const char *const *values)
{
    while (*values != NULL && strcasecmp(*values, value) != 0) {
        values++;
    }
    return *values != NULL;
}

enum alx_code conf_check_security_setting(const char *key, const char *value, struct alx_error *err)
{
    const struct conf_property *row = conf_property_find(key);
    const char *option = row != NULL ? table_mount_option(row, key) : NULL;

    if (value == NULL || value[0] == '\0') {
        return ALX_OK;
    }
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        if (strcmp(settings[i].key, option != NULL ? option : key) == 0 &&
            !is_among(value, settings[i].supported)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%.150s=%.50s is not implemented: %s", key,
                            value, settings[i].remedy);
        }
    }
    for (size_t i = 0; row == NULL && i < sizeof(families) / sizeof(families[0]); i++) {
        if (strncmp(key, families[i], strlen(families[i])) == 0 &&
            strcasecmp(value, "false") != 0) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "%.200s is an unknown security setting and would be ignored: correct "
                            "or remove it",
                            key);
        }
    }
    return ALX_OK;
}

struct checking {
    enum alx_code code;
    struct alx_error *err;
};

static void check_setting(void *context, const char *key, const char *value, const char *source)
{
    struct checking *checking = context;

    (void)source;
    if (checking->code == ALX_OK) {
        checking->code = conf_check_security_setting(key, value, checking->err);
    }
}

enum alx_code conf_check_security(const struct conf *conf, struct alx_error *err)
{
    struct checking checking = {.code = ALX_OK, .err = err};

    /* Check these directly: conf_for_each() visits nothing if out of memory. */
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        check_setting(&checking, settings[i].key, conf_string(conf, settings[i].key), NULL);
    }
    conf_for_each(conf, false, check_setting, &checking);
    return checking.code;
}
