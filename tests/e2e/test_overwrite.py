"""Overwriting a file: the UFS keeps the old version until the new one replaces it."""

import os
import tempfile
from contextlib import ExitStack

import pytest

from conftest import RETRY, WRITE_TYPES, Node, wait_until
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.xdist_group("overwrite")]  # starts the shared mounts once

OLD, NEW = b"old checkpoint", b"NEW CHECKPOINT"  # checkpoints of one model have the same length
HOSTS = {"local": [], "remote": ["alluxio.user.short.circuit.enabled=false"]}
ABANDONED = "alluxd.master.abandoned.write.timeout"
CACHED_FIRST = ["MUST_CACHE", "ASYNC_THROUGH"]


@pytest.fixture(scope="module")
def node():
    with tempfile.TemporaryDirectory(prefix="alluxd-e2e-") as directory:
        node = Node(directory).start()
        yield node
        node.close()
        assert not node.reports()


@pytest.fixture(scope="module")
def mounts(node):
    """Mount points by (write type, host). ASYNC_THROUGH persists only on `fs persist` here."""
    with ExitStack() as stack:
        yield {(write_type, host): stack.enter_context(mounted(
            node, point=f"{write_type}-{host}",
            properties=[f"alluxio.user.file.writetype.default={write_type}",
                        "alluxio.user.file.persistence.initial.wait.time=1h", *properties])).point
            for write_type in WRITE_TYPES for host, properties in HOSTS.items()}


@pytest.fixture
def folder(node):
    """The name of a new UFS directory that holds the file "last" with the old version."""
    name = os.path.basename(tempfile.mkdtemp(dir=node.ufs))
    (node.ufs / name / "last").write_bytes(OLD)
    return name


def persist(node, path):
    node.alluxio("fs", "persist", f"/{path}")


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_truncating_open_leaves_the_ufs_version(node, mounts, folder, write_type, host):
    path, stored = mounts[write_type, host] / folder / "last", node.ufs / folder / "last"
    with open(path, "wb", buffering=0) as file:
        file.write(NEW)
        assert stored.read_bytes() == OLD
    if write_type in CACHED_FIRST:
        node.alluxio("fs", "ls", "-f", f"/{folder}")  # a metadata sync does not bring it back
        assert (path.read_bytes(), stored.read_bytes()) == (NEW, OLD)
        persist(node, f"{folder}/last")
    assert (path.read_bytes(), stored.read_bytes()) == (NEW, NEW)


@pytest.mark.parametrize("write_type", CACHED_FIRST)
def test_the_ufs_version_follows_rename_and_unlink(node, mounts, folder, write_type):
    directory = mounts[write_type, "local"] / folder
    (directory / "last").write_bytes(b"first")
    (directory / "last").write_bytes(NEW)
    (directory / "last").rename(directory / "previous")
    assert {path.name: path.read_bytes() for path in (node.ufs / folder).iterdir()} == {"previous": OLD}
    (directory / "previous").unlink()
    node.alluxio("fs", "ls", "-f", f"/{folder}")
    assert os.listdir(directory) == os.listdir(node.ufs / folder) == []


def test_a_change_in_place_with_must_cache_leaves_the_ufs_version(node, mounts, folder):
    path = mounts["MUST_CACHE", "local"] / folder / "last"
    with open(path, "r+b") as file:
        file.write(NEW)
    assert (path.read_bytes(), (node.ufs / folder / "last").read_bytes()) == (NEW, OLD)


@pytest.mark.parametrize("write_type", CACHED_FIRST)
def test_an_outdated_temporary_file_does_not_replace_the_ufs_version(node, mounts, folder, write_type):
    """mkstemp(3) and close, then save to that name and rename. The UFS has the empty file."""
    directory = mounts[write_type, "local"] / folder
    (node.ufs / folder / "tmp").touch()
    (directory / "tmp").write_bytes(NEW)
    (directory / "tmp").replace(directory / "last")
    assert {path.name: path.read_bytes() for path in (node.ufs / folder).iterdir()} == {"last": OLD}
    persist(node, f"{folder}/last")
    wait_until(lambda: (node.ufs / folder / "last").read_bytes() == NEW, "the new version is persisted")


@pytest.mark.parametrize("write_type", CACHED_FIRST)
def test_a_failed_overwrite_shows_the_ufs_version_again(make_node, write_type):
    node = make_node({RETRY: "30s", "alluxd.user.worker.retry.max.duration": "1s"}).start()
    (node.ufs / "last").write_bytes(OLD)
    properties = [f"alluxio.user.file.writetype.default={write_type}", *HOSTS["remote"]]
    with mounted(node, properties=properties) as mount:
        path = mount.point / "last"
        path.chmod(0o640)
        file = open(path, "w+b", buffering=0)
        file.write(NEW)
        node.worker.kill()
        with pytest.raises(OSError):
            file.close()
        node.start_worker()
        assert wait_until(lambda: path.stat().st_size, "the old version is back") == len(OLD)
        assert path.stat().st_mode & 0o777 == 0o640
    assert node.alluxio("fs", "cat", "/last").stdout.encode() == OLD


def kill_while_open(mount, *files):
    mount.daemon.kill()
    for file in files:
        with pytest.raises(OSError):
            file.close()


@pytest.mark.parametrize("host", HOSTS)
@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_a_killed_mount_keeps_the_old_version_unless_the_new_one_was_synced(make_node, write_type,
                                                                            host):
    node = make_node({ABANDONED: "2s"}).start()
    for name in ("unsynced", "synced"):
        (node.ufs / name).write_bytes(OLD)
    properties = [f"alluxio.user.file.writetype.default={write_type}", *HOSTS[host]]
    with mounted(node, properties=properties) as mount:
        unsynced, synced = (open(mount.point / name, "wb", buffering=0)
                            for name in ("unsynced", "synced"))
        synced.write(b"NEW")
        os.fsync(synced.fileno())
        unsynced.write(b"NEW")
        kill_while_open(mount, unsynced, synced)
    for name, expected in {"unsynced": OLD, "synced": b"NEW"}.items():
        wait_until(lambda name=name: node.alluxio("fs", "cat", f"/{name}", check=False).returncode == 0,
                   f"{name} is complete", pause_s=0.2)
        assert node.alluxio("fs", "cat", f"/{name}").stdout.encode() == expected
    assert (node.ufs / "unsynced").read_bytes() == OLD


def test_a_claim_ends_when_the_worker_returns_without_the_data(make_node):
    """As after the reboot of a host with a memory tier."""
    node = make_node({ABANDONED: "2s"}).start()
    (node.ufs / "db").write_bytes(OLD)
    with mounted(node) as mount:
        file = open(mount.point / "db", "r+b", buffering=0)
        file.write(b"NEW")
        os.fsync(file.fileno())
        node.worker.kill()
        kill_while_open(mount, file)
    node.format_worker()
    node.start_worker()
    wait_until(lambda: "action=release_claim" in node.master.text(), "the claim ends", pause_s=0.2)
    with mounted(node) as mount, open(mount.point / "db", "r+b", buffering=0) as file:
        assert file.read() == OLD
        file.write(b"more")
        os.fsync(file.fileno())
