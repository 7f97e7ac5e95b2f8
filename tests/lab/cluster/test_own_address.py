"""`node.address: auto` on hosts whose default route does not lead to their neighbours."""

import json

from bare_host import attempt, shell, strip
from cases import case, create, views_agree
from copies import wait_standby
from lab import wait_for
from lan import container, deploy, fetch, on
from unlike import Traits

WITNESS = {"docker": "none"}
NAT_ADDRESS, VPN_ADDRESS = "10.0.2.15", "10.64.0.7"
# What wg-quick makes of AllowedIPs = 0.0.0.0/0.
VPN = (f"ip tuntap add wg0 mode tun; ip address add {VPN_ADDRESS}/32 dev wg0; ip link set wg0 up; ip route add default dev wg0 table 51820;"
       "ip rule add pref 100 table main suppress_prefixlength 0; ip rule add pref 101 not fwmark 51820 table 51820")


def add_card(host, name, address):
    """Its cable ends at the switch, where it is plugged into nothing."""
    host.lab.on_switch("ip", "link", "add", f"{name}{host.name}", "up", "type", "veth", "peer", "name", name, "netns", str(host.init.pid))
    host.run("sh", "-ec", f"ip link set {name} up; ip address add {address}/24 dev {name}")


def add_nat_card(host):
    """As VirtualBox gives one to each virtual machine."""
    add_card(host, "nat0", NAT_ADDRESS)
    host.run("ip", "route", "add", "default", "via", "10.0.2.2")


def add_default_route(host):
    host.run("ip", "route", "replace", "default", "via", f"{host.lab.subnet}.250")


def add_vpn(host):
    add_default_route(host)
    host.run("sh", "-ec", VPN)


def start(host, **settings):
    host.start_agent(timeout=60, **{"join": None, "node": {"name": host.name}} | settings)


def address_of(host):
    return host.kith.get(f"/nodes/{host.name}")["Status"]["Addr"]


def wait_met_on_the_lan(*hosts):
    def met():
        return views_agree(hosts) and all(address_of(host) == host.address for host in hosts)

    wait_for(met, 90, "the hosts are one cluster, at their LAN addresses", every=0.3)


def wait_warning(host, *words):
    wait_for(lambda: any(all(word in one for word in words) for one in host.kith.get("/kith/v1/status")["warnings"]),
             90, f"{host.name} warns of {words}", every=0.3)
    assert words[0] in host.cli("doctor", check=False, timeout=90).stdout


def check(host):
    return host.run(host.binary, "agent", "--config", host.config_path, "--check")


@case(hosts=3, agents=False, patient=True, seconds=420)
def virtual_machines_with_one_nat_address_meet_on_their_private_network(lab):
    first, second, late = lab
    for host in lab:
        add_nat_card(host)
    start(first)
    wait_for(first.workers, 60, "the first host is a cluster of one")
    copied = {"volumes": ["db:/data"], "deploy": {"labels": {"io.kith.volume-copies": "2"}}}
    deploy(first, "s", {"web": {"command": "/lab/web", "deploy": on(first)}, "db": copied}, volumes={"db": {}})
    before = container(first, "s_web")
    assert address_of(first) == NAT_ADDRESS and "node.address" in check(first)

    start(second)
    wait_met_on_the_lan(first, second)
    assert wait_standby(first, "s_db", timeout=120) is second
    start(late)
    wait_met_on_the_lan(*lab)
    late.kith_docker("service", "create", "-d", "--no-resolve-image", "--name=client", "--network=s_default",
                     f"--constraint=node.hostname=={late.name}", lab.image)
    wait_for(lambda: fetch(late, container(late, "client"), "web"), 90, "the overlay network works", every=0.5)
    assert container(first, "s_web") == before

    # Vagrant configures the private network some time after the boot.
    lab.each(lambda host: host.stop_agent())
    late.run("ip", "address", "flush", "dev", "eth0")
    lab.each(start)
    assert [address_of(host) for host in lab] == [first.address, second.address, NAT_ADDRESS]
    late.run("ip", "address", "add", f"{late.address}/24", "dev", "eth0")
    wait_met_on_the_lan(*lab)
    wait_for(lambda: fetch(late, container(late, "client"), "web"), 90, "the overlay network works again", every=0.5)


@case(hosts=3, agents=False, systemd=True, seconds=420)
def invitations_work_in_virtual_machines_and_with_a_vpn(lab):
    first, second, with_vpn = lab
    lab.each(strip)
    add_nat_card(first)
    add_nat_card(second)
    add_vpn(with_vpn)
    shell(first, "./kith install --no-docker")
    invitation = shell(first, "kith invite")
    lab.cut(first.name)
    refusal = attempt(second, "./kith install --no-docker --join -", invitation).stderr
    assert "this host has that address too" in refusal and "node.address" in refusal, refusal
    lab.heal(first.name)
    assert "It has joined" in shell(second, "./kith install --no-docker --join -", invitation)
    wait_met_on_the_lan(first, second)
    assert "It has joined" in shell(with_vpn, "./kith install --no-docker --join -", shell(first, "kith invite --with-key"))
    wait_met_on_the_lan(*lab)


