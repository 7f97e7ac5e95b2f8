"""The steps of a `--life` run for apps and lost hosts. Each either returns False at once, because it is not possible now, or happens."""

import dataclasses
import json
import re
import subprocess
import time
from collections.abc import Callable

import bare_host
import images
import suggestions
import versions
from homelab import running
from host import CommandFailed, Host
from random_runs.life_twin import PROJECT_LABEL, Project, Role, containers_of, impose
from random_runs.life_world import LEASE_S, LONGEST_RETURN_S, PATIENCE_S, READS, World
from systemd_host import SystemdHost

NAMES = ("blog", "books", "chat", "films", "git", "mail", "music", "notes", "photos", "recipes", "shop", "todo", "vault", "wiki")
FEWEST, MOST = 2, 5  # apps
MOST_PROJECTS = 6
MEDIA_BYTES = 16 << 20  # half a minute on the slow link
PRUNE = "docker system prune -af --volumes"
# Without an order, the unit and the handover stop side by side.
UNIT_FILE = """[Unit]
Requires=docker.service
After=docker.service {after}
[Service]
Type=oneshot
RemainAfterExit=yes
WorkingDirectory={folder}
ExecStart={lenient}{compose} up -d
ExecStop={lenient}{compose} down
[Install]
WantedBy=multi-user.target
"""
# What status may suggest besides commands that only read. Each has its own step.
WAY_HOME, ON_COPY, HOST_IS_GONE = r"kith move --all .*{host}", r"kith start .*--on-copy.*", r"kith node rm .*"
NEW_WITNESS = r"kith (invite|install).*"


def pick(world: World, fits: Callable[[Project], object] = bool) -> Project | None:
    chosen = [project for project in world.here() if fits(project)]
    return world.dice.choice(chosen) if chosen else None


def apps(world: World) -> list[Project]:
    return [project for project in world.owned.values() if not project.is_tool]


def another_app_runs(world: World, project: Project) -> bool:
    return any(other.runs and not other.is_tool for other in world.here() if other is not project)


def is_viewed(world: World, project: Project) -> bool:
    return any(other.viewed == project.name for other in world.owned.values())


def free_name(world: World) -> str:
    """It may be that of a project that was removed."""
    return world.dice.choice([name for name in NAMES if name not in world.owned and name not in world.remnants])


def has_image(host: Host, name: str) -> bool:
    return bool(host.engine.raw("GET", f"/images/{name}/json")[0] == 200)


def up(world: World, project: Project, pull: bool = False) -> None:
    def prepare(host: Host) -> None:
        world.write(f"{project.name}/compose.yaml", project.compose_file(), host)
        if pull or not has_image(host, project.image):
            project.pull(world, host)

    if world.obstacle(project) and world.serving is world.standby:  # it has followed while it was stopped
        remove_obstacles(world)
    world.on_both(prepare)
    world.type(f"cd {project.name}; docker compose up -d")
    project.runs = True


def fill_media(world: World, project: Project) -> None:
    project.media, film = f"media{next(world.numbers)}", world.dice.randbytes(MEDIA_BYTES)
    world.set_link(slow=True)
    world.type(f"mkdir {project.media}")
    world.on_both(lambda host: world.file(host, f"{project.media}/film").write_bytes(film))


def may_grow(world: World) -> bool:
    return sum(bool(project.media) for project in world.owned.values()) < 2


def add_unit(world: World, project: Project) -> None:
    world.primary.path(f"/etc/systemd/system/{project.name}.service").write_text(UNIT_FILE.format(
        after=world.dice.choice(("", "kith-handover.service")), lenient=world.dice.choice(("", "-")),
        folder=f"{world.folder}/{project.name}", compose=versions.compose()))
    world.run(world.primary, f"systemctl daemon-reload; systemctl enable --now {project.name}")


# The owner

def add(world: World) -> bool:
    if len(apps(world)) >= MOST or len(world.owned) >= MOST_PROJECTS:
        return False
    chance = world.dice.random
    unit = chance() < 0.3 and world.serving is world.primary
    project = Project(free_name(world), next(world.numbers), volume=chance() < 0.6, anonymous_volume=chance() < 0.3 and not unit,
                      own_network=chance() < 0.3, unit=unit)
    large = chance() < 0.3 and may_grow(world) and len(world.owned) >= FEWEST
    world.say(f"    {project}" + ", with a large folder" * large)
    if large:
        fill_media(world, project)
    world.type(f"mkdir -p {project.name}/data")
    up(world, project)
    world.owned[project.name] = project
    if unit:
        add_unit(world, project)
    return True


