"""What other users on a worker's host can access in its cache."""

import grp
import os
import queue
import subprocess
import threading
import time

import grpc
import pytest

from conftest import DEADLINE_S, binaries, cache_file_of, flip_bit, wait_until, worker_metric
from mounts import mounted, needs_fuse
from netns import LOOPBACK, Host
from wire import Channel, block_worker_pb2

pytestmark = [pytest.mark.slow(keep=1),
              pytest.mark.skipif(os.geteuid() != 0, reason="becomes other users")]

NOBODY = 65534
DATA = b"some bytes\n" * 1000


@pytest.fixture
def start_node(make_node):
    def start(**properties):
        node = make_node(properties)
        os.chmod(node.directory, 0o755)
        for name, mode in (("open", 0o644), ("closed", 0o600)):
            (node.ufs / name).write_bytes(DATA)
            os.chmod(node.ufs / name, mode)
        node.start()
        assert node.alluxio("fs", "cat", "/open").stdout == DATA.decode()
        assert node.alluxio("fs", "cat", "/closed").stdout == DATA.decode()
        return node
    return start


def as_nobody(*command, groups=()):
    # Not subprocess's user=: that calls fork(2), which hangs in Debian 13's gRPC library.
    switch = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}",
              "--groups=" + ",".join(map(str, groups)) if groups else "--clear-groups"]
    return subprocess.run([*switch, *map(str, command)], capture_output=True, text=True,
                          timeout=DEADLINE_S, check=False)


def cat(node, name, groups=()):
    return as_nobody(binaries() / "alluxio", "-C", node.conf, "fs", "cat", name, groups=groups)


def handle_socket(node):
    return node.work / "run" / f"worker-{node.worker_port}.lease"


def test_other_users_read_only_permitted_files_and_only_by_rpc(start_node):
    node = start_node()
    handles = worker_metric(node, "LeasesOpened")
    assert handles > 0  # root's cache handles
    found = as_nobody("find", node.ram, "-type", "f")
    assert found.stdout == "" and "Permission denied" in found.stderr
    done = as_nobody("/usr/bin/python3", "-c", "import socket, sys\n"
                     "socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET).connect(sys.argv[1])",
                     handle_socket(node))
    assert "PermissionError" in done.stderr, done
    done = cat(node, "/open")
    assert (done.returncode, done.stdout, done.stderr) == (0, DATA.decode(), "")
    done = cat(node, "/closed")
    assert done.returncode != 0 and "Permission denied: user=nobody" in done.stdout
    assert DATA.decode() not in done.stdout
    assert worker_metric(node, "LeasesOpened") == handles


@pytest.fixture
def connect(request):
    """Open raw channels to the master and the worker, which bypass the checks in our clients."""
    def channels(node, user):
        pair = [Channel(node.master_address, user),
                Channel(f"{node.host.address}:{node.worker_port}", user)]
        for channel in pair:
            request.addfinalizer(channel.close)
        return pair
    return channels


def block_of(master, path):
    return master.status(path).blockIds[0]


def first_reply(worker, method, *messages):
    """Send the messages, keep the stream open until the first reply arrives, and return that."""
    done = threading.Event()

    def requests():
        yield from messages
        done.wait(DEADLINE_S)

    answers = worker.bidi("BlockWorker", method, requests())
    try:
        return next(answers)
    finally:
        done.set()


def read_block(worker, block, **ufs):
    return first_reply(worker, "ReadBlock", block_worker_pb2.ReadRequest(
        block_id=block, offset=0, length=len(DATA), open_ufs_block_options=ufs)).chunk.data


def open_block(worker, block):
    path = first_reply(worker, "OpenLocalBlock",
               block_worker_pb2.OpenLocalBlockRequest(block_id=block)).path
    assert path
    return path


def write_block(worker, block, data):
    command = block_worker_pb2.WriteRequestCommand(
        type=block_worker_pb2.ALLUXIO_BLOCK, id=block, tier=0, space_to_reserve=len(data))
    list(worker.bidi("BlockWorker", "WriteBlock", iter([
        block_worker_pb2.WriteRequest(command=command),
        block_worker_pb2.WriteRequest(chunk=block_worker_pb2.Chunk(data=data))])))


