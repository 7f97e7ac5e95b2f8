"""What the tests of addresses, names and ports share."""

import collections
import json
import os
from collections.abc import Iterable
from typing import Any

from cases import create
from host import Host
from lab import Lab
from polling import wait_for
from probes import ask
from traffic import ask_once

PROTOCOLS = ("tcp", "udp")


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


def web(host: Host, name: str, replicas: int, *options: str) -> str:
    return create(host, name, replicas, "/lab/web", options=("--stop-grace-period", "2s", *options))


def own_address(host: Host, service: str, network: str) -> str:
    """Of the service, on this network; it has one on the ingress as well if it publishes a port."""
    known = json.loads(host.kith_docker("network", "inspect", network))[0]["Id"]
    addresses = json.loads(host.kith_docker("service", "inspect", service))[0]["Endpoint"]["VirtualIPs"]
    return next(one["Addr"].split("/")[0] for one in addresses if one["NetworkID"] == known)


def answers_everywhere(lab: Lab, port: int, hosts: Iterable[Host] | None = None) -> bool:
    """Whether each host's port leads to a container at its address from each host, and at 127.0.0.1."""
    for host in hosts or lab:
        for client in hosts or lab:
            assert ask_once(client, host.address, port, patience=1), f"{client.name} -> {host.address}:{port}"
        assert ask_once(host, "127.0.0.1", port, patience=1), f"{host.name} -> 127.0.0.1:{port}"
    return True


def wait_led_to_each(host: Host, address: str, inside: str | None, replicas: Iterable[str]) -> None:
    """One that has just begun is not sent to while there are others."""
    heard: collections.Counter[str | None] = collections.Counter()

    def each() -> bool:
        heard[ask_once(host, address, 80, inside, patience=1)] += 1
        silent = set(replicas) - set(heard)
        assert not silent, f"never {sorted(silent)}; answers (None: nobody's): {dict(heard)}"
        return True

    wait_for(each, 30, f"the address leads to each replica on {host.name}")


def no_rules_left(host: Host) -> bool:
    rules = host.run("nft", "list", "ruleset")
    assert "kith" not in rules.lower(), rules[-2000:]
    return True


def nothing_left(host: Host) -> bool:
    links = host.run("ip", "-o", "link")
    assert ": kv" not in links and ": kb" not in links, links
    return no_rules_left(host)


def both(*ports: int) -> list[str]:
    return [f"{port}/{protocol}" for port in ports for protocol in PROTOCOLS]


def answered(client: Host, protocol: str, address: str, port: int) -> Any:
    return wait_for(lambda: ask(client, protocol, address, port), 15, f"{address} port {port}/{protocol} answers {client.name}")
