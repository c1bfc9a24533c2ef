"""Files that only a memory tier has: when the worker stops, and when the tier comes back empty."""

import errno
import http.server
import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
from pathlib import Path

import pytest

from conftest import DEADLINE_S, Daemon, master_metric, wait_until, web_json
from mounts import mounted, needs_fuse

TIER = "alluxio.worker.tieredstore.level0.dirs.path"
TIMEOUT = "alluxio.worker.network.shutdown.timeout"
BACKOFF = "alluxio.master.persistence.initial.interval"
DELAYED = "-Dalluxio.user.file.persistence.initial.wait.time=1h"
MUST_CACHE = "-Dalluxio.user.file.writetype.default=MUST_CACHE"

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts file systems: needs root")


@pytest.fixture
def tier():
    with tempfile.TemporaryDirectory(prefix="alluxd-e2e-", dir="/dev/shm") as directory:
        yield Path(directory)


@pytest.fixture
def start(tier, make_node):
    return lambda properties=(): make_node({
        TIER: tier, "alluxio.worker.ramdisk.size": "16MB", TIMEOUT: f"{DEADLINE_S}s",
        "alluxio.worker.block.heartbeat.interval": "100ms", **dict(properties)}).start()


def write(node, path, *properties):
    (node.directory / "source").write_text(path)
    node.alluxio("fs", *properties, "copyFromLocal", node.directory / "source", path)


def state(node, path):
    return re.search(r"\w*PERSISTED|LOST", node.alluxio("fs", "ls", path).stdout).group()


def left(node):
    return dict(re.findall(r'event=file_not_persisted path=(\S+) .* reason="(.*)"',
                           node.worker.text()))


def doctor(node, *arguments):
    return node.alluxio(*arguments, "fsadmin", "doctor", "storage").stdout


def test_a_worker_persists_its_files_before_it_stops(start, tmp_path):
    node = start({BACKOFF: "1h"})
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "notify"))
        systemd.settimeout(DEADLINE_S)
        node.worker.stop()
        node.worker = Daemon("alluxio-worker", ["-C", str(node.conf)], node.directory / "worker.log",
                             {**os.environ, "NOTIFY_SOCKET": str(tmp_path / "notify")})
        node.worker.wait_serving()
        write(node, "/delayed", DELAYED)
        write(node, "/backoff", DELAYED)
        write(node, "/cached", MUST_CACHE)
        away = node.ufs.rename(node.directory / "away")
        node.alluxio("fs", "persist", "--timeout", "1ms", "/backoff", check=False)
        wait_until(lambda: master_metric(node, "AsyncPersistFail") > 0, "an attempt fails")
        away.rename(node.ufs)
        assert node.worker.stop() == 0
        while b"EXTEND_TIMEOUT_USEC=" not in systemd.recv(1000):
            pass
    assert {file.name: file.read_text() for file in node.ufs.iterdir()} == {
        "delayed": "/delayed", "backoff": "/backoff"}
    assert left(node) == {"/cached": "written to the cache only"}


def test_a_worker_stops_and_names_its_files_when_the_ufs_fails(start):
    node = start({BACKOFF: "1h", TIMEOUT: "1h"})
    write(node, "/f", DELAYED)
    node.ufs.rename(node.directory / "away")
    assert node.worker.stop() == 0
    assert "is not there" in left(node)["/f"]
    assert "event=stopping_with_unpersisted_files count=1" in node.worker.text()


def test_a_worker_stops_without_a_master(start):
    node = start({TIMEOUT: "1h"})
    write(node, "/f", DELAYED)
    file_id = node.alluxio("fs", "stat", "-f", "%i", "/f").stdout.strip()
    node.master.kill()
    assert node.worker.stop() == 0
    assert f"event=file_not_persisted file={file_id} " in node.worker.text()


class HangingBucket(http.server.BaseHTTPRequestHandler):
    """An empty bucket that never answers an upload."""

    def reply(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if "list-type" in self.path:
            self.reply(200, b"<ListBucketResult></ListBucketResult>")
        else:
            self.reply(404, b"<Error><Code>NoSuchKey</Code></Error>")

    def do_HEAD(self):
        self.reply(404)

    def do_PUT(self):
        if "uploadId=0" in self.path:  # the check of the right to write
            self.reply(404)
        else:
            self.rfile.read()  # until the client closes the connection

    do_DELETE = do_HEAD
    do_POST = do_PUT


def test_a_worker_stops_when_persisting_makes_no_progress(start):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), HangingBucket) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node = start({TIMEOUT: "1s", "s3a.accessKeyId": "key", "s3a.secretKey": "secret",
                      "alluxio.underfs.s3.endpoint": f"http://127.0.0.1:{server.server_port}",
                      "alluxio.underfs.s3.disable.dns.buckets": "true"})
        node.alluxio("fs", "mount", "/s3", "s3://bucket/")
        write(node, "/s3/f", DELAYED)
        assert node.worker.stop() == 0
        assert "event=persisting_stalled" in node.worker.text()
        assert left(node) == {"/s3/f": "persisting has not finished"}
        server.shutdown()
