"""The owner of a Compose project in projects/, who types commands in its folder on the lab's hosts.

    owner = Owner(lab, WordPress)
    visitor = owner.start_under_compose(lab[0])
    owner.install()                                  # or lab.start_agents()
    owner.run(lab[0], f"kith protect --yes --address {owner.floating}")
"""

import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

import bare_host
import project_images
import versions
from folders import mount_own_folder, own_folders
from host import CommandFailed, Host, kith_binary
from lab import Lab
from polling import wait_for
from systemd_host import DATA_FOLDER, SystemdHost
from visitors import Visitor

PROJECTS = Path(__file__).parent / "projects"
DISK_MB = 4000  # for Lab; background fetches of images leave a reserve free
COMMAND_S = 400


def project_state(host: Host, name: str) -> dict[str, Any]:
    return next(one for one in host.kith.get("/kith/v1/projects") if one["name"] == name)


def wait_protected(host: Host, name: str, timeout: float = 180) -> None:
    """Until the project is protected and, by the lag that `host` shows, the standby has every write from before this call."""
    begun = time.monotonic()

    def caught_up() -> bool:
        waited, state = time.monotonic() - begun, project_state(host, name)
        assert state["protection"] == "protected" and state["lag_ms"] / 1000 < waited, (state["summary"], state["objections"])
        return True

    wait_for(caught_up, timeout, f"{host.name} calls {name} protected", every=0.5)


class Terminal:
    """A shell with Compose and kith on each host, in a folder that each host has for itself."""

    only_votes = True

    def __init__(self, lab: Lab, folder: str, compose: Path | None = None) -> None:
        self.lab = lab
        self.floating = f"{lab.subnet}.50"
        self.folder = f"{DATA_FOLDER if lab.systemd or lab.openrc else own_folders(lab)}/{folder}"
        self.commands: list[str] = []
        self.transcript: list[str] = []
        self.installed = False
        for host in lab:
            self.furnish(host, compose)

    def furnish(self, host: Host, compose: Path | None = None) -> None:
        """Also for a host that has replaced another."""
        plugins = Path(host.dir, "home/.docker/cli-plugins")
        plugins.mkdir(parents=True)
        (plugins / "docker-compose").symlink_to(compose or versions.compose())
        if not (self.lab.systemd or self.lab.openrc):
            Path(host.dir, "home/kith").symlink_to(Path(host.binary).absolute())

    def file(self, host: Host, name: str) -> Path:
        return host.path(f"{self.folder}/{name}")

    def edit(self, host: Host, name: str, old: str, new: str) -> None:
        text = self.file(host, name).read_text()
        assert old in text, f"{name} on {host.name} lacks '{old}':\n{text}"
        self.file(host, name).write_text(text.replace(old, new))

    def run(self, host: Host, command: str, text: str = "") -> str:
        """What the terminal shows. `text` is the command's input. A host without the project's folder runs it at home."""
        home, begun = f"{host.dir}/home", time.monotonic()
        settings = [f"HOME={home}", f"PATH={home}:{self.lab.client.parent}:/usr/local/bin:/usr/sbin:/usr/bin"]
        if not (self.lab.systemd or self.lab.openrc):
            settings.append(f"KITH_SOCKET={host.kith_socket}")
        process = host.spawn("env", "-i", "-C", self.folder if self.file(host, "").is_dir() else home, *settings, "bash", "-ec", command,
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        output: str = process.communicate(text, timeout=COMMAND_S)[0]
        self.commands.append(command)
        self.transcript.append(f"{host.name}# {command}\n{output}[exit {process.returncode}, {time.monotonic() - begun:.1f} s]")
        if process.returncode:
            raise CommandFailed([command], process.returncode, output, "")
        return output

    def install(self) -> None:
        """On three hosts with systemd. The third becomes a witness, or with `only_votes` false a full member without Docker."""
        first, second, witness, *_ = self.lab
        self.lab.each(bare_host.strip)
        if witness.has_docker:
            witness.stop_docker()
        # No default route tells the LAN from a VPN here.
        install = {host: f"{bare_host.HOME}/kith install" + f" --address {host.address}" * host.traits.vpn for host in self.lab}
        self.run(first, install[first])
        self.run(second, f"{install[second]} --join -", self.run(first, "kith invite 2>/dev/null"))
        role = "--witness" if self.only_votes or witness.binary != kith_binary() else "--no-docker"
        self.run(witness, f"{install[witness]} {role} --join -", self.run(first, "kith invite 2>/dev/null"))
        self.installed = True

    def boot(self, host: Host) -> None:
        host.power_on(mount=None if self.lab.systemd else mount_own_folder)
        self.lab.on_switch("ip", "neighbour", "flush", "to", host.address)  # a lab host boots with another MAC address
        if isinstance(host, SystemdHost) and self.installed:
            bare_host.link_socket(host)
        if not self.installed:
            host.start_agent(wait=False)
        wait_for(host.kith.answers, 60, f"the agent answers on {host.name}")


class Owner(Terminal):
    def __init__(self, lab: Lab, application: type[Visitor], compose: Path | None = None) -> None:
        super().__init__(lab, application.project, compose)
        self.application = application

    def changed_files(self, host: Host) -> list[str]:
        """Compared with projects/. An empty file there is a database."""
        source = PROJECTS / self.application.project
        originals = {str(path.relative_to(source)): path.read_bytes() for path in source.rglob("*") if path.is_file()}
        return [name for name, content in originals.items() if content and self.file(host, name).read_bytes() != content]

    def start_under_compose(self, host: Host) -> Visitor:
        """Only this host gets the images and the files. The visitor uses its address, and has stored one entry."""
        for name in self.application.images:
            host.docker("load", "-i", str(project_images.archive(name)), timeout=COMMAND_S)
        shutil.copytree(PROJECTS / self.application.project, self.file(host, ""))
        self.run(host, "docker compose --progress quiet up -d")
        visitor = self.application(self.lab, host.address)
        visitor.set_up()
        visitor.store("under-compose")
        if host.drive:
            host.drive.sync()
        return visitor

    def database_host(self) -> Host:
        """By the engines. Exactly one must run the database."""
        service = f"{self.application.project}_{self.application.database}"
        found: list[Host] = [host for host in self.lab if host.init and host.engine.answers() and host.engine.running(service)]
        assert len(found) == 1, f"{service} runs on {[host.name for host in found]}"
        return found[0]

    def state(self, host: Host) -> dict[str, Any]:
        return project_state(host, self.application.project)

    def wait_protected(self, host: Host, timeout: float = 180) -> None:
        wait_protected(host, self.application.project, timeout)
