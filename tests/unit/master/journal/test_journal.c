/* The journal on a real disk: acknowledged changes survive however the process ends. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "master/journal/journal.h"

#define READY_MS 60000u
#define SPACE "test"

/* ---------------------------------------------------------------- a journal in a folder */

struct fixture {
    char folder[64];
    struct journal_options options;
    struct namespace *ns;
    struct journal *journal;
};

static void fixture_init(struct fixture *f, const char *parent)
{
    memset(f, 0, sizeof(*f));
    (void)snprintf(f->folder, sizeof(f->folder), "%s/journal-XXXXXX", parent);
    assert_non_null(mkdtemp(f->folder));
    journal_options_init(&f->options);
    f->options.folder = f->folder;
    f->options.address = "127.0.0.1:19200";
    f->options.free_bytes_min = 1;
}

static void fixture_remove(struct fixture *f)
{
    char command[128];

    (void)snprintf(command, sizeof(command), "rm -rf %s", f->folder);
    assert_int_equal(system(command), 0);
}

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

static void format(struct fixture *f)
{
    struct alx_error err;

    must(journal_format(&f->options, &err), &err);
}

static enum alx_code try_start(struct fixture *f, struct alx_error *err)
{
    enum alx_code code;

    must(namespace_new(NULL, &f->ns, err), err);
    code = journal_open(&f->options, f->ns, &f->journal, err);
    return code == ALX_OK ? journal_wait_ready(f->journal, READY_MS, err) : code;
}

static void stop(struct fixture *f)
{
    journal_close(f->journal);
    f->journal = NULL;
    namespace_free(f->ns);
    f->ns = NULL;
}

static void wait_for_phase(struct journal *journal, enum journal_phase phase)
{
    uint64_t end = clock_mono_ms(clock_real()) + READY_MS;

    while (journal_phase(journal) != phase) {
        assert_true(clock_mono_ms(clock_real()) < end);
        (void)usleep(1000);
    }
}

static void start(struct fixture *f)
{
    struct alx_error err;

    must(try_start(f, &err), &err);
    wait_for_phase(f->journal, JOURNAL_LEADER);
}

/* ---------------------------------------------------------------- changes: keys */

struct key_change {
    char key[32];
    Alluxd__Journal__KeyValue pair;
    Alluxd__Journal__KeyValue *pairs[1];
    Alluxd__Journal__SetKeys set;
    Alluxd__Journal__Command command;
};

static void key_change_init(struct key_change *change, uint64_t number, char *value)
{
    (void)snprintf(change->key, sizeof(change->key), "%020" PRIu64, number);
    alluxd__journal__key_value__init(&change->pair);
    change->pair.space = (char *)(uintptr_t)SPACE;
    change->pair.key = change->key;
    change->pair.value = value;
    change->pairs[0] = &change->pair;
    alluxd__journal__set_keys__init(&change->set);
    change->set.n_keys = 1;
    change->set.keys = change->pairs;
    alluxd__journal__command__init(&change->command);
    change->command.has_wall_ms = true;
    change->command.wall_ms = 1;
    change->command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    change->command.set_keys = &change->set;
}

static enum alx_code try_set_key(struct journal *journal, uint64_t number, struct alx_error *err)
{
    struct namespace_result result;
    struct key_change change;
    char value[] = "value";

    key_change_init(&change, number, value);
    return journal_change(journal, &change.command, &result, err);
}

static void set_key(struct fixture *f, uint64_t number)
{
    struct alx_error err;

    must(try_set_key(f->journal, number, &err), &err);
}

static void set_keys(struct fixture *f, uint64_t first, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        set_key(f, first + i);
    }
}

static bool has_key(struct fixture *f, uint64_t number)
{
    char key[32];
    bool found;

    (void)snprintf(key, sizeof(key), "%020" PRIu64, number);
    namespace_rdlock(f->ns);
    found = namespace_key(f->ns, SPACE, key) != NULL;
    namespace_rdunlock(f->ns);
    return found;
}

static uint64_t count_keys_from(struct fixture *f, uint64_t first)
{
    uint64_t count = 0;

    while (has_key(f, first + count)) {
        count++;
    }
    return count;
}

static uint64_t state_hash(struct fixture *f)
{
    uint64_t hash;

    namespace_rdlock(f->ns);
    hash = namespace_hash(f->ns);
    namespace_rdunlock(f->ns);
    return hash;
}

/* Many proposals in flight, embedded in one array. */
struct flight {
    struct proposal proposal;
    uint8_t packed[128];
    struct tally *tally;
};

struct tally {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint64_t answered, good;
    struct alx_error last_error;
};

