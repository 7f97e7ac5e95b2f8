"""The events of a chaos run, and the plan that a seed draws from them. Each event causes a fault, lets it last, and repairs it."""

import contextlib
import functools
import os
import random
from collections.abc import Callable, Iterator, Sequence

from copies import full
from drives import Drive
from polling import wait_for
from random_runs import chaos_operations, chaos_owner
from random_runs.chaos_history import PROJECTS, PROTECTED, ROUTES, STACK
from random_runs.chaos_scene import COLD_S, STAYS_OFF, TAKEOVER_S, UNFIT_S, Kind, Loss, Scene, Step
from random_runs.chaos_workload import ALBUM_FILES, FOLDER, UPLOADS
from systemd_host import DATA_FOLDER, SystemdHost

MOST_HURRIED_S = 10
QUIET_S = (42, 50)  # long enough for "protected" to expire
COPIER_PORT = 7120
GARBAGE = b"damaged " * 64


# Power


def go_down(scene: Scene, hosts: list[SystemdHost], orderly: bool) -> None:
    if orderly:
        scene.cluster.shut_down(hosts)
    else:
        scene.lab.cut_power(*hosts)


def restart_host(scene: Scene, orderly: bool) -> None:
    go_down(scene, [scene.host], orderly)
    scene.last()
    scene.boot(scene.host)


def restart_all(scene: Scene, orderly: bool, one_stays_off: bool = False) -> None:
    """The step's host boots last."""
    others = scene.lab.others(scene.host.name)
    scene.dice.shuffle(others)
    go_down(scene, scene.cluster.hosts, orderly)
    for host in others:
        scene.last(scene.dice.uniform(0, 10))
        scene.boot(host)
    scene.event.promised_from = scene.history.now()
    if one_stays_off:
        scene.last_until_served()
    else:
        scene.last()
    scene.boot(scene.host)
    # On two hosts, a primary that has booted waits for its standby, which may have been promoted.
    if not scene.history.majority and any(f"{service} on {others[0].name}" in scene.event.before for service in PROTECTED):
        scene.event.promised_from = scene.history.now()


def survive_alone(scene: Scene) -> None:
    """Only the step's host boots after a blackout. The user starts each project there with the command that status suggests."""
    def served(project: str) -> bool:
        return all(scene.cluster.running(service) for service in PROJECTS[project].services)

    scene.lab.cut_power(*scene.cluster.hosts)
    scene.boot(scene.host)
    way_out = "kith start.* --alone" if scene.history.majority else "kith (start|move)"
    for project in PROJECTS:
        name = scene.history.unit(project).removeprefix("host-")
        scene.take_advice(scene.host, rf"(?=.*\b{name}){way_out}", unless=functools.partial(served, project))
    scene.event.promised_from = scene.history.now()
    scene.last_until_served()
    scene.history.see(f"routes that fail on {scene.host.name} alone", [], list(filter(scene.users.fails, ROUTES)))
    others = scene.lab.others(scene.host.name)
    for host in scene.dice.sample(others, len(others)):
        scene.boot(host)


# Network


def pull_cables(scene: Scene, names: list[str]) -> None:
    scene.event.unplugged = names
    for name in names:
        scene.lab.cut(name)
    scene.last()
    scene.lab.heal_all()


def pull_cable(scene: Scene) -> None:
    pull_cables(scene, [scene.host.name])


def reboot_switch(scene: Scene) -> None:
    pull_cables(scene, scene.lab.names)
    scene.event.promised_from = scene.history.now()


