"""Files that this or another client unlinks or renames while they are being written, and programs
that handle signals during file system calls."""

import errno
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import iterations, stop_process, wait_until
from mounts import mounted, needs_fuse
from wire import Channel

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

OLD, NEW = b"old" * 1000, b"new!" * 500
NAME_CACHE_S = 1.2  # how long a mount caches a name


@pytest.fixture
def node(make_node):
    return make_node({"alluxio.user.rpc.retry.max.duration": "30s"}).start()


@pytest.fixture(params=["passthrough", "no_passthrough"])
def mount(node, request):
    options = [request.param] if request.param == "no_passthrough" else []
    with mounted(node, options=options) as mount:
        yield mount


def unlink_or_replace(how, path):
    if how == "removed":
        path.unlink()
    else:
        (path.parent / "new").write_bytes(NEW)
        (path.parent / "new").rename(path)


@pytest.mark.parametrize("content", [OLD, b""], ids=["full", "empty"])
@pytest.mark.parametrize("first", ["write", "truncate", "read"])
@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_writing_to_an_unlinked_file_does_not_affect_its_old_name(mount, how, first, content):
    directory = mount.point / "d"
    directory.mkdir()
    path = directory / "f"
    path.write_bytes(content)
    with open(path, "r+b", buffering=0) as file:
        if first == "read":
            assert file.read(10) == content[:10]
        unlink_or_replace(how, path)
        if first == "truncate":
            file.truncate(0)
        file.seek(0)
        assert file.write(b"+++") == 3
        assert os.pread(file.fileno(), 10000, 0) == b"+++" + (b"" if first == "truncate" else content[3:])
        assert os.fstat(file.fileno()).st_nlink == 0
    if how == "replaced":
        assert path.read_bytes() == NEW
        path.unlink()
    assert os.listdir(directory) == []
    directory.rmdir()


def test_a_reader_of_an_unlinked_file_sees_its_length(mount):
    path = mount.point / "f"
    with open(path, "wb") as writer, open(path, "rb") as reader:
        writer.write(OLD)
        writer.close()
        path.unlink()
        assert os.fstat(reader.fileno()).st_size == len(OLD)
        assert reader.read() == OLD
    with open(path, "wb") as writer, open(path, "rb", buffering=0) as reader:
        path.unlink()
        writer.write(NEW)
        writer.flush()
        assert os.fstat(reader.fileno()).st_size == len(NEW)
        writer.close()
        assert os.fstat(reader.fileno()).st_size == len(NEW)
        assert reader.read() == NEW


def test_a_name_removed_by_another_client_can_be_recreated(node, mount):
    """Even while this mount still caches the name, and a local writer has the old file open."""
    path = mount.point / "f"
    for cached in (True, False):
        path.write_bytes(OLD)
        assert path.stat().st_size == len(OLD)
        with open(path, "r+b", buffering=0) as writer:
            writer.write(b"+")
            node.alluxio("fs", "rm", "/f")
            if not cached:
                time.sleep(NAME_CACHE_S)
            fd = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
            os.write(fd, NEW)
            os.close(fd)
            if not cached:
                assert path.read_bytes() == NEW
            with pytest.raises(OSError) as error:  # the old writer's data is lost
                writer.close()
            assert error.value.errno in (errno.ESTALE, errno.ENOENT)
        if not cached:
            assert path.read_bytes() == NEW
    node.alluxio("fs", "rm", "/f")
    time.sleep(NAME_CACHE_S)
    with pytest.raises(FileNotFoundError):
        path.read_bytes()


@pytest.mark.slow
@pytest.mark.sanitized
def test_truncating_opens_race_with_unlink_and_rename(mount):
    """In any order, every remaining name can be opened and no data is lost."""
    rounds, problems, stale = iterations(150), [], []
    path = mount.point / "f"

    def empty():
        for _ in range(rounds):
            try:
                fd = os.open(path, os.O_WRONLY | os.O_TRUNC)
                os.close(fd)
            except FileNotFoundError:
                pass
            except OSError as error:
                (stale if error.errno == errno.ESTALE else problems).append(error)

    thread = threading.Thread(target=empty)
    thread.start()
    for i in range(rounds):
        path.write_bytes(OLD)
        if i % 3 == 0:
            path.unlink()
        elif i % 3 == 1:
            path.rename(mount.point / "g")
            assert (mount.point / "g").read_bytes() in (OLD, b"")
        else:
            (mount.point / "new").write_bytes(NEW)
            (mount.point / "new").rename(path)
            assert path.read_bytes() in (NEW, b"")
    thread.join()
    assert not problems
    assert len(stale) < 15  # the kernel retries the lookup only once, and may lose the race twice
    assert set(os.listdir(mount.point)) <= {"f", "g"}
    for name in os.listdir(mount.point):
        (mount.point / name).read_bytes()


