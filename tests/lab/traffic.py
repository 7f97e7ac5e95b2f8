#!/usr/bin/env python3
"""A client that connects again and again, as who uses a service does.

    with Client(host, "10.77.0.1", 8080) as client:
        ...
    client.failures, client.answers

In a container, a name instead of an address is looked up for each connect, at the container's own resolver.

Run as a program, in the network namespace of who asks: connects every 20 ms until its input ends, then prints what came of
each as JSON.
"""

import collections
import json
import os
import random
import selectors
import socket
import subprocess
import sys
import time

from dns import addresses, question
from linux import socket_in

EVERY = 0.02
PATIENCE = 5.0
QUESTION = b"GET / HTTP/1.0\r\n\r\n"
RESOLVER = ("127.0.0.11", 53)


class Client:
    """Connects from a host, or with `inside`, from one of its containers."""

    def __init__(self, host, address, port, inside=None, every=EVERY, patience=PATIENCE):
        self.host, self.address, self.port, self.inside = host, address, port, inside
        self.every, self.patience = every, patience
        self.attempts = []

    def __enter__(self):
        self.process = self.host.spawn(*in_container(self.host, self.inside), sys.executable, os.path.abspath(__file__), self.address,
                                       str(self.port), str(self.every), str(self.patience),
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.process.stdout.readline() == "ready\n"
        return self

    def __exit__(self, *_):
        out, _ = self.process.communicate("", timeout=self.patience + 20)
        self.attempts = [Attempt(*one) for one in json.loads(out)]

    @property
    def failures(self):
        return [one for one in self.attempts if one.fault]

    @property
    def answers(self):
        """{what answered: how often}"""
        return collections.Counter(one.answer for one in self.attempts if not one.fault)

    def summary(self):
        slow = max((one.seconds for one in self.attempts if not one.fault), default=0)
        return f"{len(self.attempts)} connects to {self.address}:{self.port}, {len(self.failures)} failed, slowest {slow * 1000:.0f} ms"


# `begun`: of time.monotonic(), which all processes of a machine share.
Attempt = collections.namedtuple("Attempt", "begun seconds answer fault")


def pid_of(host, container):
    return None if container is None else host.engine.get(f"/containers/{container}/json")["State"]["Pid"]


def in_container(host, container):
    return [] if container is None else ["nsenter", f"--net=/proc/{pid_of(host, container)}/ns/net"]


def ask_once(host, address, port, inside=None, patience=PATIENCE):
    """What answered, or None."""
    pid = pid_of(host, inside)
    deadline = time.monotonic() + patience

    def in_time(peer):
        peer.settimeout(max(0.001, deadline - time.monotonic()))
        return peer

    # Outside the `try`: a container that does not run is a fault of the test, and no refusal.
    with socket_in(host.init.pid, process=pid) as server, socket_in(host.init.pid, socket.SOCK_DGRAM, process=pid) as resolver:
        try:
            if is_name(address):
                resolver.sendto(question(1, address), RESOLVER)
                if not (found := addresses(in_time(resolver).recv(4096))):
                    return None
                address = random.choice(found)
            in_time(server).connect((address, port))
            server.send(QUESTION)
            return body_of(b"".join(iter(lambda: in_time(server).recv(4096), b"")))
        except OSError:
            return None


def body_of(answer):
    head, _, body = answer.partition(b"\r\n\r\n")
    return body.decode(errors="replace").strip() if b" 200 " in head.split(b"\r\n")[0] else None


def is_name(address):
    return any(char.isalpha() for char in address)


def main(address, port, every, patience):
    pending = selectors.DefaultSelector()
    pending.register(sys.stdin, selectors.EVENT_READ)
    done, going, ended = [], {}, False
    print("ready", flush=True)
    next_at = time.monotonic()

    def connect(begun, target):
        sock = socket.socket()
        sock.setblocking(False)
        going[sock] = (begun, b"")
        pending.register(sock, selectors.EVENT_WRITE)
        if fault := sock.connect_ex((target, port)):
            if fault != 115:  # EINPROGRESS
                finish(sock, os.strerror(fault))

    def look_up(begun):
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        going[sock] = (begun, b"")
        pending.register(sock, selectors.EVENT_READ)
        sock.sendto(question(1, address), RESOLVER)

    def looked_up(sock):
        message = sock.recv(4096)
        found = addresses(message)
        if not found:
            return finish(sock, f"the name has no address (code {message[3] & 15})")
        begun, _ = going.pop(sock)
        pending.unregister(sock)
        sock.close()
        connect(begun, random.choice(found))

    def finish(sock, fault=""):
        begun, heard = going.pop(sock)
        pending.unregister(sock)
        sock.close()
        body = None if fault else body_of(heard)
        if body is None and not fault:
            fault = f"answered {heard[:40]!r}" if heard else "closed without an answer"
        done.append((begun, time.monotonic() - begun, body or "", fault))

    while not ended or going:
        now = time.monotonic()
        if not ended and now >= next_at:
            next_at = max(next_at + every, now)
            if is_name(address):
                look_up(now)
            else:
                connect(now, address)
        for sock in [sock for sock, (begun, _) in going.items() if now - begun > patience]:
            connects = sock.type == socket.SOCK_STREAM and pending.get_key(sock).events == selectors.EVENT_WRITE
            stage = "no connection" if connects else f"no end after {going[sock][1][:40]!r}" if going[sock][1] else "no answer"
            finish(sock, f"{stage} for port {sock.getsockname()[1]}")
        for key, _ in pending.select(0.2 if ended else max(0.0, min(0.2, next_at - time.monotonic()))):
            if key.fileobj is sys.stdin:
                ended = True
                pending.unregister(sys.stdin)
                continue
            sock = key.fileobj
            if sock not in going:
                continue
            begun, heard = going[sock]
            try:
                if sock.type == socket.SOCK_DGRAM:
                    looked_up(sock)
                    continue
                if key.events & selectors.EVENT_WRITE:
                    if fault := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                        finish(sock, os.strerror(fault))
                        continue
                    sock.send(QUESTION)
                    pending.modify(sock, selectors.EVENT_READ)
                    continue
                more = sock.recv(4096)
            except OSError as fault:
                finish(sock, fault.strerror)
                continue
            if more:
                going[sock] = (begun, heard + more)
            else:
                finish(sock)
    json.dump(done, sys.stdout)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), float(sys.argv[4]))
