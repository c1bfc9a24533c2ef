#include "fuse/kernel/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/nearest.h"

#define SECOND_NS 1000000000ull
#define TIMEOUT_MAX_S 31536000.0 /* a year */

/* Options meant for /etc/fstab, systemd or an older libfuse. */
static const char *const ignored[] = {
    "defaults", "auto",       "noauto", "user",       "nouser", "users", "nofail", "_netdev",
    "rw",       "big_writes", "async",  "auto_cache", "exec",   "suid",  "dev",    "atime"};
/* Options passed to the kernel unchanged. */
static const char *const kernel_flags[] = {"allow_other", "allow_root", "default_permissions",
                                           "noexec",      "nosuid",     "nodev",
                                           "noatime",     "sync",       "dirsync"};

/* The other options, for suggestions. */
static const char *const own[] = {
    "attr_timeout", "entry_timeout", "negative_timeout", "max_idle_threads", "max_readahead",
    "max_read",     "fsname",        "conf_dir",         "nonempty",         "no_protect",
    "direct_io",    "kernel_cache",  "passthrough",      "no_passthrough",   "readonly"};

static enum alx_code fail_unknown(const char *option, struct alx_error *err)
{
    char name[64];
    struct nearest nearest;

    (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(option, "="), option);
    nearest_begin(&nearest, name);
    for (size_t i = 0; i < sizeof(own) / sizeof(own[0]); i++) {
        nearest_try(&nearest, own[i]);
    }
    for (size_t i = 0; i < sizeof(kernel_flags) / sizeof(kernel_flags[0]); i++) {
        nearest_try(&nearest, kernel_flags[i]);
    }
    if (nearest.found != NULL && strcmp(nearest.found, "readonly") == 0) {
        nearest.found = "ro"; /* `fs mount` calls it --readonly */
    }
    if (nearest.found == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "mount option %s is not known: see alluxio-fuse -h", option);
    }
    if (strcmp(nearest.found, name) == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "mount option %s %s", name,
                        option[strlen(name)] == '=' ? "takes no value" : "needs a value");
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT, "mount option %s is not known: did you mean %s?",
                    option, nearest.found);
}

static bool is_in(const char *const *list, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(list[i], text) == 0) {
            return true;
        }
    }
    return false;
}

static enum alx_code add_kernel(struct mount_options *out, const char *text, struct alx_error *err)
{
    size_t used = strlen(out->kernel);

    if (used + strlen(text) + 2 > sizeof(out->kernel)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the mount options are longer than %zu bytes",
                        sizeof(out->kernel));
    }
    (void)snprintf(out->kernel + used, sizeof(out->kernel) - used, "%s%s", used > 0 ? "," : "",
                   text);
    return ALX_OK;
}

static enum alx_code parse_seconds(const char *option, const char *value, uint64_t *out_ns,
                                   struct alx_error *err)
{
    char *end = NULL;
    double seconds = strtod(value, &end);

    if (end == value || *end != '\0' || !(seconds >= 0 && seconds <= TIMEOUT_MAX_S)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "mount option %s=%s: a number of seconds is expected", option, value);
    }
    *out_ns = (uint64_t)(seconds * (double)SECOND_NS);
    return ALX_OK;
}

static enum alx_code parse_number(const char *option, const char *value, uint32_t *out,
                                  struct alx_error *err)
{
    char *end = NULL;
    unsigned long number = strtoul(value, &end, 10);

    if (end == value || *end != '\0' || number > UINT32_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "mount option %s=%s: a number is expected",
                        option, value);
    }
    *out = (uint32_t)number;
    return ALX_OK;
}

/* The options given so far. The others get defaults after parsing. */
struct seen {
    bool attr, entry, name, passthrough;
    bool mount_option; /* any other than nonempty and no_protect */
};

static enum alx_code parse_value(struct mount_options *out, struct seen *seen, const char *option,
                                 const char *name, const char *value, struct alx_error *err)
{
    uint32_t ignored_number;

    if (strcmp(name, "attr_timeout") == 0) {
        seen->attr = true;
        return parse_seconds(name, value, &out->attr_timeout_ns, err);
    }
    if (strcmp(name, "entry_timeout") == 0) {
        seen->entry = true;
        return parse_seconds(name, value, &out->entry_timeout_ns, err);
    }
    if (strcmp(name, "negative_timeout") == 0) {
        return parse_seconds(name, value, &out->negative_timeout_ns, err);
    }
    if (strcmp(name, "max_idle_threads") == 0) {
        return parse_number(name, value, &out->threads_idle_max, err);
    }
    if (strcmp(name, "max_readahead") == 0) {
        return parse_number(name, value, &out->max_readahead_bytes, err);
    }
    if (strcmp(name, "max_read") == 0) {
        enum alx_code code = parse_number(name, value, &ignored_number, err);

        return code != ALX_OK ? code : add_kernel(out, option, err);
    }
    if (strcmp(name, "fsname") == 0 || strcmp(name, "subtype") == 0) {
        seen->name = seen->name || strcmp(name, "fsname") == 0;
        return strcmp(name, "fsname") == 0 ? add_kernel(out, option, err) : ALX_OK;
    }
    if (strcmp(name, "conf_dir") == 0) {
        return ALX_OK; /* handled before the configuration was read */
    }
    if (strncmp(name, "x-", 2) == 0 || strcmp(name, "comment") == 0) {
        return ALX_OK; /* meant for other readers of fstab */
    }
    return fail_unknown(option, err);
}

