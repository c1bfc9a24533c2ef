"""alluxio-start.sh and alluxio-stop.sh with daemons that start, fail to start or have died:
locally, and on other hosts through alluxio-masters.sh and alluxio-workers.sh."""

import contextlib
import os
import re
import signal
import subprocess
import tarfile

import pytest

from conftest import DEADLINE_S, ROOT, binaries, wait_until


@pytest.fixture
def node(make_node):
    node = make_node()
    node.alluxio("format")
    yield node
    node.run("alluxio-stop.sh", "all", check=False)


def pid_file(node, name):
    return node.work / "logs" / f"{name}.pid"


def pid(node, name):
    return int(pid_file(node, name).read_text())


def test_all_starts_and_stops(node):
    out = node.run("alluxio-start.sh", "all").stdout
    assert re.fullmatch(r"(Starting (master|worker) @ .*\n){2}", out)
    assert node.alluxio("fs", "leader").stdout == "127.0.0.1\n"
    first = pid(node, "master")
    out = node.run("alluxio-start.sh", "-N", "all").stdout
    assert out == (f"The master is running already (pid {first}).\n"
                   f"The worker is running already (pid {pid(node, 'worker')}).\n")
    out = node.run("alluxio-start.sh", "local").stdout  # restarts them, as Alluxio does
    assert f"Stopped master (pid {first})." in out and pid(node, "master") != first
    assert re.fullmatch(r"Stopped worker .*\nStopped master .*\n", node.run("alluxio-stop.sh", "all").stdout)
    assert node.run("alluxio-stop.sh", "local").stdout == "No worker is running here.\nNo master is running here.\n"


def test_daemons_start_and_stop_individually(node):
    for name in ("master", "worker"):
        assert f"Starting {name} @" in node.run("alluxio-start.sh", name).stdout
    for name in ("workers", "masters"):
        assert f"Stopped {name[:-1]} (pid" in node.run("alluxio-stop.sh", name).stdout


def test_format_affects_only_this_host(node):
    """Other masters must not be formatted: they may have the data that this one lost."""
    (node.directory / "conf" / "masters").write_text("127.0.0.1\nanother.invalid\n")
    out = node.run("alluxio-start.sh", "-f", "master").stdout
    assert "another.invalid" not in out
    assert node.alluxio("fs", "leader").stdout == "127.0.0.1\n"


def test_stale_pid_files(node):
    node.run("alluxio-start.sh", "master")
    pid_file(node, "worker").write_text(f"{pid(node, 'master')}\n")  # simulates PID reuse
    assert node.run("alluxio-stop.sh", "worker").stdout == "No worker is running here.\n"
    assert node.alluxio("fs", "leader").stdout == "127.0.0.1\n"
    pid_file(node, "worker").write_text("4194304\n")
    assert "Starting worker" in node.run("alluxio-start.sh", "worker").stdout


def test_zombie_does_not_count_as_running(node):
    """PID 1 of a container might never reap its children."""
    ended = subprocess.Popen([str(binaries() / "alluxio-worker"), "--help"], stdout=subprocess.DEVNULL)

    def is_zombie():
        with open(f"/proc/{ended.pid}/status", encoding="ascii") as status:
            return "State:\tZ" in status.read()
    wait_until(is_zombie, "it has ended")
    pid_file(node, "worker").parent.mkdir(exist_ok=True)
    pid_file(node, "worker").write_text(f"{ended.pid}\n")
    assert node.run("alluxio-stop.sh", "worker").stdout == "No worker is running here.\n"
    ended.wait()


def test_a_misspelt_key_is_reported_once(make_node):
    done = make_node({"alluxio.worker.rpc.prot": "1"}).run("alluxio-start.sh", "all", check=False)
    assert done.stderr.count("event=unknown_property") == 1


def test_failed_start_is_reported(make_node):
    node = make_node()
    done = node.run("alluxio-start.sh", "all", check=False)  # not formatted
    assert done.returncode == 1
    assert re.fullmatch(r"alluxio-start.sh: the master ended: alluxio-master: .*run: alluxio formatJournal"
                        rf" \(its log: {node.work}/logs/master.out\)\n", done.stderr)
    assert not pid_file(node, "master").exists()
    assert "Starting master" in node.run("alluxio-start.sh", "-f", "master").stdout
    node.run("alluxio-stop.sh", "master")


def test_daemon_output_survives_a_restart(node):
    for name in ("master", "worker"):
        out = node.work / "logs" / f"{name}.out"
        out.parent.mkdir(exist_ok=True)
        out.write_text("event=serving\nits last word\n")
        node.run("alluxio-start.sh", name)
        before, after = out.read_text().split("its last word\n")
        # the script waited for the new line
        assert before == "event=serving\n" and "event=serving" in after
    node.run("alluxio-stop.sh", "all")
    done = node.run("alluxio-start.sh", "-Dalluxio.master.journal.type=UFS", "master", check=False)
    assert "the master ended: alluxio-master: alluxio.master.journal.type=UFS" in done.stderr


