/* Validity and invalidation of cached statuses. */
#include <string.h>

#include "common/base/clock.h"
#include "fuse/inode/node_internal.h"

#define BUCKETS_AT_ONCE 1024u /* buckets scanned per lock acquisition */
#define SETTLED_NS 2000000000ull

void node_table_trust(struct node_table *table, uint64_t until_ns)
{
    atomic_store(&table->trusted_until_ns, until_ns);
}

void node_table_keep(struct node_table *table, enum node_memory memory)
{
    if (memory != NODE_TRUSTED_BRIEFLY) {
        atomic_store(&table->kept, true);
    } else {
        atomic_store(&table->short_timeout_ns, clock_mono_ns(clock_real()));
    }
    atomic_store(&table->memory, memory);
}

void node_table_access_revoked(struct node_table *table)
{
    atomic_store(&table->closed_ns, clock_mono_ns(clock_real()));
}

bool node_table_knows_paths(const struct node_table *table, uint64_t since_ns)
{
    return since_ns > atomic_load(&table->trusted_from_ns) &&
           clock_mono_ns(clock_real()) < atomic_load(&table->trusted_until_ns);
}

bool node_table_keeps(const struct node_table *table)
{
    return atomic_load(&table->memory) == NODE_KERNEL_TRUSTS;
}

/* Store first, then check. node_invalidate() sets the time first, then scans the nodes, so one of
 * the two sees the other. */
void node_trust_from(const struct node_table *table, struct node *node, uint64_t asked_ns)
{
    atomic_store(&node->asked_ns, asked_ns);
    if (asked_ns <= atomic_load(&table->trusted_from_ns)) {
        atomic_store(&node->asked_ns, 0);
    }
}

/* Return true if a status requested at @asked_ns may get the long timeout.
 *
 * It may not soon after a change. This mount gets no invalidations for its own changes, and some
 * reach the master late: a delegated create changes the directory's mtime
 * (client/meta/delegation.h). Nor may it if it was requested during or before a period in which
 * requests had to trigger metadata sync. */
static bool is_settled(const struct node_table *table, const struct node *node, uint64_t asked_ns)
{
    enum node_memory memory = atomic_load(&table->memory);

    return asked_ns > atomic_load(&table->short_timeout_ns) &&
           (memory == NODE_KERNEL_TRUSTS /* a read-only mount */ ||
            (memory == NODE_TRUSTED_LONG && asked_ns >= node->changed_ns + SETTLED_NS &&
             asked_ns > atomic_load(&table->closed_ns)));
}

/* Return when a status requested at @asked_ns expires, given the timeout @trust_ns. */
static uint64_t trusted_until(const struct node_table *table, const struct node *node,
                              uint64_t asked_ns, uint64_t trust_ns)
{
    uint64_t until_ns = atomic_load(&table->trusted_until_ns);

    if (asked_ns == 0) {
        return 0;
    }
    if (trust_ns < NODE_LONG_TIMEOUT_NS && is_settled(table, node, asked_ns)) {
        trust_ns = NODE_LONG_TIMEOUT_NS;
    }
    return asked_ns + trust_ns < until_ns ? asked_ns + trust_ns : until_ns;
}

bool node_is_fresh(const struct node_table *table, const struct node *node, uint64_t now_ns)
{
    /* An incomplete file changes all the time, without invalidations. */
    return node_status(node) != NULL &&
           (node_status(node)->folder || node_status(node)->completed || node->writer != NULL) &&
           now_ns < trusted_until(table, node, node->asked_ns, table->trust_ns);
}

bool node_holds_since(const struct node_table *table, const struct node *node, uint64_t asked_ns)
{
    return node->changed_ns <= asked_ns && asked_ns > atomic_load(&table->trusted_from_ns) &&
           clock_mono_ns(clock_real()) < trusted_until(table, node, asked_ns, table->trust_ns);
}

