"""Encrypted networks, as a capture on the switch sees them."""

import contextlib

import probes
from cases import Accusations, case, containers, create
from held_connections import HOLD, answered, hold, tcp_dropped
from lan import container, deploy, on
from overlays import SERVER, address_of
from polling import wait_for
from service_data import waits
from traffic import Client, ask_once
from tunnels import (MARKER, NEEDLES, accepts_clear_text, add_network, add_web, faults, links, mtu, require_no_kernel_wireguard,
                     transfer_is_whole, wait_answer, wait_fault, wait_healthy, wait_route, wireguard_go)
from wire import capture

NEEDS = (wireguard_go,)
ECHOED = "still there?"  # what HOLD sends


def takes_the_fast_path(lab, inside, address):
    held = hold(lab[0], HOLD, address, inside)
    with tcp_dropped(lab):
        return answered(held)


@contextlib.contextmanager
def requests_every_way(host, inside, name, address, port):
    with contextlib.ExitStack() as stack:
        ways = ((address, 80, inside), (name, 80, inside), (host.address, port, None), ("127.0.0.1", port, None))
        yield [stack.enter_context(Client(host, *way, every=0.05, patience=2)) for way in ways]


@case(hosts=2, br_netfilter=True, needs=NEEDS, seconds=240)
def an_encrypted_network_never_shows_on_the_wire(lab):
    h1, h2 = lab
    assert not h1.run("ip", "-o", "address", "show", "kith-wg") and links(h1)["h2"]["encrypted"] == "none"
    add_network(lab, "plain")
    add_network(lab, "secret", "--opt", "encrypted")
    open_box, open_web = add_web(h1, "open-box", "plain"), add_web(h2, "open-web", "plain", "-p", "8080:80")
    with capture(lab, *NEEDLES) as seen:
        wait_answer(h1, open_box, "open-web")
    assert seen.matches, "the capture finds the marker on a plain network"
    assert accepts_clear_text(h1, h2, open_web, "plain")

    with capture(lab, *NEEDLES, ECHOED) as seen:
        box, web = add_web(h1, "box", "secret"), add_web(h2, "web", "secret", "-p", "8081:80")
        address = address_of(h2, web, "secret")
        wait_answer(h1, box, "web")
        wait_answer(h1, None, h1.address, 8081)
        probes.serve(h2, web, MARKER, 7001)
        assert probes.ask(h1, "udp", address, 7001, box).server == MARKER
        assert (mtu(h1, box), mtu(h1, open_box)) == (1370, 1450)
        h2.docker("exec", "-d", web, "sh", "-c", SERVER)
        wait_for(lambda: takes_the_fast_path(lab, box, address), 30, "TCP takes the fast path")
        transfer_is_whole(h2, web, h1, box, "web")
        assert not accepts_clear_text(h1, h2, web, "secret")

        with requests_every_way(h1, box, "web", address, 8081) as clients:
            for host in lab:
                host.kill_agent()
                assert not accepts_clear_text(h1, h2, web, "secret", *lab.others(host.name))
                host.start_agent()
                wait_route(host, *lab.others(host.name), "direct")
        for client in clients[:1] + clients[2:]:  # a name needs the agent
            assert client.answers and not client.failures, f"the tunnels outlive the agents: {client.summary()}"

        with requests_every_way(h1, box, "web", address, 8081):
            for host in lab:
                host.run("ip", "link", "del", "kith-wg")
                assert wait_answer(h1, box, "web") < 10
            h2.run("nft", "delete", "table", "inet", "kith-wireguard")
            wait_for(lambda: h2.run("nft", "list", "table", "inet", "kith-wireguard"), 3, "the guard is back")
            h1.kill_agent()
            h1.run("sh", "-ec", f"ip route add default via {h2.address}; ip link del kith-wg")
            assert not ask_once(h1, address, 80, box, patience=1)
            h1.run("ip", "route", "flush", "244.0.0.0/6")
            assert not ask_once(h1, address, 80, box, patience=1)
            h1.start_agent()
            wait_answer(h1, box, "web")
    assert seen.frames > 1000 and not seen.matches, vars(seen)
    wait_healthy(lab)
    doctor = h1.cli("doctor")
    assert "wireguard-go, which is slow" in doctor and "to h2: direct, encrypted on encrypted networks only, " in doctor, doctor

    for service in ("box", "web"):
        h1.kith_docker("service", "rm", service)
    wait_for(lambda: h1.kith_docker("network", "rm", "secret"), 20, "the network is free")
    wait_for(lambda: not any("kith-w" in host.run("sh", "-c", "ip -o address; nft list tables; iptables -S") for host in lab), 40,
             "nothing is left of the tunnels")
    wait_answer(h1, open_box, "open-web")


