"""The master's other services: streamed registration, configuration, metrics and periodic tasks."""

import json
import os
import queue
import time
import urllib.error
import urllib.request

import pytest

from conftest import iterations, wait_until, web_json
from master_calls import (INVALID_ARGUMENT, MUST_CACHE, NOT_FOUND, FakeWorker, create,
                          fails)
from wire import Channel, block_master_pb2, common_pb2, file_system_master_pb2 as fs_pb2

CONF = "MetaMasterConfigurationService"
FAST = {
    "alluxio.master.ttl.checker.interval": "100ms",
    "alluxio.master.lost.worker.detection.interval": "100ms",
    "alluxio.master.lost.worker.file.detection.interval": "100ms",
    "alluxio.master.replication.check.interval": "100ms",
}
WORKER_TIMEOUT = "10s"  # long enough for the test to use its workers before they time out


@pytest.fixture
def node(make_node):
    """A master with short check intervals. The test supplies the workers."""
    node = make_node({**FAST, "s3a.secretKey": "never-shown"})
    node.format_master()
    node.start_master()
    return node


@pytest.fixture
def root(node):
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    yield channel
    channel.close()


def put(node, path, text="x"):
    target = node.ufs / path.lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text)


def exists(channel, path):
    return channel.fs("Exists", path=path, options={
        "loadMetadataType": fs_pb2.NEVER}).exists


# --- Streamed registration ---

class Registration:
    """A RegisterWorkerStream whose messages the test sends one by one."""

    def __init__(self, worker):
        assert worker.call("RequestRegisterLease", workerId=worker.id, blockCount=1).allowed
        self.requests = queue.Queue()
        self.call = worker.channel.bidi("BlockMasterWorkerService", "RegisterWorkerStream",
                                        iter(self.requests.get, None))

    def send(self, request):
        self.requests.put(request)

    def half_close(self):
        self.requests.put(None)


def more_blocks(worker, blocks):
    request = block_master_pb2.RegisterWorkerPRequest(workerId=worker.id)
    entry = request.currentBlocks.add()
    entry.key.tierAlias = entry.key.mediumType = "MEM"
    entry.value.blockId.extend(blocks)
    return request


def test_each_registration_message_is_acknowledged_before_the_stream_ends(node, root):
    for name in "abc":
        put(node, f"/{name}")
    blocks = [root.status(f"/{name}").blockIds[0] for name in "abc"]
    worker = FakeWorker(root)
    stream = Registration(worker)
    stream.send(worker.registration(blocks[:1]))
    next(stream.call)
    stream.send(more_blocks(worker, blocks[1:2]))
    next(stream.call)
    assert root.status("/a").inAlluxioPercentage == 0  # applied only when the stream ends
    stream.send(more_blocks(worker, blocks[2:]))
    next(stream.call)
    stream.half_close()
    assert list(stream.call) == []
    assert [root.status(f"/{name}").inAlluxioPercentage for name in "abc"] == [100] * 3


@pytest.mark.slow
def test_a_registration_of_a_million_blocks_is_accepted(root):
    blocks = [number << 24 for number in range(1000, 1000 + iterations(1_000_000))]
    worker = FakeWorker(root)
    worker.register_by_stream(blocks)
    # None of them belongs to a file.
    command = worker.heartbeat()
    assert command.commandType == common_pb2.Free and set(command.data) <= set(blocks)


def test_a_registration_without_its_first_message_is_refused(root):
    worker = FakeWorker(root)
    stream = Registration(worker)
    stream.send(more_blocks(worker, [1 << 24]))
    fails(INVALID_ARGUMENT, list, stream.call)
    stream.half_close()


def test_a_registration_without_a_message_is_refused(root):
    stream = Registration(FakeWorker(root))
    stream.half_close()
    fails(INVALID_ARGUMENT, list, stream.call)


def test_an_unknown_worker_cannot_register(root):
    worker = FakeWorker(root)
    request = worker.registration()
    request.workerId = worker.id + 1
    answers = root.bidi("BlockMasterWorkerService", "RegisterWorkerStream", iter([request]))
    fails(NOT_FOUND, list, answers)


def test_a_cancelled_registration_changes_nothing(node, root):
    put(node, "/f")
    (block,) = root.status("/f").blockIds
    worker = FakeWorker(root)
    stream = Registration(worker)
    stream.send(worker.registration([block]))
    next(stream.call)
    stream.call.cancel()
    stream.half_close()
    assert root.status("/f").inAlluxioPercentage == 0
    assert worker.heartbeat().commandType == common_pb2.Register
    worker.register([block])
    assert root.status("/f").inAlluxioPercentage == 100


