"""A user error makes the program exit at once with a nonzero code and one line that names the cause
and the fix."""

import os
import signal
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from conftest import DEADLINE_S, Daemon, binaries, free_ports, wait_until
from mounts import is_mounted, mounted, needs_fuse

PROGRAMS = ["alluxio-master", "alluxio-worker", "alluxio-fuse", "alluxio"]
ORDINARY = {"alluxio-master": [], "alluxio-worker": [], "alluxio-fuse": ["mount", "/nosuch"],
            "alluxio": ["fs", "ls", "/"]}


def error_line(done):
    """Return the single error line of a failed program, ignoring log lines."""
    assert done.returncode not in (0, -signal.SIGABRT, -signal.SIGSEGV), done
    lines = [line for line in (done.stdout + done.stderr).splitlines() if " event=" not in line]
    assert len(lines) == 1, done
    return lines[0]


def refused(node, program, *arguments):
    return error_line(node.run(program, *arguments, check=False))


def validate(node):
    """Run validateConf. The result's stdout lacks the first line, which names the site file."""
    done = node.run("alluxio", "validateConf", check=False)
    first, done.stdout = done.stdout.split("\n", 1)
    assert first == f"Site file: {node.conf}/alluxio-site.properties"
    return done


@contextmanager
def listener():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        yield taken.getsockname()[1]


@pytest.mark.parametrize("program", PROGRAMS)
class TestEveryProgram:
    def test_wrong_unit(self, make_node, program):
        node = make_node({"alluxio.worker.ramdisk.size": "5furlongs"})
        line = refused(node, program, *ORDINARY[program])
        assert "alluxio-site.properties:" in line
        assert "alluxio.worker.ramdisk.size" in line and "5furlongs" in line and "KB, MB" in line

    @pytest.mark.parametrize("key, value", [
        ("alluxio.network.tls.enabled", "true"),
        ("alluxio.security.authentication.type", "KERBEROS"),
        ("alluxio.security.authentication.type", "CUSTOM"),
        ("alluxio.hadoop.security.authentication", "kerberos"),
        ("alluxio.master.mount.table.root.option.alluxio.hadoop.security.authentication", "KERBEROS"),
        ("alluxio.security.authorization.capability.enabled", "true"),
    ])
    def test_security_setting_that_is_not_implemented(self, make_node, program, key, value):
        node = make_node({key: value})
        line = refused(node, program, *ORDINARY[program])
        assert key in line and ("is not implemented" in line or "unknown security setting" in line)
        done = validate(node)
        assert done.returncode != 0 and done.stdout.count(line.split(": ", 1)[1]) == 1

    def test_line_without_a_value(self, make_node, program):
        node = make_node()
        with open(node.conf / "alluxio-site.properties", "a", encoding="utf-8") as site:
            site.write("alluxio.worker.rpc.port\n")
        line = refused(node, program, *ORDINARY[program])
        assert "alluxio-site.properties:" in line
        assert 'alluxio.worker.rpc.port: "" is not an integer' in line

    def test_override_without_a_value(self, make_node, program):
        assert "write -Dkey=value" in refused(make_node(), program, "-Dalluxio.x", *ORDINARY[program])

    def test_unknown_override(self, make_node, program):
        line = refused(make_node(), program, "-Dalluxio.worker.rpc.prot=1", *ORDINARY[program])
        assert "alluxio.worker.rpc.prot" in line and "alluxio.worker.rpc.port" in line

    def test_missing_configuration(self, make_node, program):
        line = refused(make_node(), program, "-C", "/nosuch", *ORDINARY[program])
        assert "/nosuch" in line and "-C" in line

    def test_wrong_option(self, make_node, program):
        done = make_node().run(program, "--nosuch", check=False)
        assert done.returncode != 0
        lines = (done.stdout + done.stderr).splitlines()
        assert "--nosuch" in lines[0] and ("See 'alluxio help'" in lines[0] or "usage" in lines[1].lower())