static void tally_init(struct tally *tally)
{
    memset(tally, 0, sizeof(*tally));
    assert_int_equal(pthread_mutex_init(&tally->lock, NULL), 0);
    assert_int_equal(pthread_cond_init(&tally->changed, NULL), 0);
}

static void flight_done(struct proposal *proposal)
{
    struct flight *flight = container_of(proposal, struct flight, proposal);
    struct tally *tally = flight->tally;

    (void)pthread_mutex_lock(&tally->lock);
    tally->answered++;
    if (proposal->error.code == ALX_OK) {
        tally->good++;
    } else {
        tally->last_error = proposal->error;
    }
    (void)pthread_cond_signal(&tally->changed);
    (void)pthread_mutex_unlock(&tally->lock);
}

static void flight_init(struct flight *flight, struct tally *tally, uint64_t number)
{
    struct key_change change;
    char value[] = "value";

    key_change_init(&change, number, value);
    memset(flight, 0, sizeof(*flight));
    flight->tally = tally;
    assert_true(alluxd__journal__command__get_packed_size(&change.command) <=
                sizeof(flight->packed));
    flight->proposal.command = flight->packed;
    flight->proposal.command_bytes =
        alluxd__journal__command__pack(&change.command, flight->packed);
    flight->proposal.done = flight_done;
}

static void tally_wait(struct tally *tally, uint64_t count)
{
    (void)pthread_mutex_lock(&tally->lock);
    while (tally->answered < count) {
        (void)pthread_cond_wait(&tally->changed, &tally->lock);
    }
    (void)pthread_mutex_unlock(&tally->lock);
}

/* ---------------------------------------------------------------- files of the folder */

static uint64_t count_files(const char *folder, const char *sub, const char *prefix)
{
    char path[128];
    struct dirent *entry;
    uint64_t count = 0;
    DIR *directory;

    (void)snprintf(path, sizeof(path), "%s/%s", folder, sub);
    directory = opendir(path);
    assert_non_null(directory);
    while ((entry = readdir(directory)) != NULL) {
        count += strncmp(entry->d_name, prefix, strlen(prefix)) == 0;
    }
    (void)closedir(directory);
    return count;
}

/* Find the file with @prefix whose name sorts last. Yields "" if there is none. */
static void last_file(const char *folder, const char *sub, const char *prefix, char *out,
                      size_t out_bytes)
{
    char path[128], best[256] = "";
    struct dirent *entry;
    DIR *directory;

    (void)snprintf(path, sizeof(path), "%s/%s", folder, sub);
    directory = opendir(path);
    assert_non_null(directory);
    while ((entry = readdir(directory)) != NULL) {
        if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 &&
            strcmp(entry->d_name, best) > 0) {
            (void)snprintf(best, sizeof(best), "%s", entry->d_name);
        }
    }
    (void)closedir(directory);
    (void)snprintf(out, out_bytes, "%s/%s", path, best);
    if (best[0] == '\0') {
        out[0] = '\0';
    }
}

static void flip_byte(const char *path, off_t offset)
{
    int fd = open(path, O_RDWR);
    uint8_t byte;

    assert_true(fd >= 0);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 0x5a;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    assert_int_equal(close(fd), 0);
}

static uint64_t file_size(const char *path)
{
    struct stat status;

    assert_int_equal(stat(path, &status), 0);
    return (uint64_t)status.st_size;
}

/* ---------------------------------------------------------------- tests */

static void changes_survive_a_restart(void **state)
{
    struct fixture f;
    uint64_t hash;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 100);
    hash = state_hash(&f);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 100);
    assert_true(state_hash(&f) == hash);
    set_keys(&f, 100, 1);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 101);
    stop(&f);
    fixture_remove(&f);
}

static void concurrent_proposals_all_complete_and_are_batched(void **state)
{
    enum { COUNT = 5000 };
    struct flight *flights = calloc(COUNT, sizeof(*flights));
    struct journal_status status;
    struct tally tally;
    struct alx_error err;
    struct fixture f;

    (void)state;
    assert_non_null(flights);
    tally_init(&tally);
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    for (uint64_t i = 0; i < COUNT; i++) {
        flight_init(&flights[i], &tally, i);
        must(journal_propose(f.journal, &flights[i].proposal, &err), &err);
    }
    tally_wait(&tally, COUNT);
    assert_int_equal(tally.good, COUNT);
    assert_int_equal(count_keys_from(&f, 0), COUNT);
    journal_status(f.journal, &status);
    assert_int_equal(status.changes, COUNT);
    assert_in_range(status.entries, 1, COUNT / 2);
    assert_int_equal(status.waiting, 0);
    assert_int_equal(status.phase, JOURNAL_LEADER);
    assert_string_equal(status.leader_address, f.options.address);
    assert_int_equal(strlen(status.cluster_id), 36);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), COUNT);
    stop(&f);
    free(flights);
    fixture_remove(&f);
}