# --- Configuration ---

def configuration(channel, **options):
    answer = channel.call(CONF, "GetConfiguration", **options)
    return answer, {one.name: one for one in answer.clusterConfigs}


def test_clients_get_the_cluster_configuration_without_secrets(make_node):
    node = make_node({"alluxio.user.file.writetype.default": "CACHE_THROUGH",
                      "alluxio.user.hostname": "here", "aws.secretKey": "secret",
                      "alluxio.worker.tieredstore.levels": "1"})
    node.format_master()
    node.start_master()
    channel = Channel(node.master_address, None)
    _, raw = configuration(channel, rawValue=True)
    assert raw["alluxio.user.file.writetype.default"].value == "CACHE_THROUGH"
    assert "SITE_PROPERTY" in raw["alluxio.user.file.writetype.default"].source
    assert "alluxio.user.hostname" not in raw and "s3a.secretKey" not in raw
    assert "alluxio.worker.tieredstore.levels" not in raw
    assert "alluxio.user.block.size.bytes.default" not in raw  # clients know the defaults
    _, shown = configuration(channel, rawValue=False)
    assert shown["alluxio.user.block.size.bytes.default"].source == "DEFAULT"
    assert shown["s3a.secretKey"].value == "******"
    assert len(shown) > 500 and shown["alluxio.version"].value == "2.9.3"
    only_paths, none = configuration(channel, ignoreClusterConf=True)
    assert none == {} and only_paths.pathConfigHash and not only_paths.clusterConfigHash
    channel.close()


def test_path_defaults_are_kept_and_change_the_hash(node, root):
    before = root.call(CONF, "GetConfigHash").pathConfigHash
    root.call(CONF, "SetPathConfiguration", path="/a",
              properties={"alluxio.user.file.readtype.default": "NO_CACHE",
                          "alluxio.user.file.metadata.sync.interval": "10s"})
    root.call(CONF, "SetPathConfiguration", path="/b/",
              properties={"alluxio.user.file.readtype.default": "CACHE"})
    changed = root.call(CONF, "GetConfigHash").pathConfigHash
    assert changed != before

    def paths(channel):
        answer, _ = configuration(channel, ignoreClusterConf=True)
        assert answer.pathConfigHash == channel.call(CONF, "GetConfigHash").pathConfigHash
        return {path: {one.name: one.value for one in properties.properties}
                for path, properties in answer.pathConfigs.items()}

    expected = {"/a": {"alluxio.user.file.readtype.default": "NO_CACHE",
                       "alluxio.user.file.metadata.sync.interval": "10s"},
                "/b": {"alluxio.user.file.readtype.default": "CACHE"}}
    assert paths(root) == expected
    node.master.kill()
    node.start_master()
    again = Channel(node.master_address, os.environ.get("USER", "root"))
    assert paths(again) == expected
    assert again.call(CONF, "GetConfigHash").pathConfigHash == changed
    again.call(CONF, "RemovePathConfiguration", path="/a",
               keys=["alluxio.user.file.readtype.default"])
    again.call(CONF, "RemovePathConfiguration", path="/b")
    assert paths(again) == {"/a": {"alluxio.user.file.metadata.sync.interval": "10s"}}
    again.call(CONF, "RemovePathConfiguration", path="/a")
    assert again.call(CONF, "GetConfigHash").pathConfigHash == before
    again.close()


def test_workers_receive_the_cache_share_and_policy_of_each_path(root):
    policy = "alluxd.worker.cache.policy"
    root.call(CONF, "SetPathConfiguration", path="/parted",
              properties={"alluxd.worker.cache.percent": "25", policy: "lru"})
    root.call(CONF, "SetPathConfiguration", path="/parted/a", properties={policy: "epoch"})
    assert "auto, epoch, s3fifo, lru, lrfu" in fails(INVALID_ARGUMENT, root.call, CONF, "SetPathConfiguration",
                                                     path="/parted", properties={policy: "fifo"})
    datasets = root.call("FileSystemMasterWorkerService", "GetPinnedFileIds").datasets
    by_path = {one.path: one for one in datasets}
    for path in ("/parted", "/parted/a"):
        root.call(CONF, "RemovePathConfiguration", path=path)
    assert sorted((one.path, one.part_path, one.part_percent, one.policy_path, one.policy) for one in datasets) == [
        ("/", "", 0, "", ""), ("/parted", "/parted", 25, "/parted", "lru"),
        ("/parted/a", "/parted", 25, "/parted/a", "epoch")]
    assert by_path["/parted"].ufs_path == by_path["/"].ufs_path + "/parted"


