#!/usr/bin/env bash
# alluxio-start.sh [-h] [-f] [-N] [-a] [-C DIR] [-Dkey=value ...] [-i URI] ACTION
#
# Starts daemons and waits until they are ready.
#   ACTION  local              the master, then the worker, on this host
#           master / worker    that daemon on this host
#           masters / workers  on all hosts in conf/masters or conf/workers, in parallel over ssh
#                              (see alluxio-masters.sh -h); on this host if the file is missing
#           all                masters, then workers
#   -f      format first (the master's journal, the worker's cache)
#   -N      do not stop running daemons first
#   -a      do not wait until they are ready
#   -i URI  initialize a new journal from this backup; ignored for an existing journal
#   -C DIR  the directory of alluxio-site.properties (also ALLUXIO_CONF_DIR)
set -u
bin=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
usage() { sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; }
fail() { echo "alluxio-start.sh: $*" >&2; exit 1; }

format='' no_stop='' no_wait='' action=''
# Pass -C explicitly, so that ps shows which cluster a daemon belongs to.
conf=(${ALLUXIO_CONF_DIR:+-C "$ALLUXIO_CONF_DIR"}) overrides=() backup=()
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    -f) format=1 ;;
    -N) no_stop=1 ;;
    -a) no_wait=1 ;;
    -w) ;; # waiting is the default
    -C) [ $# -ge 2 ] || fail '-C needs a directory'; conf=(-C "$2"); shift ;;
    -D*) overrides+=("$1") ;;
    -i) [ $# -ge 2 ] || fail '-i needs the URI of a backup'; backup=(-i "$2"); shift ;;
    -*) usage >&2; fail "unknown option $1" ;;
    NoMount | Mount | SudoMount) ;; # tiers are plain directories: there is nothing to mount
    *) [ -z "$action" ] || fail "expected one ACTION, got $action and $1"; action=$1 ;;
    esac
    shift
done

on_hosts() { # masters|workers
    # Stop all masters first: a running one would replicate the old journal to formatted ones.
    if [ "$1" = masters ] && [ -n "$format" ] && [ -z "$no_stop" ]; then
        "$bin/alluxio-stop.sh" "${conf[@]}" "${overrides[@]}" masters || return 1
    fi
    "$bin/alluxio-$1.sh" "${conf[@]}" "${overrides[@]}" "$bin/alluxio-start.sh" \
        ${format:+-f} ${no_stop:+-N} ${no_wait:+-a} "${backup[@]}" "${1%s}"
}

case $action in
all)
    on_hosts masters
    masters=$?
    # Continue if only some masters failed to start (status 3).
    [ $masters = 0 ] || [ $masters = 3 ] || exit 1
    on_hosts workers && exit $masters
    exit 1
    ;;
masters | workers) on_hosts "$action"; exit ;;
local) daemons=(master worker) ;;
master | worker) daemons=("$action") ;;
'') usage >&2; fail 'no ACTION' ;;
*) usage >&2; fail "unknown ACTION $action" ;;
esac

get() { "$bin/alluxio" getConf "${conf[@]}" "${overrides[@]}" "$1"; }

# Only this call shows the warnings about the site file. Errors go to standard output.
logs=$(get alluxio.logs.dir) || fail "$logs"
mkdir -p "$logs" || fail "the log directory $logs (alluxio.logs.dir, ALLUXIO_LOGS_DIR) cannot be made"

is_listening() { (exec 3<>"/dev/tcp/$1/$2") 2>/dev/null; }

# A zombie counts as stopped: PID 1 of many containers never reaps it.
running() { # PID NAME
    [ "$(cat "/proc/$1/comm" 2>/dev/null)" = "alluxio-$2" ] && ! grep -qs '^State:.Z' "/proc/$1/status"
}

new_output() { # FILE BYTES-BEFORE
    local before=$2 now
    now=$(stat -c %s "$1" 2>/dev/null) || return
    [ "$now" -lt "$before" ] && before=0 # the daemon rotated the file
    tail -c "+$((before + 1))" "$1"
}

start() { # master|worker
    local name=$1 pid host port offset out=$logs/$1.out
    local pid_file=$logs/$1.pid more=()
    [ "$name" = master ] && more=("${backup[@]}")
    host=$(get "alluxio.$name.bind.host" 2>/dev/null) || fail "$host"
    port=$(get "alluxio.$name.rpc.port" 2>/dev/null) || fail "$port"
    case $host in '' | 0.0.0.0) host=127.0.0.1 ;; esac
    if [ -e "$pid_file" ] && pid=$(cat "$pid_file") && running "$pid" "$name"; then
        [ -n "$no_stop" ] && { echo "The $name is running already (pid $pid)."; return; }
        "$bin/alluxio-stop.sh" "${conf[@]}" "${overrides[@]}" "$name" || exit 1
    fi
    if [ -n "$format" ]; then
        local what=formatJournal # this host only, unlike formatMasters
        [ "$name" = worker ] && what=formatWorker
        "$bin/alluxio" "$what" "${conf[@]}" "${overrides[@]}" || fail "formatting the $name failed"
    fi
    echo "Starting $name @ $(hostname). Logging to $logs"
    # Earlier output stays until the daemon rotates the file. Remember where the new output starts.
    offset=$(stat -c %s "$out" 2>/dev/null) || offset=0
    trap '' INT TERM HUP # until the daemon can be found by its pid file
    nohup setsid "$bin/alluxio-$name" "${conf[@]}" "${overrides[@]}" "${more[@]}" >>"$out" 2>&1 </dev/null &
    pid=$!
    echo "$pid" >"$pid_file" || { kill "$pid"; fail "the pid file $pid_file cannot be written"; }
    trap - INT TERM HUP
    [ -n "$no_wait" ] && return
    for _ in $(seq 600); do
        if ! kill -0 "$pid" 2>/dev/null; then
            rm -f "$pid_file"
            # Report the last line that is not a log line, or else the last log lines.
            fail "the $name ended: $(new_output "$out" "$offset" | grep -v ' event=' | tail -n 1 | grep . || new_output "$out" "$offset" | tail -n 3) (its log: $out)"
        fi
        new_output "$out" "$offset" | grep -q 'event=serving' && is_listening "$host" "$port" && return
        sleep 0.1
    done
    fail "the $name (pid $pid) does not answer on $host:$port after 60 s; its log: $out"
}

for name in "${daemons[@]}"; do
    start "$name"
done
