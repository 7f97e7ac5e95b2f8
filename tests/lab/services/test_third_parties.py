"""Programs of others that read an agent's socket as they would Docker's: Traefik and Compose."""

import json
import os
import shutil
import time

from cases import Skip, case, create, wait_each_once
from downloads import Unavailable, conda_program
from lab import wait_for
from traffic import Client, ask_once

BY_SERVICE, BY_CONTAINER, ABOUT = 8000, 8001, 8002  # Traefik's ports: one for each provider's routes, and for what it knows


def program(name):
    """From conda-forge, or else the installed one; None if there is neither."""
    try:
        return conda_program(name, name)
    except Unavailable:
        return shutil.which(name)


TRAEFIK, COMPOSE = [lambda: program("traefik")], [lambda: program("docker-compose")]


# Traefik

def start_traefik(host):
    """On the host itself, with both of its providers at the agent's socket."""
    path = program("traefik")
    if not path:
        raise Skip("there is no traefik")
    options = [f"--entrypoints.{name}.address=:{port}" for name, port in (("service", BY_SERVICE), ("container", BY_CONTAINER), ("traefik", ABOUT))]
    for provider in ("swarm", "docker"):
        options += [f"--providers.{provider}.endpoint=unix://{host.kith_socket}", f"--providers.{provider}.exposedbydefault=false"]
    with open(os.path.join(host.dir, "traefik.log"), "wb") as log:
        host.spawn(path, "--api.insecure=true", "--global.checknewversion=false", "--providers.swarm.refreshseconds=1", *options,
                   stdout=log, stderr=log)


def labels(name, entry):
    """Options that have Traefik lead everything that comes to the entry there."""
    route = {"enable": "true", f"http.routers.{name}.rule": "PathPrefix(`/`)", f"http.routers.{name}.entrypoints": entry,
             f"http.services.{name}.loadbalancer.server.port": "80"}
    return [part for key, value in route.items() for part in ("--label", f"traefik.{key}={value}")]


def leads_to(host, port, containers):
    """Each of them answers, and nothing else is asked."""
    with Client(host, "127.0.0.1", port, patience=2) as client:
        time.sleep(0.5)
    return not client.failures and set(client.answers) == {one["Id"][:12] for one in containers}


def wait_led(host, service, count, hosts, timeout):
    wait_each_once(host.lab, service, count, timeout, hosts)
    wait_for(lambda: leads_to(host, BY_SERVICE, [one for each in hosts for one in each.engine.containers(service)]), timeout,
             f"Traefik leads to the {count} tasks of {service}, and nowhere else")


@case(hosts=3, seconds=180, needs=TRAEFIK)
def traefik_follows_a_service(lab):
    first, second, third = lab
    start_traefik(first)
    second.kith_docker("network", "create", "-d", "overlay", "proxy")
    create(second, "web", 3, "/lab/web", options=("--network", "proxy", *labels("web", "service")))
    wait_led(first, "web", 3, list(lab), 20)
    second.kith_docker("service", "scale", "-d", "web=6")
    wait_led(first, "web", 6, list(lab), 20)
    second.kith_docker("service", "scale", "-d", "web=4")
    wait_led(first, "web", 4, list(lab), 20)
    third.power_off()
    wait_led(first, "web", 4, [first, second], 20)
    first.stop_agent()
    first.start_agent()
    second.kith_docker("service", "scale", "-d", "web=5")
    wait_led(first, "web", 5, [first, second], 20)

    def servers():
        known = json.loads(first.run("busybox", "wget", "-qO-", f"http://127.0.0.1:{ABOUT}/api/http/services/web@swarm"))
        return [one["url"] for one in known["loadBalancer"]["servers"]]

    # Or to the service's own address.
    second.kith_docker("service", "update", "-d", "--label-add", "traefik.swarm.lbswarm=true", "web")
    address = first.kith.get("/services/web")["Endpoint"]["VirtualIPs"][0]["Addr"].split("/")[0]
    wait_for(lambda: servers() == [f"http://{address}:80"], 10, "Traefik knows the service's address")
    assert ask_once(first, "127.0.0.1", BY_SERVICE) in [one["Id"][:12] for host in (first, second) for one in host.engine.containers("web")]


@case(hosts=1, needs=TRAEFIK)
def traefik_follows_the_hosts_own_containers(lab):
    host, = lab
    start_traefik(host)
    host.kith_docker("network", "create", "-d", "overlay", "--attachable", "proxy")
    for more in ((), ("--network", "proxy")):
        box = host.kith_docker("run", "-d", *more, *labels("box", "container"), lab.image, "/lab/web").strip()
        wait_for(lambda: ask_once(host, "127.0.0.1", BY_CONTAINER) == box[:12], 10, "it is told of a container that starts")
        host.kith_docker("rm", "-f", box)
        wait_for(lambda: ask_once(host, "127.0.0.1", BY_CONTAINER) is None, 10, "and of its end")


