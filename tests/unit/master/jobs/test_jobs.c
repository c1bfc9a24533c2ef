/* Jobs on a real journal. There are no workers, so a load keeps waiting for one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/base/log.h"
#include "master/jobs/job.h"
#include "master/jobs/jobs.h"
#include "master/parts.h"
#include "master/upkeep/root_mount.h"

#define READY_MS 60000u

static char folder[64];
static struct conf *conf;
static struct master master;
static struct jobs *jobs;
static struct arena *arena;

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

static int set_up(void **state)
{
    char uri[128], journal[128];
    const char *overrides[] = {uri, "alluxio.job.retention.time=1h"};
    struct conf_args args = {.overrides = overrides, .override_count = 2};
    struct block_master_options blocks = {.limits.worker_timeout_ms = 300000};
    struct journal_options options;
    struct alx_error err;

    (void)state;
    log_set_level(LOG_LEVEL_ERROR);
    (void)strcpy(folder, "/tmp/jobs-XXXXXX");
    assert_non_null(mkdtemp(folder));
    (void)snprintf(uri, sizeof(uri), "alluxio.master.mount.table.root.ufs=%s", folder);
    (void)snprintf(journal, sizeof(journal), "%s/journal", folder);
    must(conf_load(&args, &conf, &err), &err);
    master = (struct master){.conf = conf, .clock = clock_real(), .block_size_bytes = 1 << 20};
    journal_options_init(&options);
    options.folder = journal;
    options.address = "127.0.0.1:19200"; /* a single master does not listen on it */
    options.free_bytes_min = 1;
    must(journal_format(&options, &err), &err);
    must(namespace_new(NULL, &master.ns, &err), &err);
    must(journal_open(&options, master.ns, &master.journal, &err), &err);
    must(journal_wait_ready(master.journal, READY_MS, &err), &err);
    while (journal_phase(master.journal) != JOURNAL_LEADER) {
        (void)usleep(1000);
    }
    must(permission_init(&master.permission, conf, &err), &err);
    must(groups_new(conf, master.clock, &master.groups, &err), &err);
    blocks.clock = master.clock;
    must(block_master_new(&blocks, &master.blocks, &err), &err);
    must(root_mount_settle(&master, &err), &err);
    must(jobs_new(&master, &jobs, &err), &err);
    arena = arena_new(64u << 20);
    return 0;
}

static int tear_down(void **state)
{
    char command[128];

    (void)state;
    jobs_free(jobs);
    arena_free(arena);
    journal_close(master.journal);
    block_master_free(master.blocks);
    groups_free(master.groups);
    namespace_free(master.ns);
    conf_free(conf);
    (void)snprintf(command, sizeof(command), "rm -rf %s", folder);
    return system(command);
}

static struct jobs_submitted submit_load(const char *path, const char *user,
                                         Alluxd__Jobs__Load load)
{
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    struct jobs_submitted submitted;
    struct alx_error err;

    plan.path = (char *)(uintptr_t)path;
    plan.user = (char *)(uintptr_t)user;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = &load;
    must(jobs_submit(jobs, &plan, &submitted, &err), &err);
    return submitted;
}

static struct jobs_submitted submit(const char *path, uint64_t bandwidth)
{
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;

    load.bandwidth = bandwidth;
    return submit_load(path, "alice", load);
}

/* Return job @id, or NULL if it does not exist. */
static const Alluxd__Jobs__Job *get_job(int64_t id)
{
    const struct jobs_filter filter = {.id = id};
    Alluxd__Jobs__Job **found;
    struct alx_error err;
    size_t count;

    must(jobs_get(jobs, &filter, arena, &found, &count, &err), &err);
    return count == 0 ? NULL : found[0];
}

static bool cancel(int64_t id)
{
    struct alx_error err;
    bool stopped;

    must(jobs_cancel(jobs, id, &stopped, &err), &err);
    return stopped;
}

static void resubmitting_a_load_updates_its_options(void **state)
{
    struct jobs_submitted first = submit("/a", 0), again = submit("/a", 5), other = submit("/b", 0);

    (void)state;
    assert_true(first.is_new && other.is_new && !again.is_new);
    assert_int_equal(first.id, again.id);
    assert_int_not_equal(first.id, other.id);
    assert_int_equal(get_job(first.id)->plan->load->bandwidth, 5);
    assert_int_equal(get_job(first.id)->progress->state, ALLUXD__JOBS__STATE__RUNNING);
}

