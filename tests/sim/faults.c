/* Random fault injection and recovery. */
#include "world_internal.h"

#define WALL_JUMP_MS 100000000u /* more than a day, in either direction */

static bool all_nodes_healthy(struct world *world)
{
    bool healthy = world->acked > 10;

    for (size_t i = 0; i < world->options.nodes; i++) {
        const struct node *node = &world->nodes[i];

        healthy &= node_works(node) && node->quorum.joined;
    }
    return healthy;
}

void world_end_trouble(struct world *world)
{
    world->blocked = 0;
    world->loss = 0;
    world->delay_ms = 3;
    for (size_t i = 0; i < world->options.nodes; i++) {
        world->nodes[i].paused = false;
        world->privates[i].refusals = 0;
        if (!world->nodes[i].up) {
            node_start(&world->nodes[i]);
        }
    }
}

/* Partition the nodes into two sides, or block random one-way links. */
static void block_links(struct world *world)
{
    uint64_t side = world_draw(world, 1u << (world->options.nodes + 1));

    world->blocked = 0;
    for (uint64_t from = 1; from <= world->options.nodes; from++) {
        for (uint64_t to = 1; to <= world->options.nodes; to++) {
            bool cut = (side & 1) != 0 ? ((side >> from ^ side >> to) & 1) != 0
                                       : world_draw(world, 2) == 0;

            world->blocked |= (uint64_t)cut << (from * 8 + to);
        }
    }
}

void world_cause_trouble(struct world *world)
{
    struct node *node = &world->nodes[world_draw(world, world->options.nodes)];
    const struct quorum_members members = node->quorum.members;
    struct node *leader = world_leader(world);

    switch (world_draw(world, 11)) {
    case 0:
        node_kill(node);
        break;
    case 1:
        node->paused = node->up && !node->paused;
        break;
    case 2:
        world->loss = (uint32_t)world_draw(world, 300);
        break;
    case 3:
        world->delay_ms = 1 + (uint32_t)world_draw(world, 200);
        break;
    case 4:
        block_links(world);
        break;
    case 5: /* lose one disk, only while all nodes are healthy */
        if (all_nodes_healthy(world)) {
            node_format(node, &members);
        }
        break;
    case 6:
        if (leader != NULL) {
            quorum_transfer(&leader->quorum, node->id, node_clock_ms(leader));
        }
        break;
    case 7: /* a full or broken disk, intermittent or permanent */
        node->private->refusals =
            (uint32_t)world_draw(world, 3) == 0 ? 1000 : 1 + (uint32_t)world_draw(world, 100);
        break;
    case 8: /* step the wall clock */
        node->private->wall_ms = (int64_t)world_draw(world, 2 * WALL_JUMP_MS) - WALL_JUMP_MS;
        break;
    default:
        world_end_trouble(world);
    }
}
