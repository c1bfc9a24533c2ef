#!/usr/bin/env bash
# scripts/bench/audit.sh [ROUNDS [COUNT]]   what the audit log costs the master, as a table
#
# Two masters, one with the audit log, do the same operations in turn: 2 clients with 256 requests in flight, as in
# run.sh. Told are medians of ROUNDS (9) of COUNT (100,000) each. A ratio is the median of the rounds' ratios. Needs a
# release build.
set -eu
. "$(dirname "$0")/master/home.sh"
rounds=${1:-9} count=${2:-100000}
new_home

ask() { # PORT ARGS...
    "$bench/meta_bench" -Dalluxio.master.hostname=localhost -Dalluxio.master.rpc.port="$1" "${@:2}"
}

start() { # off|on PORT
    local own=(-Dalluxio.master.hostname=localhost -Dalluxio.master.mount.table.root.ufs="$home/ufs"
        -Dalluxio.work.dir="$home/$1" -Dalluxio.master.embedded.journal.port=$(($2 + 2))
        -Dalluxio.master.rpc.port="$2" -Dalluxio.master.web.port=$(($2 + 1))
        -Dalluxio.master.audit.logging.enabled="$([ "$1" = on ] && echo true || echo false)")
    "$bin/alluxio-master" "${own[@]}" --format
    "$bin/alluxio-master" "${own[@]}" >"$home/log.$1" 2>&1 &
    pids+=($!)
    for _ in $(seq 200); do
        ! ask "$2" -n 1 -q 1 -d /first create >/dev/null 2>&1 || return 0
        sleep 0.1
    done
    fail "the master does not serve: $(tail -n 3 "$home/log.$1")"
}

processor_ns() { # PID: its own time, and the kernel's for it
    awk '{sum += $1} END {printf "%.0f\n", sum}' "/proc/$1"/task/*/schedstat
}

start off 13800
start on 13810
ports=(13800 13810) kinds=(off on)
for round in $(seq "$rounds"); do
    for operation in create status rename delete; do
        for i in $((round % 2)) $((1 - round % 2)); do
            before=$(processor_ns "${pids[$i]}")
            said=$(ask "${ports[$i]}" -c 2 -q 256 -n $count -d "/$round" "$operation")
            [[ $said == *errors=0* ]] || fail "$said"
            echo "$operation ${kinds[$i]} $(sed 's/.* per_s=\([0-9]*\) .*/\1/' <<<"$said") $((($(processor_ns "${pids[$i]}") - before) / count))"
        done
    done
done >"$home/figures"

/usr/bin/python3 - "$home/figures" <<'PY'
import statistics, sys
figures = {}
for line in open(sys.argv[1]):
    operation, kind, rate, processor_ns = line.split()
    figures.setdefault(operation, {}).setdefault(kind, []).append((int(rate), int(processor_ns)))
print("| operation | without, a second | with the audit log | ratio | processor time of the master | ratio |\n|---|---|---|---|---|---|")
for operation, kinds in figures.items():
    off, on = ([statistics.median(column) for column in zip(*kinds[kind])] for kind in ("off", "on"))
    ratio, dearer = (statistics.median(with_log[i] / without[i] for without, with_log in zip(kinds["off"], kinds["on"]))
                     for i in (0, 1))
    print(f"| {operation} | {off[0]:,.0f} | {on[0]:,.0f} | {ratio:.2f} | {off[1] / 1000:.2f} us, {on[1] / 1000:.2f} us | {dearer:.2f} |")
PY