def test_unknown_property_of_the_site_file(make_node):
    """Alluxio accepts it, since site files outlive releases. So the master only logs it, but
    validateConf fails."""
    node = make_node({"alluxio.worker.rpc.prot": "1", "my.own.key": "1"})
    line = error_line(validate(node))
    assert "alluxio-site.properties" in line
    assert "alluxio.worker.rpc.prot" in line and "alluxio.worker.rpc.port" in line
    node.format_master()
    node.start_master()
    assert "event=unknown_property" in node.master.text()
    assert validate(make_node()).stdout == "Configuration is valid.\n"


WITHOUT_EFFECT = {  # key: (value, start of the reason, programs that log it)
    "alluxio.master.audit.logging.queue.capacity": ("5", "unless alluxio.master.audit.logging.enabled=true", "master"),
    "alluxio.master.journal.gc.period": ("2min", "the journal is never stored in", "master"),
    "alluxio.master.metastore.dir": ("/rocks", "unless alluxio.master.metastore.inode=ROCKS", "master"),
    "alluxio.master.throttle.enabled": ("true", "throttling is not built yet", "master"),
    "alluxio.network.tls.ssl.context.provider.classname": ("a.B", "TLS is not built yet", "master worker fuse"),
    "alluxio.user.conf.sync.interval": ("5min", "only Java clients have a thread that", "fuse"),
    "alluxio.worker.network.netty.boss.threads": ("2", "only Alluxio's Java programs have Netty", "worker"),
    "alluxio.worker.tieredstore.level1.alias": ("SSD", "unless alluxio.worker.tieredstore.levels>1", "worker"),
}


@needs_fuse
def test_properties_without_effect(make_node):
    """An Alluxio site file works unchanged, but each program logs its ineffective properties."""
    node = make_node({key: value for key, (value, *_) in WITHOUT_EFFECT.items()})
    *warnings, verdict = validate(node).stdout.splitlines()
    assert verdict == "Configuration is valid."
    assert len(warnings) == len(WITHOUT_EFFECT)
    for line, (key, (value, reason, _)) in zip(warnings, WITHOUT_EFFECT.items()):
        colon = "" if reason.startswith("unless ") else ":"
        assert line.startswith(f"{key}={value} has no effect here{colon} {reason}")
    node.start()
    with mounted(node) as mount:
        for name, daemon in [("master", node.master), ("worker", node.worker), ("fuse", mount.daemon)]:
            lines = [line for line in daemon.text().splitlines() if "event=property_without_effect" in line]
            for key, (value, reason, programs) in WITHOUT_EFFECT.items():
                found = [line for line in lines if f' key={key} value="{value}" reason="{reason}' in line]
                assert len(found) == (name in programs.split()), (name, key, lines)


ADDRESSES = "alluxio.master.embedded.journal.addresses"
ELECTION = "alluxio.master.embedded.journal.election.timeout"


@pytest.mark.parametrize("properties, named", [
    ({"alluxio.master.journal.type": "UFS"}, "alluxio.master.journal.type=UFS"),
    ({ADDRESSES: "a:19200,b:19200"}, f"not among {ADDRESSES}=a:19200,b:19200"),
    ({ADDRESSES: "OWN,a:19200,a:19200"}, f"{ADDRESSES}: a:19200 is already a member"),
    ({ADDRESSES: "OWN,:19200"}, f'{ADDRESSES}: ":19200" is not host:port'),
    ({"alluxio.master.hostname": ""}, "alluxio.master.hostname"),
    ({f"{ELECTION}.min": "2s", f"{ELECTION}.max": "1s"}, f"{ELECTION}.min=2000ms"),
    ({"alluxio.security.authorization.permission.umask": "8"}, "umask=8"),
    ({"alluxio.security.group.mapping.class": "my.Groups"}, "mapping.class=my.Groups"),
    ({"alluxio.master.mount.table.root.ufs": "nosuch://a"}, "no under file system for the URI"),
    ({"alluxio.master.mount.table.root.ufs": "s3://"}, "a bucket is missing"),
    ({"alluxio.master.rpc.addresses": "a"}, '"a" is not host:port'),
    ({"alluxio.master.rpc.port": "1", "alluxio.master.web.port": "1"}, "are both 1"),
    ({"alluxd.master.mount.allowed.prefixes": "s3://"}, '"s3://" is not a prefix'),
])
def test_validate_conf_reports_the_same_errors_as_the_master(make_node, properties, named):
    node = make_node()
    own = f"127.0.0.1:{node.properties['alluxio.master.embedded.journal.port']}"
    node.properties.update({key: value.replace("OWN", own) for key, value in properties.items()})
    node.write_conf()
    done = validate(node)
    line = done.stdout.splitlines()[0]  # a worker error may follow
    assert done.returncode != 0 and named in line
    assert line == refused(node, "alluxio-master")


