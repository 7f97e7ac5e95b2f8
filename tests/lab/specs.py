"""Specs as the agents of every version show them."""

from typing import Any


def as_stored(spec: dict[str, Any]) -> dict[str, Any]:
    """Without the two values of Swarm that agents since 0.5.0 add to the samples' services when they show them."""
    task = spec.get("TaskTemplate", {})
    for part, key, implied in (("ContainerSpec", "Isolation", "default"), ("RestartPolicy", "MaxAttempts", 0)):
        if task.get(part, {}).get(key) == implied:
            del task[part][key]
    return spec
