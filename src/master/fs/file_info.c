/* Hand-written protobuf encoder. A nested message reserves two bytes for its length, and is moved
 * if the length needs another size. */
#include "master/fs/file_info.h"

#include <limits.h>
#include <string.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/ids.h"
#include "common/base/messages.h"
#include "common/base/numbers.h"
#include "common/base/times.h"
#include "common/ufs/ufs.h"
#include "master/ufs/fingerprint.h"

#define TAG_VARINT(number) ((number) << 3 | 0u)
#define TAG_BYTES(number) ((number) << 3 | 2u)
#define NEST_LENGTH_BYTES 2u
#define BLOCK_INFO_BYTES 320u /* a guess for the first attempt: two replicas */

struct writer {
    uint8_t *at, *end;
    bool full; /* overflow: retry with a larger buffer */
};

static void put_raw_varint(struct writer *out, uint64_t value)
{
    if ((size_t)(out->end - out->at) < VARINT_BYTES_MAX) {
        out->full = true;
        return;
    }
    out->at += varint_put(out->at, value);
}

static void put_varint(struct writer *out, uint32_t number, uint64_t value)
{
    put_raw_varint(out, TAG_VARINT(number));
    put_raw_varint(out, value);
}

static void put_signed(struct writer *out, uint32_t number, int64_t value)
{
    put_varint(out, number, (uint64_t)value);
}

static void put_bytes(struct writer *out, uint32_t number, const void *data, size_t bytes)
{
    put_raw_varint(out, TAG_BYTES(number));
    put_raw_varint(out, bytes);
    if (out->full || (size_t)(out->end - out->at) < bytes) {
        out->full = true;
        return;
    }
    memcpy(out->at, data, bytes);
    out->at += bytes;
}

static void put_text(struct writer *out, uint32_t number, const char *text)
{
    put_bytes(out, number, text, strlen(text));
}

/* Begin a nested message: write the tag and reserve the length. */
static uint8_t *nest_begin(struct writer *out, uint32_t tag)
{
    put_raw_varint(out, tag);
    if (out->full || (size_t)(out->end - out->at) < NEST_LENGTH_BYTES) {
        out->full = true;
        return out->at;
    }
    out->at += NEST_LENGTH_BYTES;
    return out->at;
}

static void nest_end(struct writer *out, uint8_t *start)
{
    uint8_t length[VARINT_BYTES_MAX];

    if (out->full) {
        return;
    }
    size_t bytes = (size_t)(out->at - start);
    size_t header_bytes = varint_put(length, bytes);
    if (header_bytes != NEST_LENGTH_BYTES) {
        uint8_t *to = start - NEST_LENGTH_BYTES + header_bytes;

        if (to + bytes > out->end) {
            out->full = true;
            return;
        }
        memmove(to, start, bytes);
        out->at = to + bytes;
    }
    memcpy(start - NEST_LENGTH_BYTES, length, header_bytes);
}

/* --- Blocks --- */

struct cached {
    uint64_t bytes, memory_bytes; /* bytes on any worker, and on a tier named MEM */
    uint64_t length_bytes;        /* of all blocks */
};

static void put_block(struct writer *out, const struct file_info_source *source, uint32_t sequence,
                      struct cached *cached)
{
    const struct inode_view *inode = source->inode;
    uint64_t block_id = id_block(id_container(inode->id), sequence);
    uint64_t length = namespace_block_length(inode, sequence, source->arena);
    struct block_presence presence;

    uint8_t *outer = nest_begin(out, TAG_BYTES(21));
    uint8_t *info = nest_begin(out, TAG_BYTES(1));
    put_varint(out, 1, block_id);
    put_varint(out, 2, length);
    if (out->full) {
        return;
    }
    size_t bytes = block_master_pack_locations(source->blocks, block_id, TAG_BYTES(3), out->at,
                                               (size_t)(out->end - out->at), &presence);
    if (bytes == SIZE_MAX) {
        out->full = true;
        return;
    }
    out->at += bytes;
    nest_end(out, info);
    put_varint(out, 2, sequence * inode->block_bytes);
    nest_end(out, outer);
    cached->length_bytes += length;
    cached->bytes += presence.replica_count > 0 ? length : 0;
    cached->memory_bytes += presence.in_memory ? length : 0;
}

static uint64_t percentage(uint64_t bytes, uint64_t of_bytes)
{
    return of_bytes == 0              ? 100
           : bytes > UINT64_MAX / 100 ? bytes / (of_bytes / 100)
                                      : bytes * 100 / of_bytes;
}

