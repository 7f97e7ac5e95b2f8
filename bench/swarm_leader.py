"""A failover while Swarm is installed and loses its leader, against one after `docker swarm leave`.

    ./run bench swarm_leader [--rounds N] [--three]

Two managers and a witness, or with --three, three managers. Swarm's leader is the primary of a service with a standby, `majority`
and an overlay network. The time is from its power cut until the standby's Docker runs the service. Each cut has new hosts, and
the two sides take turns.
"""

import statistics
import sys
import time

from sides import Lab, number, summary, wait_for

import managers
from copies import wait_standby
from majority import protect

SETTLE_S = 15  # for the short lease, and the standby's image and network


def failover(three: bool, leave: bool) -> float:
    with Lab(3, witness=not three, br_netfilter=True) as lab:
        hosts = managers.form(lab)
        leader = hosts[0]
        managers.start_agents(lab)
        for host in reversed(hosts) if leave else ():
            host.docker("swarm", "leave", "--force")
        leader.kith_docker("network", "create", "-d", "overlay", "app")
        protect(leader, "volume-copies=2", "failover=majority", "volume-interval=1s", options=("--network", "app"))
        time.sleep(SETTLE_S)
        lab.wait_running("db", 1, 120, [leader])
        standby = wait_standby(leader, lag=10, timeout=90)
        assert leave or leader.engine.get(f"/nodes/{leader.name}")["ManagerStatus"].get("Leader"), "Swarm has another leader"
        leader.power_off()
        begun = time.monotonic()
        wait_for(lambda: standby.engine.running("db"), 180, "it fails over")
        return time.monotonic() - begun


def main(argv: list[str]) -> None:
    times: dict[str, list[float]] = {"installed": [], "left": []}
    for _ in range(number(argv, "rounds", 5)):
        for side, found in times.items():
            found.append(failover("--three" in argv, leave=side == "left"))
            print(f"  Swarm {side:10}{found[-1]:.2f} s", flush=True)
    for side, found in times.items():
        print(f"Swarm {side}: {summary(found)}")
    print(f"  ratio {statistics.median(times['installed']) / statistics.median(times['left']):.2f}; the target is at most 1.1")


if __name__ == "__main__":
    main(sys.argv[1:])
