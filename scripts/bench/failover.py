#!/usr/bin/python3
"""failover.py KILLS [FILE]: measure failover time with three masters and 50 writers.

Kills the leader with SIGKILL, KILLS times. Prints a histogram of the pauses in which no change was
acknowledged, with the median and the maximum, and verifies that no acknowledged change was lost.
With FILE, appends the pauses to it, one per line, and reports on the whole file, so that results
accumulate over several runs. The histogram is then also written to FILE.svg.

ALLUXD_BIN is the directory of the binaries, as in the end-to-end tests.
"""

import collections
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node  # noqa: E402
from masters import Masters, Writers  # noqa: E402

WRITERS = 50
STEP_S = 0.2


def measure(kills):
    """Return the pauses in seconds, and the number of acknowledged changes."""
    folder = Path(tempfile.mkdtemp(prefix="alluxd-failover-"))
    nodes = []

    def make_node(properties, host):
        nodes.append(Node(folder / str(len(nodes)), properties, host))
        return nodes[-1]

    pauses = []
    try:
        masters = Masters(make_node).start(worker=False)
        with Writers(masters, WRITERS) as writers:
            for _ in range(kills):
                time.sleep(0.5)
                pauses.append(masters.kill_leader(writers))
        return pauses, writers.check()
    finally:
        for node in nodes:
            node.close()
        shutil.rmtree(folder)


def histogram(pauses):
    """Return [(from, to, count)] for buckets of STEP_S seconds."""
    counts = collections.Counter(int(pause / STEP_S) for pause in pauses)
    return [(step * STEP_S, (step + 1) * STEP_S, counts[step]) for step in range(max(counts) + 1)]


def draw(pauses, title):
    """Return the histogram as an SVG bar chart."""
    bars = histogram(pauses)
    height = 200 / max(count for _, _, count in bars)
    parts = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{60 * len(bars) + 40}" height="270" '
             'font-family="sans-serif" font-size="12" text-anchor="middle">',
             f'<text x="20" y="16" text-anchor="start">{title}</text>']
    for i, (start, _, count) in enumerate(bars):
        x, y = 20 + 60 * i, 240 - count * height
        parts += [f'<rect x="{x}" y="{y:.0f}" width="56" height="{count * height:.0f}" fill="#48c"/>',
                  f'<text x="{x}" y="256">{start:.1f}</text>']
        if count > 0:
            parts.append(f'<text x="{x + 28}" y="{y - 4:.0f}">{count}</text>')
    parts.append(f'<text x="{20 + 60 * len(bars)}" y="256">{bars[-1][1]:.1f} s</text></svg>')
    return "\n".join(parts) + "\n"


def main():
    if len(sys.argv) not in (2, 3) or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    pauses, changes = measure(int(sys.argv[1]))
    print(f"{changes} changes were acknowledged, and none was lost")
    if len(sys.argv) == 3:
        with open(sys.argv[2], "a+", encoding="ascii") as file:
            file.writelines(f"{pause:.3f}\n" for pause in pauses)
            file.seek(0)
            pauses = [float(line) for line in file]
    title = (f"{len(pauses)} kills of the leader, {WRITERS} writers: median "
             f"{statistics.median(pauses):.2f} s, worst {max(pauses):.2f} s")
    print(title)
    for start, end, count in histogram(pauses):
        print(f"{start:.1f} to {end:.1f} s {count:4d} {'#' * count}")
    if len(sys.argv) == 3:
        Path(f"{sys.argv[2]}.svg").write_text(draw(pauses, title), encoding="ascii")


if __name__ == "__main__":
    main()
