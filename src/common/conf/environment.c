#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/conf/conf_internal.h"

/* Later rows win, so the newer of two names comes last. */
static const struct {
    const char *variable, *key;
} variables[] = {
    {"ALLUXIO_HOME", CONF_ALLUXIO_HOME},
    {"ALLUXIO_CONF_DIR", CONF_ALLUXIO_CONF_DIR},
    {"ALLUXIO_LOGS_DIR", CONF_ALLUXIO_LOGS_DIR},
    {"ALLUXIO_USER_LOGS_DIR", CONF_ALLUXIO_USER_LOGS_DIR},
    {"ALLUXIO_MASTER_HOSTNAME", CONF_ALLUXIO_MASTER_HOSTNAME},
    {"ALLUXIO_RAM_FOLDER", CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVEL0_DIRS_PATH},
    {"ALLUXIO_WORKER_MEMORY_SIZE", CONF_ALLUXIO_WORKER_RAMDISK_SIZE},
    {"ALLUXIO_WORKER_RAMDISK_SIZE", CONF_ALLUXIO_WORKER_RAMDISK_SIZE},
    {"ALLUXIO_UNDERFS_ADDRESS", CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS},
    {"ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS", CONF_ALLUXIO_MASTER_MOUNT_TABLE_ROOT_UFS},
    {"ALLUXIO_LOGSERVER_HOSTNAME", CONF_ALLUXIO_LOGSERVER_HOSTNAME},
    {"ALLUXIO_LOGSERVER_PORT", CONF_ALLUXIO_LOGSERVER_PORT},
    {"ALLUXIO_LOGSERVER_LOGS_DIR", CONF_ALLUXIO_LOGSERVER_LOGS_DIR},
};

/* Role-specific options come after the general ones and override them. */
static const struct {
    const char *program, *variable;
} options[] = {
    {NULL, "ALLUXIO_JAVA_OPTS"},
    {"alluxio-master", "ALLUXIO_JOB_MASTER_JAVA_OPTS"},
    {"alluxio-master", "ALLUXIO_MASTER_JAVA_OPTS"},
    {"alluxio-worker", "ALLUXIO_JOB_WORKER_JAVA_OPTS"},
    {"alluxio-worker", "ALLUXIO_WORKER_JAVA_OPTS"},
    {"alluxio-fuse", "ALLUXIO_FUSE_JAVA_OPTS"},
    {"alluxio-proxy", "ALLUXIO_PROXY_JAVA_OPTS"},
    {"alluxio", "ALLUXIO_USER_JAVA_OPTS"},
};

/* Read the next word as a shell would, without expansions. Returns false at the end. */
static bool next_word(const char **cursor, struct buf *word)
{
    const char *at = *cursor + strspn(*cursor, " \t\n");
    char quote = '\0';

    buf_clear(word);
    if (*at == '\0') {
        return false;
    }
    for (; *at != '\0' && (quote != '\0' || strchr(" \t\n", *at) == NULL); at++) {
        if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        } else if (*at == quote) {
            quote = '\0';
        } else {
            if (*at == '\\' && at[1] != '\0' && quote != '\'') {
                at++;
            }
            if (!buf_append(word, at, 1)) {
                return false;
            }
        }
    }
    *cursor = at;
    return buf_text(word) != NULL;
}

/* Extract -Dkey=value from JVM options, and ignore the rest. */
static enum alx_code read_options(const char *variable, environment_set_fn set, void *context,
                                  struct alx_error *err)
{
    const char *cursor = getenv(variable);
    struct buf word = {0};
    enum alx_code code = ALX_OK;

    while (cursor != NULL && code == ALX_OK && next_word(&cursor, &word)) {
        char *text = (char *)word.data;
        char *equals = strchr(text, '=');

        if (strncmp(text, "-D", 2) != 0 || equals == NULL || equals == text + 2) {
            continue;
        }
        *equals = '\0';
        code = set(context, text + 2, equals + 1, CONF_SOURCE_SYSTEM_PROPERTY, variable, err);
    }
    buf_deinit(&word);
    return code;
}

enum alx_code environment_read(environment_set_fn set, void *context, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]) && code == ALX_OK; i++) {
        const char *value = getenv(variables[i].variable);

        if (value != NULL && value[0] != '\0') {
            code = set(context, variables[i].key, value, CONF_SOURCE_ENVIRONMENT,
                       variables[i].variable, err);
        }
    }
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]) && code == ALX_OK; i++) {
        if (options[i].program == NULL ||
            strcmp(options[i].program, program_invocation_short_name) == 0) {
            code = read_options(options[i].variable, set, context, err);
        }
    }
    return code;
}
