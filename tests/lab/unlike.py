"""Hosts that differ as a NAS and a mini PC do. A seed picks the differences.

    with Lab(3, traits=unlike.pair(seed)) as lab:
"""

import dataclasses
import json
import os
import random
import shlex
import shutil
import stat
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

import versions
from polling import wait_for

ENGINES = ("28", "28", "28", "28-containerd", "28-containerd", "28-containerd", "26", "26", "20.10")  # as often as each is drawn
LOG_PLUGIN, GPU_RUNTIME, OTHER_RUNTIME = "loki", "nvidia", "crun"
STICK, RENDERER, GPU, DISK = "/dev/ttyUSB0", "/dev/dri/renderD128", "/dev/nvidiactl", "/dev/sdb"
VPN_CARD = "tailscale0"
# The standby's own Compose project.
OWN_PROJECT, OWN_CONTAINER, OWN_IMAGE, OWN_PORT, OWN_SUBNET = "own", "own-tool", "common:latest", 7900, "10.61.0.0/24"
PLUGIN_COMMAND = (sys.executable, "-I", "-S", str(Path(__file__).with_name("log_plugin.py")), LOG_PLUGIN)
# A plain host starts with the machine's /dev, which it must not change.
OWN_DEV = """mkdir /run/dev; mount -t tmpfs -o mode=755 dev /run/dev; cp -ax /dev/. /run/dev
for name in pts shm; do mount --rbind /dev/$name /run/dev/$name; done; mount --move /run/dev /dev"""
Value = TypeVar("Value")


class Device(NamedTuple):
    path: str
    group: int = 0


@dataclasses.dataclass(frozen=True)
class Traits:
    """The defaults are those of every other lab host."""

    engine: str = ""  # one of versions.ENGINES, instead of the lab's
    one_core: bool = False  # for Docker and its containers
    card: str = "eth0"
    runtimes: tuple[str, ...] = ()  # besides runc, to which each hands its containers
    default_runtime: str = "runc"
    log_plugin: bool = False
    log_driver: str = "json-file"
    log_size: str = ""  # the default of max-size
    pool: str = ""  # instead of Docker's address pools
    data_root: str = ""  # on a host with systemd and a disk. The others have different ones anyway.
    docker_group: int = 0
    vpn: bool = False  # a second address, on a card of its own
    devices: tuple[Device, ...] = ()
    own_project: bool = False

    def __str__(self) -> str:
        found = {field.name: value for field in dataclasses.fields(self) if (value := getattr(self, field.name)) != field.default}
        if self.devices:
            found["devices"] = tuple(f"{one.path}:{one.group}" for one in self.devices)
        return ", ".join(name if value is True else f"{name} {'+'.join(value) if isinstance(value, tuple) else value}"
                         for name, value in found.items()) or "plain"

    def group_of(self, device: str) -> int | None:
        """None if the host lacks that device."""
        return dict(self.devices).get(device)


def _two(dice: random.Random, values: Sequence[Value]) -> list[Value]:
    """They mostly differ."""
    return dice.sample(values, 2) if dice.random() < 0.8 else [dice.choice(values)] * 2


def pair(seed: object, engines: Sequence[str] = ENGINES, own_project: bool = True) -> list[Traits]:
    """A primary and its standby. It has its own dice, so a seed draws the same steps with any hosts. KITH_LAB_ENGINE takes precedence."""
    dice = random.Random(f"hosts {seed}")
    drawn: dict[str, list[Any]] = {
        "engine": _two(dice, engines),
        "one_core": _two(dice, (False, False, True)),
        "card": _two(dice, ("eth0", "enp1s0", "eno1", "bond0")),
        "default_runtime": _two(dice, ("runc", "runc", GPU_RUNTIME)),
        "log_driver": _two(dice, ("json-file", "json-file", "local", LOG_PLUGIN)),
        "pool": _two(dice, ("", "", "base=172.18.0.0/16,size=24", "base=192.168.128.0/20,size=26")),
        "data_root": _two(dice, ("", "/var/volume1-docker", "/var/ssd-docker")),
        "docker_group": _two(dice, (989, 998, 999)),
    }
    if os.environ.get("KITH_LAB_ENGINE"):
        del drawn["engine"]
    groups, hosts = {STICK: _two(dice, (18, 20, 986)), RENDERER: _two(dice, (105, 109, 993)), DISK: [6, 6]}, []
    for index, likely in enumerate((0.8, 0.5)):  # the primary tends to have more
        traits = Traits(**{name: values[index] for name, values in drawn.items()})
        gpu = traits.default_runtime == GPU_RUNTIME
        devices = [Device(path, numbers[index]) for path, numbers in groups.items() if dice.random() < likely]
        log_size = dice.choice(("", "", "10m"))
        hosts.append(dataclasses.replace(
            traits, runtimes=(GPU_RUNTIME,) * gpu + (OTHER_RUNTIME,) * (dice.random() < likely), vpn=dice.random() < likely,
            log_plugin=dice.random() < likely or traits.log_driver == LOG_PLUGIN, devices=(*devices, *[Device(GPU)] * gpu),
            log_size=log_size if traits.log_driver != LOG_PLUGIN else "", own_project=own_project and index == 1 and dice.random() < 0.8))
    return hosts


def with_twin(hosts: Sequence[Traits]) -> list[Traits]:
    """For a lab whose third host is a witness, and whose fourth is like the primary."""
    return [*hosts, Traits(), hosts[0]] if hosts else []


