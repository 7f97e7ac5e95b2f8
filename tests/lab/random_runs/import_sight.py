"""What a user can see of the hosts, under Swarm or kith. A task is read through /proc, which is far cheaper than `docker exec`."""

import contextlib
import http.client
import os
import re
import socket
import threading
from pathlib import Path

import dns
from docker_http import ApiError, Engine
from host import Host
from lab import Lab
from linux import socket_in
from random_runs.import_checks import Port, Task
from random_runs.import_draw import ANONYMOUS, LAN, LOCAL, SHARED
from random_runs.import_settings import Json

GONE = (OSError, ApiError, http.client.HTTPException)  # a container or its host has ended meanwhile
SERVICE_LABEL = "com.docker.swarm.service.name"
ANSWER_S = 1.0
STATUS = ("Uid", "Gid", "Groups", "CapBnd", "NoNewPrivs", "Seccomp")
CONFIG = ("Tty", "OpenStdin", "StopSignal", "Healthcheck")
HOST_CONFIG = ("Memory", "NanoCpus", "PidsLimit", "Sysctls", "Ulimits")
OWN_MOUNTS = (LOCAL, SHARED, ANONYMOUS, "/fast", "/manual")


class Container:
    """One that runs."""

    def __init__(self, host: Host, container: str) -> None:
        self.host, self.id = host, container
        self.about = host.engine.get(f"/containers/{container}/json")
        self.labels = self.about["Config"]["Labels"]
        self.service = self.labels[SERVICE_LABEL]
        self.pid = self.about["State"]["Pid"]
        self.proc = host.path(f"/proc/{self.pid}")
        self.under_kith = "io.kith.task" in self.labels
        # If replicas start at once on a new macvlan network, Docker can take one for ended and release its address. Swarm replaces it.
        networks = self.about["NetworkSettings"]["Networks"]
        if not self.under_kith and "lan" in networks and not networks["lan"]["IPAddress"]:
            raise ProcessLookupError(f"{self.id} is ending")
        self.mounts = {place: one for place in (LOCAL, SHARED, ANONYMOUS) for one in self.about["Mounts"]
                       if one["Destination"].startswith(place)}

    def file(self, path: str) -> Path:
        return self.proc / "root" / path.lstrip("/")

    def mark_file(self, place: str) -> Path:
        return self.file(self.mounts[place]["Destination"]) / "mark"

    def marks(self) -> dict[str, str]:
        found = {place: file.read_text() if (file := self.mark_file(place)).exists() else "" for place in self.mounts}
        self.file("/task").stat()  # raises if a mark is missing only because the process has ended
        return found

    def write_mark(self, place: str, stage: str) -> None:
        self.mark_file(place).write_text(f"the mark of {stage} on {self.host.name} by {self.id[:6]}")

    def lan_addresses(self) -> list[str]:
        return [one["IPAddress"] for one in self.about["NetworkSettings"]["Networks"].values() if one["IPAddress"].startswith(f"{LAN}.")]

    def _process(self) -> dict[str, object]:
        status = dict(line.split(":", 1) for line in (self.proc / "status").read_text().splitlines())
        variables = dict(one.split("=", 1) for one in (self.proc / "environ").read_text().split("\0") if one)
        if "APP" not in variables:
            raise ProcessLookupError(f"{self.id} does not run its program")
        return {**{f"variable {name}": value for name, value in variables.items()}, **{name: status[name].split() for name in STATUS},
                "command": (self.proc / "cmdline").read_text().split("\0"), "folder": os.readlink(self.proc / "cwd"),
                "OomScoreAdj": (self.proc / "oom_score_adj").read_text()}

    def _files(self) -> dict[str, object]:
        found: dict[str, object] = {"host name": self.file("/etc/hostname").read_text().strip(),
                                    "Hosts": sorted(re.findall(r"printer\S*", self.file("/etc/hosts").read_text()))}
        for folder in ("/", "/run/secrets", "/etc/app"):
            for file in (*self.file(folder).glob("secret-*"), *self.file(folder).glob("config-*")):
                about = file.stat()
                found[f"file {Path(folder, file.name)}"] = f"{about.st_uid}:{about.st_gid} {about.st_mode:o} {file.read_text()}"
        for line in (self.proc / "mountinfo").read_text().splitlines():
            target, options = line.split()[4:6]
            if target.startswith(OWN_MOUNTS):
                found[f"mount {target}"] = line.partition(" - ")[2] + options if target == "/fast" else options[:2]
            elif target == "/":
                found["ReadOnly"] = options[:2]
        return found

    def _socket(self, is_manager: bool) -> str:
        mounted = self.file("/var/run/docker.sock")
        if not mounted.exists():
            return "none"
        manages = mounted.samefile(self.host.kith_socket) if self.under_kith else is_manager
        return "of the cluster" if manages else "of its host"

    def settings(self, node: Json) -> dict[str, str]:
        config, host_config = self.about["Config"], self.about["HostConfig"]
        log = host_config["LogConfig"]
        found = {**self._process(), **self._files(), **{name: config.get(name) or None for name in CONFIG},
                 **{name: host_config.get(name) or None for name in HOST_CONFIG},
                 "DNSConfig": [one for name in ("Dns", "DnsSearch", "DnsOptions") for one in host_config.get(name) or []
                               if not one.endswith(".254")],  # kith's own resolver, which stands in for Swarm's
                 "LogDriver": log if "tag" in log["Config"] else log["Type"],  # kith limits a log that has no options
                 "socket": self._socket(node["Spec"]["Role"] == "manager"),
                 "Labels": sorted(one for one in self.labels.items() if not one[0].startswith(("com.docker.", "io.kith.", "kith."))),
                 "LAN addresses": [int(address.rpartition(".")[2]) // 16 - 7 == int(self.host.address.rpartition(".")[2])
                                   for address in self.lan_addresses()]}
        if ANONYMOUS in self.mounts:
            found["volume label"] = (self.host.engine.get(f"/volumes/{self.mounts[ANONYMOUS]['Name']}")["Labels"] or {}).get("of")
        own = {node["ID"]: "NODE_ID", self.host.name: "NODE_NAME", self.labels["com.docker.swarm.task.id"]: "TASK_ID",
               self.id[:12]: "CONTAINER_ID"}
        pattern = re.compile(rf"\b({'|'.join(map(re.escape, own))})\b")
        return {field: pattern.sub(lambda match: own[match[0]], str(value)) for field, value in found.items()}

    def resolve(self, name: str) -> list[str]:
        with contextlib.suppress(OSError), socket_in(self.host.init.pid, socket.SOCK_DGRAM, process=self.pid) as peer:
            peer.settimeout(ANSWER_S)
            peer.sendto(dns.question(1, name), ("127.0.0.11", 53))
            return list(dns.addresses(peer.recv(4096)))
        return []

    def ask(self, address: str) -> str:
        return _ask_tcp(self.host.init.pid, address, 80, self.pid)


