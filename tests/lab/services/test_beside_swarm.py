"""kith on hosts that are still in a swarm: UDP ports that change their owner, and a swarm without a leader."""

import contextlib
import socket
import subprocess
import sys
import threading

import managers
import probes
from cases import case, create
from lab import wait_for
from linux import socket_in
from majority import boot, protect, rows_after_takeover

PORT = 5300
HOLD_PORT = (f"import socket, sys; held = socket.socket(type=socket.SOCK_DGRAM); held.bind(('', {PORT})); "
             "print(flush=True); sys.stdin.read()")


@contextlib.contextmanager
def steady_client(host):
    """Sends from one UDP port without a pause. Gives a function that waits until that server answers, and sees the client's address."""
    lab, answers, done = host.lab, [], threading.Event()
    address = f"{lab.subnet}.250"
    lab.on_switch("ip", "address", "replace", f"{address}/24", "dev", "br0")

    def send():
        with socket_in(lab.switch.pid, socket.SOCK_DGRAM) as peer:
            peer.settimeout(0.2)
            while not done.wait(0.05):
                with contextlib.suppress(OSError):
                    peer.sendto(b"?", (host.address, PORT))
                    answers.append(peer.recv(256).decode().split()[:2])

    def wait_answer(server):
        answers.clear()
        wait_for(lambda: [server, address] in answers, 60, f"{server} answers the steady client")

    sender = threading.Thread(target=send)
    sender.start()
    try:
        yield wait_answer
    finally:
        done.set()
        sender.join()


def wait_untranslated(host):
    wait_for(lambda: host.run("conntrack", "-L", "-p", "udp", "--dport", str(PORT), "--reply-src", host.address).strip(), 60,
             "the client's flow goes to the host itself", every=0.2)


@contextlib.contextmanager
def ingress_like_swarms(host, target):
    """A rule, then a socket that holds the port, and no flow is deleted. Swarm's own ingress needs IPVS, which the kernel may lack."""
    rule = ("PREROUTING", "-p", "udp", "--dport", str(PORT), "-j", "DNAT", "--to-destination", f"{target}:{PORT}")
    host.run("iptables", "-t", "nat", "-I", *rule)
    holder = host.spawn(sys.executable, "-c", HOLD_PORT, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    yield
    host.run("iptables", "-t", "nat", "-D", *rule)
    holder.communicate()


def serve_in_task(host, service):
    wait_for(lambda: host.engine.running(service), 90, f"{service} runs", every=0.2)
    probes.serve(host, host.engine.containers(service)[0]["Id"], service, PORT)


@case(hosts=1, patient=True, br_netfilter=True, seconds=300)
def a_steady_udp_client_follows_an_ingress_port_to_kith_and_back(lab):
    host, = lab
    sandbox = host.docker("run", "-d", "-p", f"{PORT + 1}:{PORT}/udp", lab.image).strip()
    probes.serve(host, sandbox, "swarm", PORT)
    target = host.engine.get(f"/containers/{sandbox}/json")["NetworkSettings"]["Networks"]["bridge"]["IPAddress"]
    with contextlib.ExitStack() as stack:
        with ingress_like_swarms(host, target):
            wait_answer = stack.enter_context(steady_client(host))
            wait_answer("swarm")
        create(host, "vpn", 1, options=("--no-resolve-image", "-p", f"{PORT}:{PORT}/udp"))
        serve_in_task(host, "vpn")
        wait_answer("vpn")
        host.kith_docker("service", "rm", "vpn")
        wait_untranslated(host)
        with ingress_like_swarms(host, target):
            wait_answer("swarm")


@case(hosts=1, patient=True, engine="20.10", seconds=300)
def a_steady_udp_client_follows_a_host_mode_port_on_a_docker_that_deletes_no_flow(lab):
    """Without the deletion, docker-proxy would answer, and hide the client's address."""
    host, = lab
    with steady_client(host) as wait_answer:
        wait_untranslated(host)
        create(host, "vpn", 1, options=("--no-resolve-image", "-p", f"published={PORT},target={PORT},protocol=udp,mode=host"))
        serve_in_task(host, "vpn")
        wait_answer("vpn")
        host.kith_docker("service", "rm", "vpn")
        wait_untranslated(host)
        probes.serve(host, host.docker("run", "-d", "-p", f"{PORT}:{PORT}/udp", lab.image).strip(), "docker", PORT)
        wait_answer("docker")


def start_with_new_volume_and_network(host, name):
    host.kith_docker("network", "create", "-d", "overlay", name)
    create(host, name, 1, options=("--no-resolve-image", "--mount", f"src={name},dst=/data", "--network", name))
    wait_for(lambda: host.engine.running(name), 120, f"{name} runs", every=0.3)


@case(agents=False, witness=True, br_netfilter=True, seconds=600)
def kith_works_while_swarm_has_no_leader(lab):
    leader, survivor = managers.form(lab)
    managers.start_agents(lab)
    leader.kith_docker("network", "create", "-d", "overlay", "back")
    leader.kith_docker("network", "create", "-d", "overlay", "front")
    create(leader, "web", 1, options=("--no-resolve-image", "--network", "front", "--constraint", f"node.hostname=={leader.name}"))
    assert protect(leader, "volume-copies=2", "failover=majority", options=("--network", "back")) is survivor
    wait_for(lambda: {"back", "front"} <= {one["Name"].split(".")[0] for one in survivor.engine.get("/networks")}, 60,
             "a manager has the networks of all services before it needs them", every=0.3)
    survivor.docker("network", "create", "own")

    leader.power_off()
    # Docker would hold these for longer than the agent waits for it.
    assert survivor.kith.get("/networks/own?scope=swarm")["Driver"] == "bridge"
    assert survivor.kith.raw("GET", "/networks/other?scope=swarm")[0] == 404
    assert survivor.kith.raw("GET", "/volumes/other")[0] == 404
    assert rows_after_takeover(survivor, 120) == ["years"]
    start_with_new_volume_and_network(survivor, "first")

    survivor.stop_agent()
    survivor.start_agent(timeout=60)
    start_with_new_volume_and_network(survivor, "second")

    survivor.power_off()
    boot(survivor)
    assert rows_after_takeover(survivor, 180) == ["years"]
    start_with_new_volume_and_network(survivor, "third")
    assert "does not have a leader" in survivor.engine.get("/info")["Swarm"]["Error"]
