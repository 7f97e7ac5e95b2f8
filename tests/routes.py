#!/usr/bin/env python3
"""Checks that the agent's route tables have each route that docs/reference/http-api.md lists.

Prints each route that is missing, and exits with 1 if there is one.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# By section of the page: what precedes its paths, and the access level that serves them.
SECTIONS = {
    "Public routes": ("", "kPublic"),
    "Socket-only routes": ("/kith/v1", "kAdmin"),
    "The cluster socket": ("", "kDiscovery"),
}


def shape(path: str) -> str:
    return re.sub(r"\{\w+\}|NAME", "*", path.partition("?")[0])


def served() -> set[tuple[str, str, str]]:
    """The method, path and access level of each row, such as {"GET", "/metrics", kPublic}."""
    sources = "".join(file.read_text() for folder in ("api", "dashboard") for file in (ROOT / "src" / folder).rglob("*.cc"))
    return {(method, shape(path), access) for method, path, access in re.findall(r'\{"([A-Z]+)", "(/[^"]*)", (k\w+)\}', sources)}


def listed(section: str) -> Iterator[tuple[str, str]]:
    """From the first cell of each row. A lone method shares the next path, and a lone path the last method, or else GET."""
    for cell in re.findall(r"^\| (`[^|]*)", section, re.M):
        methods, waiting = ["GET"], []
        for method, path in re.findall(r"`([A-Z]*) ?(/[^`]*)?`", cell):
            waiting += [method] if method else []
            if path:
                methods, waiting = waiting or methods, []
                yield from ((one, path) for one in methods)


def main() -> int:
    page = (ROOT / "docs/reference/http-api.md").read_text()
    rows, missing, count = served(), 0, 0
    for title, (prefix, access) in SECTIONS.items():
        routes = list(listed(page.split(f"\n## {title}\n")[1].split("\n## ")[0]))
        assert routes, f"no route was found under '{title}'"
        count += len(routes)
        for method, path in routes:
            if (method, shape(prefix + path), access) not in rows:
                print(f"{title}: the agent does not serve {method} {path}")
                missing += 1
    print(f"{count} routes are listed, {missing} are missing")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
