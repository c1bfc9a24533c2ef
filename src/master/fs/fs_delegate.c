#include "master/fs/fs_delegate.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/map.h"
#include "common/base/messages.h"

#define NAMES_MAX 10000u /* sent with a delegation: 80 KB, a few ms under the lock */
#define NAMES_PAGE 256u
#define CONTAINERS_MAX 1024u /* per reply */

/* --- Waiting --- */

/* A FIFO of delayed calls, whose delays are all similar. One pool thread sleeps for all of them. */
struct fs_delays {
    struct master *master;
    pthread_mutex_t lock;
    struct list_node calls;
    bool running;
    struct pool_job job;
};

static void sleep_until(const struct clock *clock, uint64_t due_ms)
{
    for (uint64_t now_ms; (now_ms = clock_mono_ms(clock)) < due_ms;) {
        (void)usleep((useconds_t)(due_ms - now_ms) * 1000); /* a signal only ends it early */
    }
}

static void serve_delays(struct pool_job *job)
{
    struct fs_delays *delays = container_of(job, struct fs_delays, job);

    for (;;) {
        struct list_node *node;

        (void)pthread_mutex_lock(&delays->lock);
        node = list_pop_front(&delays->calls);
        delays->running = node != NULL;
        (void)pthread_mutex_unlock(&delays->lock);
        if (node == NULL) {
            return;
        }
        struct fs_call *call = container_of(node, struct fs_call, delay);

        sleep_until(delays->master->clock, call->delay_until_ms);
        fs_run_in(call, delays->master->names, fs_restart);
    }
}

struct fs_delays *fs_delays_new(struct master *master)
{
    struct fs_delays *delays = calloc(1, sizeof(*delays));

    if (delays != NULL) {
        delays->master = master;
        (void)pthread_mutex_init(&delays->lock, NULL); /* cannot fail with default attributes */
        list_init(&delays->calls);
        delays->job.run = serve_delays;
    }
    return delays;
}

void fs_delays_free(struct fs_delays *delays)
{
    if (delays != NULL) {
        (void)pthread_mutex_destroy(&delays->lock);
        free(delays);
    }
}

void fs_restart_after(struct fs_call *call, uint32_t ms)
{
    struct fs_delays *delays = call->master->delays;
    bool queued;

    call->delay_until_ms = clock_mono_ms(call->master->clock) + ms;
    (void)pthread_mutex_lock(&delays->lock);
    queued =
        delays->running || pool_submit(call->master->names, &delays->job, &call->err) == ALX_OK;
    if (queued) {
        delays->running = true;
        list_push_back(&delays->calls, &call->delay);
    }
    (void)pthread_mutex_unlock(&delays->lock);
    if (!queued) {
        fs_fail(call);
    }
}

/* --- Changes --- */

uint64_t fs_client_of(const Alluxio__Grpc__File__FsOpPId *operation)
{
    return operation == NULL ? 0 : (uint64_t)operation->mostsignificantbits;
}

bool fs_begin_change(struct fs_call *call, const struct delegation_change *change)
{
    uint32_t ms = delegations_begin_change(call->master->delegations, change);

    if (ms > 0) {
        fs_end_change(call);
        fs_restart_after(call, ms);
        return false;
    }
    ALX_ASSERT(call->changed_directories[1] == 0);
    call->changed_directories[call->changed_directories[0] != 0] = change->directory_id;
    return true;
}

void fs_end_change(struct fs_call *call)
{
    for (size_t i = 0; i < 2; i++) {
        if (call->changed_directories[i] != 0) {
            delegations_end_change(call->master->delegations, call->changed_directories[i]);
            call->changed_directories[i] = 0;
        }
    }
}

/* --- Granting --- */

/* Add the hashes of the directory's names to the delegation. Runs in the listing pool. */
static void add_names(struct fs_call *call)
{
    struct namespace *ns = call->master->ns;
    Alluxd__Posix__Delegation *delegation = call->delegation;
    struct inode_view views[NAMES_PAGE];
    char after[LIMIT_NAME_BYTES + 1] = "";
    size_t count;

    delegation->names = arena_alloc(call->arena, NAMES_MAX * sizeof(delegation->names[0]));
    do {
        namespace_rdlock(ns);
        count = namespace_next_children(ns, (uint64_t)delegation->directory_id, after, views,
                                        NAMES_PAGE);
        if (delegation->names == NULL || delegation->n_names + count > NAMES_MAX) {
            namespace_rdunlock(ns);
            delegations_revoke(call->master->delegations, (uint64_t)delegation->directory_id);
            call->delegation = NULL;
            break;
        }
        for (size_t i = 0; i < count; i++) {
            delegation->names[delegation->n_names++] =
                hash_bytes(views[i].name, views[i].name_bytes);
        }
        namespace_rdunlock(ns);
    } while (count == NAMES_PAGE);
    call->after_delegation(call);
}

