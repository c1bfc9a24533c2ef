"""Three real masters. The leader may die, hang, lose its disk or restart, and clients see only a
pause. MASTERS_KILLS (default 3) is how often the leader is killed under load."""

import json
import os
import re
import signal
import statistics
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest

from conftest import DEADLINE_S, master_metric, stop_process, wait_until, web_json
from masters import PATIENT, Masters, Writers
from netns import Host
from wire import Channel, common_pb2, file_system_master_pb2, journal_master_pb2, version_pb2

KILLS = int(os.environ.get("MASTERS_KILLS", "3"))
ALWAYS = file_system_master_pb2.FileSystemMasterCommonPOptions(syncIntervalMs=0)
WRITERS = int(os.environ.get("MASTERS_WRITERS", "8"))


@pytest.fixture
def masters(make_node):
    return Masters(make_node).start()


@pytest.fixture
def patient_masters(make_node):
    return Masters(make_node, properties=PATIENT).start()


@pytest.mark.slow(keep=1)
@pytest.mark.sanitized
def test_nothing_acknowledged_is_lost_when_leaders_are_killed(masters):
    pauses = []
    with Writers(masters, WRITERS) as writers:
        for _ in range(KILLS):
            time.sleep(1)
            pauses.append(masters.kill_leader(writers))
    made = writers.check()
    print(f"{made} made, pauses: median {statistics.median(pauses):.2f} s, "
          f"worst {max(pauses):.2f} s")
    assert max(pauses) < DEADLINE_S / 4  # scripts/bench/failover.py measures them


@pytest.mark.slow(keep=1)
def test_a_leader_that_hung_serves_no_stale_reads(patient_masters):
    masters = patient_masters
    old = masters.wait_for_leader()
    stale = Channel(old.master_address)
    stop_process(old.master.process)
    try:
        new = wait_until(lambda: next((m for m in masters.masters if m is not old and
                                       masters.leads(m)), None), "another master leads")
        Channel(new.master_address).call(
            "FileSystemMasterClientService", "CreateDirectory", path="/new",
            options=file_system_master_pb2.CreateDirectoryPOptions())
    finally:
        old.master.process.send_signal(signal.SIGCONT)
    for _ in range(20):  # the old leader must not report /new as missing
        with pytest.raises(grpc.RpcError) as error:
            stale.call("FileSystemMasterClientService", "GetStatus", path="/new")
        assert error.value.code() in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED,
                                      grpc.StatusCode.UNAUTHENTICATED), error.value


def test_a_new_client_does_not_wait_for_a_hung_leader(masters):
    old = masters.wait_for_leader()
    stop_process(old.master.process)
    try:
        # Each client gives up after 5 s, and the election may take as long.
        wait_until(lambda: masters.node.alluxio("fs", "ls", "/", check=False).returncode == 0,
                   "a new client is served")
    finally:
        old.master.process.send_signal(signal.SIGCONT)


def test_a_leader_that_hung_does_not_modify_the_ufs(masters):
    """Its pending requests may have been executed, and undone, under the new leader."""
    for name in ("removed", "renamed"):
        (masters.node.ufs / name).write_bytes(b"x")
        masters.channel().status(f"/{name}")
    old = masters.wait_for_leader()
    stale = Channel(old.master_address)
    stop_process(old.master.process)
    try:
        late = [stale.call_future("FileSystemMasterClientService", "Remove", path="/removed"),
                stale.call_future("FileSystemMasterClientService", "Rename", path="/renamed",
                                  dstPath="/other")]
        wait_until(lambda: any(masters.leads(master) for master in masters.masters
                               if master is not old), "another master leads")
    finally:
        old.master.process.send_signal(signal.SIGCONT)
    for call in late:
        assert call.exception().code() == grpc.StatusCode.UNAVAILABLE
    assert sorted(path.name for path in masters.node.ufs.iterdir()) == ["removed", "renamed"]


@contextmanager
def half_done(masters):
    """Yield a channel whose changes reach the UFS but not the journal. The standbys are stopped,
    and the leader is killed on exit, before it steps down. Another master leads afterwards."""
    leader, standbys = masters.wait_for_leader(), masters.standbys()
    for standby in standbys:
        stop_process(standby.master.process)
    try:
        yield Channel(leader.master_address)
        leader.master.kill()
    finally:
        for standby in standbys:
            standby.master.process.send_signal(signal.SIGCONT)
    masters.wait_for_leader()


