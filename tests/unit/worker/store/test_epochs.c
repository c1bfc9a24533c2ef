/* Tests of each policy's hit rate over whole read traces. */
#include "support.h"

#include <math.h>

#include "worker/store/policy.h"

#define FILES 102000u
#define DATASET 20000u
#define ZIPF_FILES 50000u

struct cache {
    struct reuse *reuse; /* of the default cache part */
    struct cache_parts parts;
    struct policy *policy;
    size_t capacity;
    uint64_t random;
    struct policy_node nodes[FILES];
    uint32_t order[FILES]; /* read order of one epoch */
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

/* Simulate a read on a worker. Return true on a hit. */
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

/* Read each file once, in a new random order. Return the hit rate in percent. */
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

static void epoch_hit_rate_equals_the_cached_fraction(void **state)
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

/* This weakness of LRU is the reason for the epoch policy. */
static void lru_has_a_low_hit_rate_on_epochs(void **state)
{
    struct cache *cache = cache_new(POLICY_LRU, DATASET / 2);

    (void)state;
    (void)read_epoch(cache, 0, DATASET);
    assert_near(read_epoch(cache, 0, DATASET), 15.3, 1);
    /* These figures cover the end of the epoch, where LRU has the fewest hits. */
    assert_near(100 * reuse_hits(cache->reuse).expected, 100 * reuse_hits(cache->reuse).found, 2);
    cache_free(cache);
}

static void a_finished_dataset_is_evicted_for_the_next(void **state)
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

/* However small the new dataset is. Only its own reads advance the policy's clock. */
static void a_small_dataset_is_cached_after_a_large_one(void **state)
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

static void two_datasets_share_the_cache_evenly(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
    uint32_t hits[2] = {0};

    (void)state;
    for (uint32_t epoch = 0; epoch < 5; epoch++) {
        /* Interleave both datasets, as two concurrent jobs would. */
        shuffle(cache, 0, 2 * DATASET);
        for (uint32_t i = 0; i < 2 * DATASET; i++) {
            hits[cache->order[i] / DATASET] += read_file(cache, cache->order[i]) && epoch >= 2;
        }
    }
    assert_near(100.0 * hits[0] / (3 * DATASET), 25, 2);
    assert_near(100.0 * hits[1] / (3 * DATASET), 25, 2);
    cache_free(cache);
}

/* Three datasets with interleaved reads. The second and third have their own cache parts. */
struct partitioned {
    uint32_t files[3];
    struct part_rule rules[3];
    double hits[3]; /* output: hit rates in percent */
};

static void read_partitioned(struct partitioned *partitioned)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET);
    uint32_t all = 0, hits[3] = {0}, reads[3] = {0};

    assert_true(cache_parts_add(&cache->parts) && cache_parts_add(&cache->parts));
    for (uint32_t part = 0; part < 3; part++) {
        cache_parts_set_rule(&cache->parts, part, &partitioned->rules[part]);
        for (uint32_t i = 0; i < partitioned->files[part]; i++) {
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
        partitioned->hits[part] = 100.0 * hits[part] / reads[part];
    }
    cache_free(cache);
}

/* Each dataset behaves as if it had its own cache, however large the others are. */
static void datasets_get_their_parts(void **state)
{
    struct partitioned partitioned = {
        .files = {2 * DATASET, DATASET, DATASET},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_AUTO, 1, 20}, {POLICY_AUTO, 2, 50}}};

    (void)state;
    read_partitioned(&partitioned);
    assert_near(partitioned.hits[0], 15, 1); /* it gets the remaining 30 % of the cache */
    assert_near(partitioned.hits[1], 20, 1);
    assert_near(partitioned.hits[2], 50, 1);
}

static void unused_space_of_a_part_goes_to_other_datasets(void **state)
{
    struct partitioned partitioned = {
        .files = {DATASET, DATASET / 10, DATASET / 10},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_AUTO, 1, 20}, {POLICY_AUTO, 2, 50}}};

    (void)state;
    read_partitioned(&partitioned);
    assert_near(partitioned.hits[0], 80, 1);
    assert_near(partitioned.hits[1], 100, 1);
    assert_near(partitioned.hits[2], 100, 1);
}

