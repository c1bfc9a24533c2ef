#!/usr/bin/env python3
"""Count the results in JUnit files from ctest or pytest, and print "PASSED FAILED SKIPPED".

Usage: tally.py FILE [AGAIN]. AGAIN holds the results of rerunning the failed tests in isolation. A
test that passed there counts as passed and is reported as FLAKY; otherwise it is reported as FAIL.
Both reports go to standard error, with the test's output.

ctest treats a cmocka program as one test, so its test cases are counted from its output.

Usage: tally.py --failed FILE. Print the node ids of the failed pytest tests.

Usage: tally.py --slowest FOLDER. Print the slowest tests of all JUnit files in the folder.
"""
import re
import sys
import xml.etree.ElementTree as ElementTree
from pathlib import Path

CMOCKA_PASSED = re.compile(r"^\[  PASSED  \] (\d+) test\(s\)", re.MULTILINE)
CMOCKA_FAILED = re.compile(r"^\[  FAILED  \] (?:\w+: )?(\d+) test\(s\)", re.MULTILINE)
CMOCKA_SKIPPED = re.compile(r"^\[  SKIPPED \] (?:\w+: )?(\d+) test\(s\)", re.MULTILINE)
CMOCKA_FINE = re.compile(r"\[ (RUN     |      OK) \]")
REPORT = re.compile(r"ERROR: \w+Sanitizer|WARNING: ThreadSanitizer|: runtime error: ")
OUTPUT_LINES = 150
SLOWEST = 20


def numbers(pattern, text):
    return sum(int(number) for number in pattern.findall(text))


def name(case):
    """Return the test's name without xdist's "@group" suffix, which pytest does not accept."""
    return f"{case.get('classname', '')}: {re.sub(r'@[a-z]+$', '', case.get('name'))}"


def output_of(case):
    """Return the failure reasons and the output of a test."""
    reasons = [each.text or "" for each in case if each.tag in ("failure", "error")]
    return "\n".join(reasons + [case.findtext("system-out") or ""])


def report(verdict, case):
    lines = [line for line in output_of(case).strip().splitlines() if not CMOCKA_FINE.match(line)]
    print(verdict, name(case), file=sys.stderr)
    for line in lines[-OUTPUT_LINES:]:
        print(f"     {line}", file=sys.stderr)


def tally(case):
    """Return (passed, failed, skipped) for one test case."""
    output = case.findtext("system-out") or ""
    passed = numbers(CMOCKA_PASSED, output)
    failed = numbers(CMOCKA_FAILED, output)
    skipped = numbers(CMOCKA_SKIPPED, output)
    trouble = any(each.tag in ("failure", "error") for each in case)
    reported = REPORT.search(output)  # may come from a process whose exit code was not checked
    if trouble or reported or case.get("status") == "fail":
        return passed, max(failed, 1), skipped
    if case.find("skipped") is not None:
        return 0, 0, 1
    if passed + skipped > 0:
        return passed, failed, skipped
    return 1, 0, 0


def read(path):
    """Return the test cases of a file. An interrupted pytest adds one without a name."""
    return [case for case in ElementTree.parse(path).iter("testcase") if case.get("name")]


def cases(path):
    """Group test cases by name: pytest reports a test twice if its teardown also fails."""
    found = {}
    for case in read(path):
        found.setdefault(name(case), []).append(case)
    return found


def worst(group):
    """Return (counts, case) for the case in the group with the most failures."""
    return max(((tally(case), case) for case in group), key=lambda each: each[0][1])


def node_ids(path):
    for key, group in cases(path).items():
        if worst(group)[0][1] > 0:
            names, test = key.split(": ", 1)
            names = names.split(".")
            module = next(i for i, name in enumerate(names) if name.startswith("test_")) + 1
            yield "::".join(["/".join(names[:module]) + ".py", *names[module:], test])


def print_slowest(folder):
    """Print the wall time of the slowest tests, and their CPU time if conftest.py recorded it."""
    rows = []
    for path in Path(folder).glob("*.xml"):
        try:
            found = read(path)
        except ElementTree.ParseError:  # the stage was killed; it has counted as failed
            continue
        for case in found:
            cpu = case.find("properties/property[@name='cpu']")
            rows.append((float(case.get("time", 0)),
                         "" if cpu is None else f"({float(cpu.get('value')):.1f} s CPU)",
                         f"{path.stem}: {name(case).removeprefix(case.get('name') + ': ')}"))
    print(f"The {SLOWEST} slowest tests:")
    for seconds, cpu, test in sorted(rows, reverse=True)[:SLOWEST]:
        print(f"{seconds:6.1f} s {cpu:>13} {test.replace('tests.e2e.', '')}")


def main(first, again=None):
    if first == "--slowest":
        print_slowest(again)
        return
    if first == "--failed":
        print(*node_ids(again), sep="\n")
        return
    second = cases(again) if again is not None and Path(again).exists() else {}
    totals = [0, 0, 0]
    for key, group in cases(first).items():
        counts, case = worst(group)
        if counts[1] > 0:
            repeated = worst(second[key])[0] if key in second else counts
            report("FLAKY" if repeated[1] == 0 else "FAIL", case)
            counts = repeated
        totals = [total + count for total, count in zip(totals, counts)]
    print(*totals)


if __name__ == "__main__":
    main(*sys.argv[1:])
