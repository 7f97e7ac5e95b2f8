#!/usr/bin/env python3
"""The suites of `./run release --check` that need no lab.

    check.py files
    check.py glibc [--draft]
    check.py units [--draft]
    check.py debian-13 [--draft] PACKAGE...
"""

import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from builds import ROOT, TARGETS, Target, build, cached, cross_file, sysroot, unpack_debian
from packages import output, sources

DIST = ROOT / "dist"
UNIT_TESTS = ("tests/gossip/test_gossip", "tests/state/test_state", "tests/placement/test_placement", "tests/schedules/test_schedules")
DEBIAN_DOCS = ("copyright", "changelog", "NEWS")  # only the .deb has these
MACHINES = {"x86-64": "X86-64", "arm64": "AArch64", "armv7": "ARM"}  # as readelf names them
# What the build needs of a system besides the packages that `./run` installs.
BASE_SYSTEM = ("base-files", "dash", "coreutils", "sed", "util-linux", "git")
PROBE_BUILD = """project('probe', 'c', 'cpp')
executable('probe', 'main.cc', 'root.c', link_args: ['-{link}', '-Wl,-Map=probe.map'], pie: {pie})
"""
PROBE_C = """#include <math.h>
double root(double x) { return cbrt(x); }
"""
PROBE_CPP = """#include <cmath>
#include <cstdlib>
#include <iostream>
#include <thread>
extern "C" double root(double);
int main(int, char** argv) {
  std::thread([&] { try { throw std::lround(root(std::atof(argv[1]))); } catch (long n) { std::cout << n; } }).join();
}
"""


def released() -> Iterator[tuple[Target, Path, Path]]:
    for target in TARGETS.values():
        for tarball in DIST.glob(f"kith-*-linux-{target.name}.tar.gz"):
            yield target, tarball, next(DIST.glob(f"kith_*_{target.debian}.deb"))


def files_in(root: Path) -> set[str]:
    return {str(path.relative_to(root)).removesuffix(".gz") for path in root.rglob("*") if path.is_file()}


def check_meson_install(target: Target, package: Path) -> None:
    folder = build(target, ["src/kith", "packaging/kith", "packaging/_kith", "packaging/kith.fish", "packaging/kith.service",
                            "packaging/kith-copier.service", "packaging/kith-handover.service", "packaging/kith-last-round.service",
                            "packaging/kith-wireguard.service"])
    with tempfile.TemporaryDirectory() as root:
        output("meson", "install", "-C", folder, "--no-rebuild", "--destdir", root)
        assert files_in(Path(root)) == files_in(package) - {f"usr/share/doc/kith/{name}" for name in DEBIAN_DOCS}, files_in(Path(root))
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
            changes = output("dpkg-parsechangelog", "-l", package / "usr/share/doc/kith/changelog.gz", "-S", "Version")
            assert changes == output("dpkg-deb", "-f", deb, "Version"), changes
            notices = (unpacked / "NOTICES").read_text()
            assert all(name in notices for name in ("libsodium", "preact (from npm)", "GNU LESSER GENERAL PUBLIC LICENSE"))
            if target.native:
                check_meson_install(target, package)
        print(f"{target.name}: ok")


def check_glibc(target: Target, draft: bool) -> None:
    """A small program that is built as kith is takes all of glibc from the sysroot, whose version is at least this machine's."""
    with tempfile.TemporaryDirectory() as scratch:
        source, folder = Path(scratch), Path(scratch, "build")
        files = {"meson.build": PROBE_BUILD.format(link=target.link, pie=str(target.link == "static-pie").lower()), "root.c": PROBE_C,
                 "main.cc": PROBE_CPP, "cross.ini": cross_file(target, draft)}
        for name, text in files.items():
            (source / name).write_text(text)
        output("meson", "setup", folder, source, "--cross-file", source / "cross.ini")
        output("ninja", "-C", folder)
        assert output(*target.emulator, folder / "probe", "27") == "3"
        named = (folder / "probe.map").read_text() + output("ninja", "-C", folder, "-t", "deps")
        used = {Path(folder, path).resolve() for path in re.findall(r"[^\s(]*/[^\s(]+\.[aoh]\b", named)}
    glibc = {Path(path).resolve() for path in output("dpkg-query", "-L", f"libc6-dev-{target.debian}-cross").splitlines()}
    assert not used & glibc, f"these are of the cross compiler's glibc: {sorted(map(str, used & glibc))}"
    assert {"libc.a", "libm.a", "crti.o", "stdlib.h"} <= {path.name for path in used if path.is_relative_to(sysroot(target).resolve())}
    linked = sources(target)["libc6-dev"].removeprefix("glibc (= ").removesuffix(")")
    output("dpkg", "--compare-versions", linked, "ge", output("dpkg-query", "-W", "-f", "${source:Version}", "libc6-dev"))
    print(f"{target.name}: glibc {linked}")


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
    elif suite == "glibc":
        for target in TARGETS.values():
            if not target.native:
                check_glibc(target, draft)
    elif suite == "units":
        check_units(draft)
    elif suite == "debian-13":
        check_debian_13(draft, [word for word in words if word != "--draft"])
    else:
        sys.exit(__doc__)


if __name__ == "__main__":
    main(*sys.argv[1:])
