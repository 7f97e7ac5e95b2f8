"""A Swarm that kith has imported, as releases since 0.6.0 store it. The samples have Swarm's own state too, which holds the way back.

h1 is Swarm's manager and h2 its worker. h3 is kith's witness. On h2, db has a secret and a volume, and the job `once` has ended.
"""

from pathlib import Path
from typing import Any

import release_project
import suggestions
from lab import Lab, wait_for
from release_project import BUSYBOX, IMAGE
from specs import as_stored
from systemd_host import SystemdHost

LAB = release_project.LAB | {"br_netfilter": True}
SWARM_STATE = "/var/lib/docker/swarm"
CERTIFICATES_LAST = "175000h"  # as long as Swarm's root certificate


def services(host: SystemdHost) -> dict[str, Any]:
    return {one["ID"]: as_stored(one["Spec"]) for one in host.kith.get("/services")}


def inside(host: SystemdHost, script: str) -> list[str]:
    """The words that it prints in db's container, whoever runs that."""
    def container() -> str:
        found, = (one["Id"] for one in host.engine.get("/containers/json") if one["Labels"].get("sample") == "db")
        return str(found)

    return list(host.docker("exec", wait_for(container, 120, "db runs", every=0.5), "/busybox", "sh", "-ec", script).split())


def job_runs(host: SystemdHost) -> int:
    return len(host.run("cat", "/var/lib/docker/volumes/runs/_data/runs").split())


def _create(manager: SystemdHost, name: str, script: str, *options: str) -> None:
    manager.docker("service", "create", "-d", "--no-resolve-image", "--name", name, "--container-label", f"sample={name}",
                   "--constraint", "node.hostname==h2", "--mount", f"type=bind,src={BUSYBOX},dst=/busybox,ro", *options,
                   IMAGE, "/busybox", "sh", "-c", script)


def write_samples(folder: Path, binary: Path) -> None:
    folder.mkdir()
    with Lab(**LAB, patient=True) as lab:
        manager, worker, _ = lab
        release_project.start_cluster(lab, binary)
        manager.docker("save", "-o", f"{lab.dir}/image.tar", IMAGE)
        worker.docker("load", "-i", f"{lab.dir}/image.tar")
        manager.docker("swarm", "init", "--advertise-addr", manager.address, "--cert-expiry", CERTIFICATES_LAST)
        token = manager.docker("swarm", "join-token", "-q", "worker").strip()
        worker.docker("swarm", "join", "--token", token, f"{manager.address}:2377", "--advertise-addr", worker.address)
        manager.docker("secret", "create", "word", "-", text="word\n")
        manager.docker("network", "create", "-d", "overlay", "app")
        _create(manager, "once", "echo run >> /data/runs", "--mode", "replicated-job", "--mount", "src=runs,dst=/data")
        _create(manager, "db", "trap exit TERM; /busybox sleep 1d & wait", "--secret", "word", "--mount", "src=rows,dst=/data",
                "--network", "app", "--endpoint-mode", "dnsrr")
        inside(worker, "echo swarm >> /data/rows")
        wait_for(lambda: "complete" in [task["Status"]["State"] for task in manager.engine.get("/tasks")], 60, "the job has ended")
        suggestions.run(manager, "kith import swarm --yes", limit=400)
        inside(worker, "echo kith >> /data/rows")
        wait_for(lambda: all(services(host) == services(manager) for host in lab), 60, "the hosts agree", every=1)
        assert job_runs(worker) == 1
        release_project.save_samples(folder, lab, None, {"services": services(manager)}, (SWARM_STATE,))
