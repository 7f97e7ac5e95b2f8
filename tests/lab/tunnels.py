"""What the tests of encryption and of NAT share."""

import contextlib
import json
import shutil
import time
from collections.abc import Iterable
from typing import Any

from cases import Skip, create, wait_networks
from downloads import Unavailable
from host import Host
from lab import Lab
from lan import container
from polling import wait_for
from traffic import Client, ask_once
from wire import inject

MARKER = "clear-text-marker"
NEEDLES = (MARKER, "GET / HTTP")  # of an answer, and of a request


def wireguard_go() -> None:
    """For `needs`."""
    if not (shutil.which("wireguard-go") and shutil.which("wg")):
        raise Unavailable("the packages wireguard-go and wireguard-tools are not installed")


def start_sites(lab: Any, join: Iterable[str], **settings: Any) -> None:
    """Starts every agent as the guide for several sites says. `settings`: more of the configuration, by host."""
    for host in lab:
        host.write_config(**{"join": list(join), "gossip": {"profile": "wan"}, **settings.get(host.name, {})})
    lab.start_agents(timeout=40)


def add_network(lab: Any, name: str, *options: str) -> None:
    lab[0].kith_docker("network", "create", "-d", "overlay", "--attachable", *options, name)
    wait_networks(lab, name)


def add_web(host: Host, name: str, network: str, *options: str) -> str:
    """A service on this host that answers with the marker and its own name; its container."""
    create(host, name, 1, "/lab/web", options=("--network", network, "--hostname", f"{MARKER}-{name}", "--stop-grace-period", "1s",
                                               "--constraint", f"node.hostname=={host.name}", *options))
    return container(host, name)


def wait_answer(host: Host, inside: str | None, name: str, port: int = 80, timeout: float = 30) -> float:
    """Seconds until `name` answers."""
    begun = time.monotonic()
    wait_for(lambda: MARKER in (ask_once(host, name, port, inside, patience=0.8) or ""), timeout, f"{name} answers {host.name}")
    return time.monotonic() - begun


def outage(client: Client) -> float:
    """The longest time between two requests that were answered at once."""
    times = sorted(one.begun for one in client.attempts if not one.fault)
    times.append(max(one.begun for one in client.attempts))  # an outage may last to the end
    return float(max(after - before for before, after in zip(times, times[1:])))


def links(host: Host) -> dict[str, Any]:
    return {link["node"]: link for link in host.kith.get("/kith/v1/status")["links"]}


def wait_route(host: Host, other: Host, route: str, timeout: float = 30) -> Any:
    def found() -> Any:
        link = links(host)[other.name]
        assert link["route"] == route and link["encrypted"] != "none", link
        return link

    return wait_for(found, timeout, f"the tunnel from {host.name} to {other.name} is {route}", every=0.2)


def faults(host: Host) -> str:
    """What `kith doctor` objects to."""
    return "\n".join(one["found"] for one in json.loads(host.cli("doctor", "--format", "json", check=False).stdout) if not one["good"])


def wait_fault(host: Host, words: str, timeout: float = 30) -> None:
    def found() -> bool:
        assert words in (said := faults(host)), said
        return True

    wait_for(found, timeout, f"doctor on {host.name} says: {words}", every=0.5)


def wait_healthy(hosts: Iterable[Host]) -> None:
    def healthy(host: Host) -> bool:
        assert not (said := faults(host)), f"{host.name}: {said}"
        return True

    wait_for(lambda: all(map(healthy, hosts)), 40, "doctor finds no fault", every=0.5)


def transfer_is_whole(sender: Host, source: str, receiver: Host, target: str, name: str, megabytes: int = 4) -> None:
    """Downloads random bytes from the container `source`, which `target` knows under `name`."""
    sent = sender.docker("exec", source, "sh", "-c", f"head -c {megabytes << 20} /dev/urandom > /tmp/big; md5sum < /tmp/big")
    sender.docker("exec", "-d", source, "nc", "-ll", "-p", "5000", "-e", "cat", "/tmp/big")
    wait_for(lambda: receiver.docker("exec", target, "sh", "-c", f"timeout 25 nc {name} 5000 | md5sum") == sent, 40, "it arrives whole")


def mtu(host: Host, inside: str) -> int:
    return int(host.docker("exec", inside, "cat", "/sys/class/net/eth0/mtu"))


def accepts_clear_text(sender: Host, host: Host, inside: str, network: str, asking: Host | None = None) -> bool:
    """Whether a container gets VXLAN that another member sends outside the tunnel, to either port. `asking`: a host whose agent runs."""
    def received() -> int:
        names, counts = (line.split() for line in host.docker("exec", inside, "grep", "Udp:", "/proc/net/snmp").splitlines())
        return int(counts[names.index("NoPorts")])

    vni = int((asking or host).kith.get(f"/networks/{network}")["Options"]["com.docker.network.driver.overlay.vxlanid_list"])
    endpoint = host.engine.get(f"/containers/{inside}/json")["NetworkSettings"]["Networks"][network]
    before = received()
    for port in (7119, 7122):
        inject(sender, host, port, vni, endpoint["MacAddress"], endpoint["Gateway"][:-1] + "9", endpoint["IPAddress"])
    return received() > before


def require_no_kernel_wireguard(lab: Lab) -> None:
    with contextlib.suppress(RuntimeError):
        lab.on_switch("ip", "link", "add", "probe", "type", "wireguard")
        raise Skip("this kernel has WireGuard, so every host can encrypt")
