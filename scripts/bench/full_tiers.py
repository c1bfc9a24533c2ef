#!/usr/bin/python3
"""full_tiers.py [-r ROUNDS] [--seconds N]: measure cached read latency while the tiers are full.

One thread reads 1,000 pinned files of 110 KiB in random order, one millisecond apart. It uses a
mount that reads the local worker's cache directly, and one that reads over gRPC. Files are dropped
from the kernel's page cache after reading. The background load alternates between:

    idle       no load
    changing   another process repeatedly reads three times the capacity of the two tiers, so each
               read demotes one file and evicts another
    elsewhere  the same load on another node: the machine is equally busy, but the reader's block
               store is idle

Prints medians over the rounds. The first tier is in /dev/shm, the second in /var/tmp. Requires
root.
"""

import argparse
import collections
import itertools
import multiprocessing
import os
import random
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node  # noqa: E402
from mounts import mounted  # noqa: E402

FILE_BYTES = 110 << 10
TIER_MIB = 256
HOT_FILES = 1000
COLD_FILES = 3 * 2 * (TIER_MIB << 20) // FILE_BYTES
WAYS = {"local": [], "gRPC": ["alluxio.user.short.circuit.enabled=false"]}


def make_files(folder, count):
    folder.mkdir(parents=True)
    data = os.urandom(FILE_BYTES)
    for number in range(count):
        (folder / str(number)).write_bytes(data)


def read(path):
    begin = time.monotonic()
    with open(path, "rb", buffering=0) as file:
        assert len(file.read(FILE_BYTES)) == FILE_BYTES
        took = time.monotonic() - begin
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return took


@contextmanager
def full_node(store):
    """Yield a node with full tiers, and with a mount for the background load."""
    tier = "alluxio.worker.tieredstore"
    with tempfile.TemporaryDirectory(prefix="alluxd-tiers-", dir="/var/tmp") as disk, \
            tempfile.TemporaryDirectory(prefix="alluxd-tiers-", dir="/dev/shm") as memory:
        node = Node(disk, {"alluxio.master.mount.table.root.ufs": store,
                           "alluxio.worker.block.annotator.class": "LRUAnnotator",  # admits every read
                           f"{tier}.levels": 2, f"{tier}.level0.dirs.path": memory,
                           f"{tier}.level0.dirs.quota": f"{TIER_MIB}MB", f"{tier}.level1.alias": "SSD",
                           f"{tier}.level1.dirs.mediumtype": "SSD", f"{tier}.level1.dirs.path": f"{disk}/ram",
                           f"{tier}.level1.dirs.quota": f"{TIER_MIB}MB"})
        try:
            node.start()
            node.alluxio("fs", "ls", "-R", "/")
            node.alluxio("fs", "pin", "/hot")
            with mounted(node, point="cold") as mount:
                for name, count in (("hot", HOT_FILES), ("cold", COLD_FILES // 3)):
                    for number in range(count):
                        read(mount.point / name / str(number))
                node.cold, node.next = mount.point / "cold", multiprocessing.RawValue("q", COLD_FILES // 3)
                yield node
        finally:
            node.close()


def change(node, stop):
    while not stop.is_set():
        read(node.cold / str(node.next.value % COLD_FILES))
        node.next.value += 1


def measure(hot, changed, seconds):
    """Return the median and p99 latency in us, and the files per second cached by node @changed.

    If @changed is None, there is no background load.
    """
    stop, took = multiprocessing.Event(), []
    if changed is not None:
        before = changed.next.value
        other = multiprocessing.get_context("fork").Process(target=change, args=(changed, stop))
        other.start()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        took.append(1e6 * read(hot / str(random.randrange(HOT_FILES))))
        time.sleep(0.001)
    stop.set()
    if changed is not None:
        other.join()
    return (statistics.median(took), statistics.quantiles(took, n=100)[-1],
            0 if changed is None else (changed.next.value - before) / seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("-r", type=int, default=5, metavar="ROUNDS")
    parser.add_argument("--seconds", type=float, default=3)
    args = parser.parse_args()
    figures = collections.defaultdict(list)
    with ExitStack() as stack:
        store = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="alluxd-tiers-", dir="/dev/shm")))
        make_files(store / "hot", HOT_FILES)
        make_files(store / "cold", COLD_FILES)
        node, another = (stack.enter_context(full_node(store)) for _ in range(2))
        hot = {way: stack.enter_context(mounted(node, point=f"hot{number}", properties=properties)).point / "hot"
               for number, (way, properties) in enumerate(WAYS.items())}
        for folder, number in itertools.product(hot.values(), range(HOT_FILES)):
            read(folder / str(number))
        meanwhile = {"idle": None, "changing": node, "elsewhere": another}
        for _, way, what in itertools.product(range(args.r), WAYS, meanwhile):
            figures[way, what].append(measure(hot[way], meanwhile[what], args.seconds))
    print("| reader | load | median | p99 | p99 / idle | files cached/s |\n|---|---|---|---|---|---|")
    medians = {key: [statistics.median(column) for column in zip(*rounds)] for key, rounds in figures.items()}
    for (way, what), (median, p99, rate) in medians.items():
        print(f"| {way} | {what} | {median:,.0f} us | {p99:,.0f} us | {p99 / medians[way, 'idle'][1]:.1f} | {rate:,.0f} |")


if __name__ == "__main__":
    main()