def create_block(worker, block, data):
    """Write a block by short circuit, through the path that the worker returns."""
    path = queue.Queue()

    def requests():
        yield block_worker_pb2.CreateLocalBlockRequest(block_id=block, space_to_reserve=len(data))
        with open(path.get(timeout=DEADLINE_S), "wb") as file:
            file.write(data)

    for answer in worker.bidi("BlockWorker", "CreateLocalBlock", requests()):
        path.put(answer.path)


def fails(code, call, *arguments):
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments)
    assert caught.value.code() == code, caught.value
    return caught.value.details()


def test_the_worker_checks_read_permission(start_node, connect):
    node = start_node()
    master, worker = connect(node, "nobody")
    for read in (read_block, open_block):
        read(worker, block_of(master, "/open"))
        details = fails(grpc.StatusCode.PERMISSION_DENIED, read, worker,
                        block_of(master, "/closed"))
        assert "user=nobody, access=r--, path=/closed" in details
    assert read_block(connect(node, "root")[1], block_of(master, "/closed")) == DATA
    node.alluxio("fs", "chmod", "644", "/closed")
    block = block_of(master, "/closed")
    assert read_block(worker, block) == DATA
    node.master.kill()
    assert read_block(worker, block) == DATA  # a granted permission is cached for a few seconds


def read_by_path(worker, block):
    """Read by short circuit as another user, like the Java client. Return None if the block must be
    streamed."""
    done = threading.Event()

    def requests():
        yield block_worker_pb2.OpenLocalBlockRequest(block_id=block)
        done.wait(DEADLINE_S)

    answers = worker.bidi("BlockWorker", "OpenLocalBlock", requests())
    try:
        return as_nobody("cat", next(answers).path).stdout.encode()
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.NOT_FOUND, error
        return None
    finally:
        done.set()


def test_later_blocks_have_paths_too_and_are_checked_after_a_crash(start_node, connect):
    node = start_node(**{"alluxio.user.block.size.bytes.default": "4KB"})
    master, worker = connect(node, "nobody")
    blocks = master.status("/open").blockIds
    assert wait_until(lambda: read_by_path(worker, blocks[1]), "the block has a path") == DATA[4096:8192]
    fails(grpc.StatusCode.PERMISSION_DENIED, open_block, worker, master.status("/closed").blockIds[1])
    wait_until(lambda: worker_metric(node, "IndexRecordsPending") == 0, "the index is written")
    node.worker.kill()
    flip_bit(cache_file_of(node, "/open"), 5000)
    node.start_worker()
    assert not list(node.ram.glob("alluxioworker/.tmp_blocks/block.*"))
    worker = connect(node, "nobody")[1]
    assert wait_until(lambda: read_by_path(worker, blocks[2]), "the block has a path") == DATA[8192:]
    assert read_by_path(worker, blocks[1]) in (None, DATA[4096:8192])  # unless it was fetched again


def test_a_block_that_cannot_be_promoted_is_read_in_place(start_node, connect, tmp_path):
    tier = "alluxio.worker.tieredstore"
    node = start_node(**{f"{tier}.levels": "2", f"{tier}.level0.dirs.quota": "8KB", f"{tier}.level1.alias": "HDD",
                         f"{tier}.level1.dirs.path": tmp_path, f"{tier}.level1.dirs.quota": "1MB"})
    master, worker = connect(node, "nobody")
    request = block_worker_pb2.OpenLocalBlockRequest(block_id=block_of(master, "/open"), promote=True)
    assert first_reply(worker, "OpenLocalBlock", request).path.startswith(str(tmp_path))


@pytest.mark.parametrize("no_cache", [True, False])
def test_a_block_is_read_only_from_its_own_files_ufs_path(start_node, connect, no_cache):
    node = start_node()
    (node.ufs / "uncached").write_bytes(DATA)
    master, worker = connect(node, "nobody")
    info = master.status("/uncached")
    options = {"mountId": info.mountId, "no_cache": no_cache, "block_size": len(DATA)}
    with pytest.raises(grpc.RpcError, match="is no longer"):
        read_block(worker, info.blockIds[0], ufs_path=f"{node.ufs}/closed", **options)
    assert read_block(worker, info.blockIds[0], ufs_path=info.ufsPath, **options) == DATA


