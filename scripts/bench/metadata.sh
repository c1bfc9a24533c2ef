#!/usr/bin/env bash
# scripts/bench/metadata.sh [-r ROUNDS] [-n FILES] [PART...]   benchmark master metadata operations
#
#   heap1 rocks1   one master with the HEAP or ROCKS metastore
#   heap3 rocks3   three masters
#   checkpoint     one master that takes checkpoints of FILES files (default 2,000,000)
#
# The first four parts measure create and complete, get status, a listing of 1,000 entries, rename
# and delete. One process with two connections keeps 1 to 256 requests in flight. Each cell shows
# "operations per second (p99 in ms)", as the median over ROUNDS (default 3).
#
# The checkpoint part measures latency without checkpoints, and with back-to-back checkpoints (HEAP)
# or one per second (ROCKS, where a checkpoint takes 0.1 s).
#
# All processes run on this host over loopback, with the journals under /var/tmp. Requires a release
# build.
set -eu
. "$(dirname "$0")/master/home.sh"

rounds=3 files=2000000
while getopts r:n: option; do
    case $option in
    r) rounds=$OPTARG ;;
    n) files=$OPTARG ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
[ $# -gt 0 ] || set -- heap1 rocks1 heap3 rocks3 checkpoint

start() { # METASTORE MASTERS
    local i journals='' rpcs=''
    new_home
    for i in $(seq "$2"); do
        journals+=${journals:+,}localhost:1320$i rpcs+=${rpcs:+,}localhost:1399$i
    done
    cat >"$home/alluxio-site.properties" <<CONF
alluxio.master.hostname=localhost
alluxio.master.mount.table.root.ufs=$home/ufs
alluxio.master.metastore=$1
alluxio.master.embedded.journal.addresses=$journals
alluxio.master.rpc.addresses=$rpcs
CONF
    for i in $(seq "$2"); do
        own=(-Dalluxio.work.dir="$home/$i" -Dalluxio.master.embedded.journal.port=1320"$i"
            -Dalluxio.master.rpc.port=1399"$i" -Dalluxio.master.web.port=1398"$i")
        "$bin/alluxio-master" "${own[@]}" --format
        "$bin/alluxio-master" "${own[@]}" >"$home/log$i" 2>&1 &
        pids+=($!)
    done
    "$bin/alluxio" fs -Dalluxio.user.rpc.retry.max.duration=20s stat / >/dev/null ||
        fail "no leader was elected: $(tail -n 3 "$home"/log*)"
}

# Number of requests for each concurrency level, chosen to take a few seconds.
declare -A requests=([1]=1000 [4]=3000 [16]=10000 [64]=30000 [256]=60000)

measure_flight() { # BASE COUNT IN-FLIGHT
    names CreateFile "$@"
    names GetFileStatus "$@"
    names DeleteFile "$@"
    names CreateFile "$1" "$2" 256 >/dev/null
    names RenameFile "$@"
    names CreateFile "$1" 1000 256 >/dev/null
    names ListDir "$1" $(($2 / 100 + $3)) "$3"
}

measure() { # NAME METASTORE MASTERS
    local round flight
    start "$2" "$3"
    for round in $(seq "$rounds"); do
        for flight in 1 4 16 64 256; do
            measure_flight "/$flight.$round" "${requests[$flight]}" "$flight" >"$home/flight"
            sed "s/^/flight=$flight /" "$home/flight"
        done
    done >"$home/figures"
    awk -v name="$1" '
        function median(list, part, n, i, j, t, all) {
            n = split(list, all, " ")
            for (i = 2; i <= n; i++)
                for (j = i; j > 1 && all[j - 1] + 0 > all[j] + 0; j--) { t = all[j]; all[j] = all[j - 1]; all[j - 1] = t }
            return all[int((n + 1) / 2)]
        }
        { for (i = 1; i <= NF; i++) { split($i, pair, "="); field[pair[1]] = pair[2] }
          key = field["op"] " " field["flight"]
          rate[key] = rate[key] " " field["per_s"]; late[key] = late[key] " " field["p99_us"] }
        END { split("CreateFile GetFileStatus ListDir RenameFile DeleteFile", ops, " "); split("1 4 16 64 256", flights, " ")
              for (i = 1; i <= 5; i++) {
                  printf "| %s | %s |", name, ops[i]
                  for (j = 1; j <= 5; j++) {
                      key = ops[i] " " flights[j]
                      printf " %d (%.1f) |", median(rate[key]), median(late[key]) / 1000
                  }
                  print "" } }' "$home/figures"
}

latencies() { # LABEL: format the output of names() as table rows
    sed -n "s/^op=\([A-Za-z]*\).*per_s=\([0-9]*\) p50_us=\([0-9]*\) p99_us=\([0-9]*\) p999_us=\([0-9]*\).*/| $1 | \1 | \2 | \3 | \4 | \5 |/p"
}

# Take checkpoints in a loop. Make a change before each, or there would be nothing to write.
take_checkpoints() { # DIRECTORY PAUSE
    local i=0
    while "$bin/alluxio" fs mkdir "$1.$((i += 1))" >/dev/null &&
        "$bin/alluxio" fsadmin journal checkpoint >/dev/null; do
        sleep "$2"
    done
}

create_and_stat() { # BASE
    names CreateFile "$1" 30000 8
    names GetFileStatus "$1" 30000 8
}

measure_checkpoint() { # METASTORE WHEN PAUSE
    local taking
    start "$1" 1
    names CreateFile /files "$files" 256 >/dev/null
    for round in $(seq "$rounds"); do
        create_and_stat "/rest$round" | latencies "$1, none"
        take_checkpoints "/change$round" "$3" &
        taking=$!
        create_and_stat "/taken$round" | latencies "$1, $2"
        kill "$taking"
        wait "$taking" 2>/dev/null || true
    done
}

for part; do
    case $part in
    heap1 | rocks1 | heap3 | rocks3)
        [ -n "${titled:-}" ] || printf '| master | operation | 1 | 4 | 16 | 64 | 256 in flight |\n|---|---|---|---|---|---|---|\n'
        titled=yes
        store=${part%?} masters=${part: -1}
        measure "${store^^}, $masters" "${store^^}" "$masters"
        ;;
    checkpoint)
        printf '\n| checkpoints | operation | per second | p50 us | p99 us | p99.9 us |\n|---|---|---|---|---|---|\n'
        measure_checkpoint HEAP 'back to back' 0
        measure_checkpoint ROCKS 'every second' 1
        ;;
    *) fail "unknown part \"$part\": expected heap1, rocks1, heap3, rocks3 or checkpoint" ;;
    esac
done
