/* State shared by the operations of one mount. */
#ifndef ALX_FUSE_MOUNT_H
#define ALX_FUSE_MOUNT_H

#include "client/private_api.h"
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
    struct pool *lister; /* prefetches listings */
    struct dir_cookies *dir_cookies;
    struct prefetch *prefetch;
    struct invalidator *invalidator;
    struct outages outages;
    pthread_mutex_t directories_lock;
    struct list_node directories; /* open directories */
    struct mount_options options;
    /* The kernel opens files without OPEN and RELEASE requests. Each READ finds its file itself,
     * and this process does not know which files are open. Set by INIT. */
    bool kernel_opens;
    bool names_expire; /* the kernel supports session_expire_entry(); set by INIT */
    /* The kernel has let a caller into the root. It starts with mode 000 there, and discards a
     * reply that an invalidation overtakes, which would deny that caller access. So until then the
     * root is not invalidated, and its attributes are not cached. */
    _Atomic bool root_entered;
    bool translate_owners; /* report each file's real owner */
    pthread_t waiter;      /* signal this thread to end the mount */
    uid_t uid;             /* of the user that mounted */
    gid_t gid;
    pthread_mutex_t space_lock;
    struct alx_space space; /* cached statfs result */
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
