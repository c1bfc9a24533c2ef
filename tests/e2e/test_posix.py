"""POSIX semantics of open files that programs rely on."""

import errno
import itertools
import multiprocessing
import os
import re
import sqlite3
import threading
import time
import urllib.request

import pytest

from conftest import WRITE_TYPES, free_ports, iterations, wait_until, worker_metric
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]


def with_type(write_type):
    return [f"alluxio.user.file.writetype.default={write_type}"]


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_writing_to_another_users_file_keeps_its_owner(node, mount, write_type):
    (mount.point / "ours").mkdir()
    (mount.point / "ours").chmod(0o777)
    file = mount.point / "ours" / "f"
    file.write_bytes(b"one ")
    file.chmod(0o666)
    node.alluxio("fs", "setTtl", "/ours/f", "900000000")
    owner = node.alluxio("fs", "stat", "-f", "%u:%g", "/ours/f").stdout
    with mounted(node, point="alice", properties=[
            *with_type(write_type), "alluxio.security.login.username=alice"]) as alice:
        theirs = alice.point / "ours" / "f"
        with open(theirs, "ab") as out:
            out.write(b"two")
        assert theirs.read_bytes() == b"one two"
        assert node.alluxio("fs", "stat", "-f", "%u:%g", "/ours/f").stdout == owner
        theirs.write_bytes(b"three")
        assert theirs.read_bytes() == b"three"
    assert node.alluxio("fs", "stat", "-f", "%u:%g", "/ours/f").stdout == owner
    assert "ttl=900000000" in node.alluxio("fs", "stat", "/ours/f").stdout
    assert file.stat().st_mode & 0o777 == 0o666


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_an_open_file_can_be_renamed(node, write_type):
    with mounted(node, properties=with_type(write_type)) as mount:
        (mount.point / "d").mkdir()
        with open(mount.point / "d" / "f", "wb", buffering=0) as out, \
                open(mount.point / "d" / "never", "wb"):
            out.write(b"one ")
            (mount.point / "d" / "f").rename(mount.point / "d" / "g")
            out.write(b"two ")
            (mount.point / "d").rename(mount.point / "e")
            out.write(b"three")
        assert (mount.point / "e" / "g").read_bytes() == b"one two three"
        assert sorted(os.listdir(mount.point / "e")) == ["g", "never"]
        assert os.listdir(mount.point) == ["e"]
        with open(mount.point / "e" / "g", "ab", buffering=0) as file:  # not changed before
            (mount.point / "e" / "g").rename(mount.point / "h")
            file.write(b" four")
        assert (mount.point / "h").read_bytes() == b"one two three four"
        assert os.listdir(mount.point / "e") == ["never"]
    assert "one" not in node.alluxio("fs", "ls", "/e").stdout


def test_a_directory_has_the_time_of_its_last_change(mount):
    """The mtime must change at once, or rsync does not restore it after copying the files."""
    directory = mount.point / "d"
    changes = [lambda: (directory / "f").write_bytes(b"x"), lambda: (directory / "sub").mkdir(),
               lambda: (directory / "f").rename(directory / "g"), (directory / "g").unlink,
               (directory / "sub").rmdir]
    directory.mkdir()
    for change in changes:
        os.utime(directory, (1000, 1000))
        assert directory.stat().st_mtime == 1000
        change()
        assert directory.stat().st_mtime > 1000


def test_an_open_file_keeps_its_inode_number_while_others_write_to_it(mount):
    file = mount.point / "f"
    file.write_bytes(b"one")
    with open(file, "r+b", buffering=0) as first:
        number = os.fstat(first.fileno()).st_ino
        with open(file, "r+b", buffering=0) as second:
            second.write(b"two")
        assert file.stat().st_ino == number == os.fstat(first.fileno()).st_ino
        assert first.read() == b"two"


