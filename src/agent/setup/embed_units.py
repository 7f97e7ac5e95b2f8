#!/usr/bin/env python3
"""Writes the systemd units and the OpenRC script into a C++ file.

    embed_units.py AGENT_UNIT COPIER_UNIT HANDOVER_UNIT HANDOVER_DROP_IN OPENRC_SCRIPT OUTPUT
"""

import sys
from pathlib import Path


def main(agent: str, copier: str, handover: str, drop_in: str, openrc: str, output: str) -> None:
    constants = "".join(f'extern const char* const {name} = R"unit({Path(path).read_text()})unit";\n'
                        for name, path in (("kAgentUnit", agent), ("kCopierUnit", copier),
                                           ("kHandoverUnit", handover), ("kHandoverDropIn", drop_in), ("kOpenRcScript", openrc)))
    Path(output).write_text(f"namespace kith::setup {{\n{constants}}}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
