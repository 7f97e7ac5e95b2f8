"""A protected host after a failover, with a left project and a mount of a parent folder, as releases since 0.5.0 store it.

h2 runs diary and wiki, whose folders lie in PARENT, and backup, which reads PARENT. h1 is their home and their standby.
mail is left on h1, and h2 has an older copy of it. h3 is the witness. Since 0.6.0 the history has that failover, and 0.6.0 lists
PARENT by its entries.

    Note   Where it is
    old    the snapshot
    new    mail's copy on h2
    late   mail's data on h1
    away   the other projects' data on h2, and its copy on h1
"""

import json
import time
from pathlib import Path
from typing import Any

import release_project
import versions
from folders import put
from home_projects import take_port
from lab import Lab, wait_for
from outside import RestServer
from owner import project_state
from release_project import ADDRESS, BUSYBOX, PLACES, DiaryInPlace
from systemd_host import DATA_FOLDER, SystemdHost

PARENT = f"{DATA_FOLDER}/apps"
INNER = (DiaryInPlace("diary", PARENT), DiaryInPlace("wiki", PARENT))
READER, LEFT = DiaryInPlace("backup"), DiaryInPlace("mail")
MOVED = (*INNER, READER)
PORTS = {project: port for port, project in enumerate((*MOVED, LEFT), 8080)}
LOOSE_FILE, LOOSE_TEXT = "readme", "of no project"
UNIT_LABEL = "io.kith.in-place"
HISTORY_KEPT_S = 330 * 86400


def fates(host: SystemdHost) -> dict[str, Any]:
    """By project."""
    return {one["name"]: {key: one[key] for key in ("fate", "data_on", "primary", "home", "directory")}
            for one in host.kith.get("/kith/v1/projects")}


def lasting(settings: dict[str, Any], same_store: bool = True) -> dict[str, Any]:
    """Without the ID of the unit's task, which is new after each boot. Another image store gives an image only the same key."""
    (service, spec), = settings["services"].items()
    unit = json.loads(spec["Labels"][UNIT_LABEL]) | {"task": ""}
    for key in ("by_writers", "home"):  # these, `parents` and `awaits_health` are of 0.6.0
        unit.pop(key, None)
    assert not unit.pop("sync", None)  # of 0.7.0
    unit.pop("has_rests", None)  # this and the next are of 0.7.0, which also lists a parent folder as its rest
    for project in unit["projects"].values():
        for key in ("spared", "superseded", "unproven"):
            project.pop(key, None)
        assert not project.pop("failures", None)
        for key in ("items", "read_only"):
            project[key] = [name for name in project[key] if "/.kith-rest-" not in name]
    assert not any([project.pop("awaits_health", None) for project in unit["projects"].values()])
    for project in unit["projects"].values():
        project["parents"] = project.get("parents") or []
    for project in () if same_store else unit["projects"].values():
        project["images"] = [image | {"id": "", "size": 0} for image in project["images"]]
    return settings | {"services": {service: spec | {"Labels": spec["Labels"] | {UNIT_LABEL: unit}}}}


def history(host: SystemdHost) -> list[dict[str, Any]]:
    return list(host.kith.get("/kith/v1/history"))


def check_history(host: SystemdHost, stored: list[dict[str, Any]]) -> bool:
    """Each stored incident is there, with the figures of each outage that had ended. The history keeps them for a year."""
    now = {one["began_ms"]: one for one in history(host)}
    for incident in (one for one in stored if time.time() - one["began_ms"] / 1000 < HISTORY_KEPT_S):
        found = now[incident["began_ms"]]
        assert (found["host"], found["cause"]) == (incident["host"], incident["cause"]), (found, incident)
        outages = {one["name"]: one for one in found["outages"]}
        for outage in incident["outages"]:
            assert outage["name"] in outages, (outage, outages)
            for key in ("down_ms", "lost_ms", "ran_on") if outage["ran_on"] else ():
                assert outages[outage["name"]][key] == outage[key], (key, outage, outages)
    return True


def check_parent(host: SystemdHost, note: str) -> None:
    """Through the reader's mount."""
    # A failover's last writes stay beside their folder.
    names = [name for name in READER.inside(host, "ls -A /apps").split() if ".kith-kept-" not in name]
    assert names == sorted([LOOSE_FILE, *(project.name for project in INNER)]), names
    assert READER.inside(host, f"cat /apps/{LOOSE_FILE}") == LOOSE_TEXT
    for project in INNER:
        assert READER.inside(host, f"cd /apps/{project.name}; cat folder/notes single.db").split() == [note] * 2, project.name


def protect(home: SystemdHost) -> None:
    home.lab.add_plugin(versions.compose())
    put(home, f"{PARENT}/{LOOSE_FILE}", LOOSE_TEXT)
    put(home, f"{READER.folder}/compose.override.yaml", json.dumps({"services": {"app": {"volumes": [f"{PARENT}:/apps:ro"]}}}))
    for project, port in PORTS.items():
        project.put_files(home, port)
        project.run(home, "docker compose --progress quiet up -d")
    READER.run(home, f"kith protect --all --yes --address {ADDRESS} --exclude {BUSYBOX} --return-after 24h")


def _fail_over(home: SystemdHost, standby: SystemdHost) -> None:
    """A program on the standby has the port of LEFT meanwhile. The home gets writes that its copier has not seen."""
    container, = LEFT.containers(home)
    mounts = home.engine.get(f"/containers/{container['Id']}/json")["Mounts"]
    files = [mount["Source"] + place.removeprefix(mount["Destination"])
             for mount in mounts for place in PLACES if place.startswith(mount["Destination"])]
    program = take_port(standby, PORTS[LEFT])
    wait_for(lambda: all(project_state(host, LEFT.name)["fate"] == "unfit" for host in home.lab), 120, "mail is unfit", every=1)
    for host in home.lab:
        host.drive.sync()  # Docker does not sync the layers of an image
    home.power_off()
    for project in MOVED:
        project.check(standby, "new")
    program.terminate()
    program.wait()
    home.power_on()
    for file in files:
        put(home, file, "late\n")
    home.start_agent(timeout=60)


def write_samples(folder: Path, binary: Path) -> None:
    folder.mkdir()
    with Lab(**release_project.LAB, patient=True) as lab:
        release_project.start_cluster(lab, binary)
        home, standby, server = lab["h1"], lab["h2"], RestServer(lab)
        protect(home)
        for project in PORTS:
            project.write(home, "old")
        snapshot = READER.snapshot(home, server)
        for project in PORTS:
            project.write(home, "new")
        _fail_over(home, standby)
        for project in MOVED:
            project.write(standby, "away")
        check_parent(standby, "away")
        wait_for(lambda: all(fates(host) == fates(standby) for host in lab), 60, "the hosts show the same fates", every=1)
        assert project_state(standby, LEFT.name)["fate"] == "left"
        wait_for(lambda: history(standby) and all(history(host) == history(standby) for host in lab), 60, "one history", every=1)
        facts = {"snapshot": snapshot, "settings": release_project.settings(standby), "fates": fates(standby), "history": history(standby)}
        release_project.save_samples(folder, lab, server, facts)