@pytest.mark.slow
def test_concurrent_opens_write_to_the_same_version(mount):
    """If each open of the closed file started its own version, only the last one would survive."""
    file = mount.point / "f"

    def count(at):
        for _ in range(iterations(250)):
            with open(file, "r+b", buffering=0) as out:
                before = os.pread(out.fileno(), 1, at)[0]
                os.pwrite(out.fileno(), bytes([before + 1]), at)

    file.write_bytes(bytes(8))
    threads = [threading.Thread(target=count, args=(at,)) for at in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert file.read_bytes() == bytes([iterations(250)] * 8)


@pytest.mark.slow
def test_concurrent_truncating_opens_all_succeed(mount):
    """Each open replaces the existing file. No open may fail because of that, and one file
    remains."""
    file = mount.point / "f"
    failed = []

    def rewrite(mark):
        for _ in range(iterations(150)):
            try:
                with open(file, "wb", buffering=0) as out:
                    out.write(mark)
            except OSError as error:
                failed.append(error)

    file.write_bytes(b"-")
    marks = [bytes([at + 65]) * 1000 for at in range(6)]
    threads = [threading.Thread(target=rewrite, args=(mark,)) for mark in marks]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert failed == []
    assert file.read_bytes() in marks
    assert os.listdir(mount.point) == ["f"]


def increment_counter(path, times):
    connection = sqlite3.connect(path, timeout=60, isolation_level=None)
    for _ in range(times):
        connection.execute("begin immediate")
        (count,) = connection.execute("select n from c").fetchone()
        connection.execute("update c set n = ?", (count + 1,))
        connection.execute("commit")


@pytest.mark.parametrize("mode", ["delete", "wal"])
def test_processes_share_a_database(mount, mode):
    path = mount.point / "counts.db"
    connection = sqlite3.connect(path)
    connection.executescript(
        f"pragma journal_mode = {mode}; create table c (n int); insert into c values (0);")
    connection.close()  # a connection that is open across fork(2) loses commits on any file system
    with multiprocessing.Pool(4) as pool:  # propagates exceptions from the processes
        pool.starmap(increment_counter, [(path, 10)] * 4, chunksize=1)
    assert sqlite3.connect(path).execute("select n from c").fetchone() == (40,)


def test_mounts_on_one_host_get_different_web_ports(node):
    port = free_ports(1)[0]
    web = ["alluxio.fuse.web.enabled=true", "alluxio.fuse.web.bind.host=127.0.0.1",
           f"alluxio.fuse.web.port={port}"]
    with mounted(node, properties=web) as one, mounted(node, properties=web, point="two") as two:
        ports = [int(re.search(r"event=web_serving port=(\d+)", each.daemon.text())[1])
                 for each in (one, two)]
        assert ports[0] == port != ports[1]
        for each in ports:
            with urllib.request.urlopen(f"http://127.0.0.1:{each}/metrics/json/") as answer:
                assert answer.status == 200


def test_an_owner_unknown_to_the_ufs_is_refused(node):
    (node.ufs / "f").write_bytes(b"x")
    refused = node.alluxio("fs", "chown", "no-such-user", "/f", check=False)
    assert refused.returncode != 0 and "no-such-user" in refused.stdout + refused.stderr
    assert "no-such-user" not in node.alluxio("fs", "ls", "/f").stdout
    if os.geteuid() == 0:
        node.alluxio("fs", "chown", "nobody", "/f")
        assert (node.ufs / "f").owner() == "nobody"


def test_reading_a_replaced_file_fails_with_estale(make_node):
    """Its data was only in the cache, and was freed with the file."""
    node = make_node({"alluxio.user.block.size.bytes.default": "1MB"}).start()
    with mounted(node, properties=[*with_type("MUST_CACHE"),
                                   "alluxio.user.short.circuit.enabled=false"]) as mount:
        file, other = mount.point / "f", mount.point / "other"
        file.write_bytes(bytes(8 << 20))
        other.write_bytes(b"new")
        with open(file, "rb", buffering=0) as reader:
            assert reader.read(1) == b"\0"
            node.alluxio("fs", "rm", "/f")
            other.rename(file)
            wait_until(lambda: worker_metric(node, "CapacityUsed") < 1 << 20, "the data is freed")
            began = time.monotonic()
            with pytest.raises(OSError) as failed:
                os.pread(reader.fileno(), 1, 7 << 20)
            # Well below the timeout of 300 s.
            assert failed.value.errno == errno.ESTALE and time.monotonic() - began < 60
        assert file.read_bytes() == b"new"


@pytest.mark.parametrize("options", [[], ["no_passthrough"]], ids=["passthrough", "no_passthrough"])
def test_a_file_that_does_not_fit_in_the_cache_is_written_through(make_node, options):
    """The reader pins the source, so nothing can be evicted for the copy."""
    node = make_node({"alluxio.worker.ramdisk.size": "24MB", "alluxio.worker.free.space.timeout": "1s",
                      "alluxio.user.block.size.bytes.default": "4MB"}).start()
    data = os.urandom(16 << 20)
    with mounted(node, options=options, properties=with_type("ASYNC_THROUGH")) as mount:
        (mount.point / "source").write_bytes(data)
        with open(mount.point / "source", "rb") as source:
            with open(mount.point / "copy", "wb") as copy:
                os.fchmod(copy.fileno(), 0o640)
                while piece := source.read(1 << 20):
                    copy.write(piece)
            assert (mount.point / "copy").read_bytes() == data
        assert (mount.point / "copy").stat().st_mode & 0o777 == 0o640
        assert (node.ufs / "copy").read_bytes() == data
        assert sorted(os.listdir(mount.point)) == ["copy", "source"]


@pytest.mark.slow
def test_a_file_is_written_through_if_no_worker_can_hold_a_block(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "24MB"}).start()  # a block has 64 MB
    remote = "alluxio.user.short.circuit.enabled=false"
    with mounted(node, properties=[*with_type("ASYNC_THROUGH"), remote]) as mount:
        (mount.point / "f").write_bytes(b"content")
        assert (node.ufs / "f").read_bytes() == (mount.point / "f").read_bytes() == b"content"
    # If a block fits, only the bytes written count: after the first file, less than a whole block
    # is free.
    with mounted(node, point="two", properties=[*with_type("ASYNC_THROUGH"), remote,
                                                "alluxio.user.block.size.bytes.default=16MB",
                                                "alluxio.user.file.persistence.initial.wait.time=1h"]) as mount:
        for length in (12 << 20, 10, 1 << 20):
            (mount.point / str(length)).write_bytes(bytes(length))
            assert (mount.point / str(length)).read_bytes() == bytes(length)
            assert not (node.ufs / str(length)).exists()


