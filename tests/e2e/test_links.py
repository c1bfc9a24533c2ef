"""Symbolic links on a mount, in the UFS, in the namespace, and for clients without link support."""

import errno
import os
import shutil
import stat
import subprocess

import grpc
import pytest

from conftest import WRITE_TYPES, wait_until
from mounts import mounted, needs_fuse
from master_calls import fails
from wire import Channel

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]


def tree(top):
    """Return {path: (mode, mtime, content)} for everything below `top`, without following links."""
    found = {}
    for folder, folders, files in os.walk(top):
        for path in (os.path.join(folder, name) for name in folders + files):
            status = os.lstat(path)
            content = None
            if stat.S_ISLNK(status.st_mode):
                content = os.readlink(path)
            elif stat.S_ISREG(status.st_mode):
                with open(path, "rb") as file:
                    content = file.read()
            found[os.path.relpath(path, top)] = (status.st_mode, int(status.st_mtime), content)
    return found


def test_removing_a_tree_keeps_the_targets_of_its_links(node, mount):
    outside = node.directory / "outside"
    inside = node.ufs / "shared"
    for folder in (outside, inside):
        folder.mkdir()
        (folder / "a.jpg").write_text("pic")
    for name in ("by_mount", "by_command"):
        (node.ufs / name / "bin").mkdir(parents=True)
        (node.ufs / name / "inside").symlink_to("../shared")
        (node.ufs / name / "outside").symlink_to(outside)
        (node.ufs / name / "file").symlink_to("../shared/a.jpg")
        (node.ufs / name / "bin" / "X11").symlink_to(".")  # every Debian system has this link
    shutil.rmtree(mount.point / "by_mount")
    assert "/by_command/bin/X11 -> ." in node.alluxio("fs", "ls", "-R", "/by_command").stdout
    for command in (["du", "/by_command"], ["count", "/by_command"], ["load", "/by_command"],
                    ["chmod", "-R", "755", "/by_command"], ["free", "/by_command"],
                    ["cp", "-R", "/by_command", "/copied"],
                    ["copyFromLocal", str(node.ufs / "by_command"), "/brought"], ["rm", "-R", "/by_command"]):
        node.alluxio("fs", *command)
    for name in ("copied", "brought"):
        assert os.readlink(mount.point / name / "inside") == "../shared"
        assert os.readlink(mount.point / name / "bin" / "X11") == "."
    assert sorted(path.name for path in node.ufs.iterdir() if "." not in path.name) == ["brought", "copied", "shared"]
    for folder in (outside, inside):
        assert (folder / "a.jpg").read_text() == "pic"


@pytest.mark.parametrize("write_type", WRITE_TYPES)
def test_a_link_is_made_read_renamed_and_removed(node, write_type):
    longest = "x/" * 2047 + "y"
    with mounted(node, properties=[f"alluxio.user.file.writetype.default={write_type}"]) as mount:
        top = mount.point / "d" / "e"
        top.mkdir(parents=True)
        (top / "f").write_text("text")
        (top / "l").symlink_to("f")
        (top / "up").symlink_to("../e")
        (top / "long").symlink_to(longest)
        assert (top / "l").read_text() == (top / "up" / "up" / "l").read_text() == "text"
        assert os.readlink(top / "long") == longest and os.lstat(top / "long").st_size == 4095
        assert {entry.name: entry.is_symlink() for entry in os.scandir(top)} == {
            "f": False, "l": True, "up": True, "long": True}
        for call, error in ((lambda: os.symlink("x", top / "l"), errno.EEXIST),
                            (lambda: os.symlink("", top / "n"), errno.ENOENT),
                            (lambda: os.symlink("x" * 4096, top / "n"), errno.ENAMETOOLONG),
                            (lambda: os.symlink("x", top / "f" / "n"), errno.ENOTDIR),
                            (lambda: os.readlink(top / "f"), errno.EINVAL),
                            (lambda: os.rmdir(top / "up"), errno.ENOTDIR),
                            (lambda: os.link(top / "f", top / "n"), errno.EPERM),
                            (lambda: os.mkfifo(top / "n"), errno.EPERM)):
            with pytest.raises(OSError) as caught:
                call()
            assert caught.value.errno == error
        (top / "l").rename(top / "g")
        os.utime(top / "g", (1000, 1000), follow_symlinks=False)
        os.lchown(top / "g", 0, 0)
        assert os.lstat(top / "g").st_mtime == 1000 < os.stat(top / "g").st_mtime
        (top / "up").unlink()
        if write_type == "ASYNC_THROUGH":
            wait_until((node.ufs / "d" / "e" / "g").is_symlink, "the link is persisted")
        if write_type != "MUST_CACHE":
            stored = node.ufs / "d" / "e"
            assert os.readlink(stored / "g") == "f" and os.lstat(stored / "g").st_mtime == 1000
            assert not (stored / "up").is_symlink()
            if write_type != "ASYNC_THROUGH":
                assert os.readlink(stored / "long") == longest
        (top / "g").write_text("longer text")  # writes to the target
        assert (top / "g").is_symlink() and (top / "f").read_text() == "longer text"
        if write_type == "MUST_CACHE":  # links are persisted on demand, like files
            node.alluxio("fs", "persist", "/d")
            assert os.readlink(node.ufs / "d" / "e" / "g") == "f"


