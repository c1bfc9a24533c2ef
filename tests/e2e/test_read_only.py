"""Read-only mounts: the kernel opens and reads cached files without calling the mount, and changes
by other clients are still visible."""

import errno
import mmap
import os
import signal
import subprocess
import threading
import time
from contextlib import contextmanager

import pytest

from conftest import DEADLINE_S, free_ports, master_metric, stop_process, wait_until
from mounts import mounted, needs_fuse
from test_prefetch import metrics

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]


@pytest.fixture
def node(make_node):
    return make_node({"alluxio.user.rpc.retry.max.duration": "30s"}).start()


class DirectoryChanger:
    """Changes files through another directory: a second mount or the UFS."""

    def __init__(self, node, point):
        self.node = node
        self.point = point

    def write(self, name, content, times):
        (self.point / "new").write_bytes(content)
        os.utime(self.point / "new", times)
        os.rename(self.point / "new", self.point / name)

    def overwrite(self, name, content, times):
        (self.point / name).write_bytes(content)
        os.utime(self.point / name, times)

    def rename(self, name, new_name):
        os.rename(self.point / name, self.point / new_name)

    def remove(self, name):
        os.unlink(self.point / name)


class CliChanger(DirectoryChanger):
    """Changes files with the CLI, which cannot set timestamps."""

    def write(self, name, content, times):
        (self.node.directory / "local").write_bytes(content)
        if name in self.node.alluxio("fs", "ls", "/").stdout:
            self.remove(name)
        self.node.alluxio("fs", "copyFromLocal", str(self.node.directory / "local"), f"/{name}")

    overwrite = write

    def rename(self, name, new_name):
        self.remove(new_name)
        self.node.alluxio("fs", "mv", f"/{name}", f"/{new_name}")

    def remove(self, name):
        self.node.alluxio("fs", "rm", f"/{name}")


@contextmanager
def reader_and_others(node, others):
    if others == "store":
        with mounted(node, point="reader", options=["ro,attr_timeout=0.1,entry_timeout=0.1"],
                     properties=["alluxio.user.file.metadata.sync.interval=0"]) as reader:
            yield reader.point, DirectoryChanger(node, node.ufs)
    else:
        with mounted(node, point="writer") as writer, \
                mounted(node, point="reader", options=["ro"]) as reader:
            yield reader.point, {"mount": DirectoryChanger, "command": CliChanger}[others](node, writer.point)


@pytest.mark.parametrize("others", ["mount", "command", "store"])
def test_changes_by_other_clients_are_visible(node, others):
    def assert_visible(expected):
        """Check that the change is visible at once. A change made in the UFS triggers no
        invalidation, so in that case wait for the kernel's cache to expire."""
        def seen():
            names = sorted(os.listdir(reader))
            return {name: (reader / name).read_bytes() for name in names
                    if (reader / name).exists()} == expected and names == sorted(expected)
        if others == "store":
            wait_until(seen, "the UFS change is visible")
        else:
            assert seen()

    with reader_and_others(node, others) as (reader, change):
        change.write("a", b"a" * 5000, (1, 1))
        change.write("b", b"b" * 5000, (1, 1))
        assert_visible({"a": b"a" * 5000, "b": b"b" * 5000})
        change.write("a", b"A" * 5000, (1, 1))  # same length and mtime
        assert_visible({"a": b"A" * 5000, "b": b"b" * 5000})
        change.overwrite("b", b"B" * 5000, (1, 1))
        assert_visible({"a": b"A" * 5000, "b": b"B" * 5000})
        change.overwrite("b", b"short", (1, 1))
        assert_visible({"a": b"A" * 5000, "b": b"short"})
        change.overwrite("b", b"long" * 5000, (1, 1))
        assert_visible({"a": b"A" * 5000, "b": b"long" * 5000})
        change.rename("a", "b")
        assert_visible({"b": b"A" * 5000})
        change.write("c", b"c", (1, 1))
        assert_visible({"b": b"A" * 5000, "c": b"c"})
        change.remove("b")
        assert_visible({"c": b"c"})


