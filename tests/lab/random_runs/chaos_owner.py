"""The events of a chaos run in which the owner uses a shell. None of them may cost a write, or bring back replaced content."""

import contextlib
import functools
from collections.abc import Callable

from owner import wait_protected
from random_runs.chaos_history import PROJECTS, PROTECTED, PROXY, STACK
from random_runs.chaos_scene import STAYS_OFF, Kind, Scene, recovers
from random_runs.chaos_workload import BUILD_SITE, FOLDER, OVERRIDE, UPLOADS, WIKI_DATA
from systemd_host import DATA_FOLDER
from systemd_init import SPARE_FOLDER

DATA = {STACK: UPLOADS, "wiki": WIKI_DATA}
# Scripts for a stopped project. $data is the mounted path, $real is where that leads, and $new is the new edition.
STOP = "echo $new > $data/.edition"
REPLACE = "mv $real $real.$new; mkdir $real; cp -a $real.$new/. $real; echo $new > $real/.edition"
RESTORE = ("echo $new > $real/.edition; tar -C $real -cf $real.tar .; rm -r $real/*; echo broken > $real/.edition; sleep 3; "
           "mv $real $real.$new; mkdir $real; tar -C $real -xf $real.tar")
MOVE_AND_LINK = f"mv $real {SPARE_FOLDER}/$new; ln -sfn {SPARE_FOLDER}/$new $data; echo $new > $data/.edition"


def new_edition(scene: Scene, folder: str) -> str:
    scene.cluster.editions[folder] = f"edition{len(scene.history.events)}"
    return scene.cluster.editions[folder]


def prove(scene: Scene, project: str) -> None:
    """Once kith calls the project protected, the standby has the change. Half of the time, a power cut tests that."""
    if recovers(scene.users):
        with contextlib.suppress(AssertionError):  # the next recovery reports it
            wait_protected(scene.host, project, 60)
        if scene.dice.random() < 0.5:
            scene.then("stays-off", STAYS_OFF, scene.primary(project))


def while_stopped(scene: Scene, script: str) -> None:
    project = scene.dice.choice(sorted(DATA))
    scene.aim_at(scene.primary(project))
    scene.event.changed = list(PROJECTS[project].services)
    run = functools.partial(scene.cluster.expect, scene.host, project=project)
    run(scene.cluster.verb("stop"))
    run(f"data={DATA[project]}; real=$(realpath $data); new={new_edition(scene, DATA[project])}; {script}; sync -f $data/ .")
    scene.last()
    scene.event.promised_from = scene.history.now()
    run(scene.cluster.verb("start"))
    prove(scene, project)


def rebuild(scene: Scene) -> None:
    """As under Compose, the proxy keeps the deleted folder until it restarts."""
    scene.aim_at(scene.primary(STACK))
    scene.event.changed = [PROXY]
    edition = new_edition(scene, f"{FOLDER}/site")
    scene.cluster.expect(scene.host, f"rm -r site; mkdir site; {BUILD_SITE}; echo {edition} > site/.edition; sync -f .", STACK)
    scene.last()
    scene.cluster.expect(scene.host, scene.cluster.verb(f"restart {PROXY}"), STACK)
    prove(scene, STACK)


def clone_again(scene: Scene) -> None:
    """Like `git clone`, it fails if something is in its way."""
    scene.aim_at(scene.primary("wiki"))
    scene.event.changed = ["wiki"]
    edition = new_edition(scene, f"{DATA_FOLDER}/wiki/conf")
    scene.cluster.expect(scene.host, f"mkdir -p origin/conf; cp wiki/compose.yaml wiki/{OVERRIDE} origin; "
                                     f"echo {edition} > origin/conf/.edition; rm -r wiki")
    scene.last()
    scene.cluster.expect(scene.host, "mkdir wiki; cp -r origin/. wiki; sync -f .")
    scene.cluster.expect(scene.host, f"{scene.cluster.verb('deploy')}; {scene.cluster.verb('restart')}", "wiki")
    prove(scene, "wiki")


def count_writers(scene: Scene, project: str) -> None:
    scene.last()
    mounts = [mount for one in scene.primary(project).engine.get("/containers/json") for mount in one["Mounts"] if mount["RW"]]
    data = {DATA[project], *(f"{project}_{service}" for service in PROTECTED)}
    written = [name for mount in mounts if (name := mount.get("Name") or mount["Source"]) in data]
    scene.history.see("data with two writers", [], sorted({name for name in written if written.count(name) > 1}))


def rename_project(scene: Scene) -> None:
    """In a renamed folder, the same file describes another project on the same data. Compose refuses that for its container_name."""
    scene.aim_at(scene.primary("wiki"))
    scene.cluster.expect(scene.host, "mv wiki pages; sed -i s/81:/82:/ pages/compose.yaml")
    status = scene.cluster.attempt(scene.host, scene.cluster.verb("deploy --timeout 30"), "pages").status
    scene.history.see("the exit status of a deployment from a renamed folder", 1, status)
    count_writers(scene, "wiki")
    scene.cluster.attempt(scene.host, "docker stack rm pages")
    scene.cluster.expect(scene.host, "sed -i s/82:/81:/ pages/compose.yaml; mv -T pages wiki; sync -f .")


def compose_up(scene: Scene) -> None:
    """Out of habit, on the primary or on the standby."""
    project = scene.dice.choice(sorted(DATA))
    status = scene.cluster.attempt(scene.host, "docker compose up -d", project).status
    scene.say(f"`docker compose up` of {project} exits with {status}")
    count_writers(scene, project)
    if not scene.history.in_place or scene.host is not scene.primary(project):
        scene.cluster.attempt(scene.host, "docker compose down", project)


def archive_by_cron(scene: Scene) -> None:
    """The job runs where the wiki was protected, after a failover. Status must name the command that brings the data back."""
    home = scene.lab[PROJECTS["wiki"].home]

    def archived() -> bool:
        return "notes.db" in scene.cluster.attempt(home, f"tar -chf nightly.tar {WIKI_DATA} 2>&- || :; tar -tf nightly.tar").output

    scene.event.changed = ["wiki", "gallery"]
    if scene.primary("wiki") is home:
        scene.then("stays-off", STAYS_OFF, home)
    if recovers(scene.users):
        scene.take_advice(home, rf"kith move (--stack|--all -p) (wiki|gallery|h2) {home.name}", unless=archived)
        scene.history.see(f"whether the archive on {home.name} has the wiki's data", True, archived())


def _kind(act: Callable[[Scene], None], seconds: tuple[float, float] = (3, 12)) -> Kind:
    return Kind(act, seconds, hits="none", calm=True)


KINDS = {
    "stop": _kind(functools.partial(while_stopped, script=STOP), (0, 40)),
    "replace": _kind(functools.partial(while_stopped, script=REPLACE), (0, 12)),
    "restore": _kind(functools.partial(while_stopped, script=RESTORE), (0, 12)),
    "move-and-link": _kind(functools.partial(while_stopped, script=MOVE_AND_LINK), (0, 12)),
    "rebuild": _kind(rebuild, (10, 50)),
    "clone-again": _kind(clone_again),
    "rename-project": _kind(rename_project),
    "compose-up": _kind(compose_up),
    "cron-archive": _kind(archive_by_cron, (0, 0)),
}
