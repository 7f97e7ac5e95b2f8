"""Builds, pushes and deploys versions of one image, and reads which version runs."""

import io
import json
import os
import tarfile
from collections.abc import Iterable
from typing import Any

from host import Host
from lab import Lab, image_tar
from polling import wait_for
from registry import AT

APP = f"{AT}/app:latest"


def build(host: Host, version: str, name: str = APP) -> None:
    """The lab's image with the file /version."""
    buffer = io.BytesIO(image_tar())
    with tarfile.open(fileobj=buffer, mode="a") as tar:
        entry = tarfile.TarInfo("version")
        entry.size = len(version)
        tar.addfile(entry, io.BytesIO(version.encode()))
    host.import_image(buffer.getvalue(), name)


def push(host: Host, version: str, name: str = APP) -> None:
    build(host, version, name)
    wait_for(lambda: host.docker("push", name), 30, f"push of {name}", every=0.2)


def running(hosts: Iterable[Host], service: str) -> list[str]:
    """The version of each running task."""
    return [host.docker("exec", one["Id"], "cat", "/version", check=False).stdout
            for host in hosts for one in host.engine.containers(service)]


def wait_version(hosts: Iterable[Host], service: str, version: str, replicas: int = 1) -> None:
    wait_for(lambda: running(hosts, service) == [version] * replicas, 60, f"{service} runs {version}", every=0.3)


def stack_file(lab: Lab, **service: Any) -> str:
    path = os.path.join(lab.dir, "stack.yaml")
    with open(path, "w") as file:
        json.dump({"version": "3.8", "services": {"app": {"image": APP, **service}}}, file)
    return path


def deploy(host: Host, path: str, *options: str) -> str:
    """What `kith deploy` prints."""
    os.environ["DOCKER_CONFIG"] = host.client_env()["DOCKER_CONFIG"]
    done = host.cli("deploy", "-f", path, *options, "own", timeout=90, check=False)
    assert done.returncode == 0, done
    return done.stdout + done.stderr
