"""Requests over io_uring: the mount as always, on a kernel that offers them (Linux 6.14 and later).
The kernel's parameter is on while these tests run, and as it was afterwards."""

import hashlib
import os
import signal
import subprocess
import threading
import time
from contextlib import suppress

import pytest

import mounts
from conftest import DEADLINE_S, stop_process, wait_until
from mounts import is_mounted, mounted, needs_fuse
from test_read_only import test_what_was_changed_in_the_store_is_read_whole as read_what_was_changed
from test_trouble import test_close_tells_what_a_mapping_could_not_write as lose_what_was_mapped

SLOW = 5 if os.environ.get("ALLUXD_SLOW") else 1
PARAMETER = "/sys/module/fuse/parameters/enable_uring"
pytestmark = [needs_fuse, pytest.mark.xdist_group("ring"), pytest.mark.skipif(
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


def threads(mount):
    """Those of its ring, by processor."""
    tasks = f"/proc/{mount.daemon.pid}/task"
    found = []
    for task in os.listdir(tasks):
        with suppress(FileNotFoundError, ProcessLookupError), \
                open(f"{tasks}/{task}/comm", encoding="ascii") as file:  # it may have ended
            if file.read().strip() == "fuse-ring":
                found.append(tuple(sorted(os.sched_getaffinity(int(task)))))
    return found


@pytest.mark.parametrize("options", [(), ("no_passthrough",)])
def test_many_programs_at_once(make_node, options):
    """Small and large reads and writes, names and attributes, from more threads than processors."""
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
        wait_until(lambda: len(threads(mount)) >= os.cpu_count(), "each processor has its thread")
        workers = [threading.Thread(target=work, args=(mount.point / f"d{n}", n)) for n in range(12)]
        for worker in workers:
            worker.start()
        for worker in workers:
            worker.join(120 * SLOW)
            assert not worker.is_alive()
        assert not errors


def test_a_read_that_finds_another_content_is_answered(make_node):
    """The kernel holds the pages that the answer is for until it leaves, and that is last."""
    read_what_was_changed(make_node().start())


def test_a_mapping_that_cannot_be_written(make_node):
    """The kernel drops the pages after the answer for them, which leaves last."""
    lose_what_was_mapped(lambda **_: make_node(
        {"alluxio.user.file.writetype.default": "MUST_CACHE",
         "alluxio.user.rpc.retry.max.duration": "20s"}).start())  # close(2) waits for the worker


def test_who_waits_holds_up_nobody_and_can_be_interrupted(make_node):
    """Twenty readers wait for a worker that stands still; the mount goes on, and a signal ends them."""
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
                subprocess.run(["taskset", "-c", str(processor), "stat", "-f", str(mount.point)],
                               stdout=subprocess.DEVNULL, timeout=40, check=True)  # readers wait longer
            for reader in readers:
                reader.send_signal(signal.SIGTERM)
            for late in range(30):  # the signal meets their requests on the way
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
def test_it_ends_while_it_is_used(make_node, how):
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
