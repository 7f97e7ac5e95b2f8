"""The checks of a chaos run, as pure functions of its history. tests/lab/README.md explains them."""

import itertools
import math
from collections.abc import Callable, Iterator
from typing import NamedTuple

import suggestions
from random_runs.chaos_history import PROJECTS, ROUTES, SERVICES, STACK, Attempt, Event, History, Operation, Snapshot, Status, Stored, Write

FENCE_S = 20  # a lease; docs/design/failover.md#leases
STATUS_LATE_S = 30
CLIENT_NOTICES_S = 5  # after a service is up: a request's timeout, the proxy's DNS cache, and the next attempt
PROOF_S = 30 + 5  # "protected" expires, and the other hosts hear of that
VERDICTS = ("kith status", "kith doctor")  # they exit with 1 when they report a fault
MEMORY_MB = 64  # of the agent, and of the copier
DISK_GROWTH_MB = 100
FOR_SNAPSHOTS_MB = 220  # the workload has 132 MB of images that no registry has, and starts with 30 MB of data


class Finding(NamedTuple):
    text: str


class Verdict(NamedTuple):
    judged: str  # how much the check had to look at
    findings: list[Finding]

    @property
    def passed(self) -> bool:
        return not self.findings


class Outage(NamedTuple):
    """From the first to the last of consecutive failed attempts."""

    start: float
    end: float
    error: str


def outages(attempts: list[Attempt], route: str) -> Iterator[Outage]:
    for failed, group in itertools.groupby((one for one in attempts if one.route == route), key=lambda one: bool(one.error)):
        if failed:
            run = list(group)
            yield Outage(run[0].begun, run[-1].begun, run[-1].error)


def _name(event: Event) -> str:
    return f"{event.kind} ({event.host}) at {event.start:.0f} s"


def _copied_until(history: History, service: str, moment: float) -> float:
    """By the lags that kith had shown until that moment, the standby had every write before this time."""
    return max((one.at - one.lags[service] for one in history.statuses if one.at <= moment and service in one.lags), default=-math.inf)


def _may_be_lost(history: History, write: Write) -> bool:
    for event in history.events:
        earliest_loss = max(event.start, write.begun - FENCE_S)
        if write.host in event.lost and earliest_loss <= event.lost_until:
            if write.ended > _copied_until(history, write.service, earliest_loss):
                return True
    return False


def _holds(data: dict[str, Stored]) -> Callable[[Write], bool]:
    keys = {service: {"file": set(stored.files), "row": set(stored.rows)} for service, stored in data.items()}
    return lambda write: write.service in keys and write.key in keys[write.service][write.kind]


def _missing_writes(history: History, service: str) -> Iterator[Finding]:
    kept = _holds(history.stored)
    wrong = [one for one in history.writes if one.service == service and not kept(one) and not _may_be_lost(history, one)]
    for host, container in dict.fromkeys((one.host, one.container) for one in wrong):
        times = [one.ended for one in wrong if (one.host, one.container) == (host, container)]
        yield Finding(f"{len(times)} writes are missing that {service} acknowledged on {host} from {min(times):.1f} to {max(times):.1f} s")


def _damage(data: dict[str, Stored]) -> Iterator[Finding]:
    for service, stored in data.items():
        if stored.unreadable:
            yield Finding(f"the data of {service} cannot be read: {stored.unreadable}")
        if stored.damage:
            yield Finding(f"{service} fails its integrity check: {stored.damage}")
    for route in (one for one in ROUTES.values() if one.rows in data):
        files, rows = data[route.files], data[route.rows]
        if not files.unreadable and (orphans := sorted(set(rows.rows) - set(files.files))):
            yield Finding(f"{len(orphans)} rows of {route.rows} have no file in {route.files}, such as {orphans[0]}")


def writes_are_kept(history: History) -> Verdict:
    findings = list(_damage(history.stored))
    for service, stored in history.stored.items():
        if not stored.unreadable:
            findings += _missing_writes(history, service)
    return Verdict(f"{len(history.writes)} writes", findings)


def one_writer(history: History) -> Verdict:
    """Every start is a new container. So no write of another one may lie between two writes of a container."""
    if not history.majority:
        return Verdict("only under majority", [])
    by_writer: dict[tuple[str, str, str], list[Write]] = {}
    for write in history.writes:
        by_writer.setdefault((write.service, write.host, write.container), []).append(write)
    findings = {}
    for (outer, around), (inner, writes) in itertools.permutations(by_writer.items(), 2):
        if outer[0] == inner[0]:
            first, last = min(one.ended for one in around), max(one.begun for one in around)
            if between := [one.ended for one in writes if first < one.begun and one.ended < last]:
                findings[frozenset((outer, inner))] = Finding(
                    f"{outer[0]} acknowledged writes on both {outer[1]} and {inner[1]} from {min(between):.1f} to {max(between):.1f} s")
    return Verdict(f"{len(by_writer)} containers", list(findings.values()))


