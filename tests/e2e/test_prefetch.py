"""Prefetching by the mount for a reader that walks a tree."""

import os
import random
import signal
import subprocess
import time
import urllib.request

import pytest

import monitoring
from conftest import (Daemon, free_ports, iterations, random_bytes, stop_process, wait_until,
                      worker_metric)
from mounts import mounted, needs_fuse

pytestmark = needs_fuse

FOLDERS, FILES = 20, 30


def content(folder, file, version=0):
    size = 1 + (folder * 7919 + file * 104729) % 200000
    return random_bytes(random.Random(f"{folder}/{file}/{version}"), size + version)


def make_tree(node, version=0):
    names = []
    for folder in range(FOLDERS):
        (node.ufs / f"{folder:02d}").mkdir(exist_ok=True)
        for file in range(FILES):
            (node.ufs / f"{folder:02d}/{file:02d}").write_bytes(content(folder, file, version))
            names.append((folder, file))
    return names


def metrics(port):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics/prometheus/", timeout=10) as answer:
        return answer.read().decode()


class MountWithMetrics:
    """A mount whose metrics can be queried."""

    def __init__(self, node, *properties):
        self.port, = free_ports(1)
        self.mount = mounted(node, properties=[
            "alluxio.fuse.web.enabled=true", "alluxio.fuse.web.bind.host=127.0.0.1",
            f"alluxio.fuse.web.port={self.port}", *properties])

    def __enter__(self):
        self.point = self.mount.__enter__().point
        return self

    def __exit__(self, *error):
        return self.mount.__exit__(*error)

    def read(self, folder, file):
        return (self.point / f"{folder:02d}/{file:02d}").read_bytes()

    def metric(self, name):
        for line in metrics(self.port).splitlines():
            if line.startswith(f"Fuse_{name} "):
                return int(line.split()[1])
        return pytest.fail(f"the mount has no metric {name}")


def wait_for_prefetch(mount, seconds=5):
    """Wait until an unread file has been pre-opened. On a busy machine the reader may be faster."""
    end = time.monotonic() + seconds
    while mount.metric("AheadOpens") <= mount.metric("AheadOpensUsed") and time.monotonic() < end:
        time.sleep(0.01)


@pytest.mark.slow(keep=1)
def test_a_tree_read_in_order_is_prefetched(make_node):
    node = make_node().start()
    names = make_tree(node)
    with MountWithMetrics(node) as mount:
        for folder, file in names:
            if folder > 0 and file == 0:
                wait_for_prefetch(mount)
            assert mount.read(folder, file) == content(folder, file)
        assert len(names) / 4 < worker_metric(node, "LeasesForeseen") <= mount.metric("AheadFiles") <= len(names)
        assert 0 < mount.metric("AheadOpensUsed") <= mount.metric("AheadOpens") <= len(names)
        # All three daemons have done some work, so check the metrics that conf/ refers to here.
        assert monitoring.missing(map(metrics, (node.web_port, node.worker_web_port, mount.port))) == {}
    total = sum(len(content(*name)) for name in names)
    wait_until(lambda: worker_metric(node, "BytesReadUfsAll") >= total, "all is counted")
    assert worker_metric(node, "BytesReadUfsAll") == total  # nothing is read twice


@pytest.mark.slow
def test_a_shuffled_tree_is_fetched_before_it_is_read(make_node):
    node = make_node().start()
    names = make_tree(node)
    random.Random(5).shuffle(names)
    with MountWithMetrics(node) as mount:
        for number, name in enumerate(names):
            if number == len(names) // 3:
                wait_until(lambda: worker_metric(node, "UfsReads") > len(names) / 2, "most files are cached")
            assert mount.read(*name) == content(*name)
    total = sum(len(content(*name)) for name in names)
    wait_until(lambda: worker_metric(node, "BytesReadUfsAll") >= total, "all is counted")
    assert worker_metric(node, "BytesReadUfsAll") == total  # nothing is read twice


@pytest.mark.slow
def test_nothing_is_prefetched_when_disabled(make_node):
    node = make_node().start()
    names = make_tree(node)
    with MountWithMetrics(node, "alluxd.fuse.ahead.files.max=0") as mount:
        for name in names:
            assert mount.read(*name) == content(*name)
        assert mount.metric("AheadFiles") == 0


