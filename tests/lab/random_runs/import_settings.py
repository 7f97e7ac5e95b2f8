"""Parts of a service's spec that combine freely with the rest. import_draw.py deals them out.

`@srv` is a folder that each host has for itself, and `@id:NAME@` is the ID of a node, secret or config.
"""

import base64
from typing import Any

Json = dict[str, Any]
SECOND = 10**9
MB = 1 << 20


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def task(**fields: Any) -> Json:
    return {"TaskTemplate": fields}


def container(**fields: Any) -> Json:
    return task(ContainerSpec=fields)


def mount(kind: str, source: str, target: str, **fields: Any) -> Json:
    return container(Mounts=[{"Type": kind, "Target": target, **({"Source": source} if source else {}), **fields}])


def _manual(target: str, **options: Any) -> Json:
    return mount("bind", "@srv/manual", f"/manual/{target}", ReadOnly=True, Consistency="default", BindOptions=options)


def _rollout(action: str) -> Json:
    return {"Parallelism": 2, "Delay": SECOND // 10, "FailureAction": action, "Monitor": SECOND, "MaxFailureRatio": 0.5,
            "Order": "stop-first"}


ANY_SERVICE = [
    {"Labels": {"com.docker.stack.namespace": "home", "traefik.http.routers.app.rule": "Host(`app.test`)"}},
    {"RollbackConfig": _rollout("continue")},
    container(Labels={"team": "ops", "literal": "{{.Service.Name}}"}),
    container(Dir="/etc", User="1000:1001", Groups=["2000", "2001"]),
    container(TTY=True, OpenStdin=True),
    container(ReadOnly=True, Isolation="default"),
    container(Init=True),
    container(StopSignal="SIGINT", StopGracePeriod=3 * SECOND),
    container(Hosts=["192.0.2.7 printer", "192.0.2.8 printer.test"]),
    container(DNSConfig={"Nameservers": ["192.0.2.54"], "Search": ["home.test"], "Options": ["timeout:1"]}),
    container(CapabilityAdd=["CAP_NET_ADMIN"], CapabilityDrop=["CAP_MKNOD"]),
    container(Ulimits=[{"Name": "nofile", "Soft": 500, "Hard": 1000}], OomScoreAdj=200),
    container(Sysctls={"kernel.msgmax": "9000"}),
    container(Privileges={"NoNewPrivileges": True, "AppArmor": {"Mode": "disabled"}}),
    container(Privileges={"Seccomp": {"Mode": "custom", "Profile": encoded('{"defaultAction":"SCMP_ACT_ALLOW"}')}}),
    container(Privileges={"SELinuxContext": {"Disable": False, "User": "system_u", "Role": "system_r", "Type": "spc_t", "Level": "s0"}}),
    mount("tmpfs", "", "/fast", TmpfsOptions={"SizeBytes": MB, "Mode": 0o750, "Options": [["exec"]]}),
    _manual("plain", Propagation="rprivate", NonRecursive=True, CreateMountpoint=True),
    _manual("top", ReadOnlyNonRecursive=True),
    _manual("all", ReadOnlyForceRecursive=True),
    task(Resources={"Limits": {"NanoCPUs": SECOND, "MemoryBytes": 64 * MB, "Pids": 100}}),
    task(Resources={"Reservations": {"NanoCPUs": SECOND // 100, "MemoryBytes": 8 * MB}}),
    task(Placement={"Preferences": [{"Spread": {"SpreadDescriptor": "node.labels.zone"}}]}),
    task(Placement={"Platforms": [{"OS": "linux", "Architecture": one} for one in ("amd64", "arm64")]}),
    task(LogDriver={"Name": "json-file", "Options": {"max-size": "1m", "tag": "{{.Name}}"}}),
    task(Runtime="container", ForceUpdate=3),
]
LONG_RUNNING = [
    {"UpdateConfig": _rollout("rollback")},
    task(RestartPolicy={"Condition": "any", "Delay": 2 * SECOND}),
    task(RestartPolicy={"Condition": "on-failure", "Delay": SECOND, "MaxAttempts": 10, "Window": 60 * SECOND}),
]
# API 1.43 drops StartInterval, and the first check would then take an hour.
HEALTH_CHECK = container(HealthCheck={"Test": ["CMD", "/task", "check"], "Interval": 3600 * SECOND, "Timeout": 30 * SECOND, "Retries": 2,
                                      "StartPeriod": 60 * SECOND, "StartInterval": SECOND})

TEMPLATES = ["{{.Service.ID}}", "{{.Service.Name}}", "{{ .Node.ID }}", "{{.Node.Hostname}}", "{{.Task.ID}}",
             "{{.Node.Platform.OS}}/{{.Node.Platform.Architecture}}", '{{index .Service.Labels "owner"}}',
             '{{join "," .Service.Name .Node.Platform.OS}}']
SLOT_TEMPLATES = ["{{.Task.Slot}}", "{{.Task.Name}}"]
RARE_TEMPLATES = ['{{printf "%s.%s" .Service.Name .Node.Hostname}}', '{{if eq .Task.Slot "1"}}first{{else}}other{{end}}']
HOST_NAMES = ["fixed", "{{.Node.Hostname}}", "{{.Service.Name}}-{{.Node.ID}}"]
SLOT_HOST_NAME = "{{.Service.Name}}-{{.Task.Slot}}"
