"""The stock client's calls that are made to Swarm and to kith alike, and how their answers are compared.

An answer is the exit status and what was printed, without what two clusters cannot have in common: ids, names of hosts,
ages, and how often a progress bar was drawn. Of tables the order of the rows, of `inspect` the order of the keys does
not count.
"""

import json
import os
import re
import time

from lab import HERE, wait_for

RECORD = os.path.join(HERE, "parity_swarm.json")
VERSIONS = {"engine": "28", "client": "29"}  # of the record: both change what is printed

# What differs, and why: (pattern of a call's name, reason). Each call that differs needs a reason, and each reason a call
# that differs.
CHOICES = "kith names the field and what it may be"
NO_ROLES = "kith has no managers and no workers: every node is both, and answers for all"
EXPLAINED = [
    (r"type=nosuch|--restart-condition sometimes|--update-failure-action weep|--update-order sideways", CHOICES),
    (r"--constraint node.labels.disk lab|--constraint-add nonsense|Nonsense", "kith repeats what it could not read, and tells what it could"),
    (r"source=relative|--name bad --mount type=volume,source=data", "Swarm takes it, and its tasks fail on every host: kith refuses it at once"),
    (r"^node ls$", NO_ROLES),
    (r"role=worker|--role king|^node inspect (--pretty )?h2$", NO_ROLES + "; nor is there a root certificate to show"),
    (r"^swarm init", "what a host is in is left by another command: kith leave"),
    (r"^network inspect app", "a network that nobody uses yet has no list of peers and containers in Swarm's answer, and empty ones in kith's"),
    (r"^network rm in use", "kith names the network and the service too, where Swarm has their ids alone"),
]


class Call:
    """One command line. `settle`: (service, running) to wait for first, by asking the engines. `local`: what it
    makes is on the host that is asked, and always on one."""

    def __init__(self, *argv, settle=None, text=None, name=None, local=False):
        self.argv, self.settle, self.text, self.local = argv, settle, text, local
        self.name = name or " ".join(argv)


def flag(*options, show):
    """A service that runs nothing, created with these options, and what `inspect` then says of it."""
    return [Call("service", "create", "-d", "--no-resolve-image", "--name", "flags", "--replicas", "0", *options, "lab:1"),
            Call("service", "inspect", "flags", "--format", "{{json " + show + "}}", name=f"  inspect {show} after {' '.join(options)}"),
            Call("service", "rm", "flags", name=f"  rm after {' '.join(options)}")]


def refused(*options):
    """A service that must not come to be."""
    return [Call("service", "create", "-d", "--no-resolve-image", *options, "lab:1"),
            Call("service", "rm", "bad", name=f"  rm after {' '.join(options)}")]


SPEC = ".Spec.TaskTemplate"
CONTAINER = f"{SPEC}.ContainerSpec"

NODES = [
    Call("node", "ls"),
    Call("node", "ls", "-q"),
    Call("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.Availability}}"),
    Call("node", "ls", "--filter", "name=h2", "--format", "{{.Hostname}}"),
    Call("node", "ls", "--filter", "name=nosuch"),
    Call("node", "ls", "--filter", "role=worker", "--format", "{{.Hostname}}"),
    Call("node", "ls", "--filter", "role=manager", "--format", "{{.Hostname}}"),
    Call("node", "ls", "--filter", "role=king"),
    Call("node", "ls", "--filter", "membership=accepted", "--format", "{{.Hostname}}"),
    Call("node", "ls", "--filter", "bogus=1"),
    Call("node", "inspect", "h2", "--format", "{{.Description.Hostname}} {{.Spec.Availability}} {{.Status.State}}"),
    Call("node", "inspect", "h2"),
    Call("node", "inspect", "self", "--format", "{{.Status.State}}"),
    Call("node", "inspect", "--pretty", "h2"),
    Call("node", "inspect", "nosuch"),
    Call("node", "inspect", "h2", "nosuch", "--format", "{{.Description.Hostname}}"),
    Call("node", "update", "--label-add", "disk=ssd", "--label-add", "zone=a", "h2"),
    Call("node", "inspect", "h2", "--format", "{{json .Spec.Labels}}"),
    Call("node", "ls", "--filter", "node.label=disk=ssd", "--format", "{{.Hostname}}"),
    Call("node", "update", "--label-rm", "zone", "h2"),
    Call("node", "update", "--label-rm", "nosuch", "h2"),
    Call("node", "update", "--availability", "drain", "h3"),
    Call("node", "ls", "--filter", "name=h3", "--format", "{{.Hostname}} {{.Availability}}"),
    Call("node", "update", "--availability", "pause", "h3"),
    Call("node", "update", "--availability", "active", "h3"),
    Call("node", "update", "--availability", "bogus", "h3"),
    Call("node", "update", "--availability", "drain", "nosuch"),
    Call("node", "update", "--role", "king", "h3"),
    Call("node", "ps", "h1"),
    Call("node", "ps", "nosuch"),
    Call("node", "rm", "h2"),
    Call("node", "rm", "nosuch"),
    Call("node", "demote", "nosuch"),
]

