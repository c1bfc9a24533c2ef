#include "cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/arena.h"
#include "common/base/buf.h"
#include "common/base/path.h"
#include "master/journal/disk/journal_entry.h"

#define HASH_ENTRIES 50u /* entries between namespace comparisons */
#define WORKERS_MS 200u
#define LOST_FILES_MS 1000u /* longer than a change can wait on a deposed leader */
#define INTEGRITY_MS 2000u
#define WORKER_FORGOTTEN_MS 20000u
#define BLOCK_BYTES 65536u
#define CONTAINERS_STRETCH 50u
/* Maximum age of a stale location: the worker died and this master was paused. */
#define STALE_MS (WORKER_LOST_MS + 3 * WORKERS_MS)

/* ---------------------------------------------------------------- commands */

#define NAME_BYTES 12u /* a letter and any unsigned */

static void name_of(unsigned place, char out[NAME_BYTES])
{
    unsigned file = place % (1 + HISTORY_NAMES);

    (void)snprintf(out, NAME_BYTES, "%c%u", file == 0 ? 'd' : 'f',
                   file == 0 ? place / (1 + HISTORY_NAMES) : file - 1);
}

static void path_of(unsigned place, char out[32])
{
    char directory[NAME_BYTES], file[NAME_BYTES];

    name_of(place - place % (1 + HISTORY_NAMES), directory);
    name_of(place, file);
    if (place % (1 + HISTORY_NAMES) == 0) {
        (void)snprintf(out, 32, "/%s", directory);
    } else {
        (void)snprintf(out, 32, "/%s/%s", directory, file);
    }
}

static bool look_up(struct namespace *ns, const char *path, struct namespace_lookup *out)
{
    namespace_lookup(ns, path, NULL, NULL, out);
    return out->found;
}

/* Propose @command as one journal entry. */
static bool propose(struct node *node, const Alluxd__Journal__Command *command, uint64_t *out_index)
{
    size_t bytes = alluxd__journal__command__get_packed_size(command);
    size_t entry_bytes =
        journal_entry_padded(JOURNAL_ENTRY_HEAD_BYTES + JOURNAL_COMMAND_HEAD_BYTES + bytes);
    uint8_t *packed = malloc(bytes), *entry = calloc(1, entry_bytes);
    struct journal_entry_writer writer;
    bool proposed;

    assert_non_null(packed);
    assert_non_null(entry);
    (void)alluxd__journal__command__pack(command, packed);
    journal_entry_begin(&writer, entry);
    journal_entry_add(&writer, packed, bytes);
    proposed = node_propose(node, entry, journal_entry_finish(&writer, 0), out_index);
    free(packed);
    free(entry);
    return proposed;
}

struct command {
    Alluxd__Journal__Command command;
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[1];
    Alluxd__Journal__Delete delete;
    Alluxd__Journal__Rename rename;
    Alluxd__Journal__SetAttributes set;
    Alluxd__Journal__UseContainers use;
    Alluxd__Journal__Mount mount;
    Alluxd__Journal__MountInfo info;
    char name[NAME_BYTES], to_name[NAME_BYTES];
};

static void command_init(struct command *command, const struct node *node, uint64_t operation)
{
    alluxd__journal__command__init(&command->command);
    alluxd__journal__create_inodes__init(&command->create);
    alluxd__journal__new_inode__init(&command->inode);
    alluxd__journal__delete__init(&command->delete);
    alluxd__journal__rename__init(&command->rename);
    alluxd__journal__set_attributes__init(&command->set);
    alluxd__journal__use_containers__init(&command->use);
    command->inodes[0] = &command->inode;
    command->create.n_inodes = 1;
    command->create.inodes = command->inodes;
    command->command.has_wall_ms = 1;
    command->command.wall_ms = node_wall_ms(node);
    command->command.has_operation_high = command->command.has_operation_low = operation != 0;
    command->command.operation_high = operation;
    command->command.operation_low = ~operation;
}

