"""Reads an agent's health and conflicts, and replaces its binary."""

import json
from typing import Any

from host import Host


def health(viewer: Host) -> Any:
    return viewer.kith.get("/kith/v1/health")[0]


def conflicts(host: Host) -> dict[str, str]:
    return {one["key"]: one["id"] for one in json.loads(host.cli("conflicts", "--format", "json"))}


def switch(host: Host, binary: str) -> None:
    assert host.stop_agent() == 0
    host.binary = binary
    host.start_agent()
