"""Load jobs of the master: they survive its restart, and report the files that failed."""

import json
import os
import subprocess
import threading
import time

import pytest

from conftest import Daemon, cache_file_of, flip_bit, free_ports, wait_until, web_json, worker_metric
from wire import ROOT, Channel, job_master_pb2

FILES = 300
# What Alluxio's shell sends for `fs distributedLoad /t`.
DISTRIBUTED_LOAD = (ROOT / "tests/fuzz/corpus/fuzz_java_job/load_any").read_bytes()


def progress(node, path):
    """Return the report of the latest load of `path`, as Alluxio's shell gets it, or None while the
    master is unavailable."""
    done = node.alluxio("fs", "load", path, "--progress", "--format", "JSON", "--verbose", check=False)
    return json.loads(done.stdout.splitlines()[1]) if done.returncode == 0 else None


def ended(node, path):
    now = progress(node, path)
    return now if now and now["mJobState"] in ("SUCCEEDED", "FAILED", "STOPPED") else None


def load_as_java(address):
    """Submit a distributedLoad as Alluxio's shell does, and return its final status."""
    channel = Channel(address)
    job = channel.call("JobMasterClientService", "Submit", cmdConfig=DISTRIBUTED_LOAD).jobControlId

    def status():
        return channel.call("JobMasterClientService", "GetCmdStatus", jobControlId=job).cmdStatus
    wait_until(lambda: status() != job_master_pb2.RUNNING, "the job ends")
    try:
        return status()
    finally:
        channel.close()


def copy_under_a_dying_master(node):
    (node.ufs / "t" / "link").symlink_to("a/001")
    (node.ufs / "t" / "a" / "001").chmod(0o750)
    node.alluxio("fs", "ls", "-f", "-R", "/t")
    assert "Submitted successfully" in node.alluxio("fs", "distributedCp", "--overwrite", "false", "--async",
                                                    "/t", "/copy").stdout
    node.master.kill()
    later = threading.Timer(0.3, node.start_master)
    later.start()
    waited = node.alluxio("-Dalluxio.user.rpc.retry.max.duration=100ms", "fs", "distributedCp", "/nothing", "/x",
                          check=False)
    later.join()
    assert "does not exist" in waited.stdout  # the reply of the restarted master
    wait_until(lambda: "RUNNING" not in node.alluxio("job", "ls").stdout, "the restarted master finishes the job")
    assert "COMPLETED" in next(line for line in node.alluxio("job", "ls").stdout.splitlines() if "Migrate" in line)
    # Everything is persisted.
    subprocess.run(["diff", "-r", "--no-dereference", node.ufs / "t", node.ufs / "copy"], check=True)
    assert (node.ufs / "copy" / "a" / "001").stat().st_mode & 0o777 == 0o750
    again = node.alluxio("fs", "distributedCp", "--overwrite", "false", "/t/a", "/copy/a", check=False)
    assert again.returncode == 1 and "/t/a/001: /copy/a/001 already exists\n" in again.stdout


def copy_for_a_user(node):
    """A job has only its user's permissions, but can fill the copy of a read-only directory."""
    alice = "-Dalluxio.security.login.username=alice"
    scratch = node.ufs / "scratch"
    scratch.mkdir()
    scratch.chmod(0o1777)
    (scratch / "theirs").write_text("old")
    (scratch / "theirs").chmod(0o666)
    (node.ufs / "t" / "b").chmod(0o555)
    node.alluxio("fs", "ls", "-f", "-R", "/")
    node.alluxio(alice, "fs", "distributedCp", "/t/b", "/scratch/b")
    assert (scratch / "b").stat().st_mode & 0o777 == 0o555
    subprocess.run(["diff", "-r", node.ufs / "t" / "b", scratch / "b"], check=True)
    refused = node.alluxio(alice, "fs", "distributedCp", "/t/b/001", "/scratch/theirs", check=False)
    assert refused.returncode == 1 and "Permission denied" in refused.stdout
    assert (scratch / "theirs").read_text() == "old"
    node.alluxio("fs", "distributedMv", "/scratch/theirs", "/moved")
    (node.directory / "elsewhere").mkdir()
    node.alluxio("fs", "mount", "/elsewhere", str(node.directory / "elsewhere"))
    node.alluxio("fs", "distributedMv", "/moved", "/elsewhere/moved")
    assert (node.directory / "elsewhere" / "moved").read_text() == "old" and not (node.ufs / "moved").exists()


