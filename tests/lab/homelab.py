"""A host whose Compose projects are protected in place, its owner's terminal, and visitors on its LAN.

    home = Homelab(lab)                       # primary, standby and, with three hosts, a witness
    home.up("wiki", {"app": site(8001)})
    home.protect()
"""

import http.client
import json
import subprocess
import time
from typing import Any

import stored_names
from host import CommandFailed, Host, kith_binary
from lab import Lab, image_tar
from linux import socket_in
from owner import Terminal
from polling import wait_for

GATE = "/usr/local/sbin/runc"
UNIT = "host-h1"
Json = dict[str, Any]


def script(text: str) -> list[str]:
    """A command that runs `text`, and then waits for SIGTERM."""
    return ["sh", "-c", f"trap 'exit 0' TERM; {text}\nwhile :; do sleep 3600 & wait $$!; done"]


def service(text: str = ":", **keys: Any) -> Json:
    return {"image": "lab:1", "restart": "unless-stopped", "command": script(text), **keys}


def site(port: int, **keys: Any) -> Json:
    """Serves the project's folder `data`."""
    place = {} if "network_mode" in keys else {"ports": [f"{port}:{port}"]}
    return service(f"httpd -p {port} -h /data", **{"volumes": ["./data:/data"], **place, **keys})


def unit_record(host: Host) -> Json:
    spec = next(one["Spec"] for one in host.kith.get("/services") if one["Spec"]["Name"] == f"{UNIT}_containers")
    return dict(json.loads(spec["Labels"]["io.kith.in-place"]))


def items(host: Host, project: str) -> list[str]:
    return sorted(name.rpartition("/")[2] for name in unit_record(host)["projects"][project]["items"])


