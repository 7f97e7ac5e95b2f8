"""The hosts have a network between them, and the floating address is in another one, the LAN."""

from cases import case
from home_projects import HOME, take_port, wait_fates, wait_running
from homelab import Homelab, running, site, starts
from lan import holders
from polling import wait_for

ADDRESS = "10.77.20.50"


def add_lan(lab, hosts):
    lab.on_switch("sh", "-ec", "ip link add lan address 02:00:00:00:20:fa up type bridge; ip address add 10.77.20.250/24 dev lan")
    for number, host in enumerate(hosts, 1):
        lab.on_switch("sh", "-ec", f"ip link add lan-{host.name} up master lan type veth peer name eth1 netns {host.init.pid}")
        host.run("sh", "-ec", f"ip link set eth1 up; ip address add 10.77.20.{number}/24 dev eth1")


def cable(host, state):
    host.lab.on_switch("ip", "link", "set", f"lan-{host.name}", state)


def wait_story(host, text):
    def told():
        unit, = host.kith.get("/kith/v1/hosts/projects")
        assert text in unit["story"], unit["story"]
        return unit

    return wait_for(told, 60, f"{host.name} says '{text}'", every=0.3)


@case(patient=True, **HOME)
def the_projects_follow_the_lan_to_the_standby_and_come_home_with_it(lab):
    home = Homelab(lab)
    nas, nuc = hosts = home.primary, home.standby
    add_lan(lab, hosts)
    home.floating = ADDRESS
    home.up("wiki", {"app": site(8001)})
    home.up("mail", {"app": site(8002)})
    home.protect("--return-after 10s")
    home.wait_protected(nas, "wiki")
    take_port(nuc, 8002)
    wait_fates(home, nas, mail="unfit")
    before = starts(nas)

    cable(nuc, "down")
    cable(nas, "down")
    assert wait_story(nuc, "They cannot move, because h2 has no working link")["state"] == "down"
    assert f"out of reach at {ADDRESS}" in nas.cli("status")
    doctor = nas.cli("doctor", check=False)
    assert any(line.startswith("FAULT") and "out of reach" in line for line in doctor.stdout.splitlines()), doctor.stdout
    assert starts(nas) == before
    assert f"h2 has no working link in the subnet of {ADDRESS}, so no client" in home.refused(nas, "kith move --all h2")
    assert starts(nas) == before

    home.write("wiki/data/index.html", "the last write")
    cable(nuc, "up")
    holders_before_the_move = []

    def moved():
        held, (unit,) = holders(hosts, ADDRESS), nas.kith.get("/kith/v1/hosts/projects")
        if "Unless they move by themselves" in unit["story"]:
            holders_before_the_move.append(held)
        return running(nuc)

    wait_for(moved, 120, "the projects move", every=0.3)
    assert holders_before_the_move and not any(holders_before_the_move), holders_before_the_move
    home.wait_page(8001, "the last write")
    wait_fates(home, nuc, mail="left")
    assert wait_story(nas, f"Their return waits, because h1 has no working link in the subnet of {ADDRESS}")["runs_on"] == nuc.name

    cable(nas, "up")
    wait_running(nas, "wiki", "mail")
    wait_fates(home, nas, wiki="protected")
    home.wait_page(8001, "the last write")
    wait_for(lambda: holders(hosts, ADDRESS) == [nas], 20, "only the home holds the address")
    assert nas.kith.get("/kith/v1/conflicts") == []
