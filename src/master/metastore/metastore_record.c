/* Value layout:
 *
 *   struct head | owner NUL | group NUL | [times] | [block size u64]
 *   | [fingerprint: head's length u16, head NUL, length u8, bytes]
 *   | [optional attributes: the rest] */
#include "master/metastore/metastore_record.h"

#include <string.h>

#include "common/base/assert.h"
#include "common/base/ids.h"
#include "master/metastore/inode_core.h"
#include "master/metastore/metastore.h"

struct head {
    char container[CONTAINER_BYTES];
    struct inode_core core;
    uint16_t mode;
    uint8_t owner_bytes, group_bytes;
} __attribute__((packed));
static_assert(sizeof(struct head) == 37, "on-disk format");

/* ---------------------------------------------------------------- keys */

void container_write(uint64_t container, char out[CONTAINER_BYTES])
{
    uint64_t big = __builtin_bswap64(container);

    memcpy(out, (const char *)&big + sizeof(big) - CONTAINER_BYTES, CONTAINER_BYTES);
}

uint64_t container_read(const char *in)
{
    uint64_t big = 0;

    memcpy((char *)&big + sizeof(big) - CONTAINER_BYTES, in, CONTAINER_BYTES);
    return __builtin_bswap64(big);
}

void record_key_make(uint64_t parent_id, const char *name, size_t name_bytes,
                     struct record_key *out)
{
    ALX_ASSERT(name_bytes <= LIMIT_NAME_BYTES);
    container_write(id_container(parent_id), out->data);
    memcpy(out->data + CONTAINER_BYTES, name, name_bytes);
    out->bytes = (uint16_t)(CONTAINER_BYTES + name_bytes);
}

/* ---------------------------------------------------------------- writing */

bool record_pack(const struct inode_view *inode, uint64_t children, struct buf *out)
{
    size_t owner_bytes = strlen(inode->owner);
    size_t group_bytes = strlen(inode->group);
    size_t fingerprint_head_bytes = inode->has_fingerprint ? strlen(inode->fingerprint_head) : 0;
    uint8_t times[TIMES_BYTES_MAX];
    struct head head = {.mode = (uint16_t)inode->mode,
                        .owner_bytes = (uint8_t)owner_bytes,
                        .group_bytes = (uint8_t)group_bytes};
    char *at;

    ALX_ASSERT(owner_bytes <= INODE_USER_BYTES_MAX && group_bytes <= INODE_USER_BYTES_MAX);
    ALX_ASSERT(fingerprint_head_bytes <= LIMIT_PATH_BYTES);
    buf_clear(out);
    if (!buf_reserve(out, sizeof(head) + owner_bytes + group_bytes + 2 + sizeof(times) + 8 +
                              fingerprint_head_bytes + 4 + METASTORE_FINGERPRINT_MAX +
                              (inode->has_opt_attrs ? inode->opt_attrs_bytes : 0))) {
        return false;
    }
    container_write(id_container(inode->id), head.container);
    inode_core_write(&head.core, times, inode, children);
    at = mempcpy((char *)out->data, &head, sizeof(head));
    at = mempcpy(at, inode->owner, owner_bytes + 1);
    at = mempcpy(at, inode->group, group_bytes + 1);
    at = mempcpy(at, times, inode_core_times_bytes(head.core.flags));
    if ((head.core.flags & CORE_BLOCK_ODD) != 0) {
        at = mempcpy(at, &inode->block_bytes, sizeof(inode->block_bytes));
    }
    if (inode->has_fingerprint) {
        uint16_t head_bytes = (uint16_t)fingerprint_head_bytes;
        uint8_t bytes = (uint8_t)inode->fingerprint_bytes;

        ALX_ASSERT(inode->fingerprint_bytes <= METASTORE_FINGERPRINT_MAX);
        at = mempcpy(at, &head_bytes, sizeof(head_bytes));
        at = mempcpy(at, inode->fingerprint_head, fingerprint_head_bytes + 1);
        at = mempcpy(at, &bytes, 1);
        at = mempcpy(at, inode->fingerprint, bytes);
    }
    if (inode->has_opt_attrs) {
        at = mempcpy(at, inode->opt_attrs, inode->opt_attrs_bytes);
    }
    out->length_bytes = (size_t)(at - (char *)out->data);
    ALX_ASSERT(out->length_bytes <= out->capacity_bytes);
    return true;
}

