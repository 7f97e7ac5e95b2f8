"""Reads an agent's health and conflicts, and replaces its binary."""

from typing import Any

from host import Host


def health(viewer: Host) -> Any:
    return viewer.kith.get("/kith/v1/health")[0]
