#!/usr/bin/env python3
"""The released versions of kith, and a cluster that uses every format they store.

Run as a program, it writes the files of the last release's cluster to tests/formats/<version>. Do so once for each release.
"""

import fcntl
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import release_fates
import release_project
import release_swarm
from cases import create, views_agree, wait_each_once
from copies import copies_folder, volume_path, wait_standby
from downloads import cached, output_of
from host import REPO, Host
from lab import Lab, image_tar, wait_for
from lan import deploy, on
from specs import as_stored

COMMITS = {"0.1.0": "5d57d9a", "0.2.0": "e449aaf", "0.3.0": "c4a09e0b", "0.4.0": "81b93323", "0.5.0": "c34e7ce1", "0.6.0": "2b228d04"}
FIRST, _, THIRD, FOURTH, FIFTH, *_LATER, LAST = COMMITS
SAMPLES = Path(REPO) / "tests" / "formats"
SECRET = "sample secret"
PORT, PROJECT_PORT, LOOPBACK_PORT = 8080, 8081, 8082
FLOATING = "10.77.0.80"
ROWS = b"old " * 10_000  # three blocks of the copier
PATCH, PATCH_AT = b"new ", 20_000
REPLICAS = {"web": 3, "notes": 1, "leader": 1}


def draft_compilers(source: str) -> dict[str, str]:
    """The environment in which the tree at `source` is compiled fastest without optimisation."""
    if not shutil.which("clang++-19"):
        return {}
    launcher = [f"{REPO}/packaging/compile_unit.py", *(["ccache"] if shutil.which("ccache") else [])]
    return {"CC": "clang-19", "CXX": shlex.join([*launcher, "clang++-19"]), "CCACHE_BASEDIR": source, "CCACHE_NOHASHDIR": "1"}


def binary(version: str = FIRST, optimised: bool = False) -> Path:
    """Built from this repository's history on first use. `optimised`: as it was released, for benchmarks, which takes much longer."""
    # The launcher's precompiled header replaces those that 0.2.0 makes for each library.
    draft = () if optimised else ("-Dbuildtype=plain", "-Doptimization=0", "-Db_pch=false", "-Dunity_size=48")

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory(dir=folder) as source:
            output_of("git", "-c", f"safe.directory={REPO}", "-C", REPO, "archive", "-o", f"{source}/source.tar", COMMITS[version])
            output_of("tar", "-C", source, "-xf", f"{source}/source.tar")
            # 0.1.0 has its unity builds only under sanitizers. 0.2.0 has a flag that the launcher would part from its -Xclang.
            output_of("sed", "-i", "s/^unity = sanitized ?/unity = true ?/; /-fno-pch-timestamp/d", f"{source}/meson.build")
            compilers = draft_compilers(source) if draft else {}
            jobs = os.environ.get("KITH_JOBS") or str(len(os.sched_getaffinity(0)))
            for command in (("meson", "setup", "build", *draft, "-Dwerror=false", "-Dwarning_level=0"),
                            ("ninja", "-C", "build", "-j", jobs, "src/kith")):
                subprocess.run(command, cwd=source, env=os.environ | compilers, check=True)
            shutil.copy(f"{source}/build/src/kith", folder)

    return cached(f"kith-{version}" + "-optimised" * optimised, COMMITS[version], build) / "kith"


def third_binary() -> Path:
    return binary(THIRD)


def fourth_binary() -> Path:
    return binary(FOURTH)


def fifth_binary() -> Path:
    return binary(FIFTH)


def last_binary() -> Path:
    return binary(LAST)


# A test lists one of these in `needs` for each release that it runs.
BUILDERS: dict[Callable[[], Path], str] = {binary: FIRST, third_binary: THIRD, fourth_binary: FOURTH, fifth_binary: FIFTH,
                                           last_binary: LAST}


def start_cluster(lab: Lab, version: str) -> None:
    """On three hosts."""
    for host in lab:
        host.binary = binary(version)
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


def add_standby(lab: Lab) -> None:
    """The service db on h2, with a standby copy of its volume `rows` on h1. Since 0.2.0."""
    primary = lab["h2"]
    primary.docker("volume", "create", "rows")
    (volume_path(primary, "rows") / "table").write_bytes(ROWS)
    create(primary, "db", 1, options=("--constraint", "node.hostname!=h3", "--mount", "source=rows,target=/data",
                                      "--label", "io.kith.volume-copies=2", "--label", "io.kith.volume-interval=1s"))
    assert wait_standby(primary, "rows") is lab["h1"]


