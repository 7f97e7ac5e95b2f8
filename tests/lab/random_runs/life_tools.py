"""The steps of a `--life` run that add, break and remove a tool. None of them may concern an app."""

import contextlib
import re
import time

from random_runs.life_steps import MOST_PROJECTS, another_app_runs, delete, free_name, pick, up
from random_runs.life_twin import Project, Role
from random_runs.life_world import World
from systemd_host import DATA_FOLDER

MOST_TOOLS = 3
WEIGHTS = {Role.BACKUP: 3, Role.MANAGER: 2, Role.VIEWER: 2, Role.PLAYER: 1}
PROTECT_S = 40  # `kith protect` gives up waiting for a copy after 45 s
CONTAINER_ID = re.compile(r"\b[0-9a-f]{12}\b|\b[0-9a-f]{64}\b")


def sparing_the_others(world: World, project: Project) -> contextlib.AbstractContextManager[None]:
    """Fates mean nothing while the other host is off."""
    others = [other for other in world.here() if other is not project and not other.sees(project.name)]
    return world.sparing(others) if world.idle.init else contextlib.nullcontext()


def add_tool(world: World) -> bool:
    roles = [project.role for project in world.owned.values() if project.is_tool]
    app = pick(world, lambda one: not one.is_tool)
    if not app or len(roles) >= MOST_TOOLS or len(world.owned) >= MOST_PROJECTS:
        return False
    if {Role.MANAGER, Role.PLAYER} & set(roles):  # a manager would be a writer of the player's shelf
        roles += Role.MANAGER, Role.PLAYER
    role = min((role for role in WEIGHTS if role not in roles), key=lambda role: world.dice.expovariate(WEIGHTS[role]))
    tool = Project(free_name(world), next(world.numbers), anonymous_volume=world.dice.random() < 0.5, role=role,
                   viewed=app.name * (role == Role.VIEWER))
    world.say(f"    {tool.name}, {role} {tool.viewed}" + ", with an anonymous volume" * tool.anonymous_volume)
    if world.dice.random() < 0.5 and tool.mounts_parent and world.idle is world.standby and world.idle.init:
        world.say(f"    {world.idle.name} has a file of its own in that folder")
        world.write(name := f"own{tool.number}/hosts", "its own", world.idle)
        world.own_files.add(name)
    if tool.mounts_parent and world.serving is world.standby:
        world.own_files.clear()  # the owner has given them to this tool
    with sparing_the_others(world, tool):
        world.type(f"mkdir -p {tool.name}/data" + f" {tool.shelf}; echo by hand > {tool.shelf}/index" * bool(tool.shelf))
        up(world, tool)
        world.owned[tool.name] = tool
        if world.idle.init:
            world.wait_copied()
    return True


def break_tool(world: World) -> bool:
    """It gets a device that the standby lacks. So may an app with an anonymous volume, which only its container holds."""
    project = pick(world, lambda one: (one.is_tool or one.anonymous_volume) and one.runs and not one.device
                   and another_app_runs(world, one))
    if not project or world.serving is not world.primary or not world.standby.init or not world.has_fates():
        return False
    world.say(f"    {project.name}, {project.role}")
    with sparing_the_others(world, project):
        project.device = world.broken[project.name] = f"{DATA_FOLDER}/gpu{next(world.numbers)}"
        world.type(f"ln -s /dev/null {project.device}")
        up(world, project)
        name = project.name
        world.until(lambda: world.listed()[name]["fate"] in ("unfit", "first_copy"), f"{name} cannot follow")
        if not world.slow and not world.witness_has_changed:
            protect_again(world)
    return True


def protect_again(world: World) -> None:
    """A project that waits for its owner does not hold up the command."""
    began = time.monotonic()
    said = world.run(world.primary, "kith protect --all --yes")
    assert time.monotonic() - began < PROTECT_S, f"`kith protect --all` has waited for a project that cannot follow: {said}"
    assert not CONTAINER_ID.search(said), f"`kith protect --all` names a container by its ID: {said}"


def remove_tool(world: World) -> bool:
    if tool := pick(world, lambda one: one.is_tool):
        world.say(f"    {tool.name}, {tool.role}")
        with sparing_the_others(world, tool):
            delete(world, tool)
            name = tool.name
            world.until(lambda: world.is_forgotten(name), f"kith forgets {name}")
            if world.idle.init:
                world.wait_copied()
    return bool(tool)
