"""A real Ceph cluster for the UFS tests, behind the `ceph` fixture.

One cluster serves the whole test run. Each test gets its own CephFS directory or bucket. Tests that
use it set `pytestmark = needs_ceph`, so they run serially and may stop its daemons."""

import os
import shutil
import signal
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[2] / "scripts/ceph.sh"

QUICK = "ALLUXD_QUICK" in os.environ  # the default run of scripts/test.sh, which has no Ceph

needs_ceph = [pytest.mark.slow, pytest.mark.xdist_group("ceph"),
              pytest.mark.skipif(shutil.which("ceph-mds") is None, reason="no Ceph: scripts/install-deps.sh ceph")]
needs_gateway = [] if QUICK else needs_ceph  # for tests that use the `gateway` fixture


class Ceph:
    """The cluster that scripts/ceph.sh starts. `env` holds its connection settings."""

    def __init__(self):
        self.home = Path(tempfile.mkdtemp(prefix="alluxd-ceph-"))
        self.names = 0
        self.env = {}
        self.start()

    def start(self):
        """Start the cluster, or restart the daemons that have exited."""
        done = subprocess.run([str(SCRIPT), "start", str(self.home)], stdout=subprocess.PIPE, text=True,
                              stdin=subprocess.DEVNULL, check=True)
        self.env = dict(line.split("=", 1) for line in done.stdout.splitlines())

    def close(self):
        subprocess.run([str(SCRIPT), "stop", str(self.home)], check=True)

    def pid(self, daemon):
        """Return the PID of mon.a, osd.0, mds.a, client.rgw or fuse."""
        return int((self.home / "run" / f"{daemon}.pid").read_text())

    @contextmanager
    def stopped(self, daemon):
        """Suspend a daemon, so that it neither replies nor closes its connections."""
        os.kill(self.pid(daemon), signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.pid(daemon), signal.SIGCONT)

    def folder(self):
        """Create a CephFS directory. Return its local path and its path for Ceph clients."""
        self.names += 1
        path = Path(self.env["CEPHFS_DIR"]) / f"folder-{self.names}"
        path.mkdir()
        return path, f"/{path.name}"

    def user_of(self, folder):
        """Create a Ceph user restricted to `folder`. Return the properties that select the user."""
        self.names += 1
        ring = self.home / "keys" / f"user-{self.names}"
        subprocess.run(["ceph", "--conf", self.env["CEPH_CONF"], "fs", "authorize", "cephfs",
                        f"client.user-{self.names}", folder, "rw", "-o", str(ring)], check=True, capture_output=True)
        return {"auth.id": f"user-{self.names}", "auth.keyring": ring}

    def reader(self):
        """Create a user with read-only access to all buckets. Return the access key and secret."""
        self.names += 1
        key_id, secret = f"READER{self.names}", "only/to+read"
        subprocess.run(["radosgw-admin", "--conf", self.env["CEPH_CONF"], "subuser", "create", "--uid=test",
                        f"--subuser=reader-{self.names}", "--access=read", "--key-type=s3",
                        f"--access-key={key_id}", f"--secret-key={secret}"], check=True, capture_output=True)
        return key_id, secret

    def bucket(self):
        """Create a bucket and return its name."""
        self.names += 1
        name = f"bucket-{self.names}"
        self.s3("PUT", name)
        return name

    def s3(self, method, key, data=b""):
        """Send a request for "BUCKET/KEY" and return the reply's body. The key may contain only
        letters, digits and - . _ /"""
        return subprocess.run(
            ["curl", "-sS", "--fail-with-body", "-X", method, "--aws-sigv4", "aws:amz:us-east-1:s3",
             "-u", f"{self.env['S3_ACCESS_KEY']}:{self.env['S3_SECRET_KEY']}",
             "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
             *(["--data-binary", "@-"] if method in ("PUT", "POST") else []),
             f"{self.env['S3_ENDPOINT']}/{key}"], input=data, capture_output=True, check=True).stdout
