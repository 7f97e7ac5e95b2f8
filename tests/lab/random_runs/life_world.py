"""The hosts of a `--life` run: what their owner knows, their visitors, and the checks after each step."""

import contextlib
import http.client
import itertools
import os
import random
import re
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import stored_names
import suggestions
import versions
from docker_http import ApiError
from homelab import UNIT, Homelab, Json, fenced, items, running, starts
from host import CommandFailed, Host
from lab import Lab
from outside import RestServer
from polling import wait_for
from random_runs.chaos_events import COPIER_PORT
from random_runs.life_twin import Project, Role, State, containers_of, named_volumes, state_of

PATIENCE_S = int(os.environ.get("KITH_LIFE_PATIENCE", 240))  # several runs may share two cores
LEASE_S = 10  # longer than the default, because a busy machine must not cause a failover of its own
RETURN_AFTER_S, LONGEST_RETURN_S = 5, 24  # returns in quick succession double the wait
NOTICE_S = 3  # a round this long after a command has that command's result
NO_ANSWER = (OSError, http.client.HTTPException, ApiError)
INTERNAL = re.compile(r"_containers|\bslots?\b|\bvoters?\b|As above")  # kith's own words, which mean nothing to the owner
UNIT_NAME = re.compile(rf"(?<![/\w-]){UNIT}\b")  # it may be in the names of kith's own folders and volumes
REPORTS = "status", "doctor", "ps --all", "events", "conflicts", "volume ls", "service ls"
READS = re.compile(r"kith (status|doctor|conflicts|events|explain|volume ls|volume prune --dry-run|node ls|service ps|snapshot ls)"
                   r"|docker (logs|ps)")


def own_container(host: Host) -> str:
    """Each data host has one that kith must leave alone, wherever the home is."""
    return f"local-{host.name}"


