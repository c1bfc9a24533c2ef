#include "master/persist/unpersisted.h"

#include <stdlib.h>

#include "common/base/messages.h"
#include "common/base/path.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/persist/persist.h"

#define DRAIN_FILES_MAX 512u
#define LOST_SAMPLE_MAX 1024u /* searched for files that the caller may list */
#define FAILING_MAX 10000u
#define OPT_ATTRS_BYTES (1u << 20)
#define STATE(name) ALLUXD__POSIX__UNPERSISTED_FILE__STATE__##name
#define DRAIN(name) ALLUXD__POSIX__FIND_PERSISTED_PREQUEST__DRAIN__##name

static Alluxd__Posix__UnpersistedFile *entry_new(struct arena *arena, uint64_t file_id)
{
    Alluxd__Posix__UnpersistedFile *entry =
        message_new(arena, &alluxd__posix__unpersisted_file__descriptor);

    if (entry != NULL) {
        entry->has_file_id = 1;
        entry->file_id = (int64_t)file_id;
    }
    return entry;
}

/* Adds the path and the error of the last attempt. Returns false when memory runs out. */
static bool describe(struct master *master, Alluxd__Posix__UnpersistedFile *entry, const char *path,
                     struct arena *arena)
{
    struct alx_error error;

    (void)persist_get_trouble(master->persist, (uint64_t)entry->file_id, &error);
    entry->path = arena_strdup(arena, path);
    entry->error = arena_strdup(arena, error.code == ALX_OK ? "" : error.message);
    return entry->path != NULL && entry->error != NULL;
}

/* --- A worker that stops --- */

struct facts {
    bool persisted;
    bool delayed; /* its initial wait has not ended */
    Alluxd__Posix__UnpersistedFile__State state;
    uint64_t length_bytes;
};

/* @out_path may be NULL. */
static struct facts read_facts(struct master *master, uint64_t file_id, struct arena *scratch,
                               char *out_path)
{
    struct memory_read read = {0};
    struct inode_view file;
    struct facts facts;

    do {
        facts = (struct facts){.state = STATE(UNKNOWN)};
        arena_reset(scratch);
        memory_read_begin(&read, master->ns);
        if (namespace_get(master->ns, file_id, &file) && !file.directory) {
            const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(&file, scratch);

            facts.persisted = file.persistence == INODE_PERSISTED;
            facts.length_bytes = file.length_bytes;
            facts.state = !file.completed                             ? STATE(INCOMPLETE)
                          : file.persistence == INODE_TO_BE_PERSISTED ? STATE(PENDING)
                                                                      : STATE(CACHE_ONLY);
            facts.delayed = facts.state == STATE(PENDING) && opt_attrs != NULL &&
                            opt_attrs->persist_after_ms > clock_wall_ms(master->clock);
        }
        if (out_path != NULL && !namespace_path(master->ns, file_id, out_path)) {
            out_path[0] = '\0';
        }
    } while (memory_read_retry(&read));
    return facts;
}

/* Through the journal, because a rename relies on the wait to know that no attempt runs. */
static enum alx_code end_initial_wait(struct master *master, uint64_t *file_ids, size_t count,
                                      struct alx_error *err)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    enum alx_code code;

    set.n_ids = count;
    set.ids = file_ids;
    set.has_persist_after_ms = set.has_if_persistence = 1;
    set.if_persistence = ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED;
    code = master_set_attributes(master, &set, err);
    return code == ALX_NOT_FOUND || code == ALX_ABORTED ? ALX_OK : code; /* no longer waiting */
}

enum alx_code unpersisted_drain(struct master *master,
                                const Alluxd__Posix__FindPersistedPRequest *request,
                                struct arena *arena, Alluxd__Posix__FindPersistedPResponse *reply,
                                struct alx_error *err)
{
    bool describing = request->drain == DRAIN(DESCRIBE), good;
    uint64_t delayed[DRAIN_FILES_MAX];
    size_t delayed_count = 0;
    char path[PATH_BUFFER_BYTES];
    struct arena *scratch;
    enum alx_code code;

