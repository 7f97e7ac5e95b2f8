"""Clients on the LAN for the real applications in projects/. Each stores entries, and later tells whether they are all there."""

import abc
import base64
import http.client
import json
import socket
import threading
import time
import urllib.parse
import xmlrpc.client
from typing import Any

import dns
import project_images
from lab import Lab
from linux import socket_in
from polling import wait_for

CONNECT_S, READ_S, WRITE_S = 0.25, 10, 90
PASSWORD = "sesame"


class NotServed(Exception):
    """No answer, or not a successful one."""


class Visitor(abc.ABC):
    project: str  # its folder in projects/
    images: tuple[str, ...]
    port: int
    app: str  # the service, and its image, whose tag is VERSION in .env
    database: str  # a service
    configuration: str  # a project file with the text "edition-1"
    configured: str  # the service that reads it

    @classmethod
    def build_images(cls) -> None:
        for name in cls.images:
            project_images.archive(name)

    def __init__(self, lab: Lab, address: str) -> None:
        """`address` may be changed later, as in the LAN's DNS."""
        self.lab, self.address = lab, address
        self.entries: list[str] = []
        lab.on_switch("ip", "link", "set", "br0", "address", "02:00:00:00:00:fa")  # or it would change with the ports
        lab.on_switch("ip", "address", "replace", f"{lab.subnet}.250/24", "dev", "br0")

    @abc.abstractmethod
    def set_up(self) -> None:
        """Waits for the application's first start, and does what its administrator then does."""

    @abc.abstractmethod
    def has_edition(self, edition: str) -> bool:
        """Whether the application runs with this text in place of "edition-1"."""

    @abc.abstractmethod
    def _store(self, entry: str) -> None: ...

    @abc.abstractmethod
    def _missing(self, entries: list[str]) -> list[str]: ...

    def store(self, entry: str) -> None:
        """`entry` consists of small letters, digits and hyphens."""
        self._store(entry)
        self.entries.append(entry)

    def fault(self) -> str:
        """Empty if the application answers with every entry."""
        try:
            missing = self._missing(list(self.entries))
        except NotServed as error:
            return str(error)
        return f"missing {', '.join(missing)}" if missing else ""

    def wait_served(self, timeout: float = 90) -> None:
        def served() -> bool:
            fault = self.fault()
            assert not fault, fault
            return True

        wait_for(served, timeout, f"{self.project} answers at {self.address} with all its data", every=0.3)

    def ask(self, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> str:
        connection = http.client.HTTPConnection(f"{self.project}.lan", self.port)
        with socket_in(self.lab.switch.pid) as connection.sock:
            try:
                connection.sock.settimeout(WRITE_S if body else CONNECT_S)
                connection.sock.connect((self.address, self.port))
                connection.sock.settimeout(WRITE_S if body else READ_S)
                connection.request("POST" if body else "GET", path, body, headers or {})
                with connection.getresponse() as answer:
                    if answer.status >= 300:
                        raise NotServed(f"HTTP {answer.status}")
                    return answer.read().decode(errors="replace")
            except (OSError, http.client.HTTPException) as error:
                raise NotServed(str(error)) from None


class WordPress(Visitor):
    """With MariaDB, Redis and nginx, and its data in bind mounts. An entry is a post and an upload."""

    project, port, app, database = "wordpress", 8080, "wordpress", "db"
    images = ("wordpress", "mariadb-server", "redis", "nginx")
    configuration, configured = "nginx.conf", "nginx"

    def __init__(self, lab: Lab, address: str) -> None:
        super().__init__(lab, address)
        self.uploads: dict[str, str] = {}  # entry: path

    def set_up(self) -> None:
        wait_for(lambda: self.ask("/wp-admin/install.php"), 120, "WordPress offers its installer", every=1)
        form = {"weblog_title": "Blog", "user_name": "admin", "admin_password": PASSWORD, "admin_password2": PASSWORD, "pw_weak": "1",
                "admin_email": "admin@example.org", "blog_public": "0"}
        self.ask("/wp-admin/install.php?step=2", urllib.parse.urlencode(form), {"Content-Type": "application/x-www-form-urlencoded"})

    def has_edition(self, edition: str) -> bool:
        return self.ask("/edition") == edition

    def _call(self, method: str, value: dict[str, Any]) -> Any:
        answer = self.ask("/xmlrpc.php", xmlrpc.client.dumps((1, "admin", PASSWORD, value), method), {"Content-Type": "text/xml"})
        return xmlrpc.client.loads(answer)[0][0]

    def _store(self, entry: str) -> None:
        upload = self._call("wp.uploadFile", {"name": f"{entry}.txt", "type": "text/plain", "bits": entry.encode()})
        self.uploads[entry] = urllib.parse.urlsplit(upload["url"]).path
        self._call("wp.newPost", {"post_title": entry, "post_status": "publish"})

    def _missing(self, entries: list[str]) -> list[str]:
        posts = self.ask("/?rest_route=/wp/v2/posts&_fields=title&per_page=100")
        return [entry for entry in entries if f'"{entry}"' not in posts or self.ask(self.uploads[entry]) != entry]


class PowerDns(Visitor):
    """One service, whose SQLite database is mounted as a single file. An entry is a zone, which is read over UDP."""

    project, port, app, database = "powerdns", 8081, "powerdns", "powerdns"
    images = ("powerdns",)
    configuration, configured = "pdns.conf", "powerdns"
    RECORD = "192.0.2.1"

    def _api(self, path: str, body: str | None = None) -> str:
        return self.ask(f"/api/v1/servers/localhost/{path}", body, {"X-API-Key": PASSWORD, "Content-Type": "application/json"})

    def set_up(self) -> None:
        wait_for(lambda: self._api("zones"), 60, "PowerDNS answers", every=0.5)

    def has_edition(self, edition: str) -> bool:
        return f'"{edition}"' in self._api("config")

    def _store(self, entry: str) -> None:
        record = {"name": f"{entry}.test.", "type": "A", "ttl": 60, "records": [{"content": self.RECORD, "disabled": False}]}
        self._api("zones", json.dumps({"name": f"{entry}.test.", "kind": "Native", "nameservers": [], "rrsets": [record]}))

    def _resolve(self, name: str) -> list[str]:
        with socket_in(self.lab.switch.pid, socket.SOCK_DGRAM) as server:
            try:
                server.settimeout(2)
                server.connect((self.address, 53))
                server.send(dns.question(1, name))
                return list(dns.addresses(server.recv(4096)))
            except OSError as error:
                raise NotServed(f"DNS: {error}") from None

    def _missing(self, entries: list[str]) -> list[str]:
        zones = self._api("zones")
        return [entry for entry in entries if f'"{entry}.test."' not in zones or self._resolve(f"{entry}.test") != [self.RECORD]]


class Miniflux(Visitor):
    """A feed reader with PostgreSQL in a named volume, an env file, a secret and a one-shot migration. An entry is a category."""

    project, port, app, database = "miniflux", 80, "miniflux", "db"
    images = ("miniflux", "postgres-hstore")
    configuration, configured = "config/miniflux.env", "miniflux"

    def _as_admin(self, path: str, body: str | None = None, password: str = PASSWORD) -> str:
        return self.ask(path, body, {"Authorization": "Basic " + base64.b64encode(f"admin:{password}".encode()).decode()})

    def set_up(self) -> None:
        self.wait_served()

    def has_edition(self, edition: str) -> bool:
        return "miniflux_" in self._as_admin("/metrics", password=edition)

    def _store(self, entry: str) -> None:
        self._as_admin("/v1/categories", json.dumps({"title": entry}))

    def _missing(self, entries: list[str]) -> list[str]:
        categories = self._as_admin("/v1/categories")
        return [entry for entry in entries if f'"{entry}"' not in categories]


class Outage:
    """Asks throughout a block, and after it until the visitor is served again."""

    def __init__(self, visitor: Visitor, every: float = 0.1, patience: float = 90) -> None:
        self.visitor, self.every, self.patience = visitor, every, patience
        self.seconds = 0.0  # from each first failed request until the next whole answer
        self.faults: set[str] = set()
        self._last = ""
        self._deadline: float | None = None
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def _watch(self) -> None:
        failing_since = None
        while True:
            asked, deadline = time.monotonic(), self._deadline
            self._last = "the visitor raised an exception"
            self._last = self.visitor.fault()
            if self._last:
                self.faults.add(self._last)
                failing_since = failing_since or asked
            elif failing_since:
                self.seconds += time.monotonic() - failing_since
                failing_since = None
            if deadline and (not self._last or asked > deadline):
                return
            time.sleep(self.every)

    def __enter__(self) -> "Outage":
        self._thread.start()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        self._deadline = time.monotonic() + (0 if failure else self.patience)
        self._thread.join()
        assert failure or not self._last, f"{self.visitor.project} is not back after {self.patience} s: {self._last}"
