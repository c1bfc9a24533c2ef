#!/usr/bin/env bash
# Ceph 16.2, S3 gateway: one key with a control character makes a listing unreadable, though it is asked for escaped.
#
# Keys may have characters that XML 1.0 cannot carry. So clients ask for "encoding-type=url", and
# one expects a listing that every parser takes. The gateway escapes the keys, but not the name at
# which the next page begins: there it writes "&#x01;", which XML 1.0 forbids. The listing fails
# whenever a page ends with such a key, so only with some lengths of pages. boto3 then reports a
# status 500 that the gateway never sent.
# It matters to whoever lists buckets that others write to.
set -eu
work=$(mktemp -d)
daemons=
trap 'kill $daemons 2>/dev/null || true; wait; rm -rf "$work"' EXIT
cd "$work"
mkdir -p packages/partial mon osd
version=16.2.15+ds-0+deb12u2
apt-get -qq -y -d --reinstall --no-install-recommends -o Debug::NoLocking=1 -o APT::Sandbox::User=root \
    -o Dir::Cache::archives="$work/packages/" install ceph-{mon,osd,base,common}=$version radosgw=$version \
    >apt.log 2>&1 || { cat apt.log; exit 2; }
for package in packages/*.deb; do dpkg -x "$package" root; done
python3 -m pip -q --disable-pip-version-check --no-cache-dir install --root-user-action=ignore \
    --target lib boto3==1.45.5 2>pip.log || { cat pip.log; exit 2; }

# A cluster of one monitor, one OSD in memory and the gateway, on loopback.
arch=$(gcc -print-multiarch)
ports() { python3 -c 'import socket
for each in [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]: print(each.getsockname()[1])'; }
{ read -r monitor; read -r gateway; } < <(ports)
fsid=$(cat /proc/sys/kernel/random/uuid)
cat >ceph.conf <<END
[global]
fsid = $fsid
mon host = [v2:127.0.0.1:$monitor]
public addr = 127.0.0.1
keyring = $work/keyring
run dir = $work
crash dir = $work
admin socket =
log file = $work/log
mon cluster log file = $work/log
mon data = $work/mon
mon data avail crit = 0
mon allow pool size one = true
paxos propose interval = 0.05
osd data = $work/osd
osd objectstore = memstore
osd class dir = $work/root/usr/lib/$arch/rados-classes
erasure code dir = $work/root/usr/lib/$arch/ceph/erasure-code
osd crush chooseleaf type = 0
osd pool default size = 1
osd pool default min size = 1
osd pool default pg num = 1
osd pool default pg autoscale mode = off
rgw frontends = beast endpoint=127.0.0.1:$gateway
rgw enable lc threads = false
END
run=(env "CEPH_CONF=$work/ceph.conf" "PATH=$work/root/usr/bin:$PATH"
    "PYTHONPATH=$work/root/usr/lib/python3/dist-packages"
    "LD_LIBRARY_PATH=$work/root/usr/lib/$arch:$work/root/usr/lib/$arch/ceph:$work/root/lib/$arch")
touch keyring
{
    for name in mon. client.admin osd.0; do
        "${run[@]}" ceph-authtool keyring --gen-key --name $name --cap mon 'allow *' --cap osd 'allow *'
    done
    "${run[@]}" monmaptool --create --fsid "$fsid" --addv a "[v2:127.0.0.1:$monitor]" monmap
    "${run[@]}" ceph-mon -i a --mkfs --monmap monmap --keyring keyring
    "${run[@]}" ceph-mon -i a -f &
    daemons=$!
    osd=$(cat /proc/sys/kernel/random/uuid)
    "${run[@]}" ceph osd new "$osd"
    "${run[@]}" ceph-osd -i 0 --mkfs --osd-uuid "$osd"
    "${run[@]}" ceph-osd -i 0 -f &
    daemons+=" $!"
    "${run[@]}" radosgw-admin user create --uid=a --display-name=a --access-key=key --secret-key=secret
    "${run[@]}" radosgw -n client.admin -f &
    daemons+=" $!"
} >output 2>&1
for _ in $(seq 300); do (: <"/dev/tcp/127.0.0.1/$gateway") 2>/dev/null && break; sleep 0.1; done

cat >finding.py <<'END'
import sys

import boto3
import botocore

client = boto3.client("s3", endpoint_url="http://127.0.0.1:" + sys.argv[1], region_name="us-east-1",
                      aws_access_key_id="key", aws_secret_access_key="secret")


def listed(page_keys):
    pages = client.get_paginator("list_objects_v2").paginate(Bucket="bucket", MaxKeys=page_keys)
    try:
        return "%d keys" % sum(len(page.get("Contents", [])) for page in pages)
    except botocore.exceptions.ClientError as error:
        return "error " + error.response["Error"]["Code"]


client.create_bucket(Bucket="bucket")
for key in "a", "b\x01", "c":
    client.put_object(Bucket="bucket", Key=key, Body=b"x")
seen = listed(3), listed(2)
print("expected: 3 keys, however long a page is")
print("seen:     with pages of three %s, with pages of two %s" % seen)
sys.exit(0 if seen == ("3 keys", "error 500") else 1)
END
echo 'Ceph 16.2.15, boto3 1.45.5'
PYTHONPATH=lib python3 finding.py "$gateway" || { tail -n 20 output; echo 'this has changed' >&2; exit 1; }
