"""Concurrent opens of one file, in the combinations that programs use. None is refused."""

import ctypes
import hashlib
import itertools
import mmap
import multiprocessing
import os
import time

import pytest

from conftest import iterations, wait_until
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

READ, WRITE, BOTH = os.O_RDONLY, os.O_WRONLY, os.O_RDWR
WAYS = {"read": READ, "write": WRITE, "both": BOTH, "append": WRITE | os.O_APPEND | os.O_CREAT,
        "empty": WRITE | os.O_TRUNC}
OLD, NEW = b"old" * 100000, b"new!" * 50000


@pytest.fixture
def node(make_node):
    # An open that waits for another opener in the same test fails after this time.
    return make_node({"alluxio.user.rpc.retry.max.duration": "30s"}).start()


@pytest.fixture(params=["passthrough", "no_passthrough"])
def options(request):
    return [request.param] if request.param == "no_passthrough" else []


def use(fd, flags):
    if flags & os.O_ACCMODE != WRITE:
        os.pread(fd, 10, 0)
    if flags & os.O_ACCMODE != READ:
        assert os.write(fd, b"+") == 1


@pytest.mark.slow
def test_no_open_fails_because_the_file_is_already_open(node, options):
    with mounted(node, options=options) as mount:
        for where, root in (("ufs", node.ufs), ("mount", mount.point)):
            pairs = list(itertools.product(WAYS, repeat=2))
            for number in range(len(pairs)):
                (root / f"{where}{number}").write_bytes(OLD)
            for number, ways in enumerate(pairs):
                name = f"{where}{number}"
                (mount.point / name).read_bytes()  # it is cached now
                fds = []
                for way in ways:
                    fds.append(os.open(mount.point / name, WAYS[way]))
                    use(fds[-1], WAYS[way])
                for fd in fds:
                    os.close(fd)


def test_a_reader_keeps_its_version_while_new_opens_get_the_new_one(node, options):
    """The file is overwritten through this mount, and through another one."""
    with mounted(node, options=options) as mount, mounted(node, point="other") as other:
        for number, writer in enumerate((mount, other)):
            path = mount.point / f"f{number}"
            path.write_bytes(OLD)
            assert path.read_bytes() == OLD
            with open(path, "rb") as reader:
                assert reader.read(3) == b"old"
                (writer.point / path.name).write_bytes(NEW)
                assert path.read_bytes() == NEW
                with open(path, "r+b") as file:
                    assert file.read() == NEW
                    file.seek(0)
                    file.write(b"NEW")
                assert path.read_bytes() == b"NEW" + NEW[3:]
                if not options:
                    assert reader.read() == OLD[3:]
            assert (other.point / path.name).read_bytes() == b"NEW" + NEW[3:]


def test_a_reader_that_opened_during_a_write_does_not_hide_newer_versions(node, options):
    with mounted(node, options=options) as mount, mounted(node, point="other") as other:
        path = mount.point / "f"
        with open(path, "wb") as writer:
            writer.write(OLD)
            writer.flush()
            reader = open(path, "rb")
            assert reader.read(3) == b"old"
        with reader:
            assert path.read_bytes() == OLD
            (other.point / "f").write_bytes(NEW)
            assert path.read_bytes() == NEW
            assert reader.read() == OLD[3:]
        assert path.read_bytes() == NEW


def test_a_reader_does_not_wait_for_an_idle_writable_descriptor(node, options):
    with mounted(node, options=options) as mount:
        path = mount.point / "database"
        path.write_bytes(OLD)
        with open(path, "r+b") as first:
            assert first.read(3) == b"old"
            assert path.read_bytes() == OLD
            first.seek(0)
            first.write(b"OLD")
            first.flush()
            assert path.read_bytes() == b"OLD" + OLD[3:]
        assert path.read_bytes() == b"OLD" + OLD[3:]


def test_an_open_file_that_another_client_removes_stays_readable(node, options):
    with mounted(node, options=options) as mount, mounted(node, point="other") as other:
        path = mount.point / "f"
        path.write_bytes(OLD)
        with open(path, "rb") as reader:
            assert reader.read(3) == b"old"
            (other.point / "f").unlink()
            assert os.fstat(reader.fileno()).st_size == len(OLD)
            # Like an open by a name that was looked up just before the unlink.
            with open(f"/proc/self/fd/{reader.fileno()}", "rb") as again:
                assert again.read() == OLD
            assert reader.read() == OLD[3:]
        assert not path.exists()