@pytest.mark.parametrize("how", ["O_TRUNC", "truncate", "ftruncate"])
def test_a_read_during_truncation_returns_no_zeros(mount, how):
    """The kernel pads a short read with zeros until it learns the new length."""
    path, done, wrong = mount.point / "f", threading.Event(), []
    path.write_bytes(OLD)

    def read():
        while not done.is_set():
            try:
                with open(path, "rb", buffering=0) as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                    if b"\0" in (data := file.read(100)):
                        wrong.append(data)
            except OSError as error:
                if error.errno != errno.ESTALE:
                    wrong.append(error)

    thread = threading.Thread(target=read)
    thread.start()
    try:
        for _ in range(iterations(15)):
            if how == "truncate":
                os.truncate(path, 0)
            with open(path, "r+b", buffering=0, opener=lambda name, flags: os.open(
                    name, flags | (os.O_TRUNC if how == "O_TRUNC" else 0))) as file:
                if how == "ftruncate":
                    file.truncate(0)
                file.write(OLD)
    finally:
        done.set()
        thread.join()
    assert not wrong


@pytest.mark.parametrize("then", ["removed", "renamed"])
def test_writing_to_an_unlinked_file_needs_no_directory(mount, then):
    directory = mount.point / "d"
    directory.mkdir()
    (directory / "f").write_bytes(OLD)
    with open(directory / "f", "r+b", buffering=0) as file:
        (directory / "f").unlink()
        assert file.write(b"+") == 1
        if then == "removed":
            directory.rmdir()
        else:
            directory.rename(mount.point / "e")
        assert file.write(b"++") == 2
        assert os.pread(file.fileno(), 10000, 0) == b"+++" + OLD[3:]
    assert [name for name in os.listdir(mount.point) if name.startswith(".")] == []


def test_renaming_a_directory_moves_its_unloaded_children(node, mount):
    (node.ufs / "ahead").mkdir()
    for name in ("from", "to"):
        (node.ufs / "ahead" / name).mkdir()
    (node.ufs / "ahead/from/a").write_bytes(b"there")
    root = mount.point / "ahead"
    assert not (root / "to/a").exists()
    (root / "from").rename(root / "to")
    assert (root / "to/a").read_bytes() == b"there"


@pytest.mark.parametrize("names, log_now, late_now", [
    (("/d/log", "/d/log.1"), "d/log.1", "d/late"), (("/d", "/e"), "e/log", "e/late")], ids=["file", "directory"])
def test_writes_follow_a_file_that_another_client_renamed(node, mount, names, log_now, late_now):
    (mount.point / "d").mkdir()
    for name in ("log", "late"):
        (mount.point / "d" / name).write_bytes(OLD)
    with open(mount.point / "d/log", "ab") as log, open(mount.point / "d/late", "ab") as late:
        log.write(b"+")
        log.flush()
        node.alluxio("fs", "mv", *names)
        node.alluxio("fs", "touch", "/d/log")  # as log rotation does
        os.fsync(log.fileno())
        log.write(b"+")
        late.write(b"+")
    time.sleep(NAME_CACHE_S)
    assert {str(path.relative_to(mount.point)): path.read_bytes()
            for path in mount.point.rglob("*") if path.is_file()} == {
                "d/log": b"", log_now: OLD + b"++", late_now: OLD + b"+"}


def test_shell_writes_are_kept_while_a_reader_has_the_file_open(mount):
    """The reader rules out passthrough, and each shell command closes the file."""
    path = mount.point / "log"
    path.write_bytes(b"")
    with open(path, "rb"):
        subprocess.run(["sh", "-c", "exec 3>log; echo a >&3; echo b >&3; exec 3>&-"], cwd=mount.point,
                       check=True)
    assert path.read_bytes() == b"a\nb\n"


