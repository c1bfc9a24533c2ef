"""Our gRPC server under gRPC's own client (python3-grpcio), over TCP and a Unix socket.

The server is the program rpc_echo_server; its methods take and give plain bytes.
"""

import os
import socket
import struct
import subprocess
import threading
import uuid
from concurrent import futures
from pathlib import Path

import grpc
import pytest

from conftest import binaries, iterations, wait_until

SERVER = Path(os.environ.get("RPC_ECHO_SERVER", binaries().parent / "tests/rpc_echo_server"))
CALL_S = 120  # timeout for any call, long enough for sanitizer builds
FILE_BYTES = 64 << 20

if not SERVER.exists():
    pytest.skip("rpc_echo_server is not built", allow_module_level=True)


class Server:
    """A running rpc_echo_server."""

    def __init__(self, *arguments):
        self.process = subprocess.Popen([str(SERVER), *arguments], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)
        self.port = int(self.process.stdout.readline().split()[1])
        self.address = f"127.0.0.1:{self.port}"

    def channel(self, address=None):
        # A private connection, not one from the process-wide pool.
        return grpc.insecure_channel(address or self.address, options=[
            ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1),
            ("grpc.use_local_subchannel_pool", 1)])

    def finish(self):
        """Close stdin and check for a clean exit, with no sanitizer error."""
        self.process.stdin.close()
        assert self.process.wait(CALL_S) == 0


@pytest.fixture(scope="module")
def server():
    running = Server()
    yield running
    running.finish()


@pytest.fixture
def channel(server):
    with server.channel() as channel:
        yield channel


@pytest.fixture(scope="module")
def authenticating():
    running = Server("--auth", "-Dalluxio.master.security.impersonation.hdfs.users=bob",
                     "-Dalluxio.master.security.impersonation.svc.groups=root,wheel")
    yield running
    running.finish()


def unary(channel, method, body=b"", timeout=CALL_S, **options):
    return channel.unary_unary(f"/echo.Echo/{method}")(body, timeout=timeout, **options)


def stream(channel, body, timeout=CALL_S):
    return channel.unary_stream("/echo.Echo/ServerStream")(body, timeout=timeout)


def counts(channel):
    return [int(n) for n in unary(channel, "Counts").split()]


def fails(code, call):
    with pytest.raises(grpc.RpcError) as caught:
        call()
    assert caught.value.code() == code
    return caught.value.details()


def pattern(offset, size):
    return bytes((i * 31 + (i >> 12)) & 0xFF for i in range(offset, offset + size))


# --- Unary ---


def test_unary_calls_are_answered(channel):
    assert unary(channel, "Unary", b"hello") == b"hello"
    assert unary(channel, "Unary", b"") == b""
    assert unary(channel, "Pooled", b"from another thread") == b"from another thread"


def test_a_message_of_50_mib_goes_both_ways(channel):
    body = os.urandom(50 << 20)
    assert unary(channel, "Unary", body) == body


def test_a_message_over_100_mib_is_refused(channel):
    fails(grpc.StatusCode.RESOURCE_EXHAUSTED,
          lambda: unary(channel, "Unary", b"x" * ((100 << 20) + 1)))
    assert unary(channel, "Unary", b"still served") == b"still served"


def test_an_unknown_method_is_unimplemented(channel):
    assert fails(grpc.StatusCode.UNIMPLEMENTED, lambda: unary(channel, "Nope")) == \
        "Method not found: echo.Echo/Nope"


def test_every_code_and_its_text_arrive(channel):
    for code in grpc.StatusCode:
        if code is not grpc.StatusCode.OK:
            text = f"100 % of \u00e4\n\"{code.name}\""
            body = f"{code.value[0]} {text}".encode()
            assert fails(code, lambda: unary(channel, "Fail", body)) == text


def test_the_peer_reaches_the_handler(channel):
    user, peer = unary(channel, "User", metadata=[("x-test", "value")]).decode().split("|")
    assert user == ""
    assert peer.startswith("127.0.0.1:")


