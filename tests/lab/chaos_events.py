"""The events of a chaos run, and the plan that a seed draws from them. Each event causes a fault, lets it last, and repairs it."""

import dataclasses
import enum
import functools
import os
import random
import subprocess
from collections.abc import Callable, Sequence
from typing import NamedTuple

from chaos_client import VOTER_SILENT_S, Users
from chaos_history import PROTECTED, ROUTES, SERVICES, Event
from chaos_workload import ALBUM_FILES, STACK, UPLOADS, Cluster
from copies import full
from polling import wait_for
from systemd_host import DATA_FOLDER, SystemdHost

# How long the client may fail. docs/design/chaos.md names the sources.
TAKEOVER_S = 30 + 15  # the lease, and the start of the application
UNFIT_S = 30 + TAKEOVER_S  # the host is alive, so kith first waits for it
COLD_S = VOTER_SILENT_S + TAKEOVER_S  # every agent has just started
COMMAND_S = 120
MOST_HURRIED_S = 10
GARBAGE = b"damaged " * 64


class Loss(enum.Enum):
    """Whether the event loses its hosts without warning, which may cost writes."""

    NONE = enum.auto()
    AT_ONCE = enum.auto()
    ANY_TIME = enum.auto()  # at some moment while the fault lasts


class Step(NamedTuple):
    kind: str
    host: str
    seconds: float  # that the fault lasts at least
    dice: int  # seeds the event's own choices
    hurried_s: float | None  # it begins this long after the repair of the one before; None: once the cluster has recovered


@dataclasses.dataclass
class Scene:
    """What an event acts on. It corrects those fields of `event` that depend on its own choices."""

    cluster: Cluster
    users: Users
    step: Step
    event: Event
    next_is_hurried: bool

    def __post_init__(self) -> None:
        self.lab, self.history = self.cluster.lab, self.cluster.history
        self.host: SystemdHost = self.lab[self.step.host]
        self.dice = random.Random(self.step.dice)

    def say(self, text: str) -> None:
        self.history.say(f"  {text}")

    def last(self, seconds: float | None = None) -> None:
        """The fault's duration is the test's input, so this waits for no condition."""
        end = self.history.now() + (self.step.seconds if seconds is None else seconds)
        wait_for(lambda: self.history.now() >= end, end, every=0.2)

    def last_until_served(self) -> None:
        """No repair helps kith until it has served the client again, or has had more than its time for that."""
        self.last()
        end = self.event.promised_from + self.event.allowed_s + 15
        wait_for(lambda: self.history.now() >= end or not any(map(self.users.fails, ROUTES)), end, every=0.5)

    def boot(self, *hosts: SystemdHost) -> None:
        self.say(f"boots {', '.join(host.name for host in hosts)}")
        self.lab.each(self.cluster.boot, hosts)

    def follow(self, command: "subprocess.Popen[bytes]") -> None:
        """Waits for a user's command, unless the next event is to interrupt it."""
        if self.next_is_hurried:
            return
        try:
            if command.wait(COMMAND_S):
                self.say(f"the command exits with {command.returncode}: {self.cluster.command_log.read_text().splitlines()[-1]}")
        except subprocess.TimeoutExpired:
            command.kill()
            self.say(f"the command has not ended after {COMMAND_S} s, and is interrupted")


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


def stay_off(scene: Scene) -> None:
    scene.host.power_off()
    scene.last_until_served()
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
        scene.say("restarts Docker")
        restart(scene, "docker")


# Disk


def fill_disk(scene: Scene) -> None:
    disk = os.statvfs(scene.host.path(DATA_FOLDER))
    bulk = f"{DATA_FOLDER}/bulk"  # allocated, so that only the last megabytes are written
    scene.host.run("fallocate", "-l", str(disk.f_bavail * disk.f_frsize - (8 << 20)), bulk)
    with full(scene.host, DATA_FOLDER):
        scene.last_until_served()
        scene.say("frees the space")
        scene.host.run("rm", bulk)


def break_disk(scene: Scene, readable: bool) -> None:
    """A power cycle repairs it."""
    assert scene.host.drive
    if readable:
        scene.host.drive.turn_read_only()
    else:
        scene.host.drive.fail()
    scene.last_until_served()
    scene.host.power_off()
    scene.boot(scene.host)


def mount_late(scene: Scene) -> None:
    """After a power cut, the agent starts before the disk with the uploads is mounted."""
    assert scene.host.drive
    scene.host.power_off()
    scene.host.power_on()
    scene.host.run("umount", DATA_FOLDER)
    scene.host.start_agent(timeout=60)
    scene.last_until_served()
    scene.say(f"mounts {DATA_FOLDER}")
    scene.host.drive.bind("srv", DATA_FOLDER)


