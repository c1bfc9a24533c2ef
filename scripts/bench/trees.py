#!/usr/bin/python3
"""trees.py [-r ROUNDS] [--tree DIR] [--entries N] [--bin BIN]... [read] [list]

Benchmark a tree of small files through a mount.

read   One thread reads every file, in name order and shuffled. The first pass starts with no cached
       metadata or data and with the kernel's caches dropped; a second pass follows. Also reports
       native reads, and the daemons' CPU time per file in the first pass. The lower bound for any
       cache is `cp -r`, which only reads each file and writes it to /dev/shm.
list   Time a second `ls -lR` of N empty files, and report the mount's memory per file.

Uses default settings, with the tier in /dev/shm. Prints medians. Several BIN (directories of
binaries) are measured alternately. Requires root.
"""

import argparse
import collections
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "tests/e2e"))

from conftest import Node  # noqa: E402
from mounts import mounted  # noqa: E402

WAYS = {"read-write": [], "read-only": ["ro"]}
figures = collections.defaultdict(list)


@contextmanager
def node_over(tree, programs):
    os.environ["ALLUXD_BIN"] = os.path.realpath(programs)
    with tempfile.TemporaryDirectory(prefix="alluxd-trees-") as folder, \
            tempfile.TemporaryDirectory(prefix="alluxd-trees-", dir="/dev/shm") as tier:
        node = Node(folder, {"alluxio.master.mount.table.root.ufs": tree,
                             "alluxio.master.mount.table.root.readonly": "true",
                             "alluxio.worker.tieredstore.level0.dirs.path": tier,
                             "alluxio.worker.ramdisk.size": "4GB"})
        try:
            yield node.start()
        finally:
            node.close()


def drop_caches():
    os.sync()
    Path("/proc/sys/vm/drop_caches").write_text("3")


def read(tree, root, shuffled):
    """Read the tree. Return the number of files and the files per second."""
    result = json.loads(subprocess.run([TOP / "build/release/bin/alluxio", "stress", "tree", "--names", tree, "--local-path",
                                        root, *(["--shuffle"] if shuffled else [])],
                                       check=True, capture_output=True, text=True).stdout)
    return result["files"], result["throughput"]


def spent_s(daemon):
    return time.clock_gettime(~daemon.pid << 3 | 2)


def copy_s(tree):
    """Return the CPU time that cp -r needs to copy the tree to /dev/shm."""
    drop_caches()
    with tempfile.TemporaryDirectory(prefix="alluxd-trees-", dir="/dev/shm") as folder:
        used = os.wait4(os.spawnlp(os.P_NOWAIT, "cp", "cp", "-r", tree, folder), 0)[2]
    return used.ru_utime + used.ru_stime


def measure_reading(tree, programs, way, shuffled):
    drop_caches()
    cold, warm = read(tree, tree, shuffled)[1], read(tree, tree, shuffled)[1]
    with node_over(tree, programs) as node, mounted(node, options=WAYS[way]) as mount:
        daemons = {"master": node.master, "worker": node.worker, "mount": mount.daemon}
        drop_caches()
        before = {name: spent_s(daemon) for name, daemon in daemons.items()}
        files, first = read(tree, mount.point, shuffled)
        time.sleep(1.1)  # include deferred work, and let the kernel's cached metadata expire
        costs = {name: (spent_s(daemon) - before[name]) / files * 1e6 for name, daemon in daemons.items()}
        second = read(tree, mount.point, shuffled)[1]
    return {"first pass /s": first, "ratio to native cold": first / cold, **{f"{name} us": us for name, us in costs.items()},
            "all daemons us": sum(costs.values()), **({} if shuffled else {"cp -r us": copy_s(tree) / files * 1e6}),
            "second pass /s": second, "ratio to native warm": second / warm}


def list_s(root):
    began = time.monotonic()
    subprocess.run(["ls", "-lR", root], check=True, stdout=subprocess.DEVNULL)
    return time.monotonic() - began


def resident_bytes(daemon):
    return int(Path(f"/proc/{daemon.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def measure_listing(tree, entries, programs, way):
    list_s(tree)
    native = list_s(tree)
    with node_over(tree, programs) as node, mounted(node, options=WAYS[way]) as mount:
        before = resident_bytes(mount.daemon)
        first, second = list_s(mount.point), list_s(mount.point)
        return {"first s": first, "second s": second, "ratio to native": native / second,
                "bytes per entry": (resident_bytes(mount.daemon) - before) / entries}


def note(case, found):
    for name, value in found.items():
        figures[case, name].append(value)


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("-r", dest="rounds", type=int, default=5)
    parser.add_argument("--tree", default="/usr/share")
    parser.add_argument("--entries", type=int, default=1000000)
    parser.add_argument("--bin", action="append")
    parser.add_argument("--way", action="append", choices=WAYS)
    parser.add_argument("parts", nargs="*")
    wanted = parser.parse_args()
    if set(wanted.parts) - {"read", "list"}:
        parser.error("unknown part: expected read or list")
    cases = [(programs, way) for way in wanted.way or WAYS for programs in wanted.bin or [TOP / "build/release/bin"]]
    if "read" in (wanted.parts or ["read"]):
        for _ in range(wanted.rounds):
            for shuffled in (False, True):
                for programs, way in cases:
                    note(f"{programs}, {way}, {'shuffled' if shuffled else 'in order'}",
                         measure_reading(wanted.tree, programs, way, shuffled))
    if "list" in (wanted.parts or ["list"]):
        tree = Path(tempfile.mkdtemp(prefix="alluxd-trees-"))
        try:
            for number in range(wanted.entries):
                (tree / f"{number // 1000:04}").mkdir(exist_ok=True)
                os.mknod(tree / f"{number // 1000:04}/image-{number:07}.jpg")
            for _ in range(wanted.rounds):
                for programs, way in cases:
                    note(f"{programs}, {way}, ls -lR", measure_listing(tree, wanted.entries, programs, way))
        finally:
            shutil.rmtree(tree)
    for case in dict.fromkeys(case for case, _ in figures):
        print(case)
        medians = ((name, statistics.median(values)) for (its, name), values in figures.items() if its == case)
        print("   ", ", ".join(f"{name} {value:,.{2 if value < 30 else 0}f}" for name, value in medians))


main()
