"""A UFS whose file system is mounted late, remounted or missing: nothing is written to the bare
mount point, and no metadata is lost."""

import errno
import os
import subprocess
import time
from contextlib import contextmanager

import pytest

from conftest import DEADLINE_S, RETRY, wait_until
from mounts import mounted, needs_fuse
from test_storage_faults import needs_root

pytestmark = pytest.mark.slow(keep=1)

SHORT = {"alluxio.user.rpc.retry.max.duration": "500ms", "alluxio.user.block.read.retry.max.duration": "500ms"}


@contextmanager
def bind_mounted(source, place):
    """Simulate a network share with a bind mount. The unmount fails if a daemon keeps it busy."""
    subprocess.run(["mount", "--bind", str(source), str(place)], check=True)
    try:
        yield
        subprocess.run(["umount", str(place)], check=True)
    finally:
        subprocess.run(["umount", "-l", str(place)], check=False, capture_output=True)


def names(node, path):
    return [line.split()[-1] for line in node.alluxio("fs", "ls", "-f", path).stdout.splitlines()]


def assert_fails_with(node, why, *command):
    """Check that the command fails with `why`. A slow machine may need several attempts."""
    def fails_with_reason():
        done = node.alluxio("fs", *[f"-D{key}={value}" for key, value in SHORT.items()], *command, check=False)
        text = done.stdout + done.stderr
        assert done.returncode != 0 and "does not exist" not in text, command
        return why in text
    wait_until(fails_with_reason, f"{command} says: {why}")


@needs_root
def test_share_mounted_late_receives_new_writes(make_node):
    node = make_node({"alluxio.user.file.writetype.default": "CACHE_THROUGH"}).start()
    place, share = node.directory / "place", node.directory / "share"
    for folder in (place, share):
        folder.mkdir()
    (share / "a").write_text("a")
    new = node.directory / "new"
    new.write_text("new")
    node.alluxio("fs", "mount", "/late", str(place))
    node.alluxio("fs", "copyFromLocal", str(new), "/late/early")
    assert names(node, "/late") == ["/late/early"]
    for result in ("one", "two"):
        with bind_mounted(share, place):
            node.alluxio("fs", "copyFromLocal", str(new), f"/late/{result}")
            node.alluxio("fs", "mkdir", f"/late/{result}.d")
            assert {"/late/a", f"/late/{result}"} <= set(names(node, "/late"))
            node.alluxio("fs", "setTtl", "/late/a", "1d")
        assert (share / result).read_text() == "new" and (share / f"{result}.d").is_dir()
        assert [path.name for path in place.iterdir()] == ["early"]
        # While the share is unmounted, it is neither written to nor treated as empty.
        for command in (["ls", "-f", "/late"], ["copyFromLocal", str(new), "/late/lost"],
                        ["ls", "-Dalluxio.user.file.metadata.sync.interval=0", "/late"]):
            assert_fails_with(node, f"{place} is not mounted any more", *command)
    with bind_mounted(share, place):
        assert "ttl=86400000" in node.alluxio(
            "fs", "stat", "-Dalluxio.user.file.metadata.sync.interval=0", "/late/a").stdout.replace(" ", "")


