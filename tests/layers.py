#!/usr/bin/env python3
"""Check that includes and calls only go down the layers, never up or sideways.

Usage: layers.py ROOT. Prints each include and call in src/ and include/ that its folder may not
use, and each call cycle between folders. Fails if there is any. The table below defines the
architecture: changing it is an architectural change."""
import collections
import pathlib
import re
import sys

PROTO = ["alluxio", "alluxd_proto"]  # generated messages
PUBLIC = ["alluxd"]                  # include/alluxd
RPC = ["common/rpc", "common/rpc/client", "common/rpc/server"]
COMMON = ["common/base", "common/conf", "common/metrics", "common/net", "common/ufs",
          "common/web"] + RPC
BELOW_RPC = ["common/base", "common/conf", "common/metrics", "common/net"] + PROTO
BELOW = COMMON + PUBLIC + PROTO  # the layers below master and worker

# The components of struct master (master/parts.h). Every user of the struct may use them.
MASTER_STATE = ["master/" + folder for folder in (
    "access", "audit", "blocks", "journal", "metastore", "namespace", "parts.h", "session", "ufs")]
MASTER_FS = MASTER_STATE + ["master/fs", "master/jobs", "master/persist", "master/sync"]

# Folder, or a header that is its own layer -> the other layers that it may include.
MAY = {
    "common/base": PUBLIC,
    "common/conf": ["common/base"],
    "common/metrics": ["common/base"],
    "common/net": ["common/base", "common/metrics"],
    "common/rpc": BELOW_RPC,
    "common/rpc/client": BELOW_RPC + ["common/rpc"],
    "common/rpc/server": BELOW_RPC + ["common/rpc"],
    "common/http": ["common/base"],
    "common/web": ["common/base", "common/conf", "common/http", "common/metrics", "common/net"],
    "common/ufs": ["common/base", "common/conf", "common/http", "common/metrics"],
    "common/ufs/hdfs": ["common/base", "common/conf", "common/http", "common/ufs"],
    "common/ufs/s3": ["common/base", "common/conf", "common/http", "common/ufs"],
    "common/ufs/cephfs": ["common/base", "common/conf", "common/ufs"],
    "master/blocks": BELOW,
    "master/metastore": BELOW,
    "master/quorum": BELOW,
    "master/namespace": BELOW + ["master/metastore"],
    "master/access": BELOW + ["master/namespace"],
    "master/audit": BELOW + ["master/access", "master/metastore"],
    "master/session": BELOW + ["master/namespace"],
    "master/ufs": BELOW + ["master/namespace"],
    "master/journal/disk": BELOW + ["master/metastore", "master/namespace"],
    "master/journal": BELOW + ["master/journal/disk", "master/namespace", "master/quorum"],
    "master/parts.h": BELOW + MASTER_STATE,
    "master/persist": BELOW + MASTER_STATE,
    "master/sync": BELOW + MASTER_STATE,
    "master/jobs": BELOW + MASTER_STATE + ["master/persist", "master/sync"],
    "master/fs": BELOW + MASTER_STATE + ["master/jobs", "master/persist", "master/sync"],
    "master/upkeep": BELOW + MASTER_FS + ["master/journal/disk"],
    "master/services": BELOW + MASTER_FS + ["master/upkeep"],
    "master/web": BELOW + MASTER_FS + ["master/upkeep"],
    "master": BELOW + MASTER_FS + ["master/services", "master/upkeep", "master/web"],
    "alluxd": [],
}


def add_stack(top, folders, below):
    """Add the folders of `top`, lowest first. Each may use `below` and the ones before it."""
    names = [f"{top}/{folder}" for folder in folders.split()] + [top]
    for index, name in enumerate(names):
        MAY[name] = below + names[:index]
    return names


add_stack("worker", "store master ufs parts.h tasks rpc local", BELOW)
CLIENT = add_stack("client", "private_api.h status workers meta admin read write",
                   BELOW_RPC + ["common/rpc", "common/rpc/client"] + PUBLIC)
