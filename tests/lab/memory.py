"""Memory of a process, in MB."""

from pathlib import Path
from typing import NamedTuple


class Memory(NamedTuple):
    resident: float
    anonymous: float  # the part of `resident` that no file backs: heap and stacks


def memory_of(pid: int) -> Memory:
    fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return Memory(*(round(int(fields[name].split()[0]) * 1024 / 1e6, 2) for name in ("VmRSS", "RssAnon")))
