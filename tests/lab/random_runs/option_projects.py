"""Deals Docker's options out to projects, and writes each as a Compose file or as commands of `docker run`."""

import copy
import dataclasses
import functools
import json
import random
import shlex
from collections.abc import Callable, Iterator
from typing import Any

from random_runs.option_table import IMAGE, Json, Option

PROJECTS, BY_DOCKER_RUN = 20, 7
MOST_OBSTACLES = 4  # so that more than three quarters of the projects can be protected at once
# Compose's keys whose flag is not their own name with dashes.
FLAGS = {"container_name": "name", "environment": "env", "working_dir": "workdir", "stdin_open": "interactive", "labels": "label",
         "annotations": "annotation", "cpuset": "cpuset-cpus", "mem_limit": "memory", "mem_reservation": "memory-reservation",
         "mem_swappiness": "memory-swappiness", "memswap_limit": "memory-swap", "userns_mode": "userns", "cgroup": "cgroupns",
         "device_cgroup_rules": "device-cgroup-rule", "sysctls": "sysctl", "extra_hosts": "add-host", "ports": "publish",
         "devices": "device", "network_mode": "network", "volumes": "volume", "stop_grace_period": "stop-timeout",
         "aliases": "network-alias", "link_local_ips": "link-local-ip", "ipv4_address": "ip", "ipv6_address": "ip6",
         "enable_ipv6": "ipv6", "driver_opts": "opt", "aux_addresses": "aux-address"}
ONLY_COMPOSE = {"configs", "secrets", "deploy", "networks", "gw_priority", "driver_opts"}


def merged(first: Any, second: Any) -> Any:
    if isinstance(first, dict) and isinstance(second, dict):
        return first | {key: merged(first.get(key), value) for key, value in second.items()}
    return first + second if isinstance(first, list) else copy.deepcopy(second)


def takes(option: Option) -> set[str]:
    return {*option.takes.split(), *(key for key, value in option.service.items() if not isinstance(value, list | dict))}


def uses(option: Option) -> set[str]:
    """A stopped project does not stay behind for what only its start would need."""
    return {*option.uses.split(), *(("network", "bridge") if option.endpoint or option.network else ()), *["start"] * bool(option.obstacle)}


def needs_compose(option: Option) -> bool:
    return bool("compose" in takes(option) or option.top or option.side is not None or ONLY_COMPOSE & {*option.service, *option.endpoint}
                or any(isinstance(mount, dict) for mount in option.service.get("volumes", ())))


def _flags(keys: Json) -> Iterator[str]:
    for key, value in keys.items():
        flag = "--" + FLAGS.get(key, key.replace("_", "-"))
        if key == "healthcheck":
            yield from ["--no-healthcheck"] if value.get("disable") else _flags(
                {"health_cmd": value["test"][1], **{f"health_{name}": one for name, one in value.items() if name != "test"}})
        elif key == "logging":
            yield from _flags({f"log_{name.replace('options', 'opt')}": one for name, one in value.items()})
        elif key == "ulimits":
            yield from (f"--ulimit={name}={one['soft']}:{one['hard']}" for name, one in value.items())
        elif key == "ipam":
            yield from _flags(value["config"][0])
        elif key == "stop_grace_period":
            yield f"{flag}={value.removesuffix('s')}"
        elif isinstance(value, dict):
            yield from (f"{flag}={name}={one}" for name, one in value.items())
        else:
            yield from (flag if one is True else f"{flag}={one}" for one in (value if isinstance(value, list) else [value]))


