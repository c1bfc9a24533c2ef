#!/usr/bin/python3
"""epochs.py [--files N] [--bytes N] [--epochs N] [--workers N] [--shares 10,25,...]
          [--policies auto,epoch,s3fifo,lru,lrfu]

Reads a dataset once per epoch, each time in a different order, from workers whose combined cache
holds only a share of it. Prints the hit ratio of each epoch, and the files per second in the first
and last epoch. Each worker has its own local mount, as if on a separate host, and the files of an
epoch are distributed across the mounts. Each mount lists the dataset first. Files are dropped from
the kernel's page cache after reading.

Starts its own nodes on loopback, under /dev/shm. Requires root and a release build. Each row takes
a minute.
"""

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BIN = os.environ.get("ALLUXD_BIN", f"{TOP}/build/release/bin")
PORT = 16100


def make_dataset(folder, files, file_bytes):
    data = os.urandom(file_bytes)
    for i in range(files):
        if i < 100:
            os.mkdir(f"{folder}/{i:02d}")
        with open(f"{folder}/{i % 100:02d}/{i}", "wb") as file:
            file.write(i.to_bytes(8, "big") + data[8:])


class Host:
    """A worker and a mount. The first host also runs the master."""

    def __init__(self, home, number, store, quota):
        self.name = f"127.0.0.{number + 1}"
        self.root = f"{home}/{number}"
        self.web_port = PORT + 10 * number + 4
        self.environment = {**os.environ, "ALLUXIO_CONF_DIR": f"{self.root}/conf",
                            "ALLUXIO_LOGS_DIR": f"{self.root}/logs"}
        for name in ("conf", "logs", "tier", "mount"):
            os.makedirs(f"{self.root}/{name}")
        with open(f"{self.root}/conf/alluxio-site.properties", "w", encoding="ascii") as file:
            file.write(f"""alluxio.master.hostname=127.0.0.1
alluxio.worker.hostname={self.name}
alluxio.user.hostname={self.name}
alluxio.work.dir={self.root}
alluxio.master.mount.table.root.ufs={store}
alluxio.worker.tieredstore.level0.dirs.path={self.root}/tier
alluxio.worker.tieredstore.level0.dirs.quota={quota}
alluxio.master.rpc.port={PORT}
alluxio.master.web.port={PORT + 1}
alluxio.master.embedded.journal.port={PORT + 2}
alluxio.worker.rpc.port={self.web_port - 1}
alluxio.worker.web.port={self.web_port}
""")

    def run(self, program, *arguments, check=True):
        subprocess.run([f"{BIN}/{program}", *arguments], env=self.environment, check=check,
                       stdout=subprocess.DEVNULL)

    def store_reads(self):
        with urllib.request.urlopen(f"http://{self.name}:{self.web_port}/metrics/json/", timeout=60) as answer:
            return json.load(answer)["counters"][f"Worker.UfsReads.{self.name}"]["count"]


def read_epoch(hosts, files, file_bytes, seed):
    order = list(range(files))
    random.Random(seed).shuffle(order)
    before, start = sum(host.store_reads() for host in hosts), time.monotonic()
    for turn, i in enumerate(order):
        with open(f"{hosts[turn % len(hosts)].root}/mount/{i % 100:02d}/{i}", "rb", buffering=0) as file:
            data = file.read(file_bytes)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        if len(data) != file_bytes or data[:8] != i.to_bytes(8, "big"):
            sys.exit(f"epochs.py: wrong bytes in file {i}")
    seconds = time.monotonic() - start
    return 100 * (1 - (sum(host.store_reads() for host in hosts) - before) / files), files / seconds


def measure(store, arguments, share, policy):
    home = tempfile.mkdtemp(prefix="alluxd-epochs.", dir="/dev/shm")
    quota = arguments.files * arguments.bytes * share // 100 // arguments.workers
    hosts = [Host(home, number, store, quota) for number in range(arguments.workers)]
    try:
        hosts[0].run("alluxio", "format")
        hosts[0].run("alluxio-start.sh", "master")
        if policy != "auto":
            hosts[0].run("alluxio", "fsadmin", "pathConf", "add", "--property", f"alluxd.worker.cache.policy={policy}", "/")
        for host in hosts:
            host.run("alluxio-start.sh", "worker")
            host.run("alluxio-fuse", "mount", "-o", "no_protect", f"{host.root}/mount", "/")
            for _ in os.walk(f"{host.root}/mount"):  # list the dataset, as a data loader does
                pass
        return [read_epoch(hosts, arguments.files, arguments.bytes, seed) for seed in range(arguments.epochs)]
    finally:
        for host in hosts:
            host.run("alluxio-fuse", "umount", f"{host.root}/mount", check=False)
            host.run("alluxio-stop.sh", "worker", check=False)
        hosts[0].run("alluxio-stop.sh", "master", check=False)
        shutil.rmtree(home, ignore_errors=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=20000)
    parser.add_argument("--bytes", type=int, default=48 << 10, help="size of each file")
    parser.add_argument("--epochs", type=int, default=5)
    parser.add_argument("--workers", type=int, default=1)
    parser.add_argument("--shares", default="10,25,50,75,90")
    parser.add_argument("--policies", default="auto,lru", help="values of alluxd.worker.cache.policy; auto leaves it unset")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # stop the nodes on SIGTERM too
    store = tempfile.mkdtemp(prefix="alluxd-dataset.", dir="/dev/shm")
    try:
        make_dataset(store, arguments.files, arguments.bytes)
        print("| cache | policy | " + " | ".join(f"epoch {i + 1}" for i in range(arguments.epochs)) + " | files/s |")
        print("|---|---|" + "---|" * (arguments.epochs + 1))
        for share in map(int, arguments.shares.split(",")):
            for policy in arguments.policies.split(","):
                results = measure(store, arguments, share, policy)
                hits = " | ".join(f"{hit:.1f} %" for hit, _ in results)
                print(f"| {share} % | {policy} | {hits} | {results[0][1]:,.0f}, {results[-1][1]:,.0f} |", flush=True)
    finally:
        shutil.rmtree(store, ignore_errors=True)


if __name__ == "__main__":
    main()
