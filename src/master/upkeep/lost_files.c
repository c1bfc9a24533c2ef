/* Lost files are found by scanning all candidates, not by tracking events: a leader does not know
 * which events it or its predecessor saw before a crash. */
#include "master/upkeep/lost_files.h"

#include "master/namespace/memory_read.h"

#define BATCH 512u /* files per journal command */
#define OPT_ATTRS_BYTES (1u << 20)

/* A state transition for the files of @set that are in state @from. */
struct transition {
    enum namespace_set set;
    enum inode_persistence from, to;
};

/* Return true if @change applies to the file @id, which is read into @out_file. */
static bool applies(const struct lost_files *files, const struct transition *change, uint64_t id,
                    struct arena *scratch, struct inode_view *out_file)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs;

    if (change->from != INODE_LOST) {
        return memory_read_inode(files->ns, id, out_file) && out_file->completed;
    }
    opt_attrs = memory_read_attrs(files->ns, id, scratch, out_file);
    return opt_attrs != NULL &&
           (opt_attrs->persist_after_ms != 0) == (change->to == INODE_TO_BE_PERSISTED);
}

static bool is_whole(const struct lost_files *files, const struct inode_view *file)
{
    for (uint32_t i = 0; i < file->block_count; i++) {
        uint64_t block_id = id_block(id_container(file->id), i);

        if (block_master_presence(files->blocks, block_id).replica_count == 0) {
            return false;
        }
    }
    return true;
}

static bool mark(const struct lost_files *files, const struct transition *change, uint64_t *ids,
                 size_t count)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    set.n_ids = count;
    set.ids = ids;
    set.has_persistence = set.has_if_persistence = set.has_persist_after_ms = 1;
    set.persistence = (Alluxd__Journal__Persistence)change->to;
    set.if_persistence = (Alluxd__Journal__Persistence)change->from;
    set.persist_after_ms = change->from == INODE_TO_BE_PERSISTED; /* see lost_files.h */
    return files->mark(files->context, &set);
}

/* Apply @change to the files that were lost or found. Return false if it was not applied to all. */
static bool apply_transition(const struct lost_files *files, const struct transition *change,
                             uint64_t losses)
{
    struct set_walk walk = {.set = change->set};
    uint64_t ids[BATCH];
    struct arena *scratch = arena_new(OPT_ATTRS_BYTES);
    bool whole = change->from == INODE_LOST, good = scratch != NULL, more = true;

    while (good && more) {
        struct inode_view file;
        size_t changed = 0;

        for (size_t i = 0; i < BATCH && (more = set_walk_next(&walk, files->ns)); i++) {
            if (applies(files, change, walk.id, scratch, &file) &&
                is_whole(files, &file) == whole) {
                ids[changed++] = walk.id;
            }
        }
        /* If a worker is re-registering, the blocks it has not listed yet are not lost. */
        good = changed == 0 || ((whole || block_master_losses(files->blocks) == losses) &&
                                mark(files, change, ids, changed));
    }
    arena_free(scratch);
    return good;
}

void lost_files_check(struct lost_files *files)
{
    static const struct transition found[] = {{NAMESPACE_LOST, INODE_LOST, INODE_TO_BE_PERSISTED},
                                              {NAMESPACE_LOST, INODE_LOST, INODE_NOT_PERSISTED}};
    static const struct transition lost[] = {
        {NAMESPACE_TO_BE_PERSISTED, INODE_TO_BE_PERSISTED, INODE_LOST},
        {NAMESPACE_CACHED, INODE_NOT_PERSISTED, INODE_LOST}};
    uint64_t losses = block_master_losses(files->blocks);
    bool new_losses = losses != files->losses;

    (void)apply_transition(files, &found[0], losses); /* the next check retries */
    (void)apply_transition(files, &found[1], losses);
    if (losses != 0 && (new_losses || files->again) && apply_transition(files, &lost[0], losses) &&
        apply_transition(files, &lost[1], losses)) {
        files->losses = losses;
        files->again = new_losses;
    }
}
