#!/usr/bin/python3
"""stores.py [OPTION...] [PART...]: compare the Alluxd mount with other programs that mount S3.

    epoch    list objects of 110 KiB as a data loader does, then time 32 threads reading them in
             shuffled order, twice; also reports CPU time per GB, including the listing
    large    read one uncached object sequentially
    list     run find(1) on a bucket with no cached metadata, and report the memory used
    upload   time cp of a file until it is stored in the bucket

  -r ROUNDS         number of rounds (default 2)
  --objects N       number of objects for epoch (default 3000)
  --large MIB       object size for large (default 512)
  --upload MIB      file size for upload (default 256)
  --listed N        number of objects for list, in directories of 1,000 (default 20000)
  --alone           skip the other programs, which are slow with a million objects
  --endpoint URL    S3 server to use, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the
                    environment. By default, scripts/ceph.sh starts a Ceph cluster with one OSD of
                    CEPH_SIZE (default 4 GiB)

Requires root, a release build and scripts/install-deps.sh ceph bench. Takes about 5 minutes with
the default sizes. Each round measures every program with an empty cache in /dev/shm. The table
shows medians and compares Alluxd with the best other program; each ratio is the median of the
per-round ratios. rclone and s3fs come from Debian. goofys, geesefs and (for uploads) aws are
included if they are on PATH.

Three baselines show the limits of the server: http_load requests the same objects and discards
them, curl fetches 16 ranges at a time, and "the listing itself" requests the listing page by page.
"curl to /dev/shm" stores the data but has no reader, so it is an upper bound for any cache.
"""

import argparse
import hashlib
import hmac
import http.client
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tests/e2e"))

from conftest import Node, binaries  # noqa: E402
from mounts import is_mounted, mounted  # noqa: E402
from real_ceph import Ceph  # noqa: E402

READERS = 32
OBJECT_BYTES = 110 << 10
RANGE_BYTES = 16 << 20
MIB = 1 << 20
DEADLINE_S = 900
PARTS = ["epoch", "large", "list", "upload"]


class Bucket:
    """A bucket on any S3 server, accessed through presigned URLs."""

    def __init__(self, endpoint, key_id, secret, name):
        self.endpoint, self.key_id, self.secret, self.name = endpoint.rstrip("/"), key_id, secret, name

    def url(self, method, key="", query=None):
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{now[:8]}/us-east-1/s3/aws4_request"
        host = urllib.parse.urlsplit(self.endpoint).netloc
        path = urllib.parse.quote(f"/{self.name}/{key}" if key else f"/{self.name}", safe="/-_.~")
        query = {**(query or {}), "X-Amz-Algorithm": "AWS4-HMAC-SHA256", "X-Amz-Credential": f"{self.key_id}/{scope}",
                 "X-Amz-Date": now, "X-Amz-Expires": "36000", "X-Amz-SignedHeaders": "host"}
        text = "&".join(f"{name}={urllib.parse.quote(value, safe='-_.~')}" for name, value in sorted(query.items()))
        request = f"{method}\n{path}\n{text}\nhost:{host}\n\nhost\nUNSIGNED-PAYLOAD"
        signed = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
        signature = b"AWS4" + self.secret.encode()
        for word in [*scope.split("/"), signed]:
            signature = hmac.digest(signature, word.encode(), "sha256")
        return f"{self.endpoint}{path}?{text}&X-Amz-Signature={signature.hex()}"

    def request(self, method, key="", query=None):
        request = urllib.request.Request(self.url(method, key, query), method=method)
        with urllib.request.urlopen(request, timeout=DEADLINE_S) as answer:
            return answer.read(), answer.headers

    def load(self, method, keys, size=0):
        """Send concurrent requests for all keys with http_load, and return its results."""
        arguments = ["-j", str(READERS), *(["-p", str(size)] if method == "PUT" else [])]
        urls = "".join(f"{self.url(method, key)}\n" for key in keys)
        return figures(run([bench("http_load"), *arguments], input=urls))

    def list_all(self, prefix):
        """List the prefix page by page over one connection, and return the number of objects."""
        server = urllib.parse.urlsplit(self.endpoint)
        kind = http.client.HTTPSConnection if server.scheme == "https" else http.client.HTTPConnection
        connection, count = kind(server.netloc, timeout=DEADLINE_S), 0
        query = first = {"list-type": "2", "prefix": prefix}
        while query:
            connection.request("GET", self.url("GET", query=query)[len(self.endpoint):])
            page = connection.getresponse().read()
            count += page.count(b"<Key>")
            more = re.search(b"<NextContinuationToken>([^<]+)", page)
            query = more and {**first, "continuation-token": more[1].decode()}
        connection.close()
        return count


