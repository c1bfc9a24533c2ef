"""Changes made directly in the UFS, detected by commands and by active sync."""

import json
import os
import shutil

import pytest

from conftest import Node, wait_until
from masters import Masters
from mounts import mounted, needs_fuse
from test_web import serving

FAILED = 255
SYNCED = "Initial Sync Done"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = Node(tmp_path_factory.mktemp("changes"), {"alluxio.master.ufs.active.sync.interval": "1s"})
    node.start()
    yield node
    node.close()


@pytest.fixture
def fs(node):
    def run(*arguments, code=0):
        out = node.alluxio("fs", *arguments, check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return out.stdout
    return run


@pytest.fixture
def store(node, request):
    """A new UFS directory with the files a, b and sub/c, all loaded into the namespace."""
    top = node.ufs / request.node.name.partition("[")[0]
    (top / "sub").mkdir(parents=True)
    for name in ("a", "b", "sub/c"):
        (top / name).write_text(name)
    node.alluxio("fs", "loadMetadata", "-R", f"/{top.name}")
    return top


def names(fs, path):
    return [line.split()[-1] for line in fs("ls", "-R", path).splitlines()]


def test_check_consistency_finds_and_repairs_what_differs(fs, store):
    path = f"/{store.name}"
    assert fs("checkConsistency", path) == f"{path} is consistent with the under storage system.\n"
    (store / "a").write_text("changed")
    (store / "b").unlink()
    (store / "new").write_text("new")
    (store / "sub/c").chmod(0o600)
    differ = [f"{path}/{name}" for name in ("a", "b", "new", "sub/c")]
    found = "".join(f"{each}\n" for each in differ)
    for _ in range(2):  # the check changes nothing
        assert fs("checkConsistency", path) == f"The following files are inconsistent:\n{found}"
    lines = fs("checkConsistency", "-r", "-t", "2", path).splitlines()
    assert lines[0] == f"{path} has: 4 inconsistent files. Repairing with 2 threads."
    assert sorted(lines[1:]) == sorted([""] * 4 + [f"repairing path: {each}" for each in differ] +
                                      [f"{each} repaired" for each in differ])
    assert names(fs, path) == [f"{path}/{name}" for name in ("a", "new", "sub", "sub/c")]
    assert fs("cat", f"{path}/a") == "changed"
    shutil.rmtree(store / "sub")
    assert fs("checkConsistency", path).splitlines()[1:] == [f"{path}/sub", f"{path}/sub/c"]
    for options, repaired in ([], False), (["-r"], True):
        assert list(map(json.loads, fs("checkConsistency", "--json", *options, path).splitlines())) == [
            {"path": f"{path}/{name}", "repaired": repaired} for name in ("sub", "sub/c")]
    assert fs("checkConsistency", "--json", path) == ""
    assert fs("checkConsistency", f"{path}/absent", code=FAILED) == \
        f'Path "{path}/absent" does not exist.\n'


def test_needs_sync_makes_the_next_access_sync(fs, store):
    path = f"/{store.name}"

    def length(name):
        return int(fs("stat", "-f", "%z", f"{path}/{name}"))

    (store / "a").write_text("changed")
    (store / "b").unlink()
    (store / "sub/c").write_text("changed")
    assert length("a") == 1
    assert fs("needsSync", f"{path}/sub/c") == ""
    assert length("sub/c") == 7
    assert length("a") == 1  # not marked
    fs("needsSync", path)
    assert length("a") == 7
    assert names(fs, path) == [f"{path}/{name}" for name in ("a", "sub", "sub/c")]
    (store / "sub/c").write_text("changed again")
    fs("needsSync", f"{path}/sub/c")
    assert " 13 " in fs("ls", "-R", path)  # listing an ancestor also syncs the file


def test_sync_interval_can_be_set_per_path(node, fs, store):
    path, key = f"/{store.name}", "alluxio.user.file.metadata.sync.interval"

    def defaults(*arguments):
        return node.alluxio("fsadmin", "pathConf", *arguments).stdout

    def length(name, *options):
        return int(fs("stat", *options, "-f", "%z", f"{path}/{name}"))

    defaults("add", "--property", f"{key}=0", "--property", "alluxio.user.file.readtype.default=NO_CACHE",
             f"{path}/sub")
    defaults("add", "--property", f"{key}=1h", path)
    assert defaults("list") == f"{path}\n{path}/sub\n"
    assert defaults("show", path) == f"{key}=1h\n"
    assert defaults("show", f"{path}/sub/c") == ""
    assert defaults("show", "--all", f"{path}/sub/c") == \
        f"{key}=0\nalluxio.user.file.readtype.default=NO_CACHE\n"
    (store / "a").write_text("changed")
    (store / "sub/c").write_text("changed")
    wait_until(lambda: length("sub/c") == 7, "the longest prefix applies")
    assert length("a") == 1
    defaults("remove", "-R", "--keys", key, path)
    assert defaults("list") == f"{path}/sub\n"
    defaults("remove", f"{path}/sub")
    assert defaults("list") == ""
    refused = node.alluxio("fsadmin", "pathConf", "add", "--property", f"{key}=soon", path, check=False)
    assert refused.returncode == FAILED and f"soon is not a valid value of {key}" in refused.stdout


def test_sync_points_are_started_listed_and_stopped(fs, store):
    path = f"/{store.name}"
    assert fs("stopSync", path, code=FAILED) == f"{path} is not a sync point\n"
    assert fs("startSync", path) == (
        f"Starting a full sync of '{path}'. You can check the status of the sync using getSyncPathList "
        f"cmd\nStarted automatic syncing of '{path}'.\n")
    for covered in (path, f"{path}/sub"):
        assert f"URI {covered} is already a sync point" in fs("startSync", covered, code=FAILED)
    wait_until(lambda: f"{path}\t{SYNCED}\n" in fs("getSyncPathList"), "the point is synced")
    assert fs("stopSync", path) == f"Stopped automatic syncing of '{path}'.\n"
    assert fs("getSyncPathList") == "The following paths are under active sync\n"


def tree_of(top):
    """Map each path below a directory to its content, or to None for a directory."""
    found = {}
    for folder, folders, files in os.walk(top):
        found.update({os.path.relpath(os.path.join(folder, name), top): None for name in folders})
        for name in files:
            path = os.path.join(folder, name)
            with open(path, "rb") as file:
                found[os.path.relpath(path, top)] = file.read()
    return found


def trees_match(mounted_top, store):
    try:
        return tree_of(mounted_top) == tree_of(store)
    except OSError:  # the tree is changing
        return False


@needs_fuse
def test_mount_shows_external_changes_in_a_local_ufs(node, fs, store):
    fs("startSync", f"/{store.name}")
    with mounted(node) as mount:
        top = mount.point / store.name
        wait_until(lambda: SYNCED in fs("getSyncPathList"), "the point is synced")
        assert trees_match(top, store)

        def wait_visible(what):
            wait_until(lambda: trees_match(top, store), what)

        (store / "a").write_text("changed")
        wait_visible("a changed file")
        (store / "new").write_text("new")
        (store / "b").rename(store / "sub/b")
        wait_visible("a new file and a renamed one")
        (store / "sub").rename(store / "moved")
        (store / "moved/c").write_text("after the directory has moved")
        wait_visible("a renamed directory")
        (store / "x/y/z").mkdir(parents=True)
        (store / "x/y/z/f").write_text("deep")
        wait_visible("a new tree")
        (store / "x/y/z/f").write_text("deep, and changed")
        for number in range(300):
            (store / f"x/many{number}").write_text(str(number))
        wait_visible("many new files")
        shutil.rmtree(store / "x")
        (store / "moved/c").unlink()
        wait_visible("a removed tree and file")
    fs("stopSync", f"/{store.name}")


def test_ufs_without_change_notifications_is_polled(node, fs, tmp_path):
    (tmp_path / "d").mkdir()
    (tmp_path / "d/f").write_text("1")
    with serving(tmp_path) as (url, _):
        fs("mount", "/web", url)
        fs("startSync", "/web")
        wait_until(lambda: names(fs, "/web") == ["/web/d", "/web/d/f"], "the tree is loaded")
        (tmp_path / "d/g").write_text("2")
        (tmp_path / "d/f").unlink()
        wait_until(lambda: names(fs, "/web") == ["/web/d", "/web/d/g"], "the changes are synced")
    # No file disappears while the server is down.
    wait_until(lambda: "event=active_sync_failed" in node.master.text(), "the sync fails")
    assert names(fs, "/web") == ["/web/d", "/web/d/g"]
    fs("unmount", "/web")
    assert "/web" not in fs("getSyncPathList")


def test_unavailable_local_ufs_loses_no_metadata(node, fs, tmp_path):
    store, away = tmp_path / "store", tmp_path / "away"
    (store / "d").mkdir(parents=True)
    (store / "d/f").write_text("1")
    fs("mount", "/away", str(store))
    fs("startSync", "/away")
    wait_until(lambda: names(fs, "/away") == ["/away/d", "/away/d/f"], "the tree is loaded")
    store.rename(away)
    wait_until(lambda: f"{store} is not there" in node.master.text(), "the sync fails")
    assert names(fs, "/away") == ["/away/d", "/away/d/f"]
    (away / "d/g").write_text("2")
    away.rename(store)
    wait_until(lambda: names(fs, "/away") == ["/away/d", "/away/d/f", "/away/d/g"], "it is back")
    fs("unmount", "/away")


@pytest.mark.slow
def test_active_sync_continues_after_failover(make_node):
    masters = Masters(make_node)
    masters.start(worker=False)
    node = masters.node
    (node.ufs / "d").mkdir()
    (node.ufs / "d/old").write_text("1")
    node.alluxio("fs", "startSync", "/d")

    def listed():
        return [line.split()[-1] for line in node.alluxio("fs", "ls", "/d").stdout.splitlines()]

    wait_until(lambda: SYNCED in node.alluxio("fs", "getSyncPathList").stdout, "the point is synced")
    masters.leader().master.kill()
    (node.ufs / "d/old").unlink()
    (node.ufs / "d/new").write_text("1")
    masters.wait_for_leader()
    wait_until(lambda: listed() == ["/d/new"], "the new leader has synced")
    (node.ufs / "d/newer").write_text("1")
    wait_until(lambda: listed() == ["/d/new", "/d/newer"], "syncing continues")
