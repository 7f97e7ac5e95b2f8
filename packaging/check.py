#!/usr/bin/env python3
"""The suites of `./run release --check` that need no lab.

    check.py files
    check.py units [--draft]
    check.py debian-13 [--draft] PACKAGE...
"""

import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from builds import ROOT, TARGETS, Target, build, cached, unpack_debian
from packages import output

DIST = ROOT / "dist"
UNIT_TESTS = ("tests/gossip/test_gossip", "tests/state/test_state", "tests/placement/test_placement", "tests/schedules/test_schedules")
MACHINES = {"x86-64": "X86-64", "arm64": "AArch64", "armv7": "ARM"}  # as readelf names them
# What the build needs of a system besides the packages that `./run` installs.
BASE_SYSTEM = ("base-files", "dash", "coreutils", "sed", "util-linux", "git")


def released() -> Iterator[tuple[Target, Path, Path]]:
    for target in TARGETS.values():
        for tarball in DIST.glob(f"kith-*-linux-{target.name}.tar.gz"):
            yield target, tarball, next(DIST.glob(f"kith_*_{target.debian}.deb"))


def files_in(root: Path) -> set[str]:
    return {str(path.relative_to(root)).removesuffix(".gz") for path in root.rglob("*") if path.is_file()}


def check_meson_install(target: Target, package: Path) -> None:
    folder = build(target, ["src/kith", "packaging/kith", "packaging/_kith", "packaging/kith.fish", "packaging/kith.service",
                            "packaging/kith-copier.service", "packaging/kith-handover.service", "packaging/kith-last-round.service"])
    with tempfile.TemporaryDirectory() as root:
        output("meson", "install", "-C", folder, "--no-rebuild", "--destdir", root)
        assert files_in(Path(root)) == files_in(package) - {"usr/share/doc/kith/copyright"}, files_in(Path(root))
        unit = "usr/lib/systemd/system/kith.service"
        assert Path(root, unit).read_text() == (package / unit).read_text()
        assert output(f"{root}/usr/bin/kith", "version") == output(package / "usr/bin/kith", "version")


def program_in_image(image: Path) -> bytes:
    with tempfile.TemporaryDirectory() as root:
        output("tar", "-C", root, "-xf", image)
        output("tar", "-C", root, "-xf", f"{root}/layer.tar", "bin/kith")
        return Path(root, "bin/kith").read_bytes()


def check_files() -> None:
    sums = subprocess.run(["sha256sum", "--check", "--strict", "SHA256SUMS"], cwd=DIST, check=True, capture_output=True, text=True)
    assert sums.stdout.count(": OK") == 3 * len(list(released())) + 1 > 1
    commit = output("git", "-C", ROOT, "rev-parse", "HEAD")[:12]
    for target, tarball, deb in released():
        with tempfile.TemporaryDirectory() as scratch:
            unpacked, package = Path(scratch), Path(scratch, "package")
            output("tar", "-C", unpacked, "--strip-components=1", "-xf", tarball)
            output("dpkg-deb", "-x", deb, package)
            assert (unpacked / "kith").read_bytes() == (package / "usr/bin/kith").read_bytes()
            assert program_in_image(next(DIST.glob(f"kith-witness-*-{target.name}.tar.gz"))) == (unpacked / "kith").read_bytes()
            headers = output("readelf", "-hld", unpacked / "kith")
            assert f" {MACHINES[target.name]}\n" in headers and "INTERP" not in headers and "NEEDED" not in headers, headers
            assert f"(commit {commit}" in output(*target.emulator, unpacked / "kith", "version")
            assert (unpacked / "kith.1").read_text() == (ROOT / "docs/kith.1").read_text()
            notices = (unpacked / "NOTICES").read_text()
            assert all(name in notices for name in ("libsodium", "preact (from npm)", "GNU LESSER GENERAL PUBLIC LICENSE"))
            if target.native:
                check_meson_install(target, package)
        print(f"{target.name}: ok")


def check_units(draft: bool) -> None:
    for target, _, _ in released():
        if not target.native:
            folder = build(target, UNIT_TESTS, draft)
            for test in UNIT_TESTS:
                subprocess.run([*target.emulator, folder / test], check=True, cwd=folder)


def in_debian_13(packages: list[str], script: str) -> None:
    """Runs `script` in the checkout, with no network, in a root of unpacked packages. Needs root."""
    wanted = (*BASE_SYSTEM, *packages)
    root = cached("debian-13", wanted, lambda folder: unpack_debian("trixie", wanted, folder, dependencies=True))
    for folder in ("source", "dev", "proc", "tmp"):
        (root / folder).mkdir(exist_ok=True)
    mounts = 'mount --bind "$1" "$0/source" && mount --rbind /dev "$0/dev" && mount -t proc proc "$0/proc"'
    environment = "env -i PATH=/usr/bin CC=gcc CXX=g++ LC_ALL=C.UTF-8"
    subprocess.run(["unshare", "--mount", "--net", "sh", "-c", f'{mounts} && exec chroot "$0" {environment} sh -ec "$2"', root, ROOT,
                    f"cd /source; {script}"], check=True)


def check_debian_13(draft: bool, packages: list[str]) -> None:
    folder = f"build-{'draft' if draft else 'release'}-debian-13"  # `./run release` tests this binary in the lab
    options = ["-Doptimization=0"] if draft else []
    # The root has no network, so it takes what npm has fetched for the other builds.
    for preact in list(ROOT.glob("build-release-*/src/**/node_modules/preact"))[:1]:
        options.append(f"-Dpreact=/source/{preact.relative_to(ROOT)}")
    in_debian_13(packages, f"test -e {folder}/build.ninja || meson setup {folder} {shlex.join(options)}; ninja -C {folder} -k 0 src/kith")
    assert "NEEDED" not in output("readelf", "-d", ROOT / folder / "src/kith")
    assert output(ROOT / folder / "src/kith", "man") == (ROOT / "docs/kith.1").read_text()


def main(suite: str = "", *words: str) -> None:
    draft = "--draft" in words
    if suite == "files":
        check_files()
    elif suite == "units":
        check_units(draft)
    elif suite == "debian-13":
        check_debian_13(draft, [word for word in words if word != "--draft"])
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])
