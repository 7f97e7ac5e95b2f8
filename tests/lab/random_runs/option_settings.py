"""Reads a project's settings from a host's Docker and kernel, and knows in which of them two hosts may differ."""

import contextlib
import ipaddress
import re
from collections.abc import Iterator
from typing import Any

import unlike
from host import Host
from random_runs.option_projects import Project
from random_runs.option_table import DATA, SOCKET, Json

Settings = dict[str, Any]  # of one container, network or volume, by dotted names. What is unset is absent.
PROJECT_LABEL = "com.docker.compose.project"
# These count only for the command that creates a container, or repeat another field on some engines.
IGNORED = ("HostConfig.ConsoleSize", "HostConfig.ContainerIDFile", "Config.MacAddress", "BindOptions.CreateMountpoint",
           "Options.com.docker.network.enable_ipv4", "Options.com.docker.network.enable_ipv6")
ZERO_COUNTS = {"HostConfig.MemorySwappiness", "Config.StopTimeout"}
MAPS = ("Labels", "ExposedPorts", "Volumes", "Tmpfs")  # in which a key counts without a value
UNORDERED = ("Binds", "Links", "Aliases", "CapAdd", "CapDrop", "ExtraHosts", "Ulimits", "GroupAdd")
PROCESS = ("Uid", "Gid", "CapBnd", "NoNewPrivs", "Seccomp")  # lines of /proc/PID/status
SHORT_ID = 12


def flatten(value: Any, name: str = "") -> Iterator[tuple[str, Any]]:
    """Engines differ in whether they report an unset field as null, as empty or not at all."""
    if name.endswith(IGNORED) or ".io.kith." in f".{name}":
        return
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from flatten(inner or "(empty)" if name.endswith(MAPS) else inner, f"{name}.{key}".removeprefix("."))
    elif isinstance(value, list) and value:
        entries = [dict(flatten(one)) if isinstance(one, dict) else one for one in value]
        yield name, sorted(entries, key=str) if name.endswith(UNORDERED) else entries
    elif value or (value is not None and name in ZERO_COUNTS):
        yield name, value


def containers_of(project: Project, everything: dict[str, Json]) -> dict[str, Json]:
    return {name: one for name, one in everything.items()
            if (one["Config"]["Labels"].get(PROJECT_LABEL) == project.name if project.compose
                else name == project.container and PROJECT_LABEL not in one["Config"]["Labels"])}


def _mounts(one: Json) -> Json:
    """The request for an anonymous volume may name it, so only its options count."""
    found = {mount["Destination"]: {"Type": mount["Type"], "Source": mount.get("Name") or mount["Source"], "RW": mount["RW"],
                                    "Propagation": mount["Propagation"]} for mount in one["Mounts"]}
    for asked in one["HostConfig"].get("Mounts") or ():
        found.setdefault(asked["Target"], {}).update({key: value for key, value in asked.items() if key.endswith("Options")})
    return found


def _endpoints(one: Json) -> Json:
    by_docker = (one["Id"][:SHORT_ID], one["Config"]["Hostname"])  # engines before 26 list these as aliases
    return {name: {"joined": True, "Aliases": list({alias for alias in endpoint.get("Aliases") or () if alias not in by_docker}),
                   **{key: endpoint.get(key) for key in ("IPAMConfig", "Links", "DriverOpts", "GwPriority")}}
            for name, endpoint in one["NetworkSettings"]["Networks"].items()}


def _inside(host: Host, one: Json, project: Project) -> Json:
    """What the running container finds."""
    process = host.path(f"/proc/{one['State']['Pid']}")
    status = dict(line.split(":\t", 1) for line in (process / "status").read_text().splitlines() if ":\t" in line)
    found: Json = {key: status[key].split()[0] for key in PROCESS}
    paths = [f"{mount['Destination']}/mark" for mount in one["Mounts"]
             if mount["Destination"].startswith(f"{DATA}/") and mount["Type"] != "tmpfs"]
    if one["Name"] == f"/{project.container}":
        paths += [path for option in project.options for path in option.reads]
        if project.has("mac_address") or project.has("endpoint-mac_address"):
            cards = [file.read_text().strip() for file in process.glob("root/sys/class/net/*/address")]
            found["MAC"] = [address for address in cards if address.startswith("02:11:22:33:44")]
        if project.has("interface_name"):
            found["Card"] = [folder.name for folder in process.glob("root/sys/class/net/lan*")]
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            file = process / f"root{path}"
            found[path] = f"{file.read_text()[:40]!r}, mode {file.stat().st_mode & 0o7777:o}, owner {file.stat().st_uid}"
    return found


