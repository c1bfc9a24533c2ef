#include "master/upkeep/conf_overrides.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/log.h"
#include "common/rpc/client/follow_conf.h"
#include "master/audit/audit.h"
#include "master/persist/worker_channels.h"

#define ARENA_BYTES (64u << 20)
#define HURRY_MS 500u /* after this, the regular heartbeat is just as fast */

/* Update the components that cache configuration values. */
static void propagate_changes(struct master *master)
{
    struct block_master_limits limits = block_master_limits(master->conf);

    master->block_size_bytes =
        (uint64_t)conf_bytes(master->conf, CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT);
    audit_configure(master->audit);
    block_master_set_limits(master->blocks, &limits);
}

/* Validate the value on a copy, at the highest precedence: a -D of this master must not hide it,
 * since other servers lack that -D. */
static enum alx_code try_value(const struct conf *conf, const char *key, const char *value,
                               struct alx_error *err)
{
    struct conf *copy = NULL;
    enum alx_code code = conf_derive(conf, &copy, err);

    if (code == ALX_OK) {
        code = conf_set(copy, key, value, CONF_SOURCE_RUNTIME, err);
    }
    if (code == ALX_OK) {
        code = conf_check_value(copy, key, err);
    }
    conf_free(copy);
    return code;
}

enum alx_code conf_override_check(const struct master *master, const char *key, const char *value,
                                  struct alx_error *err)
{
    const struct conf_property *property = conf_property_find(key);

    if (property == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.255s is not a property", key);
    }
    if (property->no_effect != NULL && strncmp(property->no_effect, "unless ", 7) != 0 &&
        !conf_is_for_java_clients(property)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s has no effect: %s", key,
                        property->no_effect);
    }
    if (property->dynamic == CONF_DYNAMIC_NO) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s cannot be changed while running: put it into the site file and restart",
                        key);
    }
    return value == NULL ? ALX_OK : try_value(master->conf, key, value, err);
}

uint64_t conf_overrides_apply(struct master *master)
{
    /* Serialize, so that the last caller applies the newest state. */
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct arena *arena = arena_new(ARENA_BYTES);
    struct conf_updates updates;

    (void)pthread_mutex_lock(&lock);
    if (arena != NULL && conf_updates_since(master->ns, 0, arena, &updates) &&
        follow_conf(master->conf, updates.list, updates.count)) {
        propagate_changes(master);
    } else {
        LOG_WARN("event=conf_overrides_not_applied reason=out_of_memory");
        updates.number = 0;
    }
    (void)pthread_mutex_unlock(&lock);
    arena_free(arena);
    return updates.number;
}

/* --- Workers --- */

struct hurry_call {
    struct rpc_request request;
    struct worker_channel *channel; /* NULL: no request was sent */
    sem_t *ended;
};

static void hurry_done(struct rpc_request *request)
{
    (void)sem_post(container_of(request, struct hurry_call, request)->ended); /* cannot overflow */
}

/* Call all workers in parallel, so that a dead one delays no other. */
static void hurry_all(struct worker_channels *channels,
                      Alluxio__Grpc__Block__WorkerInfo *const *workers, struct hurry_call *calls,
                      size_t count)
{
    struct alx_error ignored; /* the regular heartbeat is the fallback */
    size_t running = 0;
    sem_t ended;

    (void)sem_init(&ended, 0, 0); /* cannot fail with these arguments */
    for (size_t i = 0; i < count; i++) {
        calls[i] = (struct hurry_call){.request = {.path = "/alluxd.worker.WorkerControl/BeatNow",
                                                   .message = {(const uint8_t *)"", 0},
                                                   .timeout_ms = HURRY_MS,
                                                   .done = hurry_done},
                                       .ended = &ended};
        if (worker_channels_take(channels, workers[i]->address, &calls[i].channel, &ignored) ==
            ALX_OK) {
            rpc_channel_call(calls[i].channel->rpc, &calls[i].request);
            running++;
        }
    }
    while (running > 0) {
        running -= sem_wait(&ended) == 0; /* retry after a signal */
    }
    for (size_t i = 0; i < count; i++) {
        worker_channels_release(channels, calls[i].channel);
    }
    (void)sem_destroy(&ended);
}

