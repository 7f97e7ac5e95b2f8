"""Floating addresses: dnsmasq and nginx on two hosts, polled by a third machine whose ARP cache is warm."""

import contextlib
import json
import subprocess
import sys
import time

from cases import case, down, views_agree
from lan import deploy, holders, refusal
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
            mac = json.loads(found.run("ip", "-j", "link", "show", "eth0"))[0]["address"]
            assert mac in self.client.run("ip", "neigh", "show", ADDRESS)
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
