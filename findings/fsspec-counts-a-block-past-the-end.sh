#!/usr/bin/env bash
# fsspec 2026.9, blockcache: after the end of a file was read, its start reads as zeros.
#
# blockcache keeps the blocks that were read in a sparse local file. One expects that it fetches the
# others when they are needed. If the file size is a multiple of the block size, a read up to the
# end also records a block past the end. On close, fsspec only counts the recorded blocks, so a file
# that lacks one block passes as complete. From then on the sparse file is opened directly, and the
# missing block reads as zeros. No request fails, and all settings are the defaults.
# It matters to whoever reads parts of files with round sizes, such as raw arrays or token shards.
# A file that is one byte shorter is read correctly.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip -q --disable-pip-version-check --no-cache-dir install --root-user-action=ignore \
    --target lib aiohttp==3.14.5 requests==2.34.2 fsspec==2026.9.0

cat >finding.py <<'END'
import http.server
import subprocess
import sys
import threading

BLOCK = 5 << 20  # The default block size.
READER = """
import sys, fsspec
with fsspec.open("blockcache::" + sys.argv[1], blockcache={"cache_storage": "cache"}) as file:
    file.seek(int(sys.argv[2]))
    sys.stdout.buffer.write(file.read(int(sys.argv[3])))
"""


class Server(http.server.BaseHTTPRequestHandler):
    """Serves /N as N times the letter x."""

    def do_HEAD(self):
        self.send_response(200)
        self.send_header("Content-Length", self.path[1:])
        self.end_headers()

    def do_GET(self):
        size = int(self.path[1:])
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        if not first <= last < size:
            return self.send_error(416)
        self.send_response(206)
        self.send_header("Content-Range", "bytes %d-%d/%d" % (first, last, size))
        self.send_header("Content-Length", last + 1 - first)
        self.end_headers()
        self.wfile.write(b"x" * (last + 1 - first))

    def log_message(self, *arguments):
        pass


def read_in_new_process(size, offset):
    address = "http://127.0.0.1:%d/%d" % (server.server_port, size)
    length = size - offset
    data = subprocess.check_output([sys.executable, "-c", READER, address, str(offset), str(length)])
    assert len(data) == length
    return data


def zeros_after_reading_the_end(size):
    assert read_in_new_process(size, size - 8) == b"x" * 8
    return read_in_new_process(size, 0).count(0)


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()

exact = zeros_after_reading_the_end(2 * BLOCK)
shorter = zeros_after_reading_the_end(2 * BLOCK - 1)
print("expected: no zeros in a file of letters, also after another process read its last 8 bytes")
print("seen:     %d zeros in a file of 10 MiB; %d in one that is a byte shorter" % (exact, shorter))
sys.exit(0 if (exact, shorter) == (BLOCK, 0) else 1)
END
echo 'fsspec 2026.9.0'
PYTHONPATH=lib python3 finding.py || { echo 'this has changed' >&2; exit 1; }
