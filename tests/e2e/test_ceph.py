"""CephFS on a real Ceph cluster as the UFS."""

import os
import subprocess

import pytest

from conftest import binaries, wait_until
from mounts import mounted, needs_fuse
from real_ceph import needs_ceph

pytestmark = [*needs_ceph, needs_fuse]  # the tests access the CephFS through FUSE

SHORT = ["-Dalluxio.user.rpc.retry.max.duration=1500ms", "-Dalluxio.user.block.read.retry.max.duration=1500ms"]


def options(ceph, **others):
    found = {"auth.id": ceph.env["CEPHFS_ID"], "auth.keyring": ceph.env["CEPHFS_KEYRING"], **others}
    return [f"alluxio.underfs.cephfs.{name}={value}" for name, value in found.items()]


def attach(node, path, uri, *wanted, check=True):
    """Run `alluxio fs mount` and return its output."""
    words = [word for option in wanted for word in ("--option", option)]
    done = node.alluxio("fs", "mount", *words, path, uri, check=check)
    return done.stdout + done.stderr


def test_cephfs_passes_the_ufs_suite(ceph):
    subprocess.run([binaries().parent / "tests/ufs_test_ufs_suite", "--few",
                    f"cephfs://{ceph.env['CEPH_MON']}{ceph.folder()[1]}", *options(ceph)], check=True)


def test_a_cephfs_is_changed_from_both_sides(ceph, make_node):
    here, there = ceph.folder()
    (here / "old").write_text("old")
    os.chown(here / "old", 1234, 2345)
    node = make_node({"alluxio.user.file.metadata.sync.interval": "0"}).start()
    attach(node, "/ceph", f"cephfs://{ceph.env['CEPH_MON']}{there}", *options(ceph))
    with mounted(node, properties=["alluxio.fuse.user.group.translation.enabled=true"]) as place:
        top = place.point / "ceph"
        assert (top / "old").read_text() == "old"
        assert ((top / "old").stat().st_uid, (top / "old").stat().st_gid) == (1234, 2345)
        (top / "new/sub").mkdir(parents=True)
        (top / "new/sub/a").write_bytes(b"a" * 5_000_000)
        (top / "new/link").symlink_to("sub/a")
        (top / "new").rename(top / "moved")
        wait_until(lambda: (here / "moved/sub/a").exists(), "the file is persisted")
        assert (here / "moved/sub/a").read_bytes() == b"a" * 5_000_000
        assert os.readlink(here / "moved/link") == "sub/a"
        (top / "moved/sub/a").chmod(0o640)
        os.utime(top / "moved/sub/a", (1, 1.5))
        assert (here / "moved/sub/a").stat().st_mode & 0o7777 == 0o640
        assert (here / "moved/sub/a").stat().st_mtime == 1.5
        # Out-of-band changes.
        (here / "moved/sub/a").write_text("other")
        (here / "moved/b").write_text("b")
        (here / "moved/open").write_bytes(b"o" * 5_000_000)
        (here / "old").unlink()
        node.alluxio("fs", "ls", "-R", "-f", "/ceph")
        assert (top / "moved/link").read_text() == "other" and (top / "moved/b").read_text() == "b"
        with open(top / "moved/open", "rb") as reader:
            (top / "moved/open").unlink()
            assert reader.read() == b"o" * 5_000_000
        assert sorted(os.listdir(top / "moved")) == ["b", "link", "sub"] and not (top / "old").exists()
        node.alluxio("fs", "rm", "-R", "/ceph/moved")
        assert os.listdir(here) == []


def test_mount_errors_name_the_cause(ceph, master_node):
    _, there = ceph.folder()
    monitors, name, ring = ceph.env["CEPH_MON"], *options(ceph)
    short = "alluxd.underfs.cephfs.timeout=1s"
    key = "alluxio.underfs.cephfs.auth.key=AQBBBBBBBBBBBBAAIJd6tGWF5QzWvEPCUO5R3w=="
    for why, uri, wanted in [
            (f"refuse client.{ceph.env['CEPHFS_ID']}", f"{monitors}{there}", [name, key, short]),
            ("there is no key for Ceph's user client.absent", f"{monitors}{there}",
             ["alluxio.underfs.cephfs.auth.id=absent", short]),
            ("does not answer", "127.0.0.1:1/", [name, ring, short]),
            ("has no directory /absent", f"{monitors}/absent", [name, ring]),
            ("no monitor of Ceph is known", "/", [name, ring])]:
        output = attach(master_node, "/wrong", f"cephfs://{uri}", *wanted, check=False)
        assert why in output and "AQBB" not in output, output


def test_a_hung_cephfs_blocks_neither_cached_reads_nor_other_mounts(ceph, make_node):
    here, there = ceph.folder()
    (here / "cached").write_text("cached")
    (here / "not").write_text("not")
    node = make_node().start()
    (node.ufs / "local").write_text("local")
    attach(node, "/ceph", f"cephfs://{ceph.env['CEPH_MON']}{there}", *options(ceph),
           "alluxd.underfs.cephfs.timeout=500ms")
    assert node.alluxio("fs", "cat", "/ceph/cached").stdout == "cached"
    node.alluxio("fs", "ls", "/ceph")
    for daemon, command in [("osd.0", ["cat", "/ceph/not"]), ("mds.a", ["ls", "-f", "/ceph"])]:
        def output_has(what):
            done = node.alluxio("fs", *SHORT, *command, check=False)
            return what in done.stdout + done.stderr

        with ceph.stopped(daemon):
            wait_until(lambda: output_has("does not answer"), f"the command ends without {daemon}")
            assert node.alluxio("fs", "cat", "/ceph/cached").stdout == "cached"
            assert node.alluxio("fs", "cat", "/local").stdout == "local"
        wait_until(lambda: node.alluxio("fs", *SHORT, *command, check=False).returncode == 0,
                   f"the command succeeds again with {daemon}")


@pytest.mark.parametrize("rights", ["all", "one directory"])
def test_the_mounted_directory_is_replaced(ceph, make_node, rights):
    here, there = ceph.folder()
    (here / "a").write_text("old")
    user = options(ceph) if rights == "all" else options(ceph, **ceph.user_of(there))
    node = make_node({"alluxio.user.file.metadata.sync.interval": "0"}).start()
    attach(node, "/ceph", f"cephfs://{ceph.env['CEPH_MON']}{there}", *user)
    assert node.alluxio("fs", "cat", "/ceph/a").stdout == "old"
    (here / "a").unlink()
    here.rmdir()
    done = node.alluxio("fs", *SHORT, "ls", "-f", "/ceph", check=False)
    assert done.returncode != 0 and f"no directory {there}" in done.stdout + done.stderr
    new = here.with_name(f"{here.name}-new")
    new.mkdir()
    (new / "a").write_text("newer")
    new.rename(here)
    node.alluxio("fs", "ls", "-f", "/ceph")
    assert node.alluxio("fs", "cat", "/ceph/a").stdout == "newer"
