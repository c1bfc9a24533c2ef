#!/usr/bin/env bash
# scripts/bench/audit.sh [ROUNDS [COUNT]]   what the audit log costs the master, as a table
#
# One master, whose audit log is switched on and off, does the same operations in turn: 2 clients with 256 calls under way,
# as in run.sh. Told are medians of ROUNDS (31) of COUNT (20,000) each, with four of status in a round.
# A ratio is the median of the rounds' ratios. Rounds are short and many, since the speed of a machine varies by more than
# what is looked for. Needs a release build.
set -eu
. "$(dirname "$0")/master/home.sh"
rounds=${1:-31} count=${2:-20000}
new_home

cat >"$home/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.work.dir=$home
alluxio.master.rpc.port=13800
alluxio.master.web.port=13801
alluxio.master.embedded.journal.port=13802
alluxio.conf.dynamic.update.enabled=true
CONF
"$bin/alluxio-master" --format
"$bin/alluxio-master" >"$home/log" 2>&1 &
pids=($!)
"$bin/alluxio" fs -Dalluxio.user.rpc.retry.max.duration=20s stat / >/dev/null ||
    fail "the master does not serve: $(tail -n 3 "$home/log")"

processor_ns() { # its own time, and the kernel's for it
    awk '{sum += $1} END {printf "%.0f\n", sum}' "/proc/${pids[0]}"/task/*/schedstat
}

kinds=(false true)
for round in $(seq "$rounds"); do
    for operation in CreateFile GetFileStatus{,,,} DeleteFile; do
        for on in $((round % 2)) $((1 - round % 2)); do
            "$bin/alluxio" fsadmin updateConf "alluxio.master.audit.logging.enabled=${kinds[$on]}" >/dev/null
            before=$(processor_ns)
            said=$(names $operation "/$on" "$count" 256)
            echo "$operation $on $(sed 's/.* per_s=\([0-9]*\) .*/\1/' <<<"$said") $((($(processor_ns) - before) / count))"
        done
    done
done >"$home/figures"
[ -s "${ALLUXIO_LOGS_DIR:-$home/logs}/master_audit.log" ] || fail 'no audit log was written'

/usr/bin/python3 - "$home/figures" <<'PY'
import statistics, sys
figures = {}
for line in open(sys.argv[1]):
    operation, on, rate, processor_ns = line.split()
    figures.setdefault(operation, ([], []))[int(on)].append((int(rate), int(processor_ns)))
print("| operation | without, a second | ratio with the log | 95 % sure between | processor time of the master | ratio |\n"
      "|---|---|---|---|---|---|")
for operation, (off, on) in figures.items():
    rate, processor_ns = map(statistics.median, zip(*off))
    ratios, dearer = (sorted(with_log[i] / without[i] for without, with_log in zip(off, on)) for i in (0, 1))
    outside = max(0, int(len(ratios) / 2 - 0.98 * len(ratios) ** 0.5))  # as the sign test has it
    print(f"| {operation} | {rate:,.0f} | {statistics.median(ratios):.3f} | {ratios[outside]:.2f} and {ratios[-1 - outside]:.2f} "
          f"| {processor_ns / 1000:.1f} us | {statistics.median(dearer):.2f} |")
PY
