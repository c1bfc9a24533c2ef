/* What delegation.c and delegated_create.c share. */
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
    struct list_node link; /* of delegations->directories: the front was used last */
    unsigned uses;         /* calls under way, and files not told */
    bool forgotten;        /* out of the table: goes with the last use */
    int64_t id;
    uint64_t until_ns;    /* lent to us; 0: not */
    uint64_t answered_ns; /* when the newest wish was sent that was answered */
    bool knows_names;     /* @names has all there are, as long as it is lent */
    struct name_set names;
    uint64_t adds, adds_running;    /* calls that add names: begun so far, under way */
    char *ufs_path, *owner, *group; /* owned; of what is made here */
    bool any_owner;                 /* or whom else it is made for */
    int64_t mount_id;
    unsigned streak; /* files created one after the other */
    uint64_t created_ns;
    size_t path_bytes;
    char path[];
};

struct delegations {
    struct alx_fs *fs;
    pthread_mutex_t lock; /* of all below; a file's own lock comes before it */
    struct map by_path;   /* path -> struct delegated */
    struct list_node directories;
    int64_t next_container, containers_end; /* ids for new files */
    struct list_node files;                 /* made and not told, the oldest first */
    _Atomic unsigned file_count;
    pthread_cond_t wake; /* the keeper sleeps */
    bool keeper_started, keeper_sleeps, stopping;
    pthread_t keeper;
};

/* --- delegation.c: under the lock --- */

/* The directory of @path if anything is known of it, and the name in it. NULL, too, where the caller means another
 * directory that lies there by now. */
struct delegated *delegated_of(struct delegations *delegations, const char *path,
                               const char **out_name);
bool delegated_is_granted(const struct delegated *directory);
void delegated_unuse(struct delegated *directory);
bool name_set_has(const struct name_set *set, uint64_t hash);
/* False: no memory. */
ALX_MUST_USE bool name_set_add(struct name_set *set, uint64_t hash);

#endif
