/* In the public API zero means "default" or "unchanged", and NULL options mean all defaults.
 * Options may come from a program that was built with an older or a newer header. */
#include "alluxd/jobs.h"
#include "client_fixture.h"

static struct alx_status *get_status(const struct fixture *fixture, const char *path,
                                     int64_t sync_interval_ms)
{
    struct alx_status *status = NULL;
    struct alx_error err;

    assert_ok(alx_fs_get_status(fixture->fs, path, sync_interval_ms, &status, &err), err);
    return status;
}

static uint32_t get_mode(const struct fixture *fixture, const char *path)
{
    struct alx_status *status = get_status(fixture, path, ALX_SYNC_NEVER);
    uint32_t mode = status->mode;

    alx_status_free(status);
    return mode;
}

static void only_the_attributes_that_are_set_are_sent(void **state)
{
    static const struct {
        struct alx_attributes attributes;
        const char *sent; /* mode: the owner's digit; action: 0 is delete, 1 is free */
    } cases[] = {
        {{.pinned = 1}, "pinned=1 "},
        {{.mask = ALX_SET_PINNED}, "pinned=0 "},
        {{.mode = 0640}, "mode=6 "},
        {{.mask = ALX_SET_MODE}, "mode=0 "},
        {{.owner = "bob"}, ""},
        {{.ttl_ms = 5}, "ttl=5 action=1 "},
        {{.mask = ALX_SET_TTL, .ttl_action = ALX_TTL_DELETE}, "ttl=0 action=0 "},
        {{.replication_min = 2}, "min=2 "},
        {{.mask = ALX_SET_REPLICATION_MAX}, "max=0 "},
        {{.sync_next = 1}, "loaded=0 "},
    };
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_status *before, *after;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 1, 1);
    before = get_status(&fixture, "/f", ALX_SYNC_NEVER);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct fake_counts counts;

        assert_ok(alx_fs_set_attributes(fixture.fs, "/f", &cases[i].attributes, &err), err);
        counts = fake_cluster_counts(fixture.cluster);
        assert_string_equal(counts.attributes, cases[i].sent);
    }
    after = get_status(&fixture, "/f", ALX_SYNC_NEVER);
    assert_int_not_equal(after->modification_time_ns, 0);
    assert_int_equal(after->modification_time_ns, before->modification_time_ns);
    alx_status_free(after);
    alx_status_free(before);
    fixture_stop(&fixture);
}

static void invalid_attributes_are_refused(void **state)
{
    static const char *const media[] = {"SSD"};
    static const struct alx_attributes cases[] = {
        {.mode = UINT32_MAX},
        {.mask = 1u << 20},
        {.ttl_action = ALX_TTL_FREE},
        {.ttl_ms = 1, .ttl_action = (enum alx_ttl_action)9},
        {.pinned_media = media, .pinned_media_count = 1},
    };
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(alx_fs_set_attributes(fixture.fs, "/", &cases[i], &err),
                         ALX_INVALID_ARGUMENT);
    }
    assert_int_equal(
        alx_fs_mkdir(fixture.fs, "/d", &(struct alx_mkdir_options){.mode = 010000}, NULL, &err),
        ALX_INVALID_ARGUMENT);
    fixture_stop(&fixture);
}

static bool count_entry(void *context, const struct alx_status *status)
{
    (void)status;
    ++*(unsigned *)context;
    return true;
}

static void null_and_zeroed_options_are_the_defaults(void **state)
{
    const struct alx_create_options *const creates[] = {
        NULL, &(struct alx_create_options){0}, &(struct alx_create_options){.has_mode = true}};
    const struct alx_mkdir_options *const mkdirs[] = {
        NULL, &(struct alx_mkdir_options){0}, &(struct alx_mkdir_options){.has_mode = true}};
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_file *file = NULL;
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        unsigned entries = 0;

        assert_ok(alx_fs_mkdir(fixture.fs, "/d", mkdirs[i], NULL, &err), err);
        assert_int_equal(get_mode(&fixture, "/d"), i < 2 ? 0755 : 0);
        assert_ok(alx_file_create(fixture.fs, "/f", creates[i], &file, &err), err);
        assert_ok(alx_file_close(file, &err), err);
        assert_ok(alx_fs_set_attributes(fixture.fs, "/f", NULL, &err), err);
        assert_int_equal(get_mode(&fixture, "/f"), i < 2 ? 0644 : 0);
        assert_ok(alx_fs_list(fixture.fs, "/", NULL, count_entry, &entries, &err), err);
        assert_int_equal(entries, 2);
        assert_ok(alx_fs_delete(fixture.fs, "/f", NULL, &err), err);
        assert_ok(alx_fs_delete(fixture.fs, "/d", NULL, &err), err);
    }
    fixture_stop(&fixture);
}