def drop_frames(scene: Scene, one_way: bool) -> None:
    """Between the host and the other hosts. The LAN client still reaches all of them."""
    sides = [[scene.host.name], [host.name for host in scene.lab.others(scene.host.name)]]
    scene.dice.shuffle(sides)
    percent = 100 if one_way else scene.dice.choice((5, 10, 20, 40))
    scene.say(f"drops {percent}% from {', '.join(sides[0])} to {', '.join(sides[1])}{'' if one_way else ' and back'}")
    if len(scene.lab.names) == 2:  # neither end of the only link is the lost one
        scene.event.lost = scene.event.hit = scene.lab.names
    scene.lab.lose(percent, sides[0], sides[1], both_ways=not one_way)
    scene.last()
    scene.lab.heal_all()


def reload_firewall(scene: Scene) -> None:
    """As `systemctl reload nftables` does with Debian's default file. Only a restart of Docker brings its own rules back."""
    scene.host.run("nft", "flush", "ruleset")
    scene.last()
    if scene.host in scene.cluster.data_hosts:
        scene.take_advice(scene.host, "systemctl restart docker", source="kith doctor")


# Disk


def pick_disk(scene: Scene) -> Drive:
    """The witness uses only its system disk."""
    drive: Drive = scene.dice.choice(scene.host.drives if scene.host in scene.cluster.data_hosts else scene.host.drives[:1])
    scene.say(f"hits the {'system' if drive is scene.host.drive else 'data'} disk of {scene.host.name}")
    return drive


def fill_disk(scene: Scene) -> None:
    folder = pick_disk(scene).mount_point
    disk = os.statvfs(scene.host.path(folder))
    bulk = f"{folder}/bulk"  # allocated, so that only the last megabytes are written
    scene.host.run("fallocate", "-l", str(disk.f_bavail * disk.f_frsize - (8 << 20)), bulk)
    with full(scene.host, folder):
        scene.last_until_served()
        scene.say("frees the space")
        scene.host.run("rm", bulk)


@contextlib.contextmanager
def broken_disk(scene: Scene, readable: bool = True) -> Iterator[bool]:
    """A power cycle repairs it. That may cost writes to a project that has stayed, because it uses the other disk."""
    drive, boots = pick_disk(scene), scene.host.boots
    if readable:
        drive.turn_read_only()
    else:
        drive.fail()
    yield True
    if scene.host.boots == boots:
        scene.then("power-cycle", KINDS["power-cut"], scene.host)


@contextlib.contextmanager
def hung_disk(scene: Scene) -> Iterator[bool]:
    drive = pick_disk(scene)
    drive.hang()
    yield scene.host in scene.cluster.data_hosts  # a witness finds out only when it has something to store
    scene.say("the disk continues")
    drive.resume()


def mount_late(scene: Scene) -> None:
    """After a power cut, the agent starts before the disk with the uploads is mounted."""
    assert scene.host.data_drive
    scene.host.power_off()
    scene.host.power_on()
    scene.host.run("umount", DATA_FOLDER)
    scene.host.start_agent(timeout=60)
    scene.last_until_served()
    scene.say(f"mounts {DATA_FOLDER}")
    scene.host.data_drive.bind("srv", DATA_FOLDER)


def damage_standby(scene: Scene, delete: bool) -> None:
    """On the step's host, or on the other one if that has no standby."""
    volumes = f"{scene.host.docker_root}/kith-copies/copy-{STACK}"
    uploads = f"{DATA_FOLDER}/.kith-standby-{STACK}/copy/uploads" if scene.history.in_place else f"{FOLDER}/.kith-standby-uploads/copy"
    targets = {"app": (uploads, f"album*/{scene.dice.randint(1, ALBUM_FILES)}"),
               "db": (f"{volumes}_db", "base/5/16[0-9][0-9][0-9]"),  # the table and its indexes
               "notes": (f"{volumes}_notes", "notes.db")}
    for host in sorted(scene.cluster.data_hosts, key=lambda host: host is not scene.host):
        found = {service: files for service, (copy, pattern) in targets.items() if (files := sorted(host.path(copy).glob(pattern)))}
        if found:
            service = scene.dice.choice(sorted(found))
            copy, file = targets[service][0], scene.dice.choice(found[service])
            scene.say(f"{'deletes' if delete else 'overwrites the start of'} {copy}/{file.relative_to(host.path(copy))} on {host.name}")
            if delete:
                file.unlink()
            else:
                with open(file, "r+b") as opened:
                    opened.write(GARBAGE)
            return scene.last()
    scene.say("no host has a standby to damage")


