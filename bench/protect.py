"""What it costs to protect a running WordPress project: commands, edits, and the outage against `docker compose down` and `up`.

    ./run bench protect [--rounds N]

Each round starts from three hosts without kith, and measures both outages with the same client at the first host's address.
"""

import statistics
import sys

from sides import Lab, number, summary

from owner import DISK_MB, Owner
from visitors import Outage, WordPress


def measure(lab: Lab) -> tuple[float, float]:
    """The outages of Compose and of kith."""
    owner, first = Owner(lab, WordPress), lab[0]
    visitor = owner.start_under_compose(first)
    with Outage(visitor) as compose:
        owner.run(first, "docker compose down && docker compose up -d")
    owner.commands.clear()
    with Outage(visitor) as kith:
        owner.install()
        owner.run(first, f"kith protect --yes --address {owner.floating}")
    assert owner.state(first)["protection"] == "protected", owner.state(first)
    print(f"  Compose {compose.seconds:.2f} s, kith {kith.seconds:.2f} s; "
          f"{len(owner.commands)} commands, {len(owner.changed_files(first))} files changed", flush=True)
    return compose.seconds, kith.seconds


def main(argv: list[str]) -> None:
    WordPress.build_images()
    rounds = []
    for _ in range(number(argv, "rounds", 3)):
        with Lab(3, systemd=True, disk_mb=DISK_MB) as lab:
            rounds.append(measure(lab))
    for name, outages in zip(("docker compose down and up", "kith protect"), zip(*rounds)):
        print(f"outage of {name}: {summary(outages)}")
    print(f"kith minus Compose: median {statistics.median(kith - compose for compose, kith in rounds):+.2f} s")


if __name__ == "__main__":
    main(sys.argv[1:])