def update(world: World) -> bool:
    if project := pick(world):
        project.version += 1
        world.say(f"    {project.name} to version {project.version}")
        up(world, project, pull=True)
    return bool(project)


def grow(world: World) -> bool:
    if project := pick(world, lambda one: not one.is_tool and not one.media and may_grow(world)):
        world.say(f"    {project.name} gets a large folder")
        fill_media(world, project)
        up(world, project)
    return bool(project)


def drop_volume(world: World) -> bool:
    if project := pick(world, lambda one: one.volume and one.runs):
        world.say(f"    of {project.name}")
        project.volume = False
        world.type(f"cd {project.name}; docker compose down -v")
        up(world, project)
    return bool(project)


def rename(world: World) -> bool:
    """Compose gives the new name new volumes."""
    if project := pick(world, lambda one: not one.unit and not world.obstacle(one) and not is_viewed(world, one)):
        old, new = project.name, free_name(world)
        keeps = project.volume and world.dice.random() < 0.5 and not world.remnants
        world.say(f"    {old} to {new}" + ", and its old volume stays" * keeps)
        world.type(f"cd {old}; docker compose down {'' if keeps else '-v'}; cd ..; mv -T {old} {new}")
        if keeps:
            world.remnants[old] = Project(old, 0, runs=False)
        project.name = new
        world.owned[new] = world.owned.pop(old)
        world.note_removal(project, old)
        up(world, project)
    return bool(project)


def stop(world: World) -> bool:
    """One app always runs. A unit would start its project at the next boot, and the twin never boots."""
    if project := pick(world, lambda one: one.runs and not one.unit and another_app_runs(world, one)):
        verb = world.dice.choice(("stop", "stop", "down", "down -v"))
        world.say(f"    {project.name}: {verb}")
        world.type(f"cd {project.name}; docker compose {verb}")
        project.runs = False
    return bool(project)


def start(world: World) -> bool:
    if project := pick(world, lambda one: not one.runs):
        world.say(f"    {project.name}")
        up(world, project)
    return bool(project)


def remove(world: World) -> bool:
    project = pick(world, lambda one: not one.is_tool and len(apps(world)) > FEWEST and (not one.unit or world.serving is world.primary)
                   and another_app_runs(world, one) and not is_viewed(world, one))
    if project:
        world.say(f"    {project.name}")
        delete(world, project)
    return bool(project)


def delete(world: World, project: Project) -> None:
    if project.unit:
        world.run(world.primary, f"systemctl disable --now {project.name}; rm /etc/systemd/system/{project.name}.service")
    world.type(f"cd {project.name}; docker compose down -v; cd ..; rm -r {' '.join(project.folders)}")
    del world.owned[project.name]
    world.note_removal(project, project.name)
    forget_loose_files(world, project)
    world.broken.pop(project.name, None)
    world.snapshot.pop(project.number, None)
    for name in set(world.remnants) - world.left:
        world.type(f"docker volume rm {name}_rows")
        del world.remnants[name]


def run_prune(world: World, host: Host) -> None:
    """With the containerd store, Docker's prune fails if a container is being removed (moby/moby#52012). The owner runs it again.

    That excuses only a container of the owner's projects, and only if it is then gone.
    """
    # No host would have those images any more, and the lab has no registry.
    command = PRUNE.replace("-af", "-f") if host is world.idle and world.left & world.pruned_while_left else PRUNE
    began = int(time.time())
    try:
        world.run(host, command)
    except CommandFailed as failure:
        if not (named := re.search(r"rw layer snapshot not found for container (\w+)", str(failure.out))):
            raise
        events = f"docker events --since {began} --until 0s -f container={named[1]} -f event=destroy --format json"
        labels = world.until(lambda: [json.loads(line)["Actor"]["Attributes"] for line in world.run(host, events).splitlines()],
                             f"container {named[1]}, which has no layer, is removed")[0]
        assert PROJECT_LABEL in labels, f"kith's own container {labels['name']} has made the owner's prune fail on {host.name}"
        world.say(f"    it has met the removal of {labels['name']}, and runs again")
        world.run(host, command)


def prune(world: World) -> bool:
    """It must cost nothing on the host that does not serve, and nothing of a tool that waits."""
    host = world.dice.choice(world.data_hosts)
    world.say(f"    on {host.name}")
    run_prune(world, host)
    if host is world.serving:
        world.pruned_while_left = set(world.left)
        for project in world.here():
            if not project.runs:
                world.run(world.twin, f"docker container prune -f --filter label={PROJECT_LABEL}={project.name}; docker volume prune -f")
    world.changed_at = time.monotonic()
    return True