static void options_of_other_versions_are_accepted(void **state)
{
    enum { OURS = sizeof(struct alx_mkdir_options) };
    static const struct {
        size_t size;
        uint64_t unknown_option;
        enum alx_code code;
        uint32_t mode;
    } cases[] = {
        {0, 1, ALX_OK, 0700},
        {OURS, 1, ALX_OK, 0700},
        {sizeof(size_t), 1, ALX_OK, 0755}, /* older: it has no mode */
        {offsetof(struct alx_mkdir_options, owner), 1, ALX_OK, 0700},
        {OURS + 8, 0, ALX_OK, 0700},
        {OURS + 8, 1ull << 63, ALX_UNIMPLEMENTED},
        {OURS - 1, 0, ALX_INVALID_ARGUMENT},
        {4096 + 8, 0, ALX_INVALID_ARGUMENT},
    };
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct {
            struct alx_mkdir_options known;
            uint64_t unknown_option;
        } newer = {{.size = cases[i].size, .mode = 0700}, cases[i].unknown_option};

        assert_int_equal(alx_fs_mkdir(fixture.fs, "/d", &newer.known, NULL, &err), cases[i].code);
        if (cases[i].code == ALX_OK) {
            assert_int_equal(get_mode(&fixture, "/d"), cases[i].mode);
            assert_ok(alx_fs_delete(fixture.fs, "/d", NULL, &err), err);
        }
    }
    fixture_stop(&fixture);
}

static void assert_too_new(enum alx_code code, const struct alx_error *err)
{
    assert_int_equal(code, ALX_UNIMPLEMENTED);
    assert_non_null(strstr(err->message, "newer liballuxd"));
}

static void every_call_refuses_options_that_it_does_not_know(void **state)
{
    const size_t words[32] = {sizeof(words), [31] = 1};
    const void *newer = words;
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_fs *fs = fixture.fs;
    struct alx_file *file;
    struct alx_error err;
    int64_t id;
    bool is_new;

    (void)state;
    assert_too_new(alx_fs_list(fs, "/", newer, count_entry, NULL, &err), &err);
    assert_too_new(alx_fs_make_link(fs, "target", "/f", newer, NULL, &err), &err);
    assert_too_new(alx_fs_delete(fs, "/f", newer, &err), &err);
    assert_too_new(alx_fs_set_attributes(fs, "/f", newer, &err), &err);
    assert_too_new(alx_fs_set_acl(fs, "/f", newer, &err), &err);
    assert_too_new(alx_fs_mount(fs, "/f", "/ufs", newer, &err), &err);
    assert_too_new(alx_fs_update_mount(fs, "/f", newer, &err), &err);
    assert_too_new(alx_file_create(fs, "/f", newer, &file, &err), &err);
    assert_too_new(alx_job_load(fs, "/f", newer, &id, &is_new, &err), &err);
    assert_too_new(alx_job_copy(fs, "/f", "/g", newer, &id, &err), &err);
    assert_too_new(alx_job_move(fs, "/f", "/g", newer, &id, &err), &err);
    fixture_stop(&fixture);
}

static void a_result_reports_which_fields_it_has(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_status *status = get_status(&fixture, "/", ALX_SYNC_NEVER);
    const struct alx_status older = {.size = offsetof(struct alx_status, xattr_count)};

    (void)state;
    assert_true(ALX_HAS_FIELD(status, xattr_count));
    assert_true(ALX_HAS_FIELD(&older, xattr_values));
    assert_false(ALX_HAS_FIELD(&older, xattr_count));
    alx_status_free(status);
    fixture_stop(&fixture);
}

static void a_sync_interval_of_zero_is_the_default(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_status *status;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 1, 1);
    fake_cluster_change_ufs(fixture.cluster, "/f", 2, 2);
    status = get_status(&fixture, "/f", 0);
    assert_int_equal(status->length_bytes, 1);
    alx_status_free(status);
    status = get_status(&fixture, "/f", ALX_SYNC_ALWAYS);
    assert_int_equal(status->length_bytes, 2);
    alx_status_free(status);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_attributes_that_are_set_are_sent),
        cmocka_unit_test(invalid_attributes_are_refused),
        cmocka_unit_test(null_and_zeroed_options_are_the_defaults),
        cmocka_unit_test(options_of_other_versions_are_accepted),
        cmocka_unit_test(every_call_refuses_options_that_it_does_not_know),
        cmocka_unit_test(a_result_reports_which_fields_it_has),
        cmocka_unit_test(a_sync_interval_of_zero_is_the_default),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
