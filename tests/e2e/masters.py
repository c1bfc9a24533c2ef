"""Three masters, workers and clients on one machine. Each master has its own directory and site
file, as if it ran on its own machine."""

import threading
import time

import grpc

from conftest import DEADLINE_S, free_ports, wait_until
from netns import LOOPBACK, Host
from wire import Channel, file_system_master_pb2

# For tests that need a stable leader: it survives a short stall of a master. A test that kills it
# must wait for the next leader before running a command, because commands give up after 5 s.
PATIENT = {"alluxio.master.embedded.journal.election.timeout.min": "3s",
           "alluxio.master.embedded.journal.election.timeout.max": "5s"}


def leads(address):
    """Return true if the master at this address reports that it is the leader."""
    channel = grpc.insecure_channel(address, options=[("grpc.use_local_subchannel_pool", 1)])
    try:  # the same probe that clients use
        channel.unary_unary(
            "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion")(
                b"\x08\x07", timeout=1)
        return True
    except grpc.RpcError:
        return False
    finally:
        channel.close()


class Masters:
    """`count` masters over one UFS. `node` runs the worker and the clients; its own master is never
    started. `hosts` lists the masters' hosts, followed by the host of `node`."""

    def __init__(self, make_node, count=3, properties=None, hosts=None):
        hosts = hosts or [LOOPBACK] * (count + 1)
        ports = free_ports(2 * count)
        self.rpc_ports, self.raft_ports = ports[:count], ports[count:]
        self.shared = {
            "alluxio.master.rpc.addresses": self.addresses(hosts, self.rpc_ports),
            "alluxio.master.embedded.journal.addresses": self.addresses(hosts, self.raft_ports),
            "alluxio.user.file.writetype.default": "CACHE_THROUGH",
            **(properties or {}),
        }
        self.node = make_node(self.shared, hosts[count])
        self.shared["alluxio.master.mount.table.root.ufs"] = self.node.ufs
        self.masters = []
        for i in range(count):
            master = make_node({**self.shared,
                                "alluxio.master.rpc.port": self.rpc_ports[i],
                                "alluxio.master.embedded.journal.port": self.raft_ports[i]},
                               hosts[i])
            master.rpc_port = self.rpc_ports[i]
            self.masters.append(master)

    @staticmethod
    def addresses(hosts, ports):
        return ",".join(f"{host.address}:{port}" for host, port in zip(hosts, ports))

    def start(self, worker=True):
        for master in self.masters:
            master.format_master()
        for master in self.masters:
            master.start_master(wait=False)
        for master in self.masters:
            master.master.wait_serving()
        self.wait_for_leader()
        if worker:
            self.node.format_worker()
            self.node.start_worker()
        return self

    def leader(self):
        """Return the running master that serves as the leader, or None."""
        for master in self.masters:
            if master.master is not None and master.master.running() and self.leads(master):
                return master
        return None

    def leads(self, master):
        """Return true if `master` is the leader, as seen from the client's host."""
        return self.node.host.call(leads, master.master_address)

    def wait_for_leader(self, deadline_s=DEADLINE_S):
        return wait_until(self.leader, "a master leads", deadline_s)

    def standbys(self):
        leader = self.wait_for_leader()
        return [master for master in self.masters if master is not leader]

    def kill_leader(self, writers):
        """Kill the leader with SIGKILL and restart it. Return the seconds from the kill until the
        next change was acknowledged."""
        leader = self.wait_for_leader()
        leader.master.kill()
        killed_at = time.monotonic()
        resumed_at = wait_until(lambda: writers.first_done(after=killed_at), "changes resume")
        leader.start_master()
        return resumed_at - killed_at

    def channel(self, user="root"):
        return Channel(self.wait_for_leader().master_address, user)


class Writers:
    """Threads that create directories. A client process for each would be expensive, so they use
    gRPC directly and retry as a client does."""

    def __init__(self, masters, count):
        self.masters = masters
        self.stop = threading.Event()
        self.made = [[] for _ in range(count)]
        self.times = []  # (sent, acknowledged) for the successful attempt of every change
        self.failed = []
        self.threads = [threading.Thread(target=self.run, args=(n,)) for n in range(count)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join(60)

    def run(self, number):
        channel, i = None, 0
        while not self.stop.is_set():
            path = f"/w{number}-{i}"
            operation = file_system_master_pb2.FsOpPId(mostSignificantBits=number + 1,
                                                       leastSignificantBits=i + 1)
            options = file_system_master_pb2.CreateDirectoryPOptions(
                allowExists=False,
                commonOptions=file_system_master_pb2.FileSystemMasterCommonPOptions(
                    operationId=operation),
                writeType=file_system_master_pb2.MUST_CACHE)
            for _ in range(2000):
                try:
                    channel = channel or self.connect()
                    sent_at = time.monotonic()
                    channel.call("FileSystemMasterClientService", "CreateDirectory", path=path,
                                 options=options)
                    break
                except (grpc.RpcError, StopIteration) as error:
                    code = error.code() if isinstance(error, grpc.RpcError) else None
                    if code not in (None, grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED,
                                    grpc.StatusCode.UNAUTHENTICATED,
                                    grpc.StatusCode.DEADLINE_EXCEEDED):
                        self.failed.append(f"{path}: {error}")
                        break
                    channel = None
                    time.sleep(0.01)
            else:
                continue  # not acknowledged: retry the same operation
            self.made[number].append(path)
            self.times.append((sent_at, time.monotonic()))
            i += 1

    def first_done(self, after):
        """Return when the first request sent after the given time was acknowledged, or None."""
        return min((done for sent, done in self.times if sent > after), default=None)

    def connect(self):
        for master in self.masters.masters:
            if master.master.running() and self.masters.leads(master):
                return Channel(master.master_address)
        raise StopIteration

    def check(self):
        """Check that every acknowledged directory exists, and that no retry failed as a
        duplicate."""
        assert not self.failed, self.failed[:5]
        channel = self.masters.channel()
        reply = channel.stream("FileSystemMasterClientService", "ListStatus", path="/")
        there = {info.path for answer in reply for info in answer.fileInfos}
        made = {path for paths in self.made for path in paths}
        assert made <= there, sorted(made - there)[:5]
        return len(made)


class Cluster(Masters):
    """Three masters, two workers and a client, each as if on its own machine. `node` is the
    client's node. `hosts` lists their hosts in this order."""

    LOOPBACKS = [LOOPBACK] * 3 + [Host("127.0.0.2"), Host("127.0.0.3"), LOOPBACK]

    def __init__(self, make_node, hosts=None, properties=None):
        hosts = hosts or self.LOOPBACKS
        super().__init__(make_node, 3, properties, [*hosts[:3], hosts[5]])
        self.workers = [make_node(self.shared, host) for host in hosts[3:5]]

    def start(self):
        super().start(worker=False)
        for worker in self.workers:
            worker.format_worker()
            worker.start_worker(wait=False)
        for worker in self.workers:
            worker.worker.wait_serving()
        return self
