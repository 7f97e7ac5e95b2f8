"""The ARM binaries in dist/, and a binary built from a fresh clone. `./run release --check` runs these."""

import json
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from bare_host import strip
from cases import Skip, case, create, slots, views_agree, wait_known
from downloads import cached, output_of
from host import REPO
from installation import fail_a_stack_over, form_cluster
from lab import wait_for

sys.path.append(f"{REPO}/packaging")

from builds import TARGETS  # noqa: E402

GIT = ("git", "-c", "safe.directory=*")


def from_a_fresh_clone():
    def build(folder):
        with tempfile.TemporaryDirectory(dir=folder) as clone:
            output_of(*GIT, "clone", "-q", f"file://{REPO}", clone)
            subprocess.run([f"{clone}/run", "build"], check=True)
            shutil.copy(f"{clone}/build/src/kith", folder)

    return cached("kith-clone", output_of(*GIT, "-C", REPO, "rev-parse", "HEAD"), build) / "kith"


def emulated(lab, name):
    """A script that runs the released binary of that target."""
    tarballs = list(Path(REPO, "dist").glob(f"kith-*-linux-{name}.tar.gz"))
    if not tarballs:
        raise Skip(f"dist/ has no build for {name}; run `./run release`")
    folder = Path(lab.dir, name)
    folder.mkdir()
    output_of("tar", "-C", folder, "--strip-components=1", "-xf", tarballs[0])
    (folder / "run").write_text(f'#!/bin/sh\nexec {shlex.join([*TARGETS[name].emulator, f"{folder}/kith"])} "$@"\n')
    (folder / "run").chmod(0o755)
    return folder / "run"


@case(hosts=2, agents=False, systemd=True, images=("nginx",), long=True, needs=(from_a_fresh_clone,))
def a_binary_from_a_fresh_clone_forms_a_cluster_and_fails_a_stack_over(lab):
    for host in lab:
        host.binary = from_a_fresh_clone()
    assert f"(commit {output_of(*GIT, '-C', REPO, 'rev-parse', 'HEAD')[:12]})" in lab[0].cli("version")
    lab.each(strip)
    form_cluster(*lab)
    fail_a_stack_over(lab)


@case(hosts=5, agents=False, long=True)
def arm_agents_join_and_compute_the_same_placement(lab):
    """They are witnesses, because qemu-user passes no netfilter or eBPF calls to the kernel."""
    workers, witnesses = list(lab)[:3], list(lab)[3:]
    for host, name in zip(witnesses, ("arm64", "armv7")):
        host.binary = emulated(lab, name)
        host.write_config(engine={"docker": "none"}, gossip={"profile": "wan"})
    for host, weight in zip(workers, (1, 7, 1000)):
        host.write_config(node={"name": host.name, "address": host.address, "weight": weight}, gossip={"profile": "wan"})
    lab.each(lambda host: host.start_agent(timeout=60))
    wait_for(lambda: all(len(host.workers()) == 3 for host in lab) and views_agree(list(lab)), 60, "all five have met")
    # A drained host and a manual balance leave moves to plan, which is where the 128-bit arithmetic counts.
    workers[2].kith_docker("node", "update", "--availability", "drain", workers[2].name)
    wait_for(lambda: views_agree(list(lab)), 30)
    services = {"small": 3, "large": 5}
    for host, (service, count) in zip(witnesses, services.items()):
        create(host, service, count, options=("--reserve-memory", "64M", "--label", "io.kith.rebalance=manual"))
        lab.wait_running(service, count, 60)
        wait_known(lab, service, 60)
    workers[2].kith_docker("node", "update", "--availability", "active", workers[2].name)

    def placement(host):
        return json.dumps([host.kith.get("/kith/v1/moves"), *(host.kith.get(f"/kith/v1/explain/{service}.{slot}")
                                                              for service, count in services.items() for slot in range(1, count + 1))])

    wait_for(lambda: workers[0].kith.get("/kith/v1/moves") and len(set(map(placement, lab))) == 1, 60, "the same answers", every=0.5)
    for host in witnesses:
        for slot, (node,) in slots(lab, "large").items():
            assert node in host.kith.get(f"/kith/v1/explain/large.{slot}")["verdict"]
