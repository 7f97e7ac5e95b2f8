"""Builds ZFS from Debian's zfs-dkms for the virtual machine of kernels.py. Installs nothing and loads nothing on this machine."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent / "lab"))
from downloads import Unavailable, cached, output_of  # noqa: E402

RELEASE = "bookworm"  # its kernel's compiler and its C library are the development machine's
TOOL_PACKAGES = ("zfsutils-linux", "libzfs4linux", "libnvpair3linux", "libuutil3linux")
PROGRAMS = ("zpool", "zfs")
LIBRARIES = "lib/x86_64-linux-gnu"


def _unpack(apt: Sequence[str], kernel: str, work: Path) -> None:
    headers = f"linux-headers-{kernel}"
    needed = re.findall(r"Depends: (linux-(?:headers|kbuild)-\S+)", output_of("apt-cache", *apt, "depends", headers))
    output_of("apt-get", *apt, "download", "zfs-dkms", headers, *needed, *TOOL_PACKAGES, cwd=work)
    for package in work.glob("*.deb"):
        output_of("dpkg-deb", "-x", package, work)
    makefile = work / "usr/src" / headers / "Makefile"
    makefile.write_text(makefile.read_text().replace("/usr/src/", f"{work}/usr/src/"))
    # Only make reads this file. The C headers keep the options, because the layout of `struct module` depends on them.
    options = makefile.parent / "include/config/auto.conf"
    options.write_text(re.sub(r"(?m)^CONFIG_DEBUG_INFO.*\n", "", options.read_text()))


def _run_logged(command: Sequence[str], folder: Path, log: Path) -> None:
    """An interrupt also ends the command's compilers, so that their folder can be removed."""
    with open(log, "ab") as file, subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                                                   process_group=0) as process:
        try:
            if process.wait():
                raise Unavailable(f"{command[0]} exited with {process.returncode}; see {log}")
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def _compile(kernel: str, work: Path, log: Path) -> None:
    source, = work.glob("usr/src/zfs-*")
    common, = work.glob("usr/src/linux-headers-*-common")
    jobs = os.environ.get("KITH_JOBS") or os.cpu_count() or 1
    log.unlink(missing_ok=True)
    _run_logged(["./configure", "--with-config=kernel", "--disable-dependency-tracking", f"--with-linux={common}",
                 f"--with-linux-obj={work}/usr/src/linux-headers-{kernel}", f"TEST_JOBS={jobs}"], source, log)
    _run_logged(["make", f"-j{jobs}"], source, log)


def _collect(kernel: str, work: Path, folder: Path) -> None:
    contents = {f"lib/modules/{kernel}/extra": list(work.glob("usr/src/zfs-*/module/**/*.ko")),
                LIBRARIES: list((work / LIBRARIES).glob("*.so.*")),
                "bin": [work / "sbin" / name for name in PROGRAMS]}
    for name, files in contents.items():
        (folder / name).mkdir(parents=True)
        for file in files:
            shutil.copy(file, folder / name, follow_symlinks=False)


def _version(apt: Sequence[str], package: str) -> str:
    found = re.search(r"(?m)^Version: (\S+)", output_of("apt-cache", *apt, "show", "--no-all-versions", package))
    if not found:
        raise Unavailable(f"the Debian mirror has no {package}; it must serve main and contrib of {RELEASE}")
    return found[1]


def add_to_root(root: Path, kernel: str, apt: Sequence[str], log: Path) -> None:
    """Adds the modules, `zpool` and `zfs` to a machine's root folder, or raises Unavailable. The first call compiles for minutes.

    `kernel`: as `uname -r` prints it. `apt`: options that select the package lists of RELEASE, with contrib.
    """
    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(prefix="kith-zfs-") as work:
            _unpack(apt, kernel, Path(work))
            _compile(kernel, Path(work), log)
            _collect(kernel, Path(work), folder)

    versions = [_version(apt, package) for package in (f"linux-headers-{kernel}", "zfs-dkms")]
    built = cached(f"zfs-{kernel}", (versions, TOOL_PACKAGES, PROGRAMS), build)
    shutil.copytree(built, root, symlinks=True, dirs_exist_ok=True)
    linked = output_of("env", f"LD_LIBRARY_PATH={built / LIBRARIES}", "ldd", *(built / "bin" / name for name in PROGRAMS))
    if missing := re.search(r"(\S+) => not found", linked):
        raise Unavailable(f"ZFS's programs need {missing[1]}; install the package that has it")
    for library in map(Path, set(re.findall(r"=> (/\S+) \(0x", linked))):
        if not library.is_relative_to(built):
            shutil.copy(library, root / LIBRARIES)
    output_of("depmod", "-b", root, kernel)
