"""A protected project with snapshots, as releases since 0.3.0 store it.

Its hosts boot systemd, so every stored path is a default one.
"""

import gzip
import io
import json
import re
import shutil
import tarfile
from pathlib import Path
from typing import Any

import suggestions
import versions
from folders import put
from homelab import GATE
from lab import Lab, wait_for
from outside import RestServer
from owner import project_state, wait_protected
from specs import as_stored
from systemd_host import DATA_FOLDER, SystemdHost

LAB: dict[str, Any] = {"hosts": 3, "systemd": True, "disk_mb": 3000}
NAME, ADDRESS, IMAGE = "diary", "10.77.0.81", "diary:1"
COPIES = "/var/lib/docker/kith-copies"
STORED = ("/var/lib/kith", COPIES, "/var/lib/docker/kith-left", "/var/lib/docker/volumes", DATA_FOLDER)
# A snapshot holds the image. That is empty, and borrows the host's busybox, so that the samples hold no program.
BUSYBOX = "/usr/bin/busybox"
COMPOSE = f"""\
services:
  app:
    image: {IMAGE}
    restart: always
    command: [/busybox, sh, -c, "trap exit TERM; /busybox httpd -f & wait"]
    env_file: app.env
    volumes: ["named:/named", "./folder:/folder", "./single.db:/single", "./app.conf:/app.conf:ro", "{BUSYBOX}:/busybox:ro"]
    ports: ["${{PORT}}:80"]
volumes: {{named: {{}}}}
"""
PLACES = ("/named/notes", "/folder/notes", "/single", "/anonymous/notes")


class Diary:
    protect_command = "kith protect"

    def __init__(self, name: str = NAME, parent: str = DATA_FOLDER) -> None:
        self.name, self.folder = name, f"{parent}/{name}"

    def put_files(self, host: SystemdHost, port: int) -> None:
        files = {"compose.yaml": COMPOSE, ".env": f"PORT={port}\n", "app.env": "WORD=env\n", "app.conf": "conf\n", "single.db": ""}
        for name, text in files.items():
            put(host, f"{self.folder}/{name}", text)

    def protect(self, host: SystemdHost, port: int = 8080, address: str = ADDRESS) -> None:
        self.put_files(host, port)
        self.run(host, f"{self.protect_command} --yes --address {address} --exclude {BUSYBOX}")

    def containers(self, host: SystemdHost) -> list[dict[str, Any]]:
        return list(host.engine.containers(f"{self.name}_app"))

    def run(self, host: SystemdHost, script: str) -> str:
        return suggestions.run(host, script, self.folder, 400)

    def inside(self, host: SystemdHost, script: str, *options: str) -> str:
        def attempt() -> list[str]:
            container, = self.containers(host)
            return [host.docker("exec", *options, container["Id"], "/busybox", "sh", "-ec", script)]

        return str(wait_for(attempt, 120, f"{self.name} runs on {host.name}", every=0.5)[0])

    def write(self, host: SystemdHost, note: str) -> None:
        self.inside(host, f"echo {note} | tee {' '.join(PLACES)}")
        wait_protected(host, self.name)

    def check(self, host: SystemdHost, note: str) -> None:
        found = self.inside(host, f"echo $WORD; cat /app.conf {' '.join(PLACES)}").split()
        assert found == ["env", "conf", *[note] * len(PLACES)], found

    def snapshot(self, host: SystemdHost, server: RestServer, options: str = "") -> str:
        setup = f"kith snapshot setup --env-file {server.env_file()} --at '0 0 29 2 *' {options}"
        said = self.run(host, f"{setup}; kith snapshot create {self.name}")
        return str(re.findall(r"Snapshot (\w+) of", said)[0])


class DiaryInPlace(Diary):
    """Docker Compose runs it, on a host that is protected in place. Since 0.4.0."""

    protect_command = "docker compose --progress quiet up -d; kith protect --all"

    def protect(self, host: SystemdHost, port: int = 8080, address: str = ADDRESS) -> None:
        host.lab.add_plugin(versions.compose())
        super().protect(host, port, address)

    def containers(self, host: SystemdHost) -> list[dict[str, Any]]:
        return [one for one in host.engine.get("/containers/json") if one["Names"] == [f"/{self.name}-app-1"]]


