"""The names workload: clients concurrently create, write, read, map, rename, remove and list a few
files and directories. Their calls are then checked for linearizability: some sequential order must
explain the results and agree with the calls' times.

A *state* is a possible (tree, opens, done) at one moment:

- tree: path -> (object, content, mode) for a file, or (None, None, mode) for a directory. The
  content is None until a writer closes the file. Until then, other clients may or may not see it.
- opens: the opens for writing, each with its object and the content at the time of the open.
- done: calls that have taken effect but have not returned.

check() keeps the set of all states that the calls so far allow. A mutation must be possible in one
of them. A read must match a state that existed between its start and its end, which implies
close-to-open consistency."""

import collections

import client

Call = collections.namedtuple("Call", "number client what path arg begin end result")
READS = ("read", "stat", "list")
STATES_MAX = 3000  # with more states than this, the check is inconclusive
LEAVES = ["a", "b", "d/a", "e/a"]
# The initial tree: path -> (version, length), or None for a directory.
FIRST = {"d": None, "e": None, "a": (0, 5000), "d/a": (0, 70000)}
FOLDERS = ["d", "e", "e/d"]
SIZES = [5, 40, 1000, 4096, 5000, 70000]


class Contents:
    """Interns contents as numbers. `keeper` is the write type of the last writer."""

    def __init__(self):
        self.all = []
        self.numbers = {}
        self.edits = {}

    def number(self, data, keeper):
        if (data, keeper) not in self.numbers:
            self.numbers[data, keeper] = len(self.all)
            self.all.append((data, keeper))
        return self.numbers[data, keeper]

    def edited(self, old, edit, keeper):
        """Return the number of the content after an edit."""
        key = (old, edit, keeper)
        if key not in self.edits:
            data = edited(self.data(old), edit)
            same = old is not None and data == self.data(old)
            self.edits[key] = old if same else self.number(data, keeper)
        return self.edits[key]

    def begins(self, seen):
        """Return true if `seen` is a prefix of a known content."""
        return any(data.startswith(seen) for data, _ in self.all)

    def data(self, number):
        return b"" if number is None else self.all[number][0]


def edited(old, edit):
    """Return `old` with `edit` applied. The edit is a kind followed by its arguments:

    - put, new, append: version, length
    - cut: length
    - patch, map: version, length, offset"""
    kind = edit[0]
    if kind == "cut":
        return old[:edit[1]].ljust(edit[1], b"\0")
    data = client.text(edit[1], edit[2])
    if kind in ("put", "new"):
        return data
    if kind == "append":
        return old + data
    if kind == "map":  # a mapping cannot extend a file
        data = data[:max(0, len(old) - edit[3])]
        return old[:edit[3]] + data + old[edit[3] + len(data):]
    return old[:edit[3]].ljust(edit[3], b"\0") + data + old[edit[3] + len(data):]


def parent(path):
    return path.rpartition("/")[0]


def inside(path, folder):
    return path.startswith(f"{folder}/") or (folder == "" and path != "")


def related(path, other):
    return path == other or inside(path, other) or inside(other, path)


def paths(call):
    return [call.path, call.arg] if call.what in ("rename", "move") else [call.path]


def connected(calls, path):
    """Return the path, and the paths that renames connect it to."""
    return {path} | {other for call in calls for other in paths(call)
                     if any(related(each, path) for each in paths(call))}


def moved(path, move):
    return move.arg + path[len(move.path):] if inside(path, move.path) else path


