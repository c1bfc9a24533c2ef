#!/usr/bin/env python3
"""Check that docs/commands.md lists every command, and that every option in a usage text exists
and is explained.

Usage: commands.py ALLUXIO ROOT. Runs the CLI; needs no server."""
import concurrent.futures
import pathlib
import re
import subprocess
import sys

FAMILIES = ("fs", "fsadmin", "job", "raft", "stress")
OPTION = r"(?<![\w<-])--?[A-Za-z][\w-]*"


def run(alluxio, *arguments):
    """Run the CLI against an unreachable master and return its output."""
    return subprocess.run([alluxio, "-C", "/", "-Dalluxio.master.hostname=localhost",
                           "-Dalluxio.master.rpc.port=1", *arguments], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600).stdout


def usages(alluxio):
    """Return {command: the rest of its usage}, parsed from the help output."""
    found = {}
    for family in ("", *FAMILIES):
        text = run(alluxio, *family.split(), "help")
        for line in re.sub(r"\n {12}(?=\S)", " ", text).splitlines():  # joins wrapped usages
            match = re.match(r"    alluxio ((?:[A-Za-z][\w-]*(?: |$))+)(.*)", line)
            if match and not line.endswith(" COMMAND"):
                found[match[1].strip()] = match[2]
    return found


def documented(page):
    """Return {command: its status on the page}."""
    found, family = {}, ""
    for line in page.splitlines():
        if line.startswith("## "):
            family = line.removeprefix("## alluxio").strip() + " " if line.startswith("## alluxio") else None
        match = re.match(r"\| `([^`]+)` \| ([a-z ]+) \|", line)
        if match and family is not None and match[2] != "below":
            found[(family + match[1]).strip()] = match[2]
    return found


def unknown_options(alluxio, words, usage):
    """Yield an error for each option in `usage` that the command rejects or its help does not
    explain. A final invalid option keeps the command from doing anything."""
    if words.startswith(("stress ", "runUfsIOTest")):
        return  # their usage is generated from their options
    text = run(alluxio, *words.split(), "--help")
    if any(len(line) > 100 for line in text.splitlines()):
        yield f"{words}: the help is wider than 100 columns"
    explained = re.findall(OPTION, text.partition("\nOptions:")[2].partition("\nExamples:")[0])
    for option in sorted(set(re.findall(OPTION, re.sub(r"<[^>]*>", "", usage)))):
        if option not in explained:
            yield f"{words}: --help does not explain {option}"
        out = run(alluxio, *words.split(), option, "1", "--no-such-option")
        if re.search(rf"(Unrecognized|unknown) option:? {re.escape(option)}(\W|$)", out):
            yield f"{words}: {option} is in the usage, but is rejected: {out}"


def main():
    alluxio, root = sys.argv[1], pathlib.Path(sys.argv[2])
    known, pages = usages(alluxio), documented((root / "docs/commands.md").read_text())
    faults = [f"docs/commands.md does not have {words}" for words in known if words not in pages]
    for words, state in pages.items():
        if state == "not applicable":
            if "is not available: " not in run(alluxio, *words.split()):
                faults.append(f"alluxio {words} does not explain why it is unavailable")
        elif words not in known:
            faults.append(f"docs/commands.md lists {words}, which alluxio lacks")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for found in pool.map(lambda item: list(unknown_options(alluxio, *item)), known.items()):
            faults += found
    print("\n".join(faults) or f"{len(known)} commands")
    return bool(faults or len(known) < 80)


if __name__ == "__main__":
    sys.exit(main())
