package compat;

import alluxio.client.file.FileInStream;
import alluxio.client.file.FileOutStream;
import alluxio.client.file.URIStatus;
import alluxio.grpc.CreateFilePOptions;
import alluxio.grpc.ReadPType;
import alluxio.grpc.WritePType;
import alluxio.metrics.MetricKey;
import alluxio.metrics.MetricsSystem;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** Contents, through the worker's streams or, on its own host, through its files. */
final class DataChecks {
    private static final long LARGE = 200L << 20; // three whole blocks of 64 MB and a part
    private static final long SMALL = 5_000_003;
    private static final long BLOCK = 1 << 20;
    private static final int POSITIONED_READS = 200;
    private static final int READERS = 8;

    private final Checks checks;
    private final Client client;
    private final boolean shortCircuit;

    DataChecks(Checks checks, Client client, boolean shortCircuit) {
        this.checks = checks;
        this.client = client;
        this.shortCircuit = shortCircuit;
    }

    void run() {
        String way = shortCircuit ? " by short circuit" : " by stream";
        checks.check("writes 200 MB" + way, this::writeLarge);
        checks.check("reads 200 MB" + way, this::readLarge);
        checks.check("reads 200 MB by position" + way, this::readByPosition);
        checks.check("seeks and skips" + way, this::seek);
        checks.check("8 threads read one file" + way, this::readTogether);
        checks.check("keeps small blocks apart" + way, this::smallBlocks);
        checks.check("keeps lengths around a block" + way, this::edges);
        checks.check("an abandoned write can be made again" + way, this::cancel);
        for (WritePType type : new WritePType[] {WritePType.MUST_CACHE, WritePType.CACHE_THROUGH,
            WritePType.THROUGH, WritePType.ASYNC_THROUGH}) {
            checks.check("writes " + type + " and reads in each way" + way, () -> types(type));
        }
    }

    private long local(MetricKey key) {
        return MetricsSystem.counter(key.getName()).getCount();
    }

    private void writeLarge() throws Exception {
        long before = local(MetricKey.CLIENT_BYTES_WRITTEN_LOCAL);
        client.write("large", WritePType.MUST_CACHE, new Pattern(7), LARGE);
        URIStatus status = client.status("large");
        Checks.equal(LARGE, status.getLength(), "length");
        Checks.equal(100, status.getInAlluxioPercentage(), "share in the cache");
        long blocks = (LARGE + status.getBlockSizeBytes() - 1) / status.getBlockSizeBytes();
        Checks.equal(blocks, (long) status.getBlockIds().size(), "number of blocks");
        Checks.equal(blocks, (long) client.fs.getBlockLocations(status).size(), "located blocks");
        client.fs.getBlockLocations(status).forEach(
            block -> Checks.that(!block.getLocations().isEmpty(), "a block is nowhere"));
        Checks.equal(shortCircuit, local(MetricKey.CLIENT_BYTES_WRITTEN_LOCAL) > before,
            "written by short circuit");
    }

    private void readLarge() throws Exception {
        long before = local(MetricKey.CLIENT_BYTES_READ_LOCAL);
        client.verify("large", ReadPType.CACHE, new Pattern(7), LARGE);
        Checks.equal(shortCircuit, local(MetricKey.CLIENT_BYTES_READ_LOCAL) > before,
            "read by short circuit");
        // A block whose copy takes long is streamed meanwhile.
        for (int again = 0; shortCircuit && local(MetricKey.CLIENT_BYTES_READ_LOCAL) - before < LARGE;
                again++) {
            Checks.that(again < 10, "some blocks are never read by short circuit");
            before = local(MetricKey.CLIENT_BYTES_READ_LOCAL);
            client.verify("large", ReadPType.CACHE, new Pattern(7), LARGE);
        }
    }

    private void readByPosition() throws Exception {
        Random random = new Random(11);
        Pattern pattern = new Pattern(7);
        long block = client.status("large").getBlockSizeBytes();
        try (FileInStream in = client.open("large", ReadPType.CACHE)) {
            for (int i = 0; i < POSITIONED_READS; i++) {
                int length = 1 + random.nextInt(i % 10 == 0 ? 3 << 20 : 8192);
                // every other read crosses the end of a block
                long offset = i % 2 == 0
                    ? block * (1 + random.nextInt(2)) - length / 2
                    : (long) (random.nextDouble() * (LARGE - length));
                readAt(in, pattern, offset, length);
            }
            Checks.equal(-1, in.positionedRead(LARGE, new byte[1], 0, 1), "read at the end");
            readAt(in, pattern, LARGE - 1, 1);
        }
    }

    private static void readAt(FileInStream in, Pattern pattern, long offset, int length)
        throws Exception {
        byte[] data = new byte[length];
        int done = 0;
        while (done < length) {
            int n = in.positionedRead(offset + done, data, done, length - done);
            Checks.that(n > 0, "read of %d bytes at %d ended early, after %d", length, offset, done);
            done += n;
        }
        pattern.verify(data, length, offset);
    }

