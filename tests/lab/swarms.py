"""A real Swarm on the lab's hosts, and `kith import swarm` as its user runs it."""

import os
import subprocess

from host import Host
from lab import Lab, wait_for


def form(lab: Lab) -> None:
    """The first host is the only manager."""
    manager = lab[0]
    manager.docker("swarm", "init", "--advertise-addr", manager.address)
    token = manager.docker("swarm", "join-token", "-q", "worker").strip()
    for host in lab.others(manager.name):
        host.docker("swarm", "join", "--token", token, f"{manager.address}:2377", "--advertise-addr", host.address)
    ready = ["ready"] * len(lab.names)
    wait_for(lambda: [node["Status"]["State"] for node in manager.engine.get("/nodes")] == ready, 60, "Swarm's nodes are ready")


def create(manager: Host, name: str, *options: str, command: tuple[str, ...] = ()) -> None:
    manager.docker("service", "create", "-d", "--no-resolve-image", "--name", name, *options, manager.lab.image, *command)


def update(manager: Host, kind: str, *options: str) -> None:
    """`docker node update` or `docker service update`, which Swarm refuses if it writes to the object at the same time."""
    wait_for(lambda: manager.docker(kind, "update", *options), 120, f"Swarm takes the {kind}'s update", every=0.2)


def wait_settled(manager: Host, timeout: float = 120) -> None:
    """Until Swarm runs every task that it wants to, and has none left to stop."""
    def settled() -> bool:
        tasks = manager.engine.get("/tasks")
        states = {(task["DesiredState"], task["Status"]["State"]) for task in tasks}
        return (all(wanted == state or (wanted == "shutdown" and state != "running") for wanted, state in states)
                and {task["ServiceID"] for task in tasks} >= {one["ID"] for one in manager.engine.get("/services")
                                                              if one["Spec"]["Mode"] != {"Replicated": {"Replicas": 0}}})

    wait_for(settled, timeout, "Swarm's services have settled", every=0.2)


def begin(host: Host, *options: str, socket: str = "") -> "subprocess.Popen[str]":
    """Starts the command on that host. Its two outputs are one."""
    process: subprocess.Popen[str] = host.spawn(
        os.path.abspath(host.binary), "import", "swarm", *options, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        env=host.client_env(KITH_SOCKET=socket or host.kith_socket))
    return process


def run(host: Host, *options: str, status: int = 0) -> str:
    """What the command has printed."""
    process = begin(host, "--timeout", "120", *options)
    output = process.communicate(timeout=300)[0]
    assert process.returncode == status, output
    return output
