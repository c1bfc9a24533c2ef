#!/usr/bin/env bash
# scripts/install-deps.sh [GROUP]...   install missing Debian packages
#
#   build   to build and run (gcc, CMake, the libraries)
#   test    to run the tests (cmocka, pytest, gRPC for Python)
#   fuzz    to build the fuzzers (clang)
#   ceph    to run a Ceph cluster with scripts/ceph.sh (270 MB)
#   java    to run tests/java with the unmodified Alluxio client (Maven, a JDK)
#   bench   the baselines for scripts/bench (fio, iperf3, h2load, nghttpd, rclone, s3fs)
#   arm64   to cross-compile for arm64 and run the unit tests under qemu-user; also unpacks Debian's
#           arm64 libraries into build/arm64-root (remove that directory to update them)
#
# The default is build and test. Prints nothing if all packages are installed. Requires root or
# sudo, which is used only for apt-get. Written for Debian 12 and 13; on systems without apt-get, it
# lists the packages to install.
set -u
fail() {
    echo "install-deps: $*" >&2
    exit 1
}

libraries=(libc6-dev libprotobuf-c-dev
    libuv1-dev libnghttp2-dev librocksdb-dev libfuse3-dev liburing-dev libjansson-dev libexpat1-dev
    libmicrohttpd-dev libcurl4-openssl-dev libssl-dev libjemalloc-dev zlib1g-dev)
build=(gcc cmake ninja-build pkgconf ccache git ca-certificates fuse3 curl python3
    protobuf-compiler protobuf-c-compiler "${libraries[@]}")
ceph=(ceph-mon ceph-osd ceph-mds radosgw ceph-fuse ceph-common libcephfs2 curl)
test=(libcmocka-dev python3-pytest python3-pytest-xdist python3-pytest-timeout
    python3-protobuf python3-grpcio g++ util-linux iproute2 procps fio mkdocs)
# Other versions of clang-format produce a different layout, and only Debian 12 has this one.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then test+=(clang-format-14); fi
fuzz=(clang libclang-rt-dev)
java=(maven default-jdk-headless)
bench=(fio iperf3 nghttp2-client nghttp2-server rclone s3fs curl)
arm64=(gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user)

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
    arm64) wanted+=("${arm64[@]}") ;;
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    *) fail "unknown package group \"$kind\": expected build, test, fuzz, ceph, java, bench or arm64" ;;
    esac
done
command -v apt-get >/dev/null ||
    fail "apt-get not found. Install the equivalents of these Debian packages: ${wanted[*]}"

log=$(mktemp)
trap 'rm -f "$log"' EXIT
apt_failed() {
    tail -n 20 "$log" >&2
    fail "apt-get failed (see above): check the network, and that this is Debian 12 or 13"
}

install_packages() { # PACKAGE...
    local apt=(env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=300)
    if [ "$(id -u)" -ne 0 ]; then
        command -v sudo >/dev/null || fail "root is required to install: $*"
        apt=(sudo "${apt[@]}")
    fi
    echo "Installing $* ..."
    # If the first attempt fails, update the package lists: they may be empty or stale.
    {
        "${apt[@]}" install --no-install-recommends "$@" ||
            { "${apt[@]}" update && "${apt[@]}" install --no-install-recommends "$@"; }
    } >>"$log" 2>&1 || apt_failed
    echo "Installed in $SECONDS s"
}

# Unpack the arm64 libraries into ROOT. Installing them would remove the host's RocksDB and
# jemalloc, whose packages allow only one architecture at a time.
unpack_arm64() { # ROOT
    local new=$1.new apt package link
    apt=(apt-get -q -y -o APT::Architecture=arm64 -o APT::Architectures=arm64
        -o "Dir::State=$new/apt" -o Dir::State::status=/dev/null -o "Dir::Cache=$new/apt"
        -o Debug::NoLocking=true)
    echo "Unpacking the arm64 libraries into $1 ..."
    rm -rf "$new"
    mkdir -p "$new"/apt/{lists,archives}/partial "$new/usr/lib" &&
        ln -s usr/lib "$new/lib" || exit 1
    {
        "${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends \
            "${libraries[@]}" libcmocka-dev
    } >>"$log" 2>&1 || apt_failed
    for package in "$new"/apt/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$new" ||
            fail "cannot unpack $package"
    done
    # Absolute links would lead to the host's files.
    find "$new/usr/lib" -lname '/*' | while read -r link; do
        ln -sfnr "$new$(readlink "$link")" "$link"
    done
    rm -rf "$new/apt" && mv "$new" "$1" || exit 1
}

missing=()
for package in "${wanted[@]}"; do
    dpkg-query -W -f '${db:Status-Status}\n' "$package" 2>/dev/null | grep -qx installed ||
        missing+=("$package")
done
[ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
root=$(cd "$(dirname "$0")/.." && pwd)/build/arm64-root
[[ " $* " != *" arm64 "* ]] || [ -d "$root" ] || unpack_arm64 "$root"
