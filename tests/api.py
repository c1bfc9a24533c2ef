#!/usr/bin/env python3
"""Check the public C API: the headers, the exports of the shared library and the manual agree.

Usage: api.py ROOT LIBRARY VERSION, where VERSION is the version of the project.
"""
import ctypes
import pathlib
import re
import subprocess
import sys

LANGUAGES = (["cc", "-x", "c", "-std=c99"], ["c++", "-x", "c++", "-std=c++11"])
# The sizes in version 0.1 on 64-bit systems. docs/dev/client.md says how a struct may change.
FIXED = {"error": 520, "location": 72, "block": 40, "bytes": 16, "acl_entry": 24, "space": 16,
         "mount_option": 16, "job_failure": 16}
SIZED = {"status": 264, "list_options": 48, "mkdir_options": 40, "delete_options": 24,
         "attributes": 112, "acl_options": 32, "mount_options": 40, "mount_point": 80,
         "create_options": 80, "load_options": 72, "copy_options": 24, "job": 128}
COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
FUNCTION = re.compile(r"^(?!typedef)\w[\w *]*[ *\n](alx_\w+)\(", re.MULTILINE)


def compile_faults(root, source):
    """Yield the compiler's messages for each language in which `source` does not compile."""
    for command in LANGUAGES:
        done = subprocess.run([*command, "-pedantic", "-Wall", "-Wextra", "-Werror", "-fsyntax-only",
                               f"-I{root}/include", "-"],
                              input=source, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            yield f"{' '.join(command)}:\n{done.stderr}"


def layout_checks():
    """Return C declarations that compile only if the structs are compatible with version 0.1."""
    checks = {name: f"sizeof(struct alx_{name}) == {size}" for name, size in FIXED.items()}
    checks |= {name: f"sizeof(struct alx_{name}) >= {size} && offsetof(struct alx_{name}, size) == 0"
               for name, size in SIZED.items()}
    return "".join(f"typedef char layout_of_{name}[{check} ? 1 : -1];\n"
                   for name, check in checks.items())


def faults(root, library, version):
    headers = sorted((root / "include/alluxd").glob("*.h"))
    text = "".join(header.read_text() for header in headers)
    includes = [f"#include <alluxd/{header.name}>\n" for header in headers]
    for source in (*includes, "".join(includes) + layout_checks()):
        yield from compile_faults(root, source)
    for name in set(re.findall(r"^struct alx_(\w+) \{", text, re.MULTILINE)) - {*FIXED, *SIZED}:
        yield f"struct alx_{name} is not in the tables of tests/api.py"

    declared = set(FUNCTION.findall(COMMENT.sub("", text)))
    for found in FUNCTION.finditer(text):
        if not text[:found.start()].endswith("*/\n"):
            yield f"{found[1]}() has no comment"
    for name in set(re.findall(r"\b(alx_\w+)\(\)", text)) - declared:
        yield f"a public comment refers to {name}(), which is not public"
    symbols = subprocess.run(["nm", "-D", "--defined-only", library], capture_output=True,
                             text=True, check=True).stdout
    lists = {"the exports": re.findall(r" [^A] (\w+)", symbols),  # A: a version node
             "liballuxd.map": re.findall(r"(\w+);", (root / "src/client/liballuxd.map").read_text()),
             "docs/c-api.md": re.findall(r"`(alx_\w+)`", (root / "docs/c-api.md").read_text()
                                         .partition("## Find a function")[2])}
    for where, names in lists.items():
        for name in sorted(declared ^ set(names)):
            yield f"{name} is {'missing from' if name in declared else 'not declared, but in'} {where}"

    major, minor, patch = map(int, version.split("."))
    if ctypes.CDLL(library).alx_version() != 1000000 * major + 1000 * minor + patch:
        yield f"ALX_VERSION in alluxd.h is not the project's version, {version}"


def main():
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    found = list(faults(pathlib.Path(sys.argv[1]), sys.argv[2], sys.argv[3]))
    print("\n".join(found) or "0 faults")
    return bool(found)


if __name__ == "__main__":
    sys.exit(main())
