/* Parses <configuration><property> with <name>, <value> and <final>, using expat. Other elements
 * (descriptions, sources) are ignored, as in Hadoop. */
#include "common/ufs/hdfs/hadoop_conf.h"

#include <expat.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/arena.h"
#include "common/base/buf.h"
#include "common/base/chars.h"
#include "common/base/log.h"
#include "common/base/map.h"

/* Expat 2.9 deprecates XML_GetCurrentLineNumber(), but older versions lack its successor. */
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"

#define ARENA_BYTES_MAX (16u << 20)
#define FILE_BYTES_MAX (4 << 20) /* hdfs-default.xml, with every property, is 0.3 MB */
#define KEY_BYTES_MAX 512u
#define REPLACEMENTS_MAX 20u /* per value; Hadoop's limit, which breaks cycles */

struct property {
    const char *value;
    bool final;
};

struct hadoop_conf {
    struct arena *arena;
    struct map by_name; /* name -> property */
};

struct parsing {
    struct hadoop_conf *conf;
    const char *file;
    struct buf text; /* text of the innermost element so far */
    const char *name, *value;
    bool final, in_configuration;
    bool out_of_memory; /* out of memory */
};

static void on_element_start(void *context, const XML_Char *element, const XML_Char **attributes)
{
    struct parsing *parsing = context;

    (void)attributes;
    buf_clear(&parsing->text);
    if (strcmp(element, "configuration") == 0) {
        parsing->in_configuration = true;
    } else if (strcmp(element, "property") == 0) {
        parsing->name = parsing->value = NULL;
        parsing->final = false;
    } else if (strcmp(element, "xi:include") == 0) {
        LOG_WARN("event=hadoop_conf_include file=%s action=ignored "
                 "hint=\"name the included file in alluxio.underfs.hdfs.configuration\"",
                 log_text(parsing->file));
    }
}

static void on_text(void *context, const XML_Char *text, int bytes)
{
    struct parsing *parsing = context;

    parsing->out_of_memory =
        parsing->out_of_memory || !buf_append(&parsing->text, text, (size_t)bytes);
}

/* Return a trimmed copy of the text. If out of memory, record that and return NULL. */
static const char *trimmed(struct parsing *parsing)
{
    const char *text = buf_text(&parsing->text);
    const char *copy = NULL;

    if (text != NULL) {
        text += strspn(text, " \t\r\n");
        copy = arena_strndup(parsing->conf->arena, text,
                             chars_trim_end(text, strlen(text), " \t\r\n"));
    }
    parsing->out_of_memory = parsing->out_of_memory || copy == NULL;
    return copy;
}

static void add_property(struct parsing *parsing)
{
    struct map *by_name = &parsing->conf->by_name;
    const struct property *known;
    struct property *property;

    if (parsing->name == NULL || parsing->value == NULL) {
        return;
    }
    known = map_get_text(by_name, parsing->name, strlen(parsing->name));
    if (known != NULL && known->final) {
        return;
    }
    property = arena_alloc(parsing->conf->arena, sizeof(*property));
    if (property == NULL ||
        !map_put_text(by_name, parsing->name, strlen(parsing->name), property)) {
        parsing->out_of_memory = true;
        return;
    }
    *property = (struct property){.value = parsing->value, .final = parsing->final};
}

static void on_element_end(void *context, const XML_Char *element)
{
    struct parsing *parsing = context;
    const char *text;

    if (strcmp(element, "name") == 0) {
        parsing->name = trimmed(parsing);
    } else if (strcmp(element, "value") == 0) {
        parsing->value = trimmed(parsing);
    } else if (strcmp(element, "final") == 0) {
        text = trimmed(parsing);
        parsing->final = text != NULL && strcmp(text, "true") == 0;
    } else if (strcmp(element, "property") == 0) {
        add_property(parsing);
    }
    buf_clear(&parsing->text);
}

/* Parse @file in one piece; Hadoop's files are small. */
static enum alx_code parse(struct parsing *parsing, XML_Parser parser, FILE *file,
                           struct alx_error *err)
{
    void *data = XML_GetBuffer(parser, FILE_BYTES_MAX);
    size_t bytes = data == NULL ? 0 : fread(data, 1, FILE_BYTES_MAX, file);

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.300s: out of memory",
                        parsing->file);
    }
    if (ferror(file) || !feof(file)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%.300s cannot be read, or has more than the %d bytes that are allowed",
                        parsing->file, FILE_BYTES_MAX);
    }
    if (XML_ParseBuffer(parser, (int)bytes, true) == XML_STATUS_ERROR) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.300s:%lu: %s", parsing->file,
                        (unsigned long)XML_GetCurrentLineNumber(parser),
                        XML_ErrorString(XML_GetErrorCode(parser)));
    }
    if (parsing->out_of_memory) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.300s: out of memory",
                        parsing->file);
    }
    return parsing->in_configuration
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT,
                          "%.300s has no <configuration>: it is not a Hadoop configuration file",
                          parsing->file);
}

