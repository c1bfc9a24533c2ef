"""Reading files that another client is still writing."""

import contextlib
import errno
import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager

import pytest

from conftest import Daemon, stop_process, wait_until
from mounts import mounted, needs_fuse
from netns import Host

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

ELSEWHERE = ["alluxio.user.short.circuit.enabled=false"]  # as on a host without the writer's worker
SOON_S = 5  # much shorter than any timeout of the mount


def wait_visible(path):
    """Wait until `path` exists, and return it. The master learns of a new file after about 40
    ms."""
    wait_until(path.exists, f"{path.name} is there")
    return path


@pytest.mark.parametrize("options, write_type", [([], "ASYNC_THROUGH"),
                                                 (["no_passthrough"], "CACHE_THROUGH")])
def test_data_written_so_far_is_readable(node, options, write_type):
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount, \
            mounted(node, point="other", options=options) as other, \
            open(mount.point / "log", "wb", buffering=0) as log:
        log.write(b"one\n")
        theirs = wait_visible(other.point / "log")
        assert theirs.stat().st_size == 4
        with open(theirs, "rb", buffering=0) as reader:
            assert reader.read() == b"one\n"
            log.write(b"two\n")
            assert reader.read() == b"two\n"
            assert os.fstat(reader.fileno()).st_size == theirs.stat().st_size == 8
            log.write(b"three\n")
            log.close()
            assert reader.read() == b"three\n"
            assert theirs.read_bytes() == b"one\ntwo\nthree\n"
        assert theirs.stat().st_size == 14


def test_file_being_written_on_another_host_is_read_without_waiting(node, mount, tmp_path):
    """The master learns the file's location after a second or two. Until then it appears empty."""
    (mount.point / "d").mkdir()
    (mount.point / "d" / "whole").write_bytes(b"whole")
    with mounted(node, point="other", properties=ELSEWHERE) as other, \
            open(mount.point / "d" / "log", "wb", buffering=0) as log:
        log.write(b"so far")
        theirs = wait_visible(other.point / "d" / "log")
        began = time.monotonic()
        subprocess.run(["cp", "-r", other.point / "d", tmp_path / "copy"], check=True)
        assert time.monotonic() - began < SOON_S
        assert (tmp_path / "copy" / "whole").read_bytes() == b"whole"
        assert (tmp_path / "copy" / "log").read_bytes() in (b"", b"so far")
        with open(theirs, "rb", buffering=0) as reader:
            wait_until(lambda: theirs.stat().st_size == 6, "its length is seen")
            assert reader.read() == b"so far"
            log.write(bytes(3 << 20))
            assert reader.read() == bytes(3 << 20)
            log.write(b"end")
            log.close()
            assert reader.read() == b"end"
            assert theirs.stat().st_size == 6 + (3 << 20) + 3


def test_a_file_that_is_replaced_by_an_unfinished_one_is_stale(node, mount):
    (node.ufs / "f").write_bytes(b"old")
    fd = os.open(mount.point / "f", os.O_RDWR)
    with mounted(node, point="other") as other:
        (other.point / "f").unlink()
        with open(other.point / "f", "wb", buffering=0) as new:
            new.write(b"new")
            wait_visible(mount.point / "f")
            (node.ufs / "f").write_bytes(b"so far")
            with pytest.raises(OSError) as error:
                os.ftruncate(fd, 2)
            assert error.value.errno == errno.ESTALE
        assert (mount.point / "f").read_bytes() == b"new"
    os.close(fd)


@contextmanager
def tailed(path, how="-f"):
    tail = subprocess.Popen(["tail", "-s", "0.05", how, path], stdout=subprocess.PIPE)
    try:
        yield tail.stdout
    finally:
        tail.kill()
        tail.wait()
        tail.stdout.close()


