"""Databases of any size whose commits update random rows all over their data. Each is filled once for a size, and then cached.

A commit adds 1 to two accounts. So a page that has missed a write lowers the sum for good, even if its checksum is right.
The servers' caches are tiny, so that they write table pages within seconds, as they do under a lasting load.
"""

import contextlib
import inspect
import os
import re
import shlex
import time
from collections.abc import Iterator
from pathlib import Path

import databases
import images
from cases import down
from copies import unfenced, volume_path, wait_standby
from downloads import cached
from host import Host
from lab import Lab, wait_for

INTERVAL_S = 1  # as `kith protect` sets it
SLOW_S = 900  # for what reads or writes all of the data
NEXT_ACK = "insert into acks select coalesce(max(n), 0) + 1 from acks;"


def metrics(host: Host, label: str = "") -> dict[str, float]:
    """The values of kith_volume_* that have this label, without that prefix. The last of each name counts."""
    text = host.kith.raw("GET", "/metrics")[1].decode()
    return {name: float(value) for name, labels, value in re.findall(r"^kith_volume_(\w+)\{(.*)\} (\S+)$", text, re.M) if label in labels}


class Workload(databases.Client):
    name = ""  # of the service and of its volume
    command: tuple[str, ...] = ()
    filling: tuple[str, ...] = ()  # further arguments, which make the fill cheap
    rows_per_mb = 490
    ping = "select 1"
    checkpoint = ""  # SQL after which recovery no longer repairs pages from the log

    def __init__(self, lab: Lab, megabytes: int) -> None:
        super().__init__()
        self.lab, self.rows = lab, megabytes * self.rows_per_mb
        self.commit = self.commit.format(rows=self.rows)
        self._plain: tuple[Host, str] | None = None

    def fill(self) -> None:
        raise NotImplementedError

    def place(self) -> tuple[Host, str]:
        if self._plain:
            return self._plain
        found, = [(host, one) for host in self.lab if host.dockerd for one in unfenced(host, self.name)]
        return found

    def wait_ready(self) -> None:
        wait_for(lambda: [self.sql(self.ping)], 120, f"{self.name} answers", every=0.3)

    def last(self) -> int:
        """The number of the last commit."""
        return int(self.sql("select coalesce(max(n), 0) from acks"))

    def check_sum(self) -> None:
        found = self.sql("select count(*) || ' ' || sum(balance) from accounts")
        assert found == f"{self.rows} {2 * self.last()}", f"{self.name} has the count and sum {found} after {self.last()} commits"

    @contextlib.contextmanager
    def unprotected(self, host: Host, *arguments: str, source: Path | None = None) -> Iterator[str]:
        """Runs it under plain Docker, on the host's network. Yields the container."""
        container = host.docker("run", "-d", "--network=host", *self.options, f"-v={source or self.name}:{self.folder}",
                                images.tag(self.image), *self.command, *arguments).strip()
        self._plain = host, container
        self.wait_ready()
        yield container
        self._plain = None
        host.docker("stop", "-t", str(SLOW_S), container, timeout=SLOW_S)
        host.docker("rm", container)

    def install(self, host: Host) -> None:
        """Gives the host the volume. It leaves none of it in the page cache, where the copy's large folios would widen later writes."""
        def build(folder: Path) -> None:
            with self.unprotected(host, *self.filling, source=folder / "data"):
                self.fill()
            if self.filling:
                with self.unprotected(host, source=folder / "data"):  # PostgreSQL records its settings in the data
                    pass

        filled = cached(f"data-{self.image}-{self.rows}", (images.archive(self.image), self.options, inspect.getsource(self.fill)), build)
        host.docker("volume", "create", self.name)
        volume = volume_path(host, self.name)
        host.run("sh", "-ec", 'cp -aT "$0" "$1"; sync -f "$1"', f"{filled}/data", str(volume), timeout=SLOW_S)
        for path in filter(Path.is_file, host.path(volume).rglob("*")):
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def protect(self) -> None:
        """Runs it as a service with a standby, where the volume is."""
        self.lab[0].kith_docker("service", "create", "-d", "--name", self.name, "--no-resolve-image", *self.options,
                                f"--mount=source={self.name},target={self.folder}", "--label=io.kith.volume-copies=2",
                                f"--label=io.kith.volume-interval={INTERVAL_S}s", images.tag(self.image), *self.command)
        self.wait_ready()

    def checkpoint_often(self) -> None:
        if self.checkpoint:
            self.beside = f"mkdir /dev/shm/checkpoints && while sleep 2; do echo '{self.checkpoint};' | {self.client}; done"

    def commit_rate(self, seconds: int) -> float:
        """Of one client in the container that never rests."""
        before = self.last()
        self.shell(f"yes {shlex.quote(self.commit)} | {self.client} >/dev/null & sleep {seconds}; kill $!; wait", timeout=seconds + SLOW_S)
        return (self.last() - before) / seconds

    def copied_until(self, primary: Host) -> float:
        """By the lag that kith shows, the standby has every write from before this time.monotonic()."""
        asked = time.monotonic()
        return asked - metrics(primary, f'volume="{self.name}"')["copy_lag_seconds"]

    def wait_copied(self, moment: float, timeout: float = SLOW_S) -> None:
        primary = self.host()
        wait_standby(primary, self.name, lag=timeout, timeout=timeout)
        wait_for(lambda: self.copied_until(primary) > moment, timeout, f"the standby of {self.name} catches up", every=0.3)

    def fail_over(self, primary: Host, standby: Host) -> None:
        wait_for(lambda: down(standby, primary.name) and standby.name in standby.workers(), 90, "the primary is seen to be down", every=0.3)
        standby.cli("move", "--yes", f"{self.name}.1", standby.name, timeout=SLOW_S)
        self.wait_ready()


