"""`alluxio status`, --version, and the layout of the help."""

import json
import re

import pytest

from conftest import RETRY, wait_until, web_json
from masters import PATIENT, Masters


def test_status_shows_the_problems_of_the_web_page(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "64Mi"})

    def status(*options):
        return node.alluxio(f"-D{RETRY}=30s", "status", *options, check=False)

    assert node.alluxio(f"-D{RETRY}=100ms", "status", check=False).returncode == 3

    node.format_master()
    node.start_master()
    out = status()
    assert out.returncode == 2 and "Status:      degraded\n" in out.stdout
    assert "\nerror: No worker is running" in out.stdout
    errors = [each for each in web_json(node.web_port, "master/webui_overview")["problems"]
              if each["level"] == "error"]
    assert errors and all(f"error: {each['text']}\n" in out.stdout for each in errors)

    def healthy(*options):
        def ask():
            done = status(*options)
            return done.returncode == 0 and done.stdout
        return wait_until(ask, "the cluster is healthy")

    node.format_worker()
    node.start_worker()
    assert healthy().splitlines()[:5] == [
        "Status:      healthy",
        f"Leader:      {node.master_address}",
        "Workers:     1 live, 0 lost",
        "Cache:       0B of 64.00MB used (0 %)",
        "Unpersisted: 0 files waiting for the UFS"]

    node.alluxio("-Dalluxio.user.file.writetype.default=ASYNC_THROUGH",
                 "-Dalluxio.user.file.persistence.initial.wait.time=1h",
                 "fs", "copyFromLocal", __file__, "/waiting")
    summary = json.loads(healthy("--json"))
    assert summary["healthy"] and summary["filesToBePersisted"] == 1
    assert summary["capacityBytes"] == 64 << 20

    node.alluxio("fs", "rm", "/waiting")
    node.alluxio("fsadmin", "decommissionWorker", "--addresses",
                 f"{node.host.address}:{node.worker_web_port}", "--wait", "0s", check=False)
    wait_until(lambda: "error: All workers are decommissioned" in status().stdout, "it is degraded")


def test_status_with_three_masters(make_node):
    masters = Masters(make_node, properties=PATIENT).start()
    leader, (first, second) = masters.wait_for_leader(), masters.standbys()

    def wait_for_status(node, code, text):
        def matches():
            done = node.alluxio(f"-D{RETRY}=1s", "status", check=False)
            return done.returncode == code and text in done.stdout
        wait_until(matches, f"status exits with {code} and prints {text}")

    for node in (leader, first):
        wait_for_status(node, 0, f"Leader:      {leader.master_address}\n")
    first.master.kill()
    wait_for_status(second, 2, " is unreachable.\n")
    second.master.kill()
    wait_for_status(leader, 3, "No leading master is reachable")


@pytest.mark.parametrize("program", ["alluxio", "alluxio-master", "alluxio-worker", "alluxio-fuse"])
def test_version_names_alluxd_and_alluxio(make_node, program):
    node = make_node()
    version, _, commit = node.alluxio("version", "-r", "12").stdout.strip().partition("-")
    commit = f", commit {commit}" if commit else ""
    line = rf"{program} \(Alluxd\) [\d.]+{commit}, protocol \d+, compatible with Alluxio {version}\n"
    assert re.fullmatch(line, node.run(program, "--version").stdout)


@pytest.mark.parametrize("command", ["", "fs", "fsadmin", "job", "raft", "stress", "stress master"])
def test_help_fits_100_columns(make_node, command):
    lines = make_node().alluxio(*command.split(), "--help").stdout.splitlines()
    assert lines and [line for line in lines if len(line) > 100] == []


def test_a_commands_help_explains_its_options_and_gives_examples(make_node):
    text = make_node().alluxio("fs", "ls", "--help").stdout
    assert re.search(r"\nOptions:\n(.*\n)*    -R +List sub.*\n(.*\n)*Examples:\n    \$ alluxio fs ls ", text)


def test_help_begins_with_everyday_commands_and_explains_starting(make_node):
    text = make_node().alluxio("help").stdout
    assert re.findall(r"^    alluxio (\w+)", text, re.M)[:2] == ["status", "fs"]
    assert "alluxio-start.sh all" in text and "alluxio-fuse mount" in text
