"""Helpers and fixtures for tests that call a master directly through gRPC."""

import os
import uuid

import grpc
import pytest

from wire import Channel, block_master_pb2, common_pb2, file_system_master_pb2 as fs_pb2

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


@pytest.fixture
def alice(node):
    channel = Channel(node.master_address, "alice")
    yield channel
    channel.close()


def put(node, path, text="x"):
    target = node.ufs / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)
    return target
