"""Floating addresses: dnsmasq and nginx on two hosts, polled by a third machine whose ARP cache is warm."""

import contextlib
import json
import subprocess
import sys
import time

from cases import case, down, views_agree
from lan import deploy, holders, on, refusal
from polling import wait_for
from probes import polling_dns
from traffic import Client, ask_once

ADDRESS = "10.77.0.53"
LABEL = {"io.kith.floating-ip": ADDRESS}
NAS = ["192.0.2.7"]
SITE = {
    "dns": {"image": "lab/dnsmasq:1", "command": [f"--address=/nas.lan/{NAS[0]}"], "ports": ["53:53/udp", "53:53/tcp"],
            "deploy": {"mode": "global", "labels": LABEL}},
    "web": {"image": "lab/nginx:1", "ports": ["80:80"], "deploy": {"labels": LABEL}},
}
PROXY = {"command": ["/lab/web"], "ports": ["80:80"], "deploy": {"mode": "global", "labels": LABEL}}
LAN = dict(hosts=3, agents=False, images=("nginx", "dnsmasq"))
SLOW_DEVICE = f"""
import socket, time
own = socket.inet_aton("{ADDRESS}")
arp = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
arp.bind(("eth0", 0x806))
print(flush=True)
while (asked := arp.recv(28))[24:] != own:
    pass
time.sleep(2)
arp.sendto(asked[:7] + bytes([2]) + arp.getsockname()[4] + own + asked[8:18], ("eth0", 0x806, 0, 0, asked[8:14]))
"""


class Site:
    def __init__(self, lab):
        *self.hosts, self.client = lab
        lab.start_agents(self.hosts)
        deploy(self.hosts[0], "site", SITE)

    def answers(self):
        with polling_dns(self.client, ADDRESS, "nas.lan") as queries:
            page = ask_once(self.client, ADDRESS, 80, patience=1)
        return page and queries and all(query.addresses == NAS for query in queries)

    def settled(self):
        """The holder, and the other host. The holder runs both services, and the client sends to it."""
        def holder():
            assert views_agree(self.hosts)
            found, = holders(self.hosts, ADDRESS)
            assert found.engine.running("site_dns") == found.engine.running("site_web") == 1
            assert sum(host.engine.running("site_web") for host in self.hosts) == 1
            for host in self.hosts:
                assert host.kith.get("/kith/v1/status")["floating"][0]["holders"] == [found.name]
            assert self.answers()
            assert mac_of(found) in self.client.run("ip", "neigh", "show", ADDRESS)
            return found

        found = wait_for(holder, 60, "one host holds the address", every=0.3)
        return found, next(host for host in self.hosts if host is not found)

    def comes_back(self, on):
        wait_for(lambda: holders([on], ADDRESS) and self.answers(), 20, f"the address answers on {on.name}")

    @contextlib.contextmanager
    def no_request_fails(self):
        with Client(self.client, ADDRESS, 80) as web, polling_dns(self.client, ADDRESS, "nas.lan") as queries:
            begun = time.monotonic()
            yield
        assert web.attempts and not web.failures, [(round(one.begun - begun, 2), one.fault) for one in web.failures]
        assert queries and not (lost := [round(query.begun - begun, 2) for query in queries if query.addresses != NAS]), lost


def restart(host):
    if host.agent is None:
        host.systemctl("restart", "kith")
    else:
        host.stop_agent()
        host.start_agent()


def planned_changes(site):
    holder, other = site.settled()
    with site.no_request_fails():
        for host in (holder, other):
            restart(host)
            site.settled()
    holder, other = site.settled()
    with site.no_request_fails():
        other.kith_docker("node", "update", "--availability", "drain", holder.name)
        wait_for(lambda: not holder.engine.running(), 40, "the host is drained")
        assert site.settled()[0] is other
        other.kith_docker("node", "update", "--availability", "active", holder.name)
        wait_for(lambda: holder.engine.running("site_dns"), 40, "it takes work again")
        site.settled()


def faults(lab, site):
    holder, other = site.settled()
    lab.cut(holder.name)
    site.comes_back(other)
    lab.heal(holder.name)

    holder, other = site.settled()
    lab.cut_between([holder.name], [other.name])
    wait_for(lambda: down(holder, other.name) and len(holders(site.hosts, ADDRESS)) == 2, 20, "each side holds the address")
    wait_for(site.answers, 20, "one of them answers")
    lab.heal_all()

    holder, other = site.settled()
    holder.kill_agent()
    if holder.agent is not None:  # under systemd the unit restarts it
        site.comes_back(other)
        assert not holders([holder], ADDRESS)
        holder.start_agent()

    holder, other = site.settled()
    holder.power_off()
    site.comes_back(other)


@case(seconds=180, **LAN)
def a_drain_or_an_agent_restart_fails_no_request(lab):
    planned_changes(Site(lab))


@case(seconds=240, **LAN)
def the_address_survives_a_cut_a_partition_a_killed_agent_and_a_power_off(lab):
    faults(lab, Site(lab))


@case(seconds=360, systemd=("h1", "h2"), **LAN)
def all_of_that_works_under_the_unit(lab):
    site = Site(lab)
    planned_changes(site)
    faults(lab, site)


