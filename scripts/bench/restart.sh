#!/usr/bin/env bash
# scripts/bench/restart.sh [-r ROUNDS] [-j JOURNAL] [COUNT [METASTORE...]]   a master with COUNT files (10,000,000) starts again
#
# Makes a journal with COUNT files, or copies JOURNAL, which `journal_bench log` has left; then, for
# each METASTORE (HEAP ROCKS) and ROUNDS (3) times each after
# a clean stop and after kill -9: 50,000 more files, or 100,000 changes, which a start finds in the log, the kernel's cache
# of all this dropped, and the time from the start of the program to the first status that it answers.
# Loopback, below /var/tmp. Needs a release build; about 10 minutes, 2 GB of memory and 3 GB of disk.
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
    wait "${pids[@]}" 2>/dev/null || true # what the signal made of it
    pids=()
}
start() { # until a status comes; the ms into $home/times
    local from
    from=$(date +%s%N)
    "$bin/alluxio-master" >>"$home/log" 2>&1 &
    pids=($!)
    until "$bin/alluxio" fs -Dalluxio.user.rpc.retry.max.duration=100ms -Dalluxio.user.rpc.retry.base.sleep=5ms \
        -Dalluxio.user.rpc.retry.max.sleep=10ms stat / >/dev/null 2>&1; do
        kill -0 "${pids[@]}" 2>/dev/null || fail "the master ended: $(tail -n 3 "$home/log")"
    done
    echo $((($(date +%s%N) - from) / 1000000)) >>"$home/times"
}

if [ -n "$journal" ]; then
    cp -r "$journal" "$home/journal"
else
    echo "making $count files ..." >&2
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
    start # this one may convert the metastore
    "$bin/alluxio" fsadmin journal checkpoint >/dev/null # the log is as clients leave it from here on
    for signal in TERM KILL; do
        rm -f "$home/times"
        for _ in $(seq "$rounds"); do
            names CreateFile "/more$((more++))" 50000 256 >/dev/null
            stop "$signal"
            sync -f "$home" # what is dirty cannot be dropped
            find "$home" -type f -exec dd if={} iflag=nocache count=0 status=none \;
            start
        done
        sort -n "$home/times" | awk -v what="$store, $count files, after SIG$signal" '{ all[NR] = $1 }
            END { printf "%s: %d ms (%d to %d)\n", what, all[int((NR + 1) / 2)], all[1], all[NR] }'
    done
    stop TERM
done