    private void seek() throws Exception {
        Pattern pattern = new Pattern(7);
        try (FileInStream in = client.open("large", ReadPType.CACHE)) {
            long block = client.status("large").getBlockSizeBytes();
            for (long offset : new long[] {0, block - 1, block, 5, LARGE - 10, 2 * block + 3}) {
                byte[] data = new byte[10];
                in.seek(offset);
                Checks.equal(offset, in.getPos(), "position");
                int n = in.read(data, 0, 10);
                Checks.that(n > 0, "nothing at %d", offset);
                pattern.verify(data, n, offset);
            }
            in.seek(0);
            Checks.equal(block + 1, in.skip(block + 1), "bytes skipped");
            Checks.equal(pattern.bytes(block + 1, 1)[0], (byte) in.read(), "byte after skipping");
            in.seek(LARGE);
            Checks.equal(-1, in.read(), "read at the end");
        }
    }

    private void readTogether() throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(READERS);
        List<Future<?>> running = new ArrayList<>();
        client.write("together", WritePType.MUST_CACHE, new Pattern(9), SMALL);
        for (int i = 0; i < READERS; i++) {
            running.add(pool.submit(() -> {
                for (int k = 0; k < 5; k++) {
                    client.verify("together", ReadPType.CACHE, new Pattern(9), SMALL);
                }
                return null;
            }));
        }
        for (Future<?> one : running) {
            one.get();
        }
        pool.shutdown();
    }

    private void smallBlocks() throws Exception {
        CreateFilePOptions options = CreateFilePOptions.newBuilder().setBlockSizeBytes(BLOCK)
            .setWriteType(WritePType.MUST_CACHE).build();
        try (FileOutStream out = client.fs.createFile(client.path("blocks"), options)) {
            new Pattern(3).write(out, SMALL);
        }
        URIStatus status = client.status("blocks");
        Checks.equal(BLOCK, status.getBlockSizeBytes(), "block size");
        Checks.equal(5, status.getBlockIds().size(), "number of blocks");
        Checks.equal(SMALL - 4 * BLOCK,
            status.getFileBlockInfos().get(4).getBlockInfo().getLength(), "last block's length");
        Checks.equal(4 * BLOCK, status.getFileBlockInfos().get(4).getOffset(),
            "last block's offset");
        client.verify("blocks", ReadPType.CACHE, new Pattern(3), SMALL);
    }

    private void edges() throws Exception {
        for (long length : new long[] {0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 2 * BLOCK}) {
            String name = "edges/" + length;
            CreateFilePOptions options = CreateFilePOptions.newBuilder().setBlockSizeBytes(BLOCK)
                .setRecursive(true).setWriteType(WritePType.MUST_CACHE).build();
            try (FileOutStream out = client.fs.createFile(client.path(name), options)) {
                new Pattern(length).write(out, length);
            }
            Checks.equal(length, client.status(name).getLength(), "length");
            client.verify(name, ReadPType.CACHE, new Pattern(length), length);
        }
    }

    private void cancel() throws Exception {
        CreateFilePOptions options =
            CreateFilePOptions.newBuilder().setWriteType(WritePType.MUST_CACHE).build();
        FileOutStream out = client.fs.createFile(client.path("cancelled"), options);
        new Pattern(1).write(out, SMALL);
        out.cancel();
        // the name may be left, as a file that is not complete
        if (client.fs.exists(client.path("cancelled"))) {
            Checks.that(!client.status("cancelled").isCompleted(), "it is complete");
            client.fs.delete(client.path("cancelled"));
        }
        client.write("cancelled", WritePType.MUST_CACHE, new Pattern(2), SMALL);
        client.verify("cancelled", ReadPType.CACHE, new Pattern(2), SMALL);
    }

    private void types(WritePType type) throws Exception {
        String name = "types-" + type;
        client.write(name, type, new Pattern(5), SMALL);
        if (type == WritePType.ASYNC_THROUGH) {
            Checks.eventually("persisted", () -> client.status(name).isPersisted());
        }
        URIStatus status = client.status(name);
        Checks.equal(type != WritePType.MUST_CACHE, status.isPersisted(), "persisted");
        Checks.equal(status.isPersisted() ? "PERSISTED" : "NOT_PERSISTED",
            status.getPersistenceState(), "state");
        Checks.equal(type == WritePType.THROUGH ? 0 : 100, status.getInAlluxioPercentage(),
            "share in the cache");
        client.verify(name, ReadPType.NO_CACHE, new Pattern(5), SMALL);
        client.verify(name, ReadPType.CACHE, new Pattern(5), SMALL);
        client.verify(name, ReadPType.CACHE_PROMOTE, new Pattern(5), SMALL);
        Checks.eventually("cached after reading",
            () -> client.status(name).getInAlluxioPercentage() == 100);
        if (status.isPersisted()) {
            client.fs.free(client.path(name));
            Checks.eventually("freed", () -> client.status(name).getInAlluxioPercentage() == 0);
            client.verify(name, ReadPType.CACHE, new Pattern(5), SMALL);
        }
    }
}
