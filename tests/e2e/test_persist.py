"""Asynchronous persistence with a real worker. Written files reach the UFS, and concurrent renames
and deletes are reflected there."""

import fcntl
import os
import signal
import threading
import time
from pathlib import Path

import grpc
import pytest

from conftest import DEADLINE_S, WRITE_TYPES, master_metric, stop_process, wait_until
from mounts import mounted, needs_fuse
from wire import Channel, block_worker_pb2, common_pb2, file_system_master_pb2 as fs_pb2

pytestmark = pytest.mark.slow(keep=1)

ALWAYS = fs_pb2.FileSystemMasterCommonPOptions(syncIntervalMs=0)


@pytest.fixture
def root(node):
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    yield channel
    channel.close()


def local_tree(directory, count):
    directory.mkdir()
    for number in range(count):
        (directory / f"{number:03d}").write_bytes(os.urandom(1000 + number))
    return directory


def waiting(channel):
    return [info.path for info in channel.list("/", recursive=True)
            if info.persistenceState == "TO_BE_PERSISTED"]


def files_below(directory):
    while True:
        try:
            return {str(path)[len(str(directory)):]: path.read_bytes()
                    for path in directory.rglob("*") if path.is_file()}
        except FileNotFoundError:
            pass  # a file has just been removed: scan again


def wait_for_files(directory, expected):
    """Wait for exactly these files. The output of a cancelled persist is removed with a delay."""
    wait_until(lambda: files_below(directory) == expected, "the UFS matches the namespace")


def test_a_written_file_is_persisted_and_stays_cached(node, root, tmp_path):
    source = local_tree(tmp_path / "in", 5)
    node.alluxio("fs", "copyFromLocal", str(source), "/d")
    wait_until(lambda: not waiting(root), "all is persisted")
    assert files_below(node.ufs / "d") == files_below(source)
    for info in root.list("/d"):
        assert info.persisted and "CONTENT_HASH:" in info.ufsFingerprint
        again = root.status(info.path, commonOptions=ALWAYS)
        assert again.fileId == info.fileId and again.inAlluxioPercentage == 100
    assert root.status("/d").persisted


@needs_fuse
def test_persisting_begins_after_the_initial_wait(node):
    wait = "alluxio.user.file.persistence.initial.wait.time"
    began_ms = time.time() * 1000
    with mounted(node, properties=["alluxio.user.file.writetype.default=ASYNC_THROUGH",
                                   f"{wait}=1h"]) as mount:
        (mount.point / "waits").write_bytes(b"x")
    with mounted(node, properties=["alluxio.user.file.writetype.default=ASYNC_THROUGH"]) as mount:
        (mount.point / "at once").write_bytes(b"x")
        wait_until((node.ufs / "at once").exists, "the later file is persisted")
        assert not (node.ufs / "waits").exists()
        since_ms = wait_until(lambda: master_metric(node, "FilesToBePersistedSince"), "only the first file is waiting")
        node.alluxio("fs", "chmod", "600", "/waits")
        assert master_metric(node, "FilesToBePersistedSince") == since_ms
        os.utime(mount.point / "waits", (1, 1))  # as cp -p does
        assert began_ms - 1 <= master_metric(node, "FilesToBePersistedSince") <= since_ms


