"""Several UFS mounts in one namespace: option updates, bad credentials, interrupted uploads."""

import os
import random
import re
import signal
import stat
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import DEADLINE_S, random_bytes, stop_process, wait_until
from fault_proxy import FaultProxy
from mounts import mounted, needs_fuse
from real_ceph import needs_gateway
from test_s3 import keys, options

pytestmark = [*needs_gateway, pytest.mark.slow(keep=1)]


def option_args(chosen):
    return [word for option in chosen for word in ("--option", option)]


@pytest.mark.slow
def test_update_mount_accepts_only_options_that_work(gateway, make_node):
    node = make_node().start()
    good, bucket = options(gateway), gateway.bucket()
    bad = [*good[:-1], "s3a.secretKey=wrong"]
    more = "alluxio.underfs.s3.threads.max"
    for name in ("a", "b"):  # the bucket has nothing under these prefixes yet
        node.alluxio("fs", "mount", *option_args([*good, f"{more}=9"]), f"/{name}", f"s3://{bucket}/{name}")
        assert node.alluxio("fs", "ls", "-f", f"/{name}").stdout == ""
    done = node.alluxio("fs", "updateMount", *option_args(bad), "/a", check=False)
    assert done.returncode != 0 and "the secret does not match the access key" in done.stdout + done.stderr
    left_out = f"these were not given again: {more}"
    assert left_out in done.stdout + done.stderr
    write = ["fs", "-Dalluxio.user.file.writetype.default=CACHE_THROUGH", "copyFromLocal", "/etc/hostname"]
    node.alluxio(*write, "/a/file")
    done = node.alluxio("fs", "updateMount", "--readonly", *option_args(good), "/a")
    assert done.stdout == "Updated mount point options at /a\n" and left_out in done.stderr
    assert node.alluxio(*write, "/a/other", check=False).returncode != 0
    node.alluxio(*write, "/b/file")
    assert "/a/file" in node.alluxio("fs", "ls", "-f", "/a").stdout


@pytest.mark.slow
def test_a_read_only_key_is_reported_at_mount_and_on_each_write(gateway, make_node):
    node, bucket = make_node().start(), gateway.bucket()
    gateway.s3("PUT", f"{bucket}/folder/file", b"content")
    key_id, secret = gateway.reader()
    reader = option_args([options(gateway)[0], f"s3a.accessKeyId={key_id}", f"s3a.secretKey={secret}"])
    done = node.alluxio("fs", "mount", "--readonly", *reader, "/told", f"s3://{bucket}")
    assert done.stderr == "" and node.alluxio("fs", "cat", "/told/folder/file").stdout == "content"
    node.alluxio("fs", "unmount", "/told")
    done = node.alluxio("fs", "mount", *reader, "/s3", f"s3://{bucket}")
    assert "access is refused" in done.stderr and "--readonly" in done.stderr
    copy = ["copyFromLocal", "/etc/hostname"]
    node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", *copy, "/s3/cached")
    for command in (["persist", "/s3/cached"], ["mkdir", "/s3/new"], ["rm", "-R", "/s3/folder"],
                    ["mv", "/s3/folder", "/s3/moved"], [*copy, "/s3/new"]):
        began = time.monotonic()
        done = node.alluxio("fs", "-Dalluxio.user.file.writetype.default=THROUGH", *command, check=False)
        assert done.returncode != 0 and "access is refused" in done.stdout + done.stderr, (command, done)
        assert time.monotonic() - began < DEADLINE_S
    assert keys(gateway, bucket) == ["folder/file"]
    shown = node.alluxio("fs", "ls", "/s3").stdout
    assert [line.split()[-1] for line in shown.splitlines()] == ["/s3/cached", "/s3/folder"]
    node.alluxio("fs", *copy, "/s3/later")
    wait_until(lambda: re.search("persist_failed .*/s3/later .*access is refused", node.master.text()),
               "the log says why it is not persisted")


