"""The master alone: every gRPC call, with a local UFS."""

import os
import shutil
import stat
import subprocess
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from conftest import DEADLINE_S, often, wait_until
from wire import (Channel, block_master_pb2, common_pb2, file_system_master_pb2 as fs_pb2,
                  meta_master_pb2)

NOT_FOUND = grpc.StatusCode.NOT_FOUND
ALREADY_EXISTS = grpc.StatusCode.ALREADY_EXISTS
INVALID_ARGUMENT = grpc.StatusCode.INVALID_ARGUMENT
FAILED_PRECONDITION = grpc.StatusCode.FAILED_PRECONDITION
PERMISSION_DENIED = grpc.StatusCode.PERMISSION_DENIED
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE
UNKNOWN = grpc.StatusCode.UNKNOWN

MUST_CACHE, CACHE_THROUGH, THROUGH, ASYNC_THROUGH = 1, 3, 4, 5
NEVER_SYNC, ALWAYS_SYNC = -1, 0


def fails(code, call, *arguments, **keywords):
    """Assert that the call fails with this code, and return its message."""
    with pytest.raises(grpc.RpcError) as failure:
        call(*arguments, **keywords)
    assert failure.value.code() == code, failure.value.details()
    return failure.value.details()


def mode(octal):
    return common_pb2.PMode(ownerBits=(octal >> 6 & 7) + 1, groupBits=(octal >> 3 & 7) + 1,
                            otherBits=(octal & 7) + 1)


def operation():
    number = uuid.uuid4().int
    def signed(value):
        return value - (1 << 64) if value >> 63 else value
    return fs_pb2.FsOpPId(mostSignificantBits=signed(number >> 64),
                          leastSignificantBits=signed(number & (1 << 64) - 1))


def common(**fields):
    return fs_pb2.FileSystemMasterCommonPOptions(**fields)


@pytest.fixture
def node(master_node):
    return master_node


@pytest.fixture
def root(node):
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    yield channel
    channel.close()


def create(channel, path, length=None, **options):
    """Create a file, and complete it if a length is given (as written through if above 0)."""
    options.setdefault("recursive", True)
    info = channel.fs("CreateFile", path=path, options=options).fileInfo
    if length is not None:
        channel.fs("CompleteFile", path=path,
                   options={"ufsLength": length} if length else {})
    return info


def names(infos):
    return [info.name for info in infos]


class FakeWorker:
    """A worker that makes its RPCs to the master but stores no data."""

    def __init__(self, channel, host="worker-1", port=29999):
        self.channel = channel
        self.address = common_pb2.WorkerNetAddress(
            host=host, rpcPort=port, dataPort=port, webPort=port + 1, domainSocketPath="",
            containerHost="", tieredIdentity=common_pb2.TieredIdentity(
                tiers=[common_pb2.LocalityTier(tierName="node", value=host)]))
        self.id = self.call("GetWorkerId", workerNetAddress=self.address).workerId

    def call(self, name, **fields):
        return self.channel.call("BlockMasterWorkerService", name, **fields)

    def registration(self, blocks=()):
        request = block_master_pb2.RegisterWorkerPRequest(
            workerId=self.id, storageTiers=["MEM"], totalBytesOnTiers={"MEM": 1 << 30},
            usedBytesOnTiers={"MEM": 0})
        entry = request.currentBlocks.add()
        entry.key.tierAlias = entry.key.mediumType = "MEM"
        entry.value.blockId.extend(blocks)
        return request

    def register(self, blocks=()):
        lease = self.call("RequestRegisterLease", workerId=self.id, blockCount=len(blocks))
        assert lease.allowed
        self.channel.call("BlockMasterWorkerService", "RegisterWorker",
                          request=self.registration(blocks))
        return self

    def register_by_stream(self, blocks=()):
        assert self.call("RequestRegisterLease", workerId=self.id, blockCount=1).allowed
        first = self.registration(blocks[:1])
        second = block_master_pb2.RegisterWorkerPRequest(workerId=self.id)
        entry = second.currentBlocks.add()
        entry.key.tierAlias = entry.key.mediumType = "MEM"
        entry.value.blockId.extend(blocks[1:])
        answers = self.channel.bidi("BlockMasterWorkerService", "RegisterWorkerStream",
                                    iter([first, second]))
        assert len(list(answers)) == 2  # one for each message
        return self

    def heartbeat(self, removed=(), added=()):
        request = block_master_pb2.BlockHeartbeatPRequest(
            workerId=self.id, usedBytesOnTiers={"MEM": 1}, removedBlockIds=removed)
        if added:
            entry = request.addedBlocks.add()
            entry.key.tierAlias = entry.key.mediumType = "MEM"
            entry.value.blockId.extend(added)
        return self.channel.call("BlockMasterWorkerService", "BlockHeartbeat",
                                 request=request).command

    def commit(self, block_id, length):
        self.call("CommitBlock", workerId=self.id, usedBytesOnTier=length, tierAlias="MEM",
                  mediumType="MEM", blockId=block_id, length=length)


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


def test_an_ordinary_user_can_remove_a_tree_of_maximum_depth(node, root, alice):
    """The removal visits every directory in the namespace and, if persisted, in the UFS."""
    root.fs("CreateDirectory", path="/t", options={"mode": mode(0o777)})
    for write_type in (MUST_CACHE, CACHE_THROUGH):
        alice.fs("CreateDirectory", path="/t" + "/d" * often(2000),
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

@pytest.fixture
def alice(node):
    channel = Channel(node.master_address, "alice")
    yield channel
    channel.close()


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


# --- The under file system ---

def put(node, path, text="x"):
    target = node.ufs / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)
    return target


