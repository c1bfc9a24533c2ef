#!/usr/bin/python3
"""watchers.py ROUNDS BIN...: measure the cost of cache invalidation between mounts.

For each directory of binaries, one thread creates files of 4 KiB, reads them twice, stats them and
removes them. It does so with one mount, with an idle second mount, and while a process polls the
same directory through the second mount. Prints medians over ROUNDS: the elapsed microseconds per
file and, in parentheses, the CPU microseconds of the thread and all daemons.
"""

import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node  # noqa: E402
from mounts import Mount  # noqa: E402

FILES = 300
LOOK = "import os, sys, time\nwhile True:\n os.listdir(sys.argv[1]); os.stat(sys.argv[1]); time.sleep(0.1)"


def make(path):
    with open(path, "wb", buffering=0) as file:
        file.write(bytes(4096))


def read(path):
    with open(path, "rb", buffering=0) as file:
        file.read(8192)


def processor_s(daemons):
    """Return the total CPU time of this process and the daemons."""
    return time.process_time() + sum(time.clock_gettime(~daemon.pid << 3 | 2) for daemon in daemons)


def measure(folder, daemons):
    """Return {step: (elapsed us, CPU us)}, per file."""
    os.mkdir(folder)
    paths = [f"{folder}/{number:05}" for number in range(FILES)]
    times = {}
    for what, step in (("make", make), ("first pass", read), ("second pass", read),
                       ("stat", os.stat), ("stat again", os.stat), ("remove", os.unlink)):
        start = time.monotonic(), processor_s(daemons)
        for path in paths:
            step(path)
        times[what] = [(end - begin) / FILES * 1e6
                       for begin, end in zip(start, (time.monotonic(), processor_s(daemons)))]
        time.sleep(1.1 if what == "make" else 0)  # let cached metadata expire
    return times


def run(binaries):
    """Return {scenario: result of measure()}."""
    os.environ["ALLUXD_BIN"] = binaries
    folder = Path(tempfile.mkdtemp(prefix="alluxd-watchers-"))
    node = Node(folder)
    mounts, times = [], {}
    try:
        node.start()
        mounts.append(Mount(node).start())
        daemons = [node.master, node.worker, mounts[0].daemon]
        times["one mount"] = measure(mounts[0].point / "a", daemons)
        mounts.append(Mount(node, point="other").start())
        os.listdir(mounts[1].point)
        daemons.append(mounts[1].daemon)
        times["other is idle"] = measure(mounts[0].point / "b", daemons)
        (mounts[0].point / "c").mkdir()
        looking = subprocess.Popen([sys.executable, "-c", LOOK, mounts[1].point / "c"])
        times["other polls"] = measure(mounts[0].point / "c/c", daemons)
        looking.kill()
        looking.wait()
    finally:
        for mount in mounts:
            mount.close()
        node.close()
        shutil.rmtree(folder)
    return times


def main():
    if len(sys.argv) < 3 or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    rounds = [{folder: run(os.path.realpath(folder)) for folder in sys.argv[2:]}
              for _ in range(int(sys.argv[1]))]
    for beside, whats in rounds[0][sys.argv[2]].items():
        for what in whats:
            columns = ([statistics.median(each[folder][beside][what][i] for each in rounds)
                        for i in (0, 1)] for folder in sys.argv[2:])
            print(f"{beside:16}{what:12}", *(f"{all_us:7.0f} ({busy_us:.0f})"
                                             for all_us, busy_us in columns))


if __name__ == "__main__":
    main()
