#!/usr/bin/env python3
"""A compiler launcher that keeps the edit cycle of a unity build short.

    compile_unit.py ccache c++ ARGUMENTS...

Files that were edited since their unit was last compiled are compiled on their own from then on. The rest of the unit then comes
from ccache, and the objects are joined. Any other command runs unchanged.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

MOST_SEPARATE = 2  # more files on their own take as long as the whole unit


def edited_parts(parts: list[str], output: Path) -> list[str]:
    record = output.with_suffix(".edited")
    before = record.read_text().splitlines() if record.exists() else []
    compiled = output.stat().st_mtime_ns if output.exists() else sys.float_info.max
    newer = [part for part in parts if os.stat(part).st_mtime_ns > compiled]
    edited = [part for part in parts if part in newer or part in before]
    if len(edited) > MOST_SEPARATE:
        edited = newer if len(newer) <= MOST_SEPARATE else []
    record.write_text("\n".join(edited))
    return edited


def with_values(command: list[str], values: dict[str, str]) -> list[str]:
    return [values.get(flag, word) for flag, word in zip(["", *command], command)]


def main(command: list[str]) -> int:
    values = dict(zip(command, command[1:]))
    if not re.search(r"-unity\d+\.cpp$", values.get("-c", "")):
        os.execvp(command[0], command)
    output = Path(values["-o"])
    parts = re.findall(r"^#include ?<(.+)>$", Path(values["-c"]).read_text(), re.MULTILINE)
    edited = edited_parts(parts, output)
    if not edited:
        os.execvp(command[0], command)
    rest = output.with_suffix(".rest.cpp")
    rest.write_text("".join(f"#include<{part}>\n" for part in parts if part not in edited))
    objects = {source: f"{output}.{number}.o" for number, source in enumerate([str(rest), *edited])}
    compilers = [subprocess.Popen(with_values(command, {"-c": source, "-o": name, "-MF": f"{name}.d"})) for source, name in objects.items()]
    if any([compiler.wait() for compiler in compilers]):
        return 1
    needs = [Path(f"{name}.d").read_text().split(":", 1)[1].rstrip().replace(str(rest), "") for name in objects.values()]
    Path(values["-MF"]).write_text(f"{output}:{' '.join(needs)}\n")
    return subprocess.run(["ld", "-r", "-o", str(output), *objects.values()]).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
