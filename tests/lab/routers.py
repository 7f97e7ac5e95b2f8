"""NAT routers between lab hosts and the switch, which then stands for the internet.

    Router(lab, [lab["h2"]], random_ports=True, delay_ms=20)

Run as a program, this file is the router's cable: the kernel has no netem here, so it delays frames between two TAP devices.
"""

import collections
import fcntl
import os
import select
import struct
import subprocess
import sys
import time
from collections.abc import Sequence
from typing import Any

from linux import spawn_in

TUNSETIFF, TAP_WITHOUT_HEADER = 0x400454CA, 0x1002
GOSSIP_PORT, WIREGUARD_PORT = 7117, 7121


class Router:
    """Like a home router, it lets nothing in that was not asked for. Make it before its hosts' agents start.

    `random_ports`: each destination sees another source port, so no hole can be punched. `delay_ms`: in each direction.
    `forward_to`: the host that kith's ports are forwarded to.
    """

    def __init__(self, lab: Any, hosts: Sequence[Any], lan: str = "", random_ports: bool = False, delay_ms: int = 0,
                 forward_to: Any = None) -> None:
        number = len(lab.routers) + 1
        self.lab, self.port = lab, f"r{number}"
        lan = lan or f"192.168.{number}"
        self.inside, self.address = f"{lan}.1", f"{lab.subnet}.{100 + number}"
        self.cable: subprocess.Popen[str] | None = None
        self.init = lab._init(f"router{number}")
        lab.routers.append(self)
        if delay_ms:
            self.cable = spawn_in(self.init.pid, [sys.executable, os.path.abspath(__file__), self.port, str(delay_ms)], None,
                                  stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
            assert self.cable.stdout and self.cable.stdout.readline() == "ready\n"
        else:
            self.run("ip", "link", "add", self.port, "type", "veth", "peer", "name", "wan")
        self.run("ip", "link", "set", self.port, "netns", str(lab.switch.pid))
        lab.on_switch("ip", "link", "set", self.port, "master", "br0", "up")
        self.run("ip", "-batch", "-", text=f"""link set wan up
            address add {self.address}/24 dev wan
            link add br0 type bridge forward_delay 0
            link set br0 up
            address add {self.inside}/24 dev br0""".replace("    ", "") + "\n")
        self.run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
        for index, host in enumerate(hosts, 2):
            host.run("ip", "link", "del", host.traits.card)
            host.router, host.address = self, f"{lan}.{index}"
            host.plug_in()
        ports = f"th dport {{ {GOSSIP_PORT}, {WIREGUARD_PORT} }}"
        forwarding = f"fib daddr type local {ports} dnat to {forward_to.address}" if forward_to else "accept"
        self.run("nft", "-f", "-", text=f"""table ip router {{
            chain inbound {{ type nat hook prerouting priority -100; iifname wan meta l4proto {{ tcp, udp }} {forwarding}; }}
            chain outbound {{ type nat hook postrouting priority 100; oifname wan masquerade {"fully-random" * random_ports}; }}
            chain input {{ type filter hook input priority 0; iifname wan drop; }}
            chain blocked {{ type filter hook forward priority 0; }}
        }}""")

    def run(self, *argv: str, text: str | None = None) -> str:
        done = subprocess.run(["nsenter", f"--net=/proc/{self.init.pid}/ns/net", *argv], input=text, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError(f"{' '.join(argv)}: {done.stderr.strip()}")
        return done.stdout

    def change_address(self) -> None:
        """As when the provider hands out another."""
        self.run("ip", "address", "del", f"{self.address}/24", "dev", "wan")
        self.address = f"{self.lab.subnet}.{int(self.address.rpartition('.')[2]) + 10}"
        self.run("ip", "address", "add", f"{self.address}/24", "dev", "wan")
        self.run("conntrack", "--flush")  # forwarded connections would go on at the old address

    def block(self, *matches: str) -> None:
        """Drops what matches any of these nftables expressions, and nothing else from now on."""
        rules = "".join(f"add rule ip router blocked {match} drop\n" for match in matches)
        self.run("nft", "-f", "-", text=f"flush chain ip router blocked\n{rules}")

    def close(self) -> None:
        self.init.kill()
        if self.cable:
            self.cable.communicate()
        self.init.communicate()


def _delay(port: str, seconds: float) -> None:
    ends = [os.open("/dev/net/tun", os.O_RDWR) for _ in range(2)]
    for end, name in zip(ends, (port, "wan")):
        fcntl.ioctl(end, TUNSETIFF, struct.pack("16sH22x", name.encode(), TAP_WITHOUT_HEADER))
    print("ready", flush=True)
    on_the_way: collections.deque[tuple[float, int, bytes]] = collections.deque()
    while True:
        wait = max(0.0, on_the_way[0][0] - time.monotonic()) if on_the_way else None
        for end in select.select(ends, [], [], wait)[0]:
            on_the_way.append((time.monotonic() + seconds, sum(ends) - end, os.read(end, 65536)))
        while on_the_way and on_the_way[0][0] <= time.monotonic():
            _, end, frame = on_the_way.popleft()
            try:
                os.write(end, frame)
            except OSError:  # the device is down
                pass


if __name__ == "__main__":
    _delay(sys.argv[1], int(sys.argv[2]) / 1000)
