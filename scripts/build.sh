#!/usr/bin/env bash
# scripts/build.sh [KIND]   build into build/KIND (default release)
#
#   release     optimised, with debug information; programs in build/release/bin
#   asan        with AddressSanitizer and UndefinedBehaviorSanitizer
#   asan-quick  the same, but compiles in half the time: it is not optimised, and lacks the checks
#               for null, misaligned and overflowing pointers
#   tsan        with ThreadSanitizer
#   fuzz        only the libFuzzer programs, in build/fuzz/fuzz (requires clang)
#   arm64       like release, but cross-compiled (requires scripts/install-deps.sh arm64)
#
# Further arguments are passed to CMake, which remembers them. For example, -DALLUXD_WERROR=ON turns
# warnings into errors. JOBS sets the number of parallel compile jobs (default: one per core), and
# TARGETS limits the build to the targets that it names.
set -u
top=$(cd "$(dirname "$0")/.." && pwd)
fail() {
    echo "build: $*" >&2
    exit 1
}

kind=${1:-release}
[ $# -gt 0 ] && shift
case $kind in
release | asan | asan-quick | tsan | arm64) targets=(all) ;;
fuzz) targets=(fuzzers) ;;
-h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
*) fail "unknown build type \"$kind\": expected release, asan, asan-quick, tsan, fuzz or arm64" ;;
esac
[ -z "${TARGETS:-}" ] || read -ra targets <<<"$TARGETS"
for tool in cmake ninja protoc-c; do
    command -v $tool >/dev/null || fail "$tool not found: run scripts/install-deps.sh"
done

cd "$top" || exit 1
mkdir -p "build/$kind" || exit 1
log=build/$kind/build.log
options=()
export CCACHE_DEPEND=1 # on a cache miss, compile without a separate preprocessor run
command -v ccache >/dev/null && options+=(-DCMAKE_C_COMPILER_LAUNCHER=ccache)
cmake --preset "$kind" "${options[@]}" "$@" >"$log" 2>&1 ||
    { tail -n 30 "$log" >&2; fail "CMake failed: see $log; scripts/install-deps.sh installs missing dependencies"; }
cmake --build "build/$kind" --target "${targets[@]}" -j "${JOBS:-$(nproc)}" >>"$log" 2>&1 ||
    { grep -E -A 12 'error|FAILED|undefined reference' "$log" | head -n 60 >&2; fail "build failed: see $log"; }
echo "Built build/$kind"
