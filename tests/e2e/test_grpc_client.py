"""Our gRPC client against gRPC's own server (python3-grpcio) and against servers that misbehave.

The client is the program rpc_probe_client, which takes one command a line; see its source.
"""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from concurrent import futures
from pathlib import Path

import grpc
import pytest

from conftest import binaries, free_ports, stop_process, wait_until

PROBE = Path(os.environ.get("RPC_PROBE_CLIENT", binaries().parent / "tests/rpc_probe_client"))
ANSWER_S = 60  # timeout for one command, long enough for sanitizer builds
# A test server may stall for several seconds, and the client's default timeouts are 5 s.
PATIENCE = ("alluxio.network.connection.health.check.timeout=15s",
            "alluxio.user.network.streaming.keepalive.timeout=15s")

if not PROBE.exists():
    pytest.skip("rpc_probe_client is not built", allow_module_level=True)


def crc32c(data, crc=0):
    """Compute CRC-32C bit by bit. Too slow for large data."""
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def pattern(size):
    """Return the payload that the probe sends."""
    return bytes((i * 7 + i // 251) & 0xFF for i in range(size))


def varint(number):
    out = b""
    while number > 127:
        out += bytes([number & 127 | 128])
        number >>= 7
    return out + bytes([number])


class Probe:
    """A running rpc_probe_client."""

    def __init__(self, address, group="rpc", auth="open", settings=()):
        self.process = subprocess.Popen(
            [str(PROBE), *[f"-D{s}" for s in (*PATIENCE, *settings)], address, group, auth],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def start(self, command):
        self.process.stdin.write(command + "\n")
        self.process.stdin.flush()

    def answer(self):
        timer = threading.Timer(ANSWER_S, self.process.kill)
        timer.start()
        try:
            return self.process.stdout.readline().strip()
        finally:
            timer.cancel()

    def ask(self, command):
        self.start(command)
        return self.answer()

    def finish(self):
        """Close stdin and check for a clean exit, with no sanitizer error."""
        self.process.stdin.close()
        assert self.process.wait(ANSWER_S) == 0


@pytest.fixture
def probe():
    """A factory of probes. Each must exit cleanly."""
    probes = []

    def make(*args, **kwargs):
        probes.append(Probe(*args, **kwargs))
        return probes[-1]

    yield make
    for each in probes:
        each.finish()


class Services:
    """Handlers of the test server. They record what they receive in attributes."""

    def __init__(self):
        self.sasl_messages = []
        self.sasl_running = 0
        self.channel_ids = []
        self.cancelled = threading.Event()
        self.release = threading.Event()
        self.refuse_ids = set()
        self.deadlines = []

    def echo(self, request, context):
        self.channel_ids.append(dict(context.invocation_metadata()).get("channel-id"))
        if self.channel_ids[-1] in self.refuse_ids:
            context.abort(grpc.StatusCode.UNAUTHENTICATED, "Channel is not authenticated")
        return request

    def fail(self, request, context):
        context.abort(grpc.StatusCode.FAILED_PRECONDITION, "100 % wrong: ü, \"tab\t\"")

    def hang(self, request, context):
        self.deadlines.append(context.time_remaining())
        if not context.add_callback(self.cancelled.set):
            self.cancelled.set()  # the call has already ended
        self.release.wait()  # blocks until the fixture releases it
        return request

    def bidi(self, requests, context):
        yield from requests

    def count(self, requests, context):
        messages = list(requests)
        return f"{len(messages)} {sum(map(len, messages))}".encode()

    def chunks(self, requests, context):
        """For the request COUNT,BYTES[,mixed], send COUNT messages with BYTES in field 1. With
        "mixed", add other fields around it, and empty messages."""
        request = next(iter(requests)).decode().split(",")
        body = pattern(int(request[1]))
        for _ in range(int(request[0])):
            message = b"\x0a" + varint(len(body)) + body
            if len(request) > 2:
                message = (b"\x10\x96\x01" + b"\x1a\x03abc" + message + b"\x21" + b"8" * 8
                           + b"\x2d" + b"4" * 4)
                yield b""
            yield message

    def endless(self, requests, context):
        context.add_callback(self.cancelled.set)
        while True:
            yield b"x" * 1000

    def sasl(self, requests, context):
        self.sasl_running += 1
        context.add_callback(self._sasl_over)
        for message in requests:
            self.sasl_messages.append((message, dict(context.invocation_metadata())))
            yield b"\x08\x01"

    def _sasl_over(self):
        self.sasl_running -= 1

    def version(self, request, context):
        return b"\x08\x02"


def start_server(services, address="127.0.0.1:0", auth=True):
    def handler(kind, function):
        return getattr(grpc, f"{kind}_rpc_method_handler")(function)

    def generic(service, methods):
        return grpc.method_handlers_generic_handler(
            service, {name: handler(kind, function) for name, (kind, function) in methods.items()})

    server = grpc.server(futures.ThreadPoolExecutor(32), options=[
        ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1),
        ("grpc.so_reuseport", 0)])
    handlers = [
        generic("test.Test", {
            "echo": ("unary_unary", services.echo), "fail": ("unary_unary", services.fail),
            "hang": ("unary_unary", services.hang), "bidi": ("stream_stream", services.bidi),
            "count": ("stream_unary", services.count),
            "chunks": ("stream_stream", services.chunks),
            "endless": ("stream_stream", services.endless)}),
        generic("alluxio.grpc.version.ServiceVersionClientService",
                {"getServiceVersion": ("unary_unary", services.version)})]
    if auth:
        handlers.append(generic("alluxio.grpc.sasl.SaslAuthenticationService",
                                {"authenticate": ("stream_stream", services.sasl)}))
    server.add_generic_rpc_handlers(handlers)
    port = server.add_insecure_port(address)
    server.start()
    return server, f"127.0.0.1:{port}"


@pytest.fixture
def services():
    return Services()


@pytest.fixture
def server(services):
    running, address = start_server(services)
    yield address
    services.release.set()
    running.stop(0).wait()


# --- Against gRPC's own server ---


@pytest.mark.parametrize("group", ["rpc", "streaming"])
@pytest.mark.parametrize("size", [0, 1, 5, 16379, 16384, 100_000, 3_000_000])
def test_unary_echo(server, probe, group, size):
    expected = crc32c(pattern(size)) if size <= 100_000 else None
    answer = probe(server, group).ask(f"unary /test.Test/echo {size} 20000 1 0").split()
    assert answer[:2] == ["OK", str(size)]
    assert expected is None or answer[2] == f"{expected:08x}"


@pytest.mark.slow
def test_many_calls_at_once_are_all_answered(server, probe):
    assert probe(server).ask("unary /test.Test/echo 100 60000 3000 0").startswith("OK 300000 ")


def test_blocking_unary_unpacks_the_reply(server, probe):
    assert probe(server).ask("version 1") == "OK 2"


def test_status_and_message_are_decoded(server, probe):
    assert (probe(server).ask("unary /test.Test/fail 1 20000 1 0")
            == 'FAILED_PRECONDITION 100 % wrong: ü, "tab\t"')


def test_an_unknown_method_is_unimplemented(server, probe):
    assert probe(server).ask("unary /test.Test/nothing 1 20000 1 0").startswith("UNIMPLEMENTED ")


def test_a_bidirectional_stream_echoes(server, probe):
    answer = probe(server).ask("stream /test.Test/bidi 50 10000 0 20000")
    crc = 0
    for _ in range(50):
        crc = crc32c(pattern(10000), crc)
    assert answer == f"OK count=50 bytes=500000 crc={crc:08x}"


def test_a_client_stream_gets_one_answer(server, probe):
    assert probe(server).ask("stream /test.Test/count 30 200000 0 20000").startswith(
        f"OK count=1 bytes={len('30 6000000')} ")


@pytest.mark.slow
@pytest.mark.parametrize("group", ["rpc", "streaming"])
def test_messages_of_50_mb_go_both_ways(server, probe, group):
    running = probe(server, group)
    assert running.ask("unary /test.Test/echo 50000000 60000 1 0").startswith("OK 50000000 ")
    assert running.ask("stream /test.Test/bidi 1 50000000 0 60000").startswith(
        "OK count=1 bytes=50000000 ")


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("group", ["rpc", "streaming"])
@pytest.mark.parametrize("capacity,minimum", [(1000, 1), (4096, 4096), (300_000, 300_000),
                                              (1_000_000, 1), (4_000_000, 4_000_000)])
def test_fill_concatenates_the_field_of_all_messages(server, probe, group, capacity, minimum):
    plain = probe(server, group)
    total = 20 * 30_000
    crc = 0
    for _ in range(20):
        crc = crc32c(pattern(30_000), crc)
    for mode in ("", ",mixed"):
        assert (plain.ask(f"fill /test.Test/chunks 20,30000{mode} {capacity} {minimum}")
                == f"OK bytes={total} crc={crc:08x}")


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("capacity", [100_000, 262_144, 1_048_576, 4_000_000])
def test_fill_of_large_messages_is_the_same_by_every_path(server, probe, capacity):
    running = probe(server, "streaming")
    answers = {running.ask(f"fill /test.Test/chunks 30,1000000 {capacity} {minimum}")
               for minimum in (1, capacity // 2, capacity)}
    answers.add(running.ask("fill /test.Test/chunks 30,1000000 77777 1"))
    assert len(answers) == 1
    assert answers.pop().startswith("OK bytes=30000000 ")


def test_a_cancelled_call_ends_at_once_on_both_sides(server, services, probe):
    running = probe(server)
    for after_ms in (200, 10000):  # the first calls may be cancelled before they are sent
        before = time.monotonic()
        assert running.ask(f"unary /test.Test/hang 1 0 10 {after_ms}").startswith("CANCELLED ")
        assert time.monotonic() - before < after_ms / 1000 + 20
        if services.cancelled.wait(5):
            break
    wait_until(services.cancelled.is_set, "the server sees the cancellation")
    assert running.ask("unary /test.Test/echo 10 20000 1 0").startswith("OK 10 ")


def test_a_deadline_ends_the_call_and_is_sent_to_the_server(server, services, probe):
    running = probe(server)
    for timeout_s in (1.5, 15):  # the first deadline may expire before the handler runs
        answer = running.ask(f"unary /test.Test/hang 1 {timeout_s * 1000:.0f} 1 0")
        assert answer.startswith("DEADLINE_EXCEEDED ")
        if any(services.deadlines):
            break
    assert 0 < max(services.deadlines) <= timeout_s
    wait_until(services.cancelled.is_set, "the server sees the cancellation")


def test_a_stream_deadline_ends_the_stream(server, probe):
    running = probe(server)
    running.ask("open /test.Test/bidi 300")
    answer = running.ask("recv 20000")
    assert answer.startswith("DEADLINE_EXCEEDED posix=0 ")
    assert running.ask("recv 20000") == answer  # the final status is sticky
    assert running.ask("send x").startswith("DEADLINE_EXCEEDED ")


def test_a_receive_that_times_out_leaves_the_stream_usable(server, probe):
    running = probe(server)
    running.ask("open /test.Test/bidi 0")
    assert running.ask("recv 50").startswith("DEADLINE_EXCEEDED posix=11 ")
    assert running.ask("send hello") == "OK"
    assert running.ask("recv 20000") == "OK hello"
    assert running.ask("recv 50").startswith("DEADLINE_EXCEEDED posix=11 ")
    assert running.ask("half_close") == "OK"
    assert running.ask("recv 20000") == "OK end"
    assert running.ask("recv 20000") == "OK end"


def test_closing_a_stream_cancels_it_at_the_server(server, services, probe):
    running = probe(server, "streaming")
    running.ask("open /test.Test/endless 0")
    assert running.ask("recv 20000").startswith("OK xxxx")
    assert running.ask("close") == "OK"
    wait_until(services.cancelled.is_set, "the server sees the cancellation")


def test_a_sender_blocks_while_the_server_does_not_read(server, probe):
    running = probe(server)
    running.ask("open /test.Test/endless 0")  # never reads its requests
    answer = running.ask("flood 100000 300").split()
    assert answer[:2] == ["DEADLINE_EXCEEDED", "posix=11"]
    assert 40 <= int(answer[2].split("=")[1]) < 20000


def test_the_channel_authenticates_once_and_sends_its_id_with_each_call(server, services, probe):
    running = probe(server, auth="auth", settings=["alluxio.security.login.username=ann"])
    for _ in range(3):
        assert running.ask("unary /test.Test/echo 1 20000 2 0").startswith("OK 2 ")
    assert len(services.sasl_messages) == 1
    message, metadata = services.sasl_messages[0]
    assert "channel-id" not in metadata
    assert b"\x00ann\x00noPassword" in message
    assert len(set(services.channel_ids)) == 1
    channel = services.channel_ids[0]
    assert channel.encode() in message
    assert len(channel) == 36 and channel[14] == "4" and channel == channel.lower()
    assert services.sasl_running == 1


def test_a_new_channel_authenticates_again(server, services, probe):
    running = probe(server, auth="auth")
    running.ask("unary /test.Test/echo 1 20000 1 0")
    running.ask("reopen")
    assert running.ask("unary /test.Test/echo 1 20000 1 0").startswith("OK ")
    assert len(set(services.channel_ids)) == 2
    wait_until(lambda: services.sasl_running == 1, "the first channel's stream is closed")


def test_after_unauthenticated_the_next_call_authenticates_again(server, services, probe):
    running = probe(server, auth="auth")
    running.ask("unary /test.Test/echo 1 20000 1 0")
    services.refuse_ids.add(services.channel_ids[0])
    assert running.ask("unary /test.Test/echo 1 20000 1 0").startswith("UNAUTHENTICATED ")
    assert running.ask("unary /test.Test/echo 1 20000 1 0").startswith("OK ")
    assert len(services.sasl_messages) == 2


def test_nosasl_sends_neither_authentication_nor_channel_id(server, services, probe):
    running = probe(server, auth="auth", settings=["alluxio.security.authentication.type=NOSASL"])
    assert running.ask("unary /test.Test/echo 1 20000 1 0").startswith("OK ")
    assert services.channel_ids == [None]
    assert not services.sasl_messages


def test_a_server_without_authentication_is_explained(services, probe):
    server, address = start_server(services, auth=False)
    answer = probe(address, auth="auth").ask("unary /test.Test/echo 1 20000 1 0")
    assert answer.startswith("UNAUTHENTICATED authenticating user ")
    assert "NOSASL" in answer
    server.stop(0).wait()


def test_a_unix_socket_serves_as_well(services, probe, tmp_path):
    path = str(tmp_path / "socket")
    server, _ = start_server(services, f"unix:{path}")
    assert probe(path, auth="auth").ask("unary /test.Test/echo 9 20000 1 0").startswith("OK 9 ")
    server.stop(0).wait()


def test_a_host_name_is_looked_up(server, probe):
    address = "localhost:" + server.split(":")[1]
    assert probe(address).ask("unary /test.Test/echo 9 20000 1 0").startswith("OK 9 ")


def test_an_unknown_host_is_unavailable(probe):
    answer = probe("no-such-host.invalid:1").ask("unary /test.Test/echo 9 20000 1 0")
    assert answer.startswith("UNAVAILABLE looking up no-such-host.invalid:1")


# --- Server failure and restart ---


def test_a_refused_connection_fails_at_once_and_names_the_address(probe):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))  # not listening
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        running = probe(address, auth="auth")
        before = time.monotonic()
        answer = running.ask("unary /test.Test/echo 9 30000 1 0")
        assert answer == f"UNAVAILABLE connecting to {address}: Connection refused"
        assert time.monotonic() - before < 20


SERVER_PROGRAM = """
import sys
sys.path.insert(0, {folder!r})
import test_grpc_client as t
server, address = t.start_server(t.Services(), {address!r})
print(address, flush=True)
server.wait_for_termination()
"""


def own_address():
    """Return an address with a reserved port, so that a server can be restarted on it."""
    return f"127.0.0.1:{free_ports(1)[0]}"


def start_server_process(address):
    """Start a server in its own process, so that it can be killed."""
    process = subprocess.Popen(
        [sys.executable, "-c",
         SERVER_PROGRAM.format(folder=str(Path(__file__).parent), address=address)],
        stdout=subprocess.PIPE, text=True)
    return process, process.stdout.readline().strip()


@pytest.mark.slow
def test_a_killed_server_is_unavailable_until_restarted(probe):
    process, address = start_server_process(own_address())
    running = probe(address, auth="auth")
    assert running.ask("unary /test.Test/echo 9 20000 1 0").startswith("OK ")
    running.ask("open /test.Test/bidi 0")
    running.ask("send hello")
    assert running.ask("recv 20000") == "OK hello"
    running.start("unary /test.Test/hang 9 0 20 0")
    time.sleep(0.3)  # calls that have not started must fail as well
    process.kill()
    process.wait()
    answer = running.answer()
    assert answer.startswith("UNAVAILABLE ") and address in answer
    assert running.ask("recv 20000").startswith("UNAVAILABLE ")
    assert running.ask("send x").startswith("UNAVAILABLE ")
    assert running.ask("unary /test.Test/echo 9 20000 1 0").startswith("UNAVAILABLE connecting to")
    process, _ = start_server_process(address)
    assert running.ask("unary /test.Test/echo 9 20000 1 0").startswith("OK ")
    process.kill()
    process.wait()


def test_a_stopped_server_is_found_by_keepalive(probe):
    process, address = start_server_process(own_address())
    running = probe(address, settings=["alluxio.user.network.rpc.keepalive.time=200ms",
                                       "alluxio.user.network.rpc.keepalive.timeout=300ms"])

    def is_found():  # a merely slow server may have lost the connection earlier
        wait_until(lambda: running.ask("unary /test.Test/echo 9 20000 1 0").startswith("OK "), "the server replies")
        stop_process(process)
        answer = running.ask("unary /test.Test/echo 9 0 1 0")
        process.send_signal(signal.SIGCONT)
        assert answer.startswith("UNAVAILABLE ")
        return "keepalive" in answer

    try:
        wait_until(is_found, "the connection is lost by keepalive")
    finally:
        process.kill()
        process.wait()


def test_goaway_lets_running_calls_finish_and_new_ones_reconnect(services, probe):
    server, address = start_server(services, own_address())
    running = probe(address, auth="auth")
    running.ask("open /test.Test/bidi 0")
    running.ask("send one")
    assert running.ask("recv 20000") == "OK one"
    stopped = server.stop(30)  # GOAWAY; the stream may go on

    def start_other():  # the first server releases its port from another thread
        with contextlib.suppress(RuntimeError):
            return start_server(services, address)
        return None

    other, _ = wait_until(start_other, "the port is free")
    # A call may still reach the first server before its GOAWAY arrives.
    wait_until(lambda: running.ask("unary /test.Test/echo 9 20000 1 0").startswith("OK "), "the client reconnects")
    running.ask("send two")
    assert running.ask("recv 20000") == "OK two"
    running.ask("half_close")
    assert running.ask("recv 20000") == "OK end"
    stopped.wait(ANSWER_S)
    other.stop(0).wait()


# --- Servers that misbehave, byte by byte ---

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST, SETTINGS, PING, GOAWAY, WINDOW = 0, 1, 3, 4, 6, 7, 8
END_STREAM, END_HEADERS, PADDED = 1, 4, 8


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(
        ">I", stream) + payload


def fields(*pairs):
    """HPACK: literals without indexing, new names."""
    return b"".join(b"\x00" + bytes([len(n)]) + n.encode() + bytes([len(v)]) + v.encode()
                    for n, v in pairs)


OK_HEADERS = fields((":status", "200"), ("content-type", "application/grpc"))
TRAILERS = fields(("grpc-status", "0"))


def message(body, flag=0):
    return bytes([flag]) + struct.pack(">I", len(body)) + body


class RawServer:
    """A scripted HTTP/2 server. Sends `greeting` (SETTINGS by default) on each connection. For a
    request, answer(stream) returns the bytes to send, None to close, or "hang"."""

    def __init__(self, answer, greeting=frame(SETTINGS, 0, 0), linger=True):
        self.answer, self.greeting, self.linger = answer, greeting, linger
        self.received = []  # (kind, flags, stream, payload)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.connections = []
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _read(self, connection, size):
        data = b""
        while len(data) < size:
            piece = connection.recv(size - len(data))
            if not piece:
                raise EOFError
            data += piece
        return data

    def _serve(self, connection):
        try:
            connection.sendall(self.greeting)
            self._read(connection, len(PREFACE))
            while True:
                head = self._read(connection, 9)
                size, kind, flags = int.from_bytes(head[:3], "big"), head[3], head[4]
                stream = int.from_bytes(head[5:], "big")
                payload = self._read(connection, size)
                self.received.append((kind, flags, stream, payload))
                if kind == SETTINGS and not flags & 1:
                    connection.sendall(frame(SETTINGS, 1, 0))
                if kind == DATA and flags & END_STREAM:
                    answer = self.answer(stream)
                    if answer is None:
                        connection.close()
                        return
                    if answer != "hang":
                        connection.sendall(answer)
        except (EOFError, OSError):
            pass

    def close(self):
        self.listener.close()
        for connection in self.connections:
            connection.close()


@pytest.fixture
def raw():
    servers = []

    def make(*args, **kwargs):
        servers.append(RawServer(*args, **kwargs))
        return servers[-1]

    yield make
    for each in servers:
        each.close()


def respond(*frames):
    """Return an answer function that sends the given (kind, flags, payload) frames."""
    return lambda stream: b"".join(frame(kind, flags, stream, payload)
                                   for kind, flags, payload in frames)


ECHO = "unary /test.Test/echo 9 20000 1 0"
GOOD = respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"fine")),
               (HEADERS, END_HEADERS | END_STREAM, TRAILERS))

