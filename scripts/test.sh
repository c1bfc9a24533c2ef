#!/usr/bin/env bash
# scripts/test.sh [all] [STAGE]...   build and run the tests
#
#   release     unit tests, and end-to-end tests with real daemons and mounts
#   asan-quick  unit tests under AddressSanitizer and UndefinedBehaviorSanitizer, in a build that
#               compiles quickly
#   asan        the same in an optimised build with every check, and some end-to-end tests
#   tsan        like asan, under ThreadSanitizer; the longest unit tests run only with "all"
#   fuzz        each fuzzer over its corpus, for FUZZ_SECONDS (default 5)
#   java        the unmodified Alluxio 2.9.3 client and shell, and Hadoop's contract tests (fetched
#               by Maven), against a node
#   arm64       unit tests, cross-compiled and run under qemu-user
#
# The default stages are release and asan-quick. Without "all", the tests marked slow are left out,
# unit tests run fewer iterations, and an in-memory S3 server stands in for Ceph.
#
# "all" runs release, asan, tsan, fuzz (60 s per fuzzer), java (if Maven is installed) and arm64
# (after scripts/install-deps.sh arm64). It runs every end-to-end test with every parameter set, and
# under each sanitizer with one parameter set.
#
# Missing packages are installed with scripts/install-deps.sh unless NO_INSTALL is set. The run ends
# after DEADLINE_MINUTES: by default 30, or 240 if there are arguments.
#
# A failed test is rerun once, in isolation. If it then passes, it counts as passed and is listed as
# FLAKY with the output of its first run; it must still be fixed. Logs are in build/test, and
# build/test/summary records the result and the commit. The last line of output is "N passed, N
# failed". The exit code is 0 only if nothing failed.
#
# When run as root, the tests are isolated. However the run ends, it leaves behind no process,
# mount, changed setting, or file in /tmp or /dev/shm.
set -u
top=$(cd "$(dirname "$0")/.." && pwd)
cd "$top" || exit 1
logs=$top/build/test
cores=$(nproc)
# Use the system Python, because python3-pytest and the other modules are distribution packages.
python=/usr/bin/python3

die() {
    echo "test: $*" >&2
    exit 1
}

# ---------------------------------------------------------------- within a stage

AGAIN_MAX=20 # do not rerun more failures than this: they are not flaky, and it takes too long

count() { # WHAT PASSED FAILED SKIPPED SECONDS
    printf '%-28s %5d passed, %d failed, %d skipped (%d s)\n' "$@" | tee -a "$logs/counts"
}

# Print "passed failed skipped" for a JUnit file, taking the rerun into account if there was one.
# Failures are printed on standard error, and listed again at the end of the run.
tally() { # FILE
    local code
    "$python" "$top/scripts/tally.py" "$1" "${1%.xml}-again.xml" 2>"$1.failed"
    code=$?
    cat "$1.failed" >&2
    return $code
}

# Save standard input to a log, and print one line every 20 s to show progress.
follow() { # LOG
    local line next=$((SECONDS + 20))
    while IFS= read -r line; do
        printf '%s\n' "$line"
        if [ $SECONDS -ge $next ]; then
            printf '    ... %.120s\n' "$line" >&2
            next=$((SECONDS + 20))
        fi
    done >"$1"
}

sanitizers() { # KIND
    export ASAN_OPTIONS="print_stacktrace=1:detect_stack_use_after_return=1:strict_string_checks=1"
    export UBSAN_OPTIONS="print_stacktrace=1"
    export TSAN_OPTIONS="second_deadlock_stack=1:die_after_fork=0:suppressions='$top/tests/tsan.supp'"
    export LSAN_OPTIONS="suppressions='$top/tests/lsan.supp'"
    export ALLUXD_SLOW=1       # end-to-end tests use longer timeouts
    export ALLUXD_SANITIZED=$1 # they skip tests that preload a library, and most parameter sets
}

run_ctest() { # KIND LOG ARGS...
    local kind=$1 log=$logs/$2
    shift 2
    ctest --test-dir "build/$kind" --timeout "$unit_timeout" --output-junit "$log.xml" \
        --test-output-size-passed 10000000 --test-output-size-failed 10000000 "$@" 2>&1 |
        follow "$log.out"
    return "${PIPESTATUS[0]}"
}

