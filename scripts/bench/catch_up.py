#!/usr/bin/python3
"""catch_up.py [-s] [CHANGES [IN_FLIGHT...]]: measure how a master's catch-up affects throughput.

Three masters process a continuous load with IN_FLIGHT changes in flight (default 16, then 256). One
standby is killed, misses CHANGES changes (default 1,000,000) and restarts. The other restarts with
an empty disk. For each, prints the time to catch up with the leader, and the changes per second
before (two masters), during and after (three masters) the catch-up.

The restarted master gets a dedicated CPU, as it would on another machine; the other masters and the
load share the rest. All journals are in /dev/shm, because on a virtual machine a busy CPU alone can
halve disk throughput. With -s, all processes share all CPUs and the disk.

ALLUXD_BIN is the directory of the binaries, as in the end-to-end tests.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, binaries  # noqa: E402
from masters import Masters  # noqa: E402

AT_REST_S = 20
LOAD_MAX = 100_000_000
CAUGHT_UP = 1_000  # lag, in changes, that in-flight changes account for at this load
DEADLINE_S = 600
PROCESSORS = sorted(os.sched_getaffinity(0))


class Load:
    """A context manager that creates directories continuously. Each is one journal change."""

    folders = 0

    def __init__(self, masters, flight, count=LOAD_MAX):
        leader = masters.wait_for_leader().master_address
        Load.folders += 1
        self.process = subprocess.Popen(
            [binaries() / "alluxio", "stress", "master", f"-Dalluxio.master.rpc.addresses={leader}",
             "--operation=CreateDir", "--client-type=AlluxioNative", "--write-type=MUST_CACHE", "--target-throughput=0",
             f"--stop-count={count}", f"--threads={flight}", "--clients=2", "--bench-timeout=24h",
             f"--base=/{Load.folders}"], stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is not None:
            sys.exit("catch_up: the load generator exited")
        self.process.kill()
        self.process.communicate()

    def wait(self):
        out = self.process.communicate()[0]
        if self.process.returncode != 0:
            sys.exit(f"catch_up: {out}")


def paths(master):
    """Return the master's path count, or 0 if it is not responding yet."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{master.web_port}/metrics/prometheus/",
                                    timeout=5) as answer:
            for line in answer.read().decode().splitlines():
                if line.startswith("Master_TotalPaths "):
                    return int(line.split()[1])
    except OSError:
        pass
    return 0


def start_apart(master, share):
    """Start the master on the last CPU, which main() reserves for it, unless @share is set."""
    if not share:
        os.sched_setaffinity(0, {PROCESSORS[-1]})
    master.start_master(wait=False)
    if not share:
        os.sched_setaffinity(0, PROCESSORS[:-1])


def rate_until(leader, over):
    """Return the changes per second until @over() is true, and the elapsed time."""
    first, began = paths(leader), time.monotonic()
    while not over():
        if time.monotonic() - began > DEADLINE_S:
            sys.exit("catch_up: timed out waiting for the standby to catch up")
        time.sleep(0.05)
    seconds = time.monotonic() - began
    return (paths(leader) - first) / seconds, seconds


def measure(masters, flight, missed, share):
    leader = masters.wait_for_leader()

    def has_caught_up(standby):
        return paths(leader) - paths(standby) < CAUGHT_UP

    def measure_restart(what, standby):
        with Load(masters, flight):
            end = time.monotonic() + AT_REST_S
            before, _ = rate_until(leader, lambda: time.monotonic() > end)
            start_apart(standby, share)
            rate, seconds = rate_until(leader, lambda: has_caught_up(standby))
            end = time.monotonic() + AT_REST_S
            after, _ = rate_until(leader, lambda: time.monotonic() > end)
        print(f"| {flight} | {what} | {seconds:.1f} s | {before:,.0f} | {rate:,.0f} | {after:,.0f} | "
              f"{rate / before:.2f} | {rate / after:.2f} |", flush=True)

    lagging, emptied = masters.standbys()
    lagging.master.kill()
    Load(masters, 256, missed).wait()
    measure_restart(f"missed {missed:,} changes", lagging)
    emptied.master.kill()
    emptied.format_master()
    measure_restart(f"lost its disk ({paths(leader):,} files)", emptied)


def main():
    share = sys.argv[1:2] == ["-s"]
    numbers = sys.argv[1 + share:]
    if not all(number.isdigit() for number in numbers):
        sys.exit(__doc__)
    if not share:
        if len(PROCESSORS) < 2:
            sys.exit("catch_up: at least two CPUs are required, or use -s")
        os.sched_setaffinity(0, PROCESSORS[:-1])
    missed = int(numbers[0]) if numbers else 1_000_000
    folder = Path(tempfile.mkdtemp(prefix="alluxd-catch-up-", dir="/var/tmp" if share else "/dev/shm"))
    nodes = []

    def make_node(properties, host):
        nodes.append(Node(folder / str(len(nodes)), properties, host))
        return nodes[-1]

    print("| in flight | standby | catch-up time | changes/s before | during | after | "
          "during / before | during / after |")
    print("|---|---|---|---|---|---|---|---|")
    try:
        masters = Masters(make_node).start(worker=False)
        for flight in [int(number) for number in numbers[1:]] or [16, 256]:
            measure(masters, flight, missed, share)
    finally:
        for node in nodes:
            node.close()
        shutil.rmtree(folder)


if __name__ == "__main__":
    main()
