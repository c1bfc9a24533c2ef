"""The bare mount point: nothing can be created in it while the mount is absent."""

import errno
import os
import subprocess

import pytest

from mounts import Mount, is_mounted, mounted, needs_fuse

pytestmark = needs_fuse


@pytest.fixture
def node(master_node):
    probe = master_node.directory / "probe"
    probe.mkdir()
    if subprocess.run(["sh", "-c", 'chattr +i "$0" && chattr -i "$0"', probe]).returncode != 0:
        pytest.skip("needs CAP_LINUX_IMMUTABLE and a file system with that attribute")
    return master_node


def assert_protected(point):
    for create in (lambda: os.makedirs(point / "ckpt", exist_ok=True), (point / "file").touch):
        with pytest.raises(OSError) as failed:
            create()
        assert failed.value.errno == errno.EPERM


def test_nothing_is_created_under_an_absent_mount(node):
    with mounted(node, protect=True) as mount:
        assert mount.daemon.stop() == 0 and not is_mounted(mount.point)
        assert_protected(mount.point)
        mount.start().daemon.kill()
        subprocess.run(["umount", "-l", mount.point], check=True)
        assert_protected(mount.point)
        failed = node.run("alluxio-fuse", "mount", "-n", str(mount.point), "/absent", check=False)
        assert failed.returncode != 0
        assert_protected(mount.point)
        (mount.start().point / "ckpt").mkdir()
        node.run("alluxio-fuse", "umount", str(mount.point))
        mount.point.rmdir()


def test_umount_releases_the_point_of_a_stopped_mount(node):
    with mounted(node, protect=True) as mount:
        mount.daemon.stop()
        assert "no longer immutable" in node.run("alluxio-fuse", "umount", str(mount.point)).stdout
        failed = node.run("alluxio-fuse", "mount", "-n", str(mount.point), "/absent", check=False)
        assert failed.returncode != 0  # a failed mount leaves the mount point unchanged
        mount.point.rmdir()


def test_nonempty_hides_stray_files_with_a_warning(node):
    (node.directory / "mnt/stray").mkdir(parents=True)
    with mounted(node, options=["nonempty"]) as mount:
        assert os.listdir(mount.point) == []
        assert "event=mount_point_not_empty" in mount.daemon.text()
    assert os.listdir(mount.point) == ["stray"]


def test_a_mount_point_that_cannot_be_protected_is_logged(node):
    mount = Mount(node, protect=True)
    subprocess.run(["mount", "-t", "ramfs", "ramfs", mount.point], check=True)
    try:
        mount.point /= "mnt"
        mount.point.mkdir()
        assert "has no immutable attribute" in mount.start().daemon.text()
    finally:
        mount.close()
        subprocess.run(["umount", "-l", node.directory / "mnt"], check=True)
