"""Files that exist only in a memory tier, when the worker stops or the tier comes back empty."""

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


def unpersisted_files(node):
    return dict(re.findall(r'event=file_not_persisted path=(\S+) .* reason="(.*)"',
                           node.worker.text()))


def doctor(node, *arguments):
    done = node.alluxio("-Dalluxio.user.rpc.retry.max.duration=30s", "fsadmin", "doctor", "storage",
                        *arguments, check=False)
    assert done.returncode == (2 if re.search(r' LOST: |"lost"', done.stdout) else 0), done
    return done.stdout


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
    assert unpersisted_files(node) == {"/cached": "written to the cache only"}


def test_a_worker_stops_and_names_its_files_when_the_ufs_fails(start):
    node = start({BACKOFF: "1h", TIMEOUT: "1h"})
    write(node, "/f", DELAYED)
    node.ufs.rename(node.directory / "away")
    assert node.worker.stop() == 0
    assert "is not there" in unpersisted_files(node)["/f"]
    assert "event=stopping_with_unpersisted_files count=1" in node.worker.text()
    assert re.search(r"Persisting keeps failing for 1 file.*\n +/f: ", doctor(node))


def test_a_worker_stops_without_a_master(start):
    node = start({TIMEOUT: "1h"})
    write(node, "/f", DELAYED)
    file_id = node.alluxio("fs", "stat", "-f", "%i", "/f").stdout.strip()
    node.master.kill()
    assert node.worker.stop() == 0
    assert f"event=file_not_persisted file={file_id} " in node.worker.text()


@needs_fuse
def test_a_worker_reports_synced_changes_to_a_file_that_is_still_open(start):
    node = start({TIMEOUT: "1s"})
    (node.ufs / "f").write_text("old")
    with mounted(node) as mount, open(mount.point / "f", "r+b", buffering=0) as file:
        file.write(b"new")
        os.fsync(file.fileno())
        assert node.worker.stop() == 0
        log = node.worker.text()
        node.start_worker()
    assert "event=stopping_with_unpersisted_files count=0 open_for_writing=1 " in log


class HangingBucket(http.server.BaseHTTPRequestHandler):
    """An empty bucket that never replies to an upload."""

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
        if "uploadId=0" in self.path:  # the write permission probe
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
        assert unpersisted_files(node) == {"/s3/f": "persisting has not finished"}
        server.shutdown()


@pytest.mark.slow(keep=1)
@needs_fuse
@pytest.mark.parametrize("master_restarts", [False, True])
def test_files_of_a_tier_that_comes_back_empty_are_lost(start, tier, master_restarts):
    node = start()
    write(node, "/delayed", DELAYED)
    write(node, "/cached", MUST_CACHE)
    node.alluxio("fs", "mkdir", "/private")
    node.alluxio("fs", "chmod", "700", "/private")
    write(node, "/private/secret", MUST_CACHE)
    with mounted(node) as local, mounted(
            node, point="remote", properties=["alluxio.user.short.circuit.enabled=false"]) as remote:
        for mount in (local, remote):
            (mount.point / "delayed").stat()  # its status is cached as TO_BE_PERSISTED
        node.worker.kill()
        shutil.rmtree(tier / "alluxioworker")
        if master_restarts:
            node.master.stop()
            node.start_master()
        node.start_worker()
        wait_until(lambda: master_metric(node, "LostFileCount") == 3, "the files are LOST")
        for mount in (local, remote):
            for name in ("delayed", "cached"):
                with pytest.raises(OSError) as failed:
                    (mount.point / name).read_bytes()
                assert failed.value.errno == errno.EIO
            assert "no worker has it any more" in mount.daemon.text()
    failed = node.alluxio("fs", "cat", "/delayed", check=False)
    assert failed.returncode != 0 and "no worker has it any more" in failed.stdout + failed.stderr
    assert {"/delayed", "/cached", "/private/secret"} <= set(doctor(node).split())
    problem = json.loads(doctor(node, "--json"))
    assert problem["lost"] == len(problem["files"]) == 3
    for output in (doctor(node, "-Dalluxio.security.login.username=alice"),
                 json.dumps(web_json(node.web_port, "master/webui_overview"))):
        assert "3 files are LOST" in output and "/delayed" in output and "secret" not in output


def test_lost_files_return_to_their_state_with_the_tier(start, tier):
    node = start()
    write(node, "/delayed", DELAYED)
    write(node, "/cached", MUST_CACHE)
    node.worker.kill()
    aside = (tier / "alluxioworker").rename(tier / "aside")
    node.start_worker()
    wait_until(lambda: state(node, "/delayed") == state(node, "/cached") == "LOST", "both are LOST")
    node.worker.kill()
    shutil.rmtree(tier / "alluxioworker")
    aside.rename(tier / "alluxioworker")
    node.start_worker()
    wait_until(lambda: state(node, "/delayed") == "PERSISTED", "it is persisted after all")
    wait_until(lambda: state(node, "/cached") == "NOT_PERSISTED", "it is found")
    assert [file.read_text() for file in node.ufs.iterdir()] == ["/delayed"]


@needs_root
def test_a_root_ufs_that_cannot_be_written_is_reported(make_node):
    node = make_node()
    subprocess.run(["mount", "--bind", "-o", "ro", node.ufs, node.ufs], check=True)
    try:
        node.format_master()
        node.start_master()
        wait_until(lambda: "event=root_ufs_not_writable" in node.master.text(), "the log says so")
        assert f"cannot write to the root UFS, so new files stay in the cache: writing to {node.ufs}" \
            in doctor(node)
    finally:
        subprocess.run(["umount", "-l", node.ufs], check=True)


@needs_root
def test_validate_env_checks_the_root_ufs_as_the_user_of_the_servers(make_node):
    node = make_node()
    node.directory.chmod(0o755)
    os.chown(node.work, 65534, 65534)
    assert node.alluxio("validateEnv", "master", "ufs").stdout.startswith("WARNING")
    os.chown(node.ufs, 65534, 65534)
    assert node.alluxio("validateEnv", "master", "ufs").stdout.startswith("OK")
