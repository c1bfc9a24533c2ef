"""Run the unmodified Alluxio 2.9.3 client, shell and TestRunner against a node, and Hadoop's file
system contract tests through that client. See tests/java/run."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "e2e"))

from conftest import Node, free_ports, worker_metric  # noqa: E402
from mounts import mounted, needs_fuse  # noqa: E402

DEADLINE_S = 900

pytestmark = pytest.mark.skipif(shutil.which("mvn") is None or shutil.which("javac") is None,
                                reason="no Maven or no JDK: scripts/install-deps.sh java")


@contextlib.contextmanager
def started(**properties):
    one = Node(tempfile.mkdtemp(prefix="alluxd-java-"), {
        "alluxio.user.hostname": "127.0.0.1",  # same as the worker's, so clients are local
        "alluxio.worker.ramdisk.size": "2GB",
        "alluxio.job.master.rpc.port": free_ports(1)[0],
        "alluxio.job.master.web.port": free_ports(1)[0],
        "alluxio.job.worker.web.port": free_ports(1)[0],
        **properties,
    })
    yield one.start()
    one.close()
    shutil.rmtree(one.directory, ignore_errors=True)


@pytest.fixture(scope="module")
def node():
    with started() as one:
        yield one


@pytest.fixture(scope="module")
def node_with_socket():
    """A node whose local clients transfer data through the worker's domain socket."""
    with tempfile.TemporaryDirectory() as folder, started(**{
        "alluxio.worker.data.server.domain.socket.address": f"{folder}/socket",
        "alluxio.conf.dynamic.update.enabled": "true",
    }) as one:
        yield one


def run(node, part, mount=None):
    environment = dict(os.environ, ALLUXIO_CONF_DIR=str(node.conf))
    if mount is not None:
        environment["MOUNT"] = str(mount.point)
    done = subprocess.run([HERE / "run", part], env=environment, text=True, timeout=DEADLINE_S,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    last = done.stdout.strip().splitlines()[-1]
    assert re.fullmatch(r"[1-9]\d* passed, 0 failed", last) and done.returncode == 0, done.stdout
    print(done.stdout)


def test_client(node):
    run(node, "client")


@needs_fuse
def test_mount_beside_the_client(node):
    with mounted(node) as mount:
        run(node, "mount", mount)


def test_matrix(node):
    run(node, "matrix")


def test_shell(node_with_socket):
    written = worker_metric(node_with_socket, "BytesWrittenDomain")
    run(node_with_socket, "shell")
    assert worker_metric(node_with_socket, "BytesWrittenDomain") > written


def test_matrix_through_a_socket(node_with_socket):
    written = worker_metric(node_with_socket, "BytesWrittenDomain")
    run(node_with_socket, "matrix")
    assert worker_metric(node_with_socket, "BytesWrittenDomain") > written


def test_contract(node):
    run(node, "contract")
