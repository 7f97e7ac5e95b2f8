"""What a standby costs for large, busy data, beside no protection, PostgreSQL's streaming replication and release 0.3.0.

    ./run bench cost [steady] [small] [rate] [loss] [memory] [--workloads A,B] [--sizes MB,MB] [--peers A,B] [--seconds N] [--jobs N]
    ./run bench cost [single] [many] [--seconds N]    a single commit and a steady writer; 40 idle projects. Both beside 0.5.0.
    ./run bench cost household [OPTIONS]    a part of its own, in household.py

Without a word it runs the first seven, which takes about an hour. The filled databases stay in the lab's cache as `data-*`, about 9 GB.
Disk writes are those of a host's whole disk, with the application's. Reads are the bytes of the copier's read calls, cached or not.
"""

import argparse
import contextlib
import functools
import json
import math
import multiprocessing
import os
import random
import statistics
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

from sides import Lab, wait_for

import household
import release
from copies import copier_pid, copies_folder, volume_path
from folders import own_folders, put
from homelab import Homelab, service
from host import Host
from household import number, numbers, words
from idle import sent_bytes
from linux import io_counters
from runner import positive
from takeover import cut_power, processor_time
from volumes import process_figure
from workloads import INTERVAL_S, WORKLOADS, Download, Postgres, Workload, boot, metrics

Figures = dict[str, float]
Results = dict[tuple[str, str, int, str], Figures]  # by part, workload, size and peer
RELEASE, LAST = "0.3.0", "0.5.0"
PEERS = ("streaming", "unprotected", "kith", RELEASE)
ROLES = ("primary", "standby")
COMMIT_PAUSE_S = 0.1
SETTLE_S = 12  # the copier reads files twice that have just changed
WARM_UP_S = 3
CYCLE_S = 30  # of the copier's periodic work
QUIET_S, SINGLE_COMMITS, SINGLE_MB, MANY = 5, 11, 20, 40
FLOOD = "while :; do dd if=/dev/zero of=/data/flood bs=1 count=1000000 conv=notrunc status=none; done"
LOGGER = ("sh", "-c", "trap exit TERM; exec >>/data/log; while sleep 1; do printf '%0199d\\n' $((n += 1)); done")


def show(part: str, name: str, size: int, peer: str, figures: Figures) -> Results:
    unit = "project(s)" if part in ("small", "many") else "MB"
    title = f"{part}, {name}, {size} {unit}, {peer}{' (unoptimised)' if peer in (RELEASE, LAST) else ''}"
    print(f"{title}: {'; '.join(f'{what} {number(value)}' for what, value in figures.items())}\n", end="", flush=True)
    return {(part, name, size, peer): figures}


def start_agents(lab: Lab, peer: str) -> None:
    for host in lab:
        host.binary = str(release.binary(peer)) if peer in (RELEASE, LAST) else None
    lab.start_agents(timeout=60)


@contextlib.contextmanager
def installed(name: str, size: int, patient: bool = True) -> Iterator[Workload]:
    with Lab(2, images=(WORKLOADS[name].image,), patient=patient, disk_mb=3000 + 3 * size) as lab:
        db = WORKLOADS[name](lab, size)
        db.install(lab[0])
        yield db


def protect(db: Workload, peer: str) -> None:
    start_agents(db.lab, peer)
    db.protect()
    db.wait_copied(time.monotonic() + SETTLE_S)


