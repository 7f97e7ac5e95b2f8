"""Hosts behind NAT routers."""

import functools
import time

import images
from bare_host import attempt, shell, strip
from cases import Accusations, case, create, slots
from lan import container, deploy, on
from polling import wait_for
from registry import big_image
from routers import Router
from service_data import fill, reads, with_mount
from traffic import Client, ask_once
from tunnels import (NEEDLES, add_network, add_web, faults, links, outage, require_no_kernel_wireguard, start_sites, transfer_is_whole,
                     wait_answer, wait_fault, wait_healthy, wait_route, wireguard_go)
from wire import capture, handshake_from_the_future

NEEDS = (wireguard_go,)
PROXY = "server { listen 80; location / { resolver 127.0.0.11 valid=1s; set $$to app:8000; proxy_pass http://$$to; } }"


def webs_on_every_host(lab):
    add_network(lab, "app")
    return {host: add_web(host, f"web-{host.name}", "app") for host in lab}


def stay(seconds, condition):
    until = time.monotonic() + seconds
    wait_for(lambda: not condition() or time.monotonic() > until, seconds + 5, every=0.5)
    assert condition()


def recovers(host, inside, name, fault, limit=10):
    """Brings the fault about under traffic, which has to flow again in time."""
    wait_answer(host, inside, name)
    with Client(host, name, 80, inside, every=0.1, patience=0.9) as client:
        ask_once(host, name, 80, inside)
        fault()
        until = time.monotonic() + 3
        wait_for(lambda: time.monotonic() > until, 5)
        wait_answer(host, inside, name)
        ask_once(host, name, 80, inside)
    print(f"        {fault.__name__}: {outage(client):.1f} s")
    assert outage(client) < 3 * limit, "the goal is measured by `./run bench sites`"


@case(hosts=3, agents=False, images=("nginx", "webapp"), needs=(*NEEDS, functools.partial(images.archive, "postgres")), seconds=300)
def one_public_host_and_two_behind_nat_are_one_cluster(lab, long):
    public, home, cabin = lab
    Router(lab, [home], delay_ms=20)
    Router(lab, [cabin], delay_ms=20, random_ports=True)
    home.add_image("postgres")
    with capture(lab, *NEEDLES, "INSERT INTO") as seen, Accusations(lab) as said:
        start_sites(lab, [public.address])
        boxes = webs_on_every_host(lab)
        password = {"POSTGRES_PASSWORD": "secret"}
        deploy(cabin, "s", {"db": {"image": "lab/postgres:1", "environment": password, "deploy": on(home)},
                            "app": {"image": "lab/webapp:1", "environment": {"PGHOST": "db", "PGUSER": "postgres", "PGPASSWORD": "secret"},
                                    "deploy": on(public)},
                            "proxy": {"image": "lab/nginx:1", "ports": ["8080:80"], "deploy": on(public),
                                      "configs": [{"source": "site", "target": "/etc/nginx/conf.d/default.conf"}]}},
               configs={"site": {"content": PROXY}})
        wait_for(lambda: all("visit=" in (ask_once(host, host.address, 8080) or "") for host in lab), 60, "nginx reaches PostgreSQL")
        for host, other in ((home, cabin), (cabin, home), (public, cabin)):
            wait_answer(host, boxes[host], f"web-{other.name}")
        assert wait_route(home, cabin, "relayed")["relay"] == wait_route(cabin, home, "relayed")["relay"] == public.name
        assert 40_000 <= wait_route(public, cabin, "direct")["round_trip_us"] < 400_000
        transfer_is_whole(home, boxes[home], cabin, boxes[cabin], "web-h2", megabytes=1)
        with Client(public, public.address, 8080, every=0.5) as client:
            stay(300 if long else 15, lambda: all(len(host.workers()) == 3 for host in lab))
        assert not client.failures, client.summary()
    assert not seen.matches and not said.of("dead"), (vars(seen), said.of("dead"))
    wait_healthy(lab)
    assert "to h3: relayed by h1 across NAT, encrypted, " in home.cli("doctor")

    for host in (public, cabin):
        assert "ready to accept connections" in host.cli("logs", "s_db", check=False).stdout + host.cli("logs", "s_db", check=False).stderr
        assert host.kith_docker("exec", container(home, "s_db"), "psql", "-U", "postgres", "-Atc", "SELECT 6 * 7") == "42\n"
    home.import_image(big_image(1 << 18), "own:1")
    assert "h3: sent" in home.cli("images", "push", "own:1", "h3")
    fill(home, "notes")
    with_mount(public, "notes", "source=notes")
    assert reads(lab, "notes") == ("h2", "years")
    public.cli("move", "notes.1", "h3", timeout=90)
    assert reads(lab, "notes") == ("h3", "years")

    create(public, "mover", 1, "/lab/web", options=("--network", "app", "--constraint", "node.hostname!=h1"))
    (first,), = wait_for(lambda: slots(lab, "mover"), 30).values()
    before = wait_for(lambda: ask_once(public, "mover", 80, boxes[public], patience=1), 30, "it answers")
    lab[first].power_off()
    wait_for(lambda: ask_once(public, "mover", 80, boxes[public], patience=1) not in (None, before), 60, "the other NAT host takes over")


