"""The steps of a `--life` run that change the witness or the home."""

import time

import bare_host
from host import Host
from random_runs.life_steps import add_unit, clear_the_way
from random_runs.life_world import World


def remove_witness(world: World, witness: Host) -> None:
    if world.dice.random() < 0.5:
        world.say("    it leaves")
        world.run(witness, "kith uninstall")
    else:
        world.say("    it dies")
    witness.power_off()
    world.until(lambda: world.serving.nodes()[witness.name] == "down", f"{witness.name} is down")
    world.run(world.serving, f"kith node rm {witness.name}")
    world.witness = None


def add_witness(world: World) -> None:
    world.say("    a new one joins")
    witness, = world.lab.replace(world.lab[2])
    world.furnish(witness)
    bare_host.strip(witness)
    witness.stop_docker()
    for host in world.data_hosts:
        host.run("ip", "neighbour", "flush", "to", witness.address)
    world.run(witness, f"{bare_host.HOME}/kith install --witness --join -", world.run(world.serving, "kith invite 2>/dev/null"))
    world.witness = witness


def change_witness(world: World) -> bool:
    """Removes it, or replaces one that was removed. Only a later step that depends on the votes waits for them."""
    if not world.idle.init:
        return False
    world.wait_for_votes()
    with world.sparing(world.here()):
        if world.witness:
            remove_witness(world, world.witness)
        else:
            add_witness(world)
    world.witness_has_changed = True
    return True


def change_home(world: World) -> bool:
    """The owner takes the projects' systemd units along."""
    if not world.idle.init:
        return False
    old, new = world.primary, world.standby
    world.say(f"    to {new.name}" + ", which serves" * (new is world.serving))
    clear_the_way(world)
    with world.visitors():
        world.run(world.serving, f"kith move --all {new.name} --home --yes")
        world.wait_serving(new)
    world.primary, world.standby, world.sent_away = new, old, False
    world.own_files.clear()  # at home, a tool's mount covers them
    for project in world.here():
        if project.unit:
            world.run(old, f"systemctl disable {project.name}; rm /etc/systemd/system/{project.name}.service; systemctl daemon-reload")
            add_unit(world, project)
    world.changed_at = time.monotonic()
    world.wait_copied()  # so kith has also seen the new home's own containers
    assert {one["home"] for one in world.listed().values()} == {new.name}, world.listed()
    return True
