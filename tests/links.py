#!/usr/bin/env python3
"""Checks the links and anchors of all Markdown pages, and the manual's paths that other files name.

    tests/links.py [REPOSITORY]

Prints each broken reference and exits with 1 if there is one. Links to other sites are not followed.
"""

import functools
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]:\s+(\S+)")
EXTERNAL = re.compile(r"[a-z][a-z0-9+.-]*:")
# A path from the repository's root, optionally followed by #anchor or by a comma and a quoted heading.
MANUAL_PATH = re.compile(r'(?<![\w/.-])(docs/[\w/.-]*\w|(?:src|tests)/[\w/]*README\.md)(?:#([\w-]+)|, "([A-Z][^"]*)")?')


def prose_lines(page: Path) -> Iterator[tuple[int, str]]:
    """The numbered lines outside fenced code blocks."""
    fenced = False
    for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
        if line.lstrip().startswith("```"):
            fenced = not fenced
        elif not fenced:
            yield number, line


def slug(heading: str) -> str:
    """The anchor that GitHub gives a heading."""
    return re.sub(r"[^\w -]", "", LINK.sub("", heading).strip().lower()).replace(" ", "-")


@functools.cache
def anchors(page: Path) -> set[str]:
    headings = Counter(slug(line.lstrip("#")) for _, line in prose_lines(page) if re.match(r"#{1,6} ", line))
    return {f"{name}-{repeat}" if repeat else name for name, count in headings.items() for repeat in range(count)}


def references(file: Path, root: Path) -> Iterator[tuple[int, Path, str]]:
    """The line number, target and anchor (empty if none) of each reference in a file."""
    if file.suffix == ".md":
        for number, line in prose_lines(file):
            for inline, defined in LINK.findall(re.sub(r"`[^`]*`", "", line)):
                if not EXTERNAL.match(inline or defined):
                    path, _, anchor = (inline or defined).partition("#")
                    yield number, file.parent / unquote(path) if path else file, anchor
    else:
        for number, line in enumerate(file.read_text(encoding="utf-8", errors="replace").split("\n"), 1):
            for path, anchor, heading in MANUAL_PATH.findall(line):
                yield number, root / path, anchor or slug(heading)


def problem(target: Path, anchor: str) -> str | None:
    if not target.exists():
        return f"{target} does not exist"
    if anchor and target.suffix == ".md" and anchor not in anchors(target):
        return f"{target} has no heading #{anchor}"
    return None


def project_files(root: Path) -> list[Path]:
    """Tracked and new files, except fuzz inputs, whose text is arbitrary."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ":!tests/fuzz/corpus"]
    names = subprocess.check_output(command, cwd=root, text=True).split("\0")
    return sorted(root / name for name in names if (root / name).is_file())


def main() -> int:
    root = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).resolve().parent.parent
    checked = broken = 0
    for file in project_files(root):
        for number, target, anchor in references(file, root):
            checked += 1
            if message := problem(target.resolve(), anchor):
                print(f"{file.relative_to(root)}:{number}: {message}")
                broken += 1
    print(f"{checked} references, {broken} broken")
    return 1 if broken or not checked else 0


if __name__ == "__main__":
    sys.exit(main())
