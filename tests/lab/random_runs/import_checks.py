"""Compares what a user sees with what Swarm showed, and each difference with the plan. Nothing here does I/O."""

import collections
import dataclasses
import enum
import re
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from random_runs.import_draw import ANONYMOUS, LOCAL, Kind
from random_runs.import_settings import Json


class What(enum.Enum):
    HOST = "host"
    TASKS = "tasks"
    WAITS = "waits for its host"
    RUNS = "runs"
    EARLY_RUN = "runs before its restart delay is over"
    DATA = "data"
    PORT = "port"
    NAME = "name"
    SETTING = "setting"
    SLOTS = "slots"
    DEFINITION = "definition"
    SUBNET = "subnet"
    NO_START = "start"
    COMMAND = "command"


# What a note on the subject must say. No note is enough for the other kinds, which change data or where clients connect.
KEYWORDS = {
    What.WAITS: r"\bwaits for [\w ]*\bhost\b",
    What.EARLY_RUN: r"Swarm runs all its tasks again at once",
    What.SLOTS: r"\bslots?\b",
    What.SUBNET: r"\bsubnet\b",
    What.NO_START: r"restart|reboot|not start",
    What.SETTING: r"\b{field}\b",
    What.DEFINITION: r"\b{field}\b",
}
# kith may refuse what it cannot translate, but not these.
MUST_IMPORT = re.compile(r"\bnetwork lan\b|network \S+ not found|node\.role|mounts \S*\{\{\.(Service|Node)\.")


class Difference(NamedTuple):
    subject: str  # as the plan names it: "service web"
    what: What
    text: str
    field: str = ""
    final: bool = False  # waiting does not undo it


class Port(NamedTuple):
    protocol: str
    number: int
    on_every_host: bool


@dataclasses.dataclass(frozen=True)
class Task:
    service: str
    host: str
    container: str
    under_kith: bool
    settings: dict[str, str]  # its node's and its own names and IDs are replaced by placeholders
    data: dict[str, str]  # by LOCAL, SHARED or ANONYMOUS: the mark that is there, or ""


@dataclasses.dataclass
class Record:
    """A service as Swarm ran it."""

    name: str
    kind: Kind
    allowed: set[str]
    replicas: int  # for a job, its completions
    most_per_host: int = 0
    slots_have_gaps: bool = False
    ports: list[Port] = dataclasses.field(default_factory=list)
    settings: dict[str, set[str]] = dataclasses.field(default_factory=dict)
    marks: dict[str, set[str]] = dataclasses.field(default_factory=dict)  # the newest of each volume or folder
    hosts: list[str] = dataclasses.field(default_factory=list)  # of its tasks, at the end of the last stage

    @property
    def subject(self) -> str:
        return f"service {self.name}"

    def wanted(self, up: set[str]) -> int:
        hosts = len(self.allowed & up)
        return hosts if self.kind.is_global else min(self.replicas, hosts * (self.most_per_host or self.replicas))


@dataclasses.dataclass
class Stage:
    name: str
    under_kith: bool
    up: set[str]
    runs: dict[str, int] = dataclasses.field(default_factory=dict)  # how often Swarm would have run each job
    replaced: set[str] = dataclasses.field(default_factory=set)  # containers that must be gone
    keeps_hosts: bool = False  # nothing has happened for which Swarm would move a task


def _meets(constraint: str, node: Json) -> bool:
    key, operator, value = (part.strip().lower() for part in re.split("([=!]=)", constraint))
    about = node["Description"]
    facts = {"node.id": node["ID"], "node.hostname": about["Hostname"], "node.role": node["Spec"]["Role"],
             "node.platform.os": about["Platform"]["OS"],
             **{f"node.labels.{name}": text for name, text in (node["Spec"].get("Labels") or {}).items()},
             **{f"engine.labels.{name}": text for name, text in (about["Engine"].get("Labels") or {}).items()}}
    return bool(facts.get(key, "").lower() == value) == (operator == "==")


def allowed_hosts(spec: Json, nodes: list[Json]) -> set[str]:
    template = spec["TaskTemplate"]
    reserves = template.get("Resources", {}).get("Reservations", {}).get("GenericResources")
    return {node["Description"]["Hostname"] for node in nodes
            if node["Spec"]["Availability"] == "active" and (not reserves or node["Description"]["Resources"].get("GenericResources"))
            and all(_meets(one, node) for one in template.get("Placement", {}).get("Constraints", []))}


def _of_task(record: Record, stage: Stage, task: Task) -> Iterator[Difference]:
    def final(what: What, text: str, field: str = "") -> Difference:
        return Difference(record.subject, what, f"its task on {task.host} {text}", field, final=True)

    if task.under_kith != stage.under_kith:
        yield final(What.TASKS, f"runs under {'kith' if task.under_kith else 'Swarm'}")
    if task.host not in record.allowed:
        yield final(What.HOST, f"is not on one of {sorted(record.allowed)}")
    for field in sorted(record.settings.keys() | task.settings.keys()) if record.settings else ():
        if (value := task.settings.get(field)) not in (known := record.settings.get(field, set())):
            by_slot = record.slots_have_gaps and field.startswith(("variable", "host name", "file"))
            text = f"has the {field} {value!r}; Swarm's had {sorted(known)}"
            yield final(What.SLOTS if by_slot else What.SETTING, text, re.sub(r"^variable |.*/", "", field))
    for place, marks in record.marks.items():
        if place != ANONYMOUS and task.data.get(place) not in marks:
            yield final(What.DATA, f"has {task.data.get(place) or 'nothing'} in {place}, instead of {' or '.join(sorted(marks))}")