@case(hosts=3, needs=NEEDS, seconds=240)
def encrypt_all_is_turned_on_host_by_host_under_running_containers(lab):
    h1, h2, h3 = lab
    add_network(lab, "app")
    boxes = {host: add_web(host, f"web-{host.name}", "app", "-p", f"808{host.name[1]}:80") for host in lab}
    wait_answer(h1, boxes[h1], "web-h2")
    before = containers(lab, "web-h2")

    def all_answer(hosts):
        for host, other in zip(hosts, reversed(hosts)):
            wait_answer(host, boxes[host], f"web-{other.name}")
            wait_answer(host, None, host.address, 8080 + int(other.name[1]))

    def encrypt_all(host):
        host.stop_agent()
        host.start_agent(overlay={"encrypt": "all"})

    encrypt_all(h1)
    with capture(lab, *NEEDLES) as seen:
        all_answer([h1, h2])
        all_answer([h1, h3])
    assert seen.frames and not seen.matches, vars(seen)
    assert not accepts_clear_text(h2, h1, boxes[h1], "app")
    all_answer([h2, h3])
    wait_fault(h3, "overlay.encrypt is `per-network` on h2 and h3, but not on h1")
    assert (links(h2)["h1"]["encrypted"], links(h2)["h3"]["encrypted"]) == ("all", "none")

    encrypt_all(h2)
    encrypt_all(h3)
    with capture(lab, *NEEDLES) as seen:
        all_answer([h2, h3])
        assert mtu(h2, boxes[h2]) == 1450, "it is from before, and its packets are too large for the tunnel"
        transfer_is_whole(h2, boxes[h2], h3, boxes[h3], "web-h2")
        ping = ("ping", "-c", "1", "-W", "1", "-s", "4000", address_of(h2, boxes[h2], "app"))
        wait_for(lambda: h3.docker("exec", boxes[h3], *ping), 10, "a packet in fragments arrives")
    assert seen.frames and not seen.matches, vars(seen)
    assert containers(lab, "web-h2") == before
    wait_healthy(lab)
    add_network(lab, "later")
    assert mtu(h1, add_web(h1, "later", "later")) == 1370


@case(hosts=2, agents=False, needs=NEEDS, seconds=180)
def a_host_that_cannot_encrypt_gets_no_such_task_and_a_blocked_port_is_named(lab):
    require_no_kernel_wireguard(lab)
    h1, h2 = lab
    wait_for(lambda: h2.run("ls", "/run/wireguard"), 10)
    h2.stop_wireguard()
    lab.start_agents()
    secret = {"networks": ["secret"], "command": ["/lab/web"], "hostname": MARKER}
    deploy(h1, "s", {"web": secret | {"deploy": {"replicas": 4}, "ports": ["8080:80"]}, "db": secret | {"volumes": ["db:/data"]},
                     "open": {"deploy": on(h2)}},
           networks={"secret": {"driver_opts": {"encrypted": "true"}, "internal": True, "attachable": True}}, volumes={"db": {}})
    assert (h1.engine.running("s_web"), h1.engine.running("s_db")) == (4, 1)
    assert not h2.engine.containers("s_web", running=False)
    create(h1, "tied", 1, "/lab/web", options=("--network", "s_secret", "--hostname", MARKER, "--constraint", "node.hostname==h2"))
    waits(h1, "tied", "cannot encrypt its network: its kernel has no WireGuard")
    refused = h2.kith_docker("run", "-d", "--network", "s_secret", lab.image, check=False)
    assert refused.returncode and "h2 cannot encrypt it" in refused.stderr, refused
    wait_fault(h1, "the WireGuard tunnel to h2 is down: h2 cannot encrypt")
    wait_fault(h2, "this host cannot encrypt: its kernel has no WireGuard")

    with capture(lab, *NEEDLES) as seen, Accusations(lab) as said:
        assert not ask_once(h2, h2.address, 8080, patience=1)
        lab.on_switch("nft", "add table bridge port; add chain bridge port f { type filter hook forward priority 0; udp dport 7121 drop; }")
        h2.start_wireguard()
        tied = container(h2, "tied")
        wait_fault(h1, "the WireGuard tunnel to h2 is down: open UDP port 7121 on h2")
        assert not ask_once(h2, "s_db", 80, tied, patience=1)
        lab.on_switch("nft", "delete table bridge port")
        assert wait_answer(h2, tied, "s_db") < 10
        for address in (h2.address, "127.0.0.1"):
            wait_answer(h2, None, address, 8080)
    assert not seen.matches and not said.of("dead"), (vars(seen), said.of("dead"))
    wait_healthy(lab)

    # The tunnel answers pings and a plain network works, but the encrypted network does not.
    add_network(lab, "plain")
    box, _ = add_web(h1, "box", "plain"), add_web(h2, "far", "plain")
    h2.run("nft", "add table inet own; add chain inet own input { type filter hook input priority 0; udp dport 7122 drop; }")
    wait_fault(h1, "the path to h2 on network s_secret carries nothing")
    wait_answer(h1, box, "far")
    h2.run("nft", "add chain inet own forward { type filter hook forward priority 0; policy drop; }")
    wait_for(lambda: '`iifname "kith-wg" accept`' in h2.cli("doctor", check=False).stdout, 30, "doctor names the tunnels' rule")
    h2.run("nft", "delete table inet own")
    wait_healthy(lab)


