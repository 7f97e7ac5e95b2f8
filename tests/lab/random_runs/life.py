"""`./run chaos --in-place --life`: a long life of one protected host, with a plain twin as the oracle. tests/lab/README.md describes it."""

import contextlib
import shutil
import statistics
import time
import traceback
from collections.abc import Callable
from pathlib import Path

import outside
import suggestions
import unlike
import versions
from lab import Lab
from owner import DISK_MB
from random_runs import life_cluster, life_parent, life_steps, life_tools
from random_runs.alert_watch import AlertWatch
from random_runs.life_losses import LossWatch
from random_runs.life_steps import FEWEST, add, give_up_the_standby, lose_host, pull_restic, settle_at_home
from random_runs.life_world import World
from random_runs.outage_watch import OutageWatch, Site

LOG_LINES = 30
ENGINES = [name for name in unlike.ENGINES if name != "20.10"]  # its prune also deletes named volumes, unlike the twin's
# How often each is tried.
STEPS: dict[str, tuple[Callable[[World], bool], int]] = {
    "add": (add, 7), "update": (life_steps.update, 5), "grow": (life_steps.grow, 2), "drop-volume": (life_steps.drop_volume, 2),
    "rename": (life_steps.rename, 3), "stop": (life_steps.stop, 3), "start": (life_steps.start, 6), "remove": (life_steps.remove, 5),
    "add-tool": (life_tools.add_tool, 8), "break": (life_tools.break_tool, 5), "remove-tool": (life_tools.remove_tool, 3),
    "files": (life_parent.change_files, 8), "unmount": (life_parent.unmount, 2),
    "prune": (life_steps.prune, 4), "snapshot": (life_steps.snapshot, 3), "restore": (life_steps.restore, 5),
    "tidy": (life_steps.tidy, 4), "on-copy": (life_steps.start_on_copy, 6),
    "link": (life_steps.toggle_link, 1), "occupy-port": (life_steps.occupy_port, 3),
    "shutdown": (lambda world: lose_host(world, orderly=True), 3), "power-cut": (lambda world: lose_host(world, orderly=False), 5),
    "reboot": (life_steps.reboot, 2), "boot": (life_steps.boot, 12), "blackout": (life_steps.blackout, 1),
    "drill": (life_steps.drill, 1), "move": (life_steps.move_on_purpose, 2),
    "witness": (life_cluster.change_witness, 3), "home": (life_cluster.change_home, 2),
}
UNPLANNED = ("blackout", "witness", "unmount")  # besides those that leave `World.troubled` true: all projects stop, or a witness dies


def set_up(world: World) -> None:
    for _ in range(FEWEST + 1):
        add(world)
    world.protect_all()
    pull_restic(world)
    world.run(world.primary, f"kith snapshot setup --env-file {world.backups.env_file()} --at @yearly")
    world.check()


def live(world: World, steps: int, kinds: list[str], done: list[str]) -> None:
    seconds: dict[str, list[float]] = {}
    losses = LossWatch(world)
    while len(done) < steps:
        began = time.monotonic()
        for kind in sorted(kinds, key=lambda kind: world.dice.expovariate(STEPS[kind][1])):
            world.heading = f"{len(done) + 1}. {kind}"
            done.append(kind)
            if STEPS[kind][0](world):
                break
            done.pop()
        else:
            raise AssertionError(f"none of these steps is possible: {', '.join(kinds)}")
        world.say("")
        world.check()
        losses.check()
        seconds.setdefault(kind, []).append(time.monotonic() - began)
    world.say(f"A step takes {sum(sum(times) for times in seconds.values()) / steps:.0f} s on average: "
              + ", ".join(f"{kind} {statistics.mean(times):.0f}" for kind, times in sorted(seconds.items())))
    world.heading = "At the end, the projects go home"
    settle_at_home(world)
    world.check()
    losses.check()
    world.say(f"The history has told {len(losses.losses)} losses of {len(losses.gone)} acknowledged writes")


def end(world: World) -> None:
    give_up_the_standby(world)
    world.check()
    for command in sorted(command for command, followed in world.advice.items() if not followed):
        world.say(f"no longer suggested when its turn came: `{command}`")


def report(world: World, logs: Path) -> None:
    print("The last commands:", *world.transcript[-6:], sep="\n")
    for host in world.data_hosts:
        with contextlib.suppress(OSError):
            print(f"{host.name}# kith status; docker ps -a\n{suggestions.attempt(host, 'kith status || :; docker ps -a', limit=30).output}")
    for host in (world.primary, world.standby):
        print(f"The log of {host.name} ends with:", *host.log().splitlines()[-LOG_LINES:], sep="\n")
    shutil.rmtree(logs, ignore_errors=True)
    world.lab.save_logs(logs)
    (logs / "commands.txt").write_text("\n".join(world.transcript))
    print(f"the logs are in {logs}")


def run(seed: int, steps: int, kinds: list[str], logs: Path, equal_hosts: bool = False, alerts: bool = False) -> list[bool]:
    """It ends at the first fault, because the twin is no oracle after that."""
    outside.programs()
    versions.compose()
    done: list[str] = []
    passed = True
    traits = [] if equal_hosts else unlike.pair(seed, ENGINES)
    print(unlike.describe(traits), flush=True)
    with Lab(4, systemd=True, disk_mb=DISK_MB, traits=unlike.with_twin(traits)) as lab:
        world = World(lab, seed)
        try:
            set_up(world)
            watch = AlertWatch(lab, lab.names[:3], lambda text: print(text, flush=True),
                               lambda: world.troubled() or any(kind in UNPLANNED for kind in done[-1:])) if alerts else None
            outages = OutageWatch(lab, lambda: {one.name: Site(world.floating, one.port) for one in list(world.owned.values())}, str)
            with contextlib.ExitStack() as watching:
                if watch:
                    watching.enter_context(watch.listening(world.primary))
                    watching.enter_context(outages.measuring())
                live(world, steps, kinds, done)
            assert not watch or all([*watch.judge(), outages.judge(world.serving)]), "the alerts or the history fail their checks"
            end(world)
        except (Exception, SystemExit):  # an interrupted run keeps its logs too
            passed = False
            world.say("")
            fault = traceback.format_exc()
            report(world, logs)
            print(f"FAILED  seed {seed}, after the steps {', '.join(done)}\n{fault}")
        else:
            print(f"ok      seed {seed}: {steps} steps, {len(world.acknowledged)} acknowledged writes, "
                  f"{sum(world.advice.values())} suggested commands")
    if left := lab.leaks():
        print(f"FAILED  left behind: {'; '.join(left)}")
    return [passed and not left]
