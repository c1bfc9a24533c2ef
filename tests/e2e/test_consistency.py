"""Once a change has succeeded, open, stat and readdir on other clients see it, on every kind of
mount."""

import errno
import mmap
import multiprocessing
import os
import signal
import time
from contextlib import contextmanager

import pytest

from conftest import iterations, stop_process, wait_until
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

TYPES = ("MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH")
READERS = {"passthrough": {}, "no_passthrough": {"options": ["no_passthrough"]},
           "read_only": {"options": ["ro"]},
           "no_short_circuit": {"properties": ["alluxio.user.short.circuit.enabled=false"]}}


@pytest.fixture
def node(make_node):
    return make_node({"alluxio.user.rpc.retry.max.duration": "30s"}).start()


@contextmanager
def writer_and_reader(node, reader="passthrough", write_type="ASYNC_THROUGH"):
    with mounted(node, point="writer",
                 properties=[f"alluxio.user.file.writetype.default={write_type}"]) as writer, \
            mounted(node, point="reader", **READERS[reader]) as other:
        yield writer.point, other.point


def content(number):
    """Return data whose length varies with `number`, alternately longer and shorter than a page."""
    return b"%d " % number * (10 if number % 2 else 20000 + number)


def stat_and_read(path):
    """Return the file's size and data. This fills the caches that the next change must
    invalidate."""
    with open(path, "rb") as file:
        return os.stat(path).st_size, file.read()


@pytest.mark.parametrize("reader", READERS)
def test_close_to_open_consistency(node, reader):
    for write_type in TYPES:
        with writer_and_reader(node, reader, write_type) as (here, there):
            (here / "f").write_bytes(content(0))
            for number in range(1, 9):
                stat_and_read(there / "f")
                if number % 3 == 0:
                    (here / "new").write_bytes(content(number))
                    os.replace(here / "new", here / "f")
                else:
                    (here / "f").write_bytes(content(number))
                with open(there / "f", "rb") as file:
                    if number % 2:
                        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as memory:
                            assert bytes(memory) == content(number)
                    assert file.read() == content(number)
                assert os.stat(there / "f").st_size == len(content(number))
            (here / "f").unlink()


def test_mounts_see_ufs_changes_found_by_a_metadata_sync(node):
    with mounted(node, options=["no_passthrough"]) as mount:
        (node.ufs / "d").mkdir()
        (node.ufs / "d/f").write_bytes(content(0))
        for number in range(1, 9):
            stat_and_read(mount.point / "d/f")
            (node.ufs / "d/f").write_bytes(content(number))
            node.alluxio("fs", "ls", "-f", "/d")
            assert stat_and_read(mount.point / "d/f") == (len(content(number)), content(number))


@pytest.mark.parametrize("reader", ["passthrough", "no_passthrough", "no_short_circuit"])
def test_a_file_changed_in_the_ufs_is_read_in_full(node, reader):
    """This holds for a file that is not cached, so the mount must not prefetch it."""
    properties = [*READERS[reader].get("properties", ()), "alluxd.fuse.ahead.files.max=0"]
    with mounted(node, options=READERS[reader].get("options", ()), properties=properties) as mount:
        for number in range(12):
            name = f"f{number}"
            (node.ufs / name).write_bytes(content(number))
            assert (mount.point / name).stat().st_size == len(content(number))
            (node.ufs / name).write_bytes(content(number + 1))
            with open(mount.point / name, "rb") as file, \
                    mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as memory:
                assert bytes(memory) == content(number + 1)
                assert file.read() == content(number + 1)


def test_a_partly_cached_file_changed_in_the_ufs_is_fresh_at_the_next_open(node):
    length = 40 << 20  # larger than the readahead
    with open(node.ufs / "f", "wb") as stored:
        stored.truncate(length)
    with mounted(node) as mount:
        with open(mount.point / "f", "rb", buffering=0) as old:
            assert old.read(1) == b"\0"
            with open(node.ufs / "f", "ab") as stored:
                stored.write(b"new")
            with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
                os.pread(old.fileno(), 1, length - 1)
        with open(mount.point / "f", "rb", buffering=0) as new:
            assert os.pread(new.fileno(), 4, length) == b"new"


def names(folder):
    return sorted(path.name for path in folder.iterdir())