# Faults that last. Each yields whether it must end the protection of the main project.

Lasting = Callable[[Scene], contextlib.AbstractContextManager[bool]]


def worn_witness(scene: Scene) -> contextlib.AbstractContextManager[bool]:
    scene.aim_at(scene.cluster.hosts[-1])
    return broken_disk(scene)


@contextlib.contextmanager
def blocked_copier(scene: Scene) -> Iterator[bool]:
    rules = "; ".join(f"tcp {end} {COPIER_PORT} drop" for end in ("sport", "dport"))
    scene.lab.on_switch("nft", f"table bridge copier {{ chain forward {{ type filter hook forward priority 0; {rules}; }}; }}")
    yield True
    scene.lab.on_switch("nft", "delete table bridge copier")


@contextlib.contextmanager
def outside_container(scene: Scene) -> Iterator[bool]:
    """A file manager on the primary's uploads, or a backup tool that reads the project's folder on the standby."""
    around = DATA_FOLDER if scene.history.in_place else FOLDER
    mount = f"{UPLOADS}:/data" if scene.host is scene.primary(STACK) else f"{around}:/data:ro"
    scene.say(f"starts a container with {mount}")
    scene.host.docker("run", "-d", "--name=neighbour", *(["--rm"] if scene.history.in_place else []),
                      "--network=none", "-v", mount, scene.lab.image)
    yield False
    scene.host.docker("rm", "-f", "neighbour")


def endure(scene: Scene, fault: Lasting, then_loud: bool = False) -> None:
    """`then_loud`: before any repair, the main project's primary loses its power, alone or in a blackout, and stays off."""
    with fault(scene) as unprotects:
        scene.last_until_served()
        if unprotects:
            scene.event.unprotected_until = scene.history.now()
        if then_loud:
            loud = scene.dice.choice(("stays-off", "stays-off", "power-cut-all-one-stays-off"))
            scene.then(loud, KINDS[loud], scene.primary(STACK))
            with contextlib.suppress(AssertionError):  # a repair by power cycle would join two outages into one
                wait_for(lambda: not any(map(scene.users.fails, ROUTES)), TAKEOVER_S, every=0.5)


# Programs


def send(scene: Scene, unit: str, signal: str) -> None:
    scene.host.systemctl("kill", "--kill-who=main", f"--signal={signal}", unit, check=False)  # it may be between two runs


def kill(scene: Scene, unit: str) -> None:
    """systemd starts it again."""
    send(scene, unit, "KILL")


def stop(scene: Scene, unit: str) -> None:
    scene.host.systemctl("stop", unit, timeout=120)
    scene.last_until_served()
    scene.say(f"starts {unit}")
    scene.host.systemctl("start", unit, timeout=120)


def hang(scene: Scene, unit: str) -> None:
    send(scene, unit, "STOP")
    scene.last_until_served()
    scene.say(f"{unit} continues")
    send(scene, unit, "CONT")


def restart(scene: Scene, unit: str) -> None:
    scene.host.systemctl("restart", unit, timeout=120)


def upgrade(scene: Scene) -> None:
    """Of every host, as docs/operations/upgrading.md says. The step's host is first."""
    for host in (scene.host, *scene.lab.others(scene.host.name)):
        if host is not scene.host:
            scene.last()
        scene.say(f"upgrades {host.name}")
        host.binary = None
        host.start_agent()  # installs the binary
        host.systemctl("restart", "kith", timeout=120)


# The user