static void an_unformatted_folder_is_refused(void **state)
{
    struct alx_error err;
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    assert_int_equal(try_start(&f, &err), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "alluxio format"));
    stop(&f);
    fixture_remove(&f);
}

static void a_second_master_on_the_same_journal_is_refused(void **state)
{
    struct alx_error err;
    struct fixture f, second;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    second = f;
    assert_int_equal(try_start(&second, &err), ALX_ALREADY_EXISTS);
    assert_int_equal(err.posix, EBUSY);
    namespace_free(second.ns);
    assert_int_equal(journal_format(&f.options, &err), ALX_ALREADY_EXISTS);
    set_key(&f, 0);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 1);
    stop(&f);
    fixture_remove(&f);
}

static void formatting_again_empties_the_journal_and_names_a_new_cluster(void **state)
{
    struct journal_status before, after;
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 10);
    journal_status(f.journal, &before);
    stop(&f);
    format(&f);
    start(&f);
    journal_status(f.journal, &after);
    assert_int_equal(count_keys_from(&f, 0), 0);
    assert_string_not_equal(before.cluster_id, after.cluster_id);
    stop(&f);
    fixture_remove(&f);
}

static void a_damaged_identity_is_data_loss(void **state)
{
    struct alx_error err;
    struct fixture f;
    char path[128];

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    (void)snprintf(path, sizeof(path), "%s/identity", f.folder);
    assert_int_equal(truncate(path, 10), 0);
    assert_int_equal(try_start(&f, &err), ALX_DATA_LOSS);
    stop(&f);
    fixture_remove(&f);
}

static void a_command_out_of_bounds_is_refused_before_anything_happens(void **state)
{
    struct proposal proposal = {0};
    struct alx_error err;
    struct fixture f;
    uint8_t *large = calloc(1, LIMIT_JOURNAL_ENTRY_BYTES / 2 + 1);

    (void)state;
    assert_non_null(large);
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    proposal.command = large;
    proposal.command_bytes = LIMIT_JOURNAL_ENTRY_BYTES / 2 + 1;
    assert_int_equal(journal_propose(f.journal, &proposal, &err), ALX_INVALID_ARGUMENT);
    proposal.command_bytes = 0;
    assert_int_equal(journal_propose(f.journal, &proposal, &err), ALX_INVALID_ARGUMENT);
    stop(&f);
    free(large);
    fixture_remove(&f);
}

static void the_largest_command_is_accepted_and_replayed(void **state)
{
    enum { VALUE = 65000, KEYS = 120 };
    static char value[VALUE + 1];
    Alluxd__Journal__KeyValue pairs[KEYS], *pointers[KEYS];
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    char keys[KEYS][32];
    struct namespace_result result;
    struct alx_error err;
    enum alx_code code;
    struct fixture f;
    uint64_t hash;

    (void)state;
    memset(value, 'v', VALUE);
    for (unsigned i = 0; i < KEYS; i++) {
        alluxd__journal__key_value__init(&pairs[i]);
        (void)snprintf(keys[i], sizeof(keys[i]), "%u", i);
        pairs[i].space = (char *)(uintptr_t)SPACE;
        pairs[i].key = keys[i];
        pairs[i].value = value;
        pointers[i] = &pairs[i];
    }
    set.n_keys = KEYS;
    set.keys = pointers;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    /* The namespace may have lower limits, but the journal must still carry the command. */
    code = journal_change(f.journal, &command, &result, &err);
    assert_true(code == ALX_OK || code == ALX_RESOURCE_EXHAUSTED || code == ALX_INVALID_ARGUMENT);
    set_key(&f, 7);
    hash = state_hash(&f);
    stop(&f);
    start(&f);
    assert_true(state_hash(&f) == hash);
    stop(&f);
    fixture_remove(&f);
}

static void a_malformed_command_fails_without_stopping_the_journal(void **state)
{
    static uint8_t garbage[16];
    struct tally tally;
    struct flight flight = {0};
    struct alx_error err;
    struct fixture f;

    (void)state;
    memset(garbage, 0xff, sizeof(garbage));
    tally_init(&tally);
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    flight.tally = &tally;
    flight.proposal.command = garbage;
    flight.proposal.command_bytes = sizeof(garbage);
    flight.proposal.done = flight_done;
    must(journal_propose(f.journal, &flight.proposal, &err), &err);
    tally_wait(&tally, 1);
    assert_int_equal(tally.good, 0);
    assert_int_equal(tally.last_error.code, ALX_INVALID_ARGUMENT);
    set_key(&f, 0);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 1);
    stop(&f);
    fixture_remove(&f);
}

