#!/usr/bin/python3
"""before_after.py BEFORE AFTER [ROUNDS]: compare the mount performance of two builds.

BEFORE and AFTER are directories of binaries. Each runs a node with a mount and default settings,
and one thread runs the same workloads on them alternately. There are ROUNDS (default 41) short
rounds, because machine speed varies by more than the effect being measured. The journal and the UFS
are in /var/tmp, and the tier is in /dev/shm. Each ratio is the median of the per-round ratios.
Requires root.
"""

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

from conftest import Node  # noqa: E402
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


def main():
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    rounds = int(sys.argv[3]) if len(sys.argv) == 4 else 41
    with ExitStack() as stack:
        points = [start(stack, programs) for programs in sys.argv[1:3]]
        os.sync()
        time.sleep(3)  # recently modified files use a different read path
        print("| per second | before | after | ratio | 95 % interval |\n|---|---|---|---|---|")
        for name, work in WORK.items():
            rates = [[], []]
            for turn in range(rounds + 1):
                for side in (turn % 2, 1 - turn % 2):
                    rates[side].append(rate(work, points[side], turn))
            before, after = (side[1:] for side in rates)  # the first round fills the cache
            ratios = sorted(new / old for old, new in zip(before, after))
            # Sign test confidence interval.
            outside = max(0, int(rounds / 2 - 0.98 * rounds ** 0.5))
            print(f"| {name} | {statistics.median(before):,.0f} | {statistics.median(after):,.0f} "
                  f"| {statistics.median(ratios):.2f} | {ratios[outside]:.2f} and {ratios[-1 - outside]:.2f} |", flush=True)


if __name__ == "__main__":
    main()
