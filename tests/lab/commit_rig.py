"""Projects that commit, on a host that is protected in place, and the judgement of what a failover has lost of their commits.

    rig = Rig(lab, ["postgres", "wal"])       # one project for each store of teller.c
    rig.protect()
    verdicts = rig.fail_over(seconds=1.5)
"""

import contextlib
import dataclasses
import json
import os
import select
import signal
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import images
import tellers
import versions
from copies import copier_pid
from homelab import Homelab
from host import Host
from lab import Lab
from polling import wait_for
from systemd_host import SystemdHost
from tellers import DATABASES, PORTS, Client, Json, Request, Teller, first_key

NEEDS = (versions.compose, tellers.program, lambda: images.archive("postgres"))
LAB: Json = {"witness": True, "disk_mb": 2500, "disks_in_memory": True}  # what Lab takes
STORES = tuple(PORTS)
OVER_IPV6 = ("redis", "wal")  # the first has a bridge with IPv6, and the second the host's network
SYNCHRONOUS_WITHIN_S, LONGEST_PAUSE_S = 90, 300  # the pause follows several fallbacks


def ipv6_address(host: Host) -> str:
    return f"fd77::{host.address.rpartition('.')[2]}"


def add_ipv6(host: Host) -> None:
    host.run("ip", "address", "add", f"{ipv6_address(host)}/64", "dev", host.traits.card, "nodad")


def outer_pid(host: Host, pid: int) -> int:
    """What this machine calls a process of that host."""
    namespace, depth = os.readlink(host.path(f"/proc/{pid}/ns/pid")), len(_pids(host.init.pid)) - 1
    for candidate in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):
            if os.readlink(f"/proc/{candidate}/ns/pid") == namespace and _pids(candidate)[depth] == pid:
                return candidate
    raise ProcessLookupError(f"{host.name} has no process {pid}")


def _pids(pid: int) -> list[int]:
    line = next(line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("NSpid:"))
    return [int(word) for word in line.split()[1:]]


def copier_of(host: Host) -> int:
    return outer_pid(host, int(host.unit_property("MainPID", "kith-copier"))) if isinstance(host, SystemdHost) else copier_pid(host)


@contextlib.contextmanager
def hung(pid: int) -> Iterator[None]:
    handle = os.pidfd_open(pid)
    try:
        signal.pidfd_send_signal(handle, signal.SIGSTOP)
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):  # kith may have replaced it
            signal.pidfd_send_signal(handle, signal.SIGCONT)
        os.close(handle)


def holding_rules(host: Host) -> list[str]:
    """kith's tables for replies, and the queues, in the network namespaces of the host and its containers."""
    pids = [1, *(host.engine.get(f"/containers/{one['Id']}/json")["State"]["Pid"] for one in host.engine.get("/containers/json"))]
    script = "nft list tables | grep kith-commits; sed 's/^/queue /' /proc/net/netfilter/nfnetlink_queue; nft list ruleset >/dev/null"
    return [line for pid in pids for line in host.run("nsenter", f"--net=/proc/{pid}/ns/net", "sh", "-c", script).splitlines()]


def start_project(home: Homelab, store: str) -> None:
    services, top = tellers.services(store), dict[str, Any](volumes={"files": {}, "rows": {}})
    if store == "wal":
        del services["app"]["ports"]
        services["app"]["network_mode"] = "host"
    elif store in OVER_IPV6:
        top["networks"] = {"default": {"enable_ipv6": True, "ipam": {"config": [{"subnet": "fd78::/64"}]}}}
    if store in DATABASES:
        home.primary.add_image(store)
    home.up(store, services, **top)


@dataclasses.dataclass(frozen=True)
class Verdict:
    """Of one kind of request to one project, in one failover."""

    project: str
    verb: str
    acknowledged: int
    lost: list[Request]
    outage: Json  # of `kith history`

    @property
    def claimed(self) -> bool:
        return bool(self.outage["loss"] == "none" or self.outage.get("no_commit"))

    @property
    def wrong(self) -> bool:
        return self.claimed and bool(self.lost)

    def __str__(self) -> str:
        claim = "no commit" if self.outage.get("no_commit") else self.outage["loss"]
        return f"{self.project} {self.verb}: lost {len(self.lost)} of {self.acknowledged} ({claim})"


