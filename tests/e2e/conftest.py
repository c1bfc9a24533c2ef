"""Fixtures for the end-to-end tests: a node of real daemons in a temporary directory.

ALLUXD_BIN is the directory of the binaries (default: build/release/bin). Everything listens on
loopback, on ports private to the test, so tests can run in parallel."""

import atexit
import base64
import gc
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
import zlib
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(Path(__file__).resolve().parent))

from fake_s3 import FakeS3  # noqa: E402
from netns import LOOPBACK, CannotMakeHosts, Network  # noqa: E402
from real_ceph import QUICK, Ceph  # noqa: E402

DEADLINE_S = 60 if "ALLUXD_SLOW" not in os.environ else 180  # for every wait in a test
SANITIZER = os.environ.get("ALLUXD_SANITIZED")  # "asan", "tsan" or None
RETRY = "alluxio.user.rpc.retry.max.duration"
WRITE_TYPES = ["MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"]
LOG_LINES = 30  # shown per daemon when a test fails
REPORT_CHARACTERS = 8000


def binaries():
    return Path(os.environ.get("ALLUXD_BIN", ROOT / "build/release/bin"))


class Ports:
    """Allocates ports that are private to this process, so a restarted daemon finds its ports still
    free. They are below the kernel's ephemeral range. A UDP socket bound to the first port of a
    block reserves the block."""

    FIRST, LAST, BLOCK = 10000, 19800, 200  # Alluxio's default ports start at 19998

    def __init__(self):
        self.claim = None
        self.cycle = None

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
        self.cycle = self.cycle or self.take_block()
        for port in itertools.islice(self.cycle, self.BLOCK):
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind(("127.0.0.1", port))
                    return port
                except OSError:
                    continue
        raise RuntimeError("every port of this process is in use")


PORTS = Ports()


def free_ports(count):
    """Return unused ports. They are not reused until this process has cycled through its block."""
    return [PORTS.next() for _ in range(count)]