@needs_root
def test_files_hidden_by_a_late_share_are_kept(make_node):
    node = make_node({"alluxio.user.file.writetype.default": "CACHE_THROUGH",
                      "alluxio.worker.block.heartbeat.interval": "200ms"}).start()
    place, share, aside = node.ufs / "x", node.directory / "share", node.directory / "aside"
    for folder in (place, share, aside):
        folder.mkdir()
    (place / "found").write_text("another data set")
    (share / "theirs").write_text("theirs")

    def fs(*arguments):
        return node.alluxio("fs", *arguments).stdout

    assert fs("cat", "/x/found") == "another data set"
    for path in ("/x/file", "/x/deep/file"):
        fs("copyFromLocal", "/etc/hostname", path)
    fs("mkdir", "/x/empty")
    fs("-Dalluxio.user.file.writetype.default=THROUGH", "copyFromLocal", "/etc/hostname", "/x/uncached")
    subprocess.run(["cp", "-p", str(place / "uncached"), str(aside)], check=True)
    fs("free", "/x/uncached")
    with bind_mounted(share, place):
        # Without an explicit sync, the cached files, and only those, are persisted again.
        wait_until(lambda: {str(path.relative_to(share)) for path in share.rglob("*")} ==
                   {"theirs", "file", "deep", "deep/file", "empty"}, "the share has what was written")
        assert (share / "deep/file").read_text() == (place.parent / "x/file").read_text() != ""
        assert names(node, "/x") == [f"/x/{name}" for name in ("deep", "empty", "file", "theirs", "uncached")]
        assert "LOST" in fs("ls", "/x/uncached") and "event=files_hidden directory=/x count=1" in node.master.text()
        lost = node.alluxio("fs", "-Dalluxio.user.block.read.retry.max.duration=20s", "cat", "/x/uncached", check=False)
        assert lost.returncode != 0 and "no worker has it any more" in lost.stdout + lost.stderr
        subprocess.run(["cp", "-p", str(aside / "uncached"), str(share)], check=True)
        fs("ls", "-Dalluxio.user.file.metadata.sync.interval=0", "/x")
        assert fs("cat", "/x/uncached") == (aside / "uncached").read_text()
    # While the share is unmounted, it is neither written to nor treated as empty.
    assert_fails_with(node, f"{place} is not mounted any more", "ls", "-Dalluxio.user.file.metadata.sync.interval=0", "/x")
    assert_fails_with(node, f"{place} is not mounted any more", "ls", "-R", "-f", "/")
    assert "/x/theirs" in fs("ls", "/x") and fs("cat", "/x/file") != ""
    fs("updateMount", "/")  # accepts that the share is gone
    assert names(node, "/x") == [f"/x/{name}" for name in ("deep", "empty", "file", "found", "uncached")]


@needs_fuse
@pytest.mark.parametrize("when", ["stopped", "running", "unmounted"])
def test_missing_ufs_is_not_reported_as_a_missing_file(make_node, when):
    node = make_node().start()
    store, away = node.directory / "store", node.directory / "away"
    store.mkdir()
    (store / "f").write_text("f")
    node.alluxio("fs", "mount", "/sh", str(store))
    short = SHORT | {"alluxd.fuse.ufs.retry.max.duration": "0"}
    with mounted(node, properties=[f"{key}={value}" for key, value in short.items()]) as mount:
        assert os.listdir(mount.point / "sh") == ["f"]
        if when != "running":
            node.master.stop()
            node.worker.stop()
        store.rename(away)
        if when == "unmounted":
            store.mkdir()  # the empty mount point of a share that is down
        if when != "running":
            node.start_master()
            node.start_worker()
        why = f"{store} had files" if when == "unmounted" else f"{store} is not there"
        for command in (["ls", "-f", "/sh"], ["cat", "/sh/never"], ["copyFromLocal", "/etc/hostname", "/sh/new"],
                        ["ls", "-Dalluxio.user.file.metadata.sync.interval=0", "/sh"]):
            assert_fails_with(node, why, "-Dalluxio.user.file.writetype.default=CACHE_THROUGH", *command)
        if when != "unmounted":
            assert_fails_with(node, why, "cat", "/sh/f")
            with pytest.raises(OSError) as error:
                (mount.point / "sh/f").read_text()
            assert error.value.errno not in (errno.ENOENT, errno.ESTALE)
        away.rename(store)
        assert node.alluxio("fs", "cat", "/sh/f").stdout == "f"
        wait_until(lambda: os.listdir(mount.point / "sh") == ["f"], "no metadata is lost")