static enum alx_code parse_option(struct mount_options *out, struct seen *seen, char *option,
                                  struct alx_error *err)
{
    const char *equals = strchr(option, '=');
    char name[64];

    if (strcmp(option, "nonempty") == 0) {
        out->nonempty = true;
        return ALX_OK;
    }
    if (strcmp(option, "no_protect") == 0) {
        out->protect = false;
        return ALX_OK;
    }
    seen->mount_option = true;
    if (option[0] == '\0' || is_in(ignored, sizeof(ignored) / sizeof(ignored[0]), option) ||
        strncmp(option, "x-", 2) == 0) {
        return ALX_OK;
    }
    if (is_in(kernel_flags, sizeof(kernel_flags) / sizeof(kernel_flags[0]), option)) {
        return add_kernel(out, option, err);
    }
    if (strcmp(option, "ro") == 0) {
        out->read_only = true;
        return add_kernel(out, option, err);
    }
    if (strcmp(option, "direct_io") == 0) {
        out->direct_io = true;
        return ALX_OK;
    }
    if (strcmp(option, "kernel_cache") == 0) {
        out->kernel_cache = true;
        return ALX_OK;
    }
    if (strcmp(option, "passthrough") == 0 || strcmp(option, "no_passthrough") == 0) {
        out->passthrough = option[0] == 'p';
        seen->passthrough = out->passthrough;
        return ALX_OK;
    }
    if (equals == NULL || (size_t)(equals - option) >= sizeof(name)) {
        return fail_unknown(option, err);
    }
    memcpy(name, option, (size_t)(equals - option));
    name[equals - option] = '\0';
    return parse_value(out, seen, option, name, equals + 1, err);
}

static enum alx_code parse_list(struct mount_options *out, struct seen *seen, const char *text,
                                struct alx_error *err)
{
    char *copy = strdup(text);
    char *rest = copy;
    enum alx_code code = ALX_OK;

    if (copy == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount options: out of memory");
    }
    while (rest != NULL && code == ALX_OK) {
        code = parse_option(out, seen, strsep(&rest, ","), err);
    }
    free(copy);
    return code;
}

char *mount_options_conf_dir(const char *const *texts, size_t count)
{
    static const char key[] = "conf_dir=";

    for (size_t i = 0; i < count; i++) {
        for (const char *at = texts[i]; at != NULL; at = strchr(at, ',')) {
            at += *at == ',';
            if (strncmp(at, key, sizeof(key) - 1) == 0) {
                at += sizeof(key) - 1;
                return strndup(at, strcspn(at, ","));
            }
        }
    }
    return NULL;
}

enum alx_code mount_options_parse(const struct conf *conf, const char *const *texts, size_t count,
                                  struct mount_options *out, struct alx_error *err)
{
    struct mount_options parsed = {.passthrough = true, .protect = true};
    struct seen seen = {0};
    uint64_t default_ns = SECOND_NS;
    char name[300];
    enum alx_code code = ALX_OK;

    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        code = parse_list(&parsed, &seen, texts[i], err);
    }
    /* Use the property only if it is set. Its default (600 s) would hide other clients' changes for
     * that long. */
    if (!seen.mount_option && conf_is_set(conf, CONF_ALLUXIO_FUSE_MOUNT_OPTIONS)) {
        code = parse_list(&parsed, &seen, conf_string(conf, CONF_ALLUXIO_FUSE_MOUNT_OPTIONS), err);
    }
    if (code != ALX_OK) {
        return code;
    }
    parsed.kernel_opens = parsed.read_only && !parsed.direct_io && !seen.passthrough;
    parsed.keeps =
        !seen.attr && !seen.entry && !conf_bool(conf, CONF_ALLUXIO_USER_METADATA_CACHE_ENABLED);
    if (conf_bool(conf, CONF_ALLUXIO_USER_METADATA_CACHE_ENABLED)) {
        default_ns =
            (uint64_t)conf_ms(conf, CONF_ALLUXIO_USER_METADATA_CACHE_EXPIRATION_TIME) * 1000000u;
    }
    if (!seen.attr) {
        parsed.attr_timeout_ns = default_ns;
    }
    if (!seen.entry) {
        parsed.entry_timeout_ns = default_ns;
    }
    if (!seen.name) {
        (void)snprintf(name, sizeof(name), "fsname=%.250s",
                       conf_string(conf, CONF_ALLUXIO_FUSE_FS_NAME));
        code = add_kernel(&parsed, name, err);
    }
    if (code == ALX_OK) {
        code = add_kernel(&parsed, "subtype=alluxio-fuse", err);
    }
    if (code == ALX_OK) {
        *out = parsed;
    }
    return code;
}
