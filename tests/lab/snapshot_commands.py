"""Runs `kith snapshot` on a host, and reads what it has stored."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

import outside
from host import Host
from outside import RestServer
from polling import wait_for

WITH_RESTIC = {"images": ("restic",), "needs": (outside.programs,)}
NEVER = ("--at", "0 0 29 2 *")


def start(host: Any, *args: str) -> subprocess.Popen[str]:
    """On the host, so that it sees the host's folders."""
    socket = host.api_socket if host.lab.systemd else host.kith_socket
    return host.spawn(os.path.abspath(host.binary), "snapshot", *args, env=host.client_env(KITH_SOCKET=socket), text=True,
                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def finish(command: subprocess.Popen[str], status: int = 0) -> str:
    said = command.communicate(timeout=240)[0]
    assert command.returncode == status, said
    return said


def snapshot(host: Host, *args: str, status: int = 0) -> str:
    return finish(start(host, *args), status)


def slow_upload(server: RestServer, host: Host, project: str) -> subprocess.Popen[str]:
    server.slow(50_000)
    received, command = server.received_bytes(), start(host, "create", project)
    wait_for(lambda: server.received_bytes() > received + 200_000 or command.poll() is not None, 90, "the upload is under way", every=0.3)
    assert command.poll() is None, command.stdout and command.stdout.read()
    return command


def listed(host: Host, *args: str) -> Any:
    return json.loads(snapshot(host, "ls", "--format", "json", *args))


def restics(host: Host) -> list[str]:
    return [one["Id"] for one in host.engine.get("/containers/json", all=1, filters={"label": ["io.kith.restic"]})]


def unpack(server: RestServer, project: str, part: dict[str, Any]) -> Path:
    target = server.dir / part["restic_id"]
    server.restic("restore", f"{part['restic_id']}:/kith/{project}", "--target", target)
    return target
