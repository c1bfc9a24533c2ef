"""One node of real daemons in a temporary directory, for the end-to-end tests.

ALLUXD_BIN names the folder of the binaries (default: build/release/bin). Everything listens on
loopback, on ports of the test's own, so that tests may run beside each other.
"""

import atexit
import base64
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(Path(__file__).resolve().parent))

from netns import LOOPBACK, CannotMakeHosts, Network  # noqa: E402
from real_ceph import Ceph  # noqa: E402

DEADLINE_S = 60 if "ALLUXD_SLOW" not in os.environ else 180  # of everything a test waits for
SANITIZER = os.environ.get("ALLUXD_SANITIZED")  # "asan", "tsan" or None
RETRY = "alluxio.user.rpc.retry.max.duration"
WRITE_TYPES = ["MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"]
LONGEST = ("test_hdfs", "test_faults", "test_partitions", "test_posix", "test_restarts", "test_trouble")
# Of so many sets of parameters that each take a node of its own, scripts/test.sh runs these few, spread over all of
# them. With "all" it runs every one, and so does pytest alone.
FEWER = {
    "test_a_read_during_truncation_returns_no_zeros": 3,
    "test_a_damaged_metastore_is_rebuilt": 5,
    "test_calls_are_answered_while_a_server_is_away": 3,
    "test_a_damaged_cache_file_is_fetched_again": 5,
    "test_a_signal_ends_whoever_waits_for_a_server": 3,
    "test_writing_to_an_unlinked_file_does_not_affect_its_old_name": 8,
    "test_a_ufs_file_that_changes_is_never_mixed": 8,
    "test_fill_concatenates_the_field_of_all_messages": 4,
}
LOG_LINES = 30  # of each daemon, when a test fails
REPORT_CHARACTERS = 8000


def binaries():
    return Path(os.environ.get("ALLUXD_BIN", ROOT / "build/release/bin"))


class Ports:
    """Ports for this process alone, whatever runs beside it: a daemon that is started again finds
    its own still free. They lie below those that the kernel gives to connections, and a UDP socket on
    the first of each block says that the block is taken."""

    FIRST, LAST, BLOCK = 10000, 19800, 200  # Alluxio's own begin at 19998

    def __init__(self):
        self.claim = None
        self.turn = None

    def take_block(self):
        for first in range(self.FIRST, self.LAST, self.BLOCK):
            self.claim = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            try:
                self.claim.bind(("127.0.0.1", first))
                return itertools.cycle(range(first, first + self.BLOCK))
            except OSError:
                self.claim.close()
        raise RuntimeError(f"every port from {self.FIRST} to {self.LAST} is taken")

    def next(self):
        self.turn = self.turn or self.take_block()
        for port in itertools.islice(self.turn, self.BLOCK):
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind(("127.0.0.1", port))
                    return port
                except OSError:
                    continue
        raise RuntimeError("somebody listens on every port of this process")


PORTS = Ports()


def free_ports(count):
    """Ports nobody listens on, nor will before this process has had all of its others."""
    return [PORTS.next() for _ in range(count)]