@pytest.mark.parametrize("program, key, value", [
    ("alluxio-worker", "alluxio.worker.tieredstore.levels", "0"),
    ("alluxio-worker", "alluxio.worker.tieredstore.level0.dirs.path", "relative"),
    ("alluxio-worker", "alluxio.worker.page.store.page.size", "5000"),
    ("alluxio-worker", "alluxio.worker.data.folder.permissions", "700"),
    ("alluxio-worker", "alluxio.worker.bind.host", "not..a.host"),
    ("alluxio-worker", "alluxd.worker.lease.socket", "relative"),
    ("alluxio-fuse", "alluxio.fuse.mount.options", "nosuch"),
])
def test_validate_conf_reports_the_same_errors_as_workers_and_mounts(make_node, program, key, value):
    node = make_node({key: value})
    assert error_line(validate(node)) == refused(node, program, *ORDINARY[program])


@needs_fuse
def test_no_mount_starts_with_an_unknown_auth_policy(node, tmp_path):
    node.properties["alluxio.fuse.auth.policy.class"] = "my.Policy"
    node.write_conf()
    line = refused(node, "alluxio-fuse", "mount", "-n", str(tmp_path))
    assert "my.Policy is not implemented" in line
    done = validate(node)
    assert done.returncode != 0 and line in done.stdout


def test_validate_conf_reports_a_missing_site_file(tmp_path):
    done = subprocess.run([binaries() / "alluxio", "-C", tmp_path, "validateConf"], text=True,
                          capture_output=True, timeout=DEADLINE_S, check=False)
    assert done.stdout.startswith(f"Site file: none found in {tmp_path}\n")


def test_the_job_web_port_binds_its_own_host(make_node):
    port = free_ports(1)[0]
    node = make_node({"alluxd.job.master.enabled": "true", "alluxio.job.master.web.port": port,
                      "alluxio.job.master.web.bind.host": "127.0.0.2"})
    node.format_master()
    node.start_master()
    socket.create_connection(("127.0.0.2", port), DEADLINE_S).close()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", port), DEADLINE_S)


def test_a_valid_configuration_need_not_name_the_hosts_of_workers(make_node):
    node = make_node({ADDRESSES: "a:19200,b:19200"})
    del node.properties["alluxio.master.hostname"]
    node.write_conf()
    note, verdict = validate(node).stdout.splitlines()
    assert "No master can run on this host" in note and f"{ADDRESSES}=a:19200,b:19200" in note
    assert verdict == "Configuration is valid."


def test_validate_conf_checks_the_root_ufs_only_on_a_master_host(make_node):
    node = make_node()
    node.ufs.rmdir()
    assert f"alluxio.master.mount.table.root.ufs={node.ufs}" in error_line(validate(node))
    node.properties["alluxio.master.hostname"] = "192.0.2.1"
    node.write_conf()
    assert validate(node).stdout == "Configuration is valid.\n"


