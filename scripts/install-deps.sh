#!/usr/bin/env bash
# scripts/install-deps.sh [build|test|fuzz|ceph|java|bench]...   install missing Debian packages
#
#   build   to build and run (gcc, CMake, the libraries)
#   test    to run the tests (cmocka, pytest, gRPC for Python)
#   fuzz    to build the fuzzers (clang)
#   ceph    to run a Ceph cluster with scripts/ceph.sh (270 MB)
#   java    to run tests/java with the unmodified Alluxio client (Maven, a JDK)
#   bench   the baselines for scripts/bench (fio, iperf3, h2load, nghttpd, rclone, s3fs)
#
# The default is build and test. Prints nothing if all packages are installed. Requires root or
# sudo, which is used only for apt-get. Written for Debian 12 and 13; on systems without apt-get, it
# lists the packages to install.
set -u
fail() {
    echo "install-deps: $*" >&2
    exit 1
}

build=(gcc libc6-dev cmake ninja-build pkgconf ccache git ca-certificates fuse3 curl python3
    protobuf-compiler protobuf-c-compiler libprotobuf-c-dev
    libuv1-dev libnghttp2-dev librocksdb-dev libfuse3-dev liburing-dev libjansson-dev libexpat1-dev
    libmicrohttpd-dev libcurl4-openssl-dev libssl-dev libjemalloc-dev zlib1g-dev)
ceph=(ceph-mon ceph-osd ceph-mds radosgw ceph-fuse ceph-common libcephfs2 curl)
test=(libcmocka-dev python3-pytest python3-pytest-xdist python3-pytest-timeout
    python3-protobuf python3-grpcio g++ util-linux iproute2 procps fio mkdocs)
# Other versions of clang-format produce a different layout, and only Debian 12 has this one.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then test+=(clang-format-14); fi
fuzz=(clang libclang-rt-dev)
java=(maven default-jdk-headless)
bench=(fio iperf3 nghttp2-client nghttp2-server rclone s3fs curl)

[ $# -gt 0 ] || set -- build test
wanted=()
for kind; do
    case $kind in
    build) wanted+=("${build[@]}") ;;
    test) wanted+=("${test[@]}") ;;
    fuzz) wanted+=("${fuzz[@]}") ;;
    ceph) wanted+=("${ceph[@]}") ;;
    java) wanted+=("${java[@]}") ;;
    bench) wanted+=("${bench[@]}") ;;
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    *) fail "unknown package group \"$kind\": expected build, test, fuzz, ceph, java or bench" ;;
    esac
done
command -v apt-get >/dev/null ||
    fail "apt-get not found. Install the equivalents of these Debian packages: ${wanted[*]}"

missing=()
for package in "${wanted[@]}"; do
    [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] ||
        missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0

as_root=()
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null || fail "root is required to install: ${missing[*]}"
    as_root=(sudo)
fi
log=$(mktemp)
trap 'rm -f "$log"' EXIT
apt() {
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300 \
        "$@" >>"$log" 2>&1
}
echo "Installing ${missing[*]} ..."
# If the first attempt fails, update the package lists: they may be empty or stale.
apt install --no-install-recommends "${missing[@]}" ||
    { apt update && apt install --no-install-recommends "${missing[@]}"; } ||
    { tail -n 20 "$log" >&2; fail "apt-get failed (see above): check the network, and that this is Debian 12 or 13"; }
echo "Installed in $SECONDS s"
