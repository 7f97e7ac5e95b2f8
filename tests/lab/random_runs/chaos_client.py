"""The users of a chaos run: clients that write, and someone who keeps reading every host's status."""

import contextlib
import functools
import http.client
import itertools
import re
import threading
from collections.abc import Callable, Iterator
from typing import Any

from docker_http import Engine
from linux import socket_in
from operations import ACTIVE
from random_runs.chaos_checks import outages
from random_runs.chaos_history import PROJECTS, PROTECTED, PROXY, ROUTES, SERVICES, STACK, Attempt, Status, Write
from random_runs.chaos_workload import FOLDER, NO_ANSWER, UPLOADS, WIKI_DATA, Cluster, short_name
from systemd_host import SystemdHost

LAN_EVERY_S, LOCAL_EVERY_S, STATUS_EVERY_S = 1, 3, 2
TIMEOUT_S = 3
VOTER_SILENT_S = 20  # after an agent starts
SURVIVES = ("yes", "degraded")
VOLUMES = {UPLOADS: "app", f"{STACK}_db": "db", f"{STACK}_notes": "notes", WIKI_DATA: "wiki"}


class Refused(Exception):
    """An answer that acknowledges nothing."""


def post(init_pid: int, address: tuple[str, int], path: str) -> tuple[str, str]:
    """From the network namespace of that process. Returns the host and the container that acknowledged the write."""
    with socket_in(init_pid) as peer:
        peer.settimeout(TIMEOUT_S)
        peer.connect(address)
        peer.sendall(f"POST {path} HTTP/1.0\r\nContent-Length: 0\r\n\r\n".encode())
        with http.client.HTTPResponse(peer) as answer:
            answer.begin()
            body = answer.read().decode(errors="replace").strip()
    if answer.status != 200 or not (writer := re.fullmatch(r"(\w+)/([\w-]+)\S*", body)):
        raise Refused(f"{answer.status} {answer.reason if body.startswith('<') else ' '.join(body.split())[:120]}")
    return writer[1], writer[2]


def _samples(metrics: str, name: str, label: str) -> list[tuple[str, float]]:
    return [(key, float(value)) for key, value in re.findall(rf'^{name}\{{.*?\b{label}="([^"]*)".*\}} (\S+)$', metrics, re.M)]


def _in_place(service: str, project: dict[str, Any], unit: dict[str, Any]) -> dict[str, Any]:
    """What status says of a Compose service: the health of its unit, unless its project is worse off."""
    starting = any(one["code"] == "service_starting" for one in project["objections"])
    state = project["protection"] if project["protection"] in ("down", "stopped") else "starting" if starting else unit["state"]
    if state == "up":
        state = next((why for name, why in project["not_up"].items() if name in (service, f"{project['name']}-{service}-1")), state)
    return unit | {"name": service, "state": state}


