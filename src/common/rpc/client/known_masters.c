#include "common/rpc/client/known_masters.h"

#include <stdio.h>

#include "alluxd/master.pb-c.h"

#define ARENA_BYTES (1u << 20)

static bool copy_name(char out[KNOWN_MASTER_BYTES], const char *name)
{
    return name != NULL && snprintf(out, KNOWN_MASTER_BYTES, "%s", name) < (int)KNOWN_MASTER_BYTES;
}

static bool parse_members(const Alluxd__Master__GetMasterReply *wire, struct known_masters *out)
{
    out->count = 0;
    out->members = wire->n_members;
    out->last_index = wire->last_index;
    for (size_t i = 0; i < wire->n_members && out->count < KNOWN_MASTERS_MAX; i++) {
        const Alluxd__Master__Member *member = wire->members[i];
        struct known_master *known = &out->all[out->count];
        struct alx_error err;

        if (member->client_address != NULL && copy_name(known->name, member->address) &&
            conf_parse_master("GetMaster", member->client_address, &known->at, &err) == ALX_OK) {
            known->leader = member->leader != 0;
            out->count++;
        }
    }
    return copy_name(out->reported_by, wire->address);
}

bool known_masters_read(struct rpc_bytes reply, struct known_masters *out)
{
    Alluxd__Master__GetMasterReply *wire =
        alluxd__master__get_master_reply__unpack(NULL, reply.length_bytes, reply.data);
    bool good = wire != NULL && parse_members(wire, out);

    alluxd__master__get_master_reply__free_unpacked(wire, NULL); /* NULL is a no-op */
    return good;
}

enum alx_code known_masters_fetch(struct rpc_channel *channel, uint32_t timeout_ms,
                                  struct known_masters *out, struct alx_error *err)
{
    const Alluxd__Master__GetMasterRequest request = ALLUXD__MASTER__GET_MASTER_REQUEST__INIT;
    struct arena *arena = arena_new(ARENA_BYTES);
    ProtobufCMessage *reply = NULL;
    enum alx_code code;

    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "GetMaster: out of memory");
    }
    code = rpc_channel_unary(channel, KNOWN_MASTERS_PATH, &request.base, timeout_ms,
                             &alluxd__master__get_master_reply__descriptor, arena, &reply, err);
    if (code == ALX_OK && !parse_members((const Alluxd__Master__GetMasterReply *)reply, out)) {
        code = alx_fail(err, ALX_INTERNAL, "GetMaster: the reply lacks the master's address");
    }
    arena_free(arena);
    return code;
}
