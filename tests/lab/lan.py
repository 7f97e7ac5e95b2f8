"""What the tests of addresses, names and ports share."""

import json
import os
from collections.abc import Iterable
from typing import Any

from host import Host
from polling import wait_for


def host_name(host: Host, container_id: str) -> str:
    """What /lab/web answers with."""
    return str(host.engine.get(f"/containers/{container_id}/json")["Config"]["Hostname"])


def deploy(host: Host, name: str, services: dict[str, Any], check: bool = True, **top: Any) -> Any:
    """`kith deploy` of services that use the lab's image unless they name one."""
    path = os.path.join(host.lab.dir, f"{name}.yaml")
    defaults = {"image": host.lab.image, "restart": "always", "stop_grace_period": "2s"}
    with open(path, "w") as file:
        json.dump({"services": {key: defaults | service for key, service in services.items()}, **top}, file)
    return host.cli("deploy", "-f", path, name, timeout=120, check=check)


def on(host: Host, **more: Any) -> dict[str, Any]:
    """The `deploy` section of a service that runs on this host."""
    return {"placement": {"constraints": [f"node.hostname=={host.name}"]}, **more}


def container(host: Host, service: str) -> str:
    return str(wait_for(lambda: host.engine.containers(service), 30, f"{service} runs on {host.name}")[0]["Id"])


def fetch(host: Host, inside: str, name: str) -> str:
    """The host name of the /lab/web that a container reaches under a name; empty if none."""
    return str(host.docker("exec", inside, "timeout", "3", "wget", "-qO-", f"http://{name}/", check=False).stdout.strip())


def holders(hosts: Iterable[Host], address: str) -> list[Host]:
    """Those whose kernel has the address."""
    return [host for host in hosts if f" {address}/" in host.run("ip", "-o", "-4", "address")]


def refusal(host: Host, *options: str, name: str = "bad") -> str:
    """Why `docker service create` fails with these options."""
    done = host.kith_docker("service", "create", "-d", "--name", name, *options, host.lab.image, check=False)
    assert done.returncode, f"accepted: {options}"
    return str(done.stderr)
