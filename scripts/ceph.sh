#!/usr/bin/env bash
# scripts/ceph.sh start DIR   start a local Ceph cluster in DIR, for tests and experiments
# scripts/ceph.sh stop DIR    stop the cluster and remove DIR
#
# The cluster has one monitor, one OSD (a sparse file of CEPH_SIZE, default 4 GiB), one MDS with a
# CephFS, and an S3 gateway. Install the packages with scripts/install-deps.sh ceph. The cluster
# starts in 3 s, uses 170 MB of memory, and listens only on 127.0.0.1. `start` prints the connection
# settings as KEY=VALUE lines and saves them in DIR/env. If /dev/fuse is available, the CephFS is
# mounted on CEPHFS_DIR.
#
# DIR/run/NAME.pid holds the pid of each daemon (mon.a, osd.0, mds.a, client.rgw and fuse), so that
# tests can stop or kill it. `start` restarts any daemon that is not running.
set -euo pipefail

daemons=(fuse client.rgw mds.a osd.0 mon.a)
s3_access_key=CEPHTESTACCESSKEY000
s3_secret_key=ceph/test+secret/key0123456789abcdefghij # contains '/' and '+', like real keys
deadline_s=${CEPH_DEADLINE_S:-120} # per step; most failures are reported immediately

fail() {
    echo "ceph: $*" >&2
    exit 1
}

# ---------------------------------------------------------------- daemons

# Print the pid of a daemon if it is running. Check its command line, because pids are reused.
running() { # NAME
    local pid
    [ -s "$dir/run/$1.pid" ] && pid=$(<"$dir/run/$1.pid") &&
        grep -qzFx "$dir/ceph.conf" "/proc/$pid/cmdline" 2>/dev/null && echo "$pid"
}

# Start a daemon unless it is running, and wait until it is ready.
run() { # NAME READY COMMAND...
    local name=$1 ready=$2 end=$((SECONDS + deadline_s))
    shift 2
    if ! running "$name" >/dev/null; then
        # A separate session protects the daemon from Ctrl-C.
        setsid "$@" -f --conf "$dir/ceph.conf" </dev/null >"$dir/log/$name.out" 2>&1 9>&- &
        echo $! >"$dir/run/$name.pid"
        until running "$name" >/dev/null || ! kill -0 $! 2>/dev/null; do sleep 0.02; done
        disown
    fi
    until "$ready"; do
        if ! running "$name" >/dev/null || [ $SECONDS -ge "$end" ]; then
            tail -n 8 "$dir/log/$name.out" >&2
            fail "$name exited or was not ready within $deadline_s s (see above and $dir/log)"
        fi
        sleep 0.1
    done
}

# Unmount the CephFS, including a stale mount left by a killed daemon.
unmount() { umount -l "$dir/fs" 2>/dev/null || fusermount3 -uz "$dir/fs" 2>/dev/null || true; }

stop_all() {
    local name pid
    unmount
    for name in "${daemons[@]}"; do
        if pid=$(running "$name"); then
            kill -KILL "$pid" 2>/dev/null || true # ceph-fuse exits by itself once unmounted
            while running "$name" >/dev/null; do sleep 0.02; done
        fi
    done
    true
}

# Query the daemon directly, because the monitor's maps may still list a killed daemon.
daemon_reports() { # NAME COMMAND PATTERN
    timeout 10 ceph --admin-daemon "$dir/run/$1.asok" "$2" 2>/dev/null | grep -Eq "$3"
}
mon_ready() { daemon_reports mon.a mon_status '"state": "leader"'; }
osd_ready() { daemon_reports osd.0 status '"state": "active"'; }
mds_ready() { daemon_reports mds.a status '"state": "up:active"'; }
rgw_ready() { curl -fs -m 10 -o "$dir/log/rgw.answer" "http://127.0.0.1:$s3_port"; }
fuse_ready() { mountpoint -q "$dir/fs"; }

# ---------------------------------------------------------------- a new cluster

