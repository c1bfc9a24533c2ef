/* Writing a file: allocate blocks, commit blocks, complete. All blocks but the last are full, so
 * the committed state is one bit per block plus one partial length. */
#include <inttypes.h>
#include <string.h>

#include "common/base/aside.h"
#include "common/base/assert.h"
#include "common/base/times.h"
#include "master/namespace/namespace_internal.h"

static enum alx_code find_file(struct change *change, uint64_t id, struct inode_view *out)
{
    if (!id_is_file(id) || !namespace_get(change->ns, id, out)) {
        return alx_fail(change->err, ALX_NOT_FOUND, "File %" PRIu64 " does not exist.", id);
    }
    return ALX_OK;
}

enum alx_code apply_add_block(struct change *change, const Alluxd__Journal__AddBlock *add)
{
    struct inode_view before;
    struct inode_view after;
    enum alx_code code = find_file(change, add->file_id, &before);

    if (code != ALX_OK) {
        return code;
    }
    if (before.completed) {
        return alx_fail(change->err, ALX_ALREADY_EXISTS, "File %s has already been completed.",
                        namespace_path_for_message(change->ns, before.id));
    }
    if (before.block_count >= LIMIT_BLOCKS_PER_FILE - 1) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "File %s has too many blocks",
                        namespace_path_for_message(change->ns, before.id));
    }
    after = before;
    after.block_count++;
    namespace_put(change->ns, &before, &after);
    change->result->id = id_block(id_container(before.id), before.block_count);
    change->result->count = 1;
    return ALX_OK;
}

static bool is_committed(const Alluxd__Journal__OptionalAttrs *opt_attrs, uint32_t index)
{
    return index / 8 < opt_attrs->blocks_committed.len &&
           (opt_attrs->blocks_committed.data[index / 8] >> (index % 8) & 1) != 0;
}

static enum alx_code commit_first(struct change *change, const struct inode_view *before,
                                  uint32_t index, uint64_t length)
{
    Alluxd__Journal__OptionalAttrs opt_attrs;
    struct inode_view after = *before;
    size_t bytes;
    uint8_t *bits;
    enum alx_code code = namespace_copy_opt_attrs(change, before, &opt_attrs);

    ALX_ASSERT(index < before->block_count);
    if (code != ALX_OK) {
        return code;
    }
    if (is_committed(&opt_attrs, index)) {
        uint64_t known = opt_attrs.has_partial_index && opt_attrs.partial_index == index
                             ? opt_attrs.partial_bytes
                             : before->block_bytes;

        if (known == length) {
            return ALX_OK; /* another replica */
        }
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "Block %u of %s has %" PRIu64 " bytes, not %" PRIu64, index,
                        namespace_path_for_message(change->ns, before->id), known, length);
    }
    if (length < before->block_bytes) {
        if (opt_attrs.has_partial_index) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                            "Blocks %u and %u of %s are both smaller than the file's block size",
                            opt_attrs.partial_index, index,
                            namespace_path_for_message(change->ns, before->id));
        }
        opt_attrs.has_partial_index = opt_attrs.has_partial_bytes = 1;
        opt_attrs.partial_index = index;
        opt_attrs.partial_bytes = length;
    }
    bytes = index / 8 + 1;
    bytes = bytes > opt_attrs.blocks_committed.len ? bytes : opt_attrs.blocks_committed.len;
    bits = arena_zalloc(change->ns->scratch, bytes);
    if (bits == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "CommitBlock: out of memory");
    }
    if (opt_attrs.blocks_committed.len > 0) {
        memcpy(bits, opt_attrs.blocks_committed.data, opt_attrs.blocks_committed.len);
    }
    bits[index / 8] = (uint8_t)(bits[index / 8] | 1u << (index % 8));
    opt_attrs.has_blocks_committed = 1;
    opt_attrs.blocks_committed = (ProtobufCBinaryData){.len = bytes, .data = bits};
    code = namespace_pack_opt_attrs(change, &opt_attrs, &after);
    if (code == ALX_OK) {
        namespace_put(change->ns, before, &after);
        change->result->count = 1;
    }
    return code;
}

enum alx_code apply_commit_block(struct change *change, const Alluxd__Journal__CommitBlock *commit)
{
    uint32_t index = id_sequence(commit->block_id);
    struct inode_view inode;
    enum alx_code code = find_file(change, id_file_of_block(commit->block_id), &inode);

    if (code != ALX_OK) {
        return code;
    }
    change->result->id = inode.id;
    if (index >= inode.block_count) {
        return alx_fail(change->err, ALX_NOT_FOUND, "Block %" PRIu64 " is not one of %s",
                        commit->block_id, namespace_path_for_message(change->ns, inode.id));
    }
    if (inode.completed) {
        return ALX_OK; /* a later replica: only its location is new, and that is not journaled */
    }
    if (commit->length_bytes > inode.block_bytes) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "Block %u of %s: %" PRIu64 " bytes are more than the block size", index,
                        namespace_path_for_message(change->ns, inode.id), commit->length_bytes);
    }
    return commit_first(change, &inode, index, commit->length_bytes);
}

