"""A protected host loses its primary again and again, and each `no commit` in its history is compared with what the clients were told."""

import dataclasses
import random
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from commit_rig import LAB, Rig, Verdict, copier_of, hung
from host import Host
from lab import Lab

STORES = ("postgres", "journal", "wal", "mapped")
REST_S = 0.15


def power_cut(_rig: Rig, primary: Host, _seconds: float) -> None:
    primary.power_off()


def partition(rig: Rig, primary: Host, _seconds: float) -> None:
    """Its clients go on asking it until the standby has taken over."""
    rig.isolate(primary)


def partition_then_power_cut(rig: Rig, primary: Host, seconds: float) -> None:
    rig.isolate(primary)
    time.sleep(seconds)
    primary.power_off()


def stall_then_power_cut(rig: Rig, primary: Host, seconds: float) -> None:
    """The cut comes before, during or after the fallback."""
    with hung(copier_of(rig.standby)):
        time.sleep(seconds)
        primary.power_off()


KINDS: dict[str, Callable[[Rig, Host, float], None]] = {
    "power-cut": power_cut, "partition": partition, "partition-power-cut": partition_then_power_cut,
    "stall-power-cut": stall_then_power_cut}
WEIGHTS = {"power-cut": 3, "partition": 3, "partition-power-cut": 1, "stall-power-cut": 1}


@dataclasses.dataclass(frozen=True)
class Cut:
    kind: str
    load_s: float  # before the fault
    between_s: float  # two faults

    def __str__(self) -> str:
        return f"{self.kind} after {self.load_s:.3f} s" + (f", {self.between_s:.3f} s apart" if self.kind.endswith("-power-cut") else "")


def plan(seed: int, count: int, kinds: list[str]) -> list[Cut]:
    draw = random.Random(seed)
    return [Cut(kind, draw.uniform(0.5, 2.5), draw.uniform(0, 0.6)) for kind in draw.choices(kinds, [WEIGHTS[k] for k in kinds], k=count)]


def perform(rig: Rig, cut: Cut) -> list[Verdict]:
    rig.wait_synchronous()
    return rig.fail_over(cut.load_s, lambda primary: KINDS[cut.kind](rig, primary, cut.between_s), REST_S)


def summarise(cuts: list[list[Verdict]]) -> list[bool]:
    """A claim is what the history says of one project in one cut."""
    def projects(holds: Callable[[Verdict], object]) -> int:
        return sum(len({one.project for one in verdicts if holds(one)}) for verdicts in cuts)

    claims, wrong, total = projects(lambda one: one.claimed), projects(lambda one: one.wrong), len(cuts) * len(STORES)
    covered = sum(one.acknowledged for verdicts in cuts for one in verdicts if one.claimed)
    print(f"{len(cuts)} cuts, {claims} claims of {total} possible, {wrong} wrong; the claims cover {covered} commits; "
          f"without a claim, commits were lost {projects(lambda one: one.lost and not one.claimed)} times")
    checks = {"No claim is wrong": not wrong, "The history makes claims": claims > 0}
    for name, passed in checks.items():
        print(f"{'ok    ' if passed else 'FAILED'}  {name}")
    return list(checks.values())


def run(cuts: list[Cut], file_system: str, logs: Path) -> list[bool]:
    judged: list[list[Verdict]] = []
    with Lab(3, **LAB, file_system=file_system, lean=True) as lab:
        begun = time.monotonic()
        try:
            rig = Rig(lab, STORES)
            rig.protect()
            for number, cut in enumerate(cuts, 1):
                if judged:
                    rig.repair()
                lost = rig.primary
                judged.append(verdicts := perform(rig, cut))
                print(f"{time.monotonic() - begun:5.0f} s  {number}. {lost.name}, {cut}: {'; '.join(map(str, verdicts))}", flush=True)
                for one in (one for one in verdicts if one.wrong):
                    print(f"WRONG  {one.project} lacks {one.lost}; the history has {one.outage}", flush=True)
        except Exception:
            print(f"FAILED  the run has ended early\n{traceback.format_exc()}")
        results = [*summarise(judged), len(judged) == len(cuts)]
        if not all(results):
            lab.save_logs(logs)
            print(f"the logs are in {logs}")
    return results
