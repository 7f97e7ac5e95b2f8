"""`kith stats` for all hosts, against `docker stats --no-stream` on one of them.

    ./run bench stats [--containers 200] [--runs 7]

The containers are spread over five hosts. It also times `kith stats` while one host is frozen.
"""

import json
import statistics
import sys
import time
from collections.abc import Callable

from sides import Lab, number


def seconds_of(command: Callable[[], object]) -> float:
    begun = time.monotonic()
    command()
    return time.monotonic() - begun


def main(argv: list[str]) -> None:
    containers, runs = int(number(argv, "containers", 200)), int(number(argv, "runs", 7))
    with Lab(5, patient=True) as lab:
        lab.start_agents()
        first = lab[0]
        for service in range(containers // 10):
            first.kith_docker("service", "create", "-d", "--name", f"s{service}", "--replicas", "10", lab.image)
            lab.wait_running(f"s{service}", 10, 120)
        time.sleep(10)  # the burst of starting is not what is measured
        seen = json.loads(first.cli("stats", "--format", "json"))
        assert sum(one["containers"] for one in seen["services"]) == containers // 10 * 10, seen
        commands = {"kith stats": lambda: first.cli("stats"), "docker stats --no-stream": lambda: first.docker("stats", "--no-stream")}
        turns = [{name: seconds_of(command) for name, command in commands.items()} for _ in range(runs)]
        lab[4].freeze()
        silent = seconds_of(commands["kith stats"])
        lab[4].thaw()
    ours, theirs = (statistics.median(turn[name] for turn in turns) for name in commands)
    print(f"stats: {containers} containers on 5 hosts, medians of {runs}")
    print(f"  kith stats {ours:.2f} s, docker stats --no-stream {theirs:.2f} s, ratio {ours / theirs:.2f}")
    print(f"  with a host that does not answer: {silent:.2f} s")


if __name__ == "__main__":
    main(sys.argv[1:])
