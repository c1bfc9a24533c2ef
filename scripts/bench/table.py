#!/usr/bin/python3
"""table.py RESULTS: print the results of run.sh, one "name value" line per round, as a table.

Values are medians over the rounds. Each ratio is the median of the per-round ratios: the two values
of a round are measured back to back, so a change in machine speed between rounds affects both. Rows
without measurements are omitted.
"""

import statistics
import sys

# Title, result name, unit, baseline (result name, label), target. The target applies to the ratio,
# or to the value itself if there is no baseline.
ROWS = [
    ("cached file, sequential, first touch", "seq_mount", "MB/s", ("seq_native", "native"), 0.8),
    ("the same", "seq_mount", "MB/s", ("seq_juicefs", "JuiceFS"), 1),
    ("cached file, 4 KiB random O_DIRECT", "rand4k_mount", "/s", ("rand4k_native", "native"), 0.8),
    ("the same", "rand4k_mount", "/s", ("rand4k_juicefs", "JuiceFS"), 10),
    ("110 KiB files, one thread, warm", "small_mount", "/s", None, 20000),
    ("the same", "small_mount", "/s", ("small_juicefs", "JuiceFS"), 1),
    ("the same", "small_mount", "/s", ("small_example", "libfuse's passthrough_ll"), None),
    ("the same", "small_mount", "/s", ("small_native", "native"), None),
    ("110 KiB files, one thread, kernel caches dropped", "small_mount_cold", "/s", None, None),
    ("the same", "small_mount_cold", "/s", ("small_juicefs_cold", "JuiceFS"), 10),
    ("first epoch, 110 KiB files, local UFS", "epoch_mount", "MB/s", ("epoch_native", "native cold"), 0.5),
    ("create through the mount, 4 threads, one directory", "create_mount", "/s", None, None),
    ("the same", "create_mount", "/s", ("create_juicefs", "JuiceFS"), 10),
    ("one remote stream", "stream", "MB/s", ("iperf3", "iperf3"), 0.8),
    ("get status by RPC, 2 clients, 256 in flight", "meta_status", "/s", None, 150000),
    ("the same", "meta_status", "/s", ("h2load", "h2load on nghttpd"), None),
    ("create and complete by RPC, calls", "meta_create", "/s", None, 60000),
    ("list of 1,000 by RPC", "meta_list", "/s", None, None),
    ("rename by RPC", "meta_rename", "/s", None, None),
    ("delete by RPC", "meta_delete", "/s", None, None),
    ("master, resident when idle", "idle_master", "MiB", None, -64),
    ("worker, resident when idle", "idle_worker", "MiB", None, -64),
    ("mount, resident when idle", "idle_mount", "MiB", None, -32),
    ("master, resident after the run", "load_master", "MiB", None, None),
    ("worker, resident after the run", "load_worker", "MiB", None, None),
    ("mount, resident after the run", "load_mount", "MiB", None, None),
    ("master, start to READY=1", "start_master", "ms", None, -1000),
    ("worker, start to READY=1", "start_worker", "ms", None, -1000),
]

values = {}
with open(sys.argv[1], encoding="ascii") as results:
    for line in results:
        figure, value = line.split()
        values.setdefault(figure, []).append(float(value))

print("| workload | Alluxd | compared with | ratio | target |\n|---|---|---|---|---|")
for what, ours, unit, beside, wanted in ROWS:
    if ours not in values or beside and beside[0] not in values:
        continue
    value = reached = statistics.median(values[ours])
    beside_text = ratio = verdict = ""
    if beside:
        reached = statistics.median(a / b for a, b in zip(values[ours], values[beside[0]]))
        beside_text = f"{statistics.median(values[beside[0]]):,.0f} {beside[1]}"
        ratio = f"{reached:.2f}"
    if wanted:
        below = wanted < 0  # a negative target is an upper limit
        verdict = (f"{'<' if below else '>='} {abs(wanted):,g}{' x' if beside else ''}: "
                   f"{'met' if (reached < -wanted if below else reached >= wanted) else '**missed**'}")
    print(f"| {what} | {value:,.0f} {unit} | {beside_text} | {ratio} | {verdict} |")