class World(Homelab):
    only_votes = True
    returns = False  # by themselves; with 0.4.0, that would take five minutes

    def __init__(self, lab: Lab, seed: int) -> None:
        super().__init__(lab)
        self.dice, self.began = random.Random(seed), time.monotonic()
        self.twin, self.backups = lab[3], RestServer(lab)
        for host in (self.primary, self.standby):
            host.boot_states = ("running", "starting", "degraded")  # the gate refuses the start by a project's unit
        lab.add_plugin(versions.compose())
        self.serving: Host = self.primary
        self.owned: dict[str, Project] = {}
        self.remnants: dict[str, Project] = {}  # old names of renamed projects, whose volume still exists
        self.lingering: set[str] = set()  # removed away from home, and listed until the rest of the parent is back there
        self.left: set[str] = set()  # on the other host
        self.pruned_while_left: set[str] = set()  # the host that serves has lost their images
        self.occupied: dict[str, Any] = {}  # a program on the standby has the port of these projects
        self.broken: dict[str, str] = {}  # the standby lacks this device of these projects
        self.reasons: dict[str, str] = {}  # the port or the device for which a project was left
        self.own_files: set[str] = set()  # the standby's, in the parent of the projects' folders
        self.loose: dict[str, bytes] = {}  # the owner's files in that parent, while a tool mounts it; empty: deleted
        self.volumes: set[str] = set()  # the twin's, at the last check
        self.removed_volumes: set[tuple[Host, str]] = set()  # with the host on which the owner has removed each
        self.witness_has_changed = False  # and the kind of failover may not have followed yet
        self.snapshot: dict[int, tuple[Project, State]] = {}
        self.changed_at = time.monotonic()
        self.slow = False
        self.powerless: set[Host] = set()  # by a power cut
        self.sent_away = False  # by `kith move`, so they do not return by themselves
        self.numbers, self.rows = itertools.count(1), itertools.count(1)
        self.acknowledged: list[tuple[float, str, str]] = []  # when, project, row
        self.doubtful: set[str] = set()  # rows without an answer, and those that a power cut may have taken
        self.advice: dict[str, bool] = {}  # whether each suggested command has been run
        self.heading = ""
        self.faults: list[str] = []  # seen by the visitors

    def say(self, text: str) -> None:
        """The heading of a step waits for its first line, because the step may turn out not to be possible."""
        for line in filter(None, (self.heading, text)):
            print(f"{time.monotonic() - self.began:6.0f} s  {line}", flush=True)
        self.heading = ""

    @property
    def idle(self) -> Host:
        return self.standby if self.serving is self.primary else self.primary

    @property
    def data_hosts(self) -> list[Host]:
        """Those that are on."""
        return [host for host in (self.primary, self.standby) if host.init]

    def here(self) -> list[Project]:
        return [project for name, project in sorted(self.owned.items()) if name not in self.left and not self.awaited_by(project)]

    def has_parent(self) -> bool:
        """Whether the parent of the projects' folders is protected, and here."""
        tools = [project for project in self.owned.values() if project.mounts_parent]
        return bool(tools) and all(tool in self.here() for tool in tools)

    def note_removal(self, project: Project, name: str) -> None:
        """The owner has removed or renamed the project of that name. The rest of its parent goes home with it, or with a manager."""
        has_manager = any(one.role == Role.MANAGER for one in self.here())
        if project.mounts_parent and self.serving is self.standby and not has_manager:
            self.lingering.add(name)

    def is_forgotten(self, name: str) -> bool:
        """One that lingers has nothing but that rest."""
        one = self.listed().get(name)
        return one is None or name in self.lingering and not one["containers"] and items(self.serving, name) == [".kith-rest-h1"]

    def awaited_by(self, project: Project) -> list[str]:
        """The projects that were left, and whose data it mounts."""
        return sorted(filter(project.sees, self.left))

    def obstacle(self, project: Project) -> str:
        """The device or the port for which the standby cannot run it, if any."""
        return self.broken.get(project.name) or str(project.port) * (project.name in self.occupied)

    @property
    def safe(self) -> str:
        """What kith calls a project that the standby could take over."""
        return "protected" if self.witness else "manual"

    def until(self, condition: Callable[[], Any], what: str, seconds: float = PATIENCE_S) -> Any:
        return wait_for(condition, seconds, what, every=0.5)

    def hear(self, command: str, output: str) -> str:
        """Each output of kith passes through here. 0.4.0, which has no --return-after, has those words."""
        if self.returns and re.search(r"\bkith ", command) and not re.search(r"--verbose|json|volume (inspect|export)", command):
            lines = [line for line in output.splitlines() if INTERNAL.search(line) or UNIT_NAME.search(line)]
            assert not lines, f"`{command}` uses kith's internal words: {lines}"
            stored_names.check(output, command)
        return output

    def run(self, host: Host, command: str, text: str = "") -> str:
        try:
            return self.hear(command, super().run(host, command, text))
        except CommandFailed as failure:
            self.hear(command, str(failure.out))
            raise

    def read(self, host: Host, command: str) -> str:
        """A report may exit with 1."""
        return self.hear(command, suggestions.attempt(host, command, limit=PATIENCE_S).output)

    def on_both(self, action: Callable[[Host], Any]) -> None:
        """On the host that serves, and on the twin."""
        self.lab.each(action, [self.serving, self.twin])
        self.changed_at = time.monotonic()

    def type(self, command: str) -> None:
        self.on_both(lambda host: self.run(host, command.replace("docker compose", "docker compose --progress quiet")))

    def cut_power(self, host: Host) -> None:
        self.powerless.add(host)
        super().cut_power(host)

    def boot(self, host: Host) -> None:
        super().boot(host)
        self.powerless.discard(host)

    def troubled(self) -> bool:
        """Something is wrong that the owner has not planned."""
        return bool(self.powerless or self.left or self.occupied or self.broken or self.slow)

    def protect_all(self) -> None:
        self.lab.each(lambda host: host.docker("run", "-d", f"--name={own_container(host)}", "--restart=always", self.lab.image),
                      self.data_hosts)
        self.returns = "--return-after" in self.primary.cli("protect", "--help")
        self.protect(f"--skip {own_container(self.primary)}" + f" --return-after {RETURN_AFTER_S}s" * self.returns)
        self.primary.kith_docker("service", "update", "--label-add", f"io.kith.lease={LEASE_S}s", f"{UNIT}_containers",
                                 timeout=PATIENCE_S)
        self.wait_copied(all_of_them=True)

    def set_link(self, slow: bool) -> None:
        """Only for the copiers."""
        self.slow = slow
        for host in self.data_hosts:
            lines = [f"qdisc add dev {host.port} root handle 2: htb", f"class add dev {host.port} parent 2: classid 2:1 htb rate 4mbit",
                     f"qdisc add dev {host.port} parent 2:1 pfifo limit 20",
                     *(f"filter add dev {host.port} parent 2: protocol ip u32 match ip {end} {COPIER_PORT} 0xffff flowid 2:1"
                       for end in ("sport", "dport"))]
            self.lab.on_switch("sh", "-c", f"tc qdisc del dev {host.port} root 2>&-; tc -batch -", text="\n".join(lines * slow))

    # Visitors

    def store(self, project: Project, address: str) -> bool:
        """The twin gets each write that is acknowledged."""
        number = next(self.rows)

        def stored(where: str) -> bool:
            return self.get(project.port, f"/cgi-bin/add?{number}", address=where) == "stored"

        self.doubtful.add(row := f"row-{number}")
        try:
            if not stored(address):
                return False
        except NO_ANSWER:
            return False
        self.acknowledged.append((time.monotonic(), project.name, row))
        self.until(lambda: stored(self.twin.address), "the twin stores a row")
        self.doubtful.remove(row)
        return True

    def two_writers(self) -> list[str]:
        """The home is asked before and after the standby, so that a move between two questions does not count."""
        with contextlib.suppress(*NO_ANSWER):
            both = running(self.primary) & running(self.standby) & {project.container for project in self.owned.values()}
            return [name for name in both if not any(fenced(host, name) for host in (self.primary, self.standby, self.primary))]
        return []

    @contextlib.contextmanager
    def visitors(self) -> Iterator[None]:
        """They write to each host's own address, so whatever runs anywhere gets writes that must survive."""
        done = threading.Event()

        def visit() -> None:
            for project in itertools.cycle([one for one in self.owned.values() if one.runs]):
                if done.wait(0.5):
                    return
                try:
                    for host in self.data_hosts:
                        self.store(project, host.address)
                    self.faults += [f"two writers: {name} runs on both hosts" for name in self.two_writers()]
                except Exception as error:
                    self.faults += [f"a visitor has failed: {error!r}"] * (len(self.data_hosts) == 2)

        thread = threading.Thread(target=visit, daemon=True)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()

    # What kith says

    def listed(self) -> dict[str, Json]:
        return self.projects(self.serving)

    def has_fates(self) -> bool:
        return any(one.get("fate") for one in self.listed().values())

    def wait_serving(self, host: Host, seconds: float = PATIENCE_S) -> None:
        heard: list[str] = []

        def serves() -> bool:
            heard.append(suggestions.attempt(host, "kith status").output)  # also while the projects are on their way
            unit, = host.kith.get("/kith/v1/hosts")
            assert unit["primary"] == host.name and unit["protection"] not in ("down", "stopped"), unit["summary"]
            return True

        self.until(serves, f"{host.name} serves", seconds)
        self.hear("kith status", "".join(heard))
        self.serving = host

    def wait_copied(self, all_of_them: bool = False) -> dict[str, float]:
        """Until the other host has the owner's last command. Returns the instant of each project's copy.

        Unless `all_of_them`, that leaves out a project whose large first copy is under way, or that has an obstacle.
        A tool that mounts such a project's data may be at risk.
        """
        def is_exposed(project: Project, one: dict[str, Any]) -> bool:
            first_copy = one.get("fate") == "first_copy" or "first copy" in one["summary"]
            return bool(project.media and first_copy or self.obstacle(project) and one.get("fate") == "unfit")

        def copied() -> list[dict[str, float]]:
            asked, listed, instants = time.monotonic(), self.listed(), {}
            exposed = [project.name for project in self.here() if not all_of_them and is_exposed(project, listed[project.name])]
            for project in self.here():
                one = listed[project.name]
                if project.name in exposed:
                    continue
                assert one["protection"] in (self.safe, "stopped") or self.witness_has_changed or any(map(project.sees, exposed)), \
                    one["summary"]
                assert one.get("fate", "") in ("protected", ""), one["summary"]
                instants[project.name] = asked - one["lag_ms"] / 1000
                assert instants[project.name] > self.changed_at + NOTICE_S, f"{project.name} lags by {one['lag_ms']} ms"
            return [instants]

        instants: dict[str, float] = self.until(copied, f"{self.idle.name} has the projects")[0]
        return instants

    def wait_for_votes(self) -> None:
        """A new witness gets its vote after a minute, and two hosts give up the majority after 25 s."""
        if self.witness_has_changed:
            self.witness_has_changed = False
            self.wait_copied()

    def suggested(self, by: str = "kith status") -> list[str]:
        """Without the hint to set up alerts, which only prints help."""
        found = [one for one in suggestions.commands(self.read(self.serving, by)) if one != "kith alerts add --help"]
        for command in found:
            assert not suggestions.PLACEHOLDER.search(command), f"`{by}` suggests `{command}`, which cannot run as printed"
            self.advice.setdefault(command, False)
        return found

    def follow(self, command: str) -> None:
        """A command that only reads may report a fault with the exit status 1, and so may the export of an old copy."""
        for host in (self.serving, self.idle):  # an export is meant for the host that has the copy
            status, output = suggestions.attempt(host, command + " > /dev/null" * ("volume export" in command), "/", PATIENCE_S, "y")
            self.transcript.append(f"{host.name}# {command}\n{output}[exit {status}]")
            self.hear(command, output)
            if "is not on this host" not in output:
                break
        excused = status == 1 and (READS.match(command) or "the export is partial" in output)
        assert status == 0 or excused, f"kith suggests `{command}`, which exits with {status}: {output}"
        self.advice[command] = True

    def take_advice(self, pattern: str) -> None:
        command = self.until(lambda: next(filter(re.compile(pattern).fullmatch, self.suggested()), None), f"status suggests `{pattern}`")
        self.say(f"    `{command}`")
        self.follow(command)

    # Checks

    def state(self, host: Host, project: Project) -> State:
        return state_of(self, host, project, containers_of(host).get(project.name, {}))

    def starts(self) -> Any:
        """One of kith's own containers can vanish between Docker's list and its inspection."""
        return self.until(lambda: starts(self.serving), "Docker describes the containers")

    @contextlib.contextmanager
    def sparing(self, projects: list[Project]) -> Iterator[None]:
        """Meanwhile none of these restarts, and none that was protected gets another fate. The other host must be up."""
        copied, done = self.wait_copied(), threading.Event()
        before = self.starts()
        protected = [project.name for project in projects if project.name in copied and not self.obstacle(project)]
        harmed: dict[str, str] = {}

        def watch() -> None:
            while not done.wait(0.3):
                with contextlib.suppress(*NO_ANSWER):
                    harmed.update({name: one["summary"] for name, one in self.listed().items()
                                   if name in protected and one.get("fate", "") not in ("protected", "")})

        thread = threading.Thread(target=watch, daemon=True)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
            assert not harmed, f"other projects have lost their protection: {harmed}"
        after = self.starts()
        restarted = [project.name for project in projects if before.get(project.container) != after.get(project.container)]
        assert not restarted, f"other projects were restarted: {restarted}"

    def check_left(self) -> bool:
        """Each data host says where a left project's data is, and the one that serves says why, and what each tool waits for."""
        for host in self.data_hosts:
            listed = self.projects(host)
            for name in self.left & set(self.owned):
                assert listed[name]["data_on"] == self.idle.name and self.idle.name in listed[name]["summary"], (host.name, listed[name])
        status, listed, up = " ".join(self.read(self.serving, "kith status").split()), self.listed(), running(self.serving)
        for name in self.left & set(self.reasons):
            assert self.reasons[name] in status, f"status does not say that {name} was left for {self.reasons[name]}: {status}"
        for tool in self.owned.values():
            if not (awaited := self.awaited_by(tool)) or not tool.runs or tool.name in self.left:
                continue
            if tool.container in up:
                assert tool.mounts_parent, f"{tool.name} runs on outdated data of {awaited}"
            else:
                said = listed[tool.name]["summary"]
                assert any(name in said for name in awaited), f"{tool.name} is down, and kith does not say for what: {said}"
        return True

    def check_views(self) -> None:
        """Each tool sees the latest row of each app that it mounts."""
        latest = {name: row for _, name, row in self.acknowledged}
        up = [project for project in self.here() if project.runs]
        for tool, app in itertools.product(up, up):
            if tool.sees(app.name):
                path = f"/other/{f'{app.name}/data/' * tool.mounts_parent}{latest[app.name]}"
                self.until(lambda: self.get(tool.port, path).strip() == str(app.version), f"{tool.name} sees {path} of {app.name}")

    def check_choices(self) -> None:
        """What the owner has removed stays removed, and each host keeps what is its own."""
        earlier, self.volumes = self.volumes, named_volumes(self.twin)
        self.removed_volumes |= {(self.serving, name) for name in earlier}
        self.removed_volumes = {(host, name) for host, name in self.removed_volumes if name not in self.volumes}
        for host in self.data_hosts:
            back = [name for name in named_volumes(host) if (host, name) in self.removed_volumes]
            assert not back, f"{host.name} has volumes again that its owner has removed: {back}"
            self.until(lambda: own_container(host) in running(host), f"{host.name} runs its own container")
        for name, content in self.loose.items() if self.has_parent() else ():
            path = self.file(self.serving, name)
            self.until(lambda: (path.read_bytes() if path.exists() else b"") == content, f"{ascii(name)} is as its owner has left it")
        gone = [name for name in self.own_files if self.standby.init and not self.file(self.standby, name).is_file()]
        assert not gone, f"the standby's own files are no longer in their place: {gone}"

    def check(self) -> None:
        """The host that serves is as the twin, apart from the projects that it lists as left on the other host."""
        assert not self.faults, self.faults
        self.lingering = {name for name in self.lingering - set(self.owned) if self.serving is self.standby or name in self.left}
        theirs = containers_of(self.twin)
        projects = [*self.here(), *(one for name, one in self.remnants.items() if name not in self.left)]
        expected = {project.name: state_of(self, self.twin, project, theirs.get(project.name, {})) for project in projects}

        def as_the_twin() -> bool:
            ours = containers_of(self.serving)
            found = [f"{project.name}: {text}" for project in projects for text in
                     state_of(self, self.serving, project, ours.get(project.name, {})).differences(expected[project.name], self.doubtful)]
            found += [f"{name} has containers, but not on the twin" for name in ours if name not in theirs]
            found += [f"{name} was left, but runs" for name in self.left
                      if self.has_fates() and any(one["State"]["Running"] for one in ours.get(name, {}).values())]
            assert not found, found
            return True

        def all_listed() -> bool:
            listed = self.listed()
            assert set(self.owned) <= set(listed), f"it lists {sorted(listed)} for {sorted(self.owned)}"
            for name in set(listed) - {*self.owned, *self.remnants}:
                assert self.is_forgotten(name), f"it lists {name}, which was removed"
            for project in self.here():
                one = listed[project.name]
                assert not one["behind"], one["behind"]
                assert set(one["containers"]) == set(theirs.get(project.name, ())), (project.name, one["containers"])
                assert project.runs == bool(one["containers"] and not one["not_up"]), (project.name, one["not_up"])
            return True

        self.until(as_the_twin, f"{self.serving.name} is as the twin")
        self.until(all_listed, "kith lists the owner's projects as they are")
        if self.idle.init:
            assert not {name for name in running(self.idle) if name.endswith("-app-1")}, f"{self.idle.name} runs {running(self.idle)}"
        for project in self.here():
            if project.runs:
                self.until(lambda: self.store(project, self.floating), f"{project.name} answers at the floating address")
        self.check_views()
        self.check_choices()
        if self.left and self.has_fates():
            self.until(self.check_left, "status explains the projects that are down")
        self.read(self.serving, "; ".join(f"kith {report} || :" for report in REPORTS))
        if self.idle.init:
            self.read(self.idle, "kith status || :; kith events")
        for command in self.suggested():
            if READS.match(command) and not self.advice[command]:
                self.follow(command)
