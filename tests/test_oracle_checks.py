#!/usr/bin/env python3
"""The file oracle's replay agrees with a real file system after every call, and its comparison finds each planted difference."""

import os
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "lab"))

from random_runs.oracle_model import History, read_tree  # noqa: E402
from random_runs.oracle_workload import TOPS, Workload  # noqa: E402
from random_runs.oracle_writer import Writer  # noqa: E402

OLD = 10**18


class Oracle(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(dir="/var/tmp")  # a tmpfs may have no extended attributes
        self.addCleanup(folder.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        self.addCleanup(os.umask, os.umask(0))
        os.chdir(folder.name)
        self.tops = {top: Path(top) for top in TOPS}
        for top in TOPS:
            os.mkdir(top)
        self.history, self.writer = History(read_tree(self.tops)), Writer()

    def make(self, *calls):
        for call in calls:
            self.history.replay(call)
            getattr(self.writer, call[0])(*call[1:])

    def judge(self, earliest=0, known=None):
        return self.history.judge(read_tree(self.tops, known).state(), "the tree", earliest)

    def furnish(self):
        self.make(("open", 1, "folder/a"), ("write", 1, 0, 50_000, 7), ("close", 1), ("utime", "folder/a", OLD),
                  ("link", "folder/a", "folder/b"), ("symlink", "a", "volume/link"), ("mkdir", "volume/empty"),
                  ("open", 2, "volume/c"), ("write", 2, 0, 10, 8), ("close", 2), ("setxattr", "volume/c", "user.x", "1"))
        self.assertEqual(self.judge(), self.history.last)

    def test_the_replay_has_the_real_state_after_every_call(self):
        workload, verbs, known = Workload(self.history, int(os.environ.get("KITH_SEED", 1))), set(), {}
        for step in range(400):
            earliest = self.history.last
            for verb, *arguments in workload.replayed(workload.import_files("volume", 3)) if step == 50 else workload.next_step():
                getattr(self.writer, verb)(*arguments)
                verbs.add(verb)
                earliest += 1
                if verb == "store":
                    known.clear()  # a store to a dirty page moves no ctime
                self.assertEqual(self.judge(earliest, known), earliest)
        self.assertEqual(verbs, {name for name in vars(Writer) if not name.startswith("_")})

    def test_a_seed_fixes_the_calls(self):
        def calls(seed):
            workload = Workload(History(read_tree(self.tops)), seed)
            return [workload.next_step() for _ in range(100)]

        self.assertEqual(calls(5), calls(5))
        self.assertNotEqual(calls(5), calls(6))

    def test_each_planted_difference_is_named(self):
        def flip():
            with open("folder/a", "r+b") as file:
                file.seek(20_000)
                byte = file.read(1)[0]
                os.pwrite(file.fileno(), bytes([byte ^ 1]), 20_000)
            os.utime("folder/a", ns=(OLD, OLD))

        planted = {r"folder/a: 1 blocks .* first \[1\]": flip,
                   "folder/b: first_name": lambda: os.system("cp -a folder/a folder/new && mv folder/new folder/b"),
                   "folder/a: mtime": lambda: os.utime("folder/a", ns=(OLD, OLD + 1)),
                   "folder/a: mode": lambda: os.chmod("folder/a", 0o600),
                   "folder/a: owner": lambda: os.chown("folder/a", 0, 1),
                   "volume/c: size": lambda: os.truncate("volume/c", 11),
                   "volume/c: xattrs": lambda: os.setxattr("volume/c", "user.x", b"2"),
                   "volume/link: 1 blocks": lambda: os.system("ln -sfn b volume/link"),
                   "volume/empty: is missing": lambda: os.rmdir("volume/empty"),
                   "volume/more: should not exist": Path("volume/more").touch}
        for said, plant in planted.items():
            with self.subTest(said):
                self.setUp()
                self.furnish()
                plant()
                self.assertRaisesRegex(AssertionError, said, self.judge)

    def test_files_of_two_instants_are_no_state(self):
        self.furnish()
        self.history.replay(("chmod", "folder/a", 0o600))
        self.make(("chmod", "volume/c", 0o600))
        self.assertRaisesRegex(AssertionError, "no state of the workload", self.judge)

    def test_a_state_that_is_too_old_fails(self):
        self.furnish()
        self.history.replay(("unlink", "volume/c"))
        self.assertRaisesRegex(AssertionError, "must not be older", self.judge, self.history.last)


if __name__ == "__main__":
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"{max(0, result.testsRun - failed)} passed, {failed} failed")
    sys.exit(failed > 0)
