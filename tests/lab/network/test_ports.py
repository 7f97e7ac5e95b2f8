"""Ports of every host and service addresses, with a client that connects every 20 ms."""

import contextlib
import json
import os
import re
import subprocess
import sys
import time

from cases import case, create, down, wait_each_once, wait_known, wait_settled
from held_connections import HOLD
from lab import wait_for
from lan import answers_everywhere, no_rules_left, nothing_left, own_address, wait_led_to_each, web
from overlays import SERVER, ours
from traffic import Client, ask_once, in_container
from wire import OVERLAY_PRIORITY


def containers_of(lab, service):
    """{short id: host} of the service's running containers."""
    return {container["Id"][:12]: host for host in lab for container in host.engine.containers(service)}


def no_failure(*clients, slowest=None):
    for client in clients:
        slow = [one for one in client.attempts if slowest and one.seconds > slowest]
        assert not slow, f"{client.summary()}: {len(slow)} took longer than {slowest} s"
        failures = [(round(one.seconds, 3), one.fault) for one in client.failures]
        assert len(client.attempts) > 50 and not failures, f"{client.summary()}: {failures[:10]}"


@case(hosts=3)
def a_published_port_leads_to_the_service_from_every_host(lab):
    web(lab["h1"], "web", 2, "-p", "8080:80")
    wait_each_once(lab, "web", 2, 30)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    found = containers_of(lab, "web")
    for host in lab:  # its own replica first
        own = {short for short, where in found.items() if where is host}
        client = lab[(lab.names.index(host.name) + 1) % 3]
        wait_for(lambda: all(ask_once(client, host.address, 8080) in (own or found) for _ in range(5)), 10, f"{host.name} sends to its own, {own} of {set(found)}")
    # At every address that a host has.
    lab["h2"].run("ip", "address", "add", "10.78.0.2/32", "dev", "lo")
    lab["h1"].run("ip", "route", "add", "10.78.0.2/32", "via", lab["h2"].address)
    assert ask_once(lab["h1"], "10.78.0.2", 8080) in found
    # The stock client shows it, and a second service is refused the port by name.
    assert "*:8080->80/tcp" in lab["h2"].kith_docker("service", "ls")
    second = lab["h3"].kith_docker("service", "create", "-d", "--name", "more", "-p", "8080:80", lab.image, "/lab/web", check=False)
    assert second.returncode and "port '8080' is already in use by service 'web'" in second.stderr, second.stderr
    # One that names none is given one.
    web(lab["h2"], "any", 1, "-p", "80")
    wait_for(lambda: "any" in lab["h1"].services(), 5, "the first host knows it")
    port = json.loads(lab["h1"].kith_docker("service", "inspect", "any"))[0]["Endpoint"]["Ports"][0]["PublishedPort"]
    assert 30000 <= port <= 32767, port
    wait_for(lambda: answers_everywhere(lab, port), 15, "the port that was given answers", every=0.2)
    lab["h1"].kith_docker("service", "rm", "web", "any")
    wait_for(lambda: all(nothing_left(host) for host in lab), 30, "nothing is left of it", every=0.3)


STACK = """
services:
  web:
    image: IMAGE
    command: /lab/web
    stop_grace_period: 2s
    ports: ["8080:80", {target: 80, published: 8081, protocol: tcp}]
    deploy: {replicas: 2}
"""


@case(hosts=2)
def a_stack_publishes_ports_of_every_host(lab):
    h1, h2 = lab
    path = os.path.join(lab.dir, "site.yaml")
    with open(path, "w") as file:
        file.write(STACK.replace("IMAGE", lab.image))
    h1.cli("deploy", "--detach", "-f", path, "site")
    for port in (8080, 8081):
        wait_for(lambda: answers_everywhere(lab, port), 30, f"every host's port {port} answers", every=0.2)
    # The stock client's stacks too; and one that asks for a port that is taken is refused by name.
    h2.kith_docker("stack", "deploy", "--detach=true", "-c", path, "site")
    again = h2.kith_docker("stack", "deploy", "--detach=true", "-c", path, "other", check=False)
    assert "port '8080' is already in use by service 'site_web'" in again.stderr, again.stderr
    again = h2.cli("deploy", "--detach", "-f", path, "other", check=False)
    assert again.returncode and "port '8080' is already in use by service 'site_web'" in again.stderr, again.stderr