def test_open_or_mapped_file_keeps_its_version(node):
    old, new = b"old " * 5000, b"new " * 5000
    with reader_and_others(node, "mount") as (reader, change):
        for replace in (change.write, change.overwrite):
            change.write("f", old, (1, 1))
            with open(reader / "f", "rb") as file, \
                    mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as memory:
                assert file.read() == bytes(memory) == old
                replace("f", new, (1, 1))
                assert (reader / "f").read_bytes() == new
                file.seek(0)
                assert file.read() == bytes(memory) == old
                assert os.fstat(file.fileno()).st_size == len(old)
                change.remove("f")
                assert not (reader / "f").exists()
                file.seek(0)
                assert file.read() == bytes(memory) == old


def test_open_file_survives_a_rename_of_its_ancestors(node):
    with mounted(node, point="writer") as writer, \
            mounted(node, point="reader", options=["ro"]) as reader:
        (writer.point / "a" / "b").mkdir(parents=True)
        for name, content in (("read", b"x" * 50000), ("unread", b"y" * 50000)):
            (writer.point / "a" / "b" / name).write_bytes(content)
        with open(reader.point / "a/b/read", "rb", 0) as read, open(reader.point / "a/b/unread", "rb", 0) as unread:
            assert read.read() == b"x" * 50000
            os.rename(writer.point / "a" / "b", writer.point / "a" / "c")
            os.rename(writer.point / "a", writer.point / "d")
            assert os.pread(read.fileno(), 4096, 0) == b"x" * 4096
            assert os.fstat(read.fileno()).st_size == 50000
            assert unread.read() == b"y" * 50000
        assert (reader.point / "d/c/read").read_bytes() == b"x" * 50000


def test_mount_of_a_directory_follows_its_replacement(node):
    for version in ("d", "next"):
        (node.ufs / version / "below").mkdir(parents=True)
        for name in ("f", "below/f"):
            (node.ufs / version / name).write_text(version)
    with mounted(node, path="/d", options=["ro"]) as one, mounted(node, path="/d", point="two") as two:
        def contents():
            return {(mount.point / name).read_text() for mount in (one, two) for name in ("f", "below/f")}

        assert contents() == {"d"}
        node.alluxio("fs", "mv", "/d", "/old")
        node.alluxio("fs", "mv", "/next", "/d")
        assert contents() == {"next"}
        (two.point / "new").write_text("new")
        assert (one.point / "new").read_text() == "new"


def fuse_requests(port):
    """Return the number of kernel requests served by the mount with this web port."""
    count = sum(int(line.split()[-1]) for line in metrics(port).splitlines()
                if line.startswith("Fuse_TotalCalls_count"))
    assert count > 0
    return count


def test_cached_files_are_read_without_the_mount_or_the_master(node):
    """A read-only mount gets no request, and a writable one sends none to the master. A mount that
    has just started, or has lost contact with the master for a moment, caches metadata only briefly.
    So the files are read repeatedly until it has settled."""
    (node.ufs / "d").mkdir()
    for number in range(20):
        (node.ufs / f"d/f{number}").write_bytes(b"%d" % number * 5000)

    def read_all(point):
        """Use cat, because Python's open() checks for a terminal, which causes a request."""
        paths = [point / f"d/f{number}" for number in range(20)]
        data = subprocess.check_output(["cat", *paths], timeout=DEADLINE_S)
        assert data == b"".join(b"%d" % number * 5000 for number in range(20))

    def reads_without(point, count_requests):
        read_all(point)
        before = count_requests()
        time.sleep(1.1)  # longer than the short cache timeout
        read_all(point)
        return count_requests() == before

    port, = free_ports(1)
    web = ["alluxio.fuse.web.enabled=true", "alluxio.fuse.web.bind.host=127.0.0.1",
           f"alluxio.fuse.web.port={port}"]
    with mounted(node, options=["ro"], properties=web) as mount, \
            mounted(node, point="writable") as writable:
        wait_until(lambda: reads_without(mount.point, lambda: fuse_requests(port)),
                   "the kernel reads without the mount")
        wait_until(lambda: reads_without(writable.point,
                                         lambda: master_metric(node, "GetFileInfoOps")),
                   "the mount reads without the master")
        os.truncate(writable.point / "d/f1", 1)
        assert (mount.point / "d/f1").read_bytes() == b"1"
        node.alluxio("fs", "rm", "/d/f1")
        assert not (writable.point / "d/f1").exists()


