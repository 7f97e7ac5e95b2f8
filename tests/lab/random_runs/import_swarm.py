"""Builds a drawn Swarm on the lab's hosts, and lives through its past."""

import functools
import io
import json
import os
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Callable
from pathlib import Path

from docker_http import ApiError, Engine
from downloads import cached, unpack_debian
from host import Host
from lab import Lab, wait_for
from random_runs.import_checks import Port, Record, allowed_hosts
from random_runs.import_draw import ANONYMOUS, IMAGE, IMAGE_WITH_VOLUME, Kind, Service, World
from random_runs.import_settings import Json
from random_runs.import_sight import Sight, attachments

PLAIN_CONTAINER = "house"
KITH_SOCKET = "/run/kith/docker.sock"  # as on real hosts, one path that leads to each host's own agent
SETUP_S = 180
ENDED = ("complete", "shutdown", "failed", "rejected", "orphaned")
BINDFS = ("bindfs", "libfuse2")


@functools.cache
def image_tar() -> bytes:
    with tempfile.TemporaryDirectory() as folder, io.BytesIO() as buffer:
        subprocess.run(["cc", "-static", "-Os", "-s", "-o", f"{folder}/task", Path(__file__).with_name("import_task.c")], check=True)
        os.utime(f"{folder}/task", (0, 0))  # the same image on each host
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            tar.add(f"{folder}/task", "task")
        return buffer.getvalue()


def bindfs() -> Path:
    return cached("bindfs", BINDFS, lambda folder: unpack_debian("bookworm", BINDFS, folder))


def update(api: Engine, path: str, change: Callable[[Json], object], version: str = "") -> None:
    """Reads a spec, changes it and posts it, as a scheduler does. Swarm refuses that if it has written to the object meanwhile."""
    def attempt() -> bool:
        found = api.get(version + path)
        change(found["Spec"])
        api.call("POST", f"{version}{path}/update", found["Spec"], version=str(found["Version"]["Index"]))
        return True

    wait_for(attempt, 60, f"{path} takes the update", every=0.3)


def force(service: Service, spec: Json) -> None:
    spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
    if service.kind is Kind.ONE_SHOT:
        spec["Mode"]["Replicated"]["Replicas"] = 1


