"""What imports, downloads and other loads cost a small database on a protected host, beside rsync and release 0.4.0.

    ./run bench cost household [--loads A,B] [--links MBIT,MBIT] [--peers A,B] [--release-binary PATH] [sizes: see --help]

Three projects each commit five rows a second to SQLite. `same` also runs the load in its media folder, `reader` mounts that folder
read-only, and `other` does not mount it. A lag is the age of the oldest commit that the standby's files lack, whatever kith reports.
Without options it takes about an hour and a half, mostly for the slow link, and needs 25 GB of disk.
"""

import argparse
import contextlib
import functools
import math
import os
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from sides import Lab, wait_for

import images
import release
from copies import copier_pid, reset_connections, slow_link
from homelab import Homelab, service
from idle import sent_bytes
from linux import io_counters
from runner import positive
from volumes import Rsync
from workloads import INTERVAL_S

Figures = dict[str, float]
Results = dict[tuple[str, int, str], Figures]  # by load, link and peer
RELEASE = "0.4.0"
PEERS = ("kith", RELEASE, "rsync")
MOUNTS: dict[str, list[str]] = {"other": [], "reader": ["../media:/media:ro"], "same": ["../media:/media"]}
MB, PHOTO_MB, SMALL_FILE_BYTES, DOWNLOAD_MB_S, INTERRUPTIONS = 10**6, 3, 2000, 6, 5
SETTLE_S = 12  # after which kith takes a file for settled
SLOW_S = 3600
ACK_BYTES = len("1800000000.000\n")
COMMIT = "insert into rows values (randomblob(100)); select printf('%.3f', (julianday() - 2440587.5) * 86400);"
DATABASE = f"""(echo .once /dev/null; echo 'pragma journal_mode = wal; pragma wal_autocheckpoint = 20; create table rows(text);'
               while usleep 200000; do echo "{COMMIT}"; done) | sqlite3 /db/db >> /db/acks &"""


class Load(NamedTuple):
    script: str  # runs in the media folder of `same`
    new_bytes: int
    interrupted: bool = False
    needs: str = ""  # the load whose files it works on


def loads(asked: argparse.Namespace) -> dict[str, Load]:
    """Neither kith nor rsync compresses or compares files with each other, so one piece of random data fills them all."""
    photos, pieces = math.ceil(asked.import_mb / PHOTO_MB), asked.download_mb
    photo_import = f"mkdir photos; for n in $(seq {photos}); do cat /tmp/photo > photos/$n.jpg; done"
    download = f"""fallocate -l {pieces * MB} film; for n in $(seq 0 {pieces - 1} | shuf); do
        dd if=/tmp/photo of=film bs={MB} seek=$n count=1 conv=notrunc status=none; usleep {10**6 // DOWNLOAD_MB_S}; done"""
    small_files = f"""text=$(base64 /tmp/photo | head -c {SMALL_FILE_BYTES - 1})x; n=0; while [ $n -lt {asked.files} ]; do
        [ $((n % 1000)) = 0 ] && mkdir $((n / 1000)); printf %s "$text" > $((n / 1000))/$n; n=$((n + 1)); done"""
    dump_pieces = math.ceil(asked.dump_mb / PHOTO_MB)
    return {"import": Load(photo_import, photos * PHOTO_MB * MB),
            "chown": Load("chown -R $(($(stat -c %u photos) + 1)) photos", 0, needs="import"),
            "interrupted": Load(photo_import, photos * PHOTO_MB * MB, interrupted=True),
            "download": Load(download, pieces * MB),
            "dump": Load(f"for n in $(seq {dump_pieces}); do cat /tmp/photo; done > dump.sql", dump_pieces * PHOTO_MB * MB),
            "files": Load(small_files, asked.files * SMALL_FILE_BYTES)}