@pytest.fixture
def proxy(gateway):
    with FaultProxy(gateway.env["S3_ENDPOINT"]) as started:
        yield started


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("killed", ["master", "worker"])
def test_a_crash_before_an_upload_is_completed_loses_nothing(gateway, make_node, proxy, killed):
    node, bucket, size = make_node().start(), gateway.bucket(), 18_000_000
    content = random_bytes(random.Random(3), size)
    (node.directory / "source").write_bytes(content)
    through_proxy = [option.replace(gateway.env["S3_ENDPOINT"], proxy.url) for option in options(gateway)]
    node.alluxio("fs", "mount", *option_args(through_proxy), "/s3", f"s3://{bucket}")
    proxy.add(r"^PUT .*partNumber=", hold=threading.Event())  # until the master is stopped

    def uploads():
        return re.findall("<UploadId>([^<]+)", gateway.s3("GET", f"{bucket}?uploads=").decode())

    def uploaded():
        parts = gateway.s3("GET", f"{bucket}/file?uploadId={upload}").decode()
        return sum(int(part) for part in re.findall("<Size>([0-9]+)", parts)) == size

    # The file is persisted asynchronously.
    node.alluxio("fs", "copyFromLocal", str(node.directory / "source"), "/s3/file")
    upload, = wait_until(uploads, "the upload begins")
    stop_process(node.master)
    proxy.clear()
    wait_until(uploaded, "all parts are uploaded, but the upload is not completed")
    assert keys(gateway, bucket) == []
    if killed == "master":
        node.master.kill()
        node.start_master()
    else:
        node.worker.kill()
        node.master.process.send_signal(signal.SIGCONT)
        node.start_worker()
    wait_until(lambda: keys(gateway, bucket) == ["file"], "the file is persisted")
    assert gateway.s3("GET", f"{bucket}/file") == content
    wait_until(lambda: "persistenceState=PERSISTED" in node.alluxio("fs", "stat", "/s3/file").stdout,
               "the master shows the file as persisted")


@pytest.mark.slow
def test_a_file_renamed_during_its_upload_gets_the_new_key(gateway, make_node):
    node, bucket = make_node().start(), gateway.bucket()
    content = random_bytes(random.Random(4), 18_000_000)
    (node.directory / "source").write_bytes(content)
    node.alluxio("fs", "mount", *option_args(options(gateway)), "/s3", f"s3://{bucket}")
    write_types = ["ASYNC_THROUGH", "THROUGH"]
    for write_type in write_types:
        with ThreadPoolExecutor() as pool:
            copied = pool.submit(node.alluxio, "fs", f"-Dalluxio.user.file.writetype.default={write_type}",
                                 "copyFromLocal", str(node.directory / "source"), f"/s3/{write_type}")
            wait_until(lambda: f"<Key>{write_type}</Key>".encode() in gateway.s3("GET", f"{bucket}?uploads="),
                       "the upload begins")
            node.alluxio("fs", "mv", f"/s3/{write_type}", f"/s3/moved.{write_type}")
            copied.result()
    wait_until(lambda: keys(gateway, bucket) == [f"moved.{each}" for each in write_types], "both are in the bucket")
    assert all(gateway.s3("GET", f"{bucket}/moved.{each}") == content for each in write_types)


@needs_fuse
def test_the_namespace_keeps_what_a_bucket_cannot_store(gateway, make_node):
    node, bucket = make_node().start(), gateway.bucket()
    node.alluxio("fs", "mount", *option_args(options(gateway)), "/s3", f"s3://{bucket}")
    with mounted(node) as mount:
        folder = mount.point / "s3/folder"
        folder.mkdir()
        for name in ("file", "replaced"):
            (folder / name).write_text(name)
        wait_until(lambda: len(keys(gateway, bucket)) == 3, "all is in the bucket")
        (folder / "file").chmod(0o640)
        folder.chmod(0o750)
        (folder / "link").symlink_to("file")
        (folder / "new").write_text("new")
        (folder / "new").rename(folder / "replaced")  # as editors save
        wait_until(lambda: gateway.s3("GET", f"{bucket}/folder/replaced") == b"new", "the new version is in the bucket")
        gateway.s3("PUT", f"{bucket}/folder/file", b"FILE")  # out-of-band change
        node.alluxio("fs", "ls", "-R", "-f", "/s3")
        assert sorted(os.listdir(folder)) == ["file", "link", "replaced"]
        assert (folder / "link").read_text() == "FILE" and (folder / "replaced").read_text() == "new"
        assert [stat.S_IMODE(path.stat().st_mode) for path in (folder, folder / "file")] == [0o750, 0o640]
        assert keys(gateway, bucket) == ["folder/", "folder/file", "folder/replaced"]
        # An out-of-band object takes the name of a directory that holds unpersisted entries.
        node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", "copyFromLocal", "/etc/hostname",
                     "/s3/folder/own")
        gateway.s3("PUT", f"{bucket}/folder", b"content")
        node.alluxio("fs", "ls", "-R", "-f", "/s3")
        assert sorted(os.listdir(folder)) == ["link", "own"]
