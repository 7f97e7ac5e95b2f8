"""The cluster of a chaos run and the project in chaos_stack/: deploying it, running a user's commands, and reading its data."""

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
from chaos_history import PROTECTED, SERVICES, History, Stored, Usage
from docker_http import ApiError
from host import CommandFailed
from lab import Lab
from polling import wait_for
from systemd_host import DATA_FOLDER, SystemdHost

STACK = "chaos"
SOURCE = Path(__file__).parent / "chaos_stack"
FOLDER = f"{DATA_FOLDER}/{STACK}"
OVERRIDE = "compose.override.yaml"
IMAGES = ("nginx", "ledger", "postgres", "notes", "redis", "restic")
DISK_MB = 4000  # background fetches of images leave a reserve free
FLOATING, CLIENT = "10.77.0.80", "10.77.0.250"
UPLOADS = f"{FOLDER}/uploads"
EAGER_DELAY_S = 20  # instead of 3 minutes, so that a takeover has the same time limit under both policies
ALBUM_FILES = 40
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


def read_stored(service: str, inside: Callable[[str], str]) -> Stored:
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
    found.damage = " ".join(inside(f"({INTEGRITY[service]}) 2>&1 || echo failed").split())[:300]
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
        self.is_project = False  # `kith protect` has run
        self.command_log = Path(lab.dir, "commands.log")

    def start(self, with_labels: bool) -> None:
        """`with_labels`: for a release without `kith protect`."""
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
        shutil.copytree(SOURCE, self.hosts[0].path(FOLDER))
        if with_labels:
            self._deploy_with_labels()
        else:
            self.protect()
        for service, script in SETUP.items():
            self.inside(service, script)
        self.lab.each(lambda host: host.drive.sync())

    def _deploy_with_labels(self) -> None:
        self.hosts[1].run("mkdir", FOLDER)
        self._set_up(PROTECTED, f"FAILOVER={'majority' if self.history.majority else 'eager'}", f"ADDRESS={FLOATING}",
                     "kith", "deploy", "-f", "compose.yaml", "-f", "labels.yaml", "-f", OVERRIDE)

    def protect(self) -> None:
        policy = [] if self.history.majority else ["--failover", "eager"]
        self._set_up(SERVICES, "kith", "protect", "--yes", "--address", FLOATING, *policy)
        self.is_project = True

    def _set_up(self, copied: tuple[str, ...], *command: str) -> None:
        if not self.history.majority:
            self.changes["services"] = {name: {"deploy": {"labels": {"io.kith.volume-delay": f"{EAGER_DELAY_S}s"}}} for name in copied}
        self._save_changes(self.hosts[0])
        self.must_run(*command)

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

    def type(self, host: SystemdHost, *argv: str) -> "subprocess.Popen[bytes]":
        """Starts a user's command in the project's folder. Its output goes to `command_log`."""
        settings = {"DOCKER_HOST": f"unix://{host.api_socket}", "PATH": f"{self.lab.client.parent}:/usr/local/bin:/usr/sbin:/usr/bin"}
        with open(self.command_log, "a") as log:
            print(f"{self.history.now():.1f} {host.name}$ {' '.join(argv)}", file=log, flush=True)
            process: subprocess.Popen[bytes] = host.spawn("env", "-i", "-C", FOLDER, *(f"{key}={value}" for key, value in settings.items()),
                                                          *argv, stdout=log, stderr=log)
        return process

    def deploy(self, host: SystemdHost) -> "subprocess.Popen[bytes]":
        """The changes include those of an interrupted deployment on the other host, so the user has merged them."""
        self._save_changes(host)
        return self.type(host, "kith", "deploy", *(["--force"] if self.undeployed else []))

    def containers(self) -> dict[str, str]:
        """What runs, by the engines that answer: "SERVICE on HOST": ID."""
        found = {}
        for host in self.data_hosts:
            with contextlib.suppress(*NO_ANSWER):
                for one in host.engine.containers():
                    if service := one["Labels"].get("com.docker.swarm.service.name"):  # restic's containers have none
                        found[f"{service.removeprefix(f'{STACK}_')} on {host.name}"] = one["Id"]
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

    def stored(self, service: str) -> Stored:
        if not self.running(service):
            return Stored(unreadable="it runs on no host")
        return read_stored(service, functools.partial(self.inside, service))

    def usage(self, host: SystemdHost) -> Usage:
        memory = {}
        for unit in ("kith", "kith-copier"):
            with contextlib.suppress(FileNotFoundError):  # it is not running
                status = host.path(f"/proc/{host.unit_property('MainPID', unit)}/status").read_text()
                memory[unit] = sum(int(size) for size in re.findall(r"RssAnon:\s+(\d+)", status)) / 1024
        set_aside = [one["path"] for one in host.kith.get("/kith/v1/volumes", sizes="0")["volumes"]
                     if one["node"] == host.name and "path" in one]
        for_snapshots = [f"{host.docker_root}/kith-copies/checkpoint-{STACK}", f"{host.docker_root}/volumes/kith-restic-builds-{STACK}"]
        disk = os.statvfs(host.path(DATA_FOLDER))
        return Usage((disk.f_blocks - disk.f_bfree) * disk.f_frsize / 2**20, _megabytes(host, set_aside), memory,
                     _megabytes(host, for_snapshots))