def _ask_tcp(init: int, address: str, port: int, process: int | None = None) -> str:
    try:
        with socket_in(init, process=process) as peer:
            peer.settimeout(ANSWER_S)
            peer.connect((address, port))
            return str(peer.recv(64).decode())
    except OSError as error:
        return f"nothing ({error})"


class Clients:
    """On the LAN. Each client of a UDP port keeps its own port and sends without a pause, as a WireGuard peer does."""

    def __init__(self, lab: Lab) -> None:
        self.switch = lab.switch.pid
        self.steady: dict[tuple[str, int], socket.socket] = {}
        self.closed = threading.Event()
        lab.on_switch("ip", "address", "replace", f"{LAN}.250/24", "dev", "br0")
        threading.Thread(target=self._send, daemon=True).start()

    def _send(self) -> None:
        while not self.closed.wait(1):
            for target, peer in list(self.steady.items()):
                with contextlib.suppress(OSError):
                    peer.sendto(b"?", target)

    def keep_sending(self, address: str, number: int) -> socket.socket:
        if (address, number) not in self.steady:
            self.steady[address, number] = socket_in(self.switch, socket.SOCK_DGRAM)
        return self.steady[address, number]

    def ask(self, address: str, port: Port) -> str:
        if port.protocol == "tcp":
            return _ask_tcp(self.switch, address, port.number)
        peer = self.keep_sending(address, port.number)
        peer.settimeout(0)
        with contextlib.suppress(OSError):
            while peer.recv(64):  # earlier answers
                pass
        try:
            peer.settimeout(ANSWER_S)
            peer.sendto(b"?", (address, port.number))
            return peer.recv(64).decode()
        except OSError as error:
            return f"nothing ({error})"

    def close(self) -> None:
        self.closed.set()
        for peer in self.steady.values():
            peer.close()


