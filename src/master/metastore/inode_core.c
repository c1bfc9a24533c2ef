#include "master/metastore/inode_core.h"

#include <string.h>

#include "common/base/assert.h"
#include "common/base/times.h"

static void time_write(uint8_t *out, int64_t ms)
{
    const int64_t most = (1ll << 47) - 1;

    ms = ms > most ? most : ms < -most ? -most : ms;
    memcpy(out, &ms, 6);
}

static int64_t time_read(const uint8_t *in)
{
    uint64_t ms = 0;

    memcpy(&ms, in, 6);
    return (int64_t)(ms << 16) >> 16;
}

unsigned inode_core_times_flags(const struct inode_view *inode)
{
    bool rests = times_rest_ns(inode->modification_ns) != 0 || times_rest_ns(inode->access_ns) != 0;

    return (rests ? CORE_SUB_MS : 0u) |
           (times_to_ms(inode->change_ns) != times_to_ms(inode->modification_ns) ? CORE_CHANGE
                                                                                 : 0u);
}

static void rests_write(uint8_t *out, uint32_t modification_ns, uint32_t access_ns)
{
    uint64_t rests = modification_ns | (uint64_t)access_ns << 20;

    memcpy(out, &rests, SUB_MS_BYTES);
}

static void change_write(uint8_t *out, int64_t change_ms, int64_t creation_ms)
{
    const int64_t most = (1ll << 8 * CHANGE_BYTES) - 1;
    int64_t since_ms = change_ms - creation_ms;

    since_ms = since_ms < 0 ? 0 : since_ms > most ? most : since_ms;
    memcpy(out, &since_ms, CHANGE_BYTES);
}

static uint16_t flags_of(const struct inode_view *inode)
{
    unsigned flags = 0;

    flags |= inode->directory ? CORE_DIRECTORY : 0u;
    flags |= inode->link ? CORE_LINK : 0u;
    flags |= inode->completed ? CORE_COMPLETED : 0u;
    flags |= inode->pinned ? CORE_PINNED : 0u;
    flags |= inode->mount_point ? CORE_MOUNT_POINT : 0u;
    flags |= inode->children_loaded ? CORE_CHILDREN_LOADED : 0u;
    flags |= !inode->written ? 0u : inode->directory ? CORE_DIRECTORY_WRITTEN : CORE_FILE_WRITTEN;
    flags |= (unsigned)inode->persistence << CORE_PERSISTENCE_SHIFT;
    flags |= inode->has_fingerprint ? CORE_FINGERPRINT : 0u;
    flags |= inode->has_opt_attrs ? CORE_OPT_ATTRS : 0u;
    flags |= inode->has_ttl ? CORE_TTL : 0u;
    flags |= inode->has_replication ? CORE_REPLICATION : 0u;
    flags |= inode_core_is_odd(inode->block_bytes) ? CORE_BLOCK_ODD : 0u;
    flags |= inode_core_times_flags(inode);
    return (uint16_t)flags;
}

void inode_core_write(struct inode_core *core, uint8_t *times, const struct inode_view *inode,
                      uint64_t children)
{
    uint64_t length = inode->directory   ? children
                      : inode->completed ? inode->length_bytes
                                         : inode->block_count;
    uint64_t exponent = 0;

    ALX_ASSERT(length <= CORE_LENGTH_MASK);
    core->flags = flags_of(inode);
    if (inode->block_bytes != 0 && (core->flags & CORE_BLOCK_ODD) == 0) {
        exponent = (uint64_t)__builtin_ctzll(inode->block_bytes) + 1;
    }
    core->length = length | exponent << CORE_LENGTH_BITS;
    time_write(core->creation_ms, inode->creation_ms);
    time_write(core->modification_ms, times_to_ms(inode->modification_ns));
    time_write(core->access_ms, times_to_ms(inode->access_ns));
    if ((core->flags & CORE_SUB_MS) != 0) {
        rests_write(times, times_rest_ns(inode->modification_ns), times_rest_ns(inode->access_ns));
        times += SUB_MS_BYTES;
    }
    if ((core->flags & CORE_CHANGE) != 0) {
        change_write(times, times_to_ms(inode->change_ns), inode->creation_ms);
    }
}

static void read_times(const struct inode_core *core, const uint8_t *times, struct inode_view *out)
{
    int64_t modification_ms = time_read(core->modification_ms);
    uint64_t rests = 0, since_ms = 0;

    if ((core->flags & CORE_SUB_MS) != 0) {
        memcpy(&rests, times, SUB_MS_BYTES);
        times += SUB_MS_BYTES;
    }
    out->modification_ns = times_from_ms(modification_ms, rests & 0xFFFFF);
    out->access_ns = times_from_ms(time_read(core->access_ms), (uint32_t)(rests >> 20));
    out->change_ns = out->modification_ns;
    if ((core->flags & CORE_CHANGE) != 0) {
        memcpy(&since_ms, times, CHANGE_BYTES);
        out->change_ns = times_from_ms(out->creation_ms + (int64_t)since_ms, 0);
    }
}

void inode_core_read(const struct inode_core *core, const uint8_t *times, struct inode_view *out)
{
    uint16_t flags = core->flags;
    bool directory = (flags & CORE_DIRECTORY) != 0;
    uint64_t length = core->length & CORE_LENGTH_MASK;
    unsigned exponent = (unsigned)(core->length >> CORE_LENGTH_BITS);

    *out = (struct inode_view){
        .creation_ms = time_read(core->creation_ms),
        .persistence = (uint8_t)(flags >> CORE_PERSISTENCE_SHIFT & 3),
        .directory = directory,
        .link = !directory && (flags & CORE_LINK) != 0,
        .completed = (flags & CORE_COMPLETED) != 0,
        .pinned = (flags & CORE_PINNED) != 0,
        .mount_point = (flags & CORE_MOUNT_POINT) != 0,
        .children_loaded = directory && (flags & CORE_CHILDREN_LOADED) != 0,
        .written = (flags & (directory ? CORE_DIRECTORY_WRITTEN : CORE_FILE_WRITTEN)) != 0,
        .has_fingerprint = (flags & CORE_FINGERPRINT) != 0,
        .has_opt_attrs = (flags & (CORE_OPT_ATTRS | CORE_OPT_ATTRS_OUTSIDE)) != 0,
        .has_ttl = (flags & CORE_TTL) != 0,
        .has_replication = (flags & CORE_REPLICATION) != 0,
    };
    read_times(core, times, out);
    if (out->directory || out->completed) {
        out->length_bytes = length;
    } else {
        out->block_count = (uint32_t)length;
    }
    if (exponent > 0) {
        inode_core_set_block_bytes(out, 1ull << (exponent - 1));
    }
}

void inode_core_set_block_bytes(struct inode_view *inode, uint64_t block_bytes)
{
    inode->block_bytes = block_bytes;
    if (inode->completed && !inode->directory && block_bytes > 0) {
        inode->block_count = (uint32_t)((inode->length_bytes + block_bytes - 1) / block_bytes);
    }
}

void inode_core_touch(struct inode_core *core, uint8_t *times, int64_t now_ms)
{
    time_write(core->modification_ms, now_ms);
    if ((core->flags & CORE_SUB_MS) != 0) {
        uint64_t rests = 0;

        memcpy(&rests, times, SUB_MS_BYTES);
        rests_write(times, 0, (uint32_t)(rests >> 20));
        times += SUB_MS_BYTES;
    }
    if ((core->flags & CORE_CHANGE) != 0) {
        change_write(times, now_ms, time_read(core->creation_ms));
    }
}
