"""What five idle agents cost: resident and anonymous memory, share of a core, bytes to disk and on the wire.

    ./run bench idle [--seconds N] [--overlay] [--against BINARY]

With --overlay, the service has an overlay network, and so the hosts have tunnels. wireguard-go's processor time is listed apart.
With --against, a second cluster runs that binary during the same seconds.
"""

import contextlib
import os
import statistics
import sys
import time
from pathlib import Path

from sides import Kith, Lab, create, number, overlay_options
from host import Host, kith_binary
from linux import cpu_seconds, io_counters, wakeups
from memory import memory_of


def sent_bytes(host):
    with open(f"/proc/{host.init.pid}/net/dev") as devices:
        for line in devices:
            name, _, counters = line.partition(":")
            if name.strip() == "eth0":
                return int(counters.split()[8])
    return 0


def descendants(pid: int) -> list[int]:
    children = [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    return children + [one for child in children for one in descendants(child)]


def counters(host: Host) -> dict[str, float]:
    pid = host.agent.pid
    return {"% of a core": 100 * cpu_seconds(pid), "wake-ups/s": wakeups(pid), "bytes/s to disk": io_counters(pid)["write_bytes"],
            "bytes/s sent": sent_bytes(host), "% in wireguard-go": 100 * sum(map(cpu_seconds, descendants(host.wireguard.pid)))}


def gauges(host: Host) -> dict[str, float]:
    memory, process = memory_of(host.agent.pid), Path(f"/proc/{host.agent.pid}")
    return {"MB resident": memory.resident, "MB anonymous": memory.anonymous, "threads": len(os.listdir(process / "task")),
            "open files": len(os.listdir(process / "fd")), "processes on the host": len(list(host.path("/proc").glob("[0-9]*")))}


def main(argv):
    binaries = [kith_binary(), *([os.path.abspath(argv[argv.index("--against") + 1])] if "--against" in argv else [])]
    with contextlib.ExitStack() as stack:
        labs = [stack.enter_context(Lab(5)) for _ in binaries]
        for lab, binary in zip(labs, binaries):
            for host in lab:
                host.binary = binary
            side = Kith(lab)
            create(side, "web", 10, options=overlay_options(side, argv))
            lab.wait_running("web", 10, 60)
        time.sleep(10)  # let the burst of starting settle: this is the idle state
        before = {host: counters(host) for lab in labs for host in lab}
        begun = time.monotonic()
        time.sleep(number(argv, "seconds", 60))
        span = time.monotonic() - begun
        costs = {host: {name: (count - before[host][name]) / span for name, count in counters(host).items()} | gauges(host)
                 for host in before}
    print(f"idle: the mean of 5 agents, a service of 10 replicas, {span:.0f} s")
    print(" against ".join(f"{binary} ({os.stat(binary).st_size / 1e6:.1f} MB)" for binary in binaries))
    for name in costs[labs[0][0]]:
        print(f"  {name:22}" + "".join(f"{statistics.mean(costs[host][name] for host in lab):12.2f}" for lab in labs))


if __name__ == "__main__":
    main(sys.argv[1:])
