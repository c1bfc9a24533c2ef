"""An ordinary user, under their own name, cannot get past file permissions by any RPC."""

import importlib
import os
import socket
import threading

import grpc
import pytest

from conftest import DEADLINE_S, wait_until
from wire import ROOT, Channel, block_worker_pb2, posix_pb2

DATA = b"some bytes\n" * 1000
USER = "eve"
SUPERGROUP = "alluxio.security.authorization.permission.supergroup"

# Every other method is for users. A new method of one of these services is for servers.
SERVER_SERVICES = {"BlockMasterWorkerService", "FileSystemMasterWorkerService",
                   "FileSystemMasterJobService", "WorkerControl"}
SERVER_METHODS = {"GetFileInfoFor", "FindPersisted", "FindClient", "PlaceFile", "CheckSuperuser"}
USER_METHODS = {"ReadSoFar"}


@pytest.fixture
def cluster(make_node):
    """A node with /open (0644), /closed (0600) and /dir/secret (0666, in a 0700 directory), and
    channels to its master and worker as an ordinary user."""
    node = make_node()
    (node.ufs / "dir").mkdir(mode=0o700)
    for name, mode in (("open", 0o644), ("closed", 0o600), ("dir/secret", 0o666)):
        (node.ufs / name).write_bytes(DATA)
        os.chmod(node.ufs / name, mode)
    node.start()
    worker_address = f"{node.host.address}:{node.worker_port}"
    node.admin = Channel(node.master_address, node.ufs.owner())
    node.as_user = Channel(node.master_address, USER)
    node.worker_as_user = Channel(worker_address, USER)
    yield node
    for channel in (node.admin, node.as_user, node.worker_as_user):
        channel.close()


def denied(call, *arguments, **fields):
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments, **fields)
    assert caught.value.code() == grpc.StatusCode.PERMISSION_DENIED, caught.value
    return caught.value.details()


def all_methods():
    for proto in sorted((ROOT / "proto").glob("allux*/*.proto")):
        module = importlib.import_module(f"{proto.parent.name}.{proto.stem}_pb2")
        for service in module.DESCRIPTOR.services_by_name.values():
            if service.name != "SaslAuthenticationService":
                yield from ((service, method) for method in service.methods)


def test_exactly_the_methods_for_servers_refuse_a_user(cluster):
    """Sends an empty request to each method of the protocol."""
    refused, expected = set(), set()
    for channel in (cluster.as_user, cluster.worker_as_user):
        for service, method in all_methods():
            path = f"/{service.full_name}/{method.name}"
            try:
                list(channel.channel.unary_stream(path)(b"", timeout=DEADLINE_S,
                                                        metadata=channel.metadata))
            except grpc.RpcError as error:
                if error.code() == grpc.StatusCode.UNIMPLEMENTED:
                    continue
                if f"{method.name} is for masters and workers" in error.details():
                    assert error.code() == grpc.StatusCode.PERMISSION_DENIED
                    refused.add(path)
            if method.name in SERVER_METHODS or (service.name in SERVER_SERVICES and
                                                 method.name not in USER_METHODS):
                expected.add(path)
    assert refused == expected
    assert "/alluxd.worker.WorkerControl/PersistFile" in refused


def test_a_worker_run_by_an_ordinary_user_exits_with_a_hint(master_node):
    master_node.format_worker()
    worker = master_node.start_worker(f"-Dalluxio.security.login.username={USER}", wait=False)
    wait_until(lambda: not worker.running(), "the worker stops")
    assert f"user={USER} is not a super user" in worker.text() and SUPERGROUP in worker.text()


@pytest.mark.parametrize("properties", [
    # Without a cache of groups each call of the worker waits for the caller check.
    {SUPERGROUP: "other", "alluxio.security.group.mapping.class": "IdentityUserGroupsMapping",
     "alluxio.security.group.mapping.cache.timeout": "0"},
    {"alluxio.security.authorization.permission.enabled": "false"},
    {"alluxio.security.authentication.type": "NOSASL"},
], ids=["supergroup", "no_permissions", "nosasl"])
def test_a_worker_may_run_as_another_superuser(make_node, tmp_path, properties):
    node = make_node(properties)
    node.format_master()
    node.start_master()
    node.format_worker()
    node.start_worker("-Dalluxio.security.login.username=other")
    (tmp_path / "f").write_bytes(DATA)
    node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", "copyFromLocal",
                 str(tmp_path / "f"), "/f")
    node.alluxio("fs", "persist", "/f")  # the master calls the worker
    assert (node.ufs / "f").read_bytes() == DATA


