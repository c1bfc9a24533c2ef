"""The listings workload: some clients list a directory while others rename it and create, replace
and remove files in it. Names that exist throughout ("s...") must appear exactly once. So must names
that only the listing client removes."""

import collections

NAMES = ["dir", "up/dir", "moved"]  # the directory's possible paths
COUNTS = [3, 40, 40, 300, 300, 2500]
BUFFERS = [400, 2000, 32768]


def plan(rng, clients):
    """Return (stable names, other initial names, steps of each client)."""
    stable = [f"s{i}" for i in range(rng.choice(COUNTS))]
    others, steps = [], []
    renames = rng.random() < 0.5
    for who in range(clients):
        mine = []
        for i in range(rng.randint(1, 3)):
            prefix, size = f"t{who}.{i}.", rng.choice(BUFFERS)
            names = [f"{prefix}{n}" for n in range(rng.choice([5, 100, 600]))]
            step = rng.choice(["list", "list", "come_back", "purge", "purge", "back", "rewind", "churn"])
            if step == "list":
                mine.append((step, NAMES, size, rng.choice([0, 0, 0.05]), rng.choice([0, 0.001, 0.01])))
            elif step == "come_back":
                mine.append((step, NAMES, size, rng.choice([0.02, 0.05, 0.1])))
            elif step == "purge":
                others += names
                mine.append((step, NAMES, size, prefix, rng.random() < 0.6))
            elif step == "back":
                others += names
                mine.append((step, NAMES, size, prefix))
            elif step == "rewind":
                mine.append((step, NAMES, size, f"r{who}.{i}"))
            else:
                mine.append((step, NAMES, f"x{who}.{i}.", 30))
        steps.append(mine)
    if renames:
        place, moves = "dir", []
        for _ in range(rng.randint(1, 4)):
            to = rng.choice([name for name in NAMES if name != place])
            moves += [("sleep", rng.choice([0.01, 0.03, 0.1])), ("rename", place, to)]
            place = to
        steps[-1] = moves
    return stable, others, steps


def check_listing(stable, names):
    """Return errors for missing and duplicate names in a listing."""
    counts = collections.Counter(names)
    missing = [name for name in stable if counts[name] == 0]
    double = [name for name, count in counts.items() if count > 1]
    wrong = []
    if missing:
        wrong.append(f"{len(missing)} of {len(stable)} names are missing ({', '.join(missing[:3])} ...)")
    if double:
        wrong.append(f"{len(double)} names appear more than once ({', '.join(double[:3])} ...)")
    return wrong


def compare(stable, others, step, result, troubled):
    """Return the errors in a step's result. `troubled` is true if there was an outage."""
    what, names, error = result
    if names is None:
        return [] if troubled else [error]
    if what == "churn":
        return []
    if what == "purge":
        return check_listing([*stable, *(name for name in others if name.startswith(step[3]))], names)
    if what in ("list", "come_back"):
        return check_listing(stable, names)
    wrong = [each for listing in names for each in check_listing(stable, listing)]
    if what == "back":
        missing = {name for name in set(names[0]) - set(names[1]) if name.startswith(step[3])}
        if missing and not wrong:
            wrong.append(f"{len(missing)} names are missing the second time")
    elif step[3] not in names[1]:
        wrong.append("a new name is missing after rewinding")
    elif step[3] in names[2]:
        wrong.append("a removed name is there after rewinding")
    return wrong