def deploy_project(host: Host) -> None:
    """A Compose project with the keys that 0.2.0 added."""
    first, second, third = host.lab
    deploy(host, "site", {
        "init": {"command": "true", "restart": "no", "deploy": on(first)},
        "store": {"command": "/lab/web", "container_name": "store", "volumes": ["/data"], "ports": [f"127.0.0.1:{LOOPBACK_PORT}:80"],
                  "networks": {"default": {}, "back": {"ipv4_address": "172.29.0.53"}}, "healthcheck": {"test": "true", "interval": "5s"},
                  "depends_on": {"init": {"condition": "service_completed_successfully"}}, "deploy": on(third)},
        "front": {"command": "/lab/web", "ports": [f"0.0.0.0:{PROJECT_PORT}:80"], "networks": ["default", "back"],
                  "depends_on": {"store": {"condition": "service_healthy"}},
                  "deploy": on(second, labels={"io.kith.floating-ip": FLOATING})},
    }, networks={"back": {"internal": True, "ipam": {"config": [{"subnet": "172.29.0.0/24"}]}}})


def objects(host: Host) -> dict[str, Any]:
    """What users have created, as the API shows it."""
    found: dict[str, Any] = {kind: {one["ID"]: as_stored(one["Spec"]) for one in host.kith.get(f"/{kind}")}
                             for kind in ("services", "secrets", "configs")}
    found["networks"] = {one["Id"]: [one["Name"], one["IPAM"]["Config"]]
                         for one in host.kith.get("/networks") if one["Driver"] == "overlay"}
    return found


def key_ids(host: Host) -> list[str]:
    return sorted(key["id"] for key in host.kith.get("/kith/v1/keys"))


def stop_with_a_logged_round(standby: Host, primary: Host, target: Path) -> None:
    """Saves the standby's files when it has acknowledged PATCH and has not applied it."""
    folder = copies_folder(standby)
    copy = os.open(folder / "copy-rows", os.O_RDONLY)
    try:
        fcntl.flock(copy, fcntl.LOCK_EX)  # as an export does
        with open(volume_path(primary, "rows") / "table", "r+b") as table:
            table.seek(PATCH_AT)
            table.write(PATCH)
        wait_for(lambda: any(PATCH in path.read_bytes() for path in folder.glob("rounds-*")), 60, "the round is in the log")
        standby.stop_agent()
        target.mkdir()
        shutil.copy(folder / "ledger.json", target)
        output_of("tar", "-C", folder, "-czf", target / "rounds.tar.gz", *(path.name for path in folder.glob("rounds-*")))
        output_of("tar", "--format=posix", "-C", folder, "-czf", target / "copy-rows.tar.gz", "copy-rows")  # git keeps no times or owners
    finally:
        os.close(copy)


def install_standby(samples: Path, host: Host) -> None:
    """The ledger knows a copy by inode and birth time, which no archive keeps. Only those values and its own path are replaced."""
    def identity(path: Path) -> str:
        return ".".join(str(int(part)) for part in re.findall(r"\d+", output_of("stat", "-c", "%i %.9W", path)))

    folder = copies_folder(host)
    shutil.copytree(samples / "kith-copies", folder, ignore=shutil.ignore_patterns("*.tar.gz"))
    for archive in (samples / "kith-copies").glob("*.tar.gz"):
        output_of("tar", "-C", folder, "-xzf", archive)
    ledger = (folder / "ledger.json").read_text()
    for key, value in (("root", identity(folder / "copy-rows")), ("above", identity(folder)), ("home", f"{identity(folder)} {folder}")):
        ledger = re.sub(rf'("{key}": ?")[^"]+', rf"\g<1>{value}", ledger)
    (folder / "ledger.json").write_text(ledger)


def write_samples(folder: Path) -> None:
    folder.mkdir(parents=True)
    with Lab(3, patient=True) as lab:
        # The lab's image differs between machines. This one differs on all of them, so that no test comes to rely on the pinned image.
        lab.each(lambda host: host.import_image(image_tar(), changes=('CMD ["/lab/term"]', "ENV SAMPLE=1")))
        start_cluster(lab, LAST)
        add_standby(lab)
        host = lab["h1"]
        deploy_project(host)
        host.cli("backup", str(folder / "backup"))
        container = host.engine.containers("notes")[0]
        facts = {"key": lab.key, "key_ids": key_ids(host), "node": host.kith.get("/info")["Swarm"]["NodeID"], "objects": objects(host),
                 "container": {"name": container["Names"][0].lstrip("/"), "labels": container["Labels"]}}
        (folder / "expected.json").write_text(json.dumps(facts, indent=1, sort_keys=True) + "\n")
        stop_with_a_logged_round(host, lab["h2"], folder / "kith-copies")
        shutil.copytree(host.data_dir, folder / "data_dir", ignore=shutil.ignore_patterns("lock", "guard.*", "*.sock"))
    release_project.write_samples(folder / "protected", last_binary(), release_project.Diary())
    release_project.write_samples(folder / "in-place", last_binary(), release_project.DiaryInPlace())
    release_fates.write_samples(folder / "fates", last_binary())
    release_swarm.write_samples(folder / "swarm", last_binary())
    print(f"wrote {os.path.relpath(folder)}")


if __name__ == "__main__":
    write_samples(SAMPLES / LAST)