@pytest.mark.slow(keep=3)
@pytest.mark.parametrize("key, value", [
    ("alluxd.worker.cache.percent", "101"),
    ("alluxio.user.file.readtype.default", "SOMETIMES"),
    ("alluxio.user.file.metadata.sync.interval", "soon"),
    ("alluxio.user.block.size.bytes.default", "large"),
    ("alluxio.user.block.size.bytes.default", "0"),
    ("alluxio.user.short.circuit.enabled", "perhaps"),
    ("alluxio.user.file.replication.max", "1.5"),
    ("alluxio.master.worker.timeout", "1min"),
    ("no.such.key", "1"),
    ("aws.secretKey", "x"),
])
def test_an_invalid_path_default_is_refused(root, key, value):
    fails(INVALID_ARGUMENT, root.call, CONF, "SetPathConfiguration", path="/a",
          properties={key: value})
    assert not configuration(root)[0].pathConfigs


def test_configuration_updates_are_refused_unless_enabled(node, root):
    assert "alluxio.conf.dynamic.update.enabled" in fails(
        INVALID_ARGUMENT, root.call, CONF, "UpdateConfiguration",
        properties={"alluxio.master.worker.timeout": "1min"})


def test_a_dynamic_configuration_update_survives_a_restart(make_node):
    node = make_node({"alluxio.conf.dynamic.update.enabled": "true"})
    node.format_master()
    node.start_master()
    key = "alluxio.master.ttl.checker.interval"
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    before = channel.call(CONF, "GetConfigHash").clusterConfigHash
    status = channel.call(CONF, "UpdateConfiguration", properties={
        key: "7min", "alluxio.master.rpc.port": "1", "no.such.key": "1",
        "alluxio.master.persistence.max.interval": "often"}).status
    assert dict(status) == {key: True, "alluxio.master.rpc.port": status[
        "alluxio.master.rpc.port"], "no.such.key": False,
        "alluxio.master.persistence.max.interval": False}
    # Saved at once, for an immediate restart.
    assert f"{key}=7min\n" in next(node.directory.glob("**/updates.properties")).read_text()
    assert configuration(channel)[1][key].value == "7min"
    assert channel.call(CONF, "GetConfigHash").clusterConfigHash != before
    channel.close()
    node.master.kill()
    node.start_master()
    channel = Channel(node.master_address, os.environ.get("USER", "root"))
    wait_until(lambda: configuration(channel)[1][key].value == "7min", "the update is restored")
    channel.close()


# --- Metrics ---

def metric(instance, name, value, kind=common_pb2.COUNTER, **tags):
    return common_pb2.Metric(instance=instance, name=name, value=value, metricType=kind, tags=tags)


