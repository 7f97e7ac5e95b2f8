"""What every event of a chaos run can do: wait, boot hosts, follow kith's advice, and go on to another event."""

import contextlib
import enum
import random
import re
import subprocess
from collections.abc import Callable
from typing import NamedTuple

import suggestions
from polling import wait_for
from random_runs.chaos_checks import suggested
from random_runs.chaos_client import VOTER_SILENT_S, Users
from random_runs.chaos_history import PROJECTS, ROUTES, Event
from random_runs.chaos_workload import COMMAND_S, Cluster
from systemd_host import SystemdHost

# How long the client may fail. tests/lab/README.md names the sources.
TAKEOVER_S = 30 + 15  # the lease, and the start of the application
UNFIT_S = 30 + TAKEOVER_S  # the host is alive, so kith first waits for it
COLD_S = VOTER_SILENT_S + TAKEOVER_S  # every agent has just started
RECOVERY_S = 150
STEADY_S = 6  # longer than kith takes to notice a fault, and the users to see that
ADVICE_S = 60
ONLY_READS = re.compile(r"kith (status|doctor|conflicts$|volume prune --dry-run$|events|explain|logs|ps|\w+ (ls|ps|logs))|docker system df")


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


class Kind(NamedTuple):
    act: Callable[["Scene"], None]
    seconds: tuple[float, float] = (0, 0)
    allowed_s: float = TAKEOVER_S
    loss: Loss = Loss.NONE
    hits: str = "one"  # whose containers may restart: those of "one" host, "all" or "none"
    witness: bool = False  # it can happen to the witness too
    calm: bool = False  # it begins only in a recovered cluster


def recovers(users: Users) -> bool:
    """Waits for that, unless it has failed before. The owner then looks at the folders."""
    history = users.history
    if history.unhealed:
        return False
    last_trouble, problems = history.now(), list[str]()

    def steady() -> bool:
        nonlocal last_trouble, problems
        if found := users.problems():
            last_trouble, problems = history.now(), found
        return history.now() - last_trouble >= STEADY_S

    try:
        wait_for(steady, RECOVERY_S + STEADY_S, every=0.5)
    except AssertionError:
        history.unhealed = problems
        history.say(f"  not recovered after {RECOVERY_S} s")
        return False
    history.say(f"  recovered: {', '.join(place for place in users.cluster.containers() if place.startswith(('db ', 'wiki ')))}")
    users.cluster.look_at_folders()
    if history.busy_file:
        users.cluster.look_at_busy_file()
    return True


class Scene:
    """What an event acts on. It corrects those fields of `event` that depend on its own choices."""

    def __init__(self, cluster: Cluster, users: Users, step: Step, next_is_hurried: bool) -> None:
        self.cluster, self.users, self.step, self.next_is_hurried = cluster, users, step, next_is_hurried
        self.lab, self.history = cluster.lab, cluster.history
        self.host: SystemdHost = self.lab[step.host]
        self.dice = random.Random(step.dice)
        self.event = Event(step.kind, step.host, calm=step.hurried_s is None, before=cluster.containers(), survivors=users.forecast())

    def perform(self, kind: Kind) -> None:
        """Runs the step, and completes its record."""
        event, history = self.event, self.history
        history.events.append(event)
        self.say(f"forecast to survive: {', '.join(event.survivors) or 'nothing'}")
        event.hit = [name for name in history.hosts if kind.hits == "all" or (kind.hits == "one" and name == event.host)]
        event.lost = [] if kind.loss is Loss.NONE else event.hit
        event.allowed_s = kind.allowed_s
        event.start = event.promised_from = history.now()
        try:
            kind.act(self)
        finally:
            event.end = history.now()
            # Nothing fences an `eager` service, so its host can go on writing for as long as it is cut off.
            event.lost_until = event.end if kind.loss is Loss.ANY_TIME or not history.majority else event.start

    def then(self, name: str, kind: Kind, host: SystemdHost) -> None:
        """Another event, at once. It has its own record and its own forecast."""
        self.say(f"then {name} ({host.name})")
        scene = Scene(self.cluster, self.users, Step(name, host.name, STEADY_S, self.dice.getrandbits(32), 0), self.next_is_hurried)
        self.history.events[-1].after = scene.event.before
        scene.perform(kind)

    def aim_at(self, host: SystemdHost) -> None:
        """In place of the step's host."""
        self.event.hit[:] = [host.name if name == self.host.name else name for name in self.event.hit]
        self.host, self.event.host = host, host.name

    def primary(self, project: str) -> SystemdHost:
        """The host of its latest write. A Docker on a failed disk still lists containers that have ended."""
        return next(self.lab[one.host] for one in reversed(self.history.writes) if one.service in PROJECTS[project].services)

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

    def take_advice(self, host: SystemdHost, pattern: str, source: str = "kith status", unless: Callable[[], bool] = bool) -> None:
        """Waits until `source` suggests a matching command, runs that as printed, and answers yes. `unless`: none is needed."""
        found: list[str] = []

        def advised() -> bool:
            found[:] = [one for one in suggestions.commands(self.cluster.attempt(host, source).output) if re.search(pattern, one)]
            return bool(found)

        with contextlib.suppress(AssertionError):
            wait_for(lambda: unless() or advised(), ADVICE_S, every=3)
        if found:
            self.cluster.expect(host, found[0], answer="y")
        elif not unless():
            self.history.see(f"the advice of `{source}` on {host.name}", pattern, "none")

    def read_on(self) -> None:
        """Runs each command that status has pointed to for more information, once in a run."""
        done = {one.line for one in self.history.commands}
        for command, host in suggested(self.history.statuses).items():
            if ONLY_READS.match(command) and command not in done:
                self.cluster.expect(self.lab[host], command)


def _stay_off(scene: Scene) -> None:
    scene.host.power_off()
    scene.last_until_served()
    scene.boot(scene.host)


STAYS_OFF = Kind(_stay_off, (20, 30), loss=Loss.AT_ONCE, witness=True)