def test_the_worker_checks_permissions_of_ancestors(start_node, connect):
    node = start_node()
    (node.ufs / "d").mkdir(mode=0o700)
    (node.ufs / "d" / "f").write_bytes(DATA)
    assert node.alluxio("fs", "cat", "/d/f").stdout == DATA.decode()
    block = block_of(connect(node, "root")[0], "/d/f")
    fails(grpc.StatusCode.PERMISSION_DENIED, read_block, connect(node, "nobody")[1], block)


@pytest.mark.parametrize("write", [write_block, create_block])
def test_blocks_of_a_completed_file_cannot_be_written(start_node, connect, write):
    node = start_node()
    (node.ufs / "uncached").write_bytes(DATA)
    os.chmod(node.ufs / "uncached", 0o666)
    for user in ("nobody", "root"):
        master, worker = connect(node, user)
        details = fails(grpc.StatusCode.FAILED_PRECONDITION, write, worker,
                        block_of(master, "/uncached"), b"PLANTED")
        assert "complete" in details
    assert node.alluxio("fs", "cat", "/uncached").stdout == DATA.decode()


@pytest.mark.parametrize("write", [write_block, create_block])
def test_only_the_creator_can_write_a_new_file(start_node, connect, write):
    node = start_node()
    node.alluxio("fs", "mkdir", "/d")
    node.alluxio("fs", "chmod", "777", "/d")
    master, worker = connect(node, "nobody")
    master.fs("CreateFile", path="/d/f", options={
        "mode": {"ownerBits": 5, "groupBits": 5, "otherBits": 5}})  # 0444, like git objects
    block = master.fs("GetNewBlockIdForFile", path="/d/f").id
    fails(grpc.StatusCode.PERMISSION_DENIED, write, connect(node, "daemon")[1], block, b"PLANTED")
    write(worker, block, DATA)
    assert read_block(worker, block) == DATA
    master.fs("CompleteFile", path="/d/f")
    assert cat(node, "/d/f").stdout == DATA.decode()


def test_the_worker_needs_no_master_when_permissions_are_disabled(start_node, connect):
    node = start_node(**{"alluxio.security.authorization.permission.enabled": "false"})
    master, worker = connect(node, "nobody")
    block = block_of(master, "/closed")
    node.master.stop()
    assert read_block(worker, block) == DATA


def test_the_site_configuration_can_disable_short_circuit(start_node, connect):
    node = start_node(**{"alluxio.user.short.circuit.enabled": "false"})
    master, worker = connect(node, "nobody")
    given = master.call("MetaMasterConfigurationService", "GetConfiguration", rawValue=True)
    assert ("alluxio.user.short.circuit.enabled", "false") in [
        (each.name, each.value) for each in given.clusterConfigs]
    block = block_of(master, "/open")
    fails(grpc.StatusCode.NOT_FOUND, open_block, worker, block)  # the Java client then streams it
    assert read_block(worker, block) == DATA


def test_members_of_the_socket_group_get_cache_handles(start_node):
    node = start_node(**{"alluxd.worker.lease.socket.group": "games"})
    group = os.stat(handle_socket(node)).st_gid
    handles = worker_metric(node, "LeasesOpened")
    assert cat(node, "/open").stdout == DATA.decode()
    assert worker_metric(node, "LeasesOpened") == handles
    assert cat(node, "/open", groups=[group]).stdout == DATA.decode()
    assert worker_metric(node, "LeasesOpened") == handles + 1


def test_root_gets_cache_handles_from_an_unprivileged_worker(start_node):
    node = start_node(**{"alluxio.security.authorization.permission.supergroup":
                         grp.getgrgid(NOBODY).gr_name})
    node.worker.stop()
    subprocess.run(["chown", "-R", str(NOBODY), node.ram, node.work / "run"], check=True)
    node.host = Host(node.host.address)
    node.host.enter = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    worker = node.start_worker("-Dalluxd.worker.lease.socket.group=games", wait=False)
    wait_until(lambda: not worker.running(), "the worker exits")
    assert "group=games: the worker's own user must be a member" in worker.text()
    node.start_worker()
    node.host = LOOPBACK
    assert node.alluxio("fs", "cat", "/open").stdout == DATA.decode()
    assert worker_metric(node, "LeasesOpened") == 1


