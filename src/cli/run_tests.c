/* `alluxio runTests` and `runTest`: smoke test of a new cluster. Write a file with each write type
 * and read it back with each read type. */
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "common/base/path.h"

#define CONTENT_BYTES (1u << 20)
#define TEST_DIR "/default_tests_files"

static const struct {
    const char *name;
    enum alx_read_type type;
} read_types[] = {{"CACHE_PROMOTE", ALX_READ_CACHE_PROMOTE},
                  {"CACHE", ALX_READ_CACHE},
                  {"NO_CACHE", ALX_READ_NO_CACHE}};
static const struct {
    const char *name;
    enum alx_write_type type;
} write_types[] = {{"MUST_CACHE", ALX_WRITE_MUST_CACHE},
                   {"CACHE_THROUGH", ALX_WRITE_CACHE_THROUGH},
                   {"THROUGH", ALX_WRITE_THROUGH},
                   {"ASYNC_THROUGH", ALX_WRITE_ASYNC_THROUGH}};
/* The two operations use different APIs of Alluxio's Java client. Here they are identical. */
static const char *const operations[] = {"BASIC", "BASIC_NON_BYTE_BUFFER"};

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

struct tests {
    struct alx_fs *fs;
    const char *directory, *operation, *read_type, *write_type; /* NULL: all */
    uint8_t *content;
    size_t failed;
};

static enum alx_code write_file(const struct tests *tests, const char *path,
                                enum alx_write_type type, struct alx_error *err)
{
    struct alx_create_options options = {.write_type = type, .recursive = true, .overwrite = true};
    struct alx_file *file;
    struct alx_error ignored; /* the first error is returned */
    enum alx_code code = alx_file_create(tests->fs, path, &options, &file, err);

    if (code != ALX_OK) {
        return code;
    }
    code = alx_file_write(file, tests->content, CONTENT_BYTES, err);
    if (code != ALX_OK) {
        (void)!alx_file_close(file, &ignored);
        return code;
    }
    return alx_file_close(file, err);
}

static enum alx_code read_file(const struct tests *tests, const char *path, enum alx_read_type type,
                               struct alx_error *err)
{
    uint8_t *data = malloc(CONTENT_BYTES);
    struct alx_file *file = NULL;
    struct alx_error ignored; /* nothing was written */
    size_t done = 0, bytes = 1;
    enum alx_code code = data == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                                      : alx_file_open(tests->fs, path, NULL, type, &file, err);

    while (code == ALX_OK && bytes > 0 && done < CONTENT_BYTES) {
        code = alx_file_pread(file, data + done, CONTENT_BYTES - done, done, &bytes, err);
        done += code == ALX_OK ? bytes : 0;
    }
    if (code == ALX_OK && (done < CONTENT_BYTES || memcmp(data, tests->content, done) != 0)) {
        code = alx_fail(err, ALX_DATA_LOSS, "%s does not have the content that was written", path);
    }
    if (file != NULL) {
        (void)!alx_file_close(file, &ignored);
    }
    free(data);
    return code;
}

static void run_one(struct tests *tests, const char *operation, size_t read, size_t write)
{
    char path[PATH_BUFFER_BYTES + 64];
    struct alx_error err;

    printf("runTest --operation %s --readType %s --writeType %s\n", operation,
           read_types[read].name, write_types[write].name);
    (void)snprintf(path, sizeof(path), "%s/%s_%s_%s", tests->directory, operation,
                   read_types[read].name, write_types[write].name);
    if (write_file(tests, path, write_types[write].type, &err) == ALX_OK &&
        read_file(tests, path, read_types[read].type, &err) == ALX_OK) {
        printf("Passed the test!\n");
    } else {
        printf("%s\nFailed the test!\n", err.message);
        tests->failed++;
    }
    (void)fflush(stdout); /* a test may take a while */
}

static bool is_wanted(const char *wanted, const char *name)
{
    return wanted == NULL || strcasecmp(wanted, name) == 0;
}

/* Run the selected tests and return their number. */
static size_t run_wanted(struct tests *tests)
{
    size_t count = 0;

    for (size_t r = 0; r < COUNT(read_types); r++) {
        for (size_t w = 0; w < COUNT(write_types); w++) {
            for (size_t o = 0; o < COUNT(operations); o++) {
                if (is_wanted(tests->operation, operations[o]) &&
                    is_wanted(tests->read_type, read_types[r].name) &&
                    is_wanted(tests->write_type, write_types[w].name)) {
                    run_one(tests, operations[o], r, w);
                    count++;
                }
            }
        }
    }
    return count;
}

int cli_run_tests(struct cli *cli, int argc, char **argv)
{
    static const struct option options[] = {{"directory", required_argument, NULL, 'd'},
                                            {"operation", required_argument, NULL, 'o'},
                                            {"readType", required_argument, NULL, 'r'},
                                            {"writeType", required_argument, NULL, 'w'},
                                            {NULL, 0, NULL, 0}};
    struct tests tests = {.directory = TEST_DIR};
    size_t count;

    for (int option; (option = cli_option(argc, argv, "", options)) != -1;) {
        if (option == '?') {
            return 1;
        }
        *(option == 'd'   ? &tests.directory
          : option == 'o' ? &tests.operation
          : option == 'r' ? &tests.read_type
                          : &tests.write_type) = optarg;
    }
    if (!cli_check_arguments(cli, argc - optind, 0, 0) || cli_fs(cli) == NULL) {
        return 1;
    }
    tests.fs = cli->fs;
    tests.content = malloc(CONTENT_BYTES);
    if (tests.content == NULL) {
        printf("out of memory\n");
        return 1;
    }
    for (size_t i = 0; i < CONTENT_BYTES; i++) {
        tests.content[i] = (uint8_t)(i * 31 + (i >> 8)); /* adjacent pages differ */
    }
    count = run_wanted(&tests);
    free(tests.content);
    if (count == 0) {
        printf("There is no such test. Usage: alluxio %s\n", cli->command->usage);
    }
    return count == 0 || tests.failed > 0 ? 1 : 0;
}
