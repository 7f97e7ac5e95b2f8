"""The longest outage of a service during `kith import swarm`, against `docker service update --force` under Swarm.

    ./run bench swarm_import [--rounds N]

One Swarm of three hosts has all three services. Each round updates them one after the other, imports them, and gives them back.
A client on the manager asks each published port every 50 ms. An outage is the longest time between two answers.
The ports are in host mode, because Swarm's ingress needs IPVS. That hides the 2 s for which Swarm withdraws a task before it stops it.
"""

import contextlib
import statistics
import sys
from collections.abc import Callable

from sides import Lab, number, wait_for

import swarms
from traffic import Client, ask_once

SERVICES = {
    "web": ("h1", ()),
    "store": ("h2", ("--mount", "src=store,dst=/data", "--secret", "key")),
    "checked": ("h3", ("--health-cmd", "wget -qO- 127.0.0.1", "--health-interval", "2s")),
}
PORT = 8080


def outages(lab: Lab, action: Callable[[], object]) -> dict[str, float]:
    host = lab[0]

    def wait_answers() -> None:
        for name, (place, _) in SERVICES.items():
            wait_for(lambda: ask_once(host, lab[place].address, PORT, patience=1), 120, f"{name} answers")

    wait_answers()
    with contextlib.ExitStack() as stack:
        clients = {name: stack.enter_context(Client(host, lab[place].address, PORT, every=0.05, patience=0.5))
                   for name, (place, _) in SERVICES.items()}
        action()
        wait_answers()
    found = {}
    for name, client in clients.items():
        attempts = sorted(client.attempts)
        times = [attempts[0].begun, *(one.begun for one in attempts if not one.fault), attempts[-1].begun]
        found[name] = max(after - before for before, after in zip(times, times[1:]))
    return found


def main(argv: list[str]) -> None:
    longest: dict[str, list[float]] = {"update": [], "import": []}
    with Lab(3, patient=True, br_netfilter=True) as lab:
        manager = lab[0]
        swarms.form(lab)
        lab.start_agents(timeout=60)
        manager.docker("secret", "create", "key", "-", text="value")
        manager.docker("network", "create", "-d", "overlay", "app")
        for name, (place, options) in SERVICES.items():
            swarms.create(manager, name, "--network", "app", "--publish", f"published={PORT},target=80,mode=host",
                          "--constraint", f"node.hostname=={place}", *options, command=("/lab/web",))

        def update() -> None:
            for name in SERVICES:
                manager.docker("service", "update", "--force", "--no-resolve-image", name, timeout=300)

        actions = {"update": update, "import": lambda: swarms.run(manager), "undo": lambda: swarms.run(manager, "--undo")}
        swarms.wait_settled(manager)
        for _ in range(number(argv, "rounds", 3)):
            for name, action in actions.items():
                found = outages(lab, action)
                print(f"  {name:7}" + ", ".join(f"{service} {seconds:.2f} s" for service, seconds in found.items()), flush=True)
                longest.get(name, []).append(max(found.values()))
    update_s, import_s = (statistics.median(times) for times in longest.values())
    print(f"longest outage, median: update --force {update_s:.2f} s, import {import_s:.2f} s")
    print(f"  ratio {import_s / update_s:.2f}; the target is at most 2")


if __name__ == "__main__":
    main(sys.argv[1:])
