"""Small servers and clients for TCP and UDP. Those that keep running start this file on a lab host, or in one of its containers."""

import contextlib
import json
import os
import selectors
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

from dns import addresses, question
from linux import socket_in
from traffic import in_container, pid_of

PROGRAM = (sys.executable, os.path.abspath(__file__))


class Answer(NamedTuple):
    server: str
    client: str  # the address that the server saw
    port: int  # where the server got it


class Query(NamedTuple):
    begun: float  # time.monotonic()
    addresses: list[str] | None  # None: not answered


def serve(host: Any, container: str | None, name: str, *ports: int) -> None:
    """An ordinary server on 0.0.0.0, for both protocols."""
    server = host.spawn(*in_container(host, container), *PROGRAM, "serve", name, *map(str, ports), stdout=subprocess.PIPE, text=True)
    assert server.stdout.readline() == "ready\n"


def ask(host: Any, protocol: str, address: str, port: int, inside: str | None = None, seconds: float = 1) -> Answer | None:
    """The socket is connected, so an answer counts only if it comes from the address that was asked."""
    kind = socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    words = []
    with socket_in(host.init.pid, kind, family, pid_of(host, inside)) as peer, contextlib.suppress(OSError):
        peer.settimeout(seconds)
        peer.connect((address, port))
        peer.send(b"?")
        words = peer.recv(256).decode().split()
    return Answer(words[0], words[1], int(words[2])) if words else None


@contextlib.contextmanager
def polling_dns(host: Any, server: str, name: str) -> Iterator[list[Query]]:
    """Sends a query every 20 ms, each from a new socket. The list is filled when the block ends."""
    queries: list[Query] = []
    client = host.spawn(*PROGRAM, "dns", server, name, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert client.stdout.readline() == "ready\n"
    try:
        yield queries
    finally:
        queries += [Query(*one) for one in json.loads(client.communicate("", timeout=30)[0])]


def _serve(name: str, ports: list[str]) -> None:
    waiting = selectors.DefaultSelector()
    for port in map(int, ports):
        datagrams = socket.socket(type=socket.SOCK_DGRAM)
        datagrams.bind(("", port))
        for listener in (datagrams, socket.create_server(("", port))):
            waiting.register(listener, selectors.EVENT_READ, (listener, port))
    print("ready", flush=True)
    while True:
        for key, _ in waiting.select():
            listener, port = key.data
            if listener.type == socket.SOCK_DGRAM:
                _, client = listener.recvfrom(64)
                listener.sendto(f"{name} {client[0]} {port}".encode(), client)
                continue
            connection, client = listener.accept()
            with connection, contextlib.suppress(OSError):
                connection.recv(64)
                connection.send(f"{name} {client[0]} {port}".encode())


def _poll_dns(server: str, name: str) -> None:
    every, patience = 0.02, 2.0
    waiting = selectors.DefaultSelector()
    waiting.register(sys.stdin, selectors.EVENT_READ)
    pending: dict[socket.socket, float] = {}
    done: list[Query] = []
    due: float | None = time.monotonic()

    def finish(peer: socket.socket) -> None:
        found = None
        with contextlib.suppress(OSError):
            found = addresses(peer.recv(512))
        done.append(Query(pending.pop(peer), found))
        waiting.unregister(peer)
        peer.close()

    print("ready", flush=True)
    while due or pending:
        now = time.monotonic()
        if due and now >= due:
            due = now + every
            peer = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
            pending[peer] = now
            waiting.register(peer, selectors.EVENT_READ, peer)
            with contextlib.suppress(OSError):
                peer.connect((server, 53))
                peer.send(question(1, name))
        for key, _ in waiting.select(every / 2):
            if key.data:
                finish(key.data)
            else:
                waiting.unregister(sys.stdin)
                due = None
        for peer in [peer for peer, begun in pending.items() if now - begun > patience]:
            finish(peer)
    json.dump(sorted(done), sys.stdout)


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        _serve(sys.argv[2], sys.argv[3:])
    else:
        _poll_dns(sys.argv[2], sys.argv[3])