def test_compression_is_refused_clearly(server):
    with server.channel() as channel:
        details = fails(grpc.StatusCode.UNIMPLEMENTED,
                        lambda: unary(channel, "Unary", b"x" * 10000,
                                      compression=grpc.Compression.Gzip))
        assert "identity" in details


def test_a_deadline_ends_the_call_on_both_sides():
    running = Server()  # a separate server, since other tests count cancellations
    with running.channel() as channel:
        unary(channel, "Unary")

        def seen():  # a call that expires before it is sent never reaches a handler
            fails(grpc.StatusCode.DEADLINE_EXCEEDED,
                  lambda: unary(channel, "Slow", b"60000", timeout=0.05))
            return counts(channel)[1] > 0
        wait_until(seen, "the handler sees the cancellation")
    running.finish()


def test_a_cancelled_call_is_cancelled_in_the_handler(channel):
    before = counts(channel)[1]
    call = channel.unary_unary("/echo.Echo/Slow").future(b"60000", timeout=CALL_S)
    unary(channel, "Unary")  # the earlier call on this connection has now arrived too
    call.cancel()
    wait_until(lambda: counts(channel)[1] == before + 1, "the handler sees the cancellation")


# --- Streams ---


@pytest.mark.parametrize("mode", [0, 1, 2], ids=["copied", "file", "memory"])
def test_a_server_stream_of_100_mb_arrives_whole(channel, mode):
    size = 1_000_000
    offset = 0
    count = 0
    expected = pattern(0, size) if mode != 1 else None
    for message in stream(channel, b"100 %d %d" % (size, mode)):
        if mode:
            assert message[:4] == b"head"
            message = message[4:]
        if mode == 1:
            at = offset % (FILE_BYTES - size + 1)
            assert len(message) == size and message[:100] == pattern(at, 100)
            assert message[-100:] == pattern(at + size - 100, 100)
            offset += size
        else:
            assert message == expected
        count += 1
    assert count == 100


def test_parts_are_released_once_each():
    running = Server()  # a separate server, since another test's parts may be released late
    with running.channel() as channel:
        assert len(list(stream(channel, b"50 70000 1"))) == 50
        wait_until(lambda: counts(channel)[0] == 50, "all parts are released")
    running.finish()


@pytest.mark.slow
def test_many_small_messages_stream(channel):
    assert sum(len(message) for message in stream(channel, b"20000 10 0")) == 200_000


def test_a_file_shorter_than_promised_is_data_loss(channel):
    fails(grpc.StatusCode.DATA_LOSS, lambda: list(stream(channel, b"1 100 3")))


def test_a_stream_that_is_not_read_is_cancelled(server):
    """The client stops reading, which stops the server's producer, and then cancels."""
    with server.channel() as channel, server.channel() as other:
        before = counts(other)[1]
        call = stream(channel, b"100000 1000000 1")
        next(iter(call))
        call.cancel()
        wait_until(lambda: counts(other)[1] == before + 1, "the handler sees the cancellation")


def test_a_closed_channel_cancels_its_streams(server):
    with server.channel() as other:
        before = counts(other)[1]
        channel = server.channel()
        calls = [stream(channel, b"100000 1000000 1") for _ in range(8)]
        for call in calls:
            next(iter(call))
        channel.close()
        wait_until(lambda: counts(other)[1] == before + 8, "the handlers see the cancellation")


@pytest.mark.parametrize("method", ["ClientStream", "Manual"])
def test_a_client_stream_is_summed(channel, method):
    """Includes messages larger than half of the 2 MiB window, and larger than all of it."""
    call = channel.stream_unary(f"/echo.Echo/{method}")
    for size, count in ((100_000, 300), ((1 << 20) + 17, 30), (3_000_000, 10)):
        answer = call(iter([b"x" * size] * count), timeout=CALL_S)
        assert answer == b"%d %d" % (count, count * size)
    assert call(iter([]), timeout=CALL_S) == b"0 0"


def test_a_bidirectional_stream_echoes(channel):
    call = channel.stream_stream("/echo.Echo/Bidi")
    messages = [b"", b"a", b"b" * 100_000] * 50
    assert list(call(iter(messages), timeout=CALL_S)) == messages


