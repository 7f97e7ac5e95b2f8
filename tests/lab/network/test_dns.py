"""Names on overlay networks: real containers that ask through Docker's own resolver."""

import ipaddress
import json
import signal
import subprocess
import sys
import time

from cases import case, create, wait_each_once
from lab import wait_for
from lookups import ABSENT, DNS, keep_asking, knows_elsewhere, look_up
from overlays import box


def task_addresses(lab, service, network, hosts=None):
    """{slot: address}, from the engines themselves."""
    found = {}
    for host in hosts or lab:
        for container in host.engine.containers(service):
            slot = int(container["Names"][0].lstrip("/").split(".")[1])
            found[slot] = container["NetworkSettings"]["Networks"][network]["IPAddress"]
    return found


def resolver_of(host, container):
    return json.loads(host.docker("inspect", container))[0]["HostConfig"]["Dns"][0]


@case(hosts=3, seconds=240)
def containers_find_each_other_by_name(lab):
    first, second, third = list(lab)
    for host in lab:
        knows_elsewhere(host, nas_lan="192.0.2.7")
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "other")
    create(first, "web", 3, options=("--network", "name=app,alias=www", "--endpoint-mode", "dnsrr"))
    wait_each_once(lab, "web", 3, 40)
    boxes = {host.name: box(host, f"box-{host.name}", "app", "--network-alias", f"tool-{host.name}", "--hostname", f"own-{host.name}") for host in lab}
    tasks = task_addresses(lab, "web", "app")
    every = sorted(tasks.values())
    for host in lab:
        asks = lambda name, kind="a", me=host: look_up(me, f"box-{me.name}", name, kind)
        for name in ("web", "tasks.web", "www", "web.app", "WEB"):
            wait_for(lambda: asks(name) == every, 10, f"{name} on {host.name}")
        for slot, address in tasks.items():
            assert asks(f"{slot}.web") == [address]
        for name, address in boxes.items():
            wait_for(lambda: asks(f"box-{name}") == [address], 10, f"box-{name} on {host.name}")
            assert asks(f"box-{name}.app") == [address]
            wait_for(lambda: asks(f"tool-{name}") == [address], 10, f"tool-{name} on {host.name}")
            if name != host.name:  # the engine itself knows no host names of its containers
                assert asks(f"own-{name}") == [address]
            assert asks(address, "ptr") == [f"box-{name}.app"], asks(address, "ptr")
        assert asks("web", "aaaa") == [] and asks("4.web") == ABSENT
        assert asks("nas.lan") == ["192.0.2.7"] and asks("nowhere.lan") == ABSENT
    # A task's own container asks as well.
    task = next(container for container in second.engine.containers("web"))["Id"]
    assert look_up(second, task, "box-h3") == [boxes["h3"]]
    # Another network's names are as if they were not; who is on both asks both.
    box(second, "stranger", "other")
    wait_for(lambda: look_up(second, "stranger", "stranger") != ABSENT, 10)
    assert look_up(second, "stranger", "web") == ABSENT and look_up(second, "stranger", boxes["h1"], "ptr") == ABSENT
    second.kith_docker("network", "connect", "app", "stranger")
    wait_for(lambda: look_up(second, "stranger", "web") == every, 10)
    # By whatever way, and why.
    server = resolver_of(first, "box-h1")
    assert {resolver_of(host, f"box-{host.name}") for host in lab} == {server}, "the same on every host"
    shown = json.loads(third.cli("dns", "web", "--format", "json"))["meanings"]
    assert [one["network"] for one in shown] == ["app"] and sorted(shown[0]["answer"], key=ipaddress.ip_address) == sorted(every, key=ipaddress.ip_address)
    # A service with an address of its own has it behind its name, and the tasks behind theirs.
    create(first, "shop", 2, "/lab/web", options=("--network", "name=app,alias=store"))
    wait_each_once(lab, "shop", 2, 40)
    own = json.loads(second.kith_docker("service", "inspect", "shop"))[0]["Endpoint"]["VirtualIPs"][0]["Addr"].split("/")[0]
    sold = sorted(task_addresses(lab, "shop", "app").values())
    assert own not in sold
    for host in lab:
        asks = lambda name, kind="a", me=host: look_up(me, f"box-{me.name}", name, kind)
        for name in ("shop", "store", "shop.app"):
            wait_for(lambda: asks(name) == [own], 10, f"{name} on {host.name}")
        wait_for(lambda: asks("tasks.shop") == sold, 10, f"tasks.shop on {host.name}")
        assert asks(own, "ptr") == ["shop.app"], asks(own, "ptr")
        wait_for(lambda: host.docker("exec", f"box-{host.name}", "wget", "-q", "-O", "-", "http://shop/", check=False).returncode == 0, 10,
                 f"shop answers on {host.name}")
    assert f"by its virtual IP {own}" in third.cli("dns", "shop")
    assert "by its tasks" in third.cli("dns", "web") and "forwarded to 127.0.0.53" in third.cli("dns", "nas.lan")
    assert "network nope not found" in third.cli("dns", "web", "--network", "nope", check=False).stderr
    counters = first.kith.get("/kith/v1/status")["counters"]
    assert counters["dns_known"] > 0 and counters["dns_forwarded"] > 0 and counters["dns_malformed"] == 0, counters
    # More than fits a datagram: the rest is asked for by TCP.
    first.kith_docker("service", "scale", "-d", "web=45")
    wait_each_once(lab, "web", 45, 60)
    wait_for(lambda: len(first.kith.get("/kith/v1/dns/web")["meanings"][0]["answer"]) == 45, 10)
    assert "dns_unanswered" not in first.cli("status", "--verbose")