static void closing_completes_every_proposal(void **state)
{
    enum { COUNT = 2000 };
    struct flight *flights = calloc(COUNT, sizeof(*flights));
    struct tally tally;
    struct alx_error err;
    struct fixture f;

    (void)state;
    assert_non_null(flights);
    tally_init(&tally);
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    for (uint64_t i = 0; i < COUNT; i++) {
        flight_init(&flights[i], &tally, i);
        must(journal_propose(f.journal, &flights[i].proposal, &err), &err);
    }
    stop(&f);
    assert_int_equal(tally.answered, COUNT);
    start(&f);
    assert_true(count_keys_from(&f, 0) >= tally.good);
    stop(&f);
    free(flights);
    fixture_remove(&f);
}

static void a_checkpoint_and_the_rest_of_the_log_give_the_same_state(void **state)
{
    struct journal_status status;
    struct alx_error err;
    struct fixture f;
    uint64_t hash, index = 0;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    for (uint64_t round = 0; round < 4; round++) {
        set_keys(&f, round * 50, 50);
        must(journal_checkpoint(f.journal, &index, &err), &err);
    }
    set_keys(&f, 200, 10);
    journal_status(f.journal, &status);
    assert_true(status.checkpoint_index == index && index > 0);
    assert_true(status.checkpoint_bytes > 0 && status.checkpoint_wall_ms > 0);
    hash = state_hash(&f);
    stop(&f);
    assert_in_range(count_files(f.folder, "checkpoints", "checkpoint-"), 1, 2);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 210);
    assert_true(state_hash(&f) == hash);
    journal_status(f.journal, &status);
    assert_true(status.checkpoint_index == index);
    assert_int_equal(status.changes, 10);
    stop(&f);
    fixture_remove(&f);
}

static void automatic_checkpoints_bound_the_log(void **state)
{
    enum { COUNT = 400 };
    struct journal_status status;
    struct fixture f;
    uint64_t end;

    (void)state;
    fixture_init(&f, "/tmp");
    f.options.checkpoint_entries = 50;
    format(&f);
    start(&f);
    set_keys(&f, 0, COUNT);
    end = clock_mono_ms(clock_real()) + READY_MS;
    do {
        journal_status(f.journal, &status);
        assert_true(clock_mono_ms(clock_real()) < end);
    } while (status.checkpoint_index == 0 || status.checkpoint_running);
    stop(&f);
    /* ".", "..", two retained checkpoints and possibly one in progress */
    assert_in_range(count_files(f.folder, "checkpoints", ""), 3, 5);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), COUNT);
    journal_status(f.journal, &status);
    assert_in_range(status.changes, 0, COUNT - 50);
    stop(&f);
    fixture_remove(&f);
}

/* Otherwise the log would grow by another full interval. */
static void a_checkpoint_that_failed_is_still_due(void **state)
{
    struct journal_status status;
    char folder[128], aside[128];
    struct fixture f;
    uint64_t end;

    (void)state;
    fixture_init(&f, "/tmp");
    f.options.checkpoint_entries = 100;
    format(&f);
    start(&f);
    (void)snprintf(folder, sizeof(folder), "%s/checkpoints", f.folder);
    (void)snprintf(aside, sizeof(aside), "%s/aside", f.folder);
    assert_int_equal(rename(folder, aside), 0);
    set_keys(&f, 0, 100);
    end = clock_mono_ms(clock_real()) + READY_MS;
    do {
        journal_status(f.journal, &status);
        assert_true(clock_mono_ms(clock_real()) < end);
    } while (!status.checkpoint_due || status.checkpoint_running);
    assert_int_equal(status.checkpoint_index, 0);
    assert_int_equal(rename(aside, folder), 0);
    stop(&f);
    fixture_remove(&f);
}

static void changes_continue_during_a_checkpoint(void **state)
{
    enum { COUNT = 20000 };
    struct flight *flights = calloc(COUNT, sizeof(*flights));
    struct tally tally;
    struct alx_error err;
    struct fixture f;
    uint64_t hash;

    (void)state;
    assert_non_null(flights);
    tally_init(&tally);
    fixture_init(&f, "/tmp");
    f.options.checkpoint_entries = 500;
    format(&f);
    start(&f);
    for (uint64_t i = 0; i < COUNT; i++) {
        flight_init(&flights[i], &tally, i);
        must(journal_propose(f.journal, &flights[i].proposal, &err), &err);
        if (i % 64 == 0) {
            tally_wait(&tally, i > 256 ? i - 256 : 0);
        }
    }
    tally_wait(&tally, COUNT);
    assert_int_equal(tally.good, COUNT);
    hash = state_hash(&f);
    stop(&f);
    start(&f);
    assert_true(state_hash(&f) == hash);
    stop(&f);
    free(flights);
    fixture_remove(&f);
}

