"""The command line prints what Alluxio 2.9.3's prints, and has the same exit codes."""

import contextlib
import hashlib
import json
import os
import pathlib
import pty
import re
import signal
import subprocess
import time
import urllib.error

import pytest

from conftest import DEADLINE_S, binaries, stop_process, wait_until, web_json
from wire import Channel

DATE = r"\d{2}-\d{2}-\d{4} \d{2}:\d{2}:\d{2}:\d{3}"
FAILED = 255


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    from conftest import Node
    node = Node(tmp_path_factory.mktemp("cli"), {
        "alluxio.user.file.writetype.default": "MUST_CACHE",
        # The default of 5 s may be too short for a master to start.
        "alluxio.user.rpc.retry.max.duration": f"{DEADLINE_S // 2}s",
    })
    node.start()
    yield node
    node.close()


@pytest.fixture
def fs(node):
    def run(*arguments, code=0):
        out = node.alluxio("fs", *arguments, check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return out.stdout
    return run


@pytest.fixture
def tree(fs, tmp_path):
    """/t as in the recorded Alluxio session: hello.txt, one.bin, sub/deep. Removed afterwards."""
    fs("mkdir", "/t", "/t/sub/deep")
    (tmp_path / "hello.txt").write_bytes(b"hello alluxio\n")
    (tmp_path / "one.bin").write_bytes(bytes(3 << 20))
    fs("copyFromLocal", str(tmp_path / "hello.txt"), "/t/hello.txt")
    fs("copyFromLocal", str(tmp_path / "one.bin"), "/t/one.bin")
    yield tmp_path
    fs("rm", "-R", "/t")


def test_mkdir(fs):
    assert fs("mkdir", "/m", "/m/sub/deep") == (
        "Successfully created directory /m\nSuccessfully created directory /m/sub/deep\n")
    assert fs("mkdir", "/m", code=FAILED) == (
        "Not allowed to create directory because path already exists: /m\n")
    assert fs("rm", "-R", "/m") == "/m has been removed\n"


def test_ls(fs, tree):
    lines = fs("ls", "/t").splitlines()
    assert re.fullmatch(r"-rw-r--r--  \S+ +\S+ +14   NOT_PERSISTED " + DATE + r" 100% /t/hello\.txt", lines[0])
    assert re.fullmatch(r"drwxr-xr-x  \S+ +\S+ +1   NOT_PERSISTED " + DATE + r"  DIR /t/sub", lines[2])
    assert lines[0].index("14") + 2 == lines[1].index("3145728") + 7 == 57
    assert [line.split()[-1] for line in fs("ls", "-R", "/t").splitlines()] == [
        "/t/hello.txt", "/t/one.bin", "/t/sub", "/t/sub/deep"]
    assert "3072.00KB" in fs("ls", "-h", "/t/one.bin")
    assert fs("ls", "-d", "/t").split()[-1] == "/t"
    assert fs("ls", "-p", "/t") == ""
    assert [line.split()[-1] for line in fs("ls", "-R", "--sort", "size", "-r", "/t").splitlines()][:2] == [
        "/t/one.bin", "/t/hello.txt"]
    fs("mkdir", "/t/x", "/t/y")  # equal sizes keep their listing order, even with -r
    for options in ([], ["-r"]):
        names = [line.split()[-1] for line in fs("ls", "--sort", "size", *options, "/t").splitlines()]
        assert names.index("/t/x") < names.index("/t/y")
    assert [line.split()[-1] for line in fs("ls", "--sort", "name", "-r", "/t").splitlines()][:2] == ["/t/y", "/t/x"]
    assert fs("ls", "/t/*.txt").split()[-1] == "/t/hello.txt"
    assert fs("ls", "/nope", code=FAILED) == 'Path "/nope" does not exist.\n'
    assert fs("ls", "/t/*.nope", code=FAILED) == "/t/*.nope does not exist.\n"
    assert fs("ls", "relative", code=FAILED) == 'Path "relative" is invalid.\n'


def test_reading(fs, tree):
    assert fs("cat", "/t/hello.txt") == "hello alluxio\n"
    assert fs("head", "-c", "5", "/t/hello.txt") == "hello"
    assert fs("tail", "-c", "5", "/t/hello.txt") == "uxio\n"
    assert fs("cat", "/t", code=FAILED) == 'Path "/t" must be a file.\n'
    assert fs("cat", "/nope", code=FAILED) == 'Path "/nope" does not exist.\n'
    assert fs("checksum", "/t/hello.txt") == "md5sum: 5e7e314c6db2a78aa37e231999f08a2d\n\n"
    assert fs("checksum", "/t", code=FAILED) == 'Path "/t" must be a file.\n'


def test_copies(fs, tree):
    local = tree / "tree"
    (local / "sub").mkdir(parents=True)
    (local / "a").write_bytes(b"a\n")
    (local / "sub" / "b").write_bytes(b"b\n")
    out = fs("copyFromLocal", str(local), "/t/tree").splitlines()
    assert sorted(out[:2]) == [f"Copied file://{local}/a to /t/tree/a",
                               f"Copied file://{local}/sub/b to /t/tree/sub/b"]
    assert out[2] == f"Copied file://{local} to /t/tree"
    assert fs("copyFromLocal", str(tree / "hello.txt"), "/t/hello.txt", code=FAILED) == (
        "/t/hello.txt already exists. If you want to overwrite the file, you need to specify the overwrite option.\n")
    assert fs("copyFromLocal", str(tree / "nosuch"), "/t/x", code=FAILED) == (
        f"{tree}/nosuch (No such file or directory)\n")
    assert fs("cp", "/t/hello.txt", "/t/copy.txt") == "Copied /t/hello.txt to /t/copy.txt\n"
    assert 'please use "cp -R/-r/--recursive <src> <dst>"' in fs("cp", "/t/tree", "/t/tree2", code=FAILED)
    assert sorted(fs("cp", "-R", "/t/tree", "/t/tree2").splitlines()) == sorted([
        "Created directory: /t/tree2", "Copied /t/tree/a to /t/tree2/a",
        "Created directory: /t/tree2/sub", "Copied /t/tree/sub/b to /t/tree2/sub/b"])
    assert fs("cp", f"file://{tree}/hello.txt", "/t/fromfile") == (
        f"Copied file://{tree}/hello.txt to /t/fromfile\n")
    assert fs("copyToLocal", "/t/one.bin", str(tree / "back.bin")) == (
        f"Copied /t/one.bin to file://{tree}/back.bin\n")
    assert (tree / "back.bin").read_bytes() == bytes(3 << 20)
    assert fs("copyToLocal", "/nope", str(tree / "x"), code=FAILED) == 'Path "/nope" does not exist.\n'
    fs("copyToLocal", "/t/tree2", str(tree / "tree-back"))
    assert (tree / "tree-back" / "sub" / "b").read_bytes() == b"b\n"


def test_copies_to_a_local_directory(fs, tree):
    """Matches of a pattern are copied into the destination, which is created if needed. A source
    directory's contents become the destination's."""
    fs("mkdir", "/t/sub/x")
    fs("copyFromLocal", str(tree / "hello.txt"), "/t/sub/x/f")
    new, old = tree / "new" / "deep", tree / "old"
    assert sorted(fs("copyToLocal", "/t/*", str(new)).splitlines()) == [
        f"Copied /t/hello.txt to file://{new}/hello.txt", f"Copied /t/one.bin to file://{new}/one.bin",
        f"Copied /t/sub/x/f to file://{new}/sub/x/f", f"Create directory: file://{new}",
        *(f"Create directory: file://{new}/sub{below}" for below in ("", "/deep", "/x"))]
    assert (new / "hello.txt").read_bytes() == b"hello alluxio\n"
    old.mkdir()
    assert fs("copyToLocal", "/t/sub/x", str(old)) == f"Copied /t/sub/x/f to file://{old}/f\n"
    assert [path.name for path in old.rglob("*")] == ["f"]
    assert fs("copyToLocal", "/t/*", str(old / "f"), code=FAILED) == (
        "The destination cannot be an existing file when the source is a directory or a list of files.\n")
    assert (old / "f").read_bytes() == b"hello alluxio\n"
    assert fs("copyToLocal", "/t/*.nope", str(tree / "none"), code=FAILED) == "/t/*.nope does not exist.\n"
    assert not (tree / "none").exists()


def test_cp_of_a_pattern_makes_the_directory(fs, tree):
    assert sorted(fs("cp", "/t/*e*", "/t/new").splitlines()) == [
        "Copied /t/hello.txt to /t/new/hello.txt", "Copied /t/one.bin to /t/new/one.bin", "Created directory: /t/new"]
    assert "cannot be an existing file" in fs("cp", "/t/*e*", "/t/new/one.bin", code=FAILED)


def test_cp_of_a_directory_into_itself_is_refused(fs, tree):
    before = fs("ls", "-R", "/t")
    for to, made in (("/t/sub/new", "/t/sub/new"), ("/t/sub", "/t/sub/sub"), ("/t/sub/deep", "/t/sub/deep/sub")):
        assert fs("cp", "-R", "/t/sub", to, code=FAILED) == f"Cannot copy /t/sub into itself, to {made}\n"
    assert fs("ls", "-R", "/t") == before
    fs("cp", "-R", "/t/sub", "/t/subway")


def test_a_copied_link_keeps_its_name(fs, tree):
    (tree / "link").symlink_to("hello.txt")
    assert fs("copyFromLocal", str(tree / "link"), "/t/sub") == f"Copied file://{tree}/link to /t/sub/link\n"
    assert fs("cat", "/t/sub/link") == "hello alluxio\n"


def test_persist(node, fs, tree):
    def persisted():
        return web_json(node.web_port, "master/metrics")["Master.FilesPersisted"]

    before = persisted()
    first, *lines = fs("persist", "-p", "2", "/t").splitlines()
    wait_until(lambda: persisted() == before + 2, "the two files are counted, but not the directory")
    assert (node.ufs / "t/hello.txt").read_bytes() == b"hello alluxio\n"
    assert (node.ufs / "t/one.bin").read_bytes() == bytes(3 << 20)
    # Alluxio's command skips the empty directory.
    assert first == "Found 3 files to persist." and [line.split(") ")[0] for line in lines] == ["(1/3", "(2/3", "(3/3"]
    assert sorted(line.split(") ")[1] for line in lines) == [
        f"Successfully persisted file: /t/{name}" for name in ("hello.txt", "one.bin", "sub/deep")]
    assert fs("persist", "/t/hello.txt") == "Found 0 files to persist.\n"
    fs("cp", "/t/hello.txt", "/t/later")
    began = time.monotonic()
    assert fs("persist", "--wait", "700", "/nope", "/t/l*", code=FAILED).splitlines() == [
        'Path "/nope" does not exist.', "Found 1 files to persist.", "(1/1) Successfully persisted file: /t/later"]
    assert time.monotonic() - began > 0.7


def test_persist_times_out(node, fs, tree):
    stop_process(node.worker)
    try:
        assert sorted(fs("persist", "-t", "300", "/t/*.*", code=FAILED).splitlines()) == [
            "Found 2 files to persist.", *(f"Timed out waiting for file to be persisted: /t/{name}"
                                           for name in ("hello.txt", "one.bin"))]
    finally:
        node.worker.process.send_signal(signal.SIGCONT)
    assert fs("persist", "-w", "2s", "-t", "1s", "/t", code=FAILED) == (
        "Persistence initial wait time should be smaller than persist timeout and bigger than zero\n")
    assert "parallelism must be a number" in fs("persist", "-p", "0", "/t", code=FAILED)


def test_persist_waits_for_another_master_but_not_for_a_removed_file(node, fs, tree):
    def persist(path, wait):
        process = subprocess.Popen([str(binaries() / "alluxio"), "-C", str(node.conf), "fs", "persist", "-w", wait, path],
                                   stdout=subprocess.PIPE, text=True)
        # On a slow machine the wait time may have passed before this check.
        wait_until(lambda: re.search(" (TO_BE_)?PERSISTED ", fs("ls", path)), "the file is scheduled for persisting")
        return process

    process = persist("/t/hello.txt", "3s")
    node.master.kill()
    node.start_master()
    assert process.communicate(timeout=DEADLINE_S)[0].endswith("(1/1) Successfully persisted file: /t/hello.txt\n")
    assert process.returncode == 0 and (node.ufs / "t/hello.txt").exists()
    process = persist("/t/one.bin", "10min")
    fs("rm", "/t/one.bin")
    assert process.communicate(timeout=DEADLINE_S)[0].endswith(
        'Failed to persist file /t/one.bin: Path "/t/one.bin" does not exist.\n')
    assert process.returncode == FAILED


def test_servers_report_their_build_revision(node):
    revision = node.run("alluxio", "version", "-r").stdout.strip().partition("-")[2]
    for port, role in ((node.web_port, "master"), (node.worker_web_port, "worker")):
        assert [web_json(port, f"{role}/{name}")["revision"] for name in ("info", "webui_overview")] == [revision] * 2
    assert [(each["version"], each["revision"]) for each in web_json(node.web_port, "master/info")["workers"]] == [
        ("2.9.3", revision)]


def test_the_worker_reports_its_usage(node, tree):
    def agree():  # blocks of other tests may still be being freed
        overview = web_json(node.worker_web_port, "worker/webui_overview")
        figures = web_json(node.worker_web_port, "worker/metrics")
        [tier] = overview["usageOnTiers"]
        return (overview["blockCount"] == str(figures["Worker.BlocksCached"]) != "0" and tier["tierAlias"] == "MEM"
                and figures["Worker.CapacityFreeTierMEM"] == tier["capacityBytes"] - tier["usedBytes"])

    wait_until(agree, "page and metrics agree")


def test_stat(fs, tree):
    out = fs("stat", "/t/hello.txt")
    first, status, blocks, block = out.splitlines()
    assert first == "/t/hello.txt is a file path."
    for part in ("name=hello.txt, path=/t/hello.txt", "length=14, blockSizeBytes=67108864",
                 "completed=true, folder=false", "persistenceState=NOT_PERSISTED", "mode=420",
                 "inAlluxioPercentage=100", "acl=user::rw-,group::r--,other::r--, defaultAcl=}",
                 "replicationMax=-1, replicationMin=0", "ttl=-1"):
        assert part in status
    assert blocks == "Containing the following blocks: "
    assert block.startswith("BlockInfo{id=") and "length=14" in block and "tierAlias=MEM" in block
    assert "TieredIdentity(node=127.0.0.1, rack=null)" in block
    assert fs("stat", "/t").startswith("/t is a directory path.\nURIStatus{info=FileInfo{fileId=")
    assert re.fullmatch(r"hello\.txt\|14\|\S+\|\S+\|\d+\|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\|\d+\|1\n",
                        fs("stat", "-f", "%N|%z|%u|%g|%i|%y|%Y|%b", "/t/hello.txt"))
    assert fs("stat", "/nope", code=FAILED) == 'Path "/nope" does not exist.\n'


def test_du_and_count(fs, tree):
    assert fs("du", "/t") == (
        "File Size     In Alluxio       Path\n"
        "14            14 (100%)        /t/hello.txt\n"
        "3145728       3145728 (100%)   /t/one.bin\n")
    assert fs("du", "-h", "-s", "--memory", "/t") == (
        "File Size     In Alluxio       In Memory        Path\n"
        "3072.01KB     3072.01KB (100%) 3072.01KB (100%) /t\n")
    assert fs("count", "/t") == (
        "File Count               Folder Count             Folder Size    \n"
        "2                        2                        3145742        \n")


def test_test(fs, tree):
    fs("touch", "/t/empty")
    fs("test", "-d", "/t")
    fs("test", "-f", "/t", code=1)
    fs("test", "-e", "/nope", code=3)
    fs("test", "-z", "/t/empty")


def test_attributes(fs, tree):
    assert fs("chmod", "600", "/t/hello.txt") == "Changed permission of /t/hello.txt to 600\n"
    assert fs("chmod", "-R", "755", "/t/sub") == "Changed permission of /t/sub to 755\n"
    assert fs("chmod", "abc", "/t", code=FAILED) == "Invalid mode abc - contains invalid segment abc\n"
    assert fs("chgrp", "staff", "/t/hello.txt") == "Changed group of /t/hello.txt to staff\n"
    assert " staff " in fs("ls", "/t/hello.txt")
    assert "Owner bob does not belong to the group staff" in fs("chown", "bob:staff", "/t/hello.txt", code=FAILED)
    assert fs("pin", "/t/hello.txt") == "File '/t/hello.txt' was successfully pinned.\n"
    assert fs("ls", "-p", "/t").split()[-1] == "/t/hello.txt"
    assert fs("unpin", "/t/hello.txt") == "File '/t/hello.txt' was successfully unpinned.\n"
    assert fs("setTtl", "--action", "free", "/t/hello.txt", "1d") == (
        "TTL of path '/t/hello.txt' was successfully set to 86400000 milliseconds, with expiry action set to FREE\n")
    assert fs("setTtl", "/t/hello.txt", "xyz", code=FAILED) == (
        "xyz is not valid time\nWrite milliseconds, or a number and ms, s, min, h or d, such as 3d.\n")
    assert fs("setReplication", "/t/hello.txt", code=FAILED) == (
        "At least one option of '--max' or '--min' must be specified\n")


def test_the_error_names_an_unresponsive_master(node):
    stop_process(node.master)
    try:
        silent = node.alluxio("fs", "-Dalluxio.user.rpc.retry.max.duration=1s", "stat", "/", check=False)
        assert silent.returncode != 0 and f"master {node.master_address}" in silent.stdout + silent.stderr
    finally:
        node.master.process.send_signal(signal.SIGCONT)


@pytest.mark.slow
def test_a_file_larger_than_the_cache_is_copied(make_node):
    """The worker first waits in vain for free space, for longer than the command's RPC timeout."""
    node = make_node({"alluxio.worker.ramdisk.size": "4MB", "alluxio.worker.free.space.timeout": "2s"}).start()
    large = node.directory / "large"
    large.write_bytes(os.urandom(10 << 20))
    for command, source, copy in (("copyFromLocal", str(large), "one"), ("cp", "/one", "two")):
        node.alluxio("fs", "-Dalluxio.user.rpc.retry.max.duration=1s", command, source, f"/{copy}")
        assert (node.ufs / copy).read_bytes() == large.read_bytes()


def test_acls(fs, tree):
    """Also checks the messages against those of Alluxio's command."""
    def entries(path):
        return fs("getfacl", path).splitlines()[3:]

    assert fs("setfacl", "-m", "user:bob:rwx,group:staff:r--", "/t/hello.txt") == ""
    assert entries("/t/hello.txt") == ["user::rw-", "group::r--", "other::r--", "user:bob:rwx", "group:staff:r--",
                                       "mask::rwx"]
    assert fs("setfacl", "-x", "user:bob", "/t/hello.txt") == ""
    assert "user:bob:rwx" not in entries("/t/hello.txt")
    assert fs("setfacl", "-b", "/t/hello.txt") == ""
    assert entries("/t/hello.txt") == ["user::rw-", "group::r--", "other::r--"]
    assert fs("setfacl", "--set", "user::rwx,group::---,other::---", "/t/hello.txt") == ""
    assert entries("/t/hello.txt") == ["user::rwx", "group::---", "other::---"]
    fs("setfacl", "-d", "-m", "user:al:r-x", "/t/sub")
    assert entries("/t/sub")[3:] == ["default:user::rwx", "default:group::r-x", "default:other::r-x",
                                     "default:user:al:r-x", "default:mask::r-x"]
    fs("mkdir", "/t/sub/new")
    assert {"user:al:r-x", "default:user:al:r-x"} <= set(entries("/t/sub/new"))
    fs("setfacl", "-R", "-k", "/t/sub")
    assert not [entry for entry in entries("/t/sub") + entries("/t/sub/new") if "default" in entry]
    # Files have no default entries and are skipped, as in setfacl(1).
    fs("setfacl", "-R", "-d", "-m", "user:al:r-x", "/t")
    assert "default:user:al:r-x" in entries("/t/sub/new") and len(entries("/t/hello.txt")) == 3
    fs("setfacl", "-R", "-m", "default:user:bo:r-x,user:al:r--", "/t")
    assert "default:user:bo:r-x" in entries("/t/sub") and "user:al:r--" in entries("/t/hello.txt")
    fs("setfacl", "-R", "-k", "/t")
    fs("setfacl", "-R", "-b", "/t")
    assert fs("setfacl", "-d", "-m", "user:al:r-x", "/t/hello.txt", code=FAILED) == (
        "Default ACL entries can only be set on directories\n")
    for arguments, error in ((["-m", "user:bob"], "Unexpected acl components: user:bob"),
                             (["-m", "foo:al:r-x"], "Unexpected ACL entry type: foo:al:r-x"),
                             (["-m", "user:al:rx"], "Invalid mode string: rx"),
                             (["-x", "user:bob:rwx"], "ACL permissions cannot be specified: user:bob:rwx"),
                             (["-b", "-k"], "Only 1 action can be specified"), ([], "No actions specified.")):
        assert fs("setfacl", *arguments, "/t/hello.txt", code=FAILED) == f"{error}\n"
    assert fs("setfacl", "-b", "/nope", code=FAILED) == 'Path "/nope" does not exist.\n'


def test_symbolic_modes(fs, tree):
    assert fs("chmod", "u=rw,go=r", "/t/hello.txt") == "Changed permission of /t/hello.txt to 644\n"
    assert fs("chmod", "a=rwx", "/t/sub") == "Changed permission of /t/sub to 777\n"
    assert fs("chmod", "u=rwx,g+w", "/t/sub", code=FAILED) == "Invalid mode u=rwx,g+w - contains invalid segment g+w\n"
    for wrong in ("", "=", "u=", "=r", "u=rwx,", "z=r", "77777"):
        assert fs("chmod", wrong, "/t/sub", code=FAILED).startswith("Invalid mode ")


def test_wildcards(fs, tree):
    def names(*arguments):
        return [line.split(" /", 1)[1].rstrip() for line in fs("ls", "-d", *arguments).splitlines()]

    fs("mkdir", "/t/w/q[1]/.h", "/t/w/q1")
    fs("touch", "/t/w/q[1]/z")
    fs("touch", "/t/w/q1/?")
    assert names("/t/w/q[1]/*") == ["t/w/q[1]/.h", "t/w/q[1]/z"]  # brackets are literal
    assert names("/t/w/*/z") == ["t/w/q[1]/z"]  # directories without z are skipped
    assert names("/t/w/q1/?*") == ["t/w/q1/?"]
    assert names("/t/*l*.txt") == ["t/hello.txt"]
    assert fs("ls", "/t/*/nosuch", code=FAILED) == "/t/*/nosuch does not exist.\n"


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("name", ["a b", "ünï", "new\nline", "'\"$(x)", "x" * 255, "-r"])
def test_names(fs, tree, name):
    out = fs("copyFromLocal", str(tree / "hello.txt"), f"/t/{name}")
    assert out == f"Copied file://{tree}/hello.txt to /t/{name}\n"
    assert fs("cat", f"/t/{name}") == "hello alluxio\n"
    assert fs("stat", "-f", "%N", f"/t/{name}") == f"{name}\n"
    assert fs("copyToLocal", f"/t/{name}", str(tree / name)) == f"Copied /t/{name} to file://{tree}/{name}\n"
    assert (tree / name).read_bytes() == b"hello alluxio\n"
    assert fs("rm", f"/t/{name}") == f"/t/{name} has been removed\n"


def test_limits_of_names(fs, tree):
    assert "256 bytes, the limit is 255" in fs("touch", "/t/" + "x" * 256, code=FAILED)
    deep = "/t" + ("/" + "d" * 255) * 15
    longest = deep + "/" + "y" * (4095 - len(deep) - 1)
    assert fs("touch", longest) == f"{longest} has been created\n"
    assert fs("stat", "-f", "%z", longest) == "0\n"
    assert "longer than 4095 bytes" in fs("touch", longest + "y", code=FAILED)


def test_arguments(fs):
    for arguments, first in [
            (["cp", "/a"], "Command cp takes 2 arguments, not 1"),
            (["rm"], "Command rm requires at least 1 argument (0 provided)"),
            (["du"], "Command du takes 1 argument, not 0"),
            (["distributedLoad", "--replicas=2"],
             "Failed to parse args for distributedLoad: Unrecognized option: --replicas=2. Did you mean --replication?"),
            (["ls", "-Z", "/"], "Failed to parse args for ls: Unrecognized option: -Z"),
            (["ls", "--nosuch", "/"], "Failed to parse args for ls: Unrecognized option: --nosuch"),
            (["ls", "--sort"], "Failed to parse args for ls: Missing argument for option: --sort"),
            (["ls", "-sort"], "Failed to parse args for ls: Missing argument for option: -sort"),
            (["head", "/x", "-c"], "Failed to parse args for head: Missing argument for option: -c"),
            (["ls", "--srot=size"], "Failed to parse args for ls: Unrecognized option: --srot=size. Did you mean --sort?"),
            (["ls", "--jsn"], "Failed to parse args for ls: Unrecognized option: --jsn. Did you mean --json?"),
            (["leader", "--nosuch"], "Failed to parse args for leader: Unrecognized option: --nosuch"),
            (["checksum", "/f", "--json"], "Command checksum has no --json"),
            (["lss"], "lss is an unknown command. Did you mean ls?"),
            (["nosuch"], "nosuch is an unknown command. See 'alluxio fs help'."),
            (["help", "frob"], "frob is an unknown command. See 'alluxio fs help'.")]:
        assert fs(*arguments, code=FAILED).splitlines()[0] == first


def test_long_options_begin_with_one_dash_or_two(fs, tree):
    fs("mkdir", "/t/dashes")
    for dashes in ("-", "--"):
        assert "action set to FREE" in fs("setTtl", f"{dashes}action", "free", "/t/dashes", "10000000")
        assert "/t/dashes" in fs("ls", "-d", f"{dashes}sort=size", "/t/dashes")


def test_cat_exits_when_its_reader_closes_the_pipe(node, fs, tree):
    reader = subprocess.Popen([str(binaries() / "alluxio"), "-C", str(node.conf), "fs", "cat", "/t/one.bin"],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert reader.stdout.read(10) == bytes(10)
    reader.stdout.close()
    assert reader.wait(DEADLINE_S) != 0
    assert reader.stderr.read().count(b"\n") <= 1


@pytest.mark.slow
def test_a_recursive_listing_survives_a_master_restart(make_node):
    node = make_node()
    for number in range(40):
        (node.ufs / f"d{number:02}").mkdir()
        for file in range(500):
            os.mknod(node.ufs / f"d{number:02}/{file:03}")
    node.format_master()
    node.start_master()
    command = [binaries() / "alluxio", "-C", str(node.conf), "-Dalluxio.user.rpc.retry.max.duration=1min", "fs", "ls",
               "-R", "/"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as listing:
        # Read only one line, so that the rest stays pending at the master.
        names = [listing.stdout.readline().split()[-1]]
        node.master.kill()
        node.start_master()
        names += [line.split()[-1] for line in listing.stdout]
    assert listing.returncode == 0
    assert names == [f"/d{number:02}{file}" for number in range(40)
                     for file in ["", *(f"/{file:03}" for file in range(500))]]


def test_progress_on_a_terminal(node, fs, tree):
    (tree / "big").write_bytes(bytes(64 << 20))
    ours, theirs = pty.openpty()
    done = subprocess.run([str(binaries() / "alluxio"), "-C", str(node.conf), "fs", "copyFromLocal",
                           str(tree / "big"), "/t/big"], stdout=subprocess.PIPE, stderr=theirs, timeout=DEADLINE_S)
    os.close(theirs)
    shown = b""
    with contextlib.suppress(OSError):  # EIO: everything was read
        while chunk := os.read(ours, 65536):
            shown += chunk
    os.close(ours)
    assert done.returncode == 0 and done.stdout == f"Copied file://{tree}/big to /t/big\n".encode()
    assert re.search(rb"\d+ files, \S+ copied", shown) and shown.endswith(b"\r\033[K")


def test_mv_and_rm(fs, tree):
    assert fs("touch", "/t/empty") == "/t/empty has been created\n"
    assert fs("mv", "/t/empty", "/t/moved") == "Renamed /t/empty to /t/moved\n"
    assert fs("mv", "/nope", "/t/z", code=FAILED) == 'Path "/nope" does not exist.\n'
    assert fs("mv", "/t/moved", "/t/hello.txt", code=FAILED) == (
        "Cannot rename because destination already exists. src: /t/moved dst: /t/hello.txt\n")
    assert fs("rm", "/t/moved") == "/t/moved has been removed\n"
    assert "-R" in fs("rm", "/t/sub", code=FAILED)
    assert fs("rm", "/nope", code=FAILED) == 'Path "/nope" does not exist.\n'


def test_mounts(node, fs, tmp_path):
    (tmp_path / "inside").write_bytes(b"mounted")
    assert fs("mount", "/nested", str(tmp_path)) == f"Mounted {tmp_path} at /nested\n"
    assert fs("cat", "/nested/inside") == "mounted"
    assert re.search(rf"{re.escape(str(tmp_path))} +on +/nested +\(local, capacity=", fs("mount"))
    assert fs("load", "/nested/inside") in ("/nested/inside loaded\n", "/nested/inside already in Alluxio fully\n")
    wait_until(lambda: fs("location", "/nested/inside").splitlines()[1:] == ["127.0.0.1"],
               "the worker reported what it cached")
    for path in "/nested/inside", "/nested":  # data loaded after a free stays cached
        assert fs("free", path) == f"{path} was successfully freed from Alluxio space.\n"
        assert " 0% /nested/inside" in fs("ls", "/nested")
        assert fs("load", path) == "/nested/inside loaded\n"
    assert fs("mount", "/web", "http://me:secret@host/", code=FAILED) == (
        "Failed to mount http://me:******@host at /web: this URI is visible to all users: it must not have a password\n")
    assert fs("updateMount", "--readonly", "/nested") == "Updated mount point options at /nested\n"
    assert fs("touch", "/nested/new", code=FAILED) == "/nested/new is in a readonly mount point (/nested)\n"
    assert fs("updateMount", "--option", "alluxio.underfs.s3.endpont=x", "/nested", code=FAILED) == (
        "there is no property alluxio.underfs.s3.endpont, did you mean alluxio.underfs.s3.endpoint?\n")
    assert node.alluxio("fs", "updateMount", "--option", "alluxio.worker.rpc.port=5", "/nested").stderr == (
        "Warning: alluxio.worker.rpc.port has no effect: it is not a UFS option\n")
    assert fs("updateMount", "/nested") == "Updated mount point options at /nested\n"
    assert fs("touch", "/nested/new") == "/nested/new has been created\n"
    assert fs("unmount", "/nested") == "Unmounted /nested\n"
    assert fs("ls", "/nested", code=FAILED) == 'Path "/nested" does not exist.\n'
    assert (tmp_path / "inside").read_bytes() == b"mounted"


def test_reports(node, fs):
    out = node.alluxio("fsadmin", "report").stdout
    for line in ("Alluxio cluster summary: ", f"    Rpc Port: {node.rpc_port}", "    Safe Mode: false",
                 "    Live Workers: 1", "    Lost Workers: 0", "    Total Capacity: 256.00MB",
                 "        Tier: MEM  Size: 256.00MB"):
        assert line in out.splitlines()
    out = node.alluxio("fsadmin", "report", "capacity").stdout
    assert "Capacity information for all workers: " in out and "ACTIVE" in out
    assert "Alluxio under storage system information:" in node.alluxio("fsadmin", "report", "ufs").stdout
    assert fs("leader") == "127.0.0.1\n"
    assert f"Current leader master: 127.0.0.1:{node.rpc_port}" in fs("masterInfo")


def test_json(node, fs, tree):
    """One object per line. Files use the field names of Alluxio's FileInfo."""
    def objects(*arguments, code=0):
        out = node.alluxio(*arguments, "--json", check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return [json.loads(line) for line in out.stdout.splitlines()]

    (node.ufs / "odd\udcffname").touch()
    assert "/odd\ufffdname" in [entry["path"] for entry in objects("fs", "ls", "-f", "/")]
    (node.ufs / "odd\udcffname").unlink()
    listed = {entry["path"]: entry for entry in objects("fs", "ls", "/t")}
    assert sorted(listed) == ["/t/hello.txt", "/t/one.bin", "/t/sub"]
    assert listed["/t/sub"]["folder"] and listed["/t/one.bin"]["length"] == 3 << 20
    assert [entry["name"] for entry in objects("fs", "ls", "--sort=size", "-r", "/t")][0] == "one.bin"
    [status] = objects("fs", "stat", "/t/hello.txt")
    assert status == listed["/t/hello.txt"]
    assert status["fileBlockInfos"][0]["blockInfo"]["locations"][0]["address"]["host"] == "127.0.0.1"
    assert status["acl"] == ["user::rw-", "group::r--", "other::r--"] and status["mode"] == 0o644
    assert objects("fs", "stat", "/nope", code=FAILED) == [{"done": False, "message": 'Path "/nope" does not exist.'}]
    assert objects("fs", "leader") == [{"host": "127.0.0.1"}]
    assert objects("fs", "masterInfo") == [{"address": node.master_address, "leader": True}]
    assert objects("fs", "getCapacityBytes") == [{"capacityBytes": 256 << 20}]
    assert [(one["state"], one["leader"]) for one in objects("fsadmin", "journal", "quorum", "info")] == [("AVAILABLE", True)]
    assert "Did you mean capacity?" in node.alluxio("fsadmin", "report", "capacty", check=False).stdout
    [report] = objects("fsadmin", "report")
    assert report["liveWorkers"] == 1 and report["capacityBytesOnTiers"] == {"MEM": 256 << 20}
    assert [worker["host"] for worker in objects("fsadmin", "report", "capacity")] == ["127.0.0.1"]
    assert [mount["path"] for mount in objects("fsadmin", "report", "ufs")] == ["/"]
    assert objects("fsadmin", "report", "metrics")[0]["Cluster.Workers"] == 1
    assert objects("job", "stat", "1", code=FAILED)[0]["done"] is False
    assert objects("fs", "count", "/t") == [{"path": "/t", "fileCount": 2, "folderCount": 2, "length": (3 << 20) + 14}]
    assert objects("fs", "du", "/t")[0] == {
        "path": "/t/hello.txt", "length": 14, "inAlluxioBytes": 14, "inMemoryBytes": 14}
    assert objects("fs", "du", "-s", "/t")[0]["length"] == (3 << 20) + 14
    assert objects("fs", "getfacl", "/t/hello.txt")[0]["acl"] == status["acl"]
    assert objects("fs", "location", "/t/hello.txt") == [
        {"path": "/t/hello.txt", "fileId": status["fileId"], "nodes": ["127.0.0.1"]}]
    assert objects("getConf", "alluxio.master.rpc.port")[0]["value"] == str(node.rpc_port)
    assert len(objects("getConf", "--master")) > 500
    site_file = f"{node.conf}/alluxio-site.properties"
    assert objects("validateConf")[-1] == {"valid": True, "siteFile": site_file}
    *found, verdict = objects("validateConf", "-Dalluxio.master.worker.timeout=0",
                              "-Dalluxio.master.embedded.journal.addresses=other:1", code=FAILED)
    assert [one["key"] for one in found if one["wrong"]] == ["alluxio.master.worker.timeout", None]
    assert verdict == {"valid": False, "siteFile": site_file}
    assert objects("validateConf", "-Dalluxio.master.worker.timeout=soon", code=FAILED)[0]["done"] is False
    assert objects("fsadmin", "doctor") == objects("fsadmin", "pathConf", "list") == []
    node.alluxio("fsadmin", "pathConf", "add", "--property", "alluxio.user.file.writetype.default=THROUGH", "/t")
    assert objects("fsadmin", "pathConf", "show", "/t") == [
        {"path": "/t", "key": "alluxio.user.file.writetype.default", "value": "THROUGH"}]
    node.alluxio("fsadmin", "pathConf", "remove", "/t")


def test_fsadmin_blocks_metrics_and_ufs(node, fs, tree):
    def admin(*arguments, code=0):
        out = node.alluxio("fsadmin", *arguments, check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return out.stdout

    file_id = int(fs("stat", "-f", "%i", "/t/hello.txt"))
    block_id = file_id >> 24 << 24
    assert fs("stat", "--file-id", "-f", "%N", str(file_id)) == "hello.txt\n"
    block, file = admin("getBlockInfo", str(block_id)).splitlines()
    assert block.startswith(f"BlockInfo{{id={block_id}, length=14, locations=[BlockLocation{{workerId=")
    assert file == f"This block belongs to file {{id={file_id}, path=/t/hello.txt}}"
    assert admin("getBlockInfo", "1") == (
        "BlockMeta is not available for blockId: 1\nThis block belongs to file {id=16777215}\n")
    assert admin("getBlockInfo", "x", code=FAILED) == "x is not a valid block id.\n"

    workers, leader = (f"Successfully cleared metrics of {whom}.\n"
                       for whom in ("worker 127.0.0.1", "Alluxio leading master"))
    assert admin("metrics", "clear") == workers + leader
    assert admin("metrics", "clear", "--master") == leader
    assert "user=nobody is not a super user" in admin(
        "metrics", "clear", "--workers", "127.0.0.1", "-Dalluxio.security.login.username=nobody", code=FAILED)
    assert re.search("command=clearMetrics .* user=nobody code=PERMISSION_DENIED",
                     (node.directory / "master.log").read_text())
    assert admin("metrics", "clear", "--workers", "127.0.0.1", "--parallelism", "2") == workers
    assert admin("metrics", "clear", "--workers", "nosuch", code=FAILED) == (
        "Cannot find workers of hostnames nosuch\nValid workers include [127.0.0.1]\n")
    assert re.search(r"(?m)^Cluster\.BytesReadLocal  \(Type: COUNTER, Value: \S+B\)$", admin("report", "metrics"))
    assert admin("statelock") == ""

    try:
        assert admin("ufs", "--mode", "readOnly", "/") == "Ufs mode updated\n"
        assert "read only" in fs("touch", "-Dalluxio.user.file.writetype.default=THROUGH", "/t/new", code=FAILED)
    finally:
        assert admin("ufs", "--mode", "readWrite", "/") == "Ufs mode updated\n"
    assert admin("ufs", "--mode", "all", "/", code=FAILED) == "Unrecognized mode\n"
    assert "no path" in admin("ufs", "--mode", "readOnly", str(node.ufs), code=FAILED)
    assert fs("freeWorker", "127.0.0.1", code=FAILED) == (
        "Worker 127.0.0.1 is not found in decommissioned worker set.\n")
    assert json.loads(fs("load", "/t", "--submit", "--json"))["new"]
    assert json.loads(fs("load", "/t", "--stop", "--json"))["path"] == "/t"
    assert fs("freeWorker", "nosuch", code=FAILED) == "Worker nosuch is not found in Alluxio.\n"


def test_log_levels(node):
    def level(*arguments, code=0):
        out = node.alluxio("logLevel", *arguments, check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return out.stdout

    master, worker = (f"127.0.0.1:{port}[{role}]LogInfo"
                      for role, port in (("master", node.web_port), ("worker", node.worker_web_port)))
    before = level("--logName=alluxio", "--target=master")
    assert before.startswith(master)
    changed = level("--logName=alluxio.master", "--level=TRACE").splitlines()
    assert changed[0].startswith(master + "{DEBUG, alluxio.master, ") and changed[1].startswith(worker + "{DEBUG, ")
    assert "{DEBUG, " in level("--logName=alluxio", f"--target=127.0.0.1:{node.worker_web_port}:worker")
    level("--logName=alluxio", f"--level={re.search('{([A-Z]+),', before)[1]}")
    assert "[master] level is one of" in level("--logName=alluxio", "--level=LOUD", code=FAILED)
    assert "Unrecognized target argument: frob" in level("--logName=alluxio", "--target=frob", code=FAILED)
    assert "--logName" in level(code=FAILED)


def test_the_web_password_protects_logs_and_log_levels(make_node, tmp_path):
    (tmp_path / "password").write_text("open sesame\n")
    (tmp_path / "wrong").write_text("open barley\n")
    node = make_node({"alluxd.web.password.file": tmp_path / "password"}).start()
    change = ("logLevel", "--logName=alluxio", "--level=DEBUG")
    refused = node.alluxio(f"-Dalluxd.web.password.file={tmp_path / 'wrong'}", *change, check=False)
    assert refused.returncode == FAILED and refused.stdout.count("needs the password") == 2
    assert node.alluxio(*change).stdout.count("{DEBUG, ") == 2
    for port, role in ((node.web_port, "master"), (node.worker_web_port, "worker")):
        log = f"{role}/webui_logs?path={role}.log"
        with pytest.raises(urllib.error.HTTPError, match="401"):
            web_json(port, log)
        shown = web_json(port, log, password="open sesame")["fileData"]
        assert "event=wrong_web_password" in shown
        assert not re.search("sesame|barley", shown + str(web_json(port, f"{role}/webui_config")))


def test_run_test_command(node, fs):
    out = node.alluxio("runTest", "--operation", "BASIC", "--readType", "CACHE", "--directory", "/tried").stdout
    assert out.count("Passed the test!\n") == 4
    assert out.startswith("runTest --operation BASIC --readType CACHE --writeType MUST_CACHE\nPassed the test!\n")
    assert (node.ufs / "tried" / "BASIC_CACHE_CACHE_THROUGH").stat().st_size > 0
    fs("rm", "-R", "-U", "/tried")
    assert node.alluxio("runTest", "--readType", "FROB", check=False).returncode == 1


@pytest.mark.slow(keep=1)
def test_stress_benchmarks(node, fs, tmp_path):
    def stress(*arguments, code=0):
        out = node.alluxio("stress", *arguments, check=False)
        assert out.returncode == code, out.stdout + out.stderr
        return json.loads(out.stdout) if out.stdout.startswith("{") else out.stdout

    # Two host names, both of this machine.
    hosts, few = node.conf / "workers", ["--threads=2", "--warmup=0s", "--stop-count=10", "--fixed-count=10"]
    hosts.write_text("localhost\n127.0.0.1\n")
    for delay in "1s", "10s", "60s":  # programs take longer to start on a slow machine
        out = node.alluxio("stress", "master", "--operation=CreateFile", *few, "--cluster",
                           f"--cluster-start-delay={delay}", check=False)
        if "raise --cluster-start-delay" not in out.stderr:
            break
    assert json.loads(out.stdout)["statistics"]["mNumSuccess"] == 20, out.stderr
    assert re.search(r"^20 operations in [\d.]+ s: \d+ operations/s, latency p50 [\d.]+ ms, p99 [\d.]+ ms\n\Z",
                     out.stderr, re.M)
    hosts.unlink()
    names = [f"/stress-master-base/files/{host}/fixed/{i}" for host in ("localhost", "127.0.0.1") for i in range(10)]
    listing = fs("ls", "-R", "/stress-master-base")
    assert all(name in listing for name in names)
    assert "local-task-0/fixed/" in stress("master", "--operation=GetFileStatus", *few, code=FAILED)[
        "nodeResults"]["local-task-0"]["errors"][0]
    for kind, operation in ("Native", "CreateFile"), ("HDFS", "ListDir"), ("Native", "ListDir"), ("HDFS", "RenameFile"):
        out = node.alluxio("runClass", "alluxio.stress.cli.StressMasterBench", "--operation", operation, *few,
                           "--client-type", f"Alluxio{kind}")
        assert json.loads(out.stdout)["statistics"]["mNumSuccess"] == 10
    fs("rm", "-R", "/stress-master-base")
    out = node.alluxio("stress", "master", "--operation=CRURD", "--write-type=ALL", *few).stdout
    assert [out.count(text) for text in ("WriteType : Must_Cache\n", "WriteType : ", '"mNumSuccess": 10')] == [1, 4, 8]
    fs("rm", "-R", "/stress-master-base")
    assert "run --operation CreateFile first" in stress("master", "--operation=ListDir", *few, code=FAILED)
    tree = ["--tree-threads=2", "--tree-depth=1", "--tree-width=2", "--tree-files=3", "--write-type=CACHE_THROUGH"]
    assert stress("master", "--operation=CreateTree", *tree)["statistics"]["mNumSuccess"] == 12
    (node.ufs / "stress-master-base/trees/local-task-0/1/0/others").touch()
    assert stress("master", "--operation=LoadMetadata", *few, *tree)["statistics"]["mNumSuccess"] == 10
    assert "1/0/others" in fs("-Dalluxio.user.file.metadata.load.type=NEVER", "ls", "-R", "/stress-master-base/trees")
    fs("rm", "-R", "/stress-master-base")

    short = ["--warmup=0s", "--duration=100ms", "--buffer-size=64k"]
    done = stress("client", "--operation=Write", "--file-size=1m", "--threads=2", "--write-num-workers=3", *short)
    assert done["nodeResults"]["local-task-0"]["threadCountResults"]["2"]["iobytes"] == 2 << 20
    done = stress("client", "--operation=PosRead", "--file-size=1m", "--threads=2,1", "--read-random", *short)
    assert min(done["threadCountIoMbps"][threads] for threads in "12") > 0
    assert stress("worker", "--file-size=1m", "--threads=2", "--num-files=2", "--free",
                  "--write-type=CACHE_THROUGH", *short)["iobytes"] > 0
    fs("mkdir", "/stress-worker-base/mine")
    assert "no benchmark has made mine there" in stress("worker", "--file-size=1m", *short, code=FAILED)
    fs("rm", "-R", "/stress-client-io-base", "/stress-worker-base")

    done = stress("ufs", f"--path={node.ufs}/new", "--io-size=1m", "--threads=2", "--use-mount-conf")
    assert [point["mMode"] for point in done["points"]] == ["WRITE"] * 2 + ["READ"] * 2
    assert done["readSpeedStat"]["mTotalSizeBytes"] == 2 << 20 and not list((node.ufs / "new").iterdir())
    (node.ufs / "new").rmdir()

    done = stress("rpc", "getPinnedFileIds", "--num-files=3", "--duration=50ms")
    assert done["mCount"] > 0 and not done["errors"]

    of_mount = ["fuse", f"--local-path={tmp_path}", "--num-files-per-dir=9", "--num-dirs=3", "--threads=2",
                "--duration=0s", "--warmup=0s", "--distributed"]
    for operation, files in ("Write", 54), ("LocalRead", 54), ("ListFile", 0), ("RemoteRead", 27), ("ClusterRead", 54):
        both = [stress(*of_mount, f"--id={host}", f"--operation={operation}")["iobytes"] for host in ("h1", "h2")]
        assert sum(both) == files * 102400, operation


def test_validate_env_and_bootstrap_conf(node, tmp_path):
    names = node.alluxio("validateEnv", "list").stdout.split()
    assert "master.rpc.port.available" in names and "worker.storage.space" in names
    out = node.alluxio("validateEnv", "local", check=False)
    results = {line.split()[1].rstrip(":"): line for line in out.stdout.splitlines()}
    assert out.returncode == FAILED and sorted(results) == sorted(names)
    assert results["master.rpc.port.available"].startswith(
        f"FAILED   master.rpc.port.available: port {node.rpc_port} ")
    assert results["ufs.root.accessible"].startswith("OK") and results["worker.storage.space"].startswith("OK")
    assert node.alluxio("validateEnv", "master", "ufs").stdout == "OK       ufs.root.accessible\n"
    quota = "-Dalluxio.worker.tieredstore.level0.dirs.quota=1000PB"
    assert "smaller than its quota" in node.alluxio("validateEnv", quota, "worker", "worker.storage").stdout

    site = tmp_path / "alluxio-site.properties"
    for expected in f"{site} is created.\n", f"{site}: File exists\n":
        done = subprocess.run([binaries() / "alluxio", "-C", tmp_path, "bootstrapConf", "m1"], check=True,
                              capture_output=True, text=True)
        assert done.stdout == expected
    assert site.read_text() == "alluxio.master.hostname=m1\n"


def test_completion_in_bash(node, tree):
    """Calls the completion function as bash does for Tab at the end of the line."""
    script = pathlib.Path(__file__).parents[2] / "src/cli/alluxio.bash-completion"

    def complete(line):
        tab = 'compopt() { :; }; . "$1"; COMP_LINE=$2 COMP_POINT=${#2}; _alluxio; printf "%s\\n" "${COMPREPLY[@]}"'
        done = subprocess.run(
            ["bash", "-c", tab, "bash", str(script), line], cwd=tree, capture_output=True, text=True, check=True,
            env={**os.environ, "PATH": f"{binaries()}:{os.environ['PATH']}", "ALLUXIO_CONF_DIR": str(node.conf)})
        assert done.stderr == ""
        return done.stdout.split()

    assert complete("alluxio fsa") == ["fsadmin"]
    assert complete("alluxio fs st") == ["startSync", "stat", "stopSync"]
    assert complete("alluxio fsadmin journal quorum i") == ["info"]
    assert complete("alluxio fs ls --ti") == ["--timestamp"]
    assert complete("alluxio fs ls --sort=na") == ["name"]
    assert complete("alluxio fs setTtl --action ") == ["delete", "free"]
    assert complete("alluxio fs ls /t/") == ["/t/hello.txt", "/t/one.bin", "/t/sub/"]
    assert complete("alluxio fs ls -h /t/su") == complete("alluxio fs setTtl --action free /t/su") == ["/t/sub/"]
    assert complete("alluxio fs copyFromLocal hel") == ["hello.txt"]
    assert complete("alluxio fs copyFromLocal --thread 2 hello.txt /t/su") == ["/t/sub/"]
    assert complete("alluxio fs frob ") == complete("alluxio fs ls /nope/") == []


def test_configuration_and_version(node):
    assert node.alluxio("version").stdout == "2.9.3\n"
    assert node.alluxio("getConf", "alluxio.master.rpc.port").stdout == f"{node.rpc_port}\n"
    assert node.alluxio("getConf", "--source", "alluxio.master.rpc.port").stdout.startswith("SITE_PROPERTY (")
    assert node.alluxio("getConf", "-Dalluxio.master.rpc.port=7", "alluxio.master.rpc.port").stdout == "7\n"
    assert "alluxio.worker.rpc.port=" in node.alluxio("getConf", "--all").stdout
    out = node.alluxio("getConf", "alluxio.nosuch", check=False)
    assert out.returncode != 0 and "alluxio.nosuch" in out.stdout


def test_one_clear_line_for_wrong_input(node):
    for arguments, words in [
            (["-Dalluxio.worker.ramdisk.size=5furlongs", "fs", "ls", "/"], ["alluxio.worker.ramdisk.size", "5furlongs"]),
            (["frobnicate"], ["frobnicate"]),
            (["fs", "frobnicate"], ["frobnicate"]),
            (["fs", "ls", "--nosuch", "/"], ["--nosuch"])]:
        out = node.run("alluxio", *arguments, check=False)
        assert out.returncode != 0
        assert all(word in (out.stdout + out.stderr).splitlines()[0] for word in words), out.stdout + out.stderr


@pytest.mark.slow
def test_large_copies_keep_every_byte(node, fs, tmp_path):
    data = bytes(range(256)) * (80 << 12)
    (tmp_path / "large").write_bytes(data)
    fs("copyFromLocal", str(tmp_path / "large"), "/large")
    assert fs("checksum", "/large") == f"md5sum: {hashlib.md5(data).hexdigest()}\n\n"
    fs("rm", "/large")


@pytest.mark.parametrize("command", [
    "--help", "-h", "help", "fs --help", "fs -h", "fs help", "fs ls --help", "fsadmin --help", "fsadmin -h",
    "fsadmin report --help", "raft -h", "raft add --help", "fsadmin journal --help", "readJournal --help", "getConf --help", "validateConf -h", "version --help", "format --help",
    "stress client -h", "fs chmod -h"])
def test_help_is_no_error(node, command):
    out = node.alluxio(*command.split())
    assert out.stdout.startswith("Usage: alluxio ") and out.stderr == ""
    assert not re.search("unknown (command|option)|Unrecognized", out.stdout, re.I)


def test_help_names_the_options(node):
    def help_of(*command):
        return node.alluxio(*command, "--help").stdout

    info = "alluxio fsadmin journal quorum info [-domain <MASTER|JOB_MASTER>] [--json]\n"
    elect = "alluxio fsadmin journal quorum elect -address <HostName:Port>\n"
    for family in ("fsadmin",), ("fsadmin", "journal"), ("fsadmin", "journal", "quorum"):
        assert info in help_of(*family) and elect in help_of(*family)
    assert help_of("fsadmin", "journal", "quorum", "info").startswith(f"Usage: {info}")
    assert help_of("fsadmin", "journal", "quorum", "elect").startswith(f"Usage: {elect}")
    assert help_of("readJournal").startswith(
        "Usage: alluxio readJournal [-start <n>] [-end <n>] [-inputDir <dir>] [-outputDir <dir>]\n")


def test_only_a_plain_format_formats(make_node):
    node = make_node()
    node.alluxio("format")

    def journal():
        return {path: path.stat().st_mtime_ns for path in sorted(node.work.rglob("*")) if path.is_file()}
    before = journal()
    for command in ("format", "formatMasters", "formatMaster", "formatJournal", "formatWorker"):
        assert node.alluxio(command, "--help").stdout.startswith("Usage: ")
        assert node.alluxio(command, "-h").stdout.startswith("Usage: ")
        out = node.alluxio(command, "frob", check=False)
        assert out.returncode == 1 and "not frob" in out.stdout
    assert "exists: nothing was formatted" in node.alluxio("format", "-s").stdout
    assert journal() == before
    node.ufs.rmdir()
    assert "Success" in node.alluxio("format", "-s").stdout
    assert journal() != before


def test_uris_of_another_cluster_are_refused(node, fs):
    """A command meant for another cluster must not change this one."""
    ours = f"alluxio://{node.master_address}"
    fs("mkdir", f"{ours}/uri")
    assert fs("ls", "-d", "alluxio:///uri").split()[-1] == "/uri"
    for other in ("alluxio://other:19998", "alluxio://127.0.0.1", f"{ours},other:19998", "alluxio://ebj@prod"):
        line = (f"The URI authority {other.removeprefix('alluxio://')} does not match the configured value of "
                f"{node.master_address}.\n")
        assert fs("rm", "-R", f"{other}/uri", code=FAILED) == line
        assert fs("mkdir", f"{other}/uri/x", code=FAILED) == line
        assert fs("mv", "/uri", f"{other}/uri2", code=FAILED) == line
    assert fs("rm", "-Dalluxio.user.skip.authority.check=true", "-R", "alluxio://other:19998/uri") == (
        "/uri has been removed\n")


def test_simulated_workers(node):
    for bench, calls in ("registerWorker", 2), ("streamRegisterWorker", 2), ("workerHeartbeat", 1):
        out = node.alluxio("stress", "rpc", bench, "--tiers=10,10;20000", "--duration=50ms")
        assert json.loads(out.stdout)["mCount"] >= calls
        assert "stress-" not in node.alluxio("fsadmin", "report", "capacity").stdout
    channel = Channel(node.master_address, user=node.ufs.owner())
    real, = channel.call("BlockMasterClientService", "GetWorkerInfoList").workerInfos
    channel.call("BlockMasterWorkerService", "BlockHeartbeat", workerId=real.id, gone=True)
    channel.close()
    assert f"event=worker_gone worker={real.id}" not in node.master.text()
