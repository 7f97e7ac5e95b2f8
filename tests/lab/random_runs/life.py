"""`./run chaos --in-place --life`: a long life of one protected host, with a plain twin as the oracle. tests/lab/README.md describes it."""

import contextlib
import shutil
import traceback
from pathlib import Path

import outside
import suggestions
import unlike
import versions
from lab import Lab
from owner import DISK_MB
from random_runs.life_steps import FEWEST, STEPS, add, give_up_the_standby, pull_restic, settle_at_home
from random_runs.life_world import World

LOG_LINES = 30
ENGINES = [name for name in unlike.ENGINES if name != "20.10"]  # its prune also deletes named volumes, unlike the twin's


def live(world: World, steps: int, kinds: list[str], done: list[str]) -> None:
    for _ in range(FEWEST + 1):
        add(world)
    world.protect_all()
    pull_restic(world)
    world.run(world.primary, f"kith snapshot setup --env-file {world.backups.env_file()} --at @yearly")
    world.check()
    while len(done) < steps:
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
    world.heading = "At the end, the projects go home"
    settle_at_home(world)
    world.check()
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


def run(seed: int, steps: int, kinds: list[str], logs: Path, equal_hosts: bool = False) -> list[bool]:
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
            live(world, steps, kinds, done)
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
