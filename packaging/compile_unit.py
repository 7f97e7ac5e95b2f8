#!/usr/bin/env python3
"""A compiler launcher that shortens a unity build and its edit cycle.

    compile_unit.py ccache c++ ARGUMENTS...

Files that were edited since their unit was last compiled are compiled on their own from then on. The rest of the unit then comes
from ccache, and the objects are joined. Unoptimised code goes to clang, if it is installed, with the libraries' headers precompiled.
Any other command runs unchanged.
"""

import fcntl
import hashlib
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

MOST_SEPARATE = 2  # more files on their own take as long as the whole unit
CLANG = "clang++-19"
ONLY_FOR_GCC = ("-fno-inline-functions-called-once", "--param=")
# Outside the build folder, so that one clone's objects serve the next: ccache hashes the precompiled header, which holds its own path.
HEADER_CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "kith-pch"
COMMON_HEADERS = """algorithm array charconv chrono deque filesystem fstream functional future list map memory mutex optional set span
                    sstream string thread tuple unordered_map variant vector nlohmann/json.hpp tl/expected.hpp""".split()


def precompiled_header(command: list[str]) -> Path:
    """One for each set of flags that changes the meaning of a header. It is made again when a header that it holds has changed."""
    flags = sorted({word for word in command if re.match(r"-(std=|O|g|pthread|D_(?!FORTIFY)|f(?!macro-prefix|diagnostics))", word)})
    source = "".join(f"#include <{name}>\n" for name in COMMON_HEADERS) + "inline nlohmann::json instantiate_json() {\n" \
        "  return nlohmann::json::parse(nlohmann::json{{\"a\", 1}}.dump());\n}\n"
    folder = HEADER_CACHE / hashlib.sha256(repr((flags, source)).encode()).hexdigest()[:16]
    folder.mkdir(parents=True, exist_ok=True)
    header, made, needs, times = (folder / name for name in ("common.h", "common.pch", "common.d", "common.times"))

    def modified() -> str:
        names = [*needs.read_text().replace("\\\n", " ").split()[1:], str(shutil.which(CLANG))]
        return " ".join(str(os.stat(name).st_mtime_ns) for name in names if os.path.exists(name))

    with open(folder / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (made.exists() and times.exists() and times.read_text() == modified()):
            header.write_text(source)
            subprocess.run([CLANG, *flags, "-fpch-instantiate-templates", "-xc++-header", "-MD", "-MF", needs, "-o", made, header],
                           check=True)
            times.write_text(modified())
    return made


def by_clang(command: list[str]) -> list[str]:
    """The same command for clang, which compiles unoptimised code in half the time. Its objects link with those of g++."""
    compiler = 1 if Path(command[0]).name == "ccache" else 0
    words = [word for word in command[compiler + 1:] if not word.startswith(ONLY_FOR_GCC)] + ["-pthread", "-Wno-unknown-warning-option"]
    os.environ["CCACHE_SLOPPINESS"] = "pch_defines,time_macros"
    return [*command[:compiler], CLANG, "-include-pch", str(precompiled_header(words)), *words]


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
    if "-O0" in command and "-MD" in command and shutil.which(CLANG):  # meson's own checks have no -MD
        command = by_clang(command)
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
