"""The client of `./run chaos --alerts` that measures each project's outages from the LAN."""

import contextlib
import json
import threading
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from host import Host
from lab import Lab
from linux import socket_in
from random_runs.alert_checks import Span
from random_runs.outage_checks import compared, describe, history_is_true

PAUSE_S, CONNECT_S, ANSWER_S = 0.2, 0.3, 1.5


class Site(NamedTuple):
    address: str
    port: int
    requests: tuple[str, ...] = ("GET /",)


class OutageWatch:
    """`sites` has the projects that exist at present. `project_of` gives a name in the history its project, or none without a client."""

    def __init__(self, lab: Lab, sites: Callable[[], dict[str, Site]], project_of: Callable[[str], str | None]) -> None:
        self.lab, self.sites, self.project_of = lab, sites, project_of
        self.gaps: dict[str, list[Span]] = {}
        self.watched: dict[str, Span] = {}  # from a project's first answer to its last
        self.done = threading.Event()

    def _answers(self, site: Site, request: str) -> bool:
        with contextlib.suppress(OSError), socket_in(self.lab.switch.pid) as peer:
            peer.settimeout(CONNECT_S)
            peer.connect((site.address, site.port))
            peer.settimeout(ANSWER_S)
            peer.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
            # A proxy gives 502 or 504 for an app that does not answer, and an app 503 for a write that it cannot store.
            return peer.recv(4096)[9:12] not in (b"", b"502", b"503", b"504")
        return False

    def _visit(self, project: str) -> None:
        gaps, failed = self.gaps[project], False
        while not self.done.wait(PAUSE_S):
            site = self.sites().get(project)
            if not site or not all(self._answers(site, one) for one in site.requests):
                failed = True
                continue
            now = time.time()
            before = self.watched.get(project, Span(now, now))
            if failed:
                gaps.append(Span(before.end, now))
            self.watched[project], failed = Span(before.start, now), False

    def _start_visitors(self) -> None:
        while not self.done.wait(PAUSE_S):
            for project in self.sites().keys() - self.gaps.keys():
                self.gaps[project] = []
                threading.Thread(target=self._visit, args=(project,), daemon=True).start()

    @contextlib.contextmanager
    def measuring(self) -> Iterator[None]:
        threading.Thread(target=self._start_visitors, daemon=True).start()
        try:
            yield
        finally:
            self.done.set()

    def judge(self, host: Host) -> bool:
        """Only a project that has answered before and after an outage shows how long that was."""
        print(host.cli("history"))
        assert self.watched, "no project has ever answered"
        for silent in self.gaps.keys() - self.watched.keys():
            print(f"        {silent} has never answered")
        recorded: dict[str, list[Span]] = {}
        for incident in json.loads(host.cli("history", "--format", "json")):
            for one in incident["outages"]:
                project, began = self.project_of(one["name"]), one["began_ms"] / 1000
                whole = one["ran_on"] and not one["at_least"]
                if project in self.watched and whole and self.watched[project].start < began < self.watched[project].end:
                    recorded.setdefault(project, []).append(Span(began, began + one["down_ms"] / 1000))
        for project, outage, gaps in compared(recorded, self.gaps):
            print(f"        {time.strftime('%T', time.gmtime(outage.start))} {describe(project, outage, gaps)}")
        verdict = history_is_true(recorded, self.gaps)
        print(f"{'ok' if verdict.passed else 'FAILED':7} the history is true ({verdict.judged})")
        for finding in verdict.findings:
            print(f"        {finding.text}")
        return verdict.passed
