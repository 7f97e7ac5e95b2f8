"""No message has the names under which kith stores a protected host."""

import re

# They may be part of the name of a folder or a volume, which a command needs as it is.
STORED_NAMES = re.compile(r"(?<![\w/-])host-(h\d+|nas|nuc|pi)(_containers)?\b")


def check(output: str, command: str = "") -> str:
    """Returns `output`. A command may ask for those names, or repeat one that it was given."""
    if not re.search(r"--verbose|json|inspect|volume export", command) and not STORED_NAMES.search(command):
        lines = [line for line in output.splitlines() if STORED_NAMES.search(line)]
        assert not lines, f"{command or 'a message'} shows the stored name of a protected host: {lines}"
    return output
