"""The FUSE mount: the operations that a training job uses."""

import errno
import filecmp
import hashlib
import json
import os
import random
import re
import subprocess
import threading
import time
from contextlib import contextmanager

import pytest

from conftest import WRITE_TYPES, iterations, master_metric, random_bytes, wait_until, worker_metric
from mounts import Mount, mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

PAGE = 1 << 20
BLOCK = 4 << 20  # small blocks, so that multi-block files are quick to create
SIZES = [0, 1, PAGE - 1, PAGE, PAGE + 1, BLOCK - 1, BLOCK, BLOCK + 1, 3 * BLOCK]


def content(size, seed=1):
    return random_bytes(random.Random(seed * 1000003 + size), size)


def digest(path):
    sha = hashlib.sha256()
    with open(path, "rb") as file:
        while piece := file.read(1 << 20):
            sha.update(piece)
    return sha.hexdigest()


@pytest.fixture
def node(make_node):
    return make_node({"alluxio.user.block.size.bytes.default": BLOCK}).start()


def make_tree(root, files=300, seed=7):
    """Directories three deep, files from empty to a few hundred KiB, odd names."""
    rng = random.Random(seed)
    for i in range(iterations(files)):
        folder = root / f"d{i % 7}" / f"sub {i % 3}" / "ü"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"file-{i:05d}.bin").write_bytes(random_bytes(rng, rng.choice([0, 1, 100, 5000, 200000])))
    (root / ("n" * 255)).write_bytes(b"a name of 255 bytes")


def diff_trees(left, right):
    return subprocess.run(["diff", "-r", str(left), str(right)], capture_output=True, text=True,
                          timeout=300, check=False)


@pytest.mark.parametrize("size", SIZES)
def test_a_ufs_file_is_read_correctly(node, mount, size):
    (node.ufs / "file").write_bytes(content(size))
    for _ in range(3):  # from the UFS, then from the cache, then by passthrough
        assert (mount.point / "file").read_bytes() == content(size)
    assert (mount.point / "file").stat().st_size == size


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_written_data_reads_back_with_every_write_type(node, write_type):
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount:
        for size in SIZES:
            (mount.point / f"f{size}").write_bytes(content(size))
        for size in SIZES:
            assert (mount.point / f"f{size}").read_bytes() == content(size)
        if write_type in ("CACHE_THROUGH", "THROUGH"):
            for size in SIZES:
                assert (node.ufs / f"f{size}").read_bytes() == content(size)
        elif write_type == "ASYNC_THROUGH":
            for size in SIZES:
                path = node.ufs / f"f{size}"
                wait_until(lambda p=path: p.exists(), f"{path} is persisted")
                assert path.read_bytes() == content(size)
        else:
            assert not any(node.ufs.iterdir())


@pytest.mark.slow
@pytest.mark.sanitized
def test_trees_are_equal_both_ways(node, mount, tmp_path):
    make_tree(node.ufs / "in")
    out = diff_trees(node.ufs / "in", mount.point / "in")
    assert out.returncode == 0, out.stdout + out.stderr
    make_tree(tmp_path, seed=8)
    subprocess.run(["cp", "-r", str(tmp_path), str(mount.point / "copied")], check=True, timeout=300)
    out = diff_trees(tmp_path, mount.point / "copied")
    assert out.returncode == 0, out.stdout + out.stderr


def test_random_reads_of_a_large_file_fetch_only_the_ranges_read(node, mount):
    with open(node.ufs / "huge", "wb") as file:
        file.truncate(100 << 30)
        for offset in (0, 12345, 50 << 30, (100 << 30) - 5):
            file.seek(offset)
            file.write(b"marks")
    path = mount.point / "huge"
    assert path.stat().st_size == 100 << 30
    with open(path, "rb", buffering=0) as file:
        for offset in (50 << 30, 0, (100 << 30) - 5, 12345):
            file.seek(offset)
            assert file.read(5) == b"marks"
        file.seek(70 << 30)
        assert file.read(4096) == bytes(4096)