class Load:
    """One client for each target of each project. None connects a second time, so an heir gets no request."""

    def __init__(self, targets: dict[str, list[Teller]], rest: float) -> None:
        kinds = [(name, "put") for name in targets] + [(name, "upload") for name in targets if name == "postgres"]
        self.clients = {(name, verb): [Client(teller, verb, rest) for teller in targets[name]] for name, verb in kinds}

    def __enter__(self) -> "Load":
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> dict[tuple[str, str], list[Request]]:
        return {kind: [one for client in clients for one in client.stop()] for kind, clients in self.clients.items()}

    def wait_answers(self, timeout: float = 30) -> None:
        """Until each client has had an answer to a request from after this call."""
        begun = time.monotonic()
        for kind, clients in self.clients.items():
            for client in clients:
                def answered(client: Client = client) -> bool:
                    last = client.requests()[-1]
                    assert last.outcome == "done" and last.sent > begun, last
                    return True

                wait_for(answered, timeout, f"a client of {kind} is answered")


def outages(viewer: Host) -> list[Json]:
    """Those that are over, the newest incident's first."""
    return [outage for incident in json.loads(viewer.cli("history", "--format", "json")) for outage in incident["outages"]
            if outage["down_ms"] is not None]


def judge(load: Load, heirs: dict[str, Teller], claims: dict[str, Json]) -> list[Verdict]:
    verdicts = []
    for (name, verb), requests in load.stop().items():
        stored, done = heirs[name].stored(verb), [one for one in requests if one.outcome == "done"]
        verdicts.append(Verdict(name, verb, len(done), [one for one in done if one.key not in stored], claims[name]))
    return verdicts


def lose_nothing(rig: "Rig", attempts: int = 3) -> None:
    """A stall of this machine can make a project asynchronous at any time, so one failover may end without a claim."""
    claimed: set[str] = set()
    for attempt in range(attempts):
        if attempt:
            rig.repair()
        rig.wait_synchronous()
        verdicts = rig.fail_over(1.5)
        print(report := "; ".join(map(str, verdicts)))
        assert not any(one.wrong for one in verdicts), report
        claimed |= {one.project for one in verdicts if one.outage.get("no_commit")}
        if claimed == {one.project for one in verdicts}:
            return
    raise AssertionError(f"in {attempts} failovers, the history said `no commit` only of {sorted(claimed)}. The last: {report}")


