"""From a downloaded binary on two hosts with Docker and systemd, until both are ready members of one cluster.

    ./run bench install [--rounds N]
"""

import sys
import time

from sides import Lab, number, summary, wait_for

from bare_host import shell, strip


def measure(lab: Lab) -> float:
    first, second = lab
    lab.each(strip)
    begun = time.monotonic()
    shell(first, "./kith install")
    invitation = shell(first, "kith invite")
    shell(second, "./kith install --join -", invitation)
    wait_for(lambda: all(len(host.workers()) == 2 for host in lab), 120, "both hosts are ready", every=0.01)
    return time.monotonic() - begun


def main(argv: list[str]) -> None:
    times = []
    for _ in range(number(argv, "rounds", 5)):
        with Lab(2, systemd=True) as lab:
            times.append(measure(lab))
        print(f"  {times[-1]:.2f} s", flush=True)
    print(f"install: three commands -> two ready hosts: {summary(times)}")


if __name__ == "__main__":
    main(sys.argv[1:])
