"""S3 as a UFS, against a real server (Ceph's RADOS Gateway)."""

import contextlib
import os
import random
import re
import subprocess
import time
from concurrent import futures

import pytest

from conftest import RETRY, WRITE_TYPES, binaries, random_bytes, wait_until
from mounts import mounted, needs_fuse
from real_ceph import needs_gateway

pytestmark = needs_gateway


def options(gateway):
    return [f"alluxio.underfs.s3.endpoint={gateway.env['S3_ENDPOINT']}",
            f"s3a.accessKeyId={gateway.env['S3_ACCESS_KEY']}", f"s3a.secretKey={gateway.env['S3_SECRET_KEY']}"]


def keys(gateway, bucket):
    return re.findall("<Key>([^<]*)", gateway.s3("GET", f"{bucket}?list-type=2").decode())


@pytest.fixture
def bucket(gateway):
    return gateway.bucket()


@pytest.fixture
def node(make_node, gateway, bucket):
    """A node with the bucket mounted on /s3."""
    node = make_node().start()
    node.alluxio("fs", "mount", *[word for option in options(gateway) for word in ("--option", option)],
                 "/s3", f"s3://{bucket}/")
    return node


@pytest.mark.slow
def test_s3_passes_the_ufs_suite(gateway, bucket):
    subprocess.run([binaries().parent / "tests/ufs_test_ufs_suite", "--few", f"s3a://{bucket}/prefix",
                    "alluxio.underfs.listing.length=40", *options(gateway)], check=True)


@needs_fuse
def test_a_bucket_is_changed_from_both_sides(gateway, bucket, node):
    large = random_bytes(random.Random(1), 20_000_000)  # three parts
    with mounted(node) as mount:
        s3 = mount.point / "s3"
        (s3 / "new/sub").mkdir(parents=True)
        (s3 / "new/sub/large").write_bytes(large)
        (s3 / "new/small").write_text("small")
        (s3 / "new").rename(s3 / "moved")
        wait_until(lambda: keys(gateway, bucket) == ["moved/", "moved/small", "moved/sub/", "moved/sub/large"],
                   "the bucket has the renamed tree")
        assert gateway.s3("GET", f"{bucket}/moved/sub/large") == large
        # Another S3 client overwrites an object with the same length, adds some and deletes one.
        gateway.s3("PUT", f"{bucket}/moved/small", b"SMALL")
        gateway.s3("PUT", f"{bucket}/other/x", b"other")
        gateway.s3("DELETE", f"{bucket}/moved/sub/large")
        gateway.s3("PUT", f"{bucket}/moved/open", large)
        node.alluxio("fs", "ls", "-R", "-f", "/s3")
        with open(s3 / "moved/open", "rb") as reader:
            (s3 / "moved/open").unlink()
            assert reader.read() == large
        assert (s3 / "moved/small").read_text() == "SMALL"
        assert (s3 / "other/x").read_text() == "other"
        assert os.listdir(s3 / "moved/sub") == []
        for path in (s3 / "moved/small", s3 / "other/x"):
            path.unlink()
        (s3 / "moved/sub").rmdir()
        assert keys(gateway, bucket) == ["moved/", "other/"]


