"""Administration of three masters: the `alluxio raft` commands, backups and rescue."""

import json
import os
import re
import subprocess
import time

import grpc
import pytest

from conftest import stop_process, wait_until
from masters import PATIENT, Masters
from test_admin import RAFT_PORT, SUPERUSER, as_user, backup, fill, raft_address, tree
from wire import Channel, common_pb2, meta_master_pb2


@pytest.fixture
def masters(make_node):
    return Masters(make_node, properties=PATIENT).start(worker=False)


class Shell:
    """Runs `alluxio raft`. A call returns the exit code and the parsed JSON output."""

    def __init__(self, masters):
        self.node = masters.node

    def __call__(self, *arguments):
        done = self.node.alluxio("raft", *arguments, "--json", check=False)
        return done.returncode, json.loads(done.stdout)

    def leader(self):
        return self("info")[1]["leader"]

    def member(self, master):
        for member in self("info")[1].get("members", []):  # empty if no master replies in time
            if member["address"] == raft_address(master):
                return member
        return None


@pytest.mark.slow(keep=1)
def test_raft_commands_transfer_leadership(masters):
    raft = Shell(masters)
    wait_until(lambda: raft("info")[0] == 0 and
               {member["lag"] for member in raft("info")[1]["members"]} == {0}, "all are up to date")
    info = raft("info")[1]
    assert info["voters"] == info["votersReachable"] == 3
    assert sorted(member["role"] for member in info["members"]) == ["FOLLOWER", "FOLLOWER", "LEADER"]
    one, other = masters.standbys()

    assert raft("transfer", raft_address(one)) == (
        0, {"done": True, "message": f"{raft_address(one)} leads"})
    assert raft("election", "transfer", "-peers", "ignored", "-address", raft_address(other))[0] == 0
    assert raft.leader() == raft_address(other)
    assert raft("group", "list", "-peers", "ignored", "-serverAddress", "ignored")[0] in (0, 2)
    assert raft("stepdown")[0] == 0 and raft.leader() != raft_address(other)
    assert raft("transfer", "nobody:1")[0] == 255
    for arguments in (["stepdown", raft_address(one)], ["transfer"], ["info", "x"], ["transfer", "x", "1"]):
        assert masters.node.alluxio("raft", *arguments, check=False).returncode == 1

    leader = masters.wait_for_leader()
    one, other = masters.standbys()
    assert raft("pause", raft_address(one))[0] == 0
    for next_one in (other, leader):  # refused: one more failure could leave no leader
        code, answer = raft("pause", raft_address(next_one))
        assert code == 4 and "alluxio raft resume" in answer["message"]
    assert raft("pause", raft_address(other), "--force")[0] == 0
    assert raft("info")[0] == 2 and raft.member(other)["electionsPaused"]
    leader.master.kill()
    wait_until(lambda: raft("info")[0] == 3, "there is no leader")
    assert raft("resume", raft_address(other))[0] == 0
    assert masters.wait_for_leader() is other  # the first one is still paused
    assert raft("info")[0] == raft("snapshot")[0] == 2
    other.master.kill()
    for silent in (leader, other):  # each member has its own error, although all share one host
        wait_until(lambda: f"{silent.master_address}:" in (raft.member(silent) or {}).get("error", ""),
                   "the error names the master")