def test_another_mount_sees_a_replaced_link_at_once(node, mount):
    """As when `ln -sfn` switches to a new version of a data set."""
    with mounted(node, point="other") as other:
        here, there = mount.point / "now", other.point / "now"
        aside = mount.point / "aside"

        for name in ("v1", "v2"):
            (mount.point / name).write_text(name)
        for name in ("v1", "v2", "v1"):
            aside.symlink_to(name)
            aside.replace(here)
            assert there.read_text() == name and os.readlink(there) == name
        for _ in range(2):
            aside.write_text("a file")
            aside.replace(here)
            assert there.read_text() == "a file" and not there.is_symlink()
            aside.symlink_to("v2")
            aside.replace(here)
            assert there.read_text() == "v2" and there.is_symlink()
            here.unlink()
            here.mkdir()
            (here / "f").write_text("in a directory")
            assert (there / "f").read_text() == "in a directory" and not there.is_symlink()
            shutil.rmtree(here)
            here.symlink_to("v1")
            assert os.readlink(there) == "v1" and there.read_text() == "v1"


@pytest.mark.slow
def test_trees_with_links_are_copied_as_they_are(node, mount):
    source = node.directory / "source"
    (source / "lib" / "node_modules" / ".bin").mkdir(parents=True)
    (source / "lib" / "node_modules" / "tool").mkdir()
    (source / "lib" / "node_modules" / "tool" / "cli.js").write_text("run")
    (source / "lib" / "node_modules" / ".bin" / "tool").symlink_to("../tool/cli.js")
    (source / "lib64").symlink_to("lib")
    (source / "dead").symlink_to("/no/where")
    for path in source.rglob("*"):
        os.utime(path, (1600000000, 1600000000), follow_symlinks=False)
    commands = {"cp": f"cp -a {source} cp", "tar": f"mkdir tar && tar -C {source} -c . | tar -C tar -x"}
    if shutil.which("rsync") is not None:
        commands["rsync"] = f"rsync -a {source}/ rsync/"
    for name, command in commands.items():
        subprocess.run(command, shell=True, check=True, cwd=mount.point)
        assert tree(mount.point / name) == tree(source)
        assert (mount.point / name / "lib64" / "node_modules" / ".bin" / "tool").read_text() == "run"
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@b", "-c", "safe.directory=*"]
    subprocess.run([*git, "init", "-q", str(source)], check=True)
    subprocess.run([*git, "-C", str(source), "add", "."], check=True)
    subprocess.run([*git, "-C", str(source), "commit", "-qm", "all"], check=True)
    subprocess.run([*git, "clone", "-q", str(source), str(mount.point / "git")], check=True)
    assert os.readlink(mount.point / "git" / "lib64") == "lib"
    assert not subprocess.run([*git, "-C", str(mount.point / "git"), "status", "--short"], check=True,
                              capture_output=True).stdout