class Model:
    def __init__(self, calls, keepers):
        self.calls = calls
        self.keepers = keepers
        self.contents = Contents()
        self.ways = [self.followed(call) for call in calls]
        self.appended = {client.text(*call.arg[1:]) for call in calls
                         if call.what == "open" and call.arg[0] == "append"}

    def followed(self, call):
        """Return the call and its variants for concurrent renames of a parent. As on any file
        system, a call follows a directory that is moved after its lookup."""
        found = {call: True}  # used as an ordered set
        if call.what == "close":
            return list(found)
        for move in self.calls:
            if move.what in ("rename", "move") and move.client != call.client and \
                    move.begin < call.end and call.begin < move.end:
                for way in list(found):
                    new = way._replace(path=moved(way.path, move))
                    if call.what in ("rename", "move"):
                        found |= {each._replace(arg=moved(each.arg, move)): True for each in (way, new)}
                    found[new] = True
        return list(found)

    def steps(self, call, tree, opens):
        """Yield each (tree, opens) that a successful call may produce from this state."""
        entry = tree.get(call.path)
        above = parent(call.path)
        if call.what != "close" and above and above not in tree:
            return
        if call.what == "open":
            if entry is None and call.arg[0] in ("put", "new"):
                tree = {**tree, call.path: (call.number, None, 0o644)}
            elif entry is None or entry[0] is None or call.arg[0] == "new":
                return
            yield tree, opens | {(call.number, *tree[call.path][:2])}
        elif call.what == "close":
            yield from self.close(call, tree, opens)
        elif call.what == "mkdir" and entry is None:
            yield {**tree, call.path: (None, None, 0o755)}, opens
        elif entry is None:
            return
        elif call.what == "unlink" and entry[0] is not None:
            yield {path: tree[path] for path in tree if path != call.path}, opens
        elif call.what == "rmdir" and entry[0] is None:
            if not any(inside(path, call.path) for path in tree):
                yield {path: tree[path] for path in tree if path != call.path}, opens
        elif call.what == "chmod":
            yield {**tree, call.path: (*entry[:2], call.arg)}, opens
        elif call.what in ("rename", "move") and not self.rename_errors(call, tree):
            moved = {path: what for path, what in tree.items() if path != call.arg}
            for path in [path for path in moved if path == call.path or inside(path, call.path)]:
                moved[call.arg + path[len(call.path):]] = moved.pop(path)
            yield moved, opens

    def close(self, call, tree, opens):
        opened = next((each for each in opens if each[0] == call.arg), None)
        if opened is None:
            return
        rest = opens - {opened}
        path = next((path for path, entry in tree.items() if entry[0] == opened[1]), None)
        if path is None:  # removed or replaced, so the written data is discarded
            yield tree, rest
            return
        _, content, mode = tree[path]
        edit = self.calls[call.arg].arg
        if call.result != "ok" and edit[0] == "put":  # open(2) truncated the old content
            yield {each: tree[each] for each in tree if each != path}, rest
            # The empty file may remain (docs/semantics.md).
            yield {**tree, path: (opened[1], None, mode)}, rest
        # A killed mount may leave partial data.
        if call.result != "ok" and edit[0] in ("put", "new"):
            data = client.text(edit[1], edit[2])
            half = self.contents.number(data[:len(data) // 2], self.keepers[call.client])
            yield {**tree, path: (opened[1], half, mode)}, rest
            # Renamed over a file, whose UFS version reappears.
            if path != self.calls[call.arg].path:
                for earlier in range(len(self.contents.all)):
                    yield {**tree, path: (opened[1], earlier, mode)}, rest
        for old in {content, opened[2]}:  # a concurrent writer may win
            new = self.contents.edited(old, edit, self.keepers[call.client])
            yield {**tree, path: (opened[1], new, mode)}, rest
        others = self.contents.data(content)
        if edit[0] in ("put", "new") and opened[2] is None and others and self.was_appended(others):
            # The creator's data precedes other clients' appends (docs/semantics.md).
            data = client.text(*edit[1:]) + others
            yield {**tree, path: (opened[1], self.contents.number(data, self.keepers[call.client]), mode)}, rest

    def was_appended(self, data):
        """Return true if `data` consists only of appended pieces."""
        return not data or any(data.startswith(text) and self.was_appended(data[len(text):])
                               for text in self.appended)

    @staticmethod
    def rename_errors(call, tree):
        source, target = tree.get(call.path), tree.get(call.arg)
        above = parent(call.arg)
        found = set()
        if source is None or (above and above not in tree):
            found.add("ENOENT")
        if inside(call.arg, call.path):
            found.add("EINVAL")
        if inside(call.path, call.arg):
            found.add("ENOTEMPTY")
        if call.what == "move" and target is not None:  # the CLI's mv replaces nothing
            found.add("EEXIST")
        if source is not None and target is not None:
            if source[0] is None and target[0] is not None:
                found.add("ENOTDIR")
            if source[0] is not None and target[0] is None:
                found.add("EISDIR")
            if target[0] is None and any(inside(path, call.arg) for path in tree):
                found |= {"ENOTEMPTY", "EEXIST"}
        return found

    def errors(self, call, tree):
        """Return the errors that the call may fail with in this state."""
        entry = tree.get(call.path)
        above = parent(call.path)
        found = self.rename_errors(call, tree) if call.what in ("rename", "move") else set()
        creates = call.what == "mkdir" or (call.what == "open" and call.arg[0] in ("put", "new"))
        if above and above not in tree:
            found.add("ENOENT")
        if entry is None and call.path:
            return found if creates else found | {"ENOENT"}
        if call.path and entry[0] is not None and entry[1] is None:
            found.add("ENOENT")  # it may not be visible to other clients yet
        if call.what == "mkdir" or (call.what == "open" and call.arg[0] == "new"):
            found.add("EEXIST")
        if call.what == "rmdir" and any(inside(path, call.path) for path in tree):
            found.add("ENOTEMPTY")
        return found

    def shows(self, call, state):
        """Return true if this state explains the result of a read or a failed call."""
        tree, opens, _ = state
        entry = tree.get(call.path)
        writers = [each for each in opens if entry is not None and each[1] == entry[0]]
        if isinstance(call.result, str):
            return call.result in self.errors(call, tree) or (
                call.result == "EBUSY" and bool(writers)) or (
                call.result == "ENOTEMPTY" and self.holds_content(paths(call)[-1], opens))
        if entry is None:
            return False
        data = self.contents.data(entry[1])
        if call.what == "stat":
            size, mode = call.result
            if mode != entry[2]:
                return False
            if entry[0] is None or size == len(data):
                return True
            return any(size <= len(new) for _, _, new in self.coming(writers, entry))
        if entry[0] is None:
            return False
        if call.result == data:
            return True
        return any(self.partly(call.result, *change) for change in self.coming(writers, entry))

    def holds_content(self, folder, opens):
        """Return true if a new version of a file opened in `folder` is being written there."""
        places = connected(self.calls, folder)
        return any(content is not None and parent(self.calls[number].path) in places
                   for number, _, content in opens)

    def coming(self, writers, entry):
        """Yield (kind, old, new) for each pending edit of the file's writers."""
        for number, _, base in writers:
            for content in {base, entry[1]}:
                old, edit = self.contents.data(content), self.calls[number].arg
                yield edit[0], old, edited(old, edit)

    @staticmethod
    def partly(seen, kind, old, new):
        """Return true if `seen` is a possible intermediate state of the edit."""
        if kind in ("put", "new"):
            return new.startswith(seen)
        if kind == "append":
            return new.startswith(seen) and len(seen) >= len(old)
        if kind == "cut":
            return seen == new
        return len(old) <= len(seen) <= len(new) and all(
            a in b for a, *b in zip(seen, old.ljust(len(seen), b"\0"), new))


class Listing:
    """The names that a listing must contain (`always`) and may contain (`ever`)."""

    def __init__(self):
        self.always, self.ever, self.missing = None, set(), False

    def see(self, call, tree):
        if call.path and call.path not in tree:
            self.missing = True
            self.always = set()
            return
        names = {path: entry for path, entry in tree.items() if parent(path) == call.path}
        closed = {path.rpartition("/")[2] for path, entry in names.items()
                  if entry[0] is None or entry[1] is not None}
        self.always = closed if self.always is None else self.always & closed
        self.ever |= {path.rpartition("/")[2] for path in names}

    def agrees(self, result):
        if isinstance(result, str):
            return result == "ENOENT" and self.missing
        return self.always <= result and (result <= self.ever or self.missing)


def may_be_another(call, states):
    """Return true if other clients may have removed, replaced or changed the file being closed."""
    for tree, opens, _ in states:
        for number, file, content in opens:
            if number == call.arg:
                others = any(each[0] != number and each[1] == file for each in opens)
                if others or all(entry[:2] != (file, content) for _, entry in tree):
                    return True
    return False


def frozen(tree, opens, done):
    return frozenset(tree.items()), opens, done


def check(calls, keepers, excuse, stale_s):
    """Return (violation or None, final states, contents).

    A violation is (call, expected result). The states are None if the check is inconclusive.
    `excuse(call, contents, states)` returns true if the call may have failed for a reason outside
    the model, which leaves its effect undefined. `stale_s` is how stale results may be."""
    model = Model(calls, keepers)
    events = []
    definite = {}  # true for reads, and for failures that certainly changed nothing
    for call in calls:
        failed = isinstance(call.result, str) and call.result != "ok"
        definite[call.number] = call.what in READS or (
            failed and call.what != "close" and call.result in (
                "ENOENT", "EEXIST", "ENOTEMPTY", "ENOTDIR", "EISDIR", "EINVAL"))
        begin = call.begin - (stale_s if definite[call.number] else 0)
        events += [(begin, 0, call.number), (call.end, 1, call.number)]
    first = {path: (None, None, 0o755) if version is None else
             (-i, model.contents.number(client.text(*version), "ASYNC_THROUGH"), 0o644)
             for i, (path, version) in enumerate(FIRST.items())}
    states = {frozen(first, frozenset(), frozenset())}
    changing, reading = [], {}
    for _, ends, number in sorted(events):
        call = calls[number]
        if definite[number] and not ends:
            reading[number] = Listing() if call.what == "list" else False
            observe(model, {number: reading[number]}, reading, states)
        elif definite[number]:
            seen = reading.pop(number)
            right = seen.agrees(call.result) if call.what == "list" else seen
            if not right and not excuse(call, model.contents, states):
                return (call, expected(model, call, states, seen)), None, model.contents
        elif not ends:
            changing.append(number)
            new = closure(model, states, changing, [number])
            if len(new) + len(states) > STATES_MAX:
                return None, None, model.contents
            observe(model, reading, reading, new)
            states |= new
        else:
            changing.remove(number)
            if call.result == "ok":
                left = {state for state in states if number in state[2]}
            elif excuse(call, model.contents, states):
                left = states
            else:
                left = set()
            if not left:
                return (call, expected(model, call, states, None)), None, model.contents
            states = {(tree, opens, done - {number}) for tree, opens, done in left}
    return None, [(dict(tree), {each[1] for each in opens}) for tree, opens, _ in states], model.contents


def observe(model, asked, reading, states):
    """Record what the pending reads in `asked` may observe in these states."""
    for number, seen in asked.items():
        call = model.calls[number]
        if call.what == "list":
            for tree, _, _ in states:
                seen.see(call, dict(tree))
        elif not seen:
            reading[number] = any(model.shows(way, (dict(tree), opens, done))
                                  for tree, opens, done in states for way in model.ways[number])


def closure(model, states, changing, first):
    """Return the new states reachable as pending calls take effect, starting with `first`."""
    found, fresh, allowed = set(), states, first
    while fresh:
        following = set()
        for tree, opens, done in fresh:
            for number in allowed:
                if number not in done:
                    for way in model.ways[number]:
                        for new, still in model.steps(way, dict(tree), opens):
                            following.add(frozen(new, still, done | {number}))
        fresh = following - found - states
        found |= fresh
        allowed = changing
    return found


def brief(value):
    """Summarize a value. Content is shown as runs of bytes of one version."""
    if not isinstance(value, bytes):
        return str(sorted(value)) if isinstance(value, frozenset) else str(value)
    runs = []
    for i in range(0, len(value), 16):
        cell = value[i:i + 16]
        name = cell[:7].decode(errors="replace") if cell.strip(b"\0") else "zeros"
        if runs and runs[-1][0].startswith(name):
            runs[-1][1] = i + len(cell)
        else:
            runs.append([name, i + len(cell)])
    shown = ", ".join(f"version {name} to {end}" for name, end in runs[:6])
    return f"{len(value)} bytes ({shown}{', ...' if len(runs) > 6 else ''})"


def expected(model, call, states, seen):
    """Describe the results that would have been correct."""
    if call.what == "list":
        return f"{sorted(seen.always or ())}, and perhaps {sorted(seen.ever - (seen.always or set()))}"
    found = set()
    for tree, _, _ in states:
        entry = dict(tree).get(call.path)
        if entry is None:
            found.add("nothing there")
        elif entry[0] is None:
            found.add(f"a directory, mode {entry[2]:o}")
        else:
            found.add(f"{brief(model.contents.data(entry[1]))}, mode {entry[2]:o}")
    return " or ".join(sorted(found)[:4])


# --- The plan ---

def edit(rng, version):
    size = rng.choice(SIZES) + rng.randint(0, 3)
    kind = rng.choice(["put"] * 6 + ["new", "append", "append", "cut", "patch", "map"])
    if kind == "cut":
        return kind, size
    if kind in ("patch", "map"):
        return kind, version, min(size, 5000), rng.choice([0, 10, 4000, 9000])
    return kind, version, size


def steps(rng, who, count):
    """Generate the steps of one client."""
    found = []
    for i in range(count):
        path, other = rng.sample(LEAVES, 2)
        folder, target = rng.sample(FOLDERS, 2)
        version = who * 1000 + i + 1
        hold = rng.choice([0, 0, 0.01, 0.1, 0.3])
        chance = rng.random()
        if chance < 0.1:  # replace a file with a new one
            found += [("unlink", path), ("write", path, ("put", version, rng.choice(SIZES)), 0)]
            continue
        # Move a directory away and back while other clients write in it.
        if chance > 0.9 and who == 0:
            found += [("rename", "d", "e/d"), ("sleep", hold), ("rename", "e/d", "d")]
            continue
        found.append(rng.choice(
            [("write", path, edit(rng, version), hold)] * 10 +
            [("read", rng.choice([path, path, "s1", "s2"]))] * 10 + [("read", path, True)] * 3 + [("stat", path)] * 4 +
            [("list", rng.choice(["", *FOLDERS]))] * 3 +
            [("unlink", path)] * 3 + [("rename", path, other)] * 3 +
            [("mkdir", folder)] * 2 + [("rename", folder, target), ("rmdir", folder)] +
            [("chmod", path, rng.choice([0o600, 0o640, 0o755]))]))
        found.append(("sleep", rng.choice([0, 0, 0.002, 0.01, 0.05, 0.2])))
    return found


def command_steps(rng, who, count):
    """Generate steps for the CLI, which supports fewer operations."""
    usable = [step for step in steps(rng, who, 6 * count)
              if (step[0] in ("read", "list", "unlink") and True not in step) or step[0] == "sleep" or
              (step[0] == "write" and step[2][0] == "put" and "/" not in step[1]) or
              (step[0] == "rename" and step[1] not in FOLDERS)]
    return usable[:2 * count]


def store_steps(rng, who, count):
    """Generate direct UFS changes, to names that the other clients only read."""
    found, there = [], set()
    for i in range(count):
        name = rng.choice(["s1", "s2"])
        if name in there and rng.random() < 0.3:
            found.append(("unlink", name))
            there.remove(name)
        else:
            found.append(("write", name, ("put", who * 1000 + i + 1, rng.choice(SIZES)), 0))
            there.add(name)
        found.append(("sleep", rng.choice([0.01, 0.1, 0.3])))
    return found
