"""A real HDFS in one JVM: two name nodes and HttpFS (tests/java/hdfs/src/HdfsCluster.java)."""

import os
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

JAVA = Path(__file__).resolve().parent.parent / "java"
TARGET = JAVA / "target/hdfs"

# Use short listing pages, so that a few names span several. Make data nodes retry the active name
# node more often.
SETTINGS = ["dfs.ls.limit=40", "dfs.client.failover.sleep.base.millis=100",
            "dfs.client.failover.sleep.max.millis=500",
            # The data node closes a WebHDFS upload on an event loop and sleeps there until the name
            # node has heard of the last block: by default 400 ms, doubled on each retry.
            "dfs.client.block.write.locateFollowingBlock.initial.delay.ms=10",
            "dfs.client.block.write.locateFollowingBlock.max.delay.ms=200",
            "dfs.client.block.write.locateFollowingBlock.retries=300"]
# A blocked event loop stalls all of its connections. The default is two loops per processor.
EVENT_LOOPS = "-Dio.netty.eventLoopThreads=32"
# Raise the JVM's priority. It serves thousands of sequential calls, and each would otherwise wait
# for a CPU behind the other tests.
AHEAD = ["nice", "-n", "-10"] if os.geteuid() == 0 else []
LOGGING = """log4j.rootLogger=WARN,A
log4j.appender.A=org.apache.log4j.ConsoleAppender
log4j.appender.A.target=System.err
log4j.appender.A.layout=org.apache.log4j.PatternLayout
log4j.appender.A.layout.ConversionPattern=%d %p %c: %m%n
"""


def build():
    """Build the cluster, offline if the jars are cached. Return the first error line, or ""."""
    command = ["mvn", "-q", "-B", "-f", str(JAVA / "hdfs/pom.xml"), "package", "dependency:copy-dependencies",
               f"-DoutputDirectory={TARGET}/lib"]
    if subprocess.run([*command, "-o"], capture_output=True, check=False).returncode == 0:
        return ""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return "" if done.returncode == 0 else next(
        (line for line in done.stdout.splitlines() if line.startswith("[ERROR]")), "it failed")


class Hdfs:
    """`webhdfs` holds the addresses of both name nodes, and `httpfs` the address of HttpFS. `site`
    is the clients' configuration file, in which the name service is "cluster"."""

    def __init__(self):
        """Start the cluster. Call build() first."""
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
        """Send a command: "stop 0" stops name node 0, "activate 1" makes name node 1 active."""
        self.process.stdin.write(text + "\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline() == "done\n"

    def close(self):
        self.process.stdin.close()
        self.process.wait()
        self.folder.cleanup()

    def ask(self, method, path, operation, data=None):
        """Send a request directly to HttpFS, bypassing Alluxd, and return the reply's body."""
        url = f"http://{self.httpfs}/webhdfs/v1{urllib.parse.quote(path)}?user.name=root&{operation}"
        body = [] if data is None else ["-H", "Content-Type: application/octet-stream", "--data-binary", "@-"]
        return subprocess.run(["curl", "-sS", "--fail-with-body", "-X", method, *body, url], input=data,
                              capture_output=True, check=True).stdout
