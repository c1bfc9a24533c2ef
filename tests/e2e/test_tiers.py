"""A worker with a small first tier: oversized files, quota changes, pinning to a medium and
eviction policies."""

import json
import os

import pytest

from conftest import wait_until
from mounts import mounted

MIB = 1 << 20
TIERS = "alluxio.worker.tieredstore"


@pytest.fixture
def node(make_node, tmp_path):
    return make_node({f"{TIERS}.levels": "2", f"{TIERS}.level0.dirs.quota": "4MB", f"{TIERS}.level1.alias": "SSD",
                      f"{TIERS}.level1.dirs.path": tmp_path / "ssd", f"{TIERS}.level1.dirs.quota": "64MB",
                      "alluxio.conf.dynamic.update.enabled": "true",
                      "alluxio.master.replication.check.interval": "100ms",
                      "alluxio.user.file.writetype.default": "MUST_CACHE"}).start()


def is_on_medium(node, path, medium):
    return f"mediumType={medium}" in node.alluxio("fs", "stat", path).stdout


def test_a_file_is_larger_than_the_first_tier(node, tmp_path):
    data = os.urandom(9 * MIB)
    (tmp_path / "copied").write_bytes(data)
    node.alluxio("fs", "copyFromLocal", str(tmp_path / "copied"), "/copied")
    with mounted(node) as mount:
        (mount.point / "new").write_bytes(data)
        (mount.point / "again").write_bytes(b"old")
        with open(mount.point / "again", "r+b", buffering=0) as file:  # no passthrough
            for at in range(0, len(data), MIB):
                file.write(data[at:at + MIB])
        # no passthrough either, although the file is new
        with open(mount.point / "log", "ab", buffering=0) as file:
            for at in range(0, len(data), MIB):
                file.write(data[at:at + MIB])
        with open(mount.point / "new", "r+b", buffering=0) as file:  # copies the file
            file.write(data[:5])
    with mounted(node) as mount:
        for name in ("copied", "new", "again", "log"):
            assert (mount.point / name).read_bytes() == data
            assert is_on_medium(node, f"/{name}", "SSD")


def test_a_pinned_file_moves_to_its_medium(node, tmp_path):
    (tmp_path / "f").write_bytes(b"x")
    node.alluxio("fs", "copyFromLocal", str(tmp_path / "f"), "/f")
    assert is_on_medium(node, "/f", "MEM")
    node.alluxio("fs", "pin", "/f", "SSD")
    wait_until(lambda: is_on_medium(node, "/f", "SSD"), "the file on its medium")


def test_quota_changes_at_runtime_and_a_bad_one_does_not_block_startup(node):
    def has_capacity(mib):
        return str(mib * MIB) in node.alluxio("fs", "getCapacityBytes").stdout

    node.alluxio("fsadmin", "updateConf", f"{TIERS}.level0.dirs.quota=8MB")
    wait_until(lambda: has_capacity(72), "the new capacity")
    node.alluxio("fsadmin", "updateConf", f"{TIERS}.level0.dirs.quota=1000PB")
    wait_until(lambda: "event=quota_not_changed" in node.worker.text(), "the refusal")
    node.worker.stop()
    node.start_worker()
    wait_until(lambda: has_capacity(68), "the capacity of the site file")


@pytest.mark.slow
def test_the_policy_of_a_path_changes_while_the_cache_is_full(make_node):
    node = make_node({f"{TIERS}.level0.dirs.quota": "1MB",
                      "alluxio.worker.block.heartbeat.interval": "100ms"}).start()
    texts = [f"{number:03d}\n" * 4096 for number in range(128)]  # twice the cache size
    (node.ufs / "data").mkdir()
    for number, text in enumerate(texts):
        (node.ufs / "data" / f"{number:03d}").write_text(text)

    def read_and_report():
        assert node.alluxio("fs", "cat", "/data/*").stdout == "".join(texts)
        lines = node.alluxio("fsadmin", "report", "cache", "--json").stdout.splitlines()
        return {row["path"]: row for row in map(json.loads, lines)}

    for policy in ("s3fifo", "lrfu", "epoch"):
        node.alluxio("fsadmin", "pathConf", "add", "--property", f"alluxd.worker.cache.policy={policy}", "/data")
        wait_until(lambda: read_and_report().get("/data", {}).get("policyInForce") == policy, f"{policy} is in force")
    wait_until(lambda: all(read_and_report()["/data"][key] > 0 for key in ("hits", "expectedHits")),
               "hits are expected, and found")