def test_the_worker_restricts_a_world_accessible_data_folder(start_node):
    node = start_node()
    node.worker.stop()
    data = node.ram / "alluxioworker"
    os.chmod(data, 0o777)
    assert as_nobody("find", data, "-type", "f").stdout != ""
    node.start_worker()
    assert as_nobody("find", data, "-type", "f").stdout == ""
    assert worker_metric(node, "BlocksCached") == 2
    node.worker.stop()
    node.start_worker("-Dalluxio.worker.data.folder.permissions=rwxr-xr-x")
    assert as_nobody("find", data, "-type", "f").stdout != ""


@needs_fuse
def test_a_mount_denied_cache_handles_logs_once_and_still_works(start_node):
    node = start_node()
    os.chown(handle_socket(node), NOBODY, NOBODY)
    handles = worker_metric(node, "LeasesOpened")
    node.host = Host(node.host.address)
    node.host.enter = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]  # root otherwise
    with mounted(node) as mount:
        begin = time.monotonic()
        while time.monotonic() < begin + 2.5:  # the mount retries after a second
            assert (mount.point / "open").read_bytes() == DATA
        (mount.point / "new").write_bytes(DATA)
        assert (mount.point / "new").read_bytes() == DATA
        assert mount.daemon.text().count("event=cache_handles_denied") == 1
    assert worker_metric(node, "LeasesOpened") == handles


@needs_fuse
def test_a_mount_of_another_user_creates_files_without_cache_handles(start_node):
    node = start_node(**{"alluxio.user.short.circuit.enabled": "false"})
    node.alluxio("fs", "mkdir", "/d")
    node.alluxio("fs", "chown", "nobody", "/d")
    with mounted(node, properties=["alluxio.security.login.username=nobody"]) as mount:
        for number in range(20):  # the directory is delegated to the mount
            path = mount.point / "d" / str(number)
            with open(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o400), "wb") as file:
                file.write(DATA)
            assert path.read_bytes() == DATA
        with pytest.raises(PermissionError):
            (mount.point / "closed").read_bytes()


# The documented settings for a mount shared by several users.
USERS = {"options": ["allow_other", "default_permissions"],
         "properties": ["alluxio.fuse.user.group.translation.enabled=true",
                        "alluxio.fuse.auth.policy.class=alluxio.fuse.auth.SystemUserGroupAuthPolicy"]}
NAMELESS = 12345


def run_as(user, group, *command, groups=(), code=0):
    done = subprocess.run([str(word) for word in command], user=user, group=group,
                          extra_groups=groups, capture_output=True, text=True, timeout=DEADLINE_S,
                          check=False)
    assert done.returncode == code, done
    return done


def owner(path):
    status = os.stat(path)
    return status.st_uid, status.st_gid


@pytest.mark.slow
@needs_fuse
@pytest.mark.parametrize("write_type", ["CACHE_THROUGH", "ASYNC_THROUGH"])
def test_a_file_belongs_to_its_creator_even_without_a_user_name(make_node, write_type):
    """Most containers have users that neither the master's host nor the mount's host knows."""
    node = make_node({"alluxio.user.file.writetype.default": write_type}).start()
    os.chmod(node.directory, 0o755)
    with mounted(node, **USERS) as mount:
        shared = mount.point / "d"
        shared.mkdir()
        shared.chmod(0o777)
        for user, group in ((NAMELESS, NAMELESS), (NOBODY, 1), (NOBODY, NAMELESS)):
            for number in range(4):  # the last files are created under a directory delegation
                file = shared / f"f{user}-{group}-{number}"
                run_as(user, group, "sh", "-c", f"umask 077; echo mine >{file}; cat {file}")
                assert owner(file) == (user, group)
            made = shared / f"d{user}-{group}"
            run_as(user, group, "mkdir", "-p", made / "sub")
            assert owner(made) == owner(made / "sub") == (user, group)
        os.chown(file, NAMELESS, -1)
        assert owner(file) == (NAMELESS, NAMELESS)
        os.chown(file, NOBODY, 1)
        assert owner(file) == (NOBODY, 1)
        names = {path.name: owner(path) for path in shared.iterdir()}
    assert f"{NAMELESS}" in node.alluxio("fs", "ls", "/d").stdout
    if write_type == "ASYNC_THROUGH":
        wait_until(lambda: len(list((node.ufs / "d").glob("f*"))) == 12, "all is persisted")
    stored = {path.name: owner(path) for path in (node.ufs / "d").iterdir()
              if not path.name.startswith(".")}
    assert {name: names[name] for name in stored} == stored


