"""kill -9 of each process under load: nothing acknowledged is lost, no wrong byte is read, and no
call hangs. FAULT_SECONDS (default 10) sets the duration of the mixed load."""

import itertools
import os
import random
import subprocess
import threading
import time
from pathlib import Path

import pytest

from conftest import (cache_file_of, flip_bit, iterations, random_bytes, stop_process, wait_until,
                      worker_metric)
from load import ANSWER_S, RETRY_S, Load, expected, loaded, told
from mounts import Mount, mounted, needs_fuse

pytestmark = [needs_fuse, pytest.mark.slow(keep=1)]

SECONDS = float(os.environ.get("FAULT_SECONDS", "10"))


def index_is_written(node):
    return worker_metric(node, "IndexRecordsPending") == 0


@pytest.fixture
def node(make_node):
    node = make_node({
        "alluxio.user.rpc.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.block.read.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.file.writetype.default": "CACHE_THROUGH",
        "alluxio.worker.ramdisk.size": "1GB",
    })
    return node.start()


def kill_master(node, _mount, _loads):
    node.master.kill()
    time.sleep(1)
    node.start_master()


def kill_worker(node, _mount, _loads):
    node.worker.kill()
    time.sleep(1)
    node.start_worker()


def kill_mount(_node, mount, loads):
    mount.daemon.kill()
    for load in loads:
        load.mounted.clear()
    for load in loads:
        load.idle.wait(ANSWER_S)
    mount.start()
    for load in loads:
        load.idle.clear()
        load.mounted.set()


class InTurn:
    """Kills the worker, the mount and the master in rotation."""

    def __init__(self):
        self.next = itertools.cycle([kill_worker, kill_mount, kill_master])

    def __call__(self, node, mount, loads):
        next(self.next)(node, mount, loads)


@pytest.mark.slow(keep=4)
@pytest.mark.sanitized
@pytest.mark.parametrize("kill", [kill_master, kill_worker, kill_mount, InTurn()],
                         ids=["master", "worker", "mount", "in_turn"])
def test_nothing_acknowledged_is_lost(node, kill):
    mount = Mount(node).start()
    stop = threading.Event()
    loads = [Load(mount.point, n, stop) for n in range(4)]
    kills = 0
    try:
        for load in loads:
            load.start()
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            time.sleep(min(5, max(0.1, end - time.monotonic())))
            kill(node, mount, loads)
            kills += 1
        wait_until(lambda: sum(len(load.kept) for load in loads) > 10, "enough files are written")
    finally:
        stop.set()
        for load in loads:
            load.mounted.set()
            load.join(timeout=ANSWER_S + 30)
            if load.is_alive():
                mount.close()
                pytest.fail("a call into the mount did not come back")
    print(f"{kills} kills, {told(loads)}")
    try:
        for load in loads:
            load.check_end(node.ufs)
    finally:
        mount.close()


def test_cache_only_data_survives_worker_crashes_and_reconfiguration(make_node, tmp_path):
    """The tier directories are swapped, quotas drop below the usage, and the page size changes."""
    rng = random.Random(1)
    node = make_node({
        "alluxio.user.rpc.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.file.writetype.default": "MUST_CACHE",
        "alluxio.worker.tieredstore.levels": "2",
        "alluxio.worker.tieredstore.level1.alias": "HDD",
        "alluxio.worker.tieredstore.level1.dirs.path": f"{tmp_path}/one,{tmp_path}/two",
        "alluxio.worker.tieredstore.level1.dirs.quota": "500MB",
        "alluxio.worker.ramdisk.size": "16MB",
    }).start()
    with mounted(node) as mount:
        with loaded(mount, 2) as loads:
            for _ in range(max(2, int(SECONDS / 4))):
                time.sleep(1)
                node.worker.kill()
                first, *others = rng.sample([str(node.ram), f"{tmp_path}/one", f"{tmp_path}/two"], 3)
                node.properties.update({
                    "alluxio.worker.tieredstore.level0.dirs.path": first,
                    "alluxio.worker.tieredstore.level1.dirs.path": ",".join(others),
                    "alluxio.worker.ramdisk.size": rng.choice(["4MB", "16MB"]),
                    "alluxio.worker.page.store.page.size": rng.choice(["64KB", "4MB"]),
                })
                node.write_conf()
                node.start_worker()
            wait_until(lambda: sum(len(load.kept) for load in loads) > 10, "enough files are written")
        for load in loads:
            load.check_end(node.ufs, persisted=False)