@case(hosts=4, agents=False, needs=NEEDS, seconds=300)
def a_changed_address_a_clock_set_back_and_a_lost_relay_heal_by_themselves(lab):
    first, second, home, cabin = lab
    router = Router(lab, [home], delay_ms=20)
    Router(lab, [cabin], delay_ms=20, random_ports=True)
    start_sites(lab, [first.address])
    boxes = webs_on_every_host(lab)
    with capture(lab, "web-h3", "web-h4") as seen:
        recovers(first, boxes[first], "web-h3", router.change_address)
        wait_answer(cabin, boxes[cabin], "web-h3")

        relay = lab[wait_route(home, cabin, "relayed")["relay"]]
        other, = {first, second} - {relay}
        wait_for(lambda: "only relay" not in other.cli("doctor"), 30, "doctor knows of both relays", every=0.5)
        recovers(cabin, boxes[cabin], "web-h3", relay.power_off)
        assert wait_route(home, cabin, "relayed")["relay"] == other.name
        for host in (other, home, cabin):
            wait_for(lambda: f"{other.name} is the only relay for h3 and h4" in host.cli("doctor", check=False).stdout, 30,
                     f"doctor on {host.name} names the last relay", every=0.5)

        # Its only entry of `join` may be the host that is off.
        handshake_from_the_future(cabin, other)
        cabin.power_off()
        cabin.power_on()
        cabin.start_agent()
        wait_route(cabin, other, "direct", timeout=15)
        wait_answer(home, boxes[home], "web-h4", timeout=60)

        with Client(home, "web-h4", 80, boxes[home], every=0.1) as client:
            other.kill_agent()
            cabin.kill_agent()
            stay(4, lambda: links(home).get("h4", {"route": "relayed"})["route"] == "relayed")
            other.start_agent()
            cabin.start_agent()
            wait_route(cabin, home, "relayed")
        assert not client.failures, f"a relayed path outlives the agents: {client.summary()}"
    assert not seen.matches


@case(hosts=4, agents=False, needs=NEEDS, seconds=240)
def two_sites_with_one_private_range_get_a_direct_path_and_return_to_it(lab):
    public, home, neighbour, cabin = lab
    router = Router(lab, [home, neighbour], lan="192.168.1")
    other = Router(lab, [cabin], lan="192.168.1")
    assert home.address == cabin.address
    start_sites(lab, [public.address])
    boxes = webs_on_every_host(lab)
    with capture(lab, *NEEDLES) as seen, Accusations(lab) as said:
        for host in (home, neighbour):
            wait_route(host, cabin, "direct", timeout=40)
            wait_answer(cabin, boxes[cabin], f"web-{host.name}")
        wait_answer(home, boxes[home], "web-h3")
        assert not links(home)["h3"]["nat"] and links(home)["h3"]["encrypted"] == "none", "neighbours need no tunnel"

        def block_the_direct_path():
            router.block(f"ip daddr {other.address}", f"ip saddr {other.address}")

        recovers(home, boxes[home], "web-h4", block_the_direct_path)
        wait_route(home, cabin, "relayed")
        router.block()
        wait_route(home, cabin, "direct", timeout=60)
        wait_answer(home, boxes[home], "web-h4")
    assert not seen.matches and not said.of("dead"), (vars(seen), said.of("dead"))

    wait_healthy(lab)  # although home's packets to the cabin's address came back to itself
    home.kith_docker("service", "update", "-d", "--label-add", "io.kith.floating-ip=192.168.1.53", "web-h2")
    wait_fault(home, "floating address 192.168.1.53 can be taken by h4")
    home.kith_docker("service", "update", "-d", "--label-rm", "io.kith.floating-ip", "web-h2")

    # Without a tunnel, the cabin's address leads one home host to itself, and is refused at the other.
    neighbour.run("iptables", "-w", "-I", "OUTPUT", "-p", "tcp", "-d", cabin.address, "--dport", "7117", "-j", "REJECT")
    other.block("udp sport 7121", "udp dport 7121")
    wait_fault(home, "the WireGuard tunnel to h4 is down")
    wait_for(lambda: all(len(host.ready_nodes()) == 4 and "h4" not in host.workers() for host in lab), 40, "h4 is held down")
    with Accusations(lab) as said:
        stay(10, lambda: all(len(host.ready_nodes()) == 4 for host in lab))
    assert not said.suspicions()


