"""The cluster of a chaos run and the projects in chaos_stack/: deploying them, running a user's commands, and reading their data."""

import contextlib
import functools
import http.client
import json
import os
import re
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import bare_host
import suggestions
import versions
from docker_http import ApiError, Engine
from folders import put
from host import CommandFailed
from lab import Lab
from polling import wait_for
from random_runs.chaos_history import PROJECTS, SERVICES, STACK, Command, History, Stored, Usage
from systemd_host import DATA_FOLDER, SystemdHost

SOURCE = Path(__file__).parent / "chaos_stack"
FOLDER = f"{DATA_FOLDER}/{STACK}"
OVERRIDE = "compose.override.yaml"
COMPOSE = "docker -H unix:///run/docker.sock compose"
IMAGES = ("nginx", "ledger", "postgres", "notes", "redis", "restic")
DISK_MB = 4000  # background fetches of images leave a reserve free
CLIENT = "10.77.0.250"
UPLOADS = f"{FOLDER}/uploads"
APPDATA, MEDIA = f"{DATA_FOLDER}/appdata", f"{DATA_FOLDER}/media"
WIKI_DATA = f"{APPDATA}/wiki"
BYSTANDER = "bystander"  # a container outside kith, whose folder lies beside the wiki's
# Each of these folders has a file `.edition`, which only the owner writes. With the service that mounts it, and where.
EDITIONS = {UPLOADS: ("app", "/uploads"), f"{FOLDER}/site": ("proxy", "/site"), WIKI_DATA: ("wiki", "/data"),
            f"{DATA_FOLDER}/wiki/conf": ("wiki", "/conf"), MEDIA: ("gallery", "/media")}
BUILD_SITE = "head -c 200000 /dev/urandom > site/logo.png"  # too large for a project file
COMMAND_S = 120
EAGER_DELAY_S = 20  # instead of 3 minutes, so that a takeover has the same time limit under both policies
ALBUM_FILES = 40
BUSY_SERVICE, BUSY_FILE = "notes", "/data/busy"  # see apps/busy.c
NO_ANSWER = (OSError, http.client.HTTPException, ApiError)

PSQL = "psql -U postgres -qAt -v ON_ERROR_STOP=1 -c"
SQLITE = "sqlite3 -bail -cmd '.timeout 10000' /data/notes.db"
# Shell scripts, by the service in whose container they run. The album stands for old uploads, which nothing writes to.
SETUP = {
    "app": f"mkdir /uploads/album; for n in $(seq {ALBUM_FILES}); do seq $n 10000 > /uploads/album/$n; done",
    "db": f"{PSQL} 'create extension amcheck; create table entries(key text primary key); checkpoint'",
    "notes": f"mkdir /data/files; {SQLITE} 'pragma journal_mode = wal; create table entries(key text primary key)'",
}
FILES = {"app": "find /uploads -maxdepth 1 -type f -exec grep -H . {} + || true",
         "notes": "find /data/files -type f -exec grep -H . {} + || true"}
ROWS = {"db": f"{PSQL} 'select key from entries'", "notes": f"{SQLITE} 'select key from entries'"}
INTEGRITY = {  # they print nothing if all is well
    "app": f"for n in $(seq {ALBUM_FILES}); do seq $n 10000 | cmp - /uploads/album*/$n; done",
    "db": f"""{PSQL} "select msg from verify_heapam('entries'); select bt_index_check('entries_pkey', true)" """,
    "notes": f"{SQLITE} 'pragma integrity_check' | sed /^ok$/d",
}
for _scripts in (SETUP, FILES, ROWS, INTEGRITY):
    _scripts["wiki"] = _scripts["notes"]


def short_name(service: str) -> str:
    """Its name in the Compose file, if it is of one of PROJECTS."""
    project, _, name = service.partition("_")
    return name if name and project in PROJECTS else service


