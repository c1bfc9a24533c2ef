"""The audit log entry of each operation. The expected lines are those of Alluxio 2.9.3 for the same
calls, with two exceptions: a removed file's permissions are logged, and a denied removal is not
logged as allowed."""

import os
import re
from datetime import datetime, timedelta

import grpc
import pytest

from conftest import wait_until, web_json
from masters import Masters
from wire import Channel

LINE = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} INFO AUDIT_LOG - succeeded=(\w+)\tallowed=(\w+)\t"
                  r"ugi=([^\t]*) \(AUTH=SIMPLE\)\tip=/127\.0\.0\.1:\d+\tcmd=([^\t]*)\tsrc=([^\t]*)\tdst=([^\t]*)\t"
                  r"perm=([^\t]*)\texecutionTimeUs=\d+\tproto=rpc")
ENABLED = "alluxio.master.audit.logging.enabled"


def test_each_operation_logs_one_line(make_node):
    node = make_node({ENABLED: "true", "alluxio.conf.dynamic.update.enabled": "true"})
    node.format_master()
    node.start_master()
    me = os.environ.get("USER", "root")
    root, nobody = Channel(node.master_address, me), Channel(node.master_address, "nobody")
    log, began = node.work / "logs" / "master_audit.log", datetime.now()

    def entries():
        lines = log.read_text(encoding="utf-8").splitlines() if log.exists() else []
        found = [LINE.fullmatch(line) for line in lines]
        assert None not in found, lines
        times = [datetime.strptime(line[:23], "%Y-%m-%d %H:%M:%S,%f") for line in lines]
        assert all(began - timedelta(seconds=1) < each for each in times), lines
        return [(" ".join([*match.group(1, 2), match.group(3).split(",")[0], *match.group(4, 5, 6)]),
                 match.group(7).split(":")[-1]) for match in found]

    root.fs("CreateDirectory", path="/d")
    root.fs("CreateFile", path="/d/f")
    root.fs("CompleteFile", path="/d/f")
    root.fs("GetStatus", path="/d/f")
    with pytest.raises(grpc.RpcError):
        root.fs("GetStatus", path="/d/none")
    root.fs("SetAttribute", path="/d/f", options={"mode": {"ownerBits": 7, "groupBits": 1, "otherBits": 1}})
    root.fs("SetAttribute", path="/d", options={"owner": "nobody"})
    root.list("/d")
    root.fs("Rename", path="/d/f", dstPath="/d/g\n")
    for name, fields in ("CreateDirectory", {"path": "/x"}), ("Remove", {"path": "/d", "options": {"recursive": True}}):
        with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
            nobody.fs(name, **fields)
    with pytest.raises(grpc.RpcError, match="Permission denied"):
        nobody.fs("Mount", alluxioPath="/m", ufsPath=str(node.conf))
    nobody.fs("GetStatus", path="/d")
    root.fs("Remove", path="/d/g\n")
    expected = [
        (f"true true {me} mkdir /d null", "rwxr-xr-x"),
        (f"true true {me} createFile /d/f null", "rw-r--r--"),
        (f"true true {me} completeFile /d/f null", "rw-r--r--"),
        (f"true true {me} getFileInfo /d/f null", "rw-r--r--"),
        (f"false true {me} getFileInfo /d/none null", "null"),
        (f"true true {me} chmod /d/f null", "rw-------"),
        (f"true true {me} chown /d null", "rwxr-xr-x"),
        (f"true true {me} listStatus /d null", "rwxr-xr-x"),
        (f"true true {me} rename /d/f /d/g\\x0a", "rw-------"),
        ("false false nobody mkdir /x null", "null"),
        ("false false nobody delete /d null", "rwxr-xr-x"),
        ("false false nobody mount /m null", "null"),
        ("true true nobody getFileInfo /d null", "rwxr-xr-x"),
        (f"true true {me} delete /d/g\\x0a null", "rw-------"),
    ]
    wait_until(lambda: len(entries()) >= len(expected), "the lines are written")
    assert entries() == expected
    with pytest.raises(grpc.RpcError, match="PERMISSION_DENIED"):
        nobody.call("MetaMasterConfigurationService", "UpdateConfiguration", properties={ENABLED: "false"})
    root.call("MetaMasterConfigurationService", "UpdateConfiguration", properties={"aws.secretKey": "hush"})
    root.call("MetaMasterConfigurationService", "UpdateConfiguration", properties={ENABLED: "false"})
    root.fs("GetStatus", path="/d")
    root.call("MetaMasterConfigurationService", "UpdateConfiguration", properties={ENABLED: "true"})
    root.fs("Exists", path="/d")
    root.fs("UpdateUfsMode", ufsPath="/")
    node.alluxio("fsadmin", "backup", "/saved", "-Dalluxio.security.login.username=nobody", check=False)
    node.alluxio("fsadmin", "backup", "/saved")
    node.alluxio("fsadmin", "journal", "checkpoint")
    node.master.stop()  # flushes the queued lines
    assert entries()[len(expected):] == [
        (f"false false nobody updateConf {ENABLED}=false null", "null"),
        (f"false true {me} updateConf aws.secretKey=****** null", "null"),
        (f"true true {me} updateConf {ENABLED}=false null", "null"),
        (f"true true {me} updateConf {ENABLED}=true null", "null"),
        (f"true true {me} exists /d null", "rwxr-xr-x"),
        (f"true true {me} updateUfsMode / null", "null"),
        ("false false nobody backup null null", "null"),
        (f"true true {me} backup /saved null", "null"),
        (f"true true {me} checkpoint null null", "null")]
    output = (node.directory / "master.log").read_text()
    assert f'command=updateConf subject="{ENABLED}=false" detail="" user={me} code=OK' in output and "hush" not in output


def test_the_web_ui_reports_lost_audit_lines(make_node):
    node = make_node({ENABLED: "true"})
    (node.work / "logs" / "master_audit.log").mkdir(parents=True)
    node.format_master()
    node.start_master()
    node.alluxio("fs", "mkdir", "/d")
    wait_until(lambda: "log lines are being dropped" in str(web_json(node.web_port, "master/webui_overview")["problems"]),
               "the web UI lists the problem")


def test_a_new_leader_audits_from_its_first_call(make_node):
    masters = Masters(make_node, properties={"alluxio.conf.dynamic.update.enabled": "true"}).start(worker=False)
    first = masters.wait_for_leader()
    masters.channel().call("MetaMasterConfigurationService", "UpdateConfiguration", properties={ENABLED: "true"})
    first.master.stop()  # hands the leadership over
    leader = masters.wait_for_leader()
    output = leader.master.text()
    assert "event=audit_log on" in output[:output.rindex("event=serving_as_leader")]
    for master in masters.masters:
        master.master.kill()  # a graceful stop would look for a successor
