"""What applications see when S3 requests fail. Uses a real gateway behind the fault proxy."""

import errno
import random
import subprocess
import sys

import pytest

from conftest import DEADLINE_S, random_bytes, wait_until
from fault_proxy import FaultProxy
from mounts import mounted, needs_fuse
from real_ceph import needs_gateway

pytestmark = [*needs_gateway, needs_fuse, pytest.mark.slow(keep=1)]

THROUGH = "alluxio.user.file.writetype.default=CACHE_THROUGH"
NO_WORKER = ["alluxd.worker.lease.socket=/nonexistent", "alluxio.user.hostname=other"]
CHECKPOINT = random_bytes(random.Random(1), 9_000_000)  # two parts


@pytest.fixture
def bucket(gateway):
    return gateway.bucket()


@pytest.fixture
def proxy(gateway):
    with FaultProxy(gateway.env["S3_ENDPOINT"]) as proxy:
        yield proxy


def options(gateway, proxy, *more):
    given = [f"alluxio.underfs.s3.endpoint={proxy.url}",
             f"s3a.accessKeyId={gateway.env['S3_ACCESS_KEY']}",
             f"s3a.secretKey={gateway.env['S3_SECRET_KEY']}", *more]
    return [word for option in given for word in ("--option", option)]


@pytest.fixture
def node(make_node, gateway, proxy, bucket):
    """A node with the bucket mounted on /s3. A failed persist is not retried during the test."""
    node = make_node({"alluxio.master.persistence.initial.interval": "1h"}).start()
    node.alluxio("fs", "mount", *options(gateway, proxy), "/s3", f"s3://{bucket}/")
    return node


def errno_of(call):
    with pytest.raises(OSError) as failure:
        call()
    return failure.value.errno


@pytest.mark.parametrize("code, error, requests_max",
                         [("ObjectUnderRetention", errno.EPERM, 1), ("Conflict", errno.EIO, 6)])
def test_a_conflict_ends_rm_mv_and_uploads(gateway, bucket, proxy, node, tmp_path, code, error,
                                           requests_max):
    def refuse(match):
        proxy.clear()
        return proxy.add(match, status=409, code=code, message="the reason", times=50)

    gateway.s3("PUT", f"{bucket}/f", b"old")
    with mounted(node) as mount:
        path = mount.point / "s3/f"
        rule = refuse(f"^DELETE /{bucket}/f$")
        assert errno_of(path.unlink) == error
        assert rule.matched <= requests_max
        assert "the reason" in node.master.text() and "the reason" in mount.daemon.text()
        rule = refuse(f"^PUT /{bucket}/g$")
        assert errno_of(lambda: path.rename(path.with_name("g"))) == error
        assert rule.matched <= requests_max
        assert path.read_bytes() == b"old"
    (tmp_path / "new").write_bytes(b"new")
    rule = refuse("^POST .*uploadId")
    done = node.alluxio("fs", f"-D{THROUGH}", "copyFromLocal", str(tmp_path / "new"), "/s3/new",
                        check=False)
    assert done.returncode != 0 and "the reason" in done.stdout + done.stderr
    assert rule.matched <= requests_max and proxy.count(r"/new\?partNumber") == 1


def test_a_damaged_part_is_sent_again(gateway, bucket, proxy, node):
    with mounted(node, properties=[THROUGH]) as mount:
        proxy.add("partNumber=2", status=400, code="BadDigest", times=1)
        (mount.point / "s3/checkpoint").write_bytes(CHECKPOINT)
    assert gateway.s3("GET", f"{bucket}/checkpoint") == CHECKPOINT
    assert [proxy.count(rf"/checkpoint\?partNumber={number}") for number in (1, 2)] == [1, 2]


def test_update_mount_retries_waiting_persists(gateway, bucket, proxy, node, tmp_path):
    (tmp_path / "f").write_bytes(b"data")
    proxy.add("^POST .*uploads", status=400, code="ExpiredToken")
    node.alluxio("fs", "copyFromLocal", str(tmp_path / "f"), "/s3/f")
    wait_until(lambda: "event=persist_failed" in node.master.text(), "the first attempt has failed")
    proxy.clear()
    node.alluxio("fs", "updateMount", *options(gateway, proxy), "/s3")
    wait_until(lambda: b"<Key>f<" in gateway.s3("GET", f"{bucket}?list-type=2"), "it is persisted")


@pytest.mark.parametrize("properties", [[], NO_WORKER], ids=["local worker", "no worker"])
def test_an_archived_object_says_that_it_must_be_restored(gateway, bucket, proxy, node, properties):
    gateway.s3("PUT", f"{bucket}/f", b"data")
    rule = proxy.add(f"^GET /{bucket}/f$", status=403, code="InvalidObjectState")
    with mounted(node, properties=properties) as mount:
        assert errno_of((mount.point / "s3/f").read_bytes) == errno.ENODATA
        assert rule.matched <= 8  # the kernel reads twice, each time by cache handle and by gRPC
        for log in (mount.daemon.text(), node.worker.text()):
            assert "must be restored" in log and "keys" not in log
        proxy.clear()
        assert (mount.point / "s3/f").read_bytes() == b"data"


def test_a_refused_read_does_not_wait_like_an_outage(gateway, bucket, proxy, node):
    gateway.s3("PUT", f"{bucket}/f", b"data")
    proxy.add(f"^GET /{bucket}/f$", status=403, code="AccessDenied")
    with mounted(node, properties=["alluxd.user.ufs.retry.max.duration=0"]) as mount:
        assert errno_of((mount.point / "s3/f").read_bytes) == errno.EIO
        assert "event=read_waits_for_ufs" not in mount.daemon.text()


MAP_AND_READ = """
import mmap, sys
with open(sys.argv[1], sys.argv[2]) as file:
    mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
print("mapped", flush=True)
sys.stdin.readline()
print(mapped[-1])
"""


@pytest.mark.parametrize("mode, arguments",
                         [("rb", {}), ("r+b", {}), ("rb", {"properties": NO_WORKER}),
                          ("rb", {"options": ["ro"]})],
                         ids=["local worker", "read-write", "no worker", "read-only"])
def test_a_mapping_survives_a_restart_of_the_gateway(gateway, bucket, proxy, node, mode, arguments):
    gateway.s3("PUT", f"{bucket}/model", CHECKPOINT)
    # The worker and the client library give up at once; only the mount's own retries remain.
    node.alluxio("fs", "updateMount", *options(gateway, proxy, "alluxio.underfs.s3.max.error.retry=0"),
                 "/s3")
    properties = [*arguments.get("properties", []), "alluxd.user.ufs.retry.max.duration=0"]
    proxy.add(f"^GET /{bucket}/model", drop=True)  # nothing is prefetched
    with mounted(node, **arguments | {"properties": properties}) as mount, subprocess.Popen(
            [sys.executable, "-c", MAP_AND_READ, mount.point / "s3/model", mode],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as reader:
        assert reader.stdout.readline() == "mapped\n"
        proxy.stop()
        proxy.clear()
        print(file=reader.stdin, flush=True)
        wait_until(lambda: "event=read_waits_for_ufs" in mount.daemon.text() or reader.poll(),
                   "the page fault has failed")
        proxy.start()
        assert reader.wait(DEADLINE_S) == 0
        assert int(reader.stdout.read()) == CHECKPOINT[-1]
