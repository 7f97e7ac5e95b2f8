"""The options of Docker that work in the lab, in Compose's words. option_projects.py deals them out to projects."""

import dataclasses
import json
from collections.abc import Iterator
from typing import Any

import unlike
from unlike import Traits

Json = dict[str, Any]
IMAGE, TOOL_IMAGE, MOUNTED_IMAGE = "options:1", "tool:1", "mounted:1"
PORT = 8080  # on which each container serves its /etc
DATA = "/m"  # what containers mount below this is compared
SOCKET = "/var/run/docker.sock"
SCRIPT = f"trap 'exit 0' TERM INT USR1; httpd -p {PORT} -h /etc; while :; do sleep 3600 & wait $!; done"
COMMAND = ["sh", "-c", SCRIPT]
SECCOMP = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{"names": ["swapon"], "action": "SCMP_ACT_ERRNO"}]})


@dataclasses.dataclass(frozen=True)
class Scene:
    """What the options depend on."""

    primary: Traits
    standby: Traits
    versions: tuple[int, int]  # the major ones of their engines
    cores: int  # of the primary
    lan: str = "10.77.0"
    cgroup: str = "/lab"  # below which the lab cleans up


@dataclasses.dataclass(frozen=True)
class Obstacle:
    """Why the standby may refuse a project."""

    subject: str  # a pattern for what the reason must name
    proof: tuple[str, ...]  # options of `docker run` that the standby's own Docker refuses. Empty if it is too old to know the option.
    repair: str = ""  # what the owner can do on the standby: a key of option_run.REPAIRS


@dataclasses.dataclass(frozen=True)
class Option:
    name: str
    service: Json = dataclasses.field(default_factory=dict)
    endpoint: Json = dataclasses.field(default_factory=dict)  # on the project's own network
    network: Json = dataclasses.field(default_factory=dict)  # of that network
    top: Json = dataclasses.field(default_factory=dict)  # other sections of the Compose file
    side: Json | None = None  # a second service, named side
    flags: tuple[str, ...] = ()  # for what only `docker run` can say
    files: dict[str, str] = dataclasses.field(default_factory=dict)  # in the project's folder
    reads: tuple[str, ...] = ()  # files in the container that are compared
    then: tuple[str, ...] = ()  # a Docker command that follows, with the container's name at its end
    takes: str = ""  # Two options go together unless one takes what the other takes or uses.
    uses: str = ""
    since: int = 0  # the first engine that knows it
    obstacle: Obstacle | None = None
    answers: tuple[str, int] | None = None  # the address and port for a client on the LAN. No address: the floating one.


def _keys(**values: Any) -> Iterator[Option]:
    return (Option(key, {key: value}) for key, value in values.items())


def _on_network(**values: Any) -> Iterator[Option]:
    return (Option(key, {key: value}, uses="network") for key, value in values.items())


def _programs() -> Iterator[Option]:
    yield from _keys(environment={"WORDS": "a b='c'", "EMPTY": "", "UMLAUT": "ä"}, working_dir="/tmp", stop_signal="SIGUSR1",
                     stop_grace_period="3s", tty=True, stdin_open=True, labels={"org.example.note": "a, b", "org.example.empty": ""},
                     read_only=True, platform="linux")
    yield Option("user", {"user": "1000:1001"})
    yield Option("env_file", {"env_file": ["./app.env"]}, files={"app.env": "FROM_FILE=1\n"})
    yield Option("command", {"command": [*COMMAND, "own", ""]}, takes="program")
    yield Option("entrypoint", {"entrypoint": ["env"], "command": ["WRAPPED=1", *COMMAND]}, takes="program")
    yield Option("entrypoint-empty", {"image": TOOL_IMAGE, "entrypoint": [""], "command": COMMAND}, takes="program")
    yield Option("entrypoint-without-command", {"entrypoint": COMMAND}, takes="program")
    yield Option("image-of-the-standbys-tag", {"image": unlike.OWN_IMAGE})
    yield Option("container_name", {"container_name": "named.by_owner"})
    yield Option("annotations", {"annotations": {"org.example.note": "1"}}, since=24)
    yield Option("healthcheck", {"healthcheck": {"test": ["CMD-SHELL", "true"], "interval": "30s", "timeout": "20s", "retries": 5,
                                                 "start_period": "1s"}}, takes="health")
    yield Option("healthcheck-start_interval", {"healthcheck": {"test": ["CMD-SHELL", "true"], "start_period": "60s",
                                                                "start_interval": "4s"}}, takes="health", since=25)
    yield Option("healthcheck-disable", {"healthcheck": {"disable": True}}, takes="health")
    yield Option("stop-timeout-zero", flags=("--stop-timeout=0",), takes="stop_grace_period")
    for policy in ("always", "on-failure:3", "no"):
        yield Option(f"restart-{policy.partition(':')[0]}", {"restart": policy}, takes="compose" * (policy == "no"))
    yield Option("stopped", then=("stop",), takes="then start", uses="restart")
    yield Option("updated", then=("update", "--cpu-shares=300", "--pids-limit=90"), takes="then cpu_shares pids_limit")
    yield Option("connected-later", then=("network", "connect", "--alias=later", "shared"), takes="then", uses="network bridge")


