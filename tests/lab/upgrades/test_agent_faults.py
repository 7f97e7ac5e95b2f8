"""While a primary's host, disk and link are sound, nothing that happens to its agent loses an acknowledged row."""

import contextlib
import itertools
import shutil
import threading
import time

import release
import versions
from bare_host import HOME, download, provide_binary, strip
from cases import case
from copies import rows, wait_standby
from homelab import Homelab, site
from openrc_host import OpenRcHost, openrc
from polling import wait_for

PORTS = {"shop": 8001, "db": 8002, "notes": 8003}
LEASED = ("shop", "db")
ADD = '#!/bin/sh\necho "$QUERY_STRING" >> /data/rows && sync /data/rows && printf "Content-Type: text/plain\\n\\nstored"\n'
CONFIG = "/etc/kith/kith.yaml"
TYPO = "\nvolumes:\n  bandwith_mbit: 200\n"
LAB = {"hosts": 3, "agents": False, "witness": True, "lean": True, "disk_mb": 4000, "seconds": 1200}


class Busy(Homelab):
    """The protected project `shop`, the `majority` service `db` with rounds every 2 min, and the pinned service `notes`.

    The primary has the last release. So had the standby, whose copier has waited for an agent since then.
    """

    def __init__(self, lab):
        super().__init__(lab, agents=False)
        self.openrc = isinstance(self.primary, OpenRcHost)
        self.stored = {name: [] for name in PORTS}
        self.had_release = True
        for host in lab:
            (provide_binary if self.openrc else strip)(host)
            download(host, release.last_binary(), "released")
        self.run(self.primary, f"{HOME}/released install")
        self.run(self.standby, f"{HOME}/released install --join -", self.run(self.primary, "kith invite 2>/dev/null"))
        self.run(self.witness, f"{HOME}/kith install --no-docker --join -", self.run(self.primary, "kith invite 2>/dev/null"))
        self.upgrade(self.standby)

        self.write("shop/data/cgi-bin/add", ADD)
        self.file(self.primary, "shop/data/cgi-bin/add").chmod(0o755)
        self.up("shop", {"app": site(PORTS["shop"])})
        wait_for(lambda: self.run(self.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
        self.protect("--stay")
        for name, labels in (("db", ("failover=majority", "volume-interval=2m")), ("notes", ())):
            self.primary.docker("run", "--rm", "--network=none", "-v", f"{name}:/data", lab.image, "sh", "-c",
                                'mkdir /data/cgi-bin; printf %s "$0" > /data/cgi-bin/add; chmod +x /data/cgi-bin/add', ADD)
            self.primary.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--mount", f"src={name},dst=/data",
                                     "-p", f"mode=host,published={PORTS[name]},target=80",
                                     *(f"--label=io.kith.{label}" for label in ("volume-copies=2", *labels)),
                                     lab.image, "sh", "-c", "trap exit TERM; httpd -f -h /data & wait")

    def upgrade(self, host):
        self.run(host, f"{HOME}/kith install")

    def service(self, host, verb):
        self.run(host, f"rc-service kith {verb}" if self.openrc else f"systemctl {verb} kith")

    def pids(self, host, command):
        found = [line.split() for line in host.run("ps", "-eo", "pid=,args=").splitlines()]
        return [pid for pid, *words in found if words[1:2] == [command] and words[0].endswith("kith")]

    def _add_rows(self, name, ends):
        numbers, hosts = itertools.count(), [self.primary, self.standby]
        while not ends.wait(0.1):
            row = str(next(numbers))
            with contextlib.suppress(Exception):  # no answer is no promise
                if self.get(PORTS[name], f"/cgi-bin/add?{row}", address=hosts[0].address) == "stored":
                    self.stored[name].append((hosts[0], row))
                    continue
            hosts.reverse()

    @contextlib.contextmanager
    def visited(self):
        ends = threading.Event()
        for name in PORTS:
            threading.Thread(target=self._add_rows, args=(name, ends), daemon=True).start()
        try:
            yield
        finally:
            ends.set()

    def wait_rows(self, name, host=None):
        """Until it has stored a few more rows, on that host if one is named. Returns the host."""
        before = len(self.stored[name])
        wait_for(lambda: len(self.stored[name]) > before + 5 and host in (None, self.stored[name][-1][0]), 90,
                 f"{name} stores rows on {host.name if host else 'any host'}", every=0.2)
        return self.stored[name][-1][0]

    def check_rows(self, step, host=None):
        for name in LEASED:
            server = self.wait_rows(name, host)
            promised = {row for _, row in self.stored[name]}
            lost = promised - set(self.get(PORTS[name], "/rows", address=server.address).split())
            assert not lost, f"after {step}, {name} on {server.name} lacks {len(lost)} of {len(promised)} acknowledged rows"

    def settle(self, host):
        """A slow machine can fail over during a restart of the agent."""
        for name, what in (("shop", "--all"), ("db", "db.1")):
            if self.wait_rows(name) is not host:
                wait_for(lambda: self.run(host, f"kith move {what} {host.name}") or True, 120, f"{name} moves back", every=2)
        self.wait_protected(host, "shop")
        wait_standby(host, "db", lag=150, timeout=120)
        for name in LEASED:
            self.wait_rows(name, host)


def break_the_agent_in_every_way(lab):
    home = Busy(lab)
    first, second = home.primary, home.standby
    with home.visited():
        home.settle(first)
        home.upgrade(first)
        home.check_rows("an upgrade")
        # Otherwise each commit would start a round.
        wait_for(lambda: first.kith_docker("service", "update", "-d", "--no-resolve-image", "--label-add=io.kith.volume-sync=false", "db"),
                 60, "every host knows that label", every=1)
        home.settle(first)

        agent, = home.pids(first, "agent")
        first.run("kill", "-KILL", agent)
        wait_for(lambda: home.pids(first, "agent") not in ([], [agent]) and first.kith.answers(), 60, "a new agent answers", every=0.3)
        home.check_rows("a crash")
        home.settle(first)

        # No round of db is due before the takeover.
        wait_for(lambda: any(row["role"] == "standby" and 2000 < row["lag_ms"] < 60_000 for row in rows(first, "db")), 90,
                 "db has had a round lately", every=0.3)
        agent, = home.pids(first, "agent")
        first.run("kill", "-STOP", agent)
        home.check_rows("a hang", second)
        first.run("kill", "-CONT", agent)
        home.settle(second)

        shutil.copy(second.path(CONFIG), good := second.path(f"{HOME}/good.yaml"))
        second.path(CONFIG).write_text(good.read_text() + TYPO)
        home.refused(second, "rc-service kith restart" if home.openrc else "systemctl restart kith")
        home.check_rows("a restart with a broken file", first)
        shutil.copy(good, second.path(CONFIG))
        home.service(second, "restart")
        home.settle(first)

        wait_standby(first, "notes", lag=60, timeout=120)
        home.service(first, "stop")
        stopped = time.monotonic()
        home.check_rows("a stop", second)
        wait_for(lambda: time.monotonic() > stopped + 35, 40, "the agent has been gone for longer than any lease")
        home.wait_rows("notes", first)
        notes, = first.engine.containers("notes")
        first.docker("stop", notes["Id"])

    wait_for(lambda: not first.run("ss", "-Htn", "state", "established", "dport", "=", "7120").strip(), 30,
             "the copier rests after the last round", every=0.3)
    assert home.pids(first, "copier"), "it waits for the containers to start again"
    copied = home.run(second, "kith volume export notes | tar -xO --wildcards '*rows'").split()
    assert not {row for _, row in home.stored["notes"]} - set(copied), "the standby has what was written without an agent"

    home.service(first, "start")
    wait_for(lambda: first.engine.running("notes"), 90, "notes runs again", every=0.3)
    wait_standby(first, "notes", lag=5, timeout=120)
    home.service(first, "stop")
    assert home.pids(first, "copier")
    home.run(first, "kith uninstall --force")
    wait_for(lambda: not home.pids(first, "copier"), 10, "the copier ends with the installation", every=0.3)


@case(systemd=True, needs=(versions.compose, release.last_binary), **LAB)
def no_fault_of_the_agent_loses_a_row_under_systemd(lab):
    break_the_agent_in_every_way(lab)


@case(openrc=("h1", "h2", "h3"), needs=(openrc, versions.compose, release.last_binary), **LAB)
def no_fault_of_the_agent_loses_a_row_under_openrc(lab):
    break_the_agent_in_every_way(lab)
