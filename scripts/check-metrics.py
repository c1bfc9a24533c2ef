#!/usr/bin/python3
"""check-metrics.py [DASHBOARD...]: check the dashboards and alerts in conf/ against a cluster.

Starts three masters, two workers, a mount and Prometheus (packages prometheus and python3-grpc),
runs a small workload, and evaluates every expression in conf/grafana and conf/prometheus. Each must
be valid and return data. Then kills a worker and a standby, reads more data than the caches hold,
and waits for the corresponding alerts to fire. Prints any problems, and exits with 1 if there are
any. Takes two or three minutes.

Each DASHBOARD is the JSON file of a dashboard written for Alluxio. The script lists its panels that
get no data.

ALLUXD_BIN is the directory of the binaries, as in the end-to-end tests. prometheus and promtool
must be on PATH.
"""

import getpass
import json
import re
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from contextlib import ExitStack
from itertools import count, islice
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/e2e"))

from conftest import DEADLINE_S, Node, free_ports  # noqa: E402
from masters import PATIENT, Masters  # noqa: E402
from mounts import mounted  # noqa: E402
from monitoring import CONF, expressions, names  # noqa: E402

# These return data only after a failure or a rare event.
MAY_BE_EMPTY = ("alerts.yml:", "Oldest persist wait", "Queue length", "Checkpoint age")
FIRE = {"AlluxioWorkerDown", "AlluxioWorkersLost", "AlluxioMasterDown", "AlluxioCacheTooSmall"}


class Prometheus:
    """A Prometheus server that uses conf/prometheus, with only hosts and intervals changed."""

    def __init__(self, folder, jobs):
        self.port, = free_ports(1)
        config = (CONF / "prometheus/prometheus.yml").read_text(encoding="utf-8").replace("15s", "1s")
        for job, targets in jobs.items():
            config, count = re.subn(rf"(job_name: {job}\b.*\n(?: +(?!- ).*\n)+? +- targets: )\[.*\]",
                                    lambda match, to=targets: f"{match[1]}{json.dumps(to)}", config)
            assert count == 1, job
        rules = (CONF / "prometheus/alerts.yml").read_text(encoding="utf-8")
        (folder / "prometheus.yml").write_text(config, encoding="utf-8")
        rules = re.sub(r"\bfor: \d+[sm]", "for: 3s", rules).replace("[5m]", "[10s]")
        (folder / "alerts.yml").write_text(rules, encoding="utf-8")
        subprocess.run(["promtool", "check", "config", folder / "prometheus.yml"], check=True)
        self.process = subprocess.Popen(
            ["prometheus", f"--config.file={folder / 'prometheus.yml'}", f"--storage.tsdb.path={folder / 'data'}",
             f"--web.listen-address=127.0.0.1:{self.port}", "--log.level=warn"])

    def get(self, what, **arguments):
        url = f"http://127.0.0.1:{self.port}/api/v1/{what}?{urllib.parse.urlencode(arguments)}"
        try:
            with urllib.request.urlopen(url, timeout=10) as answer:
                return json.loads(answer.read())["data"]
        except urllib.error.HTTPError as error:
            if error.code == 503:  # still starting; wait() catches this as an OSError
                raise
            return json.loads(error.read())["error"]

    def wait(self, done, what):
        end = time.monotonic() + DEADLINE_S
        while True:
            try:
                left = done()
            except OSError:  # still starting
                left = "Prometheus"
            if not left:
                return True
            if time.monotonic() > end:
                print(f"check-metrics: {what}: {left}")
                return False
            time.sleep(0.5)


def work(masters, point):
    """Run a mixed workload, so that all metrics have data."""
    node = masters.node
    (node.ufs / "data").mkdir(exist_ok=True)
    for i in range(20):
        (node.ufs / f"data/{i}").write_bytes(b"x" * 100000)
    node.alluxio("fsadmin", "pathConf", "add", "--property", "alluxd.worker.cache.percent=50", "/data", check=False)
    for turn in range(3):
        for i in range(20):
            (point / f"data/{i}").read_bytes()
            (point / f"new{turn}-{i}").write_bytes(b"y" * 1000)
            (point / f"new{turn}-{i}").rename(point / f"old{turn}-{i}")
        node.alluxio("fs", "-Dalluxio.user.short.circuit.enabled=false", "cat", "/data/1")
    channel = masters.channel(getpass.getuser())  # use the same RPCs as Java clients
    channel.status("/data")
    channel.list("/data")
    channel.close()


def check_pages(pages):
    """Check that promtool can parse the pages. Ignore its lint warnings about Alluxio's names."""
    good = True
    for url in pages:
        with urllib.request.urlopen(url, timeout=10) as answer:
            said = subprocess.run(["promtool", "check", "metrics"], input=answer.read(), capture_output=True, check=False)
        if said.returncode not in (0, 3):
            print(f"check-metrics: {url}: {said.stderr.decode()}")
            good = False
    return good


