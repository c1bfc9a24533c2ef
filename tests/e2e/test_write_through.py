"""Write-through files (CACHE_THROUGH, THROUGH). After close(2) the UFS has the file at its current
path in the namespace, whatever other clients did meanwhile. While open, it behaves like any other
file."""

import errno
import mmap
import os
import sqlite3
import subprocess
import tempfile
import time
import zipfile
from pathlib import Path

import pytest

from conftest import Node, wait_until
from mounts import mounted, needs_fuse
from test_storage_faults import needs_root
from wire import Channel, block_worker_pb2

pytestmark = [needs_fuse, pytest.mark.xdist_group("through")]  # starts the shared mounts once

REMOTE = "alluxio.user.short.circuit.enabled=false"  # as on a host without a worker
THROUGH = ["CACHE_THROUGH", "THROUGH"]


@pytest.fixture(scope="module")
def node():
    with tempfile.TemporaryDirectory(prefix="alluxd-e2e-") as directory:
        node = Node(directory).start()
        yield node
        node.close()
        assert not node.reports()


@pytest.fixture(scope="module")
def mounts(node):
    """Mount points by write mode. "other" acts as another client."""
    def properties(write_type, *more):
        return [f"alluxio.user.file.writetype.default={write_type}", *more]
    with mounted(node, point="c", properties=properties("CACHE_THROUGH")) as cached, \
            mounted(node, point="t", properties=properties("THROUGH")) as through, \
            mounted(node, point="r", properties=properties("CACHE_THROUGH", REMOTE)) as remote, \
            mounted(node, point="m", properties=properties("MUST_CACHE", REMOTE)) as blocks, \
            mounted(node, point="o", properties=properties("CACHE_THROUGH")) as other:
        yield {"CACHE_THROUGH": cached.point, "THROUGH": through.point, "remote": remote.point,
               "remote blocks": blocks.point, "other": other.point}


MIB = 1 << 20


@pytest.fixture(params=[*THROUGH, "remote"])
def writer(request, mounts):
    return mounts[request.param]


@pytest.fixture
def folder(request, mounts):
    """Create a directory for this test, visible in all mounts, and return its name."""
    name = request.node.name.translate(str.maketrans("[]", "__"))
    (mounts["other"] / name).mkdir()
    return name


def content_after_eviction(node, path):
    """Evict the file, then return its content in the UFS and as read through Alluxd."""
    node.alluxio("fs", "free", "-f", f"/{path}")
    node.alluxio("fs", "ls", "-f", f"/{Path(path).parent}")
    return (node.ufs / path).read_bytes(), node.alluxio("fs", "cat", f"/{path}").stdout.encode()


@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_removed_file_does_not_overwrite_its_successor(node, mounts, writer, folder,
                                                                   how):
    other = mounts["other"] / folder
    (other / "new").write_bytes(b"B")
    out = open(writer / folder / "f", "wb", buffering=0)
    out.write(b"AAAA")
    wait_until((other / "f").exists, "the other client sees it")
    if how == "removed":
        (other / "f").unlink()
        (other / "f").write_bytes(b"B")
    else:
        (other / "new").rename(other / "f")
    out.write(b"AAAA")
    with pytest.raises(OSError) as failed:
        out.close()
    assert failed.value.errno in (errno.ESTALE, errno.ENOENT)
    assert (other / "f").read_bytes() == b"B"
    assert content_after_eviction(node, f"{folder}/f") == (b"B", b"B")


def test_removed_file_is_not_recreated_by_close(node, mounts, writer, folder):
    other = mounts["other"] / folder
    out = open(writer / folder / "f", "wb", buffering=0)
    out.write(b"AAAA")
    wait_until((other / "f").exists, "the other client sees it")
    (other / "f").unlink()
    with pytest.raises(OSError):
        out.close()
    assert os.listdir(other) == os.listdir(node.ufs / folder) == []


@pytest.mark.parametrize("writer", THROUGH, indirect=True)
def test_append_sends_only_the_new_data_to_the_ufs(node, mounts, writer, folder):
    path, store, other = writer / folder / "f", node.ufs / folder / "f", mounts["other"] / folder / "f"
    content = os.urandom(3 * MIB)
    path.write_bytes(content)
    first = store.stat().st_ino
    with open(other, "rb", buffering=0) as old, open(mounts["remote"] / folder / "f", "rb", buffering=0) as far:
        assert old.read(100) == far.read(100) == content[:100]
        for line in (b"1\n", b"2\n"):
            with open(path, "a+b", buffering=0) as log:
                log.write(line)
                log.seek(0)
                assert log.read() == content + line
            content += line
        assert store.stat().st_ino == first
        assert old.read().startswith(content[100:-4]) and far.read().startswith(content[100:-4])
    with open(store, "ab") as log:  # directly in the UFS
        log.write(b"3\n")
    with open(path, "ab", buffering=0) as log:
        log.write(b"4\n")
    content += b"3\n4\n"
    assert store.read_bytes() == other.read_bytes() == content
    assert store.stat().st_ino == first
    with open(path, "ab", buffering=0) as log:  # too large to be sent as an append
        log.write(content + content)
    with open(path, "r+b", buffering=0) as file:
        file.seek(0, os.SEEK_END)
        file.write(b"end")
        file.seek(0)
        file.write(b"begin")
    content = b"begin" + (3 * content)[5:] + b"end"
    assert store.read_bytes() == other.read_bytes() == content


