#!/usr/bin/env python3
"""Lints the files that were added after release 0.1.0. A moved file is not new.

    tests/lint.py BUILD_DIR [--only flake8|mypy|shellcheck|clang-tidy]

A clean clang-tidy result is cached until the file, a project header that it includes, its flags or the checks change.
"""

import argparse
import concurrent.futures
import functools
import hashlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
BASE = "5d57d9a"
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kith-lint"
TIDY = "clang-tidy-22"


class Job(NamedTuple):
    name: str
    command: list[str]
    passed_markers: tuple[Path, ...] = ()  # one for each file


class Target(NamedTuple):
    name: str
    sources: list[Path]
    flags: list[str]


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def new_files() -> list[Path]:
    old = set(output("git", "ls-tree", "-r", "--name-only", BASE).splitlines())
    renames = ("-M", "--diff-filter=R", "--name-status")
    # Commit by commit, so that a file stays old however much it is edited after its move.
    moves = output("git", "log", "--reverse", "--format=", *renames, f"{BASE}..") + output("git", "diff", *renames, "HEAD")
    for before, after in re.findall(r"^R\d+\t(.+)\t(.+)$", moves, re.MULTILINE):
        if before in old:
            old.add(after)
    present = output("git", "ls-files", "--cached", "--others", "--exclude-standard").splitlines()
    return [ROOT / name for name in sorted(set(present) - old) if (ROOT / name).is_file()]


def scripts(files: list[Path], suffix: str, interpreter: bytes) -> list[str]:
    return [str(path) for path in files if path.suffix == suffix or re.match(rb"#!.*\b" + interpreter + rb"\b", path.read_bytes())]


@functools.cache
def with_includes(path: Path) -> frozenset[Path]:
    found = {path}
    for name in re.findall(r'^#include "(.+)"', path.read_text(), re.MULTILINE):
        for folder in (path.parent, ROOT / "src", ROOT / "tests"):
            if (folder / name).is_file():
                found |= with_includes((folder / name).resolve())
    return frozenset(found)


def targets(build: Path) -> Iterator[Target]:
    for target in json.loads((build / "meson-info/intro-targets.json").read_text()):
        for part in target["target_sources"]:
            if part.get("language") == "cpp":
                # The build's other flags are g++'s own.
                flags = [flag for flag in part["parameters"] if flag.startswith(("-D", "-I", "-isystem"))]
                units = [Path(name).read_text() for name in part["generated_sources"] if re.search(r"-unity\d+\.cpp$", name)]
                paths = [Path(name).resolve() for name in part["sources"] + re.findall(r"#include ?<(.+)>", "".join(units))]
                sources = [path for path in paths if not path.is_relative_to(build.resolve())]
                assert sources, f"meson names no source of {target['name']}"
                yield Target(target["name"], sources, flags)


def tidy_groups(files: list[Path], build: Path) -> Iterator[Target]:
    """Each new source once, and each new header that none of them includes, grouped so that they can share a translation unit."""
    left = {path for path in files if path.suffix == ".cc"}
    left |= {path for path in files if path.suffix == ".h"} - {header for source in left for header in with_includes(source)}
    for target in targets(build):
        taken = [path for path in target.sources if path in left]
        if taken:
            taken += sorted((left - set(taken)) & {header for source in target.sources for header in with_includes(source)})
            left -= set(taken)
            yield target._replace(sources=taken)
    for path in sorted(left):
        yield Target("-".join(path.relative_to(ROOT).parts), [path], [])


def tidy_jobs(files: list[Path], build: Path) -> Iterator[Job]:
    """Most of clang-tidy's time goes into library headers, so it reads the unchecked files of a target as one unit."""
    setup = output(TIDY, "--version") + (ROOT / ".clang-tidy").read_text()
    (build / "lint").mkdir(exist_ok=True)
    for group in sorted(tidy_groups(files, build), key=lambda one: -len(one.sources)):
        flags = ["-xc++", "-std=c++20", "-w", "-DMSGPACK_NO_BOOST", f"-I{ROOT}/src", *group.flags]
        markers = {}
        for path in group.sources:
            inputs = [setup, " ".join(flags).replace(str(ROOT), ""), *(one.read_text() for one in sorted(with_includes(path)))]
            markers[path] = CACHE / hashlib.sha256("\0".join(inputs).encode()).hexdigest()
        unchecked = [path for path in group.sources if not markers[path].exists()]
        unit = build / "lint" / f"{group.name}.cc"
        unit.write_text("".join(f'#include "{path}"\n' for path in unchecked))
        new = {one for path in unchecked for one in with_includes(path)} & set(files)
        shown = "|".join(sorted(f"/{one.name}$" for one in new))
        command = [TIDY, "--quiet", f"--config-file={ROOT}/.clang-tidy", f"--header-filter={shown}", str(unit), "--", *flags]
        yield Job(f"clang-tidy {group.name}", command, tuple(markers.values()))


def jobs(build: Path) -> Iterator[Job]:
    files = new_files()
    python = scripts(files, ".py", b"python3")
    if python:
        yield Job("flake8", ["flake8", "--max-line-length=140", *python])
    typed = [Path(name) for name in python if not Path(name).name.startswith("test_")]
    # One run a folder: the folders are not packages, and share module names.
    for folder in sorted({path.parent for path in typed}):
        yield Job(f"mypy {folder.relative_to(ROOT)}",
                  ["env", f"MYPYPATH={ROOT}/tests/lab", "mypy", "--disallow-untyped-defs", "--follow-imports=silent",
                   "--ignore-missing-imports", "--scripts-are-modules", f"--cache-dir=mypy-cache/{folder.name}",
                   *(str(path) for path in typed if path.parent == folder)])
    if shell := scripts(files, ".sh", b"(ba)?sh"):
        yield Job("shellcheck", ["shellcheck", *shell])
    yield from tidy_jobs(files, build)


def passes(job: Job, build: Path) -> bool:
    if job.passed_markers and all(marker.exists() for marker in job.passed_markers):
        return True
    done = subprocess.run(job.command, cwd=build, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    if done.returncode:
        print(f"--- {job.name}\n{done.stdout}", flush=True)
    else:
        CACHE.mkdir(parents=True, exist_ok=True)
        for marker in job.passed_markers:
            marker.touch()
    return done.returncode == 0


def main() -> int:
    parser = argparse.ArgumentParser(description="Lints the files that were added after release 0.1.0.")
    parser.add_argument("build", type=lambda name: Path(name).resolve())
    parser.add_argument("--only", choices=("flake8", "mypy", "shellcheck", "clang-tidy"))
    asked = parser.parse_args()
    if subprocess.run(["git", "cat-file", "-e", BASE], cwd=ROOT).returncode:
        sys.exit(f"commit {BASE} is needed to tell which files are new; run `git fetch --unshallow`")
    chosen = [job for job in jobs(asked.build) if job.name.startswith(asked.only or "")]
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda job: passes(job, asked.build), chosen))
    passed = sum(len(job.passed_markers) or 1 for job, result in zip(chosen, results) if result)
    print(f"{passed} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
