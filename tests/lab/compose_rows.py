"""What test_comparison.py observes under Compose and under kith after each event."""

import dataclasses
from collections.abc import Callable

from compose_sides import CLOSED, LAN_CLIENT, OUTSIDER, Side

EVENTS = UP, UPDATE, REBOOT, DOCKER_RESTART, OUTAGE = "up", "an update", "a reboot without a registry", "a Docker restart", "an outage"
Changes = dict[str, str | None]  # a result from that event on; None: the row does not apply
Results = str | Changes


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    observe: Callable[[Side], str]
    compose: Results  # stated, so that a probe which fails on both sides does not pass
    kith: Results | None = None  # only where it differs
    guide: str = ""  # then: the first cell of that difference's row in the Compose guide

    def expected(self, side: str, event: str) -> str | None:
        results = self.kith if side == "kith" and self.kith else self.compose
        if isinstance(results, str):
            return results
        return next((results[past] for past in EVENTS[EVENTS.index(event)::-1] if past in results), None)

    def differs(self) -> bool:
        return any(self.expected("Compose", event) not in (None, self.expected("kith", event)) for event in EVENTS)


def use(side: Side) -> None:
    """What the user and the applications do after `up`."""
    side.sh("home_db", "echo kept > /data/f; echo kept > /uploads/f")
    for service in ("home_cache", "home_slow"):
        side.sh(service, "echo kept > /data/f")
    side.sh("home_app", "echo kept > /etc/f")


def before_event(side: Side) -> None:
    side.noted = {service: side.started(service) for service in ("home_app", "home_slow", "home_cache", "home_db")}
    for host, container in side.containers("blog_stopped"):
        host.docker("stop", container["Id"])


def restarted(side: Side, *services: str) -> str:
    return " ".join(service for service in services if side.started(service) != side.noted[service]) or "none"


def read(service: str, path: str) -> Callable[[Side], str]:
    return lambda side: side.sh(service, f"cat {path} || echo lost")


def yes(condition: object) -> str:
    return "yes" if condition else "no"


WEB: Changes = {UP: "web 1", UPDATE: "web 2"}
VERSION: Changes = {UP: "1", UPDATE: "2"}
CLIENT = "cgi-bin/client"

REACHABLE = (
    Row("the LAN reaches a published port", lambda s: s.from_lan(8080), WEB),
    Row("a published port over IPv6", lambda s: s.over_ipv6(8080), WEB),
    Row("a port on 0.0.0.0 over IPv4", lambda s: s.from_lan(8081), WEB),
    Row("a port that the update adds", lambda s: s.from_lan(8092), {UP: CLOSED, UPDATE: "web 2"}),
    Row("the address of an outside client", lambda s: s.from_lan(8080, CLIENT, OUTSIDER), OUTSIDER),
    Row("the address of a LAN client", lambda s: yes(s.from_lan(8080, CLIENT) == LAN_CLIENT), "yes", "no", "A LAN client's address"),
    Row("the same at the replica's host", lambda s: yes(LAN_CLIENT in s.from_lan(8080, CLIENT)), "yes"),
    Row("the host reaches a loopback port", lambda s: s.from_host("127.0.0.1:5432"), "database"),
    Row("the host reaches a container's address", lambda s: s.from_host(s.addresses("home_app")[0]), "application"),
    Row("a host's program keeps its port", lambda s: s.from_lan(2222), "host"),
    Row("every name of a service", lambda s: s.get("home_app", "web", "WEB", "site.home.test", "home-web-1", "web.home_default"), WEB),
    Row("the same name in another project", lambda s: s.get("blog_web", "web"), "blog"),
    Row("a service reaches itself by name", lambda s: s.get("home_web", "web"), WEB),
    Row("a service listens on its own name", lambda s: s.get("home_app", "broker:9092"), "broker"),
    Row("a service's name answers pings", lambda s: s.ping("home_app", "db"), "answers"),
    Row("an unused port refuses at once", lambda s: yes("refused" in s.sh("home_app", "timeout 2 nc db 1 2>&1")), "yes"),
    Row("a peer reaches the address of `hostname -i`", lambda s: s.get("home_db", *s.sh("home_app", "hostname -i").split()), "application"),
    Row("the addresses of a host name, with a published port", lambda s: s.sh("home_db", "grep -c database /etc/hosts"), "1",
        "2", "`hostname -i` with `ports`"),
    Row("a peer is seen with its own address", lambda s: yes(s.get("home_app", f"web/{CLIENT}") in s.addresses("home_app")), "yes"),
    Row("a name resolves to the containers", lambda s: yes(set(s.resolve("home_app", "cache")) == set(s.addresses("home_cache"))), "yes",
        "no", "A service's name"),
    Row("a broadcast reaches a peer", lambda s: s.ping("home_app", "255.255.255.255"), "answers"),
    Row("a packet larger than the MTU", lambda s: s.ping("home_app", "-s 4000 home-db-1"), "answers"),
    Row("a container reaches its own published port", lambda s: s.get("home_web", *(f"{h.address}:8080" for h in s.hosts)), WEB),
    Row("a peer reaches a published port", lambda s: s.get("home_app", *(f"{h.address}:8080" for h in s.hosts)), WEB),
    Row("another project reaches a published port", lambda s: s.get("blog_web", *(f"{h.address}:8080" for h in s.hosts)), WEB),
    Row("host-gateway leads to a host's program", lambda s: s.get("home_app", "host.docker.internal:9000"), "host"),
    Row("host-gateway leads to a published port", lambda s: s.get("home_app", "host.docker.internal:8180"), "blog"),
    Row("a container reaches the LAN", lambda s: s.ping("home_app", LAN_CLIENT), "answers"),
    Row("so does one that is also on an internal network", lambda s: s.ping("home_web", LAN_CLIENT), "answers"),
    Row("a port of an internal service", lambda s: s.from_lan(8082), CLOSED, "safe", "`ports` with only `internal` networks"),
    Row("peers on an internal network", lambda s: s.get("home_web", "vault"), "safe"),
    # After a boot, Docker may try to start a sidecar before its service, and then leaves it stopped.
    Row("a sidecar shares its service's loopback", lambda s: s.get("home_sidecar", "127.0.0.1"), WEB | {REBOOT: None}, WEB),
    Row("a sidecar resolves names", lambda s: s.get("home_sidecar", "db"), {UP: "database", REBOOT: None}, "database"),
    Row("a pooled connection recovers", lambda s: s.sh("home_app", ": > /tmp/answers; sleep 2; tail -n 1 /tmp/answers"), VERSION),
)

