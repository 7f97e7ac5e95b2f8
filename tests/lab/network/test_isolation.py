"""Publishing a port opens that port, on the addresses asked for, and nothing else."""

import hashlib
import itertools
import subprocess
import sys

from cases import case
from lan import PROTOCOLS, answered, both, container, deploy, fetch, holders, on
from overlays import address_of
from polling import wait_for
from probes import ask, serve
from traffic import in_container
from tunnels import faults, wireguard_go

OUTSIDER = "198.51.100.7"  # reserved for documentation
FLOATING = "10.77.0.80"
# One UDP flow: a request for each line of input.
FLOW = """
import socket, sys
peer = socket.socket(type=socket.SOCK_DGRAM)
peer.settimeout(0.5)
for line in sys.stdin:
    peer.sendto(b"?", (line.strip(), int(sys.argv[1])))
    try:
        print(peer.recv(256).decode().split()[0], flush=True)
    except OSError:
        print(flush=True)
"""
ECHO_UDP = """
import socket
peer = socket.socket(type=socket.SOCK_DGRAM)
peer.bind(("", 7001))
while True:
    peer.sendto(*peer.recvfrom(65535))
"""
LATE = """
import os, select, socket, sys
os.setuid(int(sys.argv[1]))
server = socket.create_server(("", 23), family=socket.AF_INET6, dualstack_ipv6=True)
while sys.stdin not in select.select([server, sys.stdin], [], [])[0]:
    with server.accept()[0] as peer:
        peer.recv(1)
        peer.send(b"late - 23")
"""
LARGE = """
import hashlib, socket, sys
to = (sys.argv[1], int(sys.argv[2]))
print(hashlib.sha256(socket.create_connection(to, 10).makefile("rb").read()).hexdigest())
peer = socket.socket(type=socket.SOCK_DGRAM)
peer.settimeout(1)
peer.sendto(bytes(5000), to)
print(len(peer.recv(65535)))
"""


def closed(host, inside, address, port):
    return not any(ask(host, protocol, address, port, inside, seconds=0.5) for protocol in PROTOCOLS)


def move_outside(client, hosts):
    client.run("sh", "-ec", f"ip address add {OUTSIDER}/32 dev eth0; ip route change 10.77.0.0/24 dev eth0 src {OUTSIDER}")
    for host in hosts:
        host.run("ip", "route", "add", OUTSIDER, "dev", "eth0")


def projects_stay_apart(lab):
    h1, h2 = lab
    serve(h2, None, "lan", 9000)
    h2.docker("run", "-d", "--network", "host", lab.image, "/lab/web", "9001")
    deploy(h1, "shop", {"near": {"ports": ["8080:7000"], "deploy": on(h1)}, "far": {"ports": ["8081:7000"], "deploy": on(h2)}})
    wait_for(lambda: fetch(h1, container(h1, "shop_near"), f"{h2.address}:9001"), 10, "a task of an ordinary network gets out")
    at_once = f"timeout 2 wget -qO /tmp/fetched http://{h2.address}:9001/; echo $$? > /tmp/status; exec /lab/term"
    deploy(h1, "vault", {"db": {"container_name": "store", "ports": both("127.0.0.1:5432:7000", "5000:7001"), "deploy": on(h1)},
                         "app": {"ports": ["8082:7000"], "deploy": on(h1)},
                         "inner": {"command": ["sh", "-c", at_once], "networks": ["closed"], "ports": both("5433:7000"), "deploy": on(h1)}},
           networks={"closed": {"internal": True}})
    db, app, inner = (container(h1, f"vault_{name}") for name in ("db", "app", "inner"))
    serve(h1, db, "db", 7000, 7001)
    serve(h1, inner, "inner", 7000)
    virtual = [one["Addr"].split("/")[0] for one in h1.kith.get("/services/vault_db")["Endpoint"]["VirtualIPs"]]
    bridge = h1.engine.get(f"/containers/{db}/json")["NetworkSettings"]["Networks"]["ingress"]["Gateway"]
    for host, other in ((h1, container(h1, "shop_near")), (h2, container(h2, "shop_far"))):
        for protocol in PROTOCOLS:
            assert answered(host, protocol, "127.0.0.1", 5432).server == "db"
            assert answered(host, protocol, host.address, 5433).server == "inner"
            assert ask(host, protocol, host.address, 5000, other, seconds=5).server == "db"
        assert ask(host, "tcp", h2.address, 9000, other, seconds=5).server == "lan"
        for address in (address_of(h1, db, "ingress"), address_of(h1, db, "vault_default"), *virtual):
            assert closed(host, other, address, 7000), f"another project on {host.name} reaches {address}"
        assert closed(host, other, bridge, 5432)
    # Docker answers a container's name itself, perhaps with its address on the ingress.
    assert h1.docker("exec", app, "sh", "-c", "echo | timeout 5 nc store 7000").startswith("db")
    assert ask(h1, "tcp", address_of(h1, db, "ingress"), 7000, app, seconds=5)
    assert wait_for(lambda: h1.docker("exec", inner, "cat", "/tmp/status"), 10).strip() != "0", "it had a way out when it started"
    assert closed(h1, inner, h2.address, 9000) and closed(h1, inner, h1.address, 5000)
    h1.kith_docker("service", "rm", "vault_inner", "shop_near")
    wait_for(lambda: "elements" not in h1.run("nft", "list", "set", "ip", "kith", "confined"), 20, "its address is free for others")
    assert "within-ingress" in h1.run("nft", "list", "ruleset") and not h1.kith.get("/kith/v1/status")["warnings"]


