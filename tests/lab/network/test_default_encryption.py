"""Encryption of every overlay network without a setting: in a new cluster, and in one that is upgraded."""

import contextlib
import shutil
import subprocess
import sys
import time

import release
import swarms
import versions
from bare_host import attempt, installed, provide_binary, shell, strip
from cases import case, containers, create
from held_connections import HOLD, answered, hold
from installation import form_cluster
from lan import container
from notebook import Notebook
from openrc_host import openrc
from overlays import SERVER, address_of
from polling import wait_for
from service_data import waits
from traffic import Client, ask_once, in_container
from tunnels import (MARKER, NEEDLES, accepts_clear_text, add_network, add_web, faults, links, mtu, require_no_kernel_wireguard,
                     transfer_is_whole, wait_answer, wait_fault, wait_healthy, wireguard_go)
from wire import capture

FIXES = ("a kernel with the module `wireguard`", "the package wireguard-go", "`overlay.encrypt: per-network` on every host")
BLOCK_TUNNELS = "add table bridge port; add chain bridge port f { type filter hook forward priority 0; udp dport 7121 drop; }"
ECHO = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 7002))
print("ready", flush=True)
while True:
    server.sendto(*server.recvfrom(65535))
"""
# Nothing is sent twice. The small datagram puts the flow on the fast path.
DATAGRAMS = """
import socket, sys
for sizes in ((1422,), (1, 1422), (4000,)):
    peer = socket.socket(type=socket.SOCK_DGRAM)
    peer.settimeout(5)
    for size in sizes:
        peer.sendto(bytes(size), (sys.argv[1], 7002))
        assert len(peer.recv(65535)) == size
