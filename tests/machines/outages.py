"""The primary of a protected PostgreSQL fails, while clients commit at the floating address and at the primary's own."""

import contextlib
import math
import time
from collections.abc import Iterator

import protected_database as database
import setups
from clients import Commit, Writer
from polling import wait_for
from scenario import WAIT_S
from testbed import Testbed

MOST_LOST_S = 20  # of commits before a sudden failure
LONGEST_LEASE_S = 20
UNHEARD_S = LONGEST_LEASE_S + 5


class Outage:
    """Call `wait_takeover` once the primary has failed, and `wait_healed` once it is back."""

    def __init__(self, lab: Testbed) -> None:
        self.lab = lab
        self.primary, self.standby = database.set_up(lab)
        self.floating = Writer(lab, database.FLOATING)
        self.direct = Writer(lab, self.primary.address, patience=math.inf)  # gets every answer that the primary still sends
        self.failed = self.taken = math.inf
        self.lost: list[Commit] = []

    @contextlib.contextmanager
    def under_load(self) -> Iterator[None]:
        """The primary fails at the start of the block. Afterwards, only its last commits may be missing."""
        earlier = database.stored_rows(self.lab)
        with self.floating, self.direct:
            self.floating.wait_answers(WAIT_S, count=10)
            self.direct.wait_answers(WAIT_S)
            self.failed = time.monotonic()
            yield
        stored = database.stored_rows(self.lab)
        assert stored >= earlier, f"rows of earlier scenarios are gone: {sorted(earlier - stored)}"
        assert not stored & {commit.number for commit in self.stale}, "the standby has commits that the primary took after the takeover"
        self.lost = [commit for commit in self.commits if commit.number not in stored and commit not in self.stale]
        assert all(one.kernel == self.primary.kernel and one.at > self.failed - MOST_LOST_S for one in self.lost), (self.failed, self.lost)
        loss = f"{len(self.lost)} were lost, of the last {max(self.failed - self.lost[0].at, 0):.1f} s" if self.lost else "none was lost"
        self.lab.report(f"{self.standby.name} took commits {self.taken - self.failed:.1f} s after {self.primary.name} had failed; {loss}")

    @property
    def commits(self) -> list[Commit]:
        return sorted(self.floating.commits + self.direct.commits)

    @property
    def stale(self) -> list[Commit]:
        """What the old primary has acknowledged after the takeover."""
        return [commit for commit in self.commits if commit.kernel == self.primary.kernel and commit.at > self.taken]

    def wait_takeover(self) -> None:
        self.taken = database.wait_takeover(self.floating, self.standby)

    def wait_healed(self) -> None:
        database.wait_ready(self.lab)
        self.floating.wait_answers(WAIT_S)
        assert database.CONTAINER not in setups.container_names(self.primary)
        self.lab.shell(self.lab[2], "kith status || true; kith history")


def power_cut(lab: Testbed) -> None:
    """the standby takes over, and only the last commits are lost"""
    outage = Outage(lab)
    with outage.under_load():
        outage.primary.power_off()
        outage.wait_takeover()
        outage.primary.power_on()
        outage.wait_healed()
    assert not outage.stale, outage.stale


def reboot(lab: Testbed) -> None:
    """the project moves at the shutdown, and no commit is lost"""
    outage = Outage(lab)
    with outage.under_load():
        shutdown = outage.primary.reboot()
        outage.wait_takeover()
        outage.wait_healed()
    assert not outage.lost and not outage.stale, (outage.lost, outage.stale)
    ended = outage.primary.run("journalctl", "--boot=-1", "--output=cat", "_PID=1", timeout=WAIT_S)
    assert "kith.service: Deactivated successfully" in ended
    assert not (late := [line for line in ended.splitlines() if "kith" in line and ("timed out" in line or "Failed" in line)]), late
    lab.report(f"the shutdown took {shutdown:.0f} s, and commits stopped for {outage.floating.longest_gap(outage.failed):.1f} s")


def frozen(lab: Testbed) -> None:
    """a primary that is paused while its clock runs on takes no commit after the takeover"""
    outage = Outage(lab)
    with outage.under_load():
        outage.primary.freeze()
        outage.wait_takeover()
        outage.primary.thaw()
        outage.wait_healed()
    assert not outage.stale, outage.stale


def _pause(lab: Testbed, unheard: bool) -> None:
    outage = Outage(lab)
    primary = outage.primary
    kept = _kept_data(lab)
    with outage.under_load():
        primary.pause()
        if unheard:
            lab.cut_between([primary.name], [host.name for host in lab.others(primary.name)])
        outage.wait_takeover()
        primary.resume()
        resumed = time.monotonic()
        if unheard:
            time.sleep(UNHEARD_S)
            lab.heal_all()
        outage.wait_healed()
    last = max((commit.at - resumed for commit in outage.stale), default=0)
    behind = time.time() - float(primary.run("date", "+%s.%N"))
    lab.report(f"once resumed, {primary.name} took {len(outage.stale)} commits in {last:.1f} s; its clock is {behind:.0f} s behind")
    assert last < LONGEST_LEASE_S, outage.stale
    if outage.stale:
        wait_for(lambda: _kept_data(lab) - kept, WAIT_S, "the late commits are kept data", every=5)


def _kept_data(lab: Testbed) -> set[str]:
    return {word for word in lab.shell(lab[2], "kith volume ls").split() if word.startswith(f"{database.PROJECT}_data@")}


def paused(lab: Testbed) -> None:
    """a primary that is paused with its clock stops when it hears of the takeover"""
    _pause(lab, unheard=False)


def paused_and_cut_off(lab: Testbed) -> None:
    """a primary that is paused with its clock, and then hears from no host, stops when its lease ends"""
    _pause(lab, unheard=True)
