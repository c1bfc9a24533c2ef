/* What share of the reads a policy answers from the cache, over whole traces of reads. */
#include "support.h"

#include <math.h>

#include "worker/store/policy.h"

#define FILES 102000u
#define DATASET 20000u
#define ZIPF_FILES 50000u

struct cache {
    struct reuse *reuse; /* of all that has no part of its own */
    struct cache_parts parts;
    struct policy *policy;
    size_t capacity;
    uint64_t random;
    struct policy_node nodes[FILES];
    uint32_t order[FILES]; /* of the reads of one epoch */
};

static struct cache *cache_new(enum policy_kind kind, size_t capacity)
{
    struct cache *cache = calloc(1, sizeof(*cache));
    struct policy_options options = {.step_factor = 0.25, .attenuation_factor = 2};

    assert_non_null(cache);
    assert_true(cache_parts_add(&cache->parts));
    cache_parts_set_rule(&cache->parts, 0, &(struct part_rule){.kind = kind});
    cache->reuse = cache->parts.at[0].reuse;
    for (uint32_t i = 0; i < FILES; i++) {
        cache->nodes[i] = (struct policy_node){.key = policy_key(i), .bytes = 1000};
    }
    options.parts = &cache->parts;
    cache->policy = policy_new(&options);
    cache->capacity = capacity;
    return cache;
}

static void cache_free(struct cache *cache)
{
    policy_free(cache->policy);
    cache_parts_deinit(&cache->parts);
    free(cache);
}

static uint64_t next_random(struct cache *cache)
{
    return hash_u64(++cache->random);
}

/* As a worker does it. Was it there? */
static bool read_file(struct cache *cache, uint32_t file)
{
    struct policy_node *node = &cache->nodes[file];
    struct reuse *reuse = cache->parts.at[node->part].reuse;

    (void)cache_parts_note_read(&cache->parts, node->part, file, node->member);
    if (node->member) {
        policy_access(cache->policy, node);
        return true;
    }
    if (policy_count(cache->policy) == cache->capacity) {
        if (!policy_replaces(cache->policy, node) && !reuse_is_hot(reuse, file)) {
            return false;
        }
        policy_evict(cache->policy, policy_coldest(cache->policy));
    }
    policy_insert(cache->policy, node);
    return false;
}

static void shuffle(struct cache *cache, uint32_t first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        uint32_t other = (uint32_t)(next_random(cache) % (i + 1));

        cache->order[i] = cache->order[other];
        cache->order[other] = first + i;
    }
}

/* Each file once, in a new order. Returns the hits in percent. */
static double read_epoch(struct cache *cache, uint32_t first, uint32_t count)
{
    uint32_t hits = 0;

    shuffle(cache, first, count);
    for (uint32_t i = 0; i < count; i++) {
        hits += read_file(cache, cache->order[i]);
    }
    return 100.0 * hits / count;
}

static void assert_near(double value, double want, double slack)
{
    if (fabs(value - want) > slack) {
        fail_msg("%.1f %% of hits, want %.1f +- %.1f", value, want, slack);
    }
}

static void epochs_get_the_share_of_the_cache(void **state)
{
    static const unsigned shares[] = {3, 10, 25, 50, 75, 90, 100};

    (void)state;
    for (size_t i = 0; i < sizeof(shares) / sizeof(shares[0]); i++) {
        struct cache *cache = cache_new(POLICY_AUTO, DATASET * shares[i] / 100);

        (void)read_epoch(cache, 0, DATASET);
        (void)read_epoch(cache, 0, DATASET);
        for (int epoch = 3; epoch <= 6; epoch++) {
            assert_near(read_epoch(cache, 0, DATASET), shares[i], 1);
        }
        assert_near(100 * reuse_hits(cache->reuse).expected, shares[i], 5);
        assert_near(100 * reuse_hits(cache->reuse).found, shares[i], 5);
        cache_free(cache);
    }
}

/* What this is for. */
static void epochs_get_little_of_lru(void **state)
{
    struct cache *cache = cache_new(POLICY_LRU, DATASET / 2);

    (void)state;
    (void)read_epoch(cache, 0, DATASET);
    assert_near(read_epoch(cache, 0, DATASET), 15.3, 1);
    /* Of the end of the epoch, where lru finds least. */
    assert_near(100 * reuse_hits(cache->reuse).expected, 100 * reuse_hits(cache->reuse).found, 2);
    cache_free(cache);
}