def planned_changes(lab, clients_of):
    """An update, a drain, a return and scaling of `web`, none of which a client notices."""
    h1, h2, h3 = list(lab)[:3]
    count = len(lab.names)

    def watched(change, settled, timeout=60):
        clients = clients_of()
        with contextlib.ExitStack() as stack:
            for client in clients:
                stack.enter_context(client)
            change()
            wait_for(settled, timeout, every=0.1)
            time.sleep(1.0)  # what comes late of it is the clients' to see
        no_failure(*clients)

    def update(order):
        before = set(containers_of(lab, "web"))

        def replaced():
            now = set(containers_of(lab, "web"))
            return len(now) == count and not now & before

        watched(lambda: h1.kith_docker("service", "update", "-d", "--update-order", order, "--env-add", f"ORDER={order}", "web"), replaced)

    update("start-first")
    update("stop-first")
    watched(lambda: h1.kith_docker("node", "update", "--availability", "drain", "h3"),
            lambda: h3.engine.running("web") == 0 and lab.running("web") == count)
    watched(lambda: h1.kith_docker("node", "update", "--availability", "active", "h3"), lambda: lab.running("web") == count)
    watched(lambda: h2.kith_docker("service", "scale", "-d", "web=1"), lambda: lab.running("web") == 1)
    watched(lambda: h2.kith_docker("service", "scale", "-d", f"web={count}"), lambda: lab.running("web") == count)


ROLLING = ("--update-parallelism", "1", "--update-monitor", "1s")


@case(hosts=5, seconds=180)
def planned_changes_fail_no_connection_to_a_port(lab):
    web(lab["h1"], "web", 5, "-p", "8080:80", *ROLLING)
    wait_each_once(lab, "web", 5, 30)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    hosts = list(lab)
    planned_changes(lab, lambda: [Client(client, host.address, 8080) for client, host in zip(hosts, hosts[1:] + hosts[:1])])


@case(hosts=5, seconds=180)
def planned_changes_fail_no_connection_to_a_service_address(lab):
    h1, h2, h3 = list(lab)[:3]
    h1.kith_docker("network", "create", "-d", "overlay", "app")
    web(h1, "web", 5, "--network", "app", *ROLLING)
    create(h1, "asker", 4, "/lab/term", options=("--network", "app", "--constraint", "node.hostname!=h3"))
    wait_settled(lab, "web", 5, 30)
    wait_settled(lab, "asker", 4, 30)
    address = own_address(h1, "web", "app")
    inside = {host: host.engine.containers("asker")[0]["Id"] for host in (h1, h2)}
    wait_for(lambda: all(ask_once(host, address, 80, inside[host], patience=1) for host in inside), 15, "the address answers", every=0.2)
    for host, container in ((h1, inside[h1]), (h3, h3.engine.containers("web")[0]["Id"])):  # the latter also asks itself
        wait_led_to_each(host, address, container, containers_of(lab, "web"))
        with Client(host, address, 80, container) as client:
            time.sleep(1.5)
        no_failure(client, slowest=0.9)  # a lost packet is sent again after a second
        found = {short: where.name for short, where in containers_of(lab, "web").items()}
        assert set(client.answers) == set(found), f"{host.name}: {client.answers} of {found}\n{host.run('nft', 'list', 'table', 'ip', 'kith')}"
    planned_changes(lab, lambda: [Client(host, "web", 80, container) for host, container in inside.items()])


@case(hosts=2)
def networks_that_come_and_go_fail_no_connection(lab):
    """Docker takes away for a moment what its FORWARD begins with whenever it makes a network."""
    h1, h2 = lab
    web(h1, "web", 1, "-p", "8080:80", "--constraint", "node.hostname==h1")
    wait_each_once(lab, "web", 1, 30)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    clients = [Client(h1, h2.address, 8080) for _ in range(8)]
    with contextlib.ExitStack() as stack:
        for client in clients:
            stack.enter_context(client)
        for _ in range(20):
            h2.docker("network", "create", "mine")
            h2.docker("network", "rm", "mine")
    no_failure(*clients, slowest=0.9)
    # The same moment, made to last: no agent puts the jump back.
    h2.kill_agent()
    h2.run("sh", "-c", "while iptables -D FORWARD -j DOCKER-USER; do :; done")
    assert ask_once(h1, h2.address, 8080), h2.run("iptables", "-S", "FORWARD")


@case(hosts=2)
def a_client_that_reuses_its_ports_loses_no_syn(lab):
    h1, h2 = lab
    web(h1, "web", 1, "-p", "8080:80", "--constraint", "node.hostname==h1")
    wait_each_once(lab, "web", 1, 30)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    script = """if True:
        import socket, sys
        for number in range(2000):
            with socket.socket() as client:
                client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                client.bind(("", 20000 + number % 100))
                client.connect((sys.argv[1], 8080))
                client.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
                while client.recv(4096):
                    pass
        """

    def resent():
        return int(h1.run("nstat", "-saz", "TcpExtTCPSynRetrans").split()[-2])

    before = resent()
    h1.run(sys.executable, "-c", script, h2.address, timeout=100)
    assert resent() == before


