/* Applying a command: skip it if its operation id is known, otherwise make the change and record
 * the id. Only successes are recorded. A failed command changed nothing, so it is safe to retry. */
#include "master/namespace/namespace_internal.h"

/* Apply each change of a metadata sync independently, skipping those that no longer fit the
 * tree. */
static enum alx_code apply_update_from_ufs(struct change *change,
                                           const Alluxd__Journal__UpdateFromUfs *update)
{
    uint32_t made = 0;

    for (size_t i = 0; i < update->n_changes; i++) {
        const Alluxd__Journal__UfsChange *wanted = update->changes[i];
        struct namespace_result result = {0};
        struct alx_error error = {0};
        struct change one = {
            .ns = change->ns, .wall_ms = change->wall_ms, .result = &result, .err = &error};
        enum alx_code code = ALX_OK;

        if (wanted->delete_ != NULL) {
            code = apply_delete(&one, wanted->delete_);
        }
        if (code == ALX_OK && wanted->create != NULL) {
            code = apply_create(&one, wanted->create);
        }
        if (code == ALX_OK && wanted->set != NULL) {
            code = apply_set_attributes(&one, wanted->set);
        }
        made += code == ALX_OK;
        change->result->id = result.id != 0 ? result.id : change->result->id;
    }
    change->result->count = made;
    return ALX_OK;
}

static enum alx_code apply_use_containers(struct change *change,
                                          const Alluxd__Journal__UseContainers *use)
{
    struct namespace *ns = change->ns;
    uint64_t end = ns->next_container + use->count;
    uint64_t first = atomic_load(&ns->next_allocated);

    if (use->count == 0 || end > ID_CONTAINER_MAX) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "no containers are left");
    }
    ns->next_container = end;
    while (first < end && !atomic_compare_exchange_weak(&ns->next_allocated, &first, end)) {
    }
    /* Only the leader uses this result. Lower containers belong to inodes it is creating. */
    change->result->id = first;
    change->result->count = first < end ? (uint32_t)(end - first) : 0;
    return ALX_OK;
}

static enum alx_code apply_change(struct change *change, const Alluxd__Journal__Command *command)
{
    switch (command->change_case) {
    case ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES:
        return apply_create(change, command->create_inodes);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_ADD_BLOCK:
        return apply_add_block(change, command->add_block);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_COMMIT_BLOCK:
        return apply_commit_block(change, command->commit_block);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE:
        return apply_complete_file(change, command->complete_file);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_CLAIM_FILE:
        return apply_claim_file(change, command->claim_file);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE:
        return apply_delete(change, command->delete_);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME:
        return apply_rename(change, command->rename);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES:
        return apply_set_attributes(change, command->set_attributes);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT:
        return apply_mount(change, command->mount);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_UNMOUNT:
        return apply_unmount(change, command->unmount);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_MOUNT:
        return apply_update_mount(change, command->update_mount);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS:
        return apply_update_from_ufs(change, command->update_from_ufs);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS:
        return apply_set_keys(change, command->set_keys);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_REAP:
        return apply_reap(change, command->reap);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_USE_CONTAINERS:
        return apply_use_containers(change, command->use_containers);
    case ALLUXD__JOURNAL__COMMAND__CHANGE_BEGIN:
        return ALX_OK; /* only records its operation id */
    case ALLUXD__JOURNAL__COMMAND__CHANGE__NOT_SET:
    default:
        return alx_fail(change->err, ALX_UNIMPLEMENTED,
                        "a change that this version does not know: upgrade this master");
    }
}

enum alx_code namespace_apply(struct namespace *ns, const Alluxd__Journal__Command *command,
                              struct namespace_result *out, struct alx_error *err)
{
    struct change change = {.ns = ns, .wall_ms = command->wall_ms, .result = out, .err = err};
    bool named = command->operation_high != 0 || command->operation_low != 0;
    enum alx_code code;

    *out = (struct namespace_result){.change = ++ns->change};
    ns->client = command->operation_high;
    ns->grows =
        command->change_case == ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME && command->rename->grows;
    if (named &&
        namespace_operation_done(ns, command->operation_high, command->operation_low, &out->id)) {
        out->repeated = true;
        return ALX_OK;
    }
    code = apply_change(&change, command);
    arena_reset(ns->scratch);
    metastore_release(ns->store);
    if (code == ALX_OK && named) {
        operations_add(&ns->operations, command->operation_high, command->operation_low, out->id);
    }
    return code;
}
