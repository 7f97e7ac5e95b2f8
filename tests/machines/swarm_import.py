"""`kith import swarm` from a Swarm of the two guests, whose ingress runs on IPVS."""

import contextlib
import time
from collections.abc import Iterator

import setups
from clients import Client, DnsClient, HttpClient
from host import Host
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed

WEB_PORT, DNS_PORT = 8080, 5353
SERVICES = {"web": ("--replicas", "2", "-p", f"{WEB_PORT}:80", "nginx"),
            "dns": ("-p", f"{DNS_PORT}:53/udp", "dnsmasq", "--address=/test/192.0.2.1")}
TASKS = 3
POOL = "10.20.0.0/16"  # Swarm's default would give its ingress network the subnet of this LAN
MOST_LATE_S = 15  # between the start of the last task and an answer for every client
UNDISTURBED_S = 10  # the longest gap that counts as none, on a guest that is busy


def _form_swarm(lab: Testbed) -> None:
    manager, *workers = lab.guests
    manager.docker("swarm", "init", "--advertise-addr", manager.address, "--default-addr-pool", POOL, timeout=WAIT_S)
    token = manager.docker("swarm", "join-token", "-q", "worker").strip()
    for worker in workers:
        worker.docker("swarm", "join", "--token", token, f"{manager.address}:2377", timeout=WAIT_S)
    wait_for(lambda: manager.docker("node", "ls").count(" Ready ") == len(lab.guests), WAIT_S, "Swarm's nodes are ready", every=1)
    for name, arguments in SERVICES.items():
        manager.docker("service", "create", "-d", "--no-resolve-image", "--name", name, *arguments)
    _wait_swarm_runs(manager)


def _wait_swarm_runs(manager: Host) -> None:
    wait_for(lambda: _running(manager.engine.get("/tasks")) == TASKS, WAIT_S, "Swarm runs its tasks", every=2)


def _ipvs_backends(host: Host) -> int:
    return str(host.run("nsenter", "--net=/run/docker/netns/ingress_sbox", "cat", "/proc/net/ip_vs")).count(" Masq ")


def _running(tasks: list[dict[str, dict[str, str]]]) -> int:
    return sum(task["Status"]["State"] == "running" for task in tasks)


@contextlib.contextmanager
def _step(lab: Testbed, clients: list[Client], name: str, most_gap: float = WAIT_S) -> Iterator[None]:
    """Every client is answered soon after the block."""
    begun = time.monotonic()
    yield
    deadline = time.monotonic() + MOST_LATE_S
    for client in clients:
        client.wait_answers(max(deadline - time.monotonic(), 5), count=2)
    gaps = {str(client): round(client.longest_gap(begun), 1) for client in clients}
    assert max(gaps.values()) < most_gap, f"{name}: {gaps}"
    by_kind = (max(gaps[str(client)] for client in clients if isinstance(client, kind)) for kind in (HttpClient, DnsClient))
    lab.report("{}: the longest gap was {} s for TCP, and {} s for UDP".format(name, *by_kind))


def under_steady_clients(lab: Testbed) -> None:
    """clients of Swarm's ingress are answered after the import, after --undo, and after Swarm is removed"""
    manager = lab.guests[0]
    _form_swarm(lab)

    def take_over() -> None:
        lab.shell(manager, "kith import swarm")
        assert (_running(manager.engine.get("/tasks")), _running(manager.tasks())) == (0, TASKS)

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(kind(lab, guest.address, port))
                   for guest in lab.guests for kind, port in ((HttpClient, WEB_PORT), (DnsClient, DNS_PORT))]
        for client in clients:
            client.wait_answers(WAIT_S)
        wait_for(lambda: all(_ipvs_backends(guest) == TASKS for guest in lab.guests), WAIT_S, "IPVS leads to each task", every=2)

        with _step(lab, clients, "installation and dry run", UNDISTURBED_S):
            setups.cluster(lab)
            lab.shell(manager, "kith import swarm --dry-run")
        with _step(lab, clients, "import"):
            take_over()
        with _step(lab, clients, "undo"):
            lab.shell(manager, "kith import swarm --undo")
            _wait_swarm_runs(manager)
            assert not manager.services()
        with _step(lab, clients, "second import"):
            take_over()
        with _step(lab, clients, "swarm leave", UNDISTURBED_S):
            for guest in reversed(lab.guests):
                lab.shell(guest, "docker -H unix:///var/run/docker.sock swarm leave --force")