def test_client_and_worker_metrics_are_aggregated(node, root):
    def heartbeat(source, *metrics):
        root.call("MetricsMasterClientService", "MetricsHeartbeat",
                  options={"clientMetrics": [{"source": source, "metrics": metrics}]})

    def metrics():
        return root.call("MetricsMasterClientService", "GetMetrics").metrics

    worker = FakeWorker(root).register()
    heartbeat("app-1", metric("Client", "BytesReadLocal", 100))
    heartbeat("app-2", metric("Client", "Client.BytesReadLocal", 50),
              metric("Client", "BytesWrittenLocal", float("nan")),
              metric("Client", "BytesWrittenLocal", -5), metric("Client", "Unheard", 5),
              metric("Client", "BytesReadLocal", 7, kind=common_pb2.GAUGE))
    request = block_master_pb2.BlockHeartbeatPRequest(workerId=worker.id)
    request.options.metrics.extend([
        metric("Worker", "BytesReadRemote", 50),
        metric("Worker", "BytesWrittenRemote", 9),
        metric("Worker", "BytesWrittenDomain", 6000),
        metric("Worker", "BytesReadPerUfs", 40, UFS="%2Fdata"),
        metric("Worker", "BytesReadPerUfs", 10, UFS="s3:%2F%2Fb"),
        metric("Worker", "CacheHitsPerPath", 9, PATH="%2F"),
        metric("Worker", "CacheMissesPerPath", 1, PATH="%2Fdata"),
        metric("Worker", "ActiveRpcReadCount", 3)])
    root.call("BlockMasterWorkerService", "BlockHeartbeat", request=request)
    values = metrics()
    assert values["Cluster.BytesReadLocal"].doubleValue == 150
    assert values["Cluster.BytesWrittenLocal"].doubleValue == 0
    assert values["Cluster.BytesReadRemote"].doubleValue == 50
    assert 0 < values["Cluster.BytesWrittenDomainThroughput"].doubleValue <= 6000
    assert values["Cluster.BytesReadUfsAll"].doubleValue == 50
    assert values["Cluster.BytesReadPerUfs.UFS:%2Fdata"].doubleValue == 40
    assert values["Cluster.ActiveRpcReadCount"].doubleValue == 3
    assert values["Cluster.CacheHitRate"].doubleValue == 0.9  # whatever was read from a UFS
    assert values["Cluster.RegisterClients"].doubleValue == 2
    assert values["Cluster.Workers"].doubleValue == 1
    assert values["Cluster.CapacityTotal"].doubleValue == 1 << 30
    assert values["Cluster.LeaderId"].stringValue.startswith("127.0.0.1:")
    assert values["Master.TotalPaths"].doubleValue == 1
    heartbeat("app-1", metric("Client", "BytesWrittenLocal", 7))
    page = web_json(node.web_port, "master/webui_metrics")
    assert (page["totalBytesWrittenLocal"], page["totalBytesWrittenRemote"]) == ("7B", "9B")
    assert (page["cacheHits"], page["cacheMisses"]) == (9, 1)
    for user in ("alice", "bob", "alice"):
        channel = Channel(node.master_address, user)
        fails(NOT_FOUND, channel.call, "FileSystemMasterClientService", "GetStatus", path="/absent")
        channel.close()
    values = metrics()
    assert [values[f"Master.GetStatusFailures{of}"].doubleValue for of in ("", ".User:alice", ".User:bob")] == [3, 2, 1]
    root.call("MetricsMasterClientService", "ClearMetrics")
    values = metrics()
    assert values["Cluster.BytesReadLocal"].doubleValue == 0
    assert "Master.clearMetrics" in values and "Master.ClearMetrics" not in values
    assert values["Cluster.ActiveRpcReadCount"].doubleValue == 3  # active calls are not cleared


def test_the_web_port_reports_the_cluster_state(node, root):
    FakeWorker(root).register()
    for name in ("<script>alert(1)<&\"'>", "a\nb", "\udcff"):
        (node.ufs / name).write_text("odd")
    (node.ufs / "private").mkdir(0o700)
    (node.ufs / "private" / "secret").touch()

    def get(path):
        url = f"http://127.0.0.1:{node.web_port}{path}"
        with urllib.request.urlopen(url, timeout=30) as answer:
            return answer.read().decode()

    info = json.loads(get("/api/v1/master/info"))
    assert info["version"] == "2.9.3" and info["rpcAddress"] == f"127.0.0.1:{node.rpc_port}"
    assert info["capacity"] == {"total": 1 << 30, "used": 0}
    assert info["tierCapacity"] == {"MEM": {"total": 1 << 30, "used": 0}}
    assert [worker["address"]["host"] for worker in info["workers"]] == ["worker-1"]
    assert info["lostWorkers"] == [] and info["mountPoints"]["/"]["ufsUri"] == str(node.ufs)
    assert info["configuration"]["alluxio.master.rpc.port"] == str(node.rpc_port)
    assert info["metrics"]["Master.TotalPaths"] == 1
    wait_until(lambda: json.loads(get("/api/v1/master/info"))["ufsCapacity"]["total"] > 0,
               "the root UFS reports its capacity")
    assert "Master_TotalPaths 1" in get("/metrics/prometheus/")

    def api(name):
        return json.loads(get(f"/api/v1/master/{name}"))

    assert api("worker_count") == 1 and api("rpc_address") == info["rpcAddress"]
    overview = api("webui_overview")
    assert overview["masterRole"] == "PRIMARY" and overview["liveWorkerNodes"] == "1"
    assert (overview["configCheckStatus"], overview["configCheckErrors"]) == ("PASSED", {})
    assert "configCheckStatus" not in api("webui_overview?configCheck=0")
    assert info["mountPoints"]["/"]["mountId"] == 1
    assert [master["leader"] for master in overview["masters"]] == [True]
    assert api("webui_workers")["normalNodeInfos"][0]["host"] == "worker-1"
    assert {one["left"]: one["middle"] for one in api("webui_config")["configuration"]}["s3a.secretKey"] == "******"
    assert "never-shown" not in get("/api/v1/master/info") + get("/api/v1/master/webui_mounttable")
    assert "event=" in api("webui_logs?path=master.log&offset=100000&end=1")["fileData"]
    # Names are plain text, and urlPath resolves to the file whatever bytes its name has.
    listed = api("webui_browse?path=/&limit=10")
    names = {each["name"]: each["urlPath"] for each in listed["fileInfos"]}
    assert listed["ntotalFile"] == 4 and set(names) == {"private", "<script>alert(1)<&\"'>", "a\nb", "\ufffd"}
    for path in names.values():
        assert api(f"webui_browse?path={path}")["currentDirectory"]["urlPath"] == path
    assert [each["name"] for each in api("webui_browse?offset=1&limit=1&end=1")["fileInfos"]] == ["\ufffd"]
    assert len(api("webui_browse?after=a%0Ab")["fileInfos"]) == 2
    # The port is unauthenticated, so it shows only what any user may see.
    refused = api("webui_browse?path=/private")
    assert "Permission denied" in refused["accessControlException"] and refused["fileInfos"] == []
    assert "does not exist" in api("webui_browse?path=/absent")["fileDoesNotExistException"]
    for wrong in ("offset=-1", "limit=0", "limit=1001", "offset=x"):
        with pytest.raises(urllib.error.HTTPError, match="400"):
            api(f"webui_browse?{wrong}")
    assert "<script src=" in get("/") and "api/v1/" in get("/app.js") and "{" in get("/style.css")


