"""Compares the losses in `kith history` with the acknowledged writes that are gone. Times are seconds since 1970."""

from typing import Any, NamedTuple

from random_runs.chaos_checks import Finding, Verdict

TOLERANCE_S = 2


class Loss(NamedTuple):
    """The writes of one project that were found missing at one time."""

    project: str
    first: float
    last: float
    found: float


def concerns(loss: Loss, outage: dict[str, Any]) -> bool:
    began = outage["began_ms"] / 1000
    ended = loss.found if outage["down_ms"] is None else began + outage["down_ms"] / 1000
    return bool(outage["name"] == loss.project and began < loss.found and ended > loss.last - TOLERANCE_S)


def admits(loss: Loss, outage: dict[str, Any]) -> bool:
    """A bound reaches from the oldest lost write to the newest, and to the start of the outage."""
    if outage["lost_ms"] is None:
        return outage.get("loss") == "unknown"
    return bool(outage["lost_ms"] / 1000 + TOLERANCE_S >= max(loss.last, outage["began_ms"] / 1000) - loss.first)


def losses_are_told(losses: list[Loss], history: list[dict[str, Any]]) -> Verdict:
    findings = []
    for loss in losses:
        outages = [one for incident in history for one in incident["outages"] if concerns(loss, one)]
        if not any(admits(loss, one) for one in outages):
            findings.append(Finding(f"{loss.project} has lost the writes from {loss.first:.1f} to {loss.last:.1f}, "
                                    f"and the history says {outages or 'nothing'}"))
    return Verdict(f"{len(losses)} losses", findings)
