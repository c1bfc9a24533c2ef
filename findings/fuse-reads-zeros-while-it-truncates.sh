#!/usr/bin/env bash
# FUSE (libfuse 3.14, Linux 7): who reads a file while another program truncates it gets zeros that nobody wrote.
#
# The kernel takes a short answer to a read for the end of the file, but not while truncate(2) is under way. Then it keeps
# the old length, and fills the answer up with zeros. The file system has done nothing wrong: it made the file empty, and
# answered the read with what there is. On a local disk the reader gets the old bytes or none.
# It matters to whoever writes a file system whose files are read through the page cache: hold such an answer back until
# the kernel has taken the new length.
set -eu
[ -c /dev/fuse ] && [ "$(id -u)" = 0 ] || { echo 'skipped: this needs /dev/fuse and root'; exit 77; }
work=$(mktemp -d)
trap 'umount -l "$work/mount" 2>/dev/null || true; rm -rf --one-file-system "$work"' EXIT
cd "$work"
apt-get -qq -o APT::Sandbox::User=root download libfuse3-dev=3.14.0-4
dpkg -x ./*.deb root

cat >finding.c <<'END'
#define FUSE_USE_VERSION 314
#include <fcntl.h>
#include <fuse.h>
#include <string.h>
#include <unistd.h>

static _Atomic off_t length = 100; /* all of them 'x' */

static int get_attributes(const char *path, struct stat *out, struct fuse_file_info *file)
{
    out->st_mode = path[1] == '\0' ? S_IFDIR | 0755 : S_IFREG | 0644;
    out->st_size = length;
    out->st_nlink = 1;
    return 0;
}

static int read_some(const char *path, char *out, size_t bytes, off_t offset, struct fuse_file_info *file)
{
    size_t rest = offset < length ? (size_t)(length - offset) : 0;

    memset(out, 'x', bytes < rest ? bytes : rest);
    return (int)(bytes < rest ? bytes : rest);
}

/* As one that tells a server: the answer follows the change a little later. */
static int set_length(const char *path, off_t bytes, struct fuse_file_info *file)
{
    length = bytes;
    close(creat(CUT, 0644));
    sleep(2);
    return 0;
}

static void *begin(struct fuse_conn_info *connection, struct fuse_config *config)
{
    config->attr_timeout = 60;
    return NULL;
}

int main(int argc, char **argv)
{
    struct fuse_operations operations = {
        .init = begin, .getattr = get_attributes, .read = read_some, .truncate = set_length};

    return fuse_main(argc, argv, &operations, NULL);
}
END
gcc -D_FILE_OFFSET_BITS=64 -DCUT="\"$work/cut\"" -I root/usr/include/fuse3 finding.c -o finding root/usr/lib/*/libfuse3.a
mkdir mount
./finding -f mount &
for _ in $(seq 50); do mountpoint -q mount && break; sleep 0.1; done
mountpoint -q mount || { echo 'skipped: nothing can be mounted here'; exit 77; }

seen=$(python3 - "$work/cut" <<'END'
import os, sys, threading, time
file = os.open("mount/file", os.O_RDONLY)
cutter = threading.Thread(target=os.truncate, args=("mount/file", 0))
cutter.start()
for _ in range(500):
    if os.path.exists(sys.argv[1]):
        break
    time.sleep(0.01)
print(os.read(file, 4))
cutter.join()
END
)
umount mount
wait

echo "libfuse 3.14.0, Linux $(uname -r | cut -d. -f1,2)"
echo "expected: the reader gets b'xxxx' or b''"
echo "seen:     the reader gets $seen"
[ "$seen" = "b'\\x00\\x00\\x00\\x00'" ] || { echo 'this has changed' >&2; exit 1; }
