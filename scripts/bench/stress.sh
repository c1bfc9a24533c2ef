# Wrappers around `alluxio stress`. Scripts source this file and set $bin. Each function prints one
# line of NAME=NUMBER pairs, or fails.

# Run COUNT operations on empty files in one directory, as RPCs to the leader. CreateFile creates
# the files, with two calls each; the other operations must use the same BASE.
# Prints op= per_s= p50_us= p99_us= p999_us= max_us=.
names() { # OPERATION BASE COUNT IN-FLIGHT
    local result
    result=$("$bin/alluxio" stress master --client-type AlluxioNative --write-type MUST_CACHE --target-throughput 0 \
        --operation "$1" --base "$2" --stop-count "$3" --fixed-count "$3" --threads "$4" --clients $(($4 > 1 ? 2 : 1))) ||
        { echo "stress master --operation $1: $(tail -n 1 <<<"$result")" >&2; return 1; }
    /usr/bin/python3 -c '
import json, sys
result = json.load(sys.stdin)
ms, above_99 = result["statistics"]["mTimePercentileMs"], result["statistics"]["mTime99PercentileMs"]
print("op=%s per_s=%.0f p50_us=%.0f p99_us=%.0f p999_us=%.0f max_us=%.0f"
      % (sys.argv[1], result["throughput"], *(1000 * each for each in (ms[50], ms[99], above_99[1], ms[100]))))' "$1" <<<"$result"
}
NAMES_DIRECTORY=files/local-task-0/fixed # relative to BASE

# For each file under NAMES, read the file at the same relative path under ROOT.
# Prints files= bytes= seconds= files_per_s= mb_per_s= digest=.
read_tree() { # NAMES ROOT [OPTION...]
    local result
    result=$("$bin/alluxio" stress tree --names "$1" --local-path "$2" "${@:3}") ||
        { echo "stress tree --local-path $2: $(tail -n 1 <<<"$result")" >&2; return 1; }
    awk '/^  "/ {gsub(/[",:]/, ""); r[$1] = $2}
        END {printf "files=%s bytes=%s seconds=%.3f files_per_s=%.0f mb_per_s=%.1f digest=%s\n", r["files"], r["iobytes"],
             r["seconds"], r["throughput"], r["iobytes"] / 1e6 / r["seconds"], r["digest"]}' <<<"$result"
}
