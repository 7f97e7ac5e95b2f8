#!/usr/bin/env python3
"""Runs the same seeds on this tree and on another revision, and prints the first effect that differs.

    ./run sim --against REV [OPTIONS of the simulator]
"""

import argparse
import itertools
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = "tests/sim/sim_run"


def build(revision: str, folder: Path) -> Path:
    archive = subprocess.run(["git", "archive", revision], cwd=ROOT, stdout=subprocess.PIPE)
    if archive.returncode:
        sys.exit(f"--against: '{revision}' is not a revision of this repository")
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    if not (folder / "tests/sim/effects_digest.cc").exists():
        sys.exit(f"--against: the digest of {revision} does not cover effects; choose a later revision")
    subprocess.run(["meson", "setup", "build"], cwd=folder, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["ninja", "-C", "build", PROGRAM], cwd=folder, check=True)
    return folder / "build" / PROGRAM


def simulate(program: Path, options: list[str], pattern: str, **environment: str) -> list[str]:
    done = subprocess.run([str(program), "--no-shrink", *options], stdout=subprocess.PIPE, text=True, env=os.environ | environment)
    return re.findall(pattern, done.stdout, re.MULTILINE)


def digests(program: Path, options: list[str], count: int) -> dict[int, str]:
    lines = simulate(program, [*options, "--seeds", str(count)], r"^seed \d+ +ok .* digest \w+$")
    if len(lines) != count:
        sys.exit(f"{program}: only {len(lines)} of {count} seeds passed; `./run sim` shows why")
    return {int(line.split()[1]): line.split()[-1] for line in lines}


def main() -> int:
    parser = argparse.ArgumentParser(allow_abbrev=False, description="Other options go to the simulator.")
    parser.add_argument("--against", required=True, metavar="REV")
    parser.add_argument("--seeds", type=int, default=50)
    asked, rest = parser.parse_known_args()
    options = ["--seed", "1000", "--nodes", "5", "--minutes", "1", "--fake-crypto", *rest]
    with tempfile.TemporaryDirectory() as folder:
        programs = (build(asked.against, Path(folder)), ROOT / "build" / PROGRAM)
        before, after = (digests(program, options, asked.seeds) for program in programs)
        differing = sorted(seed for seed in before if before[seed] != after[seed])
        for seed in differing[:1]:
            traces = (simulate(program, [*options, "--seed", str(seed)], r"^trace (.*)", KITH_SIM_TRACE="1") for program in programs)
            old, new = next(pair for pair in itertools.zip_longest(*traces, fillvalue="the end of the run") if pair[0] != pair[1])
            print(f"seed {seed} first differs at:\n  {asked.against}: {old}\n  this tree: {new}")
    print(f"{asked.seeds - len(differing)} passed, {len(differing)} failed")
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
