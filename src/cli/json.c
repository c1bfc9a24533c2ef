/* --json: machine-readable output. One object per line, with the field names of Alluxio's JSON. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "common/web/json.h"

static bool offered, wanted;

bool cli_json(void)
{
    return wanted;
}

bool cli_offers_json(void)
{
    return offered;
}

int cli_find_json(int argc, char **argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (strcmp(argv[i], "--json") == 0 || strcmp(argv[i], "-json") == 0) {
            return i;
        }
    }
    return 0;
}

void cli_take_json(int *argc, char **argv)
{
    offered = true;
    for (int i; (i = cli_find_json(*argc, argv)) != 0; (*argc)--) {
        memmove(&argv[i], &argv[i + 1], (size_t)(*argc - i) * sizeof(argv[0]));
        wanted = true;
    }
}

json_t *cli_text_json(const char *text)
{
    return text == NULL ? json_null() : wanted ? web_text(text) : json_string_nocheck(text);
}

json_t *cli_texts_json(const char *const *texts, size_t count)
{
    json_t *array = json_array();

    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(array, cli_text_json(texts[i]));
    }
    return array;
}

void cli_write_json(FILE *out, json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);

    (void)fprintf(out, "%s\n", text == NULL ? "{}" : text);
    free(text);
    json_decref(value);
}

/* --- Records --- */

void cli_record_begin(struct cli_record *record)
{
    *record = (struct cli_record){.lead = "", .json = wanted ? json_object() : NULL};
}

static void put_value(const struct cli_record *record, const char *label, const char *name,
                      json_t *value, const char *text)
{
    if (record->json != NULL) {
        (void)json_object_set_new(record->json, name, value);
    } else {
        json_decref(value);
        printf("%s%s: %s\n", record->lead, label, text);
    }
}

void cli_put_text(const struct cli_record *record, const char *label, const char *name,
                  const char *text)
{
    put_value(record, label, name, cli_text_json(text), text);
}

void cli_put_flag(const struct cli_record *record, const char *label, const char *name, bool value)
{
    put_value(record, label, name, json_boolean(value), value ? "true" : "false");
}

void cli_put_number(const struct cli_record *record, const char *label, const char *name,
                    int64_t number, const char *text)
{
    char digits[32];

    (void)snprintf(digits, sizeof(digits), "%lld", (long long)number);
    put_value(record, label, name, json_integer((json_int_t)number), text == NULL ? digits : text);
}

void cli_put_size(const struct cli_record *record, const char *label, const char *name,
                  int64_t bytes)
{
    char size[32];

    cli_put_number(record, label, name, bytes, cli_size(bytes, size));
}

void cli_put_json(const struct cli_record *record, const char *name, json_t *value)
{
    if (record->json != NULL) {
        (void)json_object_set_new(record->json, name, value);
    } else {
        json_decref(value);
    }
}

void cli_record_end(struct cli_record *record)
{
    if (record->json != NULL) {
        cli_write_json(stdout, record->json);
        record->json = NULL;
    }
}