def damage_standby(scene: Scene, delete: bool) -> None:
    """On the step's host, or on the other one if that has no standby."""
    volumes = f"{scene.host.docker_root}/kith-copies/copy-{STACK}"
    targets = {"app": (f"{os.path.dirname(UPLOADS)}/.uploads.kith-copy", f"album*/{scene.dice.randint(1, ALBUM_FILES)}"),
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


def protect(scene: Scene) -> None:
    """In place of the labels that the release needed, under which the services may have spread."""
    scene.event.changed = list(SERVICES)
    scene.cluster.must_run("kith", "move", "--stack", STACK, scene.host.name)
    scene.cluster.protect()


def deploy_change(scene: Scene, add_volume: bool) -> None:
    service = scene.dice.choice(PROTECTED if add_volume else SERVICES)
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
    scene.event.changed = list(SERVICES)
    scene.follow(scene.cluster.type(scene.host, "kith", "move", "--stack", STACK, target.name))


def drain(scene: Scene) -> None:
    def set_availability(value: str) -> None:
        wait_for(lambda: scene.host.kith_docker("node", "update", "--availability", value, scene.host.name), 30, every=1)

    set_availability("drain")
    scene.last_until_served()
    scene.say(f"makes {scene.host.name} active")
    set_availability("active")


def prune(scene: Scene) -> None:
    scene.follow(scene.cluster.type(scene.host, "docker", "-H", "unix:///run/docker.sock", "system", "prune", "-af", "--volumes"))


class Kind(NamedTuple):
    act: Callable[[Scene], None]
    seconds: tuple[float, float] = (0, 0)
    allowed_s: float = TAKEOVER_S
    loss: Loss = Loss.NONE
    hits: str = "one"  # whose containers may restart: those of "one" host, "all" or "none"
    witness: bool = False  # it can happen to the witness too


def _program_kinds(name: str, unit: str) -> dict[str, Kind]:
    agent = name == "agent"
    allowed_s = TAKEOVER_S if agent else UNFIT_S  # a host without its agent counts as lost
    return {f"{name}-kill": Kind(functools.partial(kill, unit=unit), witness=agent),
            f"{name}-stop": Kind(functools.partial(stop, unit=unit), (10, 45), allowed_s, witness=agent),
            f"{name}-hang": Kind(functools.partial(hang, unit=unit), (10, 45), allowed_s, Loss.AT_ONCE if agent else Loss.NONE,
                                 witness=agent),
            f"{name}-restart": Kind(functools.partial(restart, unit=unit), witness=agent)}


KINDS = {
    "power-cut": Kind(functools.partial(restart_host, orderly=False), (0, 30), loss=Loss.AT_ONCE, witness=True),
    "power-cut-all": Kind(functools.partial(restart_all, orderly=False), (0, 40), COLD_S, Loss.AT_ONCE, "all", witness=True),
    "reboot": Kind(functools.partial(restart_host, orderly=True), (0, 30), witness=True),
    "reboot-all": Kind(functools.partial(restart_all, orderly=True), (0, 40), COLD_S, hits="all", witness=True),
    "stays-off": Kind(stay_off, (20, 30), loss=Loss.AT_ONCE, witness=True),
    "power-cut-all-one-stays-off": Kind(functools.partial(restart_all, orderly=False, one_stays_off=True), (20, 30), COLD_S,
                                        Loss.AT_ONCE, "all", witness=True),
    "cable": Kind(pull_cable, (2, 60), loss=Loss.AT_ONCE, witness=True),
    "switch-reboot": Kind(reboot_switch, (5, 60), hits="none"),
    "packet-loss": Kind(functools.partial(drop_frames, one_way=False), (10, 60), loss=Loss.ANY_TIME, witness=True),
    "one-way": Kind(functools.partial(drop_frames, one_way=True), (10, 60), loss=Loss.AT_ONCE, witness=True),
    "firewall-reload": Kind(reload_firewall, (10, 30), witness=True),
    "disk-full": Kind(fill_disk, (15, 45), UNFIT_S, witness=True),
    "disk-read-only": Kind(functools.partial(break_disk, readable=True), (15, 45), UNFIT_S, witness=True),
    "disk-dead": Kind(functools.partial(break_disk, readable=False), (15, 45), UNFIT_S, Loss.AT_ONCE, witness=True),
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
}
AFTER_UPGRADE = Step("protect", "h1", 0, 0, None)  # never drawn


def plan(seed: int, count: int, hosts: Sequence[str], kinds: Sequence[str]) -> list[Step]:
    """No kind comes twice before all have come once. An upgrade comes first or not at all, since the cluster starts on the release."""
    dice, drawn = random.Random(seed), list[str]()
    while len(drawn) < count and (left := [kind for kind in kinds if kind != "upgrade" or not drawn]):
        drawn += dice.sample(left, len(left))
    drawn = sorted(drawn[:count], key=lambda kind: kind != "upgrade")
    hurried = dice.sample(range(1, len(drawn)), len(drawn) // 3)
    return [Step(kind, dice.choice(hosts if KINDS[kind].witness else hosts[:2]), round(dice.uniform(*KINDS[kind].seconds)),
                 dice.getrandbits(32), round(dice.uniform(0, MOST_HURRIED_S)) if number in hurried else None)
            for number, kind in enumerate(drawn)]


def perform(scene: Scene) -> None:
    """Runs the step, and completes its record."""
    kind = Kind(protect, hits="none") if scene.step == AFTER_UPGRADE else KINDS[scene.step.kind]
    event, history = scene.event, scene.history
    event.hit = [name for name in history.hosts if kind.hits == "all" or (kind.hits == "one" and name == event.host)]
    event.lost = [] if kind.loss is Loss.NONE else event.hit
    event.allowed_s = kind.allowed_s
    event.start = event.promised_from = history.now()
    try:
        kind.act(scene)
    finally:
        event.end = history.now()
        # Nothing fences an `eager` service, so its host can go on writing for as long as it is cut off.
        event.lost_until = event.end if kind.loss is Loss.ANY_TIME or not history.majority else event.start