/* Fill in a create command, except for the container. */
static void fill_create(struct command *command, unsigned place, uint64_t parent_id)
{
    Alluxd__Journal__NewInode *inode = &command->inode;

    name_of(place, command->name);
    inode->has_container = inode->has_directory = inode->has_mode = 1;
    inode->directory = place % (1 + HISTORY_NAMES) == 0;
    inode->name = command->name;
    inode->owner = inode->group = (char *)(uintptr_t) "alice";
    inode->mode = 0755;
    inode->has_block_bytes = inode->has_completed = inode->has_length_bytes = !inode->directory;
    inode->completed = !inode->directory;
    inode->block_bytes = BLOCK_BYTES;
    inode->length_bytes = 1; /* one block */
    command->create.has_parent_id = 1;
    command->create.parent_id = parent_id;
    command->command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES;
    command->command.create_inodes = &command->create;
}

static void fill_delete(struct command *command, const struct inode_view *inode)
{
    Alluxd__Journal__Delete *delete = &command->delete;

    (void)snprintf(command->name, sizeof(command->name), "%s", inode->name);
    delete->has_id = delete->has_parent_id = delete->has_recursive = delete->recursive = 1;
    delete->id = inode->id;
    delete->parent_id = inode->parent_id;
    delete->name = command->name;
    command->command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command->command.delete_ = delete;
}

static void fill_rename(struct command *command, const struct inode_view *inode, unsigned to,
                        uint64_t to_parent_id)
{
    Alluxd__Journal__Rename *rename = &command->rename;

    (void)snprintf(command->name, sizeof(command->name), "%s", inode->name);
    name_of(to, command->to_name);
    rename->has_id = rename->has_parent_id = rename->has_to_parent_id = 1;
    rename->id = inode->id;
    rename->parent_id = inode->parent_id;
    rename->name = command->name;
    rename->to_parent_id = to_parent_id;
    rename->to_name = command->to_name;
    command->command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME;
    command->command.rename = rename;
}

/* ---------------------------------------------------------------- block locations */

/* Return the worker's block of a file, or NULL if it has had none for STALE_MS. */
static const struct block *find_block(const struct cluster *cluster, int64_t worker_id,
                                      uint64_t container)
{
    uint64_t now_ms = world_now_ms(cluster->world);

    for (const struct block *block = cluster->blocks; block != NULL; block = block->next) {
        if (block->container == container && cluster->workers[block->worker].id == worker_id) {
            return block->gone_ms == 0 || now_ms < block->gone_ms + STALE_MS ? block : NULL;
        }
    }
    return NULL;
}

/* Check that the locations given to a client name only workers that have the file's block or had it
 * recently. */
static void check_locations(struct node *node, uint64_t file_id)
{
    struct cluster *cluster = cluster_of(node);
    struct master *master = node->machine;
    Alluxio__Grpc__BlockLocation **all;
    size_t count;

    if (file_id == 0 || !id_is_file(file_id)) {
        return;
    }
    arena_reset(cluster->arena);
    all = block_master_locations(master->blocks, id_block(id_container(file_id), 0), cluster->arena,
                                 &count);
    assert_non_null(all);
    for (size_t i = 0; i < count; i++) {
        if (find_block(cluster, all[i]->workerid, id_container(file_id)) == NULL) {
            cluster_violation(cluster, "a client is sent to a worker that lost the block long ago");
        }
    }
}

/* Check that @master's replica count for @file matches the workers, and that the file is LOST
 * exactly if no worker has it. */
static void check_file(struct cluster *cluster, struct master *master,
                       const struct inode_view *file)
{
    unsigned reported =
        block_master_presence(master->blocks, id_block(id_container(file->id), 0)).replica_count;
    unsigned actual = 0;

    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        actual += map_get(&cluster->workers[i].blocks, id_container(file->id)) != NULL;
    }
    if (reported != actual) {
        cluster_violation(cluster, actual > reported
                                       ? "a master does not know where a block is"
                                       : "a master lists a replica that no longer exists");
    }
    if (file->persistence != (actual > 0 ? INODE_NOT_PERSISTED : INODE_LOST)) {
        cluster_violation(cluster, actual > 0 ? "a file is LOST, but a worker has it"
                                              : "no worker has a file, but it is not LOST");
    }
}

