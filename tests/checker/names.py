"""The game of names: some clients make, write, read, map, rename, remove and list a few files and
directories at once. Afterwards their calls are held against a file system that takes them one at a
time, in some order that agrees with their times.

A *state* is what there may be at one moment: (tree, opens, done).

- tree: path -> FILE (object, content, mode) or FOLDER (None, None, mode). The content is None until a
  writer has closed the file: others may see it or not.
- opens: who has an object open for writing, with the content that it had then.
- done: calls that have had their effect, and have not returned.

check() keeps the set of all states that the calls so far allow. A call that changes something must be
possible in one of them. One that reads must have its answer from a state that there was between its
begin and its end: so who opens after a writer's close sees that content or a later one.
"""

import collections

import client

Call = collections.namedtuple("Call", "number client what path arg begin end result")
READS = ("read", "stat", "list")
STATES_MAX = 3000  # so many ways it may have gone: nothing can be said of the rest
LEAVES = ["a", "b", "d/a", "e/a"]
FIRST = {"d": None, "e": None, "a": (0, 5000), "d/a": (0, 70000)}  # there from the beginning: contents
FOLDERS = ["d", "e", "e/d"]
SIZES = [5, 40, 1000, 4096, 5000, 70000]


class Contents:
    """Each content once, by number. `keeper` is the write type of who wrote last."""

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
        """The content after a change."""
        key = (old, edit, keeper)
        if key not in self.edits:
            data = edited(self.data(old), edit)
            same = old is not None and data == self.data(old)
            self.edits[key] = old if same else self.number(data, keeper)
        return self.edits[key]

    def begins(self, seen):
        """Is it the beginning of one of them?"""
        return any(data.startswith(seen) for data, _ in self.all)

    def data(self, number):
        return b"" if number is None else self.all[number][0]


