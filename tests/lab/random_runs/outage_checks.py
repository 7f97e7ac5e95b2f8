"""Compares the outages in `kith history` with those of a client. Times are seconds since 1970."""

from collections.abc import Iterator

from random_runs.alert_checks import Span
from random_runs.chaos_checks import Finding, Verdict

TOLERANCE_S = 2


def joined(spans: list[Span]) -> list[Span]:
    """A project is down while any of its services is."""
    out: list[Span] = []
    for span in sorted(spans):
        if out and span.start <= out[-1].end:
            out[-1] = Span(out[-1].start, max(out[-1].end, span.end))
        else:
            out.append(span)
    return out


def compared(recorded: dict[str, list[Span]], measured: dict[str, list[Span]]) -> Iterator[tuple[str, Span, Span]]:
    """Each outage of a project in the history, with the time from the client's last answer before it to the first one after."""
    for project, spans in sorted(recorded.items()):
        for outage in joined(spans):
            gaps = [gap for gap in measured.get(project, []) if gap.start < outage.end and outage.start < gap.end]
            yield project, outage, Span(min(gaps).start, max(gaps).end) if gaps else Span(outage.start, outage.start)


def describe(project: str, outage: Span, gap: Span) -> str:
    return (f"{project} was down for {outage.end - outage.start:.1f} s by the history, and for {gap.end - gap.start:.1f} s by the client "
            f"(start {gap.start - outage.start:+.1f} s, end {gap.end - outage.end:+.1f} s)")


def history_is_true(recorded: dict[str, list[Span]], measured: dict[str, list[Span]]) -> Verdict:
    pairs = list(compared(recorded, measured))
    return Verdict(f"{len(pairs)} outages", [Finding(describe(project, outage, gap)) for project, outage, gap in pairs
                                             if abs((outage.end - outage.start) - (gap.end - gap.start)) > TOLERANCE_S])