void masters_check_blocks(struct cluster *cluster)
{
    size_t files = 0, blocks = 0;

    for (size_t i = 0; i < world_count(cluster->world); i++) {
        struct master *master = world_node(cluster->world, i)->machine;
        struct namespace_lookup lookup;
        char path[32];

        for (unsigned place = 0; place < HISTORY_PLACES; place++) {
            path_of(place, path);
            if (look_up(master->ns, path, &lookup) && !lookup.inode.directory) {
                check_file(cluster, master, &lookup.inode);
                files += i == 0 && lookup.inode.persistence != INODE_LOST;
            }
        }
    }
    for (size_t i = 0; i < CLUSTER_WORKERS; i++) {
        blocks += cluster->workers[i].blocks.count;
    }
    if (blocks != files) {
        cluster_violation(cluster, "a worker keeps an orphaned block");
    }
}

/* ---------------------------------------------------------------- requests */

/* Build the command for @action. Returns false if none is needed; @out_outcome is then the
 * reply. */
static bool plan_command(struct namespace *ns, const struct action *action, struct command *command,
                         enum outcome *out_outcome, uint64_t *out_id)
{
    struct namespace_lookup at, parent, to;
    char path[32], to_path[32], parent_path[32];

    path_of(action->at, path);
    *out_id = 0;
    *out_outcome = OUTCOME_OK;
    if (action->kind == ACTION_LOOK) {
        *out_id = look_up(ns, path, &at) ? at.inode.id : 0;
        return false;
    }
    if (action->kind == ACTION_CREATE) {
        path_parent(path, parent_path);
        if (!look_up(ns, parent_path, &parent) || look_up(ns, path, &at)) {
            *out_outcome = parent.found ? OUTCOME_EXISTS : OUTCOME_NOT_FOUND;
            return false;
        }
        fill_create(command, action->at, parent.inode.id);
        return true;
    }
    if (!look_up(ns, path, &at)) {
        *out_outcome = OUTCOME_NOT_FOUND;
        return false;
    }
    if (action->kind == ACTION_DELETE) {
        fill_delete(command, &at.inode);
        return true;
    }
    path_of(action->to, to_path);
    path_parent(to_path, parent_path);
    if (!look_up(ns, parent_path, &parent) || look_up(ns, to_path, &to)) {
        *out_outcome = parent.found ? OUTCOME_EXISTS : OUTCOME_NOT_FOUND;
        return false;
    }
    fill_rename(command, &at.inode, action->to, parent.inode.id);
    return true;
}

/* Write the block to a worker and commit it on this master before the file exists. As with
 * MakeFile, the client was given the container in advance. */
static bool write_block(struct node *node, struct client *client, uint64_t container)
{
    struct cluster *cluster = cluster_of(node);
    struct master *master = node->machine;
    struct block_commit commit = {.block_id = id_block(container, 0), .used_bytes_on_tier = -1};
    struct block *block =
        client->written_count == ATTEMPTS_MAX ? NULL : workers_write(cluster, container);
    struct alx_error err;

    if (block == NULL) {
        return false;
    }
    client->written[client->written_count++] = block;
    commit.worker_id = cluster->workers[block->worker].id;
    return block_master_commit(master->blocks, &commit, &err) == ALX_OK;
}

/* For a create, allocate the container and write the block. Returns false for UNAVAILABLE. */
static bool prepare_create(struct node *node, struct client *client, struct command *command)
{
    struct master *master = node->machine;
    Alluxd__Journal__NewInode *inode = &command->inode;

    if (client->action.kind != ACTION_CREATE) {
        return true;
    }
    inode->container = inode->directory ? namespace_allocate(master->ns, 1)
                                        : delegations_take_containers(master->delegations, 1);
    return inode->directory ||
           (inode->container != 0 && write_block(node, client, inode->container));
}

static void add_pending(struct node *node, uint64_t index, size_t client)
{
    struct master *master = node->machine;

    for (size_t i = 0; i < PENDING_MAX; i++) {
        if (master->pending[i].index == 0) {
            master->pending[i] =
                (struct pending){.index = index,
                                 .term = node->quorum.term,
                                 .client = client,
                                 .attempt = cluster_of(node)->clients[client].attempt};
            return;
        }
    }
    /* Too many changes are pending. The client gets no reply and retries. */
}

