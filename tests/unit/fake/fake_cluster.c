#include "fake_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/map.h"
#include "common/base/times.h"

/* Skip ThreadSanitizer instrumentation for megabytes of data that only the test thread touches. */
#define NO_TSAN __attribute__((no_sanitize("thread")))

NO_TSAN uint8_t fake_byte(unsigned seed, uint64_t index)
{
    return (uint8_t)(hash_u64(seed * 1000003ull + index / 8) >> (index % 8 * 8));
}

NO_TSAN void fake_fill(uint8_t *data, size_t length, uint64_t offset, unsigned seed)
{
    for (size_t i = 0; i < length; i++) {
        data[i] = fake_byte(seed, offset + i);
    }
}

NO_TSAN size_t fake_difference(const uint8_t *data, size_t length, uint64_t offset, unsigned seed)
{
    size_t i = 0;

    while (i < length && data[i] == fake_byte(seed, offset + i)) {
        i++;
    }
    return i;
}

bool fake_consume_fault(_Atomic unsigned *count)
{
    unsigned now = atomic_load(count);

    while (now > 0) {
        if (atomic_compare_exchange_weak(count, &now, now - 1)) {
            return true;
        }
    }
    return false;
}

struct fake_node *fake_find(struct fake_cluster *cluster, const char *path)
{
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].path != NULL && strcmp(cluster->nodes[i].path, path) == 0) {
            return &cluster->nodes[i];
        }
    }
    return NULL;
}

struct fake_node *fake_find_id(struct fake_cluster *cluster, int64_t id)
{
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].path != NULL && cluster->nodes[i].id == id) {
            return &cluster->nodes[i];
        }
    }
    return NULL;
}

void fake_cache_path(const struct fake_cluster *cluster, int64_t id, char *out, size_t bytes)
{
    (void)snprintf(out, bytes, "%s/cache/%lld", cluster->directory, (long long)id);
}

void fake_ufs_path(const struct fake_cluster *cluster, const char *path, char *out, size_t bytes)
{
    /* The fake UFS is one flat directory. */
    (void)snprintf(out, bytes, "%s/ufs/%016llx", cluster->directory,
                   (unsigned long long)hash_bytes(path, strlen(path)));
}

static void write_pattern(const char *path, uint64_t length, unsigned seed)
{
    uint8_t *data = malloc(length + 1);
    int fd = open(path, O_CREAT | O_TRUNC | O_WRONLY | O_CLOEXEC, 0644);

    ALX_ASSERT(data != NULL && fd >= 0);
    fake_fill(data, length, 0, seed);
    ALX_ASSERT(write(fd, data, length) == (ssize_t)length);
    (void)close(fd);
    free(data);
}

bool fake_fetch(struct fake_cluster *cluster, struct fake_node *node, uint64_t offset,
                uint64_t length)
{
    char ufs[PATH_BUFFER_BYTES], cache[PATH_BUFFER_BYTES];
    uint64_t first = offset / FAKE_PAGE_BYTES, end = offset + length;
    static char page[FAKE_PAGE_BYTES]; /* protected by cluster->lock */
    uint8_t *map = NULL;
    uint64_t pages = (node->length + FAKE_PAGE_BYTES - 1) / FAKE_PAGE_BYTES;
    bool all = true;
    int from, to;

    if (node->cached) {
        return true;
    }
    fake_ufs_path(cluster, node->path, ufs, sizeof(ufs));
    fake_cache_path(cluster, node->id, cache, sizeof(cache));
    from = open(ufs, O_RDONLY | O_CLOEXEC);
    to = open(cache, O_CREAT | O_RDWR | O_CLOEXEC, 0644);
    if (from < 0 || to < 0) {
        (void)close(from);
        (void)close(to);
        return false;
    }
    (void)!ftruncate(to, (off_t)node->length);
    if (node->pages_fd < 0) {
        node->pages_fd = memfd_create("pages", MFD_CLOEXEC);
        (void)!ftruncate(node->pages_fd, (off_t)(pages / 8 + 1));
    }
    map = mmap(NULL, pages / 8 + 1, PROT_READ | PROT_WRITE, MAP_SHARED, node->pages_fd, 0);
    for (uint64_t at = first; at * FAKE_PAGE_BYTES < end && at < pages; at++) {
        ssize_t got = pread(from, page, sizeof(page), (off_t)(at * FAKE_PAGE_BYTES));

        ALX_ASSERT(got >= 0);
        (void)!pwrite(to, page, (size_t)got, (off_t)(at * FAKE_PAGE_BYTES));
        (void)__atomic_fetch_or(&map[at / 8], (uint8_t)(1u << at % 8), __ATOMIC_RELEASE);
    }
    for (uint64_t at = 0; at < pages; at++) {
        all = all && (map[at / 8] >> at % 8 & 1) != 0;
    }
    (void)munmap(map, pages / 8 + 1);
    node->cached = all;
    (void)close(from);
    (void)close(to);
    return true;
}