def test_name_and_attribute_changes_are_visible_at_once(node):
    with writer_and_reader(node) as (here, there):
        for name in ("a", "b", "c"):
            (here / name).write_bytes(b"content of " + name.encode())
        (here / "d/e").mkdir(parents=True)
        (here / "d/e/f").write_bytes(b"deep")
        assert not (there / "new").exists()
        assert stat_and_read(there / "a") and stat_and_read(there / "b") and stat_and_read(there / "d/e/f")
        with open(there / "a", "rb") as kept:
            (here / "a").unlink()
            assert not (there / "a").exists()
            assert os.fstat(kept.fileno()).st_size == len(b"content of a")
            assert kept.read() == b"content of a"
        os.replace(here / "c", here / "b")
        assert (there / "b").read_bytes() == b"content of c" and not (there / "c").exists()
        (here / "new").write_bytes(b"new")
        assert (there / "new").read_bytes() == b"new"
        os.chmod(here / "new", 0o600)
        os.utime(here / "new", (1, 2))
        status = (there / "new").stat()
        assert (status.st_mode & 0o777, status.st_atime, status.st_mtime) == (0o600, 1, 2)
        os.truncate(here / "new", 1)
        assert (there / "new").stat().st_size == 1
        before = (there / "d").stat().st_mtime_ns
        time.sleep(0.002)
        (here / "d/more").write_bytes(b"")
        assert (there / "d").stat().st_mtime_ns > before
        os.rename(here / "d", here / "moved")
        assert not (there / "d/e/f").exists() and not (there / "d").exists()
        assert (there / "moved/e/f").read_bytes() == b"deep"
        node.alluxio("fs", "chmod", "-R", "700", "/moved")
        assert (there / "moved/e/f").stat().st_mode & 0o777 == 0o700
        node.alluxio("fs", "rm", "-R", "/moved")
        assert not (there / "moved/e/f").exists()
        assert names(there) == names(here) == ["b", "new"]


def test_a_hung_mount_delays_only_one_change(node):
    """The first change waits until the mount's guarantee of 1.25 s has expired."""
    began = time.monotonic()
    with mounted(node, point="writer") as writer, mounted(node, point="reader") as reader:
        for name in "abcdef":
            (writer.point / name).write_bytes(b"old")
            stat_and_read(reader.point / name)
        stop_process(reader.daemon)
        try:
            ends = []
            for name in "abcdef":
                (writer.point / name).unlink()
                ends.append(time.monotonic())
        finally:
            os.kill(reader.daemon.pid, signal.SIGCONT)
        assert ends[0] - began > 1.25
        assert min(later - earlier for earlier, later in zip(ends, ends[1:])) < 1
        assert names(reader.point) == []
        assert not (reader.point / "a").exists()


@pytest.mark.slow
def test_cached_metadata_is_dropped_when_the_master_restarts(node):
    with writer_and_reader(node) as (here, there):
        (here / "f").write_bytes(b"old")
        for number in range(3):
            stat_and_read(there / "f")
            node.master.kill()
            node.start_master()
            (here / "f").write_bytes(content(number))
            assert stat_and_read(there / "f") == (len(content(number)), content(number))


def test_a_file_committed_after_another_client_renamed_it_is_fresh(node):
    with writer_and_reader(node) as (here, there):
        (here / "f").write_bytes(content(0))
        with open(here / "f", "r+b") as file:
            file.truncate(8)
            os.rename(there / "f", there / "moved")
            stat_and_read(here / "moved")
        assert stat_and_read(here / "moved") == (8, content(0)[:8])


def test_a_directory_that_replaces_an_empty_one_is_visible(node):
    """The empty directory is delegated to the mount that has just created it."""
    with writer_and_reader(node) as (here, there):
        for number in range(3):
            (here / f"full{number}/x").mkdir(parents=True)
            (there / f"d{number}").mkdir()
            (here / f"full{number}").rename(here / f"d{number}")
            assert os.listdir(there / f"d{number}") == ["x"]
            assert (there / f"d{number}/x").is_dir()


def test_unlink_removes_no_directory_that_another_mount_has_made(node):
    with writer_and_reader(node) as (here, there):
        (here / "x").write_bytes(b"x")
        stat_and_read(there / "x")
        (here / "x").unlink()
        (here / "x").mkdir()
        with pytest.raises(IsADirectoryError):
            (there / "x").unlink()
        assert (here / "x").is_dir()


OLD, NEW = b"o" * 5000, b"n" * 20000


