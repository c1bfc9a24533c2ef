"""Administration of one master: fsadmin journal, backup and restore, readJournal, formatMasters."""

import gzip
import itertools
import json
import os
import pwd
import re
import stat
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from conftest import DEADLINE_S, RETRY, ROOT, wait_until, web_json
from mounts import mounted, needs_fuse

RAFT_PORT = "alluxio.master.embedded.journal.port"


def raft_address(node):
    return f"127.0.0.1:{node.properties[RAFT_PORT]}"


def tree(node):
    """Return the lines of `ls -R /`, without trailing spaces and without the backups."""
    return [line.rstrip() for line in node.alluxio("fs", "ls", "-R", "/").stdout.splitlines()
            if "/alluxio_backups" not in line]


def fill(node):
    for name in ("a/b/c", "d"):
        (node.ufs / name).mkdir(parents=True)
    for i in range(30):
        (node.ufs / "a/b" / f"f{i}").write_text("x" * i)
    node.alluxio("fs", "ls", "-R", "/")
    # With MUST_CACHE it is never persisted, so a slow run cannot find it in the UFS.
    node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", "mkdir", "/only-here")
    node.alluxio("fs", "chmod", "700", "/only-here")


def backup(node, *arguments):
    out = node.alluxio("fsadmin", "backup", *arguments).stdout
    lines = dict(line.split(":", 1) for line in out.splitlines())
    assert [key.rstrip() for key in lines] == ["Backup Host", "Backup URI", "Backup Entry Count"]
    return lines["Backup URI         "].strip()


def test_the_journal_commands_print_what_alluxio_prints(master_node):
    def journal(*arguments):
        done = master_node.alluxio("fsadmin", "journal", *arguments, check=False)
        return done.returncode, done.stdout

    address = raft_address(master_node)
    assert journal("quorum", "info", "-domain", "MASTER") == journal("quorum", "info") == (0, (
        "Journal domain\t: MASTER\n"
        "Quorum size\t: 1\n"
        f"Quorum leader\t: {address}\n\n"
        "STATE       | PRIORITY | SERVER ADDRESS\n"
        f"AVAILABLE   | 1        | {address}\n"))
    reset = "Quorum priorities were reset to 1\n"
    assert journal("quorum", "elect", "-address", address) == (0, (
        f"Initiating transfer of leadership to {address}\n"
        f"Successfully elected {address} as the new leader\n"
        f"Resetting priorities of masters after successful transfer of leadership\n{reset}"))
    code, out = journal("quorum", "elect", "-address", "nobody:1")
    assert code == 255 and "Failed to elect nobody:1 as the new leader: " in out
    assert journal("quorum", "reset") == (0, reset)
    assert journal("quorum", "remove", "-domain", "MASTER", "-address", address)[0] == 255
    assert journal("quorum", "info", "-domain", "X") == (255, (
        "Invalid value provided for option: domain. Supported values: [MASTER, JOB_MASTER]\n"))
    assert journal("checkpoint") == (0, "Successfully took a checkpoint on master 127.0.0.1\n")


def metrics(node):
    """Return gauges as numbers, and counters and timers as their JSON objects."""
    with urllib.request.urlopen(f"http://127.0.0.1:{node.web_port}/metrics/json/", timeout=10) as answer:
        page = json.load(answer)
    gauges = {name: gauge["value"] for name, gauge in page["gauges"].items()}
    return {**gauges, **page["counters"], **page["timers"]}