def test_a_file_cached_by_another_worker_after_a_listing_is_read_from_it(make_node):
    node = make_node().start()
    other = node.directory / "other"
    other.mkdir()
    lease = f"alluxd.worker.lease.socket={other}/lease"
    second = Daemon("alluxio-worker", [
        "-C", str(node.conf), "-Dalluxio.worker.rpc.port=0", "-Dalluxio.worker.web.port=0", f"-D{lease}",
        f"-Dalluxio.work.dir={other}", f"-Dalluxio.worker.tieredstore.level0.dirs.path={other}/ram"],
        node.directory / "second.log", host=node.host)
    try:
        second.wait_serving()
        with mounted(node) as mount:
            assert os.listdir(mount.point) == []
            node.alluxio("fs", "mkdir", "/d")  # once this returns, the mount receives invalidations
            (node.ufs / "f").write_bytes(content(1, 1))
            assert (mount.point / "f").stat().st_size == len(content(1, 1))
            cached_at = time.monotonic()
            node.alluxio(f"-D{lease}", "fs", "checksum", "/f")
            wait_until(lambda: "100%" in node.alluxio("fs", "ls", "/f").stdout, "the master knows the replica")
            # Until then the mount assumes no replica.
            time.sleep(max(0, cached_at + 1 - time.monotonic()))
            assert (mount.point / "f").read_bytes() == content(1, 1)
        assert worker_metric(node, "UfsReads") == 0
    finally:
        second.stop()


@pytest.mark.slow
def test_a_tree_larger_than_the_cache_is_read_correctly_each_time(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "16MB"}).start()
    names = make_tree(node)  # about 60 MB
    with MountWithMetrics(node) as mount:
        for _ in range(3):
            for name in names:
                assert mount.read(*name) == content(*name)


@pytest.mark.slow
@pytest.mark.sanitized
def test_files_change_or_disappear_while_others_are_read(make_node):
    node = make_node().start()
    names = make_tree(node)
    with MountWithMetrics(node) as mount:
        for name in names[:100]:
            assert mount.read(*name) == content(*name)
        wait_for_prefetch(mount)
        make_tree(node, version=1)
        gone = names[-1]
        (node.ufs / f"{gone[0]:02d}/{gone[1]:02d}").unlink()
        # Each read returns the prefetched version or the current one, never a mixture.
        for name in names[100:100 + iterations(150)]:
            assert mount.read(*name) in (content(*name), content(*name, 1))
        with pytest.raises(OSError):
            mount.read(*gone)


@pytest.mark.skipif(tuple(map(int, os.uname().release.split(".")[:2])) < (6, 2), reason="names expire since Linux 6.2")
def test_the_kernel_caches_old_files_until_they_change(make_node):
    def seen(name):
        try:
            status = (reader.point / name).stat()
            return status.st_size, status.st_mode & 0o777
        except FileNotFoundError:
            return None

    def are_cached():
        for name in names:
            assert (reader.point / name).read_bytes() == b"old" and seen(name) == (3, 0o644)
        time.sleep(1.1)  # longer than the short cache timeout
        before = reader.metric("TotalCalls_count")
        return all(map(seen, names)) and reader.metric("TotalCalls_count") == before

    def stat_blocks(name):
        return subprocess.run(["timeout", "-s", "KILL", "0.5", "stat", reader.point / name], check=False,
                              stdout=subprocess.DEVNULL).returncode != 0

    node = make_node().start()
    names = ["removed", "replaced", "appended", "closed", "own", "missed"]
    for name in names:
        (node.ufs / name).write_bytes(b"old")
        (node.ufs / name).chmod(0o644)
    with mounted(node, point="writer") as writer, MountWithMetrics(node) as reader:
        wait_until(are_cached, "the kernel serves stat from its cache")
        (writer.point / "removed").unlink()
        (writer.point / "new").write_bytes(b"longer")
        (writer.point / "new").rename(writer.point / "replaced")
        (writer.point / "closed").chmod(0o600)
        for path in (writer.point / "appended", reader.point / "own"):
            with open(path, "ab") as file:
                file.write(b"er")
        assert seen("removed") is None and seen("replaced")[0] == 6
        assert [seen(name) for name in ("appended", "closed", "own")] == [(5, 0o644), (3, 0o600), (5, 0o644)]
        assert (reader.point / "replaced").read_bytes() == b"longer"
        stop_process(node.master)  # an unreachable master may have stopped notifying the mount
        try:
            wait_until(lambda: stat_blocks("missed"), "the kernel revalidates the name")
        finally:
            os.kill(node.master.pid, signal.SIGCONT)
