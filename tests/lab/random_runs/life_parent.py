"""The steps of a `--life` run for the parent of the projects' folders: its loose files, and its disk."""

import time

from random_runs.life_steps import clear_the_way, come_home
from random_runs.life_world import World
from systemd_host import DATA_FOLDER

MOST_LOOSE = 6
# Latin-1, a name of 250 bytes, and SQLite's.
ENDINGS = ("", "", "-wal", " with spaces", "\udce9", "a" * 235)


def change_files(world: World) -> bool:
    """Writes, renames and deletes files directly in the parent. That changes no project's fate."""
    if not world.has_parent():
        return False
    with world.sparing(world.here()) if world.idle.init else world.visitors():
        for _ in range(world.dice.randint(1, 4)):
            present = sorted(name for name, content in world.loose.items() if content)
            verb = world.dice.choice(("write", "rename", "delete") if present else ("write",))
            fresh = f"loose{next(world.numbers)}{world.dice.choice(ENDINGS)}"
            name = world.dice.choice(present + [fresh] * (verb == "write" and len(present) < MOST_LOOSE))
            world.say(f"    {verb} {ascii(name[:20])}")
            path = world.file(world.serving, name)
            if verb == "write":
                world.loose[name] = world.dice.randbytes(100)
                path.write_bytes(world.loose[name])
                continue
            if verb == "rename":
                world.loose[fresh] = world.loose[name]
                path.rename(world.file(world.serving, fresh))
            else:
                path.unlink()
            world.loose[name] = b""
        world.changed_at = time.monotonic()
        if world.idle.init:
            world.wait_copied()
    return True


def unmount(world: World) -> bool:
    """The host that serves loses the disk of all folders. That must not pass for their deletion."""
    if not world.idle.init or world.left or not any(project.runs for project in world.here()):
        return False
    host = world.serving
    world.say(f"    on {host.name}")
    clear_the_way(world)
    host.run("umount", "--lazy", DATA_FOLDER)
    if world.witness:
        world.wait_serving(world.idle)
    else:
        world.until(lambda: all(world.projects(host)[project.name]["fate"] == "held" for project in world.here()), "the projects are held")
    world.say("    it is mounted again")
    assert host.drive
    host.drive.bind("srv", DATA_FOLDER)
    world.changed_at, world.sent_away = time.monotonic(), False
    world.wait_copied(all_of_them=True) if world.serving is world.primary else come_home(world)
    return True
