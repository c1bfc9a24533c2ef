#!/usr/bin/env bash
# alluxio-collect-info.sh [-h] [--local] [-C DIR] [-Dkey=value ...] [WHAT] DIR
#
# Collects a support bundle into DIR/alluxio-info-TIME.tar.gz, with a folder for each host in
# conf/masters and conf/workers. Hosts are reached over ssh (see alluxio-masters.sh -h).
#   WHAT     all                 all of the following (default)
#            collectAlluxioInfo  reports from the leading master
#            collectConfig       the configuration, without passwords and keys
#            collectEnv          the machine: processes, memory, disks, mounts, network, limits
#            collectLog          the logs
#            collectMetrics      the metrics, three times
#   --local  only this host
#   -C DIR   the directory of alluxio-site.properties (also ALLUXIO_CONF_DIR)
set -u -o pipefail
bin=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
usage() { sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; }
fail() { echo "alluxio-collect-info.sh: $*" >&2; exit 1; }

overrides=() here='' words=()
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --local) here=1 ;;
    --max-threads) shift ;; # ignored: all hosts run in parallel
    -C) [ $# -ge 2 ] || fail '-C needs a directory'; export ALLUXIO_CONF_DIR=$2; shift ;;
    -D*) overrides+=("$1") ;;
    -?*) usage >&2; fail "unknown option $1" ;;
    *) words+=("$1") ;;
    esac
    shift
done
if [ -n "${ALLUXIO_CONF_DIR:-}" ]; then # same path on all hosts
    ALLUXIO_CONF_DIR=$(cd "$ALLUXIO_CONF_DIR" && pwd) || exit 1
fi
[ ${#words[@]} = 1 ] && words=(all "${words[@]}")
[ ${#words[@]} = 2 ] || { usage >&2; fail 'expected one DIR'; }
what=${words[0]} dir=${words[1]}
case $what in
all | collectAlluxioInfo | collectConfig | collectEnv | collectLog | collectMetrics) ;;
*) fail "unknown WHAT $what" ;;
esac
alluxio() { "$bin/alluxio" "${overrides[@]}" "$@"; }

note() { # FILE COMMAND [ARGUMENT ...]: append the command and its output to FILE
    local file=$work/$1
    shift
    { echo "\$ $*"; timeout 60 "$@" 2>&1 || echo "(exit code $?)"; echo; } >>"$file"
}

collectAlluxioInfo() {
    local words
    for words in version 'fs masterInfo' 'fsadmin report' 'fsadmin report capacity' 'fsadmin report ufs' \
        'fsadmin report jobservice' 'fsadmin report cache' 'fsadmin doctor' 'fsadmin pathConf list' 'raft info'; do
        # shellcheck disable=SC2086
        note alluxio.txt "$bin/alluxio" "${overrides[@]}" $words
    done
}
collectConfig() {
    note configuration.txt "$bin/alluxio" "${overrides[@]}" getConf --source
    note configuration.txt "$bin/alluxio" "${overrides[@]}" getConf --master --source
    note configuration.txt "$bin/alluxio" "${overrides[@]}" validateConf
}
collectEnv() {
    local words
    for words in 'uname -a' 'cat /etc/os-release' uptime 'free -m' 'df -h' 'df -i' 'cat /proc/mounts' \
        'ps -eo pid,user,lstart,rss,nlwp,stat,comm' 'top -b -n 1 -w 200' 'ip address' 'ss -s' 'ss -ltn' \
        'bash -c ulimit\ -a' lscpu lsblk; do
        eval "note environment.txt $words"
    done
}
collectLog() {
    local logs
    logs=$(alluxio getConf alluxio.logs.dir) && [ -d "$logs" ] || { echo "no logs: $logs" >"$work/logs.txt"; return; }
    cp -r "$logs" "$work/logs" 2>>"$work/logs.txt" # records unreadable files
}
collectMetrics() {
    local _
    for _ in 1 2 3; do
        note metrics.txt date
        note metrics.txt "$bin/alluxio" "${overrides[@]}" fsadmin report metrics
        sleep 1
    done
}

top=$(mktemp -d) || fail 'cannot create a temporary directory'
trap 'rm -rf "$top"' EXIT
if [ "$dir" = - ]; then # called by another host: the archive goes to standard output
    work=$top
else
    mkdir -p "$dir" || fail "cannot create $dir"
    hosts=localhost
    if [ -z "$here" ]; then
        hosts=$({ "$bin/alluxio-masters.sh" -l "${overrides[@]}" && "$bin/alluxio-workers.sh" -l "${overrides[@]}"; } |
            sort -u) || exit 1
    fi
    name=alluxio-info-$(date +%Y%m%d-%H%M%S)
    work=$top/$name
    remote=("$bin/alluxio-collect-info.sh" "${overrides[@]}" "$what" -)
    for host in $hosts; do
        mkdir -p "$work/$host"
        [ "$host" = localhost ] || [ "$host" = 127.0.0.1 ] && continue
        ssh -n -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=15 -o StrictHostKeyChecking=no "$host" \
            "${ALLUXIO_CONF_DIR:+env ALLUXIO_CONF_DIR=${ALLUXIO_CONF_DIR@Q} }${remote[*]@Q}" \
            2>"$work/$host/errors.txt" |
            tar xz -C "$work/$host" 2>>"$work/$host/errors.txt" || echo "alluxio-collect-info.sh: failed on $host" >&2 &
    done
    work=$work/localhost
fi

if [ -d "$work" ]; then
    for one in collectAlluxioInfo collectConfig collectEnv collectLog collectMetrics; do
        [ "$what" = all ] || [ "$what" = $one ] && $one
    done
fi
wait
if [ "$dir" = - ]; then
    tar cz -C "$top" .
else
    tar czf "$dir/$name.tar.gz" -C "$top" "$name" && echo "Collected: $dir/$name.tar.gz"
fi
