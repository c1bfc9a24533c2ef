#!/usr/bin/python3
"""small_writes.py ROUNDS BIN...: how many changes a second one thread makes, one after the other.

For each folder of binaries a node with a mount; they are asked in turn. New files by open(2), write(2) and
close(2), for each write type and size, then renames of files that the under file system has. The journal and
that file system are below BENCH_DISK (/var/tmp), the cache is in memory. Prints medians of ROUNDS, and behind
each how often threads of the node went to sleep for one change: that is the same on a busy machine."""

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
    """How often each thread of the programs in that folder has gone to sleep. The mount's watcher wakes by the clock."""
    counts = {}
    for task in Path("/proc").glob("[0-9]*/task/[0-9]*"):
        try:
            if os.path.dirname(os.readlink(task.parents[1] / "exe")) == binaries:
                status = dict(line.split(":\t", 1) for line in (task / "status").read_text().splitlines())
                if status["Name"] != "fuse-watch":
                    counts[task] = int(status["voluntary_ctxt_switches"])
        except OSError:
            continue  # it has ended
    return counts


class Candidate:
    """A node of one folder of binaries, with a mount for each write type."""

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

    def often(self, step):
        """How many a second: step(0), step(1) ...; and how often threads slept for each."""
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
        result = self.often(make)
        shutil.rmtree(folder)  # the cache is small
        return result

    def rename(self):
        folder = self.new_folder("THROUGH")
        (folder / "0").write_bytes(b"content")
        return self.often(lambda number: os.rename(f"{folder}/{number}", f"{folder}/{number + 1}"))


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
