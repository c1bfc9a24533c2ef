/* Fixture: a directory with a site file, and an environment without Alluxio's variables. */
#ifndef ALX_TEST_CONF_FIXTURE_H
#define ALX_TEST_CONF_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/log.h"
#include "common/conf/conf.h"

static char conf_dir[64];
static char site_path[128];

static int set_up_dir(void **state)
{
    static const char *const variables[] = {
        "ALLUXIO_HOME",          "ALLUXIO_CONF_DIR",           "ALLUXIO_LOGS_DIR",
        "ALLUXIO_RAM_FOLDER",    "ALLUXIO_MASTER_HOSTNAME",    "ALLUXIO_JAVA_OPTS",
        "ALLUXIO_USER_LOGS_DIR", "ALLUXIO_WORKER_MEMORY_SIZE", "ALLUXIO_UNDERFS_ADDRESS",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
        (void)unsetenv(variables[i]);
    }
    (void)strcpy(conf_dir, "/tmp/alx-conf-XXXXXX");
    if (mkdtemp(conf_dir) == NULL) {
        return -1;
    }
    (void)snprintf(site_path, sizeof(site_path), "%s/alluxio-site.properties", conf_dir);
    return 0;
}

static int tear_down_dir(void **state)
{
    (void)state;
    (void)unlink(site_path);
    return rmdir(conf_dir);
}

static void write_site(const char *text)
{
    FILE *file = fopen(site_path, "we");

    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, strlen(text), file), strlen(text));
    assert_int_equal(fclose(file), 0);
}

/* Load the configuration with @site as the site file. @overrides is a NULL-terminated list of -D
 * arguments. */
static enum alx_code try_load(const char *site, const char *const *overrides,
                              struct conf **out_conf, struct alx_error *err)
{
    struct conf_args args = {.conf_dir = conf_dir};
    const char *list[16];

    for (; overrides != NULL && overrides[args.override_count] != NULL; args.override_count++) {
        list[args.override_count] = overrides[args.override_count];
    }
    args.overrides = list;
    write_site(site);
    return conf_load(&args, out_conf, err);
}

static struct conf *load(const char *site, const char *const *overrides)
{
    struct conf *conf = NULL;
    struct alx_error err;

    if (try_load(site, overrides, &conf, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    return conf;
}

#endif