def test_a_remote_mount_writes_at_any_offset(node, mount):
    """The file may have any length. Synced data is visible to others and survives the mount."""
    remote = "alluxio.user.short.circuit.enabled=false"
    middle, end = 1 << 30, 3 << 30
    with mounted(node, properties=[*with_type("MUST_CACHE"), remote], point="elsewhere") as elsewhere:
        fd = os.open(elsewhere.point / "f", os.O_RDWR | os.O_CREAT)
        os.ftruncate(fd, end)
        os.pwrite(fd, b"middle", middle)
        os.fsync(fd)
        with open(mount.point / "f", "rb") as ours:
            assert os.fstat(ours.fileno()).st_size == end
            assert os.pread(ours.fileno(), 8, middle - 1) == b"\0middle\0"
        os.pwrite(fd, b"M", middle)
        os.pwrite(fd, b"end", end)
        assert os.pread(fd, 8, middle - 1) == b"\0Middle\0"
        os.fsync(fd)
        elsewhere.daemon.kill()
        with pytest.raises(OSError):
            os.close(fd)
    with open(mount.point / "f", "rb") as ours:
        assert os.pread(ours.fileno(), 8, middle - 1) == b"\0Middle\0"
        assert os.pread(ours.fileno(), 9, end - 1) == b"\0end"