def test_a_file_keeps_its_name_when_rewriting_it_fails(node):
    """open(2) truncates the file, as on any file system. The new data appears once the worker is
    back."""
    with mounted(node, properties=["alluxio.user.file.writetype.default=MUST_CACHE",
                                   "alluxio.user.rpc.retry.max.duration=2s"]) as mount:
        path = mount.point / "f"
        path.write_bytes(b"old")
        path.chmod(0o640)
        file = open(path, "wb", buffering=0)
        file.write(b"new")
        node.worker.kill()
        with pytest.raises(OSError, match="Input/output error"):
            file.close()
        node.start_worker()
        wait_until(lambda: path.read_bytes() == b"new", "the worker has committed the file")
        assert path.stat().st_mode & 0o777 == 0o640


def test_the_cache_is_warm_after_the_worker_died(node):
    mount = Mount(node).start()
    try:
        for i in range(20):
            (mount.point / f"f{i}").write_bytes(expected(f"f{i}"))
        wait_until(lambda: all("100%" in line for line in node.alluxio(
            "fs", "ls", "/").stdout.splitlines()), "all is cached")
        wait_until(lambda: index_is_written(node), "the block index is on disk")
        node.worker.kill()
        node.start_worker()
        for i in range(20):
            (node.ufs / f"f{i}").unlink()  # reads can now only be served from the cache
        for i in range(20):
            assert (mount.point / f"f{i}").read_bytes() == expected(f"f{i}")
    finally:
        mount.close()


def test_a_flipped_bit_on_the_disk_is_never_read(node):
    mount = Mount(node).start()
    try:
        data = random_bytes(random.Random(3), 3 << 20)
        (mount.point / "f").write_bytes(data)
        wait_until(lambda: (node.ufs / "f").exists(), "the file is persisted")
        wait_until(lambda: index_is_written(node), "the block index is on disk")
        mount.close()
        node.worker.stop()
        flipped = 0
        for path in node.ram.rglob("*"):
            if path.is_file() and path.stat().st_size >= len(data) and "rocksdb" not in str(path):
                with open(path, "r+b") as file:
                    file.seek((1 << 20) + 17)
                    byte = file.read(1)
                    file.seek((1 << 20) + 17)
                    file.write(bytes([byte[0] ^ 1]))
                flipped += 1
        assert flipped == 1
        node.start_worker()
        mount = Mount(node).start()
        assert (mount.point / "f").read_bytes() == data
    finally:
        mount.close()


def test_the_scrubber_finds_flipped_bits_in_the_cache(make_node):
    node = make_node({"alluxd.worker.scrub.period": "1s", "alluxio.master.worker.timeout": "2s",
                      "alluxio.master.lost.worker.file.detection.interval": "1s",
                      "alluxio.user.file.writetype.default": "MUST_CACHE"}).start()
    data = random_bytes(random.Random(3), (3 << 20) + 5)

    with mounted(node) as mount:
        (node.ufs / "stored").write_bytes(data)
        (mount.point / "only").write_bytes(data)
        with open(mount.point / "stored", "rb") as file:  # stays open throughout
            assert file.read() == data
            path = cache_file_of(node, "/stored")
            flip_bit(path, (3 << 20) + 4)
            wait_until(lambda: path.read_bytes() == data, "the block is reloaded from the UFS")
            file.seek(0)
            assert file.read() == data
        path = cache_file_of(node, "/only")
        flip_bit(path, 17)
        wait_until(lambda: "1 file is LOST" in node.alluxio("fsadmin", "doctor", check=False).stdout,
                   "the master reports the file as lost")
        with pytest.raises(OSError):
            (mount.point / "only").read_bytes()
        assert path.stat().st_size == len(data)
        node.worker.kill()
        node.start_worker()
        assert path.read_bytes()[18:] == data[18:]