def test_a_read_never_mixes_two_versions(node, mount):
    path = node.ufs / "changing"
    path.write_bytes(content(2 * PAGE, 1))
    assert (mount.point / "changing").read_bytes() == content(2 * PAGE, 1)
    path.write_bytes(content(2 * PAGE, 2))
    node.alluxio("fs", "ls", "-f", "/changing")

    def fresh():
        return (mount.point / "changing").read_bytes() == content(2 * PAGE, 2)
    wait_until(fresh, "the new content is read")


def test_a_file_that_shrinks_gives_an_error_or_its_new_content(node, mount):
    path = node.ufs / "shrinking"
    path.write_bytes(content(3 * PAGE))
    assert (mount.point / "shrinking").stat().st_size == 3 * PAGE
    path.write_bytes(content(PAGE, 5))
    try:
        data = (mount.point / "shrinking").read_bytes()
    except OSError as error:
        assert error.errno == errno.EIO
    else:
        assert data in (content(PAGE, 5), content(PAGE, 5)[:len(data)])


def test_an_unreadable_file_gives_an_error(node, mount):
    (node.ufs / "gone").write_bytes(content(100))
    assert (mount.point / "gone").stat().st_size == 100
    (node.ufs / "gone").unlink()
    with pytest.raises(OSError):
        (mount.point / "gone").read_bytes()


def test_directories_and_names(node, mount):
    point = mount.point
    (point / "a").mkdir()
    with pytest.raises(FileExistsError):
        (point / "a").mkdir()
    (point / "a" / "b").mkdir()
    with pytest.raises(OSError) as error:
        (point / "a").rmdir()
    assert error.value.errno == errno.ENOTEMPTY
    with pytest.raises(OSError) as error:
        (point / ("x" * 256)).write_bytes(b"")
    assert error.value.errno == errno.ENAMETOOLONG
    with pytest.raises(FileNotFoundError):
        (point / "absent").read_bytes()
    with pytest.raises(IsADirectoryError):
        open(point / "a", "wb").close()
    (point / "a" / "f").write_bytes(b"one")
    with pytest.raises(NotADirectoryError):
        (point / "a" / "f" / "g").read_bytes()
    (point / "a" / "f").rename(point / "a" / "g")
    (point / "h").write_bytes(b"two")
    os.replace(point / "h", point / "a" / "g")
    assert (point / "a" / "g").read_bytes() == b"two"
    assert sorted(os.listdir(point / "a")) == ["b", "g"]
    (point / "a" / "g").unlink()
    (point / "a" / "b").rmdir()
    (point / "a").rmdir()
    assert os.listdir(point) == []


def test_a_path_of_4095_bytes(node, mount):
    fd = os.open(mount.point, os.O_RDONLY | os.O_DIRECTORY)
    try:
        depth = 15  # 15 x 256 bytes and the file's name are just below 4,095
        for _ in range(depth):
            os.mkdir("d" * 255, dir_fd=fd)
            below = os.open("d" * 255, os.O_RDONLY | os.O_DIRECTORY, dir_fd=fd)
            os.close(fd)
            fd = below
        file = os.open("f" * 254, os.O_WRONLY | os.O_CREAT, 0o644, dir_fd=fd)
        os.write(file, b"deep")
        os.close(file)
        file = os.open("f" * 254, os.O_RDONLY, dir_fd=fd)
        assert os.read(file, 10) == b"deep"
        os.close(file)
        with pytest.raises(OSError) as error:
            os.mkdir("e" * 255, dir_fd=fd)
        assert error.value.errno == errno.ENAMETOOLONG
    finally:
        os.close(fd)


def test_attributes(node):
    # Only this property shows the real owners. The default, as in Alluxio, shows the mounting user.
    with mounted(node, properties=["alluxio.fuse.user.group.translation.enabled=true"]) as mount:
        check_attributes(mount)


def check_attributes(mount):
    path = mount.point / "f"
    path.write_bytes(b"x")
    path.chmod(0o640)
    assert path.stat().st_mode & 0o777 == 0o640
    os.utime(path, (1_000_000_000, 1_100_000_000))
    assert path.stat().st_mtime == 1_100_000_000
    if os.geteuid() == 0:
        os.chown(path, 1, 1)
        assert (path.stat().st_uid, path.stat().st_gid) == (1, 1)
    space = os.statvfs(mount.point)
    assert space.f_blocks * space.f_frsize == 256 << 20
    assert space.f_namemax == 255