# Programs built on the client library. They may use its non-public headers where necessary.
OVER_CLIENT = ["common/base", "common/conf", "common/metrics", "common/net"] + CLIENT + PUBLIC
add_stack("fuse", "kernel inode dir read write ops", OVER_CLIENT)
for program in ("proxy", "csi"):
    MAY[program] = OVER_CLIENT
# Private headers that a whole top-level folder shares.
SHARED_PRIVATE = {"client/meta/fs_internal.h": "client/"}
# the CLI queries web ports and prints JSON
MAY["cli"] = OVER_CLIENT + ["common/http", "common/web", "stress"]
MAY["stress"] = OVER_CLIENT + ["common/ufs", "common/rpc", "common/rpc/client"] + PROTO

INCLUDE = re.compile(r'^\s*#\s*include\s*(["<])([^">]+)', re.MULTILINE)
# These rely on clang-format: a definition starts in column 1, and its body on the next line.
DEFINITION = re.compile(r"^(?!static\b)(?:[A-Za-z_][\w *]*[\s*])?(\w+)\([^;{}]*\)\n\{", re.MULTILINE)
STATIC = re.compile(r"^static\b[\w\s*]*?(\w+)\(", re.MULTILINE)
DECLARATION = re.compile(r"^[A-Za-z_][\w *]*[\s*](\w+)\([^;{}]*\)[^;{}]*;", re.MULTILINE)
CALL = re.compile(r"\b([a-z]\w*)\(")
COMMENT = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.DOTALL)


def folder_of(path):
    """Return the layer of an include or file, given its path relative to src/ or include/."""
    header = path.removesuffix(".c").removesuffix(".h") + ".h"
    if header in MAY:
        return header
    folder = path.rpartition("/")[0]
    if path.endswith(".pb-c.h"):
        # proto/alluxd/ and include/alluxd/ have the same include prefix.
        return "alluxd_proto" if folder == "alluxd" else folder
    return folder


def faults(path, text):
    """Yield a message for each forbidden include of one file."""
    own = folder_of(path)
    if own not in MAY:
        yield "%s: the folder %s is not in the table of tests/layers.py" % (path, own)
        return
    for quote, name in INCLUDE.findall(text):
        other = folder_of(name)
        if quote == "<":
            if other in MAY:
                yield "%s: <%s> is a project header: use quotes" % (path, name)
        elif ".." in name.split("/") or "/" not in name:
            yield '%s: "%s" is not relative to src/ or include/' % (path, name)
        elif other != own and other not in MAY[own]:
            yield '%s: "%s" violates the layering: %s may include %s' % (
                path, name, own, ", ".join(MAY[own]) or "no other folder")
        elif (other != own and name.endswith("_internal.h")
              and not path.startswith(SHARED_PRIVATE.get(name, "/"))):
            yield '%s: "%s" is private to %s' % (path, name, other)


def calls_between(sources):
    """Given {path: text}, return {folder: {called folder: "caller.c calls function()"}}."""
    plain = {path: COMMENT.sub(" ", text) for path, text in sources.items()}
    home = collections.defaultdict(set)  # programs that are not linked together may share names
    for path, text in plain.items():
        for name in DEFINITION.findall(text):
            home[name].add(folder_of(path))
    graph = collections.defaultdict(dict)
    for path, text in plain.items():
        own = folder_of(path)
        calls = set(CALL.findall(text)) - set(STATIC.findall(text))
        if path.endswith(".h"):
            calls -= set(DECLARATION.findall(text))
        for name in sorted(calls & home.keys()):
            if own not in home[name]:
                other = min(home[name], key=lambda folder: (folder not in MAY.get(own, []), folder))
                graph[own].setdefault(other, "%s calls %s()" % (path, name))
    return graph


def forbidden_calls(graph):
    """Yield a message for each folder that calls a folder which it may not use."""
    for own, others in sorted(graph.items()):
        for other, call in sorted(others.items()):
            if other not in MAY.get(own, []):
                yield "%s in %s, which violates the layering" % (call, other)


