"""File creation through mounts. It is exclusive across mounts and durable after close(2), although
the master only learns of a new file when it is closed."""

import errno
import os
import re
import threading
import time

import pytest

from conftest import iterations, wait_until
from mounts import Mount, mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

RETRY_S = 30


@pytest.fixture
def node(make_node):
    return make_node({
        "alluxio.user.rpc.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.file.writetype.default": "MUST_CACHE",
    }).start()


@pytest.fixture
def two(node):
    with mounted(node) as first, mounted(node, point="other") as second:
        yield first.point, second.point


def make(path, data=b"", flags=os.O_EXCL):
    fd = os.open(path, os.O_CREAT | os.O_WRONLY | flags, 0o644)
    try:
        os.write(fd, data)
    finally:
        os.close(fd)


@pytest.mark.slow
@pytest.mark.sanitized
def test_one_of_two_mounts_wins_each_name(two):
    (two[0] / "d").mkdir()
    wait_until((two[1] / "d").exists, "the other mount sees the directory")
    won = [set(), set()]

    def race(side):
        for i in range(iterations(300)):
            try:
                make(two[side] / f"d/{i}", str(side).encode())
                won[side].add(i)
            except OSError as error:  # EIO: this mount stalled, and the other one got the name
                assert error.errno in (errno.EEXIST, errno.EIO), error

    threads = [threading.Thread(target=race, args=(side,)) for side in (0, 1)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not won[0] & won[1]
    assert won[0] | won[1] == set(range(iterations(300)))
    for side in (0, 1):
        for i in won[side]:
            assert (two[0] / f"d/{i}").read_bytes() == str(side).encode()


@pytest.mark.slow
def test_two_mounts_create_the_same_names_without_o_excl(two):
    """Also if the other mount created or removed the file after the kernel's lookup. The kernel
    retries only once: if the other mount has done both again by then, open fails with ESTALE."""
    (two[0] / "d").mkdir()
    wait_until((two[1] / "d").exists, "the other mount sees the directory")
    contents = [b"0" * 1000, b"1" * 1000]
    failed, stale = [], []

    def race(side):
        for i in range(iterations(600)):
            path = two[side] / f"d/{i // 3}"
            try:
                make(path, contents[side], os.O_TRUNC)
                if i % 3 == side:
                    path.unlink(missing_ok=True)
            except OSError as error:
                (stale if error.errno == errno.ESTALE else failed).append(error)

    threads = [threading.Thread(target=race, args=(side,)) for side in (0, 1)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert failed == []
    assert len(stale) < 12  # of 1,200
    for name in os.listdir(two[0] / "d"):
        assert (two[0] / "d" / name).read_bytes() in contents


def test_open_succeeds_despite_a_stale_negative_dentry(node):
    believing = mounted(node, options=["negative_timeout=60"], point="two")
    with mounted(node) as first, believing as second:
        assert not (second.point / "f").exists()
        make(first.point / "f", b"one")
        with open(second.point / "f", "ab", buffering=0) as out:
            out.write(b"two")
        assert (first.point / "f").read_bytes() == (second.point / "f").read_bytes() == b"onetwo"
        assert not (second.point / "g").exists()
        make(first.point / "g", b"long")
        make(second.point / "g", b"new", os.O_TRUNC)
        assert (first.point / "g").read_bytes() == (second.point / "g").read_bytes() == b"new"
        assert not (second.point / "h").exists()
        make(first.point / "h", b"to read")
        fd = os.open(second.point / "h", os.O_CREAT | os.O_RDONLY)
        assert os.read(fd, 100) == b"to read"
        os.close(fd)


@pytest.mark.slow
def test_a_name_is_reserved_as_soon_as_it_is_created(two):
    """Regardless of how much time is left on the directory's delegation."""
    for after_ms in range(0, 300, 15):
        for attempt in range(3):
            directory = f"after-{after_ms}-{attempt}"
            (two[0] / directory).mkdir()
            wait_until((two[1] / directory).exists, "the other mount sees the directory")
            make(two[0] / directory / "first")
            time.sleep(after_ms / 1000)
            fd = os.open(two[0] / directory / "lock", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
            try:
                make(two[1] / directory / "lock")
            except FileExistsError:
                os.close(fd)
                break
            # A mount that stalls past its delegation may lose the name, but then close fails.
            with pytest.raises(OSError):
                os.close(fd)
        else:
            pytest.fail(f"{after_ms} ms later the name was free, three times")


def test_a_closed_file_is_visible_on_the_other_mount(two):
    (two[0] / "d").mkdir()
    wait_until((two[1] / "d").exists, "the other mount sees the directory")
    for i in range(20):
        make(two[0] / f"d/{i}", b"x" * i)
        assert (two[1] / f"d/{i}").read_bytes() == b"x" * i
    assert len(os.listdir(two[1] / "d")) == 20


def test_a_directory_with_an_open_file_is_not_empty(two):
    for directory in ("d0", "d1", "d2"):
        (two[0] / directory).mkdir()
        wait_until((two[1] / directory).exists, "the other mount sees the directory")
        fd = os.open(two[0] / directory / "f", os.O_CREAT | os.O_WRONLY)
        try:
            (two[1] / directory).rmdir()
        except OSError as error:
            assert error.errno == errno.ENOTEMPTY
            break
        with pytest.raises(OSError):  # the first mount stalled past its delegation
            os.close(fd)
    else:
        pytest.fail("the other mount removed the directory, three times")
    with pytest.raises(OSError) as failure:
        (two[0] / directory).rmdir()
    assert failure.value.errno == errno.ENOTEMPTY
    os.close(fd)
    assert (two[1] / directory / "f").read_bytes() == b""


@pytest.mark.slow
def test_closed_files_survive_a_killed_master(node):
    with mounted(node) as mount:
        (mount.point / "d").mkdir()
        kept = []
        for attempt in range(4):
            for i in range(iterations(50)):
                kept.append(f"{attempt}-{i}")
                make(mount.point / "d" / kept[-1], kept[-1].encode() * (i % 3))
            node.master.kill()
            node.start_master()
        for i, name in enumerate(kept):
            assert (mount.point / "d" / name).read_bytes() == name.encode() * (i % iterations(50) % 3)


@pytest.mark.parametrize("open_s", [0, 0.3])
def test_a_file_open_while_the_master_dies_is_completed(node, open_s):
    with mounted(node) as mount:
        (mount.point / "d").mkdir()
        fds = [os.open(mount.point / f"d/{i}", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
               for i in range(10)]
        time.sleep(open_s)  # decides whether the master knows the files yet
        node.master.kill()
        node.start_master()
        for i, fd in enumerate(fds):
            os.write(fd, str(i).encode())
            os.close(fd)
        assert [(mount.point / f"d/{i}").read_text() for i in range(10)] == list("0123456789")


def open_again(path):
    with open(path, "ab") as again:
        again.write(b"two")


def truncate(path):
    os.truncate(path, 1)


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "ASYNC_THROUGH"])
def test_a_new_file_is_reopened_for_writing(node, write_type):
    """The master does not know the file yet. Databases do this, as do programs that write temporary
    files by name."""
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount:
        for number in range(5):
            (mount.point / f"d{number}").mkdir()
            for flags in (os.O_WRONLY, os.O_RDWR):
                for how, left in ((open_again, b"onetwo"), (truncate, b"o")):
                    path = mount.point / f"d{number}" / f"{how.__name__}{flags}"
                    fd = os.open(path, os.O_CREAT | os.O_EXCL | flags, 0o600)
                    os.write(fd, b"one")
                    how(path)
                    os.close(fd)
                    assert path.read_bytes() == left


def test_names_of_a_killed_mount_are_free_again(node):
    with mounted(node, point="other") as other:
        mount = Mount(node).start()
        try:
            (mount.point / "d").mkdir()
            make(mount.point / "d/closed", b"kept")
            fd = os.open(mount.point / "d/open", os.O_CREAT | os.O_WRONLY)
            mount.daemon.kill()
            try:
                os.close(fd)
            except OSError:
                pass  # the connection is gone
        finally:
            mount.close()
        assert (other.point / "d/closed").read_bytes() == b"kept"
        start = time.monotonic()
        make(other.point / "d/new", b"x")
        assert time.monotonic() - start < RETRY_S
        make(other.point / "d/open", b"mine", os.O_TRUNC)
        assert (other.point / "d/open").read_bytes() == b"mine"


def test_close_fails_or_keeps_the_data_when_the_worker_is_killed(node):
    with mounted(node) as mount:
        (mount.point / "d").mkdir()
        fd = os.open(mount.point / "d/f", os.O_CREAT | os.O_WRONLY)
        os.write(fd, b"lost")
        node.worker.kill()
        node.start_worker()
        try:
            os.close(fd)
            assert (mount.point / "d/f").read_bytes() == b"lost"
        except OSError:
            assert not (mount.point / "d/f").exists()
        make(mount.point / "d/f", b"again", os.O_TRUNC)
        assert (mount.point / "d/f").read_bytes() == b"again"


def test_new_files_get_the_default_ttl(node, tmp_path):
    """However they are created. A rewritten file keeps its TTL, and directories get none."""
    def ttl(path):
        stat = node.alluxio("fs", "stat", path).stdout
        return int(re.search(r"\bttl=(-?\d+)", stat).group(1)), re.search(r"ttlAction=(\w+)", stat).group(1)

    ttls = ["alluxio.user.file.create.ttl=1h", "alluxio.user.file.create.ttl.action=DELETE"]
    (tmp_path / "in").write_text("in")
    with mounted(node, properties=ttls) as mount:
        (mount.point / "d").mkdir()
        for number in range(5):  # the first ones are created by the master
            make(mount.point / f"d/{number}", b"x")
        node.alluxio("fs", "setTtl", "/d/3", "7200000")
        wait_until(lambda: ttl("/d/3")[0] == 7200000, "the TTL is set")
        (mount.point / "d/3").write_text("new")
    for write_type in ("MUST_CACHE", "CACHE_THROUGH"):
        node.alluxio("fs", *[f"-D{each}" for each in ttls], f"-Dalluxio.user.file.writetype.default={write_type}",
                     "copyFromLocal", str(tmp_path / "in"), f"/d/{write_type}")
    for name in ("0", "4", "MUST_CACHE", "CACHE_THROUGH"):
        assert ttl(f"/d/{name}") == (3600000, "DELETE"), name
    assert ttl("/d/3")[0] == 7200000
    assert ttl("/d")[0] == -1


def test_a_name_reused_by_a_ufs_file_can_be_written_again(node):
    """The mount caches the names of a delegated directory, and is notified of names that the master
    finds later."""
    with mounted(node, properties=["alluxio.user.file.writetype.default=ASYNC_THROUGH"]) as mount:
        folder = mount.point / "d"
        folder.mkdir()
        (folder / "x").write_text("1")
        (folder / "x").unlink()
        time.sleep(0.5)  # the delegation expires
        (node.ufs / "d").mkdir(exist_ok=True)
        (node.ufs / "d/x").write_text("theirs")
        node.alluxio("fs", "ls", "-f", "/d")
        (folder / "y").write_text("2")
        (folder / "x").write_text("3")
        assert (folder / "x").read_text() == "3"


@pytest.mark.parametrize("find", [("ls", "-f", "/d"), ("stat", "/d/x")], ids=["compared", "asked for"])
def test_a_ufs_file_found_in_a_delegated_directory_can_be_written(node, find):
    """A moment ago the mount knew all names in the directory and created files locally."""
    (node.ufs / "d").mkdir()
    with mounted(node) as mount:
        folder = mount.point / "d"
        assert os.listdir(folder) == []
        for number in range(5):
            make(folder / str(number))
        (node.ufs / "d/x").write_text("theirs")
        node.alluxio("fs", *find)
        (folder / "x").write_text("ours")
        assert (folder / "x").read_text() == "ours"
    assert node.alluxio("fs", "cat", "/d/x").stdout == "ours"


def test_a_create_in_a_delegated_directory_wins_over_a_new_ufs_file(node):
    """Also if the directory was just persisted, and the master has not listed it since."""
    with mounted(node) as mount:
        folder = mount.point / "d"
        folder.mkdir()
        make(folder / "0")
        node.alluxio("fs", "persist", "/d/0")
        (node.ufs / "d/x").write_text("theirs")
        (folder / "x").write_text("ours")
        assert (folder / "x").read_text() == "ours"