def test_enospc_keeps_the_data_written_before(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "24MB", "alluxio.worker.free.space.timeout": "100ms",
                      "alluxio.user.block.size.bytes.default": "4MB"}).start()
    piece = os.urandom(8 << 20)
    with mounted(node, properties=with_type("MUST_CACHE")) as mount:
        with open(mount.point / "log", "w+b", buffering=0) as log:
            log.write(piece)
            os.fsync(log.fileno())
            with pytest.raises(OSError) as failed:
                while True:
                    log.write(piece)
            assert failed.value.errno == errno.ENOSPC
            length = os.fstat(log.fileno()).st_size
        data = (mount.point / "log").read_bytes()
        assert len(data) == length and data.startswith(piece)
        (mount.point / "log").unlink()
        # Uses passthrough, if available.
        with open(mount.point / "kernel", "wb", buffering=0) as file:
            with pytest.raises(OSError) as failed:
                for _ in range(5):
                    file.write(piece)
                os.fsync(file.fileno())
            assert failed.value.errno == errno.ENOSPC
            os.ftruncate(file.fileno(), 0)


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "CACHE_THROUGH", "ASYNC_THROUGH"])
def test_holes_use_no_space(make_node, write_type):
    """Neither in the cache, which is smaller than these files, nor in the UFS."""
    node = make_node({"alluxio.worker.ramdisk.size": "24MB"}).start()
    length = 1 << 30
    with mounted(node, properties=with_type(write_type)) as mount:
        grown, made = mount.point / "grown", mount.point / "made"
        grown.write_bytes(b"begin")
        os.truncate(grown, length)
        with open(made, "wb", buffering=0) as out:
            os.pwrite(out.fileno(), b"middle", length // 2)
            os.ftruncate(out.fileno(), length)
        with open(grown, "r+b", buffering=0) as out:
            os.pwrite(out.fileno(), b"end", length - 3)
            with pytest.raises(OSError) as refused:
                os.ftruncate(out.fileno(), 999999999999999)
            assert refused.value.errno == errno.EFBIG
            assert os.fstat(out.fileno()).st_size == length

        def check(folder):
            for name, at, data in (("grown", 0, b"begin\0"), ("grown", length - 4, b"\0end"),
                                   ("made", length // 2 - 1, b"\0middle\0"), ("made", length - 1, b"\0")):
                with open(folder / name, "rb", buffering=0) as file:
                    assert os.fstat(file.fileno()).st_size == length
                    assert os.pread(file.fileno(), len(data), at) == data

        check(mount.point)
        assert worker_metric(node, "CapacityUsed") < 8 << 20
        if write_type != "MUST_CACHE":
            def is_persisted(name):
                return "persistenceState=PERSISTED" in node.alluxio("fs", "stat", f"/{name}").stdout

            wait_until(lambda: is_persisted("grown") and is_persisted("made"), "both files are persisted")
            check(node.ufs)
            assert all((node.ufs / name).stat().st_blocks < 4096 for name in ("grown", "made"))
        node.worker.stop()
        node.start_worker()
        check(mount.point)
        assert worker_metric(node, "CapacityUsed") < 8 << 20


@pytest.mark.parametrize("write_type", ["THROUGH", "ASYNC_THROUGH"])
def test_a_sparse_ufs_file_stays_sparse_when_modified(make_node, write_type):
    """The file is larger than the cache."""
    node = make_node({"alluxio.worker.ramdisk.size": "24MB"}).start()
    length = 64 << 20
    with open(node.ufs / "f", "wb") as file:
        file.write(b"begin")
        file.truncate(length)
    with mounted(node, properties=with_type(write_type)) as mount:
        with open(mount.point / "f", "r+b") as file:
            file.seek(length // 2)
            file.write(b"middle")
        want = b"begin".ljust(length // 2, b"\0") + b"middle".ljust(length // 2, b"\0")
        wait_until(lambda: (node.ufs / "f").read_bytes() == want, "the UFS has the change")
        assert (node.ufs / "f").stat().st_blocks < 8192 * 2


def test_reads_continue_after_a_rename(node, mount):
    """Most of the file is not cached, so the worker must fetch it from the new path."""
    data = os.urandom(24 << 20)
    (node.ufs / "d").mkdir()
    (node.ufs / "d" / "f").write_bytes(data)
    with open(mount.point / "d" / "f", "rb", buffering=0) as file:
        assert file.read(10) == data[:10]
        (mount.point / "d" / "f").rename(mount.point / "d" / "g")
        assert os.pread(file.fileno(), 1 << 20, 12 << 20) == data[12 << 20:13 << 20]
        (mount.point / "d").rename(mount.point / "e")
        assert os.pread(file.fileno(), 1 << 20, 23 << 20) == data[23 << 20:]
        (mount.point / "e" / "g").unlink()
        try:  # the range may have been prefetched
            assert os.pread(file.fileno(), 1 << 20, 18 << 20) == data[18 << 20:19 << 20]
        except OSError as error:
            assert error.errno == errno.ESTALE


def test_reads_continue_after_a_chmod(node, mount):
    """The UFS reports the file as changed while most of it is not cached yet."""
    data = os.urandom(24 << 20)
    (node.ufs / "f").write_bytes(data)
    with open(mount.point / "f", "rb", buffering=0) as file:
        assert file.read(10) == data[:10]
        (mount.point / "f").chmod(0o600)
        assert os.pread(file.fileno(), 1 << 20, 23 << 20) == data[23 << 20:]
    os.utime(mount.point / "f", (1, 1))
    assert (mount.point / "f").read_bytes() == data


@pytest.mark.parametrize("lease", ["true", "false"])
def test_reads_of_a_renamed_file_do_not_use_the_new_file_at_its_old_path(node, lease):
    """Nor may the new file's data be cached for it: all later readers would get the wrong bytes."""
    old, new = os.urandom(8 << 20), os.urandom(8 << 20)
    (node.ufs / "f").write_bytes(old)
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=" + lease]) as mount, \
            mounted(node, properties=with_type("THROUGH"), point="other") as other:
        with open(mount.point / "f", "rb", buffering=0) as file:
            (other.point / "f").rename(other.point / "g")
            (other.point / "f").write_bytes(new)
            assert os.pread(file.fileno(), 1 << 20, 5 << 20) == old[5 << 20:6 << 20]
        assert (other.point / "g").read_bytes() == old
        assert (other.point / "f").read_bytes() == new


@pytest.mark.slow
@pytest.mark.parametrize("lease", ["true", "false"])
def test_a_file_that_was_just_replaced_can_be_read(node, lease):
    """The mount still caches the old file's metadata when it opens the path."""
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=" + lease]) as mount, \
            mounted(node, properties=with_type("THROUGH"), point="other") as other:
        for i in range(8):
            new = os.urandom(2 << 20)
            (node.ufs / f"f{i}").write_bytes(bytes(2 << 20))
            (other.point / "new").write_bytes(new)
            assert (mount.point / f"f{i}").stat().st_size == len(new)
            (other.point / "new").rename(other.point / f"f{i}")
            assert (mount.point / f"f{i}").read_bytes() == new


def test_a_read_of_a_file_just_replaced_by_a_longer_one_is_not_truncated(node):
    """The mount still caches the old length, and the open does not refresh it."""
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=false"]) as mount, \
            mounted(node, properties=with_type("THROUGH"), point="other") as other:
        for i in range(3):
            new = os.urandom(3 << 20)
            (node.ufs / f"f{i}").write_bytes(bytes(2 << 20))
            (other.point / "new").write_bytes(new)
            assert (mount.point / f"f{i}").stat().st_size == 2 << 20
            (other.point / "new").rename(other.point / f"f{i}")
            try:
                assert (mount.point / f"f{i}").read_bytes() == new
            except OSError as error:
                assert error.errno == errno.ESTALE
            wait_until(lambda: (mount.point / f"f{i}").stat().st_size == len(new), "the new length is visible")
            assert (mount.point / f"f{i}").read_bytes() == new


def test_a_path_that_is_too_long_for_a_system_call_can_be_read(make_node):
    """With the UFS root prepended, the path is longer than 4,095 bytes."""
    node = make_node({"alluxio.user.short.circuit.enabled": "false"}).start()
    names = ["d" * 200] * 20
    folder = os.open(node.ufs, os.O_PATH)
    for name in names:
        os.mkdir(name, dir_fd=folder)
        above, folder = folder, os.open(name, os.O_PATH, dir_fd=folder)
        os.close(above)
    file = os.open("f" * 60, os.O_WRONLY | os.O_CREAT, dir_fd=folder)
    os.write(file, b"content")
    os.close(file)
    os.close(folder)
    assert node.alluxio("fs", "cat", "/" + "/".join(names + ["f" * 60])).stdout == "content"


@pytest.mark.slow
def test_a_concurrent_listing_does_not_resurrect_a_removed_name(mount):
    """The entry in a listing may predate the removal."""
    folder = mount.point / "d"
    folder.mkdir()
    over = threading.Event()

    def list_and_stat():
        while not over.is_set():
            for entry in os.scandir(folder):
                try:
                    entry.stat()
                except FileNotFoundError:
                    pass

    listers = [threading.Thread(target=list_and_stat) for _ in range(3)]
    for lister in listers:
        lister.start()
    try:
        for step in range(iterations(150)):
            first, second = folder / f"a{step}", folder / f"b{step}"
            first.write_bytes(b"x")
            first.chmod(0o600)
            assert first.stat().st_mode & 0o777 == 0o600
            first.rename(second)
            assert not first.exists() and second.stat().st_size == 1
            if step % 2 == 0:
                second.unlink()
                assert not second.exists()
    finally:
        over.set()
        for lister in listers:
            lister.join()


def test_times_are_kept_as_they_were_set(node):
    """Times keep nanosecond precision, even before 1970. The ctime records each change."""
    times = (-1, -315619200_123456789)
    with mounted(node, properties=with_type("CACHE_THROUGH")) as mount:
        (mount.point / "f").write_bytes(b"x")
        (mount.point / "d").mkdir()
        for name in ("f", "d"):
            path, moved = mount.point / name, mount.point / f"{name}2"
            changes = [lambda: os.utime(path, ns=times), lambda: path.chmod(0o711),
                       lambda: path.rename(moved), lambda: moved.rename(path)]
            for change in changes:
                before = (path if path.exists() else moved).stat().st_ctime_ns
                time.sleep(0.01)
                change()
                seen = (path if path.exists() else moved).stat()
                assert (seen.st_atime_ns, seen.st_mtime_ns) == times
                assert seen.st_ctime_ns > before
            assert (node.ufs / name).stat().st_mtime_ns == times[1]
        (node.ufs / "theirs").write_bytes(b"x")
        os.utime(node.ufs / "theirs", ns=times)
        assert (mount.point / "theirs").stat().st_ctime_ns == (node.ufs / "theirs").stat().st_ctime_ns
        assert node.alluxio("fs", "ls", "/").stdout.count(":59:876 ") == 3
    with mounted(node, point="again") as mount:
        for name in ("f", "d"):
            seen = (mount.point / name).stat()
            assert (seen.st_atime_ns, seen.st_mtime_ns) == times


@pytest.mark.parametrize("options, write_type", [
    ([], "ASYNC_THROUGH"), (["no_passthrough"], "MUST_CACHE"), ([], "CACHE_THROUGH")])
def test_an_open_file_reports_its_final_mtime(node, options, write_type):
    """git(1) records the mtime before it closes the file, to detect later changes."""
    with mounted(node, options=options, properties=with_type(write_type)) as mount:
        noted = {}
        for name in ("f", "with-a-time"):
            file = mount.point / name
            with open(file, "wb", buffering=0) as out:
                if name != "f":  # an explicit time holds until the next write
                    os.utime(file, ns=(5, 5))
                    assert file.stat().st_mtime_ns == 5
                for _ in range(2):
                    before = file.stat().st_mtime_ns
                    time.sleep(0.02)
                    out.write(b"x")
                    assert file.stat().st_mtime_ns > before
                noted[name] = os.fstat(out.fileno())
        with open(mount.point / "f", "ab", buffering=0) as out:
            out.write(b"y")
            noted["f"] = os.fstat(out.fileno())
        for pause in (0, 1.1):  # until the mount's cached attributes expire
            time.sleep(pause)
            for name, then in noted.items():
                assert (mount.point / name).stat().st_mtime_ns == then.st_mtime_ns
            assert (mount.point / "f").stat().st_ctime_ns == noted["f"].st_ctime_ns


def test_attribute_changes_of_an_unlinked_open_file_are_visible(mount):
    file = mount.point / "f"
    file.write_bytes(b"x")
    with open(file, "rb") as reader:
        file.unlink()
        os.fchmod(reader.fileno(), 0o4711)
        if os.geteuid() == 0:
            os.fchown(reader.fileno(), 12345, 54321)
        os.utime(reader.fileno(), ns=(7, -8))
        seen = os.fstat(reader.fileno())
        assert (seen.st_nlink, seen.st_atime_ns, seen.st_mtime_ns) == (0, 7, -8)
        assert seen.st_mode & 0o777 == 0o711  # chown(2) clears the set-user-ID bit


def test_attribute_changes_follow_an_open_file_that_another_client_removed_or_renamed(node, mount):
    with mounted(node, point="other") as other:
        for how, flags in itertools.product(("removed", "replaced", "moved"), (os.O_RDONLY, os.O_WRONLY)):
            name = f"{how}{flags}"
            (mount.point / name).write_bytes(b"x")
            fd = os.open(mount.point / name, flags)
            if how == "removed":
                (other.point / name).unlink()
            elif how == "moved":
                (other.point / name).rename(other.point / "moved")
            else:
                (other.point / "new").write_bytes(b"new")
                (other.point / "new").rename(other.point / name)
            os.fchmod(fd, 0o711)
            os.utime(fd, ns=(7000, 8000))
            seen = os.fstat(fd)
            assert (seen.st_mode & 0o777, seen.st_atime_ns, seen.st_mtime_ns) == (0o711, 7000, 8000), name
            if how == "replaced":
                assert (mount.point / name).read_bytes() == b"new"
                assert (other.point / name).stat().st_mode & 0o777 == 0o644
            elif how == "moved":
                assert (other.point / "moved").stat().st_mode & 0o777 == 0o711
            os.close(fd)
