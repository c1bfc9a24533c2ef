#include "master/upkeep/conf_report.h"

#include <string.h>

#include "alluxd/master.pb-c.h"
#include "common/base/messages.h"
#include "common/conf/masters.h"
#include "common/rpc/client/client.h"
#include "common/rpc/client/known_masters.h"
#include "master/access/conf_updates.h"
#include "master/upkeep/conf_check.h"

#define REPLY_TIMEOUT_MS 2000u

/* --- One configuration --- */

static void add_property(void *context, const char *key, const char *value, const char *source)
{
    if (value != NULL) {
        property_list_add(context, key, value, source);
    }
}

Alluxio__Grpc__ConfigProperty **conf_properties(const struct conf *conf, struct arena *arena,
                                                size_t *out_count)
{
    struct property_list all = {.arena = arena};

    conf_for_each(conf, true, add_property, &all);
    *out_count = all.count;
    return all.failed ? NULL : all.list;
}

/* --- All servers --- */

struct servers {
    struct master *master;
    struct arena *arena;
    struct conf_server *list;
    size_t count;
    struct conf_reported *masters[CONF_MASTERS_MAX];
    size_t master_count;
};

/* Return false if out of memory. */
static bool add_master(struct servers *all, const char *host, uint16_t port,
                       Alluxio__Grpc__ConfigProperty *const *properties, size_t count)
{
    struct conf_reported *said = conf_reported_new(properties, count, CONF_SCOPE_MASTER);
    const char *name = arena_printf(all->arena, "%s:%u", host, port);

    if (said == NULL || name == NULL) {
        conf_reported_free(said);
        return false;
    }
    all->masters[all->master_count++] = said;
    all->list[all->count++] = (struct conf_server){.name = name, .said = said};
    return true;
}

static bool add_this_master(struct servers *all)
{
    const struct master *master = all->master;
    size_t count;
    Alluxio__Grpc__ConfigProperty **list = conf_properties(master->conf, all->arena, &count);

    return list != NULL && add_master(all, master->host, master->rpc_port, list, count);
}

/* Add another master's configuration. Skip an unreachable master; `alluxio raft info` reports
 * those. */
static bool query_master(struct servers *all, struct rpc_client *client,
                         const struct conf_master *at)
{
    struct rpc_channel_options options = {.address = {.host = at->host, .port = at->port}};
    Alluxd__Master__GetMasterRequest request = ALLUXD__MASTER__GET_MASTER_REQUEST__INIT;
    const Alluxd__Master__GetMasterReply *reply;
    struct rpc_channel *channel = NULL;
    ProtobufCMessage *response = NULL;
    struct alx_error ignored;
    enum alx_code code = rpc_channel_new(client, &options, &channel, &ignored);

    request.has_configuration = request.configuration = 1;
    if (code == ALX_OK) {
        code = rpc_channel_unary(channel, KNOWN_MASTERS_PATH, &request.base, REPLY_TIMEOUT_MS,
                                 &alluxd__master__get_master_reply__descriptor, all->arena,
                                 &response, &ignored);
    }
    rpc_channel_close(channel);
    reply = (const void *)response;
    return code != ALX_OK || reply->n_configuration == 0 ||
           add_master(all, at->host, at->port, reply->configuration, reply->n_configuration);
}

static enum alx_code query_masters(struct servers *all, const struct conf_master *masters,
                                   size_t count, struct alx_error *err)
{
    const struct master *master = all->master;
    struct rpc_client *client = NULL;
    enum alx_code code = count > 1 ? rpc_client_new(master->conf, 1, &client, err) : ALX_OK;

    for (size_t i = 0; i < count && code == ALX_OK && client != NULL; i++) {
        bool is_this =
            masters[i].port == master->rpc_port && strcmp(masters[i].host, master->host) == 0;

        if (!is_this && !query_master(all, client, &masters[i])) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    rpc_client_free(client);
    return code;
}

static bool add_workers(struct servers *all, Alluxio__Grpc__Block__WorkerInfo *const *workers,
                        size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Alluxio__Grpc__WorkerNetAddress *address = workers[i]->address;
        const char *name =
            address == NULL
                ? NULL
                : arena_printf(all->arena, "%s:%d", text_or_empty(address->host), address->rpcport);

        if (name == NULL) {
            return false;
        }
        all->list[all->count++] = (struct conf_server){.name = name, .worker_id = workers[i]->id};
    }
    return true;
}

enum alx_code conf_report(struct master *master, bool with_others, struct arena *arena,
                          Alluxio__Grpc__Meta__ConfigCheckReport **out_report,
                          struct alx_error *err)
{
    struct block_worker_filter live = {.live = true};
    struct servers all = {.master = master, .arena = arena};
    struct conf_master masters[CONF_MASTERS_MAX];
    Alluxio__Grpc__Block__WorkerInfo **workers;
    size_t worker_count = 0, master_count = 0;
    enum alx_code code = conf_masters(master->conf, masters, &master_count, err);

    if (code == ALX_OK) {
        code = block_master_workers(master->blocks, &live, arena, &workers, &worker_count, err);
    }
    if (code == ALX_OK) {
        all.list = arena_alloc(arena, (worker_count + CONF_MASTERS_MAX) * sizeof(*all.list));
        if (all.list == NULL || !add_this_master(&all) ||
            !add_workers(&all, workers, worker_count)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    if (code == ALX_OK && with_others) {
        code = query_masters(&all, masters, master_count, err);
    }
    if (code == ALX_OK) {
        *out_report = conf_check_compare(master->conf_check, all.list, all.count, arena);
        code = *out_report == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") : code;
    }
    for (size_t i = 0; i < all.master_count; i++) {
        conf_reported_free(all.masters[i]);
    }
    return code;
}