def test_truncate_and_rewrite(node, mount):
    path = mount.point / "f"
    path.write_bytes(b"first content")
    path.write_bytes(b"second")
    assert path.read_bytes() == b"second"
    with open(path, "wb") as file:
        file.write(b"abcdef")
        file.flush()
        assert path.stat().st_size == 6
    assert path.read_bytes() == b"abcdef"


def test_an_unlinked_file_stays_readable_while_open(node, mount):
    path = mount.point / "f"
    path.write_bytes(content(2 * PAGE))
    with open(path, "rb") as file:
        path.unlink()
        assert not path.exists()
        assert file.read() == content(2 * PAGE)


@pytest.mark.parametrize("how", ["unlink", "replace", "shell"])
def test_deleting_a_file_frees_its_space(make_node, how):
    """The file has several blocks and is only in the cache. The mount keeps it open for a while
    after the read."""
    node = make_node({"alluxio.user.block.size.bytes.default": "1MB"}).start()
    with mounted(node, properties=["alluxio.user.file.writetype.default=MUST_CACHE"]) as mount:
        path, other = mount.point / "f", mount.point / "other"
        path.write_bytes(content(5 * PAGE))
        assert path.read_bytes() == content(5 * PAGE)
        assert worker_metric(node, "CapacityUsed") >= 5 * PAGE
        if how == "unlink":
            path.unlink()
        elif how == "replace":
            other.write_bytes(b"x")
            other.rename(path)
        else:
            node.alluxio("fs", "rm", "/f")
        wait_until(lambda: worker_metric(node, "CapacityUsed") <= PAGE, "the space is free")


@pytest.mark.sanitized
@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_fio_verifies_what_it_wrote(node, write_type):
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount:
        out = subprocess.run(
            ["fio", "--name=verify", f"--directory={mount.point}", "--rw=write", "--bs=128k",
             "--size=16m", "--numjobs=2", "--verify=crc32c", "--do_verify=1", "--end_fsync=0",
             "--fallocate=none", "--create_on_open=1", "--verify_state_save=0", "--ioengine=psync", "--thread"],
            capture_output=True, text=True, timeout=300, check=False)
        assert out.returncode == 0, out.stdout + out.stderr


def test_a_failed_mount_prints_one_clear_line(node, mount, tmp_path):
    def attempt(*arguments):
        out = node.run("alluxio-fuse", "mount", "-n", *arguments, check=False)
        text = (out.stdout + out.stderr).strip()
        assert out.returncode != 0
        assert text and len(text.splitlines()) <= 2, text
        return text
    assert str(mount.point) in attempt(str(mount.point), "/")
    assert "nosuch" in attempt(str(tmp_path / "nosuch"), "/")
    point = tmp_path / "point"
    point.mkdir()
    assert "/absent" in attempt(str(point), "/absent")
    (point / "file").write_bytes(b"x")
    assert "empty" in attempt(str(point), "/")


def test_a_killed_mount_can_be_mounted_again(node, mount):
    (mount.point / "f").write_bytes(b"kept")
    mount.daemon.kill()
    again = Mount(node).start()
    try:
        assert (again.point / "f").read_bytes() == b"kept"
    finally:
        again.close()


@pytest.mark.slow
def test_listing_a_large_directory(node, mount):
    folder = node.ufs / "large"
    folder.mkdir()
    for i in range(iterations(12000)):
        (folder / f"{i:06d}").touch()
    assert sorted(os.listdir(mount.point / "large")) == [f"{i:06d}" for i in range(iterations(12000))]
    assert filecmp.dircmp(folder, mount.point / "large").left_only == []


def failed_with(call, *arguments):
    with pytest.raises(OSError) as failed:
        call(*arguments)
    return failed.value.errno


