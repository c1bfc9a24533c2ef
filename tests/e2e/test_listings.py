"""Listings on a mount while the directory is changed, renamed or removed."""

import ctypes
import os
import subprocess
import threading
import time

import pytest

from conftest import master_metric, wait_until
from mounts import mounted, needs_fuse

pytestmark = needs_fuse

COUNT = 2300  # the mount fetches 200 entries, then 1,000 at a time, and prefetches as many


def fill(directory, count=COUNT):
    directory.mkdir(parents=True)
    for at in range(count):
        os.mknod(directory / f"{at:04}")
    return [f"{at:04}" for at in range(count)]


class Directory:
    """Wraps opendir(3), telldir(3) and related calls, which Python lacks."""

    libc = ctypes.CDLL(None, use_errno=True)
    for name, result, arguments in (
            ("opendir", ctypes.c_void_p, [ctypes.c_char_p]),
            ("readdir", ctypes.c_void_p, [ctypes.c_void_p]),
            ("telldir", ctypes.c_long, [ctypes.c_void_p]),
            ("seekdir", None, [ctypes.c_void_p, ctypes.c_long]),
            ("closedir", ctypes.c_int, [ctypes.c_void_p])):
        function = getattr(libc, name)
        function.restype, function.argtypes = result, arguments

    def __init__(self, path):
        self.handle = self.libc.opendir(os.fsencode(path))
        assert self.handle, path

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.libc.closedir(self.handle)

    def read(self, count=None):
        """Return the next `count` names (default: all), without the dot entries."""
        names = []
        while count is None or len(names) < count:
            ctypes.set_errno(0)
            entry = self.libc.readdir(self.handle)
            if not entry:
                if ctypes.get_errno() != 0:
                    raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
                break
            name = ctypes.string_at(entry + 19).decode()
            if name not in (".", ".."):
                names.append(name)
        return names

    def tell(self):
        return self.libc.telldir(self.handle)

    def seek(self, place):
        self.libc.seekdir(self.handle, place)


def test_a_listing_follows_a_directory_that_another_client_renames(node, mount):
    names, few = fill(node.ufs / "d"), fill(node.ufs / "up" / "d", 10)
    with mounted(node, point="other") as other, \
            Directory(mount.point / "d") as begun, Directory(mount.point / "up" / "d") as opened:
        first = begun.read(10)
        (other.point / "d").rename(other.point / "e")
        (other.point / "up").rename(other.point / "away")
        (other.point / "d").mkdir()  # a new directory takes the old name
        (other.point / "d" / "9999").touch()
        assert first + begun.read() == names
        assert opened.read() == few


def test_a_directory_descriptor_survives_a_rename_by_another_client(node, mount):
    (mount.point / "d").mkdir()
    (mount.point / "d/f").write_text("content")
    opened = os.open(mount.point / "d", os.O_RDONLY)
    try:
        for old, new in (("d", "moved"), ("moved", "d")):
            node.alluxio("fs", "mv", f"/{old}", f"/{new}")
            assert os.listdir(opened) == ["f"]
            assert os.stat("f", dir_fd=opened).st_size == len("content")
            assert not (mount.point / old).exists() and os.listdir(mount.point) == [new]
        node.alluxio("fs", "rm", "-R", "/d")
        assert not (mount.point / "d").exists()
        with pytest.raises(OSError):
            os.stat("f", dir_fd=opened)
    finally:
        os.close(opened)


def test_descriptors_from_before_and_after_a_rename_have_the_same_inode(node, mount):
    (mount.point / "d").mkdir()
    (mount.point / "d/f").touch()
    opened = []
    try:
        for old, new in (("d", "moved"), ("moved", "d"), ("d", "moved")):
            opened.append(os.open(mount.point / old, os.O_RDONLY))
            node.alluxio("fs", "mv", f"/{old}", f"/{new}")
            assert len({os.fstat(each).st_ino for each in opened}) == 1
            assert all(os.listdir(each) == ["f"] for each in opened)
    finally:
        for each in opened:
            os.close(each)