def bench(program):
    return str(binaries().parent / "bench" / program)


def run(command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False, **options)
    if done.returncode != 0:
        sys.exit(f"stores: {command[0]}: {done.stdout[-500:]}{done.stderr[-1500:]}")
    return done.stdout


def figures(line):
    return {name: float(value) for name, value in re.findall(r"(\w+)=([0-9.]+)(?= )", line)}


def timed(command, **options):
    begin = time.monotonic()
    out = run(command, **options)
    return time.monotonic() - begin, out


# --- Mounting a bucket: each function yields the mount point and the pids that serve it ---

def start_node(bucket, home, write=False):
    """Start a node with the bucket mounted on /s3."""
    options = {"alluxio.underfs.s3.endpoint": bucket.endpoint, "s3a.accessKeyId": bucket.key_id,
               "s3a.secretKey": bucket.secret}
    node = Node(home, {"alluxio.worker.ramdisk.size": "10GB",
                       "alluxio.user.file.writetype.default": "CACHE_THROUGH" if write else "ASYNC_THROUGH",
                       "alluxio.user.metadata.cache.enabled": "true"}).start()
    try:
        node.alluxio("fs", "mount", *[word for option in options.items() for word in ("--option", "=".join(option))],
                     "/s3", f"s3://{bucket.name}/")
    except BaseException:
        node.close()
        raise
    return node


@contextmanager
def ours(bucket, home, write):
    node = start_node(bucket, home, write)
    try:
        with mounted(node, path="/s3") as mount:
            yield mount.point, [node.worker.pid, mount.daemon.pid, node.master.pid]
    finally:
        node.close()


@contextmanager
def foreign(command, environment, home):
    """Mount with a foreground program. MOUNT and CACHE in its arguments are replaced by paths."""
    point, cache = home / "mnt", home / "cache"
    point.mkdir()
    cache.mkdir()
    words = [word.replace("MOUNT", str(point)).replace("CACHE", str(cache)) for word in command]
    with open(home / "log", "wb") as log:
        process = subprocess.Popen(words, env={**os.environ, **environment}, stdin=subprocess.DEVNULL, stdout=log,
                                   stderr=log)
    try:
        end = time.monotonic() + 30
        while not is_mounted(point):
            if process.poll() is not None or time.monotonic() > end:
                sys.exit(f"stores: {command[0]} failed to mount: {(home / 'log').read_text()[-1500:]}")
            time.sleep(0.05)
        yield point, [process.pid]
    finally:
        subprocess.run(["fusermount3", "-uz", str(point)], check=False)
        process.terminate()
        process.wait(60)


def rclone(bucket):
    """Return rclone's command and environment, with per-object times and HEAD requests disabled."""
    return (["rclone", "--s3-no-head", "--s3-no-check-bucket", "--s3-upload-concurrency", "8", "--s3-chunk-size", "16M"],
            {"AWS_CA_BUNDLE": "", "RCLONE_CONFIG": "/dev/null", "RCLONE_CONFIG_B_TYPE": "s3", "RCLONE_CONFIG_B_PROVIDER": "Ceph",
             "RCLONE_CONFIG_B_ENDPOINT": bucket.endpoint, "RCLONE_CONFIG_B_ACCESS_KEY_ID": bucket.key_id,
             "RCLONE_CONFIG_B_SECRET_ACCESS_KEY": bucket.secret})


def aws_environment(bucket):
    return {"AWS_ACCESS_KEY_ID": bucket.key_id, "AWS_SECRET_ACCESS_KEY": bucket.secret, "AWS_REGION": "us-east-1",
            "AWS_DEFAULT_REGION": "us-east-1"}