@pytest.mark.slow
def test_recursive_listing_matches_per_directory_listings(gateway, bucket, make_node):
    """The master uses different code for recursive and single-directory listings."""
    node = make_node().start()
    mount_options = ["--option", "alluxio.underfs.listing.length=7"]  # forces many pages
    mount_options += [word for option in options(gateway) for word in ("--option", option)]

    def list_entries(path, *flags):
        """Return the size, kind and name of each entry below `path`."""
        lines = node.alluxio("fs", "ls", *flags, path).stdout.splitlines()
        return [(fields[3], fields[-2], fields[-1].split("/", 2)[2]) for fields in map(str.split, lines)]

    def list_one_by_one(path=""):
        for _, kind, name in list_entries(f"/s3/{path}"):
            if kind == "DIR":
                list_one_by_one(name)

    def remount():
        node.alluxio("fs", "unmount", "/s3", check=False)
        node.alluxio("fs", "mount", *mount_options, "/s3", f"s3://{bucket}/")

    def names_in(tree):
        remount()
        list_one_by_one()
        assert tree == list_entries("/s3", "-R")
        return {name for _, _, name in tree}

    for name in ["a/b/c/d/e", "a/b.c/x", "a/b-c/x", "a/b/c.txt", "file", "file/hidden", "slashes//x", "slashes/y",
                 ".alluxio_tmp.x/y", "deep/.alluxio_tmp.z", *(f"many/{i:02}/{i % 3}" for i in range(20)),
                 *(f"large/{i:02}" for i in range(20)), "large/1/2/3", "z"]:
        gateway.s3("PUT", f"{bucket}/{name}", b"x")
    for name in ["marker/", "a/marker/", "a/b/", "a/file", "both", "both/x/y"]:
        gateway.s3("PUT", f"{bucket}/{name}")
    remount()
    assert {"a/marker", "both/x/y", "many/19/1", "large/1/2/3", "slashes/y"} < names_in(list_entries("/s3", "-R"))
    for name in ["a/b/c/d/e", "a/b/", "many/07/1", "large/1/2/3", "large/00", "marker/"]:
        gateway.s3("DELETE", f"{bucket}/{name}")
    for name in ["many/07", "many/08/new/x", "large/1", "z/1"]:
        gateway.s3("PUT", f"{bucket}/{name}", b"new")
    names = names_in(list_entries("/s3", "-R", "-f"))
    assert "many/08/new/x" in names and "marker" not in names and "a/b/c/d" not in names


def test_each_write_type_persists_as_specified(gateway, bucket, node, tmp_path):
    source = tmp_path / "source"
    source.write_bytes(random_bytes(random.Random(2), 9_000_000))
    for write_type in WRITE_TYPES:
        node.alluxio("fs", f"-Dalluxio.user.file.writetype.default={write_type}", "copyFromLocal",
                     str(source), f"/s3/{write_type}")
        if write_type == "ASYNC_THROUGH":
            wait_until(lambda: "ASYNC_THROUGH" in keys(gateway, bucket), "the file is persisted")
        assert (write_type in keys(gateway, bucket)) == (write_type != "MUST_CACHE")
        node.alluxio("fs", "copyToLocal", f"/s3/{write_type}", str(tmp_path / write_type))
        assert (tmp_path / write_type).read_bytes() == source.read_bytes()


def test_foreign_uploads_are_aborted_only_if_cleanup_is_enabled(gateway, bucket, make_node):
    node = make_node({"alluxio.underfs.cleanup.interval": "100ms",
                      "alluxio.underfs.s3.intermediate.upload.clean.age": "0s"})
    node.format_master()
    node.start_master()
    gateway.s3("POST", f"{bucket}/other?uploads=")
    node.alluxio("fs", "mount", *[word for option in options(gateway) for word in ("--option", option)],
                 "/s3", f"s3://{bucket}/")

    def uploads():
        return re.findall("<Key>([^<]*)", gateway.s3("GET", f"{bucket}?uploads=").decode())

    time.sleep(2)  # S3 timestamps are whole seconds: let the upload become old enough
    node.alluxio("fs", "ls", "/s3")
    assert uploads() == ["other"]
    node.properties["alluxio.underfs.cleanup.enabled"] = "true"
    node.write_conf()
    node.master.stop()
    node.start_master()
    wait_until(lambda: not uploads(), "the upload is aborted")