def test_journal_metrics(make_node):
    node = make_node({"alluxio.master.metastore": "HEAP"})  # ROCKS loads no checkpoint when it starts
    began_ms = time.time() * 1000
    node.format_master()
    node.start_master()
    before = metrics(node)
    assert before["Master.JournalGainPrimacyTimer"]["count"] == 1
    assert began_ms <= before["Master.LastGainPrimacyTime"] <= time.time() * 1000
    assert before["Master.LastLosePrimacyTime"] == 0
    disk = os.statvfs(node.work / "journal")
    percent = 100 * disk.f_bavail / (disk.f_blocks - disk.f_bfree + disk.f_bavail)
    assert abs(before["Master.JournalFreePercent"] - percent) < 3
    page = web_json(node.web_port, "master/webui_metrics")
    [shown] = page["journalDiskMetrics"]
    assert shown["totalAllocatedBytes"] == disk.f_blocks * disk.f_frsize and abs(shown["percentAvailable"] - percent) < 3
    assert (node.work / "journal").resolve().is_relative_to(shown["mountPath"])
    assert page["journalLastCheckpointTime"] == "N/A" and page["journalEntriesSinceCheckpoint"] > 0
    for i in range(3):
        node.alluxio("fs", "mkdir", f"/{i}")
    node.alluxio("fsadmin", "journal", "checkpoint")
    after = metrics(node)
    flushes = after["Master.JournalFlushTimer"]
    assert flushes["count"] >= before["Master.JournalFlushTimer"]["count"] + 3
    assert 0 < flushes["mean"] <= flushes["max"] < 60
    assert after["Master.JournalFlushFailure"]["count"] == 0
    assert after["Master.EmbeddedJournalSnapshotGenerateTimer"]["count"] == 1
    assert after["Master.EmbeddedJournalSnapshotGenerateTimer"]["max"] > 0
    assert after["Master.EmbeddedJournalSnapshotReplayTimer"]["count"] == 0
    seconds, ms = divmod(wait_until(lambda: metrics(node)["Master.JournalLastCheckPointTime"], "the checkpoint time is reported"), 1000)
    assert web_json(node.web_port, "master/webui_metrics")["journalLastCheckpointTime"] == time.strftime(
        f"%Y-%m-%dT%H:%M:%S.{ms:03}Z", time.gmtime(seconds))
    index = after["Master.EmbeddedJournalSnapshotLastIndex"]
    assert before["Master.JournalLastAppliedCommitIndex"] < index <= after["Master.JournalLastAppliedCommitIndex"]
    node.master.stop()
    node.start_master()
    again = metrics(node)
    assert again["Master.EmbeddedJournalSnapshotReplayTimer"]["count"] == 1
    assert again["Master.EmbeddedJournalSnapshotLastIndex"] == index


@pytest.mark.parametrize("threshold, warns", [("0", 1), ("1h", 0)])
def test_a_metric_warns_of_a_checkpoint_that_is_overdue(make_node, threshold, warns):
    node = make_node({"alluxio.master.journal.checkpoint.period.entries": "20",
                      "alluxio.master.journal.checkpoint.warning.threshold.time": threshold})
    node.format_master()
    node.start_master()
    node.alluxio("fsadmin", "journal", "checkpoint")
    assert metrics(node)["Master.JournalCheckpointWarn"] == 0
    checkpoints = node.work / "journal/checkpoints"
    checkpoints.rename(checkpoints.with_name("aside"))
    for i in range(20):
        node.alluxio("fs", "mkdir", f"/{i}")
    wait_until(lambda: "event=checkpoint_failed" in node.master.text(), "a checkpoint failed")
    wait_until(lambda: metrics(node)["Master.JournalCheckpointWarn"] == warns, "the metric has the expected value")


