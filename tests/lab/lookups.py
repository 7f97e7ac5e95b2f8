"""DNS queries from a container, and an upstream resolver on a host."""

import json
import os
import subprocess
import sys

from host import Host
from lab import HERE

ABSENT = "absent"
DNS = os.path.join(HERE, "dns.py")


def look_up(host: Host, container: str, name: str, kind: str = "a") -> list[str] | str:
    """What busybox makes of a name in a container: addresses, or names of an address; none; or ABSENT."""
    # busybox turns an address around unless it is told what to ask for.
    done = host.docker("exec", container, "nslookup", *([] if kind == "ptr" else [f"-type={kind}"]), name, check=False)
    if "NXDOMAIN" in done.stdout + done.stderr:
        return ABSENT
    assert "timed out" not in done.stdout + done.stderr and "SERVFAIL" not in done.stdout, done.stdout + done.stderr
    answer = done.stdout.split("answer:")[-1]  # what stands before it is of who answered
    if kind == "ptr":
        return sorted(line.split("name = ")[1].strip() for line in answer.splitlines() if "name = " in line)
    return sorted(line.split("Address: ")[1].strip() for line in answer.splitlines() if line.startswith("Address: "))


def keep_asking(host: Host, container: str, name: str, seconds: float, every_ms: int) -> subprocess.Popen[str]:
    """A process in the container's network that asks its resolver; what it prints is said in dns.py."""
    shown = json.loads(host.docker("inspect", container))[0]
    return host.spawn("nsenter", f"--net=/proc/{shown['State']['Pid']}/ns/net", sys.executable, DNS, "ask", shown["HostConfig"]["Dns"][0],
                      name, str(seconds), str(every_ms), stdout=subprocess.PIPE, text=True)


def knows_elsewhere(host: Host, **names: str) -> None:
    """A resolver on this host that knows these; what /etc/resolv.conf of it names from now on."""
    path = os.path.join(host.dir, "resolv.conf")
    with open(path, "w") as file:
        file.write("nameserver 127.0.0.53\n")
    host.run("mount", "--bind", path, "/etc/resolv.conf")
    server = host.spawn(sys.executable, DNS, "serve", "127.0.0.53",
                        *(f"{name.replace('_', '.')}={address}" for name, address in names.items()),
                        stdout=subprocess.PIPE, text=True)
    assert server.stdout.readline() == "ready\n"