CLOCK = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
/* An hour ahead. */
int clock_gettime(clockid_t id, struct timespec *out)
{
    int rc = syscall(SYS_clock_gettime, id, out);
    out->tv_sec += id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE ? 3600 : 0;
    return rc;
}
"""


@pytest.mark.slow
@pytest.mark.skipif("ALLUXD_SANITIZED" in os.environ, reason="a sanitizer must be loaded first")
def test_clock_skew_is_reported(masters, tmp_path):
    raft = Shell(masters)
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")
    # Two slow replies (3 s at most) can cause that much apparent skew.
    assert all(abs(member["clockAheadMs"]) < 4000 for member in raft("info")[1]["members"])
    (tmp_path / "clock.c").write_text(CLOCK)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", tmp_path / "clock.so", tmp_path / "clock.c"],
                   check=True)
    ahead, other = masters.standbys()
    ahead.master.stop()
    ahead.start_master(environment={**os.environ, "LD_PRELOAD": str(tmp_path / "clock.so")})
    wait_until(lambda: (raft.member(ahead) or {}).get("role") == "FOLLOWER", "the master has rejoined")
    code, info = raft("info")
    assert code == 2
    for member in info["members"]:
        off = 3600000 if member["address"] == raft_address(ahead) else 0
        assert abs(member["clockAheadMs"] - off) < 4000
    lines = [line for line in masters.node.alluxio("raft", "info", check=False).stdout.splitlines()
             if "its clock is" in line]
    assert len(lines) == 1 and lines[0].startswith(raft_address(ahead))
    assert lines[0].endswith(" s ahead of the others')")
    other.master.stop()  # with two clocks that differ, neither is known to be right
    code, info = raft("info")
    assert sorted(round(member["clockAheadMs"] / 10000) for member in info["members"]
                  if "clockAheadMs" in member) == [-360, 360]


def test_usage_errors_are_reported_as_json(make_node):
    node = make_node()
    for arguments in (["what"], ["transfer"], ["info", "x"], ["info", "--what"], ["transfer", "a", "1"], [],
                      ["peer", "setPriority", "-addressPriority", "a|1", "-addressPriority", "b|2"]):
        done = node.alluxio("raft", "--json", *arguments, check=False)
        assert done.returncode == 1, arguments
        assert not json.loads(done.stdout)["done"], arguments
        done = node.alluxio("raft", *arguments, "--json", check=False)
        assert done.returncode == 1 and json.loads(done.stdout)["message"], arguments
    code = node.alluxio("raft", "info", "--json", "-Dalluxio.master.rpc.addresses=nonsense", check=False)
    assert code.returncode != 0
    assert "alluxio.master.rpc.addresses" in json.loads(code.stdout)["message"]


@pytest.mark.slow
def test_the_highest_priority_leads(masters):
    raft = Shell(masters)
    standby = masters.standbys()[0]
    assert raft("peer", "setPriority", "-addressPriority", f"{raft_address(standby)}|7")[0] == 0
    wait_until(lambda: raft.leader() == raft_address(standby), "the master with the highest priority leads")
    assert raft.member(standby)["priority"] == 7
    other = masters.standbys()[0]
    code, answer = raft("elect", "-address", raft_address(other))
    assert code == 0 and "priorities of all masters were reset to 1" in answer["message"]
    assert raft.member(standby)["priority"] == 1  # otherwise the leadership would move back

    leader = masters.wait_for_leader()
    down = masters.standbys()[0]
    assert raft("set-priority", raft_address(leader), "7")[0] == 0
    down.master.kill()
    wait_until(lambda: not raft.member(down)["reachable"], "the master is reported unreachable")
    assert raft("transfer", raft_address(down))[0] == 4
    assert raft("transfer", "nobody:1")[0] == 255
    assert raft.member(leader)["priority"] == 7  # a refused command changes nothing


@pytest.mark.slow(keep=1)
def test_masters_are_removed_and_added(masters):
    raft = Shell(masters)
    one, other = masters.standbys()
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")
    code, answer = raft("remove", raft_address(masters.wait_for_leader()))
    assert code == 4 and "alluxio raft transfer" in answer["message"]
    one.master.kill()
    code, answer = raft("remove", raft_address(other))  # before the leader notices the failure
    assert code == 4 and "no majority" in answer["message"]
    assert raft("remove", raft_address(masters.wait_for_leader()))[0] == 4
    assert raft("remove", raft_address(one))[0] == 0
    assert raft("info")[1]["voters"] == 2
    one.format_master()
    one.start_master()
    # A configured master soon joins on its own.
    wait_until(lambda: raft("promote", raft_address(one))[0] == 0, "the master is a voter again")
    assert raft("add", raft_address(one))[0] == 255  # already a member

    assert raft("remove", raft_address(one))[0] == 0
    one.master.stop()
    for address in (raft_address(one), "127.0.0.1:1"):
        code, answer = raft("add", address)
        assert code == 4 and f"no master answers at {address}" in answer["message"]
    assert raft("info")[1]["voters"] == 2
    one.format_master()
    one.start_master()
    code, answer = raft("add", raft_address(one))
    # It is configured, so it may have joined on its own by now.
    assert (code == 0 and "has a vote" in answer["message"]) or "is already a member" in answer["message"]
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")
    code, taken = raft("snapshot")
    assert code == 0 and len(taken) == 3 and all(each["checkpointBytes"] > 0 for each in taken)
    code, taken = raft("snapshot", "create", "-peerId", raft_address(one).replace(":", "_"))
    assert code == 0 and [each["address"] for each in taken] == [raft_address(one)]
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")


@pytest.mark.slow
@pytest.mark.sanitized
def test_a_standby_takes_the_backup_and_all_masters_restore_it(masters):
    node = masters.node
    fill(node)
    before = tree(node)
    leader = masters.wait_for_leader()
    uri = backup(node)
    took = [master for master in masters.masters if "event=backup_taken" in master.master.text()]
    assert len(took) == 1 and took[0] is not leader
    for master in masters.masters:
        master.master.stop()
    for master in masters.masters:
        master.format_master()
    for master in masters.masters:
        master.start_master("-i", uri, wait=False)
    leader = masters.wait_for_leader()
    assert tree(node) == before
    leader.master.kill()
    masters.wait_for_leader()
    assert tree(node) == before


@pytest.mark.slow
def test_the_daily_backup_is_taken_once_across_leader_changes(make_node):
    time_of_day = time.strftime("%H:%M", time.gmtime(time.time() - 12 * 3600))
    masters = Masters(make_node, properties={"alluxio.master.daily.backup.enabled": "true",
                                             "alluxio.master.daily.backup.time": time_of_day})
    folder = masters.node.ufs / "alluxio_backups"
    folder.write_text("in the way")
    masters.start(worker=False)

    def output():
        return "".join(each.master.text() for each in masters.masters)

    wait_until(lambda: re.search("event=daily_backup_failed .*alluxio_backups.* action=retry", output()),
               "the failure is logged")
    folder.unlink()
    for each in masters.masters:  # otherwise the next retry is minutes away
        each.master.kill()
    for each in masters.masters:
        each.start_master(wait=False)
    taken = wait_until(lambda: list(folder.glob("alluxio-backup-*")), "a backup is taken")
    masters.wait_for_leader().master.kill()
    wait_until(lambda: "event=daily_backup_exists " in output(), "the next leader finds the existing backup")
    assert list(folder.iterdir()) == taken


def test_a_standby_takes_the_backup_regardless_of_the_login_user(make_node):
    masters = Masters(make_node, properties={**PATIENT, "alluxio.security.login.username": "nobody"})
    masters.start(worker=False)
    assert "not a super user" in masters.node.alluxio("fsadmin", "backup", check=False).stdout
    backup(masters.node, as_user(SUPERUSER))
    assert "event=backup_taken" not in masters.wait_for_leader().master.text()


@pytest.mark.slow
def test_backups_work_after_a_leader_change_during_a_backup(masters):
    silent, successor, leader = masters.masters  # the order in which they are asked for a backup
    raft = Shell(masters)
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")
    assert raft("transfer", raft_address(leader))[0] == 0
    wait_until(lambda: masters.leads(leader) and raft("info")[0] == 0, "the new leader serves and reaches all masters")
    stop_process(silent.master)  # each leader waits for this master first, then for the other one
    for each in (leader, successor):
        channel = Channel(each.master_address)
        channel.call("MetaMasterClientService", "Backup",
                     options=meta_master_pb2.BackupPOptions(runAsync=True))
        if each is leader:
            channel.call("JournalMasterClientService", "TransferLeadership",
                         serverAddress=common_pb2.NetAddress(
                             host="127.0.0.1", rpcPort=successor.properties[RAFT_PORT]))
            wait_until(lambda: masters.leads(successor), "the successor leads")
    silent.master.kill()
    wait_until(lambda: masters.node.alluxio("fsadmin", "backup", check=False).returncode == 0,
               "a backup is taken")


@pytest.mark.slow
def test_a_single_master_joins_a_cluster_under_a_new_name(make_node):
    masters = Masters(make_node, properties=PATIENT)
    first, *others = masters.masters
    alone = ("-Dalluxio.master.hostname=localhost", "-Dalluxio.master.rpc.addresses=",
             "-Dalluxio.master.embedded.journal.addresses=")
    first.run("alluxio-master", *alone, "--format")
    first.start_master(*alone)
    first.master.stop()
    first.start_master()
    for master in others:
        master.format_master()
        master.start_master()
    raft = Shell(masters)
    wait_until(lambda: raft("info")[0] == 0, "all three are members under their configured names")
    assert raft("transfer", raft_address(first))[0] == 0
    assert raft("stepdown")[0] == 0 and raft.leader() != raft_address(first)

    first.master.stop()
    first.format_master()  # as after the loss of its disk
    first.start_master()
    wait_until(lambda: raft("info")[0] == 0, "the master is up to date")
    wait_until(lambda: raft("transfer", raft_address(first))[0] == 0, "the master can lead again")


@pytest.mark.slow
def test_a_master_of_another_cluster_does_not_serve(masters):
    """The master ran standalone, then got the cluster's configuration without being formatted."""
    raft = Shell(masters)
    masters.node.alluxio("fs", "mkdir", "/ours")
    cluster = raft("info")[1]["clusterId"]
    stray = masters.masters[0]
    stray.master.stop()
    alone = ("-Dalluxio.master.rpc.addresses=", "-Dalluxio.master.embedded.journal.addresses=")
    stray.run("alluxio-master", *alone, "--format")
    stray.start_master(*alone)
    stray.master.stop()
    masters.wait_for_leader()
    for _ in range(2):  # the role survives a restart
        stray.start_master()
        wait_until(lambda: (raft.member(stray) or {}).get("role") == "FOREIGN", "the master reports itself as foreign")
        code, info = raft("info")
        member = raft.member(stray)
        assert code == 2 and member["role"] == "FOREIGN", member
        assert info["clusterId"] == cluster != member["clusterId"]
        assert not masters.leads(stray)
        assert "formatJournal" in masters.node.alluxio("raft", "info", check=False).stdout
        with pytest.raises(grpc.RpcError) as error:
            Channel(stray.master_address).call("FileSystemMasterClientService", "GetStatus", path="/")
        assert "formatJournal" in error.value.details()
        assert tree(masters.node)[0].endswith("/ours")
        assert stray.master.text().count("event=journal_foreign") == 1
        stray.master.stop()
    stray.format_master()
    stray.start_master()
    wait_until(lambda: raft("info")[0] == 0, "the master has joined the cluster")


