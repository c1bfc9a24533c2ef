#!/usr/bin/env bash
# scripts/bench/java.sh [PART...]: operations per second of the published Alluxio 2.9.3 Java client against the
# cluster of ALLUXIO_CONF_DIR. Run it once for each of two clusters, one after the other, and compare.
#
#   names    create, status, list, rename, delete
#   small    positioned reads in a file of one block; files of 110 KiB
#   blocks   a file of 1 GiB: read in order for the first time and again (MB/s), and 4 KiB here and there; medians of 5.
#            Needs a cache of 3 GB.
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