class Homelab(Terminal):
    only_votes = False  # most tests watch from the third host

    def __init__(self, lab: Lab, agents: bool = True) -> None:
        super().__init__(lab, "stacks")
        self.had_release = False
        self.primary, self.standby = lab[0], lab[1]
        self.witness = lab[2] if len(lab.names) > 2 else None
        lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fa")
        lab.on_switch("ip", "address", "replace", f"{lab.subnet}.250/24", "dev", "br0")
        if agents:
            self.start_agents()

    def start_agents(self) -> None:
        if self.lab.systemd:
            self.install()
        else:
            self.lab.start_agents([self.primary, self.standby], timeout=60)
            if self.witness:
                self.witness.stop_docker()
                self.witness.start_agent(engine={"docker": "none"}, timeout=60)
        wait_for(lambda: len(self.primary.nodes()) == (3 if self.witness else 2), 60, "the hosts have met", every=0.5)

    def run(self, host: Host, command: str, text: str = "") -> str:
        self.had_release |= any(one.binary != kith_binary() for one in self.lab)
        try:
            return super().run(host, command, text)
        finally:
            if "kith " in command and not self.had_release and self.commands[-1:] == [command]:
                stored_names.check(self.transcript[-1], command)

    def write(self, name: str, text: str, host: Host | None = None) -> None:
        path = self.file(host or self.primary, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def compose(self, project: str, words: str, host: Host | None = None) -> str:
        return self.run(host or self.primary, f"cd {project}; docker compose --progress quiet {words}")

    def up(self, project: str, services: Json, host: Host | None = None, **top: Any) -> None:
        self.write(f"{project}/compose.yaml", json.dumps({"services": services, **top}, indent=1), host)
        self.write(f"{project}/data/index.html", f"{project} ok", host)
        self.compose(project, "up -d", host)

    def refused(self, host: Host, command: str) -> str:
        try:
            said = self.run(host, command)
        except CommandFailed as failure:
            return str(failure.out)
        raise AssertionError(f"`{command}` has worked on {host.name}: {said}")

    def release(self, tag: str, version: int, host: Host | None = None, *changes: str) -> None:
        """Moves the tag to a new image, as a pull does. `changes`: Dockerfile instructions."""
        (host or self.primary).import_image(image_tar(), tag, (f"ENV VERSION={version}", *changes))

    def protect(self, options: str = "") -> str:
        return self.run(self.primary, f"kith protect --all --yes --address {self.floating} {options}")

    def projects(self, host: Host) -> dict[str, Json]:
        return {one["name"]: one for one in host.kith.get("/kith/v1/projects")}

    def wait_protected(self, host: Host, *projects: str, timeout: float = 120) -> None:
        """Until `host` serves with these projects, and its standby has all that was written before this call."""
        begun = time.monotonic()

        def caught_up() -> bool:
            waited, (unit,) = time.monotonic() - begun, host.kith.get("/kith/v1/hosts")
            assert unit["primary"] == host.name and {*projects} <= {*unit["projects"]}, unit
            assert unit["protection"] in ("protected", "manual") and unit["lag_ms"] is not None, unit["summary"]
            assert unit["lag_ms"] / 1000 < waited, unit["lag_ms"]
            return True

        wait_for(caught_up, timeout, f"{host.name} is protected", every=0.5)

    def get(self, port: int, path: str = "/", name: str = "", address: str = "") -> str:
        connection = http.client.HTTPConnection(name or "home.test")
        with socket_in(self.lab.switch.pid) as connection.sock:
            connection.sock.settimeout(0.5)
            connection.sock.connect((address or self.floating, port))
            connection.sock.settimeout(10)
            connection.request("GET", path)
            return connection.getresponse().read().decode(errors="replace")

    def wait_page(self, port: int, text: str, timeout: float = 90, **where: str) -> None:
        wait_for(lambda: text in self.get(port, **where), timeout, f"port {port} serves '{text}'", every=0.2)

    def cut_power(self, host: Host) -> None:
        for other in self.lab:
            if other.init and other.drive:
                other.drive.sync()  # Docker does not sync the layers of an image
        host.power_off()

    def boot(self, host: Host) -> None:
        super().boot(host)
        for other in self.lab.others(host.name):
            if other.init:
                other.spawn("ip", "neighbour", "flush", "to", host.address, stdout=subprocess.DEVNULL).wait()


def inspect_all(host: Host) -> dict[str, Json]:
    listed = host.engine.get("/containers/json", all="1")
    found = [host.engine.get(f"/containers/{one['Id']}/json") for one in listed
             if one["Names"] not in (["/kith-gate-canary"], ["/kith-log-options"]) and "io.kith.rehearsal" not in one["Labels"]]
    return {one["Name"][1:]: one for one in found}


def running(host: Host) -> set[str]:
    return {min(one["Names"], key=len)[1:] for one in host.engine.get("/containers/json")}


def fenced(host: Host, name: str) -> bool:
    pid = host.engine.get(f"/containers/{name}/json")["State"]["Pid"]
    return pid == 0 or "kith-fence" in host.run("cat", f"/proc/{pid}/cgroup")


def starts(host: Host) -> dict[str, tuple[str, str]]:
    return {name: (one["Id"], one["State"]["StartedAt"]) for name, one in inspect_all(host).items()}


def shape_of(one: Json) -> Json:
    """What an owner would notice of a container."""
    return {"runs": one["State"]["Running"], "env": sorted(one["Config"]["Env"] or []), "image": one["Config"]["Image"],
            "hash": one["Config"]["Labels"].get("com.docker.compose.config-hash"),
            "networks": sorted(one["NetworkSettings"]["Networks"]), "ports": one["HostConfig"]["PortBindings"] or {},
            "restart": one["HostConfig"]["RestartPolicy"]["Name"],
            "mounts": sorted((mount["Destination"], mount["Type"], mount["RW"]) for mount in one["Mounts"])}


def shapes(host: Host) -> dict[str, Json]:
    return {name: shape_of(one) for name, one in inspect_all(host).items()}