def test_an_early_error_ends_a_client_that_still_sends(channel):
    call = channel.stream_unary("/echo.Echo/Early")
    details = fails(grpc.StatusCode.FAILED_PRECONDITION,
                    lambda: call(iter([b"x" * 100_000] * 1000), timeout=CALL_S))
    assert details == "enough"


def test_streams_share_a_connection_fairly(channel):
    """A long read does not starve one that began later."""
    long = stream(channel, b"2000 1000000 1")
    next(iter(long))
    assert len(list(stream(channel, b"20 100000 1"))) == 20
    long.cancel()


@pytest.mark.slow
@pytest.mark.sanitized
def test_calls_from_many_threads(server):
    def work(number):
        with server.channel() as channel:
            for i in range(iterations(200)):
                body = f"{number} {i}".encode()
                assert unary(channel, "Pooled" if i % 2 else "Unary", body) == body

    with futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(work, range(16)))


# --- Connections ---


def test_1000_idle_connections_cost_16_kib_each_at_most(server):
    def resident():
        with open(f"/proc/{server.process.pid}/status", encoding="ascii") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("VmRSS"))

    preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + struct.pack(">HBBBI", 0, 0, 4, 0, 0)
    before = resident()
    sockets = []
    try:
        for _ in range(1000):
            sockets.append(socket.create_connection(("127.0.0.1", server.port)))
            sockets[-1].sendall(preface)
        for each in sockets:
            assert each.recv(9)  # its SETTINGS: the connection is served
        if "ALLUXD_SLOW" not in os.environ:  # sanitizers add memory overhead
            assert resident() - before < 16 * 1000
        with server.channel() as channel:
            assert unary(channel, "Unary", b"x") == b"x"
    finally:
        for each in sockets:
            each.close()


def test_a_unix_socket_serves_too(tmp_path):
    path = tmp_path / "socket"
    running = Server("--unix", str(path))
    with running.channel(f"unix:{path}") as channel:
        assert unary(channel, "Unary", b"x") == b"x"
        assert b"|unix:pid=" in unary(channel, "User")
        assert sum(len(m) for m in stream(channel, b"20 1000000 1")) == 20 * 1_000_004
    running.finish()
    assert not path.exists()


def test_stopping_lets_a_running_call_end():
    running = Server()
    with running.channel() as channel:
        unary(channel, "Unary")
        call = channel.unary_unary("/echo.Echo/Slow").future(b"300", timeout=CALL_S)
        unary(channel, "Unary")
        running.process.stdin.close()
        assert call.result() == b"300"
    assert running.process.wait(CALL_S) == 0


# --- Authentication ---


def varint_field(number, value):
    return bytes([number << 3, value])


def bytes_field(number, value):
    return bytes([number << 3 | 2, len(value)]) + value


def sasl_message(channel_id, user, act_for="", password="noPassword", scheme=1):
    plain = f"{act_for}\0{user}\0{password}".encode()
    return (varint_field(1, 0) + bytes_field(2, plain) + bytes_field(3, channel_id.encode()) +
            varint_field(4, scheme) + bytes_field(5, b"test"))


class Login:
    """An authentication stream that stays open until close()."""

    def __init__(self, channel, message):
        self.end = threading.Event()
        call = channel.stream_stream("/alluxio.grpc.sasl.SaslAuthenticationService/authenticate")

        def requests():
            yield message
            self.end.wait()

        self.call = call(requests())

    def answer(self):
        return next(self.call)

    def close(self):
        self.end.set()
        with pytest.raises(StopIteration):
            next(self.call)


def user_of(channel, channel_id):
    return unary(channel, "User", metadata=[("channel-id", channel_id)]).split(b"|")[0]


