"""From a power cut until a client is served again, beside Patroni, and what protection costs while nothing happens.

    ./run bench takeover [postgres] [patroni] [patroni-ttl5] [wordpress] [idle] [--cuts N] [--seconds N] [--together]

Without a word it runs all parts. Each has one lab, whose two data hosts lose their power in turn. docs/benchmarks.md has the method.
"""

import argparse
import contextlib
import functools
import json
import multiprocessing
import random
import statistics
import sys
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path

from sides import Lab, summary, wait_for

from committer import Committer
from copies import wait_standby
from folders import own_folders, put
from host import Host
from idle import sent_bytes
from majority import start_with_witness
from owner import DISK_MB, Owner
from patroni import Patroni
from visitors import WordPress

Figures = dict[str, float]
PHASES = ("dead", "lease", "promoted", "started", "duration")  # attributes of the failover event
PROJECTS = 20
WARM_UP_S, SETTLE_S = 5, 45  # the second covers the copier's rereading of new files
# With --together, no host boots and no other takeover runs while a short takeover is measured.
TURN = multiprocessing.get_context("fork").Lock()


def show(part: str, figures: Figures) -> Figures:
    print(f"  {part}: " + ", ".join(f"{name} {value:.2f}" for name, value in figures.items()), flush=True)
    return figures


def cut_power(host: Host) -> float:
    """The instant from which it sent nothing."""
    host.unplug()
    instant = time.monotonic()
    host.power_off()
    return instant


def boot(host: Host) -> None:
    with TURN:
        host.power_on()
    host.lab.on_switch("ip", "neighbour", "flush", "to", host.address)  # it boots with another MAC address


def phases(heir: Host, cut: float) -> Figures:
    """Seconds from the cut until each step that the heir's event reports."""
    cut_ms = 1000 * (time.time() - time.monotonic() + cut)

    def reports() -> list[dict[str, str]]:
        every = [event["attributes"] for event in heir.recent_events() if event["action"] == "failover"]
        return [one for one in every if int(one["began_ms"]) + int(one["duration_ms"]) > cut_ms]

    report, = wait_for(reports, 30, "an event reports the failover", every=0.5)
    suspected = (int(report["began_ms"]) - cut_ms) / 1000
    return {"suspected": suspected} | {name.replace("duration", "healthy"): suspected + int(report[f"{name}_ms"]) / 1000 for name in PHASES}


def wait_survivable(lab: Lab) -> None:
    for host in lab:
        wait_for(lambda: {one["survival"] for one in host.kith.get("/kith/v1/health")} == {"yes"}, 180, "all would survive", every=1)


def postgres(asked: argparse.Namespace) -> list[Figures]:
    with Lab(3, images=("postgres",), disk_mb=1000) as lab:
        start_with_witness(lab)
        floating, hosts = f"{lab.subnet}.50", lab.others("h3")
        labels = ("failover=majority", "volume-copies=2", "volume-interval=1s", f"floating-ip={floating}")  # as `kith protect` sets them
        lab[0].kith_docker("config", "create", "hba", "-", text="host all all all trust\n")
        lab[0].kith_docker("service", "create", "-d", "--name=db", "--no-resolve-image", "--publish=5432:5432", "--config=hba",
                           "--env=POSTGRES_PASSWORD=lab", "--mount=source=db,target=/var/lib/postgresql/data",
                           *(f"--label=io.kith.{label}" for label in labels), "lab/postgres:1", "postgres", "-c", "hba_file=/hba")
        client, results = Committer(lab, [floating]), []
        for _ in range(asked.cuts):
            for host in hosts:
                if not host.init:
                    boot(host)
                    host.start_agent()
            heir = wait_standby(lab["h3"], timeout=180)
            wait_survivable(lab)
            with client.running():
                time.sleep(WARM_UP_S)
                with TURN:
                    time.sleep(1 + random.random())
                    cut = cut_power(next(host for host in hosts if host is not heir))
                    outage = client.first_after(cut).acknowledged - cut
            results.append(show("postgres", phases(heir, cut) | {"outage": outage, "lost": client.lost_before(cut)}))
        return results


def patroni(name: str, timing: dict[str, int], asked: argparse.Namespace) -> list[Figures]:
    with Lab(3, disk_mb=1000) as lab:
        cluster, results = Patroni(lab, timing), []
        hosts = {host.address: host for host in cluster.databases}
        client = Committer(lab, list(hosts))
        for _ in range(asked.cuts):
            for host in hosts.values():
                if not host.init:
                    boot(host)
                    cluster.start(host)
            with client.running():
                wait_for(lambda: client.query(client.commits[-1].address, "select state from pg_stat_replication where replay_lag < '1s'")
                         == ["streaming"], 180, "the replica follows", every=0.5)
                lab.each(lambda host: host.drive.sync())  # Python does not sync what it has compiled
                time.sleep(random.uniform(1, 1 + timing.get("loop_wait", 10)))
                with TURN if timing else contextlib.nullcontext():
                    cut = cut_power(hosts[client.commits[-1].address])
                    outage = client.first_after(cut).acknowledged - cut
            results.append(show(name, {"outage": outage, "lost": client.lost_before(cut)}))
        return results