def mac_of(host):
    return json.loads(host.run("ip", "-j", "link", "show", "eth0"))[0]["address"]


def wins_client(winner, loser, client):
    """Also a client that believed the loser's answer to its ARP request."""
    wait_for(lambda: holders([winner], ADDRESS), 20, f"{winner.name} holds the address")
    for _ in range(10):  # more than the announcements of a takeover
        client.run("ip", "neigh", "replace", ADDRESS, "dev", "eth0", "lladdr", mac_of(loser), "nud", "stale")
        wait_for(lambda: mac_of(winner) in client.run("ip", "neigh", "show", ADDRESS), 15, f"the client sends to {winner.name}")
    assert ask_once(client, ADDRESS, 80)


@case(hosts=4, agents=False, seconds=300)
def a_holder_that_is_cut_off_from_its_peers_loses_its_clients_to_the_majority(lab):
    *hosts, witness, client = lab
    witness.write_config(engine={"docker": "none"})
    lab.start_agents([*hosts, witness], ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in hosts), 60, "all are one cluster")
    deploy(hosts[0], "site", {"proxy": PROXY, "db": {"deploy": {"labels": {"io.kith.failover": "majority"}}}})
    holder, = wait_for(lambda: len(found := holders(hosts, ADDRESS)) == 1 and found, 20, "one host holds the address")
    other, = (host for host in hosts if host is not holder)
    peers = [other.name, witness.name]

    for peer in (other, witness):  # ARP still passes
        holder.run("ip", "route", "add", "blackhole", peer.address)
    wait_for(lambda: holders(hosts, ADDRESS) == [other], 60, "the holder gives the address up")

    lab.lose(100, [holder.name], peers, both_ways=False)
    wins_client(other, holder, client)
    assert holders(hosts, ADDRESS) == [other]

    lab.cut_between([holder.name], peers)
    wait_for(lambda: holders([holder], ADDRESS), 20, "a host that may be the only survivor holds the address")
    wins_client(other, holder, client)


@case(hosts=3, agents=False, seconds=180)
def of_two_parted_hosts_the_one_with_the_data_gets_the_clients(lab):
    first, second, client = lab
    lab.start_agents([first, second])
    deploy(first, "site", {"proxy": PROXY, "db": {"volumes": ["db:/data"], "deploy": on(first)}}, volumes={"db": {}})
    lab.lose(100, [second.name], [first.name], both_ways=False)
    wins_client(first, second, client)
    wait_for(lambda: not holders([second], ADDRESS), 20, "the other host yields")
    wait_for(lambda: "up" not in [one["state"] for one in second.kith.get("/kith/v1/health")], 10, "its status calls nothing up")
    first.power_off()
    wait_for(lambda: ask_once(client, ADDRESS, 80, patience=1), 20, "the survivor answers")


@case(patient=True, **LAN)
def a_bad_address_is_refused_and_traffic_goes_on(lab):
    site = Site(lab)
    holder, other = site.settled()
    with site.no_request_fails():
        for address, cause in ((site.client.address, "another device"), (holder.address, f"is the address of node {holder.name}"),
                               ("192.0.2.53", "is in no host's subnet; choose an unused address in 10.77.0.0/24"),
                               ("10.77.0.255", "broadcast address"), ("10.77.0.54/24", "without a prefix length")):
            assert cause in refusal(other, "--label", f"io.kith.floating-ip={address}")
            done = other.kith_docker("service", "update", "-d", "--label-add", f"io.kith.floating-ip={address}", "site_web", check=False)
            assert done.returncode and cause in done.stderr, done
        assert "use --label" in refusal(other, "--container-label", f"io.kith.floating-ip={ADDRESS}")
    assert f"{ADDRESS} on {holder.name}, for site_dns" in other.cli("status")
    other.kith_docker("service", "rm", "site_dns", "site_web")
    wait_for(lambda: not holders(site.hosts, ADDRESS), 10, "the address goes with its last service")


@case(seconds=180, **LAN)
def wifi_does_not_keep_the_address_on_a_host_whose_cable_is_pulled(lab):
    for number, host in enumerate(list(lab)[:2], 1):
        lab.on_switch("sh", "-ec", f"ip link add w{number} up master br0 type veth peer name wlan0 netns {host.init.pid}")
        host.run("sh", "-ec", f"ip link set wlan0 up; ip address add 10.77.0.10{number}/24 dev wlan0 metric 600")
    site = Site(lab)
    holder, = wait_for(lambda: site.answers() and holders([host for host in site.hosts if host.engine.running("site_web")], ADDRESS), 60)
    lab.cut(holder.name)
    site.comes_back(lab.others(holder.name)[0])
    assert not holders([holder], ADDRESS)


@case(hosts=2, agents=False)
def the_address_of_a_slow_device_is_refused(lab):
    host, device = lab
    lab.start_agents([host])
    device.spawn(sys.executable, "-c", SLOW_DEVICE, stdout=subprocess.PIPE).stdout.readline()
    assert "another device" in refusal(host, "--label", f"io.kith.floating-ip={ADDRESS}")
