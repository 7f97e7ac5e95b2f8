"""A swarm in which every Docker host is a manager."""

from host import Host
from lab import Lab, wait_for
from majority import start_with_witness


def form(lab: Lab) -> list[Host]:
    """The managers. The first is the leader."""
    first, *others = managers = [host for host in lab if host.has_docker]
    first.docker("swarm", "init", "--advertise-addr", first.address)
    token = first.docker("swarm", "join-token", "-q", "manager").strip()
    for host in others:
        host.docker("swarm", "join", "--token", token, f"{first.address}:2377", "--advertise-addr", host.address)
    wait_for(lambda: [one["Status"]["State"] for one in first.engine.get("/nodes")] == ["ready"] * len(managers), 90,
             "Swarm's managers are ready", every=0.5)
    return managers


def start_agents(lab: Lab) -> None:
    if lab.witness:
        start_with_witness(lab)
    else:
        lab.start_agents(timeout=60)