def deploy_change(scene: Scene, add_volume: bool) -> None:
    if scene.history.in_place:  # Compose works only on the host that serves
        scene.last_until_served()
        scene.aim_at(scene.primary(STACK))
    service = scene.dice.choice([one for one in PROJECTS[STACK].services if one in PROTECTED or not add_volume])
    change, name = scene.cluster.changes["services"].setdefault(service, {}), f"added{len(scene.history.events)}"
    if add_volume:
        scene.cluster.changes["volumes"][name] = {}
        change.setdefault("volumes", []).append(f"{name}:/{name}")
    else:
        change["environment"] = {"VERSION": name}
    scene.say(f"changes {service}")
    command = scene.cluster.deploy(scene.host)
    scene.cluster.undeployed.add(service)
    scene.event.changed = sorted(scene.cluster.undeployed)
    scene.follow(command)
    if command.returncode == 0:
        scene.cluster.undeployed.clear()


def rename_folder(scene: Scene) -> None:
    name = f"/uploads/album{len(scene.history.events)}"
    try:
        scene.cluster.inside("app", f"test -d {name} || mv /uploads/album* {name}", timeout=TAKEOVER_S)
    except AssertionError as failure:
        scene.say(str(failure))
    scene.last()


def move(scene: Scene) -> None:
    target = next((host for host in scene.cluster.data_hosts if f"db on {host.name}" not in scene.event.before), scene.host)
    scene.say(f"moves the project to {target.name}")
    scene.event.changed = list(PROJECTS[STACK].services)
    scene.follow(scene.cluster.type(scene.host, *scene.cluster.move_command(STACK, target).split()))


def drain(scene: Scene) -> None:
    def set_availability(value: str) -> None:
        wait_for(lambda: scene.host.kith_docker("node", "update", "--availability", value, scene.host.name), 30, every=1)

    set_availability("drain")
    scene.last_until_served()
    scene.say(f"makes {scene.host.name} active")
    set_availability("active")


def prune(scene: Scene) -> None:
    scene.follow(scene.cluster.type(scene.host, "docker", "-H", "unix:///run/docker.sock", "system", "prune", "-af", "--volumes"))


def _program_kinds(name: str, unit: str) -> dict[str, Kind]:
    agent = name == "agent"
    allowed_s = TAKEOVER_S if agent else UNFIT_S  # a host without its agent counts as lost
    return {f"{name}-kill": Kind(functools.partial(kill, unit=unit), witness=agent),
            f"{name}-stop": Kind(functools.partial(stop, unit=unit), (10, 45), allowed_s, witness=agent),
            f"{name}-hang": Kind(functools.partial(hang, unit=unit), (10, 45), allowed_s, Loss.AT_ONCE if agent else Loss.NONE,
                                 witness=agent),
            f"{name}-restart": Kind(functools.partial(restart, unit=unit), witness=agent)}


def _quiet(fault: Lasting) -> Kind:
    return Kind(functools.partial(endure, fault=fault, then_loud=True), QUIET_S, UNFIT_S, calm=True)


