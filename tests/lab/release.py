#!/usr/bin/env python3
"""The released kith, and a cluster that uses every format it stores.

Run as a program, it writes that cluster's files to tests/formats/<version>. Do so once for each release.
"""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from cases import create, views_agree, wait_each_once
from downloads import cached, output_of
from host import REPO, Host
from lab import Lab, wait_for

VERSION = "0.1.0"
COMMIT = "5d57d9a"
SAMPLES = Path(REPO) / "tests" / "formats"
SECRET = "sample secret"
PORT = 8080
REPLICAS = {"web": 3, "notes": 1, "leader": 1}


def binary() -> Path:
    """Built from this repository's history on first use."""
    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as source:
            output_of("git", "-c", f"safe.directory={REPO}", "-C", REPO, "archive", "-o", f"{source}/source.tar", COMMIT)
            output_of("tar", "-C", source, "-xf", f"{source}/source.tar")
            subprocess.run([f"{source}/run", "build"], check=True)
            shutil.copy(f"{source}/build/src/kith", folder)

    return cached(f"kith-{VERSION}", COMMIT, build) / "kith"


def start_cluster(lab: Lab) -> None:
    """On three hosts. The release's networks need an engine older than 28, and its updates a client older than 29."""
    for host in lab:
        host.binary = binary()
    lab.start_agents()
    first = lab["h1"]
    first.kith_docker("secret", "create", "word", "-", text=SECRET)
    first.kith_docker("config", "create", "motd", "-", text="welcome")
    first.kith_docker("network", "create", "-d", "overlay", "--attachable", "app")
    first.kith_docker("node", "update", "--label-add", "disk=ssd", "h1")
    create(first, "web", 3, "/lab/web", options=("--network", "app", "-p", f"{PORT}:80", "--secret", "word", "--config", "motd"))
    wait_each_once(lab, "web", 3, 60)
    create(first, "notes", 1, options=("--constraint", "node.hostname==h1", "--mount", "source=notes,target=/data",
                                       "--mount", "target=/scratch", "--secret", "word"))
    create(first, "leader", 1, options=("--label", "io.kith.failover=majority"))
    first.cli("key", "add")
    for service, count in REPLICAS.items():
        wait_each_once(lab, service, count, 60)
    wait_for(lambda: views_agree(list(lab)), 20, "the hosts agree")


def objects(host: Host) -> dict[str, Any]:
    """What users have created, as the API shows it."""
    found: dict[str, Any] = {kind: {one["ID"]: one["Spec"] for one in host.kith.get(f"/{kind}")}
                             for kind in ("services", "secrets", "configs")}
    found["networks"] = {one["Id"]: [one["Name"], one["IPAM"]["Config"]]
                         for one in host.kith.get("/networks") if one["Driver"] == "overlay"}
    return found


def key_ids(host: Host) -> list[str]:
    return sorted(key["id"] for key in host.kith.get("/kith/v1/keys"))


def write_samples(folder: Path) -> None:
    folder.mkdir(parents=True)
    with Lab(3, engine="26", client="26") as lab:
        start_cluster(lab)
        host = lab["h1"]
        host.cli("backup", str(folder / "backup"))
        container = host.engine.containers("notes")[0]
        facts = {"key": lab.key, "key_ids": key_ids(host), "node": host.kith.get("/info")["Swarm"]["NodeID"], "objects": objects(host),
                 "container": {"name": container["Names"][0].lstrip("/"), "labels": container["Labels"]}}
        (folder / "expected.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
        host.stop_agent()
        shutil.copytree(host.data_dir, folder / "data_dir", ignore=shutil.ignore_patterns("lock", "guard.*"))
    print(f"wrote {os.path.relpath(folder)}")


if __name__ == "__main__":
    write_samples(SAMPLES / VERSION)
