"""Startup and restart of a master, with either metastore."""

import os
import shutil
import threading
import time

import grpc
import pytest

from conftest import DEADLINE_S, iterations, wait_until
from master_calls import ALREADY_EXISTS, NOT_FOUND, create, fails
from master_calls import node, root  # noqa: F401
from wire import Channel


def test_the_namespace_survives_a_restart(node, root):
    create(root, "/d/f", 0, xattr={"a": b"1"})
    root.fs("SetAttribute", path="/d", options={"pinned": True})
    before = root.list("/", recursive=True)
    root.close()
    assert node.master.stop() == 0
    node.start_master()
    channel = Channel(node.master_address)
    after = channel.list("/", recursive=True)
    assert [info.SerializeToString(deterministic=True) for info in after] == [
        info.SerializeToString(deterministic=True) for info in before]
    channel.close()


def test_every_acknowledged_create_survives_kill_9(node):
    acknowledged, stop = [], threading.Event()

    def load(thread):
        channel = Channel(node.master_address)
        for number in range(1000000):
            pending = [(f"/t{thread}/{number}-{i}", channel.call_future(
                "FileSystemMasterClientService", "CreateFile", path=f"/t{thread}/{number}-{i}",
                options={"recursive": True})) for i in range(16)]
            for path, future in pending:
                try:
                    future.result()
                except grpc.RpcError:
                    return
                acknowledged.append(path)
            if stop.is_set():
                return
    threads = [threading.Thread(target=load, args=(number,)) for number in range(2)]
    for thread in threads:
        thread.start()
    wait_until(lambda: len(acknowledged) > 2000, "creates are acknowledged")
    node.master.kill()
    for thread in threads:
        thread.join(DEADLINE_S)
    node.start_master()
    channel = Channel(node.master_address)
    there = {info.path for info in channel.list("/", recursive=True)}
    missing = [path for path in acknowledged if path not in there]
    assert missing == []
    channel.close()


def test_an_unformatted_journal_is_reported_in_one_line(make_node):
    node = make_node()
    daemon = node.start_master(wait=False)
    assert daemon.process.wait(DEADLINE_S) == 1
    last = daemon.text().strip().splitlines()[-1]
    assert "alluxio format" in last


def test_a_second_master_on_the_same_journal_is_refused(make_node):
    node = make_node()
    node.format_master()
    first = node.start_master()
    ports = ["-Dalluxio.master.rpc.port=0", "-Dalluxio.master.web.port=0"]
    second = node.start_master(*ports, wait=False)
    assert second.process.wait(DEADLINE_S) == 1
    assert first.running()
    first.stop()


def test_a_port_in_use_is_reported_in_one_line(make_node):
    node = make_node()
    node.format_master()
    first = node.start_master()
    second = node.start_master("-Dalluxio.master.journal.folder=/nonexistent",
                               f"-Dalluxio.master.metastore.dir={node.work}/other", wait=False)
    assert second.process.wait(DEADLINE_S) == 1
    last = second.text().strip().splitlines()[-1]
    assert str(node.rpc_port) in last and "in use" in last
    first.stop()


def test_a_missing_root_ufs_is_reported_in_one_line(make_node):
    node = make_node({"alluxio.master.mount.table.root.ufs": "/nonexistent/ufs"})
    node.format_master()
    daemon = node.start_master(wait=False)
    assert daemon.process.wait(DEADLINE_S) == 1
    assert "/nonexistent/ufs" in daemon.text().strip().splitlines()[-1]


def make_paths(node, prefix):
    channel = Channel(node.master_address)
    paths = {f"/{prefix}/d{i % 7}/f{i}" for i in range(iterations(300))}
    for path in sorted(paths):
        create(channel, path, recursive=True)
    channel.close()
    return paths


def listed(node):
    channel = Channel(node.master_address)
    paths = {info.path for info in channel.list("/", recursive=True) if not info.folder}
    channel.close()
    return paths


@pytest.mark.slow
def test_the_metastore_may_be_changed_between_two_starts(make_node):
    node = make_node({"alluxio.master.journal.checkpoint.period.entries": "100"})
    node.format_master()
    made = set()
    for number, metastore in enumerate(["ROCKS", "ROCKS", "HEAP", "ROCKS", "HEAP"]):
        node.properties["alluxio.master.metastore"] = metastore
        node.write_conf()
        node.start_master()
        assert listed(node) == made
        made |= make_paths(node, f"start{number}")
        node.master.kill()
    assert (node.work / "metastore" / "namespace" / "CURRENT").exists()


@pytest.mark.slow
@pytest.mark.parametrize("properties", [{}, {"alluxio.master.metastore.inode.cache.max.size": "0",
                                             "alluxio.master.metastore.rocks.inode.cache.size": "4096",
                                             "alluxio.master.metastore.rocks.edge.cache.size": "4096"}],
                         ids=["memory", "no-memory"])
def test_every_call_finds_inodes_that_are_only_on_disk(make_node, properties):
    node = make_node({"alluxio.master.metastore": "ROCKS", **properties})
    node.format_master()
    node.start_master()
    made = make_paths(node, "a")
    calls = [
        lambda channel: channel.status("/a/d3/f3"),
        lambda channel: fails(NOT_FOUND, channel.status, "/a/d3/f4"),
        lambda channel: fails(ALREADY_EXISTS, create, channel, "/a/d3/f3"),
        lambda channel: create(channel, "/a/d3/new"),
        lambda channel: channel.fs("Rename", path="/a/d3/new", dstPath="/a/d4/new"),
        lambda channel: channel.fs("Remove", path="/a/d4/new"),
        lambda channel: channel.fs("Remove", path="/a/d5", options={"recursive": True}),
        lambda channel: channel.fs("ListStatusPartial", path="/a/d6", options={"batchSize": 10}),
    ]
    for call in calls:
        node.master.stop()  # so that nothing is in memory
        node.start_master()
        channel = Channel(node.master_address)
        call(channel)
        channel.close()
    assert listed(node) == {path for path in made if not path.startswith("/a/d5/")}


@pytest.mark.slow
def test_a_lost_or_damaged_metastore_is_rebuilt_from_the_journal(make_node):
    node = make_node({"alluxio.master.metastore": "ROCKS",
                      "alluxio.master.journal.checkpoint.period.entries": "100"})
    node.format_master()
    node.start_master()
    made = make_paths(node, "a")
    folder = node.work / "metastore" / "namespace"
    node.master.kill()
    shutil.rmtree(folder.parent)
    node.start_master()
    assert listed(node) == made
    node.master.stop()
    for manifest in folder.glob("MANIFEST-*"):
        manifest.write_bytes(b"damaged" * 100)
    node.start_master()
    assert listed(node) == made


def test_a_master_serves_within_a_second_and_stays_small(make_node):
    took = []
    for _ in range(3):  # a busy machine may delay one start
        node = make_node()
        node.format_master()
        start = time.monotonic()
        node.start_master()
        took.append(time.monotonic() - start)
    assert min(took) < DEADLINE_S / 10
    with open(f"/proc/{node.master.pid}/status") as status:
        (resident,) = [line for line in status if line.startswith("VmRSS")]
    print("idle", resident)
    if "ALLUXD_SANITIZED" not in os.environ:
        assert int(resident.split()[1]) < 64 * 1024