@pytest.mark.slow
def test_a_full_tier_still_serves(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "16MB",
                      "alluxio.user.file.writetype.default": "CACHE_THROUGH"}).start()
    for i in range(iterations(40)):
        (node.ufs / f"f{i}").write_bytes(random_bytes(random.Random(i), 4 << 20))
    mount = Mount(node).start()
    try:
        for _ in range(2):
            for i in range(iterations(40)):
                assert (mount.point / f"f{i}").read_bytes() == random_bytes(random.Random(i), 4 << 20)
    finally:
        mount.close()


@pytest.mark.slow
def test_calls_time_out_while_the_master_is_unavailable(node):
    mount = Mount(node).start()
    try:
        (mount.point / "f").write_bytes(b"x")
        node.master.kill()
        start = time.monotonic()
        with pytest.raises(OSError):
            (mount.point / "g").write_bytes(b"y")
        assert time.monotonic() - start < ANSWER_S
        node.start_master()
        (mount.point / "g").write_bytes(b"y")
        assert (mount.point / "g").read_bytes() == b"y"
    finally:
        mount.close()


@pytest.mark.slow
def test_closing_an_empty_file_fails_if_it_cannot_be_persisted(node):
    with mounted(node) as mount:
        with open(mount.point / "before", "wb"):
            pass
        assert (mount.point / "before").read_bytes() == b""
        assert (node.ufs / "before").read_bytes() == b""  # as soon as it is closed
        file = os.open(mount.point / "f", os.O_WRONLY | os.O_CREAT)
        node.worker.kill()  # the worker would have created the file in the UFS
        with pytest.raises(OSError):
            os.close(file)
        node.start_worker()
        assert not (mount.point / "f").exists()
        assert (mount.point / "before").read_bytes() == b""