# Compose

SHOP = """
services:
  web:
    image: lab:1
    command: [/lab/web]
    environment: {COLOUR: red}
    ports: ["8080:80"]
    volumes: ["data:/data"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: lab:1
    command: [sh, -c, "echo open; touch /tmp/up; exec /lab/web"]
    healthcheck: {test: "test -e /tmp/up", interval: 1s}
volumes: {data: {}}
"""
SHARED = """
services:
  web: {image: lab:1, command: [/lab/web], networks: {back: {aliases: ["on-${HOST}"]}, default: {}}}
networks: {back: {name: back, OWNER}}
"""


def compose(host, *args, file=SHOP, check=True):
    """The client's plugin at the host's agent; its output, or with check=False the CompletedProcess."""
    plugins = os.path.join(host.lab.dir, "docker-config", "cli-plugins")
    if not os.path.exists(plugins):
        os.makedirs(plugins)
        if path := program("docker-compose"):
            os.symlink(path, os.path.join(plugins, "docker-compose"))
        if host.kith_docker("compose", "version", check=False).returncode:
            raise Skip("there is no docker compose")
    return host.kith_docker("compose", "-p", "shop", "-f", "-", *args, text=file.replace("${HOST}", host.name), check=check)


def ids(host):
    return {one["Labels"]["com.docker.compose.service"]: one["Id"] for one in host.engine.get("/containers/json")}


@case(hosts=1, needs=COMPOSE)
def compose_runs_a_project(lab):
    host, = lab
    compose(host, "up", "-d")
    before = ids(host)
    assert compose(host, "ps", "--format", "{{.Service}} {{.State}} {{.Health}}").split("\n")[:2] == ["db running healthy", "web running "]
    assert compose(host, "logs", "--no-log-prefix", "db") == "open\n"
    assert compose(host, "exec", "-T", "web", "sh", "-c", "echo $COLOUR; wget -qO- http://db") == f"red\n{before['db'][:12]}\n"
    assert compose(host, "exec", "-T", "web", "sh", "-c", "exit 7", check=False).returncode == 7
    assert ask_once(host, "127.0.0.1", 8080) == before["web"][:12]
    compose(host, "up", "-d")
    assert ids(host) == before, "nothing has changed"
    blue = SHOP.replace("red", "blue")
    compose(host, "up", "-d", file=blue)
    after = ids(host)
    assert after["db"] == before["db"] and after["web"] != before["web"]
    assert compose(host, "exec", "-T", "web", "sh", "-c", "echo $COLOUR", file=blue) == "blue\n"
    compose(host, "up", "-d", "--scale", "db=3", file=blue)
    assert len(host.engine.get("/containers/json")) == 4
    compose(host, "down", "-v", file=blue)
    assert host.engine.get("/containers/json", all="1") == [] and not host.engine.get("/volumes")["Volumes"]
    assert sorted(one["Name"] for one in host.engine.get("/networks")) == ["bridge", "host", "none"]


@case(hosts=2, needs=COMPOSE)
def projects_of_two_hosts_share_a_network(lab):
    first, second = lab
    owner, guest = SHARED.replace("OWNER", "driver: overlay, attachable: true"), SHARED.replace("OWNER", "external: true")
    for _ in range(3):
        compose(first, "up", "-d", file=owner)
        wait_for(lambda: second.kith.get("/networks", filters={"name": ["back"]}), 5, "the second host knows the network")
        compose(second, "up", "-d", file=guest)
        before = ids(first)
        compose(first, "up", "-d", file=owner)
        assert ids(first) == before, "nothing has changed"
        for host, other in ((first, second), (second, first)):
            ask = ("exec", "-T", "web", "wget", "-qO-", f"http://on-{other.name}")
            wait_for(lambda: compose(host, *ask, file=owner).strip() == ids(other)["web"][:12], 5)
        compose(second, "down", file=guest)
        wait_for(lambda: [peer["Name"] for peer in first.kith.get("/networks/back")["Peers"]] == ["h1"], 5, "the first host knows of it")
        compose(first, "down", file=owner)
        assert first.kith.get("/networks", filters={"name": ["back"]}) == [], "a project takes its networks along"
    # Another subnet: Compose takes its containers off the network, and makes it anew.
    compose(first, "up", "-d", file=owner)
    compose(first, "up", "-d", file=owner.replace("attachable: true", "attachable: true, ipam: {config: [{subnet: 10.60.0.0/16}]}"))
    endpoint, = (one["NetworkSettings"]["Networks"]["back"] for one in first.engine.get("/containers/json"))
    assert endpoint["IPAddress"].startswith("10.60."), endpoint