@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_close_fails_with_estale_after_another_client_removed_the_file(node, mount, how):
    path = mount.point / "f"
    path.write_bytes(OLD)
    with mounted(node, point="other") as other:
        file = os.open(path, os.O_RDWR)
        if how == "removed":
            (other.point / "f").unlink()
        else:
            (other.point / "new").write_bytes(NEW)
            (other.point / "new").rename(other.point / "f")
        os.ftruncate(file, 5)
        assert os.fstat(file).st_size == 5
        with pytest.raises(OSError) as error:
            os.close(file)
        assert error.value.errno == errno.ESTALE
        assert os.listdir(other.point) == ([] if how == "removed" else ["f"])
        if how == "replaced":
            assert (other.point / "f").read_bytes() == NEW


def test_close_completes_a_file_opened_by_a_thread_that_exited(node, mount):
    with ThreadPoolExecutor() as threads:
        fd = threads.submit(os.open, mount.point / "f", os.O_CREAT | os.O_WRONLY).result()
    os.write(fd, NEW)
    os.close(fd)
    master = Channel(node.master_address)
    assert master.status("/f").completed
    master.close()


def test_the_old_name_of_a_busy_directory_is_gone_when_another_clients_rename_returns(node, mount):
    """A lookup in the directory may notice the rename before the invalidation arrives."""
    node.alluxio("fs", "mkdir", "/d0")
    directory = os.open(mount.point / "d0", os.O_DIRECTORY)
    master = Channel(node.master_address)
    done = threading.Event()

    def look_up(name):
        while not done.is_set():
            os.access(name, os.F_OK, dir_fd=directory)

    with ThreadPoolExecutor() as threads:
        for name in "abc":
            threads.submit(look_up, name)
        try:
            for i in range(iterations(50)):
                assert (mount.point / f"d{i}").is_dir()
                master.call("FileSystemMasterClientService", "Rename", path=f"/d{i}",
                            dstPath=f"/d{i + 1}")
                assert not (mount.point / f"d{i}").exists()
        finally:
            done.set()
    os.close(directory)
    master.close()


def test_a_change_succeeds_despite_other_changes_before_its_reply(node):
    """The reply is delayed because a mount that caches the directories hangs."""
    for name in ("d", "e"):  # not through a mount, which would get a delegation for them
        node.alluxio("fs", "mkdir", f"/{name}")
    with mounted(node, point="writer") as writer, mounted(node, point="still") as hung:
        (writer.point / "old").write_bytes(OLD)
        assert list(hung.point.rglob("*")) and (hung.point / "old").stat().st_size == len(OLD)
        master = Channel(node.master_address)
        stop_process(hung.daemon)
        try:
            with ThreadPoolExecutor() as threads:
                calls = [threads.submit(call, writer.point / name, mode) for call, name, mode in (
                    (os.mkdir, "d/new", 0o700), (os.open, "e/new", os.O_CREAT | os.O_WRONLY),
                    (os.chmod, "old", 0o600))]
                wait_until(lambda: master.list("/d") and master.list("/e") and
                           master.status("/old").mode == 0o600, "all changes are applied")
                others = [master.call_future("FileSystemMasterClientService", "Remove", path="/d/new"),
                          master.call_future("FileSystemMasterClientService", "Remove", path="/e/new"),
                          master.call_future("FileSystemMasterClientService", "Rename", path="/old",
                                             dstPath="/moved")]
        finally:
            os.kill(hung.daemon.pid, signal.SIGCONT)
        assert [call.exception() for call in [*others, *calls]] == [None] * 6
        os.write(calls[1].result(), NEW)
        with pytest.raises(OSError):
            os.close(calls[1].result())
        for mount in (writer, hung):
            assert sorted(path.name for path in mount.point.rglob("*")) == ["d", "e", "moved"]
            assert (mount.point / "moved").stat().st_mode & 0o777 == 0o600
        master.close()


def test_after_a_failed_write_the_mount_reads_the_other_clients_version(node, mount):
    """Both versions have the same length. No page of the failed write may be returned."""
    path = mount.point / "f"
    with mounted(node, point="other") as other:
        file = os.open(path, os.O_CREAT | os.O_WRONLY)
        os.write(file, b"a" * 5000)
        wait_until((other.point / "f").exists, "the master knows the file")
        (other.point / "f").unlink()
        (other.point / "f").write_bytes(b"b" * 5000)
        with pytest.raises(OSError):
            os.close(file)
        assert path.read_bytes() == b"b" * 5000