unit() { # KIND
    local start=$SECONDS result which=()
    [ "$1" != tsan ] || [ -n "$all" ] || which=(--label-exclude long)
    [ "$1" != asan-quick ] || which=(--label-exclude slow)
    [ "$1" != arm64 ] || which=(--tests-regex '^(unit|sim)/')
    # Run more tests in parallel than there are cores, because many of them mostly wait.
    run_ctest "$1" "unit-$1" -j $((cores * 4)) "${which[@]}" ||
        run_ctest "$1" "unit-$1-again" -j 1 --rerun-failed
    result=$(tally "$logs/unit-$1.xml") || result='0 1 0'
    # shellcheck disable=SC2086 # three numbers
    count "$1: unit tests" $result $((SECONDS - start))
}

run_pytest() { # KIND LOG ARGS...
    local kind=$1 log=$logs/$2
    shift 2
    # Interrupt pytest shortly before the deadline, so that it still reports its failures.
    local left=$((deadline - EPOCHSECONDS - 20))
    ALLUXD_BIN=$top/build/$kind/bin timeout --foreground -s INT -k 15 $((left > 0 ? left : 1)) \
        "$python" -m pytest -v -ra --tb=native -p no:cacheprovider --timeout 300 \
        --junitxml "$log.xml" "$@" 2>&1 | follow "$log.out"
    return "${PIPESTATUS[0]}"
}

py() { # KIND WHAT ARGS...
    local kind=$1 what=$2 start=$SECONDS failed result code
    run_pytest "$kind" "$what-$kind" "${@:3}"
    code=$?
    mapfile -t failed < <("$python" "$top/scripts/tally.py" --failed "$logs/$what-$kind.xml" 2>/dev/null)
    if [ $code -eq 1 ] && [ ${#failed[@]} -le $AGAIN_MAX ]; then
        run_pytest "$kind" "$what-$kind-again" "${failed[@]}"
    fi
    result=$(tally "$logs/$what-$kind.xml") || result='0 1 0'
    case $code in
    0 | 1 | 5) ;; # all passed, some failed, none collected
    *)
        tail -n 20 "$logs/$what-$kind.out"
        count "$kind: $what ended abnormally" 0 1 0 $((SECONDS - start))
        ;;
    esac
    # shellcheck disable=SC2086 # three numbers
    count "$kind: $what tests" $result $((SECONDS - start))
}

# Run the end-to-end tests. Each test has its own node and mostly waits for it, so many can run in
# parallel; fewer can under a sanitizer.
e2e() { # KIND
    local kind=$1 at_once=$((cores * 3)) which=()
    [ "$kind" = release ] && at_once=$((cores * 6))
    [ "$kind" = release ] || [ -n "$all" ] || which=(-m sanitized)
    py "$kind" e2e tests/e2e -n $at_once --dist loadgroup "${which[@]}"
}

# Run all builds in sequence. They overlap with the tests of earlier stages, which mostly wait.
builds() {
    local kind start
    # With autogroup scheduling, a nice value applies only within its session, so lower the priority
    # of the whole session.
    { echo 10 >/proc/self/autogroup; } 2>/dev/null
    # Compile the test modules once here; otherwise every pytest worker would compile them all.
    "$python" -m pytest --collect-only -q -p no:cacheprovider tests/e2e >"$logs/python.out" 2>&1 &
    for kind in $to_build; do
        start=$SECONDS
        "$top/scripts/build.sh" "$kind" -DALLUXD_WERROR=ON -DALLUXD_REQUIRE_TESTS=ON \
            -DALLUXD_DEBUG_INFO=-g1 >"$logs/build-$kind.out" 2>&1
        echo "$? $((SECONDS - start))" >"$logs/build-$kind.new"
        mv "$logs/build-$kind.new" "$logs/build-$kind.rc"
    done
    wait
}

fuzz_one() { # PROGRAM
    local name corpus=() work
    name=$(basename "$1")
    work=$(mktemp -d)
    [ -d "tests/fuzz/corpus/$name" ] && corpus=("tests/fuzz/corpus/$name")
    "$1" -max_total_time="$FUZZ_SECONDS" -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
        -artifact_prefix="$logs/$name-" "$work" "${corpus[@]}" >"$logs/$name.out" 2>&1
    echo $? >"$logs/$name.rc"
    rm -rf "$work"
}

