"""A real HDFS with two name nodes, and HttpFS, in one JVM (tests/java/hdfs/src/HdfsCluster.java)."""

import os
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

JAVA = Path(__file__).resolve().parent.parent / "java"
TARGET = JAVA / "target/hdfs"

# Short pages, so that few names make several. Data nodes look for the active name node more often.
SETTINGS = ["dfs.ls.limit=40", "dfs.client.failover.sleep.base.millis=100",
            "dfs.client.failover.sleep.max.millis=500",
            # The data node closes a WebHDFS upload on an event loop, and sleeps there until the name
            # node has heard of the last block: by default 400 ms, doubled on each retry.
            "dfs.client.block.write.locateFollowingBlock.initial.delay.ms=10",
            "dfs.client.block.write.locateFollowingBlock.max.delay.ms=200",
            "dfs.client.block.write.locateFollowingBlock.retries=300"]
# A blocked event loop stalls all of its connections. The default is two loops per processor.
EVENT_LOOPS = "-Dio.netty.eventLoopThreads=32"
# Thousands of calls go to it, one after the other. Beside many other tests each would wait for its turn on a processor.
AHEAD = ["nice", "-n", "-10"] if os.geteuid() == 0 else []
LOGGING = """log4j.rootLogger=WARN,A
log4j.appender.A=org.apache.log4j.ConsoleAppender
log4j.appender.A.target=System.err
log4j.appender.A.layout=org.apache.log4j.PatternLayout
log4j.appender.A.layout.ConversionPattern=%d %p %c: %m%n
"""


def build():
    """Offline where the jars are there already. The last line of what went wrong, or ""."""
    command = ["mvn", "-q", "-B", "-f", str(JAVA / "hdfs/pom.xml"), "package", "dependency:copy-dependencies",
               f"-DoutputDirectory={TARGET}/lib"]
    if subprocess.run([*command, "-o"], capture_output=True, check=False).returncode == 0:
        return ""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return "" if done.returncode == 0 else next(
        (line for line in done.stdout.splitlines() if line.startswith("[ERROR]")), "it failed")


class Hdfs:
    """`webhdfs` are the addresses of both name nodes, `httpfs` is that of HttpFS, `site` the file that
    clients need: in it the name service is "cluster"."""

    def __init__(self):
        """After build()."""
        self.folder = tempfile.TemporaryDirectory(prefix="alluxd-hdfs-")
        self.home = Path(self.folder.name)
        self.site = self.home / "conf/core-site.xml"
        self.site.parent.mkdir()
        for name in ("log4j.properties", "httpfs-log4j.properties"):
            (self.site.parent / name).write_text(LOGGING)
        with open(self.home / "output", "w", encoding="utf-8") as output:
            self.process = subprocess.Popen(
                [*AHEAD, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx384m",
                 EVENT_LOOPS, "--add-opens",
                 "java.base/java.lang=ALL-UNNAMED", "-cp", f"{self.site.parent}:{TARGET}/hdfs-1.jar:{TARGET}/lib/*",
                 "HdfsCluster", str(self.home), "2", *SETTINGS],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=output, text=True)
        self.webhdfs = []
        for line in self.process.stdout:
            name, _, value = line.strip().partition("=")
            if name == "webhdfs":
                self.webhdfs.append(value)
            elif name == "httpfs":
                self.httpfs = value
            elif name == "ready":
                return
        raise RuntimeError((self.home / "output").read_text())

    def order(self, text):
        """"stop 0": name node 0 goes away; "activate 1": the other one takes over."""
        self.process.stdin.write(text + "\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline() == "done\n"

    def close(self):
        self.process.stdin.close()
        self.process.wait()
        self.folder.cleanup()

    def ask(self, method, path, operation, data=None):
        """Past us, at HttpFS: the body of its answer."""
        url = f"http://{self.httpfs}/webhdfs/v1{urllib.parse.quote(path)}?user.name=root&{operation}"
        body = [] if data is None else ["-H", "Content-Type: application/octet-stream", "--data-binary", "@-"]
        return subprocess.run(["curl", "-sS", "--fail-with-body", "-X", method, *body, url], input=data,
                              capture_output=True, check=True).stdout
