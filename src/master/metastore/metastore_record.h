/* On-disk format of an inode: a key that sorts by parent, then name, and a value with the rest. */
#ifndef ALX_MASTER_METASTORE_RECORD_H
#define ALX_MASTER_METASTORE_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/limits.h"
#include "master/metastore/inode.h"

#define CONTAINER_BYTES 5u /* big-endian, so that keys sort numerically */
#define RECORD_KEY_MAX (CONTAINER_BYTES + LIMIT_NAME_BYTES)

struct record_key {
    uint16_t bytes;
    char data[RECORD_KEY_MAX];
};

void container_write(uint64_t container, char out[CONTAINER_BYTES]);
uint64_t container_read(const char *in);

void record_key_make(uint64_t parent_id, const char *name, size_t name_bytes,
                     struct record_key *out);

/* Pack @inode into @out, replacing its content. @children applies to directories. Returns false if
 * out of memory. */
ALX_MUST_USE bool record_pack(const struct inode_view *inode, uint64_t children, struct buf *out);
/* Update a packed directory's child count or modification time in place. */
void record_set_children(char *value, uint64_t children);
void record_touch(char *value, int64_t now_ms);

/* Unpack a record. The strings of @out point into @value and @key; @key must be NUL-terminated.
 * Returns false if the record is malformed. */
ALX_MUST_USE bool record_unpack(const char *value, size_t value_bytes, const char *key,
                                size_t key_bytes, struct inode_view *out);

#endif