class Users:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.history = cluster, cluster.history
        self._numbers = itertools.count(1)
        self._latest: dict[str, Status] = {}  # by host, while its agent answers
        self._agents: dict[str, tuple[str, float]] = {}  # by host: when its agent says that it started, and when that was first read
        self._attempts: dict[str, Attempt] = {}  # the latest, by route

    @contextlib.contextmanager
    def at_work(self) -> Iterator[None]:
        jobs: list[tuple[Callable[[], object], float]] = [(functools.partial(self._write_from_lan, route), LAN_EVERY_S) for route in ROUTES]
        jobs += [(functools.partial(self._read_status, host), STATUS_EVERY_S) for host in self.cluster.hosts]
        if self.history.majority:
            jobs += [(functools.partial(self._write_locally, host, route), LOCAL_EVERY_S)
                     for host in self.cluster.data_hosts for route in ROUTES]
        stop, crashes = threading.Event(), []

        def repeat(job: Callable[[], object], pause: float) -> None:
            try:
                while not stop.wait(pause):
                    job()
            except Exception as crash:
                crashes.append(crash)

        threads = [threading.Thread(target=repeat, args=job, daemon=True) for job in jobs]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        if crashes:
            raise crashes[0]

    def _write(self, init_pid: int, address: str, route: str) -> str:
        """Stores a file and then its row. Returns the error, if any."""
        key, (project, path, files, rows) = f"key-{next(self._numbers)}", ROUTES[route]
        for kind, service in (("file", files), ("row", rows)):
            begun = self.history.now()
            try:
                host, container = post(init_pid, (address, PROJECTS[project].port), f"/{path}/{kind}/{key}")
            except (OSError, http.client.HTTPException, Refused) as error:
                return f"{kind}: {error}"
            self.history.writes.append(Write(service, kind, key, begun, self.history.now(), host, container))
        return ""

    def _write_from_lan(self, route: str) -> None:
        begun, failed = self.history.now(), self.fails(route)
        attempt = Attempt(route, begun, self._write(self.cluster.lab.switch.pid, PROJECTS[ROUTES[route].project].address, route))
        self.history.attempts.append(attempt)
        self._attempts[route] = attempt
        if attempt.error and not failed:
            self.history.say(f"    {route} fails: {attempt.error}")
        elif failed and not attempt.error:
            *_, outage = outages(self.history.attempts, route)
            self.history.say(f"    {route} is served again after {self.history.now() - outage.start:.0f} s")

    def _write_locally(self, host: SystemdHost, route: str) -> None:
        """The floating address leads to one host only. This client also reaches a second writer on a host that is cut off."""
        if init := host.init:
            self._write(init.pid, "127.0.0.1", route)

    def fails(self, route: str) -> bool:
        return route in self._attempts and bool(self._attempts[route].error)

    def _read_status(self, host: SystemdHost) -> Status | None:
        agent, status = Engine(host.kith_socket, TIMEOUT_S), Status(self.history.now(), host.name)
        try:
            # The lags last: one from before a standby has caught up would contradict the verdict from after it.
            services, own, nodes, projects = (agent.get(f"/kith/v1/{name}") for name in ("health", "status", "nodes", "projects"))
            metrics = agent.raw("GET", "/metrics")[1].decode()
        except NO_ANSWER:
            self._latest.pop(host.name, None)
            return None
        status.warnings = own["warnings"]
        if self.history.in_place:
            services = [_in_place(service, project, unit) for project in projects for service in SERVICES for unit in services
                        if SERVICES[service] == project["name"] and unit["stack"] == project["unit"]]
        for service in services:
            name = short_name(service["name"])
            status.states[name], status.survival[name] = service["state"], service["survival"]
            if service["state"] != "up":
                status.problems.append(f"{name} is {service['state']}. {service['reason']}".strip())
            elif name in (PROXY, *PROTECTED) and service["survival"] not in SURVIVES:
                status.problems.append(f"{name} is not forecast to survive. {service['survival_reason']}".strip())
        status.problems += [f"{name} is not listed" for name in SERVICES if name not in status.states]
        status.problems += [f"{node['name']} is {node['state']}" for node in nodes
                            if node["state"] != "ready" and self.cluster.lab[node["name"]] in self.cluster.data_hosts]
        current = dict(_samples(metrics, "kith_volume_copies_current", "slot"))
        slots = sorted({project["slot"] for project in projects})
        status.problems += [f"{slot} has no current standby" for slot in slots if current.get(slot, 0) < 2]
        status.problems += [project["summary"] for project in projects if project["protection"] != "protected"]
        status.problems += [f"{project['name']}: {operation['summary']}" for project in projects
                            if (operation := project.get("operation")) and operation["state"] in ACTIVE]
        status.protected = [project["name"] for project in projects if project["protection"] == "protected"]
        volumes = VOLUMES | ({FOLDER: "app"} if self.history.in_place else {})
        status.lags = {volumes[volume]: lag for volume, lag in _samples(metrics, "kith_volume_copy_lag_seconds", "volume")
                       if volume in volumes}
        if self._agents.get(host.name, ("", 0))[0] != own["started"]:
            self._agents[host.name] = (own["started"], status.at)
        self.history.statuses.append(status)
        self._latest[host.name] = status
        return status

    def forecast(self) -> list[str]:
        """The services that any host, asked now, says would survive the loss of a host."""
        statuses = [status for status in self.cluster.lab.each(self._read_status) if status]
        return sorted({name for status in statuses for name, survival in status.survival.items()
                       if survival in SURVIVES or SERVICES.get(name) in status.protected})

    def problems(self) -> list[str]:
        """Empty once the client is served, every host says that all is up and protected, and every voter can vote."""
        found = [f"{route} fails: {attempt.error}" for route, attempt in list(self._attempts.items()) if attempt.error]
        viewers: dict[str, list[str]] = {}
        for host in self.cluster.hosts:
            if not (status := self._latest.get(host.name)):
                found.append(f"the agent on {host.name} does not answer")
                continue
            if self.history.majority and status.at - self._agents[host.name][1] < VOTER_SILENT_S:
                found.append(f"the agent on {host.name} has just started")
            for problem in status.problems:
                viewers.setdefault(problem, []).append(host.name)
        return found + [f"{problem} (status on {', '.join(names)})" for problem, names in viewers.items()]