class Swarm:
    def __init__(self, lab: Lab, world: World) -> None:
        self.lab, self.world = lab, world
        self.manager: Host = lab[0]
        self.api = Engine(self.manager.docker_socket, timeout=60)
        self.services = {one.name: one for one in world.services}
        self.ids: dict[str, str] = {}
        self.lab.each(self._furnish)
        self._form()
        self.sight = Sight(lab, self.api.get("/nodes"), {one.name for one in world.services if one.kind.ends})

    def mount(self, host: Host) -> None:
        """At each boot. The lab has no GlusterFS, so another FUSE program stands in under its type."""
        host.run("mount", "--bind", f"{host.dir}/srv", f"{self.lab.dir}/srv")
        host.run("sh", "-c", f"mkdir -p {Path(KITH_SOCKET).parent} && ln -sf {host.kith_socket} {KITH_SOCKET}")
        if "@share" in json.dumps([one.spec for one in self.world.services]):
            root = bindfs()
            host.spawn(str(root / "usr/bin/bindfs"), "-f", "-o", "subtype=glusterfs", f"{self.lab.dir}/brick", f"{self.lab.dir}/share",
                       env=os.environ | {"LD_LIBRARY_PATH": str(next(root.rglob("libfuse.so.2")).parent)})
            wait_for(lambda: "fuse.glusterfs" in host.path("/proc/1/mounts").read_text(), SETUP_S, "the share is mounted", every=0.1)

    def _furnish(self, host: Host) -> None:
        for folder in ("srv", "share", f"{host.name}/srv/manual", *(f"brick/{name}" for name in self.services),
                       *(f"{host.name}/srv/{name}/part" for name in self.services)):
            Path(self.lab.dir, folder).mkdir(parents=True, exist_ok=True)
        self.mount(host)
        host.docker_options = self.world.nodes[self.lab.names.index(host.name)].docker_options
        if host.docker_options:
            host.restart_docker()
        host.import_image(image_tar(), IMAGE, changes=())
        host.import_image(image_tar(), IMAGE_WITH_VOLUME, changes=(f"VOLUME {ANONYMOUS}",))

    def _form(self) -> None:
        # With the default heartbeat, Swarm moves tasks when the test machine stalls.
        self.manager.docker("swarm", "init", "--advertise-addr", self.manager.address, "--dispatcher-heartbeat", "60s",
                            "--task-history-limit", str(self.world.history_limit))
        tokens = self.api.get("/swarm")["JoinTokens"]
        for node in self.world.nodes[1:]:
            host = self.lab[node.name]
            host.engine.call("POST", "/swarm/join", {"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": host.address,
                                                     "RemoteAddrs": [f"{self.manager.address}:2377"],
                                                     "JoinToken": tokens[node.spec["Role"].title()]}, timeout=SETUP_S)
        self.wait_nodes()
        self.ids = {one["Description"]["Hostname"]: one["ID"] for one in self.api.get("/nodes")}
        for node in self.world.nodes:
            paused_later = {"Availability": "active"} if node.spec["Availability"] == "pause" else {}
            self.change_node(node.name, node.spec | paused_later)

    def wait_nodes(self) -> None:
        ready = ["ready"] * len(self.world.nodes)
        wait_for(lambda: [one["Status"]["State"] for one in self.api.get("/nodes", timeout=5)] == ready, SETUP_S,
                 "Swarm's nodes are ready", every=0.5)

    def change_node(self, name: str, fields: Json) -> None:
        update(self.api, f"/nodes/{self.ids[name]}", lambda spec: spec.update(fields))

    def change_service(self, name: str, change: Callable[[Json], object]) -> None:
        update(self.api, f"/services/{name}", change, self.services[name].api)

    def _create(self, path: str, body: Json, host: Host | None = None) -> None:
        host = host or self.manager
        text = json.dumps(body).replace("@srv", f"{self.lab.dir}/srv").replace("@share", f"{self.lab.dir}/share")
        text = re.sub("@id:([^@]+)@", lambda match: self.ids[match[1]], text.replace("@card", host.traits.card))
        made = host.engine.call("POST", f"{path}/create", json.loads(text), timeout=SETUP_S)
        self.ids[body["Name"]] = made.get("ID") or made["Id"]

    def create(self) -> None:
        for host, body in zip(self.lab, self.world.host_networks):
            self._create("/networks", body, host)
        for body in self.world.networks:
            if body.get("Ingress"):
                self.api.call("DELETE", "/networks/ingress")
                wait_for(lambda: not self.api.get("/networks", filters={"name": ["ingress"]}), SETUP_S, "the ingress is gone", every=0.3)
            self._create("/networks", body)
        for kind, bodies in (("/secrets", self.world.secrets), ("/configs", self.world.configs)):
            for body in bodies:
                self._create(kind, body)
        for service in self.world.services:
            self._create(f"{service.api}/services", service.spec)
        self.settle()

    def _unsettled(self) -> list[str]:
        services = {one["ID"]: one for one in self.api.get("/services")}
        found = [f"{one['Spec']['Name']} is updated" for one in services.values()
                 if one.get("UpdateStatus", {}).get("State") in ("updating", "rollback_started")
                 and self.services[one["Spec"]["Name"]].kind is not Kind.PERIODIC
                 and self._all_placed(one["ID"])]
        for task in self.api.get("/tasks"):
            name = services[task["ServiceID"]]["Spec"]["Name"] if task["ServiceID"] in services else ""
            state, wanted, error = task["Status"]["State"], task["DesiredState"], task["Status"].get("Err", "")
            kind = self.services[name].kind if name in self.services else None
            if not (state in ENDED and wanted not in ("running", "ready") or state == "pending" and error
                    or not task.get("NodeID") and wanted in ("shutdown", "remove")
                    or state == wanted == ("ready" if kind is Kind.PERIODIC else "running" if kind and not kind.ends else "")):
                found.append(f"{name} is {state} and should be {wanted}: {error}")
        return found

    def _all_placed(self, service: str) -> bool:
        """An update of a service with a pending replica never ends."""
        return all(task["Status"]["State"] != "pending" for task in self.api.get("/tasks", filters={"service": [service]}))

    def settle(self) -> None:
        """Until Swarm has had nothing to do for three polls."""
        quiet = 0

        def settled() -> bool:
            nonlocal quiet
            quiet = 0 if (busy := self._unsettled()) else quiet + 1
            assert not busy, busy
            return quiet >= 3

        wait_for(settled, SETUP_S, "Swarm has settled", every=0.5)

    def _scale(self, name: str, replicas: int) -> None:
        self.change_service(name, lambda spec: spec["Mode"]["Replicated"].update(Replicas=replicas))

    def _happen(self, what: str, name: str) -> None:
        if what == "drain":
            self.change_node(name, {"Availability": "drain"})
            self.settle()
            self.change_node(name, {"Availability": "active"})
        elif what == "scale to 0":
            self._scale(name, 0)
        elif what == "scale up and down":
            replicas = self.services[name].spec["Mode"]["Replicated"]["Replicas"]
            self._scale(name, replicas + 1)
            self.settle()
            self._scale(name, replicas)
        else:
            self.change_service(name, functools.partial(force, self.services[name]))
            if what == "roll back":
                self.settle()
                done = self.manager.docker("service", "rollback", "-d", name, check=False)
                # Swarm rolls back no service whose networks are in the older field.
                assert done.returncode == 0 or "networks must be migrated" in done.stderr, done.stderr

    def live(self, say: Callable[[str], None]) -> None:
        """Before each event, the tasks write to their data, so that a move leaves an outdated volume behind."""
        for what, name in self.world.past:
            for task in self.sight.running():
                for place in task.data:
                    self.sight.containers[task.container].write_mark(place, "the past")
            self._happen(what, name)
            self.settle()
            say(f"under Swarm: {what} {name}")
        if self.world.plain_container:
            node, network = self.world.plain_container
            host = self.lab[node]

            def start() -> str:  # Docker can remove the network from a node while a container is attached to it
                host.docker("rm", "-f", PLAIN_CONTAINER, check=False)
                return str(host.docker("run", "-d", "--name", PLAIN_CONTAINER, "--restart", "unless-stopped", "--network", network,
                                       "-e", f"APP={PLAIN_CONTAINER}", IMAGE, "/task", "serve", timeout=SETUP_S))

            wait_for(start, SETUP_S, "the plain container runs", every=1)
        for one in self.world.nodes:
            if one.spec["Availability"] == "pause":
                self.change_node(one.name, one.spec)

    def remove(self, subject: str) -> None:
        """With the services that use it."""
        kind, name = subject.split()
        for service in list(self.services.values()):
            if service.name == name or (kind != "service" and f'"{name}"' in json.dumps(service.spec)):
                self.api.call("DELETE", f"/services/{self.services.pop(service.name).name}")
        if self.world.plain_container and name in (PLAIN_CONTAINER, self.world.plain_container[1]):
            self.lab[self.world.plain_container[0]].docker("rm", "-f", PLAIN_CONTAINER)
            self.world.plain_container = None

        def removed() -> bool:
            try:
                self.api.call("DELETE", f"/{kind}s/{name}")
            except ApiError as error:
                return bool(error.status == 404)
            return True

        wait_for(removed, SETUP_S, f"{subject} is removed", every=0.5)

    def record(self, service: Service) -> Record:
        """What Swarm's API says about it."""
        found = self.api.get(f"/services/{service.name}")
        spec, mode = found["Spec"], next(iter(found["Spec"]["Mode"].values()))
        ports = [Port(one["Protocol"], one["PublishedPort"], one["PublishMode"] == "ingress") for one in found["Endpoint"].get("Ports", [])]
        ports += [Port("tcp", int(one[5:]), False) for one in spec["TaskTemplate"]["ContainerSpec"]["Env"] if one.startswith("PORT=")]
        slots = {one.get("Slot", 0) for one in self.api.get("/tasks", filters={"service": [found["ID"]], "desired-state": ["running"]})}
        most = 1 if any(not port.on_every_host for port in ports) else spec["TaskTemplate"].get("Placement", {}).get("MaxReplicas", 0)
        internal = {one["Name"] for one in self.world.networks if one.get("Internal")}
        joined = {one["Target"] for one in attachments(service.spec)}
        if joined and joined <= internal and not any(port.on_every_host for port in ports):
            ports = []  # Docker publishes no port of a container that is only on internal networks
        return Record(service.name, service.kind, allowed_hosts(spec, self.api.get("/nodes")),
                      mode.get("Replicas", mode.get("TotalCompletions", 0)), most, max(slots, default=0) > len(slots), ports)

    def peers(self) -> dict[str, dict[str, str]]:
        """For each service, the names that it can look up, and the service behind each."""
        overlays = {one["Name"] for one in self.world.networks if one["Driver"] == "overlay"}
        members = [(one.name, attachment) for one in self.services.values() for attachment in attachments(one.spec)
                   if attachment["Target"] in overlays]
        return {asker: {name: peer for peer, there in members if there["Target"] == own["Target"]
                        for name in (peer, f"tasks.{peer}", *there.get("Aliases", []))} for asker, own in members}
