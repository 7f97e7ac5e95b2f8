#!/usr/bin/env python3
"""Runs every test program of a build directory, and adds up their cases.

One runs on each core, with those of the suite `waiting` beside them. Those with `is_parallel: false` run alone.
A case that prints `SKIPPED: reason` counts as skipped.

    tests/units.py BUILD_DIR [--patience FACTOR] [--only NAME,...] [--but NAME,...] [--quick] [--resume]

--quick gives the random tests fewer seeds. --resume leaves out the programs that have passed as they are now.
"""

import concurrent.futures
import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import passes

DOCTEST = re.compile(r"\[doctest\] test cases:\s*(\d+) \|\s*(\d+) passed \|\s*(\d+) failed")
# What a compiled test may read besides its programs. A script may read the sources too.
DATA = (":!*.cc", ":!*.h", ":!tests/lab/*.py")
MOST_WAITING = 4
FEWER_SEEDS = {"engine": {"KITH_SEEDS": "200"}, "copier": {"KITH_SEEDS": "5"}}
SHOWN = 6000  # characters of each end of what a failed program printed


def both_ends(output):
    """The first failure is often the cause of the rest; a crash comes last."""
    left_out = len(output) - 2 * SHOWN
    return output if left_out <= 0 else f"{output[:SHOWN]}\n[{left_out} characters left out]\n{output[-SHOWN:]}"


def run(test, patience):
    begun = time.monotonic()
    env = os.environ | (test["env"] if isinstance(test["env"], dict) else {})
    try:
        done = subprocess.run(test["cmd"], cwd=test["workdir"] or None, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=max(test["timeout"], 60) * patience, text=True, errors="replace")
        status, output = done.returncode, done.stdout
    except subprocess.TimeoutExpired as late:
        status, output = "time is up", (late.stdout or b"").decode(errors="replace")
    counts = DOCTEST.search(output)
    passed, failed = (int(counts[2]), int(counts[3])) if counts else (int(status == 0), int(status != 0))
    if status != 0 and failed == 0:
        failed = 1
    skips = re.findall(r"^SKIPPED: (.*)", output, re.MULTILINE)
    if passed + failed == 0:
        status, failed = "it ran no case", 1
    return test["name"], status, max(0, passed - len(skips)), failed, skips, time.monotonic() - begun, output


def results(tests, patience, run=run):
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as cores, concurrent.futures.ThreadPoolExecutor(MOST_WAITING) as beside:
        begun = [(beside if "kith:waiting" in test.get("suite", ()) else cores).submit(run, test, patience)
                 for test in tests if test["is_parallel"]]
        yield from (one.result() for one in concurrent.futures.as_completed(begun))
    yield from (run(test, patience) for test in tests if not test["is_parallel"])


def pass_of(test, files):
    """`files`: those of each target of the build, by its id."""
    programs = [test["cmd"][0], *(name for target in test["depends"] for name in files[target])]
    seeds = {name: value for name, value in os.environ.items() if name.startswith("KITH_") and name != "KITH_JOBS"}
    data = passes.of_tree() if any(word.endswith(".py") for word in test["cmd"]) else passes.of_tree(*DATA)
    return passes.Pass("units", test["name"], test["cmd"], test["env"], seeds, data, sorted(passes.of_file(Path(name)) for name in programs))


def run_and_note(test, patience):
    test["pass"].forget()
    result = _, _, passed, failed, skips, *_ = run(test, patience)
    if not failed and not skips:
        test["pass"].note(passed)
    return result


def introspect(build, what):
    return json.loads(subprocess.run(["meson", "introspect", build, what], check=True, capture_output=True).stdout)


def option(argv, name, fallback=""):
    return argv[argv.index(name) + 1] if name in argv else fallback


def main(argv):
    build = argv[0]
    patience = float(option(argv, "--patience", 1.0))
    only, but = (list(filter(None, option(argv, name).split(","))) for name in ("--only", "--but"))
    tests = introspect(build, "--tests")
    unknown = {*only, *but} - {test["name"] for test in tests}
    assert not unknown, f"no such tests: {unknown}"
    tests = [test for test in tests if (not only or test["name"] in only) and test["name"] not in but]
    tests.sort(key=lambda test: -test["priority"])
    files = {target["id"]: target["filename"] for target in introspect(build, "--targets")}
    for test in tests:
        if "--quick" in argv and test["name"] in FEWER_SEEDS:
            test["env"] = (test["env"] or {}) | FEWER_SEEDS[test["name"]]
        test["pass"] = pass_of(test, files)
    total_passed = total_failed = total_skipped = 0
    if "--resume" in argv and (total_passed := sum(test["pass"].count() for test in tests)):
        print(f"{total_passed} passed in an earlier run")
        tests = [test for test in tests if not test["pass"].count()]
    failures = []
    for name, status, passed, failed, skips, seconds, output in results(tests, patience, run_and_note):
        print(f"{name:20} {passed:5} passed {failed:3} failed {seconds:7.1f} s", flush=True)
        for reason in skips:
            print(f"skipped {name}: {reason}")
        if failed:
            failures.append(f"--- {name}\n{both_ends(output)}\n--- {name} ended: {status}")
        total_passed += passed
        total_failed += failed
        total_skipped += len(skips)
    print(*failures, f"{total_passed} passed, {total_failed} failed, {total_skipped} skipped", sep="\n")
    return 1 if total_failed or not total_passed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