def operation(number, **common):
    return {"commonOptions": file_system_master_pb2.FileSystemMasterCommonPOptions(
        operationId=file_system_master_pb2.FsOpPId(mostSignificantBits=7, leastSignificantBits=number),
        **common)}


def persist_empty(channel, path):
    channel.fs("CreateFile", path=path, options={"blockSizeBytes": 1 << 20})
    channel.fs("CompleteFile", path=path)
    channel.fs("ScheduleAsyncPersistence", path=path)


@pytest.mark.slow
def test_changes_interrupted_by_the_leaders_death_are_applied_once(patient_masters):
    """A client that retries a change gets its result, even if another client runs a metadata sync
    first. A file that was being persisted does not reappear after its removal. A rename starts in
    the UFS only after it has been replicated."""
    masters, ufs = patient_masters, patient_masters.node.ufs
    worker = masters.node.worker.process
    for folder in ("rm", "rmdir/d", "mv", "replace", "mvdir/d", "mkdir", "create", "late"):
        (ufs / folder).mkdir(parents=True)
    for name in ("rm/f", "mv/f", "replace/f", "replace/g", "mvdir/d/f", "create/f"):
        (ufs / name).write_text(name)
    service, through = "FileSystemMasterClientService", file_system_master_pb2.CACHE_THROUGH
    changes = [
        (service, "Remove", {"path": "/rm/f", "options": operation(1, syncIntervalMs=0)}),
        (service, "Remove", {"path": "/rmdir/d", "options": operation(2)}),
        (service, "Rename", {"path": "/mv/f", "dstPath": "/mv/g", "options": operation(3)}),
        ("PosixService", "RenameReplace", {"path": "/replace/f", "dst_path": "/replace/g", "operation_id":
                                           operation(4)["commonOptions"].operationId}),
        (service, "Rename", {"path": "/mvdir/d", "dstPath": "/mvdir/e", "options": operation(5)}),
        (service, "CreateDirectory", {"path": "/mkdir/d", "options": {**operation(6), "writeType": through}}),
        (service, "CreateFile",
         {"path": "/create/f", "options": {**operation(7), "overwrite": True, "blockSizeBytes": 1 << 20}}),
        (service, "Rename", {"path": "/unlisted/f", "dstPath": "/unlisted/g", "options": operation(8)}),
        ("PosixService", "RenameReplace", {"path": "/unlisted/d", "dst_path": "/unlisted/e", "operation_id":
                                           operation(9)["commonOptions"].operationId}),
    ]

    def tree():
        try:
            return {str(path.relative_to(ufs)) for path in ufs.rglob("*") if path.is_file() or not os.listdir(path)}
        except FileNotFoundError:  # the tree is changing
            return None

    def synced_paths():
        try:
            return {info.path for info in channel.list("/", recursive=True, commonOptions=ALWAYS)}
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.UNAVAILABLE, error
            return None

    other = {"create/f", "mkdir/d", "rm", "rmdir"}
    half = other | {"mv/f", "mvdir/d/f", "replace/f", "replace/g", "unlisted/d/f", "unlisted/f"}
    done = other | {"mv/g", "mvdir/e/f", "replace/g", "unlisted/e/f", "unlisted/g"}
    channel = masters.channel()
    channel.list("/", recursive=True)
    for name in ("f", "d/f"):  # this directory is never listed
        (ufs / "unlisted" / name).parent.mkdir(parents=True, exist_ok=True)
        (ufs / "unlisted" / name).write_text(name)
        channel.status(f"/unlisted/{name}")
    stop_process(worker)
    try:
        for name in ("removed", "renamed", "replaced"):
            persist_empty(channel, f"/late/{name}")
        with half_done(masters) as old:
            calls = [old.call_future(service, name, **fields) for service, name, fields in changes]
            worker.send_signal(signal.SIGCONT)
            wait_until(lambda: tree() == half | {"late/removed", "late/renamed", "late/replaced"},
                       "the UFS has the other changes")
            stop_process(worker)  # the next leader persists nothing
        assert all(call.exception().code() == grpc.StatusCode.UNAVAILABLE for call in calls)
        channel = masters.channel()
        # The sync must not import the half-done changes, or the calls below fail. All of them may
        # have been in flight to a standby in one log entry; then it finds no difference either.
        synced_paths()
        for service, name, fields in changes * 2:
            channel.call(service, name, **fields)
        channel.fs("Remove", path="/late/removed")
        channel.fs("Rename", path="/late/renamed", dstPath="/late/moved")
        channel.fs("CreateFile", path="/late/replaced", options={"blockSizeBytes": 1 << 20, "overwrite": True})
        channel.fs("Remove", path="/late/replaced")
        assert tree() == done | {"late"}
        assert wait_until(synced_paths, "the metadata sync succeeds") == {
            "/create", "/create/f", "/late", "/late/moved", "/mkdir", "/mkdir/d", "/mv", "/mv/g", "/mvdir",
            "/mvdir/e", "/mvdir/e/f", "/replace", "/replace/g", "/rm", "/rmdir",
            "/unlisted", "/unlisted/e", "/unlisted/e/f", "/unlisted/g"}
    finally:
        worker.send_signal(signal.SIGCONT)


