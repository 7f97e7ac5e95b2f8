"""The checks of `./run chaos --alerts`, as pure functions of what happened and what arrived. Times are in seconds."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from random_runs.chaos_checks import Finding, Verdict

LATE_S = 20  # for the hosts to notice a change, and for a message to arrive
EARLY_S = 5  # ntfy counts whole seconds, and the hosts are asked once a second
OVERLAP_S = 60  # Tracker::kOverlap
AFTERMATH_S = 150  # in which a cluster has to recover
REBOOT_S = 600  # a host that was shut down is a fault after that
HOST_FAILURES = ("host_down", "host_left", "docker_down")
LASTING_BY_CHOICE = ("project_away",)  # a converted project does not return by itself, and its owner is to hear of that


class Span(NamedTuple):
    start: float
    end: float


@dataclass
class Alert:
    key: str
    status: str
    code: str
    host: str = ""
    episode: int = 1
    began: float = 0


@dataclass
class Message:
    at: float
    title: str
    text: str
    alerts: list[Alert]


@dataclass
class Record:
    data_hosts: list[str]
    messages: list[Message] = field(default_factory=list)
    away: dict[str, list[Span]] = field(default_factory=dict)  # the host's agent did not answer
    partitions: list[Span] = field(default_factory=list)  # any host may have seemed down to any other
    troubles: list[Span] = field(default_factory=list)  # something was wrong that nobody had planned
    lasting: list[str] = field(default_factory=list)  # the keys of the faults that kith lists at the end


def _alerts(record: Record) -> Iterator[tuple[Message, Alert]]:
    return ((message, alert) for message in record.messages for alert in message.alerts)


def _finding(message: Message, text: str) -> Finding:
    return Finding(f"'{message.title}' at {message.at:.0f} s: {text}")


def _away_for(record: Record, host: str, at: float) -> float:
    return max((at - span.start for span in record.away.get(host, ()) if span.start <= at <= span.end), default=0)


def _untruths(record: Record, message: Message, alert: Alert) -> Iterator[str]:
    if alert.status == "resolved":
        if f"{alert.host} is back" in message.text and _away_for(record, alert.host, message.at) > LATE_S:
            yield f"{alert.host} is down"
        again = any(other.key == alert.key and other.episode > alert.episode for other in message.alerts)
        if alert.code not in HOST_FAILURES and "@" not in alert.key and not again:
            yield from (f"{alert.key} is resolved, just after {host} went down" for host in record.data_hosts
                        if LATE_S < _away_for(record, host, message.at) < OVERLAP_S)
    elif alert.code == "host_down" and alert.key == f"host/{alert.host}":
        causes = [span for span in (*record.away.get(alert.host, ()), *record.partitions) if span.start <= message.at <= span.end + LATE_S]
        if not causes or f"{alert.host} is up now" in message.text:
            yield f"{alert.host} is up"
        elif (early := min(causes).start - alert.began) > EARLY_S:
            yield f"{alert.host} went down {early:.0f} s later than it says"


def alerts_are_true(record: Record) -> Verdict:
    return Verdict(f"{len(record.messages)} messages",
                   [_finding(message, text) for message, alert in _alerts(record) for text in _untruths(record, message, alert)])


def unresolved(record: Record) -> list[Alert]:
    """The last word about each fault that kith no longer lists, unless that is its all-clear."""
    last: dict[str, Alert] = {}
    for _, alert in _alerts(record):
        if alert.status != "event" and alert.episode >= last.get(alert.key, alert).episode:
            last[alert.key] = alert
    return [alert for alert in last.values() if alert.status != "resolved" and alert.key not in record.lasting]


def alerts_end(record: Record) -> Verdict:
    findings = [Finding(f"{alert.key} ({alert.code}) has no all-clear") for alert in unresolved(record)]
    if record.messages and "not all is well" in record.messages[-1].title and not record.lasting:
        findings.append(_finding(record.messages[-1], "no all-clear follows"))
    return Verdict(f"{len({alert.key for _, alert in _alerts(record) if alert.status == 'firing'})} faults", findings)


def planned_work_is_silent(record: Record) -> Verdict:
    overdue = [Span(span.start + REBOOT_S, span.end) for spans in record.away.values() for span in spans
               if span.end - span.start > REBOOT_S]
    told: set[tuple[str, int]] = set()
    findings = []
    for message, alert in _alerts(record):
        news = alert.status in ("firing", "event") or (alert.key, alert.episode) not in told
        told.add((alert.key, alert.episode))
        if news and alert.code not in LASTING_BY_CHOICE and not any(
                span.start <= message.at and alert.began <= span.end + AFTERMATH_S for span in (*record.troubles, *overdue)):
            findings.append(_finding(message, f"only planned work came before {alert.key} ({alert.code})"))
    return Verdict(f"{len(record.troubles)} times of trouble", findings)


CHECKS: dict[str, Callable[[Record], Verdict]] = {
    "alerts are true": alerts_are_true, "alerts end": alerts_end, "planned work is silent": planned_work_is_silent}
