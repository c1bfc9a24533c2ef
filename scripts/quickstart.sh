#!/usr/bin/env bash
# Start a cache node on this machine, and compare reads through it with native reads.
#
# scripts/quickstart.sh [DIR]                read DIR (default /usr/share) through the cache
# scripts/quickstart.sh URI [KEY=VALUE]...   read an under file system, such as s3://BUCKET/PREFIX
# scripts/quickstart.sh --ceph [DIR]         compare a directory, a CephFS and a bucket
# scripts/quickstart.sh stop                 stop the node, unmount, and remove all its files
#
# Installs dependencies, builds, starts a master and a worker, mounts the namespace, reads the tree
# twice and prints the speeds. The last row of the table is for a second mount with -o ro, as is
# usual for data sets. The node keeps running afterwards so that you can explore it. Ctrl-C during
# the run undoes everything.
#
# With a URI, at most 2 GB are read and nothing is written. Pass the options of the under file
# system (docs/ufs.md) as KEY=VALUE. S3 credentials are found in the same way as by the AWS
# tools. --ceph starts a local Ceph cluster and fills it with 110 MB of data from DIR.
#
# ALLUXD_QUICKSTART_HOME   the node's directory (default /tmp/alluxd-quickstart-UID)
# ALLUXD_BIN               directory of prebuilt programs; skips installing and building
set -u
top=$(cd "$(dirname "$0")/.." && pwd)
home=${ALLUXD_QUICKSTART_HOME:-/tmp/alluxd-quickstart-$(id -u)}
tier=/dev/shm/$(basename "$home")
bin=${ALLUXD_BIN:-$top/build/release/bin}
mount=$home/mnt
read_only=$home/ro
fail() { echo "quickstart: $*" >&2; exit 1; }

stop_node() {
    local at
    for at in "$mount" "$read_only"; do
        grep -qs " $at fuse" /proc/self/mounts || continue
        # Fall back to -f if the mount is busy, e.g. as a shell's working directory.
        "$bin/alluxio-fuse" umount "$at" >/dev/null 2>&1 ||
            "$bin/alluxio-fuse" umount -f "$at" >/dev/null 2>&1 ||
            umount -l "$at" 2>/dev/null || fusermount3 -uz "$at"
    done
    [ -e "$home/conf" ] && ALLUXIO_LOGS_DIR=$home/logs "$bin/alluxio-stop.sh" -C "$home/conf" all >/dev/null
    [ -e "$home/ceph" ] && "$top/scripts/ceph.sh" stop "$home/ceph"
    grep -qs -e " $mount fuse" -e " $read_only fuse" /proc/self/mounts || rm -rf --one-file-system "$home"
    rm -rf "$tier"
}

case ${1:-} in
stop)
    [ -e "$home/conf/alluxio-site.properties" ] || fail "nothing is running in $home"
    stop_node
    echo "Stopped; nothing is left."
    exit
    ;;
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
esac