class Postgres(Workload):
    name = image = "postgres"
    folder, client = databases.Postgres.folder, databases.Postgres.client
    options = (*databases.Postgres.options, "--env", "POSTGRES_INITDB_ARGS=--data-checksums --wal-segsize=16")
    command = ("postgres", "--shared_buffers=1MB")
    filling = ("--shared_buffers=32MB", "--wal_level=minimal", "--max_wal_senders=0", "--fsync=off")
    commit = (f"begin; {NEXT_ACK}" + "update accounts set balance = balance + 1 where id = (select floor(random() * {rows})::int + 1);" * 2
              + "commit; select max(n) from acks;")
    checkpoint = "checkpoint"

    def fill(self) -> None:
        self.shell(f"echo 'host replication all all trust' >> $PGDATA/pg_hba.conf; {self.client}", f"""
            create extension amcheck; create table acks(n bigint primary key); begin;
            create table accounts(id int primary key, balance int default 0, filler text default repeat('x', 1500)) with (fillfactor = 80);
            copy accounts(id) from program 'seq {self.rows}' with (freeze); commit; analyze accounts(id);""", SLOW_S)

    def check_integrity(self) -> None:
        """Reading a page verifies its checksum."""
        ours = "relnamespace = 'public'::regnamespace"
        answer = self.sql(f"show data_checksums; select count(bt_index_check(oid, true)) from pg_class where relkind = 'i' and {ours};"
                          "select count(*) from pg_class c, verify_heapam(c.oid) where relkind = 'r'")
        assert answer.split() == ["on", "2", "0"], answer
        self.check_sum()


