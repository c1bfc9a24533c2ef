"""The cells workload: several processes on one mount write to one file, with pwrite(2) and through
mappings. Each process owns some cells, and cells share pages. A process must read back its own
writes, and another mount must see all writes after the file is closed. In a variant, processes on
one or more mounts append lines to the file."""

import client

SIZES = [4096, 5000, 20000, 70000]
WAYS = [("map",), ("pwrite",), ("map", "pwrite")]


def plan(rng):
    """Return (initial file size, one step per process)."""
    if rng.random() < 0.4:
        reopens = rng.choice([0, 0.2, 1])
        return rng.choice([0, 64, 70016]), [("append", rng.random(), me, rng.choice([20, 60]), reopens)
                                            for me in range(rng.choice([1, 2, 3]))]
    count, size = rng.choice([2, 2, 3]), rng.choice(SIZES) // client.CELL * client.CELL
    return size, [
        ("write", rng.random(), me, count, size, rng.choice([100, 300]),
         WAYS[me] if me < 2 else rng.choice(WAYS)) for me in range(count)]


def compare_lines(size, results, seen):
    """Like compare(), for appended lines."""
    got = seen[size:].splitlines(keepends=True)
    wrong = [] if seen[:size] == bytes(size) else ["the initial content has changed"]
    for lines, _ in results:
        me = lines[0].partition(b".")[0]
        mine = [line for line in got if line.partition(b".")[0] == me]
        if mine != lines:
            missing = [line[:9] for line in lines if line not in mine]
            wrong.append(f"{len(lines)} lines of process {me.decode()}: {len(missing)} are missing "
                         f"({missing[:3]} ...), {len(mine)} are there")
    if len(got) != sum(len(lines) for lines, _ in results):
        wrong.append(f"{len(got)} lines")
    return wrong


def compare(size, results, seen):
    """Return the errors that the processes reported, and those in what another mount read."""
    wrong, data = [], bytearray(size)
    for left, complaints in results:
        wrong += complaints
        for at, cell in left.items():
            data[at:at + client.CELL] = cell
    if len(seen) != size:
        wrong.append(f"another mount sees {len(seen)} bytes instead of {size}")
    for at in range(0, min(size, len(seen)), client.CELL):
        if seen[at:at + client.CELL] != data[at:at + client.CELL]:
            wrong.append(f"another mount sees at {at}: {seen[at:at + client.CELL].hex()} instead of "
                         f"{data[at:at + client.CELL].hex()}")
    return wrong
