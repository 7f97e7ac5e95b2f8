"""PostgreSQL, MariaDB and SQLite as the service `db`, with a client that notes when each commit was acknowledged."""

import contextlib
import functools
import subprocess
import threading
import time
from collections.abc import Iterator

import images
from copies import unfenced
from host import Host
from lab import Lab, wait_for

IMAGES = (functools.partial(images.archive, "postgres"),)


class Client:
    """Each commit adds the next number to the table `acks`."""

    image = ""
    folder = "/data"
    options: tuple[str, ...] = ()
    client = ""  # a shell command that reads SQL
    commit = ""  # SQL that prints the number once it is committed
    beside = "true"  # more load

    def __init__(self) -> None:
        self.acks: list[tuple[float, int]] = []  # time.monotonic(), number

    def place(self) -> tuple[Host, str]:
        """The database's host and container. Raises ValueError unless exactly one runs."""
        raise NotImplementedError

    def host(self) -> Host:
        host: Host = wait_for(self.place, 60, "db runs on one host")[0]
        return host

    def shell(self, command: str, text: str = "", timeout: float = 120) -> str:
        host, container = self.place()
        return str(host.docker_exec("-i", container, "sh", "-c", command, text=text, timeout=timeout)).strip()

    def sql(self, text: str) -> str:
        return self.shell(self.client, text + ";")

    def _write(self, stop: threading.Event, pause: float) -> None:
        while not stop.is_set():
            try:
                host, container = self.place()
            except (OSError, ValueError):
                stop.wait(0.05)
                continue
            script = f"({self.beside}) >/dev/null 2>&1 & exec {self.client}"
            with subprocess.Popen(["docker", "-H", f"unix://{host.docker_socket}", "exec", "-i", container, "sh", "-c", script],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0,
                                  env=host.client_env()) as client, contextlib.suppress(BrokenPipeError):
                assert client.stdin and client.stdout
                while not stop.wait(pause):
                    client.stdin.write(f"{self.commit}\n".encode())
                    answer = client.stdout.readline().strip()
                    if not answer.isdigit():
                        break
                    self.acks.append((time.monotonic(), int(answer)))
                client.kill()

    @contextlib.contextmanager
    def load(self, pause: float = 0.005) -> Iterator[None]:
        """Commits wherever the database runs."""
        stop = threading.Event()
        writer = threading.Thread(target=self._write, args=(stop, pause), daemon=True)
        writer.start()
        try:
            self.wait_commits()
            yield
        finally:
            stop.set()
            writer.join(30)

    def wait_commits(self, count: int = 20, timeout: float = 60) -> None:
        before = len(self.acks)
        wait_for(lambda: len(self.acks) >= before + count, timeout, "the database takes commits")

    def acknowledged(self, before: float) -> int:
        """The number of the last commit before that time.monotonic()."""
        return next((number for at, number in reversed(self.acks) if at < before), 0)

    def check(self) -> int:
        """Fails unless the database is sound; the number of its last commit."""
        def numbers() -> list[str]:
            return self.sql("select count(*) || ' ' || coalesce(max(n), 0) from acks").split()

        count, last = wait_for(numbers, 90, "the database has recovered", every=0.2)
        assert count == last, f"commits are missing in the middle: {count} of {last}"
        self.check_integrity()
        return int(last)

    def check_integrity(self) -> None:
        raise NotImplementedError


class Database(Client):
    """The service `db`. Its commits move money between accounts."""

    def __init__(self, lab: Lab, *labels: str, hosts: list[Host] | None = None) -> None:
        super().__init__()
        self.lab = lab
        self.hosts = hosts or list(lab)
        self.tag = lab.each(lambda host: host.add_image(self.image), self.hosts)[0]
        self.create(*labels)
        wait_for(lambda: self.sql("select 1") == "1", 90, "the database answers", every=0.2)

    def create(self, *labels: str) -> None:
        self.hosts[0].kith_docker("service", "create", "-d", "--name", "db", "--no-resolve-image", *self.options,
                                  "--mount", f"source=db,target={self.folder}", *(f"--label=io.kith.{one}" for one in labels), self.tag)

    def place(self) -> tuple[Host, str]:
        (host, container), = [(host, one) for host in self.hosts if host.dockerd for one in unfenced(host, "db")]
        return host, container