@case(hosts=3, seconds=240)
def who_is_gone_is_not_answered(lab):
    first, second, third = list(lab)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    create(first, "web", 3, "/lab/stubborn", options=("--network", "app", "--endpoint-mode", "dnsrr", "--restart-delay", "20s", "--stop-grace-period", "5s"))
    wait_each_once(lab, "web", 3, 40)
    for host in lab:
        box(host, f"box-{host.name}", "app")
    asks = lambda host: look_up(host, f"box-{host.name}", "tasks.web")
    tasks = task_addresses(lab, "web", "app")
    for host in lab:
        wait_for(lambda: asks(host) == sorted(tasks.values()), 10)

    # One ends by itself, and waits long before it is started again.
    container = next(iter(second.engine.containers("web")))
    lost = container["NetworkSettings"]["Networks"]["app"]["IPAddress"]
    second.docker("kill", container["Id"])
    for host in lab:
        wait_for(lambda: asks(host) == sorted(set(tasks.values()) - {lost}), 5, f"a killed replica on {host.name}")

    # A host is cut off: at once for the rest; alone, it still answers for what it runs itself.
    gone = set(task_addresses(lab, "web", "app", [third]).values())
    lab.cut("h3")
    for host in (first, second):
        wait_for(lambda: asks(host) != ABSENT and not gone & set(asks(host)) and asks(host), 5, f"a cut host's replicas on {host.name}")
    wait_for(lambda: gone <= set(asks(third)) == set(task_addresses(lab, "web", "app", [third]).values()), 5, "what the cut host answers")
    lab.heal("h3")
    wait_each_once(lab, "web", 3, 60)
    right = lambda: sorted(task_addresses(lab, "web", "app").values())
    for host in lab:
        wait_for(lambda: asks(host) == right(), 20, f"all of them on {host.name}")

    # Told to stop, a replica is left out before it has ended.
    first.kith_docker("service", "scale", "-d", "web=1")
    wait_for(lambda: len(asks(first)) == 1, 5)
    assert lab.running("web") > 1, "they are still there for their grace period"
    wait_each_once(lab, "web", 1, 30)


@case(hosts=2, seconds=180, patient=True)
def a_restart_of_the_agent_denies_nothing(lab):
    first, second = list(lab)
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    create(first, "web", 4, options=("--network", "app", "--endpoint-mode", "dnsrr"))
    wait_each_once(lab, "web", 4, 40)
    box(first, "box", "app")
    every = sorted(task_addresses(lab, "web", "app").values())
    wait_for(lambda: look_up(first, "box", "web") == every, 10)
    asking = keep_asking(first, "box", "web", 15, 10)
    wait_for(lambda: first.kith.get("/kith/v1/status")["counters"].get("dns_queries", 0) > 100, 10)
    first.kill_agent()
    first.start_agent()
    asked = json.loads(asking.communicate(timeout=60)[0])
    answered = [entry for entry in asked if entry[1] is not None]
    wrong = [entry for entry in answered if entry[2] != 0 or entry[3] != every]
    assert not wrong, wrong[:3]
    assert asked[-1][1] is not None, "it is answered again"
    silent = [entry[0] for entry in asked if entry[1] is None]
    lost = f"{len(silent)} of {len(asked)} questions lost" + (f", from {silent[0]:.2f} to {silent[-1]:.2f} s" if silent else "")
    waited = max(entry[1] - entry[0] for entry in answered)
    print(f"        {lost}; the longest wait of the others {waited:.2f} s", flush=True)