def test_needs_sync_and_sync_interval_bypass_the_kernel_cache(node):
    """The kernel's cache is bypassed after needsSync, and for a path with a sync interval."""
    (node.ufs / "f").write_bytes(b"old")
    with mounted(node, options=["ro"]) as mount:
        for number, command in enumerate((("fs", "needsSync", "/f"),
                                          ("fsadmin", "pathConf", "add", "--property",
                                           "alluxio.user.file.metadata.sync.interval=0", "/"))):
            assert (mount.point / "f").read_bytes() != b"%d" % number
            (node.ufs / "f").write_bytes(b"%d" % number)
            node.alluxio(*command)
            wait_until(lambda: (mount.point / "f").read_bytes() == b"%d" % number,
                       "the UFS change is visible")


def test_ufs_change_found_by_a_listing_is_visible(node):
    """The listing that finds the change holds the directory lock, so the mount cannot invalidate
    the kernel's dentries in that directory."""
    (node.ufs / "d").mkdir()
    for name in ("removed", "replaced"):
        (node.ufs / "d" / name).write_bytes(b"old")
    with mounted(node, options=["ro"],
                 properties=["alluxio.user.file.metadata.sync.interval=0"]) as mount:
        for name in ("removed", "replaced"):
            assert (mount.point / "d" / name).read_bytes() == b"old"
        (node.ufs / "d/removed").unlink()
        (node.ufs / "d/replaced").write_bytes(b"new")
        assert os.listdir(mount.point / "d") == ["replaced"]
        assert not (mount.point / "d/removed").exists()
        assert (mount.point / "d/replaced").read_bytes() == b"new"


@pytest.mark.parametrize("options", [["ro"], []])
def test_mount_revalidates_after_losing_contact_with_the_master(node, options):
    with mounted(node, point="writer") as writer, \
            mounted(node, point="reader", options=options) as reader:
        for name in ("kept", "replaced", "removed"):
            (writer.point / name).write_bytes(b"old")
            assert (reader.point / name).read_bytes() == b"old"
        stop_process(reader.daemon)
        try:
            (writer.point / "removed").unlink()
            (writer.point / "replaced").write_bytes(b"new")
        finally:
            os.kill(reader.daemon.pid, signal.SIGCONT)
        assert sorted(os.listdir(reader.point)) == ["kept", "replaced"]
        # The kernel uses its cached dentry until the mount invalidates it.
        wait_until(lambda: not (reader.point / "removed").exists(), "the dentry is invalidated")
        with pytest.raises(FileNotFoundError):
            os.open(reader.point / "removed", os.O_RDONLY)
        assert (reader.point / "replaced").read_bytes() == b"new"
        assert not (reader.point / "removed").exists()
        assert (reader.point / "kept").read_bytes() == b"old"