class Copiers:
    """`kith protect --all`."""

    def __init__(self, home: Homelab) -> None:
        self.home = home
        self._read: dict[int, int] = {}  # by each of the primary's copiers
        home.start_agents()
        home.protect()

    def copied_bytes(self, project: str) -> int:
        """Of its file of acknowledged commits."""
        return int(self.home.file(self.home.standby, f".kith-standby-{project}/copy/db/acks").stat().st_size)

    def read_bytes(self) -> int:
        """On the primary so far."""
        with contextlib.suppress(ValueError, OSError):  # it is starting
            pid = copier_pid(self.home.primary)
            self._read[pid] = io_counters(pid)["rchar"]
        return sum(self._read.values())

    def interrupt(self, turn: int) -> None:
        """The second and the fourth are restarts of the standby's and of the primary's agent, with its copier."""
        if host := {2: self.home.standby, 4: self.home.primary}.get(turn):
            host.stop_agent(timeout=120)
            host.start_agent(timeout=120)
        else:
            reset_connections(self.home.primary)

    def close(self) -> None:
        pass


class RsyncLoops:
    """For each project, a pass begins every second unless one runs, over one lasting ssh connection. It counts once it is on the disk.

    A pass is no image of one instant.
    """

    def __init__(self, home: Homelab) -> None:
        self.home, self.rsync = home, Rsync(home.primary, home.standby)
        self._copied, self._read = dict.fromkeys(MOUNTS, 0), dict.fromkeys(MOUNTS, 0)
        self._stop, self._pool = threading.Event(), ThreadPoolExecutor(len(MOUNTS))
        self._loops = {project: self._pool.submit(self._loop, project) for project in MOUNTS}

    def _loop(self, project: str) -> None:
        home, address = self.home, self.rsync.address
        ssh = f"{self.rsync.ssh} -oControlMaster=auto -oControlPersist=yes -oControlPath={home.primary.dir}/{project}"
        folders = f"{project}/db" + " media" * (project == "same")
        # The shell's counter includes its children. A pass may be interrupted, or miss a file that has just been removed.
        script = f"""cd {home.folder}; rsync -aHAXR --numeric-ids --inplace --delete -e '{ssh}' {folders} {address}:{home.folder} &&
                     {ssh} {address} sync -f {home.folder}; echo $?; cat /proc/$$/io"""
        while not self._stop.is_set():
            begun, size = time.monotonic(), home.file(home.primary, f"{project}/db/acks").stat().st_size
            status, _, read, *_ = home.primary.run("sh", "-c", script, timeout=SLOW_S).split()
            assert status in ("0", "10", "12", "23", "24", "255"), f"rsync has ended with {status}"
            self._read[project] += int(read)
            if status == "0":
                self._copied[project] = size
            self._stop.wait(begun + INTERVAL_S - time.monotonic())

    def copied_bytes(self, project: str) -> int:
        if self._loops[project].done():
            self._loops[project].result()
        return self._copied[project]

    def read_bytes(self) -> int:
        return sum(self._read.values())

    def interrupt(self, turn: int) -> None:
        reset_connections(self.home.primary, port=22)

    def close(self) -> None:
        self._stop.set()
        self._pool.shutdown(wait=False)