def cycles(graph):
    """Yield a message for each cycle found by a depth-first search."""
    state, stack = {}, []

    def visit(folder):
        state[folder] = "open"
        stack.append(folder)
        for other in sorted(graph.get(folder, {})):
            if state.get(other) == "open":
                ring = stack[stack.index(other):] + [other]
                yield "call cycle: " + "; ".join(
                    graph[a][b] + " in " + b for a, b in zip(ring, ring[1:]))
            elif other not in state:
                yield from visit(other)
        stack.pop()
        state[folder] = "done"

    for folder in sorted(graph):
        if folder not in state:
            yield from visit(folder)


def self_test():
    """Verify that the checks detect known violations."""
    bad = {
        "common/base/x.c": "common/conf/conf.h",
        "common/conf/x.c": "common/net/loop.h",
        "common/ufs/x.c": "common/rpc/rpc.h",
        "common/rpc/server/x.c": "common/rpc/client/client.h",
        "master/x.c": "worker/store/store.h",
        "master/namespace/x.c": "master/journal/journal.h",
        "master/journal/x.c": "master/parts.h",
        "master/persist/x.c": "master/fs/fs_call.h",
        "master/fs/x.c": "master/journal/disk/checkpoint.h",
        "worker/x.h": "client/fs.h",
        "worker/store/x.c": "worker/parts.h",
        "worker/ufs/x.c": "worker/rpc/services.h",
        "fuse/x.c": "master/inode.h",
        "fuse/read/x.c": "fuse/write/write_file.h",
        "fuse/ops/x.c": "client/meta/fs_internal.h",
        "client/meta/x.c": "client/write/writer.h",
        "client/x.c": "common/net/../ufs/ufs.h",
        "cli/x.c": "common/conf/conf_internal.h",
        "master/y.c": "inode.h",
        "unheard_of/x.c": "common/base/log.h",
    }
    good = {
        "master/x.c": "alluxio/file_system_master.pb-c.h",
        "master/fs/x.c": "master/parts.h",
        "worker/x.c": "alluxd/journal.pb-c.h",
        "client/x.c": "alluxd/status.h",
        "fuse/x.c": "client/status/file_info.h",
        "common/conf/x.c": "common/conf/conf_internal.h",
    }
    for path, name in bad.items():
        assert list(faults(path, '#include "%s"\n' % name)), (path, name)
    for path, name in good.items():
        assert not list(faults(path, ' # include "%s" \n' % name)), (path, name)
    ring = {
        "master/fs/x.c": "void x_do(void)\n{\n    y_do();\n}\n",
        "master/sync/y.c": "struct a *\ny_do(int a,\n     int b)\n{\n    z_do();\n}\n",
        "master/ufs/z.c": "int z_do(void)\n{\n    x_do();\n}\n",
    }
    assert len(list(cycles(calls_between(ring)))) == 1
    ring["master/ufs/z.c"] = "static int x_do(void)\n{\n}\nint z_do(void)\n{\n    x_do();\n}\n"
    assert not list(cycles(calls_between(ring)))
    assert not list(forbidden_calls(calls_between(ring)))
    ring["master/ufs/z.h"] = "static inline void z(void)\n{\n    x_do();\n}\n"
    assert len(list(forbidden_calls(calls_between(ring)))) == 1


def main():
    self_test()
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    root = pathlib.Path(sys.argv[1])
    sources, found = {}, []
    for top in (root / "src", root / "include"):
        for path in sorted(top.rglob("*.[ch]")):
            sources[path.relative_to(top).as_posix()] = path.read_text(encoding="utf-8")
    for path, text in sources.items():
        found += faults(path, text)
    graph = calls_between(sources)
    found += list(forbidden_calls(graph)) + list(cycles(graph))
    for fault in found:
        print(fault)
    if not sources:
        sys.exit("%s: no sources here" % root)
    print("%d files, %d faults" % (len(sources), len(found)))
    sys.exit(1 if found else 0)


main()