def describe(hosts: Sequence[Traits]) -> str:
    return "\n".join(f"h{number}: {traits}" for number, traits in enumerate(hosts[:2], 1)) or "the hosts are equal"


def prepare(hosts: Sequence[Traits]) -> None:
    """Downloads what they need, or raises Unavailable."""
    for traits in hosts:
        if traits.engine:
            versions.engine(traits.engine)
        if traits.own_project:
            versions.compose()


def vpn_address(index: int) -> str:
    return f"100.64.0.{index + 1}"


def docker_command(host: Any, command: list[str]) -> list[str]:
    """The host's command line of dockerd, from that of a plain host."""
    traits, plain = host.traits, Traits()
    options = {"--default-runtime": traits.default_runtime != plain.default_runtime and traits.default_runtime,
               "--log-driver": traits.log_driver != plain.log_driver and traits.log_driver,
               "--log-opt": traits.log_size and f"max-size={traits.log_size}",
               "--default-address-pool": traits.pool, "--group": traits.docker_group}
    cores = sorted(os.sched_getaffinity(0))
    return [*([shutil.which("taskset") or "taskset", "-c", str(cores[os.getpid() % len(cores)])] if traits.one_core else []), *command,
            *(f"--add-runtime={name}={host.dir}/runtimes/{name}" for name in traits.runtimes),
            *(f"{name}={value}" for name, value in options.items() if value)]


def furnish(host: Any) -> None:
    """Gives a host what its traits name and it lacks: at each boot, and after a test has changed them."""
    traits = host.traits
    for name in traits.runtimes:
        program = Path(host.dir, "runtimes", name)
        if not program.exists():
            program.parent.mkdir(exist_ok=True)
            program.write_text('#!/bin/sh\nexec runc "$@"\n')  # as NVIDIA's does with a container that asks for no GPU
            program.chmod(0o755)
    if traits.log_size:
        _show_log_defaults(host)
    if traits.vpn:
        host.run("sh", "-ec", 'ip link show "$0" || ip tuntap add "$0" mode tun; ip link set "$0" up; ip address replace "$1/32" dev "$0"',
                 VPN_CARD, vpn_address(host.lab.names.index(host.name)))
    for device in traits.devices:
        _add_device(host, device)
    socket = host.path(f"/run/docker/plugins/{LOG_PLUGIN}.sock")
    if traits.log_plugin and not socket.exists():
        _start_log_plugin(host)
        wait_for(socket.exists, 60, f"the log plugin listens on {host.name}")


def _show_log_defaults(host: Any) -> None:
    """Where an owner sets them. Docker's API does not report the options, and the lab's Docker gets them as flags."""
    folder = host.path("/etc/docker")
    if host.name in host.lab.systemd:
        folder.mkdir(exist_ok=True)
    elif folder.stat().st_dev == os.stat("/etc/docker").st_dev:  # a plain host has the machine's /etc
        host.run("mount", "-t", "tmpfs", "etc", "/etc/docker")
    (folder / "daemon.json").write_text(json.dumps({"log-driver": host.traits.log_driver, "log-opts": {"max-size": host.traits.log_size}}))


def _add_device(host: Any, device: Device) -> None:
    """Each is another name of /dev/null. The disk only serves to name a limit, and has the numbers of the first loop device."""
    def shares_dev() -> bool:
        return bool(host.path("/dev").stat().st_dev == os.stat("/dev").st_dev)

    if shares_dev():
        host.run("sh", "-ec", OWN_DEV)
    assert not shares_dev(), f"{host.name} has the machine's /dev"
    node = host.path(device.path)
    node.parent.mkdir(exist_ok=True)
    node.unlink(missing_ok=True)
    os.mknod(node, *((stat.S_IFBLK, os.makedev(7, 0)) if device.path == DISK else (stat.S_IFCHR, os.makedev(1, 3))))
    os.chown(node, 0, device.group)
    node.chmod(0o660)


def _start_log_plugin(host: Any) -> None:
    if host.name not in host.lab.systemd:
        host.spawn(*PLUGIN_COMMAND, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return
    wanted = host.units / "docker.service.wants" / "log-plugin.service"  # at later boots, Docker may start before the lab's next step
    if not wanted.is_symlink():
        (host.units / wanted.name).write_text(f"[Unit]\nBefore=docker.service\n[Service]\nExecStart={shlex.join(PLUGIN_COMMAND)}\n")
        wanted.parent.mkdir(exist_ok=True)
        wanted.symlink_to(host.units / wanted.name)
        host.systemctl("daemon-reload")
    host.systemctl("start", wanted.name)


def start_own_project(host: Any, image: bytes) -> None:
    """It has a name, a port, a tag, a fixed subnet and the first subnet of the host's pool."""
    host.import_image(image, OWN_IMAGE, ('CMD ["/lab/term"]', f"ENV OWNER={host.name}"))
    tool = {"image": OWN_IMAGE, "container_name": OWN_CONTAINER, "restart": "always", "ports": [f"{OWN_PORT}:80"],
            "networks": ["default", "fixed"]}
    project = {"services": {"tool": tool}, "networks": {"fixed": {"ipam": {"config": [{"subnet": OWN_SUBNET}]}}}}
    file = Path(host.dir, OWN_PROJECT, "compose.yaml")
    file.parent.mkdir()
    file.write_text(json.dumps(project))
    host.compose("-f", str(file), "up", "-d")
    if host.drive:
        host.drive.sync()