@pytest.mark.slow(keep=1)
def test_standbys_redirect_clients_and_know_every_block(patient_masters):
    masters = patient_masters
    leader = masters.wait_for_leader()
    (masters.node.ufs / "f").write_bytes(b"x" * 100000)
    masters.node.alluxio("fs", "load", "/f")
    masters.node.alluxio("fs", "-Dalluxio.user.short.circuit.enabled=false",
                         "-Dalluxio.user.file.writetype.default=MUST_CACHE", "copyFromLocal",
                         str(masters.node.ufs / "f"), "/written")
    for standby in masters.standbys():
        channel = grpc.insecure_channel(standby.master_address)
        version = channel.unary_unary(
            "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion",
            request_serializer=version_pb2.GetServiceVersionPRequest.SerializeToString,
            response_deserializer=version_pb2.GetServiceVersionPResponse.FromString)
        asked = version_pb2.GetServiceVersionPRequest(
            serviceType=version_pb2.FILE_SYSTEM_MASTER_CLIENT_SERVICE)
        with pytest.raises(grpc.RpcError) as error:
            version(asked)
        assert error.value.code() == grpc.StatusCode.UNAVAILABLE
        asked.allowedOnStandbyMasters = True
        assert version(asked).version == 2

        def names_the_leader():
            with pytest.raises(grpc.RpcError) as error:
                Channel(standby.master_address).call("FileSystemMasterClientService", "GetStatus",
                                                     path="/")
            assert error.value.code() == grpc.StatusCode.UNAVAILABLE
            return leader.master_address in error.value.details()

        wait_until(names_the_leader, "the standby names the leader")
        wait_until(lambda: master_metric(standby, "UniqueBlocks") == 2, "the standby knows the blocks")
    (masters.node.ufs / "f").unlink()  # only the cache has it
    leader.master.kill()
    masters.wait_for_leader()
    assert masters.node.alluxio("fs", "cat", "/f").stdout == "x" * 100000


@pytest.mark.slow
def test_masters_log_unreachable_peers_and_the_leader_once(masters):
    def address(master):
        return f"{master.host.address}:{master.properties['alluxio.master.embedded.journal.port']}"

    def wait_logged(line):
        wait_until(lambda: any(f"event={line}\n" in each.master.text() for each in masters.masters), line)

    leader = masters.wait_for_leader()
    wait_logged(f"follows leader={address(leader)}")
    gone = masters.standbys()[0]
    gone.master.kill()
    wait_logged(f"master_silent address={address(gone)}")
    wait_until(lambda: f"Master {address(gone)} is unreachable." in str(
        web_json(masters.wait_for_leader().web_port, "master/webui_overview")["problems"]), "the web page shows it")
    gone.start_master()
    wait_logged(f"master_reachable address={address(gone)}")
    leader = masters.wait_for_leader()
    leader.master.kill()
    wait_logged(f"master_silent address={address(leader)}")
    wait_logged(f"follows leader={address(masters.wait_for_leader())}")
    for each in masters.masters:
        for about in masters.masters:
            events = re.findall(f"event=master_(silent|reachable) address={address(about)}\n", each.master.text())
            assert events == (["silent", "reachable"] * len(events))[:len(events)]


def test_the_leader_index_metric_uses_the_journal_addresses(make_node):
    hosts = [Host(f"127.0.0.{i}") for i in (1, 2, 3, 1)]
    masters = Masters(make_node, hosts=hosts)
    for each in masters.masters:  # same port on all hosts, since no RPC addresses are configured
        each.rpc_port = masters.rpc_ports[0]
        each.properties["alluxio.master.rpc.port"] = each.rpc_port
        del each.properties["alluxio.master.rpc.addresses"]
        each.write_conf()
    masters.start(worker=False)
    index = masters.masters.index(masters.wait_for_leader())
    for each in masters.masters:
        url = f"http://{each.host.address}:{each.web_port}/metrics/prometheus/"

        def names_it():
            with urllib.request.urlopen(url, timeout=10) as answer:
                page = answer.read().decode()
            return f"\nCluster_LeaderIndex {index}\n" in page and (
                "\nCluster_Workers " in page) == (each is masters.masters[index])
        wait_until(names_it, f"{url} names the leader, and has cluster metrics only on the leader")