static void put_blocks(struct writer *out, const struct file_info_source *source)
{
    const struct inode_view *inode = source->inode;
    uint32_t count = inode->directory ? 0 : inode->block_count;
    struct cached cached = {0};

    for (uint32_t i = 0; i < count && !out->full; i++) {
        put_varint(out, 13, id_block(id_container(inode->id), i));
    }
    for (uint32_t i = 0; i < count && !out->full; i++) {
        put_block(out, source, i, &cached);
    }
    put_varint(out, 24, inode->directory ? 0 : percentage(cached.bytes, cached.length_bytes));
    put_varint(out, 25,
               inode->directory ? 0 : percentage(cached.memory_bytes, cached.length_bytes));
}

/* --- Optional attributes --- */

static void put_acl_entry(struct writer *out, const Alluxd__Journal__AclEntry *entry,
                          bool is_default)
{
    uint8_t *start = nest_begin(out, TAG_BYTES(3));

    put_varint(out, 1, entry->type);
    put_text(out, 2, text_or_empty(entry->subject));
    for (uint32_t action = 0; action < 3; action++) { /* Read, Write, Execute: bits 4, 2, 1 */
        if ((entry->actions & 4u >> action) != 0) {
            put_varint(out, 3, action);
        }
    }
    put_varint(out, 4, is_default);
    nest_end(out, start);
}

/* Encode a default ACL: the base entries as a mode, the others as entries. */
static void put_default_acl(struct writer *out, const struct inode_view *inode,
                            const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    uint8_t *start = nest_begin(out, TAG_BYTES(28));
    uint32_t mode = 0;

    put_text(out, 1, inode->owner);
    put_text(out, 2, inode->group);
    for (size_t i = 0; i < opt_attrs->n_default_acl; i++) {
        const Alluxd__Journal__AclEntry *entry = opt_attrs->default_acl[i];

        switch (entry->type) {
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Owner:
            mode |= (entry->actions & 7) << 6;
            break;
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__OwningGroup:
            mode |= (entry->actions & 7) << 3;
            break;
        case ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Other:
            mode |= entry->actions & 7;
            break;
        default:
            put_acl_entry(out, entry, true);
            break;
        }
    }
    put_varint(out, 4, mode);
    put_varint(out, 5, true);
    put_varint(out, 6, false);
    nest_end(out, start);
}

static void put_acl(struct writer *out, const struct inode_view *inode,
                    const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    uint8_t *start = nest_begin(out, TAG_BYTES(27));

    put_text(out, 1, inode->owner);
    put_text(out, 2, inode->group);
    for (size_t i = 0; opt_attrs != NULL && i < opt_attrs->n_acl; i++) {
        put_acl_entry(out, opt_attrs->acl[i], false);
    }
    put_varint(out, 4, inode->mode & 0777);
    put_varint(out, 5, false);
    nest_end(out, start);
}

static void put_opt_attrs(struct writer *out, const struct inode_view *inode,
                          const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    bool has_ttl = opt_attrs != NULL && opt_attrs->has_ttl_ms;

    put_signed(out, 15, has_ttl ? opt_attrs->ttl_ms : -1);
    /* Without a TTL, report the default action for files, as Alluxio does. */
    put_varint(out, 22,
               has_ttl ? (uint64_t)opt_attrs->ttl_action : ALLUXD__JOURNAL__TTL_ACTION__TTL_FREE);
    put_signed(out, 29, inode->directory ? 0 : opt_attrs == NULL ? -1 : opt_attrs->replication_max);
    put_signed(out, 30, opt_attrs == NULL ? 0 : opt_attrs->replication_min);
    put_acl(out, inode, opt_attrs);
    if (opt_attrs == NULL) {
        return;
    }
    if (opt_attrs->n_default_acl > 0) {
        put_default_acl(out, inode, opt_attrs);
    }
    for (size_t i = 0; i < opt_attrs->n_xattrs; i++) {
        uint8_t *start = nest_begin(out, TAG_BYTES(32));

        put_text(out, 1, text_or_empty(opt_attrs->xattrs[i]->name));
        put_bytes(out, 2, opt_attrs->xattrs[i]->value.data, opt_attrs->xattrs[i]->value.len);
        nest_end(out, start);
    }
    for (size_t i = 0; i < opt_attrs->n_pinned_media; i++) {
        put_text(out, 33, opt_attrs->pinned_media[i]);
    }
    if (opt_attrs->link != NULL) {
        put_text(out, 1000, opt_attrs->link);
    }
    if (opt_attrs->alone || opt_attrs->claim_name != NULL) {
        put_varint(out, 1004, 1);
    }
    if (opt_attrs->has_origin_id) {
        put_varint(out, 1005, opt_attrs->origin_id);
    }
    if (opt_attrs->has_grown_id) {
        put_varint(out, 1006, opt_attrs->grown_id);
    }
    if (opt_attrs->has_displaced_id) {
        put_varint(out, 1008, opt_attrs->displaced_id);
    }
}

