#!/usr/bin/env bash
# fsspec 2026.9, its three caches: a download that failed is served from the cache afterwards.
#
# When a connection breaks during a download, the read raises an exception. One expects that the
# next attempt downloads the data again. It succeeds at once, with wrong data. blockcache records
# blocks before it fetches them, and returns zeros. simplecache and filecache download to the final
# name, and return the part that arrived as the whole file. A new file system object on the same
# cache folder gets the same wrong data, except with filecache, which had not saved its record.
# It matters to whoever retries reads or restarts a failed job: clear the cache after any error.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m pip -q --disable-pip-version-check --no-cache-dir install --root-user-action=ignore \
    --target lib aiohttp==3.14.5 requests==2.34.2 fsspec==2026.9.0

cat >finding.py <<'END'
import http.server
import sys
import threading
import time

import fsspec

DATA = b"x" * 4000
EMPTY = bytes(3999) + b"1"  # blockcache sets the size of its sparse file by writing a last byte.


class Server(http.server.BaseHTTPRequestHandler):
    """Serves DATA. While it is broken, the connection ends halfway through the body."""

    broken = False

    def do_HEAD(self):
        # The file is smaller than a block, so each range that is requested covers all of it.
        assert self.headers["Range"] in (None, "bytes=0-3999")
        self.send_response(206 if self.headers["Range"] else 200)
        if self.headers["Range"]:
            self.send_header("Content-Range", "bytes 0-3999/4000")
        self.send_header("Content-Length", len(DATA))
        self.end_headers()

    def do_GET(self):
        broken = Server.broken
        self.do_HEAD()
        self.wfile.write(DATA[:2000] if broken else DATA)
        if broken:
            time.sleep(1)  # Lets the client store the first half.

    def log_message(self, *arguments):
        pass


def new_cache(kind):
    return fsspec.filesystem(kind, target_protocol="http", cache_storage=kind, skip_instance_cache=True)


def read(cache):
    try:
        with cache.open("http://127.0.0.1:%d/shard" % server.server_port) as file:
            data = file.read(len(DATA))
    except Exception:
        return "an exception"
    names = {DATA: "the file", DATA[:2000]: "half the file", EMPTY: "zeros"}
    return names.get(data, "other data")


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Server)
threading.Thread(target=server.serve_forever, daemon=True).start()

print("expected: an exception, then the file on a retry, and the file from a new object")
seen = {}
for kind in "blockcache", "simplecache", "filecache":
    cache = new_cache(kind)
    Server.broken = True
    first = read(cache)
    Server.broken = False
    seen[kind] = first, read(cache), read(new_cache(kind))
    print("seen:     %s: %s, then %s on a retry, and %s from a new object" % (kind, *seen[kind]))
known = {
    "blockcache": ("an exception", "zeros", "zeros"),
    "simplecache": ("an exception", "half the file", "half the file"),
    "filecache": ("an exception", "half the file", "the file"),
}
sys.exit(0 if seen == known else 1)
END
echo 'fsspec 2026.9.0'
PYTHONPATH=lib python3 finding.py || { echo 'this has changed' >&2; exit 1; }