class Rounds:
    """Samples the primary's metrics. An image is new when the instant that the lag points to has moved."""

    def __init__(self, primary: Host) -> None:
        self.primary, self.seen = primary, metrics(primary)
        self.instant = time.monotonic() - self.seen["copy_lag_seconds"]
        self.images, self.freezes, self.lags, self.pauses = 0, 0.0, list[float](), list[float]()

    def sample(self) -> None:
        time.sleep(random.uniform(0.1, 0.3))
        asked, before, self.seen = time.monotonic(), self.seen, metrics(self.primary)
        self.lags.append(self.seen["copy_lag_seconds"])
        if asked - self.lags[-1] > self.instant + 0.2:
            self.images, self.instant = self.images + 1, time.monotonic() - self.lags[-1]
        if freezes := self.seen["pauses_total"] - before["pauses_total"]:
            self.freezes += freezes
            record = self.seen["longest_pause_seconds"] > before["longest_pause_seconds"]
            self.pauses.append(self.seen["longest_pause_seconds" if record else "last_pause_seconds"])

    def watch(self, seconds: float, patience: float) -> None:
        """For that long, and then until the next image, so that a window holds whole rounds."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.sample()
        images = self.images
        while self.images == images and time.monotonic() < end + patience:
            self.sample()


def counters(lab: Lab) -> Figures:
    found = {"seconds": time.monotonic(), "sent": sent_bytes(lab[0]), "copiers": 0.0, "containers": 0.0}
    for role, host in zip(ROLES, lab):
        if host.agent:
            found[f"{role} read"] = io_counters(copier_pid(host))["rchar"]
            found["copiers"] += processor_time(copier_pid(host))
    for role, host in zip(ROLES, lab):
        host.drive.sync()  # a write counts in the window that caused it
        device = os.stat(host.path(host.drive.mount_point)).st_dev
        fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        found[f"{role} written"], found[f"{role} flushes"] = int(fields[6]) * 512, int(fields[15])
        for one in host.engine.get("/containers/json"):
            usage = host.engine.get(f"/containers/{one['Id']}/stats?stream=0&one-shot=1")["cpu_stats"]["cpu_usage"]
            found["containers"] += usage["total_usage"] / 1e9
    return found


def window(lab: Lab, asked: argparse.Namespace) -> Figures:
    rounds = None
    time.sleep(WARM_UP_S)
    lab.each(lambda host: host.drive.sync())
    if lab[0].agent:
        Rounds(lab[0]).watch(0, asked.patience)
        rounds = Rounds(lab[0])
    before = counters(lab)
    if rounds:
        rounds.watch(asked.seconds, asked.patience)
    else:
        time.sleep(asked.seconds)
    used = {name: value - before[name] for name, value in counters(lab).items()}
    seconds = used["seconds"]
    found = {"seconds": seconds, "containers' CPU %": 100 * used["containers"] / seconds}
    found |= {f"{name} GB/day": used[name] / seconds * 86400 / 1e9 for name in ("primary written", "standby written", "sent")}
    if rounds:
        images = rounds.images or math.nan
        found |= {"images": rounds.images, "lag s": statistics.median(rounds.lags), "worst lag s": max(rounds.lags),
                  "freezes": rounds.freezes, "freeze ms": 1000 * statistics.median(rounds.pauses or [0]),
                  "worst freeze ms": 1000 * max(rounds.pauses, default=0), "copiers' CPU %": 100 * used["copiers"] / seconds,
                  "CPU ms/image": 1000 * used["copiers"] / images,
                  **{f"{role} read MB/image": used[f"{role} read"] / 1e6 / images for role in ROLES},
                  "written kB/image": sum(used[f"{role} written"] for role in ROLES) / 1000 / images,
                  "flushes/image": sum(used[f"{role} flushes"] for role in ROLES) / images}
    return found


def under_load(db: Workload, asked: argparse.Namespace) -> Figures:
    db.acks.clear()
    with db.load(COMMIT_PAUSE_S):
        found = window(db.lab, asked)
    return found | {"commits/s": len(db.acks) / (time.monotonic() - db.acks[0][0])}


def streaming(db: Workload, size: int, asked: argparse.Namespace) -> Figures:
    """Asynchronous, with the primary's settings. Both start from the cached data, so the primary must not have run yet."""
    primary, standby = db.lab
    replica = Postgres(db.lab, size)
    replica.install(standby)
    standby.path(volume_path(standby, db.name) / "standby.signal").touch()
    with db.unprotected(primary), replica.unprotected(standby, f"--primary_conninfo=host={primary.address} user=postgres"):
        wait_for(lambda: db.sql("select state from pg_stat_replication") == "streaming", 60, "the replica follows", every=0.3)
        found = under_load(db, asked) | {"last lag s": float(db.sql("select extract(epoch from flush_lag) from pg_stat_replication") or 0)}
    standby.docker("volume", "rm", db.name)
    return found


def steady(name: str, size: int, peers: list[str], asked: argparse.Namespace) -> Results:
    """The peers use the same data in turn."""
    results: Results = {}
    with installed(name, size) as db:
        for peer in peers:
            if peer == "streaming":
                found = streaming(db, size, asked)
            elif peer == "unprotected":
                with db.unprotected(db.lab[0]):
                    found = under_load(db, asked)
            else:
                protect(db, peer)
                found = under_load(db, asked)
            results |= show("steady", name, size, peer, found)
    return results


