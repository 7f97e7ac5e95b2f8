"""A client on the lab's LAN that keeps committing to PostgreSQL, and notes what was acknowledged."""

import contextlib
import itertools
import struct
import threading
import time
from collections.abc import Iterator
from typing import NamedTuple

from sides import Lab, wait_for

from linux import socket_in

CONNECT_S, ANSWER_S, RETRY_S, PAUSE_S = 0.1, 1, 0.05, 0.02
PROTOCOL_3 = 3 << 16


class Session:
    """The simple query protocol, for a server that trusts the LAN. Every failure is an OSError."""

    def __init__(self, lab: Lab) -> None:
        self.socket = socket_in(lab.switch.pid)
        self.input = self.socket.makefile("rb")

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def connect(self, address: str) -> None:
        self.socket.settimeout(CONNECT_S)
        self.socket.connect((address, 5432))
        self.socket.settimeout(ANSWER_S)
        self._ask(b"", struct.pack("!I", PROTOCOL_3) + b"user\0postgres\0\0")

    def query(self, sql: str) -> list[str]:
        """For results of one column."""
        return self._ask(b"Q", sql.encode() + b"\0")

    def _ask(self, kind: bytes, body: bytes) -> list[str]:
        self.socket.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        rows: list[str] = []
        while len(header := self.input.read(5)) == 5:
            kind, length = struct.unpack("!cI", header)
            body = self.input.read(length - 4)
            if kind == b"E":
                raise OSError(body.replace(b"\0", b" ").decode())
            if kind == b"D":
                rows.append(body[6:].decode())
            if kind == b"Z":
                return rows
        raise ConnectionResetError


class Commit(NamedTuple):
    number: int
    sent: float
    acknowledged: float
    address: str


class Committer:
    """Tries all addresses side by side, like a load balancer that never lags."""

    def __init__(self, lab: Lab, addresses: list[str]) -> None:
        lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fa")  # or it would change with the ports
        lab.on_switch("ip", "address", "replace", f"{lab.subnet}.250/24", "dev", "br0")
        self.lab, self.addresses = lab, addresses
        self.commits: list[Commit] = []
        self._numbers = itertools.count()

    def query(self, address: str, sql: str) -> list[str]:
        with contextlib.closing(Session(self.lab)) as session:
            session.connect(address)
            return session.query(sql)

    def _commit(self, address: str, stop: threading.Event) -> None:
        while not stop.wait(RETRY_S):
            with contextlib.closing(Session(self.lab)) as session, contextlib.suppress(OSError):
                session.connect(address)
                while session.query("select pg_is_in_recovery()") == ["t"] and not stop.wait(RETRY_S):
                    pass
                session.query("create table if not exists acks(n bigint primary key)")
                while not stop.wait(PAUSE_S):
                    number, sent = next(self._numbers), time.monotonic()
                    session.query(f"insert into acks values ({number})")
                    self.commits.append(Commit(number, sent, time.monotonic(), address))

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        stop = threading.Event()
        threads = [threading.Thread(target=self._commit, args=(address, stop), daemon=True) for address in self.addresses]
        self.commits.clear()
        for thread in threads:
            thread.start()
        try:
            self.first_after(0)
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()

    def first_after(self, instant: float) -> Commit:
        first: Commit = wait_for(lambda: next((one for one in self.commits if one.sent > instant), None), 120, "a commit", every=0.2)
        return first

    def lost_before(self, instant: float) -> float:
        """Seconds from the first acknowledged commit that the database lacks."""
        stored = set(wait_for(lambda: self.query(self.commits[-1].address, "select n from acks"), 30, "the rows are listed"))
        return max((instant - one.acknowledged for one in self.commits if one.sent <= instant and str(one.number) not in stored), default=0)
