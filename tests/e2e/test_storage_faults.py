"""Storage that is full, read-only, damaged or changed behind the cache gives a clear error or the
correct data, never wrong data. With an unavailable server, calls return in time, and a signal
interrupts the wait."""

import errno
import mmap
import os
import random
import re
import resource
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from conftest import RETRY, random_bytes, stop_process, wait_until
from mounts import mounted, needs_fuse
from test_faults import index_is_written
from wire import Channel

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="mounts file systems: needs root")

PATIENCE_S = 30  # time limit for a call that should succeed
RETRY_S = 10  # time limit when a server is unavailable
SLOW = 10 if "ALLUXD_SLOW" in os.environ else 1
ANSWER_S = 6 * RETRY_S * SLOW  # one FUSE request may need several RPCs
MB = 1 << 20


def limits(seconds):
    return {key: f"{seconds:.0f}s" for key in (
        "alluxio.user.rpc.retry.max.duration", "alluxio.user.block.read.retry.max.duration",
        "alluxio.user.file.write.init.max.duration", "alluxio.user.streaming.data.write.timeout",
        "alluxio.user.streaming.writer.close.timeout")}


PROPERTIES = limits(PATIENCE_S) | {"alluxio.worker.free.space.timeout": "1s"}


def content(name, size):
    return random_bytes(random.Random(f"{name} {size}"), size)


@pytest.fixture
def start_node(make_node):
    return lambda **properties: make_node(
        PROPERTIES | {key.replace("__", "."): value for key, value in properties.items()}).start()


def fill(folder, count, size, prefix="f"):
    for i in range(count):
        (folder / f"{prefix}{i}").write_bytes(content(f"{prefix}{i}", size))


def check(folder, count, size, prefix="f"):
    for i in range(count):
        assert (folder / f"{prefix}{i}").read_bytes() == content(f"{prefix}{i}", size), i


def cached_files(node):
    return [path for path in node.ram.rglob("*")
            if re.fullmatch(r"\d+\.\d+", path.name) and path.parent.name != ".tmp"]


# --- Full storage ---


@pytest.mark.slow
def test_a_tier_full_of_pinned_and_unwritten_files_still_serves(start_node):
    node = start_node(**{"alluxio.worker.ramdisk.size": "32MB",
                         "alluxio.user.file.writetype.default": "ASYNC_THROUGH",
                         "alluxio.user.file.persistence.initial.wait.time": "1h"})
    fill(node.ufs, 6, 8 * MB)
    with mounted(node) as mount:
        fill(mount.point, 3, 8 * MB, "pinned")  # pinned until they are persisted
        writing = open(mount.point / "writing", "wb")
        writing.write(content("writing", 6 * MB))
        writing.flush()
        check(mount.point, 6, 8 * MB)
        # the cache is full, so this is written through
        (mount.point / "more").write_bytes(content("more", 16 * MB))
        assert (node.ufs / "more").read_bytes() == content("more", 16 * MB)
        writing.close()
        assert (mount.point / "writing").read_bytes() == content("writing", 6 * MB)
        check(mount.point, 3, 8 * MB, "pinned")
        check(mount.point, 6, 8 * MB)


@contextmanager
def small_disk(node, megabytes):
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", str(node.ram)],
                   check=True)
    try:
        yield
    finally:
        if node.worker is not None:
            node.worker.kill()
        subprocess.run(["umount", "-l", str(node.ram)], check=True)


@pytest.mark.slow
@needs_root
def test_a_full_disk_under_a_tier_still_serves(make_node):
    # The index is on the same disk, so the disk fills up before the quota is reached.
    node = make_node(PROPERTIES | {"alluxio.user.file.writetype.default": "CACHE_THROUGH",
                                   "alluxio.worker.ramdisk.size": "24MB"})
    node.format_master()
    node.start_master()
    with small_disk(node, 24):
        node.format_worker()
        node.start_worker()
        fill(node.ufs, 10, 4 * MB)
        with mounted(node) as mount:
            for _ in range(3):  # the reads fill the disk before each round of writes
                check(mount.point, 10, 4 * MB)
                fill(mount.point, 3, 4 * MB, "written")
            check(mount.point, 3, 4 * MB, "written")
            check(node.ufs, 3, 4 * MB, "written")
            check(mount.point, 10, 4 * MB)
        with mounted(node, properties=["alluxio.user.file.writetype.default=MUST_CACHE"]) as mount:
            large = mount.point / "large"
            with pytest.raises(OSError):
                large.write_bytes(content("large", 30 * MB))
            # As on any file system, the part that fitted may remain.
            assert not large.exists() or content("large", 30 * MB).startswith(large.read_bytes())
        node.worker.stop()
        node.start_worker()
        with mounted(node) as mount:
            check(mount.point, 10, 4 * MB)


