"""What a chaos run records. Times are seconds since the run began. Services have their names in the Compose file."""

import time
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple


class Project(NamedTuple):
    home: str  # the host on which it is protected
    services: tuple[str, ...]
    address: str = ""
    port: int = 0


class Route(NamedTuple):
    """A path below a project's floating address, and the services that store its files and its rows."""

    project: str
    path: str
    files: str
    rows: str

    @property
    def services(self) -> set[str]:
        return {self.files, self.rows, *([PROXY] if self.project == STACK else [])}


STACK, PROXY = "chaos", "proxy"
PROJECTS = {STACK: Project("h1", (PROXY, "app", "db", "notes", "cache"), "10.77.0.80", 80),
            "wiki": Project("h2", ("wiki",), "10.77.0.81", 81),
            "gallery": Project("h2", ("gallery",))}
ROUTES = {"shop": Route(STACK, "shop", files="app", rows="db"), "notes": Route(STACK, "notes", files="notes", rows="notes"),
          "wiki": Route("wiki", "notes", files="wiki", rows="wiki")}
PROTECTED = ("app", "db", "notes", "wiki")  # those that store the clients' writes
SERVICES = {service: name for name, project in PROJECTS.items() for service in project.services}  # with their projects


@dataclass
class Write:
    """An acknowledged write. It became durable between `begun` and `ended`."""

    service: str
    kind: str  # "file" or "row"
    key: str
    begun: float
    ended: float
    host: str
    container: str


@dataclass
class Attempt:
    """The LAN client stores a file and then its row."""

    route: str
    begun: float
    error: str = ""


@dataclass
class Status:
    """What one host's agent said."""

    at: float
    host: str
    states: dict[str, str] = field(default_factory=dict)  # by service
    survival: dict[str, str] = field(default_factory=dict)
    lags: dict[str, float] = field(default_factory=dict)  # seconds that the service's standby is behind
    problems: list[str] = field(default_factory=list)  # why not everything is up and protected
    warnings: list[str] = field(default_factory=list)
    protected: list[str] = field(default_factory=list)  # projects
    wall: float = field(default_factory=time.time)  # the machine's clock at `at`


@dataclass
class Event:
    """A fault from `start` until its repair at `end`. Its aftermath lasts until the next event starts."""

    kind: str
    host: str
    start: float = 0
    end: float = 0
    calm: bool = True  # the cluster had recovered from the event before
    survivors: list[str] = field(default_factory=list)  # services that some host forecast to survive

    hit: list[str] = field(default_factory=list)  # hosts whose containers may restart
    changed: list[str] = field(default_factory=list)  # services that the user asked to restart
    unplugged: list[str] = field(default_factory=list)  # hosts that the LAN cannot reach
    lost: list[str] = field(default_factory=list)  # hosts that were lost without warning
    lost_until: float = 0  # they were lost at some moment from `start` to this
    unprotected_until: float = 0  # from `start` to this, the main project could not fail over with current data
    promised_from: float = 0  # from then on, at most one host was missing
    allowed_s: float = 0  # the longest outage that keeps the forecast's promise

    before: dict[str, str] = field(default_factory=dict)  # running containers, as "SERVICE on HOST": ID
    after: dict[str, str] = field(default_factory=dict)  # the same, when the aftermath ends


@dataclass
class Command:
    """One that has to work: kith suggested it, or the owner typed it in a recovered cluster."""

    at: float
    host: str
    line: str
    status: int | None  # None: it did not end
    output: str


@dataclass
class Operation:
    """One that the user has begun in a recovered cluster."""

    at: float
    kind: str
    project: str
    killed: str = ""  # "command" or "agent"
    state: str = ""  # when it ended, or when its time was up; empty: it has not begun
    error: str = ""
    status: int | None = None  # of its command; None: that did not end


@dataclass
class Sighting:
    """The owner looks at something, such as the edition of a folder that a service has mounted."""

    at: float
    what: str
    expected: str
    found: str


@dataclass
class Stored:
    """What a service holds after the last event, or in a snapshot."""

    files: list[str] = field(default_factory=list)  # those with the right content
    rows: list[str] = field(default_factory=list)
    damage: str = ""  # what its integrity check found
    unreadable: str = ""  # why there is no list of files and rows


@dataclass
class Snapshot:
    """One that kith lists as good."""

    id: str
    at: float
    scheduled: bool
    parts: dict[str, str]  # restic's IDs, by the host that had the data
    stored: dict[str, Stored] = field(default_factory=dict)


@dataclass
class Usage:
    """Of one host, in MB."""

    disk: float
    set_aside: float  # the part of `disk` in copies that were set aside
    memory: dict[str, float]  # anonymous memory, by unit
    for_snapshots: float = 0  # the part of `disk` in the checkpoint and the saved images, which follow the primary


@dataclass
class History:
    hosts: list[str]
    majority: bool  # otherwise the protected services are `eager`
    in_place: bool = False  # each data host is protected with `kith protect --all`, and Compose runs the projects
    busy_file: bool = False  # `notes` also keeps writing to a large file
    origin: float = field(default_factory=time.monotonic)
    began: str = field(default_factory=lambda: datetime.now().isoformat(" ", "milliseconds"))  # to find a time in the hosts' logs
    events: list[Event] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    attempts: list[Attempt] = field(default_factory=list)
    statuses: list[Status] = field(default_factory=list)
    commands: list[Command] = field(default_factory=list)
    operations: list[Operation] = field(default_factory=list)
    sightings: list[Sighting] = field(default_factory=list)
    stored: dict[str, Stored] = field(default_factory=dict)
    snapshots: list[Snapshot] = field(default_factory=list)
    snapshot_errors: list[str] = field(default_factory=list)  # of the commands after the last event
    unhealed: list[str] = field(default_factory=list)  # what was still wrong when the run stopped waiting
    first_usage: dict[str, Usage] = field(default_factory=dict)
    last_usage: dict[str, Usage] = field(default_factory=dict)

    def unit(self, project: str) -> str:
        """The name under which it moves, and has its snapshots."""
        return f"host-{PROJECTS[project].home}" if self.in_place and project in PROJECTS else project

    def now(self) -> float:
        return time.monotonic() - self.origin

    def at_wall_time(self, wall: float) -> float:
        """The machine's clock may be set forward during a run, so this goes by the next status that was read."""
        later = min((one for one in self.statuses if one.wall >= wall), key=lambda one: one.wall, default=Status(self.now(), ""))
        return later.at - (later.wall - wall)

    def see(self, what: str, expected: object, found: object) -> None:
        self.sightings.append(Sighting(self.now(), what, str(expected), str(found)))
        if str(found) != str(expected):
            self.say(f"    {what}: {found} instead of {expected}")

    def say(self, text: str) -> None:
        """Prints a line of the timeline."""
        print(f"{self.now():7.1f}  {text}\n", end="", flush=True)  # one write, since threads share the output
