"""Only kith's own devices send to the overlay's ports, and a container on the ingress sends only with its own addresses."""

import contextlib
import json
import subprocess
import sys

import release
import wire
from cases import case
from held_connections import HOLD, answered, hold
from lan import container, deploy, on
from overlays import SERVER, address_of
from polling import wait_for
from probes import ask, serve
from traffic import Client, in_container
from tunnels import add_network, add_web, wait_answer, wait_healthy, wireguard_go

NOBODY = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")
# One frame, as a container with NET_RAW can send it: a datagram for port 9, or an ARP announcement.
FRAME = """
import socket, struct, sys
device, kind, to_mac, from_mac, source, target = sys.argv[1:]
macs, addresses = bytes.fromhex((to_mac + from_mac).replace(":", "")), socket.inet_aton(source) + socket.inet_aton(target)
header = struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0) + addresses
total = ~(sum(struct.unpack("!10H", header)) % 0xFFFF) & 0xFFFF
datagram = b"\\x08\\0" + header[:10] + struct.pack("!H", total) + addresses + struct.pack("!4H", 9, 9, 8, 0)
arp = struct.pack("!3H2BH", 0x806, 1, 0x800, 6, 4, 1) + macs[6:] + addresses[:4] + bytes(6) + addresses[4:]
body = {"udp": datagram, "vlan": b"\\x81\\0\\0\\0" + datagram, "arp": arp}[kind]
socket.socket(socket.AF_PACKET, socket.SOCK_RAW).sendto(macs + body, (device, 0))
"""


def endpoint(host, inside, network):
    return host.engine.get(f"/containers/{inside}/json")["NetworkSettings"]["Networks"][network]


def stray_datagrams(host, inside):
    """How many a container has got for closed ports."""
    names, counts = (line.split() for line in host.run(*in_container(host, inside), "grep", "Udp:", "/proc/net/snmp").splitlines())
    return int(counts[names.index("NoPorts")])


def never_arrives(host, inside, what, forbidden, allowed):
    """Calls both senders. The allowed datagram comes last, and shows that the other has had its time."""
    before = stray_datagrams(host, inside)
    forbidden()
    allowed()
    wait_for(lambda: stray_datagrams(host, inside) > before, 10, f"the allowed datagram arrives after {what}")
    assert stray_datagrams(host, inside) == before + 1, f"{what} arrived"


class Target:
    """A container on an overlay network, and VXLAN packets for it."""

    def __init__(self, host, inside, network, member, address, port):
        """`member`, `address` and `port`: how a VXLAN device reaches it."""
        vni = host.kith.get(f"/networks/{network}")["Options"]["com.docker.network.driver.overlay.vxlanid_list"]
        end = endpoint(host, inside, network)
        self.host, self.inside, self.way = host, inside, (member, (), address, port, "device")
        self.frame = (vni, end["MacAddress"], end["IPAddress"].rsplit(".", 1)[0] + ".99", end["IPAddress"])

    def send(self, host, prefix, address, port, *sender):
        host.run(*prefix, *wire.PROGRAM, "inject", address, str(port), *self.frame, *sender)

    def refuses(self, what, *how):
        never_arrives(self.host, self.inside, what, lambda: self.send(*how), lambda: self.send(*self.way))


def plain_container(host, *options):
    return in_container(host, host.docker("run", "-d", *options, host.lab.image).strip())


def wait_bridge_guarded(host, family, bridge):
    wait_for(lambda: bridge in host.run("nft", "list", "set", family, "kith", "container-bridges"), 20, f"{host.name} knows {bridge}")