@pytest.mark.slow
def test_a_leader_that_cannot_serve_reports_why_and_steps_down(masters):
    """Only one master has the backup that all are configured to restore."""
    masters.node.alluxio("fs", "mkdir", "/only-here")
    uri = backup(masters.node, str(masters.node.directory), "--local")
    missing = masters.node.directory / "missing"
    for master in masters.masters:
        master.master.stop()
    for master in masters.masters:
        master.format_master()
        master.start_master("-i", str(missing), wait=False)
    raft = Shell(masters)
    wait_until(lambda: any(str(missing) in member.get("stateError", "")
                           for member in raft("info")[1].get("members", [])), "the leader reports the error")
    last = masters.masters[-1]
    last.master.stop()
    last.start_master("-i", uri, wait=False)
    masters.wait_for_leader()
    assert any("/only-here" in line for line in tree(masters.node))


@pytest.mark.slow
def test_a_cluster_that_has_a_leader_is_not_rescued(masters):
    """Otherwise the stale master would replace the masters that continued without it."""
    raft = Shell(masters)
    stale = masters.masters[2]
    stale.master.stop()
    masters.wait_for_leader()
    masters.node.alluxio("fs", "mkdir", "/later")
    leader = raft.leader()
    for force in ((), ("--force",)):
        result = stale.alluxio("raft", "rescue", *force, "--json", check=False)
        answer = json.loads(result.stdout)
        assert result.returncode != 0 and not answer["done"], answer
        assert f"{leader} leads" in answer["message"], answer
    stale.start_master()
    wait_until(lambda: raft("info")[0] == 0, "the master is a follower again")
    assert tree(masters.node)[0].endswith("/later")


