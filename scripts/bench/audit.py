#!/usr/bin/python3
"""Measure the overhead of the audit log on the master, and print a table.

Two clients with 256 calls in flight saturate one master while its audit log is switched on and off.
After each switch, the benchmark waits for pending log lines to be written and then counts calls for
0.2 s. A round is off, on, on, off. Each ratio is the median of the per-round ratios. There are many
short rounds, because machine speed varies by more than the effect being measured.
"""

import argparse
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, binaries  # noqa: E402
from wire import Channel  # noqa: E402

SETTLE_S, COUNT_S = 0.11, 0.2
COUNTERS = {"CreateFile": b"Master_CreateFileOps", "GetFileStatus": b"Master_GetFileInfoOps"}


def stress(node, operation, *more):
    return subprocess.Popen([binaries() / "alluxio", "-C", node.conf, "stress", "master", "--client-type", "AlluxioNative",
                             "--write-type", "MUST_CACHE", "--target-throughput", "0", "--operation", operation, "--fixed-count",
                             "20000", "--threads", "256", "--clients", "2", *more], stdout=subprocess.DEVNULL)


def counted(node, name):
    """Return the current time, the counter's value and the master's CPU time."""
    with socket.create_connection(("127.0.0.1", node.web_port)) as web:
        web.sendall(b"GET /metrics/prometheus/ HTTP/1.0\r\n\r\n")
        page = web.makefile("rb").read()
    return time.monotonic(), int(re.search(b"\n" + name + rb"\w* (\d+)", page)[1]), time.clock_gettime(~node.master.pid << 3 | 2)


def measure(node, channel, operation, on):
    """Return calls per second and CPU time per call."""
    channel.call("MetaMasterConfigurationService", "UpdateConfiguration",
                 properties={"alluxio.master.audit.logging.enabled": str(on).lower()})
    time.sleep(SETTLE_S)
    before = counted(node, COUNTERS[operation])
    time.sleep(COUNT_S)
    seconds, calls, spent = (now - then for now, then in zip(counted(node, COUNTERS[operation]), before))
    return calls / seconds, spent / max(calls, 1)


def print_row(operation, rounds):
    ratios, cpu_ratios = (sorted((b[i] + c[i]) / (a[i] + d[i]) for a, b, c, d in rounds if a[0] + d[0] > 0) for i in (0, 1))
    rate, spent = (statistics.median(each[0][i] for each in rounds) for i in (0, 1))
    # Sign test confidence interval.
    outside = max(0, int(len(ratios) / 2 - 0.98 * len(ratios) ** 0.5))
    print(f"| {operation} | {rate:,.0f} | {statistics.median(ratios):.3f} | {ratios[outside]:.3f} and {ratios[-1 - outside]:.3f} "
          f"| {spent * 1e6:.1f} us | {statistics.median(cpu_ratios):.3f} |", flush=True)


def run(node, operation, count):
    node.format_master()
    node.start_master()
    channel = Channel(node.master_address, "root")
    if operation != "CreateFile" and stress(node, "CreateFile", "--stop-count", "20000").wait() != 0:
        sys.exit("cannot create the files")
    clients = stress(node, operation, "--warmup", "0s", "--duration", "1h")
    try:
        time.sleep(2)
        rounds = [[measure(node, channel, operation, on) for on in (False, True, True, False)] for _ in range(count)]
        if clients.poll() is not None or counted(node, b"Master_AuditLogEntriesLost")[1] > 0:
            sys.exit("the clients exited, or audit log lines were lost")
    finally:
        clients.kill()
    if (node.work / "logs/master_audit.log").stat().st_size == 0:
        sys.exit("no audit log was written")
    print_row(operation, rounds)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=600, help="1.3 s each (default %(default)s)")
    parser.add_argument("--operation", choices=COUNTERS, help="measure only this operation")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    print("| operation | calls/s without log | ratio with log | 95 % interval | master CPU time | ratio |\n"
          "|---|---|---|---|---|---|")
    for operation in [options.operation] if options.operation else COUNTERS:
        with tempfile.TemporaryDirectory(prefix="alluxd-audit-", dir="/var/tmp") as folder:
            node = Node(folder, {"alluxio.conf.dynamic.update.enabled": "true"})
            try:
                run(node, operation, options.rounds)
            finally:
                node.close()


main()
