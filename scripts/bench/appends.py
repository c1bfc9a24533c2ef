#!/usr/bin/python3
"""appends.py DIR [MIB]...: measure the latency of small appends.

For each size (default 1, 64 and 1,024 MiB), creates a file in DIR and appends 100 bytes to it 41
times. Prints the minimum, median and maximum time from open(2) to the end of close(2), in
milliseconds. As a baseline, each append alternates with an append and fdatasync(2) to a file in the
working directory.

An append wakes about twenty threads in sequence. On a virtual machine, each may have to wait for
the host to schedule an idle CPU. The last value therefore shows steal time, as a share of the time
in which a CPU was needed.
"""

import os
import sys
import tempfile
import time

TIMES = 41
PAUSE_S = 0.2


def append(path, syncs):
    time.sleep(PAUSE_S / 2)
    start = time.monotonic()
    file = os.open(path, os.O_WRONLY | os.O_APPEND)
    os.write(file, b"x" * 100)
    if syncs:
        os.fdatasync(file)
    os.close(file)
    return 1000 * (time.monotonic() - start)


def ticks():
    """Return the non-idle CPU ticks, and how many of them were stolen by the host."""
    with open("/proc/stat", encoding="ascii") as file:
        user, nice, system, _, _, irq, soft_irq, stolen = map(int, file.readline().split()[1:9])
    return user + nice + system + irq + soft_irq + stolen, stolen


def figures(took):
    return f"{min(took):.1f}, {sorted(took)[TIMES // 2]:.1f}, {max(took):.1f} ms"


def measure(path, mib):
    piece = os.urandom(1 << 20)
    with open(path, "wb") as file:
        for _ in range(mib):
            file.write(piece)
    time.sleep(mib / 100)  # wait for the file to be persisted
    os.sync()
    before = ticks()
    with tempfile.NamedTemporaryFile(dir=".") as local:
        ours, native = zip(*[(append(path, False), append(local.name, True)) for _ in range(TIMES)])
    assert os.stat(path).st_size == (mib << 20) + TIMES * 100
    wanted, stolen = (now - then for now, then in zip(ticks(), before))
    print(f"{mib} MiB: {figures(ours)}; local disk, synced: {figures(native)}; stolen: {stolen / max(wanted, 1):.0%}")
    os.unlink(path)


if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
    sys.exit(__doc__)
for size in sys.argv[2:] or [1, 64, 1024]:
    measure(f"{sys.argv[1]}/appends-{os.getpid()}", int(size))