/* --- Starting --- */

/* If *@port is 0, pick any free port. */
static void listen_on(struct rpc_server *server, const char *host, uint16_t *port)
{
    struct rpc_address address = {.host = host, .port = *port};
    struct alx_error err;

    ALX_ASSERT(rpc_server_listen(server, &address, port, &err) == ALX_OK);
}

static struct rpc_server *new_server(const char *name)
{
    struct rpc_server_options options = {.name = name, .loops = 1};
    struct rpc_server *server = NULL;
    struct alx_error err;

    ALX_ASSERT(rpc_server_new(&options, &server, &err) == ALX_OK);
    return server;
}

static void start_worker(struct fake_cluster *cluster)
{
    uint16_t port = 0;

    cluster->worker = new_server("fake-worker");
    rpc_server_add(cluster->worker, fake_worker_methods, cluster);
    listen_on(cluster->worker, "127.0.0.1", &port);
    if (cluster->options.second_worker) {
        listen_on(cluster->worker, "127.0.0.2", &port);
    }
    atomic_store(&cluster->worker_port, port);
    if (!cluster->options.no_handle) {
        fake_handle_start(cluster);
    }
}

static void stop_worker(struct fake_cluster *cluster)
{
    if (!cluster->options.no_handle) {
        fake_handle_stop(cluster);
    }
    rpc_server_stop(cluster->worker, 0);
    rpc_server_free(cluster->worker);
}

static void add_override(struct fake_cluster *cluster, const char *key, const char *value)
{
    size_t at = cluster->override_count++;

    ALX_ASSERT(at < sizeof(cluster->overrides) / sizeof(cluster->overrides[0]));
    (void)snprintf(cluster->override_texts[at], sizeof(cluster->override_texts[at]), "%s=%s", key,
                   value);
    cluster->overrides[at] = cluster->override_texts[at];
}

static void make_conf(struct fake_cluster *cluster)
{
    char addresses[256] = "", number[32];
    struct conf_args args = {.overrides = cluster->overrides};
    struct alx_error err;

    for (unsigned i = 0; i < cluster->master_count; i++) {
        (void)snprintf(addresses + strlen(addresses), sizeof(addresses) - strlen(addresses),
                       "%s127.0.0.1:%u", i == 0 ? "" : ",", (unsigned)cluster->master_ports[i]);
    }
    (void)snprintf(number, sizeof(number), "%llu",
                   (unsigned long long)(cluster->options.block_bytes == 0
                                            ? 64ull << 20
                                            : cluster->options.block_bytes));
    add_override(cluster, "alluxio.master.rpc.addresses", addresses);
    add_override(cluster, "alluxd.worker.lease.socket", cluster->cache_handle_path);
    add_override(cluster, "alluxio.user.hostname",
                 cluster->options.no_handle ? "elsewhere" : "127.0.0.1");
    add_override(cluster, "alluxio.work.dir", cluster->directory);
    add_override(cluster, "alluxio.security.authentication.type", "NOSASL");
    add_override(cluster, "alluxio.user.rpc.retry.max.duration", "60s");
    add_override(cluster, "alluxio.user.block.size.bytes.default", number);
    for (const char *const *extra = cluster->options.extra; extra != NULL && *extra != NULL;
         extra++) {
        ALX_ASSERT(cluster->override_count < 32);
        cluster->overrides[cluster->override_count++] = *extra;
    }
    args.override_count = cluster->override_count;
    ALX_ASSERT(conf_load(&args, &cluster->conf, &err) == ALX_OK);
}

const char *const *fake_cluster_overrides(struct fake_cluster *cluster, size_t *out_count)
{
    *out_count = cluster->override_count;
    return cluster->overrides;
}