def _limits(scene: Scene) -> Iterator[Option]:
    yield from _keys(cpu_shares=512, pids_limit=100, oom_score_adj=300, shm_size="32m", mem_reservation="16m", mem_swappiness=0,
                     oom_kill_disable=True, ulimits={"nofile": {"soft": 500, "hard": 1000}, "core": {"soft": 0, "hard": 0}})
    yield Option("cpus", {"cpus": min(scene.cores, 2)}, takes="quota")
    yield Option("cpus-fraction", {"cpus": 0.75}, takes="quota")
    yield Option("cpu_quota", {"cpu_period": 50000, "cpu_quota": 100000}, takes="quota")
    yield Option("cpuset", {"cpuset": f"0-{min(scene.cores, 2) - 1}"})
    yield Option("cpuset-last", {"cpuset": str(min(scene.cores, 2) - 1)})
    yield Option("cpuset-mems", flags=("--cpuset-mems=0",))
    yield Option("mem_limit", {"mem_limit": "64m"})
    yield Option("memswap_limit", {"mem_limit": "64m", "memswap_limit": "96m"})
    yield Option("deploy-resources", {"deploy": {"resources": {"limits": {"cpus": str(min(scene.cores, 1.5)), "memory": "80M"}}}},
                 takes="quota mem_limit pids_limit")
    yield Option("cgroup_parent", {"cgroup_parent": f"{scene.cgroup}/chosen"})


def _rights(scene: Scene) -> Iterator[Option]:
    yield from _keys(cap_add=["NET_ADMIN", "SYS_NICE"], cap_drop=["MKNOD"], userns_mode="host", cgroup="private",
                     device_cgroup_rules=["c 188:* rmw"], group_add=["4321"], init=True)
    if min(scene.versions) > 20:  # that one asks for every capability, also if the machine has not given it to the lab
        yield Option("privileged", {"privileged": True})
    yield Option("cap_drop-all", {"cap_drop": ["ALL"]})
    yield Option("no-new-privileges", {"security_opt": ["no-new-privileges:true"]})
    yield Option("seccomp-unconfined", {"security_opt": ["seccomp=unconfined"]}, takes="seccomp")
    yield Option("seccomp-file", {"security_opt": ["seccomp=./seccomp.json"]}, files={"seccomp.json": SECCOMP}, takes="seccomp")
    yield Option("systempaths", {"security_opt": ["systempaths=unconfined"]})
    yield Option("sysctls", {"sysctls": {"net.ipv4.tcp_keepalive_time": "77"}}, uses="network")
    yield Option("uts-host", {"uts": "host"}, takes="hostname domainname", uses="network")
    for key, value in (("pid", "host"), ("ipc", "host"), ("ipc", "shareable"), ("ipc", "none")):
        yield Option(f"{key}-{value}", {key: value}, takes="init" if key == "pid" else "shm_size")


