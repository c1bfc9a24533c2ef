#!/usr/bin/python3
"""stress.py [ROUNDS [COUNT]]: does `alluxio stress` measure the same as meta_bench and readtree? As a table.

Both do the same work on one node, in turn: COUNT (30,000) files in one directory are made, looked at four times, removed,
and renamed, by 2 clients with 256 calls under way; and one thread reads 5,000 cached files of 110 KiB on a mount. Told are
medians of ROUNDS (9). A ratio is the median of the rounds' ratios. Needs a release build."""

import json
import re
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, binaries  # noqa: E402
from mounts import mounted  # noqa: E402

ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 9
COUNT = int(sys.argv[2]) if len(sys.argv) > 2 else 30_000
LOOKS = 4
READ_FILES, FILE_KIB = 5000, 110
# Of `alluxio stress master`: how often it is done, and the same for meta_bench.
OPERATIONS = {"CreateFile": (COUNT, ["create", "complete"]), "GetFileStatus": (LOOKS * COUNT, LOOKS * ["status"]),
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


def in_turn(number, old, new):
    """(figure of old, figure of new); each is the first in every other round."""
    return (old(), new()) if number % 2 else (new(), old())[::-1]


def measure_names(node, figures):
    for number in range(ROUNDS):
        for operation in ("CreateFile", "GetFileStatus", "DeleteFile", "CreateFile", "RenameFile"):
            figures[operation].append(in_turn(number, partial(by_meta_bench, node, f"/old{number}", operation),
                                              partial(by_stress, node, f"/new{number}", operation)))


def measure_reads(node, folder, figures):
    def run(operation):
        return stress(node, "fuse", "--operation", operation, "--local-path", folder, "--num-files-per-dir", READ_FILES,
                      "--file-size", f"{FILE_KIB}k", "--buffer-size", "1m", "--duration", "0s")["iombps"] * 1024 / FILE_KIB

    run("Write")
    for number in range(ROUNDS):
        figures["files read"].append(
            in_turn(number, lambda: READ_FILES / seconds("readtree", folder), lambda: run("LocalRead")))


def main():
    figures = defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="alluxd-stress-", dir="/var/tmp") as top:
        node = Node(Path(top) / "node", {"alluxio.user.file.writetype.default": "MUST_CACHE",
                                         "alluxio.worker.ramdisk.size": "1GB"})
        try:
            node.start()
            measure_names(node, figures)
            with mounted(node) as mount:
                measure_reads(node, mount.point / "read", figures)
        finally:
            node.close()
    print("| a second | meta_bench, readtree | alluxio stress | ratio | of single rounds |\n|---|---|---|---|---|")
    for what, rounds in figures.items():
        old, new = map(statistics.median, zip(*rounds))
        ratios = sorted(second / first for first, second in rounds)
        print(f"| {what} | {old:,.0f} | {new:,.0f} | {statistics.median(ratios):.2f} | {ratios[0]:.2f} to {ratios[-1]:.2f} |")


main()