@pytest.mark.slow
@needs_root
def test_a_tier_that_turns_read_only_is_dropped(start_node):
    node = start_node(**{"alluxio.user.file.writetype.default": "CACHE_THROUGH"})
    fill(node.ufs, 6, MB)
    with mounted(node) as mount:
        check(mount.point, 3, MB)
        # From now on, every open by path sees a read-only file system.
        subprocess.run(["mount", "--bind", str(node.ram), str(node.ram)], check=True)
        subprocess.run(["mount", "-o", "remount,bind,ro", str(node.ram)], check=True)
        try:
            check(mount.point, 6, MB)
            fill(mount.point, 2, MB, "written")
            check(mount.point, 2, MB, "written")
            check(node.ufs, 2, MB, "written")
            check(mount.point, 6, MB)
            wait_until(lambda: "event=storage_lost" in node.worker.text(), "the worker logs the lost tier")
            lost = f"{node.ram} (MEM)\n"
            wait_until(lambda: lost in node.alluxio("fsadmin", "doctor", "storage", check=False).stdout,
                       "the master reports the lost tier")
            assert lost in node.alluxio("fsadmin", "report").stdout
        finally:
            # lazy, because the mount may be busy
            subprocess.run(["umount", "-l", str(node.ram)], check=True)
        node.worker.stop()
        node.start_worker()
        check(mount.point, 6, MB)
        check(mount.point, 2, MB, "written")


@pytest.mark.slow
def test_open_files_survive_descriptor_exhaustion(start_node):
    node = start_node(**limits(RETRY_S))
    fill(node.ufs, 1, MB)
    node.alluxio("fs", "load", "/")  # cache the file without opening it in this mount
    with mounted(node) as mount:
        pid = mount.daemon.pid
        with open(mount.point / "written", "wb", buffering=0) as file:
            file.write(content("written", 2 * MB)[:MB])
            _, most = resource.prlimit(pid, resource.RLIMIT_NOFILE)
            before = resource.prlimit(pid, resource.RLIMIT_NOFILE, (10, most))
            with pytest.raises(OSError) as refused:
                (mount.point / "f0").read_bytes()
            assert refused.value.errno == errno.EMFILE
            resource.prlimit(pid, resource.RLIMIT_NOFILE, before)
            file.write(content("written", 2 * MB)[MB:])
        check(mount.point, 1, MB)
        assert (mount.point / "written").read_bytes() == content("written", 2 * MB)


# --- Damaged cache files and index ---


