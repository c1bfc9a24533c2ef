#include "master/upkeep/rescue_check.h"

#include <string.h>

#include "alluxd/master.pb-c.h"
#include "common/rpc/client/known_masters.h"

#define REPLY_TIMEOUT_MS 3000u
#define REPLY_BYTES (1u << 20)

/* Return the leader known to master @at, or NULL if it is unreachable, in another cluster, or knows
 * no leader. */
static const char *query_leader(struct rpc_client *client, const struct conf_master *at,
                                const char *cluster_id, struct arena *arena)
{
    const struct rpc_channel_options options = {.address = {.host = at->host, .port = at->port}};
    const Alluxd__Master__GetMasterRequest request = ALLUXD__MASTER__GET_MASTER_REQUEST__INIT;
    const Alluxd__Master__GetMasterReply *reply;
    struct rpc_channel *channel = NULL;
    ProtobufCMessage *response = NULL;
    struct alx_error ignored; /* an unreachable master cannot lead either */
    enum alx_code code = rpc_channel_new(client, &options, &channel, &ignored);

    if (code == ALX_OK) {
        code = rpc_channel_unary(channel, KNOWN_MASTERS_PATH, &request.base, REPLY_TIMEOUT_MS,
                                 &alluxd__master__get_master_reply__descriptor, arena, &response,
                                 &ignored);
    }
    rpc_channel_close(channel);
    reply = (const void *)response;
    if (code != ALX_OK || reply->cluster_id == NULL || reply->state == NULL ||
        strcmp(reply->cluster_id, cluster_id) != 0 ||
        (strcmp(reply->state, "LEADER") != 0 && strcmp(reply->state, "FOLLOWER") != 0)) {
        return NULL; /* a failed or superseded master may name a stale leader */
    }
    for (size_t i = 0; i < reply->n_members; i++) {
        if (reply->members[i]->leader) {
            return reply->members[i]->address;
        }
    }
    return NULL;
}

enum alx_code rescue_check(const struct conf *conf, const char *cluster_id, struct alx_error *err)
{
    struct conf_master masters[CONF_MASTERS_MAX];
    struct rpc_client *client = NULL;
    struct arena *arena = NULL;
    const char *leader = NULL;
    size_t count = 0;
    enum alx_code code = conf_masters(conf, masters, &count, err);

    if (code == ALX_OK) {
        code = rpc_client_new(conf, 1, &client, err);
    }
    if (code == ALX_OK) {
        arena = arena_new(REPLY_BYTES);
        code = arena == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") : ALX_OK;
    }
    for (size_t i = 0; i < count && code == ALX_OK && leader == NULL; i++) {
        leader = query_leader(client, &masters[i], cluster_id, arena);
    }
    if (leader != NULL) {
        code =
            alx_fail(err, ALX_FAILED_PRECONDITION,
                     "%.200s leads the cluster that the journal here belongs to, so there is "
                     "nothing to rescue: start this master, and it follows (nothing was changed)",
                     leader);
    }
    arena_free(arena);
    rpc_client_free(client);
    return code;
}