def pull_restic(world: World) -> None:
    world.lab.each(lambda host: has_image(host, images.tag("restic")) or host.add_image("restic"), world.data_hosts)


def snapshot(world: World) -> bool:
    if world.left:
        return False
    pull_restic(world)
    world.run(world.serving, f"kith snapshot create {world.here()[0].name}")
    world.snapshot = {project.number: (dataclasses.replace(project), world.state(world.twin, project))
                      for project in world.here() if project.runs}
    return True


def restore(world: World) -> bool:
    """Only that project goes back, without the shelf that it only reads. The tools that mount its data may restart."""
    project = pick(world, lambda one: one.number in world.snapshot and world.snapshot[one.number][0].name == one.name)
    if not project or not world.idle.init or world.left:
        return False
    world.say(f"    {project.name}, {project.role}")
    saved, state = world.snapshot[project.number]
    if project.role == Role.PLAYER:
        world.type(f"echo by hand > {project.shelf}/film-{next(world.numbers)}")
        state.files |= {key: content for key, content in world.state(world.twin, project).files.items() if key[0] == "shelf"}
    clear_the_way(world)
    pull_restic(world)
    with world.sparing([other for other in world.here() if other is not project and not other.sees(project.name)]):
        world.run(world.serving, f"kith snapshot restore {project.name} --yes")
    forget_media(world, project, saved)
    if project.role == Role.MANAGER:
        forget_loose_files(world, project)
    world.owned[project.name] = dataclasses.replace(saved)
    impose(world, world.twin, saved, state)
    world.changed_at = time.monotonic()
    return True


def forget_media(world: World, project: Project, earlier: Project) -> None:
    """A large folder that the project no longer mounts."""
    if project.media and project.media != earlier.media:
        world.type(f"rm -rf {project.media}")


def forget_loose_files(world: World, project: Project) -> None:
    """They go back with that tool, or are no longer protected without it."""
    if project.mounts_parent:
        world.loose.clear()


def tidy(world: World) -> bool:
    """Runs what status suggests, unless it belongs to another step. None of it may change a project."""
    others = re.compile("|".join((WAY_HOME.format(host=""), ON_COPY, HOST_IS_GONE, NEW_WITNESS)))
    if not world.idle.init:
        return False
    suggested = world.suggested()
    commands = [command for command in suggested if not READS.match(command) and not others.fullmatch(command)][:1]
    if not commands and {"kith conflicts", "kith volume prune --dry-run"} & set(suggested):
        commands = world.suggested("kith conflicts")
    for command in commands:
        world.say(f"    `{command}`")
        world.follow(command)
    return bool(commands)


def start_on_copy(world: World) -> bool:
    """The owner gives up the newest data. The oracle is told, and then the project must stay as it is."""
    if not world.left or world.idle.init:
        return False
    commands = {name: f"kith start --on-copy -p {name}" for name in world.left & set(world.reasons)}
    commands |= {command.split()[-1]: command for command in world.suggested() if re.fullmatch(ON_COPY, command)}
    names = sorted(name for name in commands if name in world.owned and world.owned[name].runs and not world.awaited_by(world.owned[name]))
    if not names:
        return False
    project = world.owned[world.dice.choice(names)]
    command = commands[project.name]
    world.say(f"    `{command}`")

    def refused() -> bool:
        status, output = suggestions.attempt(world.serving, command, limit=PATIENCE_S, answer="y")
        assert status == 0 or status == 1 and world.listed()[project.name]["fate"] == "left", \
            f"{project.name} cannot run here, so its newest data must not be given up: {world.hear(command, output)}"
        return status == 1

    if project.name in world.pruned_while_left:
        assert refused(), f"{project.name} has started without its image"
        return True
    # The copy can be from before the obstacle.
    if not (world.obstacle(project) and world.serving is world.standby) or refused():
        remove_obstacles(world)
        world.follow(command)
    container = world.until(lambda: containers_of(world.serving)[project.name][project.container], f"{project.name} has its container")
    world.until(lambda: world.listed()[project.name]["fate"] != "left" and "is starting" not in json.dumps(world.listed()[project.name]),
                f"{project.name} has started")
    media = [mount["Source"].rpartition("/")[2] for mount in container["Mounts"] if mount["Destination"] == "/media"]
    version = dict(setting.split("=", 1) for setting in container["Config"]["Env"])["VERSION"]
    earlier = dataclasses.replace(project, media="".join(media), version=int(version),
                                  volume=any(mount["Destination"] == "/rows" for mount in container["Mounts"]),
                                  device=project.device * bool(container["HostConfig"]["Devices"]),
                                  runs=containers_of(world.serving)[project.name][project.container]["State"]["Running"])
    assert earlier.version <= project.version, container
    forget_media(world, project, earlier)
    forget_loose_files(world, project)
    if not world.file(world.serving, f"{project.name}/compose.yaml").exists():  # the command has said that the folder starts empty
        world.write(f"{project.name}/compose.yaml", earlier.compose_file(), world.serving)
    impose(world, world.twin, earlier, world.state(world.serving, earlier))
    world.owned[project.name] = earlier
    world.left.remove(project.name)
    world.changed_at = time.monotonic()
    return True