def damage_truncate(path):
    os.truncate(path, path.stat().st_size // 2)


def damage_empty(path):
    os.truncate(path, 0)


def damage_flip(path):
    with open(path, "r+b") as file:
        for at in (5, path.stat().st_size // 2, path.stat().st_size - 1):
            file.seek(at)
            byte = file.read(1)
            file.seek(at)
            file.write(bytes([byte[0] ^ 0x10]))


def damage_remove(path):
    path.unlink()


def damage_replace(path):
    path.unlink()
    path.mkdir()


@pytest.mark.parametrize("damage", [damage_truncate, damage_empty, damage_flip, damage_remove,
                                    damage_replace])
@pytest.mark.parametrize("short_circuit", ["true", "false"])
@pytest.mark.parametrize("when", ["while it is down", "before its first use"])
def test_a_damaged_cache_file_is_fetched_again(start_node, damage, when, short_circuit):
    node = start_node(**{"alluxio.user.short.circuit.enabled": short_circuit})
    fill(node.ufs, 2, 3 * MB + 5)
    with mounted(node) as mount:
        check(mount.point, 2, 3 * MB + 5)
    wait_until(lambda: index_is_written(node), "the index has them")
    node.worker.stop()
    if when != "while it is down":
        node.start_worker()
    assert len(cached_files(node)) == 2
    for path in cached_files(node):
        damage(path)
    if when == "while it is down":
        node.start_worker()
    with mounted(node) as mount:
        for _ in range(2):
            check(mount.point, 2, 3 * MB + 5)


@pytest.mark.parametrize("damage", [damage_truncate, damage_empty, damage_remove, damage_replace])
@pytest.mark.parametrize("short_circuit", ["true", "false"])
def test_a_cache_file_damaged_while_in_use_is_fetched_again(start_node, damage,
                                                                     short_circuit):
    node = start_node(**{"alluxio.user.short.circuit.enabled": short_circuit})
    fill(node.ufs, 2, 3 * MB + 5)
    with mounted(node) as mount:
        check(mount.point, 2, 3 * MB + 5)
        check(mount.point, 2, 3 * MB + 5)
    for path in cached_files(node):
        damage(path)
    with mounted(node) as mount:
        for _ in range(2):
            check(mount.point, 2, 3 * MB + 5)


def drop_index(index):
    shutil.rmtree(index)


def cut_index(index):
    for path in index.iterdir():
        if path.is_file():
            os.truncate(path, path.stat().st_size // 2)


def scribble_index(index):
    rng = random.Random(1)
    for path in index.iterdir():
        if path.is_file() and path.stat().st_size > 0:
            path.write_bytes(random_bytes(rng, path.stat().st_size))


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("damage", [drop_index, cut_index, scribble_index])
def test_a_damaged_index_loses_only_the_cache(start_node, damage):
    node = start_node()
    fill(node.ufs, 5, MB)
    with mounted(node) as mount:
        check(mount.point, 5, MB)
        wait_until(lambda: index_is_written(node), "the index has them")
        node.worker.kill()
        indexes = list(node.ram.rglob(".index"))
        assert len(indexes) == 1
        damage(indexes[0])
        node.start_worker()
        for _ in range(2):
            check(mount.point, 5, MB)
        assert len(cached_files(node)) == 5


# --- Changes in the UFS ---


def grow(path):
    with open(path, "ab") as file:
        file.write(b"more" * 1000)


def shrink(path):
    os.truncate(path, MB)


def rewrite(path):
    path.write_bytes(content("other", 3 * MB))


def replace(path):
    other = path.with_name("other")
    other.write_bytes(content("replaced", 2 * MB + 1))
    other.replace(path)


@pytest.mark.parametrize("change", [grow, shrink, rewrite, replace])
@pytest.mark.parametrize("cached", ["wholly", "partly", "not"])
@pytest.mark.parametrize("interval", ["-1", "0"])
def test_a_ufs_file_that_changes_is_never_mixed(start_node, change, cached, interval):
    node = start_node(**{"alluxio.user.file.metadata.sync.interval": interval})
    path = node.ufs / "f"
    path.write_bytes(content("f", 3 * MB))
    before = path.read_bytes()
    with mounted(node) as mount:
        point = mount.point / "f"
        assert point.stat().st_size == 3 * MB
        if cached == "wholly":
            assert point.read_bytes() == before
        elif cached == "partly":
            with open(point, "rb", buffering=0) as file:
                assert file.read(1000) == before[:1000]
        change(path)
        after = path.read_bytes()
        if interval == "-1":
            for _ in range(3):
                try:
                    data = point.read_bytes()
                    assert data in (before, after), len(data)
                except OSError:
                    pass
            node.alluxio("fs", "ls", "-f", "/f")

        def is_new():
            try:
                return point.read_bytes() == after
            except OSError:
                return False  # the kernel refreshes the length after a second
        wait_until(is_new, "the new content is read")


@pytest.mark.slow
def test_a_ufs_file_that_cannot_be_read_gives_an_error(start_node):
    node = start_node(**limits(RETRY_S / 2))
    fill(node.ufs, 3, MB)
    with mounted(node) as mount:
        assert sorted(os.listdir(mount.point)) == ["f0", "f1", "f2"]
        (node.ufs / "f0").unlink()
        (node.ufs / "f0").mkdir()
        (node.ufs / "f1").unlink()
        os.mkfifo(node.ufs / "f1")
        for name in ("f0", "f1"):
            start = time.monotonic()
            with pytest.raises(OSError):
                (mount.point / name).read_bytes()
            assert time.monotonic() - start < ANSWER_S
        assert (mount.point / "f2").read_bytes() == content("f2", MB)


# --- Unavailable servers ---


class Outage:
    """A node whose servers can be killed or stopped. A second node's mount is its nested UFS."""

    def __init__(self, make_node, retry_s, **properties):
        self.node = make_node(PROPERTIES | limits(retry_s) | properties | {
            "alluxd.fuse.ufs.retry.max.duration": "0",
            "alluxio.user.file.writetype.default": "CACHE_THROUGH"}).start()
        self.other = make_node({"alluxio.user.file.writetype.default": "CACHE_THROUGH"}).start()
        self.undo = []

    def prepare(self, mount, other):
        self.mount = mount
        fill(self.node.ufs, 4, MB)
        fill(self.other.ufs, 4, MB)
        self.node.alluxio("fs", "mount", "/nested", str(other.point))
        self.other_mount = other
        for folder in (mount.point, mount.point / "nested"):
            assert (folder / "f0").read_bytes() == content("f0", MB)
            assert (folder / "f1").stat().st_size == MB  # loads the metadata, but not the data

    def folder(self, server):
        return self.mount.point / "nested" if server == "ufs" else self.mount.point

    def disable(self, server, how):
        if server == "ufs":
            daemon, start = self.other_mount.daemon, None
        elif server == "master":
            daemon, start = self.node.master, self.node.start_master
        else:
            daemon, start = self.node.worker, self.node.start_worker
        if how == "killed":
            daemon.kill()
            self.undo.append(start)
        else:
            stop_process(daemon)
            self.undo.append(lambda: os.kill(daemon.pid, signal.SIGCONT))

    def restore(self):
        while self.undo:
            self.undo.pop()()


@contextmanager
def outage(make_node, retry_s, **properties):
    it = Outage(make_node, retry_s, **properties)
    with mounted(it.other) as other, mounted(it.node) as mount:
        it.prepare(mount, other)
        try:
            yield it
        finally:
            it.restore()


def start_operation(operation, folder):
    command = {"read": ["cat", str(folder / "f1")],
               "write": ["dd", "if=/dev/zero", f"of={folder / 'new'}", "bs=64k", "count=32"],
               "stat": ["stat", str(folder / "never seen")]}[operation]
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                            stderr=subprocess.DEVNULL)


OUTAGES = [("master", "killed"), ("master", "stopped"), ("worker", "killed"), ("worker", "stopped"),
        ("ufs", "stopped")]


@pytest.mark.slow
@pytest.mark.sanitized
@pytest.mark.parametrize("server,how", OUTAGES)
def test_calls_return_while_a_server_is_unavailable(make_node, server, how):
    with outage(make_node, RETRY_S, **{"alluxd.underfs.local.timeout": f"{15 * SLOW}s"}) as it:
        it.disable(server, how)
        running = {operation: start_operation(operation, it.folder(server))
                   for operation in ("read", "write", "stat")}
        start = time.monotonic()
        try:
            if server == "ufs":  # the master must reply before the client considers it dead
                wait_until(lambda: re.fullmatch(
                    "the under file system .*: it is needed for /nested/nobody\n", it.node.alluxio(
                        "fs", f"-D{RETRY}=2s", "stat", "/nested/nobody", check=False).stdout), "the master reports the hung UFS")
            for operation, process in running.items():
                try:
                    process.wait(max(1, start + ANSWER_S - time.monotonic()))
                except subprocess.TimeoutExpired:
                    pytest.fail(f"{operation} did not return within {ANSWER_S} s")
        finally:
            it.restore()
        for process in running.values():
            process.wait(60)
        folder = it.folder(server)
        wait_until(lambda: succeeds(lambda: check(folder, 4, MB)), "files are read again")
        if server != "ufs":  # the UFS driver renames an open file, which a mount does not support
            wait_until(lambda: succeeds(lambda: (folder / "after").write_bytes(b"after")),
                       "files are written again")
            assert (folder / "after").read_bytes() == b"after"


@pytest.mark.slow(keep=1)
def test_a_hung_ufs_fails_only_its_own_paths(make_node):
    """The UFS calls cannot be cancelled: their threads stay blocked in the kernel."""
    quick = {"alluxd.underfs.local.timeout": f"{2 * SLOW}s", "alluxd.user.ufs.retry.max.duration": "100ms"}
    # a call that retried against the master would take 300 s
    with outage(make_node, 300, **quick) as it:
        nested = it.folder("ufs")
        it.disable("ufs", "stopped")
        calls = {"rm": lambda: (nested / "f1").unlink(),
                 "mv": lambda: (nested / "f2").rename(nested / "g2"),
                 "mkdir": lambda: (nested / "new").mkdir(),
                 "stat": lambda: (nested / "never seen").stat()}
        with ThreadPoolExecutor(len(calls)) as pool:
            running = {name: pool.submit(call) for name, call in calls.items()}
            assert "nested" in os.listdir(it.mount.point)
            assert (it.mount.point / "f1").read_bytes() == content("f1", MB)  # in another UFS
            assert (nested / "f0").read_bytes() == content("f0", MB)  # cached
            for name, call in running.items():
                with pytest.raises(OSError) as failed:
                    call.result(ANSWER_S)
                assert failed.value.errno == errno.EIO, name
        removal = it.node.alluxio("fs", "rm", "/nested/f3", check=False)
        assert removal.returncode != 0 and "has not answered for" in removal.stdout + removal.stderr
        it.restore()
        wait_until(lambda: succeeds((nested / "again").mkdir), "the UFS accepts changes again")
        assert (it.other.ufs / "again").is_dir()


def test_read_tries_another_worker_after_a_hung_one_uses_up_the_deadline(make_node):
    quick = {"alluxio.network.connection.health.check.timeout": "1s", "alluxio.user.short.circuit.enabled": "false"}
    node = make_node(quick).start()
    other = make_node({key: value for key, value in node.properties.items() if "worker" not in key})
    other.format_worker()
    (node.ufs / "f").write_text("f")
    node.alluxio("fs", "load", "/f")
    other.start_worker()
    stop_process(node.worker)
    try:
        assert node.alluxio("fs", f"-D{RETRY}=4s", "cat", "/f").stdout == "f"
    finally:
        os.kill(node.worker.pid, signal.SIGCONT)


def test_close_reports_a_failed_mmap_writeback(start_node):
    """munmap(2) writes the pages back but reports no error."""
    node = start_node(alluxio__user__file__writetype__default="MUST_CACHE")
    with mounted(node) as mount:
        (mount.point / "f").write_bytes(b"old" * 2000)
        fd = os.open(mount.point / "f", os.O_RDWR)
        with mmap.mmap(fd, 6000) as mapped:
            mapped[:5000] = b"n" * 5000
            node.worker.kill()
        with pytest.raises(OSError):
            os.close(fd)
        node.start_worker()
        assert (mount.point / "f").read_bytes() == b"old" * 2000


@needs_root
@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGABRT], ids=["killed", "crashed"])
def test_mount_exits_while_an_invalidation_is_deadlocked(start_node, end):
    """A mount thread needs the directory lock to invalidate a dentry. A program holds that lock
    while it waits for a reply from the mount."""
    node = start_node()

    def waits(process):
        try:
            return any(place.read_text(encoding="ascii") == "fuse_reverse_inval_entry"
                       for place in Path(f"/proc/{process.pid}/task").glob("*/wchan"))
        except OSError:
            return False  # a thread has just exited; the caller retries

    with mounted(node, point="other") as other, mounted(node) as mount, ThreadPoolExecutor() as pool:
        calls, number = [], 0
        while not waits(mount.daemon.process):
            if all(call.done() for call in calls):
                folder, number = f"d{number}", number + 1
                (other.point / folder / "old").mkdir(parents=True)
                os.listdir(mount.point / folder / "old")  # the kernel now caches the dentry
                for i in range(4):  # gets the directory delegated to `other`, so other clients wait
                    (other.point / folder / f"f{i}").touch()
                calls = [pool.submit(subprocess.run, ["mkdir", mount.point / folder / "new"], check=False)]
                time.sleep(0.02)
                calls.append(pool.submit(os.rename, other.point / folder / "old", other.point / folder / "moved"))
            assert number < 100
        mount.daemon.process.send_signal(end)
        mount.daemon.process.wait(PATIENCE_S)
        assert calls[0].result(PATIENCE_S).returncode != 0
        calls[1].result(PATIENCE_S)