void record_set_children(char *value, uint64_t children)
{
    struct head *head = (struct head *)(void *)value;

    ALX_ASSERT(children <= CORE_LENGTH_MASK);
    head->core.length = children;
}

void record_touch(char *value, int64_t now_ms)
{
    struct head *head = (struct head *)(void *)value;
    char *times = value + sizeof(*head) + head->owner_bytes + 1 + head->group_bytes + 1;

    inode_core_touch(&head->core, (uint8_t *)times, now_ms);
}

/* ---------------------------------------------------------------- reading */

struct reader {
    const char *at;
    size_t left;
};

/* Consume @bytes. Returns NULL if too few are left, or if @text is set and the last is not NUL. */
static const char *read_bytes(struct reader *reader, size_t bytes, bool text)
{
    const char *data = reader->at;

    if (bytes > reader->left || (text && data[bytes - 1] != '\0')) {
        return NULL;
    }
    reader->at += bytes;
    reader->left -= bytes;
    return data;
}

static bool read_fingerprint(struct reader *reader, struct inode_view *out)
{
    const char *field = read_bytes(reader, sizeof(uint16_t), false);
    uint16_t head_bytes;

    if (field == NULL) {
        return false;
    }
    memcpy(&head_bytes, field, sizeof(head_bytes));
    out->fingerprint_head = read_bytes(reader, head_bytes + 1u, true);
    field = out->fingerprint_head == NULL ? NULL : read_bytes(reader, 1, false);
    if (field == NULL) {
        return false;
    }
    out->fingerprint_bytes = (uint8_t)*field;
    out->fingerprint = read_bytes(reader, out->fingerprint_bytes, false);
    return out->fingerprint != NULL;
}

bool record_unpack(const char *value, size_t value_bytes, const char *key, size_t key_bytes,
                   struct inode_view *out)
{
    struct reader reader = {.at = value, .left = value_bytes};
    const struct head *head = (const void *)read_bytes(&reader, sizeof(*head), false);
    const char *owner, *group, *times;

    if (head == NULL || key_bytes < CONTAINER_BYTES || key_bytes > RECORD_KEY_MAX) {
        return false;
    }
    owner = read_bytes(&reader, head->owner_bytes + 1u, true);
    group = owner == NULL ? NULL : read_bytes(&reader, head->group_bytes + 1u, true);
    if (group == NULL) {
        return false;
    }
    times = read_bytes(&reader, inode_core_times_bytes(head->core.flags), false);
    if (times == NULL) {
        return false;
    }
    inode_core_read(&head->core, (const uint8_t *)times, out);
    out->owner = owner;
    out->group = group;
    out->id = out->directory ? id_directory(container_read(head->container))
                             : id_file(container_read(head->container));
    out->parent_id = id_directory(container_read(key));
    out->name = key + CONTAINER_BYTES;
    out->name_bytes = (uint8_t)(key_bytes - CONTAINER_BYTES);
    out->mode = head->mode;
    if ((head->core.flags & CORE_BLOCK_ODD) != 0) {
        const char *field = read_bytes(&reader, sizeof(out->block_bytes), false);
        uint64_t block_bytes;

        if (field == NULL) {
            return false;
        }
        memcpy(&block_bytes, field, sizeof(block_bytes));
        inode_core_set_block_bytes(out, block_bytes);
    }
    if (out->has_fingerprint && !read_fingerprint(&reader, out)) {
        return false;
    }
    if (out->has_opt_attrs) {
        out->opt_attrs = (const uint8_t *)reader.at;
        out->opt_attrs_bytes = (uint32_t)reader.left;
    }
    return true;
}