@case(hosts=2, agents=False, patient=True, seconds=240)
def a_vpn_does_not_become_the_address_of_a_host(lab):
    early, late = lab
    add_default_route(late)
    add_vpn(early)
    start(early, engine=WITNESS)
    assert address_of(early) == early.address
    start(late, engine=WITNESS)
    wait_met_on_the_lan(*lab)
    wait_for(lambda: "provisional" not in late.run("cat", f"{late.data_dir}/address"), 30, "the address is kept")
    late.stop_agent()
    add_vpn(late)
    start(late, engine=WITNESS, join=["10.64.0.1"])  # a seed behind the VPN
    assert address_of(late) == late.address


@case(hosts=2, agents=False, patient=True, seconds=240)
def a_lan_on_a_bridge_gets_announcements_and_bridges_of_guests_get_none(lab):
    host, other = lab
    host.run("sh", "-ec", "ip link add vmbr0 up type bridge; ip address flush dev eth0; ip link set eth0 master vmbr0;"
             f"ip address add {host.address}/24 dev vmbr0; ip link add virbr0 up type bridge; ip address add 192.168.122.1/24 dev virbr0;"
             "ip tuntap add vnet0 mode tap; ip link set vnet0 up master virbr0")
    host.docker("network", "create", "-o", "com.docker.network.bridge.name=shop", "--subnet", "192.168.123.0/24", "shop")
    host.docker("run", "-d", "--network", "shop", lab.image)
    host.run("nft", "add table inet sent; add chain inet sent out { type filter hook output priority 0; };"
             "add rule inet sent out udp dport 7117 fib daddr type broadcast oifname != vmbr0 counter")
    start(host, engine=WITNESS)
    assert "on vmbr0" in check(host) and "virbr0" not in check(host) and "shop" not in check(host)
    start(other, engine=WITNESS)
    wait_met_on_the_lan(*lab)
    rule, = [one["rule"] for one in json.loads(host.run("nft", "-j", "list table inet sent"))["nftables"] if "rule" in one]
    assert rule["expr"][-1]["counter"]["packets"] == 0


def add_cable(first, second):
    first.lab.on_switch("ip", "link", "add", "cable", "netns", str(first.init.pid), "type", "veth",
                        "peer", "name", "cable", "netns", str(second.init.pid))
    for number, host in enumerate((first, second), 1):
        host.run("sh", "-ec", f"ip link set cable up; ip address add 192.168.99.{number}/24 dev cable")


@case(hosts=3, witness=True, agents=False, patient=True, seconds=400, traits=[Traits(card="virtual0")] * 2)
def hosts_that_move_to_their_cable_are_no_clones_and_miss_the_vote_of_the_witness(lab):
    """As in LXC, their interfaces are no network cards: this machine has none of that name."""
    first, second, witness = lab
    add_cable(first, second)
    lab.start_agents([first, second], timeout=60)
    witness.start_agent(engine=WITNESS, timeout=60)
    wait_for(lambda: len(first.nodes()) == 3, 60, "the witness has joined")
    create(first, "leader", 1, options=("--label", "io.kith.failover=majority"))

    def forecast():
        return first.kith.get("/kith/v1/health")[0]

    wait_for(lambda: forecast()["survival"] == "yes", 120, "the service would survive", every=0.5)
    for host in (second, first):
        host.stop_agent()
        host.start_agent(node={"name": host.name, "address": "192.168.99.0/24"}, timeout=60)
        assert not any("another machine" in one for one in host.kith.get("/kith/v1/status")["warnings"])
    wait_for(lambda: "which does not reach h3" in forecast().get("survival_reason", ""), 120, "the witness cannot vote", every=0.5)
    assert forecast()["survival"] == "no"


@case(hosts=2, agents=False, patient=True, seconds=240)
def hosts_with_a_cable_between_them_stay_on_their_lan(lab):
    add_cable(*lab)
    for host in lab:
        add_default_route(host)
        start(host, engine=WITNESS)
    wait_met_on_the_lan(*lab)
    for host in lab:
        wait_for(lambda: "192.168.99" not in host.run("ss", "-tln"), 30, "the agent listens only at its address")
    wait_met_on_the_lan(*lab)


@case(hosts=2, agents=False, patient=True, seconds=240)
def an_address_that_two_hosts_are_given_is_named(lab):
    for host in lab:
        add_nat_card(host)
        start(host, node={"name": host.name, "address": NAT_ADDRESS})
    for host in lab:
        wait_warning(host, f"have the same address, {NAT_ADDRESS}", "node.address")
    lab[0].docker("run", "-d", "--name=wiki", "--restart=always", lab.image)
    refusal = lab[0].cli("protect", "--all", "--dry-run", check=False, timeout=120).stderr
    assert f"have the same address, {NAT_ADDRESS}" in refusal and "node.address" in refusal and "kith invite" not in refusal, refusal
    for host in lab:
        host.stop_agent()
        start(host, node={"name": host.name, "address": f"{lab.subnet}.0/24"})
    wait_met_on_the_lan(*lab)
    assert not any("the same address" in host.cli("status", check=False).stdout for host in lab)
