#!/usr/bin/env bash
# scripts/bench/java.sh [PART...]   benchmark the published Alluxio 2.9.3 Java client
#
# Prints operations per second against the cluster configured in ALLUXIO_CONF_DIR. To compare two
# clusters, run it against one and then the other.
#
#   names    create, status, list, rename, delete
#   small    positioned reads in a single-block file; files of 110 KiB
#   blocks   a file of 1 GiB: first and repeated sequential reads (MB/s), and random 4 KiB reads;
#            medians of 5. Requires a cache of 3 GB.
set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
conf=$(cd "${ALLUXIO_CONF_DIR:?the directory of alluxio-site.properties}" && pwd)
cd "$top/tests/java"
mvn -q -B -o package dependency:copy-dependencies -DoutputDirectory=target/client >/dev/null 2>&1 ||
    mvn -q -B package dependency:copy-dependencies -DoutputDirectory=target/client
opens=()
for package in java.lang java.lang.reflect java.io java.net java.nio java.text java.util \
    java.util.concurrent sun.nio.ch jdk.internal.misc jdk.internal.ref; do
    opens+=(--add-opens "java.base/$package=ALL-UNNAMED")
done
exec java "${opens[@]}" -Dio.netty.tryReflectionSetAccessible=true -Xmx1g -Dalluxio.conf.dir="$conf" \
    -Dbench.threads="${BENCH_THREADS:-16}" -Dbench.seconds="${BENCH_SECONDS:-5}" \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp 'target/compat-1.jar:target/client/*' compat.Bench "$@"