def test_an_uncached_file_stays_readable_after_removal(node, options):
    """It stays readable while open or mapped, whichever client removes or replaces it."""
    content = os.urandom(5 << 20)
    ends = {
        "unlink": lambda root, name: (root / name).unlink(),
        "rename": lambda root, name: (root / "new").rename(root / name),
        "write": lambda root, name: (root / name).write_bytes(NEW),
        "rm": lambda _, name: node.alluxio("fs", "rm", f"/{name}"),
    }
    with mounted(node, options=options) as mount, mounted(node, point="other") as other:
        for (how, end), (who, root) in itertools.product(ends.items(), (("own", mount.point), ("others", other.point))):
            name = f"{how}-{who}"
            (node.ufs / name).write_bytes(content)
            (root / "new").write_bytes(NEW)
            with open(mount.point / name, "rb") as first, open(mount.point / name, "rb") as second, \
                    mmap.mmap(second.fileno(), 0, prot=mmap.PROT_READ) as memory:
                assert os.pread(first.fileno(), 9, 4 << 20) == content[4 << 20:][:9]
                if how != "write" or who == "others":
                    end(root, name)
                assert first.read() == content, name
                assert memory[:] == content, name


def test_an_open_file_stays_readable_on_the_remote_mount_that_removes_it(node):
    content = os.urandom(5 << 20)
    with mounted(node, properties=["alluxio.user.short.circuit.enabled=false"]) as mount:
        for name in ("removed", "replaced"):
            path = mount.point / name
            (node.ufs / name).write_bytes(content)
            with open(path, "rb") as reader:
                if name == "removed":
                    path.unlink()
                else:
                    (mount.point / "new").write_bytes(NEW)
                    (mount.point / "new").rename(path)
                    assert path.read_bytes() == NEW
                assert reader.read() == content


LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.mmap.restype = ctypes.c_void_p
LIBC.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
LIBC.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]


def map_shared(fd, size):
    """Map as C does, so that the mapping outlives the descriptor. Python's mmap keeps a dup."""
    address = LIBC.mmap(None, size, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, fd, 0)
    assert address != ctypes.c_void_p(-1).value, os.strerror(ctypes.get_errno())
    return address, (ctypes.c_char * size).from_address(address)


@pytest.mark.parametrize("how", [os.O_RDWR | os.O_CREAT, os.O_RDWR, os.O_RDWR | os.O_TRUNC],
                         ids=["created", "existing", "emptied"])
def test_writes_through_a_mapping_are_kept(node, options, how):
    size = 3 << 20
    with mounted(node, options=options, properties=["alluxio.user.file.writetype.default=MUST_CACHE"]) as mount:
        path = mount.point / "mapped"
        if how & os.O_CREAT == 0:
            path.write_bytes(bytes(size))
        fd = os.open(path, how, 0o644)
        os.ftruncate(fd, size)
        address, memory = map_shared(fd, size)
        memory[0] = b"a"
        os.close(fd)
        time.sleep(0.2)  # as far as close() can tell, the file is complete now
        memory[1] = b"b"
        memory[size - 1] = b"c"
        LIBC.munmap(address, size)
        want = b"ab" + bytes(size - 3) + b"c"
        wait_until(lambda: path.read_bytes() == want, "the file has the mapping's writes")
        time.sleep(1)  # the worker checks the modified cache file
        assert path.read_bytes() == want
    assert node.alluxio("fs", "checksum", "/mapped").stdout == f"md5sum: {hashlib.md5(want).hexdigest()}\n\n"


def test_mapped_writes_to_a_file_created_write_only_are_kept(node, options):
    size = 2 << 20
    with mounted(node, options=options) as mount:
        path = mount.point / "mapped"
        creator = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(creator, bytes(size))
        fd = os.open(path, os.O_RDWR)
        address, memory = map_shared(fd, size)
        os.close(fd)
        os.close(creator)
        time.sleep(0.5)
        memory[size - 1] = b"x"
        assert len(path.read_bytes()) == size  # others can read it meanwhile
        path.rename(mount.point / "moving")
        node.alluxio("fs", "mv", "/moving", "/moved")
        LIBC.munmap(address, size)
        want = bytes(size - 1) + b"x"
        wait_until(lambda: (mount.point / "moved").read_bytes() == want, "the file has the mapping's writes")
        assert os.listdir(mount.point) == ["moved"]