def test_ufs_metadata_is_loaded_on_demand(node, root):
    put(node, "/a/b/f", "hello")
    os.chmod(node.ufs / "a/b/f", 0o640)
    info = root.status("/a/b/f")
    assert (info.length, info.mode, info.completed, info.persisted) == (5, 0o640, True, True)
    assert info.persistenceState == "PERSISTED" and len(info.blockIds) == 1
    assert info.fileBlockInfos[0].blockInfo.length == 5
    assert info.inAlluxioPercentage == 0
    assert info.ufsFingerprint.startswith("TYPE:FILE UFS:local OWNER:")
    seen = int((node.ufs / "a/b/f").stat().st_mtime_ns // 1000000)
    assert info.lastModificationTimeMs == seen
    put(node, "/a/b/g")
    assert names(root.list("/a/b")) == ["f", "g"]
    assert names(root.list("/", recursive=True)) == ["a", "b", "f", "g"]


def test_a_listing_is_cached_until_a_metadata_sync(node, root):
    put(node, "/d/f")
    assert names(root.list("/d")) == ["f"]
    put(node, "/d/g")
    assert names(root.list("/d")) == ["f"]
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert names(root.list("/d", commonOptions=always)) == ["f", "g"]
    put(node, "/d/h")
    assert names(root.list("/d", loadMetadataType=2)) == ["f", "g", "h"]  # ALWAYS


def test_repeated_lookups_in_a_directory_load_the_siblings(node, root):
    for number in range(100):
        put(node, f"/d/{number:03d}")
    for number in range(50, 54):
        root.status(f"/d/{number:03d}")
    for number in range(100):  # served without accessing the UFS
        assert root.status(f"/d/{number:03d}", loadMetadataType=0).length == 1
    put(node, "/d/new")  # the directory does not count as listed yet
    assert len(root.list("/d")) == 101


def test_a_few_lookups_do_not_load_a_large_directory(node, root):
    for number in range(300):
        put(node, f"/d/{number:03d}")
    for number in range(7):
        root.status(f"/d/{number:03d}")
    fails(NOT_FOUND, root.status, "/d/200", loadMetadataType=0)


def test_a_new_ufs_path_is_found_on_its_first_lookup(node, root):
    put(node, "/d/f")
    assert names(root.list("/d")) == ["f"]
    put(node, "/d/g")
    assert root.status("/d/g").length == 1  # although the earlier listing lacks it
    assert names(root.list("/d")) == ["f", "g"]


def test_a_directory_found_by_a_sync_is_listed_completely(node, root):
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert root.list("/", commonOptions=always) == []
    for number in range(2500):  # several batches
        put(node, f"/many/{number:04d}")
    assert names(root.list("/", commonOptions=always)) == ["many"]
    for _ in range(2):
        first = root.fs("ListStatusPartial", path="/many",
                        options={"options": {"commonOptions": always}, "batchSize": 20})
        assert len(first.fileInfos) == 20 and first.fileCount == 2500
    put(node, "/other/x")
    assert names(root.list("/", commonOptions=always)) == ["many", "other"]
    assert names(root.list("/other")) == ["x"]


def test_load_type_never_does_not_access_the_ufs(node, root):
    put(node, "/f")
    fails(NOT_FOUND, root.status, "/f", loadMetadataType=0)
    assert root.list("/", loadMetadataType=0) == []
    assert root.status("/f", loadMetadataType=1).length == 1


def test_an_absent_path_is_cached_until_a_sync(node, root):
    put(node, "/d/f")
    fails(NOT_FOUND, root.status, "/d/late")
    put(node, "/d/late")
    fails(NOT_FOUND, root.status, "/d/late")
    assert root.status("/d/late", commonOptions=common(syncIntervalMs=ALWAYS_SYNC)).length == 1
    fails(NOT_FOUND, root.status, "/d/other")
    put(node, "/d/other")
    root.fs("NeedsSync", path="/d/other")
    assert root.status("/d/other").length == 1


def test_a_sync_detects_changes_in_the_ufs(node, root):
    always = common(syncIntervalMs=ALWAYS_SYNC)
    put(node, "/d/same", "one")
    put(node, "/d/gone")
    put(node, "/d/sub/f")
    first = {info.name: info for info in root.list("/d", recursive=True)}
    put(node, "/d/same", "two")  # the same length
    (node.ufs / "d/gone").unlink()
    second = {info.name: info for info in root.list("/d", commonOptions=always)}
    assert set(second) == {"same", "sub"}
    assert second["same"].fileId != first["same"].fileId  # new version, new blocks
    assert second["sub"].fileId == first["sub"].fileId
    os.chmod(node.ufs / "d/sub/f", 0o600)
    before = root.status("/d/sub/f")
    after = root.status("/d/sub/f", commonOptions=always)
    assert after.mode == 0o600 and after.fileId == before.fileId
    (node.ufs / "d/sub/f").unlink()
    fails(NOT_FOUND, root.status, "/d/sub/f", commonOptions=always)
    os.rmdir(node.ufs / "d/sub")
    put(node, "/d/sub", "a file now")
    assert not root.status("/d/sub", commonOptions=always).folder


def test_no_sync_happens_within_the_sync_interval(node, root):
    put(node, "/f", "one")
    long = common(syncIntervalMs=3600000)
    assert root.status("/f", commonOptions=long).length == 3
    put(node, "/f", "three")
    assert root.status("/f", commonOptions=long).length == 3
    assert root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC)).length == 5


