"""DNS as plain bytes: who asks at a rate and tells what came of each question, and a resolver that knows one name.

    dns.py ask SERVER NAME SECONDS EVERY_MS [PORT]    a line of JSON: [[asked at, answered at or null, code, [addresses]], ...]
    dns.py serve ADDRESS NAME=ADDRESS...              answers until it is killed; NXDOMAIN to all else
"""

import json
import select
import socket
import struct
import sys
import time


def question(number, name, kind=1):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack(">6H", number, 0x0100, 1, 0, 0, 0) + labels + b"\0" + struct.pack(">2H", kind, 1)


def name_of(message):
    labels, at = [], 12
    while message[at]:
        labels.append(message[at + 1:at + 1 + message[at]].decode())
        at += 1 + message[at]
    return ".".join(labels).lower(), at + 5


def after_owner(message, at):
    """Where a record goes on after its owner, which is a pointer or spelled out."""
    while message[at] and message[at] < 0xC0:
        at += 1 + message[at]
    return at + (1 if message[at] == 0 else 2)


def addresses(message):
    """Of A records."""
    count, (_, at), found = struct.unpack(">H", message[6:8])[0], name_of(message), []
    for _ in range(count):
        at = after_owner(message, at) - 2
        kind, _, _, size = struct.unpack(">HHIH", message[at + 2:at + 12])
        if kind == 1:
            found.append(socket.inet_ntoa(message[at + 12:at + 16]))
        at += 12 + size
    return sorted(found)


def ask(server, name, seconds, every_ms, own_port=0):
    asked = []
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.bind(("", own_port))
        peer.setblocking(False)
        begun = time.monotonic()
        while (now := time.monotonic()) < begun + seconds + 1:
            due = begun + len(asked) * every_ms / 1000
            if now >= due and due < begun + seconds:
                asked.append([now - begun, None, None, []])
                try:
                    peer.sendto(question(len(asked) - 1, name), (server, 53))
                except OSError:
                    pass
                continue
            if not select.select([peer], [], [], max(0.001, min(due - now, 0.05)))[0]:
                continue
            try:
                message = peer.recv(4096)
            except OSError:  # nobody listens there
                continue
            entry = asked[struct.unpack(">H", message[:2])[0]]
            entry[1:] = [time.monotonic() - begun, message[3] & 15, addresses(message)]
    print(json.dumps(asked))


def serve(address, known):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as door:
        door.bind((address, 53))
        print("ready", flush=True)
        while True:
            query, peer = door.recvfrom(4096)
            name, end = name_of(query)
            kind = struct.unpack(">H", query[end - 4:end - 2])[0]
            found = kind == 1 and name in known
            code = 0 if name in known else 3
            answer = query[:2] + struct.pack(">5H", 0x8180 | code, 1, int(found), 0, 0) + query[12:end]
            if found:
                answer += struct.pack(">HHHIH", 0xC00C, 1, 1, 30, 4) + socket.inet_aton(known[name])
            door.sendto(answer, peer)


if __name__ == "__main__":
    if sys.argv[1] == "ask":
        ask(sys.argv[2], sys.argv[3], float(sys.argv[4]), float(sys.argv[5]), *map(int, sys.argv[6:]))
    else:
        serve(sys.argv[2], dict(word.split("=") for word in sys.argv[3:]))