def small(peer: str, asked: argparse.Namespace) -> Results:
    """Each project logs 200 bytes a second. An image here is one of every project."""
    with Lab(2, patient=True, disk_mb=3000) as lab:
        folder, home, counts = own_folders(lab), lab[0], sorted(set(asked.projects))
        logger = {"image": lab.image, "restart": "always", "volumes": ["./data:/data"],
                  "command": [word.replace("$", "$$") for word in LOGGER]}

        def add(index: int) -> None:
            project = f"{folder}/app{index}"
            put(home, f"{project}/data/log", "")
            if peer == "unprotected":
                home.docker("run", "-d", f"-v={project}/data:/data", lab.image, *LOGGER)
                return
            put(home, f"{project}/compose.yaml", json.dumps({"services": {"main": logger}}))
            home.run("env", f"KITH_SOCKET={home.kith_socket}", os.path.abspath(home.binary), "protect", "--yes",
                     "-f", f"{project}/compose.yaml", timeout=300)

        if peer != "unprotected":
            start_agents(lab, peer)
        results: Results = {}
        for running, count in zip([0, *counts], counts):
            with ThreadPoolExecutor(5) as pool:
                list(pool.map(add, range(running, count)))
            time.sleep(SETTLE_S if home.agent else 0)
            results |= show("small", "log", count, peer, window(lab, asked))
        return results


def rate(name: str, size: int, peer: str, asked: argparse.Namespace) -> Results:
    """A protected and an unprotected database on one host take short turns, so that a drift of the machine's speed hits both."""
    with installed(name, size) as db:
        plain = WORKLOADS[name](db.lab, size)
        plain.name = "plain"
        plain.install(db.lab[0])
        protect(db, peer)
        turns = []
        with plain.unprotected(db.lab[0]):
            for seconds in (WARM_UP_S, *[math.ceil(asked.seconds / 6)] * 3):
                db.wait_copied(time.monotonic())
                turns.append((plain.commit_rate(seconds), db.commit_rate(seconds)))
        ratios = [protected / without for without, protected in turns[1:]]
        return show("rate", name, size, peer, {"unprotected commits/s": statistics.median(without for without, _ in turns[1:]),
                                               "ratio": statistics.median(ratios), "least": min(ratios), "most": max(ratios)})


def loss(name: str, size: int, peer: str, asked: argparse.Namespace) -> Results:
    """The age, at the cut, of the oldest acknowledged commit that the promoted standby lacks."""
    with installed(name, size, patient=False) as db:
        protect(db, peer)
        primary, standby = db.lab
        lost = []
        for _ in range(asked.cuts):
            if not standby.init:
                boot(standby)
            db.acks.clear()
            with db.load(COMMIT_PAUSE_S):
                db.wait_copied(time.monotonic())
                db.wait_copied(time.monotonic())  # the first round after a boot is no ordinary one
                time.sleep(WARM_UP_S + random.uniform(0, asked.seconds / 3))
                cut = cut_power(primary)
            db.fail_over(primary, standby)
            last = db.last()
            lost.append(max([0, *(cut - at for at, commit in db.acks if commit > last)]))
            show("loss", name, size, peer, {"cut": len(lost), "lost s": lost[-1]})
            primary, standby = standby, primary
        db.check()
        return show("loss", name, size, peer, {"cuts": len(lost), "lost s": statistics.median(lost), "worst lost s": max(lost)})


def memory(peer: str, asked: argparse.Namespace) -> Results:
    """The peak of resident memory, over the first copy and the rounds after it."""
    with Lab(2, images=(Download.image,), patient=True) as lab:
        db = Download(lab, asked.file_mb, asked.sparse)
        db.install(lab[0])
        protect(db, peer)
        with db.load(COMMIT_PAUSE_S):
            Rounds(lab[0]).watch(asked.seconds, asked.patience)
        return show("memory", "sparse download" if asked.sparse else "download", asked.file_mb, peer,
                    {f"{role} MB": process_figure(host, "status", "VmHWM") * 1024 / 1e6 for role, host in zip(ROLES, lab)})


