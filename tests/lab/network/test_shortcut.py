"""`overlay.shortcut: on`: TCP between containers of two hosts, past the hosts' firewalls."""

from cases import case, create, wait_each_once
from held_connections import HOLD, answered, hold, tcp_dropped
from lab import wait_for
from lan import own_address
from overlays import SERVER, run_box

# Until the other end is gone.
LISTEN = """
import socket, sys
peer = socket.create_connection((sys.argv[1], 7000), 5)
peer.settimeout(None)
print("open", flush=True)
try:
    peer.recv(4096)
except ConnectionResetError:
    pass
print("ended")
"""


@case(hosts=2, agents=False, seconds=180, br_netfilter=True)
def what_the_firewall_let_begin_needs_it_no_more(lab):
    h1, h2 = lab
    for host in lab:
        host.write_config(overlay={"shortcut": "on"})
    lab.start_agents()
    h1.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    create(h1, "patient", 1, "sh", "-c", SERVER, options=("--network", "app", "--constraint", "node.hostname==h2"))
    wait_each_once(lab, "patient", 1, 40)
    run_box(h1, "app")
    replica = h2.engine.containers("patient")[0]["NetworkSettings"]["Networks"]["app"]["IPAddress"]
    service = own_address(h1, "patient", "app")

    def short(address):
        held = hold(h1, HOLD, address)
        with tcp_dropped(lab):
            return answered(held)

    for address in (replica, service):
        wait_for(lambda: short(address), 30, f"the short way to {address}")
    # It outlives the agents, and what becomes of the service meanwhile.
    held = [hold(h1, HOLD, address) for address in (replica, service)]
    ending = [hold(h1, LISTEN, address) for address in (replica, service)]
    for host in lab:
        host.kill_agent()
        host.start_agent()
    wait_for(lambda: len(h1.ready_nodes()) == 2, 20)
    h1.kith_docker("service", "scale", "-d", "patient=2")
    wait_each_once(lab, "patient", 2, 40)
    with tcp_dropped(lab):
        assert [answered(one) for one in held] == [True, True]
        h1.kith_docker("service", "rm", "patient")
        for one in ending:
            assert one.communicate("", timeout=40)[0] == "ended\n", "a replica that goes tells who is connected"
