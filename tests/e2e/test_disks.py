"""The master on damaged and full disks. It serves everything that was acknowledged, or reports the
problem and the fix. It never loses data silently."""

import errno
import os
import random
import shutil
import subprocess
from contextlib import contextmanager

import grpc
import pytest

from conftest import DEADLINE_S, wait_until
from master_calls import UNAVAILABLE, create
from test_storage_faults import needs_root
from wire import Channel

pytestmark = pytest.mark.slow(keep=1)

FILES = 300
LONG = 200  # name length; gives the metastore's tables many blocks


def flip(path, start, end):
    """Flip bits in a range (fractions of the size). Writes a new file, so hard links keep the old
    data."""
    data = bytearray(path.read_bytes())
    for at in range(int(len(data) * start), int(len(data) * end), 16):
        data[at] ^= 0x10
    path.unlink()
    path.write_bytes(data)


def largest_table(folder):
    """Return the largest table file, which holds the inodes."""
    return max(folder.glob("*.sst"), key=lambda path: path.stat().st_size)


def without_current(folder):
    (folder / "CURRENT").unlink()


def cut_manifest(folder):
    (manifest,) = folder.glob("MANIFEST-*")
    os.truncate(manifest, manifest.stat().st_size // 2)


def flipped_manifest(folder):
    (manifest,) = folder.glob("MANIFEST-*")
    flip(manifest, 0.4, 0.6)


def flipped_end_of_table(folder):  # read when the table is opened
    flip(largest_table(folder), 0.98, 1)


def flipped_root(folder):  # the first record
    flip(largest_table(folder), 0, 0.02)


def flipped_files(folder):  # not read until a request needs these inodes
    flip(largest_table(folder), 0.5, 0.6)


def cut_tables(folder):
    for path in folder.glob("*.sst"):
        flip(path, 0, 0)
        os.truncate(path, path.stat().st_size // 2)


def without_tables(folder):
    for path in folder.glob("*.sst"):
        path.unlink()


def emptied(folder):
    shutil.rmtree(folder)
    folder.mkdir()


DAMAGES = [without_current, cut_manifest, flipped_manifest, flipped_end_of_table, flipped_root,
           flipped_files, cut_tables, without_tables, emptied]


def is_created(channel, path):
    """Create `path`. Return False while the master rebuilds its metastore: this call may be the
    first to hit the damage."""
    try:
        return create(channel, path)
    except grpc.RpcError as error:
        assert error.code() == UNAVAILABLE
        return False


def make_files(node, prefix, count=FILES):
    """Create files in the namespace only, so that the UFS cannot bring back lost ones."""
    names = random.Random(prefix)
    paths = {f"/{prefix}/d{i % 7}/{names.randbytes(LONG // 2).hex()}" for i in range(count)}
    channel = Channel(node.master_address)
    for path in sorted(paths):
        wait_until(lambda path=path: is_created(channel, path), f"{path} is created")
    channel.close()
    return paths


def served(node):
    """Return the paths of all files, or None if the master cannot read them."""
    channel = Channel(node.master_address)
    try:
        return {info.path for info in channel.list("/", recursive=True) if not info.folder}
    except grpc.RpcError as error:
        assert error.code() == UNAVAILABLE
        return None
    finally:
        channel.close()


def wait_for_files(node, paths):
    """Wait until the master serves exactly `paths`. Until then it may only return UNAVAILABLE."""
    assert wait_until(lambda: served(node), "the master serves the files") == paths


@pytest.fixture
def rocks_node(make_node):
    node = make_node({"alluxio.master.metastore": "ROCKS"})
    node.format_master()
    node.start_master()
    return node


def metastore(node):
    return node.work / "metastore" / "namespace"


def checkpoint(node):
    node.alluxio("fsadmin", "journal", "checkpoint")


# --- The metastore on disk ---


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("source", ["log", "checkpoint"])
def test_a_damaged_metastore_is_rebuilt(rocks_node, damage, source):
    node = rocks_node
    paths = make_files(node, "a")
    if source == "checkpoint":
        checkpoint(node)
        paths |= make_files(node, "b", 20)
    node.master.stop()
    damage(metastore(node))
    node.start_master()
    wait_for_files(node, paths)
    paths |= make_files(node, "c", 20)
    node.master.stop()
    node.start_master()
    wait_for_files(node, paths)


def restore(copy, folder):
    shutil.rmtree(folder)
    shutil.copytree(copy, folder)


@pytest.mark.slow
def test_an_older_or_newer_metastore_follows_the_journal(rocks_node):
    node = rocks_node
    journal, metastores = node.work / "journal", metastore(node)
    old, older, copy = (node.directory / name for name in ("old", "older", "copy"))
    first = make_files(node, "a", 50)
    node.master.stop()
    shutil.copytree(metastores, older)
    node.start_master()
    second = first | make_files(node, "b", 50)
    checkpoint(node)
    node.master.stop()
    shutil.copytree(metastores, old)
    shutil.copytree(journal, copy)
    node.start_master()
    third = second | make_files(node, "c", 50)
    checkpoint(node)  # discards the log before the previous checkpoint
    node.master.stop()
    for folder in (old, older):
        restore(folder, metastores)
        node.start_master()
        wait_for_files(node, third)
        node.master.stop()
    restore(copy, journal)  # now the metastore is ahead of the journal
    node.start_master()
    wait_for_files(node, second)


def damage_disk(path, start, end):
    """Corrupt the file in place, which also hits the checkpoints that hard-link it."""
    size = path.stat().st_size
    with open(path, "r+b") as file:
        for at in range(int(size * start), int(size * end), 16):
            file.seek(at)
            file.write(b"\x5a")


@pytest.mark.slow
def test_damage_shared_with_checkpoints_affects_only_the_damaged_inodes(rocks_node):
    node = rocks_node
    make_files(node, "a")
    checkpoint(node)
    checkpoint_folder = node.work / "journal" / "checkpoints"
    last = make_files(node, "z", 1)
    checkpoint(node)  # the start of the log is discarded
    node.master.stop()
    damage_disk(largest_table(metastore(node)), 0.5, 0.6)
    node.start_master()
    assert served(node) is None
    wait_until(lambda: "event=metastore_damaged" in node.master.text(), "the master logs the damage")
    (line,) = [line for line in node.master.text().splitlines() if "event=metastore_damaged" in line]
    assert f"no checkpoint in {checkpoint_folder} is whole" in line and "backup" in line
    channel = Channel(node.master_address)
    for path in last:
        assert channel.status(path).path == path
    channel.close()
    wait_until(lambda: refusal(node, "/z/new") is None, "the master accepts changes")
    assert served(node) is None


@pytest.mark.parametrize("left", ["an older checkpoint", "none"])
def test_a_damaged_root_is_restored_from_a_checkpoint_or_fails_startup(rocks_node, left):
    node = rocks_node
    paths = make_files(node, "a", 20)
    checkpoint(node)
    (older,) = (node.work / "journal" / "checkpoints").iterdir()
    paths |= make_files(node, "b", 20)
    checkpoint(node)
    node.master.stop()
    for table in metastore(node).glob("*.sst"):
        if left == "none" or not (older / table.name).exists():
            damage_disk(table, 0, 0.02)
    if left != "none":
        node.start_master()
        wait_for_files(node, paths)
        return
    node.start_master(wait=False)
    assert node.master.process.wait(DEADLINE_S) == 1
    last = node.master.text().splitlines()[-1]
    assert f"no checkpoint in {older.parent} is whole" in last and "backup" in last


def test_a_master_whose_journal_was_deleted_acknowledges_nothing(master_node):
    while (master_node.work / "journal").exists():  # the master may be creating its next file
        shutil.rmtree(master_node.work / "journal", ignore_errors=True)
    wait_until(lambda: "was deleted" in (refusal(master_node, "/new") or ""), "the master reports the deleted journal")
    status = master_node.alluxio("raft", "info", check=False)
    assert status.returncode != 0 and f"{master_node.work}/journal" in status.stdout


# --- A full disk ---


@contextmanager
def disk_of(node, folder, megabytes):
    """Mount a small tmpfs on `folder`."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "tmpfs", str(folder)],
                   check=True)
    try:
        yield
    finally:
        if node.master is not None:
            node.master.kill()
        subprocess.run(["umount", "-l", str(folder)], check=True)


def fill_disk(folder):
    """Fill the file system to the last byte, and return the filler file."""
    filler = folder / "filler"
    with open(filler, "ab", buffering=0) as file:
        for size in (1 << 20, 4096, 1):
            try:
                while True:
                    file.write(bytes(size))
            except OSError as error:
                assert error.errno == errno.ENOSPC
    return filler


def refusal(node, path):
    """Try to create `path`. Return the error message, or None on success."""
    channel = Channel(node.master_address)
    try:
        create(channel, path)
        return None
    except grpc.RpcError as error:
        return error.details()
    finally:
        channel.close()


@pytest.mark.slow
@needs_root
@pytest.mark.parametrize("stop", ["stopped", "killed"])
@pytest.mark.parametrize("store", ["HEAP", "ROCKS"])
def test_a_master_starts_while_its_disk_is_full(make_node, store, stop):
    node = make_node({"alluxio.master.metastore": store})
    journal = node.work / "journal"
    disk = journal if store == "HEAP" else node.work  # with ROCKS, also the metastore's disk
    with disk_of(node, disk, 400):
        node.format_master()
        node.start_master()
        paths = make_files(node, "a", 50)
        checkpoint(node)
        paths |= make_files(node, "b", 50)
        fill_disk(disk)
        (node.master.stop if stop == "stopped" else node.master.kill)()
        for _ in range(3):
            filler = fill_disk(disk)
            node.start_master()
            assert served(node) == paths
            reason = refusal(node, "/new")
            assert reason is not None and str(journal) in reason and "full: free some space" in reason
            assert served(node) == paths
            assert node.master.stop() == 0
        node.start_master()
        filler.unlink()
        wait_until(lambda: refusal(node, "/new") is None, "the master accepts changes")
        paths |= {"/new"}
        assert served(node) == paths
        node.master.kill()
        node.start_master()
        assert served(node) == paths


@needs_root
@pytest.mark.parametrize("kilobytes", [600, 4112])
def test_a_metastore_opens_on_a_nearly_full_disk(make_node, kilobytes):
    """RocksDB preallocates 4 MiB when it opens, which leaves no space for its other files."""
    node = make_node({"alluxio.master.metastore": "ROCKS"})
    with disk_of(node, node.work / "metastore", 300):
        node.format_master()
        node.start_master()
        paths = make_files(node, "a", 5)
        node.master.stop()
        filler = fill_disk(node.work / "metastore")
        os.truncate(filler, filler.stat().st_size - (kilobytes << 10))
        node.start_master()
        assert served(node) == paths
        wait_until(lambda: "(alluxio.master.metastore.dir.inode) is full: free some space" in (refusal(node, "/new") or ""),
                   "the error names the full disk")