def test_tail_follows(node, mount):
    """tail follows a file that is being written, and appends by other clients to an old file."""
    with mounted(node, point="other") as other, mounted(node, point="elsewhere", properties=ELSEWHERE) as elsewhere, \
            mounted(node, point="slow", options=["no_passthrough"]) as slow:
        with open(mount.point / "log", "wb", buffering=0) as log:
            log.write(b"0\n")
            with tailed(wait_visible(other.point / "log")) as tail:
                for at in range(1, 5):
                    assert tail.readline() == b"%d\n" % (at - 1)
                    log.write(b"%d\n" % at)
        (mount.point / "log").write_bytes(b"first\n")
        with tailed(elsewhere.point / "log") as one, tailed(elsewhere.point / "log", "-F") as two, \
                tailed(slow.point / "log") as three:
            for at, writer in enumerate((mount, elsewhere, slow, mount)):
                want = b"%d\n" % (at - 1) if at > 0 else b"first\n"
                assert [tail.readline() for tail in (one, two, three)] == [want] * 3
                with open(writer.point / "log", "ab") as log:
                    log.write(b"%d\n" % at)
        with open(elsewhere.point / "synced", "wb", buffering=0) as log:
            log.write(b"0\n")
            os.fsync(log.fileno())
            with tailed(mount.point / "synced") as tail:
                for at in range(1, 4):
                    assert tail.readline() == b"%d\n" % (at - 1)
                    log.write(b"%d\n" % at)
                    os.fsync(log.fileno())


def start_worker_in_container(node):
    """Start the worker in a PID namespace, where it cannot see its clients' processes."""
    container = Host(node.host.address)
    container.enter = ["unshare", "--pid", "--fork", "--kill-child"]
    node.worker = Daemon("alluxio-worker", ["-C", str(node.conf)], node.directory / "worker.log", host=container)
    node.worker.wait_serving()


@pytest.mark.parametrize("dies", ["mount", "mount in another container", "host"])
def test_files_of_a_killed_writer_are_completed(node, mount, dies):
    """As on a local disk, the data becomes an ordinary file. It is also persisted to the UFS."""
    if dies == "mount in another container":
        if os.geteuid() != 0:
            pytest.skip("containers need root")
        node.worker.stop()
        start_worker_in_container(node)
    changes = {"changed": (3, b"AB", b"012AB56789"), "longer": (10, b"AB", b"0123456789AB")}
    for write_type in ("ASYNC_THROUGH", "CACHE_THROUGH"):
        name = write_type.lower()
        for change in changes:
            (mount.point / f"{name}.{change}").write_bytes(b"0123456789")
        with mounted(node, point="other", properties=[f"alluxio.user.file.writetype.default={write_type}"]) as other:
            old = [open(other.point / f"{name}.{change}", "r+b", buffering=0) for change in changes]
            for file, (at, data, _) in zip(old, changes.values()):
                os.pwrite(file.fileno(), data, at)
                os.fsync(file.fileno())
            log = os.open(other.point / name, os.O_WRONLY | os.O_CREAT)
            os.write(log, b"left")
            os.fsync(log)
            again = os.open(other.point / f"{name}.again", os.O_WRONLY | os.O_CREAT)
            os.write(again, b"whole, ")
            os.close(os.dup(again))  # completes the file; shells do this
            os.write(again, b"and more")
            os.fsync(again)
            if dies == "host":
                node.worker.kill()
            with ThreadPoolExecutor(1) as pool:
                if dies == "mount":  # kill it during a close(2) that the master has not seen yet
                    stop_process(node.master)
                    wait([pool.submit(old.pop(0).close)], timeout=0.3)
                other.daemon.kill()
                os.kill(node.master.pid, signal.SIGCONT)
            with contextlib.suppress(OSError):  # may succeed if nothing is left to flush
                os.close(again)
            for close in (lambda: os.close(log), *(file.close for file in old)):
                with pytest.raises(OSError):
                    close()
        if dies == "host":
            node.start_worker()
        ours = mount.point / name
        for change, (_, _, right) in changes.items():
            wait_until(lambda change=change, right=right: (mount.point / f"{name}.{change}").read_bytes() == right,
                       f"what was synced of it is in {name}.{change}")
        assert (mount.point / f"{name}.again").read_bytes() == b"whole, and more"
        wait_until(lambda name=name: node.alluxio("fs", "cat", f"/{name}", check=False).stdout == "left",
                   "it is complete")
        with open(ours, "r+b", buffering=0) as file:
            file.write(b"L")
        with open(ours, "ab", buffering=0) as file:
            file.write(b", and more")
        assert ours.read_bytes() == b"Left, and more"
        wait_until(lambda name=name: (node.ufs / name).exists() and
                   (node.ufs / name).read_bytes() == b"Left, and more", "the file is persisted")
    if dies == "mount in another container":
        node.worker.kill()  # the unshare wrapper ignores SIGTERM