def test_dir_fd_calls_follow_a_directory_that_another_client_renames(node, mount):
    """Even if another directory has taken its name."""
    for name in ("d/sub", "other/sub"):
        (mount.point / name).mkdir(parents=True)
        for file in "abcdef":
            (mount.point / name / file).write_text(name)
    opened = os.open(mount.point / "d/sub", os.O_RDONLY)

    def read(name):
        with open(os.open(name, os.O_RDONLY, dir_fd=opened), encoding="ascii") as file:
            return file.read()

    with mounted(node, point="two") as two:
        for change in (lambda: read("a") == "d/sub" or pytest.fail("that is another a"),
                       lambda: os.unlink("a", dir_fd=opened),
                       lambda: os.mkdir("made", dir_fd=opened),
                       lambda: os.close(os.open("new", os.O_CREAT | os.O_WRONLY, dir_fd=opened)),
                       lambda: os.rename("b", "renamed", src_dir_fd=opened, dst_dir_fd=opened),
                       lambda: os.rmdir("made", dir_fd=opened),
                       lambda: os.symlink("c", "link", dir_fd=opened),
                       lambda: os.chmod("c", 0o600, dir_fd=opened)):
            for old, new in (("d", "between"), ("other", "d"), ("between", "other")):
                (two.point / old).rename(two.point / new)
            change()
        assert sorted(os.listdir(opened)) == ["c", "d", "e", "f", "link", "new", "renamed"]
        assert sorted(os.listdir(two.point / "other/sub")) == list("abcdef")
        assert (two.point / "d/sub/c").stat().st_mode & 0o777 == 0o600
    os.close(opened)


def test_fstat_works_while_another_client_renames_the_parent(node, mount):
    """rm(1) and find(1) call fstat on each directory that they open."""
    (mount.point / "d/sub").mkdir(parents=True)
    over = threading.Event()
    directory = os.open(mount.point / "d", os.O_RDONLY)
    with mounted(node, point="two") as two:
        def move():
            names = ["d", "e"]
            while not over.is_set():
                (two.point / names[0]).rename(two.point / names[1])
                names.reverse()
        mover = threading.Thread(target=move)
        mover.start()
        try:
            began = time.monotonic()
            while time.monotonic() - began < 1.5:
                opened = os.open("sub", os.O_RDONLY | os.O_DIRECTORY, dir_fd=directory)
                assert os.fstat(opened).st_mode & 0o777 == 0o755
                os.close(opened)
        finally:
            over.set()
            mover.join()
            os.close(directory)


@pytest.mark.slow
def test_rm_removes_a_tree_that_another_client_renames(node, mount):
    """Or rm(1) reports a failure: its last step removes the top directory by its original name."""
    fill(mount.point / "d", 60)
    fill(mount.point / "d/sub", 20)
    with mounted(node, point="two") as two:
        names = ["d", "e"]
        with subprocess.Popen(["rm", "-r", "d"], cwd=mount.point, stderr=subprocess.DEVNULL) as rm:
            wait_until(lambda: len(os.listdir(two.point / "d")) < 61, "rm has started")
            while rm.poll() is None:
                try:
                    (two.point / names[0]).rename(two.point / names[1])
                except FileNotFoundError:
                    break
                names.reverse()
        left = [files for _, _, files in os.walk(two.point) if files]
        assert left == [] or rm.returncode != 0


def test_a_listing_ends_after_a_removal_and_fails_after_an_unmount(node, mount, tmp_path):
    names = fill(node.ufs / "d", 10)
    fill(tmp_path / "store")
    node.alluxio("fs", "mount", "/nested", str(tmp_path / "store"))
    with Directory(mount.point / "d") as removed, Directory(mount.point / "nested") as unmounted:
        assert unmounted.read(10) == names
        node.alluxio("fs", "rm", "-R", "-U", "/d")
        node.alluxio("fs", "unmount", "/nested")
        assert removed.read() == []
        with pytest.raises(OSError, match="Input/output error"):
            unmounted.read()


def test_a_listing_does_not_end_early_after_a_rename_in_the_ufs(node, mount):
    """The remaining entries still exist under another path. Programs treat ENOENT as the end of the
    listing."""
    fill(node.ufs / "up" / "d")
    fill(node.ufs / "up2" / "d", 10)
    with Directory(mount.point / "up" / "d") as begun, Directory(mount.point / "up2" / "d") as opened:
        assert len(begun.read(10)) == 10
        for name in ("up", "up2"):
            (node.ufs / name).rename(node.ufs / f"{name}.moved")
        node.alluxio("fs", "ls", "-Dalluxio.user.file.metadata.sync.interval=0", "/")
        for listing in (begun, opened):
            with pytest.raises(OSError, match="Input/output error"):
                listing.read()


def move(folder):
    (folder / "d").rename(folder / "moved")


@pytest.mark.slow
def test_the_first_listing_is_complete_during_a_rename(node, mount):
    """The master lists the UFS, where the directory may already have its new name."""
    for at in range(60):
        names = fill(node.ufs / f"{at}" / "d", 20)
        with Directory(mount.point / f"{at}" / "d") as listing:
            mover = threading.Thread(target=move, args=(mount.point / f"{at}",))
            mover.start()
            time.sleep(at % 6 * 0.0005)
            assert listing.read() == names
            mover.join()


