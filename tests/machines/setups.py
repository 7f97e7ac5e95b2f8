"""What several scenarios need. Each function does nothing if an earlier scenario has done it."""

from host import Host
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed


def wait_members(lab: Testbed) -> None:
    for host in lab:
        wait_for(lambda: len(host.ready_nodes()) == len(lab.names), WAIT_S, f"{host.name} sees all hosts", every=1)


def cluster(lab: Testbed) -> None:
    first, second, third = lab
    if not first.kith.answers(timeout=30):
        lab.shell(first, "./kith install")
        lab.shell(second, "./kith install --join -", lab.shell(first, "kith invite"))
        lab.shell(third, f"./kith install {'--no-docker' * lab.witness} --join -", lab.shell(first, "kith invite"))
    wait_members(lab)


def service(host: Host, name: str, *arguments: str) -> str:
    """A service with one task on that host; its container."""
    if name not in host.services():
        host.kith_docker("service", "create", "-d", "--name", name, "--constraint", f"node.hostname=={host.name}", *arguments)
    return str(wait_for(lambda: host.engine.containers(name), WAIT_S, f"{name} runs on {host.name}", every=1)[0]["Id"])


def container_names(host: Host) -> set[str]:
    """Of those that run."""
    return {one["Names"][0].lstrip("/") for one in host.engine.get("/containers/json")}
