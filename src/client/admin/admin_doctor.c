/* Reports configuration differences between the servers. */
#include <string.h>

#include "alluxio/meta_master.pb-c.h"
#include "client/admin/admin.h"
#include "client/meta/fs_internal.h"
#include "common/base/arena.h"
#include "common/base/messages.h"

#define NOT_SET "__Optional__" /* as Alluxio writes it */

static void visit_differences(const Alluxio__Grpc__Meta__InconsistentProperties *all, bool wrong,
                              alx_difference_fn visit, void *context)
{
    for (size_t i = 0; all != NULL && i < all->n_properties; i++) {
        const Alluxio__Grpc__Meta__InconsistentProperty *property = all->properties[i];

        for (size_t j = 0; j < property->n_values; j++) {
            const char *value = text_or_empty(property->values[j]->key);
            const Alluxio__Grpc__Meta__InconsistentPropertyValues *at = property->values[j]->value;

            visit(context, &(struct alx_difference){
                               .wrong = wrong,
                               .key = text_or_empty(property->name),
                               .value = strcmp(value, NOT_SET) == 0 ? NULL : value,
                               .servers = at == NULL ? NULL : (const char *const *)at->values,
                               .server_count = at == NULL ? 0 : at->n_values,
                           });
        }
    }
}

enum alx_code alx_admin_differences(struct alx_fs *fs, alx_difference_fn visit, void *context,
                                    struct alx_error *err)
{
    Alluxio__Grpc__Meta__GetConfigReportPOptions request =
        ALLUXIO__GRPC__META__GET_CONFIG_REPORT_POPTIONS__INIT;
    const Alluxio__Grpc__Meta__ConfigCheckReport *report;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__GetConfigReportPResponse *reply = NULL;
    enum alx_code code =
        fs_call(fs, "/alluxio.grpc.meta.MetaMasterClientService/GetConfigReport", &request.base,
                &alluxio__grpc__meta__get_config_report_presponse__descriptor, &arena, &reply, err);

    if (code != ALX_OK) {
        return code;
    }
    report = reply->report;
    for (size_t i = 0; report != NULL && i < report->n_errors; i++) {
        visit_differences(report->errors[i]->value, true, visit, context);
    }
    for (size_t i = 0; report != NULL && i < report->n_warns; i++) {
        visit_differences(report->warns[i]->value, false, visit, context);
    }
    arena_free(arena);
    return ALX_OK;
}