class Rig(Homelab):
    """`primary` and `standby` change places in a failover."""

    def __init__(self, lab: Lab, stores: Sequence[str], agents: bool = True) -> None:
        super().__init__(lab, agents)
        self.stores = stores
        lab.on_switch("ip", "address", "add", "fd77::250/64", "dev", "br0", "nodad")
        lab.each(add_ipv6)
        self.primary.import_image(tellers.image(), tellers.IMAGE)
        self.start_projects()
        self.wait_serving()

    def start_projects(self) -> None:
        for store in self.stores:
            start_project(self, store)

    def teller(self, store: str) -> Teller:
        return Teller(self.lab.switch.pid, ipv6_address(self.primary) if store in OVER_IPV6 else self.primary.address, PORTS[store])

    def tellers(self) -> dict[str, Teller]:
        return {store: self.teller(store) for store in self.stores}

    def load(self, rest: float = 0.05) -> Load:
        return Load({store: [teller, teller] for store, teller in self.tellers().items()}, rest)

    def wait_serving(self) -> None:
        for store, teller in self.tellers().items():
            wait_for(teller.serves, 180, f"{store} serves on {self.primary.name}", every=0.5)

    def protect(self, options: str = "") -> str:
        said = self.run(self.primary, f"kith protect --all --yes --stay {options}")
        self.wait_protected(self.primary, *self.stores, timeout=300)
        self.sync_disks()
        return said

    def sync_disks(self) -> None:
        """Docker does not sync the layers of an image, nor initdb here its files."""
        self.lab.each(lambda host: [drive.sync() for drive in host.drives])

    def sync_states(self) -> dict[str, Json]:
        """What the primary says of each project. It is empty while it says nothing."""
        return {name: one.get("sync") or {} for name, one in self.projects(self.primary).items() if name in self.stores}

    def wait_synchronous(self, stores: Iterable[str] = (), since: float = 0, timeout: float = SYNCHRONOUS_WITHIN_S) -> None:
        """`since`: as time.time(); they must have become so later."""
        def synchronous() -> bool:
            states = self.sync_states()
            others = {store: states[store] for store in stores or self.stores
                      if not states[store].get("synchronous") or states[store]["since_ms"] < 1000 * since}
            assert not others, others
            return True

        try:
            wait_for(synchronous, timeout, "the projects are synchronous", every=0.5)
        except AssertionError:
            if not any(state.get("fallbacks") for state in self.sync_states().values()):
                raise
            wait_for(synchronous, LONGEST_PAUSE_S, "the projects are synchronous after their fallbacks", every=0.5)

    def wait_asynchronous(self, store: str, *causes: str, timeout: float = 30) -> Json:
        def state() -> Json:
            found = self.sync_states()[store]
            assert found["synchronous"] is False and (not causes or found["cause"] in causes), found
            return found

        return dict(wait_for(state, timeout, f"{store} is asynchronous", every=0.2))

    def while_synchronous(self, store: str, check: Callable[[], bool], attempts: int = 3) -> bool:
        """The result of the first check during which the project has stayed synchronous."""
        for _ in range(attempts):
            self.wait_synchronous([store])
            before, result = self.sync_states()[store], check()
            time.sleep(1)  # for the primary to publish a fallback
            if (after := self.sync_states()[store]).get("synchronous") and after["since_ms"] == before["since_ms"]:
                return result
        raise AssertionError(f"{store} has not stayed synchronous in {attempts} checks: {after}")

    def reply_waits(self, teller: Teller) -> bool:
        """Whether the answer to a commit waits for a standby that stands still, for less time than causes a fallback."""
        with teller.connect(10) as peer, peer.makefile() as answers:
            peer.sendall(b"read\n")
            assert answers.readline() == "ok\n"
            with hung(copier_of(self.standby)):
                peer.sendall(f"put {first_key()}\n".encode())
                waits = not select.select([peer], [], [], 0.1)[0]
            assert answers.readline() == "ok\n"
        return waits

    def require_covered(self, store: str, teller: Teller | None = None) -> None:
        assert self.while_synchronous(store, lambda: self.reply_waits(teller or self.teller(store))), \
            f"{store} is called synchronous, but has answered a commit that the standby cannot have"

    def require_free_inside(self, store: str) -> None:
        """A job commits while the standby stands still. Had one of its packets waited, the project would fall back."""
        def job_runs() -> bool:
            with self.teller(store).connect(10) as peer, peer.makefile() as answers:
                peer.sendall(f"batch {first_key()} 1500\n".encode())
                with hung(copier_of(self.standby)):
                    time.sleep(0.6)
                return int(answers.readline().split()[0]) > 1

        assert self.while_synchronous(store, job_runs)

    def choose_sync(self, wanted: bool) -> None:
        self.run(self.primary, f"kith protect --all --yes {'--auto-sync' if wanted else '--no-sync'}")
        if wanted:
            self.wait_synchronous()
        for store in () if wanted else self.stores:
            self.wait_asynchronous(store, "off")

    def name_in_history(self, store: str) -> str:
        return store

    def isolate(self, host: Host) -> None:
        """From both other voters, but not from the clients."""
        self.lab.cut_between([host.name], [other.name for other in self.lab.others(host.name)])

    def fail_over(self, seconds: float, fault: Callable[[Host], None] | None = None, rest: float = 0.05) -> list[Verdict]:
        """After that many seconds of load, the primary has the fault. The default is a power cut."""
        viewer = self.witness
        assert viewer
        before = outages(viewer)

        def claims() -> dict[str, Json]:
            now = outages(viewer)
            found = {one["name"]: one for one in now[:len(now) - len(before)] if one["ran_on"] == self.primary.name}
            return {store: found[self.name_in_history(store)] for store in self.stores}

        with self.load(rest) as load:
            load.wait_answers()
            time.sleep(seconds)
            (fault or Host.power_off)(self.primary)
            self.primary, self.standby = self.standby, self.primary
            self.wait_serving()
            return judge(load, self.tellers(), wait_for(claims, 120, "the history has the failover", every=1))

    def repair(self) -> None:
        """After `fail_over`. The old primary becomes the standby."""
        self.lab.heal_all()
        if not self.standby.init:
            self.boot(self.standby)
            add_ipv6(self.standby)
            self.lab.on_switch("ip", "-6", "neighbour", "flush", "dev", "br0")
        self.wait_protected(self.primary, *self.stores, timeout=300)
