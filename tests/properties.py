#!/usr/bin/env python3
"""Check the property table against the sources.

Each property must be read somewhere, or src/common/conf/no_effect.tsv must say why it has no
effect. A property with "dynamic: yes" must be read by code that runs after startup.

Usage: properties.py ROOT. Prints each violation, and fails if there is any."""
import pathlib
import re
import sys

ROOT = pathlib.Path(sys.argv[1])
CONF = ROOT / "src/common/conf"
sys.dont_write_bytecode = True
sys.path.insert(0, str(CONF))
import gen_table  # pylint: disable=wrong-import-position

MACRO = re.compile(r"\bCONF_\w+")
TEXT = re.compile(r'"(alluxio\.[\w.%]+)"')  # a name, a format string or a prefix
IN_SCRIPT = re.compile(r"\balluxio(?:\.\w+)+")
REFERENCE = re.compile(r"\$\{([^}]+)\}")
PLACE = re.compile(r"%[a-z]")
HEAD = re.compile(r"[a-z].*?\b(\w+)\(")  # a function definition, which starts in column 1
RUNS_ONCE = re.compile(r"(_new|_start|_init|_open|_parse)$|^(make|start|open|listen|serve|fill)_"
                       r"|^(main|serve|read_conf|read_settings|configure)$")
# These match RUNS_ONCE, but run for each request, file or job.
RUNS_AGAIN = {"branch_start", "job_new", "open_block", "open_on_disk", "remote_stream_open",
              "serve_init", "web_init"}


def property_references():
    """Return the macros and strings by which the sources refer to properties."""
    macros, texts = set(), set()
    for path in sorted((ROOT / "src").rglob("*.*")):
        if path == CONF / "environment.c":  # only forwards values
            continue
        if path.suffix in (".c", ".h"):
            source = path.read_text(encoding="utf-8")
            macros.update(MACRO.findall(source))
            texts.update(TEXT.findall(source))
        elif path.suffix == ".sh":
            texts.update(IN_SCRIPT.findall(path.read_text(encoding="utf-8")))
    return macros, texts


def pattern(name):
    return re.compile(".+".join(re.escape(part) for part in PLACE.split(name)))


def read_properties(rows):
    """Return the properties that the sources read, plus those that their defaults refer to."""
    macros, texts = property_references()
    formats = [pattern(text) for text in texts if PLACE.search(text)]
    prefixes = [text + "x" for text in texts if text.endswith(".")]
    found = set()
    for row in rows:
        name = row["name"]
        if (row["macro"] in macros or name in texts or any(one.fullmatch(name) for one in formats)
                or ("%" in name and any(pattern(name).fullmatch(text) for text in prefixes))):
            found.add(name)
    defaults = {row["name"]: REFERENCE.findall(row["default"] or "") for row in rows}
    pending = list(found)
    while pending:
        new = set(defaults.get(pending.pop(), ())) - found
        found |= new
        pending.extend(new)
    return found


def readers():
    """Return {macro: functions that use it}. "" stands for a table at file scope."""
    found = {}
    for path in sorted((ROOT / "src").rglob("*.c")):
        head = function = ""
        for line in path.read_text(encoding="utf-8").splitlines():
            head = HEAD.match(line).group(1) if HEAD.match(line) else head
            function = head if line.startswith("{") else "" if line.startswith("}") else function
            for macro in MACRO.findall(line):
                found.setdefault(macro, set()).add(function)
    return found


def wrongly_dynamic(rows, never):
    by_macro = readers()
    for row in rows:
        names = by_macro.get(row["macro"], set())
        if row["dynamic"] == "NO":
            continue
        # Java clients get the value from the masters
        if row["name"] in never and not row["no_effect"].startswith("only Java clients"):
            yield f"{row['name']} has no effect: set dynamic to no"
        elif "CREDENTIAL" in row["flags"]:
            yield f"{row['name']} is secret, so only masters would get it: set dynamic to no"
        elif row["dynamic"] == "YES" and names and all(
                RUNS_ONCE.search(name) and name not in RUNS_AGAIN for name in names):
            yield (f"{row['name']} is dynamic, but is only read by {', '.join(sorted(names))}: read it "
                   "where it is used, or set dynamic to start")


def main():
    rows = gen_table.read_rows(CONF / "properties.tsv", CONF / "no_effect.tsv")
    found = read_properties(rows)
    never = {row["name"] for row in rows if row["no_effect"] and not row["no_effect"].startswith("unless ")}
    wrong = [f"{row['name']} is read, and no_effect.tsv says: {row['no_effect']}" if row["name"] in never else
             f"{row['name']} is never read: say why in no_effect.tsv"
             for row in rows if (row["name"] in found) == (row["name"] in never)]
    wrong += wrongly_dynamic(rows, never)
    print("\n".join(wrong) or f"{len(found)} of {len(rows)} properties are read.")
    sys.exit(bool(wrong))


main()
