/* Masters, workers and clients under all faults of world.h. Clients create, delete, rename and look
 * up files. They retry unanswered requests with the same operation id on any master that claims to
 * lead. In addition to the invariants of world.h, the test checks that:
 * - the history that clients observed is linearizable (history.h);
 * - all masters have the same namespace at the same log index;
 * - clients are sent to workers that have the data or had it recently;
 * - once faults stop, every master knows each block, and exactly the files that no worker has are
 *   LOST.
 *
 * SIM_SEEDS=1000 SIM_STEPS=10000  a long search: number of seeds, operations per seed
 * SIM_FIRST=17                    the first seed
 * SIM_PLANT=1..4                  inject a bug; see enum plant */
#include "cluster.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/arena.h"
#include "common/base/log.h"
#include "iterations.h"

#define RECOVERY_MS 20000u       /* long enough for every client to get its reply */
#define EPISODE_OPERATIONS 1500u /* operations between fault-free periods */

void cluster_violation(struct cluster *cluster, const char *what)
{
    cluster->violated = true;
    if (cluster->plant == PLANT_NONE) {
        world_fail(cluster->world, what);
    }
}

static void run(struct cluster *cluster, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++) {
        world_step(cluster->world);
        masters_run(cluster);
        workers_run(cluster);
        clients_run(cluster);
    }
}

static void print_history(const struct cluster *cluster, const size_t deepest[HISTORY_CLIENTS])
{
    for (size_t i = 0; i < HISTORY_CLIENTS; i++) {
        for (size_t at = deepest[i] > 2 ? deepest[i] - 2 : 0;
             at < cluster->history.counts[i] && at < deepest[i] + 3; at++) {
            char text[200];

            action_say(&cluster->history.actions[i][at], i, text, sizeof(text));
            print_message("%s%s\n", at == deepest[i] ? "--> " : "    ", text);
        }
    }
}

/* Inject faults for @operations operations, then let the cluster converge and check it. */
static void run_episode(struct cluster *cluster, uint64_t operations)
{
    cluster->wanted += operations;
    while (cluster->operations < cluster->wanted) {
        if (world_draw(cluster->world, 4) == 0) {
            workers_cause_trouble(cluster);
        } else {
            world_cause_trouble(cluster->world);
        }
        run(cluster, 50 + world_draw(cluster->world, 700));
    }
    world_end_trouble(cluster->world);
    workers_end_trouble(cluster);
    for (unsigned i = 0; i < RECOVERY_MS && !clients_are_idle(cluster); i++) {
        run(cluster, 1);
    }
    WORLD_CHECK(cluster->world, clients_are_idle(cluster));
    run(cluster, CALM_MS);
    masters_check_blocks(cluster);
}

/* Run one simulation. Returns true if the injected bug was detected. */
static bool run_seed(uint64_t seed, uint64_t operations, enum plant plant)
{
    struct cluster cluster = {.plant = plant, .arena = arena_new(16u << 20)};
    size_t nodes = seed % 4 == 0 ? 5 : 3, deepest[HISTORY_CLIENTS];

    assert_non_null(cluster.arena);
    cluster.world = world_new(&(struct world_options){.seed = seed,
                                                      .nodes = nodes,
                                                      .members = nodes,
                                                      .machine = &masters_machine,
                                                      .context = &cluster});
    workers_start(&cluster);
    run(&cluster, 2500);
    masters_make_root(&cluster);
    run(&cluster, 200);
    for (uint64_t left = operations; left > 0;) {
        uint64_t some = left < EPISODE_OPERATIONS ? left : EPISODE_OPERATIONS;

        run_episode(&cluster, some);
        left -= some;
    }
    if (!history_is_linearizable(&cluster.history, deepest)) {
        if (plant == PLANT_NONE) {
            print_history(&cluster, deepest);
        }
        cluster_violation(&cluster, "no order of the operations explains what the clients saw");
    }
    workers_free(&cluster);
    world_free(cluster.world);
    history_deinit(&cluster.history);
    free(cluster.hashes);
    arena_free(cluster.arena);
    return cluster.violated;
}

static uint64_t env_or_default(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void namespace_is_linearizable_under_faults(void **state)
{
    uint64_t first = env_or_default("SIM_FIRST", 1),
             seeds = env_or_default("SIM_SEEDS", ITERATIONS(8));
    uint64_t operations = env_or_default("SIM_STEPS", 1500);

    (void)state;
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        (void)run_seed(seed, operations, (enum plant)env_or_default("SIM_PLANT", PLANT_NONE));
        if (seed % 50 == 0) {
            print_message("reached seed %" PRIu64 "\n", seed);
        }
    }
}

/* Verify that the simulation is able to detect bugs. */
static void injected_bugs_are_detected(void **state)
{
    (void)state;
    /* a long search, or a run under a memory checker */
    if (getenv("SIM_SEEDS") != NULL || ITERATIONS_DIVISOR > 1) {
        skip();
    }
    for (enum plant plant = PLANT_NONE + 1; plant < PLANTS; plant++) {
        uint64_t seed = 1;

        while (!run_seed(seed, 1500, plant)) {
            assert_in_range(++seed, 1, 60);
        }
        print_message("bug %d: found with seed %" PRIu64 "\n", (int)plant, seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(namespace_is_linearizable_under_faults),
        cmocka_unit_test(injected_bugs_are_detected),
    };

    log_set_level(LOG_LEVEL_OFF);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
