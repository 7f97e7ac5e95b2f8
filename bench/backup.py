"""Memory that a backup of a full store adds to the agent, and the slowest answer during a backup and a restore.

    ./run bench backup [--secrets N]
"""

import base64
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from sides import Lab, number

from host import Host
from linux import resident_bytes

MOST_MB = 64
SECRET_BYTES = 500_000
FULL_STORE = 200  # secrets


def measure(host: Host, command: str, file: str) -> float:
    """Runs the command and returns the MB by which the agent's peak memory exceeded its memory before."""
    process = Path(f"/proc/{host.agent.pid}")
    (process / "clear_refs").write_text("5")  # resets the peak
    before = resident_bytes(host.agent.pid)
    begun = time.monotonic()
    slowest = 0.0
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(host.cli, command, file, timeout=300)
        while not running.done():
            asked = time.monotonic()
            host.kith.get("/kith/v1/nodes")
            slowest = max(slowest, time.monotonic() - asked)
            time.sleep(0.02)
        running.result()
    peak = 1024 * int((process / "status").read_text().split("VmHWM:")[1].split()[0])
    added: float = (peak - before) / 1e6
    print(f"{command}: {os.path.getsize(file) / 1e6:.0f} MB in {time.monotonic() - begun:.1f} s, "
          f"{added:.0f} MB of memory added, slowest answer {1000 * slowest:.0f} ms")
    return added


def main(argv: list[str]) -> int:
    names = [f"s{index}" for index in range(number(argv, "secrets", FULL_STORE))]
    with Lab(1) as lab:
        lab.start_agents()
        host = lab["h1"]
        file = os.path.join(lab.dir, "kith.backup")
        for name in names:
            host.kith.call("POST", "/secrets/create", {"Name": name, "Data": base64.b64encode(os.urandom(SECRET_BYTES)).decode()})
        added = measure(host, "backup", file)
        for name in names:
            host.kith.call("DELETE", f"/secrets/{name}")
        measure(host, "restore", file)
        assert len(host.kith.get("/secrets")) == len(names)
    print(f"target: a backup adds at most {MOST_MB} MB")
    return 0 if added <= MOST_MB else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