fuzz() {
    local start=$SECONDS program name
    for program in build/fuzz/fuzz/fuzz_*; do
        [ -x "$program" ] || continue
        while [ "$(jobs -rp | wc -l)" -ge "$cores" ]; do wait -n; done
        fuzz_one "$program" &
    done
    wait
    for program in build/fuzz/fuzz/fuzz_*; do
        [ -x "$program" ] || continue
        name=$(basename "$program")
        if [ "$(cat "$logs/$name.rc")" = 0 ]; then
            count "fuzz: ${name#fuzz_}" 1 0 0 $((SECONDS - start))
        else
            tail -n 25 "$logs/$name.out"
            count "fuzz: ${name#fuzz_}" 0 1 0 $((SECONDS - start))
        fi
    done
}

stage() { # KIND
    case $1 in
    builds) builds ;;
    release) unit release && e2e release ;;
    asan-quick) sanitizers asan && unit asan-quick ;;
    asan | tsan)
        sanitizers "$1"
        unit "$1" && e2e "$1"
        ;;
    arm64) ALLUXD_QUICK=yes unit_timeout=1200 unit arm64 ;; # emulation is slow
    fuzz) fuzz ;;
    java) py release java tests/java ;;
    esac
    true # failures are reported through the counts
}

# ---------------------------------------------------------------- the run

# Each stage runs with default signal handling and, if the user may create them, in its own mount
# and PID namespaces. When the namespace's first process exits, all its processes and mounts go
# away.
apart=(setsid env --default-signal=INT,QUIT)
contained=(unshare --mount --pid --fork --kill-child --mount-proc)
if "${contained[@]}" true 2>/dev/null; then apart+=("${contained[@]}"); else contained=(); fi