@needs_fuse
def test_calls_fail_fast_when_the_ufs_is_unavailable(make_node):
    """The calls keep their retry time of minutes for masters and workers."""
    node = make_node().start()
    store, away = node.directory / "store", node.directory / "away"
    store.mkdir()
    for name in ("f", "g"):
        (store / name).write_text(name)
    node.alluxio("fs", "mount", "/sh", str(store))
    short_retry = "alluxd.user.ufs.retry.max.duration=300ms"
    with mounted(node, properties=[short_retry, "alluxd.user.worker.retry.max.duration=300ms",
                                   "alluxd.fuse.ufs.retry.max.duration=300ms"]) as mount:
        assert sorted(os.listdir(mount.point / "sh")) == ["f", "g"]
        store.rename(away)
        began = time.monotonic()
        for call in ((mount.point / "sh/f").read_text, (mount.point / "sh/new").touch, (mount.point / "sh/d").mkdir,
                     (mount.point / "sh/g").unlink, lambda: (mount.point / "sh/g").rename(mount.point / "sh/h")):
            with pytest.raises(OSError, match="Input/output error"):
                call()
        assert f"{store} is not there" in mount.daemon.text()
        done = node.alluxio("fs", f"-D{short_retry}", "cat", "/sh/f", check=False)
        assert done.returncode != 0 and f"{store} is not there" in done.stdout + done.stderr
        assert time.monotonic() - began < DEADLINE_S
        away.rename(store)
        assert (mount.point / "sh/f").read_text() == "f"
        # The same holds for a dead worker, once the shared retry time has run out.
        node.worker.kill()

        def fail_reads():
            for _ in range(20):
                with pytest.raises(OSError, match="Input/output error"):
                    (mount.point / "sh/g").read_text()
            return "no worker has answered" in mount.daemon.text()

        wait_until(fail_reads, "the cause is logged")  # the mount logs one failure per second
        done = node.alluxio("fs", f"-D{RETRY}=500ms", "cat", "/sh/g", check=False)
        assert done.returncode != 0 and "no worker has answered" in done.stdout + done.stderr
        assert time.monotonic() - began < DEADLINE_S
        node.start_worker()
        assert (mount.point / "sh/g").read_text() == "g"


@pytest.mark.parametrize("path", ["/", "/sh"])
def test_update_mount_accepts_an_emptied_ufs(make_node, path):
    node = make_node().start()
    store = node.ufs if path == "/" else node.directory / "store"
    if path != "/":
        store.mkdir()
        node.alluxio("fs", "mount", "--shared", path, str(store))
    (store / "f").write_text("f")
    assert names(node, path) == [f"{path.rstrip('/')}/f"]
    node.master.stop()
    (store / "f").unlink()
    node.start_master()
    assert_fails_with(node, f"If it was emptied, run: alluxio fs updateMount {path}", "ls", path, "-f")
    done = node.alluxio("fs", "updateMount", "--readonly", path)
    assert done.stdout == f"Updated mount point options at {path}\n"
    assert "read-only" in node.alluxio("fs", "mount").stdout.replace("not read-only", "", path != "/")
    node.master.stop()
    node.start_master()
    assert names(node, path) == []


def test_unmount_requires_all_files_to_be_persisted(make_node, tmp_path):
    node = make_node().start()
    node.alluxio("fs", "mount", "/other", str(tmp_path))
    node.alluxio("fs", "-Dalluxio.user.file.persistence.initial.wait.time=1h", "copyFromLocal", "/etc/hostname",
                 "/other/late")
    assert_fails_with(node, "/other/late is not in its under file system yet", "unmount", "/other")
    node.alluxio("fs", "persist", "/other/late")
    node.alluxio("fs", "copyFromLocal", "/etc/hostname", "/other/soon")
    node.alluxio("fs", "unmount", "/other")
    assert sorted(os.listdir(tmp_path)) == ["late", "soon"]