BAD_ANSWERS = {
    "garbage": (lambda stream: b"HTTP/1.1 400 Bad Request\r\n\r\n" * 10, "UNAVAILABLE"),
    "closed without an answer": (lambda stream: None, "UNAVAILABLE"),
    "frame too large": (lambda stream: b"\x7f\xff\xff\x00\x00" + struct.pack(">I", stream),
                        "UNAVAILABLE"),
    "DATA before HEADERS": (respond((DATA, 0, message(b"x"))), ("INTERNAL", "UNAVAILABLE")),
    "headers that do not decode": (respond((HEADERS, END_HEADERS, b"\xff\xff\xff\xff\xff")),
                                   "UNAVAILABLE"),
    "window beyond its maximum": (lambda stream: frame(WINDOW, 0, 0, b"\x7f\xff\xff\xff") * 2,
                                  "UNAVAILABLE"),
    "no status": (respond((HEADERS, END_HEADERS, OK_HEADERS),
                          (DATA, END_STREAM, message(b"x"))), "UNKNOWN"),
    "status not a number": (respond((HEADERS, END_HEADERS | END_STREAM,
                                     OK_HEADERS + fields(("grpc-status", "fine")))), "UNKNOWN"),
    "OK without a message": (respond((HEADERS, END_HEADERS | END_STREAM, OK_HEADERS + TRAILERS)),
                             "INTERNAL"),
    "half a message": (respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"abcd")[:7]),
                               (HEADERS, END_HEADERS | END_STREAM, TRAILERS)), "INTERNAL"),
    "two messages": (respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"a") * 2),
                             (HEADERS, END_HEADERS | END_STREAM, TRAILERS)), "INTERNAL"),
    "compressed": (respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"a", 1))),
                   "UNIMPLEMENTED"),
    "bad flag": (respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"a", 7))),
                 "INTERNAL"),
    "message over the limit": (respond((HEADERS, END_HEADERS, OK_HEADERS),
                                       (DATA, 0, b"\x00\xff\xff\xff\xff")), "RESOURCE_EXHAUSTED"),
    "HTML page": (respond((HEADERS, END_HEADERS, fields((":status", "404"),
                                                        ("content-type", "text/html"))),
                          (DATA, END_STREAM, b"<html>" * 100)), "UNIMPLEMENTED"),
    "HTTP 503": (respond((HEADERS, END_HEADERS | END_STREAM, fields((":status", "503")))),
                 "UNAVAILABLE"),
    "not gRPC": (respond((HEADERS, END_HEADERS, fields((":status", "200"),
                                                       ("content-type", "text/plain"))),
                         (DATA, END_STREAM, b"hello")), "UNKNOWN"),
    "refused": (respond((RST, 0, struct.pack(">I", 7))), "UNAVAILABLE"),
    "cancelled": (respond((RST, 0, struct.pack(">I", 8))), "CANCELLED"),
    "calm": (respond((RST, 0, struct.pack(">I", 11))), "RESOURCE_EXHAUSTED"),
    "internal": (respond((RST, 0, struct.pack(">I", 2))), "INTERNAL"),
    "goaway that excludes the call": (
        lambda stream: frame(GOAWAY, 0, 0, struct.pack(">II", 0, 0)), "UNAVAILABLE"),
}


