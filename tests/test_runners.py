#!/usr/bin/env python3
"""The test runners report failures and skips, and refuse a selection of nothing."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import lint
import units


def program(script, parallel=True):
    return {"name": "x", "cmd": ["sh", "-c", script], "env": {}, "workdir": None, "timeout": 60, "is_parallel": parallel}


def counts(script):
    return units.run(program(script), 1)[2:5]


class Runners(unittest.TestCase):
    def test_a_misspelled_suite_is_an_error(self):
        done = subprocess.run([lint.ROOT / "run", "test", "--only", "typo"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1)
        self.assertIn("no suite has 'typo'", done.stderr)
        self.assertIn("unit tests", done.stderr)

    def test_a_skipped_case_is_not_a_pass(self):
        self.assertEqual(counts("echo 'SKIPPED: why'; echo '[doctest] test cases: 3 | 3 passed | 0 failed'"), (2, 0, ["why"]))

    def test_a_program_that_runs_no_case_fails(self):
        self.assertEqual(counts("echo '[doctest] test cases: 0 | 0 passed | 0 failed'"), (0, 1, []))

    def test_a_serial_program_runs_alone(self):
        with tempfile.TemporaryDirectory() as folder:
            exclusive = f"flock -n {folder} sleep 0.2"
            results = units.results([program(exclusive, False), program(exclusive), program(exclusive, False)], 1)
            self.assertEqual([result[1] for result in results], [0, 0, 0])

    def test_lint_takes_added_files_but_not_moved_ones(self):
        with tempfile.TemporaryDirectory() as folder, mock.patch.multiple(lint, ROOT=Path(folder), BASE="base"):
            script = """commit() { git add -A; git -c user.name=test -c user.email=test@localhost commit -qm change; }
                git init -q; seq 50 > a; commit; git tag base; git mv a moved; commit
                echo other > moved; echo new > added; commit; touch untracked"""
            subprocess.run(["sh", "-ec", script], cwd=folder, check=True, capture_output=True)
            self.assertEqual([path.name for path in lint.new_files()], ["added", "untracked"])


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(failed > 0)