OLD = {"old": b"0123456789", "log": b"one\n", "longer": b"first"}
WRITTEN = {"new": b"new, more", "old": b"012AB5678,", "log": b"one\ntwo\n, more", "longer": b"first, second, more"}


class Writes:
    """Writes to four open files: new, modified in place, O_APPEND, and extended by pwrite."""

    def __init__(self, directory):
        directory.mkdir()
        for name, data in OLD.items():
            (directory / name).write_bytes(data)
        self.directory = directory
        self.new = os.open(directory / "new", os.O_WRONLY | os.O_CREAT)
        self.old = os.open(directory / "old", os.O_RDWR)
        self.log = os.open(directory / "log", os.O_WRONLY | os.O_APPEND)
        self.longer = os.open(directory / "longer", os.O_RDWR)
        self.files = [self.new, self.old, self.log, self.longer]
        for file, data, at in ((self.new, b"new", 0), (self.old, b"AB", 3), (self.longer, b", second", 5)):
            os.pwrite(file, data, at)
        os.write(self.log, b"two\n")
        wait_visible(directory / "new")

    def go_on(self):
        for file, data, at in ((self.new, b", more", 3), (self.old, b",", 9), (self.longer, b", more", 13)):
            os.pwrite(file, data, at)
        os.write(self.log, b", more")

    def sync(self):
        for file in self.files:
            os.fsync(file)

    def close(self):
        """Close all files, and return those for which close failed."""
        return [file for file in self.files if not self.closes(file)]

    @staticmethod
    def closes(file):
        try:
            os.close(file)
            return True
        except OSError:
            return False

    def read(self):
        return {name: (self.directory / name).read_bytes() for name in WRITTEN}


def test_writes_survive_a_worker_restart(node, mount):
    """Cover three writers: one closes during the outage, one times out, and one is killed later."""
    with mounted(node, point="hasty", properties=["alluxd.user.worker.retry.max.duration=10ms"]) as hasty, \
            mounted(node, point="killed") as killed, ThreadPoolExecutor(1) as pool:
        patient, given_up, dead = (Writes(at.point / name)
                                   for at, name in ((mount, "a"), (hasty, "b"), (killed, "c")))
        with subprocess.Popen(["sh", "-c", 'exec 1<>"$0" && printf 01 && read -r go && printf 23',
                               mount.point / "a" / "shell"], stdin=subprocess.PIPE) as shell:
            wait_until(lambda: wait_visible(mount.point / "a" / "shell").read_bytes() == b"01", "it writes")
            given_up.go_on()
            given_up.sync()
            node.worker.kill()
            patient.go_on()
            dead.go_on()
            assert given_up.close() != []
            closing = pool.submit(patient.close)
            assert wait([closing], timeout=0.3).not_done
            node.start_worker()
            shell.communicate(b"go\n")
        dead.sync()
        killed.daemon.kill()
        assert closing.result() == []
        assert patient.read() == WRITTEN
        assert (mount.point / "a" / "shell").read_bytes() == b"0123"
        dead.close()
    for name in ("b", "c"):
        given_up.directory = mount.point / name
        wait_until(lambda: given_up.read() == WRITTEN, f"what was synced in {name} is there")
