"""Requests for one object, in a cluster with 800 services against one with 50.

    ./run bench inspect_one [--few N] [--many N] [--rounds N]

Two separate agents are asked in turns, so that other load on the machine affects both alike. Every service has a virtual IP on one
overlay network, a secret, and a pending task. The one that is asked for runs.
"""

import statistics
import sys
import time

from sides import Lab, number, wait_for

from host import Host

TARGET = "/services/one"
MOST_RATIO = 1.5


def populate(host: Host, count: int) -> dict[str, str]:
    """Returns the routes to ask, by their names."""
    host.kith.call("POST", "/networks/create", {"Name": "app", "Driver": "overlay", "IPAM": {"Config": [{"Subnet": "10.16.0.0/12"}]}})
    task = {"ContainerSpec": {"Image": "lab:1"}, "Networks": [{"Target": "app"}]}
    host.kith.call("POST", "/services/create", {"Name": "one", "TaskTemplate": task})
    for index in range(1, count):
        pending = task | {"Placement": {"Constraints": ["node.hostname==none"]}}
        host.kith.call("POST", "/services/create", {"Name": f"s{index}", "TaskTemplate": pending})
        host.kith.call("POST", "/secrets/create", {"Name": f"s{index}", "Data": "eA=="})
    running = wait_for(lambda: [one for one in host.tasks("one") if one["Status"]["State"] == "running"], 60, "the task runs")[0]
    return {TARGET: TARGET,
            "/services/ID": f"/services/{running['ServiceID']}",
            "/tasks/ID": f"/tasks/{running['ID']}",
            "/tasks of the service": "/tasks?filters=%7B%22service%22:%5B%22one%22%5D%7D",
            "/services/one/logs": "/services/one/logs?stdout=1",
            "/containers/ID/json": f"/containers/{running['Status']['ContainerStatus']['ContainerID']}/json",
            "/secrets/s1": "/secrets/s1",
            "/networks/app": "/networks/app",
            "/nodes/self": "/nodes/self"}


def milliseconds(host: Host, route: str) -> float:
    begun = time.monotonic()
    status, body = host.kith.raw("GET", route)
    assert status == 200, body
    return 1000 * (time.monotonic() - begun)


def main(argv: list[str]) -> int:
    counts = number(argv, "few", 50), number(argv, "many", 800)
    ratios = {}
    with Lab(2, patient=True) as lab:
        for host in lab:
            host.start_agent(cluster=host.name, join=[host.address])
        routes = [populate(host, count) for host, count in zip(lab, counts)]
        print(f"{'median with':26} {counts[0]:>7}    {counts[1]:>7} services")
        for name in routes[0]:
            samples = [[milliseconds(host, own[name]) for host, own in zip(lab, routes)] for _ in range(number(argv, "rounds", 100))]
            few, many = (statistics.median(column) for column in zip(*samples))
            ratios[name] = many / few
            print(f"  {name:24} {few:7.2f} ms {many:7.2f} ms {many / few:5.2f} times")
    print(f"inspect_one: one of {counts[1]} services takes {ratios[TARGET]:.2f} times as long as one of {counts[0]}; "
          f"the target is {MOST_RATIO}")
    return 0 if ratios[TARGET] <= MOST_RATIO else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
