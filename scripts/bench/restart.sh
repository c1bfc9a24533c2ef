#!/usr/bin/env bash
# scripts/bench/restart.sh [-r ROUNDS] [-j JOURNAL] [COUNT [METASTORE...]]
#
# Measures the restart time of a master with COUNT files (default 10,000,000). Creates the journal,
# or copies JOURNAL, which must come from `journal_bench log`. For each METASTORE (default HEAP and
# ROCKS), restarts ROUNDS (default 3) times after a clean stop and as often after kill -9.
#
# Each round creates 50,000 files (100,000 changes to replay from the log), stops the master, drops
# its files from the page cache, and times the start until the first status request succeeds.
#
# Runs on loopback, under /var/tmp. Requires a release build. Takes about 10 minutes, 2 GB of memory
# and 3 GB of disk.
set -eu
. "$(dirname "$0")/master/home.sh"

rounds=3 journal=
while getopts r:j: option; do
    case $option in
    r) rounds=$OPTARG ;;
    j) journal=$OPTARG ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
count=${1:-10000000}
[ $# -eq 0 ] || shift
[ $# -gt 0 ] || set -- HEAP ROCKS
new_home

stop() { # SIGNAL
    kill -s "$1" "${pids[@]}"
    wait "${pids[@]}" 2>/dev/null || true # ignore the exit status caused by the signal
    pids=()
}
start() { # start the master, wait for a reply, and append the time in ms to $home/times
    local from
    from=$(date +%s%N)
    "$bin/alluxio-master" >>"$home/log" 2>&1 &
    pids=($!)
    until "$bin/alluxio" fs -Dalluxio.user.rpc.retry.max.duration=100ms -Dalluxio.user.rpc.retry.base.sleep=5ms \
        -Dalluxio.user.rpc.retry.max.sleep=10ms stat / >/dev/null 2>&1; do
        kill -0 "${pids[@]}" 2>/dev/null || fail "the master exited: $(tail -n 3 "$home/log")"
    done
    echo $((($(date +%s%N) - from) / 1000000)) >>"$home/times"
}

if [ -n "$journal" ]; then
    cp -r "$journal" "$home/journal"
else
    echo "creating $count files ..." >&2
    "$bench/journal_bench" log "$home/journal" 2000 "$count" >"$home/log" 2>&1 || fail "$(tail -n 3 "$home/log")"
fi
more=0
for store; do
    cat >"$home/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.work.dir=$home
alluxio.master.journal.folder=$home/journal
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.master.metastore=$store
alluxio.master.rpc.port=14998
alluxio.master.web.port=14999
CONF
    start # the first start may convert the metastore
    # After this checkpoint, the log holds only changes made by clients.
    "$bin/alluxio" fsadmin journal checkpoint >/dev/null
    for signal in TERM KILL; do
        rm -f "$home/times"
        for _ in $(seq "$rounds"); do
            names CreateFile "/more$((more++))" 50000 256 >/dev/null
            stop "$signal"
            sync -f "$home" # dirty pages cannot be dropped
            find "$home" -type f -exec dd if={} iflag=nocache count=0 status=none \;
            start
        done
        sort -n "$home/times" | awk -v what="$store, $count files, after SIG$signal" '{ all[NR] = $1 }
            END { printf "%s: %d ms (%d to %d)\n", what, all[int((NR + 1) / 2)], all[1], all[NR] }'
    done
    stop TERM
done
