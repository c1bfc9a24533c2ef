#!/usr/bin/env bash
# scripts/bench/run.sh [-r ROUNDS] [PART...]   run the benchmarks of docs/benchmarks.md
# scripts/bench/run.sh ROUNDS                  run all parts
#
#   start       time from starting a daemon to its READY=1, and resident memory
#   sequential  first sequential read of a cached file of 1 GiB
#   random      random 4 KiB O_DIRECT reads of the same file
#   small       cached files of 110 KiB
#   epoch       uncached files of 110 KiB
#   create      creating empty files through the mount
#   metadata    metadata operations by RPC
#   stream      one read stream from a remote worker
#
# Starts its own node on loopback (tier in /dev/shm, journal and UFS under /var/tmp) and mounts it.
# Each round measures Alluxd and its baselines back to back. Prints a table of medians over ROUNDS
# (default 3). The baselines are native reads from the tier's file system, libfuse's passthrough_ll
# example on top of it, iperf3, h2load with nghttpd, and JuiceFS with Redis. Requires root (for
# mounting and cold reads), a release build and scripts/install-deps.sh bench. All parts together
# take about 5 minutes; most take less than one.
#
# JuiceFS is optional. It requires the distribution's redis-server and the community edition's
# `juicefs` program, on PATH or named by JUICEFS (download a release from
# github.com/juicedata/juicefs, or run `go build` in a clone). Without them, its rows are omitted.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
bin=$top/build/release/bin
. "$top/scripts/bench/stress.sh"
fail() { echo "bench: $*" >&2; exit 1; }

rounds=3 parts=()
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    -r) [ $# -ge 2 ] || fail '-r needs the number of rounds'; rounds=$2; shift ;;
    start | sequential | random | small | epoch | create | metadata | stream) parts+=("$1") ;;
    *[!0-9]* | '') fail "unknown part \"$1\": see scripts/bench/run.sh -h" ;;
    *) rounds=$1 ;;
    esac
    shift
