"""Docker Compose on one host and kith on two, behind one interface. Both run the files in projects/.

The switch plays a device on the LAN and a client from outside.
"""

import json
import shutil
from pathlib import Path
from typing import Any

import versions
from host import Host
from lab import Lab

PROJECTS = Path(__file__).parent / "projects"
LAN_CLIENT, OUTSIDER = "10.77.0.250", "198.51.100.7"  # the second is reserved for documentation
HOST_PORTS = (2222, 9000)  # of a program that runs on every host
CLOSED = "closed"
PATIENCE_S = 2


def add_clients(lab: Lab) -> None:
    lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fa")  # or it would change with the ports
    for address in ((f"{LAN_CLIENT}/24",), (f"{OUTSIDER}/32",), ("fd77::fa/64", "nodad")):
        lab.on_switch("ip", "address", "add", "dev", "br0", *address)


def ipv6(host: Host) -> str:
    return f"fd77::{host.address.rpartition('.')[2]}"


def prepare(host: Host) -> None:
    """After each boot."""
    host.run("ip", "address", "add", f"{ipv6(host)}/64", "dev", "eth0", "nodad")
    host.run("ip", "route", "add", OUTSIDER, "dev", "eth0")
    host.run("sh", "-c", "mkdir /run/www; echo host > /run/www/index.html")
    for port in HOST_PORTS:
        host.spawn("busybox", "httpd", "-f", "-p", str(port), "-h", "/run/www")


def wget(target: str) -> str:
    """A shell command that prints the page, or CLOSED."""
    return f"busybox timeout {PATIENCE_S} busybox wget -Y off -qO- 'http://{target}' || echo {CLOSED}"


def merged(answers: list[str]) -> str:
    """The answer, if all are equal."""
    return " | ".join(sorted(set(answers)))


class Side:
    """Services are named PROJECT_SERVICE. `host` is the one that the user works on."""

    name = ""

    def __init__(self, *hosts: Host) -> None:
        self.hosts, self.host, self.lab = hosts, hosts[0], hosts[0].lab
        self.folder = f"{self.host.dir}/srv"
        self.noted: dict[str, str] = {}
        shutil.copytree(PROJECTS, self.host.path(self.folder), dirs_exist_ok=True)

    def _up_command(self, project: str, wait: bool) -> list[str]:
        raise NotImplementedError

    def _labels(self, service: str) -> list[str]:
        raise NotImplementedError

    def up(self, project: str, version: int, sound: bool = True) -> None:
        """`sound`: the command must succeed."""
        self.host.run("env", "-C", self.folder, f"VERSION={version}", f"KITH_SOCKET={self.host.kith_socket}",
                      f"DOCKER_HOST=unix://{self.host.docker_socket}", f"DOCKER_CONFIG={self.lab.dir}/docker-config",
                      *self._up_command(project, sound), timeout=330, check=sound)

    def containers(self, service: str) -> list[tuple[Host, dict[str, Any]]]:
        filters = {"label": self._labels(service), "status": ["running"]}
        return [(host, one) for host in self.hosts for one in host.engine.get("/containers/json", filters=filters)]

    def count(self, service: str) -> str:
        return str(len(self.containers(service)))

    def addresses(self, service: str) -> list[str]:
        return [network["IPAddress"] for _, one in self.containers(service) for network in one["NetworkSettings"]["Networks"].values()]

    def sh(self, service: str, script: str) -> str:
        """What the script prints in each container of the service."""
        answers = []
        for host, one in self.containers(service):
            command = {"Cmd": ["sh", "-c", f"exec 2>/dev/null; {script}"], "AttachStdout": True, "Tty": True}
            session = host.engine.call("POST", f"/containers/{one['Id']}/exec", command)["Id"]
            _, out = host.engine.raw("POST", f"/exec/{session}/start", json.dumps({"Tty": True}), {"Content-Type": "application/json"}, 30)
            answers.append(" ".join(out.decode().split()))
        return merged(answers) if answers else f"{service} does not run"

    def get(self, service: str, *targets: str) -> str:
        return merged([self.sh(service, wget(target)) for target in targets])

    def ping(self, service: str, target: str) -> str:
        return self.sh(service, f"ping -c 1 -W {PATIENCE_S} {target} >/dev/null && echo answers || echo {CLOSED}")

    def resolve(self, service: str, name: str) -> list[str]:
        return self.sh(service, f"nslookup -type=a {name} | sed -n 's/^Address: //p'").split()

    def from_host(self, target: str) -> str:
        return str(self.host.run("sh", "-c", wget(target))).strip()

    def from_lan(self, port: int, path: str = "", source: str = LAN_CLIENT) -> str:
        """At every host."""
        return merged([self._curl(f"{host.address}:{port}/{path}", "--interface", source) for host in self.hosts])

    def over_ipv6(self, port: int) -> str:
        return merged([self._curl(f"[{ipv6(host)}]:{port}") for host in self.hosts])

    def routed(self, addresses: list[str], port: int) -> str:
        """From a device on the LAN that uses a host as its gateway."""
        answers = []
        for host in self.hosts:
            for address in addresses:
                self.lab.on_switch("ip", "route", "replace", address, "via", host.address)
                answers.append(self._curl(f"{address}:{port}"))
        return merged(answers)

    def _curl(self, target: str, *options: str) -> str:
        script = f'curl --noproxy "*" -gs -m {PATIENCE_S} "$@" || echo {CLOSED}'
        return str(self.lab.on_switch("sh", "-c", script, "-", *options, f"http://{target}")).strip()

    def started(self, service: str) -> str:
        return merged([host.engine.get(f"/containers/{one['Id']}/json")["State"]["StartedAt"] for host, one in self.containers(service)])


class Compose(Side):
    name = "Compose"

    def _up_command(self, project: str, wait: bool) -> list[str]:
        return [str(versions.compose()), "-f", f"{project}.yaml", "-p", project, "up", "-d"]

    def _labels(self, service: str) -> list[str]:
        return [f"com.docker.compose.{key}={value}" for key, value in zip(("project", "service"), service.split("_"))]


class Kith(Side):
    name = "kith"

    def _up_command(self, project: str, wait: bool) -> list[str]:
        return [str(Path(self.host.binary).absolute()), "deploy", *([] if wait else ["-d"]), "-f", f"{project}.yaml", project]

    def _labels(self, service: str) -> list[str]:
        return [f"com.docker.swarm.service.name={service}"]
