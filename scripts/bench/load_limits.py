#!/usr/bin/python3
"""load_limits.py many|large [OPTION...]: run distributedLoad on more data than fits in memory.

many    Load --files N (default 10,000,000) files of 100 bytes, which are hard links to a few files.
        Prints the memory of master and worker before the load, at its peak, and after a restart
        (same files, no job). Requires N inodes and 4 KiB of disk per file.
large   Load one file of --gib N (default 50) from a web server limited to --rate MB/s (default
        300), and compare with curl, which discards the data. Then disable the server and verify
        random ranges of the cached file.

-D KEY=VALUE sets a server property. All data, including the cache tier, is stored under --folder
DIR (default /var/tmp).
"""

import argparse
import http.server
import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node  # noqa: E402
from mounts import mounted  # noqa: E402
from test_admin import metrics  # noqa: E402

LINKS = 50000  # hard links per file, and entries per directory
PIECE = os.urandom((1 << 20) + 1)  # the large file repeats this data
DEADLINE_S = 7200


def memory_mib(node, field):
    return [int(re.search(rf"{field}:\s+(\d+)", Path(f"/proc/{daemon.pid}/status").read_text())[1]) / 1024
            for daemon in (node.master, node.worker)]


def load_s(node, path):
    began = time.monotonic()
    print(node.alluxio("fs", "distributedLoad", path, timeout=DEADLINE_S).stdout.strip())
    return time.monotonic() - began


def await_blocks(node, count):
    end = time.monotonic() + DEADLINE_S
    while (known := metrics(node)["Master.UniqueBlocks"]) < count:
        if time.monotonic() > end:
            sys.exit(f"the master knows {known} of {count} blocks")
        time.sleep(1)


def many(node, wanted):
    for number in range(wanted.files):
        folder = f"{node.ufs}/tree/{number // LINKS:04}"
        if number % LINKS == 0:
            os.makedirs(folder)
            first = Path(f"{folder}/image-{number:08}.jpg")
            first.write_bytes(os.urandom(100))
        else:
            os.link(first, f"{folder}/image-{number:08}.jpg")
    node.start()
    before = memory_mib(node, "VmRSS")
    seconds = load_s(node, "/tree")
    most = memory_mib(node, "VmHWM")
    for daemon in (node.worker, node.master):
        daemon.stop(DEADLINE_S)
    began = time.monotonic()
    node.start_master()
    node.start_worker(wait=False)
    await_blocks(node, wanted.files)
    print(f"{wanted.files / seconds:,.0f} files/s. After a restart, all blocks were reported in {time.monotonic() - began:.0f} s.")
    time.sleep(15)  # let freed memory return to the system
    print("| MiB | before | peak | after a restart | bytes per file |\n|---|---|---|---|---|")
    for name, idle, peak, after in zip(("master", "worker"), before, most, memory_mib(node, "VmRSS")):
        print(f"| {name} | {idle:,.0f} | {peak:,.0f} | {after:,.0f} | {(after - idle) * 2**20 / wanted.files:.0f} |")


def content(offset, length):
    """Return a range of the large file. @length must not exceed the length of PIECE."""
    return memoryview(content.twice)[offset % len(PIECE):][:length]


content.twice = PIECE * 2


class Store(http.server.BaseHTTPRequestHandler):
    """Serves /large, with one rate limit shared by all connections."""
    protocol_version = "HTTP/1.1"
    lock, due = threading.Lock(), 0

    def log_message(self, *_):
        pass

    def begin(self, code, length, **headers):
        self.send_response(code)
        for name, value in {"Content_Length": length, "ETag": '"1"', **headers}.items():
            self.send_header(name.replace("_", "-"), value)
        self.end_headers()

    def do_GET(self):
        if self.path != "/large":
            page = b'<title>Index of /</title><a href="large">large</a>'
            self.begin(200 if self.path == "/" else 404, len(page), Content_Type="text/html")
            self.wfile.write(page if self.command == "GET" else b"")
            return
        size, asked = self.server.size, re.fullmatch(r"bytes=(\d+)-(\d+)", self.headers.get("Range", ""))
        first, end = (int(asked[1]), min(int(asked[2]) + 1, size)) if asked else (0, size)
        self.begin(206 if asked else 200, end - first, **({"Content_Range": f"bytes {first}-{end - 1}/{size}"} if asked else {}))
        for at in range(first, end if self.command == "GET" else first, len(PIECE)):
            data = content(at, min(len(PIECE), end - at))
            with Store.lock:  # idle time earns at most 20 ms of credit
                Store.due = due = max(Store.due, time.monotonic() - 0.02) + len(data) / self.server.rate
            time.sleep(max(0, due - time.monotonic()))
            self.wfile.write(data)

    do_HEAD = do_GET


def large(node, wanted):
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Store)
    server.size, server.rate = wanted.gib << 30, wanted.rate * 1e6
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}/"
    began = time.monotonic()
    subprocess.run(["curl", "-sSf", "--noproxy", "*", "-o", "/dev/null", url + "large"], check=True)
    beside = time.monotonic() - began
    node.start()
    node.alluxio("fs", "mount", "--readonly", "/web", url)
    ours = load_s(node, "/web/large")
    server.size = 0  # from now on, only cached data can be read
    with mounted(node) as mount, open(mount.point / "web/large", "rb", buffering=0) as file:
        for at in (random.randrange((wanted.gib << 30) - len(PIECE)) for _ in range(1000)):
            assert os.pread(file.fileno(), len(PIECE), at) == content(at, len(PIECE)), f"wrong bytes at {at}"
    print(f"| one file of {wanted.gib} GiB | {(wanted.gib << 30) / ours / 1e6:.0f} MB/s "
          f"| {(wanted.gib << 30) / beside / 1e6:.0f} MB/s curl | {beside / ours:.2f} |")


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("part", choices=["many", "large"])
    parser.add_argument("--files", type=int, default=10000000)
    parser.add_argument("--gib", type=int, default=50)
    parser.add_argument("--rate", type=int, default=300)
    parser.add_argument("--folder", default="/var/tmp")
    parser.add_argument("-D", action="append", default=[])
    wanted = parser.parse_args()
    capacity = wanted.files * 4096 if wanted.part == "many" else wanted.gib << 30
    with tempfile.TemporaryDirectory(prefix="alluxd-limits-", dir=wanted.folder) as folder:
        node = Node(folder, {"alluxio.worker.ramdisk.size": f"{(capacity >> 30) + 2}GB", "alluxio.worker.tieredstore.level0.alias": "SSD",
                             **dict(each.split("=", 1) for each in wanted.D)})
        try:
            (many if wanted.part == "many" else large)(node, wanted)
        finally:
            node.close()


main()