def test_unpersisted_files_survive_a_sync(node, root):
    put(node, "/d/f")
    root.list("/d")
    create(root, "/d/mine", 0, writeType=MUST_CACHE)
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert names(root.list("/d", commonOptions=always)) == ["f", "mine"]
    assert root.status("/d/mine", commonOptions=always).persistenceState == "NOT_PERSISTED"


def test_create_does_not_shadow_an_unloaded_ufs_file(node, root):
    put(node, "/d/f", "precious")
    fails(ALREADY_EXISTS, create, root, "/d/f")
    fails(ALREADY_EXISTS, root.fs, "CreateDirectory", path="/d")


def test_a_large_ufs_directory_is_listed_completely(node, root):
    directory = node.ufs / "big"
    directory.mkdir()
    for number in range(often(20000)):
        (directory / f"{number:05d}").touch()
    start = time.monotonic()
    infos = root.list("/big")
    print("listed 20,000 in", time.monotonic() - start)
    assert names(infos) == [f"{number:05d}" for number in range(often(20000))]
    assert root.status("/big").length == often(20000)


def test_concurrent_loads_create_one_set_of_inodes(node, root):
    for number in range(500):
        put(node, f"/c/{number}")
    results = []
    threads = [threading.Thread(target=lambda: results.append(
        {info.fileId for info in root.list("/c")})) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(DEADLINE_S)
    assert len(results) == 8 and all(result == results[0] for result in results)
    assert len(results[0]) == 500


def test_listing_an_unreadable_ufs_directory_fails(node, root):
    if os.geteuid() == 0:
        pytest.skip("root reads everything")
    put(node, "/d/f")
    os.chmod(node.ufs / "d", 0)
    try:
        fails(PERMISSION_DENIED, root.list, "/d")
    finally:
        os.chmod(node.ufs / "d", 0o755)
    assert names(root.list("/d")) == ["f"]


def test_special_files_are_left_out(node, root):
    os.mkfifo(node.ufs / "pipe")
    (node.ufs / "dangling").symlink_to("nowhere")
    put(node, "/f")
    assert names(root.list("/")) == ["f"]
    fails(NOT_FOUND, root.status, "/pipe")


STUCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
/* Block on a path containing "stuck" while the gate file exists, and create STUCK_WAITS. */
static void wait_at_gate(const char *path)
{
    while (strstr(path, "stuck") != 0 && access(getenv("STUCK_GATE"), F_OK) == 0) {
        close(creat(getenv("STUCK_WAITS"), 0600));
        usleep(20000);
    }
}
int fstatat(int fd, const char *path, struct stat *out, int flags)
{
    static int (*real)(int, const char *, struct stat *, int);
    if (real == 0) real = dlsym(RTLD_NEXT, "fstatat");
    wait_at_gate(path);
    return real(fd, path, out, flags);
}
long syscall(long number, ...)
{
    static long (*real)(long, ...);
    long a[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(list, long);
    va_end(list);
    if (real == 0) real = dlsym(RTLD_NEXT, "syscall");
    if (number == SYS_openat2) wait_at_gate((const char *)a[1]);
    return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
"""


@pytest.fixture
def stuck_node(make_node, tmp_path):
    """A master whose accesses to UFS names containing `stuck` block while tmp_path/gate exists."""
    if "ALLUXD_SANITIZED" in os.environ:
        pytest.skip("a sanitizer must be loaded first")
    (tmp_path / "stuck.c").write_text(STUCK)
    subprocess.run(["cc", "-shared", "-fPIC", "-w", "-o", tmp_path / "stuck.so",
                    tmp_path / "stuck.c", "-ldl"], check=True)
    (tmp_path / "gate").touch()
    node = make_node()
    node.format_master()
    node.start_master(environment={**os.environ, "LD_PRELOAD": str(tmp_path / "stuck.so"),
                                   "STUCK_GATE": str(tmp_path / "gate"),
                                   "STUCK_WAITS": str(tmp_path / "waits")})
    node.gate = tmp_path / "gate"
    node.waits = tmp_path / "waits"
    return node


def test_a_hung_ufs_does_not_block_other_requests(stuck_node, tmp_path):
    node = stuck_node
    channel = Channel(node.master_address)
    directory = tmp_path / "slow"
    directory.mkdir()
    (directory / "known").touch()
    channel.fs("Mount", alluxioPath="/slow", ufsPath=str(directory))
    channel.status("/slow/known")
    for number in range(100):
        (directory / f"stuck{number}").touch()
    waiting = [channel.call_future("FileSystemMasterClientService", "GetStatus",
                                   path=f"/slow/stuck{number}", timeout=DEADLINE_S)
               for number in range(100)]
    put(node, "/other")
    assert channel.status("/other").length == 1  # another mount
    create(channel, "/new/f", 0)
    assert names(channel.list("/new")) == ["f"]
    assert channel.status("/slow/known").name == "known"  # served from memory
    assert channel.fs("GetMountTable").mountPoints["/"].ufsCapacityBytes > 0
    assert not any(call.done() for call in waiting)
    node.gate.unlink()
    for number, call in enumerate(waiting):
        assert call.result().fileInfo.name == f"stuck{number}"
    channel.close()


def test_a_hung_ufs_does_not_block_shutdown(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    create(channel, "/f", 0)
    put(node, "/stuck")
    waiting = channel.call_future("FileSystemMasterClientService", "GetStatus", path="/stuck")
    create(channel, "/g", 0)
    assert node.master.stop() in (0, 1)
    fails(UNAVAILABLE, waiting.result)
    channel.close()
    node.gate.unlink()
    node.start_master()
    channel = Channel(node.master_address)
    assert names(channel.list("/")) == ["f", "g", "stuck"]
    channel.close()


def test_concurrent_renames_to_one_name_lose_no_file(stuck_node):
    """The first rename is blocked in the UFS when the second one arrives."""
    node = stuck_node
    channel = Channel(node.master_address)
    for name in ("x", "y", "other"):
        put(node, f"/{name}", name)
        channel.status(f"/{name}")

    def rename(name, to):
        return channel.call_future("FileSystemMasterClientService", "Rename", path=f"/{name}",
                                   dstPath=to)
    node.gate.unlink()
    channel.list("/")  # so that the master does not look up the new name in the UFS
    node.gate.touch()
    moves = [rename("x", "/stuck")]
    wait_until(lambda: not (node.ufs / "x").exists(), "the first is renamed in the UFS")
    moves.append(rename("y", "/stuck"))
    rename("other", "/another").result()  # gives the second rename time to start
    node.gate.unlink()
    moves[0].result()
    fails(ALREADY_EXISTS, moves[1].result)
    assert (node.ufs / "stuck").read_text() == "x" and (node.ufs / "y").read_text() == "y"
    channel.close()


def test_a_refused_rename_leaves_both_directories_in_the_ufs(stuck_node):
    """A file is created in the empty target after the UFS has already replaced that directory."""
    node = stuck_node
    channel = Channel(node.master_address)
    node.gate.unlink()
    put(node, "/d/f", "text")
    (node.ufs / "stuck").mkdir(mode=0o750)
    channel.list("/", recursive=True)
    node.gate.touch()
    move = channel.call_future("PosixService", "RenameReplace", path="/d", dst_path="/stuck")
    wait_until(lambda: not (node.ufs / "d").exists(), "the directory is renamed in the UFS")
    create(channel, "/stuck/x", 0)
    node.gate.unlink()
    fails(FAILED_PRECONDITION, move.result)
    found = channel.list("/", recursive=True, commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert [info.path for info in found] == ["/d", "/d/f", "/stuck", "/stuck/x"]
    assert (node.ufs / "d/f").read_text() == "text"
    assert (node.ufs / "stuck").stat().st_mode & 0o7777 == 0o750
    channel.close()


def test_a_rename_cancelled_while_waiting_blocks_nothing(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    for name in ("x", "y"):
        put(node, f"/{name}", name)
    node.gate.unlink()
    channel.list("/")  # so that the master does not look up the new name in the UFS
    node.gate.touch()
    moves = [channel.call_future("FileSystemMasterClientService", "Rename", path="/x",
                                 dstPath="/stuck")]
    wait_until(lambda: not (node.ufs / "x").exists(), "the first is renamed in the UFS")
    moves.append(channel.call_future("FileSystemMasterClientService", "Rename", path="/y",
                                     dstPath="/stuck"))
    channel.status("/y")  # the second rename has arrived
    moves[1].cancel()
    channel.fs("Remove", path="/y")
    assert not (node.ufs / "y").exists() and not moves[0].done()
    node.gate.unlink()
    moves[0].result()
    assert (node.ufs / "stuck").read_text() == "x"
    channel.close()


def test_a_file_written_through_while_its_directory_is_listed_stays(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    node.gate.unlink()
    put(node, "/d/stuck")
    channel.list("/d")
    info = create(channel, "/d/f", writeType=CACHE_THROUGH)
    node.gate.touch()
    listing = threading.Thread(target=channel.list, args=("/d",),
                               kwargs={"commonOptions": common(syncIntervalMs=ALWAYS_SYNC)})
    listing.start()
    wait_until(node.waits.exists, "the directory is being listed")
    put(node, "/d/f")
    channel.fs("CompleteFile", path="/d/f", options={"ufsLength": 1})
    node.gate.unlink()
    listing.join()
    assert channel.status("/d/f").fileId == info.fileId
    channel.close()


def test_a_mount_option_that_is_too_long_is_refused(root, tmp_path):
    where = {"alluxioPath": "/m", "ufsPath": str(tmp_path)}
    fails(UNKNOWN, root.fs, "Mount", **where, options={"properties": {"k": "v" * 65537}})
    fails(UNKNOWN, root.fs, "Mount", **where,
          options={"properties": {f"k{number}": "" for number in range(10001)}})
    root.fs("Mount", **where, options={"properties": {"k": "v" * 65536}})
    fails(INVALID_ARGUMENT, root.fs, "UpdateMount", alluxioPath="/m",
          options={"properties": {"k" * 65537: "v"}})


# --- Propagation to the UFS ---

def test_write_through_directories_are_created_in_the_ufs(node, root):
    root.fs("CreateDirectory", path="/a/b", options={
        "recursive": True, "writeType": CACHE_THROUGH, "mode": mode(0o750)})
    made = (node.ufs / "a/b").stat()
    assert stat.S_ISDIR(made.st_mode) and stat.S_IMODE(made.st_mode) == 0o750
    assert root.status("/a/b").persisted and root.status("/a").persisted
    root.fs("CreateDirectory", path="/plain", options={"writeType": MUST_CACHE})
    assert not (node.ufs / "plain").exists()


def test_a_file_written_through_is_persisted_with_its_ancestors(node, root):
    root.fs("CreateDirectory", path="/n")  # not persisted yet
    info = create(root, "/n/f", writeType=CACHE_THROUGH)
    assert info.persisted and info.persistenceState == "PERSISTED"
    put(node, "/n/f", "written")  # simulates the worker
    root.fs("CompleteFile", path="/n/f", options={"ufsLength": 7})
    info = root.status("/n/f")
    assert info.completed and info.length == 7 and len(info.blockIds) == 1
    assert "CONTENT_HASH:" in info.ufsFingerprint
    assert root.status("/n").persisted
    same = root.status("/n/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert same.fileId == info.fileId


def test_an_overwrite_that_is_refused_leaves_the_old_file(node, root):
    put(node, "/f", "old")
    root.status("/f")
    fails(INVALID_ARGUMENT, create, root, "/f", overwrite=True, writeType=ASYNC_THROUGH,
          xattr={"user.x": bytes(65537)})
    assert (node.ufs / "f").read_text() == "old" and root.status("/f").length == 3


def test_delete_propagates_to_the_ufs(node, root):
    put(node, "/d/f")
    put(node, "/d/e/g")
    root.list("/d", recursive=True)
    root.fs("Remove", path="/d/f")
    assert not (node.ufs / "d/f").exists()
    root.fs("Remove", path="/d", options={"recursive": True})
    assert not (node.ufs / "d").exists()
    fails(NOT_FOUND, root.status, "/d")


def test_delete_in_alluxio_only_leaves_the_ufs(node, root):
    put(node, "/f")
    root.status("/f")
    root.fs("Remove", path="/f", options={"alluxioOnly": True})
    assert (node.ufs / "f").exists()
    assert root.status("/f").length == 1  # loaded again from the UFS


def test_unknown_content_in_the_ufs_is_not_deleted_unchecked(node, root):
    put(node, "/d/f")
    root.list("/d")
    put(node, "/d/unknown", "precious")
    message = fails(FAILED_PRECONDITION, root.fs, "Remove", path="/d",
                    options={"recursive": True})
    assert "UFS dir not in sync" in message
    assert (node.ufs / "d/f").exists() and names(root.list("/d")) == ["f"]
    root.fs("Remove", path="/d", options={"recursive": True, "unchecked": True})
    assert not (node.ufs / "d").exists()


def test_recursive_changes_include_unloaded_paths(node, root):
    for folder in ("removed", "changed"):
        put(node, f"/{folder}/a/b/f")
    root.fs("Remove", path="/removed", options={"recursive": True})
    assert not (node.ufs / "removed").exists()
    root.fs("SetAttribute", path="/changed", options={"mode": mode(0o700), "recursive": True})
    assert {info.mode for info in root.list("/changed", recursive=True)} == {0o700}


def test_a_denied_recursive_change_does_not_load_the_tree(node, root, alice):
    put(node, "/d/a/f")
    for call, options in (("Remove", {}), ("SetAttribute", {"mode": mode(0o700)})):
        fails(PERMISSION_DENIED, alice.fs, call, path="/d", options={"recursive": True, **options})
    assert names(root.list("/d", loadMetadataType="NEVER")) == []


def test_a_directory_with_unloaded_children_is_not_empty(node, root):
    put(node, "/d/f")
    fails(FAILED_PRECONDITION, root.fs, "Remove", path="/d")
    assert (node.ufs / "d/f").exists()


def test_rename_propagates_to_the_ufs(node, root):
    put(node, "/d/f", "text")
    before = root.status("/d/f")
    root.fs("CreateDirectory", path="/n")  # not persisted: the rename creates it in the UFS
    root.fs("Rename", path="/d/f", dstPath="/n/g")
    assert (node.ufs / "n/g").read_text() == "text" and not (node.ufs / "d/f").exists()
    after = root.status("/n/g", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId and after.persisted
    root.list("/d")
    root.fs("Rename", path="/d", dstPath="/moved")
    assert (node.ufs / "moved").is_dir() and not (node.ufs / "d").exists()


def test_a_conditional_replace_requires_the_expected_file_id(root):
    def put_in_place(existing_id):
        root.call("PosixService", "RenameReplace", path="/new", dst_path="/f", existing_id=existing_id)
    create(root, "/new", 0)
    fails(grpc.StatusCode.ABORTED, put_in_place, 1)  # the target does not exist
    assert names(root.list("/")) == ["new"]
    create(root, "/f", 0)
    fails(grpc.StatusCode.ABORTED, put_in_place, 1)
    assert names(root.list("/")) == ["f", "new"]
    put_in_place(root.status("/f").fileId)
    assert names(root.list("/")) == ["f"]


def test_a_replace_in_the_ufs_is_serialized_with_namespace_only_changes(node, root):
    """A replace in the UFS cannot be undone, so its journal entry would override the other
    change."""
    for number in range(30):
        path, stored, cached = (f"/{name}{number}" for name in "fsc")
        put(node, stored, "text")
        for each in (path, cached):
            create(root, each, 0, writeType=MUST_CACHE)
        existing_id = root.status(path).fileId
        root.status(stored)
        first = root.call_future("PosixService", "RenameReplace", path=stored, dst_path=path, existing_id=existing_id)
        if number % 2:
            other = root.call_future("PosixService", "RenameReplace", path=cached, dst_path=path,
                                     existing_id=existing_id)
        else:
            other = root.call_future("FileSystemMasterClientService", "Remove", path=path)
        codes = first.code(), other.code()
        assert set(codes) <= {grpc.StatusCode.OK, grpc.StatusCode.ABORTED}, codes
        assert (node.ufs / path[1:]).exists() == (number % 2 == 1 and codes[0] == grpc.StatusCode.OK)


def test_concurrent_changes_and_syncs_lose_nothing(node, root):
    """Files are renamed and removed while other clients continuously sync the same directories."""
    always = common(syncIntervalMs=ALWAYS_SYNC)
    workers, rounds = 4, 60
    for worker in range(workers):
        for directory in "ab":
            put(node, f"/{directory}{worker}/keep")
        for number in range(rounds):
            put(node, f"/a{worker}/{number}")
    root.list("/", recursive=True)
    stop, problems = threading.Event(), []

    def change(worker):
        channel = Channel(node.master_address)
        try:
            for number in range(rounds):
                channel.fs("Rename", path=f"/a{worker}/{number}", dstPath=f"/b{worker}/{number}")
                if number % 3 == 0:
                    channel.fs("Remove", path=f"/b{worker}/{number}")
                channel.fs("CreateDirectory", path=f"/b{worker}/d{number}",
                           options={"writeType": CACHE_THROUGH})
        except grpc.RpcError as error:
            problems.append(error)
        channel.close()

    def sync():
        channel = Channel(node.master_address)
        while not stop.is_set():
            try:
                channel.list("/", recursive=True, commonOptions=always)
            except grpc.RpcError as error:
                if error.code() != UNAVAILABLE:  # the tree changes faster than it can be synced
                    problems.append(error)
                    break
        channel.close()
    changers = [threading.Thread(target=change, args=(worker,)) for worker in range(workers)]
    syncers = [threading.Thread(target=sync) for _ in range(3)]
    for thread in changers + syncers:
        thread.start()
    for thread in changers:
        thread.join(DEADLINE_S)
    stop.set()
    for thread in syncers:
        thread.join(DEADLINE_S)
    assert problems == []
    expected = {str(path)[len(str(node.ufs)):] for path in node.ufs.rglob("*")}
    assert {info.path for info in root.list("/", recursive=True)} == expected
    for worker in range(workers):
        kept = {str(number) for number in range(rounds) if number % 3}
        assert {info.name for info in root.list(f"/b{worker}")} == (
            kept | {"keep"} | {f"d{number}" for number in range(rounds)})
        assert names(root.list(f"/a{worker}")) == ["keep"]


def test_a_replaced_persisted_file_stays_in_the_ufs_until_the_new_one_is_deleted(node, root):
    put(node, "/old", "old")
    root.status("/old")
    create(root, "/new", 0, writeType=MUST_CACHE)
    root.call("PosixService", "RenameReplace", path="/new", dst_path="/old")
    create(root, "/old", 0, writeType=MUST_CACHE, overwrite=True)
    assert (node.ufs / "old").read_text() == "old"
    info = root.status("/old", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert info.persistenceState == "NOT_PERSISTED" and info.length == 0
    root.fs("Remove", path="/old")
    assert not (node.ufs / "old").exists()


def test_mode_and_times_propagate_to_the_ufs(node, root):
    put(node, "/f")
    before = root.status("/f")
    root.fs("SetAttribute", path="/f", options={"mode": mode(0o600)})
    assert stat.S_IMODE((node.ufs / "f").stat().st_mode) == 0o600
    after = root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId and after.mode == 0o600
    root.call("PosixService", "SetTimes", path="/f", modification_time_ms=1234567890123)
    assert (node.ufs / "f").stat().st_mtime_ns // 1000000 == 1234567890123
    after = root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId


def test_consistency_is_checked(node, root):
    for name in "abc":
        put(node, f"/d/{name}", "text")
    root.list("/d", recursive=True)
    assert list(root.fs("CheckConsistency", path="/d").inconsistentPaths) == []
    put(node, "/d/a", "another text")
    (node.ufs / "d/b").unlink()
    found = root.fs("CheckConsistency", path="/d").inconsistentPaths
    assert sorted(found) == ["/d/a", "/d/b"]


# --- Mounts ---

def test_mounts_nest_are_shown_and_unmounted(node, root, alice, tmp_path):
    (tmp_path / "data").mkdir()
    (tmp_path / "data/f").write_text("mounted")
    root.fs("CreateDirectory", path="/mnt")
    root.fs("Mount", alluxioPath="/mnt/a", ufsPath=f"file://{tmp_path}/data/",
            options={"properties": {"aws.secretKey": "secret"}})
    info = root.status("/mnt/a")
    assert info.mountPoint and info.folder and info.mountId != 1
    inside = root.status("/mnt/a/f")
    assert inside.length == 7 and inside.mountId == info.mountId
    assert inside.ufsPath.endswith(f"{tmp_path}/data/f")
    assert names(root.list("/mnt", recursive=True)) == ["a", "f"]
    table = root.fs("GetMountTable").mountPoints
    assert set(table) == {"/", "/mnt/a"}
    assert table["/mnt/a"].ufsType == "local" and table["/mnt/a"].ufsCapacityBytes > 0
    assert table["/mnt/a"].properties["aws.secretKey"] == "******"
    ufs = root.call("FileSystemMasterWorkerService", "GetUfsInfo", mountId=info.mountId).ufsInfo
    assert ufs.properties.properties["aws.secretKey"] == "secret"
    fails(PERMISSION_DENIED, alice.call, "FileSystemMasterWorkerService", "GetUfsInfo", mountId=info.mountId)
    assert not root.call("FileSystemMasterWorkerService", "GetUfsInfo",
                         mountId=4711).ufsInfo.HasField("uri")
    assert root.fs("ReverseResolve",
                   ufsUri=f"file://{tmp_path}/data/f").alluxioPath == "/mnt/a/f"
    for path in ("/mnt", "/mnt/a"):
        fails(PERMISSION_DENIED, root.fs, "Remove", path=path, options={"recursive": True})
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/mnt", dstPath="/other")
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/mnt/a/f", dstPath="/mnt/f")
    fails(INVALID_ARGUMENT, root.fs, "Unmount", alluxioPath="/mnt")
    fails(INVALID_ARGUMENT, root.fs, "Unmount", alluxioPath="/")
    root.fs("Unmount", alluxioPath="/mnt/a")
    fails(NOT_FOUND, root.status, "/mnt/a")
    assert (tmp_path / "data/f").exists()


def test_an_invalid_mount_is_refused(node, root, tmp_path):
    root.fs("CreateDirectory", path="/there")
    for path, ufs in (("/there", tmp_path), ("/no/parent", tmp_path),
                      ("/m", tmp_path / "absent"), ("/m", node.ufs), ("/m", node.ufs / "below"),
                      ("/m", "nosuch://host/x"), ("/m", "")):
        message = fails(UNKNOWN, root.fs, "Mount", alluxioPath=path, ufsPath=str(ufs))
        assert path in message
    assert set(root.fs("GetMountTable", checkUfs=False).mountPoints) == {"/"}


def test_a_read_only_mount_refuses_changes(node, root, tmp_path):
    (tmp_path / "f").write_text("x")
    root.fs("Mount", alluxioPath="/ro", ufsPath=str(tmp_path), options={"readOnly": True})
    assert root.status("/ro/f").length == 1
    for name, fields in (("CreateFile", {"path": "/ro/new"}),
                         ("CreateDirectory", {"path": "/ro/new"}),
                         ("Remove", {"path": "/ro/f"}),
                         ("Rename", {"path": "/ro/f", "dstPath": "/ro/g"}),
                         ("SetAttribute", {"path": "/ro/f", "options": {"mode": mode(0o600)}})):
        assert "readonly" in fails(PERMISSION_DENIED, root.fs, name, **fields)
    root.fs("UpdateMount", alluxioPath="/ro", options={"readOnly": False})
    root.fs("Remove", path="/ro/f")
    assert not (tmp_path / "f").exists()


def test_the_ufs_mode_restricts_access(node, root):
    put(node, "/f")
    root.status("/f")
    no_access, read_only, read_write = 1, 2, 3
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": read_only})
    fails(FAILED_PRECONDITION, root.fs, "Remove", path="/f")
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": no_access})
    fails(FAILED_PRECONDITION, root.status, "/f",
          commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert root.status("/f").length == 1  # from memory
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": read_write})
    root.fs("Remove", path="/f")
    fails(INVALID_ARGUMENT, root.fs, "UpdateUfsMode", ufsPath="/not/mounted",
          options={"ufsMode": read_only})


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


# --- Startup and restart ---

def test_the_namespace_survives_a_restart(node, root):
    create(root, "/d/f", 0, xattr={"a": b"1"})
    root.fs("SetAttribute", path="/d", options={"pinned": True})
    before = root.list("/", recursive=True)
    root.close()
    assert node.master.stop() == 0
    node.start_master()
    channel = Channel(node.master_address)
    after = channel.list("/", recursive=True)
    assert [info.SerializeToString(deterministic=True) for info in after] == [
        info.SerializeToString(deterministic=True) for info in before]
    channel.close()


def test_every_acknowledged_create_survives_kill_9(node):
    acknowledged, stop = [], threading.Event()

    def load(thread):
        channel = Channel(node.master_address)
        for number in range(1000000):
            pending = [(f"/t{thread}/{number}-{i}", channel.call_future(
                "FileSystemMasterClientService", "CreateFile", path=f"/t{thread}/{number}-{i}",
                options={"recursive": True})) for i in range(16)]
            for path, future in pending:
                try:
                    future.result()
                except grpc.RpcError:
                    return
                acknowledged.append(path)
            if stop.is_set():
                return
    threads = [threading.Thread(target=load, args=(number,)) for number in range(2)]
    for thread in threads:
        thread.start()
    wait_until(lambda: len(acknowledged) > 2000, "creates are acknowledged")
    node.master.kill()
    for thread in threads:
        thread.join(DEADLINE_S)
    node.start_master()
    channel = Channel(node.master_address)
    there = {info.path for info in channel.list("/", recursive=True)}
    missing = [path for path in acknowledged if path not in there]
    assert missing == []
    channel.close()


def test_an_unformatted_journal_is_reported_in_one_line(make_node):
    node = make_node()
    daemon = node.start_master(wait=False)
    assert daemon.process.wait(DEADLINE_S) == 1
    last = daemon.text().strip().splitlines()[-1]
    assert "alluxio format" in last


def test_a_second_master_on_the_same_journal_is_refused(make_node):
    node = make_node()
    node.format_master()
    first = node.start_master()
    ports = ["-Dalluxio.master.rpc.port=0", "-Dalluxio.master.web.port=0"]
    second = node.start_master(*ports, wait=False)
    assert second.process.wait(DEADLINE_S) == 1
    assert first.running()
    first.stop()


def test_a_port_in_use_is_reported_in_one_line(make_node):
    node = make_node()
    node.format_master()
    first = node.start_master()
    second = node.start_master("-Dalluxio.master.journal.folder=/nonexistent",
                               f"-Dalluxio.master.metastore.dir={node.work}/other", wait=False)
    assert second.process.wait(DEADLINE_S) == 1
    last = second.text().strip().splitlines()[-1]
    assert str(node.rpc_port) in last and "in use" in last
    first.stop()


def test_a_missing_root_ufs_is_reported_in_one_line(make_node):
    node = make_node({"alluxio.master.mount.table.root.ufs": "/nonexistent/ufs"})
    node.format_master()
    daemon = node.start_master(wait=False)
    assert daemon.process.wait(DEADLINE_S) == 1
    assert "/nonexistent/ufs" in daemon.text().strip().splitlines()[-1]


def make_paths(node, prefix):
    channel = Channel(node.master_address)
    paths = {f"/{prefix}/d{i % 7}/f{i}" for i in range(often(300))}
    for path in sorted(paths):
        create(channel, path, recursive=True)
    channel.close()
    return paths


def listed(node):
    channel = Channel(node.master_address)
    paths = {info.path for info in channel.list("/", recursive=True) if not info.folder}
    channel.close()
    return paths


def test_the_metastore_may_be_changed_between_two_starts(make_node):
    node = make_node({"alluxio.master.journal.checkpoint.period.entries": "100"})
    node.format_master()
    made = set()
    for number, metastore in enumerate(["ROCKS", "ROCKS", "HEAP", "ROCKS", "HEAP"]):
        node.properties["alluxio.master.metastore"] = metastore
        node.write_conf()
        node.start_master()
        assert listed(node) == made
        made |= make_paths(node, f"start{number}")
        node.master.kill()
    assert (node.work / "metastore" / "namespace" / "CURRENT").exists()


@pytest.mark.parametrize("properties", [{}, {"alluxio.master.metastore.inode.cache.max.size": "0",
                                             "alluxio.master.metastore.rocks.inode.cache.size": "4096",
                                             "alluxio.master.metastore.rocks.edge.cache.size": "4096"}],
                         ids=["memory", "no-memory"])
def test_every_call_finds_inodes_that_are_only_on_disk(make_node, properties):
    node = make_node({"alluxio.master.metastore": "ROCKS", **properties})
    node.format_master()
    node.start_master()
    made = make_paths(node, "a")
    calls = [
        lambda channel: channel.status("/a/d3/f3"),
        lambda channel: fails(NOT_FOUND, channel.status, "/a/d3/f4"),
        lambda channel: fails(ALREADY_EXISTS, create, channel, "/a/d3/f3"),
        lambda channel: create(channel, "/a/d3/new"),
        lambda channel: channel.fs("Rename", path="/a/d3/new", dstPath="/a/d4/new"),
        lambda channel: channel.fs("Remove", path="/a/d4/new"),
        lambda channel: channel.fs("Remove", path="/a/d5", options={"recursive": True}),
        lambda channel: channel.fs("ListStatusPartial", path="/a/d6", options={"batchSize": 10}),
    ]
    for call in calls:
        node.master.stop()  # so that nothing is in memory
        node.start_master()
        channel = Channel(node.master_address)
        call(channel)
        channel.close()
    assert listed(node) == {path for path in made if not path.startswith("/a/d5/")}


def test_a_lost_or_damaged_metastore_is_rebuilt_from_the_journal(make_node):
    node = make_node({"alluxio.master.metastore": "ROCKS",
                      "alluxio.master.journal.checkpoint.period.entries": "100"})
    node.format_master()
    node.start_master()
    made = make_paths(node, "a")
    folder = node.work / "metastore" / "namespace"
    node.master.kill()
    shutil.rmtree(folder.parent)
    node.start_master()
    assert listed(node) == made
    node.master.stop()
    for manifest in folder.glob("MANIFEST-*"):
        manifest.write_bytes(b"damaged" * 100)
    node.start_master()
    assert listed(node) == made


def test_a_master_serves_within_a_second_and_stays_small(make_node):
    took = []
    for _ in range(3):  # a busy machine may delay one start
        node = make_node()
        node.format_master()
        start = time.monotonic()
        node.start_master()
        took.append(time.monotonic() - start)
    assert min(took) < DEADLINE_S / 10
    with open(f"/proc/{node.master.pid}/status") as status:
        (resident,) = [line for line in status if line.startswith("VmRSS")]
    print("idle", resident)
    if "ALLUXD_SANITIZED" not in os.environ:
        assert int(resident.split()[1]) < 64 * 1024
