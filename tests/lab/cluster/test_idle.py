"""An idle cluster costs next to nothing, and the binary needs nothing."""

import base64
import json
import os
import shutil
import subprocess
import time

from cases import case, create, wait_each_once
from host import kith_binary
from lab import wait_for
from linux import cpu_seconds, io_counters, wakeups
from memory import memory_of


@case(hosts=5, agents=False, seconds=240)
def five_idle_agents_rest(lab, long):
    for host in lab:
        host.write_config(log={"level": "info"})
    lab.start_agents()
    create(lab["h1"], "web", 10)
    wait_each_once(lab, "web", 10, 30)
    time.sleep(15)
    span = 600 if long else 60
    before = {host.name: (cpu_seconds(host.agent.pid), wakeups(host.agent.pid), io_counters(host.agent.pid)["write_bytes"]) for host in lab}
    time.sleep(span)
    found = []
    for host in lab:
        cpu, woken, disk = before[host.name]
        found.append((host.name, memory_of(host.agent.pid), round(100 * (cpu_seconds(host.agent.pid) - cpu) / span, 3),
                      round((wakeups(host.agent.pid) - woken) / span, 1),
                      io_counters(host.agent.pid)["write_bytes"] - disk))
    print("        (host, MB, % of a core, wakeups a second, bytes to disk): " + " ".join(map(str, found)), flush=True)
    assert all(written == 0 for _, _, _, _, written in found), found
    # What a wakeup costs hangs on what else the machine does: `./run bench idle` measures it.
    assert all(a_second < 20 for _, _, _, a_second, _ in found), found


@case(hosts=2, seconds=240)
def memory_is_returned_after_large_secrets_are_removed(lab):
    first = lab["h1"]
    before = {host: memory_of(host.agent.pid).anonymous for host in lab}

    def growth():
        return [round(memory_of(host.agent.pid).anonymous - before[host], 2) for host in lab]

    sizes = [450_000, 60_000, 60_000] * 20  # malloc maps the large ones, and takes the others from the heap
    for number, size in enumerate(sizes):
        spec = {"Name": f"s{number}", "Data": base64.b64encode(os.urandom(size)).decode()}
        assert first.kith.raw("POST", "/secrets/create", json.dumps(spec), timeout=30)[0] == 201
    wait_for(lambda: len(lab["h2"].kith.get("/secrets")) == len(sizes), 60, "h2 has every secret", every=1)
    assert min(growth()) > 10, growth()
    for number in range(len(sizes)):
        assert first.kith.raw("DELETE", f"/secrets/s{number}", timeout=30)[0] == 204

    def returned():
        assert max(growth()) < 4, growth()
        return True

    wait_for(returned, 40, "the memory is returned", every=0.5)


@case(hosts=1, agents=False)
def the_binary_runs_in_an_empty_root(lab):
    host = lab["h1"]
    host.write_config()
    root = os.path.join(host.dir, "root")
    os.makedirs(root)
    shutil.copy(kith_binary(), os.path.join(root, "kith"))
    shutil.copy(host.config_path, os.path.join(root, "kith.yaml"))
    assert host.run("chroot", root, "/kith", "version").startswith("kith ")
    host.run("chroot", root, "/kith", "agent", "--check", "--config", "/kith.yaml")
    headers = subprocess.run(["readelf", "-l", "-h", kith_binary()], check=True, capture_output=True, text=True).stdout
    assert "DYN" in headers and "INTERP" not in headers
