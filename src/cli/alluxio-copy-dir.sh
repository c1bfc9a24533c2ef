#!/usr/bin/env bash
# alluxio-copy-dir.sh [-h] [-C DIR] PATH
#
# Copies a file or directory, such as conf/, to the same path on all hosts in conf/masters and
# conf/workers, with rsync over ssh (see alluxio-masters.sh -h). Extra remote files are kept.
#   -C DIR  the directory of alluxio-site.properties (also ALLUXIO_CONF_DIR)
set -u -o pipefail
bin=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
usage() { sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; }
fail() { echo "alluxio-copy-dir.sh: $*" >&2; exit 1; }

overrides=() path=''
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    -C) [ $# -ge 2 ] || fail '-C needs a directory'; export ALLUXIO_CONF_DIR=$2; shift ;;
    -D*) overrides+=("$1") ;;
    -*) usage >&2; fail "unknown option $1" ;;
    *) [ -z "$path" ] || fail 'expected one PATH'; path=$1 ;;
    esac
    shift
done
if [ -n "${ALLUXIO_CONF_DIR:-}" ]; then # same path on all hosts
    ALLUXIO_CONF_DIR=$(cd "$ALLUXIO_CONF_DIR" && pwd) || exit 1
fi
[ -n "$path" ] || { usage >&2; fail 'no PATH'; }
[ -e "$path" ] || fail "$path does not exist"
path=$(readlink -f "$path")
command -v rsync >/dev/null || fail 'rsync is not installed'
hosts=$({ "$bin/alluxio-masters.sh" -l "${overrides[@]}" && "$bin/alluxio-workers.sh" -l "${overrides[@]}"; } |
    sort -u) || exit 1

failed=()
for host in $hosts; do
    [ "$host" = localhost ] || [ "$host" = 127.0.0.1 ] && continue
    echo "Copying $path to $host"
    rsync -a -s -e 'ssh -o BatchMode=yes -o ConnectTimeout=5 -o StrictHostKeyChecking=no' "$path" \
        "$host:$(dirname "$path")/" || failed+=("$host")
done
[ ${#failed[@]} = 0 ] || fail "failed on ${failed[*]}"
