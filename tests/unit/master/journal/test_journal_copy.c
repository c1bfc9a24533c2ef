/* Exporting, importing, dumping and rescuing a journal's state. */
#include "namespace_fixture.h"

#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "master/journal/disk/checkpoint.h"
#include "master/journal/journal.h"
#include "master/journal/journal_dump.h"

#define READY_MS 60000u
#define MANY 40000u /* enough files for several import pieces */

struct fixture {
    char folder[64];
    char state[64]; /* folder for checkpoint files */
    struct journal_options options;
    struct namespace *ns;
    struct journal *journal;
};

static void must(enum alx_code code, const struct alx_error *err)
{
    if (code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)code), err->message);
    }
}

/* Open a namespace on the test group's metastore, which outlives the namespace. */
static enum alx_code open_namespace(struct fixture *f, struct namespace **out,
                                    struct alx_error *err)
{
    struct metastore_rocks_options rocks;
    struct namespace_options options = {.rocks = fixture_folder[0] == '\0' ? NULL : &rocks};
    char folder[96];

    (void)snprintf(folder, sizeof(folder), "%s/metastore", f->folder);
    rocks = fixture_rocks(folder);
    return namespace_new(&options, out, err);
}

static enum alx_code rescue(struct fixture *f, char *copy, struct alx_error *err)
{
    struct namespace *ns = NULL;
    enum alx_code code = open_namespace(f, &ns, err);

    if (code == ALX_OK) {
        code = journal_rescue(&f->options, ns, copy, err);
    }
    namespace_free(ns);
    return code;
}

static void start(struct fixture *f)
{
    struct alx_error err;

    must(open_namespace(f, &f->ns, &err), &err);
    must(journal_open(&f->options, f->ns, &f->journal, &err), &err);
    do {
        must(journal_wait_ready(f->journal, READY_MS, &err), &err);
    } while (journal_phase(f->journal) != JOURNAL_LEADER);
}

static void stop(struct fixture *f)
{
    journal_close(f->journal);
    namespace_free(f->ns);
    f->journal = NULL;
    f->ns = NULL;
}

static void fixture_init(struct fixture *f)
{
    struct alx_error err;

    memset(f, 0, sizeof(*f));
    (void)snprintf(f->folder, sizeof(f->folder), "/tmp/journal-XXXXXX");
    assert_non_null(mkdtemp(f->folder));
    (void)snprintf(f->state, sizeof(f->state), "/tmp/state-XXXXXX");
    assert_non_null(mkdtemp(f->state));
    journal_options_init(&f->options);
    f->options.folder = f->folder;
    f->options.address = "127.0.0.1:19200";
    f->options.free_bytes_min = 1;
    must(journal_format(&f->options, &err), &err);
    start(f);
}

static void fixture_end(struct fixture *f)
{
    char command[160];

    if (f->journal != NULL) {
        stop(f);
    }
    (void)snprintf(command, sizeof(command), "rm -rf %s %s", f->folder, f->state);
    assert_int_equal(system(command), 0);
}

/* Write a checkpoint of a namespace with a root and @files files. Returns an open descriptor. */
static int state_of(struct fixture *f, unsigned files, uint64_t *out_next_container)
{
    struct namespace *ns = fixture_namespace(NULL);
    char name[CHECKPOINT_NAME_BYTES], path[160];
    struct checkpoint checkpoint;
    struct alx_error err;
    int fd;

    for (unsigned i = 0; i < files; i++) {
        (void)snprintf(name, sizeof(name), "file-%06u", i);
        (void)make_file(ns, INODE_ROOT_ID, name);
    }
    *out_next_container = namespace_allocate(ns, 1);
    must(checkpoint_write(f->state, ns, 7, &checkpoint, &err), &err);
    namespace_free(ns);
    checkpoint_name(7, name);
    (void)snprintf(path, sizeof(path), "%s/%s", f->state, name);
    fd = open(path, O_RDWR);
    assert_true(fd >= 0);
    return fd;
}

static uint64_t files_in(struct fixture *f)
{
    struct namespace_counts counts;

    namespace_rdlock(f->ns);
    namespace_counts(f->ns, &counts);
    namespace_rdunlock(f->ns);
    return counts.files;
}

static uint64_t hash_of(struct fixture *f)
{
    uint64_t hash;

    namespace_rdlock(f->ns);
    hash = namespace_hash(f->ns);
    namespace_rdunlock(f->ns);
    return hash;
}

static enum alx_code try_set_key(struct fixture *f, const char *value, struct alx_error *err)
{
    Alluxd__Journal__KeyValue pair = ALLUXD__JOURNAL__KEY_VALUE__INIT, *pairs[] = {&pair};
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;