def hide_paths(node):
    """A job's paths are hidden from users who may not list the directory."""
    alice, bob = (f"-Dalluxio.security.login.username={name}" for name in ("alice", "bob"))
    node.alluxio(alice, "fs", "mkdir", "/scratch/closed/secret")
    node.alluxio(alice, "fs", "chmod", "711", "/scratch/closed")
    number = node.alluxio(alice, "fs", "distributedCp", "/t/b/001", "/scratch/closed/secret/1").stdout.split()[4]
    for user in ([alice], []):
        assert "source=/t/b/001, destination=/scratch/closed/secret/1," in node.alluxio(*user, "job", "stat", number).stdout
    assert "source=(hidden), destination=(hidden)," in node.alluxio(bob, "job", "stat", number).stdout
    job = web_json(node.web_port, "master/webui_jobs")["jobs"][0]
    assert job.items() >= {"id": number, "path": "/t/b/001", "target": "(hidden)"}.items()
    node.alluxio(alice, "fs", "load", "/scratch/closed/secret", "--submit")
    for user, path in ((alice, "/scratch/closed/secret"), (bob, "/t")):
        assert "Job State" in node.alluxio(user, "fs", "load", path, "--progress").stdout
    for option, text in (("--progress", "cannot be found"), ("--stop", "Cannot find load job")):
        assert text in node.alluxio(bob, "fs", "load", "/scratch/closed/secret", option, check=False).stdout


def read_by_a_policy(node):
    """With a location policy, other workers than the local one also read from the UFS."""
    (node.ufs / "spread").write_bytes(os.urandom(4 << 20))
    before = worker_metric(node, "BytesReadUfsAll")
    node.alluxio("-Dalluxio.user.ufs.block.read.location.policy=alluxio.client.block.policy.RoundRobinPolicy",
                 "-Dalluxio.user.file.passive.cache.enabled=false", "fs", "checksum", "/spread")
    assert worker_metric(node, "BytesReadUfsAll") - before < 4 << 20


def decommission_worker(node):
    """Decommission a worker. Its cache-only blocks and required replicas are first copied to
    another worker."""
    (node.directory / "text").write_text("only here\n" * 200000)
    for path in ("/only", "/twice"):
        node.alluxio("-Dalluxio.user.file.writetype.default=MUST_CACHE", "fs", "copyFromLocal",
                     str(node.directory / "text"), path)
    node.alluxio("fs", "setReplication", "--min", "2", "/twice")
    node.alluxio("-Dalluxio.user.file.replication.durable=2", "-Dalluxio.user.file.persistence.initial.wait.time=1h",
                 "fs", "copyFromLocal", str(node.directory / "text"), "/durable")
    for path in ("/twice", "/durable"):
        wait_until(lambda path=path: node.alluxio("fs", "location", path).stdout.count(node.host.address) == 4,
                   f"a second worker has both blocks of {path}")
    cached = cache_file_of(node, "/twice")
    flip_bit(cached, 1 << 20)
    wait_until(lambda: "from=\"another worker\"" in node.worker.text(), "the damaged block is repaired from the other worker")
    assert cached.read_bytes().count(b"only here\n") == 200000  # a diff would take minutes
    worker = f"{node.host.address}:{node.worker_web_port}"
    assert "it can be stopped" in node.alluxio("fsadmin", "decommissionWorker", "--addresses", worker).stdout
    assert "DECOMMISSIONED" in node.alluxio("fsadmin", "report", "capacity", "-decommissioned").stdout
    node.worker.kill()
    for path in ("/only", "/twice"):
        assert node.alluxio("fs", "cat", path).stdout == "only here\n" * 200000


