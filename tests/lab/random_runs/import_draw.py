"""What a seed's Swarm has, and what has happened to it. The objects are the bodies of the API's requests. Nothing here does I/O."""

import copy
import dataclasses
import enum
import json
import random

from random_runs import import_settings as settings
from random_runs.import_settings import SECOND, Json, container, encoded, mount, task

IMAGE, IMAGE_WITH_VOLUME = "task:1", "task:volume"
# Where tasks have their data. `@share` is a folder on a file system that all hosts mount.
LOCAL, SHARED, ANONYMOUS = "/data", "/shared", "/scratch"
LAN = "10.77.0"
NAMES = ("blog", "chat", "git", "mail", "maps", "music", "notes", "photos", "shop", "vault", "wiki")


class Kind(enum.Enum):
    REPLICATED = "replicated"
    GLOBAL = "global"
    JOB = "replicated job"
    GLOBAL_JOB = "global job"
    ONE_SHOT = "one-shot"  # restart policy `none`; a scheduler starts it with an update
    GLOBAL_ONE_SHOT = "global one-shot"
    PERIODIC = "periodic"  # it exits, and has a restart delay of an hour

    @property
    def ends(self) -> bool:
        return self not in (Kind.REPLICATED, Kind.GLOBAL)

    @property
    def is_global(self) -> bool:
        return self in (Kind.GLOBAL, Kind.GLOBAL_JOB, Kind.GLOBAL_ONE_SHOT)


@dataclasses.dataclass
class Node:
    name: str  # the host name, which Swarm uses
    kith_name: str
    spec: Json
    docker_options: list[str]


@dataclasses.dataclass
class Service:
    kind: Kind
    spec: Json
    api: str = ""  # a prefix such as "/v1.43"

    @property
    def name(self) -> str:
        return str(self.spec["Name"])


@dataclasses.dataclass
class World:
    nodes: list[Node]
    history_limit: int
    networks: list[Json]  # of the whole Swarm
    host_networks: list[Json]  # the settings of the macvlan network, one for each node
    secrets: list[Json]
    configs: list[Json]
    services: list[Service]
    plain_container: tuple[str, str] | None  # its node and its network
    past: list[tuple[str, str]]  # (what, the service or node)
    rebooted: str
    lost: str
    updated: list[str]  # by a scheduler, under kith

    def describe(self) -> str:
        lines = [f"node {one.name}, in kith {one.kith_name}: {json.dumps(one.spec)} {' '.join(one.docker_options)}" for one in self.nodes]
        for kind, bodies in (("network", self.networks), ("secret", self.secrets), ("config", self.configs)):
            lines += [f"{kind} {one['Name']}: {json.dumps(one)}" for one in bodies]
        lines += [f"service {one.name} ({one.kind.value}{one.api}): {json.dumps(one.spec)}" for one in self.services]
        return "\n".join([*lines, f"history limit {self.history_limit}, plain container {self.plain_container}, past {self.past}",
                          f"{self.rebooted} reboots, {self.lost} is lost, a scheduler updates {', '.join(self.updated)}"])


def merge(spec: Json, part: Json) -> None:
    """Lists are joined."""
    for key, value in copy.deepcopy(part).items():
        if isinstance(value, dict) and key in spec:
            merge(spec[key], value)
        else:
            spec[key] = spec.get(key, []) + value if isinstance(value, list) else value