struct fake_cluster *fake_cluster_start(const struct fake_options *options)
{
    struct fake_cluster *cluster = calloc(1, sizeof(*cluster));
    struct alx_error err;
    char path[128];

    ALX_ASSERT(cluster != NULL);
    (void)pthread_mutex_init(&cluster->lock, NULL);
    ALX_ASSERT(departures_new(&cluster->departures, &err) == ALX_OK);
    cluster->options = *options;
    (void)snprintf(cluster->directory, sizeof(cluster->directory), "/tmp/alluxd-fake-XXXXXX");
    ALX_ASSERT(mkdtemp(cluster->directory) != NULL);
    (void)snprintf(path, sizeof(path), "%s/ufs", cluster->directory);
    ALX_ASSERT(mkdir(path, 0755) == 0);
    (void)snprintf(path, sizeof(path), "%s/cache", cluster->directory);
    ALX_ASSERT(mkdir(path, 0755) == 0);
    (void)snprintf(cluster->cache_handle_path, sizeof(cluster->cache_handle_path), "%s/lease",
                   cluster->directory);
    cluster->next_container = 1;
    cluster->now_ms = 1700000000000;
    fake_cluster_add_directory(cluster, "/");
    cluster->master_count = options->masters == 0 ? 1 : options->masters;
    for (unsigned i = 0; i < cluster->master_count; i++) {
        cluster->masters[i] = new_server("fake-master");
        rpc_server_add(cluster->masters[i],
                       i + 1 == cluster->master_count ? fake_master_methods : fake_standby_methods,
                       cluster);
        listen_on(cluster->masters[i], "127.0.0.1", &cluster->master_ports[i]);
    }
    start_worker(cluster);
    make_conf(cluster);
    return cluster;
}

void fake_cluster_stop(struct fake_cluster *cluster)
{
    char command[128];

    for (unsigned i = 0; i < cluster->master_count; i++) {
        rpc_server_stop(cluster->masters[i], 0);
        rpc_server_free(cluster->masters[i]);
    }
    stop_worker(cluster);
    for (unsigned i = 0; i < cluster->node_count; i++) {
        if (cluster->nodes[i].path != NULL && cluster->nodes[i].pages_fd >= 0) {
            (void)close(cluster->nodes[i].pages_fd);
        }
        free(cluster->nodes[i].path);
    }
    conf_free(cluster->conf);
    (void)snprintf(command, sizeof(command), "rm -rf %s", cluster->directory);
    (void)!system(command);
    (void)pthread_mutex_destroy(&cluster->lock);
    departures_free(cluster->departures);
    free(cluster);
}

struct conf *fake_cluster_conf(struct fake_cluster *cluster)
{
    return cluster->conf;
}

const char *fake_cluster_directory(const struct fake_cluster *cluster)
{
    return cluster->directory;
}

struct fake_trouble *fake_cluster_trouble(struct fake_cluster *cluster)
{
    return &cluster->trouble;
}

/* --- Content --- */

static struct fake_node *new_node(struct fake_cluster *cluster, const char *path, bool folder)
{
    struct fake_node *node = NULL;

    for (unsigned i = 0; i < cluster->node_count && node == NULL; i++) {
        if (cluster->nodes[i].path == NULL) {
            node = &cluster->nodes[i];
        }
    }
    if (node == NULL) {
        ALX_ASSERT(cluster->node_count < FAKE_NODES_MAX);
        node = &cluster->nodes[cluster->node_count++];
    }
    *node = (struct fake_node){
        .path = strdup(path),
        .folder = folder,
        .completed = folder,
        .mode = folder ? 0755 : 0644,
        .owner = "alice",
        .group = "staff",
        .mtime_ns = times_from_ms(++cluster->now_ms, 0),
        .pages_fd = -1,
        .block_bytes = cluster->options.block_bytes == 0 ? 64u << 20 : cluster->options.block_bytes,
    };
    node->id = (int64_t)(folder ? id_directory(cluster->next_container)
                                : id_file(cluster->next_container));
    cluster->next_container++;
    return node;
}