@pytest.mark.parametrize("name", BAD_ANSWERS)
def test_a_bad_response_is_an_error_and_the_next_call_works(raw, probe, name):
    answer, codes = BAD_ANSWERS[name]
    pending_answers = iter([answer])
    server = raw(lambda stream: next(pending_answers, GOOD)(stream))
    running = probe(server.address)
    assert running.ask(ECHO).split()[0] in ([codes] if isinstance(codes, str) else codes)
    # The client may not have noticed the closed connection yet. The next call then reconnects.
    assert running.ask(ECHO).startswith("OK 4 ") or running.ask(ECHO).startswith("OK 4 ")


def test_padding_is_stripped_from_data_frames(raw, probe):
    body = message(b"fine")
    server = raw(respond((HEADERS, END_HEADERS, OK_HEADERS),
                         (DATA, PADDED, b"\x20" + body + bytes(32)),
                         (HEADERS, END_HEADERS | END_STREAM, TRAILERS)))
    assert probe(server.address).ask(ECHO) == f"OK 4 {crc32c(b'fine'):08x}"


def test_a_message_split_into_single_bytes_is_reassembled(raw, probe):
    pieces = [(DATA, 0, bytes([byte])) for byte in message(b"fine")]
    server = raw(respond((HEADERS, END_HEADERS, OK_HEADERS), *pieces,
                         (HEADERS, END_HEADERS | END_STREAM, TRAILERS)))
    assert probe(server.address).ask(ECHO) == f"OK 4 {crc32c(b'fine'):08x}"