/* Sum the lengths of the committed blocks. */
static enum alx_code committed_length(struct change *change, const struct inode_view *inode,
                                      const Alluxd__Journal__OptionalAttrs *opt_attrs,
                                      uint64_t *out)
{
    uint64_t length = 0;

    for (uint32_t i = 0; i < inode->block_count; i++) {
        if (!is_committed(opt_attrs, i)) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                            "Cannot complete %s: block %u of %u is not committed",
                            namespace_path_for_message(change->ns, inode->id), i,
                            inode->block_count);
        }
        if (opt_attrs->has_partial_index && opt_attrs->partial_index == i) {
            if (i + 1 < inode->block_count) {
                return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                                "Cannot complete %s: block %u has a size smaller than the file's "
                                "block size",
                                namespace_path_for_message(change->ns, inode->id), i);
            }
            length += opt_attrs->partial_bytes;
        } else {
            length += inode->block_bytes;
        }
    }
    *out = length;
    return ALX_OK;
}

/* Set the times of the last write. */
static void set_times(const struct change *change, const Alluxd__Journal__CompleteFile *complete,
                      struct inode_view *inode)
{
    int64_t changed_ns = inode->change_ns;

    inode->modification_ns =
        times_from_ms(complete->has_modification_ms ? complete->modification_ms : change->wall_ms,
                      complete->modification_rest_ns);
    inode->access_ns = complete->has_access_ms
                           ? times_from_ms(complete->access_ms, complete->access_rest_ns)
                           : inode->modification_ns;
    inode->change_ns =
        complete->has_change_ms ? times_from_ms(complete->change_ms, 0) : inode->modification_ns;
    if (inode->change_ns < changed_ns) { /* its mode changed after the write */
        inode->change_ns = changed_ns;
    }
}

enum alx_code namespace_complete(struct change *change,
                                 const Alluxd__Journal__CompleteFile *complete,
                                 struct inode_view *inode)
{
    bool was_persisted = inode->persistence == INODE_PERSISTED;
    Alluxd__Journal__OptionalAttrs opt_attrs;
    uint64_t length = complete->length_bytes;
    enum alx_code code;

    if (inode->completed) {
        return alx_fail(change->err, ALX_ALREADY_EXISTS, "File %s has already been completed.",
                        namespace_path_for_message(change->ns, inode->id));
    }
    code = namespace_copy_opt_attrs(change, inode, &opt_attrs);
    if (code == ALX_OK && !complete->has_length_bytes) {
        code = committed_length(change, inode, &opt_attrs, &length);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (length >= LIMIT_FILE_BYTES || length / inode->block_bytes >= LIMIT_BLOCKS_PER_FILE - 1 ||
        (complete->has_persistence && (unsigned)complete->persistence > INODE_LOST)) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "File %s cannot have a length of %" PRIu64 " bytes in blocks of %" PRIu64,
                        namespace_path_for_message(change->ns, inode->id), length,
                        inode->block_bytes);
    }
    inode->completed = true;
    inode->length_bytes = length;
    inode->block_count = (uint32_t)((length + inode->block_bytes - 1) / inode->block_bytes);
    set_times(change, complete, inode);
    if (complete->has_persistence && (!was_persisted || complete->unsent)) {
        inode->persistence = (uint8_t)complete->persistence;
    }
    opt_attrs.has_blocks_committed = opt_attrs.has_partial_index = opt_attrs.has_partial_bytes = 0;
    opt_attrs.has_alone = opt_attrs.has_writer_id = 0;
    opt_attrs.has_synced =
        opt_attrs.has_synced && aside_is_rewritten(inode->name); /* until it is renamed */
    if (complete->has_persist_after_ms) {
        opt_attrs.has_persist_after_ms = 1;
        opt_attrs.persist_after_ms = complete->persist_after_ms;
    }
    code = namespace_pack_opt_attrs(change, &opt_attrs, inode);
    if (code == ALX_OK && complete->fingerprint != NULL) {
        code = namespace_split_fingerprint(change, complete->fingerprint, inode);
    } else if (code == ALX_OK && complete->unsent && was_persisted) {
        code = namespace_split_fingerprint(change, FINGERPRINT_UNKNOWN, inode);
    }
    return code;
}

enum alx_code apply_complete_file(struct change *change,
                                  const Alluxd__Journal__CompleteFile *complete)
{
    struct inode_view before, after;
    enum alx_code code = find_file(change, complete->file_id, &before);

    if (code != ALX_OK) {
        return code;
    }
    change->result->id = before.id;
    after = before;
    code = namespace_complete(change, complete, &after);
    if (code == ALX_OK) {
        namespace_put(change->ns, &before, &after);
        change->result->count = 1;
    }
    return code;
}