def test_an_append_follows_another_clients_append(node, mount):
    """Even while the kernel still caches the old length."""
    with mounted(node, point="other") as other:
        (mount.point / "f").write_bytes(b"first ")
        for number in range(3):
            for point in (mount.point, other.point):
                assert (point / "f").stat().st_size > 0
                with open(point / "f", "ab") as file:
                    file.write(b"%d" % number)
        assert (mount.point / "f").read_bytes() == b"first 001122"


@pytest.mark.slow
def test_appends_during_renames_go_to_the_end_of_the_file(mount):
    names = [mount.point / "log", mount.point / "log.1"]
    names[0].write_bytes(b"")
    lines, ended = 300, threading.Event()

    def stat_names():
        while not ended.is_set():
            for name in names:
                try:
                    name.stat()
                except FileNotFoundError:
                    pass

    def rename():
        while not ended.is_set():
            names[0].rename(names[1])
            names[1].rename(names[0])

    threads = [threading.Thread(target=stat_names), threading.Thread(target=rename)]
    with open(names[0], "ab", buffering=0) as log:
        for thread in threads:
            thread.start()
        for number in range(lines):
            log.write(b"%06d\n" % number)
        ended.set()
        for thread in threads:
            thread.join()
    assert names[0].read_bytes() == b"".join(b"%06d\n" % number for number in range(lines))


HANDLES_SIGNALS = """
import ctypes, hashlib, os, signal, sys
libc = ctypes.CDLL(None, use_errno=True)  # Python's own wrappers would retry on EINTR
signal.signal(signal.SIGALRM, lambda *_: None)
signal.siginterrupt(signal.SIGALRM, True)
signal.setitimer(signal.ITIMER_REAL, 0.0005, 0.0005)
data = os.urandom(300000)
for number in range(200):
    path = f"{sys.argv[1]}/{number}".encode()
    fd = libc.open(path, os.O_CREAT | os.O_RDWR, 0o644)
    assert fd >= 0, f"open: {os.strerror(ctypes.get_errno())}"
    assert libc.write(fd, data, len(data)) == len(data), f"write: {os.strerror(ctypes.get_errno())}"
    assert libc.close(fd) == 0, f"close: {os.strerror(ctypes.get_errno())}"
signal.setitimer(signal.ITIMER_REAL, 0)
for number in range(200):
    with open(f"{sys.argv[1]}/{number}", "rb") as file:
        assert file.read() == data
"""


@pytest.mark.slow
def test_handled_signals_do_not_make_calls_fail(mount):
    subprocess.run(["/usr/bin/python3", "-c", HANDLES_SIGNALS, mount.point], check=True, timeout=240)


@pytest.mark.parametrize("call", ["close(fd)", 'rename(b"f", b"g")'])
def test_an_interrupted_call_keeps_the_written_data(node, mount, call):
    """The worker is stopped, so that the call blocks until the signal takes effect."""
    caller = subprocess.Popen(["/usr/bin/python3", "-c", f"""
import ctypes, os, signal
libc = ctypes.CDLL(None, use_errno=True)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.siginterrupt(signal.SIGALRM, True)
fd = os.open("f", os.O_CREAT | os.O_WRONLY, 0o644)
assert os.write(fd, b"kept") == 4
print("written", flush=True)
input()
signal.setitimer(signal.ITIMER_REAL, 1, 1)  # repeats, in case the first precedes the call
result = "succeeded" if libc.{call} == 0 else os.strerror(ctypes.get_errno())
signal.setitimer(signal.ITIMER_REAL, 0)
print(result, flush=True)
"""], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=mount.point)
    assert caller.stdout.readline() == "written\n"
    os.kill(node.worker.pid, signal.SIGSTOP)
    try:
        caller.stdin.write("\n")
        caller.stdin.flush()
        assert caller.stdout.readline() in ("succeeded\n", "Interrupted system call\n")
    finally:
        os.kill(node.worker.pid, signal.SIGCONT)
    assert caller.wait(60) == 0
    assert [path.read_bytes() for path in mount.point.iterdir()] == [b"kept"]
