"""What others change in a store: found by commands, and by masters that keep directories as their stores
have them (active sync)."""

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
    """A directory of the store that no test had before, with a, b and sub/c, all known to the namespace."""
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
    for _ in range(2):  # it changes nothing
        assert fs("checkConsistency", path) == f"The following files are inconsistent:\n{found}"
    said = fs("checkConsistency", "-r", "-t", "2", path).splitlines()
    assert said[0] == f"{path} has: 4 inconsistent files. Repairing with 2 threads."
    assert sorted(said[1:]) == sorted([""] * 4 + [f"repairing path: {each}" for each in differ] +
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


def test_needs_sync_has_the_next_access_compare(fs, store):
    path = f"/{store.name}"

    def length(name):
        return int(fs("stat", "-f", "%z", f"{path}/{name}"))

    (store / "a").write_text("changed")
    (store / "b").unlink()
    (store / "sub/c").write_text("changed")
    assert length("a") == 1
    assert fs("needsSync", f"{path}/sub/c") == ""
    assert length("sub/c") == 7
    assert length("a") == 1  # nobody marked that
    fs("needsSync", path)
    assert length("a") == 7
    assert names(fs, path) == [f"{path}/{name}" for name in ("a", "sub", "sub/c")]
    (store / "sub/c").write_text("changed again")
    fs("needsSync", f"{path}/sub/c")
    assert " 13 " in fs("ls", "-R", path)  # listing what is above looks, too


def test_a_path_has_a_sync_interval_of_its_own(node, fs, store):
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
    wait_until(lambda: length("sub/c") == 7, "the nearest path counts")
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
    """All below a directory: the content of files, None for directories."""
    found = {}
    for folder, folders, files in os.walk(top):
        found.update({os.path.relpath(os.path.join(folder, name), top): None for name in folders})
        for name in files:
            path = os.path.join(folder, name)
            with open(path, "rb") as file:
                found[os.path.relpath(path, top)] = file.read()
    return found


def same(mounted_top, store):
    try:
        return tree_of(mounted_top) == tree_of(store)
    except OSError:  # it changes just now
        return False


@needs_fuse
def test_a_mount_shows_what_others_change_in_a_local_store(node, fs, store):
    fs("startSync", f"/{store.name}")
    with mounted(node) as mount:
        top = mount.point / store.name
        wait_until(lambda: SYNCED in fs("getSyncPathList"), "the point is synced")
        assert same(top, store)

        def shown(what):
            wait_until(lambda: same(top, store), what)

        (store / "a").write_text("changed")
        shown("a changed file")
        (store / "new").write_text("new")
        (store / "b").rename(store / "sub/b")
        shown("a new file and a renamed one")
        (store / "sub").rename(store / "moved")
        (store / "moved/c").write_text("after the directory has moved")
        shown("a renamed directory")
        (store / "x/y/z").mkdir(parents=True)
        (store / "x/y/z/f").write_text("deep")
        shown("a new tree")
        (store / "x/y/z/f").write_text("deep, and changed")
        for number in range(300):
            (store / f"x/many{number}").write_text(str(number))
        shown("many new files")
        shutil.rmtree(store / "x")
        (store / "moved/c").unlink()
        shown("a removed tree and file")
    fs("stopSync", f"/{store.name}")


def test_a_store_that_tells_nothing_is_compared_again_and_again(node, fs, tmp_path):
    (tmp_path / "d").mkdir()
    (tmp_path / "d/f").write_text("1")
    with serving(tmp_path) as (url, _):
        fs("mount", "/web", url)
        fs("startSync", "/web")
        wait_until(lambda: names(fs, "/web") == ["/web/d", "/web/d/f"], "all is known")
        (tmp_path / "d/g").write_text("2")
        (tmp_path / "d/f").unlink()
        wait_until(lambda: names(fs, "/web") == ["/web/d", "/web/d/g"], "what changed is known")
    # Without its server nothing is gone.
    wait_until(lambda: "event=active_sync_failed" in node.master.text(), "the store is missed")
    assert names(fs, "/web") == ["/web/d", "/web/d/g"]
    fs("unmount", "/web")
    assert "/web" not in fs("getSyncPathList")


def test_a_local_store_that_is_away_loses_nothing(node, fs, tmp_path):
    store, away = tmp_path / "store", tmp_path / "away"
    (store / "d").mkdir(parents=True)
    (store / "d/f").write_text("1")
    fs("mount", "/away", str(store))
    fs("startSync", "/away")
    wait_until(lambda: names(fs, "/away") == ["/away/d", "/away/d/f"], "all is known")
    store.rename(away)
    wait_until(lambda: f"{store} is not there" in node.master.text(), "the store is missed")
    assert names(fs, "/away") == ["/away/d", "/away/d/f"]
    (away / "d/g").write_text("2")
    away.rename(store)
    wait_until(lambda: names(fs, "/away") == ["/away/d", "/away/d/f", "/away/d/g"], "it is back")
    fs("unmount", "/away")


def test_another_leader_goes_on(make_node):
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
    wait_until(lambda: listed() == ["/d/new"], "the next leader has compared")
    (node.ufs / "d/newer").write_text("1")
    wait_until(lambda: listed() == ["/d/new", "/d/newer"], "it goes on")