@pytest.mark.parametrize("what", ["directory", "file"])
def test_renamed_file_is_written_to_its_new_path(node, mounts, writer, folder, what):
    other = mounts["other"] / folder
    (other / "tmp").mkdir()
    with open(writer / folder / "tmp" / "part-0", "wb", buffering=0) as out:
        out.write(b"one ")
        os.fsync(out.fileno())
        wait_until((other / "tmp" / "part-0").exists, "the other client sees it")
        if what == "directory":
            (other / "tmp").rename(other / "done")
        else:
            (other / "done").mkdir()
            (other / "tmp" / "part-0").rename(other / "done" / "part-0")
        out.write(b"two")
    assert content_after_eviction(node, f"{folder}/done/part-0") == (b"one two", b"one two")
    assert [str(path.relative_to(node.ufs / folder)) for path in (node.ufs / folder).rglob("*")
            if path.is_file()] == ["done/part-0"]


@pytest.mark.parametrize("later", [0, 0.5])
def test_free_evicts_blocks_not_reported_yet(node, mounts, folder, later):
    size = 54321 + int(10 * later)  # a size that no other file has

    def cached():
        return [path for path in node.ram.rglob("*") if path.is_file() and path.stat().st_size == size]
    (mounts["CACHE_THROUGH"] / folder / "f").write_bytes(bytes(size))
    assert len(cached()) == 1
    time.sleep(later)  # the worker's block report may arrive while the command runs
    node.alluxio("fs", "free", f"/{folder}/f")
    assert not cached()


@needs_root
def test_ufs_gets_the_final_owner_and_mode(node, writer, folder):
    with open(writer / folder / "f", "wb") as out:
        os.fchmod(out.fileno(), 0o600)
        out.write(b"x")
        os.fchown(out.fileno(), 65534, 65534)
        os.fchmod(out.fileno(), 0o754)
    subprocess.run(["cp", "-p", "/bin/true", writer / folder / "true"], check=True)
    for name in ("f", "true"):
        there, here = (node.ufs / folder / name).stat(), (writer / folder / name).stat()
        assert (there.st_mode, int(there.st_mtime)) == (here.st_mode, int(here.st_mtime))
    there = (node.ufs / folder / "f").stat()
    assert (there.st_mode & 0o7777, there.st_uid, there.st_gid) == (0o754, 65534, 65534)


def test_open_file_supports_random_access(node, writer, folder):
    """Random writes, read-back, holes, mmap and a second open all work."""
    file = writer / folder / "f"
    with open(file, "w+b", buffering=0) as out:
        out.write(b"a" * 100)
        os.pwrite(out.fileno(), b"b" * 10, 5000)
        os.pwrite(out.fileno(), b"c" * 10, 50)
        assert os.pread(out.fileno(), 20, 45) == b"a" * 5 + b"c" * 10 + b"a" * 5
        assert file.read_bytes() == b"a" * 50 + b"c" * 10 + b"a" * 40 + bytes(4900) + b"b" * 10
        with open(file, "r+b", buffering=0) as second:
            os.pwrite(second.fileno(), b"d", 0)
        out.truncate(1 << 20)
        with mmap.mmap(out.fileno(), 0) as mapped:
            mapped[70000:70003] = b"map"
    want = (b"d" + b"a" * 49 + b"c" * 10 + b"a" * 40 + bytes(4900) + b"b" * 10).ljust(70000, b"\0")
    want = (want + b"map").ljust(1 << 20, b"\0")
    assert file.read_bytes() == (node.ufs / folder / "f").read_bytes() == want
    with open(file, "r+b", buffering=0) as out:  # an existing file
        os.pwrite(out.fileno(), b"e", 1)
        assert os.pread(out.fileno(), 3, 0) == b"dea"
    assert (node.ufs / folder / "f").read_bytes() == b"de" + want[2:]


def test_write_only_file_can_be_modified_and_read(node, writer, folder):
    """Without a local worker, the data has already been streamed out."""
    file = writer / folder / "f"
    with open(file, "wb", buffering=0) as out:
        out.write(b"head" + b"a" * 100000)
        os.pwrite(out.fileno(), b"HEAD", 0)
        assert file.read_bytes() == b"HEAD" + b"a" * 100000
        out.write(b"end")
        out.truncate(100005)
    with open(file, "wb", buffering=0) as out:
        out.write(b"b" * 100000)
        with open(file, "rb", buffering=0) as reader:
            assert reader.read(5) == b"b" * 5
            out.write(b"more")
            assert os.pread(reader.fileno(), 9, 99999) == b"bmore"
        out.truncate(3)
    assert file.read_bytes() == (node.ufs / folder / "f").read_bytes() == b"bbb"


