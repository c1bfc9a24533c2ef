"""Network partitions between three masters, two workers and a client, each on its own host. No
acknowledged change is lost, no reply is stale, and no call hangs forever. PARTITION_ROUNDS (default
1) is how often a test repeats its fault."""

import os
import signal
import time

import grpc
import pytest

from conftest import stop_process, wait_until
from load import SLOW, loaded, told
from masters import Cluster
from mounts import mounted, needs_fuse
from wire import Channel

pytestmark = [needs_fuse, pytest.mark.slow]

ROUNDS = int(os.environ.get("PARTITION_ROUNDS", "1"))
FAULT_S = 3
WORKER_FAULT_S = 20  # an unresponsive worker is abandoned after 7 s, later on a slow machine


@pytest.fixture
def network(make_network):
    return make_network(6)


@pytest.fixture
def cluster(network, make_node):
    return Cluster(make_node, network.hosts, {
        "alluxio.user.rpc.retry.max.duration": "60s",
        "alluxio.user.block.read.retry.max.duration": "60s",
    }).start()


@pytest.fixture
def mount(cluster):
    with mounted(cluster.node) as mount:
        yield mount


def terms(cluster):
    """Return how many times a master became the leader."""
    return sum(master.master.text().count("event=serving_as_leader") for master in cluster.masters)


def status_code_of(address, path):
    """Return the status code of GetStatus for the path on the master at this address."""
    try:
        Channel(address).call("FileSystemMasterClientService", "GetStatus", path=path, timeout=5)
        return grpc.StatusCode.OK
    except grpc.RpcError as error:
        return error.code()


def transfer_leadership(cluster, master):
    """Make this master the leader."""
    address = f"{master.host.address}:{cluster.raft_ports[cluster.masters.index(master)]}"
    wait_until(lambda: cluster.node.alluxio("raft", "transfer", address, check=False).returncode == 0,
               f"{address} is up to date and leads", pause_s=0.2)


def check(cluster, loads):
    """Assert that no call failed, no byte was wrong and no file is missing."""
    print(f"{terms(cluster)} terms, {told(loads)}")
    failures = [failure for load in loads for failure in load.failures]
    assert not failures, "\n".join(failures[:10])
    for load in loads:
        load.check_end(cluster.node.ufs)


def test_a_partitioned_leader_stops_leading(network, cluster, mount):
    with loaded(mount, 4) as loads:
        time.sleep(1)
        old = cluster.wait_for_leader()
        network.cut([old.host], [host for host in network.hosts if host is not old.host])
        new = wait_until(cluster.leader, "another master leads")
        assert new is not old
        (mount.point / "new").mkdir()
        # The old leader must not report /new as missing.
        assert old.host.call(status_code_of, old.master_address, "/new") not in (
            grpc.StatusCode.OK, grpc.StatusCode.NOT_FOUND)
        time.sleep(FAULT_S)
        network.heal()
        time.sleep(1)
    transfer_leadership(cluster, old)  # its log must match the others'
    check(cluster, loads)


@pytest.mark.parametrize("hears", [True, False], ids=["hears", "is_heard"])
def test_a_leader_with_a_one_way_link_is_replaced(network, cluster, mount, hears):
    with loaded(mount, 4) as loads:
        time.sleep(1)
        old = cluster.wait_for_leader()
        others = [master.host for master in cluster.standbys()]
        network.cut(*([old.host], others) if hears else (others, [old.host]), one_way=True)
        wait_until(lambda: cluster.leader() not in (old, None), "another master leads")
        time.sleep(FAULT_S)
        network.heal()
        time.sleep(1)
    transfer_leadership(cluster, old)
    check(cluster, loads)


def test_a_leader_that_vanishes_while_another_fetches_its_checkpoint_is_replaced(network, make_node):
    cluster = Cluster(make_node, network.hosts,
                      {"alluxio.master.journal.checkpoint.period.entries": "20"}).start()
    behind = cluster.standbys()[0]
    wait_until(lambda: "journal_joined" in behind.master.text(), "the standby is a voter")
    behind.master.stop()
    others = [master for master in cluster.masters if master is not behind]
    cluster.node.alluxio("fs", "mkdir", *(f"/{number}" for number in range(100)))
    for master in others:  # they keep the log since their second-to-last checkpoint
        master.master.stop()
    for master in others:
        master.start_master(wait=False)
    old = cluster.wait_for_leader()
    network.impair(0.2, 0)  # slows down the checkpoint fetch
    behind.start_master(wait=False)
    wait_until(lambda: "event=checkpoint_fetch " in behind.master.text(), "the checkpoint fetch starts", pause_s=0.01)
    network.cut([old.host], [host for host in network.hosts if host is not old.host])
    network.impair(0, 0)
    # A standby that blocked on the fetch would take 30 s.
    wait_until(lambda: cluster.leader() not in (old, None), "another master leads", 25 * SLOW)
    network.heal()


def test_a_standby_that_receives_nothing_causes_no_election(network, cluster, mount):
    with loaded(mount, 4) as loads:
        for _ in range(2):  # a busy machine can cause an election too, but not every time
            deaf = cluster.standbys()[0]
            before = terms(cluster)
            network.cut([host for host in network.hosts if host is not deaf.host], [deaf.host],
                        one_way=True)
            time.sleep(FAULT_S)
            network.heal()
            time.sleep(1)
            if terms(cluster) == before:
                break
    assert terms(cluster) == before or SLOW > 1  # sanitizers may stall a leader for that long
    check(cluster, loads)


def test_a_slow_and_lossy_link_causes_no_failure_or_election(network, cluster, mount):
    network.impair(0.1, 0.05)
    with loaded(mount, 4) as loads:
        for _ in range(2):  # as above
            before = terms(cluster)
            time.sleep(2 * FAULT_S * ROUNDS)
            if terms(cluster) == before:
                break
    network.heal()
    assert terms(cluster) == before or SLOW > 1  # sanitizers may stall a leader for that long
    check(cluster, loads)


def test_a_hung_leader_is_replaced(cluster, mount):
    with loaded(mount, 4) as loads:
        for _ in range(ROUNDS):
            time.sleep(1)
            old = cluster.wait_for_leader()
            stop_process(old.master.process)
            try:
                wait_until(lambda: cluster.leader() not in (old, None), "another master leads")
                time.sleep(FAULT_S)
            finally:
                old.master.process.send_signal(signal.SIGCONT)
            time.sleep(1)
    transfer_leadership(cluster, old)
    check(cluster, loads)


def check_worker_failover(cluster, loads):
    """Assert that no call waited for the worker to return."""
    assert max(load.slowest for load in loads) < 0.8 * WORKER_FAULT_S or SLOW > 1
    check(cluster, loads)


@pytest.mark.parametrize("side", ["masters", "client"])
def test_clients_fail_over_from_a_partitioned_worker(network, cluster, mount, side):
    lost = cluster.workers[0].host
    others = network.hosts[:3] if side == "masters" else [cluster.node.host]
    with loaded(mount, 4) as loads:
        time.sleep(1)
        network.cut([lost], others)
        time.sleep(WORKER_FAULT_S)
        network.heal()
        time.sleep(1)
    check_worker_failover(cluster, loads)


def test_clients_fail_over_from_a_hung_worker(cluster, mount):
    with loaded(mount, 4) as loads:
        time.sleep(1)
        stopped = cluster.workers[0].worker.process
        stop_process(stopped)
        try:
            time.sleep(WORKER_FAULT_S)
        finally:
            stopped.send_signal(signal.SIGCONT)
        time.sleep(1)
    check_worker_failover(cluster, loads)
