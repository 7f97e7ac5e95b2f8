"""Images of real applications, built from Debian's and conda-forge's packages and cached. `host.add_image("nginx")` loads lab/nginx:1.

Each of Debian's holds busybox, the application's files and the libraries that they link. Paths, ports, volumes and stop signals follow the
official images.
"""

import dataclasses
import hashlib
import io
import json
import re
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

from downloads import cached, conda_program, output_of, unpack_debian

APPS = Path(__file__).parent / "apps"
SUITE = "bookworm"
PACKAGES = ("busybox-static", "nginx", "postgresql-15", "libpq-dev", "redis-server", "dnsmasq-base", "sqlite3", "mariadb-server-core",
            "mariadb-client-core", "liblmdb-dev")
UNUSED_DEPENDENCIES = ("libllvm", "libz3", "perl", "libperl", "locales", "libc-l10n", "libssl-dev")  # large, and slow to unpack
POSTGRES = "usr/lib/postgresql/15"
USERS = {"root": 0, "www-data": 33, "postgres": 999, "nobody": 65534}
IDLE = ["sh", "-c", "trap exit TERM; sleep 1d & wait"]


@dataclasses.dataclass(frozen=True)
class Recipe:
    programs: tuple[str, ...]  # copied with their libraries
    config: dict[str, object]  # of the image, as `docker image inspect` shows it
    data: tuple[str, ...] = ()  # glob patterns of further files in the packages
    files: dict[str, str] = dataclasses.field(default_factory=dict)  # path in the image: name in apps/
    folders: tuple[str, ...] = ()


RECIPES = {
    "nginx": Recipe(
        programs=("usr/sbin/nginx",),
        config={"Cmd": ["nginx", "-g", "daemon off;"], "ExposedPorts": {"80/tcp": {}}, "StopSignal": "SIGQUIT"},
        data=("usr/share/nginx/html/*",),
        files={"etc/nginx/nginx.conf": "nginx.conf", "etc/nginx/conf.d/default.conf": "nginx-default.conf"},
        folders=("var/lib/nginx",)),
    "postgres": Recipe(
        programs=(*(f"{POSTGRES}/bin/{name}" for name in ("postgres", "initdb", "psql", "pg_isready", "pg_dump", "pgbench")),
                  *(f"{POSTGRES}/lib/{name}.so" for name in ("plpgsql", "dict_snowball", "amcheck", "libpqwalreceiver"))),
        config={"Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT",
                "Env": [f"PATH=/{POSTGRES}/bin:/usr/local/bin:/bin", "PGDATA=/var/lib/postgresql/data"],
                "Volumes": {"/var/lib/postgresql/data": {}}},
        data=(*(f"usr/share/postgresql/15/{part}" for part in ("*.*", "timezonesets/Default", "extension/plpgsql*", "tsearch_data/*")),
              "usr/share/postgresql/15/extension/amcheck*", "usr/share/zoneinfo/UTC"),
        files={"usr/local/bin/docker-entrypoint.sh": "postgres-entrypoint.sh"},
        folders=("var/lib/postgresql/data", "var/run/postgresql")),
    "mariadb": Recipe(
        programs=("usr/sbin/mariadbd", "usr/bin/mariadb"),
        config={"Cmd": ["docker-entrypoint.sh"]},
        data=("usr/share/m*/english/errmsg.sys",),
        files={"usr/local/bin/docker-entrypoint.sh": "mariadb-entrypoint.sh"}),
    "redis": Recipe(
        programs=("usr/bin/redis-server", "usr/bin/redis-cli"),
        config={"Cmd": ["redis-server", "--protected-mode", "no"], "ExposedPorts": {"6379/tcp": {}}, "WorkingDir": "/data",
                "Volumes": {"/data": {}}},
        folders=("data",)),
    "sqlite": Recipe(programs=("usr/bin/sqlite3", "usr/bin/busy"), config={"Cmd": IDLE}),
    "lmdb": Recipe(programs=("usr/bin/accounts",), config={"Cmd": IDLE}),
    "dnsmasq": Recipe(
        programs=("usr/sbin/dnsmasq",),
        config={"Entrypoint": ["dnsmasq", "--keep-in-foreground", "--log-facility=-", "--no-resolv"],
                "ExposedPorts": {"53/udp": {}, "53/tcp": {}}},
        folders=("var/run",)),
    "webapp": Recipe(programs=("usr/bin/webapp",), config={"Cmd": ["webapp"], "ExposedPorts": {"8000/tcp": {}}}),
    "ledger": Recipe(programs=("usr/bin/ledger",), config={"Cmd": ["ledger"], "ExposedPorts": {"8000/tcp": {}}}),
    "notes": Recipe(
        programs=("usr/bin/sqlite3", "usr/bin/busy"),
        config={"Cmd": ["nc", "-ll", "-p", "8000", "-e", "/usr/bin/notes"], "ExposedPorts": {"8000/tcp": {}}},
        files={"usr/bin/notes": "notes.sh"}),
}


@dataclasses.dataclass(frozen=True)
class CondaImage:
    """busybox and a program from conda-forge that needs only the machine's dynamic loader."""

    package: str
    path: str  # of the program in the image
    config: dict[str, object]
    aliases: tuple[str, ...] = ()  # the official image's tags, where kith or an example names them
    strip: bool = False  # saves time in loading; not every program of conda-forge can be stripped

    def program(self) -> Path:
        return conda_program(self.package, Path(self.path).name)


