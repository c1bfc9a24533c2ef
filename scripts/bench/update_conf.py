#!/usr/bin/python3
"""update_conf.py [ROUNDS]: measure how fast `alluxio fsadmin updateConf` reaches all processes.

Uses three masters, two workers and a mount. Measures the time from the start of the command until
each process logs the new value, over ROUNDS (default 30) rounds. Requires a release build.
"""

import random
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, wait_until  # noqa: E402
from masters import Masters  # noqa: E402
from mounts import mounted  # noqa: E402

ROUNDS = int(sys.argv[1]) if len(sys.argv) > 1 else 30
KEY = "alluxio.underfs.logging.threshold"


def update(node, value, logs):
    """Update the property, and return the seconds until each log shows the new value."""
    began, took = time.monotonic(), {}
    node.alluxio("fsadmin", "updateConf", f"{KEY}={value}")

    def all_have_it():
        for log in logs:
            if log not in took and f'key={KEY} value="{value}"' in log.read_text(encoding="utf-8"):
                took[log] = time.monotonic() - began
        return len(took) == len(logs)

    wait_until(all_have_it, "all processes have the new value", pause_s=0.005)
    return took


def main():
    with tempfile.TemporaryDirectory(prefix="alluxd-update-", dir="/var/tmp") as top, ExitStack() as ends:
        made = []

        def make_node(properties, *host):
            made.append(Node(Path(top) / f"node{len(made)}", properties, *host))
            ends.callback(made[-1].close)
            return made[-1]

        masters = Masters(make_node, properties={"alluxio.conf.dynamic.update.enabled": "true"}).start()
        second = make_node(masters.shared)
        second.format_worker()
        second.start_worker()
        ends.enter_context(mounted(masters.node))
        logs = {"standbys": [each.directory / "master.log" for each in masters.standbys()],
                "workers": [each.directory / "worker.log" for each in (masters.node, second)],
                "the mount": [masters.node.directory / "fuse-mnt.log"]}
        rounds = []
        for number in range(ROUNDS):
            time.sleep(random.uniform(0, 1))  # start at a random point between two heartbeats
            rounds.append(update(masters.node, f"{20 + number}s", sum(logs.values(), [])))
    print("| process | median | maximum |\n|---|---|---|")
    for who, theirs in logs.items():
        times = [took[log] for took in rounds for log in theirs]
        print(f"| {who} | {statistics.median(times):.2f} s | {max(times):.2f} s |")


main()
