#!/usr/bin/env python3
"""Generate keys.h (one macro per property) and table.c (the table that conf.c reads).

Usage: gen_table.py properties.tsv no_effect.tsv keys.h table.c
A malformed row is reported with file:line and stops the build.
"""
import re
import sys

TYPES = {"string": "STRING", "class": "STRING", "list": "LIST", "bool": "BOOL", "int": "INT",
         "long": "LONG", "double": "DOUBLE", "bytes": "BYTES", "duration": "DURATION",
         "enum": "ENUM", "classes": "CLASS"}
SCOPES = {"master": "CONF_SCOPE_MASTER", "worker": "CONF_SCOPE_WORKER",
          "server": "CONF_SCOPE_MASTER | CONF_SCOPE_WORKER", "client": "CONF_SCOPE_CLIENT",
          "all": "CONF_SCOPE_MASTER | CONF_SCOPE_WORKER | CONF_SCOPE_CLIENT", "none": "0"}
FLAGS = {"hidden": "CONF_FLAG_HIDDEN", "deprecated": "CONF_FLAG_DEPRECATED",
         "credential": "CONF_FLAG_CREDENTIAL", "not-in-site-file": "CONF_FLAG_NOT_IN_SITE_FILE"}
NO_EFFECT = {"java": "only Alluxio's Java programs have %s", "client": "only Java clients have %s",
             "later": "%s is not built yet", "other": "%s", "unless": "unless %s"}
SUM = re.compile(r"(cores|memory)(?:\*(\d+))?(?:/(\d+))?$")


def c_text(text):
    return '"%s"' % text.replace("\\", "\\\\").replace('"', '\\"').replace("??", '?""?')


def macro(name):
    name = name.replace("%s", "X").replace("%d", "N")
    return "CONF_" + re.sub(r"[^A-Za-z0-9]", "_", name).upper()


def computed(text):
    """Return the C initializer for a default like max(4,cores*3), or None for a plain one."""
    low, high = 0, 2**63 - 1
    while True:
        bound = re.match(r"(min|max)\((\d+),(.+)\)$", text)
        if bound is None:
            break
        if bound.group(1) == "max":
            low = max(low, int(bound.group(2)))
        else:
            high = min(high, int(bound.group(2)))
        text = bound.group(3)
    found = SUM.match(text)
    if found is None:
        return None
    base = {"cores": "SUM_CORES", "memory": "SUM_MEMORY"}[found.group(1)]
    return "{%s, %s, %s, %d, %d}" % (base, found.group(2) or 1, found.group(3) or 1, low, high)


def read_fields(path, count, handle_row):
    for number, line in enumerate(open(path, encoding="utf-8"), 1):
        if line.startswith("#") or not line.strip():
            continue
        fields = line.rstrip("\n").split("\t")
        try:
            if len(fields) != count:
                raise ValueError("%d fields, expected %d" % (len(fields), count))
            handle_row(*fields)
        except (ValueError, KeyError, re.error) as error:
            sys.exit("%s:%d: %s" % (path, number, error))


def read_rows(properties, no_effect):
    rows = []

    def add(name, *fields):
        if rows and name <= rows[-1]["name"]:
            raise ValueError("name is out of order or duplicated")
        rows.append(row_of(name, *fields))

    def explain(names, kind, why):
        found = [row for row in rows if not row["no_effect"] and re.fullmatch(names, row["name"])]
        if not found:
            raise ValueError("matches no property that still lacks a reason")
        if kind == "unless" and re.split("[=> ]", why)[0] not in [row["name"] for row in rows]:
            raise ValueError("unknown property in condition: " + why)
        for row in found:
            row["no_effect"] = NO_EFFECT[kind] % why

    read_fields(properties, 9, add)
    read_fields(no_effect, 3, explain)
    return rows


def row_of(name, default, kind, scope, dynamic, level, aliases, flags, description):
    values = re.match(r"(enum|class)\(([^)]+)\)$", kind)
    classes = values is not None and values.group(1) == "class"
    if dynamic not in ("yes", "start", "no") or level not in ("enforce", "warn", "ignore"):
        raise ValueError("dynamic is yes, start or no; level is enforce, warn or ignore")
    if not description:
        raise ValueError("no description")
    return {
        "name": name, "macro": macro(name), "description": description, "no_effect": None,
        # The "unless" prefix marks a reason that depends on the value.
        "of_other_classes": "unless it is one of Alluxio's classes" + (
            ": %s is used" % default.split(".")[-1] if default != "-" else "") if classes else None,
        "sum": computed(default),
        "default": {"-": None, "(empty)": ""}.get(default, default),
        "type": TYPES["classes" if classes else "enum" if values else kind],
        "enum": values.group(2).split(",") if values else [],
        "scope": SCOPES[scope], "dynamic": dynamic.upper(), "level": level.upper(),
        "aliases": [] if aliases == "-" else aliases.split(","),
        "flags": " | ".join(FLAGS[flag] for flag in flags.split(",")) if flags != "-" else "0",
    }


def check_unique(rows):
    seen = {}
    for row in rows:
        for word in [row["macro"], row["name"]] + row["aliases"]:
            if word in seen:
                sys.exit("%s is claimed by %s and %s" % (word, seen[word], row["name"]))
            seen[word] = row["name"]


def text_list(words):
    return "(const char *const[]){%s}" % ", ".join([c_text(w) for w in words] + ["NULL"])


def write_keys(rows, out):
    out.write("/* Generated from properties.tsv: do not edit. */\n"
              "#ifndef ALX_CONF_KEYS_H\n#define ALX_CONF_KEYS_H\n\n")
    for row in rows:
        out.write("#define %s %s\n" % (row["macro"], c_text(row["name"])))
    out.write("\n#endif\n")


def write_table(rows, out):
    out.write('/* Generated from properties.tsv: do not edit. */\n'
              '#include "common/conf/conf_internal.h"\n\n'
              "const struct conf_property conf_table[] = {\n")
    for row in rows:
        out.write("    {.name = %s,\n     .default_text = %s,\n     .description = %s,\n"
                  "     .type = CONF_TYPE_%s, .level = CONF_LEVEL_%s, .scope = %s,\n"
                  "     .flags = %s, .dynamic = CONF_DYNAMIC_%s,\n" %
                  (c_text(row["name"]),
                   "NULL" if row["default"] is None else c_text(row["default"]),
                   c_text(row["description"]), row["type"], row["level"], row["scope"],
                   row["flags"], row["dynamic"]))
        if row["enum"]:
            out.write("     .enum_values = %s,\n" % text_list(row["enum"]))
        reason = row["of_other_classes"] or row["no_effect"]
        if reason:
            out.write("     .no_effect = %s,\n" % c_text(reason))
        if row["aliases"]:
            out.write("     .aliases = %s,\n" % text_list(row["aliases"]))
        out.write("    },\n")
    out.write("};\nconst size_t conf_table_count = sizeof(conf_table) / sizeof(conf_table[0]);\n\n"
              "const struct conf_sum conf_sums[] = {\n")
    for index, row in enumerate(rows):
        if row["sum"]:
            out.write("    [%d] = %s,\n" % (index, row["sum"]))
    out.write("    [%d] = {SUM_NONE, 0, 0, 0, 0},\n};\n" % len(rows))


def main():
    rows = read_rows(sys.argv[1], sys.argv[2])
    check_unique(rows)
    with open(sys.argv[3], "w", encoding="utf-8") as out:
        write_keys(rows, out)
    with open(sys.argv[4], "w", encoding="utf-8") as out:
        write_table(rows, out)


if __name__ == "__main__":
    main()