CONDA_IMAGES = {
    "traefik": CondaImage(
        "traefik", "traefik",
        {"Entrypoint": ["/traefik", "--global.checknewversion=false", "--global.sendanonymoususage=false"],
         "ExposedPorts": {"80/tcp": {}}},
        strip=True),
    "restic": CondaImage("restic=0.18", "usr/bin/restic", {"Entrypoint": ["/usr/bin/restic"]}, ("restic/restic:0.18.1",)),
    "caddy": CondaImage(
        "caddy=2.11", "usr/bin/caddy",
        {"Cmd": ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"], "WorkingDir": "/srv",
         "Env": ["PATH=/usr/bin:/bin", "XDG_CONFIG_HOME=/config", "XDG_DATA_HOME=/data"],
         "ExposedPorts": {"80/tcp": {}, "443/tcp": {}, "443/udp": {}, "2019/tcp": {}}},
        ("caddy:2",)),
}


def tag(name: str) -> str:
    return f"lab/{name}:1"


def _libraries(root: Path, program: str) -> list[str]:
    loader = next(root.glob("lib/*/ld-linux*")).relative_to(root)
    return re.findall(r"\s/(\S+)", output_of("chroot", root, f"/{loader}", "--list", f"/{program}"))


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, target)


def _assemble(recipe: Recipe, root: Path, image: Path) -> None:
    paths = {"bin/busybox", *recipe.programs}
    paths.update(library for program in recipe.programs for library in _libraries(root, program))
    paths.update(str(path.relative_to(root)) for pattern in recipe.data for path in root.glob(pattern))
    for path in paths:
        source = root / path
        if source.is_symlink() and source.readlink().is_absolute():
            source = root / source.readlink().relative_to("/")
        _copy(source, image / path)
    for path, name in recipe.files.items():
        _copy(APPS / name, image / path)
    for applet in set(output_of(root / "bin/busybox", "--list").split()) - {"busybox"}:
        (image / "bin" / applet).symlink_to("busybox")
    for folder in ("etc", "run", "tmp", *recipe.folders):
        (image / folder).mkdir(parents=True, exist_ok=True)
    (image / "etc/passwd").write_text("".join(f"{name}:x:{number}:{number}::/:/bin/sh\n" for name, number in USERS.items()))
    (image / "etc/group").write_text("".join(f"{name}:x:{number}:\n" for name, number in USERS.items()))


def _normalized(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    """Independent of the umask and the time of the build."""
    entry.mode = 0o1777 if entry.name == "./tmp" else 0o755 if entry.mode & 0o100 else 0o644
    entry.mtime = 0
    return entry


def _save(name: str, settings: dict[str, object], image: Path, target: Path, aliases: tuple[str, ...] = ()) -> None:
    """Writes the format of `docker save`. Unlike an import, it gives the image the same ID on every host."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        tar.add(image, ".", filter=_normalized)
    config = {"architecture": output_of("dpkg", "--print-architecture").strip(), "os": "linux", "created": "2024-01-01T00:00:00Z",
              "config": settings,
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [tag(name), *aliases], "Layers": ["layer.tar"]}]
    members = {"layer.tar": layer.getvalue(), "config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    with tarfile.open(target, "w") as tar:
        for path, content in members.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))


def _build_all(folder: Path) -> None:
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        root = Path(scratch, "root")
        unpack_debian(SUITE, PACKAGES, root, dependencies=True, omit=UNUSED_DEPENDENCIES)
        for source in APPS.glob("*.c"):
            subprocess.run(["cc", "-Os", "-s", "-Wall", f"-I{root}/usr/include/postgresql", "-o", root / "usr/bin" / source.stem, source,
                            f"-idirafter{root}/usr/include", "-Wl,--as-needed,--allow-shlib-undefined",
                            *(next(root.glob(f"usr/lib/*/lib{name}.so")) for name in ("pq", "lmdb"))], check=True)
        for name, recipe in RECIPES.items():
            _assemble(recipe, root, Path(scratch, name))
            _save(name, recipe.config, Path(scratch, name), folder / f"{name}.tar")


def _build_conda(name: str, folder: Path) -> None:
    wanted = CONDA_IMAGES[name]
    with tempfile.TemporaryDirectory(dir=folder) as image:
        _assemble(Recipe((), wanted.config, folders=("usr/bin",)), Path("/"), Path(image))
        _copy(wanted.program(), Path(image, wanted.path))
        if wanted.strip:
            output_of("strip", Path(image, wanted.path))
        for loader in re.findall(r"(/\S*ld-linux\S*)]", output_of("readelf", "--program-headers", wanted.program())):
            _copy(Path(loader), Path(image + loader))
        _save(name, wanted.config, Path(image), folder / f"{name}.tar", wanted.aliases)


def archive(name: str) -> Path:
    """The image as a file for `docker load`, or Unavailable."""
    if name in CONDA_IMAGES:
        return cached(f"image-{name}", Path(__file__).read_bytes(), lambda folder: _build_conda(name, folder)) / f"{name}.tar"
    if name not in RECIPES:
        raise ValueError(f"the lab has no image '{name}'; choose from {', '.join([*RECIPES, *CONDA_IMAGES])}")
    sources = [path.read_bytes() for path in (Path(__file__), *sorted(APPS.iterdir()))]
    return cached("images", sources, _build_all) / f"{name}.tar"
