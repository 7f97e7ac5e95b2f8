"""A parent folder that 0.6.0 has listed by its entries."""

import json
import threading
import time

import images
import outside
import release
import release_fates
import release_project
import suggestions
import versions
from cases import case
from copies import kept
from folders import put
from homelab import starts
from outside import RestServer
from owner import project_state, wait_protected
from polling import wait_for
from release_fates import INNER, PARENT, READER
from systemd_host import DATA_FOLDER

MANAGER = release_fates.LEFT
STACKS = f"{DATA_FOLDER}/stacks"
LARGE_NAMES = 2100  # more than kSmallNames
NEEDS = (release.last_binary, versions.compose, outside.programs, lambda: images.archive("restic"))


@case(agents=False, patient=True, needs=NEEDS, seconds=1800, **release_project.LAB)
def a_busy_host_with_parent_folders_is_upgraded_with_a_usable_standby_throughout_and_restores_an_old_snapshot(lab):
    release_project.start_cluster(lab, release.last_binary())
    home, standby, witness = lab
    MANAGER.folder, before_folder = f"{STACKS}/mail", MANAGER.folder
    try:
        upgrade_and_restore(lab, home, standby, witness)
    finally:
        MANAGER.folder = before_folder


def upgrade_and_restore(lab, home, standby, witness):
    projects = release_fates.PORTS
    put(home, f"{STACKS}/db", "old")
    put(home, f"{STACKS}/small/notes", "old")
    put(standby, f"{STACKS}/own", "the standby's own")
    home.run("sh", "-c", f"cd {STACKS}; ln -s db latest; mkdir large inner; cd large; touch $(seq {LARGE_NAMES})")
    for project, mount in ((MANAGER, f"{STACKS}:/stacks"), (INNER[1], f"{STACKS}/inner:/inner:rw")):
        put(home, f"{project.folder}/compose.override.yaml", json.dumps({"services": {"app": {"volumes": [mount]}}}))
    lab.add_plugin(versions.compose())
    INNER[1].put_files(home, projects[INNER[1]])
    INNER[1].run(home, f"docker compose --progress quiet up -d; kith protect --all --yes --exclude {release_project.BUSYBOX}")
    release_fates.protect(home)

    def items(project):
        unit = json.loads(home.kith.get("/services")[0]["Spec"]["Labels"][release_fates.UNIT_LABEL])
        return {name.rpartition("/")[2] for name in unit["projects"][project.name]["items"] if name.startswith((PARENT, STACKS))}

    def large_inodes():
        return sorted(standby.run("find", STACKS, "-name", str(LARGE_NAMES), "-printf", "%i\\n").split())

    for project in projects:
        project.write(home, "old")
    assert (items(READER), items(MANAGER)) == ({"readme"}, {"db", "small", "large", "mail"}), (items(READER), items(MANAGER))
    snapshot = MANAGER.snapshot(home, RestServer(lab))
    MANAGER.inside(home, "echo -n new | tee /stacks/db /stacks/small/notes; echo -n > /stacks/rows")
    MANAGER.inside(home, "while :; do echo row >> /stacks/rows; usleep 50000; done", "-d")
    for project in projects:
        project.write(home, "new")
    wait_for(lambda: "rows" in items(MANAGER), 60, "0.6.0 lists the new file", every=0.5)
    wait_protected(home, MANAGER.name)
    before = starts(home), large_inodes()

    # By the standby's own view, which decides a failover. It has none while its agent restarts.
    unusable, done = set(), threading.Event()

    def watch():
        while not done.wait(0.1):
            try:
                listed = standby.kith.get("/kith/v1/projects")
            except Exception:
                continue
            usable = ("protected", "first_copy")
            for one in listed:
                if one["fate"] not in usable or "waits for" in one["summary"]:
                    unusable.add(f"{time.strftime('%T')} {one['name']} is {one['fate']}: {one['summary']}")
            for name in ("db", "readme"):
                places = ("-path", f"*/.kith-standby-{name}/copy/file", "-o", "-path", f"*/copy/{name}")
                if not standby.run("find", DATA_FOLDER, *places, check=False):
                    unusable.add(f"the standby has no copy of {name}")

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    for host in (standby, home, witness):
        host.binary = None
        host.start_agent()  # installs the binary
        host.systemctl("restart", "kith", timeout=120)
        wait_for(lambda: host.kith.get("/kith/v1/status")["version"] != release.LAST, 60, "the new agent answers")
        if host is witness:
            break
        wait_for(lambda: all(project_state(viewer, READER.name)["voters_ready"] for viewer in lab), 90, "all can vote", every=1)
        for project in projects:
            wait_protected(home, project.name)

    def is_migrated():
        fates = {one["name"]: one["fate"] for one in standby.kith.get("/kith/v1/projects")}
        unusable.update(f"{name} is {fate} during the migration" for name, fate in fates.items() if fate != "protected")
        return (items(READER), items(MANAGER)) == ({".kith-rest-h1"}, {".kith-rest-h1", "large", "mail"})

    wait_for(is_migrated, 120, "the rests have taken the place of the small entries", every=0.05)
    wait_for(lambda: not standby.path(f"{STACKS}/.kith-standby-db").exists(), 60, "their copies are given up", every=0.5)
    done.set()
    watcher.join()
    assert not unusable, sorted(unusable)
    assert (starts(home), large_inodes()) == before and kept(home) == []

    for project in projects:
        wait_protected(home, project.name)
    for host in lab:
        host.drive.sync()  # Docker does not sync the layers of an image
    home.power_off()
    for project in projects:
        project.check(standby, "new")
    assert MANAGER.inside(standby, f"cd /stacks; cat latest small/notes large/{LARGE_NAMES} own") == "newnewthe standby's own"
    assert READER.inside(standby, "cat /apps/readme") == release_fates.LOOSE_TEXT
    home.power_on()
    home.start_agent(timeout=60)
    suggestions.run(home, "kith move --all h1", limit=400)

    MANAGER.run(home, f"kith snapshot restore {MANAGER.name} {snapshot} --yes")
    for project in projects:
        project.check(home, "old" if project is MANAGER else "new")
    assert MANAGER.inside(home, "cd /stacks; cat latest small/notes") == "oldold"
    wait_protected(home, MANAGER.name)
    assert items(MANAGER) == {".kith-rest-h1", "large", "mail"}, items(MANAGER)
    assert standby.path(f"{STACKS}/.kith-standby-.kith-rest-h1/copy/db").read_text() == "old"
    assert standby.path(f"{STACKS}/own").exists() and not home.path(f"{STACKS}/own").exists()
