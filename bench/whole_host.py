"""A host with 15 projects, 40 containers and 100 mounts is protected in place, and loses its power.

    ./run bench host [protect] [gate] [idle] [cuts] [--cuts N] [--seconds N] [--projects N] [--alone | --release FILE]

Without a word it runs all parts. `protect`, `idle` and `cuts` are repeated with release 0.5.0.
That is compiled on first use, unless --release names its binary.
docs/benchmarks.md has the method.
"""

import argparse
import functools
import json
import statistics
import sys
import time
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sides import Lab, wait_for

import release
from homelab import GATE, Homelab, running, service, site, starts
from host import Host
from runner import positive
from takeover import Figures, cut_power, idle_cost, phases, show

PROJECTS, FIRST_PORT, STARTS = 15, 8000, 15
PARTS, RELEASE = ("protect", "gate", "idle", "cuts"), "0.5.0"


def add_project(home: Homelab, number: int) -> None:
    services = {"app": site(FIRST_PORT + number, networks=["default", "proxy"], depends_on=["db"],
                            volumes=["./data:/data", "./config:/config", f"../appdata/{number}:/media"]),
                "db": service("exec 3>>/rows/log; date >&3", volumes=["rows:/rows", "/scratch", "./dumps:/dumps"])}
    if number < 10:
        services["cache"] = service(volumes=["cache:/cache"])
    home.up(f"app{number}", services, volumes={"rows": {}, "cache": {}}, networks={"proxy": {"external": True}})


def wait_sites(home: Homelab, ports: range, address: str) -> None:
    for port in ports:
        home.wait_page(port, " ok", 300, address=address)


def plain_start(home: Homelab, ports: range) -> float:
    """All containers at once, as Docker starts them at a boot."""
    host = home.primary
    names = sorted(running(host))
    host.docker("stop", *names, timeout=300)
    begun = time.monotonic()
    with ThreadPoolExecutor(len(names)) as pool:
        for name in names:
            pool.submit(host.engine.call, "POST", f"/containers/{name}/start", timeout=120)
        wait_sites(home, ports, host.address)
        seconds = time.monotonic() - begun
    wait_for(lambda: len(running(host)) == len(names), 120, "all containers run")
    return seconds


def failed_requests(home: Homelab, ports: range) -> int:
    """While the host is being protected."""
    failed = 0
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(home.protect)
        while not command.done():
            for port in ports:
                try:
                    failed += " ok" not in home.get(port, address=home.primary.address)
                except OSError:
                    failed += 1
            time.sleep(0.2)
        command.result()
    return failed


def start_time(host: Host, name: str) -> float:
    host.docker("stop", name)
    time.sleep(0.5)
    begun = time.monotonic()
    host.engine.call("POST", f"/containers/{name}/start")
    return time.monotonic() - begun


def start_ms(host: Host) -> float:
    return 1000 * statistics.median(start_time(host, "app0-cache-1") for _ in range(STARTS))