def test_writes_of_a_mapping_unmapped_before_the_last_close_are_kept(node, options):
    with mounted(node, options=options) as mount:
        path = mount.point / "mapped"
        creator = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(creator, bytes(4096))
        fd = os.open(path, os.O_RDWR)
        address, memory = map_shared(fd, 4096)
        memory[0] = b"a"
        os.close(os.dup(creator))
        os.pwrite(creator, b"x", 1)
        os.close(creator)
        memory[0] = b"b"  # updates no timestamp: the page is already dirty
        LIBC.munmap(address, 4096)
        os.close(fd)
        assert path.read_bytes() == b"bx" + bytes(4094)


def test_unmapping_a_clean_mapping_does_not_fail_a_writer(node, options):
    with mounted(node, options=options) as mount:
        path = mount.point / "mapped"
        creator = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(creator, bytes(4096))
        fd = os.open(path, os.O_RDWR)
        address, _ = map_shared(fd, 4096)
        os.close(fd)
        os.close(creator)
        with open(path, "r+b", buffering=0) as out:
            out.write(b"a")
            LIBC.munmap(address, 4096)
            time.sleep(0.5)  # the mount polls for unmapped files
        assert path.read_bytes() == b"a" + bytes(4095)


def write_through_mapping(path, size, ready, over):
    """Keep writing to the second half of the page through a mapping."""
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), size) as memory:
        ready.set()
        while not over.is_set():
            memory[2048:2056] = os.urandom(8)


@pytest.mark.parametrize("times, opened", [(1000, "once"), (150, "each time")])
def test_no_write_is_lost_beside_a_mapping_of_the_same_page(node, options, times, opened):
    with mounted(node, options=options) as mount:
        path = mount.point / "shared"
        path.write_bytes(bytes(4096))
        ready, over = multiprocessing.Event(), multiprocessing.Event()
        fd = os.open(path, BOTH)
        child = multiprocessing.Process(target=write_through_mapping, args=(path, 4096, ready, over))
        child.start()
        assert ready.wait(60)
        lost = 0
        for number in range(1, iterations(times)):
            to = fd if opened == "once" else os.open(path, WRITE)
            assert os.pwrite(to, number.to_bytes(8, "little"), 0) == 8
            if to != fd:
                os.close(to)
            lost += os.pread(fd, 8, 0) != number.to_bytes(8, "little")
        over.set()
        child.join()
        os.close(fd)
        assert lost == 0
        assert path.read_bytes()[:8] == (iterations(times) - 1).to_bytes(8, "little")


def write_and_verify(path, number, end, wrong):
    fd = os.open(path, BOTH)
    for i in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count(1)):
        data = i.to_bytes(8, "little")
        os.pwrite(fd, data, 8 * number)
        if os.pread(fd, 8, 8 * number) != data:
            wrong.value += 1
        if i % 40 == 0:
            os.close(fd)
            fd = os.open(path, BOTH)
    os.close(fd)


def test_several_processes_read_what_they_wrote_into_one_page(node):
    with mounted(node, options=["no_passthrough"]) as mount:
        (mount.point / "f").write_bytes(bytes(4096))
        wrong = multiprocessing.Value("i")
        processes = [multiprocessing.Process(target=write_and_verify, args=(
            mount.point / "f", number, time.monotonic() + 2, wrong)) for number in range(3)]
        for process in processes:
            process.start()
        for process in processes:
            process.join()
        assert wrong.value == 0


def write_on_event(path, number, begin, opened):
    fd = os.open(path, WRITE)
    opened.set()
    begin.wait()
    os.pwrite(fd, b"+", number)
    os.close(fd)


@pytest.mark.parametrize("first", [0, 1])
def test_each_of_two_writers_publishes_its_data_on_close(node, options, first):
    """Either process may close first. The other mount has not seen the file before it reads."""
    with mounted(node, options=options) as mount, mounted(node, point="other") as other:
        for name, closed in (("one", 1), ("both", 2)):
            path, writers = mount.point / name, []
            path.write_bytes(b"..")
            for number in range(2):
                begin, opened = multiprocessing.Event(), multiprocessing.Event()
                process = multiprocessing.Process(target=write_on_event,
                                                  args=(path, number, begin, opened))
                process.start()
                opened.wait()
                writers.append((begin, process))
            expected = bytearray(b"..")
            for number in (first, 1 - first)[:closed]:
                begin, process = writers[number]
                begin.set()
                process.join()
                expected[number] = ord("+")
            seen = (other.point / name).read_bytes()
            for begin, process in writers:
                begin.set()
                process.join()
            assert seen == expected


