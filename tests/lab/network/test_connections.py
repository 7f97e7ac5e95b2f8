"""Open connections to a task that is gone are reset, and no others. The clients only wait for an answer."""

import subprocess
import sys
import time

from cases import case, create, down, views_agree
from lan import container, deploy, on
from polling import wait_for
from traffic import in_container

ECHO = {"init": True, "command": ["nc", "-ll", "-p", "7000", "-e", "cat"]}
RELAYED = {"io.kith.preserve-client-ip": "true"}
CLIENT = """
import os, select, socket, sys
try:
    peer = socket.create_connection((sys.argv[1], int(sys.argv[2])), 2)
    while True:
        if peer in select.select([peer, 0], [], [])[0]:
            os.write(1, peer.recv(99) or sys.exit())
        else:
            peer.send(os.read(0, 99) or sys.exit())
except OSError as error:
    print(type(error).__name__)
"""


class Connection:
    def __init__(self, host, address, port=7000, inside=None):
        self.name = f"from {'a container on ' if inside else ''}{host.name} to {address}:{port}"
        self.ending = "" if address == "::1" else "ConnectionResetError\n"  # the IPv6 proxy closes its side, as Docker's does

        def connects():
            self.process = host.spawn(*in_container(host, inside), sys.executable, "-c", CLIENT, address, str(port),
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            return self.works()

        wait_for(connects, 30, f"a connection {self.name}", every=0.5)

    def works(self):
        print("hello", file=self.process.stdin, flush=True)
        return self.process.stdout.readline() == "hello\n"

    def is_reset(self):
        wait_for(lambda: self.process.poll() is not None, 40, f"the connection {self.name} ends")
        assert (error := self.process.stdout.read()) == self.ending, (self.name, error)


def from_app(host, home, service):
    """Through the virtual IP, also with an IPv6 socket as Java has, and to the task's own address."""
    task, = home.engine.containers(service)
    own = task["NetworkSettings"]["Networks"]["s_default"]["IPAddress"]
    network = host.kith.get("/networks/s_default")["Id"]
    virtual, = [one["Addr"].split("/")[0] for one in host.kith.get(f"/services/{service}")["Endpoint"]["VirtualIPs"]
                if one["NetworkID"] == network]
    return [Connection(host, address, inside=container(host, "s_app")) for address in (virtual, f"::ffff:{virtual}", own)]


def failover(lab):
    h1, h2, client = lab
    lab.start_agents([h1, h2])
    services = {"db": ECHO | {"ports": ["7000:7000"]},
                "relayed": ECHO | {"ports": ["7001:7000"], "deploy": {"labels": RELAYED}},
                "fixed": ECHO | {"networks": {"default": {"ipv4_address": "172.29.0.5"}}}}
    networks = {"default": {"ipam": {"config": [{"subnet": "172.29.0.0/24"}]}}}
    app = {"app": ECHO | {"ports": ["7002:7000"], "deploy": on(h1)}}
    deploy(h2, "s", app, networks=networks)
    h2.kith_docker("node", "update", "--availability", "pause", "h1")
    deploy(h2, "s", app | services, networks=networks)
    doomed = [*from_app(h1, h2, "s_db"), *from_app(h1, h2, "s_fixed"), Connection(h1, "127.0.0.1"), Connection(h1, "::1"),
              Connection(client, h1.address), Connection(client, h1.address, 7001)]
    bystander = Connection(client, h1.address, 7002)
    lab.cut("h2")
    h2.power_off()
    h1.kith_docker("node", "update", "--availability", "active", "h1")
    for one in doomed:
        one.is_reset()
    assert bystander.works()
    assert "may hang" not in h1.log()


@case(agents=False, seconds=240, engine="28")
def a_failover_resets_every_kind_of_connection(lab):
    failover(lab)


@case(agents=False, seconds=240, br_netfilter=True, systemd=("h1",))
def so_it_does_on_the_fast_path_and_under_the_unit(lab):
    failover(lab)


@case(agents=False, seconds=240, br_netfilter=True)
def connections_outlast_an_outage_and_a_dead_agent_but_not_a_reboot(lab):
    h1, h2, client = lab
    lab.start_agents([h1, h2])
    deploy(h1, "s", {"db": ECHO | {"ports": ["7000:7000"], "deploy": on(h2, labels=RELAYED)},
                     "app": ECHO | {"ports": ["7002:7000"], "deploy": {"mode": "global"}}})
    connections = [*from_app(h1, h2, "s_db"), Connection(client, h1.address)]

    def stay_open_while_h2_is_down():
        wait_for(lambda: down(h1, "h2"), 30, "h2 counts as down")
        until = time.monotonic() + 4  # twice what the pings take to give up
        while time.monotonic() < until:
            assert not [one.name for one in connections if one.process.poll() is not None]
            time.sleep(0.2)

    lab.cut("h2")
    stay_open_while_h2_is_down()
    lab.heal("h2")
    wait_for(lambda: views_agree([h1, h2]), 30, "h2 is back")
    h1.kith_docker("node", "update", "--availability", "pause", "h1")
    create(h1, "moves", 1, *ECHO["command"], options=("--network", "s_default"))
    container(h2, "moves")
    replaced = from_app(h1, h2, "moves")  # only its pings protect these
    h2.kill_agent()
    h1.kith_docker("node", "update", "--availability", "active", "h1")
    container(h1, "moves")
    stay_open_while_h2_is_down()
    assert all(one.works() for one in connections + replaced)
    h2.start_agent()
    wait_for(lambda: views_agree([h1, h2]), 30, "its agent is back")
    assert all(one.works() for one in connections)
    lab.cut("h2")
    h2.power_off()
    wait_for(lambda: down(h1, "h2"), 30, "h2 counts as down")
    h2.power_on()
    h2.start_agent()
    for one in connections:
        one.is_reset()
