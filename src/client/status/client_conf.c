#include "client/status/client_conf.h"

#include <stdlib.h>

#include "common/rpc/client/client.h"

struct alx_conf {
    struct conf *conf;
    bool owned; /* created by alx_conf_new(), and freed with this struct */
};

static struct alx_conf *new_conf(struct conf *conf, bool owned)
{
    struct alx_conf *result = malloc(sizeof(*result));

    if (result != NULL) {
        *result = (struct alx_conf){conf, owned};
    }
    return result;
}

struct alx_conf *alx_conf_wrap(struct conf *conf)
{
    return new_conf(conf, false);
}

struct conf *alx_conf_unwrap(struct alx_conf *conf)
{
    return conf->conf;
}

enum alx_code client_conf_check(const struct conf *conf, struct alx_error *err)
{
    return rpc_client_check_conf(conf, err);
}

enum alx_code alx_conf_new(const char *conf_dir, const char *const *overrides,
                           size_t override_count, struct alx_conf **out_conf, struct alx_error *err)
{
    struct conf_args args = {.conf_dir = conf_dir, .override_count = override_count};
    struct conf *conf = NULL;
    enum alx_code code;

    if (args.conf_dir == NULL) {
        args.conf_dir = getenv("ALLUXIO_CONF_DIR");
    }
    /* conf_load() only reads the strings. The field is not const because some programs own
     * theirs. */
    args.overrides = (const char **)(uintptr_t)overrides;
    code = conf_load(&args, &conf, err);
    if (code != ALX_OK) {
        return code;
    }
    *out_conf = new_conf(conf, true);
    if (*out_conf == NULL) {
        conf_free(conf);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "configuration: out of memory");
    }
    return ALX_OK;
}

void alx_conf_free(struct alx_conf *conf)
{
    if (conf != NULL) {
        if (conf->owned) {
            conf_free(conf->conf);
        }
        free(conf);
    }
}
