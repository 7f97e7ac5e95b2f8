"""A Compose project whose services note their starts and stops, and a shell in its folder."""

import json
import os
import subprocess
from typing import Any

import versions
from folders import put
from host import Host


def service(name: str, **more: Any) -> dict[str, Any]:
    """It notes each start and stop in /data/events, if it has that folder."""
    script = (f"mkdir -p /data; trap 'echo stop {name} >> /data/events; exit' TERM; echo start {name} >> /data/events; "
              f"echo hello from {name}; touch /tmp/up; sleep 9999 & wait")
    return {"image": "lab:1", "restart": "unless-stopped", "command": ["sh", "-c", script]} | more


class Terminal:
    """A shell in the project's folder on one host. `compose` is Docker Compose on that host's own engine."""

    def __init__(self, host: Host) -> None:
        self.host, self.folder = host, f"{host.lab.dir}/srv/shop"

    def write(self, services: dict[str, Any]) -> None:
        put(self.host, f"{self.folder}/compose.yaml", json.dumps({"services": services, "secrets": {"word": {"file": "word"}}}))
        put(self.host, f"{self.folder}/word", "sesame")

    def begin(self, script: str) -> subprocess.Popen[str]:
        host = self.host
        return host.spawn("env", f"KITH_SOCKET={host.kith_socket}", f"DOCKER_HOST=unix://{host.docker_socket}",
                          f"PATH={host.lab.client.parent}:{os.environ['PATH']}", f"KITH={os.path.abspath(host.binary)}", "sh", "-ec",
                          f'kith() {{ $KITH "$@"; }}; compose() {{ {versions.compose()} "$@"; }}; '
                          f'cd {self.folder} 2>/dev/null || cd /; {script}',
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def attempt(self, script: str) -> tuple[int, str, str]:
        process = self.begin(script)
        out, errors = process.communicate(timeout=200)
        return process.returncode, out, errors

    def __call__(self, script: str, status: int = 0) -> str:
        """Standard output, and after a failure the errors too."""
        code, out, errors = self.attempt(script)
        assert code == status, f"`{script}` on {self.host.name} exited with {code}:\n{out}{errors}"
        return out + (errors if status else "")
