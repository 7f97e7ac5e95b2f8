#!/usr/bin/env python3
"""The record of passed tests in build/passes, from which `./run test --resume` goes on.

A pass is a file that is named by a hash of the test's name and inputs, and holds its counts. As a program, this prints the path of
the pass of a suite that depends on the whole tree: `tests/passes.py NAME [PROGRAM]`.
"""

import functools
import hashlib
import os
import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
COMMIT_BYTES = 32  # src/agent/commit.cc.in


def digest(*inputs: object) -> str:
    return hashlib.sha256(repr(inputs).encode()).hexdigest()


def git(*arguments: str) -> str:
    """Also as root in a user's clone."""
    return subprocess.run(["git", "-c", f"safe.directory={ROOT}", "-C", ROOT, *arguments], check=True, stdout=subprocess.PIPE,
                          text=True).stdout


@functools.cache
def of_file(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


@functools.cache
def of_tree(*pathspecs: str) -> str:
    """Of the files that git does not ignore, committed or not."""
    names = sorted(set(git("ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *pathspecs).split("\0")))
    return digest([(name, os.access(ROOT / name, os.X_OK), of_file(ROOT / name)) for name in names if (ROOT / name).is_file()])


def of_kith(binary: Path) -> str:
    """Without the commit's name and the build ID, which change with every commit, also with one that only fixes another test."""
    data = binary.read_bytes()
    version = subprocess.run([binary, "version"], stdin=subprocess.DEVNULL, capture_output=True).stdout
    if commit := re.search(rb"\(commit (\S+)\)", version):
        data = data.replace(commit[1].ljust(COMMIT_BYTES, b"\0"), b"")
    return hashlib.sha256(re.sub(rb"(?s)\x14\0\0\0\x03\0\0\0GNU\0.{20}", b"", data, count=1)).hexdigest()


class Pass:
    def __init__(self, kind: str, *inputs: object) -> None:
        """`kind` is a folder of its own, because the lab's belongs to root."""
        self.path = Path(os.environ.get("KITH_PASSES") or ROOT / "build" / "passes", kind, digest(*inputs))

    def count(self) -> int:
        """Of the cases that passed with these inputs, or 0."""
        return int(self.path.read_text()) if self.path.exists() else 0

    def forget(self) -> None:
        """Before each attempt, so that neither a failure nor an interruption leaves an older pass in force."""
        self.path.unlink(missing_ok=True)

    def note(self, count: int = 1) -> None:
        self.path.parent.mkdir(parents=True, exist_ok=True)
        draft = self.path.with_suffix(f".{os.getpid()}")
        draft.write_text(f"{count}\n")
        draft.replace(self.path)


if __name__ == "__main__":
    chosen = [os.environ.get(name) for name in ("KITH_LAB_ENGINE", "KITH_LAB_ENGINE_DIR", "KITH_LAB_CLIENT")]
    print(Pass("suites", sys.argv[1], of_tree(), chosen, [of_file(Path(name)) for name in sys.argv[2:]]).path)