@case(hosts=2, patient=True, seconds=180)
def a_published_port_opens_nothing_else(lab):
    projects_stay_apart(lab)


@case(hosts=2, patient=True, seconds=180, br_netfilter=True)
def nor_does_it_with_bridge_filtering(lab):
    projects_stay_apart(lab)


def outsiders_keep_their_address(lab):
    h1, h2, client = lab
    move_outside(client, (h1, h2))
    for host in (h1, h2):
        host.run("sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.default.rp_filter=1")
    h2.run("ip", "address", "add", "10.77.0.22/24", "dev", "eth0")
    lab.start_agents([h1, h2])
    h1.docker("network", "create", "aaa")
    services = {"plain": {"ports": both("5001:7000", "6001:7001", f"{h2.address}:5000:7000")},
                "secret": {"ports": both("5002:7000", "6002:7001"), "networks": ["secret"]},
                "local": {"ports": both("5003:7000", "10.77.0.22:5000:7000"), "networks": ["aaa"]}}
    deploy(h1, "s", {name: service | {"deploy": on(h1)} for name, service in services.items()},
           networks={"secret": {"driver_opts": {"encrypted": ""}}, "aaa": {"external": True}})
    inside = {name: container(h1, f"s_{name}") for name in services}
    for name in services:
        serve(h1, inside[name], name, 7000)
    ways = [(name, host.address, port) for port, name in enumerate(services, 5001) for host in (h1, h2)]
    ways += [("plain", h2.address, 5000), ("local", "10.77.0.22", 5000)]
    for (name, address, port), protocol in itertools.product(ways, PROTOCOLS):
        assert (answer := answered(client, protocol, address, port))[:2] == (name, OUTSIDER), (address, port, protocol, answer)

    # The replica's own host calls from a public address that the cluster does not use.
    h1.run("sh", "-ec", "ip address add 198.51.100.1/32 dev eth0; ip route add 10.77.0.22 dev eth0 src 198.51.100.1")
    h2.run("ip", "route", "add", "198.51.100.1", "dev", "eth0")
    assert answered(h1, "tcp", "10.77.0.22", 5001).server == "plain"

    # The encrypted network's MTU is below that of the task's default route.
    size = 1 << 20
    for name, port in (("plain", 6001), ("secret", 6002)):
        h1.docker("exec", "-d", inside[name], "nc", "-ll", "-p", "7001", "-e", "head", "-c", str(size), "/dev/zero")
        h1.spawn(*in_container(h1, inside[name]), sys.executable, "-c", ECHO_UDP)
        whole = [hashlib.sha256(bytes(size)).hexdigest(), "5000"]
        wait_for(lambda: client.run(sys.executable, "-c", LARGE, h2.address, str(port)).split() == whole, 30, f"large replies of {name}")

    assert closed(h2, None, address_of(h1, inside["secret"], "ingress"), 7000), "it answers in clear text"
    h2.run("nft", "add table ip test; add chain ip test out { type filter hook output priority 0; udp dport 7119 drop; }")
    assert answered(client, "tcp", h2.address, 5002) and not ask(client, "tcp", h2.address, 5001)


@case(hosts=3, agents=False, patient=True, seconds=240, needs=(wireguard_go,))
def an_outside_client_keeps_its_address_at_every_host(lab):
    outsiders_keep_their_address(lab)


@case(hosts=3, agents=False, patient=True, seconds=240, needs=(wireguard_go,), br_netfilter=True)
def it_keeps_it_on_the_fast_path_too(lab):
    outsiders_keep_their_address(lab)


