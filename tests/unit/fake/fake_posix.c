/* The Alluxd extensions to Alluxio's protocol (posix.proto), as far as the client uses them. There
 * is only one client, so any directory may be delegated. */
#include <stdatomic.h>
#include <string.h>

#include "alluxd/posix.pb-c.h"
#include "common/base/map.h"
#include "common/base/times.h"
#include "fake_internal.h"

#define DELEGATION_MS 200u
#define WATCHED_MS 3600000u

/* A granted delegation, allocated in the call's arena. */
struct grant {
    Alluxd__Posix__Delegation delegation;
    Alluxd__Posix__Containers containers;
    uint64_t names[];
};

static size_t hash_child_names(const struct fake_cluster *cluster, const char *directory,
                               uint64_t *out)
{
    char parent[PATH_BUFFER_BYTES];
    size_t count = 0;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        const char *path = cluster->nodes[i].path;

        if (path != NULL && path[1] != '\0') {
            path_parent(path, parent);
            if (strcmp(parent, directory) == 0) {
                out[count++] = hash_bytes(path_name(path), strlen(path_name(path)));
            }
        }
    }
    return count;
}

/* Delegate @directory to the client, or return NULL. The caller holds the lock. */
static struct grant *delegate_directory(struct fake_cluster *cluster, const char *directory,
                                        const Alluxd__Posix__DelegationRequest *wanted,
                                        struct rpc_call *call)
{
    const struct fake_node *node = fake_find(cluster, directory);
    unsigned ms = atomic_load(&cluster->trouble.delegation_ms);
    struct grant *grant;

    if (wanted == NULL || node == NULL || atomic_load(&cluster->trouble.no_delegations)) {
        return NULL;
    }
    grant = arena_alloc(rpc_call_arena(call),
                        sizeof(*grant) + cluster->node_count * sizeof(grant->names[0]));
    if (grant == NULL) {
        return NULL;
    }
    grant->delegation = (Alluxd__Posix__Delegation)ALLUXD__POSIX__DELEGATION__INIT;
    grant->containers = (Alluxd__Posix__Containers)ALLUXD__POSIX__CONTAINERS__INIT;
    grant->delegation.has_ms = grant->delegation.has_directory_id = true;
    grant->delegation.ms = ms == 0 ? DELEGATION_MS : ms;
    grant->delegation.directory_id = node->id;
    grant->delegation.owner = grant->delegation.group = (char *)(uintptr_t) "root";
    grant->delegation.has_names_told = true;
    grant->delegation.names_told = !wanted->knows_names;
    if (!wanted->knows_names) {
        grant->delegation.names = grant->names;
        grant->delegation.n_names = hash_child_names(cluster, directory, grant->names);
    }
    grant->containers.has_first = grant->containers.has_count = wanted->containers > 0;
    grant->containers.first = (int64_t)cluster->next_container;
    grant->containers.count = wanted->containers;
    cluster->next_container += wanted->containers;
    return grant;
}

static bool complete_node(struct fake_cluster *cluster, struct fake_node *node,
                          const Alluxd__Posix__CommitFilePRequest *commit)
{
    cluster->counts.commits++;
    if (commit->length > 0 && commit->worker_id != FAKE_WORKER_ID) {
        return false;
    }
    node->completed = true;
    node->cached = commit->length > 0;
    node->length = (uint64_t)commit->length;
    node->mtime_ns = times_from_ms(commit->modification_time_ms, commit->modification_time_rest_ns);
    node->atime_ns = times_from_ms(commit->access_time_ms, commit->access_time_rest_ns);
    return true;
}

void fake_commit_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__CommitFilePResponse reply = ALLUXD__POSIX__COMMIT_FILE_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__CommitFilePRequest, alluxd__posix__commit_file_prequest__descriptor)
    struct fake_node *node = fake_find_id(cluster, request->file_id);
    char directory[PATH_BUFFER_BYTES];
    struct grant *grant;

    if (node == NULL || (!fake_is_repeated(cluster, request->operation_id) &&
                         !complete_node(cluster, node, request))) {
        fake_fail(cluster, call, ALX_NOT_FOUND, "the file or worker of a commit");
        return;
    }
    path_parent(node->path, directory);
    grant = delegate_directory(cluster, directory, request->delegation, call);
    reply.file_info = fake_make_info(cluster, node, rpc_call_arena(call));
    reply.delegation = grant == NULL ? NULL : &grant->delegation;
    reply.containers = grant == NULL ? NULL : &grant->containers;
    fake_reply(cluster, call, &reply.base);
}

void fake_make_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__MakeFilePResponse reply = ALLUXD__POSIX__MAKE_FILE_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__MakeFilePRequest, alluxd__posix__make_file_prequest__descriptor)
    const struct fake_node *directory = fake_find_id(cluster, request->directory_id);
    char path[PATH_BUFFER_BYTES];
    struct fake_node *node;
    struct grant *grant;

    if (directory == NULL || !path_join(directory->path, request->name, path)) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->name);
        return;
    }
    if (!fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        if (fake_find(cluster, path) != NULL) {
            fake_fail(cluster, call, ALX_ALREADY_EXISTS, path);
            return;
        }
        cluster->counts.makes++;
        node = fake_new_node(cluster, path, false);
        node->id = request->file_id;
        node->block_bytes = (uint64_t)request->options->blocksizebytes;
        node->mode = (uint32_t)((request->options->mode->ownerbits - 1) << 6 |
                                (request->options->mode->groupbits - 1) << 3 |
                                (request->options->mode->otherbits - 1));
        if (request->commit != NULL && !complete_node(cluster, node, request->commit)) {
            fake_fail(cluster, call, ALX_NOT_FOUND, "the worker of a commit");
            return;
        }
    }
    grant = delegate_directory(cluster, directory->path, request->delegation, call);
    reply.delegation = grant == NULL ? NULL : &grant->delegation;
    reply.containers = grant == NULL ? NULL : &grant->containers;
    fake_reply(cluster, call, &reply.base);
}