FLAGS = [call for calls in (
    flag("--env", "A=b", "--env", "C", show=f"{CONTAINER}.Env"),
    flag("--label", "a=b", "--label", "bare", show=".Spec.Labels"),
    flag("--container-label", "a=b", show=f"{CONTAINER}.Labels"),
    flag("--constraint", "node.labels.disk==ssd", "--constraint", "node.hostname!=h9", show=f"{SPEC}.Placement"),
    flag("--placement-pref", "spread=node.labels.zone", show=f"{SPEC}.Placement"),
    flag("--replicas-max-per-node", "2", show=f"{SPEC}.Placement"),
    flag("--limit-cpu", "0.5", "--limit-memory", "64m", "--limit-pids", "50", show=f"{SPEC}.Resources"),
    flag("--reserve-cpu", "0.1", "--reserve-memory", "16m", show=f"{SPEC}.Resources"),
    flag("--generic-resource", "gpu=1", show=f"{SPEC}.Resources"),
    flag("--restart-condition", "on-failure", "--restart-delay", "3s", "--restart-max-attempts", "4", "--restart-window", "1m",
         show=f"{SPEC}.RestartPolicy"),
    flag("--restart-condition", "none", show=f"{SPEC}.RestartPolicy"),
    flag("--update-parallelism", "2", "--update-delay", "1s", "--update-order", "start-first", "--update-monitor", "2s",
         "--update-max-failure-ratio", "0.2", "--update-failure-action", "rollback", show=".Spec.UpdateConfig"),
    flag("--rollback-parallelism", "0", "--rollback-delay", "1s", "--rollback-order", "start-first", "--rollback-monitor", "2s",
         "--rollback-max-failure-ratio", "0.2", "--rollback-failure-action", "continue", show=".Spec.RollbackConfig"),
    flag("--health-cmd", "true", "--health-interval", "5s", "--health-timeout", "2s", "--health-retries", "2", "--health-start-period", "1s",
         show=f"{CONTAINER}.Healthcheck"),
    flag("--no-healthcheck", show=f"{CONTAINER}.Healthcheck"),
    flag("--stop-signal", "SIGINT", "--stop-grace-period", "3s", show=f"{CONTAINER}.StopGracePeriod"),
    flag("--cap-add", "NET_ADMIN", "--cap-drop", "CHOWN", show=f"{CONTAINER}.CapabilityAdd"),
    flag("--hostname", "{{.Service.Name}}-{{.Task.Slot}}", show=f"{CONTAINER}.Hostname"),
    flag("--dns", "10.0.0.1", "--dns-search", "lan", "--dns-option", "ndots:1", show=f"{CONTAINER}.DNSConfig"),
    flag("--host", "db:10.0.0.9", show=f"{CONTAINER}.Hosts"),
    flag("--init", show=f"{CONTAINER}.Init"),
    flag("--read-only", show=f"{CONTAINER}.ReadOnly"),
    flag("--sysctl", "net.core.somaxconn=512", show=f"{CONTAINER}.Sysctls"),
    flag("--ulimit", "nofile=100:200", show=f"{CONTAINER}.Ulimits"),
    flag("--user", "1000:1000", "--group", "20", show=f"{CONTAINER}.User"),
    flag("--workdir", "/tmp", "--tty", show=f"{CONTAINER}.Dir"),
    flag("--entrypoint", "/bin/sh -c", show=f"{CONTAINER}.Command"),
    flag("--mount", "type=volume,source=data,target=/data", show=f"{CONTAINER}.Mounts"),
    flag("--mount", "type=bind,source=/tmp,target=/host,readonly", show=f"{CONTAINER}.Mounts"),
    flag("--mount", "type=tmpfs,target=/scratch,tmpfs-size=1000000", show=f"{CONTAINER}.Mounts"),
    flag("--publish", "mode=host,published=8080,target=80", show=".Endpoint.Spec"),
    flag("--publish", "published=8081,target=80,protocol=udp,mode=host", show=".Spec.EndpointSpec"),
    flag("--log-driver", "json-file", "--log-opt", "max-size=1m", show=f"{SPEC}.LogDriver"),
    flag("--with-registry-auth", show=".Spec.Name"),
    flag("--endpoint-mode", "dnsrr", show=".Spec.EndpointSpec"),
    flag("--isolation", "default", show=f"{CONTAINER}.Isolation"),
) for call in calls]