@case(hosts=2, patient=True)
def doctor_names_routes_that_cannot_answer_outside_clients(lab):
    h1, h2 = lab
    h2.run("ip", "address", "add", "198.51.100.2/24", "dev", "eth0")
    h1.docker("network", "create", "-d", "macvlan", "-o", "parent=eth0", "--subnet", "192.168.77.0/24", "home")
    for labels in ({}, {"io.kith.preserve-client-ip": "false"}):
        deploy(h1, "s", {"web": {"ports": ["5001:7000"], "networks": ["home"], "deploy": on(h1, labels=labels)}},
               networks={"home": {"external": True}})
        for cause in ("its default route is on network home", "this host has no default route"):
            wait_for(lambda: (cause in faults(h1)) == (not labels), 15, f"{cause}: {labels}", every=0.5)


@case(hosts=4, agents=False, patient=True, seconds=180, br_netfilter=True)
def a_relayed_flow_follows_its_entrance_and_its_replica(lab):
    *hosts, client = lab
    h1, h2, h3 = hosts
    move_outside(client, hosts)
    lab.start_agents(hosts)
    flow = client.spawn(sys.executable, "-c", FLOW, "5001", stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def asked(host):
        print(host.address, file=flow.stdin, flush=True)
        return flow.stdout.readline().strip()

    for home, entrances in ((h1, (h2, h3)), (h2, (h3,))):
        deploy(h1, "s", {"vpn": {"ports": ["5001:7000/udp"], "deploy": on(home)}, "stays": {"ports": ["5002:7000"], "deploy": on(h1)}})
        serve(home, container(home, "s_vpn"), home.name, 7000)
        for entrance in entrances:
            wait_for(lambda: asked(entrance) == home.name, 15, f"{entrance.name} relays the flow to {home.name}")


@case(hosts=2, patient=True, seconds=180)
def a_port_takes_neither_a_hosts_program_nor_the_other_family(lab):
    h1, h2 = lab
    for index, host in enumerate(lab, 1):
        host.run("ip", "address", "add", f"fd77::{index}/64", "dev", "eth0", "nodad")
    serve(h2, None, "sshd", 22)
    ports = both("22:7000", "23:7000", "0.0.0.0:5004:7000", "[::]:5006:7000")
    ports.append({"mode": "host", "host_ip": "0.0.0.0", "published": 5008, "target": 7000})
    done = deploy(h1, "s", {"git": {"ports": ports, "deploy": on(h2, labels={"io.kith.floating-ip": FLOATING})}}, check=False)
    assert done.returncode == 0 and "port 22/tcp is in use on h2 by another program" in done.stderr, done
    assert "port 22/udp is in use on h2" in faults(h1)
    serve(h2, container(h2, "s_git"), "git", 7000)
    wait_for(lambda: holders(lab, FLOATING) == [h2], 20, "the floating address is with the task")
    for protocol in PROTOCOLS:
        for asker, address, server in ((h1, h2.address, "sshd"), (h2, "127.0.0.1", "sshd"), (h2, h1.address, "git"), (h1, FLOATING, "git"),
                                       (h1, "fd77::2", "git")):
            assert answered(asker, protocol, address, 22).server == server, (protocol, address)
        assert answered(h1, protocol, h2.address, 5004) and answered(h1, protocol, "fd77::2", 5006)
    assert closed(h1, None, "fd77::2", 5004) and closed(h1, None, h2.address, 5006)
    assert answered(h1, "tcp", h2.address, 5008) and closed(h1, None, "fd77::2", 5008)

    for host in lab:
        serve(host, None, "nginx", 80)
    done = deploy(h1, "t", {"web": {"ports": ["80:80"]}}, check=False)
    assert done.returncode == 1 and "in use on every host" in done.stderr, done

    # A program that starts later, as at a boot, and that has one socket for both families.
    late = h2.spawn(sys.executable, "-c", LATE, "0", stdin=subprocess.PIPE)
    for server in ("late", "git"):
        for address in (h2.address, "fd77::2"):
            wait_for(lambda: answered(h1, "tcp", address, 23).server == server, 10, f"{server} has port 23 of {address}")
        wait_for(lambda: ("port 23/tcp" in h1.cli("status", check=False).stdout) == (server == "late"), 10, "the warning follows")
        late.stdin.close()
    h2.run("sysctl", "-qw", "net.ipv4.ip_unprivileged_port_start=0")
    late = h2.spawn(sys.executable, "-c", LATE, "1000", stdin=subprocess.PIPE)
    wait_for(lambda: "a program of user 1000 listens on port 23" in faults(h2), 10, "a login user's program is named", every=0.5)
    assert answered(h1, "tcp", h2.address, 23).server == "git"
    h2.stop_agent()
    h2.start_agent()
    wait_for(lambda: "a program of user 1000 listens on port 23" in faults(h2), 30, "the next agent names it too", every=0.5)
    for address, port, server in ((h2.address, 23, "git"), ("fd77::2", 23, "git"), (h2.address, 22, "sshd")):
        assert answered(h1, "tcp", address, port).server == server, (address, port)
