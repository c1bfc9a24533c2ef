"""The workload that fault tests run on a mount, and the checks that no data was lost."""

import hashlib
import os
import random
import threading
import time
from contextlib import contextmanager
from datetime import datetime, timezone

import pytest

from conftest import random_bytes, wait_until

RETRY_S = 12  # alluxio.user.rpc.retry.max.duration in tests that kill daemons
SLOW = 10 if "ALLUXD_SLOW" in os.environ else 1
ANSWER_S = 4 * RETRY_S * SLOW  # one FUSE request may need several RPCs
PAUSE_S = 0.02  # between steps, so that a load does not saturate the machine
SIZES = [0, 100, 4096, 110 << 10, (1 << 20) + 1]


def expected(name, version=0):
    """Return the content for a name and version. It is deterministic, so any reader can verify
    it."""
    rng = random.Random(f"{name} {version}")
    return random_bytes(rng, rng.choice(SIZES))


class Load(threading.Thread):
    """Writes, reads, replaces, renames and removes files, and records what was acknowledged."""

    def __init__(self, point, number, stop):
        super().__init__()
        # Cleared while nothing is mounted. Files written to the bare directory would be lost, and
        # would obstruct the next mount.
        self.mounted = threading.Event()
        self.mounted.set()
        self.idle = threading.Event()
        self.folder = point / f"w{number}"
        self.number = number
        self.stop_event = stop
        self.kept = {}  # name: versions. The call succeeded: one version must exist, complete
        self.unknown = {}  # name: versions. A call failed: one of these may exist, but no other
        self.begun = []  # names whose write failed: a prefix may exist
        self.moving = []  # (name, new name, versions). One of the two names must exist
        self.wrong = []
        self.slowest, self.slowest_call = 0.0, None
        self.calls = 0
        self.failures = []

    def timed(self, what, call):
        start = time.monotonic()
        self.calls += 1
        try:
            return call()
        except OSError as error:
            self.failures.append(f"{datetime.now(timezone.utc):%T.%f} {what} in {self.folder.name}, "
                                 f"after {time.monotonic() - start:.2f} s: {error}")
            raise
        finally:
            if (took := time.monotonic() - start) > self.slowest:
                self.slowest, self.slowest_call = took, f"{datetime.now(timezone.utc):%T.%f} {what}"

    def check(self, name, versions):
        data = (self.folder / name).read_bytes()
        if data not in [expected(name.rstrip("r"), version) for version in versions]:
            self.wrong.append(f"{name}: {len(data)} bytes, {hashlib.md5(data).hexdigest()}, "
                              f"not of versions {sorted(versions)}")

    def any_kept(self, rng):
        return rng.choice(sorted(self.kept))

    def write(self, name):
        try:
            self.timed(f"write {name}", lambda: (self.folder / name).write_bytes(expected(name)))
            self.kept[name] = {0}
        except OSError:
            self.begun.append(name)

    def read(self, name):
        self.timed(f"read {name}", lambda: self.check(name, self.kept[name]))

    def look(self, name):
        """List the directory and stat the file, like ls -l."""
        sizes = {len(expected(name.rstrip("r"), version)) for version in self.kept[name]}
        if name not in self.timed("list", lambda: os.listdir(self.folder)):
            self.wrong.append(f"{name} is not listed")
        if (size := self.timed(f"stat {name}", (self.folder / name).stat).st_size) not in sizes:
            self.wrong.append(f"{name}: {size} bytes, not one of {sizes}")

    def unlink(self, name):
        versions = self.kept.pop(name)
        try:
            self.timed(f"unlink {name}", (self.folder / name).unlink)
        except OSError:
            self.unknown[name] = versions

    def rename(self, name):
        versions = self.kept.pop(name)
        try:
            self.timed(f"rename {name}", lambda: (self.folder / name).rename(self.folder / f"{name}r"))
            self.kept[f"{name}r"] = versions
        except OSError:
            self.moving.append((name, f"{name}r", versions))

    def replace(self, name, i):
        """Replace the file atomically: write a temporary file, then rename it."""
        fresh = self.folder / f"new-{i}"
        version = max(self.kept[name]) + 1
        self.timed(f"write {fresh.name}",
                   lambda: fresh.write_bytes(expected(name.rstrip("r"), version)))
        self.kept[name] = self.kept[name] | {version}
        self.timed(f"replace {name}", lambda: fresh.replace(self.folder / name))
        self.kept[name] = {version}

    def step(self, rng, i):
        self.write(f"f{self.number}-{i}")
        for share, call in ((0.7, self.read), (0.3, self.look), (0.2, self.unlink),
                            (0.2, self.rename), (0.2, lambda name: self.replace(name, i))):
            if self.kept and rng.random() < share:
                try:
                    call(self.any_kept(rng))
                except OSError:
                    pass

    def run(self):
        rng = random.Random(self.number)
        i = 0
        while not self.stop_event.is_set():
            if not self.mounted.is_set():
                self.idle.set()
                self.mounted.wait(1)
                continue
            self.idle.clear()
            try:
                self.timed("mkdir", lambda: self.folder.mkdir(exist_ok=True))
            except OSError:
                time.sleep(0.05)
                continue
            self.step(rng, i)
            i += 1
            self.stop_event.wait(PAUSE_S)

    def check_end(self, ufs, persisted=True):
        """Verify the final state. Call this after the faults have ended."""
        assert not self.wrong, self.wrong
        assert self.slowest < ANSWER_S, self.slowest
        for name, versions in sorted(self.kept.items()):
            wait_until((self.folder / name).exists, f"{self.folder / name} is there")
            self.check(name, versions)
            in_ufs = ufs / self.folder.name / name
            if persisted:
                wait_until(in_ufs.exists, f"{in_ufs} is persisted")
                assert in_ufs.read_bytes() in [
                    expected(name.rstrip("r"), version) for version in versions], name
        for old, new, versions in self.moving:
            there = [name for name in (old, new) if (self.folder / name).exists()]
            assert len(there) == 1, (old, new, there)
            self.check(there[0], versions)
        for name, versions in self.unknown.items():
            if (self.folder / name).exists():
                self.check(name, versions)
        for name in filter(lambda name: (self.folder / name).exists(), self.begun):
            assert expected(name).startswith((self.folder / name).read_bytes()), name
        assert not self.wrong, self.wrong


@contextmanager
def loaded(mount, count, first=0):
    """Run `count` loads on a mount for the duration of the with block."""
    stop = threading.Event()
    loads = [Load(mount.point, number, stop) for number in range(first, first + count)]
    for load in loads:
        load.start()
    try:
        yield loads
    finally:
        stop.set()
        for load in loads:
            load.join(timeout=ANSWER_S + 30)
            if load.is_alive():
                mount.close()  # aborts the call
                pytest.fail("a call into the mount did not return")


def told(loads):
    """Return a one-line summary of the loads."""
    slowest = max(loads, key=lambda load: load.slowest)
    return (f"{sum(load.calls for load in loads)} calls, "
            f"{sum(len(load.failures) for load in loads)} failed, the slowest took "
            f"{slowest.slowest:.1f} s ({slowest.slowest_call} in {slowest.folder.name})")