    pair.space = (char *)(uintptr_t) "test";
    pair.key = (char *)(uintptr_t) "key";
    pair.value = (char *)(uintptr_t)value;
    set.n_keys = 1;
    set.keys = pairs;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    return journal_change(f->journal, &command, NULL, err);
}

/* ---------------------------------------------------------------- import and export */

static void an_import_survives_a_restart(void **state)
{
    struct fixture f;
    struct alx_error err;
    uint64_t next, hash;
    int fd;

    (void)state;
    fixture_init(&f);
    fd = state_of(&f, MANY, &next);
    must(journal_import(f.journal, fd, &err), &err);
    (void)close(fd);
    assert_int_equal(files_in(&f), MANY);
    /* New files must not reuse the ids of blocks that workers cached after the export. */
    assert_true(namespace_allocate(f.ns, 1) > next + 1000000);
    hash = hash_of(&f);
    for (unsigned restart = 0; restart < 2; restart++) {
        stop(&f);
        start(&f); /* from the log, then from a checkpoint */
        assert_int_equal(files_in(&f), MANY);
        assert_true(hash_of(&f) == hash);
        must(journal_checkpoint(f.journal, NULL, &err), &err);
    }
    fixture_end(&f);
}

static void an_import_does_not_replace_an_existing_namespace(void **state)
{
    struct fixture f;
    struct alx_error err;
    uint64_t next;
    int fd;

    (void)state;
    fixture_init(&f);
    fd = state_of(&f, 10, &next);
    must(journal_import(f.journal, fd, &err), &err);
    assert_int_equal(journal_import(f.journal, fd, &err), ALX_FAILED_PRECONDITION);
    assert_int_equal(files_in(&f), 10);
    (void)close(fd);
    fixture_end(&f);
}

static enum alx_code propose_first_piece(struct fixture *f, int fd, struct alx_error *err)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__ImportPiece piece = ALLUXD__JOURNAL__IMPORT_PIECE__INIT;
    Alluxd__Journal__CheckpointManifest whole = ALLUXD__JOURNAL__CHECKPOINT_MANIFEST__INIT;
    struct checkpoint checkpoint;
    uint8_t data[1000];

    must(checkpoint_peek(fd, &checkpoint, err), err);
    assert_int_equal(pread(fd, data, sizeof(data), 0), sizeof(data));
    whole.has_applied_index = whole.has_bytes = whole.has_crc32c = 1;
    whole.applied_index = checkpoint.applied_index;
    whole.bytes = checkpoint.bytes;
    whole.crc32c = checkpoint.crc;
    piece.has_offset = piece.has_data = 1;
    piece.data = (ProtobufCBinaryData){.len = sizeof(data), .data = data};
    piece.whole = &whole;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_IMPORT_PIECE;
    command.import_piece = &piece;
    return journal_change(f->journal, &command, NULL, err);
}

/* This happens when the leader dies during an import. */
static void an_interrupted_import_can_be_restarted_or_abandoned(void **state)
{
    struct fixture f;
    struct alx_error err;
    uint64_t next;
    int fd;

    (void)state;
    fixture_init(&f);
    fd = state_of(&f, 1000, &next);
    must(propose_first_piece(&f, fd, &err), &err);
    stop(&f);
    start(&f);
    assert_true(namespace_is_empty(f.ns));
    must(try_set_key(&f, "gives it up", &err), &err);
    /* no checkpoint is taken during an import */
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    must(propose_first_piece(&f, fd, &err), &err);
    must(journal_import(f.journal, fd, &err), &err);
    assert_int_equal(files_in(&f), 1000);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    (void)close(fd);
    fixture_end(&f);
}

/* Damage is detected before anything is imported. */
static void a_damaged_checkpoint_is_detected(void **state)
{
    struct checkpoint checkpoint, truncated;
    struct fixture f;
    struct alx_error err;
    uint64_t next;
    char byte;
    int fd;

    (void)state;
    fixture_init(&f);
    fd = state_of(&f, 1000, &next);
    must(checkpoint_peek(fd, &checkpoint, &err), &err);
    assert_int_equal(pread(fd, &byte, 1, 5000), 1);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, 5000), 1);
    assert_int_equal(checkpoint_verify(f.state, &checkpoint, NULL, &err), ALX_DATA_LOSS);
    byte ^= 1;
    assert_int_equal(pwrite(fd, &byte, 1, 5000), 1);
    must(checkpoint_verify(f.state, &checkpoint, NULL, &err), &err);
    for (off_t less = 1; less < (off_t)checkpoint.bytes; less = 2 * less + 1) {
        assert_int_equal(ftruncate(fd, (off_t)checkpoint.bytes - less), 0);
        /* The last bytes of the truncated file may look like a valid trailer. */
        assert_true(checkpoint_peek(fd, &truncated, &err) == ALX_DATA_LOSS ||
                    checkpoint_verify(f.state, &truncated, NULL, &err) == ALX_DATA_LOSS);
    }
    (void)close(fd);
    fixture_end(&f);
}