def edited(old, edit):
    """put, new: version, length. append: the same. cut: length. patch, map: version, length, offset."""
    kind = edit[0]
    if kind == "cut":
        return old[:edit[1]].ljust(edit[1], b"\0")
    data = client.text(edit[1], edit[2])
    if kind in ("put", "new"):
        return data
    if kind == "append":
        return old + data
    if kind == "map":  # a mapping does not lengthen a file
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
    """The path, and those that something was renamed from or to it."""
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
        """The call, and what it is when another client moves a directory of its path just after that was
        looked up: it means the directory, wherever that is, as on any file system."""
        found = {call: True}  # in this order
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
        """The states that a successful call may lead to from this one: (tree, opens)."""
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
        if path is None:  # removed, or replaced: so is what was written
            yield tree, rest
            return
        _, content, mode = tree[path]
        edit = self.calls[call.arg].arg
        if call.result != "ok" and edit[0] == "put":  # the old content went when it was opened
            yield {each: tree[each] for each in tree if each != path}, rest
            yield {**tree, path: (opened[1], None, mode)}, rest  # and the empty file may stay (docs/semantics.md)
        if call.result != "ok" and edit[0] in ("put", "new"):  # or what there was when the mount was killed
            data = client.text(edit[1], edit[2])
            half = self.contents.number(data[:len(data) // 2], self.keepers[call.client])
            yield {**tree, path: (opened[1], half, mode)}, rest
            if path != self.calls[call.arg].path:  # renamed over a file, whose UFS version shows again
                for earlier in range(len(self.contents.all)):
                    yield {**tree, path: (opened[1], earlier, mode)}, rest
        for old in {content, opened[2]}:  # who writes at the same time may win
            new = self.contents.edited(old, edit, self.keepers[call.client])
            yield {**tree, path: (opened[1], new, mode)}, rest
        others = self.contents.data(content)
        if edit[0] in ("put", "new") and opened[2] is None and others and self.was_appended(others):
            data = client.text(*edit[1:]) + others  # who has made a log has his lines first (docs/semantics.md)
            yield {**tree, path: (opened[1], self.contents.number(data, self.keepers[call.client]), mode)}, rest

    def was_appended(self, data):
        """Is it all from those who append?"""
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
        if call.what == "move" and target is not None:  # by the command line, which replaces nothing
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
        """What the call may say in this state instead of succeeding."""
        entry = tree.get(call.path)
        above = parent(call.path)
        found = self.rename_errors(call, tree) if call.what in ("rename", "move") else set()
        creates = call.what == "mkdir" or (call.what == "open" and call.arg[0] in ("put", "new"))
        if above and above not in tree:
            found.add("ENOENT")
        if entry is None and call.path:
            return found if creates else found | {"ENOENT"}
        if call.path and entry[0] is not None and entry[1] is None:
            found.add("ENOENT")  # others need not see it yet
        if call.what == "mkdir" or (call.what == "open" and call.arg[0] == "new"):
            found.add("EEXIST")
        if call.what == "rmdir" and any(inside(path, call.path) for path in tree):
            found.add("ENOTEMPTY")
        return found

    def shows(self, call, state):
        """May this state have given the call's answer? (For reads, and for calls that failed.)"""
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
        """Is a new content growing in the folder, beside the file as it was opened?"""
        places = connected(self.calls, folder)
        return any(content is not None and parent(self.calls[number].path) in places
                   for number, _, content in opens)

    def coming(self, writers, entry):
        """What those who have the file open are about to make of it: (kind of change, old, new)."""
        for number, _, base in writers:
            for content in {base, entry[1]}:
                old, edit = self.contents.data(content), self.calls[number].arg
                yield edit[0], old, edited(old, edit)

    @staticmethod
    def partly(seen, kind, old, new):
        """While somebody writes: as far as he is."""
        if kind in ("put", "new"):
            return new.startswith(seen)
        if kind == "append":
            return new.startswith(seen) and len(seen) >= len(old)
        if kind == "cut":
            return seen == new
        return len(old) <= len(seen) <= len(new) and all(
            a in b for a, *b in zip(seen, old.ljust(len(seen), b"\0"), new))


class Listing:
    """What a listing must have, and may have: names that were there all the time, or at times."""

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
    """May the file that this close(2) is of have been removed, replaced or changed by others?"""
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
    """Returns (violation or None, final states, contents). A violation is a call, and what would have been
    right. The states are None where nothing can be said. `excuse(call, contents, states)`: may this call have failed
    for a reason outside the model? Its effect is then open. `stale_s`: how much older answers may be."""
    model = Model(calls, keepers)
    events = []
    definite = {}  # of calls that say that nothing was changed: answers like any other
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
            look(model, {number: reading[number]}, reading, states)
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
            look(model, reading, reading, new)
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


def look(model, asked, reading, states):
    """What the calls that read may see in these states."""
    for number, seen in asked.items():
        call = model.calls[number]
        if call.what == "list":
            for tree, _, _ in states:
                seen.see(call, dict(tree))
        elif not seen:
            reading[number] = any(model.shows(way, (dict(tree), opens, done))
                                  for tree, opens, done in states for way in model.ways[number])


def closure(model, states, changing, first):
    """The states that follow when calls that have begun take effect, beginning with `first`."""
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
    """A content in a few words: runs of bytes of one version."""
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
    """In words, what would have been right."""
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
    """What one client does."""
    found = []
    for i in range(count):
        path, other = rng.sample(LEAVES, 2)
        folder, target = rng.sample(FOLDERS, 2)
        version = who * 1000 + i + 1
        hold = rng.choice([0, 0, 0.01, 0.1, 0.3])
        chance = rng.random()
        if chance < 0.1:  # a new file in the place of the old one
            found += [("unlink", path), ("write", path, ("put", version, rng.choice(SIZES)), 0)]
            continue
        if chance > 0.9 and who == 0:  # a directory goes elsewhere, while others write there, and comes back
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
    """The same by the command line, which can do less."""
    usable = [step for step in steps(rng, who, 6 * count)
              if (step[0] in ("read", "list", "unlink") and True not in step) or step[0] == "sleep" or
              (step[0] == "write" and step[2][0] == "put" and "/" not in step[1]) or
              (step[0] == "rename" and step[1] not in FOLDERS)]
    return usable[:2 * count]


def store_steps(rng, who, count):
    """Files of its own names, which the others only read."""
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