@case(hosts=3, patient=True, seconds=240, br_netfilter=True, needs=(wireguard_go,))
def no_container_or_user_of_a_member_sends_into_a_network(lab):
    h1, h2, h3 = lab
    add_network(lab, "back", "--internal")
    add_network(lab, "front")
    app, db, web = add_web(h1, "app", "back"), add_web(h2, "db", "back"), add_web(h1, "web", "front")
    wait_answer(h1, app, "db")
    h2.run("ip", "address", "add", "10.77.0.22/24", "dev", "eth0")
    target = Target(h2, db, "back", h1, h2.address, 7119)
    for host in lab:  # h3 has no overlay network of its own
        host.docker("network", "create", "-o", "com.docker.network.bridge.name=mine", "mine")
        wait_bridge_guarded(host, "ip", "mine")
        inside = plain_container(host, "--network", "mine")
        for address in (h2.address, "10.77.0.22"):
            target.refuses(f"a container's datagram from {host.name} to {address}", host, (*inside, *NOBODY), address, 7119)
            target.refuses(f"a user's datagram from {host.name} to {address}", host, NOBODY, address, 7119)
        other = h3 if host is h1 else h1
        target.refuses(f"a datagram from {host.name} with {other.name}'s address", host, inside, h2.address, 7119, other.address)
    target.refuses("a datagram from another overlay network", h1, in_container(h1, web), h2.address, 7119)
    target.refuses("a datagram of root", h1, (), h2.address, 7119)
    target.refuses("a broadcast", h1, NOBODY, "10.77.0.255", 7119)
    target.refuses("a datagram to the loopback", h2, NOBODY, "127.0.0.1", 7119, h2.address)

    # The port's number stays free in containers, and a user still reaches those.
    serve(h2, db, "db", 7119)
    assert ask(h1, "udp", address_of(h2, db, "back"), 7119, app, seconds=5).server == "db"
    add_web(h2, "shop", "front", "-p", "8080:80")
    wait_answer(h1, None, "127.0.0.1", 8080)
    h1.run(*NOBODY, sys.executable, "-c", "import urllib.request; urllib.request.urlopen('http://127.0.0.1:8080', timeout=10)")

    add_network(lab, "secret", "--opt", "encrypted")
    box, vault = add_web(h1, "box", "secret"), add_web(h2, "vault", "secret")
    wait_answer(h1, box, "vault")
    tunnel = sorted(one["local"] for one in json.loads(h2.run("ip", "-j", "-4", "address", "show", "kith-wg"))[0]["addr_info"])
    secret = Target(h2, vault, "secret", h1, tunnel[0], 7122)
    inside = plain_container(h1)
    for address in tunnel:
        secret.refuses(f"a user's datagram to {address}", h1, NOBODY, address, 7122)
        secret.refuses(f"a container's datagram to {address}", h1, inside, address, 7122)
        target.refuses(f"a datagram of h2's own user to {address}", h2, NOBODY, address, 7119, h2.address)
    h1.run("busybox", "ping", "-c", "1", "-W", "5", address_of(h2, vault, "secret"))
    wait_healthy(lab)


@case(hosts=2, patient=True, seconds=180, ipv6=True)
def nor_does_one_over_ipv6(lab):
    h1, h2 = lab
    add_network(lab, "back")
    app, db = add_web(h1, "app", "back"), add_web(h2, "db", "back", "-p", "8080:80")
    wait_answer(h1, app, "db")
    wait_answer(h1, None, "127.0.0.1", 8080)
    h2.run("ip", "address", "add", "fd77::22/64", "dev", "eth0", "nodad")
    target = Target(h2, db, "back", h1, h2.address, 7119)
    h1.docker("network", "create", "--ipv6", "--subnet", "fd99::/64", "-o", "com.docker.network.bridge.name=six", "six")
    wait_bridge_guarded(h1, "ip6", "six")
    inside = h1.docker("run", "-d", "--network", "six", lab.image).strip()
    wait_for(lambda: h1.run(*in_container(h1, inside), "busybox", "ping", "-c", "1", "-W", "1", h2.address), 20, "it gets out")
    for address in (h2.address, "fd77::22"):
        target.refuses(f"a container's datagram to {address}", h1, in_container(h1, inside), address, 7119)
        target.refuses(f"a user's datagram to {address}", h1, NOBODY, address, 7119)


def ports_are_bound(lab):
    h1, h2 = lab
    deploy(h1, "vault", {"db": {"ports": ["8080:80"], "deploy": on(h1)}, "near": {"ports": ["8081:80"], "deploy": on(h1)},
                         "far": {"ports": ["8082:80"], "deploy": on(h2)}})
    deploy(h1, "shop", {"app": {"ports": ["8083:80"], "deploy": on(h1)},
                        "inner": {"ports": ["8084:80"], "networks": ["closed"], "deploy": on(h1)}}, networks={"closed": {"internal": True}})
    ids = {name.split("_")[1]: container(h1, name) for name in ("vault_db", "vault_near", "shop_app", "shop_inner")}
    ends = {name: endpoint(h1, one, "ingress") for name, one in ids.items()}
    ends["far"] = endpoint(h2, container(h2, "vault_far"), "ingress")
    address, mac = ({name: end[key] for name, end in ends.items()} for key in ("IPAddress", "MacAddress"))
    address["host"] = ends["db"]["Gateway"]
    mac["host"] = "02:42:" + ":".join(f"{int(part):02x}" for part in address["host"].split("."))
    unused = address["host"].rsplit(".", 1)[0] + ".99"

    def wait_bound():
        wait_for(lambda: all(mac[name] in h1.run("nft", "list", "set", "bridge", "kith", "port-macs") for name in ids), 20, "all are bound")

    def frame(sender, kind, to_mac, from_mac, source, target):
        links = json.loads(h1.run(*in_container(h1, ids[sender]), "ip", "-j", "link"))
        device, = (link["ifname"] for link in links if link["address"] == mac[sender])
        h1.run(*in_container(h1, ids[sender]), sys.executable, "-c", FRAME, device, kind, to_mac, from_mac, source, target)

    def to_db(sender, source, kind="udp"):
        return lambda: frame(sender, kind, mac["db"], mac[sender], source, address["db"])

    def to_host(sender, source):
        return lambda: frame(sender, "udp", mac["host"], mac[sender], source, h1.address)

    def entry(*command):
        return json.loads(h1.run(*command))[0]

    wait_bound()
    allowed = to_db("near", address["near"])
    for name in ("host", "near", "far"):
        never_arrives(h1, ids["db"], f"a datagram with the address of {name}", to_db("app", address[name]), allowed)
    never_arrives(h1, ids["db"], "a datagram with a VLAN tag", to_db("app", address["app"], "vlan"), allowed)
    from_vpn = to_host("app", "10.13.13.2")
    h1.run("ip", "route", "add", "10.13.13.0/24", "via", address["app"])
    for source in (unused, "10.13.13.2"):
        never_arrives(h1, None, f"a datagram of an internal network from {source}", to_host("inner", source), from_vpn)

    # It draws no other container's traffic to itself.
    h1.run("busybox", "ping", "-c", "1", "-W", "5", address["db"])
    bridge = entry("ip", "-j", "route", "get", address["db"])["dev"]
    port = entry("bridge", "-j", "fdb", "get", mac["db"], "br", bridge)["ifname"]
    frame("app", "arp", "ff:ff:ff:ff:ff:ff", mac["app"], address["db"], address["db"])
    assert entry("ip", "-j", "neighbour", "show", address["db"])["lladdr"] == mac["db"]
    for to_mac in (mac["host"], "01:80:c2:00:00:00", "01:80:c2:00:00:03", "01:80:c2:00:00:0e"):
        frame("app", "udp", to_mac, mac["db"], address["app"], address["host"])
        assert entry("bridge", "-j", "fdb", "get", mac["db"], "br", bridge)["ifname"] == port, to_mac

    for sender, target in (("app", address["host"]), ("app", h2.address), ("near", address["db"]), ("near", address["far"])):
        h1.docker("exec", ids[sender], "ping", "-c", "1", "-W", "5", target)
    h1.kith_docker("service", "update", "--force", "vault_db")
    ids["db"] = container(h1, "vault_db")
    mac["db"], address["db"] = (endpoint(h1, ids["db"], "ingress")[key] for key in ("MacAddress", "IPAddress"))
    wait_bound()
    never_arrives(h1, ids["db"], "a datagram for the next task", to_db("app", address["near"]), allowed)
    wait_healthy(lab)