def _of_running(record: Record, stage: Stage, tasks: list[Task]) -> Iterator[Difference]:
    hosts, wanted = sorted(task.host for task in tasks), record.wanted(stage.up)
    lost = sum(host not in stage.up for host in record.hosts)
    most = 1 if record.kind.is_global else record.most_per_host
    if len(tasks) != wanted or (most and max(collections.Counter(hosts).values(), default=0) > most):
        waits = record.marks.keys() & {LOCAL, ANONYMOUS} and not record.kind.is_global and len(record.hosts) - lost <= len(tasks) < wanted
        yield Difference(record.subject, What.WAITS if waits and lost else What.TASKS,
                         f"it runs on {hosts}; Swarm would run {wanted} tasks on {sorted(record.allowed & stage.up)}")
        return
    if any(task.container in stage.replaced for task in tasks):
        yield Difference(record.subject, What.TASKS, "the update has not replaced all its tasks")
    if stage.keeps_hosts and hosts != sorted(record.hosts) and any(not port.on_every_host for port in record.ports):
        yield Difference(record.subject, What.PORT, f"its host ports have moved from {sorted(record.hosts)} to {hosts}", final=True)
    for place, marks in record.marks.items():
        if place != ANONYMOUS and tasks and not lost and (unused := marks - {task.data.get(place) for task in tasks}):
            yield Difference(record.subject, What.DATA, f"no task has {' or '.join(sorted(unused))} in {place}")


def compare_tasks(record: Record, stage: Stage, tasks: list[Task]) -> list[Difference]:
    """`tasks`: those that run. For a service that ends, those that have started during the stage."""
    found = [difference for task in tasks for difference in _of_task(record, stage, task)]
    if not record.kind.ends:
        return found + list(_of_running(record, stage, tasks))
    if len(tasks) != (wanted := stage.runs.get(record.name, 0)):
        # Swarm starts every new task at once, so the way back cannot give it the rest of a delay.
        early = record.kind is Kind.PERIODIC and stage.name == "--undo" and len(tasks) <= record.replicas
        found.append(Difference(record.subject, What.EARLY_RUN if early else What.RUNS,
                                f"it has run {len(tasks)} times, on {[task.host for task in tasks]}; "
                                f"Swarm would have run it {wanted} times", final=len(tasks) > wanted))
    return found


def open_ports(record: Record, stage: Stage, tasks: list[Task]) -> list[tuple[str, Port]]:
    """The hosts and ports at which the service must answer. Swarm's ingress needs IPVS, which the lab's kernel may lack."""
    own = {task.host for task in tasks}
    return [(host, port) for port in record.ports if tasks and (stage.under_kith or not port.on_every_host)
            for host in sorted(stage.up if port.on_every_host else own)]


def stated(value: Any) -> Any:
    """Without empty values, and without the labels that kith adds."""
    if isinstance(value, dict):
        return {key: inner for key, one in value.items() if not key.startswith(("kith.", "io.kith.")) and (inner := stated(one))}
    return [stated(one) for one in value] if isinstance(value, list) else value


def compare_definitions(before: dict[str, Json], now: dict[str, Json]) -> Iterator[Difference]:
    """Both are by subject."""
    for subject, fields in before.items():
        if subject not in now:
            yield Difference(subject, What.TASKS, "it is missing")
            continue
        for field, value in fields.items():
            if (stated(found := now[subject].get(field)) or None) != (stated(value) or None):
                yield Difference(subject, What.SUBNET if field == "Subnet" else What.DEFINITION,
                                 f"its {field} is {found}; Swarm had {value}", field)


def is_named(difference: Difference, plan: str) -> bool:
    """Whether the plan has a note that is enough for the difference."""
    if difference.what not in KEYWORDS:
        return False
    notes = re.findall(rf"^Note: {re.escape(difference.subject)}[: ](.*)$", plan, re.MULTILINE)
    return any(re.search(KEYWORDS[difference.what].format(field=re.escape(difference.field)), note, re.IGNORECASE) for note in notes)


def unnamed(differences: Iterable[Difference], plan: str) -> list[Difference]:
    return [one for one in differences if not is_named(one, plan)]


def refusals(output: str) -> list[str]:
    """Empty unless the command says that it has changed nothing."""
    found = re.search(r"(?:cannot be imported|cannot take over):\n((?:  .*\n)+)Nothing was changed", output)
    return [line.strip() for line in found[1].splitlines()] if found else []


def subject_of(refusal: str) -> str:
    return " ".join(refusal.split()[:2]).rstrip(":")