def test_validate_conf_fails_for_a_large_quota_only_on_a_worker_host(make_node):
    node = make_node({"alluxio.worker.ramdisk.size": "900PB"})
    assert f"900.00PB is more than the file system of {node.ram} has" in error_line(validate(node))
    del node.properties["alluxio.worker.hostname"]
    node.properties["alluxio.master.hostname"] = "192.0.2.1"
    node.write_conf()
    note, verdict = validate(node).stdout.splitlines()
    assert note.startswith("No worker can run on this host: ") and verdict == "Configuration is valid."
    (node.ram / "alluxioworker").mkdir()
    assert "900.00PB" in error_line(validate(node))


@pytest.mark.parametrize("option, hint", [
    ("readonly", "did you mean ro?"), ("alow_other", "did you mean allow_other?"),
    ("attr_timout=1", "did you mean attr_timeout?"), ("attr_timeout", "needs a value")])
def test_a_wrong_mount_option_gets_a_hint(make_node, option, hint):
    assert refused(make_node(), "alluxio-fuse", "mount", "-o", option, "/nosuch").endswith(hint)


def test_ports_in_use(make_node):
    node = make_node()
    node.format_master()
    with listener() as port:
        for program, key in [("alluxio-master", "alluxio.master.rpc.port"),
                             ("alluxio-master", "alluxio.master.web.port"),
                             ("alluxio-worker", "alluxio.worker.rpc.port"),
                             ("alluxio-worker", "alluxio.worker.web.port")]:
            line = refused(node, program, f"-D{key}={port}")
            assert f"port {port}" in line and "in use" in line and "another" in line


def test_tier_directories(make_node, tmp_path):
    node = make_node()
    key = "alluxio.worker.tieredstore.level0.dirs"
    line = refused(node, "alluxio-worker", f"-D{key}.path=/proc/nosuch")
    assert f"{key}.path" in line and "/proc/nosuch" in line and "create it" in line
    (tmp_path / "file").write_text("")
    line = refused(node, "alluxio-worker", f"-D{key}.path={tmp_path}/file")
    assert f"{tmp_path}/file is not a directory" in line
    line = refused(node, "alluxio-worker", f"-D{key}.quota=1000TB")
    assert f"{key}.quota" in line and str(node.ram) in line and "lower" in line
    line = refused(node, "alluxio-worker", "-Dalluxio.worker.data.folder.permissions=0700")
    assert "alluxio.worker.data.folder.permissions=0700: want rwx------" in line


def test_a_group_that_does_not_exist(make_node):
    line = refused(make_node(), "alluxio-worker", "-Dalluxd.worker.lease.socket.group=nosuch")
    assert "alluxd.worker.lease.socket.group=nosuch: there is no such group" in line