@dataclasses.dataclass
class Project:
    name: str
    compose: bool
    options: list[Option] = dataclasses.field(default_factory=list)

    def __str__(self) -> str:
        return f"{self.name} ({'Compose' if self.compose else 'docker run'}: {', '.join(one.name for one in self.options)})"

    def _all(self, part: Callable[[Option], Any]) -> Json:
        return dict(functools.reduce(merged, map(part, self.options), {}))

    def has(self, name: str) -> bool:
        return any(one.name == name for one in self.options)

    @property
    def obstacle(self) -> Option | None:
        return next((one for one in self.options if one.obstacle), None)

    @property
    def container(self) -> str:
        """The one that has the options."""
        return str(self._all(lambda one: one.service).get("container_name", f"{self.name}-app-1" if self.compose else self.name))

    @property
    def listed_as(self) -> str:
        return self.name if self.compose else self.container

    def accepts(self, option: Option) -> bool:
        if (bool(option.flags) if self.compose else needs_compose(option)) or (option.obstacle and self.obstacle):
            return False
        return not any(takes(option) & (takes(one) | uses(one)) or uses(option) & takes(one) for one in self.options)

    def files(self, folder: str) -> dict[str, str]:
        """By their path in the project's folder."""
        found = self._all(lambda one: one.files)
        if not self.compose:
            return found
        app, endpoint, network, top = self._parts()
        if endpoint:
            app = merged(app, {"networks": {"default": endpoint}})
        if network:
            top = merged(top, {"networks": {"default": network}})
        side = {"side": {"image": IMAGE, "restart": "unless-stopped", **one.side} for one in self.options if one.side is not None}
        text = json.dumps({"services": {"app": app, **side}, **top}, indent=1)
        return found | {"compose.yaml": text.replace("$", "$$").replace('"device": "./', f'"device": "{folder}/')}

    def _parts(self) -> tuple[Json, Json, Json, Json]:
        return ({"image": IMAGE, "restart": "unless-stopped"} | self._all(lambda one: one.service), self._all(lambda one: one.endpoint),
                self._all(lambda one: one.network), self._all(lambda one: one.top))

    def up(self, folder: str) -> str:
        """A script for the project's folder."""
        commands = [["compose", "--progress=quiet", "up", "-d"]] if self.compose else self._docker_run(folder)
        commands += [[*one.then, self.container] for one in self.options if one.then and one.name != "stopped"]
        return "; ".join(shlex.join(["docker", *command]) for command in commands)

    def down(self) -> str:
        return "docker compose --progress=quiet down -v" if self.compose else f"docker rm -fv {self.container}" + (
            f"; docker network rm {self.name}" * any(self._parts()[1:3]))

    def _docker_run(self, folder: str) -> list[list[str]]:
        app, endpoint, network, _ = self._parts()
        image, program = app.pop("image"), [*app.get("entrypoint", [])[1:], *app.pop("command", [])]
        if "entrypoint" in app:
            app["entrypoint"] = app["entrypoint"][0]
        first = [["network", "create", *_flags(network), self.name]] if endpoint or network else []
        flags = [*_flags({"container_name": self.name} | app | endpoint | ({"network_mode": self.name} if first else {})),
                 *(flag for one in self.options for flag in one.flags)]
        return [*first, ["run", "-d", *(flag.replace("=./", f"={folder}/") for flag in flags), image, *program]]


def deal(seed: int, options: list[Option], one_each: bool = False) -> list[Project]:
    """Each option goes to the project that has the fewest and accepts it. With `one_each`, every option has a project of its own."""
    dice = random.Random(f"options {seed}")
    if one_each:
        return [Project(f"p{number:02}", needs_compose(one) or (not one.flags and dice.random() < 0.5), [one])
                for number, one in enumerate(options, 1)]
    by_run = dice.sample(range(PROJECTS), BY_DOCKER_RUN)
    projects = [Project(f"p{number + 1:02}", number not in by_run) for number in range(PROJECTS)]
    deck = dice.sample(options, len(options))
    for option in sorted(deck, key=lambda one: "network" not in takes(one)):  # hardly any project would accept those later
        takers = [one for one in dice.sample(projects, PROJECTS) if one.accepts(option)]
        if takers and not (option.obstacle and sum(bool(one.obstacle) for one in projects) == MOST_OBSTACLES):
            min(takers, key=lambda one: len(one.options)).options.append(option)
    return projects