/* Return true, and fill @out, if the caller may create files in the directory locally. Directories
 * with inherited attributes such as ACLs are excluded: only the master applies those. */
static bool may_delegate(struct fs_call *call, uint64_t directory_id, bool knows_names,
                         Alluxd__Posix__Delegation *out, char path[PATH_BUFFER_BYTES])
{
    struct namespace *ns = call->master->ns;
    struct mount_view mount;
    struct inode_view directory;
    struct alx_error ignored; /* an error just denies the delegation */
    bool may;

    namespace_rdlock(ns);
    may = namespace_get(ns, directory_id, &directory) && directory.directory &&
          !directory.has_opt_attrs && !directory.pinned &&
          (knows_names || directory.length_bytes <= NAMES_MAX) &&
          namespace_path(ns, directory_id, path) && namespace_mount_of(ns, path, &mount, NULL) &&
          !mount.read_only &&
          permission_check(&call->caller, &directory, PERMISSION_WRITE | PERMISSION_EXECUTE, path,
                           &ignored) == ALX_OK;
    if (may) {
        out->owner = (char *)(uintptr_t)call->caller.user;
        out->group =
            arena_strdup(call->arena, (directory.mode & 02000) != 0 ? directory.group
                                                                    : caller_group(&call->caller));
        may = out->group != NULL;
        out->has_any_owner = 1;
        out->any_owner = call->caller.superuser && (directory.mode & 02000) == 0;
    }
    namespace_rdunlock(ns);
    return may;
}

/* The result is stable, because the delegation keeps other clients out. */
static bool is_empty(struct namespace *ns, uint64_t directory_id)
{
    struct inode_view directory;
    bool empty;

    namespace_rdlock(ns);
    empty = namespace_get(ns, directory_id, &directory) && directory.length_bytes == 0;
    namespace_rdunlock(ns);
    return empty;
}

static void give_containers(struct fs_call *call, const Alluxd__Posix__DelegationRequest *wanted)
{
    Alluxd__Posix__Containers *containers;
    uint32_t count = wanted->containers < CONTAINERS_MAX ? wanted->containers : CONTAINERS_MAX;
    uint64_t first = count == 0 ? 0 : delegations_take_containers(call->master->delegations, count);

    if (first == 0) {
        return;
    }
    containers = message_new(call->arena, &alluxd__posix__containers__descriptor);
    if (containers != NULL) {
        containers->has_count = containers->has_first = 1;
        containers->count = count;
        containers->first = (int64_t)first;
        call->containers = containers;
    }
}

void fs_delegate(struct fs_call *call, uint64_t directory_id, uint64_t client,
                 const Alluxd__Posix__DelegationRequest *wanted, fs_step_fn next)
{
    struct master *master = call->master;
    Alluxd__Posix__Delegation *delegation;
    enum delegation_result answer;
    char path[PATH_BUFFER_BYTES];

    fs_end_change(call); /* so that this call does not block its own grant */
    delegation = wanted == NULL || client == 0
                     ? NULL
                     : message_new(call->arena, &alluxd__posix__delegation__descriptor);
    if (delegation == NULL ||
        !may_delegate(call, directory_id, wanted->knows_names, delegation, path) ||
        (wanted->has_path_hash && wanted->path_hash != hash_bytes(path, strlen(path)))) {
        next(call);
        return;
    }
    /* A new directory is persisted shortly afterwards, and then counts as not loaded. */
    const struct delegation_names names = {
        .known = wanted->knows_names,
        .complete = ufs_sync_is_fresh(master->sync, path, SYNC_CHILDREN, SYNC_LOAD_ONCE, -1)};

    answer = delegations_grant(master->delegations, directory_id, client, &names);
    if (answer == DELEGATION_REFUSED) {
        next(call);
        return;
    }
    delegation->has_ms = delegation->has_directory_id = delegation->has_names_told = 1;
    delegation->ms = DELEGATION_MS;
    delegation->directory_id = (int64_t)directory_id;
    delegation->names_told = answer == DELEGATION_GRANTED;
    call->delegation = delegation;
    give_containers(call, wanted);
    if (delegation->names_told && !is_empty(master->ns, directory_id)) {
        call->after_delegation = next;
        fs_run_in(call, master->lists, add_names);
    } else {
        next(call);
    }
}

bool fs_append_delegation(const struct fs_call *call, struct buf *out)
{
    Alluxd__Posix__CommitFilePResponse reply = ALLUXD__POSIX__COMMIT_FILE_PRESPONSE__INIT;
    size_t bytes;

    if (call->delegation == NULL && call->containers == NULL) {
        return true;
    }
    reply.delegation = call->delegation;
    reply.containers = call->containers;
    bytes = alluxd__posix__commit_file_presponse__get_packed_size(&reply);
    if (!buf_reserve(out, bytes)) {
        return false;
    }
    out->length_bytes +=
        alluxd__posix__commit_file_presponse__pack(&reply, out->data + out->length_bytes);
    return true;
}