def read_stored(service: str, inside: Callable[[str], str], busy_file: bool) -> Stored:
    """`inside` runs a script in a container with the service's data."""
    found = Stored()
    try:
        if service in FILES:
            lines = (line.rpartition("/")[2].partition(":") for line in inside(FILES[service]).splitlines())
            found.files = [name for name, _, content in lines if content == name]
        if service in ROWS:
            found.rows = inside(ROWS[service]).split()
    except AssertionError as failure:
        return Stored(unreadable=str(failure))
    checks = [INTEGRITY[service], *([f"busy check {BUSY_FILE}"] if busy_file and service == BUSY_SERVICE else [])]
    found.damage = " ".join(word for check in checks for word in inside(f"({check}) 2>&1 || echo failed").split())[:300]
    return found


def _megabytes(host: SystemdHost, paths: list[str]) -> float:
    sizes = host.run("du", "-sk", *paths, check=False).splitlines() if paths else []
    return sum(int(line.split()[0]) for line in sizes) / 1024


class Cluster:
    """h1 and h2 hold the data. A third host is a witness."""

    def __init__(self, lab: Lab, history: History) -> None:
        self.lab, self.history = lab, history
        self.hosts: list[SystemdHost] = list(lab)
        self.data_hosts = self.hosts[:2]
        self.changes: dict[str, Any] = {"services": {}, "volumes": {}}  # the user's edits, as an override file
        self.undeployed: set[str] = set()  # services with an edit that an interrupted deployment may not have applied
        self.editions = dict.fromkeys(EDITIONS, "first")  # what the owner has last put there
        self.command_log = Path(lab.dir, "commands.log")

    def start(self) -> None:
        self.lab.add_plugin(versions.compose())
        self.lab.on_switch("sh", "-ec", f"ip link set br0 address 02:00:00:00:00:fa; ip address add {CLIENT}/24 dev br0")
        for host in self.hosts:
            (host.units / "docker.service.d").mkdir()
            (host.units / "docker.service.d" / "restart.conf").write_text("[Service]\nRestart=always\nRestartSec=2\n")  # as Docker's unit
            host.systemctl("daemon-reload")
        for witness in self.hosts[2:]:
            witness.write_config(engine={"docker": "none"})
        self.lab.each(lambda host: [host.add_image(name) for name in IMAGES], self.data_hosts)
        self.lab.start_agents(ready=False)
        wait_for(lambda: all(len(host.ready_nodes()) == len(self.hosts) and len(host.workers()) == 2 for host in self.hosts),
                 60, "the hosts are one cluster", every=0.5)
        for host in self.data_hosts:
            host.run("install", "-d", "-m755", APPDATA)
            host.docker("run", "-d", f"--name={BYSTANDER}", "--restart=always", f"-v={APPDATA}/{BYSTANDER}:/data", self.lab.image)
        for name, project in PROJECTS.items():
            shutil.copytree(SOURCE / name, self.lab[project.home].path(f"{DATA_FOLDER}/{name}"))
        if self.history.busy_file:
            self._add_busy_writer()
        for folder, (service, _) in EDITIONS.items():
            put(self.lab[PROJECTS[SERVICES[service]].home], f"{folder}/.edition", self.editions[folder])
        self.must_run("sh", "-c", BUILD_SITE)
        self.lab.each(self._protect_host if self.history.in_place else self._protect_all, self.data_hosts)
        for service, script in SETUP.items():
            self.inside(service, script)
        if self.history.busy_file:
            self.inside(BUSY_SERVICE, f"[ -e {BUSY_FILE} ] || busy create {BUSY_FILE}")
        self.lab.each(lambda host: [drive.sync() for drive in host.drives])

    def _add_busy_writer(self) -> None:
        """It joins a service, because one more service would change the choices of a seed's events."""
        file = self.lab[PROJECTS[STACK].home].path(f"{FOLDER}/compose.yaml")
        before, heading, rest = file.read_text().partition(f"\n  {BUSY_SERVICE}:\n")
        file.write_text(before + heading + rest.replace('[sh, -c, "', f'[sh, -c, "busy write {BUSY_FILE} & ', 1))

    def _protect_host(self, home: SystemdHost) -> None:
        own = {name: project for name, project in PROJECTS.items() if project.home == home.name}
        for name, project in own.items():
            file = home.path(f"{DATA_FOLDER}/{name}/compose.yaml")
            file.write_text(file.read_text().replace("$$NODE", "$$(cat /host-name)"))  # Compose has no template for it
            changes = self.changes if name == STACK else {}
            changes["services"] = {one: {"volumes": ["/etc/hostname:/host-name:ro"]} for one in project.services}
            put(home, f"{DATA_FOLDER}/{name}/{OVERRIDE}", json.dumps(changes, indent=1))
            suggestions.run(home, f"{COMPOSE} up -d --wait", f"{DATA_FOLDER}/{name}", 330)
        address = max(project.address for project in own.values())
        suggestions.run(home, f"kith protect --all --yes --stay --skip {BYSTANDER} --address {address}", DATA_FOLDER, 330)

    def verb(self, name: str) -> str:
        """The owner's command for `kith NAME`."""
        return f"{COMPOSE} {name.replace('deploy', 'up -d')}" if self.history.in_place else f"kith {name}"

    def move_command(self, project: str, to: SystemdHost) -> str:
        return f"kith move {'--all -p' if self.history.in_place else '--stack'} {self.history.unit(project)} {to.name}"

    def _protect_all(self, home: SystemdHost) -> None:
        for name, project in PROJECTS.items():
            if project.home == home.name:
                self._protect(name)

    def _protect(self, name: str) -> None:
        project, folder = PROJECTS[name], f"{DATA_FOLDER}/{name}"
        changes = self.changes if name == STACK else {"services": {}}
        command = f"kith protect --yes --address {project.address or 'none'}"
        if not self.history.majority:
            command += " --failover eager"
            changes["services"] = {one: {"deploy": {"labels": {"io.kith.volume-delay": f"{EAGER_DELAY_S}s"}}} for one in project.services}
        put(self.lab[project.home], f"{folder}/{OVERRIDE}", json.dumps(changes, indent=1))
        suggestions.run(self.lab[project.home], command, folder, 330)

    def must_run(self, *command: str) -> None:
        if self.type(self.hosts[0], *command).wait(330):
            raise RuntimeError(f"`{' '.join(command)}` failed:\n{self.command_log.read_text()}")

    def _save_changes(self, host: SystemdHost) -> None:
        with open(host.path(f"{FOLDER}/{OVERRIDE}"), "w") as file:
            print(json.dumps(self.changes, indent=1), file=file, flush=True)
            os.fsync(file.fileno())

    def boot(self, host: SystemdHost) -> None:
        host.power_on()
        host.start_agent(timeout=60)

    def shut_down(self, hosts: list[SystemdHost]) -> None:
        self.lab.each(bare_host.shut_down, hosts)

    def type(self, host: SystemdHost, *argv: str, project: str = STACK) -> "subprocess.Popen[bytes]":
        """Starts a user's command in the project's folder. Its output goes to `command_log`."""
        settings = {"DOCKER_HOST": f"unix://{host.api_socket}", "PATH": f"{self.lab.client.parent}:/usr/local/bin:/usr/sbin:/usr/bin"}
        with open(self.command_log, "a") as log:
            print(f"{self.history.now():.1f} {host.name}$ {' '.join(argv)}", file=log, flush=True)
            folder = f"{DATA_FOLDER}/{project}"  # a standby in place has only a marker there
            process: subprocess.Popen[bytes] = host.spawn("env", "-i", "-C", folder if os.path.isdir(host.path(folder)) else "/",
                                                          *(f"{key}={value}" for key, value in settings.items()),
                                                          *argv, stdout=log, stderr=log)
        return process

    def attempt(self, host: SystemdHost, script: str, project: str = "", answer: str = "") -> suggestions.Outcome:
        """A shell script in the project's folder, to its end."""
        begun = self.history.now()
        outcome = suggestions.attempt(host, script, f"{DATA_FOLDER}/{project}", COMMAND_S, answer)
        with open(self.command_log, "a") as log:
            print(f"{begun:.1f} {host.name}:{project}$ {script}\n{outcome.output}[{outcome.status}]", file=log)
        return outcome

    def expect(self, host: SystemdHost, script: str, project: str = "", answer: str = "") -> str:
        """The same, for one whose failure is a finding. Returns its output."""
        self.history.say(f"  {host.name}:{project}$ {script}")
        command = Command(self.history.now(), host.name, script, *self.attempt(host, script, project, answer))
        self.history.commands.append(command)
        return command.output

    def deploy(self, host: SystemdHost) -> "subprocess.Popen[bytes]":
        """The changes include those of an interrupted deployment on the other host, so the user has merged them."""
        self._save_changes(host)
        if self.history.in_place:
            return self.type(host, "env", f"DOCKER_CONFIG={self.lab.dir}/docker-config", *self.verb("deploy").split())
        return self.type(host, "kith", "deploy", *(["--force"] if self.undeployed else []))

    def containers(self) -> dict[str, str]:
        """What runs, by the engines that answer: "SERVICE on HOST": ID."""
        found = {}
        for host in self.data_hosts:
            with contextlib.suppress(*NO_ANSWER):
                for one in Engine(host.docker_socket, 10).get("/containers/json"):
                    label = "com.docker.compose.service" if self.history.in_place else "com.docker.swarm.service.name"
                    if service := one["Labels"].get(label):  # restic's containers have none
                        found[f"{short_name(service)} on {host.name}"] = one["Id"]
                    elif one["Names"] == [f"/{BYSTANDER}"]:
                        found[f"{BYSTANDER} on {host.name}"] = one["Id"]
        return dict(sorted(found.items()))

    def running(self, service: str) -> list[tuple[SystemdHost, str]]:
        """Each host that runs it, with the container."""
        containers = self.containers()
        return [(host, containers[place]) for host in self.data_hosts if (place := f"{service} on {host.name}") in containers]

    def inside(self, service: str, script: str, timeout: float = 15) -> str:
        """The output of a script in the service's container. `docker exec` fails while the copier has frozen it, so it may run twice."""
        def attempt() -> list[str]:
            if not (places := self.running(service)):
                raise LookupError(f"{service} runs on no host")
            try:
                return [places[0][0].docker("exec", places[0][1], "sh", "-ec", script)]
            except CommandFailed as failure:
                raise RuntimeError((failure.error or failure.out).strip()) from None

        return str(wait_for(attempt, timeout, f"a command succeeds in {service}", every=1)[0])

    def look_at_folders(self) -> None:
        for folder, (service, target) in EDITIONS.items():
            for host, container in self.running(service):
                process = host.engine.get(f"/containers/{container}/json")["State"]["Pid"]
                found = host.run("cat", f"/proc/{process}/root{target}/.edition", check=False).strip()
                self.history.see(f"the edition of {folder} that {service} has", self.editions[folder], found or "none")
        for host in self.data_hosts:
            self.history.see(f"the mode of {APPDATA} on {host.name}", "755", f"{host.path(APPDATA).stat().st_mode & 0o7777:o}")

    def look_at_busy_file(self) -> None:
        found = self.inside(BUSY_SERVICE, f"busy check {BUSY_FILE} 2>&1 && echo intact; pidof busy >/dev/null || echo without a writer")
        self.history.see("the busy file", "intact", " ".join(found.split()))

    def stored(self, service: str) -> Stored:
        if not self.running(service):
            return Stored(unreadable="it runs on no host")
        return read_stored(service, functools.partial(self.inside, service), self.history.busy_file)

    def usage(self, host: SystemdHost) -> Usage:
        memory = {}
        for unit in ("kith", "kith-copier"):
            with contextlib.suppress(FileNotFoundError):  # it is not running
                status = host.path(f"/proc/{host.unit_property('MainPID', unit)}/status").read_text()
                memory[unit] = sum(int(size) for size in re.findall(r"RssAnon:\s+(\d+)", status)) / 1024
        set_aside = [one["path"] for one in host.kith.get("/kith/v1/volumes", sizes="0")["volumes"]
                     if one["node"] == host.name and "path" in one]
        for_snapshots = [f"{host.docker_root}/{place}-{self.history.unit(STACK)}"
                         for place in ("kith-copies/checkpoint", "volumes/kith-restic-builds")]
        disks = [os.statvfs(host.path(drive.mount_point)) for drive in host.drives]
        return Usage(sum((disk.f_blocks - disk.f_bfree) * disk.f_frsize for disk in disks) / 2**20, _megabytes(host, set_aside), memory,
                     _megabytes(host, for_snapshots))
