"""Two data hosts and a witness, and services that fail over by majority."""

import os
from collections.abc import Sequence

from copies import wait_standby
from folders import mount_own_folder
from host import Host
from lab import Lab
from polling import wait_for

MAJORITY = ("volume-copies=2", "failover=majority")
BACK_WITHIN = 30  # as promised: 20 s of the last lease, by a clock that may be slow by 1 s, two tries of up to 3 s, and a start


def start_with_witness(lab: Lab) -> None:
    lab["h3"].write_config(engine={"docker": "none"})
    lab.start_agents(ready=False)
    wait_for(lambda: all(len(host.ready_nodes()) == 3 and len(host.workers()) == 2 for host in lab), 60, "all are one cluster")


def protect(host: Host, *labels: str, options: Sequence[str] = ()) -> Host:
    """The service `db`, whose data starts on that host. Returns its standby."""
    host.docker("run", "--rm", "--network", "none", "-v", "db:/data", host.lab.image, "sh", "-c", "echo years > /data/rows")
    host.kith_docker("service", "create", "-d", "--no-resolve-image", "--name", "db", "--mount", "src=db,dst=/data",
                     *(f"--label=io.kith.{label}" for label in labels), *options, host.lab.image)
    return wait_standby(host, lag=60, timeout=90)


def inside(host: Host, script: str) -> list[str]:
    return host.docker("exec", host.engine.containers("db")[0]["Id"], "sh", "-ec", script).split()


def rows_after_takeover(host: Host, seconds: float) -> list[str]:
    wait_for(lambda: host.engine.running("db"), seconds, f"db runs on {host.name}", every=0.3)
    return inside(host, "cat /data/rows")


def boot(*hosts: Host) -> None:
    for host in hosts:
        host.power_on()
        mount_own_folder(host)
        for other in host.lab.others(host.name):
            if other.init:
                other.run("ip", "neighbour", "flush", "to", host.address)
        host.start_agent(timeout=60, **({"engine": {"docker": "none"}} if host.name == "h3" else {}))


class Log:
    """Who wrote, from the shared file."""

    def __init__(self, lab: Lab) -> None:
        self.folder = os.path.join(lab.dir, "shared")
        self.path = os.path.join(self.folder, "log")
        os.makedirs(self.folder)
        open(self.path, "x").close()  # every host has the data from the start

    def lines(self) -> list[list[str]]:
        if not os.path.exists(self.path):
            return []
        with open(self.path) as file:
            return [line.split() for line in file if line.endswith("\n")]

    def last(self) -> tuple[str, str] | tuple[None, None]:
        """(container, host) of who wrote last."""
        lines = self.lines()
        return (lines[-1][0], lines[-1][1]) if lines else (None, None)

    def check(self) -> int:
        """The number of writers; each wrote before the next did."""
        lines = self.lines()
        order: list[tuple[str, str, str]] = []
        for container, host, up in lines:
            if not order or order[-1][0] != container:
                assert all(one[0] != container for one in order), f"{container} on {host} writes again at {up}, after {order[-3:]}"
                order.append((container, host, up))
        return len(order)


def guard_of(host: Host) -> int | None:
    """The process id of its guard; None: it has none."""
    wanted = ["kith", "guard", host.data_dir, ""]
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/cmdline") as file:
                if file.read().split("\0") == wanted:
                    return int(pid)
        except (FileNotFoundError, ProcessLookupError):
            pass
    return None
