"""A failover with a witness as the third voter, against one with a full member there, and the memory of each.

    ./run bench witness [--cuts N]

Two labs run side by side, and take turns. docs/benchmarks.md has the method.
"""

import argparse
import contextlib
import re
import statistics
import time
from pathlib import Path

from sides import Lab, wait_for

from commit_rig import outer_pid
from homelab import Homelab, site

PORT = 8001
SETTLE_S = 25  # a voter that has just started grants nothing


class Witnessed(Homelab):
    only_votes = True


def protect(home: Homelab) -> None:
    home.up("shop", {"app": site(PORT)})
    wait_for(lambda: home.run(home.primary, "kith protect --all --dry-run"), 60, "the plan passes", every=1)
    home.protect("--stay")


def fail_over(home: Homelab) -> float:
    home.wait_protected(home.primary)
    home.lab.each(lambda host: [drive.sync() for drive in host.drives])
    failed = home.primary
    failed.unplug()
    begun = time.monotonic()
    failed.power_off()
    home.primary, home.standby = home.standby, failed
    wait_for(lambda: "shop ok" in home.get(PORT), 60, "the standby serves", every=0.02)
    took = time.monotonic() - begun
    home.boot(failed)
    time.sleep(SETTLE_S)
    return took


def memory_mib(home: Homelab, key: str) -> float:
    assert home.witness
    pid = outer_pid(home.witness, int(home.run(home.witness, "systemctl show --value --property MainPID kith")))
    return int(re.findall(rf"{key}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, default=5)
    cuts = parser.parse_args().cuts
    with contextlib.ExitStack() as labs:
        homes = [kind(labs.enter_context(Lab(3, witness=True, systemd=True, disk_mb=2000))) for kind in (Witnessed, Homelab)]
        for home in homes:
            protect(home)
        turns = [[fail_over(home) for home in homes] for _ in range(cuts)]
        print("turns:", "; ".join(" and ".join(f"{took:.2f}" for took in turn) for turn in turns))
        results = {"failover, s": [statistics.median(one) for one in zip(*turns)]}
        for name, key in (("resident", "VmRSS"), ("anonymous", "RssAnon")):
            results[f"{name} memory, MiB"] = [memory_mib(home, key) for home in homes]
        for name, (witness, member) in results.items():
            print(f"{name}: witness {witness:.2f}, full member {member:.2f}, ratio {witness / member:.2f}")


if __name__ == "__main__":
    main()
