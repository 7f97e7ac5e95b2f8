"""PostgreSQL over an overlay network with the default encryption."""

import json
import subprocess

import setups
import tunnels
import wire
from clients import PASSWORD, psql
from host import Host
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed

MARKER = "clear-text-marker"
REPEATS = 20_000  # of the marker in one answer, which fills many packets of full size
QUERY = f"select repeat('{MARKER}', {REPEATS})"
ANSWER = MARKER * REPEATS + "\n"


def _sent_through_tunnel(host: Host) -> int:
    device, = json.loads(host.run("ip", "-json", "-details", "-stats", "link", "show", "kith-wg"))
    assert device["linkinfo"]["info_kind"] == "wireguard", device
    return int(device["stats64"]["tx"]["bytes"])


def overlay(lab: Testbed) -> None:
    """the kernel's WireGuard carries PostgreSQL between hosts, and the LAN sees none of it"""
    setups.cluster(lab)
    server, *others = lab
    tunnels.add_network(lab, "private")
    setups.service(server, "store", "--network", "private", "-p", "5433:5432", "-e", f"POSTGRES_PASSWORD={PASSWORD}",
                   "--mount", "source=store,target=/var/lib/postgresql/data", "postgres")
    shells = {host: setups.service(host, f"shell-{host.name}", "--network", "private", "--init", "postgres", "sleep", "1d")
              for host in others}

    def from_container(host: Host) -> bool:
        return bool(host.docker("exec", "-e", f"PGPASSWORD={PASSWORD}", shells[host], "psql", "-h", "store", "-U", "postgres", "-Atc",
                                QUERY) == ANSWER)

    def from_lan(host: Host) -> bool:
        return subprocess.run([*psql(lab, host.address, 5433), "-c", QUERY], capture_output=True, text=True, timeout=60).stdout == ANSWER

    for host in others:
        wait_for(lambda: from_container(host), WAIT_S, f"PostgreSQL answers a container on {host.name}", every=2)
    for guest in lab.guests:
        assert "wireguard-go" not in guest.run("ps", "-eo", "comm")
        assert len(guest.run("wg", "show", "kith-wg", "peers").split()) == len(lab.names) - 1
        _sent_through_tunnel(guest)

    before = _sent_through_tunnel(server)
    with wire.capture(lab, MARKER) as overlaid:
        assert all(map(from_container, others))
    sent = _sent_through_tunnel(server) - before
    assert sent > len(others) * len(ANSWER), f"the tunnel has carried only {sent} bytes"
    assert overlaid.frames > sent / 1500 and not overlaid.matches, f"{overlaid.matches} of {overlaid.frames} frames are in clear text"

    with wire.capture(lab, MARKER) as published:
        assert all(map(from_lan, lab))
    assert published.matches, "the capture does not see the clear text between a published port and its client"
    tunnels.wait_healthy(lab)
    lab.report(f"{sent} bytes in the tunnel, and no payload in {overlaid.frames} frames on the LAN")
    server.kith_docker("service", "rm", *server.services())