def others(bucket):
    """Return {name: (command, environment)} for the installed programs, each tuned for speed."""
    program, environment = rclone(bucket)
    found = {
        "rclone": ([*program, "mount", f"B:{bucket.name}", "MOUNT", "--read-only", "--cache-dir", "CACHE",
                    "--vfs-cache-mode", "full", "--vfs-fast-fingerprint", "--no-modtime", "--no-checksum",
                    "--use-server-modtime", "--dir-cache-time", "1h", "--attr-timeout", "1h", "--vfs-read-ahead",
                    "64M", "--max-read-ahead", "1M"], environment),
        "s3fs": (["s3fs", bucket.name, "MOUNT", "-f", "-o", f"url={bucket.endpoint}", "-o", "use_path_request_style",
                  "-o", "use_cache=CACHE", "-o", "parallel_count=32", "-o", "multireq_max=64", "-o",
                  "max_stat_cache_size=2000000", "-o", "stat_cache_expire=3600", "-o", "enable_noobj_cache", "-o",
                  "kernel_cache", "-o", "umask=0022"], aws_environment(bucket)),
        "goofys": (["goofys", "-f", "--endpoint", bucket.endpoint, "--region", "us-east-1", "--stat-cache-ttl", "1h",
                    "--type-cache-ttl", "1h", "--cheap", bucket.name, "MOUNT"], aws_environment(bucket)),
        "geesefs": (["geesefs", "-f", "--endpoint", bucket.endpoint, "--region", "us-east-1", "--stat-cache-ttl", "1h",
                     "--memory-limit", "4000", "--max-parallel-parts", "32", "--cache", "CACHE", bucket.name, "MOUNT"],
                    aws_environment(bucket)),
    }
    return {name: found[name] for name in found if shutil.which(name)}


# --- Workloads ---

def processor_s(pids):
    ticks = 0
    for pid in pids:
        fields = Path(f"/proc/{pid}/stat").read_text(encoding="ascii", errors="replace").rpartition(")")[2].split()
        ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def peak_mib(pids):
    return sum(int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) for pid in pids) / 1024


