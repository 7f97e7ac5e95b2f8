"""Packs a built kith as the image of config/kith-witness.yaml, in the format of `docker save`. It needs no Docker."""

import gzip
import hashlib
import io
import json
import shutil
import tarfile
import time
from pathlib import Path
from typing import NamedTuple

from builds import ROOT
from packages import Program, commit_time, notices

COMPOSE_FILE = "kith-witness.yaml"
IMAGE = "kith-witness"
USER = 1000
PLATFORMS = {"x86-64": {"architecture": "amd64"}, "arm64": {"architecture": "arm64"}, "armv7": {"architecture": "arm", "variant": "v7"}}


class Entry(NamedTuple):
    name: str
    content: bytes | None = None  # None: a folder
    mode: int = 0o755
    owner: int = 0


def archive(entries: list[Entry], changed: int) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for entry in entries:
            info = tarfile.TarInfo(entry.name)
            info.type = tarfile.DIRTYPE if entry.content is None else tarfile.REGTYPE
            info.size, info.mode, info.uid, info.gid, info.mtime = len(entry.content or b""), entry.mode, entry.owner, entry.owner, changed
            tar.addfile(info, io.BytesIO(entry.content or b""))
    return packed.getvalue()


def image(program: Program, into: Path) -> Path:
    changed, version = int(commit_time()), program.version
    layer = archive([*map(Entry, ("bin", "etc", "run", "var", "var/lib")),
                     # A new volume gets the owner of the folder that it is mounted on.
                     *(Entry(folder, mode=0o700, owner=USER) for folder in ("etc/kith", "run/kith", "var/lib/kith")),
                     Entry("bin/kith", program.path.read_bytes()), Entry("NOTICES", notices(program).encode(), 0o644)], changed)
    config = {**PLATFORMS[program.target.name], "os": "linux", "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(changed)),
              "config": {"User": f"{USER}:{USER}", "Env": ["PATH=/bin"], "Entrypoint": ["kith"], "Cmd": ["agent"],
                         "Labels": {"org.opencontainers.image.version": version}},
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [f"{IMAGE}:{version}", f"{IMAGE}:latest"], "Layers": ["layer.tar"]}]
    members = {"manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(config).encode(), "layer.tar": layer}
    path = into / f"{IMAGE}-{version}-{program.target.name}.tar.gz"
    path.write_bytes(gzip.compress(archive([Entry(name, content, 0o644) for name, content in members.items()], changed), 6, mtime=0))
    return path


def compose_file(into: Path) -> Path:
    return Path(shutil.copyfile(ROOT / "config" / COMPOSE_FILE, into / COMPOSE_FILE))
