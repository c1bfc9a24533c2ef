/* `alluxio fs` commands on file contents: cat, head, tail, checksum, touch. */
#include <getopt.h>
#include <string.h>

#include <openssl/evp.h>

#include "cli/cli.h"
#include "common/base/path.h"

#define HEAD_BYTES 1024

/* --- cat, head, tail, checksum: ranges of one file --- */

static bool write_out(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    FILE *out = context;

    if (fwrite(data, 1, bytes, out) != bytes) {
        (void)alx_from_errno(err, errno, "writing to standard output");
        return false;
    }
    return true;
}

/* Return the status of the file at @path. Print an error and return NULL if it is not a file. */
static struct alx_status *file_status(struct cli *cli, const char *path)
{
    struct alx_status *status = cli_get_status(cli, path);

    if (status != NULL && status->folder) {
        printf("Path \"%s\" must be a file.\n", path);
        alx_status_free(status);
        return NULL;
    }
    return status;
}

struct range {
    enum { RANGE_ALL, RANGE_HEAD, RANGE_TAIL } kind;
    uint64_t bytes;
};

static int print_range(struct cli *cli, const char *path, void *context)
{
    const struct range *range = context;
    struct alx_status *status = file_status(cli, path);
    uint64_t offset = 0, length;
    struct alx_error err;
    enum alx_code code;

    if (status == NULL) {
        return CLI_FAILED;
    }
    length = status->length_bytes;
    if (range->kind != RANGE_ALL && range->bytes < length) {
        offset = range->kind == RANGE_TAIL ? length - range->bytes : 0;
        length = range->bytes;
    }
    code = cli_read(cli->fs, status, offset, length, write_out, stdout, &err);
    alx_status_free(status);
    return code == ALX_OK ? 0 : cli_fail(&err);
}

static int run_range(struct cli *cli, int argc, char **argv)
{
    struct range range = {RANGE_ALL, HEAD_BYTES};
    struct alx_error err;
    int64_t bytes;
    int option;

    if (strcmp(argv[0], "cat") != 0) {
        range.kind = strcmp(argv[0], "head") == 0 ? RANGE_HEAD : RANGE_TAIL;
    }
    while ((option = cli_option(argc, argv, range.kind == RANGE_ALL ? "" : "c:", NULL)) != -1) {
        if (option != 'c') {
            return CLI_FAILED;
        }
        if (conf_parse_bytes(optarg, &bytes, &err) != ALX_OK) {
            return cli_fail(&err);
        }
        if (bytes <= 0) {
            printf("specified bytes must be > 0\n");
            return CLI_FAILED;
        }
        range.bytes = (uint64_t)bytes;
    }
    return cli_for_arguments(cli, argc, argv, 1, print_range, &range);
}

static bool digest_update(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    if (EVP_DigestUpdate(context, data, bytes) != 1) {
        (void)alx_fail(err, ALX_INTERNAL, "MD5 is not available in this OpenSSL");
        return false;
    }
    return true;
}

static int checksum_path(struct cli *cli, const char *path, void *context)
{
    struct alx_status *status = file_status(cli, path);
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned digest_bytes = 0;
    struct alx_error err;
    enum alx_code code;
    EVP_MD_CTX *md;

    (void)context;
    if (status == NULL) {
        return CLI_FAILED;
    }
    md = EVP_MD_CTX_new();
    if (md == NULL || EVP_DigestInit_ex(md, EVP_md5(), NULL) != 1) {
        code = alx_fail(&err, ALX_INTERNAL, "MD5 is not available in this OpenSSL");
    } else {
        code = cli_read(cli->fs, status, 0, status->length_bytes, digest_update, md, &err);
    }
    if (code == ALX_OK && EVP_DigestFinal_ex(md, digest, &digest_bytes) != 1) {
        code = alx_fail(&err, ALX_INTERNAL, "MD5 is not available in this OpenSSL");
    }
    EVP_MD_CTX_free(md);
    alx_status_free(status);
    if (code != ALX_OK) {
        return cli_fail(&err);
    }
    printf("md5sum: ");
    for (unsigned i = 0; i < digest_bytes; i++) {
        printf("%02x", digest[i]);
    }
    printf("\n\n");
    return 0;
}

/* --- touch --- */

static int run_touch(struct cli *cli, int argc, char **argv)
{
    struct alx_create_options options = {.recursive = true};
    char path[PATH_BUFFER_BYTES];
    struct alx_file *file;
    struct alx_error err;

    if (cli_option(argc, argv, "", NULL) != -1 || !cli_check_arguments(cli, argc - optind, 1, 1) ||
        cli_fs(cli) == NULL) {
        return CLI_FAILED;
    }
    if (uri_path(cli->conf, argv[optind], path, &err) != ALX_OK ||
        alx_file_create(cli->fs, path, &options, &file, &err) != ALX_OK ||
        alx_file_close(file, &err) != ALX_OK) {
        return cli_fail(&err);
    }
    printf("%s has been created\n", path);
    return 0;
}

const struct cli_command fs_data_commands[] = {
    {"cat", "cat <path>", "Prints a file.", run_range},
    {"checksum", "checksum <path>", "Prints the MD5 checksum of a file.", cli_run_on_paths,
     .each = checksum_path},
    {"head", "head [-c <bytes>] <path>", "Prints the first bytes of a file (default 1KB).",
     run_range},
    {"tail", "tail [-c <bytes>] <path>", "Prints the last bytes of a file (default 1KB).",
     run_range},
    {"touch", "touch <path>", "Creates an empty file.", run_touch},
    {NULL, NULL, NULL, NULL},
};