REFUSED = [call for calls in (
    refused("--name", "bad name"),
    refused("--name", "-bad"),
    refused("--name", "bad", "--constraint", "node.labels.disk"),
    refused("--name", "bad", "--constraint", "node.colour==red"),
    refused("--name", "bad", "--placement-pref", "pack=node.labels.zone"),
    refused("--name", "bad", "--limit-memory", "1k"),
    refused("--name", "bad", "--limit-cpu", "-1"),
    refused("--name", "bad", "--reserve-memory", "1k"),
    refused("--name", "bad", "--restart-condition", "sometimes"),
    refused("--name", "bad", "--update-order", "sideways"),
    refused("--name", "bad", "--update-failure-action", "weep"),
    refused("--name", "bad", "--update-max-failure-ratio", "2"),
    refused("--name", "bad", "--update-delay", "-1s"),
    refused("--name", "bad", "--update-monitor", "-1s"),
    refused("--name", "bad", "--mode", "nosuch"),
    refused("--name", "bad", "--mode", "global", "--replicas", "2"),
    refused("--name", "bad", "--mode", "global", "--replicas-max-per-node", "2"),
    refused("--name", "bad", "--mode", "global", "--max-concurrent", "2"),
    refused("--name", "bad", "--replicas", "-1"),
    refused("--name", "bad", "--mount", "type=volume,source=data"),
    refused("--name", "bad", "--mount", "type=bind,source=/tmp,target=/a", "--mount", "type=bind,source=/tmp,target=/a"),
    refused("--name", "bad", "--mount", "type=bind,source=relative,target=/a"),
    refused("--name", "bad", "--mount", "type=nosuch,target=/a"),
    refused("--name", "bad", "--publish", "published=80,target=80,mode=sideways"),
    refused("--name", "bad", "--publish", "published=80,target=80,mode=host", "--publish", "published=80,target=81,mode=host"),
    refused("--name", "bad", "--publish", "published=99999,target=80,mode=host"),
    refused("--name", "bad", "--env", "=x"),
    refused("--name", "bad", "--secret", "nosuch"),
    refused("--name", "bad", "--config", "nosuch"),
    refused("--name", "bad", "--network", "nosuch"),
    refused("--name", "bad", "--health-interval", "1us"),
    refused("--name", "bad", "--health-retries", "-1"),
    refused("--name", "bad", "--no-healthcheck", "--health-cmd", "true"),
    refused("--name", "bad", "--hostname", "{{.Nonsense}}"),
    refused("--name", "bad", "--ulimit", "nofile=200:100"),
    refused("--name", "bad", "--endpoint-mode", "dnsrr", "--publish", "80:80"),
) for call in calls] + [
    Call("service", "create", "-d", "--name", "bad", "lab/UPPER"),
    Call("service", "create", "-d", "--name", "bad", "lab:1:2"),
    Call("service", "create"),
]

