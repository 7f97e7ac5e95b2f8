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
import unity_names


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

    def test_a_benchmark_without_a_parser_answers_help(self):
        done = subprocess.run([lint.ROOT / "run", "bench", "idle", "--help"], capture_output=True, text=True, timeout=30)
        self.assertEqual(done.returncode, 0)
        self.assertIn("./run bench idle [--seconds N]", done.stdout)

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

    def test_lint_finds_a_fault_in_one_file_of_a_unit_and_none_in_old_files(self):
        checks = (lint.ROOT / ".clang-tidy").read_text()
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name).resolve()
            (folder / ".clang-tidy").write_text(checks)
            old, first, second = folder / "old.cc", folder / "first.cc", folder / "second.cc"
            old.write_text("bool old(int a) { return a == a; }")
            first.write_text("int first();")
            target = lint.Target("unit", [old, first, second], [])
            with mock.patch.multiple(lint, ROOT=folder, CACHE=folder / "cache", targets=lambda _: [target]), mock.patch("sys.stdout"):
                for operand, clean in (("a", False), ("a", False), ("1", True), ("a", False)):
                    second.write_text(f"bool second(int a) {{ return a == {operand}; }}")
                    self.assertEqual([lint.passes(job, folder) for job in lint.tidy_jobs([first, second], folder)], [clean])

    def test_a_file_local_overload_is_a_clash(self):
        local = "namespace {\nint twice(long a) {\n}\n}  // namespace\n"
        texts = {"a.cc": local, "b.cc": local.replace("long", "int"), "c.h": "int twice(int a);\n", "e.cc": '#include "c.h"\n',
                 "c.cc": '#include "c.h"\nint four = twice(2L);\n', "d.cc": f"namespace d {{\n{local}}}  // namespace d\n"}
        with tempfile.TemporaryDirectory() as folder:
            for name, text in texts.items():
                Path(folder, name).write_text(text)
            for other, names in (("b.cc", {"twice"}), ("c.cc", {"twice"}), ("d.cc", set()), ("e.cc", {"twice"})):
                self.assertEqual({clash[0] for clash in unity_names.clashes([Path(folder, "a.cc"), Path(folder, other)])}, names)

    def test_an_edited_file_is_compiled_apart_from_its_unit(self):
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            (folder / "main.cc").write_text('#include "value.h"\nint part(); int main() { return kValue + part(); }')
            (folder / "x-unity0.cpp").write_text(f"#include<{folder}/main.cc>\n#include<{folder}/part.cc>\n")
            (folder / "build.ninja").write_text(
                f"rule cxx\n command = '{lint.ROOT}/packaging/compile_unit.py' c++ -MD -MQ $out -MF $out.d -o $out -c $in\n"
                " deps = gcc\n depfile = $out.d\nbuild x.o: cxx x-unity0.cpp\n")

            def result_with(file, text):
                (folder / file).write_text(text)
                return subprocess.run("ninja && c++ x.o && ./a.out", shell=True, cwd=folder, capture_output=True).returncode

            (folder / "value.h").write_text("const int kValue = 10;")
            self.assertEqual(result_with("part.cc", "int part() { return __INCLUDE_LEVEL__; }"), 11)
            self.assertEqual(result_with("part.cc", "int part() { return __INCLUDE_LEVEL__ + 5; }"), 15)
            self.assertIn(b"no work", subprocess.check_output("ninja", cwd=folder))
            self.assertEqual(result_with("value.h", "const int kValue = 20;"), 25)
            self.assertEqual(result_with("part.cc", "broken"), 1)
            self.assertEqual(result_with("part.cc", "int part() { return 7; }"), 27)


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{result.testsRun - failed} passed, {failed} failed")
    sys.exit(failed > 0)
