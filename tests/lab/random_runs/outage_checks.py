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


def compared(recorded: dict[str, list[Span]], measured: dict[str, list[Span]]) -> Iterator[tuple[str, Span, list[Span]]]:
    """Each outage of a project in the history, with the gaps between the client's answers that overlap it."""
    for project, spans in sorted(recorded.items()):
        for outage in joined(spans):
            gaps = [gap for gap in measured.get(project, []) if gap.start < outage.end and outage.start < gap.end]
            yield project, outage, sorted(gaps) or [Span(outage.start, outage.start)]


def length(*spans: Span) -> float:
    return sum(span.end - span.start for span in spans)


def describe(project: str, outage: Span, gaps: list[Span]) -> str:
    return (f"{project} was down for {length(outage):.1f} s by the history, and for {length(*gaps):.1f} s by the client "
            f"(start {gaps[0].start - outage.start:+.1f} s, end {gaps[-1].end - outage.end:+.1f} s)")


def history_is_true(recorded: dict[str, list[Span]], measured: dict[str, list[Span]]) -> Verdict:
    pairs = list(compared(recorded, measured))
    return Verdict(f"{len(pairs)} outages", [Finding(describe(project, outage, gaps)) for project, outage, gaps in pairs
                                             if abs(length(outage) - length(*gaps)) > TOLERANCE_S])
