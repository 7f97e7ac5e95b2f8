"""Hosts that are not as one would wish: routes in the way, small links, bridges past the firewall. It works, or says what to do."""

import json
import re

from cases import case, create, wait_each_once, wait_settled
from lab import wait_for
from lan import answers_everywhere, deploy, own_address, wait_led_to_each, web
from overlays import all_reach, boxes, ours, run_box, sum_over, wait_networks
from traffic import ask_once

SUBNET = "10.99.0.0/16"


def lan(host, prefix, present=True):
    """A route of the host's own into a network beside it."""
    host.run("ip", "route", "add" if present else "del", prefix, "dev", "eth0")


def said(host, text):
    """Whether status and doctor say it, in one line each."""
    lines = [line for line in host.cli("status").splitlines() if line.startswith("WARNING") and text in line]
    done = host.cli("doctor", check=False)
    faults = [line for line in done.stdout.splitlines() if line.startswith("FAULT  warning") and text in line]
    assert len(lines) == len(faults) and bool(faults) <= (done.returncode == 1), (lines, done.stdout)
    return len(lines) == 1


@case(hosts=2)
def a_route_in_the_way_of_a_network_is_named(lab):
    first, second = list(lab)
    fault = lambda prefix: f"network app: its subnet {SUBNET} overlaps this host's {prefix} (eth0): remove that route, or recreate the network with another --subnet"
    for half in ("0.0.0.0/1", "128.0.0.0/1"):  # as a VPN does that takes all; there is always something more specific
        lan(second, half)
    # One that comes when the network is here: who is on it stays, and is told of.
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "--subnet", SUBNET, "app")
    run_box(first, "app", "box-app")
    lan(first, "10.99.128.0/20")
    wait_for(lambda: said(first, fault("10.99.128.0/20")), 10, "a route that came later is named", every=0.2)
    lan(first, "10.99.128.0/20", present=False)
    wait_for(lambda: "WARNING" not in first.cli("status"), 10, "nothing is in the way any more", every=0.2)
    # One that is there when the host's first container comes: nothing is begun that could not work.
    lan(second, "10.0.0.0/8")
    refused = second.kith_docker("run", "--rm", "--network", "app", lab.image, "true", check=False)
    assert refused.returncode and fault("10.0.0.0/8") in refused.stderr, refused
    create(first, "web", 1, "/lab/term", options=("--network", "app", "--constraint", f"node.hostname=={second.name}"))
    wait_for(lambda: any(fault("10.0.0.0/8") in (task["Status"].get("Err") or "") for task in first.tasks("web")), 20, "the task says why", every=0.2)
    assert ours(second) == [], ours(second)
    lan(second, "10.0.0.0/8", present=False)
    wait_each_once(lab, "web", 1, 60)
    assert "WARNING" not in second.cli("status"), second.cli("status")


def mtus(lab, network):
    """Of the boxes' interfaces, as they see them."""
    return {int(re.search(r"mtu (\d+)", host.docker("exec", f"box-{network}", "ip", "link", "show", "eth0"))[1]) for host in lab}


@case(hosts=2, agents=False)
def the_smallest_link_of_all_bounds_what_containers_send(lab):
    first, second = list(lab)
    second.run("ip", "link", "set", "eth0", "mtu", "1400")  # of the first: 1500
    lab.start_agents()
    wait_for(lambda: all(len(host.kith.get("/kith/v1/nodes")) == 2 for host in lab), 10)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    addresses = boxes(lab, "app")
    assert mtus(lab, "app") == {1350}, mtus(lab, "app")
    wait_for(lambda: all_reach(lab, "app", addresses), 10)
    assert all_reach(lab, "app", addresses, 1350 - 28), "packets of full size, in one piece"
    assert sum_over(lab, "h1", "h2", addresses["h2"], 16) and sum_over(lab, "h2", "h1", addresses["h1"], 16)
    for host in lab:
        wait_for(lambda: "packets of 1350 of 1350 bytes there and back" in host.cli("doctor"), 40, every=0.3)


@case(hosts=2, agents=False, patient=True)
def a_host_without_jumbo_frames_joins_one_that_has_them(lab):
    first, second = list(lab)
    first.run("ip", "link", "set", "eth0", "mtu", "9000")
    lab.start_agents([first])
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "-o", "com.docker.network.driver.mtu=8950", "jumbo")
    addresses = {first.name: run_box(first, "app", "box-app")}
    run_box(first, "jumbo", "box-jumbo")
    assert not said(first, "has an MTU")
    second.start_agent()
    wait_networks(lab, "app")
    addresses[second.name] = run_box(second, "app", "box-app")
    assert mtus(lab, "app") == {1450}, mtus(lab, "app")
    wait_for(lambda: all_reach(lab, "app", addresses, 2000), 20, "large packets cross")
    assert said(first, "network jumbo has an MTU of 8950") and not said(first, "network app has an MTU")


