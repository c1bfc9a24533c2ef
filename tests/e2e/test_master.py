"""The master alone, through gRPC: the namespace, attributes, permissions, workers and blocks."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

import pytest

from conftest import iterations
from master_calls import (ALREADY_EXISTS, ALWAYS_SYNC, ASYNC_THROUGH, CACHE_THROUGH,
                          FAILED_PRECONDITION, FakeWorker, INVALID_ARGUMENT, MUST_CACHE, NOT_FOUND,
                          PERMISSION_DENIED, UNKNOWN, common, create, fails, mode, names, operation,
                          put)
from master_calls import alice, node, root  # noqa: F401
from wire import Channel, common_pb2, file_system_master_pb2 as fs_pb2, meta_master_pb2


# --- Namespace ---

def test_the_root_is_a_persisted_mount_point(root):
    info = root.status("/")
    assert (info.name, info.path, info.folder, info.completed) == ("", "/", True, True)
    assert info.mountPoint and info.persisted and info.persistenceState == "PERSISTED"
    assert info.mountId == 1 and info.fileId > 0


def test_a_created_file_has_what_clients_need(node, root):
    before_ms = int(time.time() * 1000) - 1000
    made = create(root, "/d/f", mode=mode(0o640), blockSizeBytes=1024, writeType=MUST_CACHE)
    info = root.status("/d/f")
    assert made.fileId == info.fileId and info.fileId & 0xFFFFFF == 0xFFFFFF
    assert (info.name, info.path, info.mode) == ("f", "/d/f", 0o640)
    assert not info.folder and not info.completed and not info.persisted
    assert info.ufsPath == f"{node.ufs}/d/f" and info.mountId == 1
    assert info.blockSizeBytes == 1024 and info.length == 0
    assert info.persistenceState == "NOT_PERSISTED"
    assert info.owner == os.environ.get("USER", "root") and info.group
    assert (info.ttl, info.replicationMax, info.replicationMin) == (-1, -1, 0)
    assert info.ttlAction == fs_pb2._TTLACTION.values_by_name["FREE"].number \
        if hasattr(fs_pb2, "_TTLACTION") else info.ttlAction == 1
    assert info.creationTimeMs >= before_ms and info.lastModificationTimeMs >= before_ms
    parent = root.status("/d")
    assert parent.folder and parent.length == 1 and parent.blockSizeBytes == 0
    assert parent.mode == 0o755 and parent.persistenceState == "NOT_PERSISTED"
    assert (parent.inAlluxioPercentage, parent.replicationMax) == (0, 0)


def test_an_absent_path_is_not_found_with_alluxios_message(root):
    assert fails(NOT_FOUND, root.status, "/nope") == 'Path "/nope" does not exist.'
    assert not root.fs("Exists", path="/nope").exists
    assert fails(NOT_FOUND, root.list, "/nope") == 'Path "/nope" does not exist.'


def test_relative_and_dotted_paths_are_invalid(root):
    for path in ("relative", "", "/a/../b", "/a/./b"):
        fails(INVALID_ARGUMENT, root.status, path)


def test_an_alluxio_uri_is_accepted_as_a_path(node, root):
    create(root, "/u", 0)
    assert root.status(f"alluxio://{node.master_address}/u").path == "/u"


def test_creating_an_existing_path_fails_with_alluxios_message(root):
    create(root, "/f", 0)
    root.fs("CreateDirectory", path="/d")
    assert fails(ALREADY_EXISTS, create, root, "/f") == (
        "/f already exists. If you want to overwrite the file, you need to specify the overwrite "
        "option.")
    assert fails(ALREADY_EXISTS, create, root, "/d", overwrite=True) == (
        "/d already exists. Directories cannot be overwritten with create")
    assert fails(ALREADY_EXISTS, root.fs, "CreateDirectory", path="/d") == (
        "Not allowed to create directory because path already exists: /d")
    fails(ALREADY_EXISTS, create, root, "/")
    root.fs("CreateDirectory", path="/d", options={"allowExists": True, "recursive": True})
    fails(ALREADY_EXISTS, root.fs, "CreateDirectory", path="/f",
          options={"allowExists": True, "recursive": True})


def test_overwrite_replaces_a_file(root):
    first = create(root, "/f", 0)
    second = create(root, "/f", overwrite=True)
    assert second.fileId != first.fileId
    assert not root.status("/f").completed


def test_missing_parents_are_created_only_if_recursive(root):
    fails(NOT_FOUND, create, root, "/a/b/f", recursive=False)
    fails(NOT_FOUND, root.fs, "CreateDirectory", path="/a/b/c")
    create(root, "/a/b/f", 0, recursive=True)
    assert [info.path for info in root.list("/", recursive=True)] == ["/a", "/a/b", "/a/b/f"]
    fails(INVALID_ARGUMENT, create, root, "/a/b/f/g")


def test_a_block_size_below_one_is_invalid(root):
    fails(INVALID_ARGUMENT, create, root, "/f", blockSizeBytes=0)
    fails(INVALID_ARGUMENT, create, root, "/f", blockSizeBytes=-5)


def test_name_length_is_limited_to_255_bytes(root):
    create(root, "/" + "n" * 255, 0)
    assert root.status("/" + "n" * 255).name == "n" * 255
    fails(INVALID_ARGUMENT, create, root, "/" + "n" * 256)
    deep = "/d" * 2000
    root.fs("CreateDirectory", path=deep, options={"recursive": True})
    assert root.status(deep).folder


def test_a_listing_is_sorted_by_name_and_streamed(root):
    root.fs("CreateDirectory", path="/d")
    for name in ("b", "a", "c", "ab", "B"):
        create(root, f"/d/{name}", 0)
    assert names(root.list("/d")) == ["B", "a", "ab", "b", "c"]
    assert names(root.list("/d/a")) == ["a"]
    root.fs("CreateDirectory", path="/e")
    assert root.stream("FileSystemMasterClientService", "ListStatus", path="/e") == []


def test_a_listing_without_mount_info_leaves_it_out(root):
    create(root, "/f", 0)
    (info,) = [one for one in root.list("/", excludeMountInfo=True) if one.name == "f"]
    assert not info.HasField("ufsPath") and not info.HasField("mountId")


def test_a_partial_listing_resumes_where_it_stopped(root):
    for name in ("a", "b", "c", "d"):
        create(root, f"/l/{name}/x", 0)

    def partial(**options):
        return root.fs("ListStatusPartial", path="/l", options=options)
    first = partial(batchSize=2)
    assert names(first.fileInfos) == ["a", "b"] and first.isTruncated and first.fileCount == 4
    rest = partial(offsetId=first.fileInfos[-1].fileId, batchSize=2)
    assert names(rest.fileInfos) == ["c", "d"] and not rest.isTruncated
    assert names(partial(startAfter="b").fileInfos) == ["c", "d"]
    assert names(partial(startAfter="/l/c").fileInfos) == ["d"]
    assert names(partial(offsetCount=3).fileInfos) == ["d"]
    assert names(partial(prefix="b").fileInfos) == ["b"]
    fails(INVALID_ARGUMENT, partial, startAfter="/other")
    fails(NOT_FOUND, partial, offsetId=4711)
    everything = partial(options={"recursive": True})
    assert [info.path for info in everything.fileInfos] == [
        "/l/a", "/l/a/x", "/l/b", "/l/b/x", "/l/c", "/l/c/x", "/l/d", "/l/d/x"]
    assert everything.fileCount == -1
    after = partial(options={"recursive": True}, startAfter="b")
    assert [info.path for info in after.fileInfos] == [
        "/l/b/x", "/l/c", "/l/c/x", "/l/d", "/l/d/x"]
    after = partial(options={"recursive": True}, startAfter="b/x", batchSize=1)
    assert [info.path for info in after.fileInfos] == ["/l/c"]


def test_a_partial_listing_does_not_begin_in_a_private_directory(root, alice):
    create(root, "/home/a/secret", 0)
    create(root, "/home/b/known", 0)
    root.fs("SetAttribute", path="/home/a", options={"mode": mode(0o700)})
    root.fs("SetAttribute", path="/home/b", options={"mode": mode(0o755)})
    for start in ("a", "a/r"):
        found = alice.fs("ListStatusPartial", path="/home", options={
            "options": {"recursive": True}, "startAfter": start})
        assert [info.path for info in found.fileInfos] == ["/home/b", "/home/b/known"]


@pytest.mark.slow
def test_an_ordinary_user_can_remove_a_tree_of_maximum_depth(node, root, alice):
    """The removal visits every directory in the namespace and, if persisted, in the UFS."""
    root.fs("CreateDirectory", path="/t", options={"mode": mode(0o777)})
    for write_type in (MUST_CACHE, CACHE_THROUGH):
        alice.fs("CreateDirectory", path="/t" + "/d" * iterations(2000),
                 options={"recursive": True, "writeType": write_type})
        alice.fs("Remove", path="/t/d", options={"recursive": True})
        assert alice.list("/t") == [] and not (node.ufs / "t/d").exists()


def test_delete_and_its_error_cases(root):
    create(root, "/d/f", 0)
    assert fails(FAILED_PRECONDITION, root.fs, "Remove", path="/d") == (
        "Cannot delete non-empty directory /d because recursive is set to false")
    fails(FAILED_PRECONDITION, root.fs, "Remove", path="/")
    assert fails(INVALID_ARGUMENT, root.fs, "Remove", path="/", options={"recursive": True}) == (
        "Cannot delete the root directory")
    fails(NOT_FOUND, root.fs, "Remove", path="/nope")
    root.fs("Remove", path="/d/f")
    root.fs("Remove", path="/d")
    create(root, "/e/f/g", 0)
    root.fs("Remove", path="/e", options={"recursive": True})
    assert root.list("/") == []


def test_rename_and_its_error_cases(root):
    create(root, "/a/f", 0)
    create(root, "/b/g", 0)
    root.fs("Rename", path="/a/f", dstPath="/b/f")
    assert names(root.list("/b")) == ["f", "g"] and root.list("/a") == []
    fails(NOT_FOUND, root.fs, "Rename", path="/nope", dstPath="/z")
    assert fails(ALREADY_EXISTS, root.fs, "Rename", path="/b/f", dstPath="/b/g") == (
        "Cannot rename because destination already exists. src: /b/f dst: /b/g")
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/b", dstPath="/b/c")
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/", dstPath="/r")
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/b/f", dstPath="/b/g/h")
    fails(NOT_FOUND, root.fs, "Rename", path="/b/f", dstPath="/no/parent")
    root.fs("Rename", path="/b/f", dstPath="/b/f")
    before = root.status("/b/f").fileId
    root.fs("Rename", path="/b", dstPath="/c")
    assert root.status("/c/f").fileId == before
    root.call("PosixService", "RenameReplace", path="/c/f", dst_path="/c/g")
    assert names(root.list("/c")) == ["g"] and root.status("/c/g").fileId == before


def test_a_retried_change_is_applied_once(root):
    options = {"commonOptions": common(operationId=operation())}
    first = root.fs("CreateFile", path="/f", options=options).fileInfo
    again = root.fs("CreateFile", path="/f", options=options).fileInfo
    assert first.fileId == again.fileId
    for name, fields in (("CompleteFile", {"path": "/f"}),
                         ("Rename", {"path": "/f", "dstPath": "/g"}),
                         ("Remove", {"path": "/g"}),
                         ("CreateDirectory", {"path": "/d"})):
        options = {"commonOptions": common(operationId=operation())}
        root.fs(name, options=options, **fields)
        root.fs(name, options=options, **fields)
    assert names(root.list("/")) == ["d"]


def test_a_retried_mkdir_accepts_its_own_directory_in_the_ufs(node, root):
    """The master dies before it has journaled the new directories. Their parent has never been
    listed, and a client looks up one of them before the retry."""
    options = {name: {"writeType": CACHE_THROUGH, "commonOptions": common(operationId=operation())}
               for name in ("new", "seen")}
    above = node.ufs / "d"
    above.mkdir()
    root.status("/d")
    above.rmdir()
    above.touch()  # the UFS fails the first calls, so only their start is recorded
    for name in options:
        fails(NOT_FOUND, root.fs, "CreateDirectory", path=f"/d/{name}", options=options[name])
    above.unlink()
    for name in options:
        (above / name).mkdir(parents=True)
    node.master.kill()
    node.start_master()
    root = Channel(node.master_address)
    root.status("/d/seen")
    for name in options:
        root.fs("CreateDirectory", path=f"/d/{name}", options=options[name])
    fails(ALREADY_EXISTS, root.fs, "CreateDirectory", path="/d/new",
          options={"writeType": CACHE_THROUGH, "commonOptions": common(operationId=operation())})
    root.close()


def test_an_absent_name_does_not_imply_an_absent_parent(node, root):
    """The name is cached as absent, and its directory is not in the namespace. The directory may
    still exist: it may be loading, or have been dropped from the namespace."""
    (node.ufs / "d" / "sub").mkdir(parents=True)
    (node.ufs / "d" / "f").write_bytes(b"x")
    for name in ("moved", "made"):
        fails(NOT_FOUND, root.status, f"/d/sub/{name}")
    root.fs("Remove", path="/d/sub", options={"alluxioOnly": True})
    root.fs("Rename", path="/d/f", dstPath="/d/sub/moved")
    root.fs("Remove", path="/d/sub", options={"alluxioOnly": True, "recursive": True})
    create(root, "/d/sub/made", recursive=False)


def test_a_retried_set_attribute_does_not_undo_a_later_one(node, root):
    put(node, "/f")
    first = {"mode": mode(0o600), "commonOptions": common(operationId=operation())}
    root.fs("SetAttribute", path="/f", options=first)
    root.fs("SetAttribute", path="/f", options={"mode": mode(0o640)})
    root.fs("SetAttribute", path="/f", options=first)
    assert root.status("/f").mode == 0o640
    assert os.stat(node.ufs / "f").st_mode & 0o777 == 0o640
    root.fs("Remove", path="/f")
    root.fs("SetAttribute", path="/f", options=first)


@pytest.mark.slow
def test_a_directory_whose_removal_fails_stays_in_the_ufs(node, root):
    """The removal races with the creation of a child that is not in the UFS."""
    kept = 0
    with ThreadPoolExecutor() as pool:
        for number in range(200):
            (node.ufs / f"d{number}").mkdir()
            root.status(f"/d{number}")
            made = pool.submit(root.fs, "CreateDirectory", path=f"/d{number}/new",
                               options={"writeType": MUST_CACHE})
            try:
                root.fs("Remove", path=f"/d{number}")
            except grpc.RpcError as error:
                assert error.code() == FAILED_PRECONDITION
                assert (node.ufs / f"d{number}").is_dir()
                kept += 1
            made.exception()
    assert kept > 0
    assert len(root.list("/", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))) == kept


def test_files_are_found_by_id(root):
    info = create(root, "/a/f", 0)
    assert root.fs("GetFilePath", fileId=info.fileId).path == "/a/f"
    fails(NOT_FOUND, root.fs, "GetFilePath", fileId=4711)
    assert root.call("FileSystemMasterWorkerService", "GetFileInfo",
                     fileId=info.fileId).fileInfo.path == "/a/f"


# --- Attributes ---

def test_set_attribute_changes_only_the_given_fields(root):
    create(root, "/f", 0, mode=mode(0o644))
    root.fs("SetAttribute", path="/f", options={"mode": mode(0o600)})
    root.fs("SetAttribute", path="/f", options={"group": "staff"})
    root.fs("SetAttribute", path="/f",
            options={"commonOptions": common(ttl=86400000, ttlAction=1)})
    root.fs("SetAttribute", path="/f", options={"replicationMax": 3, "replicationMin": 1})
    root.fs("SetAttribute", path="/f", options={"pinned": True, "pinnedMedia": ["SSD"]})
    info = root.status("/f")
    assert (info.mode, info.group, info.ttl) == (0o600, "staff", 86400000)
    assert (info.replicationMax, info.replicationMin) == (3, 1)
    assert info.pinned and list(info.mediumType) == ["SSD"]
    pinned = root.call("FileSystemMasterWorkerService", "GetPinnedFileIds").pinnedFileIds
    assert list(pinned) == [info.fileId]
    root.fs("SetAttribute", path="/f", options={"pinned": False})
    root.fs("SetAttribute", path="/f", options={"commonOptions": common(ttl=-1)})
    info = root.status("/f")
    assert not info.pinned and info.ttl == -1 and not info.mediumType
    fails(INVALID_ARGUMENT, root.fs, "SetAttribute", path="/f",
          options={"replicationMax": 1, "replicationMin": 2})
    fails(INVALID_ARGUMENT, root.fs, "SetAttribute", path="/f",
          options={"pinned": True, "pinnedMedia": ["TAPE"]})
    fails(NOT_FOUND, root.fs, "SetAttribute", path="/nope", options={"pinned": True})
    assert fails(FAILED_PRECONDITION, root.fs, "SetAttribute", path="/f",
                 options={"owner": "bob", "group": "staff"}) == (
        "Owner bob does not belong to the group staff")


def test_a_recursive_change_applies_to_all_descendants(root):
    for path in ("/d/a", "/d/e/b", "/d/e/f/c"):
        create(root, path, 0)
    root.fs("SetAttribute", path="/d", options={"mode": mode(0o700), "recursive": True})
    assert {info.mode for info in root.list("/d", recursive=True)} == {0o700}
    # Pinning and replication are always recursive; mode and TTL are not.
    root.fs("SetAttribute", path="/d", options={"pinned": True, "replicationMax": 3, "mode": mode(0o750),
                                                "commonOptions": {"ttl": 86400000}})
    info = root.status("/d/e/f/c")
    assert (info.pinned, info.replicationMax, info.mode, info.ttl) == (True, 3, 0o700, -1)
    create(root, "/d/new", 0)
    assert root.status("/d/new").pinned  # inherited
    pinned = root.call("FileSystemMasterWorkerService", "GetPinnedFileIds").pinnedFileIds
    assert len(pinned) == 4
    root.fs("SetAttribute", path="/d", options={"pinned": False})
    assert not any(info.pinned for info in root.list("/d", recursive=True))


def test_workers_learn_what_they_may_evict(root):
    files = {kind: create(root, f"/{kind}", *length, writeType=kind).fileId
             for kind, length in ((MUST_CACHE, [0]), (CACHE_THROUGH, []), (ASYNC_THROUGH, []))}
    asked = [*files.values(), 4711]
    assert list(root.call("PosixService", "FindPersisted", file_ids=asked).file_ids) == [files[CACHE_THROUGH]]


def test_every_xattr_update_strategy(root):
    create(root, "/f", 0, xattr={"a": b"1"})

    def update(strategy, **values):
        options = {"xattr": {key: value.encode() for key, value in values.items()}}
        if strategy is not None:
            options["xattrUpdateStrategy"] = strategy
        root.fs("SetAttribute", path="/f", options=options)
        return {key: value.decode() for key, value in root.status("/f").xattr.items()}
    truncate, union_replace, union_preserve, delete_keys = 1, 2, 3, 4
    assert update(union_replace, b="2") == {"a": "1", "b": "2"}
    assert update(union_preserve, b="3", c="4") == {"a": "1", "b": "2", "c": "4"}
    assert update(union_replace, b="3") == {"a": "1", "b": "3", "c": "4"}
    assert update(delete_keys, a="") == {"b": "3", "c": "4"}
    assert update(truncate, z="9") == {"z": "9"}
    assert update(None, y="8") == {"y": "8"}


def entry(kind, actions, subject="", default=False):
    return fs_pb2.PAclEntry(type=kind, subject=subject, isDefault=default,
                            actions=["rwx".index(letter) for letter in actions])


def test_acls_are_set_shown_and_inherited(root):
    owner, named_user, owning_group, named_group, mask, other = range(6)
    replace, modify, remove, remove_all, remove_default = range(5)
    root.fs("CreateDirectory", path="/d", options={"mode": mode(0o755)})
    root.fs("SetAcl", path="/d", action=modify, entries=[entry(named_user, "rwx", "alice")])
    acl = root.status("/d").acl
    shown = {(one.type, one.subject): sorted(one.actions) for one in acl.entries}
    assert shown == {(named_user, "alice"): [0, 1, 2], (mask, ""): [0, 1, 2]}
    assert acl.mode == 0o755 and not acl.isDefault
    fails(INVALID_ARGUMENT, root.fs, "SetAcl", path="/d", action=remove,
          entries=[entry(mask, "")])
    fails(UNKNOWN, root.fs, "SetAcl", path="/d", action=replace, entries=[entry(owner, "rwx")])
    root.fs("SetAcl", path="/d", action=modify,
            entries=[entry(named_user, "rx", "alice", default=True)])
    default = root.status("/d").defaultAcl
    assert default.isDefault and not default.isDefaultEmpty
    create(root, "/d/f", 0, mode=mode(0o666))
    inherited = {(one.type, one.subject): sorted(one.actions)
                 for one in root.status("/d/f").acl.entries}
    assert inherited[(named_user, "alice")] == [0, 2]
    root.fs("SetAcl", path="/d", action=remove_default)
    assert not root.status("/d").HasField("defaultAcl")
    root.fs("SetAcl", path="/d", action=remove, entries=[entry(named_user, "", "alice")])
    assert not root.status("/d").acl.entries
    root.fs("SetAcl", path="/d", action=replace, entries=[
        entry(owner, "rwx"), entry(owning_group, ""), entry(other, ""),
        entry(named_group, "r", "staff")])
    assert root.status("/d").mode == 0o700
    fails(INVALID_ARGUMENT, root.fs, "SetAcl", path="/d/f", action=modify,
          entries=[entry(named_user, "r", "bob", default=True)])


def test_times_can_be_set(root):
    create(root, "/f", 0)
    root.call("PosixService", "SetTimes", path="/f", modification_time_ms=1000,
              access_time_ms=2000)
    info = root.status("/f")
    assert (info.lastModificationTimeMs, info.lastAccessTimeMs) == (1000, 2000)


# --- Permissions ---

def test_permission_bits_are_enforced(root, alice):
    root.fs("CreateDirectory", path="/open", options={"mode": mode(0o777)})
    root.fs("CreateDirectory", path="/closed", options={"mode": mode(0o700)})
    create(root, "/closed/f", 0)
    create(root, "/open/f", 0, mode=mode(0o644))
    message = fails(PERMISSION_DENIED, alice.status, "/closed/f")
    assert message.startswith("Permission denied: user=alice, access=--x, path=/closed/f: "
                              "failed at closed, inode owner=")
    fails(PERMISSION_DENIED, alice.status, "/closed/unknown")
    fails(PERMISSION_DENIED, alice.list, "/closed")
    fails(PERMISSION_DENIED, create, alice, "/mine")
    fails(PERMISSION_DENIED, alice.fs, "SetAttribute", path="/open/f",
          options={"mode": mode(0o777)})
    fails(PERMISSION_DENIED, alice.fs, "SetAttribute", path="/open/f", options={"pinned": True})
    fails(PERMISSION_DENIED, alice.fs, "SetAttribute", path="/open/f", options={"owner": "alice"})
    fails(PERMISSION_DENIED, alice.fs, "CheckAccess", path="/open/f", options={"bits": 3})
    alice.fs("CheckAccess", path="/open/f", options={"bits": 5})
    alice.status("/open/f", accessMode=5)
    root.fs("SetAttribute", path="/open/f", options={"mode": mode(0o640)})
    assert alice.status("/open/f").length == 0  # stat needs no read permission
    message = fails(PERMISSION_DENIED, alice.status, "/open/f", accessMode=5)
    assert message.startswith("Permission denied: user=alice, access=r--, path=/open/f: ")
    info = create(alice, "/open/mine", 0)
    assert alice.status("/open/mine").owner == "alice" and info.group
    alice.fs("SetAttribute", path="/open/mine", options={"mode": mode(0o600)})
    fails(PERMISSION_DENIED, alice.fs, "SetAttribute", path="/open/mine",
          options={"owner": "bob"})
    alice.fs("Remove", path="/open/f")  # depends only on the directory's permissions


def test_an_acl_grants_access_to_a_named_user(root, alice):
    root.fs("CreateDirectory", path="/d", options={"mode": mode(0o700)})
    fails(PERMISSION_DENIED, alice.list, "/d")
    root.fs("SetAcl", path="/d", action=1, entries=[entry(1, "rx", "alice")])
    assert alice.list("/d") == []
    fails(PERMISSION_DENIED, create, alice, "/d/f")


def test_permissions_can_be_switched_off(make_node):
    node = make_node({"alluxio.security.authorization.permission.enabled": "false"})
    node.format_master()
    node.start_master()
    channel = Channel(node.master_address, "nobody-special")
    create(channel, "/f", 0, mode=mode(0))
    assert channel.status("/f").owner == "nobody-special"
    channel.close()


# --- Workers and blocks ---

def test_a_file_is_written_block_by_block(root):
    worker = FakeWorker(root).register()
    create(root, "/f", blockSizeBytes=100, writeType=MUST_CACHE)
    blocks = [root.fs("GetNewBlockIdForFile", path="/f").id for _ in range(2)]
    assert [block & 0xFFFFFF for block in blocks] == [0, 1]
    fails(INVALID_ARGUMENT, root.fs, "CompleteFile", path="/f")  # nothing is committed
    worker.commit(blocks[0], 100)
    worker.commit(blocks[1], 30)
    root.fs("CompleteFile", path="/f")
    info = root.status("/f")
    assert (info.length, list(info.blockIds)) == (130, blocks)
    assert (info.inAlluxioPercentage, info.inMemoryPercentage) == (100, 100)
    first, second = info.fileBlockInfos
    assert (first.offset, first.blockInfo.length) == (0, 100)
    assert (second.offset, second.blockInfo.length) == (100, 30)
    (location,) = first.blockInfo.locations
    assert location.workerId == worker.id and location.workerAddress == worker.address
    assert (location.tierAlias, location.mediumType) == ("MEM", "MEM")
    block = root.call("BlockMasterClientService", "GetBlockInfo", blockId=blocks[1]).blockInfo
    assert block.length == 30 and block.locations[0].workerAddress == worker.address
    assert fails(INVALID_ARGUMENT, root.call, "BlockMasterClientService", "GetBlockInfo",
                 blockId=4711 << 24) == f"BlockMeta not found for blockId {4711 << 24}"
    fails(ALREADY_EXISTS, root.fs, "CompleteFile", path="/f")
    fails(NOT_FOUND, worker.call, "CommitBlock", workerId=99, blockId=blocks[0], length=100,
          tierAlias="MEM")


def test_a_file_is_committed_in_one_change(root):
    worker = FakeWorker(root).register()
    info = create(root, "/f", blockSizeBytes=100, writeType=MUST_CACHE)
    done = root.call("PosixService", "CommitFile", file_id=info.fileId, length=250,
                     worker_id=worker.id, operation_id=operation()).file_info
    assert done.completed and done.length == 250 and len(done.blockIds) == 3
    assert done.inAlluxioPercentage == 100


def test_commit_and_replace_are_one_change(node, root):
    def commit(to, existing_id, once):
        root.call("PosixService", "CommitInPlace",
                  rename={"path": "/new", "dst_path": to, "existing_id": existing_id, "operation_id": once},
                  commit={"file_id": new.fileId, "length": 250, "worker_id": worker.id})
    worker, once = FakeWorker(root).register(), operation()
    put(node, "/f", "text")
    new = create(root, "/new", blockSizeBytes=100, writeType=CACHE_THROUGH)
    fails(grpc.StatusCode.UNIMPLEMENTED, commit, "/f", root.status("/f").fileId, operation())
    root.fs("Remove", path="/new")
    new = create(root, "/new", blockSizeBytes=100, writeType=MUST_CACHE)
    fails(grpc.StatusCode.ABORTED, commit, "/f", 1, operation())
    assert not root.status("/new").completed
    old_id = root.status("/f").fileId
    for _ in range(2):  # the writer retries if the reply is lost
        commit("/f", old_id, once)
    done = root.status("/f")
    assert (done.fileId, done.completed, done.length, done.inAlluxioPercentage) == (new.fileId, True, 250, 100)
    assert names(root.list("/")) == ["f"] and (node.ufs / "f").read_text() == "text"


def test_a_retried_commit_succeeds_after_the_file_was_removed(root):
    """Otherwise a writer that retries after a lost reply would write the file again."""
    for call in (lambda info, once: root.call("PosixService", "CommitFile", file_id=info.fileId, length=0,
                                              operation_id=once),
                 lambda info, once: root.fs("CompleteFile", path="/f", options={
                     "commonOptions": common(operationId=once), "contentHash": f"file:{info.fileId}"})):
        info, once = create(root, "/f", writeType=MUST_CACHE), operation()
        call(info, once)
        root.fs("Remove", path="/f")
        call(info, once)
        fails(NOT_FOUND, call, info, operation())


def test_a_commit_with_too_many_blocks_is_refused_at_once(root):
    worker = FakeWorker(root).register()
    info = create(root, "/f", blockSizeBytes=1, writeType=MUST_CACHE)
    fails(INVALID_ARGUMENT, root.call, "PosixService", "CommitFile", file_id=info.fileId,
          length=1 << 50, worker_id=worker.id)


def test_a_block_reported_before_its_file_is_committed_is_kept(root):
    worker = FakeWorker(root).register()
    info = create(root, "/f", blockSizeBytes=100, writeType=MUST_CACHE)
    block = info.fileId & ~0xFFFFFF
    assert worker.heartbeat(added=[block]).commandType == common_pb2.Nothing
    root.call("PosixService", "CommitFile", file_id=info.fileId, length=50, worker_id=worker.id)
    assert worker.heartbeat().commandType == common_pb2.Nothing
    assert root.status("/f").inAlluxioPercentage == 100
    assert list(worker.heartbeat(added=[block + 1]).data) == [block + 1]  # past the end of file


def test_workers_are_listed_with_their_reported_state(root):
    worker = FakeWorker(root).register_by_stream()
    (info,) = root.call("BlockMasterClientService", "GetWorkerInfoList").workerInfos
    assert info.id == worker.id and info.address == worker.address
    assert info.capacityBytes == 1 << 30 and info.state == "In Service"
    summary = root.call("BlockMasterClientService", "GetBlockMasterInfo").blockMasterInfo
    assert (summary.liveWorkerNum, summary.lostWorkerNum) == (1, 0)
    assert summary.capacityBytes == 1 << 30
    assert summary.capacityBytesOnTiers["MEM"] == 1 << 30
    assert root.call("BlockMasterClientService", "GetCapacityBytes").bytes == 1 << 30
    fails(INVALID_ARGUMENT, root.call, "BlockMasterClientService", "GetWorkerReport",
          workerRange=4, addresses=["nobody"])


def test_a_master_that_does_not_know_a_worker_asks_it_to_register(root):
    worker = FakeWorker(root)
    assert worker.heartbeat().commandType == common_pb2.Register
    worker.register()
    assert worker.heartbeat().commandType == common_pb2.Nothing


def test_workers_are_told_to_free_blocks_of_deleted_and_freed_files(node, root):
    put(node, "/f", "x" * 10)
    info = root.status("/f")
    (block,) = info.blockIds
    worker = FakeWorker(root).register_by_stream([block])
    assert root.status("/f").inAlluxioPercentage == 100
    root.fs("Free", path="/f")
    command = worker.heartbeat()
    assert command.commandType == common_pb2.Free and list(command.data) == [block]
    assert worker.heartbeat(removed=[block]).commandType == common_pb2.Nothing
    assert root.status("/f").inAlluxioPercentage == 0
    worker.heartbeat(added=[block])
    assert root.status("/f").inAlluxioPercentage == 100
    root.fs("Remove", path="/f")
    assert list(worker.heartbeat().data) == [block]


def test_free_refuses_unpersisted_and_pinned_files(node, root):
    create(root, "/not-persisted", 0)
    assert " /not-persisted " in fails(UNKNOWN, root.fs, "Free", path="/not-persisted")
    put(node, "/d/f")
    root.list("/d")
    fails(UNKNOWN, root.fs, "Free", path="/d")
    root.fs("SetAttribute", path="/d/f", options={"pinned": True})
    assert "/d/f which is pinned" in fails(UNKNOWN, root.fs, "Free", path="/d", options={"recursive": True})
    root.fs("Free", path="/d", options={"recursive": True, "forced": True})
    assert not root.status("/d/f").pinned


def test_a_changed_ufs_file_loses_its_blocks(node, root):
    put(node, "/f", "one")
    (block,) = root.status("/f").blockIds
    worker = FakeWorker(root).register([block])
    put(node, "/f", "two")
    info = root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert info.inAlluxioPercentage == 0
    assert list(worker.heartbeat().data) == [block]


def test_files_waiting_to_be_persisted_are_pinned_on_the_workers(root):
    worker = FakeWorker(root).register()
    info = create(root, "/f", blockSizeBytes=100, writeType=ASYNC_THROUGH)
    worker.commit(root.fs("GetNewBlockIdForFile", path="/f").id, 10)
    root.fs("CompleteFile", path="/f", options={"asyncPersistOptions": {}})
    assert root.status("/f").persistenceState == "TO_BE_PERSISTED"
    pinned = root.call("FileSystemMasterWorkerService", "GetPinnedFileIds").pinnedFileIds
    assert list(pinned) == [info.fileId]
    fails(INVALID_ARGUMENT, root.fs, "ScheduleAsyncPersistence", path=create(root, "/g").path)


# --- The other services ---

def test_configuration_and_its_hash(node):
    channel = Channel(node.master_address, None)  # unauthenticated, like a client at startup
    answer = channel.call("MetaMasterConfigurationService", "GetConfiguration", rawValue=True)
    values = {one.name: one.value for one in answer.clusterConfigs}
    assert values["alluxio.version"] == "2.9.3" and values["alluxio.underfs.version"]
    hashes = channel.call("MetaMasterConfigurationService", "GetConfigHash")
    assert hashes.clusterConfigHash == answer.clusterConfigHash != ""
    assert hashes.pathConfigHash == answer.pathConfigHash
    fails(grpc.StatusCode.UNAUTHENTICATED, channel.status, "/")
    channel.close()


def test_service_versions(node):
    channel = Channel(node.master_address, None)
    expected = {1: 2, 2: 2, 3: 2, 4: 2, 5: 2, 6: 2, 7: 2, 9: 2, 13: 1}
    for service, version in expected.items():
        assert channel.call("ServiceVersionClientService", "getServiceVersion",
                            serviceType=service).version == version
    fails(NOT_FOUND, channel.call, "ServiceVersionClientService", "getServiceVersion",
          serviceType=17)
    channel.close()


def test_master_info_quorum_and_metrics(node, root):
    info = root.call("MetaMasterClientService", "GetMasterInfo").masterInfo
    assert info.rpcPort == node.rpc_port and info.webPort == node.web_port
    assert info.version == "2.9.3" and info.raftJournal and not info.safeMode
    report = root.call("MetaMasterClientService", "GetConfigReport").report
    assert report.status == meta_master_pb2.PASSED
    quorum = root.call("JournalMasterClientService", "GetQuorumInfo")
    assert len(quorum.serverInfo) == 1 and quorum.serverInfo[0].isLeader
    root.call("MetricsMasterClientService", "MetricsHeartbeat")
    create(root, "/f", 0)
    metrics = root.call("MetricsMasterClientService", "GetMetrics").metrics
    assert metrics["Master.TotalPaths"].doubleValue == 2
    assert metrics["Master.FilesCreated"].doubleValue == 1


def test_an_unsupported_job_is_refused_at_once(root):
    fails(INVALID_ARGUMENT, root.fs, "submitJob", request_body=b"x")
