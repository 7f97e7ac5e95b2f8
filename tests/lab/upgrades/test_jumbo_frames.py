"""Networks of a release that gave them jumbo frames by itself."""

import release
import suggestions
from cases import case, create, views_agree
from overlays import run_box, wait_networks
from polling import wait_for

SIZE = 300_000
SERVE = ("sh", "-c", f"mkdir /www; head -c {SIZE} /dev/zero > /www/large; trap exit TERM; httpd -f -h /www & wait")


def mtu_on(host, network):
    return int(host.engine.get(f"/networks/{network}")["Options"]["com.docker.network.driver.mtu"])


def oversize(host):
    return [one for one in host.kith.get("/kith/v1/status")["warnings"] if "has an MTU of" in one]


@case(hosts=2, agents=False, patient=True, needs=(release.fifth_binary,), seconds=400)
def an_upgrade_keeps_them_and_a_smaller_link_gets_a_fix_that_works(lab):
    first, second = lab

    def set_link(host, mtu):
        host.run("ip", "link", "set", "eth0", "mtu", mtu)
        lab.on_switch("ip", "link", "set", host.port, "mtu", mtu)

    def add_network(name):
        wait_for(lambda: views_agree(list(lab)), 30, "the hosts are in sync")
        first.kith_docker("network", "create", "-d", "overlay", "--attachable", name)
        wait_networks(lab, name)

    def sizes(name):
        for host in lab:
            run_box(host, name, f"box-{name}")
        return {mtu_on(host, name) for host in lab}

    def add_web():
        create(first, "web", 1, *SERVE, options=("--network", "app", "-p", "8080:80", "--constraint", "node.hostname==h1"))
        lab.wait_running("web", 1, 60)

    for host in lab:
        set_link(host, "9000")
        host.binary = release.fifth_binary()
    lab.start_agents()
    lab.on_switch("ip", "address", "add", f"{lab.subnet}.250/24", "dev", "br0")
    add_network("app")
    add_network("idle")
    add_web()
    lab.each(lambda host: host.stop_agent())
    first.binary = second.binary = None
    lab.start_agents()
    assert sizes("idle") == {8950}, "also where the network is first used after the upgrade"
    add_network("new")
    assert sizes("new") == {1450}
    assert {mtu_on(first, "app"), *(mtu_on(host, "ingress") for host in lab)} == {8950}
    assert not oversize(first) and not oversize(second)

    set_link(second, "1500")
    wait_for(lambda: len(oversize(first)) == 3, 30, "each old network has a warning")
    advice = "\n".join(oversize(first))
    first.kith_docker("service", "rm", "web")
    wait_for(lambda: len(oversize(first)) == 1, 60, "the warnings about app and ingress have gone")
    for name in ("app", "ingress"):
        first.kith_docker(*suggestions.find(advice, f"docker network rm {name}").split()[1:], text="y\n")
    add_network("app")
    add_web()
    for host in lab:
        fetch = f"busybox timeout 5 busybox wget -qO- {host.address}:8080/large | wc -c"
        wait_for(lambda: int(lab.on_switch("sh", "-c", fetch)) == SIZE, 60, f"a download passes through {host.name}", every=0.5)
    assert {mtu_on(first, "app"), *(mtu_on(host, "ingress") for host in lab)} == {1450}
    assert len(oversize(first)) == 1
