"""Files that lose their name or get another while somebody writes to them, here or on another client,
and programs that handle signals meanwhile."""

import errno
import os
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import often, stop_process, wait_until
from mounts import mounted, needs_fuse
from wire import Channel

pytestmark = needs_fuse

OLD, NEW = b"old" * 1000, b"new!" * 500
BELIEVED_S = 1.2  # so long a mount trusts what it was told of a name


@pytest.fixture
def node(make_node):
    return make_node({"alluxio.user.rpc.retry.max.duration": "30s"}).start()


@pytest.fixture(params=["passthrough", "no_passthrough"])
def mount(node, request):
    options = [request.param] if request.param == "no_passthrough" else []
    with mounted(node, options=options) as mount:
        yield mount


def take_name(how, path):
    if how == "removed":
        path.unlink()
    else:
        (path.parent / "new").write_bytes(NEW)
        (path.parent / "new").rename(path)


@pytest.mark.parametrize("content", [OLD, b""], ids=["full", "empty"])
@pytest.mark.parametrize("first", ["write", "truncate", "read"])
@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_who_writes_to_a_file_without_a_name_leaves_the_name_alone(mount, how, first, content):
    directory = mount.point / "d"
    directory.mkdir()
    path = directory / "f"
    path.write_bytes(content)
    with open(path, "r+b", buffering=0) as file:
        if first == "read":
            assert file.read(10) == content[:10]
        take_name(how, path)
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


def test_who_reads_a_file_without_a_name_sees_its_length(mount):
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


def test_a_name_that_another_client_removed_can_be_made_again(node, mount):
    """While this mount still believes in it, and while somebody here still writes to the old file."""
    path = mount.point / "f"
    for believed in (True, False):
        path.write_bytes(OLD)
        assert path.stat().st_size == len(OLD)
        with open(path, "r+b", buffering=0) as writer:
            writer.write(b"+")
            node.alluxio("fs", "rm", "/f")
            if not believed:
                time.sleep(BELIEVED_S)
            fd = os.open(path, os.O_CREAT | os.O_WRONLY, 0o644)
            os.write(fd, NEW)
            os.close(fd)
            if not believed:
                assert path.read_bytes() == NEW
            with pytest.raises(OSError) as error:  # what he has written is nowhere
                writer.close()
            assert error.value.errno in (errno.ESTALE, errno.ENOENT)
        if not believed:
            assert path.read_bytes() == NEW
    node.alluxio("fs", "rm", "/f")
    time.sleep(BELIEVED_S)
    with pytest.raises(FileNotFoundError):
        path.read_bytes()


@pytest.mark.sanitized
def test_emptying_meets_removals_and_renames(mount):
    """Whoever comes first, no name stays behind that cannot be opened, and no content gets lost."""
    rounds, problems, stale = often(150), [], []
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
    assert len(stale) < 15  # the kernel looks again once: both times it may come too late
    assert set(os.listdir(mount.point)) <= {"f", "g"}
    for name in os.listdir(mount.point):
        (mount.point / name).read_bytes()


@pytest.mark.parametrize("how", ["O_TRUNC", "truncate", "ftruncate"])
def test_who_reads_while_a_file_is_cut_gets_no_zeros(mount, how):
    """The kernel fills a short answer up with zeros until it has heard of the new length."""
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
        for _ in range(often(15)):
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
def test_who_writes_to_a_removed_file_needs_no_directory(mount, then):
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


def test_a_directory_takes_along_what_only_the_store_knows(node, mount):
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
def test_what_is_written_follows_a_file_that_another_client_renamed(node, mount, names, log_now, late_now):
    (mount.point / "d").mkdir()
    for name in ("log", "late"):
        (mount.point / "d" / name).write_bytes(OLD)
    with open(mount.point / "d/log", "ab") as log, open(mount.point / "d/late", "ab") as late:
        log.write(b"+")
        log.flush()
        node.alluxio("fs", "mv", *names)
        node.alluxio("fs", "touch", "/d/log")  # as whoever turns logs over does
        os.fsync(log.fileno())
        log.write(b"+")
        late.write(b"+")
    time.sleep(BELIEVED_S)
    assert {str(path.relative_to(mount.point)): path.read_bytes()
            for path in mount.point.rglob("*") if path.is_file()} == {
                "d/log": b"", log_now: OLD + b"++", late_now: OLD + b"+"}


def test_what_a_shell_writes_while_somebody_reads_is_kept(mount):
    """The kernel cannot have the file to itself then, and each of the shell's commands closes it."""
    path = mount.point / "log"
    path.write_bytes(b"")
    with open(path, "rb"):
        subprocess.run(["sh", "-c", "exec 3>log; echo a >&3; echo b >&3; exec 3>&-"], cwd=mount.point,
                       check=True)
    assert path.read_bytes() == b"a\nb\n"