void conf_overrides_notify_workers(struct master *master)
{
    const struct block_worker_filter filter = {.live = true, .leaving = true};
    struct arena *arena = arena_new(ARENA_BYTES);
    Alluxio__Grpc__Block__WorkerInfo **workers;
    struct hurry_call *calls = NULL;
    struct alx_error err;
    size_t count = 0;

    if (arena != NULL &&
        block_master_workers(master->blocks, &filter, arena, &workers, &count, &err) == ALX_OK) {
        calls = calloc(count + 1, sizeof(*calls));
    }
    if (calls != NULL) {
        hurry_all(master->workers, workers, calls, count);
    } else {
        LOG_WARN("event=workers_not_notified reason=out_of_memory action=wait_for_heartbeats");
    }
    free(calls);
    arena_free(arena);
}

/* --- Path defaults --- */

static bool is_whole_number(const char *value, long long lowest, long long highest)
{
    char *end;
    long long number;

    errno = 0;
    number = strtoll(value, &end, 10);
    return errno == 0 && end != value && *end == '\0' && number >= lowest && number <= highest;
}

static bool is_real_number(const char *value)
{
    char *end;

    errno = 0;
    (void)strtod(value, &end);
    return errno == 0 && end != value && *end == '\0';
}

static bool is_one_of(const char *value, const char *const *names)
{
    for (; *names != NULL; names++) {
        if (strcasecmp(value, *names) == 0) {
            return true;
        }
    }
    return false;
}

static bool value_fits(const struct conf_property *property, const char *value,
                       struct alx_error *err)
{
    int64_t number;

    switch (property->type) {
    case CONF_TYPE_BOOL:
        return strcasecmp(value, "true") == 0 || strcasecmp(value, "false") == 0;
    case CONF_TYPE_INT:
        return is_whole_number(value, INT_MIN, INT_MAX);
    case CONF_TYPE_LONG:
        return is_whole_number(value, LLONG_MIN, LLONG_MAX);
    case CONF_TYPE_DOUBLE:
        return is_real_number(value);
    case CONF_TYPE_BYTES:
        return conf_parse_bytes(value, &number, err) == ALX_OK;
    case CONF_TYPE_DURATION:
        return conf_parse_ms(value, &number, err) == ALX_OK;
    case CONF_TYPE_ENUM:
        return is_one_of(value, property->enum_values);
    case CONF_TYPE_CLASS:
    case CONF_TYPE_STRING:
    case CONF_TYPE_LIST:
        return true;
    }
    return false;
}

static enum alx_code refuse_name(const struct conf_property *property, const char *value,
                                 struct alx_error *err)
{
    char names[256] = "";
    size_t length = 0;

    for (const char *const *name = property->enum_values; *name != NULL && length < sizeof(names);
         name++) {
        length += (size_t)snprintf(names + length, sizeof(names) - length, "%s%s",
                                   length > 0 ? ", " : "", *name);
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT,
                    "%.64s is not a valid value of %s: expected one of %s", value, property->name,
                    names);
}

enum alx_code path_conf_check(const char *key, const char *value, struct alx_error *err)
{
    const struct conf_property *property = conf_property_find(key);

    if (property == NULL || (property->scope & CONF_SCOPE_CLIENT) == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.255s is not a client property", key);
    }
    if (conf_key_is_credential(key)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%.255s is secret, and path defaults are visible to all users", key);
    }
    if (property->type == CONF_TYPE_ENUM && !is_one_of(value, property->enum_values)) {
        return refuse_name(property, value, err);
    }
    if (!value_fits(property, value, err) ||
        (strcmp(key, CONF_ALLUXD_WORKER_CACHE_PERCENT) == 0 && !is_whole_number(value, 0, 100))) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.255s is not a valid value of %.255s", value,
                        key);
    }
    return try_value(NULL, key, value, err);
}