KINDS = {
    "power-cut": Kind(functools.partial(restart_host, orderly=False), (0, 30), loss=Loss.AT_ONCE, witness=True),
    "power-cut-all": Kind(functools.partial(restart_all, orderly=False), (0, 40), COLD_S, Loss.AT_ONCE, "all", witness=True),
    "reboot": Kind(functools.partial(restart_host, orderly=True), (0, 30), witness=True),
    "reboot-all": Kind(functools.partial(restart_all, orderly=True), (0, 40), COLD_S, hits="all", witness=True),
    "stays-off": STAYS_OFF,
    "power-cut-all-one-stays-off": Kind(functools.partial(restart_all, orderly=False, one_stays_off=True), (20, 30), COLD_S,
                                        Loss.AT_ONCE, "all", witness=True),
    "one-survives": Kind(survive_alone, (10, 20), loss=Loss.AT_ONCE, hits="all", calm=True),
    "cable": Kind(pull_cable, (2, 60), loss=Loss.AT_ONCE, witness=True),
    "switch-reboot": Kind(reboot_switch, (5, 60), hits="none"),
    "packet-loss": Kind(functools.partial(drop_frames, one_way=False), (10, 60), loss=Loss.ANY_TIME, witness=True),
    "one-way": Kind(functools.partial(drop_frames, one_way=True), (10, 60), loss=Loss.AT_ONCE, witness=True),
    "firewall-reload": Kind(reload_firewall, (10, 30), witness=True),
    "disk-full": Kind(fill_disk, (15, 45), UNFIT_S, witness=True),
    "disk-read-only": Kind(functools.partial(endure, fault=broken_disk), (15, 45), UNFIT_S, witness=True),
    "disk-dead": Kind(functools.partial(endure, fault=functools.partial(broken_disk, readable=False)), (15, 45), UNFIT_S, Loss.ANY_TIME,
                      witness=True),
    "disk-hang": Kind(functools.partial(endure, fault=hung_disk), (15, 45), UNFIT_S, Loss.ANY_TIME, witness=True),
    "disk-late": Kind(mount_late, (10, 30), UNFIT_S, Loss.AT_ONCE),
    "standby-damaged": Kind(functools.partial(damage_standby, delete=False), (0, 15), hits="none"),
    "standby-deleted": Kind(functools.partial(damage_standby, delete=True), (0, 15), hits="none"),
    **_program_kinds("agent", "kith"),
    **_program_kinds("copier", "kith-copier"),
    **_program_kinds("docker", "docker"),
    "upgrade": Kind(upgrade, (30, 30), hits="none", witness=True),
    "deploy": Kind(functools.partial(deploy_change, add_volume=False), hits="none"),
    "add-volume": Kind(functools.partial(deploy_change, add_volume=True), hits="none"),
    "rename": Kind(rename_folder, (0, 10), hits="none"),
    "move": Kind(move, hits="none"),
    "drain": Kind(drain, (10, 30)),
    "prune": Kind(prune),
    "quiet-read-only": _quiet(broken_disk),
    "quiet-witness": _quiet(worn_witness),
    "quiet-hang": _quiet(hung_disk)._replace(allowed_s=UNFIT_S, loss=Loss.ANY_TIME, witness=True),
    "quiet-port": _quiet(blocked_copier)._replace(hits="none"),
    "quiet-neighbour": _quiet(outside_container)._replace(hits="none"),
    **chaos_owner.KINDS,
    **chaos_operations.KINDS,
}

# For the checks of the alerts.
PLANNED = {"reboot", "upgrade", "agent-restart", "copier-restart", "deploy", "add-volume", "rename", "move", "drain", "prune", "stop"}
PARTITIONS = {"cable", "switch-reboot", "packet-loss", "one-way", "firewall-reload"}


def plan(seed: int, count: int, hosts: Sequence[str], kinds: Sequence[str]) -> list[Step]:
    """No kind comes twice before all have come once. An upgrade comes first or not at all, since the cluster starts on the release."""
    dice, drawn = random.Random(seed), list[str]()
    while len(drawn) < count and (left := [kind for kind in kinds if kind != "upgrade" or not drawn]):
        drawn += dice.sample(left, len(left))
    drawn = sorted(drawn[:count], key=lambda kind: kind != "upgrade")
    may_hurry = [number for number in range(1, len(drawn)) if not KINDS[drawn[number]].calm]
    hurried = dice.sample(may_hurry, min(len(may_hurry), len(drawn) // 3))
    return [Step(kind, dice.choice(hosts if KINDS[kind].witness else hosts[:2]), round(dice.uniform(*KINDS[kind].seconds)),
                 dice.getrandbits(32), round(dice.uniform(0, MOST_HURRIED_S)) if number in hurried else None)
            for number, kind in enumerate(drawn)]
