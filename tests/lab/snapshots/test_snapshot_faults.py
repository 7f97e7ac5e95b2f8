"""No fault in a snapshot or a restore harms the live data or leaves a partial snapshot as good. No standby undoes a restore."""

import json
import os
import re
import shutil
import signal
import time

import outside
import versions
from cases import case, down
from copies import copier_pid, copies_folder, kept, on_host, volume_path, warnings
from folders import mount_own_folder, own_folders, put
from homelab import UNIT, Homelab, site
from lab import wait_for
from operations import wait_idle
from outside import RestServer
from owner import project_state, wait_protected
from snapshot_commands import NEVER, WITH_RESTIC, finish, listed, restics, slow_upload, snapshot, start, unpack

# It appends to three places in turn, so at any instant each has as many lines as the next, or one more.
COMPOSE = """\
services:
  app:
    image: lab:1
    restart: always
    stop_grace_period: 0s
    command: [sh, -c, "for f in /c /b/log /a/log; do : > $$f; done;
      while :; do for f in /a/log /b/log /c; do echo >> $$f; usleep 20000; done; done"]
    volumes: ["a:/a", "./b:/b", "./c.db:/c"]
volumes: {a: {}}
"""
RESTORE = ("restore", "bank", "--yes")
FAULTY = {"disk_mb": 1500, "seconds": 1200, **WITH_RESTIC}


class Bank:
    """`names`: how many small files its folder has. With any, the folder is a mount point."""

    def __init__(self, lab, command, names=0):
        self.lab, self.folder, self.server, self.names = lab, f"{own_folders(lab)}/bank", RestServer(lab), names
        home = lab[0]
        for name, text in {"compose.yaml": COMPOSE, "c.db": "", "b/log": ""}.items():
            put(home, f"{self.folder}/{name}", text)
        for number in range(names):
            home.path(f"{self.folder}/b/{number}").touch()
        self.mount(home)
        done = on_host(home, f"cd {self.folder} && kith {command}")
        assert done.returncode == 0, done
        snapshot(home, "setup", "--env-file", self.server.env_file(), *NEVER)
        snapshot(home, "pause")
        self.write(home, "saved")
        snapshot(home, "create", "bank")

    def mount(self, host):
        if self.names:
            host.run("mount", "--bind", f"{self.folder}/b", f"{self.folder}/b")

    def boot(self, host):
        host.power_on()
        mount_own_folder(host)
        self.mount(host)
        for other in self.lab.others(host.name):
            if other.init:
                other.run("ip", "neighbour", "flush", "to", host.address)  # a lab host boots with another MAC address
        host.start_agent(timeout=60)

    def places(self, host):
        return host.path(volume_path(host, "bank_a")), host.path(f"{self.folder}/b")

    def write(self, host, edition):
        """Both places get the same bytes, which begin with `edition`."""
        content = edition.encode() + b"\n" + os.urandom(2_000_000)
        for place in self.places(host):
            (place / "blob").write_bytes(content)
        host.drive.sync()

    def edition(self, volume, folder):
        content = (volume / "blob").read_bytes()
        assert content == (folder / "blob").read_bytes(), "the places differ"
        assert sum(name.isdigit() for name in os.listdir(folder)) == self.names
        return content.split(b"\n")[0].decode()

    def check_serves(self, host, edition):
        sizes = set()
        log = self.places(host)[0] / "log"
        wait_for(lambda: sizes.add(log.stat().st_size) or len(sizes) > 2, 120, f"bank writes on {host.name}", every=0.2)
        assert self.edition(*self.places(host)) == edition

    def good_editions(self, host):
        """Of the snapshots that are listed as good, by plain restic. Each must be one instant."""
        editions = []
        for one in listed(host, "bank"):
            top = unpack(self.server, "bank", one["parts"][0])
            volume, folders = top / "volumes/bank_a", top / f"folders{self.folder}"
            a, b, c = (path.stat().st_size for path in (volume / "log", folders / "b/log", folders / "c.db/file"))
            assert one["good"] and a >= b >= c >= a - 1, (one, a, b, c)
            editions.append(self.edition(volume, folders / "b"))
        return editions

    def uploading(self, host):
        self.server.slow(50_000)
        received, command = self.server.received_bytes(), start(host, "create", "bank")
        wait_for(lambda: self.server.received_bytes() > received + 150_000, 120, "the upload is under way", every=0.2)
        return command

    def downloading(self, host, home):
        self.server.slow(100_000)
        stages = home.path(copies_folder(home))
        before, command = set(stages.glob(".kith-restore-*")), start(host, *RESTORE)

        def under_way():
            """restic creates a file only when its first piece arrives, which can be at the very end."""
            staged = set(stages.glob(".kith-restore-*")) - before
            return staged and home.engine.get("/containers/json", filters={"name": ["kith-restic-restore-"]})

        wait_for(lambda: command.poll() is not None or under_way(), 120, "the download is under way", every=0.1)
        assert command.poll() is None, command.stdout.read()
        return command

    def ended(self, command):
        """Whether it reports success."""
        self.server.slow(None)
        command.communicate(timeout=300)
        return command.returncode == 0


