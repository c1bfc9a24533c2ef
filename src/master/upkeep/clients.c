/* A heartbeat holds the increases of a client's counters. Alluxd's clients add a gauge "Info",
 * whose tags describe the process and whose value is its start time (see io_metrics.c). */
#include "master/upkeep/clients.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/messages.h"

#define VALUE_MAX 1e15 /* larger values are implausible */

struct client {
    struct list_node link;
    uint64_t key;
    struct client_info info;
};

static struct {
    pthread_mutex_t lock;
    struct map by_key;
    struct list_node by_age; /* oldest heartbeat first */
} table = {.lock = PTHREAD_MUTEX_INITIALIZER, .by_age = {&table.by_age, &table.by_age}};

/* Drop the silent clients, and the oldest ones beyond CLIENTS_MAX. The caller holds the lock. */
static void expire_clients(uint64_t now_ms)
{
    while (!list_empty(&table.by_age)) {
        struct client *oldest = container_of(table.by_age.next, struct client, link);

        if (table.by_key.count <= CLIENTS_MAX &&
            clock_elapsed(now_ms, oldest->info.seen_ms) <= CLIENTS_SILENT_MS) {
            return;
        }
        (void)map_remove(&table.by_key, oldest->key);
        list_remove(&oldest->link);
        free(oldest);
    }
}

static void copy_tag(const Alluxio__Grpc__Metric *metric, const char *key, char *out, size_t bytes)
{
    for (size_t i = 0; i < metric->n_tags; i++) {
        if (strcmp(text_or_empty(metric->tags[i]->key), key) == 0) {
            (void)snprintf(out, bytes, "%s", text_or_empty(metric->tags[i]->value));
        }
    }
}

static void parse_metric(const Alluxio__Grpc__Metric *metric, struct client_info *info)
{
    static const char *const prefixes[CLIENT_LOADS] = {"MasterRequests", "BytesRead",
                                                       "BytesWritten"};
    const char *name = text_or_empty(metric->name);

    if (!(metric->value >= 0 && metric->value <= VALUE_MAX)) { /* also rejects NaN */
        return;
    }
    name += strncmp(name, "Client.", 7) == 0 ? 7 : 0;
    info->exited |= strcmp(name, "Exited") == 0;
    if (strcmp(name, "Info") == 0) {
        info->start_ms = (int64_t)metric->value;
        copy_tag(metric, "host", info->host, sizeof(info->host));
        copy_tag(metric, "program", info->program, sizeof(info->program));
        copy_tag(metric, "pid", info->pid, sizeof(info->pid));
        copy_tag(metric, "version", info->version, sizeof(info->version));
        copy_tag(metric, "mountPoint", info->mount_point, sizeof(info->mount_point));
    }
    for (unsigned i = 0; i < CLIENT_LOADS; i++) {
        if (metric->metrictype == ALLUXIO__GRPC__METRIC_TYPE__COUNTER &&
            strncmp(name, prefixes[i], strlen(prefixes[i])) == 0) {
            info->totals[i] += metric->value;
        }
    }
}

/* Store @info, whose totals are still only the increases. The caller holds the lock. */
static void store_client(uint64_t key, struct client_info *info, int64_t wall_ms)
{
    struct client *client = map_get(&table.by_key, key);

    if (client != NULL) {
        uint64_t passed_ms = clock_elapsed(info->seen_ms, client->info.seen_ms);

        for (unsigned i = 0; i < CLIENT_LOADS; i++) {
            /* Heartbeats are at least a second apart, except for retries. */
            info->rates[i] = info->totals[i] * 1000 / (double)(passed_ms < 1000 ? 1000 : passed_ms);
            info->totals[i] += client->info.totals[i];
        }
        wall_ms = client->info.start_ms;
        list_remove(&client->link);
    } else if ((client = malloc(sizeof(*client))) == NULL || !map_put(&table.by_key, key, client)) {
        free(client);
        return;
    }
    info->start_ms = info->start_ms != 0 ? info->start_ms : wall_ms;
    *client = (struct client){.key = key, .info = *info};
    list_push_back(&table.by_age, &client->link);
}

void clients_record(const struct clock *clock, const char *user, const char *peer,
                    const Alluxio__Grpc__Metric__ClientMetrics *report)
{
    const char *port = strrchr(peer, ':');
    struct client_info info = {0};
    char key[sizeof(info)];

    if (text_or_empty(report->source)[0] == '\0') {
        return;
    }
    (void)snprintf(info.app_id, sizeof(info.app_id), "%s", report->source);
    (void)snprintf(info.user, sizeof(info.user), "%s", user);
    (void)snprintf(info.host, sizeof(info.host), "%.*s", port != NULL ? (int)(port - peer) : -1,
                   peer);
    for (size_t i = 0; i < report->n_metrics; i++) {
        parse_metric(report->metrics[i], &info);
    }
    /* A site file can give all clients the same application ID. */
    (void)snprintf(key, sizeof(key), "%s\n%s\n%s\n%s", info.app_id, info.user, info.host, info.pid);
    pthread_mutex_lock(&table.lock);
    info.seen_ms = clock_mono_ms(clock);
    store_client(hash_bytes(key, strlen(key)), &info, clock_wall_ms(clock));
    expire_clients(info.seen_ms);
    pthread_mutex_unlock(&table.lock);
}

size_t clients_count(const struct clock *clock)
{
    size_t count;

    pthread_mutex_lock(&table.lock);
    expire_clients(clock_mono_ms(clock));
    count = table.by_key.count;
    pthread_mutex_unlock(&table.lock);
    return count;
}

struct client_info *clients_list(const struct clock *clock, size_t *out_count)
{
    struct client_info *all;

    pthread_mutex_lock(&table.lock);
    expire_clients(clock_mono_ms(clock));
    all = calloc(table.by_key.count + 1, sizeof(*all));
    *out_count = 0;
    for (struct list_node *at = table.by_age.next; all != NULL && at != &table.by_age;
         at = at->next) {
        all[(*out_count)++] = container_of(at, struct client, link)->info;
    }
    pthread_mutex_unlock(&table.lock);
    return all;
}