void masters_on_request(struct node *node, size_t client_at)
{
    struct cluster *cluster = cluster_of(node);
    struct client *client = &cluster->clients[client_at];
    struct master *master = node->machine;
    bool may_answer = node_has_lease(node) || (cluster->plant == PLANT_READ_WITHOUT_LEASE &&
                                               node->quorum.role == QUORUM_LEADER);
    struct command command;
    enum outcome outcome;
    uint64_t id = 0, index;

    if (!may_answer) {
        return; /* a real master would redirect; a retry finds the leader too */
    }
    if (client->action.kind != ACTION_LOOK && cluster->plant != PLANT_FORGET_OPERATIONS &&
        namespace_operation_done(master->ns, client->operation, ~client->operation, &id)) {
        clients_reply(cluster, client_at, client->attempt, OUTCOME_OK, id);
        return;
    }
    command_init(&command, node, client->operation);
    if (cluster->plant == PLANT_FORGET_OPERATIONS) {
        command.command.operation_high = command.command.operation_low = 0;
    }
    if (!plan_command(master->ns, &client->action, &command, &outcome, &id)) {
        check_locations(node, id);
        clients_reply(cluster, client_at, client->attempt, outcome, id);
    } else if (prepare_create(node, client, &command) && propose(node, &command.command, &index)) {
        if (cluster->plant == PLANT_ANSWER_TOO_EARLY) {
            clients_reply(cluster, client_at, client->attempt, OUTCOME_OK,
                          id_directory(command.inode.container));
        } else {
            add_pending(node, index, client_at);
        }
    }
}

/* ---------------------------------------------------------------- the state machine */

/* Map the result of applying a change to an outcome. The tree at apply time decides it, not the
 * tree at planning time. */
static bool outcome_of(enum alx_code code, enum outcome *out)
{
    switch (code) {
    case ALX_OK:
        *out = OUTCOME_OK;
        return true;
    case ALX_ALREADY_EXISTS:
        *out = OUTCOME_EXISTS;
        return true;
    case ALX_NOT_FOUND:
    case ALX_ABORTED:
    default:
        return false; /* no reply, so the client retries */
    }
}

static void reply_to_pending(struct node *node, uint64_t index, uint64_t term, enum alx_code code,
                             const struct namespace_result *result)
{
    struct master *master = node->machine;
    enum outcome outcome;

    for (size_t i = 0; i < PENDING_MAX; i++) {
        struct pending *pending = &master->pending[i];

        if (pending->index != index) {
            continue;
        }
        /* Another leader's entry may have replaced this one. */
        if (pending->term == term && outcome_of(code, &outcome)) {
            clients_reply(cluster_of(node), pending->client, pending->attempt, outcome, result->id);
        }
        pending->index = 0;
    }
}

/* Add the reserved containers, unless another leader's entry replaced the reservation. */
static void take_containers(struct master *master, uint64_t index, uint64_t term,
                            const struct namespace_result *result)
{
    if (index != master->containers_index) {
        return;
    }
    if (term == master->containers_term) {
        delegations_add_containers(master->delegations, result->id, result->count);
    }
    master->containers_index = 0;
}

static void compare_namespaces(struct node *node, uint64_t index)
{
    struct cluster *cluster = cluster_of(node);
    struct master *master = node->machine;
    size_t at = index / HASH_ENTRIES;
    uint64_t hash;

    if (index % HASH_ENTRIES != 0) {
        return;
    }
    while (at >= cluster->hash_count) {
        cluster->hash_count = cluster->hash_count == 0 ? 64 : cluster->hash_count * 2;
        cluster->hashes = realloc(cluster->hashes, cluster->hash_count * sizeof(*cluster->hashes));
        assert_non_null(cluster->hashes);
        memset(cluster->hashes + cluster->hash_count / 2 * (cluster->hash_count > 64), 0,
               (cluster->hash_count > 64 ? cluster->hash_count / 2 : 64) * sizeof(uint64_t));
    }
    hash = namespace_hash(master->ns);
    if (cluster->hashes[at] == 0) {
        cluster->hashes[at] = hash;
    } else if (cluster->hashes[at] != hash) {
        cluster_violation(cluster, "two masters have different namespaces at the same entry");
    }
}

