# What the benchmarks that run masters by themselves begin with (they source this): where the programs are, and
# a folder, $home, that is gone at the end with the masters in ${pids[@]}.
top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
bin=$top/build/release/bin bench=$top/build/release/bench
. "$top/scripts/bench/stress.sh"
name=$(basename "$0" .sh)
fail() { echo "$name: $*" >&2; exit 1; }

home='' pids=()
cleanup() {
    [ ${#pids[@]} -eq 0 ] || kill -9 "${pids[@]}" 2>/dev/null || true
    [ -z "$home" ] || rm -rf "$home"
    pids=()
}
trap cleanup EXIT

new_home() { # instead of the last one
    cleanup
    home=$(mktemp -d "/var/tmp/alluxd-$name.XXXXXX")
    mkdir "$home/ufs"
    export ALLUXIO_CONF_DIR=$home
}