def _container(host: Host, one: Json, project: Project, names: dict[str, str]) -> Settings:
    def by_name(text: str) -> str:
        return re.sub(r"[0-9a-f]{64}", lambda found: names.get(found[0], found[0]), text)

    config, own = dict(one["Config"]), dict(one["HostConfig"], Mounts=None)
    for key in ("NetworkMode", "PidMode", "IpcMode"):
        own[key] = by_name(own[key])
    own["VolumesFrom"] = list(map(by_name, own["VolumesFrom"] or ()))
    own["NetworkMode"] = {"default": "bridge"}.get(own["NetworkMode"], own["NetworkMode"])
    if own["UTSMode"] == "host" or own["NetworkMode"].startswith("container:"):
        config["Hostname"] = None  # it is not the container's own
    if config["Hostname"] == one["Id"][:SHORT_ID] and any(mount["Source"].endswith("/docker.sock") for mount in one["Mounts"]):
        config["Hostname"] = "(its ID)"  # by which it finds itself
    # Image stores give one image different IDs.
    config["Image"] = "(its image)" if config["Image"] == one["Image"] else config["Image"]
    config["Labels"] = {key: "(its image)" if value == one["Image"] else value for key, value in config["Labels"].items()}
    layers = host.engine.get(f"/images/{one['Image']}/json")
    return dict(flatten({"Config": config, "HostConfig": own, "Program": [one["Path"], *one["Args"]], "Mounts": _mounts(one),
                         "Image": {"Layers": layers["RootFS"]["Layers"], "Env": layers["Config"].get("Env")}, "Networks": _endpoints(one),
                         "Inside": _inside(host, one, project) if one["State"]["Pid"] else None}))


def _network(host: Host, name: str) -> Settings:
    one = host.engine.get(f"/networks/{name}")
    ranges = {"IPv6" if ":" in part["Subnet"] else "IPv4": part for part in one["IPAM"]["Config"] or ()}
    for part in ranges.values():  # some engines report the default only after a restart
        part["Gateway"] = (part.get("Gateway") or str(ipaddress.ip_network(part["Subnet"])[1])).partition("/")[0]
    return dict(flatten({key: one[key] for key in ("Driver", "Internal", "Attachable", "EnableIPv6", "Options", "Labels")} | ranges))


def settings_of(host: Host, project: Project, everything: dict[str, Json]) -> dict[str, Settings]:
    """By the thing that has them, such as "container p01-app-1". `everything`: the host's containers, inspected."""
    names, found = {one["Id"]: name for name, one in everything.items()}, {}
    for name, one in containers_of(project, everything).items():
        found[f"container {name}"] = _container(host, one, project, names)
        for network in one["NetworkSettings"]["Networks"].keys() - {"bridge", "host", "none"}:
            found[f"network {network}"] = _network(host, network)
        for volume in (host.engine.get(f"/volumes/{mount['Name']}") for mount in one["Mounts"] if mount["Type"] == "volume"):
            labels = {key: value for key, value in (volume["Labels"] or {}).items() if key != "com.docker.volume.anonymous"}
            found[f"volume {volume['Name']}"] = dict(flatten({"Driver": volume["Driver"], "Options": volume["Options"], "Labels": labels}))
    return found


def subnets_of(host: Host) -> list[str]:
    return [part["Subnet"] for one in host.engine.get("/networks") for part in one["IPAM"]["Config"] or ()]


def _last_core(cpuset: str) -> int:
    return max(map(int, re.findall(r"\d+", cpuset)), default=0)


