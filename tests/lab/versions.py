"""The Docker engines and clients that the lab can run.

A test names its versions with `Lab(engine=..., client=...)`. Otherwise KITH_LAB_ENGINE and KITH_LAB_CLIENT choose them.
"system" is whatever is first on PATH. "folder" is the engine in KITH_LAB_ENGINE_DIR, for versions that no package has.
"""

import dataclasses
import functools
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from downloads import Unavailable, cached, conda_program, output_of, unpack_debian

ENGINES = ("20.10", "26", "28", "28-containerd", "system", "folder", "folder-containerd", "folder-nftables", "folder-containerd-nftables")
CLIENTS = ("20.10", "26", "28", "29", "system")
DEFAULT_ENGINE = "28"
DEFAULT_CLIENT = "29"
COMPOSE = "5.5"  # tests/compose compares with it, so a new version is a deliberate change
DEBIAN_SUITES = {"20.10": "bookworm", "26": "trixie", "28": "forky"}
ENGINE_PROGRAMS = ("dockerd", "docker-proxy", "containerd", "containerd-shim-runc-v2", "runc")

# Why this process uses the system's engine or client instead of the chosen one. The runner counts each as a skip.
fallbacks: list[str] = []
Choice = TypeVar("Choice")


@dataclasses.dataclass(frozen=True)
class Daemon:
    """How to start one version of dockerd."""

    program: Path
    version: str
    containerd_store: bool = False  # before 29, also with the API floor 1.44: the defaults of a fresh installation of Docker 29.0
    nftables: bool = False  # the firewall back end that Docker 29 offers instead of iptables

    def at_least(self, *version: int) -> bool:
        return tuple(map(int, self.version.split("."))) >= version

    def command(self) -> list[str]:
        store = ["overlayfs", "--feature", "containerd-snapshotter=true"] if self.containerd_store else ["overlay2"]
        return [str(self.program), "--storage-driver", *store, *(["--firewall-backend", "nftables"] if self.nftables else [])]

    def environment(self) -> dict[str, str]:
        floor = {"DOCKER_MIN_API_VERSION": "1.44"} if self.containerd_store and not self.at_least(29) else {}
        return {"PATH": f"/usr/local/sbin:{self.program.parent}:{os.environ['PATH']}", **floor}


@functools.cache
def version_of(program: Path) -> str:
    found = re.search(r"\d+\.\d+\.\d+", output_of(program, "--version"))
    if not found:
        raise Unavailable(f"`{program} --version` prints no version")
    return found[0]


def _installed(program: str) -> Path:
    if path := shutil.which(program):
        return Path(path)
    raise Unavailable(f"{program} is not installed; run `./run setup`")


def _relink(program: Path, root: Path) -> None:
    """Points a program at the libraries unpacked in `root`, which are newer than the machine's."""
    libraries = program.parent / "lib"
    shutil.copytree(next(root.rglob("libc.so.6")).parent, libraries, ignore=shutil.ignore_patterns("gconv"), dirs_exist_ok=True)
    output_of("patchelf", "--set-interpreter", next(libraries.glob("ld-linux*")), program)
    output_of("patchelf", "--force-rpath", "--set-rpath", libraries, program)


def _from_debian(version: str, packages: tuple[str, ...], programs: tuple[str, ...]) -> Path:
    """The first of `programs`, with the others beside it."""
    suite = DEBIAN_SUITES[version]

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as root:
            unpack_debian(suite, (*packages, "libc6", "libseccomp2"), Path(root))
            for name in programs:
                source = shutil.which(name, path=f"{root}/usr/bin:{root}/usr/sbin:{root}/usr/libexec/docker")
                if not source:
                    raise Unavailable(f"Debian {suite} has no {name} in {', '.join(packages)}")
                shutil.copy(source, folder / name)
                if "not found" in output_of("sh", "-c", 'LC_ALL=C ldd "$0" 2>&1 || true', folder / name):
                    _relink(folder / name, Path(root))
                    output_of(folder / name, "--version")
        if not (found := version_of(folder / programs[0])).startswith(f"{version}."):
            raise Unavailable(f"Debian {suite} now ships {found}; update DEBIAN_SUITES in tests/lab/versions.py")

    return cached(f"{programs[0]}-{version}", (suite, packages, programs), build) / programs[0]


def _from_folder() -> Path:
    folder = os.environ.get("KITH_LAB_ENGINE_DIR")
    if not folder:
        raise Unavailable(f"KITH_LAB_ENGINE_DIR is not set; name a folder that has {', '.join(ENGINE_PROGRAMS)}")
    if missing := [name for name in ENGINE_PROGRAMS if not os.access(Path(folder, name), os.X_OK)]:
        raise SystemExit(f"KITH_LAB_ENGINE_DIR: {folder} lacks {', '.join(missing)}; copy or link them there")
    return Path(folder).absolute() / "dockerd"


def engine(name: str) -> Daemon:
    """Exactly that engine, or Unavailable."""
    if name not in ENGINES:
        raise SystemExit(f"the lab has no engine '{name}'; choose from {', '.join(ENGINES)}")
    source, *settings = name.split("-")
    if source in DEBIAN_SUITES:
        program = _from_debian(source, ("docker.io", "containerd", "runc"), ENGINE_PROGRAMS)
    else:
        program = _from_folder() if source == "folder" else _installed("dockerd")
    daemon = Daemon(program, version_of(program), containerd_store="containerd" in settings, nftables="nftables" in settings)
    if daemon.nftables and not daemon.at_least(29):
        raise SystemExit(f"the engine '{name}' needs Docker 29 or later, and {program} is {daemon.version}")
    return daemon


def client(name: str) -> Path:
    """Exactly that client, or Unavailable."""
    if name not in CLIENTS:
        raise SystemExit(f"the lab has no client '{name}'; choose from {', '.join(CLIENTS)}")
    if name == "system":
        return _installed("docker")
    if name in DEBIAN_SUITES:
        return _from_debian(name, ("docker.io" if name == "20.10" else "docker-cli",), ("docker",))
    return conda_program(f"docker-cli={name}", "docker")


def compose() -> Path:
    """Docker Compose, which also runs on its own as `docker-compose`, or Unavailable."""
    return conda_program(f"docker-compose={COMPOSE}", "docker-compose")


def debian_compose() -> Path:
    """An older Compose that needs no micromamba, or Unavailable."""
    root = cached("debian-compose", "trixie", lambda folder: unpack_debian("trixie", ("docker-compose",), folder))
    program = root / "usr/libexec/docker/cli-plugins/docker-compose"
    output_of(program, "version")
    return program


def buildx() -> Path:
    """The client's plugin for BuildKit, or Unavailable."""
    return conda_program("docker-buildx", "docker-buildx")


def _or_system(find: Callable[[str], Choice], name: str) -> Choice:
    try:
        return find(name)
    except Unavailable as error:
        if (reason := f"{error}; using the system's") not in fallbacks:
            fallbacks.append(reason)
            print(f"warning: {reason}", file=sys.stderr, flush=True)
        return find("system")


def default_engine() -> Daemon:
    name = os.environ.get("KITH_LAB_ENGINE") or DEFAULT_ENGINE
    if not name.startswith("folder"):
        return _or_system(engine, name)
    try:
        return engine(name)
    except Unavailable as error:
        raise SystemExit(str(error)) from None


def default_client() -> Path:
    return _or_system(client, os.environ.get("KITH_LAB_CLIENT") or DEFAULT_CLIENT)