class Household:
    def __init__(self, home: Homelab, peer: Copiers | RsyncLoops, asked: argparse.Namespace) -> None:
        self.home, self.peer, self.asked = home, peer, asked
        self.loads, self.present = loads(asked), ""  # the load whose files the media folder has

    def _acks(self, project: str) -> Path:
        return Path(self.home.file(self.home.primary, f"{project}/db/acks"))

    def lag(self, project: str) -> float:
        with open(self._acks(project), "rb") as acks:
            missing = os.pread(acks.fileno(), ACK_BYTES, self.peer.copied_bytes(project) // ACK_BYTES * ACK_BYTES)
        return time.time() - float(missing) if len(missing) == ACK_BYTES else 0

    def caught_up(self) -> Callable[[], bool]:
        """Tells whether the standby has a commit of `same` from after this call, and so all that was written before."""
        size = self._acks("same").stat().st_size + ACK_BYTES
        return lambda: self.peer.copied_bytes("same") > size

    def run(self, script: str) -> None:
        self.home.primary.docker_exec("-w", "/media", "same-app-1", "sh", "-ec", script, timeout=SLOW_S)

    def prepare(self, needed: str) -> None:
        """At full speed, leaves the files of that load in the media folder, or none."""
        slow_link(self.home.standby, None)
        if needed != self.present:
            self.run(f"rm -rf [!.]*; {self.loads[needed].script if needed else ''}")
            wait_for(self.caught_up(), SLOW_S, "the standby has caught up", every=0.2)
            time.sleep(SETTLE_S if needed else 0)
        self.home.lab.each(lambda host: host.drive.sync())
        wait_for(lambda: max(map(self.lag, MOUNTS)) < 2 * INTERVAL_S, SLOW_S, "no database lags", every=0.2)

    def measure(self, name: str, link: int) -> Figures:
        """From the load's start until some seconds after the standby has it. If that takes too long, its time is not a number."""
        load, primary = self.loads[name], self.home.primary
        self.prepare(load.needs)
        self.present = load.needs or name
        slow_link(self.home.standby, link)
        link_s = load.new_bytes * 8 / (link * MB)
        begun, read, sent = time.monotonic(), self.peer.read_bytes(), sent_bytes(primary)
        found = {f"{project} lag s": 0.0 for project in MOUNTS} | {"load s": math.nan, "copied after s": math.nan}
        end, arrived, interruptions = begun + 2 * link_s + self.asked.patience, None, list[Future[None]]()
        with ThreadPoolExecutor(2) as pool:
            running = pool.submit(self.run, load.script)
            while (now := time.monotonic()) < end:
                for project in MOUNTS:
                    found[f"{project} lag s"] = max(found[f"{project} lag s"], self.lag(project))
                self.peer.read_bytes()
                turn = len(interruptions) + 1
                due = load.new_bytes * turn / (INTERRUPTIONS + 2) < sent_bytes(primary) - sent
                if load.interrupted and due and turn <= INTERRUPTIONS and all(one.done() for one in interruptions):
                    interruptions.append(pool.submit(functools.partial(self.peer.interrupt, turn)))
                if not arrived and running.done():
                    found["load s"], arrived = now - begun, self.caught_up()
                if arrived and math.isnan(found["copied after s"]) and arrived():
                    found["copied after s"], end = now - begun, now + self.asked.linger * isinstance(self.peer, Copiers)
                time.sleep(0.05)
            for one in (running, *interruptions):
                one.result()
        found |= {"read MB": (self.peer.read_bytes() - read) / MB, "sent MB": (sent_bytes(primary) - sent) / MB,
                  "new MB": load.new_bytes / MB, "link's time s": link_s}
        return found | ({"interruptions": len(interruptions)} if load.interrupted else {})


@contextlib.contextmanager
def household(peer: str, asked: argparse.Namespace) -> Iterator[Household]:
    binary = (asked.release_binary or release.binary(RELEASE, optimised=True)) if peer == RELEASE else None
    largest = max(asked.import_mb, asked.dump_mb, asked.download_mb, asked.files // 100)
    with Lab(2, images=("sqlite",), patient=True, disk_mb=3000 + 3 * largest) as lab:
        for host in lab:
            host.binary = binary and os.path.abspath(binary)
        home = Homelab(lab, agents=False)
        home.write("media/.keep", "")  # an empty folder would count as replaced content
        home.file(home.standby, "").mkdir(exist_ok=True)
        for project, mounts in MOUNTS.items():
            home.up(project, {"app": service(f"head -c {PHOTO_MB * MB} /dev/urandom > /tmp/photo; {DATABASE}", image=images.tag("sqlite"),
                                             volumes=["./db:/db", *mounts])})
        wait_for(lambda: all(home.file(home.primary, f"{name}/db/acks").stat().st_size for name in MOUNTS), 60, "the databases commit")
        copying: Copiers | RsyncLoops = RsyncLoops(home) if peer == "rsync" else Copiers(home)
        with contextlib.closing(copying):
            yield Household(home, copying, asked)


def targets(results: Results, name: str, link: int) -> Iterator[tuple[str, float, float]]:
    """Of kith for that load, where the figures were measured: the name, the value and the limit."""
    if not (ours := results.get((name, link, "kith"))):
        return
    if math.isnan(ours["copied after s"]):
        yield "the time until the standby has the load", math.nan, 0
    elif name == "interrupted":  # it restarts the agents, so its lags say nothing
        ratio = ours["sent MB"] / ours["new MB"] if ours["interruptions"] == INTERRUPTIONS else math.nan
        yield "bytes sent, to the import's size", ratio, 1.05
    else:
        for project in ("other", "reader", *["same"] * (name == "chown")):
            yield f"lag of {project}, in intervals", ours[f"{project} lag s"] / INTERVAL_S, 2
        if ours["new MB"]:
            yield "lag of same, to the link's time", ours["same lag s"] / ours["link's time s"], 1.2
        if name == "files" and (theirs := results.get((name, link, "rsync"))):
            yield "time until the standby has them, to rsync's", ours["copied after s"] / theirs["copied after s"], 1


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def words(text: str) -> list[str]:
    return text.split(",")


def numbers(text: str) -> list[int]:
    return [positive(word) for word in words(text)]


def compare(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./run bench cost household")
    parser.add_argument("--loads", type=words, default=[], help="import,chown,interrupted,download,dump,files (all)")
    parser.add_argument("--links", type=numbers, default=[1000, 100], help="Mbit/s (1000,100)")
    parser.add_argument("--peers", type=words, default=list(PEERS), help=f"{','.join(PEERS)} (all)")
    parser.add_argument("--release-binary", type=Path, help=f"an optimised kith {RELEASE} (built on first use, which takes long)")
    parser.add_argument("--import-mb", type=positive, default=3000, help=f"in photos of {PHOTO_MB} MB; also chown and interrupted (3000)")
    parser.add_argument("--download-mb", type=positive, default=180, help=f"preallocated, and filled at {DOWNLOAD_MB_S} MB/s (180)")
    parser.add_argument("--dump-mb", type=positive, default=1000, help="one file (1000)")
    parser.add_argument("--files", type=positive, default=300_000, help=f"of {SMALL_FILE_BYTES} bytes (300000)")
    parser.add_argument("--linger", type=positive, default=45, help="seconds to go on once kith has copied a load, as it reads again (45)")
    parser.add_argument("--patience", type=positive, default=600, help="seconds to wait for the copy, beyond twice the link's time (600)")
    asked = parser.parse_args(argv)
    for given, known in ((asked.loads, list(loads(asked))), (asked.peers, list(PEERS))):
        if unknown := [word for word in given if word not in known]:
            parser.error(f"'{unknown[0]}' is unknown; choose from {', '.join(known)}")
    if asked.release_binary and not os.access(asked.release_binary, os.X_OK):
        parser.error(f"--release-binary: {asked.release_binary} is no program")
    os.environ.setdefault("KITH_LOG", "info")
    runs = [(name, link) for link in asked.links for name in asked.loads or loads(asked)]
    results: Results = {}
    for peer in asked.peers:
        try:
            with household(peer, asked) as home:
                for name, link in runs:
                    found = results[name, link, peer] = home.measure(name, link)
                    figures = "; ".join(f"{what} {number(value)}" for what, value in found.items())
                    print(f"{name}, {link} Mbit/s, {peer}: {figures}", flush=True)
        except Exception:
            print(f"FAILED  {peer}\n{traceback.format_exc()}", flush=True)
    verdicts = [(f"{name}, {link} Mbit/s: {title}", value, most)
                for name, link in runs for title, value, most in targets(results, name, link)]
    for title, value, most in verdicts:
        verdict = f"{number(value)}; the target of {most} is {'met' if value <= most else 'missed'}"
        print(f"{title}: {'not measured, so it counts as missed' if math.isnan(value) else verdict}")
    return 0 if len(results) == len(set(runs)) * len(set(asked.peers)) and all(value <= most for _, value, most in verdicts) else 1