class MariaDb(Workload):
    """It writes pages asynchronously and past the page cache."""

    name = image = "mariadb"
    client = databases.MariaDb.client
    command = ("docker-entrypoint.sh", "--innodb-max-dirty-pages-pct=5")
    filling = ("--innodb-max-dirty-pages-pct=90", "--innodb-buffer-pool-size=128M", "--innodb-log-file-size=128M", "--innodb-doublewrite=0")
    rows_per_mb = 240
    commit = (f"begin; {NEXT_ACK}" + "set @id = floor(rand() * {rows}) + 1; update accounts set balance = balance + 1 where id = @id;" * 2
              + "commit; select max(n) from acks;")

    def fill(self) -> None:
        self.shell(self.client, f"""
            create table acks(n bigint primary key); create table accounts(id int primary key, balance int, filler varbinary(4000));
            insert into accounts select seq, 0, repeat('x', 3700) from seq_1_to_{self.rows};""", SLOW_S)

    def check_integrity(self) -> None:
        answer = self.sql("check table acks, accounts extended")
        assert [line.split()[-1] for line in answer.splitlines()] == ["OK", "OK"], answer
        self.check_sum()


class SqliteJournal(Workload):
    name, image, mode = "sqlite-journal", "sqlite", "delete"
    client = databases.Sqlite.client
    commit = (f"begin immediate; {NEXT_ACK}"
              + "update accounts set balance = balance + 1 where id = (select abs(random()) % {rows} + 1);" * 2
              + "commit; select max(n) from acks;")

    def __init__(self, lab: Lab, megabytes: int) -> None:
        super().__init__(lab, megabytes)
        self.ping = f"pragma journal_mode = {self.mode}"  # both modes start from the same cached file

    def fill(self) -> None:
        self.shell(self.client, f"""
            pragma journal_mode = off; pragma synchronous = off;
            create table acks(n integer primary key); create table accounts(id integer primary key, balance, filler);
            insert into accounts select value, 0, printf('%.1900c', 'x') from generate_series(1, {self.rows});""", SLOW_S)

    def check_integrity(self) -> None:
        answer = self.sql("pragma journal_mode; pragma integrity_check")
        assert answer.split() == [self.mode, "ok"], answer
        self.check_sum()


class SqliteWal(SqliteJournal):
    name, mode = "sqlite-wal", "wal"
    checkpoint = "pragma wal_checkpoint(restart)"


class Lmdb(Workload):
    """apps/accounts.c is its client."""

    name = image = "lmdb"
    client, commit = "accounts /data", "commit"
    rows_per_mb = 730

    def wait_ready(self) -> None:
        self.host()

    def fill(self) -> None:
        self.shell(Lmdb.client, f"fill {self.rows}", SLOW_S)

    def last(self) -> int:
        return int(self.sql("last"))

    def check(self) -> int:
        found, last = self.sql("check"), self.last()
        assert found == f"{self.rows} {2 * last}", f"{self.name} has the count and sum {found} after {last} commits"
        return last


class MappedLmdb(Lmdb):
    name, client = "lmdb-mapped", f"{Lmdb.client} mapped"


class Download(SqliteWal):
    """A database of 2 MB beside a file of the given size, which gets 1 MB a second in random places."""

    name = "download"
    beside = "pidof busy || busy download /data/download"

    def __init__(self, lab: Lab, megabytes: int, sparse: bool = False) -> None:
        """`sparse`: the file starts with one block of data in each megabyte."""
        super().__init__(lab, 2)
        self.megabytes, self.sparse = megabytes, sparse

    def install(self, host: Host) -> None:
        super().install(host)
        piece = os.urandom(4096 if self.sparse else 10**6)
        with open(host.path(volume_path(host, self.name) / "download"), "wb") as file:
            for number in range(self.megabytes):
                os.pwrite(file.fileno(), piece, number * 10**6)
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


DATABASES: tuple[type[Workload], ...] = (Postgres, MariaDb, SqliteWal, SqliteJournal, Lmdb, MappedLmdb)
WORKLOADS = {kind.name: kind for kind in DATABASES + (Download,)}


def boot(host: Host) -> None:
    host.power_on()
    for other in host.lab.others(host.name):
        if other.init:
            other.run("ip", "neighbour", "flush", "to", host.address)  # a lab host boots with another MAC address
    host.start_agent(timeout=60)