def test_large_log_is_rotated(node):
    out = node.work / "logs" / "master.out"
    out.parent.mkdir(exist_ok=True)
    out.write_text("its last word\n")
    os.truncate(out, 17 << 20)
    out.with_suffix(".out.1").write_text("an older one\n")
    node.run("alluxio-start.sh", "master")
    assert out.with_suffix(".out.2").read_text() == "an older one\n"
    assert out.with_suffix(".out.1").read_bytes().startswith(b"its last word\n")
    assert "event=serving" in out.read_text()


SSH = """#!/bin/bash
# Runs the command here, with the configuration of its host. No host is called "gone".
host=${*: -2:1}
[ -e "FOLDER/$host" ] || { echo "ssh: connect to host $host port 22: No route to host" >&2; exit 255; }
exec env -u ALLUXIO_CONF_DIR sh -c "$(sed "s|ALLUXIO_CONF_DIR='[^']*'|ALLUXIO_CONF_DIR=FOLDER/$host|" <<<"${*: -1}")"
"""


@pytest.fixture
def hosts(make_node, monkeypatch):
    """Two nodes that ssh reaches as h1 and h2. The first node's host files list both."""
    nodes = [make_node(), make_node()]
    folder = nodes[0].directory / "hosts"
    folder.mkdir()
    for i, node in enumerate(nodes):
        (folder / f"h{i + 1}").symlink_to(node.conf)
    (folder / "ssh").write_text(SSH.replace("FOLDER", str(folder)))
    (folder / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    for role in ("masters", "workers"):
        (nodes[0].conf / role).write_text("# all of them\nh1\n\n  h2 # the second\r\n")
    yield nodes
    for node in nodes:
        node.run("alluxio-stop.sh", "local", check=False)


@pytest.mark.slow
def test_all_hosts(hosts):
    out = hosts[0].run("alluxio-start.sh", "-f", "all").stdout
    for i, node in enumerate(hosts):
        for name in ("master", "worker"):
            assert re.search(rf"(?m)^\[h{i + 1}\] Starting {name} @ .* Logging to {node.work}/logs$", out)
        assert node.alluxio("fs", "leader").stdout == "127.0.0.1\n"
    out = hosts[0].run("alluxio-start.sh", "-N", "workers").stdout
    assert sorted(out.splitlines()) == [
        f"[h{i + 1}] The worker is running already (pid {pid(node, 'worker')})." for i, node in enumerate(hosts)]
    out = hosts[0].run("alluxio-stop.sh", "all").stdout
    assert re.fullmatch(r"(\[h[12]\] Stopped worker .*\n){2}(\[h[12]\] Stopped master .*\n){2}", out)


@pytest.mark.slow
def test_hosts_that_fail_are_named(hosts):
    first, second = hosts
    (first.conf / "masters").write_text("h1\nh2\ngone\n")
    (first.conf / "workers").write_text("h1\n")
    done = first.run("alluxio-start.sh", "-f", "all", check=False)
    # host "gone" may still have the old journal
    assert done.returncode != 0 and "Starting" not in done.stdout
    first.alluxio("format")
    done = first.run("alluxio-start.sh", "all", check=False)
    assert done.returncode != 0
    assert "[gone] ssh: connect to host gone port 22: No route to host\n" in done.stderr
    assert re.search(rf"(?m)^\[h2\] alluxio-start.sh: the master ended: .*\(its log: {second.work}/logs/master.out\)$",
                     done.stderr)
    assert "alluxio-masters.sh: failed on h2 gone\n" in done.stderr
    assert first.alluxio("fs", "leader").stdout == "127.0.0.1\n"
    assert pid_file(first, "worker").exists()  # workers start even if some masters fail
    done = first.run("alluxio-stop.sh", "all", check=False)
    assert done.returncode != 0 and "[h1] Stopped master" in done.stdout


def test_a_command_runs_on_all_hosts_at_once(hosts):
    met = hosts[0].directory / "it's here"
    script = 'echo "$1" >>"$2"; for i in $(seq 600); do [ $(wc -l <"$2") = 2 ] && exit; sleep 0.1; done; exit 1'
    hosts[0].run("alluxio-workers.sh", "sh", "-c", script, "sh", "two  $words", str(met))
    assert met.read_text() == "two  $words\n" * 2
    for limit, host in ("1", "h1"), ("-1", "h2"):
        out = hosts[0].run("alluxio-workers.sh", "-n", limit, "printenv", "ALLUXD_HOST").stdout
        assert out == f"[{host}] {host}\n"
    assert "there are 2 hosts, not 3" in hosts[0].run("alluxio-workers.sh", "-n", "3", "true", check=False).stderr


def test_ctrl_c_ends_the_command_on_all_hosts(hosts):
    begun = hosts[0].directory / "begun"
    with subprocess.Popen(["env", "--default-signal=INT", binaries() / "alluxio-workers.sh", "-C", hosts[0].conf,
                           "sh", "-c", 'echo >>"$0"; exec sleep 600', begun],
                          stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            wait_until(lambda: begun.exists() and begun.read_text() == "\n\n", "it runs on both")
            os.killpg(process.pid, signal.SIGINT)
            # returns once every process has closed the pipe
            process.communicate(timeout=DEADLINE_S)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def test_host_files_are_found_next_to_the_site_file(hosts):
    other = hosts[0].directory / "other"
    other.mkdir()
    (other / "workers").write_text("gone\n")
    places = f"-Dalluxio.site.conf.dir={other},{hosts[0].conf}"
    done = subprocess.run([binaries() / "alluxio-workers.sh", places, "echo"], capture_output=True, text=True,
                          check=True)
    assert sorted(done.stdout.splitlines()) == [f"[h1] {places}", f"[h2] {places}"]


def test_empty_host_file_is_an_error(hosts):
    (hosts[0].conf / "workers").write_text("# none\n")
    done = hosts[0].run("alluxio-stop.sh", "workers", check=False)
    assert done.returncode == 1 and done.stderr == f"alluxio-workers.sh: {hosts[0].conf}/workers names no host\n"


def test_collect_info_archives_the_logs_of_all_hosts(hosts):
    for i, node in enumerate(hosts):
        (node.work / "logs").mkdir(parents=True)
        (node.work / "logs" / "master.out").write_text(f"said by h{i + 1}\n")
    (hosts[0].conf / "masters").write_text("h1\ngone\n")
    done = hosts[0].run("alluxio", "collectInfo", "collectLog", str(hosts[0].directory / "info"))
    assert done.stderr == "alluxio-collect-info.sh: failed on gone\n"
    [archive] = (hosts[0].directory / "info").iterdir()
    assert done.stdout == f"Collected: {archive}\n"
    with tarfile.open(archive) as packed:
        files = {name.partition("/")[2]: packed.extractfile(name).read().decode()
                 for name in packed.getnames() if packed.getmember(name).isfile()}
    assert "No route to host" in files.pop("gone/errors.txt")
    assert {name: text for name, text in files.items() if text} == {
        f"h{i}/logs/master.out": f"said by h{i}\n" for i in (1, 2)}


@pytest.mark.parametrize("script", ["alluxio-start.sh", "alluxio-stop.sh", "alluxio-masters.sh", "alluxio-workers.sh",
                                    "alluxio-collect-info.sh", "alluxio-copy-dir.sh"])
def test_help_is_complete(node, script):
    """The help includes the last line of the header comment that it is taken from."""
    comment = (binaries() / script).read_text().split("\nset ")[0].splitlines()[1:]
    assert node.run(script, "-h").stdout.splitlines() == [line[2:] for line in comment]


@pytest.mark.parametrize("script", ["alluxio-start.sh", "alluxio-stop.sh"])
def test_wrong_arguments(node, script):
    for arguments, words in [((), "no ACTION"), (("frob",), "unknown ACTION frob"), (("--frob", "all"), "--frob"),
                             (("master", "worker"), "one ACTION")]:
        done = node.run(script, *arguments, check=False)
        assert done.returncode == 1 and words in done.stderr.splitlines()[-1]


def test_an_installed_tree_runs(make_node, tmp_path):
    """Run `cmake --install` into a DESTDIR, and run the programs from there."""
    build = binaries().parent
    subprocess.run(["cmake", "--install", str(build)], env={"DESTDIR": str(tmp_path), "PATH": "/usr/bin:/bin"},
                   check=True, capture_output=True)
    installed = next(tmp_path.rglob("alluxio-start.sh")).parent
    # the default of 5 s is too short for a slow master
    node = make_node({"alluxio.user.rpc.retry.max.duration": "30s"})

    def run(program, *arguments):
        done = subprocess.run([str(installed / program), "-C", str(node.conf), *arguments],
                              capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout
    run("alluxio", "format")
    try:
        run("alluxio-start.sh", "all")
        assert run("alluxio", "fs", "leader") == "127.0.0.1\n"
    finally:
        run("alluxio-stop.sh", "all")
    units = {path.name for path in tmp_path.rglob("*.service")}
    assert units == {"alluxio-master.service", "alluxio-worker.service", "alluxio-fuse@.service"}


def test_ceph_is_stopped_although_a_daemon_exits_by_itself(tmp_path):
    """ceph-fuse exits when it is unmounted. Simulate that right after the script has found it."""
    home = tmp_path / "ceph"
    (home / "run").mkdir(parents=True)
    (home / "lock").touch()
    (home / "run/fuse.pid").write_text("fake")
    grep = tmp_path / "grep"  # finds the daemon once; "fake" is not a PID, so kill fails
    grep.write_text('#!/bin/sh\nrm "$0"\n')
    grep.chmod(0o755)
    subprocess.run([ROOT / "scripts/ceph.sh", "stop", home], check=True, timeout=DEADLINE_S,
                   env={**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert not grep.exists() and not home.exists()
