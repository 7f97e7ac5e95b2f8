#!/usr/bin/env python3
"""Writes the systemd units and the OpenRC scripts into a C++ file.

    embed_units.py FILE... OUTPUT

The files come in the order of CONSTANTS.
"""

import sys
from pathlib import Path

CONSTANTS = ("kAgentUnit", "kCopierUnit", "kHandoverUnit", "kLastRoundUnit", "kWireguardUnit", "kHandoverDropIn",
             "kOpenRcScript", "kOpenRcCopierScript", "kOpenRcWireguardScript")


def main(files: list[str], output: str) -> None:
    constants = "".join(f'extern const char* const {name} = R"unit({Path(path).read_text()})unit";\n'
                        for name, path in zip(CONSTANTS, files, strict=True))
    Path(output).write_text(f"namespace kith::setup {{\n{constants}}}\n")


if __name__ == "__main__":
    main(sys.argv[1:-1], sys.argv[-1])
