#!/usr/bin/env python3
"""Builds the files of a release into dist/. `./run release` installs what this needs."""

import argparse
import hashlib
import shutil
import subprocess
import sys

import packages
import witness
from builds import ROOT, TARGETS, build
from packages import Program

DIST = ROOT / "dist"


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run release", description="Builds tarballs, .deb packages and witness images into dist/.")
    parser.add_argument("targets", nargs="*", metavar="TARGET", help=f"of {', '.join(TARGETS)}; default: all")
    parser.add_argument("--check", action="store_true", help="then test the result, and the build on Debian 13")
    parser.add_argument("--draft", action="store_true", help="do not optimise the cross builds; for tests only")
    asked = parser.parse_intermixed_args()
    if unknown := set(asked.targets) - set(TARGETS):
        parser.error(f"no target {', '.join(sorted(unknown))}; choose from {', '.join(TARGETS)}")
    shutil.rmtree(DIST, ignore_errors=True)
    programs = []
    for target in (TARGETS[name] for name in asked.targets or TARGETS):
        folder = build(target, ["src/kith"], asked.draft)
        programs.append(Program(target, folder / "src/kith", folder))
    DIST.mkdir()
    packed = [pack(program, DIST) for program in programs for pack in (packages.tarball, packages.deb, witness.image)]
    files = sorted([*packed, witness.compose_file(DIST)])
    (DIST / "SHA256SUMS").write_text("".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files))
    for file in files:
        print(f"{file.stat().st_size / 1e6:6.1f} MB  {file.relative_to(ROOT)}")
    version = programs[0].says("version").strip()
    print(version)
    if "dirty" in version or asked.draft:
        print("warning: do not publish these files: they are a draft, or have uncommitted changes", file=sys.stderr)
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"release: {error}")