@case(hosts=2, patient=True, seconds=180)
def a_task_on_the_ingress_cannot_forge_an_address(lab):
    ports_are_bound(lab)


@case(hosts=2, patient=True, seconds=180, br_netfilter=True, systemd=True)
def nor_can_it_with_bridge_filtering_and_under_the_unit(lab):
    ports_are_bound(lab)


LISTEN = """
import socket, sys
server = socket.create_server(("", int(sys.argv[1])), family=socket.AF_INET6, dualstack_ipv6=True)
print("ready", flush=True)
while True:
    with server.accept()[0] as peer:
        peer.recv(1)
        peer.send(b"user - 0")
"""


@case(hosts=2, agents=False, patient=True, seconds=240, br_netfilter=True, clear_text=False, needs=(wireguard_go, release.last_binary))
def an_upgrade_breaks_no_connection_and_moves_no_port(lab):
    h1, h2 = lab

    def listen(port):
        user = ("setpriv", "--reuid=1000", "--regid=1000", "--clear-groups")
        assert h1.spawn(*user, sys.executable, "-c", LISTEN, str(port), stdout=subprocess.PIPE, text=True).stdout.readline() == "ready\n"

    for host in lab:
        host.binary = release.last_binary()
    lab.start_agents()
    listen(5001)
    deploy(h1, "s", {"web": {"ports": ["5001:7000", "5002:7000"], "deploy": on(h2)}})
    serve(h2, container(h2, "s_web"), "service", 7000)
    wait_for(lambda: ask(h1, "tcp", h1.address, 5002), 20, "the port is open")
    listen(5002)
    held, ways = [], []
    for port, (name, options) in enumerate((("plain", ()), ("secret", ("--opt", "encrypted"))), 8080):
        add_network(lab, name, *options)
        box, web = add_web(h1, f"{name}-box", name), add_web(h2, f"{name}-web", name, "-p", f"{port}:80")
        h2.docker("exec", "-d", web, "sh", "-c", SERVER)
        wait_answer(h1, box, f"{name}-web")
        wait_answer(h1, None, "127.0.0.1", port)
        ways += [(address_of(h2, web, name), 80, box), ("127.0.0.1", port, None)]
        held += [wait_for(lambda: hold(h1, HOLD, address_of(h2, web, name), inside), 10) for inside in (box, None)]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(Client(h1, *way, every=0.05)) for way in ways]
        for host in lab:
            assert host.stop_agent() == 0
            host.binary = None
            host.start_agent()
            wait_for(lambda: "bound-ports" in host.run("nft", "list", "ruleset"), 30, "it has the new rules")
            for address, port, inside in ways:
                wait_answer(h1, inside, address, port)
    for client in clients:
        assert client.answers and not client.failures, client.summary()
    assert all(answered(one) for one in held)
    assert [ask(h2, "tcp", h1.address, port, seconds=5).server for port in (5001, 5002)] == ["user", "service"]
