#!/usr/bin/env python3
"""Checks that a unity build cannot change what a name means.

    tests/unity_names.py BUILD_DIR

The files of a target share translation units, so a file-local function could silently overload that of another file, or one
in a header that another file includes. It reads formatted code, where each declaration begins at the start of a line.
"""

import collections
import functools
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from lint import ROOT, targets, with_includes


class Declaration(NamedTuple):
    namespace: str
    name: str
    file_local: bool


@functools.cache
def declarations(path: Path) -> frozenset[Declaration]:
    found = set()
    scopes: list[str] = []
    for line in re.sub(r'R"(\w*)\(.*?\)\1"', '""', path.read_text(), flags=re.DOTALL).splitlines():
        if opened := re.match(r"namespace ([\w:]*) ?\{$", line):
            scopes.append(opened[1])
        elif line.startswith("}  // namespace") and scopes:
            scopes.pop()
        elif re.match(r"[A-Za-z\[]", line) and not re.match(r"(template|using|namespace|static_assert)\b|[A-Z_]+\(", line):
            named = (re.match(r"(?:struct|class|enum class|enum) ([\w:]+)", line)
                     or re.search(r"([\w:]+)(?:\[\w*\])?(?:\(| =|\{|;)", re.sub(r"<.*?>|\[\[.*?\]\]", "", line)))
            if named and "::" not in named[1] and "operator" not in line:
                found.add(Declaration("::".join(filter(None, scopes)), named[1], "" in scopes or line.startswith("static ")))
    return frozenset(found)


def clashes(sources: list[Path]) -> Iterator[tuple[str, Path, Path]]:
    """A file-local name, its file, and another file that means something else by it."""
    owners = collections.defaultdict(list)
    for source in sources:
        for one in declarations(source):
            if one.file_local:
                owners[one.name].append((one.namespace, source))
    for source in sources:
        own = declarations(source)
        called = set(re.findall(r"(?<![\w.>:])(\w+)\(", source.read_text()))
        included = {one.name for header in with_includes(source) - {source} for one in declarations(header)} & called
        for header in sorted(with_includes(source) - {source}):
            for shared in declarations(header):
                for namespace, owner in owners[shared.name]:
                    if namespace in ("", shared.namespace) and header not in with_includes(owner):
                        yield shared.name, owner, header
        for name in sorted(included | {one.name for one in own}):
            for namespace, owner in owners[name]:
                redeclared = any((one.namespace, one.name) == (namespace, name) for one in own)
                visible = not namespace or re.search(rf"namespace {namespace}\b", source.read_text())
                if owner != source and (redeclared or (name in included and visible)):
                    yield name, owner, source


def main(build: Path) -> int:
    found = sorted({clash for target in targets(build) for clash in clashes(target.sources)})
    for name, owner, other in found:
        print(f"{owner.relative_to(ROOT)}: '{name}' means something else in {other.relative_to(ROOT)}; rename one, or share it")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