class Sight:
    """The tasks of all hosts. A job waits until it has been read, so no run is missed."""

    def __init__(self, lab: Lab, nodes: list[Json], jobs: set[str]) -> None:
        self.lab, self.jobs = lab, jobs
        self.nodes = {node["Description"]["Hostname"]: node for node in nodes}
        self.containers: dict[str, Container] = {}
        self.settings: dict[str, dict[str, str]] = {}
        self.runs: list[Task] = []
        for host in lab:
            self.watch(host)

    def task(self, host: Host, container: str) -> Task:
        if container not in self.settings:
            self.containers[container] = Container(host, container)
            self.settings[container] = self.containers[container].settings(self.nodes[host.name])
        one = self.containers[container]
        return Task(one.service, host.name, container, one.under_kith, self.settings[container], one.marks())

    def running(self) -> list[Task]:
        """Without jobs."""
        found = []
        for host in self.lab:
            for one in host.engine.containers() if host.init else ():
                with contextlib.suppress(*GONE):
                    if one["Labels"][SERVICE_LABEL] not in self.jobs:
                        found.append(self.task(host, one["Id"]))
        return found

    def _read_run(self, host: Host, service: str, container: str) -> None:
        """Under Swarm, a job's first run on a volume leaves the mark that later runs must find."""
        for _ in range(200):  # Docker reports the start before the program runs, on a busy machine by seconds
            with contextlib.suppress(*GONE):
                run, one = self.task(host, container), self.containers[container]
                if not run.under_kith and run.data.get(LOCAL) == "":
                    one.write_mark(LOCAL, "the first run")
                    run = self.task(host, container)
                one.file("/dev/shm/seen").touch()
                self.runs.append(run)
                return
            threading.Event().wait(0.1)
        self.runs.append(Task(service, host.name, container, True, {}, {}))

    def watch(self, host: Host) -> None:
        """Until the host's Docker ends."""
        events = host.engine.events(None, type=["container"], event=["start"])

        def follow() -> None:
            with contextlib.suppress(*GONE):
                for event in events:
                    if (service := event["Actor"]["Attributes"].get(SERVICE_LABEL)) in self.jobs:
                        self._read_run(host, service, event["Actor"]["ID"])

        threading.Thread(target=follow, daemon=True).start()


def attachments(spec: Json) -> list[Json]:
    return list(spec["TaskTemplate"].get("Networks") or spec.get("Networks") or [])


def definitions(api: Engine, names: dict[str, str]) -> dict[str, Json]:
    """By subject, what `docker inspect` shows and no task does. `names`: the hosts' names by their addresses."""
    found = {}
    for one in api.get("/services"):
        spec, template = one["Spec"], one["Spec"]["TaskTemplate"]
        found[f"service {spec['Name']}"] = {
            **{field: spec.get(field) for field in ("Labels", "UpdateConfig", "RollbackConfig")},
            **{field: template.get(field) for field in ("RestartPolicy", "Resources")},
            **{field: template.get("Placement", {}).get(field) for field in ("Preferences", "MaxReplicas", "Platforms")},
            "StopGracePeriod": template["ContainerSpec"].get("StopGracePeriod"),
            "DriverOpts": [attachment.get("DriverOpts") or {} for attachment in attachments(spec)],
            "Ports": sorted((port["Protocol"], port.get("PublishedPort")) for port in one["Endpoint"].get("Ports") or [])}
    for one in api.get("/networks", filters={"scope": ["swarm"]}):
        if not one["Ingress"] and one["Driver"] == "overlay":
            found[f"network {one['Name']}"] = {
                **{field: one[field] for field in ("Internal", "Attachable", "Labels")},
                "Options": {key: value or "set" for key, value in (one["Options"] or {}).items() if not key.endswith("vxlanid_list")},
                "Subnet": [config["Subnet"] for config in one["IPAM"]["Config"] or []]}
    for kind in ("secret", "config"):
        for one in api.get(f"/{kind}s"):
            found[f"{kind} {one['Spec']['Name']}"] = {field: one["Spec"].get(field) for field in ("Labels", "Data", "Templating")}
    for one in api.get("/nodes"):
        address = (one.get("ManagerStatus") or one["Status"])["Addr"].partition(":")[0]
        found[f"node {names[address]}"] = {field: one["Spec"].get(field) for field in ("Labels", "Availability")}
    return found