@pytest.mark.slow
def test_a_duplicated_or_inherited_descriptor_stays_writable(make_node):
    for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH", "MUST_CACHE"):
        node = make_node({"alluxio.user.file.writetype.default": write_type}).start()
        with mounted(node) as mount:
            folder = mount.point
            subprocess.run(["sh", "-c", "exec 3>a; exec >&3 3>&-; echo one; echo two; exec >&-"],
                           cwd=folder, check=True, timeout=60)
            assert (folder / "a").read_bytes() == b"one\ntwo\n"
            subprocess.run(["sh", "-c", "exec 3>b; echo one >&3; echo two >&3"], cwd=folder,
                           check=True, timeout=60)
            assert (folder / "b").read_bytes() == b"one\ntwo\n"
            with open(folder / "c", "wb") as file:
                child = subprocess.Popen(["sh", "-c", "read x; echo handed on"],
                                         stdin=subprocess.PIPE, stdout=file)
            child.communicate(b"\n", timeout=60)  # only now is anything written
            assert (folder / "c").read_bytes() == b"handed on\n"
            with open(folder / "c2", "wb") as file:
                file.write(b"by the parent\n")
                file.flush()
                child = subprocess.Popen(["sh", "-c", "read x; echo by the child"],
                                         stdin=subprocess.PIPE, stdout=file)
            child.communicate(b"\n", timeout=60)
            assert child.returncode == 0
            assert (folder / "c2").read_bytes() == b"by the parent\nby the child\n"
            (folder / "d").touch()
            os.utime(folder / "d", (1_000_000_000, 1_100_000_000))
            assert (folder / "d").stat().st_mtime == 1_100_000_000
            with open(folder / "e", "wb") as file:
                file.write(b"x")
                os.utime(file.fileno(), (1_000_000_000, 1_100_000_000))
            os.utime(folder / "e", (1_000_000_000, 1_200_000_000))  # while RELEASE is under way
            assert (folder / "e").stat().st_mtime == 1_200_000_000


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "ASYNC_THROUGH"])
def test_cache_only_data_survives_a_killed_worker(make_node, write_type):
    node = make_node({
        "alluxio.user.file.writetype.default": write_type,
        "alluxio.user.file.persistence.initial.wait.time": "1h",
        "alluxio.user.rpc.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.block.read.retry.max.duration": f"{RETRY_S}s",
        "alluxio.user.block.size.bytes.default": "1MB",
    }).start()
    with mounted(node) as mount:
        for i in range(5):
            name = f"f{i}"
            data = random_bytes(random.Random(name), [100, 4096, 1 << 20, (1 << 20) + 1, 3 << 20][i])
            (mount.point / name).write_bytes(data)
            node.worker.kill()  # at once, so that no deferred write can run
            node.start_worker()
            assert (mount.point / name).read_bytes() == data
    assert not any(node.ufs.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_renames_race_with_the_end_of_a_write(make_node, write_type):
    """The rename races with persisting the file, committing it and reporting its blocks."""
    node = make_node({"alluxio.user.file.writetype.default": write_type,
                      "alluxio.user.rpc.retry.max.duration": f"{RETRY_S}s",
                      "alluxio.worker.block.heartbeat.interval": "20ms"}).start()
    rng = random.Random(write_type)
    with mounted(node) as mount:
        for i in range(iterations(300)):
            path = mount.point / f"r{i}"
            path.write_bytes(f"content of {i} ".encode() * rng.choice([1, 10, 10000]))
            time.sleep(rng.random() * 0.04)  # the width of the race window
            path.rename(mount.point / f"r{i}x")
            (mount.point / f"r{i}x").rename(path)
        for folder in (mount.point, node.ufs):
            for i in range(iterations(300)):
                path = folder / f"r{i}"
                wait_until(path.exists, f"{path} exists")
                piece = f"content of {i} ".encode()
                data = path.read_bytes()
                assert data and data == piece * (len(data) // len(piece)), path
                assert len(data) // len(piece) in (1, 10, 10000), path
        wait_until(lambda: len(list(node.ufs.iterdir())) == iterations(300), "nothing else is left in the UFS")


def write_or_fail(file):
    try:
        file.write(b"content")
        file.close()
    except OSError:
        pass


def count_waiting(process):
    """Return the number of the process's threads that wait for a FUSE reply."""
    try:
        return sum(place.read_text(encoding="ascii") == "request_wait_answer"
                   for place in Path(f"/proc/{process.pid}/task").glob("*/wchan"))
    except (FileNotFoundError, ProcessLookupError):
        return 0  # a thread just exited; the caller retries


@pytest.mark.slow
def test_a_hung_ufs_does_not_block_other_writes(make_node):
    """The UFS is a stopped FUSE mount of another cluster."""
    other = make_node().start()
    node = make_node({"alluxio.worker.network.block.writer.threads.max": 2}).start()
    with mounted(other, options=["no_passthrough"]) as dead, \
            mounted(node, properties=["alluxio.user.file.writetype.default=THROUGH",
                                      "alluxio.user.rpc.retry.max.duration=10s"]) as through, \
            mounted(node, properties=["alluxio.user.file.writetype.default=MUST_CACHE"],
                    point="cached") as cached:
        node.alluxio("fs", "mount", "/dead", str(dead.point))
        writers = [threading.Thread(target=write_or_fail, args=(file,)) for file in
                   [open(through.point / "dead" / f"f{i}", "wb", buffering=0) for i in range(3)]]
        stop_process(dead.daemon.process)
        try:
            for writer in writers:
                writer.start()
            wait_until(lambda: count_waiting(node.worker) >= 2, "the worker's threads block on the UFS")
            subprocess.run(["cp", "/etc/passwd", cached.point / "f"], check=True, timeout=60)
        finally:
            dead.daemon.kill()
        for writer in writers:
            writer.join()
