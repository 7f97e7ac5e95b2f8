#!/usr/bin/env python3
"""Runs kith on two virtual machines with Debian 13 and 12, and a third host beside them. README.md in this folder has the details."""

import argparse
import os
import pdb
import shutil
import sys
import time
import traceback
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "lab"))

import encryption  # noqa: E402
import outages  # noqa: E402
import swarm_import  # noqa: E402
import tutorials  # noqa: E402
import uninstall  # noqa: E402
from disks import disk  # noqa: E402
from downloads import Unavailable  # noqa: E402
from guest import kvm_works  # noqa: E402
from host import REPO, kith_binary  # noqa: E402
from lab import end_in_order_on_signals  # noqa: E402
from scenario import CLUSTER, HOMELAB, Scenario  # noqa: E402
from testbed import RELEASES, Testbed  # noqa: E402

LOGS = Path(REPO, "build/logs/machines")
SCENARIOS = (
    Scenario("cluster-tutorial", tutorials.cluster, CLUSTER, fresh=True),
    Scenario("overlay", encryption.overlay, CLUSTER),
    Scenario("protect-tutorial", tutorials.protected_host, HOMELAB, fresh=True),
    Scenario("power-cut", outages.power_cut, HOMELAB),
    Scenario("reboot", outages.reboot, HOMELAB),
    Scenario("freeze", outages.frozen, HOMELAB),
    Scenario("pause", outages.paused, HOMELAB),
    Scenario("pause-cut-off", outages.paused_and_cut_off, HOMELAB),
    Scenario("uninstall", uninstall.nothing_is_left, HOMELAB),
    Scenario("import", swarm_import.under_steady_clients, HOMELAB, fresh=True),
)


def describe(lab: Testbed) -> None:
    for guest in lab.guests:
        info = guest.engine.get("/info")
        assert (info["CgroupDriver"], info["CgroupVersion"]) == ("systemd", "2"), info
        lab.report(f"{guest.name}: {info['OperatingSystem']}, Linux {guest.kernel}, Docker {info['ServerVersion']}")


def passes(scenario: Scenario, lab: Testbed, debug: bool) -> bool:
    begun = time.monotonic()
    lab.note(f"scenario {scenario.name}")
    try:
        scenario.body(lab)
    except Exception:
        print(f"{traceback.format_exc()}FAILED  {scenario.name:20} {time.monotonic() - begun:5.0f} s   ({lab.logs})", flush=True)
        if debug:
            pdb.post_mortem()
        return False
    print(f"ok      {scenario.name:20} {time.monotonic() - begun:5.0f} s", flush=True)
    return True


def run_on_new_hosts(waiting: list[Scenario], debug: bool) -> list[bool]:
    """Takes scenarios from the front for as long as they can share the hosts. A failure ends that."""
    first, results = waiting[0], []
    logs = LOGS / first.name
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    with Testbed(first.hosts.names, first.hosts.witness, logs) as lab:
        describe(lab)
        results.append(passes(waiting.pop(0), lab, debug))
        while results[-1] and waiting and waiting[0].hosts == first.hosts and not waiting[0].fresh:
            results.append(passes(waiting.pop(0), lab, debug))
        lab.save_logs(logs)
    return results


def main() -> int:
    known = [scenario.name for scenario in SCENARIOS]
    parser = argparse.ArgumentParser(prog="./run machines", description="Runs kith on virtual machines with Debian 13 and 12.")
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=f"default: all of {', '.join(known)}")
    parser.add_argument("--list", action="store_true", help="name the scenarios and end")
    parser.add_argument("--pdb", action="store_true", help="after a failure, keep the hosts and start Python's debugger")
    asked = parser.parse_args()
    if unknown := [name for name in asked.names if name not in known]:
        parser.error(f"there is no scenario '{unknown[0]}'; choose from {', '.join(known)}")
    waiting = [scenario for scenario in SCENARIOS if scenario.name in (asked.names or known)]
    if asked.list:
        print("\n".join(f"{scenario.name:18} {scenario.body.__doc__}" for scenario in waiting))
        return 0
    end_in_order_on_signals()
    results: list[bool] = []
    try:
        if not os.access(binary := kith_binary(), os.X_OK):
            parser.error(f"KITH_BINARY: '{binary}' is no program")
        disks = [disk(release) for release in RELEASES]
        print("the guests use KVM" if kvm_works(disks[0]) else "KVM does not work here, so the guests are emulated", flush=True)
        while waiting:
            results += run_on_new_hosts(waiting, asked.pdb)
    except (Unavailable, FileNotFoundError) as error:
        print(f"machines: {error}", file=sys.stderr)
    failed = results.count(False) + len(waiting)
    print(f"{results.count(True)} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
