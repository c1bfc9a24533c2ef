// libs: alx_decoders
/* Apply arbitrary commands, as a peer or a journal might supply them, to one namespace that lives
 * as long as the fuzzer. Every command must yield a status code. */
#include <stdlib.h>

#include "common/base/log.h"
#include "master/namespace/namespace.h"

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t bytes);

static struct namespace *ns;

/* Create the namespace and mount the root, so that commands have something to change. */
static void init_namespace(void)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    struct namespace_result result;
    struct alx_error err;

    log_set_level(LOG_LEVEL_OFF);
    if (namespace_new(NULL, &ns, &err) != ALX_OK) {
        abort();
    }
    info.mount_id = 1;
    info.path = (char[]){"/"};
    info.ufs_uri = (char[]){"/ufs"};
    mount.mount = &info;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
    command.mount = &mount;
    namespace_wrlock(ns);
    if (namespace_apply(ns, &command, &result, &err) != ALX_OK && err.message[0] == '\0') {
        abort();
    }
    namespace_wrunlock(ns);
}

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t bytes)
{
    Alluxd__Journal__Command *command = alluxd__journal__command__unpack(NULL, bytes, input);
    struct namespace_result result;
    struct alx_error err;

    if (command == NULL) {
        return 0;
    }
    if (ns == NULL) {
        init_namespace();
    }
    namespace_wrlock(ns);
    if (namespace_apply(ns, command, &result, &err) != ALX_OK && err.message[0] == '\0') {
        abort(); /* an error without a message */
    }
    namespace_wrunlock(ns);
    alluxd__journal__command__free_unpacked(command, NULL);
    return 0;
}