def wordpress(asked: argparse.Namespace) -> list[Figures]:
    WordPress.build_images()
    with Lab(3, disk_mb=DISK_MB) as lab:
        owner, hosts, results = Owner(lab, WordPress), lab.others("h3"), []
        start_with_witness(lab)
        with TURN:
            visitor = owner.start_under_compose(lab[0])
            owner.run(lab[0], f"kith protect --yes --address {owner.floating}")
        visitor.address = owner.floating
        for number in range(asked.cuts):
            for host in hosts:
                if not host.init:
                    with TURN:
                        owner.boot(host)
            primary = owner.database_host()
            heir, = (host for host in hosts if host is not primary)
            visitor.store(f"before-{number}")
            owner.wait_protected(heir)
            lab.each(lambda host: host.drive.sync())  # Docker does not sync images
            with TURN:
                time.sleep(1 + random.random())
                cut = cut_power(primary)
                wait_for(lambda: not visitor.fault(), 120, "WordPress shows every post and upload")
                outage = time.monotonic() - cut
            results.append(show("wordpress", phases(heir, cut) | {"outage": outage}))
        return results


def processor_time(pid: int) -> float:
    """Of a process and its children. Unlike /proc, its CPU clock is exact and includes the threads that have ended."""
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    return time.clock_gettime(~pid << 3 | 2) + sum(processor_time(int(child)) for child in children)  # see clock_getcpuclockid(3)


def idle_cost(lab: Lab, seconds: int) -> Figures:
    def counters() -> Figures:
        return {"kB/s": sum(map(sent_bytes, lab)) / 1000, "% of a core": 100 * sum(processor_time(host.agent.pid) for host in lab)}

    time.sleep(SETTLE_S)
    wait_survivable(lab)
    before = counters()
    time.sleep(seconds)
    return {name: (value - before[name]) / seconds for name, value in counters().items()}


def idle(asked: argparse.Namespace) -> list[Figures]:
    with Lab(3) as lab:
        folder = own_folders(lab)
        start_with_witness(lab)
        service = {"image": lab.image, "restart": "always", "volumes": ["data:/data"],
                   "command": ["sh", "-c", "exec 3>>/data/rows; date >&3; exec /lab/term"]}

        def protect(number: int) -> None:
            file = f"{folder}/app{number}/compose.yaml"
            put(lab[0], file, json.dumps({"services": {"app": service}, "volumes": {"data": {}}}))
            lab[0].run("env", f"KITH_SOCKET={lab[0].kith_socket}", lab[0].binary, "protect", "--yes", "-f", file, timeout=300)

        protect(0)
        one = show("idle, 1 project", idle_cost(lab, asked.seconds))
        with TURN, ThreadPoolExecutor(5) as pool:
            list(pool.map(protect, range(1, PROJECTS)))
        return [one, show(f"idle, {PROJECTS} projects", idle_cost(lab, asked.seconds))]


PARTS: dict[str, Callable[[argparse.Namespace], list[Figures]]] = {
    "postgres": postgres,
    "patroni": functools.partial(patroni, "patroni", {}),
    "patroni-ttl5": functools.partial(patroni, "patroni-ttl5", {"ttl": 5, "loop_wait": 1, "retry_timeout": 2}),
    "wordpress": wordpress,
    "idle": idle,
}


def report(results: dict[str, list[Figures]]) -> bool:
    """Whether the targets of the parts that ran are met."""
    targets = []
    if "idle" in results:
        one, many = results.pop("idle")
        targets += [(f"idle {name}, {PROJECTS} projects to one", many[name] / one[name], 2.0) for name in one]
    for part, cuts in results.items():
        print(f"{part}, from the cut:")
        for name in cuts[0]:
            print(f"  {name:10} {summary([cut[name] for cut in cuts])}")
    outage = {part: statistics.median(cut["outage"] for cut in cuts) for part, cuts in results.items()}
    if "postgres" in outage:
        targets.append(("seconds of acknowledged writes lost, at worst", max(cut["lost"] for cut in results["postgres"]), 1.5))
        if "patroni" in outage:
            targets.append(("PostgreSQL's outage to Patroni's", outage["postgres"] / outage["patroni"], 0.25))
        if "patroni-ttl5" in outage:
            print(f"PostgreSQL's outage to Patroni's with ttl 5: {outage['postgres'] / outage['patroni-ttl5']:.2f}")
    if "wordpress" in outage:
        targets.append(("seconds until WordPress answers", outage["wordpress"], 8.0))
    for name, value, most in targets:
        print(f"{name}: {value:.2f}; the target of {most} is {'met' if value <= most else 'missed'}")
    return all(value <= most for _, value, most in targets)


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./run bench takeover")
    parser.add_argument("parts", nargs="*", default=list(PARTS), help=", ".join(PARTS))
    parser.add_argument("--cuts", type=int, default=10, help="power cuts in each part (10)")
    parser.add_argument("--seconds", type=int, default=60, help="length of each idle measurement (60)")
    parser.add_argument("--together", action="store_true", help="run the parts side by side")
    asked = parser.parse_args(argv)
    if not set(asked.parts) <= set(PARTS) or min(asked.cuts, asked.seconds) < 1:
        parser.error(f"choose parts from {', '.join(PARTS)}, and numbers from 1")
    with ProcessPoolExecutor(len(asked.parts) if asked.together else 1, multiprocessing.get_context("fork")) as pool:
        runs = {part: pool.submit(PARTS[part], asked) for part in asked.parts}
    failures = {part: error for part, run in runs.items() if (error := run.exception())}
    for error in failures.values():
        traceback.print_exception(error)
    met = report({part: run.result() for part, run in runs.items() if part not in failures})
    return 0 if met and not failures else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
