"""What others do to a host's rules, bridges and engine: ports and service addresses are right again within moments."""

import contextlib
import os
import subprocess
import time

from cases import Skip, case, create, wait_each_once
from lab import wait_for
from lan import answers_everywhere, nothing_left, own_address, web
from overlays import ours
from traffic import Client, ask_once

SOON = 2.0  # seconds from when it was undone


def last_harmed(client):
    """When the last connect was begun that failed or had to be sent again, and so were its neighbours: one that is lost alone found
    a server that was busy."""
    begun = [one.begun if one.fault or one.seconds > 0.9 else 0 for one in sorted(client.attempts)]
    return max((min(three) and max(three) for three in zip(begun, begun[1:], begun[2:])), default=0)


def mended(what, clients, undo):
    """Undoes something under the eyes of the clients. What they begin later than SOON after it succeeds at once."""
    with contextlib.ExitStack() as stack:
        for client in clients:
            stack.enter_context(client)
        time.sleep(0.3)
        undo()
        done = time.monotonic()
        time.sleep(SOON + 0.5)
    worst = max(last_harmed(client) - done for client in clients)
    print(f"        right again {max(worst, 0):.2f} s after {what}", flush=True)
    for client in clients:
        late = [(round(one.begun - done, 2), one.fault) for one in client.failures if one.begun > done + SOON]
        assert len(client.attempts) > 50 and not late and worst < SOON, f"{what}: {client.summary()}: {late[:5]}"


def prepare(lab):
    """`web` on every host with port 8080, `asker` on the first; who asks at the port, and at the address from inside."""
    first, second = list(lab)[:2]
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    web(first, "web", len(lab.names), "-p", "8080:80", "--network", "app")
    create(first, "asker", 1, "/lab/term", options=("--network", "app", "--constraint", f"node.hostname=={first.name}"))
    wait_each_once(lab, "web", len(lab.names), 40)
    wait_each_once(lab, "asker", 1, 30)
    address = own_address(first, "web", "app")
    asker = first.engine.containers("asker")[0]["Id"]
    wait_for(lambda: ask_once(first, address, 80, asker, patience=1), 15, "the address answers", every=0.2)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    return lambda: [Client(second, first.address, 8080, patience=1.9), Client(first, "127.0.0.1", 8080, patience=1.9),
                    Client(first, address, 80, asker, patience=1.9)]


@case(hosts=5, seconds=180, alone=True)
def what_others_undo_is_right_within_moments(lab):
    clients = prepare(lab)
    first = lab["h1"]
    for command in (("nft", "delete", "table", "ip", "kith"), ("nft", "flush", "table", "ip", "kith"), ("iptables", "-F", "DOCKER-USER"),
                    ("iptables", "-D", "FORWARD", "-j", "DOCKER-USER"), ("iptables", "-F"), ("nft", "flush", "ruleset")):
        mended(" ".join(command), clients(), lambda: first.run(*command))
    mended("docker network prune", clients(), lambda: first.docker("network", "prune", "-f"))
    # Where nobody is on the network that ports lead into, it goes with all that nobody uses.
    last = lab["h5"]
    first.kith_docker("node", "update", "--availability", "drain", "h5")
    wait_for(lambda: last.engine.running("web") == 0 and lab.running("web") == 5, 30, "h5 is drained")
    time.sleep(1.5)  # who has just begun is sent to
    mended("docker network prune where nobody is on one", [Client(lab["h2"], last.address, 8080, patience=1.9)],
           lambda: last.docker("network", "prune", "-f"))
    for bridge in [name for name in ours(first) if name.startswith("kbr")]:
        mended(f"ip link del {bridge}", clients(), lambda: first.run("ip", "link", "del", bridge))
    for bridge in [name for name in ours(first) if name.startswith("kbr")]:
        mended(f"ip address flush dev {bridge}", clients(), lambda: first.run("ip", "address", "flush", "dev", bridge))
    # An agent that takes over from an earlier version, whose rule was for all packets.
    first.run("iptables", "-I", "INPUT", "-j", "KITH-INPUT")
    first.kill_agent()
    first.start_agent()
    wait_for(lambda: "-A INPUT -j KITH-INPUT" not in first.run("iptables", "-S", "INPUT"), 10, "only what bridges send is looked at")
    for kill in (False, True):  # either ends the asker
        mended(f"dockerd was {'killed' if kill else 'stopped'} and started", clients()[:2], lambda: first.restart_docker(kill=kill))
    first.kith_docker("run", "--rm", "--network", "app", lab.image, "true")  # its engine has kept the network


def closed(host, command="iptables"):
    """A firewall that drops whatever nobody asked for, but what README says to open."""
    for rule in ("-A INPUT -i lo -j ACCEPT", "-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT", "-A INPUT -p icmp -j ACCEPT",
                 "-A INPUT -p udp -m multiport --dports 7117,7119 -j ACCEPT", "-A INPUT -p tcp --dport 7117 -j ACCEPT",
                 "-P INPUT DROP", "-P FORWARD DROP"):
        host.run(command, *rule.split())