def prepare_hosts(lab: Lab) -> None:
    """h3 is the witness."""
    lab.each(lambda host: host.add_image("restic"), lab.others("h3"))
    lab["h3"].write_config(engine={"docker": "none"})


def start_cluster(lab: Lab, binary: Path | None) -> None:
    prepare_hosts(lab)
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("empty"))
    lab["h1"].import_image(layer.getvalue(), IMAGE, ('VOLUME ["/anonymous"]',))
    for host in lab:
        host.binary = binary
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 90, "one cluster", every=0.5)


def settings(host: SystemdHost) -> dict[str, Any]:
    """What the user has set up."""
    project = project_state(host, NAME)
    return {"project": {key: project[key] for key in ("services", "failover", "address", "ports", "directory", "excluded")},
            "services": {one["ID"]: as_stored(one["Spec"]) for one in host.kith.get("/services")},
            "secrets": sorted(one["Spec"]["Name"] for one in host.kith.get("/secrets"))}


def _identities(host: SystemdHost) -> dict[str, str]:
    """By path. A ledger knows a copy by its inode and birth time, which no archive keeps."""
    lines = host.run("find", *STORED, "-exec", "stat", "-c", "%i.%.9W %n", "{}", "+", check=False).splitlines()
    return {path: ".".join(str(int(part)) for part in numbers.split(".")) for numbers, path in (line.split(" ", 1) for line in lines)}


def save_samples(folder: Path, lab: Lab, server: RestServer | None, facts: dict[str, Any], more: tuple[str, ...] = ()) -> None:
    """Leaves the agents frozen. `facts` go to expected.json. `more`: other paths of the hosts."""
    facts = facts | {"key": lab.key, "identities": {}}
    (folder / "image.tar.gz").write_bytes(gzip.compress(lab["h1"].engine.raw("GET", f"/images/{IMAGE}/get")[1]))
    lab.each(lambda host: host.systemctl("kill", "--signal=STOP", "kith", "kith-copier"))  # an orderly stop would move the project
    for host in lab:
        archive = f"{lab.dir}/{host.name}.tar.gz"
        host.run("tar", "--format=posix", "--xattrs", "--ignore-failed-read", "--exclude=backingFsBlockDev", "--exclude=*-shm",
                 "-czf", archive, *STORED, *more, GATE)
        shutil.copy(archive, folder)
    for host in lab.others("h3"):
        ledger = host.run("cat", f"{COPIES}/ledger.json", check=False)
        facts["identities"][host.name] = {path: identity for path, identity in _identities(host).items() if identity in ledger}
    if server:
        shutil.make_archive(str(folder / "repository"), "gztar", server.folder())
    (folder / "expected.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")


def write_samples(folder: Path, binary: Path, diary: Diary) -> None:
    """The snapshot has the note "old", and both copies have "new"."""
    folder.mkdir()
    with Lab(**LAB, patient=True) as lab:
        start_cluster(lab, binary)
        home, server = lab["h1"], RestServer(lab)
        diary.protect(home)
        diary.write(home, "old")
        snapshot = diary.snapshot(home, server, f"--recovery-file {lab.dir}/recovery.json")
        shutil.copyfile(f"{lab.dir}/recovery.json", folder / "recovery.json")
        diary.run(home, f"echo http://{server.address}/sample | kith alerts add phone --no-test --format ntfy -; kith drill")
        diary.write(home, "new")
        save_samples(folder, lab, server, {"snapshot": snapshot, "settings": settings(home)})


def install_samples(folder: Path, lab: Lab, server: RestServer | None = None) -> dict[str, Any]:
    """Starts no agent. Returns expected.json."""
    expected: dict[str, Any] = json.loads((folder / "expected.json").read_text())
    lab.key = expected["key"]

    def install(host: SystemdHost) -> None:
        host.docker("load", "-i", str(folder / "image.tar.gz"))
        host.stop_docker()
        host.run("tar", "--xattrs", "-C", "/", "-xzf", str(folder / f"{host.name}.tar.gz"))
        host.start_docker()
        ledger, now = host.path(f"{COPIES}/ledger.json"), _identities(host)
        for path, identity in expected["identities"].get(host.name, {}).items():
            ledger.write_text(ledger.read_text().replace(identity, now[path]))

    lab.each(install)
    prepare_hosts(lab)
    if server:
        shutil.unpack_archive(folder / "repository.tar.gz", server.folder())
    return expected