def test_nested_mounts_return_the_standard_errnos(node, mount, tmp_path):
    """Tools such as mv(1) depend on the errno: after EXDEV they copy."""
    other, frozen = tmp_path / "other", tmp_path / "frozen"
    for folder in (other, frozen):
        folder.mkdir()
        (folder / "file").write_bytes(b"there before")
    node.run("alluxio", "fs", "mount", "/other", str(other))
    node.run("alluxio", "fs", "mount", "--readonly", "/frozen", str(frozen))
    (mount.point / "f").write_bytes(b"one")

    assert failed_with(os.rename, mount.point / "f", mount.point / "other" / "f") == errno.EXDEV
    subprocess.run(["mv", mount.point / "f", mount.point / "other" / "f"], check=True, timeout=60)
    assert (mount.point / "other" / "f").read_bytes() == b"one"
    assert not (mount.point / "f").exists()
    assert failed_with(os.rename, mount.point / "other", mount.point / "moved") == errno.EBUSY
    assert failed_with(os.rmdir, mount.point / "frozen") in (errno.EBUSY, errno.ENOTEMPTY)

    file = mount.point / "frozen" / "file"
    assert file.read_bytes() == b"there before"
    assert failed_with(os.unlink, file) == errno.EROFS
    assert failed_with(os.mkdir, mount.point / "frozen" / "d") == errno.EROFS
    assert failed_with(os.chmod, file, 0o600) == errno.EROFS
    assert failed_with((mount.point / "frozen" / "new").write_bytes, b"x") == errno.EROFS


def test_times_set_during_a_write_reach_the_ufs(node):
    with mounted(node, properties=["alluxio.user.file.writetype.default=ASYNC_THROUGH"]) as mount:
        for number in range(20):
            with open(mount.point / f"f{number}", "wb") as file:  # as cp -p, tar and rsync -a do
                file.write(b"x" * 1000)
                file.flush()
                os.utime(file.fileno(), (1e9 + number, 1e9 + number))

        def times_persisted():
            return all((node.ufs / f"f{number}").exists()
                       and (node.ufs / f"f{number}").stat().st_mtime == 1e9 + number
                       for number in range(20))
        wait_until(times_persisted, "files and times are in the UFS")
        assert all((mount.point / f"f{number}").stat().st_mtime == 1e9 + number
                   for number in range(20))


