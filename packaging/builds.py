"""Builds kith for the processors of a release, with Debian's cross compilers and libraries."""

import dataclasses
import os
import platform
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "tests" / "lab"))

from downloads import SOURCES, cached, output_of, unpack_debian  # noqa: E402

# glibc, and what meson finds through pkg-config. The other libraries are headers or sources, and the machine's own serve every processor.
SYSROOT_PACKAGES = ("libc6", "libc6-dev", "linux-libc-dev", "libuv1-dev", "libsodium-dev", "libyaml-cpp-dev", "libc-ares-dev",
                    "libsqlite3-dev", "zlib1g-dev", "libxxhash-dev", "nlohmann-json3-dev", "libcli11-dev", "libabsl-dev", "libutfcpp-dev")


@dataclasses.dataclass(frozen=True)
class Target:
    name: str  # in the name of a tarball
    debian: str
    triplet: str
    family: str  # meson's and qemu's name
    link: str = "static-pie"
    flags: tuple[str, ...] = ()

    @property
    def native(self) -> bool:
        return output_of("dpkg", "--print-architecture").strip() == self.debian

    @property
    def emulator(self) -> list[str]:
        """What to put before a program of this target in order to run it here."""
        return [] if self.native else [f"qemu-{self.family}-static", "-L", f"/usr/{self.triplet}"]


TARGETS = {target.name: target for target in (
    Target("x86-64", "amd64", "x86_64-linux-gnu", "x86_64"),
    Target("arm64", "arm64", "aarch64-linux-gnu", "aarch64"),
    # Its C library has no start file for static PIE. Users' files may be dated after 2038.
    Target("armv7", "armhf", "arm-linux-gnueabihf", "arm", link="static", flags=("-D_TIME_BITS=64",)),
)}


def sysroot(target: Target) -> Path:
    """Unpacked instead of installed, because some packages of two architectures conflict."""
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    # An update of the machine's own libraries also renews these.
    versions = output_of("dpkg-query", "-W", *SYSROOT_PACKAGES)

    def unpack(root: Path) -> None:
        unpack_debian(suite, SYSROOT_PACKAGES, root, architecture=target.debian, updates=True)
        for link in (root / "usr/lib" / target.triplet).iterdir():
            if link.is_symlink() and (place := link.readlink()).is_absolute():
                link.unlink()
                link.symlink_to(root / place.relative_to("/"))

    return Path(cached(f"sysroot-{target.debian}", (suite, versions), unpack))


def cross_sources(target: Target) -> dict[str, str]:
    """By package, the source of each library that a cross build links in place of the machine's own."""
    sources = dict(line.split(" ", 1) for line in (sysroot(target) / SOURCES).read_text().splitlines())
    used = output_of("dpkg-query", "-W", "-f", "${Built-Using}", f"libstdc++-12-dev-{target.debian}-cross").split(", ")
    return sources | {"libstdc++6": next(one for one in used if one.startswith("gcc-12 "))}


def compiler(target: Target, name: str) -> list[str]:
    """The cross compiler `gcc` or `g++` with the sysroot's glibc. Even with --sysroot it would prefer its own, which gets no updates.

    These options are a part of the command, because meson drops the compiler's own include folders from other options.
    """
    root, triplet = sysroot(target), target.triplet
    cpp = f"/usr/{triplet}/include/c++/12"
    folders = [cpp, f"{cpp}/{triplet}", f"{cpp}/backward"] if name == "g++" else []
    folders += [f"/usr/lib/gcc-cross/{triplet}/12/include", f"{root}/usr/include/{triplet}", f"{root}/usr/include", "/usr/include"]
    return [f"{triplet}-{name}", f"--sysroot={root}", f"-B{root}/usr/lib/{triplet}", f"-L{root}/usr/lib/{triplet}", "-nostdinc",
            *(f"-isystem{folder}" for folder in folders)]


def cross_file(target: Target, draft: bool) -> str:
    root = sysroot(target)
    link_flags = []
    if draft and target.family == "arm":
        # Beyond 16 MiB of Thumb code, GNU ld drops the Thumb bit of glibc's ifunc resolvers, and the program crashes before main.
        link_flags.append("-fuse-ld=gold")
    return f"""[binaries]
c = {['ccache', *compiler(target, 'gcc')]}
cpp = {['ccache', *compiler(target, 'g++')]}
ar = '{target.triplet}-ar'
strip = '{target.triplet}-strip'
pkgconfig = 'pkg-config'
exe_wrapper = {target.emulator}
[built-in options]
c_args = {list(target.flags)}
cpp_args = {list(target.flags)}
cpp_link_args = {link_flags}
[properties]
sys_root = '{root}'
pkg_config_libdir = ['{root}/usr/lib/{target.triplet}/pkgconfig', '{root}/usr/share/pkgconfig']
needs_exe_wrapper = true
[host_machine]
system = 'linux'
cpu_family = '{target.family}'
cpu = '{target.family}'
endian = 'little'
"""


def build_folder(target: Target, draft: bool) -> Path:
    return ROOT / f"build-{'draft' if draft and not target.native else 'release'}-{target.name}"


def build(target: Target, programs: Sequence[str], draft: bool = False) -> Path:
    """Returns the build folder. `draft`: cross builds are not optimised, and take a third of the time."""
    folder = build_folder(target, draft)
    if (cross := folder / "cross.ini").exists() and cross.read_text() != cross_file(target, draft):
        shutil.rmtree(folder)
    if not (folder / "build.ninja").exists():
        folder.mkdir(exist_ok=True)
        options = ["--prefix=/usr", f"-Dlink={target.link}", f"-Db_pie={str(target.link == 'static-pie').lower()}"]
        if not target.native:
            cross.write_text(cross_file(target, draft))
            # A 32-bit compiler warns of every index that is computed in 64 bits.
            options += ["--cross-file", str(cross), "-Dwerror=false"]
            if draft:
                options += ["-Doptimization=0"]
        subprocess.run(["meson", "setup", folder, ROOT, *options], check=True)
    jobs = os.environ.get("KITH_JOBS") or str(os.cpu_count())
    subprocess.run(["ninja", "-C", folder, "-j", jobs, "-k", "0", *programs], check=True)
    return folder