uint64_t node_trust_left_ns(const struct node_table *table, const struct node *node,
                            uint64_t timeout_ns)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t asked_ns = node->writer != NULL ? now_ns : node->asked_ns;
    uint64_t until_ns = trusted_until(table, node, asked_ns, timeout_ns);
    uint64_t left_ns = clock_elapsed(until_ns, now_ns);

    switch (atomic_load(&table->memory)) {
    case NODE_KERNEL_TRUSTS: /* the guarantee is renewed, or the kernel is notified */
        return left_ns > 0 && is_settled(table, node, asked_ns)
                   ? clock_elapsed(asked_ns + NODE_LONG_TIMEOUT_NS, now_ns)
                   : left_ns;
    case NODE_TRUSTED_LONG:
        return left_ns < timeout_ns ? left_ns : timeout_ns;
    default:
        return left_ns;
    }
}

/* --- Long kernel timeouts on writable mounts --- */

void node_table_cache_long(struct node_table *table, bool on)
{
    atomic_store(&table->caches_long, on);
}

/* Compare the attributes that the kernel sees. @known may be NULL. */
static bool same_attributes(const struct alx_status *reported, const struct alx_status *known)
{
    return known != NULL && reported->file_id == known->file_id && reported->mode == known->mode &&
           reported->completed == known->completed &&
           reported->length_bytes == known->length_bytes &&
           reported->modification_time_ns == known->modification_time_ns &&
           reported->access_time_ns == known->access_time_ns &&
           reported->change_time_ns == known->change_time_ns &&
           strcmp(reported->owner, known->owner) == 0 && strcmp(reported->group, known->group) == 0;
}

/* node_expire_all() runs after the event that requires it, and takes the node lock. So either it
 * sees this node's flag, or this function sees the event. */
uint64_t node_cache_long(struct node_table *table, struct node *node,
                         const struct alx_status *status)
{
    uint64_t now_ns, left_ns = 0;

    if (status->folder || !atomic_load(&table->caches_long)) {
        return 0;
    }
    now_ns = clock_mono_ns(clock_real());
    node_lock(table, node);
    if (atomic_load(&table->caches_long) && same_attributes(status, node_status(node)) &&
        !node->gone && node_is_fresh(table, node, now_ns) &&
        is_settled(table, node, node->asked_ns) && !node_is_unsettled(node)) {
        node->cached_long = true;
        node->outdated = false;
        left_ns = clock_elapsed(node->asked_ns + NODE_LONG_TIMEOUT_NS, now_ns);
    }
    node_unlock(table, node);
    return left_ns;
}

/* If out of memory, the next node_unlock() retries. */
void node_expire(struct node_table *table, struct node *node)
{
    (void)pthread_mutex_lock(&table->expired_lock);
    node->cached_long = !buf_append(&table->expired, &node->ino, sizeof(node->ino));
    (void)pthread_mutex_unlock(&table->expired_lock);
}

void node_expire_all(struct node_table *table)
{
    /* If the table grows meanwhile, nodes only move to later buckets. */
    for (size_t at = 0, count = 1; at < count;) {
        (void)pthread_mutex_lock(&table->lock);
        count = table->bucket_count;
        for (size_t i = 0; i < BUCKETS_AT_ONCE && at < count; i++, at++) {
            for (struct node *node = table->buckets[at]; node != NULL; node = node->hash_next) {
                node_lock(table, node);
                node->outdated = true;
                node_unlock(table, node);
            }
        }
        (void)pthread_mutex_unlock(&table->lock);
    }
}

void node_take_expired(struct node_table *table, struct buf *inos)
{
    struct buf empty = *inos;

    (void)pthread_mutex_lock(&table->expired_lock);
    *inos = table->expired;
    table->expired = empty;
    (void)pthread_mutex_unlock(&table->expired_lock);
}