def often(times):
    """How often a test does something: a fifth of it under a sanitizer, which makes it slow, and finds
    what it finds the first times."""
    return times if SANITIZER is None else -(-times // 5)


PERIOD = 65521  # a prime: no page of a file is like another within 256 MiB


def random_bytes(rng, size):
    """As rng.randbytes(size), of which megabytes take as long as all else that a test does."""
    block = rng.randbytes(min(size, PERIOD))
    return (block * (size // PERIOD + 1))[:size]


def web_json(port, name, password=None):
    """What a daemon's web port answers under /api/v1/: `web_json(node.web_port, "master/info")`."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}/api/v1/{name}")
    if password is not None:
        request.add_header("Authorization", "Basic " + base64.b64encode(f"anybody:{password}".encode()).decode())
    with urllib.request.urlopen(request, timeout=DEADLINE_S) as answer:
        return json.loads(answer.read())


def _metric(port, name):
    url = f"http://127.0.0.1:{port}/metrics/prometheus/"
    with urllib.request.urlopen(url, timeout=DEADLINE_S) as answer:
        for line in answer.read().decode().splitlines():
            if line.startswith(f"{name} "):
                return int(line.split()[1])
    return pytest.fail(f"there is no metric {name}")


def cache_file_of(node, path):
    """Of its worker."""
    container = int(node.alluxio("fs", "stat", "-f", "%i", path).stdout) >> 24
    (cached,) = node.ram.glob(f"alluxioworker/*/{container << 24 | 0xffffff}.*")
    return cached


def flip_bit(path, at):
    """As a disk or memory does it: the file system does not know."""
    times = path.stat()
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)
        file.seek(at)
        file.write(bytes([byte[0] ^ 1]))
    os.utime(path, ns=(times.st_atime_ns, times.st_mtime_ns))


def worker_metric(node, name):
    return _metric(node.worker_web_port, f"Worker_{name}_127_0_0_1")


def master_metric(node, name):
    return _metric(node.web_port, f"Master_{name}")


def wait_until(condition, what, deadline_s=DEADLINE_S, pause_s=0.02):
    """The first true value of condition(); fails when the deadline passes."""
    end = time.monotonic() + deadline_s
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > end:
            pytest.fail(f"not within {deadline_s} s: {what}")
        time.sleep(pause_s)


def stop_process(process):
    """SIGSTOP, and wait until no thread of it runs any more: one gets the signal, and the others go on
    until that one does."""
    os.kill(process.pid, signal.SIGSTOP)

    def stopped():
        try:
            stats = [stat.read_text(encoding="ascii", errors="replace")
                     for stat in Path(f"/proc/{process.pid}/task").glob("*/stat")]
        except OSError:  # one of them has ended
            return False
        return all(stat.rpartition(")")[2].split()[0] == "T" for stat in stats)
    wait_until(stopped, "the process stands still", pause_s=0.001)


class Daemon:
    """One running process and its log."""

    def __init__(self, program, arguments, log, environment=None, host=LOOPBACK):
        self.program = program
        self.log = Path(log)
        self._start = self.log.stat().st_size if self.log.exists() else 0
        with open(self.log, "ab") as out:
            self.process = subprocess.Popen(
                [*host.enter, str(binaries() / program), *arguments],
                stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=environment)

    @property
    def pid(self):
        return self.process.pid

    def text(self):
        """What this process has written so far."""
        with open(self.log, "rb") as log:
            log.seek(self._start)
            return log.read().decode(errors="replace")

    def running(self):
        return self.process.poll() is None

    def wait_serving(self, deadline_s=DEADLINE_S):
        """Until it says that it serves; fails with its log when it ends before."""
        def ready():
            match = re.search(r"event=serving rpc=(\S+):(\d+) web=(\d+)", self.text())
            if match is None and not self.running():
                pytest.fail(f"{self.program} ended with {self.process.returncode}:\n{self.text()}")
            return match
        return wait_until(ready, f"{self.program} serves", deadline_s)

    def stop(self, deadline_s=DEADLINE_S):
        """SIGTERM, and wait: the exit status."""
        if self.running():
            self.process.send_signal(signal.SIGTERM)
        return self.process.wait(deadline_s)

    def kill(self):
        """kill -9, as a power cut would."""
        if self.running():
            self.process.kill()
        return self.process.wait(DEADLINE_S)


class Node:
    """One master and one worker over one local under file system.

    The constructor writes the site file alone; `properties` are added to it, or replace its own.
    All of it runs on `host`.
    """

    def __init__(self, directory, properties=None, host=LOOPBACK):
        self.host = host
        self.directory = Path(directory)
        self.conf = self.directory / "conf"
        self.ufs = self.directory / "ufs"
        self.work = self.directory / "work"
        self.ram = self.directory / "ram"
        for each in (self.conf, self.ufs, self.work, self.ram):
            each.mkdir(parents=True, exist_ok=True)
        self.rpc_port, self.web_port, raft_port, worker_port, worker_web_port = free_ports(5)
        self.worker_port = worker_port
        self.worker_web_port = worker_web_port
        self.properties = {
            "alluxio.master.hostname": host.address,
            "alluxio.master.bind.host": host.address,
            "alluxio.master.web.bind.host": host.address,
            "alluxio.master.rpc.port": self.rpc_port,
            "alluxio.master.web.port": self.web_port,
            "alluxio.master.embedded.journal.port": raft_port,
            "alluxio.master.metastore": os.environ.get("ALLUXD_TEST_METASTORE", "HEAP"),
            "alluxio.master.mount.table.root.ufs": self.ufs,
            "alluxio.master.worker.connect.wait.time": "0",
            "alluxio.work.dir": self.work,
            "alluxd.user.worker.retry.max.duration": "2min",  # one that starts on a loaded machine
            "alluxio.worker.hostname": host.address,
            "alluxio.worker.bind.host": host.address,
            "alluxio.worker.web.bind.host": host.address,
            "alluxio.worker.rpc.port": worker_port,
            "alluxio.worker.web.port": worker_web_port,
            "alluxio.worker.tieredstore.level0.dirs.path": self.ram,
            "alluxio.worker.ramdisk.size": "256MB",
        }
        self.properties.update(properties or {})
        self.write_conf()
        self.master = None
        self.worker = None
        NODES.append(self)

    def write_conf(self):
        lines = [f"{key}={value}\n" for key, value in self.properties.items()]
        (self.conf / "alluxio-site.properties").write_text("".join(lines))

    @property
    def master_address(self):
        return f"{self.host.address}:{self.rpc_port}"

    def run(self, program, *arguments, check=True, timeout=DEADLINE_S):
        """A program of ours with this node's configuration, to its end."""
        done = subprocess.run([*self.host.enter, str(binaries() / program), "-C", str(self.conf),
                               *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=timeout)
        if check and done.returncode != 0:
            pytest.fail(f"{program} {arguments}: {done.returncode}\n{done.stdout}{done.stderr}")
        return done

    def alluxio(self, *arguments, check=True, timeout=DEADLINE_S):
        """The command line: `node.alluxio("fs", "ls", "/")`. What must not fail is tried for longer than
        the 5 s after which it gives a master up."""
        patient = [f"-D{RETRY}={DEADLINE_S // 2}s"] if check and RETRY not in str(arguments) else []
        return self.run("alluxio", *patient, *arguments, check=check, timeout=timeout)

    def format_master(self):
        return self.run("alluxio-master", "--format")

    def format_worker(self):
        return self.run("alluxio-worker", "--format")

    def start_master(self, *arguments, wait=True, environment=None):
        self.master = Daemon("alluxio-master", ["-C", str(self.conf), *arguments],
                             self.directory / "master.log", environment, self.host)
        if wait:
            self.master.wait_serving()
        return self.master

    def start_worker(self, *arguments, wait=True):
        self.worker = Daemon("alluxio-worker", ["-C", str(self.conf), *arguments],
                             self.directory / "worker.log", host=self.host)
        if wait:
            self.worker.wait_serving()
        return self.worker

    def start(self):
        """A freshly formatted node, master and worker."""
        self.format_master()
        self.start_master()
        self.format_worker()
        self.start_worker()
        return self

    def reports(self):
        """What sanitizers and assertions said in the daemons' logs."""
        found = []
        for log in self.directory.glob("*.log"):
            text = log.read_text(errors="replace")
            match = re.search(r"(?m)^.*(Sanitizer|runtime error:|ssertion).*$", text)
            if match is not None:
                found.append(text[match.start():][:8000])
        return found

    def close(self):
        """End what still runs, the worker first."""
        for daemon in (self.worker, self.master):
            if daemon is not None and daemon.running():
                try:
                    daemon.stop(10)
                except subprocess.TimeoutExpired:
                    daemon.kill()
        NODES.remove(self)


NODES = []  # those not closed yet: a test that fails shows what they logged


def pytest_configure(config):
    config.addinivalue_line("markers", "sanitized: one of the few that every run has under sanitizers, "
                            "too: many threads or processes at the same things")


def leave_out(config, items, chosen):
    config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
    items[:] = [item for item in items if item in chosen]


def spread(items):
    """All items but the sets of parameters that FEWER leaves out."""
    sets = {}
    for item in items:
        sets.setdefault(item.nodeid.partition("[")[0], []).append(item)
    for name, group in sets.items():
        count = min(FEWER.get(name.rpartition("::")[2], len(group)), len(group))
        yield from (group[at * (len(group) - 1) // max(1, count - 1)] for at in range(count))


def pytest_collection_modifyitems(config, items):
    """Those of a group, which run one after the other, come first, and then those that wait long: so others
    run beside them. Under a sanitizer each test runs with one set of its parameters: the first under one, the
    last under the other."""
    if SANITIZER is not None:
        order = items if SANITIZER == "tsan" else items[::-1]
        chosen = set({item.nodeid.partition("[")[0]: item for item in order}.values())
        leave_out(config, items, chosen)
    elif "ALLUXD_FEWER" in os.environ:
        leave_out(config, items, set(spread(items)))
    items.sort(key=lambda item: (item.get_closest_marker("xdist_group") is None, item.path.stem not in LONGEST))


def pytest_assertrepr_compare(op, left, right):
    """Where contents differ; to show how, pytest would compare megabytes for hours."""
    if op == "==" and isinstance(left, bytes) and isinstance(right, bytes) and len(left) > 5000:
        at = len(os.path.commonprefix([left, right]))
        return [f"{len(left)} bytes == {len(right)} bytes",
                f"from byte {at} on: {left[at:at + 32]!r} and {right[at:at + 32]!r}"]
    return None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    outcome = yield
    report = outcome.get_result()
    if report.failed and hasattr(report.longrepr, "addsection"):
        for log in (log for node in NODES for log in sorted(node.directory.glob("*.log"))):
            lines = log.read_text(errors="replace").splitlines()
            report.longrepr.addsection(str(log), "\n".join(lines[-LOG_LINES:]))


class Reports:
    """Reports of sanitizers. They go to files, since a daemon's output may be read by nobody, and
    fail the test that they come in; their names tell in which one the process was started."""

    def __init__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="alluxd-reports-"))
        atexit.register(shutil.rmtree, self.folder, True)
        self.told = set()
        self.options = {name: os.environ.get(name, "")
                        for name in ("ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS")}

    def name(self, test):
        path = self.folder / re.sub(r"[^\w.-]+", "_", test)[-150:]
        for name, options in self.options.items():
            os.environ[name] = f"{options}:log_path='{path}'"

    def new(self):
        texts = []
        for path in sorted(set(self.folder.iterdir()) - self.told):
            text = path.read_text(errors="replace")
            # Suppressions may leave a report of leaks that is empty.
            if re.search("ERROR: |WARNING: ThreadSanitizer|runtime error", text):
                texts.append(f"{path.name}:\n{text[:REPORT_CHARACTERS]}")
                self.told.add(path)
        return "\n".join(texts)


REPORTS = Reports() if SANITIZER is not None else None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    if REPORTS is not None:
        REPORTS.name(item.nodeid)
    yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown():
    yield
    if REPORTS is not None and (texts := REPORTS.new()):
        raise AssertionError(texts)


@pytest.fixture
def make_network():
    """make_network(count) gives a Network of so many hosts, which ends with the test."""
    networks = []

    def make(count):
        try:
            networks.append(Network(count))
        except CannotMakeHosts as error:
            pytest.skip(f"no hosts of their own here: {error}")
        return networks[-1]

    yield make
    for network in networks:
        network.close()


@pytest.fixture(scope="session")
def ceph():
    """A real Ceph: see real_ceph.py."""
    cluster = Ceph()
    yield cluster
    cluster.close()


@pytest.fixture
def make_node():
    """make_node(properties) gives a Node; all of them end with the test."""
    nodes = []

    def make(properties=None, host=LOOPBACK):
        nodes.append(Node(tempfile.mkdtemp(prefix="alluxd-e2e-"), properties, host))
        return nodes[-1]

    yield make
    reports = []
    for each in reversed(nodes):
        each.close()
    for each in nodes:  # now that nobody writes into another's folder any more
        reports += each.reports()
        shutil.rmtree(each.directory, ignore_errors=True)
    assert not reports, "\n".join(reports)


@pytest.fixture
def node(make_node):
    """A node that runs. Modules that need another one define their own."""
    return make_node().start()


@pytest.fixture
def mount(node):
    """The root of the module's node, mounted."""
    from mounts import mounted  # which needs this module
    with mounted(node) as mount:
        yield mount


@pytest.fixture
def master_node(make_node):
    """A node whose master alone runs."""
    node = make_node()
    node.format_master()
    node.start_master()
    return node
