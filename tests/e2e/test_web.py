"""A web server's directory as a UFS."""

import errno
import os
import random
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from conftest import binaries, random_bytes, stop_process, wait_until, web_json
from mounts import mounted, needs_fuse


@contextmanager
def serving(directory):
    """Serve the directory over HTTP. Yield its URL and the server process."""
    program = Path(__file__).with_name("web_server.py")
    with subprocess.Popen([sys.executable, str(program), str(directory)], stdout=subprocess.PIPE,
                          text=True) as server:
        try:
            yield f"http://127.0.0.1:{int(server.stdout.readline())}", server
        finally:
            server.kill()


@pytest.mark.slow
def test_web_directory_passes_the_ufs_suite(tmp_path):
    with serving(tmp_path) as (url, _):
        subprocess.run([binaries().parent / "tests/ufs_test_ufs_suite", "--made-by", str(tmp_path), url],
                       check=True)


@pytest.mark.slow
@needs_fuse
def test_concurrent_reads_are_not_limited_by_the_thread_count(make_node):
    node = make_node().start()
    site = node.directory / "site"
    site.mkdir()
    names = [f"{number}.together-60" for number in range(60)]
    for name in names:
        (site / name).write_text(name)
    with serving(site) as (url, _), mounted(node) as mount, ThreadPoolExecutor(60) as readers:
        node.alluxio("fs", "mount", "/web", url)
        assert list(readers.map(lambda name: (mount.point / "web" / name).read_text(), names)) == names


def test_recursive_listing_is_parallel_and_tolerates_slow_directories(make_node):
    node = make_node().start()
    site = node.directory / "site"
    names = [f"{number}.together-6" for number in range(6)] + ["late.seconds-4"]
    for name in names:
        (site / name / "below").mkdir(parents=True)
        (site / name / "file").write_text(name)
    with serving(site) as (url, _):
        node.alluxio("fs", "mount", "/web", url)
        listing = node.alluxio("fs", "-Dalluxio.user.rpc.retry.max.duration=3s", "ls", "-R", "/web").stdout
    assert sorted(line.split()[-1] for line in listing.splitlines()) == sorted(
        f"/web/{name}{below}" for name in names for below in ("", "/below", "/file"))


@needs_fuse
def test_a_mounted_web_directory_is_read_cached_and_never_changed(make_node):
    node = make_node().start()
    site = node.directory / "site"
    (site / "a b").mkdir(parents=True)
    contents = {"a b/small%20.txt": b"small", "empty": b"",
                "large": random_bytes(random.Random(1), 9_000_000)}
    for name, content in contents.items():
        (site / name).write_bytes(content)
    with mounted(node, properties=["alluxio.user.rpc.retry.max.duration=500ms",
                                   "alluxd.fuse.ufs.retry.max.duration=500ms",
                                   "alluxio.user.block.read.retry.max.duration=500ms"]) as mount:
        web = mount.point / "web"
        with serving(site) as (url, _):
            node.alluxio("fs", "mount", "/web", url)
            for name, content in contents.items():
                assert (web / name).read_bytes() == content
            for change in (["mkdir", "/web/new"], ["rm", "/web/empty"],
                           ["copyFromLocal", str(site / "empty"), "/web/new"]):
                done = node.alluxio("fs", *change, check=False)
                assert done.returncode != 0 and "readonly" in done.stdout + done.stderr, done
            (site / "late").write_text("late")
            assert (web / "late").stat().st_size == 4
        # With the server down, cached files are still served. Others fail with EIO, not ENOENT.
        for name, content in contents.items():
            assert (web / name).read_bytes() == content
        with pytest.raises(OSError) as failure:
            (web / "late").read_bytes()
        assert failure.value.errno == errno.EIO


@pytest.mark.slow
def test_hung_ufs_does_not_block_requests_for_other_paths(make_node):
    node = make_node().start()
    site = node.directory / "site"
    site.mkdir()
    for name in ("cached", "late"):
        (site / name).write_text(name)
    (node.ufs / "local").write_text("local")
    (node.ufs / "closed").write_text("closed")
    (node.ufs / "closed").chmod(0o600)
    with serving(site) as (url, server):
        node.alluxio("fs", "mount", "--option", "alluxio.underfs.web.connnection.timeout=1s", "/web", url)
        assert node.alluxio("fs", "cat", "/web/cached").stdout == "cached"

        # The web UI shows the file and the health of its UFS.
        def listing():
            return web_json(node.web_port, "master/webui_browse?path=/web/cached")

        wait_until(lambda: listing()["fileBlocks"][0]["locations"] == ["127.0.0.1"], "the worker reports the block")
        assert listing()["fileData"] == "cached"
        # other users may stat it but not read it
        closed = web_json(node.web_port, "master/webui_browse?path=/closed")
        assert closed["currentDirectory"]["sizeBytes"] == 6 and closed["fileData"] is None
        assert "Permission denied" in closed["accessControlException"]
        assert web_json(node.web_port, "master/webui_browse?path=/local")["fileData"] == "local"
        assert [each["absolutePath"] for each in web_json(node.web_port, "master/webui_data")["fileInfos"]] == [
            "/web/cached"]
        assert [each["absolutePath"] for each in web_json(node.worker_web_port, "worker/webui_blockinfo")["fileInfos"]
                ] == ["/web/cached"]

        def errors():
            return [each["error"] for each in web_json(node.web_port, "master/webui_mounttable")["mountPointInfos"]]

        os.kill(server.pid, signal.SIGSTOP)
        # Start more requests than the master has threads for one UFS.
        waiting = [subprocess.Popen([str(binaries() / "alluxio"), "-C", str(node.conf), "fs",
                                     "-Dalluxio.user.rpc.retry.max.duration=500ms", "ls", "-f", f"/web/{i}"],
                                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) for i in range(40)]
        waited = False
        for command, answer in ((["ls", "/"], "/web"), (["ls", "-f", "/"], "/local"), (["cat", "/local"], "local"),
                                (["cat", "/web/cached"], "cached"), (["mount"], url)):
            assert answer in node.alluxio("fs", *command).stdout
            waited = waited or any(each.poll() is None for each in waiting)
        assert waited
        for each in waiting:
            assert each.communicate()[0] != "" and each.returncode != 0
        refused = node.alluxio("fs", "-Dalluxio.user.rpc.retry.max.duration=500ms", "ls", "-f", "/web", check=False)
        assert "1000 ms" in refused.stdout + refused.stderr  # the timeout
        wait_until(lambda: errors()[0] is None and errors()[1] is not None, "the page names the hung UFS")
        os.kill(server.pid, signal.SIGCONT)
        wait_until(lambda: node.alluxio("fs", "cat", "/web/late", check=False).stdout == "late", "the UFS is used again")
        wait_until(lambda: errors() == [None, None], "the page shows no errors")


def test_hung_server_does_not_block_shutdown(make_node):
    node = make_node().start()
    site = node.directory / "site"
    site.mkdir()
    (site / "file").write_text("content")
    with serving(site) as (url, server):
        node.alluxio("fs", "mount", "/web", url)
        node.alluxio("fs", "ls", "/web")
        stop_process(server)
        waiting = [subprocess.Popen([str(binaries() / "alluxio"), "-C", str(node.conf), "fs", *command],
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                   for command in (["cat", "/web/file"], ["ls", "-f", "/web"])]
        time.sleep(0.5)  # let them block on the server; the test also passes if they do not
        for daemon in (node.worker, node.master):  # the request timeout is a minute
            assert daemon.stop(30) == 0
        for client in waiting:
            client.kill()
            client.wait()
