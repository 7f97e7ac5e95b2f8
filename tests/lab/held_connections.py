"""A TCP connection between containers that stays open while a test changes the network."""

import contextlib
import subprocess
import sys
from collections.abc import Iterator

from host import Host
from lab import Lab
from traffic import in_container

# Asks only when it is told to.
HOLD = """
import socket, sys
peer = socket.create_connection((sys.argv[1], 7000), 5)
print("open", flush=True)
sys.stdin.read()
peer.sendall(b"still there?\\n")
print("answered" if peer.recv(4096) == b"still there?\\n" else "not answered")
"""


def hold(host: Host, program: str, address: str, inside: str = "box") -> subprocess.Popen[str]:
    held = host.spawn(*in_container(host, inside), sys.executable, "-c", program, address, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                      stderr=subprocess.DEVNULL, text=True)
    assert held.stdout.readline() == "open\n", f"no connection to {address}"
    return held


@contextlib.contextmanager
def tcp_dropped(lab: Lab) -> Iterator[None]:
    """The firewalls of all hosts let no TCP between containers pass."""
    rule = ("FORWARD", "-p", "tcp", "-j", "DROP")
    for host in lab:
        host.run("iptables", "-w", "-I", *rule)
    yield
    for host in lab:
        host.run("iptables", "-w", "-D", *rule)


def answered(held: subprocess.Popen[str]) -> bool:
    try:
        return held.communicate("", timeout=10)[0] == "answered\n"
    except subprocess.TimeoutExpired:
        held.kill()
        held.communicate()
        return False
