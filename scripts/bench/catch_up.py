#!/usr/bin/python3
"""catch_up.py [-s] [CHANGES [IN_FLIGHT...]]: what a master that catches up costs the others.

Three masters take changes without a pause, IN_FLIGHT (16 256) at a time. One standby is killed, misses
CHANGES (1,000,000) and comes back; the other loses its disk and comes back with an empty one. Prints for
each how long it took until it had all that the leader has, and the changes per second meanwhile beside
those before, without it, and after, with all three. The one that comes back has a processor of its own, as
it would on another machine; the others and the load share the rest. All journals are in memory (/dev/shm):
on a virtual machine, a busy processor alone can halve what the disk does for the others. With -s all share
all processors and the disk.

ALLUXD_BIN is the folder of the binaries, as for the end-to-end tests."""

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
CAUGHT_UP = 1_000  # changes: what may be on its way, at this load
DEADLINE_S = 600
PROCESSORS = sorted(os.sched_getaffinity(0))


class Load:
    """Makes directories without a pause, which is one change for each, while the context lasts."""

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
            sys.exit("catch_up: the load has ended")
        self.process.kill()
        self.process.communicate()

    def wait(self):
        out = self.process.communicate()[0]
        if self.process.returncode != 0:
            sys.exit(f"catch_up: {out}")


def paths(master):
    """How many the master has by now. 0: it does not answer yet."""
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
    """On the last processor, which nobody else has; see main()."""
    if not share:
        os.sched_setaffinity(0, {PROCESSORS[-1]})
    master.start_master(wait=False)
    if not share:
        os.sched_setaffinity(0, PROCESSORS[:-1])


def rate_until(leader, over):
    """Changes a second until @over(), and how long that took."""
    first, began = paths(leader), time.monotonic()
    while not over():
        if time.monotonic() - began > DEADLINE_S:
            sys.exit("catch_up: it does not catch up")
        time.sleep(0.05)
    seconds = time.monotonic() - began
    return (paths(leader) - first) / seconds, seconds


def measure(masters, flight, missed, share):
    leader = masters.wait_for_leader()

    def is_level(standby):
        return paths(leader) - paths(standby) < CAUGHT_UP

    def come_back(what, standby):
        with Load(masters, flight):
            end = time.monotonic() + AT_REST_S
            before, _ = rate_until(leader, lambda: time.monotonic() > end)
            start_apart(standby, share)
            rate, seconds = rate_until(leader, lambda: is_level(standby))
            end = time.monotonic() + AT_REST_S
            after, _ = rate_until(leader, lambda: time.monotonic() > end)
        print(f"| {flight} | {what} | {seconds:.1f} s | {before:,.0f} | {rate:,.0f} | {after:,.0f} | "
              f"{rate / before:.2f} | {rate / after:.2f} |", flush=True)

    away, emptied = masters.standbys()
    away.master.kill()
    Load(masters, 256, missed).wait()
    come_back(f"was away for {missed:,} changes", away)
    emptied.master.kill()
    emptied.format_master()
    come_back(f"has an empty disk, for {paths(leader):,} files", emptied)


def main():
    share = sys.argv[1:2] == ["-s"]
    numbers = sys.argv[1 + share:]
    if not all(number.isdigit() for number in numbers):
        sys.exit(__doc__)
    if not share:
        if len(PROCESSORS) < 2:
            sys.exit("catch_up: one processor is not enough: use -s")
        os.sched_setaffinity(0, PROCESSORS[:-1])
    missed = int(numbers[0]) if numbers else 1_000_000
    folder = Path(tempfile.mkdtemp(prefix="alluxd-catch-up-", dir="/var/tmp" if share else "/dev/shm"))
    nodes = []

    def make_node(properties, host):
        nodes.append(Node(folder / str(len(nodes)), properties, host))
        return nodes[-1]

    print("| in flight | a master that | caught up after | changes/s without it | meanwhile | with all three | "
          "ratio to without | to all three |")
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