@needs_fuse
def test_set_id_and_sticky_bits_are_kept_and_enforced(make_node):
    node = make_node({"alluxio.user.file.writetype.default": "CACHE_THROUGH"}).start()
    os.chmod(node.directory, 0o755)
    (node.ufs / "team").mkdir()
    os.chown(node.ufs / "team", 0, 1)
    os.chmod(node.ufs / "team", 0o2777)
    with mounted(node, **USERS) as mount:
        scratch, team = mount.point / "scratch", mount.point / "team"
        scratch.mkdir()
        scratch.chmod(0o1777)
        assert scratch.stat().st_mode & 0o7777 == 0o1777
        assert (node.ufs / "scratch").stat().st_mode & 0o7777 == 0o1777
        (scratch / "f").write_bytes(b"x")
        for command in (["rm", "-f", scratch / "f"], ["mv", scratch / "f", scratch / "g"]):
            assert "not permitted" in run_as(NOBODY, NOBODY, *command, code=1).stderr
        run_as(NOBODY, NOBODY, "mkdir", team / "sub")
        for directory in (team, team / "sub"):
            assert directory.stat().st_mode & 0o7000 == 0o2000
            for number in range(4):
                run_as(NOBODY, NOBODY, "touch", directory / f"{number}")
                assert owner(directory / f"{number}") == (NOBODY, 1)
        program = mount.point / "program"
        program.write_bytes(b"x")
        for user in (0, NOBODY):
            program.chmod(0o6777)
            run_as(user, user, "sh", "-c", f"echo y >>{program}")
            assert program.stat().st_mode & 0o7777 == (0o6777 if user == 0 else 0o777)
        node.alluxio("fs", "chmod", "3755", "/scratch")
        assert "drwxr-xr-x" in node.alluxio("fs", "ls", "/").stdout
        wait_until(lambda: scratch.stat().st_mode & 0o7777 == 0o3755, "the mount sees the new mode")


@needs_fuse
def test_an_open_file_inherits_the_current_group_of_its_directory(make_node):
    node = make_node({"alluxio.user.file.writetype.default": "MUST_CACHE"}).start()
    with mounted(node, **USERS) as mount:
        for number in range(4):
            team = mount.point / f"team{number}"
            team.mkdir()
            for name, group, mode in (("a", 0, 0o755), ("b", 1, 0o2755), ("c", 2, 0o2755)):
                os.chown(team, 0, group)
                team.chmod(mode)
                with open(team / name, "wb") as file:
                    assert os.fstat(file.fileno()).st_gid == group
                assert owner(team / name) == (0, group)


@needs_fuse
@pytest.mark.parametrize("trusted, write_type", [
    (True, "CACHE_THROUGH"), (True, "ASYNC_THROUGH"), (False, "CACHE_THROUGH")])
def test_a_multi_user_mount_works_with_unprivileged_servers(make_node, trusted, write_type):
    """The installed units run the servers this way. A denied operation leaves nothing behind."""
    node = make_node({"alluxio.user.file.writetype.default": write_type,
                      **({"alluxio.security.authorization.permission.supergroup": "root"}
                         if trusted else {})})
    os.chmod(node.directory, 0o755)
    for path in [node.directory, *node.directory.rglob("*")]:
        os.chown(path, 1, 1)
    node.host = Host(LOOPBACK.address)
    node.host.enter = ["setpriv", "--reuid=1", "--regid=1", "--clear-groups"]
    node.start()
    node.alluxio("fs", "mkdir", "/pub")
    node.alluxio("fs", "chmod", "777", "/pub")
    node.host = LOOPBACK  # the mount runs as root
    with mounted(node, **USERS) as mount:
        public = mount.point / "pub"
        run_as(NOBODY, NOBODY, "sh", "-c", f"umask 077; echo mine >{public}/f",
               code=0 if trusted else 2)
        run_as(NOBODY, NOBODY, "mkdir", public / "d", code=0 if trusted else 1)
        assert sorted(os.listdir(public)) == (["d", "f"] if trusted else [])
        if trusted:
            assert owner(public / "f") == owner(public / "d") == (NOBODY, NOBODY)
            assert run_as(NOBODY, NOBODY, "cat", public / "f").stdout == "mine\n"
            run_as(NOBODY, NOBODY, "rm", "-r", public / "f", public / "d")