# The hosts

def toggle_link(world: World) -> bool:
    world.set_link(not world.slow)
    world.say(f"    it is {'slow' if world.slow else 'fast'}")
    return True


def occupy_port(world: World) -> bool:
    """A program on the standby listens on the port of a project. It answers nothing, or a client would take it for the project."""
    project = pick(world, lambda one: one.runs and another_app_runs(world, one))
    if not project or world.occupied or world.serving is not world.primary or not world.standby.init or not world.has_fates():
        return False
    world.say(f"    that of {project.name}")
    world.occupied[project.name] = world.standby.spawn("busybox", "nc", "-ll", "-p", str(project.port), "-e", "true",
                                                       stderr=subprocess.DEVNULL)
    name = project.name
    world.until(lambda: world.listed()[name]["fate"] in ("unfit", "first_copy"), f"{name} cannot follow")
    return True


def remove_obstacles(world: World) -> None:
    world.reasons.clear()
    while world.broken and world.standby.init:
        world.run(world.standby, f"ln -s /dev/null {world.broken.popitem()[1]}")
    while world.occupied:
        process = world.occupied.popitem()[1]
        process.terminate()
        process.wait()


def clear_the_way(world: World) -> None:
    remove_obstacles(world)
    world.set_link(slow=False)
    world.wait_for_votes()
    world.wait_copied(all_of_them=True)


def switch_off(world: World, host: Host, orderly: bool) -> None:
    assert isinstance(host, SystemdHost)
    if orderly:
        with world.visitors():
            bare_host.shut_down(host)
    else:
        world.cut_power(host)
    if host is world.standby:
        world.occupied.clear()


def outlast_the_lease(world: World) -> None:
    """Two hosts have no majority to lose."""
    project = next(project for project in world.here() if project.runs)
    deadline = time.monotonic() + LEASE_S + 2
    while time.monotonic() < deadline:
        assert world.store(project, world.floating), f"{project.name} has stopped with the loss of its standby"
        time.sleep(1)


def fail_over_by_hand(world: World, lost: Host) -> None:
    """A shutdown has handed the projects over already."""
    world.until(lambda: lost.name not in world.idle.ready_nodes(), f"{world.idle.name} misses {lost.name}")
    if world.idle.kith.get("/kith/v1/hosts")[0]["primary"] == lost.name:
        try:
            world.run(world.idle, f"kith move --all {world.idle.name} --yes")
        except CommandFailed as failure:  # the caller checks which projects may be left
            faults = re.findall(r"^- (.*)", str(failure.out).partition("not all is up:")[2], re.MULTILINE)
            if not faults or not all(re.search(rf"was left on {lost.name}|waits for", fault) for fault in faults):
                raise