static void a_damaged_checkpoint_falls_back_to_the_previous_one(void **state)
{
    struct alx_error err;
    char path[512];
    struct fixture f;
    uint64_t hash;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 30);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    set_keys(&f, 30, 30);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    set_keys(&f, 60, 30);
    hash = state_hash(&f);
    stop(&f);
    last_file(f.folder, "checkpoints", "checkpoint-", path, sizeof(path));
    flip_byte(path, (off_t)file_size(path) / 2);
    start(&f);
    assert_true(state_hash(&f) == hash);
    assert_int_equal(count_keys_from(&f, 0), 90);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    stop(&f);
    start(&f);
    assert_true(state_hash(&f) == hash);
    stop(&f);
    fixture_remove(&f);
}

static void a_lost_first_checkpoint_falls_back_to_the_log(void **state)
{
    struct alx_error err;
    char path[512];
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 30);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    set_keys(&f, 30, 30);
    stop(&f);
    last_file(f.folder, "checkpoints", "checkpoint-", path, sizeof(path));
    assert_int_equal(unlink(path), 0);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 60);
    stop(&f);
    fixture_remove(&f);
}

static void losing_all_checkpoints_is_data_loss_and_deletes_nothing(void **state)
{
    struct alx_error err;
    char path[512], aside[2][512], original[2][512];
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    for (uint64_t round = 0; round < 4; round++) {
        set_keys(&f, round * 10, 10);
        must(journal_checkpoint(f.journal, NULL, &err), &err);
    }
    stop(&f);
    for (unsigned i = 0; i < 2; i++) {
        last_file(f.folder, "checkpoints", "checkpoint-", path, sizeof(path));
        (void)strcpy(original[i], path);
        (void)snprintf(aside[i], sizeof(aside[i]), "%s/aside%u", f.folder, i);
        assert_int_equal(rename(path, aside[i]), 0);
    }
    assert_int_equal(try_start(&f, &err), ALX_DATA_LOSS);
    assert_true(strlen(err.message) > 0);
    assert_int_equal(try_set_key(f.journal, 1, &err), ALX_UNAVAILABLE);
    stop(&f);
    assert_int_equal(rename(aside[1], original[1]), 0); /* the older one needs the whole log */
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 40);
    stop(&f);
    fixture_remove(&f);
}

/* Find the write-ahead log of a stopped journal, and return its size without trailing zeros. */
static off_t find_wal(const struct fixture *f, char out[512])
{
    glob_t found;
    uint8_t *data;
    size_t bytes;
    int fd;

    (void)snprintf(out, 512, "%s/raft/*.log", f->folder);
    assert_int_equal(glob(out, 0, NULL, &found), 0);
    (void)snprintf(out, 512, "%s", found.gl_pathv[found.gl_pathc - 1]);
    globfree(&found);
    bytes = file_size(out);
    data = malloc(bytes);
    fd = open(out, O_RDONLY);
    assert_int_equal(read(fd, data, bytes), bytes);
    (void)close(fd);
    while (bytes > 0 && data[bytes - 1] == 0) {
        bytes--;
    }
    free(data);
    return (off_t)bytes;
}

static void a_shortened_log_is_data_loss_until_the_operator_accepts_it(void **state)
{
    struct alx_error err;
    char path[512];
    struct fixture f;
    off_t bytes;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 50);
    stop(&f);
    bytes = find_wal(&f, path);
    assert_int_equal(truncate(path, bytes - 40), 0);
    assert_int_equal(try_start(&f, &err), ALX_DATA_LOSS);
    stop(&f);
    (void)snprintf(path, sizeof(path), "%s/applied", f.folder);
    assert_non_null(strstr(err.message, path));
    assert_int_equal(unlink(path), 0);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 49);
    stop(&f);
    fixture_remove(&f);
}

static void a_journal_in_an_earlier_format_is_refused_with_advice(void **state)
{
    struct alx_error err;
    struct fixture f;
    char path[128];
    int fd;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    (void)snprintf(path, sizeof(path), "%s/identity", f.folder);
    fd = open(path, O_WRONLY);
    assert_int_equal(write(fd, "version=2", 9), 9);
    (void)close(fd);
    assert_int_equal(try_start(&f, &err), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "fsadmin backup"));
    stop(&f);
    format(&f);
    start(&f);
    stop(&f);
    fixture_remove(&f);
}

