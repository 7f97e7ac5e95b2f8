"""How long a floating address does not answer after its holder's cable is cut: kith beside Debian's keepalived with its defaults.

    ./run bench floating [--rounds N]

Two hosts each run a web server on a published port. A third machine connects every 20 ms, so its ARP cache is warm. The outage is the
longest time between the starts of two connections that were answered without a retransmission.
"""

import itertools
import os
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from sides import Lab, number, summary, wait_for
from cases import views_agree
from downloads import cached, unpack_debian
from host import Host
from lan import holders
from traffic import Client, ask_once

ADDRESS = "10.77.0.53"
GOAL = 0.5
KEEPALIVED = f"""vrrp_instance site {{
  interface eth0
  virtual_router_id 53
  virtual_ipaddress {{
    {ADDRESS}/32
  }}
}}
"""


def start_keepalived(hosts: list[Host]) -> Callable[[], bool]:
    root = cached("keepalived", "bookworm", lambda folder: unpack_debian("bookworm", ["keepalived"], folder, dependencies=True))
    libraries = ":".join(str(path) for pattern in ("lib/*-linux-*", "usr/lib/*-linux-*") for path in root.glob(pattern))
    for host in hosts:
        host.docker("run", "-d", "-p", "80:80", host.lab.image, "/lab/web")
        settings = Path(host.dir, "keepalived.conf")
        settings.write_text(KEEPALIVED)
        host.spawn(str(next(root.glob("lib/*/ld-linux*"))), "--library-path", libraries, os.fspath(root / "usr/sbin/keepalived"),
                   "--dont-fork", "--vrrp", "--no-syslog", "--use-file", str(settings),
                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return lambda: True


def start_kith(hosts: list[Host]) -> Callable[[], bool]:
    lab = hosts[0].lab
    lab.start_agents(hosts)
    hosts[0].kith_docker("service", "create", "-d", "--name", "web", "--mode", "global", "-p", "80:80",
                         "--label", f"io.kith.floating-ip={ADDRESS}", lab.image, "/lab/web")
    return lambda: views_agree(hosts) and lab.running("web", hosts) == 2


def outage(lab: Lab, whole: Callable[[], bool]) -> float:
    *hosts, client = lab
    wait_for(lambda: whole() and len(holders(hosts, ADDRESS)) == 1 and ask_once(client, ADDRESS, 80, patience=1), 60, "one holder")
    time.sleep(5 + random.random())  # a takeover by the returned host is over, and the cut falls anywhere between two heartbeats
    holder, = holders(hosts, ADDRESS)
    with Client(client, ADDRESS, 80, patience=0.9) as polled:
        time.sleep(0.3)
        lab.cut(holder.name)
        time.sleep(5.5)
    lab.heal(holder.name)
    attempts = sorted(polled.attempts)
    answered = [one.begun for one in attempts if not one.fault] + [attempts[-1].begun]
    return float(max(later - earlier for earlier, later in itertools.pairwise(answered)))


def main(argv: list[str]) -> int:
    medians = {}
    for name, start in (("keepalived", start_keepalived), ("kith", start_kith)):
        with Lab(3) as lab:
            whole = start(list(lab)[:2])
            outages = [outage(lab, whole) for _ in range(number(argv, "rounds", 7))]
        medians[name] = statistics.median(outages)
        print(f"{name}: {summary(outages)}", flush=True)
    ratio = medians["kith"] / medians["keepalived"]
    print(f"kith's outage is {ratio:.2f} of keepalived's; goal {GOAL}")
    return 0 if ratio <= GOAL else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