@pytest.mark.parametrize("field", [
    b"\x0a\x7fshort",        # longer than its message
    b"\x0a",                 # without a length
    b"\x0a\x80",             # a truncated length
    b"\x08",                 # a varint missing
    b"\x0b",                 # a deprecated wire type
    b"\x09\x01",             # eight bytes missing
    b"\xff" * 11,            # an overlong varint
])
def test_fill_refuses_a_malformed_message(raw, probe, field):
    server = raw(respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(field)),
                         (HEADERS, END_HEADERS | END_STREAM, TRAILERS)))
    assert probe(server.address, "streaming").ask(
        "fill /test.Test/chunks x 1000 1").startswith("INTERNAL ")


def test_a_stream_that_ends_within_a_message_is_an_error(raw, probe):
    server = raw(respond((HEADERS, END_HEADERS, OK_HEADERS), (DATA, 0, message(b"\x0a\x04ab")[:-1]),
                         (HEADERS, END_HEADERS | END_STREAM, TRAILERS)))
    running = probe(server.address, "streaming")
    assert running.ask("fill /test.Test/chunks x 1000 10").startswith("INTERNAL ")
    assert running.ask("stream /test.Test/chunks 1 10 0 20000").startswith("INTERNAL ")


def test_a_server_that_never_answers_ends_by_deadline(raw, probe):
    server = raw(lambda stream: "hang")
    running = probe(server.address)

    def streams(wanted):
        return {stream for kind, _, stream, _ in server.received if kind == wanted}

    for timeout_ms in (300, 10000):  # the first deadline may expire before the calls are sent
        assert running.ask(f"unary /test.Test/echo 9 {timeout_ms} 5 0").startswith("DEADLINE_EXCEEDED ")
        if len(streams(HEADERS)) == 5:
            break
    wait_until(lambda: len(streams(RST)) >= 5 and streams(RST) == streams(HEADERS), "every stream is reset")