LIFE = [
    Call("service", "ls"),
    Call("service", "create", "--no-resolve-image", "--name", "web", "--replicas", "3", "--label", "app=shop", "lab:1"),
    Call("service", "create", "-d", "--no-resolve-image", "--name", "web", "lab:1"),
    Call("service", "create", "-d", "--no-resolve-image", "--name", "every", "--mode", "global", "lab:1"),
    Call("service", "ls", settle=("every", 3), name="service ls with two"),
    Call("service", "ls", "-q"),
    Call("service", "ls", "--filter", "name=we"),
    Call("service", "ls", "--filter", "mode=global"),
    Call("service", "ls", "--filter", "label=app=shop", "--format", "{{.Name}} {{.Replicas}}"),
    Call("service", "ls", "--filter", "label=nosuch"),
    Call("service", "ls", "--filter", "bogus=1"),
    Call("service", "ps", "web"),
    Call("service", "ps", "web", "-q"),
    Call("service", "ps", "web", "--no-trunc", "--format", "{{.Name}} {{.Image}} {{.DesiredState}}"),
    Call("service", "ps", "web", "--filter", "name=web.1", "--format", "{{.Name}}"),
    Call("service", "ps", "web", "--filter", "desired-state=running", "--format", "{{.Name}}"),
    Call("service", "ps", "web", "--filter", "desired-state=nosuch"),
    Call("service", "ps", "web", "--filter", "node=nosuch"),
    Call("service", "ps", "web", "--filter", "bogus=1"),
    Call("service", "ps", "web", "every", "--format", "{{.Image}} {{.DesiredState}}"),
    Call("service", "ps", "nosuch"),
    Call("service", "ps", "web", "nosuch", "--format", "{{.Name}}"),
    Call("service", "inspect", "web"),
    Call("service", "inspect", "--pretty", "web"),
    Call("service", "inspect", "every"),
    Call("service", "inspect", "nosuch"),
    Call("service", "inspect", "web", "nosuch", "--format", "{{.Spec.Name}}"),
    Call("node", "ps", "h1", "h2", "h3", "--format", "{{.Image}} {{.DesiredState}}", name="node ps of all with work"),
    Call("service", "scale", "web=5"),
    Call("service", "scale", "-d", "web=4"),
    Call("service", "scale", "web=2", "nosuch=1"),
    Call("service", "scale", "web"),
    Call("service", "scale", "web=-1"),
    Call("service", "scale", "web=x"),
    Call("service", "scale", "every=2"),
    Call("service", "ls", "--filter", "name=web", settle=("web", 2), name="service ls after scale"),
    Call("service", "update", "--env-add", "COLOUR=blue", "--update-monitor", "1s", "web"),
    Call("service", "inspect", "web", "--format", "{{json .Spec.TaskTemplate.ContainerSpec.Env}}"),
    Call("service", "inspect", "web", "--format", "{{.UpdateStatus.State}} {{.UpdateStatus.Message}}"),
    Call("service", "inspect", "web", "--format", "{{json .PreviousSpec.TaskTemplate.ContainerSpec.Env}}"),
    Call("service", "ps", "web", settle=("web", 2), name="service ps after an update"),
    Call("service", "update", "--rollback", "web"),
    Call("service", "inspect", "web", "--format", "{{json .Spec.TaskTemplate.ContainerSpec.Env}} {{.UpdateStatus.State}}", name="inspect after rollback"),
    Call("service", "rollback", "web"),
    Call("service", "rollback", "every"),
    Call("service", "rollback", "nosuch"),
    Call("service", "update", "-d", "--label-add", "tier=front", "web"),
    Call("service", "update", "-d", "--label-rm", "tier", "web"),
    Call("service", "update", "-d", "--env-rm", "COLOUR", "web"),
    Call("service", "update", "-d", "--replicas", "3", "web"),
    Call("service", "update", "-d", "--constraint-add", "node.hostname!=nosuch", "web"),
    Call("service", "update", "-d", "--constraint-rm", "node.hostname!=nosuch", "web"),
    Call("service", "update", "-d", "--constraint-add", "nonsense", "web"),
    Call("service", "update", "-d", "--limit-memory", "64m", "--restart-delay", "1s", "web"),
    Call("service", "update", "-d", "--mount-add", "type=tmpfs,target=/scratch", "web"),
    Call("service", "update", "-d", "--mount-rm", "/scratch", "web"),
    Call("service", "update", "-d", "--publish-add", "mode=host,published=8090,target=80", "web"),
    Call("service", "update", "-d", "--publish-rm", "80", "web"),
    Call("service", "update", "-d", "--args", "sleep 1000", "web"),
    Call("service", "update", "-d", "--force", "web"),
    Call("service", "update", "-d", "--update-order", "sideways", "web"),
    Call("service", "update", "-d", "--mode", "global", "web"),
    Call("service", "update", "-d", "--replicas", "2", "every"),
    Call("service", "update", "-d", "--secret-add", "nosuch", "web"),
    Call("service", "update", "nosuch"),
    Call("service", "update", "web", "every"),
    Call("service", "inspect", "web", "--format", "{{json .Spec.TaskTemplate.ContainerSpec}}", name="inspect after all updates"),
    Call("service", "rm", "web", "nosuch", "every"),
    Call("service", "rm", "web"),
    Call("service", "logs", "nosuch"),
    Call("service", "ls", settle=("web", 0), name="service ls at the end"),
]