static void a_finished_dataset_makes_room_for_the_next(void **state)
{
    static const uint32_t sizes[] = {DATASET / 4, DATASET, 2 * DATASET};

    (void)state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
        double share = 100.0 * (DATASET / 2) / sizes[i];

        for (int epoch = 0; epoch < 4; epoch++) {
            (void)read_epoch(cache, 0, DATASET);
        }
        (void)read_epoch(cache, DATASET, sizes[i]);
        (void)read_epoch(cache, DATASET, sizes[i]);
        assert_near(read_epoch(cache, DATASET, sizes[i]), share < 100 ? share : 100, 1);
        cache_free(cache);
    }
}

/* However small the next one is: then nothing but its own reads tells the time. */
static void a_small_dataset_finds_room_after_a_large_one(void **state)
{
    static const uint32_t sizes[] = {1, 100, 1500};

    (void)state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct cache *cache = cache_new(POLICY_AUTO, 100000);

        for (int epoch = 0; epoch < 3; epoch++) {
            (void)read_epoch(cache, 0, 100000);
        }
        for (int epoch = 0; epoch < 7; epoch++) {
            (void)read_epoch(cache, 100000, sizes[i]);
        }
        assert_near(read_epoch(cache, 100000, sizes[i]), 100, 0);
        cache_free(cache);
    }
}

static void two_datasets_share(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
    uint32_t hits[2] = {0};

    (void)state;
    for (uint32_t epoch = 0; epoch < 5; epoch++) {
        /* Both in one order: that of two jobs at the same time. */
        shuffle(cache, 0, 2 * DATASET);
        for (uint32_t i = 0; i < 2 * DATASET; i++) {
            hits[cache->order[i] / DATASET] += read_file(cache, cache->order[i]) && epoch >= 2;
        }
    }
    assert_near(100.0 * hits[0] / (3 * DATASET), 25, 2);
    assert_near(100.0 * hits[1] / (3 * DATASET), 25, 2);
    cache_free(cache);
}

/* Three datasets, read in one order. The second and the third have parts of the cache of their own. */
struct parted {
    uint32_t files[3];
    struct part_rule rules[3];
    double hits[3]; /* out, in percent */
};

static void read_parted(struct parted *parted)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET);
    uint32_t all = 0, hits[3] = {0}, reads[3] = {0};

    assert_true(cache_parts_add(&cache->parts) && cache_parts_add(&cache->parts));
    for (uint32_t part = 0; part < 3; part++) {
        cache_parts_set_rule(&cache->parts, part, &parted->rules[part]);
        for (uint32_t i = 0; i < parted->files[part]; i++) {
            cache->nodes[all++].part = (uint8_t)part;
        }
    }
    for (uint32_t epoch = 0; epoch < 6; epoch++) {
        shuffle(cache, 0, all);
        for (uint32_t i = 0; i < all; i++) {
            uint32_t part = cache->nodes[cache->order[i]].part;

            hits[part] += read_file(cache, cache->order[i]) && epoch >= 3;
            reads[part] += epoch >= 3;
        }
    }
    for (uint32_t part = 0; part < 3; part++) {
        parted->hits[part] = 100.0 * hits[part] / reads[part];
    }
    cache_free(cache);
}

/* Each as if it had a cache for itself, however large the others are. */
static void datasets_get_their_parts(void **state)
{
    struct parted parted = {
        .files = {2 * DATASET, DATASET, DATASET},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_AUTO, 1, 20}, {POLICY_AUTO, 2, 50}}};

    (void)state;
    read_parted(&parted);
    assert_near(parted.hits[0], 15, 1); /* it has the rest, 30 */
    assert_near(parted.hits[1], 20, 1);
    assert_near(parted.hits[2], 50, 1);
}

static void what_a_dataset_leaves_of_its_part_is_for_the_others(void **state)
{
    struct parted parted = {
        .files = {DATASET, DATASET / 10, DATASET / 10},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_AUTO, 1, 20}, {POLICY_AUTO, 2, 50}}};

    (void)state;
    read_parted(&parted);
    assert_near(parted.hits[0], 80, 1);
    assert_near(parted.hits[1], 100, 1);
    assert_near(parted.hits[2], 100, 1);
}

/* --- Several workers, each with a part of the readers --- */

#define WORKERS_MAX 24u

struct cluster {
    struct cache *caches[WORKERS_MAX];
    unsigned count;
    uint64_t random;
};

static struct cache *holder(const struct cluster *cluster, uint32_t file)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        if (cluster->caches[i]->nodes[file].member) {
            return cluster->caches[i];
        }
    }
    return NULL;
}