def test_metadata_sync_follows_a_change_of_file_type(node):
    name, there = node.ufs / "x", node.ufs / "there"
    there.mkdir()
    (there / "f").write_text("behind")
    sync = ["alluxio.user.file.metadata.sync.interval=0"]
    with mounted(node, options=["attr_timeout=0", "entry_timeout=0"], properties=sync) as mount:
        seen = mount.point / "x"
        for target in ("there", "elsewhere"):
            name.symlink_to(target)
            assert os.readlink(seen) == target
            name.unlink()
            name.write_text("file")
            assert not seen.is_symlink() and seen.read_text() == "file"
            name.unlink()
            name.mkdir()
            (name / "g").write_text("")
            assert not seen.is_symlink() and os.listdir(seen) == ["g"]
            shutil.rmtree(name)
        name.symlink_to("there")
        assert os.listdir(seen) == ["f"]


@pytest.mark.slow
def test_links_survive_restarts_a_new_metastore_and_a_restore(node):
    with mounted(node) as mount:
        (mount.point / "d").mkdir()
        (mount.point / "d" / "l").symlink_to("../somewhere else")
    for metastore in ("ROCKS", "HEAP"):
        node.master.kill()
        node.properties["alluxio.master.metastore"] = metastore
        node.write_conf()
        node.start_master()
        assert "/d/l -> ../somewhere else" in node.alluxio("fs", "ls", "/d").stdout
    node.alluxio("fsadmin", "backup", str(node.work), "--local")
    (backup,) = node.work.glob("alluxio-backup-*")
    node.master.kill()
    node.format_master()
    node.start_master("-i", str(backup))
    assert "/d/l -> ../somewhere else" in node.alluxio("fs", "ls", "/d").stdout


def test_clients_without_link_support_see_the_targets(make_node):
    """Alluxio's own clients send none of our protocol extensions."""
    node = make_node({"alluxio.master.ttl.checker.interval": "100ms"}).start()
    proj, data = node.ufs / "proj", node.ufs / "data"
    (proj / "bin").mkdir(parents=True)
    data.mkdir()
    (data / "a").write_text("text")
    for name, target in {"set": "../data", "a": "set/a", "stored": data / "a", "out": "/etc/hostname",
                         "dead": "nowhere", "bin/X11": ".", "bin/up": ".."}.items():
        (proj / name).symlink_to(target)
    root = Channel(node.master_address)
    listed = {info.name: info for info in root.list("/proj")}
    assert {name: "folder" if info.folder else info.length for name, info in listed.items()} == {
        "a": 4, "bin": "folder", "out": len("/etc/hostname"), "set": "folder", "stored": 4}
    assert listed["a"].path == "/proj/a" and listed["a"].ufsPath == str(data / "a")
    assert [info.path for info in root.list("/proj/set")] == ["/proj/set/a"]
    assert root.list("/proj/bin") == []  # both links point to an ancestor and would loop
    assert [info.path for info in root.list("/proj", recursive=True)] == [
        "/proj/a", "/proj/bin", "/proj/out", "/proj/set", "/proj/stored"]
    assert root.status("/proj/set/a").fileId == root.status("/data/a").fileId
    assert root.status("/proj/bin/X11/X11/up/a").path == "/proj/bin/X11/X11/up/a"
    assert "/etc/hostname" in fails(grpc.StatusCode.NOT_FOUND, root.status, "/proj/out")
    assert "/proj/dead" in fails(grpc.StatusCode.NOT_FOUND, root.status, "/proj/dead")
    root.fs("CreateDirectory", path="/proj/set/new", options={"writeType": 3})
    assert (data / "new").is_dir()
    # The link expires, not its target.
    root.fs("SetAttribute", path="/proj/a", options={"commonOptions": {"ttl": 0}})
    wait_until(lambda: not (proj / "a").is_symlink(), "the link has expired")
    root.fs("Rename", path="/proj/set/new", dstPath="/proj/stored2")
    assert (proj / "stored2").is_dir()
    root.fs("Remove", path="/proj/set", options={"recursive": True})
    assert (data / "a").read_text() == "text" and not (proj / "set").is_symlink()
    root.close()
