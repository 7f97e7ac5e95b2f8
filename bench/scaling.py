"""CPU time of each listing with ten times the tasks, services or secrets.

    ./run bench scaling [--size N] [--rounds N]

Two separate agents hold N and 10 N objects (ten times as many for tasks). They are asked in turns, so that other load on the
machine affects both alike. The tasks are pending, which makes the agent work out a reason for each.
"""

import base64
import statistics
import sys
from collections.abc import Callable

from sides import Lab, number, wait_for

from host import Host
from linux import cpu_seconds

MOST_RATIO = 12
OF_TASKS = ("/metrics", "/kith/v1/status", "/kith/v1/services", "/kith/v1/tasks", "/kith/v1/moves", "/services?status=true", "/tasks")
OF_SECRETS = ("/metrics", "/secrets")


def create_service(host: Host, name: str, replicas: int) -> None:
    task = {"ContainerSpec": {"Image": "lab:1"}, "Placement": {"Constraints": ["node.hostname==none"]}}
    host.kith.call("POST", "/services/create", {"Name": name, "TaskTemplate": task, "Mode": {"Replicated": {"Replicas": replicas}}})


def add_secrets(host: Host, count: int) -> None:
    for index in range(count):
        host.kith.call("POST", "/secrets/create", {"Name": f"s{index}", "Data": base64.b64encode(bytes(4096)).decode()})


def add_tasks(host: Host, count: int) -> None:
    create_service(host, "big", count)
    wait_for(lambda: len(host.tasks()) == count, 30)


def add_services(host: Host, count: int) -> None:
    for index in range(count):
        create_service(host, f"s{index}", 2)
    wait_for(lambda: len(host.tasks()) == 2 * count, 30)


def cpu_ms(host: Host, route: str) -> float:
    before = cpu_seconds(host.agent.pid)
    status, body = host.kith.raw("GET", route)
    assert status == 200, body
    host.kith.raw("GET", "/kith/v1/keys")  # answered once the agent has freed the listing
    return float(1000 * (cpu_seconds(host.agent.pid) - before))


def compare(lab: Lab, what: str, add: Callable[[Host, int], None], count: int, routes: tuple[str, ...], rounds: int) -> float:
    """Prints a line per route and returns the worst ratio."""
    add(lab["h1"], count)
    add(lab["h2"], 10 * count)
    print(f"{count} and {10 * count} {what}")
    worst = 0.0
    for route in routes:
        samples = [[cpu_ms(host, route) for host in lab] for _ in range(rounds)]
        few, many = (statistics.median(column) for column in zip(*samples))
        print(f"  {route:24} {few:7.1f} ms {many:7.1f} ms {many / few:5.1f} times")
        worst = max(worst, many / few)
    return worst


def main(argv: list[str]) -> int:
    size, rounds = number(argv, "size", 100), number(argv, "rounds", 15)
    with Lab(2) as lab:
        for host in lab:
            host.start_agent(cluster=host.name, join=[host.address])
        ratios = [compare(lab, "tasks", add_tasks, 10 * size, OF_TASKS, rounds)]
        for host in lab:
            host.kith.call("DELETE", "/services/big")
        ratios.append(compare(lab, "secrets", add_secrets, size, OF_SECRETS, rounds))
        ratios.append(compare(lab, "services", add_services, size, OF_TASKS, rounds))
    print(f"scaling: at worst {max(ratios):.1f} times the CPU; the target is {MOST_RATIO}")
    return 0 if max(ratios) <= MOST_RATIO else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
