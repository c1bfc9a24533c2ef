#include "worker/store/cache_parts.h"

#include <math.h>
#include <stddef.h>

#include "common/base/assert.h"

/* Read counts decay to 1/e over as many reads as there are cached keys, but at least this many. */
#define FADE_READS_MIN 1024u
/* Hysteresis. Random changes in a part's share would make it evict data that it should keep. */
#define SLACK 1.125

void cache_parts_deinit(struct cache_parts *parts)
{
    for (unsigned i = 0; i < parts->count; i++) {
        reuse_free(parts->at[i].reuse);
        ghosts_deinit(&parts->at[i].ghosts);
    }
    parts->count = 0;
}

bool cache_parts_add(struct cache_parts *parts)
{
    struct reuse *reuse = reuse_new();

    ALX_ASSERT(parts->count < CACHE_PARTS_MAX);
    if (reuse == NULL) {
        return false;
    }
    parts->at[parts->count] = (struct cache_part){.rule.pool = parts->count, .reuse = reuse};
    parts->count++;
    return true;
}

void cache_parts_set_rule(struct cache_parts *parts, unsigned index, const struct part_rule *rule)
{
    struct cache_part *part = &parts->at[index];

    ALX_ASSERT(index < parts->count);
    ALX_ASSERT(rule->pool < parts->count);
    part->rule = *rule;
    reuse_set_keeping(part->reuse, rule->kind == POLICY_AUTO    ? REUSE_KEEP_IF_BETTER
                                   : rule->kind == POLICY_EPOCH ? REUSE_KEEP_ALWAYS
                                                                : REUSE_KEEP_NEVER);
    if (rule->kind != POLICY_S3FIFO) {
        ghosts_deinit(&part->ghosts);
    }
}

static void count_reads(struct cache_parts *parts, struct cache_part *part, double reads)
{
    uint64_t cached = 0;
    double left;

    for (unsigned i = 0; i < parts->count; i++) {
        cached += reuse_cached(parts->at[i].reuse);
    }
    left = exp(-reads / fmax((double)cached, FADE_READS_MIN));
    part->reads += reads;
    for (struct cache_part *at = parts->at; at < parts->at + parts->count; at++) {
        at->reads = at->reads > 1e-9 ? at->reads * left : 0; /* subnormal numbers are slow */
        at->weight = fmin(fmax(at->weight, at->reads / SLACK), at->reads * SLACK);
    }
}

struct reuse_read cache_parts_note_read(struct cache_parts *parts, unsigned index, uint64_t key,
                                        bool hit)
{
    struct reuse_read read = reuse_note(parts->at[index].reuse, key, hit);

    if (read.reads > 0) {
        count_reads(parts, &parts->at[index], (double)read.reads);
    }
    return read;
}

void cache_parts_weigh(const struct cache_parts *parts, const uint64_t *bytes,
                       struct part_excess *out_excess)
{
    struct {
        double bytes, weight;
    } pools[CACHE_PARTS_MAX];
    double all_bytes = 0;
    unsigned given = 0; /* percent */

    for (unsigned i = 0; i < parts->count; i++) {
        pools[i].bytes = pools[i].weight = 0;
    }
    for (unsigned i = 0; i < parts->count; i++) {
        const struct cache_part *part = &parts->at[i];

        pools[part->rule.pool].bytes += (double)bytes[i];
        pools[part->rule.pool].weight += part->weight;
        all_bytes += (double)bytes[i];
        given += i > 0 && part->rule.pool == i ? part->rule.percent : 0;
    }
    for (unsigned i = 0; i < parts->count; i++) {
        unsigned pool = parts->at[i].rule.pool;
        unsigned percent = pool > 0 ? parts->at[pool].rule.percent : given < 100 ? 100 - given : 0;
        double share = pools[pool].weight > 0 ? parts->at[i].weight / pools[pool].weight : 0;

        out_excess[i] = (struct part_excess){
            .pool = pools[pool].bytes - all_bytes * percent / (given > 100 ? given : 100),
            .part = (double)bytes[i] - pools[pool].bytes * share,
        };
    }
}
