#include "cluster.h"

#define RETRY_MIN_MS 40u /* without a reply, the client retries on another master */
#define RETRY_MAX_MS 400u

static uint32_t short_id(uint64_t inode_id)
{
    return (uint32_t)id_container(inode_id);
}

void clients_reply(struct cluster *cluster, size_t client_at, uint32_t attempt,
                   enum outcome outcome, uint64_t inode_id)
{
    struct client *client = &cluster->clients[client_at];

    if (attempt != client->attempt || !client->busy ||
        world_draw(cluster->world, 20) == 0) { /* the reply is lost */
        return;
    }
    client->reply = client->action;
    client->reply.outcome = outcome;
    client->reply.id = outcome == OUTCOME_OK && (client->action.kind == ACTION_CREATE ||
                                                 client->action.kind == ACTION_LOOK)
                           ? short_id(inode_id)
                           : 0;
    client->reply_attempt = attempt;
    client->reply_ms = world_now_ms(cluster->world) + 1 + world_draw(cluster->world, 5);
}

static void send_request(struct cluster *cluster, struct client *client)
{
    uint64_t now_ms = world_now_ms(cluster->world);

    client->attempt++;
    client->master = world_draw(cluster->world, world_count(cluster->world));
    if (world_leader(cluster->world) != NULL && world_draw(cluster->world, 4) != 0) {
        client->master = world_leader(cluster->world)->id - 1;
    }
    client->request_ms = now_ms + 1 + world_draw(cluster->world, 5);
    client->retry_ms =
        now_ms + RETRY_MIN_MS + world_draw(cluster->world, RETRY_MAX_MS - RETRY_MIN_MS);
}

static void begin_operation(struct cluster *cluster, struct client *client)
{
    struct world *world = cluster->world;
    struct action *action = &client->action;

    *action = (struct action){.asked_ms = world_now_ms(world),
                              .at = (uint8_t)world_draw(world, HISTORY_PLACES)};
    action->kind = (enum action_kind)world_draw(world, 4);
    if (action->at % (1 + HISTORY_NAMES) == 0) { /* delete directories less often */
        action->kind = world_draw(world, 8) == 0     ? ACTION_DELETE
                       : action->kind == ACTION_LOOK ? ACTION_LOOK
                                                     : ACTION_CREATE;
    }
    if (action->kind == ACTION_RENAME) {
        action->to = (uint8_t)(world_draw(world, HISTORY_DIRECTORIES) * (1 + HISTORY_NAMES) + 1 +
                               world_draw(world, HISTORY_NAMES));
        if (action->to == action->at) {
            action->kind = ACTION_LOOK;
        }
    }
    client->operation = ++cluster->operations;
    client->busy = true;
    send_request(cluster, client);
}

/* Record the completed operation and discard the blocks written by its failed attempts. */
static void end_operation(struct cluster *cluster, size_t at)
{
    struct client *client = &cluster->clients[at];
    uint64_t now_ms = world_now_ms(cluster->world);

    client->reply.answered_ms = now_ms;
    history_add(&cluster->history, at, &client->reply);
    for (size_t i = 0; i < client->written_count; i++) {
        workers_settle_block(cluster, client->written[i],
                             (uint32_t)client->written[i]->container == client->reply.id);
    }
    client->written_count = 0;
    client->busy = false;
    client->think_ms = now_ms + world_draw(cluster->world, 10);
}

static void run_client(struct cluster *cluster, size_t at)
{
    struct client *client = &cluster->clients[at];
    struct node *node = world_node(cluster->world, client->master);
    uint64_t now_ms = world_now_ms(cluster->world);

    if (!client->busy) {
        if (cluster->operations < cluster->wanted && now_ms >= client->think_ms) {
            begin_operation(cluster, client);
        }
        return;
    }
    if (client->request_ms != 0 && now_ms >= client->request_ms && !node->paused) {
        client->request_ms = 0;
        if (node->up) {
            masters_on_request(node, at);
        }
    }
    if (client->reply_ms != 0 && now_ms >= client->reply_ms) {
        client->reply_ms = 0;
        if (client->reply_attempt == client->attempt) {
            end_operation(cluster, at);
            return;
        }
    }
    if (now_ms >= client->retry_ms) {
        send_request(cluster, client);
    }
}

void clients_run(struct cluster *cluster)
{
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        run_client(cluster, i);
    }
}

bool clients_are_idle(const struct cluster *cluster)
{
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        if (cluster->clients[i].busy) {
            return false;
        }
    }
    return cluster->operations >= cluster->wanted;
}
