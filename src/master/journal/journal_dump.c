#include "master/journal/journal_dump.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "alluxd/journal.pb-c.h"
#include "common/base/log.h"
#include "common/base/path.h"
#include "master/journal/disk/journal_entry.h"
#include "master/journal/journal_internal.h"
#include "master/journal/message_json.h"

#define ARENA_BYTES (64u << 20)

struct dump {
    const struct journal_dump_options *options;
    struct journal_paths paths;
};

/* Print @json and release it. */
static void print_line(const struct dump *dump, json_t *json)
{
    if (json != NULL) {
        (void)json_dumpf(json, dump->options->out, JSON_COMPACT | JSON_PRESERVE_ORDER);
        (void)fputc('\n', dump->options->out); /* write errors are reported at the end */
    }
    json_decref(json);
}

/* --- The checkpoint --- */

static void print_key(void *context, const char *space, const char *key, const char *value)
{
    print_line(context,
               json_pack("{s:{s:s, s:s, s:s}}", "key", "space", space, "key", key, "value", value));
}

static json_t *inode_json(const struct namespace *ns, const struct inode_view *inode,
                          struct arena *arena)
{
    static const char *const persistences[] = {"NOT_PERSISTED", "TO_BE_PERSISTED", "PERSISTED",
                                               "LOST"};
    char path[PATH_BUFFER_BYTES], mode[8];
    json_t *object;

    (void)snprintf(mode, sizeof(mode), "%04o", inode->mode & 07777);
    object = json_pack(
        "{s:I, s:s?, s:b, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:s}", "id",
        (json_int_t)inode->id, "path", namespace_path(ns, inode->id, path) ? path : NULL,
        "directory", inode->directory, "owner", inode->owner, "group", inode->group, "mode", mode,
        "creation_ms", (json_int_t)inode->creation_ms, "modification_ns",
        (json_int_t)inode->modification_ns, "access_ns", (json_int_t)inode->access_ns, "change_ns",
        (json_int_t)inode->change_ns, "length_bytes", (json_int_t)inode->length_bytes,
        "persistence", persistences[inode->persistence & 3]);
    if (object == NULL) { /* a name that is not UTF-8 */
        object = json_pack("{s:I, s:I}", "id", (json_int_t)inode->id, "parent_id",
                           (json_int_t)inode->parent_id);
    }
    if (!inode->directory) {
        (void)json_object_set_new(object, "block_bytes",
                                  json_integer((json_int_t)inode->block_bytes));
        (void)json_object_set_new(object, "completed", json_boolean(inode->completed));
    }
    if (inode->pinned) {
        (void)json_object_set_new(object, "pinned", json_true());
    }
    if (inode->has_fingerprint) {
        (void)json_object_set_new(object, "fingerprint",
                                  json_string(namespace_fingerprint(inode, arena)));
    }
    if (inode->has_opt_attrs) {
        const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(inode, arena);

        (void)json_object_set_new(object, "rare",
                                  opt_attrs == NULL ? json_null() : message_json(&opt_attrs->base));
    }
    return json_pack("{s:o}", "inode", object);
}

/* Print a tree recursively. The depth is bounded by path depth, and a frame holds one name. */
static void print_tree(const struct dump *dump, const struct namespace *ns, uint64_t id,
                       struct arena *arena)
{
    char after[LIMIT_NAME_BYTES + 1] = "";
    struct inode_view inode = {0};

    if (namespace_get(ns, id, &inode)) {
        arena_reset(arena);
        print_line(dump, inode_json(ns, &inode, arena));
    }
    while (inode.directory && namespace_children(ns, id, after, &inode, 1) == 1) {
        memcpy(after, inode.name, inode.name_bytes);
        after[inode.name_bytes] = '\0';
        print_tree(dump, ns, inode.id, arena);
        inode.directory = true; /* continue with the parent */
    }
}

static void print_namespace(const struct dump *dump, struct namespace *ns)
{
    struct arena *arena = arena_new(ARENA_BYTES);
    struct mount_view mount;

    namespace_rdlock(ns);
    namespace_keys(ns, "", print_key, (void *)(uintptr_t)dump);
    for (size_t i = 0; namespace_mount_at(ns, i, &mount); i++) {
        print_line(dump, json_pack("{s:o}", "mount", message_json(&mount.info->base)));
    }
    if (!namespace_is_empty(ns) && arena != NULL) {
        print_tree(dump, ns, INODE_ROOT_ID, arena);
    }
    namespace_rdunlock(ns);
    arena_free(arena);
}

static enum alx_code print_checkpoint(const struct dump *dump, uint64_t index,
                                      struct alx_error *err)
{
    struct checkpoint checkpoint;
    struct namespace *ns = NULL;
    enum alx_code code = checkpoint_find(dump->paths.checkpoints, index, &checkpoint, err);