JOBS = [
    Call("service", "create", "--no-resolve-image", "--name", "job", "--mode", "replicated-job", "--replicas", "3", "--max-concurrent", "2", "lab:1", "true"),
    Call("service", "ls", "--format", "{{.Name}}: {{.Mode}} {{.Replicas}}", name="service ls once a job is complete"),
    Call("service", "ps", "--format", "{{.Name}} {{.DesiredState}} {{.Error}}", "job"),
    Call("service", "inspect", "job", "--format", "{{json .Spec.Mode}}"),
    Call("service", "inspect", "job", "--format", "{{json .JobStatus}}"),
    Call("service", "inspect", "job", "--format", "{{json .Endpoint}}{{json .UpdateStatus}}"),
    Call("service", "inspect", "--pretty", "job"),
    Call("service", "update", "--force", "job"),
    Call("service", "inspect", "job", "--format", "{{json .JobStatus}}", name="  JobStatus after another run"),
    Call("service", "scale", "job=2"),
    Call("service", "ls", "--format", "{{.Name}}: {{.Mode}} {{.Replicas}}", name="service ls after a job was scaled"),
    Call("service", "update", "-d", "--replicas", "4", "job"),
    Call("service", "update", "-d", "--update-parallelism", "3", "job"),
    Call("service", "update", "-d", "--rollback-parallelism", "3", "job"),
    Call("service", "update", "-d", "--restart-condition", "any", "job"),
    Call("service", "rm", "job"),
    Call("service", "create", "-d", "--no-resolve-image", "--name", "job", "--mode", "replicated-job", "--update-delay", "1s", "lab:1"),
    Call("service", "create", "-d", "--no-resolve-image", "--name", "job", "--mode", "replicated-job", "--replicas", "0", "lab:1"),
    Call("service", "ls", "--format", "{{.Name}}: {{.Mode}} {{.Replicas}}", name="service ls with a job of none"),
    Call("service", "rm", "job", name="  rm of the job of none"),
    Call("service", "create", "--no-resolve-image", "--name", "job", "--mode", "global-job", "lab:1", "true"),
    Call("service", "ls", "--format", "{{.Name}}: {{.Mode}} {{.Replicas}}", name="service ls once a global job is complete"),
    Call("service", "ps", "--format", "{{.Name}} {{.DesiredState}} {{.Error}}", "job", name="service ps of a global job"),
    Call("service", "inspect", "job", "--format", "{{json .Spec.Mode}}", name="  Mode of a global job"),
    Call("service", "scale", "job=2", name="scale of a global job"),
    Call("service", "update", "-d", "--replicas", "2", "job", name="replicas of a global job"),
    Call("service", "rm", "job", name="  rm of the global job"),
]

# Of names that answer alone: this kernel may lack what Swarm's own service addresses need.
STACK = """
services:
  web:
    image: lab:1
    command: sh -c "echo one; echo two; exec sleep 1000"
    environment: {{COLOUR: {colour}}}
    deploy: {{replicas: 2, endpoint_mode: dnsrr, labels: {{app: shop}}, placement: {{constraints: [node.hostname == h1]}}}}
{more}"""
BESIDE = """  beside:
    image: lab:1
    deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.hostname == h1]}}
"""

