/* The configuration check on the overview: the report of `fsadmin doctor` in Alluxio's JSON format.
 * It may be polled, so it does not query the other masters. */
#include <string.h>

#include "common/base/messages.h"
#include "master/upkeep/conf_check.h"
#include "master/upkeep/conf_report.h"
#include "master/web/web_internal.h"

/* {"name": key, "values": {"Optional[value]": [servers]}} */
static json_t *property_json(const Alluxio__Grpc__Meta__InconsistentProperty *property,
                             struct arena *arena)
{
    json_t *values = json_object();

    for (size_t i = 0; i < property->n_values; i++) {
        const Alluxio__Grpc__Meta__InconsistentPropertyValues *servers = property->values[i]->value;
        const char *value = text_or_empty(property->values[i]->key);
        json_t *key = web_text(strcmp(value, CONF_CHECK_NOT_SET) == 0
                                   ? "Optional.empty"
                                   : arena_printf(arena, "Optional[%s]", value));
        json_t *names = json_array();

        for (size_t j = 0; j < servers->n_values; j++) {
            (void)json_array_append_new(names, web_text(servers->values[j]));
        }
        (void)json_object_set_new(values, json_string_value(key), names);
        json_decref(key);
    }
    return json_pack("{s:o, s:o}", "name", web_text(property->name), "values", values);
}

/* Add the properties of one scope and return their number. */
static size_t add_scope(json_t *scopes, const char *scope,
                        const Alluxio__Grpc__Meta__InconsistentProperties *all, struct arena *arena)
{
    json_t *array = json_array();

    for (size_t i = 0; i < all->n_properties; i++) {
        (void)json_array_append_new(array, property_json(all->properties[i], arena));
    }
    (void)json_object_set_new(scopes, scope, array);
    return all->n_properties;
}

static json_t *report_json(const Alluxio__Grpc__Meta__ConfigCheckReport *report,
                           struct arena *arena)
{
    json_t *errors = json_object(), *warns = json_object();
    size_t error_count = 0, warn_count = 0;

    for (size_t i = 0; i < report->n_errors; i++) {
        error_count += add_scope(errors, report->errors[i]->key, report->errors[i]->value, arena);
    }
    for (size_t i = 0; i < report->n_warns; i++) {
        warn_count += add_scope(warns, report->warns[i]->key, report->warns[i]->value, arena);
    }
    return json_pack("{s:o, s:o, s:I, s:I, s:s}", "configCheckErrors", errors, "configCheckWarns",
                     warns, "configCheckErrorNum", (json_int_t)error_count, "configCheckWarnNum",
                     (json_int_t)warn_count, "configCheckStatus",
                     error_count > 0  ? "FAILED"
                     : warn_count > 0 ? "WARN"
                                      : "PASSED");
}

void web_add_conf_check(json_t *overview, struct master *master)
{
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    Alluxio__Grpc__Meta__ConfigCheckReport *report;
    struct alx_error err;

    if (arena != NULL && conf_report(master, false, arena, &report, &err) == ALX_OK) {
        (void)json_object_update_new(overview, report_json(report, arena));
    }
    arena_free(arena);
}
