/* Copy a file from Alluxd to standard output: read_file PATH */
#include <stdio.h>

#include <alluxd/alluxd.h>

static enum alx_code print_file(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    static char buffer[1 << 20];
    struct alx_file *file = NULL;
    uint64_t offset = 0;
    size_t got = 0;
    enum alx_code code = alx_file_open(fs, path, NULL, ALX_READ_DEFAULT, &file, err);

    if (code != ALX_OK) {
        return code;
    }
    do { /* A short read means the end of the file. */
        code = alx_file_pread(file, buffer, sizeof(buffer), offset, &got, err);
        if (code != ALX_OK) {
            alx_file_cancel(file); /* frees the file and leaves err alone */
            return code;
        }
        offset += got;
    } while (fwrite(buffer, 1, got, stdout) == sizeof(buffer));
    return alx_file_close(file, err);
}

int main(int argc, char **argv)
{
    struct alx_conf *conf = NULL;
    struct alx_fs *fs = NULL;
    struct alx_error err;
    enum alx_code code;

    if (argc != 2) {
        fprintf(stderr, "usage: read_file PATH\n");
        return 2;
    }
    code = alx_conf_new(NULL, NULL, 0, &conf, &err); /* finds alluxio-site.properties */
    if (code == ALX_OK) {
        code = alx_fs_open(conf, &fs, &err);
    }
    if (code == ALX_OK) {
        code = print_file(fs, argv[1], &err);
    }
    alx_fs_close(fs);
    alx_conf_free(conf);
    if (code != ALX_OK) {
        fprintf(stderr, "read_file: %s: %s\n", alx_code_name(code), err.message);
        return 1;
    }
    if (fflush(stdout) != 0 || ferror(stdout)) {
        fprintf(stderr, "read_file: cannot write to standard output\n");
        return 1;
    }
    return 0;
}