class Bench:
    def __init__(self, arguments, bucket, folder):
        self.sizes, self.bucket, self.folder = arguments, bucket, folder
        self.values = {}  # result name -> program -> one value per round
        self.small = [f"small/{i // 250:04d}/{i:07d}" for i in range(arguments.objects)]
        self.count = 0
        self.contenders = {"ours": None, **({} if arguments.alone else others(bucket))}

    def note(self, figure, who, value):
        self.values.setdefault(figure, {}).setdefault(who, []).append(value)

    def fill(self, parts):
        if "epoch" in parts:
            self.bucket.load("PUT", self.small, OBJECT_BYTES)
        if "list" in parts:
            self.bucket.load("PUT", [f"listed/{i // 1000:04d}/{i:07d}" for i in range(self.sizes.listed)])
        if "large" in parts or "upload" in parts:
            with open(self.folder / "file", "wb") as file:
                for _ in range(max(self.sizes.large, self.sizes.upload)):
                    file.write(os.urandom(MIB))
        if "large" in parts:
            self.send(self.sizes.large, "large/object")

    def source(self, mib):
        os.truncate(self.folder / "file", mib * MIB)
        return str(self.folder / "file")

    def send(self, mib, key):
        program, environment = rclone(self.bucket)
        command = [*program, "copyto", self.source(mib), f"B:{self.bucket.name}/{key}"]
        return timed(command, env={**os.environ, **environment})[0]

    def mount(self, who, write=False):
        self.count += 1
        home = self.folder / f"{who}-{self.count}"
        home.mkdir()
        return ours(self.bucket, home, write) if who == "ours" else foreign(*self.contenders[who], home)

    def measure_epoch(self, who):
        with self.mount(who) as (point, pids):
            command = [binaries() / "alluxio", "stress", "tree", "--shuffle", f"--threads={READERS}",
                       f"--local-path={point}/small"]
            before = processor_s(pids)
            first = json.loads(run(command))
            self.note("first", who, first["throughput"])
            self.note("cost", who, (processor_s(pids) - before) / (first["iobytes"] / 1e9))
            self.note("second", who, json.loads(run(command))["throughput"])
            assert first["iobytes"] == OBJECT_BYTES * self.sizes.objects, first

    def measure_large(self, who):
        with self.mount(who) as (point, pids):
            before = processor_s(pids)
            seconds, _ = timed(["dd", f"if={point}/large/object", "of=/dev/null", "bs=1M"])
            self.note("large", who, self.sizes.large * MIB / 1e6 / seconds)
            self.note("large cost", who, (processor_s(pids) - before) / (self.sizes.large * MIB / 1e9))

    def measure_list(self, who):
        with self.mount(who) as (point, pids):
            seconds, out = timed(["find", f"{point}/listed", "-type", "f"])
            assert out.count("\n") == self.sizes.listed, f"{who} lists {out.count(chr(10))} objects"
            self.note("list", who, seconds)
            self.note("list memory", who, peak_mib(pids))

        if who == "ours":
            self.measure_command()

    def measure_command(self):
        self.count += 1
        node = start_node(self.bucket, self.folder / f"ours-{self.count}")
        try:
            seconds, out = timed([str(binaries() / "alluxio"), "-C", str(node.conf), "fs", "ls", "-R", "/s3/listed"])
            found = out.count("\n") - out.count(" DIR ")
            assert found == self.sizes.listed, f"fs ls -R lists {found} objects"
            self.note("command", "ours", seconds)
            self.note("command memory", "ours", peak_mib([node.master.pid]))
        finally:
            node.close()

    def measure_upload(self, who):
        if who != "ours":
            return
        with self.mount(who, write=True) as (point, _):
            seconds, _ = timed(["cp", self.source(self.sizes.upload), f"{point}/uploaded"])
            self.note("upload", who, self.sizes.upload * MIB / 1e6 / seconds)
            length = int(self.bucket.request("HEAD", "uploaded")[1]["Content-Length"])
            assert length == self.sizes.upload * MIB, f"{length} bytes are in the bucket"

    # Baselines: the raw speed of the server, and native S3 clients.

    def beside_epoch(self):
        self.note("first", "http_load", self.bucket.load("GET", self.small)["per_s"])

    def fetch_ranges(self, place_of):
        size, url = self.sizes.large * MIB, self.bucket.url("GET", "large/object")
        ranges = "next\n".join(f'url = "{url}"\noutput = "{place_of(at)}"\nfail\nsilent\nrange = "{at}-'
                               f'{min(at + RANGE_BYTES, size) - 1}"\n' for at in range(0, size, RANGE_BYTES))
        return timed(["curl", "-Z", "--parallel-max", "16", "-K", "-"], input=ranges)[0]

    def beside_large(self):
        self.note("large", "curl", self.sizes.large * MIB / 1e6 / self.fetch_ranges(lambda at: "/dev/null"))
        with tempfile.TemporaryDirectory(dir=self.folder) as kept:
            seconds = self.fetch_ranges(lambda at: f"{kept}/{at}")
        self.note("large", "curl to /dev/shm", self.sizes.large * MIB / 1e6 / seconds)

    def beside_list(self):
        begin = time.monotonic()
        self.bucket.list_all("listed/")
        for figure in ("list", "command"):
            self.note(figure, "the listing itself", time.monotonic() - begin)

    def beside_upload(self):
        size = self.sizes.upload * MIB / 1e6
        self.note("upload", "rclone copyto", size / self.send(self.sizes.upload, "uploaded"))
        if shutil.which("aws"):
            command = ["aws", "--endpoint-url", self.bucket.endpoint, "s3", "cp", "--only-show-errors",
                       self.source(self.sizes.upload), f"s3://{self.bucket.name}/uploaded"]
            seconds, _ = timed(command, env={**os.environ, **aws_environment(self.bucket)})
            self.note("upload", "aws s3 cp", size / seconds)

    def run_round(self, number, parts):
        order = list(self.contenders)
        order = order[number % len(order):] + order[:number % len(order)]
        for part in parts:
            for who in order:
                getattr(self, f"measure_{part}")(who)
                shutil.rmtree(self.folder / f"{who}-{self.count}", ignore_errors=True)
            getattr(self, f"beside_{part}")()

    # --- The table ---

    def row(self, what, figure, unit, wanted, beside=None, less=False):
        """Print a row. @wanted is the target ratio to @beside, or else to the best other program.

        @less means that lower values are better.
        """
        values = self.values.get(figure, {})
        mine = values.get("ours", [])
        names = [beside] if beside else [name for name in values if name in self.contenders and name != "ours"]
        names = [name for name in names if name in values]
        if not mine or not names:
            return
        best = (min if less else max)(names, key=lambda name: statistics.median(values[name]))
        ratio = statistics.median(a / b for a, b in zip(mine, values[best]))
        reached = ratio <= wanted if less else ratio >= wanted
        rest = ", ".join(f"{statistics.median(values[name]):,.4g} {name}"
                         for name in sorted(names, key=lambda name: name != best))
        print(f"| {what} | {statistics.median(mine):,.4g} {unit} | {rest} | {ratio:.2f} | "
              f"{'<=' if less else '>='} {wanted:g} x: {'met' if reached else '**missed**'} |")

    def print_table(self):
        sizes = self.sizes
        print("| workload | Alluxd | compared with | ratio | target |\n|---|---|---|---|---|")
        epoch = f"{sizes.objects:,} objects of 110 KiB, {READERS} readers"
        self.row(f"first epoch, {epoch}", "first", "/s", 1.5)
        self.row("the same", "first", "/s", 0.9, "http_load")
        self.row("second epoch", "second", "/s", 10)
        self.row("CPU time per GB in the first epoch", "cost", "s", 0.5, less=True)
        self.row(f"one object of {sizes.large:,} MiB, sequential, uncached", "large", "MB/s", 0.9, "curl")
        self.row("the same", "large", "MB/s", 0.9, "curl to /dev/shm")
        self.row("the same", "large", "MB/s", 1)
        self.row("CPU time per GB of that read", "large cost", "s", 0.5, less=True)
        self.row(f"alluxio fs ls -R of {sizes.listed:,} objects", "command", "s", 1.2, "the listing itself", less=True)
        self.row(f"find(1) over {sizes.listed:,} objects", "list", "s", 1.2, "the listing itself", less=True)
        self.row("the same", "list", "s", 1, less=True)
        self.row("peak memory of that listing", "list memory", "MiB", 1, less=True)
        for beside in ("rclone copyto", "aws s3 cp"):
            self.row(f"cp of {sizes.upload:,} MiB, until it is in the bucket", "upload", "MB/s", 0.8, beside)