@pytest.mark.slow
@pytest.mark.parametrize("server", ["master", "worker"])
def test_unmount_does_not_wait_for_a_hung_server(start_node, server):
    """In particular, it does not wait once for each of the many connections to the worker."""
    node = start_node()
    fill(node.ufs, 200, 300000)
    with mounted(node) as mount:
        with ThreadPoolExecutor(32) as readers:
            list(readers.map(Path.read_bytes, mount.point.iterdir()))
        stop_process(getattr(node, server))
        try:
            node.run("alluxio-fuse", "umount", "-w", "30", str(mount.point))
        finally:
            os.kill(getattr(node, server).pid, signal.SIGCONT)


def succeeds(call):
    try:
        call()
    except OSError:
        return False
    return True


@pytest.mark.slow
@pytest.mark.parametrize("server,how", OUTAGES)
def test_a_signal_interrupts_the_wait_for_a_server(make_node, server, how):
    with outage(make_node, 100 * SLOW) as it:
        it.disable(server, how)
        for end in (signal.SIGTERM, signal.SIGINT, signal.SIGKILL):
            for operation in ("read", "write", "stat"):
                process = start_operation(operation, it.folder(server))
                try:
                    process.wait(1)  # let it block; some calls return at once
                    continue
                except subprocess.TimeoutExpired:
                    process.send_signal(end)
                if end == signal.SIGINT and operation == "write":
                    # dd handles the first SIGINT: it closes its file and blocks in close(2).
                    try:
                        process.wait(5)
                    except subprocess.TimeoutExpired:
                        process.send_signal(end)
                try:
                    process.wait(50)  # half of the retry time
                except subprocess.TimeoutExpired:
                    pytest.fail(f"{operation} survived {end.name}")
                finally:
                    if process.poll() is None:
                        it.restore()
                        process.kill()
                        process.wait(60)
        it.restore()
        wait_until(lambda: succeeds(lambda: check(it.folder(server), 4, MB)), "files are read again")