def _partners() -> Iterator[Option]:
    yield Option("network-of-service", {"network_mode": "service:side"}, side={}, takes="network side")
    yield Option("pid-of-service", {"pid": "service:side"}, side={}, takes="side init")
    yield Option("ipc-of-service", {"ipc": "service:side"}, side={"ipc": "shareable"}, takes="side shm_size")
    yield Option("volumes_from", {"volumes_from": ["side:ro"]}, side={"volumes": [f"./lent:{DATA}/lent"]}, takes="side")
    yield Option("links", {"links": ["side:other"]}, side={}, takes="side", uses="network bridge")
    yield Option("depends_on", {"depends_on": {"side": {"condition": "service_started"}}}, side={}, takes="side")
    yield Option("replicas", side={"scale": 2}, takes="side compose")


def _mounts(scene: Scene) -> Iterator[Option]:
    def long(name: str, kind: str, source: str | None, since: int = 0, **more: Any) -> Option:
        mount = {"type": kind, **({"source": source} if source else {}), "target": f"{DATA}/{name}", **more}
        return Option(name, {"volumes": [mount]}, top={"volumes": {source: {}}} if kind == "volume" and source else {},
                      files={f"{source}/mark": name} if kind == "bind" else {}, since=since)

    for name, mode in (("bind", ""), ("bind-ro", ":ro"), ("bind-relabel", ":z"), ("bind-private", ":rprivate")):
        yield Option(name, {"volumes": [f"./{name}:{DATA}/{name}{mode}"]}, files={f"{name}/mark": name})
    yield Option("bind-file", {"volumes": ["./app.conf:/etc/app.conf"]}, files={"app.conf": "file"}, reads=("/etc/app.conf",))
    yield Option("bind-system-file", {"volumes": ["/etc/passwd:/etc/host-passwd:ro"]})
    yield Option("volume", {"volumes": [f"rows:{DATA}/rows"]}, top={"volumes": {"rows": {"labels": {"org.example.kind": "rows"}}}})
    yield Option("volume-anonymous", {"volumes": [f"{DATA}/anonymous"]})
    yield Option("volume-of-folder", {"volumes": [f"kept:{DATA}/kept"]}, files={"kept/mark": "kept"},
                 top={"volumes": {"kept": {"driver_opts": {"type": "none", "o": "bind", "device": "./kept"}}}})
    yield Option("volume-in-memory", {"volumes": ["memory:/memory"]},
                 top={"volumes": {"memory": {"driver_opts": {"type": "tmpfs", "o": "size=1m", "device": "tmpfs"}}}})
    yield Option("volume-driver", flags=("--volume-driver=local", f"--volume={DATA}/driven"))
    yield Option("tmpfs", {"tmpfs": ["/fast", "/small:size=1m,mode=700"]})
    yield long("mount-bind", "bind", "./long", read_only=True, bind={"propagation": "rprivate"})
    yield long("mount-bind-flat", "bind", "./flat", bind={"recursive": "disabled"})
    yield long("mount-nocopy", "volume", "bare", volume={"nocopy": True})
    yield long("mount-anonymous", "volume", None)
    yield long("mount-tmpfs", "tmpfs", None, tmpfs={"size": 1 << 20, "mode": 0o750})
    yield long("mount-subpath", "volume", "parts", since=26, volume={"subpath": "part"})
    yield dataclasses.replace(long("mount-image", "image", MOUNTED_IMAGE, since=28), reads=(f"{DATA}/mount-image/etc/passwd",),
                              obstacle=Obstacle(MOUNTED_IMAGE, (f"--mount=type=image,source={MOUNTED_IMAGE},target=/image",), "image"))
    # Docker 26 cannot copy a file into a container whose user has a group.
    yield Option("config-inline", {"configs": [{"source": "inline", "target": "/etc/app/inline.yml", "mode": 0o440, "uid": "7"}]},
                 top={"configs": {"inline": {"content": "inline"}}}, reads=("/etc/app/inline.yml",), uses="read_only user")
    yield Option("config-file", {"configs": ["file"]}, top={"configs": {"file": {"file": "./config.txt"}}}, files={"config.txt": "config"},
                 reads=("/file",))
    yield Option("secret-variable", {"secrets": ["variable"]}, top={"secrets": {"variable": {"environment": "PASSWORD"}}},
                 files={".env": "PASSWORD=secret\n"}, reads=("/run/secrets/variable",), uses="read_only user")
    yield Option("secret-file", {"secrets": ["file"]}, top={"secrets": {"file": {"file": "./secret.txt"}}}, files={"secret.txt": "secret"},
                 reads=("/run/secrets/file",))
    yield Option("docker-socket", {"volumes": [f"{SOCKET}:{SOCKET}"], "user": "1000", "group_add": [str(scene.primary.docker_group)]})