class Postgres(Database):
    image = "postgres"
    folder = "/var/lib/postgresql/data"
    options = ("--env", "POSTGRES_PASSWORD=lab", "--env", "PGDATABASE=postgres")
    client = "psql -U postgres -qAt -v ON_ERROR_STOP=1"
    commit = "insert into acks select coalesce(max(n), 0) + 1 from acks returning n;"
    beside = "pidof pgbench || pgbench -U postgres -n -c 2 -R 200 -T 3600"

    def __init__(self, lab: Lab, *labels: str, hosts: list[Host] | None = None, scale: int = 1) -> None:
        super().__init__(lab, *labels, hosts=hosts)
        self.shell(f"pgbench -U postgres -i -q -s {scale}", timeout=600)
        self.sql("create extension amcheck; create table acks(n bigint primary key); checkpoint")

    def check_integrity(self) -> None:
        sums = [f"(select coalesce(sum({column}), 0) from pgbench_{table})" for table, column in
                (("accounts", "abalance"), ("tellers", "tbalance"), ("branches", "bbalance"), ("history", "delta"))]
        ours = "relnamespace = 'public'::regnamespace"
        answer = self.sql(f"select {', '.join(sums)};"
                          f"select count(bt_index_check(oid, true)) from pg_class where relkind = 'i' and {ours};"
                          f"select count(*) from pg_class c, verify_heapam(c.oid) where relkind = 'r' and {ours}")
        balances, indexes, faults = answer.splitlines()
        assert len(set(balances.split("|"))) == 1 and indexes == "4" and faults == "0", answer


class MariaDb(Database):
    """Its tables outgrow its cache, so it keeps writing pages, asynchronously and past the page cache."""

    image = "mariadb"
    client = "mariadb --no-defaults -S /tmp/mysql.sock -NBn --init-command='set sql_mode = PIPES_AS_CONCAT' lab"
    commit = ("begin; insert into acks select coalesce(max(n), 0) + 1 from acks;"
              + "".join(f"set @id = floor(rand() * 15000) + 1; update accounts set balance = balance + {amount} where id = @id;"
                        for amount in (7, -7)) + "commit; select max(n) from acks;")

    def __init__(self, lab: Lab, *labels: str) -> None:
        super().__init__(lab, *labels)
        self.sql("create table acks(n bigint primary key);"
                 "create table accounts(id int primary key, balance int, filler text, key(balance));"
                 "insert into accounts select seq, 0, repeat('x', 1000) from seq_1_to_15000")

    def check_integrity(self) -> None:
        answer = self.sql("check table acks, accounts extended; select sum(balance) from accounts")
        assert [line.split()[-1] for line in answer.splitlines()] == ["OK", "OK", "0"], answer


class Sqlite(Database):
    image = "sqlite"
    client = "sqlite3 -bail -cmd '.timeout 10000' /data/db"

    def __init__(self, lab: Lab, *labels: str, hosts: list[Host] | None = None, megabytes: int = 20) -> None:
        super().__init__(lab, *labels, hosts=hosts)
        rows = megabytes * 1000
        self.commit = ("begin immediate; insert into acks select coalesce(max(n), 0) + 1 from acks;"
                       + "".join(f"update accounts set balance = balance + {amount} where id = (select abs(random()) % {rows} + 1);"
                                 for amount in (7, -7)) + "commit; select max(n) from acks;")
        self.shell(self.client, "pragma journal_mode = wal; create table acks(n integer primary key);"
                   "create table accounts(id integer primary key, balance, filler);"
                   f"insert into accounts select value, 0, randomblob(1000) from generate_series(1, {rows});", timeout=600)

    def check_integrity(self) -> None:
        answer = self.sql("pragma journal_mode; pragma integrity_check; select sum(balance) from accounts")
        assert answer.split() == ["wal", "ok", "0"], answer
