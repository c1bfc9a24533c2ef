#!/usr/bin/python3
"""small_writes.py ROUNDS BIN...: measure sequential file creations and renames per second.

Starts a node with mounts for each directory of binaries, and measures the nodes alternately from
one thread. Creates files with open(2), write(2) and close(2) for each write type and size, then
renames a persisted file. The journal and the UFS are under BENCH_DISK (default /var/tmp), and the
cache is in memory. Prints medians over ROUNDS. Each is followed by the node's voluntary context
switches per operation, which do not depend on how busy the machine is.
"""

import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import WRITE_TYPES, Node  # noqa: E402
from mounts import Mount  # noqa: E402

SECONDS = 1.0
SIZES = (1000, 110_000)


def sleeps(binaries):
    """Return the voluntary context switches of each thread of the programs in @binaries.

    The mount's watchdog thread is excluded, because it wakes on a timer.
    """
    counts = {}
    for task in Path("/proc").glob("[0-9]*/task/[0-9]*"):
        try:
            if os.path.dirname(os.readlink(task.parents[1] / "exe")) == binaries:
                status = dict(line.split(":\t", 1) for line in (task / "status").read_text().splitlines())
                if status["Name"] != "fuse-watch":
                    counts[task] = int(status["voluntary_ctxt_switches"])
        except OSError:
            continue  # the thread has exited
    return counts


class Candidate:
    """A node that runs one directory of binaries, with a mount for each write type."""

    def __init__(self, binaries):
        self.binaries = os.environ["ALLUXD_BIN"] = os.path.realpath(binaries)
        self.folder = Path(tempfile.mkdtemp(prefix="alluxd-small-writes-", dir=os.environ.get("BENCH_DISK", "/var/tmp")))
        self.ram = Path(tempfile.mkdtemp(prefix="alluxd-small-writes-", dir="/dev/shm"))
        self.node = Node(self.folder, {"alluxio.worker.tieredstore.level0.dirs.path": self.ram})
        self.mounts = {}
        self.turn = 0
        self.node.start()
        for kind in WRITE_TYPES:
            properties = [f"alluxio.user.file.writetype.default={kind}"]
            self.mounts[kind] = Mount(self.node, point=kind.lower(), properties=properties).start()

    def close(self):
        for mount in self.mounts.values():
            mount.close()
        self.node.close()
        shutil.rmtree(self.folder)
        shutil.rmtree(self.ram)

    def new_folder(self, kind):
        self.turn += 1
        folder = self.mounts[kind].point / str(self.turn)
        folder.mkdir()
        return folder

    def measure(self, step):
        """Call step(0), step(1), ... Return calls per second and context switches per call."""
        before = sleeps(self.binaries)
        start, count = time.monotonic(), 0
        while time.monotonic() < start + SECONDS:
            step(count)
            count += 1
        rate = count / (time.monotonic() - start)
        return rate, sum(now - before.get(task, 0) for task, now in sleeps(self.binaries).items()) / count

    def create(self, kind, size):
        folder, content = self.new_folder(kind), os.urandom(size)

        def make(number):
            file = os.open(f"{folder}/{number}", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
            os.write(file, content)
            os.close(file)
        result = self.measure(make)
        shutil.rmtree(folder)  # the cache is small
        return result

    def rename(self):
        folder = self.new_folder("THROUGH")
        (folder / "0").write_bytes(b"content")
        return self.measure(lambda number: os.rename(f"{folder}/{number}", f"{folder}/{number + 1}"))


def main():
    if len(sys.argv) < 3 or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    tasks = {f"{kind}, {size} bytes": lambda each, kind=kind, size=size: each.create(kind, size)
             for kind in WRITE_TYPES for size in SIZES}
    tasks["rename, persisted"] = Candidate.rename
    candidates = []
    try:
        for binaries in sys.argv[2:]:
            candidates.append(Candidate(binaries))
        for what, task in tasks.items():
            rounds = [[task(each) for each in candidates] for _ in range(int(sys.argv[1]))]
            medians = [[statistics.median(figures) for figures in zip(*column)] for column in zip(*rounds)]
            print(f"{what:28}", *(f"{rate:6.0f} ({slept:.1f})" for rate, slept in medians), flush=True)
    finally:
        for each in candidates:
            each.close()


if __name__ == "__main__":
    main()