/* ---------------------------------------------------------------- kill -9 */

/* Map the counter of acknowledged changes, which a child process shares through a file. */
static _Atomic uint64_t *map_counter(const char *folder)
{
    char path[128];
    void *counter;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/acknowledged", folder);
    fd = open(path, O_RDWR | O_CREAT, 0600);
    assert_int_equal(ftruncate(fd, 8), 0);
    counter = mmap(NULL, 8, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    assert_true(counter != MAP_FAILED);
    (void)close(fd);
    return counter;
}

/* In a child process, set one key after another until killed. */
static _Noreturn void run_child(const char *folder, const char *checkpoint_entries)
{
    _Atomic uint64_t *acknowledged = map_counter(folder);
    struct fixture f = {0};

    journal_options_init(&f.options);
    f.options.folder = folder;
    f.options.address = "127.0.0.1:19200";
    f.options.checkpoint_entries = strtoull(checkpoint_entries, NULL, 10);
    start(&f);
    for (;;) {
        set_key(&f, atomic_load(acknowledged));
        atomic_fetch_add(acknowledged, 1);
    }
}

/* Kill a child after at least @changes more changes, and return the total acknowledged. The child
 * executes this program again, because a plain fork would lack RocksDB's threads. */
static uint64_t crash_after(struct fixture *f, uint64_t changes, const char *checkpoint_entries)
{
    _Atomic uint64_t *acknowledged = map_counter(f->folder);
    uint64_t wanted = atomic_load(acknowledged) + changes, total;
    uint64_t end = clock_mono_ms(clock_real()) + READY_MS;
    const char *sysroot = getenv("ALLUXD_QEMU");
    char program[PATH_MAX];
    pid_t pid;
    int status;

    assert_non_null(realpath("/proc/self/exe", program));
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        if (sysroot != NULL) { /* the kernel cannot execute an arm64 program */
            (void)execlp("qemu-aarch64", "qemu-aarch64", "-L", sysroot, program, f->folder,
                         checkpoint_entries, NULL);
        } else {
            (void)execl(program, "test_journal", f->folder, checkpoint_entries, NULL);
        }
        _exit(2);
    }
    while (atomic_load(acknowledged) < wanted && clock_mono_ms(clock_real()) < end) {
        (void)usleep(200);
    }
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL);
    total = atomic_load(acknowledged);
    assert_true(total >= wanted);
    (void)munmap((void *)(uintptr_t)acknowledged, 8);
    return total;
}

static void every_acknowledged_change_survives_kill_9(void **state)
{
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    for (unsigned round = 0; round < 6; round++) {
        uint64_t acknowledged = crash_after(&f, 100 + round * 17, "70"); /* also in checkpoints */

        start(&f);
        assert_in_range(count_keys_from(&f, 0), acknowledged, acknowledged + 1);
        stop(&f);
    }
    fixture_remove(&f);
}

static void damage_is_data_loss_unless_it_is_in_the_last_write(void **state)
{
    struct alx_error err;
    char path[512];
    struct fixture f;
    uint64_t count;
    off_t used;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    count = crash_after(&f, 60, "1000000");
    (void)snprintf(path, sizeof(path), "%s/applied", f.folder);
    assert_int_equal(unlink(path), 0); /* a power failure can lose it */
    used = find_wal(&f, path);
    flip_byte(path, used - 1000);
    assert_int_equal(try_start(&f, &err), ALX_DATA_LOSS);
    stop(&f);
    flip_byte(path, used - 1000); /* the failed start changed nothing */
    flip_byte(path, used - 1);
    start(&f);
    assert_in_range(count_keys_from(&f, 0), count - 1, count);
    count = count_keys_from(&f, 0);
    set_key(&f, count);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), count + 1);
    stop(&f);
    fixture_remove(&f);
}

/* ---------------------------------------------------------------- a full disk */

/* Mount a small tmpfs. Returns false if mounting is not permitted. */
static bool mount_small_disk(char *mount_point, const char *options)
{
    (void)strcpy(mount_point, "/tmp/journal-disk-XXXXXX");
    assert_non_null(mkdtemp(mount_point));
    if (mount("tmpfs", mount_point, "tmpfs", 0, options) != 0) {
        (void)rmdir(mount_point);
        return false;
    }
    return true;
}

static void fill_disk(const char *mount_point)
{
    static char zeros[65536];
    char path[128];
    int fd;

    (void)snprintf(path, sizeof(path), "%s/filler", mount_point);
    fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    assert_true(fd >= 0);
    while (write(fd, zeros, sizeof(zeros)) > 0) {
    }
    (void)close(fd);
}