class Draw:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.nodes = self.draw_nodes()
        self.active = [one for one in self.nodes if one.spec["Availability"] != "drain"]
        self.networks: dict[str, Json] = {}
        self.secrets: dict[str, Json] = {}
        self.configs: dict[str, Json] = {}
        self.ports = iter(range(8001, 9000))

    def chance(self, percent: int) -> bool:
        return self.random.randrange(100) < percent

    def draw_nodes(self) -> list[Node]:
        """The first is an active manager, on which the import runs."""
        names = [name + self.random.choice(("", "", ".lan")) for name in ("nas", "nuc", "pi4")]
        short = [name.partition(".")[0] for name in names]
        kith_names = self.random.choice((short, short, ["k1", "k2", "k3"], short[1:] + short[:1]))
        managers = self.random.choice((1, 1, 1, 2, 3))
        nodes = [Node(name, kith_name, {"Role": "manager" if number < managers else "worker", "Availability": "active",
                                        "Labels": {"zone": self.random.choice("ab")}}, [])
                 for number, (name, kith_name) in enumerate(zip(names, kith_names))]
        nodes[2].spec["Availability"] = self.random.choice(["active"] * 8 + ["drain", "pause"])
        if self.chance(30):
            nodes[1].spec["Name"] = "rack-2"
        if self.chance(25):
            nodes[1].docker_options = ["--label", "disk=ssd", "--node-generic-resource", "licence=50"]
        return nodes

    def placement(self, single: bool) -> tuple[Json, int]:
        """A part of a spec, and how many nodes meet it."""
        one = self.random.choice(self.active)
        role, zone = one.spec["Role"], one.spec["Labels"]["zone"]
        choices = [(f"node.hostname=={one.name}", 1), (f"node.hostname == {one.name.upper()}", 1), (f"node.id==@id:{one.name}@", 1)]
        if self.nodes[1].docker_options:
            if self.chance(15):
                licence = {"DiscreteResourceSpec": {"Kind": "licence", "Value": 1}}
                return task(Resources={"Reservations": {"GenericResources": [licence]}}), 1
            choices.append(("engine.labels.disk==ssd", 1))
        if not single:
            everywhere, with_role = len(self.active), sum(other.spec["Role"] == role for other in self.active)
            choices += [(f"node.role == {role}", with_role)] * 3 + [("", everywhere)] * 5 + [
                (f"node.role!={'worker' if role == 'manager' else 'manager'}", with_role), ("node.platform.os==linux", everywhere),
                (f"node.labels.zone=={zone}", sum(other.spec["Labels"]["zone"] == zone for other in self.active)),
                (f"node.hostname!={one.name}", everywhere - 1), (f"node.id != @id:{one.name}@", everywhere - 1)]
        constraint, count = self.random.choice(choices)
        return (task(Placement={"Constraints": [constraint]}) if constraint else {}), count

    def overlay(self) -> str:
        name = self.random.choice(("front", "front", "back"))
        if name not in self.networks:
            subnet = f"172.{30 + (name == 'back')}.0"
            more: list[Json] = [
                {}, {"Labels": {"purpose": name}, "Scope": "swarm", "EnableIPv4": True}, {"Internal": name == "back"},
                {"Options": {"com.docker.network.driver.mtu": "1300"}},
                {"IPAM": {"Driver": "default", "Config": [{"Subnet": f"{subnet}.0/24", "Gateway": f"{subnet}.1"}]}}]
            self.networks[name] = {"Name": name, "Driver": "overlay", "Attachable": self.chance(50), **self.random.choice(more)}
        return name

    def spare_networks(self) -> None:
        """No service uses them, because the lab's kernel may lack IPsec and IPv6."""
        ranges = {"Subnet": "172.28.0.0/24", "IPRange": "172.28.0.128/25", "AuxiliaryAddresses": {"router": "172.28.0.9"}}
        spare: Json = {"sealed": {"Options": {"encrypted": ""}}, "six": {"EnableIPv6": True},
                       "ranged": {"IPAM": {"Config": [ranges]}}, "tuned": {"IPAM": {"Options": {"purpose": "none"}}},
                       "entrance": {"Ingress": True, "IPAM": {"Config": [{"Subnet": "172.29.0.0/24"}]}}}
        self.networks |= {name: {"Name": name, "Driver": "overlay", **body} for name, body in spare.items() if self.chance(10)}

    def connect(self, service: Service) -> bool:
        """Gives it networks and ports. True if a host can then run only one of its tasks."""
        spec, way = service.spec, self.random.randrange(100)
        if way < 6:
            merge(spec, task(Networks=[{"Target": "host"}], Placement={"MaxReplicas": 0 if service.kind.is_global else 1}))
            merge(spec, container(Env=[f"PORT={next(self.ports)}"]))
            return True
        if way < 14:
            self.networks["lan"] = {"Name": "lan", "Driver": "macvlan", "Scope": "swarm", "ConfigFrom": {"Network": "lan-settings"}}
            merge(spec, task(Networks=[{"Target": "lan"}]))
            return False
        if way < 70:
            attachment: Json = {"Target": self.overlay()}
            if self.chance(40):
                attachment |= {"Aliases": [f"{service.name}-alias"], "DriverOpts": {"purpose": "test"}}
            service.api = "/v1.43" if self.chance(20) else ""
            merge(spec, {"Networks": [attachment]} if service.api else task(Networks=[attachment]))
        mode = self.random.choice(("", "", "ingress", "ingress", "host"))
        ports = [{"Name": f"main-{protocol}", "Protocol": protocol, "TargetPort": 80, "PublishMode": mode,
                  "PublishedPort": 0 if mode == "ingress" and self.chance(30) else next(self.ports)}
                 for protocol in self.random.choice((["tcp"], ["udp"], ["tcp", "udp"])) if mode]
        spec["EndpointSpec"] = {"Mode": "dnsrr" if mode != "ingress" and self.chance(30) else "vip", "Ports": ports}
        return mode == "host"

    def local_data(self, service: Service) -> Json:
        name = service.name
        own = (["{{.Service.Name}}-{{.Task.Slot}}", name + "-{{.Node.Hostname}}", name + "-{{.Node.ID}}"] if service.kind.is_global
               else [] if service.kind.ends else [name + "-{{.Task.Slot}}"] * 2)
        source = self.random.choice([f"{name}-data", f"{name}-data", "data-{{.Service.ID}}", *own])
        folder = {"Name": "local", "Options": {"type": "none", "o": "bind", "device": "@srv/{{.Service.Name}}"}}
        return self.random.choice((
            mount("volume", source, LOCAL), mount("volume", source, LOCAL), mount("volume", source, LOCAL + "/{{.Service.Name}}"),
            mount("volume", source, LOCAL, VolumeOptions={"NoCopy": True, "Labels": {"of": "{{.Service.Name}}"}}),
            mount("volume", f"{name}-folder", LOCAL, VolumeOptions={"DriverConfig": folder, "Subpath": "part"}),
            mount("bind", "@srv/" + self.random.choice((name, "{{.Service.Name}}")), LOCAL)))

    def storage(self, service: Service) -> Json:
        """Of a service that does not end."""
        none: Json = {}
        return self.random.choice([none] * 4 + [self.local_data(service)] * 4 + [mount("bind", f"@share/{service.name}", SHARED)] * 2 + [
            mount("volume", "", ANONYMOUS, VolumeOptions={"Labels": {"of": "{{.Service.Name}}"}}), container(Image=IMAGE_WITH_VOLUME)])

    def files(self, templates: list[str]) -> Json:
        part: Json = {}
        for kind, known, percent in (("Secret", self.secrets, 12), ("Config", self.configs, 60)):
            if not self.chance(35):
                continue
            name = f"{kind.lower()}-{len(known) + 1}"
            known[name] = {"Name": name, "Labels": {"rotated": "no"}, "Data": encoded(f"{self.random.getrandbits(64):x}\n\0\r\n")}
            if self.chance(percent):
                # Docker expands a file without the node's description, so those fields are empty there.
                usable = [one for one in templates if ".Node.Hostname" not in one and ".Node.Platform" not in one]
                text = " ".join([*self.random.sample(usable, 2), '{{env "APP"}}'])
                known[name] |= {"Data": encoded(text), "Templating": {"Name": "golang", "Options": {}}}
            uid, mode = self.random.choice((("0", 0o444), ("1000", 0o400)))
            file = {"Name": self.random.choice((name, f"/etc/app/{name}")), "UID": uid, "GID": uid, "Mode": mode}
            merge(part, container(**{f"{kind}s": [{"File": file, f"{kind}ID": f"@id:{name}@", f"{kind}Name": name}]}))
        return part

    def ending(self, kind: Kind) -> Json:
        code = "1" if kind in (Kind.JOB, Kind.ONE_SHOT) and self.chance(20) else "0"
        part = container(Args=["job", code])
        merge(part, task(RestartPolicy={"Condition": "any", "Delay": 3600 * SECOND} if kind is Kind.PERIODIC else {"Condition": "none"}))
        if kind is Kind.JOB:
            total = self.random.choice((1, 2)) if code == "0" else 1
            return part | {"Mode": {"ReplicatedJob": {"MaxConcurrent": self.random.randint(1, total), "TotalCompletions": total}}}
        if kind is Kind.GLOBAL_JOB:
            return part | {"Mode": {"GlobalJob": {}}}
        replicas = 0 if kind is Kind.ONE_SHOT and self.chance(30) else 1
        # Swarm takes a task that ends for a failure of the update.
        return part | {"Mode": {"Global": {}} if kind.is_global else {"Replicated": {"Replicas": replicas}},
                       "UpdateConfig": {"Parallelism": 3, "FailureAction": "continue", "Monitor": SECOND}}

    def long_running(self, service: Service, nodes: int) -> bool:
        """True if Swarm cannot place all its replicas."""
        spec = service.spec
        merge(spec, container(Args=["serve"]))
        alone = self.connect(service)
        merge(spec, storage := self.storage(service))
        merge(spec, self.random.choice([{}, {}, *settings.LONG_RUNNING]))
        if not service.api and self.chance(12):
            merge(spec, settings.HEALTH_CHECK)
        if service.kind is Kind.GLOBAL:
            spec["Mode"] = {"Global": {}}
            return False
        replicas = self.random.choice((1, 1, 1, 1, 2, 2, 3))
        if replicas > 1 and self.chance(40):
            alone = True
            merge(spec, task(Placement={"MaxReplicas": 1}))
        if not alone and not storage and self.chance(25):
            merge(spec, {"UpdateConfig": {"Parallelism": 1, "Order": "start-first"}})
        spec["Mode"] = {"Replicated": {"Replicas": replicas}}
        return alone and replicas > nodes

    def service(self, name: str, kind: Kind) -> Service:
        service = Service(kind, spec := {"Name": name, "Labels": {"owner": "me"}})
        merge(spec, container(Image=IMAGE, Command=["/task"], Env=[f"APP={name}"]))
        # Swarm would run a job on any host, with or without its data.
        ends_with_data = kind.ends and self.chance(35)
        placement, nodes = self.placement(single=ends_with_data and not kind.is_global)
        merge(spec, placement)
        if "node.role" in json.dumps(placement) and self.chance(30):
            merge(spec, mount("bind", "/var/run/docker.sock", "/var/run/docker.sock"))
        if kind.ends:
            merge(spec, self.ending(kind))
            merge(spec, self.local_data(service) if ends_with_data else {})
        # Which slots are pending is chance.
        with_slots = kind.ends or not self.long_running(service, nodes)
        templates = list(settings.TEMPLATES)
        if with_slots:
            templates += settings.SLOT_TEMPLATES * 2 + settings.RARE_TEMPLATES * self.chance(25)
        for number in range(self.random.choice((0, 0, 1, 3))):
            merge(spec, container(Env=[f"VALUE_{number}={self.random.choice(templates)}"]))
        if self.chance(30):
            merge(spec, container(Hostname=self.random.choice(settings.HOST_NAMES + [settings.SLOT_HOST_NAME] * with_slots)))
        merge(spec, self.files(templates))
        for part in self.random.sample(settings.ANY_SERVICE, 3):
            merge(spec, part)
        return service

    def past(self, services: list[Service]) -> list[tuple[str, str]]:
        events = [("update", one.name) for one in services]
        events += [(what, one.name) for one in services if one.kind is Kind.REPLICATED for what in ("scale up and down", "roll back")]
        events += [("scale to 0", one.name) for one in services[:1]] + [("drain", one.name) for one in self.active] * 2
        return sorted(self.random.sample(events, self.random.randint(1, 3)), key=lambda event: event[0] == "scale to 0")

    def world(self) -> World:
        kinds = [Kind.REPLICATED] * self.random.randint(4, 5) + [self.random.choice((Kind.GLOBAL, Kind.GLOBAL, Kind.REPLICATED))]
        kinds += self.random.sample([kind for kind in Kind if kind.ends], self.random.randint(1, 3))
        services = [self.service(name, kind) for name, kind in zip(self.random.sample(NAMES, len(kinds)), kinds)]
        attachable = [name for name, body in self.networks.items() if body.get("Attachable")]
        plain = (self.random.choice(self.active).name, attachable[0]) if attachable and self.chance(40) else None
        self.spare_networks()
        lan = {"Subnet": f"{LAN}.0/24", "Gateway": f"{LAN}.254"}
        host_networks = [{"Name": "lan-settings", "ConfigOnly": True, "Options": {"parent": "@card"},
                          "IPAM": {"Config": [lan | {"IPRange": f"{LAN}.{128 + 16 * number}/28"}]}}
                         for number in range(len(self.nodes)) if "lan" in self.networks]
        updated = [one.name for one in services if one.kind.ends or self.chance(25)]
        return World(self.nodes, self.random.choice((0, 1, 1, 5, 5, 5)), list(self.networks.values()), host_networks,
                     list(self.secrets.values()), list(self.configs.values()), services, plain, self.past(services),
                     self.random.choice(self.active).name, self.random.choice(self.active).name, updated)


def draw(seed: int) -> World:
    return Draw(seed).world()