def test_zip_sqlite_and_bash_can_write(node, writer, folder):
    directory = writer / folder
    with zipfile.ZipFile(directory / "z", "w") as archive:
        archive.writestr("name", b"content" * 1000)
    with zipfile.ZipFile(directory / "z", "a") as archive:
        archive.writestr("more", b"x")
    assert zipfile.ZipFile(node.ufs / folder / "z").namelist() == ["name", "more"]
    with sqlite3.connect(directory / "db") as connection:
        connection.execute("create table t (n)")
        connection.executemany("insert into t values (?)", [(n,) for n in range(1000)])
    connection.close()
    with sqlite3.connect(f"file:{node.ufs / folder / 'db'}?mode=ro", uri=True) as connection:
        assert connection.execute("select sum(n) from t").fetchone() == (499500,)
    connection.close()
    long = "x" * 100000  # bash writes this to a file and reads it through another descriptor
    assert subprocess.run(["bash", "-c", f"cat <<E\n{long}\nE"], capture_output=True, check=True,
                          env=os.environ | {"TMPDIR": str(directory)}).stdout.decode() == long + "\n"


@needs_root
@pytest.mark.parametrize("existing", [False, True])
def test_failed_close_reports_the_error_and_keeps_the_old_version(node, mounts, writer, folder, existing):
    """The UFS is full."""
    small = node.ufs / folder / "small"
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", small], check=True)
    try:
        file = writer / folder / "small" / "f"
        if existing:
            file.write_bytes(b"old")
        with pytest.raises(OSError) as failed:
            file.write_bytes(b"x" * 200000)
        assert failed.value.errno == errno.ENOSPC
        other = mounts["other"] / folder / "small"
        if existing:
            assert (small / "f").read_bytes() == (other / "f").read_bytes() == b"old"
        else:
            assert os.listdir(small) == os.listdir(other) == []
        file.write_bytes(b"new")
        assert (small / "f").read_bytes() == file.read_bytes() == b"new"
    finally:
        subprocess.run(["umount", small], check=True)


def write_as_alluxio(node, path, data):
    """Write like a Java client with THROUGH, stopping before CompleteFile. Return the master
    channel and the content hash from the worker's reply."""
    root, worker = Channel(node.master_address), Channel(f"{node.host.address}:{node.worker_port}")
    info = root.fs("CreateFile", path=path, options={"writeType": 4}).fileInfo
    command = block_worker_pb2.WriteRequestCommand(type=block_worker_pb2.UFS_FILE, id=-1)
    command.create_ufs_file_options.ufs_path = info.ufsPath
    command.create_ufs_file_options.mount_id = info.mountId
    replies = list(worker.bidi("BlockWorker", "WriteBlock", iter([
        block_worker_pb2.WriteRequest(command=command),
        block_worker_pb2.WriteRequest(chunk=block_worker_pb2.Chunk(data=data))])))
    worker.close()
    return root, replies[-1].contentHash


@pytest.mark.parametrize("version", ["2.9.0", "2.9.3"])
def test_java_client_writes_to_the_current_path(node, mounts, folder, version):
    root, written = write_as_alluxio(node, f"/{folder}/f", b"A")
    options = {"ufsLength": 1}
    if version == "2.9.3":  # rename the file meanwhile, and create another at the old path
        options["contentHash"] = written
        (mounts["other"] / folder / "f").rename(mounts["other"] / folder / "g")
        (mounts["other"] / folder / "f").write_bytes(b"B")
    root.fs("CompleteFile", path=f"/{folder}/f", options=options)
    root.close()
    there = {path.name: path.read_bytes() for path in (node.ufs / folder).iterdir()}
    assert there == ({"f": b"A"} if version == "2.9.0" else {"g": b"A", "f": b"B"})
    assert {name: content_after_eviction(node, f"{folder}/{name}")[1] for name in there} == there


@pytest.mark.parametrize("who", ["remote", "remote blocks"])
def test_two_streaming_writers_of_one_path_do_not_interfere(mounts, folder, who):
    """The first writer has one file removed and the directory of another renamed."""
    writer, other = mounts[who] / folder, mounts["other"] / folder
    successor = mounts["remote" if who != "remote" else "remote blocks"] / folder
    (other / "d").mkdir()
    with open(writer / "d" / "f", "wb", buffering=0) as moved:
        wait_until((other / "d" / "f").exists, "the other client sees it")
        (other / "d").rename(other / "e")
        (other / "d").mkdir()
        removed = open(writer / "g", "wb", buffering=0)
        wait_until((other / "g").exists, "the other client sees it")
        (other / "g").unlink()
        with open(successor / "g", "wb", buffering=0) as second, \
                open(successor / "d" / "f", "wb", buffering=0) as third:
            moved.write(b"moved")
            with pytest.raises(OSError):
                removed.write(b"removed")
                removed.close()
            second.write(b"second")
            third.write(b"third")
        moved.write(b" on")
    assert (other / "e" / "f").read_bytes() == b"moved on"
    assert (other / "g").read_bytes() == b"second"
    assert (other / "d" / "f").read_bytes() == b"third"
