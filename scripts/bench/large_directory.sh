#!/usr/bin/env bash
# scripts/bench/large_directory.sh [COUNT]   benchmark a directory of COUNT files (4,000,000)
#
# Starts its own node on loopback and creates the files by RPC. Lists them with `alluxio fs ls` and
# with `ls -f` through a mount, and reports the memory of each. Then deletes the directory while
# another client gets the status of other files, and reports that client's maximum latency. Requires
# root (to mount) and a release build. The default takes about 4 minutes, 1 GB of memory and 2 GB of
# disk.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
bin=$top/build/release/bin
. "$top/scripts/bench/stress.sh"
count=${1:-4000000}
home=$(mktemp -d /var/tmp/alluxd-large.XXXXXX)
cleanup() {
    "$bin/alluxio-fuse" umount "$home/mnt" >/dev/null 2>&1 || umount -l "$home/mnt" 2>/dev/null || true
    "$bin/alluxio-stop.sh" -C "$home/conf" all >/dev/null 2>&1 || true
    rm -rf "$home"
}
trap cleanup EXIT

mkdir -p "$home"/{conf,ufs,logs,mnt,tier}
cat >"$home/conf/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.worker.hostname=localhost
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.worker.tieredstore.level0.dirs.path=$home/tier
alluxio.worker.tieredstore.level0.dirs.quota=1GB
alluxio.master.rpc.port=15998
alluxio.master.web.port=15999
alluxio.master.embedded.journal.port=15200
alluxio.worker.rpc.port=15997
alluxio.worker.web.port=15996
CONF
export ALLUXIO_LOGS_DIR=$home/logs ALLUXIO_CONF_DIR=$home/conf
"$bin/alluxio" format >/dev/null
"$bin/alluxio-start.sh" all >/dev/null
"$bin/alluxio-fuse" mount -o no_protect "$home/mnt" / >/dev/null

field() { sed -n "s/.*\b$1=\([0-9.]*\).*/\1/p"; }
resident() { awk '/VmRSS/ {print int($2 / 1024)}' "/proc/$1/status"; }
peak() { # LINES CMD...: print time and peak MiB; CMD must output at least LINES lines
    local lines=$1
    shift
    /usr/bin/time -f '%e %M' -o "$home/time" "$@" | wc -l >"$home/lines"
    [ "$(cat "$home/lines")" -ge "$lines" ] ||
        { echo "$1: $(cat "$home/lines") lines instead of $lines" >&2; exit 1; }
    awk '{printf "%.1f s, %d MiB peak\n", $1, $2 / 1024}' "$home/time"
}

names CreateFile /others 20000 256 >/dev/null
echo "create:           $(names CreateFile /large "$count" 256 | field per_s) /s"
echo "master:           $(resident "$(cat "$home/logs/master.pid")") MiB resident"
echo "alluxio fs ls:    $(peak "$count" "$bin/alluxio" fs ls "/large/$NAMES_DIRECTORY")"
echo "ls -f by mount:   $(peak "$count" ls -f "$home/mnt/large/$NAMES_DIRECTORY")"
echo "other files:      status takes $(names GetFileStatus /others 20000 1 | field max_us) us at most"
while [ ! -e "$home/deleted" ]; do
    names GetFileStatus /others 20000 1
done >"$home/probe" &
probe=$!
start=$(date +%s%N)
"$bin/alluxio" fs rm -R --alluxioOnly /large >/dev/null
took=$((($(date +%s%N) - start) / 1000000))
touch "$home/deleted" # the memory is freed during the last round of status calls
wait $probe
echo "rm -R:            $took ms; status of other files takes $(field max_us <"$home/probe" | sort -n | tail -n 1) us at most meanwhile"