def stop_copier_when(host, condition):
    pid = copier_pid(host)
    wait_for(condition, 180, "the copier is at that step", every=0.002)
    os.kill(pid, signal.SIGSTOP)
    return pid


def kill_restic(host, _command):
    host.docker("kill", *restics(host))


def restart_agent(host, _command):
    host.kill_agent()
    host.start_agent(timeout=60)
    wait_for(host.workers, 60, "the agent is back")


@case(hosts=1, patient=True, **FAULTY)
def only_whole_snapshots_are_good_after_kills_a_power_cut_and_a_full_repository(lab):
    host, = lab
    bank = Bank(lab, "deploy")

    for fault in ("copier", "power"):
        bank.write(host, fault)
        (bank.places(host)[0] / fault).mkdir()
        for number in range(5000):
            (bank.places(host)[0] / fault / str(number)).write_bytes(b"x")
        command = start(host, "create", "bank")
        copier = stop_copier_when(host, lambda: any(host.path(copies_folder(host)).glob(f"checkpoint-bank/*/*tree/{fault}")))
        if fault == "copier":
            os.kill(copier, signal.SIGKILL)
        else:
            host.power_off()
            bank.boot(host)
        assert not bank.ended(command)
        bank.check_serves(host, fault)
        shutil.rmtree(bank.places(host)[0] / fault, ignore_errors=True)

    for fault in (kill_restic, restart_agent):
        bank.write(host, fault.__name__)
        command = bank.uploading(host)
        fault(host, command)
        wait_for(lambda: not restics(host), 90, "restic has ended", every=0.3)
        assert not bank.ended(command)
        bank.check_serves(host, fault.__name__)

    bank.write(host, "full")
    bank.server.restart(quota=bank.server.stored_bytes() + 2_000_000)
    assert "507" in snapshot(host, "create", "bank", status=1)
    bank.server.restart()

    bank.write(host, "last")
    command = bank.uploading(host)
    os.killpg(command.pid, signal.SIGKILL)
    assert not bank.ended(command)
    snapshot(host, "create", "bank")
    assert set(bank.good_editions(host)) == {"saved", "last"}
    bank.check_serves(host, "last")


@case(hosts=1, patient=True, **FAULTY)
def a_restore_leaves_all_old_or_all_new_data_after_kills_and_a_power_cut(lab):
    host, = lab
    bank = Bank(lab, "deploy", names=5000)
    bank.server.restart(quota=1)  # a restore writes nothing to the repository

    bank.write(host, "live")
    for fault in (kill_restic, restart_agent):
        command = bank.downloading(host, host)
        fault(host, command)
        goes_on = fault is restart_agent
        assert bank.ended(command) == goes_on
        bank.check_serves(host, "saved" if goes_on else "live")

    def phases():
        return [one["phase"] for one in json.loads(host.path(copies_folder(host) / "ledger.json").read_text())["replacements"]]

    clearing, filling = 1, 2
    for fault, phase in (("copier", clearing), ("power", filling)):
        bank.write(host, fault)
        before, command = kept(host), start(host, *RESTORE)
        # The volume is renamed first, and the folder's names take longest.
        copier = stop_copier_when(host, lambda: phase in phases() and bank.places(host)[0].exists() == (phase == filling))
        assert phase in phases(), "the swap was over too soon"
        os.killpg(command.pid, signal.SIGKILL)
        if fault == "copier":
            os.kill(copier, signal.SIGKILL)
        else:
            host.power_off()
            bank.boot(host)
        assert not bank.ended(command)
        if (state := wait_idle(host, "bank")[-1]["state"]) != "finished":
            assert state == "undone"
            bank.check_serves(host, fault)
            snapshot(host, *RESTORE)
        bank.check_serves(host, "saved")
        names = {name for name, _ in set(kept(host)) - set(before)}
        assert len(names) == 3, names
        for name in names:
            done = on_host(host, 'kith volume export "$1" | tar -xO ./$2 | sed -n 1p', name, "file" if "c.db" in name else "blob")
            assert (done.returncode, done.stdout.strip()) == (0, "" if "c.db" in name else fault), done

    for name, _ in kept(host):
        host.cli("volume", "rm", name)
    assert not [*host.path(bank.folder).rglob("*.kith-*"), *host.path(copies_folder(host)).glob(".kith-*")]


