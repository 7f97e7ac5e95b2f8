"""Containers on overlay networks, and whether they reach each other."""

import json
import subprocess
import sys
from collections.abc import Sequence
from typing import Any

from cases import wait_networks
from host import Host
from lab import Lab
from polling import wait_for

SERVER = "nc -ll -p 7000 -e cat"  # busybox: each connection is served by a process of its own
RECEIVE = """
import hashlib, socket
peer, sender = socket.create_server(("", 7001)).accept()
total = hashlib.md5()
while piece := peer.recv(65536):
    total.update(piece)
print(sender[0], total.hexdigest())
"""
SEND = """
import hashlib, os, socket, sys, time
while True:
    try:
        peer = socket.create_connection((sys.argv[1], 7001), 5)
        break
    except ConnectionRefusedError:
        time.sleep(0.05)
total = hashlib.md5()
for _ in range(int(sys.argv[2])):
    piece = os.urandom(1 << 16)
    total.update(piece)
    peer.sendall(piece)
print(peer.getsockname()[0], total.hexdigest())
"""


def inspect(host: Host, network: str) -> dict[str, Any]:
    return json.loads(host.kith_docker("network", "inspect", network))[0]


def address_of(host: Host, container: str, network: str) -> str:
    def networks() -> dict[str, Any]:
        return json.loads(host.docker("inspect", container))[0]["NetworkSettings"]["Networks"]

    wait_for(lambda: networks().get(network, {}).get("IPAddress"), 5, f"{container} is on {network}")
    shown = networks()[network]
    assert shown["MacAddress"] == "02:42:" + ":".join(f"{int(part):02x}" for part in shown["IPAddress"].split(".")), shown
    return shown["IPAddress"]


def run_box(host: Host, network: str, name: str = "box", *options: str, command: Sequence[str] = ("sleep", "2147483647")) -> str:
    host.kith_docker("run", "-d", "--name", name, "--network", network, *options, host.lab.image, *command)
    return address_of(host, name, network)


def inside(host: Host, container: str, *argv: str) -> list[str]:
    """What runs a command of the host's in the container's network."""
    return ["nsenter", "-t", host.docker("inspect", "-f", "{{.State.Pid}}", container).strip(), "-n", *argv]


def boxes(lab: Lab, network: str, *options: str) -> dict[str, str]:
    """One container a host; their addresses by host name."""
    wait_networks(lab, network)
    return {host.name: run_box(host, network, f"box-{network}", *options) for host in lab}


def pings(host: Host, network: str, address: str, size: int = 56, count: int = 1) -> bool:
    done = host.docker("exec", f"box-{network}", "ping", "-c", str(count), "-W", "1", "-s", str(size), address, check=False)
    return done.returncode == 0


def all_reach(lab: Lab, network: str, addresses: dict[str, str], size: int = 56) -> bool:
    return [(host.name, name) for host in lab for name, address in addresses.items()
            if not pings(host, network, address, size)] == []


def ours(host: Host) -> list[str]:
    """What is of the overlay's in this host's kernel and engine."""
    links = [line.split()[1].rstrip(":") for line in host.run("ip", "-o", "link").splitlines()]
    return ([name for name in links if name.startswith(("kbr", "kvx"))]
            + host.docker("network", "ls", "-q", "--filter", "label=io.kith.network").split())


def sum_over(lab: Lab, source: str, target: str, address: str, pieces: int) -> bool:
    """Sends so many pieces of 64 KB from a container of one host to one of another; True if all came as it was, and from whom it was."""
    receiver = lab[target].spawn(*inside(lab[target], "box-app", sys.executable, "-c", RECEIVE), stdout=subprocess.PIPE, text=True)
    sent = lab[source].run(*inside(lab[source], "box-app", sys.executable, "-c", SEND, address, str(pieces)), timeout=120)
    return receiver.communicate(timeout=30)[0] == sent and sent.split()[0] == address_of(lab[source], "box-app", "app")


def box(host: Host, name: str, network: str, *options: str) -> str:
    host.kith_docker("run", "-d", "--name", name, "--network", network, *options, host.lab.image, "sleep", "2147483647")
    shown = json.loads(host.docker("inspect", name))[0]["NetworkSettings"]["Networks"]
    return shown[network]["IPAddress"]
