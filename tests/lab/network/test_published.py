"""Published ports as Docker has them: replies, bound addresses, IPv6, ranges and the client's address."""

import itertools

from cases import case
from lan import PROTOCOLS, answered, both, container, deploy, on
from probes import ask, serve


def replies_and_client_addresses(lab):
    h1, h2, client = lab
    for host in (h1, h2):
        host.run("sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.default.rp_filter=1")
    lab.start_agents([h1, h2])
    h1.docker("network", "create", "aaa-local")
    networks = {"before": {"name": "aaa"}, "after": {"name": "zzz"}, "closed": {"name": "aa", "internal": True},
                "local": {"name": "aaa-local", "external": True}}
    services = {"a": ["before"], "b": ["after"], "c": ["closed", "after", "before"], "d": ["local"], "seen": ["before"]}
    ports = dict(zip(services, itertools.count(5001)))
    files = {name: {"networks": joined, "ports": both(f"{ports[name]}:7000"), "deploy": on(h1)} for name, joined in services.items()}
    files["seen"]["deploy"]["labels"] = {"io.kith.preserve-client-ip": "true"}
    deploy(h1, "s", files, networks=networks)
    for name in services:
        serve(h1, container(h1, f"s_{name}"), name, 7000)
    for (name, port), protocol, host in itertools.product(ports.items(), PROTOCOLS, (h1, h2)):
        answer = answered(client, protocol, host.address, port)
        assert answer.server == name
        if name == "seen" or (host is h1 and name != "d"):
            assert answer.client == client.address, (host.name, protocol, answer)
    for protocol, asker, address in itertools.product(PROTOCOLS, (h1, h2), (h1.address, h2.address, "127.0.0.1")):
        for name in ("a", "seen"):
            assert answered(asker, protocol, address, ports[name]).server == name
    for protocol, host in itertools.product(PROTOCOLS, (h1, h2)):  # from a container, its own port too
        for name in ("a", "b", "seen"):
            assert ask(h1, protocol, host.address, ports[name], inside=container(h1, "s_a"), seconds=10), (protocol, host.name, name)


@case(hosts=3, agents=False, seconds=180)
def replies_leave_the_way_the_request_came(lab):
    replies_and_client_addresses(lab)


@case(hosts=3, agents=False, seconds=180, br_netfilter=True)
def they_do_with_bridge_filtering_too(lab):
    replies_and_client_addresses(lab)


@case(hosts=3, agents=False, seconds=180)
def ports_are_bound_to_addresses_answer_over_ipv6_and_come_in_ranges(lab):
    h1, h2, client = lab
    for index, host in enumerate(lab, 1):
        host.run("ip", "address", "add", f"fd77::{index}/64", "dev", "eth0", "nodad")
    lab.start_agents([h1, h2])
    ports = both("5001:7000", "127.0.0.1:5002:7000", f"{h2.address}:5003:7000", "[fd77::2]:5004:7000", "20000-29999:20000-29999",
                 "40000-40999:50000-50999")
    deploy(h1, "s", {"app": {"ports": ports, "deploy": on(h1)}, "twin": {"ports": [f"{h1.address}:5003:7000"], "deploy": on(h2)}})
    serve(h1, container(h1, "s_app"), "app", 7000, 20000, 29999, 50999)
    serve(h2, container(h2, "s_twin"), "twin", 7000)
    for protocol in PROTOCOLS:
        for host, address in ((h1, "fd77::1"), (h2, "fd77::2")):
            for asker, to in ((client, host.address), (client, address), (host, "::1")):
                for port, target in ((5001, 7000), (20000, 20000), (29999, 29999), (40999, 50999)):
                    assert answered(asker, protocol, to, port).port == target
            assert answered(host, protocol, "127.0.0.1", 5002)
            assert not ask(client, protocol, host.address, 5002) and not ask(client, protocol, address, 5002)
        assert answered(client, protocol, h2.address, 5003).server == "app"
        assert answered(client, protocol, "fd77::2", 5004)
        assert not ask(client, protocol, "fd77::1", 5004) and not ask(client, protocol, h2.address, 5004)
    assert answered(client, "tcp", h1.address, 5003).server == "twin"
    # A neighbour that routes 127.0.0.1 to the host does not get in.
    client.run("sh", "-c", f"sysctl -qw net.ipv4.conf.all.route_localnet=1 && ip address del 127.0.0.1/8 dev lo && "
                           f"ip route add 127.0.0.1 via {h1.address}")
    assert not ask(client, "tcp", "127.0.0.1", 5002)
    assert len(h1.kith.get("/services/s_app")["Endpoint"]["Ports"]) == 2 * (4 + 10_000 + 1_000)
    assert len(h1.run("nft", "list", "chain", "ip", "kith", "listed-ports").splitlines()) < 30
    # The stock client sends every port back, and must neither lose one nor replace the task.
    before = container(h1, "s_app")
    h1.kith_docker("service", "update", "-d", "--label-add", "a=b", "s_app")
    assert answered(client, "udp", h2.address, 29999) and not ask(client, "tcp", h1.address, 5002)
    assert container(h1, "s_app") == before