@pytest.mark.slow(keep=1)
def test_a_new_journal_is_restored_from_a_backup(master_node):
    node = master_node
    fill(node)
    node.alluxio("fs", "setTtl", "/only-here", "1000d")
    figures = metrics(node)
    assert figures["Master.TTLInodes"] == 1
    assert figures["Master.StartTime"] == web_json(node.web_port, "master/start_time_ms")
    assert figures["Master.LastBackupEntriesCount"] == figures["Master.LastBackupTimeMs"] == -1
    before = tree(node)
    uri = backup(node)
    figures = metrics(node)
    assert figures["Master.LastBackupEntriesCount"] == len(before) + 1  # the root
    assert figures["Master.LastBackupTimeMs"] != -1 == figures["Master.LastBackupRestoreCount"]
    assert uri.startswith(f"{node.ufs}/alluxio_backups/alluxio-backup-")
    assert stat.S_IMODE(os.stat(uri).st_mode) == 0o600
    local = backup(node, str(node.directory / "saved"), "--local")
    assert local.startswith(f"{node.directory}/saved/alluxio-backup-")
    refused = node.alluxio("fsadmin", "backup", "s3://nobucket/x", check=False)
    assert refused.returncode == 255 and "needs an absolute path in the root UFS" in refused.stdout
    node.alluxio("fs", "-Dalluxio.user.file.writetype.default=MUST_CACHE", "mkdir", "/later")
    node.master.stop()
    (node.ufs / "a/b/f7").write_text("changed since")

    node.format_master()
    node.start_master("-i", local)
    wait_until(lambda: metrics(node)["Master.LastBackupRestoreCount"] == len(before) + 1, "all restored entries are counted")
    figures = metrics(node)
    assert figures["Master.LastBackupRestoreTimeMs"] != -1 == figures["Master.LastBackupEntriesCount"]
    after = tree(node)
    assert [line for line in after if "f7" not in line] == [line for line in before
                                                            if "f7" not in line]
    assert [line.split()[3] for line in after if "f7" in line] == ["13"]
    node.alluxio("fs", "mkdir", "/later")
    node.master.kill()  # the restored state is in the journal, even without a checkpoint

    node.start_master("-i", uri)
    assert "event=backup_not_restored" in node.master.text()
    assert len(tree(node)) == len(before) + 1  # /later