def single_commit(db: Workload) -> float:
    """The seconds from its acknowledgement until the standby's files have it. They get a round only once that is on the disk."""
    primary, standby = db.lab
    logs = primary.path(volume_path(primary, db.name) / "pg_wal"), standby.path(copies_folder(standby) / f"copy-{db.name}/pg_wal")
    command = ["docker", "-H", f"unix://{primary.docker_socket}", "exec", "-i", db.place()[1], "sh", "-c", db.client]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=primary.client_env()) as client:
        assert client.stdin and client.stdout
        time.sleep(QUIET_S + random.random())
        print(db.commit, file=client.stdin, flush=True)
        assert client.stdout.readline().strip().isdigit()
        acknowledged = time.monotonic()
        written, name = max((file.stat().st_mtime_ns, file.name) for file in logs[0].iterdir() if file.is_file())
        wait_for(lambda: (logs[1] / name).stat().st_mtime_ns >= written, 60, "the standby has the commit", every=0.004)
        return time.monotonic() - acknowledged


def single(peer: str, asked: argparse.Namespace) -> Results:
    """Single commits to PostgreSQL, and then a steady writer."""
    with installed(Postgres.name, SINGLE_MB) as db:
        protect(db, peer)
        waits = [1000 * single_commit(db) for _ in range(SINGLE_COMMITS)]
        return show("single", db.name, SINGLE_MB, peer,
                    {"single commit ms": statistics.median(waits), "worst single commit ms": max(waits)} | under_load(db, asked))


def many(peer: str, asked: argparse.Namespace) -> Results:
    """A protected host's idle projects, each with a folder. Then one writes single bytes as fast as it can."""
    with Lab(2, patient=True, disk_mb=3000) as lab:
        for host in lab:
            host.binary = str(release.binary(peer)) if peer == LAST else None
        home = Homelab(lab, agents=False)
        idler = service("exec 3>>/data/log; date >&3", volumes=["./data:/data"], network_mode="none")
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda index: home.up(f"app{index}", {"app": idler}), range(MANY)))
        home.start_agents()
        home.protect()
        home.wait_protected(home.primary, timeout=300)
        time.sleep(SETTLE_S + CYCLE_S)  # until the files are read a second time
        seconds = CYCLE_S * math.ceil(asked.seconds / CYCLE_S)

        def copiers_share() -> float:
            before = sum(processor_time(copier_pid(host)) for host in lab)
            time.sleep(seconds)
            return float(100 * (sum(processor_time(copier_pid(host)) for host in lab) - before) / seconds)

        found = {"idle CPU %": copiers_share()}
        found |= {f"{role} MB": process_figure(host, "status", "RssAnon") * 1024 / 1e6 for role, host in zip(ROLES, lab)}
        found |= {"primary resident MB": process_figure(home.primary, "status", "VmRSS") * 1024 / 1e6}
        home.primary.docker_exec("-d", "app0-app-1", "sh", "-c", FLOOD)
        time.sleep(WARM_UP_S)
        return show("many", "idle", MANY, peer, found | {"flooded CPU %": copiers_share()})


def plan(asked: argparse.Namespace) -> dict[str, list[Callable[..., Results]]]:
    """The labs of each part. `rate`, `loss` and `memory` have no targets against a release, so they run it only on request."""
    peers = [peer for peer in PEERS if peer in (asked.peers or PEERS)]
    versions = [peer for peer in asked.peers or ["kith"] if peer in ("kith", RELEASE)]
    names = asked.workloads or list(WORKLOADS)

    def groups(name: str) -> Iterator[list[str]]:
        shared = [peer for peer in peers if peer != RELEASE and (peer != "streaming" or name == Postgres.name)]
        return filter(None, (shared, [RELEASE] if RELEASE in peers else []))

    job = functools.partial
    return {"steady": [job(steady, name, size, group) for name in names for size in asked.sizes for group in groups(name)],
            "small": [job(small, peer) for peer in peers if peer != "streaming"],
            "rate": [job(rate, name, min(asked.sizes), peer) for name in names if name != Download.name for peer in versions],
            "loss": [job(loss, name, max(asked.sizes), peer) for name in asked.workloads or [Postgres.name] for peer in versions],
            "memory": [job(memory, peer) for peer in versions],
            **{part.__name__: [job(part, peer) for peer in ("kith", LAST) if peer in (asked.peers or [peer])] for part in (single, many)}}


