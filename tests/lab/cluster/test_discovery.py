"""Hosts with an empty `join` find each other on the LAN."""

import base64
import json
import secrets
import time

import wire
from cases import case, views_agree
from lab import wait_for
from lan import container, deploy, fetch, on

WITNESS = {"docker": "none"}
# Only the ports that the documentation names.
FIREWALL = ("iptables -A INPUT -i lo -j ACCEPT; iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT;"
            "iptables -A INPUT -p udp -m multiport --dports 7117,7119,7121 -j ACCEPT;"
            "iptables -A INPUT -p tcp -m multiport --dports 7117,7120 -j ACCEPT; iptables -P INPUT DROP")


def announcements(host):
    return host.kith.get("/kith/v1/status")["counters"]["announcements_sent"]


def count_broadcasts(host):
    """Returns a function that tells how many the host has sent, on eth0 and on any other interface."""
    host.run("nft", "add table inet sent; add chain inet sent out { type filter hook output priority 0; };"
             "add rule inet sent out udp dport 7117 fib daddr type broadcast oifname eth0 counter;"
             "add rule inet sent out udp dport 7117 fib daddr type broadcast oifname != eth0 counter")

    def counts():
        rules = [one["rule"] for one in json.loads(host.run("nft", "-j", "list table inet sent"))["nftables"] if "rule" in one]
        return [rule["expr"][-1]["counter"]["packets"] for rule in rules]

    return counts


@case(hosts=3, agents=False, patient=True, seconds=300)
def the_cluster_is_whole_after_a_blackout_gave_all_hosts_new_addresses(lab):
    first, second, late = lab
    for host in lab:
        host.run("sh", "-ec", FIREWALL)
        host.write_config(join=None, node=None)
    lab.start_agents(timeout=60)
    deploy(first, "s", {"web": {"command": "/lab/web", "deploy": on(late)}, "client": {"deploy": on(first)}})
    wait_for(lambda: views_agree(list(lab)), 30)
    before = lab.each(announcements)
    time.sleep(5)
    assert lab.each(announcements) == before, "a whole cluster announces nothing"

    lab.cut_power(*lab)
    for number, host in enumerate(lab):
        host.address = f"192.168.7.{10 + number}"
    lab.each(lambda host: host.power_on())
    lab.each(lambda host: host.run("sh", "-ec", FIREWALL))
    broadcasts = count_broadcasts(first)
    late.run("ip", "address", "flush", "dev", "eth0")
    late.run("sh", "-ec", "ip address add fd77::3/64 dev eth0 nodad; ip -6 route add default dev eth0")  # before DHCP answers
    lab.each(lambda host: host.start_agent())
    wait_for(lambda: views_agree([first, second]), 30, "two hosts have met")
    wait_for(lambda: "kbr" in first.run("ip", "-4", "-o", "address"), 30, "kith's bridges have addresses")
    late.run("ip", "address", "add", f"{late.address}/24", "dev", "eth0")
    wait_for(lambda: views_agree(list(lab)), 60, every=0.3)
    assert {node["Status"]["Addr"] for node in first.kith.get("/nodes")} == {host.address for host in lab}
    wait_for(lambda: fetch(first, container(first, "s_client"), "web"), 60, "the overlay network works", every=0.5)
    on_the_lan, elsewhere = broadcasts()
    assert on_the_lan > 0 and elsewhere == 0, (on_the_lan, elsewhere)


@case(names=("attic-1", "attic-2", "cellar-1", "cellar-2", "hermit"), agents=False, patient=True)
def two_clusters_of_one_name_stay_apart_and_show_no_name(lab):
    attic, cellar, hermit = [lab[0], lab[1]], [lab[2], lab[3]], lab[4]
    other_key = base64.b64encode(secrets.token_bytes(32)).decode()
    broadcasts = count_broadcasts(hermit)
    with wire.capture(lab, "household", *lab.names) as seen:
        hermit.start_agent(cluster="household", join=[], engine=WITNESS, discovery="off")
        for host in (attic[0], cellar[0], attic[1], cellar[1]):
            host.start_agent(cluster="household", join=[], engine=WITNESS, key=other_key if host in cellar else lab.key)
        wait_for(lambda: views_agree(attic) and views_agree(cellar), 30, "each cluster has met")
    assert seen.frames and not seen.matches
    for hosts in (attic, cellar, [hermit]):
        for host in hosts:
            assert set(host.nodes()) == {one.name for one in hosts}
            status = host.kith.get("/kith/v1/status")
            assert not status["warnings"] and "another key" not in str(status["notes"]), status
    assert broadcasts() == [0, 0]


@case(hosts=2, agents=False, patient=True, ipv6=True)
def hosts_with_only_ipv6_find_each_other(lab):
    for host in lab:
        host.start_agent(join=[], engine=WITNESS, node={"address": "fd77::/64"})
    wait_for(lambda: views_agree(list(lab)), 30)


@case(hosts=1, agents=False)
def an_agent_on_loopback_announces_nothing(lab):
    host, = lab
    broadcasts = count_broadcasts(host)
    host.start_agent(join=[], engine=WITNESS, node={"address": "127.0.0.1"})
    wait_for(host.ready_nodes, 20)
    assert announcements(host) == 0 and broadcasts() == [0, 0]
    assert ".255:7117" not in host.run("ss", "-uln")


@case(hosts=1, agents=False, patient=True)
def a_first_host_takes_changes_while_it_listens_for_others(lab):
    host, = lab
    host.start_agent(timeout=60, join=[])
    host.kith_docker("node", "update", "--label-add", "disk=ssd", host.name)
    assert host.kith.get(f"/nodes/{host.name}")["Spec"]["Labels"] == {"disk": "ssd"}
