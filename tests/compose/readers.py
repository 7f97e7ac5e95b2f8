"""The two programs that read a Compose project: kith's reader, and Docker Compose."""

import json
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lab"))
import versions  # noqa: E402
from downloads import Unavailable  # noqa: E402


def find_compose() -> Path | None:
    """None if it cannot be downloaded; tests/units.py counts that as a skip."""
    try:
        return versions.compose()
    except Unavailable as error:
        print(f"SKIPPED: {error}")
        return None


def write_project(folder: Path, files: dict[str, Any]) -> Path:
    """`files`: text, or what becomes JSON, which is YAML too."""
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes((content if isinstance(content, str) else json.dumps(content, ensure_ascii=False)).encode())
    return folder


def read_with_kith(program: str | Path, folders: Iterable[Path], environment: dict[str, str]) -> list[dict[str, Any]]:
    """One object for each folder, as read_stack.cc prints it."""
    done = subprocess.run([Path(program).resolve(), *folders], env=environment, stdout=subprocess.PIPE, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def _unescaped(value: Any) -> Any:
    if isinstance(value, dict):
        return {_unescaped(key): _unescaped(inner) for key, inner in value.items()}
    if isinstance(value, list):
        return [_unescaped(inner) for inner in value]
    return value.replace("$$", "$") if isinstance(value, str) else value


def read_with_compose(program: Path, folder: Path, environment: dict[str, str]) -> dict[str, Any]:
    """What `docker compose config` prints, with dollar signs as containers get them; or {"error": ...}."""
    done = subprocess.run([program, "config", "--format", "json"], cwd=folder, env=environment, capture_output=True, timeout=120)
    return {"error": done.stderr.decode(errors="replace")} if done.returncode else _unescaped(json.loads(done.stdout))
