#include <stdio.h>
#include <string.h>

#include "common/base/messages.h"
#include "master/audit/audit.h"
#include "master/persist/unpersisted.h"
#include "master/upkeep/leadership.h"
#include "master/upkeep/master_metrics.h"
#include "master/web/web_internal.h"

#define SILENT_S_MIN 3
#define LAG_ENTRIES 1000u /* more than is normally in flight under load */
#define FULL_PERCENT 95
#define NAMES_MAX 5u /* listed per message */

/* An error needs attention now, and a warning soon. A note explains surprising behaviour. */
static const char *const levels[] = {"error", "warning", "note"};
enum level { LEVEL_ERROR, LEVEL_WARNING, LEVEL_NOTE, LEVELS };

struct problems {
    json_t *lists[LEVELS];
};

static void ALX_PRINTF(4, 5) add_problem(struct problems *problems, enum level level,
                                         const char *page, const char *format, ...)
{
    char text[1024];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args); /* truncation is intended */
    va_end(args);
    (void)json_array_append_new(
        problems->lists[level],
        json_pack("{s:s, s:s, s:o}", "level", levels[level], "page", page, "text", web_text(text)));
}

/* --- Masters --- */

static void find_members(struct problems *problems, struct journal *journal)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(journal, members, JOURNAL_MEMBERS_MAX);

    for (size_t i = 0; i < count; i++) {
        const struct journal_member *member = &members[i];

        if (member->self) {
            continue;
        }
        if (!member->reachable) {
            add_problem(problems, LEVEL_ERROR, "masters", "Master %s is unreachable.",
                        member->address);
        } else if (member->lag > LAG_ENTRIES || member->late || member->wants_checkpoint) {
            add_problem(problems, LEVEL_WARNING, "masters", "Master %s is %llu changes behind.",
                        member->address, (unsigned long long)member->lag);
        }
        if (member->no_room) {
            add_problem(problems, LEVEL_WARNING, "masters",
                        "Master %s has no space left for its journal and cannot become the leader.",
                        member->address);
        }
    }
}

/* Writes " Among them: a, b", or "" for no files. */
static void name_files(Alluxd__Posix__UnpersistedFile *const *files, size_t count, char *out,
                       size_t capacity)
{
    size_t used = 0;

    out[0] = '\0';
    for (size_t i = 0; i < count && used < capacity; i++) {
        used += (size_t)snprintf(out + used, capacity - used, "%s%s",
                                 i == 0 ? " Among them: " : ", ", files[i]->path);
    }
}

static void find_unpersisted(struct problems *problems, struct master *master)
{
    Alluxd__Posix__GetStorageProblemsPResponse found =
        ALLUXD__POSIX__GET_STORAGE_PROBLEMS_PRESPONSE__INIT;
    const struct group_list *groups = groups_lookup(master->groups, WEB_USER);
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    struct caller caller;
    char names[800];

    if (groups != NULL && arena != NULL) { /* if out of memory, web_reply() fails too */
        caller_init(&caller, &master->permission, WEB_USER, groups);
        (void)!unpersisted_find_problems(master, &caller, NAMES_MAX, arena, &found);
    }
    if (found.lost_count > 0) {
        name_files(found.lost, found.n_lost, names, sizeof(names));
        add_problem(problems, LEVEL_ERROR, "overview",
                    "%llu file%s LOST: no worker has all of the data, and neither has the UFS.%s",
                    (unsigned long long)found.lost_count, found.lost_count == 1 ? " is" : "s are",
                    names);
    }
    if (found.failing_count > 0) {
        name_files(found.failing, found.n_failing, names, sizeof(names));
        add_problem(
            problems, LEVEL_WARNING, "mounts", "Persisting keeps failing for %llu file%s.%s",
            (unsigned long long)found.failing_count, found.failing_count == 1 ? "" : "s", names);
    }
    if (found.root_ufs_error != NULL) {
        add_problem(problems, LEVEL_WARNING, "mounts",
                    "The master cannot write to the root UFS: %s", found.root_ufs_error);
    }
    group_list_unref(groups);
    arena_free(arena);
}

static void find_journal(struct problems *problems, const struct master_web *web,
                         struct journal *journal, const struct journal_status *status)
{
    struct master *master = web->master;
    struct alx_error err;
    char trouble[512];

