"""Running tasks that are replaced while other services are created and removed, Swarm and kith on three hosts.

    ./run bench stillness [swarm] [kith] [--services N] [--against BINARY]

Three services with two replicas each keep running. The others come in waves of ten, each wave constrained to one host.
`--against` adds a run of that binary of kith.
"""

import sys

from sides import Kith, Lab, Swarm, create, number, remove, sides, wait_for

WATCHED = ("chat", "mail", "wiki")
WAVE = 10


def measure(side: Kith | Swarm, services: int) -> int:
    lab = side.lab
    seen: set[str] = set()

    def look() -> int:
        now = [one["Id"] for host in lab for name in WATCHED for one in host.engine.containers(name)]
        seen.update(now)
        return len(now)

    def settle() -> None:
        wait_for(lambda: look() == 2 * len(WATCHED) and side.at_rest(), 120, "no replica is moving", every=0.2)

    for name in WATCHED:
        create(side, name, 2)
        lab.wait_running(name, 2, 60)
    settle()
    first = len(seen)
    for begin in range(0, services, WAVE):
        host = lab.names[begin // WAVE % len(lab.names)]
        names = [f"other{index}" for index in range(begin, min(begin + WAVE, services))]
        for name in names:
            create(side, name, 1, options=("--constraint", f"node.hostname=={host}", "--stop-grace-period", "0s"))
            lab.wait_running(name, 1, 60)
            look()
        settle()
        for name in names:
            remove(side, name)
            look()
        settle()
    return len(seen) - first


def main(argv: list[str]) -> None:
    services = number(argv, "services", 50)
    for kind in sides(argv):
        with Lab(3, patient=True) as lab:
            print(f"  {kind.name:6} {measure(kind(lab), services)} tasks replaced beside {services} other services", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
