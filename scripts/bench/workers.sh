#!/usr/bin/env bash
# scripts/bench/workers.sh [WORKERS [BLOCKS [SECONDS]]]   benchmark a master with many workers
#
# Starts its own master over sparse files, and runs workers_bench to simulate WORKERS (default
# 1,000) workers with BLOCKS (default 100,000) blocks each. Prints the time until all have
# registered, and then the master's CPU time and memory during SECONDS (default 30) of heartbeats.
# Requires a release build and, with the defaults, 4 GB of memory.
set -eu
workers=${1:-1000} blocks=${2:-100000} seconds=${3:-30} files=10000
. "$(dirname "$0")/master/home.sh"
new_home
cat >"$home/alluxio-site.properties" <<CONF
alluxio.master.hostname=127.0.0.1
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.master.rpc.port=15998
alluxio.master.web.port=15999
alluxio.master.embedded.journal.port=15200
alluxio.user.block.size.bytes.default=1MB
CONF
for ((i = 0; i < files; i++)); do printf '%s/%04d\0' "$home/ufs" "$i"; done |
    xargs -0 truncate -s "$(((workers * blocks + files - 1) / files))M"
ulimit -n "$(ulimit -Hn)"
"$bin/alluxio-master" --format >/dev/null 2>&1
"$bin/alluxio-master" >"$home/master.log" 2>&1 &
pids=($!)
"$bench/workers_bench" "$workers" "$blocks" "$seconds" "${pids[0]}" ||
    { tail -n 5 "$home/master.log" >&2; fail "workers_bench failed"; }
