"""Downloads from Debian and conda-forge, and the cache that keeps what the lab builds from them."""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path

COMMAND_TIMEOUT_S = 600
SOURCES = ".sources"
_failures: dict[Path, str] = {}


class Unavailable(Exception):
    """Something that the lab needs cannot be downloaded, or does not run on this machine."""


def cache_folder() -> Path:
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "kith"


def cached(name: str, recipe: object, build: Callable[[Path], None]) -> Path:
    """The folder that `build` has filled, now or in an earlier run with the same `repr(recipe)`.

    One process builds while the others wait. An entry exists only once its marker file does, so an interrupted build is repeated.
    It is built in place because relinked programs contain their own path. A process does not retry a download that failed.
    """
    digest = hashlib.sha256(repr((recipe, str(cache_folder()), os.uname().machine)).encode()).hexdigest()[:12]
    folder = cache_folder() / f"{name}-{digest}"
    marker = folder / ".complete"
    if folder in _failures:
        raise Unavailable(_failures[folder])
    folder.parent.mkdir(parents=True, exist_ok=True)
    with open(f"{folder}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not marker.exists():
            print(f"preparing {name} in {folder.parent}", file=sys.stderr, flush=True)
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            try:
                build(folder)
            except Unavailable as error:
                shutil.rmtree(folder)
                _failures[folder] = f"{name} is not available: {error}"
                raise Unavailable(_failures[folder]) from None
            marker.touch()
    return folder


def output_of(*argv: str | Path, cwd: Path | None = None) -> str:
    """Runs a command. Any failure is Unavailable."""
    try:
        done = subprocess.run(argv, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Unavailable(str(error)) from None
    if done.returncode:
        raise Unavailable(f"{argv[0]} exited with {done.returncode}: {' '.join((done.stderr or done.stdout).split())[-400:]}")
    return done.stdout


def debian_mirror(label: str = "Debian") -> str:
    mirrors = output_of("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Label: {label}").split()
    if not mirrors:
        raise Unavailable(f"apt lists no {label} mirror; on Debian, run `apt-get update`")
    return mirrors[0]


def unpack_debian(suite: str, packages: Iterable[str], root: Path, dependencies: bool = False, omit: tuple[str, ...] = (),
                  architecture: str | None = None, updates: bool = False) -> None:
    """Unpacks packages of a Debian suite into `root`. Installs nothing and leaves the machine's package lists alone.

    `omit`: prefixes of the names of dependencies to leave out. `architecture`: Debian's name for another than the machine's.
    `updates`: also uses the suite's updates and security updates, and lists the packages' source versions in the file SOURCES.
    """
    with tempfile.TemporaryDirectory(dir=cache_folder()) as name:
        state = Path(name)
        for part in ("lists", "archives"):
            (state / part / "partial").mkdir(parents=True)
        (state / "status").touch()
        suites = {suite: "Debian"} | ({f"{suite}-updates": "Debian", f"{suite}-security": "Debian-Security"} if updates else {})
        (state / "sources.list").write_text("".join(f"deb [target=Packages] {debian_mirror(label)} {one} main\n"
                                                    for one, label in suites.items()))
        settings = {"Dir::Etc::SourceList": state / "sources.list", "Dir::Etc::SourceParts": "/dev/null", "Dir::Cache": state,
                    "Dir::State::Lists": state / "lists", "Dir::State::status": state / "status", "APT::Sandbox::User": "root",
                    "Dir::Cache::pkgcache": "pkgcache.bin", "Acquire::Retries": 2}
        if architecture:
            settings |= {"APT::Architecture": architecture, "APT::Architectures": architecture}
        apt = ["apt-get", "-qq", *(f"-o{key}={value}" for key, value in settings.items())]
        output_of(*apt, "update", "--error-on=any")
        if dependencies:
            plan = output_of(*apt, "install", "--simulate", "--no-install-recommends", *packages)
            packages = [package for package in re.findall(r"^Inst (\S+)", plan, re.MULTILINE) if not package.startswith(omit)]
        output_of(*apt, "download", *packages, cwd=state / "archives")
        for package in sorted((state / "archives").glob("*.deb")):
            output_of("dpkg-deb", "-x", package, root)
            if updates:
                with open(root / SOURCES, "a") as sources:
                    sources.write(output_of("dpkg-deb", "-W", "--showformat=${Package} ${source:Package} (= ${source:Version})\n", package))


def conda_program(package: str, program: str) -> Path:
    """A self-contained program of a conda-forge package, alone in its folder."""
    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as scratch:
            output_of("micromamba", "create", "-y", "-q", "--no-deps", "-r", scratch, "-p", f"{scratch}/env",
                      "--override-channels", "-c", "conda-forge", package)
            shutil.copy(f"{scratch}/env/bin/{program}", folder)

    return cached(package.replace("=", "-"), program, build) / program
