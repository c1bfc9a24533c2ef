"""An HTTP proxy that injects faults between the daemons and a UFS server.

    with FaultProxy(ceph.env["S3_ENDPOINT"]) as proxy:       # mount with proxy.url as the endpoint
        proxy.add(r"^PUT .*partNumber=2", status=400, code="BadDigest", times=1)
        proxy.add(r"^POST .*uploadId", hold=event, after=True)
        ...
        assert proxy.count(r"^DELETE ") == 1

The Host header is forwarded unchanged, so S3 signatures stay valid. Bodies are held in memory.
"""

import contextlib
import dataclasses
import http.client
import http.server
import re
import socket
import threading
from xml.sax.saxutils import escape

UPSTREAM_TIMEOUT_S = 120
HOLD_MAX_S = 600  # bounds the life of a thread whose event is never set


@dataclasses.dataclass
class Fault:
    """What happens to one request. The wait comes first, then the error reply or the drop."""

    delay_s: float = 0
    hold: threading.Event = None  # wait until it is set
    status: int = 0  # reply with this status and an S3 error body
    code: str = "InternalError"
    message: str = ""
    drop: bool = False  # close the connection without a reply
    after: bool = False  # forward the request first: the server does the work
    truncate: bool = False  # send half of the reply's body, then close the connection
    shorten: bool = False  # send half of the reply's body with a matching Content-Length


@dataclasses.dataclass
class Rule:
    match: str
    header: str
    skip: int
    times: int
    fault: Fault
    matched: int = 0  # requests, the skipped ones included
    applied: int = 0

    def take(self, line, headers):
        """Count the request if it matches. Return true if the fault applies to it."""
        if not re.search(self.match, line) or not re.search(self.header, headers, re.M):
            return False
        self.matched += 1
        if self.matched <= self.skip or self.applied == self.times:
            return False
        self.applied += 1
        return True


class FaultProxy:
    """Listens on loopback at `address` ("HOST:PORT") or `url`. `upstream` has either form."""

    def __init__(self, upstream):
        self.upstream = upstream.removeprefix("http://").rstrip("/")
        self.requests = []  # "METHOD URI" of every request, in the order of arrival
        self._rules = []
        self._lock = threading.Lock()
        self._server = Server(self, 0)
        self._running = False
        self.address = f"127.0.0.1:{self._server.server_address[1]}"
        self.url = f"http://{self.address}"
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()

    def add(self, match, *, header="", skip=0, times=None, **fault):
        """Add a rule and return it. `fault` holds the fields of Fault.

        The regex `match` is searched in "METHOD URI", and `header` in the "Name: value" lines. The
        first `skip` matching requests pass; the next `times` (None: all) get the fault. The first
        rule that applies wins.
        """
        rule = Rule(match, header, skip, times, Fault(**fault))
        with self._lock:
            self._rules.append(rule)
        return rule

    def clear(self):
        """Remove all rules and release the requests that they hold."""
        with self._lock:
            rules, self._rules = self._rules, []
        for rule in rules:
            if rule.fault.hold is not None:
                rule.fault.hold.set()

    def count(self, match):
        """Return how many of the requests so far match the regex."""
        with self._lock:
            return sum(1 for line in self.requests if re.search(match, line))

    def choose(self, line, headers):
        """Record a request and return its Fault."""
        with self._lock:
            self.requests.append(line)
            return next((rule.fault for rule in self._rules if rule.take(line, headers)), Fault())

    def start(self):
        """Accept connections again after stop(), on the same port."""
        self._server.server_activate()
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()
        self._running = True

    def stop(self):
        """Close all connections and refuse new ones. The port stays reserved."""
        self._shut_down()
        self._server = Server(self, self._server.server_address[1])

    def close(self):
        self._shut_down()
        self.clear()

    def _shut_down(self):
        if self._running:
            self._server.shutdown()
        self._running = False
        self._server.server_close()


class Server(http.server.ThreadingHTTPServer):
    """Bound, but not listening until server_activate()."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, proxy, port):
        super().__init__(("127.0.0.1", port), Handler, bind_and_activate=False)
        self.proxy = proxy
        self.connections = set()
        self.closed = threading.Event()
        self.server_bind()

    def process_request(self, request, client_address):
        self.connections.add(request)
        super().process_request(request, client_address)

    def close_request(self, request):
        self.connections.discard(request)
        super().close_request(request)

    def server_close(self):
        self.closed.set()
        super().server_close()
        for connection in list(self.connections):
            with contextlib.suppress(OSError):  # its thread has closed it meanwhile
                connection.shutdown(socket.SHUT_RDWR)

    def handle_error(self, request, client_address):
        pass  # the client or the upstream server closed its connection; ours is closed, too


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    upstream = None  # one upstream connection for each client connection

    def log_message(self, *args):
        pass

    def finish(self):
        if self.upstream is not None:
            self.upstream.close()
        super().finish()

    def serve(self):
        fault = self.server.proxy.choose(f"{self.command} {self.path}", str(self.headers))
        length = int(self.headers.get("Content-Length", 0))
        data = self.rfile.read(length)
        if len(data) < length:
            raise ConnectionError("the client gave up")
        reply = self.forward(data) if fault.after else None
        self.server.closed.wait(fault.delay_s)
        if fault.hold is not None:
            fault.hold.wait(HOLD_MAX_S)
        if fault.drop or self.server.closed.is_set():
            self.close_connection = True
        elif fault.status:
            self.send_s3_error(fault)
        else:
            self.send_reply(*(reply or self.forward(data)), fault)

    def forward(self, data):
        """Return the upstream server's response and its body."""
        if self.upstream is None:
            self.upstream = http.client.HTTPConnection(self.server.proxy.upstream,
                                                       timeout=UPSTREAM_TIMEOUT_S)
        self.upstream.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
        for name, value in self.headers.items():
            if name.lower() not in ("connection", "expect"):
                self.upstream.putheader(name, value)
        self.upstream.endheaders(data or None)
        response = self.upstream.getresponse()
        return response, response.read()

    def send_reply(self, response, body, fault):
        sent = body[:len(body) // 2] if fault.truncate or fault.shorten else body
        length = len(body if fault.truncate else sent)
        if self.command == "HEAD":
            length = response.getheader("Content-Length", "0")
        self.send_response_only(response.status, response.reason)
        for name, value in response.getheaders():
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        if response.status != 204:
            self.send_header("Content-Length", str(length))
        self.end_headers()
        self.wfile.write(sent)
        self.close_connection |= fault.truncate

    def send_s3_error(self, fault):
        message = f"<Message>{escape(fault.message)}</Message>" if fault.message else ""
        body = f'<?xml version="1.0"?><Error><Code>{fault.code}</Code>{message}</Error>'.encode()
        self.send_response_only(fault.status)
        self.send_header("Content-Type", "application/xml")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve
