"""The master alone over a local UFS: metadata sync, propagation of changes, and mounts."""

import os
import stat
import subprocess
import threading
import time

import grpc
import pytest

from conftest import DEADLINE_S, iterations, wait_until
from master_calls import (ALREADY_EXISTS, ALWAYS_SYNC, ASYNC_THROUGH, CACHE_THROUGH,
                          FAILED_PRECONDITION, INVALID_ARGUMENT, MUST_CACHE, NOT_FOUND,
                          PERMISSION_DENIED, UNAVAILABLE, UNKNOWN, common, create, fails, mode,
                          names, put)
from master_calls import alice, node, root  # noqa: F401
from wire import Channel


# --- The under file system ---

def test_ufs_metadata_is_loaded_on_demand(node, root):
    put(node, "/a/b/f", "hello")
    os.chmod(node.ufs / "a/b/f", 0o640)
    info = root.status("/a/b/f")
    assert (info.length, info.mode, info.completed, info.persisted) == (5, 0o640, True, True)
    assert info.persistenceState == "PERSISTED" and len(info.blockIds) == 1
    assert info.fileBlockInfos[0].blockInfo.length == 5
    assert info.inAlluxioPercentage == 0
    assert info.ufsFingerprint.startswith("TYPE:FILE UFS:local OWNER:")
    seen = int((node.ufs / "a/b/f").stat().st_mtime_ns // 1000000)
    assert info.lastModificationTimeMs == seen
    put(node, "/a/b/g")
    assert names(root.list("/a/b")) == ["f", "g"]
    assert names(root.list("/", recursive=True)) == ["a", "b", "f", "g"]


def test_a_listing_is_cached_until_a_metadata_sync(node, root):
    put(node, "/d/f")
    assert names(root.list("/d")) == ["f"]
    put(node, "/d/g")
    assert names(root.list("/d")) == ["f"]
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert names(root.list("/d", commonOptions=always)) == ["f", "g"]
    put(node, "/d/h")
    assert names(root.list("/d", loadMetadataType=2)) == ["f", "g", "h"]  # ALWAYS


def test_repeated_lookups_in_a_directory_load_the_siblings(node, root):
    for number in range(100):
        put(node, f"/d/{number:03d}")
    for number in range(50, 54):
        root.status(f"/d/{number:03d}")
    for number in range(100):  # served without accessing the UFS
        assert root.status(f"/d/{number:03d}", loadMetadataType=0).length == 1
    put(node, "/d/new")  # the directory does not count as listed yet
    assert len(root.list("/d")) == 101


def test_a_few_lookups_do_not_load_a_large_directory(node, root):
    for number in range(300):
        put(node, f"/d/{number:03d}")
    for number in range(7):
        root.status(f"/d/{number:03d}")
    fails(NOT_FOUND, root.status, "/d/200", loadMetadataType=0)


def test_a_new_ufs_path_is_found_on_its_first_lookup(node, root):
    put(node, "/d/f")
    assert names(root.list("/d")) == ["f"]
    put(node, "/d/g")
    assert root.status("/d/g").length == 1  # although the earlier listing lacks it
    assert names(root.list("/d")) == ["f", "g"]


def test_a_directory_found_by_a_sync_is_listed_completely(node, root):
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert root.list("/", commonOptions=always) == []
    for number in range(2500):  # several batches
        put(node, f"/many/{number:04d}")
    assert names(root.list("/", commonOptions=always)) == ["many"]
    for _ in range(2):
        first = root.fs("ListStatusPartial", path="/many",
                        options={"options": {"commonOptions": always}, "batchSize": 20})
        assert len(first.fileInfos) == 20 and first.fileCount == 2500
    put(node, "/other/x")
    assert names(root.list("/", commonOptions=always)) == ["many", "other"]
    assert names(root.list("/other")) == ["x"]


def test_load_type_never_does_not_access_the_ufs(node, root):
    put(node, "/f")
    fails(NOT_FOUND, root.status, "/f", loadMetadataType=0)
    assert root.list("/", loadMetadataType=0) == []
    assert root.status("/f", loadMetadataType=1).length == 1


def test_an_absent_path_is_cached_until_a_sync(node, root):
    put(node, "/d/f")
    fails(NOT_FOUND, root.status, "/d/late")
    put(node, "/d/late")
    fails(NOT_FOUND, root.status, "/d/late")
    assert root.status("/d/late", commonOptions=common(syncIntervalMs=ALWAYS_SYNC)).length == 1
    fails(NOT_FOUND, root.status, "/d/other")
    put(node, "/d/other")
    root.fs("NeedsSync", path="/d/other")
    assert root.status("/d/other").length == 1


def test_a_sync_detects_changes_in_the_ufs(node, root):
    always = common(syncIntervalMs=ALWAYS_SYNC)
    put(node, "/d/same", "one")
    put(node, "/d/gone")
    put(node, "/d/sub/f")
    first = {info.name: info for info in root.list("/d", recursive=True)}
    put(node, "/d/same", "two")  # the same length
    (node.ufs / "d/gone").unlink()
    second = {info.name: info for info in root.list("/d", commonOptions=always)}
    assert set(second) == {"same", "sub"}
    assert second["same"].fileId != first["same"].fileId  # new version, new blocks
    assert second["sub"].fileId == first["sub"].fileId
    os.chmod(node.ufs / "d/sub/f", 0o600)
    before = root.status("/d/sub/f")
    after = root.status("/d/sub/f", commonOptions=always)
    assert after.mode == 0o600 and after.fileId == before.fileId
    (node.ufs / "d/sub/f").unlink()
    fails(NOT_FOUND, root.status, "/d/sub/f", commonOptions=always)
    os.rmdir(node.ufs / "d/sub")
    put(node, "/d/sub", "a file now")
    assert not root.status("/d/sub", commonOptions=always).folder


def test_no_sync_happens_within_the_sync_interval(node, root):
    put(node, "/f", "one")
    long = common(syncIntervalMs=3600000)
    assert root.status("/f", commonOptions=long).length == 3
    put(node, "/f", "three")
    assert root.status("/f", commonOptions=long).length == 3
    assert root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC)).length == 5


