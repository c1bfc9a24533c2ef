#!/usr/bin/env bash
# scripts/bench/read_only.sh [-r ROUNDS] [small] [large]
#
# Compares read-write and read-only mounts with native reads. Starts its own node on loopback, and
# caches all data before measuring.
#
#   small   the files of TREE (default /usr/share), and 8,000 files of 110 KiB: one thread opens,
#           reads and closes each, in C and in Python
#   large   one file of 1 GiB, dropped from the kernel's page cache (but not from the worker's
#           cache) before each measurement
#
# Prints medians over ROUNDS (default 5); native reads are measured in the same rounds. Requires
# root, a release build, fio and 3 GB in /dev/shm. Each part takes 3 minutes.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
bin=$top/build/release/bin
. "$top/scripts/bench/stress.sh"
rounds=5
case ${1:-} in
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
-r) rounds=$2; shift 2 ;;
esac
parts=" ${*:-small large} "
tree=$(cd "${TREE:-/usr/share}" && pwd)
[ -x "$bin/alluxio" ] || { echo 'bench: no release build: run scripts/build.sh release' >&2; exit 1; }
command -v fio >/dev/null || { echo 'bench: fio not found: run scripts/install-deps.sh bench' >&2; exit 1; }

home=$(mktemp -d /var/tmp/alluxd-read-only.XXXXXX)
tier=$(mktemp -d /dev/shm/alluxd-read-only.XXXXXX)
cleanup() {
    for way in rw ro open; do
        "$bin/alluxio-fuse" umount "$home/$way" >/dev/null 2>&1 || umount -l "$home/$way" 2>/dev/null || true
    done
    "$bin/alluxio-stop.sh" -C "$home/conf" all >/dev/null 2>&1 || true
    rm -rf "$home" "$tier"
}
trap 'exit 130' INT TERM HUP
trap 'trap "" INT TERM HUP; cleanup' EXIT

mkdir -p "$home"/{conf,ufs/small,logs,rw,ro,open}
cat >"$home/conf/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.worker.hostname=localhost
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.worker.tieredstore.level0.dirs.path=$tier
alluxio.worker.tieredstore.level0.dirs.quota=4GB
alluxio.master.rpc.port=15998
alluxio.master.web.port=15999
alluxio.master.embedded.journal.port=15200
alluxio.worker.rpc.port=15997
alluxio.worker.web.port=15996
CONF
export ALLUXIO_LOGS_DIR=$home/logs ALLUXIO_CONF_DIR=$home/conf
head -c 1G /dev/urandom >"$home/ufs/large"
head -c 880M "$home/ufs/large" | split -b 110K -d -a 4 - "$home/ufs/small/"
"$bin/alluxio" format >/dev/null
"$bin/alluxio-start.sh" all >/dev/null
"$bin/alluxio" fs mount --readonly /tree "$tree" >/dev/null
"$bin/alluxio-fuse" mount -o no_protect "$home/rw" / >/dev/null
"$bin/alluxio-fuse" mount -o ro,no_protect "$home/ro" / >/dev/null
"$bin/alluxio-fuse" mount -o ro,passthrough,no_protect "$home/open" / >/dev/null

cat >"$home/read.py" <<'PYTHON'
import sys, time
names = open(sys.argv[1]).read().splitlines()
start = time.monotonic()
for name in names:
    with open(sys.argv[2] + name, "rb") as file:
        file.read()
print(len(names) / (time.monotonic() - start))
PYTHON
field() { sed -n "s/.*\b$1=\([0-9.]*\).*/\1/p"; }
note() { echo "$1 $2 $3" >>"$home/results"; } # FIGURE WAY VALUE

small_files() { # FIGURE NATIVE WAY ROOT
    find "$2" -type f -printf '%P\n' | sed 's,^,/,' >"$home/names"
    note "$1" "$3" "$(read_tree "$2" "$4" | field files_per_s)"
    [ "$3" = rw ] || note "$1-python" "$3" "$(python3 "$home/read.py" "$home/names" "$4")"
}
large_file() { # WAY FILE
    echo 1 >/proc/sys/vm/drop_caches
    note sequential "$1" "$(fio --name=s --filename="$2" --rw=read --bs=1M --output-format=terse --terse-version=3 | cut -d';' -f7)"
    note again "$1" "$(fio --name=s --filename="$2" --rw=read --bs=1M --invalidate=0 --output-format=terse --terse-version=3 | cut -d';' -f7)"
    echo 1 >/proc/sys/vm/drop_caches
    note random "$1" "$(fio --name=r --filename="$2" --rw=randread --bs=4k --runtime=1 --time_based --output-format=terse --terse-version=3 | cut -d';' -f8)"
    echo 1 >/proc/sys/vm/drop_caches
    note mapped "$1" "$(fio --name=m --filename="$2" --rw=read --bs=1M --ioengine=mmap --output-format=terse --terse-version=3 | cut -d';' -f7)"
}

if [[ $parts = *' small '* ]]; then
    for way in rw ro; do # warm the worker's and the kernel's caches
        read_tree "$tree" "$home/$way/tree" >/dev/null
        read_tree "$home/ufs/small" "$home/$way/small" >/dev/null
    done
    read_tree "$tree" "$tree" >/dev/null
    for _ in $(seq "$rounds"); do
        small_files tree "$tree" native "$tree"
        small_files 110KiB "$home/ufs/small" native "$home/ufs/small"
        for way in rw ro; do
            small_files tree "$tree" $way "$home/$way/tree"
            small_files 110KiB "$home/ufs/small" $way "$home/$way/small"
        done
    done
fi
if [[ $parts = *' large '* ]]; then
    cat "$home/rw/large" >/dev/null
else
    rounds=0
fi
for _ in $(seq "$rounds"); do
    cp "$home/ufs/large" "$tier/native"
    large_file native "$tier/native" # on the same file system as the cache
    rm "$tier/native"
    for way in rw ro open; do
        large_file $way "$home/$way/large"
    done
done

python3 - "$home/results" <<'PYTHON'
import statistics, sys
values = {}
for line in open(sys.argv[1]):
    figure, way, value = line.split()
    values.setdefault(figure, {}).setdefault(way, []).append(float(value))
rows = (("tree", "files of the tree, files/s", 1), ("tree-python", "the same in Python", 1),
        ("110KiB", "files of 110 KiB, files/s", 1), ("110KiB-python", "the same in Python", 1),
        ("sequential", "1 GiB, first touch, MB/s", 1000), ("again", "the same again", 1000),
        ("random", "random 4 KiB reads/s", 1), ("mapped", "1 GiB mapped, first touch, MB/s", 1000))
print("| workload | native | read-write mount | `-o ro` | `-o ro,passthrough` |\n|---|---|---|---|---|")
for figure, title, unit in rows:
    if figure not in values:
        continue
    median = {way: statistics.median(found) for way, found in values[figure].items()}
    cells = [f"{median['native'] / unit:,.0f}"]
    for way in ("rw", "ro", "open"):
        cells.append(f"{median[way] / unit:,.0f} ({median[way] / median['native']:.2f} x)" if way in median else "")
    print("| " + " | ".join([title, *cells]) + " |")
PYTHON
