"""Overlay networks: containers of all hosts on one network, by the stock client and real packets."""

import json
import re
import signal
import sys
from concurrent import futures

from cases import case, down, wait_each_once, wait_known, wait_networks
from lab import wait_for
from overlays import SERVER, address_of, all_reach, boxes, inside, inspect, ours, pings, run_box, sum_over

UDP_ECHO = """
import socket
here = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
here.bind(("", 7002))
while True:
    said, sender = here.recvfrom(65536)
    here.sendto(sender[0].encode() + b" " + said, sender)
"""
UDP_ASK = """
import socket, sys
here = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
here.settimeout(2)
here.sendto(b"x" * int(sys.argv[2]), (sys.argv[1], 7002))
print(here.recv(65536).decode())
"""


@case(hosts=5, seconds=240)
def containers_of_all_hosts_are_on_one_network(lab, long=False):
    first, second, third = list(lab)[:3]
    made = first.kith_docker("network", "create", "-d", "overlay", "--attachable", "--label", "of=test", "app").strip()
    for host in lab:
        wait_for(lambda: "app overlay swarm" in host.kith_docker("network", "ls", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"), 5)
    assert all(ours(host) == [] for host in lab), "nothing is made before somebody needs it"
    addresses = boxes(lab, "app")
    assert len({address.rsplit(".", 1)[0] for address in addresses.values()}) == 5, addresses
    wait_for(lambda: all_reach(lab, "app", addresses), 10, "each container reaches each")
    assert all_reach(lab, "app", addresses, 1400), "and with packets of full size"
    # TCP both ways, UDP, and who it is that asks.
    for host in lab:
        host.docker("exec", "-d", "box-app", "sh", "-c", SERVER)
        host.spawn(*inside(host, "box-app", sys.executable, "-c", UDP_ECHO))
        wait_for(lambda: ":7002" in host.docker("exec", "box-app", "netstat", "-lun") and
                 ":7000" in host.docker("exec", "box-app", "netstat", "-ltn"), 5)
    for host in lab:
        for address in addresses.values():
            said = host.docker("exec", "box-app", "sh", "-c", f"echo {host.name} | nc -w 2 {address} 7000")
            assert said.strip() == host.name, (host.name, address, said)
            for size in (9, 60000):  # in one packet, and in fragments
                said = host.run(*inside(host, "box-app", sys.executable, "-c", UDP_ASK, address, str(size)))
                assert said.strip() == addresses[host.name] + " " + "x" * size, (host.name, address, said[:50])
    for source, target, pieces in (("h1", "h2", 1), ("h3", "h1", 1024), ("h4", "h5", 16384 if long else 1024)):
        assert sum_over(lab, source, target, addresses[target], pieces), f"{pieces * 64} KB from {source} to {target}"

    shown = inspect(second, "app")
    assert shown["Id"] == made and shown["Scope"] == "swarm" and shown["Attachable"] and shown["Labels"] == {"of": "test"}, shown
    assert sorted(peer["Name"] for peer in shown["Peers"]) == lab.names, shown["Peers"]
    mine, = shown["Containers"].values()
    assert mine["Name"] == "box-app" and mine["IPv4Address"] == addresses["h2"] + "/16", mine

    # Tools compare the two.
    named = second.kith_docker("inspect", "-f", '{{(index .NetworkSettings.Networks "app").NetworkID}}', "box-app").strip()
    assert named == made, (named, made)
    assert second.kith_docker("ps", "--filter", f"network={made}", "--format", "{{.Names}}").split() == ["box-app"]

    used = third.kith_docker("network", "rm", "app", check=False)
    assert used.returncode == 1 and "is in use by container box-app on node h" in used.stderr, used
    again = third.kith_docker("network", "create", "-d", "overlay", "app", check=False)
    assert again.returncode == 1 and "network with name app already exists" in again.stderr, again
    for host in lab:
        host.kith_docker("rm", "-f", "box-app")
    wait_for(lambda: third.kith_docker("network", "rm", "app", check=False).returncode == 0, 5, "nobody uses it any more")
    wait_for(lambda: all(ours(host) == [] for host in lab), 10, "nothing is left")


@case(hosts=5, seconds=240)
def a_service_on_networks(lab):
    first, second, third = list(lab)[:3]
    for name in ("red", "blue"):
        first.kith_docker("network", "create", "-d", "overlay", *(["--attachable"] if name == "red" else []), name)
    wait_networks(lab, "red", "blue")
    second.kith_docker("service", "create", "-d", "--name", "web", "--replicas", "5", "--network", "red",
                       "--network", "name=blue,alias=site", lab.image, "sh", "-c", SERVER)
    wait_each_once(lab, "web", 5, 30)
    wait_known(lab, "web")
    tasks = {}
    for host in lab:
        for container in host.docker("ps", "-q", "--filter", "label=com.docker.swarm.service.name=web").split():
            tasks[container] = (host, address_of(host, container, "red"), address_of(host, container, "blue"))
    assert len(tasks) == 5
    box = run_box(third, "red", "box-red")
    for host, red, blue in tasks.values():
        wait_for(lambda: pings(third, "red", red), 10, f"{box} reaches {red}")
        said = third.docker("exec", "box-red", "sh", "-c", f"echo hello | nc -w 2 {red} 7000")
        assert said.strip() == "hello"
        assert not pings(third, "red", blue), "networks are apart"
        said = third.docker("exec", "box-red", "sh", "-c", f"echo hello | nc -w 1 {blue} 7000", check=False)
        assert said.stdout == "", "also for TCP"
    service = json.loads(first.kith_docker("service", "inspect", "web"))[0]
    addresses = service["Endpoint"]["VirtualIPs"]
    assert len(addresses) == 2 and all(one["Addr"].split(".")[2] == "255" for one in addresses), addresses
    again = json.loads(third.kith_docker("service", "inspect", "web"))[0]["Endpoint"]["VirtualIPs"]
    assert again == addresses
    shown = third.kith.get("/tasks")
    assert {at["Addresses"][0] for task in shown for at in task["NetworksAttachments"] if at["Network"]["Spec"]["Name"] == "red"} == \
        {red + "/16" for _, red, _ in tasks.values()}, shown
    refused = third.kith_docker("run", "--rm", "--network", "blue", lab.image, "true", check=False)
    assert "not manually attachable" in refused.stderr, refused
    used = third.kith_docker("network", "rm", "blue", check=False)
    assert "is in use by service web" in used.stderr, used
    second.kith_docker("service", "rm", "web")
    third.kith_docker("rm", "-f", "box-red")
    lab.wait_running("web", 0, 20)
    for name in ("red", "blue"):
        wait_for(lambda: first.kith_docker("network", "rm", name, check=False).returncode == 0, 10)
    wait_for(lambda: all(ours(host) == [] for host in lab), 15, "nothing is left")


@case(hosts=2, seconds=120)
def a_network_made_anew_waits_for_the_old_ones_containers(lab):
    first = list(lab)[0]
    create = lambda name: first.kith_docker("service", "create", "-d", "--name", name, "--replicas", "2", "--network", "app",
                                            lab.image, "sleep", "2147483647")  # which ends when it is killed, after 10 s
    first.kith_docker("network", "create", "-d", "overlay", "app")
    create("old")
    wait_each_once(lab, "old", 2, 30)
    first.kith_docker("service", "rm", "old")
    wait_for(lambda: first.kith_docker("network", "rm", "app", check=False).returncode == 0, 5, "the network is removed")
    first.kith_docker("network", "create", "-d", "overlay", "app")
    create("new")
    wait_each_once(lab, "new", 2, 30)
    tasks = lambda: first.kith_docker("service", "ps", "new", "--format", "{{.CurrentState}}").splitlines()
    wait_for(lambda: sum(task.startswith("Running") for task in tasks()) == 2, 10, "both are known to run")
    assert len(tasks()) == 2, f"none was rejected: {tasks()}"
    first.kith_docker("network", "create", "-d", "overlay", "idle")
    pruned = first.kith_docker("network", "prune", "-f")
    assert "idle" in pruned.split() and "app" not in pruned.split(), pruned


@case(hosts=3, seconds=240)
def the_network_goes_on_without_its_agent(lab):
    first, second, third = list(lab)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    addresses = boxes(lab, "app", "--restart", "always")
    wait_for(lambda: all_reach(lab, "app", addresses), 10)
    before = ours(second)
    assert len(before) == 3, before
    second.kill_agent()
    wait_for(lambda: first.nodes().get("h2") == "down", 15)
    assert all_reach(lab, "app", addresses), "its containers are reached while the others hold it for dead"
    second.start_agent()
    wait_for(lambda: second.nodes().get("h1") == "ready", 15)
    wait_for(lambda: sorted(peer["Name"] for peer in inspect(first, "app")["Peers"]) == ["h1", "h2", "h3"], 10)
    assert all_reach(lab, "app", addresses) and ours(second) == before

    lab.cut("h3")
    wait_for(lambda: first.nodes().get("h3") == "down", 15)
    assert not pings(first, "app", addresses["h3"]) and pings(first, "app", addresses["h2"])
    lab.heal("h3")
    wait_for(lambda: first.nodes().get("h3") == "ready", 20)
    wait_for(lambda: all_reach(lab, "app", addresses), 5)

    second.restart_docker(kill=True)
    wait_for(lambda: all_reach(lab, "app", addresses), 20, "with Docker started anew")
    # Entries and port taken away by hand.
    port, = [name for name in ours(first) if name.startswith("kvx")]
    first.run("ip", "link", "del", port)
    wait_for(lambda: all_reach(lab, "app", addresses), 5, "the port is back")
    bridge, = [name for name in ours(first) if name.startswith("kbr")]
    first.run("ip", "link", "del", bridge)
    wait_for(lambda: all_reach(lab, "app", addresses), 5, "the bridge is back, and who was on it")
    # One that is stopped has its address, and its network, whoever cleans up.
    third.docker("stop", "-t", "0", "box-app")
    third.kith_docker("network", "prune", "-f")
    assert len(ours(third)) == 3, ours(third)
    third.docker("start", "box-app")
    wait_for(lambda: all_reach(lab, "app", addresses), 10, "it is back where it was")


@case(hosts=2, seconds=180)
def reconnected_containers_and_tasks_are_reachable_from_other_hosts(lab):
    """From Docker 28 each connect draws a new MAC address. Each ping leaves the previous one in the client's ARP cache."""
    first, second = lab
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    wait_networks(lab, "app")
    started = second.kith_docker("run", "-d", "--name", "box-app", "--network", "app", lab.image, check=False)
    first.kith_docker("service", "create", "-d", "--name", "web", "--network", "app", "--constraint", "node.hostname==h1", lab.image)
    first.kith_docker("run", "-d", "--name", "late", lab.image)
    first.kith_docker("network", "connect", "app", "late")
    wait_known(lab, "web", 30)
    task = first.engine.containers("web")[0]["Id"]
    second.run(*inside(second, "box-app", "sysctl", "net.ipv4.neigh.eth0.delay_first_probe_time=600"))

    def reachable():
        endpoints = [first.engine.get(f"/containers/{name}/json")["NetworkSettings"]["Networks"]["app"] for name in (task, "late")]
        published = {one["MacAddress"] for one in inspect(first, "app")["Containers"].values()}
        return published == {one["MacAddress"] for one in endpoints} and all(pings(second, "app", one["IPAddress"]) for one in endpoints)

    wait_for(reachable, 15, "after network connect")
    first.docker("restart", "-t", "0", "late")
    wait_for(reachable, 15, "after a restart of the container")
    bridge, = [name for name in ours(first) if name.startswith("kbr")]
    first.run("ip", "link", "del", bridge)
    wait_for(reachable, 15, "after the bridge was repaired")
    assert (started.returncode, started.stderr) == (0, ""), started


@case(hosts=2, seconds=180)
def what_two_halves_made_is_one_and_goes_from_who_was_off(lab):
    first, second = list(lab)
    lab.cut("h2")
    wait_for(lambda: down(first, "h2") and down(second, "h1"), 15)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    second.kith_docker("network", "create", "-d", "overlay", "--attachable", "--subnet", "10.99.0.0/16", "app")
    boxes(lab, "app")
    lab.heal("h2")
    wait_for(lambda: all(len(host.ready_nodes()) == 2 for host in lab), 15)

    def now():
        shown = [json.loads(host.docker("inspect", "box-app"))[0]["NetworkSettings"]["Networks"].get("app", {}).get("IPAddress") for host in lab]
        return all(shown) and dict(zip(lab.names, shown))

    wait_for(lambda: (addresses := now()) and all_reach(lab, "app", addresses), 30, "they reach each other")
    for host in lab:
        host.kith_docker("rm", "-f", "box-app")
    second.kith_docker("service", "create", "-d", "--name", "web", "--mode", "global", "--network", "app", lab.image)
    wait_for(lambda: all(host.engine.running("web") == 1 for host in lab), 30, "web runs on both")
    second.power_off()
    wait_for(lambda: down(first, "h2"), 15)
    first.kith_docker("service", "rm", "web")
    wait_for(lambda: first.kith_docker("network", "rm", "app", check=False).returncode == 0, 20, "the network is removed")
    second.power_on()
    assert ours(second), "its engine made it anew"
    second.start_agent()
    wait_for(lambda: all(ours(host) == [] for host in lab), 20, "nothing is left")


@case(hosts=1, seconds=120)
def a_container_that_never_ran_keeps_its_network(lab):
    (host,) = lab
    host.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    refusal = lambda: host.kith_docker("network", "rm", "app", check=False).stderr
    host.kith_docker("create", "--name", "later", "--network", "app", lab.image, "sleep", "1000")
    assert "in use by container later" in refusal()
    host.stop_agent()
    host.dockerd.send_signal(signal.SIGSTOP)
    host.start_agent()
    with futures.ThreadPoolExecutor() as pool:
        asked = pool.submit(host.kith.raw, "DELETE", "/networks/app")
        early, _ = futures.wait([asked], timeout=0.5)
        host.dockerd.send_signal(signal.SIGCONT)
    assert not early, f"answered before the engine told of its containers: {asked.result()}"
    assert b"in use by container later" in asked.result()[1], "also to an agent that did not see it made"
    host.kith_docker("start", "later")
    address_of(host, "later", "app")


@case(hosts=1)
def an_agent_started_without_docker_keeps_networks_that_may_be_in_use(lab):
    (host,) = lab
    for name in ("app", "unused"):
        host.kith_docker("network", "create", "-d", "overlay", "--attachable", name)
    host.kith_docker("create", "--name", "later", "--network", "app", lab.image)
    host.stop_agent()
    host.stop_docker()
    host.start_agent()
    status, answer = host.kith.raw("DELETE", "/networks/app")
    assert status == 503 and b"start Docker" in answer, (status, answer)
    assert host.kith.raw("POST", "/networks/prune")[0] >= 500
    host.start_docker()
    wait_for(lambda: host.kith_docker("network", "rm", "unused"), 20, "an unused network can be removed again")
    assert b"in use by container later" in host.kith.raw("DELETE", "/networks/app")[1]
    host.kith_docker("start", "later")


@case(hosts=1)
def network_prune_honours_filters(lab):
    (host,) = lab
    for driver in ("bridge", "overlay"):
        host.kith_docker("network", "create", "-d", driver, "--label", "keep", f"kept-{driver}")
        host.kith_docker("network", "create", "-d", driver, f"unused-{driver}")
    host.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    host.kith_docker("create", "--name", "later", "--network", "app", lab.image)
    before = ours(host)

    def prune(*filters):
        return sorted(host.kith_docker("network", "prune", "-f", *(f"--filter={one}" for one in filters)).split()[2:])

    assert prune("label!=keep", "until=1h") == []
    assert prune("label!=keep") == ["unused-bridge", "unused-overlay"]
    assert prune("until=1h") == []
    assert prune("label=keep") == ["kept-bridge", "kept-overlay"]
    assert ours(host) == before


@case(hosts=5, seconds=180)
def what_cannot_be_is_refused_by_name(lab):
    first, second = list(lab)[:2]
    create_network = lambda *args: first.kith_docker("network", "create", "-d", "overlay", *args, check=False).stderr
    assert "option parent" in create_network("--opt", "parent=eth0", "app")
    lan = lab.subnet + ".0/24"
    said = create_network("--subnet", "10.77.0.0/16", "app")
    assert "subnet 10.77.0.0/16 overlaps" in said and lan in said, said
    assert "too small" in create_network("--subnet", "10.9.9.0/31", "app")
    assert "must be IPv4" in create_network("--subnet", "fd00::/64", "app")
    first.docker("network", "create", "mine")
    assert "already exists" in create_network("mine")
    assert create_network("--subnet", "10.9.9.0/24", "--gateway", "10.9.9.1", "--attachable", "--internal", "app") == ""
    addresses = boxes(lab, "app")
    wait_for(lambda: all_reach(lab, "app", addresses), 10)
    done = first.docker("exec", "box-app", "ping", "-c", "1", "-W", "1", second.address, check=False)
    assert done.returncode != 0, "an internal network leads nowhere else"
    second.run("ip", "route", "add", addresses["h1"], "via", first.address)
    knocked = [host.run("busybox", "ping", "-c", "1", "-W", "1", addresses["h1"], check=False) for host in (first, second)]
    assert "1 packets received" in knocked[0] and " 0 packets received" in knocked[1], f"nor from elsewhere into it: {knocked}"
    second.run("ip", "route", "del", addresses["h1"], "via", first.address)
    said = second.kith_docker("run", "--rm", "--network", "app", "--ip", addresses["h1"], lab.image, "true", check=False)
    assert "is outside this host's part of the subnet" in said.stderr, said
    # Made before what it replaces is gone, as by `docker compose up`.
    second.kith_docker("create", "--name", "next", "--network", "app", "--ip", addresses["h2"], lab.image, "sleep", "1000")
    second.kith_docker("rm", "-f", "box-app")
    second.kith_docker("start", "next")
    second.kith_docker("rm", "-f", "next")
    second.kith_docker("run", "--rm", "--network", "app", "--ip", addresses["h2"], lab.image, "true")
    second.docker("network", "create", "later")
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "later")
    wait_for(lambda: "later overlay" in second.kith_docker("network", "ls", "--format", "{{.Name}} {{.Driver}}"), 5)
    said = second.kith_docker("run", "--rm", "--network", "later", lab.image, "true", check=False)
    assert "network later" in said.stderr and "already exists" in said.stderr, said


STACK = """
services:
  web:
    image: {image}
    command: ["sh", "-c", "{server}"]
    deploy: {{replicas: 2}}
  db:
    image: {image}
    networks: {{back: {{aliases: [store]}}}}
networks:
  back: {{driver: overlay, internal: true}}
"""


@case(hosts=2, seconds=180)
def a_stack_brings_its_networks(lab):
    first, second = list(lab)
    stack = STACK.format(image=lab.image, server=SERVER)
    first.kith_docker("stack", "deploy", "--detach=true", "-c", "-", "shop", text=stack)
    wait_each_once(lab, "shop_web", 2, 30)
    wait_each_once(lab, "shop_db", 1, 30)
    shown = {line for line in second.kith_docker("network", "ls", "--format", "{{.Name}} {{.Driver}} {{.Scope}}").splitlines()
             if line.startswith("shop")}
    assert shown == {"shop_default overlay swarm", "shop_back overlay swarm"}, shown
    assert inspect(first, "shop_back")["Internal"] and not inspect(first, "shop_default")["Internal"]
    wait_for(lambda: sorted(peer["Name"] for peer in inspect(first, "shop_default")["Peers"]) == ["h1", "h2"], 5)
    second.kith_docker("stack", "deploy", "--detach=true", "-c", "-", "shop", text=stack.replace("replicas: 2", "replicas: 3"))
    wait_each_once(lab, "shop_web", 3, 20)
    first.kith_docker("stack", "rm", "shop", timeout=90)
    lab.wait_running("shop_web", 0, 20)
    wait_for(lambda: "shop" not in second.kith_docker("network", "ls", "--format", "{{.Name}}"), 10)
    wait_for(lambda: all(ours(host) == [] for host in lab), 20, "nothing is left")


@case(hosts=2, seconds=250)
def what_a_path_does_not_carry_is_named(lab):
    first, second = list(lab)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    lab.narrow_vxlan(1400)
    boxes(lab, "app")
    for host, other in ((first, "h2"), (second, "h1")):
        wait_for(lambda: "WARNING: the path to" in host.cli("status"), 100)
        named = re.search(rf"the path to {other} on network app carries packets of up to (\d+) bytes, and its containers send up to 1450: set overlay.mtu: (\d+) ", host.cli("status"))
        assert named and 1342 <= int(named[1]) <= 1350 and int(named[2]) == int(named[1]) + 50, host.cli("status")
        done = host.cli("doctor", check=False)
        assert done.returncode == 1 and f"FAULT  path     to {other} on network app: packets of {named[1]} of 1450 bytes" in done.stdout, done
    lab.heal_all()
    for host in lab:
        wait_for(lambda: host.cli("doctor", check=False).returncode == 0, 40)
        assert "packets of 1450 of 1450 bytes there and back" in host.cli("doctor")
    assert re.search(r"^ok +docker +\S+ answers$", first.cli("doctor"), re.M), first.cli("doctor")
    lab.narrow_vxlan(0)
    first.kill_agent()
    first.start_agent()
    wait_for(lambda: "the path to h2 on network app carries nothing: open UDP port 7119" in first.cli("status"), 70)


# Checksums that the kernel leaves to a network card pass here unseen: there is none.
SUM_YOURSELF = """
import array, fcntl, socket, struct, sys
SIOCETHTOOL, ETHTOOL_STXCSUM = 0x8946, 0x17
with socket.socket() as any:
    for device in sys.argv[1:]:
        off = array.array("I", [ETHTOOL_STXCSUM, 0])
        fcntl.ioctl(any, SIOCETHTOOL, struct.pack("16sP16x", device.encode(), off.buffer_info()[0]))
"""
# Of UDP in a tunnel, by its place from the outer UDP header on: newer kernels let `@nh` write within the IP header only.
SPOIL = """
table ip card {
    chain output {
        type filter hook output priority 0
        udp dport 7119 @th,312,8 17 @th,448,16 != 0 @th,448,16 set 0xdead
    }
}
"""


@case(hosts=2)
def a_card_that_spoils_checksums_is_named(lab):
    first, second = list(lab)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    boxes(lab, "app")
    for host in lab:
        tunnels = [line.split(":")[1].split("@")[0].strip() for line in host.run("ip", "-o", "link", "show", "type", "vxlan").splitlines()]
        host.run(sys.executable, "-c", SUM_YOURSELF, *tunnels)
        host.kill_agent()
    second.run("nft", SPOIL)
    for host in lab:
        host.start_agent()
    for host, other in ((first, "h2"), (second, "h1")):
        named = f"the path to {other} on network app carries only what has no checksum"
        try:
            wait_for(lambda: named in host.cli("status"), 90, f"{host.name} names it", every=0.5)
        except AssertionError:
            print(*(each.cli("doctor", check=False).stdout for each in lab), sep="\n")
            raise
