"""Hosts that have IPv6 addresses only: gossip, tunnels and all that rides on them; containers have IPv4 addresses as ever."""

import json
import re

from cases import case, create, down, wait_each_once, wait_settled
from lab import wait_for
from lan import own_address, web
from overlays import all_reach, boxes, inspect, ours, sum_over
from traffic import ask_once


def asks(host, asker, name):
    """What answers a container of the host's that asks the service by its name; None: nobody."""
    done = host.docker("exec", asker, "wget", "-q", "-O", "-", f"http://{name}/", check=False)
    return done.stdout.strip() if done.returncode == 0 else None


@case(hosts=3, seconds=180, ipv6=True)
def hosts_of_ipv6_addresses_only_are_one_cluster(lab):
    first, second, third = list(lab)
    shown = json.loads(first.kith_docker("node", "inspect", "h1", "h2", "h3"))
    assert [node["Status"]["Addr"] for node in shown] == ["fd77::1", "fd77::2", "fd77::3"], shown
    wait_for(lambda: first.kith_docker("node", "ls").count("Ready") == 3, 10, "three nodes are ready", every=0.3)
    wait_for(lambda: "fd77::2" in first.cli("doctor") and "WARNING" not in first.cli("status"), 10, "nothing is wrong", every=0.3)

    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    addresses = boxes(lab, "app")
    sizes = {int(re.search(r"mtu (\d+)", host.docker("exec", "box-app", "ip", "link", "show", "eth0"))[1]) for host in lab}
    assert sizes == {1430}, f"of 1500, 20 bytes less than over IPv4: {sizes}"
    wait_for(lambda: all_reach(lab, "app", addresses), 10, "each container reaches each")
    assert all_reach(lab, "app", addresses, 1430 - 28), "with packets of full size, in one piece"
    assert sum_over(lab, "h1", "h2", addresses["h2"], 16) and sum_over(lab, "h3", "h1", addresses["h1"], 16)
    assert sorted(peer["IP"] for peer in inspect(second, "app")["Peers"]) == ["fd77::1", "fd77::2", "fd77::3"]
    for host in lab:
        wait_for(lambda: host.cli("doctor").count("packets of 1430 of 1430 bytes there and back") == 2, 40, "both paths are tested", every=0.3)

    # Names, the service's own address, published ports.
    web(second, "web", 3, "-p", "8080:80", "--network", "app")
    create(third, "asker", 3, "sh", "-c", "echo hello; exec /lab/term", options=("--network", "app"))
    wait_settled(lab, "web", 3, 30)
    wait_settled(lab, "asker", 3, 30)
    served = {container["Id"][:12] for host in lab for container in host.engine.containers("web")}
    address = own_address(first, "web", "app")
    for host in lab:
        asker = host.engine.containers("asker")[0]["Id"]
        wait_for(lambda: asks(host, asker, "web") in served, 15, f"names are answered on {host.name}", every=0.2)
        wait_for(lambda: {ask_once(host, address, 80, asker, patience=1) for _ in range(30)} == served, 15, "every replica is led to", every=0.2)
        wait_for(lambda: ask_once(host, "127.0.0.1", 8080, patience=1) in served, 15, f"the port of {host.name} answers", every=0.2)

    wait_for(lambda: first.kith_docker("service", "logs", "asker").count("hello") == 3, 10, "the logs of all hosts")

    # Nobody but members reaches the tunnels.
    rules = first.run("nft", "list", "ruleset")
    assert "fd77::2" in rules and "fd77::3" in rules, rules

    # An agent finds its address by itself: by the default route, or the only one but for those of containers' networks.
    first.run("ip", "address", "add", "fd78::1/64", "dev", "eth0", "nodad")
    first.run("ip", "route", "add", "default", "via", "fd77::2", "src", "fd77::1")
    for host in (first, second):
        host.kill_agent()
        host.start_agent(node={"name": host.name, "address": "auto"})
    wait_for(lambda: all(len(host.workers()) == 3 for host in lab), 20, "all know all again")
    assert [node["Status"]["Addr"] for node in json.loads(third.kith_docker("node", "inspect", "h1", "h2"))] == ["fd77::1", "fd77::2"]
    wait_for(lambda: all_reach(lab, "app", addresses), 10)

    # A host is lost and comes back.
    lab.cut("h3")
    wait_for(lambda: down(first, "h3"), 15)
    wait_each_once(lab, "web", 3, 20, [first, second])
    lab.heal("h3")
    wait_for(lambda: "h3" in first.ready_nodes(), 20)
    wait_for(lambda: all_reach(lab, "app", addresses), 10, "each container reaches each again")

    for host in lab:
        host.kith_docker("rm", "-f", "box-app")
    first.kith_docker("service", "rm", "web", "asker")
    wait_for(lambda: first.kith_docker("network", "rm", "app", check=False).returncode == 0, 20, "nobody uses it any more", every=0.3)
    wait_for(lambda: all(ours(host) == [] for host in lab), 20, "nothing is left")
    for host in lab:
        wait_for(lambda: "kith" not in host.run("nft", "list", "ruleset").lower(), 5, f"no rule is left on {host.name}")


@case(hosts=2, agents=False, ipv6=True)
def a_host_of_the_other_family_is_named(lab):
    first, second = list(lab)
    for host, address in ((first, "10.77.0.1"), (second, "10.77.0.2")):
        host.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
    first.start_agent()
    second.start_agent(node={"name": "h2", "address": "10.77.0.2"})
    for host, other, here, there in ((first, "h2", "fd77::1", "10.77.0.2"), (second, "h1", "10.77.0.2", "fd77::1")):
        wait_for(lambda: f"WARNING: {other} is at {there} and this host at {here}: UDP and overlay networks do not work between them. "
                 "Use node.address to give every host an address of one family" in host.cli("status"), 15, every=0.2)