def iterations(times):
    """Return an iteration count: `times`, or a fifth of it under a sanitizer, which is slow and
    finds its errors in the first iterations."""
    return times if SANITIZER is None else -(-times // 5)


PERIOD = 65521  # a prime, so no two pages of a file are equal within 256 MiB


def random_bytes(rng, size):
    """Return random bytes faster than rng.randbytes(size), which would dominate a test's time."""
    block = rng.randbytes(min(size, PERIOD))
    return (block * (size // PERIOD + 1))[:size]


def web_json(port, name, password=None):
    """Return the JSON at /api/v1/`name` of a daemon: `web_json(node.web_port, "master/info")`."""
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
    """Return the worker's cache file for `path`."""
    container = int(node.alluxio("fs", "stat", "-f", "%i", path).stdout) >> 24
    (cached,) = node.ram.glob(f"alluxioworker/*/{container << 24 | 0xffffff}.*")
    return cached


def flip_bit(path, at):
    """Flip a bit as faulty hardware would, without changing the file's timestamps."""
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


def wait_until(condition, what, deadline_s=DEADLINE_S, pause_s=None):
    """Poll condition() and return its first true value. Fail the test at the deadline. The default
    pause grows from 20 to 200 ms, because many conditions start a process."""
    start = time.monotonic()
    while True:
        value = condition()
        if value:
            return value
        waited = time.monotonic() - start
        if waited > deadline_s:
            pytest.fail(f"not within {deadline_s} s: {what}")
        time.sleep(min(max(0.02, waited / 20), 0.2) if pause_s is None else pause_s)


def stop_process(process):
    """Send SIGSTOP and wait until all threads have stopped. One thread receives the signal, and the
    others keep running until it handles it."""
    os.kill(process.pid, signal.SIGSTOP)

    def stopped():
        try:
            stats = [stat.read_text(encoding="ascii", errors="replace")
                     for stat in Path(f"/proc/{process.pid}/task").glob("*/stat")]
        except OSError:  # a thread has exited
            return False
        return all(stat.rpartition(")")[2].split()[0] == "T" for stat in stats)
    wait_until(stopped, "the process has stopped", pause_s=0.001)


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
        """Return the output of this process so far."""
        with open(self.log, "rb") as log:
            log.seek(self._start)
            return log.read().decode(errors="replace")

    def running(self):
        return self.process.poll() is None

    def wait_serving(self, deadline_s=DEADLINE_S):
        """Wait until the daemon logs event=serving. Fail with its log if it exits first."""
        def ready():
            match = re.search(r"event=serving rpc=(\S+):(\d+) web=(\d+)", self.text())
            if match is None and not self.running():
                pytest.fail(f"{self.program} ended with {self.process.returncode}:\n{self.text()}")
            return match
        return wait_until(ready, f"{self.program} serves", deadline_s)

    def stop(self, deadline_s=DEADLINE_S):
        """Send SIGTERM, wait, and return the exit status."""
        if self.running():
            self.process.send_signal(signal.SIGTERM)
        return self.process.wait(deadline_s)

    def kill(self):
        """Send SIGKILL to simulate a power failure."""
        if self.running():
            self.process.kill()
        return self.process.wait(DEADLINE_S)


class Node:
    """One master and one worker on `host`, over a local UFS.

    The constructor only writes the site file. `properties` extend or override its defaults."""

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
            # a worker starts slowly on a loaded machine
            "alluxd.user.worker.retry.max.duration": "2min",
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
        """Run one of our programs to completion with this node's configuration."""
        done = subprocess.run([*self.host.enter, str(binaries() / program), "-C", str(self.conf),
                               *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=timeout)
        if check and done.returncode != 0:
            pytest.fail(f"{program} {arguments}: {done.returncode}\n{done.stdout}{done.stderr}")
        return done

    def alluxio(self, *arguments, check=True, timeout=DEADLINE_S):
        """Run the CLI: `node.alluxio("fs", "ls", "/")`. A command that must succeed retries for
        longer than the default of 5 s."""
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
        """Format and start the master and the worker."""
        self.format_master()
        self.start_master()
        if self.worker is not None:  # a new worker's directories are empty already
            self.format_worker()
        self.start_worker()
        return self

    def reports(self):
        """Return the sanitizer reports and assertion failures in the daemons' logs."""
        found = []
        for log in self.directory.glob("*.log"):
            text = log.read_text(errors="replace")
            match = re.search(r"(?m)^.*(Sanitizer|runtime error:|ssertion).*$", text)
            if match is not None:
                found.append(text[match.start():][:8000])
        return found

    def close(self):
        """Stop the daemons that still run, the worker first."""
        for daemon in (self.worker, self.master):
            if daemon is not None and daemon.running():
                try:
                    daemon.stop(10)
                except subprocess.TimeoutExpired:
                    daemon.kill()
        NODES.remove(self)


NODES = []  # nodes not closed yet; a failing test shows their logs


def pytest_configure(config):
    config.addinivalue_line("markers", "sanitized: a highly concurrent test that the asan and tsan "
                            "stages run even without `all`")
    config.addinivalue_line("markers", "slow(keep=0): the default run of scripts/test.sh runs only "
                            "`keep` parameter sets of this test")


def leave_out(config, items, chosen):
    config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
    items[:] = [item for item in items if item in chosen]


def quick_selection(items):
    """Yield the items of the default run. Of a slow test it has `keep` evenly spaced parameter
    sets. The first depends on the test's name, so that all values of a common parameter occur."""
    tests = {}
    for item in items:
        tests.setdefault((item.parent, item.originalname), []).append(item)
    for (_, name), sets in tests.items():
        slow = sets[0].get_closest_marker("slow")
        keep = len(sets) if slow is None else min(slow.kwargs.get("keep", 0), len(sets))
        first = zlib.crc32(name.encode())
        yield from (sets[(first + at * len(sets) // keep) % len(sets)] for at in range(keep))


def order(items):
    """Put the groups first, because each runs serially. Spread the tests that have their own slow
    marker over the first half of the rest, so that none of them delays the end of the run."""
    groups, long, short = [], [], []
    for item in items:
        (groups if item.get_closest_marker("xdist_group") else
         long if any(mark.name == "slow" for mark in item.own_markers) else short).append(item)
    position = {item: at / len(some) * span
                for some, span in ((long, 0.5), (short, 1)) for at, item in enumerate(some)}
    items[:] = groups + sorted(position, key=position.get)


@pytest.hookimpl(trylast=True)  # after -m and -k
def pytest_collection_modifyitems(config, items):
    """Select and order the tests. Under a sanitizer each test runs with one parameter set: the last
    under TSan, otherwise the first."""
    if SANITIZER is not None:
        ordered = items if SANITIZER == "tsan" else items[::-1]
        chosen = set({item.nodeid.partition("[")[0]: item for item in ordered}.values())
        leave_out(config, items, chosen)
    elif QUICK:
        leave_out(config, items, set(quick_selection(items)))
    order(items)


@pytest.hookimpl(hookwrapper=True)
def pytest_collection():
    """Every worker collects all tests. Keep the garbage collector from scanning them repeatedly."""
    gc.disable()
    yield
    gc.freeze()
    gc.enable()


def pytest_assertrepr_compare(op, left, right):
    """Show only the first difference of large byte strings. pytest's own diff would take hours."""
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
    """Sanitizer reports. They go to files, because a daemon's output might never be read. A report
    fails the test during which it appears. Its file name identifies the test that started the
    process."""

    def __init__(self):
        self.folder = Path(tempfile.mkdtemp(prefix="alluxd-reports-"))
        atexit.register(shutil.rmtree, self.folder, True)
        self.reported = set()
        self.options = {name: os.environ.get(name, "")
                        for name in ("ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS")}

    def name(self, test):
        path = self.folder / re.sub(r"[^\w.-]+", "_", test)[-150:]
        for name, options in self.options.items():
            os.environ[name] = f"{options}:log_path='{path}'"

    def new(self):
        texts = []
        for path in sorted(set(self.folder.iterdir()) - self.reported):
            text = path.read_text(errors="replace")
            # Suppressions can leave an empty leak report.
            if re.search("ERROR: |WARNING: ThreadSanitizer|runtime error", text):
                texts.append(f"{path.name}:\n{text[:REPORT_CHARACTERS]}")
                self.reported.add(path)
        return "\n".join(texts)


REPORTS = Reports() if SANITIZER is not None else None


def cpu_seconds():
    """Return the CPU time of this process and of the children that it has waited for."""
    return sum(os.times()[:4])


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    item.cpu_at_start = cpu_seconds()
    if REPORTS is not None:
        REPORTS.name(item.nodeid)
    yield


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_teardown(item):
    yield
    item.user_properties.append(("cpu", round(cpu_seconds() - item.cpu_at_start, 2)))  # tally.py
    if REPORTS is not None and (texts := REPORTS.new()):
        raise AssertionError(texts)


@pytest.fixture
def make_network():
    """make_network(count) returns a Network of `count` hosts, which is closed after the test."""
    networks = []

    def make(count):
        try:
            networks.append(Network(count))
        except CannotMakeHosts as error:
            pytest.skip(f"cannot create network namespaces: {error}")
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


@pytest.fixture(scope="session")
def gateway(request):
    """An S3 server: the real Ceph, or fake_s3.py in the default run."""
    if QUICK:
        fake = FakeS3()
        request.addfinalizer(fake.close)
        return fake
    return request.getfixturevalue("ceph")


@pytest.fixture
def make_node():
    """make_node(properties) returns a Node, which is closed after the test."""
    nodes = []

    def make(properties=None, host=LOOPBACK):
        nodes.append(Node(tempfile.mkdtemp(prefix="alluxd-e2e-"), properties, host))
        return nodes[-1]

    yield make
    reports = []
    for each in reversed(nodes):
        each.close()
    for each in nodes:  # only now has every node stopped writing to the others' directories
        reports += each.reports()
        shutil.rmtree(each.directory, ignore_errors=True)
    assert not reports, "\n".join(reports)


@pytest.fixture
def node(make_node):
    """A running node. Modules that need another configuration override this fixture."""
    return make_node().start()


@pytest.fixture
def mount(node):
    """A FUSE mount of the root of the module's node."""
    from mounts import mounted  # imported late: mounts imports this module
    with mounted(node) as mount:
        yield mount


@pytest.fixture
def master_node(make_node):
    """A node with only its master running."""
    node = make_node()
    node.format_master()
    node.start_master()
    return node