/* --- The whole message --- */

static const char *persistence_text(uint8_t persistence)
{
    static const char *const texts[] = {
        [INODE_NOT_PERSISTED] = "NOT_PERSISTED",
        [INODE_TO_BE_PERSISTED] = "TO_BE_PERSISTED",
        [INODE_PERSISTED] = "PERSISTED",
        [INODE_LOST] = "LOST",
    };

    return texts[persistence & 3];
}

static void put_ufs(struct writer *out, const struct file_info_source *source,
                    const char *fingerprint)
{
    char uri[2 * PATH_MAX];

    if (source->mount == NULL) {
        return;
    }
    if (ufs_full_path(source->mount->ufs_uri, source->ufs_path, uri, sizeof(uri))) {
        put_text(out, 4, uri);
    }
    put_signed(out, 23, source->mount->id);
    if (source->inode->has_fingerprint) {
        put_text(out, 26, fingerprint);
    }
}

/* Return the ctime: the UFS's for a file that was loaded and not changed here. A file written here
 * keeps its own when it is persisted, or programs would see it as modified. */
static int64_t change_ns(const struct inode_view *inode, const char *fingerprint)
{
    return inode->written || inode->change_ns != inode->modification_ns
               ? inode->change_ns
               : fingerprint_change_ns(fingerprint, inode->change_ns);
}

static void put_rest(struct writer *out, uint32_t number, int64_t ns)
{
    if (times_rest_ns(ns) != 0) {
        put_varint(out, number, times_rest_ns(ns));
    }
}

static void put_file_info(struct writer *out, const struct file_info_source *source,
                          const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    const struct inode_view *inode = source->inode;
    const char *fingerprint =
        inode->has_fingerprint ? text_or_empty(namespace_fingerprint(inode, source->arena)) : "";
    int64_t changed_ns = change_ns(inode, fingerprint);

    put_varint(out, 1, inode->id);
    put_bytes(out, 2, inode->name, inode->name_bytes);
    put_text(out, 3, source->path);
    put_varint(out, 5,
               inode->link && opt_attrs != NULL ? strlen(text_or_empty(opt_attrs->link))
                                                : inode->length_bytes);
    put_varint(out, 6, inode->block_bytes);
    put_signed(out, 7, inode->creation_ms);
    put_varint(out, 8, inode->completed);
    put_varint(out, 9, inode->directory);
    put_varint(out, 10, inode->pinned);
    put_varint(out, 11, !inode->directory);
    put_varint(out, 12, inode->persistence == INODE_PERSISTED);
    put_signed(out, 14, times_to_ms(inode->modification_ns));
    put_text(out, 16, inode->owner);
    put_text(out, 17, inode->group);
    put_varint(out, 18, inode->mode);
    put_text(out, 19, persistence_text(inode->persistence));
    put_varint(out, 20, inode->mount_point);
    put_signed(out, 31, times_to_ms(inode->access_ns));
    put_ufs(out, source, fingerprint);
    put_opt_attrs(out, inode, opt_attrs);
    put_blocks(out, source);
    if (changed_ns != inode->modification_ns) {
        put_signed(out, 1001, times_to_ms(changed_ns));
        put_rest(out, 1007, changed_ns);
    }
    put_rest(out, 1002, inode->modification_ns);
    put_rest(out, 1003, inode->access_ns);
}

bool file_info_append(struct buf *out, uint8_t tag, const struct file_info_source *source)
{
    const struct inode_view *inode = source->inode;
    const Alluxd__Journal__OptionalAttrs *opt_attrs = NULL;
    size_t capacity = 1024 + 3 * strlen(source->path) + inode->opt_attrs_bytes * 2ul +
                      (inode->directory ? 0 : inode->block_count) * (size_t)BLOCK_INFO_BYTES;

    if (inode->has_opt_attrs) {
        opt_attrs = namespace_opt_attrs(inode, source->arena);
        if (opt_attrs == NULL) {
            return false;
        }
    }
    for (;; capacity *= 2) {
        if (capacity > LIMIT_MESSAGE_BYTES || !buf_reserve(out, capacity)) {
            return false;
        }
        uint8_t *base = out->data + out->length_bytes;
        struct writer writer = {.at = base, .end = base + capacity};
        uint8_t *start = nest_begin(&writer, tag);

        put_file_info(&writer, source, opt_attrs);
        nest_end(&writer, start);
        if (!writer.full) {
            out->length_bytes += (size_t)(writer.at - base);
            return true;
        }
    }
}