static void a_different_user_or_placement_gets_a_new_job(void **state)
{
    struct jobs_submitted first = submit("/a", 5);
    Alluxd__Jobs__Load copies = ALLUXD__JOBS__LOAD__INIT, elsewhere = ALLUXD__JOBS__LOAD__INIT,
                       same = ALLUXD__JOBS__LOAD__INIT;
    char host[] = "h", *hosts[] = {host};

    (void)state;
    copies.replication = 3;
    assert_true(submit_load("/a", "alice", copies).is_new);
    assert_false(submit_load("/a", "alice", copies).is_new);
    elsewhere.n_hosts = 1;
    elsewhere.hosts = hosts;
    assert_true(submit_load("/a", "alice", elsewhere).is_new);
    elsewhere.n_hosts = 0;
    elsewhere.n_excluded_localities = 1;
    elsewhere.excluded_localities = hosts;
    assert_true(submit_load("/a", "alice", elsewhere).is_new);
    assert_true(submit_load("/a", "bob", same).is_new); /* Bob does not lift Alice's limit */
    assert_int_equal(get_job(first.id)->plan->load->bandwidth, 5);
    same.replication = 1;
    assert_int_equal(submit_load("/a", "alice", same).id, first.id);
}

static int64_t choose(const char *user)
{
    const struct jobs_filter filter = {.path = "/a"};
    Alluxd__Jobs__Job **found;
    struct alx_error err;
    size_t count;

    must(jobs_get(jobs, &filter, arena, &found, &count, &err), &err);
    return jobs_choose(found, count, user)->id;
}

static void the_users_own_job_is_chosen_among_several(void **state)
{
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;
    int64_t alice = submit("/a", 0).id, bob, last;

    (void)state;
    bob = submit_load("/a", "bob", load).id;
    load.replication = 3;
    last = submit_load("/a", "alice", load).id;
    assert_int_equal(choose("alice"), last);
    assert_true(cancel(last));
    assert_int_equal(choose("alice"), alice);
    assert_true(cancel(alice));
    assert_int_equal(choose("alice"), last);
    assert_int_equal(choose("bob"), bob);
    assert_int_equal(choose("root"), bob);
}

static void a_cancelled_job_stays_stopped(void **state)
{
    struct jobs_submitted job = submit("/a", 0);
    struct alx_error err;
    bool stopped;

    (void)state;
    assert_true(cancel(job.id));
    assert_int_equal(get_job(job.id)->progress->state, ALLUXD__JOBS__STATE__STOPPED);
    assert_false(cancel(job.id));
    assert_int_equal(jobs_cancel(jobs, job.id + 1, &stopped, &err), ALX_NOT_FOUND);
    jobs_free(jobs);
    must(jobs_new(&master, &jobs, &err), &err);
    assert_int_equal(get_job(job.id)->progress->state, ALLUXD__JOBS__STATE__STOPPED);
    assert_true(submit("/a", 0).is_new);
}

static void a_job_survives_failover(void **state)
{
    struct jobs_submitted job = submit("/a", 7);
    struct alx_error err;

    (void)state;
    jobs_free(jobs);
    must(jobs_new(&master, &jobs, &err), &err);
    assert_int_equal(get_job(job.id)->progress->state, ALLUXD__JOBS__STATE__RUNNING);
    assert_false(submit("/a", 7).is_new);
    while (get_job(job.id)->progress->run_ms == 0) { /* wait until it runs again */
        (void)usleep(1000);
    }
    assert_true(cancel(job.id));
}

static void finished_jobs_expire(void **state)
{
    struct jobs_submitted job = submit("/a", 0);
    struct sim_clock later;
    struct alx_error err;

    (void)state;
    assert_true(cancel(job.id));
    jobs_free(jobs);
    sim_clock_init(&later, clock_wall_ms(clock_real()) + 2 * 3600 * 1000);
    master.clock = &later.clock;
    must(jobs_new(&master, &jobs, &err), &err);
    while (get_job(job.id) != NULL) {
        (void)usleep(1000);
    }
    jobs_free(jobs);
    jobs = NULL;
    master.clock = clock_real();
}