static enum alx_code load_file(struct hadoop_conf *conf, const char *path, bool required,
                               struct alx_error *err)
{
    struct parsing parsing = {.conf = conf, .file = path};
    FILE *file = fopen(path, "re");
    XML_Parser parser;
    enum alx_code code;

    if (file == NULL) {
        return errno == ENOENT && !required
                   ? ALX_OK
                   : alx_from_errno(err, errno, "opening Hadoop's configuration %.300s", path);
    }
    parser = XML_ParserCreate(NULL);
    if (parser == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.300s: out of memory", path);
    } else {
        XML_SetUserData(parser, &parsing);
        XML_SetElementHandler(parser, on_element_start, on_element_end);
        XML_SetCharacterDataHandler(parser, on_text);
        code = parse(&parsing, parser, file, err);
        XML_ParserFree(parser);
    }
    buf_deinit(&parsing.text);
    (void)fclose(file); /* read-only */
    return code;
}

/* Expand the first defined ${...} in *value. Returns false if there is none or memory runs out. */
static bool replace_one(struct hadoop_conf *conf, const char **value)
{
    const char *begin = *value;

    while ((begin = strstr(begin, "${")) != NULL) {
        size_t length = strcspn(begin + 2, "}");
        char name[KEY_BYTES_MAX];
        const char *by = NULL;

        if (begin[2 + length] == '}' && length < sizeof(name)) {
            memcpy(name, begin + 2, length);
            name[length] = '\0';
            by = strncmp(name, "env.", 4) == 0 ? getenv(name + 4) : hadoop_conf_get(conf, name);
        }
        if (by != NULL) {
            const char *whole = arena_printf(conf->arena, "%.*s%s%s", (int)(begin - *value), *value,
                                             by, begin + 3 + length);

            *value = whole != NULL ? whole : *value;
            return whole != NULL;
        }
        begin += 2;
    }
    return false;
}

static void replace_all(struct hadoop_conf *conf)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&conf->by_name, &cursor, &slot)) {
        struct property *property = slot.value;

        for (unsigned i = 0; i < REPLACEMENTS_MAX && replace_one(conf, &property->value); i++) {
        }
    }
}

enum alx_code hadoop_conf_load(const char *files, bool required, struct hadoop_conf **out_conf,
                               struct alx_error *err)
{
    struct hadoop_conf *conf = calloc(1, sizeof(*conf));
    char *copy = strdup(files), *rest = copy;
    enum alx_code code = ALX_OK;

    if (conf != NULL) {
        conf->arena = arena_new(ARENA_BYTES_MAX);
    }
    if (conf == NULL || copy == NULL || conf->arena == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "Hadoop's configuration: out of memory");
    }
    for (const char *path; code == ALX_OK && (path = strsep(&rest, ":")) != NULL;) {
        code = path[0] == '\0' ? ALX_OK : load_file(conf, path, required, err);
    }
    free(copy);
    if (code != ALX_OK) {
        hadoop_conf_free(conf);
        return code;
    }
    replace_all(conf);
    *out_conf = conf;
    return ALX_OK;
}

void hadoop_conf_free(struct hadoop_conf *conf)
{
    if (conf != NULL) {
        map_deinit(&conf->by_name);
        arena_free(conf->arena);
        free(conf);
    }
}

const char *hadoop_conf_get(const struct hadoop_conf *conf, const char *key)
{
    return hadoop_conf_get_of(conf, key, NULL, NULL);
}

const char *hadoop_conf_get_of(const struct hadoop_conf *conf, const char *first,
                               const char *second, const char *third)
{
    const struct property *property;
    char key[KEY_BYTES_MAX];
    int bytes = snprintf(key, sizeof(key), "%s%s%s%s%s", first, second != NULL ? "." : "",
                         second != NULL ? second : "", third != NULL ? "." : "",
                         third != NULL ? third : "");

    if (bytes < 0 || (size_t)bytes >= sizeof(key)) {
        return NULL;
    }
    property = map_get_text(&conf->by_name, key, (size_t)bytes);
    return property == NULL ? NULL : property->value;
}