class Translation:
    """What belongs to a host, and so becomes the standby's there."""

    def __init__(self, primary: Host, standby: Host, floating: str, taken: list[str]) -> None:
        """`taken`: the standby's own subnets."""
        self.primary, self.standby, self.floating = primary, standby, floating
        self.cores: int = standby.engine.get("/info")["NCPU"]
        self.taken = list(map(ipaddress.ip_network, taken))

    def expected(self, project: Project, home: Settings, found: Settings) -> Settings:
        """`home` as it must be on the standby. Where several results are right, it takes the one that was `found`."""
        ours, theirs, out = self.primary.traits, self.standby.traits, dict(home)

        def as_found(prefix: str) -> None:
            for key in [key for key in out if key.startswith(prefix)]:
                del out[key]
            out.update({key: value for key, value in found.items() if key.startswith(prefix)})

        if home.get("HostConfig.NanoCpus", 0) > self.cores * 10**9:
            out["HostConfig.NanoCpus"] = self.cores * 10**9
        # Every host of the lab has the machine's cpuset, so Docker also accepts the owner's.
        if _last_core(home.get(key := "HostConfig.CpusetCpus", "")) >= self.cores > _last_core(found.get(key, "")):
            as_found(key)
        if project.has("image-of-the-standbys-tag") and theirs.own_project and found.get("Config.Image") == "(its image)":
            as_found("Config.Image")
        # Docker does not record whether the owner has asked for the default, so then both are right.
        if home.get(key := "HostConfig.Runtime") == ours.default_runtime:
            out[key] = "runc" if project.has("runtime-runc") and found.get(key) == "runc" else theirs.default_runtime
        if "HostConfig.LogConfig.Type" in home:
            self._logs(project, home, found, out)
        if groups := home.get("HostConfig.GroupAdd"):
            numbers = {ours.group_of(one["PathOnHost"]): theirs.group_of(one["PathOnHost"]) for one in home.get("HostConfig.Devices", ())}
            numbers |= {ours.docker_group: theirs.docker_group} if f"Mounts.{SOCKET}.Type" in home else {}
            out["HostConfig.GroupAdd"] = sorted(str(numbers.get(int(one), one)) for one in groups)
        for key in (key for key in home if key.startswith("HostConfig.PortBindings.")):
            out[key] = self._ports(home[key], found.get(key, []))
        if home.get("HostConfig.NetworkMode") == "host" and found.get("Config.Hostname") == self.standby.name:
            as_found("Config.Hostname")
        if home.get("Options.parent") == ours.card:
            out["Options.parent"] = theirs.card
        subnet = home.get("IPv4.Subnet")
        if subnet and not project.has("subnet-taken") and any(map(ipaddress.ip_network(subnet).overlaps, self.taken)):
            as_found("IPv4.")
        return out

    def _logs(self, project: Project, home: Settings, found: Settings, out: Settings) -> None:
        ours, theirs = self.primary.traits, self.standby.traits
        driver, size = "HostConfig.LogConfig.Type", "HostConfig.LogConfig.Config.max-size"
        asked = any("logging" in one.service for one in project.options)
        if home[driver] == ours.log_driver and not (asked and found.get(driver) == home[driver]):
            out[driver] = theirs.log_driver
        # Docker adds its default options to the owner's, and does not record whose they are.
        defaults = {None, ours.log_size, theirs.log_size}
        if home.get(size) in defaults and found.get(size) in defaults:
            out.pop(size, None)
            out.update({size: found[size]} if size in found else {})

    def _ports(self, home: list[Json], found: list[Json]) -> list[Json]:
        """A port of the primary's LAN address is bound to the standby's, to the floating one or to both."""
        out = []
        for binding in home:
            moved = [binding | {"HostIp": address} for address in (self.standby.address, self.floating)]
            out += [one for one in found if one in moved] or moved[:1] if binding.get("HostIp") == self.primary.address else [binding]
        return found if sorted(map(str, out)) == sorted(map(str, found)) else out


def differences(expected: Settings, found: Settings) -> list[str]:
    return [f"{key} is {found.get(key, 'unset')}, and must be {expected.get(key, 'unset')}"
            for key in sorted({*expected, *found}) if expected.get(key) != found.get(key)]


def own_project(host: Host) -> Settings:
    """What a visit of the primary's projects must not change."""
    if not host.traits.own_project:
        return {}
    listed, = host.engine.get("/containers/json", all="1", filters={"label": [f"{PROJECT_LABEL}={unlike.OWN_PROJECT}"]})
    one = host.engine.get(f"/containers/{listed['Id']}/json")
    return {"its container": one["Id"], "its start": one["State"]["StartedAt"], "whether it runs": one["State"]["Running"],
            "its networks": {name: endpoint["NetworkID"] for name, endpoint in one["NetworkSettings"]["Networks"].items()},
            f"its tag {unlike.OWN_IMAGE}": host.engine.get(f"/images/{unlike.OWN_IMAGE}/json")["Id"]}