def test_a_peer_that_accepts_but_sends_nothing_is_unavailable(raw, probe):
    server = raw(lambda stream: "hang", greeting=b"")
    server._serve = lambda connection: time.sleep(ANSWER_S)
    running = probe(server.address,
                    settings=["alluxio.network.connection.health.check.timeout=2s"])
    answer = running.ask("unary /test.Test/echo 9 0 1 0")
    assert answer.startswith("UNAVAILABLE ") and "sent nothing" in answer


def test_an_authentication_without_an_answer_is_unavailable(raw, probe):
    server = raw(lambda stream: "hang")
    running = probe(server.address, auth="auth",
                    settings=["alluxio.network.connection.auth.timeout=300ms"])
    answer = running.ask("unary /test.Test/echo 9 0 3 0")
    assert answer.startswith("UNAVAILABLE authenticating user ")


def test_a_call_is_queued_at_the_concurrent_stream_limit(raw, probe):
    """A queued call can also be cancelled before it is sent."""
    one = frame(SETTINGS, 0, 0, struct.pack(">HI", 3, 1))
    server = raw(lambda stream: "hang", greeting=one)
    running = probe(server.address)
    running.ask("open /test.Test/bidi 0")
    wait_until(lambda: any(kind == HEADERS for kind, *_ in server.received), "the stream opens")
    assert running.ask("unary /test.Test/echo 9 0 5 200").startswith("CANCELLED ")
    assert running.ask("unary /test.Test/echo 9 200 5 0").startswith("DEADLINE_EXCEEDED ")
    assert sum(kind == HEADERS for kind, *_ in server.received) == 1
    server.answer = GOOD
    running.ask("close")
    assert running.ask(ECHO).startswith("OK 4 ")