RUNNING = (
    Row("a private image with `pull_policy: always` and a rare health check", lambda s: s.from_lan(8180), "blog"),
    Row("a start that outlasts the health check", lambda s: s.get("home_app", "slow"), "recovered"),
    Row("a health check that never passes", lambda s: s.from_lan(8380), "sick"),
    Row("an update to a missing image", lambda s: s.from_lan(8280), "typo1"),
    Row("the number of replicas", lambda s: s.count("home_cache") + " and " + s.count("home_slow"), "2 and 1"),
    Row("a service that moves to a small subnet", lambda s: s.get("blog_guest", "guest"), "visitor"),
    Row("a service waits for its migration", read("home_report", "/tmp/schema"), VERSION),
    Row("a service without `restart`", lambda s: s.count("blog_plain"), {UP: "1", REBOOT: "0"}, "1", "No `restart`"),
    Row("a stopped container", lambda s: s.count("blog_stopped"), {UP: "1", REBOOT: "0"}, "1", "`docker stop`"),
)

PRIVATE = (
    Row("a port on 0.0.0.0 over IPv6", lambda s: s.over_ipv6(8081), CLOSED),
    Row("a loopback port from the LAN", lambda s: s.from_lan(5432), CLOSED),
    Row("a loopback port through host-gateway", lambda s: s.get("home_web", "host.docker.internal:5432"), CLOSED),
    Row("a port that the update removes", lambda s: s.from_lan(8091), {UP: "web 1", UPDATE: CLOSED}),
    Row("a loopback port from another project", lambda s: s.get("blog_web", *(f"{one}:5432" for one in s.addresses("home_db"))), CLOSED),
    Row("an unpublished port from another project", lambda s: s.get("blog_web", *s.addresses("home_db")), CLOSED),
    Row("a service's address from another project", lambda s: s.get("blog_web", *s.resolve("home_app", "db")), CLOSED),
    Row("a name of another project", lambda s: yes(s.resolve("blog_web", "home-db-1")), "no"),
    Row("a LAN device with a route to a container", lambda s: s.routed(s.addresses("home_db") + s.resolve("home_app", "db"), 80), CLOSED),
    Row("another network of the same project", lambda s: s.get("home_app", "vault", *s.addresses("home_vault")), CLOSED),
    Row("a network that the update leaves", lambda s: s.get("blog_plain", "guest"), {UP: "visitor", UPDATE: CLOSED, REBOOT: None}),
    Row("the LAN from an internal network", lambda s: s.ping("home_vault", LAN_CLIENT), CLOSED),
    Row("a published port from an internal network", lambda s: s.get("home_vault", *(f"{h.address}:8180" for h in s.hosts)), CLOSED),
)

KEPT = (
    Row("a named volume", read("home_db", "/data/f"), "kept"),
    Row("a volume that another service reads", read("home_report", "/data/f"), "kept"),
    Row("a folder of the project", lambda s: str(s.host.run("cat", f"{s.folder}/uploads/f")).strip(), "kept"),
    Row("an anonymous volume", read("home_slow", "/data/f"), "kept"),
    Row("the anonymous volumes of two replicas", read("home_cache", "/data/f"), "kept"),
    Row("a file outside any volume", read("home_app", "/etc/f"), "kept", {UP: "kept", REBOOT: "lost"}, "Files outside volumes"),
    Row("a one-shot service runs once per change", read("home_db", "/data/migrations"), {UP: "1", UPDATE: "1 2"}),
    Row("a stop uses the stop signal", read("home_db", "/data/last-stop"), {UPDATE: "clean", REBOOT: "unclean", DOCKER_RESTART: "clean"}),
    Row("an update restarts no unchanged service", lambda s: restarted(s, "home_app", "home_slow"), {UPDATE: "none", REBOOT: None}),
    Row("an outage restarts nothing", lambda s: restarted(s, *s.noted), {OUTAGE: "none"}),
)

# The test waits for the first kind. The second must then hold at the first attempt.
AWAITED, IMMEDIATE = REACHABLE + RUNNING, PRIVATE + KEPT