def test_mount_exits_while_the_master_hangs(node):
    """The mount must invalidate dentries in a directory where a lookup waits for the master."""
    (node.ufs / "f").write_bytes(b"f")
    with mounted(node, options=["ro"], properties=["alluxio.fuse.umount.timeout=0",
                                                   "alluxio.user.rpc.retry.max.duration=10min"]) as mount:
        assert (mount.point / "f").read_bytes() == b"f"
        stop_process(node.master)
        with subprocess.Popen(["stat", str(mount.point / "new")], stderr=subprocess.DEVNULL) as user:
            def waits():
                with open(f"/proc/{user.pid}/wchan", encoding="ascii") as file:
                    return "request_wait" in file.read()
            try:
                wait_until(waits, "stat waits for the master")
                os.kill(mount.daemon.pid, signal.SIGTERM)
                wait_until(lambda: not mount.daemon.running(), "the mount's process ended")
            finally:
                mount.daemon.kill()
                os.kill(node.master.pid, signal.SIGCONT)


def test_file_changed_in_the_ufs_is_read_completely(node):
    """open(2) does not reach the mount, so the first read detects the change. If the length
    changed, that read fails and must be retried."""
    with mounted(node, options=["ro"]) as mount:
        for number, (old, new) in enumerate(((10, 50000), (50000, 10), (50000, 50000))):
            path = mount.point / f"f{number}"
            (node.ufs / path.name).write_bytes(b"o" * old)
            assert path.stat().st_size == old
            (node.ufs / path.name).write_bytes(b"n" * new)
            with open(path, "rb") as file:
                if new != old:
                    with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
                        file.read()
                    file.seek(0)
                assert file.read() == b"n" * new
                assert os.fstat(file.fileno()).st_size == new


def test_listing_includes_names_loaded_from_the_ufs(node):
    """The master sends no invalidation for a name loaded from the UFS, so listings are not
    cached."""
    (node.ufs / "d").mkdir()
    (node.ufs / "d/old").write_bytes(b"old")
    with mounted(node, options=["ro"]) as mount:
        assert os.listdir(mount.point / "d") == ["old"]
        (node.ufs / "d/new").write_bytes(b"new")
        node.alluxio("fs", "ls", "-f", "/d")
        assert sorted(os.listdir(mount.point / "d")) == ["new", "old"]


@pytest.mark.slow
@pytest.mark.parametrize("short_circuit", ["true", "false"])
def test_readers_never_see_mixed_or_stale_data(node, short_circuit):
    """Three readers loop over the files while their contents and lengths change."""
    names = ["a", "b", "c"]
    newest = dict.fromkeys(names, 0)
    wrong, done = [], threading.Event()

    def read():
        while not done.is_set():
            for name in names:
                before = newest[name]
                try:
                    data = (reader.point / name).read_bytes()
                except OSError as error:
                    if error.errno != errno.ESTALE:  # ESTALE: a shorter file has replaced it
                        wrong.append(error)
                    continue
                if data != data[:8] * (len(data) // 8) or int(data[:8]) < before:
                    wrong.append((name, before, len(data), data[:8], data[-8:]))

    def write(number, name):
        (writer.point / "new").write_bytes(b"%08d" % number * (1, 700, 40000)[number % 3])
        os.rename(writer.point / "new", writer.point / name)
        newest[name] = number

    with mounted(node, point="writer") as writer, \
            mounted(node, point="reader", options=["ro"],
                    properties=[f"alluxio.user.short.circuit.enabled={short_circuit}"]) as reader:
        for name in names:
            write(0, name)
        readers = [threading.Thread(target=read) for _ in range(3)]
        for thread in readers:
            thread.start()
        try:
            for number in range(1, 31):
                write(number, names[number % 4 % 3])
        finally:
            done.set()
            for thread in readers:
                thread.join()
    assert not wrong


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can set the kernel's readahead")
def test_kernel_readahead_is_raised(node):
    for _ in range(5):  # repeat to expose a race
        with mounted(node, options=["ro"]) as mount:
            device = os.stat(mount.point).st_dev
            name = f"/sys/class/bdi/{os.major(device)}:{os.minor(device)}/read_ahead_kb"
            with open(name, encoding="ascii") as file:
                assert int(file.read()) == 1024