def test_an_empty_file_is_persisted(node, root):
    node.alluxio("fs", "touch", "/e")
    root.fs("ScheduleAsyncPersistence", path="/e")
    wait_until(lambda: root.status("/e").persisted, "the file is persisted")
    assert (node.ufs / "e").read_bytes() == b""


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "MUST_CACHE"])
def test_lowering_the_quota_loses_no_unpersisted_file(make_node, write_type):
    node = make_node({"alluxio.worker.ramdisk.size": "64MB", "alluxio.worker.free.space.timeout": "1s"}).start()
    contents = {f"{kind}{number}": os.urandom(4 << 20) for kind in ("saved", "only") for number in range(3)}
    for name, data in contents.items():
        (node.directory / name).write_bytes(data)
        if name.startswith("saved"):
            (node.ufs / name).write_bytes(data)
            node.alluxio("fs", "load", f"/{name}")
        else:
            node.alluxio("fs", f"-Dalluxio.user.file.writetype.default={write_type}",
                         "-Dalluxio.user.file.persistence.initial.wait.time=10min", "copyFromLocal",
                         str(node.directory / name), f"/{name}")
    node.worker.stop()
    node.properties["alluxio.worker.ramdisk.size"] = "8MB"
    node.write_conf()
    node.start_worker()
    assert "event=over_quota" in node.worker.text()
    node.alluxio("fs", "persist", "/*")
    assert all((node.ufs / name).read_bytes() == data for name, data in contents.items())


def directories_below(directory):
    return {str(path.relative_to(directory)) for path in directory.rglob("*") if path.is_dir()}


def test_empty_directories_are_persisted(node, root, tmp_path):
    (tmp_path / "in/empty/deep").mkdir(parents=True)
    local_tree(tmp_path / "in/full", 1)
    node.alluxio("fs", "copyFromLocal", str(tmp_path / "in"), "/copied")
    node.alluxio("fs", "mkdir", "/asked", "/moved", "/removed", "/alone/below")
    node.alluxio("fs", "mv", "/moved", "/there")
    node.alluxio("fs", "rm", "-R", "/removed")
    expected = {"copied", "copied/empty", "copied/empty/deep", "copied/full", "asked", "there", "alone",
                "alone/below"}
    wait_until(lambda: directories_below(node.ufs) == expected, "the directories are in the UFS")
    wait_until(lambda: all(info.persisted for info in root.list("/", recursive=True)), "all is persisted")
    # Scratch data is persisted only on request.
    node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", "mkdir", "/scratch/a", "/scratch/b",
                 "/lone")
    assert node.alluxio("fs", "persist", "/scratch").stdout.startswith("Found 2 files to persist.\n")
    assert directories_below(node.ufs) == expected | {"scratch", "scratch/a", "scratch/b"}
    assert node.alluxio("fs", "persist", "/lone").stdout.startswith("Found 1 files to persist.\n")
    assert (node.ufs / "lone").is_dir()
    assert node.alluxio("fs", "persist", "/scratch").stdout.startswith("Found 0 files to persist.\n")


@needs_fuse
@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_an_empty_directory_made_on_a_mount_is_persisted(node, root, write_type):
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount:
        (mount.point / "a/b").mkdir(parents=True)
        (mount.point / "a/c").mkdir()
        (mount.point / "a/c").rmdir()
        if write_type == "MUST_CACHE":
            assert not root.status("/a/b").persisted and directories_below(node.ufs) == set()
        else:
            wait_until(lambda: root.status("/a/b").persisted, "the directory is persisted")
            assert directories_below(node.ufs) == {"a", "a/b"}