def test_unpersisted_files_survive_a_sync(node, root):
    put(node, "/d/f")
    root.list("/d")
    create(root, "/d/mine", 0, writeType=MUST_CACHE)
    always = common(syncIntervalMs=ALWAYS_SYNC)
    assert names(root.list("/d", commonOptions=always)) == ["f", "mine"]
    assert root.status("/d/mine", commonOptions=always).persistenceState == "NOT_PERSISTED"


def test_create_does_not_shadow_an_unloaded_ufs_file(node, root):
    put(node, "/d/f", "precious")
    fails(ALREADY_EXISTS, create, root, "/d/f")
    fails(ALREADY_EXISTS, root.fs, "CreateDirectory", path="/d")


@pytest.mark.slow
def test_a_large_ufs_directory_is_listed_completely(node, root):
    directory = node.ufs / "big"
    directory.mkdir()
    for number in range(iterations(20000)):
        (directory / f"{number:05d}").touch()
    start = time.monotonic()
    infos = root.list("/big")
    print("listed 20,000 in", time.monotonic() - start)
    assert names(infos) == [f"{number:05d}" for number in range(iterations(20000))]
    assert root.status("/big").length == iterations(20000)


def test_concurrent_loads_create_one_set_of_inodes(node, root):
    for number in range(500):
        put(node, f"/c/{number}")
    results = []
    threads = [threading.Thread(target=lambda: results.append(
        {info.fileId for info in root.list("/c")})) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(DEADLINE_S)
    assert len(results) == 8 and all(result == results[0] for result in results)
    assert len(results[0]) == 500


def test_listing_an_unreadable_ufs_directory_fails(node, root):
    if os.geteuid() == 0:
        pytest.skip("root reads everything")
    put(node, "/d/f")
    os.chmod(node.ufs / "d", 0)
    try:
        fails(PERMISSION_DENIED, root.list, "/d")
    finally:
        os.chmod(node.ufs / "d", 0o755)
    assert names(root.list("/d")) == ["f"]


def test_special_files_are_left_out(node, root):
    os.mkfifo(node.ufs / "pipe")
    (node.ufs / "dangling").symlink_to("nowhere")
    put(node, "/f")
    assert names(root.list("/")) == ["f"]
    fails(NOT_FOUND, root.status, "/pipe")


STUCK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
/* Block on a path containing "stuck" while the gate file exists, and create STUCK_WAITS. */
static void wait_at_gate(const char *path)
{
    while (strstr(path, "stuck") != 0 && access(getenv("STUCK_GATE"), F_OK) == 0) {
        close(creat(getenv("STUCK_WAITS"), 0600));
        usleep(20000);
    }
}
int fstatat(int fd, const char *path, struct stat *out, int flags)
{
    static int (*real)(int, const char *, struct stat *, int);
    if (real == 0) real = dlsym(RTLD_NEXT, "fstatat");
    wait_at_gate(path);
    return real(fd, path, out, flags);
}
long syscall(long number, ...)
{
    static long (*real)(long, ...);
    long a[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) a[i] = va_arg(list, long);
    va_end(list);
    if (real == 0) real = dlsym(RTLD_NEXT, "syscall");
    if (number == SYS_openat2) wait_at_gate((const char *)a[1]);
    return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
"""


@pytest.fixture
def stuck_node(make_node, tmp_path):
    """A master whose accesses to UFS names containing `stuck` block while tmp_path/gate exists."""
    if "ALLUXD_SANITIZED" in os.environ:
        pytest.skip("a sanitizer must be loaded first")
    (tmp_path / "stuck.c").write_text(STUCK)
    subprocess.run(["cc", "-shared", "-fPIC", "-w", "-o", tmp_path / "stuck.so",
                    tmp_path / "stuck.c", "-ldl"], check=True)
    (tmp_path / "gate").touch()
    node = make_node()
    node.format_master()
    node.start_master(environment={**os.environ, "LD_PRELOAD": str(tmp_path / "stuck.so"),
                                   "STUCK_GATE": str(tmp_path / "gate"),
                                   "STUCK_WAITS": str(tmp_path / "waits")})
    node.gate = tmp_path / "gate"
    node.waits = tmp_path / "waits"
    return node


def test_a_hung_ufs_does_not_block_other_requests(stuck_node, tmp_path):
    node = stuck_node
    channel = Channel(node.master_address)
    directory = tmp_path / "slow"
    directory.mkdir()
    (directory / "known").touch()
    channel.fs("Mount", alluxioPath="/slow", ufsPath=str(directory))
    channel.status("/slow/known")
    for number in range(100):
        (directory / f"stuck{number}").touch()
    waiting = [channel.call_future("FileSystemMasterClientService", "GetStatus",
                                   path=f"/slow/stuck{number}", timeout=DEADLINE_S)
               for number in range(100)]
    put(node, "/other")
    assert channel.status("/other").length == 1  # another mount
    create(channel, "/new/f", 0)
    assert names(channel.list("/new")) == ["f"]
    assert channel.status("/slow/known").name == "known"  # served from memory
    assert channel.fs("GetMountTable").mountPoints["/"].ufsCapacityBytes > 0
    assert not any(call.done() for call in waiting)
    node.gate.unlink()
    for number, call in enumerate(waiting):
        assert call.result().fileInfo.name == f"stuck{number}"
    channel.close()


@pytest.mark.slow
def test_a_hung_ufs_does_not_block_shutdown(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    create(channel, "/f", 0)
    put(node, "/stuck")
    waiting = channel.call_future("FileSystemMasterClientService", "GetStatus", path="/stuck")
    create(channel, "/g", 0)
    assert node.master.stop() in (0, 1)
    fails(UNAVAILABLE, waiting.result)
    channel.close()
    node.gate.unlink()
    node.start_master()
    channel = Channel(node.master_address)
    assert names(channel.list("/")) == ["f", "g", "stuck"]
    channel.close()


def test_concurrent_renames_to_one_name_lose_no_file(stuck_node):
    """The first rename is blocked in the UFS when the second one arrives."""
    node = stuck_node
    channel = Channel(node.master_address)
    for name in ("x", "y", "other"):
        put(node, f"/{name}", name)
        channel.status(f"/{name}")

    def rename(name, to):
        return channel.call_future("FileSystemMasterClientService", "Rename", path=f"/{name}",
                                   dstPath=to)
    node.gate.unlink()
    channel.list("/")  # so that the master does not look up the new name in the UFS
    node.gate.touch()
    moves = [rename("x", "/stuck")]
    wait_until(lambda: not (node.ufs / "x").exists(), "the first is renamed in the UFS")
    moves.append(rename("y", "/stuck"))
    rename("other", "/another").result()  # gives the second rename time to start
    node.gate.unlink()
    moves[0].result()
    fails(ALREADY_EXISTS, moves[1].result)
    assert (node.ufs / "stuck").read_text() == "x" and (node.ufs / "y").read_text() == "y"
    channel.close()


def test_a_refused_rename_leaves_both_directories_in_the_ufs(stuck_node):
    """A file is created in the empty target after the UFS has already replaced that directory."""
    node = stuck_node
    channel = Channel(node.master_address)
    node.gate.unlink()
    put(node, "/d/f", "text")
    (node.ufs / "stuck").mkdir(mode=0o750)
    channel.list("/", recursive=True)
    node.gate.touch()
    move = channel.call_future("PosixService", "RenameReplace", path="/d", dst_path="/stuck")
    wait_until(lambda: not (node.ufs / "d").exists(), "the directory is renamed in the UFS")
    create(channel, "/stuck/x", 0)
    node.gate.unlink()
    fails(FAILED_PRECONDITION, move.result)
    found = channel.list("/", recursive=True, commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert [info.path for info in found] == ["/d", "/d/f", "/stuck", "/stuck/x"]
    assert (node.ufs / "d/f").read_text() == "text"
    assert (node.ufs / "stuck").stat().st_mode & 0o7777 == 0o750
    channel.close()


def test_a_rename_cancelled_while_waiting_blocks_nothing(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    for name in ("x", "y"):
        put(node, f"/{name}", name)
    node.gate.unlink()
    channel.list("/")  # so that the master does not look up the new name in the UFS
    node.gate.touch()
    moves = [channel.call_future("FileSystemMasterClientService", "Rename", path="/x",
                                 dstPath="/stuck")]
    wait_until(lambda: not (node.ufs / "x").exists(), "the first is renamed in the UFS")
    moves.append(channel.call_future("FileSystemMasterClientService", "Rename", path="/y",
                                     dstPath="/stuck"))
    channel.status("/y")  # the second rename has arrived
    moves[1].cancel()
    channel.fs("Remove", path="/y")
    assert not (node.ufs / "y").exists() and not moves[0].done()
    node.gate.unlink()
    moves[0].result()
    assert (node.ufs / "stuck").read_text() == "x"
    channel.close()


def test_a_file_written_through_while_its_directory_is_listed_stays(stuck_node):
    node = stuck_node
    channel = Channel(node.master_address)
    node.gate.unlink()
    put(node, "/d/stuck")
    channel.list("/d")
    info = create(channel, "/d/f", writeType=CACHE_THROUGH)
    node.gate.touch()
    listing = threading.Thread(target=channel.list, args=("/d",),
                               kwargs={"commonOptions": common(syncIntervalMs=ALWAYS_SYNC)})
    listing.start()
    wait_until(node.waits.exists, "the directory is being listed")
    put(node, "/d/f")
    channel.fs("CompleteFile", path="/d/f", options={"ufsLength": 1})
    node.gate.unlink()
    listing.join()
    assert channel.status("/d/f").fileId == info.fileId
    channel.close()


def test_a_mount_option_that_is_too_long_is_refused(root, tmp_path):
    where = {"alluxioPath": "/m", "ufsPath": str(tmp_path)}
    fails(UNKNOWN, root.fs, "Mount", **where, options={"properties": {"k": "v" * 65537}})
    fails(UNKNOWN, root.fs, "Mount", **where,
          options={"properties": {f"k{number}": "" for number in range(10001)}})
    root.fs("Mount", **where, options={"properties": {"k": "v" * 65536}})
    fails(INVALID_ARGUMENT, root.fs, "UpdateMount", alluxioPath="/m",
          options={"properties": {"k" * 65537: "v"}})


# --- Propagation to the UFS ---

def test_write_through_directories_are_created_in_the_ufs(node, root):
    root.fs("CreateDirectory", path="/a/b", options={
        "recursive": True, "writeType": CACHE_THROUGH, "mode": mode(0o750)})
    made = (node.ufs / "a/b").stat()
    assert stat.S_ISDIR(made.st_mode) and stat.S_IMODE(made.st_mode) == 0o750
    assert root.status("/a/b").persisted and root.status("/a").persisted
    root.fs("CreateDirectory", path="/plain", options={"writeType": MUST_CACHE})
    assert not (node.ufs / "plain").exists()


def test_a_file_written_through_is_persisted_with_its_ancestors(node, root):
    root.fs("CreateDirectory", path="/n")  # not persisted yet
    info = create(root, "/n/f", writeType=CACHE_THROUGH)
    assert info.persisted and info.persistenceState == "PERSISTED"
    put(node, "/n/f", "written")  # simulates the worker
    root.fs("CompleteFile", path="/n/f", options={"ufsLength": 7})
    info = root.status("/n/f")
    assert info.completed and info.length == 7 and len(info.blockIds) == 1
    assert "CONTENT_HASH:" in info.ufsFingerprint
    assert root.status("/n").persisted
    same = root.status("/n/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert same.fileId == info.fileId


def test_an_overwrite_that_is_refused_leaves_the_old_file(node, root):
    put(node, "/f", "old")
    root.status("/f")
    fails(INVALID_ARGUMENT, create, root, "/f", overwrite=True, writeType=ASYNC_THROUGH,
          xattr={"user.x": bytes(65537)})
    assert (node.ufs / "f").read_text() == "old" and root.status("/f").length == 3


def test_delete_propagates_to_the_ufs(node, root):
    put(node, "/d/f")
    put(node, "/d/e/g")
    root.list("/d", recursive=True)
    root.fs("Remove", path="/d/f")
    assert not (node.ufs / "d/f").exists()
    root.fs("Remove", path="/d", options={"recursive": True})
    assert not (node.ufs / "d").exists()
    fails(NOT_FOUND, root.status, "/d")


def test_delete_in_alluxio_only_leaves_the_ufs(node, root):
    put(node, "/f")
    root.status("/f")
    root.fs("Remove", path="/f", options={"alluxioOnly": True})
    assert (node.ufs / "f").exists()
    assert root.status("/f").length == 1  # loaded again from the UFS


def test_unknown_content_in_the_ufs_is_not_deleted_unchecked(node, root):
    put(node, "/d/f")
    root.list("/d")
    put(node, "/d/unknown", "precious")
    message = fails(FAILED_PRECONDITION, root.fs, "Remove", path="/d",
                    options={"recursive": True})
    assert "UFS dir not in sync" in message
    assert (node.ufs / "d/f").exists() and names(root.list("/d")) == ["f"]
    root.fs("Remove", path="/d", options={"recursive": True, "unchecked": True})
    assert not (node.ufs / "d").exists()


def test_recursive_changes_include_unloaded_paths(node, root):
    for folder in ("removed", "changed"):
        put(node, f"/{folder}/a/b/f")
    root.fs("Remove", path="/removed", options={"recursive": True})
    assert not (node.ufs / "removed").exists()
    root.fs("SetAttribute", path="/changed", options={"mode": mode(0o700), "recursive": True})
    assert {info.mode for info in root.list("/changed", recursive=True)} == {0o700}


def test_a_denied_recursive_change_does_not_load_the_tree(node, root, alice):
    put(node, "/d/a/f")
    for call, options in (("Remove", {}), ("SetAttribute", {"mode": mode(0o700)})):
        fails(PERMISSION_DENIED, alice.fs, call, path="/d", options={"recursive": True, **options})
    assert names(root.list("/d", loadMetadataType="NEVER")) == []


def test_a_directory_with_unloaded_children_is_not_empty(node, root):
    put(node, "/d/f")
    fails(FAILED_PRECONDITION, root.fs, "Remove", path="/d")
    assert (node.ufs / "d/f").exists()


def test_rename_propagates_to_the_ufs(node, root):
    put(node, "/d/f", "text")
    before = root.status("/d/f")
    root.fs("CreateDirectory", path="/n")  # not persisted: the rename creates it in the UFS
    root.fs("Rename", path="/d/f", dstPath="/n/g")
    assert (node.ufs / "n/g").read_text() == "text" and not (node.ufs / "d/f").exists()
    after = root.status("/n/g", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId and after.persisted
    root.list("/d")
    root.fs("Rename", path="/d", dstPath="/moved")
    assert (node.ufs / "moved").is_dir() and not (node.ufs / "d").exists()


def test_a_conditional_replace_requires_the_expected_file_id(root):
    def put_in_place(existing_id):
        root.call("PosixService", "RenameReplace", path="/new", dst_path="/f", existing_id=existing_id)
    create(root, "/new", 0)
    fails(grpc.StatusCode.ABORTED, put_in_place, 1)  # the target does not exist
    assert names(root.list("/")) == ["new"]
    create(root, "/f", 0)
    fails(grpc.StatusCode.ABORTED, put_in_place, 1)
    assert names(root.list("/")) == ["f", "new"]
    put_in_place(root.status("/f").fileId)
    assert names(root.list("/")) == ["f"]


def test_a_replace_in_the_ufs_is_serialized_with_namespace_only_changes(node, root):
    """A replace in the UFS cannot be undone, so its journal entry would override the other
    change."""
    for number in range(30):
        path, stored, cached = (f"/{name}{number}" for name in "fsc")
        put(node, stored, "text")
        for each in (path, cached):
            create(root, each, 0, writeType=MUST_CACHE)
        existing_id = root.status(path).fileId
        root.status(stored)
        first = root.call_future("PosixService", "RenameReplace", path=stored, dst_path=path, existing_id=existing_id)
        if number % 2:
            other = root.call_future("PosixService", "RenameReplace", path=cached, dst_path=path,
                                     existing_id=existing_id)
        else:
            other = root.call_future("FileSystemMasterClientService", "Remove", path=path)
        codes = first.code(), other.code()
        assert set(codes) <= {grpc.StatusCode.OK, grpc.StatusCode.ABORTED}, codes
        assert (node.ufs / path[1:]).exists() == (number % 2 == 1 and codes[0] == grpc.StatusCode.OK)


@pytest.mark.slow
def test_concurrent_changes_and_syncs_lose_nothing(node, root):
    """Files are renamed and removed while other clients continuously sync the same directories."""
    always = common(syncIntervalMs=ALWAYS_SYNC)
    workers, rounds = 4, 60
    for worker in range(workers):
        for directory in "ab":
            put(node, f"/{directory}{worker}/keep")
        for number in range(rounds):
            put(node, f"/a{worker}/{number}")
    root.list("/", recursive=True)
    stop, problems = threading.Event(), []

    def change(worker):
        channel = Channel(node.master_address)
        try:
            for number in range(rounds):
                channel.fs("Rename", path=f"/a{worker}/{number}", dstPath=f"/b{worker}/{number}")
                if number % 3 == 0:
                    channel.fs("Remove", path=f"/b{worker}/{number}")
                channel.fs("CreateDirectory", path=f"/b{worker}/d{number}",
                           options={"writeType": CACHE_THROUGH})
        except grpc.RpcError as error:
            problems.append(error)
        channel.close()

    def sync():
        channel = Channel(node.master_address)
        while not stop.is_set():
            try:
                channel.list("/", recursive=True, commonOptions=always)
            except grpc.RpcError as error:
                if error.code() != UNAVAILABLE:  # the tree changes faster than it can be synced
                    problems.append(error)
                    break
        channel.close()
    changers = [threading.Thread(target=change, args=(worker,)) for worker in range(workers)]
    syncers = [threading.Thread(target=sync) for _ in range(3)]
    for thread in changers + syncers:
        thread.start()
    for thread in changers:
        thread.join(DEADLINE_S)
    stop.set()
    for thread in syncers:
        thread.join(DEADLINE_S)
    assert problems == []
    expected = {str(path)[len(str(node.ufs)):] for path in node.ufs.rglob("*")}
    assert {info.path for info in root.list("/", recursive=True)} == expected
    for worker in range(workers):
        kept = {str(number) for number in range(rounds) if number % 3}
        assert {info.name for info in root.list(f"/b{worker}")} == (
            kept | {"keep"} | {f"d{number}" for number in range(rounds)})
        assert names(root.list(f"/a{worker}")) == ["keep"]


def test_a_replaced_persisted_file_stays_in_the_ufs_until_the_new_one_is_deleted(node, root):
    put(node, "/old", "old")
    root.status("/old")
    create(root, "/new", 0, writeType=MUST_CACHE)
    root.call("PosixService", "RenameReplace", path="/new", dst_path="/old")
    create(root, "/old", 0, writeType=MUST_CACHE, overwrite=True)
    assert (node.ufs / "old").read_text() == "old"
    info = root.status("/old", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert info.persistenceState == "NOT_PERSISTED" and info.length == 0
    root.fs("Remove", path="/old")
    assert not (node.ufs / "old").exists()


def test_mode_and_times_propagate_to_the_ufs(node, root):
    put(node, "/f")
    before = root.status("/f")
    root.fs("SetAttribute", path="/f", options={"mode": mode(0o600)})
    assert stat.S_IMODE((node.ufs / "f").stat().st_mode) == 0o600
    after = root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId and after.mode == 0o600
    root.call("PosixService", "SetTimes", path="/f", modification_time_ms=1234567890123)
    assert (node.ufs / "f").stat().st_mtime_ns // 1000000 == 1234567890123
    after = root.status("/f", commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert after.fileId == before.fileId


def test_consistency_is_checked(node, root):
    for name in "abc":
        put(node, f"/d/{name}", "text")
    root.list("/d", recursive=True)
    assert list(root.fs("CheckConsistency", path="/d").inconsistentPaths) == []
    put(node, "/d/a", "another text")
    (node.ufs / "d/b").unlink()
    found = root.fs("CheckConsistency", path="/d").inconsistentPaths
    assert sorted(found) == ["/d/a", "/d/b"]


# --- Mounts ---

def test_mounts_nest_are_shown_and_unmounted(node, root, alice, tmp_path):
    (tmp_path / "data").mkdir()
    (tmp_path / "data/f").write_text("mounted")
    root.fs("CreateDirectory", path="/mnt")
    root.fs("Mount", alluxioPath="/mnt/a", ufsPath=f"file://{tmp_path}/data/",
            options={"properties": {"aws.secretKey": "secret"}})
    info = root.status("/mnt/a")
    assert info.mountPoint and info.folder and info.mountId != 1
    inside = root.status("/mnt/a/f")
    assert inside.length == 7 and inside.mountId == info.mountId
    assert inside.ufsPath.endswith(f"{tmp_path}/data/f")
    assert names(root.list("/mnt", recursive=True)) == ["a", "f"]
    table = root.fs("GetMountTable").mountPoints
    assert set(table) == {"/", "/mnt/a"}
    assert table["/mnt/a"].ufsType == "local" and table["/mnt/a"].ufsCapacityBytes > 0
    assert table["/mnt/a"].properties["aws.secretKey"] == "******"
    ufs = root.call("FileSystemMasterWorkerService", "GetUfsInfo", mountId=info.mountId).ufsInfo
    assert ufs.properties.properties["aws.secretKey"] == "secret"
    fails(PERMISSION_DENIED, alice.call, "FileSystemMasterWorkerService", "GetUfsInfo", mountId=info.mountId)
    assert not root.call("FileSystemMasterWorkerService", "GetUfsInfo",
                         mountId=4711).ufsInfo.HasField("uri")
    assert root.fs("ReverseResolve",
                   ufsUri=f"file://{tmp_path}/data/f").alluxioPath == "/mnt/a/f"
    for path in ("/mnt", "/mnt/a"):
        fails(PERMISSION_DENIED, root.fs, "Remove", path=path, options={"recursive": True})
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/mnt", dstPath="/other")
    fails(INVALID_ARGUMENT, root.fs, "Rename", path="/mnt/a/f", dstPath="/mnt/f")
    fails(INVALID_ARGUMENT, root.fs, "Unmount", alluxioPath="/mnt")
    fails(INVALID_ARGUMENT, root.fs, "Unmount", alluxioPath="/")
    root.fs("Unmount", alluxioPath="/mnt/a")
    fails(NOT_FOUND, root.status, "/mnt/a")
    assert (tmp_path / "data/f").exists()


def test_an_invalid_mount_is_refused(node, root, tmp_path):
    root.fs("CreateDirectory", path="/there")
    for path, ufs in (("/there", tmp_path), ("/no/parent", tmp_path),
                      ("/m", tmp_path / "absent"), ("/m", node.ufs), ("/m", node.ufs / "below"),
                      ("/m", "nosuch://host/x"), ("/m", "")):
        message = fails(UNKNOWN, root.fs, "Mount", alluxioPath=path, ufsPath=str(ufs))
        assert path in message
    assert set(root.fs("GetMountTable", checkUfs=False).mountPoints) == {"/"}


def test_a_read_only_mount_refuses_changes(node, root, tmp_path):
    (tmp_path / "f").write_text("x")
    root.fs("Mount", alluxioPath="/ro", ufsPath=str(tmp_path), options={"readOnly": True})
    assert root.status("/ro/f").length == 1
    for name, fields in (("CreateFile", {"path": "/ro/new"}),
                         ("CreateDirectory", {"path": "/ro/new"}),
                         ("Remove", {"path": "/ro/f"}),
                         ("Rename", {"path": "/ro/f", "dstPath": "/ro/g"}),
                         ("SetAttribute", {"path": "/ro/f", "options": {"mode": mode(0o600)}})):
        assert "readonly" in fails(PERMISSION_DENIED, root.fs, name, **fields)
    root.fs("UpdateMount", alluxioPath="/ro", options={"readOnly": False})
    root.fs("Remove", path="/ro/f")
    assert not (tmp_path / "f").exists()


def test_the_ufs_mode_restricts_access(node, root):
    put(node, "/f")
    root.status("/f")
    no_access, read_only, read_write = 1, 2, 3
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": read_only})
    fails(FAILED_PRECONDITION, root.fs, "Remove", path="/f")
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": no_access})
    fails(FAILED_PRECONDITION, root.status, "/f",
          commonOptions=common(syncIntervalMs=ALWAYS_SYNC))
    assert root.status("/f").length == 1  # from memory
    root.fs("UpdateUfsMode", ufsPath=str(node.ufs), options={"ufsMode": read_write})
    root.fs("Remove", path="/f")
    fails(INVALID_ARGUMENT, root.fs, "UpdateUfsMode", ufsPath="/not/mounted",
          options={"ufsMode": read_only})