@pytest.mark.skipif(os.geteuid() != 0, reason="becomes an ordinary user")
def test_tier_directory_of_another_user(make_node):
    node = make_node()
    os.chmod(node.directory, 0o755)
    done = subprocess.run(["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                           str(binaries() / "alluxio-worker"), "-C", str(node.conf)],
                          capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    line = error_line(done)
    assert str(node.ram) in line and "cannot write" in line
    os.chown(node.ram, 65534, 65534)  # as if another user had created /dev/shm/alluxio first
    line = refused(node, "alluxio-worker")
    assert f"{node.ram} belongs to user 65534" in line and "chown" in line


def user_may_mount():
    if not os.path.exists("/dev/fuse"):
        return False
    conf = Path("/etc/fuse.conf")
    lines = conf.read_text().splitlines() if conf.exists() else []
    return os.stat("/dev/fuse").st_mode & 0o006 == 0o006 and "user_allow_other" not in lines


@pytest.mark.skipif(os.geteuid() != 0 or not user_may_mount(), reason="becomes an ordinary user")
def test_allow_other_that_the_host_forbids(make_node):
    node = make_node().start()
    point = node.directory / "of-a-user"
    point.mkdir()
    logs = node.directory / "logs-of-a-user"
    logs.mkdir()
    for each in (point, logs):
        os.chown(each, 65534, 65534)
    os.chmod(node.directory, 0o755)
    done = subprocess.run(["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                           str(binaries() / "alluxio-fuse"), "-C", str(node.conf),
                           f"-Dalluxio.logs.dir={logs}", "mount", "-n", "-o", "allow_other",
                           str(point)],
                          capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode != 0
    assert "user_allow_other" in done.stderr and "/etc/fuse.conf" in done.stderr


def test_journals(make_node):
    node = make_node()
    line = refused(node, "alluxio-master")  # 'alluxio format' would empty the cache, too
    assert line.endswith("run: alluxio formatJournal") and "mounted" in line
    node.format_master()
    node.start_master()
    ports = free_ports(3)
    line = refused(node, "alluxio-master", f"-Dalluxio.master.rpc.port={ports[0]}",
                   f"-Dalluxio.master.web.port={ports[1]}", f"-Dalluxio.master.embedded.journal.port={ports[2]}")
    assert "another master" in line and str(node.work) in line and "stop it" in line


def test_a_journal_without_its_identity_is_reported_as_damaged(master_node):
    """Advice to format would make the operator erase the rest of the journal."""
    node = master_node
    node.master.stop()
    identity = node.work / "journal/identity"
    identity.unlink()
    line = refused(node, "alluxio-master")
    assert "is damaged" in line and f"{identity} is missing" in line
    assert "formatJournal" not in line


def test_an_alluxio_journal_is_not_overwritten(make_node):
    """Alluxio's journal is in the same folder as ours, and is the only way to roll back."""
    node = make_node()
    journal = node.work / "journal/raft/02511d47-d67c-49a3-9011-abb3109a44c1/current/raft-meta"
    journal.parent.mkdir(parents=True)
    journal.write_text("term=1")
    for arguments in ([], ["--format"]):
        line = refused(node, "alluxio-master", *arguments)
        assert "journal of Alluxio" in line and "move it away" in line
    assert journal.exists()


def test_missing_under_file_system(make_node):
    node = make_node({"alluxio.master.mount.table.root.ufs": "/no/such/dir"})
    node.format_master()
    line = refused(node, "alluxio-master")
    assert "alluxio.master.mount.table.root.ufs" in line and "/no/such/dir" in line


@pytest.mark.slow
def test_masters_that_cannot_be_reached(make_node, monkeypatch):
    monkeypatch.setenv("RES_OPTIONS", "timeout:1 attempts:1")  # the name server may not respond
    node = make_node({"alluxio.user.rpc.retry.max.duration": "1s",
                      "alluxio.worker.master.connect.retry.timeout": "1s"})
    point = node.directory / "mnt"
    point.mkdir()
    for program, arguments in [("alluxio", ["fs", "ls", "/"]), ("alluxio-worker", []),
                               ("alluxio-fuse", ["mount", str(point)])]:
        assert f"127.0.0.1:{node.rpc_port}" in refused(node, program, *arguments)
        line = refused(node, program, "-Dalluxio.master.hostname=no.such.host.invalid", *arguments)
        assert "no.such.host.invalid" in line
    node.format_master()
    master = node.start_master("-Dalluxio.master.hostname=no.such.host.invalid", wait=False)
    wait_until(lambda: "no.such.host.invalid" in master.text(), "the master names the host")
    # If the name server does not respond, the master starts anyway: it may be back soon.
    if "event=hostname_not_resolved" not in master.text():
        assert master.process.wait(DEADLINE_S) != 0
        assert "alluxio.master.hostname" in master.text()


@needs_fuse
def test_mount_points(make_node, tmp_path):
    node = make_node().start()
    point = tmp_path / "mnt"
    assert f"mkdir -p {point}" in refused(node, "alluxio-fuse", "mount", str(point))
    point.write_text("")
    assert "not a directory" in refused(node, "alluxio-fuse", "mount", str(point))
    assert "not empty" in refused(node, "alluxio-fuse", "mount", str(tmp_path))
    point.unlink()
    point.mkdir()
    assert "alluxio fs mkdir /nosuch" in refused(node, "alluxio-fuse", "mount", str(point), "/nosuch")
    assert "frobnicate" in refused(node, "alluxio-fuse", "mount", "-o", "frobnicate", str(point))
    assert "not a mount" in refused(node, "alluxio-fuse", "umount", str(point))
    node.run("alluxio-fuse", f"-Dalluxio.logs.dir={tmp_path}/logs", "mount", str(point))
    try:
        assert "umount" in refused(node, "alluxio-fuse", "mount", str(point))
        held = os.open(point, os.O_RDONLY)
        line = refused(node, "alluxio-fuse", "umount", str(point))
        os.close(held)
        assert "in use" in line and "-f" in line
    finally:
        node.run("alluxio-fuse", "umount", "-f", str(point))
    assert not is_mounted(point)


@needs_fuse
class TestMountingEndsWithASignal:
    """Mounting retries an unavailable master for minutes. A signal must interrupt that."""

    # With the default of 10 s, it may exit before the signal.
    PATIENT = {"alluxio.user.rpc.retry.max.duration": "2min"}

    def test_in_the_foreground(self, make_node):
        node = make_node(self.PATIENT)
        point = node.directory / "mnt"
        point.mkdir()
        daemon = Daemon("alluxio-fuse", ["-C", str(node.conf), "mount", "-n", str(point)], node.directory / "fuse.log")
        wait_until(lambda: daemon_blocks(daemon.pid, signal.SIGTERM), "the daemon has blocked SIGTERM")
        assert daemon.stop() == -signal.SIGTERM
        assert not is_mounted(point)

    def test_in_the_background(self, make_node):
        node = make_node(self.PATIENT)
        point = node.directory / "mnt"
        point.mkdir()
        process = subprocess.Popen(
            [str(binaries() / "alluxio-fuse"), "-C", str(node.conf), f"-Dalluxio.logs.dir={node.directory}/logs",
             "mount", str(point)], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        log = node.directory / "logs" / "fuse.log"
        wait_until(log.exists, "the mount daemon has started")
        process.send_signal(signal.SIGINT)
        out, err = process.communicate(timeout=DEADLINE_S)
        assert process.returncode != 0 and out == "" and "interrupted" in err
        assert not is_mounted(point)
        done = subprocess.run(["pgrep", "-f", f"alluxio-fuse -C {node.conf}"], capture_output=True, check=False)
        assert done.stdout == b""


def daemon_blocks(pid, number):
    with open(f"/proc/{pid}/status", encoding="ascii") as status:
        blocked = next(line for line in status if line.startswith("SigBlk"))
    return int(blocked.split()[1], 16) >> (number - 1) & 1


@needs_fuse
def test_the_mount_daemon_does_not_keep_stdout_open(make_node):
    node = make_node().start()
    point = node.directory / "mnt"
    point.mkdir()
    try:
        # capture_output reads until all writers have closed the pipe.
        done = node.run("alluxio-fuse", f"-Dalluxio.logs.dir={node.directory}/logs", "mount", str(point))
        assert "Successfully mounted" in done.stdout
        assert is_mounted(point)
    finally:
        node.run("alluxio-fuse", "umount", str(point))


@pytest.mark.parametrize("command", ["--help", "mount --help", "mount -h", "umount --help", "stat --help"])
def test_help_of_the_mount_is_no_error(make_node, command):
    out = make_node().run("alluxio-fuse", *command.split())
    assert out.stdout.startswith("Usage: alluxio-fuse mount") and out.stderr == ""


@pytest.mark.parametrize("key, value", [("alluxio.zookeeper.enabled", "true"), ("alluxio.master.journal.type", "UFS")])
def test_external_leader_election_is_refused(make_node, key, value):
    """If the setting were ignored, each master would lead with its own namespace."""
    line = refused(make_node({key: value}), "alluxio-master")
    assert f"{key}={value}" in line and "alluxio.master.embedded.journal.addresses" in line