void fake_cluster_add_directory(struct fake_cluster *cluster, const char *path)
{
    (void)pthread_mutex_lock(&cluster->lock);
    (void)new_node(cluster, path, true);
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_add_file(struct fake_cluster *cluster, const char *path, uint64_t length,
                           unsigned seed)
{
    char ufs[PATH_BUFFER_BYTES];
    struct fake_node *node;

    fake_ufs_path(cluster, path, ufs, sizeof(ufs));
    write_pattern(ufs, length, seed);
    (void)pthread_mutex_lock(&cluster->lock);
    node = new_node(cluster, path, false);
    node->completed = node->persisted = node->has_ufs = true;
    node->length = node->ufs_length = length;
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_rewrite(struct fake_cluster *cluster, const char *path, uint64_t length,
                          unsigned seed)
{
    int64_t origin_id, displaced_id;
    struct fake_node *node;

    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find(cluster, path);
    origin_id = fake_origin_id(node);
    displaced_id = node->completed ? 0 : node->id;
    free(node->path);
    node->path = NULL;
    (void)pthread_mutex_unlock(&cluster->lock);
    fake_cluster_add_file(cluster, path, length, seed);
    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find(cluster, path);
    node->origin_id = origin_id;
    node->displaced_id = displaced_id;
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_change_ufs(struct fake_cluster *cluster, const char *path, uint64_t length,
                             unsigned seed)
{
    char ufs[PATH_BUFFER_BYTES];

    fake_ufs_path(cluster, path, ufs, sizeof(ufs));
    write_pattern(ufs, length, seed);
    (void)pthread_mutex_lock(&cluster->lock);
    fake_find(cluster, path)->ufs_length = length;
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_persist(struct fake_cluster *cluster, const char *path)
{
    char cache[PATH_BUFFER_BYTES], ufs[PATH_BUFFER_BYTES];
    struct fake_node *node;

    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find(cluster, path);
    fake_cache_path(cluster, node->id, cache, sizeof(cache));
    fake_ufs_path(cluster, path, ufs, sizeof(ufs));
    ALX_ASSERT(rename(cache, ufs) == 0);
    fake_uncache(cluster, node);
    node->persisted = node->has_ufs = true;
    node->ufs_length = node->length;
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_lose_ufs(struct fake_cluster *cluster, const char *path)
{
    char ufs[PATH_BUFFER_BYTES];

    fake_ufs_path(cluster, path, ufs, sizeof(ufs));
    ALX_ASSERT(unlink(ufs) == 0);
}

void fake_cluster_restart_worker(struct fake_cluster *cluster, void (*meanwhile)(void))
{
    stop_worker(cluster);
    if (meanwhile != NULL) {
        meanwhile();
    }
    start_worker(cluster);
}

void fake_uncache(struct fake_cluster *cluster, struct fake_node *node)
{
    char cache[PATH_BUFFER_BYTES];

    fake_cache_path(cluster, node->id, cache, sizeof(cache));
    (void)unlink(cache);
    departures_note(cluster->departures, (uint64_t)node->id);
    node->cached = false;
    if (node->pages_fd >= 0) {
        (void)close(node->pages_fd);
        node->pages_fd = -1;
    }
}

void fake_cluster_evict(struct fake_cluster *cluster, const char *path)
{
    (void)pthread_mutex_lock(&cluster->lock);
    fake_uncache(cluster, fake_find(cluster, path));
    (void)pthread_mutex_unlock(&cluster->lock);
}

struct fake_counts fake_cluster_counts(struct fake_cluster *cluster)
{
    struct fake_counts counts;

    (void)pthread_mutex_lock(&cluster->lock);
    counts = cluster->counts;
    (void)pthread_mutex_unlock(&cluster->lock);
    return counts;
}

uint8_t *fake_cluster_content(struct fake_cluster *cluster, const char *path, uint64_t *out_length)
{
    char file[PATH_BUFFER_BYTES];
    struct fake_node *node;
    uint8_t *data = NULL;

    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find(cluster, path);
    if (node != NULL && node->completed) {
        int fd;

        if (node->has_ufs) {
            fake_ufs_path(cluster, path, file, sizeof(file));
        } else {
            fake_cache_path(cluster, node->id, file, sizeof(file));
        }
        fd = open(file, O_RDONLY | O_CLOEXEC);
        data = calloc(1, node->length + 1);
        ALX_ASSERT(node->length == 0 ||
                   (fd >= 0 && pread(fd, data, node->length, 0) == (ssize_t)node->length));
        *out_length = node->length;
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    (void)pthread_mutex_unlock(&cluster->lock);
    return data;
}

/* Exported for the fake master. */
struct fake_node *fake_new_node(struct fake_cluster *cluster, const char *path, bool folder)
{
    return new_node(cluster, path, folder);
}