    if (code == ALX_OK) {
        code = namespace_new(NULL, &ns, err);
    }
    if (code == ALX_OK) {
        code = checkpoint_read(dump->paths.checkpoints, &checkpoint, ns, NULL, NULL, err);
    }
    if (code == ALX_OK) {
        print_line(dump, json_pack("{s:{s:I, s:I}}", "checkpoint", "index", (json_int_t)index,
                                   "bytes", (json_int_t)checkpoint.bytes));
        print_namespace(dump, ns);
    }
    namespace_free(ns);
    return code;
}

/* --- The log --- */

static json_t *members_json(const struct log_entry *entry)
{
    struct quorum_members members;
    json_t *array = json_array();
    struct alx_error err;

    if (quorum_members_unpack(entry->data, entry->bytes, &members, &err) != ALX_OK) {
        return array;
    }
    for (size_t i = 0; i < members.count; i++) {
        (void)json_array_append_new(array,
                                    json_pack("{s:s, s:b}", "address", members.all[i].address,
                                              "voter", members.all[i].voter));
    }
    return array;
}

static void print_commands(const struct dump *dump, uint64_t index, const struct log_entry *entry)
{
    struct journal_entry_reader reader;
    const uint8_t *data;
    struct alx_error err;
    size_t bytes;

    if (journal_entry_open(&reader, entry->data, entry->bytes, &err) != ALX_OK) {
        print_line(dump, json_pack("{s:I, s:I, s:s}", "index", (json_int_t)index, "term",
                                   (json_int_t)entry->term, "error", err.message));
        return;
    }
    while (journal_entry_next(&reader, &data, &bytes)) {
        Alluxd__Journal__Command *command = alluxd__journal__command__unpack(NULL, bytes, data);

        print_line(dump, json_pack("{s:I, s:I, s:o}", "index", (json_int_t)index, "term",
                                   (json_int_t)entry->term, "command",
                                   command == NULL ? json_null() : message_json(&command->base)));
        if (command != NULL) {
            alluxd__journal__command__free_unpacked(command, NULL);
        }
    }
}

static void print_entry(const struct dump *dump, uint64_t index, const struct log_entry *entry)
{
    if (index < dump->options->first_index || index > dump->options->last_index) {
        return;
    }
    if (entry->kind == LOG_COMMANDS) {
        print_commands(dump, index, entry);
    } else if (entry->kind == LOG_MEMBERS) {
        print_line(dump, json_pack("{s:I, s:I, s:o}", "index", (json_int_t)index, "term",
                                   (json_int_t)entry->term, "masters", members_json(entry)));
    } else {
        print_line(dump, json_pack("{s:I, s:I}", "index", (json_int_t)index, "term",
                                   (json_int_t)entry->term));
    }
}

/* --- All --- */

/* Print the newest checkpoint, or the previous one if it is damaged, as a master would load
 * them. */
static enum alx_code print_state(const struct dump *dump, const struct log_state *stored,
                                 struct alx_error *err)
{
    uint64_t newest = stored->newest.checkpoint.applied_index;
    uint64_t older = stored->base.checkpoint.applied_index;
    enum alx_code code = newest == 0 ? ALX_OK : print_checkpoint(dump, newest, err);

    if (code != ALX_DATA_LOSS || !log_state_has_fallback(stored)) {
        return code;
    }
    LOG_WARN("event=checkpoint_damaged index=%" PRIu64 " error=\"%s\" action=read_older "
             "older_index=%" PRIu64,
             newest, log_text(err->message), older);
    return older == 0 ? ALX_OK : print_checkpoint(dump, older, err);
}

/* Print what is readable of both the checkpoint and the log, even if the other is damaged. */
static enum alx_code dump_locked(const struct dump *dump, struct alx_error *err)
{
    struct log_state stored;
    struct journal_log log;
    struct alx_error error;
    enum alx_code code;

    journal_log_init(&log, 1, 0);
    code = log_db_read(dump->paths.raft, &stored, &log, err);
    if (dump->options->first_index == 0 && print_state(dump, &stored, &error) != ALX_OK &&
        code == ALX_OK) {
        *err = error;
        code = error.code;
    }
    for (uint64_t index = log.first_index; index <= journal_log_last(&log); index++) {
        print_entry(dump, index, journal_log_at(&log, index));
    }
    journal_log_deinit(&log);
    return code;
}

enum alx_code journal_dump(const struct journal_dump_options *options, struct alx_error *err)
{
    struct dump dump = {.options = options};
    struct journal_identity identity;
    int lock_fd = -1;
    enum alx_code code = journal_paths_of(options->folder, &dump.paths, err);

    if (code == ALX_OK) {
        code = journal_read_identity(&dump.paths, &identity, err);
    }
    if (code == ALX_OK) {
        code = journal_lock(&dump.paths, &lock_fd, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    code = dump_locked(&dump, err);
    (void)close(lock_fd);
    if (fflush(options->out) != 0 && code == ALX_OK) {
        code = alx_from_errno(err, errno, "writing the journal's entries");
    }
    return code;
}
