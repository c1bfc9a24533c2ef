"""Out-of-band UFS changes that conflict with changes or unpersisted files in the namespace. Both
sides must converge. tests/checker/model found these cases."""

import shutil

import pytest

from conftest import iterations
from master_calls import ALWAYS_SYNC, MUST_CACHE, common, create, node, put, root  # noqa: F401

ALWAYS = common(syncIntervalMs=ALWAYS_SYNC)


def paths(root, path="/", **options):
    return [info.path for info in root.list(path, commonOptions=ALWAYS, **options)]


@pytest.mark.parametrize("change", ["renamed", "chmod"])
def test_a_metadata_change_does_not_hide_a_ufs_change(node, root, change):  # noqa: F811
    put(node, "/f", "old")
    root.status("/f")
    put(node, "/f", "newer")
    if change == "renamed":
        root.fs("Rename", path="/f", dstPath="/g")
    else:
        root.fs("SetAttribute", path="/f", options={"mode": {"ownerBits": 7, "groupBits": 1, "otherBits": 1}})
    path = "/g" if change == "renamed" else "/f"
    assert root.status(path, commonOptions=ALWAYS).length == 5


@pytest.mark.parametrize("recursive", [False, True])
def test_a_directory_removed_in_the_ufs_keeps_only_unpersisted_files(node, root, recursive):  # noqa: F811
    for path in ("/d/saved", "/d/deep/saved", "/d/deep/er/saved", "/d/gone/saved"):
        put(node, path)
    root.list("/", recursive=True)
    create(root, "/d/deep/mine", 0, writeType=MUST_CACHE)
    shutil.rmtree(node.ufs / "d")
    assert paths(root, recursive=recursive)[-1] == ("/d/deep/mine" if recursive else "/d")
    assert [info.path for info in root.list("/", recursive=True)][-3:] == ["/d", "/d/deep", "/d/deep/mine"]
    assert not root.status("/d/deep").persisted
    root.fs("Remove", path="/d/deep/mine")
    put(node, "/d/deep/theirs")
    assert paths(root, recursive=True)[-3:] == ["/d", "/d/deep", "/d/deep/theirs"]


@pytest.mark.slow
def test_a_large_directory_removed_in_the_ufs_disappears(node, root):  # noqa: F811
    (node.ufs / "large").mkdir()
    for number in range(iterations(12000)):
        (node.ufs / "large" / str(number)).touch()
    assert len(paths(root, "/large")) == iterations(12000)
    shutil.rmtree(node.ufs / "large")
    assert "/large" not in paths(root)


@pytest.mark.parametrize("ours", ["file", "directory"])
def test_remove_keeps_a_ufs_entry_whose_type_has_changed(node, root, ours):  # noqa: F811
    path = node.ufs / "x"
    if ours == "file":
        put(node, "/x")
        root.status("/x")
        path.unlink()
        path.mkdir()
    else:
        path.mkdir()
        root.status("/x")
        path.rmdir()
        put(node, "/x")
    root.fs("Remove", path="/x", options={"recursive": True})
    assert path.is_dir() == (ours == "file") and path.exists()
    assert root.status("/x", commonOptions=ALWAYS).folder == (ours == "file")