def targets(results: Results) -> Iterator[tuple[str, float, float]]:
    """Each whose figures were measured: its name, the value and the limit."""
    for (part, name, size, peer), ours in results.items():
        if peer != "kith":
            continue
        title, ratios = f"{part}, {name}, {size}", []
        if part == "steady":
            ratios += [(figure, size // 10, peer, 1.5) for figure in ("lag s", "freeze ms", "CPU ms/image")]
            ratios += [("standby written GB/day", size, "streaming", 2)]
            ratios += [("primary read MB/image", size, RELEASE, 0.01)] if size >= 2000 else []
        elif part == "small":
            ratios += [("written kB/image", size, RELEASE, 0.15 if size >= 10 else 0.3)]
        elif part == "single":
            ratios += [("single commit ms", size, LAST, 0.2), ("standby written GB/day", size, LAST, 1.1), ("sent GB/day", size, LAST, 1.1)]
        elif part == "many":
            ratios += [("primary resident MB", size, LAST, 0.5), ("idle CPU %", size, LAST, 1.1), ("flooded CPU %", size, LAST, 1.1)]
        elif part == "rate":
            yield f"{title}: share of the commit rate lost", 1 - ours["ratio"], 0.1
        elif part == "loss":
            yield f"{title}: intervals lost at worst", ours["worst lost s"] / INTERVAL_S, 2
        else:
            yield f"{title}: MB of a copier", max(ours.values()), 64
        for figure, other_size, other_peer, most in ratios:
            if theirs := results.get((part, name, other_size, other_peer)):
                ratio = ours[figure] / theirs[figure] if theirs[figure] else math.inf if ours[figure] else 1
                yield f"{title}: {figure}, to {other_peer} at {other_size}", ratio, most


def attempt(job: Callable[..., Results], asked: argparse.Namespace) -> Results:
    """Empty if it fails."""
    try:
        return job(asked)
    except Exception:
        print(f"FAILED  {job}\n{traceback.format_exc()}", flush=True)
        return {}


def main(argv: list[str]) -> int:
    if argv[:1] == ["household"]:
        return household.compare(argv[1:])
    parser = argparse.ArgumentParser(prog="./run bench cost")
    parser.add_argument("parts", nargs="*",
                        help="steady, small, rate, loss, memory, single, many (all); or `household` alone, with its own --help")
    parser.add_argument("--workloads", type=words, default=[], help=f"{','.join(WORKLOADS)} (all; postgres for `loss`)")
    parser.add_argument("--peers", type=words, default=[],
                        help=f"{','.join(PEERS)},{LAST} (all; kith for `rate`, `loss` and `memory`)")
    parser.add_argument("--sizes", type=numbers, default=[200, 2000], help="in MB; `rate` takes the least, `loss` the largest (200,2000)")
    parser.add_argument("--seconds", type=positive, default=30, help="length of a measurement (30)")
    parser.add_argument("--patience", type=positive, default=120, help="seconds to wait for an image at each end of a measurement (120)")
    parser.add_argument("--projects", type=numbers, default=[1, 10], help="for `small` (1,10)")
    parser.add_argument("--cuts", type=positive, default=10, help="for `loss` (10)")
    parser.add_argument("--file-mb", type=positive, default=20_000, help="for `memory`, which needs twice as much disk (20000)")
    parser.add_argument("--sparse", action="store_true", help="for `memory`: the file is mostly holes")
    parser.add_argument("--jobs", type=positive, default=1, help="labs side by side, which disturbs lags, freezes and rates (1)")
    asked = parser.parse_args(argv)
    parts = plan(asked)
    for given, known in ((asked.parts, list(parts)), (asked.workloads, list(WORKLOADS)), (asked.peers, [*PEERS, LAST])):
        if unknown := [word for word in given if word not in known]:
            parser.error(f"'{unknown[0]}' is unknown; choose from {', '.join(known)}")
    jobs = [job for part in asked.parts or parts for job in parts[part]]
    if not jobs:
        parser.error("these parts have none of these peers and workloads")
    os.environ.setdefault("KITH_LOG", "info")
    if {RELEASE, LAST} & {*(asked.peers or PEERS)}:
        print("Releases are built without optimisation, which inflates their processor time, freezes and lag.", flush=True)
    with ProcessPoolExecutor(asked.jobs, multiprocessing.get_context("fork")) as pool:
        outcomes = list(pool.map(attempt, jobs, [asked] * len(jobs))) if asked.jobs > 1 else [attempt(job, asked) for job in jobs]
    verdicts = list(targets({key: figures for outcome in outcomes for key, figures in outcome.items()}))
    for name, value, most in verdicts:
        verdict = "not judged, because a window had no image" if math.isnan(value) else "met" if value <= most else "missed"
        print(f"{name}: {number(value)}; the target of {most} is {verdict}")
    return 0 if all(outcomes) and all(value <= most for _, value, most in verdicts) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
