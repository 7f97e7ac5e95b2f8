"""What an encrypted network carries, and how soon hosts behind NAT recover.

    ./run bench sites [--seconds N] [--rounds N]

Throughput: two containers have a second interface, on a VXLAN over a second WireGuard device that is set up by hand. One program sends
over both by turns. Recovery: two public hosts and two behind NAT routers, 40 ms from them, with a request every 100 ms. The outage is
the longest time between two requests that were answered without a retransmission.
"""

import os
import statistics
import subprocess
import sys
from collections.abc import Callable

from sides import Kith, Lab, number, wait_for
from host import Host
from overlay import MEGABYTES, compare, container_space, serve
from overlays import address_of
from routers import Router
from traffic import Client
from tunnels import add_network, add_web, links, outage, start_sites, wait_answer, wait_route

THROUGHPUT_GOAL, RECOVERY_GOAL_S = 1.0, 10


def by_hand(boxes: dict[Host, str]) -> None:
    keys = {host: host.run("wg", "genkey").strip() for host in boxes}
    for index, (host, other) in enumerate(zip(boxes, reversed(boxes)), 1):
        host.spawn("wireguard-go", "--foreground", "hand", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        wait_for(lambda: host.run("wg", "show", "hand"), 10, "wireguard-go runs")
        pid = host.docker("inspect", "-f", "{{.State.Pid}}", boxes[host]).strip()
        host.run("sh", "-ec", f"""
            echo {keys[host]} | wg set hand private-key /dev/stdin listen-port 51820 \\
                peer "$(echo {keys[other]} | wg pubkey)" endpoint {other.address}:51820 allowed-ips 10.65.0.{3 - index}/32
            ip address add 10.65.0.{index}/24 dev hand
            ip link set hand mtu 1420 up
            ip link add hand0 type bridge
            ip link add hand1 type vxlan id 77 local 10.65.0.{index} remote 10.65.0.{3 - index} dstport 4790
            ip link add hand2 type veth peer name hand netns {pid}
            for port in hand1 hand2; do ip link set $port mtu 1370 master hand0 up; done
            ip link set hand0 up
            nsenter -t {pid} -n ip link set hand mtu 1370 up
            nsenter -t {pid} -n ip address add 10.66.0.{index}/24 dev hand
            iptables -w -I FORWARD -i hand0 -j ACCEPT""")


def throughput(seconds: int) -> float:
    with Lab(2) as lab:
        Kith(lab)
        first, second = lab
        add_network(lab, "secret")
        boxes = {host: add_web(host, f"web-{host.name}", "secret") for host in lab}
        by_hand(boxes)
        for name in ("web-h2", "10.66.0.2"):
            wait_answer(first, boxes[first], name)
        serve(container_space(second, boxes[second]))
        box = container_space(first, boxes[first])
        got = compare("carry", seconds, MEGABYTES // 4, {"kith": (box, address_of(second, boxes[second], "secret")),
                                                         "by hand": (box, "10.66.0.2"), "by hand again": (box, "10.66.0.2")})
    print("throughput in Mbit/s: " + ", ".join(f"{name} {1000 * rate:.0f}" for name, rate in got.items()))
    return float(got["kith"] / got["by hand"])


def outage_after(fault: Callable[[], None], host: Host, inside: str, name: str) -> float:
    wait_answer(host, inside, name)
    with Client(host, name, 80, inside, every=0.1, patience=0.9) as client:
        wait_answer(host, inside, name)
        fault()
        for _ in range(3):
            wait_answer(host, inside, name, timeout=60)
    return outage(client)


def recovery(rounds: int) -> dict[str, list[float]]:
    times: dict[str, list[float]] = {"changed address": [], "lost relay": []}
    with Lab(4) as lab:
        first, second, home, cabin = lab
        router = Router(lab, [home], delay_ms=20)
        Router(lab, [cabin], delay_ms=20, random_ports=True)
        start_sites(lab, [first.address, second.address])
        add_network(lab, "app")
        add_web(home, "web", "app")
        box = add_web(cabin, "box", "app")
        for _ in range(rounds):
            times["changed address"].append(outage_after(router.change_address, cabin, box, "web"))
            relay = wait_route(cabin, home, "relayed")["relay"]
            times["lost relay"].append(outage_after(lambda: lab.cut(relay), cabin, box, "web"))
            lab.heal(relay)
            wait_for(lambda: all(len(links(host)) == 3 and all(one["round_trip_us"] for one in links(host).values()) for host in lab), 60,
                     "every tunnel works again")
    return times


def main(argv: list[str]) -> int:
    print(f"load on this machine {os.getloadavg()[0]:.1f}", flush=True)
    ratio = throughput(number(argv, "seconds", 20))
    met = [ratio >= THROUGHPUT_GOAL]
    print(f"kith / by hand: {ratio:.2f}; at least {THROUGHPUT_GOAL}: {'met' if met[-1] else 'NOT met'}", flush=True)
    for what, seconds in recovery(number(argv, "rounds", 5)).items():
        met.append(max(seconds) <= RECOVERY_GOAL_S)
        print(f"{what}: median {statistics.median(seconds):.1f} s, longest {max(seconds):.1f} s; at most {RECOVERY_GOAL_S} s: "
              f"{'met' if met[-1] else 'NOT met'}")
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