def missed(clients, since):
    """When the last connect was begun that failed, or had to be sent again, in seconds after `since`; 0: none."""
    return max([one.begun - since for client in clients for one in client.attempts if one.fault or one.seconds > 0.9], default=0.0)


def failures_of(client, since):
    late = [f"{one.begun - since:.2f} s: {one.fault or 'sent again'} ({one.seconds:.2f} s)" for one in client.attempts if one.fault or one.seconds > 0.9]
    return f"{client.host.name}: {client.summary()}: {'; '.join(late[:3] + ['...'] + late[-3:])}"


@case(hosts=5, seconds=150, alone=True)
def what_dies_is_missed_for_moments_only(lab, long):
    """A host is cut off, or a replica on it killed. At the port of each living host and at the address inside."""
    h1, *others = lab
    h1.kith_docker("network", "create", "-d", "overlay", "app")
    web(h1, "web", 4, "-p", "8080:80", "--network", "app", "--constraint", "node.hostname!=h1", "--restart-delay", "1s")
    create(h1, "asker", 1, "/lab/term", options=("--network", "app", "--constraint", "node.hostname==h1"))
    wait_each_once(lab, "web", 4, 40)
    wait_each_once(lab, "asker", 1, 30)
    asker = h1.engine.containers("asker")[0]["Id"]
    settled = lambda: lab.running("web") == 4 and not any(down(h1, host.name) for host in others) and answers_everywhere(lab, 8080)
    killed, cut = [], []
    for cycle in range(20 if long else 1):
        wait_for(settled, 60, "all is well again", every=0.3)
        time.sleep(1.5)  # who has just begun is sent to
        # In turn: who is cut off again and again rightly gets no work for ever longer.
        victim = next(host for host in others if host.engine.running("web"))
        others.sort(key=lambda host: host is victim)
        kill = (lambda: victim.docker("kill", victim.engine.containers("web")[0]["Id"]), killed)
        # One that is killed again and again is rightly started ever later: not in every cycle.
        for harm, took in ((kill,) if cycle % 7 == 0 else ()) + ((lambda: lab.cut(victim.name), cut),):
            living = [host for host in lab if host is not victim]
            clients = [Client(host, to.address, 8080) for host, to in zip(living, living[1:] + living[:1])]
            clients += [Client(h1, h1.address, 8080), Client(h1, "web", 80, asker)]
            with contextlib.ExitStack() as stack:
                for client in clients:
                    stack.enter_context(client)
                time.sleep(0.3)
                since = time.monotonic()
                harm()
                time.sleep(6.0)
            took.append(missed(clients, since))
            late = [failures_of(client, since) for client in clients if missed([client], since) > 4.0]
            assert not late, late
            if took is killed:
                wait_for(settled, 60, "the killed one is back", every=0.3)
                time.sleep(1.5)
        lab.heal(victim.name)
    for what, took in (("a killed replica", killed), ("a cut host", cut)):
        took.sort()
        print(f"        {what} was missed for {took[len(took) // 2]:.2f} s (median of {len(took)}), {took[-1]:.2f} s at worst", flush=True)
    assert cut[len(cut) // 2] <= 2.5 and cut[-1] <= 4.0 and killed[-1] <= 2.5, (killed, cut)


@case(hosts=5)
def what_is_there_goes_on_without_the_agent(lab, long):
    """h2's agent is killed and comes back: its containers' connections, and what its ports and addresses lead to."""
    h1, h2, h3 = list(lab)[:3]
    h1.kith_docker("network", "create", "-d", "overlay", "app")
    web(h1, "web", 3, "-p", "8080:80", "--network", "app")
    create(h1, "patient", 1, "sh", "-c", SERVER, options=("--network", "app", "--constraint", "node.hostname==h3"))
    create(h1, "asker", 1, "/lab/term", options=("--network", "app", "--constraint", "node.hostname==h2"))
    wait_settled(lab, "web", 3, 40)
    for service in ("patient", "asker"):
        wait_each_once(lab, service, 1, 40)
        wait_known(lab, service)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    asker = h2.engine.containers("asker")[0]["Id"]
    patient = h3.engine.containers("patient")[0]["NetworkSettings"]["Networks"]["app"]["IPAddress"]
    held = []
    for target in (patient, own_address(h1, "patient", "app")):
        held.append(h2.spawn(*in_container(h2, asker), sys.executable, "-c", HOLD, target, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        assert held[-1].stdout.readline() == "open\n"
    clients = [Client(h2, own_address(h1, "web", "app"), 80, asker), Client(h2, "127.0.0.1", 8080), Client(h3, h2.address, 8080)]
    with contextlib.ExitStack() as stack:
        for client in clients:
            stack.enter_context(client)
        h2.kill_agent()
        wait_for(lambda: down(h1, "h2"), 15, "the others hold h2 for dead")
        time.sleep(60 if long else 3)
        assert all(one.poll() is None for one in held), "connections of before are still there"
        h2.start_agent()
        wait_for(lambda: len(h1.ready_nodes()) == 5, 20, "h2 is back")
        wait_each_once(lab, "web", 3, 40)
        time.sleep(1.0)
    no_failure(*clients)
    for one in held:
        out, _ = one.communicate("", timeout=20)
        assert out == "answered\n", out


@case(hosts=2)
def a_host_that_leaves_keeps_no_rules(lab):
    web(lab["h1"], "web", 1, "-p", "8080:80")
    wait_each_once(lab, "web", 1, 30)
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    lab["h2"].cli("leave")
    wait_for(lambda: no_rules_left(lab["h2"]), 30, "no rules are left on a host that left", every=0.3)
    assert ask_once(lab["h2"], lab["h1"].address, 8080)


@case(hosts=3)
def a_host_that_leaves_clean_keeps_nothing(lab):
    h1, h2, h3 = lab
    h1.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    h1.kith_docker("secret", "create", "word", "-", text="open sesame")
    web(h1, "web", 3, "-p", "8080:80", "--network", "app", "--secret", "word")
    h1.kith_docker("service", "create", "-d", "--name", "once", "--mode", "global", "--restart-condition", "none", "--network", "app", lab.image, "true")
    wait_each_once(lab, "web", 3, 40)
    h3.kith_docker("run", "-d", "--name", "own", "--network", "app", lab.image, "sleep", "2147483647")
    h3.kith_docker("create", "--name", "resting", "--network", "app", lab.image, "sleep", "2147483647")
    wait_for(lambda: answers_everywhere(lab, 8080), 15, "every host's port answers", every=0.2)
    both = h3.cli("leave", "--clean", "--keep-running", check=False)
    assert both.returncode and "--clean" in both.stderr and h3.agent.poll() is None, both
    assert "has left the cluster" in h3.cli("leave", "--clean")
    wait_for(lambda: h3.agent.poll() is not None, 10, "its agent has ended")
    assert nothing_left(h3) and ours(h3) == []
    left = h3.docker("ps", "-a", "--format", "{{.Names}} {{.State}}").split("\n")
    assert sorted(filter(None, left)) == ["own running", "resting created"], left
    assert not os.path.exists(h3.data_dir), os.listdir(h3.data_dir)
    assert not [line for line in h3.run("mount").splitlines() if "kith-tasks" in line], h3.run("mount")
    assert "KITH" not in h3.run("iptables-save"), h3.run("iptables-save")
    wait_each_once(lab, "web", 3, 30, [h1, h2])
    # It may come back, as a new node.
    h3.start_agent()
    # The one that left stands there beside it.
    states = lambda: sorted(node["Status"]["State"] for node in h3.kith.get("/nodes"))
    wait_for(lambda: states() == ["down", "ready", "ready", "ready"], 20, "a new node of the same name")
    wait_for(lambda: answers_everywhere(lab, 8080), 20, "its port answers as well", every=0.2)


@case(hosts=2)
def the_last_host_leaves_clean_if_it_is_told_to(lab):
    h1, h2 = lab
    h2.cli("leave", "--clean")
    wait_for(lambda: down(h1, "h2"), 10, "h2 has left")
    h1.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    h1.kith_docker("run", "--rm", "--network", "app", lab.image, "true")
    wait_for(lambda: h1.kith_docker("network", "rm", "app", check=False).returncode == 0, 10, "nobody uses it", every=0.2)
    wait_for(lambda: ours(h1) == [], 10, "its network is gone already", every=0.2)
    refused = h1.cli("leave", "--clean", check=False)
    assert refused.returncode == 1 and "no other host is reachable" in refused.stderr and "--force" in refused.stderr, refused
    assert h1.agent.poll() is None
    assert "has left the cluster" in h1.cli("leave", "--clean", "--force")
    wait_for(lambda: h1.agent.poll() is not None, 10, "its agent has ended")
    assert not os.path.exists(h1.data_dir), os.listdir(h1.data_dir)


@case(hosts=3)
def a_port_that_two_sides_of_a_split_gave_away_is_the_elders(lab):
    h1, h2, h3 = lab
    lab.cut_between(["h1", "h2"], ["h3"])
    wait_for(lambda: down(h1, "h3") and down(h3, "h1", "h2"), 15, "each side gave the other up")
    web(h1, "old", 1, "-p", "8080:80")
    wait_each_once(lab, "old", 1, 30, [h1, h2])
    web(h3, "young", 1, "-p", "8080:80")
    wait_each_once(lab, "young", 1, 30, [h3])
    wait_for(lambda: ask_once(h3, "127.0.0.1", 8080, patience=1), 15, "it is there meanwhile")
    lab.heal_all()
    leads_to = lambda port, name: all(ask_once(host, "127.0.0.1", port, patience=1) in containers_of(lab, name) for host in lab)
    wait_for(lambda: leads_to(8080, "old"), 30, "the elder's on every host", every=0.3)
    named = "service young: port 8080/tcp is already published by service old, which is older"
    wait_for(lambda: all(named in host.cli("status") for host in lab), 10, "the loser is named")
    # The mend that it names.
    h2.kith_docker("service", "update", "-d", "--publish-rm", "80", "--publish-add", "published=8081,target=80", "young")
    wait_for(lambda: leads_to(8081, "young") and leads_to(8080, "old"), 30, "each has its own", every=0.3)
    wait_for(lambda: not any(named in host.cli("status") for host in lab), 10, "nothing is amiss")


@case(hosts=3)
def a_port_of_the_host_mode_is_where_its_task_is(lab):
    h1, h2, h3 = lab
    create(h1, "web", 1, "/lab/web", options=("-p", "mode=host,published=8080,target=80", "--constraint", "node.hostname==h2"))
    wait_each_once(lab, "web", 1, 30)
    wait_for(lambda: ask_once(h1, h2.address, 8080, patience=1), 15, "the port of its host answers", every=0.2)
    assert ask_once(h1, h3.address, 8080, patience=1) is None and ask_once(h1, h1.address, 8080, patience=1) is None
    shown = json.loads(h3.kith_docker("service", "inspect", "web"))[0]["Endpoint"]["Ports"]
    assert [(one["PublishedPort"], one["PublishMode"]) for one in shown] == [(8080, "host")], shown


@case(hosts=3, agents=False)
def the_tunnels_port_is_closed_to_strangers(lab):
    tunnels_are_closed_to_strangers(lab)


@case(hosts=3, agents=False, ipv6=True)
def the_tunnels_port_is_closed_to_strangers_of_ipv6(lab):
    tunnels_are_closed_to_strangers(lab)


def tunnels_are_closed_to_strangers(lab):
    first, member, stranger = lab
    lab.start_agents([first, member])
    web(first, "web", 2, "-p", "8080:80")
    wait_each_once(lab, "web", 2, 30, [first, member])
    wait_for(lambda: all(ask_once(host, "127.0.0.1", 8080, patience=1) for host in (first, member)), 15, "both hosts' ports answer", every=0.2)
    device = next(name for name in ours(first) if name.startswith("kvx"))
    vni = int(re.search(r"vxlan id (\d+)", first.run("ip", "-d", "link", "show", device)).group(1))
    # An ARP question of nobody's, as VXLAN carries it (RFC 7348).
    frame = b"\xff" * 6 + b"\x02\x42\x01\x02\x03\x04" + b"\x08\x06" + b"\0" * 46
    packet = (b"\x08\0\0\0" + vni.to_bytes(3, "big") + b"\0" + frame).hex()
    send = (f"import socket; peer = socket.socket(socket.AF_INET{'6' if ':' in first.address else ''}, socket.SOCK_DGRAM); "
            f"peer.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, {OVERLAY_PRIORITY}); "
            f"peer.sendto(bytes.fromhex('{packet}'), ('{first.address}', 7119))")
    taken_in = lambda: json.loads(first.run("ip", "-j", "-s", "link", "show", device))[0]["stats64"]["rx"]["packets"]

    def gets_in(host):
        before = taken_in()
        # In one burst, because the counter also has the members' own traffic.
        host.run(sys.executable, "-c", f"for _ in range(20): {send}")
        return taken_in() - before >= 20

    assert gets_in(member), "what a member's device sends is taken in"
    assert not gets_in(stranger), "what a stranger sends is not"