static void long_running_jobs_are_retained_longer(void **state)
{
    const uint64_t minute_ms = 60000;
    struct jobs_submitted slow, quick;
    struct sim_clock clock;
    struct alx_error err;

    (void)state;
    jobs_free(jobs);
    sim_clock_init(&clock, clock_wall_ms(clock_real()));
    master.clock = &clock.clock;
    must(jobs_new(&master, &jobs, &err), &err);
    slow = submit("/slow", 0);
    sim_clock_advance_ms(&clock, 90 * minute_ms);
    quick = submit("/quick", 0);
    assert_true(cancel(quick.id));
    sim_clock_advance_ms(&clock, 30 * minute_ms);
    assert_true(cancel(slow.id));
    sim_clock_advance_ms(&clock, 31 * minute_ms);
    (void)submit("/other", 0); /* triggers a scan of the jobs */
    while (get_job(quick.id) != NULL) {
        (void)usleep(1000);
    }
    assert_non_null(get_job(slow.id));
    jobs_free(jobs);
    jobs = NULL;
    master.clock = clock_real();
}

/* Add the maximum number of active jobs, in one journal entry. */
static void add_jobs(void)
{
    static char names[JOBS_ACTIVE_MAX][16];
    static Alluxd__Journal__KeyValue keys[JOBS_ACTIVE_MAX], *pointers[JOBS_ACTIVE_MAX];
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__Command command =
        journal_command(master.clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    struct namespace_result result;
    struct alx_error err;
    char space[] = "job", running[] = "0";

    for (unsigned i = 0; i < JOBS_ACTIVE_MAX; i++) {
        alluxd__journal__key_value__init(&keys[i]);
        (void)snprintf(names[i], sizeof(names[i]), "%u", i);
        keys[i].space = space;
        keys[i].key = names[i];
        keys[i].value = running;
        pointers[i] = &keys[i];
    }
    set.n_keys = JOBS_ACTIVE_MAX;
    set.keys = pointers;
    command.set_keys = &set;
    must(journal_change(master.journal, &command, &result, &err), &err);
}

static void too_many_or_too_large_jobs_are_rejected(void **state)
{
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;
    char path[] = "/a", host[256], *hosts[100];
    struct jobs_submitted submitted;
    struct alx_error err;

    (void)state;
    memset(host, 'h', sizeof(host) - 1);
    host[sizeof(host) - 1] = '\0';
    for (size_t i = 0; i < 100; i++) {
        hosts[i] = host;
    }
    plan.path = plan.user = path;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = &load;
    load.hosts = hosts;
    load.n_hosts = 100;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_INVALID_ARGUMENT);
    load.n_hosts = 50;
    must(jobs_submit(jobs, &plan, &submitted, &err), &err);
    add_jobs();
    load.n_hosts = 0;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_RESOURCE_EXHAUSTED);
}

static void invalid_jobs_are_rejected(void **state)
{
    Alluxd__Jobs__Plan plan = ALLUXD__JOBS__PLAN__INIT;
    Alluxd__Jobs__Load load = ALLUXD__JOBS__LOAD__INIT;
    Alluxd__Jobs__Copy copy = ALLUXD__JOBS__COPY__INIT;
    struct jobs_submitted submitted;
    struct alx_error err;
    char path[] = "/a", into[] = "/a/b";

    (void)state;
    plan.path = path;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_INVALID_ARGUMENT);
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_LOAD;
    plan.load = &load;
    load.replication = 1000;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_INVALID_ARGUMENT);
    copy.target = into;
    plan.kind_case = ALLUXD__JOBS__PLAN__KIND_COPY;
    plan.copy = &copy;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_INVALID_ARGUMENT);
    assert_string_equal(err.message, "Cannot migrate because /a is a prefix of /a/b");
    plan.path = into;
    copy.target = path;
    assert_int_equal(jobs_submit(jobs, &plan, &submitted, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "above it"));
}

static void the_request_timeout_scales_with_the_file_size(void **state)
{
    (void)state;
    assert_int_equal(job_request_timeout_ms(0, 0), 60000);
    assert_int_equal(job_request_timeout_ms(100 * UINT64_C(1000000), 0), 1060000);
    assert_int_equal(job_request_timeout_ms(100 * UINT64_C(1000000), 1000000), 1160000);
    assert_int_equal(job_request_timeout_ms(UINT64_C(1) << 39, 0), UINT32_MAX - 1);
    assert_int_equal(job_request_timeout_ms(UINT64_MAX, 0), UINT32_MAX - 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(resubmitting_a_load_updates_its_options),
        TEST(the_users_own_job_is_chosen_among_several),
        TEST(a_cancelled_job_stays_stopped),
        TEST(a_job_survives_failover),
        TEST(finished_jobs_expire),
        TEST(a_different_user_or_placement_gets_a_new_job),
        TEST(long_running_jobs_are_retained_longer),
        TEST(too_many_or_too_large_jobs_are_rejected),
        TEST(invalid_jobs_are_rejected),
        cmocka_unit_test(the_request_timeout_scales_with_the_file_size),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