def asks_by_name(host, service):
    """A container of `asker` on this host finds the service by its name, and is answered."""
    asker = host.engine.containers("asker")[0]["Id"]
    return host.docker("exec", asker, "wget", "-q", "-O", "-", f"http://{service}/", check=False).returncode == 0


@case(hosts=2, agents=False, seconds=150, alone=True)
def a_firewall_that_drops_all_is_no_obstacle(lab):
    for host in lab:
        closed(host)
    lab.start_agents()
    clients = prepare(lab)
    wait_for(lambda: asks_by_name(lab["h1"], "web"), 10, "names are answered", every=0.2)
    mended("iptables -F", clients(), lambda: lab["h1"].run("iptables", "-F", "DOCKER-USER"))
    lab["h1"].kith_docker("service", "rm", "web", "asker")
    lab["h1"].kith_docker("network", "rm", "app")
    wait_for(lambda: all(nothing_left(host) for host in lab), 30, "nothing is left of it", every=0.3)


def ufw(host):
    """As `ufw enable` leaves a host, with what README says to open. What it keeps on disk is the host's own."""
    for path in ("/etc/ufw", "/etc/default/ufw"):
        if not os.path.exists(path):
            raise Skip("ufw is not installed")
        copy = os.path.join(host.dir, path.replace("/", "-"))
        subprocess.run(["cp", "-r", path, copy], check=True)
        host.run("mount", "--bind", copy, path)
    for rule in ("allow 7117", "allow 7119/udp", "--force enable"):
        host.run("ufw", *rule.split())
    assert "Status: active" in host.run("ufw", "status") and "-P FORWARD DROP" in host.run("iptables", "-S")


@case(hosts=2, agents=False, seconds=150, alone=True)
def ufw_is_no_obstacle(lab):
    for host in lab:
        ufw(host)
    lab.start_agents()
    clients = prepare(lab)
    first = lab["h1"]
    wait_for(lambda: asks_by_name(first, "web"), 10, "names are answered", every=0.2)
    mended("ufw reload", clients(), lambda: first.run("ufw", "reload"))
    mended("ufw deny 8099", clients(), lambda: first.run("ufw", "deny", "8099"))


def firewalld(host):
    """As it is after a boot, with what README says to open: up before Docker, which gives it a zone of its own."""
    if not os.path.exists("/usr/sbin/firewalld"):
        raise Skip("firewalld is not installed")
    host.stop_docker()
    copy = os.path.join(host.dir, "firewalld")
    subprocess.run(["cp", "-r", "/etc/firewalld", copy], check=True)
    host.run("mount", "--bind", copy, "/etc/firewalld")
    host.run("mkdir", "-p", "/run/dbus")
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    host.spawn("dbus-daemon", "--system", "--nofork", "--nopidfile", **quiet)
    wait_for(lambda: os.path.exists(f"/proc/{host.init.pid}/root/run/dbus/system_bus_socket"), 10, "the bus is there")
    host.spawn("firewalld", "--nofork", "--nopid", **quiet)
    wait_for(lambda: host.run("firewall-cmd", "--state", check=False) == "running\n", 30, "firewalld runs")
    for port in ("7117/tcp", "7117/udp", "7119/udp"):
        host.run("firewall-cmd", "--permanent", f"--add-port={port}")
    host.run("firewall-cmd", "--reload")
    host.start_docker()


@case(hosts=2, agents=False, seconds=150, alone=True)
def firewalld_is_no_obstacle(lab):
    for host in lab:
        firewalld(host)
    lab.start_agents()
    prepare(lab)
    first = lab["h1"]
    right = lambda: asks_by_name(first, "web") and answers_everywhere(lab, 8080)
    wait_for(right, 10, "names are answered", every=0.2)
    first.run("firewall-cmd", "--reload")  # takes Docker's rules away too, which puts them back in its own time
    wait_for(right, 15, "all is right again", every=0.2)


@case(hosts=2, agents=False, seconds=150, alone=True)
def legacy_iptables_are_written_as_well(lab):
    for host in lab:
        host.stop_docker()
        host.run("nft", "flush", "ruleset")
        host.run("mount", "--bind", "/usr/sbin/xtables-legacy-multi", "/usr/sbin/xtables-nft-multi")
        assert "legacy" in host.run("iptables", "-V")
        closed(host)
        host.start_docker()
    lab.start_agents()
    clients = prepare(lab)
    first = lab["h1"]
    assert "KITH-FORWARD" in first.run("iptables", "-S", "DOCKER-USER") and "iptables" not in first.run("nft", "list", "tables")
    wait_for(lambda: asks_by_name(first, "web"), 10, "names are answered", every=0.2)
    for command in (("iptables", "-F", "DOCKER-USER"), ("nft", "flush", "ruleset")):
        mended(" ".join(command), clients(), lambda: first.run(*command))
    for host in lab:
        host.run("iptables", "-F", "INPUT")
        host.run("iptables", "-P", "INPUT", "ACCEPT")
    first.kith_docker("service", "rm", "web", "asker")
    first.kith_docker("network", "rm", "app")
    wait_for(lambda: all(nothing_left(host) and "KITH" not in host.run("iptables", "-S") for host in lab), 30, "nothing is left of it", every=0.3)