@pytest.mark.parametrize("how", ["removed", "replaced"])
def test_close_tells_who_writes_to_what_another_client_removed(node, mount, how):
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


def test_what_a_thread_opened_that_has_ended_is_complete_when_another_closes_it(node, mount):
    with ThreadPoolExecutor() as threads:
        fd = threads.submit(os.open, mount.point / "f", os.O_CREAT | os.O_WRONLY).result()
    os.write(fd, NEW)
    os.close(fd)
    master = Channel(node.master_address)
    assert master.status("/f").completed
    master.close()


def test_a_change_has_succeeded_whatever_others_do_before_its_answer(node):
    """Which is late, since a mount that knows the directories stands still."""
    for name in ("d", "e"):  # not by a mount, which would have them lent
        node.alluxio("fs", "mkdir", f"/{name}")
    with mounted(node, point="writer") as writer, mounted(node, point="still") as still:
        (writer.point / "old").write_bytes(OLD)
        assert list(still.point.rglob("*")) and (still.point / "old").stat().st_size == len(OLD)
        master = Channel(node.master_address)
        stop_process(still.daemon)
        try:
            with ThreadPoolExecutor() as threads:
                calls = [threads.submit(call, writer.point / name, mode) for call, name, mode in (
                    (os.mkdir, "d/new", 0o700), (os.open, "e/new", os.O_CREAT | os.O_WRONLY),
                    (os.chmod, "old", 0o600))]
                wait_until(lambda: master.list("/d") and master.list("/e") and
                           master.status("/old").mode == 0o600, "all is done")
                others = [master.call_future("FileSystemMasterClientService", "Remove", path="/d/new"),
                          master.call_future("FileSystemMasterClientService", "Remove", path="/e/new"),
                          master.call_future("FileSystemMasterClientService", "Rename", path="/old",
                                             dstPath="/moved")]
        finally:
            os.kill(still.daemon.pid, signal.SIGCONT)
        assert [call.exception() for call in [*others, *calls]] == [None] * 6
        os.write(calls[1].result(), NEW)
        with pytest.raises(OSError):
            os.close(calls[1].result())
        for mount in (writer, still):
            assert sorted(path.name for path in mount.point.rglob("*")) == ["d", "e", "moved"]
            assert (mount.point / "moved").stat().st_mode & 0o777 == 0o600
        master.close()


def test_who_failed_to_write_a_file_reads_what_another_client_wrote(node, mount):
    """Of the same length, and nothing of his own pages."""
    path = mount.point / "f"
    with mounted(node, point="other") as other:
        file = os.open(path, os.O_CREAT | os.O_WRONLY)
        os.write(file, b"a" * 5000)
        wait_until((other.point / "f").exists, "the master has heard of the file")
        (other.point / "f").unlink()
        (other.point / "f").write_bytes(b"b" * 5000)
        with pytest.raises(OSError):
            os.close(file)
        assert path.read_bytes() == b"b" * 5000


def test_what_is_appended_goes_behind_what_another_client_appended(node, mount):
    """Also while the kernel still believes in the length before."""
    with mounted(node, point="other") as other:
        (mount.point / "f").write_bytes(b"first ")
        for number in range(3):
            for point in (mount.point, other.point):
                assert (point / "f").stat().st_size > 0
                with open(point / "f", "ab") as file:
                    file.write(b"%d" % number)
        assert (mount.point / "f").read_bytes() == b"first 001122"


def test_what_is_appended_while_the_file_is_renamed_is_at_its_end(mount):
    names = [mount.point / "log", mount.point / "log.1"]
    names[0].write_bytes(b"")
    lines, ended = 300, threading.Event()

    def look():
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

    threads = [threading.Thread(target=look), threading.Thread(target=rename)]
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
libc = ctypes.CDLL(None, use_errno=True)  # no function of Python's, which try again by themselves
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


def test_signals_that_a_program_handles_disturb_no_call(mount):
    subprocess.run(["/usr/bin/python3", "-c", HANDLES_SIGNALS, mount.point], check=True, timeout=240)


@pytest.mark.parametrize("call", ["close(fd)", 'rename(b"f", b"g")'])
def test_a_call_that_is_interrupted_keeps_what_was_written(node, mount, call):
    """The worker stands still, so that the call lasts until the signal counts."""
    caller = subprocess.Popen(["/usr/bin/python3", "-c", f"""
import ctypes, os, signal
libc = ctypes.CDLL(None, use_errno=True)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.siginterrupt(signal.SIGALRM, True)
fd = os.open("f", os.O_CREAT | os.O_WRONLY, 0o644)
assert os.write(fd, b"kept") == 4
print("written", flush=True)
input()
signal.setitimer(signal.ITIMER_REAL, 1, 1)  # again, should the first come before the call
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