def check_expressions(prometheus):
    good = True
    for text, where in expressions().items():
        found = prometheus.get("query", query=text)
        if isinstance(found, str) or (not found["result"] and not any(each in where for each in MAY_BE_EMPTY)):
            print(f"check-metrics: {where}: {found if isinstance(found, str) else 'no data'}: {text}")
            good = False
    for name, where in names().items():
        if not prometheus.get("query", query=f'{{__name__=~"{name}(_seconds_count)?"}}')["result"]:
            print(f"check-metrics: {where}: no such metric: {name}")
            good = False
    return good


def panels_of(part):
    for panel in part.get("panels", []):
        yield from [panel] if panel.get("targets") else panels_of(panel)


def name_empty_panels(prometheus, file):
    """Print the panels that get no data, substituting the variables of Alluxio's dashboard."""
    def has_data(target):
        text = target["expr"].replace("$masters", "alluxio-master").replace("$workers", "alluxio-worker")
        found = prometheus.get("query", query=text.replace("$alluxio_user", getpass.getuser()))
        return not isinstance(found, str) and found["result"]

    panels = list(panels_of(json.loads(Path(file).read_text(encoding="utf-8"))))
    empty = [panel["title"] for panel in panels if not all(map(has_data, panel["targets"]))]
    print(f"{file}: {len(panels) - len(empty)} of {len(panels)} panels have data. Empty:", ", ".join(empty) or "none")


def main():
    with tempfile.TemporaryDirectory(prefix="alluxd-") as top, ExitStack() as ends:
        made = []

        def make_node(properties=None, host=None):
            made.append(Node(Path(top) / f"node{len(made)}", properties, *([host] if host else [])))
            ends.callback(made[-1].close)
            return made[-1]

        masters = Masters(make_node, properties={**PATIENT, "alluxio.master.worker.timeout": "5s",
                                                 "alluxio.worker.ramdisk.size": "24MB"}).start()
        second = make_node(masters.shared)
        second.format_worker()
        second.start_worker()
        port, = free_ports(1)
        mount = ends.enter_context(mounted(masters.node, properties=[
            "alluxio.fuse.web.enabled=true", "alluxio.fuse.web.bind.host=127.0.0.1", f"alluxio.fuse.web.port={port}"]))
        jobs = {"alluxio-master": [f"127.0.0.1:{each.web_port}" for each in masters.masters],
                "alluxio-worker": [f"127.0.0.1:{each.worker_web_port}" for each in (masters.node, second)],
                "alluxio-fuse": [f"127.0.0.1:{port}"]}
        prometheus = Prometheus(Path(top), jobs)
        ends.callback(prometheus.process.terminate)
        good = prometheus.wait(
            lambda: 6 - len(prometheus.get("query", query="up == 1")["result"]), "targets not scraped")
        for _ in range(5):  # rates need several samples
            work(masters, mount.point)
            time.sleep(1)
        good &= check_pages(f"http://{each}/metrics/prometheus/" for targets in jobs.values() for each in targets)
        good &= check_expressions(prometheus)
        for file in sys.argv[1:]:
            name_empty_panels(prometheus, file)

        def active_alerts():
            return {each["labels"]["alertname"] for each in prometheus.get("alerts")["alerts"]}
        print("Alerts before:", ", ".join(sorted(active_alerts())) or "none")
        (masters.node.ufs / "large").mkdir()
        masters.standbys()[0].master.kill()
        numbers = count()

        def flood():
            for i in islice(numbers, 20):
                (masters.node.ufs / f"large/{i}").write_bytes(b"z" * (1 << 20))
                (mount.point / f"large/{i}").read_bytes()
            return "AlluxioCacheTooSmall" not in firing(prometheus)
        good &= prometheus.wait(flood, "AlluxioCacheTooSmall did not fire")
        second.worker.kill()
        fired = set()

        def missing_alerts():
            fired.update(firing(prometheus))
            return FIRE - fired - {"AlluxioCacheTooSmall"}
        good &= prometheus.wait(missing_alerts, "alerts that did not fire")
        for each in prometheus.get("alerts")["alerts"]:
            if each["state"] == "firing":
                print(f"{each['labels']['alertname']}: {each['annotations']['summary']}. {each['annotations']['action']}")
    print("All expressions return data, and the alerts fire." if good else "check-metrics: see above")
    return 0 if good else 1


def firing(prometheus):
    return {each["labels"]["alertname"] for each in prometheus.get("alerts")["alerts"] if each["state"] == "firing"}


if __name__ == "__main__":
    sys.exit(main())
