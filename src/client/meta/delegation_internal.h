/* Shared by delegation.c and delegated_create.c. */
#ifndef ALX_CLIENT_DELEGATION_INTERNAL_H
#define ALX_CLIENT_DELEGATION_INTERNAL_H

#include <pthread.h>

#include "client/meta/delegation.h"
#include "client/meta/fs_internal.h"
#include "common/base/list.h"
#include "common/base/map.h"

/* Hashes of names, open addressing; 0 is a free slot. */
struct name_set {
    uint64_t *slots; /* owned */
    size_t capacity, count;
};

struct delegated {
    struct list_node link; /* in delegations->directories, most recently used first */
    unsigned uses;         /* calls in progress, and unpublished files */
    bool forgotten;        /* removed from the table; freed with the last use */
    int64_t id;
    uint64_t until_ns;    /* expiry of the delegation; 0: none */
    uint64_t answered_ns; /* send time of the newest request that got a reply */
    bool knows_names;     /* @names is complete while the delegation lasts */
    struct name_set names;
    uint64_t adds, adds_running;    /* calls that add names: started, in progress */
    char *ufs_path, *owner, *group; /* owned; for new files */
    bool any_owner;                 /* new files may have another owner */
    int64_t mount_id;
    unsigned streak; /* files created in a row */
    uint64_t created_ns;
    size_t path_bytes;
    char path[];
};

struct delegations {
    struct alx_fs *fs;
    pthread_mutex_t lock; /* protects all below; taken after a file's lock */
    struct map by_path;   /* path -> struct delegated */
    struct list_node directories;
    int64_t next_container, containers_end; /* ids for new files */
    struct list_node files;                 /* unpublished, oldest first */
    _Atomic unsigned file_count;
    pthread_cond_t wake; /* wakes the keeper */
    bool keeper_started, keeper_sleeps, stopping;
    pthread_t keeper;
};

/* --- delegation.c: under the lock --- */

/* Return the tracked parent directory of @path, and the name in it. NULL if there is none, or if
 * the caller expects another directory at that path. */
struct delegated *delegated_of(struct delegations *delegations, const char *path,
                               const char **out_name);
bool delegated_is_granted(const struct delegated *directory);
void delegated_unuse(struct delegated *directory);
bool name_set_has(const struct name_set *set, uint64_t hash);
/* False: out of memory. */
ALX_MUST_USE bool name_set_add(struct name_set *set, uint64_t hash);

#endif
