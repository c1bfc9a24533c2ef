"""Simulated hosts on one machine. Each has a network namespace. All packets between them pass
through one process, the wire, which partitions, delays and drops them on command. This needs only
namespaces and /dev/net/tun from the kernel: no bridge, netem or packet filter.

Nothing is left behind. The namespaces and interfaces have no name outside the processes that use
them, and the wire kills those processes when the test process exits for any reason."""

import concurrent.futures
import ctypes
import fcntl
import heapq
import json
import multiprocessing
import os
import random
import select
import signal
import struct
import subprocess
import sys
import time

CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN, IFF_NO_PI = 0x0001, 0x1000
MTU = 65000  # large, because packets are forwarded in user space
NETWORK = "10.77.0."


class Host:
    """The host of a test daemon: its address, and the command prefix that enters its namespace."""

    def __init__(self, address, namespace=None):
        self.address = address
        self.namespace = namespace
        self.enter = [] if namespace is None else ["nsenter", f"--net={namespace}"]
        self.pool = None

    def call(self, function, *arguments):
        """Run function(*arguments) on this host. For a namespace it runs in another process, so the
        function must be defined at module level, and its arguments and result are copied."""
        if self.namespace is None:
            return function(*arguments)
        if self.pool is None:
            self.pool = concurrent.futures.ProcessPoolExecutor(
                1, multiprocessing.get_context("spawn"), enter, (self.namespace,))
        return self.pool.submit(function, *arguments).result()

    def close(self):
        if self.pool is not None:
            self.pool.shutdown()


LOOPBACK = Host("127.0.0.1")


class CannotMakeHosts(Exception):
    """Network namespaces or /dev/net/tun are unavailable to this user on this machine."""


class Network:
    """`count` hosts that can reach each other. The machine's own network is not modified."""

    def __init__(self, count):
        self.process = subprocess.Popen([sys.executable, __file__, str(count)], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        answer = json.loads(self.process.stdout.readline())
        if "error" in answer:
            self.process.wait()
            raise CannotMakeHosts(answer["error"])
        self.hosts = [Host(f"{NETWORK}{number + 1}", f"/proc/{self.process.pid}/fd/{descriptor}")
                      for number, descriptor in enumerate(answer["namespaces"])]
        self.rules = {}
        self.heal()

    def tell(self, **rules):
        self.rules.update(rules)
        self.process.stdin.write(json.dumps(self.rules) + "\n")
        self.process.stdin.flush()
        assert json.loads(self.process.stdout.readline()) == self.rules

    def cut(self, some, others, one_way=False):
        """Drop all packets from `some` to `others`, and in the other direction unless `one_way`."""
        pairs = [[self.hosts.index(a), self.hosts.index(b)] for a in some for b in others]
        self.tell(cut=self.rules["cut"] + pairs + ([] if one_way else [[b, a] for a, b in pairs]))

    def impair(self, delay_s, loss):
        """Delay each packet by `delay_s`, and drop it with probability `loss`."""
        self.tell(delay_s=delay_s, loss=loss)

    def heal(self):
        self.tell(cut=[], delay_s=0, loss=0)

    def close(self):
        for host in self.hosts:
            host.close()
        self.process.stdin.close()
        self.process.wait()
        self.process.stdout.close()


# --- Code that runs in the helper processes ---

def libc(function, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments) != 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{function}: {os.strerror(number)}")


def enter(namespace):
    descriptor = os.open(namespace, os.O_RDONLY)
    libc("setns", descriptor, CLONE_NEWNET)
    os.close(descriptor)


def make_host(number):
    """Create and enter a namespace. Return descriptors for it and for its only link."""
    libc("unshare", CLONE_NEWNET)
    link = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(link, TUNSETIFF, struct.pack("16sH22x", b"wire", IFF_TUN | IFF_NO_PI))
    for command in ("link set lo up", f"link set wire mtu {MTU} up",
                    f"address add {NETWORK}{number + 1}/24 dev wire"):
        subprocess.run(["ip", *command.split()], check=True)
    return os.open("/proc/self/ns/net", os.O_RDONLY), link


class Wire:
    """Reads packets from each host's link and writes them to the destination's link."""

    BATCH = 64  # packets read from one host before serving the others

    def __init__(self, links):
        self.links = links
        self.rules = {}
        self.cut = set()
        self.waiting = []  # (when, number, to, packet)
        self.sent = 0

    def obey(self, rules):
        self.rules = rules
        self.cut = {tuple(pair) for pair in rules["cut"]}

    def take(self, source):
        for _ in range(self.BATCH):
            try:
                packet = os.read(self.links[source], MTU)
            except BlockingIOError:
                return
            # IPv4 only. The last byte of the destination address identifies the host.
            to = packet[19] - 1 if packet[0] >> 4 == 4 else -1
            if (0 <= to < len(self.links) and (source, to) not in self.cut and
                    random.random() >= self.rules["loss"]):
                self.sent += 1
                heapq.heappush(self.waiting, (time.monotonic() + self.rules["delay_s"], self.sent,
                                              to, packet))

    def give(self):
        """Deliver the packets that are due. Return the seconds until the next one, or None."""
        while self.waiting and self.waiting[0][0] <= time.monotonic():
            _, _, to, packet = heapq.heappop(self.waiting)
            try:
                os.write(self.links[to], packet)
            except OSError:
                pass  # drop the packet, as any network may
        return max(0, self.waiting[0][0] - time.monotonic()) if self.waiting else None

    def run(self):
        """Forward packets and apply new rules until standard input is closed."""
        orders = b""
        poll = select.epoll()
        sources = {link: number for number, link in enumerate(self.links)}
        for descriptor in [0, *self.links]:
            poll.register(descriptor, select.EPOLLIN)
        while True:
            for descriptor, _ in poll.poll(self.give()):
                if descriptor != 0:
                    self.take(sources[descriptor])
                    continue
                read = os.read(0, 65536)
                if not read:
                    return
                *lines, orders = (orders + read).split(b"\n")
                for line in lines:
                    self.obey(json.loads(line))
                    print(line.decode(), flush=True)


def kill_all_in(namespaces):
    """Kill the processes in these namespaces until none is left."""
    inodes = {os.fstat(namespace).st_ino for namespace in namespaces}
    found = True
    while found:
        found = False
        for pid in filter(str.isdigit, os.listdir("/proc")):
            try:
                if os.stat(f"/proc/{pid}/ns/net").st_ino in inodes:
                    os.kill(int(pid), signal.SIGKILL)
                    found = True
            except OSError:
                pass  # the process has exited or is a zombie
        time.sleep(0.01 if found else 0)


def main():
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the test process must clean up first
    outside = os.open("/proc/self/ns/net", os.O_RDONLY)
    try:
        hosts = [make_host(number) for number in range(int(sys.argv[1]))]
        libc("setns", outside, CLONE_NEWNET)
    except OSError as error:
        print(json.dumps({"error": str(error)}), flush=True)
        return
    namespaces = [namespace for namespace, _ in hosts]
    print(json.dumps({"namespaces": namespaces}), flush=True)
    try:
        Wire([link for _, link in hosts]).run()
    finally:
        kill_all_in(namespaces)


if __name__ == "__main__":
    main()
