#!/usr/bin/python3
"""load.py [-r ROUNDS] [--files N] [--bytes N] [--large MIB]: benchmark distributedLoad.

Loads from a local UFS. Many small files are compared with two cp -r processes that each copy half
of the tree. One large file is compared with dd and cp. All write to /dev/shm or to --cache DIR,
except dd, which discards the data.

--peer COMMAND runs once per round with the UFS path as its last argument. It must make another
system load the directory "tree" under that path, and end its output with the elapsed seconds.

The small files are in the kernel's page cache; the large file is not. The load starts with no
metadata for the tree and is timed until the command exits. Prints medians; each ratio is the median
of the per-round ratios.
"""

import argparse
import os
import shlex
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node  # noqa: E402

DIRECTORIES = 200


def resident_mib(process):
    for line in Path(f"/proc/{process.pid}/status").read_text().splitlines():
        if line.startswith("VmRSS"):
            return int(line.split()[1]) / 1024
    return 0


def make_tree(top, files, size):
    for number in range(DIRECTORIES):
        (top / f"{number:03d}").mkdir(parents=True)
    data = os.urandom(size)
    for number in range(files):
        path = top / f"{number % DIRECTORIES:03d}" / f"{number:08d}"
        path.write_bytes(number.to_bytes(8, "little") + data[8:])
    os.sync()  # otherwise direct I/O reads would wait for writeback


def make_large(path, mib):
    data = os.urandom(1 << 20)
    with open(path, "wb") as file:
        for _ in range(mib):
            file.write(data)
    os.sync()


def copy(top, to):
    """Copy the tree with two processes, one per CPU, and return the elapsed seconds."""
    halves = [sorted(top.iterdir())[half::2] for half in range(2)]
    to.mkdir()
    begin = time.monotonic()
    running = [subprocess.Popen(["cp", "-r", *half, to]) for half in halves]
    for each in running:
        if each.wait() != 0:
            sys.exit("cp failed")
    return time.monotonic() - begin


def drop_page_cache(path):
    with open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def timed(run):
    begin = time.monotonic()
    run()
    return time.monotonic() - begin


def load(directory, ufs, size, properties):
    """Return the load times of the tree and the large file, and the memory growth for the tree."""
    node = Node(directory, {"alluxio.master.mount.table.root.ufs": ufs, "alluxio.worker.ramdisk.size": size, **properties})
    try:
        node.start()
        before = resident_mib(node.master), resident_mib(node.worker)
        tree = timed(lambda: print("  " + node.alluxio("fs", "distributedLoad", "/tree", timeout=3600).stdout.strip()))
        gained = resident_mib(node.master) - before[0], resident_mib(node.worker) - before[1]
        drop_page_cache(ufs / "large")
        return tree, timed(lambda: node.alluxio("fs", "distributedLoad", "/large", timeout=3600)), *gained
    finally:
        node.close()


def run(path, *command):
    drop_page_cache(path)
    return timed(lambda: subprocess.run(command, check=True))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("-r", type=int, default=3, metavar="ROUNDS")
    parser.add_argument("--files", type=int, default=20000)
    parser.add_argument("--bytes", type=int, default=12000)
    parser.add_argument("--large", type=int, default=2048, metavar="MIB")
    parser.add_argument("--cache", default="/dev/shm", metavar="DIR")
    parser.add_argument("--peer", metavar="COMMAND")
    parser.add_argument("-D", action="append", default=[], metavar="KEY=VALUE", help="set a server property")
    args = parser.parse_args()
    properties = dict(each.split("=", 1) for each in args.D)
    work = Path(tempfile.mkdtemp(prefix="alluxd-load-", dir="/var/tmp"))
    memory = Path(tempfile.mkdtemp(prefix="alluxd-load-", dir=args.cache))
    rounds, peers = [], []
    try:
        make_tree(work / "ufs" / "tree", args.files, args.bytes)
        make_large(work / "ufs" / "large", args.large)
        capacity = f"{2 * args.files * max(args.bytes, 4096) // (1 << 20) + args.large + 256}MB"
        for number in range(args.r):
            copied = copy(work / "ufs" / "tree", memory / "copy")
            shutil.rmtree(memory / "copy")
            large = work / "ufs" / "large"
            dd = run(large, "dd", f"if={large}", "of=/dev/null", "bs=1M", "status=none")
            cp = run(large, "cp", large, memory / "copy")
            (memory / "copy").unlink()
            rounds.append((copied, dd, cp, *load(memory / f"node{number}", work / "ufs", capacity, properties)))
            shutil.rmtree(memory / f"node{number}")
            print("  cp -r %.2f s, load %.2f s; dd %.2f s, cp %.2f s, load %.2f s" %
                  tuple(rounds[-1][each] for each in (0, 3, 1, 2, 4)))
            if args.peer:
                peers.append(float(subprocess.check_output([*shlex.split(args.peer), work / "ufs"]).split()[-1]))
    finally:
        shutil.rmtree(work)
        shutil.rmtree(memory)
    copied, dd, cp, tree, large, master, worker = (statistics.median(column) for column in zip(*rounds))

    def ratio(beside, ours):
        return statistics.median(each[beside] / each[ours] for each in rounds)

    print("| `distributedLoad` of | Alluxd | compared with | ratio |\n|---|---|---|---|")
    print(f"| {args.files:,} files of {args.bytes:,} bytes | {args.files / tree:,.0f} /s "
          f"| {args.files / copied:,.0f} /s cp -r, two at a time | {ratio(0, 3):.2f} |")
    if peers:
        print(f"| the same | {args.files / tree:,.0f} /s | {args.files / statistics.median(peers):,.0f} /s the peer "
              f"| {statistics.median(peer / each[3] for peer, each in zip(peers, rounds)):.2f} |")
    print(f"| one file of {args.large} MiB | {args.large / large:,.0f} MiB/s "
          f"| {args.large / dd:,.0f} MiB/s dd | {ratio(1, 4):.2f} |")
    print(f"| the same | {args.large / large:,.0f} MiB/s | {args.large / cp:,.0f} MiB/s cp | {ratio(2, 4):.2f} |")
    print(f"Memory growth from the small files: master {master:.0f} MiB, worker {worker:.0f} MiB")


if __name__ == "__main__":
    main()