    if (journal == NULL || status->phase == JOURNAL_LOADING) {
        add_problem(problems, LEVEL_WARNING, "masters",
                    "This master is starting: %.0f %% of its journal is loaded.",
                    status->progress * 100);
        return;
    }
    if (status->phase == JOURNAL_FAILED || status->phase == JOURNAL_FOREIGN) {
        add_problem(problems, LEVEL_ERROR, "masters", "The journal of this master: %s",
                    status->error.message);
    }
    if (status->disk_full) {
        add_problem(
            problems, LEVEL_ERROR, "masters",
            "The disk of this master's journal is full: changes are refused until space is freed.");
    }
    if (status->leader_address[0] == '\0' && status->phase != JOURNAL_FAILED) {
        add_problem(problems, LEVEL_ERROR, "masters", "No master leads: %s",
                    status->waits_for[0] != '\0'
                        ? status->waits_for
                        : "a majority must be running and able to reach each other.");
    }
    if (status->checkpoint_due && !status->checkpoint_running) {
        add_problem(problems, LEVEL_WARNING, "masters",
                    "A checkpoint of the journal is due and was not taken: see the log.");
    }
    leadership_trouble(atomic_load(&master->leadership), trouble, sizeof(trouble));
    if (trouble[0] != '\0') {
        add_problem(problems, LEVEL_ERROR, "masters",
                    "This master is the leader but cannot serve: %s", trouble);
    }
    if (namespace_admit(master->ns, &err) != ALX_OK) {
        add_problem(problems, LEVEL_ERROR, "overview", "No more files can be created: %s",
                    err.message);
    }
    if (audit_loses_lines(master->audit)) {
        add_problem(problems, LEVEL_ERROR, "logs",
                    "Audit log lines are being dropped: its disk does not accept them.");
    }
    /* otherwise master->persist may not exist yet */
    if (atomic_load(&master->leadership) != NULL) {
        find_unpersisted(problems, master);
    }
    if (status->phase == JOURNAL_LEADER) {
        find_members(problems, journal);
        if (block_master_in_safe_mode(master->blocks)) {
            add_problem(problems, LEVEL_NOTE, "workers",
                        "The master has just become the leader and is waiting for the workers to "
                        "register.");
        }
    }
}

/* --- Workers --- */

/* Format the workers that have been silent for at least @seconds as "a, b, c and 7 more". Return
 * their number. */
static size_t name_workers(Alluxio__Grpc__Block__WorkerInfo *const *workers, size_t count,
                           int64_t seconds, char *out, size_t capacity)
{
    size_t named = 0, used = 0;

    out[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        if (workers[i]->lastcontactsec < seconds) {
            continue;
        }
        if (named++ < NAMES_MAX && used < capacity) {
            used += (size_t)snprintf(out + used, capacity - used, "%s%s", used > 0 ? ", " : "",
                                     text_or_empty(workers[i]->address->host));
        }
    }
    if (named > NAMES_MAX && used < capacity) {
        (void)snprintf(out + used, capacity - used, " and %zu more", named - NAMES_MAX);
    }
    return named;
}

int64_t web_silent_s(const struct conf *conf)
{
    int64_t three_beats_s =
        conf_ms(conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL) / 100 * 3 / 10;

    return three_beats_s > SILENT_S_MIN ? three_beats_s : SILENT_S_MIN;
}

unsigned web_silent_workers(const struct master *master)
{
    Alluxio__Grpc__Block__WorkerInfo **workers;
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    size_t count = arena == NULL ? 0 : web_list_workers(master, false, arena, &workers);
    int64_t silent_s = web_silent_s(master->conf);
    unsigned silent = 0;

    for (size_t i = 0; i < count; i++) {
        silent += workers[i]->lastcontactsec >= silent_s;
    }
    arena_free(arena);
    return silent;
}

static bool are_all_leaving(const struct master *master, struct arena *arena)
{
    const struct block_worker_filter staying = {.live = true};
    Alluxio__Grpc__Block__WorkerInfo **workers;
    struct alx_error err;
    size_t count;

    return block_master_workers(master->blocks, &staying, arena, &workers, &count, &err) ==
               ALX_OK &&
           count == 0;
}