# It holds its log open. Once /data/churn exists, it stamps the next photo with the next number, round and round.
LIBRARY = """\
services:
  app:
    image: lab:1
    restart: always
    stop_grace_period: 0s
    command: [sh, -c, "exec 3>> /data/log; n=0; while usleep 100000; do printf '%1000s' . >&3; [ -e /data/churn ] || continue;
      printf %08d $$n | dd of=/data/photos/$$((n % COUNT)) conv=notrunc 2> /dev/null; n=$$((n + 1)); done"]
    volumes: ["./data:/data"]
"""


@case(hosts=1, patient=True, **FAULTY | {"disk_mb": 800})
def a_running_project_that_fills_most_of_its_disk_gets_snapshots_of_one_instant(lab):
    host, = lab
    folder, server = f"{own_folders(lab)}/library", RestServer(lab)
    data, photo = host.path(f"{folder}/data"), os.urandom(500_000)
    (data / "photos").mkdir(parents=True)
    count = int(0.7 * shutil.disk_usage(data).total / len(photo)) + 1
    for number in range(count):
        (data / f"photos/{number}").write_bytes(b"-0000001" + photo[8:])
    (data / "a-film").write_bytes(os.urandom(3_000_000))
    put(host, f"{folder}/compose.yaml", LIBRARY.replace("COUNT", str(count)))
    assert on_host(host, f"cd {folder} && kith deploy").returncode == 0
    old = host.path(copies_folder(host)) / "checkpoint-library/7/tree"  # as 0.3.0 has left it
    old.mkdir(parents=True)
    snapshot(host, "setup", "--env-file", server.env_file(), *NEVER)

    def stamps():
        """In the last good snapshot, by plain restic."""
        top = unpack(server, "library", listed(host, "library")[-1]["parts"][0]) / f"folders{folder}/data"
        files = [(top / f"photos/{number}").read_bytes() for number in range(count)]
        assert all(one[8:] == photo[8:] for one in files) and (top / "a-film").read_bytes() == (data / "a-film").read_bytes()
        shutil.rmtree(top)
        return [int(one[:8]) for one in files]

    def extra_mb():
        listing = host.cli("volume", "ls", timeout=90)
        size, unit = re.search(r"checkpoint of library +h1 +([\d.]+) ([kM])B", listing).groups()
        assert "kith-checkpoint" not in host.run("cat", "/proc/mounts")
        return float(size) / (1000 if unit == "k" else 1)

    # Old files begin to change once restic is at work, and never stop.
    command = slow_upload(server, host, "library")
    (data / "churn").touch()
    wait_for(lambda: (data / "photos/5").read_bytes().startswith(b"00000005"), 60, "photos change")
    server.slow(None)
    assert "begins again" in finish(command)
    found = stamps()
    last = max(found)
    assert last >= 5 and found == [max(-1, last - (last - number) % count) for number in range(count)], found
    assert [one["good"] for one in listed(host, "--all", "library")] == [False, True]
    assert not old.exists()

    (data / "churn").unlink()
    for _ in range(2):  # the copies of files that have come to rest give way
        snapshot(host, "create", "library")
    assert 0 < extra_mb() < 0.07 * count * len(photo) / 1e6