def past_the_firewall(host, hidden):
    """What is bridged passes no iptables, as without br_netfilter: the kernel is one for all hosts, so it is not unloaded. `hidden`:
    nor is there anything to be seen of it."""
    host.run("sh", "-c", "echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables")
    if hidden:
        host.run("mount", "-t", "tmpfs", "none", "/proc/sys/net/bridge")


@case(hosts=2, agents=False, br_netfilter=True)
def bridges_past_the_firewall_lead_to_services_all_the_same(lab):
    without, off = list(lab)
    past_the_firewall(without, hidden=True)
    past_the_firewall(off, hidden=False)
    lab.start_agents()
    off.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    web(off, "web", 2, "-p", "8080:80", "--network", "app")
    create(off, "asker", 2, "/lab/term", options=("--network", "app"))
    wait_settled(lab, "web", 2, 40)
    wait_settled(lab, "asker", 2, 30)
    address = own_address(off, "web", "app")
    wait_for(lambda: answers_everywhere(lab, 8080), 20, "every host's port answers", every=0.2)
    served = {container["Id"][:12] for host in lab for container in host.engine.containers("web")}
    for host in lab:
        asker = host.engine.containers("asker")[0]["Id"]
        wait_for(lambda: ask_once(host, address, 80, asker, patience=1), 15, f"the address answers on {host.name}", every=0.2)
        wait_led_to_each(host, address, asker, served)
        answers = {ask_once(host, address, 80, asker, patience=1) for _ in range(30)}
        assert answers == served, f"{host.name}: replicas of every host answer, the own one too: {answers} of {served}"
        own = host.engine.containers("web")[0]["Id"]
        assert all(ask_once(host, address, 80, own, patience=1) for _ in range(12)), f"{host.name}: one that asks its own service"
        name = host.docker("exec", asker, "wget", "-q", "-O", "-", "http://web/").strip()
        assert name in served, name


@case(hosts=2, agents=False)
def a_host_that_gets_another_address_is_found_there(lab):
    first, second = list(lab)
    for host in lab:  # each by the network, as a host that asks for its address has it
        host.start_agent(wait=False, join=[first.address], node={"name": host.name, "address": lab.subnet + ".0/24"})
    wait_for(lambda: all(len(host.workers()) == 2 for host in lab), 20, "they have met")
    create(first, "web", 2)
    wait_each_once(lab, "web", 2, 20)
    there = second.engine.containers("web")[0]["Id"]
    other = lab.subnet + ".200"
    second.run("ip", "address", "del", second.address + "/24", "dev", "eth0")
    second.run("ip", "address", "add", other + "/24", "dev", "eth0")
    wait_for(lambda: f"this host is at {other} now" in second.log(), 40, "the agent starts again by itself", every=0.3)
    wait_for(lambda: all(len(host.ready_nodes()) == 2 for host in lab), 20, "it is back")
    wait_for(lambda: any(node["Status"]["Addr"] == other for node in first.kith.get("/nodes")), 10, "the others look for it there")
    wait_each_once(lab, "web", 2, 30)
    assert there in {one["Id"] for one in second.engine.containers("web")}, "its container went on"


@case(hosts=2, patient=True)
def dockers_warnings_are_shown_and_a_host_without_systemd_hands_over(lab):
    h1, h2 = lab
    h1.kith_docker("node", "update", "--availability", "pause", "h2")
    done = deploy(h1, "shop", {"web": {"oom_kill_disable": True}}, check=False)  # unsupported, or unwise without a limit
    assert done.returncode == 0 and re.search("warning: shop_web: Docker on h1: .*(OOM|Oom)", done.stderr), done
    assert "Docker warned when it created shop_web.1: " in h1.cli("doctor", check=False).stdout

    assert "No other host can take tasks" in h1.cli("leave", "--shutdown")
    h1.kith_docker("node", "update", "--availability", "active", "h2")
    h1.cli("leave", "--shutdown", timeout=70)
    assert h2.engine.running("shop_web") and not h1.engine.running("shop_web")
