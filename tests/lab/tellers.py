"""The application of teller.c: its image, its Compose projects, and clients that note each answer."""

import dataclasses
import io
import itertools
import signal
import socket
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

from downloads import cached, output_of
from lab import image_tar
from linux import socket_in

Json = dict[str, Any]
IMAGE = "lab/teller:1"
PORTS = {"postgres": 8001, "mariadb": 8002, "redis": 8003, "journal": 8004, "wal": 8005, "mapped": 8006}
TRUSTING_POSTGRES = ("printf '%s\\n' 'local all all trust' 'host all,replication all all trust' >/tmp/hba.conf; "
                     "exec docker-entrypoint.sh postgres -c hba_file=/tmp/hba.conf")
DATABASES: dict[str, tuple[str, Json]] = {  # the folder of its data, and its service
    "postgres": ("/var/lib/postgresql/data", {"command": ["sh", "-c", TRUSTING_POSTGRES],
                                              "environment": {"POSTGRES_PASSWORD": "x", "POSTGRES_INITDB_ARGS": "--wal-segsize=16"}}),
    "mariadb": ("/data", {"command": ["docker-entrypoint.sh", "--skip-networking=0", "--skip-name-resolve"]}),
    "redis": ("/data", {"command": "redis-server --protected-mode no --appendonly yes --appendfsync always".split()}),
}
_first_keys = itertools.count(10**7, 10**7)


def program() -> Path:
    source = Path(__file__).with_name("teller.c")

    def build(folder: Path) -> None:
        output_of("cc", "-static", "-O1", "-s", "-o", folder / "teller", source, "-lsqlite3", "-lm")

    return cached("teller", source.read_bytes(), build) / "teller"


def image() -> bytes:
    """The lab's image with /lab/teller, for `Host.import_image`."""
    buffer = io.BytesIO(image_tar())
    with tarfile.open(fileobj=buffer, mode="a") as tar:
        tar.add(program(), "lab/teller")
    return buffer.getvalue()


def services(store: str) -> Json:
    """`app`, and for a store that is a server, `db`. Their data is in the volumes `files` and `rows`."""
    port = PORTS[store]
    found = {"app": {"image": IMAGE, "command": ["/lab/teller", "serve", store, str(port), "db"], "restart": "unless-stopped",
                     "ports": [f"{port}:{port}"], "volumes": ["files:/data"]}}
    if store in DATABASES:
        folder, keys = DATABASES[store]
        found["db"] = {"image": f"lab/{store}:1", "restart": "unless-stopped", "volumes": [f"rows:{folder}"], **keys}
    return found


def first_key() -> int:
    """Of a range that nobody else uses."""
    return next(_first_keys)


@dataclasses.dataclass(frozen=True)
class Request:
    outcome: str  # done; failed; broken, as its connection is; or pending when its client was stopped
    key: int
    sent: float  # as time.monotonic()
    ended: float

    @property
    def seconds(self) -> float:
        return self.ended - self.sent


@dataclasses.dataclass(frozen=True)
class Teller:
    """One application, as it is reached from the network namespace of the process `client_at`."""

    client_at: int
    address: str
    port: int

    def connect(self, timeout: float) -> socket.socket:
        peer: socket.socket = socket_in(self.client_at, family=socket.AF_INET6 if ":" in self.address else socket.AF_INET)
        try:
            peer.settimeout(1)
            peer.connect((self.address, self.port))
        except OSError:
            peer.close()
            raise
        peer.settimeout(timeout)
        return peer

    def ask(self, request: str, timeout: float = 10) -> list[int]:
        with self.connect(timeout) as peer, peer.makefile() as answers:
            peer.sendall(f"{request}\n".encode())
            words = answers.readline().split()
        assert words[-1:] == ["ok"], f"'{request}' at {self.address} port {self.port}: {' '.join(words[-20:]) or 'no answer'}"
        return [int(word) for word in words[:-1]]

    def serves(self) -> bool:
        return self.ask("read", 5) == []

    def stored(self, verb: str) -> set[int]:
        """The keys for which all that this request writes is there."""
        rows = set(self.ask("keys", 30))
        return rows & set(self.ask("uploads", 30)) if verb == "upload" else rows

    def batch(self, seconds: float) -> float:
        """Commits a second, by a job inside the project."""
        return self.ask(f"batch {first_key()} {round(1000 * seconds)}", seconds + 30)[0] / seconds

    def download(self, seconds: float) -> float:
        """Mbit/s"""
        buffer, received = bytearray(1 << 20), 0
        with self.connect(10) as peer:
            peer.sendall(b"download\n")
            peer.recv(1)
            begun = time.monotonic()
            while (took := time.monotonic() - begun) < seconds:
                received += peer.recv_into(buffer, 0, socket.MSG_TRUNC)
        return 8e-6 * received / took

    def measure(self, verb: str, seconds: float, rest: float = 0) -> list[float]:
        """The seconds of each request of one client."""
        client = Client(self, verb, rest)
        time.sleep(seconds)
        requests = client.stop()
        assert requests and {one.outcome for one in requests} <= {"done", "pending"}, (requests[-1:], client.errors)
        return [one.seconds for one in requests if one.outcome == "done"]


class Client:
    """Repeats one request on one connection, with about `rest` seconds between two. It ends at its first failure."""

    def __init__(self, teller: Teller, verb: str, rest: float) -> None:
        self.errors = ""
        self._log = tempfile.NamedTemporaryFile()
        self._process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/proc/{teller.client_at}/ns/net", str(program()), "ask", teller.address,
             str(teller.port), verb, str(first_key()), str(round(1e6 * rest))], stdout=self._log, stderr=subprocess.PIPE, text=True)

    def requests(self) -> list[Request]:
        """Those that have ended so far."""
        lines = [line.split() for line in Path(self._log.name).read_text().split("\n")[:-1]]
        return [Request(outcome, int(key), float(sent), float(ended)) for outcome, key, sent, ended in lines]

    def stop(self) -> list[Request]:
        if not self._process.stderr or not self._process.stderr.closed:
            self._process.send_signal(signal.SIGTERM)
            self.errors = self._process.communicate()[1].strip()
        return self.requests()