# Give the stage a private /tmp and /dev/shm. Its /tmp is a tmpfs, which costs much less CPU time
# than a disk. Only "all" tests the release build on a disk, in $scratch. Mounting over /tmp keeps
# socket paths short enough.
mount_private_dirs() { # KIND
    local tree=$scratch${top#/tmp}
    case $all,$1 in
    yes,release | *,java) ;;
    *) mount -t tmpfs -o mode=1777 tmpfs "$scratch" || return ;;
    esac
    case $top in /tmp/*) mkdir -p "$tree" && mount --rbind "$top" "$tree" || return ;; esac
    mount --rbind "$scratch" /tmp && mount -t tmpfs -o mode=1777 tmpfs /dev/shm && cd "$top"
}

if [ "${1:-}" = --stage ]; then
    export TMPDIR=/tmp PYTHONDONTWRITEBYTECODE='' PYTHONPYCACHEPREFIX=$logs/python
    [ -z "$scratch" ] || mount_private_dirs "$2" || die 'cannot mount over /tmp and /dev/shm'
    stage "$2"
    exit
fi
minutes=${DEADLINE_MINUTES:-$(($# == 0 ? 30 : 240))}
[[ $minutes =~ ^[1-9][0-9]*$ ]] || die "DEADLINE_MINUTES must be a positive number, not \"$minutes\""
export deadline=$((EPOCHSECONDS + 60 * minutes))
if [ "${1:-}" = all ]; then
    export all=yes unit_timeout=600
    unset ALLUXD_QUICK
    shift
else
    export all='' unit_timeout=240 ALLUXD_QUICK=yes # see tests/iterations.h and tests/e2e/conftest.py
fi
for kind; do
    case $kind in
    release | asan-quick | asan | tsan | fuzz | java | arm64) ;;
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    *) die "unknown stage \"$kind\": expected [all] release, asan-quick, asan, tsan, fuzz, java or arm64" ;;
    esac
done
if [ $# -eq 0 ] && [ -z "$all" ]; then
    set -- release asan-quick
elif [ $# -eq 0 ]; then
    set -- release asan tsan fuzz
    if command -v mvn >/dev/null; then
        set -- "$@" java
    else
        echo 'Skipping java: Maven not found (run scripts/install-deps.sh java)'
    fi
    if [ -d build/arm64-root ]; then
        set -- "$@" arm64
    else
        echo 'Skipping arm64: cross tools not found (run scripts/install-deps.sh arm64)'
    fi
fi
if [ -z "${NO_INSTALL:-}" ]; then
    packages=(build test ${all:+ceph})
    [[ " $* " != *" fuzz "* ]] || packages+=(fuzz)
    [[ " $* " != *" arm64 "* ]] || packages+=(arm64)
    timeout $((60 * minutes)) "$top/scripts/install-deps.sh" "${packages[@]}" || exit 1
fi
install_seconds=$SECONDS
rm -rf "$logs"
mkdir -p "$logs" || exit 1

export FUZZ_SECONDS=${FUZZ_SECONDS:-$([ -n "$all" ] && echo 60 || echo 5)}
export scratch='' # the directory that a stage sees as /tmp
job=
builder=

end_stage() { # [PID]
    [ -n "$1" ] || return
    {
        pkill -KILL -P "$1" # the first process of the stage's PID namespace
        pkill -KILL -s "$1"
        wait "$1"
    } 2>/dev/null
}
uring=/sys/module/fuse/parameters/enable_uring # a test changes this setting
had_uring=$(cat "$uring" 2>/dev/null)
clean() {
    trap '' INT TERM HUP
    end_stage "$job"
    end_stage "$builder"
    [ ! -w "$uring" ] || echo "$had_uring" >"$uring"
    [ -z "$scratch" ] || rm -rf "$scratch"
}
trap clean EXIT
trap 'echo "Interrupted"; exit 130' INT TERM HUP
[ ${#contained[@]} -eq 0 ] || scratch=$(mktemp -d /tmp/alluxd-test.XXXXXX) || exit 1
[ -z "$scratch" ] || chmod 1777 "$scratch"

past_deadline() {
    [ "$EPOCHSECONDS" -ge "$deadline" ] && echo "The run has reached its deadline of $minutes minutes"
}

run_stage() { # KIND
    local command=("${apart[@]}")
    # Disable ASLR: random mappings can collide with ThreadSanitizer's fixed shadow memory.
    if [ "$1" = tsan ] && setarch -R true 2>/dev/null; then command+=(setarch -R); fi
    "${command[@]}" "$top/scripts/test.sh" --stage "$1" </dev/null &
    job=$!
    while kill -0 "$job" 2>/dev/null; do
        if past_deadline; then
            end_stage "$job"
            job=
            return 1
        fi
        sleep 0.5
    done
    wait "$job" && job=
}

# Wait for a build to finish. Return false if it failed.
built() { # KIND
    local log=$logs/build-$1 start=$SECONDS code took
    while [ ! -e "$log.rc" ] && kill -0 "$builder" 2>/dev/null && ! past_deadline; do sleep 0.2; done
    read -r code took 2>/dev/null <"$log.rc" || code=1 took=$((SECONDS - start))
    if [ "$code" -ne 0 ]; then
        cat "$log.out"
        count "$1: build" 0 1 0 "$took"
        return 1
    fi
    [ "$kind" = java ] || count "$1: build" 1 0 0 "$took"
}

export to_build=
for kind; do
    kind=${kind/java/release} # the java stage tests the release build
    [[ " $to_build " = *" $kind "* ]] || to_build+=" $kind"
done
nice "${apart[@]}" "$top/scripts/test.sh" --stage builds </dev/null &
builder=$!
for kind; do
    echo "== $kind"
    built "${kind/java/release}" || continue
    run_stage "$kind" || count "$kind: did not complete" 0 1 0 0
done
end_stage "$builder"
builder=
sum() { # passed|failed|skipped
    awk -v what="$1" '{for (i = 2; i <= NF; i++) if ($i ~ "^" what) sum += $(i - 1)} END {print sum + 0}' \
        "$logs/counts"
}
failed=$(sum failed)
echo "== summary"
{
    echo "commit $(git describe --always --abbrev=40 --dirty), $(date -u '+%F %R') UTC: $* ${all:+(all) }"
    "$python" "$top/scripts/tally.py" --slowest "$logs"
    cat "$logs/counts"
    echo "$SECONDS s on $cores cores, with $install_seconds s of installation;" \
        "later builds overlap with earlier tests"
} | tee "$logs/summary"
{
    awk '/^FAIL /{flaky = 0} /^FLAKY /{flaky = 1} flaky' "$logs"/*.failed
    grep -hs '^FAIL ' "$logs"/*.failed
    [ "$(sum skipped)" -eq 0 ] || echo "$(sum skipped) skipped: see build/test for the reasons"
    echo "$(sum passed) passed, $failed failed"
} 2>/dev/null | tee -a "$logs/summary"
[ "$failed" -eq 0 ]