@pytest.mark.slow
def test_rescue_turns_the_surviving_master_into_a_cluster(masters):
    raft = Shell(masters)
    fill(masters.node)
    before = tree(masters.node)
    survivor, *lost = masters.masters
    for master in lost:
        master.master.kill()
    wait_until(lambda: raft("info")[0] == 3, "no leader is left")
    survivor.master.stop()

    result = survivor.alluxio("raft", "rescue", check=False)
    assert result.returncode == 4 and "Nothing was changed" in result.stdout
    result = survivor.alluxio("raft", "rescue", "--json", check=False)
    answer = json.loads(result.stdout)
    assert result.returncode == 4 and "Nothing was changed" in answer["message"]
    assert answer["entry"] > 5 and answer["term"] > 0 and not answer["done"]
    answer = json.loads(survivor.alluxio("raft", "rescue", "--force", "--json").stdout)
    assert answer["done"] and "only one of its cluster" in answer["message"]
    survivor.start_master()
    masters.wait_for_leader()
    assert tree(masters.node) == before
    for master in lost:  # they come back, and would form a majority
        master.start_master()
    wait_until(lambda: all((raft.member(master) or {}).get("role") == "FOREIGN" for master in lost),
               "both report themselves as foreign")
    assert raft("info")[0] == 2 and raft.leader() == raft_address(survivor)
    assert tree(masters.node) == before
    for master in lost:
        master.master.stop()
        master.format_master()
        master.start_master()
        wait_until(lambda: raft("promote", raft_address(master))[0] == 0, "the master is a voter again")
    wait_until(lambda: raft("info")[0] == 0, "all masters are healthy")