@pytest.mark.slow
def test_reading_lost_unpersisted_data_fails_fast(make_node, tmp_path):
    """FreeWorker keeps unpersisted data. A read fails fast once the worker has reported the data
    lost. A file persisted after it was opened is read from the UFS. A read waits for an unavailable
    worker that has the data, even after the master has declared that worker lost."""
    node = make_node({"alluxio.master.worker.timeout": "1s", "alluxio.worker.ramdisk.size": "16MB",
                      "alluxio.worker.free.space.timeout": "1s",
                      "alluxio.master.lost.worker.detection.interval": "100ms",
                      "alluxio.worker.block.heartbeat.interval": "100ms",
                      "alluxio.user.file.writetype.default": "MUST_CACHE"}).start()
    (tmp_path / "f").write_bytes(content("f", 10 * MB))
    node.alluxio("fs", "copyFromLocal", tmp_path / "f", "/saved")
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=false"]) as mount:
        with open(mount.point / "saved", "rb") as opened:
            node.alluxio("fs", "persist", "/saved")
            node.alluxio("fs", "copyFromLocal", tmp_path / "f", "/old")
            refused = node.alluxio("fs", "copyFromLocal", tmp_path / "f", "/new", check=False)
            assert refused.returncode != 0 and "no space" in refused.stdout + refused.stderr
            node.alluxio("fs", "copyToLocal", "/old", tmp_path / "old")
            assert (tmp_path / "old").read_bytes() == content("f", 10 * MB)
            Channel(f"127.0.0.1:{node.worker_port}").call("BlockWorker", "FreeWorker")
            assert opened.read() == content("f", 10 * MB)
            assert node.alluxio("fs", "checksum", "/old").stdout == node.alluxio("fs", "checksum", "/saved").stdout
            node.worker.stop()
            for lost in (node.ram / "alluxioworker").glob("??/[0-9]*"):
                lost.unlink()
            node.start_worker()
        with pytest.raises(OSError) as failed:
            (mount.point / "old").read_bytes()
        assert failed.value.errno == errno.EIO
        assert "unavailable in both Alluxio and UFS" in mount.daemon.text()
    done = node.alluxio("fs", "cat", "/old", check=False)
    assert done.returncode != 0
    assert "unavailable in both Alluxio and UFS" in done.stdout + done.stderr
    (tmp_path / "f").write_bytes(b"kept")
    node.alluxio("fs", "copyFromLocal", tmp_path / "f", "/kept")
    node.worker.stop()
    with ThreadPoolExecutor() as pool:
        read = pool.submit(node.alluxio, "fs", "cat", "/kept")
        wait_until(lambda: "event=worker_lost" in node.master.text(), "the worker is declared lost")
        assert not read.done()
        node.start_worker()
        assert read.result().stdout == "kept"
    node.master.stop()  # a master with an empty namespace must not delete the worker's only copy
    node.format_master()
    node.start_master()
    wait_until(lambda: "event=other_namespace" in node.worker.text(), "the worker detects the new namespace")
    assert b"kept" in [left.read_bytes() for left in node.ram.glob("alluxioworker.*/??/[0-9]*")]
