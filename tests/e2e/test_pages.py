"""The web pages of masters and workers."""

import os
import shutil
import socket
import subprocess

import pytest

from browser import Browser
from conftest import free_ports, master_metric, wait_until, web_json
from mounts import mounted, needs_fuse


def test_the_web_ui_shows_a_reachable_ufs_that_rejects_writes(make_node):
    node = make_node().start()
    small_ufs = node.directory / "small"
    (node.directory / "large").write_bytes(b"x" * 200_000)
    small_ufs.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "small", small_ufs], check=False).returncode != 0:
        pytest.skip("nothing can be mounted here")

    def error():
        return web_json(node.web_port, "master/webui_mounttable")["mountPointInfos"][1]["error"] or ""

    def write(write_type):
        node.alluxio("fs", f"-Dalluxio.user.file.writetype.default={write_type}",
                     "-Dalluxd.user.ufs.retry.max.duration=0", "copyFromLocal", str(node.directory / "large"),
                     f"/small/{write_type}", check=False)

    try:
        node.alluxio("fs", "mount", "/small", str(small_ufs))
        assert error() == ""
        write("THROUGH")
        wait_until(lambda: "failed to write" in error(), "the failed write is shown")
        write("ASYNC_THROUGH")
        wait_until(lambda: "No space left" in error(), "the failed persist is shown")
        node.alluxio("fs", "rm", "/small/ASYNC_THROUGH")
        assert "files wait" not in error()
    finally:
        subprocess.run(["umount", "--lazy", small_ufs], check=True)


def test_browse_sums_a_directory_in_bounded_steps(node):
    (node.ufs / "set" / "sub").mkdir(parents=True)
    for name, size in (("a", 100), ("sub/b", 20), ("z", 3)):
        (node.ufs / "set" / name).write_bytes(b"x" * size)

    def usage(query=""):
        return web_json(node.web_port, f"master/webui_browse?path=/set&usage=1{query}")["usage"]

    assert usage()["unlisted"] and usage()["sizeBytes"] == 0  # nothing is loaded from the UFS
    node.alluxio("fs", "ls", "-R", "/set")
    node.alluxio("fs", "cat", "/set/a")
    wait_until(lambda: usage()["cachedBytes"] >= 100, "the file is cached")
    first = usage("&limit=2")
    rest = usage(f"&limit=2&after={first['next']}")
    assert (first["sizeBytes"], first["cachedBytes"], first["unlisted"]) == (100, 100, False)
    assert (rest["sizeBytes"], rest["next"], rest["unlisted"]) == (23, None, False)
    node.alluxio("fs", "chmod", "700", "/set/sub")
    assert (usage()["sizeBytes"], usage()["unlisted"]) == (103, True)


@needs_fuse
def test_the_clients_page_lists_mounts_and_their_load(node):
    def clients(program):
        return [each for each in web_json(node.web_port, "master/webui_clients")["clients"]
                if each["program"] == program]

    (node.ufs / "file").write_bytes(b"x" * 1000)
    with mounted(node, properties=["alluxio.user.metrics.heartbeat.interval=1s"]) as mount:
        wait_until(lambda: [each["mountPoint"] for each in clients("alluxio-fuse")] == [str(mount.point)],
                   "the idle mount is listed")
        # Long polls, heartbeats and the page's own requests are no file operations.
        operations, calls = (master_metric(node, name) for name in ("FileOperations", "TotalRpcs_count"))
        web_json(node.web_port, "master/webui_jobs")
        wait_until(lambda: master_metric(node, "TotalRpcs_count") > calls + 2, "the mount polls")
        assert master_metric(node, "FileOperations") == operations > 0

        (mount.point / "file").read_bytes()
        wait_until(lambda: clients("alluxio-fuse")[0]["bytesRead"] >= 1000, "the read is reported")
        listed, = clients("alluxio-fuse")
        assert listed.items() >= {"host": socket.gethostname(), "pid": str(mount.daemon.pid),
                                  "user": node.ufs.owner(), "exited": False}.items()
        assert listed["requests"] > 0 and f" {listed['version']}," in node.alluxio("--version").stdout
    node.alluxio("fs", "-Dalluxio.user.short.circuit.enabled=false", "cat", "/file")
    assert [(each["bytesRead"], each["exited"]) for each in clients("alluxio")] == [(1000, True)]


def test_clients_are_hidden_with_the_file_information(make_node):
    node = make_node({"alluxio.web.file.info.enabled": "false"}).start()
    with pytest.raises(OSError, match="403"):
        web_json(node.web_port, "master/webui_clients")


def test_the_log_level_is_served_on_the_job_service_ports(make_node):
    ports = dict(zip(("master", "worker"), free_ports(2)))
    make_node({f"alluxio.job.{role}.web.port": port for role, port in ports.items()}).start()
    for role, port in ports.items():
        assert web_json(port, f"job_{role}/logLevel?logName=alluxio")["logName"] == "alluxio"


RECORD_ERRORS = """window.errors = [];
addEventListener("error", (event) => errors.push(event.message));
addEventListener("unhandledrejection", (event) => errors.push(String(event.reason)));"""


@pytest.mark.skipif(shutil.which("chromium") is None, reason="no chromium")
@pytest.mark.slow
def test_a_browser_shows_each_page(make_node):
    node = make_node().start()
    (node.ufs / "folder").mkdir()
    (node.ufs / "folder" / "greeting").write_text("good morning")
    node.alluxio("fs", "cat", "/folder/greeting")
    common = {"configuration": "alluxio.master.hostname", "logs": "event=", "metrics": "Read from"}
    browser = Browser(node.directory / "browser")

    def shows(text):
        def has_text():
            assert not browser.evaluate("window.errors?.join()")
            return text in (browser.evaluate("document.querySelector('main')?.textContent") or "")
        wait_until(has_text, f"the page has {text}")

    try:
        for port, address, first, pages in (
                (node.web_port, "browse?path=/folder", "greeting",
                 {"overview": "Read from the cache", "browse?path=/folder/greeting": "good morning", "workers": "127.0.0.1",
                  "data": "greeting", "mounts": str(node.ufs), "jobs": "Jobs",
                  "clients": "connected", "masters": "leader", **common}),
                (node.worker_web_port, "config", "alluxio.worker.hostname",
                 {"overview": str(node.ram), "files": "/folder/greeting", **common})):
            browser.open(f"http://127.0.0.1:{port}/{address}", RECORD_ERRORS)  # Alluxio's URL
            shows(first)
            for page, text in pages.items():
                browser.evaluate(f"document.querySelector('main').replaceChildren(); location.hash = '#/{page}'")
                shows(text)
    finally:
        browser.close()
