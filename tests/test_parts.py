#!/usr/bin/env python3
"""The parts of the full tier hold every test, a change selects its areas, and an interrupted run goes on."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import passes
import units

ROOT = passes.ROOT
sys.path.append(str(ROOT / "tests" / "lab"))

import areas  # noqa: E402
import runner  # noqa: E402
import selections  # noqa: E402
from downloads import Unavailable, conda_program  # noqa: E402
from polling import wait_for  # noqa: E402

WORKFLOW = ROOT / ".github/workflows/tests.yml"


def run_test(*words):
    return subprocess.run([ROOT / "run", "test", *words], capture_output=True, text=True, timeout=60)


def parts():
    return list(dict.fromkeys(line.split()[0] for line in run_test("--list").stdout.splitlines()))


def files(*patterns):
    return [ROOT / name for name in passes.git("ls-files", "--cached", "--others", "--exclude-standard", *patterns).splitlines()]


class Parts(unittest.TestCase):
    def test_every_lab_test_is_in_a_part_that_the_full_tier_runs(self):
        cases, listed = runner.find(), run_test("--list").stdout
        self.assertEqual({areas.part_of(one) for one in cases}, set(re.findall(r"lab: real Docker hosts, (\w+)", listed)))
        self.assertEqual({runner.file_of(one) for one in cases}, set(files("tests/lab/test_*.py", "tests/lab/*/test_*.py")))
        self.assertEqual(len({one.full_name for one in cases}), len(cases))

    def test_every_other_test_file_is_named_by_a_suite_or_by_the_build(self):
        tiers = (ROOT / "tests/tiers.sh").read_text()
        for path in files("tests/test_*.py", "tests/*/test_*.py", "tests/*_test.cc", "tests/*_fuzz.cc", ":!tests/lab"):
            short = re.sub(r"^test_(\w+)\.py$|^(\w+)_fuzz\.cc$", r"\1\2", path.name)  # some are listed in a loop
            build = (path.parent / "meson.build").read_text()
            self.assertTrue(str(path.relative_to(ROOT)) in tiers or f"'{path.name}'" in build or f"'{short}'" in build, path)

    def test_the_quick_tier_has_every_area_and_builds_no_release(self):
        quick = runner.matching(runner.find(), selections.QUICK)
        self.assertEqual({one.area for one in quick}, set(areas.AREAS))
        self.assertFalse([one.full_name for one in quick if one.long or set(one.needs) & set(areas.release.BUILDERS)])

    def test_no_module_imports_a_test(self):
        importing = re.compile(r"^\s*(from|import) (\w+\.|\w+ import )?test_", re.MULTILINE)
        self.assertEqual([path for path in files("tests/lab/*.py", "bench/*.py") if importing.search(path.read_text())], [])

    def test_an_unknown_part_lists_the_parts(self):
        for words in (["netwrk"], ["units simulator"], [""], []):
            done = run_test("--full", "--part", *words)
            self.assertEqual(done.returncode, 1)
            self.assertIn(f"no part '{''.join(words)}'; the parts are: {' '.join(parts())}\n", done.stderr)

    def test_the_workflow_runs_every_part_and_calls_only_run(self):
        text = WORKFLOW.read_text()
        self.assertEqual(re.findall(r"\w+", re.search(r"part: \[(.+?)\]", text, re.DOTALL)[1]), parts())
        self.assertEqual({*re.findall(r"run: (\S+)", text)}, {"./run"})

    def test_actionlint_accepts_the_workflow(self):
        try:
            actionlint = shutil.which("actionlint") or conda_program("actionlint", "actionlint")
        except Unavailable as reason:
            self.skipTest(str(reason))
        done = subprocess.run([actionlint, WORKFLOW], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class Changes(unittest.TestCase):
    def test_a_path_selects_its_areas(self):
        for path, touched in (("src/overlay/dns/zone.cc", ["network"]), ("src/engine/guard/guard.cc", ["protected_host", "storage"]),
                              ("tests/lab/snapshots/test_restore.py", ["snapshots"]), ("tests/lab/browser.py", ["operating"]),
                              ("docs/getting-started.md", ["operating"]), ("README.md", []), ("src/engine/README.md", []),
                              ("tests/api/server_test.cc", [])):
            self.assertEqual(areas.touched_by([path]), touched, path)

    def test_code_that_no_area_owns_selects_all(self):
        for path in ("src/base/bytes.h", "src/new_folder/file.cc", "tests/lab/host.py", "tests/lab/host_init.py", "meson.build"):
            self.assertEqual(areas.touched_by([path]), list(areas.AREAS), path)

    def test_the_map_names_every_area_and_only_paths_that_exist(self):
        self.assertEqual(sorted(areas.TOUCHED_BY), list(areas.AREAS))
        self.assertEqual([path for paths in areas.TOUCHED_BY.values() for path in paths.split() if not (ROOT / path).exists()], [])

    def test_an_unknown_commit_is_refused(self):
        done = run_test("--changed", "no-such-commit")
        self.assertEqual(done.returncode, 1)
        self.assertIn("'no-such-commit' is no commit", done.stderr)


# A tier of three suites in place of the real ones. Each notes its start, and then does what its file says.
SMALL_TIER = """
set -euo pipefail
logs=$FOLDER/logs
eval "$(sed -n -E '/^(say|die|show_end)\\(\\)/p; /^step\\(\\)/,/^}/p' run)"
source tests/tiers.sh
setup() { :; }; install() { :; }; nothing_left_behind() { :; }; sanitizer_packages=() browser_packages=()
attempt() { echo "$1" >>"$FOLDER/started"; sh "$FOLDER/$1"; }
part() { case $1 in units | simulator | chaos) needs '' "$FOLDER/$1"; noted suite "$1" attempt "$1" ;; esac; }
run_tests "$@"
"""


class Resuming(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, FOLDER=str(self.folder), KITH_PASSES=str(self.folder / "passes")))
        self.tree = self.folder / "tree"  # the real one may be edited meanwhile
        for name in ("run", "tests/tiers.sh", "tests/passes.py"):
            (self.tree / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, self.tree / name)
        subprocess.run(["git", "init", "-q", self.tree], check=True)
        self.write(units="true", simulator="true", chaos="true", started="")

    def write(self, **texts):
        for name, text in texts.items():
            (self.folder / name).write_text(text)

    def started(self):
        return (self.folder / "started").read_text().split()

    def begin(self, *words):
        self.write(started="")
        return subprocess.Popen(["bash", "-c", SMALL_TIER, "run", *words], cwd=self.tree, stdout=subprocess.PIPE, text=True,
                                start_new_session=True)

    def tier(self, *words):
        with self.begin(*words) as process:
            return process.stdout.read()

    def test_a_killed_tier_goes_on_and_a_change_runs_its_suites_again(self):
        self.write(simulator='while [ -e "$FOLDER/hold" ]; do sleep 0.05; done', hold="")
        with self.begin("--full") as process:
            wait_for(lambda: "simulator" in self.started(), 60)
            os.killpg(process.pid, signal.SIGKILL)
        (self.folder / "hold").unlink()
        said = self.tier("--full", "--resume")
        self.assertEqual(self.started(), ["simulator", "chaos"])
        self.assertTrue(said.endswith("Every part of the full tier has passed.\n1 passed in an earlier run\n3 passed, 0 failed\n"), said)
        self.write(chaos="true # another program")
        self.tier("--full", "--resume")
        self.assertEqual(self.started(), ["chaos"])
        (self.tree / "tests/another_test.py").touch()
        self.tier("--full", "--resume")
        self.assertEqual(self.started(), ["units", "simulator", "chaos"])

    def test_a_failure_ends_an_earlier_pass(self):
        self.write(units='test ! -e "$FOLDER/broken"')
        self.tier("--part", "units")
        self.write(broken="")
        for words in ((), ("--resume",)):
            self.assertTrue(self.tier("--part", "units", *words).endswith("0 passed, 1 failed\n"))

    def test_a_run_that_left_out_or_skipped_something_says_so(self):
        self.write(chaos="echo 2 passed, 0 failed, 1 skipped")
        for words, sentence in ((("--part", "units"), "Parts that did not run: simulator sanitizers"),
                                (("--only", "units"), "only the suites with 'units'"), (("--full",), "Skipped tests have not passed"),
                                (("--full", "--resume"), "Skipped tests have not passed")):
            said = self.tier(*words)
            self.assertIn(sentence, said)
            self.assertNotIn("Every part", said)

    def test_a_unit_program_runs_again_only_if_it_has_changed_or_not_passed(self):
        def run(*words):
            self.write(started="")
            with mock.patch.multiple(units, introspect=lambda _, what: json.loads(described)[what]), mock.patch("sys.stdout"):
                return units.main(["build", *words]), sorted(self.started())

        def program(name, text):
            self.write(**{name: f'#!/bin/sh\necho {name} >>"$FOLDER/started"; {text}'})
            (self.folder / name).chmod(0o755)
            return {"name": name, "cmd": [str(self.folder / name)], "env": {}, "workdir": None, "timeout": 60, "is_parallel": True,
                    "priority": 0, "depends": []}

        tests = [program("good", "true"), program("bad", "false"), program("skips", "echo SKIPPED: why")]
        described = json.dumps({"--tests": tests, "--targets": []})
        self.assertEqual(run(), (1, ["bad", "good", "skips"]))
        self.assertEqual(run("--resume"), (1, ["bad", "skips"]))
        program("good", "true # changed")
        passes.of_file.cache_clear()
        self.assertEqual(run("--resume"), (1, ["bad", "good", "skips"]))


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    for test, reason in result.skipped:
        print(f"skipped {test}: {reason}")
    print(f"{result.testsRun - failed - len(result.skipped)} passed, {failed} failed, {len(result.skipped)} skipped")
    sys.exit(failed > 0)