def _networks(scene: Scene) -> Iterator[Option]:
    def fixed(number: int, **more: Any) -> Json:
        return {"ipam": {"config": [{"subnet": f"10.60.{number}.0/24", **more}]}}

    yield from _on_network(hostname="chosen", domainname="home.test", dns=["192.0.2.54"], dns_search=["home.test"], dns_opt=["ndots:2"],
                           extra_hosts=["printer:192.0.2.9", "gateway:host-gateway"], expose=["9000", "9001/udp"])
    for mode in ("host", "none"):
        yield Option(f"network-{mode}", {"network_mode": mode}, takes="network")
    yield Option("network-bridge", {"network_mode": "bridge"}, takes="bridge", uses="network")
    yield Option("mac_address", {"mac_address": "02:11:22:33:44:55"}, takes="mac", uses="network")
    yield Option("endpoint-mac_address", endpoint={"mac_address": "02:11:22:33:44:66"}, takes="mac", since=25)
    yield Option("aliases", endpoint={"aliases": ["first", "second.home.test"]})
    yield Option("link_local_ips", endpoint={"link_local_ips": ["169.254.7.7"]})
    yield Option("gw_priority", endpoint={"gw_priority": 5}, since=28)
    yield Option("interface_name", endpoint={"driver_opts": {"com.docker.network.endpoint.ifname": "lan7"}}, since=28)
    yield Option("endpoint-sysctls", since=27,
                 endpoint={"driver_opts": {"com.docker.network.endpoint.sysctls": "net.ipv4.conf.IFNAME.log_martians=1"}})
    yield Option("ipv4_address", endpoint={"ipv4_address": "10.60.1.20"}, network=fixed(1), takes="ipam")
    yield Option("ipv6_address", endpoint={"ipv6_address": "fd60::7"}, takes="ipam",
                 network={"enable_ipv6": True, "ipam": {"config": [{"subnet": "fd60::/64"}]}})
    yield Option("subnet", network=fixed(2, gateway="10.60.2.254", ip_range="10.60.2.128/25", aux_addresses={"old": "10.60.2.130"}),
                 takes="ipam")
    yield Option("network-internal", network={"internal": True}, takes="outside")
    yield Option("network-labels", network={"attachable": True, "labels": {"org.example.zone": "a"}})
    yield Option("network-mtu", network={"driver_opts": {"com.docker.network.driver.mtu": "1400"}})
    yield Option("network-bridge-name", network={"driver_opts": {"com.docker.network.bridge.name": "br-chosen"}}, uses="driver")
    yield Option("network-without-nat", network={"driver_opts": {"com.docker.network.bridge.enable_ip_masquerade": "false"}}, uses="driver")
    yield Option("network-second", {"networks": {"default": {}, "back": {"aliases": ["behind"]}}}, top={"networks": {"back": {}}},
                 uses="network bridge")
    yield Option("network-external", {"networks": {"default": {}, "shared": {}}}, top={"networks": {"shared": {"external": True}}},
                 takes="then", uses="network bridge")
    yield Option("macvlan", endpoint={"ipv4_address": f"{scene.lan}.53"}, takes="ipam driver outside", answers=(f"{scene.lan}.53", PORT),
                 network={"driver": "macvlan", "driver_opts": {"parent": scene.primary.card},
                          "ipam": {"config": [{"subnet": f"{scene.lan}.0/24", "gateway": f"{scene.lan}.250",
                                               "ip_range": f"{scene.lan}.64/28"}]}})


def _port(name: str, port: str, answers: int = 0, obstacle: Obstacle | None = None) -> Option:
    return Option(name, {"ports": [port]}, uses="network outside", obstacle=obstacle, answers=("", answers) if answers else None)