def protected_bank(lab):
    home, standby, witness = lab
    lab.start_agents([home, standby], timeout=60)
    witness.stop_docker()
    witness.start_agent(engine={"docker": "none"})
    wait_for(lambda: len(home.nodes()) == 3, 60, "the hosts have met")
    return Bank(lab, "protect --yes")


@case(hosts=3, agents=False, **FAULTY)
def a_failover_ends_a_snapshot_and_a_restore_and_keeps_the_live_data(lab):
    home, standby, witness = lab
    bank = protected_bank(lab)
    bank.write(home, "live")
    wait_protected(home, "bank")

    command = bank.uploading(standby)
    home.power_off()
    bank.check_serves(standby, "live")
    assert not bank.ended(command)
    assert bank.good_editions(standby) == ["saved"]
    bank.boot(home)
    wait_protected(standby, "bank")

    command = bank.downloading(witness, standby)
    standby.power_off()
    bank.check_serves(home, "live")
    assert not bank.ended(command)

    # The old primary is away during the restore, and returns with its own data in place.
    command = start(home, *RESTORE)
    wait_for(lambda: bank.edition(*bank.places(home)) == "saved", 180, "the data is restored", every=0.5)
    bank.check_serves(home, "saved")
    bank.boot(standby)
    finish(command)
    assert "damaged" not in warnings(home)
    home.power_off()
    bank.check_serves(standby, "saved")
    assert not list(standby.path(copies_folder(standby)).glob(".kith-restore-*"))


@case(hosts=3, agents=False, **FAULTY)
def a_standby_that_missed_a_restore_does_not_take_over(lab):
    home, standby, witness = lab
    bank = protected_bank(lab)
    bank.write(home, "unwanted")
    wait_protected(home, "bank")

    standby.kill_agent()
    wait_for(lambda: down(home, "h2"), 60, "h2 is down")
    said = snapshot(home, *RESTORE, "--timeout", "30", status=1)
    assert "bank is at risk" in said and "has the snapshot's data and images" in said, said
    bank.check_serves(home, "saved")
    home.power_off()
    standby.start_agent(timeout=60)
    wait_for(lambda: down(standby, "h1") and down(witness, "h1"), 90, "h1 is down")
    end = time.monotonic() + 45  # a host that returns waits 30 s before it takes over
    wait_for(lambda: standby.engine.running("bank_app") or time.monotonic() > end, 60, every=1)
    assert not standby.engine.running("bank_app"), project_state(standby, "bank")
    said = standby.cli("status", check=False).stdout
    assert "from before the last restore" in " ".join(said.split()), said

    bank.boot(home)
    bank.check_serves(home, "saved")
    snapshot(home, *RESTORE)
    assert {host for _, host in kept(home)} == {"h1"}
    home.power_off()
    bank.check_serves(standby, "saved")


@case(hosts=3, agents=False, systemd=True, patient=True, **FAULTY | {"disk_mb": 6000, "needs": (versions.compose, outside.programs)})
def a_host_that_is_protected_in_place_copies_no_file_at_rest_and_leaves_no_mount(lab):
    home, server = Homelab(lab), RestServer(lab)
    nas, film = home.primary, os.urandom(8_000_000)
    home.up("wiki", {"app": site(8001)})
    home.write("wiki/data/cache/page", "")
    home.file(nas, "wiki/data/film").write_bytes(film)
    home.protect()
    home.run(nas, f"kith snapshot setup --env-file {server.env_file()} --at @yearly --exclude data/cache --exclude '*.json'")

    command = slow_upload(server, nas, UNIT)
    assert "kith-checkpoint" in nas.run("cat", "/proc/mounts")
    nas.run("systemctl", "stop", "kith-copier")
    assert "kith-checkpoint" not in nas.run("cat", "/proc/mounts")
    nas.run("systemctl", "start", "kith-copier")
    server.slow(None)
    finish(command)

    top = unpack(server, UNIT, listed(nas, UNIT)[-1]["parts"][0])
    stored, = top.rglob("film")
    assert stored.read_bytes() == film and sorted(os.listdir(stored.parent)) == ["film", "index.html"]
    listing = home.run(home.standby, "kith volume ls")
    assert re.search(r"checkpoint of protected host h1 +h1 +[\d.]+ kB", listing), listing
    assert re.search(r"file lists and records +h2", listing), listing