def test_calls_need_an_authenticated_channel(authenticating):
    channel_id = str(uuid.uuid4())
    with authenticating.channel() as channel:
        assert fails(grpc.StatusCode.UNAUTHENTICATED, lambda: unary(channel, "User")) == \
            "Channel Id is missing for call: echo.Echo/User."
        assert fails(grpc.StatusCode.UNAUTHENTICATED, lambda: user_of(channel, channel_id)) == \
            f"Channel: {channel_id} is not authenticated for call: echo.Echo/User"
        login = Login(channel, sasl_message(channel_id, "alice"))
        assert login.answer() == b"\x08\x01"  # SUCCESS, and no field `message`
        assert user_of(channel, channel_id) == b"alice"
        # Another connection may use the channel id. An open method needs none.
        with authenticating.channel() as other:
            assert user_of(other, channel_id) == b"alice"
            assert unary(other, "Open").split(b"|")[0] == b""
        login.close()
        wait_until(lambda: _unauthenticated(channel, channel_id), "the channel is forgotten")


def _unauthenticated(channel, channel_id):
    try:
        user_of(channel, channel_id)
    except grpc.RpcError as error:
        return error.code() == grpc.StatusCode.UNAUTHENTICATED
    return False


def test_impersonation_needs_a_rule(authenticating):
    with authenticating.channel() as channel:
        for user, act_for, allowed in [("hdfs", "bob", True), ("hdfs", "eve", False),
                                       ("alice", "bob", False), ("alice", "alice", True),
                                       ("svc", "root", True), ("svc", "no-such-user", False)]:
            channel_id = str(uuid.uuid4())
            login = Login(channel, sasl_message(channel_id, user, act_for))
            if allowed:
                assert login.answer() == b"\x08\x01"
                assert user_of(channel, channel_id).decode() == act_for
                login.close()
            else:
                details = fails(grpc.StatusCode.UNAUTHENTICATED, login.answer)
                assert details.startswith("Plain authentication failed")
                login.end.set()


@pytest.mark.parametrize("message, code", [
    (sasl_message(str(uuid.uuid4()), ""), grpc.StatusCode.UNAUTHENTICATED),
    (sasl_message(str(uuid.uuid4()), "alice", password=""), grpc.StatusCode.UNAUTHENTICATED),
    (sasl_message(str(uuid.uuid4()), "alice", scheme=0), grpc.StatusCode.UNAUTHENTICATED),
    (sasl_message("no-uuid", "alice"), grpc.StatusCode.INTERNAL),
    (b"\xff\xff\xff", grpc.StatusCode.INVALID_ARGUMENT),
], ids=["no user", "no password", "no scheme", "no uuid", "malformed"])
def test_bad_logins_are_refused(authenticating, message, code):
    with authenticating.channel() as channel:
        login = Login(channel, message)
        fails(code, login.answer)
        login.end.set()


def test_a_lost_connection_forgets_its_channels(authenticating):
    channel_id = str(uuid.uuid4())
    with authenticating.channel() as other:
        channel = authenticating.channel()
        login = Login(channel, sasl_message(channel_id, "alice"))
        assert login.answer() == b"\x08\x01"
        assert user_of(other, channel_id) == b"alice"
        channel.close()
        login.end.set()
        wait_until(lambda: _unauthenticated(other, channel_id), "the channel is forgotten")


def test_without_authentication_there_is_no_such_service(channel):
    login = Login(channel, sasl_message(str(uuid.uuid4()), "alice"))
    fails(grpc.StatusCode.UNIMPLEMENTED, login.answer)
    login.end.set()


def test_service_versions_need_no_login(authenticating):
    path = "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion"
    with authenticating.channel() as channel:
        get_version = channel.unary_unary(path)
        assert get_version(b"\x08\x01", timeout=CALL_S) == b"\x08\x02"
        assert get_version(b"\x08\x01\x10\x01", timeout=CALL_S) == b"\x08\x02"
        assert get_version(b"", timeout=CALL_S) == b"\x08" + b"\xff" * 9 + b"\x01"  # -1
        assert fails(grpc.StatusCode.NOT_FOUND, lambda: get_version(b"\x08\x02", timeout=CALL_S)) == \
            "Service FILE_SYSTEM_MASTER_WORKER_SERVICE is not found."