done
case $rounds in *[!0-9]* | '' | 0) fail "ROUNDS must be a positive integer, not \"$rounds\"" ;; esac
[ ${#parts[@]} -gt 0 ] || parts=(start sequential random small epoch create metadata stream)
chosen() { # PART...: true if any of these parts was selected
    local part
    for part; do [[ " ${parts[*]} " != *" $part "* ]] || return 0; done
    return 1
}

[ -x "$bin/alluxio" ] || fail 'no release build: run scripts/build.sh release'
for tool in fio iperf3 h2load nghttpd; do
    command -v "$tool" >/dev/null || fail "$tool not found: run scripts/install-deps.sh bench"
done
juicefs=${JUICEFS:-$(command -v juicefs || true)}
[ -z "${JUICEFS:-}" ] || [ -x "$JUICEFS" ] || fail "JUICEFS=$JUICEFS is not executable"
if [ -n "$juicefs" ] && ! command -v redis-server >/dev/null; then
    echo "bench: redis-server not found: skipping JuiceFS" >&2
    juicefs=
fi
chosen sequential random small create || juicefs=

home='' tier=''
pids=() # stopped in this order
cleanup() {
    local pid
    [ -n "$tier" ] || { rm -rf "$home"; return; } # nothing was started
    # Use -f, because an interrupted benchmark may still have files open.
    "$bin/alluxio-fuse" umount -f "$mount" >/dev/null 2>&1 || umount -l "$mount" 2>/dev/null || true
    "$bin/alluxio-stop.sh" -C "$home/conf" all >/dev/null 2>&1 || true
    for pid in "${pids[@]}"; do
        kill "$pid" 2>/dev/null || continue
        timeout 5 tail --pid="$pid" -f /dev/null || kill -9 -- "-$pid" "$pid" 2>/dev/null || true
    done
    umount -l "$peer" "$home/example" 2>/dev/null || true # in case their daemons did not unmount
    rm -rf "$home" "$tier"
}
# A second Ctrl-C must not interrupt the cleanup.
trap 'exit 130' INT TERM HUP
trap 'trap "" INT TERM HUP; cleanup' EXIT
home=$(mktemp -d /var/tmp/alluxd-bench.XXXXXX)
tier=$(mktemp -d /dev/shm/alluxd-bench.XXXXXX)
mount=$home/mnt peer=$home/juicefs

results=$home/results
note() { # FIGURE VALUE
    [ -n "$2" ] || fail "$1: nothing was measured"
    printf '%s %s\n' "$1" "$2" >>"$results"
}
field() { sed -n "s/.*\b$1=\([0-9.]*\).*/\1/p"; }
resident() { awk '/VmRSS/ {print $2 / 1024}' "/proc/$1/status"; }
wait_mounted() { timeout 20 sh -c "until mountpoint -q '$1'; do sleep 0.1; done"; }
wait_listening() { # PORT: does not connect, because iperf3 accepts only one client
    timeout 20 sh -c "until grep -qE ':$(printf %04X "$1") [0-9A-F]+:0000 0A' /proc/net/tcp /proc/net/tcp6; do sleep 0.1; done" ||
        fail "nothing listens on port $1"
}
drop() { echo 3 >/proc/sys/vm/drop_caches; }

# --- The node and its peers ---

mkdir -p "$home"/{conf,ufs,logs,example,redis} "$mount" "$peer" "$tier/native" "$tier/cache"
cat >"$home/conf/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.worker.hostname=localhost
alluxio.user.hostname=localhost
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.worker.tieredstore.level0.dirs.path=$tier/cache
alluxio.worker.tieredstore.level0.dirs.quota=8GB
alluxio.master.rpc.port=18998
alluxio.master.web.port=18999
alluxio.master.embedded.journal.port=18200
alluxio.worker.rpc.port=18997
alluxio.worker.web.port=18996
alluxio.user.metadata.cache.enabled=true
alluxio.user.file.writetype.default=MUST_CACHE
CONF
export ALLUXIO_LOGS_DIR=$home/logs ALLUXIO_CONF_DIR=$home/conf

start_node() {
    local name round
    "$bin/alluxio" format >/dev/null
    for name in master worker; do
        if chosen start; then
            for round in $(seq "$rounds"); do
                note "start_$name" "$("$top/scripts/bench/ready.py" "$bin/alluxio-$name")"
            done
        fi
        "$bin/alluxio-start.sh" "$name" >/dev/null
    done
    "$bin/alluxio-fuse" mount -o no_protect "$mount" / >/dev/null
}

note_resident() { # idle|load
    note "$1_master" "$(resident "$(cat "$home/logs/master.pid")")"
    note "$1_worker" "$(resident "$(cat "$home/logs/worker.pid")")"
    note "$1_mount" "$(resident "$(pgrep -f "alluxio-fuse mount -o no_protect $mount")")"
}

# Start JuiceFS with its objects on the same disk as our UFS and its cache next to our tier. All
# options favour speed: Redis over a Unix socket with its default durability (periodic background
# saves), cached attributes and open files, no checksums on cached blocks, and background uploads.
# setsid keeps Ctrl-C away from the daemons, so that this script can stop them in order.
start_juicefs() {
    local redis=$home/redis/socket
    setsid redis-server --port 0 --unixsocket "$redis" --dir "$home/redis" >"$home/logs/redis" 2>&1 &
    pids=($!)
    timeout 10 sh -c "until [ -S '$redis' ]; do sleep 0.1; done" || fail "redis-server: $(cat "$home/logs/redis")"
    "$juicefs" format --storage file --bucket "$home/objects/" --trash-days 0 "unix://$redis" bench \
        >"$home/logs/juicefs" 2>&1 || fail "juicefs format: $(tail -n 3 "$home/logs/juicefs")"
    setsid "$juicefs" mount --no-usage-report --backup-meta 0 --cache-dir "$tier/juicefs" \
        --cache-size 8192 --verify-cache-checksum none --writeback --open-cache 3600 \
        --attr-cache 3600 --entry-cache 3600 --dir-entry-cache 3600 "unix://$redis" "$peer" \
        >"$home/logs/juicefs" 2>&1 &
    pids=($! "${pids[@]}")
    wait_mounted "$peer" ||
        fail "juicefs mount: $(tail -n 3 "$home/logs/juicefs")"
}

# Copy NAME into JuiceFS, and wait until it is uploaded and cached, so that neither is measured.
fill_juicefs() { # NAME
    [ -n "$juicefs" ] || return 0
    if [ -d "$tier/native/$1" ]; then
        mkdir "$peer/$1" # copy with four processes: a single one mostly waits for Redis
        find "$tier/native/$1" -mindepth 1 -maxdepth 1 -print0 | xargs -0 -P 4 -I{} cp -r {} "$peer/$1/"
    else
        cp "$tier/native/$1" "$peer/$1"
    fi
    while [ -n "$(find "$tier/juicefs" -path '*/rawstaging/*' -type f -print -quit)" ]; do sleep 0.2; done
    "$juicefs" warmup "$peer/$1" >"$home/logs/warmup" 2>&1 || fail "juicefs warmup: $(tail -n 3 "$home/logs/warmup")"
}

# --- Data ---

prepare_large() {
    head -c 1G /dev/urandom >"$tier/native/large"
    cp "$tier/native/large" "$mount/large"
    fill_juicefs large
}

small_tree() { # DIR: 2,000 files of 110 KiB, incompressible
    mkdir -p "$1"
    /usr/bin/python3 - "$1" <<'PY'
import os, sys
for i in range(2000):
    folder = f"{sys.argv[1]}/{i // 250}"
    os.makedirs(folder, exist_ok=True)
    with open(f"{folder}/{i:05d}", "wb") as f:
        f.write(os.urandom(110 << 10))
PY
}

prepare_small() {
    small_tree "$tier/native/small"
    cp -r "$tier/native/small" "$mount/small"
    fill_juicefs small
    cc -O2 -D_FILE_OFFSET_BITS=64 -DHAVE_COPY_FILE_RANGE -o "$home/passthrough_ll" \
        /usr/share/doc/libfuse3-dev/examples/passthrough_ll.c $(pkg-config --cflags --libs fuse3)
    setsid "$home/passthrough_ll" -f -o "source=$tier/native,cache=always,timeout=60" "$home/example" \
        >"$home/logs/example" 2>&1 &
    pids+=($!)
    wait_mounted "$home/example" || fail "passthrough_ll: $(tail -n 3 "$home/logs/example")"
}

# --- Parts: one round of each ---

fio_field() { # bw|iops FIO-ARGS...
    local want=$1
    shift
    fio --output-format=json --name=b --ioengine=psync --thread --size=1g "$@" 2>/dev/null |
        /usr/bin/python3 -c 'import json,sys; j=json.load(sys.stdin)["jobs"][0]["read"]; print(round(j["bw_bytes"]/1e6) if sys.argv[1]=="bw" else round(j["iops"]))' "$want"
}
read_files() { read_tree "$1" "${2:-$1}" | field files_per_s; }

measure_start() { :; } # measured by start_node()

# Alluxd and native reads use a fresh copy each round. JuiceFS reads from its own warm cache, with
# the kernel's page cache dropped.
measure_sequential() {
    local args=(bw --rw=read --bs=1m)
    cp "$mount/large" "$mount/large.$round"
    cp "$tier/native/large" "$tier/native/copy"
    drop
    note seq_native "$(fio_field "${args[@]}" --filename="$tier/native/copy")"
    note seq_mount "$(fio_field "${args[@]}" --filename="$mount/large.$round")"
    [ -z "$juicefs" ] || note seq_juicefs "$(fio_field "${args[@]}" --filename="$peer/large")"
    rm -f "$mount/large.$round" "$tier/native/copy"
}

measure_random() {
    local args=(iops --rw=randread --bs=4k --direct=1 --runtime=3 --time_based)
    note rand4k_native "$(fio_field "${args[@]}" --filename="$tier/native/large")"
    note rand4k_mount "$(fio_field "${args[@]}" --filename="$mount/large")"
    [ -z "$juicefs" ] || note rand4k_juicefs "$(fio_field "${args[@]}" --filename="$peer/large")"
}

measure_small() {
    local native=$tier/native/small
    note small_native "$(read_files "$native")"
    note small_example "$(read_files "$native" "$home/example/small")"
    drop
    note small_mount_cold "$(read_files "$native" "$mount/small")"
    note small_mount "$(read_files "$native" "$mount/small")"
    [ -n "$juicefs" ] || return 0
    drop
    note small_juicefs_cold "$(read_files "$native" "$peer/small")"
    note small_juicefs "$(read_files "$native" "$peer/small")"
}

# Rename the tree each round, so that neither its metadata nor its data is cached.
measure_epoch() {
    local name=epoch$round
    mv "$home/ufs/epoch$((round - 1))" "$home/ufs/$name"
    drop
    note epoch_native "$(read_tree "$home/ufs/$name" "$home/ufs/$name" | field mb_per_s)"
    drop
    note epoch_mount "$(read_tree "$home/ufs/$name" "$mount/$name" | field mb_per_s)"
}

create_files() { # MOUNT
    "$bin/alluxio" stress master --operation CreateFile --client-type AlluxioPOSIX --base "$1/creates$round" \
        --threads 4 --target-throughput 0 --warmup 0s --duration 3s | sed -n 's/^  "throughput": \([0-9]*\).*/\1/p'
}
measure_create() {
    note create_mount "$(create_files "$mount")"
    [ -z "$juicefs" ] || note create_juicefs "$(create_files "$peer")"
}

# The baseline for get status is h2load with nghttpd, doing the same work except for the lookup. Two
# clients each use one thread, one connection and 128 requests in flight (nghttpd's default limit is
# 100). The server has two threads. Each request is a POST of 40 bytes, and each reply has 256 bytes
# and trailers. The result depends mostly on this setup: with one connection and one thread per
# side, one of the two cores is mostly idle and the rate halves; without bodies and trailers it is
# 10 % higher.
measure_metadata() {
    local http count=200000
    note meta_create "$(names CreateFile "/bench$round" $count 256 | field per_s | awk '{print 2 * $1}')"
    note meta_status "$(names GetFileStatus "/bench$round" $count 256 | field per_s)"
    note meta_delete "$(names DeleteFile "/bench$round" $count 256 | field per_s)"
    names CreateFile "/bench$round" $count 256 >/dev/null
    note meta_rename "$(names RenameFile "/bench$round" $count 256 | field per_s)"
    names CreateFile "/bench$round" 1000 256 >/dev/null
    note meta_list "$(names ListDir "/bench$round" 2000 256 | field per_s)"
    head -c 40 /dev/zero >"$home/request"
    head -c 256 /dev/zero >"$home/answer"
    nghttpd --no-tls -n 2 -m 128 --trailer 'grpc-status: 0' -d "$home" 18080 >/dev/null 2>&1 &
    http=$!
    pids+=("$http")
    wait_listening 18080
    note h2load "$(h2load -n 500000 -c 2 -t 2 -m 128 -d "$home/request" http://127.0.0.1:18080/answer 2>/dev/null |
        sed -n 's/^finished in.*, \([0-9.]*\) req.*/\1/p')"
    kill "$http"
}

prepare_stream() {
    "$bin/alluxio" stress client --operation Write --base /stream --buffer-size 4m >/dev/null
}
measure_stream() {
    note stream "$("$bin/alluxio" stress client --operation ReadArray --base /stream --buffer-size 4m \
        --warmup 0s --duration 3s -Dalluxio.user.hostname=elsewhere -Dalluxio.user.short.circuit.enabled=false |
        /usr/bin/python3 -c 'import json,sys; print(round(json.load(sys.stdin)["throughput"] * (1 << 20) / 1e6))')"
    iperf3 -s -1 -p 15201 >/dev/null 2>&1 &
    pids+=($!)
    wait_listening 15201
    note iperf3 "$(iperf3 -c 127.0.0.1 -p 15201 -t 3 -J | /usr/bin/python3 -c 'import json,sys; print(round(json.load(sys.stdin)["end"]["sum_received"]["bits_per_second"]/8e6))')"
}

echo "preparing ..." >&2
start_node
if chosen start; then
    sleep 5
    note_resident idle
fi
[ -z "$juicefs" ] || start_juicefs
if chosen sequential random; then prepare_large; fi
if chosen stream; then prepare_stream; fi
if chosen small; then prepare_small; fi
if chosen epoch; then small_tree "$home/ufs/epoch0"; fi
sync -f "$home" # dirty pages cannot be dropped
for round in $(seq "$rounds"); do
    echo "round $round of $rounds ..." >&2
    for part in "${parts[@]}"; do
        "measure_$part"
    done
done
if chosen start && [ ${#parts[@]} -gt 1 ]; then note_resident load; fi
"$top/scripts/bench/table.py" "$results"
