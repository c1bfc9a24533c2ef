"""Tests of scripts/quickstart.sh, a new user's first command, on a small tree."""

import os
import signal
import socket
import subprocess
import tempfile
from pathlib import Path

import pytest

from conftest import DEADLINE_S, ROOT, binaries, free_ports, wait_until
from mounts import is_mounted, needs_fuse
from real_ceph import needs_ceph

pytestmark = needs_fuse


class Quickstart:
    def __init__(self, directory):
        # kept short because it is the prefix of a Unix socket path
        self.home = Path(tempfile.mkdtemp(prefix="alluxd-qs-"))
        self.home.rmdir()
        self.data = directory / "data"
        self.tier = Path("/dev/shm") / self.home.name
        self.ports = free_ports(5)
        keys = ("master.rpc.port", "master.web.port", "master.embedded.journal.port", "worker.rpc.port",
                "worker.web.port")
        options = " ".join(f"-Dalluxio.{key}={port}" for key, port in zip(keys, self.ports))
        self.environment = dict(os.environ, ALLUXD_BIN=str(binaries()), ALLUXIO_JAVA_OPTS=options,
                                ALLUXD_QUICKSTART_HOME=str(self.home))
        (self.data / "deep" / "er").mkdir(parents=True)
        for i, size in enumerate((0, 1, 4096, 1 << 20, (1 << 20) + 1, 3_000_000)):
            (self.data / "deep" / f"f {i}").write_bytes(os.urandom(size))
        (self.data / "deep" / "er" / "ünï").write_bytes(b"x")
        (self.data / "link").symlink_to("deep")

    def start(self, *arguments):
        return subprocess.Popen([str(ROOT / "scripts/quickstart.sh"), *arguments], env=self.environment,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                text=True, start_new_session=True)

    def run(self, *arguments):
        process = self.start(*arguments)
        out, _ = process.communicate(timeout=3 * DEADLINE_S)
        return process.returncode, out

    def nothing_left(self):
        done = subprocess.run(["pgrep", "-f", str(self.home)], capture_output=True, check=False)
        return (done.stdout == b"" and not self.home.exists() and not self.tier.exists()
                and not is_mounted(self.home / "mnt"))


@pytest.fixture
def quickstart(tmp_path):
    it = Quickstart(tmp_path)
    yield it
    if it.home.exists():
        it.run("stop")


def test_prints_the_results_table_and_stops(quickstart):
    code, out = quickstart.run(str(quickstart.data))
    assert code == 0, out
    assert f"{quickstart.data}: 7 files, " in out and "checksums equal" in out
    for row in ("native, warm", "mount, first pass", "mount, second pass (cached)",
                "read-only mount (cached)"):
        assert any(line.startswith(row) for line in out.splitlines()), out
    assert "served from the cache: 100.00 %" in out
    for path in quickstart.data.rglob("f *"):
        assert (quickstart.home / "mnt" / path.relative_to(quickstart.data)).read_bytes() == path.read_bytes()
    code, out = quickstart.run(str(quickstart.data))
    assert code == 1 and "scripts/quickstart.sh stop" in out
    # like a shell whose working directory is in the mount
    held = os.open(quickstart.home / "mnt" / "deep", os.O_RDONLY)
    code, out = quickstart.run("stop")
    os.close(held)
    assert (code, out) == (0, "Stopped; nothing is left.\n")
    assert quickstart.nothing_left()
    assert quickstart.run("stop")[0] == 1


class TestWithCeph:
    pytestmark = needs_ceph

    def test_reads_a_bucket(self, ceph, quickstart):
        bucket = ceph.bucket()
        for name in ("a", "b/c"):
            ceph.s3("PUT", f"{bucket}/top/{name}", b"x" * 1000)
        quickstart.environment.update(AWS_ACCESS_KEY_ID=ceph.env["S3_ACCESS_KEY"],
                                      AWS_SECRET_ACCESS_KEY=ceph.env["S3_SECRET_KEY"])
        code, out = quickstart.run(f"s3://{bucket}/top", f"alluxio.underfs.s3.endpoint={ceph.env['S3_ENDPOINT']}")
        assert code == 0 and f"s3://{bucket}/top: 2 files, 2000 bytes; second pass served from the cache: 100" in out, out
        assert quickstart.run("stop")[0] == 0 and quickstart.nothing_left()

    def test_starts_its_own_ceph(self, quickstart):
        code, out = quickstart.run("--ceph", str(quickstart.data))
        assert code == 0, out
        for store in ("A local directory", "A CephFS", "A bucket"):
            assert f"{store}: 46 files, 5101251 bytes; checksums equal;" in out, out
        assert quickstart.run("stop")[0] == 0 and quickstart.nothing_left()


def test_options_are_removed_from_the_command_line(quickstart, tmp_path):
    (tmp_path / "alluxio").write_text('#!/bin/sh\ncat /proc/$PPID/cmdline "$3/alluxio-site.properties" >&2\nexit 1\n')
    (tmp_path / "alluxio").chmod(0o755)
    quickstart.environment["ALLUXD_BIN"] = str(tmp_path)
    code, out = quickstart.run("s3://bucket", "s3a.secretKey=hush")
    assert code == 1 and "quickstart.sh\0s3://bucket\0alluxio.master" in out, out
    assert "\nalluxio.master.mount.table.root.option.s3a.secretKey=hush\n" in out


def test_missing_or_empty_directory_is_rejected(quickstart, tmp_path):
    code, out = quickstart.run("/nosuch")
    assert code == 1 and out == "quickstart: /nosuch is not a readable directory\n"
    (tmp_path / "empty").mkdir()
    code, out = quickstart.run(str(tmp_path / "empty"))
    assert code == 1 and out == f"quickstart: {tmp_path}/empty contains no files\n"
    assert quickstart.nothing_left()


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("which", [0, 1, 3, 4])  # a single master does not open the journal port
def test_port_in_use(quickstart, which):
    with socket.socket() as taken:
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind(("127.0.0.1", quickstart.ports[which]))
        taken.listen()
        code, out = quickstart.run(str(quickstart.data))
    assert code == 1 and f"port {quickstart.ports[which]}" in out and "in use" in out
    assert quickstart.nothing_left()


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["Counting", "Starting master", "Starting worker", "Successfully mounted",
                                    "for the first time", "Comparing"])
def test_ctrl_c_cleans_up(quickstart, moment):
    process = quickstart.start(str(quickstart.data))
    assert any(moment in line for line in process.stdout)
    # A terminal signals the whole process group, and an impatient user presses Ctrl-C twice.
    os.killpg(process.pid, signal.SIGINT)
    os.killpg(process.pid, signal.SIGINT)
    out = process.stdout.read()  # communicate() would miss what the loop above has buffered
    process.wait(3 * DEADLINE_S)
    assert process.returncode != 0 or "The node is running" in out
    if process.returncode == 0:
        quickstart.run("stop")
    wait_until(quickstart.nothing_left, "nothing is left")