# --- The quorum ---

def test_a_single_master_leads_and_refuses_transfer_and_removal(root):
    assert root.call("JournalMasterClientService", "GetNodeState").node_state == 1
    fails(INVALID_ARGUMENT, root.call, "JournalMasterClientService", "TransferLeadership")
    fails(INVALID_ARGUMENT, root.call, "JournalMasterClientService", "RemoveQuorumServer")
    # Clients ask the new leader, which does not know the transfer. An empty message means success.
    message = root.call("JournalMasterClientService", "GetTransferLeaderMessage",
                        transferId="1").transMsg.msg
    assert message == ""
    root.call("JournalMasterClientService", "ResetPriorities")


def test_a_checkpoint_is_made_on_demand(node, root):
    create(root, "/f", 0)
    assert root.call("MetaMasterClientService", "Checkpoint").masterHostname == "127.0.0.1"
    node.master.kill()
    node.start_master()
    again = Channel(node.master_address, os.environ.get("USER", "root"))
    assert again.status("/f").completed
    again.close()


# --- Periodic tasks ---

def set_ttl(channel, path, ttl_ms, action):
    channel.fs("SetAttribute", path=path, options={
        "commonOptions": fs_pb2.FileSystemMasterCommonPOptions(ttl=ttl_ms, ttlAction=action)})


def test_a_ttl_deletes_from_the_namespace_and_the_ufs(node, root):
    put(node, "/d/e/f")
    put(node, "/keep")
    root.list("/", recursive=True)
    create(root, "/d/cached", 0, writeType=MUST_CACHE)
    set_ttl(root, "/d", 1, common_pb2.DELETE)
    wait_until(lambda: not exists(root, "/d"), "the directory has expired")
    assert not (node.ufs / "d").exists()
    assert exists(root, "/keep") and (node.ufs / "keep").exists()


def test_a_ttl_spares_unloaded_ufs_files(node, root):
    put(node, "/d/f")
    root.list("/d")
    put(node, "/d/unseen")
    set_ttl(root, "/d", 1, common_pb2.DELETE)
    wait_until(lambda: not exists(root, "/d/f"), "the known file has expired")
    assert not (node.ufs / "d/f").exists() and (node.ufs / "d/unseen").exists()
    assert exists(root, "/d")


def test_a_ttl_spares_a_directory_with_a_nested_mount(node, root, tmp_path):
    other = tmp_path / "other"
    other.mkdir()
    (other / "f").write_text("x")
    put(node, "/d/f")
    put(node, "/later")
    root.fs("Mount", alluxioPath="/d/m", ufsPath=str(other))
    root.list("/", recursive=True)
    set_ttl(root, "/d", 1, common_pb2.DELETE)
    set_ttl(root, "/later", 1, common_pb2.DELETE)
    wait_until(lambda: not exists(root, "/later"), "a later check has run")
    assert (other / "f").exists() and (node.ufs / "d/f").exists()