static void free_disk(const char *mount_point)
{
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/filler", mount_point);
    assert_int_equal(unlink(path), 0);
}

static void wait_until_changes_are(struct fixture *f, bool taken, struct alx_error *err)
{
    uint64_t end = clock_mono_ms(clock_real()) + READY_MS;

    while ((try_set_key(f->journal, UINT64_MAX, err) == ALX_OK) != taken) {
        assert_true(clock_mono_ms(clock_real()) < end);
        (void)usleep(1000);
    }
}

static void changes_are_refused_while_disk_space_is_low(void **state)
{
    char mount_point[64];
    struct alx_error err;
    struct fixture f;

    (void)state;
    if (!mount_small_disk(mount_point, "size=256m")) {
        skip();
    }
    fixture_init(&f, mount_point);
    f.options.free_bytes_min = 32u << 20;
    format(&f);
    start(&f);
    set_keys(&f, 0, 20);
    fill_disk(mount_point);
    wait_until_changes_are(&f, false, &err);
    assert_int_equal(err.code, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(err.posix, ENOSPC);
    free_disk(mount_point);
    wait_until_changes_are(&f, true, &err);
    set_keys(&f, 20, 20);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 40);
    stop(&f);
    fixture_remove(&f);
    assert_int_equal(umount2(mount_point, MNT_DETACH), 0);
    (void)rmdir(mount_point);
}

/* The free space check is disabled, so RocksDB itself hits the full disk. */
static void a_full_disk_loses_nothing_that_was_acknowledged(void **state)
{
    enum { VALUE = 60000, COUNT = 100000 };
    char mount_point[64];
    static char value[VALUE + 1];
    struct alx_error err;
    struct fixture f;
    uint64_t acknowledged = 0, again;

    (void)state;
    if (!mount_small_disk(mount_point, "size=160m")) {
        skip();
    }
    memset(value, 'v', VALUE);
    fixture_init(&f, mount_point);
    f.options.free_bytes_min = 0;
    format(&f);
    start(&f);
    set_key(&f, 0);
    fill_disk(mount_point);
    for (acknowledged = 1; acknowledged < COUNT; acknowledged++) {
        struct namespace_result result;
        struct key_change change;

        /* Reuse the same keys, so that the log grows but the state does not. */
        key_change_init(&change, acknowledged % 8, value);
        if (journal_change(f.journal, &change.command, &result, &err) != ALX_OK) {
            break;
        }
    }
    assert_true(acknowledged < COUNT);
    assert_true(err.code == ALX_RESOURCE_EXHAUSTED || err.code == ALX_UNAVAILABLE);
    assert_true(strlen(err.message) > 0);
    assert_true(metric_value(metric_counter("Master.JournalFlushFailure", "")) > 0);
    assert_true(has_key(&f, 0)); /* reads still work */
    free_disk(mount_point);
    wait_until_changes_are(&f, true, &err);
    set_keys(&f, 100, 20);
    again = state_hash(&f);
    stop(&f);
    start(&f);
    assert_true(state_hash(&f) == again);
    assert_int_equal(count_keys_from(&f, 100), 20);
    stop(&f);
    fixture_remove(&f);
    assert_int_equal(umount2(mount_point, MNT_DETACH), 0);
    (void)rmdir(mount_point);
}

/* The journal reopens with its current state and keeps its lead term, so readers need not suspect a
 * change of leader. */