peer = socket.create_connection((sys.argv[1], 80), 5)
print(peer.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG))
"""


def has_tunnels(host):
    return "kith-w" in host.run("sh", "-c", "ip -o address; nft list tables")


def wait_closed(hosts):
    def closed(host):
        return "hook output" in host.run("nft", "list", "table", "inet", "kith-wireguard")

    wait_for(lambda: all(map(closed, hosts)), 40, "every host refuses clear text", every=0.3)


def upgrade(host):
    assert host.stop_agent() == 0
    host.binary = None
    host.start_agent()


@case(hosts=2, agents=False, clear_text=False, needs=(wireguard_go,), seconds=180)
def a_host_without_wireguard_runs_only_what_needs_no_overlay(lab):
    require_no_kernel_wireguard(lab)
    h1, h2 = lab
    wait_for(lambda: h2.run("ls", "/run/wireguard"), 10)
    h2.stop_wireguard()
    lab.start_agents()
    create(h1, "alone", 1, options=("--constraint", "node.hostname==h2"))
    lab.wait_running("alone", 1, 30)
    wait_healthy(lab)
    assert not any(map(has_tunnels, lab))

    with capture(lab, *NEEDLES) as seen:
        add_network(lab, "app")
        for last in range(60, 66):
            create(h1, f"none{last}", 0, options=("-p", f"80{last}:80", "--label", f"io.kith.floating-ip={lab.subnet}.{last}"))
        wait_for(lambda: h1.run("ip", "-o", "address").count(f" {lab.subnet}.6") == 6, 30, "h1 holds every floating address")
        create(h1, "web", 4, "/lab/web", options=("--network", "app", "--hostname", MARKER, "-p", "8080:80"))
        create(h1, "tied", 1, "/lab/web", options=("--network", "app", "--hostname", MARKER, "--constraint", "node.hostname==h2"))
        wait_for(lambda: h1.engine.running("web") == 4, 30, "every replica runs on the host that can encrypt")
        assert not h2.engine.containers("web", running=False)
        for fix in FIXES:
            waits(h1, "tied", fix)
            wait_for(lambda: fix in h2.cli("status"), 10, f"status names {fix}")
        wait_answer(h1, None, h1.address, 8080)
        with Client(h2, h2.address, 8080, every=1) as client:
            until = time.monotonic() + 12  # a host counts itself as cut off after 10 s
            wait_for(lambda: "held down" in h1.cli("node", "ls") or time.monotonic() > until, 20, every=0.5)
        assert "held down" not in h1.cli("node", "ls")
        assert client.attempts == client.failures and max(one.seconds for one in client.attempts) < client.patience, "refused at once"
    assert not seen.matches

    h1.kith_docker("service", "rm", *(f"none{last}" for last in range(60, 66)))
    for host in lab:
        host.stop_agent()
        host.start_agent(overlay={"encrypt": "per-network"})
    wait_answer(h2, container(h2, "tied"), "web")
    wait_answer(h2, None, h2.address, 8080)
    wait_healthy(lab)


@case(hosts=2, clear_text=False, needs=(wireguard_go,), seconds=180)
def a_blocked_port_never_leads_to_clear_text_and_the_tunnels_end_with_the_last_network(lab):
    h1, h2 = lab
    lab.on_switch("nft", BLOCK_TUNNELS)
    with capture(lab, *NEEDLES) as seen:
        add_network(lab, "app")
        box, web = add_web(h1, "box", "app"), add_web(h2, "web", "app", "-p", "8080:80")
        wait_fault(h1, "the WireGuard tunnel to h2 is down: open UDP port 7121 on h2")
        assert not ask_once(h1, "web", 80, box, patience=1) and not ask_once(h1, h1.address, 8080, patience=1)
        lab.on_switch("nft", "delete table bridge port")
        wait_answer(h1, box, "web")
        wait_answer(h1, None, h1.address, 8080)
    assert seen.frames and not seen.matches, vars(seen)
    assert mtu(h1, box) == 1370 and not accepts_clear_text(h1, h2, web, "app")
    wait_healthy(lab)
    h1.kith_docker("service", "rm", "box", "web")
    wait_for(lambda: h1.kith_docker("network", "rm", "app"), 20, "the network is free")
    wait_for(lambda: not any(map(has_tunnels, lab)), 40, "nothing is left of the tunnels")


@case(hosts=3, agents=False, patient=True, clear_text=False, needs=(wireguard_go, release.last_binary), seconds=400)
def an_upgraded_cluster_proves_its_tunnels_and_then_encrypts_without_losing_a_packet(lab):
    require_no_kernel_wireguard(lab)
    h1, h2, h3 = lab
    for host in lab:
        host.binary = release.last_binary()
    wait_for(lambda: h3.run("ls", "/run/wireguard"), 10)
    h3.stop_wireguard()
    lab.start_agents()
    add_network(lab, "app")
    add_network(lab, "quiet")
    box, web, far = add_web(h1, "box", "app"), add_web(h2, "web", "app", "-p", "8080:80"), add_web(h3, "far", "app")
    quiet = add_web(h1, "quiet", "quiet")
    h2.docker("exec", "-d", web, "sh", "-c", SERVER)
    ways = [(h1, address_of(h2, web, "app"), 80, box), (h2, address_of(h3, far, "app"), 80, web), (h3, h3.address, 8080, None)]
    for host, address, port, inside in ways:
        wait_answer(host, inside, address, port)
    held = [wait_for(lambda: hold(h1, HOLD, address_of(h2, web, "app"), inside), 10) for inside in (box, None)]
    before = [containers(lab, name) for name in ("box", "web", "far")]

    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(*way, every=0.05)) for way in ways]
        lab.on_switch("nft", BLOCK_TUNNELS)
        upgrade(h1)
        wait_for(lambda: "not encrypted yet, because h2 has an older kith" in h1.cli("doctor"), 30, "doctor notes that, and finds no fault")
        upgrade(h2)
        upgrade(h3)
        for fix in FIXES:
            wait_fault(h3, fix)
        wait_fault(h1, "not encrypted yet, because the WireGuard tunnel to h3 is down: h3 cannot encrypt")
        wait_fault(h1, "not encrypted yet, because the WireGuard tunnel to h2 is down: open UDP port 7121 on h2")
        h2.run("nft", "add table inet own; add chain inet own input { type filter hook input priority 0; "
                      'iifname "kith-wg" udp dport 7119 drop; }')
        lab.on_switch("nft", "delete table bridge port")
        h3.start_wireguard()
        for other in ("h1", "h3"):
            wait_fault(h2, f"that of {other} does not arrive through the tunnel")
        wait_fault(h1, "h2 has not proven its tunnels")
        assert "held down" not in h1.cli("node", "ls") and links(h1)["h2"]["encrypted"] == "none"
        h2.run("nft", "delete table inet own")
        wait_closed(lab)
        with capture(lab, *NEEDLES) as seen:
            for host, address, port, inside in ways:
                wait_answer(host, inside, address, port)
    assert seen.frames and not seen.matches, vars(seen)
    for client in clients:
        assert client.answers and not client.failures, client.summary()
    assert all(answered(one) for one in held)
    assert "h1 now encrypts all container traffic" in h1.cli("events")
    assert [containers(lab, name) for name in ("box", "web", "far")] == before
    assert not accepts_clear_text(h1, h2, web, "app")
    wait_healthy(lab)

    # h3 creates this network only now, and must give it the size that it has on h1.
    late = add_web(h3, "late", "quiet")
    assert mtu(h3, late) == mtu(h1, quiet) == 1450
    for host, inside in ((h3, late), (h2, web)):
        echo = host.spawn(*in_container(host, inside), sys.executable, "-c", ECHO, stdout=subprocess.PIPE, text=True)
        assert echo.stdout.readline() == "ready\n"
    wait_answer(h1, quiet, "late")
    assert int(h1.run(*in_container(h1, quiet), sys.executable, "-c", DATAGRAMS, address_of(h3, late, "quiet"))) <= 1330
    assert int(h3.run(sys.executable, "-c", DATAGRAMS, address_of(h2, web, "ingress"))) <= 1330
    transfer_is_whole(h2, web, h1, box, "web")
    add_network(lab, "later")
    assert mtu(h1, add_web(h1, "later", "later")) == 1370

    lab.on_switch("nft", BLOCK_TUNNELS)
    with capture(lab, *NEEDLES) as seen:
        for host in lab:
            host.stop_agent()
        lab.start_agents()
        wait_fault(h1, "the WireGuard tunnel to h2 is down")
        assert not ask_once(h1, "web", 80, box, patience=1)
    assert not seen.matches and "not encrypted yet" not in faults(h1), "the switch is stored"


@case(hosts=2, agents=False, ipv6=True, patient=True, needs=(wireguard_go,), clear_text=True, seconds=180)
def hosts_with_ipv6_addresses_change_over_once_the_last_opt_out_is_removed(lab):
    h1, h2 = lab
    lab.start_agents()
    add_network(lab, "app")
    box, web = add_web(h1, "box", "app"), add_web(h2, "web", "app")
    h2.docker("exec", "-d", web, "sh", "-c", SERVER)
    held = wait_for(lambda: hold(h1, HOLD, address_of(h2, web, "app"), box), 20)
    h1.stop_agent()
    h1.start_agent(overlay={"encrypt": "auto"})
    wait_fault(h1, "not encrypted yet, because h2 has `overlay.encrypt: per-network`")
    wait_answer(h1, box, "web")
    h2.stop_agent()
    h2.start_agent(overlay={"encrypt": "auto"})
    wait_closed(lab)
    with capture(lab, *NEEDLES) as seen:
        transfer_is_whole(h2, web, h1, box, "web")
        wait_answer(h1, box, "web")
    assert seen.frames and not seen.matches and answered(held)


@case(hosts=2, agents=False, systemd=("h1",), openrc=("h2",), needs=(wireguard_go, openrc), seconds=300)
def install_starts_wireguard_go_or_names_the_fixes(lab):
    require_no_kernel_wireguard(lab)
    h1, h2 = lab
    strip(h1)
    provide_binary(h2)
    lacking = attempt(h1, "chmod -x /usr/bin/wireguard-go; ./kith install")
    assert lacking.returncode == 0 and all(fix in lacking.stderr for fix in FIXES), lacking
    h1.run("chmod", "+x", "/usr/bin/wireguard-go")
    form_cluster(h1, h2)
    with capture(lab, *NEEDLES) as seen:
        add_network(lab, "app")
        box, _ = add_web(h1, "box", "app"), add_web(h2, "web", "app")
        wait_answer(h1, box, "web")
    assert seen.frames and not seen.matches
    assert h1.unit_property("UnitFileState", "kith-wireguard") == "enabled", "an older agent does not start it"
    for host in lab:
        shell(host, "kith uninstall")
        assert not [name for name in installed(host) if "wireguard" in name] and not host.run("sh", "-c", "ip link | grep kith-wg || true")


@case(hosts=2, agents=False, patient=True, clear_text=False, needs=(wireguard_go,), seconds=240)
def an_import_from_swarm_stops_nothing_until_the_tunnels_work(lab):
    require_no_kernel_wireguard(lab)
    h1, h2 = lab
    wait_for(lambda: h2.run("ls", "/run/wireguard"), 10)
    h2.stop_wireguard()
    swarms.form(lab)
    h1.docker("network", "create", "-d", "overlay", "app")
    for name, host in (("box", h1), ("web", h2)):
        swarms.create(h1, name, "--network", "app", "--endpoint-mode", "dnsrr", "--stop-grace-period", "1s", "--hostname", MARKER,
                      "--constraint", f"node.hostname=={host.name}", command=("/lab/web",))
    swarms.wait_settled(h1)
    lab.start_agents()
    before = [host.docker("ps", "-q") for host in lab]
    wait_for(lambda: any(node["cannot_encrypt"] for node in h1.kith.get("/kith/v1/nodes")), 20, "h1 knows that h2 cannot encrypt")
    refusal = swarms.run(h1, "--yes", status=1)
    assert "host h2 cannot encrypt" in refusal and all(fix in refusal for fix in FIXES), refusal
    lab.on_switch("nft", BLOCK_TUNNELS)
    h2.start_wireguard()
    wait_for(lambda: not any(node["cannot_encrypt"] for node in h1.kith.get("/kith/v1/nodes")), 30, "h2 can encrypt")
    assert "The WireGuard tunnel to h2 does not work" in swarms.run(h1, "--yes", status=1)
    assert [host.docker("ps", "-q") for host in lab] == before and "kith-import" not in h1.kith_docker("network", "ls")
    lab.on_switch("nft", "delete table bridge port")
    swarms.run(h1, "--yes")
    wait_answer(h1, container(h1, "box"), "web")


@case(hosts=2, agents=False, patient=True, clear_text=False, needs=(wireguard_go, versions.compose), seconds=180)
def a_compose_project_is_not_stopped_for_a_host_that_cannot_encrypt(lab):
    require_no_kernel_wireguard(lab)
    h1, h2 = lab
    for host in lab:
        wait_for(lambda: host.run("ls", "/run/wireguard"), 10)
        host.stop_wireguard()
    book = Notebook(lab)
    book.run(h1, "compose up -d")
    before = h1.docker("ps", "-q")

    def refused(command, words):
        process = book.start(h1, command)
        said = process.communicate(timeout=60)[0]
        assert process.returncode == 1 and words in said and all(fix in said for fix in FIXES), said
        assert "constraints" not in said and "--no-copy" not in said and h1.docker("ps", "-q") == before, said

    refused("kith deploy --adopt --yes --timeout 5", "host h1 cannot encrypt")
    refused("kith protect --yes", "host h1 cannot encrypt")
    h1.start_wireguard()
    wait_for(lambda: sum(bool(node["cannot_encrypt"]) for node in h1.kith.get("/kith/v1/nodes")) == 1, 30, "h1 can encrypt")
    refused("kith protect --yes", "Host h2 cannot encrypt")


@case(hosts=2, agents=False, clear_text=True, needs=(wireguard_go,), seconds=180)
def a_reinstalled_host_does_not_hold_the_change_up(lab):
    h1, h2 = lab
    lab.start_agents()
    add_network(lab, "app")
    h2.kill_agent()
    shutil.rmtree(h2.data_dir)
    h1.stop_agent()
    for host in lab:
        host.start_agent(overlay={"encrypt": "auto"})
    wait_closed(lab)


@case(hosts=3, clear_text=False, needs=(wireguard_go,), seconds=180)
def a_floating_address_leaves_a_host_whose_tunnels_are_down(lab):
    address = f"{lab.subnet}.60"

    def holders():
        return [host for host in lab if f" {address}/" in host.run("ip", "-o", "address")]

    create(lab[0], "none", 0, options=("-p", "8080:80", "--label", f"io.kith.floating-ip={address}"))
    first = wait_for(holders, 30, "a host holds the address")[0]
    first.run("nft", "add table inet own; add chain inet own input { type filter hook input priority 0; udp dport 7121 drop; }")
    wait_for(lambda: holders() and first not in holders(), 60, "another host has taken it", every=0.5)
