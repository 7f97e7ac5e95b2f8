"""The commands that kith's messages suggest, run as printed.

    refused = host.cli("move", "db.1", "h2", check=False)
    suggestions.follow(host, refused.stderr, "kith volume rm")
"""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from typing import NamedTuple

from host import Host

LIMIT_S = 90
_COMMAND = r"(?:cd [^`\n]+ && )?(?:kith|docker|systemctl) "
_SUGGESTION = re.compile(rf"`({_COMMAND}[^`]+)`|^ {{2,}}({_COMMAND}[^`\n]+)$", re.M)
PLACEHOLDER = re.compile(r"(?<= )[A-Z]{2,}(?= |$)|\{\w+\}|<\w+>")
# Swarm's commands go to the host's agent, and Docker's others to its engine.
_SHELL = """
kith() { "$KITH" "$@"; }
docker() {
  case $1 in
    service | stack | node | secret | config) command docker -H "unix://$KITH_SOCKET" "$@" ;;
    *) command docker "$@" ;;
  esac
}
"""


class Outcome(NamedTuple):
    status: int | None  # None: it was still running at the time limit
    output: str


def commands(text: str) -> list[str]:
    """Those in backticks or on an indented line of their own, each once. A line break inside backticks is a space."""
    return list(dict.fromkeys(re.sub(r"\s*\n\s*", " ", quoted or line).strip() for quoted, line in _SUGGESTION.findall(text)))


def find(text: str, part: str) -> str:
    """The first suggested command that contains `part`. It must be complete."""
    found = [command for command in commands(text) if part in command]
    assert found, f"no command with '{part}' is suggested in: {text}"
    assert not PLACEHOLDER.search(found[0]), f"`{found[0]}` has a placeholder, so it cannot run as printed"
    return found[0]


def attempt(host: Host, script: str, folder: str = "/", limit: float = LIMIT_S, answer: str = "") -> Outcome:
    """Runs a shell script on the host. With `answer`, its input is a terminal on which the user types that line."""
    socket = getattr(host, "api_socket", host.kith_socket)
    binary = "/usr/local/bin/kith" if host.name in host.lab.systemd else os.path.abspath(host.binary)
    env = host.client_env(KITH=binary, KITH_SOCKET=socket, DOCKER_HOST=f"unix://{host.docker_socket}")
    with contextlib.ExitStack() as opened:
        output, terminal = opened.enter_context(tempfile.TemporaryFile()), subprocess.DEVNULL
        if answer:
            keyboard, terminal = os.openpty()
            opened.callback(os.close, keyboard)
            opened.callback(os.close, terminal)
            os.write(keyboard, f"{answer}\n".encode())
        process = host.spawn("env", "-C", folder, "bash", "-o", "pipefail", "-ec", _SHELL + script, env=env,
                             stdin=terminal, stdout=output, stderr=output)
        try:
            status = process.wait(limit)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)  # not awaited: a hung disk may hold it
            status = None
        output.seek(0)
        text = output.read().decode(errors="replace")
    return Outcome(status, text)


def run(host: Host, script: str, folder: str = "/", limit: float = LIMIT_S, answer: str = "") -> str:
    """The output of a script that must succeed in time."""
    status, output = attempt(host, script, folder, limit, answer)
    assert status is not None, f"`{script}` has not ended on {host.name} after {limit} s: {output}"
    assert status == 0, f"`{script}` exits with {status} on {host.name}: {output}"
    return output


def follow(host: Host, text: str, part: str, folder: str = "/", limit: float = LIMIT_S, answer: str = "") -> str:
    """Runs the first command in `text` that contains `part`, and returns its output."""
    return run(host, find(text, part), folder, limit, answer)