@pytest.mark.slow
def test_a_reformatted_master_catches_up_while_the_others_serve(masters):
    emptied = masters.standbys()[0]
    with Writers(masters, 4) as writers:
        time.sleep(0.5)
        emptied.master.kill()
        emptied.format_master()
        emptied.start_master()
        wait_until(lambda: "event=journal_joined" in emptied.master.text(), "the master has rejoined")
        time.sleep(0.5)
    writers.check()
    others = [master for master in masters.masters if master is not emptied]
    others[0].master.kill()  # now the quorum needs the reformatted master
    writers.check()


def cut(log):
    os.truncate(log, log.stat().st_size - 5)


def forget_votes(log):
    """Damage the middle of the log's first write, which is normally a vote."""
    with open(log, "r+b") as file:
        file.seek(100)
        file.write(b"damaged")


@pytest.mark.slow
@pytest.mark.parametrize("damage", [cut, Path.unlink, forget_votes])
def test_a_master_with_a_damaged_log_rejoins_after_a_format(masters, damage):
    """A backup of the log, or its undamaged part, would lack entries that the master
    acknowledged."""
    standby = masters.standbys()[0]
    wait_until(lambda: "journal_joined" in standby.master.text(), "the standby is a voter")
    masters.node.alluxio("fs", "mkdir", "/a")
    standby.master.stop()
    damage(max((standby.work / "journal/raft").glob("*.log")))
    standby.start_master(wait=False)
    assert standby.master.process.wait(DEADLINE_S) == 1
    last = standby.master.text().splitlines()[-1]
    assert "format this master and start it: they bring it up to date" in last
    assert "copy" not in last and "remove" not in last
    standby.format_master()
    standby.start_master()
    wait_until(lambda: "journal_joined" in standby.master.text(), "the standby has caught up")


@pytest.mark.slow
def test_quorum_info_leadership_transfer_and_member_removal(patient_masters):
    masters = patient_masters
    leader = masters.wait_for_leader()
    other = masters.standbys()[0]
    address = common_pb2.NetAddress(host="127.0.0.1",
                                    rpcPort=masters.raft_ports[masters.masters.index(other)])

    def info():
        return masters.channel().call("JournalMasterClientService", "GetQuorumInfo").serverInfo

    assert len(info()) == 3
    wait_until(lambda: all(each.serverState == journal_master_pb2.AVAILABLE for each in info()),
               "all masters are available")
    assert [each.serverAddress.rpcPort for each in info() if each.isLeader] == [
        masters.raft_ports[masters.masters.index(leader)]]
    masters.channel().call("JournalMasterClientService", "TransferLeadership",
                           serverAddress=address)
    wait_until(lambda: masters.leads(other), "the chosen master leads")
    leader.master.kill()
    gone = common_pb2.NetAddress(host="127.0.0.1",
                                 rpcPort=masters.raft_ports[masters.masters.index(leader)])
    wait_until(lambda: any(each.serverState == journal_master_pb2.UNAVAILABLE for each in info()),
               "the killed master is unavailable")
    masters.channel().call("JournalMasterClientService", "RemoveQuorumServer", serverAddress=gone)
    assert len(info()) == 2


@pytest.mark.slow
def test_commands_report_that_there_is_no_leader(masters):
    def command_output():
        return masters.node.alluxio("fs", "ls", "/", "-Dalluxio.user.rpc.retry.max.duration=1s",
                                    check=False).stdout

    leader = masters.wait_for_leader()
    for master in masters.standbys():
        master.master.stop()
    wait_until(lambda: not masters.leads(leader), "the leader steps down")
    wait_until(lambda: "no master leads at the moment: see 'alluxio raft info'" in command_output(),
               "the missing leader is reported")
    leader.master.stop()
    wait_until(lambda: "refused" in command_output(), "the refused connection is reported")
    assert "raft info" not in command_output()


def test_a_master_missing_from_the_journal_addresses_reports_it(make_node):
    node = make_node({"alluxio.master.embedded.journal.addresses": "a:19200,b:19200,c:19200"})
    answer = node.run("alluxio-master", "--format", check=False)
    assert answer.returncode == 1
    assert "which is not among alluxio.master.embedded.journal.addresses=a:19200,b:19200,c:19200" \
        in answer.stderr
    assert f"127.0.0.1:{node.properties['alluxio.master.embedded.journal.port']}" in answer.stderr


