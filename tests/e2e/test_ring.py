"""FUSE over io_uring (Linux 6.14 and later): the mount must behave as usual.

The kernel parameter is enabled while these tests run and restored afterwards."""

import hashlib
import os
import signal
import subprocess
import threading
import time
from contextlib import suppress

import pytest

import mounts
from conftest import DEADLINE_S, binaries, stop_process, wait_until
from mounts import is_mounted, mounted, needs_fuse
from test_read_only import test_file_changed_in_the_ufs_is_read_completely as check_ufs_change
from test_storage_faults import test_close_reports_a_failed_mmap_writeback as check_failed_writeback

SLOW = 5 if os.environ.get("ALLUXD_SLOW") else 1
PARAMETER = "/sys/module/fuse/parameters/enable_uring"
pytestmark = [pytest.mark.slow(keep=1),
              needs_fuse, pytest.mark.xdist_group("ring"), pytest.mark.skipif(
    not os.access(PARAMETER, os.W_OK), reason="this kernel has no FUSE over io_uring, or only root may turn it on")]


@pytest.fixture(autouse=True, scope="module")
def _offered():
    def write(value):
        with open(PARAMETER, "w", encoding="ascii") as file:
            file.write(value)
    with open(PARAMETER, encoding="ascii") as file:
        before = file.read().strip()
    try:
        write("Y")
    except OSError as error:
        pytest.skip(f"{PARAMETER}: {error.strerror}")
    mounts.ring = "true"
    yield
    mounts.ring = "false"
    write(before)


def ring_threads(mount):
    """Return the CPU affinity of each of the mount's ring threads."""
    tasks = f"/proc/{mount.daemon.pid}/task"
    found = []
    for task in os.listdir(tasks):
        with suppress(FileNotFoundError, ProcessLookupError), \
                open(f"{tasks}/{task}/comm", encoding="ascii") as file:  # it may have exited
            if file.read().strip() == "fuse-ring":
                found.append(tuple(sorted(os.sched_getaffinity(int(task)))))
    return found


@pytest.mark.parametrize("options", [(), ("no_passthrough",)])
def test_many_programs_at_once(make_node, options):
    """Mix small and large I/O with metadata operations, from more threads than CPUs."""
    node = make_node({"alluxio.user.file.writetype.default": "MUST_CACHE"}).start()
    errors = []

    def work(folder, number):
        try:
            folder.mkdir()
            for step in range(8):
                data = os.urandom(1 + (number * 7919 + step * 104729) % 3_000_000)
                path = folder / ("n" * 250 + str(step))
                path.write_bytes(data)
                assert path.stat().st_size == len(data)
                assert hashlib.md5(path.read_bytes()).digest() == hashlib.md5(data).digest()
                path.rename(folder / f"r{step}")
                assert not path.exists()
                with open(folder / f"r{step}", "rb") as file:
                    file.seek(len(data) // 2)
                    assert file.read() == data[len(data) // 2:]
            assert sorted(os.listdir(folder)) == [f"r{step}" for step in range(8)]
        except (OSError, AssertionError) as error:
            errors.append(error)

    with mounted(node, options=options) as mount:
        wait_until(lambda: len(ring_threads(mount)) >= os.cpu_count(), "each processor has its thread")
        workers = [threading.Thread(target=work, args=(mount.point / f"d{n}", n)) for n in range(12)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join(120 * SLOW)
            assert not worker.is_alive()
        assert not errors


def test_read_that_finds_a_new_version_gets_a_reply(make_node):
    """The kernel keeps the pages of the read locked until the reply is sent, which happens last."""
    check_ufs_change(make_node().start())


def test_close_reports_a_failed_mmap_writeback_over_the_ring(make_node):
    """The kernel drops the pages only after the reply to their write, which is sent last."""
    check_failed_writeback(lambda **_: make_node(
        {"alluxio.user.file.writetype.default": "MUST_CACHE",
         "alluxio.user.rpc.retry.max.duration": "20s"}).start())  # close(2) waits for the worker


def replies_on(processor, point):
    with suppress(subprocess.TimeoutExpired):
        return subprocess.run(["taskset", "-c", str(processor), "stat", "-f", str(point)],
                              stdout=subprocess.DEVNULL, timeout=3, check=True)
    return None


def test_blocked_readers_block_no_others_and_are_interruptible(make_node):
    """Twenty readers wait for a hung worker. The mount stays responsive, and a signal ends them."""
    node = make_node({"alluxio.user.short.circuit.enabled": "false",
                      "alluxio.user.rpc.retry.max.duration": "60s"}).start()
    (node.ufs / "f").write_bytes(os.urandom(3_000_000))
    (node.ufs / "known").write_bytes(b"")
    with mounted(node, options=["no_passthrough"]) as mount:
        (mount.point / "known").stat()
        stop_process(node.worker)
        readers = [subprocess.Popen(["cat", str(mount.point / "f")], stdout=subprocess.DEVNULL,
                                    stderr=subprocess.DEVNULL) for _ in range(20)]
        try:
            time.sleep(1)
            assert all(reader.poll() is None for reader in readers)
            for processor in sorted(os.sched_getaffinity(0)):
                # A request that finds no free slot stays queued after one is added (see ring.h),
                # so one attempt is not enough. The readers wait longer than this deadline.
                wait_until(lambda processor=processor: replies_on(processor, mount.point),
                           f"the mount replies on processor {processor}", deadline_s=20)
            for reader in readers:
                reader.send_signal(signal.SIGTERM)
            for late in range(30):  # the signal races with the request
                readers.append(subprocess.Popen(["cat", str(mount.point / "f")], stdout=subprocess.DEVNULL,
                                                stderr=subprocess.DEVNULL))
                time.sleep(late / 10_000)
                readers[-1].send_signal(signal.SIGTERM)
            for reader in readers:
                reader.wait(40)
        finally:
            node.worker.process.send_signal(signal.SIGCONT)
            for reader in readers:
                reader.kill()
        assert (mount.point / "f").read_bytes() == (node.ufs / "f").read_bytes()


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_mount_exits_while_in_use(make_node, how):
    node = make_node().start()
    (node.ufs / "f").write_bytes(b"f" * 100_000)
    with mounted(node) as mount:
        users = [subprocess.Popen(["sh", "-c", f"while cat '{mount.point}/f'; do :; done"],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                 for _ in range(4)]
        try:
            time.sleep(0.5)
            mount.daemon.process.send_signal(how)
            for user in users:
                user.wait(DEADLINE_S)
            wait_until(lambda: not mount.daemon.running(), "the mount's process ended")
        finally:
            for user in users:
                user.kill()
        if how == signal.SIGTERM:
            assert not is_mounted(mount.point)
        mount.start()
        assert (mount.point / "f").read_bytes() == b"f" * 100_000


def test_conflicts_with_other_clients_do_not_deadlock():
    """Run these unit tests on the ring, where a reply is sent only when its operation returns."""
    subprocess.run([binaries().parent / "tests/fuse_test_mount_conflicts"], check=True, timeout=240)