def forecast_is_true(history: History) -> Verdict:
    findings, promises = [], 0
    for event, until in zip(history.events, [*(one.start for one in history.events[1:]), math.inf]):
        for name, route in ROUTES.items():
            if not route.services <= set(event.survivors):
                continue
            promises += 1
            for outage in outages(history.attempts, name):
                start, end = max(outage.start, event.promised_from), min(outage.end, until)
                if end - start > event.allowed_s:
                    findings.append(Finding(f"{name} was forecast to survive {_name(event)}, but failed from {start:.0f} to {end:.0f} s, "
                                            f"longer than {event.allowed_s:.0f} s: {outage.error}"))
    return Verdict(f"{promises} forecasts", findings)


def _failed_for(history: History, outage: Outage, status: Status) -> float:
    """Time in which the LAN could not reach the host that answers does not count. Its services may well be up."""
    plugged_in = [event.end for event in history.events if status.host in event.unplugged and event.start <= status.at]
    return status.at - max([outage.start, *plugged_in])


def status_is_true(history: History) -> Verdict:
    findings, judged = [], 0
    for route in ROUTES:
        services = PROJECTS[ROUTES[route].project].services
        for outage in outages(history.attempts, route):
            late = [one for one in history.statuses
                    if one.at <= outage.end - CLIENT_NOTICES_S and _failed_for(history, outage, one) >= STATUS_LATE_S]
            judged += len(late)
            if wrong := [one for one in late if all(one.states.get(service) == "up" for service in services)]:
                hosts = ", ".join(sorted({one.host for one in wrong}))
                findings.append(Finding(f"{route} failed from {outage.start:.0f} to {outage.end:.0f} s, but from {wrong[0].at:.0f} to "
                                        f"{wrong[-1].at:.0f} s status on {hosts} said that every service is up; "
                                        f"it had {len(wrong[-1].warnings)} warnings"))
    return Verdict(f"{judged} answers in long outages", findings)


def _claims(history: History, project: str, start: float, end: float) -> list[Status]:
    return [one for one in history.statuses if project in one.protected and start < one.at <= end]


def _lost_while_protected(history: History) -> Iterator[Finding]:
    """Whatever lag kith showed. A claim counts only while the write's container ran: later ones are about its successor."""
    kept, last_seen, oldest = _holds(history.stored), dict[str, float](), dict[str, Write]()
    for write in sorted(history.writes, key=lambda one: one.ended):
        last_seen[write.container] = write.ended
        if not kept(write) and not history.stored[write.service].unreadable:
            oldest.setdefault(write.container, write)
    for container, write in oldest.items():
        if claims := _claims(history, SERVICES[write.service], write.ended + PROOF_S, last_seen[container]):
            yield Finding(f"{write.service} lost a write of {write.ended:.0f} s, although {claims[-1].host} called it protected "
                          f"at {claims[-1].at:.0f} s")


def protected_is_true(history: History) -> Verdict:
    findings = list(_lost_while_protected(history))
    for service, project in SERVICES.items():
        if late := [one for one in _claims(history, project, 0, math.inf) if one.lags.get(service, 0) > PROOF_S]:
            findings.append(Finding(f"{late[-1].host} called {project} protected at {late[-1].at:.0f} s, "
                                    f"with a lag of {late[-1].lags[service]:.0f} s for {service}"))
    for event in history.events:
        if claims := _claims(history, STACK, event.start + PROOF_S, event.unprotected_until):
            findings.append(Finding(f"{', '.join(sorted({one.host for one in claims}))} still called {STACK} protected "
                                    f"{claims[-1].at - event.start:.0f} s after {_name(event)}"))
    return Verdict(f"{sum(len(one.protected) for one in history.statuses)} claims", findings)


def the_owner_is_right(history: History) -> Verdict:
    first = {(one.what, one.found): one for one in reversed(history.sightings) if one.found != one.expected}
    return Verdict(f"{len(history.sightings)} sightings",
                   [Finding(f"{one.what} at {one.at:.0f} s: {one.found} instead of {one.expected}") for one in reversed(first.values())])


def suggested(statuses: list[Status]) -> dict[str, str]:
    """The commands in these answers, each with a host that printed it."""
    texts = {text: one.host for one in statuses for text in (*one.problems, *one.warnings)}
    return {command: host for text, host in texts.items() for command in suggestions.commands(text)}


def commands_work(history: History) -> Verdict:
    findings = [Finding(f"{host} suggested `{command}`, which has a placeholder")
                for command, host in suggested(history.statuses).items() if suggestions.PLACEHOLDER.search(command)]
    for one in history.commands:
        if one.status != 0 and not (one.status == 1 and one.line.startswith(VERDICTS)):
            result = "hung" if one.status is None else f"exited with {one.status}"
            findings.append(Finding(f"`{one.line}` {result} on {one.host} at {one.at:.0f} s: {' '.join(one.output.split())[-300:]}"))
    return Verdict(f"{len(history.commands)} commands", findings)


