"""A host with 15 projects, 40 containers and 100 mounts is protected in place, and loses its power.

    ./run bench host [--cuts N] [--seconds N]

docs/benchmarks.md has the method.
"""

import argparse
import functools
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sides import Lab, summary, wait_for

from homelab import GATE, Homelab, running, service, site, starts
from host import Host
from takeover import cut_power, idle_cost

PROJECTS, FIRST_PORT, STARTS = 15, 8000, 15
PORTS = range(FIRST_PORT, FIRST_PORT + PROJECTS)


def add_project(home: Homelab, number: int) -> None:
    services = {"app": site(FIRST_PORT + number, networks=["default", "proxy"], depends_on=["db"],
                            volumes=["./data:/data", "./config:/config", f"../appdata/{number}:/media"]),
                "db": service("exec 3>>/rows/log; date >&3", volumes=["rows:/rows", "/scratch", "./dumps:/dumps"])}
    if number < 10:
        services["cache"] = service(volumes=["cache:/cache"])
    home.up(f"app{number}", services, volumes={"rows": {}, "cache": {}}, networks={"proxy": {"external": True}})


def wait_sites(home: Homelab, address: str) -> None:
    for port in PORTS:
        home.wait_page(port, " ok", 300, address=address)


def plain_start(home: Homelab) -> float:
    """All containers at once, as Docker starts them at a boot."""
    host = home.primary
    names = sorted(running(host))
    host.docker("stop", *names, timeout=300)
    begun = time.monotonic()
    with ThreadPoolExecutor(len(names)) as pool:
        for name in names:
            pool.submit(host.engine.call, "POST", f"/containers/{name}/start", timeout=120)
        wait_sites(home, host.address)
        seconds = time.monotonic() - begun
    wait_for(lambda: len(running(host)) == len(names), 120, "all containers run")
    return seconds


def failed_requests(home: Homelab) -> int:
    """While the host is being protected."""
    failed = 0
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(home.protect)
        while not command.done():
            for port in PORTS:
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


def memory_mb(pid: int) -> float:
    """Of a process and its children, with their common program counted once."""
    def fields(one: int) -> dict[str, int]:
        lines = Path(f"/proc/{one}/status").read_text().splitlines()
        return {line.split(":")[0]: int(line.split()[1]) for line in lines if line.startswith("Rss")}

    family = [fields(int(one)) for one in (str(pid), *Path(f"/proc/{pid}/task/{pid}/children").read_text().split())]
    return (sum(one["RssAnon"] for one in family) + max(one["RssFile"] for one in family)) / 1000


def failover(home: Homelab, primary: Host) -> float:
    home.wait_protected(primary, timeout=300)
    cut = cut_power(primary)
    wait_sites(home, home.floating)
    return time.monotonic() - cut


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=30)
    asked = parser.parse_args()
    with Lab(3) as lab:
        home = Homelab(lab)
        hosts = [home.primary, home.standby]
        home.primary.docker("network", "create", "proxy")
        add_project(home, 0)
        home.run(home.primary, f"cd app0; kith protect --in-place --yes --address {home.floating}")
        one = idle_cost(lab, asked.seconds)
        home.run(home.primary, "kith eject --all --yes")
        wait_for(lambda: not home.primary.path(GATE).exists(), 60, "the gate is gone")
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(functools.partial(add_project, home), range(1, PROJECTS)))
        plain = [plain_start(home) for _ in range(asked.cuts)]
        ungated = statistics.median(start_time(home.primary, "app0-cache-1") for _ in range(STARTS))

        before, begun = starts(home.primary), time.monotonic()
        failed = failed_requests(home)
        restarted = len(before.items() - starts(home.primary).items())
        print(f"protecting {len(before)} containers: {time.monotonic() - begun:.0f} s")
        gated = statistics.median(start_time(home.primary, "app0-cache-1") for _ in range(STARTS))
        print(f"a container's start: {1000 * gated:.0f} ms, and {1000 * ungated:.0f} ms without the gate")
        many = idle_cost(lab, asked.seconds)
        print("idle: " + ", ".join(f"{many[name]:.2f} {name} against {one[name]:.2f}" for name in one))
        memory = max(memory_mb(host.agent.pid) for host in hosts)
        outages = []
        for _ in range(asked.cuts):
            if not hosts[1].init:
                home.boot(hosts[1])
            outages.append(failover(home, hosts[0]))
            print(f"  power cut of {hosts[0].name}: {outages[-1]:.1f} s")
            hosts.reverse()
    print(f"until every site answers: {summary(outages)}; plain Docker: {summary(plain)}")
    targets = [("restarts and failed requests", restarted + failed, 0),
               ("seconds more than plain Docker", statistics.median(outages) - statistics.median(plain), 5),
               ("a start, to one without the gate", gated / ungated, 1.1),
               *((f"idle {name}, to one project", many[name] / one[name], 2) for name in one),
               ("MB on a host", memory, 100)]
    for name, value, most in targets:
        print(f"{'met   ' if value <= most else 'MISSED'} {name}: {value:.2f}, target {most}")
    return int(any(value > most for _, value, most in targets))


if __name__ == "__main__":
    sys.exit(main())