void fake_make_directory(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__MakeDirectoryPResponse reply = ALLUXD__POSIX__MAKE_DIRECTORY_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__MakeDirectoryPRequest, alluxd__posix__make_directory_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);
    char parent[PATH_BUFFER_BYTES];
    struct grant *grant;

    if (!fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        path_parent(request->path, parent);
        if (node != NULL || fake_find(cluster, parent) == NULL) {
            fake_fail(cluster, call, node != NULL ? ALX_ALREADY_EXISTS : ALX_NOT_FOUND,
                      request->path);
            return;
        }
        node = fake_new_node(cluster, request->path, true);
    }
    grant = delegate_directory(cluster, request->path, request->delegation, call);
    reply.file_info = fake_make_info(cluster, node, rpc_call_arena(call));
    reply.delegation = grant == NULL ? NULL : &grant->delegation;
    reply.containers = grant == NULL ? NULL : &grant->containers;
    fake_reply(cluster, call, &reply.base);
}

/* Abort the pending long poll if it is @call or @call is NULL. It is detached under the lock, so no
 * other thread replies to it. */
static void end_watching(struct fake_cluster *cluster, struct rpc_call *call)
{
    struct rpc_call *held;

    (void)pthread_mutex_lock(&cluster->lock);
    held = call == NULL || call == cluster->watching ? cluster->watching : NULL;
    cluster->watching = held != NULL ? NULL : cluster->watching;
    (void)pthread_mutex_unlock(&cluster->lock);
    if (held != NULL) {
        rpc_call_fail_with(held, ALX_ABORTED, "nothing was changed");
    }
}

static void reply_to_watch(const struct fake_cluster *cluster, struct rpc_call *call,
                           Alluxd__Posix__WatchedChange *change)
{
    Alluxd__Posix__WatchChangesPResponse reply = ALLUXD__POSIX__WATCH_CHANGES_PRESPONSE__INIT;

    reply.has_number = reply.has_trust_ms = reply.has_everything = true;
    reply.number = cluster->watch_number;
    reply.trust_ms = WATCHED_MS;
    reply.everything = change == NULL;
    reply.n_changes = change != NULL;
    reply.changes = &change;
    rpc_call_reply(call, &reply.base);
}

void fake_cluster_await_watcher(struct fake_cluster *cluster)
{
    bool acknowledged = false;

    for (unsigned i = 0; !acknowledged && i < 60000; i++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        (void)pthread_mutex_lock(&cluster->lock);
        acknowledged = cluster->watch_known != 0;
        (void)pthread_mutex_unlock(&cluster->lock);
    }
}

void fake_cluster_notify_rewritten(struct fake_cluster *cluster, const char *path)
{
    const struct timespec pause = {.tv_nsec = 5000000};
    Alluxd__Posix__WatchedChange change = ALLUXD__POSIX__WATCHED_CHANGE__INIT;
    struct rpc_call *held;
    bool acknowledged = false;

    change.path = (char *)(uintptr_t)path;
    change.has_file_id = change.has_renamed = change.renamed = true;
    (void)pthread_mutex_lock(&cluster->lock);
    change.file_id = fake_find(cluster, path)->origin_id;
    cluster->watch_number++;
    (void)pthread_mutex_unlock(&cluster->lock);
    while (!acknowledged) { /* the client may have cancelled the poll that got the reply */
        (void)pthread_mutex_lock(&cluster->lock);
        acknowledged = cluster->watch_known == cluster->watch_number;
        held = acknowledged ? NULL : cluster->watching;
        cluster->watching = acknowledged ? cluster->watching : NULL;
        (void)pthread_mutex_unlock(&cluster->lock);
        if (held != NULL) {
            reply_to_watch(cluster, held, &change);
        }
        (void)nanosleep(&pause, NULL);
    }
}

/* There is only one client, so its cache stays valid. Only fake_cluster_notify_rewritten() replies to
 * the polls after the first. */
void fake_watch_changes(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_cluster *cluster = service;
    struct alx_error err;
    const Alluxd__Posix__WatchChangesPRequest *request =
        (const Alluxd__Posix__WatchChangesPRequest *)rpc_call_unpack(
            call, &alluxd__posix__watch_changes_prequest__descriptor, bytes, &err);

    if (request == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    end_watching(cluster, NULL);
    if (request->known != 0 && !request->leaves) {
        (void)pthread_mutex_lock(&cluster->lock);
        cluster->watching = call;
        cluster->watch_known = request->known;
        (void)pthread_mutex_unlock(&cluster->lock);
        return;
    }
    (void)pthread_mutex_lock(&cluster->lock);
    cluster->watch_number = cluster->watch_number == 0 ? 1 : cluster->watch_number;
    (void)pthread_mutex_unlock(&cluster->lock);
    reply_to_watch(cluster, call, NULL);
}

void fake_watch_on_cancel(void *service, struct rpc_call *call)
{
    end_watching(service, call);
}
