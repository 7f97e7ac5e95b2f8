"""The receiver of `./run chaos --alerts`. It records what arrives, and what is really so meanwhile."""

import contextlib
import functools
import http.client
import json
import threading
import time
from collections.abc import Callable, Iterator

import phone
from docker_http import ApiError
from host import Host
from lab import Lab
from outside import Ntfy
from polling import wait_for
from random_runs.alert_checks import CHECKS, Alert, Message, Record, Span, unresolved

DELAY_S = 30  # most faults of a run are shorter than the default
LONGEST_SETTLE_S = 3600
NO_ANSWER = (OSError, http.client.HTTPException, ApiError)


class Webhook(Ntfy):
    def _commands(self) -> list[list[str]]:
        """As JSON, a message can exceed ntfy's 4 KB."""
        return [[*command, "--message-size-limit", "256K"] for command in super()._commands()]


class AlertWatch:
    """The first two hosts have the data. `troubled` and `partitioned` say what Record.troubles and Record.partitions hold."""

    def __init__(self, lab: Lab, names: list[str], say: Callable[[str], None], troubled: Callable[[], bool],
                 partitioned: Callable[[], bool] = bool) -> None:
        self.lab, self.names, self.say = lab, names, say
        self.server, self.origin, self.read = Webhook(lab), time.monotonic(), 0
        self.record = Record(names[:2], away={name: [] for name in names})
        self.conditions = [(troubled, self.record.troubles), (partitioned, self.record.partitions),
                           *((functools.partial(self._is_away, name), self.record.away[name]) for name in names)]
        self.done = threading.Event()
        self.errors: list[Exception] = []

    def now(self) -> float:
        return time.monotonic() - self.origin

    def _is_away(self, name: str) -> bool:
        return not (self.lab[name].init and self.lab[name].kith.answers())

    def _sample(self, condition: Callable[[], bool], spans: list[Span]) -> None:
        """A span reaches from the last look before the condition held to the first one after."""
        held, looked = False, self.now()
        while not self.done.wait(0.5):
            asked, holds = self.now(), condition()
            if holds and not held:
                spans.append(Span(looked, self.now()))
            elif held:
                spans[-1] = Span(spans[-1].start, self.now())
            held, looked = holds, asked

    def _receive(self) -> None:
        while not self.done.wait(1):
            for posted in self.server.messages()[self.read:]:
                self.read += 1
                body = json.loads(posted["message"])
                if body["status"] == "test":
                    continue
                at = self.now() - (time.time() - posted["time"])  # the machine's clock may be set during a run
                self.say(f"    alert: {body['title']}")
                self.record.messages.append(Message(at, body["title"], body["message"], [
                    Alert(one["key"], one["status"], one["code"], one["host"], one["episode"], at - posted["time"] + one["began_ms"] / 1000)
                    for one in body["alerts"]]))

    def _guarded(self, work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:
            self.errors.append(error)

    @contextlib.contextmanager
    def listening(self, host: Host) -> Iterator[None]:
        """Unless the run breaks off, it ends with a wait for the all-clears."""
        phone.add(host, "phone", self.server.url(), "--format", "json", "--delay", f"{DELAY_S}s")
        jobs = [self._receive, *(functools.partial(self._sample, *one) for one in self.conditions)]
        threads = [threading.Thread(target=self._guarded, args=(job,), daemon=True) for job in jobs]
        for thread in threads:
            thread.start()
        try:
            yield
            self._await_all_clears()
        finally:
            self.done.set()
            for thread in threads:
                thread.join()
        assert not self.errors, f"the receiver has stopped recording: {self.errors!r}"

    def _await_all_clears(self) -> None:
        """Each return of a fault quadruples kith's wait. An alert that is on its way must still arrive, too."""
        began = self.now()

        def over() -> bool:
            lasting = set()
            for name in self.names:
                with contextlib.suppress(*NO_ANSWER):
                    if self.lab[name].init:
                        lasting |= {fault["key"] for fault in self.lab[name].kith.get("/kith/v1/faults")}
            self.record.lasting = sorted(lasting)
            waits = [min(DELAY_S * 4 ** (alert.episode - 1), LONGEST_SETTLE_S) + 4 * DELAY_S for alert in unresolved(self.record)]
            return self.now() - began > max(waits, default=2 * DELAY_S)

        self.say("waits for the all-clears")
        wait_for(over, 2 * LONGEST_SETTLE_S, every=2)

    def judge(self) -> list[bool]:
        verdicts = {name: check(self.record) for name, check in CHECKS.items()}
        for name, verdict in verdicts.items():
            print(f"{'ok' if verdict.passed else 'FAILED':7} {name} ({verdict.judged})")
            for finding in verdict.findings:
                print(f"        {finding.text}")
        if not all(verdict.passed for verdict in verdicts.values()):
            print(*(f"{one.at:.0f} s: {one.title}\n{one.text}\n" for one in self.record.messages), sep="\n")
            print(f"away: {self.record.away}\ntroubles: {self.record.troubles}")
        return [verdict.passed for verdict in verdicts.values()]
