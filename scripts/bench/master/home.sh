# Common setup, sourced by the benchmarks that run only masters. Defines the paths of the programs
# and a temporary directory, $home. On exit, kills the masters in ${pids[@]} and removes $home.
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

new_home() { # replaces the previous $home
    cleanup
    home=$(mktemp -d "/var/tmp/alluxd-$name.XXXXXX")
    mkdir "$home/ufs"
    export ALLUXIO_CONF_DIR=$home
}