STACKS = [
    Call("stack", "ls"),
    Call("stack", "deploy", "--resolve-image", "never", "-c", "-", "shop", text=STACK.format(colour="red", more=BESIDE)),
    Call("stack", "ls", settle=("shop_web", 2), name="stack ls with one"),
    Call("stack", "services", "shop", settle=("shop_beside", 1)),
    Call("stack", "services", "shop", "--filter", "name=shop_web", "--format", "{{.Name}} {{.Replicas}}"),
    Call("stack", "ps", "shop"),
    Call("stack", "ps", "shop", "--filter", "name=shop_beside", "--format", "{{.Name}} {{.DesiredState}}"),
    Call("service", "inspect", "shop_web", "--format", "{{json .Spec}}"),
    Call("service", "logs", "--raw", "shop_web"),
    Call("service", "logs", "--raw", "--tail", "1", "shop_web"),
    Call("network", "ls", "--filter", "name=shop", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"),
    Call("stack", "deploy", "--resolve-image", "never", "--prune", "-c", "-", "shop", text=STACK.format(colour="blue", more="")),
    Call("stack", "services", "shop", "--format", "{{.Name}} {{.Mode}} {{.Image}}", settle=("shop_beside", 0)),
    Call("service", "inspect", "shop_web", "--format", "{{json .Spec.TaskTemplate.ContainerSpec.Env}}"),
    Call("stack", "deploy", "-c", "-", "shop", text="services: {web: {image: 7}}", name="stack deploy of a number"),
    Call("stack", "deploy", "-c", "nosuch.yaml", "shop"),
    Call("stack", "rm", "shop"),
    Call("stack", "ls", settle=("shop_web", 0), name="stack ls after rm"),
    Call("stack", "ps", "nosuch"),
    Call("stack", "services", "nosuch"),
    Call("stack", "rm", "nosuch"),
]

REST = [
    Call("network", "create", "-d", "overlay", "--attachable", "--subnet", "10.9.0.0/24", "--label", "a=b", "app"),
    Call("network", "create", "-d", "overlay", "app", name="network create of one that is there"),
    Call("network", "ls", "--filter", "name=app", "--format", "{{.Name}} {{.Driver}} {{.Scope}}"),
    Call("network", "inspect", "app"),
    Call("service", "create", "-d", "--no-resolve-image", "--name", "led", "--replicas", "0", "--network", "name=app,alias=front",
         "--publish", "8085:80", "lab:1"),
    Call("service", "inspect", "led", "--format", "{{json .Endpoint}}"),
    Call("service", "inspect", "led", "--format", "{{json .Spec.TaskTemplate.Networks}}"),
    Call("service", "ls", name="service ls with a port"),
    Call("network", "rm", "app", name="network rm in use"),
    Call("service", "rm", "led"),
    Call("network", "rm", "app"),
    Call("swarm", "init"),
    Call("swarm", "join-token", "-q", "king"),
    Call("info", "--format", "{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}} {{.Swarm.Nodes}}"),
    Call("run", "--rm", "lab:1", "echo", "hello"),
    Call("ps", "-q", "--filter", "name=nosuch"),
    Call("volume", "create", "things", local=True),
    Call("volume", "rm", "things", local=True),
    Call("image", "ls", "--format", "{{.Repository}}:{{.Tag}}"),
    Call("system", "df", "--format", "{{.Type}}"),
]

def data(kind):
    return [
        Call(kind, "ls"),
        Call(kind, "create", "--label", "a=b", "word", "-", text="open sesame"),
        Call(kind, "create", "word", "-", text="another"),
        Call(kind, "create", "bad name", "-", text="x"),
        Call(kind, "create", "empty", "-", text=""),
        Call(kind, "create", "--template-driver", "golang", "shaped", "-", text="x"),
        Call(kind, "ls", name=f"{kind} ls with one"),
        Call(kind, "ls", "-q"),
        Call(kind, "ls", "--filter", "name=wo", "--format", "{{.Name}}"),
        Call(kind, "ls", "--filter", "label=a=c"),
        Call(kind, "ls", "--filter", "bogus=1"),
        Call(kind, "inspect", "word"),
        Call(kind, "inspect", "--pretty", "word"),
        Call(kind, "inspect", "nosuch"),
        Call("service", "create", "-d", "--no-resolve-image", "--name", "user", "--replicas", "0", f"--{kind}", "source=word,target=/door,mode=0400",
             "lab:1", name=f"service create with a {kind}"),
        Call("service", "inspect", "user", "--format", "{{json .Spec.TaskTemplate.ContainerSpec}}", name=f"service inspect with a {kind}"),
        Call(kind, "rm", "word", name=f"{kind} rm in use"),
        Call("service", "update", "-d", f"--{kind}-rm", "word", "user"),
        Call("service", "rm", "user", name=f"service rm with a {kind}"),
        Call(kind, "rm", "word"),
        Call(kind, "rm", "word", name=f"{kind} rm again"),
        Call(kind, "rm", "shaped"),
    ]


CALLS = NODES + FLAGS + REFUSED + LIFE + JOBS + data("secret") + data("config") + STACKS + REST

# --- What counts of an answer ----------------------------------------------------------------------------------------

MASKS = [(re.compile(pattern), mask) for pattern, mask in (
    (r"\x1b\[[0-9;?]*[A-Za-z]", ""),
    (r"\b[0-9a-z]{25}\b", "ID"),
    (r"\b(?=[0-9a-z]*[0-9])(?=[0-9a-z]*[a-z])[0-9a-z]{12}\b", "ID"),
    (r"(?:Less than a|About an?|\d+) (?:second|minute|hour)s?(?: ago)?", "AGO"),
    (r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d[.\d]*(?: ?\+0000 utc|Z)?", "TIME"),
    (r"^[0-9a-z]{12}\b", "ID"),
    (r"\bh[1-3]\b", "HOST"),
    (r"10\.77\.0\.\d+(:\d+)?", "ADDRESS"),
    (r"sha256:[0-9a-f]{64}", "DIGEST"),
    (r"unix:///\S+", "SOCKET"),
    (r"(vxlanid_list = )\S+", r"\1NUMBER"),
    (r"(\.Description\.Resources\.\w+ = )\d+", r"\1SIZE"),
)]
PROGRESS = re.compile(r"^(\d+/\d+|job progress|active tasks|verify: Waiting|overall progress|verify: Detected)\b.*|^[1-9]\d*/\d+:.*")
VOLATILE = {"Index", "CreatedAt", "UpdatedAt", "StartedAt", "CompletedAt", "TLSInfo", "Addr", "ID"}


def _paths(value, path=""):
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from _paths(inner, f"{path}.{key}") if key not in VOLATILE else [f"{path}.{key}"]
        if not value:
            yield f"{path} = {{}}"
    elif isinstance(value, list):
        for inner in value:
            yield from _paths(inner, f"{path}[]")
        if not value:
            yield f"{path} = []"
    else:
        yield f"{path} = {json.dumps(value)}"


def _lines(text):
    stripped = text.strip()
    if stripped[:1] in ("[", "{"):
        try:
            return sorted(_paths(json.loads(stripped)))
        except ValueError:
            pass
    return [re.sub(r"\s+", " ", line).strip() for line in text.replace("\r", "\n").split("\n")]


def essence(status, out, error):
    """What two clusters' answers to one call must have in common, as a list of lines."""
    lines = []
    for line in _lines(out) + _lines(error):
        for pattern, mask in MASKS:
            line = pattern.sub(mask, line)
        if line.strip() and not PROGRESS.match(line):
            lines.append(line.strip())
    return [f"exit {status}"] + sorted(set(lines))


def ask(side, lab, calls=CALLS, host=0, each=None):
    """{name: essence} of all calls, made one after the other; `each(call, essence)` is told at once."""
    answers = {}
    for call in calls:
        if call.settle:
            service, count = call.settle
            wait_for(lambda: lab.running(service) == count, 60, f"{count} of {service} before `{call.name}`")
            time.sleep(0.5)
        done = side(*call.argv, host=0 if call.local else host, check=False, text=call.text)
        assert call.name not in answers, call.name
        answers[call.name] = essence(done.returncode, done.stdout, done.stderr)
        if each:
            each(call, answers[call.name])
    return answers


def differences(theirs, ours):
    """[(name, lines of theirs alone, lines of ours alone)]"""
    out = []
    for name, lines in theirs.items():
        if lines != ours[name]:
            out.append((name, [line for line in lines if line not in ours[name]], [line for line in ours[name] if line not in lines]))
    return out


def reason(name):
    return next((why for pattern, why in EXPLAINED if re.search(pattern, name)), None)


def stale(found):
    """The reasons for differences that are none."""
    return [pattern for pattern, _ in EXPLAINED if not any(re.search(pattern, name) for name, *_ in found)]