@pytest.mark.slow
def test_interrupted_directory_rename_leaves_one_complete_copy(gateway, bucket, make_node, tmp_path):
    node = make_node().start()
    node.alluxio("fs", "mount", "--option", "alluxio.underfs.s3.socket.timeout=1s",
                 "--option", "alluxio.underfs.s3.request.timeout=2s",
                 "--option", "alluxio.underfs.object.store.service.threads=2",
                 *[word for option in options(gateway) for word in ("--option", option)], "/s3", f"s3://{bucket}/")
    names = [f"{number:02}" for number in range(60)]
    for name in names:
        (tmp_path / name).write_text(name)

    def count(prefix):
        return sum(key.startswith(prefix) and key != prefix for key in keys(gateway, bucket))

    def rename(old, new, begun, fail):
        """Start a rename, and inject `fail` from when `begun` holds until the command exits. The
        client does not retry the rename."""
        node.alluxio("fs", "-Dalluxio.user.file.writetype.default=THROUGH", "copyFromLocal", str(tmp_path),
                     f"/s3/{old}")
        with futures.ThreadPoolExecutor(1) as thread:
            renaming = thread.submit(node.alluxio, "fs", f"-D{RETRY}=1s", "mv", f"/s3/{old}", f"/s3/{new}",
                                      check=False)
            wait_until(lambda: begun() or renaming.done(), "the rename has started", pause_s=0.001)
            with fail():
                renaming.result()

    def settled(old, new):
        """Check that all files are under exactly one name, and that UFS and namespace agree."""
        wait_until(lambda: sorted([count(f"{old}/"), count(f"{new}/")]) == [0, 60], "all files are under one name")
        there, gone = (old, new) if count(f"{old}/") else (new, old)
        list_entries = node.alluxio("fs", "ls", "-R", "-f", "/s3/").stdout
        assert [name for name in names if f"/s3/{there}/{name}" not in list_entries] == []
        assert f"/s3/{gone}" not in list_entries

    @contextlib.contextmanager
    def master_killed():
        node.master.kill()
        yield
        node.start_master()

    rename("a", "b", lambda: count("b/") > 0, master_killed)  # while copying
    settled("a", "b")
    rename("c", "d", lambda: count("c/") < 60, master_killed)  # while deleting
    settled("c", "d")
    rename("e", "f", lambda: count("e/") < 60, lambda: gateway.stopped("client.rgw"))
    settled("e", "f")


@pytest.mark.slow
def test_wrong_key_or_bucket_is_reported_without_leaking_the_secret(gateway, node):
    endpoint, key_id, secret = options(gateway)
    other = f"s3://{gateway.bucket()}"

    def refused(uri, *wrong):
        done = node.alluxio("fs", "mount", *[word for option in wrong for word in ("--option", option)],
                            "/wrong", uri, check=False)
        assert done.returncode != 0
        return done.stdout + done.stderr

    assert "the secret does not match the access key" in refused(other, endpoint, key_id,
                                                                 "s3a.secretKey=wrong")
    assert "does not know the access key" in refused(other, endpoint, "s3a.accessKeyId=x", secret)
    assert "there is no such bucket" in refused("s3://absent-bucket", endpoint, key_id, secret)
    output = node.alluxio("fs", "mount").stdout + node.alluxio("getConf").stdout
    for log in node.directory.rglob("*.log"):
        if log.parent.name != "raft":  # the journal's write-ahead log has the mount's options
            output += log.read_text(errors="replace")
    assert secret.partition("=")[2] not in output


@pytest.mark.slow
def test_mount_warns_of_an_empty_prefix_and_rejects_overlaps(gateway, node, bucket):
    given = [word for option in options(gateway) for word in ("--option", option)]
    other = gateway.bucket()
    gateway.s3("PUT", f"{other}/object", b"x")
    gateway.s3("PUT", f"{other}/made/", b"")

    def mount(path, uri):
        done = node.alluxio("fs", "mount", *given, path, uri, check=False)
        return done.returncode == 0, done.stdout + done.stderr

    for path, uri, mounts, message in [("/typo", f"s3://{other}/typo", True, "is it spelled right?"),
                                    ("/object", f"s3://{other}/object", False, "it is an object"),
                                    ("/again", f"s3a://{bucket}/d", False, "above, below or equal")]:
        done, text = mount(path, uri)
        assert done == mounts and message in text, text
    done, text = mount("/made", f"s3://{other}/made")
    assert done and "spelled" not in text, text