@pytest.mark.slow
def test_a_corrupt_backup_is_not_restored(master_node):
    node = master_node
    fill(node)
    uri = backup(node)
    node.master.stop()
    node.format_master()
    whole = open(uri, "rb").read()
    for wrong in (whole[:-9], whole[:len(whole) // 2] + b"?" + whole[len(whole) // 2 + 1:],
                  b"", b"no backup at all", gzip.compress(b"\x1f\x08\x01of another program" * 9)):
        with open(uri, "wb") as out:
            out.write(wrong)
        master = node.start_master("-i", uri, wait=False)
        assert master.process.wait(DEADLINE_S) == 1
        assert f"restoring the backup {uri}: " in master.text().splitlines()[-1]
    node.start_master()  # still empty: the root comes from the configuration
    assert not any("only-here" in line for line in tree(node))


def test_a_stopped_journal_is_read_as_json(master_node):
    node = master_node
    fill(node)
    refused = node.alluxio("readJournal", check=False)
    assert refused.returncode == 255 and "another master is running" in refused.stderr
    node.alluxio("fsadmin", "journal", "checkpoint")
    node.alluxio("fs", "mkdir", "/afterwards")
    node.master.stop()
    lines = [json.loads(line) for line in node.alluxio("readJournal").stdout.splitlines()]
    inodes = {line["inode"]["path"]: line["inode"] for line in lines if "inode" in line}
    assert inodes["/a/b/f7"]["length_bytes"] == 7
    assert inodes["/only-here"]["mode"] == "0700" and "/afterwards" not in inodes
    # The master also writes commands of its own.
    changes = [line for line in lines if "create_inodes" in line.get("command", {})]
    assert changes[-1]["command"]["create_inodes"]["inodes"][0]["name"] == "afterwards"

    last = changes[-1]["index"]
    out = node.alluxio("readJournal", "-start", str(last), "-outputDir", str(node.directory / "new")).stdout
    assert out.startswith(f"Dumping journal of type EMBEDDED to {node.directory}/new/journal_dump-")
    (dumped,) = node.directory.glob("new/journal_dump-*")
    assert [json.loads(line)["index"] for line in dumped.read_text().splitlines()] == [
        line["index"] for line in lines if "command" in line and line["index"] >= last]

    for option, value in (("-start", "abc"), ("-end", "-1")):
        refused = node.alluxio("readJournal", option, value, check=False)
        assert refused.returncode == 255
        assert refused.stdout == f"{option} must be the number of an entry of the journal, not {value}\n"


@pytest.mark.parametrize("checkpoints", [1, 2])
def test_a_journal_with_a_damaged_checkpoint_is_read_from_the_one_before(master_node, checkpoints):
    node = master_node
    for i in range(checkpoints):
        node.alluxio("fs", "mkdir", f"/before{i}")
        node.alluxio("fsadmin", "journal", "checkpoint")
    node.alluxio("fs", "mkdir", "/afterwards")
    node.master.stop()
    newest = max((node.work / "journal" / "checkpoints").iterdir())
    for path in [newest] if newest.is_file() else newest.glob("*.sst"):
        data = path.read_bytes()
        path.unlink()
        path.write_bytes(data[:len(data) // 2])
    read = node.alluxio("readJournal")
    assert "event=checkpoint_damaged" in read.stderr and str(newest) in read.stderr
    lines = [json.loads(line) for line in read.stdout.splitlines()]
    assert sum("checkpoint" in line for line in lines) == checkpoints - 1
    names = {line["inode"]["path"] for line in lines if "inode" in line}
    names |= {f"/{inode['name']}" for line in lines if "command" in line
              for inode in line["command"].get("create_inodes", {}).get("inodes", [])}
    assert {f"/before{i}" for i in range(checkpoints)} | {"/afterwards"} <= names


def another_value(name, kind, value):
    """Return a different valid value that is not much larger, or None if none can be derived."""
    if name == "alluxio.worker.block.heartbeat.interval":
        return "200ms"  # bounds the delay until the worker sees the next update
    if kind == "bool":
        return "false" if value == "true" else "true"
    if kind.startswith("enum("):
        return next(name for name in kind[5:-1].split(",") if name != value)
    if kind in ("int", "long"):
        return str(max(1, min(int(value) + 1, 2**31 - 1)))
    return {"bytes": "3MB", "duration": "61s", "double": "0.5"}.get(kind)


def change_everything_under_load(node, folder, update):
    """Change and restore every dynamic property under load. No call may fail."""
    table = (ROOT / "src/common/conf/properties.tsv").read_text(encoding="utf-8").splitlines()
    rows = [line.split("\t") for line in table if not line.startswith("#")]
    values = dict(line.split("=", 1) for line in node.alluxio("getConf", "--master").stdout.splitlines())
    own, other = [], []
    for name, _, kind, _, dynamic, *_ in rows:
        if dynamic == "no" or not values.get(name):
            continue
        own.append(f"{name}={values[name]}")
        if (value := another_value(name, kind, values[name])) is not None:
            other.append(f"{name}={value}")
    assert len(other) > 120
    made, ended = [], threading.Event()

    def work(number):
        while not ended.is_set():
            path = folder / f"load{number}-{len(made)}"
            path.write_bytes(b"x" * 5000)
            assert path.read_bytes() == b"x" * 5000 and path.name in os.listdir(folder)
            path.rename(path.with_suffix(".new"))
            path.with_suffix(".new").unlink()
            made.append(path)

    with ThreadPoolExecutor() as pool:
        workers = [pool.submit(work, number) for number in range(2)]
        try:
            for pairs in (other[::2], other[1::2], own[::2], own[1::2]):
                code, output = update(*pairs)
                assert (code, output.splitlines()[0]) == (0, f"Updated {len(pairs)} configs")
                assert ("\nalluxio.worker.network.keepalive.time takes effect with the next start of workers\n" in output
                        ) == any(one.startswith("alluxio.worker.network.keepalive.time=") for one in pairs)
                before = len(made)
                wait_until(lambda before=before: len(made) > before + 20 or any(one.done() for one in workers),
                           "more files are created")
        finally:
            ended.set()
        for worker in workers:
            worker.result()
    files = [*node.directory.glob("**/run/worker-*.updates"), *node.directory.glob("**/updates.properties")]
    assert len(files) == 2
    for kept in files:
        wait_until(lambda kept=kept: "alluxio.worker.network.keepalive.time=30sec\n" in kept.read_text(),
                   f"{kept} stores the value for the next start")
    assert 'keepalive.time value="30sec" needs_restart_of="workers"' in (node.directory / "worker.log").read_text()


@needs_fuse
def follow_path_defaults(node, point):
    """Check that per-path defaults apply. The cluster's write type must be MUST_CACHE."""
    numbers = itertools.count()

    def add(path, *pairs):
        options = [word for pair in pairs for word in ("--property", f"alluxio.user.{pair}")]
        return node.alluxio("fsadmin", "pathConf", "add", *options, path).stdout

    def status(path):
        return json.loads(node.alluxio("fs", "stat", "--json", path).stdout)

    def written(directory):
        name = f"{directory}/{next(numbers)}"
        (point / name).write_text("x")
        return status(f"/{name}")

    (point / "own/sub").mkdir(parents=True)
    (point / "owner").mkdir()
    assert add("/own", "file.writetype.default=through", "file.create.ttl=1h", "file.replication.max=2") == ""
    assert add("/own/sub", "file.writetype.default=MUST_CACHE", "block.size.bytes.default=2MB", "app.id=a") == \
        "Only Alluxio's Java clients may heed alluxio.user.app.id for a path\n"
    wait_until(lambda: written("own/sub")["blockSizeBytes"] == 2 << 20, "the mount applies the path defaults")
    node.alluxio("fs", "touch", "/own/touched")
    node.alluxio("fs", "distributedCp", "/after", "/own/copied")
    for file, persisted in ((written("own"), True), (status("/own/touched"), True), (status("/own/copied"), True),
                            (written("own/sub"), False)):
        assert (file["persisted"], file["ttl"], file["replicationMax"]) == (persisted, 3600000, 2)
    assert not written("owner")["persisted"]
    add("/own", "file.readtype.default=NO_CACHE")
    cold = written("own")["path"]
    assert node.alluxio("fs", "cat", cold).stdout == "x" and status(cold)["inAlluxioPercentage"] == 0
    node.alluxio("fsadmin", "pathConf", "remove", "-R", "/own")
    wait_until(lambda: not written("own")["persisted"], "the mount drops the path defaults")


@pytest.mark.slow
def test_properties_are_updated_at_run_time_and_survive_a_restart(make_node):
    node = make_node({"alluxio.conf.dynamic.update.enabled": "true"})
    node.start()

    def update(*pairs):
        done = node.alluxio(f"-D{RETRY}={DEADLINE_S // 2}s", "fsadmin", "updateConf", *pairs, check=False)
        return done.returncode, done.stdout

    def is_unpersisted(name):
        return "persistenceState=NOT_PERSISTED" in node.alluxio("fs", "stat", f"/{name}").stdout

    with mounted(node) as mount:
        (mount.point / "before").write_text("x")
        assert not is_unpersisted("before")
        # The worker sees the second update long before its next heartbeat is due.
        assert update("alluxio.worker.block.heartbeat.interval=1h")[0] == 0
        wait_until(lambda: 'value="1h"' in (node.directory / "worker.log").read_text(), "the worker logs the update")
        assert update("alluxio.user.file.writetype.default=MUST_CACHE",
                      "alluxio.worker.block.heartbeat.interval=300ms") == (0, "Updated 2 configs\n")
        for log in ("fuse-mnt.log", "worker.log"):
            wait_until(lambda log=log: "key=alluxio.worker.block.heartbeat.interval value=\"300ms\""
                       in (node.directory / log).read_text(), f"{log} shows the update")
        (mount.point / "after").write_text("x")
        assert is_unpersisted("after")
        # The update also applies to a program's very first operation.
        node.alluxio("fs", "touch", "/first")
        node.alluxio("fs", "distributedCp", "/after", "/copied")
        assert is_unpersisted("first") and is_unpersisted("copied")
        follow_path_defaults(node, mount.point)
        change_everything_under_load(node, mount.point, update)
    code, output = update("alluxio.user.file.writetype.default=NO", "alluxio.user.file.wrong=1")
    assert code == 255
    assert output.startswith("Failed to update the following keys: ") and "not one of MUST_CACHE" in output
    node.master.kill()
    node.start_master()
    assert "MUST_CACHE" in node.alluxio("getConf", "--master", "alluxio.user.file.writetype.default").stdout
    assert update("--unset", "alluxio.user.file.writetype.default") == (0, "Updated 1 configs\n")
    assert "ASYNC_THROUGH" in node.alluxio("getConf", "--master", "alluxio.user.file.writetype.default").stdout
    for wrong, reason in (("alluxio.master.network.max.inbound.message.size=10", "at least 2097152 bytes"),
                          ("alluxio.worker.network.flowcontrol.window=4GB", "at most 2147483647 bytes"),
                          ("alluxio.user.block.size.bytes.default=0", "at least 1024 bytes"),
                          ("alluxio.user.file.writetype.default=NONE", "not be stored anywhere"),
                          ("alluxio.user.block.size.bytes.default=1PB", "at most 1099511627776 bytes"),
                          ("alluxio.user.file.replication.min=-5", "at least 0"),
                          ("alluxio.worker.tieredstore.level0.dirs.quota=1GB,bogus", "a size of at least 1MB"),
                          ("alluxio.worker.tieredstore.level0.dirs.quota=500", "a size of at least 1MB"),
                          ("alluxio.worker.ramdisk.size=500", "at least 1048576 bytes"),
                          ("alluxio.master.worker.timeout=0", "at least 1000 ms"),
                          ("alluxio.master.worker.register.lease.count=0", "at least 1"),
                          ("alluxio.master.daily.backup.time=25:99", "from 00:00 to 23:59"),
                          ("alluxio.master.backup.directory=${nope}", "${nope} is not defined")):
        checked = node.alluxio("validateConf", f"-D{wrong}", check=False)
        for code, output in (update(wrong), (checked.returncode, checked.stdout)):
            assert code == 255 and f"{wrong}: " in output and reason in output
    none = "alluxio.user.file.writetype.default=NONE"
    for done in (node.alluxio("fsadmin", "pathConf", "add", "--property", none, "/", check=False),
                 node.alluxio("fs", f"-D{none}", "touch", "/nowhere", check=False),
                 node.run("alluxio-fuse", f"-D{none}", "mount", "-n", str(mount.point), "/", check=False)):
        assert done.returncode != 0 and "not be stored anywhere" in done.stdout + done.stderr
    for fixed in "alluxio.conf.dynamic.update.enabled=false", "alluxio.fuse.web.bind.host=no.such.host":
        assert "put it into the site file" in update(fixed)[1]


@needs_fuse
def test_the_invalidation_long_poll_is_not_logged_as_slow(master_node):
    with mounted(master_node, properties=["alluxio.user.logging.threshold=50ms"]) as mount:
        time.sleep(0.5)  # the master holds each long poll for 200 ms
        assert "WatchChanges ms=" not in mount.daemon.text()


def test_the_doctor_names_servers_that_are_configured_differently(master_node):
    master_node.format_worker()
    master_node.start_worker("-Dalluxio.locality.order=rack,node")
    wait_until(lambda: "key: alluxio.locality.order\n" in master_node.alluxio("fsadmin", "doctor").stdout,
               "the master has checked the worker's configuration")
    output = master_node.alluxio("fsadmin", "doctor").stdout
    assert output.startswith("Server-side configuration errors (those properties are required to be identical): \n")
    assert re.search(r"    value: rack,node \(127\.0\.0\.1:\d+\)\n", output)
    assert re.search(r"    value: node,rack \(127\.0\.0\.1:\d+\)\n", output)
    assert output.endswith("All worker storage paths are in working state.\n")
    overview = web_json(master_node.web_port, "master/webui_overview")
    assert [overview[f"configCheck{field}"] for field in ("Status", "ErrorNum", "WarnNum")] == ["FAILED", 1, 0]
    [error] = overview["configCheckErrors"]["SERVER"]
    assert error["name"] == "alluxio.locality.order" and len(error["values"]["Optional[rack,node]"]) == 1
    assert error["values"]["Optional[node,rack]"] == [f"127.0.0.1:{master_node.rpc_port}"]


def test_the_doctor_knows_that_workers_follow_an_update(make_node):
    key = "alluxio.security.group.mapping.cache.timeout"
    node = make_node({"alluxio.conf.dynamic.update.enabled": "true"}).start()

    def status():
        return web_json(node.web_port, "master/webui_overview")["configCheckStatus"]

    wait_until(lambda: web_json(node.web_port, "master/worker_count") == 1, "the worker has registered")
    node.alluxio("fsadmin", "updateConf", f"{key}=2min")
    assert status() == "PASSED" and key not in node.alluxio("fsadmin", "doctor").stdout
    node.worker.stop()
    node.start_worker(f"-D{key}=3min")  # overrides the update
    wait_until(lambda: status() == "FAILED", "the master has checked the worker's configuration")


def test_format_masters_goes_to_every_host(make_node, monkeypatch):
    """Uses a fake ssh that only records its arguments."""
    node = make_node()
    programs = node.directory / "programs"
    programs.mkdir()
    (programs / "ssh").write_text(f'#!/bin/sh\nprintf "%s\\n" "$*" >>{node.directory}/asked\n')
    (programs / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    assert "Success" in node.run("alluxio", "formatMasters").stdout  # only this host
    (node.conf / "masters").write_text("# comment\nmaster-1\n\nlocalhost\nmaster-2 # another\n")
    assert node.run("alluxio", "formatMasters").stdout.count("Success") == 1
    asked = (node.directory / "asked").read_text().splitlines()
    assert sorted(line.split(" master-")[1].split(" ")[0] for line in asked) == ["1", "2"]
    assert all(f" ALLUXIO_CONF_DIR='{node.conf}' " in line for line in asked)
    assert all(line.endswith("/alluxio' 'formatJournal'") for line in asked)


SUPERUSER = pwd.getpwuid(os.geteuid()).pw_name
CHANGES = (["raft", "stepdown"], ["raft", "transfer", "{}"], ["raft", "pause", "{}", "--force"],
           ["raft", "resume", "{}"], ["raft", "set-priority", "{}", "3"], ["raft", "snapshot"],
           ["raft", "add", "127.0.0.1:1", "--force"], ["raft", "remove", "{}", "--force"],
           ["fsadmin", "journal", "checkpoint"],
           ["fsadmin", "journal", "quorum", "elect", "-address", "{}"],
           ["fsadmin", "journal", "quorum", "remove", "-domain", "MASTER", "-address", "{}"],
           ["fsadmin", "decommissionWorker", "--addresses", "127.0.0.1"],
           ["fsadmin", "backup"], ["fsadmin", "metrics", "clear", "--master"],
           ["fsadmin", "updateConf", "alluxio.master.worker.timeout=1min"],
           ["fsadmin", "pathConf", "add", "--property", "alluxio.user.file.writetype.default=MUST_CACHE", "/"],
           ["fsadmin", "pathConf", "remove", "/"])


def as_user(name):
    return f"-Dalluxio.security.login.username={name}"


def test_only_superusers_administer_masters(master_node):
    address = raft_address(master_node)
    for change in CHANGES:
        done = master_node.alluxio(*[word.format(address) for word in change], as_user("nobody"),
                                   check=False)
        output = done.stdout + done.stderr
        assert done.returncode != 0, (change, output)
        assert "user=nobody is not a super user" in output and "must not be stopped" not in output, (change, output)
        assert f"the master's own user, {SUPERUSER}, or a member of the group supergroup" in output
    assert master_node.alluxio("raft", "info", as_user("nobody")).returncode == 0
    master_node.alluxio("fsadmin", "journal", "quorum", "info", "-domain", "MASTER",
                        as_user("nobody"))
    assert not list(master_node.ufs.iterdir())


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize("property, value", [
    ("alluxio.security.authorization.permission.supergroup", "nogroup"),
    ("alluxio.security.authorization.permission.enabled", "false"),
    ("alluxio.security.authentication.type", "NOSASL")])
def test_other_users_administer_masters_if_configured(make_node, property, value):
    node = make_node({property: value})
    node.format_master()
    node.start_master()
    node.alluxio("raft", "snapshot", as_user("nobody"))
    node.alluxio("fsadmin", "backup", as_user("nobody"))
