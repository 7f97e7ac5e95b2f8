"""The projects of a `--life` run, and how a host's projects are compared with those of the plain twin."""

import dataclasses
import enum
import json
import shutil
from pathlib import Path
from typing import Any

from homelab import Homelab, Json, inspect_all, service, shape_of
from host import Host
from unlike import OWN_PROJECT

PROJECT_LABEL = "com.docker.compose.project"
# A request for /cgi-bin/add?N leaves the file row-N, with the image's version, in each mount. /other serves what a tool sees.
SERVER = """mkdir -p /tmp/www/cgi-bin; ln -sfn /other /tmp/www/other; cat > /tmp/www/cgi-bin/add <<'END'
#!/bin/sh
for place in /data /rows /scratch /media /other/shelf$$APP; do
  test ! -d $$place || echo $$VERSION > $$place/row-$$QUERY_STRING || exit
done
printf 'Content-Type: text/plain\\n\\nstored'
END
chmod +x /tmp/www/cgi-bin/add; httpd -p 80 -h /tmp/www"""


class Role(enum.StrEnum):
    """All but an app are *tools*, which mount a folder that is not their own."""

    APP = "app"
    BACKUP = "backup"  # reads the parent of all projects' folders
    MANAGER = "manager"  # may write to that parent, and keeps its shelf there
    VIEWER = "viewer"  # reads the data of one app
    PLAYER = "player"  # reads its shelf, which the owner fills by hand


@dataclasses.dataclass
class Project:
    name: str
    number: int  # stays after a rename
    volume: bool = False
    anonymous_volume: bool = False
    own_network: bool = False
    unit: bool = False  # the home has a systemd unit for it
    media: str = ""  # a large folder beside its own
    version: int = 1
    runs: bool = True
    role: Role = Role.APP
    viewed: str = ""  # the app that a viewer reads
    device: str = ""  # a path on the host

    @property
    def is_tool(self) -> bool:
        return self.role != Role.APP

    @property
    def mounts_parent(self) -> bool:
        return self.role in (Role.BACKUP, Role.MANAGER)

    @property
    def shelf(self) -> str:
        """A small folder beside its own."""
        return f"shelf{self.number}" if self.role in (Role.MANAGER, Role.PLAYER) else ""

    @property
    def folders(self) -> list[str]:
        return list(filter(None, (self.name, self.media, self.shelf)))

    def sees(self, name: str) -> bool:
        """Whether it mounts the data of that other project."""
        return name != self.name and (self.mounts_parent or name == self.viewed)

    @property
    def port(self) -> int:
        return 8000 + self.number

    @property
    def image(self) -> str:
        return f"app{self.number}:latest"

    @property
    def container(self) -> str:
        return f"{self.name}-app-1"

    def pull(self, home: Homelab, host: Host) -> None:
        home.release(self.image, self.version, host, f"ENV APP={self.number}")

    def compose_file(self) -> str:
        mounts = {"./data:/data": True, "rows:/rows": self.volume, "/scratch": self.anonymous_volume, f"../{self.media}:/media": self.media,
                  "..:/other:ro": self.role == Role.BACKUP, "..:/other": self.role == Role.MANAGER,
                  f"../{self.viewed}/data:/other:ro": self.viewed, f"../{self.shelf}:/other:ro": self.role == Role.PLAYER}
        app = service(SERVER, image=self.image, ports=[f"{self.port}:80"], volumes=[mount for mount, used in mounts.items() if used],
                      **{"devices": [f"{self.device}:/dev/gpu"]} if self.device else {},
                      **{} if self.own_network else {"network_mode": "bridge"})
        return json.dumps({"services": {"app": app}, "volumes": {"rows": {}} if self.volume else {}}, indent=1)


@dataclasses.dataclass
class State:
    """One project on one host."""

    containers: dict[str, Json]
    files: dict[tuple[str, str], bytes]  # by place and path

    def differences(self, twin: "State", doubtful: set[str]) -> list[str]:
        """Files with a name in `doubtful` may exist or not."""
        found = []
        for name in sorted({*self.containers, *twin.containers}):
            ours, theirs = self.containers.get(name), twin.containers.get(name)
            if ours is None or theirs is None:
                found.append(f"container {name} is {'gone' if theirs else 'not on the twin'}")
            else:
                found += [f"container {name} has {key} {ours[key]}, and {theirs[key]} on the twin"
                          for key in ours if ours[key] != theirs[key]]
        for key in sorted({*self.files, *twin.files}):
            if Path(key[1]).name not in doubtful and self.files.get(key) != twin.files.get(key):
                fault = "is gone" if key not in self.files else "is not on the twin" if key not in twin.files else "differs"
                found.append(f"{'/'.join(key)} {fault}")
        return found


def containers_of(host: Host) -> dict[str, dict[str, Json]]:
    """By project and name, without the standby's own project."""
    found: dict[str, dict[str, Json]] = {}
    for name, one in inspect_all(host).items():
        if (project := one["Config"]["Labels"].get(PROJECT_LABEL)) and project != OWN_PROJECT:
            found.setdefault(project, {})[name] = one
    return found


def named_volumes(host: Host) -> set[str]:
    return {one["Name"] for one in host.engine.get("/volumes")["Volumes"] or () if one["Name"].endswith("_rows")}


def places(home: Homelab, host: Host, project: Project, containers: dict[str, Any]) -> dict[str, Path]:
    found = {"folder": home.file(host, project.name), "rows": host.path(f"{host.docker_root}/volumes/{project.name}_rows/_data")}
    found |= {place: home.file(host, folder) for place, folder in (("media", project.media), ("shelf", project.shelf)) if folder}
    return found | {"scratch": host.path(mount["Source"]) for one in containers.values() for mount in one["Mounts"]
                    if mount["Destination"] == "/scratch"}


def state_of(home: Homelab, host: Host, project: Project, containers: dict[str, Json]) -> State:
    files = {(place, str(path.relative_to(root))): path.read_bytes() for place, root in places(home, host, project, containers).items()
             if root.is_dir() for path in root.rglob("*") if path.is_file() and ".kith-kept-" not in str(path.relative_to(root))}
    return State({name: shape_of(one) for name, one in containers.items()}, files)


def impose(home: Homelab, twin: Host, project: Project, state: State) -> None:
    """Tells the oracle of a restore, or of another step that discards data on purpose."""
    home.compose(project.name, "down -v", twin)
    project.pull(home, twin)
    home.write(f"{project.name}/compose.yaml", project.compose_file(), twin)
    home.compose(project.name, "create", twin)
    roots = places(home, twin, project, containers_of(twin)[project.name])
    for place in {"folder", "media", "shelf"} & set(roots):
        shutil.rmtree(roots[place], ignore_errors=True)
    for (place, name), content in state.files.items():
        (roots[place] / name).parent.mkdir(parents=True, exist_ok=True)
        (roots[place] / name).write_bytes(content)
    if project.runs:
        home.compose(project.name, "start", twin)