def poll(root, state, wrong):
    """Read file number `state // 2` until the state is negative. An odd state means that the change
    to the file has succeeded."""
    while (now := state.value) >= 0:
        try:
            found = (root / str(now // 2)).read_bytes()
        except OSError as error:
            if error.errno in (errno.ENOENT, errno.ESTALE):
                continue
            found = error
        if isinstance(found, OSError) or b"\0" in found or (now % 2 == 1 and found != NEW):
            wrong.put(f"state {now}: {found!r:.100}")
            return


@pytest.mark.slow
@pytest.mark.parametrize("change, where", [("removed", "there"), ("renamed", "there"), ("rewritten", "here")])
def test_concurrent_readers_see_a_change_and_never_zeros(node, change, where):
    """With several readers, one is likely to be in open or waiting for a page during the change."""
    with writer_and_reader(node) as (here, there):
        state, wrong = multiprocessing.RawValue("q", 0), multiprocessing.SimpleQueue()
        readers = [multiprocessing.get_context("fork").Process(
            target=poll, args=(here if where == "here" else there, state, wrong)) for _ in range(3)]
        for reader in readers:
            reader.start()
        try:
            for number in range(1, iterations(60)):
                path = here / str(number)
                path.write_bytes(OLD)
                state.value = 2 * number
                if change == "removed":
                    path.unlink()
                elif change == "renamed":
                    (here / "new").write_bytes(NEW)
                    (here / "new").rename(path)
                else:
                    path.write_bytes(NEW)
                state.value = 2 * number + 1
                time.sleep(0.003)  # let the readers run
        finally:
            state.value = -1
            for reader in readers:
                reader.join()
        assert wrong.empty(), wrong.get()
        assert [reader.exitcode for reader in readers] == [0] * 3


def read_by_sendfile(path, to):
    """Copy `path` with sendfile(2), which uses the kernel's cached size, and return the data."""
    file = os.open(path, os.O_RDONLY)  # Python's open() would call fstat
    try:
        with open(to, "wb") as copy:
            while os.sendfile(copy.fileno(), file, None, 1 << 20):
                pass
    finally:
        os.close(file)
    return to.read_bytes()


def test_a_file_that_grew_in_the_ufs_is_never_read_short(node):
    """If the kernel opens files without calling the mount, the first read detects the change and
    fails with ESTALE. A retry succeeds."""
    elsewhere = READERS["no_short_circuit"]
    for kind, how in enumerate((elsewhere, {"options": ["ro"]}, {"options": ["ro"], **elsewhere})):
        with mounted(node, **how) as mount:
            for old, new in ((10, 20), (10, 50000), (2000000, 3000000)):
                path = mount.point / f"f{kind}-{old}-{new}"
                (node.ufs / path.name).write_bytes(b"o" * old)
                assert path.stat().st_size == old
                (node.ufs / path.name).write_bytes(b"n" * new)
                if "options" in how:
                    with pytest.raises(OSError, match=os.strerror(errno.ESTALE)):
                        read_by_sendfile(path, node.directory / "copy")
                    assert path.stat().st_size == new
                assert read_by_sendfile(path, node.directory / "copy") == b"n" * new


@pytest.mark.parametrize("reader", ["passthrough", "no_short_circuit"])
def test_a_reader_that_never_calls_stat_gets_all_of_a_grown_file(node, reader):
    with writer_and_reader(node, reader) as (here, there):
        for name, flags, longer in (("rewritten", "wb", NEW), ("appended", "ab", OLD + NEW)):
            (here / name).write_bytes(OLD)
            stat_and_read(there / name)
            with open(here / name, flags) as file:
                file.write(NEW)
            assert read_by_sendfile(there / name, node.directory / name) == longer


def test_a_rewrite_that_runs_out_of_space_leaves_no_incomplete_file(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "4MB",  # less than a block
                      "alluxio.worker.free.space.timeout": "200ms"}).start()
    (node.ufs / "f").write_bytes(OLD)
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=false",
                                   "alluxio.user.file.writetype.default=MUST_CACHE"]) as mount:
        (mount.point / "f").write_bytes(NEW)  # only the bytes written count against the capacity
        assert (mount.point / "f").read_bytes() == NEW
        with pytest.raises(OSError, match="No space"):
            (mount.point / "f").write_bytes(bytes(5 << 20))
        wait_until(lambda: "completed=true" in node.alluxio("fs", "stat", "/f").stdout, "the file is complete")