/* --- Several workers, each serving some of the readers --- */

#define WORKERS_MAX 24u

struct cluster {
    struct cache *caches[WORKERS_MAX];
    unsigned count;
    uint64_t random;
};

static struct cache *find_holder(const struct cluster *cluster, uint32_t file)
{
    for (uint32_t i = 0; i < cluster->count; i++) {
        if (cluster->caches[i]->nodes[file].member) {
            return cluster->caches[i];
        }
    }
    return NULL;
}

/* Decide whether the reader's worker keeps a copy of a file that it read from another worker.
 * Mirrors store_admits() and its callers. */
static void admit_copy(struct cache *cache, uint32_t file)
{
    bool hot = reuse_is_hot(cache->reuse, file);

    if (policy_count(cache->policy) == cache->capacity) {
        cache->nodes[file].doubled = !hot;
        if (!hot && !policy_replaces(cache->policy, &cache->nodes[file])) {
            return;
        }
        policy_evict(cache->policy, policy_coldest(cache->policy));
    }
    cache->nodes[file].doubled = !hot;
    policy_insert(cache->policy, &cache->nodes[file]);
}

/* Read one epoch across the cluster. Return the percentage of reads that some worker had cached. */
static double read_epoch_together(struct cluster *cluster, uint32_t first, uint32_t count)
{
    struct cache *order = cluster->caches[0];
    uint32_t hits = 0;

    shuffle(order, first, count);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t file = order->order[i];
        struct cache *cache = cluster->caches[hash_u64(++cluster->random) % cluster->count];
        struct cache *other = cache->nodes[file].member ? NULL : find_holder(cluster, file);

        if (other == NULL) {
            cache->nodes[file].doubled = cache->nodes[file].member && cache->nodes[file].doubled;
            hits += read_file(cache, file);
        } else {
            hits += read_file(other, file);
            admit_copy(cache, file);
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

static void cluster_hit_rate_equals_the_cached_fraction(void **state)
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

/* Each worker sees all reads of the files it has, and hardly any of the others. */
static void hit_rate_holds_with_many_workers(void **state)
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

/* Space taken by duplicates is available to other files. */
static void duplicates_are_evicted_for_another_dataset(void **state)
{
    struct cluster cluster;

    (void)state;
    cluster_init(&cluster, 3, DATASET * 11 / 10);
    for (int epoch = 1; epoch <= 4; epoch++) {
        (void)read_epoch_together(&cluster, 0, DATASET / 2);
    }
    for (int epoch = 5; epoch <= 6; epoch++) { /* both datasets from now on */
        (void)read_epoch_together(&cluster, 0, DATASET);
    }
    assert_near(read_epoch_together(&cluster, 0, DATASET), 100, 1);
    cluster_deinit(&cluster);
}

/* Return the hit rate for Zipf-distributed reads: a few files are hot and most are cold, which
 * suits LRU. With @one_hit_wonders, mix in files that are read only once. */
static double read_by_zipf(enum policy_kind kind, size_t capacity, bool one_hit_wonders)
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
        if (one_hit_wonders && i % 6 == 0) {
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

static void auto_matches_lru_on_zipf_reads(void **state)
{
    (void)state;
    for (size_t capacity = 1000; capacity <= 16000; capacity *= 4) {
        assert_near(read_by_zipf(POLICY_AUTO, capacity, false),
                    read_by_zipf(POLICY_LRU, capacity, false), 1);
    }
}

static void a_scan_does_not_evict_hot_files(void **state)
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

static void new_hot_files_are_admitted_during_epochs(void **state)
{
    struct cache *cache = cache_new(POLICY_AUTO, DATASET / 2);
    uint32_t hits = 0, hot_hits = 0, count = 0;

    (void)state;
    for (int epoch = 0; epoch < 3; epoch++) {
        (void)read_epoch(cache, 0, DATASET);
    }
    for (int epoch = 0; epoch < 2; epoch++) {
        hits = hot_hits = count = 0;
        shuffle(cache, 0, DATASET);
        for (uint32_t i = 0; i < DATASET; i++) {
            hits += read_file(cache, cache->order[i]);
            if (i % 4 == 0) {
                hot_hits += read_file(cache, DATASET + (uint32_t)(next_random(cache) % 200));
                count++;
            }
        }
    }
    assert_near(100.0 * hits / DATASET, 49, 1.5);
    assert_true(100.0 * hot_hits / count > 95);
    cache_free(cache);
}

static void s3fifo_beats_lru_with_one_hit_wonders(void **state)
{
    (void)state;
    for (size_t capacity = 1000; capacity <= 4000; capacity *= 4) {
        double lru = read_by_zipf(POLICY_LRU, capacity, true);

        assert_near(read_by_zipf(POLICY_S3FIFO, capacity, true), lru + 11, 3);
    }
}

/* Even for a dataset too large for reuse detection, where the auto policy gets no hits. */
static void epoch_policy_hits_from_the_second_epoch(void **state)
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

static void epoch_policy_evicts_a_finished_dataset(void **state)
{
    struct cache *cache = cache_new(POLICY_EPOCH, DATASET / 2);

    (void)state;
    for (uint32_t epoch = 0; epoch < 5; epoch++) {
        (void)read_epoch(cache, epoch < 2 ? 0 : DATASET, DATASET);
    }
    assert_near(read_epoch(cache, DATASET, DATASET), 50, 1);
    cache_free(cache);
}

/* Read the dataset in a fixed order, which is the worst case for LRU. */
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
    struct partitioned partitioned = {
        .files = {DATASET, DATASET / 5 - 100, DATASET},
        .rules = {{POLICY_LRU, 0, 0}, {POLICY_LRFU, 1, 20}, {POLICY_EPOCH, 2, 30}}};

    (void)state;
    read_partitioned(&partitioned);
    assert_near(partitioned.hits[0], 15.3, 1);
    assert_near(partitioned.hits[1], 100, 0.1);
    assert_near(partitioned.hits[2], 30, 1);
}

/* The third dataset is below the second one's path and takes no space from the first. */
static void parts_of_one_pool_share_space_by_their_reads(void **state)
{
    struct partitioned partitioned = {
        .files = {DATASET, DATASET / 2, DATASET / 2},
        .rules = {{POLICY_AUTO, 0, 0}, {POLICY_EPOCH, 1, 50}, {POLICY_LRU, 1, 50}}};

    (void)state;
    read_partitioned(&partitioned);
    assert_near(partitioned.hits[0], 50, 1);
    assert_near(partitioned.hits[1], 50, 2);
    assert_near(partitioned.hits[2], 15.3, 2);
}

static void epoch_policy_yields_space_when_no_longer_read(void **state)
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

static void an_open_file_is_not_replaced(void **state)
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
        cmocka_unit_test(epoch_hit_rate_equals_the_cached_fraction),
        cmocka_unit_test(lru_has_a_low_hit_rate_on_epochs),
        cmocka_unit_test(a_finished_dataset_is_evicted_for_the_next),
        cmocka_unit_test(a_small_dataset_is_cached_after_a_large_one),
        cmocka_unit_test(two_datasets_share_the_cache_evenly),
        cmocka_unit_test(s3fifo_beats_lru_with_one_hit_wonders),
        cmocka_unit_test(epoch_policy_hits_from_the_second_epoch),
        cmocka_unit_test(epoch_policy_evicts_a_finished_dataset),
        cmocka_unit_test(a_full_cache_follows_a_change_of_policy),
        cmocka_unit_test(each_part_has_its_policy),
        cmocka_unit_test(an_open_file_is_not_replaced),
        cmocka_unit_test(parts_of_one_pool_share_space_by_their_reads),
        cmocka_unit_test(epoch_policy_yields_space_when_no_longer_read),
        cmocka_unit_test(datasets_get_their_parts),
        cmocka_unit_test(unused_space_of_a_part_goes_to_other_datasets),
        cmocka_unit_test(cluster_hit_rate_equals_the_cached_fraction),
        cmocka_unit_test(hit_rate_holds_with_many_workers),
        cmocka_unit_test(duplicates_are_evicted_for_another_dataset),
        cmocka_unit_test(auto_matches_lru_on_zipf_reads),
        cmocka_unit_test(new_hot_files_are_admitted_during_epochs),
        cmocka_unit_test(a_scan_does_not_evict_hot_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
