package compat;

import alluxio.AlluxioURI;
import alluxio.client.file.FileInStream;
import alluxio.client.file.FileOutStream;
import alluxio.client.file.FileSystem;
import alluxio.conf.Configuration;
import alluxio.grpc.CreateDirectoryPOptions;
import alluxio.grpc.CreateFilePOptions;
import alluxio.grpc.DeletePOptions;
import alluxio.grpc.WritePType;
import alluxio.metrics.MetricKey;
import alluxio.metrics.MetricsSystem;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Operations per second of the published client against whatever cluster the configuration names,
 * so that two clusters are measured by the same program. One line each: {@code op=NAME per_s=N}.
 * Where the name ends in _mb, these are megabytes.
 */
public final class Bench {
    private static final int THREADS = Integer.getInteger("bench.threads", 16);
    private static final double SECONDS = Double.parseDouble(System.getProperty("bench.seconds", "5"));
    private static final int FILES = 16_000;
    private static final int SMALL = 110 << 10;
    private static final int HUGE = 1 << 30;
    private static final int ROUNDS = 5;
    private static final AlluxioURI HOME = new AlluxioURI("/bench-java");

    private final FileSystem fs = FileSystem.Factory.create(Configuration.copyGlobal());

    private interface Op {
        void run(int thread, int i) throws Exception;
    }

    public static void main(String[] args) throws Exception {
        new Bench().run(args.length > 0 ? List.of(args) : List.of("names", "small", "blocks"));
    }

    private static AlluxioURI path(String name) {
        return HOME.join(name);
    }

    /** Each thread runs its share of {@code count} operations, or until the time is over. */
    private double rate(int threads, int count, Op op) throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(threads);
        List<Future<Integer>> futures = new ArrayList<>();
        long start = System.nanoTime();
        long end = start + (long) (SECONDS * 1e9);
        for (int t = 0; t < threads; t++) {
            int thread = t;
            futures.add(pool.submit(() -> {
                int done = 0;
                for (int i = thread; i < count && (count < Integer.MAX_VALUE || System.nanoTime() < end);
                        i += threads) {
                    op.run(thread, i);
                    done++;
                }
                return done;
            }));
        }
        long total = 0;
        for (Future<Integer> future : futures) {
            total += future.get();
        }
        double seconds = (System.nanoTime() - start) / 1e9;
        pool.shutdown();
        pool.awaitTermination(1, TimeUnit.MINUTES);
        return total / seconds;
    }

    private void measure(String name, int threads, int count, Op op) throws Exception {
        System.out.printf("op=%s threads=%d per_s=%.0f%n", name, threads, rate(threads, count, op));
    }

    private void write(String name, int length) throws Exception {
        CreateFilePOptions options = CreateFilePOptions.newBuilder()
            .setRecursive(true).setWriteType(WritePType.MUST_CACHE).build();
        try (FileOutStream out = fs.createFile(path(name), options)) {
            byte[] data = new byte[Math.min(length, 1 << 20)];
            new Random(length).nextBytes(data);
            for (int at = 0; at < length; at += data.length) {
                out.write(data, 0, Math.min(data.length, length - at));
            }
        }
    }

    private void readAll(String name) throws Exception {
        byte[] buffer = new byte[1 << 20];
        try (FileInStream in = fs.openFile(path(name))) {
            while (in.read(buffer) >= 0) {
                continue;
            }
        }
    }

    private void run(List<String> parts) throws Exception {
        if (fs.exists(HOME)) {
            fs.delete(HOME, DeletePOptions.newBuilder().setRecursive(true).build());
        }
        fs.createDirectory(HOME, CreateDirectoryPOptions.newBuilder().setRecursive(true).build());
        for (String part : parts) {
            switch (part) {
                case "names":
                    names();
                    break;
                case "small":
                    small();
                    break;
                case "blocks":
                    blocks();
                    break;
                default:
                    throw new IllegalArgumentException("no part " + part);
            }
        }
        fs.delete(HOME, DeletePOptions.newBuilder().setRecursive(true).build());
        fs.close();
    }

    private void names() throws Exception {
        CreateFilePOptions create = CreateFilePOptions.newBuilder()
            .setRecursive(true).setWriteType(WritePType.MUST_CACHE).build();
        rate(THREADS, 4000, (t, i) -> fs.createFile(path("warm/" + i), create).close());
        measure("create", THREADS, FILES,
            (t, i) -> fs.createFile(path("d" + i / 1000 + "/f" + i), create).close());
        rate(THREADS, FILES, (t, i) -> fs.getStatus(path("d" + i / 1000 + "/f" + i)));
        measure("status", THREADS, Integer.MAX_VALUE,
            (t, i) -> fs.getStatus(path("d" + i % FILES / 1000 + "/f" + i % FILES)));
        measure("list1000", THREADS, Integer.MAX_VALUE, (t, i) -> fs.listStatus(path("d0")));
        measure("rename", THREADS, FILES, (t, i) -> fs.rename(
            path("d" + i / 1000 + "/f" + i), path("d" + i / 1000 + "/r" + i)));
        measure("delete", THREADS, FILES, (t, i) -> fs.delete(path("d" + i / 1000 + "/r" + i)));
    }

    private void small() throws Exception {
        write("large", 64 << 20);
        try (FileInStream in = fs.openFile(path("large"))) {
            Random random = new Random(1);
            byte[] page = new byte[4096];
            measure("pread4k", 1, Integer.MAX_VALUE,
                (t, i) -> in.positionedRead(random.nextInt((64 << 20) - 4096), page, 0, page.length));
        }
        for (int i = 0; i < 500; i++) {
            write("small/" + i, SMALL);
        }
        measure("small110k", 1, Integer.MAX_VALUE, (t, i) -> readAll("small/" + i % 500));
    }

    private double readMegabytes(String name) throws Exception {
        return HUGE / 1e6 * rate(1, 1, (t, i) -> readAll(name));
    }

    private static long localBytes() {
        return MetricsSystem.counter(MetricKey.CLIENT_BYTES_READ_LOCAL.getName()).getCount();
    }

    private static void printMedian(String name, double[] values) {
        Arrays.sort(values);
        System.out.printf("op=%s threads=1 per_s=%.0f%n", name, values[values.length / 2]);
    }

    /** A file of many blocks. The client asks for the path of each block that it comes to. */
    private void blocks() throws Exception {
        long before = localBytes();
        double[] first = new double[ROUNDS];
        double[] again = new double[ROUNDS];
        double[] positioned = new double[ROUNDS];
        for (int round = 0; round < ROUNDS; round++) {
            if (round > 0) {
                fs.delete(path("huge" + (round - 1)));
                Thread.sleep(3000); // workers hear of it with their next heartbeat
            }
            write("huge" + round, HUGE);
            first[round] = readMegabytes("huge" + round);
            again[round] = readMegabytes("huge" + round);
        }
        printMedian("read1g_first_mb", first);
        printMedian("read1g_again_mb", again);
        long local = localBytes() - before;
        System.out.printf("read1g: %d %% by short circuit%n", 100 * local / (2L * ROUNDS * HUGE));
        try (FileInStream in = fs.openFile(path("huge" + (ROUNDS - 1)))) {
            Random random = new Random(1);
            byte[] page = new byte[4096];
            Op read = (t, i) -> in.positionedRead(random.nextInt(HUGE - 4096), page, 0, page.length);
            for (int round = 0; round < ROUNDS; round++) {
                positioned[round] = rate(1, Integer.MAX_VALUE, read);
            }
        }
        printMedian("pread4k_1g", positioned);
    }
}