@case(hosts=2, agents=False, needs=NEEDS, seconds=180)
def a_port_forward_is_found_by_its_dns_name_and_followed(lab):
    home, cabin = lab
    router = Router(lab, [home], forward_to=home)
    Router(lab, [cabin], random_ports=True)

    def publish_name():
        with open(f"{lab.dir}/hosts", "w") as file:
            file.write(f"{router.address} home.test\n")

    publish_name()
    cabin.run("mount", "--bind", f"{lab.dir}/hosts", "/etc/hosts")
    start_sites(lab, ["home.test"], h1={"join": [], "node": {"name": "h1", "address": home.address, "advertise": "home.test"}})
    boxes = webs_on_every_host(lab)
    wait_answer(home, boxes[home], "web-h2")
    assert wait_route(cabin, home, "direct")["nat"]
    assert {node["name"]: node["outside_address"] for node in cabin.kith.get("/kith/v1/nodes")} == {"h1": "home.test:7117", "h2": ""}

    def change_the_address_and_the_name():
        router.change_address()
        publish_name()

    recovers(home, boxes[home], "web-h2", change_the_address_and_the_name)
    assert f"{router.address}:7121" in cabin.run("wg", "show", "kith-wg", "endpoints")
    wait_healthy(lab)


@case(hosts=3, agents=False, needs=NEEDS, seconds=240)
def a_nat_host_without_a_tunnel_is_steady_and_doctor_names_the_cause(lab):
    require_no_kernel_wireguard(lab)
    public, second, home = lab
    router = Router(lab, [home])
    router.block("udp dport 7121")

    def steady(words):
        wait_fault(public, words)
        wait_for(lambda: all(sorted(host.workers()) == ["h1", "h2"] for host in lab), 40, "h3 is held down")
        with Accusations(lab) as said:
            stay(8, lambda: all(sorted(host.ready_nodes()) == ["h1", "h2", "h3"] for host in lab))
        assert not said.suspicions() and not home.engine.containers("spread", running=False)

    with capture(lab, "web-h3") as seen:
        start_sites(lab, [public.address])
        boxes = webs_on_every_host(lab)
        steady("the WireGuard tunnel to h3 is down: open UDP port 7121 on this host")
        assert "open UDP port 7121 on h1" in faults(home)
        assert not ask_once(home, "web-h1", 80, boxes[home], patience=1) and not ask_once(public, "web-h3", 80, boxes[public], patience=1)
        create(public, "spread", 6)
        lab.wait_running("spread", 6, 30, [public, second])

        router.block()
        home.stop_wireguard()
        steady("the WireGuard tunnel to h3 is down: h3 cannot encrypt")

        router.block("meta l4proto udp")
        home.stop_agent()
        home.start_wireguard()
        home.start_agent()
        steady("the WireGuard tunnel to h3 is down: open UDP port 7121")

        router.block()
        wait_answer(public, boxes[public], "web-h3")

    only_ping = "type filter hook input priority 0; iifname kith-wg ip protocol != icmp drop;"
    public.run("nft", f"add table inet own; add chain inet own in {{ {only_ping} }}")
    wait_fault(home, "the firewall of h1 drops what comes from its interface kith-wg")
    wait_for(lambda: all(len(host.ready_nodes()) == 3 for host in lab), 20)
    with Accusations(lab) as said:
        stay(8, lambda: all(len(host.ready_nodes()) == 3 for host in lab))
    assert not said.suspicions()
    public.run("nft", "delete table inet own")
    assert not seen.matches
    wait_healthy(lab)


@case(hosts=2, agents=False, needs=NEEDS)
def without_a_reachable_member_a_host_stays_alone_and_doctor_names_the_address(lab):
    home, cabin = lab
    router = Router(lab, [home])
    Router(lab, [cabin])
    home.start_agent(join=[])
    cabin.start_agent(join=[router.address])
    wait_fault(cabin, router.address, timeout=15)
    stay(3, lambda: all(len(host.kith.get("/kith/v1/nodes")) == 1 for host in lab))


@case(hosts=2, agents=False, systemd=True, seconds=240)
def a_rented_host_is_installed_and_then_called_by_the_home_server(lab):
    home, rented = lab
    Router(lab, [home])
    lab.each(strip)
    shell(home, "./kith install")
    join = f"./kith install --join - --advertise {rented.address}"
    assert "`kith invite --with-key`" in attempt(rented, join, shell(home, "kith invite")).stderr
    said = shell(rented, join, shell(home, "kith invite --with-key"))
    assert f"add {rented.address} to `join`" in said, said
    shell(home, f"sed -i 's/^join: .*/join: [{rented.address}]/' /etc/kith/kith.yaml && systemctl restart kith")
    wait_for(lambda: all(len(host.ready_nodes()) == 2 for host in lab), 30, "they are one cluster")
