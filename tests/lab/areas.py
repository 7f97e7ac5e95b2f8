"""The areas of the lab, one for each folder of tests: their parts of the full tier, and the changes that touch them."""

import ast
import functools
from collections.abc import Iterable
from pathlib import Path

import release
from cases import Case

HERE = Path(__file__).resolve().parent
AREAS = tuple(sorted({path.parent.name for path in HERE.glob("*/test_*.py")}))
OLD_RELEASES = "old_releases"
PARTS = (*AREAS, OLD_RELEASES)
OLD_VERSIONS = ("0.1.0", "0.2.0", "0.3.0")

# The longest beginning that a changed path has decides. A path with none of them touches no area.
TOUCHED_BY = {
    "cluster": "src/gossip/ src/membership/ src/state/ src/store/ src/node/edits/ src/node/peers/ src/node/removals/ src/node/store/ "
               "src/api/native/",
    "services": "src/compose/ src/engine/ src/placement/ src/schedules/ src/state/ src/store/ src/node/edits/ src/node/images/ "
                "src/node/rollouts/ src/node/schedules/ src/node/tasks/ src/api/cluster_socket/ src/api/docker/ src/api/images/ "
                "src/api/logs/ src/api/schedules/ src/api/validate/ src/cli/import/ config/stacks/ docs/reference/compose.md",
    "network": "src/overlay/ src/node/namespaces/ src/node/networks/ config/stacks/ config/kith-wireguard.service",
    "storage": "src/engine/ src/engine/guard/ src/failover/ src/lease/ src/placement/ src/copier/ src/node/copies/ src/node/leases/ "
               "src/node/output/ src/node/storage/ src/api/storage/",
    "conversion": "src/compose/ src/projects/ src/copier/project/ src/node/projects/ src/api/projects/ src/cli/projects/",
    "protected_host": "src/engine/guard/ src/failover/ src/protected_host/ src/projects/ src/copier/ src/copier/project/ "
                      "src/agent/protected_host/ src/history/ src/node/copies/ src/node/output/ src/node/projects/ src/node/witness/ "
                      "src/api/projects/ "
                      "src/cli/projects/ docs/guides/failover.md docs/guides/without-kith.md tests/lab/random_runs/",
    "snapshots": "src/snapshots/ src/copier/points/ src/api/restores/ src/api/snapshots/ src/cli/snapshots/",
    "operating": "src/alerts/ src/dashboard/ src/report/ src/setup/ src/api/alerts/ src/api/health/ src/api/native/ config/ packaging/ "
                 "docs/getting-started.md docs/guides/cluster.md",
    "upgrades": "src/state/ src/store/ tests/formats/",
}
SHARED_BY_ALL = ("src/", "tests/lab/", "meson.build")


def part_of(case: Case) -> str:
    """A test that runs a released binary leaves its area's part, so that only two parts have to build those."""
    versions = {release.BUILDERS[need] for need in case.needs if need in release.BUILDERS}
    return OLD_RELEASES if versions & {*OLD_VERSIONS} else "upgrades" if versions else str(case.area)


@functools.cache
def _imports(path: Path) -> list[Path]:
    names = []
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names += [str(node.module), *(f"{node.module}.{alias.name}" for alias in node.names)]
    return [file for name in names if (file := HERE / f"{name.replace('.', '/')}.py").is_file()]


@functools.cache
def _modules_of(area: str) -> set[Path]:
    found: set[Path] = set()
    new = set(HERE.glob(f"{area}/test_*.py"))
    while new:
        found |= new
        new = {imported for path in new for imported in _imports(path)} - found
    return found


def _touched_by(name: str) -> set[str]:
    path = HERE.parents[1] / name
    if path.parent.parent == HERE and path.parent.name in AREAS:
        return {path.parent.name}
    if path.suffix == ".md" and not name.startswith("docs/"):
        return set()
    if importers := {area for area in AREAS if path in _modules_of(area)}:
        return importers
    matches = [(len(start), area) for area, starts in TOUCHED_BY.items() for start in starts.split() if name.startswith(start)]
    if not matches:
        return set(AREAS) if name.startswith(SHARED_BY_ALL) else set()
    return {area for length, area in matches if length == max(matches)[0]}


def touched_by(paths: Iterable[str]) -> list[str]:
    """The areas that a change of these files can break. The paths are as git prints them."""
    return sorted({area for path in paths for area in _touched_by(path)})
