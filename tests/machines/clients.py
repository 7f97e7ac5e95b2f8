"""Steady clients on the LAN, which note the time of each answer. Each runs in a thread for the length of a `with` block."""

import contextlib
import glob
import itertools
import math
import select
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple, Self

import dns
from lab import Lab
from linux import socket_in
from polling import wait_for

PAUSE_S = 0.5
PATIENCE_S = 3.0
PASSWORD = "machines"
_row_numbers = itertools.count(1)


class Answer(NamedTuple):
    at: float  # time.monotonic()
    text: str


class Client:
    def __init__(self, lab: Lab, address: str, port: int) -> None:
        self.lab, self.address, self.port = lab, address, port
        self.answers: list[Answer] = []
        self.ended = math.inf
        self.ending = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)

    def __str__(self) -> str:
        return f"{type(self).__name__} of {self.address}:{self.port}"

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ending.set()
        self.thread.join()
        self.ended = time.monotonic()

    def session(self) -> Iterator[str]:
        """Yields the answers on one connection or socket."""
        raise NotImplementedError

    def _run(self) -> None:
        while not self.ending.wait(PAUSE_S):
            with contextlib.suppress(OSError):
                for text in self.session():
                    self.answers.append(Answer(time.monotonic(), text))

    def wait_answers(self, timeout: float, count: int = 4) -> None:
        before = len(self.answers)
        wait_for(lambda: len(self.answers) >= before + count, timeout, f"the {self} gets answers")

    def longest_gap(self, since: float) -> float:
        """Between two answers, from the last one before that time until now or the end of the block."""
        times = [*(answer.at for answer in self.answers), min(time.monotonic(), self.ended)]
        return max(after - before for before, after in itertools.pairwise(times) if after > since)


class HttpClient(Client):
    """Makes a new connection for each request."""

    def session(self) -> Iterator[str]:
        with socket_in(self.lab.switch.pid) as link:
            link.settimeout(PATIENCE_S)
            link.connect((self.address, self.port))
            link.sendall(b"GET / HTTP/1.0\r\n\r\n")
            with link.makefile(errors="replace") as stream:
                response = stream.read()
        if response.startswith("HTTP/1.1 200"):
            yield response


class DnsClient(Client):
    """Keeps its socket and never falls silent, as a WireGuard peer does, so a host's entry for its flow never expires."""

    def session(self) -> Iterator[str]:
        with socket_in(self.lab.switch.pid, socket.SOCK_DGRAM) as link:
            while not self.ending.wait(PAUSE_S):
                with contextlib.suppress(OSError):
                    link.sendto(dns.question(1, "service.test"), (self.address, self.port))
                while select.select([link], [], [], 0)[0]:
                    message, sender = link.recvfrom(512)
                    if sender == (self.address, self.port):
                        yield " ".join(dns.addresses(message))


def psql(lab: Lab, address: str, port: int = 5432) -> list[str]:
    target = f"host={address} port={port} user=postgres password={PASSWORD} connect_timeout=5 sslmode=disable gssencmode=disable"
    program = max(glob.glob("/usr/lib/postgresql/*/bin/psql"), default="psql")  # Debian's wrapper is slow to start
    return ["nsenter", f"--net=/proc/{lab.switch.pid}/ns/net", program, "-XqAt", "-v", "ON_ERROR_STOP=1", target]


class Commit(NamedTuple):
    at: float
    number: int
    kernel: str  # of the host that has acknowledged it


class Writer(Client):
    """Commits rows to PostgreSQL's table `rows`. `patience`: the seconds after which it gives a silent connection up."""

    def __init__(self, lab: Lab, address: str, patience: float = 2 * PATIENCE_S) -> None:
        super().__init__(lab, address, 5432)
        self.patience = patience

    @property
    def commits(self) -> list[Commit]:
        return [Commit(at, int(text.split("|")[0]), text.split("|")[1]) for at, text in self.answers]

    def session(self) -> Iterator[str]:
        with subprocess.Popen(psql(self.lab, self.address), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                              bufsize=0) as client:
            assert client.stdin and client.stdout
            try:
                while not self.ending.wait(PAUSE_S):
                    client.stdin.write(f"insert into rows values ({next(_row_numbers)}) "
                                       "returning n, rtrim(pg_read_file('/proc/sys/kernel/osrelease'), E'\\n');\n".encode())
                    deadline = time.monotonic() + self.patience
                    while not select.select([client.stdout], [], [], PAUSE_S)[0]:
                        if self.ending.is_set() or time.monotonic() > deadline:
                            return
                    if not (line := client.stdout.readline()):
                        return
                    yield line.decode().strip()
            finally:
                client.kill()