@pytest.mark.slow
def test_new_masters_report_what_the_cluster_waits_for(make_node):
    masters = Masters(make_node)
    one, two, three = masters.masters
    addresses = three.properties["alluxio.master.embedded.journal.addresses"].split(",")

    def command_output():
        return masters.node.alluxio("raft", "info", check=False).stdout

    three.properties["alluxio.master.embedded.journal.addresses"] = f"{addresses[0]},{addresses[2]}"
    three.write_conf()
    for master in masters.masters:
        master.format_master()
    one.start_master(wait=False)
    two.start_master(wait=False)
    wait_until(lambda: f"when all its masters are up: start {addresses[2]}" in command_output(), "the missing master is reported")
    three.start_master(wait=False)
    wait_until(lambda: f"{addresses[2]} was formatted for other masters" in command_output(), "the mismatch is reported")
    wait_until(lambda: "event=new_master_waits" in one.master.text(), "the wait is logged")
    three.master.kill()
    three.properties["alluxio.master.embedded.journal.addresses"] = ",".join(addresses)
    three.write_conf()
    three.format_master()
    three.start_master()
    masters.wait_for_leader()


@pytest.mark.slow
def test_clients_and_workers_discover_a_master_added_later(make_node):
    """Their configuration lacks the new master. They learn of it from the configured ones."""
    masters = Masters(make_node, properties={
        **PATIENT, "alluxio.user.file.writetype.default": "MUST_CACHE"})
    node, *first, added = masters.node, *masters.masters
    for key in ("alluxio.master.rpc.addresses", "alluxio.master.embedded.journal.addresses"):
        for each in (node, *first):
            each.properties[key] = ",".join(str(each.properties[key]).split(",")[:2])
    for each in (node, *first):
        each.write_conf()
    for master in first:
        master.format_master()
        master.start_master(wait=False)
    masters.wait_for_leader()
    node.format_worker()
    node.start_worker()
    (node.directory / "local").write_text("only in the cache")
    node.alluxio("fs", "copyFromLocal", str(node.directory / "local"), "/f")

    added.format_master()
    added.start_master()
    address = f"127.0.0.1:{masters.raft_ports[2]}"
    assert "has a vote" in node.alluxio("raft", "add", address).stdout
    wait_until(lambda: node.alluxio("raft", "info", check=False).returncode == 0, "all masters are healthy")
    wait_until(lambda: "event=learned_master" in node.worker.text(), "the worker learns of the new master")
    node.alluxio("raft", "transfer", address)
    assert masters.wait_for_leader() is added
    assert node.alluxio("fs", "cat", "/f").stdout == "only in the cache"
    wait_until(lambda: node.alluxio("raft", "info", check=False).returncode == 0, "the new leader reaches all masters")
    info = json.loads(node.alluxio("raft", "info", "--json").stdout)
    assert info["leader"] == address and info["voters"] == info["votersReachable"] == 3

    # A node configured with a single master, as before the cluster grew.
    node.properties["alluxio.master.rpc.addresses"] = first[0].master_address
    node.write_conf()
    assert node.alluxio("fs", "cat", "/f").stdout == "only in the cache"
    node.worker.stop()
    node.start_worker()
    wait_until(lambda: node.alluxio("fs", "cat", "/f", check=False).returncode == 0, "the worker is back")
    assert "Votes   : 3, 3 of them reachable" in node.alluxio("raft", "info").stdout

    added.master.kill()
    masters.wait_for_leader()
    assert node.alluxio("fs", "cat", "/f").stdout == "only in the cache"


@pytest.mark.slow
def test_clients_agree_on_one_of_two_clusters(make_node):
    """Two masters that do not know each other, and clients that reach both."""
    less, more = make_node(), make_node()
    for node in (less, more):
        node.format_master()
        node.start_master()
    for i in range(5):
        more.alluxio("fs", "mkdir", f"/before{i}")
    addresses = [less.master_address, more.master_address]
    for i in range(12):
        client = make_node({"alluxio.master.rpc.addresses": ",".join(addresses)})
        client.alluxio("fs", "mkdir", f"/d{i}")
        addresses.reverse()
    strays = len(less.alluxio("fs", "ls", "/").stdout.splitlines())
    # A client waits 50 ms for the second reply. Accepting either master would give 6 strays.
    assert strays <= 3
    assert len(more.alluxio("fs", "ls", "/").stdout.splitlines()) == 17 - strays
