/* Changing cluster properties and path defaults at run time. */
#include <stdlib.h>

#include "alluxio/meta_master.pb-c.h"
#include "client/admin/admin.h"
#include "client/meta/fs_internal.h"
#include "client/status/uri.h"
#include "common/base/arena.h"
#include "common/base/messages.h"
#include "common/base/path.h"

#define CONFIGURATION_SERVICE "/alluxio.grpc.meta.MetaMasterConfigurationService/"

enum alx_code alx_admin_path_properties(struct alx_fs *fs, alx_path_property_fn visit,
                                        void *context, struct alx_error *err)
{
    Alluxio__Grpc__Meta__GetConfigurationPOptions request =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__GetConfigurationPResponse *response = NULL;
    enum alx_code code;

    request.has_ignoreclusterconf = request.ignoreclusterconf = 1;
    code = fs_call(fs, CONFIGURATION_SERVICE "GetConfiguration", &request.base,
                   &alluxio__grpc__meta__get_configuration_presponse__descriptor, &arena, &response,
                   err);
    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < response->n_pathconfigs; i++) {
        const Alluxio__Grpc__Meta__ConfigProperties *all = response->pathconfigs[i]->value;

        for (size_t j = 0; all != NULL && j < all->n_properties; j++) {
            visit(context,
                  &(struct alx_path_property){.path = text_or_empty(response->pathconfigs[i]->key),
                                              .key = text_or_empty(all->properties[j]->name),
                                              .value = text_or_empty(all->properties[j]->value)});
        }
    }
    arena_free(arena);
    return ALX_OK;
}

enum alx_code alx_admin_set_path_properties(struct alx_fs *fs, const char *path,
                                            const struct alx_path_property *properties,
                                            size_t count, struct alx_error *err)
{
    typedef Alluxio__Grpc__Meta__SetPathConfigurationPRequest__PropertiesEntry Entry;
    Alluxio__Grpc__Meta__SetPathConfigurationPRequest request =
        ALLUXIO__GRPC__META__SET_PATH_CONFIGURATION_PREQUEST__INIT;
    Entry *entries = calloc(count + 1, sizeof(*entries));
    Entry **list = calloc(count + 1, sizeof(*list));
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code == ALX_OK && (entries == NULL || list == NULL)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "path defaults: out of memory");
    }
    if (code == ALX_OK) {
        for (size_t i = 0; i < count; i++) {
            alluxio__grpc__meta__set_path_configuration_prequest__properties_entry__init(
                &entries[i]);
            entries[i].key = (char *)(uintptr_t)properties[i].key;
            entries[i].value = (char *)(uintptr_t)properties[i].value;
            list[i] = &entries[i];
        }
        request.path = normal;
        request.n_properties = count;
        request.properties = list;
        code = fs_call_only(fs, CONFIGURATION_SERVICE "SetPathConfiguration", &request.base, err);
    }
    free(list);
    free(entries);
    return code;
}

enum alx_code alx_admin_remove_path_properties(struct alx_fs *fs, const char *path,
                                               const char *const *keys, size_t count,
                                               struct alx_error *err)
{
    Alluxio__Grpc__Meta__RemovePathConfigurationPRequest request =
        ALLUXIO__GRPC__META__REMOVE_PATH_CONFIGURATION_PREQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    request.path = normal;
    request.n_keys = count;
    request.keys = (char **)(uintptr_t)keys;
    return fs_call_only(fs, CONFIGURATION_SERVICE "RemovePathConfiguration", &request.base, err);
}

enum alx_code alx_admin_update_properties(struct alx_fs *fs, const struct alx_property *properties,
                                          size_t count, alx_refused_fn refused, void *context,
                                          struct alx_error *err)
{
    typedef Alluxio__Grpc__Meta__UpdateConfigurationPRequest__PropertiesEntry Entry;
    Alluxio__Grpc__Meta__UpdateConfigurationPRequest request =
        ALLUXIO__GRPC__META__UPDATE_CONFIGURATION_PREQUEST__INIT;
    Entry *entries = calloc(count + 1, sizeof(*entries));
    Entry **list = calloc(count + 1, sizeof(*list));
    char **unset = calloc(count + 1, sizeof(*unset));
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__UpdateConfigurationPResponse *response = NULL;
    enum alx_code code =
        entries == NULL || list == NULL || unset == NULL
            ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "changing properties: out of memory")
            : ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < count; i++) {
        if (properties[i].value == NULL) {
            unset[request.n_unset++] = (char *)(uintptr_t)properties[i].key;
            continue;
        }
        alluxio__grpc__meta__update_configuration_prequest__properties_entry__init(&entries[i]);
        entries[i].key = (char *)(uintptr_t)properties[i].key;
        entries[i].value = (char *)(uintptr_t)properties[i].value;
        list[request.n_properties++] = &entries[i];
    }
    request.unset = unset;
    request.properties = list;
    if (code == ALX_OK) {
        code = fs_call(fs, CONFIGURATION_SERVICE "UpdateConfiguration", &request.base,
                       &alluxio__grpc__meta__update_configuration_presponse__descriptor, &arena,
                       &response, err);
    }
    if (code == ALX_OK) {
        for (size_t i = 0, at = 0; i < response->n_status; i++) {
            if (!response->status[i]->value) {
                refused(context, text_or_empty(response->status[i]->key),
                        at < response->n_refusals ? response->refusals[at] : "refused");
                at++;
            }
        }
    }
    arena_free(arena);
    free(unset);
    free(list);
    free(entries);
    return code;
}