# Print two unused ports outside the ephemeral range and the range that tests/e2e uses.
free_ports() {
    local port found=()
    while [ ${#found[@]} -lt 2 ]; do
        port=$((21000 + RANDOM % 8000))
        (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null || found+=("$port")
    done
    echo "${found[@]}"
}

write_conf() {
    cat >"$dir/ceph.conf" <<CONF
[global]
fsid = $(</proc/sys/kernel/random/uuid)
mon host = v2:127.0.0.1:$mon_port
public addr = 127.0.0.1
cluster addr = 127.0.0.1
keyring = $dir/keys/\$name
log file = $dir/log/\$name.log
run dir = $dir/run
crash dir = $dir/log
admin socket = $dir/run/\$name.asok
log to stderr = false
err to stderr = true
auth allow insecure global id reclaim = false
# No replication.
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
mon allow pool size one = true
mon max pg per osd = 1000
# Keep running even if the host's disk is nearly full.
mon data avail crit = 0
# By default changes are batched for 1 s, and startup makes 15 of them.
paxos propose interval = 0.05
paxos min wait = 0.01

[mon]
mon data = $dir/mon

[osd]
osd data = $dir/osd
osd objectstore = bluestore
bluestore block size = ${CEPH_SIZE:-4G}
bluestore fsck on mkfs = false
# Each open and close of BlueStore waits for one poll interval, 250 ms by default.
bdev aio poll ms = 20
bluestore cache autotune = false
bluestore cache size = 64M
osd memory target = 896M
# Otherwise an OSD that was paused for 16 s stops serving requests until it is restarted.
osd pool default read lease ratio = 1000

[mds]
mds data = $dir/mds
mds cache memory limit = 64M
# Shorten the wait for clients that never reconnect after kill -9 (default 45 s).
mds reconnect timeout = 5

[client]
admin socket =

[client.rgw]
rgw data = $dir/rgw
# Without tcp_nodelay each GET of a small object takes 40 ms.
rgw frontends = beast endpoint=127.0.0.1:$s3_port tcp_nodelay=1
rgw dns name = localhost
# Reclaim the space of deleted objects within seconds (default two hours).
rgw gc obj min wait = 5
rgw gc processor period = 5
CONF
}

key() { # NAME CAPS...
    ceph-authtool --create-keyring "$dir/keys/$1" --gen-key --name "$@" >>"$dir/log/create.out"
    cat "$dir/keys/$1" >>"$dir/keys/all"
}

admin() {
    timeout "$deadline_s" "$@" --conf "$dir/ceph.conf" >>"$dir/log/create.out" 2>&1 ||
        { tail -n 5 "$dir/log/create.out" >&2; fail "\"$*\" failed (see above)"; }
}

create_mon() {
    mkdir -m 700 "$dir/keys"
    mkdir "$dir"/{log,run,fs,mon,osd,mds,rgw}
    write_conf
    key mon. --cap mon 'allow *'
    key client.admin --cap mon 'allow *' --cap osd 'allow *' --cap mds 'allow *'
    key osd.0 --cap mon 'allow profile osd' --cap osd 'allow *'
    key mds.a --cap mon 'allow profile mds' --cap osd 'allow *' --cap mds 'allow *'
    key client.rgw --cap mon 'allow rw' --cap osd 'allow rwx'
    key client.test --cap mon 'allow r' --cap mds 'allow rwps' --cap osd 'allow rw tag cephfs data=cephfs'
    admin monmaptool --create --addv a "[v2:127.0.0.1:$mon_port]" "$dir/monmap"
    admin ceph-mon -i a --mkfs --monmap "$dir/monmap" --keyring "$dir/keys/all"
}

create_osd() {
    local id
    id=$(</proc/sys/kernel/random/uuid)
    admin ceph osd new "$id"
    admin ceph-osd -i 0 --mkfs --osd-uuid "$id"
}

create_cephfs() {
    admin ceph osd pool create cephfs_metadata
    admin ceph osd pool create cephfs_data
    admin ceph fs new cephfs cephfs_metadata cephfs_data
}

create_user() {
    admin radosgw-admin user create --uid=test --display-name=test \
        --access-key="$s3_access_key" --secret-key="$s3_secret_key"
}

write_env() {
    cat >"$dir/env.new" <<ENV
CEPH_CONF=$dir/ceph.conf
CEPH_MON=127.0.0.1:$mon_port
CEPHFS_DIR=$dir/fs
CEPHFS_ID=test
CEPHFS_KEYRING=$dir/keys/client.test
S3_ENDPOINT=http://127.0.0.1:$s3_port
S3_ACCESS_KEY=$s3_access_key
S3_SECRET_KEY=$s3_secret_key
ENV
    mv "$dir/env.new" "$dir/env" # this file marks the cluster as fully created
}

# ---------------------------------------------------------------- commands

start() {
    local new='' mon_port s3_port
    command -v ceph-mds >/dev/null || fail 'Ceph is not installed: scripts/install-deps.sh ceph'
    if [ ! -e "$dir/env" ]; then
        new=1
        stop_all # clean up after an interrupted start
        find "$dir" -mindepth 1 -not -name lock -delete
        read -r mon_port s3_port < <(free_ports)
        trap stop_all EXIT
        trap 'exit 130' INT TERM HUP
        create_mon
    else
        mon_port=$(sed -n 's/^CEPH_MON=.*://p' "$dir/env")
        s3_port=$(sed -n 's/^S3_ENDPOINT=.*://p' "$dir/env")
    fi
    run mon.a mon_ready ceph-mon -i a
    [ -z "$new" ] || create_osd
    run osd.0 osd_ready ceph-osd -i 0
    [ -z "$new" ] || create_cephfs
    run mds.a mds_ready ceph-mds -i a
    [ -z "$new" ] || create_user
    run client.rgw rgw_ready radosgw -n client.rgw
    if [ -w /dev/fuse ]; then
        running fuse >/dev/null || unmount
        run fuse fuse_ready ceph-fuse -n client.test "$dir/fs"
    fi
    [ -z "$new" ] || write_env
    trap - EXIT
    cat "$dir/env"
}

case ${1:-} in
start | stop) [ $# -eq 2 ] || fail "$1 requires a DIR argument" ;;
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
*) fail 'usage: ceph.sh start|stop DIR' ;;
esac
dir=$(realpath -m -- "$2")
# Other characters are special in ceph.conf, and Unix socket paths are limited in length.
[[ $dir =~ ^[A-Za-z0-9/._+-]{1,80}$ ]] || fail "$dir: the path must be at most 80 characters from A-Z a-z 0-9 / . _ + -"
[ ! -d "$dir" ] || [ -e "$dir/lock" ] || [ -z "$(ls -A "$dir")" ] || fail "$dir contains unrelated files"
unset CEPH_ARGS CEPH_CONF CEPH_KEYRING
cd / # Debian 13's OSD looks for its object classes in lib/..., a relative path
if [ "$1" = start ]; then
    mkdir -p "$dir"
    exec 9>"$dir/lock"
    flock -w "$deadline_s" 9 || fail "$dir: another start is still in progress"
    start
elif [ -d "$dir" ]; then
    stop_all
    rm -rf --one-file-system "$dir"
fi