/* The reader's worker has read what another one has. As store_admits() and its callers do it. */
static void take_copy(struct cache *cache, uint32_t file)
{
    bool often = reuse_is_hot(cache->reuse, file);

    if (policy_count(cache->policy) == cache->capacity) {
        cache->nodes[file].doubled = !often;
        if (!often && !policy_replaces(cache->policy, &cache->nodes[file])) {
            return;
        }
        policy_evict(cache->policy, policy_coldest(cache->policy));
    }
    cache->nodes[file].doubled = !often;
    policy_insert(cache->policy, &cache->nodes[file]);
}

/* Returns the percentage that no worker had. */
static double read_epoch_together(struct cluster *cluster, uint32_t first, uint32_t count)
{
    struct cache *order = cluster->caches[0];
    uint32_t hits = 0;

    shuffle(order, first, count);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t file = order->order[i];
        struct cache *cache = cluster->caches[hash_u64(++cluster->random) % cluster->count];
        struct cache *other = cache->nodes[file].member ? NULL : holder(cluster, file);

        if (other == NULL) {
            cache->nodes[file].doubled = cache->nodes[file].member && cache->nodes[file].doubled;
            hits += read_file(cache, file);
        } else {
            hits += read_file(other, file);
            take_copy(cache, file);
        }
    }
    return 100.0 * hits / count;
}

static void cluster_init(struct cluster *cluster, unsigned count, uint32_t capacity)
{
    cluster->count = count;
    for (uint32_t i = 0; i < cluster->count; i++) {
        cluster->caches[i] = cache_new(POLICY_AUTO, capacity / count);
        cluster->caches[i]->random = i;
    }
    cluster->random = 7;
}

static void cluster_deinit(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        cache_free(cluster->caches[i]);
    }
}

static void workers_together_get_the_share_of_their_caches(void **state)
{
    static const unsigned shares[] = {10, 25, 50, 75, 90, 100, 110, 150, 250};

    (void)state;
    for (size_t i = 0; i < sizeof(shares) / sizeof(shares[0]); i++) {
        struct cluster cluster;

        cluster_init(&cluster, 3, DATASET * shares[i] / 100);
        (void)read_epoch_together(&cluster, 0, DATASET);
        (void)read_epoch_together(&cluster, 0, DATASET);
        for (int epoch = 3; epoch <= 6; epoch++) {
            assert_near(read_epoch_together(&cluster, 0, DATASET),
                        shares[i] < 100 ? shares[i] : 100, 1);
        }
        cluster_deinit(&cluster);
    }
}

/* Each sees all reads of what it has, and hardly any of the rest. */
static void many_workers_get_their_share_too(void **state)
{
    const uint32_t files = FILES / 2;
    struct cluster cluster;

    (void)state;
    cluster_init(&cluster, WORKERS_MAX, files / 2);
    for (uint32_t first = 0; first < FILES; first += files) { /* one dataset after the other */
        (void)read_epoch_together(&cluster, first, files);
        assert_near(read_epoch_together(&cluster, first, files), 50, 2);
        for (int epoch = 3; epoch <= 5; epoch++) {
            assert_near(read_epoch_together(&cluster, first, files), 50, 1);
        }
    }
    cluster_deinit(&cluster);
}

/* The room that copies have is there for others. */
static void copies_make_room_for_another_dataset(void **state)
{
    struct cluster cluster;

    (void)state;
    cluster_init(&cluster, 3, DATASET * 11 / 10);
    for (int epoch = 1; epoch <= 4; epoch++) {
        (void)read_epoch_together(&cluster, 0, DATASET / 2);
    }
    for (int epoch = 5; epoch <= 6; epoch++) { /* both from now on */
        (void)read_epoch_together(&cluster, 0, DATASET);
    }
    assert_near(read_epoch_together(&cluster, 0, DATASET), 100, 1);
    cluster_deinit(&cluster);
}

