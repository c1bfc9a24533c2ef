#!/usr/bin/python3
"""stress.py names|reads [SECONDS]: does `alluxio stress` measure the same as meta_bench and readtree? As a table.

Both do the same work on one node, in turn, for SECONDS (150). names: 20,000 files in one directory are made, looked at,
removed and renamed, by 2 clients with 256 calls under way. reads: one thread reads 1,000 cached files of 110 KiB on a
mount. Rounds are short and many, and the node lies in memory, since the speed of a machine and its disk varies by far more
than what is looked for. Start it with `taskset -c 1`: where threads wake each other on two processors, a program differs
from itself by a tenth. A ratio is the median of the rounds' ratios. Needs a release build."""

import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, binaries  # noqa: E402
from mounts import mounted  # noqa: E402

SECONDS = int(sys.argv[2]) if len(sys.argv) > 2 else 150
COUNT = 20_000
READ_FILES, FILE_KIB = 1000, 110
# Of `alluxio stress master`: how often it is done, and the same for meta_bench.
OPERATIONS = {"CreateFile": (COUNT, ["create", "complete"]), "GetFileStatus": (COUNT, ["status"]),
              "RenameFile": (COUNT, ["rename"]), "DeleteFile": (COUNT, ["delete"])}


def seconds(program, *arguments):
    said = subprocess.run([binaries().parent / "bench" / program, *map(str, arguments)], check=True, text=True,
                          stdout=subprocess.PIPE).stdout
    return sum(map(float, re.findall(r" seconds=(\S+)", said)))


def stress(node, *arguments):
    return json.loads(node.alluxio("stress", *map(str, arguments)).stdout)


def by_stress(node, base, operation):
    return stress(node, "master", "--operation", operation, "--client-type", "AlluxioNative", "--clients", 2,
                  "--write-type", "MUST_CACHE", "--target-throughput", 0, "--base", base, "--fixed-count", COUNT,
                  "--stop-count", OPERATIONS[operation][0])["throughput"]


def by_meta_bench(node, base, operation):
    count, steps = OPERATIONS[operation]
    return count / seconds("meta_bench", "-C", node.conf, "-s", "-c", 2, "-n", COUNT,
                           "-d", f"{base}/files/local-task-0", *steps)


def numbers():
    number, end = 0, time.monotonic() + SECONDS
    while time.monotonic() < end:
        yield (number := number + 1)


def in_turn(number, old, new):
    """(figure of old, figure of new); each is the first in every other round."""
    return (old(), new()) if number % 2 else (new(), old())[::-1]


def measure_names(node, figures):
    def compare(operation, old, new):
        figures[operation].append(in_turn(len(figures[operation]), partial(by_meta_bench, node, old, operation),
                                          partial(by_stress, node, new, operation)))

    for number in numbers():
        bases = [f"/a{number}", f"/b{number}"]
        compare("CreateFile", *bases)
        if number // 4 % 2:  # the two make files in another order, so each gets those of the other as often
            bases.reverse()
        for operation in ("GetFileStatus", "RenameFile" if number // 8 % 3 == 2 else "DeleteFile"):
            compare(operation, *bases)


def measure_reads(node, folder, figures):
    def run(operation):
        return stress(node, "fuse", "--operation", operation, "--local-path", folder, "--num-files-per-dir", READ_FILES,
                      "--file-size", f"{FILE_KIB}k", "--buffer-size", "1m", "--duration", "0s")["iombps"] * 1024 / FILE_KIB

    def by_readtree():
        return READ_FILES / seconds("readtree", folder)

    def listed_first():
        subprocess.run(["find", folder, "-size", "0"], check=True, stdout=subprocess.DEVNULL)
        return run("LocalRead")

    run("Write")
    for number in numbers():
        for what, new in {"tree": lambda: stress(node, "tree", "--local-path", folder)["throughput"],
                          "fuse": lambda: run("LocalRead"), "fuse, after find": listed_first,
                          "readtree against itself": by_readtree}.items():
            figures[what].append(in_turn(number, by_readtree, new))


def main():
    figures = defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="alluxd-stress-", dir="/dev/shm") as top:
        node = Node(Path(top) / "node", {"alluxio.user.file.writetype.default": "MUST_CACHE",
                                         "alluxio.worker.ramdisk.size": "1GB"})
        try:
            node.start()
            if sys.argv[1] == "names":
                measure_names(node, figures)
            else:
                with mounted(node) as mount:
                    measure_reads(node, mount.point / "read", figures)
        finally:
            node.close()
    print("| a second | meta_bench, readtree | alluxio stress | ratio | 95 % sure between | rounds |\n|---|---|---|---|---|---|")
    for what, rounds in figures.items():
        old, new = map(statistics.median, zip(*rounds))
        ratios = sorted(second / first for first, second in rounds)
        outside = max(0, int(len(ratios) / 2 - 0.98 * len(ratios) ** 0.5))  # as the sign test has it
        print(f"| {what} | {old:,.0f} | {new:,.0f} | {statistics.median(ratios):.2f} "
              f"| {ratios[outside]:.2f} and {ratios[-1 - outside]:.2f} | {len(ratios)} |")


main()
