#!/usr/bin/env bash
# scripts/bench/mechanisms.sh [ROUNDS]   measure the benefit of each of the mount's optimisations
#
# Runs with all optimisations, and with each one disabled, for ROUNDS (default 5) rounds. Prints one
# line per round and variant, in operations per second:
#   first      small files read in the first pass over a tree, one thread
#   creates    empty files created in one directory, 4 threads
#   missing    lookups of names that do not exist, one thread
#   shell      echo > FILE, one shell
#
# Most of the optimisations cannot be disabled by configuration. The script therefore patches
# switches into a copy of the committed sources and builds it in a temporary directory. Requires
# root and the dependencies of scripts/build.sh.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
fail() { echo "bench: $*" >&2; exit 1; }
rounds=${1:-5}
case $rounds in
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
*[!0-9]* | '' | 0) fail "ROUNDS must be a positive integer, not \"$rounds\"" ;;
esac

home=$(mktemp -d /var/tmp/alluxd-bench.XXXXXX)
tier=$(mktemp -d /dev/shm/alluxd-bench.XXXXXX)
python=/usr/bin/python3
copy=$home/source bin=$home/source/build/release/bin mount=$home/mnt
cleanup() {
    "$bin/alluxio-fuse" umount -f "$mount" >/dev/null 2>&1 || true
    "$bin/alluxio-stop.sh" -C "$home/conf" all >/dev/null 2>&1 || true
    rm -rf "$home" "$tier"
}
trap 'exit 130' INT TERM HUP
trap 'trap "" INT TERM HUP; cleanup' EXIT

patch() { # FILE TEXT REPLACEMENT
    grep -qF "$2" "$copy/$1" || fail "$1 no longer contains \"$2\": update this script"
    sed -i "s/$2/$3/" "$copy/$1"
}
git -C "$top" archive --prefix=source/ HEAD | tar -x -C "$home"
patch src/master/fs/fs_delegate.c 'delegation = wanted == NULL' '& || getenv("NO_DELEGATION") != NULL'
patch src/fuse/write/write_closers.c 'bool others = !handle->completed' 'if (getenv("NO_CLOSERS") != NULL) {return true;}\n    &'
"$copy/scripts/build.sh" release -DCMAKE_C_FLAGS='-include stdlib.h' >/dev/null

mkdir -p "$home"/{conf,ufs,logs} "$mount"
cat >"$home/conf/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.worker.hostname=localhost
alluxio.user.hostname=localhost
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.worker.tieredstore.level0.dirs.path=$tier
alluxio.worker.tieredstore.level0.dirs.quota=4GB
alluxio.master.rpc.port=18998
alluxio.master.web.port=18999
alluxio.master.embedded.journal.port=18200
alluxio.worker.rpc.port=18997
alluxio.worker.web.port=18996
alluxio.user.metadata.cache.enabled=true
alluxio.user.file.writetype.default=MUST_CACHE
CONF
export ALLUXIO_LOGS_DIR=$home/logs ALLUXIO_CONF_DIR=$home/conf
"$bin/alluxio" format >/dev/null

measure() { # NAME VARIABLE=VALUE [MOUNT OPTION]
    local tree=$1-$round result=()
    "$python" - "$home/ufs/$tree" <<'PY'
import os, sys
for i in range(2000):
    folder = f"{sys.argv[1]}/{i // 250}"
    os.makedirs(folder, exist_ok=True)
    with open(f"{folder}/{i}", "wb") as out:
        out.write(os.urandom(12000))
PY
    env "$2" "$bin/alluxio-start.sh" all >/dev/null
    env "$2" "$bin/alluxio-fuse" mount -o no_protect "${@:3}" "$mount" / >/dev/null
    result+=("$("$bin/alluxio" stress tree --names "$home/ufs/$tree" --local-path "$mount/$tree" |
        sed -n 's/^  "throughput": \([0-9]*\).*/\1/p')")
    result+=("$("$bin/alluxio" stress master --operation CreateFile --client-type AlluxioPOSIX \
        --base "$mount/new-$tree" --threads 4 --target-throughput 0 --warmup 0s --duration 3s |
        sed -n 's/^  "throughput": \([0-9]*\).*/\1/p')")
    result+=("$("$python" - "$mount/missing" <<'PY'
import os, sys, time
count, start = 0, time.monotonic()
while time.monotonic() < start + 2:
    count += os.path.exists(f"{sys.argv[1]}{count}") + 1
print(round(count / 2))
PY
    )")
    mkdir "$mount/shell-$tree"
    result+=("$(sh -c 'start=$(date +%s%N)
        for i in $(seq 500); do echo x >"$1/$i"; done
        echo $((500000000000 / ($(date +%s%N) - start)))' - "$mount/shell-$tree")")
    "$bin/alluxio-fuse" umount "$mount" >/dev/null
    "$bin/alluxio-stop.sh" all >/dev/null
    printf '%-20s %8s %8s %8s %8s\n' "$1" "${result[@]}"
}

printf '%-20s %8s %8s %8s %8s\n' '' first creates missing shell
for round in $(seq "$rounds"); do
    measure all-enabled NONE=
    measure no-delegation NO_DELEGATION=1
    measure no-closer-check NO_CLOSERS=1
    measure no-prefetch NONE= -Dalluxd.fuse.ahead.files.max=0
done