bool node_kernel_name(struct node_table *table, fuse_ino_t ino, fuse_ino_t *out_directory,
                      char out_name[LIMIT_NAME_BYTES + 1])
{
    const struct node *node;
    bool known;

    (void)pthread_mutex_lock(&table->lock);
    node = ino_table_node(table->ino_table, ino);
    known = node != NULL && node->lookups > 0;
    if (known) {
        *out_directory = node_ino(table, node->parent);
        memcpy(out_name, node->name, strlen(node->name) + 1);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return known;
}

/* --- Changes by other clients --- */

/* Return @path relative to the table's root, or NULL if it is outside. Needs table->lock. */
static const char *below_root(const struct node_table *table, const char *path)
{
    size_t bytes = table->root_path[1] == '\0' ? 0 : strlen(table->root_path);

    if (!path_has_prefix(path, table->root_path)) {
        return NULL;
    }
    return path[bytes] == '/' ? path + bytes + 1 : path + bytes;
}

/* Return the node at @path, and invalidate lookups in flight for its last component. Needs
 * table->lock. */
static struct node *find_path(struct node_table *table, const char *path)
{
    const char *rest = below_root(table, path);
    struct node *node = rest == NULL ? NULL : &table->root;
    char name[LIMIT_NAME_BYTES + 1];

    while (node != NULL && *rest != '\0') {
        size_t bytes = strcspn(rest, "/");

        if (bytes > LIMIT_NAME_BYTES) {
            return NULL;
        }
        memcpy(name, rest, bytes);
        name[bytes] = '\0';
        rest += bytes + (rest[bytes] == '/');
        if (*rest == '\0') {
            changes_note(&table->names, node_name_hash(node, name), clock_mono_ns(clock_real()));
        }
        node = node_find_name(table, node, name);
    }
    return node;
}

bool node_root_is_at(const struct node_table *table, const char *path)
{
    return path_has_prefix(table->root_path, path);
}

struct node *node_at(struct node_table *table, const char *path)
{
    struct node *node;

    (void)pthread_mutex_lock(&table->lock);
    node = find_path(table, path);
    if (node != NULL) {
        node->holds++;
    }
    (void)pthread_mutex_unlock(&table->lock);
    return node;
}

bool node_is_known(struct node_table *table, struct node *node)
{
    bool known;

    (void)pthread_mutex_lock(&table->lock);
    known = node->lookups > 0;
    (void)pthread_mutex_unlock(&table->lock);
    return known;
}

/* Return the first node that the kernel has looked up as @path and that satisfies @wanted. Needs
 * table->lock. */
static struct node *find_known(struct node_table *table, const char *path,
                               bool (*wanted)(struct node_table *table, struct node *node),
                               fuse_ino_t *out_directory, char out_name[LIMIT_NAME_BYTES + 1])
{
    const char *name = strrchr(path, '/') + 1;
    char above[PATH_BUFFER_BYTES];
    const struct node *directory;
    struct node *node = NULL;

    path_parent(path, above);
    directory = strlen(name) > LIMIT_NAME_BYTES ? NULL : find_path(table, above);
    if (directory != NULL) {
        do {
            node = node_next_known(table, directory, name, node);
        } while (node != NULL && !wanted(table, node));
    }
    if (node != NULL) {
        *out_directory = node_ino(table, directory);
        memcpy(out_name, name, strlen(name) + 1);
    }
    return node;
}

static bool is_any(struct node_table *table, struct node *node)
{
    (void)table;
    (void)node;
    return true;
}

bool node_known_name(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                     char out_name[LIMIT_NAME_BYTES + 1])
{
    bool known;

    (void)pthread_mutex_lock(&table->lock);
    known = find_known(table, path, is_any, out_directory, out_name) != NULL;
    (void)pthread_mutex_unlock(&table->lock);
    return known;
}

static bool is_lost(struct node_table *table, struct node *node)
{
    bool lost;

    node_lock(table, node);
    lost = node->gone && node_is_open(node);
    node_unlock(table, node);
    return lost && atomic_exchange(&node->name_kept, false);
}

struct node *node_lost(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                       char out_name[LIMIT_NAME_BYTES + 1])
{
    struct node *node;

    (void)pthread_mutex_lock(&table->lock);
    node = find_known(table, path, is_lost, out_directory, out_name);
    if (node != NULL) {
        node->holds++;
    }
    (void)pthread_mutex_unlock(&table->lock);
    return node;
}

/* Invalidate @node. Return the inode to invalidate in the kernel, or 0. Needs table->lock. */
static fuse_ino_t invalidate_node(struct node_table *table, struct node *node)
{
    node_lock(table, node);
    node_changed(node, NULL);
    node_unlock(table, node);
    node->retry_invalidation = false;
    return node->lookups == 0 ? 0 : node_ino(table, node);
}

static bool is_below(const struct node *node, const struct node *ancestor)
{
    while (node != NULL && node != ancestor) {
        node = node->parent;
    }
    return node != NULL;
}

/* Return the node at @path, or the root if that is at or below @path. Needs table->lock. */
static struct node *find_top(struct node_table *table, const char *path)
{
    return node_root_is_at(table, path) ? &table->root : find_path(table, path);
}

/* Return true if the node has anything to invalidate. */
static bool is_trusted(const struct node *node, uint64_t now_ns, uint64_t trust_ns)
{
    return node->retry_invalidation || (node->asked_ns != 0 && now_ns < node->asked_ns + trust_ns);
}

/* Invalidate a batch of nodes from bucket *@at on, and return the inodes to invalidate in the
 * kernel. A bucket that overflows @inos is scanned again. Needs table->lock. */
static size_t invalidate_some(struct node_table *table, const struct node *top, size_t *at,
                              fuse_ino_t inos[BUCKETS_AT_ONCE])
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t trust_ns = atomic_load(&table->kept) ? NODE_LONG_TIMEOUT_NS : table->trust_ns;
    size_t count = 0;

    for (size_t i = 0; i < BUCKETS_AT_ONCE && *at < table->bucket_count; i++, (*at)++) {
        for (struct node *node = table->buckets[*at]; node != NULL; node = node->hash_next) {
            if (count == BUCKETS_AT_ONCE) {
                return count;
            }
            if (is_trusted(node, now_ns, trust_ns) && is_below(node, top)) {
                inos[count] = invalidate_node(table, node);
                count += inos[count] != 0;
            }
        }
    }
    return count;
}

