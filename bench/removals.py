"""What old removals cost: one sync that repairs a missed update, and the memory of an idle agent.

    ./run bench removals [--removals N]

Each removal is of a service that was updated twice. The stores of the sync also hold 200 services.
"""

import statistics
import subprocess
import sys
import time
from pathlib import Path

from sides import Lab, number, wait_for
from host import Host, kith_binary
from memory import memory_of

ROUNDS = 5
SETTLE_S = 70  # the agent returns free memory once a minute


def program(*arguments: object) -> str:
    path = Path(kith_binary()).parent.parent / "tests/state/removals_bench"
    return subprocess.run([path, *map(str, arguments)], check=True, stdout=subprocess.PIPE, text=True).stdout


def documents(host: Host) -> int:
    return int(host.kith.get("/kith/v1/status")["counters"]["documents"])


def main(argv: list[str]) -> None:
    counts = (0, number(argv, "removals", 50_000))
    syncs: dict[int, list[list[float]]] = {count: [] for count in counts}
    for _ in range(ROUNDS):
        for count in counts:
            syncs[count].append([float(word) for word in program("sync", count).split()])
    rows = {name: [statistics.median(run[column] for run in syncs[count]) for count in counts]
            for column, name in enumerate(("microseconds of a sync", "bytes of a sync"))}
    with Lab(2, patient=True) as plain, Lab(2, patient=True) as old:
        program("fill", counts[1], old[0].data_dir, "lab")
        for lab in (plain, old):
            lab.start_agents(timeout=120)
        wait_for(lambda: documents(old[1]) > counts[1], 120, "the second host has the removals")
        time.sleep(SETTLE_S)
        for index, name in enumerate(("MB resident, read from disk", "MB resident, sent by a peer")):
            rows[name] = [memory_of(lab[index].agent.pid).resident for lab in (plain, old)]
    print(f"removals: none against {counts[1]}")
    for name, (without, with_them) in rows.items():
        print(f"  {name:30}{without:10.1f}{with_them:10.1f}{with_them / without:8.2f} times")


if __name__ == "__main__":
    main(sys.argv[1:])
