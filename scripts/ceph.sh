#!/usr/bin/env bash
# scripts/ceph.sh start DIR   a real Ceph on this machine, for tests and for trying out; all of it in DIR
# scripts/ceph.sh stop DIR    end it, and remove DIR
#
# One monitor, one OSD (a sparse file of 4 GiB, or CEPH_SIZE), one MDS with a CephFS, and a gateway for S3, of the
# packages that scripts/install-deps.sh ceph installs. It takes 3 s and 170 MB of memory, and listens on
# 127.0.0.1 alone. `start` prints how to reach it, as lines KEY=VALUE; DIR/env has them, too. Where there is
# /dev/fuse, the CephFS is mounted on CEPHFS_DIR.
#
# DIR/run/NAME.pid are the daemons mon.a, osd.0, mds.a, client.rgw and fuse, to be stopped or killed by
# tests: `start` starts again what does not run.
set -euo pipefail

daemons=(fuse client.rgw mds.a osd.0 mon.a)
s3_access_key=CEPHTESTACCESSKEY000
s3_secret_key=ceph/test+secret/key0123456789abcdefghij # '/' and '+', as real ones have
deadline_s=${CEPH_DEADLINE_S:-120} # for each step: one that has failed mostly says so at once

fail() {
    echo "ceph: $*" >&2
    exit 1
}

# ---------------------------------------------------------------- daemons

# The pid of a daemon that runs. Another process may have got that of one that ended.
running() { # NAME
    local pid
    [ -s "$dir/run/$1.pid" ] && pid=$(<"$dir/run/$1.pid") &&
        grep -qzFx "$dir/ceph.conf" "/proc/$pid/cmdline" 2>/dev/null && echo "$pid"
}

# Start it unless it runs, and wait until it is ready.
run() { # NAME READY COMMAND...
    local name=$1 ready=$2 end=$((SECONDS + deadline_s))
    shift 2
    if ! running "$name" >/dev/null; then
        # Its own session keeps Ctrl-C away.
        setsid "$@" -f --conf "$dir/ceph.conf" </dev/null >"$dir/log/$name.out" 2>&1 9>&- &
        echo $! >"$dir/run/$name.pid"
        until running "$name" >/dev/null || ! kill -0 $! 2>/dev/null; do sleep 0.02; done
        disown
    fi
    until "$ready"; do
        if ! running "$name" >/dev/null || [ $SECONDS -ge "$end" ]; then
            tail -n 8 "$dir/log/$name.out" >&2
            fail "$name has ended, or was not ready within $deadline_s s (above, and in $dir/log)"
        fi
        sleep 0.1
    done
}

# Also what a daemon that was killed has left mounted.
unmount() { umount -l "$dir/fs" 2>/dev/null || fusermount3 -uz "$dir/fs" 2>/dev/null || true; }

end_all() {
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

# What a daemon says itself: the monitor's maps may tell of one that was killed.
says() { # NAME COMMAND PATTERN
    timeout 10 ceph --admin-daemon "$dir/run/$1.asok" "$2" 2>/dev/null | grep -Eq "$3"
}
mon_ready() { says mon.a mon_status '"state": "leader"'; }
osd_ready() { says osd.0 status '"state": "active"'; }
mds_ready() { says mds.a status '"state": "up:active"'; }
rgw_ready() { curl -fs -m 10 -o "$dir/log/rgw.answer" "http://127.0.0.1:$s3_port"; }
fuse_ready() { mountpoint -q "$dir/fs"; }

# ---------------------------------------------------------------- a new cluster

# Two ports that nobody has, nor is given by chance, nor by tests/e2e.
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
# One copy of everything.
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 4
osd pool default pgp num = 4
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
mon allow pool size one = true
mon max pg per osd = 1000
# A disk that is nearly full is not this cluster's business.
mon data avail crit = 0
# Changes are gathered for a second otherwise, of which a start makes fifteen.
paxos propose interval = 0.05
paxos min wait = 0.01

[mon]
mon data = $dir/mon

[osd]
osd data = $dir/osd
osd objectstore = bluestore
bluestore block size = ${CEPH_SIZE:-4G}
bluestore fsck on mkfs = false
# Opening and closing the store waits for a poll each time: 250 ms otherwise.
bdev aio poll ms = 20
bluestore cache autotune = false
bluestore cache size = 64M
osd memory target = 896M
# Else one that was stopped for 16 s answers nobody any more until it is started again.
osd pool default read lease ratio = 1000

[mds]
mds data = $dir/mds
mds cache memory limit = 64M
# For clients that do not come back after a kill -9: 45 s otherwise.
mds reconnect timeout = 5

[client]
admin socket =

[client.rgw]
rgw data = $dir/rgw
# Without tcp_nodelay each GET of a small object takes 40 ms.
rgw frontends = beast endpoint=127.0.0.1:$s3_port tcp_nodelay=1
rgw dns name = localhost
# The room of removed objects is free after seconds: two hours otherwise.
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
        { tail -n 5 "$dir/log/create.out" >&2; fail "\"$*\" failed (above)"; }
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
    mv "$dir/env.new" "$dir/env" # its presence says that all is made
}

# ---------------------------------------------------------------- commands

start() {
    local new='' mon_port s3_port
    command -v ceph-mds >/dev/null || fail 'Ceph is not installed: scripts/install-deps.sh ceph'
    if [ ! -e "$dir/env" ]; then
        new=1
        end_all # of a start that was killed
        find "$dir" -mindepth 1 -not -name lock -delete
        read -r mon_port s3_port < <(free_ports)
        trap end_all EXIT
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
start | stop) [ $# -eq 2 ] || fail "$1 needs a DIR" ;;
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
*) fail 'start DIR, or stop DIR' ;;
esac
dir=$(realpath -m -- "$2")
# ceph.conf gives other characters a meaning, and Unix sockets have short names.
[[ $dir =~ ^[A-Za-z0-9/._+-]{1,80}$ ]] || fail "$dir: at most 80 letters, digits and / . _ + -"
[ ! -d "$dir" ] || [ -e "$dir/lock" ] || [ -z "$(ls -A "$dir")" ] || fail "$dir holds other files"
unset CEPH_ARGS CEPH_CONF CEPH_KEYRING
if [ "$1" = start ]; then
    mkdir -p "$dir"
    exec 9>"$dir/lock"
    flock -w "$deadline_s" 9 || fail "$dir: another start has not come to its end"
    start
elif [ -d "$dir" ]; then
    end_all
    rm -rf --one-file-system "$dir"
fi
