/* One mount: what its operations share. */
#ifndef ALX_FUSE_MOUNT_H
#define ALX_FUSE_MOUNT_H

#include "alluxd/alluxd.h"
#include "common/base/pool.h"
#include "common/conf/conf.h"
#include "common/metrics/metrics.h"
#include "fuse/dir/dir_cookies.h"
#include "fuse/inode/node.h"
#include "fuse/inode/path_lock.h"
#include "fuse/kernel/options.h"
#include "fuse/kernel/session.h"
#include "fuse/read/open_file.h"
#include "fuse/read/outages.h"

struct mount {
    struct conf *conf;
    struct alx_fs *fs;
    struct session *session;
    struct node_table *nodes;
    struct path_lock *paths;
    struct open_files *opens;
    struct writers *writers;
    struct pool *lister; /* fetches listings ahead */
    struct dir_cookies *dir_cookies;
    struct prefetch *prefetch;
    struct invalidator *invalidator;
    struct outages outages;
    pthread_mutex_t directories_lock;
    struct list_node directories; /* open ones */
    struct mount_options options;
    /* Files are open in the kernel alone: no open(2) and close(2) comes here, each read(2) finds its file
     * itself, and nobody knows who has it open. Known from the first request on. */
    bool kernel_opens;
    bool names_expire; /* session_expire_name() does as it says; known as early */
    /* The kernel has let somebody into the root. It begins with a mode of 000 there, and throws an answer away that news
     * overtake: then it refuses the caller. So until then it gets no news of the root, and may not remember its attributes. */
    _Atomic bool root_entered;
    bool translate_owners; /* show a file's own owner */
    pthread_t waiter;      /* the thread that ends the mount: a signal to it asks for that */
    uid_t uid;             /* of the user that mounted */
    gid_t gid;
    pthread_mutex_t space_lock;
    struct alx_space space; /* the newest answer for statfs */
    uint64_t space_until_ns;
};

static inline struct mount *mount_of(fuse_req_t request)
{
    return session_context(fuse_req_userdata(request));
}

static inline struct node *node_of_ino(struct mount *mount, fuse_ino_t ino)
{
    return node_of(mount->nodes, ino);
}

/* All operations. */
extern const struct fuse_lowlevel_ops mount_operations;

#endif