/* Schedule a retry: the node was looked up, but the kernel does not know it yet. */
static void mark_for_retry(struct node_table *table, fuse_ino_t ino)
{
    struct node *node;

    (void)pthread_mutex_lock(&table->lock);
    node = ino_table_node(table->ino_table, ino);
    if (node != NULL) {
        node->retry_invalidation = true;
    }
    (void)pthread_mutex_unlock(&table->lock);
}

static bool invalidate_below(struct node_table *table, const char *path,
                             const struct node_invalidator *invalidator)
{
    fuse_ino_t inos[BUCKETS_AT_ONCE];
    bool all = true, more = true;

    /* If the table grows meanwhile, nodes only move to later buckets. */
    for (size_t at = 0; more;) {
        const struct node *top;
        size_t count;

        (void)pthread_mutex_lock(&table->lock);
        top = find_top(table, path);
        count = top == NULL ? 0 : invalidate_some(table, top, &at, inos);
        more = top != NULL && at < table->bucket_count;
        (void)pthread_mutex_unlock(&table->lock);
        for (size_t i = 0; i < count; i++) {
            if (!invalidator->forget(invalidator->context, inos[i])) {
                mark_for_retry(table, inos[i]);
                all = false;
            }
        }
    }
    return all;
}

bool node_invalidate(struct node_table *table, const char *path, bool below,
                     const struct node_invalidator *invalidator)
{
    struct node *node;
    fuse_ino_t ino;
    bool all;

    if (below) {
        atomic_store(&table->trusted_from_ns, clock_mono_ns(clock_real()));
    }
    (void)pthread_mutex_lock(&table->lock);
    node = below ? find_top(table, path) : find_path(table, path);
    if (node == NULL) {
        atomic_store(&table->missed_ns, clock_mono_ns(clock_real()));
    }
    ino = node == NULL ? 0 : invalidate_node(table, node);
    (void)pthread_mutex_unlock(&table->lock);
    all = ino == 0 || invalidator->forget(invalidator->context, ino);
    return below ? invalidate_below(table, path, invalidator) && all : all;
}

bool node_missed_since(const struct node_table *table, uint64_t since_ns)
{
    return atomic_load(&table->missed_ns) >= since_ns;
}

/* Needs table->lock. */
static struct node *find_kept(const struct node_table *table, size_t *at)
{
    for (; *at < table->bucket_count; (*at)++) {
        for (struct node *node = table->buckets[*at]; node != NULL; node = node->hash_next) {
            if (atomic_exchange(&node->name_kept, false)) {
                return node;
            }
        }
    }
    return NULL;
}

bool node_next_kept(struct node_table *table, size_t *at, fuse_ino_t *out_directory,
                    char out_name[LIMIT_NAME_BYTES + 1])
{
    const struct node *node;

    (void)pthread_mutex_lock(&table->lock);
    node = find_kept(table, at);
    if (node != NULL) {
        *out_directory = node_ino(table, node->parent);
        memcpy(out_name, node->name, strlen(node->name) + 1);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return node != NULL;
}
