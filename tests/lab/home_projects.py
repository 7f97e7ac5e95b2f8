"""The projects of a `Homelab`: their data, their ports, and their fates after a failover."""

import subprocess
from typing import Any

import versions
from homelab import Homelab, running
from host import Host
from polling import wait_for

HOME = {"agents": False, "witness": True, "needs": (versions.compose,), "seconds": 900}


def wait_fates(home: Homelab, host: Host, timeout: float = 120, **expected: str) -> dict[str, Any]:
    """Each value is a fate, or several of them."""
    def reached() -> dict[str, Any]:
        listed = home.projects(host)
        assert all(listed[name]["fate"] in fate.split() for name, fate in expected.items()), \
            {name: (listed[name]["fate"], listed[name]["summary"]) for name in expected}
        return listed

    return wait_for(reached, timeout, f"{host.name} shows the fates {expected}", every=0.5)


def wait_running(host: Host, *projects: str, timeout: float = 180) -> None:
    """These, and nothing else."""
    def reached() -> bool:
        assert running(host) == {f"{name}-app-1" for name in projects}, running(host)
        return True

    wait_for(reached, timeout, f"{host.name} runs {projects}", every=0.5)


def store(host: Host, project: str, text: str, path: str = "/data/index.html") -> None:
    host.docker_exec(f"{project}-app-1", "sh", "-c", 'printf %s "$0" > "$1"', text, path)


def take_port(host: Host, port: int) -> subprocess.Popen[bytes]:
    return host.spawn("busybox", "httpd", "-f", "-p", str(port), "-h", "/tmp")