    if (request->n_file_ids > DRAIN_FILES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "FindPersisted: more than %u files to drain",
                        DRAIN_FILES_MAX);
    }
    scratch = arena_new(OPT_ATTRS_BYTES);
    reply->file_ids = arena_alloc(arena, DRAIN_FILES_MAX * sizeof(int64_t));
    reply->unpersisted = arena_alloc(arena, DRAIN_FILES_MAX * sizeof(*reply->unpersisted));
    good = scratch != NULL && reply->file_ids != NULL && reply->unpersisted != NULL;
    for (size_t i = 0; good && i < request->n_file_ids; i++) {
        uint64_t file_id = (uint64_t)request->file_ids[i];
        struct facts facts = read_facts(master, file_id, scratch, describing ? path : NULL);
        Alluxd__Posix__UnpersistedFile *entry;

        if (facts.persisted) {
            reply->file_ids[reply->n_file_ids++] = request->file_ids[i];
            continue;
        }
        if (facts.state == STATE(PENDING) && !describing &&
            !persist_expedite(master->persist, file_id, request->drain == DRAIN(BEGIN))) {
            facts.state = STATE(FAILING);
        }
        if (facts.delayed && !describing) {
            delayed[delayed_count++] = file_id;
        }
        entry = entry_new(arena, file_id);
        good = entry != NULL && (!describing || describe(master, entry, path, arena));
        if (good) {
            entry->has_state = entry->has_length_bytes = 1;
            entry->state = facts.state;
            entry->length_bytes = facts.length_bytes;
            reply->unpersisted[reply->n_unpersisted++] = entry;
        }
    }
    arena_free(scratch);
    if (!good) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "FindPersisted: out of memory");
    }
    code = delayed_count == 0 ? ALX_OK : end_initial_wait(master, delayed, delayed_count, err);
    persist_kick(master->persist);
    return code;
}

/* --- Problems --- */

/* Returns whether the file still has the state @persistence. @out_path (may be NULL) is "" unless
 * @caller may list the file's directory. */
static bool find_file(struct master *master, const struct caller *caller, uint64_t file_id,
                      enum inode_persistence persistence, char *out_path)
{
    struct memory_read read = {0};
    struct inode_view file, parent;
    struct namespace_lookup at;
    struct alx_error ignored; /* the file is counted without its name */
    bool found;

    do {
        memory_read_begin(&read, master->ns);
        found = namespace_get(master->ns, file_id, &file) && file.persistence == persistence;
        if (found && out_path != NULL &&
            !(namespace_path(master->ns, file_id, out_path) &&
              permission_lookup(caller, master->ns, out_path, &at, &ignored) == ALX_OK &&
              namespace_get(master->ns, file.parent_id, &parent) &&
              permission_has(caller, &parent, PERMISSION_READ))) {
            out_path[0] = '\0';
        }
    } while (memory_read_retry(&read));
    return found;
}

struct sample {
    enum inode_persistence persistence;
    size_t names_max;
    /* Results. */
    uint64_t found;
    Alluxd__Posix__UnpersistedFile **named;
    size_t named_count;
};

/* Returns false when memory runs out. */
static bool take_sample(struct master *master, const struct caller *caller, const uint64_t *ids,
                        size_t count, struct arena *arena, struct sample *sample)
{
    char path[PATH_BUFFER_BYTES];

    sample->named = arena_alloc(arena, (sample->names_max + 1) * sizeof(*sample->named));
    for (size_t i = 0; sample->named != NULL && i < count; i++) {
        bool naming = sample->named_count < sample->names_max;

        if (!find_file(master, caller, ids[i], sample->persistence, naming ? path : NULL)) {
            continue;
        }
        sample->found++;
        if (naming && path[0] != '\0') {
            Alluxd__Posix__UnpersistedFile *entry = entry_new(arena, ids[i]);

            if (entry == NULL || !describe(master, entry, path, arena)) {
                return false;
            }
            sample->named[sample->named_count++] = entry;
        }
    }
    return sample->named != NULL;
}

bool unpersisted_find_problems(struct master *master, const struct caller *caller, size_t names_max,
                               struct arena *arena,
                               Alluxd__Posix__GetStorageProblemsPResponse *reply)
{
    struct sample lost = {.persistence = INODE_LOST, .names_max = names_max};
    struct sample failing = {.persistence = INODE_TO_BE_PERSISTED, .names_max = names_max};
    uint64_t *ids = malloc(FAILING_MAX * sizeof(*ids));
    struct alx_error root;
    size_t count;
    bool good;

    if (ids == NULL) {
        return false;
    }
    namespace_rdlock(master->ns);
    reply->lost_count = namespace_set_count(master->ns, NAMESPACE_LOST);
    count = namespace_set_ids(master->ns, NAMESPACE_LOST, 0, ids, LOST_SAMPLE_MAX);
    namespace_rdunlock(master->ns);
    good = take_sample(master, caller, ids, count, arena, &lost);
    count = persist_list_failing(master->persist, ids, FAILING_MAX);
    good = good && take_sample(master, caller, ids, count, arena, &failing);
    free(ids);
    reply->has_lost_count = reply->has_failing_count = 1;
    reply->lost = lost.named;
    reply->n_lost = lost.named_count;
    reply->failing_count = failing.found;
    reply->failing = failing.named;
    reply->n_failing = failing.named_count;
    persist_get_root_error(master->persist, &root);
    if (root.code != ALX_OK) {
        reply->root_ufs_error = arena_strdup(arena, root.message);
        good = good && reply->root_ufs_error != NULL;
    }
    return good;
}
