/* Persists the contents of a renamed directory (alluxio.user.file.persist.on.rename). */
#include "master/fs/fs_service.h"

#include "master/metastore/id_stack.h"

#define PAGE 256u

static enum alx_code persist_children(struct fs_call *call, uint64_t directory_id,
                                      struct id_stack *todo)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    uint64_t ids[PAGE];
    char after[LIMIT_NAME_BYTES + 1] = "";
    struct inode_view views[PAGE];
    enum alx_code code = ALX_OK;
    size_t count;

    set.ids = ids;
    set.has_persistence = set.has_persist_after_ms = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED;
    do {
        set.n_ids = 0;
        namespace_rdlock(call->master->ns);
        count = namespace_next_children(call->master->ns, directory_id, after, views, PAGE);
        for (size_t i = 0; i < count; i++) {
            if (views[i].directory) {
                id_stack_push(todo, views[i].id);
            }
            if ((views[i].directory || views[i].completed) &&
                views[i].persistence == INODE_NOT_PERSISTED) {
                ids[set.n_ids++] = views[i].id;
            }
        }
        namespace_rdunlock(call->master->ns);
        code = set.n_ids == 0 ? ALX_OK : master_set_attributes(call->master, &set, &call->err);
    } while (code == ALX_OK && count == PAGE);
    return code;
}

enum alx_code fs_persist_below(struct fs_call *call, uint64_t id)
{
    struct id_stack todo = {0};
    enum alx_code code = ALX_OK;

    id_stack_push(&todo, id);
    while (code == ALX_OK && id_stack_pop(&todo, &id)) {
        code = persist_children(call, id, &todo);
    }
    return id_stack_close(&todo, code, &call->err);
}