/* Few files are read often, most seldom: LRU is good at that. @wonders: between them others are read, each once. */
static double read_by_zipf(enum policy_kind kind, size_t capacity, bool wonders)
{
    struct cache *cache = cache_new(kind, capacity);
    double *sums = calloc(ZIPF_FILES, sizeof(*sums));
    uint32_t hits = 0, count = 0;

    for (uint32_t i = 0; i < ZIPF_FILES; i++) {
        sums[i] = (i > 0 ? sums[i - 1] : 0) + 1 / pow(i + 1, 0.9);
    }
    for (uint32_t i = 0; i < 300000; i++) {
        double at = (double)(next_random(cache) >> 11) / 0x1p53 * sums[ZIPF_FILES - 1];
        uint32_t low = 0, high = ZIPF_FILES - 1;
        bool hit;

        while (low < high) {
            uint32_t middle = (low + high) / 2;

            if (sums[middle] < at) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        if (wonders && i % 6 == 0) {
            (void)read_file(cache, ZIPF_FILES + i / 6);
        }
        hit = read_file(cache, low);
        hits += hit && i >= 100000;
        count += i >= 100000;
    }
    free(sums);
    cache_free(cache);
    return 100.0 * hits / count;
}

static void favourites_are_found_as_by_lru(void **state)
{
    (void)state;
    for (size_t capacity = 1000; capacity <= 16000; capacity *= 4) {
        assert_near(read_by_zipf(POLICY_AUTO, capacity, false),
                    read_by_zipf(POLICY_LRU, capacity, false), 1);
    }
}

static void who_reads_everything_once_drives_out_no_favourites(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, 5000);
    uint32_t hits = 0, count = 0;

    (void)state;
    for (uint32_t i = 0; i < 110000; i++) {
        if (i % 2 == 0) {
            (void)read_file(cache, 1000 + i / 2);
        } else {
            bool hit = read_file(cache, (uint32_t)(next_random(cache) % 1000));

            hits += hit && i >= 20000;
            count += i >= 20000;
        }
    }
    assert_true(100.0 * hits / count > 97);
    cache_free(cache);
}

static void new_favourites_find_room_in_the_midst_of_epochs(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
    uint32_t hits = 0, favourite_hits = 0, count = 0;

    (void)state;
    for (int epoch = 0; epoch < 3; epoch++) {
        (void)read_epoch(cache, 0, DATASET);
    }
    for (int epoch = 0; epoch < 2; epoch++) {
        hits = favourite_hits = count = 0;
        shuffle(cache, 0, DATASET);
        for (uint32_t i = 0; i < DATASET; i++) {
            hits += read_file(cache, cache->order[i]);
            if (i % 4 == 0) {
                favourite_hits += read_file(cache, DATASET + (uint32_t)(next_random(cache) % 200));
                count++;
            }
        }
    }
    assert_near(100.0 * hits / DATASET, 49, 1.5);
    assert_true(100.0 * favourite_hits / count > 95);
    cache_free(cache);
}

static void s3fifo_beats_lru_among_what_is_read_once(void **state)
{
    (void)state;
    for (size_t capacity = 1000; capacity <= 4000; capacity *= 4) {
        double lru = read_by_zipf(POLICY_LRU, capacity, true);

        assert_near(read_by_zipf(POLICY_S3FIFO, capacity, true), lru + 11, 3);
    }
}

/* Also of a dataset that is too large to be known again, where auto finds nothing. */
static void epoch_gets_the_share_from_the_second_epoch_on(void **state)
{
    static const uint32_t sizes[][2] = {{2000, DATASET}, {18000, DATASET}, {2000, 100000}};

    (void)state;
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct cache *cache = cache_new(POLICY_EPOCH, sizes[i][0]);

        (void)read_epoch(cache, 0, sizes[i][1]);
        for (int epoch = 2; epoch <= 4; epoch++) {
            assert_near(read_epoch(cache, 0, sizes[i][1]), 100.0 * sizes[i][0] / sizes[i][1], 0.2);
        }
        cache_free(cache);
    }
}

static void epoch_gives_up_a_finished_dataset(void **state)
{
    struct cache *cache = cache_new(POLICY_EPOCH, DATASET / 2);

    (void)state;
    for (uint32_t epoch = 0; epoch < 5; epoch++) {
        (void)read_epoch(cache, epoch < 2 ? 0 : DATASET, DATASET);
    }
    assert_near(read_epoch(cache, DATASET, DATASET), 50, 1);
    cache_free(cache);
}

/* In the same order each time, which is the worst for lru. */
static double read_cycle(struct cache *cache)
{
    uint32_t hits = 0;

    for (uint32_t i = 0; i < DATASET; i++) {
        hits += read_file(cache, i);
    }
    return 100.0 * hits / DATASET;
}

static void a_full_cache_follows_a_change_of_policy(void **state)
{
    (void)state;
    for (unsigned kind = POLICY_S3FIFO; kind <= POLICY_LRFU; kind++) {
        struct cache *cache = cache_new(kind, DATASET / 2);

        (void)read_cycle(cache);
        assert_near(read_cycle(cache), 0, kind == POLICY_S3FIFO ? 10 : 0);
        cache_parts_set_rule(&cache->parts, 0, &(struct part_rule){.kind = POLICY_EPOCH});
        assert_near(read_cycle(cache), 50, 1);
        assert_near(read_cycle(cache), 50, 1);
        cache_parts_set_rule(&cache->parts, 0, &(struct part_rule){.kind = POLICY_LRU});
        (void)read_cycle(cache);
        assert_near(read_cycle(cache), 0, 0);
        cache_free(cache);
    }
}