def test_an_early_response_resets_the_unfinished_request(raw, probe):
    """The server's window stays at 65,535 bytes, so a larger request cannot be sent in full."""
    server = raw(lambda stream: "hang")
    early = respond((HEADERS, END_HEADERS | END_STREAM, OK_HEADERS + fields(
        ("grpc-status", "9"), ("grpc-message", "too much"))))
    running = probe(server.address)
    running.start("unary /test.Test/echo 200000 20000 1 0")
    wait_until(lambda: sum(len(p) for kind, _, _, p in server.received if kind == DATA) >= 65535,
               "the window is used up")
    stream = next(s for kind, _, s, _ in server.received if kind == HEADERS)
    server.connections[0].sendall(early(stream))
    assert running.answer() == "FAILED_PRECONDITION too much"
    wait_until(lambda: any(kind == RST for kind, *_ in server.received), "the stream is reset")


def test_the_client_announces_large_windows_and_frames(raw, probe):
    server = raw(GOOD)
    probe(server.address, "streaming").ask(ECHO)
    settings = next(p for kind, flags, _, p in server.received if kind == SETTINGS and not flags)
    values = dict(struct.iter_unpack(">HI", settings))
    assert values[2] == 0  # no push
    assert values[4] >= 4 << 20  # stream window
    assert values[5] >= 1 << 20  # frame
    window = next(p for kind, _, stream, p in server.received if kind == WINDOW and stream == 0)
    assert struct.unpack(">I", window)[0] > values[4]