def test_a_ttl_with_delete_alluxio_keeps_the_ufs_file(node, root):
    put(node, "/f")
    assert root.status("/f").persisted
    set_ttl(root, "/f", 1, common_pb2.DELETE_ALLUXIO)
    wait_until(lambda: not exists(root, "/f"), "the file has expired")
    assert (node.ufs / "f").exists()


def test_a_ttl_frees_once_and_only_persisted_files(node, root):
    put(node, "/f")
    (block,) = root.status("/f").blockIds
    worker = FakeWorker(root).register([block])
    root.fs("SetAttribute", path="/f", options={"pinned": True})
    set_ttl(root, "/f", 1, common_pb2.FREE)
    wait_until(lambda: root.status("/f").ttl == -1, "the TTL has fired")
    assert list(worker.heartbeat().data) == [block]
    create(root, "/unpersisted", 0, writeType=MUST_CACHE)
    set_ttl(root, "/unpersisted", 1, common_pb2.FREE)
    put(node, "/g")
    root.status("/g")
    set_ttl(root, "/g", 1, common_pb2.FREE)
    wait_until(lambda: root.status("/g").ttl == -1, "a later check has run")
    assert root.status("/unpersisted").ttl == 1


@pytest.mark.slow(keep=1)
def test_files_are_lost_with_their_worker_and_recover_when_it_returns(make_node):
    node = make_node({**FAST, "alluxio.master.worker.timeout": WORKER_TIMEOUT})
    node.format_master()
    node.start_master()
    root = Channel(node.master_address, os.environ.get("USER", "root"))
    worker = FakeWorker(root).register()
    create(root, "/f", blockSizeBytes=100, writeType=MUST_CACHE)
    block = root.fs("GetNewBlockIdForFile", path="/f").id
    worker.commit(block, 10)
    root.fs("CompleteFile", path="/f")
    wait_until(lambda: root.status("/f").persistenceState == "LOST", "the worker is lost")
    values = root.call("MetricsMasterClientService", "GetMetrics").metrics
    assert values["Master.LostFileCount"].doubleValue == 1
    assert values["Cluster.LostWorkers"].doubleValue == 1
    assert worker.heartbeat().commandType == common_pb2.Register
    worker.register([block])

    def found():
        worker.heartbeat()
        return root.status("/f").persistenceState == "NOT_PERSISTED"
    wait_until(found, "the file is back")
    root.close()


@pytest.mark.slow
def test_files_of_a_worker_that_died_with_the_master_are_lost(make_node):
    """The restarted master never knew that worker, so it sees no worker time out."""
    node = make_node({**FAST, "alluxio.master.worker.timeout": WORKER_TIMEOUT})
    node.format_master()
    node.start_master()
    root = Channel(node.master_address, os.environ.get("USER", "root"))
    lost, other = FakeWorker(root).register(), FakeWorker(root, "worker-2").register()
    blocks = []
    for path, worker in (("/lost", lost), ("/kept", other)):
        create(root, path, blockSizeBytes=100, writeType=MUST_CACHE)
        blocks.append(root.fs("GetNewBlockIdForFile", path=path).id)
        worker.commit(blocks[-1], 10)
        root.fs("CompleteFile", path=path)
    node.master.kill()
    root.close()
    node.start_master()
    root = Channel(node.master_address, os.environ.get("USER", "root"))
    other = FakeWorker(root, "worker-2").register(blocks[1:])

    def is_lost():
        other.heartbeat()
        return root.status("/lost").persistenceState == "LOST"
    wait_until(is_lost, "the loss is noticed")
    assert root.status("/kept").persistenceState == "NOT_PERSISTED"
    root.close()


def test_excess_replicas_are_removed(node, root):
    put(node, "/f")
    (block,) = root.status("/f").blockIds
    workers = [FakeWorker(root, host=f"worker-{number}").register([block])
               for number in range(3)]
    root.fs("SetAttribute", path="/f", options={"replicationMax": 1})
    asked = set()

    def two_are_asked():
        for worker in workers:
            if block in worker.heartbeat().data:
                asked.add(worker.id)
        return len(asked) == 2
    wait_until(two_are_asked, "two of three replicas are freed")
    time.sleep(0.3)  # three more checks: the last replica must stay
    two_are_asked()
    assert len(asked) == 2