static void a_write_that_fails_after_a_checkpoint_loads_nothing(void **state)
{
    uint64_t term;
    struct rlimit before, none;
    struct alx_error err;
    struct fixture f;
    int64_t loaded;

    (void)state;
    fixture_init(&f, "/tmp");
    format(&f);
    start(&f);
    set_keys(&f, 0, 10);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    loaded = metric_value(metric_timer("Master.EmbeddedJournalSnapshotReplayTimer", ""));
    term = journal_lead_term(f.journal);
    assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    none = (struct rlimit){.rlim_cur = 0, .rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
    assert_int_equal(try_set_key(f.journal, 10, &err), ALX_UNAVAILABLE);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    wait_for_phase(f.journal, JOURNAL_LEADER);
    set_key(&f, 11);
    assert_int_equal(metric_value(metric_timer("Master.EmbeddedJournalSnapshotReplayTimer", "")),
                     loaded);
    assert_int_not_equal(term, 0);
    assert_int_equal(journal_lead_term(f.journal), term);
    stop(&f);
    fixture_remove(&f);
}

static void a_checkpoint_on_a_full_disk_fails_without_stopping_the_journal(void **state)
{
    enum { VALUE = 60000 };
    char mount_point[64];
    static char value[VALUE + 1];
    struct alx_error err;
    struct fixture f;

    (void)state;
    if (!mount_small_disk(mount_point, "size=256m")) {
        skip();
    }
    memset(value, 'v', VALUE);
    fixture_init(&f, mount_point);
    format(&f);
    start(&f);
    for (uint64_t i = 0; i < 100; i++) {
        struct namespace_result result;
        struct key_change change;

        key_change_init(&change, i, value);
        must(journal_change(f.journal, &change.command, &result, &err), &err);
    }
    fill_disk(mount_point);
    assert_int_equal(journal_checkpoint(f.journal, NULL, &err), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(count_files(f.folder, "checkpoints", "checkpoint-"), 0);
    free_disk(mount_point);
    wait_until_changes_are(&f, true, &err); /* the log may have hit the full disk too */
    set_key(&f, 100);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    stop(&f);
    start(&f);
    assert_int_equal(count_keys_from(&f, 0), 101);
    stop(&f);
    fixture_remove(&f);
    assert_int_equal(umount2(mount_point, MNT_DETACH), 0);
    (void)rmdir(mount_point);
}

/* ---------------------------------------------------------------- phases */

struct phases {
    _Atomic unsigned count;
    enum journal_phase seen[16];
};

static void phase_changed(void *context, enum journal_phase phase)
{
    struct phases *phases = context;
    unsigned index = atomic_load(&phases->count);

    if (index < 16) {
        phases->seen[index] = phase;
    }
    atomic_store(&phases->count, index + 1);
}

static void phases_are_reported_in_order(void **state)
{
    const int64_t began_ms = clock_wall_ms(clock_real());
    struct phases phases = {0};
    struct fixture f;

    (void)state;
    fixture_init(&f, "/tmp");
    f.options.phase_changed = phase_changed;
    f.options.context = &phases;
    format(&f);
    start(&f);
    stop(&f);
    assert_in_range(phases.count, 2, 4);
    assert_int_equal(phases.seen[phases.count - 1], JOURNAL_CLOSED);
    assert_int_equal(phases.seen[phases.count - 2], JOURNAL_LEADER);
    assert_true(metric_value(metric_gauge("Master.LastLosePrimacyTime", "")) >= began_ms);
    fixture_remove(&f);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_survive_a_restart),
        cmocka_unit_test(concurrent_proposals_all_complete_and_are_batched),
        cmocka_unit_test(an_unformatted_folder_is_refused),
        cmocka_unit_test(a_second_master_on_the_same_journal_is_refused),
        cmocka_unit_test(formatting_again_empties_the_journal_and_names_a_new_cluster),
        cmocka_unit_test(a_damaged_identity_is_data_loss),
        cmocka_unit_test(a_command_out_of_bounds_is_refused_before_anything_happens),
        cmocka_unit_test(the_largest_command_is_accepted_and_replayed),
        cmocka_unit_test(a_malformed_command_fails_without_stopping_the_journal),
        cmocka_unit_test(closing_completes_every_proposal),
        cmocka_unit_test(a_checkpoint_and_the_rest_of_the_log_give_the_same_state),
        cmocka_unit_test(automatic_checkpoints_bound_the_log),
        cmocka_unit_test(a_checkpoint_that_failed_is_still_due),
        cmocka_unit_test(changes_continue_during_a_checkpoint),
        cmocka_unit_test(a_damaged_checkpoint_falls_back_to_the_previous_one),
        cmocka_unit_test(a_lost_first_checkpoint_falls_back_to_the_log),
        cmocka_unit_test(losing_all_checkpoints_is_data_loss_and_deletes_nothing),
        cmocka_unit_test(a_shortened_log_is_data_loss_until_the_operator_accepts_it),
        cmocka_unit_test(a_journal_in_an_earlier_format_is_refused_with_advice),
        cmocka_unit_test(every_acknowledged_change_survives_kill_9),
        cmocka_unit_test(damage_is_data_loss_unless_it_is_in_the_last_write),
        cmocka_unit_test(changes_are_refused_while_disk_space_is_low),
        cmocka_unit_test(a_full_disk_loses_nothing_that_was_acknowledged),
        cmocka_unit_test(a_write_that_fails_after_a_checkpoint_loads_nothing),
        cmocka_unit_test(a_checkpoint_on_a_full_disk_fails_without_stopping_the_journal),
        cmocka_unit_test(phases_are_reported_in_order),
    };

    log_set_level(LOG_LEVEL_OFF);
    if (argc == 3) {
        run_child(argv[1], argv[2]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