static void an_export_can_be_imported(void **state)
{
    struct fixture from, to;
    struct checkpoint checkpoint;
    struct alx_error err;
    uint64_t next;
    int fd;

    (void)state;
    fixture_init(&from);
    fixture_init(&to);
    fd = state_of(&from, 500, &next);
    must(journal_import(from.journal, fd, &err), &err);
    (void)close(fd);
    must(try_set_key(&from, "a change after it", &err), &err);
    must(journal_export(from.journal, &checkpoint, &fd, &err), &err);
    fixture_end(&from); /* the descriptor is enough */
    must(journal_import(to.journal, fd, &err), &err);
    (void)close(fd);
    assert_int_equal(files_in(&to), 500);
    namespace_rdlock(to.ns);
    assert_string_equal(namespace_key(to.ns, "test", "key"), "a change after it");
    namespace_rdunlock(to.ns);
    fixture_end(&to);
}

/* ---------------------------------------------------------------- dump */

struct lines {
    char *text;
    size_t bytes;
    unsigned inodes, commands;
    uint64_t last_index;
};

static void count_lines(struct lines *lines)
{
    for (char *line = strtok(lines->text, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        json_t *json = json_loads(line, 0, NULL);

        assert_non_null(json);
        lines->inodes += json_object_get(json, "inode") != NULL;
        lines->commands += json_object_get(json, "command") != NULL;
        if (json_object_get(json, "index") != NULL) {
            lines->last_index = (uint64_t)json_integer_value(json_object_get(json, "index"));
        }
        json_decref(json);
    }
    free(lines->text);
}

static enum alx_code dump(const struct fixture *f, uint64_t first, struct lines *out,
                          struct alx_error *err)
{
    struct journal_dump_options options = {
        .folder = f->folder, .first_index = first, .last_index = UINT64_MAX};
    enum alx_code code;

    *out = (struct lines){0};
    options.out = open_memstream(&out->text, &out->bytes);
    assert_non_null(options.out);
    code = journal_dump(&options, err);
    assert_int_equal(fclose(options.out), 0);
    count_lines(out);
    return code;
}

static void a_stopped_journal_is_dumped_as_json(void **state)
{
    struct fixture f;
    struct lines lines;
    struct alx_error err;
    uint64_t next;
    int fd;

    (void)state;
    fixture_init(&f);
    fd = state_of(&f, 100, &next);
    must(journal_import(f.journal, fd, &err), &err);
    (void)close(fd);
    must(journal_checkpoint(f.journal, NULL, &err), &err);
    must(try_set_key(&f, "\xff no UTF-8", &err), &err);
    assert_int_equal(dump(&f, 0, &lines, &err), ALX_ALREADY_EXISTS); /* the journal is running */
    stop(&f);
    must(dump(&f, 0, &lines, &err), &err);
    assert_int_equal(lines.inodes, 101);
    assert_true(lines.commands >= 1);
    must(dump(&f, lines.last_index, &lines, &err), &err);
    assert_int_equal(lines.inodes, 0);
    assert_int_equal(lines.commands, 1);
    fixture_end(&f);
}

static void a_damaged_journal_is_dumped_up_to_the_damage(void **state)
{
    struct fixture f;
    struct lines lines;
    struct alx_error err;
    char pattern[96], byte;
    glob_t found;
    int fd;

    (void)state;
    fixture_init(&f);
    for (unsigned i = 0; i < 50; i++) {
        must(try_set_key(&f, "value", &err), &err);
    }
    stop(&f);
    must(dump(&f, 0, &lines, &err), &err);
    assert_int_equal(lines.commands, 50);
    (void)snprintf(pattern, sizeof(pattern), "%s/raft/*.log", f.folder);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    fd = open(found.gl_pathv[0], O_RDWR);
    globfree(&found);
    assert_int_equal(pread(fd, &byte, 1, lseek(fd, -2000, SEEK_END)), 1);
    byte ^= 1;
    assert_int_equal(write(fd, &byte, 1), 1);
    (void)close(fd);
    assert_int_equal(dump(&f, 0, &lines, &err), ALX_DATA_LOSS);
    assert_non_null(strstr(err.message, "are missing"));
    assert_in_range(lines.commands, 1, 49);
    fixture_end(&f);
}

/* ---------------------------------------------------------------- rescue */

static const char *const three[] = {"127.0.0.1:19200", "127.0.0.1:19201", "127.0.0.1:19202"};

static void a_journal_that_was_never_filled_is_not_rescued(void **state)
{
    struct journal_end end;
    struct fixture f;
    struct alx_error err;
    char copy[PATH_MAX];

    (void)state;
    fixture_init(&f);
    stop(&f);
    f.options.members = three;
    f.options.member_count = 3;
    must(journal_format(&f.options, &err), &err);
    assert_int_equal(journal_find_end(f.folder, &end, &err), ALX_FAILED_PRECONDITION);
    assert_int_equal(rescue(&f, copy, &err), ALX_FAILED_PRECONDITION);
    fixture_end(&f);
}

static void a_rescued_master_has_all_its_changes_and_a_new_cluster(void **state)
{
    struct journal_status before, after;
    struct journal_end end;
    struct fixture f;
    struct alx_error err;
    char copy[PATH_MAX];
    uint64_t hash, index;

    (void)state;
    fixture_init(&f);
    must(try_set_key(&f, "kept", &err), &err);
    hash = hash_of(&f);
    must(journal_checkpoint(f.journal, &index, &err), &err);
    journal_status(f.journal, &before);
    assert_int_equal(rescue(&f, copy, &err), ALX_ALREADY_EXISTS); /* the journal is running */
    stop(&f);
    must(journal_find_end(f.folder, &end, &err), &err);
    assert_int_equal(end.index, index);
    assert_int_equal(end.term, before.term);
    must(rescue(&f, copy, &err), &err);
    assert_int_equal(access(copy, F_OK), 0);
    start(&f);
    journal_status(f.journal, &after);
    assert_string_not_equal(before.cluster_id, after.cluster_id);
    assert_true(hash_of(&f) == hash);
    fixture_end(&f);
}

static void make_state_file(const struct fixture *f, uint64_t index, off_t bytes)
{
    char name[CHECKPOINT_NAME_BYTES], path[160];

    checkpoint_name(index, name);
    (void)snprintf(path, sizeof(path), "%s/%s", f->state, name);
    int fd = open(path, O_WRONLY | O_CREAT, 0600);
    assert_true(fd >= 0);
    assert_int_equal(posix_fallocate(fd, 0, bytes), 0);
    assert_int_equal(close(fd), 0);
}

static off_t bytes_of(const struct fixture *f, const char *name)
{
    struct stat status;
    char path[160];

    (void)snprintf(path, sizeof(path), "%s/%s", f->state, name);
    return stat(path, &status) == 0 ? status.st_size : -1;
}

static void removing_old_checkpoints_spares_links_and_open_files(void **state)
{
    const off_t bytes = 9 << 20; /* large enough to be removed in several steps */
    _Atomic bool hurry = false;
    char name[6][CHECKPOINT_NAME_BYTES], from[160], to[160];
    struct fixture f;
    struct stat status;
    int reading;

    (void)state;
    fixture_init(&f);
    for (uint64_t i = 1; i <= 5; i++) {
        checkpoint_name(i, name[i]);
        make_state_file(&f, i, bytes);
    }
    (void)snprintf(from, sizeof(from), "%s/%s", f.state, name[1]);
    (void)snprintf(to, sizeof(to), "%s/linked", f.state);
    assert_int_equal(link(from, to), 0);
    (void)snprintf(from, sizeof(from), "%s/%s", f.state, name[2]);
    reading = open(from, O_RDONLY); /* as a backup does */
    assert_true(reading >= 0);
    checkpoint_clean(f.state, 5, &hurry);
    assert_int_equal(bytes_of(&f, name[1]), -1);
    assert_int_equal(bytes_of(&f, "linked"), bytes);
    assert_int_equal(bytes_of(&f, name[2]), -1);
    assert_int_equal(fstat(reading, &status), 0);
    assert_int_equal(status.st_size, bytes);
    assert_int_equal(close(reading), 0);
    assert_int_equal(bytes_of(&f, name[3]), -1);
    assert_int_equal(bytes_of(&f, name[4]), bytes); /* the previous checkpoint is kept */
    assert_int_equal(bytes_of(&f, name[5]), bytes);
    fixture_end(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_import_survives_a_restart),
        cmocka_unit_test(an_import_does_not_replace_an_existing_namespace),
        cmocka_unit_test(an_interrupted_import_can_be_restarted_or_abandoned),
        cmocka_unit_test(a_damaged_checkpoint_is_detected),
        cmocka_unit_test(an_export_can_be_imported),
        cmocka_unit_test(a_stopped_journal_is_dumped_as_json),
        cmocka_unit_test(a_damaged_journal_is_dumped_up_to_the_damage),
        cmocka_unit_test(a_journal_that_was_never_filled_is_not_rescued),
        cmocka_unit_test(a_rescued_master_has_all_its_changes_and_a_new_cluster),
        cmocka_unit_test(removing_old_checkpoints_spares_links_and_open_files),
    };

    return cmocka_run_group_tests_name("HEAP", tests, NULL, NULL) +
           cmocka_run_group_tests_name("ROCKS", tests, fixture_on_disk, fixture_off_disk);
}