ceph=''
uri=''
case ${1:-} in
--ceph) ceph=1; shift ;;
*://*) uri=$1; shift ;;
esac
# Options may contain secrets, and command lines are visible to all users. Re-execute with the
# options in the environment instead.
if [ -n "$uri" ] && [ $# -gt 0 ]; then
    ALLUXD_QUICKSTART_OPTIONS=$(printf 'alluxio.master.mount.table.root.option.%s\n' "$@") exec "$BASH" "$0" "$uri"
fi
store_options=${ALLUXD_QUICKSTART_OPTIONS:-}
unset ALLUXD_QUICKSTART_OPTIONS
[ -e "$home/conf" ] && fail "a node is running in $home: stop it with scripts/quickstart.sh stop"
if [ -z "$uri" ]; then
    data=${1:-/usr/share}
    data=$(cd "$data" 2>/dev/null && pwd) || fail "$1 is not a readable directory"
    [ -n "$(find "$data" -type f -print -quit 2>/dev/null)" ] || fail "$data contains no files"
fi
# Refuse a directory that has other content, because "stop" removes it.
[ -n "$(ls -A "$home" 2>/dev/null)" ] && fail "$home is not empty: set ALLUXD_QUICKSTART_HOME to a new directory"

if [ -z "${ALLUXD_BIN:-}" ]; then
    "$top/scripts/install-deps.sh" build ${ceph:+ceph} || exit 1
    # scripts/test.sh uses the same build directory, and leaves these options changed.
    TARGETS='alluxio alluxio-master alluxio-worker alluxio-fuse' \
        "$top/scripts/build.sh" release -DALLUXD_WERROR=OFF -DALLUXD_REQUIRE_TESTS=OFF \
        -DALLUXD_DEBUG_INFO=-g || exit 1
fi
[ -e /dev/fuse ] || fail '/dev/fuse is missing: run modprobe fuse, or pass the device to the container'
{ [ -r /dev/fuse ] && [ -w /dev/fuse ]; } || fail 'no permission to use /dev/fuse: as root, run chmod 666 /dev/fuse'

# A second Ctrl-C must not interrupt the cleanup.
trap 'trap "" INT TERM HUP; trap - EXIT; echo; echo "Interrupted: cleaning up."; stop_node; exit 130' INT TERM HUP
trap 'trap "" INT TERM HUP; stop_node' EXIT

mkdir -p "$home/conf" "$home/logs" "$mount" "$read_only" "$tier" || exit 1

# ---------------------------------------------------------------- test data

# Start a Ceph cluster, and copy the same files to its CephFS and to a bucket.
fill_ceph() {
    local files
    echo "Starting a Ceph cluster ..."
    "$top/scripts/ceph.sh" start "$home/ceph" >"$home/ceph.env" || return
    # shellcheck disable=SC1091
    . "$home/ceph.env"
    echo "Copying test data to Ceph ..."
    mkdir "$home/data" "$home/top" "$CEPHFS_DIR/data" || return
    find "$data" -type f -exec cat {} + 2>/dev/null | head -c 110M | split -b 110K -d -a 4 - "$home/data/"
    cp "$home/data/"* "$CEPHFS_DIR/data" && sync -f "$CEPHFS_DIR" || return
    files=$(cd "$home/data" && printf '%s,' *)
    s3() { curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' \
        -K - "$@" <<<"user = \"$S3_ACCESS_KEY:$S3_SECRET_KEY\"" >>"$home/logs/s3.out" 2>&1; }
    s3 -X PUT "$S3_ENDPOINT/data" && (cd "$home/data" && s3 -Z -T "{${files%,}}" "$S3_ENDPOINT/data/")
}

if [ -n "$ceph" ]; then
    fill_ceph || fail "cannot start Ceph or copy the test data to it"
    data=$home/data
    root=$home/top
elif [ -n "$uri" ]; then
    root=$uri
else
    echo "Counting $data ..."
    root=$data
fi
if [ -n "$uri" ]; then bytes=2000000000; else bytes=$(du -sb --apparent-size "$data" 2>/dev/null | cut -f1); fi
[ -z "$ceph" ] || bytes=$((bytes * 3))
free=$(df -B1 --output=avail /dev/shm | tail -n 1)
quota=$((bytes + bytes / 4 + (64 << 20)))
if [ "$quota" -gt $((free / 2)) ]; then quota=$((free / 2)); fi

# ---------------------------------------------------------------- the node

cat >"$home/conf/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.worker.hostname=localhost
alluxio.user.hostname=localhost
alluxio.work.dir=$home
alluxio.master.mount.table.root.ufs=$root
alluxio.master.mount.table.root.readonly=$([ -n "$ceph" ] && echo false || echo true)
alluxio.worker.tieredstore.level0.dirs.path=$tier
alluxio.worker.tieredstore.level0.dirs.quota=$quota
alluxio.user.metadata.cache.enabled=true
CONF
chmod 600 "$home/conf/alluxio-site.properties"
if [ -n "$uri" ]; then
    echo "$store_options"
elif [ -n "$ceph" ]; then
    cat <<CONF
alluxio.underfs.cephfs.auth.id=$CEPHFS_ID
alluxio.underfs.cephfs.auth.keyring=$CEPHFS_KEYRING
alluxio.underfs.s3.endpoint=$S3_ENDPOINT
s3a.accessKeyId=$S3_ACCESS_KEY
s3a.secretKey=$S3_SECRET_KEY
CONF
fi >>"$home/conf/alluxio-site.properties"
export ALLUXIO_LOGS_DIR=$home/logs

alluxio() { "$bin/alluxio" "$1" -C "$home/conf" "${@:2}"; }
alluxio format >/dev/null || fail "format failed: $(alluxio format)"
"$bin/alluxio-start.sh" -C "$home/conf" all || exit 1
if [ -n "$ceph" ]; then
    alluxio fs mount --readonly /local "$data" && alluxio fs mount /cephfs "cephfs://$CEPH_MON/data" &&
        alluxio fs mount /s3 s3://data || exit 1
fi
"$bin/alluxio-fuse" mount -C "$home/conf" -o no_protect "$mount" / || exit 1
"$bin/alluxio-fuse" mount -C "$home/conf" -o ro,no_protect "$read_only" / >/dev/null || exit 1

# ---------------------------------------------------------------- measurements

. "$top/scripts/bench/stress.sh"
pass() { # NAME ROOT [--digest]
    local line
    line=$(read_tree "$names" "$2" ${3:-} ${uri:+--limit 2000000000}) || fail "reading $2 failed"
    eval "$(tr ' ' '\n' <<<"$line" | sed "s/^/$1_/")"
}
# Cold reads require dropping the kernel's page cache, which only root can do.
cold=''
drop_caches() { sync; [ "$(id -u)" = 0 ] && echo 3 >/proc/sys/vm/drop_caches 2>/dev/null; }
counter() { curl -fs "http://localhost:$1/metrics/prometheus/" | awk -v n="$2_" 'index($1, n) == 1 {s += $2} END {printf "%.0f", s}'; }
row() { printf '%-28s %10s %10s %12s %12s\n' "$@"; }
ratio() { [ -z "$2" ] && echo - || awk -v a="$1" -v b="$2" 'BEGIN {printf "%.2f x", b == 0 ? 0 : a / b}'; }

# Measure reads of PLACE and append the results to the table. SAME is a tree with identical files,
# used to compare checksums. NATIVE is a path to read them without the cache. Either may be empty.
measure() { # TITLE PLACE SAME NATIVE
    local title=$1 place=$2 same=$3 native=$4 names=${3:-$2} worker_web before after hits sums=''
    if drop_caches; then cold=1; fi
    if [ -n "$native" ]; then
        echo "Reading $native natively ..."
        pass native_cold "$native"
        pass native_warm "$native"
        if [ -n "$cold" ]; then drop_caches; fi
    fi
    echo "Reading $place for the first time (fills the cache) ..."
    pass first "$place"
    worker_web=$(alluxio getConf alluxio.worker.web.port)
    before=$(counter "$worker_web" Worker_BytesReadUfsAll)
    echo "Reading $place again ..."
    pass second "$place"
    after=$(counter "$worker_web" Worker_BytesReadUfsAll)
    echo "Reading $place read-only, twice ..."
    pass third "${place/#$mount/$read_only}"
    pass again "${place/#$mount/$read_only}"
    if [ -n "$same" ]; then
        echo "Comparing checksums ..."
        pass same_sum "$same" --digest
        pass mount_sum "$place" --digest
        # shellcheck disable=SC2154 # set by pass()
        [ "$same_sum_digest" = "$mount_sum_digest" ] ||
            fail "the mount's content differs from $same: $same_sum_digest, $mount_sum_digest"
        sums=' checksums equal;'
    fi
    # shellcheck disable=SC2154
    hits=$(awk -v miss=$((after - before)) -v all="$second_bytes" 'BEGIN {printf "%.2f", all == 0 ? 100 : 100 * (1 - miss / all)}')
    {
        echo
        echo "$title: $second_files files, $second_bytes bytes;$sums second pass served from the cache: $hits %"
        echo
        row pass seconds files/s MB/s 'vs native'
        # shellcheck disable=SC2154
        if [ -n "$native" ]; then
            row "native, $([ -n "$cold" ] && echo cold || echo "first pass")" "$native_cold_seconds" "$native_cold_files_per_s" "$native_cold_mb_per_s" -
            row 'native, warm' "$native_warm_seconds" "$native_warm_files_per_s" "$native_warm_mb_per_s" -
        else
            native_cold_mb_per_s='' native_warm_mb_per_s=''
        fi
        # shellcheck disable=SC2154
        row 'mount, first pass' "$first_seconds" "$first_files_per_s" "$first_mb_per_s" "$(ratio "$first_mb_per_s" "$native_cold_mb_per_s")"
        row 'mount, second pass (cached)' "$second_seconds" "$second_files_per_s" "$second_mb_per_s" "$(ratio "$second_mb_per_s" "$native_warm_mb_per_s")"
        # shellcheck disable=SC2154
        row 'read-only mount (cached)' "$again_seconds" "$again_files_per_s" "$again_mb_per_s" "$(ratio "$again_mb_per_s" "$native_warm_mb_per_s")"
    } >>"$home/table"
}

if [ -n "$ceph" ]; then
    measure 'A local directory' "$mount/local" "$data" "$data"
    measure "A CephFS" "$mount/cephfs" "$data" "$CEPHFS_DIR/data"
    measure 'A bucket' "$mount/s3" "$data" ''
elif [ -n "$uri" ]; then
    measure "$uri" "$mount" '' ''
else
    measure "$data" "$mount" "$data" "$data"
fi
cat "$home/table"
echo
echo "The node is running. Try: ls $mount; $bin/alluxio fs ls -C $home/conf /"
echo "To stop it and remove its files: scripts/quickstart.sh stop"
# The run is complete. From here on, Ctrl-C neither undoes anything nor causes a failure.
trap '' INT TERM HUP
trap - EXIT