@pytest.mark.slow
def test_modes_set_during_a_persist_reach_the_ufs(node):
    """A few of the thousand chmod calls race with the completion of the persist."""
    with mounted(node, properties=["alluxio.user.file.writetype.default=ASYNC_THROUGH"]) as mount:
        def work(thread):
            rng = random.Random(thread)
            for number in range(iterations(250)):
                path = mount.point / f"{thread}-{number}"
                path.write_bytes(b"secret")
                time.sleep(rng.random() * 0.03)
                path.chmod(0o600)
        threads = [threading.Thread(target=work, args=(number,)) for number in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

        def wrong_modes():
            return [path.name for path in mount.point.iterdir()
                    if not (node.ufs / path.name).exists() or (node.ufs / path.name).stat().st_mode & 0o777 != 0o600]
        wait_until(lambda: not wrong_modes(), "all modes are in the UFS")


def test_read_permission_is_enforced(node, mount):
    (mount.point / "mine").write_bytes(b"secret")
    (mount.point / "mine").chmod(0o600)
    (mount.point / "ours").write_bytes(b"open")
    assert (mount.point / "mine").read_bytes() == b"secret"
    (mount.point / "closed").mkdir()
    (mount.point / "closed" / "f").write_bytes(b"x")
    (mount.point / "closed").chmod(0o700)
    as_alice = "-Dalluxio.security.login.username=alice"
    with mounted(node, point="alice", properties=[as_alice[2:]]) as other:
        for _ in range(2):  # the second pass uses the mount's metadata cache
            sizes = {entry.name: entry.stat().st_size for entry in os.scandir(other.point)}
            assert sizes["mine"] == 6 and sizes["ours"] == 4
            assert failed_with(os.listdir, other.point / "closed") == errno.EACCES
            assert failed_with((other.point / "mine").read_bytes) == errno.EACCES
            assert (other.point / "ours").read_bytes() == b"open"
        (mount.point / "mine").chmod(0o644)
        assert (other.point / "mine").read_bytes() == b"secret"
        (mount.point / "mine").chmod(0o600)
        (mount.point / "closed").chmod(0o755)
        assert (other.point / "closed" / "f").read_bytes() == b"x"
        (mount.point / "closed").chmod(0o700)

        def closed():
            try:
                return not (other.point / "closed" / "f").read_bytes()
            except PermissionError:
                return True
        wait_until(closed, "the file's cached metadata is invalidated")
    assert "Permission denied" in node.alluxio(as_alice, "fs", "cat", "/mine", check=False).stdout


def test_the_owner_opens_a_file_without_another_call_to_the_master(node, mount):
    """Objects in a bucket have mode 0700: they are not world-readable, but the owner reads them."""
    names = [f"{i:03d}" for i in range(100)]
    for name in names:
        (node.ufs / name).write_bytes(b"x")
        (node.ufs / name).chmod(0o700)
    random.Random(4).shuffle(names)  # defeats prefetching
    before = master_metric(node, "GetFileInfoOps")
    for name in names:
        assert (mount.point / name).read_bytes() == b"x"
    assert master_metric(node, "GetFileInfoOps") - before < 150  # one per lookup


def test_a_mount_releases_idle_files_when_a_load_needs_space(make_node):
    """The mount keeps files open for the next reader. They must not occupy the cache forever."""
    node = make_node({"alluxio.worker.tieredstore.level0.dirs.quota": 16 * PAGE,
                      "alluxio.worker.free.space.timeout": "60s"}).start()
    for folder, count in (("old", 15), ("new", 4)):
        (node.ufs / folder).mkdir()
        for number in range(count):
            (node.ufs / folder / str(number)).write_bytes(content(PAGE, number))
    with mounted(node) as mount:
        for number in range(15):
            assert (mount.point / "old" / str(number)).read_bytes() == content(PAGE, number)

        def is_loaded():
            cached = node.alluxio("fs", "ls", "/new").stdout.count("100%")
            # Load again, in case the mount released its files too late for the worker.
            node.alluxio("fs", "load", "/new", timeout=180)
            return cached == 4

        # The pause lets the master learn of evictions.
        wait_until(is_loaded, "all loaded files are cached", pause_s=1.2)
        for number in range(4):
            assert (mount.point / "new" / str(number)).read_bytes() == content(PAGE, number)


@pytest.mark.parametrize("write_type, pages, cached, expected", [
    ("ASYNC_THROUGH", 10, True, None), ("MUST_CACHE", 10, True, errno.ENOSPC),
    ("CACHE_THROUGH", 20, False, errno.ENOSPC)])
def test_changing_a_byte_without_cache_space_for_a_second_copy(make_node, write_type, pages, cached,
                                                               expected):
    """A persisted version is evicted to free space. An unpersisted one stays unchanged."""
    node = make_node({"alluxio.worker.tieredstore.level0.dirs.quota": 16 * PAGE,
                      "alluxio.worker.free.space.timeout": "1s",
                      "alluxio.user.file.writetype.default": write_type}).start()
    data = bytearray(content(pages * PAGE))
    with mounted(node) as mount:
        path = mount.point / "f"
        (path if cached else node.ufs / "f").write_bytes(data)
        if cached and write_type != "MUST_CACHE":
            node.alluxio("fs", "persist", "/f")
        if expected is None:
            with open(path, "r+b", buffering=0) as file:
                file.seek(5 * PAGE)
                assert file.write(b"new") == 3
            data[5 * PAGE:5 * PAGE + 3] = b"new"
        else:
            with pytest.raises(OSError) as caught, open(path, "r+b", buffering=0) as file:
                file.seek(5 * PAGE)
                file.write(b"new")
            assert caught.value.errno == expected
        assert path.read_bytes() == data


@pytest.mark.parametrize("options", [[], ["no_passthrough"]], ids=["passthrough", "no_passthrough"])
def test_the_cluster_counts_what_a_mount_reads_and_writes(node, options):
    """This I/O bypasses the worker, so the mount counts it. With passthrough, each open counts as
    the file's length."""
    size = 3 * PAGE + 5

    def cluster():
        return json.loads(node.alluxio("fsadmin", "report", "metrics", "--json").stdout)

    def counted(name, value):
        wait_until(lambda: cluster()[f"Cluster.{name}"] == value, f"{name} is {value}: {cluster()}")

    (node.ufs / "f").write_bytes(content(size))
    with mounted(node, options=[*options, "direct_io"],
                 properties=["alluxio.user.metrics.heartbeat.interval=1s",
                             "alluxio.user.file.writetype.default=MUST_CACHE"]) as mount:
        for reads in (1, 2, 3, 4):
            assert (mount.point / "f").read_bytes() == content(size)
            counted("BytesReadLocal", reads * size)
        wait_until(lambda: 0 < cluster()["Cluster.CacheHitRate"] < 1, "one miss, then hits")
        wait_until(lambda: re.search(r"^ *[1-9][\d.]* % +[\d.]+ %  [2-9] +auto \(\w+\) +/$",
                                     node.alluxio("fsadmin", "report", "cache").stdout, re.MULTILINE),
                   "the reads of / are counted, and hits among them")
        (mount.point / "new").write_bytes(content(size))
        counted("BytesWrittenLocal", size)
        assert (mount.point / "f").read_bytes() == content(size)
    counted("BytesReadLocal", 5 * size)  # reported before the mount exits
    assert node.alluxio("fs", "checksum", "/new").stdout.startswith("md5sum")
    counted("BytesReadLocal", 6 * size)


@contextmanager
def container():
    """Run a process in a mount namespace that holds a copy of every current mount."""
    process = subprocess.Popen(["unshare", "--mount", "--propagation", "private", "sh", "-c", "echo; exec sleep 600"],
                               stdout=subprocess.PIPE)
    try:
        process.stdout.read(1)
        yield
    finally:
        process.kill()
        process.wait()


makes_container = pytest.mark.skipif(os.geteuid() != 0, reason="makes a mount namespace")


@makes_container
def test_an_unmount_does_not_wait_for_containers(node):
    with mounted(node) as mount, container():
        node.run("alluxio-fuse", "umount", "-w", "30", str(mount.point))
        assert mount.daemon.process.wait(1) == 0


@makes_container
@pytest.mark.parametrize("told", [False, True])
def test_a_daemon_that_exits_late_leaves_the_next_mount_alone(node, told):
    """After umount(8), a container keeps the old mount alive until it or the old daemon exits."""
    (node.ufs / "f").write_bytes(b"x")
    old, new = Mount(node).start(), Mount(node)
    try:
        with container():
            subprocess.run(["umount", str(old.point)], check=True)
            new.start()
            assert old.daemon.running()
            if told:
                assert old.daemon.stop() == 0
        wait_until(lambda: not old.daemon.running(), "the old daemon exits")
        assert (new.point / "f").read_bytes() == b"x"
        assert str(new.point) in node.run("alluxio-fuse", "stat").stdout
    finally:
        new.close()
        old.close()


def test_a_renamed_file_is_read_from_its_new_ufs_path(make_node):
    """Nothing is cached, so reads go to the UFS, where the old path may hold another file."""
    node = make_node({"alluxio.user.file.writetype.default": "THROUGH",
                      "alluxio.user.file.readtype.default": "NO_CACHE"}).start()
    with mounted(node, options=["direct_io"]) as mount:
        log, old = mount.point / "d/log", mount.point / "d/log.1"
        log.parent.mkdir()
        for i in range(5):
            log.write_bytes(b"%d" % i)
            assert log.read_bytes() == b"%d" % i  # the mount keeps it open for the next reader
            log.replace(old)
            log.write_bytes(b"n")
            assert old.read_bytes() == b"%d" % i
        log.parent.rename(mount.point / "e")
        assert (mount.point / "e/log.1").read_bytes() == b"4"
        assert (mount.point / "e/log").read_bytes() == b"n"
