// libs: alx_conf
/* Fuzz the site properties parser. Any input must yield entries or an error. */
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/conf/conf_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static enum alx_code check_entry(void *context, const char *key, const char *value, unsigned line,
                                 struct alx_error *err)
{
    int64_t number;

    (void)context;
    ALX_ASSERT(strlen(key) <= CONF_KEY_BYTES_MAX && strlen(value) <= CONF_VALUE_BYTES_MAX);
    ALX_ASSERT(line > 0);
    (void)conf_property_find(key);
    (void)conf_nearest_key(key);
    if (conf_parse_bytes(value, &number, err) == ALX_OK ||
        conf_parse_ms(value, &number, err) == ALX_OK) {
        alx_error_clear(err);
    }
    return ALX_OK;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct alx_error err = {0};
    enum alx_code code = properties_parse((const char *)data, size, check_entry, NULL, &err);

    ALX_ASSERT(code == ALX_OK || code == ALX_INVALID_ARGUMENT);
    return 0;
}
