"""Deploys and queries the stack in shop/: nginx, a web app and PostgreSQL."""

import contextlib
import secrets
from collections.abc import Iterable, Iterator
from pathlib import Path

from cases import each_once
from host import Host
from lab import Lab, wait_for
from traffic import Client

COMPOSE_FILE = Path(__file__).parent / "shop" / "compose.yaml"
IMAGES = ("nginx", "webapp")  # for every host; only the database's host needs PostgreSQL
PORT = 8080
REPLICAS = {"shop_db": 1, "shop_app": 3, "shop_proxy": 2}


def deploy(host: Host, database: Host) -> str:
    """Deploys through `host` and returns what the client printed."""
    database.add_image("postgres")
    host.kith_docker("node", "update", "--label-add", "database=true", database.name)
    host.kith_docker("secret", "create", "db_password", "-", text=secrets.token_hex(12))
    return str(host.kith_docker("stack", "deploy", "-c", str(COMPOSE_FILE), "shop"))


def wait_ready(lab: Lab, hosts: list[Host], timeout: float = 90) -> None:
    """Until every replica is healthy on `hosts`, all their agents know it, and the port answers on each."""
    def converged(service: str) -> bool:
        started = {container["Id"] for host in hosts for container in host.engine.containers(service)}
        for host in hosts:
            statuses = [task["Status"] for task in host.tasks(service) if task["DesiredState"] == "running"]
            healthy = {status["ContainerStatus"]["ContainerID"] for status in statuses if status["State"] == "running"}
            assert healthy == started, f"{service} as {host.name} sees it: {[(one['State'], one.get('Err')) for one in statuses]}"
        return bool(each_once(lab, service, REPLICAS[service], hosts))

    wait_for(lambda: all(map(converged, REPLICAS)), timeout, "every replica of the stack is healthy", every=0.3)
    wait_for(lambda: all(get(hosts[index - 1], host) for index, host in enumerate(hosts)), 20, "every host answers", every=0.3)


def get(source: Host, target: Host) -> str:
    return str(source.run("busybox", "wget", "-qO-", f"http://{target.address}:{PORT}/", timeout=5)).strip()


def fields(answer: str) -> dict[str, str]:
    """The keys visit, version and node."""
    return dict(field.split("=") for field in answer.split())


@contextlib.contextmanager
def traffic(hosts: list[Host]) -> Iterator[list[Client]]:
    """Ten requests a second to each host, sent from its neighbour."""
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Client(hosts[index - 1], host.address, PORT, every=0.1, patience=10))
               for index, host in enumerate(hosts)]


def answers(clients: Iterable[Client]) -> list[dict[str, str]]:
    return [fields(answer) for client in clients for answer in client.answers.elements()]


def stored_visits(database: Host) -> set[str]:
    container = database.engine.containers("shop_db")[0]["Id"]
    return set(database.docker("exec", container, "psql", "-U", "postgres", "-Atc", "SELECT id FROM visits").split())


def busiest(hosts: Iterable[Host]) -> Host:
    """The host whose loss costs the most: one with a proxy, and with as many replicas of the app as possible."""
    return max(hosts, key=lambda host: (host.engine.running("shop_proxy"), host.engine.running("shop_app")))
