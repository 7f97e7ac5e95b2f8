"""Services with a mount: filling it, and reading what their tasks see."""

from collections.abc import Iterable

from cases import create
from host import Host
from lab import Lab
from polling import wait_for


def fill(host: Host, volume: str, text: str = "years") -> None:
    host.docker("run", "--rm", "--network", "none", "-v", f"{volume}:/data", host.lab.image, "sh", "-c", f"echo {text} > /data/rows")


def with_mount(host: Host, name: str, mount: str, *options: str, replicas: int = 1) -> None:
    mount = mount if "target=" in mount else f"{mount},target=/data"
    create(host, name, replicas, options=("--no-resolve-image", "--mount", mount, *options))


def reads(lab: Lab, service: str, path: str = "/data/rows", hosts: Iterable[Host] | None = None) -> tuple[str, str]:
    """(host, what its only container reads), once it runs."""
    def found() -> list[tuple[Host, str]]:
        return [(host, one["Id"]) for host in hosts or lab for one in host.engine.containers(service)]

    (host, container), = wait_for(found, 60, f"{service} runs", every=0.2)
    return host.name, host.docker("exec", container, "cat", path, check=False).stdout.strip()


def waits(host: Host, service: str, why: str) -> str:
    def said() -> str:
        text = host.kith_docker("service", "ps", "--no-trunc", "--format", "{{.Error}}", service)
        assert why in text, text
        return text

    return wait_for(said, 30, f"{service} says why it waits", every=0.3)


def remove(lab: Lab, service: str, hosts: Iterable[Host] | None = None) -> None:
    lab["h1"].kith_docker("service", "rm", service)
    wait_for(lambda: not any(host.engine.containers(service, running=False) for host in hosts or lab), 30, f"{service} is gone")