@pytest.mark.slow
def test_a_listing_offset_survives_removals_and_additions(node, mount):
    """Reads like an NFS server, which reopens the directory for each request."""
    names = fill(node.ufs / "d", 400)
    seen, place = [], 0
    while True:
        with Directory(mount.point / "d") as listing:
            listing.seek(place)
            read = listing.read(150)
            place = listing.tell()
        if not read:
            break
        for name in read:
            (mount.point / "d" / name).unlink()
        (mount.point / "d" / f"-{len(seen)}").touch()  # sorts before the offset
        seen += read
    assert seen == names


def test_seeking_back_in_a_listing_shows_the_current_entries(node, mount):
    names = fill(node.ufs / "d", 100)
    with Directory(mount.point / "d") as listing:
        first = listing.read(50)
        place = listing.tell()
        assert listing.read() == names[50:]
        for name in first:
            (mount.point / "d" / name).unlink()
        listing.seek(place)
        assert listing.read() == names[50:]
        (mount.point / "d" / "new").touch()
        listing.seek(0)
        assert listing.read() == [*names[50:], "new"]


def walk(path):
    """Walk a tree with fts(3), which relies on the link counts of directories."""
    libc = ctypes.CDLL(None)
    libc.fts_open.restype = libc.fts_read.restype = ctypes.c_void_p
    libc.fts_read.argtypes = libc.fts_close.argtypes = [ctypes.c_void_p]
    physical, nostat = 0x10, 0x08
    walk = libc.fts_open((ctypes.c_char_p * 2)(os.fsencode(path)), physical | nostat, None)
    while entry := libc.fts_read(walk):
        yield ctypes.string_at(ctypes.c_void_p.from_address(entry + 48).value).decode()
    libc.fts_close(walk)


def test_the_link_count_does_not_make_fts_skip_subdirectories(node, mount):
    fill(node.ufs / "d" / "below", 3)
    assert str(mount.point / "d" / "below" / "0002") in set(walk(mount.point / "d"))


class Handle(ctypes.Structure):
    """struct file_handle, by which an NFS server identifies a file."""

    _fields_ = [("bytes", ctypes.c_uint), ("type", ctypes.c_int), ("data", ctypes.c_char * 128)]

    def __init__(self, path):
        super().__init__(bytes=128)
        mount_id = ctypes.c_int()
        assert Directory.libc.name_to_handle_at(
            -100, os.fsencode(path), ctypes.byref(self), ctypes.byref(mount_id), 0) == 0

    def open(self, mount):
        at = os.open(mount.point, os.O_RDONLY)
        fd = Directory.libc.open_by_handle_at(at, ctypes.byref(self), os.O_RDONLY)
        error = ctypes.get_errno()
        os.close(at)
        if fd < 0:
            raise OSError(error, os.strerror(error))
        return fd

    def read(self, mount):
        with open(self.open(mount), "rb") as file:
            return file.read()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may open files by their handles")
def test_a_handle_outlives_the_inode(node):
    with mounted(node, options=["entry_timeout=0,attr_timeout=0"]) as mount, \
            mounted(node, point="other") as other:
        directory = mount.point / "up" / "d"
        directory.mkdir(parents=True)
        names = ["anew", "made", "removed"]
        for name in names:
            (directory / name).write_text(name)
        handles = {name: Handle(directory / name) for name in [*names, "."]}
        (directory / "anew").write_text("written anew")
        (directory / "removed").unlink()
        # A rename by another client makes the kernel drop the whole subtree.
        (other.point / "up").rename(other.point / "away")
        assert not (mount.point / "up").exists()
        assert handles["made"].read(mount) == b"made"
        assert handles["anew"].read(mount) == b"written anew"
        with pytest.raises(OSError, match="Stale"):
            handles["removed"].open(mount)
        opened = handles["."].open(mount)
        assert sorted(os.listdir(opened)) == ["anew", "made"]
        os.close(opened)


def test_a_listing_of_two_pages_syncs_metadata_once(node):
    """Each metadata sync lists the whole UFS directory, so the second page must not start one."""
    names = {count: fill(node.ufs / f"{count}", count) for count in (10, 999)}
    syncs = []
    with mounted(node, properties=["alluxio.user.file.metadata.sync.interval=0"]) as mount:
        for count in names:
            with Directory(mount.point / f"{count}") as listing:
                before = master_metric(node, "MetadataSyncSuccess")
                assert listing.read() == names[count]
                syncs.append(master_metric(node, "MetadataSyncSuccess") - before)
    assert syncs[0] == syncs[1] > 0