@case(hosts=3, needs=NEEDS)
def a_banned_host_can_neither_send_nor_read(lab):
    h1, h2, h3 = lab
    add_network(lab, "secret", "--opt", "encrypted")
    boxes = {host: add_web(host, f"web-{host.name}", "secret") for host in lab}
    addresses = {host: address_of(host, boxes[host], "secret") for host in lab}
    for host in (h1, h2):
        wait_answer(h3, boxes[h3], addresses[host])
    key = h3.run("wg", "show", "kith-wg", "public-key").strip()
    h3.kill_agent()  # so its side of the tunnels stays as it is
    h2.stop_agent()
    h1.cli("node", "rm", "--force", "h3")
    h2.start_agent()
    for host in (h1, h2):
        wait_for(lambda: key not in host.run("wg", "show", "kith-wg", "peers"), 20, f"{host.name} drops the peer")
    with capture(lab, *NEEDLES) as seen:
        for host in (h1, h2):
            assert not ask_once(h3, addresses[host], 80, boxes[h3], patience=1)
            assert not ask_once(host, addresses[h3], 80, boxes[host], patience=1)
            assert not accepts_clear_text(h3, host, boxes[host], "secret")
        wait_answer(h1, boxes[h1], "web-h2")
    assert not seen.matches
    h1.power_off()
    h1.power_on()
    h1.start_agent()
    wait_route(h1, h2, "direct")
    assert key not in h1.run("wg", "show", "kith-wg", "peers")


@case(hosts=2, agents=False, ipv6=True, needs=NEEDS)
def hosts_with_ipv6_addresses_encrypt_too(lab):
    h1, h2 = lab
    lab.start_agents()
    for name, options in (("plain", ()), ("secret", ("--opt", "encrypted"))):
        add_network(lab, name, *options)
        box, web = add_web(h1, f"{name}-box", name), add_web(h2, f"{name}-web", name)
        wait_answer(h1, box, f"{name}-web")
    transfer_is_whole(h2, web, h1, box, "secret-web")
    h2.stop_agent()
    h2.start_agent(overlay={"encrypt": "all"})
    wait_for(lambda: links(h1)["h2"]["encrypted"] == "all", 20)
    wait_answer(h1, container(h1, "plain-box"), "plain-web")
    with capture(lab, *NEEDLES) as seen:
        wait_answer(h1, container(h1, "plain-box"), "plain-web")
    assert seen.frames and not seen.matches


@case(hosts=2, agents=False, systemd=True, clear_text=False, needs=NEEDS, seconds=240)
def the_tunnels_work_under_the_units_and_after_a_reboot(lab):
    h1, h2 = lab
    h1.run("sh", "-ec", "echo 1 > /proc/sys/net/ipv4/icmp_echo_ignore_all; iptables -P INPUT DROP; iptables -A INPUT -i eth0 -j ACCEPT")
    lab.start_agents()
    add_network(lab, "app")
    box = add_web(h1, "box", "app")
    add_web(h2, "web", "app")
    with capture(lab, *NEEDLES) as seen:
        wait_answer(h1, box, "web")
        wait_route(h2, h1, "direct")
        h2.power_off()
        h2.power_on()
        h2.start_agent()
        wait_answer(h1, box, "web", timeout=60)
    assert not seen.matches and "tunnel" not in faults(h2)
    h2.cli("leave", timeout=90)
    wait_for(lambda: "kith-w" not in h2.run("sh", "-c", "ip -o address; nft list tables; iptables -S"), 20, "it leaves nothing behind")