@case(hosts=2, systemd=("h1",), seconds=300, patient=True)
def names_resolve_while_the_agent_is_stopped(lab):
    knows_elsewhere(lab["h2"], nas_lan="192.0.2.7")
    lab[0].kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    for host in lab:
        def reaches(name):
            return host.docker("exec", "box", "timeout", "5", "wget", "-qO-", f"http://{name}/", check=False).returncode == 0

        def keepers():
            return host.run("pgrep", "-f", "^kith dns-keeper", check=False).split()

        wait_for(lambda: host.kith.get("/networks/app"), 30, "the network is known")
        box(host, "box", "app")
        killed, = wait_for(keepers, 30, "a keeper runs")
        host.run("sh", "-c", f"kill -9 {killed}")
        for name in (f"{host.name}-first", f"{host.name}-later"):
            create(host, name, 1, "/lab/web", options=("--network", "app", "--constraint", f"node.hostname=={host.name}"))
            wait_for(lambda: reaches(name) and len(keepers()) == 1, 60, f"{name} answers, and one keeper runs", every=0.3)
            if host.name in lab.systemd:
                assert host.stop_agent() == 0
            else:
                host.kill_agent()
                assert look_up(host, "box", "nas.lan") == ["192.0.2.7"]
            until = time.monotonic() + (12 if name == "h1-first" else 0)  # the keeper checks twice whether it is needed
            wait_for(lambda: not keepers() or time.monotonic() > until, 30, every=1)
            assert reaches(name)
            host.start_agent()
    lab["h2"].cli("leave", timeout=120)
    wait_for(lambda: not keepers(), 30, "no keeper stays on a host that has left")


@case(hosts=1, seconds=180)
def names_resolve_while_docker_hangs(lab):
    host, = lab
    knows_elsewhere(host, nas_lan="192.0.2.7")
    host.kith_docker("network", "create", "-d", "overlay", "app")
    create(host, "web", 1, options=("--network", "app", "-p", "8080:80"))
    wait_each_once(lab, "web", 1, 40)
    pid = json.loads(host.docker("inspect", host.engine.containers("web")[0]["Id"]))[0]["State"]["Pid"]
    inside = ("nsenter", f"--net=/proc/{pid}/ns/net")

    def resolves():
        """Always from one port, like nginx."""
        return all(json.loads(host.run(*inside, sys.executable, DNS, "ask", "127.0.0.11", name, "0.1", "100", "5300"))[0][3]
                   for name in ("web", "nas.lan"))

    wait_for(resolves, 20, "Docker answers")
    for agent_dies in (False, True):
        host.dockerd.send_signal(signal.SIGSTOP)
        try:
            wait_for(resolves, 30, "kith answers in Docker's place")
            if agent_dies:
                host.kill_agent()
        finally:
            host.dockerd.send_signal(signal.SIGCONT)
        if agent_dies:
            host.start_agent()
        wait_for(lambda: "kith-dns" not in host.run(*inside, "nft", "list", "tables") and resolves(), 20, "Docker answers again")


@case(hosts=1)
def a_container_that_is_connected_on_a_slow_disk_gets_the_names_at_once(lab):
    """Docker announces the connection, and lists it only once it has synced the container's file."""
    host = lab[0]
    for network in "app", "other":
        host.kith_docker("network", "create", "-d", "overlay", "--attachable", network)
    create(host, "web", 1, options=("--network", "app"))
    wait_each_once(lab, "web", 1, 40)
    box(host, "stranger", "other")
    slow = host.spawn("sh", "-c", "exec strace -f -o /dev/null -e trace=fsync -e inject=fsync:delay_exit=1s -p $(cat /run/docker.pid)",
                      stderr=subprocess.PIPE, text=True)
    assert "attached" in slow.stderr.readline()
    host.kith_docker("network", "connect", "app", "stranger")
    wait_for(lambda: look_up(host, "stranger", "tasks.web") != ABSENT, 5, "it has the names of its second network")
