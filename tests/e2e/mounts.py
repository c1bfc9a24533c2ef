"""A FUSE mount of a node, for tests that use it as a file system."""

import functools
import os
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from conftest import DEADLINE_S, RETRY, Daemon, binaries, wait_until

needs_fuse = pytest.mark.skipif(
    not os.access("/dev/fuse", os.R_OK | os.W_OK) or shutil.which("fusermount3") is None,
    reason="this machine has no usable /dev/fuse")


ring = "false"  # io_uring is off: test_ring.py enables it machine-wide while other tests run


def is_mounted(point):
    with open("/proc/self/mounts", encoding="utf-8") as mounts:
        return any(line.split()[1] == str(point) and line.split()[2].startswith("fuse")
                   for line in mounts)


@functools.cache
def knows_no_protect(program):
    """Return true if `program` has the no_protect option. Benchmarks also run older builds."""
    return b"no_protect" in subprocess.run([program, "--help"], capture_output=True).stdout


class Mount:
    """`alluxio-fuse mount -n` in the foreground, as a daemon of the test. The mount point becomes
    immutable only with `protect`: a test run that is killed must leave removable directories."""

    def __init__(self, node, path="/", options=(), properties=(), point="mnt", protect=False):
        self.protect = protect
        self.node = node
        self.path = path
        self.point = node.directory / point
        if not is_mounted(self.point):  # even stat fails on a stale mount
            self.point.mkdir(exist_ok=True)
        if RETRY not in node.properties and not any(p.startswith(RETRY) for p in properties):
            # This is the default, but unless it is set explicitly, a starting mount gives up on the
            # master after 10 s.
            properties = [*properties, f"{RETRY}=2min"]
        if not protect and knows_no_protect(binaries() / "alluxio-fuse"):
            options = [*options, "no_protect"]
        self.arguments = ["mount", "-n", "-C", str(node.conf), f"-Dalluxd.fuse.ring.enabled={ring}",
                          *[f"-D{p}" for p in properties],
                          *[word for option in options for word in ("-o", option)]]
        self.daemon = None

    def start(self):
        self.daemon = Daemon("alluxio-fuse", [*self.arguments, str(self.point), self.path],
                             self.node.directory / f"fuse-{self.point.name}.log",
                             host=self.node.host)

        def ready():
            if not self.daemon.running():
                pytest.fail(f"alluxio-fuse ended:\n{self.daemon.text()}")
            return is_mounted(self.point) and "Successfully mounted" in self.daemon.text()
        wait_until(ready, "the mount is there")
        return self

    def close(self):
        if is_mounted(self.point):
            subprocess.run([str(binaries() / "alluxio-fuse"), "umount", str(self.point)],
                           capture_output=True, timeout=DEADLINE_S, check=False)
        if self.daemon is not None and self.daemon.running():
            self.daemon.kill()
        if is_mounted(self.point):
            subprocess.run(["fusermount3", "-uz", str(self.point)], check=False)
        if self.protect:
            self.node.run("alluxio-fuse", "umount", str(self.point), check=False)


@contextmanager
def mounted(node, **arguments):
    mount = Mount(node, **arguments)
    try:
        yield mount.start()
    finally:
        mount.close()