static void machine_apply(struct node *node, uint64_t index, uint64_t term, const struct blob *data)
{
    struct master *master = node->machine;
    struct journal_entry_reader reader;
    struct namespace_result result;
    struct alx_error err;
    const uint8_t *packed;
    size_t bytes;

    if (journal_entry_open(&reader, data->data, data->bytes, &err) != ALX_OK) {
        world_fail(node->world, err.message);
    }
    while (journal_entry_next(&reader, &packed, &bytes)) {
        Alluxd__Journal__Command *command = alluxd__journal__command__unpack(NULL, bytes, packed);
        enum alx_code code;

        assert_non_null(command);
        namespace_wrlock(master->ns);
        code = namespace_apply(master->ns, command, &result, &err);
        namespace_wrunlock(master->ns);
        alluxd__journal__command__free_unpacked(command, NULL);
        reply_to_pending(node, index, term, code, &result);
        take_containers(master, index, term, &result);
    }
    compare_namespaces(node, index);
}

static bool save_sink(void *context, const void *data, size_t bytes)
{
    return buf_append(context, data, bytes);
}

static const struct blob *machine_save(struct node *node)
{
    struct master *master = node->machine;
    const struct blob *blob;
    struct buf saved = {0};

    assert_true(namespace_save(master->ns, save_sink, &saved));
    blob = world_blob(node->world, saved.data, saved.length_bytes);
    buf_deinit(&saved);
    return blob;
}

struct source {
    const struct blob *blob;
    size_t at;
};

static enum alx_code load_source(void *context, void *data, size_t bytes, struct alx_error *err)
{
    struct source *source = context;

    if (bytes > source->blob->bytes - source->at) {
        return alx_fail(err, ALX_DATA_LOSS, "the checkpoint ends too early");
    }
    memcpy(data, source->blob->data + source->at, bytes);
    source->at += bytes;
    return ALX_OK;
}

static void file_gone(void *context, uint64_t file_id, uint32_t block_count)
{
    struct master *master = context;

    block_master_free_file(master->blocks, file_id, block_count);
}

static void find_unknown(void *context, const uint64_t *block_ids, size_t count, bool *unknown)
{
    struct master *master = context;

    if (node_has_lease(master->node)) {
        namespace_find_unknown(master->ns, block_ids, count, unknown);
    }
}

static bool mark_files(void *context, Alluxd__Journal__SetAttributes *set)
{
    struct master *master = context;
    struct command command;
    uint64_t index;

    command_init(&command, master->node, 0);
    command.set = *set;
    command.command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES;
    command.command.set_attributes = &command.set;
    return propose(master->node, &command.command, &index);
}

static void machine_start(struct node *node, const struct blob *checkpoint)
{
    struct master *master = calloc(1, sizeof(*master));
    struct namespace_options options = {.file_gone = file_gone, .context = master};
    struct block_master_options block_options = {
        .clock = &master->clock.clock,
        .limits.worker_timeout_ms = WORKER_LOST_MS,
        .limits.forget_ms = WORKER_FORGOTTEN_MS,
        .limits.lease_enabled = true,
        .limits.lease_count = CLUSTER_WORKERS,
        .limits.lease_ttl_ms = WORKER_LOST_MS,
        .find_unknown = find_unknown,
        .context = master,
    };
    struct source source = {.blob = checkpoint};
    struct alx_error err;

    assert_non_null(master);
    master->node = node;
    sim_clock_init(&master->clock, 0);
    sim_clock_advance_ms(&master->clock, node_clock_ms(node));
    assert_int_equal(block_master_new(&block_options, &master->blocks, &err), ALX_OK);
    assert_int_equal(namespace_new(&options, &master->ns, &err), ALX_OK);
    if (checkpoint != NULL && namespace_load(master->ns, load_source, &source, &err) != ALX_OK) {
        world_fail(node->world, err.message);
    }
    master->delegations = delegations_new(&master->clock.clock);
    assert_non_null(master->delegations);
    master->lost = (struct lost_files){
        .ns = master->ns, .blocks = master->blocks, .mark = mark_files, .context = master};
    node->machine = master;
}

