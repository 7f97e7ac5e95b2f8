"""CPU time of `kith volume prune` with ten times the volumes, and with ten times the files.

    ./run bench prune [--volumes N] [--files N]

A project is protected and ejected, and the prune then removes its former standby copies. The time is that of both hosts' agents
and copiers, so other load on the machine hardly changes it.
"""

import sys
import time

from sides import Lab, number, wait_for

import versions
from copies import copier_pid
from homelab import Homelab, service

MOST_RATIO = 12


def cpu_ms(home: Homelab) -> float:
    """By each process's CPU clock, which includes the threads that have ended."""
    pids = [pid for host in (home.primary, home.standby) for pid in (host.agent.pid, copier_pid(host))]
    return 1000 * sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def measure(volumes: int, files: int) -> float:
    """Of one prune, with so many files in each volume."""
    names = [f"v{index}" for index in range(volumes)]
    with Lab(2, lean=True, patient=True) as lab:
        home = Homelab(lab)
        home.up("shop", {"app": service(volumes=[f"{name}:/v/{name}" for name in names])}, volumes={name: {} for name in names})
        home.primary.docker_exec("shop-app-1", "sh", "-c", f"for v in /v/*; do for i in $(seq {files}); do echo $i > $v/$i; done; done")
        home.run(home.primary, "kith protect --all --yes")
        home.wait_protected(home.primary, "shop", timeout=600)
        home.run(home.primary, "kith eject --all --yes")
        wait_for(lambda: home.run(home.primary, "kith volume prune --dry-run").count("shop_v") >= volumes, 120, "it is kept", every=2)
        before = cpu_ms(home)
        said = home.primary.cli("volume", "prune", "--yes", timeout=600)
        used = cpu_ms(home) - before
        assert said.count("Removed shop_v") == volumes, said
        return used


def main(argv: list[str]) -> int:
    volumes, files = number(argv, "volumes", 20), number(argv, "files", 5000)
    versions.compose()
    worst = 0.0
    for what, count in (("volumes", volumes), ("files", files)):
        if count == 0:
            continue
        few, many = (measure(size, 1) if what == "volumes" else measure(1, size) for size in (count, 10 * count))
        print(f"{count} and {10 * count} {what}: {few:.0f} ms and {many:.0f} ms, {many / few:.1f} times", flush=True)
        worst = max(worst, many / few)
    print(f"prune: at worst {worst:.1f} times the CPU; the target is {MOST_RATIO}")
    return 0 if worst <= MOST_RATIO else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