def _ports(scene: Scene) -> Iterator[Option]:
    yield _port("port", f"8001:{PORT}", 8001)
    yield _port("port-udp", "8002:53/udp")
    yield _port("port-range", f"8003-8004:{PORT}-{PORT + 1}", 8003)
    yield _port("port-any", str(PORT + 2))
    yield _port("port-loopback", f"127.0.0.1:8005:{PORT}")
    yield _port("port-of-the-lan-address", f"{scene.lan}.1:8006:{PORT}", 8006)
    yield Option("publish-all", flags=("--publish-all", "--expose=9100"), uses="network outside")
    yield Option("own-address-in-environment", {"environment": {"PEER": f"http://{scene.lan}.1:8001/"}})
    yield Option("own-address-in-extra_hosts", {"extra_hosts": [f"nas:{scene.lan}.1"]}, uses="network")


def _logs(scene: Scene) -> Iterator[Option]:
    for driver, options in (("json-file", {"max-size": "1m", "max-file": "2"}), ("local", {}), ("none", {}),
                            ("syslog", {"syslog-address": "udp://127.0.0.1:5514", "tag": "{{.Name}}"})):
        yield Option(f"logging-{driver}", {"logging": {"driver": driver, "options": options}}, takes="logging")
    yield Option("logging-mode", {"logging": {"options": {"mode": "non-blocking"}}}, takes="logging")
    if scene.primary.log_plugin and scene.primary.log_driver != unlike.LOG_PLUGIN:
        lack = Obstacle(unlike.LOG_PLUGIN, (f"--log-driver={unlike.LOG_PLUGIN}",), "plugin")
        yield Option("logging-plugin", {"logging": {"driver": unlike.LOG_PLUGIN}}, takes="logging",
                     obstacle=None if scene.standby.log_plugin else lack)


def _of_the_hosts(scene: Scene) -> Iterator[Option]:
    ours, theirs = scene.primary, scene.standby

    def lacks(path: str, flag: str) -> Obstacle | None:
        return Obstacle(path, (flag,), "devices") if theirs.group_of(path) is None else None

    yield Option("device-tun", {"devices": ["/dev/net/tun"]})
    for name, path, target in (("device", unlike.STICK, "/dev/zigbee:rw"), ("device-of-graphics", unlike.RENDERER, unlike.RENDERER)):
        if (group := ours.group_of(path)) is not None:
            yield Option(name, {"devices": [f"{path}:{target}"], "group_add": [str(group)]}, obstacle=lacks(path, f"--device={path}"))
    if ours.group_of(unlike.DISK) is not None:
        flag = f"--device-read-bps={unlike.DISK}:1gb"
        yield Option("blkio_config", flags=(flag, f"--device-write-iops={unlike.DISK}:9000"), obstacle=lacks(unlike.DISK, flag))
    if (runtime := unlike.OTHER_RUNTIME) in ours.runtimes:
        yield Option("runtime", {"runtime": runtime},
                     obstacle=None if runtime in theirs.runtimes else Obstacle(runtime, (f"--runtime={runtime}",), "runtime"))
    yield Option("runtime-runc", {"runtime": "runc"})
    if ours.vpn:
        address = unlike.vpn_address(0)
        yield _port("port-of-a-vpn", f"{address}:8007:{PORT}", obstacle=Obstacle(address, (f"--publish={address}:8007:{PORT}",)))
    if theirs.own_project:
        port, name, subnet = f"{unlike.OWN_PORT}:{PORT}", unlike.OWN_CONTAINER, unlike.OWN_SUBNET
        yield _port("port-taken", port, obstacle=Obstacle(str(unlike.OWN_PORT), (f"--publish={port}",)))
        yield Option("name-taken", {"container_name": name}, obstacle=Obstacle(name, (f"--name={name}",), "rename"))
        yield Option("subnet-taken", endpoint={"ipv4_address": subnet.replace("0/24", "9")}, takes="ipam",
                     network={"ipam": {"config": [{"subnet": subnet}]}}, obstacle=Obstacle(subnet, (f"--subnet={subnet}",)))


def options(scene: Scene) -> list[Option]:
    """Those that the primary can run. Ports and subnets are unique, so each can be used once."""
    found = [*_programs(), *_limits(scene), *_rights(scene), *_partners(), *_mounts(scene), *_networks(scene), *_ports(scene),
             *_logs(scene), *_of_the_hosts(scene)]
    too_old = Obstacle(r"Docker|API", (), "upgrade")
    return [dataclasses.replace(one, obstacle=too_old) if one.since > scene.versions[1] else one
            for one in found if one.since <= scene.versions[0]]