def lose_host(world: World, orderly: bool) -> bool:
    """A shutdown comes at any time. A power cut waits until the standby has the owner's commands, but not the visitors' writes."""
    if not world.idle.init:
        return False
    host = world.serving if world.dice.random() < 0.7 else world.idle
    world.say(f"    of {host.name}, which {'serves' if host is world.serving else 'does not serve'}")
    world.wait_for_votes()
    if host is world.idle:
        switch_off(world, host, orderly)
        if not world.witness:
            outlast_the_lease(world)
        return True
    if not orderly:
        copied = world.wait_copied()
        for project in world.here():
            if project.runs:
                world.store(project, host.address)
    world.sent_away = False
    before = world.listed()
    promised = {name for name, one in before.items() if one["protection"] == world.safe}
    world.reasons = {project.name: world.obstacle(project) for project in world.here()
                     if world.obstacle(project) and before[project.name].get("fate") == "unfit"}
    switch_off(world, host, orderly)
    with world.visitors():
        if not world.witness:
            fail_over_by_hand(world, host)
        world.wait_serving(world.idle)
    after, world.pruned_while_left = world.listed(), set()
    if world.has_fates():
        world.left = {name for name, one in after.items() if one["fate"] == "left"}
        assert all(after[name]["data_on"] == host.name for name in world.left), after
    else:
        world.left = set(before) - promised - set(world.remnants)  # by the old rules, nothing is known of these until they are back
    world.say(f"    left on {host.name}: {', '.join(sorted(world.left)) or 'nothing'}")
    assert not promised & world.left, f"these were called protected, and were left: {[before[name] for name in promised & world.left]}"
    if not orderly:
        world.doubtful |= {row for at, name, row in world.acknowledged
                           if name not in world.left and at > copied.get(name, world.changed_at) - 1}
    return True


def power_on(world: World, host: Host) -> None:
    world.boot(host)
    world.set_link(world.slow)


def move(world: World, host: Host, suggested: bool) -> None:
    clear_the_way(world)
    with world.visitors():
        if suggested:
            world.take_advice(WAY_HOME.format(host=host.name))
        else:
            world.run(world.serving, f"kith move --all {host.name}")
        world.wait_serving(host)
    world.left, world.sent_away = set(), host is world.standby


def come_home(world: World) -> None:
    if not world.returns or world.sent_away:
        return move(world, world.primary, suggested=True)
    world.say("    the projects return by themselves")
    with world.visitors():
        world.wait_serving(world.primary, PATIENCE_S + LONGEST_RETURN_S)
    world.left = set()


def try_to_uninstall(world: World, host: Host) -> None:
    """On the host with the only newest data of the left projects. Once all have returned, it need not name those."""
    said = world.refused(host, "kith uninstall")
    assert any(name in said for name in world.left) or any(project.container in running(host) for project in world.here()), \
        f"`kith uninstall` does not name {sorted(world.left)}: {said}"


def boot(world: World) -> bool:
    if world.idle.init:
        return False
    host = world.idle
    world.say(f"    of {host.name}")
    with world.visitors():
        power_on(world, host)
    if world.left and world.has_fates():  # until it has heard of the failover, the host cannot guard their volumes
        world.until(lambda: any(one["lag_ms"] is not None for one in world.projects(host).values()), f"{host.name} has a current copy")
        try_to_uninstall(world, host)
    if world.dice.random() < (0.6 if world.left else 0.3):
        world.say("    its nightly prune runs")
        run_prune(world, host)
    world.changed_at = time.monotonic()
    if host is world.primary:
        come_home(world)
    elif world.left:  # they start once the others have been with them
        move(world, host, suggested=True)
        world.check()
        move(world, world.primary, suggested=True)
    return True


def reboot(world: World) -> bool:
    if not lose_host(world, orderly=True):
        return False
    world.check()
    return boot(world)


def blackout(world: World) -> bool:
    """The home keeps its projects and all of their writes, unless the standby takes over before it is back."""
    if world.serving is not world.primary or not world.standby.init:
        return False
    orderly = world.dice.random() < 0.5
    world.say(f"    {'a UPS shuts both hosts down' if orderly else 'both hosts lose their power'}")
    for host in (world.standby, world.primary):
        switch_off(world, host, orderly)
    for host in (world.primary, world.standby):
        power_on(world, host)
    world.changed_at = time.monotonic()
    with world.visitors():
        world.wait_serving(world.primary)
    return True


def drill(world: World) -> bool:
    if world.serving is not world.primary or not world.standby.init:
        return False
    world.say("")
    clear_the_way(world)
    with world.visitors():
        assert "Passed" in world.run(world.serving, "kith drill"), world.transcript[-1]
    return True


def move_on_purpose(world: World) -> bool:
    if not world.idle.init:
        return False
    world.say(f"    to {world.idle.name}")
    move(world, world.idle, suggested=world.idle is world.primary)
    return True


def settle_at_home(world: World) -> None:
    boot(world)
    if world.serving is not world.primary:
        move_on_purpose(world)
    world.check()
    clear_the_way(world)
    for _ in range(len(world.suggested())):
        tidy(world)


def give_up_the_standby(world: World) -> None:
    """It ends the cluster, so it is the last step."""
    if any(re.fullmatch(HOST_IS_GONE, command) for command in world.advice):
        world.cut_power(world.standby)
        world.take_advice(HOST_IS_GONE)
