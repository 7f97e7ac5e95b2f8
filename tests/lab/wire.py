"""What tests of encryption see on the lab's switch, and put on it. The functions run this file there, or on a host."""

import base64
import contextlib
import ctypes
import ctypes.util
import hashlib
import hmac
import os
import select
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import Any

PROGRAM = (sys.executable, os.path.abspath(__file__))
ETH_P_ALL, SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 3, 33, 263, 6
OVERLAY_PRIORITY = 0x6b690000  # with it, root's datagrams pass their own host's guard like those of a VXLAN device


class Captured:
    frames = 0
    matches = 0


@contextlib.contextmanager
def capture(lab: Any, *needles: str) -> Iterator[Captured]:
    """Counts the frames on every port of the switch, and those that contain a needle. The counts are set when the block ends."""
    process = subprocess.Popen(["nsenter", f"--net=/proc/{lab.switch.pid}/ns/net", *PROGRAM, "capture", *needles],
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert process.stdout and process.stdout.readline() == "ready\n"
    seen = Captured()
    try:
        yield seen
    finally:
        seen.frames, seen.matches, missed = map(int, process.communicate("", timeout=30)[0].split())
    assert not missed, f"the capture missed {missed} frames"


def inject(host: Any, target: Any, port: int, vni: int, mac: str, source: str, address: str) -> None:
    """Sends a datagram for port 9 of a container, as clear VXLAN from one host's own address to another's."""
    host.run(*PROGRAM, "inject", target.address, str(port), str(vni), mac, source, address, "device")


def handshake_from_the_future(host: Any, peer: Any) -> None:
    """Leaves the peer's WireGuard as if the host's clock had been a year ahead: it refuses every earlier handshake."""
    private = host.run("wg", "show", "kith-wg", "private-key").strip()
    public = peer.run("wg", "show", "kith-wg", "public-key").strip()
    assert host.run(*PROGRAM, "handshake", private, public, peer.address).strip() == "answered"


def _capture(needles: list[bytes]) -> None:
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
    tap.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 256 << 20)
    print("ready", flush=True)
    frames = matches = 0

    def read() -> None:
        nonlocal frames, matches
        frame = tap.recv(70_000)
        frames += 1
        matches += any(needle in frame for needle in needles)

    while sys.stdin not in select.select([tap, sys.stdin], [], [])[0]:
        read()
    # On a busy machine the queue never runs empty, so only the frames until now count.
    arrived, missed = struct.unpack("II", tap.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))
    while frames < arrived - missed:
        read()
    print(frames, matches, missed)


def _inject(target: str, port: int, vni: int, mac: str, source: str, address: str, sender: str = "") -> None:
    """`sender`: `device`, or an address to forge."""
    header = struct.pack("!BBHIBBH4s4s", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0, socket.inet_aton(source), socket.inet_aton(address))
    total = sum(struct.unpack("!10H", header))
    header = header[:10] + struct.pack("!H", ~(total % 0xFFFF) & 0xFFFF) + header[12:]
    frame = bytes.fromhex(mac.replace(":", "") + "020000000001" + "0800") + header + struct.pack("!4H", 9, 9, 8, 0)
    peer = socket.socket(socket.AF_INET6 if ":" in target else socket.AF_INET, socket.SOCK_DGRAM)
    peer.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    if sender == "device":
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, OVERLAY_PRIORITY)
    elif sender:
        if os.getuid() == 0:  # another user can name only an address of its host
            peer.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        peer.bind((sender, 0))
    with contextlib.suppress(PermissionError):  # the sender's own guard
        peer.sendto(struct.pack("!II", 0x08000000, vni << 8) + frame, (target, port))


def _handshake(private: bytes, theirs: bytes, address: str) -> None:
    """The first message of https://www.wireguard.com/protocol/."""
    sodium = ctypes.CDLL(ctypes.util.find_library("sodium"))

    def agree(secret: bytes, point: bytes = b"\x09" + bytes(31)) -> bytes:
        out = ctypes.create_string_buffer(32)
        sodium.crypto_scalarmult(out, secret, point)
        return out.raw

    def digest(data: bytes) -> bytes:
        return hashlib.blake2s(data).digest()

    def derive(chain: bytes, data: bytes) -> tuple[bytes, bytes]:
        secret = hmac.digest(chain, data, "blake2s")
        chain = hmac.digest(secret, b"\x01", "blake2s")
        return chain, hmac.digest(secret, chain + b"\x02", "blake2s")

    ephemeral = os.urandom(32)
    message = struct.pack("<II", 1, 1) + agree(ephemeral)
    chain = digest(b"Noise_IKpsk2_25519_ChaChaPoly_BLAKE2s")
    transcript = digest(digest(digest(chain + b"WireGuard v1 zx2c4 Jason@zx2c4.com") + theirs) + agree(ephemeral))
    chain, _ = derive(chain, agree(ephemeral))
    stamp = struct.pack("!QI", 2**62 + int(time.time()) + 365 * 86400, 0)
    for secret, plain in ((ephemeral, agree(private)), (private, stamp)):
        chain, key = derive(chain, agree(secret, theirs))
        sealed = ctypes.create_string_buffer(len(plain) + 16)
        sodium.crypto_aead_chacha20poly1305_ietf_encrypt(sealed, None, plain, ctypes.c_ulonglong(len(plain)), transcript,
                                                         ctypes.c_ulonglong(32), None, bytes(12), key)
        message += sealed.raw
        transcript = digest(transcript + sealed.raw)
    message += hashlib.blake2s(message, digest_size=16, key=digest(b"mac1----" + theirs)).digest() + bytes(16)
    with socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.settimeout(5)
        peer.sendto(message, (address, 7121))
        while peer.recv(2048)[0] != 2:
            pass
    print("answered")


if __name__ == "__main__":
    action, *words = sys.argv[1:]
    if action == "capture":
        _capture([word.encode() for word in words])
    elif action == "inject":
        _inject(words[0], int(words[1]), int(words[2]), *words[3:7])
    else:
        _handshake(base64.b64decode(words[0]), base64.b64decode(words[1]), words[2])