static void machine_stop(struct node *node)
{
    struct master *master = node->machine;

    workers_leave(cluster_of(node), node);
    namespace_free(master->ns);
    block_master_free(master->blocks);
    delegations_free(master->delegations);
    free(master);
    node->machine = NULL;
}

const struct world_machine masters_machine = {machine_start, machine_stop, machine_apply,
                                              machine_save};

/* ---------------------------------------------------------------- upkeep */

static void reserve_containers(struct master *master)
{
    struct command command;

    if (master->containers_index != 0 || !delegations_want_containers(master->delegations)) {
        return;
    }
    command_init(&command, master->node, 0);
    command.use.has_count = 1;
    command.use.count = CONTAINERS_STRETCH;
    command.command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_USE_CONTAINERS;
    command.command.use_containers = &command.use;
    if (propose(master->node, &command.command, &master->containers_index)) {
        master->containers_term = master->node->quorum.term;
    }
}

static bool is_due(uint64_t *due_ms, uint64_t now_ms, uint64_t interval_ms)
{
    bool due = now_ms >= *due_ms;

    *due_ms = due ? now_ms + interval_ms : *due_ms;
    return due;
}

/* Mirrors master/upkeep/leadership.c and master/upkeep/upkeep.c. */
static void run_upkeep(struct master *master, enum plant plant)
{
    struct node *node = master->node;
    uint64_t now_ms = node_clock_ms(node);
    bool leads = quorum_leads(&node->quorum) && node->applied >= node->quorum.lead_index;

    sim_clock_advance_ms(&master->clock, now_ms - clock_mono_ms(&master->clock.clock));
    if (leads && !master->leads) {
        block_master_serving(master->blocks);
        master->containers_index = 0;
    }
    if (leads) {
        reserve_containers(master);
    }
    master->leads = leads;
    if (is_due(&master->workers_due_ms, now_ms, WORKERS_MS)) {
        block_master_check_workers(master->blocks);
    }
    if (leads && plant == PLANT_TRUST_PREDECESSOR && master->lost.losses == 0) {
        master->lost.losses = block_master_losses(master->blocks);
    } else if (leads && is_due(&master->lost_due_ms, now_ms, LOST_FILES_MS)) {
        lost_files_check(&master->lost);
    }
    if (leads && is_due(&master->integrity_due_ms, now_ms, INTEGRITY_MS)) {
        (void)block_master_check_integrity(master->blocks);
    }
}

void masters_run(struct cluster *cluster)
{
    for (size_t i = 0; i < world_count(cluster->world); i++) {
        struct node *node = world_node(cluster->world, i);

        if (node->up && !node->paused) {
            run_upkeep(node->machine, cluster->plant);
        }
    }
}

void masters_make_root(struct cluster *cluster)
{
    struct node *leader = world_leader(cluster->world);
    struct command command;
    uint64_t index;

    WORLD_CHECK(cluster->world, leader != NULL);
    command_init(&command, leader, 0);
    alluxd__journal__mount__init(&command.mount);
    alluxd__journal__mount_info__init(&command.info);
    command.inode.has_container = command.inode.has_directory = command.inode.directory = 1;
    command.inode.has_mode = 1;
    command.inode.container = INODE_ROOT_CONTAINER;
    command.inode.owner = command.inode.group = (char *)(uintptr_t) "alice";
    command.inode.mode = 0755;
    command.info.has_mount_id = 1;
    command.info.mount_id = 1;
    command.info.path = (char *)(uintptr_t) "/";
    command.info.ufs_uri = (char *)(uintptr_t) "/nowhere";
    command.mount.mount = &command.info;
    command.mount.create = &command.create;
    command.command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
    command.command.mount = &command.mount;
    WORLD_CHECK(cluster->world, propose(leader, &command.command, &index));
}
