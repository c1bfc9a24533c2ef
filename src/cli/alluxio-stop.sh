#!/usr/bin/env bash
# alluxio-stop.sh [-h] [-s] [-C DIR] [-Dkey=value ...] ACTION
#
# Stops the daemons that alluxio-start.sh started.
#   ACTION  local              the worker, then the master, on this host
#           master / worker    that daemon on this host
#           masters / workers  on all hosts in conf/masters or conf/workers, in parallel over ssh
#                              (see alluxio-masters.sh -h); on this host if the file is missing
#           all                workers, then masters
#   -s      never kill -9: fail if a daemon does not exit
# The timeout is 120 s. It is extended while a worker persists files that exist only in memory.
set -u
bin=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
usage() { sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; }
fail() { echo "alluxio-stop.sh: $*" >&2; exit 1; }

soft='' action=''
conf=() overrides=()
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    -s) soft=1 ;;
    -C) [ $# -ge 2 ] || fail '-C needs a directory'; conf=(-C "$2"); shift ;;
    -D*) overrides+=("$1") ;;
    -*) usage >&2; fail "unknown option $1" ;;
    *) [ -z "$action" ] || fail "expected one ACTION, got $action and $1"; action=$1 ;;
    esac
    shift
done

on_hosts() { # masters|workers
    "$bin/alluxio-$1.sh" "${conf[@]}" "${overrides[@]}" "$bin/alluxio-stop.sh" ${soft:+-s} "${1%s}"
}

case $action in
all)
    on_hosts workers
    workers=$?
    on_hosts masters && exit $workers
    exit 1
    ;;
masters | workers) on_hosts "$action"; exit ;;
local) daemons=(worker master) ;;
master | worker) daemons=("$action") ;;
'') usage >&2; fail 'no ACTION' ;;
*) usage >&2; fail "unknown ACTION $action" ;;
esac

logs=$("$bin/alluxio" getConf "${conf[@]}" "${overrides[@]}" alluxio.logs.dir) || fail "$logs"

# A zombie counts as stopped: PID 1 of many containers never reaps it.
running() { # PID NAME
    [ "$(cat "/proc/$1/comm" 2>/dev/null)" = "alluxio-$2" ] && ! grep -qs '^State:.Z' "/proc/$1/status"
}

# Print the worker's latest log line about persisting files before it stops.
progress() { # NAME
    tail -n 10000 "$logs/$1.out" 2>/dev/null | grep -a ' event=persisting_before_stop ' | tail -n 1
}

stop() { # master|worker
    local name=$1 pid pid_file=$logs/$1.pid i reports seen
    if ! [ -e "$pid_file" ] || ! pid=$(cat "$pid_file") || ! running "$pid" "$name"; then
        rm -f "$pid_file"
        echo "No $name is running here."
        return
    fi
    seen=$(progress "$name")
    kill "$pid" || fail "the $name (pid $pid) cannot be stopped by this user"
    for ((i = 1; i <= 1300; i++)); do
        running "$pid" "$name" || break
        if [ $((i % 100)) = 0 ] && reports=$(progress "$name") && [ "$reports" != "$seen" ]; then
            echo "The $name (pid $pid) is persisting files: ${reports##*files=} left."
            seen=$reports i=0
        fi
        if [ "$i" = 1200 ]; then
            [ -n "$soft" ] && fail "the $name (pid $pid) is still running after 120 s"
            echo "The $name (pid $pid) did not exit: kill -9" >&2
            kill -9 "$pid"
        fi
        [ "$i" = 1300 ] && fail "the $name (pid $pid) hangs in the kernel, perhaps on a dead under file system"
        sleep 0.1
    done
    rm -f "$pid_file"
    echo "Stopped $name (pid $pid)."
    if tail -n 20 "$logs/$name.out" 2>/dev/null | tac | sed '/ event=stopping /q' |
        grep -aq ' event=stopping_with_unpersisted_files '; then
        echo "It has files in memory that the UFS lacks; a reboot loses them: see $logs/$name.out" >&2
    fi
}

for name in "${daemons[@]}"; do
    stop "$name"
done
