/* ServiceVersionClientService: a client asks once whether a service is here and compares the
 * version for equality. */
#include "common/rpc/server/auth.h"

#include <stdio.h>

#include "alluxio/version.pb-c.h"

static const char *type_name(int32_t type, char *buffer, size_t capacity)
{
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(
        &alluxio__grpc__version__service_type__descriptor, type);

    if (value != NULL) {
        return value->name;
    }
    (void)snprintf(buffer, capacity, "%d", type);
    return buffer;
}

static void get_version(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const struct rpc_service_version *versions = service;
    Alluxio__Grpc__Version__GetServiceVersionPResponse reply =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PRESPONSE__INIT;
    const Alluxio__Grpc__Version__GetServiceVersionPRequest *wire;
    struct alx_error err;
    char number[16];
    int32_t type;

    wire = (const void *)rpc_call_unpack(
        call, &alluxio__grpc__version__get_service_version_prequest__descriptor, request, &err);
    if (wire == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    /* Clients find the leader with this call, so a standby must reject it (wire contract 1.7). */
    if (!wire->allowedonstandbymasters && rpc_call_is_exception(call)) {
        rpc_call_fail_with(call, ALX_UNAVAILABLE,
                           "GetServiceVersion is not supported on standby master");
        return;
    }
    type = wire->has_servicetype ? (int32_t)wire->servicetype : 0;
    reply.has_version = 1;
    reply.version = -1; /* the version of UNKNOWN_SERVICE */
    for (; versions->type != 0 && versions->type != type; versions++) {
    }
    if (type != 0) {
        if (versions->type == 0) {
            rpc_call_fail_with(call, ALX_NOT_FOUND, "Service %s is not found.",
                               type_name(type, number, sizeof(number)));
            return;
        }
        reply.version = versions->version;
    }
    rpc_call_reply(call, &reply.base);
}

void rpc_version_add_service(struct rpc_server *server, const struct rpc_service_version *versions)
{
    static const struct rpc_method methods[] = {
        {.path = "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion",
         .caller = RPC_CALLER_ANYONE,
         .on_unary = get_version},
        {.path = NULL},
    };

    rpc_server_add(server, methods, (void *)(uintptr_t)versions);
}
