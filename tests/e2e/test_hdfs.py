"""A real HDFS as the UFS, through WebHDFS and HttpFS."""

import json
import os
import random
import shutil
import subprocess
import threading

import pytest

from conftest import binaries, random_bytes, wait_until
from mounts import mounted, needs_fuse
from real_hdfs import AHEAD, Hdfs, build

pytestmark = [pytest.mark.slow,
              pytest.mark.xdist_group("hdfs"),
              pytest.mark.skipif(shutil.which("mvn") is None or shutil.which("javac") is None,
                                 reason="no Maven or no JDK: scripts/install-deps.sh java")]


@pytest.fixture(scope="module")
def hdfs():
    why = build()
    if why:
        pytest.skip(f"Maven cannot bring Hadoop: {why}")
    cluster = Hdfs()
    yield cluster
    cluster.close()


@pytest.fixture
def node(make_node, hdfs):
    """A node with an HDFS directory mounted at /hdfs, and a local root UFS."""
    hdfs.ask("DELETE", "/data", "op=DELETE&recursive=true")
    hdfs.ask("PUT", "/data", "op=MKDIRS")
    node = make_node().start()
    node.alluxio("fs", "mount", "--option", f"alluxio.underfs.hdfs.configuration={hdfs.site}", "/hdfs",
                 "hdfs://cluster/data")
    return node


def status(hdfs, path):
    return json.loads(hdfs.ask("GET", path, "op=GETFILESTATUS"))["FileStatus"]


def names(hdfs, path):
    listed = json.loads(hdfs.ask("GET", path, "op=LISTSTATUS"))["FileStatuses"]["FileStatus"]
    return sorted(each["pathSuffix"] for each in listed)


@pytest.mark.parametrize("kind", ["webhdfs", "httpfs"])
def test_hdfs_passes_the_ufs_suite(hdfs, kind):
    address = hdfs.httpfs if kind == "httpfs" else hdfs.webhdfs[0]
    hdfs.ask("PUT", f"/suite/{kind}", "op=MKDIRS")
    for _ in range(3):
        done = subprocess.run([*AHEAD, binaries().parent / "tests/ufs_test_ufs_suite", "--few",
                               f"{kind}://{address}/suite/{kind}"], stderr=subprocess.PIPE, text=True, check=False)
        print(done.stderr)
        # On a loaded machine the JVM may stall for 15 s. The UFS then correctly counts as
        # unavailable.
        if "no data transferred" not in done.stderr:
            break
    assert done.returncode == 0


@needs_fuse
def test_a_directory_is_changed_from_both_sides(hdfs, node):
    large = random_bytes(random.Random(1), 20_000_000)
    with mounted(node) as mount:
        data = mount.point / "hdfs"
        (data / "new/sub").mkdir(parents=True)
        (data / "new/empty").mkdir(mode=0o700)
        (data / "new/sub/large").write_bytes(large)
        (data / "new/small").write_text("small")
        os.chmod(data / "new/small", 0o640)
        os.utime(data / "new/small", (1500000000, 1500000000))
        os.chown(data / "new/small", 1234, 1234)
        (data / "new").rename(data / "moved")
        wait_until(lambda: names(hdfs, "/data") == ["moved"] and
                   names(hdfs, "/data/moved") == ["empty", "small", "sub"] and
                   names(hdfs, "/data/moved/sub") == ["large"], "everything is persisted under its final path")
        assert hdfs.ask("GET", "/data/moved/sub/large", "op=OPEN") == large
        assert status(hdfs, "/data/moved/empty")["permission"] == "700"
        small = status(hdfs, "/data/moved/small")
        assert (small["permission"], small["modificationTime"], small["owner"], small["group"]) == (
            "640", 1500000000000, "1234", "1234")
        # Out of band: replace a file with one of the same length, add one and remove one.
        hdfs.ask("PUT", "/data/moved/small", "op=CREATE&overwrite=true&data=true", b"SMALL")
        hdfs.ask("PUT", "/data/other/x", "op=CREATE&data=true", b"other")
        hdfs.ask("DELETE", "/data/moved/sub/large", "op=DELETE")
        node.alluxio("fs", "ls", "-R", "-f", "/hdfs")
        assert (data / "moved/small").read_text() == "SMALL"
        assert (data / "other/x").read_text() == "other"
        assert os.listdir(data / "moved/sub") == []
        (data / "other/x").unlink()
        shutil.rmtree(data / "moved")
        assert names(hdfs, "/data") == ["other"] and names(hdfs, "/data/other") == []


def test_each_write_type_persists_as_specified(hdfs, node, tmp_path):
    source = tmp_path / "source"
    source.write_bytes(random_bytes(random.Random(2), 9_000_000))
    for write_type in ("MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"):
        node.alluxio("fs", f"-Dalluxio.user.file.writetype.default={write_type}", "copyFromLocal", str(source),
                     f"/hdfs/{write_type}")
        if write_type == "ASYNC_THROUGH":
            wait_until(lambda: "ASYNC_THROUGH" in names(hdfs, "/data"), "the file is persisted")
        assert (write_type in names(hdfs, "/data")) == (write_type != "MUST_CACHE")
        node.alluxio("fs", "copyToLocal", f"/hdfs/{write_type}", str(tmp_path / write_type))
        assert (tmp_path / write_type).read_bytes() == source.read_bytes()


def test_mount_errors_name_the_cause(hdfs, node):
    def refused(uri, *options):
        done = node.alluxio("fs", "mount", *[word for option in options for word in ("--option", option)],
                            "/wrong", uri, check=False)
        assert done.returncode != 0
        return done.stdout + done.stderr

    site = f"alluxio.underfs.hdfs.configuration={hdfs.site}"
    assert "/absent" in refused("hdfs://cluster/absent", site)
    output = refused("hdfs://cluster/other")
    assert "no file of alluxio.underfs.hdfs.configuration knows the host" in output and "no address" in output
    assert "/none.xml" in refused("hdfs://cluster/other", "alluxio.underfs.hdfs.configuration=/none.xml")
    hdfs.ask("PUT", "/file", "op=CREATE&overwrite=true&data=true", b"")
    assert "is not a directory" in refused("hdfs://cluster/file", site)


def test_name_node_failover_is_transparent(hdfs, node, tmp_path):
    """Must be the last test: the NameNode is not restarted."""
    source = tmp_path / "source"
    source.write_bytes(random_bytes(random.Random(3), 100_000))
    done, over = [], threading.Event()

    def work():
        while not over.is_set():
            path = f"/hdfs/{len(done)}"
            node.alluxio("fs", "-Dalluxio.user.file.writetype.default=CACHE_THROUGH", "copyFromLocal", str(source),
                         path)
            done.append(path)

    worker = threading.Thread(target=work)
    worker.start()
    wait_until(lambda: len(done) > 3, "files are written")
    hdfs.order("stop 0")
    hdfs.order("activate 1")
    written = len(done)
    wait_until(lambda: len(done) > written + 3 or not worker.is_alive(), "files are written again")
    over.set()
    worker.join()
    assert len(done) > written + 3
    listed = node.alluxio("fs", "ls", "-f", "/hdfs").stdout.split()
    assert set(done) <= set(listed)
