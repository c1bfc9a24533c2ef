"""Programs that speak different versions of Alluxd's protocol refuse each other."""

import re
import select
import socket
import socketserver
import struct
import threading
from contextlib import suppress

import pytest

from conftest import DEADLINE_S, RETRY, wait_until

SETTING = struct.pack(">H", 0xFA1D)
TAG = 0x414C0000
OTHER = 999
PATIENT = f"-D{RETRY}=1h"  # a retry loop would outlast the test's deadline


def message(server, server_version, caller_version):
    return (f"the {server} speaks Alluxd protocol {server_version}, "
            f"but its caller speaks protocol {caller_version}")


def own_version(node):
    return int(re.search(r"protocol (\d+)", node.run("alluxio-worker", "--version").stdout)[1])


@pytest.fixture
def serve():
    """Return a function that runs a socketserver until the end of the test."""
    servers = []

    def start(server):
        server.daemon_threads = True
        servers.append(server)
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        return server

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


@pytest.fixture
def disguise(serve):
    """Return a function that starts a proxy to a port, through which callers claim protocol OTHER.
    The function returns the proxy's port."""
    def start(port):
        class Handler(socketserver.BaseRequestHandler):
            def handle(self):
                with suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
                    head = self.request.recv(24 + 9, socket.MSG_WAITALL)  # preface, frame header
                    settings = self.request.recv(int.from_bytes(head[24:27], "big"),
                                                 socket.MSG_WAITALL)
                    at = settings.index(SETTING) + 2
                    server.sendall(head + settings[:at] + struct.pack(">I", OTHER)
                                   + settings[at + 4:])
                    peer = {server: self.request, self.request: server}
                    while ready := select.select(list(peer), [], [], DEADLINE_S)[0]:
                        if not (data := ready[0].recv(65536)):
                            break
                        peer[ready[0]].sendall(data)

        return serve(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)).server_address[1]

    return start


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("masters", [1, 3])
def test_a_master_refuses_commands_and_workers(master_node, disguise, masters):
    node = master_node
    addresses = "-Dalluxio.master.rpc.addresses=" + ",".join(
        f"127.0.0.1:{disguise(node.rpc_port)}" for _ in range(masters))
    expected = message("master", own_version(node), OTHER)
    for load in ("true", "false"):  # without the defaults, the first call is the authentication
        defaults = f"-Dalluxio.user.conf.cluster.default.enabled={load}"
        done = node.alluxio(PATIENT, addresses, defaults, "fs", "ls", "/", check=False)
        assert done.returncode != 0 and expected in done.stdout + done.stderr
    node.format_worker()
    done = node.run("alluxio-worker", addresses, check=False)
    assert done.returncode == 1 and expected in done.stderr
    assert "event=protocol_mismatch" in node.master.text()
    node.alluxio("fs", "ls", "/")


def test_a_master_refuses_another_master(make_node, disguise):
    first, second = make_node(), make_node()
    own, other = (node.properties["alluxio.master.embedded.journal.port"]
                  for node in (first, second))
    for node, ports in ((second, (own, other)), (first, (own, disguise(other)))):
        node.properties["alluxio.master.embedded.journal.addresses"] = ",".join(
            f"127.0.0.1:{port}" for port in ports)
        node.write_conf()
        node.format_master()
        node.start_master(wait=False)
    expected = f"peer_protocol={OTHER} protocol={own_version(first)}"
    wait_until(lambda: expected in second.master.text(), "the second master refuses the first")


def test_both_ends_of_the_cache_handle_socket_check_the_version(node, serve):
    version = own_version(node)
    path = re.search(r"lease_socket=(\S+)", node.worker.text())[1]
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
        client.settimeout(DEADLINE_S)
        client.connect(path)
        client.send(struct.pack("=I", TAG | OTHER))
        assert client.recv(100) == struct.pack("=I", TAG | version)

    class Worker(socketserver.ThreadingUnixStreamServer):
        socket_type = socket.SOCK_SEQPACKET

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            while self.request.recv(8192):
                self.request.send(struct.pack("=I", TAG | OTHER))

    other = node.directory / "other.sock"
    serve(Worker(str(other), Handler))
    (node.ufs / "f").write_text("data")
    for command in (["cat", "/f"], ["copyFromLocal", str(node.ufs / "f"), "/g"]):
        done = node.alluxio(PATIENT, f"-Dalluxd.worker.lease.socket={other}", "fs", *command,
                            check=False)
        assert done.returncode != 0
        assert message("local worker", OTHER, version) in done.stdout + done.stderr
