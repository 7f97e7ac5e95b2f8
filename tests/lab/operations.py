"""Commands that begin an operation, and how that ends when they are interrupted."""

import os
import signal
import subprocess
from collections.abc import Callable
from typing import Any

from host import Host
from notebook import Notebook
from polling import wait_for
from relay import KillsUponAnswer

ACTIVE = ("running", "undoing")
END_S = 240


def operations(host: Host, project: str) -> list[dict[str, Any]]:
    """Oldest first, also those that have ended."""
    return list(host.kith.get("/kith/v1/operations", project=project))


def wait_idle(host: Host, project: str) -> list[dict[str, Any]]:
    """Until none of the project's operations has a step left."""
    def idle() -> list[list[dict[str, Any]]]:
        found = operations(host, project)
        assert not (left := [one["summary"] for one in found if one["state"] in ACTIVE]), left
        return [found]

    return list(wait_for(idle, END_S, f"the operations on {project} end by themselves", every=0.3)[0])


def kill_command(command: "subprocess.Popen[Any]") -> None:
    os.killpg(command.pid, signal.SIGKILL)


class Started:
    """A command in the notebook's folder, and the first operation that it begins."""

    def __init__(self, book: Notebook, host: Host, line: str, socket: str = "") -> None:
        self.host, self.earlier = host, {one["id"] for one in operations(host, "book")}
        self.command, self.said = book.start(host, line, socket), ""

    def record(self) -> dict[str, Any] | None:
        return next((one for one in operations(self.host, "book") if one["id"] not in self.earlier), None)

    def wait_step(self, step: str) -> None:
        wait_for(lambda: self.command.poll() == 1 or (self.record() or {}).get("step") == step, END_S, f"the step {step}", every=0.1)
        assert self.command.poll() != 1, self.output()

    def outcome(self) -> str:
        """Its state once it has ended. The error is printed, for a test that fails."""
        wait_idle(self.host, "book")
        record = self.record()
        assert record, self.output()
        print(f"{record['summary']} at {record['step']}: {record['error']}")
        return str(record["state"])

    def output(self, status: int | None = None) -> str:
        self.said = self.said or self.command.communicate(timeout=END_S)[0] or "nothing"
        assert status in (None, self.command.returncode), self.said
        return self.said


def kill_upon_answer(book: Notebook, host: Host, line: str, request: bytes, kill: Callable[["subprocess.Popen[str]"], object],
                     once_past: str = "") -> Started:
    """Calls `kill` before the command gets the answer to that request. `once_past`: but after its operation has left that step."""
    def strike() -> None:
        wait_for(lambda: (started.record() or {}).get("step") != once_past, 30, f"the step after {once_past}", every=0.005)
        kill(started.command)

    with KillsUponAnswer(host, request, strike) as relay:
        started = Started(book, host, line, relay.socket)
        wait_for(lambda: relay.status or started.command.poll() is not None, END_S, f"the command asks {request!r}")
        assert relay.status, f"no request matched {request!r}: {started.output()}"
        assert relay.killed.wait(END_S)
        started.output()
    return started