def _operation_fault(one: Operation) -> str:
    """A drill, a move and a restore do not need their command. Nothing undoes an operation unless something was killed."""
    may_be_undone = one.killed == "agent" or (one.killed == "command" and one.kind in ("protect", "eject"))
    if one.state != "finished" and not (one.state == "undone" and may_be_undone):
        return f"is {one.state or 'not begun'}: {one.error}"
    if one.killed == "command" or (one.status is not None and (one.status == 0) == (one.state == "finished")):
        return ""
    return f"is {one.state}, but its command {'hung' if one.status is None else f'exited with {one.status}'}"


def operations_end(history: History) -> Verdict:
    return Verdict(f"{len(history.operations)} operations, {sum(bool(one.killed) for one in history.operations)} of them interrupted",
                   [Finding(f"the {one.kind} of {one.project} at {one.at:.0f} s"
                            f"{one.killed and f', whose {one.killed} was killed,'} {fault}")
                    for one in history.operations if (fault := _operation_fault(one))])


def no_harm(history: History) -> Verdict:
    """An event in a cluster that is still recovering is not judged: a restart may have either cause, and a voter may be silent."""
    findings, judged = [], 0
    for event in history.events:
        for place, container in event.before.items():
            service, _, host = place.partition(" on ")
            if not event.calm or host in event.hit or service in event.changed:
                continue
            judged += 1
            if event.after.get(place) != container:
                findings.append(Finding(f"{_name(event)} stopped {place}"))
    return Verdict(f"{judged} containers", findings)


def it_heals(history: History) -> Verdict:
    findings = [Finding(f"not recovered: {problem}") for problem in history.unhealed]
    for host, usage in history.last_usage.items():
        findings += [Finding(f"{unit} on {host} uses {size:.0f} MB of memory, more than {MEMORY_MB} MB")
                     for unit, size in usage.memory.items() if size > MEMORY_MB]
        if usage.for_snapshots > FOR_SNAPSHOTS_MB:
            findings.append(Finding(f"snapshots use {usage.for_snapshots:.0f} MB of disk on {host}, more than {FOR_SNAPSHOTS_MB} MB"))
        first = history.first_usage[host]
        growth = (usage.disk - usage.for_snapshots) - (first.disk - first.for_snapshots)
        if growth > DISK_GROWTH_MB:
            findings.append(Finding(f"disk use on {host} grew by {growth:.0f} MB, more than {DISK_GROWTH_MB} MB; "
                                    f"{usage.set_aside:.0f} MB are set aside"))
    return Verdict(f"{len(history.last_usage)} hosts", findings)


def _on_the_other_side(history: History, snapshot: Snapshot, write: Write) -> bool:
    """Under `eager`, both hosts may run the project until shortly after they meet again."""
    return (not history.majority and write.host not in snapshot.parts
            and any(event.lost and event.start <= write.ended and snapshot.at <= event.end + FENCE_S for event in history.events))


def _gaps(history: History, snapshot: Snapshot) -> Iterator[Finding]:
    """Its instant is no earlier than its listed time, nor than any write in it. Writes that a failover lost are judged elsewhere."""
    has, kept = _holds(snapshot.stored), _holds(history.stored)
    instant = max([snapshot.at, *(one.begun for one in history.writes if has(one))])
    if missing := [one for one in history.writes if one.service in snapshot.stored
                   and one.ended < instant and kept(one) and not has(one) and not _on_the_other_side(history, snapshot, one)]:
        yield Finding(f"it lacks {len(missing)} writes from before {instant:.2f} s, such as the {missing[0].kind} {missing[0].key} "
                      f"that {missing[0].service} acknowledged at {missing[0].ended:.2f} s")


def snapshots_restore(history: History) -> Verdict:
    findings = [Finding(error) for error in history.snapshot_errors]
    for snapshot in history.snapshots:
        findings += [Finding(f"snapshot {snapshot.id} of {snapshot.at:.0f} s: {one.text}")
                     for one in list(_damage(snapshot.stored)) or _gaps(history, snapshot)]
    for scheduled, kind in ((True, "scheduled"), (False, "manual")):
        if not any(one.scheduled == scheduled and one.at > history.events[-1].end for one in history.snapshots):
            findings.append(Finding(f"no {kind} snapshot from after the last event is listed as good"))
    return Verdict(f"{len(history.snapshots)} snapshots", findings)


CHECKS: dict[str, Callable[[History], Verdict]] = {
    "writes": writes_are_kept, "one writer": one_writer, "the forecast is true": forecast_is_true,
    "status is true": status_is_true, "protected is true": protected_is_true, "the owner is right": the_owner_is_right,
    "commands work": commands_work, "operations end": operations_end, "no harm": no_harm, "it heals": it_heals,
    "snapshots restore": snapshots_restore}
