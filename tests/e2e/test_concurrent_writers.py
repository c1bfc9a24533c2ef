"""Two mounts change one file: a successful fsync(2) is never dropped in favour of another one."""

import errno
import os
import sqlite3
import tempfile
import threading
from contextlib import ExitStack, closing

import pytest

from conftest import WRITE_TYPES, Node, master_metric, wait_until
from mounts import mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.xdist_group("writers")]  # starts the shared mounts once

REMOTE = "alluxio.user.short.circuit.enabled=false"  # as on a host without a worker


@pytest.fixture(scope="module")
def node():
    with tempfile.TemporaryDirectory(prefix="alluxd-e2e-") as directory:
        node = Node(directory).start()
        yield node
        node.close()
        assert not node.reports()


@pytest.fixture(scope="module", params=WRITE_TYPES)
def mounts(node, request):
    """Mount points of one write type: "first" and "local" have a worker, "remote" has none."""
    write_type = f"alluxio.user.file.writetype.default={request.param}"
    with ExitStack() as stack:
        yield {name: stack.enter_context(mounted(node, point=name, properties=[write_type, *more])).point
               for name, more in {"first": [], "local": [], "remote": [REMOTE]}.items()}


@pytest.fixture(params=["local", "remote"])
def paths(mounts, request):
    """One path in a new directory, on two mounts."""
    name = os.path.basename(tempfile.mkdtemp(dir=mounts["first"]))
    return mounts["first"] / name / "f", mounts[request.param] / name / "f"


def errno_of(call, *arguments):
    with pytest.raises(OSError) as error:
        call(*arguments)
    return error.value.errno


def write_and_sync(path, data):
    """Write and fsync `data`, and return the open descriptor."""
    fd = os.open(path, os.O_RDWR)
    os.pwrite(fd, data, 0)
    os.fsync(fd)
    return fd


def test_a_write_is_refused_while_another_mount_has_synced_changes(paths):
    first, second = paths
    first.write_bytes(b"0123")
    winner = write_and_sync(first, b"A")
    with open(second, "r+b", buffering=0) as file:
        assert errno_of(file.write, b"B") == errno_of(file.read) == errno.EBUSY
        os.close(winner)
        assert errno_of(file.write, b"B") == errno.ESTALE
    os.close(write_and_sync(second, b"AB"))
    assert first.read_bytes() == second.read_bytes() == b"AB23"


@pytest.mark.parametrize("syncs", [True, False])
def test_an_earlier_write_does_not_supersede_a_synced_one(paths, syncs):
    first, second = paths
    first.write_bytes(b"0123")
    loser = os.open(second, os.O_RDWR)
    os.pwrite(loser, b"B", 1)
    winner = write_and_sync(first, b"A")
    if syncs:
        assert errno_of(os.fsync, loser) == errno.EBUSY
    assert errno_of(os.close, loser) == errno.EBUSY
    os.close(winner)
    assert first.read_bytes() == second.read_bytes() == b"A123"


def test_an_append_waits_for_synced_changes(node, paths):
    first, second = paths
    first.write_bytes(b"0123")
    winner = write_and_sync(first, b"A")
    appender = open(second, "ab", buffering=0)
    appender.write(b"4")
    renames = master_metric(node, "RenamePathOps")
    closer = threading.Thread(target=appender.close)
    closer.start()
    wait_until(lambda: master_metric(node, "RenamePathOps") > renames, "the append tries to commit")
    os.close(winner)
    closer.join()
    wait_until(lambda: first.read_bytes() == b"A1234", "both changes are there")


def test_deleting_the_staging_file_ends_its_claim(node, paths):
    """The remedy when the host of the first writer is lost."""
    first, second = paths
    first.write_bytes(b"0123")
    lost = write_and_sync(first, b"A")
    (staging,) = second.parent.glob(".*.alluxio-fuse")
    staging.unlink()
    os.close(write_and_sync(second, b"B"))
    assert errno_of(os.fsync, lost) == errno.ESTALE
    errno_of(os.close, lost)
    assert second.read_bytes() == b"B123"


def test_fsync_of_a_new_file_fails_once_another_mount_has_replaced_it(paths):
    first, second = paths
    loser = os.open(first, os.O_WRONLY | os.O_CREAT)
    os.write(loser, b"A")
    os.fsync(loser)
    second.with_name("new").write_bytes(b"B")
    second.with_name("new").replace(second)
    os.write(loser, b"A")
    assert errno_of(os.fsync, loser) == errno.ESTALE
    errno_of(os.close, loser)
    assert second.read_bytes() == b"B"


def test_sqlite_keeps_every_commit_that_succeeded(paths):
    first, second = paths
    with closing(sqlite3.connect(first)) as database:
        database.execute("create table t(i)")
    with closing(sqlite3.connect(first)) as one:
        one.execute("insert into t values(1)")
        one.commit()
        with pytest.raises(sqlite3.OperationalError), closing(sqlite3.connect(second)) as two:
            two.execute("insert into t values(2)")
            two.commit()
    with closing(sqlite3.connect(first)) as database:
        assert database.execute("select * from t").fetchall() == [(1,)]