def test_times_and_modes_set_at_any_moment_reach_the_ufs(node, root, tmp_path):
    """They are set before, during and after the persist, as by cp -p and tar."""
    node.alluxio("fs", "copyFromLocal", str(local_tree(tmp_path / "in", 60)), "/d")
    names = sorted(os.listdir(tmp_path / "in"))
    mode = common_pb2.PMode(ownerBits=common_pb2.READ_WRITE, groupBits=common_pb2.READ,
                            otherBits=common_pb2.NONE)
    for number, name in enumerate(names):
        root.call("PosixService", "SetTimes", path=f"/d/{name}",
                  modification_time_ms=1_000_000_000_000 + number)
        root.fs("SetAttribute", path=f"/d/{name}", options=fs_pb2.SetAttributePOptions(mode=mode))
    wait_until(lambda: not waiting(root), "all is persisted")

    def mismatches():
        found = {name: os.stat(node.ufs / "d" / name) for name in names}
        return [(name, oct(status.st_mode), status.st_mtime_ns)
                for number, (name, status) in enumerate(found.items())
                if (status.st_mode & 0o777, status.st_mtime_ns // 1000000)
                != (0o640, 1_000_000_000_000 + number)]
    wait_until(lambda: not mismatches(), "all attributes are in the UFS")


@pytest.mark.slow(keep=1)
@pytest.mark.sanitized
def test_renames_and_deletes_race_with_persists(node, root, tmp_path):
    source = local_tree(tmp_path / "in", 90)
    problems = []

    def is_written(channel, path):
        try:
            return ("d" in [info.name for info in channel.list("/")]
                    and channel.fs("Exists", path=path).exists and channel.status(path).completed)
        except grpc.RpcError as error:
            # Clients retry this: the master cannot look into /d while it creates it in the UFS.
            if error.code() == grpc.StatusCode.UNAVAILABLE:
                return False
            raise

    def rename_and_remove():
        channel = Channel(node.master_address, os.environ.get("USER", "root"))
        for number in range(90):
            path = f"/d/{number:03d}"
            try:
                wait_until(lambda: is_written(channel, path), f"{path} is written")
                if number % 3 == 0:
                    channel.fs("Remove", path=path)
                elif number % 3 == 1:
                    channel.fs("Rename", path=path, dstPath=f"/moved-{number:03d}")
            except grpc.RpcError as error:
                problems.append((path, error))
        channel.close()
    thread = threading.Thread(target=rename_and_remove)
    thread.start()
    node.alluxio("fs", "copyFromLocal", str(source), "/d")
    thread.join(120)
    assert problems == []
    wait_until(lambda: not waiting(root), "all is persisted")
    expected = {}
    for number in range(90):
        content = (source / f"{number:03d}").read_bytes()
        if number % 3 == 1:
            expected[f"/moved-{number:03d}"] = content
        elif number % 3 == 2:
            expected[f"/d/{number:03d}"] = content
    wait_for_files(node.ufs, expected)
    there = {info.path: info for info in root.list("/", recursive=True, commonOptions=ALWAYS)
             if not info.folder}
    assert set(there) == set(expected)
    assert all(info.inAlluxioPercentage == 100 for info in there.values())


@pytest.mark.slow
def test_a_tree_that_is_being_persisted_can_be_deleted_and_renamed(node, root, tmp_path):
    source = local_tree(tmp_path / "in", 40)
    for round_number in range(3):
        node.alluxio("fs", "copyFromLocal", str(source), f"/gone{round_number}")
        root.fs("Remove", path=f"/gone{round_number}",
                options={"recursive": True, "unchecked": True})
        node.alluxio("fs", "copyFromLocal", str(source), f"/old{round_number}")
        root.fs("Rename", path=f"/old{round_number}", dstPath=f"/new{round_number}")
    wait_until(lambda: not waiting(root), "all is persisted")
    expected = {f"/new{number}{path}": content for number in range(3)
                for path, content in files_below(source).items()}
    wait_for_files(node.ufs, expected)
    assert {info.path for info in root.list("/", commonOptions=ALWAYS)} == {
        f"/new{number}" for number in range(3)}


@pytest.mark.slow
def test_directories_that_move_before_they_are_persisted_leave_nothing_behind(node, root):
    """The renames race with the creation of the directories in the UFS."""
    numbers = range(200)
    for number in numbers:
        root.fs("CreateFile", path=f"/old{number}/f",
                options={"blockSizeBytes": 1 << 20, "recursive": True})
        root.fs("CompleteFile", path=f"/old{number}/f")

    def persist():
        channel = Channel(node.master_address, os.environ.get("USER", "root"))
        for number in numbers:
            try:
                channel.fs("ScheduleAsyncPersistence", path=f"/old{number}/f")
            except grpc.RpcError as error:
                assert error.code() == grpc.StatusCode.NOT_FOUND  # already renamed
        channel.close()
    thread = threading.Thread(target=persist)
    thread.start()
    for number in numbers:
        root.fs("Rename", path=f"/old{number}", dstPath=f"/new{number}")
    thread.join(60)
    wait_until(lambda: not waiting(root), "all is persisted")
    wait_until(lambda: not [name for name in os.listdir(node.ufs) if name.startswith("old")],
               "nothing is left at the old paths")
    assert {info.name for info in root.list("/", commonOptions=ALWAYS)} == {
        f"new{number}" for number in numbers}


@needs_fuse
@pytest.mark.parametrize("how", ["emptied", "overwritten"])
def test_an_old_version_does_not_reappear_from_the_ufs(make_node, how):
    """The new version is removed before it is persisted."""
    node = make_node({"alluxio.user.file.persistence.initial.wait.time": "2s"}).start()
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    with mounted(node) as mount:
        (mount.point / "f").write_bytes(b"old")
        wait_until(lambda: (node.ufs / "f").exists(), "the file is persisted")
        if how == "emptied":
            (mount.point / "f").write_bytes(b"newer")
        else:
            channel.fs("CreateFile", path="/f",
                       options={"overwrite": True, "blockSizeBytes": 1 << 20})
            channel.fs("CompleteFile", path="/f")
        node.alluxio("fs", "rm", "/f")
        wait_until(lambda: not os.listdir(node.ufs), "the UFS has no file, not even a partial one")
        assert node.alluxio("fs", "ls", "-f", "/").stdout == ""
    channel.close()


@needs_fuse
@pytest.mark.parametrize("how", ["appended to", "replaced"])
def test_the_ufs_keeps_the_old_version_until_the_new_one_is_persisted(node, how):
    """Otherwise data that was persisted long ago would exist only in the cache."""
    old = os.urandom(1 << 20) + b"old"

    def change(path):
        with open(path if how == "appended to" else f"{path}.new", "ab") as file:
            file.write(b"new")
        if how == "replaced":
            os.replace(f"{path}.new", path)

    with mounted(node) as mount:
        for name in "abc":
            (mount.point / name).write_bytes(old)
        wait_until(lambda: files_below(node.ufs) == {"/a": old, "/b": old, "/c": old}, "all is persisted")
        with mounted(node, point="late", properties=["alluxio.user.file.persistence.initial.wait.time=1h"]) as late:
            for name in "abc":
                change(late.point / name)
        assert files_below(node.ufs) == {"/a": old, "/b": old, "/c": old}
        (mount.point / "a").rename(mount.point / "moved")
        (mount.point / "b").unlink()
        wait_for_files(node.ufs, {"/moved": old, "/c": old})
        new = old + b"new" if how == "appended to" else b"new"
        assert (mount.point / "moved").read_bytes() == new
        node.alluxio("fs", "persist", "/moved", "/c")
        assert files_below(node.ufs) == {"/moved": new, "/c": new}


@needs_fuse
def test_a_continuously_appended_log_is_persisted_periodically(node):
    with mounted(node) as mount:
        line = b"x" * 99 + b"\n"
        length = 8 << 20
        (mount.point / "log").write_bytes(b"-" * length)
        end = time.monotonic() + DEADLINE_S
        persisted = set()
        while len(persisted) < 3:
            with open(mount.point / "log", "ab") as log:
                log.write(line)
            length += len(line)
            if (node.ufs / "log").exists():
                persisted.add((node.ufs / "log").stat().st_size)
            assert time.monotonic() < end, f"{persisted} of {length} bytes"
        assert (mount.point / "log").stat().st_size == length
        wait_until(lambda: (node.ufs / "log").stat().st_size == length, "all is persisted once the appends stop")
        assert (node.ufs / "log").read_bytes().strip(b"-") == line * ((length - (8 << 20)) // 100)


def persist_empty(channel, path):
    channel.fs("CreateFile", path=path, options={"blockSizeBytes": 1 << 20, "recursive": True})
    channel.fs("CompleteFile", path=path)
    channel.fs("ScheduleAsyncPersistence", path=path)


def has_unread_request(node):
    """Return true if the worker's socket has unread data."""
    for name in ("tcp", "tcp6"):
        lines = Path(f"/proc/{node.worker.pid}/net/{name}").read_text(encoding="ascii").splitlines()
        for fields in (line.split() for line in lines[1:]):
            if (int(fields[1].rpartition(":")[2], 16) == node.worker_port and fields[3] == "01" and
                    int(fields[4].partition(":")[2], 16) > 0):
                return True
    return False


def persists_ended(node):
    """Return the number of persists that have ended since start_stalled_persist()."""
    ended = sum(master_metric(node, f"AsyncPersist{how}") for how in ("Success", "Cancel", "Fail"))
    return ended - node.ended_before


def start_stalled_persist(node, path):
    """Stop the worker and have the master send it a persist request. SIGCONT resumes the worker."""
    node.ended_before = 0
    node.ended_before = persists_ended(node)
    stop_process(node.worker.process)
    node.channel.fs("ScheduleAsyncPersistence", path=path)
    wait_until(lambda: has_unread_request(node), "the request has reached the worker")


@pytest.fixture
def connected(make_node):
    """A node whose master already has a connection to the worker."""
    node = make_node({"alluxio.user.file.writetype.default": "MUST_CACHE"}).start()
    node.channel = Channel(node.master_address, os.environ.get("USER", "root"))
    persist_empty(node.channel, "/first")
    wait_until(lambda: node.channel.status("/first").persisted, "the first file is persisted")
    node.channel.fs("Remove", path="/first")
    yield node
    os.kill(node.worker.pid, signal.SIGCONT)
    node.channel.close()


@pytest.fixture
def slow(connected, tmp_path):
    """A node whose stopped worker has a pending request to persist the old version of /d/f."""
    (tmp_path / "old").write_bytes(bytes(30 << 20))  # takes longer than later persists
    connected.alluxio("fs", "copyFromLocal", str(tmp_path / "old"), "/d/f")
    start_stalled_persist(connected, "/d/f")
    return connected


def put_and_load(node, path, content):
    """Write a file directly to the UFS and load its metadata."""
    (node.ufs / path[1:]).parent.mkdir(exist_ok=True)
    (node.ufs / path[1:]).write_bytes(content)
    node.channel.status(path)


def test_a_persist_neither_blocks_nor_overwrites_a_replacing_rename(slow):
    put_and_load(slow, "/new", b"new")
    slow.channel.call("PosixService", "RenameReplace", path="/new", dst_path="/d/f")
    wait_until(lambda: persists_ended(slow) == 1, "the persist is cancelled while the worker is stopped")
    os.kill(slow.worker.pid, signal.SIGCONT)
    persist_empty(slow.channel, "/last")
    wait_until(lambda: slow.channel.status("/last").persisted, "the worker resumes")
    wait_for_files(slow.ufs, {"/d/f": b"new", "/last": b""})


def test_an_old_persist_does_not_overwrite_a_file_in_a_replaced_directory(slow):
    put_and_load(slow, "/d.new/f", b"new")
    slow.channel.fs("Remove", path="/d", options={"recursive": True})
    slow.channel.fs("Rename", path="/d.new", dstPath="/d")
    os.kill(slow.worker.pid, signal.SIGCONT)
    wait_until(lambda: persists_ended(slow) == 1, "the persist is cancelled or complete")
    wait_for_files(slow.ufs, {"/d/f": b"new"})


def test_times_set_during_a_persist_do_not_create_a_new_version(slow):
    before = slow.channel.status("/d/f")
    slow.channel.call("PosixService", "SetTimes", path="/d/f", modification_time_ms=10 ** 12)
    os.kill(slow.worker.pid, signal.SIGCONT)
    wait_until(lambda: persists_ended(slow) == 1, "the file is persisted")
    assert (slow.ufs / "d/f").stat().st_mtime == 10 ** 9
    after = slow.channel.status("/d/f", commonOptions=ALWAYS)
    assert after.fileId == before.fileId and after.inAlluxioPercentage == 100


def test_a_file_is_persisted_where_its_directory_was_moved_to(slow):
    slow.channel.fs("Rename", path="/d", dstPath="/e")
    os.kill(slow.worker.pid, signal.SIGCONT)
    wait_until(lambda: slow.channel.status("/e/f").persisted, "the file is persisted")
    assert files_below(slow.ufs) == {"/e/f": bytes(30 << 20)}
    assert os.listdir(slow.ufs) == ["e"]


@pytest.mark.parametrize("how", ["moved", "removed"])
def test_a_directory_change_does_not_wait_for_a_persist_inside_it(connected, tmp_path, how):
    (tmp_path / "f").write_bytes(bytes(100 << 20))
    connected.alluxio("fs", "copyFromLocal", str(tmp_path / "f"), "/d/f")
    connected.channel.fs("ScheduleAsyncPersistence", path="/d/f")
    # If the worker has already finished, nothing blocks and the checks below still hold.
    wait_until(lambda: list(connected.ufs.glob("d/*")), "the worker is writing", pause_s=0.001)
    stop_process(connected.worker.process)
    if how == "moved":
        connected.channel.fs("Rename", path="/d", dstPath="/e")
    else:
        connected.channel.fs("Remove", path="/d", options={"recursive": True})
    os.kill(connected.worker.pid, signal.SIGCONT)
    persist_empty(connected.channel, "/last")
    wait_until(lambda: not waiting(connected.channel), "all is persisted")
    wait_for_files(connected.ufs, {"/e/f": bytes(100 << 20), "/last": b""} if how == "moved"
                   else {"/last": b""})
    assert master_metric(connected, "AsyncPersistFail") == 0


def test_a_persist_for_a_dead_master_does_not_overwrite_a_newer_file(connected):
    connected.alluxio("fs", "touch", "/d/f")
    start_stalled_persist(connected, "/d/f")
    connected.master.kill()
    connected.start_master()
    connected.channel.close()
    connected.channel = Channel(connected.master_address, os.environ.get("USER", "root"))
    put_and_load(connected, "/new", b"new")
    connected.channel.call("PosixService", "RenameReplace", path="/new", dst_path="/d/f")
    os.kill(connected.worker.pid, signal.SIGCONT)
    persist_empty(connected.channel, "/last")
    wait_until(lambda: connected.channel.status("/last").persisted, "the worker resumes")
    wait_for_files(connected.ufs, {"/d/f": b"new", "/last": b""})


@pytest.fixture
def waiting_move(node, root):
    """A rename that waits for a path lock held by the removal of a directory. Another process keeps
    writing in that directory for longer than the removal retries."""
    node.channel = root
    put_and_load(node, "/d/f", b"")
    put_and_load(node, "/new", b"new")
    with open(node.ufs / "d/.alluxio_tmp.0", "wb") as writing:
        fcntl.flock(writing, fcntl.LOCK_EX)
        node.began = time.monotonic()
        node.removal = root.call_future("FileSystemMasterClientService", "Remove", path="/d",
                                        options={"recursive": True, "unchecked": True})
        wait_until(lambda: not (node.ufs / "d/f").exists(), "the removal has begun")
        node.move = root.call_future("PosixService", "RenameReplace", path="/new", dst_path="/d/g")
        root.status("/new")  # the rename has arrived
        yield node


def test_a_call_cancelled_while_waiting_changes_nothing(waiting_move):
    waiting_move.move.cancel()
    if time.monotonic() - waiting_move.began > 1.5:
        pytest.skip("the machine stalled: the removal, which retries for 2 s, may have ended already")
    assert waiting_move.removal.exception() is not None
    # Queued behind the cancelled call.
    waiting_move.channel.fs("Rename", path="/new", dstPath="/newer")
    assert (waiting_move.ufs / "newer").read_bytes() == b"new"


def test_a_call_waiting_for_another_does_not_block_shutdown(waiting_move):
    assert waiting_move.master.stop() == 0


def test_an_old_persist_does_not_overwrite_a_newer_one(slow):
    slow.channel.fs("CreateFile", path="/d/f", options={"overwrite": True, "blockSizeBytes": 1 << 20})
    slow.channel.fs("CompleteFile", path="/d/f")
    slow.channel.fs("ScheduleAsyncPersistence", path="/d/f")
    os.kill(slow.worker.pid, signal.SIGCONT)
    wait_until(lambda: persists_ended(slow) == 2, "both persists are complete or cancelled")
    assert slow.channel.status("/d/f").persisted
    assert (slow.ufs / "d/f").read_bytes() == b""


def test_pending_persists_resume_after_a_master_restart(node, root, tmp_path):
    source = local_tree(tmp_path / "in", 20)
    node.alluxio("fs", "copyFromLocal", str(source), "/d")
    node.master.kill()
    node.start_master()
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    wait_until(lambda: not waiting(channel), "all is persisted")
    assert files_below(node.ufs / "d") == files_below(source)
    channel.close()


BLOCK = 1 << 20


def write_block(worker, block_id, data):
    """Write a block as the Java client does."""
    command = block_worker_pb2.WriteRequestCommand(
        type=block_worker_pb2.ALLUXIO_BLOCK, id=block_id, tier=0, pin_on_create=True,
        space_to_reserve=len(data))
    chunk = block_worker_pb2.Chunk(data=data)
    channel = Channel(f"{worker.host.address}:{worker.worker_port}",
                      os.environ.get("USER", "root"))
    list(channel.bidi("BlockWorker", "WriteBlock",
                      iter([block_worker_pb2.WriteRequest(command=command),
                            block_worker_pb2.WriteRequest(chunk=chunk)])))
    channel.close()


@pytest.fixture
def spread(make_node, node, root):
    """A file whose blocks a client has distributed over three workers."""
    node.channel = root
    node.workers = [node] + [make_node({"alluxio.master.rpc.port": node.rpc_port})
                             for _ in range(2)]
    for worker in node.workers[1:]:
        worker.format_worker()
        worker.start_worker()
    node.content = os.urandom(4 * BLOCK + 12345)
    root.fs("CreateFile", path="/f", options={"blockSizeBytes": BLOCK})
    for number in range(5):
        write_block(node.workers[number % 3], root.fs("GetNewBlockIdForFile", path="/f").id,
                    node.content[number * BLOCK:(number + 1) * BLOCK])
    root.fs("CompleteFile", path="/f", options={"ufsLength": len(node.content)})
    return node


def test_a_file_in_blocks_on_several_workers_is_persisted(spread):
    before = spread.channel.status("/f")
    assert before.inAlluxioPercentage == 100
    spread.channel.fs("ScheduleAsyncPersistence", path="/f")
    wait_until(lambda: spread.channel.status("/f").persisted, "the file is persisted")
    assert files_below(spread.ufs) == {"/f": spread.content}
    after = spread.channel.status("/f", commonOptions=ALWAYS)
    assert after.fileId == before.fileId and after.inAlluxioPercentage == 100


@pytest.mark.slow
@pytest.mark.parametrize("how", ["died", "stood still"])
def test_a_file_is_persisted_when_the_holder_of_a_block_is_back(spread, how):
    lost = spread.workers[2]
    if how == "died":
        lost.worker.kill()
    else:
        stop_process(lost.worker.process)
    spread.channel.fs("ScheduleAsyncPersistence", path="/f")
    wait_until(lambda: master_metric(spread, "AsyncPersistFail") >= 2, "the persist is retried")
    assert f"{lost.host.address}:{lost.worker_port}" in spread.master.text()
    assert not spread.channel.status("/f").persisted and not (spread.ufs / "f").exists()
    if how == "died":
        lost.start_worker()
    else:
        os.kill(lost.worker.pid, signal.SIGCONT)
    wait_until(lambda: spread.channel.status("/f").persisted, "the file is persisted")
    assert files_below(spread.ufs) == {"/f": spread.content}