@pytest.mark.slow
def test_a_load_survives_a_killed_master_and_reports_failed_files(make_node):
    job_port, = free_ports(1)
    node = make_node({"alluxio.user.block.size.bytes.default": "1MB",
                      "alluxio.master.replication.check.interval": "1s",
                      "alluxd.worker.scrub.period": "1s",
                      "alluxio.job.master.rpc.port": job_port}).start()
    for directory in ("a", "b"):
        (node.ufs / "t" / directory).mkdir(parents=True)
        for number in range(FILES // 2):
            (node.ufs / "t" / directory / f"{number:03d}").write_bytes(os.urandom(1000))
    (node.ufs / "t" / "large").write_bytes(os.urandom(12 << 20))
    other = node.directory / "other"
    other.mkdir()
    second = Daemon("alluxio-worker", ["-C", str(node.conf), "-Dalluxio.worker.rpc.port=0",
                                       "-Dalluxio.worker.web.port=0",
                                       f"-Dalluxio.work.dir={other}",
                                       f"-Dalluxd.worker.lease.socket={other}/lease",
                                       f"-Dalluxio.worker.tieredstore.level0.dirs.path={other}/ram"],
                    node.directory / "second.log", host=node.host)
    try:
        second.wait_serving()
        assert node.alluxio("fs", "ls", "-R", "/t").stdout.count("/t/") == FILES + 3
        (node.ufs / "t" / "b" / "007").unlink()  # without the master's knowledge

        # Slow enough to be interrupted: the large file is loaded last, a few blocks at a time.
        output = node.alluxio("fs", "load", "/t", "--submit", "--bandwidth", "8MB").stdout
        assert output.startswith("Load '/t' is successfully submitted. JobId: ")
        wait_until(lambda: (progress(node, "/t") or {}).get("mProcessedFileCount", 0) > 0, "the load makes progress")
        node.master.kill()
        node.start_master()
        wait_until(lambda: ended(node, "/t"), "the restarted master finishes the load")
        report = progress(node, "/t")
        assert report["mJobState"] == "FAILED"
        assert report["mProcessedFileCount"] == FILES + 1
        assert list(report["mFailedFilesWithReasons"]) == ["/t/b/007"]
        wait_until(lambda: "/t/b/008" in cached(node) and len(cached(node)) == FILES, "all other files are cached")

        number, *shown = node.alluxio("job", "ls").stdout.split()
        assert shown == ["Load", "FAILED"]
        header, line = node.alluxio("job", "ls", "-l").stdout.splitlines()
        assert header.split() == ["ID", "TYPE", "STATUS", "DESCRIPTION"] and "FilePath=/t," in line
        job, = web_json(node.web_port, "master/webui_jobs")["jobs"]
        assert job.items() >= {"id": number, "kind": "load", "path": "/t", "state": "FAILED",
                               "filesTotal": FILES + 1, "filesFailed": 1}.items()
        assert "\nStatus: FAILED\nError: 1 of 301 files " in node.alluxio("job", "stat", number).stdout
        files = node.alluxio("job", "getCmdStatus", number).stdout
        assert "\nSuccessfully loaded path /t/large\n" in files
        assert files.endswith("\nTotal completed file count is 300, failed file count is 1\n"
                              "Failed files are:\n/t/b/007\n")
        assert "Failed to cancel the job 1\n" in node.alluxio("job", "cancel", "1", check=False).stdout

        failed = node.alluxio("fs", "distributedLoad", "/t/b", check=False)
        assert failed.returncode == 1
        assert "/t/b/007: " in failed.stdout and "Completed count is 149, failed count is 1;" in failed.stdout
        (node.ufs / "t" / "b" / "007").write_bytes(os.urandom(1000))
        (node.directory / "index").write_text("/t/a\n/t/b\n")
        both = node.alluxio("fs", "distributedLoad", "--replication", "2", "--json", "--index",
                            str(node.directory / "index")).stdout
        last = json.loads(both.splitlines()[-1])
        assert (last["state"], last["files"], last["failures"]) == ("SUCCEEDED", FILES, [])
        assert last["bytesPerSecond"] > 0
        wait_until(lambda: node.alluxio("fs", "location", "/t/b/007").stdout.count(node.host.address) == 2,
                   "two workers have the file")
        refused = node.alluxio("fs", "distributedLoad", "--replication", "16", "/t/a", check=False)
        assert refused.returncode == 1 and "16 replicas were requested, but " in refused.stdout
        assert "Cannot find load job" in node.alluxio("fs", "load", "/t", "--stop").stdout
        assert load_as_java(f"{node.host.address}:{job_port}") == job_master_pb2.COMPLETED
        copy_under_a_dying_master(node)
        copy_for_a_user(node)
        report = node.alluxio("fsadmin", "report", "jobservice").stdout
        assert "\nStatus: FAILED    Count: 5\nStatus: RUNNING   Count: 0\nStatus: COMPLETED Count: 6\n" in report
        hide_paths(node)
        read_by_a_policy(node)
        decommission_worker(node)
    finally:
        second.kill()


def copy_slowly(node):
    """A fast copy of the same files completes while two throttled jobs wait: one in the worker, for
    the rest of a file, and one in the master, for its next file."""
    for path, size in (("slow/large/0", 2 << 20), ("slow/small/0", 1000), ("slow/small/1", 1000)):
        (node.ufs / path).parent.mkdir(parents=True, exist_ok=True)
        (node.ufs / path).write_bytes(os.urandom(size))
    jobs = [json.loads(node.alluxio("fs", "distributedCp", "--bandwidth", "1", "--async", "--json", f"/slow/{name}",
                                    f"/slow-{name}").stdout)["id"] for name in ("large", "small")]
    wait_until((node.ufs / "slow-small" / "0").exists, "the first file is copied without throttling")
    node.alluxio("fs", "distributedCp", "--bandwidth", "16MB", "/slow", "/faster")
    subprocess.run(["diff", "-r", node.ufs / "slow", node.ufs / "faster"], check=True)
    for job, path in zip(jobs, ("/slow-large/0", "/slow-small/1")):
        assert "does not exist" in node.alluxio("fs", "stat", path, check=False).stdout
        node.alluxio("job", "cancel", str(job))
    wait_until(lambda: node.alluxio("fs", "ls", "/slow-large").stdout == "", "the worker abandons the copy")


@pytest.mark.slow(keep=1)
def test_jobs_larger_than_the_cache(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "8MB"}).start()
    for name in "xyz":
        (node.ufs / name).write_bytes(os.urandom(1 << 20))
    (node.directory / "index").write_text("/x\n/y\n/z\n")
    last = node.alluxio("fs", "distributedLoad", "--bandwidth", "8MB", "--json", "--index",
                        str(node.directory / "index")).stdout.splitlines()[-1]
    # One limit for all paths; only the first page is exempt.
    assert json.loads(last)["bytesPerSecond"] <= 13 << 20
    for path, megabytes in (("t/a/0", 6), ("t/b/0", 6), ("t/large", 12)):
        (node.ufs / path).parent.mkdir(parents=True, exist_ok=True)
        (node.ufs / path).write_bytes(os.urandom(megabytes << 20))
    channel = Channel(node.master_address)
    wait_until(lambda: channel.call("BlockMasterClientService", "GetWorkerInfoList").workerInfos[0].directoryBytes
               == 8 << 20, "the master knows the largest file size that fits")
    channel.close()
    (node.ufs / "t" / "large").chmod(0o640)
    (node.directory / "elsewhere").mkdir()
    node.alluxio("fs", "mount", "/elsewhere", str(node.directory / "elsewhere"))
    node.alluxio("fs", "distributedCp", "/t", "/copy")
    last = json.loads(node.alluxio("fs", "distributedMv", "--json", "/copy", "/elsewhere/t").stdout.splitlines()[-1])
    assert last == {"state": "SUCCEEDED", "files": 3, "filesFailed": 0, "bytes": 24 << 20, "failures": []}
    subprocess.run(["diff", "-r", node.ufs / "t", node.directory / "elsewhere" / "t"], check=True)
    assert (node.directory / "elsewhere" / "t" / "large").stat().st_mode & 0o777 == 0o640
    assert not (node.ufs / "copy").exists()

    copy_slowly(node)
    (node.ufs / "block").write_bytes(os.urandom(3 << 20))
    began = time.monotonic()
    node.alluxio("fs", "distributedLoad", "--bandwidth", "4MB", "/block")
    assert time.monotonic() - began >= 0.5  # every page but the first is throttled

    (node.directory / "index").write_text("/t/a/0\n/t/b/0\n")  # each of them fits
    refused = node.alluxio("fs", "distributedLoad", "--index", str(node.directory / "index"), check=False)
    assert refused.returncode == 1 and refused.stdout.count("12 MB are to be cached for all paths together") == 1
    assert refused.stdout.endswith("Completed count is 0, failed count is 0; 0B loaded\n")
    (node.ufs / "secret").write_bytes(bytes(9 << 20))
    (node.ufs / "secret").chmod(0o600)
    (node.directory / "index").write_text("/x\n/secret\n")
    for user, text in (("root", "10 MB are to be cached for all paths"), ("bob", "Completed count is 1, failed count is 1")):
        assert text in node.alluxio(f"-Dalluxio.security.login.username={user}", "fs", "distributedLoad", "--index",
                                    str(node.directory / "index"), check=False).stdout
    (node.directory / "twice").write_text("/t/a/0\n/t/a\n/t/a/\n")
    assert "does not fit" not in node.alluxio("fs", "distributedLoad", "--index", str(node.directory / "twice"),
                                              check=False).stdout

    # The jobs run in sequence: the second evicts what the first loaded, and the others fail.
    gone = [node.ufs / "gone" / half / str(number) for half in "ab" for number in range(60)]
    for path in gone:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("x")
    node.alluxio("fs", "ls", "-f", "-R", "/gone")
    for path in gone:
        path.unlink()
    (node.directory / "index").write_text("/t/a/0\n/t/b/0\n/gone/a\n/gone/b\n")
    failed = node.alluxio("fs", "distributedLoad", "--partial-listing", "--bandwidth", "1GB", "--json", "--index",
                          str(node.directory / "index"), check=False)
    last = json.loads(failed.stdout.splitlines()[-1])
    assert failed.returncode == 1 and last["filesFailed"] > 120 and last["files"] + last["filesFailed"] == 122
    reasons = {failure["path"]: failure["reason"] for failure in last["failures"]}
    assert len(last["failures"]) == len(reasons) == 100
    assert not any("evicted" in reason for path, reason in reasons.items() if path.startswith("/gone/a/"))


def cached(node):
    return [line.split()[-1] for line in node.alluxio("fs", "ls", "-R", "/t").stdout.splitlines()
            if "100%" in line.split()]