def memory_mb(pid: int) -> float:
    """Of a process and its children, with their common program counted once."""
    def fields(one: int) -> dict[str, int]:
        lines = Path(f"/proc/{one}/status").read_text().splitlines()
        return {line.split(":")[0]: int(line.split()[1]) for line in lines if line.startswith("Rss")}

    family = [fields(int(one)) for one in (str(pid), *Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]
    return (sum(one["RssAnon"] for one in family) + max(one["RssFile"] for one in family)) / 1000


def failover(home: Homelab, ports: range, primary: Host, heir: Host) -> Figures:
    home.wait_protected(primary, timeout=300)
    cut = cut_power(primary)
    wait_sites(home, ports, home.floating)
    outage = time.monotonic() - cut
    steps = phases(heir, cut)
    return show(f"power cut of {primary.name}",
                {"outage": outage, "after the lease": outage - steps["lease"], "promotion": steps["promoted"] - steps["lease"]})


def made_since(host: Host, since: float) -> int:
    """The containers, networks and volumes that its Docker has created. Each rehearsal creates some."""
    query = urllib.parse.urlencode({"since": since, "until": time.time(), "filters": json.dumps({"event": ["create"]})})
    status, events = host.engine.raw("GET", f"/events?{query}")
    assert status == 200, events
    return len(events.splitlines())


def measure(parts: set[str], asked: argparse.Namespace, binary: Path | None = None) -> Figures:
    """In one lab, with this kith or the one under test. Protecting is always measured."""
    found: Figures = {}
    ports = range(FIRST_PORT, FIRST_PORT + asked.projects)
    with Lab(3) as lab:
        for host in lab:
            host.binary = binary and binary.absolute()
        home = Homelab(lab)
        hosts = [home.primary, home.standby]
        home.primary.docker("network", "create", "proxy")
        add_project(home, 0)
        if "idle" in parts:
            home.run(home.primary, f"cd app0; kith protect --in-place --yes --address {home.floating}")
            found |= {f"{name} for one project": value for name, value in idle_cost(lab, asked.seconds).items()}
            home.run(home.primary, "kith eject --all --yes")
            wait_for(lambda: not home.primary.path(GATE).exists(), 60, "the gate is gone")
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(functools.partial(add_project, home), range(1, asked.projects)))
        if "cuts" in parts and not binary:
            found["plain start"] = statistics.median(plain_start(home, ports) for _ in range(asked.cuts))
        if "gate" in parts:
            found["ms without the gate"] = start_ms(home.primary)

        before, begun = starts(home.primary), time.monotonic()
        found["failed requests"] = failed_requests(home, ports)
        found |= {"protecting": time.monotonic() - begun, "containers": len(before),
                  "restarts": len(before.items() - starts(home.primary).items())}
        if "gate" in parts:
            found["ms with the gate"] = start_ms(home.primary)
        if "idle" in parts:
            home.wait_protected(home.primary)
            since = time.time()
            found |= idle_cost(lab, asked.seconds)
            found |= {"rehearsed": made_since(home.standby, since), "MB": max(memory_mb(host.agent.pid) for host in hosts)}
        cuts = []
        for _ in range(asked.cuts if "cuts" in parts else 0):
            if not hosts[1].init:
                home.boot(hosts[1])
            cuts.append(failover(home, ports, *hosts))
            hosts.reverse()
    found |= {name: statistics.median(one[name] for one in cuts) for name in (cuts[0] if cuts else ())}
    return show(RELEASE if binary else "this build", found)


def targets(parts: set[str], ours: Figures, old: Figures) -> Iterator[tuple[str, float, float]]:
    """The name, the value and the most that it may be."""
    yield "restarts and failed requests", ours["restarts"] + ours["failed requests"], 0
    if old:
        yield f"protecting, to {RELEASE}", ours["protecting"] / old["protecting"], 1.5
    if "gate" in parts:
        yield "a start, to one without the gate", ours["ms with the gate"] / ours["ms without the gate"], 1.1
    if "idle" in parts:
        for name, most in (("kB/s", 2), ("% of a core", 1.5)):
            yield f"idle {name}, to one project", ours[name] / ours[f"{name} for one project"], most
        if old:
            yield f"idle % of a core, to {RELEASE}", ours["% of a core"] / old["% of a core"], 1
        yield "containers, networks and volumes that an idle standby creates", ours["rehearsed"], 0
        yield "MB on a host", ours["MB"], 100
    if "cuts" in parts:
        yield "seconds more than plain Docker", ours["outage"] - ours["plain start"], 5
        yield "from the lease until every site answers, to plain Docker's start", ours["after the lease"] / ours["plain start"], 1.05
    if "cuts" in parts and old:
        yield f"a power cut, to {RELEASE}", ours["outage"] / old["outage"], 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", metavar="PART")
    parser.add_argument("--cuts", type=positive, default=3)
    parser.add_argument("--seconds", type=positive, default=30)
    parser.add_argument("--projects", type=positive, default=PROJECTS)
    parser.add_argument("--alone", action="store_true", help=f"do not measure {RELEASE}")
    parser.add_argument("--release", type=Path, metavar="FILE", help=f"an optimised binary of {RELEASE}")
    asked = parser.parse_args()
    if unknown := [part for part in asked.parts if part not in PARTS]:
        parser.error(f"there is no part '{unknown[0]}'; choose from {', '.join(PARTS)}")
    if asked.release and not asked.release.is_file():
        parser.error(f"--release: {asked.release} is no file")
    parts = set(asked.parts or PARTS)
    compared = None if asked.alone or parts == {"gate"} else asked.release or release.binary(RELEASE, optimised=True)
    ours = measure(parts, asked)
    judged = list(targets(parts, ours, measure(parts - {"gate"}, asked, compared) if compared else {}))
    for name, value, most in judged:
        print(f"{'met   ' if value <= most else 'MISSED'} {name}: {value:.2f}, target {most}")
    return int(any(value > most for _, value, most in judged))


if __name__ == "__main__":
    sys.exit(main())
