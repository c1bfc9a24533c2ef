#include "master/jobs/kinds.h"

#include <string.h>

#include "common/base/path.h"
#include "master/jobs/copy.h"
#include "master/jobs/load_run.h"

#define REPLICATION_MAX 16u

/* --- Loads --- */

static enum alx_code check_load(const Alluxd__Jobs__Plan *plan, struct alx_error *err)
{
    return plan->load->replication <= REPLICATION_MAX
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "a load makes at most %u copies",
                          REPLICATION_MAX);
}

static bool same_names(char *const *names, size_t count, char *const *others, size_t other_count)
{
    bool same = count == other_count;

    for (size_t i = 0; same && i < count; i++) {
        same = strcmp(names[i], others[i]) == 0;
    }
    return same;
}

static bool is_same_load(const Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan)
{
    const Alluxd__Jobs__Load *a = running->load, *b = plan->load;

    return (a->replication == 0 ? 1 : a->replication) ==
               (b->replication == 0 ? 1 : b->replication) &&
           a->look_at_ms == b->look_at_ms &&
           same_names(a->hosts, a->n_hosts, b->hosts, b->n_hosts) &&
           same_names(a->localities, a->n_localities, b->localities, b->n_localities) &&
           same_names(a->excluded_hosts, a->n_excluded_hosts, b->excluded_hosts,
                      b->n_excluded_hosts) &&
           same_names(a->excluded_localities, a->n_excluded_localities, b->excluded_localities,
                      b->n_excluded_localities);
}

static void update_load(Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan)
{
    running->load->bandwidth = plan->load->bandwidth;
    running->load->verify = plan->load->verify;
}

/* --- Copies --- */

static enum alx_code check_copy(const Alluxd__Jobs__Plan *plan, struct alx_error *err)
{
    if (plan->copy->move && (plan->copy->overwrite || !plan->copy->persist)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a move cannot overwrite, and must persist its copies");
    }
    if (path_has_prefix(plan->copy->target, plan->path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "Cannot migrate because %s is a prefix of %s",
                        plan->path, plan->copy->target);
    }
    return path_has_prefix(plan->path, plan->copy->target)
               ? alx_fail(err, ALX_INVALID_ARGUMENT,
                          "Cannot copy %s to %s, which is above it: a copy could replace what is "
                          "to be copied",
                          plan->path, plan->copy->target)
               : ALX_OK;
}

static bool is_same_copy(const Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan)
{
    return strcmp(running->copy->target, plan->copy->target) == 0 &&
           running->copy->move == plan->copy->move;
}

static void update_copy(Alluxd__Jobs__Plan *running, const Alluxd__Jobs__Plan *plan)
{
    running->copy->overwrite = plan->copy->overwrite;
    running->copy->persist = plan->copy->persist;
    running->copy->has_bandwidth = plan->copy->has_bandwidth;
    running->copy->bandwidth = plan->copy->bandwidth;
}

/* --- The table --- */

const struct job_kind job_kinds[] = {
    {ALLUXD__JOBS__PLAN__KIND_LOAD, load_run, check_load, is_same_load, update_load,
     "Master.JobLoadSuccess", "Master.JobLoadFail"},
    {ALLUXD__JOBS__PLAN__KIND_COPY, copy_run, check_copy, is_same_copy, update_copy,
     "Master.MigrateJobSuccess", "Master.MigrateJobFail"},
    {.run = NULL},
};

const struct job_kind *job_kind_of(const Alluxd__Jobs__Plan *plan)
{
    for (const struct job_kind *kind = job_kinds; kind->run != NULL; kind++) {
        if (kind->kind == plan->kind_case) {
            return kind;
        }
    }
    return NULL;
}