@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "ASYNC_THROUGH"])
def test_a_write_to_a_file_replaced_by_another_client_leaves_nothing_behind(node, write_type):
    properties = [f"alluxio.user.file.writetype.default={write_type}"]
    with mounted(node, properties=properties) as mount, mounted(node, point="other") as other:
        (mount.point / "f").write_bytes(OLD)
        fd = os.open(mount.point / "f", WRITE)
        assert os.write(fd, b"+") == 1
        (other.point / "f").unlink()
        (other.point / "f").write_bytes(NEW)
        with pytest.raises(OSError, match="Stale file handle"):
            os.close(fd)
        assert os.listdir(other.point) == ["f"]
        wait_until(lambda: os.listdir(node.ufs) == ["f"] and
                   (node.ufs / "f").read_bytes() == NEW, "the UFS has only the new file")


def test_a_reader_of_an_old_version_does_not_restore_it(node, options):
    """The reader may share the page cache with the writer, whose mapping writes those pages
    back."""
    with mounted(node, options=options) as mount:
        path = mount.point / "f"
        path.write_bytes(OLD)
        with open(path, "rb", buffering=0) as reader, open(path, "r+b", buffering=0) as writer:
            assert reader.read(3) == b"old"
            with mmap.mmap(writer.fileno(), 4096) as memory:
                writer.write(b"new")
                os.posix_fadvise(reader.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                os.pread(reader.fileno(), 4096, 0)
                memory[100:101] = b"!"
        assert path.read_bytes() == b"new" + OLD[3:100] + b"!" + OLD[101:]


def append(path):
    with open(path, "ab") as file:
        file.write(b"more")


def empty(path):
    path.write_bytes(b"other")


def cut(path):
    os.truncate(path, 2)


def rewrite(path):
    with open(path, "r+b") as file:
        file.write(b"X")


@pytest.mark.parametrize("change", [append, empty, cut, rewrite])
def test_writing_to_a_file_keeps_its_attributes(node, change):
    with mounted(node) as mount:
        path = mount.point / "f"
        path.write_bytes(b"content")
        path.chmod(0o640)
        node.alluxio("fs", "chown", "nobody:nogroup", "/f")
        node.alluxio("fs", "pin", "/f")
        node.alluxio("fs", "setTtl", "--action", "free", "/f", "1d")
        node.alluxio("fs", "setReplication", "--max", "3", "/f")
        change(path)
        status = node.alluxio("fs", "stat", "/f").stdout
        for part in ("owner=nobody, group=nogroup, mode=416", "pinned=true", "ttl=86400000", "ttlAction=FREE",
                     "replicationMax=3"):
            assert part in status, status


def test_a_mode_that_is_set_while_a_file_is_written_stays(node):
    with mounted(node) as mount:
        path = mount.point / "f"
        path.write_bytes(b"content")
        with open(path, "ab") as file:
            file.write(b"secret")
            file.flush()
            os.fchmod(file.fileno(), 0o600)
        assert path.stat().st_mode & 0o777 == 0o600
        # A write after a duplicate of the descriptor was closed recreates the file.
        fd = os.open(mount.point / "g", os.O_WRONLY | os.O_CREAT, 0o600)
        other = os.dup(fd)
        os.write(fd, b"secret")
        os.close(other)
        os.write(fd, b"secret")
        os.close(fd)
        assert (mount.point / "g").stat().st_mode & 0o777 == 0o600
        assert (mount.point / "g").read_bytes() == b"secretsecret"


def test_opening_for_write_requires_write_permission(node):
    with mounted(node) as mount, mounted(node, point="alice",
                                         properties=["alluxio.security.login.username=alice"]) as alice:
        mount.point.chmod(0o777)
        for name, mode in (("theirs", 0o644), ("everybody", 0o666)):
            (mount.point / name).write_bytes(b"x")
            (mount.point / name).chmod(mode)
        (mount.point / "closed").mkdir()
        (mount.point / "closed" / "f").write_bytes(b"x")
        (mount.point / "closed" / "f").chmod(0o666)
        for name in ("theirs", "closed/f"):
            for flags in (WRITE, BOTH, WRITE | os.O_TRUNC, WRITE | os.O_APPEND):
                with pytest.raises(PermissionError):
                    os.close(os.open(alice.point / name, flags))
            with pytest.raises(PermissionError):
                os.truncate(alice.point / name, 0)
            assert (mount.point / name).read_bytes() == b"x"
        append(alice.point / "everybody")
        assert node.alluxio("fs", "cat", "/everybody").stdout == "xmore"
