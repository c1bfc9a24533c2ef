#!/usr/bin/env bash
# alluxio-masters.sh [-h] [-l] [-n N] [-C DIR] [-Dkey=value ...] COMMAND [ARGUMENT ...]
# alluxio-workers.sh [-h] [-l] [-n N] [-C DIR] [-Dkey=value ...] COMMAND [ARGUMENT ...]
#
# Runs a command on all master or worker hosts in parallel.
# Exit status: 0 on success, 1 if it failed on all hosts, 3 if it failed on some.
# The file "masters" or "workers" next to alluxio-site.properties lists one host per line; # starts
# a comment. Without that file, only this host is used. localhost runs without ssh. Other hosts
# need passwordless ssh, and the programs and configuration at the same paths.
# ALLUXD_HOST gives the command its host's name as listed.
#   -l      print the hosts instead, one per line
#   -n N    only the first N hosts, with -N the last N; 0: all
#   -C DIR  the directory of these files (also ALLUXIO_CONF_DIR); passed on to the command
#   -D...   passed on to the command
set -u -o pipefail
bin=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
name=$(basename "$0" .sh)
role=${name#alluxio-}
usage() { sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; }
fail() { echo "$name.sh: $*" >&2; exit 1; }

overrides=() list_only='' limit=0
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    -C) [ $# -ge 2 ] || fail '-C needs a directory'; export ALLUXIO_CONF_DIR=$2; shift ;;
    -n) [[ ${2:-} =~ ^-?[0-9]+$ ]] || fail '-n needs a number'; limit=$2; shift ;;
    -D*) overrides+=("$1") ;;
    -l) list_only=1 ;;
    -*) usage >&2; fail "unknown option $1" ;;
    *) break ;;
    esac
    shift
done
[ $# -gt 0 ] || [ -n "$list_only" ] || { usage >&2; fail 'no COMMAND'; }
set -- "$@" "${overrides[@]}"

# Find the directory of the site file the same way the programs do.
if [ -n "${ALLUXIO_CONF_DIR:-}" ]; then
    place=$(cd "$ALLUXIO_CONF_DIR" 2>/dev/null && pwd) ||
        fail "the directory of configuration files $ALLUXIO_CONF_DIR (-C or ALLUXIO_CONF_DIR) cannot be used"
    export ALLUXIO_CONF_DIR=$place
else
    list=$("$bin/alluxio" getConf "${overrides[@]}" alluxio.site.conf.dir) || fail "$list"
    IFS=, read -r -a places <<<"$list"
    for place in "${places[@]}"; do
        [ -e "$place/alluxio-site.properties" ] && break
    done
fi
hosts=(localhost)
if [ -e "$place/$role" ]; then
    list=$(sed 's/[#\r].*//' "$place/$role") || exit 1
    read -r -d '' -a hosts <<<"$list"
    [ ${#hosts[@]} -gt 0 ] || fail "$place/$role names no host"
fi
[ "${limit#-}" -le ${#hosts[@]} ] || fail "there are ${#hosts[@]} hosts, not ${limit#-}"
[ "$limit" -gt 0 ] && hosts=("${hosts[@]:0:limit}")
[ "$limit" -lt 0 ] && hosts=("${hosts[@]:limit}")
[ -n "$list_only" ] && { printf '%s\n' "${hosts[@]}"; exit; }

is_here() { [ "$1" = localhost ] || [ "$1" = 127.0.0.1 ]; }

run_on() { # HOST COMMAND [ARGUMENT ...]
    local host=$1
    shift
    is_here "$host" && { ALLUXD_HOST=$host "$@" </dev/null; return; }
    ssh -n -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=15 -o StrictHostKeyChecking=no "$host" \
        "env ALLUXD_HOST=${host@Q} ${ALLUXIO_CONF_DIR:+ALLUXIO_CONF_DIR=${ALLUXIO_CONF_DIR@Q} }${*@Q}"
}

name_lines() { # HOST COMMAND [ARGUMENT ...]: prefix stdout and stderr lines with the host
    { run_on "$@" 2>&1 >&3 3>&- | sed -u "s/^/[$1] /" >&2; } 3>&1 | sed -u "s/^/[$1] /"
}

# For this host only, exec the command so that Ctrl-C reaches it.
[ ${#hosts[@]} = 1 ] && is_here "${hosts[0]}" && ALLUXD_HOST=${hosts[0]} exec "$@"

jobs=() failed=()
for host in "${hosts[@]}"; do
    name_lines "$host" "$@" &
    jobs+=($!)
done
for i in "${!hosts[@]}"; do
    wait "${jobs[i]}" || failed+=("${hosts[i]}")
done
[ ${#failed[@]} = 0 ] && exit
echo "$name.sh: failed on ${failed[*]}" >&2
[ ${#failed[@]} = ${#hosts[@]} ] && exit 1
exit 3
