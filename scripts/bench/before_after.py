#!/usr/bin/python3
"""before_after.py [--masters] BEFORE AFTER [ROUNDS]: compare the performance of two builds.

BEFORE and AFTER are directories of binaries. Each runs a node with a mount and default settings,
and one thread runs the same workloads on them alternately. There are ROUNDS (default 41) short
rounds, because machine speed varies by more than the effect being measured. The journal and the UFS
are in /var/tmp, and the tier is in /dev/shm. Each ratio is the median of the per-round ratios.
Requires root.

With --masters, it compares the masters instead of the mounts: changes per second, restart time and
failover time. The default is then 15 rounds, which take about 7 minutes.
"""

import json
import mmap
import os
import random
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

import failover  # noqa: E402
from conftest import Node, wait_until  # noqa: E402
from mounts import mounted  # noqa: E402

FILES = 1000
LARGE_MIB = 256
SIZES = {"12": 12 << 10, "110": 110 << 10}
memory = mmap.mmap(-1, 1 << 20)


def create(point, turn):
    (point / f"new{turn}").mkdir()
    for number in range(300):
        os.close(os.open(f"{point}/new{turn}/{number}", os.O_WRONLY | os.O_CREAT))
    return 300


def read_whole(path):
    file = os.open(path, os.O_RDONLY)
    while os.readv(file, [memory]):
        pass
    os.close(file)


def reader_of(folder):
    def read(point, _):
        for number in range(FILES):
            read_whole(f"{point}/{folder}/{number:04d}")
        return FILES
    return read


def read_in_order(point, _):
    read_whole(point / "large")
    return LARGE_MIB


def read_random(point, _):
    file, page = os.open(point / "large", os.O_RDONLY), memoryview(memory)[:4096]
    for _ in range(20000):
        os.preadv(file, [page], random.randrange(LARGE_MIB << 8) << 12)
    os.close(file)
    return 20000


WORK = {"cached files of 12 KiB": reader_of("12"), "cached files of 110 KiB": reader_of("110"),
        "sequential read, MiB": read_in_order, "random 4 KiB reads": read_random, "new empty files": create}


def start(stack, programs):
    os.environ["ALLUXD_BIN"] = os.path.realpath(programs)
    disk, tier = (stack.enter_context(tempfile.TemporaryDirectory(prefix="alluxd-bench-", dir=below))
                  for below in ("/var/tmp", "/dev/shm"))
    node = Node(disk, {"alluxio.worker.tieredstore.level0.dirs.path": tier, "alluxio.worker.ramdisk.size": "1GB"})
    stack.callback(node.close)
    (node.ufs / "large").write_bytes(os.urandom(1 << 20) * LARGE_MIB)
    for folder, size in SIZES.items():
        (node.ufs / folder).mkdir()
        for number in range(FILES):
            (node.ufs / folder / f"{number:04d}").write_bytes(os.urandom(size))
    return stack.enter_context(mounted(node.start())).point


def rate(work, point, turn):
    begin = time.monotonic()
    count = work(point, turn)
    took = time.monotonic() - begin
    stored = point.parent / "ufs" / f"new{turn}"
    while work is create and not (stored.exists() and len(os.listdir(stored)) >= count):
        time.sleep(0.02)  # finish persisting before the other build is timed
    return count / took


def report(name, before, after):
    ratios = sorted(new / old for old, new in zip(before, after))
    outside = max(0, int(len(ratios) / 2 - 0.98 * len(ratios) ** 0.5))  # sign test interval
    print(f"| {name} | {statistics.median(before):,.0f} | {statistics.median(after):,.0f} "
          f"| {statistics.median(ratios):.2f} | {ratios[outside]:.2f} and {ratios[-1 - outside]:.2f} |", flush=True)


def alternate(name, rounds, measure):
    """Report measure(side, turn) for both sides. An extra first round warms them up."""
    figures = [[], []]
    for turn in range(rounds + 1):
        for side in (turn % 2, 1 - turn % 2):
            figures[side].append(measure(side, turn))
    report(name, figures[0][1:], figures[1][1:])


def compare_mounts(stack, builds, rounds):
    points = [start(stack, programs) for programs in builds]
    os.sync()
    time.sleep(3)  # recently modified files use a different read path
    for name, work in WORK.items():
        alternate(f"{name}, per second", rounds, lambda side, turn: rate(work, points[side], turn))


def change_rate(node, base, files, in_flight):
    """Create files, with two changes each, and return the changes per second."""
    result = node.alluxio("stress", "master", "--client-type", "AlluxioNative", "--write-type", "MUST_CACHE",
                          "--target-throughput", "0", "--operation", "CreateFile", "--base", base,
                          "--stop-count", str(files), "--fixed-count", str(files), "--threads", str(in_flight),
                          "--clients", str(min(in_flight, 2)))
    return 2 * json.loads(result.stdout)["throughput"]


def restart_ms(node, base, stop):
    """Make some changes, stop the master, and time its start with a cold page cache."""
    change_rate(node, base, 5000, 256)
    getattr(node.master, stop)()
    for path in node.work.rglob("*"):
        file = os.open(path, os.O_RDONLY)
        os.fsync(file)
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        os.close(file)
    begin = time.monotonic()
    node.start_master(wait=False)
    wait_until(lambda: "event=serving" in node.master.text(), "the master serves", pause_s=0.002)
    return 1000 * (time.monotonic() - begin)


def compare_masters(stack, builds, rounds):
    nodes = []

    def use(side):
        os.environ["ALLUXD_BIN"] = os.path.realpath(builds[side])
        return nodes[side]

    for side in (0, 1):
        nodes.append(Node(stack.enter_context(tempfile.TemporaryDirectory(prefix="alluxd-bench-", dir="/var/tmp"))))
        stack.callback(nodes[side].close)
        use(side).format_master()
        use(side).start_master()
    for in_flight, files in (1, 1000), (256, 20000):
        alternate(f"changes per second, {in_flight} in flight", rounds,
                  lambda side, turn: change_rate(use(side), f"/{in_flight}.{turn}", files, in_flight))
    for stop in "stop", "kill":
        alternate(f"restart after a {stop}, ms", rounds,
                  lambda side, turn: restart_ms(use(side), f"/{stop}.{turn}", stop))
    pauses = [[], []]
    for side in (0, 1, 1, 0) * 2:  # election timeouts are random, so this needs many samples
        use(side)
        pauses[side] += [1000 * pause for pause in failover.measure(rounds)[0]]
    report("failover, ms", *pauses)


def main():
    masters = sys.argv[1:2] == ["--masters"]
    arguments = sys.argv[1 + masters:]
    if len(arguments) not in (2, 3):
        sys.exit(__doc__)
    rounds = int(arguments[2]) if len(arguments) == 3 else 15 if masters else 41
    print("| | before | after | ratio | 95 % interval |\n|---|---|---|---|---|")
    with ExitStack() as stack:
        (compare_masters if masters else compare_mounts)(stack, arguments[:2], rounds)


if __name__ == "__main__":
    main()