@contextmanager
def store(endpoint):
    """Yield the endpoint and credentials, starting a Ceph cluster if no endpoint is given."""
    if endpoint:
        yield endpoint, os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
        return
    ceph = Ceph()
    try:
        yield ceph.env["S3_ENDPOINT"], ceph.env["S3_ACCESS_KEY"], ceph.env["S3_SECRET_KEY"]
    finally:
        ceph.close()


@contextmanager
def new_bucket(place):
    bucket = Bucket(*place, f"alluxd-bench-{os.getpid()}")
    bucket.request("PUT")
    try:
        yield bucket
    finally:
        program, environment = rclone(bucket)
        run([*program, "purge", f"B:{bucket.name}"], env={**os.environ, **environment})


def main():
    parser = argparse.ArgumentParser(usage=__doc__, add_help=False)
    parser.add_argument("-r", type=int, default=2, dest="rounds")
    for name, default in (("objects", 3000), ("large", 512), ("listed", 20000), ("upload", 256)):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--endpoint")
    parser.add_argument("--alone", action="store_true")
    parser.add_argument("-h", "--help", action="store_true")
    parser.add_argument("parts", nargs="*", choices=[*PARTS, []])
    arguments = parser.parse_args()
    if arguments.help:
        print(__doc__)
        return
    parts = arguments.parts or PARTS
    if not Path(bench("http_load")).exists():
        sys.exit("stores: no release build: run scripts/build.sh release")
    for tool in ("rclone", "s3fs", "curl"):
        if shutil.which(tool) is None:
            sys.exit(f"stores: {tool} not found: run scripts/install-deps.sh bench")
    folder = Path(tempfile.mkdtemp(prefix="alluxd-stores-", dir="/dev/shm"))
    try:
        with store(arguments.endpoint) as place:
            with new_bucket(place) as bucket:
                run_all = Bench(arguments, bucket, folder)
                print("filling the bucket ...", file=sys.stderr)
                run_all.fill(parts)
                for number in range(arguments.rounds):
                    print(f"round {number + 1} of {arguments.rounds} ...", file=sys.stderr)
                    run_all.run_round(number, parts)
                run_all.print_table()
    finally:
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()