static void find_workers(struct problems *problems, const struct master *master)
{
    Alluxio__Grpc__Block__WorkerInfo **workers;
    Alluxio__Grpc__Block__WorkerLostStorageInfo **storage;
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    struct alx_error err;
    char names[800];
    size_t count, found;

    if (arena == NULL) {
        return; /* if out of memory, web_reply() fails too */
    }
    count = web_list_workers(master, true, arena, &workers);
    found = name_workers(workers, count, INT32_MIN, names, sizeof(names));
    if (found > 0) {
        add_problem(problems, LEVEL_ERROR, "workers", "%zu worker%s lost: %s", found,
                    found == 1 ? " is" : "s are", names);
    }
    count = web_list_workers(master, false, arena, &workers);
    if (count == 0) {
        add_problem(problems, LEVEL_ERROR, "workers",
                    "No worker is running: no file can be read or written through the cache.");
    } else if (are_all_leaving(master, arena)) {
        add_problem(problems, LEVEL_ERROR, "workers",
                    "All workers are decommissioned or stopping: no worker takes new data.");
    }
    found = name_workers(workers, count, web_silent_s(master->conf), names, sizeof(names));
    if (found > 0) {
        add_problem(problems, LEVEL_ERROR, "workers", "No heartbeat from %zu worker%s: %s", found,
                    found == 1 ? "" : "s", names);
    }
    if (block_master_lost_storage(master->blocks, arena, &storage, &count, &err) == ALX_OK) {
        for (size_t i = 0; i < count && i < NAMES_MAX; i++) {
            add_problem(problems, LEVEL_ERROR, "workers", "Worker %s has lost a storage directory.",
                        text_or_empty(storage[i]->address->host));
        }
    }
    arena_free(arena);
}

/* Return the usage of the worker's fullest tier. A write cannot use space on another tier. */
static int fullest_percent(const Alluxio__Grpc__Block__WorkerInfo *worker)
{
    int most = 0;

    for (size_t i = 0; i < worker->n_capacitybytesontiers; i++) {
        for (size_t j = 0; j < worker->n_usedbytesontiers; j++) {
            int used = web_percent(worker->usedbytesontiers[j]->value,
                                   worker->capacitybytesontiers[i]->value);

            if (used > most && strcmp(worker->capacitybytesontiers[i]->key,
                                      worker->usedbytesontiers[j]->key) == 0) {
                most = used;
            }
        }
    }
    return most;
}

static void find_full_workers(struct problems *problems, const struct master *master)
{
    Alluxio__Grpc__Block__WorkerInfo **workers = NULL;
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    size_t count = arena == NULL ? 0 : web_list_workers(master, false, arena, &workers), full = 0;
    char names[800];

    for (size_t i = 0; i < count; i++) {
        if (fullest_percent(workers[i]) >= FULL_PERCENT) {
            workers[full++] = workers[i];
        }
    }
    if (name_workers(workers, full, INT32_MIN, names, sizeof(names)) > 0) {
        add_problem(problems, LEVEL_NOTE, "workers",
                    "A tier is full on %zu worker%s: %s. The least used data is evicted; writes "
                    "fail if all data is pinned or not persisted.",
                    full, full == 1 ? "" : "s", names);
    }
    arena_free(arena);
}

static void find_space(struct problems *problems, const struct master *master)
{
    int root = web_percent(master_metrics_root_ufs_used(), master_metrics_root_ufs_total());
    struct block_totals totals;
    size_t full_count = 0;

    block_master_totals(master->blocks, &totals);
    for (size_t i = 0; i < totals.tier_count; i++) {
        const struct block_tier *tier = &totals.tiers[i];
        int used = web_percent(tier->used_bytes, tier->capacity_bytes);

        if (used >= FULL_PERCENT) {
            add_problem(problems, LEVEL_NOTE, "workers",
                        "Tier %s is %d %% full: the least used data is evicted.", tier->alias,
                        used);
            full_count++;
        }
    }
    if (full_count < totals.tier_count) { /* otherwise the notes above cover it */
        find_full_workers(problems, master);
    }
    if (root >= FULL_PERCENT) {
        add_problem(problems, LEVEL_WARNING, "mounts", "The root under file system is %d %% full.",
                    root);
    }
}

static json_t *ordered(struct problems *problems)
{
    for (int i = 1; i < LEVELS; i++) {
        (void)json_array_extend(problems->lists[0], problems->lists[i]);
        json_decref(problems->lists[i]);
    }
    return problems->lists[0];
}

json_t *web_worker_problems(const struct master *master)
{
    struct problems problems = {{json_array(), json_array(), json_array()}};

    find_workers(&problems, master);
    find_space(&problems, master);
    return ordered(&problems);
}

json_t *web_problems(const struct master_web *web)
{
    struct problems problems = {{json_array(), json_array(), json_array()}};
    struct journal_status status;
    struct journal *journal = web_journal(web, &status);
    json_t *all;

    find_journal(&problems, web, journal, &status);
    all = ordered(&problems);
    if (journal != NULL && status.phase != JOURNAL_LOADING) {
        json_t *others = web_worker_problems(web->master);

        (void)json_array_extend(all, others);
        json_decref(others);
    }
    return all;
}
