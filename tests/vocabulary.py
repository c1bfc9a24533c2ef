#!/usr/bin/env python3
"""Check that sources and documents use the terms of CONTRIBUTING.md, and that C fits 100 columns.

Usage: vocabulary.py ROOT. Only words that are wrong in every context are listed here.
"""
import pathlib
import re
import sys

COLUMNS = 100
FOLDERS = ("src", "include", "proto/alluxd", "conf", "scripts", "docs", "examples")
# These files keep their old comments until the write path is replaced.
EXEMPT = ("src/fuse/write/", "src/worker/local/cache_handle_orphans.c", "src/master/access/turns.",
          "src/master/fs/fs_turns.")
REPLACEMENTS = {
    r"he|his|him|himself|somebody|whoever": "the caller, the writer, another client",
    r"mend|mends|mended": "repair, fix",
    r"anew": "again, retry, recreate",
    r"dormant": "compact entry",
    r"unsaved": "unpersisted, dirty",
    r"stands? still|stood still": "hangs",
}
# An underscore separates words, so identifiers are checked too.
PATTERNS = {re.compile(rf"(?<![a-z0-9])(?:{words})(?![a-z0-9])", re.IGNORECASE): better
            for words, better in REPLACEMENTS.items()}


def check_file(path, name):
    """Yield one message for each fault in the file."""
    for number, line in enumerate(path.read_text(errors="replace").splitlines(), 1):
        for pattern, better in PATTERNS.items():
            if found := pattern.search(line):
                yield f'{name}:{number}: "{found[0]}": write {better}'
        # A generated name can be too long for any line.
        if path.suffix in (".c", ".h") and len(line) > COLUMNS and " " in line.strip():
            yield f"{name}:{number}: longer than {COLUMNS} columns"


def main():
    root = pathlib.Path(sys.argv[1])
    paths = [root / "README.md", *(path for folder in FOLDERS for path in (root / folder).rglob("*"))]
    names = {path: str(path.relative_to(root)) for path in sorted(paths)
             if path.is_file() and path.suffix not in (".pyc", ".png")}
    faults = [fault for path, name in names.items() if not name.startswith(EXEMPT)
              for fault in check_file(path, name)]
    print("\n".join(faults) or f"{len(names)} files, 0 faults")
    return bool(faults)


if __name__ == "__main__":
    sys.exit(main())
