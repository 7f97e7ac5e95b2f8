"""What a scenario is."""

import dataclasses
from collections.abc import Callable

from testbed import Testbed

WAIT_S = 300  # for what takes seconds on real processors


@dataclasses.dataclass(frozen=True)
class Hosts:
    names: tuple[str, str, str]
    witness: bool  # the third has no Docker


HOMELAB = Hosts(("nas", "nuc", "pi"), witness=True)
CLUSTER = Hosts(("h1", "h2", "h3"), witness=False)


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Unless it needs `fresh` hosts, it goes on with those of the scenario before it, and sets up what they lack."""

    name: str
    body: Callable[[Testbed], None]
    hosts: Hosts
    fresh: bool = False
