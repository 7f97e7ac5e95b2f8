"""Single replicas that write to storage which every host reaches."""

import itertools
import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import outside
import release
import suggestions
import versions
from cases import case, create
from downloads import cached, unpack_debian
from home_projects import HOME
from homelab import Homelab, site
from host import Host
from lab import Lab, wait_for
from lan import deploy
from service_data import waits
from snapshot_commands import NEVER, snapshot

BINDFS = ("bindfs", "libfuse2")
WRITER = "trap exit TERM; while :; do echo $ON >> /data/rows; sleep 0.1; done"
SLOW_S = 14  # more than a lease leaves for a stop
SLOW = f"echo start >> /data/log; trap 'sleep {SLOW_S}; echo saved >> /data/log; exit' TERM; sleep 1d & wait"
SERVICES = ("folder", "volume")


def bindfs() -> Path:
    return cached("bindfs", BINDFS, lambda folder: unpack_debian("bookworm", BINDFS, folder))


class Shares:
    """A volume plugin, and a FUSE mount that has the type of GlusterFS. A service of each name logs its host there."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.store, self.mount = lab, Path(lab.dir, "store"), Path(lab.dir, "gluster")
        for folder in (self.store / "folder", self.mount):
            folder.mkdir(parents=True)
        lab.each(self.connect)

    def connect(self, host: Host) -> None:
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        host.spawn(sys.executable, str(Path(__file__).parents[1] / "volume_plugin.py"), "nas", str(self.store), **quiet)
        host.spawn(str(bindfs() / "usr/bin/bindfs"), "-f", "-o", "subtype=glusterfs", str(self.store), str(self.mount),
                   env=os.environ | {"LD_LIBRARY_PATH": str(next(bindfs().rglob("libfuse.so.2")).parent)}, **quiet)
        wait_for(lambda: host.path("/run/docker/plugins/nas.sock").exists() and "fuse.glusterfs" in host.run("cat", "/proc/mounts"),
                 60, f"{host.name} has the shares", every=0.3)

    def start_on(self, home: Host) -> None:
        def others(availability: str) -> None:
            for host in self.lab.others(home.name):
                home.kith_docker("node", "update", "--availability", availability, host.name)

        others("pause")
        for name, mount in (("folder", f"type=bind,source={self.mount}/folder"), ("volume", "source=volume,volume-driver=nas")):
            create(home, name, 1, "sh", "-c", WRITER,
                   options=("--no-resolve-image", "--env", "ON={{.Node.Hostname}}", "--mount", f"{mount},target=/data"))
        wait_for(lambda: all(self.writers(name) == [home.name] for name in SERVICES), 60, "both services write", every=0.3)
        others("active")

    def writers(self, service: str) -> list[str]:
        """The hosts that have written, in turn."""
        rows = self.store / service / "rows"
        return [host for host, _ in itertools.groupby(rows.read_text().split() if rows.exists() else [])]


def await_leases(host: Host) -> None:
    wait_for(lambda: all("it has a lease" in host.cli("explain", f"{name}.1") for name in SERVICES), 90, "both have leases", every=0.5)


@case(hosts=3, agents=False, needs=(bindfs,), seconds=240)
def a_single_replica_fails_over_under_a_lease(lab: Lab) -> None:
    shares, home = Shares(lab), lab["h1"]
    lab.start_agents(timeout=90)
    shares.start_on(home)
    await_leases(lab["h2"])
    home.kill_agent()
    wait_for(lambda: all(len(shares.writers(name)) > 1 for name in SERVICES), 90, "other hosts write", every=0.5)
    assert not home.engine.containers()
    assert [len(shares.writers(name)) for name in SERVICES] == [2, 2]


@case(hosts=2, agents=False, needs=(bindfs,), seconds=240)
def it_has_one_writer_in_a_move_from_the_server_and_no_replica_takes_a_bare_mount_point(lab: Lab) -> None:
    shares, (server, client) = Shares(lab), lab
    server.run("umount", "--lazy", str(shares.mount))
    server.run("mount", "--bind", str(shares.store), str(shares.mount))
    (shares.store / "folder/rows").write_text("")
    lab.start_agents(timeout=90)
    options = ("--no-resolve-image", "--env", "ON={{.Node.Hostname}}", "--mount", f"type=bind,source={shares.mount}/folder,target=/data")
    server.kith_docker("node", "update", "--availability", "pause", client.name)
    deaf = WRITER.replace("trap exit TERM", "trap '' TERM")
    create(server, "folder", 1, "sh", "-c", deaf, options=(*options, "--stop-grace-period", "4s"))
    wait_for(lambda: shares.writers("folder") == [server.name], 60, "it writes on the server", every=0.3)
    server.kith_docker("node", "update", "--availability", "active", client.name)
    server.cli("move", "folder.1", client.name, timeout=90)
    wait_for(lambda: client.name in shares.writers("folder") and not server.engine.running("folder"), 60, "it has moved", every=0.3)
    assert shares.writers("folder") == [server.name, client.name]

    server.kith_docker("service", "rm", "folder")
    create(client, "pair", 2, "sh", "-c", WRITER, options=(*options, "--constraint", f"node.hostname=={client.name}"))
    client.kith_docker("service", "create", "-d", "--name", "each", "--mode", "global", *options, lab.image, "sh", "-c", WRITER)
    wait_for(lambda: client.engine.running("pair") == 2 and client.engine.running("each"), 60, "all tasks run", every=0.3)
    client.run("umount", "--lazy", str(shares.mount))
    (shares.mount / "folder").mkdir()
    leftover = shares.mount / "folder/rows"
    leftover.write_text("old\n")
    client.docker("kill", *client.docker("ps", "--quiet", "--filter", "name=pair", "--filter", "name=each").split())
    wait_for(lambda: "does not have the share" in client.cli("explain", "pair.1"), 60, "it waits", every=0.5)
    wait_for(lambda: "keep the service off" in client.cli("status", check=False).stdout, 60, "the global task waits", every=0.5)
    suggestions.follow(client, client.cli("status", check=False).stdout, "--constraint-add")
    wait_for(lambda: "keep the service off" not in client.cli("status", check=False).stdout, 60, "nothing waits there", every=0.5)
    assert not client.engine.running("pair") and not client.engine.running("each") and leftover.read_text() == "old\n"


def losses(host: Host) -> list[dict[str, str]]:
    """Of each entry of the history, for the outages that are over."""
    return [{one["name"]: one["loss"] for one in entry["outages"] if one["down_ms"] is not None}
            for entry in json.loads(host.cli("history", "--format", "json"))]


@case(hosts=3, agents=False, needs=(bindfs,), seconds=400, patient=True)
def it_gets_its_grace_period_when_its_agent_is_stopped_and_when_the_voters_stop(lab: Lab) -> None:
    log = Shares(lab).store / "db/log"
    lab.start_agents(timeout=90)
    create(lab["h1"], "db", 1, "sh", "-c", SLOW,
           options=("--no-resolve-image", "--stop-grace-period", "60s", "--mount", "source=db,volume-driver=nas,target=/data"))

    def holder() -> Host:
        host = wait_for(lambda: next((one for one in lab if one.engine.running("db")), None), 90, "it runs", every=0.5)
        wait_for(lambda: "it has a lease" in host.cli("explain", "db.1"), 90, "it has a lease", every=0.5)
        wait_for(lambda: log.read_text().endswith("start\n"), 30, "it has started")
        return host

    first = holder()
    first.kith.call("POST", "/kith/v1/leave?shutdown=1&agent_only=1", timeout=90)
    second = holder()
    assert second is not first and log.read_text().split() == ["start", "saved", "start"]

    last_voter, = (host for host in lab if host not in (first, second))
    last_voter.kith.call("POST", "/kith/v1/leave?shutdown=1&agent_only=1", timeout=90)
    wait_for(lambda: not second.engine.running("db"), 60, "it has ended with the last voter's agent", every=0.5)
    assert log.read_text().split() == ["start", "saved"] * 2

    last_voter.agent.wait(timeout=30)
    last_voter.start_agent(timeout=60)
    third = holder()
    other, = {second, last_voter} - {third}
    other.cli("leave", "--shutdown", timeout=120)
    other.power_off()
    wait_for(lambda: not third.engine.running("db"), 60, "it has ended with the last voter", every=0.5)
    assert log.read_text().split() == ["start", "saved"] * 3


@case(**HOME | {"needs": (bindfs, versions.compose), "patient": True})
def a_protected_host_with_a_share_gives_the_grace_period_when_it_shuts_down_last(lab: Lab) -> None:
    shares, home = Shares(lab), Homelab(lab)
    nas = home.primary
    slow = SLOW.replace(str(SLOW_S), "25")  # beyond the longest lease
    home.up("game", {"app": site(8001) | {"command": ["sh", "-c", slow], "stop_grace_period": "5m"}})
    home.up("torrent", {"app": site(8002, volumes=[f"{shares.mount}/folder:/data"])})
    home.protect()
    home.wait_protected(nas, "game", "torrent")
    for host in lab.others(nas.name):
        host.cli("leave", "--shutdown", timeout=120)
    nas.cli("leave", "--shutdown", timeout=120)
    nas.docker("stop", "game-app-1", timeout=60)
    assert home.file(nas, "game/data/log").read_text().split() == ["start", "saved"]


@case(hosts=3, agents=False, needs=(bindfs,), seconds=300, patient=True)
def it_gets_its_grace_period_when_two_voters_agents_stop_at_once(lab: Lab) -> None:
    log, (home, *voters) = Shares(lab).store / "db/log", lab
    lab.start_agents(timeout=90)
    for host in voters:
        home.kith_docker("node", "update", "--availability", "pause", host.name)
    create(home, "db", 1, "sh", "-c", SLOW,
           options=("--no-resolve-image", "--stop-grace-period", "60s", "--mount", "source=db,volume-driver=nas,target=/data"))
    wait_for(lambda: "it has a lease" in home.cli("explain", "db.1") and log.exists(), 90, "it has a lease", every=0.5)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host.kith.call("POST", "/kith/v1/leave?shutdown=1&agent_only=1", timeout=90), voters))
    wait_for(lambda: not home.engine.running("db"), 60, "it has ended", every=0.5)
    assert log.read_text().split() == ["start", "saved"]


@case(hosts=3, agents=False, needs=(bindfs,), seconds=300, patient=True)
def a_voter_does_not_wait_for_a_holder_whose_docker_hangs(lab: Lab) -> None:
    shares, (home, off, voter) = Shares(lab), lab
    lab.start_agents(timeout=90)
    shares.start_on(home)
    await_leases(home)
    off.cli("leave", "--shutdown", timeout=120)
    home.dockerd.send_signal(signal.SIGSTOP)
    try:
        voter.kith.call("POST", "/kith/v1/leave?shutdown=1&agent_only=1", timeout=150)
        assert voter.agent.wait(timeout=150) == 0
    finally:
        home.dockerd.send_signal(signal.SIGCONT)


@case(hosts=3, agents=False, needs=(bindfs,), seconds=300)
def it_starts_on_the_files_under_a_mount_point_only_when_the_owner_says_so(lab: Lab) -> None:
    shares, home = Shares(lab), lab["h1"]
    lab.start_agents(timeout=90)
    shares.start_on(home)
    await_leases(home)
    home.run("umount", "--lazy", str(shares.mount))
    (shares.mount / "folder").mkdir()
    leftover = shares.mount / "folder/rows"
    leftover.write_text("old\n")
    home.docker("kill", *home.docker("ps", "--quiet", "--filter", "name=folder").split())
    wait_for(lambda: len(shares.writers("folder")) == 2, 90, "a host with the share writes", every=0.5)
    assert leftover.read_text() == "old\n"

    for options, said in (((), "does not have the share"), (("--no-copy",), "--yes")):
        refused = home.cli("move", *options, "folder.1", home.name, check=False)
        assert refused.returncode != 0 and said in refused.stderr, refused
    home.cli("move", "--no-copy", "--yes", "folder.1", home.name, timeout=90)
    wait_for(lambda: home.name in leftover.read_text() and "lease" not in home.cli("explain", "folder.1"), 90, "it is local", every=0.5)
    home.docker("kill", *home.docker("ps", "--quiet", "--filter", "name=folder").split())
    wait_for(lambda: home.engine.running("folder"), 60, "it stays with its local data", every=0.5)
    assert len(shares.writers("folder")) == 2


@case(hosts=2, agents=False, needs=(bindfs,), seconds=240)
def on_two_hosts_it_moves_without_a_second_writer_and_waits_for_a_failed_host(lab: Lab) -> None:
    shares, (first, second) = Shares(lab), lab
    lab.start_agents(timeout=90)
    shares.start_on(first)
    first.cli("move", "volume.1", second.name, timeout=90)
    first.kith_docker("node", "update", "--availability", "drain", first.name)
    wait_for(lambda: all(second.engine.running(name) for name in SERVICES), 90, "both have moved", every=0.5)
    first.kith_docker("node", "update", "--availability", "active", first.name)
    # Else no surviving host knows that the drain's outage has ended.
    wait_for(lambda: {name for entry in losses(first) for name in entry} == set(SERVICES), 30, "it has seen both run", every=0.5)
    second.kill_agent()
    said = [waits(first, name, "may still write to its shared storage") for name in SERVICES]
    assert "An automatic failover needs three hosts" in first.cli("status", check=False).stdout
    assert [shares.writers(name) for name in SERVICES] == [["h1", "h2"]] * 2
    for name in SERVICES:
        unasked = first.cli("move", f"{name}.1", first.name, check=False)
        assert unasked.returncode == 1 and "h2 has to be off" in unasked.stdout and "--yes" in unasked.stderr, unasked
    second.power_off()
    for text in said:
        suggestions.follow(first, text, "kith move", answer="y")
    wait_for(lambda: all(shares.writers(name) == ["h1", "h2", "h1"] for name in SERVICES), 60, "the first host writes again", every=0.5)
    wait_for(lambda: losses(first)[0] == dict.fromkeys(SERVICES, "unknown"), 30, "nothing proves that there was one writer", every=1)
    assert {loss for entry in losses(first)[1:] for loss in entry.values()} == {"none"}, losses(first)


@case(hosts=2, agents=False, patient=True, images=("restic",), needs=(bindfs, outside.programs), seconds=300)
def a_restore_loses_no_write_on_a_share(lab: Lab) -> None:
    shares, server, host = Shares(lab), outside.RestServer(lab), lab["h1"]
    lab.start_agents(timeout=90)
    (shares.store / "folder/rows").write_text("shared")
    deploy(host, "shop", {"web": {"volumes": [f"{shares.mount}/folder:/data"]}, "db": {"volumes": ["db:/data"]}}, volumes={"db": {}})
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)
    snapshot(host, "create", "shop")
    snapshot(host, "restore", "shop", "--yes")
    wait_for(lambda: losses(host) == [{"shop_db": "at_most", "shop_web": "none"}], 30, "only the database has gone back", every=1)


@case(hosts=3, agents=False, needs=(bindfs, release.last_binary), seconds=300, patient=True)
def an_upgrade_gives_it_a_lease_without_a_restart(lab: Lab) -> None:
    shares, home = Shares(lab), lab["h2"]
    for host in lab:
        host.binary = release.last_binary()
    lab.start_agents(timeout=90)
    shares.start_on(home)
    before = {one["Id"] for one in home.engine.containers()}
    for host in lab:
        host.stop_agent()
        host.binary = None
        host.start_agent(timeout=60)
        wait_for(lambda: len(host.ready_nodes()) == 3, 60, f"{host.name} is back", every=0.3)
    await_leases(home)
    assert {one["Id"] for host in lab for one in host.engine.containers()} == before
    home.kill_agent()
    wait_for(lambda: not home.engine.containers(), 40, "the watchdog ends them", every=0.5)