static void each_part_has_its_policy(void **state)
{
    struct parted parted = {
        .files = {DATASET, DATASET / 5 - 100, DATASET},
        .rules = {{POLICY_LRU, 0, 0}, {POLICY_LRFU, 1, 20}, {POLICY_EPOCH, 2, 30}}};

    (void)state;
    read_parted(&parted);
    assert_near(parted.hits[0], 15.3, 1);
    assert_near(parted.hits[1], 100, 0.1);
    assert_near(parted.hits[2], 30, 1);
}

/* The third lies in the second one's path, and takes nothing from the first. */
static void without_a_percent_room_is_shared_as_the_reads_are(void **state)
{
    struct parted parted = {
        .files = {DATASET, DATASET / 2, DATASET / 2},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_EPOCH, 1, 50}, {POLICY_LRU, 1, 50}}};

    (void)state;
    read_parted(&parted);
    assert_near(parted.hits[0], 50, 1);
    assert_near(parted.hits[1], 50, 2);
    assert_near(parted.hits[2], 15.3, 2);
}

static void what_epoch_keeps_gives_way_when_nobody_reads_it(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);

    (void)state;
    assert_true(cache_parts_add(&cache->parts));
    cache_parts_set_rule(&cache->parts, 1, &(struct part_rule){.kind = POLICY_EPOCH});
    for (uint32_t i = 0; i < DATASET; i++) {
        cache->nodes[i].part = 1;
    }
    (void)read_epoch(cache, 0, DATASET);
    assert_near(read_epoch(cache, 0, DATASET), 50, 0.2);
    for (int epoch = 0; epoch < 3; epoch++) {
        (void)read_epoch(cache, DATASET, DATASET);
    }
    assert_near(read_epoch(cache, DATASET, DATASET), 50, 1);
    cache_free(cache);
}

static void nothing_is_admitted_in_the_place_of_what_is_open(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
    const struct policy_node added = {.part = 1, .bytes = 1000};

    (void)state;
    assert_true(cache_parts_add(&cache->parts));
    cache_parts_set_rule(&cache->parts, 1, &(struct part_rule){.kind = POLICY_EPOCH});
    for (uint32_t i = 0; i < DATASET; i++) {
        cache->nodes[i].part = 1;
    }
    (void)read_file(cache, DATASET);
    policy_resize(cache->policy, &cache->nodes[DATASET], 100000);
    policy_hold(cache->policy, &cache->nodes[DATASET], true);
    (void)read_epoch(cache, 0, DATASET);
    assert_false(policy_replaces(cache->policy, &added));
    policy_hold(cache->policy, &cache->nodes[DATASET], false);
    assert_true(policy_replaces(cache->policy, &added));
    assert_ptr_equal(policy_coldest(cache->policy), &cache->nodes[DATASET]);
    cache_free(cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(epochs_get_the_share_of_the_cache),
        cmocka_unit_test(epochs_get_little_of_lru),
        cmocka_unit_test(a_finished_dataset_makes_room_for_the_next),
        cmocka_unit_test(a_small_dataset_finds_room_after_a_large_one),
        cmocka_unit_test(two_datasets_share),
        cmocka_unit_test(s3fifo_beats_lru_among_what_is_read_once),
        cmocka_unit_test(epoch_gets_the_share_from_the_second_epoch_on),
        cmocka_unit_test(epoch_gives_up_a_finished_dataset),
        cmocka_unit_test(a_full_cache_follows_a_change_of_policy),
        cmocka_unit_test(each_part_has_its_policy),
        cmocka_unit_test(nothing_is_admitted_in_the_place_of_what_is_open),
        cmocka_unit_test(without_a_percent_room_is_shared_as_the_reads_are),
        cmocka_unit_test(what_epoch_keeps_gives_way_when_nobody_reads_it),
        cmocka_unit_test(datasets_get_their_parts),
        cmocka_unit_test(what_a_dataset_leaves_of_its_part_is_for_the_others),
        cmocka_unit_test(workers_together_get_the_share_of_their_caches),
        cmocka_unit_test(many_workers_get_their_share_too),
        cmocka_unit_test(copies_make_room_for_another_dataset),
        cmocka_unit_test(favourites_are_found_as_by_lru),
        cmocka_unit_test(new_favourites_find_room_in_the_midst_of_epochs),
        cmocka_unit_test(who_reads_everything_once_drives_out_no_favourites),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