def test_an_id_reveals_nothing_about_an_inaccessible_directory(cluster):
    info, user = cluster.admin.status("/dir/secret"), cluster.as_user
    cluster.admin.fs("CreateDirectory", path="/dir/secret.d")
    directory = cluster.admin.status("/dir/secret.d").fileId
    cluster.admin.fs("CreateDirectory", path="/pub")
    cluster.admin.fs("SetAttribute", path="/pub", options={"owner": USER})
    done = {"mostSignificantBits": 1, "leastSignificantBits": 2}
    user.fs("CreateDirectory", path="/pub/d", options={"commonOptions": {"operationId": done}})
    own = user.fs("CreateFile", path="/pub/f", options={"writeType": "MUST_CACHE"}).fileInfo.fileId
    posix = "PosixService"
    for message in (
            denied(user.fs, "GetFilePath", fileId=info.fileId),
            denied(user.fs, "ListStatusPartial", path="/pub", options={"offsetId": info.fileId}),
            denied(user.call, posix, "GetWriter", file_id=info.fileId),
            denied(user.call, posix, "AddBlock", file_id=info.fileId),
            denied(user.call, posix, "CommitFile", file_id=info.fileId),
            denied(user.call, posix, "CommitFile", file_id=info.fileId, operation_id=done),
            denied(user.call, posix, "ClaimFile", file_id=own, staging_id=info.fileId),
            denied(user.call, posix, "ListDirectory", directory_id=directory),
            denied(user.call, posix, "MakeFile",
                   posix_pb2.MakeFilePRequest(directory_id=directory, name="f")),
            denied(user.call, "BlockMasterClientService", "GetBlockInfo", blockId=info.blockIds[0]),
            denied(cluster.worker_as_user.call, "BlockWorker", "Cache", block_id=info.blockIds[0])):
        assert "secret" not in message
    closed = cluster.admin.status("/closed")
    assert user.fs("GetFilePath", fileId=closed.fileId).path == "/closed"
    assert user.call("BlockMasterClientService", "GetBlockInfo",
                     blockId=closed.blockIds[0]).blockInfo.length == len(DATA)


def test_only_a_writer_extends_or_completes_a_file(cluster):
    user = cluster.as_user
    file_id = cluster.admin.fs("CreateFile", path="/new",
                               options={"writeType": "MUST_CACHE"}).fileInfo.fileId
    denied(user.fs, "GetNewBlockIdForFile", path="/new")
    denied(user.fs, "CompleteFile", path="/new")
    denied(user.call, "PosixService", "AddBlock", file_id=file_id)
    denied(user.call, "PosixService", "CommitFile", file_id=file_id)
    info = cluster.admin.status("/new")
    assert not info.completed and not info.blockIds


def test_block_calls_need_permission_on_the_file(cluster):
    def worker(method, **fields):
        return cluster.worker_as_user.call("BlockWorker", method, **fields)

    closed, readable = (cluster.admin.status(path).blockIds[0] for path in ("/closed", "/open"))
    denied(worker, "Cache", block_id=closed)
    denied(worker, "AsyncCache", block_id=closed)
    failures = worker("Load", blocks=[{"block_id": block, "length": len(DATA)}
                                      for block in (closed, readable)],
                      options={"tag": "t", "position_short": False}).block_status
    assert [(one.block.block_id, one.code) for one in failures] == [(closed, 7)]
    denied(worker, "RemoveBlock", block_id=readable)
    denied(worker, "MoveBlock", block_id=readable, medium_type="MEM")
    cluster.alluxio("fs", "chmod", "666", "/open")
    worker("RemoveBlock", block_id=readable)


def test_a_block_is_cached_only_from_registered_workers_and_its_own_ufs_path(cluster):
    info = cluster.admin.status("/open")
    (cluster.ufs / "closed").write_bytes(b"other")
    with socket.create_server(("127.0.0.1", 0)) as stranger:
        cluster.worker_as_user.call(
            "BlockWorker", "Cache", block_id=info.blockIds[0], length=len(DATA),
            source_host="127.0.0.1", source_port=stranger.getsockname()[1],
            open_ufs_block_options={"ufs_path": f"{cluster.ufs}/closed", "mountId": info.mountId})
        stranger.setblocking(False)
        with pytest.raises(BlockingIOError):
            stranger.accept()
    assert cluster.alluxio("fs", "cat", "/open").stdout == DATA.decode()


def test_a_ufs_path_that_the_worker_cannot_verify_is_not_read(cluster):
    """The worker does not keep a UFS path that is longer than PATH_MAX."""
    cluster.admin.fs("CreateDirectory", path="/pub")
    cluster.admin.fs("SetAttribute", path="/pub", options={"owner": USER})
    path = "/pub" + ("/" + "n" * 254) * 16
    own = cluster.as_user.fs("CreateFile", path=path,
                             options={"writeType": "MUST_CACHE", "recursive": True}).fileInfo
    request = block_worker_pb2.ReadRequest(
        block_id=own.fileId & ~0xFFFFFF, offset=0, length=len(DATA),
        open_ufs_block_options={"ufs_path": f"{cluster.ufs}/closed", "mountId": own.mountId,
                                "no_cache": True, "block_size": len(DATA)})
    ended = threading.Event()

    def requests():
        yield request
        ended.wait(DEADLINE_S)

    try:
        with pytest.raises(grpc.RpcError, match="is no longer"):
            next(cluster.worker_as_user.bidi("BlockWorker", "ReadBlock", requests()))
    finally:
        ended.set()
